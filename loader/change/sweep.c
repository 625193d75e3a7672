// SPDX-License-Identifier: GPL-2.0
/* Removes expired flows from the kernel, a few vports at a time. Also removes old tombstones: the
 * map entries that remember a forcibly ended flow, so that it cannot come back. */
#include <bpf/bpf.h>

#include <dfw/reason.h>
#include <dfw/tombstone.h>

#include "common/base/hash.h"
#include "libdfw/pins/flow_table.h"
#include "loader/kernel/limit_map.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "loader/change/sweep.h"
#include "libdfw/pins/view_pins.h"

#define MAX_DEBT_VPORTS 64 /* most vports swept in one call, even when behind */
/* A vport without traffic is swept at least this often, since another host can change its flows. */
#define MAX_REST_NS (600 * SECOND_NS)

/* Returns a number that differs when a packet has passed, or the flow counts or the timeouts have
 * changed. 0: the counters cannot be read. */
static uint64_t read_activity(const struct object *object, const struct vport *vport,
			      const struct dfw_vport_state *state)
{
	_cleanup_close_ int map = vport_open_map(object, vport, "counters");
	const struct dfw_profile *profile = &vport->config.profile;
	uint64_t hash = hash_bytes(0, state->queues, sizeof(state->queues));
	struct dfw_direction_counters counters;

	for (uint32_t direction = 0; direction < DFW_DIRECTIONS; direction++) {
		if (map < 0 || percpu_sum(map, direction, &counters, sizeof(counters)) < 0)
			return 0;
		hash = hash_bytes(hash, &counters.passed, sizeof(counters.passed));
	}
	return hash_bytes(hash, profile->timeouts_ns, sizeof(profile->timeouts_ns));
}

static int note_expiry(const struct dfw_flow_entry *entry, void *data)
{
	const struct dfw_flow *flow = &entry->flow;
	struct vport *vport = data;
	uint64_t expires_ns = flow->last_seen_ns;

	if (flow->state < DFW_FLOW_STATES)
		expires_ns += vport->config.profile.timeouts_ns[flow->state];
	vport->expires_ns = MIN(vport->expires_ns, expires_ns);
	return 0;
}

/* Finds when the first of the vport's flows expires. */
static void find_expiry(const struct object *object, struct vport *vport)
{
	_cleanup_close_ int map = vport_open_map(object, vport, "flows");

	vport->expires_ns = monotonic_ns() + MAX_REST_NS;
	if (map < 0 || flow_table_each(map, note_expiry, vport) < 0)
		vport->expires_ns = 0;
}

/* A sweep visits each bucket of the vport's maps, however few flows they have. So a vport without
 * traffic is swept only when a flow is due. Notes always need the sweep, since it keeps those of
 * live flows from expiring, and finds the names that a new policy uses. */
static bool needs_sweep(const struct object *object, struct vport *vport)
{
	const uint64_t last_activity = vport->activity;
	struct dfw_vport_state state;

	if (map_get(vport->state, ONLY_KEY, &state) < 0 ||
	    dfw_vport_count(&state, DFW_KIND_NAME, DFW_KINDS - 1))
		return true;
	if (!dfw_vport_count(&state, DFW_KIND_LIVE, DFW_KIND_EXPECTED))
		return false;
	vport->activity = read_activity(object, vport, &state);
	if (!vport->activity || vport->activity != last_activity) {
		vport->expires_ns = 0;
		return true;
	}
	if (!vport->expires_ns)
		find_expiry(object, vport);
	if (monotonic_ns() < vport->expires_ns)
		return false;
	vport->expires_ns = 0;
	return true;
}

static void sweep_vport(const struct sweep *sweep, struct vport *vport)
{
	int r = limit_map_sweep(sweep->object, vport);

	if (r < 0)
		log_errno(r, "vport %s: cannot sweep its limits", vport->spec->name);
	if (!needs_sweep(sweep->object, vport))
		return;
	r = object_sweep(sweep->object, vport->slot, DFW_SWEEP_EXPIRED);
	if (r < 0)
		log_errno(r, "vport %s: cannot sweep its flows", vport->spec->name);
}

#define TOMBSTONES_NS (DFW_TOMBSTONE_SECONDS * SECOND_NS / 10)

/* Removes tombstones older than DFW_TOMBSTONE_SECONDS, at most a tenth of that time late. */
static void sweep_tombstones(const struct object *object, uint64_t now)
{
	struct dfw_tombstone_key key, next;
	struct dfw_tombstone tombstone;
	int r = bpf_map_get_next_key(object->tombstones, NULL, &next);

	while (r == 0) {
		key = next;
		r = bpf_map_get_next_key(object->tombstones, &key, &next);
		if (map_get(object->tombstones, &key, &tombstone) == 0 &&
		    now >= tombstone.set_ns + DFW_TOMBSTONE_SECONDS * SECOND_NS)
			map_remove(object->tombstones, &key);
	}
}

void sweep_some(struct sweep *sweep)
{
	uint64_t now = monotonic_ns();
	uint64_t each = sweep->instance->config.sweep_interval * SECOND_NS /
			(sweep->vports->nr ? sweep->vports->nr : 1);

	for (int i = 0; i < MAX_DEBT_VPORTS && sweep->vports->nr && sweep->due_ns <= now; i++) {
		sweep_vport(sweep, sweep->vports->list[sweep->next++ % sweep->vports->nr]);
		sweep->due_ns += each;
	}
	if (now - sweep->tombstones_ns >= TOMBSTONES_NS) {
		sweep_tombstones(sweep->object, now);
		sweep->tombstones_ns = now;
	}
	/* Do not catch up after a long pause. */
	if (sweep->due_ns + SECOND_NS < now || sweep->vports->nr == 0)
		sweep->due_ns = now;
}
