// SPDX-License-Identifier: GPL-2.0
/* Checks which vport an address counts for, and that the registry outlives the daemons. Only h0 is
 * an operator's host. */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define STATE "/var/lib/dfw/t/"

/* Each port shows one way in which a rule can name a group. */
enum { WEB_ONLY = 5432, GUEST_ONLY = 80, GUEST_DENIED = 81, ALL_BUT_WEB = 82, ANYONE = 7000 };

#define RULES                                                         \
	POLICY("7001")                                                \
	"group web { tag app=web }\ngroup guests { tag app=guest }\n" \
	"web: allow in from web service tcp 5432\n"                   \
	"guest: allow in from guests service tcp 80\n"                \
	"no-guest: drop in from guests service tcp 81\n"              \
	"others: allow in service tcp 81\n"                           \
	"no-web: allow in from not web service tcp 82\n"              \
	"named: allow in from vport vm2 service tcp 83\n"

/* Checks the rights of the address 10.77.0.2 at the VM of h0. */
static bool has_rights(bool web_only, bool guest_only, bool guest_denied, bool all_but_web)
{
	on(0);
	return reaches(2, VM, ANYONE) && reaches(2, VM, WEB_ONLY) == web_only &&
	       reaches(2, VM, GUEST_ONLY) == guest_only &&
	       reaches(2, VM, GUEST_DENIED) == guest_denied &&
	       reaches(2, VM, ALL_BUT_WEB) == all_but_web;
}

static bool is_web(void)
{
	return has_rights(true, false, true, false);
}

static bool is_guest(void)
{
	return has_rights(false, true, false, true);
}

static bool is_stranger(void)
{
	return has_rights(false, false, true, true);
}

static bool is_ambiguous(void)
{
	return has_rights(false, false, false, false);
}

static bool soon(bool (*holds)(void))
{
	for (int i = 0; i < 50; i++, poll(NULL, 0, 250))
		if (holds())
			return true;
	return false;
}

/* Whether it holds now, and for longer than a vport lingers without its device. */
static bool stays(bool (*holds)(void))
{
	for (int i = 0; i < 11; i++, poll(NULL, 0, 500))
		if (!holds())
			return false;
	return true;
}

static void plug(int number, int vm, bool in)
{
	_cleanup_free_ char *name = host_text("tap%d", vm);

	on(number);
	if (!in)
		kernel_remove_device(host->taps[vm]);
	host->taps[vm] = in ? kernel_add_device(name) : 0;
}

static void syncd(int number, bool runs)
{
	on(number);
	if (runs)
		syncd_start(number);
	else
		syncd_end(number, SIGKILL);
}

static bool does_on(int number, const char *command)
{
	on(number);
	return does(command);
}

/* Ends dfwsyncd, and makes dfwd forget the other hosts' vports, as a thief can. */
static bool forgets(int number)
{
	syncd(number, false);
	dfwd_end(SIGKILL);
	return host_sql(STATE "state.db",
			"PRAGMA foreign_keys = ON; DELETE FROM vports WHERE remote") &&
	       dfwd_start();
}

/* Returns the malloc'd command that makes vm2 a guest with `nr` more tags, `step` apart. */
static char *with_tags(unsigned int nr, unsigned int step)
{
	char tags[4096] = "";

	for (unsigned int i = 0; i < nr; i++)
		snprintf(tags + strlen(tags), sizeof(tags) - strlen(tags), "k%x=v,", i * step);
	return host_text(
		"vport set vm2 --force=lost-denial --tag %s%0253d/%063d=long,empty=,app=guest",
		tags, 0, 0);
}

#define GUEST "vport add vm3 --dev tap3 --mac 02:00:00:00:77:03 --tag app=guest "

static void test_end_of_a_vm(void)
{
	TEST("an address has the rights of its vport while the VM runs, and is ambiguous after")
	{
		on(0);
		CHECK(writes(POLICY_FILE, RULES) && does("policy apply --wait 30 " POLICY_FILE));
		CHECK(is_stranger());
		on(1);
		CHECK(adds_vport(2, "--tag app=web") && soon(is_web) && stays(is_web));
		plug(1, 2, false);
		CHECK(soon(is_ambiguous));
	}
	TEST("listings and diff show the ambiguity")
	{
		CHECK(shows("group show web", "10.77.0.2 vport vm2, ambiguous"));
		CHECK(writes(POLICY_FILE, "group none { tag app=none }\n"
					  "new: drop in from none service tcp 7000\n" RULES));
		CHECK(shows("policy diff active " POLICY_FILE, "10.77.0.2*while VMs are stopped"));
		on(1);
		CHECK(shows("-j vport list --local", "[{'vm_stopped':true}]"));
	}
	TEST("the rights do not come back with the daemons, but with the VM")
	{
		syncd(1, false);
		CHECK(dfwd_restarts());
		syncd(1, true);
		CHECK(stays(is_ambiguous));
		plug(1, 2, true);
		CHECK(soon(is_web));
	}
	TEST("a vport that never gets a device gives its address no rights")
	{
		CHECK(does_on(
			2, "vport add any --mac 02:00:00:00:77:09 --ip 10.77.0.9 --tag app=web"));
		poll(NULL, 0, 2000);
		on(0);
		CHECK(!reaches(9, VM, WEB_ONLY) && !reaches(9, VM, GUEST_DENIED));
		CHECK(reaches(9, VM, ANYONE) && does("vport del any"));
	}
	TEST("no host takes the address of a VM that runs elsewhere")
	{
		on(2);
		CHECK(fails(GUEST "--ip 10.77.0.2", 2, "vm2*h1"));
		CHECK(fails(GUEST "--shared-ip 10.77.0.2", 2, "vm2*h1"));
		CHECK(does(GUEST "--ip 10.77.0.3"));
		CHECK(fails("vport set vm3 --ip 10.77.0.2", 2, "vm2*h1") && does("vport del vm3"));
	}
	TEST("a new VM at the address of a deleted one has its own rights")
	{
		plug(1, 2, false);
		CHECK(soon(is_ambiguous));
		CHECK(does_on(2, GUEST "--ip 10.77.0.2") && soon(is_guest));
		CHECK(shows("-j vport list", "[{},{'conflict':'h2'},{'conflict':null}]"));
	}
}

static void test_ambiguous(void)
{
	TEST("a running VM keeps its address at every moment, and the later VM is blocked")
	{
		CHECK(stays(is_guest));
		plug(1, 2, true);
		CHECK(stays(is_guest) && shows("vport list", "vm2: the VM of vport vm3 *first"));
		on(1);
		CHECK(!reaches(20, 2, ANYONE) && dfwd_restarts() && !reaches(20, 2, ANYONE));
		CHECK(shows("-j vport list --local", "[{'state':'conflict','conflict':'h2'}]"));
		CHECK(shows("vport show vm2", "conflict*quarantine"));
		on(0);
		CHECK(shows("group show web", "fd77::2") && !strstr(printed, "10.77.0.2"));
		CHECK(shows("group show guests", "10.77.0.2") && !strstr(printed, "ambiguous"));
	}
	TEST("the later VM has the address while the first is stopped, and no longer")
	{
		plug(2, 3, false);
		CHECK(soon(is_web) && stays(is_web));
		on(1);
		CHECK(reaches(20, 2, ANYONE));
		plug(2, 3, true);
		CHECK(soon(is_guest) && stays(is_guest));
	}
	TEST("the later VM is not blocked for a VM of a lost host")
	{
		on(1);
		CHECK(!reaches(20, 2, ANYONE));
		syncd(2, false);
		on(1);
		CHECK(soon_reaches(20, 2, ANYONE, true));
		syncd(2, true);
	}
	TEST("a vport is a duplicate no more when its conflicting vport is gone")
	{
		CHECK(does_on(2, "vport del vm3") && soon(is_web) && stays(is_web));
		CHECK(does("-j vport list") && !strstr(printed, "duplicate_claim"));
	}
	TEST("a host that skips the check takes neither an address nor a name")
	{
		CHECK(forgets(2) && does(GUEST "--ip 10.77.0.2"));
		syncd(2, true);
		CHECK(stays(is_web) && stays(is_web) && does_on(2, "vport del vm3"));
		CHECK(does_on(2, "vport add vm4 --dev tap3 --mac 02:00:00:00:77:04 --ip 10.77.0.4 "
				 "--tag app=web"));
		on(0);
		CHECK(soon_reaches(4, VM, WEB_ONLY, true) && stays(is_web) && forgets(1));
		CHECK(does("vport add vm4 --dev tap3 --mac 02:00:00:00:77:05 --ip 10.77.0.5"));
		syncd(1, true);
		CHECK(stays(is_web) && reaches(4, VM, WEB_ONLY) && !reaches(5, VM, GUEST_DENIED));
		CHECK(does_on(1, "vport del vm4") && does_on(2, "vport del vm4"));
	}
	TEST("an address of two VMs is ambiguous if no operator's host saw which ran first")
	{
		plug(1, 2, false);
		CHECK(soon(is_ambiguous));
		syncd(0, false);
		CHECK(does_on(2, GUEST "--ip 10.77.0.2"));
		plug(1, 2, true);
		poll(NULL, 0, 1000);
		syncd(0, true);
		CHECK(soon(is_ambiguous) && stays(is_ambiguous));
		CHECK(shows("-j vport list", "[{},{'conflict':'h2'},{'conflict':'h1'}]"));
		CHECK(shows("vport list", "vm2: vport vm3 of host h2 has 10.77.0.2 too"));
		CHECK(shows("-j cluster status", "{'conflicts':2}"));
		CHECK(shows("group show guests", "10.77.0.2 vport vm3, ambiguous"));
		on(1);
		CHECK(shows("group show web --local", "10.77.0.2 vport vm2, ambiguous"));
		CHECK(does("vport add near --dev tap3 --mac 02:00:00:00:77:03 --ip 10.77.0.3"));
		CHECK(soon_reaches(2, 3, ANYONE, true));
		CHECK(!reaches(2, 3, WEB_ONLY) && !reaches(2, 3, GUEST_DENIED));
		CHECK(does("vport del near"));
	}
	TEST("trace and diff know of the ambiguity")
	{
		on(0);
		CHECK(dfwctl("trace --from 10.77.0.2 --to vm1 81") >= 0 &&
		      or_show(has_words(printed, "(ambiguous)*dfw/ambiguous-peer"), "trace"));
		CHECK(writes(POLICY_FILE, RULES "more: allow in from web service tcp 84\n"));
		CHECK(dfwctl("policy diff active " POLICY_FILE) >= 0 &&
		      or_show(strstr(printed, "(fd77::2)") && !strstr(printed, "(10.77.0.2)"),
			      "diff"));
	}
	TEST("the ambiguity ends with one of the two")
	{
		CHECK(does_on(2, "vport del vm3") && soon(is_web));
	}
	TEST("a shared address is in the groups of the VMs that run")
	{
		poll(NULL, 0, 1000);
		CHECK(does_on(1, "vport set vm2 --ip 10.77.0.12 --shared-ip 10.77.0.2"));
		poll(NULL, 0, 1000);
		CHECK(does_on(2, GUEST "--ip 10.77.0.3 --shared-ip 10.77.0.2"));
		on(0);
		CHECK(soon_reaches(2, VM, GUEST_ONLY, true) && reaches(2, VM, WEB_ONLY));
		plug(1, 2, false);
		CHECK(soon(is_guest));
		plug(1, 2, true);
		CHECK(does_on(2, "vport del vm3"));
		poll(NULL, 0, 1000);
		CHECK(does_on(1, "vport set vm2 --ip 10.77.0.2 --shared-ip=") && soon(is_web));
	}
	TEST("of two vports with one name, that of the later host is ambiguous")
	{
		syncd(2, false);
		CHECK(does_on(1, "vport add vm4 --dev tap3 --mac 02:00:00:00:77:04 --ip 10.77.0.4 "
				 "--tag app=web"));
		CHECK(does_on(2, "vport add vm4 --dev tap3 --mac 02:00:00:00:77:05 --ip 10.77.0.5 "
				 "--tag app=web"));
		syncd(2, true);
		on(0);
		CHECK(soon_reaches(5, VM, GUEST_DENIED, false) && !reaches(5, VM, WEB_ONLY));
		CHECK(reaches(4, VM, WEB_ONLY) && reaches(2, VM, 83));
		CHECK(does_on(1, "vport del vm4") && does_on(2, "vport del vm4"));
	}
	TEST("a VM keeps its rights all through a slow migration")
	{
		CHECK(does_on(1, "migrate prepare vm2 --to h2 --wait 20"));
		plug(1, 2, false);
		CHECK(stays(is_web));
		CHECK(does_on(1, "migrate start vm2") && is_web());
		CHECK(does_on(2, "migrate activate vm2") && stays(is_web));
		CHECK(shows("-j vport list", "[{},{'name':'vm2','host':'h2'}]"));
	}
	TEST("a hundred tags, a long key and an empty value are shared, saved and moved")
	{
		_cleanup_free_ char *many = with_tags(100, 1),
				    *too_many = with_tags(250, 2654435761U);

		CHECK(does_on(2, many) && soon(is_guest));
		CHECK(fails(too_many, 2, "too large for a cluster") && is_guest());
		on(2);
		dfwd_end(SIGKILL);
		CHECK(dfwd_start() && stays(is_guest));
		for (int from = 2, to = 1; to <= 2; from--, to++) {
			_cleanup_free_ char *prepare =
				host_text("migrate prepare vm2 --to h%d --wait 20", to);

			plug(to, 2, true);
			CHECK(does_on(from, prepare));
			plug(from, 2, false);
			CHECK(does("migrate start vm2"));
			CHECK(does_on(to, "migrate activate vm2") && stays(is_guest));
			on(to);
			CHECK(shows("-j vport show vm2", "{'tags':{'k63':'v','empty':''}}"));
		}
		CHECK(does("vport set vm2 --tag app=web --force=lost-denial") && soon(is_web));
	}
}

#define RESERVED "group dfw-reserved { tag app=web, tag zone, 10.77.0.1 }\n"

/* vm2 is on h2, and is there again afterwards. */
static void test_reserved(void)
{
	TEST("a reserved tag counts on a plain host once an operator has granted it")
	{
		on(0);
		CHECK(writes(POLICY_FILE, RULES RESERVED));
		CHECK(dfwctl("policy diff active " POLICY_FILE) >= 0 &&
		      or_show(strstr(printed, "10.77.0.2"), "diff"));
		CHECK(does("policy apply --wait 30 " POLICY_FILE) && is_ambiguous());
		on(2);
		CHECK(soon_shows("vport list", "vm2: *dfw-reserved"));
		CHECK(fails("vport grant vm2", 2, "operator"));
		CHECK(does_on(0, "vport grant vm2") && soon(is_web));
		CHECK(soon_shows("vport list --json", "grant*vm2*web"));
	}
	TEST("the plain host may add a tag that is not reserved, but no other, and no address")
	{
		CHECK(does_on(2, "vport set vm2 --tag app=web,note=1") && stays(is_web));
		CHECK(does_on(2, "vport set vm2 --tag app=web,zone=a") && soon(is_ambiguous));
		CHECK(does_on(2, "vport set vm2 --tag=-zone") && soon(is_web));
		CHECK(does_on(2, "vport set vm2 --ip +10.77.0.20") && soon(is_ambiguous));
		CHECK(!reaches(20, VM, WEB_ONLY) && does_on(2, "vport del vm2"));
	}
	TEST("a VM of an operator's host keeps a reserved tag when it moves to a plain host")
	{
		CHECK(soon(is_stranger) && adds_vport(2, "--tag app=web") && soon(is_web));
		CHECK(does("migrate prepare vm2 --to h2 --wait 20"));
		plug(0, 2, false);
		CHECK(does("migrate start vm2") && does_on(2, "migrate activate vm2"));
		CHECK(stays(is_web));
	}
	TEST("a grant follows a VM that was stopped once, runs again, and loses its host")
	{
		plug(2, 2, false);
		CHECK(soon(is_ambiguous) && stays(is_ambiguous));
		plug(2, 2, true);
		CHECK(soon(is_web) && stays(is_web));
		syncd(2, false);
		plug(2, 2, false);
		plug(1, 2, true);
		CHECK(soon_shows("-j vport list", "[{},{'lost':true}]"));
		CHECK(adds_vport(2, "--moved"));
		on(0);
		CHECK(soon_shows("-j vport list", "[{},{'host':'h1'}]") && stays(is_web));
		syncd(2, true);
		CHECK(soon_shows("-j vport list --local", "[]"));
	}
	TEST("a plain host that takes the vport of a stopped VM does not get its grant")
	{
		plug(1, 2, false);
		CHECK(soon(is_ambiguous) && stays(is_ambiguous));
		plug(2, 2, true);
		CHECK(adds_vport(2, "--moved") && stays(is_ambiguous));
		CHECK(shows("-j vport list", "[{},{'host':'h2'}]"));
		CHECK(shows("vport list", "vm2: *dfw-reserved"));
	}
	TEST("it does not get the grant by a stop of its own, but from an operator")
	{
		plug(2, 2, false);
		CHECK(stays(is_ambiguous));
		syncd(0, false);
		syncd(0, true);
		CHECK(stays(is_ambiguous));
		plug(2, 2, true);
		CHECK(stays(is_ambiguous));
		CHECK(does_on(0, "vport grant vm2") && soon(is_web) && stays(is_web));
	}
	TEST("a plain host cannot make a reserved address ambiguous")
	{
		on(0);
		CHECK(does("vport set vm1 --tag app=guest") && writes(POLICY_FILE, RULES));
		CHECK(forgets(1) && does(GUEST "--ip 10.77.0.1"));
		syncd(1, true);
		on(2);
		CHECK(soon_shows("-j vport list", "[{'conflict':null},{},{'conflict':'h1'}]"));
		poll(NULL, 0, 1000);
		CHECK(reaches(1, 2, GUEST_ONLY) && does_on(1, "vport del vm3"));
		CHECK(does_on(0, "policy apply --wait 30 " POLICY_FILE));
	}
}

/* vm2 is on h2. */
static void test_restarts(void)
{
	TEST("a host that is away stays listed, with its vports, after a restart of all others")
	{
		for (int i = 0; i < HOSTS; i++)
			syncd(i, false);
		syncd(0, true);
		syncd(1, true);
		CHECK(stays(is_web));
		CHECK(shows("-j vport list", "[{},{'name':'vm2','host':'h2','lost':true}]"));
		CHECK(dfwctl("group show web") >= 0 && strstr(printed, "10.77.0.2"));
		CHECK(shows("-j cluster status",
			    "{'lost_vports':1,'hosts':[{},{'state':'alive'},"
			    "{'host':'h2','state':'dead','certificate':{'name':'h2'}}]}"));
	}
	TEST("a damaged registry changes no verdict, and is refilled from another host")
	{
		syncd(1, false);
		syncd(0, false);
		CHECK(host_damages_db(SYNC_DB));
		syncd(0, true);
		CHECK(stays(is_web) && access(SYNC_DB ".damaged", F_OK) == 0);
		syncd(1, true);
		CHECK(stays(is_web) && stays(is_web));
		CHECK(shows("-j vport list", "[{},{'name':'vm2','host':'h2'}]"));
	}
	TEST("with dfwd's list damaged, every address is ambiguous until dfwsyncd sends it again")
	{
		syncd(0, false);
		dfwd_end(SIGKILL);
		CHECK(host_sql(STATE "state.db", "UPDATE vports SET entry = '{' WHERE remote"));
		CHECK(dfwd_start() && is_ambiguous());
		CHECK(dfwd_restarts() && is_ambiguous());
		syncd(0, true);
		CHECK(soon(is_web) && reaches(20, VM, GUEST_DENIED));
	}
	TEST("a quarantine outlives the removal of a lost host's vport")
	{
		syncd(2, true);
		CHECK(does("quarantine vm2"));
		poll(NULL, 0, 5000);
		syncd(2, false);
		on(0);
		CHECK(soon_shows("cluster status", "h2*dead"));
		CHECK(shows("vport del vm2", "h2 is dead"));
		CHECK(soon_shows("--local status", "quarantined*VM vm2"));
		CHECK(soon_shows("-j vport list", "[{'name':'vm1'}]"));

		syncd(2, true);
		poll(NULL, 0, 5000);
		CHECK(does("unquarantine vm2") && does("vport del vm2"));
		CHECK(adds_vport(2, "--tag app=web") && soon(is_web));
		syncd(2, false);
		on(0);
		CHECK(soon_shows("cluster status", "h2*dead"));
	}
	TEST("an operator removes a lost host's vport, also for a host that is away")
	{
		on(1);
		CHECK(fails("vport del vm2", 2, "operator") && stays(is_web));
		syncd(1, false);
		on(0);
		CHECK(shows("vport del vm2", "h2 is dead") && soon(is_stranger));
		syncd(0, false);
		syncd(0, true);
		syncd(1, true);
		CHECK(soon_shows("-j vport list", "[{'name':'vm1'}]") && stays(is_stranger));
	}
	TEST("its host keeps it while the VM runs, without rights, and deletes it afterwards")
	{
		syncd(2, true);
		CHECK(soon(is_ambiguous) && shows("vport list", "vm2: an operator has removed it"));
		on(2);
		CHECK(!reaches(20, 2, FORBIDDEN) && soon_reaches(20, 2, ANYONE, true));
		plug(2, 2, false);
		CHECK(soon_shows("-j vport list --local", "[]") && soon(is_stranger));
		plug(2, 2, true);
		CHECK(adds_vport(2, "--tag app=web") && soon(is_web));
	}
	TEST("a revoked host's vports lose their rights, but no denial, also after restarts")
	{
		for (int i = HOSTS - 1; i >= 0; i--)
			syncd(i, false);
		syncd(1, true);
		syncd(0, true);
		CHECK(stays(is_web) && does("cluster revoke h2") && soon(is_ambiguous));
		CHECK(shows("-j vport list", "[{'name':'vm1'}]"));
		CHECK(does("cluster rotate --ca"));
		poll(NULL, 0, 5000);
		CHECK(does("cluster rotate --ca --retire"));
		syncd(0, false);
		syncd(0, true);
		poll(NULL, 0, 15000);
		CHECK(dfwd_restarts() && stays(is_ambiguous));
	}
	TEST("its VM may start elsewhere without a conflict")
	{
		CHECK(adds_vport(2, "--tag app=web") && soon(is_web));
		CHECK(shows("-j cluster status", "{'conflicts':0}"));
		CHECK(does("vport del vm2") && soon(is_ambiguous));
	}
	TEST("forgetting that host, also by an invitation, names the denial and refuses")
	{
		CHECK(fails("cluster forget h2", 2, "vm2*no-guest*--force=lost-denial"));
		CHECK(fails("cluster forget h2 --force", 2, "vm2*no-guest"));
		CHECK(fails("cluster invite h2", 2, "vm2*no-guest") && stays(is_ambiguous));
		CHECK(does("cluster forget h2 --force=lost-denial") && soon(is_stranger));
		syncd(2, true);
	}
}

static bool vm3_is_web(void)
{
	return reaches(3, VM, WEB_ONLY) && reaches(3, VM, GUEST_DENIED);
}

static bool vm3_is_ambiguous(void)
{
	return reaches(3, VM, ANYONE) && !reaches(3, VM, WEB_ONLY) && !reaches(3, VM, GUEST_DENIED);
}

static void test_lone_host(void)
{
	TEST("on a lone host, too, rights end with the VM and come back with it")
	{
		CHECK(does_on(0, "cluster leave --force=last-ca,writer"));
		CHECK(adds_vport(3, "--tag app=web") && stays(vm3_is_web));
		plug(0, 3, false);
		CHECK(soon(vm3_is_ambiguous) && dfwd_restarts() && vm3_is_ambiguous());
		plug(0, 3, true);
		CHECK(soon(vm3_is_web) && does("vport del vm3"));
		plug(0, 3, false);
		CHECK(adds_vport(3, "--tag app=web") && soon(vm3_is_ambiguous));
	}
}

int main(void)
{
	cluster_begin();
	test_end_of_a_vm();
	test_ambiguous();
	collect();
	test_reserved();
	test_restarts();
	test_lone_host();
	return cluster_end();
}
