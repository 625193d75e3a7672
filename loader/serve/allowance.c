// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "allowance.h"
#include "clock.h"
#include "log.h"

#define FACTOR	 10
#define BURST_NS (30 * SECOND_NS) /* so 3 s of work */
#define LEAST_NS 2000000ULL	  /* for reading a request and sending its answer */

bool allowance_is_left(const struct allowance *allowance)
{
	return allowance->paid_ns <= monotonic_ns() + BURST_NS;
}

int allowance_check(const struct allowance *allowance)
{
	const uint64_t limit = monotonic_ns() + BURST_NS;

	if (allowance->paid_ns <= limit)
		return 0;
	return fail(-EBUSY,
		    "hosts that are no operators have asked for too much work: try again in %llu s",
		    (allowance->paid_ns - limit) / SECOND_NS + 1);
}

void allowance_charge(struct allowance *allowance, uint64_t begin_ns)
{
	if (allowance->paid_ns < begin_ns)
		allowance->paid_ns = begin_ns;
	allowance->paid_ns += FACTOR * (monotonic_ns() - begin_ns + LEAST_NS);
}
