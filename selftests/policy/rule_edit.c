// SPDX-License-Identifier: GPL-2.0
/* Checks that adding and removing a rule changes just that rule's bytes. */
#include "libdfw/model/policy/generation.h"
#include "libdfw/model/policy/rule_edit.h"
#include "selftests/support/check.h"
#include "libdfw/model/policy/bundle.h"
#include "common/base/log.h"

#define ADD(...) (struct rule_edit){.number = 7, .rule = __VA_ARGS__}, rule_edit_add
#define DEL(...) (struct rule_edit){.rule = __VA_ARGS__}, rule_edit_remove
#define NEW	 "n: allow in"
#define TIERS                                                              \
	"# head\ntier a {\n  # about x\n  x: drop out # why\n  y: allow\n" \
	"     service ssh\n}\n\ntier b { z: drop }\n"

static const char *included = "tier i {\n\t# mine\n\tv: drop\n}\n";
static char refusal[512];

/* Edits the main file `text`. Then the file of this index must be `wanted`, and the other file is
 * as before. Without an index, the edit must be refused with these words. */
static bool edits_file(int index, const char *text, struct rule_edit edit,
		       typeof(rule_edit_add) *change, const char *wanted)
{
	struct bundle_file files[] = {{"etc/p", text}, {"etc/more", included}};
	const struct policy_bundle bundle = {"./etc/p", {.items = files, .nr = 2}};
	_cleanup_draft_ struct policy_draft draft = {};
	_cleanup_arena_ struct arena arena = {};
	const struct policy_error *error;
	const char *is, *other;
	bool holds;
	int r;

	if (draft_open(&draft, &bundle) < 0)
		return false;
	dated_policy_continue(&(struct dated_policy){}, draft.policy);
	r = change(&arena, &draft, &edit);
	is = draft.bundle.files.items[index == 1].text;
	other = draft.bundle.files.items[index != 1].text;
	error = draft.errors.list;
	if (error)
		snprintf(refusal, sizeof(refusal), "%s:%u:%u: %s", error->file, error->line,
			 error->column, error->text);
	else
		strcpy(refusal, draft.refusal);
	holds = index < 0
			? r == -EINVAL && strstr(refusal, wanted)
			: r == 0 && !strcmp(is, wanted) && !strcmp(other, index ? text : included);
	if (!holds)
		printf("# %s: %s\n%s\n", edit.rule, refusal, is);
	return holds;
}

#define EDITS(...)   CHECK(edits_file(0, __VA_ARGS__))
#define REFUSES(...) CHECK(edits_file(-1, __VA_ARGS__))

static void test_adding(void)
{
	TEST("a rule goes to the end of the last tier, or where it is asked for")
	{
		EDITS("x: drop\ndefault in drop\n", ADD(NEW),
		      "x: drop\n" NEW "\ndefault in drop\n");
		EDITS(TIERS, ADD(NEW),
		      "# head\ntier a {\n  # about x\n  x: drop out # why\n  y: allow\n"
		      "     service ssh\n}\n\ntier b { z: drop; " NEW " }\n");
		EDITS(TIERS, ADD(NEW, .tier = "a"),
		      "# head\ntier a {\n  # about x\n  x: drop out # why\n  y: allow\n"
		      "     service ssh\n  " NEW "\n}\n\ntier b { z: drop }\n");
		EDITS(TIERS, ADD(NEW, .position.first = true),
		      "# head\ntier a {\n  " NEW "\n  # about x\n  x: drop out # why\n  y: allow\n"
		      "     service ssh\n}\n\ntier b { z: drop }\n");
		EDITS(TIERS, ADD(NEW, .position.after = "a/x"),
		      "# head\ntier a {\n  # about x\n  x: drop out # why\n  " NEW "\n  y: allow\n"
		      "     service ssh\n}\n\ntier b { z: drop }\n");
		EDITS("x: drop; y: drop in", ADD(NEW, .position.before = "y"),
		      "x: drop; " NEW "; y: drop in");
		EDITS("# head\nx: drop\n", ADD(NEW, .position.before = "x"),
		      "# head\n" NEW "\nx: drop\n");
	}
	TEST("a rule goes into a confined tier only if that is named")
	{
#define TENANT "tier b applied-to tag x=\"\\\"{\", # {\n vport y {"
		EDITS("tier a {}\n" TENANT "}", ADD(NEW), "tier a {\n\t" NEW "\n}\n" TENANT "}");
		EDITS(TENANT "}\ntier a {}", ADD(NEW, .position.first = true),
		      TENANT "}\ntier a {\n\t" NEW "\n}");
		EDITS(TENANT "}", ADD(NEW, .tier = "b"), TENANT "\n\t" NEW "\n}");
		REFUSES(TENANT "}", ADD(NEW), "every tier is confined");
	}
	TEST("untidy texts take a rule: no last newline, CRLF, a byte order mark, empty tiers")
	{
		EDITS("x: drop # last", ADD(NEW), "x: drop # last\n" NEW "\n");
		EDITS("tier t { x: drop }", ADD(NEW " # why"),
		      "tier t { x: drop\n\t" NEW " # why\n}");
		EDITS("x: drop\r\n", ADD(NEW), "x: drop\r\n" NEW "\r\n");
		EDITS("\xef\xbb\xbfx: drop\n", ADD(NEW, .position.first = true),
		      "\xef\xbb\xbf" NEW "\nx: drop\n");
		EDITS("tier t {}", ADD(NEW), "tier t {\n\t" NEW "\n}");
		EDITS("tier t { # none\n}", ADD(NEW), "tier t { # none\n\t" NEW "\n}");
		EDITS("default in drop", ADD(NEW), "default in drop\n" NEW "\n");
		EDITS("", ADD(NEW, .tier = "t"), "tier t {\n\t" NEW "\n}\n");
	}
	TEST("a rule without a name gets a free one, and one that exists is not added again")
	{
		EDITS("rule-7: drop\n", ADD("allow"), "rule-7: drop\nrule-8: allow\n");
		EDITS("x: allow in service tcp 22\n", ADD("allow service tcp 22  in"),
		      "x: allow in service tcp 22\n");
		REFUSES("x: allow\n", ADD("x: drop"), "another rule 'x'");
		EDITS("x: allow for 2h\n", ADD("allow for 2h"), "x: allow for 2h\n");
		REFUSES("x: allow until \"2020-01-01 12:00\"\n",
			ADD("allow until \"2020-01-01 12:00\""),
			"default/x is the same, but has ended");
	}
	TEST("wrong input is refused, with its place in the rule")
	{
		REFUSES("group web {}\n", ADD("allow from wep"), "rule:1:12: ");
		REFUSES("group web {}\n", ADD("x: allow from wep"), "rule:1:15: ");
		EDITS("group web {}\n", ADD("allow from web"),
		      "group web {}\nrule-7: allow from web\n");
		REFUSES("x: drop\n", ADD("allow; default in allow"), "one rule");
		REFUSES("x: drop\n", ADD("allow\ndefault in allow"), "one rule");
		REFUSES(TIERS, ADD("allow } tier c { w: allow"), "rule:1:7: ");
		REFUSES(TIERS, ADD(NEW, .tier = "c"), "no tier 'c'");
		REFUSES(TIERS, ADD(NEW, .position.before = "q"), "no rule 'q'");
		REFUSES(TIERS, ADD(NEW, .position.before = "x", .position.first = true),
			"only one");
		REFUSES("", ADD(NEW, .tier = "t { } tier u"), "no tier");
	}
}

static void test_removing(void)
{
	TEST("a rule is removed by its name or its words, with its lines")
	{
		EDITS(TIERS, DEL("x"),
		      "# head\ntier a {\n  # about x\n  y: allow\n     service ssh\n}\n\n"
		      "tier b { z: drop }\n");
		EDITS(TIERS, DEL("allow service ssh"),
		      "# head\ntier a {\n  # about x\n  x: drop out # why\n}\n\ntier b { z: drop "
		      "}\n");
		EDITS("x: drop; y: allow\n", DEL("default/x"), "y: allow\n");
		EDITS("tier b { z: drop comment \"}; #\" }", DEL("z"), "tier b { }");
		EDITS("x: drop\r\ny: allow", DEL("x: drop"), "y: allow");
	}
	TEST("an unknown or ambiguous rule is not removed")
	{
		REFUSES(TIERS, DEL("q"), "no rule 'q'");
		REFUSES(TIERS, DEL("x: allow"), "no rule");
		REFUSES("tier a { x: drop }\ntier b { x: drop }", DEL("x"), "2 rules");
		EDITS("tier a { x: drop }\ntier b { x: drop }", DEL("x", .tier = "b"),
		      "tier a { x: drop }\ntier b { }");
	}
}

static void test_files(void)
{
	TEST("the rule of an included tier changes in the included file")
	{
		CHECK(edits_file(1, "include \"more\"\n", ADD(NEW),
				 "tier i {\n\t# mine\n\tv: drop\n\t" NEW "\n}\n"));
		CHECK(edits_file(1, "include \"more\"\n", DEL("v"), "tier i {\n\t# mine\n}\n"));
	}
	TEST("a JSON policy becomes text")
	{
		EDITS("{\"tiers\": [{\"name\": \"t\"}]}", ADD(NEW), "tier t {\n\t" NEW "\n}\n\n");
	}
}

int main(void)
{
	log_set_level(LOG_CRIT);
	test_adding();
	test_removing();
	test_files();
	return check_done();
}
