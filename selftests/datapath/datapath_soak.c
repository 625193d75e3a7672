// SPDX-License-Identifier: GPL-2.0
/*
 * Runs a day of valid traffic with and without the datapath. In both runs the ends send the same
 * data at the same times and lose the same packets. If an end gets its result later or never with
 * the datapath, the datapath is at fault.
 *
 * Time is simulated. Clients and servers on both sides of the vport open, close, half-close, abort,
 * crash and fall silent, with losses, reordering and duplicates, and reuse their ports. Questions
 * and answers, tunnels and streams run beside them.
 *
 * The datapath drops three rare kinds of valid segments by design; outlives_flow() gives the
 * reasons. The run without the datapath loses those too, and every result is compared exactly.
 *
 * Usage: datapath_soak [HOURS [SEED [TALK]]]; default 24 hours; DFW_SOAK_HOURS in the environment
 * does the same. Prints each packet of that TALK.
 */
#include <inttypes.h>

#include "selftests/support/check.h"
#include "selftests/support/native_bpf/host_datapath.h"
#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/policy_files.h"

static const struct side vm = {{0x02, 0, 0, 0, 0, 0x02}, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {{0x02, 0, 0, 0, 0, 0x01}, {10, 1, 0, 1}, {0xfd, 1, [15] = 1}};

static const struct hosted_vport vports[] = {
	{.name = "vm",
	 .macs = {{{0x02, 0, 0, 0, 0, 0x02}, {0}}},
	 .nr_macs = 1,
	 .addresses = {{{[10] = 0xff, 0xff, 10, 0, 0, 2}}, {{0xfd, 0, [15] = 2}}},
	 .nr_addresses = 2},
};

static const char policy_text[] = "default in drop\ndefault out allow\n"
				  "web: allow in service tcp 80, udp 53, udp 4789\n"
				  "tunnel: allow in service protocol gre, protocol esp\n"
				  "ping: allow in service icmp-echo, icmp6-echo\n";

/* ---- Random numbers that do not depend on earlier ones --------------------------------------- */

static uint64_t seed = 1;

static uint32_t draw(uint64_t a, uint64_t b, uint64_t c)
{
	uint64_t x = seed * 0x9e3779b97f4a7c15ULL ^ a * 0xbf58476d1ce4e5b9ULL ^
		     b * 0x94d049bb133111ebULL ^ (c + 1) * 0xd6e8feb86659fd93ULL;

	/* splitmix64's finish (Steele, Lea, Flood 2014) */
	x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9ULL;
	x = (x ^ x >> 27) * 0x94d049bb133111ebULL;
	return (uint32_t)((x ^ x >> 31) >> 32);
}

/* ---- Time ------------------------------------------------------------------------------------ */

enum event_kind { ACT, ARRIVE, TIMER };

struct segment {
	uint32_t seq, ack, bytes;
	uint8_t flags;
};

struct event {
	uint64_t at_us;
	uint64_t order; /* breaks ties between events at the same time */
	uint32_t talk;
	uint32_t number; /* ACT: which conversation of the talk; TIMER: which timer */
	uint8_t kind;
	uint8_t to; /* which end */
	struct segment segment;
};

static struct event *heap;
static size_t nr_events, heap_capacity;
static uint64_t now_us, event_order;

static bool sooner(const struct event *a, const struct event *b)
{
	return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

static void event_add(struct event event)
{
	size_t at = nr_events++;

	if (nr_events > heap_capacity) {
		size_t capacity = 2 * heap_capacity + 1024;
		struct event *larger = realloc(heap, capacity * sizeof(*heap));

		if (!larger)
			abort();
		heap = larger;
		heap_capacity = capacity;
	}
	event.order = event_order++;
	for (; at && sooner(&event, &heap[(at - 1) / 2]); at = (at - 1) / 2)
		heap[at] = heap[(at - 1) / 2];
	heap[at] = event;
}

static struct event event_next(void)
{
	struct event first = heap[0], last = heap[--nr_events];
	size_t at = 0, child;

	while ((child = 2 * at + 1) < nr_events) {
		if (child + 1 < nr_events && sooner(&heap[child + 1], &heap[child]))
			child++;
		if (!sooner(&heap[child], &last))
			break;
		heap[at] = heap[child];
		at = child;
	}
	heap[at] = last;
	return first;
}

/* ---- The ends -------------------------------------------------------------------------------- */

#define MSS	     1000
#define WINDOW	     (4 * MSS)
#define RTO_US	     300000
#define MAX_TRIES    8
#define TIME_WAIT_US 60000000
#define KEEPALIVE_US 7200000000ULL

enum phase { CLOSED, SYN_SENT, SYN_RECEIVED, OPEN, TIME_WAIT };
enum outcome { NOTHING, CONNECTED, FINISHED, RESET, GAVE_UP };

struct end {
	uint8_t phase;
	bool fin_wanted, fin_sent, fin_acked, fin_heard;
	uint32_t una, next, expected; /* una: the first unacknowledged sequence number */
	uint32_t wanted;	      /* how far it will send, FIN not counted */
	uint32_t tries, timer;
};

/* Two ends that talk by one pair of ports, one conversation after the other. ends[0] begins. */
struct talk {
	bool flow_lost; /* see outlives_flow(); until a segment passes again */
	struct end ends[2];
	uint32_t number;  /* the conversation's number */
	uint32_t sent[2]; /* packets, so that each has its own fate */
	uint8_t protocol;
	bool v6, by_vm, one_way;
	uint16_t port;
};

/* The outcome of a conversation, as one end sees it. */
struct report {
	uint64_t at_us;
	uint8_t outcome;
};

static struct talk *talks;
static struct report *reports; /* [talk][conversation][end] */
static uint32_t nr_talks, max_conversations;
static bool guarded; /* this run uses the datapath */
static uint64_t nr_frames, nr_refused;
static uint32_t loud = UINT32_MAX; /* the talk whose packets are printed */

static struct report *report_of(const struct talk *t, uint32_t number, int end)
{
	return &reports[((size_t)(t - talks) * max_conversations + number) * 2 + (size_t)end];
}

static void tell(const struct talk *t, int end, enum outcome outcome)
{
	struct report *report = report_of(t, t->number, end);

	if (report->outcome < outcome)
		*report = (struct report){now_us, outcome};
}

/* ---- The wire -------------------------------------------------------------------------------- */

/* Builds a question or an answer of a protocol without sequence numbers. */
static void datagram(struct frame *f, const struct talk *t, const struct segment *s, bool answers)
{
	uint16_t port = (uint16_t)(t->port + s->seq);

	switch (t->protocol) {
	case 17:
		frame_udp(f, answers ? 53 : port, answers ? port : t->one_way ? 4789 : 53, 60);
		return;
	case 1:
	case 58:
		frame_icmp(f, t->protocol == 1 ? (answers ? 0 : 8) : (answers ? 129 : 128), 0,
			   (uint32_t)port << 16, 20);
		return;
	}
	memset(frame_add(f, NULL, 40), 1, 8);
}

static struct frame frame_of(const struct talk *t, int from, const struct segment *s)
{
	bool by_vm = (from == 0) == t->by_vm;
	struct frame f = frame_ip(by_vm ? &vm : &peer, by_vm ? &peer : &vm, t->v6, t->protocol);
	const struct tcp_fields tcp = {.source = from ? 80 : t->port,
				       .destination = from ? t->port : 80,
				       .seq = s->seq,
				       .ack = s->ack,
				       .flags = s->flags,
				       .window = WINDOW,
				       .bytes = s->bytes};

	if (t->protocol == 6)
		frame_tcp(&f, &tcp);
	else
		datagram(&f, t, s, from == 1);
	frame_done(&f);
	return f;
}

static bool datapath_passes(const struct talk *t, int from, const struct segment *s)
{
	struct frame f = frame_of(t, from, s);
	context_t skb = {};
	int action;

	host_now_ns = (1000000 + now_us) * 1000;
	host_skb_put(&skb, f.bytes, (uint32_t)f.len, (uint32_t)f.len);
	action = host_run(0, (from == 0) == t->by_vm ? DFW_OUT : DFW_IN, &skb);
	host_skb_drop(&skb);
	nr_frames++;
	if (action != TC_ACT_UNSPEC)
		nr_refused++;
	return action == TC_ACT_UNSPEC;
}

/* Does the end send after its flow has ended by design? corner-cases.md names these cases. */
static bool outlives_flow(const struct talk *t, int from, const struct segment *s)
{
	const struct end *e = &t->ends[from], *other = &t->ends[!from];
	const bool keep_alive = s->seq + 1 == e->una;

	if (t->protocol != 6 || e->phase != OPEN)
		return false;
	/* The peer's new SYN has replaced the flow. No window is left to check old data against,
	 * and unchecked data must not pass. */
	if (s->bytes || s->flags & TH_FIN)
		return other->phase == SYN_SENT;
	/* A half-closed flow times out before the first keep-alive. Otherwise each peer that
	 * vanishes after a FIN would hold one of the vport's flows for hours. */
	if (e->fin_sent || e->fin_heard)
		return keep_alive;
	/* A reset flow waits for one keep-alive, in case its RST was lost. If that is lost too, the
	 * next one comes two hours later here; no timeout covers any number of losses. */
	return keep_alive && other->phase != OPEN && e->tries > 1;
}

enum { MAX_EXCUSED = 1024 };

/* The segments of connections without a flow that the datapath has dropped. */
static struct {
	const struct talk *talk;
	int from;
	uint32_t number;
} excused[MAX_EXCUSED];
static uint32_t nr_excused, nr_outlived;

/* Does the end's packet of that number get past the vport? */
static bool vport_passes(struct talk *t, int from, const struct segment *s, uint32_t number)
{
	if (!guarded) {
		for (uint32_t i = 0; i < nr_excused; i++)
			if (excused[i].talk == t && excused[i].from == from &&
			    excused[i].number == number)
				return false;
		return true;
	}
	if (datapath_passes(t, from, s)) {
		t->flow_lost = false;
		return true;
	}
	if (!t->flow_lost && outlives_flow(t, from, s)) {
		t->flow_lost = true;
		nr_outlived++;
	}
	if (t->flow_lost && !(s->flags & TH_SYN) && nr_excused < MAX_EXCUSED)
		excused[nr_excused++] = (typeof(*excused)){t, from, number};
	return false;
}

static void print_packet(const struct talk *t, int from, const struct segment *s, bool passed)
{
	printf("# %.3f s %s: conversation %u, %s %c%c%c%c seq %u len %u ack %u%s\n",
	       (double)now_us / 1e6, guarded ? "with" : "without", t->number, from ? "<-" : "->",
	       s->flags & TH_SYN ? 'S' : '.', s->flags & TH_FIN ? 'F' : '.',
	       s->flags & TH_RST ? 'R' : '.', s->flags & TH_ACK ? 'A' : '.', s->seq, s->bytes,
	       s->ack, passed ? "" : ": dropped");
}

/* A packet's fate is drawn by its number, so that it is the same in both runs. */
static void transmit(struct talk *t, int from, struct segment s)
{
	uint32_t talk = (uint32_t)(t - talks), sent = t->sent[from]++;
	uint32_t fate = draw(talk, sent, 100 + (uint32_t)from);
	struct event arrival = {.kind = ARRIVE, .talk = talk, .to = !from, .segment = s};
	bool passed = fate % 100 != 0; /* or it is lost before the vport */

	passed = passed && vport_passes(t, from, &s, sent);
	if (talk == loud)
		print_packet(t, from, &s, passed);
	if (!passed)
		return;
	if (fate % 100 == 1) /* lost behind it */
		return;
	/* The delay is 1 to 100 ms. One packet in fifty is reordered. */
	arrival.at_us = now_us + 1000 + 400 * (talk % 250) + (fate / 100 % 50 ? 0 : 30000);
	event_add(arrival);
	if (fate / 5000 % 200 == 0) { /* doubled */
		arrival.at_us += 500;
		event_add(arrival);
	}
}

/* ---- TCP (RFC 9293, RFC 5961), as little of it as brings up every way to end ----------------- */

static bool later(uint32_t a, uint32_t b)
{
	return (int32_t)(a - b) > 0;
}

static void say(struct talk *t, int me, uint32_t seq, uint32_t bytes, uint8_t flags)
{
	transmit(t, me,
		 (struct segment){.seq = seq,
				  .ack = flags & TH_ACK ? t->ends[me].expected : 0,
				  .bytes = bytes,
				  .flags = flags});
}

static void arm(struct talk *t, int me)
{
	struct end *e = &t->ends[me];
	uint64_t after = RTO_US << e->tries;

	if (e->phase == TIME_WAIT)
		after = TIME_WAIT_US;
	else if (e->phase == OPEN && e->una == e->next)
		after = KEEPALIVE_US;
	event_add((struct event){.at_us = now_us + after,
				 .talk = (uint32_t)(t - talks),
				 .number = ++e->timer,
				 .kind = TIMER,
				 .to = (uint8_t)me});
}

static void ends_as(struct talk *t, int me, enum outcome outcome)
{
	struct end *e = &t->ends[me];

	e->phase = CLOSED;
	e->timer++;
	tell(t, me, outcome);
}

/* Sends as much as the window allows, and the FIN after the last byte. */
static void pump(struct talk *t, int me)
{
	struct end *e = &t->ends[me];

	while (later(e->wanted, e->next) && later(e->una + WINDOW, e->next)) {
		uint32_t bytes = e->wanted - e->next, capacity = e->una + WINDOW - e->next;

		bytes = bytes < MSS ? bytes : MSS;
		bytes = bytes < capacity ? bytes : capacity;
		e->next += bytes;
		say(t, me, e->next - bytes, bytes, TH_ACK | TH_PSH);
	}
	if (e->fin_wanted && !e->fin_sent && e->next == e->wanted &&
	    later(e->una + WINDOW, e->next)) {
		e->fin_sent = true;
		e->next++;
		say(t, me, e->next - 1, 0, TH_ACK | TH_FIN);
	}
	arm(t, me);
}

static void open_with(struct talk *t, int me, uint32_t isn, uint8_t phase)
{
	struct end *e = &t->ends[me];

	*e = (struct end){.phase = phase,
			  .una = isn,
			  .next = isn + 1,
			  .wanted = isn + 1,
			  .expected = e->expected,
			  .timer = e->timer};
}

/* RFC 6528: numbers grow with time, so that a port may be used again. */
static uint32_t new_isn(const struct talk *t)
{
	return (uint32_t)(now_us / 4) + draw((uint64_t)(t - talks), 0, 7);
}

static void on_timer(struct talk *t, int me)
{
	struct end *e = &t->ends[me];

	if (e->phase == TIME_WAIT)
		e->phase = CLOSED;
	if (e->phase == CLOSED)
		return;
	if (++e->tries > MAX_TRIES) {
		ends_as(t, me, GAVE_UP);
		return;
	}
	if (e->phase == SYN_SENT || e->phase == SYN_RECEIVED) {
		say(t, me, e->una, 0, e->phase == SYN_SENT ? TH_SYN : TH_SYN | TH_ACK);
		arm(t, me);
	} else if (e->una == e->next) { /* RFC 9293 3.8.4 */
		say(t, me, e->next - 1, 0, TH_ACK);
		arm(t, me);
	} else {
		e->next = e->una;
		e->fin_sent = false;
		pump(t, me);
	}
}

static void hear_reset(struct talk *t, int me, const struct segment *s)
{
	struct end *e = &t->ends[me];

	if (e->phase == SYN_SENT) {
		if (s->flags & TH_ACK && s->ack == e->next)
			ends_as(t, me, RESET);
	} else if (e->phase != CLOSED && e->phase != TIME_WAIT) {
		if (s->seq == e->expected)
			ends_as(t, me, RESET);
		else if (later(s->seq, e->expected) && later(e->expected + WINDOW, s->seq))
			say(t, me, e->next, 0, TH_ACK); /* RFC 5961 3.2 */
	}
}

static void hear_syn(struct talk *t, int me, const struct segment *s)
{
	struct end *e = &t->ends[me];

	if (me == 1 &&
	    (e->phase == CLOSED || (e->phase == TIME_WAIT && later(s->seq, e->expected)))) {
		open_with(t, me, new_isn(t), SYN_RECEIVED);
		e->expected = s->seq + 1;
		say(t, me, e->una, 0, TH_SYN | TH_ACK);
		arm(t, me);
	} else if (e->phase == SYN_RECEIVED && s->seq + 1 == e->expected) {
		say(t, me, e->una, 0, TH_SYN | TH_ACK);
	} else if (e->phase != CLOSED) {
		say(t, me, e->next, 0, TH_ACK); /* RFC 5961 4.2 */
	}
}

/* RFC 9293 3.10.7.1 */
static void hear_nothing(struct talk *t, int me, const struct segment *s)
{
	transmit(t, me, (struct segment){.seq = s->ack, .flags = TH_RST});
}

static void hear_answer(struct talk *t, int me, const struct segment *s)
{
	struct end *e = &t->ends[me];

	if (s->ack != e->next) {
		hear_nothing(t, me, s);
	} else if (s->flags & TH_SYN) {
		e->phase = OPEN;
		e->una = s->ack;
		e->expected = s->seq + 1;
		e->tries = 0;
		tell(t, me, CONNECTED);
		say(t, me, e->next, 0, TH_ACK);
		pump(t, me);
	}
}

static void hear_data(struct talk *t, int me, const struct segment *s)
{
	struct end *e = &t->ends[me];
	uint32_t end = s->seq + s->bytes + !!(s->flags & TH_FIN);
	bool says = end != s->seq || s->seq != e->expected || s->flags & TH_SYN;

	if (later(s->ack, e->una) && !later(s->ack, e->wanted + 1)) {
		e->una = s->ack;
		if (later(e->una, e->next))
			e->next = e->una;
		e->tries = 0;
		if (e->phase == SYN_RECEIVED) {
			e->phase = OPEN;
			tell(t, me, CONNECTED);
		}
		if (e->fin_wanted && e->una == e->wanted + 1)
			e->fin_sent = e->fin_acked = true;
	}
	if (e->phase == SYN_RECEIVED)
		return;
	if (s->seq == e->expected && !e->fin_heard) {
		e->expected = end;
		e->fin_heard = s->flags & TH_FIN;
	}
	if (says)
		say(t, me, e->next, 0, TH_ACK);
	else if (e->una == e->next)
		e->tries = 0; /* an answer to a keep-alive */
	if (e->phase == TIME_WAIT)
		return;
	if (!e->fin_acked || !e->fin_heard) {
		pump(t, me);
		return;
	}
	tell(t, me, FINISHED);
	e->phase = me == 0 ? TIME_WAIT : CLOSED;
	arm(t, me);
}

static void hear_tcp(struct talk *t, int me, const struct segment *s)
{
	const struct end *e = &t->ends[me];

	if (s->flags & TH_RST)
		hear_reset(t, me, s);
	else if ((s->flags & (TH_SYN | TH_ACK)) == TH_SYN)
		hear_syn(t, me, s);
	else if (e->phase == CLOSED)
		hear_nothing(t, me, s);
	else if (e->phase == SYN_SENT)
		hear_answer(t, me, s);
	else
		hear_data(t, me, s);
}

/* ---- The applications ------------------------------------------------------------------------ */

enum { STEPS = 4 }; /* the steps of a conversation: start, two exchanges, end */

/* When the next step comes: soon, mostly; now and then after minutes or hours. */
static uint64_t pause_us(const struct talk *t, uint32_t step)
{
	uint32_t kind = draw((uint64_t)(t - talks), t->number * STEPS + step, 8);
	uint32_t length = draw((uint64_t)(t - talks), t->number * STEPS + step, 9);

	if (kind % 100 < 90)
		return length % 3000000;
	return (kind % 100 < 98 ? 1000000ULL : 60000000ULL) * (length % 180);
}

static void act_tcp(struct talk *t, uint32_t step)
{
	uint32_t how = draw((uint64_t)(t - talks), t->number * STEPS + step, 10);
	int who = (int)(how & 1);
	struct end *e = &t->ends[step ? who : 0];

	if (step == 0) {
		open_with(t, 0, new_isn(t), SYN_SENT);
		say(t, 0, e->una, 0, TH_SYN);
		arm(t, 0);
	} else if (e->phase != OPEN) {
		return;
	} else if (step < STEPS - 1) {
		if (!e->fin_wanted)
			e->wanted += 1 + how / 2 % 6000;
		pump(t, who);
	} else if (how / 2 % 10 == 0) { /* an abort */
		say(t, who, e->next, 0, TH_RST | TH_ACK);
		ends_as(t, who, FINISHED);
	} else if (how / 2 % 10 == 1) { /* a crash: the peer notices only when it sends */
		ends_as(t, who, FINISHED);
		if (t->ends[!who].phase == OPEN)
			t->ends[!who].wanted += 100;
		pump(t, !who);
	} else {
		for (int i = 0; i < 2; i++)
			if (t->ends[i].phase == OPEN) {
				t->ends[i].fin_wanted = true;
				pump(t, i);
			}
	}
}

/* A question, up to three times, a second apart; or a burst of a tunnel, each packet from another
 * port. */
static void act_datagram(struct talk *t, uint32_t step)
{
	uint32_t nr = t->one_way ? 40 : 1;

	if (step == STEPS - 1 || report_of(t, t->number, 0)->outcome == FINISHED)
		return;
	for (uint32_t i = 0; i < nr; i++)
		transmit(t, 0,
			 (struct segment){.seq = t->one_way ? draw(i, t->number, step) % 9000 : 0,
					  .ack = t->number});
}

static void hear_datagram(struct talk *t, int me, const struct segment *s)
{
	if (s->ack != t->number)
		return;
	if (t->one_way) /* how many came, and when the last did */
		*report_of(t, t->number, 1) =
			(struct report){now_us, (uint8_t)(report_of(t, t->number, 1)->outcome + 1)};
	else if (me == 1)
		transmit(t, 1, *s);
	else
		tell(t, 0, FINISHED);
}

static void act(struct talk *t, uint32_t number)
{
	uint32_t step = number % STEPS;

	if (step == 0) {
		/* The port is still in use, so no system would pick it. */
		if (t->protocol == 6 && t->ends[0].phase != CLOSED)
			return;
		t->number = number / STEPS;
	} else if (t->number != number / STEPS) {
		return;
	}
	if (t->protocol == 6)
		act_tcp(t, step);
	else
		act_datagram(t, step);
	if (step < STEPS - 1)
		event_add((struct event){.at_us = now_us +
						  (t->protocol == 6 ? pause_us(t, step) : 1000000),
					 .talk = (uint32_t)(t - talks),
					 .number = number + 1,
					 .kind = ACT});
}

/* ---- A day ----------------------------------------------------------------------------------- */

static const struct {
	uint8_t protocol;
	bool v6, by_vm, one_way;
	uint32_t pairs;	 /* pairs of ends */
	uint32_t each_s; /* seconds between conversations */
} traffic[] = {
	{6, false, true, false, 60, 40},  {6, true, true, false, 20, 70},
	{6, false, false, false, 60, 40}, {6, true, false, false, 20, 70},
	{17, false, true, false, 40, 20}, {17, true, false, false, 10, 20},
	{17, false, true, true, 1, 10},	  {17, false, false, true, 1, 10},
	{1, false, true, false, 5, 30},	  {58, true, false, false, 5, 30},
	{47, false, true, false, 1, 60},  {50, true, false, false, 1, 60},
};

#define KINDS_OF_TRAFFIC (sizeof(traffic) / sizeof(traffic[0]))

static void make_talks(uint32_t hours)
{
	uint32_t talk = 0;

	for (size_t i = 0; i < KINDS_OF_TRAFFIC; i++)
		for (uint32_t pair = 0; pair < traffic[i].pairs; pair++, talk++) {
			talks[talk] = (struct talk){.protocol = traffic[i].protocol,
						    .v6 = traffic[i].v6,
						    .by_vm = traffic[i].by_vm,
						    .one_way = traffic[i].one_way,
						    .port = (uint16_t)(20000 + talk)};
			for (uint32_t n = 0; n < hours * 3600 / traffic[i].each_s; n++)
				event_add((struct event){
					.at_us = 1000000ULL * traffic[i].each_s * n +
						 draw(talk, n, 11) % (1000000 * traffic[i].each_s),
					.talk = talk,
					.number = n * STEPS,
					.kind = ACT});
		}
}

static void run_day(uint32_t hours, struct report *into)
{
	uint64_t end_us = hours * 3600000000ULL;

	reports = into;
	nr_events = 0;
	now_us = 0;
	make_talks(hours);
	while (nr_events && heap[0].at_us < end_us) {
		const struct event event = event_next();
		struct talk *t = &talks[event.talk];

		now_us = event.at_us;
		if (event.kind == ACT)
			act(t, event.number);
		else if (event.kind == TIMER && t->ends[event.to].timer == event.number)
			on_timer(t, event.to);
		else if (event.kind == ARRIVE && t->protocol == 6)
			hear_tcp(t, event.to, &event.segment);
		else if (event.kind == ARRIVE)
			hear_datagram(t, event.to, &event.segment);
	}
}

/* Prints the datapath's drops, by reason. */
static void print_refused(void)
{
	for (uint32_t direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct dfw_reason_counter *reasons = (void *)host_counters(0, direction);

		for (uint32_t i = 1; i < DFW_REASON_COUNT; i++)
			if (reasons[i].packets)
				printf("# %s: %llu %s\n", direction == DFW_OUT ? "out" : "in",
				       (unsigned long long)reasons[i].packets,
				       host_reason_names[i]);
	}
}

static const char *const outcome_names[] = {"nothing", "connected", "finished", "reset", "gave up"};

/* Counts the outcomes that differ between the runs with and without the datapath. */
static size_t compare(const struct report *with, const struct report *without, size_t *compared)
{
	size_t differ = 0;

	for (uint32_t talk = 0; talk < nr_talks; talk++)
		for (uint32_t i = 0; i < max_conversations * 2; i++) {
			size_t at = (size_t)talk * max_conversations * 2 + i;

			*compared += without[at].outcome != NOTHING;
			if (with[at].outcome == without[at].outcome &&
			    with[at].at_us == without[at].at_us)
				continue;
			if (differ++ < 10)
				printf("# talk %u (protocol %u, %s%s), conversation %u, end %u: %s "
				       "at "
				       "%.3f s, without the datapath %s at %.3f s\n",
				       talk, talks[talk].protocol, talks[talk].by_vm ? "by" : "to",
				       " the VM", i / 2, i % 2,
				       talks[talk].one_way ? "heard"
							   : outcome_names[with[at].outcome],
				       (double)with[at].at_us / 1e6,
				       talks[talk].one_way ? "heard"
							   : outcome_names[without[at].outcome],
				       (double)without[at].at_us / 1e6);
		}
	return differ;
}

int main(int argc, char **argv)
{
	const char *wanted = argc > 1 ? argv[1] : getenv("DFW_SOAK_HOURS");
	uint32_t hours = wanted ? (uint32_t)strtoul(wanted, NULL, 0) : check_quickly() ? 8 : 24;
	struct report *with, *without;
	struct compiled *compiled;
	struct policy *policy;
	size_t nr, compared = 0;

	if (argc > 2)
		seed = strtoull(argv[2], NULL, 0);
	if (argc > 3)
		loud = (uint32_t)strtoul(argv[3], NULL, 0);
	host_begin();
	policy = must_parse(policy_text);
	compiled = policy ? host_policy(0, policy, vports, 1) : NULL;
	if (!compiled || !hours)
		return EXIT_FAILURE;
	host_put_vport(0, 0, 0, 100);
	host_flip(0, 1, 1);

	for (size_t i = 0; i < KINDS_OF_TRAFFIC; i++)
		nr_talks += traffic[i].pairs;
	max_conversations = hours * 360;
	nr = (size_t)nr_talks * max_conversations * 2;
	talks = calloc(nr_talks, sizeof(*talks));
	with = calloc(nr, sizeof(*with));
	without = calloc(nr, sizeof(*without));
	if (!talks || !with || !without)
		return EXIT_FAILURE;
	TEST("each end of each connection, question and tunnel fares as it does without the "
	     "datapath")
	{
		guarded = true;
		run_day(hours, with);
		guarded = false;
		run_day(hours, without);
		CHECK(compare(with, without, &compared) == 0);
		CHECK(compared > 1000 * hours && nr_frames > 10000 * hours);
		/* A day has about one such case, so many of them point to another cause. */
		CHECK(nr_outlived <= 2 + hours / 4);
	}
	printf("# %u hours, seed %" PRIu64 ": %zu ends of conversations, %" PRIu64
	       " frames, %" PRIu64 " refused, %u connections outlived their flow\n",
	       hours, seed, compared, nr_frames, nr_refused, nr_outlived);
	print_refused();
	free(with);
	free(without);
	free(talks);
	free(heap);
	compiled_free(compiled);
	policy_free(policy);
	return check_done();
}
