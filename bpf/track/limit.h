/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_LIMIT_H
#define DFW_BPF_LIMIT_H

#include "bpf/track/table.h"
#include "bpf/verdict.h"

/* The limits on flows: a vport's quota and rate, and the `limit` and `max-flows` of rules. */

/* Finds an entry of the vport's map `limits`. `make` creates a missing one. */
static __always_inline struct dfw_limit *limit_entry(__u32 slot, __u32 rule, __u32 cell, bool make)
{
	static const struct dfw_limit unused;
	struct dfw_limit_key key = {.rule = rule, .cell = slot};
	/* The key is used for both lookups, to save stack. */
	void *inner = bpf_map_lookup_elem(&limits, &key.cell);
	struct dfw_limit *limit;

	if (!inner)
		return NULL;
	key.cell = cell;
	limit = bpf_map_lookup_elem(inner, &key);
	if (limit || !make)
		return limit;
	bpf_map_update_elem(inner, &key, &unused, BPF_NOEXIST);
	return bpf_map_lookup_elem(inner, &key);
}

/* Returns the token bucket of the packet's source address under p->decision.rule. A keyed hash
 * gives each source two candidate cells. A new source takes over the cell whose bucket will be full
 * sooner. So a flood of new sources is least likely to reset the bucket of a source that is being
 * limited. */
static __always_inline struct dfw_limit *source_limit(struct packet *p)
{
	const struct dfw_flow_key key = {.remote = *packet_source(p),
					 .local_port = p->decision.rule >> 16,
					 .remote_port = p->decision.rule};
	const __u64 hash = flow_hash(&key);
	struct dfw_limit *cell, *other;

	cell = limit_entry(p->slot, 0, (__u32)hash % DFW_LIMIT_SOURCES, true);
	if (!cell || cell->source == hash)
		return cell;
	other = limit_entry(p->slot, 0, (hash >> 32) % DFW_LIMIT_SOURCES, true);
	if (!other || other->source == hash)
		return other;
	if (other->bucket_ns < cell->bucket_ns)
		cell = other;
	cell->source = hash;
	cell->bucket_ns = 0;
	return cell;
}

/* Returns the rule's counter of live flows. `make` creates a missing counter. */
static __always_inline __s64 *rule_flows_of(__u32 slot, __u32 rule, bool make)
{
	struct dfw_limit *limit = limit_entry(slot, rule, 0, make);

	return limit ? &limit->flows : NULL;
}

/* These two add a live flow to its rule's count, and subtract it. */
static __always_inline void rule_count_flow(__u32 slot, struct dfw_flow *flow)
{
	__s64 *number = rule_flows_of(slot, flow->rule, false);

	if (!number)
		return;
	flow->flags |= DFW_FLOW_COUNTED;
	__sync_fetch_and_add(number, 1);
}

static __always_inline void rule_uncount_flow(__u32 slot, struct dfw_flow *flow)
{
	__s64 *number;

	if (likely(!(flow->flags & DFW_FLOW_COUNTED)))
		return;
	flow->flags &= ~DFW_FLOW_COUNTED;
	number = rule_flows_of(slot, flow->rule, false);
	if (number)
		__sync_fetch_and_add(number, -1);
}

/* Has the vport at least so many live flows? */
static __always_inline bool vport_has_flows(const struct dfw_vport_config *config, __u32 number)
{
	const struct dfw_vport_state *state = vport_state(config->slot);

	return !state || state->queues[DFW_KIND_LIVE].count >= (__s64)number;
}

/* Has the vport reached its quota of live flows? */
static __always_inline bool vport_is_full(const struct dfw_vport_config *config)
{
	return vport_has_flows(config, config->profile.max_flows);
}

/* Records when the vport has last had no room or no memory for a packet's flow. */
static __always_inline void vport_note_shortage(const struct packet *p,
						const struct dfw_vport_config *config)
{
	struct dfw_vport_state *state = vport_state(p->slot);

	if (!state)
		return;
	if (p->verdict == DFW_REASON_FLOW_MEMORY) {
		state->no_memory_ns = p->now_ns;
	} else {
		state->no_room_limit = config->profile.max_flows;
		state->no_room_ns = p->now_ns;
	}
}

#define VXLAN_PORT	 4789
#define LINUX_VXLAN_PORT 8472
#define GENEVE_PORT	 6081

/* Does this packet of a host's vport carry a guest's frame? Its source port is a hash of the inner
 * flow, so guests decide how many flows a tunnel has. */
static __always_inline bool packet_is_tunnelled(const struct packet *p,
						const struct dfw_vport_config *config)
{
	const __u16 port = p->headers.destination_port;

	return config->flags & DFW_VPORT_HOST && p->key.protocol == PROTOCOL_UDP &&
	       (port == VXLAN_PORT || port == LINUX_VXLAN_PORT || port == GENEVE_PORT);
}

/* Returns the interval between new flows that the rule's limit allows; 0: no limit. */
static __always_inline __u64 rule_step_ns(const struct dfw_rule_info *info)
{
	__u64 seconds = info->limit_seconds;

	return info->new_flows ? seconds * NS_PER_SECOND / info->new_flows : 0;
}

/* Checks the limits on new flows: per vport, per rule, and per rule and source. `step_ns` comes
 * from rule_step_ns. `burst` flows may start at once: the one that is due, and the others early. */
DFW_STEP int flow_limits(struct packet *p, __u64 step_ns, __u32 burst, __u32 max_flows,
			 bool per_source)
{
	struct dfw_vport_config *config;
	struct dfw_vport_state *state;

	if (!p)
		return DFW_REASON_INTERNAL;
	config = vport_config(p->slot, p->bank);
	state = vport_state(p->slot);
	if (!config || !state)
		return DFW_REASON_INTERNAL;
	if (max_flows) {
		__s64 *number = rule_flows_of(p->slot, p->decision.rule, true);

		if (!number || *number >= (__s64)max_flows)
			return DFW_REASON_RULE_LIMIT;
	}
	if (step_ns) {
		struct dfw_limit *limit = per_source
						  ? source_limit(p)
						  : limit_entry(p->slot, p->decision.rule, 0, true);
		__u64 due =
			limit ? bucket_next(limit->bucket_ns, p->now_ns, step_ns, burst - 1) : 0;

		if (!due)
			return per_source ? DFW_REASON_SOURCE_LIMIT : DFW_REASON_RULE_LIMIT;
		limit->bucket_ns = due;
	}
	if (config->profile.new_per_second && !packet_is_tunnelled(p, config) &&
	    !bucket_take(&state->bucket_new_ns, p->now_ns, config->profile.new_per_second,
			 config->profile.new_per_second))
		return DFW_REASON_RATE_LIMIT;
	return VERDICT_PASS;
}

#endif
