/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_OWN_HOST_H
#define DFW_BPF_OWN_HOST_H

#include <dfw/own_host.h>

#include "parse.h"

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

/* Reads the address at the host's end of an IP frame. */
static __always_inline bool host_end(context_t *ctx, bool v6, bool out, struct dfw_addr *address)
{
	__be32 v4;

	if (v6)
		return context_load(ctx,
				    ETHERNET_BYTES + (out ? offsetof(struct ip6, source)
							  : offsetof(struct ip6, destination)),
				    address, sizeof(*address));
	if (!context_load(ctx,
			  ETHERNET_BYTES + (out ? offsetof(struct ip4, source)
						: offsetof(struct ip4, destination)),
			  &v4, sizeof(v4)))
		return false;
	addr_from_v4(address, v4);
	return true;
}

/* A macvtap's guest sends through the host's NIC, with a MAC of its own. */
static __always_inline bool is_guest_mac(const struct dfw_vport_config *config, const __u8 *mac)
{
	__u8 differs = 0, known = 0;

	for (int i = 0; i < 6; i++) {
		differs |= mac[i] ^ config->macs[0].bytes[i];
		known |= config->macs[0].bytes[i];
	}
	return known && differs;
}

/* Returns an enum frame_owner. It overwrites the packet's key. */
DFW_STEP int frame_owner(context_t *ctx, struct packet *p, const struct dfw_vport_config *config)
{
	struct ethernet ethernet;
	__u16 type;
	bool v6;

	if (!p || !config || !context_load(ctx, 0, &ethernet, sizeof(ethernet)))
		return FRAME_OF_HOST;
	/* A VLAN has a device of its own. The stack takes any number of tags with VLAN 0. */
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
	if (!host_end(ctx, v6, p->direction == DFW_OUT, &p->key.local))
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
	return is_guest_mac(config, ethernet.source) && !vport_owns(config, &p->key.local)
		       ? FRAME_OF_OTHERS
		       : FRAME_OF_HOST;
}

#endif
