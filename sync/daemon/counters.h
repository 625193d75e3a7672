/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_COUNTERS_H
#define SYNC_DAEMON_COUNTERS_H

#include <jansson.h>

/* The daemon's own counters, beside the network's (XPORT_COUNTERS) and the core's (SYNC_COUNTERS).
 * dfwctl takes its descriptions from these tables. */

#define SYNCD_COUNTERS(X)                                                                  \
	X(changes_lost, datapath.losses,                                                   \
	  "changes of flows that the kernel's ring had no space for")                      \
	X(ended_late, datapath.ended_late, "retries to end a flow that another CPU held")  \
	X(not_shared, datapath.not_shared,                                                 \
	  "flows from other members of share groups that the kernel did not take")         \
	X(questions_unanswered, queries.timeouts, "requests to hosts that did not answer") \
	X(questions_refused, queries.refused,                                              \
	  "requests refused because the host may not ask them, or asks too many")

struct control_call;
struct syncd;

json_t *counters_core(const struct syncd *d);
/* The command sync-counters. */
int syncd_sync_counters(struct syncd *d, struct control_call *call, const json_t *arguments);

#endif
