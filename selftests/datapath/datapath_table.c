// SPDX-License-Identifier: GPL-2.0
/* Tests what a vport's table of flows promises under floods, at its limits, without memory, and
 * when another CPU interrupts a packet. Usage: datapath_table [SEED] */
#include "selftests/support/check.h"
#include "selftests/support/native_bpf/host_datapath.h"
#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/classifier/random.h"
#include "common/base/util.h"

static const struct side vm = {{0x02, 0, 0, 0, 0, 0x02}, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {{0x02, 0, 0, 0, 0, 0x01}, {10, 1, 0, 1}, {0xfd, 1, [15] = 1}};

enum { VPORT_USUAL, VPORT_SMALL, VPORT_NEIGHBOUR, VPORT_ROOMY, NR_VPORTS };

/* The limits of the profile `small`. */
#define MAX_FLOWS     200
#define MAX_HALF_OPEN 100
/* The profile `roomy` allows more flows than its queue of ended flows holds. */
#define ROOMY_FLOWS 8000

static const struct hosted_vport vports[NR_VPORTS] = {
	{.name = "usual"},
	{.name = "small", .profile = "small"},
	{.name = "neighbour", .profile = "small"},
	{.name = "roomy", .profile = "roomy"},
};

static const char policy_text[] =
	"profile small {\n max-flows 200\n max-half-open 100\n syn-challenge off\n}\n"
	"profile roomy {\n max-flows 8000\n max-half-open 100\n}\n"
	"one: allow in service tcp 81 max-flows 1\ndefault in allow\ndefault out allow\n";

static uint32_t slot; /* the vport that gets the packets */

static void begin(uint32_t vport)
{
	slot = vport;
	host_forget(slot);
}

static int32_t count_of(enum dfw_kind kind)
{
	return host_state(slot)->queues[kind].count;
}

static bool is_consistent(void)
{
	const char *fault = host_table_fault(slot);

	if (fault)
		printf("# %s\n", fault);
	return !fault;
}

static void sweep_after(uint64_t seconds)
{
	host_now_ns += seconds * NS_PER_SECOND;
	host_sweep(slot, DFW_SWEEP_EXPIRED, NULL);
}

/* ---- Packets --------------------------------------------------------------------------------- */

static struct dfw_flow_key connection(uint16_t local_port, uint16_t remote_port)
{
	return (struct dfw_flow_key){.local = {{[10] = 0xff, 0xff, 10, 0, 0, 2}},
				     .remote = {{[10] = 0xff, 0xff, 10, 1, 0, 1}},
				     .local_port = local_port,
				     .remote_port = remote_port,
				     .protocol = 6};
}

static struct dfw_flow_key nth(uint32_t i)
{
	return connection((uint16_t)(2000 + i % 60000), (uint16_t)(90 + i / 60000));
}

/* The reason that is counted for a frame. */
static enum dfw_reason send_frame(const struct frame *f, bool by_vm)
{
	enum dfw_direction direction = by_vm ? DFW_OUT : DFW_IN;
	struct dfw_direction_counters before = *host_counters(slot, direction);
	const struct dfw_reason_counter *then = (void *)&before,
					*now = (void *)host_counters(slot, direction);
	context_t skb = {};
	uint32_t reason = 0;

	host_skb_put(&skb, f->bytes, (uint32_t)f->len, (uint32_t)f->len);
	host_run(slot, direction, &skb);
	host_skb_drop(&skb);
	while (reason < DFW_REASON_COUNT && now[reason].packets == then[reason].packets)
		reason++;
	return reason;
}

static enum dfw_reason say(const struct dfw_flow_key *key, bool by_vm, uint8_t flags, uint32_t seq,
			   uint32_t ack)
{
	const struct tcp_fields tcp = {.source = by_vm ? key->local_port : key->remote_port,
				       .destination = by_vm ? key->remote_port : key->local_port,
				       .seq = seq,
				       .ack = ack,
				       .flags = flags,
				       .window = 1000};
	struct frame f = by_vm ? frame_ip(&vm, &peer, false, 6) : frame_ip(&peer, &vm, false, 6);

	frame_tcp(&f, &tcp);
	frame_done(&f);
	return send_frame(&f, by_vm);
}

static bool connects(const struct dfw_flow_key *key, uint32_t seq)
{
	return say(key, true, TH_SYN, seq, 0) == DFW_REASON_PASSED &&
	       say(key, false, TH_SYN | TH_ACK, 7000, seq + 1) == DFW_REASON_PASSED &&
	       say(key, true, TH_ACK, seq + 1, 7001) == DFW_REASON_PASSED;
}

struct asked {
	const char *name;
	uint8_t protocol;
	bool v6;
	bool by_vm;
	uint16_t service;
};

enum { TCP_OUT, TCP_IN, UDP_OUT, UDP_IN, DNS_OUT, DNS_IN, PING_OUT, PING_IN, SCTP_IN, GRE_IN };

/* First packets that wait for an answer. */
static const struct asked asked[] = {
	[TCP_OUT] = {"TCP by the VM", 6, false, true, 80},
	[TCP_IN] = {"TCP to the VM", 6, true, false, 80},
	[UDP_OUT] = {"UDP by the VM", 17, true, true, 80},
	[UDP_IN] = {"UDP to the VM", 17, false, false, 80},
	[DNS_OUT] = {"DNS by the VM", 17, true, true, 53},
	[DNS_IN] = {"DNS to the VM", 17, false, false, 53},
	[PING_OUT] = {"a ping by the VM", 1, false, true, 0},
	[PING_IN] = {"a ping to the VM", 58, true, false, 0},
	[SCTP_IN] = {"SCTP to the VM", 132, false, false, 80},
	[GRE_IN] = {"GRE to the VM", 47, false, false, 0},
};

/* A first packet, or (`answers`) the answer to it. */
static struct frame asked_frame(const struct asked *what, uint16_t port, bool answers)
{
	const struct side *from = what->by_vm == answers ? &peer : &vm,
			  *to = what->by_vm == answers ? &vm : &peer;
	struct frame f = frame_ip(from, to, what->v6, what->protocol);
	const struct tcp_fields tcp = {.source = answers ? what->service : port,
				       .destination = answers ? port : what->service,
				       .seq = answers ? 7000 : 1000,
				       .ack = answers ? 1001 : 0,
				       .flags = answers ? TH_SYN | TH_ACK : TH_SYN,
				       .window = 1000};
	const uint8_t init[16] = {0, 0, 0, answers ? 9 : 7, 0, 1, 0, 0, 0, 4, 0, 4, 0, 0, 0, 1};

	switch (what->protocol) {
	case 6:
		frame_tcp(&f, &tcp);
		break;
	case 17:
		frame_udp(&f, tcp.source, tcp.destination, 50);
		break;
	case 132:
		frame_sctp(&f, tcp.source, tcp.destination, answers ? 7 : 0);
		frame_chunk(&f, answers ? 2 : 1, 0, init, sizeof(init));
		break;
	case 47:
		memset(frame_add(&f, NULL, 40), 1, 2);
		break;
	default:
		frame_icmp(&f,
			   (what->v6 ? 128 : 0) + (what->v6  ? answers
						   : answers ? 0
							     : 8),
			   0, (uint32_t)port << 16, 8);
	}
	frame_done(&f);
	return f;
}

static bool passes(const struct asked *what, uint16_t port, bool answers)
{
	struct frame f = asked_frame(what, port, answers);

	return send_frame(&f, what->by_vm != answers) == DFW_REASON_PASSED;
}

enum ends { BY_FIN, BY_RST };

/* A connection from its first packet to its last. Returns how many of its packets did not pass. */
static unsigned int connect_and_end(const struct dfw_flow_key *key, bool by_vm, enum ends ends)
{
	const struct {
		bool opener;
		uint8_t flags;
		uint32_t seq, ack;
	} steps[] = {{true, TH_SYN, 100, 0},
		     {false, TH_SYN | TH_ACK, 7000, 101},
		     {true, TH_ACK, 101, 7001},
		     {true, ends == BY_FIN ? TH_FIN | TH_ACK : TH_RST, 101, 7001},
		     {false, TH_FIN | TH_ACK, 7001, 102},
		     {true, TH_ACK, 102, 7002}};
	unsigned int lost = 0;

	for (size_t i = 0; i < (ends == BY_FIN ? 6 : 4); i++)
		lost += say(key, steps[i].opener == by_vm, steps[i].flags, steps[i].seq,
			    steps[i].ack) != DFW_REASON_PASSED;
	return lost;
}

/* Is the connection that connects() has opened with this number still open? */
static bool goes_on(const struct dfw_flow_key *key, uint32_t seq)
{
	/* A half-open flow would pass this segment, too, as a challenge ACK. */
	return say(key, false, TH_ACK, 7001, seq + 1) == DFW_REASON_PASSED &&
	       host_flow(slot, key, false);
}

/* ---- Floods ---------------------------------------------------------------------------------- */

static size_t flood(const struct asked *what, uint16_t first_port, uint32_t nr)
{
	size_t lost = 0;

	for (uint32_t i = 0; i < nr; i++)
		lost += !passes(what, (uint16_t)(first_port + i), false);
	return lost;
}

struct search {
	const struct asked *what;
	uint16_t port;
	bool found;
};

static void compare_flow(const struct dfw_flow_key *key, struct dfw_flow *flow, void *data)
{
	struct search *search = data;
	const struct asked *what = search->what;
	const uint16_t service = what->by_vm ? key->remote_port : key->local_port;

	if (key->protocol != what->protocol || (flow->initiator == DFW_OUT) != what->by_vm ||
	    dfw_key_is_note(key) || (what->service && service != what->service))
		return;
	if (what->protocol == 47 || key->local_port == search->port ||
	    key->remote_port == search->port)
		search->found = true;
}

/* Does the first packet's flow still exist? Its answer would also pass as a new flow. */
static bool is_waiting(const struct asked *what, uint16_t port)
{
	struct search search = {what, port, false};

	host_flows_each(slot, true, compare_flow, &search);
	return search.found;
}

static void check_flood(size_t kind)
{
	const struct dfw_flow_key live = nth(0), ended = nth(1);

	for (uint32_t vport = VPORT_NEIGHBOUR; vport >= VPORT_SMALL; vport--) {
		begin(vport);
		CHECK(connects(&live, 100) && connect_and_end(&ended, true, BY_FIN) == 0);
		for (size_t i = 0; i < ARRAY_SIZE(asked); i++)
			CHECK(passes(&asked[i], 999, false));
	}
	CHECK(flood(&asked[kind], 10000, 20 * MAX_HALF_OPEN) == 0);
	for (slot = VPORT_SMALL; slot <= VPORT_NEIGHBOUR; slot++) {
		CHECK(is_consistent() && goes_on(&live, 100) && host_flow(slot, &ended, false));
		for (size_t i = 0; i < ARRAY_SIZE(asked); i++)
			if (!CHECK(is_waiting(&asked[i], 999) ==
				   (i != kind || slot != VPORT_SMALL)))
				printf("# %s in a flood of %s\n", asked[i].name, asked[kind].name);
	}
}

static void test_floods(void)
{
	TEST("a flood evicts its own kind, but no other, no confirmed flow and no neighbour's")
	{
		/* All of GRE between two hosts is one flow. */
		for (size_t kind = 0; kind < GRE_IN; kind++)
			check_flood(kind);
	}
	TEST("floods of all kinds from outside, answered or not, leave room for max-flows "
	     "connections")
	{
		begin(VPORT_SMALL);
		for (size_t kind = 0; kind < GRE_IN; kind++) {
			if (asked[kind].by_vm)
				continue;
			for (uint16_t port = 20000; port < 22000; port++)
				CHECK(passes(&asked[kind], port, false) &&
				      passes(&asked[kind], port, true));
			CHECK(flood(&asked[kind], 10000, 3 * MAX_HALF_OPEN) == 0);
		}
		for (uint32_t i = 0; i < MAX_FLOWS; i++) {
			const struct dfw_flow_key key = nth(i);

			CHECK(connects(&key, 100));
		}
		CHECK(is_consistent());
	}
	TEST("a query outlasts max-half-open newer one-way flows, however many came before")
	{
		for (int round = 0; round < 50; round++) {
			begin(VPORT_SMALL);
			flood(&asked[UDP_OUT], 10000, below(4 * MAX_HALF_OPEN));
			CHECK(passes(&asked[UDP_OUT], 999, false));
			flood(&asked[UDP_OUT], 20000, MAX_HALF_OPEN);
			CHECK(is_waiting(&asked[UDP_OUT], 999));
		}
	}
}

/* Keeps max-half-open handshakes or fewer under way. One in `rarity` is slow, and the others are
 * answered at once. Returns how many are lost. */
static size_t shake_hands(uint32_t limit, uint32_t rarity, uint32_t rounds)
{
	static uint32_t waiting[DFW_DEFAULT_MAX_HALF_OPEN];
	uint32_t nr = 0;
	size_t lost = 0;

	for (uint32_t i = 0; i < rounds || nr; i++) {
		struct dfw_flow_key key = nth(i);
		uint32_t chosen;

		if (i < rounds) {
			lost += say(&key, true, TH_SYN, 100, 0) != DFW_REASON_PASSED;
			waiting[nr++] = i;
		}
		if (i < rounds && !one_in(rarity))
			chosen = nr - 1;
		else if (nr == limit || i >= rounds)
			chosen = below(nr);
		else
			continue;
		key = nth(waiting[chosen]);
		waiting[chosen] = waiting[--nr];
		lost += say(&key, false, TH_SYN | TH_ACK, 7000, 101) != DFW_REASON_PASSED;
		lost += say(&key, true, TH_RST, 101, 0) != DFW_REASON_PASSED;
	}
	return lost;
}

static void test_handshakes(void)
{
	TEST("no handshake is lost below max-half-open, whatever the mix of quick and slow ones")
	{
		for (uint32_t rarity = 1; rarity < 100; rarity *= 3) {
			begin(VPORT_SMALL);
			CHECK(shake_hands(MAX_HALF_OPEN, rarity, 200 * MAX_HALF_OPEN) == 0);
			CHECK(is_consistent() && count_of(DFW_KIND_TCP_OUT) == 0);
		}
		begin(VPORT_USUAL);
		CHECK(shake_hands(DFW_DEFAULT_MAX_HALF_OPEN, 1, 30000) == 0 && is_consistent());
	}
}

/* ---- Limits ---------------------------------------------------------------------------------- */

#define MANY	6000 /* several times what the small vport holds */
#define LIVING	50
#define STEP_NS (NS_PER_SECOND / 10000)

/* Sends queries from so many ports, and answers each. */
static bool ask_and_answer(uint16_t first_port, uint16_t nr)
{
	for (uint16_t port = first_port; port < first_port + nr; port++)
		if (!passes(&asked[UDP_OUT], port, false) || !passes(&asked[UDP_OUT], port, true))
			return false;
	return true;
}

static void test_answered(void)
{
	const int32_t nr_cells = (int32_t)dfw_queue_size(DFW_KIND_ENDED, ROOMY_FLOWS, 0);

	begin(VPORT_ROOMY);
	TEST("an answered query outlasts any number of closed connections, and dfwd's sweep")
	{
		CHECK(ask_and_answer(999, 1));
		for (uint32_t i = 0; i < MANY; i++) {
			const struct dfw_flow_key key = nth(i);

			CHECK(connect_and_end(&key, true, BY_RST) == 0);
		}
		sweep_after(1);
		CHECK(count_of(DFW_KIND_ENDED) == nr_cells + 1 && is_consistent());
	}
	TEST("max-flows answered queries stay, and no more")
	{
		host_forget(slot);
		CHECK(ask_and_answer(1024, ROOMY_FLOWS));
		CHECK(count_of(DFW_KIND_ENDED) == ROOMY_FLOWS);
		CHECK(ask_and_answer(20000, 100));
		CHECK(count_of(DFW_KIND_ENDED) == ROOMY_FLOWS && is_consistent());
	}
	TEST("they give way to max-flows connections, which lose no packet")
	{
		for (uint32_t i = 0; i < ROOMY_FLOWS; i++) {
			const struct dfw_flow_key key = nth(i);

			CHECK(connects(&key, 100));
		}
		CHECK_EQ(count_of(DFW_KIND_LIVE), ROOMY_FLOWS);
		CHECK(is_consistent());
	}
}

static void test_ended(void)
{
	begin(VPORT_SMALL);
	TEST("ended connections give way, however they end, and no live one is evicted")
	{
		unsigned int lost = 0;

		for (uint32_t i = 0; i < LIVING + MANY; i++) {
			const struct dfw_flow_key key = nth(i);

			host_now_ns += STEP_NS;
			if (i < LIVING)
				CHECK(connects(&key, 100));
			else
				lost += connect_and_end(&key, one_in(2), i & 1 ? BY_FIN : BY_RST);
		}
		for (uint32_t i = 0; i < LIVING; i++) {
			const struct dfw_flow_key key = nth(i);

			CHECK(goes_on(&key, 100));
		}
		CHECK(lost == 0 && count_of(DFW_KIND_LIVE) == LIVING && is_consistent());
	}
	TEST("and so do questions with their answers, of each protocol that has such")
	{
		for (size_t kind = UDP_OUT; kind <= PING_OUT; kind += 2)
			for (uint16_t port = 1024; port < 1024 + MANY; port++) {
				host_now_ns += STEP_NS;
				CHECK(passes(&asked[kind], port, false));
				CHECK(passes(&asked[kind], port, true));
			}
		CHECK(count_of(DFW_KIND_LIVE) == LIVING && is_consistent());
	}
	TEST("a conversation counts from its third answer on")
	{
		begin(VPORT_SMALL);
		for (int i = 1; i <= 5; i++) {
			CHECK(passes(&asked[UDP_OUT], 999, false));
			CHECK(passes(&asked[UDP_OUT], 999, true));
			CHECK(host_confirmed(slot) == 1 && count_of(DFW_KIND_ENDED) == (i <= 2));
		}
	}
	TEST("and then needs room, however it has begun")
	{
		int32_t nr = 0;

		host_forget(slot);
		for (uint16_t port = 1024; port < 1024 + MANY; port++) {
			CHECK(passes(&asked[UDP_OUT], port, false));
			CHECK(passes(&asked[UDP_OUT], port, true));
			CHECK(passes(&asked[UDP_OUT], port, true));
			if (!passes(&asked[UDP_OUT], port, true))
				break;
			nr++;
		}
		CHECK(nr == 200 && count_of(DFW_KIND_LIVE) == nr && is_consistent());
	}
	TEST("the answer to a SYN that an earlier connection has seen does not end the next one")
	{
		const struct dfw_flow_key key = nth(0);

		host_forget(slot);
		CHECK(connects(&key, 100) &&
		      say(&key, true, TH_SYN, 500000, 0) == DFW_REASON_PASSED);
		CHECK(say(&key, true, TH_RST, 101, 0) == DFW_REASON_PASSED);
		host_now_ns += 2 * DFW_NS_PER_CS;
		CHECK(connects(&key, 900000));
		CHECK(say(&key, false, TH_RST | TH_ACK, 3000000, 500001) == DFW_REASON_TCP_RST);
		CHECK(goes_on(&key, 900000));
	}
	TEST("but a restored connection that both ends have lost starts again")
	{
		const struct dfw_flow_key key = nth(0);
		struct dfw_flow *flow = host_flow(slot, &key, false);

		flow->leg_flags[DFW_ORIG] |= DFW_LEG_RESYNC;
		flow->leg_flags[DFW_REPLY] |= DFW_LEG_RESYNC;
		flow->last_seen_ns -= 10 * DFW_NS_PER_CS;
		CHECK(say(&key, true, TH_SYN, 2000000000, 0) == DFW_REASON_PASSED);
		host_now_ns += 2 * DFW_NS_PER_CS;
		CHECK(say(&key, false, TH_SYN | TH_ACK, 1500000000, 2000000001) ==
		      DFW_REASON_PASSED);
		CHECK(host_flow(slot, &key, false)->state == DFW_FLOW_TCP_SYN_RECEIVED);
	}
	TEST("only live flows count towards a rule's max-flows")
	{
		struct dfw_flow_key key;

		host_forget(slot);
		for (uint16_t port = 2000; port < 2020; port++) {
			key = connection(81, port);
			CHECK(connect_and_end(&key, false, port & 1 ? BY_FIN : BY_RST) == 0);
		}
		key = connection(81, 3000);
		CHECK(say(&key, false, TH_SYN, 100, 0) == DFW_REASON_PASSED &&
		      say(&key, true, TH_SYN | TH_ACK, 7000, 101) == DFW_REASON_PASSED &&
		      say(&key, false, TH_ACK, 101, 7001) == DFW_REASON_PASSED);
		key = connection(81, 3001);
		CHECK(say(&key, false, TH_SYN, 100, 0) == DFW_REASON_RULE_LIMIT);
	}
	TEST("the sweep subtracts each flow from all counts that include it")
	{
		CHECK(flood(&asked[UDP_IN], 1024, 10) == 0);
		sweep_after(1000000);
		CHECK(host_map_count(host_inner(&flows, slot)) == 0 && is_consistent());
		CHECK(connect_and_end(&(struct dfw_flow_key){.local_port = 81, .remote_port = 3001},
				      false, BY_FIN) == 0);
	}
}

static void test_full(void)
{
	struct dfw_flow_key key;

	TEST("without dfwd a vport grows to max-flows, finds each flow, and refuses one more")
	{
		size_t lost = 0;

		begin(VPORT_USUAL);
		for (uint32_t i = 0; i < DFW_DEFAULT_MAX_FLOWS; i++) {
			key = nth(i);
			lost += !connects(&key, 100);
		}
		for (uint32_t i = 0; i < DFW_DEFAULT_MAX_FLOWS; i++) {
			key = nth(i);
			lost += !goes_on(&key, 100);
		}
		CHECK(lost == 0);
		key = nth(DFW_DEFAULT_MAX_FLOWS);
		CHECK(say(&key, true, TH_SYN, 100, 0) == DFW_REASON_PASSED);
		CHECK(say(&key, false, TH_SYN | TH_ACK, 7000, 101) == DFW_REASON_FLOW_LIMIT);
	}
	TEST("a full vport still has all its space for half-open flows")
	{
		CHECK(flood(&asked[UDP_OUT], 1024, 3 * DFW_DEFAULT_MAX_HALF_OPEN) == 0);
		CHECK(count_of(DFW_KIND_UDP_OUT) >= DFW_DEFAULT_MAX_HALF_OPEN && is_consistent());
		begin(VPORT_USUAL);
	}
	TEST("without any sweep, expired flows of every kind never keep a vport full")
	{
		begin(VPORT_SMALL);
		for (uint32_t round = 0; round < 12; round++) {
			const uint16_t port = (uint16_t)(10000 + round * 2000);

			for (size_t kind = TCP_IN; kind < GRE_IN; kind++)
				CHECK(flood(&asked[kind], port, 2 * MAX_HALF_OPEN) == 0);
			for (uint32_t i = 0; i <= MAX_FLOWS; i++) {
				key = nth(round * 1000 + i);
				CHECK(connects(&key, 100) == (i < MAX_FLOWS));
			}
			CHECK(is_consistent());
			host_now_ns += 1000000 * NS_PER_SECOND;
		}
	}
	TEST("an expired connection blocks nothing, not even a SYN that came while it lived")
	{
		key = nth(0);
		host_forget(slot);
		CHECK(connects(&key, 100));
		host_now_ns += (432000 - 10) * NS_PER_SECOND;
		CHECK(say(&key, true, TH_SYN, 900000, 0) == DFW_REASON_PASSED);
		host_now_ns += 15 * NS_PER_SECOND;
		CHECK(say(&key, false, TH_SYN | TH_ACK, 8000, 900001) == DFW_REASON_PASSED);
		CHECK(say(&key, true, TH_ACK, 900001, 8001) == DFW_REASON_PASSED);
		CHECK(host_flows_each(slot, false, NULL, NULL) == 1 &&
		      host_flows_each(slot, true, NULL, NULL) == 0);
	}
}

/* ---- What a full vport gives up -------------------------------------------------------------- */

static void wait_seconds(uint64_t seconds)
{
	host_now_ns += seconds * NS_PER_SECOND;
}

/* Three questions with their answers, and three more after a pause. */
static void converse(size_t kind, uint64_t pause_s)
{
	for (int i = 0; i < 6; i++) {
		if (i == 3)
			wait_seconds(pause_s);
		CHECK(passes(&asked[kind], 999, false));
		CHECK(passes(&asked[kind], 999, true));
	}
}

/* The VM sends data, or a FIN. */
static void connect_and_send(uint8_t flags, bool is_acknowledged)
{
	const struct dfw_flow_key key = connection(999, 80);
	const struct tcp_fields tcp = {.source = 999,
				       .destination = 80,
				       .seq = 101,
				       .ack = 7001,
				       .flags = flags,
				       .window = 1000};
	struct frame f = frame_ip(&vm, &peer, false, 6);

	CHECK(connects(&key, 100));
	frame_tcp(&f, &tcp);
	if (!(flags & TH_FIN))
		frame_add(&f, "x", 1);
	frame_done(&f);
	CHECK_EQ(send_frame(&f, true), DFW_REASON_PASSED);
	if (is_acknowledged)
		CHECK_EQ(say(&key, false, TH_ACK, 7001, 102), DFW_REASON_PASSED);
}

/* Returns how many of these connections open. */
static uint32_t connect_many(uint32_t first, uint32_t nr)
{
	uint32_t nr_open = 0;

	for (uint32_t i = first; i < first + nr; i++) {
		const struct dfw_flow_key key = nth(i);

		if (connects(&key, 100))
			nr_open++;
	}
	return nr_open;
}

/* Checks that the small vport's only flow gives way after so many idle seconds, and no sooner. */
static void check_gives_way_after(uint64_t seconds)
{
	wait_seconds(seconds);
	CHECK_EQ(connect_many(0, MAX_FLOWS), MAX_FLOWS - 1);
	wait_seconds(1);
	CHECK_EQ(connect_many(MAX_FLOWS, 2), 1);
	CHECK(is_consistent());
	begin(VPORT_SMALL);
}

static void test_giving_up(void)
{
	begin(VPORT_SMALL);
	TEST("a full vport gives up a UDP stream when conntrack would")
	{
		converse(UDP_IN, 3);
		check_gives_way_after(120);
	}
	TEST("...a brief exchange after a second, also on ports that are used again")
	{
		converse(UDP_OUT, 0);
		check_gives_way_after(1);
		converse(UDP_OUT, 31);
		check_gives_way_after(1);
		converse(DNS_OUT, 3);
		check_gives_way_after(1);
		converse(PING_OUT, 3);
		check_gives_way_after(1);
	}
	TEST("...a connection with unacknowledged data after 300 s, and an idle one never")
	{
		connect_and_send(TH_ACK, false);
		check_gives_way_after(300);
		connect_and_send(TH_ACK, true);
		check_gives_way_after(432000);
	}
	TEST("...and a half-closed one when conntrack would")
	{
		connect_and_send(TH_FIN | TH_ACK, false);
		check_gives_way_after(120);
		connect_and_send(TH_FIN | TH_ACK, true);
		check_gives_way_after(60);
	}
	TEST("dfwd's sweep gives such flows up only at a crowded vport")
	{
		converse(UDP_OUT, 3);
		wait_seconds(121);
		CHECK_EQ(host_sweep(slot, DFW_SWEEP_EXPIRED, NULL), 0);
		CHECK_EQ(host_sweep(slot, DFW_SWEEP_CROWDED, NULL), 1);
	}
	TEST("a client returns from the port of a connection of any age up to ten years")
	{
		const struct dfw_flow_key key = nth(0);

		for (int64_t days = 50; days <= 3650; days += 100) {
			begin(VPORT_SMALL);
			CHECK(connects(&key, 100));
			host_flow(slot, &key, false)->created_cs -= days * 8640000;
			CHECK(connects(&key, 900000000));
		}
	}
}

/* ---- At random, against a list of the open connections --------------------------------------- */

#define KEYS 150

static bool fails_at_times(void)
{
	return one_in(8);
}

/* Returns whether a handshake passes. Only a lack of memory may stop it. */
static bool tries_to_connect(const struct dfw_flow_key *key, uint32_t seq)
{
	enum dfw_reason reason = say(key, true, TH_SYN, seq, 0);

	if (reason == DFW_REASON_PASSED)
		reason = say(key, false, TH_SYN | TH_ACK, 7000, seq + 1);
	if (reason == DFW_REASON_PASSED)
		reason = say(key, true, TH_ACK, seq + 1, 7001);
	if (reason != DFW_REASON_PASSED &&
	    !CHECK(host_insert_fails && reason == DFW_REASON_FLOW_MEMORY))
		printf("# dropped as %s\n", host_reason_names[reason % DFW_REASON_COUNT]);
	return reason == DFW_REASON_PASSED;
}

/* Opens, resets or kills a connection, or floods or sweeps. *seq is 0 unless it is open. */
static void change_at_random(const struct dfw_flow_key *key, uint32_t *seq)
{
	static uint32_t last_seq;

	switch (below(8)) {
	case 0:
		host_sweep(slot, DFW_SWEEP_KILL, key);
		*seq = 0;
		break;
	case 1:
		CHECK(!*seq || say(key, true, TH_RST, *seq + 1, 0) == DFW_REASON_PASSED);
		*seq = 0;
		break;
	case 2:
		flood(&asked[1 + below(SCTP_IN)], (uint16_t)(20000 + below(2000)), below(20));
		break;
	case 3:
		sweep_after(one_in(100) ? 200 : 0);
		break;
	default:
		/* Without memory, a SYN on a live flow passes but begins nothing. */
		if (*seq && host_insert_fails)
			break;
		last_seq += 1000000;
		*seq = tries_to_connect(key, last_seq | 1) ? last_seq | 1 : 0;
	}
}

static void come_and_go(void)
{
	uint32_t seqs[KEYS] = {};

	begin(VPORT_SMALL);
	for (int step = 0; step < 20 * KEYS; step++) {
		const uint32_t i = below(KEYS);
		const struct dfw_flow_key key = nth(i);
		int32_t nr_open = 0;

		if (seqs[i] && !CHECK(goes_on(&key, seqs[i])))
			return;
		change_at_random(&key, &seqs[i]);
		for (size_t k = 0; k < KEYS; k++)
			nr_open += seqs[k] != 0;
		if (!CHECK(count_of(DFW_KIND_LIVE) == nr_open) ||
		    !CHECK(step % 20 || is_consistent()))
			return;
	}
}

static void test_at_random(void)
{
	TEST("connections come and go at random, and exactly the open ones are found and counted")
	{
		come_and_go();
	}
	TEST("...and the next map of a growing vport follows each change")
	{
		const uint32_t next = dfw_next_flows(VPORT_SMALL);

		host_replace(&flows, next,
			     HOST_INNER(flow_map, dfw_flows_capacity(MAX_FLOWS, MAX_HALF_OPEN)));
		vport_config(VPORT_SMALL, 0)->flags |= DFW_VPORT_GROWING;
		come_and_go();
		CHECK(host_map_equal(host_inner(&flows, slot), host_inner(&flows, next)));
		host_map_clear(host_inner(&flows, next));
		CHECK_GT(host_sweep(slot, DFW_SWEEP_COPY, NULL), 0);
		CHECK_EQ(host_sweep(slot, DFW_SWEEP_COPY, NULL), 0);
		CHECK(host_map_equal(host_inner(&flows, slot), host_inner(&flows, next)));
		vport_config(VPORT_SMALL, 0)->flags &= ~DFW_VPORT_GROWING;
	}
	host_maps_reuse = true;
	TEST("...also if inserts fail: the packet is dropped as flow-memory, and nothing leaks")
	{
		host_insert_fails = fails_at_times;
		for (int round = 0; round < 3; round++)
			come_and_go();
		host_insert_fails = NULL;
		CHECK(host_counters(slot, DFW_OUT)->flow_memory.packets > 0);
	}
}

/* ---- Another CPU ----------------------------------------------------------------------------- */

static void (*other_cpu)(void);
static uint32_t accesses_left;

static void count_access(void)
{
	context_t *interrupted = host_current;

	if (accesses_left--)
		return;
	host_map_interrupt = NULL;
	host_cpu = 1;
	other_cpu();
	host_cpu = 0;
	host_current = interrupted;
}

/* Runs `first`, and at its map access of that number `second` on another CPU. Returns false if
 * `first` makes fewer accesses. */
static bool race(void (*first)(void), uint32_t access, void (*second)(void))
{
	bool was_interrupted;

	other_cpu = second;
	accesses_left = access;
	host_map_interrupt = count_access;
	first();
	was_interrupted = !host_map_interrupt;
	host_map_interrupt = NULL;
	return was_interrupted;
}

#define OLD_SEQ 100
#define NEW_SEQ 900000

static struct dfw_flow_key contested;
static bool has_successor;

static void send_old_segment(void)
{
	goes_on(&contested, OLD_SEQ);
}

static void send_new_syn(void)
{
	say(&contested, true, TH_SYN, NEW_SEQ, 0);
}

static void sweep_now(void)
{
	sweep_after(0);
}

static void evict_half_open(void)
{
	flood(&asked[TCP_OUT], 30000, 2);
}

static void connect_successor(void)
{
	has_successor = connects(&contested, NEW_SEQ);
}

enum predecessor { EXPIRED, RESET, UNANSWERED, LOST_BY_BOTH_ENDS, NR_PREDECESSORS };

static void make_predecessor(enum predecessor predecessor)
{
	begin(VPORT_SMALL);
	contested = nth(0);
	if (predecessor == UNANSWERED) {
		/* The next new flow evicts it. */
		say(&contested, true, TH_SYN, OLD_SEQ, 0);
		flood(&asked[TCP_OUT], 20000, host_state(slot)->queues[DFW_KIND_TCP_OUT].size - 1);
	} else {
		CHECK(connects(&contested, OLD_SEQ));
	}
	if (predecessor == RESET)
		say(&contested, true, TH_RST, OLD_SEQ + 1, 0);
	if (predecessor != LOST_BY_BOTH_ENDS)
		host_now_ns += 1000000 * NS_PER_SECOND;
}

/* Sends a random segment of one of two connections on a few ports, or sweeps or kills. */
static void act_at_random(void)
{
	const struct dfw_flow_key key = nth(below(3));
	const uint32_t seq = one_in(2) ? OLD_SEQ : NEW_SEQ;

	switch (below(9)) {
	case 0:
		host_sweep(slot, one_in(2) ? DFW_SWEEP_KILL : DFW_SWEEP_EXPIRED, &key);
		break;
	case 1:
		say(&key, true, TH_RST, seq + 1, 0);
		break;
	case 2:
		say(&key, false, TH_SYN | TH_ACK, 7000, seq + 1);
		break;
	case 3:
		say(&key, true, TH_SYN, seq, 0);
		break;
	case 4:
		connects(&key, seq);
		break;
	case 5:
		flood(&asked[TCP_OUT], (uint16_t)(20000 + below(10000)), one_in(10) ? 10 : 1);
		break;
	case 6:
		goes_on(&key, seq);
		break;
	default:
		passes(&asked[UDP_OUT + below(2)], (uint16_t)(1024 + below(2)), one_in(2));
	}
}

static void act_thrice(void)
{
	for (int i = 0; i < 3; i++)
		act_at_random();
}

static void check_successor(enum predecessor predecessor, void (*first)(void), size_t row)
{
	size_t successors = 0;

	for (uint32_t access = 0;; access++) {
		make_predecessor(predecessor);
		if (!race(first, access, connect_successor))
			break;
		successors += has_successor;
		if (!CHECK(is_consistent()) ||
		    !CHECK(!has_successor || goes_on(&contested, NEW_SEQ)))
			printf("# predecessor %d, action %zu, access %u\n", predecessor, row,
			       access);
	}
	CHECK(successors > 0);
}

static void test_races(void)
{
	TEST("a CPU that has found a stale flow never removes or overwrites its successor")
	{
		void (*const actions[])(void) = {send_old_segment, send_new_syn, sweep_now,
						 evict_half_open};

		for (int predecessor = 0; predecessor < NR_PREDECESSORS; predecessor++)
			for (size_t i = 0; i < ARRAY_SIZE(actions); i++)
				check_successor(predecessor, actions[i], i);
	}
	TEST("counts and queues stay right wherever one CPU interrupts another")
	{
		begin(VPORT_SMALL);
		for (int step = 0; step < 20000; step++) {
			if (one_in(30))
				host_now_ns += (one_in(2) ? 200 : 1000000) * NS_PER_SECOND / 10;
			race(act_at_random, below(40), act_thrice);
			if (!CHECK(is_consistent())) {
				printf("# step %d\n", step);
				break;
			}
		}
	}
}

/* ---- Tombstones ------------------------------------------------------------------------------ */

static void test_full_tombstones(void)
{
	const struct dfw_flow_key key = nth(1), other = nth(2);

	begin(VPORT_USUAL);
	host_exhaust_common_tombstones(true);
	TEST("a vport has tombstones of its own when other vports have used up the common ones")
	{
		const struct dfw_vport_config config = {};

		common_tombstones_ns = UINT64_MAX; /* this file's copy, for tombstone_set() */
		for (uint32_t i = 1; i <= DFW_OWN_TOMBSTONES + 1; i++) {
			const struct dfw_flow_key killed = nth(100 + i);

			tombstone_set(&config, &killed, 0, 1, TOMBSTONE_SWEEP);
		}
		CHECK(host_state(slot)->tombstones_lost == 1);
	}
	host_forget(slot);
	host_state(slot)->bucket_tombstones_ns = UINT64_MAX;
	host_state(slot)->adopts_until_ns = UINT64_MAX;
	TEST("an expired flow without space for its tombstone is counted, and adoption goes on")
	{
		CHECK(connects(&other, 100));
		sweep_after(30 * 86400);
		CHECK(host_state(slot)->tombstones_lost == 1 && host_state(slot)->adopts_until_ns);
	}
	TEST("a killed flow without space for its tombstone is counted, and is not adopted again")
	{
		CHECK(connects(&key, 100));
		CHECK(host_sweep(slot, DFW_SWEEP_KILL, &key) == 1);
		CHECK(say(&key, true, TH_ACK, 101, 7001) == DFW_REASON_TCP_NO_FLOW);
		CHECK(host_state(slot)->tombstones_lost == 2);
	}
	host_map_clear(&tombstones);
	host_exhaust_common_tombstones(false);
}

int main(int argc, char **argv)
{
	struct policy *policy = must_parse(policy_text);
	struct compiled *compiled;

	if (argc > 1)
		random_state = strtoull(argv[1], NULL, 0) | 1;
	host_begin();
	host_now_ns = 1000 * NS_PER_SECOND;
	host_put_vport(VPORT_USUAL, 0, 0, 100);
	host_put_vport(VPORT_SMALL, MAX_FLOWS, MAX_HALF_OPEN, 100);
	host_put_vport(VPORT_NEIGHBOUR, MAX_FLOWS, MAX_HALF_OPEN, 100);
	host_put_vport(VPORT_ROOMY, ROOMY_FLOWS, MAX_HALF_OPEN, 100);
	compiled = policy ? host_policy(0, policy, vports, NR_VPORTS) : NULL;
	if (!compiled)
		return EXIT_FAILURE;
	host_flip(0, 1, 1);
	test_floods();
	test_handshakes();
	test_answered();
	test_ended();
	test_full();
	test_giving_up();
	test_at_random();
	test_races();
	test_full_tombstones();
	compiled_free(compiled);
	policy_free(policy);
	return check_done();
}
