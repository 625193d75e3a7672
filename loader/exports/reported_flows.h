/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REPORTED_FLOWS_H
#define DFW_LOADER_REPORTED_FLOWS_H

/*
 * Remembers how much of each flow needs no further report, so that each byte is exported once, by
 * the host that has passed it. That amount grows in two ways: by this host's reports, and by the
 * counts that another host's copy of the flow brings, in a migration, a failover or a share group.
 * A report is the flow's counters minus that amount.
 */

#include <dfw/event.h>

#include "common/base/dict.h"
#include "libdfw/pins/event_records.h"

/* Until there are REPORTED_COMMON flows in total, any vport may add more. From there up to
 * REPORTED_MAX, only vports with fewer than REPORTED_OWN may. A flow that is not remembered is
 * reported only when it leaves its table. */
#define REPORTED_COMMON 200000
#define REPORTED_MAX	400000
#define REPORTED_OWN	256

enum reported_state {
	REPORTED_NONE,	 /* as a change: nothing has changed */
	REPORTED_GONE,	 /* as a change: the flow is forgotten */
	REPORTED_HERE,	 /* this host has reported it */
	REPORTED_COPIED, /* it is from another host, so its creation time may still change */
};

struct reported_flow {
	uint8_t uuid[16]; /* of its vport */
	struct dfw_flow_key key;
	uint64_t packets[DFW_LEGS];
	uint64_t bytes[DFW_LEGS];
	uint64_t until_ns; /* where its next interval begins, CLOCK_MONOTONIC */
	uint32_t state;	   /* enum reported_state */
	uint32_t round;	   /* the last round in which it was seen */
};

struct reported_of_vport {
	DICT_OF(struct reported_flow); /* by the flow's key, in hexadecimal */
};

/* A zeroed struct is empty. */
struct reported_flows {
	DICT_OF(struct reported_of_vport) vports; /* by uuid, in hexadecimal */
	size_t nr;
	uint32_t round;
};

/* A flow as the datapath or a round has seen it. */
struct flow_reading {
	const uint8_t *uuid; /* of its vport */
	/* of the type DFW_EVENT_FLOW_CLOSED, _COPIED, _MERGED, _READ or _LEAVES */
	const struct dfw_event *event;
	/* If the flow began before this time and is not remembered, its past reports are unknown.
	 * Only its further counts are reported then. */
	int64_t known_since_ns;
};

/* Accounts for a reading. Returns whether there are packets to report, and then sets all of *delta
 * but its `ending`. *change is for reported_flows_apply() in a later process. */
bool reported_flows_take(struct reported_flows *flows, const struct flow_reading *reading,
			 struct flow_delta *delta, struct reported_flow *change);
/* Notes that a flow still exists, without a report. */
void reported_flows_keep(struct reported_flows *flows, const struct flow_reading *reading);
/* Repeats a change. Returns false if there is no room for the flow. */
bool reported_flows_apply(struct reported_flows *flows, const struct reported_flow *change);
/* Forgets the flows that several rounds have not seen: their vport is gone, or their end lost. */
void reported_flows_end_round(struct reported_flows *flows);
void reported_flows_clear(struct reported_flows *flows);

#endif
