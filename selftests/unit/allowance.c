// SPDX-License-Identifier: GPL-2.0
/* Checks the limit on the work that hosts without the operator's role can cause. */
#include "check.h"
#include "loader/serve/allowance.c"

int main(void)
{
	struct allowance allowance = {};

	log_set_level(LOG_CRIT);
	TEST("a short request leaves space for more, and long ones use the allowance up")
	{
		allowance_charge(&allowance, monotonic_ns());
		CHECK(allowance_check(&allowance) == 0);
		for (int i = 0; i < 100; i++)
			allowance_charge(&allowance, monotonic_ns() - SECOND_NS);
		CHECK(allowance_check(&allowance) == -EBUSY);
	}
	TEST("it returns with time")
	{
		allowance.paid_ns -= 1000 * SECOND_NS;
		CHECK(allowance_check(&allowance) == 0);
	}
	return check_done();
}
