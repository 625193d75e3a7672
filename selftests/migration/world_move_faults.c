// SPDX-License-Identifier: GPL-2.0
/*
 * Live migrations by a hypervisor that does not wait for dfw, while a daemon stalls or restarts, or
 * only dfw's links are cut. Each host runs the real dfw-follow.
 *
 * In a trial many guests migrate at once, and the fault meets each at another step. Three groups of
 * them rotate among the hosts, so the faulty host is the source of one group, the target of
 * another, and a third host for the last. Each guest has connections to a VM on its third host.
 *
 *   - A denial by the guest's tag holds throughout.
 *   - No host takes the guest for stopped: its neighbours' packets to it pass throughout.
 *   - Its connections go on after the fault.
 *   - At rest exactly one host has its vport, which is still the same.
 *   - The vport of a guest whose migration is cancelled never changes its owner.
 *
 *	world_move_faults				a sample, and the refusals
 *	world_move_faults SEED PLATFORM			each fault, for each duration
 *	world_move_faults SEED PLATFORM pairs N		N random pairs of faults
 *	world_move_faults SEED PLATFORM FAULT SECONDS	one fault, or "all", for this duration
 */
#define PER_PROCESS thread_local
#include <dfw/flow.h>

#include "common/base/dict.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/simulated_http.h"

#define BY_TAG_PORT 7000 /* open only to the guests' tag */
#define DENIED_PORT 7001 /* open to all but that tag */
#define MAC	    "02:00:00:00:77:%02x"

#define LEAD_MS	    4000 /* from the beginning of a trial to its first fault */
#define DOWNTIME_MS 300
#define LINGER_MS   1000  /* the source's tap outlasts the switch-over */
#define BUSY_MS	    20000 /* after this time no guest has a step left */
#define REST_MS	    180000
/* A bulk connection advances so far in each exchange, and soon outruns an old copy of its flow. */
#define BULK_BYTES (DFW_RESYNC_WINDOW / 3)

enum platform { PROXMOX, LIBVIRT, INCUS, PLATFORMS };
static const char *const platform_names[] = {"proxmox", "libvirt", "incus"};

/* The course of a migration, in ms from the first fault. A step at 0 comes a few random ms before
 * the fault, which then meets the daemons in the middle of their work. */
static const struct course {
	const char *name;
	int plug_ms;  /* the target's tap appears */
	int end_ms;   /* the guest resumes there, or the migration is cancelled */
	int stray_ms; /* something else than the guest sends on the target's tap; 0: never */
	bool is_cancelled;
} courses[] = {
	{.name = "before a quick move", .plug_ms = 200, .end_ms = 1500},
	{.name = "before a slow move", .plug_ms = 500, .end_ms = 12000},
	{.name = "as its tap appears", .plug_ms = 0, .end_ms = 3000},
	{.name = "in the copy", .plug_ms = -LEAD_MS, .end_ms = 11000},
	{.name = "in the pause", .plug_ms = -LEAD_MS, .end_ms = DOWNTIME_MS / 2},
	{.name = "as it resumes", .plug_ms = -LEAD_MS, .end_ms = 0},
	{.name = "as its old tap goes", .plug_ms = -LEAD_MS, .end_ms = -LINGER_MS},
	{.name = "before a cancelled move", .plug_ms = 500, .end_ms = 12000, .is_cancelled = true},
	{.name = "before a stray frame and a cancellation",
	 .plug_ms = -LEAD_MS,
	 .stray_ms = 500,
	 .end_ms = 14000,
	 .is_cancelled = true},
};

/* A TCP connection from a guest to the VM of a host. */
struct connection {
	int host;
	uint16_t guest_port, port;
	uint32_t stride;
	uint32_t sent[2]; /* by the guest, and to it */
};

static struct guest {
	int number; /* of its host_side() */
	const struct course *course;
	int host; /* where it runs */
	int source, target;
	bool is_paused;
	uint32_t taps[HOSTS];
	const char *tap_name; /* of its newest tap */
	const char *uuid;     /* of its vport */
	json_int_t epoch;
	struct connection busy, bulk, idle, neighbour;
	struct string_set broken; /* promises */
} guests[HOSTS * ARRAY_SIZE(courses)];

static size_t nr_guests;
static enum platform platform;
static const char *root; /* of the platform's files */
static pid_t followers[HOSTS];
static LIST_OF(const struct guest *) incus_events;
static LIST_OF(pid_t) hooks;
static int64_t fault_ns;

#define EACH_VM(guest) for (struct guest *guest = guests; guest < guests + nr_guests; guest++)

static int now_ms(void)
{
	return (int)((world_ns - fault_ns) / MILLISECOND);
}

static void enter(int number)
{
	if (host != &hosts[number])
		on(number);
}

/* Reports each broken promise once. */
static void promise(struct guest *guest, bool holds, const char *what)
{
	if (holds || !string_set_add(&guest->broken, what))
		return;
	printf("# at %d ms, g%d (h%d to h%d, %s): not true that %s\n", now_ms(), guest->number,
	       guest->source, guest->target, guest->course->name, what);
	check_state.ok = false;
}

/* ---- The platforms --------------------------------------------------------------------------- */

static const char *incus_instance(const struct guest *guest)
{
	return text("{'name': 'g%1$d', 'type': 'virtual-machine', 'project': 'default', 'status': "
		    "'Running', 'location': 'h%2$d', 'expanded_config': {'user.dfw.tag': "
		    "'env=test', 'volatile.eth0.host_name': '%3$s'}, 'expanded_devices': {'eth0': "
		    "{'type': 'nic', 'nictype': 'p2p', 'hwaddr': '02:00:00:00:77:%1$02x', "
		    "'ipv4.address': '10.77.0.%1$d', 'ipv6.address': 'none'}}}",
		    guest->number, guest->host, guest->tap_name);
}

/* It runs in the follower that asks. */
static const char *incus_metadata(const char *path)
{
	const char *name = strstr(path, "/g"), *list = "";
	int member = 0;

	while (!streq(hosts[member].folder, getenv(KERNEL_FOLDER)))
		member++;
	if (streq(path, "/1.0"))
		return text("{'environment': {'server_clustered': true, 'server_name': 'h%d'}}",
			    member);
	if (strstr(path, "/projects"))
		return "[{'name': 'default'}]";
	if (strstr(path, "/networks"))
		return "[]";
	if (name)
		return incus_instance(&guests[atoi(name + 2) - guests[0].number]);
	EACH_VM (guest)
		list = text("%s,'/1.0/instances/g%d'", list, guest->number);
	return text("[%s]", list + 1);
}

static void serve_call(struct http_call *call)
{
	if (!call->line) {
		finish(call, 0, 200, text("{'metadata': %s}", incus_metadata(call->path)));
		return;
	}
	while (call->version < incus_events.nr)
		send_event(call, text("{'metadata': {'action': 'instance-migrated', 'source': "
				      "'/1.0/instances/g%d'}}",
				      incus_events.items[call->version++]->number));
}

long http_status(const struct http_call *call UNUSED)
{
	return 200;
}

static const char *file_of(const struct guest *guest, int number)
{
	if (platform == PROXMOX)
		return text("%s/nodes/h%d/qemu-server/%d.conf", root, number, 100 + guest->number);
	return text("%s/run%d/qemu/g%d.xml", root, number, guest->number);
}

static void write_domain(const struct guest *guest, int number, const char *job)
{
	writes(file_of(guest, number),
	       text("<domstatus><job async='%2$s'/><domain><name>g%1$d</name><uuid>u%1$d</uuid>"
		    "<metadata><vport xmlns='urn:dfw' tag='env=test' ip='10.77.0.%1$d'/></metadata>"
		    "<devices><interface type='bridge'><mac address='02:00:00:00:77:%1$02x'/>"
		    "<target dev='%3$s'/></interface></devices></domain></domstatus>",
		    guest->number, job, guest->tap_name));
}

static void plug(struct guest *guest, int number)
{
	static unsigned int serial;

	if (platform == INCUS)
		guest->tap_name = text("tap%08x", ++serial);
	else
		guest->tap_name = text("tap%di0", 100 + guest->number);
	if (platform == LIBVIRT)
		write_domain(guest, number, number == guest->host ? "none" : "migration in");
	enter(number);
	guest->taps[number] = kernel_add_device_of(guest->tap_name, "tun", if_nametoindex("br0"));
}

static void remove_tap(struct guest *guest, int number)
{
	enter(number);
	kernel_remove_device(guest->taps[number]);
	guest->taps[number] = 0;
	if (platform == LIBVIRT)
		unlink(file_of(guest, number));
}

static void start_follower(int number)
{
	const char *words = "incus";

	if (platform == PROXMOX)
		words = text("proxmox folder=%s node=h%d rules=none", root, number);
	if (platform == LIBVIRT)
		words = text("libvirt etc=%s run=%s/run%d", root, root, number);
	enter(number);
	followers[number] =
		spawn_words("dfw-follow", text("-v %s", words), "/etc/dfw/follower.log");
}

static void kill_follower(int number)
{
	int status = -1;

	kill(followers[number], SIGKILL);
	waitpid(followers[number], &status, 0);
	judge_end("dfw-follow", status);
}

/* ---- Packets --------------------------------------------------------------------------------- */

/* A tap without dfw's programs is blocked by the follower's guard, which this kernel lacks. */
static bool crosses_tap(const struct guest *guest, int number, bool to_guest,
			const struct frame *frame)
{
	char name[IF_NAMESIZE];
	uint32_t programs[16];

	enter(number);
	if (!to_guest)
		kernel_device(if_indextoname(guest->taps[number], name))->received++;
	return device_programs(guest->taps[number], to_guest, programs, 16) > 0 &&
	       device_passes(guest->taps[number], to_guest, frame);
}

static bool crosses_vm(const struct connection *c, bool to_guest, const struct frame *frame)
{
	enter(c->host);
	return device_passes(host->taps[2], !to_guest, frame);
}

static struct frame segment_of(const struct guest *guest, const struct connection *c, bool to_guest,
			       uint8_t flags)
{
	static const uint8_t window_scale[] = {1, 3, 3, 7};
	const struct side ends[] = {host_side(guest->number), host_side(1 + c->host)};
	const uint16_t ports[] = {c->guest_port, c->port};
	struct frame frame = frame_ip(&ends[to_guest], &ends[!to_guest], false, IPPROTO_TCP);
	struct tcp_fields tcp = {.source = ports[to_guest],
				 .destination = ports[!to_guest],
				 .seq = c->sent[to_guest] + c->stride - 1,
				 .ack = c->sent[!to_guest],
				 .flags = flags,
				 .window = UINT16_MAX};

	if (flags & TH_SYN) {
		tcp.options = window_scale;
		tcp.option_bytes = sizeof(window_scale);
	} else {
		tcp.bytes = 1;
	}
	frame_tcp(&frame, &tcp);
	frame_done(&frame);
	return frame;
}

/* Sends the last byte of a stride. A segment that is lost is repeated by the next call. */
static bool delivers(struct guest *guest, struct connection *c, bool to_guest, uint8_t flags)
{
	const struct frame frame = segment_of(guest, c, to_guest, flags);

	if (to_guest)
		promise(guest, crosses_vm(c, true, &frame), text("h%d lets its VM send", c->host));
	if (guest->is_paused || !crosses_tap(guest, guest->host, to_guest, &frame))
		return false;
	if (!to_guest && !crosses_vm(c, false, &frame))
		return false;
	c->sent[to_guest] += c->stride;
	return true;
}

/* The ends take turns, as neither may overrun the other's window. */
static bool exchanges(struct guest *guest, struct connection *c)
{
	if (c->sent[0] == c->sent[1] && !delivers(guest, c, false, TH_ACK))
		return false;
	return delivers(guest, c, true, TH_ACK);
}

static struct connection connect_to(struct guest *guest, int number, uint32_t stride)
{
	struct connection c = {number, new_syn(0).source, BY_TAG_PORT, .stride = 1};

	promise(guest,
		delivers(guest, &c, false, TH_SYN) && delivers(guest, &c, true, TH_SYN | TH_ACK) &&
			exchanges(guest, &c),
		"it connects");
	c.stride = stride;
	return c;
}

/* Whether a host lets a SYN from the guest's address reach the denied port of its VM. */
static bool admits(const struct guest *guest, int number)
{
	const struct connection c = {number, new_syn(0).source, DENIED_PORT, .stride = 1};
	const struct frame syn = segment_of(guest, &c, false, TH_SYN);

	return crosses_vm(&c, false, &syn);
}

static void check_rights(struct guest *guest, const struct connection *c)
{
	const struct frame frame = segment_of(guest, c, true, TH_ACK);

	promise(guest, !admits(guest, c->host), text("h%d denies by its tag", c->host));
	promise(guest, crosses_vm(c, true, &frame), text("h%d allows by its tag", c->host));
}

static void send_traffic(void)
{
	EACH_VM (guest) {
		check_rights(guest, &guest->neighbour);
		check_rights(guest, &guest->busy);
		exchanges(guest, &guest->busy);
		exchanges(guest, &guest->bulk);
	}
}

static void send_on_target(const struct guest *guest)
{
	const struct connection c = {guest->source, new_syn(0).source, FORBIDDEN, .stride = 1};
	const struct frame frame = segment_of(guest, &c, false, TH_SYN);

	crosses_tap(guest, guest->target, false, &frame);
}

/* ---- The hypervisor -------------------------------------------------------------------------- */

static void resume(struct guest *guest)
{
	guest->host = guest->target;
	guest->is_paused = false;
	if (platform == PROXMOX)
		rename(file_of(guest, guest->source), file_of(guest, guest->target));
	if (platform == LIBVIRT)
		write_domain(guest, guest->target, "none");
	*list_push(&arena, &incus_events) = guest;
	send_on_target(guest);
}

static void cancel(struct guest *guest)
{
	char name[IF_NAMESIZE];

	remove_tap(guest, guest->target);
	if (platform == LIBVIRT)
		*list_push(&arena, &hooks) = spawn_words(
			"dfwctl", text("migrate rollback g%d", guest->number), "/etc/dfw/hook.log");
	enter(guest->source);
	guest->tap_name = text("%s", if_indextoname(guest->taps[guest->source], name));
	*list_push(&arena, &incus_events) = guest;
}

static void take_step(struct guest *guest, int ms)
{
	const struct course *course = guest->course;

	if (ms == course->plug_ms)
		plug(guest, guest->target);
	if (course->stray_ms && ms == course->stray_ms)
		send_on_target(guest);
	if (course->is_cancelled) {
		if (ms == course->end_ms)
			cancel(guest);
	} else if (ms == course->end_ms - DOWNTIME_MS) {
		guest->is_paused = true;
	} else if (ms == course->end_ms) {
		resume(guest);
	} else if (ms == course->end_ms + LINGER_MS) {
		remove_tap(guest, guest->source);
	}
}

/* ---- Faults ---------------------------------------------------------------------------------- */

enum fault_kind {
	STALL_DFWD,
	STALL_DFWSYNCD,
	STALL_FOLLOWER,
	RESTART_DFWD,
	RESTART_DFWSYNCD,
	RESTART_FOLLOWER,
	CUT_HOST,
	CUT_LINK, /* only to the next host */
	FAULT_KINDS
};
static const char *const fault_names[] = {"stall-dfwd",	  "stall-dfwsyncd",   "stall-follower",
					  "restart-dfwd", "restart-dfwsyncd", "restart-follower",
					  "cut-host",	  "cut-link"};

/* In seconds. Each timeout of a move, of the membership and of a request lies between two. */
static const int durations[] = {1, 3, 8, 13, 20, 40, 135};

static struct fault {
	enum fault_kind kind;
	int host;
	int begin_ms, end_ms;
	bool is_on;
} faults[2];
static size_t nr_faults;

static bool cuts(const struct fault *fault, const char *one, const char *other)
{
	if (!fault->is_on || !streq(one, hosts[fault->host].folder) || streq(one, other))
		return false;
	if (fault->kind == CUT_LINK)
		return streq(other, hosts[(fault->host + 1) % HOSTS].folder);
	return fault->kind == CUT_HOST;
}

static bool are_parted(const char *one, const char *other)
{
	for (size_t i = 0; i < nr_faults; i++)
		if (cuts(&faults[i], one, other) || cuts(&faults[i], other, one))
			return true;
	return false;
}

/* Returns the process that the fault hits, or 0. */
static pid_t victim_of(const struct fault *fault)
{
	const pid_t pids[] = {hosts[fault->host].dfwd, syncds[fault->host], followers[fault->host]};

	return fault->kind < CUT_HOST ? pids[fault->kind % ARRAY_SIZE(pids)] : 0;
}

static void begin_fault(struct fault *fault)
{
	fault->is_on = true;
	enter(fault->host);
	if (fault->kind <= STALL_FOLLOWER)
		kill(victim_of(fault), SIGSTOP);
	else if (fault->kind == RESTART_DFWD)
		dfwd_end(SIGKILL);
	else if (fault->kind == RESTART_DFWSYNCD)
		syncd_end(fault->host, SIGKILL);
	else if (fault->kind == RESTART_FOLLOWER)
		kill_follower(fault->host);
}

static void end_fault(struct fault *fault)
{
	fault->is_on = false;
	enter(fault->host);
	if (fault->kind <= STALL_FOLLOWER)
		kill(victim_of(fault), SIGCONT);
	else if (fault->kind == RESTART_DFWD)
		dfwd_spawn();
	else if (fault->kind == RESTART_DFWSYNCD)
		syncd_start(fault->host);
	else if (fault->kind == RESTART_FOLLOWER)
		start_follower(fault->host);
}

/* ---- At rest --------------------------------------------------------------------------------- */

static json_t *ask(int number, const char *command)
{
	enter(number);
	dfwctl(command);
	return json_within(printed);
}

static const json_t *find_guest(const json_t *list, const char *key, const struct guest *guest)
{
	const char *name = text("g%d", guest->number);
	const json_t *one;
	size_t i;

	json_array_foreach (list, i, one)
		if (streq(json_text(one, key), name))
			return one;
	return NULL;
}

/* Whether the host has just the vports of its own guests, and no move. With `judges`, it must. */
static bool host_rests(int number, bool judges)
{
	_cleanup_json_ json_t *status = ask(number, "-j sync status");
	const json_t *vports = json_object_get(status, "vports");
	size_t nr_wanted = 1;
	bool all = true;

	EACH_VM (guest) {
		const json_t *vport = find_guest(vports, "vport", guest);
		const char *role = json_text_or(vport, "role", "absent");
		const char *phase = json_text_or(vport, "phase", "none");
		const char *wanted = guest->host == number ? "active" : "absent";
		const bool rests = streq(role, wanted) && streq(phase, "none") &&
				   !json_is_true(json_object_get(vport, "held"));

		if (judges)
			promise(guest, rests, text("h%d rests: %s, %s", number, role, phase));
		if (guest->host == number)
			nr_wanted++;
		all &= rests;
	}
	if (judges)
		CHECK_EQ(json_array_size(vports), nr_wanted);
	return all && json_array_size(vports) == nr_wanted;
}

static bool all_rest(void)
{
	for (int i = 0; i < HOSTS; i++)
		if (!host_rests(i, false))
			return false;
	return sees_all();
}

/* Compares the vports with those before the trial. */
static void check_vports(int number)
{
	_cleanup_json_ json_t *list = ask(number, "-j vport list --local");

	EACH_VM (guest) {
		const json_t *vport = find_guest(list, "name", guest);

		if (guest->host != number)
			continue;
		promise(guest, streq(json_text(vport, "state"), "enforcing"), "its vport enforces");
		promise(guest, json_number(vport, "epoch") > 0, "its vport has an epoch");
		if (guest->uuid)
			promise(guest, streq(json_text(vport, "uuid"), guest->uuid),
				"it has the same vport");
		if (guest->uuid && guest->course->is_cancelled)
			promise(guest, json_number(vport, "epoch") == guest->epoch,
				"no other host has claimed its vport");
		guest->uuid = text("%s", json_text_or(vport, "uuid", ""));
		guest->epoch = json_number(vport, "epoch");
	}
}

/* A cancellation that no daemon has witnessed takes effect only after two minutes. To save time,
 * an operator repeats it, except after the longest faults. */
static void repeat_cancellations(void)
{
	if (faults[0].end_ms > 120000)
		return;
	EACH_VM (guest) {
		enter(guest->source);
		if (guest->course->is_cancelled)
			dfwctl(text("migrate rollback g%d", guest->number));
	}
}

static void await_rest(void)
{
	for (int waited = 0, pause = 1000; !all_rest() && waited < REST_MS; pause += pause / 2) {
		poll(NULL, 0, pause);
		waited += pause;
		if (nr_faults)
			send_traffic();
		if (nr_faults && waited > 8000)
			repeat_cancellations();
	}
	for (int i = 0; i < HOSTS; i++) {
		host_rests(i, true);
		check_vports(i);
	}
}

/* ---- Trials ---------------------------------------------------------------------------------- */

static void plan_move(struct guest *guest)
{
	const int third = (guest->host + 2) % HOSTS;

	guest->source = guest->host;
	guest->target = (guest->host + 1) % HOSTS;
	guest->busy = connect_to(guest, third, 1000);
	guest->bulk = connect_to(guest, third, BULK_BYTES);
	guest->idle = connect_to(guest, third, 1);
	guest->neighbour = connect_to(guest, guest->source, 1);
	/* libvirt waits for its hook, but for nothing after it. */
	enter(guest->target);
	if (platform == LIBVIRT)
		CHECK(does(text("migrate prepare g%d --to h%d", guest->number, guest->target)));
}

static void play_trial(void)
{
	const int end_ms = MAX(MAX(faults[0].end_ms, faults[nr_faults - 1].end_ms), 14000);

	fault_ns = world_ns + LEAD_MS * MILLISECOND;
	for (int ms = -LEAD_MS; ms <= end_ms; ms += 50) {
		poll(NULL, 0, MAX(ms - now_ms(), 0));
		EACH_VM (guest)
			take_step(guest, ms);
		if (ms == 0)
			usleep(world_below(1U << (8 + world_below(10))));
		for (struct fault *fault = faults; fault < faults + nr_faults; fault++) {
			if (ms == fault->begin_ms)
				begin_fault(fault);
			if (ms == fault->end_ms)
				end_fault(fault);
		}
		if (ms % (ms < BUSY_MS ? 2000 : 15000) == 500)
			send_traffic();
	}
}

/* Whether the fault keeps the guest's target from hearing its source. */
static bool silences_source(const struct fault *fault, const struct guest *guest)
{
	return fault->host == guest->source ||
	       (fault->kind == CUT_HOST && fault->host == guest->target);
}

/* If the source is silent and the target has another fault, no daemon may have seen that the guest
 * was migrating. It then gets a replica's old copy of its flows, which a bulk connection has
 * outrun; see docs/limits.md. */
static bool may_look_like_failover(const struct guest *guest)
{
	if (nr_faults < 2 || guest->course->plug_ms < 0)
		return false;
	return (silences_source(&faults[0], guest) && faults[1].host == guest->target) ||
	       (silences_source(&faults[1], guest) && faults[0].host == guest->target);
}

/* Returns whether the guests are fit for another trial. */
static bool run_trial(void)
{
	const char *name = platform_names[platform];
	const unsigned int failed = check_state.failed;

	for (const struct fault *fault = faults; fault < faults + nr_faults; fault++)
		name = text("%s, %s on h%d from %d to %d ms", name, fault_names[fault->kind],
			    fault->host, fault->begin_ms, fault->end_ms);
	TEST(name)
	{
		EACH_VM (guest)
			plan_move(guest);
		play_trial();
		await_rest();
		send_traffic();
		EACH_VM (guest) {
			promise(guest, exchanges(guest, &guest->busy), "its busy connection lives");
			if (!may_look_like_failover(guest))
				promise(guest, exchanges(guest, &guest->bulk),
					"its bulk connection lives");
			promise(guest, exchanges(guest, &guest->idle), "its idle connection lives");
		}
		list_for_each (hook, &hooks)
			waitpid(*hook, NULL, 0);
		hooks.nr = 0;
		collect();
	}
	return check_state.failed == failed;
}

static bool try_fault(enum fault_kind kind, int seconds)
{
	faults[0] = (struct fault){kind, .host = 1, .end_ms = 1000 * seconds};
	nr_faults = 1;
	return run_trial();
}

static bool try_faults(const char *name, int seconds)
{
	for (enum fault_kind kind = 0; kind < FAULT_KINDS; kind++)
		if ((streq(name, "all") || streq(name, fault_names[kind])) &&
		    !try_fault(kind, seconds))
			return false;
	return true;
}

static unsigned int pair_seed;

/* Not world_below(), so that a seed names the same pairs after a change of the daemons. */
static unsigned int draw(unsigned int limit)
{
	return (unsigned int)rand_r(&pair_seed) % limit;
}

static struct fault draw_fault(int begin_ms)
{
	struct fault fault = {.kind = draw(FAULT_KINDS), .begin_ms = begin_ms};
	const int seconds = durations[draw(ARRAY_SIZE(durations))];

	fault.host = (int)draw(HOSTS);
	fault.end_ms = begin_ms + 1000 * seconds + 50 * (int)draw(20);
	return fault;
}

static bool try_pair(void)
{
	faults[0] = draw_fault(0);
	do
		faults[1] = draw_fault(50 * (int)draw(1U << draw(9)));
	while (victim_of(&faults[1]) && victim_of(&faults[1]) == victim_of(&faults[0]));
	nr_faults = 2;
	return run_trial();
}

/* ---- Beginning and end ----------------------------------------------------------------------- */

static void create_guest(struct guest *guest)
{
	static int last_number = 9;
	const size_t index = (size_t)(guest - guests);

	*guest = (struct guest){.number = ++last_number,
				.course = &courses[index % ARRAY_SIZE(courses)],
				.host = (int)(index / ARRAY_SIZE(courses))};
	if (platform == PROXMOX)
		writes(file_of(guest, guest->host),
		       text("name: g%d\ntags: env-test\nipconfig0: ip=10.77.0.%d/24\n"
			    "net0: virtio=" MAC ",bridge=br0\n",
			    guest->number, guest->number, guest->number));
	plug(guest, guest->host);
}

/* Starts a group of guests on each of the first `groups` hosts. */
static void begin_platform(enum platform which, size_t groups)
{
	platform = which;
	root = text("%s/%s", hosts[0].folder, platform_names[platform]);
	nr_guests = groups * ARRAY_SIZE(courses);
	nr_faults = incus_events.nr = 0;
	TEST(text("%s: the guests get their vports", platform_names[platform]))
	{
		CHECK_EQ(directory_make(text("%s/qemu", root), 0700), 0);
		for (int i = 0; i < HOSTS; i++) {
			CHECK_EQ(directory_make(text("%s/nodes/h%d/qemu-server", root, i), 0700),
				 0);
			CHECK_EQ(directory_make(text("%s/run%d/qemu", root, i), 0700), 0);
		}
		EACH_VM (guest)
			create_guest(guest);
		CHECK(admits(&guests[0], 2));
		for (int i = 0; i < HOSTS; i++)
			start_follower(i);
		await_rest();
		poll(NULL, 0, 1000);
	}
}

static void end_platform(void)
{
	for (int i = 0; i < HOSTS; i++) {
		kill_follower(i);
		enter(i);
		await_printed(spawn_words(
			"dfw-follow", text("--leave %s", platform_names[platform]), PRINTED_FILE));
	}
}

static void begin_cluster(void)
{
	kernel_polls_changes = true;
	world_parts = are_parted;
	if (!say(make_cluster()) ||
	    !enforces("profile default { max-flows 1024 }\ndefault in drop\ndefault out drop\n"
		      "group guests { tag env=test, tag env-test }\n"
		      "by-tag: allow from guests to tag env=prod service tcp 7000\n"
		      "denial: drop in from guests to tag env=prod\n"
		      "others: allow in to tag env=prod service tcp 7001\n"))
		host_fail("no cluster");
	for (int i = 0; i < HOSTS; i++) {
		enter(i);
		if (!does(text("vport add vm%d --dev tap2 --tag env=prod --adopt 0 --ip 10.77.0.%d "
			       "--mac " MAC,
			       i, i + 1, i + 1)))
			host_fail("no VM");
	}
	world_is_sleepy = true;
	poll(NULL, 0, 4000);
}

/* ---- What an operator is told ---------------------------------------------------------------- */

static bool reports_stall(void)
{
	dfwctl("status");
	return strstr(printed, "move-stalled");
}

static void test_refusal(void)
{
	TEST("a refused migration passes on the destination's reason, and its cure")
	{
		enter(1);
		CHECK(does("vport add clone --dev tap3 --mac 02:00:00:00:78:01"));
		enter(0);
		CHECK(does("vport add own --dev tap3 --mac 02:00:00:00:78:02"));
		CHECK(soon_shows("-j migrate status own", "{'role': 'active'}"));
		CHECK(fails("migrate prepare own --to h1", 1,
			    "belongs to vport clone*`dfwctl vport del clone`"));
	}
}

static void test_silence(void)
{
	TEST("a silent destination is a problem, and only an operator ends the move")
	{
		enter(0);
		CHECK(does("vport add lone --dev tap1 --mac 02:00:00:00:78:03"));
		CHECK(soon_shows("-j migrate status lone", "{'role': 'active'}"));
		CHECK(does("migrate prepare lone --to h2"));
		CHECK(!reports_stall());
		kill(syncds[2], SIGSTOP);
		unplug();
		poll(NULL, 0, 1000);
		syncd_end(0, SIGKILL);
		CHECK(dfwd_restarts());
		poll(NULL, 0, 8000);
		syncd_start(0);
		poll(NULL, 0, 15000);
		CHECK(reports_stall());
		CHECK(!ends_with("-j vport show lone", 0, "{'vm_stopped': true}"));
		CHECK(does("migrate rollback lone"));
		CHECK(soon_shows("-j vport show lone", "{'vm_stopped': true}"));
		CHECK(!reports_stall());
		kill(syncds[2], SIGCONT);
	}
}

/* The platform of the last trial is still followed. */
static void test_stop(struct guest *guest)
{
	const char *show = text("-j vport show g%d", guest->number);

	TEST("a guest has stopped only once its follower says so")
	{
		kill(followers[guest->host], SIGSTOP);
		remove_tap(guest, guest->host);
		poll(NULL, 0, 10000);
		CHECK(!ends_with(show, 0, "{'vm_stopped': true}"));
		kill(followers[guest->host], SIGCONT);
		CHECK(soon_shows(show, "{'vm_stopped': true}"));
	}
}

/* The follower has read the platform before the move, and gets dfwd's answer only after it. */
static void test_late_answer(struct guest *guest)
{
	const int source = guest->host;

	TEST("a follower that has waited for dfwd does not take a moved guest for stopped")
	{
		kill(hosts[source].dfwd, SIGSTOP);
		/* A new guest gives the follower a reason to list the vports. */
		writes(text("%s/nodes/h%d/qemu-server/999.conf", root, source),
		       "name: new\nnet0: virtio=02:00:00:00:78:99,bridge=br0\n");
		poll(NULL, 0, 3000);
		CHECK_EQ(rename(file_of(guest, source), file_of(guest, (source + 1) % HOSTS)), 0);
		remove_tap(guest, source);
		kill(followers[source], SIGSTOP);
		kill(hosts[source].dfwd, SIGCONT);
		poll(NULL, 0, 1500);
		kill(followers[source], SIGCONT);
		poll(NULL, 0, 10000);
		CHECK(does(text("-j vport show g%d", guest->number)));
		CHECK(!ends_with(text("-j vport show g%d", guest->number), 0,
				 "{'vm_stopped': true}"));
	}
}

/* The new owner's first flows make a released vport a replica, until the source removes it. */
static bool source_has_released(const struct guest *guest)
{
	_cleanup_json_ json_t *status = ask(guest->source, "-j sync status");
	const json_t *vport = find_guest(json_object_get(status, "vports"), "vport", guest);
	const char *role = json_text_or(vport, "role", "");

	return !vport || streq(role, "released") || streq(role, "replica");
}

/* The cut comes before the destination's next round of gossip. */
static void test_cut_after_claim(struct guest *guest)
{
	TEST("a guest keeps its groups if its new host is cut off just after the claim")
	{
		plan_move(guest);
		plug(guest, guest->target);
		poll(NULL, 0, LEAD_MS);
		resume(guest);
		poll(NULL, 0, LINGER_MS);
		remove_tap(guest, guest->source);
		for (int ms = 0; ms < BUSY_MS && !source_has_released(guest); ms++)
			poll(NULL, 0, 1);
		CHECK(source_has_released(guest));
		faults[0] = (struct fault){CUT_HOST, .host = guest->target};
		nr_faults = 1;
		begin_fault(&faults[0]);
		poll(NULL, 0, 135000);
		check_rights(guest, &guest->neighbour);
		check_rights(guest, &guest->busy);
		enter(guest->source);
		syncd_end(guest->source, SIGKILL);
		syncd_start(guest->source);
		poll(NULL, 0, 10000);
		check_rights(guest, &guest->neighbour);
		end_fault(&faults[0]);
		await_rest();
	}
}

static void run_sample(void)
{
	static const enum fault_kind kinds[] = {
		[PROXMOX] = STALL_DFWSYNCD, [LIBVIRT] = CUT_HOST, [INCUS] = STALL_FOLLOWER};

	for (enum platform which = 0; which < PLATFORMS; which++) {
		begin_platform(which, 1);
		try_fault(kinds[which], which == LIBVIRT ? 20 : 13);
		if (which == PROXMOX) {
			test_stop(&guests[0]);
			test_late_answer(&guests[1]);
		}
		if (which == LIBVIRT)
			test_cut_after_claim(&guests[0]);
		end_platform();
	}
	test_refusal();
	test_silence();
}

static void run_platform(char **words)
{
	enum platform which = 0;

	while (!streq(words[0], platform_names[which]))
		if (++which == PLATFORMS)
			host_fail("no such platform");
	begin_platform(which, HOSTS);
	if (!words[1] || !words[2]) {
		for (size_t i = 0; i < ARRAY_SIZE(durations) && try_faults("all", durations[i]);)
			i++;
	} else if (streq(words[1], "pairs")) {
		for (int left = atoi(words[2]); left > 0 && try_pair();)
			left--;
	} else {
		try_faults(words[1], atoi(words[2]));
	}
	for (int i = 0; i < HOSTS; i++)
		kill_follower(i);
}

int main(int argc, char **argv)
{
	pair_seed = argc > 1 ? (unsigned int)atoi(argv[1]) : 1;
	begin_cluster();
	if (argc > 2)
		run_platform(argv + 2);
	else
		run_sample();
	return cluster_end();
}
