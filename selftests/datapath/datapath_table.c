// SPDX-License-Identifier: GPL-2.0
/* Tests the flow tables: tag matching against a plain loop, and leftovers of removed flows. */
#include <inttypes.h>

#include "check.h"
#include "selftests/support/native_bpf/host_datapath.h"
#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/native_bpf/table_twin.h"
#include "policy_files.h"

static const struct side vm = {{0x02, 0, 0, 0, 0, 0x02}, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {{0x02, 0, 0, 0, 0, 0x01}, {10, 1, 0, 1}, {0xfd, 1, [15] = 1}};

static const struct hosted_vport vports[] = {
	{.name = "vm",
	 .macs = {{{0x02, 0, 0, 0, 0, 0x02}, {0}}},
	 .nr_macs = 1,
	 .addresses = {{{[10] = 0xff, 0xff, 10, 0, 0, 2}}, {{0xfd, 0, [15] = 2}}},
	 .nr_addresses = 2},
};

static const char policy_text[] =
	"one: allow in service tcp 81 max-flows 1\ndefault in allow\ndefault out allow\n";

/* Returns the top bit of each byte that equals `tag`. */
static uint64_t match_slowly(uint64_t tags, uint8_t tag)
{
	uint64_t tops = 0;

	for (int index = 0; index < DFW_BUCKET_ENTRIES; index++)
		if ((tags >> (8 * index) & 0xff) == tag)
			tops |= 0x80ULL << (8 * index);
	return tops;
}

static void test_tags(void)
{
	TEST("a tag is found at its place, beside any other tag")
	{
		size_t wrong = 0;

		for (uint32_t pair = 0; pair < 256 * 256; pair++)
			for (int index = 0; index < 8; index++) {
				uint8_t tag = (uint8_t)pair, other = (uint8_t)(pair >> 8);
				uint64_t tags = other * TABLE_EACH_BYTE;

				tags &= ~(0xffULL << (8 * index));
				tags |= (uint64_t)tag << (8 * index);
				wrong += table_match(tags, tag) != match_slowly(tags, tag);
				wrong += table_match(tags, other) != match_slowly(tags, other);
			}
		CHECK(wrong == 0);
	}
}

static struct dfw_flow_key connection(uint16_t local_port, uint16_t remote_port)
{
	return (struct dfw_flow_key){.local = {{[10] = 0xff, 0xff, 10, 0, 0, 2}},
				     .remote = {{[10] = 0xff, 0xff, 10, 1, 0, 1}},
				     .local_port = local_port,
				     .remote_port = remote_port,
				     .protocol = 6};
}

/* The reason that is counted for a frame. */
static enum dfw_reason send_frame(const struct frame *f, bool by_vm)
{
	enum dfw_direction direction = by_vm ? DFW_OUT : DFW_IN;
	struct dfw_direction_counters before = *host_counters(0, direction);
	const struct dfw_reason_counter *then = (void *)&before,
					*now = (void *)host_counters(0, direction);
	context_t skb = {};
	uint32_t reason = 0;

	host_skb_put(&skb, f->bytes, (uint32_t)f->len, (uint32_t)f->len);
	host_run(0, direction, &skb);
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

/* Returns the index of a key's home in the whole table, or -1 if the key has another tag. */
static int home_of(const struct dfw_flow_key *key, uint8_t tag)
{
	uint64_t hash = flow_hash(key);

	if (dfw_flow_tag(hash) != tag)
		return -1;
	return (int)(dfw_flow_bucket_index(hash, HOST_BUCKETS) * 8 + dfw_flow_home(hash));
}

/* Another connection of the same tag, whose home is the place below that of `key`. */
static bool find_below(const struct dfw_flow_key *key, uint8_t tag, struct dfw_flow_key *below)
{
	for (uint16_t port = 1024; port < 60000; port++) {
		*below = connection(port, 81);
		if (home_of(below, tag) == home_of(key, tag) - 1)
			return true;
	}
	return false;
}

static void test_reuse(void)
{
	TEST("a port is used again beside a connection of the same tag that lives on")
	{
		int tried = 0;

		for (uint16_t port = 1024; port < 60000 && tried < 50; port++) {
			struct dfw_flow_key key = connection(port, 80), below;
			uint8_t tag = dfw_flow_tag(flow_hash(&key));

			/* A free place (0) above a match of tag 1 differs from that tag by only
			 * 1. */
			if (tag > 2 || home_of(&key, tag) % 8 == 0 ||
			    !find_below(&key, tag, &below))
				continue;
			tried++;
			host_forget(0);
			CHECK(connects(&below, 100));
			CHECK(connects(&key, 200));
			CHECK(host_sweep(0, DFW_SWEEP_KILL, &key) == 1);
			if (!CHECK(connects(&key, 900000)))
				break;
			CHECK(say(&below, true, TH_ACK, 101, 7001) == DFW_REASON_PASSED);
		}
		CHECK(tried == 50);
	}
}

static void test_beside(void)
{
	TEST("an expired connection blocks nothing, not even a SYN that came while it lived")
	{
		const struct dfw_flow_key key = connection(5000, 80);

		host_forget(0);
		CHECK(connects(&key, 100));
		host_now_ns += (432000 - 10) * NS_PER_SECOND;
		CHECK(say(&key, true, TH_SYN, 900000, 0) == DFW_REASON_PASSED);
		host_now_ns += 15 * NS_PER_SECOND;
		CHECK(say(&key, false, TH_SYN | TH_ACK, 8000, 900001) == DFW_REASON_PASSED);
		CHECK(say(&key, true, TH_ACK, 900001, 8001) == DFW_REASON_PASSED);
		CHECK(host_flows_each(0, false, NULL, NULL) == 1 &&
		      host_flows_each(0, true, NULL, NULL) == 0);
	}
}

/* ---- Floods ---------------------------------------------------------------------------------- */

struct asked {
	const char *name;
	uint8_t protocol;
	bool v6;
	bool by_vm;
};

/* First packets that wait for an answer. */
static const struct asked asked[] = {
	{"TCP by the VM", 6, false, true},     {"TCP to the VM", 6, true, false},
	{"UDP by the VM", 17, true, true},     {"UDP to the VM", 17, false, false},
	{"a ping by the VM", 1, false, true},  {"a ping to the VM", 58, true, false},
	{"SCTP to the VM", 132, false, false}, {"GRE to the VM", 47, false, false},
};

/* A first packet, or (`answers`) the answer to it. */
static struct frame asked_frame(const struct asked *what, uint16_t port, bool answers)
{
	const struct side *from = what->by_vm == answers ? &peer : &vm,
			  *to = what->by_vm == answers ? &vm : &peer;
	struct frame f = frame_ip(from, to, what->v6, what->protocol);
	const struct tcp_fields tcp = {.source = answers ? 80 : port,
				       .destination = answers ? port : 80,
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

static void test_floods(void)
{
	TEST("a flood of one protocol evicts no half-open flow of another")
	{
		const size_t nr = sizeof(asked) / sizeof(asked[0]);

		for (size_t flood = 0; flood < nr; flood++) {
			/* All of GRE between two hosts is one flow. */
			if (asked[flood].protocol == 47)
				continue;
			host_forget(0);
			for (size_t i = 0; i < nr; i++)
				CHECK(passes(&asked[i], 999, false));
			/* One second of flood. The table has space for a fifth of it. */
			for (uint16_t port = 1024; port < 21024; port++)
				passes(&asked[flood], port, false);
			for (size_t i = 0; i < nr; i++)
				if (i != flood && !CHECK(passes(&asked[i], 999, true)))
					printf("# %s in a flood of %s\n", asked[i].name,
					       asked[flood].name);
		}
	}
	TEST("a flood of one protocol may use all room that other protocols do not need")
	{
		size_t nr = 0;

		host_forget(0);
		for (uint16_t port = 1024; port < 41024; port++)
			passes(&asked[2], port, false);
		nr = host_flows_each(0, true, NULL, NULL);
		/* 171 overflow pages hold max-half-open, and the array has three more. */
		CHECK(nr == (size_t)174 * FLOW_PAGE_ENTRIES);
	}
}

/* ---- Flows that have ended ------------------------------------------------------------------- */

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

static struct dfw_vport_state *vport_numbers(void)
{
	uint32_t zero = 0;

	return host_map_lookup(host_inner(&states, 0), &zero);
}

#define MANY	    90000
#define STEP_NS	    (NS_PER_SECOND / 10000)
#define LIVING_PORT 80
#define LIVING	    50

static void test_over(void)
{
	host_usual_vport(0);
	TEST("90,000 connections in a row pass, however they end, and no live one is evicted")
	{
		unsigned int lost = 0;

		for (uint16_t i = 0; i < LIVING; i++) {
			struct dfw_flow_key key = connection((uint16_t)(1024 + i), LIVING_PORT);

			CHECK(connects(&key, 100));
		}
		for (uint32_t i = 0; i < MANY; i++) {
			struct dfw_flow_key key = connection((uint16_t)(2000 + i % 60000),
							     (uint16_t)(90 + i / 60000));

			host_now_ns += STEP_NS;
			lost += connect_and_end(&key, true, i & 1 ? BY_FIN : BY_RST);
		}
		if (!CHECK(lost == 0))
			printf("# %u packets dropped\n", lost);
		for (uint16_t i = 0; i < LIVING; i++) {
			struct dfw_flow_key key = connection((uint16_t)(1024 + i), LIVING_PORT);

			CHECK(say(&key, false, TH_ACK, 7001, 101) == DFW_REASON_PASSED);
		}
		CHECK(vport_numbers()->flows - vport_numbers()->over == LIVING);
	}
	TEST("and so do 90,000 questions with their answers, of each protocol that has such")
	{
		for (size_t kind = 2; kind <= 4; kind += 2) {
			unsigned int lost = 0;

			for (uint32_t i = 0; i < MANY; i++) {
				uint16_t port = (uint16_t)(1024 + i % 60000);
				uint8_t address = (uint8_t)(i / 60000);
				struct frame f = asked_frame(&asked[kind], port, false);

				f.bytes[f.l3 + (asked[kind].v6 ? 38 : 18)] = address;
				frame_done(&f);
				lost += send_frame(&f, true) != DFW_REASON_PASSED;
				f = asked_frame(&asked[kind], port, true);
				f.bytes[f.l3 + (asked[kind].v6 ? 22 : 14)] = address;
				frame_done(&f);
				lost += send_frame(&f, false) != DFW_REASON_PASSED;
				host_now_ns += STEP_NS;
			}
			if (!CHECK(lost == 0))
				printf("# %u packets of %s dropped\n", lost, asked[kind].name);
		}
		CHECK(vport_numbers()->flows - vport_numbers()->over == LIVING);
	}
	TEST("a conversation counts from its third answer on")
	{
		host_forget(0);
		for (int i = 1; i <= 5; i++) {
			CHECK(passes(&asked[2], 999, false) && passes(&asked[2], 999, true));
			CHECK(vport_numbers()->flows == 1 && vport_numbers()->over == (i <= 2));
		}
	}
	TEST("only live flows count towards a rule's max-flows")
	{
		struct dfw_flow_key key;

		host_forget(0);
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
		host_now_ns += 1000000 * NS_PER_SECOND;
		host_sweep(0, DFW_SWEEP_EXPIRED, NULL);
		CHECK(vport_numbers()->flows == 0 && vport_numbers()->over == 0);
		CHECK(host_flows_each(0, false, NULL, NULL) == 0);
	}
}

/* ---- Growth ---------------------------------------------------------------------------------- */

static bool read_page(bool overflow, uint32_t key, struct dfw_flow_page *page, void *table)
{
	const struct dfw_flow_page *found =
		host_map_lookup(overflow ? host_inner(&more_flows, 0) : table, &key);

	if (found)
		*page = *found;
	return found;
}

/* Checks both tables. Returns the number of their overflow pages. */
static size_t checked_pages(void)
{
	size_t pages = 0;

	for (int half = 0; half < 2; half++) {
		void *table = host_inner(half ? (void *)&half_open : (void *)&flows, 0);
		const struct flow_table_size size = {host_map_entries(table),
						     host_first_page(0, half)->overflow};

		pages += table_check(size, flow_hash_secret, read_page, table);
	}
	return pages;
}

static struct dfw_flow_key nth(uint32_t i)
{
	return connection((uint16_t)(2000 + i % 60000), (uint16_t)(90 + i / 60000));
}

static void sweep_after(uint64_t seconds)
{
	host_now_ns += seconds * NS_PER_SECOND;
	host_sweep(0, DFW_SWEEP_EXPIRED, NULL);
}

/* The fast path finds 99 % of the first `nr` flows, with at most `percent` lookups for 100 of
 * them. */
static void check_guesses(uint32_t nr, uint32_t percent)
{
	const uint64_t before = host_hash_lookups;
	uint64_t found = 0, lookups;

	for (uint32_t i = 0; i < nr; i++) {
		const struct dfw_flow_key key = nth(i);
		const struct packet p = {.key = key, .hash = flow_hash(&key)};
		const struct dfw_flow_entry *entry = flow_guess(&p);

		found += entry && flow_key_equal(&entry->key, &key);
	}
	lookups = host_hash_lookups - before;
	printf("# %" PRIu64 " of %u flows found, by %" PRIu64 " lookups\n", found, nr, lookups);
	CHECK(found * 100 >= nr * 99ULL && lookups * 100 <= (uint64_t)nr * percent);
}

static void test_levels(void)
{
	TEST("a chain has distinct pages of its table, at each size of table")
	{
		size_t wrong = 0;

		for (uint32_t pages = DFW_OVERFLOW_DEPTH + 1; pages < 1U << 23;
		     pages += pages / 64 + 1)
			for (uint32_t i = 0; i < 100; i++) {
				const struct dfw_overflow overflow = {DFW_OVERFLOW_CONFIRMED,
								      pages};
				const struct dfw_flow_key key = nth(i);
				uint32_t chain[DFW_OVERFLOW_DEPTH];

				for (uint32_t depth = 0; depth < DFW_OVERFLOW_DEPTH; depth++) {
					chain[depth] = dfw_overflow_page(&overflow, &key,
									 flow_hash(&key), depth);
					wrong += !dfw_overflow_has(&overflow, chain[depth]);
					for (uint32_t before = 0; before < depth; before++)
						wrong += chain[before] == chain[depth];
				}
			}
		CHECK(wrong == 0);
	}
	TEST("a few flows take few overflow pages, also under a high max-flows")
	{
		size_t lost = 0;

		host_usual_vport(0);
		host_tables(0, DFW_DEFAULT_FLOW_TABLE, 200000, DFW_DEFAULT_MAX_HALF_OPEN);
		for (uint32_t i = 0; i < 6000; i++) {
			const struct dfw_flow_key key = nth(i);

			lost += !connects(&key, 100);
			if (i == 1000)
				CHECK(checked_pages() <= 50);
		}
		CHECK(lost == 0 && checked_pages() > 0);
		check_guesses(6000, 220);
	}
}

static bool is_stored(const struct dfw_flow_key *key)
{
	const struct dfw_flow_entry entry = {.key = *key, .flow.state = DFW_FLOW_TCP_ESTABLISHED};

	return flow_put(0, &entry, flow_hash(key), 0) == 0;
}

/* Stores `nr` flows of clients that take turns, each with rising even ports. Returns how many
 * find no space. */
static uint32_t store_from_clients(uint32_t nr, uint32_t clients)
{
	uint32_t lost = 0;

	host_usual_vport(0);
	for (uint32_t i = 0; i < nr; i++) {
		struct dfw_flow_key key = connection(443, (uint16_t)(1024 + i / clients * 2));

		key.remote.bytes[14] = (uint8_t)(i % clients >> 8);
		key.remote.bytes[15] = (uint8_t)(i % clients);
		lost += !is_stored(&key);
	}
	return lost;
}

static void test_ordinals(void)
{
	TEST("a client's next connection usually has the same pages in the small levels")
	{
		const struct dfw_overflow overflow = {DFW_OVERFLOW_CONFIRMED, 4000};
		uint32_t differ = 0;

		for (uint32_t i = 0; i < 1000; i++) {
			const struct dfw_flow_key key = nth(i), next = nth(i + 2);

			differ += dfw_overflow_page(&overflow, &key, flow_hash(&key), 1) !=
				  dfw_overflow_page(&overflow, &next, flow_hash(&next), 1);
		}
		CHECK(differ > 0 && differ < 200);
	}
	TEST("the flows of any number of clients fit, and a few take few pages")
	{
		for (uint32_t clients = 3; clients < 10000; clients *= 7) {
			CHECK(store_from_clients(6000, clients) == 0 && checked_pages() < 1000);
			CHECK(store_from_clients(DFW_DEFAULT_MAX_FLOWS, clients) == 0);
		}
	}
	TEST("the ports of one Linux client fit the small levels")
	{
		CHECK(store_from_clients(14116, 1) == 0 && checked_pages() < 800);
	}
	TEST("flows that an attacker has given one ordinal fit, up to 9/10 of max-flows")
	{
		struct dfw_flow_key key = connection(443, 40000);
		const uint32_t ordinal = dfw_flow_ordinal(&key);
		uint32_t lost = 0;

		host_usual_vport(0);
		for (uint32_t i = 0; i < DFW_DEFAULT_MAX_FLOWS / 10 * 9; i++) {
			((__u64 *)&key.remote)[0]++;
			((__u64 *)&key.remote)[1]--;
			lost += !is_stored(&key);
		}
		CHECK(dfw_flow_ordinal(&key) == ordinal && lost == 0);
	}
}

#define CLOSED_FLOWS 14000

/* Returns the lookups in hash maps that one of the connections takes. */
static uint64_t connect_from_all_ports(void)
{
	const uint64_t before = host_hash_lookups;
	unsigned int lost = 0;

	for (uint32_t i = 0; i < CLOSED_FLOWS; i++) {
		const struct dfw_flow_key key = nth(i);

		lost += connect_and_end(&key, i & 1, BY_RST);
	}
	CHECK(lost == 0);
	CHECK(vport_numbers()->flows == CLOSED_FLOWS && vport_numbers()->over == CLOSED_FLOWS);
	return (host_hash_lookups - before) / CLOSED_FLOWS;
}

static void test_vacant(void)
{
	host_usual_vport(0);
	TEST("a connection on the ports of a closed one takes its entry, with few lookups")
	{
		const uint64_t first = connect_from_all_ports();
		const size_t pages = checked_pages();
		const uint64_t again = connect_from_all_ports();

		printf("# %" PRIu64 " lookups at first, then %" PRIu64 "\n", first, again);
		CHECK(again <= 12 && checked_pages() == pages);
	}
	TEST("an insert leaves an entry alone that is not vacant")
	{
		for (uint32_t i = 0; i < CLOSED_FLOWS; i++) {
			const struct dfw_flow_entry rival = {
				.key = nth(i), .flow.state = DFW_FLOW_TCP_ESTABLISHED};
			const uint64_t hash = flow_hash(&rival.key);

			CHECK(flow_put(0, &rival, hash, 0) == ERRNO_EXISTS);
			CHECK(tcp_has_ended(&flow_search(0, &rival.key, hash, false)->flow));
		}
	}
	TEST("an entry that waits for an unanswered SYN's flow passes nothing, and is swept")
	{
		for (uint32_t i = 0; i < CLOSED_FLOWS; i++) {
			const struct dfw_flow_key key = nth(i);

			CHECK(say(&key, true, TH_SYN, 500000, 0) == DFW_REASON_PASSED);
			CHECK(say(&key, true, TH_ACK, 101, 7001) == DFW_REASON_TCP_STATE);
			CHECK(!flow_search(0, &key, flow_hash(&key), false));
		}
		CHECK(vport_numbers()->flows == 0 && checked_pages() > 0);
		for (int i = 0; i < 3; i++)
			sweep_after(60);
		CHECK(vport_numbers()->flows == 0 && vport_numbers()->over == 0);
		CHECK(checked_pages() == 0);
	}
}

static void test_growth(void)
{
	struct dfw_flow_key key;

	host_usual_vport(0);
	TEST("without dfwd a vport grows to max-flows, finds each flow, and refuses one more")
	{
		size_t lost = 0;

		for (uint32_t i = 0; i < DFW_DEFAULT_MAX_FLOWS; i++) {
			key = nth(i);
			lost += !connects(&key, 100);
			if (i == 200)
				CHECK(checked_pages() == 0);
			if (i == 2000 || i == 50000)
				check_guesses(i, i == 2000 ? 100 : 170);
		}
		for (uint32_t i = 0; i < DFW_DEFAULT_MAX_FLOWS; i++) {
			key = nth(i);
			lost += say(&key, false, TH_ACK, 7001, 101) != DFW_REASON_PASSED;
		}
		CHECK(lost == 0 && checked_pages() > 0);
		key = nth(DFW_DEFAULT_MAX_FLOWS);
		CHECK(say(&key, true, TH_SYN, 100, 0) == DFW_REASON_PASSED);
		CHECK(say(&key, false, TH_SYN | TH_ACK, 7000, 101) == DFW_REASON_FLOW_LIMIT);
	}
	TEST("a full vport still has all its space for half-open flows")
	{
		for (uint16_t port = 1024; port < 41024; port++)
			passes(&asked[2], port, false);
		CHECK(host_flows_each(0, true, NULL, NULL) >= DFW_DEFAULT_MAX_HALF_OPEN);
	}
	TEST("sweeps free all pages but the chain of the one flow that lives on")
	{
		key = nth(DFW_DEFAULT_MAX_FLOWS - 1);
		for (int day = 0; day < 10; day++) {
			sweep_after(86400);
			CHECK(say(&key, false, TH_ACK, 7001, 101) == DFW_REASON_PASSED);
		}
		CHECK(checked_pages() >= 2 && checked_pages() <= DFW_OVERFLOW_DEPTH);
		CHECK(host_sweep(0, DFW_SWEEP_KILL, &key) == 1);
	}
	TEST("an empty page is freed only after a pause, and then dfwd need not sweep")
	{
		sweep_after(0);
		sweep_after(1);
		CHECK(checked_pages() > 0 && vport_numbers()->overflows);
		sweep_after(2);
		sweep_after(0);
		CHECK(checked_pages() == 0 && !vport_numbers()->overflows);
	}
}

#define KEYS 2000

/* Opens and kills connections, against a list of those that live. Returns the wrong verdicts. */
static size_t come_and_go(bool *lives, unsigned int *seed, int percent_open, bool may_fail)
{
	size_t wrong = 0;

	for (int step = 0; step < 3 * KEYS; step++) {
		const uint32_t i = (uint32_t)rand_r(seed) % KEYS;
		const struct dfw_flow_key key = nth(i);

		wrong += (say(&key, false, TH_ACK, 7001, 101) == DFW_REASON_PASSED) != lives[i];
		if (rand_r(seed) % 100 >= percent_open) {
			lives[i] = false;
		} else if (!lives[i]) {
			lives[i] = connects(&key, 100);
			wrong += !lives[i] && !may_fail;
		}
		if (!lives[i])
			host_sweep(0, DFW_SWEEP_KILL, &key);
		if (percent_open)
			wrong += !passes(&asked[2], (uint16_t)(1024 + i % 500), false);
		if (step % 500 == 0) {
			sweep_after(10);
			checked_pages();
		}
	}
	return wrong;
}

static void test_growth_at_random(void)
{
	for (int starved = 0; starved < 2; starved++) {
		TEST(starved ? "the counts stay right if the kernel refuses new pages"
			     : "flows come and go at random, and exactly the active ones are found")
		{
			static const int percent_open[] = {90, 0, 0, 30, 100, 5};
			unsigned int seed = 1;
			bool lives[KEYS] = {};

			host_put_vport(0, KEYS, 400, 100);
			if (starved)
				host_replace(&more_flows, 0, HOST_INNER(more_flows_map, 12));
			for (size_t i = 0; i < sizeof(percent_open) / sizeof(percent_open[0]); i++)
				CHECK(come_and_go(lives, &seed, percent_open[i], starved) == 0);
		}
	}
}

static void test_failed_confirmation(void)
{
	TEST("a query whose answer finds its page locked stays an ordinary half-open flow")
	{
		const struct asked query = {.protocol = 17, .by_vm = true};
		uint32_t *lock;

		host_usual_vport(0);
		host_tables(0, FLOW_PAGE_ENTRIES, DFW_DEFAULT_MAX_FLOWS, DFW_DEFAULT_MAX_HALF_OPEN);
		lock = &host_first_page(0, false)->lock;
		CHECK(passes(&query, 5000, false));
		*lock = 1;
		for (int i = 0; i < 3; i++)
			CHECK(!passes(&query, 5000, true));
		*lock = 0;
		host_now_ns += 3 * NS_PER_SECOND; /* by now it is a stream */
		for (int i = 0; i < 3; i++)
			CHECK(passes(&query, 5000, true));
		CHECK(vport_numbers()->flows == 1 && vport_numbers()->over == 0);
	}
}

static void test_full_tombstones(void)
{
	const struct dfw_flow_key key = nth(1), other = nth(2);

	host_forget(0);
	host_exhaust_common_tombstones(true);
	TEST("a vport has tombstones of its own when other vports have used up the common ones")
	{
		const struct dfw_vport_config config = {};

		common_tombstones_ns = UINT64_MAX; /* this file's copy, for tombstone_set() */
		for (uint32_t i = 1; i <= DFW_OWN_TOMBSTONES + 1; i++) {
			const struct dfw_flow_key killed = nth(100 + i);

			tombstone_set(&config, &killed, 0, 1, TOMBSTONE_SWEEP);
		}
		CHECK(vport_numbers()->tombstones_lost == 1);
	}
	host_forget(0);
	vport_numbers()->bucket_tombstones_ns = UINT64_MAX;
	vport_numbers()->adopts_until_ns = UINT64_MAX;
	TEST("an expired flow without space for its tombstone is counted, and adoption goes on")
	{
		CHECK(connects(&other, 100));
		sweep_after(30 * 86400);
		CHECK(vport_numbers()->tombstones_lost == 1 && vport_numbers()->adopts_until_ns);
	}
	TEST("a killed flow without space for its tombstone is counted, and is not adopted again")
	{
		CHECK(connects(&key, 100));
		CHECK(host_sweep(0, DFW_SWEEP_KILL, &key) == 1);
		CHECK(say(&key, true, TH_ACK, 101, 7001) == DFW_REASON_TCP_NO_FLOW);
		CHECK(vport_numbers()->tombstones_lost == 2);
	}
	host_map_clear(&tombstones);
	host_exhaust_common_tombstones(false);
}

int main(void)
{
	struct policy *policy = must_parse(policy_text);
	struct compiled *compiled;

	host_begin();
	host_now_ns = 1000 * NS_PER_SECOND;
	host_put_vport(0, 1000, DFW_DEFAULT_MAX_HALF_OPEN, 100);
	compiled = policy ? host_policy(0, policy, vports, 1) : NULL;
	if (!compiled)
		return EXIT_FAILURE;
	host_flip(0, 1, 1);
	test_tags();
	test_reuse();
	test_beside();
	test_floods();
	test_over();
	test_levels();
	test_ordinals();
	test_failed_confirmation();
	test_vacant();
	test_growth();
	test_growth_at_random();
	test_full_tombstones();
	compiled_free(compiled);
	policy_free(policy);
	return check_done();
}
