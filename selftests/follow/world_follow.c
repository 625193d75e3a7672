// SPDX-License-Identifier: GPL-2.0
/*
 * The real dfw-follow in a simulated cluster. Random guests of Proxmox VE and libvirt come, change,
 * start, move and go. After each step, dfw's vports and its verdicts must become those of a plain
 * twin. Further random files are compared with the output of --print.
 */
#include <sys/stat.h>

#include "common/base/arena.h"
#include "policy/followed.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "ops/vports/hook_scripts.h"
#include "selftests/support/world/world.h"

#define GUESTS 4
#define NODES  2
#define MAC    "02:00:00:00:77:0%d"

#define text(...) arena_printf(&arena, __VA_ARGS__)
#define ONE_OF(...) \
	((const char *[]){__VA_ARGS__})[world_below(ARRAY_SIZE(((const char *[]){__VA_ARGS__})))]

static struct arena arena;
static const char *root; /* of the platform's files */
static enum { PROXMOX, LIBVIRT } platform;
static const char *settings = "";
static pid_t followers[NODES];

/* The twin. Guest N has the MAC and the address of host_side(N). */
static struct guest {
	bool exists;
	int node;
	uint32_t tap; /* 0: it is stopped */
	const char *name;
	const char *app; /* a tag */
	bool has_address;
	int vlan;      /* of its trunk; 0: none */
	int port;      /* the one that its rules allow */
	bool filtered; /* Proxmox VE's firewall is on */
	bool invalid;  /* dfwd refuses its VLAN */
	bool isolated; /* an operator has put it into quarantine */
	bool enforced; /* an operator has set its mode, which the follower must keep */
} guests[GUESTS + 1];

static bool coin(void)
{
	return world_below(2);
}

static const char *when(bool condition, const char *words)
{
	return condition ? words : "";
}

/* ---- The platforms --------------------------------------------------------------------------- */

/* Writes a file with its folders. A NULL `content` removes it. */
static void put_file(const char *name, const char *content)
{
	char *path = text("%s/%s", root, name);

	for (char *slash = path; (slash = strchr(slash + 1, '/'));)
		mkdir(text("%.*s", (int)(slash - path), path), 0700);
	if (content)
		CHECK(writes(path, content));
	else
		unlink(path);
}

static const char *pve_path(int n, int node)
{
	return text("nodes/h%d/qemu-server/10%d.conf", node, n);
}

static void write_guest(int n)
{
	const struct guest *guest = &guests[n];
	const char *vlan = guest->invalid ? "5000" : when(guest->vlan, text("%d", guest->vlan));
	const char *ip = when(guest->has_address, text("10.77.0.%d/24", n)), *file;

	if (platform == LIBVIRT) {
		file = text(
			"<domain><name>%s</name><uuid>10%d</uuid><metadata><vport xmlns='urn:dfw' "
			"tag='app=%s,port=%d' ip='%s' vlan='%s'/></metadata><devices><interface "
			"type='bridge'><mac address='" MAC "'/><target dev='tap10%di0'/>"
			"</interface></devices></domain>",
			guest->name, n, guest->app, guest->port, ip, vlan, n, n);
		put_file(text("h%d/qemu/10%d.xml", guest->node, n), guest->exists ? file : NULL);
		return;
	}
	put_file(text("firewall/10%d.fw", n),
		 text("[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p tcp -dport %d\n", guest->port));
	file = text("name: %s\ntags: app-%s\nipconfig0: ip=%s\n"
		    "net0: virtio=" MAC ",bridge=br0,tag=9,firewall=%d,trunks=%s\n",
		    guest->name, guest->app, ip, n, guest->filtered, vlan);
	put_file(pve_path(n, guest->node), guest->exists ? file : NULL);
}

static pid_t spawn_follower(int node, const char *options, const char *output)
{
	const char *words = text("proxmox folder=%s node=h%d rules=guests", root, node);

	if (platform == LIBVIRT)
		words = text("libvirt etc=%s/h%d run=%s/run", root, node, root);
	on(node);
	return spawn_words("dfw-follow", text("%s %s %s", options, words, settings), output);
}

/* Runs dfw-follow to its end, and compares its output as fails() does for dfwctl. */
static bool follower_ends(int node, const char *options, int wanted_status, const char *wanted)
{
	int status = -1;

	waitpid(spawn_follower(node, options, PRINTED_FILE), &status, 0);
	read_printed(PRINTED_FILE);
	return or_show(status == W_EXITCODE(wanted_status, 0) &&
			       (*wanted == '{' ? has_json : has_words)(printed, wanted),
		       text("dfw-follow %s: %s", options, wanted));
}

static void start_follower(int node)
{
	followers[node] = spawn_follower(node, "-v", "/etc/dfw/follower.log");
}

static void stop_follower(int node)
{
	int status = -1;

	kill(followers[node], SIGTERM);
	waitpid(followers[node], &status, 0);
	judge_end("dfw-follow", status);
}

static void begin_platform(int which)
{
	static int serial;

	platform = which;
	settings = "";
	root = text("%s/platform%d", hosts[0].folder, serial++);
	memset(guests, 0, sizeof(guests));
	put_file("firewall/cluster.fw",
		 "[OPTIONS]\nenable: 1\n[ALIASES]\nlocal_network 192.0.2.0/24\n");
	for (int node = 0; node < NODES; node++) {
		put_file(pve_path(0, node), NULL);
		put_file(text("h%d/qemu/none", node), NULL);
	}
}

static void start_guest(int n)
{
	on(guests[n].node);
	guests[n].tap = kernel_add_device(text("tap10%di0", n));
}

static void stop_guest(int n)
{
	on(guests[n].node);
	if (guests[n].tap)
		kernel_remove_device(guests[n].tap);
	guests[n].tap = 0;
}

/* A guest that has existed before has its earlier id and MAC, as after a restore. */
static void create_guest(int n, int node, const char *name)
{
	guests[n] = (struct guest){.exists = true,
				   .node = node,
				   .name = name,
				   .app = "web",
				   .port = 7000,
				   .filtered = true,
				   .enforced = guests[n].enforced,
				   .has_address = true};
	write_guest(n);
}

/* Each follower must remove its own vports and tiers. */
static void forget_gone_vms(void)
{
	_cleanup_json_ json_t *gone = NULL;
	json_t *vm;
	size_t i;

	on(0);
	CHECK(does("-j vm list --gone"));
	gone = json_within(printed);
	json_array_foreach (gone, i, vm)
		dfwctl(text("vm forget %s", json_text(vm, "id")));
	CHECK(shows("-j vm list --gone", "[]"));
}

static void leave_platform(void)
{
	settings = "";
	for (int node = 0; node < NODES; node++) {
		CHECK(follower_ends(node, "--leave", 0, ""));
		poll(NULL, 0, 2000);
	}
	CHECK(soon_shows("-j vport list", "[]"));
	CHECK(does("policy show") && !strstr(printed, "tier proxmox"));
	for (int n = 1; n <= GUESTS; n++)
		stop_guest(n);
	poll(NULL, 0, 2000);
	forget_gone_vms();
}

/* ---- The comparison with the twin ------------------------------------------------------------ */

static json_t *vports; /* of all hosts */

static void list_vports(void)
{
	on(0);
	dfwctl("-j vport list");
	json_decref(vports);
	vports = json_within(printed);
}

static const json_t *vport_of(int n)
{
	const json_t *vport;
	size_t i;

	json_array_foreach (vports, i, vport)
		if (atoi(json_text_or(json_object_get(vport, "tags"), FOLLOW_ID_TAG, "")) ==
		    100 + n)
			return vport;
	return NULL;
}

static bool vport_has(int n, const char *wanted)
{
	_cleanup_free_ char *dump = json_dumps(vport_of(n), 0);

	return dump && has_json(dump, wanted);
}

static const char *quarantine_of(int n)
{
	return json_text_or(json_object_get(vport_of(n), "tags"), "dfw-quarantine", "");
}

static bool gets_syn(int n, int port)
{
	const struct frame frame = tcp_frame(n, true, new_syn((uint16_t)port));

	on(guests[n].node);
	return device_passes(guests[n].tap, true, &frame);
}

/* A stopped guest's vport has the guest's name, unless another vport has taken that. */
static bool name_is_taken(const char *name)
{
	for (int n = 1; n <= GUESTS; n++)
		if (streq(json_text(vport_of(n), "name"), name))
			return true;
	return false;
}

/* Returns the first property in which dfw differs from the twin, or NULL. */
static const char *difference(int n)
{
	const struct guest *guest = &guests[n];
	const bool quarantined = guest->isolated || guest->invalid;
	const char *identity = text(
		"{'host': 'h%d', 'dev': 'tap10%di0', 'macs': ['" MAC "'], 'mode': '%s', "
		"'attached': %s, 'held': false}",
		guest->node, n, n, when(guest->enforced, "enforce"), guest->tap ? "true" : "false");
	const int vlan = guest->enforced ? 77 : guest->vlan;
	const char *fields = text("{'ips': [%s], 'vlans': [%s], 'tags': {'app': '%s'}}",
				  when(guest->has_address, text("'10.77.0.%d'", n)),
				  when(vlan, text("%d", vlan)), guest->app);

	if (!vport_has(n, identity))
		return identity;
	if (!guest->invalid && !vport_has(n, fields))
		return fields;
	if (!streq(quarantine_of(n), guest->isolated ? "yes" : when(guest->invalid, FOLLOW_FAULT)))
		return "its quarantine";
	if (!guest->tap && !quarantined && !name_is_taken(guest->name))
		return "its name";
	for (int port = 7000; guest->tap && port < 7003; port++)
		if (gets_syn(n, port) !=
		    (!quarantined && (port == guest->port || !guest->filtered)))
			return text("the verdict for port %d", port);
	return NULL;
}

/* A vport that has returned to a host waits there until its guest sends. */
static void let_guests_send(void)
{
	for (int n = 1; n <= GUESTS; n++) {
		const struct frame frame = tcp_frame(n, false, new_syn(9));

		on(guests[n].node);
		if (guests[n].tap)
			device_passes(guests[n].tap, false, &frame);
	}
}

static bool converges(void)
{
	const char *why = NULL;

	for (int tries = 0; tries < 40; tries++) {
		size_t nr = 0;

		let_guests_send();
		poll(NULL, 0, 1300);
		list_vports();
		why = NULL;
		for (int n = 1; n <= GUESTS; n++) {
			const char *property = guests[n].exists ? difference(n) : NULL;

			nr += guests[n].exists;
			if (property)
				why = text("guest %d lacks %s", n, property);
		}
		if (!why && nr == json_array_size(vports))
			return true;
	}
	or_show(false, string_or(why, "there are too many vports"));
	for (int node = 0; node < NODES; node++) {
		on(node);
		read_printed("/etc/dfw/follower.log");
		or_show(false, "a follower's log");
	}
	return false;
}

/* ---- Random histories ------------------------------------------------------------------------ */

static void move_configuration(int n)
{
	const int from = guests[n].node;

	guests[n].node = !from;
	CHECK(rename(text("%s/%s", root, pve_path(n, from)),
		     text("%s/%s", root, pve_path(n, !from))) == 0);
}

static void act_as_operator(int n)
{
	struct guest *guest = &guests[n];
	const char *name = json_text(vport_of(n), "name");

	on(guest->node);
	if (guest->invalid)
		return;
	if (guest->isolated || coin()) {
		guest->isolated = !guest->isolated;
		CHECK(does(text("%squarantine %s", when(!guest->isolated, "un"),
				json_text(vport_of(n), "vm_id"))));
	} else {
		/* The VLAN overrides the platform's, which never gives a mode. */
		guest->enforced = true;
		CHECK(does(text("vport set %s --nic --mode enforce --vlan 77", name)));
	}
}

/* A quarantine would pass to the next guest with this id. */
static void release_guest(int n)
{
	if (!guests[n].exists || !guests[n].isolated)
		return;
	guests[n].isolated = false;
	on(guests[n].node);
	CHECK(does(text("unquarantine %s", json_text(vport_of(n), "vm_id"))));
}

static void change_guest(int n)
{
	struct guest *guest = &guests[n];

	switch (world_below(9)) {
	case 0:
		release_guest(n);
		stop_guest(n);
		guest->exists = false;
		break;
	case 1:
	case 2:
		return guest->tap ? stop_guest(n) : start_guest(n);
	case 3:
		guest->name = ONE_OF("ant", "bee", "cat");
		break;
	case 4:
		return act_as_operator(n);
	case 5:
		guest->invalid = !guest->invalid;
		break;
	case 6:
		if (platform != PROXMOX)
			return;
		stop_guest(n);
		CHECK(converges());
		move_configuration(n);
		return start_guest(n);
	default:
		guest->app = ONE_OF("web", "db");
		guest->has_address = coin();
		guest->vlan = 10 * (int)world_below(3);
		guest->port = 7000 + (int)world_below(3);
		guest->filtered = platform == LIBVIRT || world_below(4);
		guest->invalid = false;
	}
	write_guest(n);
}

static void play_history(int which, int steps)
{
	begin_platform(which);
	CHECK(follower_ends(0, "--once", 0, ""));
	for (int node = 0; node < NODES; node++)
		start_follower(node);
	for (int step = 0; step < steps && CHECK(converges()); step++) {
		const int n = 1 + (int)world_below(GUESTS), node = coin();

		if (guests[n].exists)
			change_guest(n);
		else
			create_guest(n, node, ONE_OF("ant", "bee", "cat"));
		if (world_below(12) == 0) {
			stop_follower(node);
			start_follower(node);
		}
	}
	CHECK(converges());
	for (int n = 1; n <= GUESTS; n++)
		release_guest(n);
	for (int node = 0; node < NODES; node++)
		stop_follower(node);
	leave_platform();
}

/* ---- Conflicts, limits and hooks ------------------------------------------------------------- */

/* Runs one round on a node, which must log these words. */
static bool follows(int node, const char *words)
{
	bool done;

	poll(NULL, 0, 1000);
	done = follower_ends(node, "--once", 0, words);
	poll(NULL, 0, 2000); /* until all hosts know of the changes */
	list_vports();
	return done;
}

static void configure(int n, int node, int mac, int ip)
{
	guests[n].node = node;
	put_file(pve_path(n, node),
		 text("net0: virtio=" MAC ",bridge=br0,firewall=1\nipconfig0: ip=10.77.0.%d/24\n",
		      mac, ip));
}

static void filter_on_first_address(int n)
{
	put_file(text("firewall/10%d.fw", n),
		 "[OPTIONS]\nenable: 1\n[IPSET ipfilter-net0]\n10.77.0.1\n");
}

static bool shares_first_address(int n)
{
	return vport_has(n, text("{'shared_ips': ['10.77.0.1', 'fe80::ff:fe00:770%d']}", n));
}

static bool sends_from(int n, uint8_t last_byte)
{
	struct side from = host_side(n);
	const struct side to = host_side(0);
	struct frame frame;

	from.ip4[3] = last_byte;
	frame = frame_ip(&from, &to, false, IPPROTO_UDP);
	frame_udp(&frame, 4000, 9, 8);
	frame_done(&frame);
	on(guests[n].node);
	return device_passes(guests[n].tap, false, &frame);
}

static const char base_policy[] =
	"default in drop\n"
	"group p0 { tag port=7000 }\ngroup p1 { tag port=7001 }\ngroup p2 { tag "
	"port=7002 }\n"
	"r0: allow in to 0.0.0.0/0 service tcp 7000 applied-to p0\n"
	"r1: allow in to 0.0.0.0/0 service tcp 7001 applied-to p1\n"
	"r2: allow in to 0.0.0.0/0 service tcp 7002 applied-to p2\n";

static bool applies_before_follower(const char *rules)
{
	on(0);
	return writes(POLICY_FILE, text("profile router { guard-address off }\ntier own {\n%s\n}\n"
					"include \"/dfw-follow/proxmox\"\n",
					rules)) &&
	       does("policy apply --force --wait 30 " POLICY_FILE);
}

static void tag_guest(int n, int ip, const char *tags)
{
	put_file(pve_path(n, 0),
		 text("net0: virtio=" MAC ",bridge=br0,firewall=1\nipconfig0: ip=10.77.0.%d/24\n"
		      "tags: %s\n",
		      n, ip, tags));
}

static void test_owners_changes(void)
{
	TEST("an owner cannot declare a management address, or one that the operator's rule names")
	{
		begin_platform(PROXMOX);
		put_file("user.cfg", "acl:1:/vms/101:eve@pve:PVEVMAdmin:\n");
		for (int n = 1; n <= 2; n++) {
			configure(n, 0, n, n);
			start_guest(n);
		}
		CHECK(follows(0, "") && does("group add dfw-management 10.77.0.60"));
		CHECK(applies_before_follower("allow in from 10.77.0.21, 10.77.0.22 service ssh"));
		CHECK(!sends_from(1, 21));
		configure(1, 0, 1, 60);
		CHECK(follows(0, "does without 10.77.0.60, which has a management address"));
		CHECK(!sends_from(1, 60));
		configure(1, 0, 1, 21);
		CHECK(follows(0, "dfwctl vport set 101 --ip +10.77.0.21") && !sends_from(1, 21));
	}
	TEST("nor by a prefix in its ipfilter")
	{
		put_file("firewall/101.fw",
			 "[OPTIONS]\nenable: 1\n[IPSET ipfilter-net0]\n10.77.0.16/28\n");
		CHECK(follows(0, "does without 10.77.0.16/28") && !sends_from(1, 21));
		put_file("firewall/101.fw", "");
	}
	TEST("it has such an address once that is granted, and a guest without an owner at once")
	{
		configure(2, 0, 2, 22);
		CHECK(follows(0, "") && vport_has(2, "{'ips': ['10.77.0.22']}"));
		CHECK(does("vport set 101 --ip +10.77.0.21") && sends_from(1, 21));
		CHECK(follows(0, "") && !has_words(printed, "does without") && sends_from(1, 21));
	}
	TEST("an owner's change of a tag takes no guest out of a denial, but counts otherwise")
	{
		CHECK(applies_before_follower("r: drop in from tag env=test service ssh\n"
					      "s: drop out applied-to not tag trusted"));
		tag_guest(1, 21, "env-test;os-a");
		CHECK(follows(0, "") && vport_has(1, "{'tags': {'env': 'test', 'os': 'a'}}"));
		tag_guest(1, 21, "env-prod;os-b;trusted");
		CHECK(follows(0, "keeps the tag env as it was*own/r*tag trusted*own/s"));
		CHECK(vport_has(1, "{'tags': {'env': 'test', 'os': 'b'}}"));
		CHECK(!json_object_get(json_object_get(vport_of(1), "tags"), "trusted"));
	}
	TEST("the change of a registered tag is the administrator's")
	{
		put_file("datacenter.cfg", "registered-tags: env-test;env-prod;trusted\n");
		CHECK(follows(0, "") &&
		      vport_has(1, "{'tags': {'env': 'prod', 'trusted': 'yes'}}"));
		CHECK(does("group del dfw-management 10.77.0.60") &&
		      writes(POLICY_FILE, base_policy));
		CHECK(does("policy apply --force --wait 30 " POLICY_FILE));
		leave_platform();
	}
}

static void test_zones(void)
{
	const char *apart = "{'networks': ['lab/v']}", *joined = "{'networks': ['default/lab:v']}";

	TEST("a zone stays a separate address space while a block names it")
	{
		begin_platform(PROXMOX);
		put_file("sdn/vnets.cfg", "vnet: v\n\tzone lab\n");
		put_file(pve_path(1, 1), text("ipconfig0: ip=10.77.0.1/24\n"
					      "net0: virtio=" MAC ",bridge=v\n",
					      1));
		guests[1].node = 1;
		start_guest(1);
		settings = "separate-zones=lab";
		CHECK(follows(1, "") && does("block 10.77.0.20 --network lab"));
		settings = "";
		CHECK(follower_ends(1, "--guest 101", 0, "") && shows("-j vport show 101", apart));
		CHECK(follows(1, "zone lab stays*dfw-blocked") &&
		      shows("-j vport show 101", apart));
		on(1);
		host->taps[1] = guests[1].tap;
		CHECK(reaches(21, 1, 7000) && !reaches(20, 1, 7000));
	}
	TEST("it then joins the default one, and no host accepts a block that would not apply")
	{
		start_follower(1);
		poll(NULL, 0, 3000);
		CHECK(does("unblock 10.77.0.20 --network lab"));
		CHECK(soon_shows("-j vport show 101", joined));
		stop_follower(1);
		poll(NULL, 0, 2000);
		for (int node = 0; node < NODES; node++) {
			on(node);
			CHECK(fails("block 10.77.0.20 --network lab/v", 2, "--network default"));
			CHECK(fails("block 10.77.0.20 --network lab --local", 2,
				    "--network default"));
		}
		CHECK(soon_reaches(20, 1, 7000, true) &&
		      does("block 10.77.0.20 --network default"));
		CHECK(soon_reaches(20, 1, 7000, false));
		CHECK(does("unblock 10.77.0.20 --network default"));
		leave_platform();
	}
}

static void test_address_claims(void)
{
	TEST("an ipfilter shares another's address only with equal tags, or an operator's consent")
	{
		begin_platform(PROXMOX);
		create_guest(1, 0, "ant");
		filter_on_first_address(1);
		CHECK(follows(0, "") && follows(1, ""));
		create_guest(2, 1, "bee");
		create_guest(3, 1, "cat");
		guests[3].app = "db";
		write_guest(3);
		start_guest(3);
		filter_on_first_address(2);
		filter_on_first_address(3);
		configure(4, 1, 4, 1);
		CHECK(follows(0, "") && follower_ends(1, "--guest 103", 0, ""));
		CHECK(follows(1, "guest 103: ip 10.77.0.1 belongs to vport"));
		CHECK(shares_first_address(1) && shares_first_address(2));
		CHECK(!shares_first_address(3) && !sends_from(3, 1) && vport_has(4, "{'ips': []}"));
		CHECK(does("vport set cat --shared-ip +10.77.0.1"));
		CHECK(follows(1, "") && sends_from(3, 1));
		leave_platform();
	}
	TEST("copied tags give no share in the address of another owner's guest")
	{
		begin_platform(PROXMOX);
		put_file("user.cfg", "pool:acme::101,102,104::\npool:bolt::103::\n"
				     "acl:1:/vms/104:eve@pve:PVEVMAdmin:\n");
		create_guest(1, 0, "ant");
		filter_on_first_address(1);
		CHECK(follows(0, "permissions: the owners of guests can claim and forge"));
		CHECK(follows(1, ""));
		for (int n = 2; n <= 4; n++) {
			create_guest(n, 1, text("copy%d", n));
			filter_on_first_address(n);
		}
		CHECK(follows(0, "") && follower_ends(1, "--guest 103", 0, ""));
		CHECK(follows(1, "guest 103: ip 10.77.0.1 belongs to vport"));
		CHECK(shares_first_address(1) && shares_first_address(2));
		CHECK(!shares_first_address(3) && !shares_first_address(4));
		leave_platform();
	}
	TEST("an owner cannot switch the checks off while the operator's rules select by tag")
	{
		begin_platform(PROXMOX);
		put_file("user.cfg", "acl:1:/vms/101:eve@pve:PVEVMAdmin:\n");
		for (int n = 1; n <= 2; n++) {
			configure(n, 0, n, n);
			start_guest(n);
		}
		CHECK(follows(0, "") && sends_from(1, 9));
		CHECK(applies_before_follower("drop in from tag env=test service ssh"));
		CHECK(sends_from(1, 1) && !sends_from(1, 9));
		CHECK(sends_from(2, 9));
	}
	TEST("`status` fails until the tag of such a denial is registered")
	{
		CHECK(fails("status", 1, "denial-evadable*own/*rests on the tag env=test"));
		put_file("datacenter.cfg", "registered-tags: env-test\n");
		CHECK(follows(0, ""));
		dfwctl("status");
		CHECK(or_show(!has_words(printed, "denial-evadable"), "status"));
		CHECK(!sends_from(1, 9));
	}
	TEST("an operator's profile ends that guard, and so does addresses=all")
	{
		CHECK(does("vport set 101 --profile router") && sends_from(1, 9));
		CHECK(does("vport set 101 --profile=") && follows(0, "") && !sends_from(1, 8));
		settings = "addresses=all";
		CHECK(follows(0, "") && sends_from(1, 8));
		CHECK(writes(POLICY_FILE, base_policy));
		CHECK(does("policy apply --force --wait 30 " POLICY_FILE));
		leave_platform();
	}
	TEST("with addresses=ipam, an owner neither chooses nor forges an address")
	{
		begin_platform(PROXMOX);
		put_file("sdn/pve-ipam-state.json",
			 "{\"zones\": {\"z\": {\"subnets\": {\"10.77.0.0/24\": {\"ips\": "
			 "{\"10.77.0.7\": {\"mac\": \"02:00:00:00:77:01\", \"vmid\": 101}}}}}}}");
		configure(1, 0, 1, 1);
		start_guest(1);
		CHECK(follows(0, "") && sends_from(1, 2));
		settings = "addresses=ipam";
		configure(2, 0, 1, 2);
		CHECK(follows(0, "guest 102: the IPAM has no address") && *quarantine_of(2));
		CHECK(sends_from(1, 7) && !sends_from(1, 1) && !sends_from(1, 2));
		filter_on_first_address(1);
		CHECK(follows(0, "") && !sends_from(1, 1));
		CHECK(vport_has(1, "{'ips': ['10.77.0.7'], 'shared_ips': []}"));
		leave_platform();
	}
}

static void test_conflicts(void)
{
	TEST("a copied MAC means quarantine on any host, and a copied address is left out")
	{
		begin_platform(PROXMOX);
		configure(1, 0, 1, 1);
		configure(2, 0, 1, 2);
		configure(3, 1, 1, 3);
		configure(4, 0, 4, 2);
		start_guest(2);
		CHECK(follows(0, "guest 102: guest 101 has its MAC * its vport does without"));
		CHECK(follows(1, "belongs to vport 102 of host h0"));
		CHECK(*quarantine_of(1) && !*quarantine_of(2) && *quarantine_of(3) &&
		      !*quarantine_of(4));
		CHECK(vport_has(3, "{'macs': []}") && vport_has(4, "{'ips': []}"));
		configure(1, 0, 5, 1);
		CHECK(follows(0, "") && !*quarantine_of(1));
		put_file("firewall/104.fw",
			 "[OPTIONS]\nenable: 1\n[IPSET ipfilter-net0]\n10.77.0.1\n");
		CHECK(follows(0, "guest 104: ip 10.77.0.1 belongs to vport 101"));
		CHECK(vport_has(1, "{'ips': ['10.77.0.1']}") &&
		      vport_has(4, "{'shared_ips': ['fe80::ff:fe00:7704']}"));
		leave_platform();
	}
	TEST("an operator's vport stays until --take-ownership; a new MAC ends monitor mode")
	{
		begin_platform(PROXMOX);
		settings = "rules=none";
		on(0);
		CHECK(does(text("vport add own --dev tap101i0 --mode monitor --mac " MAC, 1)));
		configure(1, 0, 1, 1);
		CHECK(follows(0, "an operator's vport, own, has its MAC") && !vport_of(1));
		CHECK(follower_ends(0, "--once --take-ownership", 0, "") && follows(0, ""));
		CHECK(vport_has(1, "{'name': '101', 'mode': 'monitor'}"));
		configure(1, 0, 2, 1);
		CHECK(follows(0, "") && vport_has(1, "{'mode': ''}"));
		leave_platform();
	}
	TEST("what an operator has added outlasts --take-ownership, and a later NIC gets the tags "
	     "and "
	     "the mode")
	{
		static const char smbios[] = "smbios1: uuid=5d1b7c02-3f41-4c6e-9a57-00000000000";
		const char *one_nic = text("%s1\nnet0: virtio=" MAC ",bridge=br0\n", smbios, 1);

		begin_platform(PROXMOX);
		settings = "rules=none";
		on(0);
		CHECK(does(text("vport add 101 --dev tap101i0 --tag env=test --ip 10.77.0.99 "
				"--network blue --mode monitor --mac " MAC,
				1)));
		put_file(pve_path(1, 0), one_nic);
		CHECK(soon_shows("--local -j vport show 101", "{'held': false}"));
		CHECK(follower_ends(0, "--once --take-ownership", 0, ""));
		CHECK(does("vport set 101 --tag env=lab"));
		put_file(pve_path(1, 0),
			 text("%snet1: virtio=" MAC ",bridge=br0\ntags: env-prod\n", one_nic, 3));
		CHECK(follows(0, ""));
		CHECK(vport_has(
			1,
			"{'tags': {'env': 'lab'}, 'ips': ['10.77.0.99'], 'networks': ['blue']}"));
		CHECK(shows("-j vport show 101:1",
			    "{'tags': {'env': 'lab'}, 'mode': 'monitor', 'ips': []}"));
		put_file(pve_path(1, 0),
			 text("%s2\nnet0: virtio=" MAC ",bridge=br0\ntags: env-prod\n", smbios, 2));
		CHECK(follows(0, ""));
		CHECK(vport_has(1, "{'tags': {'env': 'prod'}, 'ips': [], 'networks': []}"));
		leave_platform();
	}
	TEST("a vport outlasts its configuration while it runs, and a quarantine always")
	{
		begin_platform(PROXMOX);
		settings = "rules=none";
		configure(1, 0, 1, 1);
		configure(2, 0, 2, 2);
		start_guest(1);
		CHECK(follows(0, "") && does("quarantine 102"));
		put_file(pve_path(1, 0), NULL);
		put_file(pve_path(2, 0), text("net1: virtio=" MAC ",bridge=br0\n", 3));
		CHECK(follows(0, "") && json_array_size(vports) == 2);
		CHECK(shows("-j vport show 102:1", "{'tags': {'dfw-quarantine': 'yes'}}"));
		put_file(pve_path(2, 0), NULL);
		CHECK(follows(0, "") && json_array_size(vports) == 1);
		CHECK(shows("unquarantine 102", "VM 102: released"));
		leave_platform();
	}
	TEST("on a full host, running guests displace stopped ones, and then get a quarantine")
	{
		begin_platform(PROXMOX);
		settings = "max-nics=2";
		for (int n = 1; n <= GUESTS; n++)
			configure(n, 0, n, n);
		CHECK(follows(0, "no vport yet") && json_array_size(vports) == 1);
		for (int n = 2; n <= GUESTS; n++)
			start_guest(n);
		CHECK(follows(0, "takes no more") && !vport_of(1) && json_array_size(vports) == 3);
		CHECK(!*quarantine_of(2) && !*quarantine_of(3) && *quarantine_of(4));
		leave_platform();
	}
}

static void make_too_long(const char *name)
{
	put_file(name, "");
	CHECK(truncate(text("%s/%s", root, name), 5 << 20) == 0);
}

static void test_limits_and_setup(void)
{
	TEST("a file that is too long denies its guest, and a long ipfilter is named")
	{
		const char *filter = "[OPTIONS]\nenable: 1\n[IPSET ipfilter-net0]\n";

		begin_platform(PROXMOX);
		for (int n = 1; n <= 3; n++)
			create_guest(n, 0, "ant");
		start_guest(1);
		put_file("firewall/102.fw", text("%s0.0.0.0/1\n", filter));
		for (int i = 0; i < 40; i++)
			filter = text("%s10.9.%d.1\n", filter, i);
		put_file("firewall/103.fw", filter);
		CHECK(follows(0, "begins at zero*only 32") && gets_syn(1, 7000));
		CHECK(json_array_size(json_object_get(vport_of(3), "shared_ips")) == 32);
		make_too_long("firewall/101.fw");
		make_too_long(pve_path(4, 0));
		make_too_long("nodes/h1/host.fw");
		CHECK(follows(0,
			      "h1: it cannot be read * 101.net0 is denied*104: it cannot be read"));
		CHECK(!gets_syn(1, 7000));
		make_too_long("firewall/cluster.fw");
		CHECK(follower_ends(0, "--once", 1, "cluster.fw is too long"));
		leave_platform();
	}
	TEST("after --setup a hook has its settings, and fails for a vport in quarantine")
	{
		begin_platform(PROXMOX);
		CHECK(follower_ends(0, "--setup --confirm 0", 0,
				    "dfw follows proxmox*Keep dfw-follow running"));
		create_guest(1, 0, "ant");
		settings = "folder=/nowhere";
		CHECK(follower_ends(0, "--guest 101", 0, ""));
		CHECK(converges());
		guests[1].invalid = true;
		write_guest(1);
		CHECK(follower_ends(0, "--guest 101", 1, "its vport is in quarantine"));
		leave_platform();
	}
	TEST("an operator's vport follows its guest to another host, and stays the operator's")
	{
		begin_platform(PROXMOX);
		settings = "rules=none";
		on(0);
		CHECK(does(text("vport add own --dev old0 --tag a=b --mac " MAC, 1)));
		configure(1, 1, 1, 1);
		CHECK(follows(1, "") && shows("-j vport list", "[{'host': 'h0'}]"));
		CHECK(follower_ends(1, "--guest 101", 0, ""));
		CHECK(soon_shows(
			"-j vport list",
			"[{'host': 'h1', 'dev': 'tap101i0', 'ips': [], 'tags': {'a': 'b'}}]"));
		CHECK(does("vport del own"));
		leave_platform();
	}
}

static bool parts_second_node(const char *one, const char *other)
{
	return streq(one, hosts[1].folder) != streq(other, hosts[1].folder);
}

/* Runs one of two guests with the same MAC and address. */
static bool takes_mac(int n, int other)
{
	stop_guest(other);
	start_guest(n);
	return follows(guests[n].node, "") && !*quarantine_of(n) &&
	       follows(guests[other].node, "") && *quarantine_of(other) &&
	       follows(guests[n].node, "") &&
	       vport_has(n, text("{'macs': ['" MAC "'], 'ips': ['10.77.0.1']}", 1));
}

static void test_duplicates(void)
{
	TEST("of two hosts that have made the same vport, the one with the guest or the first "
	     "keeps it")
	{
		begin_platform(LIBVIRT);
		world_parts = parts_second_node;
		for (int node = 0; node < NODES; node++) {
			create_guest(1, node, "ant");
			create_guest(2, node, "bee");
			CHECK(follows(node, ""));
		}
		start_guest(2);
		guests[1].node = 0;
		world_parts = NULL;
		for (int node = 0; node < NODES; node++)
			start_follower(node);
		CHECK(converges());
		for (int node = 0; node < NODES; node++)
			stop_follower(node);
		leave_platform();
	}
	TEST("an unplugged NIC's address goes to no other NIC, also on the guest's next host")
	{
		static const char domain[] =
			"<domain><name>ant</name><uuid>101</uuid><metadata><vport xmlns='urn:dfw' "
			"ip='10.77.0.9'/></metadata><devices>%s<interface type='bridge'>"
			"<mac address='" MAC
			"'/><target dev='tap101i0'/></interface></devices></domain>";
		const char *first =
			text("<interface type='bridge'><mac address='" MAC "'/></interface>", 9);

		begin_platform(LIBVIRT);
		put_file("h0/qemu/101.xml", text(domain, first, 1));
		start_guest(1);
		CHECK(follows(0, "") && shows("-j vport show ant", "{'ips':['10.77.0.9']}"));
		put_file("h0/qemu/101.xml", text(domain, "", 1));
		CHECK(follows(0, "unplugged NIC"));
		stop_guest(1);
		guests[1].node = 1;
		put_file("h0/qemu/101.xml", NULL);
		put_file("h1/qemu/101.xml", text(domain, "", 1));
		start_guest(1);
		poll(NULL, 0, 2000);
		CHECK(follows(1, "unplugged NIC"));
		CHECK(soon_shows("-j vport list", "[{'host':'h1','ips':[]}]"));
		leave_platform();
	}
	TEST("among hosts, a guest that starts takes the MAC from a stopped one")
	{
		begin_platform(PROXMOX);
		settings = "rules=none";
		configure(1, 0, 1, 1);
		configure(2, 1, 1, 2);
		CHECK(follows(0, "") && !*quarantine_of(1));
		start_guest(2);
		CHECK(follows(1, "") && follows(0, "belongs to vport 102 of host h1"));
		CHECK(*quarantine_of(1) && vport_has(2, "{'attached': true}") &&
		      !*quarantine_of(2));
		leave_platform();
	}
	TEST("two running guests can swap their MACs")
	{
		begin_platform(PROXMOX);
		settings = "rules=none";
		for (int n = 1; n <= 2; n++) {
			configure(n, 0, n, n);
			start_guest(n);
		}
		CHECK(follows(0, ""));
		configure(1, 0, 2, 2);
		configure(2, 0, 1, 1);
		CHECK(follows(0, "") && follows(0, "") && !*quarantine_of(1) && !*quarantine_of(2));
		leave_platform();
	}
	TEST("a restored guest gets the MAC and address of its stopped original, and gives them "
	     "back")
	{
		for (int node = 0; node < NODES; node++) {
			begin_platform(PROXMOX);
			settings = "rules=none";
			configure(1, 0, 1, 1);
			CHECK(follows(0, ""));
			configure(2, node, 1, 1);
			CHECK(follows(node, "") && *quarantine_of(2));
			CHECK(takes_mac(2, 1) && takes_mac(1, 2));
			leave_platform();
		}
	}
	TEST("an operator's vport with a guest's MAC on another device does not leave that guest "
	     "open")
	{
		begin_platform(PROXMOX);
		on(0);
		CHECK(does(text("vport add own --dev tap2 --mac " MAC, 1)));
		configure(1, 0, 1, 1);
		CHECK(follows(0, "its vport is in quarantine") && does("vport del 101"));
		start_guest(1);
		CHECK(follows(0, "its vport is in quarantine") && !gets_syn(1, 7000));
		CHECK(does("vport del own") && follows(0, "") && gets_syn(1, 7000));
		leave_platform();
	}
}

static void test_hooks_and_moves(void)
{
	TEST("a hook makes only its guest's vport, and keeps what the platform leaves empty")
	{
		begin_platform(PROXMOX);
		configure(1, 0, 1, 1);
		configure(2, 0, 2, 2);
		CHECK(follower_ends(0, "--guest 101", 1, "lacks the follower's tiers"));
		settings = "rules=none";
		CHECK(follower_ends(0, "--guest 109", 1, "no configuration of 109"));
		CHECK(follower_ends(0, "--guest 101", 0, "") && does("vport set 101 --vlan 7"));
		configure(1, 0, 1, 9);
		CHECK(follower_ends(0, "--guest 101", 0, ""));
		CHECK(shows("-j vport list", "[{'vlans': [7], 'ips': ['10.77.0.9']}]"));
		leave_platform();
	}
	TEST("a tap on another node prepares a migration, which ends if that tap goes")
	{
		uint32_t tap;

		begin_platform(PROXMOX);
		create_guest(1, 0, "ant");
		start_guest(1);
		CHECK(follows(0, "") && converges());
		start_follower(1);
		tap = kernel_add_device("tap101i0");
		CHECK(soon_shows("-j --local vport list", "[{'name': 'ant', 'held': true}]"));
		poll(NULL, 0, 3000);
		kernel_remove_device(tap);
		CHECK(converges());
		stop_follower(1);
		leave_platform();
	}
	TEST("wrong settings, and a node without quorum, are refused")
	{
		static const char *const cases[][2] = {{"rules=some", "give all"},
						       {"max-nics=0", "give a number"},
						       {"folder=/*", "odd name"},
						       {"node=h9", "is not there"},
						       {"", "no quorum"}};

		begin_platform(PROXMOX);
		put_file(".members", "{\"cluster\": {\"quorate\": 0}}");
		settings = "colour=red";
		CHECK(follower_ends(0, "--once", 2, "the keys are"));
		CHECK(follower_ends(0, "--once --leave", 2, "usage"));
		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			settings = cases[i][0];
			CHECK(follower_ends(0, "--once", 1, cases[i][1]));
		}
	}
}

static void move_stopped_guest(int n)
{
	move_configuration(n);
	start_guest(n);
	CHECK(converges());
	stop_guest(n);
	CHECK(converges());
}

static void test_operators_settings(void)
{
	TEST("a quarantine also holds for a guest's new NIC on another host")
	{
		begin_platform(PROXMOX);
		settings = "rules=none";
		configure(1, 0, 1, 1);
		CHECK(follows(0, "") && does("quarantine 101"));
		put_file(pve_path(1, 0), NULL);
		put_file(pve_path(1, 1), text("net1: virtio=" MAC ",bridge=br0\n", 3));
		CHECK(follows(1, ""));
		CHECK(shows("-j vport show 101:1", "{'tags': {'dfw-quarantine': 'yes'}}"));
		on(0);
		CHECK(does("unquarantine 101"));
		leave_platform();
	}
	TEST("a hook keeps the operator's fields for the same MAC, and for no other")
	{
		begin_platform(PROXMOX);
		settings = "rules=none";
		put_file(pve_path(1, 0), text("net0: virtio=" MAC ",bridge=br0\n", 1));
		CHECK(follower_ends(0, "--guest 101", 0, ""));
		CHECK(soon_shows("--local -j vport show 101", "{'held': false}"));
		CHECK(does("vport set 101 --ip 10.77.0.1 --network n --tag a=b --share s"));
		CHECK(follower_ends(0, "--guest 101", 0, ""));
		CHECK(shows("-j vport show 101", "{'ips': ['10.77.0.1'], 'networks': ['n'], "
						 "'tags': {'a': 'b'}, 'share': 's'}"));
		put_file(pve_path(1, 0), text("net0: virtio=" MAC ",bridge=br0\n", 2));
		CHECK(follower_ends(0, "--guest 101", 0, ""));
		CHECK(shows("-j vport show 101", "{'ips': [], 'networks': [], 'share': ''}"));
		leave_platform();
	}
	TEST("two values of a key both count, until one of the tags is registered")
	{
		begin_platform(PROXMOX);
		create_guest(1, 0, "ant");
		guests[1].app = "web;app-x";
		write_guest(1);
		guests[1].app = "web";
		CHECK(follows(0, "") && !*quarantine_of(1));
		CHECK(shows("-j vport show ant", "{'tags': {'app': 'web;x'}}"));
		start_follower(0);
		poll(NULL, 0, 2000);
		put_file("datacenter.cfg", "registered-tags: app-web;port-7000\n");
		CHECK(converges());
		dfwctl("policy lint");
		CHECK(strstr(printed, "tag port=7001, which") && !strstr(printed, "port=7000"));
		CHECK(!strstr(printed, FOLLOWED_FOLDER));
		stop_follower(0);
		leave_platform();
	}
	TEST("a guest that is renamed on another node returns with its mode and its quarantine")
	{
		begin_platform(PROXMOX);
		create_guest(1, 0, "ant");
		CHECK(follows(0, ""));
		for (int node = 0; node < NODES; node++)
			start_follower(node);
		move_stopped_guest(1);
		guests[1].name = "bee";
		write_guest(1);
		CHECK(converges());
		on(1);
		CHECK(does("vport set bee --mode enforce --vlan 77") && does("quarantine bee"));
		guests[1].enforced = guests[1].isolated = true;
		CHECK(converges());
		move_stopped_guest(1);
		for (int node = 0; node < NODES; node++)
			stop_follower(node);
		on(0);
		CHECK(does("unquarantine bee"));
		leave_platform();
	}
}

/* Has `--print` shown a guard for devices whose names begin with `ports`? */
static bool prints_guard(const char *bridge, const char *ports)
{
	_cleanup_json_ json_t *all = json_within(printed);
	_cleanup_free_ char *dump = json_dumps(all, JSON_COMPACT | JSON_SORT_KEYS);

	return dump && strstr(dump, text("\"bridge\":\"%s\",\"ports\":\"%s", bridge, ports));
}

static void test_command_line(void)
{
	TEST("libvirt's taps are guarded outside bridges only if a domain routes them")
	{
		static const char *const types[] = {"bridge", "ethernet"};

		begin_platform(LIBVIRT);
		for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
			const bool routed = streq(types[i], "ethernet");

			put_file("h0/qemu/a.xml",
				 text("<domain><name>a</name><uuid>101</uuid><devices>"
				      "<interface type='%s'><mac address='" MAC "'/></interface>"
				      "<interface type='%s'><mac address='" MAC "'/>"
				      "<target dev='chosen0'/></interface></devices></domain>",
				      types[i], 1, types[i], 2));
			CHECK(follower_ends(0, "--print", 0, ""));
			CHECK(prints_guard("*", "vnet") && prints_guard("", "vnet") == routed);
			CHECK(prints_guard("*", "chosen0") &&
			      prints_guard("", "chosen0") == routed);
		}
	}
	TEST("the command line is checked, and libvirt's setup names unreadable domains")
	{
		begin_platform(LIBVIRT);
		CHECK(follower_ends(0, "--help", 0, "usage*libvirt*etc run"));
		CHECK(follower_ends(0, "--version", 0, "dfw-follow"));
		CHECK(follower_ends(0, "--leave --guest 1", 2, "usage"));
		CHECK(follower_ends(0, "xen", 2, "no platform"));
		CHECK(follower_ends(0, "libvirt", 2, "KEY=VALUE"));
		settings = "run=/*";
		CHECK(follower_ends(0, "--print", 1, "odd name"));
		settings = "etc=/nowhere";
		CHECK(follower_ends(0, "--print", 1, "/nowhere/qemu"));
		settings = "";
		put_file("h0/qemu/a.xml", "<domain");
		put_file("run/qemu/b.xml", "<other/>");
		CHECK(follower_ends(0, "--setup", 0, "dfw follows libvirt"));
		CHECK(has_words(printed, "a: it cannot be read*b: it cannot be read"));
		leave_platform();
	}
}

/* ---- libvirt's hook -------------------------------------------------------------------------- */

#define MAIN_HOOK     "h0/hooks/qemu"
#define OWN_HOOK      "h0/hooks/qemu.d/dfw"
#define OTHER_PROGRAM "#!/bin/sh\nlogger -n dfw1.example.org\n"
#define OLD_WRAPPER                                                         \
	"#!/bin/sh\n# Runs dfw's hook, unless dfw has been uninstalled.\n"  \
	"export DFW_HOOK_STRICT=yes\nhook='/usr/share/dfw/hooks/libvirt'\n" \
	"[ ! -e \"$hook\" ] || exec /usr/bin/python3 \"$hook\" \"$@\"\n"

/* dfw-follow looks for the hooks near its own file. */
static const char *own_file = "selftests/dfw-follow";

ssize_t readlink(const char *path, char *target, size_t capacity)
{
	if (!streq(path, "/proc/self/exe"))
		return readlinkat(AT_FDCWD, path, target, capacity);
	return snprintf(target, capacity, "%s", own_file);
}

static void put_hook(const char *name, const char *content)
{
	put_file(name, content);
	CHECK(chmod(text("%s/%s", root, name), 0755) == 0);
}

/* Whether the hook is an executable file, and no link, with these words. */
static bool hook_has(const char *name, const char *words)
{
	const char *path = text("%s/%s", root, name);
	struct stat status;

	if (lstat(path, &status) < 0 || status.st_mode != (S_IFREG | 0755))
		return false;
	read_printed(path);
	return strstr(printed, words);
}

static void check_link_is_replaced(const char *name, const char *other_name)
{
	_cleanup_free_ char *script = must_have(realpath("contrib/hooks/libvirt", NULL));

	put_file(name, NULL);
	put_file(other_name, NULL);
	CHECK(symlink(script, text("%s/%s", root, name)) == 0);
	CHECK(follower_ends(0, "--check", 0, text("%s is a link*AppArmor", name)));
	CHECK(follower_ends(0, "--setup", 0, "was a link"));
	CHECK(hook_has(name, script) && !directory_has(root, other_name));
	CHECK(follower_ends(0, "--check", 0, "none"));
	CHECK(follower_ends(0, "--leave", 0, "") && hook_has(name, script));
}

static void set_selinux(const char *enforces)
{
	on(0);
	CHECK(directory_make("/sys/fs/selinux", 0755) == 0);
	CHECK(writes("/sys/fs/selinux/enforce", enforces));
}

static bool soon_warns_of_hook(const char *command, bool wanted)
{
	PATIENTLY () {
		dfwctl(command);
		if (has_words(printed, "SELinux forbids*" OWN_HOOK) == wanted)
			return true;
	}
	return or_show(false, command);
}

static const char *denial(time_t age, const char *program)
{
	return text("type=AVC msg=audit(%lld.123:7): avc:  denied  { read } for comm=\"%s\"\n",
		    (long long)(time(NULL) - age), program);
}

static void check_doctor_on_selinux(void)
{
	on(0);
	CHECK(directory_make("/etc/libvirt", 0755) == 0);
	CHECK(directory_make("/var/log/audit", 0755) == 0);
	CHECK(writes("/var/log/audit/audit.log",
		     text("%s%s%s", denial(7200, "dfwd"), denial(9, "dfwctl"), denial(5, "sshd"))));
	dfwctl("doctor");
	CHECK(has_words(printed, "lacks the policy module dfw"));
	CHECK(has_words(printed, "last hour: 1.*dfwctl"));

	on(0);
	CHECK(directory_make("/sys/fs/selinux/booleans", 0755) == 0);
	CHECK(writes("/sys/fs/selinux/booleans/virt_use_dfw", "1 1"));
	CHECK(writes("/var/log/audit/audit.log", denial(5, "sshd")));
	dfwctl("doctor");
	CHECK(!has_words(printed, "SELinux"));
	on(0);
}

static void test_libvirt_hook(void)
{
	begin_platform(LIBVIRT);
	TEST("libvirt's setup adds its hook beside another program's, and the undo removes it")
	{
		put_hook(MAIN_HOOK, OTHER_PROGRAM);
		CHECK(follower_ends(0, "--setup", 0, OWN_HOOK "*restart libvirtd"));
		CHECK(hook_has(OWN_HOOK, "contrib/hooks/libvirt"));
		CHECK(follower_ends(0, "--setup", 0, "already"));
		CHECK(follower_ends(0, "--undo", 0, "") && !directory_has(root, OWN_HOOK));
		CHECK(hook_has(MAIN_HOOK, OTHER_PROGRAM));
	}
	TEST("a hook from before the setup outlasts the undo")
	{
		CHECK(follower_ends(0, "--hook", 0, OWN_HOOK));
		CHECK(follower_ends(0, "--setup", 0, "already") &&
		      follower_ends(0, "--undo", 0, ""));
		CHECK(hook_has(OWN_HOOK, "contrib/hooks/libvirt"));
	}
	TEST("another program's file of the hook's name is neither replaced nor removed")
	{
		put_hook(OWN_HOOK, OTHER_PROGRAM);
		CHECK(follower_ends(0, "--setup", 1, "rename or remove"));
		CHECK(follower_ends(0, "--undo", 0, "") && hook_has(OWN_HOOK, OTHER_PROGRAM));
	}
	TEST("a link in either place is reported, and replaced without a second hook")
	{
		check_link_is_replaced(MAIN_HOOK, OWN_HOOK);
		check_link_is_replaced(OWN_HOOK, MAIN_HOOK);
	}
	TEST("the wrapper of 0.7 is renewed, and keeps the operator's additions")
	{
		put_hook(OWN_HOOK, OLD_WRAPPER);
		CHECK(follower_ends(0, "--hook", 0, "already"));
		CHECK(hook_has(OWN_HOOK, "exit 0") && hook_has(OWN_HOOK, "DFW_HOOK_STRICT"));
		CHECK(!hook_has(OWN_HOOK, "python3"));
	}
	TEST("under SELinux without the module, the hook is refused, and the setup does without it")
	{
		put_file(OWN_HOOK, NULL);
		set_selinux("1");
		CHECK(follower_ends(0, "--hook", 1, "module dfw cannot be loaded"));
		CHECK(follower_ends(0, "--setup", 0, "Warning*module dfw cannot be loaded"));
		CHECK(!directory_has(root, OWN_HOOK));
	}
	TEST("status names a hook without its label once SELinux enforces")
	{
		set_selinux("0");
		put_hook(OWN_HOOK, OLD_WRAPPER);
		start_follower(0);
		CHECK(soon_warns_of_hook("status", false));
		set_selinux("1");
		CHECK(soon_warns_of_hook("status", true));
		CHECK(soon_warns_of_hook("doctor", true));
		put_file(OWN_HOOK, NULL);
		CHECK(soon_warns_of_hook("status", false));
		stop_follower(0);
	}
	TEST("doctor names a missing module, and the recent denials that concern dfw")
	{
		check_doctor_on_selinux();
		CHECK(unlink("/sys/fs/selinux/enforce") == 0);
	}
	TEST("a hook that could not run is not installed")
	{
		own_file = "/nowhere/dfw-follow";
		put_file(OWN_HOOK, NULL);
		CHECK(follower_ends(0, "--hook", 1, "missing"));
		CHECK(follower_ends(0, "--setup", 0, "Warning*missing"));
		CHECK(!directory_has(root, OWN_HOOK));
	}
	leave_platform();
}

/* ---- The readers ----------------------------------------------------------------------------- */

static void write_sdn(void)
{
	if (coin())
		put_file("sdn/.running-config",
			 "{\"vnets\": {\"ids\": {\"v1\": {\"zone\": \"z1\"}, \"v2\": {}}}, "
			 "\"subnets\": {\"ids\": {\"odd\": {}, \"z1-10.5.0.0-24\": {\"vnet\": "
			 "\"v1\", \"dhcp-range\": "
			 "[\"start-address=10.5.0.64,end-address=10.5.0.127\"]}}}}");
	else
		put_file("sdn/vnets.cfg", "vnet: v1\n\tzone z1\n");
	put_file("sdn/subnets.cfg",
		 "subnet: z1-10.5.0.0-24\n\tvnet v1\n\tgateway 10.5.0.1\n"
		 "\tdhcp-range start-address=10.5.0.64,end-address=10.5.0.127\n");
	put_file("sdn/pve-ipam-state.json",
		 "{\"zones\": {\"z1\": {\"subnets\": {\"10.5.0.0/24\": {\"ips\": {\"10.5.0.1\": {},"
		 "\"10.5.0.7\": {\"mac\": \"02:00:00:00:77:02\", \"vmid\": \"101\"}}}}}}}");
}

static bool reads_pve_guest(void)
{
	const bool container = coin(), filtered = world_below(4), macfilter = coin(), radv = coin();
	const bool dhcp = coin(), ipfilter = coin(), vnet = coin(), limited = coin(),
		   tagged = coin();
	const bool trunk = coin(), in_ipam = coin(), named = coin(), template = !world_below(8);
	const bool guarded = filtered && ipfilter;
	const int nic = (int)world_below(3), mac = in_ipam ? 2 : 1;
	const char *profile = text("pve%s%s%s%s", when(!macfilter, "-anymac"), when(radv, "-radv"),
				   when(!dhcp, "-nodhcp"), when(ipfilter, "-ipfilter"));
	const char *wanted_profile = filtered ? profile : "pve-open";
	const char *mac_option = container ? "hwaddr" : "virtio";
	const char *bridge = vnet ? "v1" : "vmbr0";
	const char *vport =
		text("{'name': '%s%s', 'id': '101.net%d', 'place': 'defined', 'dev': '%s101i%d', "
		     "'macs': ['" MAC "'], 'ips': [%s%s], 'shared_ips': [%s], 'networks': [%s], "
		     "'vlans': [%s], 'profile': '%s', 'limited': %s, "
		     "'tags': {'a': 'b-c', 'a-b-c': 'yes', 'd': 'yes'}}",
		     named ? "a_b" : "101", when(nic, text(":%d", nic)), nic,
		     container ? "veth" : "tap", nic, mac, when(!guarded, "'10.1.0.1', 'fd00::1'"),
		     when(!guarded && in_ipam, ", '10.5.0.7'"),
		     when(guarded, text("'10.1.0.0/24', 'fd00::1', 'fe80::ff:fe00:770%d'%s", mac,
					when(container, ", '10.1.0.1'"))),
		     when(vnet, "'default/z1:v1'"),
		     trunk ? "'5', '7-9'" : when(!filtered && !tagged, "'1-4094'"), wanted_profile,
		     limited ? "true" : "false");

	begin_platform(PROXMOX);
	write_sdn();
	put_file(text("nodes/h0/%s/101.conf", container ? "lxc" : "qemu-server"),
		 text("%s: %s\ntemplate: %d\ntags: a-b-c;dfw-evil;d;a\nnet%d: %s=" MAC
		      ",bridge=%s,firewall=%d%s%s%s%sip=10.1.0.1/24,ip6=FD00:0::1/64\n",
		      container ? "hostname" : "name", when(named, "a.b"), template, nic,
		      mac_option, mac, bridge, filtered, when(limited, ",rate=0.5"),
		      when(tagged, ",tag=3"), when(trunk, ",trunks=5;7-9"),
		      container ? "," : text("\nipconfig%d: ", nic)));
	put_file("firewall/101.fw",
		 text("[OPTIONS]\nenable: 1\nmacfilter: %d\nradv: %d\ndhcp: %d\n[IPSET %s-net%d]\n"
		      "10.1.0.0/24\nfd00::1\n224.0.0.5\n127.0.0.1\n"
		      "[RULES]\nIN REJECT -source +sdn/v1-dhcp\nIN ACCEPT -p icmp -icmp-type "
		      "0\nodd\n",
		      macfilter, radv, dhcp, ipfilter ? "ipfilter" : "other", nic));
	return follower_ends(0, "--print", 0,
			     text("{'guest 101': {'guest': '101', 'vports': [%s]}}",
				  when(!template, vport))) &&
	       CHECK(!strstr(printed, "evil")) &&
	       CHECK(has_words(printed, "10.5.0.64") == (filtered && !template));
}

static bool reads_pve_node(void)
{
	const bool nftables = coin(), multicast = coin(), by_name = coin(), forwards = coin();
	const char *forward = when(forwards, "FORWARD DROP -p tcp -dport 4711\n");

	begin_platform(PROXMOX);
	write_sdn();
	put_file(".members", "{\"nodelist\": {\"h1\": {\"ip\": \"198.51.100.9\"}}}");
	put_file("corosync.conf",
		 text("node {\n name: h0\n ring0_addr: 198.51.100.1\n}\nnode {\n name: h1\n"
		      " ring0_addr: %s\n ring1_addr: 203.0.113.1\n}\ntotem {\n transport: %s\n}\n",
		      by_name ? "h1" : "198.51.100.5", multicast ? "udp" : "knet"));
	put_file("nodes/h0/host.fw",
		 text("[OPTIONS]\nnftables: %d\n[RULES]\nIN ACCEPT -i eth7 -p tcp -dport 4712\n%s",
		      nftables, forward));
	put_file("sdn/firewall/v1.fw",
		 text("[OPTIONS]\nenable: %d\n[RULES]\n%s", forwards, forward));
	return follower_ends(0, "--print", 0, "node h0*h0.eth7.in*4712") &&
	       CHECK(has_words(printed, "198.51.100.9") == by_name) &&
	       CHECK(has_words(printed, "198.51.100.5") == !by_name) &&
	       CHECK(!has_words(printed, "203.0.113.1")) &&
	       CHECK(has_words(printed, "5405-5412") == nftables) &&
	       CHECK(has_words(printed, "link v1*unrouted*10.5.0.0/24") == nftables) &&
	       CHECK(has_words(printed, "router h0*4711*vnet v1*4711") == (nftables && forwards)) &&
	       CHECK(has_words(printed, "v1.fw: has no effect") == (!nftables && forwards));
}

static bool reads_domain(void)
{
	const bool runs = coin(), arrives = runs && coin(), own = coin(), nat = coin(),
		   trunk = coin();
	const bool limited = coin(), hostdev = !world_below(6), exempt = !world_below(6),
		   twice = coin();
	const char *interface = text(
		"<interface type='%s'><mac address='52:54:00:00:00:0a'/><source %s/>%s<vlan>"
		"<tag id='4' nativeMode='untagged'/>%s</vlan><filterref><parameter name='MAC' "
		"value='x'/><parameter name='IP' value='10.1.0.1'/></filterref></interface>",
		hostdev ? "hostdev" : "network", ONE_OF("network='lan'", "bridge='virbr1'"),
		when(limited, "<bandwidth><outbound/></bandwidth>"), when(trunk, "<tag id='6'/>"));
	const char *domain = text(
		"<domain><name>a&amp;b</name><uuid>u</uuid><metadata><vport xmlns='urn:dfw' "
		"tag='k=v , bare' "
		"enforce='%s'>%s</vport></metadata><devices><disk/>%s%s</devices></domain>",
		exempt ? "no" : "yes",
		when(own,
		     "<nic mac='52:54:00:00:00:0A' ip='10.2.0.1/24' profile='p' network='n'/>"),
		interface, when(twice, interface));
	const char *wanted = text(
		"{'name': 'a_b', 'id': 'u/52:54:00:00:00:0a', 'ips': ['10.%d.0.1'], 'profile': "
		"'%s', "
		"'networks': [%s], 'vlans': [%s], 'limited': %s, 'tags': {'k': 'v', 'bare': ''}}%s",
		own ? 2 : 1, own ? "p" : "default", own ? "'n'" : when(nat, "'local/virbr1'"),
		when(trunk, "'6'"), limited ? "true" : "false",
		when(twice, ", {'name': 'a_b:1', 'id': 'u/52:54:00:00:00:0a/1'}"));
	const bool has_vports = !hostdev && !exempt;

	begin_platform(LIBVIRT);
	put_file("h0/qemu/networks/lan.xml",
		 text("<network><name>lan</name><bridge name='virbr1'/>%s</network>",
		      nat ? ONE_OF("", "<forward/>") : "<forward mode='route'/>"));
	put_file("h0/qemu/d.xml", runs ? ONE_OF(domain, NULL, "<broken") : domain);
	if (runs)
		put_file("run/qemu/d.xml",
			 text("<domstatus>%s%s</domstatus>",
			      when(arrives, "<job async='migration in'/>"), domain));
	return follower_ends(
		       0, "--print", 0,
		       text("{'d': {'guest': 'u', 'vports': [%s]}}", when(has_vports, wanted))) &&
	       CHECK(has_words(printed, "\"place\"") == (has_vports && !arrives)) &&
	       CHECK(has_words(printed, "cannot filter") == (hostdev && !exempt));
}

static void repeat(int times, bool (*holds)(void))
{
	while (times-- > 0 && CHECK(holds()))
		directory_remove(root);
}

int main(void)
{
	operators = NODES;
	if (!say(make_cluster()) || !enforces(base_policy))
		host_fail("no cluster");
	world_is_sleepy = true;
	TEST("random files of Proxmox VE's guests are read as the twin reads them")
	{
		repeat(check_quickly() ? 12 : 40, reads_pve_guest);
	}
	TEST("so are those of its nodes and VNets")
	{
		repeat(check_quickly() ? 6 : 12, reads_pve_node);
	}
	TEST("so are random domains of libvirt")
	{
		repeat(60, reads_domain);
	}
	TEST("vports and verdicts follow a random history of libvirt")
	{
		play_history(LIBVIRT, check_quickly() ? 10 : 30);
	}
	test_zones();
	test_conflicts();
	test_address_claims();
	test_owners_changes();
	test_limits_and_setup();
	test_duplicates();
	test_hooks_and_moves();
	test_command_line();
	if (access(HOOK_SCRIPTS_PYTHON, X_OK) == 0)
		test_libvirt_hook();
	else
		puts("# libvirt's hook is not tested: python3 is missing");
	test_operators_settings();
	TEST("vports and verdicts follow a random history of Proxmox VE")
	{
		play_history(PROXMOX, check_quickly() ? 16 : 200);
	}
	return cluster_end();
}
