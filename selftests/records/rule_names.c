// SPDX-License-Identifier: GPL-2.0
/* Tests the rule names that `flow list` shows: their generation, and how often policy texts are
 * read for them. */
#define policy_enforced counted_policy
#include "ops/flows/rule_names.c"

#include <errno.h>

#include "libdfw/model/policy/bundle.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/check.h"

#define INSTANCE "unit-rule-names" /* does not exist, so the kernel knows no rules */

enum {
	GENERATION_MISSING = 3,
	GENERATION_DAMAGED = 4,
	GENERATIONS = 5,
};

static const char *const texts[GENERATIONS] = {
	[1] = "tier t {\n    stays: drop in\n    first: drop out\n}\n",
	[2] = "tier t {\n    stays: drop in\n    second: drop out\n}\n",
	[GENERATION_DAMAGED] = "tier t {",
};
static unsigned int times_read[GENERATIONS];

/* Replaces the function that reads dfwd's saved policies. */
struct policy *counted_policy(const char *instance, unsigned int generation)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct policy *policy = NULL;

	(void)instance;
	times_read[generation]++;
	if (texts[generation])
		bundle_parse(BUNDLE("p", texts[generation]), &policy, &errors);
	return policy;
}

static const char *vport = "web1";

static const char *name_of(struct rule_names *names, const char *rule, unsigned int generation)
{
	return rule_name(names, vport, policy_rule_id("t", rule), generation);
}

static bool is_id(const char *name, const char *rule)
{
	char id[RULE_ID_TEXT_LEN];

	snprintf(id, sizeof(id), "#%08x", policy_rule_id("t", rule));
	return strcmp(name, id) == 0;
}

static void ask_all(struct rule_names *names)
{
	CHECK_TEXT(name_of(names, "first", 1), "t/first");
	CHECK_TEXT(name_of(names, "second", 2), "t/second");
	CHECK_TEXT(name_of(names, "stays", 1), "t/stays");
	CHECK(is_id(name_of(names, "third", GENERATION_MISSING), "third"));
	CHECK(is_id(name_of(names, "fourth", GENERATION_DAMAGED), "fourth"));
}

int main(void)
{
	struct rule_names *names = &(struct rule_names){.instance = INSTANCE};

	TEST("a rule has the name it had in its flow's generation; an unknown rule shows its id")
	ask_all(names);
	TEST("flows of several generations, by turns and of several vports, read each text once")
	{
		for (int port = 0; port < 3; port++) {
			vport = port % 2 ? "web1" : "web2";
			ask_all(names);
			ask_all(names);
		}
		CHECK(times_read[1] == 1);
		CHECK(times_read[2] == 1);
	}
	TEST("...and one that cannot be read is not tried again")
	{
		CHECK(times_read[GENERATION_MISSING] == 1);
		CHECK(times_read[GENERATION_DAMAGED] == 1);
	}
	TEST("names that two generations share are stored once")
	CHECK(names->by_id.nr == 3);
	rule_names_close(names);
	return check_done();
}
