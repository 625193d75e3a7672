// SPDX-License-Identifier: GPL-2.0
/* Tests the clauses `mirror` and `inspect`: their text, their errors, and who may write them. */
#include "libdfw/model/policy/bundle.h"
#include "selftests/support/check.h"
#include "policy/followed.h"
#include "policy/language/text_write.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/classifier/random.h"
#include "common/base/util.h"

#define text(...)   arena_printf(&arena, __VA_ARGS__)
#define PICK(array) ((array)[below(ARRAY_SIZE(array))])

static struct arena arena;

/* Parses a file. Returns the text of its last rule, or else its first error. */
static const char *outcome_in(const char *file, const char *source)
{
	const struct policy_file files[] = {{file, source, 0}, {0}};
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;

	if (parse_files(files, &policy, &errors) < 0)
		return text("%u:%u: %s", errors.list[0].line, errors.list[0].column,
			    errors.list[0].text);
	return model_rule_text(&arena, policy->rules[policy->nr_rules - 1]);
}

static const char *outcome(const char *source)
{
	return outcome_in("a.dfw", source);
}

static bool begins(const char *result, const char *wanted)
{
	if (!begins_with(result, wanted))
		printf("# %s\n# not: %s\n", result, wanted);
	return begins_with(result, wanted);
}

static void test_text(void)
{
	static const char *const sizes[][2] = {
		{"1", "1"},	 {"1023", "1023"},   {"1024", "1K"},	{"1536K", "1536K"},
		{"2048K", "2M"}, {"1048576K", "1G"}, {"1024G", "1024G"}};
	static const char *const words[] = {"mirror", "inspect", "first", "fail", "open", "closed"};

	TEST("a size is written in its shortest form, and `fail closed` not at all")
	{
		for (size_t i = 0; i < ARRAY_SIZE(sizes); i++)
			CHECK_TEXT(outcome(text("r: allow inspect i fail closed first %s log",
						sizes[i][0])),
				   text("allow log inspect i first %s", sizes[i][1]));
	}
	TEST("the new words are still names, wherever a name can stand")
	{
		for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
			const char *rule = text(
				"allow from %1$s, not %1$s, network %1$s to tag %1$s and not "
				"%1$s=%1$s, network \"%1$s/a\" service %1$s applied-to vport %1$s "
				"mirror %1$s inspect %1$s",
				words[i]);

			CHECK_TEXT(
				outcome(text("group %1$s { network %1$s }\nservice %1$s { tcp 1 }\n"
					     "profile %1$s { }\ntier %1$s { %1$s: %2$s }",
					     words[i], rule)),
				rule);
		}
	}
	TEST("the rule that rejects QUIC for server-name steers nothing")
	{
		_cleanup_policy_ struct policy *policy =
			must_parse("r: allow out to fqdn a.test service https server-name mirror m "
				   "inspect i first 1");

		CHECK(policy && !rule_steers(policy->rules[0]->implies));
	}
}

static bool steer_alike(const struct rule *a, const struct rule *b)
{
	return streq(model_rule_text(&arena, a), model_rule_text(&arena, b)) &&
	       a->first_bytes == b->first_bytes && a->fail_open == b->fail_open;
}

static void test_round_trips(void)
{
	static const char *const clauses[] = {"",
					      "from \"network\"",
					      "to network \"fail\"",
					      "service icmp",
					      "service tcp 80",
					      "dscp 1",
					      "applied-to tag first",
					      "limit 1/hour"};
	static const char *const names[] = {"ids2",    "vx-ids", "eth0.7",	"\"7\"",
					    "\"log\"", "first",	 "\"network\"", "comment",
					    "dscp",    "10g",	 "helper"};
	static const char *const units[] = {"", "K", "M"};
	static const char *const failures[] = {"", "fail open", "fail closed"};

	TEST("random rules go through text and JSON unchanged")
	{
		for (int i = 0; i < 300; i++) {
			const char *source = text(
				"group network { }\nr: allow inspect %s %s first %u%s %s mirror %s",
				PICK(names), PICK(failures), (1 + below(8)) * 512, PICK(units),
				PICK(clauses), PICK(names));
			_cleanup_policy_ struct policy *first = must_parse(source), *second = NULL,
						       *third = NULL;
			_cleanup_free_ char *json = NULL;

			if (!CHECK(first && policy_to_json(first, &json) == 0))
				break;
			second = must_parse(json);
			third = must_parse(model_text(&arena, first));
			if (!CHECK(second && third &&
				   steer_alike(first->rules[0], second->rules[0]) &&
				   steer_alike(first->rules[0], third->rules[0])))
				break;
		}
	}
}

static void test_errors(void)
{
	static const char *const cases[][2] = {
		{"r: drop mirror m",
		 "1:1: rule 'r': mirror hands over allowed packets, so it requires 'allow'"},
		{"r: pass inspect i", "1:1: rule 'r': inspect hands over allowed packets"},
		{"r: allow stateless inspect i", "1:1: rule 'r': inspect needs flows"},
		{"r: allow on-change keep inspect i", "1:1: rule 'r': its flows would outlive"},
		{"r: allow first 1M", "1:10: unexpected 'first': it follows 'inspect NAME'"},
		{"r: allow mirror m fail open",
		 "1:19: unexpected 'fail': it follows 'inspect NAME'"},
		{"r: allow mirror a mirror b", "1:19: 'mirror' appears twice"},
		{"r: allow inspect i first 1 first 2", "1:28: 'first' appears twice"},
		{"r: allow inspect i fail opne", "1:25: unknown fail 'opne', did you mean 'open'?"},
		{"r: allow inspect i first 0K", "1:26: '0K' is not a size"},
		{"r: allow inspect i first 1m", "1:26: '1m' is not a size"},
		{"r: allow inspect i first M", "1:26: 'M' is not a size"},
		{"r: allow inspect i first 1025G", "1:26: '1025G' is not a size"},
		{"r: allow inspect i first 18446744073709551617",
		 "1:26: '18446744073709551617' is not"},
		{"r: allow mirror \"../a\"", "1:17: '../a' is not a name for a device"},
		{"r: allow mirror \"\"", "1:17: '' is not a name for a device"},
		{"r: allow mirror abcdefghijklmnop", "1:17: 'abcdefghijklmnop' is not a name"},
		{"r: allow mirror abcdefghijklmno", "allow mirror abcdefghijklmno"},
		{"r: allow inspect abcdefghijkl",
		 "1:18: 'abcdefghijkl' is not a name for an inspector"},
		{"r: allow inspect abcdefghijk", "allow inspect abcdefghijk"},
		{"r: allow mirror i-in\ns: allow inspect i",
		 "1:1: rule 'r': the device i-in belongs to the inspector i;"},
		{"r: allow inspect i mirror i-out", "1:1: rule 'r': the device i-out belongs"},
		{"r: allow inspect i mirror i1", "1:1: rule 'r': the device i1 belongs"},
		{"r: allow inspect i mirror j-in", "allow mirror j-in inspect i"},
		{"assert allow mirror m", "1:1: an assertion takes only"},
	};

	TEST("a wrong clause is refused with its place and advice")
	{
		for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
			CHECK(begins(outcome(cases[i][0]), cases[i][1]));
	}
	TEST("a policy has 64 different mirror devices and inspectors, and no more")
	{
		const char *rules = "";

		for (int i = 0; i < 64; i++)
			rules = text("%sr%d: allow mirror m%d inspect i%d\n", rules, i, i / 2,
				     i / 2);
		CHECK_TEXT(outcome(rules), "allow mirror m31 inspect i31");
		CHECK(begins(outcome(text("%sr: allow inspect j", rules)),
			     "65:1: a policy has at most 64"));
	}
}

/* Returns the error of a tenant's part, which must not break the operator's; or "". */
static const char *fault_of_part(const char *rule)
{
	struct policy_bundle bundle = bundle_of_text(
		&arena, "p", "tier o { r: allow mirror i0 }\ntier a applied-to tag a { }");
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;

	bundle_set_part(&arena, &bundle, "a", text("tier a { r: %s }", rule));
	if (!CHECK(bundle_parse_texts(&bundle, &policy, &errors) == 0))
		return "";
	CHECK(!tier_steers(policy->tiers.items[1]) && tier_steers(policy->tiers.items[0]));
	return arena_strdup(&arena, string_or(policy->tiers.items[1]->fault, ""));
}

static void test_authors(void)
{
	static const char inspects[] = "tier t { r: allow inspect i }";

	TEST("a tenant's part that names a device closes its tier, and leaves the operator's")
	{
		CHECK_TEXT(fault_of_part("allow log"), "");
		CHECK(strstr(fault_of_part("allow mirror m"), "belongs in an operator's tier"));
		CHECK(strstr(fault_of_part("allow inspect i"), "belongs in an operator's tier"));
	}
	TEST("of the followers, that of Proxmox VE may inspect, and none may mirror")
	{
		CHECK_TEXT(outcome_in(FOLLOWED_FOLDER "proxmox", inspects), "allow inspect i");
		CHECK_TEXT(outcome_in(FOLLOWED_FOLDER "proxmox.last", inspects), "allow inspect i");
		CHECK(strstr(outcome_in(FOLLOWED_FOLDER "kubernetes", inspects), "names a device"));
		CHECK(strstr(outcome_in(FOLLOWED_FOLDER "proxmox", "tier t { r: allow mirror m }"),
			     "names a device"));
	}
}

int main(void)
{
	test_text();
	test_round_trips();
	test_errors();
	test_authors();
	arena_free(&arena);
	return check_done();
}
