/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_WATCH_H
#define DFW_OPS_WATCH_H

/* The arguments of the operation `watch`. Its events are in libdfw/pins/event_records.h. */

#include "ops/flows/filter.h"

#define WATCH_ARGUMENTS_FIELDS(F)                                                               \
	F(filter_arguments, filter, TENANT, "", .embedded = true)                               \
	F(boolean, numeric, TENANT, "leave out the names of vports and services")               \
	F(boolean, flows, TENANT, "flows that begin, are confirmed, live on or end")            \
	F(boolean, verdicts, TENANT, "verdicts of rules with `log`")                            \
	F(boolean, drops, TENANT, "blocked packets; without these three arguments, all events") \
	F(u64, count, TENANT, "end after so many events")                                       \
	F(optional_i64, ms, TENANT, "end after this time")
RECORD_DECLARE(watch_arguments, WATCH_ARGUMENTS_FIELDS);

OPERATION_DECLARE(watch, watch_arguments, event_record_list);
OPERATION_DECLARE(events, event_poll, event_backlog);

#endif
