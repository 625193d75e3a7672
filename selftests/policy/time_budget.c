// SPDX-License-Identifier: GPL-2.0
/* Checks the limit on the work that hosts without the operator's role can cause. */
#include "selftests/support/check.h"
#include "loader/serve/time_budget.c"

int main(void)
{
	struct time_budget budget = {};

	log_set_level(LOG_CRIT);
	TEST("a short request leaves space for more, and long ones use the budget up")
	{
		time_budget_charge(&budget, monotonic_ns());
		CHECK(time_budget_check(&budget) == 0);
		for (int i = 0; i < 100; i++)
			time_budget_charge(&budget, monotonic_ns() - SECOND_NS);
		CHECK(time_budget_check(&budget) == -EBUSY);
	}
	TEST("it returns with time")
	{
		budget.paid_ns -= 1000 * SECOND_NS;
		CHECK(time_budget_check(&budget) == 0);
	}
	return check_done();
}
