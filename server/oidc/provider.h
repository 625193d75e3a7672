/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OIDC_PROVIDER_H
#define DFW_OIDC_PROVIDER_H

/* The requests to an OpenID provider. They block, and must run without privileges. */

#include "server/oidc/oidc.h"

#define OIDC_VERDICT_FIELDS(F)                                                              \
	F(optional_oidc_person, person, OPERATOR, "null: the device flow is still pending") \
	F(boolean, slow_down, OPERATOR, "the provider wants fewer requests")
RECORD_DECLARE(oidc_verdict, OIDC_VERDICT_FIELDS);

/* The two steps of a login. They allocate from `arena`, and return 0 or fail(): -EACCES if the
 * login is refused, and -EIO if the provider gives no usable answer. */
int provider_begin(const struct oidc_config *config, const struct oidc_start *start,
		   struct arena *arena, struct oidc_challenge *challenge);
int provider_finish(const struct oidc_config *config, const struct oidc_proof *proof,
		    struct arena *arena, struct oidc_verdict *verdict);

#endif
