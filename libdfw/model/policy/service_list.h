/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVICE_LIST_H
#define DFW_SERVICE_LIST_H

/* The services of the active policy. dfwd keeps them in its run directory, so that a command which
 * names ports need not parse the policy. */

#include "common/encoding/record.h"
#include "policy/policy.h"

#define SERVICE_LIST_FILE "services.json"

#define SERVICE_LIST_FIELDS(F)                                       \
	F(u32, generation, OPERATOR, "the policy's generation")      \
	F(string, text, OPERATOR, "the definitions of its services") \
	F(string_list, of_tenants, OPERATOR, "the names of those that belong to tenants")
RECORD_DECLARE(policy_services, SERVICE_LIST_FIELDS);

/* Lists the services of a policy, which may be NULL. */
struct policy_services service_list_of(struct arena *arena, const struct policy *policy,
				       uint32_t generation);

#endif
