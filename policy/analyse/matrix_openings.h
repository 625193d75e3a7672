/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_MATRIX_OPENINGS_H
#define POLICY_MATRIX_OPENINGS_H

/* The services that a sender's and a receiver's matching rules open together. */

#include "policy/analyse/matrix_ends.h"

struct rules_pair {
	const struct matching_rules *out, *in;
	uintptr_t families;
};

/* It serves the prover's current address space. */
struct opening_search {
	struct prover *prover;
	struct hash_table *rule_names; /* for all spaces, so that equal names have equal pointers */
	struct hash_table by_rules;
};

/* Returns the openings in the prover's arena. Equal pairs have the same result. */
const struct opening_list *openings_between(struct opening_search *finder,
					    const struct rules_pair *pair);

#endif
