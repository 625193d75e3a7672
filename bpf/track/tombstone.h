/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_TOMBSTONE_H
#define DFW_BPF_TOMBSTONE_H

#include "bpf/parse/packet.h"
#include "bpf/verdict.h"

/* A tombstone records that a flow has ended, so that it is not created again (<dfw/tombstone.h>). A
 * vport, the firewall's port of one NIC, needs them in two cases. In a share group, whose vports
 * replicate flows to each other, a late update could restore a killed flow. While a new vport
 * adopts connections in mid-stream, a late segment could. The incarnation number tells successive
 * flows with one key apart. */

#define INCARNATION_MAX 0xffffffff

/* A buffer in which to build a tombstone's key, because the stack is nearly full where flows begin
 * and end. */
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dfw_tombstone_key);
} tombstone_names SEC(".maps");

/* Selects the caller's key buffer. A packet may interrupt garbage collection (the sweep) or
 * replication (the exchange), so these have buffers of their own. Neither runs on two CPUs at
 * once. */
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
	struct dfw_tombstone_key *name;

	if (user == TOMBSTONE_SWEEP)
		name = &sweep_tombstone_name;
	else if (user == TOMBSTONE_EXCHANGE)
		name = &exchange_tombstone_name;
	else
		name = bpf_map_lookup_elem(&tombstone_names, &zero);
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

/* A host-wide token bucket, from which a vport takes tombstones once its own allowance is spent. */
static __u64 common_tombstones_ns;

/* Takes a token, or returns false. The bucket gains `nr` tokens every DFW_TOMBSTONE_SECONDS. */
static __always_inline bool tombstone_token(__u64 *bucket, __u64 now_ns, const __u64 nr)
{
	const __u64 lifetime_ns = DFW_TOMBSTONE_SECONDS * NS_PER_SECOND;

	if (*bucket < now_ns)
		*bucket = now_ns;
	if (*bucket >= now_ns + lifetime_ns)
		return false;
	*bucket += lifetime_ns / nr;
	return true;
}

/* Stores a tombstone, and returns NULL. If the vport has no space left, it counts the loss and
 * returns the vport's state. To save stack, the state is looked up here, with the padding
 * tombstone->zero as the map key. */
static __always_inline struct dfw_vport_state *tombstone_put(const struct dfw_vport_config *config,
							     const struct dfw_tombstone_key *name,
							     struct dfw_tombstone *tombstone,
							     __u64 flags)
{
	struct dfw_vport_state *state;
	void *inner;

	tombstone->zero = config->slot; /* Linux 6.1 needs the map key on the stack */
	inner = bpf_map_lookup_elem(&states, &tombstone->zero);
	tombstone->zero = 0;
	state = inner ? bpf_map_lookup_elem(inner, &tombstone->zero) : NULL;
	if (!state)
		return NULL;
	/* Adoption ends before this tombstone does, unless the flow has merely expired. */
	if (flags == BPF_ANY &&
	    state->adopts_until_ns > tombstone->set_ns + DFW_TOMBSTONE_SECONDS * NS_PER_SECOND)
		state->adopts_until_ns = tombstone->set_ns + DFW_TOMBSTONE_SECONDS * NS_PER_SECOND;
	if ((tombstone_token(&state->bucket_tombstones_ns, tombstone->set_ns, DFW_OWN_TOMBSTONES) ||
	     tombstone_token(&common_tombstones_ns, tombstone->set_ns, DFW_COMMON_TOMBSTONES)) &&
	    bpf_map_update_elem(&tombstones, name, tombstone, flags) == 0)
		return NULL;
	__sync_fetch_and_add(&state->tombstones_lost, 1);
	return state;
}

/* Records that the flows of this key up to `incarnation` have ended. A repeated report does not
 * renew the tombstone. If the map is full, the vport stops adopting connections, or the flow's next
 * segment would bring it back. */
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
	state = tombstone_put(config, name, &tombstone, BPF_ANY);
	if (state)
		state->adopts_until_ns = 0;
	return 0;
}

/* Like tombstone_set for incarnation 0, the only one outside share groups, and with less stack. The
 * flow has merely expired, so adoption goes on even if the map is full. */
static __always_inline int tombstone_set_first(const struct dfw_vport_config *config,
					       const struct dfw_flow_key *key, __u64 now_ns,
					       __u32 user)
{
	struct dfw_tombstone tombstone = {.set_ns = now_ns};
	const struct dfw_tombstone_key *name = tombstone_name(config, key, user);

	if (name && !bpf_map_lookup_elem(&tombstones, name))
		tombstone_put(config, name, &tombstone, BPF_NOEXIST);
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

	if (!tombstone)
		return 0;
	return tombstone->incarnation == INCARNATION_MAX ? INCARNATION_MAX
							 : tombstone->incarnation + 1;
}

/* Has a flow of this key and incarnation been killed? Only replication may call this. */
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
