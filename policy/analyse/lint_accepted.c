// SPDX-License-Identifier: GPL-2.0
/*
 * Finds the findings that are intended, which lint then leaves out.
 *
 * A rule accepts findings by "nolint:KIND,KIND" in its comment. And a standing denial needs no such
 * word: it waits for a tag that no VM has yet, as one that isolates VMs does on a good day.
 */
#include "common/base/util.h"
#include "policy/analyse/linter.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/language/words.h"

#define NOLINT	     "nolint:"
#define KIND_LETTERS "abcdefghijklmnopqrstuvwxyz-"

struct tag_keys_in_use {
	struct hash_table by_name;
	LIST_OF(const char *);
};

static const char *finding_key(struct arena *arena, enum lint_kind kind, const char *name)
{
	return arena_printf(arena, "%s %s", lint_kind_names[kind], name);
}

bool linter_accepts(struct linter *linter, enum lint_kind kind, const char *name)
{
	return linter->accepted.nr &&
	       hash_table_find_name(&linter->accepted, finding_key(&linter->arena, kind, name));
}

static void accept_finding(struct linter *linter, enum lint_kind kind, const char *name)
{
	hash_table_add_name(&linter->arena, &linter->accepted,
			    finding_key(&linter->arena, kind, name), linter);
}

static void accept_empty_groups(struct linter *linter, const struct operand_list *operands)
{
	list_for_each (operand, operands) {
		if (operand->kind != OPERAND_GROUP ||
		    linter_accepts(linter, LINT_EMPTY, operand->name))
			continue;
		accept_finding(linter, LINT_EMPTY, operand->name);
		accept_empty_groups(linter, &operand->group->members);
	}
}

static void accept_for_rule(struct linter *linter, enum lint_kind kind, const struct rule *rule)
{
	accept_finding(linter, kind,
		       arena_printf(&linter->arena, "%s/%s", rule->tier->name, rule->name));
	if (kind != LINT_EMPTY)
		return;
	accept_empty_groups(linter, &rule->from);
	accept_empty_groups(linter, &rule->to);
	accept_empty_groups(linter, &rule->applied_to);
}

bool lint_rule_accepts(const struct rule *rule, enum lint_kind kind)
{
	const char *at = strstr(string_or(rule->comment, ""), NOLINT);

	if (!at)
		return false;
	at += strlen(NOLINT);
	do {
		const size_t length = strspn(at, KIND_LETTERS);

		if (strlen(lint_kind_names[kind]) == length &&
		    strncmp(lint_kind_names[kind], at, length) == 0)
			return true;
		at += length;
	} while (*at++ == ',');
	return false;
}

static void read_comment(struct linter *linter, const struct rule *rule)
{
	for (enum lint_kind kind = 0; rule->comment && kind < LINT_KINDS; kind++)
		if (lint_rule_accepts(rule, kind))
			accept_for_rule(linter, kind, rule);
}

/* ---- Standing denials ------------------------------------------------------------------------ */

static struct tag_keys_in_use list_keys(struct linter *linter)
{
	struct tag_keys_in_use keys = {};

	for (size_t i = 0; i < linter->nr_vports; i++) {
		for (size_t j = 0; j < linter->vports[i].nr_tags; j++) {
			const char *key = linter->vports[i].tags[j].key;

			if (hash_table_find_name(&keys.by_name, key))
				continue;
			hash_table_add_name(&linter->arena, &keys.by_name, key, linter);
			*list_push(&linter->arena, &keys) = key;
		}
	}
	return keys;
}

/* A test of a key that is in use, or of a similar one, is more likely a slip. */
static bool tests_unused_key(const struct tag_keys_in_use *keys, const struct tag_expr *test)
{
	struct suggestion suggestion = {.wanted = test->key};

	if (!test->key || hash_table_find_name(&keys->by_name, test->key))
		return false;
	list_for_each (key, keys) {
		if (strcasecmp(*key, test->key) == 0)
			return false;
		suggestion_offer(&suggestion, *key);
	}
	return !suggestion.best;
}

static bool awaits_tag(const struct tag_keys_in_use *keys, const struct operand_list *operands)
{
	list_for_each (operand, operands) {
		const bool is_tag =
			operand->kind == OPERAND_TAG && tests_unused_key(keys, operand->tag);
		/* Only one level is followed, so the work stays proportional to the text. */
		const bool is_group = operand->kind == OPERAND_GROUP &&
				      operand->group->nesting <= 1 &&
				      awaits_tag(keys, &operand->group->members);

		if (operand->negated || !(is_tag || is_group))
			return false;
	}
	return operands->nr > 0;
}

static void accept_if_standing(struct linter *linter, const struct tag_keys_in_use *keys,
			       const struct rule *rule)
{
	const struct operand_list *lists[] = {&rule->from, &rule->to, &rule->applied_to};

	if (!rule_denies(rule) || rule_end(rule) <= linter->policy->now)
		return;
	for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
		if (!awaits_tag(keys, lists[i]))
			continue;
		accept_for_rule(linter, LINT_NEVER, rule);
		accept_empty_groups(linter, lists[i]);
	}
}

void linter_find_accepted(struct linter *linter)
{
	const struct tag_keys_in_use keys = list_keys(linter);

	for (size_t i = 0; i < linter->policy->nr_rules; i++) {
		read_comment(linter, linter->policy->rules[i]);
		accept_if_standing(linter, &keys, linter->policy->rules[i]);
	}
}
