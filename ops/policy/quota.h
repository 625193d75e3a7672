/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_QUOTA_H
#define DFW_OPS_QUOTA_H

/* The operation `quota`: what each tenant uses of the shared limits, see policy/quota.h. */

#include "common/base/dict.h"
#include "libdfw/model/policy/group_members.h"
#include "ops/rpc/operation.h"

#define QUOTA_ARGUMENTS_FIELDS(F)                                                 \
	F(optional_string, tier, TENANT, "only this tier", .refers_to = REF_TIER) \
	F(string_list, tiers, VIEWER, "without `tier`: only these tiers")
RECORD_DECLARE(quota_arguments, QUOTA_ARGUMENTS_FIELDS);

#define QUOTA_USE_FIELDS(F)                                                                      \
	F(string, tier, TENANT,                                                                  \
	  "a confined tier, a platform's object as PLATFORM/NAME, or all of them as PLATFORM/*", \
	  .refers_to = REF_TIER, .subject = true, .column = "TIER")                              \
	F(string, limit, TENANT, "name of the limit, see QUOTAS in dfw-policy(5)",               \
	  .column = "LIMIT")                                                                     \
	F(u64, used, TENANT, "how much the tenant uses", .column = "USED")                       \
	F(u64, share, TENANT, "how much it may use", .column = "SHARE")
RECORD_DECLARE(quota_use, QUOTA_USE_FIELDS);

OPERATION_DECLARE(quota, quota_arguments, quota_use_list);

struct db;
struct policy;
struct tier;

/* The `tag_changes` of vm-set, by the name of the vport that is to get them. */
struct retagged_vports {
	DICT_OF(struct string_map);
};

/* The state in which tiers are measured. */
struct quota_state {
	const struct policy *policy; /* with its syntax tree, after dated_policy_continue() */
	struct db *db;		     /* has the vports; may be NULL */
	const struct group_members *members;
	const struct retagged_vports *retagged; /* they count with their new tags; may be NULL */
};

/* Measures a tier's use of all limits, as quota_measure() does. Returns 0 or fail(). */
int quota_of_tier(const struct quota_state *state, const struct tier *tier,
		  struct quota_amounts stop_at, struct quota_amounts *use);

/* Finds the share of each tenant's tier. Returns 0 or fail(). */
int quota_read_share(const struct quota_state *state, struct quota_amounts *share);

#endif
