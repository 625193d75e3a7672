// SPDX-License-Identifier: GPL-2.0
/* Defines the records of a login by OpenID Connect, for dfw-api and dfwctl. */
#include "server/access/oidc_records.h"

RECORD_DEFINE(oidc_offer, OIDC_OFFER_FIELDS);
RECORD_DEFINE(oidc_start, OIDC_START_FIELDS);
RECORD_DEFINE(oidc_challenge, OIDC_CHALLENGE_FIELDS);
RECORD_DEFINE(oidc_proof, OIDC_PROOF_FIELDS);
RECORD_DEFINE(oidc_login, OIDC_LOGIN_FIELDS);
