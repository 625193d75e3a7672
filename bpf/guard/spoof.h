/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_SPOOF_H
#define DFW_BPF_SPOOF_H

#include "bpf/guard/claim.h"
#include "bpf/guard/macs.h"
#include "bpf/parse/parse.h"
#include "bpf/verdict.h"

/* SpoofGuard: checks which addresses a packet may use or announce. Nothing here makes a flow.
 *
 * A learning vport also gains addresses at run time: the VM claims one by using it, and gets it if
 * probes show that it is free (claim.h). */

enum icmp6_type {
	ICMP6_MLD_QUERY = 130,
	ICMP6_MLD_REPORT = 131,
	ICMP6_MLD_DONE = 132,
	ICMP6_ROUTER_SOLICITATION = 133,
	ICMP6_ROUTER_ADVERTISEMENT = 134,
	ICMP6_NEIGHBOUR_SOLICITATION = 135,
	ICMP6_NEIGHBOUR_ADVERTISEMENT = 136,
	ICMP6_REDIRECT = 137,
	ICMP6_MLD2_REPORT = 143,
};

static __always_inline bool icmp6_is_mld(__u8 type)
{
	return (type >= ICMP6_MLD_QUERY && type <= ICMP6_MLD_DONE) || type == ICMP6_MLD2_REPORT;
}

/* 240.0.0.0/4 is reserved (RFC 1112 4). Networks that use it anyway set DFW_VPORT_RESERVED. */
static __always_inline bool address_reserved(const struct dfw_vport_config *config,
					     const struct dfw_addr *addr)
{
	return addr->bytes[12] >= 240 &&
	       (!(config->flags & DFW_VPORT_RESERVED) || addr_broadcast(addr));
}

/* Addresses that no packet on a wire may have (RFC 1122 3.2.1.3, RFC 1812 5.3.7, RFC 4291 2.5.2,
 * 2.5.3, 2.7). Those that look like IPv4 inside IPv6 would be taken for IPv4 here. */
static __always_inline bool address_never_source(const struct packet *p,
						 const struct dfw_vport_config *config,
						 const struct dfw_addr *addr)
{
	const __u64 *half = (const __u64 *)addr->bytes;
	const __u32 *word = (const __u32 *)addr->bytes;

	if (unlikely(p->flags & PACKET_V6))
		/* multicast; ::/96 with :: and ::1; v4-mapped */
		return addr->bytes[0] == 0xff ||
		       (half[0] == 0 && (word[2] == 0 || word[2] == bpf_htonl(0xffff)));
	return addr->bytes[12] == 0 || addr->bytes[12] == 127 || (addr->bytes[12] & 0xf0) == 224 ||
	       address_reserved(config, addr);
}

static __always_inline bool address_never_destination(const struct packet *p,
						      const struct dfw_vport_config *config,
						      const struct dfw_addr *addr)
{
	const __u64 *half = (const __u64 *)addr->bytes;
	const __u32 *word = (const __u32 *)addr->bytes;

	if (unlikely(p->flags & PACKET_V6))
		/* scopes 0 and 1 of multicast never leave a node */
		return (addr->bytes[0] == 0xff && (addr->bytes[1] & 15) < 2) ||
		       (half[0] == 0 && (word[2] == 0 || word[2] == bpf_htonl(0xffff)));
	return addr->bytes[12] == 0 || addr->bytes[12] == 127 ||
	       (!addr_broadcast(addr) && address_reserved(config, addr));
}

/* Is the VM restricted to its vport's addresses? A learning vport begins with none. */
static __always_inline bool checks_addresses(const struct dfw_vport_config *config)
{
	return (config->nr_addresses || config->profile.flags & DFW_PROFILE_LEARN) &&
	       config->profile.flags & DFW_PROFILE_GUARD_ADDRESS;
}

/* Do the vport's addresses only identify it as a peer, without a say in its own verdicts? */
static __always_inline bool ignores_own_addresses(const struct dfw_vport_config *config)
{
	return config->flags & DFW_VPORT_ONLY_LEARNED && vport_only_observes(config);
}

/* RFC 1122 3.3.6: a unicast packet must not come in a multicast or broadcast frame. */
static __always_inline bool cast_to_many(const struct packet *p,
					 const struct dfw_vport_config *config)
{
	return unlikely(p->flags & PACKET_LINK_CAST) && p->direction == DFW_IN &&
	       !addr_multicast(&p->key.local) && !ignores_own_addresses(config) &&
	       vport_owns(config, &p->key.local);
}

/* Drops unicast packets in multicast frames, and packets with a multicast or broadcast source (RFC
 * 1122 3.2.1.3), even if they match a flow. The fast path takes no multicast frames, and checks
 * only half-open flows: a flow to a multicast address is never answered, so never confirmed. */
static __always_inline int spoof_groups(struct packet *p, const struct dfw_vport_config *config)
{
	const struct dfw_addr *source = packet_source(p);

	if (cast_to_many(p, config))
		return DFW_REASON_DESTINATION_MAC;
	return addr_multicast(source) || addr_broadcast(source) ? DFW_REASON_MARTIAN : VERDICT_PASS;
}

enum dhcp_port {
	DHCP_SERVER = 67,
	DHCP_CLIENT = 68,
	DHCP6_CLIENT = 546,
	DHCP6_SERVER = 547,
};

/* Is this an acceptable broadcast of a DHCP client that has no address yet (RFC 2131 4.1)? The VM
 * may always send one, but receives those of other clients only if it may be a server or a
 * relay. */
static __always_inline bool dhcp_from_nobody(struct packet *p,
					     const struct dfw_vport_config *config)
{
	return p->key.protocol == PROTOCOL_UDP && p->headers.destination_port == DHCP_SERVER &&
	       !(p->flags & PACKET_V6) && addr_unspecified(packet_source(p)) &&
	       addr_broadcast(packet_destination(p)) &&
	       (p->direction == DFW_OUT ? p->headers.source_port == DHCP_CLIENT
					: !(config->profile.flags & DFW_PROFILE_GUARD_DHCP));
}

/* Is this a neighbour's multicast to the link's DHCP servers or multicast routers, while the
 * profile says that the VM is none? spoof_igmp() has passed IGMP queries before. */
static __always_inline bool calls_other_machines(const struct packet *p,
						 const struct dfw_vport_config *config)
{
	const __u32 flags = config->profile.flags;
	const __u16 server = p->flags & PACKET_V6 ? DHCP6_SERVER : DHCP_SERVER;

	if (likely(!(p->flags & PACKET_LINK_CAST)) || p->direction != DFW_IN ||
	    flags & DFW_PROFILE_TRANSPARENT)
		return false;
	if (p->key.protocol == PROTOCOL_IGMP)
		return p->headers.hop_limit == 1 && flags & DFW_PROFILE_ALLOW_ARP_ND &&
		       flags & DFW_PROFILE_GUARD_RA;
	return p->key.protocol == PROTOCOL_UDP && p->headers.destination_port == server &&
	       flags & DFW_PROFILE_GUARD_DHCP;
}

/* Is this IGMP or MLD from the unspecified address? A querying bridge has no address, and a VM may
 * have none yet (RFC 4541 2.1.1, RFC 3376 4.2.13, RFC 3810 5.2.13). */
static __always_inline bool membership_from_nobody(struct packet *p)
{
	if (!addr_unspecified(packet_source(p)) || !addr_multicast(packet_destination(p)))
		return false;
	return p->flags & PACKET_V6
		       ? p->key.protocol == PROTOCOL_ICMP6 && icmp6_is_mld(p->headers.icmp_type)
		       : p->key.protocol == PROTOCOL_IGMP;
}

#define BFD_ECHO_PORT 3785

/* A BFD echo is addressed to its own sender, and the neighbour forwards it back (RFC 5881 4). It
 * returns as a reply of its flow, so the VM can use a foreign address only to return an echo. */
static __always_inline bool is_bfd_echo(const struct packet *p)
{
	return unlikely(p->headers.destination_port == BFD_ECHO_PORT) &&
	       p->key.protocol == PROTOCOL_UDP && addr_equal(&p->key.local, &p->key.remote);
}

/* Checks the addresses of a packet that has no flow. */
static __always_inline int spoof_addresses(struct packet *p, const struct dfw_vport_config *config)
{
	const struct dfw_addr *source = packet_source(p), *destination = packet_destination(p);

	if (unlikely(addr_unspecified(source)) &&
	    (membership_from_nobody(p) || dhcp_from_nobody(p, config)))
		return VERDICT_PASS;
	if (unlikely(addr_equal(source, destination)) && !is_bfd_echo(p))
		return DFW_REASON_LAND;
	if (address_never_source(p, config, source) ||
	    address_never_destination(p, config, destination))
		return DFW_REASON_MARTIAN;
	if (cast_to_many(p, config))
		return DFW_REASON_DESTINATION_MAC;
	if (local_is_isolated(p, config))
		return DFW_REASON_SOURCE_ADDRESS;
	if (!checks_addresses(config))
		return VERDICT_PASS;
	if (p->direction == DFW_OUT && !vm_owns(p, config, source))
		return DFW_REASON_SOURCE_ADDRESS;
	if (p->direction == DFW_IN && vport_owns_alone(config, source))
		return DFW_REASON_OWN_ADDRESS;
	return VERDICT_PASS;
}

/* Like spoof_addresses, for a packet that may begin a flow: the VM may be claiming its source. */
static __always_inline int spoof_new_addresses(struct packet *p,
					       const struct dfw_vport_config *config)
{
	int reason = spoof_addresses(p, config);

	if (reason == VERDICT_PASS && vport_only_observes(config) && p->direction == DFW_OUT &&
	    claim_sample(p, config))
		claim(p, &p->key.local, DFW_CLAIM_SENT);
	if (reason != DFW_REASON_SOURCE_ADDRESS)
		return reason;
	if (local_is_isolated(p, config) || !claim(p, &p->key.local, DFW_CLAIM_SENT))
		return claim_reason(p, reason);
	p->flags |= PACKET_CLAIMS;
	return VERDICT_PASS;
}

/* Like spoof_addresses, for a flow: ignores the current frame's destination MAC. */
static __always_inline int spoof_flow_addresses(struct packet *p,
						const struct dfw_vport_config *config)
{
	__u16 flags = p->flags;
	int reason;

	p->flags &= ~PACKET_LINK_CAST;
	reason = spoof_addresses(p, config);
	p->flags = flags;
	return reason;
}

/* Does the local address count as the vport's own, for rules that name no local address? */
static __always_inline bool local_is_own(const struct packet *p,
					 const struct dfw_vport_config *config)
{
	if (config->nr_addresses == 0 && !(config->profile.flags & DFW_PROFILE_LEARN))
		return true;
	/* Otherwise the VM would escape its rules at each address that is not learned yet. */
	if (ignores_own_addresses(config))
		return true;
	/* A host also takes packets for the addresses of its other devices, in any frame. */
	if (config->flags & DFW_VPORT_HOST && !addr_multicast(&p->key.local))
		return true;
	if (p->direction == DFW_OUT && (!(config->profile.flags & DFW_PROFILE_GUARD_ADDRESS) ||
					addr_unspecified(&p->key.local)))
		return true;
	return p->flags & PACKET_CLAIMS || vm_owns(p, config, &p->key.local) || is_bfd_echo(p);
}

/* May the VM announce this address by ARP or ND? `proves`: no proxy sends such a frame. */
static __always_inline bool spoof_use(struct packet *p, const struct dfw_vport_config *config,
				      const struct dfw_addr *addr, bool proves)
{
	__u32 evidence;
	int owned;

	if (!checks_addresses(config) && !vport_learns(config))
		return true;
	owned = vm_owned(p, config, addr);
	if (owned & (OWNED_WITHIN | OWNED_ONCE_USED))
		proves = true;
	evidence = proves ? DFW_CLAIM_USED : DFW_CLAIM_SENT;
	if (claim_answer(p, addr, proves))
		evidence = 0;
	if (owned & (OWNED_ALONE | OWNED_TOO) || claim(p, addr, evidence))
		return true;
	/* An address within the vport's prefix is allowed anyway. It was reported to dfwd, since
	 * other vports may later share the prefix. */
	return owned & OWNED_WITHIN || vport_only_observes(config);
}

#define ARP_REQUEST  1
#define ARP_REPLY    2
#define RARP_REQUEST 3

struct arp {
	__be16 hardware;
	__be16 protocol;
	__u8 hardware_bytes;
	__u8 protocol_bytes;
	__be16 operation;
	__u8 sender_mac[6];
	__u8 sender_ip[4];
	__u8 target_mac[6];
	__u8 target_ip[4];
};

static __always_inline __be32 arp_ip(const __u8 *bytes)
{
	__be32 ip;

	__builtin_memcpy(&ip, bytes, sizeof(ip));
	return ip;
}

/* Does the sender itself have its address? A proxy only answers ordinary requests, by unicast. */
static __always_inline bool arp_proves(const struct packet *p, const struct arp *arp)
{
	return arp->operation == bpf_htons(ARP_REQUEST) || p->flags & PACKET_LINK_CAST ||
	       !arp_ip(arp->target_ip) || arp_ip(arp->target_ip) == arp_ip(arp->sender_ip);
}

/* Is this the reply to a probe that names the VM's own MAC, as those of dfwd do? */
static __always_inline bool arp_answers_itself(const struct arp *arp)
{
	return arp->operation == bpf_htons(ARP_REPLY) && !arp_ip(arp->target_ip) &&
	       mac_equal(arp->sender_mac, arp->target_mac);
}

/* ARP (RFC 826, RFC 5227) and the RARP announcement that QEMU sends for a VM that has moved. */
DFW_STEP int spoof_arp(context_t *ctx, struct packet *p)
{
	struct dfw_vport_config *config;
	struct dfw_addr sender, target;
	struct arp arp;
	bool checked, only_asks, to_neutral;

	if (!p)
		return DFW_REASON_INTERNAL;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return DFW_REASON_INTERNAL;
	if (!context_load(ctx, p->headers.l3_offset, &arp, sizeof(arp)))
		return DFW_REASON_TRUNCATED;
	if (!(config->profile.flags & DFW_PROFILE_ALLOW_ARP_ND))
		return DFW_REASON_ARP;
	if (arp.hardware != bpf_htons(1) || arp.protocol != bpf_htons(ETH_P_IP) ||
	    arp.hardware_bytes != 6 || arp.protocol_bytes != 4)
		return DFW_REASON_ARP;
	checked = config->nr_macs && config->profile.flags & DFW_PROFILE_GUARD_MAC;
	addr_from_v4(&sender, arp_ip(arp.sender_ip));
	addr_from_v4(&target, arp_ip(arp.target_ip));
	only_asks =
		addr_unspecified(&sender) || arp_ip(arp.sender_ip) == bpf_htonl(DFW_NEUTRAL_IP4);
	to_neutral = arp_ip(arp.target_ip) == bpf_htonl(DFW_NEUTRAL_IP4);

	if (p->headers.ethertype == ETH_P_RARP) {
		if (arp.operation != bpf_htons(RARP_REQUEST))
			return DFW_REASON_ARP;
		if (p->direction == DFW_IN)
			return mac_equal(arp.sender_mac, arp.target_mac) ? DFW_REASON_FOR_OTHERS
									 : DFW_REASON_ARP;
		if (checked && (!vport_owns_mac(config, arp.sender_mac) ||
				!vport_owns_mac(config, arp.target_mac)))
			return DFW_REASON_ARP_SPOOF;
		/* QEMU's announcement has no address. Any other must name the VM's own. */
		if (checks_addresses(config) &&
		    ((!addr_unspecified(&sender) && !vport_owns(config, &sender)) ||
		     (!addr_unspecified(&target) && !vport_owns(config, &target))))
			return DFW_REASON_ARP_SPOOF;
		return VERDICT_PASS;
	}

	if (arp.operation != bpf_htons(ARP_REQUEST) && arp.operation != bpf_htons(ARP_REPLY))
		return DFW_REASON_ARP;
	/* The sender's address and MAC must be unicast, except for a server cluster's MAC. */
	if (!mac_of_station(arp.sender_mac) || (arp.sender_ip[0] & 0xf0) == 224 ||
	    arp.sender_ip[0] == 127 || address_reserved(config, &sender))
		return DFW_REASON_ARP;
	if (p->direction == DFW_OUT) {
		if (arp.sender_mac[0] & 1 && !vport_owns_mac(config, arp.sender_mac))
			return DFW_REASON_ARP;
		if (checked && !vm_owns_mac(config, arp.sender_mac, p->bank))
			return DFW_REASON_ARP_SPOOF;
		/* A probe (RFC 5227 2.1.1) has no sender address and asks whether the target is
		 * free. It claims nothing: the VM may learn that another host has the address. */
		if (only_asks) {
			if (vport_only_observes(config) && !vport_owns(config, &target))
				claim(p, &target, DFW_CLAIM_ASKED);
			if (!checks_addresses(config))
				return VERDICT_PASS;
			if (arp.operation != bpf_htons(ARP_REQUEST))
				return DFW_REASON_ARP_SPOOF;
			if (vport_owns(config, &target))
				return VERDICT_PASS;
			if (!vport_may_claim(config, &target))
				return DFW_REASON_ARP_SPOOF;
			claim(p, &target, DFW_CLAIM_ASKED);
			return VERDICT_PASS;
		}
		if (vport_learns(config) && arp_answers_itself(&arp)) {
			claim_answer(p, &sender, true);
			return DFW_REASON_FOR_OTHERS;
		}
		if (spoof_use(p, config, &sender, arp_proves(p, &arp)))
			return VERDICT_PASS;
		/* It is no spoofing to answer dfwd. */
		if (vport_learns(config) && to_neutral)
			return DFW_REASON_FOR_OTHERS;
		if (arp.operation == bpf_htons(ARP_REQUEST))
			claim_solicit(p, &sender, &target);
		return claim_reason(p, DFW_REASON_ARP_SPOOF);
	}
	if (vport_learns(config)) {
		__builtin_memcpy(p->headers.source_mac, arp.sender_mac,
				 sizeof(p->headers.source_mac));
		/* A reply to the dummy source address of dfwd's probes does not prove ownership: it
		 * may be a delayed answer of proxy ARP. */
		claim_hear(p, &sender, arp_proves(p, &arp) ? DFW_CLAIM_USED : DFW_CLAIM_ANSWERED,
			   !to_neutral);
		if (p->flags & PACKET_LINK_CAST && !addr_equal(&sender, &target))
			claim_hear(p, &target, only_asks ? DFW_CLAIM_ASKED : DFW_CLAIM_SENT, false);
		if (arp.operation == bpf_htons(ARP_REQUEST) && !only_asks)
			claim_solicit(p, &target, &sender);
	}
	/* Drop ARP that impersonates the VM. Learned addresses are exempt, since the VM must see
	 * conflicts over them (RFC 5227 2.4). */
	if ((checked && vport_owns_mac(config, arp.sender_mac) &&
	     !vport_shares_mac(config, arp.sender_mac)) ||
	    (config->profile.flags & DFW_PROFILE_GUARD_ADDRESS &&
	     vport_owns_alone(config, &sender)))
		return DFW_REASON_ARP_SPOOF;
	return VERDICT_PASS;
}

#define ND_FLAG_SOLICITED 0x40
#define ND_FLAG_OVERRIDE  0x20

static __always_inline bool nd_has_flag(context_t *ctx, const struct packet *p, __u8 flag)
{
	__u8 flags = 0;

	return context_load(ctx, p->headers.l4_offset + 4, &flags, sizeof(flags)) && flags & flag;
}

#define ND_OPTION_SOURCE_LINK 1
#define ND_OPTION_TARGET_LINK 2
#define ND_MAX_OPTIONS	      32

struct nd_walk {
	context_t *ctx;
	const struct dfw_vport_config *config;
	__u32 offset;
	__u32 end;
	int reason;
	__u8 bank;
	__u8 direction;
	__u8 unspecified; /* the source address is :: */
};

/* The VM must name a MAC of its own, and other stations must not. */
static __always_inline bool nd_names_wrong_mac(const struct nd_walk *walk, const __u8 *mac)
{
	if (walk->direction == DFW_OUT)
		return !vm_owns_mac(walk->config, mac, walk->bank);
	return vport_owns_mac(walk->config, mac) && !vport_shares_mac(walk->config, mac);
}

static long nd_option(__u64 index __attribute__((unused)), void *data)
{
	struct nd_walk *walk = data;
	struct {
		__u8 type;
		__u8 words;
		__u8 link[6];
	} option;

	if (walk->offset >= walk->end) {
		walk->reason = VERDICT_PASS;
		return 1;
	}
	if (walk->offset + sizeof(option) > walk->end ||
	    context_load_bytes(walk->ctx, walk->offset, &option, sizeof(option)) < 0 ||
	    option.words == 0 || walk->offset + option.words * 8 > walk->end)
		return 1; /* RFC 4861 4.6: length 0 is discarded */
	if (option.type == ND_OPTION_SOURCE_LINK && walk->unspecified)
		return 1;
	if (option.type == ND_OPTION_SOURCE_LINK || option.type == ND_OPTION_TARGET_LINK) {
		const struct dfw_vport_config *config = walk->config;

		if (config->nr_macs && config->profile.flags & DFW_PROFILE_GUARD_MAC &&
		    nd_names_wrong_mac(walk, option.link)) {
			walk->reason = DFW_REASON_ND_SPOOF;
			return 1;
		}
	}
	walk->offset += option.words * 8;
	return 0;
}

/* Checks the format of the options and the MACs that they name. */
static __always_inline int nd_options(context_t *ctx, struct packet *p,
				      const struct dfw_vport_config *config, __u32 header,
				      bool unspecified)
{
	struct nd_walk walk = {
		.ctx = ctx,
		.config = config,
		.offset = p->headers.l4_offset + header,
		.end = p->headers.l4_offset + p->headers.l4_bytes,
		.reason = DFW_REASON_ND,
		.bank = p->bank,
		.direction = p->direction,
		.unspecified = unspecified,
	};

	bpf_loop(ND_MAX_OPTIONS + 1, nd_option, &walk, 0);
	return walk.reason;
}

/* Does the sender of an advertisement have its target? One without Override may come from a proxy
 * (RFC 4861 7.2.8), except for the subnet-router anycast address (RFC 4291 2.6.1), whose real
 * owners do not set that flag. */
static __always_inline bool nd_proves(context_t *ctx, const struct packet *p,
				      const struct dfw_addr *target)
{
	return nd_has_flag(ctx, p, ND_FLAG_OVERRIDE) || !addr_half(target, 1);
}

/* Records a neighbour advertisement to the VM as evidence that its target is in use. */
static __always_inline void nd_hear(context_t *ctx, struct packet *p, const struct dfw_addr *target)
{
	__u8 option[8];

	if (!nd_proves(ctx, p, target))
		return;
	if (p->headers.l4_bytes >= 32 &&
	    context_load(ctx, p->headers.l4_offset + 24, option, sizeof(option)) &&
	    option[0] == ND_OPTION_TARGET_LINK)
		__builtin_memcpy(p->headers.source_mac, option + 2, sizeof(p->headers.source_mac));
	claim_hear(p, target, DFW_CLAIM_USED, true);
}

/* Is this a neighbour solicitation from dfw's dummy address, which asserts no ownership? */
static __always_inline bool nd_only_asks(const struct packet *p, const struct dfw_addr *source)
{
	return p->headers.icmp_type == ICMP6_NEIGHBOUR_SOLICITATION &&
	       addr_half(source, 0) == DFW_NEUTRAL_IP6_HIGH &&
	       addr_half(source, 1) == DFW_NEUTRAL_IP6_LOW;
}

/* Reports a solicitation to the VM that comes from a learned address, or asks all stations for
 * one. */
static __always_inline void nd_hear_solicitation(struct packet *p, const struct dfw_addr *target)
{
	const struct dfw_addr *source = &p->key.remote;
	const bool only_asks = addr_unspecified(source) || nd_only_asks(p, source);

	if (!claim_hear(p, source, DFW_CLAIM_USED, true) && p->flags & PACKET_LINK_CAST)
		claim_hear(p, target, only_asks ? DFW_CLAIM_ASKED : DFW_CLAIM_SENT, false);
	if (!only_asks)
		claim_solicit(p, target, source);
}

/* Checks neighbour discovery and MLD. RFC 4861 6.1 and 7.1 require hop limit 255, code 0 and no
 * empty option. RFC 6980 forbids fragments. UNDECIDED: the rules decide. */
DFW_STEP int spoof_nd(context_t *ctx, struct packet *p)
{
	const struct dfw_addr *source, *destination;
	struct dfw_vport_config *config;
	struct dfw_addr target = {};
	bool checked, unspecified;
	__u32 header = 8;

	if (!p)
		return DFW_REASON_INTERNAL;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return DFW_REASON_INTERNAL;
	source = packet_source(p);
	destination = packet_destination(p);
	checked = checks_addresses(config);
	unspecified = addr_unspecified(source);

	switch (p->headers.icmp_type) {
	case ICMP6_MLD_QUERY:
	case ICMP6_MLD_REPORT:
	case ICMP6_MLD_DONE:
	case ICMP6_MLD2_REPORT:
		/* RFC 3810 5: hop limit 1, a Router Alert, a link-local or no source. */
		if (p->headers.hop_limit != 1 || !(p->flags & PACKET_ROUTER_ALERT) ||
		    p->flags & PACKET_FRAGMENT_HEADER || addr_equal(source, destination))
			return DFW_REASON_ND;
		if (!(config->profile.flags & DFW_PROFILE_ALLOW_ARP_ND))
			return VERDICT_UNDECIDED;
		if (p->direction == DFW_IN) {
			/* Only routers need reports, whose source may be unspecified. */
			if (p->headers.icmp_type != ICMP6_MLD_QUERY &&
			    config->profile.flags & DFW_PROFILE_GUARD_RA)
				return DFW_REASON_FOR_OTHERS;
			if (p->headers.icmp_type != ICMP6_MLD_QUERY && unspecified)
				return VERDICT_PASS;
			return addr_link_local(source) && !vport_owns(config, source)
				       ? VERDICT_PASS
				       : DFW_REASON_ND;
		}
		if (p->headers.icmp_type == ICMP6_MLD_QUERY)
			return config->profile.flags & DFW_PROFILE_GUARD_RA
				       ? DFW_REASON_ROUTER_ADVERTISEMENT
				       : VERDICT_PASS;
		if (!unspecified && !addr_link_local(source))
			return DFW_REASON_ND;
		if (unspecified || spoof_use(p, config, source, true))
			return VERDICT_PASS;
		return claim_reason(p, DFW_REASON_ND_SPOOF);
	case ICMP6_NEIGHBOUR_SOLICITATION:
	case ICMP6_NEIGHBOUR_ADVERTISEMENT:
		header = 24;
		break;
	case ICMP6_ROUTER_ADVERTISEMENT:
		header = 16;
		break;
	case ICMP6_ROUTER_SOLICITATION:
		break;
	case ICMP6_REDIRECT: /* could divert a victim's traffic (RFC 4890 4.3.5) */
		return DFW_REASON_ND;
	default:
		return VERDICT_UNDECIDED;
	}

	if (p->headers.hop_limit != 255 || p->headers.icmp_code || p->headers.l4_bytes < header ||
	    p->flags & PACKET_FRAGMENT_HEADER || addr_equal(source, destination) ||
	    source->bytes[0] == 0xff)
		return DFW_REASON_ND;
	if (!(config->profile.flags & DFW_PROFILE_ALLOW_ARP_ND))
		return DFW_REASON_ND;
	if (header == 24) {
		if (!context_load(ctx, p->headers.l4_offset + 8, &target, sizeof(target)))
			return DFW_REASON_ND;
		if (target.bytes[0] == 0xff)
			return DFW_REASON_ND;
	}
	/* Only duplicate detection and router solicitation may have an unspecified source (RFC 4862
	 * 5.4). They must then name no MAC. */
	if (unspecified && p->headers.icmp_type != ICMP6_NEIGHBOUR_SOLICITATION &&
	    p->headers.icmp_type != ICMP6_ROUTER_SOLICITATION)
		return DFW_REASON_ND;
	if (unspecified && p->headers.icmp_type == ICMP6_NEIGHBOUR_SOLICITATION &&
	    !addr_multicast(destination))
		return DFW_REASON_ND;

	if (p->direction == DFW_OUT && !unspecified &&
	    !(nd_only_asks(p, source) ? !checked || vport_may_claim(config, &target)
				      : spoof_use(p, config, source, true))) {
		if (p->headers.icmp_type == ICMP6_NEIGHBOUR_SOLICITATION)
			claim_solicit(p, source, &target);
		return claim_reason(p, DFW_REASON_ND_SPOOF);
	}
	/* Learned addresses are exempt, since the VM must see conflicts over them (RFC 4862
	 * 5.4.4). */
	if (checked && p->direction == DFW_IN && vport_owns_alone(config, source))
		return DFW_REASON_ND_SPOOF;

	switch (p->headers.icmp_type) {
	case ICMP6_ROUTER_ADVERTISEMENT:
		if (p->direction == DFW_OUT && config->profile.flags & DFW_PROFILE_GUARD_RA)
			return DFW_REASON_ROUTER_ADVERTISEMENT;
		if (!addr_link_local(source))
			return DFW_REASON_ND;
		break;
	case ICMP6_ROUTER_SOLICITATION:
		/* Only routers need solicitations. */
		if (p->direction == DFW_IN && config->profile.flags & DFW_PROFILE_GUARD_RA)
			return DFW_REASON_FOR_OTHERS;
		break;
	case ICMP6_NEIGHBOUR_SOLICITATION:
		if (p->direction == DFW_IN && vport_learns(config))
			nd_hear_solicitation(p, &target);
		if (vport_only_observes(config) && p->direction == DFW_OUT && unspecified &&
		    !vport_owns(config, &target))
			claim(p, &target, DFW_CLAIM_ASKED);
		if (!checked)
			break;
		/* RFC 4861 7.2.3: discard solicitations for other nodes. But a VM that probes an
		 * address must see others probing the same one (RFC 4862 5.4.3). */
		if (vport_owns(config, &target))
			break;
		if (p->direction == DFW_IN && !vport_may_claim(config, &target))
			return DFW_REASON_FOR_OTHERS;
		if (p->direction == DFW_IN || !unspecified)
			break;
		/* Duplicate detection claims nothing (RFC 4862 5.1). */
		if (!vport_may_claim(config, &target))
			return DFW_REASON_ND_SPOOF;
		claim(p, &target, DFW_CLAIM_ASKED);
		break;
	case ICMP6_NEIGHBOUR_ADVERTISEMENT:
		/* RFC 4861 7.1.2: a solicited advertisement must be unicast. */
		if (addr_multicast(destination) && nd_has_flag(ctx, p, ND_FLAG_SOLICITED))
			return DFW_REASON_ND;
		if (p->direction == DFW_OUT) {
			if (!spoof_use(p, config, &target, nd_proves(ctx, p, &target)))
				return claim_reason(p, DFW_REASON_ND_SPOOF);
			break;
		}
		if (vport_may_claim(config, &target))
			nd_hear(ctx, p, &target);
		if (checked && vport_owns_alone(config, &target))
			return DFW_REASON_ND_SPOOF;
		break;
	}
	return nd_options(ctx, p, config, header, unspecified);
}

/* A VM must not act as a DHCP server, regardless of its rules (CVE-2016-5362, RFC 7610). Clients
 * check only an answer's destination port, not its source port. */
static __always_inline bool dhcp_server_speaks(const struct packet *p)
{
	const bool v6 = p->flags & PACKET_V6;

	return p->key.protocol == PROTOCOL_UDP && p->direction == DFW_OUT &&
	       (p->headers.source_port == (v6 ? DHCP6_SERVER : DHCP_SERVER) ||
		p->headers.destination_port == (v6 ? DHCP6_CLIENT : DHCP_CLIENT));
}

/* Could this be DHCP at all? */
static __always_inline bool dhcp_ports(const struct packet *p)
{
	__u16 client = p->flags & PACKET_V6 ? DHCP6_CLIENT : DHCP_CLIENT;

	return p->headers.source_port == client || p->headers.destination_port == client;
}

/* A BOOTP reply (RFC 951 3, RFC 2131 2). */
struct bootp {
	__u8 op;
	__u8 fields[15];
	__u8 your_ip[4];
	__u8 server_ips[8];
	__u8 client_mac[6];
};

#define BOOTP_REPLY	    2
#define BOOTP_OPTIONS	    236 /* bytes before the options' magic number */
#define DHCP_OPTION_MESSAGE 53
#define DHCP_ACK	    5

/* Is this BOOTP reply for the VM's DHCP client? Normally it must name one of the VM's MACs. If
 * the vport has no MACs, or checks neither MACs nor learned addresses, it is enough that the frame
 * is unicast to the MAC that the reply names. */
static __always_inline bool dhcp_names_us(context_t *ctx, const struct packet *p,
					  const struct dfw_vport_config *config,
					  const struct bootp *bootp)
{
	struct ethernet ethernet;

	if (bootp->op != BOOTP_REPLY)
		return false;
	if (vm_owns_mac(config, bootp->client_mac, p->bank))
		return true;
	if (config->nr_macs && config->profile.flags & DFW_PROFILE_GUARD_MAC)
		return false;
	if (config->nr_macs && vport_learns(config) && !vport_only_observes(config))
		return false;
	return !(p->flags & PACKET_LINK_CAST) &&
	       context_load(ctx, 0, &ethernet, sizeof(ethernet)) &&
	       mac_equal(ethernet.destination, bootp->client_mac);
}

static __always_inline bool dhcp_acknowledges(context_t *ctx, __u32 offset)
{
	struct {
		__be32 magic;
		__u8 option[3]; /* servers put the message type first */
		__u8 next;
	} options;

	return context_load(ctx, offset + BOOTP_OPTIONS, &options, sizeof(options)) &&
	       options.magic == bpf_htonl(0x63825363) && options.option[0] == DHCP_OPTION_MESSAGE &&
	       options.option[2] == DHCP_ACK;
}

/* Is this a DHCP reply to the VM? A learning vport also reports the lease to dfwd (RFC 2131
 * 4.3.1). */
static __always_inline bool dhcp_answers_us(context_t *ctx, struct packet *p,
					    const struct dfw_vport_config *config)
{
	__u32 offset = p->headers.l4_offset + sizeof(struct udp);
	struct dfw_addr yours;
	struct bootp bootp;

	if (!context_load(ctx, offset, &bootp, sizeof(bootp)) ||
	    !dhcp_names_us(ctx, p, config, &bootp))
		return false;
	addr_from_v4(&yours, arp_ip(bootp.your_ip));
	if (vport_learns(config) && dhcp_acknowledges(ctx, offset)) {
		__builtin_memcpy(p->headers.source_mac, bootp.client_mac,
				 sizeof(p->headers.source_mac));
		claim(p, &yours, DFW_CLAIM_GIVEN);
	}
	return true;
}

enum dhcp6_message {
	DHCP6_ADVERTISE = 2,
	DHCP6_REPLY = 7,
	DHCP6_RECONFIGURE = 10,
};

#define DHCP6_OPTION_IA_NA  3
#define DHCP6_OPTION_IAADDR 5
#define DHCP6_IA_NA_BYTES   12 /* before the options within it */
#define DHCP6_VALID_AT	    20 /* the valid lifetime in an IAADDR */
#define DHCP6_HEADER_BYTES  4
#define DHCP6_MAX_OPTIONS   16

#define DHCP6_IS_LEASE (1U << 30)

/* Reads the option at `offset`. Returns the offset of the next one, or 0 after the last. For an
 * address with a valid lifetime, returns its own offset with DHCP6_IS_LEASE. As a global function,
 * this is verified once, and not for each option. */
DFW_STEP __u32 dhcp6_read_option(context_t *ctx, __u32 offset, __u32 end)
{
	const __u32 body = offset + 2 * sizeof(__be16);
	__be16 header[2];
	__be32 valid;
	__u32 next;

	if (body > end || !context_load(ctx, offset, header, sizeof(header)))
		return 0;
	if (header[0] == bpf_htons(DHCP6_OPTION_IA_NA))
		return body + DHCP6_IA_NA_BYTES;
	next = body + bpf_ntohs(header[1]);
	if (header[0] == bpf_htons(DHCP6_OPTION_IAADDR) && next <= end &&
	    next >= body + DHCP6_VALID_AT + sizeof(valid) &&
	    context_load(ctx, body + DHCP6_VALID_AT, &valid, sizeof(valid)) && valid)
		return body | DHCP6_IS_LEASE;
	return next;
}

/* Finds the first address with a valid lifetime in an IA_NA of a DHCPv6 message (RFC 8415 21.4,
 * 21.6), and returns its offset, or 0. */
static __always_inline __u32 dhcp6_find_lease(context_t *ctx, const struct packet *p)
{
	const __u32 end = p->headers.l4_offset + p->headers.l4_bytes;
	__u32 offset = p->headers.l4_offset + sizeof(struct udp) + DHCP6_HEADER_BYTES;

	for (int i = 0; i < DHCP6_MAX_OPTIONS && offset; i++) {
		offset = dhcp6_read_option(ctx, offset, end);
		if (offset & DHCP6_IS_LEASE)
			return offset & ~DHCP6_IS_LEASE;
	}
	return 0;
}

/* Reports the lease in a DHCPv6 Reply to the VM, if it has one. */
static __always_inline void dhcp6_note_lease(context_t *ctx, struct packet *p)
{
	const __u32 offset = dhcp6_find_lease(ctx, p);
	struct dfw_addr leased;

	/* An address of the form ::ffff:A would pass for IPv4. The event names the VM's MAC. */
	if (offset && context_load(ctx, offset, &leased, sizeof(leased)) && addr_half(&leased, 0) &&
	    !(p->flags & PACKET_LINK_CAST) &&
	    context_load(ctx, 0, p->headers.source_mac, sizeof(p->headers.source_mac)))
		claim(p, &leased, DFW_CLAIM_GIVEN);
}

/* DHCPv6 fixes the client's port, but not the server's source port (RFC 8415 7.2). A server that
 * accepts unicast answers from a global address (21.12). */
static __always_inline bool dhcp6_answers(context_t *ctx, struct packet *p,
					  const struct dfw_vport_config *config)
{
	__u8 type = 0;

	if (!vm_owns(p, config, &p->key.local) &&
	    !(vport_may_claim(config, &p->key.local) && probe_is_free(p, &p->key.local)))
		return false;
	if (!context_load(ctx, p->headers.l4_offset + sizeof(struct udp), &type, sizeof(type)))
		return false;
	if (type == DHCP6_REPLY && vport_learns(config))
		dhcp6_note_lease(ctx, p);
	return type == DHCP6_ADVERTISE || type == DHCP6_REPLY || type == DHCP6_RECONFIGURE;
}

/* Is this the DHCP client of the VM, or an answer to it? Judged without a rule or flow: its
 * addresses are not settled yet (RFC 2131 4.1, RFC 8415 7). A server may send its answer to the
 * address that it offers. */
static __always_inline bool dhcp_client_speaks(context_t *ctx, struct packet *p,
					       const struct dfw_vport_config *config)
{
	bool v6 = p->flags & PACKET_V6, names_us;
	__u16 client = v6 ? DHCP6_CLIENT : DHCP_CLIENT, server = v6 ? DHCP6_SERVER : DHCP_SERVER;

	if (!(config->profile.flags & DFW_PROFILE_ALLOW_DHCP) || p->flags & PACKET_FRAGMENT_HEADER)
		return false;
	if (p->direction == DFW_OUT) {
		if (p->headers.destination_port != server || p->headers.source_port != client)
			return false;
		if (!v6 && addr_unspecified(&p->key.local))
			return addr_broadcast(&p->key.remote);
		return !address_never_source(p, config, &p->key.local) &&
		       !address_never_destination(p, config, &p->key.remote) &&
		       (local_is_own(p, config) || (v6 && claim(p, &p->key.local, DFW_CLAIM_SENT)));
	}
	if (p->headers.destination_port != client ||
	    address_never_source(p, config, &p->key.remote) ||
	    vport_owns_alone(config, &p->key.remote))
		return false;
	if (v6)
		return dhcp6_answers(ctx, p, config);
	if (p->headers.source_port != server)
		return false;
	names_us = dhcp_answers_us(ctx, p, config) &&
		   (vport_learns(config) || !checks_addresses(config));
	return names_us || addr_broadcast(&p->key.local) || vport_owns(config, &p->key.local);
}

#endif
