// SPDX-License-Identifier: GPL-2.0
/* policy lint */
#include <stdio.h>

#include "json.h"
#include "ctl/cli/output.h"
#include "policy/analyse/lint.h"
#include "policy_diff.h"
#include "policy_file.h"
#include "policy_world.h"
#include "options.h"

static void cleanup_lint(struct policy_lint **lint)
{
	policy_lint_free(*lint);
}

static enum exit_status print_findings_json(const struct policy_lint *lint)
{
	json_t *findings = json_array();

	for (size_t i = 0; i < lint->findings.nr; i++) {
		const struct lint_finding *finding = &lint->findings.items[i];
		unsigned int line, column;
		const char *file = lint_place(finding, &line, &column);

		json_array_append_new(findings,
				      json_pack("{s:s, s:s, s:s?, s:i, s:i, s:s}", "kind",
						lint_kind_names[finding->kind], "name",
						finding->name, "file", file, "line", (int)line,
						"column", (int)column, "text", finding->text));
	}
	return print_json(json_pack("{s:o, s:I}", "findings", findings, "unsure",
				    (json_int_t)lint->nr_unsure));
}

static enum exit_status print_lint_findings(const struct policy_lint *lint)
{
	for (size_t i = 0; i < lint->findings.nr; i++) {
		const struct lint_finding *finding = &lint->findings.items[i];
		unsigned int line, column;
		const char *file = lint_place(finding, &line, &column);

		printf("%s:%u:%u: %s: %s: %s\n", file, line, column, lint_kind_names[finding->kind],
		       finding->name, finding->text);
	}
	if (!lint->findings.nr && !lint->nr_unsure)
		printf("nothing found\n");
	if (lint->nr_unsure)
		printf("%zu rule%s could not be judged: too many others overlap %s\n",
		       lint->nr_unsure, plural((int64_t)lint->nr_unsure),
		       lint->nr_unsure == 1 ? "it" : "them");
	return EXIT_DONE;
}

static enum exit_status run_policy_lint(const struct invocation *call)
{
	const char *name = given_argument(call);
	_cleanup_(cleanup_lint) struct policy_lint *lint = NULL;
	_cleanup_free_ struct policy_member *members = NULL;
	_cleanup_policy_ struct policy *policy = NULL;
	_cleanup_compiled_ struct compiled *compiled = NULL;
	_cleanup_world_ struct policy_world world = {};
	enum exit_status status = world_read(call, &world);
	size_t nr = 0;

	if (status == EXIT_DONE)
		status = policy_named(call, name ? name : "active", &policy);
	if (status == EXIT_DONE)
		status = world_compile(&world, policy, &compiled);
	if (status != EXIT_DONE)
		return status;
	members = world_members(&world, policy, &nr);
	if (!members ||
	    policy_lint(policy, compiled, world.vports, world.nr, members, nr, &lint) < 0)
		return no_memory();
	return call->json ? print_findings_json(lint) : print_lint_findings(lint);
}

static const struct field_spec lint_fields[] = {
	{"findings", "array, in the order of the policy, groups first"},
	{"findings[].kind", "never, shadowed, redundant, conflict, wide or empty"},
	{"findings[].name", "\"tier/name\" of the rule, or the name of the group"},
	{"findings[].file", "the file that defines it"},
	{"findings[].line", "line in the file, from 1"},
	{"findings[].column", "byte in the line, from 1"},
	{"findings[].text", "the problem"},
	{"unsure", "number of rules that were not checked, because too many others overlap them"},
};

const struct command policy_lint_command = {
	.name = "policy lint",
	.argument = {.name = "POLICY",
		     .help = "a file, the number of a generation, or \"active\" (the policy in "
			     "force)",
		     .check = check_policy,
		     .completion = COMPLETE_FILE,
		     .optional = true},
	.help = "rules that have no effect, or are probably mistakes",
	.details = "Each rule is checked against the packets that reach it on any vport of any "
		   "host. never: no packet matches it. shadowed: rules before it decide all "
		   "packets that it matches. redundant: without it, later rules or the default "
		   "would decide the same; each rule is judged alone, so run the command again "
		   "after you remove one. conflict: a rule with another action decides a part of "
		   "it, and neither is an exception of the other. wide: it lets every address in "
		   "to every service. empty: a group without address or vport.",
	.json = "An object:",
	FIELDS(lint_fields),
	.run = run_policy_lint,
};
