/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_GROUP_EFFECT_H
#define POLICY_GROUP_EFFECT_H

/* What it means for an address to be in a group. */

#include "policy/policy.h"

struct operand_list;
struct rule;

/* How a rule or a group depends on the members of one group. */
struct group_use {
	bool includes;
	bool excludes; /* the group appears under `not`, or as an exception */
	bool known;
};

/* Adds the operands' dependency to *use. `groups` caches that of each group, by its index. */
void group_use_find(const struct operand_list *list, struct group_use *groups,
		    struct group_use *use);
/* Returns the dependency of the rule's ends and of its scope. */
struct group_use group_use_by_rule(const struct rule *rule, struct group_use *groups);

/* Whether an address that joins the group cannot thereby be denied anything. */
bool group_only_allows(const struct policy *policy, const struct group *group);

#endif
