// SPDX-License-Identifier: GPL-2.0
/* Checks in a cluster the time of rules, the members of groups, and quarantine. */
#include "common/base/addr.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "policy/policy.h"

#define BASE	     POLICY("7001")
#define VENDOR(time) BASE "vendor: allow in service tcp 22 for " time "\n"
#define OTHER	     "other: allow in service tcp 23\n"
#define ENDED	     "rule 'vendor' has ended at *another name or duration"

static bool writes_policy(const char *text)
{
	on(0);
	return writes(POLICY_FILE, text);
}

static bool applies_with(const char *text, const char *wanted)
{
	return writes_policy(text) &&
	       shows("policy apply --wait 30 " ANYWAY " " POLICY_FILE, wanted);
}

/* On how many hosts the vendor's port is open. Host N has the vport vmN+1. */
static int open_hosts(void)
{
	int nr = 0;

	for (int i = 0; i < HOSTS; i++) {
		on(i);
		nr += reaches(20, i + 1, 22);
	}
	on(0);
	return nr;
}

static void passes_seconds(int seconds)
{
	poll(NULL, 0, seconds * 1000);
}

static void test_for(void)
{
	unsigned int first = 0;

	TEST("a running `for` keeps its end when another rule changes")
	{
		for (int i = 1; i < HOSTS; i++) {
			on(i);
			CHECK(adds_vport(i + 1, ""));
		}
		CHECK(applies_with(VENDOR("20s"), "") && open_hosts() == HOSTS);
		first = (unsigned int)number_of("-j status", "generation");
		passes_seconds(12);
		CHECK(applies_with(VENDOR("20s") OTHER, "") && open_hosts() == HOSTS);
		CHECK(shows("rules vm2", "for 20s # *s left"));
		passes_seconds(10);
		CHECK(open_hosts() == 0 && shows("rules", "for 20s # ended"));
	}
	TEST("an ended `for` stays ended at an apply, which says so, and at a rollback")
	{
		CHECK(applies_with(VENDOR("20s"), ENDED) && open_hosts() == 0);
		CHECK(does("policy rollback --wait 30") && open_hosts() == 0);
	}
	TEST("the dry run and lint know that it has ended, and tell the hours of a schedule")
	{
		CHECK(writes_policy(
			VENDOR("20s") "night: allow in schedule \"sat 02:00-04:00\"\n"));
		CHECK(shows("policy apply --dry-run " POLICY_FILE, "on sat 02:00-04:00: from any"));
		CHECK(shows("policy lint " POLICY_FILE,
			    "vendor: it has ended at*wide: default/night: on sat"));
		CHECK(writes_policy(VENDOR("2h") OTHER));
		CHECK(shows("policy apply --dry-run " POLICY_FILE,
			    "for 2h: from any, service *22"));
	}
	TEST("it stays ended when it is staged and promoted")
	{
		CHECK(writes_policy(VENDOR("20s") "#\n") && does("policy stage " POLICY_FILE));
		CHECK(does("stage promote --wait 30") && open_hosts() == 0);
	}
	TEST("it stays ended when a commit-confirm returns to it")
	{
		CHECK(writes_policy(BASE "more: allow in service tcp 24\n"));
		CHECK(does("policy apply --confirm 3s --wait 30 " POLICY_FILE));
		CHECK(reaches(20, 1, 24) && soon_reaches(20, 1, 24, false));
		passes_seconds(2);
		CHECK(open_hosts() == 0);
	}
	TEST("it stays ended when it is removed, and a rollback brings it back")
	{
		_cleanup_free_ char *back = host_text("policy rollback %u --wait 30", first);

		CHECK(applies_with(BASE, "") && does(back) && open_hosts() == 0);
	}
	TEST("another duration starts it again; a host that was away knows since when")
	{
		on(2);
		syncd_end(2, SIGKILL);
		CHECK(writes_policy(VENDOR("21s")) && does("policy apply " POLICY_FILE));
		CHECK(reaches(20, 1, 22));
		passes_seconds(22);
		CHECK(writes_policy(VENDOR("21s") OTHER "last: allow in service tcp 25\n"));
		CHECK(does("policy apply " POLICY_FILE));
		on(2);
		syncd_start(2);
		CHECK(soon_reaches(20, 3, 25, true) && open_hosts() == 0);
		on(2);
		CHECK(dfwd_restarts() && open_hosts() == 0 && until(sees_all));
	}
	TEST("a rule that is removed and written again is a new rule")
	{
		CHECK(applies_with(BASE, "") && applies_with(VENDOR("21s"), ""));
		CHECK(open_hosts() == HOSTS);
	}
}

static bool is_isolated(void)
{
	on(home);
	return !reaches(20, VM, 7000) &&
	       !datagram(&(struct conversation){.vm = VM, .peer = 20}, false, 8);
}

static bool has_quarantine(void)
{
	on(home);
	return shows("-j status", "{'quarantined':['vm1']}");
}

static void announce_many_addresses(void)
{
	const struct side side = host_side(3), all = {{255, 255, 255, 255, 255, 255}, {}, {}};

	for (uint8_t last = 100; last < 116; last++) {
		const uint8_t address[4] = {10, 77, 0, last}, nobody[6] = {};
		struct frame f = frame_ethernet(&side, &all, 0x0806);

		frame_arp(&f, 1, side.mac, address, nobody, address);
		PATIENTLY ()
			if (frame_passes(3, false, &f))
				break;
	}
}

static void test_quarantine(void)
{
	TEST("a quarantine ends the VM's connection, and shows; an operator's host may order it")
	{
		CHECK(!is_isolated() && goes_on_at_home() && soon_shows("status", ""));
		on(1);
		CHECK(dfwctl("quarantine vm1") != 0 && !is_isolated());
		CHECK(shows("quarantine vm1", "vport vm1: quarantined"));
		CHECK(is_isolated() && !goes_on_at_home() && has_quarantine());
		CHECK(shows("vport show vm1", "state quarantined"));
		CHECK(soon_shows("trace --from vm1 --to 192.0.2.9 80",
				 "dfw/quarantine-out*unquarantine vm1"));
		on(2);
		CHECK(soon_shows("vport list", "vm1 h0 tap1 quarantined"));
	}
	TEST("no command takes the vport or its device away meanwhile")
	{
		on(0);
		CHECK(writes("/etc/dfw/vports", "[]"));
		CHECK(fails("vport apply --prune --force /etc/dfw/vports", 2, "unquarantine vm1"));
		CHECK(fails("vport del vm1 --force", 2, "unquarantine vm1"));
		CHECK(fails("vport set vm1 --dev other0", 2, "unquarantine vm1") && is_isolated());
	}
	TEST("it holds for new addresses, and through a restart, new tags and a migration")
	{
		on(0);
		CHECK(does("vport set vm1 --ip +fd77::1 --tag a=b"));
		CHECK(does("vport set vm1 --tag -dfw-quarantine") && is_isolated());
		CHECK(writes("/etc/dfw/vports",
			     "[{\"name\":\"vm1\",\"dev\":\"tap1\",\"macs\":[\"02:00:00:00:77:01\"],"
			     "\"ips\":[\"10.77.0.1\",\"fd77::1\"]}]"));
		CHECK(does("vport apply /etc/dfw/vports") && dfwd_restarts() && is_isolated());
		CHECK(!datagram(&(struct conversation){.vm = VM, .peer = 20, .v6 = true}, false,
				8));
		CHECK(say(move()) && is_isolated());
		on(0);
		CHECK(soon_shows("unquarantine vm1", "released") && !is_isolated());
		CHECK(datagram(&(struct conversation){.vm = VM, .peer = 20, .v6 = true}, false, 8));
	}
	TEST("it follows a migration that was prepared before it")
	{
		passes_seconds(2); /* until all hosts know that the last quarantine has ended */
		CHECK(say(until(ready_to_leave)));
		on(0);
		CHECK(does("quarantine vm1"));
		on(home);
		CHECK(say(finish_move()) && is_isolated() && has_quarantine());
		CHECK(soon_shows("unquarantine vm1", "") && !is_isolated());
		collect();
	}
}

/* The VM looks up api.example.org, and gets 198.51.100.80. */
static bool looks_up(int vm)
{
	uint8_t message[] =
		"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\003api\007example\003org\0\0\x01\0\x01"
		"\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\xc6\x33\x64\x50";
	struct conversation c = {.vm = vm, .peer = 53, .peer_port = 53};
	bool passes = true;

	for (int answer = 0; answer < 2; answer++) {
		const size_t bytes = sizeof(message) - 1 - (answer ? 0 : 16);
		struct frame f = conversation_frame(&c, answer, IPPROTO_UDP);

		message[2] |= answer << 7;
		message[7] = (uint8_t)answer;
		frame_udp(&f, answer ? 53 : c.vm_port, answer ? c.vm_port : 53, bytes);
		memcpy(f.bytes + f.len - bytes, message, bytes);
		passes &= frame_passes(vm, answer, &f);
	}
	return passes;
}

#define GROUPS                                                                                \
	BASE "group pay { fqdn \"*.example.org\", fqdn www.example.net }\ngroup guests { "    \
	     "10.9.0.0/16 }\n"                                                                \
	     "group all { vport vm2, vport vm3, guests, pay }\n"                              \
	     "dns: allow out to 10.77.0.53 service udp 53\npay: allow from vport vm3 to pay " \
	     "service https\n"                                                                \
	     "guest: allow from guests to vport vm2 service ssh\nrest: drop out service tcp\n"

static void test_groups(void)
{
	TEST("`group show` has the vports, addresses and learned addresses of all hosts")
	{
		CHECK(applies_with(GROUPS, "") && does("group add guests 10.8.0.1"));
		CHECK(shows("-j group show pay", "[{'contents':[]},{'contents':[]}]"));
		on(2);
		CHECK(looks_up(3));
		on(1);
		CHECK(shows("group show all",
			    "vport vm2 policy - - 10.77.0.2 vport vm2 - - fd77::2 vport vm2*"
			    "10.77.0.3 vport vm3*guests policy - - 10.8.0.1 group - - 10.9.0.0/16 "
			    "group - - "
			    "pay policy - - 198.51.100.80 *.example.org, learned by vm3"));
		CHECK(shows("-j group list",
			    "[{'name':'pay'},{'policy':1,'added':1},{'name':'all'}]"));
		CHECK(fails("group show none", 2, "there is no group 'none'"));
	}
	TEST("`trace` names the groups of a learned or added address")
	{
		CHECK(shows("trace --from vm3 --to 198.51.100.80 443", "198.51.100.80 (pay, all)"));
		CHECK(shows("trace --from vm2 --to 198.51.100.80 443", "(in no group)"));
		CHECK(shows("trace --from 10.8.0.1 --to vm2 22", "10.8.0.1 (guests, all)"));
	}
	TEST("`trace` takes a host name, whether or not the VM has looked it up")
	{
		CHECK(shows("trace --from vm3 --to api.example.org 443",
			    "has learned*198.51.100.80 (pay, all)*verdict pass"));
		CHECK(shows("trace --from vm3 --to example.org 443",
			    "has no address*(in no group)*default/rest"));
		CHECK(shows("trace --from vm2 --to a.b.example.org 443",
			    "has no address*default/rest"));
		CHECK(shows("trace --from vm3 --to www.example.net 443",
			    "has no address*(pay, all)*verdict pass"));
		CHECK(fails("trace --from vm3 --to 10.0.0.300 443", 2, "not an address"));
	}
	TEST("`rules VPORT` leaves out rules about other machines")
	{
		CHECK(shows("rules vm3", "default/pay") && !strstr(printed, "default/guest"));
		CHECK(shows("rules vm2", "default/guest") && !strstr(printed, "default/pay"));
		on(0);
		CHECK(does("group add guests 10.77.0.3") && shows("rules vm3", "default/guest"));
	}
	TEST("no member of run time takes in a host name")
	{
		const struct dfw_addr name = policy_name_address("example.org", true);
		char text[ADDR_TEXT_LEN];
		_cleanup_free_ char *add = host_text("group add guests ::2-ffff:: ::/8 1::/16 %s",
						     addr_format(&name, text));

		CHECK(does("group del guests 10.77.0.3"));
		CHECK(applies_with("no: drop out to guests service tcp\n" GROUPS, "") && does(add));
		on(2);
		for (int compiled = 0; compiled < 2; compiled++) {
			CHECK(soon_shows("trace --from vm3 --to 2001:db8::1 443", "default/no"));
			CHECK(looks_up(3) && shows("trace --from vm3 --to api.example.org 443",
						   "(pay, all)*verdict pass"));
			CHECK(compiled || dfwd_restarts());
		}
	}
	TEST("learned addresses that do not fit are left out of an entry, and `status` fails")
	{
		_cleanup_free_ char *enlarge = NULL;
		char set[2048] = "vport set vm3 --profile learner --tag app=big";

		for (unsigned int i = 0; i < 110; i++)
			snprintf(set + strlen(set), sizeof(set) - strlen(set), ",%x=v",
				 i * 2654435761U);
		enlarge = strdup(set);
		on(0);
		CHECK(applies_with(BASE "profile learner { learn-addresses on }\n"
					"group big { tag app=big }\n",
				   ""));
		on(2);
		CHECK(does(set));
		for (int i = 1; i < 30 && dfwctl(set) == 0; i++)
			snprintf(set, sizeof(set), "vport set vm3 --ip +fd78::%d", i);
		CHECK(fails(set, 2, "together are too large for a cluster"));
		CHECK(soon_shows("-j cluster status", "{'oversized_vports':0}"));
		/* New addresses replace old ones, so only larger tags can overfill the entry. */
		announce_many_addresses();
		CHECK(shows("-j cluster status", "{'oversized_vports':0}"));
		CHECK(does("vport set vm3 --tag app=big"));
		announce_many_addresses();
		CHECK(does(enlarge));
		CHECK(soon_ends_with("status", 1, "rules there may miss them: 1"));
		on(0);
		CHECK(soon_shows("trace --from 10.77.0.3 --to vm1 22", "vm1@h0*from vm3 (big)"));
		on(2);
		CHECK(does("vport set vm3 --tag app=big") && soon_shows("status", ""));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	test_for();
	test_groups();
	test_quarantine();
	return cluster_end();
}
