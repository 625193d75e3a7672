// SPDX-License-Identifier: GPL-2.0
/* Checks that rules whose names have the same hash are accepted, and keep their ids. */
#include "policy/language/rule_ids.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"

#define GENERATIONS 300

/* The first two have one hash. So have the next four, and the last has that of a built-in rule. */
static const char *const names[] = {
	"hnwtro",	"aiihzi",	"aybbbfpmuyzj", "aybbbfuaiqdg",
	"fjbloqpmuyzj", "fjbloquaiqdg", "xrCEEk",
};
#define NAMES ARRAY_SIZE(names)

static struct arena arena;

/* Returns a policy with some of the names, in any order. */
static const char *draw_text(void)
{
	bool is_used[NAMES] = {};
	const char *text = "";

	for (size_t tries = 0; tries < 2 * NAMES; tries++) {
		const uint32_t n = below(NAMES);

		if (!is_used[n])
			text = arena_printf(&arena, "%s%s: allow\n", text, names[n]);
		is_used[n] = true;
	}
	return text;
}

/* Returns 0 if there is no such rule. */
static uint32_t id_of(const struct policy *policy, const char *name)
{
	for (size_t i = 0; policy && i < policy->nr_rules; i++)
		if (streq(policy->rules[i]->name, name))
			return policy->rules[i]->id;
	return 0;
}

static void check_ids(const struct policy *before, const struct policy *written,
		      const struct policy *received)
{
	for (size_t i = 0; i < written->nr_rules; i++) {
		const struct rule *rule = written->rules[i];

		CHECK(policy_rule_by_id(written, rule->id) == rule);
		CHECK(policy_rule_by_id(received, rule->id) == received->rules[i]);
		CHECK(rule->id != policy_rule_id(POLICY_FIRST_TIER, "blocked-in"));
		if (id_of(before, rule->name))
			CHECK_EQ(rule->id, id_of(before, rule->name));
	}
}

int main(void)
{
	TEST("the names collide")
	{
		CHECK_EQ(policy_rule_id("default", names[0]), policy_rule_id("default", names[1]));
		CHECK_EQ(policy_rule_id("default", names[2]), policy_rule_id("default", names[5]));
	}
	TEST("a rule keeps its id while others come and go, and each host gives it the same")
	{
		_cleanup_policy_ struct policy *before = NULL;

		for (int i = 0; i < GENERATIONS; i++) {
			const char *text = draw_text();
			_cleanup_policy_ struct policy *written = must_parse(text);
			_cleanup_policy_ struct policy *received = must_parse(text);
			struct u64_map ids;

			if (!CHECK(written && received))
				break;
			policy_inherit_ids(written, before);
			ids = policy_displaced_ids(&arena, written);
			policy_keep_ids(received, &ids);
			check_ids(before, written, received);
			policy_free(before);
			before = TAKE_PTR(written);
		}
	}
	TEST("a rule without a rival has the hash of its name, as in release 0.7")
	{
		_cleanup_policy_ struct policy *policy = must_parse("tier t { xuuyna: allow }");

		CHECK_EQ(policy->rules[0]->id, 4036866276);
	}
	TEST("a displaced rule cannot be defined twice")
	{
		_cleanup_(policy_errors_free) struct policy_errors errors = {};
		_cleanup_policy_ struct policy *policy = NULL;

		CHECK_EQ(parse_text("tier t { adhhmp: allow; xuuyna: allow; xuuyna: drop }",
				    &policy, &errors),
			 -EINVAL);
		CHECK(errors.nr == 1 && strstr(errors.list[0].text, "'xuuyna' is defined twice"));
	}
	TEST("rules without names are told apart, although their texts have the same hash")
	{
		_cleanup_policy_ struct policy *policy =
			must_parse("allow in from 10.172.197.109 service tcp 46455\n"
				   "allow in from 10.183.23.213 service tcp 50579\n");

		if (CHECK(policy))
			CHECK(begins_with(policy->rules[1]->name, policy->rules[0]->name));
	}
	TEST("the texts of some ids are in the order of evaluation, with implied rules")
	{
		_cleanup_policy_ struct policy *policy =
			must_parse("tier b { z: drop; y: allow out to fqdn a.example service https "
				   "server-name }\n"
				   "tier a { x: allow; w: drop service ssh }\n");
		_cleanup_free_ struct dfw_rule_text *texts = NULL;
		struct rule *const *rules = policy->rules;
		const struct rule *wanted[] = {rules[1], rules[1]->implies, rules[3]};
		struct hash_table ids = {};
		size_t nr;

		for (size_t i = 0; i < ARRAY_SIZE(wanted); i++)
			hash_table_add(&arena, &ids, &wanted[i]->id, sizeof(wanted[i]->id), &ids);
		CHECK_EQ(policy_rule_texts(policy, 1, &ids, &texts, &nr), 0);
		CHECK_EQ(nr, ARRAY_SIZE(wanted) + DFW_DIRECTIONS);
		for (size_t i = 0; i < ARRAY_SIZE(wanted); i++)
			CHECK_EQ(texts[i].id, wanted[i]->id);
		CHECK_TEXT(texts[2].name, "a/w");
	}
	arena_free(&arena);
	return check_done();
}
