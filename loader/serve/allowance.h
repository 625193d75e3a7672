/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ALLOWANCE_H
#define DFW_LOADER_ALLOWANCE_H

#include <stdbool.h>
#include <stdint.h>

/* Limits one kind of work to a tenth of dfwd's time, after a burst. The costly requests of all
 * hosts that are no operators share one allowance. */
struct allowance {
	uint64_t paid_ns; /* by CLOCK_MONOTONIC: when all work so far will be paid for */
};

/* Whether more work may be done now. */
bool allowance_is_left(const struct allowance *allowance);
/* Returns 0, or -EBUSY by fail() if the allowance is used up. */
int allowance_check(const struct allowance *allowance);
/* Charges the work since `begin_ns`. */
void allowance_charge(struct allowance *allowance, uint64_t begin_ns);

#endif
