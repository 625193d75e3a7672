// SPDX-License-Identifier: GPL-2.0
/* The way from monitor mode to enforcement in a cluster: previews, readiness and commit-confirm. */
#define PER_PROCESS thread_local
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define RULES "a: allow in service tcp 80, tcp 7000\ndefault in drop\ndefault out allow\n"
#define FTP   "f: allow in service ftp\n" RULES

static void on_host_of(int vm)
{
	on(vm == VM ? home : vm - 1);
}

static bool rolls_out(const char *policy)
{
	on(0);
	return writes(POLICY_FILE, policy) && does("policy apply --wait 30 " POLICY_FILE);
}

static bool is_called(int peer, int vm, uint16_t port)
{
	bool passes;

	on_host_of(vm);
	passes = handshake(&(struct conversation){.vm = vm, .peer = peer, .vm_port = port});
	on(0);
	return passes;
}

static bool monitors(int vm)
{
	return is_called(20, vm, 23);
}

static bool hears_multicast(int vm)
{
	struct side ends[] = {dual_side(20), dual_side(vm)};
	struct frame f;

	memcpy(ends[1].ip4, (uint8_t[]){239, 0, 0, 9}, 4);
	memcpy(ends[1].mac, (uint8_t[]){1, 0, 0x5e, 0, 0, 9}, 6);
	f = frame_ip(&ends[0], &ends[1], false, IPPROTO_UDP);
	frame_udp(&f, 999, 999, 8);
	on_host_of(vm);
	return frame_passes(vm, true, &f);
}

static void test_previews(void)
{
	TEST("the dry run lists what both policies deny at a monitored vport, and only there")
	{
		CHECK(is_called(20, 2, 1433) && is_called(20, 3, 80) && !is_called(20, 1, 1433));
		CHECK(shows("-j policy diff active active",
			    "{'flows':[{'dport':1433,'after':{'monitored':true}}],"
			    "'past':[{'dport':1433,'blocked_at':['vm2']}]}"));
	}
	TEST("the overview tells which application is ready")
	{
		CHECK(shows("vport readiness --since 2001-01-01", "not ready"));
		CHECK(shows("-j vport readiness --by tag:app",
			    "{'applications':[{'name':'db','state':'not ready','flows':1,'past':1},"
			    "{'name':'web','state':'ready','vports':['vm3']}]}"));
		CHECK(shows("vport readiness", "tcp 1433"));
	}
	TEST("the dry run of enforcing has the losses of its vports, and changes nothing")
	{
		CHECK(shows("-j vport set vm3 --mode enforce --dry-run", "{'ends':0,'past':[]}"));
		CHECK(shows("vport set env=x --mode enforce --dry-run", "1 active flow would end"));
		CHECK(shows("vport set vm2 --tag a=b --dry-run", "vm2 would be changed"));
		CHECK(is_called(20, 2, 1433) && shows("vport show vm2", "app=db"));
	}
	TEST("multicast from outside is listed, and counts unless another vport accepts it")
	{
		CHECK(hears_multicast(2) && hears_multicast(3));
		on(0);
		CHECK(shows("-j vport set vm3 --mode enforce --dry-run",
			    "{'applications':[{'state':'check'}],'past':[{'dport':999}]}"));
		CHECK(rolls_out(
			"m: allow in to 239.0.0.9 service udp 999 applied-to vport vm2\n" RULES));
		CHECK(shows("-j vport set vm3 --mode enforce --dry-run",
			    "{'applications':[{'state':'ready'}],'past':[{'dport':999}]}"));
	}
	TEST("a port scan takes a few lines of it, and hides no real connection")
	{
		size_t nr_lines = 0;

		on_host_of(2);
		for (uint16_t port = 3000; port < 3100; port++)
			datagram(&(struct conversation){.vm = 2, .peer = 21, .vm_port = port}, true,
				 1);
		on(0);
		CHECK(shows("vport readiness", "95 more unanswered*tcp 1433"));
		for (const char *at = printed; (at = strchr(at, '\n')); at++)
			nr_lines++;
		CHECK(nr_lines < 40);
	}
}

static void test_commit_confirm(void)
{
	TEST("one wrong vport or option changes none")
	{
		CHECK(fails("vport set vm2 wrong --mode enforce", 2, "wrong"));
		CHECK(fails("vport set env=y --mode enforce", 2, "no vport has the tag"));
		CHECK(fails("vport set vm2 vm3 --tag a=b", 2, "one vport"));
		CHECK(fails("vport set vm2 --confirm 5", 2, "--mode enforce") && monitors(2));
	}
	TEST("unconfirmed vports return to monitor mode, and one that enforced stays closed")
	{
		struct conversation c = {.vm = 2, .vm_port = 24};

		on(1);
		CHECK(handshake(&c));
		on(0);
		CHECK(does("vport set vm1 env=x --mode enforce --confirm 8"));
		CHECK(does("vport set vm3 --tag +a=b") && !monitors(2) && !monitors(3));
		on(1);
		CHECK(!goes_on(&c) && shows("status", "vm2 returns to monitor mode"));
		CHECK(dfwd_restarts() && !monitors(2));
		poll(NULL, 0, 11000);
		CHECK(monitors(2) && monitors(3) && !monitors(1));
		CHECK(soon_shows("-j vport list",
				 "[{},{'state':'monitoring'},{'state':'monitoring'}]"));
		CHECK(fails("vport confirm vm2", 2, "is in monitor mode"));
	}
	TEST("a mode replaces a running commit-confirm")
	{
		CHECK(does("vport set vm1 --mode monitor"));
		CHECK(does("vport set vm1 vm2 --mode enforce --confirm 1h") && !monitors(1));
		CHECK(does("vport set vm2 --mode monitor") && monitors(2));
		CHECK(does("vport set vm1 --mode enforce") && !monitors(1));
	}
	TEST("confirmed vports keep enforcing")
	{
		CHECK(does("vport set env=x --mode enforce --confirm 3"));
		CHECK(shows("-j vport confirm env=x", "[{'changed':true},{'changed':true}]"));
		poll(NULL, 0, 5000);
		CHECK(!monitors(2) && !monitors(3) && is_called(20, 3, 80));
		CHECK(shows("-j policy diff active active", "{'past':[]}"));
	}
}

static void test_helpers(void)
{
	TEST("previews know a helper's data connections, but not another client's or service's")
	{
		CHECK(rolls_out("o: allow in service tcp 21, tcp 3389, tcp 50000-50100\n" RULES));
		CHECK(writes(POLICY_FILE, FTP) && does("policy stage " POLICY_FILE));
		CHECK(is_called(30, 2, 21) && is_called(30, 2, 50001));
		CHECK(is_called(30, 2, 3389) && is_called(31, 2, 50002));
		CHECK(shows("-j policy apply --dry-run " POLICY_FILE,
			    "{'past':[{'dport':3389},{'dport':50002}],'past_related':[{'dport':"
			    "50001}]}"));
		CHECK(shows("stage report", "tcp 50001 allowed by default/o allowed by a helper"));
		CHECK(has_words(printed, "tcp 50002 allowed by default/o dropped"));
		CHECK(writes(POLICY_FILE, "f: allow in service tcp 21\n" RULES));
		CHECK(shows("-j policy apply --dry-run " POLICY_FILE, "{'past':[{},{},{}]}"));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	TEST("two other hosts have a vport in monitor mode")
	{
		CHECK(rolls_out(RULES));
		on(1);
		CHECK(adds_vport(2, "--tag app=db,env=x --mode monitor --adopt 0"));
		on(2);
		CHECK(adds_vport(3, "--tag app=web,env=x --mode monitor --adopt 0"));
		poll(NULL, 0, 2000);
	}
	test_previews();
	test_commit_confirm();
	test_helpers();
	TEST("a migration ends a commit-confirm")
	{
		CHECK(rolls_out(RULES) && does("vport set vm1 --mode monitor"));
		CHECK(does("vport set vm1 --mode enforce --confirm 1h") && !monitors(1));
		CHECK(until(ready_to_leave));
		unplug();
		CHECK(until(starts_to_leave));
		on(++home);
		host->taps[VM] = kernel_add_device("tap1");
		CHECK(until(arrives) && monitors(1));
		poll(NULL, 0, 2000); /* until the registry names the new host */
		CHECK(fails("vport confirm vm1", 2, "is in monitor mode"));
	}
	TEST("a VM that has just migrated is not known to be ready")
	{
		CHECK(rolls_out("default allow\n"));
		CHECK(shows("vport readiness --by vport", "vm1 unknown") && rolls_out(RULES));
	}
	TEST("no application is ready while a host is missing")
	{
		CHECK(does("vport add idle --dev none0 --mac 02:00:00:00:99:01 --mode monitor"));
		CHECK(shows("vport readiness --by vport", "idle ready"));
		CHECK(does("vport set idle --mode enforce --confirm 1h"));
		CHECK(shows("vport readiness --by vport", "idle check"));
		CHECK(does("vport set idle --mode monitor"));
		syncd_end(2, SIGKILL);
		on(0);
		CHECK(ends_with("vport readiness --by vport", 4, "idle unknown"));
		syncd_start(2);
	}
	return cluster_end();
}
