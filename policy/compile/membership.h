/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_MEMBERSHIP_H
#define POLICY_MEMBERSHIP_H

#include "common/encoding/record.h"
#include "policy/language/model.h"
#include "policy/policy.h"

/* Returns for each rule, by its `order`, whether the query's vport or a part of its prefixes can be
 * the source or the destination. The members at run time do not count. */
const bool *policy_rules_of(struct arena *arena, const struct policy *policy,
			    const struct group_query *query);

/* Like policy_groups_of(), but only the groups at the local ends of these rules are asked, which
 * suffices for policy_rule_concerns(). */
bool *policy_local_groups_of(const struct policy *policy, const struct group_query *query,
			     const struct u32_list *rule_ids, enum dfw_direction direction);

/* Returns for each vport the indices of the groups that select it, in their order. */
struct u32_list *policy_groups_by_vport(struct arena *arena, const struct policy *policy,
					const struct policy_vport *vports, size_t nr);

#endif
