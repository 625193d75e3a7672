// SPDX-License-Identifier: GPL-2.0
/* Takes rights away while disks are full or hosts are away, and checks that no restart brings them
 * back. Only h0 is an operator host. */
#define PER_PROCESS thread_local
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define WEB_ONLY 5432
#define RULES	 POLICY("7001") "web: allow in from tag app=web service tcp 5432\n"

static void stop(int number)
{
	on(number);
	syncd_end(number, SIGKILL);
}

static void start(int number)
{
	on(number);
	syncd_start(number);
}

/* Restarts both daemons. */
static bool restarts(int number)
{
	stop(number);
	dfwd_end(SIGKILL);
	start(number);
	return dfwd_start();
}

/* Whether the address of `peer` has only a stranger's rights at a local VM, for some seconds. */
static bool stays_stranger(int peer, int vm)
{
	for (int i = 0; i < 30; i++, poll(NULL, 0, 200))
		if (reaches(peer, vm, WEB_ONLY))
			return false;
	return reaches(peer, vm, 7000);
}

static void plug_vm2(bool in)
{
	if (!in)
		kernel_remove_device(host->taps[2]);
	host->taps[2] = in ? kernel_add_device("tap2") : 0;
}

/* vm2 begins on h2. That host dies, and the VM is started on h1. */
static void fail_over(void)
{
	on(2);
	CHECK(adds_vport(2, "--tag app=web"));
	on(1);
	CHECK(soon_reaches(2, 3, WEB_ONLY, true));
	stop(2);
	plug_vm2(false);
	on(1);
	CHECK(soon_shows("-j cluster status", "{'lost_vports':1}"));
	CHECK(does("vport add vm2 --dev tap2 --mac 02:00:00:00:77:02 --moved"));
	CHECK(soon_reaches(20, 2, 7000, true));
	on(0);
	CHECK(soon_shows("-j vport list", "[{},{'name':'vm2','host':'h1'},{}]"));
	CHECK(reaches(2, VM, WEB_ONLY));
	on(1);
}

static bool vm2_stays_deleted(void)
{
	on(0);
	return soon_reaches(2, VM, WEB_ONLY, false) && stays_stranger(2, VM) &&
	       shows("-j vport list", "[{'name':'vm1'},{'name':'vm3'}]");
}

static void bring_back_h2(void)
{
	start(2);
	CHECK(soon_shows("-j vport list --local", "[]"));
	plug_vm2(true);
	CHECK(vm2_stays_deleted());
}

static void test_deletion(void)
{
	TEST("a vport that is deleted after a failover stays deleted when its last host restarts")
	{
		fail_over();
		CHECK(does("vport del vm2") && vm2_stays_deleted());
		for (int i = 0; i < 2; i++)
			CHECK(restarts(1) && vm2_stays_deleted());
	}
	TEST("it stays deleted when that host has deleted many others")
	{
		on(1);
		for (int i = 0; i < 45; i++, poll(NULL, 0, 100))
			CHECK(does("vport add brief --dev none0 --mac 02:00:00:00:77:09") &&
			      does("vport del brief"));
		CHECK(vm2_stays_deleted());
	}
	TEST("its first host deletes it on its return, and the last host then forgets it")
	{
		bring_back_h2();
		CHECK(restarts(1) && stays_stranger(2, 3));
		CHECK(streq(host_sql(SYNC_DB, "SELECT count(*) FROM ledger"), "1"));
	}
	TEST("a vport stays deleted although dfwsyncd was down at its deletion")
	{
		fail_over();
		stop(1);
		CHECK(does("vport del vm2"));
		start(1);
		CHECK(vm2_stays_deleted());
		bring_back_h2();
	}
}

static void test_disks(void)
{
	TEST("a host with a full disk keeps the removal of a tag, and restarts alone")
	{
		on(0);
		CHECK(does("vport set vm1 --tag app=web"));
		on(1);
		CHECK(soon_reaches(VM, 3, WEB_ONLY, true));
		world->disk_full = true;
		on(0);
		CHECK(does("vport set vm1 --tag app=none"));
		on(1);
		CHECK(soon_reaches(VM, 3, WEB_ONLY, false) && stays_stranger(VM, 3));
		stop(0);
		stop(2);
		CHECK(restarts(1) && stays_stranger(VM, 3));
		world->disk_full = false;
		start(2);
		start(0);
		CHECK(until(sees_all));
	}
	TEST("the revocation of a token names a host that cannot save it")
	{
		CHECK(does("token add ann --role viewer") && does("token add bob --role viewer"));
		on(1);
		world->disk_full = true;
		on(0);
		CHECK(does("token revoke ann"));
		on(1);
		world->disk_stuck = true;
		on(0);
		CHECK(fails("token revoke bob", 4, "h1") && fails("status", 1, "revoked tokens"));
		on(1);
		world->disk_full = world->disk_stuck = false;
		CHECK(soon_shows("status", ""));
	}
}

static void test_revocation(void)
{
	TEST("status names a revocation that a failing disk has not taken")
	{
		on(2);
		CHECK(adds_vport(2, "--tag app=web"));
		on(1);
		CHECK(soon_reaches(2, 3, WEB_ONLY, true));
		world->disk_full = world->disk_stuck = true;
		on(0);
		CHECK(does("cluster revoke h2"));
		CHECK(soon_ends_with("status", 1, "revocations of hosts"));
	}
	TEST("a revocation on a full disk outlasts a restart while the CA's host is away")
	{
		on(1);
		world->disk_stuck = false;
		CHECK(stays_stranger(2, 3));
		CHECK(fails("status", 1, "disk is full") && !strstr(printed, "revocations"));
		stop(0);
		CHECK(restarts(1) && stays_stranger(2, 3));
		CHECK(shows("-j cluster status", "{'hosts':[{},{},{'host':'h2','revoked':true}]}"));
		world->disk_full = false;
		start(0);
	}
}

int main(void)
{
	cluster_begin();
	CHECK(writes(POLICY_FILE, RULES) && does("policy apply --wait 30 " POLICY_FILE));
	on(1);
	CHECK(adds_vport(3, ""));
	test_deletion();
	test_disks();
	test_revocation();
	return cluster_end();
}
