/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_OBSTACLES_H
#define DFW_LOADER_OBSTACLES_H

/* Finds the allowance that decides a denial's packets before the denial is reached. */

#include "loader/denials/rule_pairs.h"
#include "loader/denials/samples.h"

/* The rows at both ends of a rule, in one direction. */
struct rule_ends {
	uint64_t *local, *remote;
};

struct obstacle_search {
	struct arena *arena;
	const struct realised *realised;
	const struct policy *policy;
	const struct proposed_change *change; /* its change of members counts; or NULL */

	struct samples samples;
	struct selection selection; /* set up by its first use */
	struct rule_ends denied, other;
	uint64_t *scope;
	size_t steps;
};

/* The work is bounded by the size of the policy. Returns whether the search may go on. */
bool obstacles_within_budget(const struct obstacle_search *search);
/* Charges the search for a look at one rule. */
void obstacles_count_visit(struct obstacle_search *search);

/* Returns the rule before which the denial would work, or NULL if it does. */
const struct rule *obstacles_find(struct obstacle_search *search, const struct rule *denial,
				  bool is_added_by_edit);
/* Whether one of the allowances takes all packets of the denial, in some direction. */
bool obstacles_among(struct obstacle_search *search, const struct rule_list *allowances,
		     const struct rule *denial);

#endif
