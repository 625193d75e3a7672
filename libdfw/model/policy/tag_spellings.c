// SPDX-License-Identifier: GPL-2.0
/* Finds the tags that only look like those that a policy tests. */
#include <fnmatch.h>

#include "libdfw/model/policy/tag_spellings.h"
#include "common/base/log.h"
#include "libdfw/model/errors.h"
#include "libdfw/model/vports/tag_syntax.h"
#include "policy/followed.h"
#include "policy/language/model.h"
#include "policy/parts.h"
#include "policy/tag_values.h"

struct pattern_tests {
	LIST_OF(const struct tag_expr *);
};

/* ---- The index ------------------------------------------------------------------------------- */

static void add_spelling(struct tag_spellings *spellings, const char *text)
{
	struct arena *arena = spellings->arena;

	if (hash_table_find_name(&spellings->exact, text))
		return;
	hash_table_add_name(arena, &spellings->exact, text, (void *)text);
	hash_table_add_name(arena, &spellings->by_lower, arena_lower(arena, text), (void *)text);
}

static void add_pattern_test(struct tag_spellings *spellings, const struct tag_expr *test)
{
	struct arena *arena = spellings->arena;
	struct pattern_tests *tests = hash_table_add_name(
		arena, &spellings->patterns, test->key, arena_new(arena, struct pattern_tests, 1));

	*list_push(arena, tests) = test;
}

static void add_tests(struct tag_spellings *spellings, const struct tag_expr *expr)
{
	list_for_each (child, &expr->children)
		add_tests(spellings, *child);
	if (!expr->text || expr->nocase)
		return;
	if (expr->pattern && !hash_table_find_name(&spellings->exact, expr->text))
		add_pattern_test(spellings, expr);
	add_spelling(spellings, expr->key);
	add_spelling(spellings, expr->text);
}

static bool is_operators(const struct place *place)
{
	return !file_is_followed(place->file) && !tenant_of_file(place->file);
}

static void add_tests_of_list(struct tag_spellings *spellings, const struct operand_list *operands)
{
	list_for_each (operand, operands)
		if (operand->kind == OPERAND_TAG && is_operators(&operand->place))
			add_tests(spellings, operand->tag);
}

static void add_tests_of_rule(struct tag_spellings *spellings, const struct rule *rule)
{
	add_tests_of_list(spellings, &rule->from);
	add_tests_of_list(spellings, &rule->to);
	add_tests_of_list(spellings, &rule->applied_to);
	for (size_t i = 0; i < rule_nr_compared(rule) && is_operators(&rule->place); i++)
		add_spelling(spellings, rule_compared_key(rule, i));
}

struct tag_spellings tag_spellings_of(struct arena *arena, const struct policy *policy)
{
	struct tag_spellings spellings = {.arena = arena};

	if (!policy)
		return spellings;
	list_for_each (group, &policy->groups) {
		add_tests_of_list(&spellings, &(*group)->members);
		add_tests_of_list(&spellings, &(*group)->exceptions);
	}
	list_for_each (tier, &policy->tiers)
		add_tests_of_list(&spellings, &(*tier)->applied_to);
	for (size_t i = 0; i < policy->nr_rules; i++)
		add_tests_of_rule(&spellings, policy->rules[i]);
	list_for_each (assertion, &policy->assertions)
		add_tests_of_rule(&spellings, *assertion);
	return spellings;
}

/* ---- Look-alikes ----------------------------------------------------------------------------- */

const char *tag_spellings_key(const struct tag_spellings *spellings, const char *key)
{
	_cleanup_arena_ struct arena scratch = {};
	const char *lower;

	if (hash_table_find_name(&spellings->exact, key))
		return key;
	lower = arena_lower(&scratch, tag_trim(&scratch, key));
	return string_or(hash_table_find_name(&spellings->by_lower, lower), key);
}

/* Returns the text of a test that the value meets, as it is or in any case; or NULL. */
static const char *find_test(const struct tag_spellings *spellings, struct arena *scratch,
			     const char *key, const char *value, bool any_case)
{
	const struct pattern_tests *patterns = hash_table_find_name(&spellings->patterns, key);
	const char *text = arena_printf(scratch, "%s=%s", key, value), *found;

	if (any_case)
		found = hash_table_find_name(&spellings->by_lower, arena_lower(scratch, text));
	else
		found = hash_table_find_name(&spellings->exact, text);
	if (found && begins_with(found, key))
		return found;
	for (size_t i = 0; patterns && i < patterns->nr; i++) {
		const struct tag_expr *test = patterns->items[i];

		/* "*" matches every spelling, and so says nothing about this one. */
		if (!streq(test->value, "*") &&
		    fnmatch(test->value, value, any_case ? FNM_CASEFOLD : 0) == 0)
			return test->text;
	}
	return NULL;
}

static const char *look_alike_of_value(const struct tag_spellings *spellings, struct arena *scratch,
				       const char *key, const char *value)
{
	if (find_test(spellings, scratch, key, value, false))
		return NULL;
	for (char *rest = arena_strdup(scratch, value); rest;) {
		const char *part = tag_trim(scratch, strsep(&rest, ","));
		const char *test = find_test(spellings, scratch, key, part, true);

		if (test)
			return test;
	}
	return NULL;
}

const char *tag_look_alike(const struct tag_spellings *spellings, const char *key,
			   const char *value)
{
	_cleanup_arena_ struct arena scratch = {};
	const char *tested_key = tag_spellings_key(spellings, key);
	char one[TAG_VALUE_BYTES];

	if (tested_key != key)
		return tested_key;
	if (!hash_table_find_name(&spellings->exact, key))
		return NULL;
	for (const char *rest = value; tag_next_value(&rest, one);) {
		const char *test = look_alike_of_value(spellings, &scratch, key, one);

		if (test)
			return test;
	}
	return NULL;
}

int tag_spellings_check(const struct tag_spellings *spellings, const struct string_map *tags)
{
	list_for_each (tag, tags) {
		const char *test =
			tag->value ? tag_look_alike(spellings, tag->key, tag->value) : NULL;

		if (test)
			return fail_invalid(
				"tag \"%.80s=%.80s\": the policy tests %.160s, which this "
				"tag only resembles; spell it that way%s",
				tag->key, tag->value, test,
				strchr(tag->value, ',') ? ", with ';' between values" : "");
	}
	return 0;
}
