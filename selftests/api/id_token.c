// SPDX-License-Identifier: GPL-2.0
/* The validation of ID tokens, with tokens that an honest OpenID provider never sends. */
#include <cjose/cjose.h>

#include "selftests/support/check.h"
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

/* Returns the token's issuer, or why the token is refused. */
static const char *outcome(const char *token, const json_t *key)
{
	const struct id_token_terms terms = {"https://idp", "dfw", "n", .now = 5000};
	_cleanup_json_ json_t *keys = json_pack("{s[O]}", "keys", key), *claims = NULL;
	const int r = id_token_verify(token, keys, &terms, &claims);

	return arena_strdup(&arena, r < 0 ? failure_text(r) : json_text(claims, "iss"));
}

/* Returns the public key, with the first `cut` bytes of x replaced by `zeros` zero bytes. */
static json_t *published_with(const cjose_jwk_t *key, size_t cut, size_t zeros)
{
	_cleanup_free_ char *text = cjose_jwk_to_json(key, false, NULL), *encoded = NULL;
	json_t *json = parse(text);
	const char *x = json_text(json, "x");
	_cleanup_free_ uint8_t *number = NULL;
	uint8_t changed[80] = {};
	size_t bytes;

	CHECK(cjose_base64url_decode(x, strlen(x), &number, &bytes, NULL));
	memcpy(changed + zeros, number + cut, bytes - cut);
	CHECK(cjose_base64url_encode(changed, zeros + bytes - cut, &encoded, &bytes, NULL));
	json_object_set_new(json, "x", json_stringn(encoded, bytes));
	return json;
}

static bool is_in_group(const char *claims, const char *path, const char *group)
{
	json_t *all = parse(claims);
	struct oidc_person person;

	json_object_set_new(all, "name", json_string("ann"));
	return person_of_claims(all, "name", path, &arena, &person) == 0 && person.groups.nr == 1 &&
	       string_list_has(&person.groups, group);
}

static void test_habits(const cjose_jwk_t *key, const cjose_jwk_t *other)
{
	const char *token = sign(key, "ES256", "{}");

	TEST("an issuer without its scheme is the same issuer")
	{
		CHECK_TEXT(outcome(sign(key, "ES256", "{'iss': 'idp'}"), published_with(key, 0, 0)),
			   "https://idp");
	}
	TEST("a coordinate may have a leading zero too many or too few")
	{
		cjose_jwk_t *small = NULL;

		CHECK_TEXT(outcome(token, published_with(key, 0, 1)), "https://idp");
		while (!small ||
		       !json_equal(published_with(small, 1, 1), published_with(small, 0, 0))) {
			cjose_jwk_release(small);
			small = cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_521, NULL);
		}
		CHECK_TEXT(outcome(sign(small, "ES512", "{}"), published_with(small, 1, 0)),
			   "https://idp");
		cjose_jwk_release(small);
	}
	TEST("a refusal names the algorithm or the key")
	{
		CHECK(strstr(outcome("eyJhbGciOiJFZERTQSJ9.e30.AA", parse("{}")),
			     "algorithm EdDSA"));
		CHECK(strstr(outcome(token, parse("{'kty': 'EC', 'kid': 'k'}")),
			     "\"k\" is malformed"));
		CHECK(strstr(outcome(token, parse("{'kty': 'RSA'}")), "is not published"));
		CHECK(strstr(outcome(token, published_with(other, 0, 0)), "does not match"));
	}
	TEST("groups are found by a path, and as the keys of an object")
	{
		CHECK(is_in_group("{'access': {'a.org': {'roles': ['x']}}}", "access.a.org.roles",
				  "x"));
		CHECK(is_in_group("{'a.b': ['x'], 'a': {'b': ['y']}}", "a.b", "x"));
		CHECK(is_in_group("{'urn:roles': {'x': {'1': 'a.org'}}}", "urn:roles", "x"));
		CHECK(!is_in_group("{'access': {'roles': ['x']}}", "access", "roles"));
	}
	TEST("a pointer in place of too many groups is named as the cause")
	{
		CHECK(!is_in_group("{'_claim_names': {'groups': 'src1'}}", "groups", "x"));
		CHECK(strstr(failure_text(-EACCES), "too many groups"));
		CHECK(!is_in_group("{}", "groups", "x") &&
		      strstr(failure_text(-EACCES), "no group"));
	}
	TEST("an email address serves as a group only if it is verified")
	{
		CHECK(is_in_group("{'email': 'a@b', 'email_verified': true}", "email", "a@b"));
		CHECK(!is_in_group("{'email': 'a@b', 'email_verified': false}", "email", "a@b"));
	}
}

int main(void)
{
	static const char *const wrong_claims[] = {
		"{'iss': 'https://idp/'}",
		"{'iss': null}",
		"{'aud': 'other'}",
		"{'aud': {'dfw': {}}}",
		"{'iss': 'http://idp'}",
		"{'email_verified': 'false'}",
		"{'groups': {'staff': false}}",
		"{'aud': []}",
		"{'aud': ['dfw', 'other'], 'azp': 'other'}",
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
		CHECK(logs_in(sign(key, "ES256", "{'aud': ['other', 'dfw']}"), key));
		for (size_t i = 0; i < ARRAY_SIZE(wrong_claims); i++)
			CHECK(!logs_in(sign(key, "ES256", wrong_claims[i]), key));
	}
	test_habits(key, other);
	cjose_jwk_release(key);
	cjose_jwk_release(other);
	cjose_jwk_release(symmetric);
	arena_free(&arena);
	return check_done();
}
