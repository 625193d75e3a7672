/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OIDC_RECORDS_H
#define DFW_OIDC_RECORDS_H

/*
 * The bodies of the paths below /api/v1/oidc. dfw-api is the provider's only client, so neither a
 * browser nor dfwctl sees the client's secret or the provider's tokens. A login has two steps,
 * between which the server keeps no state:
 *
 *  1. "begin" returns a challenge, with the URL at which the person logs in at the provider.
 *  2. "finish" takes the proof of that, and begins a session.
 *
 * A browser uses the authorization code flow with PKCE (RFC 7636), and dfwctl the device flow
 * (RFC 8628).
 */

#include "server/access/access.h"

#define OIDC_OFFER_FIELDS(F) \
	F(optional_string, issuer, TENANT, "the OpenID provider; null: this server has none")
RECORD_DECLARE(oidc_offer, OIDC_OFFER_FIELDS);

#define OIDC_START_FIELDS(F) \
	F(optional_string, redirect_uri, TENANT, "the console's URL; null: use the device flow")
RECORD_DECLARE(oidc_start, OIDC_START_FIELDS);

#define OIDC_CHALLENGE_FIELDS(F)                                                              \
	F(string, url, TENANT, "where the person logs in")                                    \
	F(string, verifier, TENANT, "a secret to keep for the second step")                   \
	F(optional_string, state, TENANT, "browser: the provider must return this value")     \
	F(optional_string, user_code, TENANT, "device: the code that the person enters")      \
	F(optional_string, device_code, TENANT, "device: another secret for the second step") \
	F(i64, interval_s, TENANT, "device: the time between attempts at the second step")    \
	F(i64, expires_s, TENANT, "device: the lifetime of the codes")
RECORD_DECLARE(oidc_challenge, OIDC_CHALLENGE_FIELDS);

#define OIDC_PROOF_FIELDS(F)                                                                    \
	F(string, code, TENANT, "the authorization code, or the device code", .required = true) \
	F(string, verifier, TENANT, "from the first step", .required = true)                    \
	F(optional_string, redirect_uri, TENANT, "as in the first step")
RECORD_DECLARE(oidc_proof, OIDC_PROOF_FIELDS);

#define OIDC_LOGIN_FIELDS(F)                                                                  \
	F(optional_api_user, user, TENANT, "null: the person has not confirmed the code yet") \
	F(boolean, slow_down, TENANT, "device: wait 5 s longer between attempts")             \
	F(string, session, TENANT, "device: a bearer token; a browser gets a cookie instead", \
	  .omit_empty = true)
RECORD_DECLARE(oidc_login, OIDC_LOGIN_FIELDS);

#endif
