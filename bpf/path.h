/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_PATH_H
#define DFW_BPF_PATH_H

#include "bpf/parse/packet.h"
#include "bpf/parse/parse.h"

/*
 * Learns what the kernel does with a frame, see <dfw/path.h>. The hook at a frame's entry marks it
 * with its VLAN, and the hook at its exit records the path. XDP finds a frame's vport by the paths,
 * and the bypass (bypass.h) its exit.
 *
 * Invariants:
 *   - Only a frame that the kernel has forwarded makes a path, so it has passed the guard. One that
 *     has crossed another device no longer has its entry as its ingress device.
 *   - A flooded frame makes no path to another station. A path has a vport only if that has the
 *     MAC for itself. It has an epoch only if the bridge has just learnt the MAC at the exit.
 */

static __always_inline struct dfw_path_key path_key(__u32 ifindex, __u16 vlan, const __u8 *mac)
{
	struct dfw_path_key key = {.ifindex = ifindex, .vlan = vlan};

	__builtin_memcpy(key.mac, mac, sizeof(key.mac));
	return key;
}

/* Copies a path that is younger than `age_ns`. */
static __always_inline bool path_find(const struct dfw_path_key *key, __u64 now_ns,
				      const __u64 age_ns, struct dfw_path *path)
{
	const struct dfw_path *found = bpf_map_lookup_elem(&paths, key);

	if (!found)
		return false;
	*path = *found;
	barrier();
	return now_ns + (DFW_PATH_LIFETIME_NS - age_ns) < path->until_ns &&
	       path->seal == dfw_path_seal(key, path);
}

static __always_inline bool path_may_end_at(const struct dfw_vport_config *config, const __u8 *mac)
{
	return !(config->flags & (DFW_VPORT_SHARED | DFW_VPORT_HOST)) && !mac_shared(mac) &&
	       vport_owns_mac(config, mac);
}

#ifndef DFW_XDP

/* The otherwise unused skb->tc_index carries this mark and the `vlan` of the path's key. */
#define PATH_MARK 0x8000

static __always_inline bool is_ip_type(__be16 type)
{
	return type == bpf_htons(ETH_P_IP) || type == bpf_htons(ETH_P_IPV6);
}

static __always_inline bool path_marked(const context_t *ctx)
{
	return ctx->tc_index & PATH_MARK;
}

/* Marks a frame that enters a bridge, unless it has tags that a path cannot describe. */
static __always_inline void path_mark(context_t *ctx)
{
	__u16 vlan;

	context_tag(ctx, &vlan);
	ctx->tc_index = is_ip_type(ctx->protocol) && vlan != VLAN_FOREIGN ? PATH_MARK | vlan : 0;
}

/* Returns the epoch of the paths that the bypass may use, or 0 while it is off. */
static __always_inline __u32 bypass_epoch(__u64 now_ns)
{
	const __u32 zero = 0;
	const struct dfw_bypass *lease = bpf_map_lookup_elem(&bypass_lease, &zero);

	return lease && now_ns < lease->until_ns ? lease->epoch : 0;
}

static __always_inline const struct dfw_bypass_port *bypass_port(__u32 ifindex)
{
	return bpf_map_lookup_elem(&bypass_ports, &ifindex);
}

/* Whether the bridge has forwarded a frame of the key's MAC from the key's device, recently. */
static __always_inline bool station_is_at(const struct dfw_path_key *key, __u32 epoch, __u64 now_ns,
					  const __u64 age_ns)
{
	struct dfw_path path;

	return path_find(key, now_ns, age_ns, &path) && path.epoch == epoch &&
	       path.ifindex == key->ifindex;
}

/* Writes a path, unless the same one has just been written. */
static __always_inline void path_put(const struct dfw_path_key *key, struct dfw_path *path,
				     __u64 now_ns)
{
	struct dfw_path old;

	if (path_find(key, now_ns, DFW_BYPASS_PATH_NS / 2, &old) && old.epoch == path->epoch &&
	    old.ifindex == path->ifindex && old.slot == path->slot && old.vlan == path->vlan)
		return;
	path->until_ns = now_ns + DFW_PATH_LIFETIME_NS;
	path->seal = dfw_path_seal(key, path);
	bpf_map_update_elem(&paths, key, path, BPF_ANY);
}

/* Gives the path an epoch if the bypass may repeat it, and records where the sender is. The epoch
 * is read first, so a path between the ports of an earlier one is void. */
static __always_inline void path_admit(const struct dfw_path_key *key, const __u8 *sender,
				       struct dfw_path *path, __u64 now_ns)
{
	const __u32 epoch = bypass_epoch(now_ns);
	const bool is_routed = key->vlan & DFW_PATH_ROUTED;
	struct dfw_path station = {.ifindex = key->ifindex, .epoch = epoch, .slot = DFW_MAX_VPORTS};
	const struct dfw_bypass_port *entry, *exit;
	struct dfw_path_key other;

	if (!epoch || path->ifindex == key->ifindex)
		return;
	entry = bypass_port(key->ifindex);
	exit = bypass_port(path->ifindex);
	if (!entry || !exit || entry->bridge != exit->bridge || is_routed != !entry->bridge)
		return;
	path->mtu = exit->mtu;
	if (!is_routed) {
		other = path_key(key->ifindex, key->vlan, sender);
		path_put(&other, &station, now_ns);
		other = path_key(path->ifindex, path->vlan, key->mac);
		if (!station_is_at(&other, epoch, now_ns, DFW_PATH_LIFETIME_NS))
			return;
	}
	path->epoch = epoch;
}

/* Records the path of a marked frame that leaves, and removes the mark. `config` is that of the
 * device's vport, which is in `slot`, or NULL. */
DFW_STEP int path_learn(context_t *ctx, const struct dfw_vport_config *config, __u32 slot)
{
	struct dfw_path path = {.ifindex = ctx->ifindex, .slot = DFW_MAX_VPORTS};
	const __u16 entry_vlan = ctx->tc_index & ~PATH_MARK;
	const __u64 now_ns = context_now_ns();
	struct ethernet ethernet __attribute__((aligned(8)));
	struct dfw_path_key key;

	ctx->tc_index = 0;
	context_tag(ctx, &path.vlan);
	if (path.vlan == VLAN_FOREIGN || !context_load(ctx, 0, &ethernet, sizeof(ethernet)) ||
	    !is_ip_type(ethernet.type))
		return 0;
	key = path_key(ctx->ingress_ifindex, entry_vlan, ethernet.destination);
	if (config && path_may_end_at(config, ethernet.destination))
		path.slot = slot;
	path_admit(&key, ethernet.source, &path, now_ns);
	if (path.epoch || path.slot != DFW_MAX_VPORTS)
		path_put(&key, &path, now_ns);
	return 0;
}

#endif
#endif
