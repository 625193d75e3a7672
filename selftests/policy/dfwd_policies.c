// SPDX-License-Identifier: GPL-2.0
/* Checks each part of a policy, and each way to change one, by its effect on packets. */
#include <dfw/maps.h>

#include "libdfw/control/control.h"
#include "ops/flows/naming.h"
#include "ops/policy/revisions.h"
#include "selftests/support/dfwd_ctl.h"
#include "libdfw/pins/view.h"

#define OFFICE "group office { }\nr: allow in from office service tcp 80\n"

/* ---- Rules ----------------------------------------------------------------------------------- */

static bool sctp_begins(uint16_t from, uint16_t to)
{
	static const uint8_t init[16] = {0, 0, 0, 1, 0, 1, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1};
	struct frame f = conversation_frame(&(struct conversation){.vm = 1}, true, IPPROTO_SCTP);

	frame_sctp(&f, from, to, 0);
	frame_chunk(&f, 1, 0, init, sizeof(init));
	return frame_passes(1, true, &f);
}

static bool begins(uint8_t protocol, uint16_t from, uint16_t to)
{
	struct conversation c = {.vm = 1, .peer_port = from, .vm_port = to};

	return protocol == IPPROTO_TCP	 ? segment(&c, true, TH_SYN, 0)
	       : protocol == IPPROTO_UDP ? datagram(&c, true, 8)
					 : sctp_begins(from, to);
}

static void test_matches(void)
{
	TEST("a rule tells source ports from destination ports, in each protocol")
	{
		static const uint8_t protocols[] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP};

		CHECK(enforces("t: allow in service tcp 6 from-port 106\n"
			       "u: allow in service udp 17 from-port 117\n"
			       "s: allow in service sctp 132 from-port 232\n"));
		for (size_t i = 0; i < ARRAY_SIZE(protocols); i++) {
			const uint8_t one = protocols[i];

			CHECK(begins(one, 100 + one, one));
			CHECK(!begins(one, one, one) && !begins(one, one, 100 + one));
			CHECK(!begins(protocols[(i + 1) % 3], 100 + one, one));
		}
	}
	TEST("`not` excludes addresses, groups, vports and tags, at either end")
	{
		CHECK(enforces("group bad { 10.77.0.21 }\n"
			       "a: allow in from not 10.77.0.20 service tcp 1\n"
			       "b: allow in from 10.77.0.16/28, not bad service tcp 2\n"
			       "c: allow in to not vport vm2 service tcp 3\n"
			       "d: allow in from not tag app=db service tcp 4\n"));
		CHECK(reaches(21, 1, 1) && !reaches(20, 1, 1));
		CHECK(reaches(20, 1, 2) && !reaches(21, 1, 2) && !reaches(40, 1, 2));
		CHECK(reaches(20, 1, 3) && !reaches(20, 2, 3));
		CHECK(reaches(20, 1, 4) && !reaches(2, 1, 4));
	}
	TEST("the first rule decides, `pass` leaves its tier, and `applied-to` chooses vports")
	{
		CHECK(enforces(
			"tier a {\n p: pass in service tcp 1, 2\n d: drop in service tcp 1-3\n}\n"
			"tier b {\n x: drop in service tcp 2 applied-to vport vm2\n"
			" y: allow in service tcp 1-4\n}\n"));
		CHECK(reaches(20, 1, 1) && !reaches(20, 1, 3) && reaches(20, 1, 4));
		CHECK(reaches(20, 1, 2) && !reaches(20, 2, 2));
	}
	TEST("each of many rules matches its own packets")
	{
		FILE *file = fopen(POLICY_FILE, "we");

		for (int port = 1; port <= 600; port++)
			fprintf(file, "r%1$d: allow in from 10.77.0.%2$d service udp %1$d\n", port,
				10 + port % 150);
		fclose(file);
		CHECK(does("policy apply " POLICY_FILE));
		for (uint16_t port = 1; port <= 600 && check_state.ok; port++) {
			struct conversation c = {.vm = 2, .peer = 10 + port % 150, .vm_port = port};

			CHECK(datagram(&c, true, 8));
			c.peer++;
			CHECK(!datagram(&c, true, 8));
		}
	}
	TEST("a named service brings its helper along")
	{
		struct conversation asked = {.vm = 1, .peer_port = 69}, answer;
		struct conversation plain = {.vm = 1, .peer_port = 70};

		CHECK(enforces("service boot { tftp, udp 70 }\nr: allow out service boot\n"));
		CHECK(datagram(&asked, false, 20) && datagram(&plain, false, 20));
		answer = (struct conversation){.vm = 1, .vm_port = plain.vm_port};
		CHECK(!datagram(&answer, true, 20));
		answer = (struct conversation){.vm = 1, .vm_port = asked.vm_port};
		CHECK(datagram(&answer, true, 20));
	}
	TEST("`stateless` makes no flow, and the limits of a rule hold")
	{
		struct conversation bare = {.vm = 1, .vm_port = 1}, one = {.vm = 1, .vm_port = 2};
		int passed = 0;

		CHECK(enforces("s: allow in service udp 1 stateless\n"
			       "m: allow in service tcp 2 max-flows 1\n"
			       "l: allow in service tcp 3 limit 1/hour burst 2 per source\n"));
		CHECK(datagram(&bare, true, 8) && !datagram(&bare, false, 8));
		CHECK(handshake(&one) && !reaches(20, 1, 2) && reaches(20, 2, 2));
		for (int i = 0; i < 10; i++)
			passed += reaches(20, 1, 3);
		CHECK_EQ(passed, 2);
		CHECK(reaches(21, 1, 3));
	}
	TEST("every one of many flows gets its answer, and no other port does")
	{
		unsigned int wrong = 0;

		CHECK(enforces("r: allow out service udp\n"));
		for (uint16_t port = 1000; port < 3000; port += 2) {
			struct conversation c = {.vm = 2, .v6 = port & 2, .peer_port = port};

			wrong += !datagram(&c, false, 1) || !datagram(&c, true, 1) ||
				 !datagram(&c, true, 1);
			c.peer_port++;
			wrong += datagram(&c, true, 1);
		}
		CHECK(wrong == 0);
	}
}

/* ---- Guards ---------------------------------------------------------------------------------- */

static bool sent_as(struct side from, bool to_vm, bool v6, uint16_t source, uint16_t destination)
{
	const struct side to = dual_side(to_vm ? 1 : 0);
	struct frame f = frame_ip(&from, &to, v6, IPPROTO_UDP);

	frame_udp(&f, source ?: new_syn(0).source, destination, 8);
	return frame_passes(1, to_vm, &f);
}

/* Each guard stops its packets if `on`. */
static void check_guards(bool v6, bool on)
{
	const struct side vm = dual_side(1);
	struct side other = vm;

	CHECK(sent_as(vm, false, v6, 0, 53));
	other.mac[5] = 9;
	CHECK(sent_as(other, false, v6, 0, 53) == !on);
	for (size_t byte = 1; byte < (v6 ? 16 : 4); byte++) {
		other = vm;
		(v6 ? other.ip6 : other.ip4)[byte] ^= 0x40;
		CHECK(sent_as(other, false, v6, 0, 53) == !on);
		/* No guard takes a peer with so similar an address for the VM itself. */
		other.mac[5] = 9;
		CHECK(sent_as(other, true, v6, 0, 53));
	}
	CHECK(sent_as(vm, false, v6, v6 ? 547 : 67, 5000) == !on);
	CHECK(sent_as(vm, false, v6, 0, v6 ? 546 : 68) == !on);
}

static void test_guards(void)
{
	TEST("a VM can neither forge its MAC or its address nor serve DHCP, over IPv4 and IPv6")
	{
		CHECK(enforces("r: allow\n"));
		check_guards(false, true);
		check_guards(true, true);
	}
	TEST("a VM can do all that with its guards off")
	{
		CHECK(enforces(
			"profile default { guard-mac off; guard-address off; guard-dhcp off }\n"
			"r: allow\n"));
		check_guards(false, false);
		check_guards(true, false);
	}
	TEST("a new vport adopts connections, and takes the end with the low port for the server")
	{
		for (int to_vm = 0; to_vm < 2; to_vm++) {
			struct conversation served = {.vm = 3, .vm_port = 80, .peer_port = 40000};
			struct conversation asked = {.vm = 3, .vm_port = 40000, .peer_port = 80};

			CHECK(enforces("r: allow in service tcp 80\n") &&
			      adds_vport(3, "--adopt 600"));
			CHECK(segment(&served, to_vm, TH_ACK, 10));
			CHECK(!segment(&asked, to_vm, TH_ACK, 10));
			/* A new port, since a repeated segment would be answered by a RST. */
			served.peer_port += to_vm;
			served.vm = 1;
			CHECK(!segment(&served, to_vm, TH_ACK, 10));
			CHECK(does("vport del vm3") && does("vm forget vm3"));
		}
	}
}

/* ---- Vports and profiles --------------------------------------------------------------------- */

/* Does vm1 get a datagram out, from the address of dual_side(number)? */
static bool sends_from(int number)
{
	struct side side = dual_side(number);

	side.mac[5] = 1;
	return sent_as(side, false, false, 0, 53);
}

static bool sends_in_vlan(uint16_t vlan)
{
	struct frame f = conversation_frame(&(struct conversation){.vm = 1}, false, IPPROTO_UDP);

	frame_udp(&f, 4000, 53, 8);
	frame_done(&f);
	frame_tag(&f, 0x8100, vlan);
	return device_passes(host->taps[1], false, &f);
}

static bool answers_arp_for(int number)
{
	const struct side vm = dual_side(1), claimed = dual_side(number), wire = dual_side(0);
	struct frame f = frame_ethernet(&vm, &wire, 0x0806);

	frame_arp(&f, 2, vm.mac, claimed.ip4, wire.mac, wire.ip4);
	return device_passes(host->taps[1], false, &f);
}

static void test_vports(void)
{
	TEST("a vport's prefixes, shared addresses and VLANs are active until they are removed")
	{
		CHECK(enforces("r: allow\n"));
		CHECK(does("vport set vm1 --ip +10.77.0.64/28 --shared-ip 10.77.0.100 --vlan 10"));
		CHECK(dfwd_restarts() && does("vport set vm1 --vlan +12"));
		CHECK(sends_from(79) && !sends_from(80) && sends_from(100));
		CHECK(answers_arp_for(1) && answers_arp_for(100) && !answers_arp_for(2));
		CHECK(sends_in_vlan(10) && !sends_in_vlan(11) && sends_in_vlan(12));
		CHECK(does("vport set vm1 --ip -10.77.0.64/28 --shared-ip -10.77.0.100 --vlan -10 "
			   "--vlan -12"));
		CHECK(!sends_from(79) && !sends_from(100) && !sends_in_vlan(10) && sends_from(1));
	}
	TEST("a vport may have an IPv6 /96, but not all of IPv4")
	{
		CHECK(does("vport set vm1 --ip +2001:db8::/96") &&
		      does("vport set vm1 --ip -2001:db8::/96"));
		CHECK(dfwctl("vport set vm1 --ip +0.0.0.0/0") == 2);
	}
	TEST("a profile holds for the vports that name it")
	{
		CHECK(enforces("profile loose { strict off }\nr: allow\n"));
		CHECK(does("vport set vm2 --profile loose"));
		CHECK(segment(&(struct conversation){.vm = 2}, true, TH_ACK, 10));
		CHECK(!segment(&(struct conversation){.vm = 1}, true, TH_ACK, 10));
		CHECK(does("vport set vm2 --profile default"));
		CHECK(!segment(&(struct conversation){.vm = 2}, true, TH_ACK, 10));
	}
	TEST("a vport has no more flows than its profile allows")
	{
		CHECK(enforces("profile small { max-flows 2 }\nr: allow\n"));
		CHECK(adds_vport(3, "--profile small"));
		for (int i = 0; i < 4; i++)
			CHECK(handshake(&(struct conversation){.vm = 3}) == (i < 2));
		CHECK(does("vport del vm3"));
	}
	TEST("the addresses of `management` reach every vport, even if they are blocked")
	{
		CHECK(enforces("default in drop\n") &&
		      does("block 10.77.0.200 --force=void-denial"));
		CHECK(reaches(200, 1, 22) && !reaches(201, 1, 22));
	}
	TEST("a tenant gets no rights by an address that equals one of `management`")
	{
		CHECK(does("vport set vm1 --network acme") && !reaches(200, 1, 22));
		CHECK(reaches(200, 2, 22) && does("unblock 10.77.0.200"));
		CHECK(reaches(200, 2, 22) && !reaches(200, 1, 22));
		CHECK(does("group add dfw-management 10.77.0.200 --network acme"));
		CHECK(reaches(200, 1, 22) && !reaches(201, 1, 22));
		CHECK(does("group del dfw-management 10.77.0.200 --network acme"));
		CHECK(does("vport set vm1 --network -acme") && reaches(200, 1, 22));
	}
}

/* ---- Changes --------------------------------------------------------------------------------- */

#define KILLING "tier a applied-to vport vm1 { c: allow in service tcp 4 on-change kill }\n"

static void test_tenants(void)
{
	TEST("`on-change kill` ends a flow only when the rules of its own vport change")
	{
		struct conversation busy = {.vm = 1, .vm_port = 4}, idle = busy;

		CHECK(enforces(KILLING) && handshake(&busy) && handshake(&idle));
		CHECK(enforces("tier b applied-to vport vm2 { r: drop from tag x }\n" KILLING));
		CHECK(goes_on(&busy) && does("vport set vm2 --tag +x=y") && goes_on(&busy));
		CHECK(dfwd_restarts() && does("vport set vm2 --tag -x --force=lost-denial"));
		CHECK(goes_on(&busy));
		CHECK(enforces(KILLING "tier z { r: drop out service tcp 9 }\n"));
		CHECK(!goes_on(&busy));
		CHECK(enforces(KILLING) && dfwd_restarts() && !goes_on(&idle));
	}
	TEST("a SYN on the ports of a killed flow begins a new one")
	{
		struct conversation c = {.vm = 1, .vm_port = 4};

		CHECK(enforces(KILLING));
		CHECK(handshake(&c));
		CHECK(enforces(KILLING "tier z { r: drop out service tcp 9 }\n"));
		CHECK(segment(&c, true, TH_SYN, 0));
	}
	TEST("...unless the new rules deny it")
	{
		struct conversation c = {.vm = 1, .vm_port = 4};

		CHECK(enforces(KILLING));
		CHECK(handshake(&c));
		CHECK(enforces("tier first { r: drop service tcp 4 }\n" KILLING));
		CHECK(!segment(&c, true, TH_SYN, 0));
	}
	TEST("`on-change keep` in a confined tier yields to an earlier tier, as the dry run says")
	{
		struct conversation c = {.vm = 1, .vm_port = 3};

		CHECK(enforces("tier a applied-to vport vm1 { k: allow in on-change keep }\n"));
		CHECK(handshake(&c) && does("-j rules vm1") && strstr(printed, "\"keep\""));
		CHECK(enforces(KILLING) && goes_on(&c));
		CHECK(writes(POLICY_FILE, "tier first { r: drop service tcp 3 }\n" KILLING));
		CHECK(does("-j policy apply --dry-run " POLICY_FILE));
		CHECK(or_show(has_words(printed, "tcp-established*after*first/r"), "dry run"));
		CHECK(does("policy apply " POLICY_FILE) && !goes_on(&c));
	}
	TEST("`on-change keep` in a confined tier ends when the vport leaves that tier")
	{
		static const char *const changes[] = {"vport set vm1 --tag +owner=b",
						      "vport set vm1 --tag -owner",
						      "vport set vm1 --tag +overdue=yes"};

		for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
			struct conversation c = {.vm = 1, .vm_port = 3};

			CHECK(enforces(
				"tier first { r: drop applied-to tag overdue }\n"
				"tier a applied-to tag owner=a { k: allow in on-change keep }\n"
				"tier b applied-to tag owner=b { }\n"));
			CHECK(does("vport set vm1 --tag +owner=a") && handshake(&c));
			CHECK(does("rule del a/k") && goes_on(&c));
			CHECK(does("vport set vm1 --tag +x=y") && goes_on(&c));
			CHECK(does(changes[i]) && !goes_on(&c));
			CHECK(does("vport set vm1 --tag -x"));
		}
		CHECK(does("vport set vm1 --tag -overdue --tag -owner"));
	}
	TEST("a delegated tier selects other vports only through the operator's groups")
	{
		CHECK(adds_vport(3, ""));
		CHECK(enforces(
			"group a-own { vport \"vm*\" }; group all { vport \"vm*\" }\n"
			"group a-used { vport \"vm*\" }; group a-two { vport vm1, vport vm2 }\n"
			"tier z delegated applied-to all { r: allow in from a-used service tcp 5 "
			"}\n"
			"tier a delegated applied-to a-two {\n"
			"r1: allow in from vport \"vm*\" service tcp 1\n"
			"r2: allow in from a-own service tcp 2\n"
			"r3: allow in from network default service tcp 3\n"
			"r4: allow in from all service tcp 4\n}\n"));
		for (uint16_t port = 1; port <= 5; port++)
			CHECK(reaches(2, 1, port) && reaches(3, 1, port) == (port >= 4));
		CHECK(has_words(printed, "matches only the vports of the delegated tier 'a'"));
		CHECK(does("vport del vm3"));
	}
	TEST("a rule cannot take the id of one that dfw itself needs")
	{
		CHECK(policy_rule_id("default", "xrCEEk") == policy_rule_id("dfw", "blocked-in"));
		CHECK(enforces("xrCEEk: allow\n") && does("block 10.77.0.20"));
		CHECK(!reaches(20, 1, 1) && reaches(21, 1, 1));
		CHECK(does("unblock 10.77.0.20"));
		CHECK(policy_rule_id("default", "dqaabq") == SERVICE_RULE);
		CHECK(enforces("dqaabq: allow\n") && does("flow list --service ssh"));
	}
	TEST("the selectors of an operator's confined tier match all vports")
	{
		CHECK(enforces("group guard-two { vport vm2 }\ntier guard applied-to vport vm1 {\n"
			       "r1: drop from vport vm2 service tcp 1\n"
			       "r2: drop from guard-two service tcp 2\nr3: allow\n}\n"));
		CHECK(!reaches(2, 1, 1) && !reaches(2, 1, 2) && reaches(2, 1, 3));
	}
	TEST("each value of a tag counts, when it is compiled and when it is changed")
	{
		const char *policy = "group b { tag os=b }\nb: allow in from b service tcp 1\n"
				     "c: allow in from tag os=c* service tcp 2\n";

		CHECK(does("vport set vm2 --tag +os=a;b") && enforces(policy));
		CHECK(reaches(2, 1, 1) && !reaches(2, 1, 2));
		CHECK(shows("group show b", "vm2") && does("flow list --tag os=a"));
		CHECK(does("vport set vm2 --tag +os=ab;cd"));
		CHECK(!reaches(2, 1, 1) && reaches(2, 1, 2) && does("vport set vm2 --tag -os"));
	}
}

static void test_changes(void)
{
	TEST("a new policy judges flows again, keeps them or kills them, as their rule says")
	{
		struct conversation c[5] = {};

		CHECK(enforces("a: allow in service tcp 1, 2\n"
			       "b: allow in service tcp 3 on-change keep\n"
			       "c: allow in service tcp 4 on-change kill\n"));
		for (uint16_t port = 1; port < 5; port++) {
			c[port] = (struct conversation){.vm = 1, .vm_port = port};
			CHECK(handshake(&c[port]) && goes_on(&c[port]));
		}
		CHECK(enforces("a: allow in service tcp 1\n"
			       "c: allow in service tcp 4 on-change kill\n"));
		CHECK(goes_on(&c[1]) && !goes_on(&c[2]));
		CHECK(goes_on(&c[3]) && !reaches(0, 1, 3));
		CHECK(!goes_on(&c[4]) && reaches(0, 1, 4));
	}
	TEST("a new policy may differ in a group's address alone")
	{
		for (int peer = 20; peer < 24; peer++) {
			_cleanup_free_ char *text =
				host_text("group g { 10.77.0.%d }\nr: allow in from g\n", peer);

			CHECK(enforces(text) && reaches(peer, 1, 80) && !reaches(peer - 1, 1, 80));
		}
	}
	TEST("another value of a tag moves a vport to other groups, at both ends")
	{
		CHECK(enforces("a: allow in to tag app=db service tcp 1\n"
			       "b: allow in from tag app=db service tcp 2\n"));
		CHECK(reaches(20, 2, 1) && reaches(2, 1, 2));
		CHECK(does("vport set vm2 --tag app=mail"));
		CHECK(!reaches(20, 2, 1) && !reaches(2, 1, 2));
		CHECK(does("vport set vm2 --tag app=db"));
		CHECK(reaches(20, 2, 1) && reaches(2, 1, 2));
	}
	TEST("a rule with `for` ends, and a restart does not renew it")
	{
		CHECK(enforces(
			"a: allow in service tcp 1 for 2s\nb: allow in service tcp 2 for 1h\n"));
		CHECK(soon_reaches(20, 1, 1, false) && dfwd_restarts());
		CHECK(!reaches(20, 1, 1) && reaches(20, 1, 2));
	}
	TEST("neither another apply nor a rollback renews it, but another name does")
	{
		CHECK(writes(POLICY_FILE, "a: allow in service tcp 1 for 2s\n"));
		CHECK(shows("policy apply " POLICY_FILE, "rule 'a' has ended at"));
		CHECK(!reaches(20, 1, 1) && enforces("default drop\n"));
		CHECK(does("policy rollback") && !reaches(20, 1, 1));
		CHECK(enforces("b: allow in service tcp 1 for 1m\n") && reaches(20, 1, 1));
	}
	TEST("`default` without a direction is for both, and `apply` counts the written rules")
	{
		CHECK(writes(POLICY_FILE, "default allow\nr: drop service tcp 1\n"));
		CHECK(shows("policy apply " POLICY_FILE, ": 1 rule on 2 vports"));
		CHECK(reaches(20, 1, 2) && !reaches(20, 1, 1));
		CHECK(datagram(&(struct conversation){.vm = 1, .peer = 20}, false, 8));
	}
}

static void test_hits(void)
{
	TEST("hits outlive a new policy, but not a change of the rule's action")
	{
		CHECK(enforces("h: allow in service tcp 1\n") && reaches(20, 1, 1));
		CHECK(enforces("h: allow in service tcp 1, 2\n") && reaches(20, 1, 2));
		CHECK(adds_vport(3, "") && reaches(20, 3, 1) && does("vport del vm3"));
		CHECK(soon_shows("rules", "default/h allow 3 ") && dfwd_restarts());
		CHECK(enforces("h: drop in service tcp 1\n") &&
		      shows("rules", "default/h drop 0 "));
		CHECK(!reaches(20, 1, 1) && dfwd_restarts() && shows("rules", "default/h drop 1 "));
	}
	TEST("nor do they when the rule was absent meanwhile, or is a default")
	{
		CHECK(enforces("default allow\n") && reaches(20, 1, 9));
		CHECK(enforces("h: reject in service tcp 1\n"));
		CHECK(shows("rules vm1", "default/h reject 0 *default in drop 0 "));
	}
}

static void test_members(void)
{
	struct conversation one = {.vm = 1, .peer = 20, .vm_port = 80};
	struct conversation other = {.vm = 1, .peer = 33, .vm_port = 80};

	TEST("a member that leaves a group loses its flows, and the other members keep theirs")
	{
		CHECK(enforces(OFFICE) && !reaches(20, 1, 80));
		CHECK(does("group add office 10.77.0.20 10.77.0.32/28 10.77.0.50"));
		CHECK(handshake(&one) && handshake(&other) && goes_on(&one) && goes_on(&other));
		CHECK(does("group del office 10.77.0.20") && !goes_on(&one) && goes_on(&other));
		CHECK(does("group del office 10.77.0.32/28") && !goes_on(&other));
	}
	TEST("added members outlive a restart and a new policy, but not their time")
	{
		CHECK(does("group add office 10.77.0.51 --for 1s") && dfwd_restarts());
		CHECK(enforces(OFFICE "group dmz { 10.77.0.48/28, fd77::30/124 }\n"
				      "d: allow in from dmz service tcp 81\n"));
		CHECK(soon_reaches(51, 1, 80, false) && reaches(50, 1, 80) && !reaches(20, 1, 80));
	}
	TEST("an address that joins a group stays in the group of a prefix around it")
	{
		CHECK(does("group add office 10.77.0.52 fd77::34"));
		for (int i = 0; i < 4; i++)
			CHECK(handshake(&(struct conversation){
				.vm = 1, .peer = 52, .v6 = i & 1, .vm_port = 80 + i / 2}));
	}
	TEST("`block` comes before all rules, and ends active flows")
	{
		one = (struct conversation){.vm = 1, .peer = 50, .vm_port = 80};
		CHECK(handshake(&one) && does("block 10.77.0.50"));
		CHECK(!goes_on(&one) && !reaches(50, 1, 80) && reaches(52, 1, 80));
		CHECK(does("unblock 10.77.0.50") && reaches(50, 1, 80));
	}
	TEST("`block` of a VM's own address isolates it, and ends even flows that a rule keeps")
	{
		struct conversation out = {.vm = 1, .peer = 50};

		one = (struct conversation){.vm = 1, .peer = 50, .vm_port = 80};
		other = (struct conversation){.vm = 2, .peer = 50, .vm_port = 80};
		CHECK(enforces("default allow\nk: allow in on-change keep\n"));
		CHECK(handshake(&one) && handshake(&other) && datagram(&out, false, 8));
		CHECK(does("block 10.77.0.1 --force") && !goes_on(&one) && goes_on(&other));
		CHECK(!datagram(&out, true, 8) && !datagram(&out, false, 8) && !reaches(50, 1, 80));
		CHECK(does("unblock 10.77.0.1") && reaches(50, 1, 80) && datagram(&out, false, 8));
	}
}

/* Does the work of many changes, while dfwd does not run. */
static bool skips_to_last_revision(void)
{
	char path[PATH_MAX];
	_cleanup_close_ int map = bpf_obj_get(pin_path(host->instance, "active", path));
	struct dfw_revision current;

	dfwd_end(SIGTERM);
	if (bpf_map_lookup_elem(map, &(uint32_t){0}, &current) < 0)
		return false;
	current.revision = UINT16_MAX - 2;
	return bpf_map_update_elem(map, &(uint32_t){0}, &current, BPF_ANY) == 0 && dfwd_start();
}

static void test_wrap(void)
{
	TEST("an idle flow is judged again although the revision's number has come round")
	{
		struct conversation gone = {.vm = 1, .peer = 20, .vm_port = 80};
		struct conversation stays = {.vm = 1, .peer = 21, .vm_port = 80};
		json_int_t judged, now = 0;

		CHECK(enforces(OFFICE) && does("group add office 10.77.0.20 10.77.0.21"));
		CHECK(handshake(&gone) && handshake(&stays));
		judged = number_of("-j status", "revision");
		CHECK(does("group del office 10.77.0.20") && skips_to_last_revision());
		for (int i = 0; i < 30 && now != judged; i++) {
			CHECK(does(i % 2 ? "group del office 10.9.9.9"
					 : "group add office 10.9.9.9"));
			now = number_of("-j status", "revision");
		}
		CHECK(now == judged);
		CHECK(!goes_on(&gone) && goes_on(&stays));
		CHECK(does("group del office 10.77.0.21"));
	}
}

static void test_generations(void)
{
	TEST("the history keeps the newest generations for rollbacks, and the one before a run")
	{
		char command[2][32];
		unsigned int before = 0;

		CHECK(does("rule add old: allow in service tcp 999"));
		CHECK(revisions_active(host->instance, &before) == 0);
		poll(NULL, 0, 3000);
		for (int port = 1; port < POLICY_REVISIONS_KEPT + 4; port++) {
			_cleanup_free_ char *text = host_text("r: allow in service tcp %d\n", port);

			CHECK(applies(text));
		}
		snprintf(command[0], sizeof(command[0]), "policy show %u", before);
		snprintf(command[1], sizeof(command[1]), "policy show %u", before + 2);
		CHECK(shows(command[0], "tcp 999") && fails(command[1], 2, ""));
		for (uint16_t port = POLICY_REVISIONS_KEPT + 2; port > POLICY_REVISIONS_KEPT;
		     port--)
			CHECK(does("policy rollback") && reaches(20, 1, port) &&
			      !reaches(20, 1, port + 1));
	}
	TEST("a policy's included files are applied, too")
	{
		CHECK(writes("/etc/dfw/more.dfw", "b: allow in service tcp 2\n"));
		CHECK(enforces("include \"more.dfw\"\n") && reaches(20, 1, 2));
		CHECK(writes("/etc/dfw/more.dfw", "b: allow in service tcp 3\n"));
		CHECK(does("policy apply " POLICY_FILE) && reaches(20, 1, 3) && !reaches(20, 1, 2));
	}
}

int main(void)
{
	host_begin();
	host_configure("[daemon]\nmanagement = 10.77.0.200\n");
	TEST("dfwd starts, and takes two vports")
	{
		CHECK(dfwd_start() && enforces("default in drop\n"));
		CHECK(adds_vport(1, "") && adds_vport(2, "--tag app=db"));
	}
	test_wrap();
	test_matches();
	test_guards();
	test_vports();
	test_tenants();
	test_changes();
	test_hits();
	test_members();
	test_generations();
	return host_end();
}
