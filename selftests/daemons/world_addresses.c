// SPDX-License-Identifier: GPL-2.0
/*
 * Holds address learning against the same network without dfw. Guests on three hosts and two
 * machines outside share a switch. A seed draws what they do: they take, lease, release and clone
 * addresses, fail over, reboot and pause.
 *
 * Where one station alone holds an address, it is reachable and has exactly its own VM's tags.
 * Where two do, the first keeps it, and `status` says so.
 *
 * An address is written as its last byte. It is fd77::N from FIRST_IP6 on, and else 10.77.0.N.
 * Usage: world_addresses [SEED [STEPS]]
 */
#define TAPS 4
#include "common/base/clock.h"
#include "selftests/daemons/dfwd_cluster.h"
#include "selftests/daemons/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define FIRST_IP6   128
#define ROUTER	    254
#define FORWARDED   99 /* a stranger behind the guest with proxy ARP */
#define OUTSIDE	    (-1)
#define FAILOVER_MS 3000
#define CONFLICT_MS 7000  /* until a conflict is reported, or has ended */
#define BOOT_MS	    60000 /* how long an address lasts without a carrier */
#define ERROR_MS    30000 /* until a refusal makes `status` fail */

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

static const int floating[] = {100, 101, 102, 200, 201};
/* By address: the NIC that has taken it first, and that of a clone. */
static const struct nic *firsts[256], *seconds[256];
/* By address: when its present conflict has begun, and when its clone last woke. */
static uint64_t cloned_ns[256], woken_ns[256];

static struct sent {
	struct frame frame;
	pid_t dfwd;
} sent[2048];
static size_t nr_sent;

/* ---- Frames ---------------------------------------------------------------------------------- */

static const struct side everyone = {
	{255, 255, 255, 255, 255, 255}, {255, 255, 255, 255}, {0xff, 2, [15] = 1}};

static int number_of_nic(const struct nic *nic)
{
	return (int)(nic - nics) + 1;
}

static bool is_ip6(int address)
{
	return address >= FIRST_IP6;
}

static struct side using(const struct nic *nic, int address)
{
	struct side side = dual_side(address);

	memcpy(side.mac, dual_side(number_of_nic(nic)).mac, sizeof(side.mac));
	return side;
}

static struct frame reply(struct side from, struct side to, bool v6)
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

static struct frame request(struct side from, int address, bool v6)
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

static struct frame syn(struct side from, struct side to, bool v6, uint16_t port)
{
	const struct tcp_fields fields = new_syn(port);
	struct frame frame = frame_ip(&from, &to, v6, IPPROTO_TCP);

	frame_tcp(&frame, &fields);
	frame_done(&frame);
	return frame;
}

static struct frame lease(const struct nic *nic, int address)
{
	const struct side server = dual_side(ROUTER), client = using(nic, address);
	struct frame frame = frame_ip(&server, &client, false, IPPROTO_UDP);
	uint8_t *bootp;

	frame_udp(&frame, 67, 68, 0);
	bootp = frame_add(&frame, NULL, 300);
	memcpy(bootp, (uint8_t[]){2, 1, 6}, 3);
	memcpy(bootp + 16, client.ip4, 4);
	memcpy(bootp + 28, client.mac, 6);
	memcpy(bootp + 236, (uint8_t[]){0x63, 0x82, 0x53, 0x63, 53, 1, 5, 255}, 8);
	frame_done(&frame);
	return frame;
}

struct question {
	int address; /* 0: the frame is no question */
	bool is_probe, is_neutral;
	struct side from;
};

static struct question read_question(const struct frame *frame)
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

static bool crosses(const struct nic *nic, bool to_station, const struct frame *frame)
{
	if (nic->host == OUTSIDE)
		return true;
	on(nic->host);
	return device_passes(host->taps[nic->tap], to_station, frame);
}

/* Linux answers for an IPv4 address on each NIC, and for an IPv6 address only on its own. */
static bool holds_on(const struct nic *nic, const struct nic *holder, int address)
{
	return holder == nic || (holder && !is_ip6(address) && holder->station == nic->station);
}

static bool is_mac_of(int station, const uint8_t mac[6])
{
	EACH_NIC (nic)
		if (nic->station == station && memcmp(using(nic, 1).mac, mac, 6) == 0)
			return true;
	return false;
}

static bool is_for(const struct nic *nic, const struct frame *frame)
{
	return frame->bytes[0] & 1 || memcmp(frame->bytes, using(nic, 1).mac, 6) == 0;
}

static void transmit(const struct nic *from, struct frame frame);

static void receive(const struct nic *nic, const struct frame *frame)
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

static void transmit(const struct nic *from, struct frame frame)
{
	if (!crosses(from, false, &frame))
		return;
	EACH_NIC (nic)
		if (nic != from && is_for(nic, &frame) && crosses(nic, true, &frame))
			receive(nic, &frame);
}

static void note_frame(const void *bytes, size_t nr)
{
	if (!CHECK(nr_sent < ARRAY_SIZE(sent)))
		return;
	sent[nr_sent] = (struct sent){.dfwd = self->pid};
	frame_add(&sent[nr_sent++].frame, bytes, nr);
}

/* dfwd asks the network from a NIC's MAC, and a VM from the MAC of its tap. */
static void deliver(const struct sent *one)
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

static void live(int ms)
{
	for (; ms > 0; ms -= 50) {
		poll(NULL, 0, 50);
		for (size_t i = 0; i < nr_sent; i++)
			deliver(&sent[i]);
		nr_sent = 0;
	}
}

static pid_t starts(const char *command)
{
	on(0);
	return spawn_words("dfwctl", command, PRINTED_FILE);
}

static bool succeeds(pid_t child)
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
static bool runs(const char *command)
{
	return succeeds(starts(command));
}

static void set_carrier(const struct nic *nic, bool has_carrier)
{
	_cleanup_free_ char *name = host_text("tap%d", nic->tap);
	struct device *device;

	on(nic->host);
	device = kernel_device(name);
	device->down = !has_carrier;
	kernel_announce_device(device);
}

/* ---- The oracle ------------------------------------------------------------------------------ */

static const char *text_of(int address)
{
	static char text[32];

	snprintf(text, sizeof(text), is_ip6(address) ? "fd77::%x" : "10.77.0.%d", address);
	return text;
}

static struct side judge(int address)
{
	const int own = number_of_nic(JUDGE_NIC);

	return using(JUDGE_NIC, is_ip6(address) ? FIRST_IP6 + own : own);
}

/* Whether the judge takes a packet from the address for one of this guest. */
static bool has_tag(int address, int guest)
{
	const struct frame frame = syn(using(nics, address), judge(address), is_ip6(address),
				       (uint16_t)(7000 + guest));

	return crosses(JUDGE_NIC, true, &frame);
}

static bool is_reachable(const struct nic *nic, int address)
{
	const struct frame frame = syn(judge(address), using(nic, address), is_ip6(address), 80);

	return crosses(JUDGE_NIC, false, &frame) && crosses(nic, true, &frame);
}

static bool may_send(const struct nic *nic, int address)
{
	const struct frame frame = syn(using(nic, address), judge(address), is_ip6(address),
				       (uint16_t)(7000 + nic->station));

	return crosses(nic, false, &frame);
}

static bool belongs_to(int address, int station)
{
	bool holds = true;

	for (int guest = 0; guest < GUESTS; guest++)
		holds &= CHECK_EQ(has_tag(address, guest), guest == station);
	EACH_NIC (nic)
		if (nic->station == station && nic->host != OUTSIDE)
			holds &= CHECK(is_reachable(nic, address)) && CHECK(may_send(nic, address));
	return holds;
}

static void check_owners(void)
{
	for (int address = 1; address < 256; address++)
		if (firsts[address] && firsts[address] != JUDGE_NIC &&
		    !belongs_to(address, firsts[address]->station))
			printf("# %s is not %s's\n", text_of(address),
			       stations[firsts[address]->station].name);
}

static uint64_t ms_since(uint64_t then_ns)
{
	return (monotonic_ns() - then_ns) / 1000000;
}

static void check_status(void)
{
	const bool is_green = runs("status");
	bool must_fail = false, may_fail = false;

	for (size_t i = 0; i < ARRAY_SIZE(floating); i++) {
		const int address = floating[i];
		const struct nic *both[] = {firsts[address], seconds[address]};
		const uint64_t since_ns = MAX(cloned_ns[address], woken_ns[address]);

		/* A machine outside has the VM's tags, and a refused VM has no network. */
		must_fail |= both[1] && (both[1]->host == OUTSIDE ||
					 ms_since(since_ns) > ERROR_MS + CONFLICT_MS);
		may_fail |= both[1] && ms_since(cloned_ns[address]) >= ERROR_MS;
		CHECK(or_show(has_words(printed, text_of(address)) == (both[1] != NULL),
			      text_of(address)));
		for (size_t k = 0; both[1] && k < ARRAY_SIZE(both); k++)
			if (both[k]->host != OUTSIDE)
				CHECK(or_show(has_words(printed, stations[both[k]->station].name),
					      "status"));
	}
	CHECK(or_show(is_green ? !must_fail : must_fail || may_fail, "status"));
}

/* ---- Steps ----------------------------------------------------------------------------------- */

static void announce(const struct nic *nic, int address)
{
	transmit(nic, reply(using(nic, address), everyone, is_ip6(address)));
}

static void ask_router(const struct nic *nic, int address)
{
	transmit(nic, request(using(nic, address), ROUTER, is_ip6(address)));
}

static void tell(const struct nic *nic, const char *what, int address)
{
	printf("# %s (NIC %d) %s %s\n", stations[nic->station].name, number_of_nic(nic), what,
	       text_of(address));
}

/* Draws a NIC of another station than that of `other`, and not two machines outside. */
static const struct nic *draw_nic(const struct nic *other)
{
	for (;;) {
		const struct nic *nic = &nics[world_below(ARRAY_SIZE(nics) - 1)];

		if (!other || (nic->station != other->station &&
			       (nic->host != OUTSIDE || other->host != OUTSIDE)))
			return nic;
	}
}

/* The address may have been another station's, which has released it without a word. */
static void takes(int address)
{
	const struct nic *nic = draw_nic(NULL);

	switch (world_below(3)) {
	case 0:
		tell(nic, "leases", address);
		if (!is_ip6(address)) {
			const struct frame frame = lease(nic, address);

			CHECK(crosses(nic, true, &frame));
		}
		firsts[address] = nic;
		announce(nic, address);
		break;
	case 1:
		tell(nic, "uses", address);
		firsts[address] = nic;
		ask_router(nic, address);
		break;
	default:
		tell(nic, "is called at", address);
		firsts[address] = nic;
		transmit(JUDGE_NIC, request(judge(address), address, is_ip6(address)));
	}
	live(FAILOVER_MS);
}

static void releases(int address)
{
	const bool had_conflict = seconds[address];

	if (had_conflict && world_below(2)) {
		tell(seconds[address], "releases its copy of", address);
	} else {
		tell(firsts[address], "releases", address);
		firsts[address] = seconds[address];
	}
	seconds[address] = NULL;
	live(had_conflict ? CONFLICT_MS : 500);
}

static void is_cloned(int address)
{
	seconds[address] = draw_nic(firsts[address]);
	cloned_ns[address] = monotonic_ns();
	tell(seconds[address], "clones", address);
	announce(seconds[address], address);
	live(CONFLICT_MS);
}

/* The previous master may give the address up a moment late. */
static void fails_over(int address)
{
	const struct nic *next = draw_nic(firsts[address]);
	const int late_ms = (int)world_below(3) * 300;

	tell(next, late_ms ? "takes over, early," : "takes over", address);
	seconds[address] = next;
	if (!late_ms)
		firsts[address] = NULL;
	announce(next, address);
	live(late_ms);
	firsts[address] = next;
	seconds[address] = NULL;
	live(FAILOVER_MS);
}

static void wakes(int station)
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

/* Only a machine outside, which nothing stops, gets an address from a VM that is silent. */
static void rests(int address)
{
	const int guest = (int)world_below(GUESTS);

	stations[guest].is_silent = true;
	live(500); /* no guest probes for an address that it has just answered for */
	stations[guest].is_probing = world_below(2);
	printf("# %s %s\n", stations[guest].name,
	       stations[guest].is_probing ? "reboots" : "pauses");
	transmit(JUDGE_NIC, request(judge(address), address, is_ip6(address)));
	live(FAILOVER_MS);
	for (size_t i = 0; i < ARRAY_SIZE(floating); i++) {
		const struct nic *first = firsts[floating[i]], *second = seconds[floating[i]];

		if (second && second->host == OUTSIDE && first->station == guest) {
			firsts[floating[i]] = second;
			seconds[floating[i]] = first;
		}
	}
	check_owners();
	live(2000 + (int)world_below(4000));
	check_owners();
	wakes(guest);
	live(CONFLICT_MS);
}

static void take_step(void)
{
	const int address = floating[world_below(ARRAY_SIZE(floating))];
	const uint32_t choice = world_below(8);

	if (!firsts[address])
		takes(address);
	else if (choice < 2)
		rests(address);
	else if (choice < 4 || seconds[address])
		releases(address);
	else if (choice < 6)
		is_cloned(address);
	else
		fails_over(address);
}

/* ---- The tests ------------------------------------------------------------------------------- */

static void add_guests(void)
{
	on(0);
	CHECK(writes(POLICY_FILE, "default drop\n"
				  "allow from tag is=judge to tag kind=guest service tcp 80\n"
				  "allow from tag is=ada to tag is=judge service tcp 7000\n"
				  "allow from tag is=bob to tag is=judge service tcp 7001\n"
				  "allow from tag is=cyd to tag is=judge service tcp 7002\n"
				  "allow from tag is=dan to tag is=judge service tcp 7003\n"
				  "allow from tag is=eve to tag is=judge service tcp 7004\n"));
	CHECK(does("policy apply --force --wait 30 " POLICY_FILE));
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

static void test_cases(void)
{
	TEST("a VM's first moment of learning is not logged as spoofing")
	{
		CHECK(runs("drops --all --last 500"));
		CHECK(or_show(has_words(printed, "address-pending"), "drops"));
		CHECK(or_show(!has_words(printed, "spoof"), "drops"));
		CHECK(runs("stats nic1"));
		CHECK(or_show(has_words(printed, "address-pending"), "stats"));
		CHECK(or_show(!has_words(printed, "spoof"), "stats"));
	}
	TEST("...but a single forged packet is")
	{
		announce(&nics[2], 8);
		CHECK(!may_send(&nics[2], 77));
		live(FAILOVER_MS);
		CHECK(runs("drops --vport nic3"));
		CHECK(or_show(has_words(printed, "10.77.0.8*arp-spoof*10.77.0.77*source-address"),
			      "drops"));
	}
	TEST("`watch` tells learning from spoofing, too")
	{
		const pid_t watcher = starts("watch --host h1 --seconds 5");

		live(1500);
		firsts[40] = &nics[3];
		announce(&nics[3], 40);
		live(1000);
		CHECK(!may_send(&nics[4], 78));
		CHECK(succeeds(watcher));
		CHECK(or_show(has_words(printed, "nic4*address-pending*nic5*source-address"),
			      "watch"));
		CHECK(or_show(!has_words(printed, "spoof"), "watch"));
	}
	TEST("a VM may use the address that one NIC is given on its other NIC, and no other VM may")
	{
		CHECK(runs("vport set nic2 --learn --ip +10.77.0.60 --ip +fd77::a0"));
		firsts[60] = firsts[160] = &nics[1];
		live(FAILOVER_MS);
		CHECK(belongs_to(60, 0) && belongs_to(160, 0));
		CHECK(!may_send(&nics[2], 60) && !may_send(&nics[2], 160));
	}
	TEST("...but not while that NIC alone is quarantined")
	{
		CHECK(or_show(runs("quarantine nic2 --nic"), "quarantine"));
		CHECK(may_send(&nics[0], 1));
		CHECK(!may_send(&nics[0], 60) && !may_send(&nics[0], 2));
		CHECK(runs("unquarantine nic2 --nic"));
		CHECK(may_send(&nics[0], 60) && may_send(&nics[0], 2));
	}
	TEST("traffic moves no address between the NICs of a VM")
	{
		const struct frame frame = request(using(&nics[0], 2), ROUTER, false);

		CHECK(crosses(&nics[0], false, &frame));
		live(FAILOVER_MS);
		CHECK(runs("vport show nic2") && has_words(printed, "10.77.0.2"));
		CHECK(!may_send(&nics[2], 2));
	}
	TEST("an address that only listens is learned when a VM of any host calls it")
	{
		static const int addresses[] = {50, 51, 150};
		const struct nic *const servers[] = {&nics[6], &nics[2], &nics[3]};

		for (size_t i = 0; i < ARRAY_SIZE(addresses); i++) {
			firsts[addresses[i]] = servers[i];
			CHECK(!is_reachable(servers[i], addresses[i]));
			live(FAILOVER_MS);
		}
		check_owners();
	}
	TEST("what a VM forwards, and answers by proxy, is not its own")
	{
		CHECK(!may_send(&nics[3], FORWARDED));
		transmit(JUDGE_NIC, request(judge(FORWARDED), FORWARDED, false));
		live(FAILOVER_MS);
		CHECK(belongs_to(FORWARDED, OUTSIDE));
	}
	TEST("`status` names both VMs of a conflict, and `drops` the holder")
	{
		firsts[100] = &nics[0];
		announce(&nics[0], 100);
		live(FAILOVER_MS);
		seconds[100] = &nics[6];
		cloned_ns[100] = monotonic_ns();
		announce(&nics[6], 100);
		live(CONFLICT_MS);
		CHECK(runs("status"));
		CHECK(or_show(has_words(printed,
					"VM eve is refused 10.77.0.100, which belongs to VM "
					"ada on host h0*vport set nic1 --forget"),
			      "status"));
		CHECK(runs("drops --vport nic7 --verbose"));
		CHECK(or_show(has_words(printed, "10.77.0.100 of nic1*arp-spoof*belongs to nic1"),
			      "drops"));
	}
	TEST("so does the check-up that the console shows")
	{
		runs("-j doctor");
		CHECK(or_show(has_words(printed,
					"address-refused*VM eve is refused 10.77.0.100, which "
					"belongs to VM ada*vport set nic1 --forget"),
			      "doctor"));
	}
	TEST("a conflict that lasts makes `status` fail")
	{
		live(ERROR_MS);
		CHECK(!runs("status"));
		CHECK(or_show(has_words(printed, "address-conflict*VM eve is refused"), "status"));
	}
	TEST("a quiet clone gains nothing if its dfwd restarts while the holder reboots")
	{
		stations[0].is_silent = true;
		on(nics[6].host);
		CHECK(dfwd_restarts());
		cloned_ns[100] = monotonic_ns();
		live(CONFLICT_MS);
		transmit(JUDGE_NIC, request(judge(100), 100, false));
		live(FAILOVER_MS);
		check_owners();
		check_status();
		wakes(0);
		live(FAILOVER_MS);
	}
	TEST("nor does a clone that then uses the address on its other NIC")
	{
		firsts[200] = &nics[0];
		announce(&nics[0], 200);
		live(FAILOVER_MS);
		seconds[200] = &nics[4];
		cloned_ns[200] = monotonic_ns();
		announce(&nics[4], 200);
		live(CONFLICT_MS);
		stations[0].is_silent = true;
		announce(&nics[5], 200);
		live(FAILOVER_MS);
		check_owners();
		wakes(0);
		live(FAILOVER_MS);
	}
}

static void test_carrier(void)
{
	const struct nic *const cyd = &nics[3];

	TEST("a VM without a carrier keeps its addresses for as long as a reboot")
	{
		stations[cyd->station].is_silent = true;
		set_carrier(cyd, false);
		live(CONFLICT_MS);
		runs("status");
		CHECK(or_show(!has_words(printed, "address-unwatched"), "status"));
		CHECK(has_tag(4, cyd->station));
		live(BOOT_MS);
		CHECK(!has_tag(4, cyd->station));
		set_carrier(cyd, true);
		wakes(cyd->station);
		live(CONFLICT_MS);
		CHECK(has_tag(4, cyd->station));
	}
	TEST("if no other vport listens meanwhile, `status` says so")
	{
		stations[cyd->station].is_silent = true;
		set_carrier(cyd, false);
		stations[nics[4].station].is_silent = true;
		set_carrier(&nics[4], false);
		set_carrier(&nics[5], false);
		live(CONFLICT_MS);
		runs("status");
		CHECK(or_show(has_words(printed, "address-unwatched*nic4*10.77.0.4;"), "status"));
		CHECK(has_tag(4, cyd->station));
		live(BOOT_MS);
		CHECK(!has_tag(4, cyd->station));
	}
	TEST("the VMs get them again when their links are back")
	{
		for (const struct nic *nic = cyd; nic <= &nics[5]; nic++)
			set_carrier(nic, true);
		wakes(cyd->station);
		wakes(nics[4].station);
		live(CONFLICT_MS);
		check_owners();
		check_status();
	}
}

int main(int argc, char **argv)
{
	const int nr_steps = argc > 2 ? atoi(argv[2]) : 30;

	world_sends_frame = note_frame;
	TEST("guests on three hosts have the addresses that they announce")
	{
		CHECK(say(make_cluster()));
		add_guests();
		check_owners();
		check_status();
	}
	test_carrier();
	test_cases();
	TEST("each address is its only holder's, or else `status` names the conflict")
	{
		for (int step = 0; step < nr_steps && !check_state.failed; step++) {
			take_step();
			check_owners();
			check_status();
		}
	}
	return cluster_end();
}
