// SPDX-License-Identifier: GPL-2.0
/* Validates the ID token of an OpenID provider, and reads the person from its claims. cjose parses
 * the token and verifies its signature. */
#include <cjose/cjose.h>

#include "id_token.h"

#define CLOCK_SKEW_S 120

/* Returns the type of key for a signature algorithm (RFC 7518, 3.1). Returns NULL for all others,
 * such as "none" and the HMACs, which anybody with the published keys could compute. */
static const char *key_type_of(const char *algorithm)
{
	static const char *const types[][2] = {
		{"RS256", "RSA"}, {"RS384", "RSA"}, {"RS512", "RSA"},
		{"PS256", "RSA"}, {"PS384", "RSA"}, {"PS512", "RSA"},
		{"ES256", "EC"},  {"ES384", "EC"},  {"ES512", "EC"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(types); i++)
		if (streq(types[i][0], algorithm))
			return types[i][1];
	return NULL;
}

static bool is_signed_by(cjose_jws_t *jws, const json_t *key)
{
	cjose_header_t *header = cjose_jws_get_protected(jws);
	const char *type = key_type_of(cjose_header_get(header, CJOSE_HDR_ALG, NULL));
	const char *key_id = cjose_header_get(header, CJOSE_HDR_KID, NULL);
	_cleanup_free_ char *text = NULL;
	cjose_jwk_t *jwk;
	bool valid;
	size_t bytes;

	if (!type || !streq(type, json_text(key, "kty")) ||
	    !streq(json_text_or(key, "use", "sig"), "sig"))
		return false;
	if (key_id && !streq(key_id, json_text(key, "kid")))
		return false;
	text = must_have(json_compact(key, &bytes));
	jwk = cjose_jwk_import(text, bytes, NULL);
	if (!jwk)
		return false;
	valid = cjose_jws_verify(jws, jwk, NULL);
	cjose_jwk_release(jwk);
	return valid;
}

/* Returns the token's payload if one of the keys has signed it, or else NULL. */
static json_t *signed_payload(const char *token, const json_t *keys)
{
	cjose_jws_t *jws = cjose_jws_import(token, strlen(token), NULL);
	json_t *payload = NULL;
	const json_t *key;
	size_t i, bytes;
	uint8_t *text;

	if (!jws)
		return NULL;
	json_array_foreach (json_object_get(keys, "keys"), i, key) {
		if (is_signed_by(jws, key) && cjose_jws_get_plaintext(jws, &text, &bytes, NULL)) {
			payload = json_loadb((char *)text, bytes, JSON_REJECT_DUPLICATES, NULL);
			break;
		}
	}
	cjose_jws_release(jws);
	return payload;
}

/* Returns the values of a claim that is a string, or an array of strings. */
static struct string_list claim_strings(struct arena *arena, const json_t *claims, const char *name)
{
	const json_t *claim = json_object_get(claims, name), *element;
	struct string_list list = {};
	size_t i;

	if (json_is_string(claim))
		*list_push(arena, &list) = json_string_value(claim);
	json_array_foreach (claim, i, element)
		if (json_is_string(element))
			*list_push(arena, &list) = json_string_value(element);
	return list;
}

static bool is_for_client(const json_t *claims, const char *client_id)
{
	_cleanup_arena_ struct arena arena = {};
	const struct string_list audiences = claim_strings(&arena, claims, "aud");
	const char *authorized_party = json_text(claims, "azp");

	if (!string_list_has(&audiences, client_id))
		return false;
	if (audiences.nr == 1 && !authorized_party)
		return true;
	return streq(authorized_party, client_id);
}

static bool is_in_date(const json_t *claims, int64_t now)
{
	return json_number_value(json_object_get(claims, "exp")) > (double)(now - CLOCK_SKEW_S) &&
	       json_number_value(json_object_get(claims, "nbf")) < (double)(now + CLOCK_SKEW_S);
}

int id_token_verify(const char *token, const json_t *keys, const struct id_token_terms *terms,
		    json_t **claims)
{
	_cleanup_json_ json_t *payload = signed_payload(token, keys);

	if (!payload)
		return fail(-EACCES, "the ID token is not signed by a key of the provider");
	if (!streq(json_text(payload, "iss"), terms->issuer))
		return fail(-EACCES, "the ID token is from another issuer");
	if (!is_for_client(payload, terms->client_id))
		return fail(-EACCES, "the ID token is for another client");
	if (!is_in_date(payload, terms->now))
		return fail(-EACCES, "the ID token is not valid now: compare the clocks");
	if (terms->nonce && !streq(json_text(payload, "nonce"), terms->nonce))
		return fail(-EACCES, "the ID token belongs to another login");
	if (!*json_text_or(payload, "sub", ""))
		return fail(-EACCES, "the ID token has no subject");
	*claims = TAKE_PTR(payload);
	return 0;
}

int person_of_claims(const json_t *claims, const char *user_claim, const char *groups_claim,
		     struct arena *arena, struct oidc_person *person)
{
	*person = (struct oidc_person){
		.issuer = json_text(claims, "iss"),
		.subject = json_text(claims, "sub"),
		.name = json_text_or(claims, user_claim, ""),
		.groups = claim_strings(arena, claims, groups_claim),
	};
	if (!*person->name)
		return fail(-EACCES,
			    "the provider sends no claim \"%s\": see --oidc-user-claim and "
			    "--oidc-scopes in dfw-api(8)",
			    user_claim);
	if (streq(user_claim, "email") && json_is_false(json_object_get(claims, "email_verified")))
		return fail(-EACCES, "the provider has not verified your email address");
	if (!person->groups.nr)
		return fail(-EACCES, "the provider names no group of yours in the claim \"%s\"",
			    groups_claim);
	return 0;
}
