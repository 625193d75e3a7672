/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_BESIDE_H
#define DFW_LOADER_BESIDE_H

#include <stdint.h>

#include <dfw/candidate.h>
#include <dfw/maps.h>

#include "policy/policy.h"

/*
 * A candidate policy in the kernel. It decides nothing, but packets that may begin a flow are also
 * checked against it (<dfw/candidate.h>). It has its own tables and rule sets, at indices that no
 * revision takes. The active policy does not change, so no flow is decided again.
 */

struct events;
struct object;
struct realised;

/* Installs the candidate in place of any former one. `of_slot` has each vport's compiled rules, or
 * NULL. After an error, which is logged, the former candidate stays. */
int beside_put(struct realised *realised, const struct compiled *compiled,
	       const struct compiled_vport *const of_slot[DFW_MAX_VPORTS]);
/* Stops checking packets against the candidate. */
int beside_end(struct realised *realised);

/* Checks the existing flows of all vports against the candidate. Counts them, and reports some
 * as events, which it delivers after each vport. */
int beside_sweep(struct events *events);

/* Calls `each` for every pair of rules that disagree, with the sum over all CPUs. */
int beside_differences(const struct object *object,
		       void (*each)(void *data, const struct dfw_difference_key *key,
				    const struct dfw_difference *sum),
		       void *data);
/* Forgets the differences of one vport, or all if `slot` is NULL. */
int beside_forget(const struct object *object, const uint32_t *slot);

#endif
