// SPDX-License-Identifier: GPL-2.0
/*
 * What a VM's record must outlast in a cluster of three operator hosts: a clone, a restore after
 * months, operators who work at once, and a full disk. The VM ant is a guest of
 * Proxmox VE with two NICs, which get their addresses by DHCP.
 */
#include "common/base/dict.h"
#include "follow/core/values.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"
#include "selftests/support/ground.h"

#define text(...)    arena_printf(&arena, __VA_ARGS__)
#define EACH_HOST(h) for (int h = 0; h < HOSTS; h++)

#define PROBE	    2 /* each host has a vport on this tap, which the packets go to */
#define DHCP_SERVER 250
#define DHCP_ACK    5
#define ROWS	    "/etc/dfw/rows.csv"
#define AT_ONCE	    50
#define INCOMPLETE  4

/* So many records with five long tags take twice the 2 MiB that a full disk has reserved. */
#define BEYOND_RESERVE 3000

enum { WEB = 80, BACKUP = 81, LAB = 82, BY_NAME = 83 };

static const char policy[] = "default in drop\ndefault out allow\n"
			     "allow in from tag role=web service tcp 80\n"
			     "allow in from tag role=backup service tcp 81\n"
			     "allow in from tag env=lab service tcp 82\n"
			     "allow in from vm ant service tcp 83\n";

static struct arena arena;
static const char *platform;
static pid_t followers[HOSTS];

/* ---- Guests ---------------------------------------------------------------------------------- */

struct guest {
	int id, host;
	const char *name;
	int mac;     /* the last byte of the first NIC's; the second has the next */
	int address; /* likewise */
	uint32_t devices[2];
	const char *smbios; /* a line for reconfigure(), or NULL */
};

static const char *configuration_of(const struct guest *guest)
{
	return text("%s/nodes/h%d/qemu-server/%d.conf", platform, guest->host, guest->id);
}

static void create(struct guest *guest)
{
	on(guest->host);
	CHECK(writes(configuration_of(guest),
		     text("name: %s\ntags: env-lab\nnet0: virtio=02:00:00:00:77:%02x,bridge=br0\n"
			  "net1: virtio=02:00:00:00:77:%02x,bridge=br0\n",
			  guest->name, guest->mac, guest->mac + 1)));
	poll(NULL, 0, 5000);
	for (int i = 0; i < 2; i++) {
		struct side client = host_side(guest->address + i);
		struct frame lease;

		client.mac[5] = (uint8_t)(guest->mac + i);
		lease = dhcp_frame(host_side(DHCP_SERVER), client, DHCP_ACK);
		guest->devices[i] = kernel_add_device(text("tap%di%d", guest->id, i));
		poll(NULL, 0, 2000);
		CHECK(device_passes(guest->devices[i], true, &lease));
	}
	poll(NULL, 0, 15000);
}

static void destroy(const struct guest *guest)
{
	on(guest->host);
	for (int i = 0; i < 2; i++)
		kernel_remove_device(guest->devices[i]);
	CHECK(unlink(configuration_of(guest)) == 0);
	poll(NULL, 0, 120000);
}

static bool probe_accepts(int h, int address, uint16_t port)
{
	const struct side sender = host_side(address), receiver = host_side(10 + h);
	const struct tcp_fields syn = new_syn(port);
	struct frame frame = frame_ip(&sender, &receiver, false, IPPROTO_TCP);

	on(h);
	frame_tcp(&frame, &syn);
	frame_done(&frame);
	return device_passes(host->taps[PROBE], true, &frame);
}

/* Whether the address reaches exactly these ports on every host. */
static bool reaches_only(int address, const char *wanted)
{
	EACH_HOST (h) {
		const char *ports = "";

		for (int port = WEB; port <= BY_NAME; port++)
			if (probe_accepts(h, address, port))
				ports = text("%s%s%d", ports, ports[0] ? " " : "", port);
		if (streq(ports, wanted))
			continue;
		dfwctl("vport list");
		return or_show(false, text("on h%d, %d reaches \"%s\"", h, address, ports));
	}
	return true;
}

static bool has_ants_rights(int address)
{
	return reaches_only(address, "80 82 83") && reaches_only(address + 1, "81 82 83");
}

static bool has_platforms_rights(int address)
{
	return reaches_only(address, "82") && reaches_only(address + 1, "82");
}

static void set_clocks(int64_t days)
{
	EACH_HOST (h) {
		on(h);
		ground.set_clock(days * 86400);
	}
	poll(NULL, 0, 120000);
}

static bool has_right_to_71(const struct guest *guest)
{
	on(guest->host);
	CHECK(does(text("-j vport show %s", guest->name)));
	return has_words(printed, "held*10.77.0.71*leased");
}

/* Changes the stopped guest's configuration, and starts it without a lease. */
static void reconfigure(struct guest *guest, int first_mac, int second_mac)
{
	on(guest->host);
	for (int i = 0; i < 2; i++)
		kernel_remove_device(guest->devices[i]);
	poll(NULL, 0, 15000);
	CHECK(writes(configuration_of(guest),
		     text("name: %s\ntags: env-lab\nnet0: virtio=02:00:00:00:77:%02x,bridge=br0\n"
			  "net1: virtio=02:00:00:00:77:%02x,bridge=br0\n%s",
			  guest->name, first_mac, second_mac, string_or(guest->smbios, ""))));
	poll(NULL, 0, 5000);
	for (int i = 0; i < 2; i++)
		guest->devices[i] = kernel_add_device(text("tap%di%d", guest->id, i));
	poll(NULL, 0, 15000);
}

static void test_clone_and_restore(void)
{
	struct guest ant = {101, 0, "ant", .mac = 21, .address = 21};
	struct guest clone = {102, 1, "bee", .mac = 31, .address = 31};

	TEST("both leases of a VM have its tags, and one has those of its NIC")
	{
		create(&ant);
		on(1);
		CHECK(does("vm set ant --tag +role=web"));
		CHECK(does("vport set ant:1 --nic --tag +role=backup"));
		CHECK(has_ants_rights(21));
	}
	TEST("a clone has only the platform's tags, and takes nothing from the original")
	{
		create(&clone);
		CHECK(has_platforms_rights(31) && has_ants_rights(21));
	}
	TEST("a deleted VM's leases give nothing, also to the clone that gets them")
	{
		destroy(&ant);
		CHECK(reaches_only(21, "") && reaches_only(22, ""));
		destroy(&clone);
		clone.address = 21;
		create(&clone);
		CHECK(has_platforms_rights(21));
	}
	TEST("restored on another host after 100 days, it has its tags under its new leases")
	{
		set_clocks(100);
		CHECK(shows("vm list --gone", "ant"));
		ant.host = 2;
		ant.address = 41;
		create(&ant);
		CHECK(has_ants_rights(41) && has_platforms_rights(21));
		CHECK(does("status"));
	}
}

static void test_new_nic(void)
{
	struct guest fly = {103, 1, "fly", .mac = 71, .address = 71};

	TEST("the right to an address outlasts a new NIC, but no other guest of its number gets it")
	{
		on(0);
		CHECK(enforces(text("%sallow in from 10.77.0.71 service tcp 90\n", policy)));
		create(&fly);
		CHECK(has_right_to_71(&fly));
		reconfigure(&fly, 81, 72);
		CHECK(has_right_to_71(&fly) && reaches_only(71, ""));
		fly.name = "wasp";
		reconfigure(&fly, 91, 92);
		CHECK(!has_right_to_71(&fly));
		destroy(&fly);
	}
	TEST("a stranger that replaces a guest of two NICs in one step gets none of its tags")
	{
		struct guest bug = {104, 1, "bug", .mac = 101, .address = 101};

		create(&bug);
		bug.smbios = "smbios1: uuid=4214aaaa-0000-4000-8000-000000000001\n";
		reconfigure(&bug, 101, 102);
		CHECK(does("vm set bug --tag +role=web") && shows("vport list", "bug*role=web"));
		bug.smbios = "smbios1: uuid=4214aaaa-0000-4000-8000-000000000002\n";
		reconfigure(&bug, 111, 112);
		CHECK(does("vm show bug") && !strstr(printed, "tags.role"));
		destroy(&bug);
	}
}

/* ---- Operators at once ----------------------------------------------------------------------- */

/* Returns the number of commands that fail. The n-th runs on host n % HOSTS. */
static int run_at_once(const char *(*command)(int n))
{
	pid_t programs[AT_ONCE];
	int nr_failed = 0;

	for (int n = 0; n < AT_ONCE; n++) {
		on(n % HOSTS);
		programs[n] = spawn_words("dfwctl", command(n), text("/etc/dfw/said%d", n));
	}
	for (int n = 0; n < AT_ONCE; n++) {
		int status = -1;

		on(n % HOSTS);
		waitpid(programs[n], &status, 0);
		read_printed(text("/etc/dfw/said%d", n));
		if (!or_show(status == 0, command(n)))
			nr_failed++;
	}
	return nr_failed;
}

static const char *own_key_of_vm(int n)
{
	return text("vm set probe%d --tag +k%d=v", 10 + n % 2, n);
}

static const char *own_key_of_machine(int n)
{
	return text("machine set nas --tag +k%d=v", n);
}

static const char *same_key(int n)
{
	return text("vm set ant --tag +rack=r%d", n);
}

static const char *shown_tag(const char *command, const char *key)
{
	const json_t *shown;

	dfwctl(command);
	shown = arena_take_json(&arena, must_have(json_within(printed)));
	return json_text(json_object_get(shown, "tags"), key);
}

static void test_at_once(void)
{
	TEST("fifty changes of different keys succeed at once, and all hold on every host")
	{
		CHECK(does("machine add nas --ip 10.77.0.60"));
		CHECK(run_at_once(own_key_of_vm) == 0 && run_at_once(own_key_of_machine) == 0);
		for (int n = 0; n < AT_ONCE * HOSTS; n++) {
			const char *key = text("k%d", n % AT_ONCE);

			on(n / AT_ONCE);
			CHECK(shown_tag(text("-j vm show probe%d", 10 + n % 2), key));
			CHECK(shown_tag("-j machine show nas", key));
		}
	}
	TEST("after fifty changes of one key, all hosts have the same value")
	{
		const char *winner;

		CHECK(run_at_once(same_key) == 0);
		winner = shown_tag("-j vm show ant", "rack");
		EACH_HOST (h) {
			on(h);
			CHECK(winner && streq(shown_tag("-j vm show ant", "rack"), winner));
		}
		CHECK(does("vm set ant --tag -rack") && has_ants_rights(41) && does("status"));
	}
}

/* ---- Imports --------------------------------------------------------------------------------- */

static bool adds_idle(const char *name, int number)
{
	return does(text("vport add %1$s --dev %1$s --mac 02:00:00:00:78:%2$02x --ip 10.78.0.%2$d",
			 name, number));
}

static void test_imports(void)
{
	TEST("an import finds the VMs that other hosts have only just got")
	{
		for (int i = 1; i <= 30; i++) {
			on(1 + i % 2);
			CHECK(adds_idle(text("new%d", i), i));
			on(0);
			CHECK(writes(ROWS, text("name,ip,app\nnew%1$d,10.79.0.%1$d,shop\n", i)));
			CHECK(shows("vm import " ROWS " --outside", "VMs 1, machines outside 0"));
		}
	}
	TEST("a change finds a VM that is listed, although dfwd has not saved it yet")
	{
		pid_t command;
		int status;

		kill(hosts[0].dfwd, SIGSTOP);
		on(1);
		CHECK(adds_idle("late", 31));
		poll(NULL, 0, 500);
		on(0);
		command = spawn_words("dfwctl", "vport set manual/late --tag +app=shop", host->log);
		poll(NULL, 0, 500);
		kill(hosts[0].dfwd, SIGCONT);
		CHECK(waitpid(command, &status, 0) == command && status == 0);
		CHECK(soon_shows("-j vm show late", "{'tags':{'app':'shop'}}"));
		CHECK(fails("vport set manual/never --tag +app=shop", 2, "there is no vport"));
	}
	TEST("a change waits for a host that is too busy to answer")
	{
		pid_t command;
		int status;

		on(0);
		kill(syncds[2], SIGSTOP);
		command = spawn_words("dfwctl", "machine set nas --tag +app=store", host->log);
		poll(NULL, 0, 3000);
		kill(syncds[2], SIGCONT);
		CHECK(waitpid(command, &status, 0) == command && status == 0);
	}
	TEST("a row that resembles a VM's name does not become a machine")
	{
		CHECK(writes(ROWS, "name,ip\nNEW1,10.79.0.1\nnew2.example.org,10.79.0.2\n"));
		CHECK(fails("vm import " ROWS " --outside", 2, "called new1*called new2"));
	}
	TEST("an import names the host whose disk is full, which gets the change later")
	{
		const char *value = text("v%0199d", 0);
		struct string_list rows = {};

		strings_add(&arena, &rows, "name,ip,app,a,b,c,d,e\nnew1,,crm,,,,,\nnew2,,crm,,,,,");
		for (int i = 0; i < BEYOND_RESERVE; i++)
			strings_add(&arena, &rows,
				    text("m%1$d,172.20.%2$d.%3$d,crm,%4$s,%4$s,%4$s,%4$s,%4$s", i,
					 i / 250, i % 250 + 1, value));
		on(1);
		ground.fill_disk(true);
		on(0);
		CHECK(writes(ROWS, strings_joined(&arena, &rows, "\n")));
		CHECK(fails("vm import " ROWS " --outside", INCOMPLETE, "host h1"));
		on(1);
		ground.fill_disk(false);
		CHECK(soon_shows("-j vm show new2", "{'tags':{'app':'crm'}}"));
	}
}

static void begin_estate(void)
{
	platform = text("%s/platform", hosts[0].folder);
	on(0);
	CHECK(enforces(policy));
	EACH_HOST (h) {
		on(h);
		CHECK(directory_make(text("%s/nodes/h%d/qemu-server", platform, h), 0700) == 0);
		CHECK(does(text("vport add probe%1$d --dev tap%2$d --mac 02:00:00:00:77:%1$02x "
				"--ip 10.77.0.%1$d",
				10 + h, PROBE)));
	}
	EACH_HOST (h) {
		on(h);
		followers[h] = spawn_words(
			"dfw-follow", text("proxmox folder=%s node=h%d rules=none", platform, h),
			host->log);
	}
}

int main(void)
{
	world_is_sleepy = true;
	operators = HOSTS;
	TEST("three hosts make a cluster, and follow Proxmox VE")
	{
		CHECK(say(make_cluster()));
		begin_estate();
	}
	test_clone_and_restore();
	test_new_nic();
	test_at_once();
	test_imports();
	EACH_HOST (h) {
		if (!followers[h])
			continue;
		kill(followers[h], SIGTERM);
		waitpid(followers[h], NULL, 0);
	}
	return cluster_end();
}
