// SPDX-License-Identifier: GPL-2.0
/* The validation of ID tokens, with tokens that an honest OpenID provider never sends. */
#include <cjose/cjose.h>

#include "check.h"
#include "server/oidc/id_token.h"

#define GOOD_CLAIMS                                                                    \
	"{'iss': 'https://idp', 'aud': 'dfw', 'sub': '7', 'exp': 5300, 'nonce': 'n', " \
	"'email': 'ann@example.org', 'groups': ['staff']}"

static struct arena arena;

/* Parses JSON with ' for ". */
static json_t *parse(const char *quoted)
{
	char *text = arena_strdup(&arena, quoted);

	for (char *at = text; (at = strchr(at, '\''));)
		*at = '"';
	return arena_take_json(&arena, must_have(json_loads(text, 0, NULL)));
}

/* Returns a token with the good claims, of which `changes` replaces some. */
static const char *sign(const cjose_jwk_t *key, const char *algorithm, const char *changes)
{
	cjose_header_t *header = cjose_header_new(NULL);
	json_t *claims = parse(GOOD_CLAIMS);
	_cleanup_free_ char *payload = NULL;
	const char *token = "";
	cjose_jws_t *jws;

	json_object_update(claims, parse(changes));
	payload = must_have(json_dumps(claims, 0));
	cjose_header_set(header, CJOSE_HDR_ALG, algorithm, NULL);
	jws = must_have(cjose_jws_sign(key, header, (uint8_t *)payload, strlen(payload), NULL));
	CHECK(cjose_jws_export(jws, &token, NULL));
	token = arena_strdup(&arena, token);
	cjose_jws_release(jws);
	cjose_header_release(header);
	return token;
}

static bool logs_in(const char *token, const cjose_jwk_t *published)
{
	const struct id_token_terms terms = {"https://idp", "dfw", "n", .now = 5000};
	_cleanup_free_ char *key = cjose_jwk_to_json(published, true, NULL);
	const json_t *keys = parse(arena_printf(&arena, "{'keys': [%s]}", key));
	_cleanup_json_ json_t *claims = NULL;
	struct oidc_person person;

	return id_token_verify(token, keys, &terms, &claims) == 0 &&
	       person_of_claims(claims, "email", "groups", &arena, &person) == 0;
}

int main(void)
{
	static const char *const wrong_claims[] = {
		"{'iss': 'https://idp/'}",
		"{'iss': null}",
		"{'aud': 'other'}",
		"{'aud': []}",
		"{'aud': ['dfw', 'other']}",
		"{'azp': 'other'}",
		"{'exp': 4000}",
		"{'exp': null}",
		"{'nbf': 6000}",
		"{'nonce': 'm'}",
		"{'nonce': null}",
		"{'sub': ''}",
		"{'email': null}",
		"{'email_verified': false}",
		"{'groups': [1]}",
	};
	cjose_jwk_t *key = cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, NULL);
	cjose_jwk_t *other = cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, NULL);
	cjose_jwk_t *symmetric = cjose_jwk_create_oct_random(256, NULL);

	log_set_level(LOG_CRIT);
	TEST("a token counts only with the signature of a published, asymmetric key")
	{
		CHECK(logs_in(sign(key, "ES256", "{}"), key));
		CHECK(!logs_in(sign(other, "ES256", "{}"), key));
		CHECK(!logs_in(sign(symmetric, "HS256", "{}"), symmetric));
		CHECK(!logs_in("", key));
	}
	TEST("each claim is checked")
	{
		CHECK(logs_in(sign(key, "ES256", "{'aud': ['other', 'dfw'], 'azp': 'dfw'}"), key));
		for (size_t i = 0; i < ARRAY_SIZE(wrong_claims); i++)
			CHECK(!logs_in(sign(key, "ES256", wrong_claims[i]), key));
	}
	cjose_jwk_release(key);
	cjose_jwk_release(other);
	cjose_jwk_release(symmetric);
	arena_free(&arena);
	return check_done();
}
