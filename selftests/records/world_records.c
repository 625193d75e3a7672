// SPDX-License-Identifier: GPL-2.0
/* Checks the rules' hits over many policies, and which drops `dfwctl drops` hides as harmless. */
#include <arpa/inet.h>

#include "common/base/arena.h"
#include "selftests/support/dfwd_ctl.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

static struct arena arena;

/* Applies the rules r`first` to r`last`. Each allows the port of its number. */
static bool has_rules(int first, int last)
{
	const char *all = "";

	for (int i = first; i <= last; i++)
		all = text("%sr%d: allow in service tcp %d\n", all, i, i);
	return applies(all);
}

/* Sends each rule one to three SYNs, by its number. */
static void hit(int first, int last)
{
	for (int port = first; port <= last; port++)
		for (int i = 0; i <= port % 3; i++)
			CHECK(reaches(20, 1, (uint16_t)port));
}

/* The last command lists these rules with the hits of so many rounds. */
static bool have_hits(int first, int last, int rounds)
{
	const char *wanted = "";

	for (int i = first; i <= last; i++) {
		const int packets = rounds * (1 + i % 3);

		wanted = text("%s/r%d allow %d %d *", wanted, i, packets, 40 * packets);
	}
	return or_show(has_words(printed, wanted), wanted);
}

static void test_hits(void)
{
	TEST("the hits of many rules outlast each new policy")
	{
		CHECK(has_rules(1, 14));
		hit(1, 14);
		CHECK(has_rules(1, 20));
		hit(1, 20);
		CHECK(has_rules(5, 80));
		hit(21, 80);
		CHECK(has_rules(5, 81) && does("rules vm1"));
		CHECK(have_hits(5, 14, 2) && have_hits(15, 80, 1) && have_hits(81, 81, 0));
	}
}

enum {
	MLD = 143,
	ROUTER_SOLICITATION = 133,
	SOLICITATION = 135,
	ADVERTISEMENT = 136,
	DHCP = 547,
	MDNS = 5353,
};

#define NONE   "::"
#define OWN    "fe80::ff:fe00:7701" /* derived from vm1's MAC */
#define RANDOM "fe80::1234"

/* Packets to a multicast group that are dropped. vm1 has no IPv6 address, and vm2 has fd77::2. */
static const struct drop {
	int vm;
	bool to_vm;
	int kind; /* an ICMPv6 type, or a UDP port */
	uint8_t hop_limit;
	const char *source, *target;
	bool harmless;
} drops[] = {
	{1, false, SOLICITATION, 255, NONE, "fd77::99", true},
	{1, false, SOLICITATION, 255, NONE, "fd77::2", false},
	{1, false, SOLICITATION, 255, "fd77::99", "fd77::98", false},
	{1, false, ROUTER_SOLICITATION, 255, "fd77::99", NULL, false},
	{1, false, ADVERTISEMENT, 255, OWN, OWN, true},
	{1, false, ADVERTISEMENT, 255, OWN, "fd77::98", false},
	{1, false, ADVERTISEMENT, 255, RANDOM, OWN, false},
	{1, false, SOLICITATION, 255, OWN, "fd77::98", true},
	{1, false, ROUTER_SOLICITATION, 255, RANDOM, NULL, true},
	{1, false, MLD, 1, RANDOM, NULL, true},
	{1, false, DHCP, 1, RANDOM, NULL, true},
	{1, false, MDNS, 255, OWN, NULL, true},
	{1, false, MDNS, 255, RANDOM, NULL, false},
	{2, false, SOLICITATION, 255, NONE, "fd77::99", false},
	{2, true, ROUTER_SOLICITATION, 255, RANDOM, NULL, true},
	{2, true, ROUTER_SOLICITATION, 64, RANDOM, NULL, false},
	{2, true, SOLICITATION, 255, RANDOM, "fd77::99", true},
	{2, true, SOLICITATION, 64, RANDOM, "fd77::99", false},
	{2, true, MDNS, 255, RANDOM, NULL, false},
};

static struct frame frame_of(const struct drop *drop)
{
	const struct side to = {{0x33, 0x33, 0, 0, 0, 2}, {}, {0xff, 2, [15] = 2}};
	struct side from = dual_side(drop->to_vm ? 20 : drop->vm);
	struct frame frame;

	inet_pton(AF_INET6, drop->source, from.ip6);
	frame = frame_ip(&from, &to, true, drop->kind > 255 ? IPPROTO_UDP : IPPROTO_ICMPV6);
	frame.bytes[frame.l3 + 7] = drop->hop_limit;
	if (drop->kind == MLD)
		memcpy(frame_extension(&frame, 0, 1) + 2, (uint8_t[]){5, 2, 0, 0, 1, 0}, 6);
	if (drop->kind > 255)
		frame_udp(&frame, 546, (uint16_t)drop->kind, 20);
	else
		frame_icmp(&frame, (uint8_t)drop->kind, 0, 0, 0);
	if (drop->target)
		inet_pton(AF_INET6, drop->target, frame_add(&frame, NULL, 16));
	return frame;
}

/* Sends vm1 a RARP from this station about the station `target`. Returns whether it drops. */
static bool drops_rarp(int station, uint8_t operation, int target)
{
	struct frame frame = {.bytes = "\xff\xff\xff\xff\xff\xffsource\x80\x35\0\1\x08\0\6\4",
			      .len = 60};
	bool passes;

	memcpy(frame.bytes + 6, dual_side(station).mac, 6);
	frame.bytes[21] = operation;
	memcpy(frame.bytes + 22, dual_side(station).mac, 6);
	memcpy(frame.bytes + 32, dual_side(target).mac, 6);
	passes = device_passes(host->taps[1], true, &frame);
	poll(NULL, 0, 300);
	return !passes;
}

static void test_drops(void)
{
	int nr_hidden = 0;

	TEST("of IPv6, only the ordinary start-up is hidden among the drops")
	{
		for (size_t i = 0; i < ARRAY_SIZE(drops) && check_state.ok; i++) {
			struct frame frame = frame_of(&drops[i]);

			CHECK(!frame_passes(drops[i].vm, drops[i].to_vm, &frame));
			nr_hidden += drops[i].harmless;
			poll(NULL, 0, 300);
			CHECK(shows("drops", text("%d hidden as harmless", nr_hidden)));
		}
	}
	TEST("the table names the address that a VM has claimed")
	{
		CHECK(shows("drops -n --vport vm2", "for fd77::99*nd-spoof"));
	}
	TEST("the announcement of any VM's migration is hidden, too, but no other RARP")
	{
		const char *two_more = text("%d hidden as harmless", nr_hidden + 2);

		CHECK(drops_rarp(20, 3, 20) && drops_rarp(1, 3, 1) && shows("drops", two_more));
		CHECK(drops_rarp(20, 4, 20) && drops_rarp(20, 3, 1) && shows("drops", two_more));
	}
}

int main(void)
{
	host_begin();
	if (!dfwd_start() || !adds_vport(2, "") ||
	    !does("vport add vm1 --dev tap1 --mac 02:00:00:00:77:01 --ip 10.77.0.1"))
		host_fail("no dfwd");
	test_hits();
	test_drops();
	arena_free(&arena);
	return host_end();
}
