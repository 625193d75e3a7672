// SPDX-License-Identifier: GPL-2.0
/* Checks that dfwd adds rule sets to its active tables for an application's first VM, a retag and a
 * quarantine, and compiles nothing for a block. The tables have too many classes for a row each. */
#include "common/base/arena.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

static const char *policy_text(struct arena *arena)
{
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);

	fputs("group partners { }\n"
	      "lan: allow in from 10.77.0.0/17 service tcp 2000-2999\n",
	      out);
	for (int i = 0; i < 400; i++)
		fprintf(out, "r%d: drop in from 10.77.%d.%d to vport vm1 service tcp %d\n", i,
			i / 200, 50 + i % 200, 2000 + i);
	for (int i = 0; i < 2000; i++)
		fprintf(out, "far%d: allow in to tag app=far%d service tcp 80\n", i, i);
	fputs("shop: allow in from 10.77.0.32/29, 10.77.0.60 to tag app=shop service tcp 80\n"
	      "shop-own: allow in from tag app=shop to tag app=shop service tcp 81\n"
	      "shop-partners: allow in from partners to tag app=shop service tcp 82\n"
	      "mail: allow in from 10.77.0.40 to tag app=mail service tcp 25, tcp 2990-3010\n"
	      "default in drop\ndefault out allow\n",
	      out);
	return memory_stream_close(&stream, arena);
}

static json_int_t count_compiles(void)
{
	return number_of("-j status --local", "changes_staged");
}

/* The rules that the first VMs have had from the start. */
static bool old_rules_hold(void)
{
	return reaches(60, 1, 2011) && reaches(33, 1, 2995) && !reaches(33, 1, 3005) &&
	       reaches(60, 2, 2010) && reaches(40, 2, 2999) && !reaches(40, 2, 3000) &&
	       !reaches(60, 2, 80);
}

int main(void)
{
	_cleanup_arena_ struct arena arena = {};
	json_int_t before;

	world_is_sleepy = true;
	cluster_begin();
	adds_vport(2, "--tag app=other");
	enforces(policy_text(&arena));
	does("group add partners 10.77.0.33 10.77.0.45");
	before = count_compiles();
	TEST("an application's first VM gets its rules, and the others keep theirs")
	{
		CHECK(before >= 0 && old_rules_hold());
		CHECK(adds_vport(3, "--tag app=shop"));
		CHECK(reaches(33, 3, 80) && reaches(60, 3, 80) && !reaches(40, 3, 80));
		CHECK(reaches(61, 3, 2011) && !reaches(2, 3, 81));
		CHECK(old_rules_hold());
		CHECK_EQ(count_compiles(), before);
	}
	TEST("they see the members that a group got before any rule of the host used it")
	{
		CHECK(reaches(33, 3, 82) && reaches(45, 3, 82) && !reaches(34, 3, 82));
		CHECK(does("group add partners 10.77.0.34") && reaches(34, 3, 82));
	}
	TEST("so does a VM with another tag, and its peers see that tag")
	{
		CHECK(does("vport set vm2 --tag app=shop") && reaches(2, 3, 81));
		CHECK(does("vport set vm3 --tag app=mail"));
		CHECK(reaches(40, 3, 25) && reaches(40, 3, 3005) && !reaches(41, 3, 3005));
		CHECK(!reaches(35, 3, 80) && !reaches(3, 2, 81));
		CHECK(does("vport set vm2 --tag app=other") && old_rules_hold());
		CHECK_EQ(count_compiles(), before);
	}
	TEST("a quarantine compiles only the rules of its VM")
	{
		CHECK(does("quarantine vm3") && !reaches(40, 3, 25) && old_rules_hold());
		CHECK(soon_shows("drops", "quarantine-in"));
		CHECK(does("unquarantine vm3") && reaches(40, 3, 25));
		CHECK_EQ(count_compiles(), before);
	}
	TEST("a block compiles nothing, neither the first nor those of many classes")
	{
		for (int peer = 50; peer < 100; peer++) {
			CHECK(reaches(peer, 2, 2500));
			CHECK(does(arena_printf(&arena, "block 10.77.0.%d", peer)));
			CHECK(!reaches(peer, 2, 2500) && !reaches(peer, 1, 2500));
		}
		CHECK(does("block 10.77.0.3 --force=covered-vport") && !reaches(40, 3, 25));
		CHECK(does("unblock 10.77.0.3 10.77.0.60") && reaches(40, 3, 25));
		CHECK_EQ(count_compiles(), before);
	}
	TEST("the kernel has what dfwd thinks it has, and a restart keeps the verdicts")
	{
		CHECK(does("status --drift"));
		CHECK(dfwd_restarts() && reaches(40, 3, 3005) && old_rules_hold());
	}
	return cluster_end();
}
