/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_SWEEP_H
#define DFW_BPF_SWEEP_H

#include "bpf/track/flow.h"
#include "bpf/track/note.h"

/* A sweep walks a vport's table and removes what has expired. dfwd runs it regularly, to give the
 * memory back. Without dfwd, a packet that finds the vport full does. */

struct sweep_walk {
	struct packet *packet;
	const struct dfw_vport_config *config;
};

/* A full vport also gives up the ended flows that no queue would evict, see flow_outlives_cell. */
static __always_inline bool sweep_is_due(const struct packet *p,
					 const struct dfw_vport_config *config,
					 const struct dfw_flow *flow)
{
	if (p->scratch.needs_room && flow->kind == DFW_KIND_ENDED &&
	    flow->queue_position == DFW_NO_POSITION)
		return true;
	return flow_expired(config, flow, p->now_ns);
}

/* Removes the flow if that is due, and counts it in p->scratch.swept. */
DFW_STEP int sweep_flow(struct packet *p, const struct dfw_vport_config *config,
			const struct dfw_flow_key *found, struct dfw_flow *flow)
{
	struct dfw_flow_key key;

	if (!p || !config || !found || !flow)
		return 0;
	key = *found;
	/* Not lock_take: a locked flow is handling a packet, so it is alive. */
	if (!lock_try(&flow->lock, key_fingerprint(&key)))
		return 0;
	if (!sweep_is_due(p, config, flow)) {
		flow_unlock(flow);
		return 0;
	}
	flow_report_end(config, &key, flow, false);
	if (!dfw_flow_is_half_open(flow) && vport_adopts(p))
		tombstone_set_first(config, &key, p->now_ns, tombstone_user_of(p));
	flow_delete(p->slot, &key, flow);
	p->scratch.swept++;
	return 0;
}

/* In these callbacks, the verifier lets no global function have the map's own key. */

static long sweep_each_flow(void *map __attribute__((unused)), const void *found, void *flow,
			    void *data)
{
	const struct sweep_walk *sweep = data;
	const struct dfw_flow_key key = *(const struct dfw_flow_key *)found;

	if (!sweep_is_due(sweep->packet, sweep->config, flow))
		return 0;
	preemption_disable();
	sweep_flow(sweep->packet, sweep->config, &key, flow);
	preemption_enable();
	return 0;
}

/* Removes the vport's flows that are due, and returns their number. */
static __always_inline __u32 sweep_flows(struct packet *p, const struct dfw_vport_config *config,
					 bool needs_room)
{
	struct sweep_walk sweep = {p, config};
	void *table = vport_map(&flows, p);

	p->scratch.swept = 0;
	p->scratch.needs_room = needs_room;
	if (table)
		bpf_for_each_map_elem(table, sweep_each_flow, &sweep, 0);
	return p->scratch.swept;
}

/* Sweeps a full vport, at most once a second. Returns true if that has made room. */
DFW_STEP bool sweep_for_room(struct packet *p, const struct dfw_vport_config *config)
{
	struct dfw_vport_state *state = p ? vport_state(p->slot) : NULL;

	if (!state || !config || p->now_ns - state->reclaimed_ns < NS_PER_SECOND)
		return false;
	state->reclaimed_ns = p->now_ns;
	return sweep_flows(p, config, true) > 0;
}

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
