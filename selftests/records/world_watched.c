// SPDX-License-Identifier: GPL-2.0
/* Checks in a cluster the safety nets, the list of problems and the audit log. Only h0 is an
 * operator's host. */
#define PER_PROCESS thread_local
#include <sys/stat.h>

#include <dfw/maps.h>
#include <dfw/vport.h>

#include "libdfw/control/audit_log.h"
#include "libdfw/control/request.h"
#include "libdfw/model/policy/bundle.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define BASE POLICY("7001")
#define SSH  BASE "ssh: allow in service tcp 22\n"
#define HOUR 3600

static void passes_seconds(int seconds)
{
	poll(NULL, 0, seconds * 1000);
}

/* Applies the policy on h0. */
static bool applies_as(const char *text, const char *options, int status, const char *wanted)
{
	_cleanup_free_ char *command = host_text("policy apply %s " POLICY_FILE, options);

	on(0);
	return writes(POLICY_FILE, text) && fails(command, status, wanted);
}

static bool applies_everywhere(const char *text)
{
	return applies_as(text, "--wait 30", 0, "");
}

/* Host N has the vport vmN+1. */
static bool is_open(int number, uint16_t port)
{
	on(number);
	return reaches(20, number + 1, port);
}

static void set_clock(int number, int64_t offset_s)
{
	on(number);
	world->clock_offset_s = offset_s;
	passes_seconds(3);
}

static void set_disk(int number, bool full, bool stuck)
{
	on(number);
	world->disk_full = full;
	world->disk_stuck = stuck;
}

static void test_disks(void)
{
	TEST("a commit-confirm reverts on a full disk, says so, and stays reverted")
	{
		for (int i = 1; i < HOSTS; i++) {
			on(i);
			CHECK(adds_vport(i + 1, ""));
		}
		CHECK(applies_everywhere(SSH) &&
		      applies_as(BASE, "--wait 30 --confirm 10s", 0, ""));
		set_disk(1, true, false);
		CHECK(!is_open(1, 22));
		passes_seconds(12);
		CHECK(is_open(2, 22) && is_open(1, 22) &&
		      shows("policy show", "not confirmed*ssh:"));
		CHECK(dfwd_restarts() && is_open(1, 22));
	}
	TEST("a host with a full disk is named before a policy is written, and while it is behind")
	{
		CHECK(applies_as(BASE, "--wait 3", 1, "warning: host h1: its disk is full"));
		CHECK(shows("cluster status", "h1*No space left*h2") && is_open(1, 22));
		set_disk(1, false, false);
		CHECK(soon_reaches(20, 2, 22, false));
	}
	TEST("a commit-confirm reverts on a disk that takes nothing, and is recorded later")
	{
		CHECK(applies_as(SSH, "--wait 30 --confirm 10s", 0, ""));
		set_disk(1, true, true);
		CHECK(is_open(1, 22));
		passes_seconds(12);
		CHECK(!is_open(1, 22) && dfwd_restarts() && !is_open(1, 22));
		set_disk(1, false, false);
		CHECK(soon_shows("policy show", "not confirmed") && !strstr(printed, "ssh:"));
	}
}

static void test_clocks(void)
{
	TEST("schedules, `for` and `block --for` outlast a clock that jumps ahead and back")
	{
		const int hour = (int)(time(NULL) / HOUR);
		_cleanup_free_ char *text =
			host_text(BASE "night: allow in service tcp 22 schedule \"%d:00-%d:00\"\n"
				       "today: allow in service tcp 80 for 6h\n",
				  (hour + 11) % 24, (hour + 14) % 24);

		CHECK(applies_everywhere(text) && does("block 10.77.0.21 --for 6h"));
		passes_seconds(2);
		CHECK(!is_open(1, 22) && is_open(1, 80) && !reaches(21, 2, 7000));
		set_clock(1, 12 * HOUR);
		CHECK(is_open(1, 22) && !reaches(21, 2, 7000));
		set_clock(1, 0);
		CHECK(!is_open(1, 22) && is_open(1, 80) && !reaches(21, 2, 7000));
		CHECK(dfwd_restarts() && shows("group show dfw-blocked --local", "10.77.0.21*5h"));
	}
	TEST("`for` and `block --for` end in time, although the clock is set back")
	{
		CHECK(applies_everywhere(BASE "short: allow in service tcp 23 for 20s\n"));
		CHECK(does("block 10.77.0.22 --for 20s"));
		passes_seconds(2);
		set_clock(1, -2 * HOUR);
		CHECK(is_open(1, 23) && !reaches(22, 2, 7000));
		passes_seconds(18);
		CHECK(!is_open(1, 23) && reaches(22, 2, 7000));
		CHECK(dfwd_restarts() && !is_open(1, 23));
		CHECK(applies_everywhere(SSH "short: allow in service tcp 23 for 20s\n"));
		CHECK(!is_open(1, 23) && is_open(1, 22));
	}
	TEST("a wrong clock is named before a policy is written, and does not prolong its `for`")
	{
		CHECK(applies_as(BASE "short: allow in service tcp 23 for 5s\n", "--wait 30", 0,
				 "host h1: its clock is 7*s behind"));
		CHECK(is_open(1, 23));
		passes_seconds(8);
		CHECK(!is_open(1, 23));
	}
	TEST("nor does it prolong a `block --for`")
	{
		on(0);
		CHECK(does("block 10.77.0.23 --for 5s") && is_open(1, 7000) &&
		      !reaches(23, 2, 7000));
		passes_seconds(8);
		CHECK(reaches(23, 2, 7000));
	}
	TEST("--wait fails for a host that skips a commit-confirm by its clock")
	{
		set_clock(1, 120);
		CHECK(applies_as(SSH, "--wait 30 --confirm 60s", 1, "h1 has not*by its clock"));
		CHECK(is_open(2, 22) && !is_open(1, 22));
		set_clock(1, 0);
		CHECK(applies_everywhere(BASE) && !strstr(printed, "warning"));
	}
}

#define SCHEDULED SSH "r: allow in service tcp 24 schedule \"0:00-24:00 Europe/Berlin\"\n"

static void test_zones(void)
{
	TEST("a time zone that another host lacks is refused, unless it is forced")
	{
		on(1);
		world->no_zones = true;
		CHECK(applies_as(SCHEDULED, "", 2, "nothing was changed*host h1*no time zone"));
		CHECK(!is_open(0, 22));
		CHECK(applies_as(SCHEDULED, "--force", 0, "warning: host h1*no time zone"));
		CHECK(is_open(0, 24) && !is_open(1, 24));
	}
	TEST("that host loses only the rule, also in a restart, and fails the status")
	{
		on(1);
		CHECK(soon_reaches(20, 2, 22, true) && dfwd_restarts());
		CHECK(is_open(1, 22) && !is_open(1, 24));
		on(0);
		CHECK(soon_ends_with(
			"status", 1,
			"zone-missing: host h1*default/r*Europe/Berlin*tzdata-legacy"));
	}
	TEST("the writer can change other rules without the zone, but cannot use it anew")
	{
		world->no_zones = true;
		CHECK(applies_everywhere(SCHEDULED "more: allow in service tcp 25\n") &&
		      is_open(0, 25));
		CHECK(applies_as(BASE "new: allow in schedule \"sat Europe/Berlin\"\n", "", 2,
				 "no time zone"));
		world->no_zones = false;
	}
	TEST("the rule returns with its zone")
	{
		on(1);
		world->no_zones = false;
		passes_seconds(62);
		CHECK(is_open(0, 24) && is_open(1, 24) && is_open(1, 25));
		CHECK(dfwctl("status") >= 0 && !strstr(printed, "zone-missing"));
	}
}

/* Does a daemon's reply to the request have the text? Takes the reference of `arguments`. */
static bool replies(enum daemon_id daemon, const char *command, json_t *arguments,
		    const char *wanted)
{
	_cleanup_json_ json_t *reply = NULL;
	_cleanup_free_ char *text = NULL;

	daemon_request("t", daemon, command, arguments, &reply);
	text = json_dumps(reply, 0);
	return text && strstr(text, wanted);
}

/* A host sends h1 a command with a policy of this size. Does the answer have the text? */
static bool asks_h1(int number, const char *command, int bytes, const char *wanted)
{
	json_t *bundle = json_bundle("p.dfw", json_sprintf(BASE "%*s", bytes, ""));

	on(number);
	return replies(
		DFWSYNCD, "ask",
		json_pack("{s:s, s:s, s:o}", "command", command, "host", "h1", "arguments", bundle),
		wanted);
}

static void test_members(void)
{
	TEST("only an operator's host reads the bytes of another host's packets")
	{
		CHECK(!is_open(1, 161) && soon_shows("-j drops --port 161", "\"frame\": \"020000"));
		on(0);
		CHECK(shows("-j drops --port 161", "\"frame\": \"020000"));
		on(2);
		CHECK(shows("-j drops --port 161", "[{'host':'h1','dport':161,'frame':''}]"));
	}
	TEST("only an operator's host makes others compile a large policy")
	{
		CHECK(asks_h1(2, "policy-flows", 100000, "\"ends\""));
		CHECK(asks_h1(2, "policy-flows", 4 << 20, "only operator hosts"));
	}
	TEST("a host is still found by the id that has stood for its name")
	{
		on(2);
		CHECK(replies(DFWSYNCD, "ask",
			      json_pack("{s:s, s:s}", "command", "host-health", "host", "1"),
			      "\"clock_ms\""));
		CHECK(replies(DFWSYNCD, "ask",
			      json_pack("{s:s, s:s}", "command", "host-health", "host", "99"),
			      "there is no host"));
	}
	TEST("a member's other requests are short")
	{
		CHECK(asks_h1(2, "host-health", 100, "\"clock_ms\""));
		CHECK(asks_h1(0, "host-health", 100000, "\"clock_ms\""));
		CHECK(asks_h1(2, "host-health", 100000, "only operator hosts"));
	}
	TEST("the operations of the daemons' link are offered nowhere else")
	{
		CHECK(asks_h1(0, "link-ping", 0, "there is no command"));
		CHECK(replies(DFWD, "link-ping", NULL, "there is no command"));
		CHECK(replies(DFWSYNCD, "link-vports", NULL, "there is no command"));
	}
}

static size_t count_actions(void)
{
	_cleanup_json_ json_t *actions = NULL;

	CHECK(does("-j audit --last 999"));
	actions = json_loads(printed, 0, NULL);
	return json_array_size(actions);
}

static void test_audit(void)
{
	TEST("each change is in the audit log, which is the same on all hosts")
	{
		_cleanup_free_ char *first = NULL;

		on(0);
		/* The setting of a NIC takes the command to the vport's host. */
		for (int i = 0; i < 2; i++)
			CHECK(does("vport set vm2 --tag app=web --shared-ip 10.77.0.222"));
		CHECK(does("flow kill --host h2 --port 9") && applies_everywhere(BASE "# audit\n"));
		CHECK(shows("-j audit --operation vport-set",
			    "[{'host':'h1','from':'h0','outcome':'done',"
			    "'arguments':{'name':'vm2','tags':{'app':'web'}}}]"));
		CHECK(shows("audit --last 3", "h1 *@* h0 vport-set done*h2 *@* h0 flow-kill done*"
					      "h0 *@* - policy-apply done*generation"));
		CHECK(shows("audit --operation policy-revert --host h2", "policy-revert"));
		CHECK(does("-j audit --since 1d") && (first = strdup(printed)));
		on(2);
		CHECK(does("-j audit --since 1d") && first && strcmp(first, printed) == 0);
		CHECK(shows("-j audit --user nobody@", "[]"));
	}
	TEST("so are invitations, and the decisions of a host that is down")
	{
		CHECK(shows("-j audit --operation cluster-invite --last 1",
			    "[{'host':'h0','arguments':{'argument':'h2'}}]"));
		CHECK(shows("audit --since 1d", "cluster-init*cluster-invite*cluster-join") &&
		      or_show(!strstr(printed, "cluster-log-append") &&
				      !strstr(printed, "cluster-reload"),
			      "internal calls have rows"));
		on(0);
		syncd_end(0, SIGKILL);
		on(2);
		CHECK(fails("audit --match 10.77.0.23", 4, "h0 *@* log-members done"));
		on(0);
		syncd_start(0);
		CHECK(until(sees_all));
	}
	TEST("so are its other changes, from another host's copy, and those that it has wiped")
	{
		const char *copied = "[{'host':'h1','copy_on':'h2','arguments':{'name':'vm2'}}]";

		passes_seconds(15);
		syncd_end(1, SIGKILL);
		CHECK(ends_with("-j audit --operation vport-set", 4, copied));
		on(1);
		syncd_start(1);
		CHECK(host_sql("/var/lib/dfw/t/state.db",
			       "CREATE TABLE wiped AS SELECT * FROM audit; DELETE FROM audit"));
		on(0);
		CHECK(until(sees_all) && shows("-j audit --operation vport-set", copied));
		on(1);
		CHECK(host_sql("/var/lib/dfw/t/state.db",
			       "REPLACE INTO audit SELECT * FROM wiped; DROP TABLE wiped"));
		CHECK(does("-j audit") && !strstr(printed, "copy_on"));
	}
	TEST("so is a refused one")
	{
		on(2);
		CHECK(fails("vport del vm2", 1, "operator") && fails("vport del none", 2, ""));
		CHECK(soon_shows("-j audit --failed --match vport-del",
				 "[{'host':'h1','from':'h2','outcome':'refused'},"
				 "{'host':'h2','from':null,'arguments':{'name':'none'}}]"));
	}
	TEST("a flood displaces only its user's entries, and a damaged entry spoils no other")
	{
		on(1);
		CHECK(host_sql("/var/lib/dfw/t/state.db",
			       "INSERT INTO audit VALUES ('', 1, %d, json_object('who', 'flooder',"
			       " 'time', hex(zeroblob(%d)))), ('', 1, %d, 'junk')",
			       AUDIT_LOG_BYTES, AUDIT_LOG_BYTES / 2, 2 * AUDIT_LOG_BYTES - 1));
		CHECK(fails("vport del gone", 2, ""));
		CHECK(streq(host_sql("/var/lib/dfw/t/state.db",
				     "SELECT count(*) FROM audit WHERE instr(entry, 'flooder')"),
			    "0"));
		CHECK(shows("-j audit --local --failed --since 1h --user root", "vm2"));
		CHECK(host_sql("/var/lib/dfw/t/state.db", "DELETE FROM audit_gaps"));
		CHECK(shows("-j audit --local --failed --match gone",
			    "[{'arguments':{'name':'gone'}}]"));
		CHECK(shows("-j audit --local --operation vport-set", "[{'outcome':'done'}]"));
	}
	TEST("each command is one row of the audit log, also if it is repeated")
	{
		static const char *const commands[][2] = {
			{"policy stage " POLICY_FILE, "h*,h*,h* policy-stage done"},
			{"stage promote --confirm 1m --wait", "stage-promote done generation"},
			{"policy confirm --wait", "policy-confirm done"},
			{"policy rollback --wait", "policy-rollback done"},
			{"block 192.0.2.7", "group-add done*192.0.2.7"},
			{"block 192.0.2.8", "group-add done*192.0.2.8"},
			{"unblock 192.0.2.7 192.0.2.8", "group-del done"},
			{"token add kim --role viewer", "token-add done*kim"},
			{"token revoke kim", "token-revoke done*kim"},
			{"flow kill --port 9", "h*,h*,h* flow-kill done"},
			{"flow kill --port 9", "h*,h*,h* flow-kill done"},
			{"vport set vm2 --tag app=db", "vm2: tags.app web -> db"},
		};

		on(0);
		CHECK(until(sees_all));
		CHECK(writes(POLICY_FILE, BASE "# staged\n"));
		for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
			const size_t before = count_actions();

			passes_seconds(1);
			CHECK(does(commands[i][0]) && shows("audit --last 1", commands[i][1]));
			CHECK(or_show(count_actions() == before + 1, commands[i][0]));
		}
	}
}

static bool soon_reports(int number, const char *wanted)
{
	on(number);
	return soon_ends_with("status", 1, wanted) && fails("doctor", 1, wanted);
}

static bool is_soon_green(void)
{
	bool all = true;

	for (int i = 0; i < HOSTS; i++) {
		on(i);
		all = all && soon_shows("status", "warning single-operator");
	}
	return all && does("doctor");
}

/* Changes a vport in the kernel behind dfwd's back. */
static bool flips_ready_flag(const char *vport)
{
	_cleanup_free_ char *path = host_text(DFW_PIN_ROOT "/t/vports/%s/config", vport);
	_cleanup_close_ int map = bpf_obj_get(path);
	struct dfw_vport_config config;
	const uint32_t key = 0;

	if (bpf_map_lookup_elem(map, &key, &config) < 0)
		return false;
	config.flags ^= DFW_VPORT_READY;
	return bpf_map_update_elem(map, &key, &config, BPF_ANY) == 0;
}

static void test_problems(void)
{
	TEST("a warning alone leaves the status green")
	{
		CHECK(is_soon_green() && shows("doctor", "single-operator*advice invite"));
	}
	TEST("the status is green at once after a change that all hosts have confirmed")
	{
		for (int i = 0; i < 2 * HOSTS; i++) {
			CHECK(applies_everywhere(i % 2 ? BASE : SSH));
			on(i % HOSTS);
			CHECK(does("status"));
		}
	}
	TEST("a dead dfwsyncd is an error on its host and on the others")
	{
		on(2);
		syncd_end(2, SIGKILL);
		CHECK(soon_reports(2, "error dfwsyncd-down: host h2*systemctl start dfwsyncd"));
		CHECK(does("status --wait 1") && soon_reports(0, "host-down: host h2"));
		CHECK(does("status --local"));
		on(2);
		syncd_start(2);
		CHECK(is_soon_green());
	}
	TEST("so is a dead dfwd, which doctor does not need")
	{
		on(2);
		dfwd_end(SIGKILL);
		CHECK(fails("doctor", 1, "dfwd-down: host h2") &&
		      soon_reports(1, "dfwd-down: host h2"));
		on(2);
		CHECK(dfwd_start() && is_soon_green());
	}
	TEST("drift in the kernel of one host is an error on all")
	{
		on(1);
		CHECK(flips_ready_flag("vm2"));
		for (int i = 0; i < HOSTS; i++) {
			on(i);
			CHECK(fails("status", 1, "drift: host h1: vm2: it has no rules"));
		}
		CHECK(does("status --local") && fails("doctor", 1, "drift: host h1: vm2"));
		on(1);
		CHECK(flips_ready_flag("vm2") && is_soon_green());
	}
	TEST("all hosts name the same wrong clock")
	{
		set_clock(1, -30);
		CHECK(soon_reports(1, "clock: host h1: its clock is 30 s behind"));
		CHECK(soon_reports(2, "clock: host h1") && !strstr(printed, "clock: host h2"));
		CHECK(shows("cluster status", "h1*its clock is 30 s behind"));
		set_clock(1, 0);
		CHECK(is_soon_green());
	}
	TEST("a full disk is named, and is the reason of the lag")
	{
		set_disk(1, true, false);
		CHECK(soon_reports(2, "disk-full: host h1") && applies_as(SSH, "", 0, ""));
		CHECK(soon_reports(1, "disk-full: host h1*lag: host h1*No space left"));
		set_disk(1, false, false);
		CHECK(is_soon_green());
	}
	TEST("a secret that others can read is named")
	{
		on(1);
		CHECK(chmod("/var/lib/dfw/t/cluster/host.key", 0644) == 0);
		CHECK(soon_reports(1, "secret-readable: host h1*host.key") &&
		      soon_reports(0, "secret-readable: host h1"));
		on(1);
		CHECK(chmod("/var/lib/dfw/t/cluster/host.key", 0600) == 0 && is_soon_green());
	}
	TEST("doctor names a guest without a vport on another host")
	{
		on(1);
		CHECK(does("doctor") && !strstr(printed, "host h1: tap2") && does("vport del vm2"));
		on(0);
		CHECK(shows("doctor", "unguarded: host h1: tap2"));
	}
	TEST("a forgotten host is a gap in the flow history of the time before")
	{
		CHECK(does("flow history --since 1h") && !strstr(printed, "removed"));
		CHECK(does("vport set vm1 --mode monitor --force=lost-denial"));
		CHECK(does("cluster forget h2"));
		on(1);
		CHECK(soon_ends_with("flow history --since 1h", 4,
				     "incomplete: host h2*was removed"));
		CHECK(fails("flow spread * --since 1h", 4, "h2*has gone"));
		CHECK(fails("policy suggest", 4, "h2*has gone"));
		CHECK(fails("report -o /etc/dfw/page", 4, "host h2"));
		CHECK(writes(POLICY_FILE, "default drop\nssh: allow in service tcp 22\n"));
		CHECK(fails("policy diff " POLICY_FILE, 4, "h2*has gone"));
		CHECK(fails("-j policy diff " POLICY_FILE, 4, "h2*has gone"));
		CHECK(soon_ends_with("vport readiness vm1", 4, "h2*has gone"));
		CHECK(!strstr(printed, "unknown"));
		passes_seconds(20);
		CHECK(does("flow history --since 10s") && !strstr(printed, "removed"));
		CHECK(does("policy suggest --since 10s") && does("report --since 10s -j"));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	test_disks();
	test_clocks();
	test_zones();
	test_members();
	test_audit();
	test_problems();
	return cluster_end();
}
