// SPDX-License-Identifier: GPL-2.0
/* Finds the keys of the tags that a policy tests. */
#include "libdfw/model/policy/tested_tags.h"
#include "libdfw/model/vports/vport.h"
#include "policy/followed.h"
#include "policy/language/model.h"

static void note_tested_keys(struct string_set *keys, const struct tag_expr *tag)
{
	if (tag->key)
		string_set_add(keys, tag->key);
	list_for_each (child, &tag->children)
		note_tested_keys(keys, *child);
}

static void note_operand_keys(struct string_set *keys, const struct operand_list *operands)
{
	list_for_each (operand, operands)
		if (operand->kind == OPERAND_TAG)
			note_tested_keys(keys, operand->tag);
}

static void note_rule_keys(struct string_set *keys, const struct rule *rule)
{
	note_operand_keys(keys, &rule->from);
	note_operand_keys(keys, &rule->to);
	note_operand_keys(keys, &rule->applied_to);
	for (size_t i = 0; i < rule_nr_compared(rule); i++)
		string_set_add(keys, rule_compared_key(rule, i));
}

static void note_policy_keys(struct string_set *keys, const struct policy *policy,
			     bool of_followers)
{
	if (!policy)
		return;
	list_for_each (group, &policy->groups) {
		if (!of_followers && !(*group)->built_in && file_is_followed((*group)->place.file))
			continue;
		note_operand_keys(keys, &(*group)->members);
		note_operand_keys(keys, &(*group)->exceptions);
	}
	list_for_each (tier, &policy->tiers) {
		if (!of_followers && file_is_followed((*tier)->place.file))
			continue;
		note_operand_keys(keys, &(*tier)->applied_to);
		list_for_each (rule, &(*tier)->rules)
			note_rule_keys(keys, *rule);
	}
	list_for_each (assertion, &policy->assertions)
		note_rule_keys(keys, *assertion);
}

void tested_tags_add(struct string_set *keys, const struct policy *policy)
{
	note_policy_keys(keys, policy, false);
}

void tested_tags_add_all(struct string_set *keys, const struct policy *policy)
{
	note_policy_keys(keys, policy, true);
}

/* A label that one container shows is listed by the operator, or the policy tests it. */
static bool may_be_withheld(const char *key, const struct policy_vport *vports, size_t nr)
{
	bool any_withholds = false;

	if (!tag_is_label(key))
		return false;
	for (const struct policy_vport *vport = vports; vport < vports + nr; vport++) {
		if (tags_get(vport->tags, vport->nr_tags, key))
			return false;
		if (tags_get(vport->tags, vport->nr_tags, FOLLOW_LABELS_TAG))
			any_withholds = true;
	}
	return any_withholds;
}

struct string_list tested_tags_unknown(struct arena *arena, const struct policy *before,
				       const struct policy *after,
				       const struct policy_vport *vports, size_t nr)
{
	_cleanup_dict_ struct string_set known = {}, keys = {};

	tested_tags_add(&known, before);
	tested_tags_add(&keys, after);
	dict_for_each_key (key, &keys)
		if (dict_has(&known, key) || !may_be_withheld(key, vports, nr))
			dict_remove(&keys, key);
	return dict_sorted_keys(arena, &keys);
}
