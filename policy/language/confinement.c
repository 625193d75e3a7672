// SPDX-License-Identifier: GPL-2.0
/* Limits the selectors (`vport`, `tag`, `network`) of a delegated tier to that tier's own vports.
 *
 * A tenant may write a confined tier, and the groups that are named after it. If its selectors
 * matched all vports, the verdicts would tell the tenant the name and the tags of any address. So
 * the API marks the tier as `delegated` when a tenant writes a selector. Such a tier reaches other
 * vports only through a group that an operator has defined. Selectors elsewhere match all
 * vports. */
#include "policy/language/parser.h"
#include "policy/followed.h"
#include "common/base/util.h"

const struct tier *policy_tier_of_name(const struct policy *policy, const char *name)
{
	if (begins_with(name, OWN_PREFIX) || begins_with(name, SHARED_PREFIX))
		return NULL;
	if (hash_table_find_name(&policy->tiers_by_name, name))
		return NULL;
	for (size_t length = strnlen(name, MODEL_MAX_NAME); length > 0; length--) {
		const struct tier *tier;

		if (name[length] != '-')
			continue;
		tier = hash_table_find(&policy->tiers_by_name, name, length);
		if (tier)
			return tier;
	}
	return NULL;
}

/* Returns the tier if its selectors match only its own vports, or else NULL. */
static const struct tier *if_delegated(const struct tier *tier)
{
	if (tier_is_delegated(tier))
		return tier;
	return NULL;
}

/* Clears the owner of each group in the list, and of the groups nested in it, so that their
 * selectors match all vports. Groups owned by `user`, the tier that uses the list, are left alone.
 * `user` may be NULL. */
static void disown_groups(const struct operand_list *list, const struct tier *user)
{
	list_for_each (operand, list) {
		if (operand->kind != OPERAND_GROUP || !operand->group->owner ||
		    operand->group->owner == user)
			continue;
		operand->group->owner = NULL;
		disown_groups(&operand->group->members, NULL);
		disown_groups(&operand->group->exceptions, NULL);
	}
}

/* Sets each group's owner: the delegated tier that the group is named after. A group that is also
 * used outside that tier gets no owner, and so is not restricted. Marking one tier as delegated
 * therefore never changes the meaning of another. */
static void find_owners(const struct policy *policy)
{
	list_for_each (group, &policy->groups)
		if (!(*group)->built_in && !file_is_followed((*group)->place.file))
			(*group)->owner = if_delegated(policy_tier_of_name(policy, (*group)->name));
	list_for_each (group, &policy->groups) {
		disown_groups(&(*group)->members, (*group)->owner);
		disown_groups(&(*group)->exceptions, (*group)->owner);
	}
	list_for_each (tier, &policy->tiers) {
		disown_groups(&(*tier)->applied_to, NULL);
		list_for_each (rule, &(*tier)->rules) {
			disown_groups(&(*rule)->from, *tier);
			disown_groups(&(*rule)->to, *tier);
			disown_groups(&(*rule)->applied_to, *tier);
		}
	}
}

static void confine_list(struct operand_list *list, const struct tier *tier)
{
	list_for_each (operand, list)
		if (operand_is_selector(operand))
			operand->within = tier;
}

void confine_selectors(struct policy *policy)
{
	bool has_delegated = false;

	list_for_each (tier, &policy->tiers) {
		has_delegated |= tier_is_delegated(*tier);
		(*tier)->nr_groups = policy->groups.nr;
		hash_table_add_name(&policy->arena, &policy->tiers_by_name, (*tier)->name, *tier);
	}
	if (!has_delegated)
		return;
	find_owners(policy);
	list_for_each (group, &policy->groups) {
		confine_list(&(*group)->members, (*group)->owner);
		confine_list(&(*group)->exceptions, (*group)->owner);
	}
	for (size_t i = 0; i < policy->nr_rules; i++) {
		struct rule *rule = policy->rules[i];

		if (!if_delegated(rule->tier))
			continue;
		confine_list(&rule->from, rule->tier);
		confine_list(&rule->to, rule->tier);
		confine_list(&rule->applied_to, rule->tier);
	}
}
