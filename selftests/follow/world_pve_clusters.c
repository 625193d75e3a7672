// SPDX-License-Identifier: GPL-2.0
/* Three clusters of Proxmox VE, with one node each, share a cluster of dfw. Guests migrate between
 * them in the order of `qm remote-migrate`: the source locks its guest, the target gets a locked
 * configuration and then the tap, and the source's tap and configuration go last. */
#include "common/base/arena.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

#define BY_TAG_PORT 7009
#define STRANGER    200
#define ROUND_MS    3000

enum { EAST, WEST, NORTH };

static const char *const cluster_names[HOSTS] = {"east", "west", "north"};
static struct arena arena;
static pid_t followers[HOSTS];

struct guest {
	const char *name;
	int number; /* the last byte of its MAC and of its address */
	int cluster, id;
	uint16_t port; /* the one that its own rules open */
	uint32_t tap;
	bool has_second_nic;
	uint32_t second_tap;
};

/* ---- The platform ---------------------------------------------------------------------------- */

static const char *pve_path(int cluster, const char *name)
{
	return text("%s/pve/%s", hosts[cluster].folder, name);
}

static const char *path_of(const struct guest *guest)
{
	return pve_path(guest->cluster,
			text("nodes/h%d/qemu-server/%d.conf", guest->cluster, guest->id));
}

static void configure(const struct guest *guest, bool is_locked)
{
	const char *second = "";

	if (guest->has_second_nic)
		second = text("net1: virtio=02:00:00:00:78:%02x,bridge=br0\n", guest->number);
	CHECK(writes(
		pve_path(guest->cluster, text("firewall/%d.fw", guest->id)),
		text("[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p tcp -dport %d\n", guest->port)));
	CHECK(writes(path_of(guest),
		     text("name: %1$s\ntags: name-%1$s\nipconfig0: ip=10.77.0.%2$d/24\n%3$s"
			  "net0: virtio=02:00:00:00:77:%2$02x,bridge=br0,firewall=1\n%4$s",
			  guest->name, guest->number, is_locked ? "lock: migrate\n" : "", second)));
	poll(NULL, 0, ROUND_MS);
}

static void plug(struct guest *guest)
{
	on(guest->cluster);
	guest->tap = kernel_add_device(text("tap%di0", guest->id));
	if (guest->has_second_nic)
		guest->second_tap = kernel_add_device(text("tap%di1", guest->id));
	poll(NULL, 0, ROUND_MS);
}

static void unplug_guest(struct guest *guest)
{
	on(guest->cluster);
	if (guest->tap)
		kernel_remove_device(guest->tap);
	if (guest->second_tap)
		kernel_remove_device(guest->second_tap);
	guest->tap = guest->second_tap = 0;
}

static void start(struct guest *guest)
{
	configure(guest, false);
	plug(guest);
}

static void destroy(struct guest *guest)
{
	unplug_guest(guest);
	CHECK(unlink(path_of(guest)) == 0);
	poll(NULL, 0, 3 * ROUND_MS);
}

static void name_cluster(int cluster)
{
	CHECK(writes(
		pve_path(cluster, ".members"),
		text("{\"nodename\": \"h%d\", \"cluster\": {\"name\": \"%s\", \"quorate\": 1}}",
		     cluster, cluster_names[cluster])));
}

static void follow_cluster(int cluster)
{
	on(cluster);
	followers[cluster] = spawn_words("dfw-follow",
					 text("-v proxmox folder=%s node=h%d rules=guests",
					      text("%s/pve", host->folder), cluster),
					 host->log);
	poll(NULL, 0, ROUND_MS);
}

static void make_files(int cluster)
{
	directory_make(pve_path(cluster, text("nodes/h%d/qemu-server", cluster)), 0700);
	directory_make(pve_path(cluster, "firewall"), 0700);
	CHECK(writes(pve_path(cluster, "firewall/cluster.fw"), "[OPTIONS]\nenable: 1\n"));
}

/* ---- Traffic --------------------------------------------------------------------------------- */

static bool passes_segment(const struct guest *guest, struct conversation *c, bool to_vm,
			   uint8_t flags, uint16_t bytes)
{
	struct frame frame = conversation_frame(c, to_vm, IPPROTO_TCP);

	on(guest->cluster);
	frame_tcp(&frame, &(struct tcp_fields){.source = to_vm ? c->peer_port : c->vm_port,
					       .destination = to_vm ? c->vm_port : c->peer_port,
					       .seq = c->sent[to_vm],
					       .ack = flags & TH_ACK ? c->sent[!to_vm] : 0,
					       .flags = flags,
					       .window = 1000,
					       .bytes = bytes});
	frame_done(&frame);
	if (!kernel_lets_speak(guest->tap) || !device_passes(guest->tap, to_vm, &frame))
		return false;
	c->sent[to_vm] += bytes + !!(flags & TH_SYN);
	return true;
}

static bool is_called(const struct guest *guest, int peer, uint16_t port)
{
	struct conversation c = {.vm = guest->number, .peer = peer, .vm_port = port};

	return passes_segment(guest, &c, true, TH_SYN, 0);
}

static bool serves(const struct guest *guest, uint16_t port)
{
	return is_called(guest, STRANGER, port);
}

static struct conversation connect_to(const struct guest *guest)
{
	struct conversation c = {.vm = guest->number, .peer = STRANGER, .vm_port = guest->port};

	CHECK(passes_segment(guest, &c, true, TH_SYN, 0) &&
	      passes_segment(guest, &c, false, TH_SYN | TH_ACK, 0) &&
	      passes_segment(guest, &c, true, TH_ACK, 0));
	return c;
}

/* The server speaks first, and repeats its segment for a second at most. */
static bool talks(const struct guest *guest, struct conversation *c)
{
	for (int tries = 0; !passes_segment(guest, c, false, TH_ACK, 10); tries++) {
		if (tries == 5)
			return false;
		poll(NULL, 0, 200);
	}
	return passes_segment(guest, c, true, TH_ACK, 10);
}

/* A connection that dfw has never seen to begin passes only where the vport adopts. */
static bool adopts(const struct guest *guest)
{
	struct conversation unknown = {
		.vm = guest->number, .peer = STRANGER, .vm_port = guest->port, .sent = {500, 900}};

	return passes_segment(guest, &unknown, true, TH_ACK, 10);
}

/* `connection` is NULL for a guest that is stopped. Returns what the source keeps of the guest
 * without --delete: its configuration, which stays locked. */
static struct guest migrate_and_keep(struct guest *guest, int cluster, int id,
				     struct conversation *connection)
{
	struct guest source = *guest;

	configure(&source, true);
	guest->cluster = cluster;
	guest->id = id;
	configure(guest, true);
	if (connection) {
		CHECK(talks(&source, connection));
		plug(guest);
		CHECK(talks(&source, connection));
		CHECK(talks(guest, connection));
	}
	unplug_guest(&source);
	poll(NULL, 0, ROUND_MS);
	configure(guest, false);
	return source;
}

static void migrate(struct guest *guest, int cluster, int id, struct conversation *connection)
{
	struct guest source = migrate_and_keep(guest, cluster, id, connection);

	destroy(&source);
}

static bool is_calm(void)
{
	on(EAST);
	return soon_shows("status", "") && or_show(!strstr(printed, "  warning"), "status");
}

/* ---- The cases ------------------------------------------------------------------------------- */

static struct guest ant = {"ant", 11, EAST, 101, 7001, .tap = 0},
		    bee = {"bee", 12, WEST, 101, 7002, .tap = 0};

static void test_namesakes(void)
{
	TEST("two guests with one number have two ids, and the first cluster's stays as it was")
	{
		name_cluster(EAST);
		name_cluster(WEST);
		follow_cluster(EAST);
		start(&ant);
		follow_cluster(WEST);
		start(&bee);
		CHECK(soon_shows("-j vm list", "[{'name':'ant','id':'proxmox/101'},"
					       "{'name':'bee','id':'proxmox/west/101'}]"));
	}
	TEST("each has the rules of its own cluster, and a rule by tag spans both")
	{
		CHECK(serves(&ant, 7001) && !serves(&ant, 7002));
		CHECK(serves(&bee, 7002) && !serves(&bee, 7001));
		CHECK(is_called(&bee, ant.number, BY_TAG_PORT) && !serves(&bee, BY_TAG_PORT));
		poll(NULL, 0, 120000);
		CHECK(is_calm());
	}
	TEST("a quarantine closes only one of them")
	{
		on(EAST);
		CHECK(does("quarantine proxmox/101"));
		poll(NULL, 0, ROUND_MS);
		CHECK(!serves(&ant, 7001) && serves(&bee, 7002));
		on(EAST);
		CHECK(does("unquarantine proxmox/101"));
	}
	TEST("a cluster that has had plain ids keeps its records and quarantines with the new ones")
	{
		struct guest cat = {"cat", 13, NORTH, 103, 7003, .tap = 0};

		follow_cluster(NORTH);
		start(&cat);
		on(EAST);
		CHECK(does("vport set cat --tag +own=yes") && does("quarantine proxmox/103"));
		name_cluster(NORTH);
		CHECK(soon_shows("-j vm show cat",
				 "{'id':'proxmox/north/103','tags':{'own':'yes'}}"));
		poll(NULL, 0, ROUND_MS);
		CHECK(!serves(&cat, 7003));
		on(EAST);
		CHECK(does("unquarantine cat"));
		poll(NULL, 0, ROUND_MS);
		CHECK(serves(&cat, 7003));
		destroy(&cat);
	}
}

static void test_migrations(void)
{
	struct conversation connection = {};

	TEST("a guest keeps its connection and its record in another cluster, under a new number")
	{
		on(EAST);
		CHECK(does("vport set ant --tag +own=yes"));
		connection = connect_to(&ant);
		migrate(&ant, WEST, 205, &connection);
		CHECK(talks(&ant, &connection) && !adopts(&ant));
		CHECK(shows("-j vm show ant", "{'id':'proxmox/west/205','tags':{'own':'yes'}}"));
		CHECK(serves(&ant, 7001) && !serves(&ant, 7002) && serves(&bee, 7002));
		CHECK(is_calm());
	}
	TEST("it comes back with them")
	{
		migrate(&ant, EAST, 101, &connection);
		CHECK(talks(&ant, &connection));
		CHECK(shows("-j vm show ant", "{'id':'proxmox/101','tags':{'own':'yes'}}"));
		CHECK(is_calm());
	}
	TEST("a guest that arrives with the MAC of one that does not leave takes nothing from it")
	{
		struct guest thief = {"thief", ant.number, WEST, 300, 7005, .tap = 0};

		configure(&thief, true);
		plug(&thief);
		CHECK(!talks(&thief, &connection) && !serves(&thief, 7005));
		CHECK(talks(&ant, &connection));
		destroy(&thief);
	}
	TEST("a new guest gets the number that a migrated one has had")
	{
		struct guest next = {"next", 14, EAST, 101, 7006, .tap = 0};

		migrate(&ant, NORTH, 101, &connection);
		start(&next);
		poll(NULL, 0, ROUND_MS);
		CHECK(serves(&next, 7006) && talks(&ant, &connection));
		destroy(&next);
	}
	TEST("a stopped guest takes its record and its quarantine along")
	{
		unplug_guest(&ant);
		CHECK(does("quarantine ant"));
		poll(NULL, 0, ROUND_MS);
		migrate(&ant, WEST, 206, NULL);
		plug(&ant);
		CHECK(shows("-j vm show ant", "{'id':'proxmox/west/206','tags':{'own':'yes'}}"));
		CHECK(!serves(&ant, 7001));
		CHECK(does("unquarantine ant"));
		poll(NULL, 0, ROUND_MS);
		CHECK(serves(&ant, 7001));
	}
	TEST("the connections of a guest from outside are adopted, unlike those of one that boots")
	{
		struct guest far = {"far", 15, EAST, 400, 7007, .tap = 0};
		struct conversation old = {
			.vm = far.number, .peer = STRANGER, .vm_port = far.port, .sent = {7, 9}};

		configure(&far, true);
		plug(&far);
		CHECK(talks(&far, &old));
		configure(&far, false);
		CHECK(talks(&far, &old) && !serves(&far, 7001) && !adopts(&bee));
	}
}

static void test_mishaps(void)
{
	struct guest fox = {"fox", 16, EAST, 500, 7008, .tap = 0}, copy = {};
	struct conversation connection = {};

	TEST("a migration that is cancelled leaves the guest its id, record and connection")
	{
		start(&fox);
		CHECK(does("vport set fox --tag +own=yes"));
		connection = connect_to(&fox);
		copy = (struct guest){"fox", fox.number, WEST, 501, fox.port, .tap = 0};
		configure(&fox, true);
		configure(&copy, true);
		plug(&copy);
		destroy(&copy);
		configure(&fox, false);
		CHECK(talks(&fox, &connection));
		CHECK(shows("-j vm show fox", "{'id':'proxmox/500','tags':{'own':'yes'}}"));
		CHECK(is_calm());
	}
	TEST("the source may keep its locked configuration")
	{
		copy = migrate_and_keep(&fox, WEST, 501, &connection);
		poll(NULL, 0, 120000);
		CHECK(talks(&fox, &connection));
		CHECK(shows("-j vm show fox", "{'id':'proxmox/west/501','tags':{'own':'yes'}}"));
		CHECK(is_calm());
	}
	TEST("that copy does not take the vport when the stopped guest is locked again")
	{
		unplug_guest(&fox);
		configure(&fox, true);
		poll(NULL, 0, 10 * ROUND_MS);
		start(&fox);
		CHECK(shows("-j vm show fox", "{'id':'proxmox/west/501','tags':{'own':'yes'}}"));
		connection = connect_to(&fox);
		CHECK(is_calm());
	}
	TEST("nor does it when it is unlocked, or destroyed")
	{
		configure(&copy, false);
		poll(NULL, 0, 10 * ROUND_MS);
		CHECK(talks(&fox, &connection));
		destroy(&copy);
		CHECK(talks(&fox, &connection));
		CHECK(shows("-j vm show fox", "{'id':'proxmox/west/501','tags':{'own':'yes'}}"));
		CHECK(is_calm());
	}
	TEST("the target waits for a source whose follower sees the lock late")
	{
		copy = fox;
		fox.cluster = NORTH;
		fox.id = 502;
		configure(&fox, true);
		plug(&fox);
		configure(&copy, true);
		poll(NULL, 0, 5 * ROUND_MS);
		CHECK(talks(&copy, &connection) && talks(&fox, &connection));
		destroy(&copy);
		configure(&fox, false);
		CHECK(shows("-j vm show fox", "{'id':'proxmox/north/502','tags':{'own':'yes'}}"));
		CHECK(is_calm());
	}
	TEST("a running guest stays in quarantine throughout, until that is ended once")
	{
		CHECK(does("quarantine fox"));
		copy = fox;
		fox.cluster = EAST;
		fox.id = 503;
		configure(&copy, true);
		configure(&fox, true);
		plug(&fox);
		CHECK(!talks(&fox, &connection) && !serves(&fox, fox.port));
		destroy(&copy);
		configure(&fox, false);
		CHECK(!serves(&fox, fox.port));
		CHECK(does("unquarantine fox"));
		poll(NULL, 0, ROUND_MS);
		CHECK(serves(&fox, fox.port));
	}
	TEST("guests with one number and one name stay two VMs")
	{
		struct guest twin = {"fox", 17, WEST, fox.id, 7010, .tap = 0};

		start(&twin);
		CHECK(serves(&twin, 7010) && !serves(&twin, fox.port));
		CHECK(does("quarantine proxmox/west/503"));
		poll(NULL, 0, ROUND_MS);
		CHECK(!serves(&twin, 7010) && serves(&fox, fox.port));
	}
}

static void test_two_nics(void)
{
	struct guest gnu = {"gnu", 18, EAST, 600, 7011, .has_second_nic = true}, source;

	TEST("a guest with two NICs stays one VM, with its record and its connection")
	{
		struct conversation connection;

		start(&gnu);
		CHECK(does("vport set gnu --tag +own=yes"));
		connection = connect_to(&gnu);
		migrate(&gnu, WEST, 601, &connection);
		CHECK(talks(&gnu, &connection));
		CHECK(shows("-j vm show gnu", "{'id':'proxmox/west/601','vports':['gnu','gnu:1'],"
					      "'tags':{'own':'yes'}}"));
	}
	TEST("stopped, it keeps its record and quarantine also if the source deletes it at once")
	{
		unplug_guest(&gnu);
		CHECK(does("quarantine gnu"));
		source = gnu;
		gnu.cluster = NORTH;
		gnu.id = 602;
		configure(&source, true);
		CHECK(writes(path_of(&gnu), "lock: create\n"));
		poll(NULL, 0, ROUND_MS);
		destroy(&source);
		configure(&gnu, false);
		plug(&gnu);
		CHECK(shows("-j vm show gnu", "{'id':'proxmox/north/602','vports':['gnu','gnu:1'],"
					      "'tags':{'own':'yes'}}"));
		CHECK(!serves(&gnu, gnu.port));
	}
	TEST("a restored copy takes nothing from a stopped guest that migrates elsewhere")
	{
		struct guest copy = {"copy", gnu.number, EAST, 604, 7013, .tap = 0};

		unplug_guest(&gnu);
		configure(&gnu, true);
		CHECK(writes(path_of(&copy), "lock: create\n"));
		poll(NULL, 0, ROUND_MS);
		start(&copy);
		configure(&gnu, false);
		CHECK(shows("-j vm show proxmox/north/602", "{'tags':{'own':'yes'}}"));
		destroy(&copy);
		CHECK(shows("-j vm show gnu", "{'id':'proxmox/north/602','tags':{'own':'yes'}}"));
	}
	TEST("a guest that is not new takes nothing by the MAC of a stopped one that migrates")
	{
		struct guest thief = {"thief", 19, WEST, 603, 7012, .tap = 0};

		configure(&thief, false);
		unplug_guest(&gnu);
		configure(&gnu, true);
		thief.number = gnu.number;
		configure(&thief, false);
		configure(&thief, true);
		CHECK(shows("-j vm show gnu",
			    "{'id':'proxmox/north/602','vports':['gnu','gnu:1']}"));
	}
}

int main(void)
{
	world_is_sleepy = true;
	operators = HOSTS;
	kernel_polls_changes = true;
	TEST("three hosts make a cluster")
	{
		CHECK(say(make_cluster()));
		CHECK(enforces("tier site {\n"
			       "  by-tag: allow in from tag name=ant service tcp 7009\n}\n"
			       "include \"/dfw-follow/proxmox\"\n"));
		for (int cluster = 0; cluster < HOSTS; cluster++)
			make_files(cluster);
	}
	test_namesakes();
	test_migrations();
	test_mishaps();
	test_two_nics();
	for (int cluster = 0; cluster < HOSTS; cluster++) {
		int status = 0;

		if (followers[cluster] && kill(followers[cluster], SIGTERM) == 0)
			waitpid(followers[cluster], &status, 0);
		judge_end("dfw-follow", status);
	}
	return cluster_end();
}
