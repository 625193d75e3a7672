/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_TOMBSTONE_H
#define DFW_BPF_TOMBSTONE_H

#include "packet.h"

/* Tombstones remember flows that were killed in a share group (<dfw/tombstone.h>), and flows that
 * ended while their vport adopts connections. Other vports never use them. */

#define INCARNATION_MAX 0xffffffff

/* Holds the key, because the stack is nearly full where flows begin and end. */
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dfw_tombstone_key);
} tombstone_names SEC(".maps");

/* A packet may interrupt the sweep and the exchange, so these have keys of their own. Each of them
 * runs once at a time. */
enum tombstone_user { TOMBSTONE_PACKET, TOMBSTONE_SWEEP, TOMBSTONE_EXCHANGE };
static struct dfw_tombstone_key sweep_tombstone_name, exchange_tombstone_name;

static __always_inline enum tombstone_user tombstone_user_of(const struct packet *p)
{
	return p->process_runs ? TOMBSTONE_SWEEP : TOMBSTONE_PACKET;
}

static __always_inline struct dfw_tombstone_key *tombstone_name(
	const struct dfw_vport_config *config, const struct dfw_flow_key *key, __u32 user)
{
	__u32 zero = 0;
	struct dfw_tombstone_key *name = user == TOMBSTONE_SWEEP ? &sweep_tombstone_name
					 : user == TOMBSTONE_EXCHANGE
						 ? &exchange_tombstone_name
						 : bpf_map_lookup_elem(&tombstone_names, &zero);

	if (!config || !key || !name)
		return NULL;
	__builtin_memcpy(name->vport, config->uuid, sizeof(name->vport));
	name->epoch = config->epoch;
	__builtin_memcpy(&name->flow, key, sizeof(name->flow));
	return name;
}

static __always_inline bool tombstone_is_old(const struct dfw_tombstone *tombstone, __u64 now_ns)
{
	return now_ns >= tombstone->set_ns + DFW_TOMBSTONE_SECONDS * 1000000000ULL;
}

/* Counts a tombstone that did not fit into the map, and returns the vport's state. The tombstone's
 * memory holds the keys of both lookups, because vport_state would need more stack. */
static __always_inline struct dfw_vport_state *tombstone_lost(const struct dfw_vport_config *config,
							      struct dfw_tombstone *tombstone)
{
	struct dfw_vport_state *state;
	void *inner;

	tombstone->incarnation = config->slot; /* see vport_map */
	inner = bpf_map_lookup_elem(&states, &tombstone->incarnation);
	state = inner ? bpf_map_lookup_elem(inner, &tombstone->zero) : NULL;
	if (state)
		__sync_fetch_and_add(&state->tombstones_lost, 1);
	return state;
}

/* Tombstones the flows of this key up to `incarnation`. A repeated report does not renew the
 * tombstone. Without space the vport stops adopting, or the flow's next segment would bring it
 * back. */
DFW_STEP int tombstone_set(const struct dfw_vport_config *config, const struct dfw_flow_key *key,
			   __u32 incarnation, __u64 now_ns, __u32 user)
{
	struct dfw_tombstone tombstone = {.set_ns = now_ns, .incarnation = incarnation}, *there;
	struct dfw_tombstone_key *name = tombstone_name(config, key, user);
	struct dfw_vport_state *state;

	if (!name)
		return 0;
	there = bpf_map_lookup_elem(&tombstones, name);
	if (there && there->incarnation >= incarnation && !tombstone_is_old(there, now_ns))
		return 0;
	if (bpf_map_update_elem(&tombstones, name, &tombstone, BPF_ANY) == 0)
		return 0;
	state = tombstone_lost(config, &tombstone);
	if (state)
		state->adopts_until_ns = 0;
	return 0;
}

/* Like tombstone_set, with less stack, for a vport without a share group: `incarnation` is always 0
 * there. The flow has only expired, so adoption goes on even without space. */
DFW_STEP int tombstone_set_first(const struct dfw_vport_config *config,
				 const struct dfw_flow_key *key, __u64 now_ns, __u32 user)
{
	struct dfw_tombstone tombstone = {.set_ns = now_ns};
	const struct dfw_tombstone_key *name = tombstone_name(config, key, user);

	if (name && !bpf_map_lookup_elem(&tombstones, name) &&
	    bpf_map_update_elem(&tombstones, name, &tombstone, BPF_NOEXIST))
		tombstone_lost(config, &tombstone);
	return 0;
}

/* Returns the incarnation number for a new flow with this key: one above that of its tombstone, or
 * 0. */
DFW_STEP int tombstone_next_incarnation(const struct dfw_vport_config *config,
					const struct dfw_flow_key *key)
{
	const struct dfw_tombstone_key *name = tombstone_name(config, key, TOMBSTONE_PACKET);
	const struct dfw_tombstone *tombstone =
		name ? bpf_map_lookup_elem(&tombstones, name) : NULL;

	return !tombstone				   ? 0
	       : tombstone->incarnation == INCARNATION_MAX ? INCARNATION_MAX
							   : tombstone->incarnation + 1;
}

/* Is a flow of that key and incarnation tombstoned? Only the exchange asks this. */
DFW_STEP int tombstone_holds(const struct dfw_vport_config *config, const struct dfw_flow_key *key,
			     __u32 incarnation, __u64 now_ns)
{
	const struct dfw_tombstone_key *name = tombstone_name(config, key, TOMBSTONE_EXCHANGE);
	const struct dfw_tombstone *tombstone =
		name ? bpf_map_lookup_elem(&tombstones, name) : NULL;

	return tombstone && incarnation <= tombstone->incarnation &&
	       !tombstone_is_old(tombstone, now_ns);
}

#endif
