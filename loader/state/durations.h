/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DURATIONS_H
#define DFW_LOADER_DURATIONS_H

/* A temporary rule (`for DURATION` in the policy) ends by the wall clock, at the same time on all
 * hosts. A clock that is behind, or is set back, would keep it in force for longer. So the rule
 * also ends when this host has enforced it for its duration, by CLOCK_BOOTTIME. A file in the run
 * directory keeps these deadlines across restarts. */

#include <jansson.h>

#include "loader/state/instance.h"
#include "policy/policy.h"

struct durations {
	json_t *deadlines; /* {"RULE START DURATION": ms since boot}; NULL: not read yet */
};

/* Selects the rules that apply now, as policy_set_time() does. A rule that has been enforced for
 * its whole duration is backdated, so that it ends. Returns whether the selection has changed. */
bool durations_select(struct durations *durations, const struct instance *instance,
		      struct policy *policy);
/* Called each second with the active policy. Notes the deadlines of its new rules. Returns whether
 * a rule is overdue, so that durations_select() must be called. */
bool durations_watch(struct durations *durations, const struct instance *instance,
		     const struct policy *policy);

#endif
