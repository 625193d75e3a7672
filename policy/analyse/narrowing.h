/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_NARROWING_H
#define POLICY_NARROWING_H

/* Reduces the classes of equivalence.h to those that a few lists of operands tell apart. The cost
 * depends on what these lists name. Only one narrowing of an equivalence may be open at a time. */

#include "policy/analyse/equivalence.h"

struct narrowing {
	/* The caller sets these. */
	const struct equivalence *all;
	struct arena *arena;
	bool ignores_vports; /* only the addresses without an owner matter */

	struct hash_table seen;		   /* the lists that were added */
	struct u32_list vports, addresses; /* the classes that they name */
};

/* Adds a list of one variant's policy. */
void narrowing_add_list(struct narrowing *narrowing, size_t variant,
			const struct operand_list *list);
/* Keeps a class of vports and its addresses apart from all others. */
void narrowing_keep_vport(struct narrowing *narrowing, const struct equivalent_vports *vport);
/* Keeps the classes of vports apart that `same` and `different` can tell apart beside this one.
 * Subtracts its steps from *work. */
void narrowing_compare_with(struct narrowing *narrowing, const struct equivalent_vports *vport,
			    int64_t *work);

/* These return a number that is equal for the classes which the lists cannot tell apart. That of an
 * address does not cover its owners. */
uint64_t narrowing_of_vport(const struct narrowing *narrowing,
			    const struct equivalent_vports *vport);
uint64_t narrowing_of_address(const struct narrowing *narrowing, uint32_t address);

/* Returns two classes of each kind, since a packet needs two ends, and the owners of those
 * addresses. They keep their order. */
struct equivalence narrowing_result(struct narrowing *narrowing);

void narrowing_close(struct narrowing *narrowing);
#define _cleanup_narrowing_ _cleanup_(narrowing_close)

#endif
