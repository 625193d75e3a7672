// SPDX-License-Identifier: GPL-2.0
/* Connections that a vport has no flow for: those of an arriving VM, and those of its siblings. The
 * test plays the API of an Incus cluster, whose member "old" has no dfw. */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "follow/core/loop.h"
#include "ops/cluster/migration_records.h"
#include "selftests/support/world/world.h"
#include "selftests/support/simulated_http.h"

#define OPEN_PORT 7000
#define INCUS_VM  3

/* ---- Adoption -------------------------------------------------------------------------------- */

static bool adopts(int vm, uint16_t port)
{
	return goes_on(&(struct conversation){.vm = vm, .vm_port = port});
}

static void test_adoption(void)
{
	TEST("the time for adoption counts from the VM's first frame, also after a restart of dfwd")
	{
		CHECK(adds_vport(1, "--adopt 8") && dfwd_restarts());
		poll(NULL, 0, 20000);
		CHECK(adopts(1, OPEN_PORT) && !adopts(1, FORBIDDEN));
		kernel_device("tap1")->received = 1;
		poll(NULL, 0, 10000);
		CHECK(!adopts(1, OPEN_PORT));
	}
	TEST("adoption replaces a flow that went on elsewhere, but not one that is in use")
	{
		struct conversation c = {.vm = 1, .vm_port = OPEN_PORT};

		CHECK(handshake(&c));
		poll(NULL, 0, 1000);
		c.sent[0] += 1U << 30;
		c.sent[1] += 1U << 30;
		CHECK(!goes_on(&c) && does("vport set vm1 --adopt 600") && goes_on(&c));
		c.sent[1] += 1U << 31;
		CHECK(!goes_on(&c));
		CHECK(does("vport set vm1 --adopt 0") && !adopts(1, OPEN_PORT));
	}
}

/* ---- Siblings -------------------------------------------------------------------------------- */

/* Lets the frames of vm1 cross the device of vm2, or its own again. */
static bool swap_taps(void)
{
	const uint32_t first = host->taps[1];

	host->taps[1] = host->taps[2];
	host->taps[2] = first;
	return true;
}

static bool crosses_vm2(struct conversation *c, bool to_vm)
{
	const bool passes = swap_taps() && datagram(c, to_vm, 10);

	return swap_taps() && passes;
}

static void test_siblings(void)
{
	struct conversation c = {.vm = 1, .vm_port = OPEN_PORT};

	TEST("only a sibling passes the reply to a flow, and no request")
	{
		CHECK(adds_vport(2, "--tag dfw-siblings=b") &&
		      does("vport set vm1 --tag dfw-siblings=a"));
		CHECK(datagram(&c, true, 10) && !crosses_vm2(&c, false));
		CHECK(does("vport set vm2 --tag dfw-siblings=a") && crosses_vm2(&c, false));
		CHECK(!crosses_vm2(&c, true));
		CHECK(dfwd_restarts() && crosses_vm2(&c, false));
	}
	TEST("the NICs of a VM are siblings, also if only one has the tag")
	{
		CHECK(does("vport set vm2 --tag -dfw-siblings"));
		CHECK(!crosses_vm2(&c, false));
		CHECK(does("vport set vm2 --vm vm1"));
		CHECK(crosses_vm2(&c, false));
	}
	TEST("a NIC that leaves its VM gets a tag of the same command, though that VM has it too")
	{
		CHECK(does("vport set vm2 --vm= --tag dfw-siblings=a"));
		CHECK(shows("vport show vm2", "dfw-siblings=a") && crosses_vm2(&c, false));
	}
	TEST("a quarantine of either sibling stops the reply")
	{
		CHECK(does("quarantine vm2") && !crosses_vm2(&c, false));
		CHECK(does("unquarantine vm2") && crosses_vm2(&c, false));
		CHECK(does("quarantine vm1") && !crosses_vm2(&c, false) &&
		      does("unquarantine vm1"));
	}
	TEST("a sibling's monitor mode opens nothing")
	{
		c.vm_port = FORBIDDEN;
		CHECK(does("vport set vm1 --mode monitor"));
		CHECK(datagram(&c, true, 10) && !crosses_vm2(&c, false));
	}
}

/* ---- Incus ----------------------------------------------------------------------------------- */

static struct follow follow = FOLLOW_INIT;
static const char *location, *tap_name, *run_state = "Running";

static const char *metadata_of(const char *path)
{
	if (streq(path, "/1.0"))
		return text("{'environment': {'server_clustered': true, 'server_name': 'h%d'}}",
			    (int)(host - hosts));
	if (strstr(path, "/projects"))
		return "[{'name': 'default'}]";
	if (strstr(path, "/networks"))
		return "[]";
	if (strstr(path, "/instances?"))
		return "['/1.0/instances/web']";
	return text("{'name': 'web', 'type': 'virtual-machine', 'project': 'default', 'status': "
		    "'%s', 'location': '%s', 'expanded_config': {'volatile.eth0.host_name': "
		    "'%s'}, 'expanded_devices': {'eth0': {'type': 'nic', 'nictype': 'p2p', "
		    "'hwaddr': '02:00:00:00:77:03', 'ipv4.address': '10.77.0.3'}}}",
		    run_state, location, tap_name);
}

static void serve_call(struct http_call *call)
{
	if (!call->line)
		finish(call, 0, 200, text("{'metadata': %s}", metadata_of(call->path)));
}

long http_status(const struct http_call *call UNUSED)
{
	return 200;
}

static bool follows(int seconds)
{
	int r = 0;

	for (int i = 0; i < seconds; i++) {
		for (int round = 0; round < 4; round++)
			r = follow_round(&follow);
		poll(NULL, 0, 1000);
	}
	return r == 0 && follow_warnings(&follow, &arena).nr == 0;
}

static bool follows_on(int number)
{
	follow_free(&follow);
	on(number);
	follow = (struct follow)FOLLOW_INIT;
	follow.instance = host->instance;
	follow.reader = &incus_follower;
	return follow.reader->open(&follow, &follow.state) == 0 && follows(5);
}

static void plug(int number)
{
	on(number);
	tap_name = text("tap0000000%d", number);
	host->taps[INCUS_VM] = kernel_add_device_of(tap_name, "tun", 0);
}

static void test_incus(void)
{
	struct conversation c = {.vm = INCUS_VM, .vm_port = OPEN_PORT};

	TEST("a VM from a member without dfw keeps its connection, after a copy of 11 minutes")
	{
		location = "old";
		plug(0);
		kernel_device(tap_name)->received = 1;
		CHECK(follows_on(0));
		for (int i = 0; i < 2; i++) {
			poll(NULL, 0, 330000);
			CHECK(follows(3));
		}
		CHECK(goes_on(&c) && !adopts(INCUS_VM, FORBIDDEN));
		location = "h0";
		CHECK(follows_on(0) && goes_on(&c));
	}
	TEST("its flow migrates to a tap of another name, where nothing is adopted")
	{
		plug(1);
		CHECK(follows_on(1) && shows("-j migrate status web", "{'role': 'prepared'}"));
		CHECK(follows_on(0) && goes_on(&c));
		kernel_remove_device(host->taps[INCUS_VM]);
		location = "h1";
		CHECK(follows_on(0));
		on(1);
		segment(&c, false, TH_ACK, 0);
		CHECK(follows_on(1) && goes_on(&c) && !adopts(INCUS_VM, OPEN_PORT));
		CHECK(shows("-j vport show web", "{'host': 'h1', 'state': 'enforcing'}"));
	}
}

#define TRUNK	    "10,100-399"
#define TRUNK_VLANS 301

static struct dfw_vlans announced; /* the VLANs of dfwd's announcements; 0 is untagged */

static void note_announcement(const void *frame, size_t bytes)
{
	static const char rarp[] = "\x80\x35\0\1\x08\0\6\4\0\3";
	const uint8_t *type = (const uint8_t *)frame + 12;
	unsigned int vlan = 0;

	if (bytes >= 46 && type[0] == 0x81) {
		vlan = type[2] << 8 | type[3];
		type += 4;
	}
	if (bytes >= 42 && memcmp(type, rarp, sizeof(rarp) - 1) == 0)
		announced.words[vlan / 64] |= 1ULL << vlan % 64;
}

static bool is_announced(void)
{
	return announced.words[0] & 1;
}

static void unplug_on(int number, int vm)
{
	on(number);
	kernel_remove_device(host->taps[vm]);
	host->taps[vm] = 0;
}

static bool syncd_has_logged(const char *message)
{
	read_printed(host->log);
	return strstr(printed, text("dfwsyncd: %s", message));
}

static void test_late_vport(void)
{
	struct conversation c = {.vm = INCUS_VM, .vm_port = OPEN_PORT};

	TEST("a VM that has sent before it had its vport is announced once the platform reports it")
	{
		CHECK(handshake(&c));
		announced = (struct dfw_vlans){};
		plug(2);
		kernel_device(tap_name)->received = 5;
		CHECK(follows_on(2) && !is_announced());
		location = "h2";
		CHECK(follows_on(2) && is_announced());
		CHECK(shows("-j migrate status web", "{'role': 'prepared'}"));
	}
	TEST("its vport becomes active when the source's tap goes, although the VM is silent")
	{
		unplug_on(1, INCUS_VM);
		on(2);
		CHECK(follows(5));
		CHECK(shows("-j migrate status web", "{'role': 'active'}") && goes_on(&c));
		CHECK(!adopts(INCUS_VM, OPEN_PORT) && shows("-j status", "{'held': []}"));
	}
	TEST("a device that has not sent takes no vport from a running VM, whatever the platform "
	     "says")
	{
		announced = (struct dfw_vlans){};
		plug(0);
		location = "h0";
		CHECK(follows_on(0) && follows(12) && !is_announced());
		CHECK(shows("-j migrate status web", "{'held': true}"));
	}
	TEST("a follower that sees the first frame before dfwd is refused, and no error is logged")
	{
		kernel_device(tap_name)->received = 1;
		CHECK(follows(2));
		CHECK(shows("-j migrate status web", "{'held': true}"));
		CHECK(does("-j audit"));
		CHECK(strstr(printed, "closed to followers"));
		CHECK(!syncd_has_logged("migrate-activate is closed"));
	}
	TEST("a VM that runs does not wait for a source that keeps its tap, and keeps its flows")
	{
		segment(&c, false, TH_ACK, 0);
		CHECK(follows(15) && is_announced());
		CHECK(goes_on(&c) && !adopts(INCUS_VM, OPEN_PORT));
		CHECK(dfwctl("status") >= 0 && !strstr(printed, "flows-lost"));
		unplug_on(2, INCUS_VM);
		on(0);
		CHECK(soon_shows("-j cluster status", "{'duplicates': []}") && goes_on(&c));
	}
}

/* The VM moves to h1, to h2, and back to h0. */
static void test_quick_migration(void)
{
	struct conversation c = {.vm = INCUS_VM, .vm_port = OPEN_PORT};

	TEST("a VM that arrives before the target has noticed it keeps its vport and its flows")
	{
		on(0);
		CHECK(follows(5) && shows("-j migrate status web", "{'role': 'active'}"));
		CHECK(handshake(&c));
		on(1);
		tap_name = "tap0000000a";
		host->taps[INCUS_VM] = kernel_add_device_of(tap_name, "tun", 0);
		kernel_device(tap_name)->received = 5;
		unplug_on(0, INCUS_VM);
		run_state = "Stopped";
		CHECK(follows_on(0));
		run_state = "Running";
		location = "h1";
		CHECK(follows_on(0));
		CHECK(does("vport show web --local"));
		CHECK(follows_on(1) && follows(5));
		CHECK(does("flow list --vport web") && strstr(printed, text(":%u ", c.peer_port)));
		CHECK(goes_on(&c));
	}
	TEST("a source that has not heard of a migration yet does not ask for the vport again")
	{
		const uint32_t tap = host->taps[INCUS_VM];

		CHECK(does("migrate prepare web --to h2"));
		on(2);
		host->taps[INCUS_VM] = kernel_add_device_of(tap_name, "tun", 0);
		on(1);
		CHECK(does("migrate start web"));
		kernel_remove_device(tap);
		on(2);
		CHECK(does("migrate activate web"));
		poll(NULL, 0, 3000);
		on(1);
		CHECK(follows(1));
		CHECK_NE(dfwctl("vport show web --local"), 0);
	}
	TEST("the target looks a new tap up at once, and again if Incus has not recorded it yet")
	{
		const char *former_tap = tap_name;

		location = "h2";
		CHECK(follows_on(0));
		plug(0);
		tap_name = former_tap;
		for (int round = 0; round < 40; round++) {
			if (round == 10)
				tap_name = "tap00000000";
			follow_round(&follow);
			poll(NULL, 0, 20);
		}
		poll(NULL, 0, 1000);
		CHECK(shows("-j migrate status web", "{'role': 'prepared'}"));
		unplug_on(2, INCUS_VM);
		location = "h0";
		CHECK(follows_on(0) && follows(5));
		CHECK(goes_on(&c));
	}
}

/* ---- Without a follower ---------------------------------------------------------------------- */

static bool parts_first_two(const char *one, const char *other)
{
	return !streq(one, other) && !streq(one, hosts[2].folder) && !streq(other, hosts[2].folder);
}

static void test_unanswered_pull(void)
{
	TEST("a VM that sends into a held vport for long is an error")
	{
		struct conversation c = {.vm = 2, .vm_port = OPEN_PORT};

		on(0);
		CHECK(does("vport set vm2 --vlan " TRUNK) && does("quarantine vm2"));
		poll(NULL, 0, 2000);
		on(1);
		world_parts = parts_first_two;
		host->taps[2] = kernel_add_device("tap2b");
		CHECK(does("vport add vm2 --moved --dev tap2b --mac 02:00:00:00:77:02"));
		CHECK(!segment(&c, false, TH_ACK, 0));
		CHECK(dfwctl("status") >= 0 && !strstr(printed, "vm-stranded"));
		poll(NULL, 0, 35000);
		CHECK(dfwctl("status") == 1 && strstr(printed, "vm-stranded"));
	}
	TEST("`migrate activate` ends that, and the VM is announced on each of its VLANs")
	{
		announced = (struct dfw_vlans){};
		CHECK(does("migrate activate vm2"));
		poll(NULL, 0, 3000);
		CHECK(is_announced() && vlans_count(&announced) == 1 + TRUNK_VLANS);
		CHECK(dfwctl("status") >= 0 && !strstr(printed, "vm-stranded"));
		CHECK(strstr(printed, "flows-lost"));
		world_parts = NULL;
		poll(NULL, 0, 35000);
	}
	TEST("its quarantine stays")
	{
		CHECK(!adopts(2, OPEN_PORT));
		CHECK(does("unquarantine vm2 --local") && adopts(2, OPEN_PORT));
	}
}

/* ---- Leftovers ------------------------------------------------------------------------------- */

static void test_leftovers(void)
{
	TEST("a source does not take the vport back for the tap of its paused VM")
	{
		on(0);
		kernel_device(tap_name)->received = 5;
		CHECK(does("migrate prepare web --to h1"));
		on(1);
		host->taps[INCUS_VM] = kernel_add_device_of(tap_name, "tun", 0);
		on(0);
		CHECK(does("migrate start web") && dfwd_restarts());
		on(1);
		CHECK(does("migrate activate web"));
		poll(NULL, 0, 3000);
		on(0);
		CHECK(dfwd_restarts());
		announced = (struct dfw_vlans){};
		follows_on(0);
		follows(15);
		CHECK(!is_announced() && shows("-j vport show web", "{'state': 'moving'}"));
		unplug_on(0, INCUS_VM);
	}
	TEST("`migrate activate` without a device does not take the vport for a later one")
	{
		on(2);
		CHECK(does("vport add vm1 --moved --dev tap1c --mac 02:00:00:00:77:01"));
		CHECK(dfwctl("migrate activate vm1") != 0);
		host->taps[1] = kernel_add_device("tap1c");
		poll(NULL, 0, 15000);
		CHECK(shows("-j migrate status vm1", "{'role': 'pulling'}"));
	}
	TEST("a pull that has lost its device yields to the next migration")
	{
		unplug_on(2, 1);
		poll(NULL, 0, 2000);
		on(0);
		CHECK(does("migrate prepare vm1 --to h2"));
		on(2);
		CHECK(shows("-j migrate status vm1", "{'role': 'prepared'}"));
		host->taps[1] = kernel_add_device("tap1c");
		on(0);
		CHECK(does("migrate start vm1"));
		on(2);
		CHECK(does("migrate activate vm1"));
	}
}

static void test_operators_vport(void)
{
	TEST("a silent VM that has sent before it had its vport is an error")
	{
		on(1);
		CHECK(does("vport del web"));
		CHECK(does(text("vport add own --dev %s --mac 02:00:00:00:77:03 --ip 10.77.0.3",
				tap_name)));
		poll(NULL, 0, 3000);
		on(2);
		host->taps[INCUS_VM] = kernel_add_device_of(tap_name, "tun", 0);
		kernel_device(tap_name)->received = 5;
		on(1);
		CHECK(does("migrate prepare own --to h2"));
		on(2);
		CHECK(dfwctl("status") >= 0 && !strstr(printed, "vm-stranded"));
		poll(NULL, 0, 35000);
		CHECK(dfwctl("status") == 1 && strstr(printed, "vm-stranded"));
	}
	TEST("a follower activates its vport, although that is an operator's")
	{
		location = "h2";
		follows_on(2);
		follows(15);
		CHECK(shows("-j migrate status own", "{'role': 'active'}"));
	}
}

static void test_refusals(void)
{
	TEST("a step that comes too early or too late is refused, and no error is logged")
	{
		on(0);
		CHECK(does("vport add idle --dev absent0 --mac 02:00:00:00:77:63"));
		poll(NULL, 0, 3000);
		CHECK(dfwctl("migrate rollback idle") != 0);
		CHECK(strstr(printed, "not migrating from this host"));
		CHECK(!syncd_has_logged("vport idle: it is not migrating"));
		CHECK(does("vport del idle"));
		poll(NULL, 0, 3000);
		CHECK(dfwctl("migrate status idle") != 0);
		CHECK(strstr(printed, "there is no vport"));
		CHECK(!syncd_has_logged("there is no vport"));
	}
	TEST("a follower's request for a closed operation is logged")
	{
		follows_on(0);
		CHECK(follow_command(&follow, migrate_start, &(struct migrate_arguments){"x"}) < 0);
		CHECK(syncd_has_logged("migrate-start is closed to followers"));
	}
}

/* ---- Without preparation --------------------------------------------------------------------- */

static void test_silent_return(void)
{
	struct conversation c = {.vm = INCUS_VM, .vm_port = OPEN_PORT};

	TEST("a silent VM that returns to a former host unprepared is an error")
	{
		unplug_on(1, INCUS_VM);
		poll(NULL, 0, 10000);
		on(2);
		CHECK(handshake(&c));
		on(1);
		host->taps[INCUS_VM] = kernel_add_device_of(tap_name, "tun", 0);
		kernel_device(tap_name)->received = 5;
		poll(NULL, 0, 3000);
		CHECK(dfwctl("status") >= 0 && !strstr(printed, "vm-stranded"));
		poll(NULL, 0, 35000);
		CHECK(dfwctl("status") == 1 && strstr(printed, "vm-stranded"));
	}
	TEST("once the platform reports it, it is announced, although its source keeps the tap")
	{
		announced = (struct dfw_vlans){};
		location = "h1";
		follows_on(1);
		CHECK(is_announced() && shows("-j migrate status own", "{'role': 'pulling'}"));
	}
	TEST("its source refuses the pull, but its connections go on")
	{
		segment(&c, false, TH_ACK, 0);
		CHECK(goes_on(&c) && !adopts(INCUS_VM, OPEN_PORT));
		CHECK(shows("-j migrate status own", "{'role': 'pulling'}"));
	}
}

/* ---- Many at once ---------------------------------------------------------------------------- */

#define CROWD 8

/* Runs a command for each vport of the crowd. Each %1$d in it is that vport's number. */
static bool each_does(const char *format)
{
	for (int i = 0; i < CROWD; i++)
		if (!does(text(format, i)))
			return false;
	return true;
}

static int revision(void)
{
	const char *member =
		dfwctl("-j status --local") >= 0 ? strstr(printed, "\"revision\":") : NULL;

	return member ? atoi(strchr(member, ':') + 1) : -1;
}

/* Lets the crowd migrate to a host whose dfwd is busy at first. Returns its new revisions. */
static int crowd_comes_to(int number)
{
	int before;

	on(number);
	before = revision();
	kill(host->dfwd, SIGSTOP);
	for (int i = 0; i < CROWD; i++) {
		const struct migrate_prepare_arguments arguments = {
			.vport = text("c%d", i), .to = text("h%d", number), .wait_ms = SOME_I64(0)};

		CHECK(follow_command(&follow, migrate_begin, &arguments) == 0);
	}
	poll(NULL, 0, 500);
	kill(host->dfwd, SIGCONT);
	poll(NULL, 0, 1000);
	return revision() - before;
}

static void test_crowd(void)
{
	TEST("vports that arrive while dfwd is busy are made in one revision")
	{
		on(0);
		CHECK(each_does("vport add c%1$d --dev crowd%1$d --mac 02:00:00:00:78:0%1$d"));
		poll(NULL, 0, 5000);
		CHECK(crowd_comes_to(1) == 2);
		CHECK(shows("-j migrate status c7", "{'role': 'prepared'}"));
	}
	TEST("a rollback on the destination needs no answer of the source")
	{
		kill(syncds[0], SIGSTOP);
		CHECK(dfwctl("migrate rollback c7") != 0 && dfwctl("vport show c7 --local") != 0);
		CHECK(does("vport show c6 --local"));
		kill(syncds[0], SIGCONT);
		poll(NULL, 0, 35000);
		on(0);
		CHECK(shows("-j migrate status c7", "{'phase': 'none'}"));
		for (int i = 0; i < CROWD; i++)
			dfwctl(text("migrate rollback c%d", i));
	}
	TEST("one that the destination refuses does not stop the others")
	{
		on(2);
		CHECK(does("vport add other --dev crowd4 --mac 02:00:00:00:79:01"));
		crowd_comes_to(2);
		for (int i = 0; i < CROWD; i++)
			CHECK((dfwctl(text("vport show c%d --local", i)) == 0) == (i != 4));
	}
}

int main(void)
{
	world_sends_frame = note_announcement;
	replicas = 0;
	if (!say(make_cluster()) ||
	    !enforces("profile default { guard-mac off }\ndefault in drop\ndefault out drop\n"
		      "r: allow in to any-vport service tcp 7000\n"
		      "u: allow in service udp 7000 applied-to vport vm1\n"))
		host_fail("no cluster");
	world_is_sleepy = true;
	log_set_level(LOG_CRIT);
	test_adoption();
	test_siblings();
	test_incus();
	test_late_vport();
	test_quick_migration();
	test_unanswered_pull();
	test_leftovers();
	test_operators_vport();
	test_silent_return();
	test_crowd();
	test_refusals();
	follow_free(&follow);
	arena_free(&arena);
	return cluster_end();
}
