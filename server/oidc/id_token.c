// SPDX-License-Identifier: GPL-2.0
/* Validates the ID token of an OpenID provider, and reads the person from its claims. cjose parses
 * the token and verifies its signature. */
#include <cjose/cjose.h>
#include <sodium.h>

#include "server/oidc/id_token.h"

#define CLOCK_SKEW_S   120
#define BASE64URL      sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define COORDINATE_MAX 66 /* bytes, on the curve P-521 */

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

/* Gives a coordinate of an EC key the length that RFC 7518, 6.2.1.2 and cjose demand. Some
 * providers leave out its leading zeros, or add one as a sign. */
static void pad_coordinate(json_t *key, const char *name)
{
	const char *given = json_text_or(key, name, ""), *curve = json_text(key, "crv");
	char text[sodium_base64_ENCODED_LEN(COORDINATE_MAX, BASE64URL)];
	uint8_t padded[2 * COORDINATE_MAX + 1] = {}, *number = padded + COORDINATE_MAX;
	size_t bytes, wanted = COORDINATE_MAX;

	if (streq(curve, "P-256"))
		wanted = 32;
	else if (streq(curve, "P-384"))
		wanted = 48;
	if (sodium_base642bin(number, wanted + 1, given, strlen(given), "=", &bytes, NULL,
			      BASE64URL) < 0 ||
	    (bytes > wanted && number[0]))
		return;
	sodium_bin2base64(text, sizeof(text), number + bytes - wanted, wanted, BASE64URL);
	json_object_set_new(key, name, json_string(text));
}

/* Returns NULL if the key, which must be of this type, has signed the token. Otherwise returns what
 * is wrong with the key. */
static const char *key_fault(cjose_jws_t *jws, const json_t *published, const char *type)
{
	_cleanup_json_ json_t *key = must_have(json_deep_copy(published));
	_cleanup_free_ char *text = NULL;
	cjose_jwk_t *jwk;
	bool valid;
	size_t bytes;

	if (!streq(type, json_text(key, "kty")))
		return "is of another type";
	if (!streq(json_text_or(key, "use", "sig"), "sig"))
		return "is not for signatures";
	if (streq(type, "EC")) {
		pad_coordinate(key, "x");
		pad_coordinate(key, "y");
	}
	text = must_have(json_compact(key, &bytes));
	jwk = cjose_jwk_import(text, bytes, NULL);
	if (!jwk)
		return "is malformed, or on an unsupported curve";
	valid = cjose_jws_verify(jws, jwk, NULL);
	cjose_jwk_release(jwk);
	return valid ? NULL : "does not match the signature";
}

static int check_signature(cjose_jws_t *jws, const json_t *header, const json_t *keys)
{
	const char *algorithm = json_text(header, "alg"), *wanted_id = json_text(header, "kid");
	const char *fault = "is not published", *id = wanted_id, *type = key_type_of(algorithm);
	const json_t *key;
	size_t i;

	json_array_foreach (json_object_get(keys, "keys"), i, key) {
		if (wanted_id ? !streq(wanted_id, json_text(key, "kid"))
			      : !streq(type, json_text(key, "kty")))
			continue;
		id = json_text(key, "kid");
		fault = key_fault(jws, key, type);
		if (!fault)
			return 0;
	}
	return fail(-EACCES,
		    "cannot verify the ID token's %s signature: the provider's key \"%.100s\" %s",
		    algorithm, string_or(id, ""), fault);
}

/* Returns the token's header, or NULL. cjose does not show one that has an unknown algorithm. */
static json_t *token_header(const char *token)
{
	const size_t length = strcspn(token, ".");
	_cleanup_free_ uint8_t *text = must_have(malloc(length + 1));
	size_t bytes;

	if (sodium_base642bin(text, length, token, length, "=", &bytes, NULL, BASE64URL) < 0)
		return NULL;
	return json_loadb((char *)text, bytes, JSON_REJECT_DUPLICATES, NULL);
}

/* Sets *payload if the token is well-formed, and one of the keys has signed it. */
static int read_signed_payload(const char *token, const json_t *keys, json_t **payload)
{
	_cleanup_json_ json_t *header = token_header(token);
	const char *algorithm = json_text(header, "alg");
	cjose_jws_t *jws;
	uint8_t *text;
	size_t bytes;
	int r;

	if (algorithm && !key_type_of(algorithm))
		return fail(-EACCES,
			    "the ID token uses the unsupported algorithm %.32s: have the provider "
			    "sign it with RSA or ECDSA, and not encrypt it",
			    algorithm);
	jws = algorithm ? cjose_jws_import(token, strlen(token), NULL) : NULL;
	if (!jws)
		return fail(-EACCES, "the provider sends no ID token, or a malformed one");
	r = check_signature(jws, header, keys);
	if (r == 0 && cjose_jws_get_plaintext(jws, &text, &bytes, NULL))
		*payload = json_loadb((char *)text, bytes, JSON_REJECT_DUPLICATES, NULL);
	cjose_jws_release(jws);
	if (r == 0 && !*payload)
		return fail(-EACCES, "the claims of the ID token are malformed");
	return r;
}

/* A name on the path may itself have dots, as a URL or a client's id does. */
const json_t *claim_at(const json_t *claims, const char *path)
{
	const json_t *claim = json_object_get(claims, path);

	for (const char *dot = path; claims && !claim && (dot = strchr(dot, '.')); dot++)
		claim = claim_at(json_object_getn(claims, path, (size_t)(dot - path)), dot + 1);
	return claim;
}

/* Returns the values of a claim that is a string, or an array of strings. */
static struct string_list claim_strings(struct arena *arena, const json_t *claim)
{
	struct string_list list = {};
	const json_t *element;
	size_t i;

	if (json_is_string(claim))
		*list_push(arena, &list) = json_string_value(claim);
	json_array_foreach (claim, i, element)
		if (json_is_string(element))
			*list_push(arena, &list) = json_string_value(element);
	return list;
}

/* Zitadel sends an object, which has for each role an object of the organisations that grant it. */
static struct string_list claim_groups(struct arena *arena, const json_t *claim)
{
	struct string_list groups = claim_strings(arena, claim);
	const char *role;
	json_t *grant;

	json_object_foreach ((json_t *)claim, role, grant)
		if (json_is_object(grant) || json_is_true(grant))
			*list_push(arena, &groups) = role;
	return groups;
}

/* Google may leave out the scheme. */
static bool is_from_issuer(const json_t *claims, const char *issuer)
{
	const char *named = json_text(claims, "iss");

	return streq(named, issuer) || streq(named, issuer + strlen("https://"));
}

static bool is_for_client(const json_t *claims, const char *client_id)
{
	_cleanup_arena_ struct arena arena = {};
	const struct string_list audiences = claim_strings(&arena, json_object_get(claims, "aud"));
	const char *authorized_party = json_text(claims, "azp");

	if (!string_list_has(&audiences, client_id))
		return false;
	/* The token comes straight from the provider, in answer to this client's request. */
	return !authorized_party || streq(authorized_party, client_id);
}

static bool is_in_date(const json_t *claims, int64_t now)
{
	return json_number_value(json_object_get(claims, "exp")) > (double)(now - CLOCK_SKEW_S) &&
	       json_number_value(json_object_get(claims, "nbf")) < (double)(now + CLOCK_SKEW_S);
}

int id_token_verify(const char *token, const json_t *keys, const struct id_token_terms *terms,
		    json_t **claims)
{
	_cleanup_json_ json_t *payload = NULL;
	const int r = read_signed_payload(token, keys, &payload);

	if (r < 0)
		return r;
	if (!is_from_issuer(payload, terms->issuer))
		return fail(-EACCES, "the ID token is from another issuer");
	if (!is_for_client(payload, terms->client_id))
		return fail(-EACCES, "the ID token is for another client");
	if (!is_in_date(payload, terms->now))
		return fail(-EACCES, "the ID token is not valid now: compare the clocks");
	if (terms->nonce && !streq(json_text(payload, "nonce"), terms->nonce))
		return fail(-EACCES, "the ID token belongs to another login");
	if (!*json_text_or(payload, "sub", ""))
		return fail(-EACCES, "the ID token has no subject");
	/* The issuer is part of a person's identity, so it must have one form. */
	json_object_set_new(payload, "iss", json_string(terms->issuer));
	*claims = TAKE_PTR(payload);
	return 0;
}

/* Beyond 200 groups, Entra ID sends a pointer to its Graph API in place of the claim. */
static bool has_groups_overage(const json_t *claims, const char *groups_claim)
{
	return json_object_get(json_object_get(claims, "_claim_names"), groups_claim) ||
	       json_object_get(claims, "hasgroups");
}

int person_of_claims(const json_t *claims, const char *user_claim, const char *groups_claim,
		     struct arena *arena, struct oidc_person *person)
{
	const bool uses_email = streq(user_claim, "email") || streq(groups_claim, "email");
	const json_t *verified = json_object_get(claims, "email_verified");

	*person = (struct oidc_person){
		.issuer = json_text(claims, "iss"),
		.subject = json_text(claims, "sub"),
		.name = string_or(json_string_value(claim_at(claims, user_claim)), ""),
		.groups = claim_groups(arena, claim_at(claims, groups_claim)),
	};
	if (!*person->name)
		return fail(-EACCES,
			    "the provider sends no claim \"%s\": see --oidc-user-claim and "
			    "--oidc-scopes in dfw-api(8)",
			    user_claim);
	if (uses_email && (json_is_false(verified) || streq(json_string_value(verified), "false")))
		return fail(-EACCES, "the provider has not verified your email address");
	if (!person->groups.nr && has_groups_overage(claims, groups_claim))
		return fail(-EACCES, "you are in too many groups for the provider to list them "
				     "(groups overage): "
				     "see --oidc-groups-claim in dfw-api(8)");
	if (!person->groups.nr)
		return fail(-EACCES, "the provider names no group of yours in the claim \"%s\"",
			    groups_claim);
	return 0;
}
