// SPDX-License-Identifier: GPL-2.0
/* Finds the operator's denials that rest on a tag or a name which a guest's owner chooses. */
#include "loader/realise/owned_guests.h"
#include "loader/serve/evadable_denials.h"
#include "policy/analyse/tenant_values.h"
#include "policy/compile/evaluate.h"
#include "policy/followed.h"
#include "policy/tag_values.h"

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

static const char *rule_title(struct arena *arena, const struct rule *rule)
{
	return arena_printf(arena, "%s/%s", rule->tier->name, rule->name);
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
			*list_push(arena, &rules) =
				(struct string_entry){rule_title(arena, rule), text};
	}
	return rules;
}

/* ---- A change of tags ------------------------------------------------------------------------ */

struct retagging {
	struct arena *arena;
	struct evaluator evaluator;
	struct tenant_values *values;
	const struct string_map *before, *after;
	struct policy_vport vport; /* with the changes that are accepted so far */
};

/* Whether an owner can set and remove each of the `values` of the key that `others` lacks. */
static bool owner_chooses(const struct retagging *at, const char *key, const char *values,
			  const char *others)
{
	const char *rest = string_or(values, "");
	const char *known = arena_printf(at->arena, ";%s;", string_or(others, ""));
	char value[TAG_VALUE_BYTES];

	while (tag_next_value(&rest, value)) {
		const struct tag_expr test = {TAG_EQUALS, .key = key, .value = value, .text = key};
		struct operand operand = {OPERAND_TAG, .tag = &test};

		if (!strstr(known, arena_printf(at->arena, ";%s;", value)) &&
		    !tenant_value_in(at->values, &(struct operand_list){&operand, .nr = 1}))
			return false;
	}
	return true;
}

static bool is_owners_change(const struct retagging *at, const char *key)
{
	const char *before = string_map_get(at->before, key);
	const char *after = string_map_get(at->after, key);

	return owner_chooses(at, key, before, after) && owner_chooses(at, key, after, before);
}

/* Returns the vport with this value of the key, or without the key if `value` is NULL. */
static struct policy_vport with_tag(struct arena *arena, struct policy_vport vport, const char *key,
				    const char *value)
{
	LIST_OF(struct policy_tag) tags = {};

	for (size_t i = 0; i < vport.nr_tags; i++)
		if (!streq(vport.tags[i].key, key))
			*list_push(arena, &tags) = vport.tags[i];
	if (value)
		*list_push(arena, &tags) = (struct policy_tag){key, value};
	vport.tags = tags.items;
	vport.nr_tags = tags.nr;
	return vport;
}

static bool change_evades(const struct rule *rule, const struct subject *before,
			  const struct subject *after)
{
	const struct operand_list *const lists[] = {&rule->from, &rule->to, &rule->applied_to,
						    &rule->tier->applied_to};
	const bool denies = rule_denies(rule);

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		if (evaluate_operands(before, lists[i], denies) == denies &&
		    evaluate_operands(after, lists[i], denies) != denies)
			return true;
	return false;
}

/* Returns a rule that the vport evades if a change of the key makes it `changed`, or NULL. */
static const struct rule *find_evaded(struct retagging *at, const char *key,
				      const struct policy_vport *changed)
{
	const struct policy *policy = at->evaluator.policy;
	struct subject *before = evaluate_subject(at->arena, &at->evaluator, NULL);
	struct subject *after = evaluate_subject(at->arena, &at->evaluator, NULL);

	evaluate_add_owner(at->arena, before, &at->vport);
	evaluate_add_owner(at->arena, after, changed);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (!owned_guests_must_obey(rule))
			continue;
		if (rule_denies(rule) && rule_compares_key(rule, key))
			return rule;
		if (change_evades(rule, before, after) && find_evasion(at->values, rule))
			return rule;
	}
	return NULL;
}

static struct string_list list_changed_keys(const struct retagging *at)
{
	struct string_list keys = {};

	list_for_each (tag, at->before)
		if (!streq(tag->value, string_map_get(at->after, tag->key)))
			*list_push(at->arena, &keys) = tag->key;
	list_for_each (tag, at->after)
		if (!string_map_get(at->before, tag->key))
			*list_push(at->arena, &keys) = tag->key;
	return keys;
}

struct string_map evadable_denials_keep_tags(const struct realised *realised, struct arena *arena,
					     const struct policy_vport *vport,
					     const struct string_map *before,
					     const struct string_map *after)
{
	struct retagging at = {arena,
			       {.policy = realised->policy},
			       .before = before,
			       .after = after,
			       .vport = *vport};
	const struct policy_vport of_proxmox = with_tag(arena, *vport, FOLLOW_TAG, "proxmox");
	const struct string_list keys = list_changed_keys(&at);
	struct string_map kept = {};

	if (!realised->policy)
		return kept;
	at.values = tenant_values_new(arena, realised->policy, &of_proxmox, 1);
	list_for_each (tag, before)
		at.vport = with_tag(arena, at.vport, tag->key, tag->value);
	list_for_each (key, &keys) {
		const struct policy_vport changed =
			with_tag(arena, at.vport, *key, string_map_get(after, *key));
		const struct rule *evaded = NULL;

		if (is_owners_change(&at, *key))
			evaded = find_evaded(&at, *key, &changed);
		if (evaded)
			*list_push(arena, &kept) =
				(struct string_entry){*key, rule_title(arena, evaded)};
		else
			at.vport = changed;
	}
	return kept;
}
