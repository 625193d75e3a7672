// SPDX-License-Identifier: GPL-2.0
/* Tells the listeners of the flows that a scan has read, so that exporters need not wait for their
 * end. */
#include "common/base/clock.h"
#include "loader/flowlog/rounds.h"
#include "loader/state/instance.h"
#include "loader/state/listener.h"

#define QUIET_ROUND_S 600 /* with `flow-interval = 0`, rounds only show which flows still exist */

bool flow_round_is_due(const struct events *events, const struct flow_round *last)
{
	const uint64_t interval_s = events->instance->config.flow_interval ?: QUIET_ROUND_S;

	if (!(events->heard & (HEARS(DFW_EVENT_FLOW_ACTIVE) | HEARS(DFW_EVENT_FLOW_READ))))
		return false;
	return monotonic_ns() - last->begin_ns >= interval_s * SECOND_NS;
}

void flow_round_drain(struct events *events, struct flow_round *round)
{
	round->drained_ns = monotonic_ns();
	events_consume_waiting(events);
}

static void tell_of_flow(struct events *events, uint32_t slot, enum dfw_event_type type,
			 const struct dfw_flow_entry *entry)
{
	const struct dfw_flow *flow = &entry->flow;
	struct dfw_event event = {
		.time_ns = monotonic_ns(),
		.slot = slot,
		.rule = flow->rule,
		.generation = flow->generation,
		.type = type,
		.direction = flow->initiator,
		.action = DFW_ACTION_ALLOW,
		.state = flow->state,
		.initiator = flow->initiator,
		.would_drop = flow->on_change == DFW_ON_CHANGE_MONITORED,
		.key = entry->key,
		.server_name = dfw_flow_hello(flow),
	};

	dfw_event_set_times(&event, flow);
	for (int leg = 0; leg < DFW_LEGS; leg++) {
		event.packets[leg] = flow->legs[leg].packets;
		event.bytes[leg] = flow->legs[leg].bytes;
	}
	events_tell(events, &event, sizeof(event));
}

/* A query or an attempt is left out while it is young, so that most have one record, at their end.
 * So is a flow that began after `drained_ns`: its predecessor's end may still be in the ring. */
void flow_round_tell(struct events *events, const struct flow_round *round, uint32_t slot,
		     const struct dfw_flow_entry *entry)
{
	const int64_t interval_cs =
		dfw_centiseconds(events->instance->config.flow_interval * SECOND_NS);
	const struct dfw_flow *flow = &entry->flow;
	const bool is_old = dfw_flow_age_cs(flow, round->begin_ns) >= interval_cs;
	const bool is_due =
		is_old || flow->kind == DFW_KIND_LIVE || dfw_state_is_closed(flow->state);

	if (interval_cs && is_old && !dfw_flow_is_half_open(flow))
		tell_of_flow(events, slot, DFW_EVENT_FLOW_ACTIVE, entry);
	if (is_due && dfw_flow_age_cs(flow, round->drained_ns - CLOCK_LAG_NS) > 0 &&
	    events->heard & HEARS(DFW_EVENT_FLOW_READ))
		tell_of_flow(events, slot, DFW_EVENT_FLOW_READ, entry);
}

void flow_round_tell_leaving(struct events *events, uint32_t slot,
			     const struct dfw_flow_entry *entry)
{
	tell_of_flow(events, slot, DFW_EVENT_FLOW_LEAVES, entry);
}
