// SPDX-License-Identifier: GPL-2.0
/* Checks that blocks, quarantines, rollbacks and the ends of rules work while dfwd cannot build new
 * tables, and that `status` tells of that state. */
#define PER_PROCESS thread_local
#define SPARES	    1 /* a host outside the cluster */
#include <dfw/maps.h>

#include <sys/stat.h>

#include "common/base/hash.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define BASE                                                       \
	"default in drop\ndefault out allow\n"                     \
	"group vendors { 192.0.2.1 }\ngroup staff { 192.0.2.2 }\n" \
	"group outer { vendors }\n"                                \
	"tier base {\n"                                            \
	"web: allow in service tcp 80\n"                           \
	"kept: allow in service tcp 81 on-change keep\n"           \
	"vendor: allow in from outer service tcp 23\n"             \
	"others: drop in from not staff service tcp 24\n"          \
	"rest: allow in service tcp 24\n}\n"
#define VISIT "visit: allow in service tcp 22, tcp 25 for 200s\nmail: allow in service tcp 25\n"
/* The inspector does not exist, so it drops all that it gets. */
#define INSPECTED "ips: allow out service tcp 27 inspect ips\n"
#define LIMIT	  "more than 16384 combinations"
#define LAGS	  "lacks the wanted state"

static void wait_seconds(int seconds)
{
	poll(NULL, 0, seconds * 1000);
}

/* Writes a policy with these rules, and with an operator's tier for the tag `heavy`. Some rules of
 * that tier have just ended. With them it passes a limit of the compiler. */
static bool writes_heavy(const char *rules)
{
	const time_t end = time(NULL) - 1;
	char date[32];
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);

	strftime(date, sizeof(date), "%F %T", gmtime(&end));
	fprintf(out, BASE "tier more {\n%s}\ntier heavy {\n", rules);
	for (int i = 1; i <= 300; i++)
		fprintf(out, "v%d: drop in vlan %d applied-to tag heavy\n", i, i);
	for (int i = 1; i < 64; i++)
		fprintf(out, "d%d: drop in dscp %d until \"%s\"\n", i, i, date);
	fputs("}\n", out);
	fclose(out);
	return writes(POLICY_FILE, text);
}

/* Sets the clock back to before the end of those rules, and then waits. */
static void revive_heavy(int seconds)
{
	world->clock_offset_s -= 3600;
	wait_seconds(seconds);
}

static bool lags(void)
{
	_cleanup_json_ json_t *reply = host_request("dfwd-status", NULL);

	return json_text(json_object_get(reply, "result"), "not_realised");
}

static bool caught_up(void)
{
	return !lags();
}

static bool recovers(void)
{
	_cleanup_close_ int map = bpf_obj_get("/sys/fs/bpf/dfw/t/overrides");
	char key[64];

	return until(caught_up) && bpf_map_get_next_key(map, NULL, key) == -ENOENT &&
	       soon_shows("status --drift", "");
}

static bool reaches6(int peer, int vm)
{
	return handshake(&(struct conversation){.vm = vm, .peer = peer, .v6 = true, .vm_port = 80});
}

static bool calls_out(int vm, int peer)
{
	return segment(&(struct conversation){.vm = vm, .peer = peer}, false, TH_SYN, 0);
}

static bool calls_port(uint16_t port)
{
	return segment(&(struct conversation){.vm = 1, .peer = 20, .peer_port = port}, false,
		       TH_SYN, 0);
}

/* On a host that lags. The peer 99 is a management address. */
static void check_block_and_quarantine(void)
{
	struct conversation blocked = {.vm = 1, .peer = 97, .vm_port = 81};
	struct conversation isolated = {.vm = 2, .peer = 20, .vm_port = 81};
	struct conversation other = {.vm = 1, .peer = 20, .vm_port = 80};

	CHECK(handshake(&blocked) && handshake(&isolated) && handshake(&other));
	CHECK(does("block 10.77.0.96/30") && !reaches(97, 1, 80) && !calls_out(1, 97));
	CHECK(!goes_on(&blocked) && reaches(99, 1, 80) && reaches6(97, 1));
	CHECK(does("block fd77::61") && !reaches6(97, 1) && reaches6(98, 1));
	CHECK(does("quarantine vm2") && !reaches(20, 2, 80) && !goes_on(&isolated));
	CHECK(reaches(99, 2, 80) && !calls_out(2, 99) && goes_on(&other) && calls_out(1, 20));
	CHECK(does("quarantine vm2 --strict") && !reaches(99, 2, 80) && reaches(99, 1, 80));
	CHECK(dfwd_restarts() && fails("status", 1, LAGS));
	CHECK(!reaches(97, 1, 80) && !reaches(20, 2, 80) && goes_on(&other));
	CHECK(does("unblock 10.77.0.96/30 fd77::61") && reaches(97, 1, 80) && reaches6(97, 1));
	CHECK(does("unquarantine vm2") && reaches(20, 2, 80));
}

static void test_limit(void)
{
	struct conversation visit = {.vm = 1, .peer = 20, .vm_port = 22};

	TEST("a policy that passes a limit only later is refused, as by the dry run")
	{
		CHECK(adds_vport(1, "--tag heavy=1") && adds_vport(2, "--mode monitor"));
		CHECK(enforces(BASE) && writes_heavy(VISIT));
		CHECK(fails("policy apply --dry-run " POLICY_FILE, 2, LIMIT));
		CHECK(fails("policy stage " POLICY_FILE, 2, LIMIT));
		CHECK(fails("policy apply " POLICY_FILE, 2, LIMIT) && !lags());
	}
	TEST("a vport that came later makes the compile fail, and status names the limit")
	{
		CHECK(does("vport set vm1 --tag light=1") && does("policy apply " POLICY_FILE));
		CHECK(writes_heavy(VISIT
				   "new: allow in service tcp 26\nbad: drop out to 10.77.0.50\n"));
		CHECK(does("policy apply " POLICY_FILE) && adds_vport(3, "--tag heavy=1"));
		CHECK(does("group add vendors 10.77.0.30 --for 200s") &&
		      does("group add vendors 10.77.0.31"));
		CHECK(does("group add staff 10.77.0.32 --for 200s"));
		CHECK(does("block 10.77.0.40/30 --for 200s") && does("block 10.77.0.41"));
		CHECK(does("status") && handshake(&visit));
		revive_heavy(125);
		CHECK(fails("status", 1, LAGS "*" LIMIT));
		CHECK(fails("group add vendors 10.77.0.33", 2, "could not finish"));
		CHECK(fails("group add vendors 10.77.0.33 --force=lost-denial", 1, LIMIT));
	}
	TEST("blocks and quarantines work then, also for established flows and across a restart")
	{
		check_block_and_quarantine();
	}
	TEST("rules and members end then, and later rules decide")
	{
		CHECK(goes_on(&visit) && reaches(30, 1, 23) && reaches(32, 1, 24) &&
		      !reaches(40, 1, 80));
		wait_seconds(80);
		CHECK(!reaches(20, 1, 22) && !goes_on(&visit) && reaches(20, 1, 25));
		CHECK(!reaches(30, 1, 23) && reaches(30, 1, 80) && reaches(31, 1, 23));
		CHECK(!reaches(32, 1, 24) && reaches(40, 1, 80) && !reaches(41, 1, 80));
	}
	TEST("a block stays then when a large feed drops the same address")
	{
		_cleanup_free_ char *list = calloc(5000, 16);

		for (int i = 0, at = 0; i < 5000; i++)
			at += sprintf(list + at, "10.9.%d.%d\n", i / 100, i % 100 * 2);
		CHECK(writes(POLICY_FILE, list) &&
		      does("group add dfw-blocked@f --file " POLICY_FILE));
		CHECK(does("group add dfw-blocked@f 10.77.0.64") && does("block 10.77.0.64"));
		dfwctl("group del dfw-blocked@f 10.77.0.64");
		CHECK(!reaches(64, 1, 80));
		dfwctl("unblock 10.77.0.64");
		CHECK(reaches(64, 1, 80));
		dfwctl("group del dfw-blocked@f --file " POLICY_FILE);
	}
	TEST("trace and the records of drops name the rule of an override")
	{
		CHECK(does("block 10.77.0.60") && does("quarantine vm2"));
		dfwctl("trace --from 10.77.0.60 --to vm1 80");
		CHECK(or_show(has_words(printed, "dfw/blocked-in"), "trace"));
		CHECK(!reaches(20, 2, 4711) &&
		      soon_shows("drops --vport vm2", "4711*dfw/quarantine-in"));
	}
	TEST("a rollback to a policy that does not compile either withdraws the newer rules")
	{
		CHECK(reaches(20, 1, 26) && !calls_out(1, 50));
		CHECK(shows("policy rollback", "only in part") && dfwd_restarts() && lags());
		CHECK(!reaches(20, 1, 26) && calls_out(1, 50) && reaches(20, 1, 80));
	}
	TEST("a rollback to one that compiles ends the problem, and keeps the other changes")
	{
		CHECK(does("policy rollback") && does("status") && recovers());
		CHECK(!reaches(60, 1, 80) && !reaches(20, 2, 80) && !reaches(30, 1, 23));
		CHECK(reaches(32, 1, 80) && does("unquarantine vm2") && does("vport del vm3"));
	}
}

static void test_revert_at_start(void)
{
	TEST("a healthy host ends a commit-confirm although the earlier policy no longer compiles")
	{
		CHECK(writes_heavy("") && does("policy apply " POLICY_FILE));
		CHECK(writes(POLICY_FILE, BASE "tier more {\nnew: allow in service tcp 26\n}\n"));
		CHECK(does("policy apply --confirm 130s " POLICY_FILE));
		CHECK(adds_vport(3, "--tag heavy=1") && reaches(20, 1, 26) && !lags());
		revive_heavy(135);
		CHECK(lags() && !reaches(20, 1, 26) && reaches(20, 1, 80));
		CHECK(does("vport del vm3") && recovers());
	}
	TEST("...and carries out a rollback to such a policy")
	{
		CHECK(writes_heavy("") && does("policy apply " POLICY_FILE));
		CHECK(enforces(BASE "tier more {\nnew: allow in service tcp 26\n}\n"));
		revive_heavy(125);
		CHECK(adds_vport(3, "--tag heavy=1") && reaches(20, 1, 26) && !lags());
		CHECK(shows("policy rollback", "only in part"));
		CHECK(lags() && !reaches(20, 1, 26) && reaches(20, 1, 80));
		CHECK(does("vport del vm3") && recovers());
	}
	TEST("...and restores its `inspect`, also at a vport that has no such rule any more")
	{
		CHECK(writes_heavy(INSPECTED) && does("policy apply " POLICY_FILE));
		CHECK(!calls_port(27) && calls_port(28));
		CHECK(enforces(BASE "tier more {\nips: allow out service tcp 27\n}\n"));
		revive_heavy(125);
		CHECK(adds_vport(3, "--tag heavy=1") && calls_port(27) && !lags());
		CHECK(shows("policy rollback", "only in part"));
		CHECK(lags() && !calls_port(27) && calls_port(28));
		CHECK(dfwd_restarts() && lags() && !calls_port(27));
		CHECK(does("vport del vm3") && enforces(BASE) && recovers());
	}
	TEST("a commit-confirm that ends while dfwd is dead needs no compile either")
	{
		CHECK(writes_heavy("") && does("policy apply " POLICY_FILE));
		CHECK(writes_heavy("new: allow in service tcp 26\n"));
		CHECK(does("policy apply --confirm 130s " POLICY_FILE));
		CHECK(adds_vport(3, "--tag heavy=1") && reaches(20, 1, 26));
		dfwd_end(SIGKILL);
		revive_heavy(170);
		CHECK(dfwd_start() && lags() && !reaches(20, 1, 26) && reaches(20, 1, 80));
	}
	TEST("removing the vport that needs too much ends the problem")
	{
		CHECK(does("vport del vm3") && recovers() && enforces(BASE));
	}
}

/* Gives the active generation a text that does not parse, with or without its right checksum. */
static bool damages_policy(bool has_checksum)
{
	static const char packed[] = POLICY_FILE "\0nonsense";
	const uint64_t checksum = hash_bytes(0, packed, sizeof(packed)) & INT64_MAX;

	return host_sql(STATE_DB,
			"REPLACE INTO blocks VALUES (1 << 16, 0, %Q || x'00' || 'nonsense' || "
			"x'00');"
			"UPDATE bundles SET blocks = x'0000010000000100', checksum = %lld WHERE id "
			"IN"
			" (SELECT texts FROM revisions WHERE generation = %lld)",
			POLICY_FILE, has_checksum ? (long long)checksum : 0,
			number_of("-j status", "generation")) &&
	       dfwd_restarts();
}

static void test_unreadable(void)
{
	TEST("dfwd starts with a policy that does not parse, and the kernel keeps its rules")
	{
		for (size_t i = 0; i < 2; i++) {
			CHECK(enforces(BASE "tier more { new: allow in service tcp 26 }\n"));
			CHECK(damages_policy(i == 1) && fails("status", 1, "cannot be read"));
			CHECK(reaches(20, 1, 26) && !reaches(20, 1, 22));
			check_block_and_quarantine();
			CHECK(does(i ? "policy rollback 1" : "policy rollback"));
			CHECK(recovers() && !reaches(20, 1, 26));
		}
	}
}

static void test_resources(void)
{
	TEST("a commit-confirm ends without memory for maps, and dfwd recovers by itself")
	{
		CHECK(enforces("group g { 10.77.0.20 }\na: allow in from g\nb: allow in service "
			       "tcp 80\n"));
		CHECK(writes(POLICY_FILE, "group g { 10.77.0.20/31 }\na: allow in from g\nb: allow "
					  "in service tcp 80\n"));
		CHECK(does("policy apply --confirm 3s " POLICY_FILE) && reaches(21, 1, 22));
		world->no_new_maps = true;
		CHECK(soon_reaches(21, 1, 22, false) && reaches(21, 1, 80) && lags());
		world->no_new_maps = false;
		CHECK(recovers() && reaches(20, 1, 22) && !reaches(21, 1, 22));
	}
	TEST("a rule ends although the rule set tells no packets apart")
	{
		CHECK(does("unblock 10.77.0.41 10.77.0.60"));
		host_configure("");
		CHECK(dfwd_restarts() && enforces("a: drop in for 3s\nb: allow in for 9s\n"));
		world->no_new_maps = true;
		CHECK(!reaches(20, 1, 22) && soon_reaches(20, 1, 22, true));
		CHECK(soon_reaches(20, 1, 22, false));
		world->no_new_maps = false;
		CHECK(recovers() && enforces(BASE));
	}
	TEST("blocks, quarantines and expiry need no disk, and are saved later")
	{
		CHECK(does("group add vendors 10.77.0.30 --for 3s") && reaches(30, 1, 23));
		CHECK(does("block 10.77.0.61 --for 60s"));
		world->disk_full = true;
		CHECK(does("block 10.77.0.60 10.77.0.61") && !reaches(60, 1, 80));
		dfwctl("quarantine vm2");
		CHECK(!reaches(20, 2, 80));
		CHECK(soon_reaches(30, 1, 23, false));
		world->disk_full = false;
		wait_seconds(3);
		CHECK(dfwd_restarts() && !reaches(60, 1, 80) && !reaches(20, 2, 80));
		CHECK(does("unblock 10.77.0.60 10.77.0.61") && does("unquarantine vm2") &&
		      does("vport del vm2"));
	}
	TEST("a full disk saves a block, a revocation, and a rollback to a policy of any size")
	{
		_cleanup_free_ char *large =
			host_text("%s#%*s\n", BASE, check_quickly() ? 100000 : 3000000, "");

		CHECK(enforces(large) && does("token add vera --role viewer"));
		CHECK(enforces(BASE "tier more { new: allow in service tcp 26 }\n"));
		CHECK(dfwd_restarts() && reaches(20, 1, 26));
		world->disk_full = true;
		CHECK(fails("group add vendors 10.77.0.31", 1, "No space") && !reaches(31, 1, 23));
		CHECK(does("policy rollback") && does("block 10.77.0.62") &&
		      does("token revoke vera"));
		dfwd_end(SIGKILL);
		CHECK(dfwd_start() && reaches(20, 1, 80) && !reaches(20, 1, 26) &&
		      !reaches(62, 1, 80));
		CHECK(does("token list") && !strstr(printed, "vera"));
		CHECK(fails("audit --match 10.77.0.62", 4, "has lost 1 entries*group-add"));
		world->disk_full = false;
		CHECK(enforces(BASE));
	}
	TEST("on a read-only disk a block holds, and is saved later; an unblock is refused")
	{
		world->disk_stuck = true;
		CHECK(shows("block 10.77.0.63", "not saved") &&
		      fails("unblock 10.77.0.62", 1, "state.db"));
		CHECK(!reaches(62, 1, 80) && !reaches(63, 1, 80));
		world->disk_stuck = false;
		wait_seconds(3);
		CHECK(dfwd_restarts() && !reaches(63, 1, 80));
		CHECK(does("unblock 10.77.0.62 10.77.0.63") && reaches(63, 1, 80));
	}
	TEST("a quarantine that cannot be saved holds, with a warning and a problem until it is")
	{
		for (int is_full = 0; is_full <= 1; is_full++) {
			world->disk_stuck = true;
			world->disk_full = is_full;
			CHECK(shows("quarantine vm1", "not saved") && !reaches(20, 1, 80));
			CHECK(shows("-j quarantine vm1", "{'changed':false,'unsaved':true}"));
			CHECK(dfwctl("status") != 0 && strstr(printed, "not saved"));
			world->disk_stuck = world->disk_full = false;
			CHECK(soon_shows("status", ""));
			dfwd_end(SIGKILL);
			CHECK(dfwd_start() && !reaches(20, 1, 80));
			CHECK(does("unquarantine vm1") && !strstr(printed, "not saved"));
		}
	}
	if (check_quickly())
		return;
	TEST("a full disk still saves a rollback after hundreds of blocks")
	{
		CHECK(enforces(BASE "tier more { new: allow in service tcp 26 }\n"));
		world->disk_full = true;
		for (int i = 0; i < 300 && check_state.ok; i++) {
			_cleanup_free_ char *block = host_text("block 2001:db8::%d", i);

			CHECK(does(block) && !strstr(printed, "not saved"));
		}
		CHECK(does("policy rollback") && !reaches(20, 1, 26));
		dfwd_end(SIGKILL);
		CHECK(dfwd_start() && shows("group show dfw-blocked", "2001:db8::299"));
		world->disk_full = false;
	}
}

/* Runs a command, kills dfwd, and cuts what the command has written off the write-ahead log. */
static bool loses_commits_of(const char *command)
{
	_cleanup_close_ int wal = -1;
	struct stat before;

	dfwd_end(SIGTERM); /* this empties the log */
	if (!dfwd_start() || stat(STATE_DB "-wal", &before) < 0 || !does(command))
		return false;
	dfwd_end(SIGKILL);
	wal = open(STATE_DB "-wal", O_WRONLY | O_CLOEXEC);
	return ftruncate(wal, before.st_size) == 0;
}

static void test_lost_commits(void)
{
	static const char *const commands[] = {"block 10.77.0.64", "quarantine vm1",
					       "token revoke tom", "uplink add up0"};

	TEST("dfwd refuses a database whose write-ahead log has lost a change")
	{
		const size_t nr = check_quickly() ? 1 : ARRAY_SIZE(commands);

		CHECK(does("token add tom --role viewer"));
		for (size_t i = 0; i < nr && check_state.ok; i++) {
			int status = 0;

			CHECK(loses_commits_of(commands[i]));
			dfwd_spawn();
			if (!CHECK(soon_ends_with("status", 3, "lacks the latest changes")))
				break;
			CHECK(waitpid(host->dfwd, &status, 0) > 0 && WEXITSTATUS(status) == 1);
			CHECK(unlink("/var/lib/dfw/t/state.created") == 0 && dfwd_start());
		}
	}
	TEST("a command writes its own audit entry only while dfwd does not run")
	{
		CHECK(unlink("/run/dfw/t/control.sock") == 0);
		dfwctl("cluster store local");
		CHECK(strstr(printed, "not saved"));
		dfwd_end(SIGKILL);
		CHECK(fails("audit --last 999", 4, "is incomplete") &&
		      !strstr(printed, "cluster-store"));
		dfwctl("cluster store local");
		CHECK(fails("audit --last 999", 4, "cluster-store"));
		CHECK(dfwd_start());
	}
}

/* Whether the pin of vm1's config names the map that packets read. vm1 has slot 0. */
static bool pin_is_active(void)
{
	_cleanup_close_ int pin = bpf_obj_get("/sys/fs/bpf/dfw/t/vports/vm1/config");
	_cleanup_close_ int configs = bpf_obj_get("/sys/fs/bpf/dfw/t/configs");
	_cleanup_close_ int active = bpf_obj_get("/sys/fs/bpf/dfw/t/active");
	struct bpf_map_info info = {};
	struct dfw_revision revision;
	uint32_t id;

	return bpf_map_lookup_elem(active, &(uint32_t){0}, &revision) == 0 &&
	       bpf_map_lookup_elem(configs, &(uint32_t){revision.bank}, &id) == 0 &&
	       bpf_obj_get_info_by_fd(pin, &info, &(uint32_t){sizeof(info)}) == 0 && info.id == id;
}

/* Each command closes port 26 of vm1 for the peer 70, and needs new tables. */
static void test_each_call(void)
{
	static const struct {
		const char *command, *undo;
	} changes[] = {
		{"quarantine vm1", "unquarantine vm1"},
		{"block 10.77.0.70", "unblock 10.77.0.70"},
		{"policy rollback", NULL},
	};

	TEST("whichever call of a realisation fails, the change holds, and the problem clears")
	{
		for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
			bool failed = true;
			int call, lagged = 0;

			for (call = 1; failed && check_state.ok; call++) {
				CHECK(enforces(BASE) &&
				      enforces(BASE "tier t { new: allow in service tcp 26 }\n"));
				CHECK(reaches(70, 1, 26));
				world->fail_at = call;
				CHECK(does(changes[i].command));
				failed = world->fail_at == 0;
				world->fail_at = 0;
				CHECK(!reaches(70, 1, 26));
				if (lags())
					lagged++;
				CHECK(recovers() && !reaches(70, 1, 26) && pin_is_active());
				CHECK(!changes[i].undo || does(changes[i].undo));
			}
			printf("# %s: %d calls, %d lagged\n", changes[i].command, call - 1, lagged);
		}
	}
}

static void test_crashed_apply(void)
{
	TEST("wherever dfwd dies in an apply, `inspect` ends only with the rest of the policy")
	{
		bool has_died = true;

		for (int call = 1; has_died && check_state.ok; call++) {
			CHECK(enforces(BASE "tier t { " INSPECTED "}\n") && !calls_port(27));
			CHECK(writes(POLICY_FILE,
				     BASE "tier t { ips: allow out service tcp 27 mirror ids\n"
					  "new: allow in service tcp 26 }\n"));
			world->dies_at = call;
			has_died = dfwctl("policy apply " POLICY_FILE) != 0;
			world->dies_at = 0;
			CHECK_EQ(calls_port(27), reaches(20, 1, 26));
			dfwd_end(SIGKILL);
			CHECK(dfwd_start());
		}
		CHECK(calls_port(27) && enforces(BASE));
	}
}

static void test_cluster(void)
{
	TEST("a cluster refuses a policy that passes a limit only later")
	{
		CHECK(does("vport set vm1 --tag heavy=1") && writes_heavy(""));
		CHECK(fails("policy apply " POLICY_FILE, 2, LIMIT));
		CHECK(does("vport set vm1 --tag light=1") &&
		      does("policy apply --wait 30 " POLICY_FILE));
	}
	TEST("a host that cannot compile obeys another host's block, quarantine and rollback")
	{
		on(1);
		CHECK(adds_vport(2, "") && adds_vport(3, "--tag heavy=1"));
		revive_heavy(125);
		CHECK(dfwd_restarts() && until(sees_all));
		on(0);
		CHECK(dfwctl("group add vendors 10.77.0.33") > 0 && has_words(printed, LAGS));
		/* Now h1 knows the member from the cluster, but its kernel still lacks it. */
		wait_seconds(5);
		CHECK(dfwctl("group add vendors 10.77.0.33") > 0 && has_words(printed, LAGS));
		CHECK(fails("status", 1, "not-realised: host h1"));
		CHECK(does("block 10.77.0.60"));
		CHECK(soon_shows("quarantine vm3", ""));
		on(1);
		CHECK(lags() && soon_reaches(60, 2, 80, false) && !reaches(20, 3, 80) &&
		      reaches(20, 2, 80));
		on(0);
		CHECK(does("policy rollback --wait 30"));
		on(1);
		CHECK(recovers() && reaches(20, 2, 7000) && !reaches(60, 2, 7000) &&
		      !reaches(20, 3, 7000));
	}
}

/* Adds a member to group g, applies a policy without g, and then `rules` with a new g. */
static bool outlasts_its_group(const char *rules)
{
	_cleanup_free_ char *text = host_text("group g { 192.0.2.1 }\n%s\n", rules);

	CHECK(enforces(text) && does("group add g 10.77.0.35 --force=lost-denial"));
	CHECK(enforces(BASE) && enforces(text));
	CHECK(does("group show g"));
	return strstr(printed, "10.77.0.35");
}

static void test_new_groups(void)
{
	TEST("a new group gets the members of a former one only if that may deny them something")
	{
		CHECK(outlasts_its_group("a: drop in from g"));
		CHECK(outlasts_its_group("a: allow in from not g"));
		CHECK(outlasts_its_group("group h { g }\na: drop out to h"));
		CHECK(outlasts_its_group("group h { 10.0.0.0/8, not g }\na: allow in from h"));
		CHECK(!outlasts_its_group("a: allow in from g"));
		CHECK(!outlasts_its_group("a: drop in from not g"));
		CHECK(!outlasts_its_group("group h { g }\na: allow in from h"));
		CHECK(!outlasts_its_group("group h { 10.0.0.0/8, not g }\na: drop in from h"));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	host = &hosts[HOSTS];
	host_begin();
	host_configure("[daemon]\nmanagement = 10.77.0.99\n");
	if (!dfwd_start())
		host_fail("dfwd does not start");
	test_limit();
	test_revert_at_start();
	test_unreadable();
	test_resources();
	test_lost_commits();
	test_new_groups();
	if (check_quickly())
		return host_end();
	test_each_call();
	test_crashed_apply();
	host_remove();
	cluster_begin();
	test_cluster();
	return cluster_end();
}
