// SPDX-License-Identifier: GPL-2.0
/* Checks dfwd's database of vports on a full and on a failing disk, and its readers. */
#define PER_PROCESS _Thread_local
#include "dfwd_cluster.h"
#include "dfwd_ctl.h"

#define VM3 "vport add vm3 --dev tap3 --mac 02:00:00:00:77:03"

static bool dfwd_crashes(void)
{
	dfwd_end(SIGKILL);
	return dfwd_start();
}

static void test_disk(void)
{
	on(0);
	TEST("a full disk refuses changes of vports and uplinks, and nothing changes")
	{
		world->disk_full = true;
		CHECK(fails(VM3, 1, "space") && fails("vport del vm1", 1, "space"));
		CHECK(fails("vport set vm1 --ip 10.77.0.99", 1, "space"));
		CHECK(fails("uplink add up0", 1, "space"));
		CHECK(shows("-j vport list --local", "[{'name':'vm1'}]") && reaches(20, VM, 7000));
	}
	TEST("a quarantine is saved even then, and outlasts a crash")
	{
		CHECK(dfwd_restarts() && soon_reaches(20, VM, 7000, true));
		CHECK(does("quarantine vm1") && !reaches(20, VM, 7000));
		CHECK(dfwd_crashes() && !reaches(20, VM, 7000));
		world->disk_full = false;
		CHECK(soon_shows("unquarantine vm1", "") && soon_reaches(20, VM, 7000, true));
	}
	TEST("a vport whose commit fails is neither added nor removed")
	{
		world->disk_stuck = true;
		CHECK(fails(VM3, 1, "state.db") && fails("vport del vm1", 1, "state.db"));
		world->disk_stuck = false;
		CHECK(dfwd_crashes() && shows("-j vport list --local", "[{'name':'vm1'}]"));
		CHECK(soon_reaches(20, VM, 7000, true) && !reaches(20, VM, FORBIDDEN));
	}
	TEST("the vports of other hosts are saved as soon as there is space again")
	{
		world->disk_full = true;
		on(1);
		CHECK(adds_vport(2, "--tag app=db"));
		on(0);
		CHECK(soon_shows("-j vport list", "[{},{'name':'vm2'}]"));
		CHECK(fails("flow list --local --tag app=db", 2, "no vport"));
		world->disk_full = false;
		CHECK(soon_shows("flow list --local --tag app=db", ""));
	}
}

static void test_conflicts(void)
{
	TEST("a conflict is read without the daemons, and ends with the other vport")
	{
		on(0);
		CHECK(does("vport add idle --mac 02:00:00:00:78:01 --ip 10.77.0.3"));
		on(1);
		CHECK(adds_vport(3, ""));
		on(0);
		CHECK(soon_shows("-j vport list --local", "[{'conflict':'h1'},{'name':'vm1'}]"));
		syncd_end(0, SIGKILL);
		dfwd_end(SIGKILL);
		CHECK(shows("vport list --local", "10.77.0.3 counts for vport vm3 of host h1"));
		on(1);
		CHECK(does("vport del vm3"));
		on(0);
		CHECK(dfwd_start());
		syncd_start(0);
		CHECK(soon_shows("-j vport list --local", "[{'state':'no device'},{}]"));
	}
}

int main(void)
{
	cluster_begin();
	test_disk();
	test_conflicts();
	return cluster_end();
}
