// SPDX-License-Identifier: GPL-2.0
/*
 * A random walk through all of bpf/track/ at once. Conversations of each protocol share a small
 * vport, while policies and modes change, time passes, dfwd sweeps, copies of flows come back from
 * other hosts, memory runs out, and another CPU holds the locks.
 *
 * Usage: datapath_walk [FIRST..LAST [-v]]
 */
#include <dfw/exchange.h>

#include "selftests/support/native_bpf/talks.h"
#include "selftests/support/walks.h"

#define STEPS	  1500
#define MAX_TALKS 12
#define COPIES	  8

enum { CLIENT, SERVER };
enum { OWN, SIBLING, NICS };

static const struct side second_peer = {GW_MAC, {10, 1, 0, 7}, {0xfd, 1, [15] = 7}};
static struct arena arena;

static struct talk {
	struct connection c;
	uint8_t protocol;
	uint32_t turn; /* the number of its packets since it last began */
} talks[MAX_TALKS];

static struct {
	uint32_t max_flows, max_half_open, nr_talks;
	uint32_t calm; /* one in so many choices is an unusual one */
	uint32_t mode; /* enum dfw_vport_flag */
	uint16_t revision;
	struct dfw_exchange copies[COPIES];
} site;

static bool seldom(void)
{
	return one_in(site.calm);
}

static struct dfw_vport_config *config_of(uint32_t slot)
{
	return vport_config(slot, current.generation & 1);
}

static void each_entry(void *outer, long (*visit)(void *, const void *, void *, void *), void *data)
{
	host_map_each(host_inner(outer, OWN), visit, data);
}

/* ---- Frames ---------------------------------------------------------------------------------- */

/* Records and clears the counters that have risen, and returns their number. */
static uint32_t take_reasons(uint32_t slot, enum dfw_direction direction)
{
	struct dfw_reason_counter *by_reason = (void *)host_counters(slot, direction);
	uint32_t nr = 0;

	for (uint32_t reason = 0; reason < DFW_REASON_COUNT; reason++) {
		if (!by_reason[reason].packets)
			continue;
		walk_text("reasons", host_reason_names[reason]);
		by_reason[reason].packets = 0;
		nr++;
	}
	return nr;
}

static bool deliver(const struct side *sender, const struct frame *f)
{
	const uint32_t slot = config_of(OWN)->next_sibling && one_in(4) ? SIBLING : OWN;
	const enum dfw_direction direction = sender == &vm ? DFW_OUT : DFW_IN;
	uint32_t nr_reasons;
	context_t skb = {};
	int action;

	host_skb_put(&skb, f->bytes, (uint32_t)f->len, (uint32_t)f->len);
	action = host_run(slot, direction, &skb);
	walk_number("actions", action);
	walk_bytes("frames", skb.bytes, skb.len);
	/* The vport that has the flow counts the frame. */
	nr_reasons = take_reasons(OWN, direction);
	if (config_of(OWN)->next_sibling)
		nr_reasons += take_reasons(SIBLING, direction);
	/* A host's vport does not count what the host only forwards. OWN may decide for SIBLING. */
	if (action != TC_ACT_UNSPEC ||
	    !((config_of(slot)->flags | config_of(OWN)->flags) & DFW_VPORT_HOST))
		CHECK_GT(nr_reasons, 0);
	host_skb_drop(&skb);
	return action == TC_ACT_UNSPEC;
}

static void disturb(void);

static bool deliver_fragments(const struct side *sender, const struct frame *whole, uint32_t bytes)
{
	const uint32_t id = below(6), size = AMONG(8, 24, 24, 32);
	const uint32_t nr = (bytes + size - 1) / size, stride = AMONG(1, 1, 2, nr - 1);
	bool has_passed = true;

	for (uint32_t i = 0; i < nr || one_in(3); i++) {
		uint32_t begin = i * stride % nr * size, length = MIN(size, bytes - begin);
		bool has_more = begin + length < bytes;
		struct frame f;

		if (seldom() && one_in(2))
			begin = 8 * below(bytes / 8 + 2);
		if (seldom() && one_in(2))
			length = AMONG(0, 7, 8, 40);
		if (seldom() && one_in(2))
			has_more = !has_more;
		f = frame_fragment(whole, begin, length, has_more, id);
		if (!deliver(sender, &f) && i < nr)
			has_passed = false;
		if (one_in(10))
			disturb();
	}
	return has_passed;
}

static void deliver_error(const struct connection *c, int from, struct frame about)
{
	const uint8_t type = c->v6 ? AMONG(1, 1, 2, 3, 4, 128, 137) : AMONG(3, 3, 5, 11, 12);
	const uint8_t code = AMONG(0, 1, 3, 4);
	struct frame f;

	if (one_in(3))
		about.bytes[about.l3 + below(48)]++;
	if (one_in(8))
		about.len -= below((uint32_t)(about.len - about.l3));
	f = frame_error(c->ends[from], c->ends[!from], type, code, 1280, &about);
	deliver(c->ends[from], &f);
}

static bool send_packet(const struct connection *c, int from, struct frame *f)
{
	const uint32_t bytes = (uint32_t)(f->len - f->l3) - (c->v6 ? 40 : 20);
	bool has_passed;

	if (seldom())
		f->bytes[f->l3 + 1] |= 0x40; /* DSCP */
	if (seldom() && one_in(3))
		f->bytes[f->len - 1 - below(bytes)]++;
	frame_done(f);
	if (bytes > 24 && seldom())
		has_passed = deliver_fragments(c->ends[from], f, bytes);
	else
		has_passed = deliver(c->ends[from], f);
	if (seldom())
		deliver(c->ends[from], f);
	if (seldom())
		deliver_error(c, one_in(8) ? from : !from, *f);
	return has_passed;
}

/* ---- Conversations --------------------------------------------------------------------------- */

struct payload {
	uint8_t bytes[400];
	uint32_t nr;
};

static struct payload draw_dns(bool by_tcp, int from)
{
	static const char message[] = "\0\7\1\0\0\1\0\0\0\0\0\0\1a\4test\0\0\1\0\1"
				      "\xc0\x0c\0\1\0\1\0\0\0\x3c\0\4\x0a\1\0\7";
	struct payload payload = {.nr = from == CLIENT ? 24 : 40};
	uint8_t *header = payload.bytes;

	if (by_tcp) {
		put16(header, payload.nr);
		header += 2;
		payload.nr += 2;
	}
	memcpy(header, message, sizeof(message));
	header[13] += seldom(); /* the name */
	if (from == SERVER) {
		header[2] |= 0x80;
		header[7] = 1;
	}
	return payload;
}

/* The texts announce the port 1999. */
static struct payload draw_payload(const struct talk *talk, int from)
{
	struct payload payload = {};
	const char *text;

	switch (talk->c.ports[SERVER]) {
	case 21:
		if (from == CLIENT)
			text = "<PORT 10,0,0,2,7,207|EPRT !1!!1999!|NOOP><\r\n|\r\n|\r\n|>";
		else
			text = "<227 (10,1,0,1,7,207)|229 (!!!1999!)|200 OK><\r\n|\r\n|\r\n|>";
		break;
	case 53:
		return draw_dns(talk->protocol == PROTOCOL_TCP, from);
	case 69:
		return (struct payload){{0, from == CLIENT ? 1 : 3, 'f', 0, 'o'}, 6};
	case 443:
		text = "GET / HTTP/1.1\r\n<Host: <a|a|b>.test\r\n\r\n|Host: a.test\r\n\r\n|>";
		break;
	case 5060:
		text = "INVITE\r\n<|m=audio <1998|1999> RTP/AVP 0><\r\n|\r\n|>";
		break;
	default:
		return (struct payload){.nr = AMONG(1, 2, 40, 100, 320)};
	}
	text = walk_expand(&arena, text);
	payload.nr = (uint32_t)strlen(text);
	memcpy(payload.bytes, text, payload.nr);
	return payload;
}

static uint32_t draw_offset(void)
{
	return seldom() ? AMONG(1, -1U, 2, -6U, -24U, 100, 1000, -1000U, 70000, 1U << 31) : 0;
}

static void send_tcp(struct talk *talk, int from, struct frame *f)
{
	static const uint8_t handshake[] = {TH_SYN, TH_SYN | TH_ACK, TH_ACK};
	const uint8_t scale[] = {1, 3, 3, AMONG(0, 2, 14, 15)};
	struct connection *c = &talk->c;
	struct tcp_fields tcp = {.source = c->ports[from],
				 .destination = c->ports[!from],
				 .flags = TH_ACK,
				 .options = scale};
	struct payload payload = {};

	if (talk->turn < ARRAY_SIZE(handshake))
		tcp.flags = handshake[talk->turn];
	else if (talk->turn > 10 && one_in(4))
		tcp.flags |= TH_FIN;
	if (seldom())
		tcp.flags =
			AMONG(TH_RST, TH_RST | TH_ACK, TH_SYN, TH_SYN | TH_ACK, TH_ACK | TCP_URG);
	if (tcp.flags == TH_ACK ? one_in(2) : seldom())
		payload = draw_payload(talk, from);
	if (tcp.flags & TH_SYN && !one_in(3))
		tcp.option_bytes = sizeof(scale);
	tcp.seq = c->seq[from] + draw_offset();
	if (tcp.flags & TH_ACK)
		tcp.ack = c->seq[!from] + draw_offset();
	tcp.window = seldom() ? below(3) : 1000;
	frame_tcp(f, &tcp);
	frame_add(f, payload.bytes, payload.nr);
	/* At times, the packet has taken another path. */
	if ((one_in(4 * site.calm) || send_packet(c, from, f)) && tcp.seq == c->seq[from])
		c->seq[from] += payload.nr + !!(tcp.flags & (TH_SYN | TH_FIN));
}

static void send_udp(const struct connection *c, int from, struct payload payload)
{
	struct frame f = frame_ip(c->ends[from], c->ends[!from], c->v6, PROTOCOL_UDP);

	frame_udp(&f, c->ports[from] + seldom(), c->ports[!from], payload.nr);
	memcpy(f.bytes + f.len - payload.nr, payload.bytes, payload.nr);
	send_packet(c, from, &f);
}

/* The sequence numbers serve as verification tags. */
static void add_sctp(const struct talk *talk, int from, struct frame *f)
{
	static const uint8_t handshake[] = {SCTP_INIT, SCTP_INIT_ACK, SCTP_COOKIE_ECHO,
					    SCTP_COOKIE_ACK};
	const struct connection *c = &talk->c;
	uint8_t type = AMONG(SCTP_DATA, SCTP_HEARTBEAT), value[16] = {};
	uint32_t tag;

	if (talk->turn < ARRAY_SIZE(handshake))
		type = handshake[talk->turn];
	if (seldom() || talk->turn > 12)
		type = below(16);
	tag = type == SCTP_INIT ? 0 : c->seq[!from];
	if (seldom())
		tag = AMONG(0, 5, c->seq[from]);
	put32(value, seldom() ? below(2) : c->seq[from]);
	frame_sctp(f, c->ports[from], c->ports[!from], tag);
	frame_chunk(f, type, tag == c->seq[from], value, seldom() ? below(16) : sizeof(value));
	for (uint32_t more = seldom() ? AMONG(1, 1, 7, 8, 16, 33) : 0; more; more--)
		frame_chunk(f, more > 1 ? SCTP_DATA : below(16), 0, NULL, 0);
}

static void add_icmp(const struct connection *c, int from, struct frame *f)
{
	static const uint8_t echo_types[2][2] = {{8, 0}, {128, 129}};
	uint8_t type = echo_types[c->v6][from];

	if (seldom())
		type = (c->v6 ? 126 : 0) + below(45);
	frame_icmp(f, type, seldom(), (uint32_t)c->ports[CLIENT] << 16, 40);
}

static void restart_talk(struct talk *talk)
{
	talk->turn = 0;
	for (int end = CLIENT; end <= SERVER; end++)
		talk->c.seq[end] += AMONG(0, -1U, 50, -3000U, 1000000, 0x7ffffff0);
}

static void resolve_name(void)
{
	const struct connection c = call(&vm, 5300, &peer, 53, false);

	for (int from = CLIENT; from <= SERVER; from++)
		send_udp(&c, from, draw_dns(false, from));
}

static void draw_talk(struct talk *talk)
{
	const int vm_end = one_in(3) ? SERVER : CLIENT;
	struct connection *c = &talk->c;

	*talk = (struct talk){.c = {.seq = {1000, -100U}, .v6 = one_in(5)}};
	c->ends[vm_end] = &vm;
	c->ends[!vm_end] = one_in(5) ? &second_peer : &peer;
	c->ports[CLIENT] = AMONG(1999, 1999, 40000);
	talk->protocol = AMONG(PROTOCOL_TCP, PROTOCOL_TCP, PROTOCOL_TCP, PROTOCOL_UDP, PROTOCOL_UDP,
			       PROTOCOL_SCTP, c->v6 ? PROTOCOL_ICMP6 : PROTOCOL_ICMP);
	if (one_in(15))
		talk->protocol = AMONG(PROTOCOL_GRE, PROTOCOL_ESP, 253);
	if (talk->protocol == PROTOCOL_UDP)
		c->ports[SERVER] = AMONG(53, 53, 69, 80, 1999, 1999, 5060, VXLAN_PORT);
	else
		c->ports[SERVER] = AMONG(21, 21, 53, 80, 443, 443, 1999, 1999, 5060);
	if (c->ports[SERVER] == 443) {
		c->ends[!vm_end] = &second_peer;
		resolve_name();
	}
	restart_talk(talk);
}

static void continue_talk(struct talk *talk)
{
	const int from = (int)(talk->turn < 4 && !seldom() ? talk->turn % 2 : below(2));
	struct connection *c = &talk->c;
	struct frame f = frame_ip(c->ends[from], c->ends[!from], c->v6, talk->protocol);

	switch (talk->protocol) {
	case PROTOCOL_TCP:
		send_tcp(talk, from, &f);
		return;
	case PROTOCOL_UDP:
		send_udp(c, from, draw_payload(talk, from));
		return;
	case PROTOCOL_SCTP:
		add_sctp(talk, from, &f);
		if (seldom() && c->ends[from] != &vm) /* multihoming */
			c->ends[from] = one_in(2) ? &peer : &second_peer;
		break;
	case PROTOCOL_ICMP:
	case PROTOCOL_ICMP6:
		add_icmp(c, from, &f);
		break;
	default:
		frame_add(&f, NULL, 40);
	}
	send_packet(c, from, &f);
}

/* ---- dfwd and dfwsyncd ----------------------------------------------------------------------- */

#define OPTIONS                                                                                \
	" <|log> <||on-change keep|on-change kill> <|||max-flows <1|2>|limit 1/second burst 2" \
	"<| per source>>\n"

static void draw_policy(void)
{
	static const char pattern[] =
		"profile default {\n max-flows %u\n max-half-open %u\n"
		"<|||strict off>\n<|||guard-dns on>\n<|||guard-address off>\n}\n"
		"default <drop|drop log|reject|allow>\n"
		"tier first {\n"
		"<|odd: <drop|reject|allow stateless|allow max-flows 1> <|in|out> "
		"<dscp 1-63|service tcp 1999, udp 1999|service <udp|tcp|sctp>|from 10.1.0.7>>\n"
		"resolver: allow out to 10.1.0.1 service dns\n"
		"<named|host>: allow out to fqdn a.test private-addresses service tcp 443 "
		"<|server-name| "
		"server-name>\n"
		"}\ntier <second|second|third> <|applied-to vport vm> {\n"
		"helped: allow service <ftp, sip, tftp|ftp, sip, tftp|tcp 21, udp 5060>" OPTIONS
		"<web|www>: allow <|||in|out> service tcp 53-443, udp 53-80, udp 4789" OPTIONS
		"rest: allow <||in|out> service sctp, icmp, icmp6, protocol gre" OPTIONS "}\n";
	const char *text = walk_expand(
		&arena, arena_printf(&arena, pattern, site.max_flows, site.max_half_open));
	struct dfw_vport_config *config;

	walk_text("policies", text);
	enforce(text);
	config = config_of(OWN);

	config->profile.new_per_second = AMONG(0, 0, 0, 4);
	if (one_in(4))
		config->rules_due_s = host_now_ns / NS_PER_SECOND + 60;
	if (one_in(4))
		config->led_since_cs = host_now_ns / DFW_NS_PER_CS;
	host_twin(current.generation & 1, OWN, SIBLING);

	if (one_in(5)) {
		config->next_sibling = 1 + SIBLING;
		config_of(SIBLING)->next_sibling = 1 + OWN;
	}
}

/* Activates the policy in the other bank. */
static void change_policy(void)
{
	config_of(OWN)->flags &= ~site.mode;
	current.generation++;
	host_flip(current.generation & 1, current.generation, 1);
	config_of(OWN)->flags |= site.mode;
	config_of(OWN)->rules_generation = current.generation - below(2);
}

static void change_mode(void)
{
	config_of(OWN)->flags &= ~site.mode;
	site.mode = AMONG(0, DFW_VPORT_WATCHED, DFW_VPORT_WATCHED | DFW_VPORT_SHARED);
	if (one_in(3))
		site.mode |= AMONG(DFW_VPORT_MONITOR, DFW_VPORT_HOST, DFW_VPORT_SHARED,
				   DFW_VPORT_HELD | DFW_VPORT_COPIED, DFW_VPORT_GROWING);
	config_of(OWN)->flags |= site.mode;
	host_exhaust_common_tombstones(one_in(4));
	host_map_clear(host_inner(&flows, dfw_next_flows(OWN)));
	if (site.mode & DFW_VPORT_GROWING)
		walk_number("sweeps", host_sweep(OWN, DFW_SWEEP_COPY, NULL));
}

static long prefer_key(void *map, const void *key, void *value, void *chosen)
{
	(void)value;
	if (one_in((uint32_t)host_map_count(map)))
		memcpy(chosen, key, sizeof(struct dfw_flow_key));
	return 0;
}

/* Returns the key of an entry that exists, or has existed. */
static struct dfw_flow_key draw_key(void)
{
	struct dfw_flow_key key = site.copies[below(COPIES)].key;

	if (one_in(5))
		each_entry(&notes, prefer_key, &key);
	else
		each_entry(&flows, prefer_key, &key);
	return key;
}

static void sweep(void)
{
	const enum dfw_sweep_op op =
		AMONG(DFW_SWEEP_EXPIRED, DFW_SWEEP_CROWDED, DFW_SWEEP_STALE, DFW_SWEEP_KILL,
		      DFW_SWEEP_KILL, DFW_SWEEP_SUSPEND, DFW_SWEEP_RESUME);
	const struct dfw_flow_key key = draw_key();

	walk_number("sweeps", host_sweep(OWN, op, &key));
}

static void run_exchange(struct dfw_exchange *request)
{
	struct dfw_exchange *cell = host_map_lookup(&exchange, &(uint32_t){0});
	int nr_done;

	*cell = *request;
	nr_done = host_exchange(OWN, 1);
	CHECK_EQ(nr_done, cell->result == DFW_EXCHANGE_DONE);
	walk_bytes("exchanges", cell, sizeof(*cell));
	*request = *cell;
}

static void collect_copy(void)
{
	struct dfw_exchange request = {.key = draw_key(), .op = DFW_EXCHANGE_COLLECT};

	request.known_only = one_in(4);
	run_exchange(&request);
	if (request.result == DFW_EXCHANGE_DONE)
		site.copies[below(COPIES)] = request;
}

/* Brings back an earlier copy, which another host may have changed. */
static void return_copy(void)
{
	struct dfw_exchange request = site.copies[below(COPIES)];
	const uint32_t flags = config_of(OWN)->flags;

	request.op =
		AMONG(DFW_EXCHANGE_PUT, DFW_EXCHANGE_PUT, DFW_EXCHANGE_JOIN, DFW_EXCHANGE_REMOVE);
	request.killed = one_in(2);
	request.flow.incarnation += one_in(4);
	if (one_in(2))
		request.flow.last_seen_ns = host_now_ns;
	if (one_in(3))
		request.flow.leg_flags[below(DFW_LEGS)] |= DFW_LEG_RESYNC;
	if (one_in(10))
		request.key.local.bytes[15]++;
	if (one_in(20))
		request.flow.state = AMONG(DFW_FLOW_DEAD, DFW_FLOW_STATES);
	config_of(OWN)->flags |= AMONG(0, DFW_VPORT_HELD, DFW_VPORT_JOINING, DFW_VPORT_SHARED);
	run_exchange(&request);
	config_of(OWN)->flags = flags;
}

/* Round times often meet a timeout exactly. */
static void pass_time(void)
{
	if (one_in(4))
		host_now_ns += AMONG(10, 30, 31, 60, 120, 121, 300, 600, 500000) * NS_PER_SECOND;
	else
		host_now_ns += AMONG(1, 50, 50, 100, 100, 200) * DFW_NS_PER_CS;
}

static void begin_adoption(void)
{
	host_state(OWN)->adopts_until_ns = host_now_ns + 300 * NS_PER_SECOND;
	host_state(OWN)->adopts_since_ns = one_in(2) ? host_now_ns : 0;
}

static void revise_policy(void)
{
	host_flip(current.generation & 1, current.generation, ++site.revision);
}

static void disturb(void)
{
	static void (*const events_of_host[])(void) = {pass_time,    pass_time,	   pass_time,
						       collect_copy, collect_copy, return_copy,
						       return_copy,  sweep,	   revise_policy};

	events_of_host[below(ARRAY_SIZE(events_of_host))]();
}

/* ---- The state ------------------------------------------------------------------------------- */

static long count_for_rule(void *map, const void *key, void *value, void *step)
{
	const struct dfw_flow *flow = value;

	(void)map, (void)key;
	if (flow->flags & DFW_FLOW_COUNTED && CHECK_EQ(flow->kind, DFW_KIND_LIVE))
		*rule_flows_of(OWN, flow->rule, true) += *(int *)step;
	return 0;
}

static long check_no_flows(void *map, const void *key, void *limit, void *data)
{
	(void)map, (void)key, (void)data;
	CHECK_EQ(((struct dfw_limit *)limit)->flows, 0);
	return 0;
}

static long check_copied(void *map, const void *key, void *value, void *next_map)
{
	const struct dfw_flow *flow = value, *copy = host_map_lookup(next_map, key);

	CHECK_EQ(host_map_count(next_map), host_map_count(map));
	if (!CHECK(copy))
		return 1;
	CHECK_EQ(copy->kind, flow->kind);
	CHECK_EQ(copy->state, flow->state);
	CHECK_EQ(copy->queue_position, flow->queue_position);
	CHECK_EQ(memcmp(copy->legs, flow->legs, sizeof(flow->legs)), 0);
	return 0;
}

static long record_entry(void *map, const void *key, void *value, void *topic)
{
	size_t key_bytes, value_bytes;

	host_map_shape(map, &key_bytes, &value_bytes);
	walk_bytes(topic, key, key_bytes);
	walk_bytes(topic, value, value_bytes);
	return 0;
}

static void record_report(const void *record)
{
	if (host_ring_last == &changes)
		walk_bytes("changes", record, sizeof(struct dfw_change));
	else
		walk_bytes("events", record, sizeof(struct dfw_event));
}

static void record_hits(uint32_t bank)
{
	void *map = host_inner(&hits, OWN * DFW_BANKS + bank);

	for (uint32_t i = 0; i < host_map_entries(map); i++)
		walk_bytes("hits", host_map_lookup(map, &i), sizeof(struct dfw_rule_hits));
}

static void check_tables(void)
{
	for (uint32_t slot = 0; slot < NICS; slot++)
		CHECK_TEXT(string_or(host_table_fault(slot), ""), "");
	/* Without the flows that exist, each rule's count is 0. */
	each_entry(&flows, count_for_rule, &(int){-1});
	each_entry(&limits, check_no_flows, NULL);
	each_entry(&flows, count_for_rule, &(int){1});
	if (site.mode & DFW_VPORT_GROWING)
		each_entry(&flows, check_copied, host_inner(&flows, dfw_next_flows(OWN)));
	each_entry(&flows, record_entry, "flows");
	each_entry(&notes, record_entry, "notes");
	each_entry(&fragments, record_entry, "fragments");
	walk_bytes("states", host_state(OWN), sizeof(struct dfw_vport_state));
}

/* ---- Steps ----------------------------------------------------------------------------------- */

static void take_step(void)
{
	struct talk *talk = &talks[below(site.nr_talks)];

	if (one_in(5)) {
		disturb();
		return;
	}
	if (one_in(25))
		draw_talk(talk);
	else if (one_in(20))
		restart_talk(talk);
	continue_talk(talk);
	talk->turn++;
}

/* Each value begins with its lock. */
static long take_lock(void *map, const void *key, void *lock, void *nr_held)
{
	(void)map, (void)key;
	*(uint32_t *)lock |= DFW_LOCK_HELD;
	++*(int *)nr_held;
	return 0;
}

static long free_lock(void *map, const void *key, void *lock, void *nr_held)
{
	(void)map, (void)key;
	if (*(uint32_t *)lock & DFW_LOCK_HELD)
		--*(int *)nr_held;
	*(uint32_t *)lock &= ~DFW_LOCK_HELD;
	return 0;
}

/* Nobody removes or unlocks an entry whose lock another CPU holds. */
static void step_beside_other_cpu(void)
{
	int nr_held = 0;

	each_entry(&flows, take_lock, &nr_held);
	each_entry(&notes, take_lock, &nr_held);
	take_step();
	each_entry(&flows, free_lock, &nr_held);
	each_entry(&notes, free_lock, &nr_held);
	CHECK_EQ(nr_held, 0);
}

static bool fails_at_times(void)
{
	return one_in(2);
}

static void step_in_shortage(void)
{
	if (!(site.mode & DFW_VPORT_GROWING))
		host_insert_fails = fails_at_times;
	host_ring_full = one_in(3);
	host_ring_used = AMONG(0, DFW_CHANGES_BYTES / 2, DFW_CHANGES_BYTES - 1000);
	take_step();
	host_insert_fails = NULL;
	host_ring_full = false;
	host_ring_used = 0;
}

static void draw_site(uint64_t seed)
{
	memset(&site, 0, sizeof(site));
	site.max_flows = AMONG(2, 4, 16);
	site.max_half_open = AMONG(2, 8);
	site.nr_talks = AMONG(1, 3, 6, MAX_TALKS);
	site.calm = AMONG(8, 20, 60);
	host_now_ns = (1000 + seed % 1000) * NS_PER_SECOND;
	current.generation = 0;
	host_map_clear(&tombstones);
	host_map_clear(&proven);
	host_map_clear(&would_drops);
	host_exhaust_common_tombstones(false);
	host_forget_lost_segments();
	for (uint32_t slot = 0; slot < NICS; slot++)
		host_put_vport(slot, site.max_flows, site.max_half_open, 4);
	if (one_in(6)) /* a map that is full before the quota is */
		host_replace(&flows, OWN, HOST_INNER(flow_map, site.max_flows + 2));
	if (one_in(8))
		host_replace(&notes, OWN, HOST_INNER(note_map, 4));
	for (uint32_t bank = 0; bank < DFW_BANKS; bank++)
		draw_policy();
	for (uint32_t i = 0; i < site.nr_talks; i++)
		draw_talk(&talks[i]);
}

static void walk(uint64_t seed)
{
	draw_site(seed);
	for (int step = 0; step < STEPS && check_state.ok; step++) {
		if (one_in(70))
			change_policy();
		if (step % 130 == 0)
			change_mode();
		if (one_in(300))
			begin_adoption();
		if (one_in(2 * site.calm))
			step_beside_other_cpu();
		else if (one_in(2 * site.calm))
			step_in_shortage();
		else
			take_step();
		if (step % 4 == 0)
			check_tables();
	}
	for (uint32_t bank = 0; bank < DFW_BANKS; bank++)
		record_hits(bank);
	arena_free(&arena);
}

int main(int argc, char **argv)
{
	host_begin();
	host_ring_seen = record_report;
	host_maps_reuse = true;
	host_map_update(&listeners, &(uint32_t){0}, &(uint32_t){UINT32_MAX}, BPF_ANY);
	host_replace(&flows, dfw_next_flows(OWN), HOST_INNER(flow_map, 1000));
	TEST("counts, locks and copies stay right, and verdicts, flows and events are as recorded")
	{
		check_walks("datapath", walk, argc, argv);
	}
	return check_done();
}
