/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_LINT_CHECK_H
#define SELFTESTS_LINT_CHECK_H

#include "policy/analyse/lint.h"
#include "selftests/support/check.h"

/* Checks what `policy lint --exit-code` does, and prints the findings. */
static inline void check_lint(const struct policy *policy, const struct compiled *compiled,
			      const struct policy_vport *vports, size_t nr_vports)
{
	struct policy_lint *lint;

	if (!CHECK(policy_lint(policy, compiled, vports, nr_vports, NULL, 0, &lint) == 0))
		return;
	list_for_each (finding, &lint->findings)
		printf("# lint: %s: %s\n", finding->name, finding->text);
	CHECK_EQ(lint->findings.nr, 0);
	CHECK_EQ(lint->nr_unsure, 0);
	policy_lint_free(lint);
}

#endif
