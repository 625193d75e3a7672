/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SELF_CHECK_H
#define DFW_LOADER_SELF_CHECK_H

#include <stdbool.h>

#include "api/ops/status_records.h"
#include "time_budget.h"
#include "loader/realise/drift.h"

/*
 * Reads this host's kernel and devices back, for `status` on this host and on all others.
 *
 * Invariant: however often hosts ask, each of the two checks stays within its budget of
 * time. Beyond that, a request gets the previous result. Nothing is checked while nobody asks.
 */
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
/* Renews `problems`, which has no drift, from dfwd's answer to "status". dfwd began to make that at
 * `begin_ns`. Returns 0 or fail(). */
int self_check_judge(struct self_check *check, const struct dfwd_status *dfwd, uint64_t begin_ns);
/* Continues a scan that a request has begun. Call it once a second. */
void self_check_tick(struct self_check *check);
void self_check_free(struct self_check *check);

#endif
