/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_BYPASS_H
#define DFW_BPF_BYPASS_H

#include "bpf/parse/checksum.h"
#include "bpf/path.h"
#include "bpf/tail_calls.h"

/*
 * Hands a frame straight to the device to which the kernel would forward it. That saves the bridge
 * or the router, and their netfilter hooks. dfwd admits only devices at which nothing else would
 * have seen the frame there (loader/bypass/admission.h).
 *
 * Invariants:
 *   - The bypass decides nothing. It runs after the entry's vport, and the exit's hook runs as
 *     ever. It repeats a path (path.h) of the last DFW_BYPASS_PATH_NS.
 *   - A bypassed frame has no mark, so a path cannot renew itself. The bridge therefore goes on
 *     seeing each sender, and the router each next hop.
 *   - A frame that the kernel might trim, refuse, fragment or answer is left to it, unchanged.
 */

#define FAMILY_V4 2  /* AF_INET */
#define FAMILY_V6 10 /* AF_INET6 */
/* With one of these bits of the TOS, the router gives the packet a priority in its queue. */
#define TOS_PRIORITY 0x1c

struct plain_frame {
	union {
		struct ip4 v4;
		struct ip6_words v6;
	};
	struct ethernet ethernet;
	__u16 vlan;
	bool is_v6;
} __attribute__((aligned(8)));

/* Reads the headers. False, unless the frame is a whole packet of TCP or UDP for one station. */
static __always_inline bool bypass_read(context_t *ctx, struct plain_frame *frame)
{
	__u32 bytes;
	__u8 protocol;

	if (ctx->mark || ctx->priority || (context_tag(ctx, &frame->vlan) && !frame->vlan) ||
	    frame->vlan == VLAN_FOREIGN ||
	    !context_load(ctx, 0, &frame->ethernet, ETHERNET_BYTES) ||
	    frame->ethernet.destination[0] & 1)
		return false;
	frame->is_v6 = frame->ethernet.type == bpf_htons(ETH_P_IPV6);
	if (frame->is_v6) {
		if (!context_load(ctx, ETHERNET_BYTES, &frame->v6, sizeof(frame->v6)) ||
		    bpf_ntohl(frame->v6.version_class_flow) >> 28 != 6)
			return false;
		bytes = sizeof(frame->v6) + bpf_ntohs(frame->v6.payload_bytes);
		protocol = frame->v6.next_header;
	} else {
		if (frame->ethernet.type != bpf_htons(ETH_P_IP) ||
		    !context_load(ctx, ETHERNET_BYTES, &frame->v4, sizeof(frame->v4)) ||
		    !ip4_is_plain(&frame->v4))
			return false;
		bytes = bpf_ntohs(frame->v4.total_bytes);
		protocol = frame->v4.protocol;
	}
	return ETHERNET_BYTES + bytes == context_bytes(ctx) &&
	       (protocol == PROTOCOL_TCP || protocol == PROTOCOL_UDP);
}

/* ---- On a bridge ----------------------------------------------------------------------------- */

/* Gives the frame its tag for the exit, and returns that device, or 0. */
static __always_inline __u32 bypass_bridge(context_t *ctx, const struct plain_frame *frame,
					   __u32 epoch, __u64 now_ns)
{
	struct dfw_path_key key = path_key(ctx->ifindex, frame->vlan, frame->ethernet.source);
	struct dfw_path path;
	long r = 0;

	if (!station_is_at(&key, epoch, now_ns, DFW_BYPASS_PATH_NS))
		return 0;
	key = path_key(ctx->ifindex, frame->vlan, frame->ethernet.destination);
	if (!path_find(&key, now_ns, DFW_BYPASS_PATH_NS, &path) || path.epoch != epoch ||
	    path.ifindex == key.ifindex)
		return 0;
	if (context_bytes(ctx) > ETHERNET_BYTES + path.mtu && !context_gso_size(ctx))
		return 0;
	if (path.vlan == frame->vlan)
		return path.ifindex;
	if (!frame->vlan)
		r = bpf_skb_vlan_push(ctx, bpf_htons(ETH_P_8021Q), path.vlan);
	else if (!path.vlan)
		r = bpf_skb_vlan_pop(ctx);
	else
		return 0;
	return r ? 0 : path.ifindex;
}

/* ---- Through the router ---------------------------------------------------------------------- */

static __always_inline __u16 routed_vlan(const struct plain_frame *frame)
{
	return DFW_PATH_ROUTED | frame->is_v6;
}

/* Whether the address is neither unspecified, loopback, link-local IPv6, multicast nor reserved. */
static __always_inline bool is_routable(const __be32 *address, bool is_v6)
{
	const __u8 first = bpf_ntohl(*address) >> 24;

	if (is_v6)
		return first >= 0x20 && first < 0xfe;
	return first != 0 && first != 127 && first < 224;
}

static __always_inline bool may_route(const struct plain_frame *frame)
{
	if (frame->vlan)
		return false;
	if (frame->is_v6)
		return frame->v6.hop_limit > 1 && is_routable(frame->v6.source, true) &&
		       is_routable(frame->v6.destination, true);
	return frame->v4.ttl > 1 && !(frame->v4.tos & TOS_PRIORITY) &&
	       is_routable(&frame->v4.source, false) && is_routable(&frame->v4.destination, false);
}

/* Returns the length of the packet or of its segments, or 0 if that is not known. */
static __always_inline __u32 longest_packet(context_t *ctx, const struct plain_frame *frame)
{
	const __u32 ip_bytes = frame->is_v6 ? sizeof(frame->v6) : sizeof(frame->v4);
	const __u8 protocol = frame->is_v6 ? frame->v6.next_header : frame->v4.protocol;
	const __u32 gso_size = context_gso_size(ctx);
	__u8 offset;

	if (!gso_size)
		return context_bytes(ctx) - ETHERNET_BYTES;
	if (protocol != PROTOCOL_TCP ||
	    !context_load(ctx, ETHERNET_BYTES + ip_bytes + offsetof(struct tcp, offset), &offset,
			  1))
		return 0;
	return ip_bytes + (offset >> 4) * 4 + gso_size;
}

/* Describes the packet to the FIB, or with `back` its answer. */
static __always_inline void describe_route(struct bpf_fib_lookup *route,
					   const struct plain_frame *frame, __u32 entry,
					   const bool back)
{
	*route = (struct bpf_fib_lookup){.ifindex = entry};
	if (frame->is_v6) {
		const struct ip6_words *ip = &frame->v6;

		route->family = FAMILY_V6;
		route->l4_protocol = ip->next_header;
		route->flowinfo = ip->version_class_flow & bpf_htonl(0x0fffffff);
		__builtin_memcpy(route->ipv6_src, back ? ip->destination : ip->source, 16);
		__builtin_memcpy(route->ipv6_dst, back ? ip->source : ip->destination, 16);
	} else {
		const struct ip4 *ip = &frame->v4;

		route->family = FAMILY_V4;
		route->l4_protocol = ip->protocol;
		route->tos = ip->tos;
		route->ipv4_src = back ? ip->destination : ip->source;
		route->ipv4_dst = back ? ip->source : ip->destination;
	}
}

/* The router checks the source of an IPv4 packet, but the FIB's helper does not. One that is routed
 * back to the entry passes every check. */
static __always_inline bool source_is_behind_entry(context_t *ctx, const struct plain_frame *frame,
						   struct bpf_fib_lookup *route, __u32 exit)
{
	long found;

	if (frame->is_v6)
		return true;
	describe_route(route, frame, exit, true);
	found = bpf_fib_lookup(ctx, route, sizeof(*route), 0);
	return (found == BPF_FIB_LKUP_RET_SUCCESS || found == BPF_FIB_LKUP_RET_NO_NEIGH) &&
	       route->ifindex == ctx->ifindex;
}

static __always_inline long count_hop(context_t *ctx, struct plain_frame *frame)
{
	__u32 sum;

	if (frame->is_v6) {
		frame->v6.hop_limit--;
		return bpf_skb_store_bytes(ctx, ETHERNET_BYTES + offsetof(struct ip6, hop_limit),
					   &frame->v6.hop_limit, 1, BPF_F_RECOMPUTE_CSUM);
	}
	sum = frame->v4.checksum + bpf_htons(0x0100); /* RFC 1141 */
	if (sum >= 0xffff)
		sum++;
	frame->v4.checksum = sum;
	frame->v4.ttl--;
	return bpf_skb_store_bytes(ctx, ETHERNET_BYTES + offsetof(struct ip4, ttl), &frame->v4.ttl,
				   4, 0);
}

/* Readies the packet for its next hop, and returns the device that leads there, or 0. */
static __always_inline __u32 bypass_router(context_t *ctx, struct plain_frame *frame, __u32 epoch,
					   __u64 now_ns)
{
	const __u32 bytes = longest_packet(ctx, frame);
	struct bpf_fib_lookup route;
	struct dfw_path_key key;
	struct dfw_path path;

	if (!bytes || bytes > 0xffff || !context_for_host(ctx) || !may_route(frame))
		return 0;
	describe_route(&route, frame, ctx->ifindex, false);
	route.tot_len = bytes;
	if (bpf_fib_lookup(ctx, &route, sizeof(route), 0) != BPF_FIB_LKUP_RET_SUCCESS)
		return 0;
	key = path_key(ctx->ifindex, routed_vlan(frame), route.dmac);
	if (!path_find(&key, now_ns, DFW_BYPASS_PATH_NS, &path) || path.epoch != epoch ||
	    path.ifindex != route.ifindex) {
		ctx->tc_index = PATH_MARK | routed_vlan(frame);
		return 0;
	}
	__builtin_memcpy(frame->ethernet.destination, route.dmac, sizeof(route.dmac));
	__builtin_memcpy(frame->ethernet.source, route.smac, sizeof(route.smac));
	if (!source_is_behind_entry(ctx, frame, &route, path.ifindex) || count_hop(ctx, frame))
		return 0;
	/* The headers are writable now, so this cannot fail. */
	bpf_skb_store_bytes(ctx, 0, &frame->ethernet, offsetof(struct ethernet, type), 0);
	return path.ifindex;
}

/* ---- The two ends ---------------------------------------------------------------------------- */

/* Returns the exit of a frame that takes the bypass, or 0. Marks one that may make a path. */
static __always_inline __u32 bypass_exit(context_t *ctx, __u32 epoch, __u64 now_ns)
{
	const struct dfw_bypass_port *entry = bypass_port(ctx->ifindex);
	struct plain_frame frame = {};
	bool is_bridged;

	if (!entry)
		return 0;
	is_bridged = entry->bridge;
	if (is_bridged)
		path_mark(ctx);
	if (!bypass_read(ctx, &frame))
		return 0;
	if (is_bridged)
		return bypass_bridge(ctx, &frame, epoch, now_ns);
	return bypass_router(ctx, &frame, epoch, now_ns);
}

/* Returns the tc action for a frame that may go on from its entry. */
static __always_inline int bypass_frame(context_t *ctx)
{
	const __u64 now_ns = context_now_ns();
	const __u32 epoch = bypass_epoch(now_ns), zero = 0;
	struct dfw_bypass_counts *counts = bpf_map_lookup_elem(&bypass_counts, &zero);
	__u32 exit;

	if (!epoch || !counts)
		return TC_ACT_UNSPEC;
	exit = bypass_exit(ctx, epoch, now_ns);
	if (!exit) {
		counts->left++;
		return TC_ACT_UNSPEC;
	}
	counts->bypassed++;
	ctx->tc_index = 0;
	return bpf_redirect(exit, 0);
}

/* These vports' packets do not come from a device's ingress, or another program must see them. */
#define VPORT_NEVER_BYPASSES \
	(DFW_VPORT_HOST | DFW_VPORT_REVERSED | DFW_VPORT_STEERED | DFW_VPORT_UPGRADING)

/* Like packet_leave, for a packet that its vport has decided. */
static __always_inline int leave_vport(context_t *ctx, const struct packet *p,
				       const struct dfw_vport_config *config, int action)
{
	const bool may_bypass = action == TC_ACT_UNSPEC && p->direction == DFW_OUT &&
				!(config->flags & VPORT_NEVER_BYPASSES) && bypass_epoch(p->now_ns);

	packet_leave(action);
	if (may_bypass)
		context_tail_call(ctx, &slow_path, DFW_PROGRAM_BYPASS);
	return action;
}

#endif
