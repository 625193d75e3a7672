// SPDX-License-Identifier: GPL-2.0
/* Tests the program by which dfwsyncd copies flows for a migration or a share group, as
 * <dfw/exchange.h> describes it. One vport plays both hosts: it forgets its flows in between. */
#include <dfw/exchange.h>
#include <dfw/tombstone.h>

#include "selftests/support/check.h"
#include "common/base/util.h"
#include "selftests/support/native_bpf/talks.h"

#define WEB  "web: allow in service tcp 80 on-change keep\n"
#define NONE DFW_EXCHANGE_NONE
#define DONE DFW_EXCHANGE_DONE

static void set_flags(uint32_t flags)
{
	struct dfw_vport_config *config = vport_config(0, current.generation & 1);

	config->flags = (config->flags & ~DFW_VPORT_SWITCHES) | flags;
}

/* Makes the vport that of another host, without flows or tombstones. */
static void begin(const char *policy, uint32_t flags)
{
	enforce(policy);
	set_flags(flags);
	host_forget(0);
	host_map_clear(&tombstones);
	host_now_ns += NS_PER_SECOND;
}

/* Executes a request, and checks that the vport's counts still match its table. */
static struct dfw_exchange execute(enum dfw_exchange_op op, struct dfw_exchange request)
{
	struct dfw_exchange *slot = host_map_lookup(&exchange, &(uint32_t){0});
	int nr_done;

	*slot = request;
	slot->op = op;
	nr_done = host_exchange(0, 1);
	CHECK(nr_done == (slot->result == DONE));
	CHECK(!host_table_fault(0));
	return *slot;
}

static int put(struct dfw_exchange copy)
{
	return execute(DFW_EXCHANGE_PUT, copy).result;
}

static int join(struct dfw_exchange copy)
{
	return execute(DFW_EXCHANGE_JOIN, copy).result;
}

static int removal(struct dfw_exchange copy, bool killed)
{
	copy.killed = killed;
	return execute(DFW_EXCHANGE_REMOVE, copy).result;
}

static struct dfw_exchange collect(uint16_t client_port)
{
	const struct dfw_flow_key key = {.local = vports->addresses[0],
					 .remote = {{[10] = 0xff, 0xff, 10, 1, 0, 1}},
					 .local_port = 80,
					 .remote_port = client_port,
					 .protocol = 6};

	return execute(DFW_EXCHANGE_COLLECT, (struct dfw_exchange){.key = key});
}

static struct dfw_exchange of_port(struct dfw_exchange copy, uint16_t client_port)
{
	copy.key.remote_port = client_port;
	return copy;
}

static struct dfw_exchange of_incarnation(struct dfw_exchange copy, uint32_t incarnation)
{
	copy.flow.incarnation = incarnation;
	return copy;
}

static bool connects_from(uint16_t client_port)
{
	struct connection other = call(&peer, client_port, &vm, 80, false);

	return opens(&other);
}

/* One connection, and copies of its flow at three times. */
#define PORT 40000
static struct connection web;
static struct dfw_exchange begun, established, closed;

static bool goes_on(void)
{
	struct connection same = web;

	return says(&same, 0, "more") && says(&same, 1, "more");
}

/* Lets the client send `bytes` past the datapath. Returns whether the server's answer passes. */
static bool answers_unseen(struct connection *connection, uint32_t bytes)
{
	connection->seq[0] += bytes;
	return says(connection, 1, "answer");
}

static void test_resync(void)
{
	TEST("a restored flow resynchronises from its first packet on, however late that comes")
	{
		struct dfw_exchange copy = established;
		struct connection same = web;

		begin(WEB, DFW_VPORT_HELD);
		copy.flow.leg_flags[DFW_ORIG] |= DFW_LEG_RESYNC;
		copy.flow.leg_flags[DFW_REPLY] |= DFW_LEG_RESYNC;
		copy.flow.last_seen_ns = host_now_ns - NS_PER_SECOND / 10;
		copy.flow.created_cs = (int64_t)(host_now_ns / DFW_NS_PER_CS);
		CHECK(put(copy) == DONE);
		set_flags(0);
		host_now_ns += 3600 * NS_PER_SECOND;
		CHECK(!passes(&same, 1, same.seq[1] + (1U << 30), TH_ACK, "forged"));
		host_now_ns += 3600 * NS_PER_SECOND;
		CHECK(answers_unseen(&same, 50));
		host_now_ns += 29 * NS_PER_SECOND;
		CHECK(answers_unseen(&same, 50));
		host_now_ns += 2 * NS_PER_SECOND;
		CHECK(!answers_unseen(&same, 50));
	}
}

static void test_collect(void)
{
	TEST("collect copies a flow in each of its states, and finds no other")
	{
		begin(WEB, 0);
		web = call(&peer, PORT, &vm, 80, false);
		CHECK(collect(PORT).result == NONE && passes(&web, 0, 1000, TH_SYN, ""));
		begun = collect(PORT);
		CHECK(begun.result == DONE && begun.half_open);
		CHECK(begun.flow.state == DFW_FLOW_TCP_SYN_SENT);
		CHECK(opens(&web) && says(&web, 0, "ask") && says(&web, 1, "answer"));
		established = collect(PORT);
		CHECK(established.result == DONE && !established.half_open);
		CHECK(established.flow.state == DFW_FLOW_TCP_ESTABLISHED);
		CHECK(established.flow.legs[DFW_REPLY].end == web.seq[1]);
		CHECK(passes(&web, 0, web.seq[0], TH_RST | TH_ACK, ""));
		closed = collect(PORT);
		CHECK(closed.flow.state == DFW_FLOW_TCP_CLOSED && collect(PORT + 1).result == NONE);
	}
	TEST("collect clears the marks of a changed flow; `known_only` skips one that it never "
	     "read")
	{
		struct dfw_exchange known = established;
		struct dfw_flow *flow;

		known.known_only = true;
		begin(WEB, DFW_VPORT_WATCHED);
		CHECK(connects_from(PORT));
		flow = host_flow(0, &known.key, false);
		CHECK(flow->flags & DFW_FLOW_UNCOLLECTED);
		CHECK(execute(DFW_EXCHANGE_COLLECT, known).result == NONE);
		CHECK(collect(PORT).result == DONE && !(flow->flags & DFW_FLOW_DIRTY));
		CHECK(execute(DFW_EXCHANGE_COLLECT, known).result == DONE);
	}
}

static void test_migration(void)
{
	TEST("only a held vport takes a flow, and the connection then goes on")
	{
		begin(WEB, 0);
		CHECK(put(established) == DFW_EXCHANGE_REFUSED && !goes_on());
		set_flags(DFW_VPORT_HELD);
		CHECK(put(established) == DONE && put(of_port(begun, 1)) == DONE);
		set_flags(0);
		CHECK(goes_on() && collect(1).result == DONE && collect(1).half_open);
		CHECK(removal(established, true) == DFW_EXCHANGE_REFUSED && goes_on());
	}
	TEST("a copy brings no verdict, except `on-change keep` through an upgrade")
	{
		for (int upgrades = 0; upgrades <= 1; upgrades++) {
			struct dfw_exchange copy = established;

			begin("default in drop\n", upgrades ? DFW_VPORT_JOINING : DFW_VPORT_HELD);
			copy.flow.generation = current.generation;
			CHECK(put(copy) == DONE);
			set_flags(0);
			CHECK(goes_on() == upgrades);
		}
	}
	TEST("an arriving NIC of a VM takes a flow whose address may be a sibling's")
	{
		struct dfw_exchange copy = established;

		begin(WEB, DFW_VPORT_HELD | DFW_VPORT_OF_VM);
		copy.key.local.bytes[15]++;
		CHECK(put(copy) == DONE);
	}
	TEST("a vport takes no flow of a foreign address, and no invalid state")
	{
		struct dfw_exchange copy = established;

		begin(WEB, DFW_VPORT_HELD);
		copy.key.local.bytes[15]++;
		CHECK(put(copy) == DFW_EXCHANGE_FOREIGN);
		copy.key.remote = copy.key.local;
		CHECK(put(copy) == DFW_EXCHANGE_FOREIGN);
		copy.key.local.bytes[12] = 224;
		CHECK(put(copy) == DONE);
		copy.flow.state = DFW_FLOW_DEAD;
		CHECK(put(copy) == DFW_EXCHANGE_REFUSED);
		copy.flow.state = DFW_FLOW_STATES;
		CHECK(put(copy) == DFW_EXCHANGE_REFUSED);
	}
	TEST("copies fill the quota of flows, to which closed connections do not count")
	{
		for (int shared = 0; shared <= 1; shared++) {
			begin(WEB, shared ? DFW_VPORT_SHARED : DFW_VPORT_HELD);
			vport_config(0, current.generation & 1)->profile.max_flows = 2;
			CHECK(put(of_port(established, 1)) == DONE && put(established) == DONE);
			CHECK(put(of_port(established, 2)) == DFW_EXCHANGE_FULL);
			CHECK(put(established) == DONE && put(of_port(closed, 3)) == DONE);
			CHECK(put(closed) == DONE && put(of_port(established, 2)) == DONE);
			CHECK(removal(closed, false) == DONE);
			CHECK(removal(closed, false) == NONE);
			CHECK(put(established) == DFW_EXCHANGE_FULL);
			CHECK(removal(of_port(established, 1), false) == DONE);
			CHECK(put(established) == DONE);
		}
	}
	TEST("in a held vport a later copy replaces the earlier one, and a kill leaves no "
	     "tombstone")
	{
		begin(WEB, DFW_VPORT_HELD);
		CHECK(put(closed) == DONE && put(of_incarnation(established, 5)) == DONE);
		CHECK(collect(PORT).flow.state == DFW_FLOW_TCP_ESTABLISHED);
		CHECK(removal(established, true) == DONE && collect(PORT).result == NONE);
		CHECK(put(begun) == DONE && removal(begun, false) == DONE);
		CHECK(collect(PORT).result == NONE);
		set_flags(DFW_VPORT_SHARED);
		CHECK(put(established) == DONE);
	}
	TEST("the copy of a mere SYN does not replace a live flow")
	{
		for (int upgrades = 0; upgrades <= 1; upgrades++) {
			begin(WEB, upgrades ? DFW_VPORT_JOINING : DFW_VPORT_HELD);
			CHECK(put(established) == DONE && put(begun) == DONE);
			set_flags(0);
			CHECK(goes_on());
		}
	}
	TEST("once the VM runs here, a late copy takes nothing back")
	{
		begin(WEB, DFW_VPORT_HELD | DFW_VPORT_COPIED);
		CHECK(put(established) == DONE && !goes_on());
		CHECK(passes(&web, 1, web.seq[1], TH_ACK, "") && goes_on());
		CHECK(put(established) == DONE);
		CHECK(collect(PORT).flow.legs[DFW_REPLY].end == web.seq[1] + strlen("more"));
		CHECK(removal(closed, false) == NONE && removal(established, false) == DONE);
	}
}

static void test_share_group(void)
{
	TEST("a member takes a flow by put, but not by join")
	{
		begin(WEB, DFW_VPORT_SHARED);
		CHECK(join(established) == NONE && join(begun) == NONE);
		CHECK(collect(PORT).result == NONE && put(established) == DONE && goes_on());
	}
	TEST("another member's copy confirms a half-open flow, and an older copy undoes nothing")
	{
		begin(WEB, DFW_VPORT_SHARED);
		CHECK(put(begun) == DONE && collect(PORT).half_open && join(established) == DONE);
		CHECK(host_flows_each(0, true, NULL, NULL) == 0 && put(begun) == DONE);
		CHECK(collect(PORT).flow.state == DFW_FLOW_TCP_ESTABLISHED && goes_on());
	}
	TEST("a flow lives as long as any member sees its packets")
	{
		struct dfw_exchange later = established;

		later.flow.last_seen_ns = host_now_ns += NS_PER_SECOND;
		CHECK(join(later) == DONE && join(established) == DONE);
		CHECK(collect(PORT).flow.last_seen_ns == host_now_ns);
	}
	TEST("a connection that ends on another member no longer counts for its rule's `max-flows`")
	{
		for (int killed = 0; killed <= 1; killed++) {
			begin("one: allow in service tcp 80 max-flows 1\n", DFW_VPORT_SHARED);
			CHECK(connects_from(PORT) && !connects_from(1));
			CHECK((killed ? removal(established, true) : join(closed)) == DONE);
			CHECK(connects_from(2) && !connects_from(3));
		}
	}
	TEST("of two members' notes the later one stays, and none is removed")
	{
		struct dfw_exchange note = begun, later;

		begin(WEB, DFW_VPORT_SHARED);
		note.key = (struct dfw_flow_key){.vlan = DFW_KEY_EXPECTED, .protocol = 132};
		note.flow.last_seen_ns = host_now_ns;
		later = note;
		later.flow.created_cs++;
		later.flow.legs[0].end = 77;
		CHECK(put(note) == DONE && put(later) == DONE && put(note) == DONE);
		CHECK(removal(later, false) == NONE);
		CHECK(execute(DFW_EXCHANGE_COLLECT, note).flow.legs[0].end == 77);
	}
}

static void test_tombstones(void)
{
	TEST("a late copy does not bring a killed flow back, for ten minutes")
	{
		begin(WEB, DFW_VPORT_SHARED);
		CHECK(put(established) == DONE && removal(established, true) == DONE);
		host_now_ns += (DFW_TOMBSTONE_SECONDS - 1) * NS_PER_SECOND;
		CHECK(removal(established, true) == NONE); /* a repetition renews nothing */
		CHECK(put(established) == NONE && put(begun) == NONE);
		CHECK(put(of_port(established, 1)) == DONE);
		host_now_ns += NS_PER_SECOND;
		CHECK(put(established) == DONE);
	}
	TEST("...also if the kill comes first, or was made here")
	{
		begin(WEB, DFW_VPORT_SHARED);
		CHECK(removal(of_incarnation(established, 3), true) == NONE);
		CHECK(put(of_incarnation(established, 3)) == NONE);
		CHECK(put(of_incarnation(established, 4)) == DONE);
		CHECK(host_sweep(0, DFW_SWEEP_KILL, &established.key) == 1);
		CHECK(put(of_incarnation(established, 4)) == NONE);
	}
	TEST("a new connection with the same ports outlives late news of the killed one")
	{
		begin(WEB, DFW_VPORT_SHARED);
		CHECK(removal(of_incarnation(established, 3), true) == NONE && connects_from(PORT));
		CHECK(collect(PORT).flow.incarnation == 4);
		CHECK(removal(of_incarnation(established, 3), true) == NONE);
		host_map_clear(&tombstones);
		CHECK(join(of_incarnation(closed, 3)) == NONE);
		CHECK(join(of_incarnation(established, 6)) == DONE);
		CHECK(removal(of_incarnation(established, 5), false) == NONE);
		CHECK(collect(PORT).flow.state == DFW_FLOW_TCP_ESTABLISHED);
	}
	TEST("a new vport does not adopt a killed connection again")
	{
		begin(WEB, 0);
		vport_state(0)->adopts_until_ns = UINT64_MAX;
		CHECK(goes_on() && host_sweep(0, DFW_SWEEP_KILL, &established.key) == 1);
		/* Adoption goes on, but no longer than the tombstone lasts. */
		CHECK(!goes_on() && vport_state(0)->adopts_until_ns);
		CHECK(vport_state(0)->adopts_until_ns < UINT64_MAX);
	}
	TEST("a vport has tombstones of its own; without one it counts the loss and adopts no more")
	{
		begin(WEB, DFW_VPORT_SHARED);
		host_exhaust_common_tombstones(true);
		vport_state(0)->adopts_until_ns = UINT64_MAX;
		for (uint16_t port = 1; port <= DFW_OWN_TOMBSTONES + 2; port++)
			removal(of_port(established, port), true);
		CHECK(put(of_port(established, DFW_OWN_TOMBSTONES)) == NONE);
		CHECK(vport_state(0)->tombstones_lost == 2 && !vport_state(0)->adopts_until_ns);
		host_exhaust_common_tombstones(false);
		CHECK(removal(established, true) == NONE && put(established) == NONE);
	}
}

/* Notes of each type, and where release 0.6 has their data among the 64 bytes of a flow's legs. */
static const struct {
	struct dfw_flow_key key;
	enum dfw_kind kind;
	enum dfw_direction initiator;
	struct {
		uint8_t in_note, in_legs, bytes;
	} pieces[4];
} note_layouts[] = {
#define NOTE_KEY(type, port) {.vlan = DFW_KEY_EXPECTED, .protocol = (type), .remote_port = (port)}
	/* the name that was asked for in each leg's `bytes`, and a pattern in each leg's numbers */
	{NOTE_KEY(DFW_NAME_PROTOCOL, 0),
	 DFW_KIND_WANTED_NAME,
	 DFW_OUT,
	 {{0, 8, 8}, {8, 40, 8}, {16, 16, 16}, {32, 48, 16}}},
	{NOTE_KEY(DFW_NAME_PROTOCOL, DFW_NAME_ALL_SLOTS - 1),
	 DFW_KIND_NAME,
	 DFW_IN,
	 {{0, 8, 8}, {8, 40, 8}, {16, 16, 16}, {32, 48, 16}}},
	/* the text behind each leg's first word, and its length in the second leg's `saved` */
	{NOTE_KEY(DFW_NAME_PROTOCOL, DFW_NAME_TEXT + 1),
	 DFW_KIND_NAME,
	 DFW_IN,
	 {{0, 8, 24}, {24, 40, 24}, {48, 38, 2}}},
	{NOTE_KEY(DFW_NAME_PROTOCOL, DFW_NAME_ROUTE), DFW_KIND_WANTED_NAME, DFW_OUT, {{0, 8, 56}}},
	{NOTE_KEY(DFW_NOTE_NAME, 0), DFW_KIND_ASKED_NAME, DFW_IN, {{0, 0, 64}}},
	{NOTE_KEY(DFW_NOTE_DNS_MASK, 0), DFW_KIND_ASKED_NAME, DFW_IN, {{0, 0, 64}}},
	{NOTE_KEY(DFW_NOTE_TRANSCRIPT, 0), DFW_KIND_STREAM, DFW_OUT, {{0, 0, 64}}},
	{NOTE_KEY(DFW_NOTE_DNS, 0), DFW_KIND_STREAM, DFW_OUT, {{0, 0, 64}}},
	{NOTE_KEY(132, 0), DFW_KIND_ASSOCIATION, DFW_IN, {{0, 16, 16}, {16, 48, 16}}},
#undef NOTE_KEY
};

static void check_note_layout(size_t type)
{
	const struct dfw_flow_key *key = &note_layouts[type].key;
	struct dfw_note note = {.last_seen_ns = 1001,
				.created_cs = 1002,
				.stamp = 1003,
				.progress = 1004,
				.timeout = DFW_FLOW_OTHER_NEW,
				.kind = note_layouts[type].kind};
	struct dfw_flow wanted = {.last_seen_ns = 1001,
				  .created_cs = 1002,
				  .rule = 1003,
				  .incarnation = 1004,
				  .state = DFW_FLOW_OTHER_NEW,
				  .initiator = note_layouts[type].initiator};
	struct dfw_flow flow;
	struct dfw_note back;

	for (size_t i = 0; i < 4; i++) {
		const typeof(note_layouts->pieces[0]) piece = note_layouts[type].pieces[i];

		for (uint8_t at = 0; at < piece.bytes; at++) {
			((uint8_t *)&note.part)[piece.in_note + at] = 1 + piece.in_note + at;
			((uint8_t *)wanted.legs)[piece.in_legs + at] = 1 + piece.in_note + at;
		}
	}
	if (dfw_key_is_resolved(key))
		note.resolved.tables = DFW_NO_TABLES;
	dfw_note_to_flow(key, &note, &flow);
	flow.kind = DFW_KIND_NONE; /* it is not replicated */
	dfw_note_from_flow(key, &wanted, &back);
	if (!CHECK(memcmp(&flow, &wanted, sizeof(flow)) == 0) ||
	    !CHECK(memcmp((const char *)&back, (const char *)&note, sizeof(note)) == 0))
		printf("# the note in row %zu\n", type);
}

static void test_note_layouts(void)
{
	TEST("each type of note travels in a flow exactly as release 0.6 sends it")
	{
		for (size_t type = 0; type < ARRAY_SIZE(note_layouts); type++)
			check_note_layout(type);
	}
}

int main(void)
{
	host_begin();
	host_put_vport(0, 0, 0, 100);
	test_collect();
	test_resync();
	test_migration();
	test_share_group();
	test_tombstones();
	test_note_layouts();
	return check_done();
}
