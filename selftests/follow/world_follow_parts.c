// SPDX-License-Identifier: GPL-2.0
/*
 * A follower's part of the policy is local to its host. In this cluster h0 is the writer, and has
 * no follower. h1 and h2 follow Proxmox VE, and are no operator hosts.
 */

#include "server/access/access.h"
#include "common/base/arena.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

#define OWN_POLICY "default in drop\nown: allow in service tcp 22\n"

static struct arena arena;
static pid_t followers[HOSTS];

static void put_file(const char *name, const char *content)
{
	char *path = text("%s/pve/%s", hosts[0].folder, name);

	directory_make(text("%.*s", (int)(strrchr(path, '/') - path), path), 0700);
	CHECK(writes(path, content));
}

static void allow_port(int guest, int port)
{
	put_file(text("firewall/10%d.fw", guest),
		 text("[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p tcp -dport %d\n", port));
}

static void start_follower(int node)
{
	on(node);
	followers[node] = spawn_words(
		"dfw-follow",
		text("proxmox folder=%s/pve node=h%d rules=guests", hosts[0].folder, node),
		"/etc/dfw/follower.log");
}

static void stop_follower(int node)
{
	int status = -1;

	kill(followers[node], SIGTERM);
	waitpid(followers[node], &status, 0);
	judge_end("dfw-follow", status);
}

/* Guest N runs on host N. */
static void start_guest(int n)
{
	put_file(text("nodes/h%d/qemu-server/10%d.conf", n, n),
		 text("name: g%d\nipconfig0: ip=10.77.0.%d/24\n"
		      "net0: virtio=02:00:00:00:77:0%d,bridge=br0,firewall=1\n",
		      n, n, n));
	allow_port(n, 7000);
	on(n);
	host->taps[n] = kernel_add_device(text("tap10%di0", n));
}

/* Whether this is the only one of the test's ports on which the guest can be called. */
static bool has_port(int guest, int wanted)
{
	on(guest);
	for (uint16_t port = 7000; port < 7003; port++)
		if (opens(guest, port) != (port == wanted))
			return false;
	return true;
}

static bool gets_port(int guest, int port)
{
	for (int tries = 0; tries < 60 && !has_port(guest, port); tries++)
		poll(NULL, 0, 500);
	return has_port(guest, port);
}

static bool follows_edit(int guest, int port)
{
	allow_port(guest, port);
	return gets_port(guest, port);
}

static bool operator_does(const char *command, const char *policy)
{
	on(0);
	return writes(POLICY_FILE, policy) && does(text("policy %s " POLICY_FILE, command));
}

static void begin_guests_move(int to)
{
	on(to);
	host->taps[1] = kernel_add_device("tap101i0");
	poll(NULL, 0, 3000);
}

static void end_guests_move(int from, int to)
{
	on(from);
	unplug();
	CHECK(rename(text("%s/pve/nodes/h%d/qemu-server/101.conf", hosts[0].folder, from),
		     text("%s/pve/nodes/h%d/qemu-server/101.conf", hosts[0].folder, to)) == 0);
	poll(NULL, 0, 3000);
	on(to);
}

/* Moves guest 1 as Proxmox VE does, which waits for nobody. */
static void move_guest(int from, int to)
{
	begin_guests_move(to);
	end_guests_move(from, to);
}

static void test_independence(void)
{
	TEST("followers enforce their parts in a cluster without a policy, and make no generation")
	{
		put_file("firewall/cluster.fw",
			 "[OPTIONS]\nenable: 1\n[ALIASES]\nlocal_network 192.0.2.0/24\n");
		for (int node = 1; node < HOSTS; node++) {
			start_guest(node);
			start_follower(node);
		}
		CHECK(gets_port(1, 7000) && gets_port(2, 7000));
		CHECK(shows("-j policy history", "[]") &&
		      shows("policy show", "/dfw-follow/proxmox"));
		CHECK(dfwd_restarts() && has_port(2, 7000) && soon_shows("status", ""));
	}
	TEST("the flow history there has what a VM sends before its migration is complete")
	{
		struct conversation c = {.vm = 1, .peer = 21, .vm_port = 7000};

		on(1);
		CHECK(handshake(&c));
		begin_guests_move(2);
		CHECK(segment(&c, false, TH_ACK, 0) && segment(&c, true, TH_ACK, 900));
		CHECK(handshake(&(struct conversation){.vm = 1, .peer = 22, .vm_port = 7000}));
		end_guests_move(1, 2);
		CHECK(shows("-j flow history --addr 10.77.0.22", "{'rows':[{'flows':1}]}"));
		CHECK(shows("-j flow history --addr 10.77.0.21",
			    "{'rows':[{'flows':1,'bytes':1100}]}"));
		move_guest(2, 1);
		CHECK(does("migrate activate g1"));
	}
	TEST("an edit holds while the writer is away")
	{
		syncd_end(0, SIGKILL);
		CHECK(follows_edit(1, 7001));
		on(0);
		syncd_start(0);
		CHECK(until(sees_all));
	}
	TEST("even the operator's first policy can be rolled back")
	{
		CHECK(operator_does("apply", "no: drop in service tcp 7001\n") && gets_port(1, 0));
		on(0);
		CHECK(does("policy rollback") && gets_port(1, 7001));
	}
	TEST("an edit holds during a commit-confirm, and outlasts its end")
	{
		CHECK(operator_does("apply --confirm 20s --wait", OWN_POLICY));
		CHECK(follows_edit(1, 7002) && opens(1, 22));
		stop_follower(1);
		poll(NULL, 0, 22000);
		CHECK(has_port(1, 7002) && !opens(1, 22));
		start_follower(1);
	}
	TEST("a generation that was prepared before an edit does not undo it")
	{
		const char *prepared = "SELECT count(*) FROM revisions WHERE state = 1";
		pid_t apply;

		/* The writer waits once for a host that does not prepare. */
		on(2);
		dfwd_end(SIGTERM);
		on(0);
		CHECK(writes(POLICY_FILE, "own: allow in service tcp 23\n"));
		apply = spawn_words("dfwctl", "policy apply --wait 60 " POLICY_FILE, PRINTED_FILE);
		on(1);
		for (int i = 0; i < 600 && streq(host_sql(STATE_DB, "%s", prepared), "0"); i++)
			poll(NULL, 0, 100);
		CHECK(follows_edit(1, 7001) && !opens(1, 23));
		on(2);
		CHECK(dfwd_start());
		on(0);
		CHECK(await_printed(apply) == 0 && has_port(1, 7001) && opens(1, 23));
	}
	TEST("a staged policy is compared with the follower's latest part")
	{
		CHECK(operator_does("stage", OWN_POLICY) && follows_edit(1, 7000));
		CHECK(has_port(1, 7000) && !opens(1, 22));
		CHECK(shows("stage report", "own") && !strstr(printed, "tcp 7000"));
		on(0);
		CHECK(does("stage promote --wait") && has_port(1, 7000) && opens(1, 22));
		CHECK(streq(host_sql(STATE_DB, "SELECT count(*) FROM blocks WHERE "
					       "instr(content, CAST('dfw-follow' AS BLOB))"),
			    "0"));
	}
}

static bool api_says_policy_lags(void)
{
	const struct api_user user = {.name = "olga", .role = USER_OPERATOR, .id = "olga"};
	_cleanup_json_ json_t *reply = NULL;

	access_call(&(struct dfw_context){.instance = "t"}, &user, "migrate-prepare",
		    json_pack("{s:s, s:s, s:i}", "vport", "g1", "to", "h2", "wait_ms", 500),
		    &reply);
	return streq(json_text(reply, "code"), "policy-lags");
}

static void test_views(void)
{
	TEST("a host without a follower shows the part, its rules and its verdicts")
	{
		on(0);
		CHECK(shows("policy show --only-file /dfw-follow/proxmox", "101.net0*7000"));
		CHECK(shows("-j policy show", "proxmox") && shows("rules", "proxmox/101.net0"));
		CHECK(shows("trace --from g2 --to g1 7000", "proxmox/101.net0"));
		CHECK(dfwctl("policy lint") <= 1 && !strstr(printed, "profile"));
	}
	TEST("status names a host whose part lags, and a dry run uses each host's own part")
	{
		stop_follower(2);
		allow_port(2, 7001);
		CHECK(follows_edit(1, 7001));
		on(0);
		CHECK(soon_ends_with("status", 1, "h2*its follower"));
		CHECK(shows("-j policy show --host h1", "7001"));
		CHECK(shows("-j policy show --host h2", "7000") && !strstr(printed, "7001"));
		for (int node = 0; node < HOSTS; node++) {
			on(node);
			CHECK(writes(POLICY_FILE, OWN_POLICY "no: drop in service tcp 7000\n"));
			dfwctl("-j policy apply --dry-run " POLICY_FILE);
			CHECK(or_show(has_json(printed,
					       "{'changes': [{'vports': ['g2'], 'own': true}, "
					       "{'vports': ['g2'], 'own': false}]}"),
				      "the dry run"));
		}
	}
	TEST("a migration waits until its destination has the VM's rules")
	{
		on(0);
		CHECK(fails("migrate prepare g1 --to h2 --wait 2", 1,
			    "h2 lacks the platform's rules"));
		CHECK(api_says_policy_lags());
		CHECK(does("migrate prepare g2 --to h1") && does("migrate rollback g2"));
		start_follower(2);
		on(0);
		CHECK(does("migrate prepare g1 --to h2") && does("migrate rollback g1"));
	}
	TEST("it also waits if it is run on a destination that has the vport already")
	{
		CHECK(does("migrate prepare g1 --to h2"));
		stop_follower(2);
		CHECK(follows_edit(1, 7000));
		on(2);
		CHECK(shows("-j migrate status g1", "") && has_json(printed, "{'host': 'h2'}"));
		CHECK(fails("migrate prepare g1 --to h2 --wait 2", 1,
			    "h2 lacks the platform's rules"));
		start_follower(2);
		on(0);
		CHECK(does("migrate rollback g1"));
	}
	TEST("status also names a host whose follower does not know that it lags")
	{
		CHECK(soon_shows("status", ""));
		kill(followers[2], SIGSTOP);
		poll(NULL, 0, 2000);
		CHECK(follows_edit(1, 7002));
		poll(NULL, 0, 17000);
		CHECK(fails("status", 1, "h2*lacks the rules that host h1"));
		kill(followers[2], SIGCONT);
		poll(NULL, 0, 3000);
		CHECK(soon_shows("status", ""));
	}
}

/* The ends will repeat the dropped segments. */
static bool connection_stalls(void)
{
	const typeof(host_seq) before = host_seq;

	if (connection_goes_on())
		return false;
	host_seq = before;
	return true;
}

/* Guest 1 gets a connection that the rules of h2 deny, and then moves there. */
static void outrun_rules(void)
{
	CHECK(follows_edit(1, 7002));
	poll(NULL, 0, 3000);
	stop_follower(2);
	CHECK(follows_edit(1, 7000) && does("--local flow kill --port 7000") && connects());
	move_guest(1, 2);
	CHECK(does("vport add g1 --moved --dev tap101i0 --mac 02:00:00:00:77:01"));
	CHECK(soon_reaches(20, 1, 7002, true) && connection_stalls());
}

static void test_unprepared_moves(void)
{
	TEST("a VM that arrives before its rules keeps its connection until they come")
	{
		outrun_rules();
		start_follower(2);
		CHECK(soon_reaches(20, 1, 7000, true) && connection_goes_on());
		move_guest(2, 1);
		CHECK(does("migrate activate g1"));
		CHECK(until(connection_goes_on));
	}
	TEST("if they do not come, the connection ends")
	{
		outrun_rules();
		poll(NULL, 0, 125000);
		CHECK(connection_stalls());
		start_follower(2);
		CHECK(soon_reaches(20, 1, 7000, true) && connection_stalls());
		move_guest(2, 1);
		CHECK(does("migrate activate g1"));
	}
}

static bool writes_part(const char *name, const char *part)
{
	return host_asks("follower-write", json_pack("{s:s, s:s}", "name", name, "text", part));
}

static void test_faults(void)
{
	const char *clashing = "tier proxmox { own: allow in service tcp 23 }\ndefault in allow\n";

	TEST("a part that does not build is refused, and holds up nobody else")
	{
		on(1);
		CHECK(!writes_part("other", "tier t { x: drop from nobody }"));
		CHECK(writes_part("other", "group others { }") && follows_edit(1, 7000));
	}
	TEST("an operator's policy cannot use a follower's names")
	{
		on(0);
		CHECK(writes_part("other", "group others { }"));
		CHECK(writes(POLICY_FILE, "x: drop from others\n"));
		CHECK(fails("policy apply " POLICY_FILE, 2, "others"));
		CHECK(writes(POLICY_FILE, clashing) &&
		      fails("policy apply " POLICY_FILE, 2, "proxmox"));
		CHECK(has_port(1, 7000));
	}
	TEST("a part that the cluster's policy breaks is closed, until it builds again")
	{
		CHECK(operator_does("apply --force --wait", clashing) && has_port(1, 0) &&
		      opens(1, 23));
		CHECK(shows("policy show --only-file /dfw-follow/other", "group others"));
		CHECK(dfwd_restarts() && has_port(1, 0));
		poll(NULL, 0, 17000);
		CHECK(fails("status", 1, "behind*proxmox"));
		CHECK(operator_does("apply", OWN_POLICY) && gets_port(1, 7000));
	}
	TEST("a dry run knows the members of another host's groups")
	{
		on(1);
		CHECK(writes_part("other", "group others { }\ntier t { x: allow in from others }"));
		CHECK(does("--local group add others 10.9.9.9"));
		on(2);
		CHECK(writes(POLICY_FILE, OWN_POLICY "no: drop in service tcp 99\n"));
		dfwctl("policy apply --dry-run " POLICY_FILE);
		CHECK(or_show(strstr(printed, "10.9.9.9"), "the dry run"));
	}
}

static void test_without_follower(void)
{
	TEST("a host keeps the part across a restart, even without its follower")
	{
		CHECK(gets_port(2, 7001));
		stop_follower(1);
		stop_follower(2);
		dfwd_end(SIGTERM);
		CHECK(dfwd_start() && has_port(2, 7001));
		poll(NULL, 0, 3000);
		CHECK(operator_does("apply --wait", "default in allow\n") && has_port(2, 7001));
	}
}

static void test_founding(void)
{
	TEST("a host that has only a follower's part takes its blocks into a new cluster")
	{
		for (int i = 0; i < HOSTS; i++) {
			on(i);
			CHECK(does("cluster leave --force=last-ca,writer"));
		}
		on(0);
		CHECK(directory_remove("/var/lib/dfw/t/ca") == 0);
		CHECK(writes_part("spare", "tier spare { all: allow in }\n"));
		CHECK(does("block 198.51.100.7"));
		CHECK(say(ctl("cluster init --name h0 --address %s", address(0))));
		CHECK(joins(1) && joins(2) && until(sees_all));
		/* These hosts have joined before their first part. */
		for (int i = 1; i < HOSTS; i++) {
			on(i);
			CHECK(writes_part("spare", "tier spare { all: allow in }\n"));
			CHECK(soon_shows("group show dfw-blocked --local", "198.51.100.7"));
		}
		on(0);
		CHECK(does("unblock 198.51.100.7"));
		for (int i = 0; i < HOSTS; i++) {
			on(i);
			CHECK(writes_part("spare", ""));
		}
	}
}

int main(void)
{
	if (!say(make_cluster()))
		host_fail("no cluster");
	world_is_sleepy = true;
	test_founding();
	test_independence();
	test_views();
	test_unprepared_moves();
	test_faults();
	test_without_follower();
	return cluster_end();
}
