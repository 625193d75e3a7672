/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_SWEEP_H
#define DFW_BPF_SWEEP_H

#include <dfw/sweep.h>

#include "bpf/track/idle.h"
#include "bpf/track/note.h"

/* A sweep walks a vport's table and removes what has expired. dfwd runs it regularly, to give the
 * memory back. A packet that finds the vport full needs no dfwd: it sweeps a sample of the flows,
 * which takes a bounded time. */

/* What a sweep removes. */
enum sweep_target {
	SWEEP_EXPIRED = 1 << 0,	  /* expired flows that are not live; live ones always go */
	SWEEP_ANSWERED = 1 << 1,  /* the ended flows that no queue would evict */
	SWEEP_ABANDONED = 1 << 2, /* see flow_is_abandoned */
	SWEEP_UNASSURED = 1 << 3, /* see flow_is_unassured; only after a pause */
};

#define UNASSURED_PAUSE_NS NS_PER_SECOND

struct sweep_walk {
	struct packet *packet;
	const struct dfw_vport_config *config;
};

static __always_inline bool sweep_is_due(const struct packet *p,
					 const struct dfw_vport_config *config,
					 const struct dfw_flow_key *key,
					 const struct dfw_flow *flow)
{
	if (flow_expired(config, flow, p->now_ns))
		return flow->kind == DFW_KIND_LIVE || p->scratch.sweeps & SWEEP_EXPIRED;
	if (flow->kind == DFW_KIND_ENDED)
		return p->scratch.sweeps & SWEEP_ANSWERED && flow->queue_position & DFW_POOLED;
	if (flow->kind != DFW_KIND_LIVE)
		return false;
	if (p->scratch.sweeps & SWEEP_UNASSURED && flow_is_unassured(key, flow))
		return flow_idle_for(flow, p->now_ns, UNASSURED_PAUSE_NS);
	return p->scratch.sweeps & SWEEP_ABANDONED && flow_is_abandoned(key, flow, p->now_ns);
}

/* Removes the flow if that is due, and counts it in p->scratch.swept. `key` is as for
 * table_delete. */
static __always_inline void sweep_if_due(struct packet *p, const struct dfw_vport_config *config,
					 const struct dfw_flow_key *key, struct dfw_flow *flow)
{
	/* Not lock_take: a locked flow is handling a packet, so it is alive. */
	if (!sweep_is_due(p, config, key, flow) || !lock_try(&flow->lock, key_fingerprint(key)))
		return;
	if (!sweep_is_due(p, config, key, flow)) {
		flow_unlock(flow);
		return;
	}
	flow_report_end(config, key, flow, false);
	if (flow->state == DFW_FLOW_TCP_ESTABLISHED && vport_adopts(p))
		tombstone_set_first(config, key, p->now_ns, tombstone_user_of(p));
	flow_delete(config, key, flow);
	p->scratch.swept++;
}

/* The same for any key. */
DFW_STEP int sweep_flow(struct packet *p, const struct dfw_vport_config *config,
			const struct dfw_flow_key *found, struct dfw_flow *flow)
{
	struct dfw_flow_key key;

	if (!p || !config || !found || !flow)
		return 0;
	key = *found;
	sweep_if_due(p, config, &key, flow);
	return 0;
}

/* In these callbacks, the verifier lets no global function have the map's own key. */

static long sweep_each_flow(void *map __attribute__((unused)), const void *found, void *flow,
			    void *data)
{
	const struct sweep_walk *sweep = data;
	const struct dfw_flow_key key = *(const struct dfw_flow_key *)found;

	preemption_disable();
	sweep_flow(sweep->packet, sweep->config, &key, flow);
	preemption_enable();
	/* More ends would overflow the ring of events. dfwd reads it, and sweeps again. */
	return sweep->packet->scratch.swept >= DFW_SWEEP_BATCH &&
	       event_heard(DFW_EVENT_FLOW_CLOSED);
}

/* Removes the vport's flows that are due, and returns their number. With DFW_SWEEP_BATCH or more,
 * some may be left. */
static __always_inline __u32 sweep_flows(struct packet *p, const struct dfw_vport_config *config,
					 __u8 targets)
{
	struct sweep_walk sweep = {p, config};
	void *table = vport_map(&flows, p);

	p->scratch.swept = 0;
	p->scratch.sweeps = targets;
	if (table)
		bpf_for_each_map_elem(table, sweep_each_flow, &sweep, 0);
	return p->scratch.swept;
}

/* ---- A packet's search for room -------------------------------------------------------------- */

#define SEARCH_CELLS	  256 /* the sample of the pool */
#define SEARCH_RING_CELLS 4   /* that of each ring */
#define SEARCH_REMOVALS	  8
/* Neighbouring cells have flows of like age and sort, so a search takes long steps. With a prime,
 * it still comes to each cell once in a round. */
#define SEARCH_STEP		 2654435761ULL
#define VAIN_SEARCHES_PER_SECOND 200

/* Sweeps the flow in the cell of the pool or ring `kind` that has this turn, unless it is the
 * packet's own. Returns true if the search has removed enough. */
DFW_STEP bool sweep_cell(struct packet *p, const struct dfw_vport_config *config, __u32 kind,
			 __u32 turn)
{
	const struct dfw_queue *queue = p ? queue_of(p->slot, kind) : NULL;
	const struct dfw_queue_cell *cell;
	struct dfw_flow_key key;
	struct dfw_flow *flow;
	__u32 nr_cells;

	if (!queue || !config)
		return true;
	nr_cells = queue->hand < queue->size ? queue->hand : queue->size;
	if (!nr_cells)
		return false;
	cell = queue_cell(p->slot, kind, turn * SEARCH_STEP % nr_cells, false);
	if (!cell || !cell->used || flow_key_equal(&cell->key, &p->key))
		return false;
	barrier(); /* or the compiler keeps a second copy of the key on the stack */
	key = cell->key;
	flow = flow_find(p->slot, &key);
	if (flow)
		sweep_if_due(p, config, &key, flow);
	return p->scratch.swept >= SEARCH_REMOVALS;
}

static __always_inline void sweep_pool(struct packet *p, const struct dfw_vport_config *config,
				       struct dfw_vport_state *state, __u8 targets)
{
	p->scratch.sweeps = targets;
	for (__u32 i = 0; i < SEARCH_CELLS; i++)
		if (sweep_cell(p, config, DFW_POOL, state->sweep_turn++))
			break;
}

static __always_inline void sweep_rings(struct packet *p, const struct dfw_vport_config *config,
					const struct dfw_vport_state *state)
{
	for (__u32 i = DFW_KIND_ENDED * SEARCH_RING_CELLS; i < DFW_KIND_NAME * SEARCH_RING_CELLS;
	     i++)
		if (sweep_cell(p, config, i / SEARCH_RING_CELLS, state->sweep_turn + i))
			break;
}

/* Searches once. A search for SWEEP_UNASSURED follows each other one that finds nothing. */
DFW_STEP bool sweep_sample(struct packet *p, const struct dfw_vport_config *config, __u32 targets)
{
	struct dfw_vport_state *state = p ? vport_state(p->slot) : NULL;

	if (!state || !config ||
	    !bucket_due(state->bucket_sweep_ns, p->now_ns, VAIN_SEARCHES_PER_SECOND,
			VAIN_SEARCHES_PER_SECOND))
		return false;
	p->scratch.swept = 0;
	sweep_pool(p, config, state, targets);
	if (!p->scratch.swept && p->scratch.sweeps & SWEEP_EXPIRED)
		sweep_rings(p, config, state);
	if (p->scratch.swept)
		return true;
	/* The second search looks at the same flows, which the CPU has cached now. */
	if (targets != SWEEP_UNASSURED)
		state->sweep_turn -= SEARCH_CELLS;
	else
		bucket_take(&state->bucket_sweep_ns, p->now_ns, VAIN_SEARCHES_PER_SECOND,
			    VAIN_SEARCHES_PER_SECOND);
	return false;
}

/* Makes room for a live flow, or for any flow if `map_is_full`. Returns true if it has. */
static __always_inline bool sweep_for_room(struct packet *p, const struct dfw_vport_config *config,
					   bool map_is_full)
{
	const __u32 ended = map_is_full ? SWEEP_EXPIRED | SWEEP_ANSWERED : 0;

	return sweep_sample(p, config, SWEEP_ABANDONED | ended) ||
	       sweep_sample(p, config, SWEEP_UNASSURED);
}

/* ---- Notes ----------------------------------------------------------------------------------- */

/* Like sweep_flow, for a note. */
DFW_STEP int sweep_note(const struct packet *p, const struct dfw_vport_config *config,
			const struct dfw_flow_key *found, struct dfw_note *note)
{
	struct dfw_flow_key key;

	if (!p || !config || !found || !note || !note_expired(config, note, p->now_ns))
		return 0;
	key = *found;
	if (!lock_try(&note->lock, key_fingerprint(&key)))
		return 0;
	if (!note_expired(config, note, p->now_ns)) {
		lock_free(&note->lock);
		return 0;
	}
	note_delete(p->slot, &key, note);
	change_tell_auxiliary(config, &key);
	return 0;
}

static long sweep_each_note(void *map __attribute__((unused)), const void *found, void *note,
			    void *data)
{
	const struct sweep_walk *sweep = data;
	const struct dfw_flow_key key = *(const struct dfw_flow_key *)found;

	preemption_disable();
	sweep_note(sweep->packet, sweep->config, &key, note);
	preemption_enable();
	return 0;
}

static __always_inline void sweep_notes(struct packet *p, const struct dfw_vport_config *config)
{
	struct sweep_walk sweep = {p, config};
	void *table = vport_map(&notes, p);

	if (table)
		bpf_for_each_map_elem(table, sweep_each_note, &sweep, 0);
}

#endif
