// SPDX-License-Identifier: GPL-2.0
/* Removes expired flows from the kernel, a few vports at a time. Also removes old tombstones: the
 * map entries that remember a forcibly ended flow, so that it cannot come back. */
#include <bpf/bpf.h>

#include <dfw/reason.h>
#include <dfw/sweep.h>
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

#define PAUSE_PER_VPORT_NS (SECOND_NS / 2)
#define MAX_PAUSE_NS	   (120 * SECOND_NS)
#define SWEEPS_PER_TIMEOUT 5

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

static bool has_notes(const struct dfw_vport_state *state)
{
	return dfw_vport_count(state, DFW_KIND_NAME, DFW_KINDS - 1);
}

/* A sweep visits each bucket of the vport's maps, however few flows they have. So a vport without
 * traffic is swept only when a flow is due. Notes always need the sweep, since it keeps those of
 * live flows from expiring, and finds the names that a new policy uses. */
static bool needs_sweep(const struct object *object, struct vport *vport,
			const struct dfw_vport_state *state)
{
	const uint64_t last_activity = vport->activity;

	if (has_notes(state))
		return true;
	if (!dfw_vport_count(state, DFW_KIND_LIVE, DFW_KIND_EXPECTED))
		return false;
	vport->activity = read_activity(object, vport, state);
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

/* Returns how long a vport that is not crowded may go without a sweep. The more vports the host
 * has, the longer that is, unless a note could expire meanwhile. */
static uint64_t longest_pause_ns(const struct sweep *sweep, const struct vport *vport,
				 const struct dfw_vport_state *state)
{
	const __u64 *timeouts_ns = vport->config.profile.timeouts_ns;
	uint64_t pause_ns = MIN(sweep->vports->nr * PAUSE_PER_VPORT_NS, MAX_PAUSE_NS);

	if (!has_notes(state))
		return pause_ns;
	if (vport->swept_rules != vport->config.rules_hash ||
	    vport->config.flags & DFW_VPORT_STAGED_POLICY)
		return 0;
	if (state->queues[DFW_KIND_STREAM].count)
		pause_ns = MIN(pause_ns, timeouts_ns[DFW_FLOW_OTHER_NEW] / SWEEPS_PER_TIMEOUT);
	return MIN(pause_ns, timeouts_ns[DFW_FLOW_OTHER_REPLIED] / SWEEPS_PER_TIMEOUT);
}

/* Is this the last turn within that pause? The slot spreads the vports over the rounds. */
static bool pause_is_over(const struct sweep *sweep, struct vport *vport,
			  const struct dfw_vport_state *state)
{
	const uint64_t turn_ns = sweep->instance->config.sweep_interval * SECOND_NS;
	const uint64_t nr_turns = MAX(longest_pause_ns(sweep, vport, state) / turn_ns, 1U);
	const uint64_t round = sweep->next / sweep->vports->nr;

	vport->sweeps_skipped++;
	if (vport->sweeps_skipped < nr_turns && (round + vport->slot) % nr_turns)
		return false;
	vport->sweeps_skipped = 0;
	vport->swept_rules = vport->config.rules_hash;
	return true;
}

/* This begins below the level at which `status` warns, so that only flows in use cause that. */
static bool is_crowded(const struct vport *vport, const struct dfw_vport_state *state)
{
	if (vport->config.flags & DFW_VPORT_HELD) /* its flows may be in use on another host */
		return false;
	return 4 * live_count(state) >= 3ULL * vport->config.profile.max_flows;
}

/* A crowded vport gets no pause, unless it has no traffic and so needs no room. Returns the number
 * of removed flows, or a negative errno. */
static int sweep_flows(const struct sweep *sweep, struct vport *vport,
		       const struct dfw_vport_state *state)
{
	const bool crowded = is_crowded(vport, state);

	if (!sweep->continues && !crowded && !pause_is_over(sweep, vport, state))
		return 0;
	if (!sweep->continues && !needs_sweep(sweep->object, vport, state))
		return 0;
	return object_sweep(sweep->object, vport->slot,
			    crowded ? DFW_SWEEP_CROWDED : DFW_SWEEP_EXPIRED);
}

/* Returns false if expired flows may be left. */
static bool sweep_vport(const struct sweep *sweep, struct vport *vport)
{
	struct dfw_vport_state state;
	int r = limit_map_sweep(sweep->object, vport);

	if (r < 0)
		log_errno(r, "vport %s: cannot sweep its limits", vport->spec->name);
	r = map_get(vport->state, ONLY_KEY, &state);
	if (r == 0)
		r = sweep_flows(sweep, vport, &state);
	if (r < 0)
		log_errno(r, "vport %s: cannot sweep its flows", vport->spec->name);
	return r < DFW_SWEEP_BATCH;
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
		struct vport *vport = sweep->vports->list[sweep->next++ % sweep->vports->nr];

		sweep->continues = !sweep_vport(sweep, vport);
		if (sweep->continues) {
			sweep->next--;
			break;
		}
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
