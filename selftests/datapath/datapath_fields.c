// SPDX-License-Identifier: GPL-2.0
/*
 * Tests each row of DFW_HEADER_FIELDS on frames: where the field lies, and its meaning for the
 * later packets of a flow. Every test runs for each row, over IPv4 and IPv6.
 */
#include <dfw/merge.h>

#include "selftests/support/check.h"
#include "selftests/support/native_bpf/talks.h"
#include "common/base/util.h"

/* These write a field as the RFCs place it. They do not use the table, which they check. */
static void put_dscp(uint8_t *ip, bool v6, uint32_t value)
{
	const uint32_t class = value << 2 | 3; /* both bits of ECN are set, and do not count */

	if (v6)
		put32(ip, 6U << 28 | class << 20 | 0xfffff);
	else
		ip[1] = (uint8_t)class;
}

#define FIELD_ROW(key, keyword, bits, ...) {keyword, bits, put_##key},
static const struct row {
	const char *keyword;
	uint32_t bits;
	void (*put)(uint8_t *ip, bool v6, uint32_t value);
} rows[] = {DFW_HEADER_FIELDS(FIELD_ROW)};

/* The current row and family. Rules ask for the value GOOD. */
static const struct row *row;
static bool v6;
static uint16_t port = 1024;
enum { BAD, GOOD };

/* Activates rules. Each "@" stands for the row's keyword. */
static void rules(const char *text)
{
	char whole[512] = "";

	for (const char *c = text; *c; c++)
		snprintf(whole + strlen(whole), sizeof(whole) - strlen(whole), "%s",
			 *c == '@' ? row->keyword : (const char[]){*c, 0});
	enforce(whole);
}

static struct frame marked(const struct side *from, uint8_t protocol, uint32_t value)
{
	struct frame f = frame_ip(from, from == &vm ? &peer : &vm, v6, protocol);

	row->put(f.bytes + f.l3, v6, value);
	return f;
}

static bool gets_through(struct frame f)
{
	context_t skb = {0};
	int action;

	host_skb_put(&skb, f.bytes, (uint32_t)f.len, (uint32_t)f.len);
	action = host_run(0, memcmp(f.bytes, vm.mac, 6) ? DFW_OUT : DFW_IN, &skb);
	host_skb_drop(&skb);
	return action == TC_ACT_UNSPEC;
}

static struct frame datagram(const struct side *from, uint16_t source, uint16_t destination,
			     uint32_t value)
{
	struct frame f = marked(from, 17, value);

	frame_udp(&f, source, destination, 56);
	frame_done(&f);
	return f;
}

/* The peer asks from `port`, and the VM answers. */
static bool asks(uint32_t value)
{
	return gets_through(datagram(&peer, port, 5000, value));
}

static bool answers(uint32_t value)
{
	return gets_through(datagram(&vm, 5000, port, value));
}

static bool begins(uint32_t value)
{
	port++;
	return asks(value);
}

static bool pings(const struct side *from, bool request, uint32_t value)
{
	struct frame f = marked(from, v6 ? 58 : 1, value);

	frame_icmp(&f, (uint8_t)(v6 ? 128 + !request : 8 * request), 0, (uint32_t)++port << 16, 8);
	frame_done(&f);
	return gets_through(f);
}

static bool icmp_error_passes(uint32_t value, struct frame about)
{
	struct frame f = frame_error(&vm, &peer, v6 ? 1 : 3, v6 ? 4 : 3, 0, &about);

	row->put(f.bytes + f.l3, v6, value);
	frame_done(&f);
	return gets_through(f);
}

static void forget_fields(const struct dfw_flow_key *key, struct dfw_flow *flow, void *data)
{
	(void)key;
	(void)data;
	flow->legs[DFW_REPLY].saved = DFW_FIELDS_UNKNOWN;
}

/* Begins a flow whose match fields are unknown. */
static void begin_unknown(void)
{
	rules("all: allow in");
	CHECK(begins(GOOD) && answers(GOOD) && asks(GOOD));
	host_flows_each(0, false, forget_fields, NULL);
}

static void test_values(void)
{
	const uint32_t nr = 1U << row->bits;

	for (uint32_t bit = 1; bit < nr; bit *= 2) {
		char text[64];

		snprintf(text, sizeof(text), "r: allow in @ %u", bit);
		rules(text);
		for (uint32_t value = 0; value < nr; value++)
			CHECK(begins(value) == (value == bit) &&
			      pings(&peer, true, value) == (value == bit));
	}
}

static void test_all_dimensions(void)
{
	rules("near: drop in from 10.9.0.0/16 to 10.0.0.2, fd00::2 service udp 5000 from-port "
	      "1024-65535\n"
	      "bad: drop in service udp 5000 from-port 1024-65535 @ 0\n"
	      "other: drop in service udp 5001 @ 1\n"
	      "r: allow in from 10.1.0.1, fd01::1 service udp 5000 @ 0-1");
	CHECK(begins(GOOD) && !begins(BAD));
	CHECK(gets_through(datagram(&peer, 1023, 5000, BAD)));
	CHECK(!gets_through(datagram(&peer, 1023, 5002, GOOD)));
}

static void test_later_packets(void)
{
	rules("r: allow in @ 1");
	CHECK(begins(GOOD) && answers(BAD) && asks(BAD) && answers(BAD) && asks(BAD));
	CHECK(icmp_error_passes(BAD, datagram(&peer, port, 5000, BAD)));
	CHECK(!begins(BAD) && !answers(GOOD));
}

static void test_revalidation(void)
{
	for (int i = 0; i < 4; i++) {
		const uint32_t first = i & 1;

		rules("all: allow in");
		CHECK(begins(first) && answers(!first) && asks(!first));
		rules("r: allow in @ 1");
		CHECK((i & 2 ? answers(!first) : asks(!first)) == (first == GOOD));
		CHECK(answers(!first) == (first == GOOD));
	}
}

static void test_unknown(void)
{
	static const struct {
		const char *rules;
		bool stays;
	} cases[] = {
		{"all: allow in", true},
		{"r: allow in @ 1; all: allow in", true},
		{"r: drop in service tcp @ 1; all: allow in", true},
		{"r: allow in @ 0-1", false},
		{"r: drop in @ 1; all: allow in", false},
		{"tier a { r: pass in @ 1; all: allow in }", false},
		{"tier a { r: pass in @ 1; all: drop in }; tier b { all: allow in }", false},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		begin_unknown();
		rules(cases[i].rules);
		CHECK(answers(GOOD) == cases[i].stays);
	}
}

/* All frames here are untagged. */
static void test_unknown_with_vlan(void)
{
	static const struct {
		const char *rules;
		bool stays;
	} cases[] = {
		{"r: allow in vlan 0", true},
		{"r: allow in vlan 1-4094", false},
		{"r: allow in vlan 0 @ 0-1", false},
		{"r: drop in vlan 5 @ 1; all: allow in", true},
		{"r: drop in vlan 0 @ 1; all: allow in", false},
		{"tier a { r: pass in vlan 0; all: drop in }; tier b { all: allow in }", true},
		{"tier a { r: pass in vlan 0 @ 1 }; tier b { all: allow in }", false},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		begin_unknown();
		rules(cases[i].rules);
		CHECK(answers(GOOD) == cases[i].stays);
	}
}

static void test_learning(void)
{
	for (uint32_t value = BAD; value <= GOOD; value++) {
		begin_unknown();
		rules("all: allow in");
		CHECK(asks(value));
		rules("r: allow in @ 1");
		CHECK(answers(!value) == (value == GOOD));
	}
}

static void test_expected(void)
{
	for (uint32_t value = BAD; value <= GOOD; value++) {
		rules("all: allow in service tftp");
		CHECK(gets_through(datagram(&peer, ++port, 69, value)));
		CHECK(!gets_through(datagram(&peer, port, 70, !value)));
		rules("r: allow in service tftp @ 1");
		CHECK(answers(!value) == (value == GOOD));
		rules("again: allow in service tftp @ 1");
		CHECK(answers(!value) == (value == GOOD));
	}
}

#define CALLS "tier tenant applied-to vport vm { calls: allow in service sip @ 0 }"

/* The peer calls, and the VM announces port 5000 for the media. */
static void announce_media(void)
{
	const char *answer = "SIP/2.0 200 OK\r\n\r\nv=0\r\nm=audio 5000 RTP/AVP 0\r\n";
	struct frame f = marked(&vm, 17, 0);

	CHECK(gets_through(datagram(&peer, ++port, 5060, 0)));
	frame_udp(&f, 5060, port, strlen(answer));
	memcpy(f.bytes + f.len - strlen(answer), answer, strlen(answer));
	frame_done(&f);
	CHECK(gets_through(f));
}

static void test_expected_in_confined_tier(void)
{
	for (uint32_t value = 0; value <= 2; value += 2) {
		rules("tier provider { r: drop service udp 5000 @ 2 }\n" CALLS);
		announce_media();
		CHECK(begins(value) == (value != 2));
	}
	rules("tier provider { r: drop service udp 5000 @ 0 }\n" CALLS);
	announce_media();
	CHECK(begins(2) && answers(0));
	rules("tier provider { again: drop service udp 5000 @ 0 }\n" CALLS);
	CHECK(answers(0));
	rules("tier provider { r: drop in service udp 5000 @ 2 }\n" CALLS);
	CHECK(!answers(0));
}

static void test_fragments(void)
{
	rules("r: allow in @ 1");
	for (uint32_t value = BAD; value <= GOOD; value++) {
		const struct frame first = datagram(&peer, ++port, 5000, value);
		const struct frame later = datagram(&peer, port, 5000, !value);

		CHECK(gets_through(frame_fragment(&first, 0, 32, true, port)) == (value == GOOD));
		CHECK(gets_through(frame_fragment(&later, 32, 32, false, port)) == (value == GOOD));
	}
}

static void test_stateless(void)
{
	rules("r: allow @ 1 stateless");
	CHECK(begins(GOOD) && !asks(BAD) && !answers(BAD) && answers(GOOD));
	CHECK(pings(&vm, false, GOOD) && !pings(&vm, false, BAD));
	CHECK(icmp_error_passes(GOOD, datagram(&peer, port, 5000, GOOD)));
	CHECK(!icmp_error_passes(BAD, datagram(&peer, port, 5000, GOOD)));
	CHECK(!icmp_error_passes(GOOD, datagram(&peer, port, 5000, BAD)));
}

static void test_merge(void)
{
	struct dfw_flow one = {.state = DFW_FLOW_UDP_NEW}, other = one;

	other.legs[DFW_REPLY].saved = dfw_fields_word(0);
	dfw_flow_merge(&other, &one, 17);
	dfw_flow_merge(&one, &other, 17);
	CHECK(dfw_fields_known(dfw_flow_fields(&one)) && memcmp(&one, &other, sizeof(one)) == 0);
}

int main(void)
{
	static const struct {
		const char *name;
		void (*run)(void);
	} tests[] = {
		{"a rule matches the field's value and no other, in the fast path and on the slow "
		 "path",
		 test_values},
		{"...also where a rule set uses all dimensions", test_all_dimensions},
		{"the first packet decides; later packets, replies and errors may differ",
		 test_later_packets},
		{"a new policy judges a flow by its first packet", test_revalidation},
		{"a flow with unknown fields stays only if no value could end it", test_unknown},
		{"...but its VLAN is known", test_unknown_with_vlan},
		{"...and takes them from its initiator when it is decided again", test_learning},
		{"an expected flow has the fields of its control flow", test_expected},
		{"...but the tiers before a confined one judge it by its own",
		 test_expected_in_confined_tier},
		{"the first fragment decides", test_fragments},
		{"a stateless rule judges each packet by its own fields", test_stateless},
		{"members of a share group agree on the fields", test_merge},
	};

	host_begin();
	host_now_ns = 1000 * NS_PER_SECOND;
	host_put_vport(0, 0, 0, 100);
	for (size_t i = 0; i < ARRAY_SIZE(tests); i++)
		TEST(tests[i].name)
		{
			for (size_t n = 0; n < 2 * ARRAY_SIZE(rows); n++) {
				row = &rows[n / 2];
				v6 = n & 1;
				host_forget(0);
				tests[i].run();
			}
		}
	compiled_free(current.compiled);
	policy_free(current.policy);
	return check_done();
}
