/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_SCTP_H
#define DFW_BPF_SCTP_H

#include <dfw/flow.h>
#include <dfw/reason.h>

#include "bpf/parse/packet.h"

/*
 * The SCTP tracker (RFC 9260). Two verification tags protect an association. Each end picks one in
 * its INIT or INIT ACK, and every packet to that end must carry it (8.5). A leg's `tag` is the tag
 * in packets FROM that end. Its `init_tag` is a newer, proposed tag (a collision, 5.2.1, or a
 * restart, 5.2.2), which the cookie exchange confirms. So a stale or forged INIT ACK can propose a
 * tag, but never replace one.
 *
 * A path on another NIC of the VM is a flow of that NIC's vport, which has not seen the handshake.
 * So at a vport with siblings, as in conntrack, a HEARTBEAT opens a flow if the rules allow it. It
 * proposes its tag, which only the other end's HEARTBEAT ACK confirms. That also gives a path the
 * tags of a later association on the same ports.
 */

enum sctp_chunk {
	SCTP_DATA = 0,
	SCTP_INIT = 1,
	SCTP_INIT_ACK = 2,
	SCTP_HEARTBEAT = 4,
	SCTP_HEARTBEAT_ACK = 5,
	SCTP_ABORT = 6,
	SCTP_SHUTDOWN = 7,
	SCTP_SHUTDOWN_ACK = 8,
	SCTP_ERROR = 9,
	SCTP_COOKIE_ECHO = 10,
	SCTP_COOKIE_ACK = 11,
	SCTP_SHUTDOWN_COMPLETE = 14,
	SCTP_AUTH = 15, /* RFC 4895: precedes the chunks that it authenticates */
};

#define SCTP_HEADER_BYTES  12
#define SCTP_MAX_CHUNKS	   16
#define SCTP_INIT_BYTES	   20
#define SCTP_REFLECTED_TAG 1 /* the T bit of ABORT and SHUTDOWN COMPLETE */

enum sctp_verdict {
	SCTP_PASS = 0,
	SCTP_PASS_QUIET = -1,
	SCTP_RESTART = -2, /* an INIT where the old association is over */
};

static __always_inline bool sctp_stands_alone(__u8 chunk)
{
	return chunk == SCTP_INIT || chunk == SCTP_INIT_ACK || chunk == SCTP_SHUTDOWN_COMPLETE;
}

struct sctp_chunk_header {
	__u8 type;
	__u8 flags;
	__be16 bytes;
};

/* Returns the length of a leading AUTH chunk, or 0. */
static __always_inline __u32 sctp_auth_bytes(context_t *ctx, __u32 offset)
{
	struct sctp_chunk_header chunk;

	if (!context_load(ctx, offset, &chunk, sizeof(chunk)) || chunk.type != SCTP_AUTH)
		return 0;
	return (bpf_ntohs(chunk.bytes) + 3) & ~3U;
}

/* Parses the chunk at `at`, which must end by `end`. Returns the next chunk's offset, or 0 if this
 * one is invalid. */
DFW_STEP __u32 sctp_chunk(context_t *ctx, struct packet *p, __u32 at, __u32 end)
{
	struct sctp_chunk_header chunk;
	struct sctp_packet *sctp;
	__u32 length;

	if (!p || at + sizeof(chunk) > p->headers.l4_bytes ||
	    !context_load(ctx, p->headers.l4_offset + at, &chunk, sizeof(chunk)))
		return 0;
	sctp = &p->headers.sctp;
	length = bpf_ntohs(chunk.bytes);
	if (length < sizeof(chunk) || at + length > end)
		return 0;
	if (!sctp->nr_chunks) {
		sctp->lead = chunk.type;
		sctp->lead_flags = chunk.flags;
		if (chunk.type == SCTP_INIT || chunk.type == SCTP_INIT_ACK) {
			__be32 word;

			if (length < SCTP_INIT_BYTES || at + 8 > p->headers.l4_bytes ||
			    !context_load(ctx, p->headers.l4_offset + at + 4, &word, sizeof(word)))
				return 0;
			sctp->init_tag = bpf_ntohl(word);
			if (!sctp->init_tag)
				return 0;
		}
	} else {
		if (sctp_stands_alone(sctp->lead) || sctp_stands_alone(chunk.type))
			return 0;
		if (chunk.type == SCTP_ABORT)
			sctp->aborts = 1;
	}
	sctp->nr_chunks++;
	return at + ((length + 3) & ~3U);
}

/* Parses the chunks. Returns 0 or a reason to drop. INIT, INIT ACK and SHUTDOWN COMPLETE must be
 * alone (6.10), even without an AUTH (RFC 4895 3.2). Otherwise a leading AUTH is skipped. Chunks
 * after the first 16 and in later fragments are not parsed. At worst that misses an ABORT, and the
 * flow stays until it expires or an INIT restarts it. */
DFW_STEP int sctp_parse(context_t *ctx, struct packet *p)
{
	__u32 at = SCTP_HEADER_BYTES, bytes, end, auth;
	struct sctp_packet *sctp;
	__be32 word;

	if (!p)
		return DFW_REASON_INTERNAL;
	bytes = p->headers.l4_bytes;
	/* The last chunk of a first fragment may go on in the next. */
	end = p->flags & PACKET_FRAGMENT_FIRST ? bytes + 65535 : bytes;
	sctp = &p->headers.sctp;
	__builtin_memset(sctp, 0, sizeof(*sctp));
	if (!context_load(ctx, p->headers.l4_offset + 4, &word, sizeof(word)))
		return DFW_REASON_SCTP_CHUNK;
	sctp->tag = bpf_ntohl(word);
	auth = sctp_auth_bytes(ctx, p->headers.l4_offset + at);
	at += auth;
	for (int i = 0; i < SCTP_MAX_CHUNKS && at < bytes; i++) {
		at = sctp_chunk(ctx, p, at, end);
		if (!at)
			return DFW_REASON_SCTP_CHUNK;
	}
	if (sctp->lead == SCTP_ABORT)
		sctp->aborts = 1;
	if (auth && sctp_stands_alone(sctp->lead))
		return DFW_REASON_SCTP_CHUNK;
	/* RFC 9260 8.5.1: the verification tag is 0 for INIT, and only for INIT. */
	if ((sctp->lead == SCTP_INIT) != (sctp->tag == 0))
		return DFW_REASON_SCTP_TAG;
	return sctp->nr_chunks ? 0 : DFW_REASON_SCTP_CHUNK;
}

static __always_inline int sctp_begin(struct dfw_flow *flow, const struct sctp_packet *sctp,
				      bool has_siblings)
{
	if (sctp->lead == SCTP_INIT)
		dfw_leg_tags(&flow->legs[DFW_REPLY])->init_tag = sctp->init_tag;
	else if (sctp->lead == SCTP_HEARTBEAT && has_siblings)
		dfw_leg_tags(&flow->legs[DFW_ORIG])->heartbeat_tag = sctp->tag;
	else
		return DFW_REASON_SCTP_NO_FLOW;
	flow->state = DFW_FLOW_SCTP_INIT;
	return SCTP_PASS;
}

#define SCTP_AGAIN_NS 1000000000ULL /* the earliest retransmission: RTO.Min (RFC 9260 16) */

/* Tracks a packet from the end `from`. `again`: it is late enough to be a retransmission. */
static __always_inline int sctp_track(struct dfw_flow *flow, const struct sctp_packet *sctp,
				      __u32 from, bool again, bool has_siblings)
{
	struct dfw_sctp_tags *s = dfw_leg_tags(&flow->legs[from & 1]);
	struct dfw_sctp_tags *r = dfw_leg_tags(&flow->legs[!from]);
	bool proposed = s->init_tag && sctp->tag == s->init_tag;
	bool right = (s->tag && sctp->tag == s->tag);

	if (sctp->lead == SCTP_INIT) {
		if (flow->state == DFW_FLOW_SCTP_CLOSED)
			return SCTP_RESTART;
		r->init_tag = sctp->init_tag;
		return flow->state == DFW_FLOW_SCTP_INIT ? SCTP_PASS : SCTP_PASS_QUIET;
	}
	/* Answers to out-of-the-blue packets reflect the tag (8.5.1 B, C). */
	if ((sctp->lead == SCTP_ABORT || sctp->lead == SCTP_SHUTDOWN_COMPLETE) &&
	    sctp->lead_flags & SCTP_REFLECTED_TAG)
		right = r->tag ? sctp->tag == r->tag : r->init_tag && sctp->tag == r->init_tag;

	switch (sctp->lead) {
	case SCTP_INIT_ACK:
		if (!right && !proposed)
			return DFW_REASON_SCTP_TAG;
		/* Each answer to a repeated INIT has another tag, and the initiator takes the first
		 * that reaches it (5.2.3). So keep the first tag beside the latest. */
		if (flow->state == DFW_FLOW_SCTP_COOKIE && !r->tag && r->init_tag != sctp->init_tag)
			r->tag = r->init_tag;
		r->init_tag = sctp->init_tag;
		if (flow->state == DFW_FLOW_SCTP_INIT)
			flow->state = DFW_FLOW_SCTP_COOKIE;
		else if (flow->state != DFW_FLOW_SCTP_COOKIE)
			return SCTP_PASS_QUIET;
		return SCTP_PASS;
	case SCTP_COOKIE_ECHO:
		if (!right && !proposed)
			return DFW_REASON_SCTP_TAG;
		if (proposed)
			s->tag = s->init_tag;
		return SCTP_PASS;
	case SCTP_COOKIE_ACK:
		if (!right && !proposed)
			return DFW_REASON_SCTP_TAG;
		if (!r->tag) /* it answers no COOKIE ECHO (5.2.5) */
			return DFW_REASON_SCTP_NO_FLOW;
		if (proposed)
			s->tag = s->init_tag;
		if (flow->state == DFW_FLOW_SCTP_INIT || flow->state == DFW_FLOW_SCTP_COOKIE)
			flow->state = DFW_FLOW_SCTP_ESTABLISHED;
		return SCTP_PASS;
	case SCTP_HEARTBEAT:
		if (right || !has_siblings)
			break;
		if (flow->state == DFW_FLOW_SCTP_CLOSED)
			return SCTP_RESTART;
		s->heartbeat_tag = sctp->tag;
		return SCTP_PASS_QUIET;
	case SCTP_HEARTBEAT_ACK:
		if (right || !r->heartbeat_tag)
			break;
		*s = (struct dfw_sctp_tags){.tag = sctp->tag};
		*r = (struct dfw_sctp_tags){.tag = r->heartbeat_tag};
		if (flow->state < DFW_FLOW_SCTP_ESTABLISHED)
			flow->state = DFW_FLOW_SCTP_ESTABLISHED;
		return SCTP_PASS;
	}

	if (sctp->aborts && !right && proposed && flow->state < DFW_FLOW_SCTP_ESTABLISHED)
		right = true; /* an INIT or COOKIE ECHO is refused */
	if (sctp->lead == SCTP_ERROR && proposed)
		right = true; /* a stale cookie, 5.2.6 */
	if (!right)
		return DFW_REASON_SCTP_TAG;
	if (sctp->aborts) {
		flow->state = DFW_FLOW_SCTP_CLOSED;
		return SCTP_PASS;
	}
	switch ((__u8)flow->state) {
	case DFW_FLOW_SCTP_INIT:
	case DFW_FLOW_SCTP_COOKIE:
		return sctp->lead == SCTP_ERROR ? SCTP_PASS : DFW_REASON_SCTP_NO_FLOW;
	case DFW_FLOW_SCTP_CLOSED:
		/* The ABORT or SHUTDOWN COMPLETE may be lost. Pass retransmissions, so that the end
		 * that has closed can answer them (8.4, rules 5 and 8). */
		return sctp->lead == SCTP_SHUTDOWN_ACK || sctp->lead == SCTP_SHUTDOWN_COMPLETE ||
				       again
			       ? SCTP_PASS_QUIET
			       : DFW_REASON_SCTP_NO_FLOW;
	}
	if (sctp->lead == SCTP_SHUTDOWN || sctp->lead == SCTP_SHUTDOWN_ACK)
		flow->state = DFW_FLOW_SCTP_SHUTDOWN;
	if (sctp->lead == SCTP_SHUTDOWN_COMPLETE)
		flow->state = DFW_FLOW_SCTP_CLOSED;
	return SCTP_PASS;
}

#endif
