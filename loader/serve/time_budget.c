// SPDX-License-Identifier: GPL-2.0
/* Limits the share of dfwd's time that costly requests of other hosts may take. */
#include <errno.h>

#include "loader/serve/time_budget.h"
#include "common/base/clock.h"
#include "common/base/log.h"

#define FACTOR	 10
#define BURST_NS (30 * SECOND_NS) /* a tenth of this, 3 s of work, is allowed in a burst */
#define LEAST_NS 2000000ULL	  /* minimum charge, for reading a request and replying */

bool time_budget_is_left(const struct time_budget *budget)
{
	return budget->paid_ns <= monotonic_ns() + BURST_NS;
}

int time_budget_check(const struct time_budget *budget)
{
	const uint64_t limit = monotonic_ns() + BURST_NS;

	if (budget->paid_ns <= limit)
		return 0;
	return fail(-EBUSY, "non-operator hosts have asked for too much work: try again in %llu s",
		    (budget->paid_ns - limit) / SECOND_NS + 1);
}

void time_budget_charge(struct time_budget *budget, uint64_t begin_ns)
{
	if (budget->paid_ns < begin_ns)
		budget->paid_ns = begin_ns;
	budget->paid_ns += FACTOR * (monotonic_ns() - begin_ns + LEAST_NS);
}
