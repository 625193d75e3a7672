/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_FIXED_TABLES_H
#define POLICY_FIXED_TABLES_H

#include "policy/compile/tables_codec.h"

/* Like policy_admit(), for tables that an analysis only reads. They have no spare capacity. */
static inline int fixed_tables_compile(const struct compile_input *input, struct compiled **tables,
				       struct policy_errors *errors)
{
	struct policy *policy = (struct policy *)input->policy;
	const bool was_fixed = policy->options.fixed;
	int r;

	policy->options.fixed = true;
	r = policy_admit(policy, input->vports, input->nr_vports, input->members, input->nr_members,
			 NULL, tables, errors);
	policy->options.fixed = was_fixed;
	return r;
}

#endif
