// SPDX-License-Identifier: GPL-2.0
/*
 * One random test for all followers, each beside a real dfwd. Guests, their devices and the uplink
 * come, change and go, and the platform tells of that at once or later. Meanwhile the follower
 * restarts, the platform is away, and dfwd is killed in the middle of its work.
 *
 * After each step, no guest gets a packet that its rules have denied ever since dfw was last in
 * sync, and the uplink is not blocked. After each series of steps, all verdicts are right. At the
 * end, the vports, guards and policy equal those of a fresh start.
 */
#include <dfw/cni.h>

#include "common/base/addr.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/follow/engine.h"
#include "follow/setup.h"
#include "selftests/support/simulated_http.h"

#define GUESTS	   4 /* the first one always runs */
#define ADDRESSES  (GUESTS + 1)
#define FIRST_PORT 7000
#define PORTS	   3

struct guest {
	unsigned int slot;   /* its number on the platform, which a later guest gets again */
	unsigned int serial; /* gives its id and its MAC; 0: it does not exist */
	unsigned int name;
	unsigned int address;
	unsigned int port; /* the only one that it may be called on */
	uint32_t ifindex;  /* 0: it is stopped */
	uint32_t pid;	   /* of a container */
	const char *dev;
	bool is_unreported;	/* a pod that has started without dfw-cni */
	unsigned int may_allow; /* a bit for each port that it has had since dfw was in sync */
};

static struct guest guests[GUESTS]; /* the truth */
static struct guest shown[GUESTS];  /* what the platform says */

static const struct platform {
	const struct follow_reader *reader;
	const char *(*device_name)(const struct guest *guest);
	/* Writes the guest's files, or adds an event. `before` is what the platform has said so
	 * far. */
	void (*publish)(const struct guest *guest, const struct guest *before);
	const char *(*answer)(const char *path); /* returns NULL for "not found" */
	enum engine_kind engine_kind;
} *platform;

static struct follow follow = FOLLOW_INIT;
static struct string_list events, story;
static bool is_away;
static uint32_t uplink;

static bool has_containers(void)
{
	return platform->answer == engine_answer;
}

static const char *mac_of(const struct guest *guest)
{
	/* Like Docker, the played engines derive the MAC from the address. */
	if (has_containers())
		return text("02:00:00:00:77:%02x", guest->address);
	return text("02:00:00:00:%02x:%02x", guest->serial >> 8, guest->serial & 255);
}

/* ---- Proxmox VE and libvirt ------------------------------------------------------------------ */

static void put_file(const char *name, bool exists, const char *content)
{
	const char *path = text("%s/platform/%s", host->folder, name);

	directory_make(text("%.*s", (int)(strrchr(path, '/') - path), path), 0700);
	if (exists)
		CHECK(writes(path, content));
	else
		unlink(path);
}

static const char *numbered_tap(const struct guest *guest)
{
	return text("tap10%ui0", guest->slot);
}

static void publish_vm(const struct guest *guest, const struct guest *before UNUSED)
{
	put_file(text("firewall/10%u.fw", guest->slot), guest->serial,
		 text("[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p tcp -dport %u\n", guest->port));
	put_file(text("nodes/here/qemu-server/10%u.conf", guest->slot), guest->serial,
		 text("name: g%u\ntags: n-%u\nipconfig0: ip=10.77.0.%u/24\n"
		      "net0: virtio=%s,bridge=br0,firewall=1\n",
		      guest->name, guest->name, guest->address, mac_of(guest)));
}

/* Without the suffix, dfwd would find the tap by a MAC that simulated devices do not have. */
static const char *numbered_vnet(const struct guest *guest)
{
	return text("vnet%ut", guest->slot);
}

static void publish_domain(const struct guest *guest, const struct guest *before UNUSED)
{
	put_file(text("qemu/%u.xml", guest->slot), guest->serial,
		 text("<domain><name>g%u</name><uuid>%u</uuid><metadata>"
		      "<vport xmlns='urn:dfw' tag='label:role=%u' ip='10.77.0.%u'/></metadata>"
		      "<devices><interface type='bridge'><mac address='%s'/><target dev='%s'/>"
		      "</interface></devices></domain>",
		      guest->name, guest->serial, guest->port, guest->address, mac_of(guest),
		      numbered_vnet(guest)));
}

/* ---- Kubernetes ------------------------------------------------------------------------------ */

/* Returns the descriptions of the platform's guests, separated by commas. */
static const char *list_guests(const char *(*describe)(const struct guest *guest))
{
	const char *list = describe(&shown[0]);

	for (size_t i = 1; i < GUESTS; i++)
		if (shown[i].serial)
			list = text("%s, %s", list, describe(&shown[i]));
	return list;
}

static const char *random_veth(const struct guest *guest UNUSED)
{
	return text("veth%08x", world_below(UINT32_MAX));
}

static const char *pod_json(const struct guest *guest)
{
	return text("{'metadata': {'namespace': 'x', 'name': 'g%u', 'uid': '%u', "
		    "'resourceVersion': '%zu', 'labels': {'port': '%u'}}, 'spec': {'nodeName': "
		    "'here'}}",
		    guest->slot, guest->serial, events.nr + 1, guest->port);
}

static void publish_pod(const struct guest *guest, const struct guest *before UNUSED)
{
	const char *type = guest->serial ? "MODIFIED" : "DELETED";

	strings_add(&arena, &events, text("{'type': '%s', 'object': %s}", type, pod_json(guest)));
}

static const char *answer_as_kubernetes(const char *path)
{
	const char *items = "{}";

	if (!strstr(path, "/v1/"))
		return NULL;
	if (strstr(path, "/pods?"))
		items = list_guests(pod_json);
	if (strstr(path, "/namespaces?"))
		items = "{'metadata': {'name': 'x'}}";
	if (strstr(path, "/networkpolicies?"))
		for (int port = FIRST_PORT; port < FIRST_PORT + PORTS; port++)
			items = text("%s, {'metadata': {'namespace': 'x', 'name': 'p%d'}, 'spec': "
				     "{'podSelector': {'matchLabels': {'port': '%d'}}, "
				     "'ingress': [{'ports': [{'port': %d}]}]}}",
				     items, port, port, port);
	return text("{'metadata': {'resourceVersion': '%zu'}, 'items': [%s]}", events.nr, items);
}

/* Reports the pod's NIC as dfw-cni does. Returns whether the pod may start. */
static bool cni_admits(const struct guest *guest)
{
	const char *request = with_quotes(
		text("{'container': 'c%u', 'interface': 'eth0', 'namespace': 'x', 'pod': 'g%u', "
		     "'uid': '%u', 'network': 'default', 'dev': '%s', 'ifindex': %u, "
		     "'ips': ['10.77.0.%u'], 'mac': '%s'}",
		     guest->ifindex, guest->slot, guest->serial, guest->dev, guest->ifindex,
		     guest->address, mac_of(guest)));
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_SEQPACKET, 0);
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char answer[DFW_CNI_BYTES] = "";

	snprintf(address.sun_path, sizeof(address.sun_path), DFW_CNI_SOCKET, host->instance);
	if (!follow.state || connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    send(fd, request, strlen(request), 0) < 0)
		return false;
	follow_round(&follow);
	return recv(fd, answer, sizeof(answer) - 1, MSG_DONTWAIT) > 0 && streq(answer, "{}");
}

/* ---- Incus, Docker and Podman ---------------------------------------------------------------- */

static const char *short_veth(const struct guest *guest)
{
	return text("%.11s", random_veth(guest));
}

static const char *numbered_veth(const struct guest *guest)
{
	return text("veth%u", guest->slot);
}

static void publish_container(const struct guest *guest, const struct guest *before)
{
	struct played_container *container = &engine.containers[guest->slot];

	if (before->serial && before->serial != guest->serial)
		engine_tells(container, "destroy", "deleted");
	*container = (struct played_container){.id = guest->serial,
					       .name = text("g%u", guest->name),
					       .role = text("%u", guest->port),
					       .ifindex = guest->ifindex,
					       .dev = guest->dev};
	if (guest->ifindex) {
		container->slot = (int)guest->address;
		container->pid = guest->pid;
	}
	if (guest->serial && guest->name != before->name)
		engine_tells(container, "rename", "renamed");
	if (guest->serial)
		engine_tells(container, "update", "updated");
	strings_extend(&arena, &events, &engine.events);
	engine.events.nr = 0;
}

long http_status(const struct http_call *call)
{
	return call->version ? 200 : 0;
}

/* ---- All platforms --------------------------------------------------------------------------- */

static const struct platform platforms[] = {
	{&proxmox_follower, numbered_tap, .publish = publish_vm},
	{&libvirt_follower, numbered_vnet, .publish = publish_domain},
	{&kubernetes_follower, random_veth, publish_pod, .answer = answer_as_kubernetes},
	{&incus_follower, random_veth, publish_container, engine_answer, .engine_kind = INCUS},
	{&docker_follower, short_veth, publish_container, engine_answer, .engine_kind = DOCKER},
	{&podman_follower, numbered_veth, publish_container, engine_answer, .engine_kind = PODMAN},
};

static bool has_pods(void)
{
	return platform->reader == &kubernetes_follower;
}

static void serve_call(struct http_call *call)
{
	const char *body;

	if (is_away) {
		finish(call, -ECONNREFUSED, 0, "");
	} else if (call->line) {
		/* An engine sends only the events that follow the subscription. */
		if (has_containers() && !call->version)
			call->version = events.nr;
		while (call->version < events.nr && (!has_pods() || strstr(call->path, "/pods?")))
			send_event(call, events.items[call->version++]);
	} else if ((body = platform->answer(call->path))) {
		finish(call, 0, 200, body);
	} else {
		finish(call, 0, 404, "{}");
	}
}

static void publish(const struct guest *guest)
{
	/* NOLINTNEXTLINE(bugprone-suspicious-memory-comparison): the padding is copied, too */
	if (memcmp(guest, &shown[guest->slot], sizeof(*guest)) == 0)
		return;
	platform->publish(guest, &shown[guest->slot]);
	memcpy(&shown[guest->slot], guest, sizeof(*guest));
}

static void stop_follower(void)
{
	const char *folder = text("%s/platform", host->folder);
	const struct string_entry settings[] = {
		{"cni", "none"},	   {"etc", folder},
		{"folder", folder},	   {"node", "here"},
		{"rules", "guests"},	   {"run", "/nonexistent"},
		{"server", "https://api"}, {"token", "/etc/dfw/token"}};

	cleanup_close(&follow.lock);
	follow_free(&follow);
	follow = (struct follow)FOLLOW_INIT;
	follow.instance = host->instance;
	follow.reader = platform->reader;
	for (size_t i = 0; i < ARRAY_SIZE(settings); i++)
		*list_push(&follow.arena, &follow.settings) = settings[i];
}

static void start_daemons(void)
{
	if (dfwd_gone())
		dfwd_start();
	if (!follow.state)
		CHECK(follow.reader->open(&follow, &follow.state) == 0);
}

/* ---- The judge ------------------------------------------------------------------------------- */

static bool gets_syn(const struct guest *guest, unsigned int port)
{
	const struct tcp_fields syn = new_syn((uint16_t)port);
	const struct side wire = host_side(0);
	struct side own = host_side((int)guest->address);
	struct frame frame;

	mac_parse(mac_of(guest), own.mac);
	frame = frame_ip(&wire, &own, false, IPPROTO_TCP);
	frame_tcp(&frame, &syn);
	frame_done(&frame);
	return kernel_lets_speak(guest->ifindex) && device_passes(guest->ifindex, true, &frame);
}

static unsigned int port_bit(unsigned int port)
{
	return 1U << (port - FIRST_PORT);
}

static void check_denials(void)
{
	CHECK(kernel_lets_speak(uplink));
	for (const struct guest *guest = guests; guest < guests + GUESTS; guest++)
		for (unsigned int port = FIRST_PORT; guest->ifindex && port < FIRST_PORT + PORTS;
		     port++)
			if (!(guest->may_allow & port_bit(port)) && !CHECK(!gets_syn(guest, port)))
				printf("# guest %u is open on port %u\n", guest->slot, port);
}

/* Kubernetes is left out, since its reader keeps asking for the resources that are not
 * installed. */
static bool awaits_answer(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(calls); i++)
		if (has_containers() && calls[i].path && !calls[i].line)
			return true;
	return false;
}

/* Lets dfwd and the follower work for a while. Returns whether the follower is in sync. */
static bool run_round(int ms)
{
	poll(NULL, 0, ms);
	for (int i = 0; i < 8 && awaits_answer() && world_below(4); i++)
		follow_round(&follow);
	return follow.state && follow_round(&follow) == 0;
}

/* Ends all outages, and waits until the follower has caught up. */
static void settle(void (*after_round)(void))
{
	int nr_good = 0;

	strings_add(&arena, &story, "all is well again");
	*host->calls_left = 0;
	is_away = false;
	for (size_t i = 0; i < GUESTS; i++)
		publish(&guests[i]);
	for (int round = 0; nr_good < 4 && check_state.ok && CHECK(round < 40); round++) {
		start_daemons();
		if (run_round(1000) && !awaits_answer())
			nr_good++;
		if (after_round)
			after_round();
	}
	for (struct guest *guest = guests; guest < guests + GUESTS; guest++) {
		if (!guest->serial)
			continue;
		guest->may_allow = port_bit(guest->port);
		if (guest->ifindex && !CHECK(gets_syn(guest, guest->port) == !guest->is_unreported))
			printf("# guest %u has the wrong verdict for its port\n", guest->slot);
	}
	check_denials();
}

/* Returns the vports by id, the guards and the policy. A running guest's vport keeps its name after
 * a rename, so names are left out. */
static const char *describe_state(void)
{
	static const char *const keys[] = {"dev",  "macs",    "ips",  "networks",
					   "tags", "profile", "state"};
	_cleanup_json_ json_t *state = json_object(), *vports = NULL, *status = NULL;
	_cleanup_free_ char *dump = NULL;
	json_t *vport;
	size_t i;

	CHECK(does("-j vport list"));
	vports = json_within(printed);
	json_array_foreach (vports, i, vport) {
		const char *id = json_text(json_object_get(vport, "tags"), FOLLOW_ID_TAG);

		for (size_t k = 0; k < ARRAY_SIZE(keys); k++)
			CHECK(json_object_set(state, text("%s %s", id, keys[k]),
					      json_object_get(vport, keys[k])) == 0);
	}
	dfwctl("-j status");
	status = json_within(printed);
	CHECK(json_object_set(state, "guards", json_object_get(status, "guards")) == 0);
	dump = json_dumps(state, JSON_SORT_KEYS);
	dfwctl(text("policy show --only-file " FOLLOWED_FOLDER "%s", platform->reader->name));
	return text("%zu vports: %s\n%s", json_array_size(vports), dump, printed);
}

/* ---- The steps ------------------------------------------------------------------------------- */

/* The simulated kernel blocks when a process has ten unread messages about devices, and a change
 * makes up to two. So dfwd and the follower get a turn before every fourth change. */
static void before_device_change(void)
{
	static unsigned int nr_changes;

	if (++nr_changes % 4 == 0)
		run_round(1100);
}

static void stop_guest(struct guest *guest)
{
	if (guest->ifindex) {
		before_device_change();
		kernel_remove_device(guest->ifindex);
	}
	guest->ifindex = 0;
	guest->dev = "";
	guest->is_unreported = false;
	follow.vports.stale = true; /* as the daemon's main loop does for each change of a device */
}

static void start_guest(struct guest *guest)
{
	before_device_change();
	guest->dev = platform->device_name(guest);
	guest->pid = ++engine.serial;
	if (platform->device_name == numbered_tap || platform->device_name == numbered_vnet)
		guest->ifindex = kernel_add_device(guest->dev);
	else
		guest->ifindex = kernel_add_veth(guest->dev, if_nametoindex("br0"), guest->pid);
	follow.vports.stale = true;
	if (!has_pods())
		return;
	guest->is_unreported = guest != guests && world_below(5) == 0;
	if (guest->is_unreported)
		return;
	if (cni_admits(guest))
		CHECK(kernel_lets_speak(guest->ifindex));
	else
		stop_guest(guest);
}

/* There are few addresses, so guests often get those that others have just had. */
static unsigned int free_address(void)
{
	for (;;) {
		const unsigned int address = 1 + world_below(ADDRESSES);
		bool is_taken = false;

		for (size_t i = 0; i < GUESTS; i++)
			is_taken |= guests[i].serial && guests[i].address == address;
		if (!is_taken)
			return address;
	}
}

static void choose_port(struct guest *guest)
{
	guest->port = FIRST_PORT + world_below(PORTS);
	guest->may_allow |= port_bit(guest->port);
}

static void create_guest(struct guest *guest)
{
	static unsigned int last_serial;

	stop_guest(guest);
	guest->address = free_address();
	guest->serial = ++last_serial;
	guest->name = guest->slot;
	guest->may_allow = 0;
	choose_port(guest);
}

static const char *change_guest(struct guest *guest)
{
	if (!guest->serial) {
		create_guest(guest);
		return "is created";
	}
	if (!guest->ifindex && world_below(2)) {
		start_guest(guest);
		return "starts";
	}
	switch (world_below(8)) {
	case 0:
		/* Its device may outlast its configuration. */
		if (world_below(2))
			stop_guest(guest);
		guest->serial = 0;
		return "is deleted";
	case 1:
		create_guest(guest);
		start_guest(guest);
		return "is replaced";
	case 2:
		stop_guest(guest);
		return "stops";
	case 3:
		guest->name += GUESTS;
		return "is renamed";
	case 4:
	case 5:
		if (has_pods())
			stop_guest(guest);
		guest->address = free_address();
		return "gets another address";
	default:
		choose_port(guest);
		return "gets other rules";
	}
}

static const char *disturb(void)
{
	switch (world_below(8)) {
	case 0:
		stop_follower();
		return "the follower ends";
	case 1:
		if (!dfwd_gone())
			dfwd_end(SIGKILL);
		return "dfwd is killed";
	case 2:
		*host->calls_left = 1 + world_below(60);
		return "dfwd will be killed in a system call";
	case 3:
		is_away = !is_away;
		return "the platform's API goes or returns";
	case 4:
		before_device_change();
		kernel_remove_device(uplink);
		uplink = kernel_add_device_of(text("nic%u", world_below(9)), "veth",
					      if_nametoindex("br0"));
		return "the uplink is replaced";
	default:
		start_daemons();
		return "the daemons are started";
	}
}

static void play_step(void)
{
	struct guest *guest = &guests[1 + world_below(GUESTS - 1)];
	const char *what;

	if (world_below(4) == 0) {
		what = disturb();
	} else {
		what = change_guest(guest);
		what = text("guest %u %s: %s, .%u, port %u", guest->slot, what, mac_of(guest),
			    guest->address, guest->port);
	}
	if (world_below(4)) {
		publish(guest);
		what = text("%s; guest %u is published", what, guest->slot);
	}
	check_denials();
	for (unsigned int rounds = world_below(3); rounds > 0; rounds--) {
		run_round((int)world_below(600));
		check_denials();
		what = text("%s; a round", what);
	}
	strings_add(&arena, &story, what);
}

static void leave_platform(void)
{
	stop_follower();
	follow.once = true;
	CHECK(setup_leave(&follow) == 0 && shows("-j vport list", "[]"));
	CHECK(host_forgets_vms());
	stop_follower();
}

static void begin_platform(void)
{
	story.nr = 0;
	events.nr = 0;
	engine.kind = platform->engine_kind;
	memset(engine.containers, 0, sizeof(engine.containers));
	for (unsigned int i = 0; i < GUESTS; i++)
		shown[i] = guests[i] = (struct guest){.slot = i, .dev = ""};
	directory_remove(text("%s/platform", host->folder));
	put_file("firewall/cluster.fw", true,
		 "[OPTIONS]\nenable: 1\n[ALIASES]\nlocal_network 192.0.2.0/24\n");
	stop_follower();
	create_guest(guests);
	settle(NULL);
	start_guest(guests);
	CHECK(guests->ifindex);
	settle(check_denials);
}

static void compare_with_fresh_start(void)
{
	const char *followed, *fresh;

	/* A fresh start would exempt these pods from its guard. */
	for (size_t i = 0; i < GUESTS; i++)
		if (guests[i].is_unreported)
			stop_guest(&guests[i]);
	followed = describe_state();
	leave_platform();
	settle(NULL);
	fresh = describe_state();
	if (!CHECK(streq(followed, fresh)))
		printf("# followed: %s\n# fresh: %s\n", followed, fresh);
}

static void play_platform(int nr_series)
{
	begin_platform();
	for (int series = 1; series <= nr_series && check_state.ok; series++) {
		for (int step = 0; step < 16 && check_state.ok; step++)
			play_step();
		for (size_t i = 0; i < GUESTS; i++)
			if (!guests[i].serial)
				stop_guest(&guests[i]);
		if (check_state.ok)
			settle(check_denials);
		if (check_state.ok && (series % 2 == 0 || series == nr_series))
			compare_with_fresh_start();
	}
	if (!check_state.ok) {
		const struct object_warning_list warnings = follow_warnings(&follow, &arena);

		for (size_t i = story.nr - MIN(story.nr, 20); i < story.nr; i++)
			printf("# %s\n", story.items[i]);
		list_for_each (warning, &warnings)
			printf("# warning about %s: %s\n", warning->object, warning->text);
		*host->calls_left = 0;
		start_daemons();
	}
	for (size_t i = 0; i < GUESTS; i++)
		stop_guest(&guests[i]);
	leave_platform();
}

static int number_of_series(void)
{
	return check_quickly() ? 1 : 40;
}

int main(void)
{
	const char *policy = "default in drop\n";

	host_begin();
	uplink = if_nametoindex("up0");
	for (int port = FIRST_PORT; port < FIRST_PORT + PORTS; port++)
		policy = text(
			"%sp%d: allow in service tcp %d applied-to tag \"label:role\"=\"%d\"\n",
			policy, port, port, port);
	if (!dfwd_start() || !enforces(policy) || !writes("/etc/dfw/token", "secret\n"))
		host_fail("no dfwd");
	world_is_sleepy = true;
	log_set_level(LOG_CRIT);
	for (platform = platforms; platform < platforms + ARRAY_SIZE(platforms); platform++) {
		TEST(text("%s: no denied packet passes, and the end equals a fresh start",
			  platform->reader->name))
		{
			play_platform(number_of_series());
		}
	}
	TEST("kubernetes: the same holds on a member of a cluster, which gets no generation from "
	     "it")
	{
		const pid_t syncd = spawn_words("dfwsyncd", "", host->log);
		json_int_t generation;

		poll(NULL, 0, 2000);
		CHECK(does("cluster init --name here --address 127.0.0.1"));
		generation = number_of("-j status", "generation");
		for (platform = platforms; !has_pods();)
			platform++;
		play_platform(number_of_series());
		CHECK(number_of("-j status --local", "generation") == generation);
		kill(syncd, SIGTERM);
		waitpid(syncd, NULL, 0);
	}
	follow_free(&follow);
	return host_end();
}
