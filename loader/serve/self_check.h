/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SELF_CHECK_H
#define DFW_LOADER_SELF_CHECK_H

#include "ops/status/status_records.h"
#include "loader/serve/time_budget.h"
#include "loader/realise/drift.h"

/* Checks this host for the `status` command, which may be run on any host of the cluster. One check
 * looks for drift: differences between the kernel's tables and the policy. The other looks for all
 * remaining problems, such as those of devices.
 *
 * Invariant: however often hosts ask, each check stays within its time budget. Beyond that, a
 * request gets the previous result. Nothing is checked while nobody asks. */
struct self_check {
	struct realised *realised;

	struct drift_scan drift;
	bool judged;			    /* `problems` is valid */
	struct arena arena;		    /* holds `problems` */
	struct found_problem_list problems; /* the last result of self_check_judge() */
	struct time_budget drift_time, problems_time;
};

/* Continues comparing the kernel's tables with the policy, if the time budget allows. Returns the
 * known differences. */
struct vport_drift_list self_check_drift(struct self_check *check);
/* Whether there is time to renew `problems`. */
bool self_check_is_due(const struct self_check *check);
/* Recomputes `problems`, which does not include drift, from dfwd's status report. `begin_ns` is
 * when dfwd began to collect that report, so that this work counts against the budget too. Returns
 * 0 or fail(). */
int self_check_judge(struct self_check *check, const struct dfwd_status *dfwd, uint64_t begin_ns);
/* Continues a scan that a request has begun. Call it once a second. */
void self_check_tick(struct self_check *check);
void self_check_free(struct self_check *check);

#endif
