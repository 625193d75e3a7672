// SPDX-License-Identifier: GPL-2.0
/* Finds this host's problems for `status`, within a budget of time. */
#include "loader/serve/self_check.h"
#include "ops/status/problems.h"
#include "ops/vports/vport_view.h"
#include "common/base/clock.h"
#include "loader/realise/realised.h"
#include "loader/state/vports.h"

#define STEP_NS (SECOND_NS / 10)

static void scan_for_drift(struct self_check *check)
{
	const uint64_t begin_ns = monotonic_ns();

	if (!time_budget_is_left(&check->drift_time))
		return;
	drift_scan_step(&check->drift, check->realised, STEP_NS);
	time_budget_charge(&check->drift_time, begin_ns);
}

struct vport_drift_list self_check_drift(struct self_check *check)
{
	scan_for_drift(check);
	return drift_scan_result(&check->drift);
}

bool self_check_is_due(const struct self_check *check)
{
	return !check->judged || time_budget_is_left(&check->problems_time);
}

static void forget_problems(struct self_check *check)
{
	arena_free(&check->arena);
	check->problems = (struct found_problem_list){};
	check->judged = false;
}

static int read_vports_back(const struct realised *realised, struct arena *arena,
			    struct host_status *status)
{
	const struct vports *vports = realised->vports;
	_cleanup_dict_ struct spec_dict specs = {};

	for (size_t i = 0; i < vports->nr; i++)
		dict_put(&specs, vports->list[i]->spec->name, vports->list[i]->spec);
	return status_read_back(realised->instance->name, &specs, arena, status);
}

int self_check_judge(struct self_check *check, const struct dfwd_status *dfwd, uint64_t begin_ns)
{
	const struct findings here = {.arena = &check->arena, .list = &check->problems};
	_cleanup_arena_ struct arena arena = {};
	struct host_status status = {.dfwd = *dfwd};
	const int r = read_vports_back(check->realised, &arena, &status);

	time_budget_charge(&check->problems_time, begin_ns);
	forget_problems(check);
	if (r < 0)
		return fail_errno(r, "cannot read the vports back from the kernel");
	judge_devices(here, &status);
	check->judged = true;
	return 0;
}

void self_check_tick(struct self_check *check)
{
	if (check->drift.next)
		scan_for_drift(check);
}

void self_check_free(struct self_check *check)
{
	drift_scan_free(&check->drift);
	forget_problems(check);
}
