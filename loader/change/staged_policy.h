/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_STAGED_POLICY_H
#define DFW_LOADER_STAGED_POLICY_H

#include "ops/policy/stage.h"
#include "loader/state/listener.h"
#include "policy/policy.h"

struct realised;

/*
 * A staged policy runs beside the active one and decides nothing. The datapath checks each
 * packet that may begin a flow against both, and counts disagreements by peer and service; see
 * <dfw/staged_policy.h>. This module keeps the rules' names and some sample packets. The staged
 * policy is saved in state.db and survives a restart.
 */

extern const struct listener listener_staged_policy; /* its context is a struct realised */

/* The first phase of staging on all hosts: stores the policy until staged_policy_finish(). Returns
 * -EBUSY if another request's policy is waiting. */
int staged_policy_prepare(const struct stage_proposal *proposal);
/* The second phase: stages the stored policy in place of any previous one, or discards it, as
 * `decision` says. Policy errors return -EINVAL and fill *errors. */
int staged_policy_finish(struct realised *realised, const struct stage_decision *decision,
			 struct policy_errors *errors);
/* Lets the staged policy follow a change at once, so that its report does not count that as a
 * difference. The next tick reports a failure. */
void staged_policy_refresh(struct realised *realised);
/* Fills the zeroed *report for this host, unsorted. -EINVAL: there is no staged policy. */
int staged_policy_report(struct realised *realised, struct arena *arena,
			 struct stage_report *report, struct policy_errors *errors);
/* Loads a policy beside the active and the staged one for a moment, and adds to *ending the flows
 * that an apply would end. */
int staged_policy_dry_run(struct realised *realised, struct arena *arena,
			  const struct dated_policy *texts, struct ending_flows *ending,
			  struct policy_errors *errors);
/* Returns the staged policy, or NULL. */
const struct policy *staged_policy_parsed(void);
/* Returns 1, or 0 if there was no staged policy. */
int staged_policy_discard(struct realised *realised);

#endif
