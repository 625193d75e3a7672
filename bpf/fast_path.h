/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_FAST_PATH_H
#define DFW_BPF_FAST_PATH_H

#include "bpf/classify.h"
#include "bpf/track/expect.h"
#include "bpf/track/track.h"

/*
 * The fast path handles ordinary packets, which nearly all are. Such a packet is unfragmented and
 * linear, and has at most one tag. It is TCP or UDP, without IPv4 options or IPv6 extension
 * headers. It does not begin its flow, which is alive and decided by the active revision.
 * The fast path clears, copies and calls as little as possible.
 *
 * The fast path never disagrees with the slow path. It leaves any other packet to the slow path,
 * with nothing changed. For a packet that it passes, it updates the flow and the counters exactly
 * as the slow path would. selftests/datapath/datapath_fast_path.c compares the two.
 *
 *	fast_parse	parses the headers, if they are ordinary
 *	fast_sum_ok	checks the transport checksum
 *	fast_pass	tracks and counts the packet if its flow passes it, or changes nothing
 *	fast_leave	hands the parsed headers to the slow path
 *
 * XDP has no slow path, and uses two more functions for a packet without a flow:
 *
 *	fast_judge	asks whether the rules simply drop it, or allow a challenge in a flood
 *	fast_refuse	drops or challenges it and counts it, or changes nothing
 *
 * `p` comes from packet_enter.
 *
 * A challenge is an ACK that makes the sender of a SYN prove its address.
 */

/* What the fast path's steps know of the frame. */
struct fast_path {
	const void *ip;
	const void *transport;
	const void *end;
	__u16 vlan;
	__u8 protocol;
	bool v6;
};

/* Reads a MAC of the frame as an integer, see mac_number. */
static __always_inline __u64 fast_mac(const __u8 *mac)
{
	__u64 number = 0;

	context_copy(&number, mac, 6);
	return number;
}

/* Checks the MACs like parse_ethernet, but refuses multicast, which has no connections. */
static __always_inline bool fast_macs(const struct ethernet *ethernet,
				      const struct dfw_vport_config *config, const __u32 direction)
{
	if (unlikely(ethernet->destination[0] & 1 || ethernet->source[0] & 1))
		return false;
	if (!config->nr_macs || !(config->profile.flags & DFW_PROFILE_GUARD_MAC))
		return true;
	if (likely(config->nr_macs == 1)) {
		const __u64 own = *(const __u64 *)&config->macs[0];

		return direction == DFW_OUT ? fast_mac(ethernet->source) == own
					    : fast_mac(ethernet->destination) == own &&
						      fast_mac(ethernet->source) != own;
	}
	if (direction == DFW_OUT)
		return vport_owns_number(config, fast_mac(ethernet->source));
	return vport_owns_number(config, fast_mac(ethernet->destination)) &&
	       !vport_owns_number(config, fast_mac(ethernet->source));
}

/* Parses the link header. Here and below, false means that the packet is not for the fast path. */
static __always_inline bool fast_read_link(context_t *ctx, struct fast_path *fast, struct packet *p,
					   const struct dfw_vport_config *config,
					   const __u32 direction)
{
	const void *at = context_data(ctx);
	const struct ethernet *ethernet = at;
	bool tagged = context_tag(ctx, &fast->vlan);
	__be16 type;

	fast->end = context_data_end(ctx);
	if (unlikely(at + sizeof(*ethernet) + sizeof(struct ip4) > fast->end))
		return false;
	fast->ip = at + sizeof(*ethernet);
	p->headers.l3_offset = sizeof(*ethernet);
	type = ethernet->type;
	if (unlikely(type == bpf_htons(ETH_P_8021Q))) {
		const struct vlan_tag *tag = fast->ip;

		if (tagged)
			return false;
		fast->ip += sizeof(*tag);
		p->headers.l3_offset += sizeof(*tag);
		fast->vlan = bpf_ntohs(tag->tci) & VLAN_VID_MASK;
		type = tag->type;
	}
	if (unlikely((unlikely(fast->vlan) && !vport_owns_vlan(config, fast->vlan)) ||
		     !fast_macs(ethernet, config, direction)))
		return false;
	fast->v6 = type == bpf_htons(ETH_P_IPV6);
	return likely(type == bpf_htons(ETH_P_IP)) || fast->v6;
}

/* Reads only the fields of the flow's key. */
static __always_inline bool fast_read_ip4(struct fast_path *fast, struct packet *p,
					  const __u32 direction)
{
	const struct ip4 *ip = fast->ip;

	fast->transport = fast->ip + sizeof(*ip);
	if (unlikely(fast->transport + sizeof(struct udp) > fast->end))
		return false;
	p->headers.l4_offset = p->headers.l3_offset + sizeof(*ip);
	p->flags = 0;
	fast->protocol = ip->protocol;
	addr_from_v4(&p->key.local, direction == DFW_OUT ? ip->source : ip->destination);
	addr_from_v4(&p->key.remote, direction == DFW_OUT ? ip->destination : ip->source);
	return true;
}

static __always_inline bool fast_read_ip6(struct fast_path *fast, struct packet *p,
					  const __u32 direction)
{
	const struct ip6_words *ip = fast->ip;

	fast->transport = fast->ip + sizeof(*ip);
	if (fast->transport + sizeof(struct udp) > fast->end)
		return false;
	p->headers.l4_offset = p->headers.l3_offset + sizeof(*ip);
	p->flags = PACKET_V6;
	fast->protocol = ip->next_header;
	context_copy(&p->key.local, direction == DFW_OUT ? ip->source : ip->destination,
		     sizeof(ip->source));
	context_copy(&p->key.remote, direction == DFW_OUT ? ip->destination : ip->source,
		     sizeof(ip->source));
	return true;
}

/* Reads and hashes the flow's key. */
static __always_inline bool fast_read(context_t *ctx, struct fast_path *fast, struct packet *p,
				      const struct dfw_vport_config *config, const __u32 direction)
{
	const struct udp *ports; /* TCP has its ports at the same offsets */

	if (!fast_read_link(ctx, fast, p, config, direction) ||
	    !(unlikely(fast->v6) ? fast_read_ip6(fast, p, direction)
				 : fast_read_ip4(fast, p, direction)) ||
	    (fast->protocol != PROTOCOL_UDP && fast->protocol != PROTOCOL_TCP))
		return false;
	ports = fast->transport;
	p->headers.source_port = bpf_ntohs(ports->source);
	p->headers.destination_port = bpf_ntohs(ports->destination);
	key_end(&p->key,
		direction == DFW_OUT ? p->headers.source_port : p->headers.destination_port,
		direction == DFW_OUT ? p->headers.destination_port : p->headers.source_port,
		fast->vlan, fast->protocol);
	p->hash = flow_hash(&p->key);
	return true;
}

/* Like ip4_is_plain, and sets p->headers.bytes. */
static __always_inline bool fast_check_ip4(const struct ip4 *ip, struct packet *p)
{
	if (unlikely(!ip4_is_plain(ip)))
		return false;
	p->headers.bytes = bpf_ntohs(ip->total_bytes);
	return p->headers.bytes >= sizeof(*ip);
}

/* Is this a valid IPv6 header? Sets p->headers.bytes. */
static __always_inline bool fast_check_ip6(const struct ip6_words *ip, struct packet *p)
{
	const __be32 version = bpf_htonl(6U << 28), version_mask = bpf_htonl(15U << 28);

	p->headers.bytes = bpf_ntohs(ip->payload_bytes) + sizeof(*ip);
	return (ip->version_class_flow & version_mask) == version && ip->payload_bytes &&
	       !addr_v4(&p->key.local) && !addr_v4(&p->key.remote);
}

static __always_inline bool fast_check_tcp(context_t *ctx, const struct fast_path *fast,
					   struct packet *p)
{
	const struct tcp *tcp = fast->transport;
	__u32 header_bytes;

	if (unlikely(fast->transport + sizeof(*tcp) > fast->end))
		return false;
	header_bytes = (tcp->offset >> 4) * 4;
	if (header_bytes < sizeof(*tcp) || header_bytes > p->headers.l4_bytes || !tcp->source ||
	    !tcp->destination || !tcp_flags_possible(tcp->flags))
		return false;
	p->headers.tcp_seq = bpf_ntohl(tcp->seq);
	p->headers.tcp_ack = bpf_ntohl(tcp->ack);
	p->headers.tcp_window = bpf_ntohs(tcp->window);
	p->headers.tcp_flags = tcp->flags & 0x3f;
	p->headers.tcp_header_bytes = header_bytes;
	p->headers.segments =
		context_segments(ctx, context_gso_size(ctx), p->headers.l4_bytes - header_bytes);
	return true;
}

static __always_inline bool fast_check_udp(context_t *ctx, const struct fast_path *fast,
					   struct packet *p, const struct dfw_vport_config *config)
{
	const struct udp *udp = fast->transport;
	__u32 bytes = bpf_ntohs(udp->bytes), gso_size = context_gso_size(ctx);

	if (unlikely(!udp->destination || bytes < sizeof(*udp) ||
		     p->headers.l4_bytes < sizeof(*udp) ||
		     (!udp->checksum && fast->v6 && !udp6_may_be_unsummed(config->profile.flags))))
		return false;
	if (is_bfd_echo(p)) /* BFD echoes need a special flow key, see key_ports */
		return false;
	if (likely(!gso_size)) {
		if (unlikely(bytes > p->headers.l4_bytes))
			return false;
		p->headers.l4_bytes = bytes;
	}
	p->headers.segments = context_segments(ctx, gso_size, p->headers.l4_bytes - sizeof(*udp));
	return true;
}

/* Validates the fields that fast_read has skipped. */
static __always_inline bool fast_check(context_t *ctx, const struct fast_path *fast,
				       struct packet *p, const struct dfw_vport_config *config)
{
	if (unlikely(!(unlikely(fast->v6) ? fast_check_ip6(fast->ip, p)
					  : fast_check_ip4(fast->ip, p)) ||
		     p->headers.l3_offset + p->headers.bytes > context_bytes(ctx)))
		return false;
	p->headers.l4_bytes = p->headers.l3_offset + p->headers.bytes - p->headers.l4_offset;
	return fast->protocol == PROTOCOL_TCP ? fast_check_tcp(ctx, fast, p)
					      : fast_check_udp(ctx, fast, p, config);
}

/* Parses the frame's headers. On false, the header fields of `p` are undefined. */
static __always_inline bool fast_parse(context_t *ctx, struct fast_path *fast, struct packet *p,
				       const struct dfw_vport_config *config, const __u32 direction)
{
	return fast_read(ctx, fast, p, config, direction) && fast_check(ctx, fast, p, config);
}

/* Is the transport checksum right, or not required? `summed` is the frame's context_ip_summed. */
static __always_inline bool fast_sum_ok(context_t *ctx, const struct fast_path *fast,
					const struct packet *p,
					const struct dfw_vport_config *config,
					enum ip_summed summed)
{
	const struct udp *udp = fast->transport;

	if (!(config->profile.flags & DFW_PROFILE_CHECKSUM))
		return true;
	/* RFC 768: 0 means no checksum. fast_check_udp has checked whether one is required. */
	if (fast->protocol == PROTOCOL_UDP && !udp->checksum)
		return true;
	if (checksum_vouched(summed))
		return true;
	return checksum_linear_ok(ctx, p->headers.l4_offset, p->headers.l4_bytes,
				  checksum_pseudo(p, p->headers.l4_bytes));
}

/* Like tcp_syn_scale. The options of Linux and of Windows need no walk. They are:
 *   MSS, SACK permitted, timestamps, NOP, scale
 *   MSS, NOP, scale, NOP, NOP, SACK permitted */
DFW_STEP int fast_syn_scale(context_t *ctx, struct packet *p)
{
	const __be32 sack_and_stamps = bpf_htonl(0x0402080a), padded_sack = bpf_htonl(0x01010402);
	const __u32 mss = 0x0204, padded_scale = 0x01030300;
	__u32 offset, bytes, scale = 0;
	__be32 words[5] __attribute__((aligned(8))) = {};

	if (!p)
		return TCP_NO_SCALE;
	offset = p->headers.l4_offset + sizeof(struct tcp);
	bytes = p->headers.tcp_header_bytes - sizeof(struct tcp);
	if (likely(bytes == 20 && context_load(ctx, offset, words, 20) &&
		   words[1] == sack_and_stamps))
		scale = bpf_ntohl(words[4]);
	else if (bytes == 12 && context_load(ctx, offset, words, 12) && words[2] == padded_sack)
		scale = bpf_ntohl(words[1]);
	scale -= padded_scale;
	if (likely(scale <= TCP_MAX_SCALE && bpf_ntohl(words[0]) >> 16 == mss))
		return scale;
	return tcp_syn_scale(ctx, p);
}

/* May an existing flow pass the packet on the fast path? */
static __always_inline bool fast_may_pass(const struct packet *p, const __u32 direction)
{
	if (unlikely(packet_is_syn(p)))
		return false;
	return direction == DFW_IN || likely(!dhcp_server_speaks(p));
}

/* Like fast_track, for a TCP segment. */
static __always_inline bool fast_track_tcp(const struct packet *p, struct dfw_flow *flow,
					   __u32 from)
{
	const __u8 leg_flags = flow->leg_flags[DFW_ORIG] | flow->leg_flags[DFW_REPLY];
	struct tcp_segment segment;

	if (unlikely(flow->state == DFW_FLOW_TCP_CLOSED ||
		     leg_flags & (DFW_LEG_RESYNC | DFW_LEG_LINE)))
		return false;
	packet_segment(p, &segment);
	if (unlikely(flow->state == DFW_FLOW_TCP_SYN_SENT || segment.flags & TCP_SYN)) {
		if (segment.flags & TCP_RST || !tcp_answers_syn(flow, &segment, from))
			return false;
		tcp_take_answer(flow, &segment);
		return true;
	}
	segment.flags &= ~TCP_SYN; /* lets the compiler leave out the handshake */
	return tcp_track(flow, &segment, from) == TCP_PASS;
}

/* Does the packet of a half-open flow need nothing but tracking? An event would need more of its
 * headers, and the host's vport must tell its own packets from those that it forwards. */
static __always_inline bool fast_may_confirm(struct packet *p, const struct dfw_flow *flow,
					     const struct dfw_vport_config *config)
{
	return !(config->flags & DFW_VPORT_HOST) && !flow_helper(flow) &&
	       !event_heard(DFW_EVENT_FLOW_CONFIRMED) && spoof_groups(p, config) == VERDICT_PASS;
}

/* Tracks the packet and returns true if the locked flow passes it. */
static __always_inline bool fast_track(struct packet *p, struct dfw_flow *flow,
				       const struct dfw_vport_config *config, __u32 from)
{
	if (unlikely(!flow_stamped(p, flow) || flow_expired(config, flow, p->now_ns)))
		return false;
	/* Only the slow path can filter a DNS query, or steer a packet. The outer test lets vports
	 * without these features skip both checks. */
	if (unlikely(config->flags & (DNS_GUARD_FLAGS | DFW_VPORT_STEERED)) &&
	    (dns_guarded(p, config) ||
	     (config->flags & DFW_VPORT_STEERED && steering_of_rule(p, flow->rule))))
		return false;
	if (unlikely(dfw_flow_is_half_open(flow)) && !fast_may_confirm(p, flow, config))
		return false;
	if (p->key.protocol == PROTOCOL_TCP)
		return fast_track_tcp(p, flow, from);
	/* The slow path reads the messages of SIP and DNS. */
	if (unlikely(flow_helper(flow) == DFW_HELPER_SIP || flow_helper(flow) == DFW_HELPER_DNS))
		return false;
	udp_track(flow, from, p->now_ns);
	return true;
}

/* Lets the packet pass, if its flow does. False: the slow path must decide it. */
static __always_inline bool fast_pass(context_t *ctx, struct packet *p, struct dfw_flow *flow,
				      const struct dfw_vport_config *config, const __u32 direction)
{
	__u32 from, initiator, rule_slot, before;
	bool has_news;

	if (p->key.protocol == PROTOCOL_TCP && unlikely(p->headers.tcp_flags & TCP_SYN))
		p->headers.tcp_scale = fast_syn_scale(ctx, p);
	if (unlikely(flow_hold(p, flow) != LOCK_TAKEN))
		return false;
	before = flow->state;
	initiator = flow->initiator;
	from = direction == initiator ? DFW_ORIG : DFW_REPLY;
	if (unlikely(!fast_track(p, flow, config, from))) {
		flow_unlock(flow);
		return false;
	}
	flow->last_seen_ns = p->now_ns;
	dfw_leg_count(&flow->legs[from & 1], p->headers.segments, p->headers.bytes);
	rule_slot = flow->rule_slot;
	has_news = config->flags & (DFW_VPORT_WATCHED | DFW_VPORT_GROWING) &&
		   (!(flow->flags & DFW_FLOW_TOUCHED) || vport_grows(config));
	if (likely(flow->state == before && flow->kind == DFW_KIND_LIVE && !has_news)) {
		flow_unlock(flow);
	} else {
		p->decision.masqueraded = false; /* only the slow path can tell */
		packet_take_switches(p, config);
		/* The slow path will track the packet again, as a retransmission, and drop it. */
		if (unlikely(!track_finish(p, config, flow, from, before)))
			return false;
	}
	count_hit(vport_hits(p), p, config, initiator, rule_slot, 0);
	count_packets(vport_counters(p->slot, direction), DFW_REASON_PASSED, p->headers.segments,
		      p->headers.bytes);
	return true;
}

/* Prepares `p` for the slow path after a successful fast_parse. */
static __always_inline void fast_leave(context_t *ctx, struct packet *p)
{
	packet_clear_decision(p);
	p->headers.ethertype = p->flags & PACKET_V6 ? ETH_P_IPV6 : ETH_P_IP;
	context_load(ctx, sizeof(p->headers.source_mac), p->headers.source_mac,
		     sizeof(p->headers.source_mac));
	if (p->key.protocol == PROTOCOL_TCP)
		p->headers.tcp_scale =
			p->headers.tcp_flags & TCP_SYN ? fast_syn_scale(ctx, p) : TCP_NO_SCALE;
}

/* The rules' answer for a packet without a flow. */
struct fast_ruling {
	const struct dfw_rule_info *info;
	__u16 slot;
	/* The reason to drop. SYN_CHALLENGE: challenge if due. PASSED: needs the slow path. */
	__u16 reason;
};

static __always_inline __u16 fast_reason(const struct packet *p, const struct dfw_rule_info *info)
{
	if (info->flags & DFW_RULE_LOG)
		return DFW_REASON_PASSED;
	if (info->action == DFW_ACTION_DROP)
		return info->flags & DFW_RULE_DEFAULT ? DFW_REASON_DEFAULT : DFW_REASON_RULE;
	if (info->action == DFW_ACTION_ALLOW && !(info->flags & DFW_RULE_STATELESS) &&
	    p->key.protocol == PROTOCOL_TCP)
		return DFW_REASON_SYN_CHALLENGE;
	return DFW_REASON_PASSED;
}

/* Evaluates the rules for a packet without a flow. Changes no flow or counter. */
static __always_inline struct fast_ruling fast_judge(context_t *ctx, struct packet *p,
						     const struct dfw_vport_config *config)
{
	struct fast_ruling ruling = {.reason = DFW_REASON_PASSED};
	__u32 ruleset = config->ruleset[p->direction & 1];
	bool own;
	int slot;

	/* The slow path may learn an address from DHCP, and drops TCP other than a SYN for reasons
	 * of its own. */
	if (p->key.protocol == PROTOCOL_UDP
		    ? dhcp_ports(p)
		    : (p->headers.tcp_flags & (TCP_SYN | TCP_ACK | TCP_RST)) != TCP_SYN)
		return ruling;
	if (config->flags & (DFW_VPORT_NAMES | DFW_VPORT_STAGED_POLICY | DFW_VPORT_MONITOR))
		return ruling;
	if (config->next_sibling && p->key.protocol == PROTOCOL_UDP)
		return ruling;
	own = local_is_own(p, config);
	/* The slow path lets dfwd ask the VM whether the address is its own (claim_called). */
	if (!own && vport_learns(config) && !vport_only_observes(config))
		return ruling;
	packet_read_fields(ctx, p);
	slot = classify(p, ruleset, own);
	ruling.info = slot < 0 ? NULL : rule_info(ruleset, slot);
	if (!ruling.info)
		return ruling;
	ruling.slot = slot;
	ruling.reason = fast_reason(p, ruling.info);
	return ruling;
}

/* Refuses the packet for the ruling's reason, which must not be PASSED. It does so only if the slow
 * path would, with no other effect than counters and rate-limited events. For SYN_CHALLENGE it sets
 * p->decision.challenge. On false nothing has changed. */
static __always_inline bool fast_refuse(context_t *ctx, struct packet *p,
					const struct dfw_vport_config *config,
					const struct fast_ruling *ruling)
{
	if (packet_flow(p) || (config->flags & DFW_VPORT_EXPECTS && expected(p, config)) ||
	    flow_may_begin(ctx, p) != VERDICT_UNDECIDED ||
	    (ruling->reason == DFW_REASON_SYN_CHALLENGE && !challenge_due(p, config, true)))
		return false;
	if (ruling->reason == DFW_REASON_SYN_CHALLENGE) {
		__u32 challenge = p->decision.challenge;

		fast_leave(ctx, p);
		if (p->headers.tcp_signed) /* may pass without a challenge, see challenge_due */
			return false;
		p->decision.challenge = challenge;
	}
	p->decision.rule_slot = ruling->slot;
	p->decision.rule_direction = p->direction;
	p->decision.new_flows = 0;
	p->decision.would_drop = DFW_REASON_PASSED;
	count_rule(p, config);
	p->headers.ethertype = p->flags & PACKET_V6 ? ETH_P_IPV6 : ETH_P_IP;
	p->decision.rule = ruling->info->id;
	p->decision.action = ruling->info->action;
	event_decision(ctx, p, DFW_EVENT_DROP, ruling->reason);
	count_reason(p, ruling->reason);
	return true;
}

#endif
