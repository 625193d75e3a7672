// SPDX-License-Identifier: GPL-2.0
/* Finds this host's problems for `status`, within a budget of time. */
#include "self_check.h"
#include "api/ops/problems.h"
#include "clock.h"
#include "loader/realise/realised.h"

#define STEP_NS (SECOND_NS / 10)

static void scan_for_drift(struct self_check *check)
{
	const uint64_t begin_ns = monotonic_ns();

	if (!allowance_is_left(&check->drift_time))
		return;
	drift_scan_step(&check->drift, check->realised, STEP_NS);
	allowance_charge(&check->drift_time, begin_ns);
}

json_t *self_check_drift(struct self_check *check)
{
	scan_for_drift(check);
	return drift_scan_result(&check->drift);
}

bool self_check_is_due(const struct self_check *check)
{
	return !check->problems || allowance_is_left(&check->problems_time);
}

int self_check_judge(struct self_check *check, json_t *status, uint64_t begin_ns)
{
	const int r = status_read_back(check->realised->instance->name, status);

	allowance_charge(&check->problems_time, begin_ns);
	json_decref(TAKE_PTR(check->problems));
	if (r < 0)
		return fail_errno(r, "cannot read the vports back from the kernel");
	json_object_set_new(status, "drifted", self_check_drift(check));
	check->problems = json_array();
	judge_devices((struct findings){.list = check->problems}, status);
	return check->problems ? 0 : -ENOMEM;
}

void self_check_tick(struct self_check *check)
{
	if (check->drift.next)
		scan_for_drift(check);
}

void self_check_free(struct self_check *check)
{
	drift_scan_free(&check->drift);
	json_decref(TAKE_PTR(check->problems));
}
