// SPDX-License-Identifier: GPL-2.0
/* The findings that lint leaves out, because they are intended. */
#include "policy/analyse/lint.h"
#include "common/base/addr.h"
#include "common/encoding/record.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"

static struct arena arena;

/* Returns the kinds of the findings, for one VM with the tag env=prod. */
static const char *findings(const char *rules)
{
	struct policy *policy = must_parse(arena_printf(&arena, "%s\ndefault allow\n", rules));
	struct dfw_addr address;
	const struct policy_vport vport = {.name = "web",
					   .tags = &(struct policy_tag){"env", "prod"},
					   .nr_tags = 1,
					   .addresses = &address,
					   .nr_addresses = 1,
					   .here = true};
	struct policy_errors errors = {};
	struct compiled *compiled = NULL;
	struct policy_lint *lint = NULL;
	struct string_list kinds = {};

	addr_parse("10.0.0.1", &address);
	if (CHECK(policy_compile(policy, &vport, 1, &compiled, &errors) == 0 &&
		  policy_lint(policy, compiled, &vport, 1, NULL, 0, &lint) == 0))
		list_for_each (finding, &lint->findings)
			*list_push(&arena, &kinds) = lint_kind_names[finding->kind];
	policy_lint_free(lint);
	compiled_free(compiled);
	policy_free(policy);
	return strings_joined(&arena, &kinds, " ");
}

int main(void)
{
	TEST("a denial may wait for a tag that no VM has")
	{
		CHECK_TEXT(findings("r: drop in to tag security=isolated"), "");
		CHECK_TEXT(findings("group g { tag security=isolated }\nr: drop in to g"), "");
	}
	TEST("a wrong value, a similar key and an allowance are still found")
	{
		CHECK_TEXT(findings("r: drop in to tag env=production"), "never");
		CHECK_TEXT(findings("r: drop in to tag evn=prod"), "never");
		CHECK_TEXT(findings("r: drop in to tag ENV=prod"), "never");
		CHECK_TEXT(findings("r: allow in to tag security=open"), "never");
	}
	TEST("a comment accepts the kinds that it names, for its own rule")
	{
		const char *rule = "group g { tag env=test }\nr: drop in to g comment";

		CHECK_TEXT(findings(arena_printf(&arena, "%s \"later\"", rule)), "empty never");
		CHECK_TEXT(findings(arena_printf(&arena, "%s \"nolint:never\"", rule)), "empty");
		CHECK_TEXT(findings(arena_printf(&arena, "%s \"later; nolint:empty,never\"", rule)),
			   "");
		CHECK_TEXT(findings(arena_printf(
				   &arena, "%s \"nolint:empty,never\"\ns: drop in to g", rule)),
			   "never");
	}
	arena_free(&arena);
	return check_done();
}
