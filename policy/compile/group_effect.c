// SPDX-License-Identifier: GPL-2.0
/* Follows a group through the groups and the rules that use it. */
#include "policy/compile/group_effect.h"
#include "common/base/util.h"
#include "policy/language/model.h"

void group_use_find(const struct operand_list *list, struct group_use *groups,
		    struct group_use *use)
{
	for (size_t i = 0; i < list->nr; i++) {
		const struct operand *operand = &list->items[i];
		struct group_use *inner;

		if (operand->kind != OPERAND_GROUP)
			continue;
		inner = &groups[operand->group->index];
		if (!inner->known) {
			inner->known = true;
			group_use_find(&operand->group->members, groups, inner);
			group_use_find(&operand->group->exceptions, groups, inner);
		}
		use->includes |= operand->negated ? inner->excludes : inner->includes;
		use->excludes |= operand->negated ? inner->includes : inner->excludes;
	}
}

struct group_use group_use_by_rule(const struct rule *rule, struct group_use *groups)
{
	struct group_use use = {};

	group_use_find(&rule->from, groups, &use);
	group_use_find(&rule->to, groups, &use);
	group_use_find(&rule->applied_to, groups, &use);
	group_use_find(&rule->tier->applied_to, groups, &use);
	return use;
}

/* Whether an operand names the group: in a negation, or else outside of one. */
static bool names_group(const struct operand_list *operands, const struct group *group,
			bool negated)
{
	list_for_each (operand, operands)
		if (operand->kind == OPERAND_GROUP && streq(operand->name, group->name) &&
		    operand->negated == negated)
			return true;
	return false;
}

static bool rule_names_group(const struct rule *rule, const struct group *group, bool negated)
{
	return names_group(&rule->from, group, negated) || names_group(&rule->to, group, negated);
}

/* Whether an address could be denied something because it joins the group, or else because it
 * leaves it. `seen` has a flag for each group and each of the two. */
static bool may_deny(const struct policy *policy, const struct group *group, bool joins,
		     bool (*seen)[2])
{
	if (seen[group->index][joins])
		return false;
	seen[group->index][joins] = true;
	list_for_each (outer, &policy->groups)
		if ((names_group(&(*outer)->members, group, false) &&
		     may_deny(policy, *outer, joins, seen)) ||
		    (names_group(&(*outer)->exceptions, group, true) &&
		     may_deny(policy, *outer, !joins, seen)))
			return true;
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		/* It begins to match a rule that is no allowance, or ceases to match one that is no
		 * denial. */
		if ((rule->action != DFW_ACTION_ALLOW && rule_names_group(rule, group, !joins)) ||
		    (!rule_denies(rule) && rule_names_group(rule, group, joins)))
			return true;
	}
	return false;
}

bool group_only_allows(const struct policy *policy, const struct group *group)
{
	_cleanup_arena_ struct arena arena = {};

	return !may_deny(policy, group, true,
			 arena_alloc(&arena, policy->groups.nr * sizeof(bool[2])));
}
