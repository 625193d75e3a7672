// SPDX-License-Identifier: GPL-2.0
/*
 * Compares the fast path (bpf/fast_path.h) with the slow path. Each frame of random conversations
 * goes through both, each at its own vport. After each frame both vports must hold the same flows,
 * fragments and counters. A fault in code that both paths share would not show there, so each
 * change of a flow is also compared with its reports for replication.
 *
 * Usage: datapath_fast_path [SEED]
 */
#include "selftests/support/check.h"
#include "selftests/support/native_bpf/host_datapath.h"
#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/classifier/random.h"
#include "common/base/util.h"

#define CONVERSATIONS 6000
#define STEPS	      60

enum { VPORT_STRICT, VPORT_OPEN, VPORT_TRUNK, NR_VPORTS };

/* The vport's twin, which never sees the fast path. */
#define TWIN(vport) ((vport) + NR_VPORTS)

#define VM_MAC	 {0x02, 0, 0, 0, 0, 0x02}
#define LINK_IP6 {0xfe, 0x80, [15] = 2}

static const struct side vms[NR_VPORTS] = {{VM_MAC, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}},
					   {VM_MAC, {10, 0, 0, 3}, {0xfd, 0, [15] = 3}},
					   {VM_MAC, {10, 0, 0, 4}, {0xfd, 0, [15] = 4}}};
static const struct side peer = {{0x02, 0, 0, 0, 0, 0x01}, {10, 1, 0, 1}, {0xfd, 1, [15] = 1}};
static const struct side stranger = {{0x02, 0, 0, 0, 0, 0x09}, {10, 1, 0, 9}, {0xfd, 1, [15] = 9}};

static const struct hosted_vport vports[NR_VPORTS] = {
	{.name = "strict",
	 .macs = {{VM_MAC, {0}}},
	 .nr_macs = 1,
	 .addresses = {{{[10] = 0xff, 0xff, 10, 0, 0, 2}}, {{0xfd, 0, [15] = 2}}},
	 .nr_addresses = 2},
	{.name = "open", .profile = "open"},
	{.name = "trunk",
	 .profile = "trunk",
	 .macs = {{{2, 0, 0, 0, 9, 9}, {0}}, {VM_MAC, {0}}},
	 .nr_macs = 2,
	 .addresses = {{{[10] = 0xff, 0xff, 10, 0, 0, 4}}, {{0xfd, 0, [15] = 4}}},
	 .nr_addresses = 2,
	 .vlans = {10, 20, 30},
	 .nr_vlans = 3},
};

static const char *const policies[DFW_BANKS] = {
	"profile open {\n guard-mac off\n guard-address off\n strict off\n ip-options on\n}\n"
	"profile trunk {\n checksum off\n max-flows 4\n max-half-open 8\n}\n"
	"default in drop\ndefault out drop\n"
	"outwards: allow out\nweb: allow in service tcp 80, udp 5000 max-flows 3\n"
	"kept: allow in service tcp 22 on-change keep\nping: allow in service icmp-echo\n"
	"ident: reject in service tcp 113\n",

	"profile open {\n guard-mac off\n guard-address off\n strict off\n ip-options on\n}\n"
	"profile trunk {\n checksum off\n max-flows 4\n max-half-open 8\n}\n"
	"default in drop\ndefault out drop\n"
	"outwards: allow log out from 10.0.0.0/8, fd00::/8\nweb: allow in service tcp 80, udp "
	"5000\n",
};

/* ---- What a frame does to the flows ---------------------------------------------------------- */

#define MAX_FLOWS 128

struct snapshot {
	struct dfw_flow_entry entries[MAX_FLOWS];
	size_t nr;
};

static struct dfw_change reports[MAX_FLOWS];
static size_t nr_reports;

static void add_to_snapshot(const struct dfw_flow_key *key, struct dfw_flow *flow, void *data)
{
	struct snapshot *snapshot = data;

	if (CHECK_LT(snapshot->nr, MAX_FLOWS))
		snapshot->entries[snapshot->nr++] = (struct dfw_flow_entry){*key, *flow};
}

/* Copies the confirmed flows. */
static void take_snapshot(uint32_t vport, struct snapshot *snapshot)
{
	snapshot->nr = 0;
	host_flows_each(vport, false, add_to_snapshot, snapshot);
}

static const struct dfw_flow *flow_in(const struct snapshot *snapshot,
				      const struct dfw_flow_key *key)
{
	for (size_t i = 0; i < snapshot->nr; i++)
		if (flow_key_equal(&snapshot->entries[i].key, key))
			return &snapshot->entries[i].flow;
	return NULL;
}

/* Returns a bit for each enum dfw_change_kind that was reported of a flow. */
static uint32_t reports_of(uint32_t vport, const struct dfw_flow_key *key)
{
	uint32_t kinds = 0;

	for (size_t i = 0; i < nr_reports; i++)
		if (reports[i].slot == vport && flow_key_equal(&reports[i].key, key))
			kinds |= 1U << reports[i].kind;
	return kinds;
}

/* Returns the reports that <dfw/change.h> promises. `old` is NULL for a newly confirmed flow. */
static uint32_t due_reports(const struct dfw_flow *old, const struct dfw_flow *flow, bool is_shared)
{
	const uint32_t phase = flow->kind == DFW_KIND_ENDED ? DFW_CHANGE_CLOSED : DFW_CHANGE_OPENED;

	if (!old)
		return 1U << (is_shared ? DFW_CHANGE_STATE : phase);
	if (old->flags & DFW_FLOW_UNCOLLECTED)
		return old->kind == flow->kind ? 0 : 1U << phase;
	if (old->state != flow->state)
		return old->flags & DFW_FLOW_CHANGED ? 0 : 1U << DFW_CHANGE_STATE;
	if (old->legs[0].bytes != flow->legs[0].bytes || old->legs[1].bytes != flow->legs[1].bytes)
		return old->flags & DFW_FLOW_TOUCHED ? 0 : 1U << DFW_CHANGE_TOUCHED;
	return 0;
}

static void check_reports(uint32_t vport, const struct snapshot *before)
{
	const uint32_t flags = vport_config(vport, 0)->flags;
	struct snapshot after;

	CHECK(!host_table_fault(vport));
	if (!(flags & DFW_VPORT_WATCHED)) {
		CHECK_EQ(nr_reports, 0);
		return;
	}
	take_snapshot(vport, &after);
	for (const struct dfw_flow_entry *one = before->entries; one < before->entries + before->nr;
	     one++)
		if (!flow_in(&after, &one->key) && !(one->flow.flags & DFW_FLOW_UNCOLLECTED))
			CHECK_NE(reports_of(vport, &one->key), 0);
	for (const struct dfw_flow_entry *one = after.entries; one < after.entries + after.nr;
	     one++) {
		const struct dfw_flow *old = flow_in(before, &one->key);
		uint32_t due = 0;

		/* A new connection has taken the place of the old one. */
		if (old && old->inspection_serial != one->flow.inspection_serial) {
			if (!(old->flags & DFW_FLOW_UNCOLLECTED))
				due = 1U << DFW_CHANGE_STATE;
			old = NULL;
		}
		due |= due_reports(old, &one->flow, flags & DFW_VPORT_SHARED);
		/* A share group also hears of a SYN that begins a flow beside this one. */
		if (flags & DFW_VPORT_SHARED && host_flow(vport, &one->key, true))
			CHECK_EQ(reports_of(vport, &one->key) & due, due);
		else
			CHECK_EQ(reports_of(vport, &one->key), due);
		if (due)
			CHECK(one->flow.flags & DFW_FLOW_TOUCHED);
	}
}

/* ---- Sending through both -------------------------------------------------------------------- */

static const uint8_t untouched[6] = {0xde, 0xad, 0xbe, 0xef, 0xde, 0xad};

static uint64_t frames, passed, by_fast_path;
static uint8_t flags_by_fast_path; /* all that its TCP segments had */
static bool opened_by_fast_path;
static unsigned int nr_events; /* the events of the path that runs */
static char where[256];

static void count_event(const void *record)
{
	if (host_ring_last == &changes && CHECK_LT(nr_reports, MAX_FLOWS))
		reports[nr_reports++] = *(const struct dfw_change *)record;
	nr_events++;
}

static void tell_counters(uint32_t slot, enum dfw_direction direction)
{
	const struct dfw_reason_counter *counter = (void *)host_counters(slot, direction);

	printf("# %s:", slot < NR_VPORTS ? "fast" : "slow path");
	for (uint32_t i = 0; i < DFW_REASON_COUNT; i++)
		if (counter[i].packets)
			printf(" %s %llu/%llu", host_reason_names[i],
			       (unsigned long long)counter[i].packets,
			       (unsigned long long)counter[i].bytes);
	printf("\n");
}

/* Whether the frame passed. */
static bool send_both(uint32_t vport, bool out, const struct frame *f, const context_t *how)
{
	uint32_t index = PACKET_INDEX_TRAFFIC;
	enum dfw_direction direction = out ? DFW_OUT : DFW_IN;
	struct packet *p = host_map_lookup(&packets, &index);
	context_t one = *how, other = *how;
	unsigned int events_of_one;
	struct snapshot before;
	const char *difference;
	int action, wanted;
	bool same;

	/* Both vports share this table, where a collision would delay the RST of only one. */
	host_forget_lost_segments();
	host_skb_put(&one, f->bytes, (uint32_t)f->len, (uint32_t)f->len);
	host_skb_put(&other, f->bytes, (uint32_t)f->len, (uint32_t)f->len);
	memcpy(p->headers.source_mac, untouched,
	       sizeof(untouched)); /* which only the slow path writes */
	nr_events = 0;
	nr_reports = 0;
	take_snapshot(vport, &before);
	action = host_run(vport, direction, &one);
	check_reports(vport, &before);
	events_of_one = nr_events;
	frames++;
	passed += action == TC_ACT_UNSPEC;
	if (memcmp(p->headers.source_mac, untouched, sizeof(untouched)) == 0) {
		by_fast_path++;
		if (p->key.protocol == PROTOCOL_TCP)
			flags_by_fast_path |= p->headers.tcp_flags;
		opened_by_fast_path |= packet_is_syn(p);
	}
	nr_events = 0;
	wanted = host_run_fully(TWIN(vport), direction, &other);
	difference = host_difference(vport, TWIN(vport));
	same = action == wanted && nr_events == events_of_one && one.len == other.len &&
	       memcmp(one.bytes, other.bytes, one.len) == 0;
	host_skb_drop(&one);
	host_skb_drop(&other);
	if (!CHECK(same) || !CHECK(!difference) || !check_state.ok) {
		tell_counters(vport, direction);
		tell_counters(TWIN(vport), direction);
		printf("# %s: action %d, not %d; %u events, not %u; they differ in %s\n", where,
		       action, wanted, events_of_one, nr_events,
		       difference ? difference : "nothing");
		exit(check_done());
	}
	return action == TC_ACT_UNSPEC;
}

/* ---- Mutations of a good frame --------------------------------------------------------------- */

static void damage(struct frame *f)
{
	static const uint8_t options[] = {1, 1, 1, 0};

	switch (below(10)) {
	case 0:
	case 1: /* any bit, with or without corrected checksums */
		f->bytes[below((uint32_t)f->len)] ^= (uint8_t)(1 << below(8));
		if (one_in(2))
			frame_repair(f->bytes, f->len, false);
		break;
	case 2: /* a bit of the headers */
		f->bytes[below(f->len < 70 ? (uint32_t)f->len : 70)] ^= (uint8_t)(1 << below(8));
		frame_repair(f->bytes, f->len, one_in(2));
		break;
	case 3:
		f->len -= below((uint32_t)f->len - 1);
		if (one_in(2))
			frame_repair(f->bytes, f->len, true);
		break;
	case 4: /* padding of a short frame */
		frame_add(f, NULL, 1 + below(46));
		break;
	case 5:
		memcpy(f->bytes + (one_in(2) ? 0 : 6), one_in(2) ? stranger.mac : vms[0].mac, 6);
		break;
	case 6:
		f->bytes[one_in(2) ? 0 : 6] |= 1;
		break;
	case 7: { /* an option, where no IPv4 packet needs one */
		struct frame longer = *f;

		if (f->bytes[f->l3] != 0x45)
			break;
		longer.len = f->l3 + 20;
		frame_options4(&longer, options, sizeof(options));
		frame_add(&longer, f->bytes + f->l3 + 20, f->len - f->l3 - 20);
		*f = longer;
		frame_done(f);
		break;
	}
	case 8: /* a fragment of it, or all of it as a first fragment */
		if (f->len > f->l3 + 80 && one_in(2))
			*f = frame_fragment(f, 0, 24, true, below(4));
		else if (f->len > f->l3 + 20 && f->bytes[f->l3] == 0x45)
			*f = frame_fragment(f, 0, f->len - f->l3 - 20, true, below(4));
		break;
	case 9: /* UDP without a checksum */
		if (f->bytes[f->l3 + 9] == 17 && f->bytes[f->l3] == 0x45)
			put16(f->bytes + f->l3 + 26, 0);
		break;
	}
}

/* The tag that the vport's frames carry, in the frame or beside it. */
static void tag(uint32_t vport, struct frame *f, context_t *how)
{
	static const uint16_t tags[] = {0, 10, 20, 30, 40, 0x600a};
	uint16_t tci = vport == VPORT_TRUNK && !one_in(20) ? 10 : tags[below(6)];

	if (vport != VPORT_TRUNK && !one_in(40))
		return;
	if (one_in(2) || one_in(50)) {
		how->vlan_present = 1;
		how->vlan_tci = tci;
		how->vlan_proto = bpf_htons(one_in(60) ? ETH_P_8021AD : ETH_P_8021Q);
		if (!one_in(50))
			return;
	}
	if (f->len >= 12)
		frame_tag(f, one_in(60) ? 0x88a8 : 0x8100, tci);
}

static bool send_one(uint32_t vport, bool out, struct frame *f)
{
	context_t how = {.ip_summed = one_in(4) ? below(4) : 0};

	frame_done(f);
	if (one_in(12))
		damage(f);
	tag(vport, f, &how);
	if (one_in(15)) {
		how.gso_size = 100 + below(1400);
		how.gso_segs = one_in(2) ? 1 + below(40) : 0;
	}
	host_describe_offload(&how, f->bytes, f->len);
	if (one_in(20))
		how.checksum.field += 2;
	if (one_in(20))
		how.gso_type ^= 1U << below(18);
	return send_both(vport, out, f, &how);
}

/* ---- Conversations --------------------------------------------------------------------------- */

struct talk {
	uint32_t vport;
	bool v6;
	bool vm_asks;
	uint16_t asking, asked;
	uint32_t next[2]; /* next sequence number of client and server */
	uint32_t got[2];
};

static struct frame talk_ip(const struct talk *talk, bool asked, uint8_t protocol)
{
	bool out = talk->vm_asks != asked;

	return frame_ip(out ? &vms[talk->vport] : &peer, out ? &peer : &vms[talk->vport], talk->v6,
			protocol);
}

/* Writes the options of a SYN: those of Linux, of Windows, or others, at times with a wrong bit.
 * Returns their length. */
static uint32_t syn_options(uint8_t *options)
{
	static const struct {
		uint32_t bytes;
		uint8_t list[20];
	} kinds[] = {
		{20, {2, 4, 5, 0xb4, 4, 2, 8, 10, 1, 3, 3, 2, 0, 0, 0, 0, 1, 3, 3, 7}},
		{12, {2, 4, 5, 0xb4, 1, 3, 3, 8, 1, 1, 4, 2}},
		{12, {2, 4, 5, 0xb4, 1, 3, 3, 8, 1, 3, 3, 2}},
		{8, {1, 3, 3, 7, 2, 4, 5, 0xb4}},
	};
	const uint32_t kind = below(ARRAY_SIZE(kinds));

	memcpy(options, kinds[kind].list, kinds[kind].bytes);
	if (one_in(3))
		options[below(kinds[kind].bytes)] ^= (uint8_t)(1 << below(8));
	return kinds[kind].bytes;
}

static void tcp_say(struct talk *talk, bool asked, uint8_t flags, uint32_t bytes)
{
	uint8_t options[20] = {1, 1, 8, 10}; /* timestamps, 12 bytes */
	struct frame f = talk_ip(talk, asked, 6);
	struct tcp_fields tcp = {
		.source = asked ? talk->asked : talk->asking,
		.destination = asked ? talk->asking : talk->asked,
		.seq = talk->next[asked],
		.ack = flags & TH_ACK ? talk->got[asked] : 0,
		.flags = flags,
		.window = (uint16_t)(one_in(20) ? below(3) : 500 + below(65000)),
		.options = options,
		.option_bytes = flags & TH_SYN ? syn_options(options) : 12 * below(2),
		.bytes = bytes,
	};

	if (one_in(12))
		tcp.seq += below(3000) - 1500;
	if (one_in(12))
		tcp.ack += below(3000) - 1500;
	if (one_in(60))
		tcp.seq += below(0xffffffff);
	if (one_in(60))
		tcp.ack += below(0xffffffff);
	if (one_in(30))
		tcp.flags ^= (uint8_t)(1 << below(8));
	frame_tcp(&f, &tcp);
	if (send_one(talk->vport, talk->vm_asks != asked, &f)) {
		uint32_t end = tcp.seq + bytes + !!(tcp.flags & TH_SYN) + !!(tcp.flags & TH_FIN);

		if (tcp.flags & TH_SYN || (int32_t)(end - talk->next[asked]) > 0) {
			talk->next[asked] = end;
			talk->got[!asked] = end;
		}
	}
}

static void tcp_open(struct talk *talk)
{
	tcp_say(talk, false, TH_SYN, 0);
	tcp_say(talk, true, TH_SYN | TH_ACK, 0);
	tcp_say(talk, false, TH_ACK, 0);
}

static void tcp_step(struct talk *talk)
{
	bool asked = below(2);

	switch (below(40)) {
	case 0:
		tcp_say(talk, asked, TH_ACK | TH_FIN, below(100));
		break;
	case 1:
		tcp_say(talk, asked, TH_RST | (one_in(2) ? TH_ACK : 0), 0);
		break;
	case 2:
		tcp_open(talk);
		break;
	default:
		tcp_say(talk, asked, TH_ACK | (one_in(2) ? TH_PSH : 0),
			one_in(3) ? 0 : below(one_in(2) ? 80 : 1400));
	}
}

static void udp_step(struct talk *talk)
{
	bool asked = below(2);
	struct frame f = talk_ip(talk, asked, 17);

	frame_udp(&f, asked ? talk->asked : talk->asking, asked ? talk->asking : talk->asked,
		  below(one_in(2) ? 90 : 1400));
	send_one(talk->vport, talk->vm_asks != asked, &f);
}

static void forget_news(const struct dfw_flow_key *key, struct dfw_flow *flow, void *data)
{
	(void)key;
	(void)data;
	flow->flags &= (uint8_t)~DFW_FLOW_DIRTY;
}

/* Simulates a reader of the vport's flow changes: it starts, collects, or stops. */
static void watch(uint32_t vport)
{
	static const uint32_t modes[] = {0, DFW_VPORT_WATCHED, DFW_VPORT_WATCHED,
					 DFW_VPORT_WATCHED | DFW_VPORT_SHARED};
	const uint32_t mode = modes[below(ARRAY_SIZE(modes))];
	const uint32_t slots[] = {vport, TWIN(vport)};

	for (uint32_t i = 0; i < 2; i++) {
		for (uint32_t bank = 0; bank < DFW_BANKS; bank++) {
			uint32_t zero = 0;
			struct dfw_vport_config *config = host_map_lookup(
				host_inner(&configs, slots[i] * DFW_BANKS + bank), &zero);

			config->flags &= ~(uint32_t)(DFW_VPORT_WATCHED | DFW_VPORT_SHARED);
			config->flags |= mode;
		}
		host_flows_each(slots[i], false, forget_news, NULL);
	}
}

/* Makes random events happen between packets. */
static void happen(uint32_t vport)
{
	static const uint64_t pauses[] = {1000,	       1000000,	     100000000,	   2100000000,
					  31000000000, 121000000000, 901000000000, 432001000000000};
	static uint32_t bank;
	static uint16_t revision = 1;

	host_now_ns += pauses[below(one_in(20) ? 8 : 4)];
	if (one_in(50)) {
		bank = below(2);
		host_flip(bank, 1 + below(2), ++revision);
	}
	if (one_in(4))
		watch(vport);
	if (one_in(20)) {
		enum dfw_sweep_op op = one_in(2) ? DFW_SWEEP_EXPIRED : DFW_SWEEP_STALE;
		struct snapshot before;

		nr_reports = 0;
		take_snapshot(vport, &before);
		host_sweep(vport, op, NULL);
		check_reports(vport, &before);
		host_sweep(TWIN(vport), op, NULL);
	}
}

static void converse(uint32_t vport)
{
	static const uint16_t services[] = {80, 22, 113, 5000, 67, 547, 6000, 0};
	struct talk talk = {
		.vport = vport,
		.v6 = below(2),
		.vm_asks = below(2),
		.asking = (uint16_t)(one_in(10) ? 67 + below(2) : 40000 + below(3)),
		.asked = services[below(8)],
		.next = {below(0xffffffff), below(0xffffffff)},
	};
	bool tcp = below(2);

	if (tcp)
		tcp_open(&talk);
	for (uint32_t step = 0; step < STEPS; step++) {
		snprintf(where, sizeof(where), "vport %u, %s, IPv%d, step %u", vport,
			 tcp ? "TCP" : "UDP", talk.v6 ? 6 : 4, step);
		if (one_in(6))
			happen(vport);
		if (tcp)
			tcp_step(&talk);
		else
			udp_step(&talk);
	}
	host_forget(vport);
	host_forget(TWIN(vport));
}

int main(int argc, char **argv)
{
	struct compiled *compiled[DFW_BANKS];
	struct policy *policy[DFW_BANKS];

	if (argc > 1)
		random_state = strtoull(argv[1], NULL, 0) | 1;
	host_begin();
	host_ring_seen = count_event;
	host_now_ns = 1000 * NS_PER_SECOND;
	for (uint32_t bank = 0; bank < DFW_BANKS; bank++) {
		policy[bank] = must_parse(policies[bank]);
		compiled[bank] =
			policy[bank] ? host_policy(bank, policy[bank], vports, NR_VPORTS) : NULL;
		if (!compiled[bank])
			return EXIT_FAILURE;
		for (uint32_t vport = 0; vport < NR_VPORTS; vport++)
			host_twin(bank, vport, TWIN(vport));
	}
	for (uint32_t slot = 0; slot < TWIN(NR_VPORTS); slot++) {
		bool small = slot % NR_VPORTS == VPORT_TRUNK;

		host_put_vport(slot, small ? 4 : 0, small ? 8 : 0, 0);
	}
	host_flip(0, 1, 1);

	TEST("the fast path changes flows and counters exactly as the slow path does")
	{
		for (uint32_t i = 0; i < CONVERSATIONS / (check_quickly() ? 4 : 1); i++)
			converse(i % NR_VPORTS);
	}
	TEST("the fast path handles a good part of the passed frames")
	{
		CHECK(by_fast_path * 2 > passed);
		printf("# %llu frames, %llu passed, %llu of them by the fast path\n",
		       (unsigned long long)frames, (unsigned long long)passed,
		       (unsigned long long)by_fast_path);
	}
	TEST("it also completes handshakes and closes connections, but opens none")
	{
		CHECK((flags_by_fast_path & (TH_SYN | TH_FIN | TH_RST)) ==
		      (TH_SYN | TH_FIN | TH_RST));
		CHECK(!opened_by_fast_path);
	}
	for (uint32_t bank = 0; bank < DFW_BANKS; bank++) {
		compiled_free(compiled[bank]);
		policy_free(policy[bank]);
	}
	return check_done();
}
