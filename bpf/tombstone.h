/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_GRAVE_H
#define DFW_BPF_GRAVE_H

#include "packet.h"

/* Graves remember flows that were killed in a share group (<dfw/tombstone.h>), and flows that ended
 * while their vport adopts connections. Other vports never use them. */

#define LIFE_MOST 0xffffffff

/* Holds the key, because the stack is nearly full where flows begin and end. */
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dfw_grave_key);
} grave_names SEC(".maps");

/* A packet may interrupt the sweep and the exchange, so these have keys of their own. Each of them
 * runs once at a time. */
enum grave_user { GRAVE_PACKET, GRAVE_SWEEP, GRAVE_EXCHANGE };
static struct dfw_grave_key sweep_grave_name, exchange_grave_name;

static __always_inline enum grave_user grave_user_of(const struct packet *p)
{
	return p->process_runs ? GRAVE_SWEEP : GRAVE_PACKET;
}

static __always_inline struct dfw_grave_key *grave_name(const struct dfw_vport_config *config,
							const struct dfw_flow_key *key, __u32 user)
{
	__u32 zero = 0;
	struct dfw_grave_key *name = user == GRAVE_SWEEP ? &sweep_grave_name
				     : user == GRAVE_EXCHANGE
					     ? &exchange_grave_name
					     : bpf_map_lookup_elem(&grave_names, &zero);

	if (!config || !key || !name)
		return NULL;
	__builtin_memcpy(name->vport, config->uuid, sizeof(name->vport));
	name->epoch = config->epoch;
	__builtin_memcpy(&name->flow, key, sizeof(name->flow));
	return name;
}

static __always_inline bool grave_is_old(const struct dfw_grave *grave, __u64 now_ns)
{
	return now_ns >= grave->dug_ns + DFW_GRAVE_SECONDS * 1000000000ULL;
}

/* Counts a grave that found no room, and returns the vport's state. The grave's memory serves as
 * the keys of both lookups, because vport_state would need more stack. */
static __always_inline struct dfw_vport_state *grave_lost(const struct dfw_vport_config *config,
							  struct dfw_grave *grave)
{
	struct dfw_vport_state *state;
	void *inner;

	grave->life = config->slot; /* see vport_map */
	inner = bpf_map_lookup_elem(&states, &grave->life);
	state = inner ? bpf_map_lookup_elem(inner, &grave->zero) : NULL;
	if (state)
		__sync_fetch_and_add(&state->graves_lost, 1);
	return state;
}

/* Buries the flows of this key up to `life`. A repeated report does not renew the grave. Without
 * room the vport stops adopting, or the flow's next segment would bring it back. */
DFW_STAGE int grave_dig(const struct dfw_vport_config *config, const struct dfw_flow_key *key,
			__u32 life, __u64 now_ns, __u32 user)
{
	struct dfw_grave grave = {.dug_ns = now_ns, .life = life}, *there;
	struct dfw_grave_key *name = grave_name(config, key, user);
	struct dfw_vport_state *state;

	if (!name)
		return 0;
	there = bpf_map_lookup_elem(&graves, name);
	if (there && there->life >= life && !grave_is_old(there, now_ns))
		return 0;
	if (bpf_map_update_elem(&graves, name, &grave, BPF_ANY) == 0)
		return 0;
	state = grave_lost(config, &grave);
	if (state)
		state->adopts_until_ns = 0;
	return 0;
}

/* Like grave_dig, with less stack, for a vport without a share group: `life` is always 0 there.
 * The flow has only expired, so adoption goes on even without room. */
DFW_STAGE int grave_dig_first(const struct dfw_vport_config *config, const struct dfw_flow_key *key,
			      __u64 now_ns, __u32 user)
{
	struct dfw_grave grave = {.dug_ns = now_ns};
	const struct dfw_grave_key *name = grave_name(config, key, user);

	if (name && !bpf_map_lookup_elem(&graves, name) &&
	    bpf_map_update_elem(&graves, name, &grave, BPF_NOEXIST))
		grave_lost(config, &grave);
	return 0;
}

/* The life of a flow that begins with that key. */
DFW_STAGE int grave_next_life(const struct dfw_vport_config *config, const struct dfw_flow_key *key)
{
	const struct dfw_grave_key *name = grave_name(config, key, GRAVE_PACKET);
	const struct dfw_grave *grave = name ? bpf_map_lookup_elem(&graves, name) : NULL;

	return !grave ? 0 : grave->life == LIFE_MOST ? LIFE_MOST : grave->life + 1;
}

/* Is a flow of that key and life buried? Only the exchange asks this. */
DFW_STAGE int grave_holds(const struct dfw_vport_config *config, const struct dfw_flow_key *key,
			  __u32 life, __u64 now_ns)
{
	const struct dfw_grave_key *name = grave_name(config, key, GRAVE_EXCHANGE);
	const struct dfw_grave *grave = name ? bpf_map_lookup_elem(&graves, name) : NULL;

	return grave && life <= grave->life && !grave_is_old(grave, now_ns);
}

#endif
