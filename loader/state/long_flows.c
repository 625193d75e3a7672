// SPDX-License-Identifier: GPL-2.0
/* Reports long-lived flows at intervals, so that exporters need not wait for their end. */
#include <stdint.h>

#include <dfw/event.h>

#include "loader/state/events.h"
#include "libdfw/pins/flow_table.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "loader/state/vports.h"
#include "common/base/clock.h"

#define PARTS_AT_ONCE 64 /* batches of FLOW_WALK_PART flows that are read each second */

/* A round visits the vports by slot, and reports flows that were an interval old when it began. */
static struct {
	uint64_t begin_ns; /* when the round began; 0 before the first */
	uint32_t slot;	   /* the current vport's slot; DFW_MAX_VPORTS: the round is over */
	bool walks;	   /* `walk` is open on the current vport's flow table */
	uint64_t made_ns;  /* tells that vport from a later one in its slot */
	struct flow_walk walk;
} scan = {.slot = DFW_MAX_VPORTS};

static void leave_vport(void)
{
	if (!scan.walks)
		return;
	cleanup_close(&scan.walk.map);
	flow_walk_end(&scan.walk);
	scan.walks = false;
}

void long_flows_close(void)
{
	leave_vport();
	scan.slot = DFW_MAX_VPORTS;
}

/* Opens its own descriptor, since the vport may be removed during the walk. */
static int enter_vport(const struct object *object, const struct vport *vport)
{
	int map = vport_open_map(object, vport, "flows");
	int r = map < 0 ? map : flow_walk_begin(&scan.walk, map);

	if (r < 0)
		cleanup_close(&map);
	scan.walks = r == 0;
	scan.made_ns = vport->made_ns;
	return r;
}

static void report_long_flow(struct events *events, const struct dfw_flow_entry *entry)
{
	const struct dfw_flow *flow = &entry->flow;
	struct dfw_event event = {
		.time_ns = monotonic_ns(),
		.slot = scan.slot,
		.rule = flow->rule,
		.generation = flow->generation,
		.type = DFW_EVENT_FLOW_ACTIVE,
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

static void tell_part(struct events *events)
{
	const int64_t interval_cs =
		dfw_centiseconds(events->instance->config.flow_interval * SECOND_NS);

	for (uint32_t i = 0; i < scan.walk.nr; i++) {
		const struct dfw_flow_entry *entry = &scan.walk.entries[i];

		if (dfw_flow_age_cs(&entry->flow, scan.begin_ns) >= interval_cs &&
		    !dfw_flow_is_half_open(&entry->flow))
			report_long_flow(events, entry);
	}
}

static bool has_confirmed_flows(const struct vport *vport)
{
	struct dfw_vport_state state;

	if (!vport)
		return false;
	return map_get(vport->state, ONLY_KEY, &state) < 0 || confirmed_count(&state);
}

/* Finds the next vport whose flows are to be reported. Returns false at the end of the round. */
static bool find_walked_vport(const struct vports *vports)
{
	if (scan.walks) {
		const struct vport *vport = vports->slots[scan.slot];

		if (!vport || vport->made_ns != scan.made_ns)
			leave_vport();
	}
	while (scan.slot < DFW_MAX_VPORTS && !scan.walks &&
	       !has_confirmed_flows(vports->slots[scan.slot]))
		scan.slot++;
	return scan.slot < DFW_MAX_VPORTS;
}

/* Reports the next part of the vport's flows. */
static void step(struct events *events)
{
	int r = scan.walks ? 0 : enter_vport(events->object, events->vports->slots[scan.slot]);

	if (r == 0)
		r = flow_walk_next(&scan.walk);
	if (r >= 0)
		tell_part(events);
	if (r > 0)
		return;
	if (r < 0)
		log_errno(r, "cannot report the long-lived flows");
	leave_vport();
	scan.slot++;
}

void long_flows_tell(struct events *events)
{
	const uint64_t now = monotonic_ns(),
		       interval_ns = events->instance->config.flow_interval * SECOND_NS;

	if (!interval_ns || !events->heard)
		return;
	if (scan.slot == DFW_MAX_VPORTS && now - scan.begin_ns >= interval_ns) {
		scan.begin_ns = now;
		scan.slot = 0;
	}
	for (int part = 0; part < PARTS_AT_ONCE && find_walked_vport(events->vports); part++)
		step(events);
	server_names_close(&events->names);
}
