// SPDX-License-Identifier: GPL-2.0
/*
 * Checks that nobody gains rights by taking an address: neither a VM by a privileged one, nor a
 * stranger by that of a VM without a carrier. And that a service address leaves a master which
 * cannot give it up.
 */
#include "selftests/addresses/address_network.h"

enum { ADA, BOB, CYD, DAN, EVE };

static const struct nic *const ada = &nics[0], *const ada2 = &nics[1], *const bob = &nics[2];
static const struct nic *const cyd = &nics[3], *const eve = &nics[6], *const laptop = &nics[7];

#define RULES                                                            \
	"group listed { }\n"                                             \
	"group unused { 10.77.0.24 }\n"                                  \
	"group inner { 10.77.0.22, fd77::96 }\n"                         \
	"group outer { inner, 10.77.0.32/28, not 10.77.0.33 }\n"         \
	"allow from 10.77.0.21, fd77::97, outer, listed service tcp 1\n" \
	"allow to 10.77.0.25, 10.77.0.28 service tcp 2\n"                \
	"allow to fd77::98, fd77::99 service tcp 2\n"                    \
	"drop from not 10.77.0.26 service tcp 3\n"                       \
	"drop from 10.77.0.27 service tcp 4\n"

static bool does_on(const struct nic *nic, const char *words)
{
	on(nic->host);
	return say(ctl("%s", words));
}

static bool status_says(bool is_green, const char *words)
{
	const bool has_passed = runs("status");

	return or_show(has_passed == is_green && has_words(printed, words), "status");
}

static bool status_lacks(const char *words)
{
	const bool has_passed = runs("status");

	return or_show(has_passed && !has_words(printed, words), "status");
}

/* The VM configures the address, and announces it. Returns whether it may then use it. */
static bool takes(const struct nic *nic, int address)
{
	firsts[address] = nic;
	announce(nic, address);
	live(FAILOVER_MS);
	return may_send(nic, address);
}

static bool takes_briefly(const struct nic *nic, int address)
{
	const bool may_use = takes(nic, address);

	firsts[address] = NULL;
	return may_use;
}

static void add_option(struct frame *frame, uint16_t code, uint16_t bytes)
{
	frame_add(frame, (uint16_t[]){htons(code), htons(bytes)}, 4);
}

/* Builds a DHCPv6 Advertise (2) or Reply (7) that has the address with this valid lifetime. */
static struct frame lease6(const struct nic *nic, int address, uint8_t type, uint32_t valid)
{
	const struct side server = dual_side(ROUTER);
	const struct side client = using(nic, FIRST_IP6 + number_of_nic(nic));
	struct frame frame = frame_ip(&server, &client, true, IPPROTO_UDP);

	frame_udp(&frame, 547, 546, 0);
	frame_add(&frame, (uint8_t[]){type, 1, 2, 3}, 4);
	add_option(&frame, 1, 10);
	frame_add(&frame, NULL, 10);
	add_option(&frame, 3, 40);
	frame_add(&frame, NULL, 12);
	add_option(&frame, 5, 24);
	frame_add(&frame, dual_side(address).ip6, 16);
	frame_add(&frame, (uint32_t[]){htonl(valid), htonl(valid)}, 8);
	frame_done(&frame);
	return frame;
}

static bool receives(const struct nic *nic, struct frame frame)
{
	return crosses(nic, true, &frame);
}

static bool restarts(const struct nic *nic)
{
	on(nic->host);
	return dfwd_restarts();
}

/* ---- Privileged addresses -------------------------------------------------------------------- */

static void test_refusals(void)
{
	TEST("a VM gets no address that a rule names in its favour, however it is named")
	{
		static const int named[] = {21, 22, 23, 25, 26, 150, 151};

		CHECK(applies_rules(RULES) && runs("group add listed 10.77.0.23 10.77.0.48/29"));
		for (size_t i = 0; i < ARRAY_SIZE(named); i++)
			if (!CHECK(!takes_briefly(cyd, named[i])))
				printf("# it has got %s\n", text_of(named[i]));
	}
	TEST("nor one in a prefix that leaves out other addresses of its subnet")
	{
		CHECK(!takes_briefly(cyd, 49) && !takes(cyd, 34));
		live(CONFLICT_MS);
		CHECK(status_says(true, "VM cyd is refused 10.77.0.34*more than to the others*"
					"dfwctl vport set cyd --allow-ip +10.77.0.34"));
		firsts[34] = NULL;
	}
	TEST("...but one in its whole subnet, also if that is named in parts")
	{
		CHECK(applies_rules(RULES "allow from 10.77.0.0/24, fd77::/64 service tcp 5\n"
					  "allow from 10.77.0.1-10.77.0.110 service tcp 6\n"));
		CHECK(takes_briefly(cyd, 110) && takes_briefly(cyd, 170) && applies_rules(RULES));
	}
	TEST("...and one in an unused group or in a denial")
	{
		static const int others[] = {24, 27};

		for (size_t i = 0; i < ARRAY_SIZE(others); i++)
			if (!CHECK(takes_briefly(cyd, others[i])))
				printf("# it is refused %s\n", text_of(others[i]));
		CHECK(does_on(cyd, "vport set nic4 --forget all"));
		wakes(CYD);
		live(CONFLICT_MS);
	}
	TEST("nor a management address, also within a prefix")
	{
		CHECK(runs("group add dfw-management 10.77.0.60 10.77.0.64/29 fd77::a0"));
		CHECK(!takes_briefly(eve, 60) && !takes_briefly(eve, 66));
		CHECK(!takes_briefly(eve, 160));
	}
	TEST("`status` names the command that grants it")
	{
		CHECK(!takes(bob, 21));
		live(CONFLICT_MS);
		CHECK(status_says(true,
				  "VM bob is refused 10.77.0.21, an address that a rule names*"
				  "dfwctl vport set bob --allow-ip +10.77.0.21"));
		CHECK(runs("vport set bob --allow-ip +10.77.0.21"));
		live(FAILOVER_MS);
		CHECK(belongs_to(21, BOB) && belongs_to(3, BOB) && status_lacks("10.77.0.21"));
	}
	TEST("the VM goes on learning, and the address is no stranger's while the VM is silent")
	{
		CHECK(takes_briefly(bob, 171));
		stations[BOB].is_silent = true;
		CHECK(!takes(cyd, 21));
		firsts[21] = bob;
		wakes(BOB);
	}
	TEST("a grant holds for all NICs of a VM, also for a reserved address, in any spelling")
	{
		CHECK(applies_rules(RULES "group dfw-reserved { 10.77.0.75 }\n"));
		CHECK(!takes_briefly(ada2, 75));
		CHECK(runs("vport set ada --allow-ip +10.77.0.75 --allow-ip +FD77:0::97"));
		CHECK(runs("vport set ada --allow-ip -fd77::97") && !takes_briefly(ada2, 151));
		CHECK(takes_briefly(ada2, 75) && !runs("vport set ada --allow-ip 10.77.0.32/28"));
		CHECK(runs("vport set ada --allow-ip -10.77.0.75"));
		CHECK(runs("vport set nic1 --forget 10.77.0.75"));
		CHECK(!takes_briefly(ada2, 75) && applies_rules(RULES));
		live(CONFLICT_MS);
	}
	TEST("a probe from before the rule does not let the first packet pass")
	{
		struct side prober = {};

		memcpy(prober.mac, using(eve, 1).mac, sizeof(prober.mac));
		transmit(eve, request(prober, 72, false));
		live(20000);
		CHECK(runs("group add listed 10.77.0.72"));
		CHECK(!may_send(eve, 72));
	}
	TEST("in a separate network, the rules of another network's vports do not count")
	{
		CHECK(applies_rules(RULES "allow from 10.77.0.80 applied-to tag is=ada\n"
					  "allow from 10.77.0.81 applied-to tag is=eve\n"));
		CHECK(does_on(eve, "vport set nic7 --network blue"));
		takes_briefly(eve, 80);
		takes_briefly(eve, 81);
		CHECK(does_on(eve, "-j vport show nic7"));
		read_printed("/etc/dfw/said");
		CHECK(has_words(printed, "10.77.0.80") && !has_words(printed, "10.77.0.81"));
		CHECK(does_on(eve, "vport set nic7 --network default") && applies_rules(RULES));
		wakes(EVE);
		live(CONFLICT_MS);
	}
}

static void test_leases(void)
{
	TEST("a lease of DHCP or DHCPv6 counts")
	{
		CHECK(receives(cyd, lease(cyd, 22)) && receives(cyd, lease6(cyd, 150, 7, 3600)));
		CHECK(takes(cyd, 22) && takes(cyd, 150));
		CHECK(belongs_to(22, CYD) && belongs_to(150, CYD) && status_lacks("address-"));
	}
	TEST("...but neither an offer, nor the end of a lease")
	{
		CHECK(receives(cyd, lease6(cyd, 151, 2, 3600)));
		CHECK(receives(cyd, lease6(cyd, 151, 7, 0)));
		CHECK(!takes_briefly(cyd, 151));
	}
	TEST("a lease counts although dfwd was stopped")
	{
		on(cyd->host);
		dfwd_end(SIGTERM);
		CHECK(receives(cyd, lease(cyd, 23)) && dfwd_start());
		CHECK(takes(cyd, 23));
	}
	TEST("such an address outlasts a long pause, after which its use would not bring it back")
	{
		CHECK(applies_rules(RULES "profile default { learned-seconds 8 }"));
		stations[CYD].is_silent = true;
		live(15000);
		CHECK(may_send(cyd, 22) && !may_send(cyd, 4));
		wakes(CYD);
		live(CONFLICT_MS);
	}
	TEST("...but ends when the VM runs without it")
	{
		firsts[23] = NULL;
		live(20000);
		CHECK(!may_send(cyd, 23) && may_send(cyd, 22) && applies_rules(RULES));
	}
}

/* Gives eve a new vport while it runs. */
static bool adopts_eve(void)
{
	CHECK(does_on(eve, "vport del nic7"));
	live(FAILOVER_MS);
	on(eve->host);
	kernel_device("tap3")->received = 9;
	return does_on(eve, "vport add nic7 --vm eve --dev tap3 --mac 02:00:00:00:77:07 --tag "
			    "is=eve,kind=guest");
}

static void test_running_vms(void)
{
	TEST("a running VM keeps what it had when it got its vport, although it is silent")
	{
		firsts[25] = firsts[152] = firsts[67] = eve;
		CHECK(adopts_eve());
		live(FAILOVER_MS);
		CHECK(belongs_to(25, EVE) && belongs_to(152, EVE) && may_send(eve, 67));
		CHECK(restarts(eve) && status_says(false, "eve has 10.77.0.25 beside another"));
		CHECK(!has_words(printed, "by using it"));
		firsts[25] = firsts[152] = firsts[67] = NULL;
	}
	TEST("...but gets none that it takes afterwards, not even as its first")
	{
		CHECK(adopts_eve());
		live(1000);
		CHECK(!takes_briefly(eve, 60) && !takes_briefly(eve, 153));
	}
	TEST("its first address counts if a rule names it only later")
	{
		CHECK(runs("group add listed 10.77.0.7 10.77.0.73"));
		CHECK(takes(eve, 7) && !takes_briefly(eve, 73));
		wakes(EVE);
	}
	TEST("a restart of dfwd gives no second chance")
	{
		firsts[60] = eve;
		CHECK(restarts(eve));
		CHECK(!takes_briefly(eve, 60));
		live(CONFLICT_MS);
	}
}

static void test_later_rules(void)
{
	TEST("a VM keeps an address that a rule names later, and `status` asks for a decision")
	{
		CHECK(applies_rules(RULES));
		CHECK(takes(cyd, 90) && runs("group add listed 10.77.0.90"));
		CHECK(restarts(cyd));
		live(CONFLICT_MS);
		CHECK(belongs_to(90, CYD));
		CHECK(status_says(false, "VM cyd has learned 10.77.0.90 by using it*cyd --allow-ip "
					 "+10.77.0.90*nic4 --forget 10.77.0.90"));
		CHECK(!has_words(printed, "10.77.0.22"));
	}
	TEST("it fails if that is a management address")
	{
		CHECK(runs("group add dfw-management 10.77.0.90"));
		live(FAILOVER_MS);
		CHECK(status_says(false, "10.77.0.90 by using it, and it is now a management"));
	}
	TEST("the renewal of a lease settles that, as after an upgrade")
	{
		CHECK(receives(cyd, lease(cyd, 90)));
		live(FAILOVER_MS);
		CHECK(status_lacks("10.77.0.90"));
	}
	TEST("an address that is taken away does not come back")
	{
		CHECK(does_on(cyd, "vport set nic4 --forget 10.77.0.90"));
		CHECK(!takes_briefly(cyd, 90));
		live(CONFLICT_MS);
	}
	TEST("a new address waits for the other hosts also if dfwd crashes meanwhile")
	{
		CHECK(applies_rules(RULES "drop from tag is=cyd service tcp 9\n"));
		live(CONFLICT_MS);
		firsts[91] = cyd;
		announce(cyd, 91);
		live(600);
		CHECK(restarts(cyd));
		live(1000);
		CHECK(!may_send(cyd, 91) && may_send(cyd, 4));
		live(FAILOVER_MS);
		CHECK(belongs_to(91, CYD) && applies_rules(RULES));
	}
	TEST("what vouches for an address migrates with it")
	{
		const struct nic solo = {.host = 2, .tap = 4};

		CHECK(does_on(&solo,
			      "vport add solo --dev tap4 --mac 02:00:00:00:77:08 --tag is=eve"));
		live(FAILOVER_MS);
		CHECK(receives(&solo, lease(laptop, 28)));
		live(FAILOVER_MS);
		CHECK(does_on(&solo, "migrate prepare solo --to h0 --wait 20"));
		kernel_remove_device(host->taps[solo.tap]);
		CHECK(does_on(&solo, "migrate start solo") && runs("migrate activate solo"));
		live(CONFLICT_MS);
		CHECK(has_tag(28, EVE) && status_lacks("10.77.0.28"));
	}
}

/* ---- Carriers -------------------------------------------------------------------------------- */

static void unplug_station(const struct nic *nic)
{
	stations[nic->station].is_silent = true;
	set_carrier(nic, false);
}

static void replug_station(const struct nic *nic)
{
	set_carrier(nic, true);
	wakes(nic->station);
	live(FAILOVER_MS);
}

static void test_carrier(void)
{
	TEST("a short loss of the carrier changes nothing")
	{
		unplug_station(bob);
		live(1500);
		CHECK(has_tag(3, BOB));
	}
	TEST("within three seconds its addresses lose the VM's tags")
	{
		live(1500);
		CHECK(!has_tag(3, BOB) && !has_tag(FIRST_IP6 + 3, BOB));
		CHECK(runs("-j vport show nic3") && has_words(printed, "no_carrier"));
	}
	TEST("a restart of dfwd does not bring them back")
	{
		CHECK(restarts(bob));
		for (int i = 0; i < 10; i++) {
			live(500);
			CHECK(!has_tag(3, BOB));
		}
	}
	TEST("the carrier does, without a word of the VM")
	{
		set_carrier(bob, true);
		live(1000);
		CHECK(has_tag(3, BOB));
		wakes(BOB);
	}
	TEST("after a minute the learned ones end, unless they are privileged")
	{
		unplug_station(bob);
		live(BOOT_MS + CONFLICT_MS);
		CHECK(!has_tag(21, BOB) && runs("-j vport show nic3"));
		CHECK(has_words(printed, "10.77.0.21") && !has_words(printed, "10.77.0.3\""));
		replug_station(bob);
		CHECK(belongs_to(21, BOB) && belongs_to(3, BOB));
	}
	TEST("a given address loses them too, also on the VM's own host")
	{
		CHECK(does_on(eve, "vport set nic7 --pin") && has_tag(7, EVE));
		unplug_station(eve);
		live(FAILOVER_MS);
		CHECK(!has_tag(7, EVE));
		replug_station(eve);
		CHECK(has_tag(7, EVE) && does_on(eve, "vport set nic7 --learn"));
	}
	TEST("a second NIC does not keep the tags, although Linux would answer there")
	{
		set_carrier(ada, false);
		live(FAILOVER_MS);
		CHECK(!has_tag(1, ADA) && has_tag(2, ADA));
	}
	TEST("...unless the VM goes on with the address there, as with a bond, and only so long")
	{
		announce(ada2, 1);
		live(1500);
		CHECK(has_tag(1, ADA));
		live(CONFLICT_MS);
		CHECK(has_tag(1, ADA));
		firsts[1] = NULL;
		live(4000);
		CHECK(!has_tag(1, ADA));
		firsts[1] = ada;
		replug_station(ada);
	}
}

/* ---- Service addresses ----------------------------------------------------------------------- */

/* A standby takes the address, while the master keeps it if `stays`. */
static void takes_over(const struct nic *standby, int address, bool stays)
{
	seconds[address] = stays ? firsts[address] : NULL;
	takes(standby, address);
}

static bool answers_for(const struct nic *nic, int address)
{
	const struct frame frame = reply(using(nic, address), judge(address), is_ip6(address));

	return crosses(nic, false, &frame);
}

static void test_stopped_dfwd(void)
{
	TEST("an address fails over while the old host's dfwd is stopped")
	{
		CHECK(takes(cyd, 100) && takes(cyd, 200));
		on(cyd->host);
		dfwd_end(SIGTERM);
		takes_over(bob, 100, false);
		takes_over(bob, 200, false);
		CHECK(belongs_to(100, BOB) && belongs_to(200, BOB) && belongs_to(4, CYD));
	}
	TEST("...and keeps its new tags throughout that dfwd's return")
	{
		on(cyd->host);
		CHECK(dfwd_start());
		for (int i = 0; i < 60; i++) {
			live(100);
			CHECK(has_tag(100, BOB));
		}
		CHECK(!may_send(cyd, 100) && status_lacks("10.77.0.100"));
	}
}

static void test_quarantine(void)
{
	TEST("a quarantined master leaves its addresses to a standby on any host")
	{
		CHECK(runs("quarantine bob"));
		takes_over(cyd, 100, true);
		takes_over(ada, 200, true);
		CHECK(belongs_to(100, CYD) && belongs_to(200, ADA));
		CHECK(!answers_for(bob, 100) && !answers_for(bob, 200));
	}
	TEST("it does not take them back, even from a silent standby")
	{
		stations[CYD].is_silent = true;
		announce(bob, 100);
		live(CONFLICT_MS);
		CHECK(has_tag(100, CYD));
		wakes(CYD);
	}
	TEST("its only address stays its own")
	{
		seconds[FIRST_IP6 + 3] = eve;
		announce(eve, FIRST_IP6 + 3);
		live(FAILOVER_MS);
		CHECK(!may_send(eve, FIRST_IP6 + 3) && answers_for(bob, FIRST_IP6 + 3));
		seconds[FIRST_IP6 + 3] = seconds[100] = seconds[200] = NULL;
	}
	TEST("it does not answer for a shared address, even without guard-address")
	{
		CHECK(runs("unquarantine bob"));
		CHECK(applies_rules("profile lax { guard-address off }"));
		CHECK(runs("vport set nic3 --profile lax --shared-ip 10.77.0.101"));
		CHECK(answers_for(bob, 101) && runs("quarantine bob"));
		CHECK(!answers_for(bob, 101) && answers_for(bob, 3));
		CHECK(runs("unquarantine bob") && answers_for(bob, 101));
	}
	TEST("a machine outside can be the standby")
	{
		CHECK(takes(bob, 102) && runs("quarantine bob"));
		takes_over(laptop, 102, true);
		CHECK(!answers_for(bob, 102) && runs("unquarantine bob"));
		seconds[102] = NULL;
		CHECK(runs("vport set nic3 --profile default"));
	}
}

/* Sends a datagram between an address of ada and the router, on its second NIC. */
static bool crosses_second_nic(int address, uint16_t port, bool to_vm)
{
	const struct side ends[] = {using(ada2, address), dual_side(ROUTER)};
	struct frame frame = frame_ip(&ends[to_vm], &ends[!to_vm], is_ip6(address), IPPROTO_UDP);

	frame_udp(&frame, port, port, 8);
	frame_done(&frame);
	return crosses(ada2, to_vm, &frame);
}

/* The VM begins the flow on port 1, and the router that on port 2. */
static int count_passing(int address)
{
	const bool passes[] = {
		crosses_second_nic(address, 1, false), crosses_second_nic(address, 1, true),
		crosses_second_nic(address, 2, true), crosses_second_nic(address, 2, false)};
	int nr = 0;

	for (size_t i = 0; i < ARRAY_SIZE(passes); i++)
		if (passes[i])
			nr++;
	return nr;
}

static void test_quarantined_nic(const char *name, const char *profile)
{
	_cleanup_free_ char *rules =
		host_text("profile default { %s }\nallow service udp 1-2 on-change keep", profile);

	TEST(name)
	{
		CHECK(applies_rules(rules));
		CHECK(count_passing(1) == 4 && count_passing(FIRST_IP6 + 1) == 4);
		CHECK(runs("quarantine nic1 --nic"));
		announce(ada2, 1);
		live(FAILOVER_MS);
		CHECK_EQ(count_passing(1), 0);
		CHECK_EQ(count_passing(FIRST_IP6 + 1), 0);
		CHECK(count_passing(2) == 4 && runs("unquarantine nic1 --nic"));
		CHECK_EQ(count_passing(1), 4);
	}
}

/* ---- Rights in the record -------------------------------------------------------------------- */

#define SERVICE_RULES "allow to 10.77.0.25, 10.77.0.53, 10.77.0.54 service tcp 2\n"

/* The VM configures the address, and announces it. Returns whether its vport then has it. */
static bool learns(const struct nic *nic, int address)
{
	takes(nic, address);
	return answers_for(nic, address);
}

/* Likewise, but the VM gives the address back to whoever has had it. */
static bool learns_briefly(const struct nic *nic, int address)
{
	const struct nic *before = firsts[address];
	const bool has_learned = learns(nic, address);

	firsts[address] = NULL;
	if (before)
		takes(before, address);
	return has_learned;
}

/* Gives the NIC a new vport before its VM starts, as a restore does. */
static bool restores(const struct nic *nic, const char *options)
{
	const int number = number_of_nic(nic);
	_cleanup_free_ char *tap = host_text("tap%d", nic->tap);

	on(nic->host);
	ctl("vport del nic%d", number);
	live(FAILOVER_MS);
	on(nic->host);
	kernel_device(tap)->received = 0;
	if (!say(ctl("vport add nic%d --dev %s --mac 02:00:00:00:77:%02x %s", number, tap, number,
		     options)))
		return false;
	return learns(nic, number);
}

static void test_restores(void)
{
	TEST("a restored VM gets the address back that a rule names, and no other")
	{
		CHECK(applies_rules(SERVICE_RULES) && receives(eve, lease(eve, 53)));
		CHECK(learns(eve, 53) && runs("vport set eve --allow-ip +10.77.0.25"));
		CHECK(restores(eve, "--vm eve"));
		CHECK(learns(eve, 53) && belongs_to(53, EVE) && status_lacks("10.77.0.53"));
		CHECK(!learns_briefly(eve, 54) && learns_briefly(eve, 25));
	}
	TEST("another host has those rights for it too, even if the VM is described anew")
	{
		CHECK(does_on(eve, "vport del nic7"));
		live(FAILOVER_MS);
		CHECK(runs("vport add nic7 --vm eve --mac 02:00:00:00:77:07 --tag "
			   "is=eve,kind=guest"));
		CHECK(runs("-j vport show nic7") && has_words(printed, "held*10.77.0.53*leased"));
		CHECK(runs("vport del nic7"));
	}
	TEST("a stranger gets none of them, even with its MAC")
	{
		CHECK(restores(eve, "--vm mallory"));
		CHECK(!learns(eve, 53) && !learns_briefly(eve, 25) && !learns_briefly(cyd, 53));
	}
	TEST("the right holds only in its network")
	{
		CHECK(restores(eve, "--vm eve --network default/other") && !learns(eve, 53));
		CHECK(restores(eve, "--vm eve") && learns(eve, 53));
	}
	TEST("it ends when the lease passes to another VM, also for the time of that one's pause")
	{
		CHECK(restores(eve, "--vm eve"));
		firsts[53] = NULL;
		CHECK(receives(cyd, lease(cyd, 53)) && learns(cyd, 53));
		unplug_station(cyd);
		live(FAILOVER_MS);
		CHECK(!learns_briefly(eve, 53));
		replug_station(cyd);
	}
	TEST("it ends when the operator takes the address away")
	{
		CHECK(does_on(cyd, "vport set nic4 --forget 10.77.0.53"));
		firsts[53] = NULL;
		CHECK(!learns_briefly(cyd, 53));
		live(CONFLICT_MS);
	}
}

/* Bob has the service address 54. */
static void test_failover(void)
{
	static const char *const differences[][2] = {
		{"+app=shop", "+app=lb"}, {"+tenant=other", "-tenant"}, {"+is=eve", "+is=bob"}};

	TEST("`status` fails while no VM could take a service address over")
	{
		CHECK(applies_rules("") && learns(bob, 54) && applies_rules(SERVICE_RULES));
		CHECK(runs("vport set eve --tag +is=bob"));
		CHECK(status_says(false, "bob has 10.77.0.54 beside*bob --allow-ip +10.77.0.54"));
		CHECK(!learns_briefly(eve, 54));
		CHECK(runs("vport set bob eve --tag +app=lb"));
		CHECK(status_lacks("beside another"));
	}
	TEST("a VM of another application or owner, or with other rights, is no standby")
	{
		for (size_t i = 0; i < ARRAY_SIZE(differences); i++) {
			_cleanup_free_ char *differ =
				host_text("vport set eve --tag %s", differences[i][0]);
			_cleanup_free_ char *equal =
				host_text("vport set eve --tag %s", differences[i][1]);

			CHECK(runs(differ) && !learns_briefly(eve, 54));
			CHECK(status_says(false, "bob has 10.77.0.54 beside") && runs(equal));
		}
	}
	TEST("nor is one whose own address a rule treats differently, or one in quarantine")
	{
		CHECK(applies_rules(SERVICE_RULES "allow from 10.77.0.7 service tcp 3\n"));
		CHECK(!learns_briefly(eve, 54));
		CHECK(runs("quarantine eve") && applies_rules(SERVICE_RULES));
		CHECK(!learns_briefly(eve, 54) && runs("unquarantine eve"));
	}
	TEST("the address fails over to an equal VM on another host, and back")
	{
		CHECK(learns(eve, 54) && !answers_for(bob, 54));
		CHECK(learns(bob, 54) && !answers_for(eve, 54) && !learns_briefly(cyd, 54));
	}
	TEST("...also if the master's vport is gone by then, but never to a stranger")
	{
		CHECK(runs("vport del nic3"));
		firsts[54] = NULL;
		live(FAILOVER_MS);
		CHECK(!learns_briefly(cyd, 54) && learns(eve, 54) && restores(bob, "--vm bob"));
	}
	TEST("a grant to both lets it fail over between any two VMs")
	{
		CHECK(runs("vport set eve cyd --allow-ip +10.77.0.54") && status_lacks("beside"));
		CHECK(learns(cyd, 54) && !answers_for(eve, 54));
	}
}

/* ---- MACs ------------------------------------------------------------------------------------ */

/* Whether the guest may announce its address from the one MAC, and name the other. */
static bool announces_as(const struct nic *nic, const uint8_t source[6], const uint8_t named[6])
{
	bool passes = true;

	for (int base = 0; base <= FIRST_IP6; base += FIRST_IP6) {
		struct side side = using(nic, base + number_of_nic(nic));
		struct frame frame;

		memcpy(side.mac, named, sizeof(side.mac));
		frame = reply(side, everyone, is_ip6(base));
		memcpy(frame.bytes + 6, source, sizeof(side.mac));
		passes &= crosses(nic, false, &frame);
	}
	return passes;
}

static bool is_reachable_at(const struct nic *nic, const uint8_t mac[6])
{
	struct frame frame = syn(judge(1), using(nic, number_of_nic(nic)), false, 80);

	memcpy(frame.bytes, mac, 6);
	return crosses(nic, true, &frame);
}

static void test_macs(void)
{
	const struct side first = using(ada, 1);
	static const uint8_t router[6] = {0, 0, 0x5e, 0, 1, 7};
	static const uint8_t cluster[6] = {2, 0xbf, 10, 77, 0, 5}, member[6] = {2, 1, 10, 77, 0, 5};

	TEST("a NIC may use the MAC of another NIC of its VM, as in a bond, and no stranger may")
	{
		CHECK(announces_as(ada2, first.mac, first.mac) && is_reachable_at(ada2, first.mac));
		CHECK(!announces_as(bob, first.mac, first.mac) && !is_reachable_at(bob, first.mac));
		CHECK(!announces_as(bob, using(bob, 1).mac, first.mac));
	}
	TEST("...but neither its virtual MAC, nor that of a quarantined NIC")
	{
		CHECK(runs("vport set nic1 --mac +00:00:5e:00:01:07"));
		CHECK(announces_as(ada, router, router) && !announces_as(ada2, router, router));
		CHECK(runs("quarantine nic1 --nic") && !announces_as(ada2, first.mac, first.mac));
		CHECK(runs("unquarantine nic1 --nic"));
	}
	TEST("the members of NLB share their cluster's MAC, and send from its masked form")
	{
		CHECK(!announces_as(bob, member, cluster) && !is_reachable_at(bob, cluster));
		CHECK(runs("vport set nic1 --mac +02:bf:0a:4d:00:05"));
		CHECK(runs("vport set nic3 --mac +02:bf:0a:4d:00:05"));
		CHECK(announces_as(bob, member, cluster) && is_reachable_at(bob, cluster));
		CHECK(receives(bob,
			       reply((struct side){{2, 0xbf, 10, 77, 0, 5}, {10, 77, 0, 1}, {}},
				     everyone, false)));
		CHECK(!announces_as(cyd, member, cluster));
	}
	TEST("a VM's own MAC of that form is not shared")
	{
		CHECK(!runs("vport add other --mac 02:bf:0a:4d:00:05"));
		CHECK(runs("vport add other --mac 02:bf:0a:4d:00:06"));
		CHECK(!runs("vport set nic3 --mac +02:bf:0a:4d:00:06") && runs("vport del other"));
	}
}

static void test_block(void)
{
	TEST("`block` names the vports of all hosts that ignore it, since they only monitor")
	{
		CHECK(runs("block 203.0.113.1") && !has_words(printed, "monitor"));
		CHECK(runs("vport set nic3 --mode monitor"));
		CHECK(does_on(eve, "vport set nic7 --mode monitor"));
		live(1000);
		CHECK(runs("block 203.0.113.2"));
		CHECK(or_show(has_words(printed, "stops nothing*monitor mode: nic3, nic7"),
			      "block"));
		CHECK(runs("unblock 203.0.113.2") && !has_words(printed, "monitor"));
	}
}

static void test_evasion(void)
{
	TEST("a VM gets no other address while a block or a denial singles out its own")
	{
		CHECK(applies_rules(RULES) && runs("block 10.77.0.4 --force=covered-vport"));
		CHECK(!takes_briefly(cyd, 100) && runs("unblock 10.77.0.4"));
		CHECK(applies_rules(RULES "drop from 10.77.0.4/30 service tcp 4\n"));
		CHECK(!takes(cyd, 101));
		live(CONFLICT_MS);
		CHECK(shows("status", "VM cyd is refused 10.77.0.101*evade a denial*"
				      "dfwctl vport set cyd --allow-ip +10.77.0.101"));
		firsts[101] = NULL;
	}
	TEST("...not even after a long silence")
	{
		CHECK(applies_rules(RULES "drop from 10.77.0.4 service tcp 4\n"
					  "profile default { learned-seconds 8 }"));
		stations[CYD].is_silent = true;
		live(15000);
		stations[CYD].is_silent = false;
		CHECK(!takes_briefly(cyd, 102));
	}
	TEST("...but it gets one that the denial covers, and any if that covers its subnet")
	{
		CHECK(applies_rules(RULES "drop from 10.77.0.4, 10.77.0.103 service tcp 4\n"));
		CHECK(takes_briefly(cyd, 103));
		CHECK(applies_rules(RULES "drop from 10.77.0.0/24 service tcp 4\n"));
		CHECK(takes_briefly(cyd, 104) && applies_rules(RULES));
		CHECK(does_on(cyd, "vport set nic4 --forget all"));
		wakes(CYD);
		live(CONFLICT_MS);
	}
}

int main(void)
{
	world_sends_frame = note_frame;
	TEST("guests on three hosts have the addresses that they announce")
	{
		CHECK(say(make_cluster()));
		add_guests();
		check_owners();
	}
	test_macs();
	test_refusals();
	test_evasion();
	test_leases();
	test_running_vms();
	test_carrier();
	test_stopped_dfwd();
	test_quarantine();
	test_quarantined_nic(
		"the quarantine of a NIC ends the kept flows of its addresses on another", "");
	test_quarantined_nic("...also without guard-address", "guard-address off");
	test_quarantined_nic("...and with `transparent on`", "guard-address off\ntransparent on");
	test_later_rules();
	test_restores();
	test_failover();
	test_block();
	return cluster_end();
}
