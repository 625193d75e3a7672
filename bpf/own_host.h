/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_OWN_HOST_H
#define DFW_BPF_OWN_HOST_H

#include <dfw/own_host.h>

#include "bpf/parse/parse.h"

/* The firewall for the host's own traffic (DFW_VPORT_HOST) is on a device that also carries bridged
 * and routed frames. Those pass unfiltered. They are told from the host's own before parsing, since
 * no check may drop them.
 *
 * Invariant: every frame that the host's IP stack may accept is filtered. So an incoming frame is
 * exempt only if the kernel says that it is for others, never because dfw does not know its
 * address. Netfilter can still redirect a routed packet to the host, so it gets
 * DFW_PRIORITY_ROUTED, by which an nftables rule then drops it. */

enum frame_owner {
	FRAME_OF_HOST,
	FRAME_OF_OTHERS,
	FRAME_MASQUERADED, /* forwarded with the host's address: its answers need a flow */
};

/* Reads the address at the host's end of the IP packet that begins at `offset`. */
static __always_inline bool host_end(context_t *ctx, __u32 offset, bool v6, bool out,
				     struct dfw_addr *address)
{
	__be32 v4;

	if (v6) {
		offset += out ? offsetof(struct ip6, source) : offsetof(struct ip6, destination);
		return context_load(ctx, offset, address, sizeof(*address));
	}
	offset += out ? offsetof(struct ip4, source) : offsetof(struct ip4, destination);
	if (!context_load(ctx, offset, &v4, sizeof(v4)))
		return false;
	addr_from_v4(address, v4);
	return true;
}

/* Whether the link-layer header is as long as Ethernet's. */
static __always_inline bool has_ethernet_header(context_t *ctx)
{
	return context_link_within(ctx, ETHERNET_BYTES) &&
	       !context_link_within(ctx, ETHERNET_BYTES - 1);
}

#define LINK_HEADER_MAX 128

/* Returns the length of the link-layer header: 0 on WireGuard, tun and PPP, and a multiple of 4 on
 * GRE and InfiniBand. Any other length is that of Ethernet, perhaps with VLAN tags, and gives
 * ETHERNET_BYTES. Returns -1 if the header is too long. */
DFW_STEP int link_header_bytes(context_t *ctx)
{
	if (has_ethernet_header(ctx))
		return ETHERNET_BYTES;
	for (__u32 bytes = 0; bytes <= LINK_HEADER_MAX; bytes += 2)
		if (context_link_within(ctx, bytes))
			return bytes % 4 ? ETHERNET_BYTES : bytes;
	return -1;
}

static __always_inline const struct dfw_host_device *host_device(const context_t *ctx)
{
	const __u32 ifindex = ctx->ifindex;

	return bpf_map_lookup_elem(&host_devices, &ifindex);
}

/* A macvtap's guest sends through the host's NIC, with a MAC of its own. */
static __always_inline bool is_guest_mac(const context_t *ctx,
					 const struct dfw_vport_config *config, const __u8 *mac)
{
	const struct dfw_host_device *device = host_device(ctx);
	__u8 own[6], differs = 0, known = 0;

	__builtin_memcpy(own, config->macs[0].bytes, sizeof(own));
	if (device)
		__builtin_memcpy(own, device->mac, sizeof(own));
	for (int i = 0; i < 6; i++) {
		differs |= mac[i] ^ own[i];
		known |= own[i];
	}
	return known && differs;
}

/* Returns an enum frame_owner. `link_bytes` is the result of link_header_bytes(). It overwrites the
 * packet's key. */
DFW_STEP int frame_owner(context_t *ctx, struct packet *p, const struct dfw_vport_config *config,
			 int link_bytes)
{
	struct ethernet ethernet = {.type = ctx->protocol};
	__u16 type;
	bool v6;

	if (!p || !config)
		return FRAME_OF_HOST;
	if (link_bytes == ETHERNET_BYTES && !context_load(ctx, 0, &ethernet, sizeof(ethernet)))
		return FRAME_OF_HOST;
	/* A tagged frame belongs to its VLAN's device, not to this one. VLAN 0 is the exception:
	 * the stack strips any number of such tags and accepts the frame here. */
	if (ctx->vlan_present && ctx->vlan_tci & VLAN_VID_MASK)
		return FRAME_OF_OTHERS;
	if (p->direction == DFW_IN && context_for_others(ctx))
		return FRAME_OF_OTHERS;
	type = bpf_ntohs(ethernet.type);
	if (p->direction == DFW_IN && (type == ETH_P_8021Q || type == ETH_P_8021AD))
		return FRAME_OF_HOST;
	if (type != ETH_P_IP && type != ETH_P_IPV6)
		return FRAME_OF_OTHERS;
	v6 = type == ETH_P_IPV6;
	if (link_bytes < 0 ||
	    !host_end(ctx, link_bytes, v6, p->direction == DFW_OUT, &p->key.local))
		return FRAME_OF_HOST;
	if (p->direction == DFW_IN) {
		/* Multicast, broadcast and 0.0.0.0/8 match a default route, but are delivered to
		 * the host. */
		if (ethernet.destination[0] & 1 || addr_multicast(&p->key.local) ||
		    (!v6 && (p->key.local.bytes[12] == 0 || p->key.local.bytes[12] == 255)))
			return FRAME_OF_HOST;
		if (vport_owns(config, &p->key.local) || !context_is_routed(ctx, v6, &p->key.local))
			return FRAME_OF_HOST;
		if (!dfw_vport_monitors(config, p->now_ns))
			ctx->priority = DFW_PRIORITY_ROUTED;
		return FRAME_OF_OTHERS;
	}
	if (ctx->ingress_ifindex)
		return vport_owns(config, &p->key.local) ? FRAME_MASQUERADED : FRAME_OF_OTHERS;
	if (link_bytes != ETHERNET_BYTES || vport_owns(config, &p->key.local))
		return FRAME_OF_HOST;
	return is_guest_mac(ctx, config, ethernet.source) ? FRAME_OF_OTHERS : FRAME_OF_HOST;
}

/* Replaces the Ethernet parser on other devices. Returns PASS or a reason to drop. */
static __always_inline int parse_without_ethernet(context_t *ctx, struct packet *p, int link_bytes)
{
	p->headers.no_ethernet = true;
	if (link_bytes < 0)
		return DFW_REASON_TRUNCATED;
	p->headers.l3_offset = link_bytes;
	p->headers.ethertype = bpf_ntohs(ctx->protocol);
	p->headers.bytes = context_bytes(ctx) - link_bytes;
	return VERDICT_PASS;
}

#endif
