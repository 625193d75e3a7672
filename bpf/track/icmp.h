/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_ICMP_H
#define DFW_BPF_ICMP_H

#include "bpf/track/track.h"

/* ICMP and ICMPv6: queries are flows, errors belong to the flow that they quote. */

enum icmp_kind {
	ICMP_KIND_REQUEST,
	ICMP_KIND_REPLY,
	ICMP_KIND_ERROR,
	ICMP_KIND_NEVER, /* redirects, source quench (RFC 6633): they steer a host from outside */
	ICMP_KIND_OTHER, /* one-way messages: a rule may allow them */
};

/* Classifies an ICMP type. Sets *request to the type of the matching request for a reply, and
 * otherwise to `type`. */
static __always_inline enum icmp_kind icmp_kind(bool v6, __u8 type, __u8 *request)
{
	*request = type;
	if (v6) {
		switch (type) {
		case 1:
		case 2:
		case 3:
		case 4:
			return ICMP_KIND_ERROR;
		case 128: /* echo */
		case 139: /* node information, RFC 4620 */
		case 144: /* home agent discovery, RFC 6275 */
		case 160: /* extended echo, RFC 8335 */
			return ICMP_KIND_REQUEST;
		case 129:
		case 140:
		case 145:
		case 161:
			*request = type - 1;
			return ICMP_KIND_REPLY;
		case ICMP6_REDIRECT:
			return ICMP_KIND_NEVER;
		}
		/* RFC 4443 2.1: types below 128 are errors, and this one is unknown. */
		return type < 128 ? ICMP_KIND_NEVER : ICMP_KIND_OTHER;
	}
	switch (type) {
	case 3:
	case 11:
	case 12:
		return ICMP_KIND_ERROR;
	case 4:
	case 5:
		return ICMP_KIND_NEVER;
	case 8:	 /* echo */
	case 13: /* timestamp */
	case 15: /* information */
	case 17: /* address mask */
	case 42: /* extended echo, RFC 8335 */
		return ICMP_KIND_REQUEST;
	case 0:
		*request = 8;
		return ICMP_KIND_REPLY;
	case 14:
	case 16:
	case 18:
	case 43:
		*request = type - 1;
		return ICMP_KIND_REPLY;
	}
	return ICMP_KIND_OTHER;
}

#define ICMP_KEY_REQUEST_IN 256 /* added to the type in a flow's key if the request is inbound */

static __always_inline void icmp_key(struct dfw_flow_key *key, __u8 direction, enum icmp_kind kind,
				     __u8 request, __u16 id)
{
	__u8 initiator = kind == ICMP_KIND_REPLY ? !direction : direction;

	key->local_port = kind == ICMP_KIND_OTHER ? 0 : id;
	key->remote_port = request + (initiator == DFW_IN ? ICMP_KEY_REQUEST_IN : 0);
}

#define ICMP4_MIN_MTU 68   /* RFC 791; RFC 1191 3 */
#define ICMP6_MIN_MTU 1280 /* RFC 8200 5 */

/* Checks that the error's code exists and that its MTU is not below the minimum. */
static __always_inline bool icmp_error_sane(context_t *ctx, const struct packet *p)
{
	struct icmp icmp;
	__u32 mtu;

	if (!context_load(ctx, p->headers.l4_offset, &icmp, sizeof(icmp)))
		return false;
	if (p->flags & PACKET_V6) {
		switch (p->headers.icmp_type) {
		case 1:
			return p->headers.icmp_code <= 8;
		case 2:
			mtu = (__u32)bpf_ntohs(icmp.id) << 16 | bpf_ntohs(icmp.sequence);
			return mtu >= ICMP6_MIN_MTU;
		case 3:
			return p->headers.icmp_code <= 1;
		}
		return p->headers.icmp_code <= 10;
	}
	switch (p->headers.icmp_type) {
	case 3:
		mtu = bpf_ntohs(icmp.sequence);
		/* 0: a router older than RFC 1191 */
		return p->headers.icmp_code <= 15 &&
		       (p->headers.icmp_code != 4 || mtu == 0 || mtu >= ICMP4_MIN_MTU);
	case 11:
		return p->headers.icmp_code <= 1;
	}
	return p->headers.icmp_code <= 2;
}

/* Parses the quoted IP header at `at` into `key`. The quoted packet went in the opposite direction
 * to the error. Returns the offset of the quoted transport header, or 0. */
static __always_inline __u32 icmp_quoted_ip(context_t *ctx, struct packet *p, __u32 at, __u32 end,
					    struct dfw_flow_key *key)
{
	struct dfw_addr source, destination;

	if (p->flags & PACKET_V6) {
		struct ip6_chain chain = {};
		struct ip6 ip;

		if (!context_load(ctx, at, &ip, sizeof(ip)) ||
		    bpf_ntohl(ip.version_class_flow) >> 28 != 6)
			return 0;
		source = ip.source;
		destination = ip.destination;
		if (addr_v4(&source) || addr_v4(&destination) ||
		    parse_ip6_chain(ctx, at + sizeof(ip), end, ip.next_header, &chain) ||
		    chain.flags & PACKET_FRAGMENT_LATER)
			return 0;
		key->protocol = chain.protocol;
		at = chain.offset;
	} else {
		struct ip4 ip;
		__u32 header_bytes;

		if (!context_load(ctx, at, &ip, sizeof(ip)) || ip.version_ihl >> 4 != 4)
			return 0;
		header_bytes = (ip.version_ihl & 15) * 4;
		if (header_bytes < sizeof(ip) || bpf_ntohs(ip.fragment) & IP4_OFFSET)
			return 0;
		addr_from_v4(&source, ip.source);
		addr_from_v4(&destination, ip.destination);
		key->protocol = ip.protocol;
		at += header_bytes;
	}
	if (p->direction == DFW_IN) {
		key->local = source;
		key->remote = destination;
	} else {
		key->local = destination;
		key->remote = source;
	}
	return at;
}

/* Did the quoted packet (p->key) go to multicast or broadcast? Such packets cause no errors (RFC
 * 1122 3.2.2), except IPv6's "packet too big" and "unrecognised option" (RFC 4443 2.4, e.3). */
static __always_inline bool icmp_error_of_group(const struct packet *p)
{
	const struct dfw_addr *destination =
		p->direction == DFW_IN ? &p->key.remote : &p->key.local;

	if (!addr_multicast(destination) && !addr_broadcast(destination))
		return false;
	return !(p->flags & PACKET_V6) ||
	       !(p->headers.icmp_type == 2 ||
		 (p->headers.icmp_type == 4 && p->headers.icmp_code == 2));
}

/* Returns the initiate tag of a quoted SCTP INIT, or 0. */
static __always_inline __u32 icmp_quoted_init(context_t *ctx, __u32 at, __u32 end)
{
	struct {
		__u8 chunk;
		__u8 flags;
		__be16 bytes;
		__be32 tag;
	} init;

	at += SCTP_HEADER_BYTES;
	if (at + sizeof(init) > end || !context_load(ctx, at, &init, sizeof(init)) ||
	    init.chunk != SCTP_INIT)
		return 0;
	return bpf_ntohl(init.tag);
}

/* Reads an ICMP error and puts the flow that it quotes in p->key (with PACKET_ERROR; TCP: the
 * quoted sequence number in p->headers.tcp_seq; SCTP: the quoted tags in p->headers.sctp). PASS:
 * look that flow up; else the reason to drop. */
DFW_STEP int icmp_error(context_t *ctx, struct packet *p)
{
	struct dfw_vport_config *config;
	struct dfw_flow_key key = {};
	__u8 quoted_direction;
	__u32 at, end;
	int reason;

	if (!p)
		return DFW_REASON_INTERNAL;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return DFW_REASON_INTERNAL;
	reason = spoof_addresses(p, config);
	if (reason)
		return reason;
	if (!icmp_error_sane(ctx, p))
		return DFW_REASON_ICMP_ERROR;

	quoted_direction = !p->direction;
	end = p->headers.l4_offset + p->headers.l4_bytes;
	at = icmp_quoted_ip(ctx, p, p->headers.l4_offset + sizeof(struct icmp), end, &key);
	if (!at || at + 8 > end)
		return DFW_REASON_ICMP_ERROR;
	/* An error must go to the quoted packet's sender (CVE-2019-5598). Any router may send
	 * it. */
	if (p->direction == DFW_IN ? !addr_equal(&key.local, &p->key.local)
				   : !addr_equal(&key.remote, &p->key.remote))
		return DFW_REASON_ICMP_ERROR;

	key.vlan = p->key.vlan;
	switch (key.protocol) {
	case PROTOCOL_TCP:
	case PROTOCOL_UDP:
	case PROTOCOL_SCTP: {
		struct {
			__be16 source;
			__be16 destination;
			__be32 seq;
		} l4;

		if (!context_load(ctx, at, &l4, sizeof(l4)))
			return DFW_REASON_ICMP_ERROR;
		if (quoted_direction == DFW_OUT) {
			key.local_port = bpf_ntohs(l4.source);
			key.remote_port = bpf_ntohs(l4.destination);
		} else {
			key.local_port = bpf_ntohs(l4.destination);
			key.remote_port = bpf_ntohs(l4.source);
		}
		p->headers.tcp_seq = bpf_ntohl(l4.seq);
		if (key.protocol == PROTOCOL_SCTP) {
			p->headers.sctp.tag = p->headers.tcp_seq;
			p->headers.sctp.init_tag = icmp_quoted_init(ctx, at, end);
		}
		break;
	}
	case PROTOCOL_ICMP:
	case PROTOCOL_ICMP6: {
		enum icmp_kind kind;
		struct icmp icmp;
		__u8 request;

		if (!context_load(ctx, at, &icmp, sizeof(icmp)))
			return DFW_REASON_ICMP_ERROR;
		kind = icmp_kind(p->flags & PACKET_V6, icmp.type, &request);
		if (kind != ICMP_KIND_REQUEST && kind != ICMP_KIND_REPLY) /* RFC 1122 3.2.2 */
			return DFW_REASON_ICMP_ERROR;
		icmp_key(&key, quoted_direction, kind, request, bpf_ntohs(icmp.id));
		break;
	}
	}
	p->scratch.reporter = *packet_source(p);
	p->key = key;
	p->flags |= PACKET_ERROR;
	return icmp_error_of_group(p) ? DFW_REASON_ICMP_ERROR : VERDICT_PASS;
}

/* RFC 9260 10, ICMP6: the quoted tag must match. For an INIT, the proposed tag must. `from` is the
 * sender of the quoted packet. */
static __always_inline bool icmp_quotes_sctp(const struct sctp_packet *sctp,
					     const struct dfw_flow *flow, __u32 from)
{
	const struct dfw_sctp_tags *s = dfw_leg_tags(&flow->legs[from & 1]);
	const struct dfw_sctp_tags *r = dfw_leg_tags(&flow->legs[!from]);

	if (sctp->tag)
		return sctp->tag == s->tag || sctp->tag == s->init_tag;
	return sctp->init_tag && sctp->init_tag == r->init_tag;
}

/* Does the error fit the flow that it quotes? A TCP sequence number must be in flight (RFC 5927
 * 4.1). No error changes the flow, not even a hard one (RFC 5382 REQ-10, RFC 6092 REC-37). */
static __always_inline int icmp_error_fits(struct packet *p, const struct dfw_flow *flow)
{
	__u32 from = p->direction != flow->initiator ? DFW_ORIG : DFW_REPLY;
	const struct dfw_leg *s = &flow->legs[from & 1], *r = &flow->legs[!from];

	p->decision.rule = flow->rule;
	p->decision.rule_slot = flow->rule_slot;
	p->decision.rule_direction = flow->initiator;
	if (p->key.protocol == PROTOCOL_SCTP)
		return icmp_quotes_sctp(&p->headers.sctp, flow, from) ? VERDICT_PASS
								      : DFW_REASON_ICMP_ERROR;
	if (p->key.protocol != PROTOCOL_TCP)
		return VERDICT_PASS;
	if (!(flow->leg_flags[from & 1] & DFW_LEG_SYN) || seq_after(p->headers.tcp_seq, s->end) ||
	    tcp_too_old(r, p->headers.tcp_seq))
		return DFW_REASON_ICMP_ERROR;
	return VERDICT_PASS;
}

#endif
