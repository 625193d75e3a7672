/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_TIME_BUDGET_H
#define DFW_LOADER_TIME_BUDGET_H

#include <stdint.h>

/* Limits one kind of work to a tenth of dfwd's time, after a burst. The costly requests of all
 * hosts without the operator role share one budget. */
struct time_budget {
	uint64_t paid_ns; /* when the budget is full again, by CLOCK_MONOTONIC */
};

/* Whether more work may be done now. */
bool time_budget_is_left(const struct time_budget *budget);
/* Returns 0, or -EBUSY by fail() if the budget is used up. */
int time_budget_check(const struct time_budget *budget);
/* Charges the work since `begin_ns`. */
void time_budget_charge(struct time_budget *budget, uint64_t begin_ns);

#endif
