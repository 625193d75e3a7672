/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_PARSE_H
#define DFW_BPF_PARSE_H

#include "bpf/parse/checksum.h"
#include "bpf/parse/packet.h"
#include "bpf/track/tcp.h"

struct ethernet {
	__u8 destination[6];
	__u8 source[6];
	__be16 type;
};

struct ip4 {
	__u8 version_ihl;
	__u8 tos;
	__be16 total_bytes;
	__be16 id;
	__be16 fragment;
	__u8 ttl;
	__u8 protocol;
	__be16 checksum;
	__be32 source;
	__be32 destination;
};

struct vlan_tag {
	__be16 tci;
	__be16 type; /* the EtherType of the payload */
};

#define IP4_MORE		0x2000
#define IP4_OFFSET		0x1fff
#define IP4_OPTION_RECORD_ROUTE 7
#define IP4_OPTION_LOOSE_ROUTE	131
#define IP4_OPTION_STRICT_ROUTE 137
#define IP4_OPTION_ROUTER_ALERT 148

/* Is this a valid IPv4 header, without options and not of a fragment? */
static __always_inline bool ip4_is_plain(const struct ip4 *ip)
{
	return ip->version_ihl == 0x45 && !(ip->fragment & bpf_htons(IP4_MORE | IP4_OFFSET)) &&
	       checksum_right(checksum_words((const __u32 *)ip, sizeof(*ip) / 4));
}

struct ip6 {
	__be32 version_class_flow;
	__be16 payload_bytes;
	__u8 next_header;
	__u8 hop_limit;
	struct dfw_addr source;
	struct dfw_addr destination;
};

/* struct ip6 for access in the frame: after a tag, the addresses are only 4-byte aligned. */
struct ip6_words {
	__be32 version_class_flow;
	__be16 payload_bytes;
	__u8 next_header;
	__u8 hop_limit;
	__be32 source[4];
	__be32 destination[4];
};

struct tcp {
	__be16 source;
	__be16 destination;
	__be32 seq;
	__be32 ack;
	__u8 offset; /* high nibble: header length in words */
	__u8 flags;
	__be16 window;
	__be16 checksum;
	__be16 urgent;
};

struct udp {
	__be16 source;
	__be16 destination;
	__be16 bytes;
	__be16 checksum;
};

struct icmp {
	__u8 type;
	__u8 code;
	__be16 checksum;
	__be16 id;	 /* a query's identifier; unused in most errors */
	__be16 sequence; /* in "fragmentation needed": the next hop's MTU */
};

#define MAX_OPTIONS_BYTES 40

/* A summary of IPv4 or TCP options, which have the same format. */
struct options {
	__u8 list[MAX_OPTIONS_BYTES];
	__u32 bytes;
	__u32 at;
	__u8 malformed;
	__u8 routes;	/* IPv4: source routes, record route */
	__u8 alerts;	/* IPv4: Router Alert (RFC 2113) */
	__u8 others;	/* any other option, except padding */
	__u8 scale;	/* TCP: the window scale, or TCP_NO_SCALE */
	__u8 signature; /* TCP: MD5 or AO */
};

#define TCP_OPTION_SCALE 3
#define TCP_OPTION_MD5	 19 /* RFC 2385 */
#define TCP_OPTION_AO	 29 /* RFC 5925 */

static long options_step(__u64 index __attribute__((unused)), void *data)
{
	struct options *options = data;
	__u32 at = options->at;
	__u8 kind, length;

	if (at >= options->bytes || at >= MAX_OPTIONS_BYTES)
		return 1;
	kind = options->list[at];
	if (kind == 0) /* end of list */
		return 1;
	if (kind == 1) { /* padding */
		options->at++;
		return 0;
	}
	if (at + 1 >= options->bytes || at >= MAX_OPTIONS_BYTES - 1)
		goto malformed;
	length = options->list[at + 1];
	if (length < 2 || at + length > options->bytes)
		goto malformed;
	if (kind == IP4_OPTION_RECORD_ROUTE || kind == IP4_OPTION_LOOSE_ROUTE ||
	    kind == IP4_OPTION_STRICT_ROUTE)
		options->routes = 1;
	else if (kind == IP4_OPTION_ROUTER_ALERT)
		options->alerts = 1;
	else
		options->others = 1;
	if (kind == TCP_OPTION_SCALE && length == 3 && at < MAX_OPTIONS_BYTES - 2)
		options->scale = options->list[at + 2] > TCP_MAX_SCALE ? TCP_MAX_SCALE
								       : options->list[at + 2];
	if (kind == TCP_OPTION_MD5 || kind == TCP_OPTION_AO)
		options->signature = 1;
	options->at += length;
	return 0;
malformed:
	options->malformed = 1;
	return 1;
}

/* Parses `bytes` of options at `offset`. Returns false if the frame is too short. */
static __always_inline bool options_walk(context_t *ctx, __u32 offset, __u32 bytes,
					 struct options *options)
{
	__u32 last = bytes - 1;

	__builtin_memset(options, 0, sizeof(*options));
	options->scale = TCP_NO_SCALE;
	/* Check the index of the last byte instead of the length: the verifier of Linux 6.1 does
	 * not infer bytes >= 1 from bytes != 0. */
	barrier_var(last);
	if (last >= MAX_OPTIONS_BYTES)
		return false;
	bytes = last + 1;
	if (context_load_bytes(ctx, offset, options->list, bytes) < 0)
		return false;
	options->bytes = bytes;
	bpf_loop(MAX_OPTIONS_BYTES, options_step, options, 0);
	return true;
}

/* Checks IPv4 options. Source routes and record route never pass (RFC 7126 4.3-4.5). Router Alert
 * passes with IGMP, which requires it (RFC 2236 2, RFC 3376 4). Other options pass if the profile
 * allows them. */
DFW_STEP int parse_ip4_options(context_t *ctx, __u32 offset, __u32 bytes, __u32 allowed,
			       __u32 protocol)
{
	struct options options;

	if (!options_walk(ctx, offset, bytes, &options))
		return DFW_REASON_TRUNCATED;
	if (options.malformed || options.routes)
		return DFW_REASON_IP_OPTION;
	if (!allowed && (options.others || (options.alerts && protocol != PROTOCOL_IGMP)))
		return DFW_REASON_IP_OPTION;
	return VERDICT_PASS;
}

static __always_inline int parse_ip4(context_t *ctx, struct packet *p, __u32 profile)
{
	__u32 header_bytes, frame_bytes, fragment;
	struct ip4 ip;

	if (!p)
		return DFW_REASON_INTERNAL;
	frame_bytes = context_bytes(ctx) - p->headers.l3_offset;
	if (!context_load(ctx, p->headers.l3_offset, &ip, sizeof(ip)))
		return DFW_REASON_TRUNCATED;
	header_bytes = (ip.version_ihl & 15) * 4;
	if (ip.version_ihl >> 4 != 4 || header_bytes < sizeof(ip))
		return DFW_REASON_IP_HEADER;
	p->headers.bytes = bpf_ntohs(ip.total_bytes);
	if (p->headers.bytes == 0 && context_is_gso(ctx))
		p->headers.bytes = frame_bytes; /* BIG TCP: too large for the length field */
	if (p->headers.bytes < header_bytes || p->headers.bytes > frame_bytes)
		return DFW_REASON_IP_LENGTH;

	if (header_bytes == sizeof(ip)) {
		if (!checksum_right(checksum_words((__u32 *)&ip, sizeof(ip) / 4)))
			return DFW_REASON_IP_CHECKSUM;
	} else {
		__s64 sum = checksum_frame(ctx, p->headers.l3_offset, header_bytes, 0);
		int reason;

		if (sum < 0 || !checksum_right((__u64)sum))
			return DFW_REASON_IP_CHECKSUM;
		reason = parse_ip4_options(ctx, p->headers.l3_offset + sizeof(ip),
					   header_bytes - sizeof(ip),
					   profile & DFW_PROFILE_IP_OPTIONS, ip.protocol);
		if (reason)
			return reason;
	}

	if (p->direction == DFW_OUT) {
		addr_from_v4(&p->key.local, ip.source);
		addr_from_v4(&p->key.remote, ip.destination);
	} else {
		addr_from_v4(&p->key.local, ip.destination);
		addr_from_v4(&p->key.remote, ip.source);
	}
	p->key.protocol = ip.protocol;
	p->headers.hop_limit = ip.ttl;
	p->headers.l4_offset = p->headers.l3_offset + header_bytes;
	p->headers.l4_bytes = p->headers.bytes - header_bytes;

	fragment = bpf_ntohs(ip.fragment);
	if (fragment & (IP4_MORE | IP4_OFFSET)) {
		p->headers.fragment_offset = (fragment & IP4_OFFSET) * 8;
		p->headers.fragment_id = bpf_ntohs(ip.id);
		p->flags |= PACKET_FRAGMENT_HEADER;
		p->flags |=
			p->headers.fragment_offset ? PACKET_FRAGMENT_LATER : PACKET_FRAGMENT_FIRST;
		if (fragment & IP4_MORE)
			p->flags |= PACKET_MORE_FRAGMENTS;
	}
	/* Extension headers and neighbour discovery have no place in IPv4; 0 and 255 are
	 * reserved. */
	switch (ip.protocol) {
	case PROTOCOL_HOP_BY_HOP:
	case PROTOCOL_ROUTING:
	case PROTOCOL_FRAGMENT:
	case PROTOCOL_ICMP6:
	case PROTOCOL_NONE:
	case PROTOCOL_DESTINATION:
	case PROTOCOL_RESERVED:
		return DFW_REASON_PROTOCOL;
	}
	return VERDICT_PASS;
}

#define IP6_MAX_HEADERS 8

/* Where an IPv6 header chain ends. */
struct ip6_chain {
	__u32 offset; /* the upper-layer header's offset in the frame */
	__u32 fragment_id;
	__u16 fragment_offset; /* that header's offset in its datagram, bytes */
	__u16 flags;	       /* enum packet_flag */
	__u8 protocol;
	/* These count the extension headers of each type. As local variables, they would make the
	 * verifier follow each value separately. */
	__u8 routing_headers;
	__u8 destination_options;
	__u8 zero;
};

/* Does an 8-byte hop-by-hop header hold MLD's Router Alert (RFC 2711 2.1: value 0)? The option has
 * four bytes, so two bytes of padding come before or after it. */
static __always_inline bool ip6_router_alert(const __u8 *options)
{
	const __u8 *alert = options[0] == 5 ? options : options + 2;

	return alert[0] == 5 && alert[1] == 2 && alert[2] == 0 && alert[3] == 0;
}

/* Walks from the header of type `next` at `offset` to the upper layer or `end`. `chain` must be
 * zeroed. Hop-by-hop must be first, destination options may occur twice, and other headers once
 * (RFC 8200 4.1). RFC 8504 5.3 allows the limit on their number. A routing header is refused if it
 * has type 0 (RFC 5095) or segments left: the firewall would not see the final destination. */
DFW_STEP int parse_ip6_chain(context_t *ctx, __u32 offset, __u32 end, __u32 next,
			     struct ip6_chain *chain)
{
	if (!chain)
		return DFW_REASON_INTERNAL;
	for (int i = 0; i < IP6_MAX_HEADERS; i++) {
		struct {
			__u8 next;
			__u8 length;
			__u8 bytes[6];
		} header;

		switch (next) {
		case PROTOCOL_HOP_BY_HOP:
			if (i != 0)
				return DFW_REASON_EXTENSION;
			break;
		case PROTOCOL_ROUTING:
			if (chain->routing_headers++)
				return DFW_REASON_EXTENSION;
			break;
		case PROTOCOL_DESTINATION:
			if (chain->destination_options++ == 2)
				return DFW_REASON_EXTENSION;
			break;
		case PROTOCOL_FRAGMENT:
			if (chain->flags & PACKET_FRAGMENT_HEADER)
				return DFW_REASON_EXTENSION;
			break;
		case PROTOCOL_NONE:
		case PROTOCOL_ICMP:
		case PROTOCOL_RESERVED:
			return DFW_REASON_PROTOCOL;
		default:
			/* A fragment header has set chain->offset to the datagram's start. */
			if (chain->offset)
				chain->fragment_offset = offset - chain->offset;
			chain->offset = offset;
			chain->protocol = next;
			return VERDICT_PASS;
		}
		if (offset + sizeof(header) > end ||
		    !context_load(ctx, offset, &header, sizeof(header)))
			return chain->flags & PACKET_FRAGMENT_FIRST ? DFW_REASON_FRAGMENT
								    : DFW_REASON_TRUNCATED;
		if (next == PROTOCOL_FRAGMENT) {
			__u32 field = header.bytes[0] << 8 | header.bytes[1];

			chain->flags |= PACKET_FRAGMENT_HEADER;
			chain->fragment_offset = field & 0xfff8;
			chain->fragment_id = (__u32)header.bytes[2] << 24 | header.bytes[3] << 16 |
					     header.bytes[4] << 8 | header.bytes[5];
			if (field & 1)
				chain->flags |= PACKET_MORE_FRAGMENTS;
			if (chain->fragment_offset)
				chain->flags |= PACKET_FRAGMENT_LATER;
			else if (field & 1)
				chain->flags |= PACKET_FRAGMENT_FIRST;
			offset += 8;
			chain->offset = offset;
			if (chain->flags & PACKET_FRAGMENT_LATER) {
				/* Data follows, not a header (RFC 8200 4.5). */
				chain->protocol = header.next;
				return VERDICT_PASS;
			}
		} else {
			if (next == PROTOCOL_ROUTING && (header.bytes[0] == 0 || header.bytes[1]))
				return DFW_REASON_EXTENSION;
			if (next == PROTOCOL_HOP_BY_HOP && ip6_router_alert(header.bytes))
				chain->flags |= PACKET_ROUTER_ALERT;
			offset += (header.length + 1) * 8;
		}
		if (offset > end)
			return chain->flags & PACKET_FRAGMENT_FIRST ? DFW_REASON_FRAGMENT
								    : DFW_REASON_EXTENSION;
		next = header.next;
	}
	return DFW_REASON_EXTENSION;
}

DFW_STEP int parse_ip6(context_t *ctx, struct packet *p)
{
	__u32 frame_bytes, payload, next;
	struct ip6 ip;

	if (!p)
		return DFW_REASON_INTERNAL;
	frame_bytes = context_bytes(ctx) - p->headers.l3_offset;
	if (!context_load(ctx, p->headers.l3_offset, &ip, sizeof(ip)))
		return DFW_REASON_TRUNCATED;
	if ((bpf_ntohl(ip.version_class_flow) >> 28) != 6)
		return DFW_REASON_IP_HEADER;
	payload = bpf_ntohs(ip.payload_bytes);
	if (payload == 0 && context_is_gso(ctx))
		payload = frame_bytes - sizeof(ip);
	/* 0 would be a jumbogram (RFC 2675), which no link here carries. */
	if (payload == 0 || payload + sizeof(ip) > frame_bytes)
		return DFW_REASON_IP_LENGTH;
	p->headers.bytes = payload + sizeof(ip);

	if (p->direction == DFW_OUT) {
		p->key.local = ip.source;
		p->key.remote = ip.destination;
	} else {
		p->key.local = ip.destination;
		p->key.remote = ip.source;
	}
	/* An IPv4-mapped address would be mistaken for IPv4. */
	if (addr_v4(&p->key.local) || addr_v4(&p->key.remote))
		return DFW_REASON_MARTIAN;
	p->headers.hop_limit = ip.hop_limit;
	p->headers.l4_offset = p->headers.l3_offset + sizeof(ip);
	p->flags |= PACKET_V6;
	next = ip.next_header;
	if (next != PROTOCOL_TCP && next != PROTOCOL_UDP) {
		struct ip6_chain chain = {};
		int reason = parse_ip6_chain(ctx, p->headers.l4_offset,
					     p->headers.l3_offset + p->headers.bytes, next, &chain);

		if (reason)
			return reason;
		next = chain.protocol;
		p->headers.l4_offset = chain.offset;
		p->flags |= chain.flags;
		p->headers.fragment_offset = chain.fragment_offset;
		p->headers.fragment_id = chain.fragment_id;
	}
	p->key.protocol = next;
	p->headers.l4_bytes = p->headers.l3_offset + p->headers.bytes - p->headers.l4_offset;
	return VERDICT_PASS;
}

/* Returns a SYN's window scale, or TCP_NO_SCALE, and sets p->headers.tcp_signed. Options after a
 * malformed one are ignored. */
DFW_STEP int tcp_syn_scale(context_t *ctx, struct packet *p)
{
	struct options options;

	if (!p || !options_walk(ctx, p->headers.l4_offset + sizeof(struct tcp),
				p->headers.tcp_header_bytes - sizeof(struct tcp), &options))
		return TCP_NO_SCALE;
	p->headers.tcp_signed = options.signature;
	return options.scale;
}

/* Are the TCP flags valid, as netfilter and pf see it? At most one of SYN, FIN and RST may be set,
 * and ACK is required without SYN or RST. */
static __always_inline bool tcp_flags_possible(__u8 flags)
{
	switch (flags & (TCP_SYN | TCP_FIN | TCP_RST)) {
	case 0:
	case TCP_FIN:
		return flags & TCP_ACK;
	case TCP_SYN:
	case TCP_RST:
		return true;
	}
	return false;
}

static __always_inline int parse_tcp(context_t *ctx, struct packet *p)
{
	struct tcp tcp;

	if (p->headers.l4_bytes < sizeof(tcp) ||
	    !context_load(ctx, p->headers.l4_offset, &tcp, sizeof(tcp)))
		return DFW_REASON_L4_HEADER;
	p->headers.tcp_header_bytes = (tcp.offset >> 4) * 4;
	if (p->headers.tcp_header_bytes < sizeof(tcp) ||
	    p->headers.tcp_header_bytes > p->headers.l4_bytes)
		return DFW_REASON_L4_HEADER;
	p->headers.source_port = bpf_ntohs(tcp.source);
	p->headers.destination_port = bpf_ntohs(tcp.destination);
	if (!p->headers.source_port || !p->headers.destination_port)
		return DFW_REASON_PORT_ZERO;
	p->headers.tcp_flags = tcp.flags & 0x3f;
	if (!tcp_flags_possible(p->headers.tcp_flags))
		return DFW_REASON_TCP_FLAGS;
	p->headers.segments = context_segments(ctx, context_gso_size(ctx),
					       p->headers.l4_bytes - p->headers.tcp_header_bytes);
	p->headers.tcp_seq = bpf_ntohl(tcp.seq);
	p->headers.tcp_ack = bpf_ntohl(tcp.ack);
	p->headers.tcp_window = bpf_ntohs(tcp.window);
	p->headers.tcp_scale =
		p->headers.tcp_flags & TCP_SYN ? tcp_syn_scale(ctx, p) : TCP_NO_SCALE;
	return VERDICT_PASS;
}

/* May UDP over IPv6 be without a checksum? Tunnels may leave it out (RFC 6935, RFC 6936 4): VXLAN,
 * GENEVE. */
static __always_inline bool udp6_may_be_unsummed(__u32 profile)
{
	return (profile & (DFW_PROFILE_CHECKSUM | DFW_PROFILE_UDP6_UNSUMMED)) !=
	       DFW_PROFILE_CHECKSUM;
}

static __always_inline int parse_udp(context_t *ctx, struct packet *p, __u32 profile)
{
	__u32 bytes;
	struct udp udp;

	if (p->headers.l4_bytes < sizeof(udp) ||
	    !context_load(ctx, p->headers.l4_offset, &udp, sizeof(udp)))
		return DFW_REASON_L4_HEADER;
	p->headers.source_port = bpf_ntohs(udp.source);
	p->headers.destination_port = bpf_ntohs(udp.destination);
	/* a source port of 0 says that no answer is wanted (RFC 768) */
	if (!p->headers.destination_port)
		return DFW_REASON_PORT_ZERO;
	bytes = bpf_ntohs(udp.bytes);
	if (bytes == 0 && context_is_gso(ctx))
		bytes = p->headers
				.l4_bytes; /* BIG TCP in a tunnel: too large for the length field */
	if (bytes < sizeof(udp))
		return DFW_REASON_L4_HEADER;
	if (!(p->flags & PACKET_FRAGMENT_FIRST) && !context_is_gso(ctx)) {
		if (bytes > p->headers.l4_bytes)
			return DFW_REASON_L4_HEADER;
		p->headers.l4_bytes =
			bytes; /* the checksum does not cover bytes beyond UDP's own length */
	}
	p->headers.segments =
		context_segments(ctx, context_gso_size(ctx), p->headers.l4_bytes - sizeof(udp));
	/* RFC 8200 8.1: IPv6 has no checksum of its own, so UDP must have one, but for tunnels. */
	if (!udp.checksum && p->flags & PACKET_V6 && !udp6_may_be_unsummed(profile))
		return DFW_REASON_L4_CHECKSUM;
	if (!udp.checksum)
		return VERDICT_UNDECIDED;
	return VERDICT_PASS;
}

static __always_inline int parse_icmp(context_t *ctx, struct packet *p)
{
	struct icmp icmp;

	if (p->headers.l4_bytes < sizeof(icmp) ||
	    !context_load(ctx, p->headers.l4_offset, &icmp, sizeof(icmp)))
		return DFW_REASON_L4_HEADER;
	p->headers.icmp_type = icmp.type;
	p->headers.icmp_code = icmp.code;
	p->headers.source_port = bpf_ntohs(icmp.id);
	return VERDICT_PASS;
}

/* Transport header of a whole packet or a first fragment. */
DFW_STEP int parse_transport(context_t *ctx, struct packet *p, __u32 profile)
{
	bool has_checksum = true;
	int reason = VERDICT_PASS;

	if (!p)
		return DFW_REASON_INTERNAL;
	switch (p->key.protocol) {
	case PROTOCOL_TCP:
		reason = parse_tcp(ctx, p);
		break;
	case PROTOCOL_UDP:
		reason = parse_udp(ctx, p, profile);
		if (reason == VERDICT_UNDECIDED) {
			has_checksum = false;
			reason = VERDICT_PASS;
		}
		break;
	case PROTOCOL_ICMP:
	case PROTOCOL_ICMP6:
		reason = parse_icmp(ctx, p);
		break;
	case PROTOCOL_SCTP: {
		__be16 ports[2];

		if (p->headers.l4_bytes < 16 ||
		    !context_load(ctx, p->headers.l4_offset, ports, sizeof(ports)))
			return DFW_REASON_L4_HEADER;
		p->headers.source_port = bpf_ntohs(ports[0]);
		p->headers.destination_port = bpf_ntohs(ports[1]);
		if (!p->headers.source_port || !p->headers.destination_port) /* RFC 9260 3.1 */
			return DFW_REASON_PORT_ZERO;
		break;
	}
	case PROTOCOL_GRE:
		return p->headers.l4_bytes < 4 ? DFW_REASON_L4_HEADER : VERDICT_PASS;
	case PROTOCOL_ESP:
		return p->headers.l4_bytes < 8 ? DFW_REASON_L4_HEADER : VERDICT_PASS;
	case PROTOCOL_AH:
		return p->headers.l4_bytes < 12 ? DFW_REASON_L4_HEADER : VERDICT_PASS;
	default:
		return VERDICT_PASS;
	}
	if (reason)
		/* RFC 1858, RFC 7112: a first fragment holds the headers, or it is an attempt to
		 * hide them. */
		return reason == DFW_REASON_L4_HEADER && p->flags & PACKET_FRAGMENT_FIRST
			       ? DFW_REASON_FRAGMENT
			       : reason;
	if (has_checksum && profile & DFW_PROFILE_CHECKSUM && !(p->flags & PACKET_FRAGMENT_FIRST) &&
	    !checksum_ok(ctx, p))
		return DFW_REASON_L4_CHECKSUM;
	return VERDICT_PASS;
}

#endif
