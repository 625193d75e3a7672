// SPDX-License-Identifier: GPL-2.0
/* Reads all flows at intervals, so that exporters need not wait for their end. */
#include <stdint.h>

#include <dfw/event.h>

#include "loader/state/events.h"
#include "loader/state/listener.h"
#include "libdfw/pins/flow_table.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "loader/state/vports.h"
#include "common/base/clock.h"

#define PARTS_AT_ONCE 64  /* batches of FLOW_WALK_PART flows that are read each second */
#define QUIET_ROUND_S 600 /* with `flow-interval = 0`, rounds only show which flows still exist */

/* A round visits the vports by slot. */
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

void flow_rounds_close(void)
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
static void tell_part(struct events *events, uint64_t drained_ns)
{
	const int64_t interval_cs =
		dfw_centiseconds(events->instance->config.flow_interval * SECOND_NS);

	for (uint32_t i = 0; i < scan.walk.nr; i++) {
		const struct dfw_flow_entry *entry = &scan.walk.entries[i];
		const struct dfw_flow *flow = &entry->flow;
		const bool is_old = dfw_flow_age_cs(flow, scan.begin_ns) >= interval_cs;
		const bool is_due =
			is_old || flow->kind == DFW_KIND_LIVE || dfw_state_is_closed(flow->state);

		if (dfw_key_is_auxiliary(&entry->key))
			continue;
		if (interval_cs && is_old && !dfw_flow_is_half_open(flow))
			tell_of_flow(events, scan.slot, DFW_EVENT_FLOW_ACTIVE, entry);
		if (is_due && dfw_flow_age_cs(flow, drained_ns - CLOCK_LAG_NS) > 0 &&
		    events->heard & HEARS(DFW_EVENT_FLOW_READ))
			tell_of_flow(events, scan.slot, DFW_EVENT_FLOW_READ, entry);
	}
}

static bool has_any_flows(const struct vport *vport)
{
	struct dfw_vport_state state;

	if (!vport)
		return false;
	return map_get(vport->state, ONLY_KEY, &state) < 0 || confirmed_count(&state) ||
	       half_open_count(&state);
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
	       !has_any_flows(vports->slots[scan.slot]))
		scan.slot++;
	return scan.slot < DFW_MAX_VPORTS;
}

/* Reports the next part of the vport's flows. */
static void step(struct events *events)
{
	const uint64_t now_ns = monotonic_ns();
	int r = scan.walks ? 0 : enter_vport(events->object, events->vports->slots[scan.slot]);

	events_consume_waiting(events);
	if (r == 0)
		r = flow_walk_next(&scan.walk);
	if (r >= 0)
		tell_part(events, now_ns);
	if (r > 0)
		return;
	if (r < 0)
		log_errno(r, "cannot read the flows for the exporters");
	leave_vport();
	scan.slot++;
}

bool flow_rounds_tick(struct events *events)
{
	const uint64_t now = monotonic_ns();
	const uint64_t interval_s = events->instance->config.flow_interval ?: QUIET_ROUND_S;

	if (!(events->heard & (HEARS(DFW_EVENT_FLOW_ACTIVE) | HEARS(DFW_EVENT_FLOW_READ))))
		return false;
	if (scan.slot == DFW_MAX_VPORTS) {
		if (now - scan.begin_ns < interval_s * SECOND_NS)
			return false;
		scan.begin_ns = now;
		scan.slot = 0;
	}
	for (int part = 0; part < PARTS_AT_ONCE && find_walked_vport(events->vports); part++)
		step(events);
	server_names_close(&events->names);
	return scan.slot == DFW_MAX_VPORTS;
}

struct leaving_vport {
	struct events *events;
	uint32_t slot;
};

static int tell_of_leaving_flow(const struct dfw_flow_entry *entry, void *data)
{
	const struct leaving_vport *leaving = data;

	if (!dfw_key_is_auxiliary(&entry->key))
		tell_of_flow(leaving->events, leaving->slot, DFW_EVENT_FLOW_LEAVES, entry);
	return 0;
}

void flow_rounds_leave(struct events *events, const struct vport *vport)
{
	struct leaving_vport leaving = {events, vport->slot};
	_cleanup_close_ int map = -1;
	int r;

	if (!has_any_flows(vport))
		return;
	map = vport_open_map(events->object, vport, "flows");
	r = map < 0 ? map : flow_table_each(map, tell_of_leaving_flow, &leaving);
	if (r < 0)
		log_errno(r, "vport %s: cannot export its last flows", vport->spec->name);
	server_names_close(&events->names);
}
