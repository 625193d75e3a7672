// SPDX-License-Identifier: GPL-2.0
/*
 * Random traffic for the parts of bpf/track/ that tcp_twin and datapath_table leave out: SCTP, ICMP
 * errors, fragments of connections, new policies, rate limits, siblings, and the notes of other
 * hosts. Each test knows from what it has drawn what the datapath must do.
 *
 * Usage: datapath_random [SEED]
 */
#include <dfw/exchange.h>

#include "common/base/util.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/native_bpf/talks.h"
#include "selftests/support/check.h"

enum { CLIENT, SERVER };

/* The ends and ports of this round. Only the client's packets match a rule. */
static struct connection talk;

#define SERVICES "web: allow service tcp 80, udp 80, sctp 80, icmp-echo, icmp6-echo\ndefault drop\n"

static struct dfw_vport_config *config_of(uint32_t slot)
{
	return vport_config(slot, current.generation & 1);
}

static bool passes_at(uint32_t slot, int from, const struct frame *f)
{
	context_t skb = {};
	bool has_passed;

	host_skb_put(&skb, f->bytes, (uint32_t)f->len, (uint32_t)f->len);
	has_passed =
		host_run(slot, talk.ends[from] == &vm ? DFW_OUT : DFW_IN, &skb) == TC_ACT_UNSPEC;
	host_skb_drop(&skb);
	CHECK(!host_table_fault(slot));
	return has_passed;
}

static bool gets_through(int from, struct frame f)
{
	return passes_at(0, from, &f);
}

static struct frame packet_from(int from, uint8_t protocol)
{
	return frame_ip(talk.ends[from], talk.ends[!from], talk.v6, protocol);
}

static struct frame datagram(int from, size_t bytes)
{
	struct frame f = packet_from(from, PROTOCOL_UDP);

	frame_udp(&f, talk.ports[from], talk.ports[!from], bytes);
	frame_done(&f);
	return f;
}

static struct frame segment(int from, uint8_t flags, size_t bytes)
{
	struct frame f = packet_from(from, PROTOCOL_TCP);

	frame_tcp(&f, &(struct tcp_fields){.source = talk.ports[from],
					   .destination = talk.ports[!from],
					   .seq = talk.seq[from],
					   .ack = flags & TH_ACK ? talk.seq[!from] : 0,
					   .flags = flags,
					   .window = 1000,
					   .bytes = bytes});
	frame_done(&f);
	return f;
}

/* Returns a valid ICMP error about a packet of the other end. */
static struct frame error_from(int from, struct frame about)
{
	return frame_error(talk.ends[from], talk.ends[!from], talk.v6 ? 1 : 3, 1, 0, &about);
}

static void copy_flow(const struct dfw_flow_key *key, struct dfw_flow *flow, void *copy)
{
	if (!dfw_key_is_note(key))
		*(struct dfw_flow *)copy = *flow;
}

/* Returns a copy of the only flow. */
static struct dfw_flow the_flow(void)
{
	struct dfw_flow copy = {};

	host_flows_each(0, true, copy_flow, &copy);
	host_flows_each(0, false, copy_flow, &copy);
	return copy;
}

/* Returns whether the frame passes, and checks that it leaves the flow as it is. */
static bool passes_unnoticed(int from, struct frame f)
{
	const struct dfw_flow before = the_flow();
	const bool has_passed = gets_through(from, f);
	const struct dfw_flow after = the_flow();

	CHECK_EQ(memcmp(&before, &after, sizeof(after)), 0);
	return has_passed;
}

/* ---- SCTP (RFC 9260) ------------------------------------------------------------------------- */

/* Each end's own verification tag, which the packets to it carry. */
static uint32_t tags[2];

static uint32_t new_tag(void)
{
	return 1 + below(UINT32_MAX);
}

static struct frame chunk(int from, uint32_t tag, uint8_t type, uint8_t flags)
{
	const bool proposes = type == SCTP_INIT || type == SCTP_INIT_ACK;
	struct frame f = packet_from(from, PROTOCOL_SCTP);
	uint8_t value[20] = {};

	if (proposes)
		put32(value, tags[from]);
	frame_sctp(&f, talk.ports[from], talk.ports[!from], tag);
	frame_chunk(&f, type, flags, value, (proposes ? 16 : 0) + below(5));
	frame_done(&f);
	return f;
}

static struct frame bundled(struct frame f, uint8_t type)
{
	frame_chunk(&f, type, 0, NULL, 16);
	frame_done(&f);
	return f;
}

/* Tries packets that no end may send in any state. */
static void attack_association(void)
{
	const uint8_t type =
		AMONG(SCTP_DATA, SCTP_INIT_ACK, SCTP_HEARTBEAT, SCTP_ABORT, SCTP_SHUTDOWN,
		      SCTP_ERROR, SCTP_COOKIE_ECHO, SCTP_COOKIE_ACK, SCTP_SHUTDOWN_COMPLETE);
	const bool may_reflect = type == SCTP_ABORT || type == SCTP_SHUTDOWN_COMPLETE;
	const uint8_t lone = AMONG(SCTP_INIT, SCTP_INIT_ACK, SCTP_SHUTDOWN_COMPLETE);
	const int from = (int)below(2);
	const struct frame guessed = chunk(from, one_in(4) ? 0 : new_tag(), type, below(2));
	struct frame cut = chunk(from, tags[!from], type, 0);

	CHECK(!passes_unnoticed(from, guessed));
	CHECK(!passes_unnoticed(!from, error_from(!from, guessed)));
	CHECK(!passes_unnoticed(from, chunk(from, tags[from], type, !may_reflect)));
	CHECK(!passes_unnoticed(from, bundled(cut, lone)));
	CHECK(!passes_unnoticed(from, bundled(chunk(from, tags[!from], lone, 0), SCTP_DATA)));
	cut = bundled(cut, SCTP_DATA);
	put16(cut.bytes + cut.len - 18, AMONG(0, 3, 21));
	frame_done(&cut);
	CHECK(!passes_unnoticed(from, cut));
}

/* The packet must pass, also if it is repeated, and leave the flow in this state. */
static void deliver(int from, struct frame f, enum dfw_flow_state state)
{
	do {
		CHECK(gets_through(from, f));
		CHECK_EQ(the_flow().state, state);
		attack_association();
	} while (one_in(4));
}

static void send_chunk(int from, uint8_t type, enum dfw_flow_state state)
{
	const struct frame f = chunk(from, type == SCTP_INIT ? 0 : tags[!from], type, 0);

	deliver(from, f, state);
	CHECK(passes_unnoticed(!from, error_from(!from, f)));
}

/* Returns false if the server refuses. */
static bool associate(void)
{
	tags[CLIENT] = new_tag();
	tags[SERVER] = new_tag();
	send_chunk(CLIENT, SCTP_INIT, DFW_FLOW_SCTP_INIT);
	if (one_in(6)) {
		CHECK(gets_through(SERVER, chunk(SERVER, tags[CLIENT], SCTP_ABORT, 0)));
		CHECK_EQ(the_flow().state, DFW_FLOW_SCTP_CLOSED);
		return false;
	}
	send_chunk(SERVER, SCTP_INIT_ACK, DFW_FLOW_SCTP_COOKIE);
	CHECK(!passes_unnoticed(SERVER, chunk(SERVER, tags[CLIENT], SCTP_COOKIE_ACK, 0)));
	send_chunk(CLIENT, SCTP_COOKIE_ECHO, DFW_FLOW_SCTP_COOKIE);
	CHECK(!passes_unnoticed(CLIENT, chunk(CLIENT, tags[SERVER], SCTP_DATA, 0)));
	if (one_in(4))
		send_chunk(SERVER, SCTP_ERROR, DFW_FLOW_SCTP_COOKIE);
	send_chunk(SERVER, SCTP_COOKIE_ACK, DFW_FLOW_SCTP_ESTABLISHED);
	CHECK_EQ(the_flow().kind, DFW_KIND_LIVE);
	return true;
}

/* 5.2.2: new tags count only after the exchange of the cookie. */
static void restart_association(int from)
{
	const int other = (int)below(2);
	const struct frame old =
		chunk(other, tags[!other], AMONG(SCTP_DATA, SCTP_COOKIE_ECHO, SCTP_COOKIE_ACK), 0);
	const uint64_t last_seen_ns = the_flow().last_seen_ns;

	tags[CLIENT] = new_tag();
	tags[SERVER] = new_tag();
	send_chunk(from, SCTP_INIT, DFW_FLOW_SCTP_ESTABLISHED);
	send_chunk(!from, SCTP_INIT_ACK, DFW_FLOW_SCTP_ESTABLISHED);
	CHECK_EQ(the_flow().last_seen_ns, last_seen_ns);
	CHECK(gets_through(other, old));
	CHECK(passes_unnoticed(!other, error_from(!other, old)));
	CHECK(!passes_unnoticed(other,
				chunk(other, tags[!other], AMONG(SCTP_DATA, SCTP_ABORT), 0)));
	send_chunk(from, SCTP_COOKIE_ECHO, DFW_FLOW_SCTP_ESTABLISHED);
	send_chunk(!from, SCTP_COOKIE_ACK, DFW_FLOW_SCTP_ESTABLISHED);
	CHECK(!passes_unnoticed(other, old));
}

static void end_association(int from)
{
	const uint8_t last = AMONG(SCTP_ABORT, SCTP_SHUTDOWN_COMPLETE);
	const struct frame data = chunk(from, tags[!from], SCTP_DATA, 0);

	if (last == SCTP_SHUTDOWN_COMPLETE) {
		send_chunk(from, SCTP_SHUTDOWN, DFW_FLOW_SCTP_SHUTDOWN);
		send_chunk(!from, SCTP_SHUTDOWN_ACK, DFW_FLOW_SCTP_SHUTDOWN);
	}
	if (one_in(3))
		deliver(from, chunk(from, tags[from], last, SCTP_REFLECTED_TAG),
			DFW_FLOW_SCTP_CLOSED);
	else if (one_in(2))
		deliver(from, bundled(data, SCTP_ABORT), DFW_FLOW_SCTP_CLOSED);
	else
		send_chunk(from, last, DFW_FLOW_SCTP_CLOSED);
	CHECK_EQ(the_flow().kind, DFW_KIND_ENDED);
	/* Only retransmissions pass now. */
	send_chunk(!from, SCTP_SHUTDOWN_ACK, DFW_FLOW_SCTP_CLOSED);
	CHECK(!passes_unnoticed(from, data));
	host_now_ns += NS_PER_SECOND;
	deliver(from, data, DFW_FLOW_SCTP_CLOSED);
}

static void try_associations(void)
{
	do {
		if (!associate())
			continue;
		while (!one_in(4)) {
			host_now_ns += below(5) * NS_PER_SECOND;
			if (one_in(3))
				restart_association((int)below(2));
			send_chunk((int)below(2), AMONG(SCTP_DATA, SCTP_HEARTBEAT, SCTP_ERROR),
				   DFW_FLOW_SCTP_ESTABLISHED);
		}
		end_association((int)below(2));
	} while (one_in(2));
}

/* ---- ICMP errors ----------------------------------------------------------------------------- */

static struct frame echo(int from)
{
	static const uint8_t types[2][2] = {{8, 0}, {128, 129}};
	struct frame f = packet_from(from, talk.v6 ? PROTOCOL_ICMP6 : PROTOCOL_ICMP);

	frame_icmp(&f, types[talk.v6][from], 0, (uint32_t)talk.ports[CLIENT] << 16, 8);
	frame_done(&f);
	return f;
}

/* Makes a flow, and returns its last packet from this end. */
static struct frame begin_flow(uint8_t protocol, int from)
{
	struct frame last[2];

	if (protocol == PROTOCOL_TCP)
		CHECK(opens(&talk));
	for (int end = CLIENT; end <= SERVER; end++) {
		if (protocol == PROTOCOL_TCP)
			last[end] = segment(end, TH_ACK, 0);
		else
			last[end] = protocol == PROTOCOL_UDP ? datagram(end, 8) : echo(end);
		CHECK(gets_through(end, last[end]));
	}
	return last[from];
}

/* Changes a packet into one that the flow has not passed, or that can cause no error. */
static void falsify(struct frame *f, uint8_t protocol)
{
	uint8_t *ip = f->bytes + f->l3, *transport = ip + (talk.v6 ? 40 : 20);

	if (one_in(6))
		ip[0] ^= 0x10; /* the version */
	else if (one_in(6) && !talk.v6)
		ip[7] = 1; /* a later fragment */
	else if (one_in(4))
		transport[-1] ^= 0x40; /* the destination */
	else if (protocol == PROTOCOL_TCP && one_in(2))
		put32(transport + 4, get32(transport + 4) + AMONG(1, -1000000U));
	else
		transport[protocol == PROTOCOL_ICMP ? AMONG(0, 4) : below(4)] ^= 0x40;
}

static void try_errors(void)
{
	/* From IANA's registries. Source quench, redirects and unknown types have no valid code. */
	static const struct error_type {
		uint8_t number;
		uint32_t nr_codes;
	} types[2][5] = {{{3, 16}, {11, 2}, {12, 3}, {4, 0}, {5, 0}},
			 {{1, 9}, {2, 256}, {3, 2}, {4, 11}, {127, 0}}};
	const uint8_t protocol = AMONG(PROTOCOL_TCP, PROTOCOL_UDP, PROTOCOL_ICMP);
	const int from = (int)below(2);
	const struct frame sent = begin_flow(protocol, !from);

	for (int i = 0; i < 30; i++) {
		const struct error_type *type = &types[talk.v6][below(5)];
		const uint8_t code = AMONG(0, 4, type->nr_codes - 1, type->nr_codes);
		const uint32_t mtu = AMONG(0, 67, 68, 1279, 1280), bytes = AMONG(7, 8, 8, 16);
		struct frame f = packet_from(from, talk.v6 ? PROTOCOL_ICMP6 : PROTOCOL_ICMP);
		bool is_valid = code < type->nr_codes && bytes >= 8;
		struct frame quoted = sent;

		if (talk.v6 && type->number == 2 && mtu < 1280)
			is_valid = false;
		if (!talk.v6 && type->number == 3 && code == 4 && mtu == 67)
			is_valid = false;
		if (one_in(4)) {
			falsify(&quoted, protocol);
			is_valid = false;
		} else if (one_in(8)) {
			f.bytes[f.len - 1] ^=
				0x40; /* it goes to another than the packet's sender */
			is_valid = false;
		}
		frame_icmp(&f, type->number, code, mtu, 0);
		frame_add(&f, quoted.bytes + quoted.l3, (talk.v6 ? 40 : 20) + bytes);
		frame_done(&f);
		frame_add(&f, NULL, below(2)); /* the link's padding */
		CHECK_EQ(passes_unnoticed(from, f), is_valid);
	}
}

/* ---- Fragments ------------------------------------------------------------------------------- */

#define FRAGMENTS      4
#define FRAGMENT_BYTES 32

static struct frame fragment(const struct frame *whole, uint32_t number, uint32_t id)
{
	return frame_fragment(whole, number * FRAGMENT_BYTES, FRAGMENT_BYTES,
			      number < FRAGMENTS - 1, id);
}

/* Takes from the later fragments what they depend on: their time, their policy or their flow. */
static void orphan_fragments(void)
{
	static uint16_t revision = 1;

	if (one_in(3))
		host_now_ns += (DFW_FRAGMENT_SECONDS + 1) * NS_PER_SECOND;
	else if (one_in(2))
		host_flip(current.generation & 1, current.generation, ++revision);
	else
		host_sweep(0, DFW_SWEEP_KILL, &host_last_packet()->key);
}

static void try_fragments(void)
{
	const uint32_t bytes = FRAGMENTS * FRAGMENT_BYTES - 20, id = below(65535), first = below(3);
	const uint8_t fin = AMONG(0, TH_FIN);
	const int from = (int)below(2);
	struct dfw_flow before;
	struct frame whole;

	CHECK(opens(&talk));
	before = the_flow();
	whole = segment(from, TH_ACK | fin, bytes);
	CHECK(!passes_unnoticed(from, fragment(&whole, 1, id)));
	CHECK(gets_through(from, fragment(&whole, 0, id)));
	CHECK_EQ(the_flow().state, DFW_FLOW_TCP_ESTABLISHED);
	if (one_in(4)) {
		orphan_fragments();
		CHECK(!passes_unnoticed(from, fragment(&whole, 1, id)));
		return;
	}
	for (uint32_t i = 0; i < FRAGMENTS - 1; i++) {
		const uint32_t number = 1 + (first + i) % (FRAGMENTS - 1);
		struct frame foreign = fragment(&whole, number, id);

		/* The last byte of the source or of the destination. */
		foreign.bytes[foreign.l3 + (talk.v6 ? AMONG(23, 39) : AMONG(15, 19))] ^= 0x40;
		frame_repair(foreign.bytes, foreign.len, false);
		host_now_ns += below(DFW_FRAGMENT_SECONDS / FRAGMENTS) * NS_PER_SECOND;
		CHECK(!passes_unnoticed(from, foreign));
		CHECK(!passes_unnoticed(from, fragment(&whole, number, id + 1)));
		CHECK(!passes_unnoticed(from, fragment(&whole, 0, id)));
		CHECK(gets_through(from, fragment(&whole, number, id)));
		/* Once ranges are merged, a duplicate is an overlap, which ends the datagram. */
		if (i != 1)
			CHECK(!passes_unnoticed(from, fragment(&whole, number, id)));
	}
	CHECK_EQ(the_flow().legs[from].packets - before.legs[from].packets, FRAGMENTS);
	CHECK_EQ(the_flow().legs[from].end, talk.seq[from] + bytes + fin);
	CHECK_EQ(the_flow().state, fin ? DFW_FLOW_TCP_FIN_WAIT : DFW_FLOW_TCP_ESTABLISHED);
}

/* A datagram must fit its length field, which includes the header only in IPv4. */
static void try_large_datagram(void)
{
	const uint32_t length = 65530 + below(10), end = length - (talk.v6 ? 0 : 20);
	const uint32_t begin = 65400 + 8 * below(10);
	const struct frame whole = datagram(CLIENT, 200);
	struct frame last = frame_fragment(&whole, 8, end - begin, false, 1);

	if (talk.v6)
		put16(last.bytes + last.l3 + 42, begin);
	else
		put16(last.bytes + last.l3 + 6, begin / 8);
	frame_done(&last);
	CHECK(gets_through(CLIENT, fragment(&whole, 0, 1)));
	CHECK_EQ(gets_through(CLIENT, last), length <= 65535);
}

/* ---- New policies ---------------------------------------------------------------------------- */

static void try_new_policy(void)
{
	static const char *const allowing[] = {
		[DFW_ON_CHANGE_REVALIDATE] = "default drop\nr: allow\n",
		[DFW_ON_CHANGE_KEEP] = "default drop\nr: allow on-change keep\n",
		[DFW_ON_CHANGE_KILL] = "default drop\nr: allow on-change kill\n"};
	static const char *const denying[] = {"default drop\n", "r: drop\n", "r: reject\n"};
	const uint32_t old = below(ARRAY_SIZE(allowing)), new = below(ARRAY_SIZE(allowing));
	const bool allows = one_in(2), monitors = one_in(3), rules_differ = one_in(2);
	const int from = (int)below(2);
	bool has_passed;
	struct frame f;

	enforce(allowing[old]);
	f = begin_flow(AMONG(PROTOCOL_TCP, PROTOCOL_UDP, PROTOCOL_ICMP), from);
	enforce(allows ? allowing[new] : denying[new]);
	config_of(0)->rules_generation = current.generation - (rules_differ ? 0 : 1);
	if (monitors)
		config_of(0)->flags |= DFW_VPORT_MONITOR;
	has_passed = gets_through(from, f);
	if ((old == DFW_ON_CHANGE_KILL && rules_differ) ||
	    (old != DFW_ON_CHANGE_KEEP && !allows && !monitors)) {
		CHECK(!has_passed || monitors);
		CHECK_EQ(host_confirmed(0), 0);
		return;
	}
	CHECK(has_passed);
	CHECK_EQ(host_map_count(host_inner(&flows, 0)), 1);
	CHECK_EQ(the_flow().generation, current.generation);
	if (old == DFW_ON_CHANGE_KEEP) {
		CHECK_EQ(the_flow().on_change, old);
		CHECK_EQ(the_flow().rule_slot, NO_RULE_SLOT);
	} else {
		CHECK_EQ(the_flow().on_change, allows ? new : DFW_ON_CHANGE_MONITORED);
	}
}

/* ---- Rate limits ----------------------------------------------------------------------------- */

#define LIMITS                                                 \
	"one: allow in service udp 1 limit 1/second burst 3\n" \
	"two: allow in service udp 2 limit 1/second burst 3\n" \
	"each: allow in service udp 3 limit 1/second burst 3 per source\n"
#define SOURCES 3

static void try_limits(void)
{
	uint32_t debts[3][SOURCES] = {}; /* in flows, for each rule */
	const uint32_t network = below(256);

	for (uint16_t port = 1000; port < 1100; port++) {
		const uint32_t rule = below(3), source = below(SOURCES);
		const struct side sender = {GW_MAC,
					    {10, 1, network, 1 + source},
					    {0xfd, 1, network, [15] = 1 + source}};
		uint32_t *debt = &debts[rule][rule == 2 ? source : 0];
		const bool has_token = *debt < 3;

		CHECK_EQ(sends(&sender, port, &vm, 1 + rule, talk.v6, "?"), has_token);
		if (has_token)
			++*debt;
		if (!one_in(15))
			continue;
		host_now_ns += NS_PER_SECOND;
		for (size_t i = 0; i < ARRAY_SIZE(debts); i++)
			for (size_t k = 0; k < SOURCES; k++)
				debts[i][k] -= MIN(debts[i][k], 1U);
	}
}

/* More sources than the table has cells: none inherits the debt of another. */
static void try_many_sources(void)
{
	for (uint32_t i = 0; i < 2 * DFW_LIMIT_SOURCES && check_state.ok; i++) {
		const struct side sender = {
			GW_MAC, {10, i >> 8, i, 9}, {0xfd, 1, [14] = i >> 8, i}};
		const uint32_t nr = 1 + below(4);

		for (uint32_t k = 0; k < nr; k++)
			CHECK_EQ(sends(&sender, 1000 + k, &vm, 3, talk.v6, "?"), k < 3);
	}
}

/* ---- Siblings -------------------------------------------------------------------------------- */

#define NICS 4

/* Links vport 0 and some others to a ring. Returns a bit for each of them. */
static uint32_t link_siblings(void)
{
	const uint32_t members = below(1 << NICS) | 1;
	uint32_t next = 0;

	for (uint32_t slot = NICS; slot--;) {
		host_forget(slot);
		config_of(slot)->next_sibling = 0;
		if (members >> slot & 1) {
			config_of(slot)->next_sibling = next + 1;
			next = slot;
		}
	}
	return members;
}

static void try_siblings(void)
{
	const uint8_t protocol = AMONG(PROTOCOL_TCP, PROTOCOL_UDP, PROTOCOL_ICMP);
	const uint32_t members = link_siblings(), slot = 1 + below(NICS - 1);
	const int sender = (int)below(2);
	struct frame f = begin_flow(protocol, sender);
	const uint64_t before = the_flow().legs[sender].packets;
	const bool could_open = sender == CLIENT && protocol != PROTOCOL_TCP;
	bool is_shared = members >> slot & 1;

	if (one_in(8)) {
		host_now_ns += 30 * 86400 * NS_PER_SECOND;
		is_shared = false;
	}
	if (one_in(4)) {
		f = error_from(!sender, f);
		CHECK_EQ(passes_at(slot, !sender, &f), is_shared);
	} else if (could_open) {
		CHECK(passes_at(slot, sender, &f));
		CHECK_EQ(the_flow().legs[sender].packets, before);
	} else {
		host_forget_lost_segments();
		CHECK_EQ(passes_at(slot, sender, &f), is_shared);
		CHECK_EQ(the_flow().legs[sender].packets - before, is_shared);
		CHECK_EQ(host_map_count(host_inner(&flows, slot)), 0);
	}
}

/* ---- The notes of other hosts ---------------------------------------------------------------- */

/* The numbered entries of one resolved address, and then a part of a hello. */
#define NOTES (DFW_NAME_ALL_SLOTS + 1)

static struct dfw_note twin_notes[NOTES];
static uint64_t due_reports, reports; /* a bit for each note */

static struct dfw_flow_key key_of_note(uint32_t number)
{
	return (struct dfw_flow_key){.local = vports->addresses[0],
				     .remote_port = number,
				     .vlan = DFW_KEY_EXPECTED,
				     .protocol = number < DFW_NAME_ALL_SLOTS ? DFW_NAME_PROTOCOL
									     : DFW_NOTE_TRANSCRIPT};
}

static void hear_report(const void *record)
{
	if (host_ring_last == &changes)
		reports |= 1ULL << ((const struct dfw_change *)record)->key.remote_port;
}

static uint64_t note_life_ns(void)
{
	return config_of(0)->profile.timeouts_ns[DFW_FLOW_UDP_NEW];
}

static bool is_alive(const struct dfw_note *note)
{
	return note->timeout && note->last_seen_ns + note_life_ns() >= host_now_ns;
}

/* Returns false if another note has this number. Its life is prolonged in any case. */
static bool twin_add(uint32_t number, const struct dfw_note *note)
{
	const uint64_t period_ns = note_life_ns() / NOTE_REPORTS_PER_TIMEOUT + 1;
	struct dfw_note *here = &twin_notes[number];

	if (!is_alive(here)) {
		*here = *note;
		due_reports |= 1ULL << number;
	}
	if (note->last_seen_ns / period_ns > here->last_seen_ns / period_ns)
		due_reports |= 1ULL << number;
	here->last_seen_ns = MAX(here->last_seen_ns, note->last_seen_ns);
	return !memcmp(&here->part, &note->part, sizeof(note->part)) &&
	       here->stamp == note->stamp && here->progress == note->progress;
}

static void twin_merge(uint32_t number, const struct dfw_note *note)
{
	struct dfw_note *here = &twin_notes[number];
	bool is_later = note->created_cs > here->created_cs;

	if (!is_alive(note))
		return;
	for (uint32_t i = 0; i < NOTES; i++)
		if (i / DFW_NAME_SLOTS == number / DFW_NAME_SLOTS && twin_add(i, note))
			return;
	if (note->stamp == here->stamp && note->progress != here->progress)
		is_later = note->progress > here->progress;
	if (is_later)
		*here = *note;
}

static const struct dfw_exchange *exchange_note(enum dfw_exchange_op op, uint32_t number,
						const struct dfw_note *note)
{
	struct dfw_exchange *request = host_map_lookup(&exchange, &(uint32_t){0});

	*request = (struct dfw_exchange){.key = key_of_note(number), .op = op};
	if (note)
		dfw_note_to_flow(&request->key, note, &request->flow);
	host_exchange(0, 1);
	return request;
}

static void receive_note(void)
{
	const uint32_t number = one_in(4) ? NOTES - 1 : below(NOTES);
	struct dfw_note note = {.last_seen_ns = host_now_ns - note_life_ns() / 20 * below(23),
				.created_cs = below(8),
				.timeout = DFW_FLOW_UDP_NEW};

	if (number < DFW_NAME_ALL_SLOTS) {
		note.resolved.asked.bytes[below(16)] = 1 + below(2);
		note.resolved.tables = DFW_NO_TABLES;
	} else {
		note.part.words[below(8)] = one_in(3);
		note.stamp = below(2);
		note.progress = below(3);
	}
	twin_merge(number, &note);
	CHECK_EQ(exchange_note(DFW_EXCHANGE_PUT, number, &note)->result, DFW_EXCHANGE_DONE);
}

static void sweep_both(void)
{
	host_sweep(0, DFW_SWEEP_EXPIRED, NULL);
	for (uint32_t i = 0; i < NOTES; i++)
		if (twin_notes[i].timeout && !is_alive(&twin_notes[i])) {
			twin_notes[i].timeout = DFW_FLOW_DEAD;
			due_reports |= 1ULL << i;
		}
}

static void compare_note(uint32_t number)
{
	const struct dfw_exchange *copy = exchange_note(DFW_EXCHANGE_COLLECT, number, NULL);
	const struct dfw_note *twin = &twin_notes[number];
	struct dfw_note note;

	CHECK_EQ(copy->result, twin->timeout ? DFW_EXCHANGE_DONE : DFW_EXCHANGE_NONE);
	if (!twin->timeout)
		return;
	dfw_note_from_flow(&copy->key, &copy->flow, &note);
	CHECK(copy->half_open);
	CHECK_EQ(note.last_seen_ns, twin->last_seen_ns);
	CHECK_EQ(note.created_cs, twin->created_cs);
	CHECK_EQ(note.stamp, twin->stamp);
	CHECK_EQ(note.progress, twin->progress);
	CHECK_EQ(memcmp(&note.part, &twin->part, sizeof(note.part)), 0);
}

static void try_notes(void)
{
	memset(twin_notes, 0, sizeof(twin_notes));
	for (int step = 0; step < 300 && check_state.ok; step++) {
		reports = due_reports = 0;
		host_now_ns += note_life_ns() / 1000 * below(one_in(60) ? 1000 : 3);
		if (one_in(20))
			sweep_both();
		else
			receive_note();
		CHECK_EQ(reports, due_reports);
		CHECK(!host_table_fault(0));
		for (uint32_t number = 0; number < NOTES; number++)
			compare_note(number);
	}
}

/* ---- Rounds ---------------------------------------------------------------------------------- */

static void repeat(void (*round)(void), int times)
{
	for (int i = 0; i < times && check_state.ok; i++) {
		const bool by_vm = one_in(2), v6 = one_in(2);
		const uint16_t client_port = 40000 + below(9);

		if (by_vm)
			talk = call(&vm, client_port, &peer, 80, v6);
		else
			talk = call(&peer, client_port, &vm, 80, v6);
		host_now_ns += 1000 * NS_PER_SECOND;
		host_forget(0);
		round();
	}
}

int main(int argc, char **argv)
{
	const unsigned long seed = argc > 1 ? strtoul(argv[1], NULL, 0) : 1;

	printf("# seed %lu\n", seed);
	random_state = 2 * seed + 1;
	host_begin();
	for (uint32_t slot = 0; slot < NICS; slot++)
		host_put_vport(slot, 0, 0, 100);
	TEST("SCTP associations begin, restart and end, and no packet with a wrong tag passes")
	{
		enforce(SERVICES);
		repeat(try_associations, 150);
	}
	TEST("an ICMP error passes if it is valid and quotes a flow's packet, and changes no flow")
	{
		enforce(SERVICES);
		repeat(try_errors, 300);
	}
	TEST("the fragments of a segment pass once, and advance its flow as the whole would")
	{
		enforce(SERVICES);
		repeat(try_fragments, 300);
		repeat(try_large_datagram, 100);
	}
	TEST("after a new policy, a flow ends, stays or is monitored as both its rules say")
	{
		repeat(try_new_policy, 100);
	}
	TEST("each rule, and each source of a rule, has its own rate of new flows")
	{
		enforce(LIMITS);
		repeat(try_limits, 30);
		repeat(try_many_sources, 1);
	}
	TEST("a flow goes on through the siblings of its vport, and through no other vport")
	{
		enforce(SERVICES);
		for (uint32_t slot = 1; slot < NICS; slot++)
			host_twin(current.generation & 1, 0, slot);
		repeat(try_siblings, 500);
	}
	TEST("notes of other hosts are merged by name, and only news are reported")
	{
		enforce(SERVICES);
		config_of(0)->flags |= DFW_VPORT_SHARED | DFW_VPORT_WATCHED;
		host_ring_seen = hear_report;
		repeat(try_notes, 20);
	}
	return check_done();
}
