/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_FRAME_H
#define DFW_BPF_FRAME_H

#include "bpf/guard/igmp.h"
#include "bpf/guard/spoof.h"
#include "bpf/names/dns_guard.h"
#include "bpf/own_host.h"
#include "bpf/parse/ethertype.h"
#include "bpf/parse/offload.h"
#include "bpf/parse/parse.h"
#include "bpf/track/fragment.h"
#include "bpf/track/icmp.h"

/* The steps before the flow lookup, for frames that the fast path has not parsed: parse_frame reads
 * all headers, and guard_packet runs the checks that need no flow. */

/* Is this one of the VM's own frames, which the host has sent back to it? A bridge port in hairpin
 * mode does so when the VM connects to an address that is forwarded to itself. Such a frame leaves
 * by the device on which it arrived. That test fails on a macvtap, where all frames for the VM
 * arrive on this device. */
static __always_inline bool is_hairpin(const context_t *ctx, const struct dfw_vport_config *config,
				       const struct ethernet *ethernet)
{
	return ctx->ingress_ifindex == ctx->ifindex && !(config->flags & DFW_VPORT_REVERSED) &&
	       !(ethernet->destination[0] & 1);
}

/* Reads the link-layer header: addresses, tag, EtherType. */
static __always_inline int parse_ethernet(context_t *ctx, struct packet *p,
					  const struct dfw_vport_config *config)
{
	struct ethernet ethernet;
	bool tagged;
	__u16 vlan;

	if (!context_load(ctx, 0, &ethernet, sizeof(ethernet)))
		return DFW_REASON_TRUNCATED;
	__builtin_memcpy(p->headers.source_mac, ethernet.source, sizeof(p->headers.source_mac));
	p->headers.l3_offset = ETHERNET_BYTES;
	p->headers.ethertype = bpf_ntohs(ethernet.type);
	p->headers.bytes = context_bytes(ctx) - ETHERNET_BYTES;
	/* Clustered servers may share a multicast MAC as their own address. */
	if (ethernet.destination[0] & 1 && !vport_owns_mac(config, ethernet.destination))
		p->flags |= PACKET_LINK_CAST;
	tagged = context_tag(ctx, &vlan);
	if (p->headers.ethertype == ETH_P_8021Q) {
		struct vlan_tag tag;

		if (tagged)
			return DFW_REASON_VLAN; /* QinQ */
		if (!context_load(ctx, ETHERNET_BYTES, &tag, sizeof(tag)))
			return DFW_REASON_TRUNCATED;
		vlan = bpf_ntohs(tag.tci) & VLAN_VID_MASK;
		p->headers.ethertype = bpf_ntohs(tag.type);
		p->headers.l3_offset += VLAN_BYTES;
	}
	if (p->headers.ethertype == ETH_P_8021Q || p->headers.ethertype == ETH_P_8021AD ||
	    p->headers.ethertype == ETH_P_QINQ1)
		return DFW_REASON_VLAN;
	/* VLAN 0 is a priority, not a VLAN: the frame is judged as if untagged. */
	p->key.vlan = vlan;
	if (vlan && !vport_owns_vlan(config, vlan))
		return DFW_REASON_VLAN;

	if (p->direction == DFW_OUT) {
		if (ethernet.source[0] & 1 ||
		    (config->nr_macs && config->profile.flags & DFW_PROFILE_GUARD_MAC &&
		     !vm_owns_mac(config, ethernet.source, p->bank)))
			return DFW_REASON_SOURCE_MAC;
	} else if (config->nr_macs && config->profile.flags & DFW_PROFILE_GUARD_MAC) {
		if (vport_owns_mac(config, ethernet.source) &&
		    !vport_shares_mac(config, ethernet.source) &&
		    !is_hairpin(ctx, config, &ethernet)) {
			/* The VM of a held vport may well run on another host. */
			if (config->flags & DFW_VPORT_HELD)
				return DFW_REASON_MOVING;
			return DFW_REASON_OWN_MAC;
		}
		if (!(ethernet.destination[0] & 1) &&
		    !vm_owns_mac(config, ethernet.destination, p->bank))
			return DFW_REASON_DESTINATION_MAC;
	}
	return VERDICT_PASS;
}

/* Puts the transport ports into the flow's key. */
static __always_inline void key_ports(struct packet *p)
{
	/* An echo returns with its ports unswapped, and must find the same flow. */
	if (is_bfd_echo(p)) {
		p->key.local_port = BFD_ECHO_PORT;
		p->key.remote_port = BFD_ECHO_PORT;
		return;
	}
	switch (p->key.protocol) {
	case PROTOCOL_TCP:
	case PROTOCOL_UDP:
	case PROTOCOL_SCTP:
		if (p->direction == DFW_OUT) {
			p->key.local_port = p->headers.source_port;
			p->key.remote_port = p->headers.destination_port;
		} else {
			p->key.local_port = p->headers.destination_port;
			p->key.remote_port = p->headers.source_port;
		}
	}
}

/* Decides ICMP that has no flow, and builds the key of a query. UNDECIDED: look up the flow. */
static __always_inline int decide_icmp(context_t *ctx, struct packet *p)
{
	enum icmp_kind kind;
	__u8 request;
	int result;

	if (p->flags & PACKET_V6) {
		p->key.remote_port = p->headers.icmp_type;
		result = spoof_nd(ctx, p);
		if (result != VERDICT_UNDECIDED)
			return result;
	}
	kind = icmp_kind(p->flags & PACKET_V6, p->headers.icmp_type, &request);
	switch (kind) {
	case ICMP_KIND_NEVER:
		return DFW_REASON_ICMP_TYPE;
	case ICMP_KIND_ERROR:
		if (p->flags & PACKET_FRAGMENT_FIRST)
			return DFW_REASON_ICMP_ERROR;
		result = icmp_error(ctx, p);
		return result == VERDICT_PASS ? VERDICT_UNDECIDED : result;
	default:
		if (kind == ICMP_KIND_REPLY)
			p->flags |= PACKET_REPLY;
		icmp_key(&p->key, p->direction, kind, request, p->headers.source_port);
		return VERDICT_UNDECIDED;
	}
}

/* A vport without a policy passes only address configuration, if its profile allows that. */
static __always_inline int decide_unready(context_t *ctx, struct packet *p)
{
	int result = VERDICT_UNDECIDED;

	if (p->key.protocol == PROTOCOL_ICMP6)
		result = spoof_nd(ctx, p);
	else if (p->key.protocol == PROTOCOL_UDP && !dhcp_server_speaks(p))
		result = flow_may_begin(ctx, p);
	return result == VERDICT_UNDECIDED ? DFW_REASON_NOT_READY : result;
}

/* May a vport that is held for a migration pass packets? Its VM may arrive before the old host's
 * last flow updates do. */
static __always_inline bool vm_has_come(struct packet *p, const struct dfw_vport_config *config)
{
	if (p->direction == DFW_OUT)
		event_seen(p);
	return config->flags & DFW_VPORT_COPIED && vport_was_seen(p->slot);
}

static __always_inline int decide_non_ip(context_t *ctx, struct packet *p,
					 const struct dfw_vport_config *config)
{
	if (!offload_ok(ctx, p, config))
		return DFW_REASON_OFFLOAD;
	if (p->headers.ethertype == ETH_P_ARP || p->headers.ethertype == ETH_P_RARP)
		return spoof_arp(ctx, p);
	return decide_ethertype(ctx, p);
}

/* Parses the packet's headers, of which the link layer's has `link_bytes`. Returns UNDECIDED or a
 * final result. */
DFW_STEP int parse_headers(context_t *ctx, struct packet *p, int link_bytes)
{
	struct dfw_vport_config *config;
	bool held;
	int result;

	if (!p)
		return DFW_REASON_INTERNAL;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return DFW_REASON_INTERNAL;
	if (likely(link_bytes == ETHERNET_BYTES))
		result = parse_ethernet(ctx, p, config);
	else
		result = parse_without_ethernet(ctx, p, link_bytes);
	if (result)
		return result;
	held = config->flags & DFW_VPORT_HELD && !vm_has_come(p, config);
	switch (p->headers.ethertype) {
	case ETH_P_IP:
		result = parse_ip4(ctx, p, config->profile.flags);
		break;
	case ETH_P_IPV6:
		result = parse_ip6(ctx, p);
		break;
	default:
		return held ? DFW_REASON_MOVING : decide_non_ip(ctx, p, config);
	}
	/* A held vport drops only after parsing, so that the drop's report has the addresses. */
	if (held)
		return DFW_REASON_MOVING;
	if (result)
		return result;
	if (p->flags & PACKET_FRAGMENT_HEADER) {
		result = fragment_sane(p);
		if (result)
			return result;
	}
	if (!(p->flags & PACKET_FRAGMENT_LATER)) {
		result = parse_transport(ctx, p, config->profile.flags);
		if (result)
			return result;
	}
	if (!offload_ok(ctx, p, config))
		return DFW_REASON_OFFLOAD;
	if (p->flags & PACKET_FRAGMENT_LATER)
		return config->flags & DFW_VPORT_READY ? fragment_follow(p) : DFW_REASON_NOT_READY;
	return p->key.protocol == PROTOCOL_IGMP ? spoof_igmp(ctx, p) : VERDICT_UNDECIDED;
}

/* Clears `p`, and parses the frame into it. Returns false if the frame only crosses the device and
 * does not belong to the vport. Otherwise sets p->verdict, which is UNDECIDED for an IP packet
 * whose headers are in order. */
static __always_inline bool parse_frame(context_t *ctx, struct packet *p,
					const struct dfw_vport_config *config)
{
	int owner = FRAME_OF_HOST, link_bytes = ETHERNET_BYTES;
	const struct dfw_host_device *device = NULL;

	if (unlikely(config->flags & DFW_VPORT_HOST)) {
		link_bytes = link_header_bytes(ctx);
		owner = frame_owner(ctx, p, config, link_bytes);
		device = host_device(ctx);
	}
	if (owner == FRAME_OF_OTHERS)
		return false;
	packet_clear(p);
	/* If these came last, the verifier would check the rest for each of their cases. */
	p->decision.new_device = device && p->now_ns < device->adopts_until_ns;
	p->decision.masqueraded = owner == FRAME_MASQUERADED;
	p->headers.segments = context_segments(ctx, context_gso_size(ctx), 0);
	packet_take_switches(p, config);
	p->verdict = parse_headers(ctx, p, link_bytes);
	return true;
}

/* Completes the key of a parsed IP packet, and checks what the VM may send regardless of any flow:
 * neighbour discovery, DHCP and DNS queries. Returns a verdict, or UNDECIDED. */
static __always_inline int guard_packet(context_t *ctx, struct packet *p,
					const struct dfw_vport_config *config)
{
	int verdict;

	if (!(config->flags & DFW_VPORT_READY))
		return decide_unready(ctx, p);
	key_ports(p);
	if (p->flags & PACKET_FRAGMENT_FIRST) {
		verdict = fragment_first_seen(p);
		if (verdict)
			return verdict;
	}
	if (p->key.protocol == PROTOCOL_ICMP || p->key.protocol == PROTOCOL_ICMP6)
		return decide_icmp(ctx, p);
	if (dhcp_server_speaks(p) && config->profile.flags & DFW_PROFILE_GUARD_DHCP)
		return DFW_REASON_DHCP_SERVER;
	/* A real-time kernel must not allocate later, while a DNS message is being rewritten. */
	if (packets_nest() && dns_masks(p, config) &&
	    frame_make_writable(ctx, p, LENGTH_UNCHANGED) != 0)
		return DFW_REASON_INTERNAL;
	return dns_guarded(p, config) ? dns_guard(ctx, p, config) : VERDICT_UNDECIDED;
}

#endif
