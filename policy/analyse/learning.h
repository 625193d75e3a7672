/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_LEARNING_H
#define POLICY_LEARNING_H

/* Tests whether an assertion holds whatever the vports may learn or forget. */

#include "policy/analyse/counterexample.h"
#include "policy/analyse/learning_scope.h"

struct learning_proof {
	struct equivalence classes;
	struct compiled *const *tables; /* of each variant */
	const struct variant_rules *rules;
	/* Returns whether one end of a rule is taken to match, given whether its operands do.
	 * `peer` is the address of the remote end, and NULL for the local one. */
	bool (*assume)(void *data, const struct rule *rule, enum dfw_direction direction,
		       const struct dfw_addr *peer, bool matches);
	void *data;
};

/* Returns how learning can break search->assertion and what prevents that, in `out`; or NULL.
 * Sets search->has_packets if the assertion may come to describe a packet. */
const char *learning_find_doubt(const struct learning_proof *proof, struct counterexample *search,
				struct arena *out);

#endif
