// SPDX-License-Identifier: GPL-2.0
/* Checks what a cluster does while a dfwd takes a long list in, and lists that are limited to a
 * network. The VM of h0 is at 10.77.0.1, that of h1 at 10.77.0.2. */
#define PER_PROCESS thread_local
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/world/world.h"

#define LIST_FILE    "/etc/dfw/list"
#define LOADING_FILE "/etc/dfw/loading"
#define BALLAST	     7000 /* further addresses, which make a list long */
#define RULES                                                       \
	POLICY("7001")                                              \
	"group a { }\ngroup b { }\ngroup named { 10.77.0.16/30 }\n" \
	"group rest { a, not b, not named, not tag app=web }\n"     \
	"in-a: allow in from a service tcp 1\nrest: allow in from rest service tcp 2\n"

enum { IN_A = 1, IN_REST, ANYONE = 7000 };

static pid_t loading;

/* Writes the members, and ballast that depends on `version`. */
static void write_list(int version, const char *members)
{
	FILE *file = fopen(LIST_FILE, "we");

	for (int i = 0; i < BALLAST; i++)
		fprintf(file, "100.%d.%d.%d\n", version, i / 28, i % 28 * 9);
	fputs(members, file);
	fclose(file);
}

/* ---- While a list loads ---------------------------------------------------------------------- */

/* Starts the command at h0. The helper thread of the host `slow` does not end by itself. */
static void begin_load(int slow, const char *command, int version, const char *members)
{
	_cleanup_free_ char *words = host_text("%s --file " LIST_FILE, command);

	on(0);
	write_list(version, members);
	world_slow_helpers = hosts[slow].dfwd;
	loading = spawn_words("dfwctl", words, LOADING_FILE);
	poll(NULL, 0, 1500);
}

static bool is_loading(void)
{
	return waitpid(loading, &(int){0}, WNOHANG) == 0;
}

static bool ends_load(void)
{
	int status = -1;

	world_slow_helpers = 0;
	on(0);
	waitpid(loading, &status, 0);
	read_printed(LOADING_FILE);
	return or_show(status == 0, "the long command");
}

static bool reaches_on(int number, int peer, uint16_t port)
{
	on(number);
	return reaches(peer, number + 1, port);
}

static bool is_blocked_on_both(int peer)
{
	return !reaches_on(0, peer, ANYONE) && !reaches_on(1, peer, ANYONE);
}

static bool is_free_on_both(int peer)
{
	return reaches_on(0, peer, ANYONE) && reaches_on(1, peer, ANYONE);
}

static bool does_at_first(const char *command)
{
	on(0);
	return does(command);
}

static bool quarantines_and_lifts(void)
{
	return does_at_first("quarantine vm2") && !reaches_on(1, 30, ANYONE) &&
	       does_at_first("unquarantine vm2") && reaches_on(1, 30, ANYONE);
}

/* Restarts a dfwd while its dfwsyncd is away, so that it has only what it has saved. */
static bool restarts_alone(int number)
{
	on(number);
	syncd_end(number, SIGKILL);
	return dfwd_restarts();
}

static bool rejoins(int number)
{
	on(number);
	syncd_start(number);
	on(0);
	return until(sees_all) && soon_shows("status --drift", "");
}

static void test_loading(int slow)
{
	const int first = 40 + 10 * slow;
	_cleanup_free_ char *one = host_text("10.77.0.%d\n", first);
	_cleanup_free_ char *block = host_text("block 10.77.0.%d", first + 1);
	_cleanup_free_ char *other = host_text("10.77.0.%d\n", first + 2);
	_cleanup_free_ char *between = host_text("block 10.77.0.%d --comment why", first + 3);

	TEST(slow ? "a block and a quarantine overtake a list that another host takes in"
		  : "a block and a quarantine overtake a list that their own host takes in")
	{
		begin_load(slow, "group add a --replace", first, one);
		CHECK(is_free_on_both(first + 1) && does_at_first(block));
		CHECK(is_blocked_on_both(first + 1) && quarantines_and_lifts());
		CHECK(is_loading() && !reaches_on(slow, first, IN_A));
		CHECK(ends_load() && reaches_on(0, first, IN_A) && reaches_on(1, first, IN_A));
		CHECK(is_blocked_on_both(first + 1));
	}
	TEST("...and a block also a list of blocks; both are then enforced and saved")
	{
		begin_load(slow, "block --replace", first, other);
		CHECK(does_at_first(between) && is_blocked_on_both(first + 3));
		CHECK(is_loading() && reaches_on(slow, first + 2, ANYONE));
		CHECK(!reaches_on(slow, first + 1, ANYONE) && ends_load());
		CHECK(restarts_alone(slow) && is_blocked_on_both(first + 1));
		CHECK(is_blocked_on_both(first + 2) && is_blocked_on_both(first + 3));
		CHECK(rejoins(slow) && shows("block list", "why"));
	}
}

static void test_liveness(void)
{
	TEST("no host looks down while one of them takes long over a list")
	{
		begin_load(0, "group add a --replace", 9, "");
		for (int round = 0; round < 5; round++) {
			poll(NULL, 0, 3000);
			for (int number = 0; number < HOSTS; number++) {
				on(number);
				CHECK(sees_all());
			}
		}
		CHECK(is_loading() && ends_load());
	}
}

static void test_conflicts(void)
{
	TEST("a list is planned again if a change in between names one of its members")
	{
		begin_load(0, "group add a --replace", 1, "10.77.0.60\n");
		CHECK(does("group add a 10.77.0.60") && does("group del a 10.77.0.60"));
		CHECK(ends_load() && reaches_on(0, 60, IN_A) && reaches_on(1, 60, IN_A));
	}
	TEST("an addition to a list that is being replaced keeps its place; a block overtakes")
	{
		pid_t block;

		begin_load(1, "block --replace", 2, "");
		CHECK(does_at_first("block 10.77.0.55") && is_blocked_on_both(55) && is_loading());
		on(0);
		block = spawn_words("dfwctl", "group add dfw-blocked@dfw-file-list 10.77.0.52",
				    PRINTED_FILE);
		poll(NULL, 0, 1500);
		CHECK(waitpid(block, &(int){0}, WNOHANG) == 0 && ends_load());
		CHECK(await_printed(block) == 0 && is_blocked_on_both(52) &&
		      is_blocked_on_both(55));
	}
	TEST("a new policy and a new vport in between get the classes of the list")
	{
		begin_load(0, "group add a --replace", 3, "10.77.0.16/29\n");
		CHECK(writes(POLICY_FILE, RULES "more: allow in from 10.77.0.22 service tcp 3\n"));
		CHECK(does("policy apply --wait 30 " POLICY_FILE));
		CHECK(does("vport add web --dev tap3 --mac 02:00:00:00:77:21 --ip 10.77.0.21 "
			   "--tag app=web"));
		CHECK(is_loading() && ends_load());
		for (int peer = 16; peer < 24; peer++)
			CHECK(reaches(peer, 1, IN_A) &&
			      reaches(peer, 1, IN_REST) == (peer == 20 || peer >= 22));
	}
}

/* Blocks as many addresses as fill one entry of the log, and `members`. */
static bool replaces_blocks_alone(const char *members)
{
	FILE *file = fopen(LIST_FILE, "we");

	for (int i = 0; i < 20000; i++)
		fprintf(file, "9.0.%d.%d\n", i / 256, i % 256);
	fputs(members, file);
	fclose(file);
	return fails("block --replace --file " LIST_FILE, 4, "h1");
}

static void test_failing_closed(void)
{
	TEST("a list ends a connection that began while a wider block was lifted in between")
	{
		struct conversation c = {.vm = 1, .peer = 81, .vm_port = ANYONE};

		CHECK(does_at_first("block --replace 100.6.0.0/16 10.77.0.80/30"));
		begin_load(0, "block", 6, "10.77.0.81\n");
		CHECK(does("unblock 10.77.0.80/30") && handshake(&c) && goes_on(&c));
		CHECK(ends_load() && !goes_on(&c));
	}
	TEST("a host whose clock is ahead confirms a timed block only once it enforces it")
	{
		pid_t block;

		on(1);
		world->clock_offset_s = 600;
		begin_load(1, "group add b", 7, "");
		block = spawn_words("dfwctl", "block 10.77.0.85 --for 60s", PRINTED_FILE);
		poll(NULL, 0, 1500);
		CHECK(waitpid(block, &(int){0}, WNOHANG) == 0 && ends_load());
		CHECK(await_printed(block) == 0 && is_blocked_on_both(85));
		world->clock_offset_s = 0;
	}
	TEST("neither a removal nor the end of a list that is logged as text overtakes the "
	     "list")
	{
		CHECK(does_at_first("block --replace 10.77.0.89"));
		for (int i = HOSTS - 1; i >= 0; i--)
			syncd_end(i, SIGTERM);
		/* A host that has not heard from the others packs no list. */
		syncd_start(0);
		CHECK(soon_ends_with("block 10.77.0.89", 4, "h1"));
		CHECK(replaces_blocks_alone("10.77.0.88/30\n10.77.0.95\n"));
		world_slow_helpers = hosts[1].dfwd;
		on(1);
		for (int start = 0; start < 2; start++) {
			if (start)
				syncd_end(1, SIGKILL);
			syncd_start(1);
			poll(NULL, 0, 5000);
			CHECK(!reaches_on(1, 89, ANYONE));
			CHECK(reaches_on(1, 95, ANYONE));
		}
		world_slow_helpers = 0;
		CHECK(soon_reaches(95, 2, ANYONE, false) && is_blocked_on_both(89) && rejoins(2));
	}
}

/* ---- Networks -------------------------------------------------------------------------------- */

enum { GROUPS = 3, SPACES = 4, FIRST_PEER = 16, PEERS = 8, MEMBERS = PEERS + 2 };

static const char *const groups[GROUPS] = {"a", "b", "dfw-blocked"};
static const char *const networks[SPACES] = {"", "default", "acme", "beta"};
static bool is_member[GROUPS][SPACES][MEMBERS]; /* each peer, then two prefixes of four */
static int space_of_vm[3] = {0, 1, 1};		/* the vport web is in that of vm1 */

static bool is_in(int group, int space, int peer)
{
	const bool *everywhere = is_member[group][0], *here = is_member[group][space];
	const int single = peer - FIRST_PEER, prefix = PEERS + single / 4;

	return everywhere[single] || everywhere[prefix] || here[single] || here[prefix];
}

static bool vm_agrees(int vm)
{
	const int space = space_of_vm[vm];

	for (int peer = FIRST_PEER; peer < FIRST_PEER + PEERS; peer++) {
		const bool is_web = peer == 21 && space == space_of_vm[1];
		const bool is_free = !is_in(2, space, peer), in_a = is_in(0, space, peer);
		const bool in_rest = in_a && !is_in(1, space, peer) && peer >= 20 && !is_web;

		if (reaches(peer, vm, ANYONE) == is_free &&
		    reaches(peer, vm, IN_A) == (is_free && in_a) &&
		    reaches(peer, vm, IN_REST) == (is_free && in_rest))
			continue;
		printf("# vm%d in %s, peer %d\n", vm, networks[space], peer);
		return false;
	}
	return true;
}

static bool replaces_members(int group, int space)
{
	_cleanup_free_ char *command =
		host_text("group add %s --force --replace --file " LIST_FILE " %s %s",
			  groups[group], space ? "--network" : "", networks[space]);
	char members[256] = "100.0.0.1\n";

	for (int i = 0; i < MEMBERS; i++) {
		const int first = FIRST_PEER + (i < PEERS ? i : 4 * (i - PEERS));

		is_member[group][space][i] = one_in(group == 0 ? 4 : 12);
		if (is_member[group][space][i])
			sprintf(members + strlen(members), "10.77.0.%d/%d\n", first,
				i < PEERS ? 32 : 30);
	}
	if (one_in(8))
		write_list(4, members);
	else
		writes(LIST_FILE, members);
	return does(command);
}

static bool joins_network(const char *vport, int space)
{
	_cleanup_free_ char *command =
		host_text("vport set %s --network=%s", vport, space > 1 ? networks[space] : "");

	return does(command);
}

static bool changes_network(int vm)
{
	space_of_vm[vm] = 1 + (int)below(SPACES - 1);
	if (vm == 2)
		return joins_network("second", space_of_vm[vm]);
	return joins_network("vm1", space_of_vm[vm]) && joins_network("web", space_of_vm[vm]);
}

static json_int_t count_rebuilds(void)
{
	return number_of("-j status --local", "changes_staged");
}

static void test_networks(void)
{
	TEST("members of a network apply in it alone, as a plain table says, after random changes")
	{
		CHECK(does("vport del vm2"));
		CHECK(soon_shows(
			"vport add second --dev tap2 --mac 02:00:00:00:77:02 --ip 10.77.0.2", ""));
		CHECK(replaces_members(0, 0) && replaces_members(2, 0));
		for (int step = 0; step < (check_quickly() ? 30 : 200) && check_state.ok; step++) {
			if (one_in(4))
				CHECK(changes_network(1 + (int)below(2)));
			else
				CHECK(replaces_members((int)below(GROUPS), (int)below(SPACES)));
			if (!CHECK(vm_agrees(1) && vm_agrees(2)))
				printf("# step %d\n", step);
		}
	}
	TEST("a long list of a network is no part of the compiled policy")
	{
		json_int_t rebuilt;

		CHECK(joins_network("second", 2) && does("group add a --network acme 10.77.0.70"));
		rebuilt = count_rebuilds();
		write_list(5, "10.77.0.71\n");
		CHECK(!reaches(71, 2, IN_A) &&
		      does("group add a --network acme --file " LIST_FILE));
		CHECK(rebuilt >= 0 && count_rebuilds() == rebuilt);
		CHECK(reaches(71, 2, IN_A) && dfwd_restarts() && reaches(71, 2, IN_A));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	TEST("the second host has a VM, too")
	{
		on(0);
		CHECK(writes(POLICY_FILE, RULES) && does("policy apply --wait 30 " POLICY_FILE));
		on(1);
		CHECK(adds_vport(2, "") && soon_reaches(30, 2, ANYONE, true));
	}
	test_loading(0);
	test_loading(1);
	test_conflicts();
	test_failing_closed();
	test_networks();
	test_liveness();
	return cluster_end();
}
