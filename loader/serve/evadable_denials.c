// SPDX-License-Identifier: GPL-2.0
/* Finds the operator's denials that rest on a tag or a name which a guest's owner chooses. */
#include "loader/realise/owned_guests.h"
#include "loader/serve/evadable_denials.h"
#include "policy/analyse/tenant_values.h"
#include "policy/followed.h"

#define LISTED_RULES 8

/* Describes the first value of the operands that an owner chooses, among those that it excludes or
 * else among the others. */
static const char *find_chosen(struct tenant_values *values, const struct operand_list *operands,
			       bool only_excluded)
{
	list_for_each (operand, operands) {
		const struct operand_list one = {.items = operand, .nr = 1};
		const char *text = NULL;

		if (!only_excluded || operand->negated)
			text = tenant_value_in(values, &one);
		else if (operand->kind == OPERAND_GROUP)
			text = tenant_value_in(values, &operand->group->exceptions);
		if (text)
			return text;
	}
	return NULL;
}

/* What an allowance excludes is denied, too. */
static const char *find_evasion(struct tenant_values *values, const struct rule *rule)
{
	const struct operand_list *const lists[] = {&rule->from, &rule->to, &rule->applied_to,
						    &rule->tier->applied_to};
	const char *text = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(lists) && !text; i++)
		text = find_chosen(values, lists[i], !rule_denies(rule));
	for (size_t i = 0; i < rule_nr_compared(rule) && rule_denies(rule) && !text; i++)
		text = tenant_value_of_key(values, rule, i);
	return text;
}

struct string_map evadable_denials_list(const struct realised *realised, struct arena *arena)
{
	const struct policy *policy = realised->policy;
	LIST_OF(struct policy_vport) vports = {};
	struct string_map rules = {};
	struct tenant_values *values;
	bool has_owned = false;

	for (size_t i = 0; i < realised->vports->nr; i++) {
		const struct policy_vport vport = vport_of_spec(realised->vports->list[i]->spec);

		*list_push(arena, &vports) = vport;
		has_owned |= tags_get(vport.tags, vport.nr_tags, FOLLOW_OWNED_TAG) != NULL;
	}
	if (!policy || !has_owned)
		return rules;
	values = tenant_values_new(arena, policy, vports.items, vports.nr);
	for (size_t i = 0; values && i < policy->nr_rules && rules.nr < LISTED_RULES; i++) {
		const struct rule *rule = policy->rules[i];
		const char *text = owned_guests_must_obey(rule) ? find_evasion(values, rule) : NULL;

		if (text)
			*list_push(arena, &rules) = (struct string_entry){
				arena_printf(arena, "%s/%s", rule->tier->name, rule->name), text};
	}
	return rules;
}
