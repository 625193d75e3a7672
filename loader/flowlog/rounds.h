/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ROUNDS_H
#define DFW_LOADER_ROUNDS_H

/* A round is a scan that also delivers each flow to the listeners: as DFW_EVENT_FLOW_READ, and a
 * long-lived one also as DFW_EVENT_FLOW_ACTIVE. There is one per `flow-interval`, while anybody
 * listens. Times are of CLOCK_MONOTONIC. */

#include <dfw/event.h>

#include "libdfw/pins/flow_table.h"
#include "loader/state/events.h"

struct flow_round {
	uint64_t begin_ns;   /* 0 before the first */
	uint64_t drained_ns; /* the datapath's earlier events are delivered */
};

bool flow_round_is_due(const struct events *events, const struct flow_round *last);
/* Delivers the datapath's events. Call it before a part of a flow table is read. */
void flow_round_drain(struct events *events, struct flow_round *round);
void flow_round_tell(struct events *events, const struct flow_round *round, uint32_t slot,
		     const struct dfw_flow_entry *entry);
/* Delivers a flow of a vport that is deleted or has moved away, as DFW_EVENT_FLOW_LEAVES. */
void flow_round_tell_leaving(struct events *events, uint32_t slot,
			     const struct dfw_flow_entry *entry);

#endif
