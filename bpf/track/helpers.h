/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_HELPERS_H
#define DFW_BPF_HELPERS_H

#include "bpf/track/expect.h"

/*
 * Ports that a payload announces. FTP names the data port on its control connection: the client by
 * PORT (RFC 959 4.1.2) and EPRT (RFC 2428 2), the server by the replies 227 and 229. If the
 * connection's rule has the helper `ftp`, the other end may connect to that port once. An address
 * in the text is ignored.
 *
 * Invariants:
 *   - Only whole lines count, in a segment that begins at a line boundary of the stream. So an
 *     attacker cannot announce a port by making an end echo text or split it.
 *   - A leg has DFW_LEG_LINE while its next byte begins a line. The fast path leaves such flows to
 *     the slow path. If both ends are in the middle of a line, the stream is not FTP (perhaps TLS),
 *     and parsing stops.
 *   - Ports below 1024 are never expected: servers listen there.
 *
 * SIP messages name the port on which each end receives a stream (SDP, RFC 8866 5.14). If the rule
 * has the helper `sip`, the other end may send to that port and the next (RTCP, RFC 3550 11). Each
 * datagram is parsed on its own, as is each TCP segment that begins a line.
 */

#define LOWEST_PORT 1024
#define TEXT_PART   128 /* payload bytes copied and parsed at a time; a power of two */
#define FTP_PARTS   4	/* only so many times TEXT_PART bytes of a segment are parsed */
#define SIP_PARTS   16
#define SIP_STREAMS 4 /* the most media streams expected from one message */

enum text_line {
	LINE_BEGINS = 0, /* the line's first four letters are still being read */
	LINE_NUMBERS,	 /* FTP's PORT or 227, with h1,h2,h3,h4,p1,p2 */
	LINE_FIELDS,	 /* FTP's EPRT or 229, with |protocol|address|port| */
	LINE_STREAM,	 /* SDP: m=audio port ... */
	LINE_OTHER,
};

/* The state of a parser that reads one byte at a time. It lies in the per-CPU scratch buffer. */
struct text {
	__u32 word;		  /* the line's first letters */
	__u32 value;		  /* the current number */
	__u32 before;		  /* the previous number */
	__u16 ports[SIP_STREAMS]; /* the announced ports; FTP: only the last */
	__u8 streams;		  /* the number of `ports` */
	__u8 sip;
	__u8 client;	/* FTP: the client sent this text */
	__u8 line;	/* enum text_line */
	__u8 letters;	/* letters in `word` so far */
	__u8 numbers;	/* numbers begun so far */
	__u8 digits;	/* the previous byte was a digit */
	__u8 delimiter; /* the field separator of EPRT or 229; 0: not seen yet */
	__u8 fields;	/* delimiters seen so far */
	__u8 bytes[TEXT_PART];
};
static_assert(sizeof(struct text) <= SCRATCH_BYTES, "must fit the scratch");

#define TEXT_WORD(a, b, c, d) ((__u32)(a) << 24 | (b) << 16 | (c) << 8 | (d))

/* Classifies a line by its first four letters. */
static __always_inline void text_begins(struct text *text)
{
	__u32 letters = text->word & ~0x20202020U; /* upper case; mangles other characters */

	text->line = LINE_OTHER;
	text->numbers = text->digits = text->fields = text->delimiter = 0;
	if (text->sip) {
		if (text->word >> 16 == ('m' << 8 | '='))
			text->line = LINE_STREAM;
		return;
	}
	if (text->client ? letters == TEXT_WORD('P', 'O', 'R', 'T')
			 : text->word == TEXT_WORD('2', '2', '7', ' '))
		text->line = LINE_NUMBERS;
	else if (text->client ? letters == TEXT_WORD('E', 'P', 'R', 'T')
			      : text->word == TEXT_WORD('2', '2', '9', ' '))
		text->line = LINE_FIELDS;
}

static __always_inline void text_names(struct text *text, __u32 port)
{
	__u32 index = text->streams;

	text->line = LINE_OTHER;
	/* A stream also needs the next port, for RTCP. */
	if (port < LOWEST_PORT || port + text->sip > 65535)
		return;
	barrier_var(index);
	text->ports[index & (SIP_STREAMS - 1)] = port;
	text->streams += text->sip;
}

/* Parses a byte of an SDP media line: m=<media> <port>[/<number of ports>] <proto> <fmt>... */
static __always_inline void text_stream(struct text *text, __u32 byte)
{
	if (byte >= '0' && byte <= '9' && text->fields) {
		text->value = text->value > 65535 ? text->value : text->value * 10 + byte - '0';
	} else if (text->fields) {
		text_names(text, text->value);
	} else if (byte == ' ') {
		text->fields = 1;
		text->value = 0;
	}
}

/* Parses a byte of a PORT command or 227 reply. The six numbers are searched for, since the text
 * around them is not standardized (RFC 1123 4.1.2.6). */
static __always_inline void text_numbers(struct text *text, __u32 byte)
{
	bool digit = byte >= '0' && byte <= '9';

	if (digit && !text->digits) {
		text->numbers++;
		text->before = text->value;
		text->value = 0;
	}
	if (digit) {
		text->value = text->value * 10 + byte - '0';
		if (text->value > 255)
			text->line = LINE_OTHER;
	} else if (text->numbers == 6) {
		text_names(text, text->before << 8 | text->value);
	} else if (byte != ',' || !text->digits) {
		text->numbers = 0;
	}
	text->digits = digit;
}

/* Parses a byte of an EPRT command or 229 reply (RFC 2428). The server puts its fields in
 * parentheses. The first two may be empty. */
static __always_inline void text_fields(struct text *text, __u32 byte)
{
	if (!text->delimiter) {
		if (!text->client && !text->digits)
			text->digits = byte == '(';
		else if (byte > ' ')
			text->delimiter = byte;
		text->value = text->fields = 0;
	} else if (byte == text->delimiter) {
		if (++text->fields == 3)
			text_names(text, text->value);
		else
			text->value = 0;
	} else if (text->fields == 2) {
		if (byte < '0' || byte > '9' || text->value > 65535)
			text->line = LINE_OTHER;
		text->value = text->value * 10 + byte - '0';
	}
}

DFW_STEP int text_byte(struct text *text, __u32 at)
{
	__u32 byte;

	if (!text)
		return 0;
	byte = text->bytes[at & (TEXT_PART - 1)];
	if (text->line == LINE_NUMBERS)
		text_numbers(text, byte);
	else if (text->line == LINE_FIELDS)
		text_fields(text, byte);
	else if (text->line == LINE_STREAM)
		text_stream(text, byte);
	if (byte == '\n') {
		text->line = LINE_BEGINS;
		text->letters = 0;
	} else if (text->line == LINE_BEGINS) {
		text->word = text->word << 8 | byte;
		if (++text->letters == 4)
			text_begins(text);
	}
	return 0;
}

struct text_walk {
	struct text *text;
};

static long text_each(__u64 at, void *data)
{
	const struct text_walk *walk = data;

	text_byte(walk->text, at);
	return 0;
}

static __always_inline struct text *text_index(void)
{
	__u32 zero = 0;
	struct scratch *scratch = bpf_map_lookup_elem(&scratches, &zero);

	return scratch ? (struct text *)scratch->bytes : NULL;
}

/* Reads TEXT_PART bytes at `offset` of the frame, or `bytes` if that is less. */
DFW_STEP int text_part(context_t *ctx, __u32 offset, __u32 bytes)
{
	struct text_walk walk = {.text = text_index()};
	__u32 last = (bytes < TEXT_PART ? bytes : TEXT_PART) - 1;

	barrier_var(last); /* the verifier must see the bound on this register */
	if (!walk.text || last >= TEXT_PART)
		return 0;
	bytes = last + 1;
	if (context_load_bytes(ctx, offset, walk.text->bytes, bytes) < 0)
		return 0;
	bpf_loop(bytes, text_each, &walk, 0);
	return 0;
}

/* Does the segment begin a line? `ends`: it ends one, which is recorded for the next
 * segment. Call this before the tracker. */
static __always_inline bool stream_begins(const struct packet *p, struct dfw_flow *flow, bool ends)
{
	__u32 from, end;
	bool begins;

	if (flow_hold(p, flow) != LOCK_TAKEN)
		return false;
	from = p->direction == flow->initiator ? DFW_ORIG : DFW_REPLY;
	end = flow->legs[from & 1].end;
	begins = p->headers.tcp_seq == end && flow->leg_flags[from & 1] & DFW_LEG_LINE;
	if (!seq_before(p->headers.tcp_seq, end)) {
		if (ends)
			flow->leg_flags[from & 1] |= DFW_LEG_LINE;
		else
			flow->leg_flags[from & 1] &= ~DFW_LEG_LINE;
	}
	flow_unlock(flow);
	return begins;
}

/* Sets p->decision.named_port to the port that an FTP control segment announces. For SIP, sets it
 * to 1 if the segment must be parsed after it passes. */
DFW_STEP int text_look(context_t *ctx, struct packet *p, struct dfw_flow *flow)
{
	struct text *text;
	__u32 offset, bytes;
	__u8 last;

	if (!p || !flow || flow_helper(flow) == DFW_HELPER_DNS ||
	    p->headers.l4_bytes <= p->headers.tcp_header_bytes ||
	    p->flags & (PACKET_FRAGMENT_FIRST | PACKET_HALF_OPEN) ||
	    !context_load(ctx, p->headers.l4_offset + p->headers.l4_bytes - 1, &last,
			  sizeof(last)) ||
	    !stream_begins(p, flow, last == '\n'))
		return 0;
	if (flow_helper(flow) == DFW_HELPER_SIP) {
		p->decision.named_port = 1;
		return 0;
	}
	text = text_index();
	if (!text)
		return 0;
	__builtin_memset(text, 0, offsetof(struct text, bytes));
	text->client = p->direction == flow->initiator;
	offset = p->headers.l4_offset + p->headers.tcp_header_bytes;
	bytes = p->headers.l4_bytes - p->headers.tcp_header_bytes;
	for (int i = 0; i < FTP_PARTS && (__s32)bytes > 0; i++) {
		text_part(ctx, offset, bytes);
		offset += TEXT_PART;
		bytes -= TEXT_PART;
	}
	p->decision.named_port = text->ports[0];
	return 0;
}

/* Expects one flow from the other end to the `port` that this packet has announced. `state` selects
 * the timeout. */
DFW_STEP int helper_expect(struct packet *p, __u32 port, __u32 helper, __u32 state)
{
	struct dfw_flow_entry *scratch = scratch_space();

	if (!p || !scratch)
		return 0;
	scratch->key = p->key;
	expect_fill(p, &scratch->flow, !p->direction, p->decision.rule, helper,
		    p->decision.asked_port);
	scratch->flow.state = state;
	if (state == DFW_FLOW_UDP_STREAM) {
		if (scratch->key.protocol == PROTOCOL_TCP)
			scratch->flow.leg_flags[DFW_ORIG] = DFW_LEG_CALL_BY_TCP;
		scratch->key.protocol = PROTOCOL_UDP;
	}
	if (p->direction == DFW_OUT)
		scratch->key.local_port = port;
	else
		scratch->key.remote_port = port;
	expectation_key(&scratch->key, !p->direction);
	expectation_put(p, scratch);
	return 0;
}

static __always_inline void ftp_expect(struct packet *p)
{
	helper_expect(p, p->decision.named_port,
		      p->direction == p->decision.rule_direction ? DFW_HELPER_FTP_BACK
								 : DFW_HELPER_FTP,
		      DFW_FLOW_TCP_SYN_SENT);
}

/* Expects the streams that a SIP message announces. A call may ring for minutes before they
 * begin. */
DFW_STEP int sip_expect(context_t *ctx, struct packet *p)
{
	__u16 ports[SIP_STREAMS];
	struct text *text = text_index();
	__u32 header = sizeof(struct udp), offset, bytes, helper;

	if (!p || !text || p->flags & (PACKET_FRAGMENT_FIRST | PACKET_QUIET))
		return 0;
	if (p->key.protocol == PROTOCOL_TCP)
		header = p->decision.named_port ? p->headers.tcp_header_bytes : p->headers.l4_bytes;
	if (p->headers.l4_bytes <= header)
		return 0;
	__builtin_memset(text, 0, offsetof(struct text, bytes));
	text->sip = 1;
	offset = p->headers.l4_offset + header;
	bytes = p->headers.l4_bytes - header;
	for (int i = 0; i < SIP_PARTS && (__s32)bytes > 0; i++) {
		text_part(ctx, offset, bytes);
		offset += TEXT_PART;
		bytes -= TEXT_PART;
	}
	/* The helper depends on whether the sender is the caller or the callee. */
	helper = p->direction == p->decision.rule_direction ? DFW_HELPER_SIP_BACK
							    : DFW_HELPER_SIP_STREAM;
	__builtin_memcpy(ports, text->ports, sizeof(ports));
	for (int i = 0; i < SIP_STREAMS; i++)
		if (ports[i]) {
			helper_expect(p, ports[i], helper, DFW_FLOW_UDP_STREAM);
			helper_expect(p, ports[i] + 1, helper, DFW_FLOW_UDP_STREAM);
		}
	return 0;
}

#endif
