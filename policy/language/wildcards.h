/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_WILDCARDS_H
#define POLICY_WILDCARDS_H

#include "policy/language/model.h"

#define WILDCARD_MAX_STEPS (1 << 16) /* must equal NAME_WILDCARD_STEPS in bpf/names/names.h */

/* Upper bounds on what the datapath needs for any one host name. */
struct wildcard_cost {
	size_t matches; /* the names and patterns that cover it */
	size_t steps;	/* the steps to match wildcards */
};

/* Returns the cost of the host names in these resolved rules. It is at most the cost of the
 * operator's rules plus that of each tenant's tier. */
struct wildcard_cost wildcards_cost(struct arena *scratch, const struct rule *const *rules,
				    size_t nr);

#endif
