// SPDX-License-Identifier: GPL-2.0
/* Keeps the vports that this host owns or replicates, their timers, and the state machine's
 * clock. */
#include <errno.h>
#include <stdlib.h>

#include "sync/core.h"
#include "common/base/sorted.h"
#include "common/base/util.h"

#define STEP_MAX_MS 1000 /* the internal clock advances by at most this much per call */

/* Advances the internal clock from the caller's. It never runs backwards or leaps, so that a stall
 * or a clock change does not fire all timeouts at once. */
void advance(struct sync *sync, int64_t wall)
{
	int64_t step = wall - sync->wall;

	sync->wall = wall;
	if (step < 0)
		sync->ticked = sooner_of(sync->ticked, wall); /* the clock was set back */
	if (step > 0)
		sync->now += step < STEP_MAX_MS ? step : STEP_MAX_MS;
	sync->registry.now_ms = sync->in_step ? sync->now : 0;
}

/* ---- Timers ---------------------------------------------------------------------------------- */

static bool is_due_before(const struct core_vport *a, const struct core_vport *b)
{
	return a->next_ms != b->next_ms ? a->next_ms < b->next_ms : a->ticked < b->ticked;
}

static void timer_put(struct sync *sync, struct core_vport *vport, size_t at)
{
	sync->timers[at] = vport;
	vport->timer = at;
}

/* Restores the heap order by sifting the vport from index `at`. */
static void timer_sift(struct sync *sync, struct core_vport *vport, size_t at)
{
	struct core_vport **timers = sync->timers;

	for (; at && is_due_before(vport, timers[(at - 1) / 2]); at = (at - 1) / 2)
		timer_put(sync, timers[(at - 1) / 2], at);
	for (size_t child; (child = 2 * at + 1) < sync->nr_vports; at = child) {
		if (child + 1 < sync->nr_vports && is_due_before(timers[child + 1], timers[child]))
			child++;
		if (!is_due_before(timers[child], vport))
			break;
		timer_put(sync, timers[child], at);
	}
	timer_put(sync, vport, at);
}

void vport_wake(struct sync *sync, struct core_vport *vport, int64_t at)
{
	/* With a time in the past, an already processed vport would stay on top of the heap and
	 * block the others. */
	at = higher_ms(at, sync->now);
	if (at < vport->next_ms) {
		vport->next_ms = at;
		timer_sift(sync, vport, vport->timer);
	}
	wake(sync, vport->next_ms);
}

struct core_vport *vport_take_due(struct sync *sync)
{
	struct core_vport *vport = sync->nr_vports ? sync->timers[0] : NULL;

	if (!vport || vport->next_ms > sync->now || vport->ticked == sync->ticks)
		return NULL;
	vport->next_ms = INT64_MAX;
	vport->ticked = sync->ticks;
	timer_sift(sync, vport, 0);
	return vport;
}

/* ---- The list -------------------------------------------------------------------------------- */

static size_t vport_lower(const struct sync *sync, const struct uuid *id)
{
	return LOWER_BOUND(i, 0, sync->nr_vports,
			   memcmp(&sync->vports[i]->id, id, sizeof(*id)) < 0);
}

struct core_vport *vport_find(const struct sync *sync, struct uuid id)
{
	size_t at = vport_lower(sync, &id);

	if (at < sync->nr_vports && !memcmp(&sync->vports[at]->id, &id, sizeof(id)))
		return sync->vports[at];
	return NULL;
}

struct core_vport *vport_get(struct sync *sync, struct uuid id)
{
	size_t at = vport_lower(sync, &id);
	struct core_vport *vport = vport_find(sync, id);

	if (vport)
		return vport;
	if (ARRAY_GROW(&sync->vports, sync->nr_vports, &sync->vports_capacity, 8) < 0 ||
	    ARRAY_GROW(&sync->timers, sync->nr_vports, &sync->timers_capacity, 8) < 0)
		out_of_memory();
	vport = must_have(calloc(1, sizeof(*vport)));
	vport->id = id;
	vport->expires_ms = sync->now + RELEASED_MS;
	vport->next_ms = sync->now;
	memmove(sync->vports + at + 1, sync->vports + at,
		(sync->nr_vports - at) * sizeof(*sync->vports));
	sync->vports[at] = vport;
	sync->nr_vports++;
	timer_sift(sync, vport, sync->nr_vports - 1);
	wake(sync, sync->now);
	return vport;
}

void vport_clear_flows(struct sync *sync, struct core_vport *vport)
{
	if (vport->role == VPORT_REPLICA)
		sync->replica_flows -= vport->flows.count;
	flows_free(&vport->flows);
	flows_free(&vport->tombstones);
	vport->reading = (struct stream_reading){.source = vport->reading.source,
						 .incarnation = vport->reading.incarnation,
						 .stream = vport->reading.stream,
						 .closed = true};
}

void vport_forget(struct sync *sync, struct core_vport *vport)
{
	size_t at = vport_lower(sync, &vport->id);

	memmove(sync->vports + at, sync->vports + at + 1,
		(sync->nr_vports - at - 1) * sizeof(*sync->vports));
	sync->nr_vports--;
	if (vport->timer < sync->nr_vports)
		timer_sift(sync, sync->timers[sync->nr_vports], vport->timer);
	vport_clear_flows(sync, vport);
	free(vport->description);
	free(vport->refusal);
	free(vport);
}

void core_vport_describe(struct core_vport *vport, struct slice description)
{
	uint8_t *copy = must_have(malloc(description.nr + 1U));

	if (description.nr)
		memcpy(copy, description.bytes, description.nr);
	free(vport->description);
	vport->description = copy;
	vport->description_nr = description.nr;
	/* Extract the name of the group with which the vport shares flows; "" if the description is
	 * malformed. */
	vport_text(description, VPORT_SHARE, vport->share);
}

bool vport_fence_is_void(const struct sync *sync, const struct core_vport *vport)
{
	const struct entry *owner = registry_owner(&sync->registry, vport->id);

	return owner && owner->epoch < vport->fence && !vport->withdraw_ms &&
	       registry_ended(&sync->registry, vport->id) < vport->fence &&
	       members_alive(&sync->members, epoch_host(vport->fence));
}

void vport_move_end(struct core_vport *vport)
{
	for (size_t i = 0; i < vport->nr_peers; i++)
		vport->peers[i].pinned = false;
	vport->move = (struct move){.state = MOVE_IDLE};
	vport->insists = false;
	vport->give_up_ms = 0;
}

void vport_leave(struct sync *sync, struct core_vport *vport)
{
	if (vport->attached)
		sync->env->vport_release(sync->env->data, vport->id);
	vport->attached = false;
	vport_clear_flows(sync, vport);
	vport->role = VPORT_NONE;
	vport->expires_ms = sync->now + RELEASED_MS;
	vport_move_end(vport);
	vport_wake(sync, vport, vport->expires_ms);
}
