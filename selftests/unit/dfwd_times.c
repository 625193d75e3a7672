// SPDX-License-Identifier: GPL-2.0
/* Checks in a cluster that a rule's time, a block and a quarantine outlast other changes. This test
 * is built only as world_times, where waiting takes no time. */
#include "dfwd_cluster.h"
#include "dfwd_ctl.h"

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
	return writes_policy(text) && shows("policy apply --wait 30 " POLICY_FILE, wanted);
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
		passes_seconds(10);
		CHECK(open_hosts() == 0);
	}
	TEST("an ended `for` stays ended at an apply, which says so, and at a rollback")
	{
		CHECK(applies_with(VENDOR("20s"), ENDED) && open_hosts() == 0);
		CHECK(does("policy rollback --wait 30") && open_hosts() == 0);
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

static void test_quarantine(void)
{
	TEST("a quarantine ends the VM's connection, and holds after a restart and a migration")
	{
		CHECK(!is_isolated() && goes_on_at_home());
		CHECK(does("vport set vm1 --tag dfw-quarantine=yes"));
		CHECK(is_isolated() && !goes_on_at_home());
		CHECK(dfwd_restarts() && is_isolated());
		CHECK(say(move()) && is_isolated());
		collect();
	}
}

int main(void)
{
	cluster_begin();
	test_for();
	test_quarantine();
	return cluster_end();
}
