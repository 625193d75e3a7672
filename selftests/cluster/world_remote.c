// SPDX-License-Identifier: GPL-2.0
/* Checks the commands that reach other hosts of a cluster. Only h0 is an operator's host. */
#include "common/encoding/record.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

extern pid_t world_slow_replier; /* see selftests/support/world/world.h */

#define RULES                                          \
	POLICY("7001")                                 \
	"group db { tag app=db }\ngroup guests { }\n"  \
	"from-db: allow in from db service tcp 5432\n" \
	"guest: allow in from guests service tcp 80\n"

/* vm1 is on h0, and vm2 on h1. */
static struct conversation far = {.vm = 2, .peer = 20, .vm_port = 7000, .peer_port = 4000};

static bool reaches_on(int number, int peer, int vm, uint16_t port)
{
	on(number);
	return reaches(peer, vm, port);
}

/* Gives h2 this many vports without a device. */
static bool fills_h2(int nr)
{
	char list[1024] = "";

	for (int i = 0; i < nr; i++)
		sprintf(list + strlen(list), "off%d --mac 02:00:00:00:78:%02x\n", i, i);
	on(2);
	return writes("/etc/dfw/vports", nr ? list : "[]") &&
	       does("vport apply --prune --force /etc/dfw/vports");
}

static bool has_saved_change(void)
{
	return streq(host_sql("/var/lib/dfw/t/state.db",
			      "SELECT 1 FROM vports WHERE entry ->> '$.tags.app' = 'none'"),
		     "1");
}

static void test_vports(void)
{
	TEST("a vport is a member of its groups on every host, and its name is taken")
	{
		on(0);
		CHECK(writes(POLICY_FILE, RULES) && does("policy apply --wait 30 " POLICY_FILE));
		CHECK(!reaches(2, VM, 5432));
		on(1);
		CHECK(adds_vport(2, "--tag app=db"));
		on(0);
		CHECK(soon_reaches(2, VM, 5432, true));
		CHECK(shows("-j vport list",
			    "[{'name':'vm1','host':'h0'},{'name':'vm2','host':'h1'}]"));
		CHECK(fails("vport add vm2 --dev tap3 --mac 02:00:00:00:77:03", 2, "h1"));

		CHECK(shows("-j status --drift", "[{'drifted':[]},{'drifted':[]},{'drifted':[]}]"));
	}
	TEST("a block that covers a vport of another host names it, and needs --force")
	{
		CHECK(fails("block 10.77.0.2", 2, "vport vm2*--force"));
		CHECK(fails("block --replace 10.0.0.0/8", 2, "vport vm1*vport vm2"));
		CHECK(fails("group add dfw-blocked 10.77.0.2/31 --dry-run", 2, "vport vm2"));
		CHECK(shows("block 10.77.0.2 --network other --dry-run", "1 blocked"));
		CHECK(reaches(2, VM, 5432));
		CHECK(shows("block 10.77.0.2 --force", "vport vm2") && !reaches(2, VM, 5432));
		CHECK(dfwctl("doctor") >= 0 && strstr(printed, "10.77.0.2 is blocked"));
		CHECK(does("unblock 10.77.0.2") && reaches(2, VM, 5432));
	}
	TEST("dfwd knows the vports of other hosts after a restart without dfwsyncd")
	{
		poll(NULL, 0, 2000); /* dfwd saves them at its next tick */
		syncd_end(0, SIGKILL);
		CHECK(dfwd_restarts() && does("vport set vm1 --tag any=change"));
		CHECK(reaches(2, VM, 5432));
		syncd_start(0);
		CHECK(until(sees_all));
	}
	TEST("...also a change that compiled nothing")
	{
		json_int_t compiled;

		CHECK(fills_h2(24));
		poll(NULL, 0, 6000);
		on(0);
		compiled = number_of("-j status", "changes_staged");
		on(1);
		CHECK(does("vport set vm2 --tag app=none"));
		on(0);
		CHECK(soon_reaches(2, VM, 5432, false) && until(has_saved_change));
		CHECK(number_of("-j status", "changes_staged") == compiled);
		syncd_end(0, SIGKILL);
		dfwd_end(SIGKILL);
		CHECK(dfwd_start() && !reaches(2, VM, 5432));
		syncd_start(0);
		CHECK(until(sees_all) && fills_h2(0));
		on(1);
		CHECK(does("vport set vm2 --tag app=db"));
		on(0);
		CHECK(soon_reaches(2, VM, 5432, true));
	}
	TEST("`vport apply` adds a vport on the host that its line names, or else here")
	{
		on(0);
		CHECK(writes("/etc/dfw/vports", "here --mac 02:00:00:00:79:01\n"
						"there --mac 02:00:00:00:79:02 --host h1\n"));
		CHECK(does("vport apply /etc/dfw/vports"));
		CHECK(soon_shows("-j vport list",
				 "[{'name':'here','host':'h0'},{'name':'there','host':'h1'},"
				 "{'name':'vm1'},{'name':'vm2'}]"));
		CHECK(does("vport del here") && does("vport del there"));
	}
	TEST("a removed vport leaves its groups, and does not come back with dfwsyncd")
	{
		on(2);
		CHECK(adds_vport(3, "--tag app=db"));
		on(0);
		CHECK(soon_reaches(3, VM, 5432, true));
		on(2);
		CHECK(does("vport del vm3"));
		on(0);
		CHECK(soon_reaches(3, VM, 5432, false));
		on(2);
		syncd_end(2, SIGKILL);
		syncd_start(2);
		CHECK(until(sees_all) && shows("-j sync status", "{'vports':[]}"));
		CHECK(soon_shows("-j vport list", "[{'name':'vm1'},{'name':'vm2'}]"));
		CHECK(!reaches_on(0, 3, VM, 5432));
	}
}

/* The operation between the daemons whose messages lose their vports, or NULL. */
static const char *losing;
static bool loses_whole_lists;

typeof(json_loadb) __real_json_loadb, __wrap_json_loadb;
json_t *__wrap_json_loadb(const char *text, size_t bytes, size_t flags, json_error_t *error)
{
	json_t *message = __real_json_loadb(text, bytes, flags, error);
	json_t *news = json_object_get(message, "arguments");

	if (!losing || !streq(json_text(message, "command"), losing))
		return message;
	if (loses_whole_lists || !json_is_true(json_object_get(news, "whole"))) {
		json_array_clear(json_object_get(news, "vports"));
		json_array_clear(json_object_get(news, "gone"));
	}
	return message;
}

static bool has_different_lists(void)
{
	return dfwctl("status --drift") == 1 && strstr(printed, "different lists of vports");
}

static bool has_no_drift(void)
{
	return dfwctl("status --drift") == 0;
}

static bool does_unreported(const char *command)
{
	bool done;

	on(0);
	losing = "link-vports";
	done = does(command);
	poll(NULL, 0, 100);
	losing = NULL;
	return done;
}

static void test_list_check(void)
{
	TEST("a vport of another host that dfwd lacks is sent again, and a deleted one goes")
	{
		losing = "link-remote-vports";
		on(2);
		CHECK(adds_vport(3, "--tag app=db"));
		on(0);
		CHECK(soon_reaches(3, VM, 5432, true) && until(has_no_drift));
		on(2);
		CHECK(does("vport del vm3"));
		on(0);
		CHECK(soon_reaches(3, VM, 5432, false) && until(has_no_drift));
	}
	TEST("a difference that stays is drift, and is repaired again")
	{
		loses_whole_lists = true;
		CHECK(does("vport set vm2 --tag app=db --tag any=change"));
		CHECK(until(has_different_lists));
		CHECK(dfwctl("status") == 1 && strstr(printed, "different lists of vports"));
		losing = NULL;
		loses_whole_lists = false;
		poll(NULL, 0, 30000);
		CHECK(until(has_no_drift) && reaches(2, VM, 5432));
	}
	TEST("a vport whose addition or removal dfwd has not reported reaches the other hosts")
	{
		CHECK(does_unreported("vport add untold --mac 02:00:00:00:79:04"));
		on(1);
		CHECK(soon_shows("-j vport list", "[{'name':'untold'},{},{}]"));
		CHECK(until(has_no_drift) && does_unreported("vport del untold"));
		on(1);
		CHECK(soon_shows("-j vport list", "[{'name':'vm1'},{'name':'vm2'}]"));
		CHECK(until(has_no_drift));
	}
}

static void test_own_writes(void)
{
	TEST("`vport list` shows at once what a command has done on the same host")
	{
		on(0);
		world_slow_replier = host->dfwd;
		CHECK(does("vport add spare --mac 02:00:00:00:79:03"));
		CHECK(shows("-j vport list", "[{'name':'spare'},{},{}]"));
		CHECK(does("vport set spare --ip 10.77.9.9"));
		CHECK(shows("-j vport list", "[{'ips':['10.77.9.9']},{},{}]"));
		CHECK(does("vport del spare"));
		CHECK(shows("-j vport list", "[{'name':'vm1'},{'name':'vm2'}]"));
		world_slow_replier = 0;
	}
}

static void test_assertions(void)
{
	TEST("an assertion is unproven by the monitor mode and the kept flows of another host")
	{
		on(0);
		CHECK(writes(POLICY_FILE, "old: allow in service tcp 7 on-change keep\n") &&
		      does("policy apply --wait 30 " POLICY_FILE));
		CHECK(writes(POLICY_FILE, "assert drop to vport vm2 service tcp 7\n") &&
		      does("policy test --strict " POLICY_FILE));
		CHECK(does("vport set vm2 --mode monitor") &&
		      soon_shows("policy test " POLICY_FILE, "vm2 is in monitor"));
		CHECK(does("vport set vm2 --mode enforce") &&
		      soon_shows("policy test " POLICY_FILE, "holds"));
		CHECK(reaches_on(1, 20, 2, 7));
		on(0);
		CHECK(fails("policy test --strict " POLICY_FILE, 1,
			    "vm2 has a flow from 10.77.0.20"));
		CHECK(writes(POLICY_FILE, RULES) && does("policy apply --wait 30 " POLICY_FILE));
		CHECK(does("flow kill --vport vm2"));
	}
}

static void test_questions(void)
{
	TEST("every host may read the flows, drops and rules of another, and trace there")
	{
		on(1);
		CHECK(handshake(&far) && !reaches(21, 2, 23));
		on(2);
		CHECK(shows("-j flow list --host h1",
			    "[{'vport':'vm2','sport':4000,'host':'h1'}]"));
		CHECK(shows("-j flow list --pairs --port 4000",
			    "[{'source':null,'destination':{'vport':'vm2','host':'h1'}}]"));
		CHECK(soon_shows("-j drops --port 23", "[{'host':'h1','src':'10.77.0.21'}]"));
		CHECK(shows("rules vm2", "default/all allow 3 120 1 "));
		CHECK(shows("-j trace --from vm2 --to vm1 5432",
			    "[{'host':'h1','frames':[{'verdict':'pass'}]},"
			    "{'host':'h0','frames':[{'rule':'default/from-db'}]}]"));
	}
	TEST("a script may ask more often than another host keeps answers")
	{
		for (int i = 0; i < 140; i++)
			CHECK(does("stats vm2"));
	}
	TEST("a host that is no operator's changes nothing on other hosts")
	{
		on(2);
		CHECK(fails("flow kill --host h1 --port 4000", 1, "operator"));
		CHECK(fails("block 10.77.0.20 --host h1", 1, "operator"));
		CHECK(shows("block 10.77.0.40", "only this host has changed*1 blocked"));
		CHECK(fails("block 10.77.0.40 --everywhere", 4, "operator hosts"));
		CHECK(shows("-j unblock 10.77.0.40", "{'removed':1,'local':true}"));
		CHECK(fails("group add guests 10.77.0.22 --host h1", 1, "operator"));
		CHECK(fails("migrate prepare vm2 --to h0", 1, "operator"));
		CHECK(fails("cluster takeover", 2, "operator"));
		CHECK(writes(POLICY_FILE, "r: allow\n") && dfwctl("policy apply " POLICY_FILE) > 0);
		CHECK(!reaches_on(1, 22, 2, 80) && goes_on(&far));
	}
	TEST("an operator's host does, and hears of failures there")
	{
		on(0);
		CHECK(does("group add guests 10.77.0.22 --host h1"));
		CHECK(fails("group del guests 10.77.0.23 --host h1", 2, "10.77.0.23"));
		CHECK(shows("-j flow kill --host h1 --port 4000", "{'killed':1}"));
		CHECK(does("block 10.77.0.24 --everywhere") && !reaches(24, VM, 7000));
		CHECK(!reaches(22, VM, 80) && reaches_on(1, 22, 2, 80));
		CHECK(!reaches(24, 2, 7000) && !goes_on(&far));
	}
	TEST("a policy that nobody confirms is rolled back on every host")
	{
		on(0);
		CHECK(writes(POLICY_FILE, RULES "new: allow in service tcp 81\n"));
		CHECK(does("policy apply --wait 30 --confirm 10s " POLICY_FILE));
		on(1);
		CHECK(soon_reaches(20, 2, 81, false) && reaches(20, 2, 7000));
		on(0);
		CHECK(soon_reaches(20, VM, 81, false));
	}
}

static void test_moves(void)
{
	TEST("a move that is rolled back, early or late, leaves the VM with its connection")
	{
		on(0);
		CHECK(shows("-j migrate prepare vm1 --to h1 --strict",
			    "{'safe':true,'peer':'h1'}"));
		CHECK(shows("-j migrate status vm1", "{'phase':'precopy','strict':true}"));
		CHECK(does("migrate rollback vm1") && goes_on_at_home());
		CHECK(say(until(ready_to_leave)));
		CHECK(shows("-j migrate status vm1", "{'strict':false}"));
		CHECK(does("migrate start vm1") && !reaches(20, VM, 7000));
		CHECK(does("migrate rollback vm1") && until(goes_on_at_home) && is_closed());
	}
	TEST("a connection that has closed at once is copied before the VM pauses")
	{
		struct conversation brief = {.vm = VM, .peer = 21, .vm_port = 7000};

		/* As on a real kernel, dfwsyncd shall see the connection before the move begins. */
		kernel_polls_changes = true;
		syncd_end(0, SIGTERM);
		syncd_start(0);
		kernel_polls_changes = false;
		CHECK(until(sees_all));
		poll(NULL, 0, 2000);
		CHECK(handshake(&brief) && segment(&brief, true, TH_FIN | TH_ACK, 0) &&
		      segment(&brief, false, TH_FIN | TH_ACK, 0) &&
		      segment(&brief, true, TH_ACK, 0));
		poll(NULL, 0, 500);
		CHECK(say(until(ready_to_leave)));
		on(1);
		CHECK(soon_shows("-j flow list --host h1 --addr 10.77.0.21",
				 "[{'state':'tcp-time-wait'}]"));
	}
	TEST("a finished move takes the connection along")
	{
		on(0);
		CHECK(say(finish_move()) && until(goes_on_at_home));
		collect();
	}
}

static void test_many_rules(void)
{
	TEST("`rules` sums the hits of a host that has 30,000 of them")
	{
		_cleanup_arena_ struct arena arena = {};
		struct string_list lines = {};

		for (int port = 1; port <= 15000; port++)
			*list_push(&arena, &lines) = arena_printf(
				&arena, "allow applied-to vport vm2 service udp %d", port);
		on(0);
		CHECK(writes(POLICY_FILE, strings_joined(&arena, &lines, "\n")));
		CHECK(does("policy apply --wait 60 " ANYWAY " " POLICY_FILE));
		CHECK(shows("rules", "- 1 allow service udp 1 applied-to vport vm2"));
		CHECK(does("policy rollback --wait 60 --force=lost-denial"));
	}
}

static void test_members(void)
{
	TEST("`cluster status` tells which host does not answer")
	{
		on(2);
		syncd_end(2, SIGKILL);
		on(0);
		CHECK(shows("cluster status", "h2 *does not answer"));
		on(2);
		syncd_start(2);
		CHECK(until(sees_all));
	}
	TEST("a revoked host is no longer heard, and its vports leave their groups")
	{
		on(2);
		CHECK(adds_vport(3, "--tag app=db"));
		on(1);
		CHECK(soon_reaches(3, 2, 5432, true));
		on(0);
		CHECK(does("cluster revoke h2"));
		on(1);
		CHECK(soon_reaches(3, 2, 5432, false));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	test_vports();
	test_list_check();
	test_own_writes();
	test_assertions();
	test_questions();
	test_moves();
	test_many_rules();
	test_members();
	return cluster_end();
}
