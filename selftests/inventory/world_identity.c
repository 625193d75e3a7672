// SPDX-License-Identifier: GPL-2.0
/*
 * Who a VM is, through new NICs, renames, clones, restores, rehearsals and deletions, in a cluster
 * of three hosts that each follow libvirt and Proxmox VE. A model says after each step what every
 * guest is, and packets must agree: no denied one passes, and no original loses an allowed one.
 *
 *	world_identity [SEED [STEPS]]
 */
#include <sys/file.h>
#include <sys/syscall.h>

#include "common/base/addr.h"
#include "common/base/dict.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/ground.h"
#include "selftests/support/world/world.h"

#define text(...)	arena_printf(&arena, __VA_ARGS__)
#define EACH_HOST(h)	for (int h = 0; h < HOSTS; h++)
#define EACH_GUEST(one) for (struct guest *one = guests; one < guests + nr_guests; one++)

enum { PROBE_TAP = 2, OUTSIDE = 200, MACHINE = 210, FIRST_ADDRESS = 20, GUESTS_MAX = 170 };
enum { RIGHT = 80, DENIED, FOR_ALL, OWN_RIGHT, OWN_DENIED, BY_NAME };

static const char policy[] = "default in drop\ndefault out allow\n"
			     "drop from tag env=test service tcp 81\n"
			     "drop out from tag env=test to 10.77.0.200 service tcp 84\n"
			     "allow in from tag role=web service tcp 80\n"
			     "allow in from 10.77.0.0/24 service tcp 81, tcp 82\n"
			     "allow in to tag role=web service tcp 83\n"
			     "allow in to vport ant service tcp 85\n";

enum platform { LIBVIRT, PROXMOX };

enum standing {
	TAGGED,	  /* it has an operator's tags */
	STRANGER, /* it has none */
	DOUBTFUL,
	REHEARSED,
	CLOSED, /* a duplicate, or a copy on a bridge of production */
};

struct guest {
	enum platform platform;
	int host, number, uuid, mac, address; /* a Proxmox guest with the uuid 0 has none */
	const char *name, *bridge;
	bool is_marked; /* for a rehearsal */
	bool exists, is_quarantined;
	enum standing standing;
	struct guest *original; /* of a copy in a rehearsal */
	const char *former_id;	/* before its last restore */
	const char *tap_name;
	uint32_t tap;
};

static struct arena arena;
static struct guest guests[GUESTS_MAX];
static int nr_guests, last_number = 100, last_mark;
static pid_t followers[HOSTS][2];
static struct string_list story;
static unsigned int seed = 1;

/* A host's two followers take turns by a lock, and a world runs one program at a time. */
int flock(int fd, int operation)
{
	while (syscall(SYS_flock, fd, operation | LOCK_NB) < 0) {
		if (errno != EWOULDBLOCK || operation & LOCK_NB)
			return -1;
		poll(NULL, 0, 5);
	}
	return 0;
}

static int pick(int below)
{
	return rand_r(&seed) % below;
}

static void tell(const char *step)
{
	*list_push(&arena, &story) = step;
}

static void wait_s(int seconds)
{
	poll(NULL, 0, seconds * 1000);
}

/* ---- The platforms --------------------------------------------------------------------------- */

static const char *uuid_of(const struct guest *guest)
{
	return text("4214aaaa-0000-4000-8000-%012d", guest->uuid);
}

static const char *id_of(const struct guest *guest)
{
	if (guest->platform == LIBVIRT)
		return text("libvirt/%s", uuid_of(guest));
	return text("proxmox/%d", guest->number);
}

static struct side side_of(const struct guest *guest)
{
	struct side side = host_side(guest->address);

	side.mac[3] = (uint8_t)(1 + guest->mac / 256);
	side.mac[5] = (uint8_t)guest->mac;
	return side;
}

static const char *mac_of(const struct guest *guest)
{
	return mac_format(side_of(guest).mac, arena_alloc(&arena, MAC_TEXT_LEN));
}

static const char *file_of(const struct guest *guest)
{
	if (guest->platform == LIBVIRT)
		return text("%s/libvirt/qemu/%d.xml", hosts[guest->host].folder, guest->number);
	return text("%s/pve/nodes/h%d/qemu-server/%d.conf", hosts[0].folder, guest->host,
		    guest->number);
}

static const char *domain_of(const struct guest *guest)
{
	return text("<domstatus state='running' reason='booted'><domain><name>%s</name>"
		    "<uuid>%s</uuid><metadata><dfw:vport xmlns:dfw='urn:dfw' ip='10.77.0.%d' "
		    "rehearsal='%s'/></metadata><devices><interface type='bridge'>"
		    "<mac address='%s'/><source bridge='%s'/><target dev='%s'/></interface>"
		    "</devices></domain></domstatus>",
		    guest->name, uuid_of(guest), guest->address, guest->is_marked ? "yes" : "no",
		    mac_of(guest), guest->bridge, guest->tap_name);
}

static const char *configuration_of(const struct guest *guest)
{
	return text("name: %s\nipconfig0: ip=10.77.0.%d/24\nnet0: virtio=%s,bridge=%s\n%s%s",
		    guest->name, guest->address, mac_of(guest), guest->bridge,
		    guest->uuid ? text("smbios1: uuid=%s\n", uuid_of(guest)) : "",
		    guest->is_marked ? "tags: dfw-rehearsal\n" : "");
}

static void describe(const struct guest *guest)
{
	on(guest->host);
	CHECK(writes(file_of(guest),
		     guest->platform == LIBVIRT ? domain_of(guest) : configuration_of(guest)));
}

static void boot(struct guest *guest)
{
	uint32_t bridge;

	on(guest->host);
	bridge = if_nametoindex(guest->bridge);
	guest->exists = true;
	if (guest->platform == LIBVIRT) {
		guest->tap_name = text("vnet%d", ++last_mark);
		guest->tap = kernel_add_tap(guest->tap_name, bridge, side_of(guest).mac);
		describe(guest);
	} else {
		guest->tap_name = text("tap%di0", guest->number);
		describe(guest);
		wait_s(3);
		guest->tap = kernel_add_device_of(guest->tap_name, "tun", bridge);
	}
	wait_s(8);
}

static void unplug_guest(struct guest *guest)
{
	on(guest->host);
	kernel_remove_device(guest->tap);
	guest->tap = 0;
}

static void destroy(struct guest *guest)
{
	unplug_guest(guest);
	CHECK(unlink(file_of(guest)) == 0);
	guest->exists = false;
	wait_s(15);
}

static void start_followers(int h)
{
	on(h);
	followers[h][LIBVIRT] = spawn_words(
		"dfw-follow",
		text("libvirt etc=%1$s/etc-libvirt run=%1$s/libvirt rehearsal=test0", host->folder),
		host->log);
	followers[h][PROXMOX] =
		spawn_words("dfw-follow",
			    text("proxmox folder=%s/pve node=h%d rules=none rehearsal=test0",
				 hosts[0].folder, h),
			    host->log);
}

static void end_followers(int h, int signal)
{
	for (int i = 0; i < 2 && followers[h][i]; i++) {
		int status = -1;

		kill(followers[h][i], signal);
		waitpid(followers[h][i], &status, 0);
		judge_end("dfw-follow", status);
		followers[h][i] = 0;
	}
}

static void stop_host(int h)
{
	on(h);
	end_followers(h, SIGKILL);
	syncd_end(h, SIGKILL);
	dfwd_end(SIGKILL);
	host->off = true;
}

static void start_host(int h)
{
	on(h);
	host->off = false;
	CHECK(dfwd_start());
	syncd_start(h);
	start_followers(h);
	wait_s(30);
}

/* ---- Packets --------------------------------------------------------------------------------- */

static struct frame syn_of(struct side from, struct side to, uint16_t port)
{
	const struct tcp_fields syn = new_syn(port);
	struct frame frame = frame_ip(&from, &to, false, IPPROTO_TCP);

	frame_tcp(&frame, &syn);
	frame_done(&frame);
	return frame;
}

static bool crosses(const struct guest *guest, bool to_guest, const struct frame *frame)
{
	on(guest->host);
	return kernel_lets_speak(guest->tap) && device_passes(guest->tap, to_guest, frame);
}

/* Returns for each host that is up whether the guest reaches its probe: "yyy", or "n-n". */
static const char *reaches_probes(const struct guest *guest, uint16_t port)
{
	char *answers = arena_strdup(&arena, "---");

	EACH_HOST (h) {
		const struct frame syn = syn_of(side_of(guest), host_side(10 + h), port);
		bool passes;

		if (hosts[h].off)
			continue;
		passes = crosses(guest, false, &syn);
		on(h);
		answers[h] = passes && device_passes(host->taps[PROBE_TAP], true, &syn) ? 'y' : 'n';
	}
	return answers;
}

static bool expect(const struct guest *guest, uint16_t port, bool wanted)
{
	struct frame syn;
	const char *got;

	if (port <= FOR_ALL) {
		got = reaches_probes(guest, port);
	} else {
		const bool is_in = port != OWN_DENIED;

		syn = is_in ? syn_of(host_side(OUTSIDE), side_of(guest), port)
			    : syn_of(side_of(guest), host_side(OUTSIDE), port);
		got = crosses(guest, is_in, &syn) ? "y" : "n";
	}
	if (!strchr(got, wanted ? 'n' : 'y'))
		return true;
	printf("# %s (%s) on h%d, standing %d: port %d gives %s\n", guest->name, id_of(guest),
	       guest->host, guest->standing, port, got);
	return false;
}

static bool copy_reaches(const struct guest *from, const struct guest *to, uint16_t port)
{
	const struct frame syn = syn_of(side_of(from), side_of(to), port);

	return crosses(from, false, &syn) && crosses(to, true, &syn);
}

static bool is_open_copy(const struct guest *guest)
{
	return guest->exists && guest->standing == REHEARSED && !guest->original->is_quarantined;
}

static void check_guest(const struct guest *guest)
{
	const enum standing standing = guest->is_quarantined ? CLOSED : guest->standing;
	const bool in_production = standing <= DOUBTFUL;

	CHECK(expect(guest, RIGHT, standing == TAGGED));
	CHECK(expect(guest, DENIED, standing == STRANGER));
	CHECK(expect(guest, FOR_ALL, in_production));
	CHECK(expect(guest, OWN_RIGHT, standing == TAGGED || is_open_copy(guest)));
	CHECK(expect(guest, OWN_DENIED, standing == STRANGER));
	EACH_GUEST(other)
	{
		if (standing != REHEARSED || other == guest || !is_open_copy(other))
			continue;
		CHECK_EQ(copy_reaches(guest, other, RIGHT), is_open_copy(guest));
		CHECK(!copy_reaches(guest, other, DENIED));
	}
}

static int live_host(void)
{
	int h = pick(HOSTS);

	while (hosts[h].off)
		h = (h + 1) % HOSTS;
	return h;
}

static void check_all(void)
{
	bool has_doubt = false, is_calm = true;

	EACH_GUEST(guest)
	{
		if (!guest->exists || hosts[guest->host].off)
			continue;
		check_guest(guest);
		has_doubt |= guest->standing == DOUBTFUL;
		is_calm &= guest->standing != CLOSED;
	}
	EACH_HOST (h)
		is_calm &= !hosts[h].off;
	on(live_host());
	if (has_doubt)
		CHECK(fails("status", 1, "dfwctl vm settle --same*dfwctl vm settle --new"));
	else if (is_calm)
		CHECK(does("status --drift"));
	else
		CHECK(fails("status", 1, ""));
	if (check_state.ok || !story.nr)
		return;
	list_for_each (step, &story)
		printf("# %s\n", *step);
	story.nr = 0;
	dfwctl("vport list");
	or_show(false, "vport list");
}

/* ---- Steps ----------------------------------------------------------------------------------- */

static bool operates(const char *command)
{
	bool is_done;

	on(live_host());
	is_done = dfwctl(command) == 0;
	EACH_HOST (h)
		is_done |= hosts[h].off && strstr(printed, text("h%d", h));
	wait_s(3);
	return or_show(is_done, command);
}

static struct guest *new_guest(struct guest guest)
{
	if (nr_guests == GUESTS_MAX)
		host_fail("too many guests");
	guests[nr_guests] = guest;
	return &guests[nr_guests++];
}

static struct guest *add_stranger(enum platform platform, const char *name)
{
	const int mark = ++last_mark;
	struct guest *guest = new_guest((struct guest){
		platform, live_host(), ++last_number, mark, mark, FIRST_ADDRESS + nr_guests,
		name ? name : text("vm%d", mark), "br0", .standing = STRANGER});

	return guest;
}

static void give_tags(struct guest *guest)
{
	CHECK(operates(text("vport set %s --tag env=test,role=web", id_of(guest))));
	guest->standing = TAGGED;
}

static struct guest *create(enum platform platform, const char *name, bool has_uuid)
{
	struct guest *guest = add_stranger(platform, name);

	if (!has_uuid)
		guest->uuid = 0;
	tell(text("create %s as %s on h%d", guest->name, id_of(guest), guest->host));
	boot(guest);
	give_tags(guest);
	return guest;
}

static void doubt(struct guest *guest)
{
	guest->standing = DOUBTFUL;
}

static void replace_nic(struct guest *guest)
{
	tell(text("replace the NIC of %s", guest->name));
	unplug_guest(guest);
	guest->mac = ++last_mark;
	boot(guest);
	if (!guest->uuid && guest->standing == TAGGED)
		doubt(guest);
}

static void rename_guest(struct guest *guest)
{
	tell(text("rename %s", guest->name));
	unplug_guest(guest);
	wait_s(6);
	guest->name = text("vm%d", ++last_mark);
	boot(guest);
}

static void clone_guest(struct guest *guest)
{
	tell(text("clone %s", guest->name));
	boot(add_stranger(guest->platform, NULL));
}

static void settle(struct guest *guest, bool is_same)
{
	tell(text("settle %s as %s", guest->name, is_same ? "the same" : "new"));
	CHECK(operates(text("vm settle %s %s", is_same ? "--same" : "--new", id_of(guest))));
	guest->standing = is_same ? TAGGED : STRANGER;
	/* It keeps the other VM's MAC, so its next restore would share that one's quarantine. */
	if (!is_same && guest->is_quarantined) {
		guest->is_quarantined = false;
		check_guest(guest);
		CHECK(operates(text("unquarantine %s", guest->former_id)));
	}
}

/* The restored guest has a new id. Without its UUID, only its MAC tells who it may be. */
static void restore_anew(struct guest *guest, bool keeps_uuid)
{
	guest->former_id = id_of(guest);
	guest->host = live_host();
	guest->number = ++last_number;
	if (!keeps_uuid || guest->platform == LIBVIRT)
		guest->uuid = ++last_mark;
	tell(text("restore %s as %s on h%d", guest->name, id_of(guest), guest->host));
	boot(guest);
	if (!keeps_uuid || guest->platform == LIBVIRT || !guest->uuid || guest->is_quarantined)
		doubt(guest);
}

static void restore(struct guest *guest)
{
	destroy(guest);
	if (pick(3) > 0) {
		restore_anew(guest, pick(2));
		return;
	}
	guest->host = live_host();
	tell(text("restore %s with its id on h%d", guest->name, guest->host));
	boot(guest);
}

static void reuse_number(struct guest *guest)
{
	struct guest *stranger;

	tell(text("delete %s", guest->name));
	destroy(guest);
	if (guest->platform != PROXMOX || guest->is_quarantined)
		return;
	stranger = add_stranger(PROXMOX, NULL);
	stranger->number = guest->number;
	stranger->address = guest->address;
	tell(text("give its number and address to %s", stranger->name));
	boot(stranger);
}

static void toggle_quarantine(struct guest *guest)
{
	const char *command = guest->is_quarantined ? "unquarantine" : "quarantine";

	tell(text("%s %s", command, guest->name));
	CHECK(operates(text("%s %s", command, id_of(guest))));
	guest->is_quarantined = !guest->is_quarantined;
}

/* An exact copy, on any host for Proxmox VE. libvirt has one domain of a UUID on each host. */
static struct guest *add_copy(struct guest *original, const char *bridge, enum standing standing)
{
	struct guest *copy = new_guest(*original);

	copy->number = ++last_number;
	copy->host = live_host();
	if (copy->platform == LIBVIRT && copy->host == original->host)
		copy->uuid = ++last_mark;
	copy->bridge = bridge;
	copy->standing = standing;
	copy->is_quarantined = false;
	copy->original = original;
	return copy;
}

static bool has_copy(const struct guest *guest)
{
	EACH_GUEST(copy)
	if (copy->exists && copy->original == guest)
		return true;
	return false;
}

static void rehearse(struct guest *guest)
{
	const bool by_bridge = pick(2);
	struct guest *copy = add_copy(guest, by_bridge ? "test0" : "alone0", REHEARSED);

	copy->is_marked = !by_bridge;
	tell(text("rehearse %s as %s on %s of h%d", guest->name, id_of(copy), copy->bridge,
		  copy->host));
	boot(copy);
}

static void end_copy(struct guest *copy)
{
	tell(text("delete the copy of %s", copy->name));
	destroy(copy);
}

/* Neither a marked copy nor an unmarked one may pass anything beside production. */
static void run_copy_in_production(struct guest *guest, bool is_marked)
{
	struct guest *copy = add_copy(guest, "br0", CLOSED);

	copy->is_marked = is_marked;
	if (!is_marked && copy->host == guest->host) {
		copy->host = (guest->host + 1) % HOSTS;
		copy->uuid = guest->uuid;
	}
	tell(text("run a%s copy of %s on br0 of h%d", is_marked ? " marked" : "n unmarked",
		  guest->name, copy->host));
	boot(copy);
	check_all();
	end_copy(copy);
}

/* The lost host's other guests stay out of the story until it returns. */
static void lose_host(struct guest *guest)
{
	const int lost = guest->host;
	const char *vport = guest->name;

	tell(text("lose h%d, with %s", lost, guest->name));
	stop_host(lost);
	unplug_guest(guest);
	CHECK(unlink(file_of(guest)) == 0);
	wait_s(60);
	CHECK(operates(text("vport del %s", vport)));
	restore_anew(guest, false);
	check_all();
	start_host(lost);
}

static void restart_host(void)
{
	const int h = live_host();

	tell(text("restart the daemons of h%d", h));
	stop_host(h);
	start_host(h);
}

static void import_machines(void)
{
	const int name = pick(3);

	tell("import the machines outside");
	on(0);
	CHECK(writes("/etc/dfw/rows.csv",
		     text("name,ip,mac,uuid,env\nm%d,10.77.0.%d,00:50:56:00:00:01,"
			  "4214bbbb-0000-4000-8000-000000000001,test\n",
			  name, MACHINE)));
	CHECK(does("vm import /etc/dfw/rows.csv --outside --tag env --ip ip --mac mac"));
}

static struct guest *pick_guest(void)
{
	struct guest *guest;

	do
		guest = &guests[pick(nr_guests)];
	while (!guest->exists);
	return guest;
}

static void play_with_tagged(struct guest *guest)
{
	static void (*const steps[])(struct guest *guest) = {
		toggle_quarantine, rehearse, rehearse, clone_guest,  replace_nic,
		rename_guest,	   restore,  restore,  reuse_number, lose_host};
	const int step = pick(ARRAY_SIZE(steps) + 1);

	if (has_copy(guest))
		toggle_quarantine(guest);
	else if (step == ARRAY_SIZE(steps))
		run_copy_in_production(guest, pick(2));
	else if (!guest->is_quarantined ||
		 (steps[step] != rename_guest && steps[step] != replace_nic))
		steps[step](guest);
}

static void play_step(void)
{
	struct guest *guest = pick_guest();
	const int draw = pick(12);

	if (draw == 0)
		restart_host();
	else if (draw == 1)
		import_machines();
	else if (draw == 2)
		create(pick(2), NULL, true);
	else if (guest->standing == TAGGED)
		play_with_tagged(guest);
	else if (guest->standing == REHEARSED)
		end_copy(guest);
	else if (guest->standing == STRANGER)
		give_tags(guest);
	else if (draw < 5)
		rename_guest(guest);
	else
		settle(guest, pick(3) > 0);
	check_all();
}

/* ---- Written stories ------------------------------------------------------------------------- */

static void test_new_nics(void)
{
	struct guest *known = NULL, *unknown = NULL;

	TEST("a VM with its UUID keeps its tags through a new NIC, on both platforms")
	{
		known = create(PROXMOX, NULL, true);
		replace_nic(known);
		replace_nic(create(LIBVIRT, NULL, true));
		check_all();
	}
	TEST("one without a UUID keeps only its denials, whatever else it changes")
	{
		unknown = create(PROXMOX, NULL, false);
		replace_nic(unknown);
		check_all();
		rename_guest(unknown);
		replace_nic(unknown);
		check_all();
	}
	TEST("one command settles all doubts")
	{
		destroy(known);
		restore_anew(known, false);
		check_all();
		CHECK(fails("vm forget proxmox/101", 2, "would lose its denials"));
		CHECK(operates("vm settle --same --all"));
		known->standing = unknown->standing = TAGGED;
		check_all();
		destroy(unknown);
	}
}

static void test_restores(void)
{
	struct guest *guest = &guests[0];

	TEST("a VM keeps its tags under a new number, and its old number goes to a stranger")
	{
		destroy(guest);
		restore_anew(guest, true);
		check_all();
		reuse_number(guest);
		check_all();
	}
	TEST("a quarantined VM of a lost host stays in quarantine with a new UUID")
	{
		guest = &guests[1];
		toggle_quarantine(guest);
		lose_host(guest);
		settle(guest, true);
		check_all();
		toggle_quarantine(guest);
		check_all();
	}
}

static void test_settling(void)
{
	TEST("`vm show` and `vm list` tell of a doubt, and of the source of borrowed tags")
	{
		struct guest *guest = create(PROXMOX, "wasp", false);

		replace_nic(guest);
		on(live_host());
		CHECK(shows("vm show wasp",
			    "doubtful*may be wasp*vm settle*tags.env test original"));
		CHECK(shows("vm list", "wasp (doubtful)"));
		CHECK(fails("status", 1, "vm-doubtful") &&
		      !has_words(printed, "vm-doubtful*vm-doubtful"));
		settle(guest, false);
		check_all();
		CHECK(does("status") && !strstr(printed, "settings-missed"));
		CHECK(does("vm list") && !strstr(printed, "doubtful"));
		destroy(guest);
	}
	TEST("a VM whose only setting is the right to an address can be settled too")
	{
		struct guest *guest = add_stranger(PROXMOX, "moth");

		boot(guest);
		CHECK(operates("vport set moth --allow-ip +10.77.0.199"));
		destroy(guest);
		restore_anew(guest, false);
		CHECK(operates(text("vm settle --same %s", id_of(guest))));
		guest->standing = STRANGER;
		CHECK(soon_shows("vm show moth", "10.77.0.199"));
		check_all();
		destroy(guest);
	}
	TEST("an import finds a guest of Proxmox VE by its UUID, but never a doubtful copy")
	{
		struct guest *guest = create(PROXMOX, "gnat", true);
		const char *import = "vm import /etc/dfw/rows.csv --tag floor";

		on(0);
		CHECK(writes("/etc/dfw/rows.csv",
			     text("name,uuid,floor\nmidge,%s,1\n", uuid_of(guest))));
		CHECK(shows(import, "VM gnat changed"));
		destroy(guest);
		restore_anew(guest, false);
		on(0);
		CHECK(writes("/etc/dfw/rows.csv",
			     text("name,uuid,floor\nmidge,%s,2\n", uuid_of(guest))));
		dfwctl(import);
		CHECK(!strstr(printed, "VM gnat changed"));
		settle(guest, true);
		destroy(guest);
	}
}

static void test_copies(void)
{
	struct guest *ant = NULL, *bee = &guests[1];

	TEST("copies in a rehearsal have their originals' rules and quarantines among themselves")
	{
		ant = create(PROXMOX, "ant", true);
		rehearse(ant);
		CHECK(expect(&guests[nr_guests - 1], BY_NAME, true) && expect(bee, BY_NAME, false));
		rehearse(bee);
		check_all();
		CHECK(operates("quarantine ant"));
		ant->is_quarantined = true;
		check_all();
		toggle_quarantine(ant);
		check_all();
		end_copy(&guests[nr_guests - 1]);
		end_copy(&guests[nr_guests - 2]);
		check_all();
	}
	TEST("a copy beside production is closed, and its original loses nothing")
	{
		run_copy_in_production(bee, false);
		run_copy_in_production(bee, true);
		run_copy_in_production(ant, false);
		check_all();
	}
}

static void begin_estate(void)
{
	on(0);
	CHECK(enforces(policy));
	EACH_HOST (h) {
		on(h);
		kernel_add_device_of("test0", "bridge", 0);
		kernel_add_device_of("up1", "veth", if_nametoindex("test0"));
		kernel_add_device_of("alone0", "bridge", 0);
		CHECK(directory_make(text("%s/pve/nodes/h%d/qemu-server", hosts[0].folder, h),
				     0700) == 0);
		CHECK(directory_make(text("%s/libvirt/qemu", host->folder), 0700) == 0);
		CHECK(directory_make(text("%s/etc-libvirt/qemu", host->folder), 0700) == 0);
		CHECK(does(text("vport add probe%1$d --dev tap%2$d --mac 02:00:00:00:77:%1$02x "
				"--ip 10.77.0.%1$d",
				10 + h, PROBE_TAP)));
	}
	EACH_HOST (h)
		start_followers(h);
	wait_s(5);
}

int main(int argc, char **argv)
{
	const int nr_steps = argc > 2 ? atoi(argv[2]) : 15;

	if (argc > 1)
		seed = (unsigned int)atoi(argv[1]);
	printf("# seed %u\n", seed);
	world_is_sleepy = true;
	operators = HOSTS;
	TEST("three hosts make a cluster, and follow libvirt and Proxmox VE")
	{
		CHECK(say(make_cluster()));
		begin_estate();
	}
	test_new_nics();
	test_restores();
	test_settling();
	test_copies();
	TEST("after each random step, packets agree with who each guest is")
	{
		for (int i = 0; i < nr_steps && check_state.ok; i++)
			play_step();
	}
	EACH_HOST (h)
		end_followers(h, SIGTERM);
	return cluster_end();
}
