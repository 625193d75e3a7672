/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_REJECT_H
#define DFW_BPF_REJECT_H

#include "bpf/answer.h"
#include "bpf/verdict.h"

/*
 * `reject` turns the frame into its answer and sends it back: to the VM through its device, or to
 * the other side as if the VM had sent it. REJECT_MARK lets the answer through the next hook.
 *
 * TCP gets a RST (RFC 9293 3.10.7.1). Other protocols get ICMP 3/13 (RFC 1812 5.2.7.1) or ICMPv6
 * 1/1 (RFC 4443 3.1). A RST, an ICMP error, a later fragment, multicast and an unspecified source
 * get no answer (RFC 1122 3.2.2, RFC 4443 2.4).
 */

/* Never change this value: other builds' datapaths also pass frames with this mark. */
#define REJECT_MARK DFW_MARK_PASS
/* an ICMP error quotes this much, and stays below the minimum sizes of 576 and 1280 bytes */
#define REJECT_QUOTE_BYTES 512
#define REJECT_QUOTE_LEAST 28 /* an IPv4 header and 8 bytes (RFC 792) */

static __always_inline __u8 icmp_of_family(bool v6)
{
	return v6 ? PROTOCOL_ICMP6 : PROTOCOL_ICMP;
}

/* Turns the frame into its answer. Returns 0, or a negative number on failure. */
DFW_STEP int reject_write(context_t *ctx, struct packet *p)
{
	bool v6, rst, partial;
	__u32 ip_bytes, quote, zero = 0, l4_bytes;
	struct scratch *scratch = bpf_map_lookup_elem(&scratches, &zero);
	struct answer_frame frame = {};
	__u64 sum;

	if (!p || !scratch)
		return -1;
	v6 = p->flags & PACKET_V6;
	rst = p->key.protocol == PROTOCOL_TCP;
	partial = context_ip_summed(ctx) == CHECKSUM_PARTIAL;
	ip_bytes = v6 ? sizeof(struct ip6) : sizeof(struct ip4);
	/* Checksum offload writes at the original transport header's offset. So the answer must
	 * have the same offset, and the original must be TCP or UDP. */
	if (partial && (p->headers.l4_offset != ETHERNET_BYTES + ip_bytes ||
			(!rst && p->key.protocol != PROTOCOL_UDP)))
		return -1;
	if (p->headers.l3_offset !=
	    ETHERNET_BYTES) /* a VLAN tag in the frame's data is not supported */
		return -1;
	if (!context_load(ctx, 0, &frame.ethernet, sizeof(frame.ethernet)))
		return -1;
	answer_turn(&frame);

	quote = 0;
	if (!rst) {
		quote = p->headers.bytes < REJECT_QUOTE_BYTES ? p->headers.bytes
							      : REJECT_QUOTE_BYTES;
		quote &= ~1U;
		barrier_var(quote);
		if (quote < REJECT_QUOTE_LEAST || quote > REJECT_QUOTE_BYTES ||
		    context_load_bytes(ctx, p->headers.l3_offset, scratch->bytes, quote) < 0)
			return -1;
	}
	l4_bytes = rst ? sizeof(struct tcp) : sizeof(struct icmp) + quote;
	/* This linearizes the frame and cancels its segmentation offload. */
	if (bpf_skb_change_tail(ctx, ETHERNET_BYTES + ip_bytes + l4_bytes, 0) < 0)
		return -1;

	answer_fill_ip(p, &frame, rst ? PROTOCOL_TCP : icmp_of_family(v6), l4_bytes);
	if (rst) {
		answer_place_tcp(p, &frame, partial);
		return bpf_skb_store_bytes(ctx, 0, &frame,
					   ETHERNET_BYTES + ip_bytes + sizeof(struct tcp), 0);
	}

	{
		struct icmp icmp = {.type = v6 ? 1 : 3, .code = v6 ? 1 : 13};
		__s64 quoted;

		/* The verifier of 6.1 does not see that there is a quote whenever this is no
		 * RST. */
		barrier_var(quote);
		if (quote < REJECT_QUOTE_LEAST)
			return -1;
		*(__u32 *)(scratch->bytes + (quote & (SCRATCH_BYTES - 4))) &=
			quote & 2 ? bpf_htonl(0xffff0000) : ~0U;
		quoted = bpf_csum_diff(NULL, 0, (__be32 *)scratch->bytes,
				       ((quote + 3) & ~3U) & (2 * SCRATCH_BYTES - 1), 0);
		if (quoted < 0)
			return -1;
		sum = checksum_fold(quoted) + (__u64) * (__u16 *)&icmp;
		if (v6)
			sum += checksum_fold(answer_pseudo(p, PROTOCOL_ICMP6, l4_bytes));
		icmp.checksum = ~checksum_fold(sum);
		/* Offload writes to UDP's checksum field (RFC 768), bytes 6 and 7, which are unused
		 * here. Seeding them with the complement of the rest makes the result 0. */
		if (partial)
			icmp.sequence = ~checksum_fold(checksum_fold(quoted) +
						       (__u64) * (__u16 *)&icmp + icmp.checksum);
		if (v6)
			__builtin_memcpy(&frame.v6.icmp, &icmp, sizeof(icmp));
		else
			__builtin_memcpy(&frame.v4.icmp, &icmp, sizeof(icmp));
	}
	if (bpf_skb_store_bytes(ctx, 0, &frame,
				ETHERNET_BYTES + (v6 ? sizeof(struct ip6) : sizeof(struct ip4)) +
					sizeof(struct icmp),
				0) < 0)
		return -1;
	return bpf_skb_store_bytes(ctx, ETHERNET_BYTES + ip_bytes + sizeof(struct icmp),
				   scratch->bytes, quote, 0);
}

/* Does the frame request a checksum for a tunneled packet? */
static __always_inline bool has_inner_checksum(context_t *ctx, const struct packet *p)
{
	return !context_infers() && context_ip_summed(ctx) == CHECKSUM_PARTIAL &&
	       context_checksum_request(ctx).start > p->headers.l4_offset;
}

/* Stores the checksum of an ICMP error whose frame still requests checksum offload for the tunneled
 * packet. After offload, the bytes from inner.start on will sum to the complement of the value now
 * in the inner checksum field. So those bytes need not be read (the kernel calls this "local
 * checksum offload"). Returns 0, or a negative number on failure. */
DFW_STEP int reject_tunnel_checksum(context_t *ctx, const struct packet *p)
{
	const struct checksum_request inner = context_checksum_request(ctx);
	__u16 field;
	__s64 sum;

	if (!p || context_load_bytes(ctx, inner.start + inner.field, &field, sizeof(field)) < 0)
		return -1;
	sum = checksum_frame(ctx, p->headers.l4_offset, inner.start - p->headers.l4_offset,
			     (__u16)~field);
	if (sum < 0)
		return -1;
	if (p->flags & PACKET_V6)
		sum += answer_pseudo(p, PROTOCOL_ICMP6, context_bytes(ctx) - p->headers.l4_offset);
	field = ~checksum_fold(sum);
	return bpf_skb_store_bytes(ctx, p->headers.l4_offset + offsetof(struct icmp, checksum),
				   &field, sizeof(field), 0);
}

/* BPF_F_ADJ_ROOM_DECAP_*, which the headers of older kernels lack. */
enum decap_flag {
	DECAP_GRE = 1 << 9,
	DECAP_UDP = 1 << 10,
	DECAP_IP_IN_IP4 = 1 << 11,
	DECAP_IP_IN_IP6 = 1 << 12,
};

/* Cuts a tunnel's GSO frame down to one short packet with the same headers. The kernel resizes it
 * only after a decapsulation, so room for outer headers is added and removed again. Returns
 * 0, or a negative number on failure, as on a kernel without enum decap_flag. */
static __always_inline int cancel_tunnel_gso(context_t *ctx, const struct packet *p)
{
	__u64 flags = BPF_F_ADJ_ROOM_FIXED_GSO;
	const __s32 header_bytes = sizeof(struct ip6) + sizeof(struct udp);

	if (p->key.protocol == PROTOCOL_UDP)
		flags |= DECAP_UDP;
	else if (p->key.protocol == PROTOCOL_GRE)
		flags |= DECAP_GRE;
	else if (p->flags & PACKET_V6)
		flags |= DECAP_IP_IN_IP6;
	else
		flags |= DECAP_IP_IN_IP4;
	if (bpf_skb_adjust_room(ctx, header_bytes, BPF_ADJ_ROOM_MAC, BPF_F_ADJ_ROOM_FIXED_GSO) <
		    0 ||
	    bpf_skb_adjust_room(ctx, -header_bytes, BPF_ADJ_ROOM_MAC, flags) < 0)
		return -1;
	return bpf_skb_change_tail(ctx, REJECT_QUOTE_BYTES, 0);
}

/* Like reject_write, for a frame with has_inner_checksum and no GSO. The kernel can neither resize
 * it nor cancel its offload, so the ICMP error keeps the frame's length. It quotes the IP
 * header and 8 bytes, and the rest of the frame stays as it is. reject_tunnel_checksum follows. */
DFW_STEP int reject_tunnel_write(context_t *ctx, struct packet *p)
{
	const struct checksum_request inner = context_checksum_request(ctx);
	struct answer_frame frame = {};
	struct {
		struct icmp icmp;
		__u8 quote[sizeof(struct ip6) + 8];
	} error = {.icmp = {.type = 3, .code = 13}};
	__u32 ip_bytes = sizeof(struct ip4), error_bytes;
	__u8 protocol = PROTOCOL_ICMP;

	if (!p)
		return -1;
	if (p->flags & PACKET_V6) {
		error.icmp = (struct icmp){.type = 1, .code = 1};
		ip_bytes = sizeof(struct ip6);
		protocol = PROTOCOL_ICMP6;
	}
	error_bytes = sizeof(error.icmp) + ip_bytes + 8;
	if (p->headers.l4_offset != ETHERNET_BYTES + ip_bytes || (inner.start | inner.field) & 1 ||
	    inner.start + inner.field < p->headers.l4_offset + error_bytes)
		return -1;
	if (context_load_bytes(ctx, 0, &frame.ethernet, ETHERNET_BYTES) < 0 ||
	    context_load_bytes(ctx, ETHERNET_BYTES, error.quote, sizeof(error.quote)) < 0)
		return -1;
	answer_turn(&frame);
	answer_fill_ip(p, &frame, protocol, context_bytes(ctx) - p->headers.l4_offset);
	if (bpf_skb_store_bytes(ctx, 0, &frame, ETHERNET_BYTES + ip_bytes, 0) < 0)
		return -1;
	return bpf_skb_store_bytes(ctx, p->headers.l4_offset, &error, error_bytes, 0);
}

/* A refused DNS query over UDP gets an error response (dns_guard.h). p->decision.named_port is the
 * number of the query's bytes that the response repeats. With this flag the code is NXDOMAIN
 * instead of REFUSED, and the whole query is repeated: without its EDNS record, clients would
 * conclude that the resolver lacks EDNS or cookies. */
#define REFUSAL_NO_SUCH_NAME 0x8000
#define REFUSAL_HEADER_BYTES 12
#define REFUSAL_NXDOMAIN     3 /* RFC 1035 4.1.1 */
#define REFUSAL_REFUSED	     5

/* Turns a DNS query into its refusal. Returns 0, or a negative number on failure. */
DFW_STEP int refusal_write(context_t *ctx, struct packet *p)
{
	struct scratch *scratch = bpf_map_lookup_elem(&scratches, &(__u32){0});
	struct answer_frame frame = {};
	__u32 bytes, l4_offset;
	struct udp *udp;
	__u8 *message;
	__s64 sum;

	if (!p || !scratch)
		return -1;
	udp = (struct udp *)scratch->bytes;
	message = scratch->bytes + sizeof(*udp);
	l4_offset = ETHERNET_BYTES + answer_ip_bytes(p);
	/* Checksum offload writes at the offset of the query's UDP header, so the response's header
	 * must have the same offset. */
	if (p->headers.l4_offset != l4_offset ||
	    !context_load(ctx, 0, &frame.ethernet, sizeof(frame.ethernet)))
		return -1;
	bytes = p->decision.named_port & (SCRATCH_BYTES - 1);
	barrier_var(bytes);
	if (bytes < REFUSAL_HEADER_BYTES ||
	    context_load_bytes(ctx, l4_offset + sizeof(*udp), message, bytes) < 0)
		return -1;
	message[2] = 0x80 | (message[2] & 0x79); /* a response, with the query's opcode and RD */
	if (p->decision.named_port & REFUSAL_NO_SUCH_NAME) {
		message[3] = 0x80 | REFUSAL_NXDOMAIN;
	} else {
		message[3] = 0x80 | REFUSAL_REFUSED;
		*(__u32 *)(message + 4) = bytes > REFUSAL_HEADER_BYTES ? bpf_htonl(1 << 16) : 0;
		*(__u32 *)(message + 8) = 0;
	}
	bytes = (p->decision.named_port & (SCRATCH_BYTES - 1)) + sizeof(*udp);
	*udp = (struct udp){bpf_htons(p->headers.destination_port),
			    bpf_htons(p->headers.source_port), bpf_htons(bytes), 0};
	barrier_var(bytes);
	__builtin_memset(scratch->bytes + (bytes & (SCRATCH_BYTES - 1)), 0, 3);
	sum = bpf_csum_diff(NULL, 0, (__be32 *)scratch->bytes, (bytes + 3) & (SCRATCH_BYTES - 4),
			    0);
	if (sum < 0)
		return -1;
	if (context_ip_summed(ctx) == CHECKSUM_PARTIAL)
		udp->checksum = checksum_fold(answer_pseudo(p, PROTOCOL_UDP, bytes));
	else
		udp->checksum = (__u16)~checksum_fold(sum + answer_pseudo(p, PROTOCOL_UDP, bytes))
					?: 0xffff;
	answer_turn(&frame);
	answer_fill_ip(p, &frame, PROTOCOL_UDP, bytes);
	if (bpf_skb_change_tail(ctx, l4_offset + bytes, 0) < 0 ||
	    (p->flags & PACKET_V6
		     ? bpf_skb_store_bytes(ctx, 0, &frame, ETHERNET_BYTES + sizeof(struct ip6), 0)
		     : bpf_skb_store_bytes(ctx, 0, &frame, ETHERNET_BYTES + sizeof(struct ip4),
					   0)) < 0)
		return -1;
	bytes--;
	barrier_var(bytes); /* the verifier must see a length above 0 */
	return bpf_skb_store_bytes(ctx, p->headers.l4_offset, udp,
				   (bytes & (SCRATCH_BYTES - 1)) + 1, 0);
}

#define REJECT_BYTES_MAX \
	(ETHERNET_BYTES + sizeof(struct ip6) + sizeof(struct icmp) + REJECT_QUOTE_BYTES)

enum frame_length { LENGTH_UNCHANGED, LENGTH_OF_ANY_ANSWER };

/* Makes the frame linear and private, so that writing to it allocates nothing. This may sleep, and
 * of the per-CPU data only `p` survives that. It is static, because a global function cannot enable
 * its caller's preemption. Returns 0 or a negative errno. */
static __noinline long frame_make_writable(context_t *ctx, struct packet *p,
					   enum frame_length length)
{
	struct packet kept = *p;
	long r;

	preemption_enable();
	if (length == LENGTH_UNCHANGED)
		r = bpf_skb_pull_data(ctx, context_bytes(ctx));
	else
		r = bpf_skb_change_tail(ctx, REJECT_BYTES_MAX, 0);
	preemption_disable();
	barrier();
	*p = kept;
	return r;
}

static __always_inline bool reject_answer(context_t *ctx, struct packet *p)
{
	if (has_inner_checksum(ctx, p)) {
		if (context_is_gso(ctx) && cancel_tunnel_gso(ctx, p) != 0)
			return false;
		return reject_tunnel_write(ctx, p) == 0 && reject_tunnel_checksum(ctx, p) == 0;
	}
	return (p->key.protocol == PROTOCOL_UDP && p->decision.named_port
			? refusal_write(ctx, p)
			: reject_write(ctx, p)) == 0;
}

/* Do the vport's packets of this direction pass the egress of its device? */
static __always_inline bool is_at_egress(const struct dfw_vport_config *config, __u8 direction)
{
	return direction == (config->flags & DFW_VPORT_REVERSED ? DFW_OUT : DFW_IN);
}

/* Sends the frame, which is its answer now, back where it came from. Returns the tc action. */
static __always_inline int send_back(context_t *ctx, const struct dfw_vport_config *config,
				     __u8 direction)
{
	ctx->mark = REJECT_MARK;
	return bpf_redirect(ctx->ifindex, is_at_egress(config, direction) ? BPF_F_INGRESS : 0);
}

/* Swaps two adjacent fields of the frame, each of at most 16 bytes. No checksum changes. */
static __always_inline bool frame_swap(context_t *ctx, __u32 offset, const __u32 bytes)
{
	__u8 both[2 * sizeof(struct dfw_addr)];

	return context_load_bytes(ctx, offset, both, 2 * bytes) == 0 &&
	       bpf_skb_store_bytes(ctx, offset, both + bytes, bytes, 0) == 0 &&
	       bpf_skb_store_bytes(ctx, offset + bytes, both, bytes, 0) == 0;
}

/* Readdresses the frame, which is a RST or a port probe now, to the original's receiver. Returns
 * the tc action. */
DFW_STEP int send_onward(context_t *ctx, const struct packet *p)
{
	__u32 l4_offset;
	bool swapped;

	if (!p)
		return TC_ACT_SHOT;
	l4_offset = ETHERNET_BYTES + answer_ip_bytes(p);
	if (context_bytes(ctx) != l4_offset + sizeof(struct tcp))
		return TC_ACT_SHOT;
	if (p->flags & PACKET_V6)
		swapped = frame_swap(ctx, ETHERNET_BYTES + offsetof(struct ip6, source), 16);
	else
		swapped = frame_swap(ctx, ETHERNET_BYTES + offsetof(struct ip4, source), 4);
	if (!swapped || !frame_swap(ctx, 0, 6) || !frame_swap(ctx, l4_offset, sizeof(__be16)))
		return TC_ACT_SHOT;
	return TC_ACT_UNSPEC;
}

/* Turns the frame into its answer and sends it. Returns the tc action: TC_ACT_SHOT on failure. */
DFW_STEP int write_and_send(context_t *ctx, struct packet *p, const struct dfw_vport_config *config)
{
	if (!p || !config || !reject_answer(ctx, p))
		return TC_ACT_SHOT;
	if (p->decision.resets_receiver ||
	    (p->decision.port_probe == PORT_PROBE_DUE && p->direction == DFW_IN))
		return send_onward(ctx, p);
	return send_back(ctx, config, p->direction);
}

static __always_inline int send_answer(context_t *ctx, struct packet *p,
				       const struct dfw_vport_config *config)
{
	if (packets_nest() && frame_make_writable(ctx, p, LENGTH_OF_ANY_ANSWER) != 0)
		return TC_ACT_SHOT;
	return write_and_send(ctx, p, config);
}

/* Answers a SYN during a flood with a challenge ACK, or a refused DNS query with an error. Neither
 * needs a rate limit. The SYN gets one short answer, whereas the VM would send and repeat a
 * SYN,ACK. The DNS error goes only to the VM, is no longer than its query, and is a normal step
 * through a resolver's search list. A port probe has been limited already. */
static __always_inline int answer_always(context_t *ctx, struct packet *p,
					 const struct dfw_vport_config *config)
{
	if (!answerable(p))
		return TC_ACT_SHOT;
	return send_answer(ctx, p, config);
}

/* Do all members of a server cluster get this frame? Another one may be serving its connection. */
static __always_inline bool is_for_cluster(context_t *ctx, const struct packet *p,
					   const struct dfw_vport_config *config)
{
	__u8 destination[6];

	if (p->direction != DFW_IN || config->flags & DFW_VPORT_HOST ||
	    !context_load(ctx, 0, destination, sizeof(destination)))
		return false;
	return destination[0] & 1 ||
	       (mac_of_nlb(destination) && !mac_equal(destination, config->macs[0].bytes));
}

/* Answers the packet if that is allowed. Returns the tc action. If a rule rejects the packet and it
 * gets no answer, changes the *reason to count. */
static __always_inline int reject(context_t *ctx, struct packet *p,
				  const struct dfw_vport_config *config, __u32 *reason)
{
	struct dfw_vport_state *state = vport_state(p->slot);
	__u32 per_second = config->profile.reject_per_second, why = DFW_REASON_REJECT_SILENT;
	int action = TC_ACT_SHOT;

	if (answerable(p) && !is_for_cluster(ctx, p, config)) {
		if (!state || !per_second ||
		    !bucket_take(&state->bucket_reject_ns, p->now_ns, per_second, per_second))
			why = DFW_REASON_REJECT_LIMIT;
		else
			action = send_answer(ctx, p, config);
	}
	if (action == TC_ACT_SHOT && *reason == DFW_REASON_REJECTED)
		*reason = why;
	return action;
}

#endif
