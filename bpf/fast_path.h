/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_FAST_PATH_H
#define DFW_BPF_FAST_PATH_H

#include "classify.h"
#include "bpf/track/expect.h"
#include "bpf/track/track.h"

/*
 * The fast path handles ordinary packets, which nearly all are. Such a packet is unfragmented and
 * linear, and has at most one tag. It is TCP or UDP, without IPv4 options or IPv6 extension
 * headers. It is not a SYN, and its flow is confirmed, alive, and decided by the active revision.
 * The fast path clears, copies and calls as little as possible.
 *
 * The fast path never disagrees with the slow path. It leaves any other packet to the slow path,
 * with nothing changed. For a packet that it passes, it updates the flow and the counters exactly
 * as the slow path would. selftests/datapath/datapath_fast_path.c compares the two.
 *
 *	fast_parse	parses the headers, if they are ordinary
 *	fast_sum_ok	checks the transport checksum
 *	fast_find	looks up the flow, and changes nothing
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

/* Checks the MACs like parse_frame, but refuses multicast, which has no connections. */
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
	p->l3_offset = sizeof(*ethernet);
	type = ethernet->type;
	if (unlikely(type == bpf_htons(ETH_P_8021Q))) {
		const struct vlan_tag *tag = fast->ip;

		if (tagged)
			return false;
		fast->ip += sizeof(*tag);
		p->l3_offset += sizeof(*tag);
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
	p->l4_offset = p->l3_offset + sizeof(*ip);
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
	p->l4_offset = p->l3_offset + sizeof(*ip);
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
	p->source_port = bpf_ntohs(ports->source);
	p->destination_port = bpf_ntohs(ports->destination);
	key_end(&p->key, direction == DFW_OUT ? p->source_port : p->destination_port,
		direction == DFW_OUT ? p->destination_port : p->source_port, fast->vlan,
		fast->protocol);
	p->hash = flow_hash(&p->key);
	return true;
}

/* Is this a valid IPv4 header, without options and not of a fragment? Sets p->bytes. */
static __always_inline bool fast_check_ip4(const struct ip4 *ip, struct packet *p)
{
	if (unlikely(ip->version_ihl != 0x45 || ip->fragment & bpf_htons(IP4_MORE | IP4_OFFSET) ||
		     !checksum_right(checksum_words((const __u32 *)ip, sizeof(*ip) / 4))))
		return false;
	p->bytes = bpf_ntohs(ip->total_bytes);
	return p->bytes >= sizeof(*ip);
}

/* Is this a valid IPv6 header? Sets p->bytes. */
static __always_inline bool fast_check_ip6(const struct ip6_words *ip, struct packet *p)
{
	const __be32 version = bpf_htonl(6U << 28), version_mask = bpf_htonl(15U << 28);

	p->bytes = bpf_ntohs(ip->payload_bytes) + sizeof(*ip);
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
	if (header_bytes < sizeof(*tcp) || header_bytes > p->l4_bytes || !tcp->source ||
	    !tcp->destination || !tcp_flags_possible(tcp->flags))
		return false;
	p->tcp_seq = bpf_ntohl(tcp->seq);
	p->tcp_ack = bpf_ntohl(tcp->ack);
	p->tcp_window = bpf_ntohs(tcp->window);
	p->tcp_flags = tcp->flags & 0x3f;
	p->tcp_header_bytes = header_bytes;
	p->segments = context_segments(ctx, context_gso_size(ctx), p->l4_bytes - header_bytes);
	return true;
}

static __always_inline bool fast_check_udp(context_t *ctx, const struct fast_path *fast,
					   struct packet *p, const struct dfw_vport_config *config)
{
	const struct udp *udp = fast->transport;
	__u32 bytes = bpf_ntohs(udp->bytes), gso_size = context_gso_size(ctx);

	if (unlikely(!udp->destination || bytes < sizeof(*udp) || p->l4_bytes < sizeof(*udp) ||
		     (!udp->checksum && fast->v6 && !udp6_may_be_unsummed(config->profile.flags))))
		return false;
	if (is_bfd_echo(p)) /* BFD echoes need a special flow key, see key_ports */
		return false;
	if (likely(!gso_size)) {
		if (unlikely(bytes > p->l4_bytes))
			return false;
		p->l4_bytes = bytes;
	}
	p->segments = context_segments(ctx, gso_size, p->l4_bytes - sizeof(*udp));
	return true;
}

/* Validates the fields that fast_read has skipped. */
static __always_inline bool fast_check(context_t *ctx, const struct fast_path *fast,
				       struct packet *p, const struct dfw_vport_config *config)
{
	if (unlikely(!(unlikely(fast->v6) ? fast_check_ip6(fast->ip, p)
					  : fast_check_ip4(fast->ip, p)) ||
		     p->l3_offset + p->bytes > context_bytes(ctx)))
		return false;
	p->l4_bytes = p->l3_offset + p->bytes - p->l4_offset;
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
	return checksum_linear_ok(ctx, p->l4_offset, p->l4_bytes, checksum_pseudo(p, p->l4_bytes));
}

/* Returns the entry that probably holds the packet's flow, or NULL. fast_pass compares the whole
 * key under the entry's lock. Changes nothing. */
static __always_inline struct dfw_flow_entry *fast_find(const struct fast_path *fast,
							struct packet *p, const __u32 direction)
{
	if (unlikely(fast->protocol == PROTOCOL_TCP && p->tcp_flags & TCP_SYN))
		return NULL;
	if (direction == DFW_OUT && unlikely(dhcp_server_speaks(p)))
		return NULL;
	return flow_guess(p);
}

/* Like fast_track, for a TCP segment without SYN. */
static __always_inline bool fast_track_tcp(const struct packet *p, struct dfw_flow *flow,
					   __u32 from)
{
	const __u8 leg_flags = flow->leg_flags[DFW_ORIG] | flow->leg_flags[DFW_REPLY];
	struct tcp_segment segment;

	if (unlikely(flow->state == DFW_FLOW_TCP_SYN_SENT || flow->state == DFW_FLOW_TCP_CLOSED ||
		     leg_flags & (DFW_LEG_RESYNC | DFW_LEG_LINE)))
		return false;
	packet_segment(p, &segment);
	segment.flags &= ~TCP_SYN; /* lets the compiler leave out the handshake */
	return tcp_track(flow, &segment, from) == TCP_PASS;
}

/* Tracks the packet and returns true if the locked flow passes it. */
static __always_inline bool fast_track(const struct packet *p, struct dfw_flow *flow,
				       const struct dfw_vport_config *config, __u32 from)
{
	bool watched = config->flags & DFW_VPORT_WATCHED;

	if (unlikely(!flow_stamped(p, flow) || flow_expired(config, flow, p->now_ns)))
		return false;
	/* Only the slow path can report the first change of a replicated flow, filter a DNS query,
	 * or steer a packet. The outer test lets vports without these features skip all checks. */
	if (unlikely(config->flags & (DFW_VPORT_WATCHED | DNS_GUARD_FLAGS | DFW_VPORT_STEERED)) &&
	    ((watched && !(flow->flags & DFW_FLOW_TOUCHED)) || dns_guarded(p, config) ||
	     (config->flags & DFW_VPORT_STEERED && steering_of_rule(flow->rule))))
		return false;
	if (p->key.protocol == PROTOCOL_TCP)
		return fast_track_tcp(p, flow, from);
	if (unlikely(flow->state != DFW_FLOW_UDP_STREAM) &&
	    (watched || flow->state != DFW_FLOW_UDP_REPLIED))
		return false;
	/* Leave it to the slow path to parse SIP and DNS, and to revive a flow that counted as
	 * ended. */
	if (unlikely(flow->flags & (DFW_FLOW_OVER | DFW_FLOW_HELPER)) &&
	    (flow_helper(flow) == DFW_HELPER_SIP || flow_helper(flow) == DFW_HELPER_DNS ||
	     (flow->flags & DFW_FLOW_OVER &&
	      (from == DFW_REPLY || flow_age_cs(flow, p->now_ns) > UDP_STREAM_CS))))
		return false;
	udp_track(flow, from, p->now_ns);
	return true;
}

/* Lets the packet pass, if its flow does. False: nothing has changed. */
static __always_inline bool fast_pass(struct packet *p, struct dfw_flow_entry *entry,
				      const struct dfw_vport_config *config, const __u32 direction)
{
	struct dfw_flow *flow = &entry->flow;
	__u32 from, initiator, rule_slot, before;

	if (unlikely(flow_hold(entry, &p->key) != STEP_PASS))
		return false;
	before = flow->state;
	initiator = flow->initiator;
	from = direction == initiator ? DFW_ORIG : DFW_REPLY;
	if (unlikely(!fast_track(p, flow, config, from))) {
		flow_unlock(entry);
		return false;
	}
	flow->last_seen_ns = p->now_ns;
	dfw_leg_count(&flow->legs[from & 1], p->segments, p->bytes);
	rule_slot = flow->rule_slot;
	if (likely(flow->state == before)) {
		flow_unlock(entry);
	} else {
		if (config->flags & DFW_VPORT_WATCHED)
			p->flags |= PACKET_WATCHED;
		track_over(p, entry);
		track_done(p, entry, before);
	}
	count_hit(vport_hits(p), p, config, initiator, rule_slot, 0);
	count_packets(vport_counters(p->slot, direction), DFW_REASON_PASSED, p->segments, p->bytes);
	return true;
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
	offset = p->l4_offset + sizeof(struct tcp);
	bytes = p->tcp_header_bytes - sizeof(struct tcp);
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

/* Prepares `p` for the slow path after a successful fast_parse. */
static __always_inline void fast_leave(context_t *ctx, struct packet *p)
{
	packet_clear_decision(p);
	p->ethertype = p->flags & PACKET_V6 ? ETH_P_IPV6 : ETH_P_IP;
	context_load(ctx, sizeof(p->source_mac), p->source_mac, sizeof(p->source_mac));
	if (p->key.protocol == PROTOCOL_TCP)
		p->tcp_scale = p->tcp_flags & TCP_SYN ? fast_syn_scale(ctx, p) : TCP_NO_SCALE;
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
		    : (p->tcp_flags & (TCP_SYN | TCP_ACK | TCP_RST)) != TCP_SYN)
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
 * p->challenge. On false nothing has changed. */
static __always_inline bool fast_refuse(context_t *ctx, struct packet *p,
					const struct dfw_vport_config *config,
					const struct fast_ruling *ruling)
{
	/* Search the half-open table first, or a flow that is moving to the confirmed table could
	 * be missed. */
	if (flow_search(p->slot, &p->key, p->hash, true) ||
	    flow_search(p->slot, &p->key, p->hash, false) ||
	    (config->flags & DFW_VPORT_EXPECTS && expected(p)) ||
	    flow_may_begin(ctx, p) != STEP_GO_ON ||
	    (ruling->reason == DFW_REASON_SYN_CHALLENGE && !challenge_due(p, config, true)))
		return false;
	if (ruling->reason == DFW_REASON_SYN_CHALLENGE) {
		__u32 challenge = p->challenge;

		fast_leave(ctx, p);
		if (p->tcp_signed) /* may pass without a challenge, see challenge_due */
			return false;
		p->challenge = challenge;
	}
	p->rule_slot = ruling->slot;
	p->rule_direction = p->direction;
	p->new_flows = 0;
	p->would_drop = DFW_REASON_PASSED;
	count_rule(p, config);
	p->ethertype = p->flags & PACKET_V6 ? ETH_P_IPV6 : ETH_P_IP;
	p->rule = ruling->info->id;
	p->action = ruling->info->action;
	event_decision(ctx, p, DFW_EVENT_DROP, ruling->reason);
	count_reason(p, ruling->reason);
	return true;
}

#endif
