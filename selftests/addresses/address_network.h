/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_ADDRESS_NETWORK_H
#define SELFTESTS_ADDRESS_NETWORK_H

/*
 * A switch with guests on three hosts, whose vports learn, and two machines outside. The stations
 * answer ARP and ND as Linux does. Set world_sends_frame to note_frame.
 *
 * An address is written as its last byte. It is fd77::N from FIRST_IP6 on, and else 10.77.0.N.
 */
#define TAPS 4
#include "common/base/clock.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define FIRST_IP6   128
#define ROUTER	    254
#define FORWARDED   99 /* a stranger behind the guest with proxy ARP */
#define OUTSIDE	    (-1)
#define FAILOVER_MS 3000
#define CONFLICT_MS 7000  /* until a conflict is reported, or has ended */
#define BOOT_MS	    60000 /* how long an address lasts without a carrier */

enum { ARP_REQUEST = 1, ARP_REPLY = 2, SOLICITATION = 135, ADVERTISEMENT = 136 };

static struct station {
	const char *name;
	bool rp_filter; /* it ignores requests from the dummy address */
	bool proxy_arp;
	bool is_silent;	 /* it is paused, or boots */
	bool is_probing; /* it boots, and takes a foreign probe for a duplicate */
} stations[] = {
	{.name = "ada"},
	{.name = "bob", .rp_filter = true},
	{.name = "cyd", .proxy_arp = true},
	{.name = "dan", .rp_filter = true},
	{.name = "eve"},
	{.name = "laptop"},
	{.name = "printer"},
	{.name = "judge"},
};
enum { GUESTS = 5, JUDGE = 7 };

/* NIC n has the MAC of dual_side(n + 1), and the addresses n + 1 and FIRST_IP6 + n + 1. */
static const struct nic {
	int station, host, tap;
} nics[] = {{0, 0, 1}, {0, 0, 2}, {1, 0, 3},	   {2, 1, 2},	    {3, 1, 3},
	    {3, 1, 4}, {4, 2, 3}, {5, OUTSIDE, 0}, {6, OUTSIDE, 0}, {JUDGE, 2, 2}};
#define JUDGE_NIC (&nics[ARRAY_SIZE(nics) - 1])

#define EACH_NIC(nic) for (const struct nic *nic = nics; nic < nics + ARRAY_SIZE(nics); nic++)

/* By address: the NIC that has taken it first, and that of a clone. */
static const struct nic *firsts[256], *seconds[256];
/* By address: when its clone last woke. */
static uint64_t woken_ns[256];

static struct sent {
	struct frame frame;
	pid_t dfwd;
} sent[2048];
static size_t nr_sent;

/* ---- Frames ---------------------------------------------------------------------------------- */

static const struct side everyone = {
	{255, 255, 255, 255, 255, 255}, {255, 255, 255, 255}, {0xff, 2, [15] = 1}};

static inline int number_of_nic(const struct nic *nic)
{
	return (int)(nic - nics) + 1;
}

static inline bool is_ip6(int address)
{
	return address >= FIRST_IP6;
}

static inline struct side using(const struct nic *nic, int address)
{
	struct side side = dual_side(address);

	memcpy(side.mac, dual_side(number_of_nic(nic)).mac, sizeof(side.mac));
	return side;
}

static inline struct frame reply(struct side from, struct side to, bool v6)
{
	struct frame frame = frame_ethernet(&from, &to, 0x0806);

	frame_arp(&frame, ARP_REPLY, from.mac, from.ip4, to.mac, to.ip4);
	if (v6) {
		frame = frame_ip(&from, &to, true, IPPROTO_ICMPV6);
		frame.bytes[frame.l3 + 7] = 255;
		frame_icmp(&frame, ADVERTISEMENT, 0, 0x20000000, 0);
		frame_add(&frame, from.ip6, 16);
		frame_add(&frame, (uint8_t[]){2, 1}, 2);
		frame_add(&frame, from.mac, 6);
	}
	frame_done(&frame);
	return frame;
}

static inline struct frame request(struct side from, int address, bool v6)
{
	const struct side target = dual_side(address);
	const struct side group = {{0x33, 0x33, 0xff, 0, 0, (uint8_t)address},
				   {},
				   {0xff, 2, [11] = 1, 0xff, 0, 0, (uint8_t)address}};
	struct frame frame = frame_ethernet(&from, &everyone, 0x0806);

	frame_arp(&frame, ARP_REQUEST, from.mac, from.ip4, (uint8_t[6]){}, target.ip4);
	if (v6) {
		frame = frame_ip(&from, &group, true, IPPROTO_ICMPV6);
		frame.bytes[frame.l3 + 7] = 255;
		frame_icmp(&frame, SOLICITATION, 0, 0, 0);
		frame_add(&frame, target.ip6, 16);
	}
	frame_done(&frame);
	return frame;
}

static inline struct frame syn(struct side from, struct side to, bool v6, uint16_t port)
{
	const struct tcp_fields fields = new_syn(port);
	struct frame frame = frame_ip(&from, &to, v6, IPPROTO_TCP);

	frame_tcp(&frame, &fields);
	frame_done(&frame);
	return frame;
}

static inline struct frame lease(const struct nic *nic, int address)
{
	return dhcp_frame(dual_side(ROUTER), using(nic, address), 5);
}

struct question {
	int address; /* 0: the frame is no question */
	bool is_probe, is_neutral;
	struct side from;
};

static inline struct question read_question(const struct frame *frame)
{
	const uint8_t *packet = frame->bytes + 14;
	struct question question = {};

	if (frame->bytes[13] == 0x06 && packet[7] == ARP_REQUEST) {
		memcpy(question.from.mac, packet + 8, 6);
		memcpy(question.from.ip4, packet + 14, 4);
		question.is_probe = packet[14] == 0;
		question.is_neutral = packet[14] == 192;
		if (memcmp(packet + 14, packet + 24, 4) != 0)
			question.address = packet[27];
	} else if (frame->bytes[13] == 0xdd && packet[40] == SOLICITATION) {
		question.is_probe = packet[8] == 0;
		question.address = packet[63];
		question.from = everyone;
		if (!question.is_probe) {
			memcpy(question.from.mac, frame->bytes + 6, 6);
			memcpy(question.from.ip6, packet + 8, 16);
		}
	}
	return question;
}

/* ---- The network ----------------------------------------------------------------------------- */

static inline bool crosses(const struct nic *nic, bool to_station, const struct frame *frame)
{
	if (nic->host == OUTSIDE)
		return true;
	on(nic->host);
	return device_passes(host->taps[nic->tap], to_station, frame);
}

/* Linux answers for an IPv4 address on each NIC, and for an IPv6 address only on its own. */
static inline bool holds_on(const struct nic *nic, const struct nic *holder, int address)
{
	return holder == nic || (holder && !is_ip6(address) && holder->station == nic->station);
}

static inline bool is_mac_of(int station, const uint8_t mac[6])
{
	EACH_NIC (nic)
		if (nic->station == station && memcmp(using(nic, 1).mac, mac, 6) == 0)
			return true;
	return false;
}

static inline bool is_for(const struct nic *nic, const struct frame *frame)
{
	return frame->bytes[0] & 1 || memcmp(frame->bytes, using(nic, 1).mac, 6) == 0;
}

static inline void transmit(const struct nic *from, struct frame frame);

static inline void receive(const struct nic *nic, const struct frame *frame)
{
	const struct station *station = &stations[nic->station];
	const struct question question = read_question(frame);
	const int address = question.address;
	const bool holds =
		holds_on(nic, firsts[address], address) || holds_on(nic, seconds[address], address);
	const bool proxies = station->proxy_arp && address == FORWARDED && !question.is_probe;

	if (holds && station->is_probing && question.is_probe &&
	    !CHECK(is_mac_of(nic->station, question.from.mac)))
		printf("# %s gives %d up\n", station->name, address);
	if (station->is_silent || (station->rp_filter && question.is_neutral))
		return;
	if (holds || proxies)
		transmit(nic, reply(using(nic, address), question.from, is_ip6(address)));
}

static inline void transmit(const struct nic *from, struct frame frame)
{
	if (!crosses(from, false, &frame))
		return;
	EACH_NIC (nic)
		if (nic != from && is_for(nic, &frame) && crosses(nic, true, &frame))
			receive(nic, &frame);
}

static inline void note_frame(const void *bytes, size_t nr)
{
	if (!CHECK(nr_sent < ARRAY_SIZE(sent)))
		return;
	sent[nr_sent] = (struct sent){.dfwd = self->pid};
	frame_add(&sent[nr_sent++].frame, bytes, nr);
}

/* dfwd asks the network from a NIC's MAC, and a VM from the MAC of its tap. */
static inline void deliver(const struct sent *one)
{
	const uint8_t *source = one->frame.bytes + 6;

	if (source[0] == 2) {
		transmit(&nics[source[5] - 1], one->frame);
		return;
	}
	EACH_NIC (nic)
		if (nic->host != OUTSIDE && hosts[nic->host].dfwd == one->dfwd &&
		    hosts[nic->host].taps[nic->tap] == source[5] && is_for(nic, &one->frame))
			receive(nic, &one->frame);
}

static inline void live(int ms)
{
	for (; ms > 0; ms -= 50) {
		poll(NULL, 0, 50);
		for (size_t i = 0; i < nr_sent; i++)
			deliver(&sent[i]);
		nr_sent = 0;
	}
}

static inline pid_t starts(const char *command)
{
	on(0);
	return spawn_words("dfwctl", command, PRINTED_FILE);
}

static inline bool succeeds(pid_t child)
{
	int status = -1;

	on(0);
	while (waitpid(child, &status, WNOHANG) == 0) {
		live(50);
		on(0);
	}
	read_printed(PRINTED_FILE);
	return status == 0;
}

/* Runs dfwctl on the first host while the network lives. Returns whether it succeeds. */
static inline bool runs(const char *command)
{
	return succeeds(starts(command));
}

static inline void set_carrier(const struct nic *nic, bool has_carrier)
{
	_cleanup_free_ char *name = host_text("tap%d", nic->tap);
	struct device *device;

	on(nic->host);
	device = kernel_device(name);
	device->down = !has_carrier;
	kernel_announce_device(device);
}

/* ---- The oracle ------------------------------------------------------------------------------ */

static inline const char *text_of(int address)
{
	static char text[32];

	snprintf(text, sizeof(text), is_ip6(address) ? "fd77::%x" : "10.77.0.%d", address);
	return text;
}

static inline struct side judge(int address)
{
	const int own = number_of_nic(JUDGE_NIC);

	return using(JUDGE_NIC, is_ip6(address) ? FIRST_IP6 + own : own);
}

/* Whether the judge takes a packet from the address for one of this guest. */
static inline bool has_tag(int address, int guest)
{
	const struct frame frame = syn(using(nics, address), judge(address), is_ip6(address),
				       (uint16_t)(7000 + guest));

	return crosses(JUDGE_NIC, true, &frame);
}

static inline bool is_reachable(const struct nic *nic, int address)
{
	const struct frame frame = syn(judge(address), using(nic, address), is_ip6(address), 80);

	return crosses(JUDGE_NIC, false, &frame) && crosses(nic, true, &frame);
}

static inline bool may_send(const struct nic *nic, int address)
{
	const struct frame frame = syn(using(nic, address), judge(address), is_ip6(address),
				       (uint16_t)(7000 + nic->station));

	return crosses(nic, false, &frame);
}

static inline bool belongs_to(int address, int station)
{
	bool holds = true;

	for (int guest = 0; guest < GUESTS; guest++)
		holds &= CHECK_EQ(has_tag(address, guest), guest == station);
	EACH_NIC (nic)
		if (nic->station == station && nic->host != OUTSIDE)
			holds &= CHECK(is_reachable(nic, address)) && CHECK(may_send(nic, address));
	return holds;
}

static inline void check_owners(void)
{
	for (int address = 1; address < 256; address++)
		if (firsts[address] && firsts[address] != JUDGE_NIC &&
		    !belongs_to(address, firsts[address]->station))
			printf("# %s is not %s's\n", text_of(address),
			       stations[firsts[address]->station].name);
}

/* ---- The guests ------------------------------------------------------------------------------ */

static inline void announce(const struct nic *nic, int address)
{
	transmit(nic, reply(using(nic, address), everyone, is_ip6(address)));
}

static inline void ask_router(const struct nic *nic, int address)
{
	transmit(nic, request(using(nic, address), ROUTER, is_ip6(address)));
}

static inline void wakes(int station)
{
	stations[station].is_silent = stations[station].is_probing = false;
	for (int address = 1; address < 256; address++) {
		if (firsts[address] && firsts[address]->station == station)
			announce(firsts[address], address);
		if (seconds[address] && seconds[address]->station == station) {
			announce(seconds[address], address);
			woken_ns[address] = monotonic_ns();
		}
	}
}

/* Applies the rules by which the judge tells the guests apart, and these. */
static inline bool applies_rules(const char *more)
{
	_cleanup_free_ char *text =
		host_text("default drop\n"
			  "allow from tag is=judge to tag kind=guest service tcp 80\n"
			  "allow from tag is=ada to tag is=judge service tcp 7000\n"
			  "allow from tag is=bob to tag is=judge service tcp 7001\n"
			  "allow from tag is=cyd to tag is=judge service tcp 7002\n"
			  "allow from tag is=dan to tag is=judge service tcp 7003\n"
			  "allow from tag is=eve to tag is=judge service tcp 7004\n%s\n",
			  more);

	on(0);
	return writes(POLICY_FILE, text) &&
	       or_show(runs("policy apply --force --wait 30 " POLICY_FILE), "policy apply");
}

static inline void add_guests(void)
{
	CHECK(applies_rules(""));
	EACH_NIC (nic) {
		const char *name = stations[nic->station].name;
		const int number = number_of_nic(nic);

		firsts[number] = firsts[FIRST_IP6 + number] = nic;
		if (nic->host == OUTSIDE)
			continue;
		on(nic->host);
		CHECK(say(ctl("vport add nic%d --vm %s --dev tap%d --mac 02:00:00:00:77:%02x --tag "
			      "is=%s,kind=guest",
			      number, name, nic->tap, number, name)));
	}
	live(4000);
	for (int station = 0; station <= JUDGE; station++)
		wakes(station);
	live(FAILOVER_MS);
}

#endif
