// SPDX-License-Identifier: GPL-2.0
/* Reads and replaces all rules of a tier in a draft of the policy. */
#include "common/base/dict.h"
#include "common/base/log.h"
#include "server/rule_lists.h"

RECORD_DEFINE(api_listed_rule, API_LISTED_RULE_FIELDS);
RECORD_DEFINE(api_tier_rules, API_TIER_RULES_FIELDS);

static struct api_tier_rules read_rule_list(struct arena *arena, const struct policy_draft *draft,
					    const char *tier)
{
	struct api_tier_rules list = {.name = tier};

	list_for_each (entry, &draft->entries[SYNTAX_RULE]) {
		struct draft_object rule;

		if (!streq(entry->tier, tier))
			continue;
		rule = draft_get(arena, entry);
		*list_push(arena, &list.rules) = (struct api_listed_rule){rule.name, rule.value};
	}
	return list;
}

json_t *rule_list_object(struct arena *arena, struct policy_draft *draft, const char *tier)
{
	const struct api_tier_rules list = read_rule_list(arena, draft, tier);
	const struct draft_entry *entry;

	if (draft_find(draft, SYNTAX_TIER, tier, &entry) < 0 || !entry)
		return NULL;
	return arena_take_json(arena, record_encode(api_tier_rules, &list));
}

static const struct draft_entry *find_rule(const struct policy_draft *draft, const char *tier,
					   const char *name)
{
	list_for_each (entry, &draft->entries[SYNTAX_RULE])
		if (streq(entry->name, name) && streq(entry->tier, tier))
			return entry;
	return NULL;
}

static int put_listed_rule(struct policy_draft *draft, const struct api_tier_rules *list, size_t at)
{
	const struct api_listed_rule *rule = &list->rules.items[at];
	const struct draft_entry *present = find_rule(draft, list->name, rule->name);
	struct draft_position position = {.first = at == 0};
	char origin[48];
	const struct draft_object object = {SYNTAX_RULE, rule->name, list->name, rule->text,
					    .origin = origin};
	int r = 0;

	snprintf(origin, sizeof(origin), "#/rules/%zu/text", at);
	if (at > 0)
		position.after = rule[-1].name;
	if (present)
		r = draft_move(draft, present, list->name, position);
	if (r < 0)
		return r;
	return draft_put(draft, &object, position);
}

static int decode_rule_list(struct arena *arena, const json_t *object, struct api_tier_rules *list,
			    struct string_set *names)
{
	const char *tier = list->name;
	const int r = record_decode(api_tier_rules, object, arena, list);

	if (r < 0)
		return r;
	if (!streq(list->name, tier))
		return fail(-EINVAL, "the object's name, \"%s\", is not that of its path",
			    list->name);
	if (list->rules.nr > RULE_LIST_MAX)
		return fail(-EINVAL, "at most %d rules: use PUT on /policy for more",
			    RULE_LIST_MAX);
	list_for_each (rule, &list->rules)
		if (!string_set_add(names, rule->name))
			return fail(-EINVAL, "two rules have the name \"%s\"", rule->name);
	return 0;
}

int rule_list_put(struct policy_draft *draft, const char *tier, const json_t *object)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_dict_ struct string_set names = {};
	const struct api_tier_rules before = read_rule_list(&arena, draft, tier);
	struct api_tier_rules wanted = {.name = tier};
	int r = 0;

	if (object && decode_rule_list(&arena, object, &wanted, &names) < 0)
		return -EINVAL;
	list_for_each (rule, &before.rules)
		if (r == 0 && !dict_has(&names, rule->name))
			r = draft_delete(draft, find_rule(draft, tier, rule->name));
	for (size_t i = 0; r == 0 && i < wanted.rules.nr; i++)
		r = put_listed_rule(draft, &wanted, i);
	if (r < 0)
		return fail(r, "%s", draft->refusal);
	return 0;
}
