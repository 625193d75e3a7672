/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OIDC_ID_TOKEN_H
#define DFW_OIDC_ID_TOKEN_H

#include "server/access/access.h"

/* What an ID token must say. */
struct id_token_terms {
	const char *issuer;
	const char *client_id;
	const char *nonce; /* NULL: the request had none, as in the device flow */
	int64_t now;	   /* seconds since 1970 */
};

/* Validates an ID token (OpenID Connect Core 1.0, 3.1.3.7) against the provider's JWK Set `keys`.
 * Returns 0 and sets *claims to a new reference, or -EACCES by fail(). */
int id_token_verify(const char *token, const json_t *keys, const struct id_token_terms *terms,
		    json_t **claims);

/* Returns the claim with this name, or else the one at this path, such as "realm_access.roles".
 * Returns NULL if there is none. */
const json_t *claim_at(const json_t *claims, const char *path);

/* Reads a person's name and groups from the validated claims of these names. The strings of *person
 * point into `claims`. Returns 0, or -EACCES by fail(). */
int person_of_claims(const json_t *claims, const char *user_claim, const char *groups_claim,
		     struct arena *arena, struct oidc_person *person);

#endif
