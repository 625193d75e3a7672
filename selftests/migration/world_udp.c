// SPDX-License-Identifier: GPL-2.0
/* Which UDP flows are replicated, and what a failover, a migration and a share group get of them:
 * invariants F11 and F12 in docs/dev/sync-design.md. Only a flow lets a datagram reach the VM. */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define MAC "--mac 02:00:00:00:77:01"

static void wait_seconds(int seconds)
{
	poll(NULL, 0, seconds * 1000);
}

static bool hears(struct conversation *c)
{
	return datagram(c, true, 8);
}

static struct conversation answered_query(uint16_t port)
{
	struct conversation c = {.vm = VM, .peer = 20, .peer_port = port};

	CHECK(!hears(&c) && datagram(&c, false, 8) && hears(&c));
	return c;
}

static struct conversation stream(uint16_t port)
{
	struct conversation c = answered_query(port);

	wait_seconds(3);
	CHECK(hears(&c));
	wait_seconds(1);
	return c;
}

static json_int_t replicated(void)
{
	wait_seconds(3);
	return number_of("-j migrate status vm1", "flows");
}

static void plug_in(int number)
{
	on(number);
	host->taps[VM] = kernel_add_device("tap1");
}

static void restart_syncd(int number)
{
	on(number);
	syncd_end(number, SIGKILL);
	syncd_start(number);
	CHECK(until(sees_all));
	on(home);
}

static void test_queries(void)
{
	TEST("an answered query is replicated only once it is used again, also after a restart")
	{
		const json_int_t before = replicated();
		struct conversation query = answered_query(5000);

		CHECK(replicated() == before);
		restart_syncd(home);
		CHECK(replicated() == before);
		CHECK(hears(&query) && replicated() == before + 1);
	}
}

static void test_migration(void)
{
	TEST("a migration copies a stream's latest packets, and new queries, before the VM pauses")
	{
		struct conversation busy = stream(5001), late;

		CHECK(hears(&busy) && hears(&busy));
		wait_seconds(1);
		CHECK(say(until(ready_to_leave)));
		late = answered_query(5002);
		on(1);
		CHECK(soon_shows("-j flow list --host h1 --port 5001",
				 "[{'packets':{'reply':4}}]"));
		CHECK(soon_shows("-j flow list --host h1 --port 5002",
				 "[{'state':'udp-replied'}]"));
		on(0);
		CHECK(say(finish_move()) && hears(&busy) && hears(&late));
	}
	TEST("it takes the queries from before it began")
	{
		struct conversation query;

		wait_seconds(5);
		query = answered_query(5003);
		wait_seconds(1);
		CHECK(say(move()) && hears(&query));
	}
}

static bool vm_runs(void)
{
	return opens(VM, 7000);
}

static void test_failover(void)
{
	struct conversation busy = stream(5004), rare = stream(5005), expired = stream(5006);
	struct conversation killed = stream(5007), fresh;
	const int dead = home;

	TEST("a failover keeps a new stream, and one that is twice as old as its timeout")
	{
		for (int seconds = 10; seconds <= 560; seconds += 10) {
			wait_seconds(10);
			CHECK(hears(&busy) && hears(&killed));
			CHECK(seconds != 280 || hears(&rare));
		}
		/* The copies are made anew, from the owner's records. */
		restart_syncd((home + 1) % HOSTS);
		restart_syncd((home + 2) % HOSTS);
		CHECK(shows("-j flow kill --port 5007", "{'killed':1}"));
		fresh = stream(5008);
		CHECK(hears(&rare));
		wait_seconds(2);
		syncd_end(home, SIGKILL);
		unplug();
		home = (home + 1) % HOSTS;
		plug_in(home);
		CHECK(does("vport add vm1 --dev tap1 --moved " MAC) && until(vm_runs));
		CHECK(hears(&busy) && hears(&fresh));
	}
	TEST("it revives neither an expired stream nor a killed one")
	{
		CHECK(!hears(&expired) && !hears(&killed));
	}
	TEST("a stream whose long pause ended just before the failover does not expire early")
	{
		wait_seconds(200);
		CHECK(hears(&rare));
	}
	on(dead);
	syncd_start(dead);
}

static void test_share_group(void)
{
	TEST("a member of a share group gets the queries from before and after it joined")
	{
		const int other = (home + 1) % HOSTS;
		struct conversation early, late;

		on(home);
		early = answered_query(5009);
		wait_seconds(1);
		CHECK(does("vport set vm1 --share pair"));
		wait_seconds(2); /* until the other host knows it */
		plug_in(other);
		CHECK(does("vport add twin --dev tap1 --share pair --ip 10.77.0.2 --shared-ip "
			   "10.77.0.1 " MAC));
		wait_seconds(10);
		on(home);
		late = answered_query(5010);
		wait_seconds(1);
		on(other);
		CHECK(hears(&early) && hears(&late));
	}
}

int main(void)
{
	operators = HOSTS;
	kernel_polls_changes = true;
	cluster_begin();
	world_is_sleepy = true;
	test_queries();
	test_migration();
	test_failover();
	test_share_group();
	return cluster_end();
}
