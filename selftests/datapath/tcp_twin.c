// SPDX-License-Identifier: GPL-2.0
/*
 * Compares the TCP tracker of bpf/track/tcp.h with a slow twin, on conversations of two simulated
 * ends: loss, reordering, repeats, window scale, zero windows, keep-alive, half close, simultaneous
 * open and close, data in SYNs, RSTs exact and not, challenge ACKs, reuse of ports, wraparound.
 * Half of them include tampered segments.
 *
 * Two things must hold. The two trackers decide every segment alike and are in the same state after
 * it. No segment between two faithful ends is dropped. A failure prints the seed of its
 * conversation, which `tcp_twin SEED` plays again, segment by segment.
 *
 * Usage: tcp_twin [SEED]; TCP_TWIN_CONVERSATIONS in the environment: how many (default 240000)
 */
#include <inttypes.h>

#include "selftests/support/check.h"
#include "bpf/parse/context.h"
#include "bpf/track/tcp.h"
#include "selftests/support/classifier/random.h"

/*
 * ==== The twin ===================================================================================
 *
 * It keeps facts about each end, in numbers of 64 bits that do not wrap, and derives the phase of
 * the connection from them. A table by phase, kind of segment and sender decides each segment.
 *
 * The facts, and the sources of the rules:
 *
 *   isn, high   the end's SYN is at isn (RFC 9293 3.4); its sent data ends below high, SYN and
 *               FIN counting one each
 *   edge        the other end lets it send below this: the highest SEG.ACK + window that the other
 *               has said (RFC 9293 3.8.6: never to be taken back; a window of 0 lets one byte
 *               through, 3.8.6.1)
 *   window      the largest window that this end has offered. A SYN's is never scaled; all others
 *               are, when both SYNs had the option, by at most 14 (RFC 7323 2.2, 2.3)
 *   got         the highest acknowledgement that this end has sent: its RCV.NXT, as far as one can
 *               see from between
 *
 * Van Rooij ("Real Stateful TCP Packet Filtering in IP Filter", 2001), for a segment of A that ends
 * at `end`:
 *   I    it begins at most at A.edge (RFC 9293 3.10.7.4: a segment is acceptable if it begins in
 *        the window)
 *   II   end >= B.got - B.window - 66000: A may have heard none of a window's acknowledgements
 *   III  ack <= B.high: nothing is acknowledged that was not sent
 *   IV   ack >= A.got - max(A.window, 66000), his MAXACKWINDOW (RFC 5961 5.2)
 */

enum { MAX_ACK_LAG = 66000, LOOSE_WINDOW = 16 << 20, MAX_SCALE = 14, NO_SCALE = 0xff };

struct fact {
	bool syn, syn_acked, fin, fin_acked;
	bool unheard;	  /* picked up in the middle, so it may have sent more than is known */
	bool challenged;  /* its next empty ACK is a challenge ACK (RFC 5961) */
	bool asked_again; /* has sent a SYN since the last new answer */
	bool went_on;	  /* has sent new data since the RST */
	int scale;	  /* offered in its SYN; -1: none */
	int64_t isn, syn_end, high, edge, window, got;
	int64_t reset_at; /* where a RST that answers its challenge ACK must lie */
};

struct twin {
	struct fact ends[2]; /* initiator, responder */
	bool both_scale;
	bool reset;
};

enum phase { SYN_SENT, SYN_RECEIVED, OPEN, TIME_WAIT, RESET, PHASES };
enum kind { KIND_SYN, KIND_SYN_ACK, KIND_ACK, KIND_RST, KINDS };
enum verdict { PASS, QUIET, RESTART, DROP };
static const char *const verdict_names[] = {"pass", "quiet", "restart", "drop"};

enum rule {
	NEVER,	      /* drop */
	ALWAYS_QUIET, /* a SYN on a live connection: a challenge ACK answers it (RFC 5961 4.2) */
	ANEW,	      /* the old connection is over: RFC 9293 3.6.1, RFC 6191 */
	SAME_OR_ANEW, /* a SYN sent again, or another try */
	SAME_OR_QUIET,
	SAME_OR_NEVER,
	SIMULTANEOUS, /* RFC 9293 3.5, figure 8 */
	ANSWER,	      /* RFC 9293 3.10.7.3: to the SYN */
	CHALLENGE,    /* the other end is in an old connection, and says so (RFC 5961 4.2) */
	/* after a RST, which may be lost: passes in the window, changes no state (RFC 7857 2.2) */
	LATE,
	REPEAT,	      /* SYN,ACK before both SYNs are acknowledged: a SYN and an ordinary ACK */
	REPEAT_QUIET, /* SYN,ACK later on: the last ACK of the handshake was lost. Moves nothing */
	ORDINARY,
	REFUSE, /* RST in answer to the SYN */
	ABORT,	/* RST from the end whose SYN is not answered yet */
	EXACT,	/* RFC 5961 3.2; in the window its receiver asks for an exact one */
	AGAIN,	/* a RST after the RST */
};

static const uint8_t rules[PHASES][KINDS][2] = {
	[SYN_SENT] = {[KIND_SYN] = {SAME_OR_ANEW, SIMULTANEOUS},
		      [KIND_SYN_ACK] = {NEVER, ANSWER},
		      [KIND_ACK] = {NEVER, CHALLENGE},
		      [KIND_RST] = {ABORT, REFUSE}},
	[SYN_RECEIVED] = {[KIND_SYN] = {SAME_OR_QUIET, SAME_OR_NEVER},
			  [KIND_SYN_ACK] = {REPEAT, REPEAT},
			  [KIND_ACK] = {ORDINARY, ORDINARY},
			  [KIND_RST] = {EXACT, EXACT}},
	/* A SYN of the end that did not begin would be a connection of the other direction: that
	 * needs its own rule. */
	[OPEN] = {[KIND_SYN] = {ALWAYS_QUIET, NEVER},
		  [KIND_SYN_ACK] = {REPEAT_QUIET, REPEAT_QUIET},
		  [KIND_ACK] = {ORDINARY, ORDINARY},
		  [KIND_RST] = {EXACT, EXACT}},
	[TIME_WAIT] = {[KIND_SYN] = {ANEW, ANEW},
		       [KIND_SYN_ACK] = {REPEAT_QUIET, REPEAT_QUIET},
		       [KIND_ACK] = {ORDINARY, ORDINARY},
		       [KIND_RST] = {EXACT, EXACT}},
	[RESET] = {[KIND_SYN] = {ANEW, ANEW},
		   [KIND_SYN_ACK] = {LATE, LATE},
		   [KIND_ACK] = {LATE, LATE},
		   [KIND_RST] = {AGAIN, AGAIN}},
};

static int64_t largest(int64_t a, int64_t b)
{
	return a > b ? a : b;
}

/* The number of 64 bits nearest to `about` whose low half is on the wire. */
static int64_t unwrap(uint32_t wire, int64_t about)
{
	return about + (int32_t)(wire - (uint32_t)about);
}

static enum phase phase_of(const struct twin *t)
{
	const struct fact *a = &t->ends[0], *b = &t->ends[1];

	if (t->reset)
		return RESET;
	if (!b->syn)
		return SYN_SENT;
	if (!a->syn_acked || !b->syn_acked)
		return SYN_RECEIVED;
	return a->fin_acked && b->fin_acked ? TIME_WAIT : OPEN;
}

/* Returns the phase as a state of <dfw/flow.h>. */
static uint8_t state_of(const struct twin *t)
{
	switch (phase_of(t)) {
	case SYN_SENT:
		return DFW_FLOW_TCP_SYN_SENT;
	case SYN_RECEIVED:
		return DFW_FLOW_TCP_SYN_RECEIVED;
	case TIME_WAIT:
		return DFW_FLOW_TCP_TIME_WAIT;
	case RESET:
		return DFW_FLOW_TCP_CLOSED;
	default:
		break;
	}
	if (t->ends[0].fin && t->ends[1].fin)
		return DFW_FLOW_TCP_CLOSING;
	return t->ends[0].fin || t->ends[1].fin ? DFW_FLOW_TCP_FIN_WAIT : DFW_FLOW_TCP_ESTABLISHED;
}

static void take_syn(struct fact *end, const struct tcp_segment *segment)
{
	*end = (struct fact){.syn = true, .got = end->got};
	end->isn = (1LL << 40) + segment->seq;
	end->syn_end = end->high = end->edge = end->isn + 1 + segment->bytes;
	end->window = segment->window ? segment->window : 1;
	end->scale = segment->scale == NO_SCALE ? -1 : segment->scale;
}

static enum verdict twin_begin(struct twin *t, const struct tcp_segment *segment, bool strict)
{
	struct fact *a = &t->ends[0], *b = &t->ends[1];

	*t = (struct twin){};
	if ((segment->flags & (TCP_SYN | TCP_ACK)) == TCP_SYN && !(segment->flags & TCP_RST)) {
		take_syn(a, segment);
		b->got = a->isn; /* nothing yet */
		return PASS;
	}
	if (strict || segment->flags & (TCP_SYN | TCP_RST))
		return DROP;
	/* Asymmetric paths: the first segment is believed, within a bound. */
	*a = (struct fact){.syn = true,
			   .syn_acked = true,
			   .unheard = true,
			   .fin = segment->flags & TCP_FIN,
			   .window = LOOSE_WINDOW};
	*b = (struct fact){.syn = true, .syn_acked = true, .unheard = true, .window = LOOSE_WINDOW};
	t->both_scale = true;
	a->scale = b->scale = MAX_SCALE;
	/* An empty segment may be a keep-alive, which lies one below the next byte (RFC 9293
	 * 3.8.4). */
	a->high = (1LL << 40) + segment->seq +
		  (segment->bytes || a->fin ? segment->bytes + a->fin : 1);
	a->edge = a->high + LOOSE_WINDOW;
	b->high = (1LL << 40) + segment->ack;
	b->edge = b->high + LOOSE_WINDOW;
	a->got = b->high;
	b->got = (1LL << 40) + segment->seq;
	return PASS;
}

/* Van Rooij's bounds, and the two of TCP itself. */
static bool in_window(const struct fact *s, const struct fact *r, int64_t seq, int64_t end,
		      int64_t ack)
{
	if (seq > s->edge || end < r->got - r->window - MAX_ACK_LAG)
		return false;
	/* On the wire, such a number lies beyond the edge. */
	if (s->edge - seq > INT32_MAX)
		return false;
	if (ack > (r->unheard ? r->edge : r->high) ||
	    ack < s->got - largest(s->window, MAX_ACK_LAG))
		return false;
	/* RFC 9293 3.10.7.4: the first ACK that an end gets must cover its SYN. */
	if (!r->syn_acked && ack <= r->isn)
		return false;
	/* RFC 9293 3.10.4: no data follows the FIN. */
	return !(s->fin && end > s->high);
}

static void advance(struct twin *t, struct fact *s, struct fact *r,
		    const struct tcp_segment *segment, int64_t end, int64_t ack)
{
	int64_t window = segment->window;

	if (t->both_scale && !(segment->flags & TCP_SYN))
		window <<= s->scale;
	s->high = largest(s->high, end);
	s->window = largest(s->window, window);
	s->got = largest(s->got, ack);
	r->syn_acked = true;
	r->edge = largest(r->edge, ack + largest(window, 1));
	if (r->unheard)
		r->high = largest(r->high, ack);
	/* A FIN counts only at the end of all data sent. */
	if (segment->flags & TCP_FIN && end == s->high)
		s->fin = true;
	if (r->fin && ack == r->high)
		r->fin_acked = true;
}

/* RFC 9293 3.10.7.4: a segment that begins outside of the window is dropped. An end expects at
 * least the byte after the other's SYN. After the end, a SYN cookie may take it back to old
 * numbers. */
static bool reset_in_window(const struct twin *t, const struct fact *s, const struct fact *r,
			    int64_t seq)
{
	int64_t lowest = s->syn_acked ? r->got : s->isn + 1;

	if (phase_of(t) == RESET || phase_of(t) == TIME_WAIT || s->asked_again)
		lowest -= MAX_ACK_LAG;
	return seq >= lowest && seq < s->edge;
}

static enum verdict twin_reset(struct twin *t, struct fact *s, struct fact *r, int64_t seq)
{
	bool acknowledged = s->syn_acked && seq == r->got;

	/* The receiver's RCV.NXT is its last acknowledgement, or the end of the data sent if that
	 * acknowledgement is in flight. After a FIN an end may have dropped its state, so any
	 * number in the window is enough. */
	if (!acknowledged && seq != s->high &&
	    !((s->fin || r->fin) && seq >= r->got && seq <= s->edge))
		return reset_in_window(t, s, r, seq) ? QUIET : DROP;
	t->reset = true;
	t->ends[0].asked_again = false;
	return PASS;
}

static enum verdict twin_answer(struct twin *t, const struct tcp_segment *segment, int64_t ack)
{
	struct fact *a = &t->ends[0], *b = &t->ends[1];

	/* A middlebox may forget a scale that the first answer has declined. */
	if (b->syn && b->scale < 0 && a->scale >= 0)
		a->scale = 14;
	a->asked_again = false;
	take_syn(b, segment);
	b->got = ack;
	a->got = b->isn;
	a->syn_acked = true;
	t->both_scale = a->scale >= 0 && b->scale >= 0;
	b->edge = b->high + a->window;
	a->edge = largest(a->edge, ack + b->window);
	return PASS;
}

/* A segment after a RST. If it acknowledges data that followed the RST, both ends are alive. */
static enum verdict twin_late(struct twin *t, const struct tcp_segment *segment, int from,
			      int64_t end, int64_t ack)
{
	struct fact *s = &t->ends[from], *r = &t->ends[!from], heard = *r;
	const bool alive = r->went_on && s->syn_acked && r->syn_acked &&
			   !(segment->flags & TCP_SYN) && ack > r->high && ack <= r->edge;

	if (alive)
		heard.high = ack;
	if (!r->syn || !in_window(s, &heard, unwrap(segment->seq, s->high), end, ack))
		return DROP;
	if (alive) {
		r->high = ack;
		t->reset = s->went_on = r->went_on = false;
		advance(t, s, r, segment, end, ack);
	} else if (end > s->high) {
		s->went_on = true;
	}
	return PASS;
}

static enum verdict twin_track(struct twin *t, const struct tcp_segment *segment, int from)
{
	struct fact *s = &t->ends[from], *r = &t->ends[!from], *a = &t->ends[0], *b = &t->ends[1];
	enum kind kind = segment->flags & TCP_RST			     ? KIND_RST
			 : (segment->flags & (TCP_SYN | TCP_ACK)) == TCP_SYN ? KIND_SYN
			 : segment->flags & TCP_SYN			     ? KIND_SYN_ACK
									     : KIND_ACK;
	int64_t seq = s->syn ? unwrap(segment->seq, s->high) : (1LL << 40) + segment->seq;
	int64_t ack = r->syn ? unwrap(segment->ack, r->high) : (1LL << 40) + segment->ack;
	int64_t end =
		seq + segment->bytes + !!(segment->flags & TCP_SYN) + !!(segment->flags & TCP_FIN);
	/* Once the SYN is acknowledged, a middlebox may forget its number. It knows only the end of
	 * the data sent and the last acknowledgement. */
	bool same_syn =
		s->syn && (s->syn_acked ? end == s->high || seq + 1 == r->got : seq == s->isn);
	/* An answer that nobody has acknowledged is not final. */
	bool answers_again = s == b && a->asked_again && a->syn_acked && !b->syn_acked &&
			     segment->flags & TCP_ACK && ack == b->got;

	switch ((enum rule)rules[phase_of(t)][kind][from]) {
	case NEVER:
		return DROP;
	case ALWAYS_QUIET:
		a->asked_again = true;
		return QUIET;
	case ANEW:
		return RESTART;
	case SAME_OR_ANEW:
		if (seq != s->isn)
			return RESTART;
		if (segment->scale != NO_SCALE)
			s->scale = segment->scale;
		return PASS;
	case SAME_OR_QUIET:
		if (!same_syn)
			return QUIET;
		a->asked_again = true;
		return PASS;
	case SAME_OR_NEVER:
		return same_syn ? PASS : DROP;
	case SIMULTANEOUS:
		take_syn(b, segment);
		b->got = a->isn;
		a->got = b->isn;
		t->both_scale = a->scale >= 0 && b->scale >= 0;
		b->edge = b->high + a->window;
		a->edge = a->high + b->window;
		return PASS;
	case ANSWER:
		if (ack <= a->isn || ack > a->high)
			return DROP;
		return twin_answer(t, segment, ack);
	case CHALLENGE:
		if (segment->bytes || segment->flags & TCP_FIN)
			return DROP;
		b->challenged = true;
		b->reset_at = segment->ack;
		return QUIET;
	case LATE:
		if (!s->syn) /* its answer to a SYN whose sender has given up */
			return kind == KIND_SYN_ACK && ack > a->isn && ack <= a->high ? PASS : DROP;
		return twin_late(t, segment, from, end, ack);
	case REPEAT:
		if (!same_syn && answers_again)
			return twin_answer(t, segment, ack);
		/* The SYN may be old, and data may have followed it (RFC 7413 4.2). */
		end = s->high;
		if (!same_syn || !in_window(s, r, seq, end, ack))
			return DROP;
		advance(t, s, r, segment, end, ack);
		return PASS;
	case REPEAT_QUIET:
		return in_window(s, r, seq, end, ack) ? QUIET : DROP;
	case ORDINARY:
		if (!in_window(s, r, seq, end, ack))
			return DROP;
		advance(t, s, r, segment, end, ack);
		return PASS;
	case REFUSE:
		if (!(segment->flags & TCP_ACK) || ack <= a->isn || ack > a->high)
			return DROP;
		t->reset = true;
		return PASS;
	case ABORT:
		if (b->challenged && segment->seq == (uint32_t)b->reset_at)
			return QUIET;
		/* The other end may expect the byte after the SYN, or after the SYN's data. */
		if (seq != a->isn + 1 && seq != a->high)
			return DROP;
		t->reset = true;
		return PASS;
	case EXACT:
		return twin_reset(t, s, r, answers_again ? s->high : seq);
	case AGAIN:
		return s->syn && ((s->syn_acked && seq == r->got) || seq == s->high ||
				  reset_in_window(t, s, r, seq))
			       ? QUIET
			       : DROP;
	}
	return DROP;
}

/* Tracks a later fragment of a segment whose first fragment has passed. It counts as a segment of
 * its own, with the acknowledgement and window of the first. */
static enum verdict twin_rest(struct twin *t, const struct tcp_segment *segment, int from)
{
	struct fact *s = &t->ends[from];
	int64_t seq = unwrap(segment->seq, s->high);
	int64_t end = seq + segment->bytes + !!(segment->flags & TCP_FIN);
	enum phase phase = phase_of(t);

	if (phase == RESET)
		return seq <= s->edge ? PASS : DROP;
	if (s->fin && end > s->high)
		return DROP;
	/* Before there is an answer, a datagram's length is the bound of a SYN. */
	if (seq > (phase == SYN_SENT ? s->isn + 65535 : s->edge))
		return DROP;
	s->high = largest(s->high, end);
	if (phase == SYN_SENT)
		s->edge = largest(s->edge, end);
	if (segment->flags & TCP_FIN && end == s->high)
		s->fin = true;
	return PASS;
}

/* ==== Random numbers ========================================================================== */

static bool chance(uint32_t percent)
{
	return below(100) < percent;
}

/*
 * ==== Two ends ===================================================================================
 *
 * Go-back-N: data that comes out of order is acknowledged and forgotten. The ends obey the other's
 * window, and their own never shrinks.
 */

struct end {
	bool syn_sent, heard; /* its SYN; the other's SYN */
	bool acked;	      /* its SYN is acknowledged */
	bool fin_sent, fin_heard, dead;
	bool fast_open; /* data in the SYN, or behind the SYN,ACK (RFC 7413) */
	bool gave_up_fast_open;
	uint32_t isn, next, una, expected;
	uint32_t edge;	  /* how far it may send */
	uint32_t offered; /* how far it lets the other */
	uint32_t syn_bytes;
	uint16_t syn_window;	/* the window of its SYN, and of the repeats */
	int scale, other_scale; /* -1: not offered */
	uint32_t largest_buffer;
	bool owes; /* an answer that it gives at once */
	struct tcp_segment owed;
};

struct flight {
	struct tcp_segment segment;
	bool used;
};

#define IN_FLIGHT 6

static bool has_flow;
static struct end ends[2];
static struct flight flights[2][IN_FLIGHT]; /* to each end */
static bool tampered, fast_open, loud;

static bool later(uint32_t a, uint32_t b)
{
	return (int32_t)(a - b) > 0;
}

static void end_new(struct end *e)
{
	*e = (struct end){.scale = chance(70) ? (int)below(15) : -1, .other_scale = -1};
	e->isn = chance(30) ? 0u - below(5000) : random_next(&random_state);
	e->next = e->una = e->isn;
	e->fast_open = fast_open;
	e->largest_buffer = fast_open	 ? 8000 + below(60000)
			    : chance(20) ? 1 + below(3000)
					 : 1 + below(chance(30) ? 1u << 24 : 60000);
}

static bool is_open(const struct end *e)
{
	return e->acked && e->heard && !e->dead;
}

/* The window field of its next segment. */
static uint16_t offer(struct end *e, bool syn)
{
	int shift = !syn && e->scale >= 0 && e->other_scale >= 0 ? e->scale : 0;
	uint32_t buffer = chance(15) ? 0 : 1 + below(e->largest_buffer), capacity;

	/* An end that accepts data in a SYN has space for it. */
	if (syn && fast_open)
		buffer = e->largest_buffer;

	/* The window never shrinks. */
	if (later(e->offered, e->expected + buffer) && e->heard)
		buffer = e->offered - e->expected;
	capacity = buffer >> shift;
	if (capacity > 65535)
		capacity = 65535;
	if (!syn && later(e->expected + (capacity << shift), e->offered))
		e->offered = e->expected + (capacity << shift);
	return (uint16_t)capacity;
}

/* Makes an end's next segment. Returns false if it has none. */
static bool speak(struct end *e, struct tcp_segment *out)
{
	uint32_t capacity;

	*out = (struct tcp_segment){.scale = NO_SCALE};
	if (e->owes) {
		*out = e->owed;
		e->owes = false;
		return true;
	}
	if (e->dead)
		return false;
	if (!e->syn_sent || !e->acked) { /* its SYN, again if need be */
		if (e->acked || (e->syn_sent && !e->heard && chance(60)))
			return false;
		if (e->heard && e->fast_open && e->syn_sent && !e->gave_up_fast_open &&
		    chance(40) && later(e->edge, e->next)) {
			/* Data behind the SYN,ACK, before the handshake is over. */
			capacity = e->edge - e->next;
			out->bytes = 1 + below(capacity < 1400 ? capacity : 1400);
			out->seq = e->next;
			out->ack = e->expected;
			out->flags = TCP_ACK;
			out->window = offer(e, false);
			e->next += out->bytes;
			return true;
		}
		out->seq = e->isn;
		out->flags = TCP_SYN | (e->heard ? TCP_ACK : 0);
		out->ack = e->heard ? e->expected : 0;
		out->scale = e->scale < 0 || (e->heard && e->other_scale < 0) ? NO_SCALE
									      : (uint8_t)e->scale;
		if (e->heard && e->other_scale < 0)
			e->scale = -1;
		if (!e->syn_sent && !e->heard && e->fast_open)
			e->syn_bytes = 1 + below(1000);
		else if (e->syn_sent && chance(50))
			e->gave_up_fast_open = true;
		out->bytes = e->gave_up_fast_open || e->heard ? 0 : e->syn_bytes;
		if (!e->syn_sent)
			e->syn_window = offer(e, true);
		out->window = e->syn_window;
		if (e->heard && later(e->expected + out->window, e->offered))
			e->offered = e->expected + out->window;
		if (!e->syn_sent) {
			e->next = e->isn + 1 + out->bytes;
			e->syn_sent = true;
		}
		return true;
	}
	if (!is_open(e))
		return false;

	out->seq = e->next;
	out->ack = e->expected;
	out->flags = TCP_ACK;
	capacity = later(e->edge, e->next) ? e->edge - e->next : 0;
	switch (below(10)) {
	case 0:
	case 1:
	case 2: /* data */
		if (e->fin_sent || !capacity)
			break;
		out->bytes = 1 + below(capacity < 2000 ? capacity : 2000);
		e->next += out->bytes;
		break;
	case 3: /* a retransmission with other boundaries */
		if (e->una == e->next)
			break;
		out->seq = e->una;
		capacity = e->next - e->fin_sent - e->una;
		if ((int32_t)capacity < 0)
			break;
		out->bytes = capacity ? 1 + below(capacity < 3000 ? capacity : 3000) : 0;
		if (e->fin_sent && out->bytes == capacity)
			out->flags |= TCP_FIN;
		break;
	case 4: /* keep-alive (RFC 9293 3.8.4), or Linux's probe: below the unacknowledged data */
		if (e->fin_sent)
			break;
		out->seq = e->una - 1;
		out->bytes = below(2);
		break;
	case 5: /* the probe of a closed window, RFC 9293 3.8.6.1 */
		if (e->fin_sent || e->una != e->next || capacity)
			break;
		out->bytes = 1;
		e->next++;
		break;
	case 6:
		if (e->fin_sent || !capacity || !chance(40)) /* a FIN needs space as a byte does */
			break;
		out->bytes = chance(50) ? below(capacity < 500 ? capacity : 500) : 0;
		out->flags |= TCP_FIN;
		e->next += out->bytes + 1;
		e->fin_sent = true;
		break;
	case 7:
		if (!chance(3))
			break;
		out->flags = TCP_RST | (chance(50) ? TCP_ACK : 0);
		e->dead = true;
		break;
	default: /* an acknowledgement */
		break;
	}
	if (!(out->flags & TCP_RST))
		out->window = offer(e, false);
	return true;
}

static void owe(struct end *e, struct tcp_segment answer)
{
	answer.scale = NO_SCALE;
	e->owes = true;
	e->owed = answer;
}

/* RFC 9293 3.10.7.1: the answer of an end without a connection. */
static void refuse(struct end *e, const struct tcp_segment *in)
{
	if (in->flags & TCP_RST)
		return;
	if (in->flags & TCP_ACK)
		owe(e, (struct tcp_segment){.seq = in->ack, .flags = TCP_RST});
	else
		owe(e, (struct tcp_segment){.ack = in->seq + in->bytes + 1,
					    .flags = TCP_RST | TCP_ACK});
}

/* RFC 5961 3.2: would the end take a RST of that number for one, or ask for an exact one? */
static bool in_its_window(const struct end *e, uint32_t seq)
{
	return e->heard && !later(e->expected, seq) && later(e->offered, seq);
}

/* RFC 9293 3.10.7, as far as the tracker could tell. */
static void hear(struct end *e, const struct tcp_segment *in)
{
	uint32_t end = in->seq + in->bytes + !!(in->flags & TCP_FIN), window = in->window;

	if (e->dead) {
		refuse(e, in);
		return;
	}
	if (in->flags & TCP_RST) {
		if (e->heard ? in->seq == e->expected : in->flags & TCP_ACK && in->ack == e->next)
			e->dead = true;
		else if (is_open(e) && in_its_window(e, in->seq))
			owe(e, (struct tcp_segment){.seq = e->next,
						    .ack = e->expected,
						    .flags = TCP_ACK,
						    .window = offer(e, false)});
		return;
	}
	if (in->flags & TCP_SYN) {
		if (!e->syn_sent && in->flags & TCP_ACK)
			return;
		if (in->flags & TCP_ACK && !e->acked) {
			if (!later(in->ack, e->isn) || later(in->ack, e->next))
				return;
			e->acked = true;
			e->una = in->ack;
			e->next = chance(50) && e->fast_open
					  ? e->next
					  : in->ack; /* refused data is sent again */
			if (later(in->ack, e->next))
				e->next = in->ack;
		}
		if (e->heard)
			return;
		e->heard = true;
		e->other_scale = in->scale == NO_SCALE ? -1 : in->scale;
		e->expected = in->seq + 1 + (chance(50) ? in->bytes : 0);
		e->offered = e->expected;
		e->edge = (in->flags & TCP_ACK ? in->ack : e->isn + 1) + window;
		return;
	}
	if (!e->heard || !e->syn_sent)
		return;
	if (e->scale >= 0 && e->other_scale >= 0)
		window <<= e->other_scale;
	/* RFC 9293 3.10.7.4: is anything of it in the window? (expected - 1: a keep-alive, which
	 * says nothing new) */
	if (later(in->ack, e->next))
		return;
	if (later(in->ack, e->isn)) {
		e->acked = true;
		if (later(in->ack, e->una))
			e->una = in->ack;
		if (later(in->ack + window, e->edge))
			e->edge = in->ack + window;
	}
	if (!later(in->seq, e->expected) && later(end, e->expected) &&
	    later(e->offered + 1, in->seq)) {
		uint32_t taken = end;

		/* Data beyond the window is not accepted. */
		if (later(taken, e->offered) && !(in->flags & TCP_FIN))
			taken = later(e->offered, e->expected) ? e->offered : e->expected;
		e->expected = taken;
		if (in->flags & TCP_FIN && taken == end)
			e->fin_heard = true;
		if (later(e->expected, e->offered))
			e->offered = e->expected;
	}
}

/* ==== A conversation ========================================================================== */

static struct dfw_flow flow;
static struct twin twin;
static int initiator;
static const char *failure;

static enum verdict verdict_of(int result)
{
	return result > 0	       ? DROP
	       : result == TCP_PASS    ? PASS
	       : result == TCP_RESTART ? RESTART
				       : QUIET;
}

/* Both trackers see a segment of ends[from], or, `rest`, a later fragment of it. */
static enum verdict show_part(const struct tcp_segment *segment, int from, bool strict, bool rest)
{
	enum verdict mine, theirs;

	if (rest) {
		mine = twin_rest(&twin, segment, from != initiator);
		theirs = verdict_of(tcp_track_rest(&flow, segment, from != initiator));
	} else if (!has_flow) {
	anew:
		memset(&flow, 0, sizeof(flow));
		mine = twin_begin(&twin, segment, strict);
		theirs = verdict_of(tcp_begin(&flow, segment, strict));
		has_flow = theirs == PASS;
		initiator = from;
	} else {
		mine = twin_track(&twin, segment, from != initiator);
		theirs = verdict_of(tcp_track(&flow, segment, from != initiator));
	}
	if (loud)
		printf("# %s %c%c%c%c seq %u len %u ack %u win %u scale %u: %s, twin %s, state %u, "
		       "twin %u\n",
		       from == initiator ? "->" : "<-", segment->flags & TCP_SYN ? 'S' : '.',
		       segment->flags & TCP_FIN ? 'F' : '.', segment->flags & TCP_RST ? 'R' : '.',
		       segment->flags & TCP_ACK ? 'A' : '.', segment->seq, segment->bytes,
		       segment->ack, segment->window, segment->scale, verdict_names[theirs],
		       verdict_names[mine], flow.state, state_of(&twin));
	if (mine != theirs) {
		failure = "the verdicts differ";
		return DROP;
	}
	if (theirs == RESTART)
		goto anew;
	if (has_flow && flow.state != state_of(&twin))
		failure = "the states differ";
	return theirs;
}

/* Like show_part, but may cut the segment into two fragments. The last one has the FIN. */
static enum verdict show(const struct tcp_segment *segment, int from, bool strict)
{
	struct tcp_segment first = *segment, rest = *segment;
	enum verdict verdict;

	if (segment->bytes < 2 || (has_flow && segment->flags & (TCP_SYN | TCP_RST)) || !chance(20))
		return show_part(segment, from, strict, false);
	first.bytes = 1 + below(segment->bytes - 1);
	first.flags &= ~TCP_FIN;
	rest.seq += first.bytes + !!(segment->flags & TCP_SYN);
	rest.bytes -= first.bytes;
	rest.flags &= TCP_FIN;
	verdict = show_part(&first, from, strict, false);
	return verdict == PASS ? show_part(&rest, from, strict, true) : verdict;
}

static void put_in_flight(int to, const struct tcp_segment *segment)
{
	for (int i = 0; i < IN_FLIGHT; i++)
		if (!flights[to][i].used) {
			flights[to][i] = (struct flight){*segment, true};
			return;
		}
}

static void deliver(int to)
{
	int i = (int)below(IN_FLIGHT);

	if (!flights[to][i].used)
		return;
	if (!chance(85)) { /* lost */
		flights[to][i].used = false;
		return;
	}
	hear(&ends[to], &flights[to][i].segment);
	if (!chance(5)) /* doubled */
		flights[to][i].used = false;
}

static bool possible(uint8_t flags)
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

/* Numbers that lie on the edges of the rules. */
static uint32_t near_something(int from)
{
	const struct fact *s = &twin.ends[from != initiator], *r = &twin.ends[from == initiator];
	const int64_t indices[] = {s->isn,
				   s->high,
				   s->edge,
				   s->got,
				   r->got - r->window - MAX_ACK_LAG,
				   r->high,
				   r->got,
				   r->edge,
				   s->got - largest(s->window, MAX_ACK_LAG),
				   ends[from].next};

	return (uint32_t)indices[below(10)] + below(5) - 2;
}

static void tamper(struct tcp_segment *segment, int from)
{
	static const uint8_t kinds[] = {TCP_SYN,	   TCP_SYN | TCP_ACK, TCP_ACK,
					TCP_FIN | TCP_ACK, TCP_RST,	      TCP_RST | TCP_ACK};

	for (uint32_t times = 1 + below(2); times; times--)
		switch (below(7)) {
		case 0:
		case 1:
			segment->seq =
				chance(80) ? near_something(from) : random_next(&random_state);
			break;
		case 2:
		case 3:
			segment->ack =
				chance(80) ? near_something(from) : random_next(&random_state);
			break;
		case 4:
			segment->flags = kinds[below(6)];
			break;
		case 5:
			segment->window =
				chance(50) ? random_next(&random_state) & 0xffff : below(3);
			break;
		case 6:
			segment->bytes = chance(50) ? below(3) : below(3000);
			break;
		}
	if (!(segment->flags & TCP_SYN))
		segment->scale = NO_SCALE;
	else if (chance(30))
		segment->scale = chance(50) ? NO_SCALE : below(15);
	if (!possible(segment->flags))
		segment->flags |= TCP_ACK;
}

/* True if the receiver would react to the segment. It ignores a RST outside its window. A RST that
 * refuses an old SYN has the number 0, which may be in the window by chance. */
static bool matters(const struct end *to, const struct tcp_segment *segment)
{
	if (!(segment->flags & TCP_RST))
		return true;
	return !to->dead && !(segment->flags & TCP_ACK && !segment->seq) &&
	       in_its_window(to, segment->seq);
}

static uint64_t nr_segments, nr_dropped, nr_states[DFW_FLOW_STATES];

static uint64_t nr_settled;

/* One end is gone, and its RST may be lost. ends[alive] keeps sending. It must learn of the close
 * from the answers, as it would without a firewall, despite losses on both sides. */
static void settle(int alive, bool strict)
{
	if (!is_open(&ends[alive]))
		return;
	for (int tries = 0; tries < 60 && !ends[alive].dead && !failure; tries++) {
		struct tcp_segment segment;

		for (int who = alive, turns = 0; turns < 2; who = !who, turns++) {
			if (!speak(&ends[who], &segment))
				break;
			if (show(&segment, who, strict) == DROP) {
				if (matters(&ends[!who], &segment) && !failure)
					failure = "an end does not hear that the other is gone";
				break;
			}
			if (chance(10)) /* lost */
				break;
			hear(&ends[!who], &segment);
		}
	}
	nr_settled++;
	if (!ends[alive].dead && !failure)
		failure = "an end never hears that the other is gone";
}

static bool converse(uint64_t seed)
{
	bool strict, reuse = false;
	struct tcp_segment segment;

	random_state = seed * 0x9e3779b97f4a7c15ULL + 1;
	for (int i = 0; i < 4; i++)
		random_next(&random_state);
	tampered = chance(50);
	strict = chance(80);
	fast_open = chance(15);
	has_flow = false;
	initiator = 0;
	failure = NULL;
	memset(flights, 0, sizeof(flights));
	memset(&flow, 0, sizeof(flow));
	memset(&twin, 0, sizeof(twin));
	end_new(&ends[0]);
	end_new(&ends[1]);
	if (chance(10) && !strict) { /* the firewall comes in the middle */
		for (int i = 0; i < 2; i++) {
			struct end *e = &ends[i];

			e->syn_sent = e->heard = e->acked = true;
			e->next = e->una = e->isn + 1;
			e->expected = ends[!i].isn + 1;
			e->offered = e->expected;
			e->edge = e->next + 1000;
			e->other_scale = ends[!i].scale;
		}
	} else if (chance(80)) {
		speak(&ends[0], &segment);
		show(&segment, 0, strict);
		put_in_flight(1, &segment);
	}
	for (uint32_t steps = 10 + below(90); steps && !failure; steps--) {
		int who = (int)below(2);
		enum verdict verdict;
		bool changed;

		if (chance(50)) {
			deliver(who);
			continue;
		}
		/* The other end opens by itself now and then, once a SYN is on its way. */
		if (!ends[who].syn_sent && !ends[who].heard && (who == 1 || has_flow) &&
		    !(has_flow && !fast_open && chance(15)))
			continue;
		if (!reuse && has_flow && flow.state == DFW_FLOW_TCP_TIME_WAIT && chance(50)) {
			/* The ports are used again. */
			memset(flights, 0, sizeof(flights));
			end_new(&ends[0]);
			end_new(&ends[1]);
			reuse = true;
		}
		if (!speak(&ends[who], &segment))
			continue;
		changed = tampered && chance(25);
		if (changed)
			tamper(&segment, who);
		verdict = show(&segment, who, strict);
		nr_segments++;
		nr_dropped += verdict == DROP;
		nr_states[flow.state]++;
		if (verdict == DROP) {
			if (!tampered && !failure && matters(&ends[!who], &segment))
				failure = "faithful ends, and a segment is dropped";
			continue;
		}
		if (!changed || chance(30))
			put_in_flight(!who, &segment);
	}
	if (!tampered && !failure && ends[0].dead != ends[1].dead && has_flow)
		settle(ends[0].dead, strict);
	return !failure;
}

/* Returns a flow as its next host gets it: both ends are ahead of the recorded state. */
static struct dfw_flow handed_over(void)
{
	struct dfw_flow f = {.state = DFW_FLOW_TCP_ESTABLISHED};

	for (int leg = 0; leg < DFW_LEGS; leg++) {
		f.leg_flags[leg] = DFW_LEG_SYN | DFW_LEG_SYN_ACKED | DFW_LEG_RESYNC;
		f.legs[leg] = (struct dfw_leg){.end = 1000,
					       .max_end = 1000 + 65535 + DFW_RESYNC_WINDOW,
					       .max_window = 65535,
					       .ack = 1000};
	}
	return f;
}

/* Picks up a connection, in which the end `from` then sends far more than the first window. Its
 * peer offers 1 MiB with the scale 7. Returns whether all segments pass. */
static bool fills_scaled_windows(int from)
{
	const uint32_t window = 1 << 20;
	struct tcp_segment ack = {.seq = 1, .ack = 1, .window = window >> 7, .flags = TCP_ACK};
	struct tcp_segment data = ack;
	struct dfw_flow f = {};

	data.bytes = 1024;
	CHECK(tcp_begin(&f, &ack, false) == TCP_PASS);
	while (data.seq < 2 * LOOSE_WINDOW) {
		for (; data.seq < ack.ack + window; data.seq += data.bytes)
			if (tcp_track(&f, &data, from) != TCP_PASS)
				return false;
		ack.ack = data.seq;
		CHECK(tcp_track(&f, &ack, !from) == TCP_PASS);
	}
	data.seq += (ack.window << MAX_SCALE) + 1;
	CHECK(tcp_track(&f, &data, from) == DFW_REASON_TCP_WINDOW);
	return true;
}

int main(int argc, char **argv)
{
	const char *wanted = getenv("TCP_TWIN_CONVERSATIONS");
	const uint64_t usual = check_quickly() ? 80000 : 240000;
	uint64_t nr = wanted ? strtoull(wanted, NULL, 0) : usual;

	if (argc > 1) {
		loud = true;
		converse(strtoull(argv[1], NULL, 0));
		printf("# %s\n", failure ? failure : "fine");
		return failure ? EXIT_FAILURE : EXIT_SUCCESS;
	}
	TEST("the TCP tracker and its twin agree, and faithful ends are never dropped")
	{
		int failures = 0;

		for (uint64_t seed = 1; seed <= nr && failures < 10; seed++) {
			if (converse(seed))
				continue;
			failures++;
			printf("# seed %" PRIu64 ": %s\n", seed, failure);
		}
		CHECK(failures == 0);
	}
	printf("# %" PRIu64 " conversations, %" PRIu64 " segments, %" PRIu64 " dropped\n", nr,
	       nr_segments, nr_dropped);
	TEST("the conversations come to every state, and ends are left behind by others")
	{
		CHECK(nr < 1000 || nr_settled > nr / 1000);
		for (int state = DFW_FLOW_TCP_SYN_SENT; state <= DFW_FLOW_TCP_CLOSED; state++)
			CHECK(nr < 1000 || nr_states[state] > nr / 1000);
	}
	TEST("a flow that was handed over: the answer to a retransmission may acknowledge unseen "
	     "data")
	{
		/* 1000 to 9000 were sent unseen, and all that acknowledged them was lost. */
		const struct tcp_segment again = {
			.seq = 1000, .ack = 1000, .window = 65535, .bytes = 100, .flags = TCP_ACK};
		const struct tcp_segment answer = {
			.seq = 1000, .ack = 9000, .window = 65535, .flags = TCP_ACK};
		struct tcp_segment beyond = answer;
		struct dfw_flow f = handed_over();

		CHECK(tcp_track(&f, &again, DFW_ORIG) == TCP_PASS);
		CHECK(tcp_track(&f, &answer, DFW_REPLY) == TCP_PASS);
		CHECK(f.legs[DFW_ORIG].end == 9000);
		beyond.ack = 1000 + 65535 + DFW_RESYNC_WINDOW + 65536;
		CHECK(tcp_track(&f, &beyond, DFW_REPLY) == DFW_REASON_TCP_ACK);
		/* Its time is over (bound_resync). */
		f.leg_flags[DFW_ORIG] &= ~DFW_LEG_RESYNC;
		f.leg_flags[DFW_REPLY] &= ~DFW_LEG_RESYNC;
		beyond.ack = 9001;
		CHECK(tcp_track(&f, &beyond, DFW_REPLY) == DFW_REASON_TCP_ACK);
	}
	TEST("so may it in a flow that was picked up by that retransmission")
	{
		const struct tcp_segment again = {
			.seq = 1000, .ack = 1000, .window = 500, .bytes = 100, .flags = TCP_ACK};
		const struct tcp_segment answer = {
			.seq = 1000, .ack = 9000, .window = 500, .flags = TCP_ACK};
		struct dfw_flow f = {};

		CHECK(tcp_begin(&f, &again, false) == TCP_PASS);
		CHECK(tcp_track(&f, &answer, DFW_REPLY) == TCP_PASS);
	}
	TEST("a flow that was picked up: each end may fill the scaled windows of the other")
	{
		CHECK(fills_scaled_windows(DFW_ORIG));
		CHECK(fills_scaled_windows(DFW_REPLY));
	}
	return check_done();
}
