// SPDX-License-Identifier: GPL-2.0
/* policy lint */
#include <stdio.h>

#include "json.h"
#include "ctl/cli/output.h"
#include "policy/analyse/lint.h"
#include "policy_diff.h"
#include "policy_file.h"
#include "policy_world.h"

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

enum exit_status run_policy_lint(const struct invocation *call)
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
