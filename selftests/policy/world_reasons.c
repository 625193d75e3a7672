// SPDX-License-Identifier: GPL-2.0
/* Checks that the reasons of blocks and quarantines reach all hosts, and last. */
#define PER_PROCESS thread_local
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define BLOCKS "group show dfw-blocked --local"

static void test_blocks(void)
{
	TEST("a block's reason reaches a host that was away, and survives a restart")
	{
		syncd_end(2, SIGKILL);
		on(0);
		CHECK(fails("block 192.0.2.1 192.0.2.2 --comment INC-1", 4, "2 blocked"));
		on(2);
		syncd_start(2);
		CHECK(soon_shows(BLOCKS, "192.0.2.1 added - INC-1"));
		CHECK(dfwd_restarts() && shows(BLOCKS, "192.0.2.2 added - INC-1"));
		on(0);
		CHECK(until(sees_all));
	}
	TEST("a later block replaces it, unless that is only for a time")
	{
		CHECK(does("block 192.0.2.1 --comment INC-2"));
		CHECK(does("block 192.0.2.2 192.0.2.3 --for 1h --comment ban"));
		for (int i = 0; i < HOSTS; i++) {
			on(i);
			CHECK(shows(BLOCKS, "INC-2*INC-1*ban"));
		}
	}
	TEST("it ends with the block")
	{
		on(0);
		CHECK(does("unblock 192.0.2.1") && does("block 192.0.2.1"));
		CHECK(shows(BLOCKS, "192.0.2.1 added - -*INC-1"));
		CHECK(fails("block 192.0.2.9 --comment a\tb", 2, "control"));
	}
}

static void test_quarantine(void)
{
	TEST("a quarantine keeps its reason through other tags, a restart and a move")
	{
		CHECK(does("quarantine vm1 --comment fault") &&
		      shows("quarantine vm1", "unchanged"));
		CHECK(does("vport set vm1 --tag app=web") && dfwd_restarts());
		CHECK(say(until(ready_to_leave)) && say(finish_move()));
		on(2);
		CHECK(soon_shows("vport list", "vm1 h1*dfw-quarantine=yes: fault"));
		on(0);
		CHECK(does("quarantine vm1 --comment INC-3") && shows("vport show vm1", "INC-3"));
		CHECK(shows("unquarantine vm1", "released") && shows("audit", "INC-3"));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	test_blocks();
	test_quarantine();
	return cluster_end();
}
