/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_REQUESTS_H
#define DFW_BPF_REQUESTS_H

#include "bpf/names/names.h"
#include "bpf/track/exchange.h"
#include "bpf/track/sweep.h"

/* The programs that no packet runs. The daemons run them through BPF_PROG_RUN, with their request
 * in place of a frame. */

/* Kills, suspends or resumes the flow of p->key. Returns 1, 0 if there is none, or ERRNO_BUSY. */
static __always_inline int change_flow(struct packet *p, const struct dfw_vport_config *config,
				       __u32 op)
{
	struct dfw_flow *flow = flow_find(p->slot, &p->key);
	enum lock_result lock;

	if (!flow || (op != DFW_SWEEP_KILL && dfw_flow_is_half_open(flow)))
		return 0;
	preemption_disable();
	lock = flow_hold(p, flow);
	if (lock == LOCK_TAKEN && op == DFW_SWEEP_KILL) {
		flow_end(p, config, flow, DFW_REASON_FLOW_KILLED);
	} else if (lock == LOCK_TAKEN) {
		flow->generation = flow->revision = 0;
		flow->rule_slot = op == DFW_SWEEP_SUSPEND ? DFW_SUSPENDED_SLOT : NO_RULE_SLOT;
		flow_unlock(flow);
	}
	preemption_enable();
	if (lock == LOCK_BUSY)
		return ERRNO_BUSY;
	return lock == LOCK_TAKEN;
}

static long mark_stale(void *map __attribute__((unused)), const void *key __attribute__((unused)),
		       void *value, void *data __attribute__((unused)))
{
	struct dfw_flow *flow = value;

	/* No active policy has this one. It needs no lock, as it only causes a revalidation. */
	flow->revision = 0;
	return 0;
}

static __always_inline int mark_all_stale(const struct packet *p)
{
	void *table = vport_map(&flows, p);

	if (table)
		bpf_for_each_map_elem(table, mark_stale, NULL, 0);
	return 0;
}

/* Does the vport have flows or notes of one of these kinds? */
DFW_STEP bool vport_has_kinds(__u32 slot, __u32 first, __u32 last)
{
	const struct dfw_vport_state *state = vport_state(slot);
	__u32 any = 0;

	for (__u32 kind = 0; state && kind < DFW_KINDS; kind++) {
		__u32 is_outside = (__u32)((__s32)((kind - first) | (last - kind)) >> 31);

		barrier_var(is_outside); /* without branches, the verifier walks this only once */
		any |= state->queues[kind].count & ~is_outside;
	}
	return any;
}

/* Returns how many flows it has removed. Even an empty table takes long to walk. */
static __always_inline int remove_expired(struct packet *p, const struct dfw_vport_config *config,
					  bool is_crowded)
{
	if (vport_has_kinds(p->slot, DFW_KIND_NAME, DFW_KINDS - 1)) {
		names_sweep(p, config);
		sweep_notes(p, config);
	}
	if (!vport_has_kinds(p->slot, DFW_KIND_LIVE, DFW_KIND_EXPECTED))
		return 0;
	return sweep_flows(p, config, is_crowded ? SWEEP_EXPIRED | SWEEP_ABANDONED : SWEEP_EXPIRED);
}

/* Gives a growing vport's next map the flow. Counts it in p->scratch.swept if it was missing. */
DFW_STEP int copy_missing_flow(struct packet *p, const struct dfw_flow_key *found,
			       struct dfw_flow *flow)
{
	struct dfw_flow_key key;

	if (!p || !found || !flow)
		return 0;
	key = *found;
	if (flow_find(dfw_next_flows(p->slot), &key) ||
	    lock_take(&flow->lock, key_fingerprint(&key)) != LOCK_TAKEN)
		return 0;
	if (growth_copy(p->slot, &key, flow))
		p->scratch.swept++;
	flow_unlock(flow);
	return 0;
}

static long copy_each_flow(void *map __attribute__((unused)), const void *found, void *flow,
			   void *data)
{
	const struct sweep_walk *walk = data;
	const struct dfw_flow_key key = *(const struct dfw_flow_key *)found;

	preemption_disable();
	copy_missing_flow(walk->packet, &key, flow);
	preemption_enable();
	return 0;
}

static __always_inline int copy_missing_flows(struct packet *p)
{
	struct sweep_walk walk = {.packet = p};
	void *table = vport_map(&flows, p);

	p->scratch.swept = 0;
	if (table)
		bpf_for_each_map_elem(table, copy_each_flow, &walk, 0);
	return p->scratch.swept;
}

static long stop_at_flows(__u64 index, void *first_slot)
{
	const __u32 slot = *(__u32 *)first_slot + (__u32)index;

	if (slot >= DFW_MAX_VPORTS || vport_has_kinds(slot, DFW_KIND_LIVE, DFW_KINDS - 1))
		return 1;
	return 0;
}

/* Returns the first slot from `slot` on whose vport has flows, or DFW_MAX_VPORTS. */
static __always_inline int find_flows(__u32 slot)
{
	const int nr_visited = bpf_loop(DFW_MAX_VPORTS + 1, stop_at_flows, &slot, 0);

	return slot + nr_visited - 1;
}

static __always_inline int begin_adoption(const struct packet *p, __u32 seconds)
{
	struct dfw_vport_state *state = vport_state(p->slot);

	if (!state)
		return ERRNO_BUSY;
	state->adopts_since_ns = p->now_ns;
	state->adopts_until_ns = p->now_ns + seconds * NS_PER_SECOND;
	state->awaits_names_until_ns = p->now_ns + DFW_AWAIT_NAMES_NS;
	return 0;
}

/* Run through BPF_PROG_RUN; the packet's bytes are a struct dfw_sweep_request. Returns the number
 * of flows removed, or ERRNO_BUSY if the flow to kill was locked. Only dfwd runs it, except for
 * DFW_SWEEP_FIND, which returns a slot and writes nothing. */
SEC("tc")
int dfw_sweep(struct __sk_buff *skb)
{
	struct dfw_sweep_request request;
	struct dfw_vport_config *config;
	struct packet *p;
	int ended;

	if (!context_load(skb, 0, &request, sizeof(request)))
		return 0;
	if (request.op == DFW_SWEEP_FIND)
		return find_flows(request.slot);
	p = packet_enter(PACKET_INDEX_SWEEP, DFW_IN, request.slot);
	if (!p)
		return 0;
	if (request.op == DFW_SWEEP_ADOPT)
		return begin_adoption(p, request.seconds);
	config = vport_config(p->slot, p->bank);
	if (!config)
		return 0;
	packet_clear(p);
	packet_take_switches(p, config);
	p->key = request.key;
	p->hash = flow_hash(&p->key);
	p->process_runs = true;
	if (request.op == DFW_SWEEP_EXPIRED || request.op == DFW_SWEEP_CROWDED)
		ended = remove_expired(p, config, request.op == DFW_SWEEP_CROWDED);
	else if (request.op == DFW_SWEEP_COPY)
		ended = copy_missing_flows(p);
	else if (request.op == DFW_SWEEP_STALE)
		ended = mark_all_stale(p);
	else
		ended = change_flow(p, config, request.op);
	p->process_runs = false;
	return ended;
}

/* Run by dfwsyncd through BPF_PROG_RUN; the packet's bytes are a struct dfw_exchange_request. */
SEC("tc")
int dfw_exchange(struct __sk_buff *skb)
{
	struct dfw_exchange_request request;
	__u8 *process_runs = process_mark();
	struct dfw_revision current;
	int done;

	if (!process_runs || !read_active(&current) ||
	    !context_load(skb, 0, &request, sizeof(request)))
		return 0;
	*process_runs = true;
	done = exchange_all(&request, current.bank);
	*process_runs = false;
	return done;
}

/* Run by dfwd through BPF_PROG_RUN; the packet's bytes are a struct dfw_reclass_request. Returns
 * how many addresses have their new class. */
SEC("tc")
int dfw_reclass(struct __sk_buff *skb)
{
	struct dfw_reclass_entry entry;
	__u32 head[2], done = 0;

	if (!context_load(skb, 0, head, sizeof(head)))
		return 0;
	for (__u32 i = 0; i < DFW_RECLASS_MAX; i++) {
		if (i >= head[1] ||
		    !context_load(skb, sizeof(head) + i * sizeof(entry), &entry, sizeof(entry)) ||
		    !reclass(head[0], &entry))
			break;
		done++;
	}
	return done;
}

#endif
