// SPDX-License-Identifier: GPL-2.0
/* Limits the selectors (`vport`, `tag`, `network`) of a confined tier to that tier's own vports.
 *
 * A tenant may write a confined tier, and the groups that are named after it. If their selectors
 * matched all vports, the verdicts would tell the tenant the name and the tags of any address. So
 * such a tier reaches other vports only through a group that an operator has defined. The tiers of
 * dfw-follow are exempt: their selectors come from the follower, not from a tenant. */
#include "parser.h"
#include "policy/followed.h"

static bool begins_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

const struct tier *policy_tier_of_name(const struct policy *policy, const char *name)
{
	if (begins_with(name, OWN_PREFIX) || begins_with(name, SHARED_PREFIX))
		return NULL;
	if (table_find_name(&policy->tiers_by_name, name))
		return NULL;
	for (size_t length = strnlen(name, MODEL_MAX_NAME); length > 0; length--) {
		const struct tier *tier;

		if (name[length] != '-')
			continue;
		tier = table_find(&policy->tiers_by_name, name, length);
		if (tier)
			return tier;
	}
	return NULL;
}

/* Makes the groups in this list, and those nested in them, the operator's. */
static void disown_groups(const struct operand_list *list)
{
	list_for_each (operand, list) {
		if (operand->kind != OPERAND_GROUP || !operand->group->owner)
			continue;
		operand->group->owner = NULL;
		disown_groups(&operand->group->members);
		disown_groups(&operand->group->exceptions);
	}
}

/* A group that the operator's part of the policy uses keeps its full meaning, whatever its name.
 * No tenant can change such a group. */
static void find_owners(const struct policy *policy)
{
	list_for_each (group, &policy->groups) {
		const struct tier *tier = policy_tier_of_name(policy, (*group)->name);

		if (tier && tier_is_tenant(tier) && !file_is_followed((*group)->place.file))
			(*group)->owner = tier;
	}
	list_for_each (group, &policy->groups) {
		if ((*group)->owner)
			continue;
		disown_groups(&(*group)->members);
		disown_groups(&(*group)->exceptions);
	}
	list_for_each (tier, &policy->tiers) {
		disown_groups(&(*tier)->applied_to);
		if (tier_is_tenant(*tier))
			continue;
		list_for_each (rule, &(*tier)->rules) {
			disown_groups(&(*rule)->from);
			disown_groups(&(*rule)->to);
			disown_groups(&(*rule)->applied_to);
		}
	}
}

static void confine_list(struct operand_list *list, const struct tier *tier)
{
	list_for_each (operand, list)
		if (operand->kind == OPERAND_VPORT || operand->kind == OPERAND_TAG ||
		    operand->kind == OPERAND_NETWORK)
			operand->within = tier;
}

void confine_selectors(struct policy *policy)
{
	list_for_each (tier, &policy->tiers) {
		(*tier)->nr_groups = policy->groups.nr;
		table_add_name(&policy->arena, &policy->tiers_by_name, (*tier)->name, *tier);
	}
	find_owners(policy);
	list_for_each (group, &policy->groups) {
		confine_list(&(*group)->members, (*group)->owner);
		confine_list(&(*group)->exceptions, (*group)->owner);
	}
	for (size_t i = 0; i < policy->nr_rules; i++) {
		struct rule *rule = policy->rules[i];

		if (!tier_is_tenant(rule->tier))
			continue;
		confine_list(&rule->from, rule->tier);
		confine_list(&rule->to, rule->tier);
		confine_list(&rule->applied_to, rule->tier);
	}
}
