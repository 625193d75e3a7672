// SPDX-License-Identifier: GPL-2.0
/*
 * Holds address learning against the same network without dfw. Guests on three hosts and two
 * machines outside share a switch. A seed draws what they do: they take, lease, release and clone
 * addresses, fail over, reboot and pause.
 *
 * Where one station alone holds an address, it is reachable and has exactly its own VM's tags.
 * Where two do, the first keeps it, and `status` says so.
 *
 * Usage: world_addresses [SEED [STEPS]]
 */
#include "selftests/addresses/address_network.h"

#define ERROR_MS 30000 /* until a refusal makes `status` fail */

static const int floating[] = {100, 101, 102, 200, 201};
/* By address: when its present conflict has begun. */
static uint64_t cloned_ns[256];

/* ---- The oracle ------------------------------------------------------------------------------ */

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
