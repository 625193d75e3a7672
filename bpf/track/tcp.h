/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_TCP_H
#define DFW_BPF_TCP_H

#include <dfw/flow.h>
#include <dfw/reason.h>

#include "bpf/parse/context.h"

/*
 * The TCP tracker decides which segments a flow's ends may send. Windows follow Guido van Rooij,
 * "Real Stateful TCP Packet Filtering in IP Filter" (2001). RST and SYN on live connections follow
 * RFC 5961. The states are those of RFC 9293 3.3.2, as seen from the middle. The tracker changes
 * only the flow, which the caller has locked.
 *
 * Invariants, for the sender's leg `s` and the receiver's leg `r`. After the handshake, these
 * values only grow:
 *   s->end         highest seq + length that s has sent (SYN and FIN count one each)
 *   s->max_end     highest ack + window that r has sent; no segment of s begins beyond it
 *   s->ack         highest acknowledgement that s has sent; at first r's initial sequence number
 *   s->max_window  bounds how far a segment of r, or an acknowledgement, may lag behind s->ack
 *
 * A leg is the state of one end of the connection.
 */

struct tcp_segment {
	__u32 seq;
	__u32 ack;
	__u32 window; /* as in the header, not scaled */
	__u32 bytes;  /* length of the payload */
	__u8 flags;   /* enum tcp_flag */
	__u8 scale;   /* a SYN's window scale option, at most TCP_MAX_SCALE, or TCP_NO_SCALE */
	/* some segments bypass this tracker: via another host, or during an upgrade */
	__u8 shared;
};

#define TCP_MAX_SCALE 14 /* larger window scales are clamped to this (RFC 7323 2.3) */
#define TCP_NO_SCALE  0xff

/* Acknowledgements may lag behind by a window, but never less than this (van Rooij's
 * MAXACKWINDOW). */
#define TCP_MIN_ACK_LAG 66000

#define TCP_LOOSE_WINDOW DFW_RESYNC_WINDOW

/* Returns how far a segment may lie beyond the known window, because earlier ones may have bypassed
 * this tracker. */
static __always_inline __u32 tcp_ahead(const struct tcp_segment *segment)
{
	return segment->shared ? TCP_LOOSE_WINDOW : 0;
}

/* Above 0: drop, enum dfw_reason. QUIET: pass without changing or refreshing the flow, because the
 * receiver may refuse the segment. RESTART: a SYN after the old connection's end; decide it as a
 * new flow. */
enum tcp_verdict {
	TCP_PASS = 0,
	TCP_PASS_QUIET = -1,
	TCP_RESTART = -2,
};

/* Sequence numbers compare modulo 2^32 (RFC 9293 3.4). */
static __always_inline bool seq_before(__u32 a, __u32 b)
{
	return (__s32)(a - b) < 0;
}

static __always_inline bool seq_after(__u32 a, __u32 b)
{
	return seq_before(b, a);
}

/* Returns the later sequence number, or the larger of two windows (below 2^31). It has no branch,
 * which would make the verifier check all later code twice. */
static __always_inline __u32 seq_max(__u32 a, __u32 b)
{
	__u32 before = (__u32)((__s32)(a - b) >> 31); /* all ones, or 0 */

	barrier_var(before);
	return a - ((a - b) & before);
}

static __always_inline __u8 tcp_scale_of(const struct dfw_flow *flow, __u32 leg)
{
	return leg == DFW_ORIG ? flow->orig_scale : flow->reply_scale;
}

/* Window scaling applies only if both SYNs had the option (RFC 7323 2.2). */
static __always_inline void tcp_settle_scale(struct dfw_flow *flow)
{
	if (!(flow->leg_flags[DFW_ORIG] & DFW_LEG_SCALE) ||
	    !(flow->leg_flags[DFW_REPLY] & DFW_LEG_SCALE)) {
		flow->orig_scale = 0;
		flow->reply_scale = 0;
	}
}

/* Records a SYN's window scale. A retransmission may add the option; the answered SYN counts (RFC
 * 7323 2.2). */
static __always_inline void tcp_take_scale(struct dfw_flow *flow, const struct tcp_segment *segment,
					   __u32 from)
{
	if (segment->scale == TCP_NO_SCALE)
		return;
	flow->leg_flags[from & 1] |= DFW_LEG_SCALE;
	if (from == DFW_ORIG)
		flow->orig_scale = segment->scale;
	else
		flow->reply_scale = segment->scale;
}

static __always_inline void tcp_take_syn(struct dfw_flow *flow, const struct tcp_segment *segment,
					 __u32 from)
{
	struct dfw_leg *leg = &flow->legs[from & 1];

	leg->end = segment->seq + 1 + segment->bytes;
	leg->max_end = leg->end;
	flow->legs[!from].ack = segment->seq; /* nothing is acknowledged yet */
	leg->max_window = segment->window ? segment->window : 1;
	flow->leg_flags[from & 1] = DFW_LEG_SYN | (flow->leg_flags[from & 1] & DFW_LEG_LINE);
	tcp_take_scale(flow, segment, from);
}

/* Picks up a connection in the middle. This segment from the end `from` sets the windows of both
 * ends. Returns TCP_PASS or a reason to drop. */
static __always_inline int tcp_pick_up(struct dfw_flow *flow, const struct tcp_segment *segment,
				       __u32 from)
{
	struct dfw_leg *s = &flow->legs[from & 1], *r = &flow->legs[!from];
	const __u8 handshake = DFW_LEG_SYN | DFW_LEG_SYN_ACKED | DFW_LEG_SCALE | DFW_LEG_RESYNC;

	if (segment->flags & (TCP_SYN | TCP_RST) || !(segment->flags & TCP_ACK))
		return DFW_REASON_TCP_NO_FLOW;
	flow->state = segment->flags & TCP_FIN ? DFW_FLOW_TCP_FIN_WAIT : DFW_FLOW_TCP_ESTABLISHED;
	flow->leg_flags[from & 1] = handshake | (segment->flags & TCP_FIN ? DFW_LEG_FIN : 0);
	flow->leg_flags[!from] = handshake;
	flow->start = DFW_START_MISSED;
	/* Only the SYNs tell the window scales. Assume the largest, since too small a scale would
	 * drop data that the receiver has asked for. */
	flow->orig_scale = TCP_MAX_SCALE;
	flow->reply_scale = TCP_MAX_SCALE;
	s->end = segment->seq + segment->bytes + !!(segment->flags & TCP_FIN);
	/* The segment may be a keep-alive, whose number is one too low (RFC 9293 3.8.4). */
	if (s->end == segment->seq)
		s->end++;
	s->max_end = s->end + TCP_LOOSE_WINDOW;
	s->max_window = TCP_LOOSE_WINDOW;
	s->ack = segment->ack;
	r->end = segment->ack;
	r->max_end = segment->ack + TCP_LOOSE_WINDOW;
	r->max_window = TCP_LOOSE_WINDOW;
	r->ack = segment->seq;
	return TCP_PASS;
}

/* The first segment of a flow. Returns TCP_PASS or a reason to drop. */
static __always_inline int tcp_begin(struct dfw_flow *flow, const struct tcp_segment *segment,
				     bool strict)
{
	if ((segment->flags & (TCP_SYN | TCP_ACK)) != TCP_SYN)
		return strict ? DFW_REASON_TCP_NO_FLOW : tcp_pick_up(flow, segment, DFW_ORIG);
	flow->state = DFW_FLOW_TCP_SYN_SENT;
	tcp_take_syn(flow, segment, DFW_ORIG);
	return TCP_PASS;
}

/* Does `ack` cover the flow's first SYN, and at most the SYN's data? */
static __always_inline bool tcp_acknowledges_syn(const struct dfw_flow *flow, __u32 ack)
{
	return seq_after(ack, flow->legs[DFW_REPLY].ack) &&
	       !seq_after(ack, flow->legs[DFW_ORIG].end);
}

/* Does the segment accept or refuse the flow's unanswered SYN? */
static __always_inline bool tcp_answers_syn(const struct dfw_flow *flow,
					    const struct tcp_segment *segment, __u32 from)
{
	return flow->state == DFW_FLOW_TCP_SYN_SENT && from == DFW_REPLY &&
	       segment->flags & TCP_ACK && segment->flags & (TCP_SYN | TCP_RST) &&
	       tcp_acknowledges_syn(flow, segment->ack);
}

/* Does the segment answer a SYN that was repeated because the first answer was lost? The two
 * answers may differ: the server may have restarted, or switched to or from SYN cookies. */
static __always_inline bool tcp_answers_syn_again(const struct dfw_flow *flow,
						  const struct tcp_segment *segment, __u32 from)
{
	const __u8 repeated = DFW_LEG_SYN_ACKED | DFW_LEG_SYN_REPEATED;

	return flow->state == DFW_FLOW_TCP_SYN_RECEIVED && from == DFW_REPLY &&
	       (flow->leg_flags[DFW_ORIG] & repeated) == repeated && segment->flags & TCP_ACK &&
	       segment->ack == flow->legs[DFW_REPLY].ack;
}

static __always_inline bool tcp_has_ended(const struct dfw_flow *flow)
{
	return flow->state == DFW_FLOW_TCP_CLOSED || flow->state == DFW_FLOW_TCP_TIME_WAIT;
}

/* Has the connection ended, or may the end `from` have tried to open a new one in its place? */
static __always_inline bool tcp_is_abandoned(const struct dfw_flow *flow, __u32 from)
{
	if (tcp_has_ended(flow))
		return true;
	return from == DFW_ORIG && flow->leg_flags[DFW_ORIG] & DFW_LEG_SYN_REPEATED;
}

/* Is the RST in its receiver's window, as far as the firewall can see? The window of an abandoned
 * connection may have moved back: a delayed copy of the handshake's ACK creates the server's socket
 * anew from its SYN cookie, and only a RST with that old number removes it. */
static __always_inline bool tcp_reset_in_window(const struct dfw_flow *flow,
						const struct tcp_segment *segment, __u32 from)
{
	const struct dfw_leg *s = &flow->legs[from & 1], *r = &flow->legs[!from];
	__u32 lowest = r->ack + !(flow->leg_flags[from & 1] & DFW_LEG_SYN_ACKED);

	if (tcp_is_abandoned(flow, from))
		lowest -= TCP_MIN_ACK_LAG;
	return !seq_before(segment->seq, lowest) &&
	       seq_before(segment->seq, s->max_end + tcp_ahead(segment));
}

/* RFC 5961 3.2: a RST closes the flow only if its number is exact. Two numbers count as exact: the
 * receiver's last acknowledgement, and the end of the sender's data (its acknowledgement may be in
 * flight). Any other RST in the window is left to the receiver: earlier data may be lost, and the
 * challenge ACK triggers an exact RST. After a FIN either end may have dropped its state, so any
 * RST in the window counts. */
static __always_inline int tcp_reset(struct dfw_flow *flow, const struct tcp_segment *segment,
				     __u32 from)
{
	const struct dfw_leg *s = &flow->legs[from & 1], *r = &flow->legs[!from];
	__u8 s_flags = flow->leg_flags[from & 1], r_flags = flow->leg_flags[!from];
	bool acknowledged = s_flags & DFW_LEG_SYN_ACKED && segment->seq == r->ack;

	switch ((__u8)flow->state) {
	case DFW_FLOW_TCP_SYN_SENT:
		if (from == DFW_REPLY) {
			/* A RST refuses the connection only if it acknowledges the SYN (RFC 9293
			 * 3.10.7.3). */
			if (!tcp_answers_syn(flow, segment, from))
				return DFW_REASON_TCP_RST;
			break;
		}
		/* This answers a challenge ACK and resets the peer's old state (RFC 5961 4). */
		if (r_flags & DFW_LEG_CHALLENGED && segment->seq == r->end)
			return TCP_PASS_QUIET;
		/* The peer may expect the byte after the SYN, or after the SYN's data. */
		if (segment->seq != s->end && segment->seq != r->ack + 1)
			return DFW_REASON_TCP_RST;
		break;
	case DFW_FLOW_TCP_CLOSED:
		/* The RST is a retransmission, or answers a later segment of the peer. */
		if (!(s_flags & DFW_LEG_SYN) || (!acknowledged && segment->seq != s->end &&
						 !tcp_reset_in_window(flow, segment, from)))
			return DFW_REASON_TCP_RST;
		return TCP_PASS_QUIET;
	default:
		if (acknowledged || segment->seq == s->end ||
		    tcp_answers_syn_again(flow, segment, from))
			break;
		if ((s_flags | r_flags) & DFW_LEG_FIN && !seq_before(segment->seq, r->ack) &&
		    !seq_after(segment->seq, s->max_end))
			break;
		return tcp_reset_in_window(flow, segment, from) ? TCP_PASS_QUIET
								: DFW_REASON_TCP_RST;
	}
	flow->state = DFW_FLOW_TCP_CLOSED;
	flow->leg_flags[DFW_ORIG] &= ~DFW_LEG_OUTLIVED_RST;
	flow->leg_flags[DFW_REPLY] &= ~DFW_LEG_OUTLIVED_RST;
	return TCP_PASS;
}

/* Is this a retransmission of the end's SYN? The SYN's number is known until it is acknowledged.
 * After that, it is derived from the acknowledgement or from the end of its data. More data may
 * have followed, and a retransmission may omit the SYN's data (RFC 7413 4.2). */
static __always_inline bool tcp_repeats_syn(const struct dfw_flow *flow,
					    const struct tcp_segment *segment, __u32 from)
{
	__u32 acknowledged = flow->legs[!from].ack;
	__u8 flags = flow->leg_flags[from & 1];

	if (flags & DFW_LEG_SYN_ACKED)
		return segment->seq + 1 == acknowledged ||
		       segment->seq + 1 + segment->bytes == flow->legs[from & 1].end;
	return flags & DFW_LEG_SYN && segment->seq == acknowledged;
}

/* Tracks a SYN without ACK on an existing flow. */
static __always_inline int tcp_syn(struct dfw_flow *flow, const struct tcp_segment *segment,
				   __u32 from)
{
	struct dfw_leg *s = &flow->legs[from & 1];

	switch ((__u8)flow->state) {
	case DFW_FLOW_TCP_TIME_WAIT:
	case DFW_FLOW_TCP_CLOSED:
		return TCP_RESTART;
	case DFW_FLOW_TCP_SYN_SENT:
		if (from == DFW_REPLY) {
			/* Simultaneous open, RFC 9293 3.5 figure 8. */
			tcp_take_syn(flow, segment, DFW_REPLY);
			s->max_end = s->end + flow->legs[DFW_ORIG].max_window;
			flow->legs[DFW_ORIG].max_end =
				flow->legs[DFW_ORIG].end + flow->legs[DFW_REPLY].max_window;
			tcp_settle_scale(flow);
			flow->state = DFW_FLOW_TCP_SYN_RECEIVED;
			return TCP_PASS;
		}
		/* A SYN with another number is a new attempt, and the answer must match it. */
		if (segment->seq != flow->legs[DFW_REPLY].ack)
			return TCP_RESTART;
		tcp_take_scale(flow, segment, DFW_ORIG);
		return TCP_PASS;
	case DFW_FLOW_TCP_SYN_RECEIVED:
		if (!tcp_repeats_syn(flow, segment, from))
			break;
		if (from == DFW_ORIG)
			flow->leg_flags[DFW_ORIG] |= DFW_LEG_SYN_REPEATED;
		return TCP_PASS;
	default:
		if (from == DFW_ORIG)
			flow->leg_flags[DFW_ORIG] |= DFW_LEG_SYN_REPEATED;
	}
	/* The initiator may have lost its state. It gets a challenge ACK, answers with an exact
	 * RST, and its next SYN restarts the flow (RFC 5961 4). If both ends have lost their state,
	 * see reopen.h. A SYN from the responder would be a flow in the other direction. */
	return from == DFW_REPLY ? DFW_REASON_TCP_STATE : TCP_PASS_QUIET;
}

/* Records the SYN,ACK that accepts the flow's SYN. */
static __always_inline void tcp_take_answer(struct dfw_flow *flow,
					    const struct tcp_segment *segment)
{
	struct dfw_leg *orig = &flow->legs[DFW_ORIG], *reply = &flow->legs[DFW_REPLY];

	tcp_take_syn(flow, segment, DFW_REPLY);
	reply->ack = segment->ack;
	reply->max_end = reply->end + orig->max_window;
	orig->max_end = seq_max(orig->max_end, segment->ack + reply->max_window);
	flow->leg_flags[DFW_ORIG] |= DFW_LEG_SYN_ACKED;
	tcp_settle_scale(flow);
	flow->state = DFW_FLOW_TCP_SYN_RECEIVED;
}

/* Tracks a second SYN,ACK with a different sequence number, while the first is unacknowledged. */
static __always_inline int tcp_replace_answer(struct dfw_flow *flow,
					      const struct tcp_segment *segment, __u32 from)
{
	if (!tcp_answers_syn_again(flow, segment, from))
		return DFW_REASON_TCP_STATE;
	/* If the first SYN,ACK had no window scale option, the initiator's scale was discarded.
	 * Assume the largest. */
	if (!(flow->leg_flags[DFW_REPLY] & DFW_LEG_SCALE))
		flow->orig_scale = TCP_MAX_SCALE;
	flow->leg_flags[DFW_ORIG] &= ~DFW_LEG_SYN_REPEATED;
	tcp_take_answer(flow, segment);
	return TCP_PASS;
}

/* Tracks a segment of the responder while the SYN is unanswered. */
static __always_inline int tcp_syn_answer(struct dfw_flow *flow, const struct tcp_segment *segment)
{
	struct dfw_leg *reply = &flow->legs[DFW_REPLY];

	if (!(segment->flags & TCP_SYN)) {
		/* RFC 5961 4: the peer may still have an old connection. Its challenge ACK passes,
		 * so that the initiator can reset it. Data and FIN do not pass. */
		if (segment->bytes || segment->flags & TCP_FIN)
			return DFW_REASON_TCP_STATE;
		/* unused so far, so it saves the number that the RST must have */
		reply->end = segment->ack;
		flow->leg_flags[DFW_REPLY] |= DFW_LEG_CHALLENGED;
		return TCP_PASS_QUIET;
	}
	if (!tcp_answers_syn(flow, segment, DFW_REPLY))
		return DFW_REASON_TCP_ACK;
	tcp_take_answer(flow, segment);
	return TCP_PASS;
}

/* Handles a segment of the initiator before any SYN,ACK was seen. It passes, without changing the
 * flow, if the SYN,ACK may have come through another host that has not reported it yet. */
static __always_inline int tcp_early(const struct dfw_flow *flow, const struct tcp_segment *segment)
{
	__u32 end = flow->legs[DFW_ORIG].end;

	if (!segment->shared || segment->flags & TCP_SYN || !(segment->flags & TCP_ACK) ||
	    seq_before(segment->seq, end) || seq_after(segment->seq, end + TCP_LOOSE_WINDOW))
		return DFW_REASON_TCP_STATE;
	return TCP_PASS_QUIET;
}

/* Is the number too old to be sent again to the receiver `r`? Its acknowledgements may be lost
 * beyond the firewall, so the sender may be a whole window behind them. The margin is for a
 * keep-alive or probe, which lies one byte lower, and for senders that overrun the window. This
 * compares distances, because two windows and the margin may span more than 2^31. */
static __always_inline bool tcp_too_old(const struct dfw_leg *r, __u32 seq)
{
	return (__s32)(r->ack - seq) > (__s32)(r->max_window + TCP_MIN_ACK_LAG);
}

/* Is the segment within the windows? Van Rooij's four bounds. `end` counts SYN and FIN. */
static __always_inline int tcp_in_window(const struct dfw_flow *flow,
					 const struct tcp_segment *segment, __u32 from, __u32 end)
{
	const struct dfw_leg *s = &flow->legs[from & 1], *r = &flow->legs[!from];
	__u32 lag = seq_max(s->max_window, TCP_MIN_ACK_LAG);
	__u32 r_end = flow->leg_flags[!from] & DFW_LEG_RESYNC ? r->max_end : r->end;
	__u32 ahead = tcp_ahead(segment);

	/* I: begins within the peer's window, or at its edge for a zero-window probe. */
	if (seq_after(segment->seq, s->max_end + ahead))
		return DFW_REASON_TCP_WINDOW;
	/* II: is no older than a retransmission can be. */
	if (tcp_too_old(r, end))
		return DFW_REASON_TCP_WINDOW;
	/* III and IV: acknowledges data that was sent, and not too long ago (RFC 5961 5.2). */
	if (seq_after(segment->ack, r_end + ahead) || seq_before(segment->ack, s->ack - lag))
		return DFW_REASON_TCP_ACK;
	/* The sender must acknowledge the peer's SYN, which proves that it has seen it. */
	if (!(flow->leg_flags[!from] & DFW_LEG_SYN_ACKED) && !seq_after(segment->ack, s->ack))
		return DFW_REASON_TCP_ACK;
	/* After its FIN an end sends nothing new (RFC 9293 3.10.4). */
	if (flow->leg_flags[from & 1] & DFW_LEG_FIN && seq_after(end, s->end))
		return DFW_REASON_TCP_STATE;
	return TCP_PASS;
}

static __always_inline void tcp_advance(struct dfw_flow *flow, const struct tcp_segment *segment,
					__u32 from, __u32 end)
{
	struct dfw_leg *s = &flow->legs[from & 1], *r = &flow->legs[!from];
	__u8 *s_flags = &flow->leg_flags[from & 1], *r_flags = &flow->leg_flags[!from];
	__u32 window = segment->window;

	if (!(segment->flags & TCP_SYN)) /* RFC 7323 2.2: a SYN's window is never scaled */
		window <<= tcp_scale_of(flow, from);

	s->end = seq_max(s->end, end);
	s->max_window = seq_max(window, s->max_window);
	s->ack = seq_max(s->ack, segment->ack);
	*r_flags |= DFW_LEG_SYN_ACKED;
	r->max_end = seq_max(r->max_end, segment->ack + seq_max(window, 1));
	/* A retransmission does not show how far its sender had come. So no segment ends RESYNC;
	 * it times out. */
	if (*r_flags & DFW_LEG_RESYNC || segment->shared)
		r->end = seq_max(r->end, segment->ack);

	/* A FIN counts only at the end of the sender's data. */
	if (segment->flags & TCP_FIN && end == s->end)
		*s_flags |= DFW_LEG_FIN;
	if (*r_flags & DFW_LEG_FIN && segment->ack == r->end)
		*r_flags |= DFW_LEG_FIN_ACKED;
}

/* Derives the connection's state from the flags of its two directions. */
static __always_inline __u8 tcp_state(const struct dfw_flow *flow)
{
	__u8 both = flow->leg_flags[DFW_ORIG] & flow->leg_flags[DFW_REPLY];
	__u8 any = flow->leg_flags[DFW_ORIG] | flow->leg_flags[DFW_REPLY];

	if (!(both & DFW_LEG_SYN_ACKED))
		return DFW_FLOW_TCP_SYN_RECEIVED;
	if (both & DFW_LEG_FIN_ACKED)
		return DFW_FLOW_TCP_TIME_WAIT;
	if (both & DFW_LEG_FIN)
		return DFW_FLOW_TCP_CLOSING;
	if (any & DFW_LEG_FIN)
		return DFW_FLOW_TCP_FIN_WAIT;
	return DFW_FLOW_TCP_ESTABLISHED;
}

/* Tracks a later fragment of a segment whose first fragment tcp_track has seen. `segment` describes
 * this fragment, with the FIN only on the last. It is checked like a segment of its own, because
 * its offset could reach beyond the window. Returns TCP_PASS, or a reason to drop with nothing
 * changed. */
static __always_inline int tcp_track_rest(struct dfw_flow *flow, const struct tcp_segment *segment,
					  __u32 from)
{
	struct dfw_leg *s = &flow->legs[from & 1];
	__u32 end = segment->seq + segment->bytes + !!(segment->flags & TCP_FIN);
	__u32 max = s->max_end + tcp_ahead(segment);

	if (flow->state == DFW_FLOW_TCP_CLOSED)
		return seq_after(segment->seq, max) ? DFW_REASON_TCP_WINDOW : TCP_PASS;
	/* A SYN with data (RFC 7413) has no window yet: allow the largest datagram. */
	if (flow->state == DFW_FLOW_TCP_SYN_SENT) {
		if (segment->flags & TCP_FIN)
			return DFW_REASON_TCP_STATE;
		max = flow->legs[!from].ack + 65535;
	}
	if (seq_after(segment->seq, max))
		return DFW_REASON_TCP_WINDOW;
	if (flow->leg_flags[from & 1] & DFW_LEG_FIN && seq_after(end, s->end))
		return DFW_REASON_TCP_STATE;
	s->end = seq_max(s->end, end);
	if (flow->state == DFW_FLOW_TCP_SYN_SENT)
		s->max_end = seq_max(s->max_end, end);
	if (segment->flags & TCP_FIN && end == s->end) {
		flow->leg_flags[from & 1] |= DFW_LEG_FIN;
		flow->state = tcp_state(flow);
	}
	return TCP_PASS;
}

/* Does the segment acknowledge data that were sent after the flow's RST? Then both ends have
 * ignored the RST, as they do if it lacks their signature (RFC 2385, RFC 5925). A flow whose
 * payload is inspected stays closed, since the inspection depends on the tracked numbers. */
static __always_inline bool tcp_disproves_reset(const struct dfw_flow *flow,
						const struct tcp_segment *segment, __u32 from)
{
	const __u8 s_flags = flow->leg_flags[from & 1], r_flags = flow->leg_flags[!from];
	const struct dfw_leg *r = &flow->legs[!from];

	if (segment->flags & (TCP_SYN | TCP_RST) || (s_flags | r_flags) & DFW_LEG_LINE)
		return false;
	return r_flags & DFW_LEG_OUTLIVED_RST && s_flags & r_flags & DFW_LEG_SYN_ACKED &&
	       seq_after(segment->ack, r->end) && !seq_after(segment->ack, r->max_end);
}

/* After a RST the windows are frozen, but segments within them still pass. The RST may be lost, or
 * its receiver may ask for an exact one, and only its sender can repeat it (RFC 7857 2.2, RFC 5961
 * 3.2). */
static __always_inline int tcp_after_reset(struct dfw_flow *flow, const struct tcp_segment *segment,
					   __u32 from, __u32 end)
{
	struct dfw_leg *s = &flow->legs[from & 1], *r = &flow->legs[!from];
	const __u32 frozen_end = r->end;
	int verdict;

	/* The initiator has reset its own attempt, and this may be the SYN,ACK that was already on
	 * its way. */
	if (!(flow->leg_flags[from & 1] & DFW_LEG_SYN))
		return segment->flags & TCP_SYN && tcp_acknowledges_syn(flow, segment->ack)
			       ? TCP_PASS
			       : DFW_REASON_TCP_STATE;
	if (!(flow->leg_flags[!from] & DFW_LEG_SYN))
		return DFW_REASON_TCP_STATE;
	if (tcp_disproves_reset(flow, segment, from))
		r->end = segment->ack;
	verdict = tcp_in_window(flow, segment, from, end);
	if (verdict != TCP_PASS) {
		r->end = frozen_end;
	} else if (r->end != frozen_end) {
		flow->leg_flags[DFW_ORIG] &= ~DFW_LEG_OUTLIVED_RST;
		tcp_advance(flow, segment, from, end);
		flow->state = tcp_state(flow);
	} else if (seq_after(end, s->end)) {
		flow->leg_flags[from & 1] |= DFW_LEG_OUTLIVED_RST;
	}
	return verdict;
}

/* Tracks a segment with valid flags from the end `from` (enum dfw_leg_index). Returns enum
 * tcp_verdict. Changes the flow only for TCP_PASS, or to note a SYN or a challenge ACK. */
static __always_inline int tcp_track(struct dfw_flow *flow, const struct tcp_segment *segment,
				     __u32 from)
{
	__u32 end = segment->seq + segment->bytes + !!(segment->flags & TCP_SYN) +
		    !!(segment->flags & TCP_FIN);
	int verdict;

	if (segment->flags & TCP_RST)
		return tcp_reset(flow, segment, from);
	if ((segment->flags & (TCP_SYN | TCP_ACK)) == TCP_SYN)
		return tcp_syn(flow, segment, from);

	switch ((__u8)flow->state) {
	case DFW_FLOW_TCP_SYN_SENT:
		return from == DFW_REPLY ? tcp_syn_answer(flow, segment) : tcp_early(flow, segment);
	case DFW_FLOW_TCP_SYN_RECEIVED:
		/* In a simultaneous open a SYN,ACK repeats the SYN, even after later data. */
		if (segment->flags & TCP_SYN) {
			if (!tcp_repeats_syn(flow, segment, from))
				return tcp_replace_answer(flow, segment, from);
			end = flow->legs[from & 1].end;
		}
		break;
	case DFW_FLOW_TCP_CLOSED:
		return tcp_after_reset(flow, segment, from, end);
	}

	verdict = tcp_in_window(flow, segment, from, end);
	if (verdict != TCP_PASS)
		return verdict;
	/* A SYN,ACK on a live connection is forged, or its ACK was lost. The receiver discards it
	 * and sends an ACK (RFC 5961 4.2). */
	if (segment->flags & TCP_SYN && flow->state != DFW_FLOW_TCP_SYN_RECEIVED)
		return TCP_PASS_QUIET;
	tcp_advance(flow, segment, from, end);
	flow->state = tcp_state(flow);
	return TCP_PASS;
}

#endif
