/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FLOWS_H
#define DFW_LOADER_FLOWS_H

#include "ops/flows/flows.h"

struct events;

/* Forcibly ends the flows that match the filter in `arguments`. The next packet of such a flow is
 * treated as the first of a new one. Counts the ended flows in *kills, and delivers their events.
 * Returns 0 or fail(). */
int dfwd_kill_flows(struct events *events, const struct filter_arguments *arguments,
		    struct killed_flows *kills);

#endif
