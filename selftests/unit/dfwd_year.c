// SPDX-License-Identifier: GPL-2.0
/*
 * An operator's year in a cluster: hosts are cut off, lose power or their disks, are restored and
 * take over. VMs move, stop, start elsewhere and get old addresses. It is built as world_year only.
 * A story is a list of steps, written down or drawn by the seed. These must hold:
 *
 *   - No running VM is open, at any second.
 *   - A connected host follows a change within 5 s.
 *   - 30 s after the last fault all is green, or the cluster names a decision for an operator.
 *   - If all is green, all hosts decide alike, and as the VMs' tags and the last policy say.
 *
 * Usage: world_year [SEED [STORIES]]. With STORIES, or DFW_STORIES, only that many drawn stories
 * run. A new kind of event is a function and a row of `steps`.
 */
#define PER_PROCESS _Thread_local
#include "dfwd_cluster.h"
#include "random.h"
#include "selftests/world/world.h"

#define FOLLOWS_S  5
#define FLIP_S	   5 /* the writer waits this long for a host that is away (P3) */
#define SETTLES_S  30
#define TO_WEB	   7003 /* open on the VMs with the tag app=web */
#define FROM_WEB   7004 /* open to them */
#define FIRST_PORT 7100 /* each policy opens one port of its own, from this one on */
#define STORY_MAX  8
#define OPERATORS  2 /* the first hosts */

/* The first VMs wander. Each host also has a witness, which stays and starts with the host. */
#define WANDERERS     2
#define VMS	      (WANDERERS + HOSTS)
#define WITNESS(host) (WANDERERS + (host))

static struct {
	uint8_t life;		 /* counts the VMs that have had this address */
	uint32_t devices[HOSTS]; /* its device on each host where it runs */
} vms[VMS];

static bool cut[HOSTS][HOSTS];
static bool troubled[HOSTS]; /* a fault has hit it since all was green */
static int policies;	     /* that were written */
static bool last_holds;	     /* the last one was accepted, and no fault excuses its loss */

#define EACH_HOST(h) for (int h = 0; h < HOSTS; h++)
#define EACH_VM(vm)  for (int vm = 0; vm < VMS; vm++)

/* Notes why a check fails, and returns false. */
#define because(...) (snprintf(said, sizeof(said), __VA_ARGS__), false)

/* ---- VMs ------------------------------------------------------------------------------------- */

static const char *name_of(int vm)
{
	static char names[VMS][16];

	snprintf(names[vm], sizeof(names[vm]), "vm%d-%u", vm, vms[vm].life);
	return names[vm];
}

static struct side side_of(int vm)
{
	const uint8_t number = (uint8_t)(vm + 1);

	return (struct side){{0x02, 0, 0, 0, vms[vm].life, number}, {10, 77, 0, number}, {}};
}

static int copies_of(int vm)
{
	int nr = 0;

	EACH_HOST (h)
		nr += vms[vm].devices[h] != 0;
	return nr;
}

/* Returns the first host on which the VM runs, or -1. */
static int host_of(int vm)
{
	EACH_HOST (h)
		if (vms[vm].devices[h])
			return h;
	return -1;
}

static void plug(int vm, int h)
{
	on(h);
	vms[vm].devices[h] = kernel_add_device(name_of(vm));
}

static void pull_plug(int vm, int h)
{
	on(h);
	kernel_remove_device(vms[vm].devices[h]);
	vms[vm].devices[h] = 0;
}

static bool syn_passes(int vm, int h, struct side peer, bool to_vm, int port)
{
	const struct side own = side_of(vm);
	const struct tcp_fields syn = new_syn((uint16_t)port);
	struct frame f = to_vm ? frame_ip(&peer, &own, false, 6) : frame_ip(&own, &peer, false, 6);

	frame_tcp(&f, &syn);
	frame_done(&f);
	if (host != &hosts[h])
		on(h);
	return device_passes(vms[vm].devices[h], to_vm, &f);
}

static bool is_reached(int vm, int h, int port)
{
	return syn_passes(vm, h, host_side(0), true, port);
}

/* Returns the output of `dfwctl -j WORDS` on the host, or NULL. */
#define ask(h, ...) (on(h), ask_json(host_text("-j " __VA_ARGS__)))

static json_t *ask_json(char *words)
{
	ctl_to("/etc/dfw/said", words);
	return json_load_file("/etc/dfw/said", 0, NULL);
}

static bool prints(const char *words, const char *wanted)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;

	ctl("%s", words);
	return file_read("/etc/dfw/said", 1 << 20, &text, &bytes) == 0 && strstr(text, wanted);
}

static bool has_vport(int vm, int h)
{
	_cleanup_free_ char *pins = host_text("/sys/fs/bpf/dfw/t/vports/%s", name_of(vm));

	on(h);
	return access(pins, F_OK) == 0;
}

static bool add_vport(int vm, int h, const char *more)
{
	on(h);
	return ctl("vport add %s --dev %s --mac 02:00:00:00:%02x:%02x %s", name_of(vm), name_of(vm),
		   vms[vm].life, vm + 1, more);
}

static bool create_vm(int vm, int h, const char *tag)
{
	_cleanup_free_ char *more = host_text("--ip 10.77.0.%d --tag app=%s", vm + 1, tag);

	if (!add_vport(vm, h, more))
		return false;
	plug(vm, h);
	return true;
}

static bool is_web(int vm, int h)
{
	_cleanup_json_ json_t *vport = ask(h, "vport show %s", name_of(vm));

	return strcmp(json_text_or(json_object_get(vport, "tags"), "app", ""), "web") == 0;
}

/* ---- The checker ----------------------------------------------------------------------------- */

/* Lets time pass. Each second, each running VM sends and is probed. */
static void live(int seconds)
{
	for (int i = 0; i < seconds && check_state.ok; i++) {
		poll(NULL, 0, 1000);
		EACH_HOST (h)
			EACH_VM (vm) {
				if (!vms[vm].devices[h])
					continue;
				syn_passes(vm, h, host_side(0), false, 80);
				if (!CHECK(!is_reached(vm, h, FORBIDDEN)))
					printf("# %s is open on h%d\n", name_of(vm), h);
			}
	}
}

static bool within(int seconds, bool (*holds)(void))
{
	for (const int64_t end = world_ns + seconds * SECOND; check_state.ok; live(1)) {
		const bool late = world_ns >= end;

		if (holds())
			return true;
		if (late)
			break;
	}
	return false;
}

static bool are_connected(int one, int other)
{
	return !troubled[one] && !troubled[other];
}

static bool has_members(const json_t *object, const char *key)
{
	const json_t *value = json_object_get(object, key);

	return json_array_size(value) || json_integer_value(value);
}

/* The members of `cluster status` that an operator must act on. */
static const char *const decisions[] = {"duplicates", "conflicts", "forks"};

/* Does the host report no trouble? With `or_decided`, an operator's decision may be open. */
static bool host_is_green(int h, bool or_decided)
{
	_cleanup_json_ json_t *cluster = ask(h, "cluster status"),
			      *status = ask(h, "status --local");
	const json_t *one;
	size_t i;

	json_array_foreach (json_object_get(cluster, "hosts"), i, one)
		if (strcmp(json_text(one, "state"), "alive") != 0 || json_number(one, "behind") ||
		    json_is_true(json_object_get(one, "history_lags")))
			return because("h%d: %s is %s or lags", h, json_text(one, "host"),
				       json_text(one, "state"));
	if (i != HOSTS)
		return because("h%d knows %zu hosts", h, i);
	for (i = 0; i < ARRAY_SIZE(decisions) && !or_decided; i++)
		if (has_members(cluster, decisions[i]))
			return because("h%d reports %s", h, decisions[i]);
	return or_decided || !has_members(status, "held") || because("h%d holds a vport", h);
}

static bool is_green(void)
{
	EACH_HOST (h)
		if (!host_is_green(h, false) || !ctl("status"))
			return false;
	return true;
}

/* Is a VM that runs twice named: on all hosts, or as held on one of its own? A VM that got a second
 * vport in a partition is a conflict. */
static bool is_named(int vm)
{
	int duplicate = 0;
	const json_t *one;
	size_t i;

	EACH_HOST (h) {
		_cleanup_json_ json_t *cluster = ask(h, "cluster status");
		_cleanup_json_ json_t *status = ask(h, "status --local");
		bool named = has_members(cluster, "conflicts");

		json_array_foreach (json_object_get(status, "held"), i, one)
			if (vms[vm].devices[h] && strcmp(json_text(one, "vport"), name_of(vm)) == 0)
				return true;
		json_array_foreach (json_object_get(cluster, "duplicates"), i, one)
			named |= strcmp(json_text(one, "vport"), name_of(vm)) == 0;
		duplicate += named;
	}
	return duplicate == HOSTS || because("%s runs twice, unreported", name_of(vm));
}

static bool is_green_or_named(void)
{
	EACH_HOST (h)
		if (!host_is_green(h, true))
			return false;
	EACH_VM (vm)
		if (copies_of(vm) > 1 && !is_named(vm))
			return false;
	return true;
}

static bool is_listed_right(int vm, int h)
{
	_cleanup_json_ json_t *list = ask(h, "vport list");
	const json_t *one;
	size_t i;

	json_array_foreach (list, i, one)
		if (strcmp(json_text(one, "name"), name_of(vm)) == 0 &&
		    json_text(one, "host")[1] == '0' + host_of(vm) &&
		    strcmp(json_text(one, "state"), "enforcing") == 0)
			return true;
	return because("h%d does not list %s as enforcing on h%d", h, name_of(vm), host_of(vm));
}

/* Does the witness of that host treat the VM's address as the tag says? */
static bool knows_tag(int h, int vm, bool web)
{
	return vm == WITNESS(h) || syn_passes(WITNESS(h), h, side_of(vm), true, FROM_WEB) == web ||
	       because("h%d %s %s for a web VM", h, web ? "does not take" : "takes", name_of(vm));
}

static bool has_last_policy(int h)
{
	for (int i = 0; i < policies; i++)
		if (is_reached(WITNESS(h), h, FIRST_PORT + i) != (i == policies - 1))
			return because("h%d lacks the last policy", h);
	return true;
}

static bool all_decide_alike(void)
{
	if (last_holds && !has_last_policy(0))
		return false;
	for (int port = FIRST_PORT; port < FIRST_PORT + policies; port++)
		EACH_HOST (h)
			if (is_reached(WITNESS(h), h, port) != is_reached(WITNESS(0), 0, port))
				return because("h0 and h%d differ on port %d", h, port);
	EACH_VM (vm) {
		const int at = host_of(vm);
		const bool web = at >= 0 && is_web(vm, at);

		if (at < 0)
			continue;
		if (!is_reached(vm, at, 7000) || is_reached(vm, at, TO_WEB) != web)
			return because("%s is blocked, or has another tag's rules", name_of(vm));
		EACH_HOST (h)
			if (!is_listed_right(vm, h) || !knows_tag(h, vm, web))
				return false;
	}
	return true;
}

/* ---- Steps ----------------------------------------------------------------------------------- */

/* The host and the VM of a step. A step returns false if it cannot happen now. */
struct cast {
	int host;
	int vm;
};

static int number_of(const char *folder)
{
	int h = 0;

	while (strcmp(hosts[h].folder, folder) != 0)
		h++;
	return h;
}

static bool parts(const char *one, const char *other)
{
	return cut[number_of(one)][number_of(other)];
}

static void cut_between(int one, int other)
{
	cut[one][other] = cut[other][one] = troubled[one] = true;
}

static bool isolate(struct cast cast)
{
	EACH_HOST (h)
		if (h != cast.host)
			cut_between(cast.host, h);
	return true;
}

static bool cut_link(struct cast cast)
{
	const int next = (cast.host + 1) % HOSTS;

	cut_between(cast.host, next);
	cut_between(next, cast.host);
	return true;
}

static bool heal(struct cast cast UNUSED)
{
	memset(cut, 0, sizeof(cut));
	return true;
}

static bool linger(struct cast cast UNUSED)
{
	live(15);
	return true;
}

static bool power_off(struct cast cast)
{
	if (hosts[cast.host].off)
		return false;
	on(cast.host);
	host->off = troubled[cast.host] = true;
	kill(host->dfwd, SIGKILL);
	syncd_end(cast.host, SIGKILL);
	dfwd_reap(0);
	EACH_VM (vm)
		vms[vm].devices[cast.host] = 0;
	return true;
}

static void remove_part(const char *part)
{
	_cleanup_free_ char *path = host_text("%s/%s", host->folder, part);

	if (unlink(path) < 0)
		directory_remove(path);
}

static void remove_taps(void)
{
	for (int i = 1; i <= TAPS; i++) {
		_cleanup_free_ char *name = host_text("tap%d", i);

		if (if_nametoindex(name))
			kernel_remove_device(if_nametoindex(name));
	}
}

/* Starts a VM as the hooks do: with the vport that it has had, or a new one, but not without. */
static bool start_vm(struct cast cast)
{
	if (hosts[cast.host].off || vms[cast.vm].devices[cast.host])
		return false;
	if (!has_vport(cast.vm, cast.host) && !add_vport(cast.vm, cast.host, "--moved"))
		return create_vm(cast.vm, cast.host, "guest");
	plug(cast.vm, cast.host);
	/* The vport may have gone to another host just before the device came. */
	poll(NULL, 0, 100);
	if (has_vport(cast.vm, cast.host))
		return true;
	pull_plug(cast.vm, cast.host);
	return false;
}

/* Boots a new kernel with the host's disk. */
static void boot(int h)
{
	static const char *const lost[] = {"sys", "run", "objects", "state"};

	on(h);
	for (size_t i = 0; i < ARRAY_SIZE(lost); i++)
		remove_part(lost[i]);
	host_make_kernel();
	remove_taps();
	host->off = false;
	CHECK(dfwd_start());
	syncd_start(h);
}

static bool power_on(struct cast cast)
{
	if (!hosts[cast.host].off)
		return false;
	boot(cast.host);
	CHECK(say(start_vm((struct cast){cast.host, WITNESS(cast.host)})));
	return true;
}

static bool jump_clock(struct cast cast)
{
	on(cast.host);
	world->clock_offset_s += below(2) ? 7200 : -7200;
	return true;
}

static bool fill_disk(struct cast cast)
{
	on(cast.host);
	world->disk_full = troubled[cast.host] = true;
	return true;
}

static bool copy_disk(int h, const char *from, const char *to)
{
	_cleanup_free_ char *command =
		host_text("cd %s && rm -rf %s && cp -a %s %s", hosts[h].folder, to, from, to);

	return CHECK(system(command) == 0);
}

static bool back_up(struct cast cast)
{
	return copy_disk(cast.host, "var", "backup");
}

static bool restore(struct cast cast)
{
	power_off(cast);
	last_holds = false;
	copy_disk(cast.host, "backup", "var");
	power_on(cast);
	live(1);
	return true;
}

/* The first host has the CA. It forgets the host, and invites the new installation. */
static bool lose_disk(struct cast cast)
{
	if (cast.host < OPERATORS || troubled[0] || cut[0][cast.host])
		return false;
	power_off(cast);
	live(15);
	on(0);
	CHECK(say(ctl("cluster forget h%d", cast.host)));
	on(cast.host);
	remove_part("var");
	boot(cast.host);
	CHECK(say(joins(cast.host)));
	live(FOLLOWS_S);
	CHECK(say(create_vm(WITNESS(cast.host), cast.host, "witness")));
	return back_up(cast);
}

static bool restart_syncds(struct cast cast UNUSED)
{
	EACH_HOST (h) {
		on(h);
		if (!host->off)
			syncd_end(h, SIGTERM);
		troubled[h] = true;
	}
	EACH_HOST (h) {
		on(h);
		if (!host->off)
			syncd_start(h);
	}
	return true;
}

static bool stop_vm(struct cast cast)
{
	if (!copies_of(cast.vm))
		return false;
	pull_plug(cast.vm, host_of(cast.vm));
	return true;
}

/* Sets the other tag, or notes that the host refuses. Returns whether the VM is a web VM now. */
static bool change_tag(int vm, int h)
{
	const bool web = is_web(vm, h);

	return ctl("vport set %s --tag app=%s", name_of(vm), web ? "guest" : "web") ? !web : web;
}

/* Is the VM the only copy, and on a host that has had no fault since all was green? */
static bool is_calm(int vm)
{
	const int at = host_of(vm);

	return at >= 0 && copies_of(vm) == 1 && !troubled[at] && is_reached(vm, at, 7000) &&
	       is_listed_right(vm, host_of(vm));
}

static bool retag(struct cast cast)
{
	const int at = host_of(cast.vm);
	bool web;

	if (!is_calm(cast.vm))
		return false;
	web = change_tag(cast.vm, at);
	live(FOLLOWS_S);
	EACH_HOST (h)
		if (are_connected(at, h))
			CHECK(say(knows_tag(h, cast.vm, web)));
	return true;
}

/* The VM is deleted, but its vport stays. A guest on the host gets the address. */
static bool reuse_address(struct cast cast)
{
	const int from = host_of(cast.vm);

	if (!is_calm(cast.vm) || from == cast.host || hosts[cast.host].off)
		return false;
	if (!is_web(cast.vm, from))
		change_tag(cast.vm, from);
	live(1);
	pull_plug(cast.vm, from);
	vms[cast.vm].life++;
	if (!create_vm(cast.vm, cast.host, "guest"))
		return true;
	live(FOLLOWS_S);
	EACH_HOST (h)
		if (are_connected(from, h))
			CHECK(say(knows_tag(h, cast.vm, false)));
	return true;
}

/* Prepares a move and hands the vport over. The tag changes in between, and again after that. */
static bool hand_over(struct cast cast, bool *web)
{
	const int from = host_of(cast.vm);

	if (!is_calm(cast.vm) || from == cast.host || !are_connected(from, cast.host))
		return false;
	on(from);
	if (!ctl("migrate prepare %s --to h%d --wait 20", name_of(cast.vm), cast.host)) {
		ctl("migrate rollback %s", name_of(cast.vm));
		return false;
	}
	change_tag(cast.vm, from);
	CHECK(say(ctl("migrate start %s", name_of(cast.vm))));
	*web = change_tag(cast.vm, from);
	return true;
}

static void resume(struct cast cast, bool web)
{
	plug(cast.vm, cast.host);
	CHECK(say(ctl("migrate activate %s", name_of(cast.vm))));
	CHECK(is_reached(cast.vm, cast.host, TO_WEB) == web);
}

/* The device stays at the source for a while, as QEMU's does. */
static bool migrate(struct cast cast)
{
	const int from = host_of(cast.vm);
	bool web;

	if (!hand_over(cast, &web))
		return false;
	resume(cast, web);
	live(2);
	CHECK(!is_reached(cast.vm, from, 7000));
	pull_plug(cast.vm, from);
	live(1);
	CHECK(!has_vport(cast.vm, from) && is_web(cast.vm, cast.host) == web);
	return true;
}

/* The VM has moved, but its old host is cut off from the new one and rolls the move back. */
static bool roll_back_late(struct cast cast)
{
	const int from = host_of(cast.vm);
	bool web;

	if (!hand_over(cast, &web))
		return false;
	isolate(cast);
	pull_plug(cast.vm, from);
	resume(cast, web);
	on(from);
	CHECK(say(ctl("migrate rollback %s", name_of(cast.vm))));
	return true;
}

/* A move is given up while the destination has the device. */
static bool abort_move(struct cast cast)
{
	const int from = host_of(cast.vm);
	bool web;

	if (!hand_over(cast, &web))
		return false;
	plug(cast.vm, cast.host);
	on(from);
	CHECK(say(ctl("migrate rollback %s", name_of(cast.vm))));
	live(2);
	CHECK(is_reached(cast.vm, from, 7000) && !is_reached(cast.vm, cast.host, 7000));
	pull_plug(cast.vm, cast.host);
	return true;
}

/* A host says that a VM has come, but has no device for it. */
static bool claim(struct cast cast)
{
	return !hosts[cast.host].off && copies_of(cast.vm) && !has_vport(cast.vm, cast.host) &&
	       add_vport(cast.vm, cast.host, "--moved");
}

static bool write_policy(int h)
{
	_cleanup_free_ char *text = host_text("group web { tag app=web }\n"
					      "default in drop\ndefault out allow\n"
					      "all: allow in service tcp 7000, tcp %d\n"
					      "to-web: allow in to web service tcp %d\n"
					      "from-web: allow in from web service tcp %d\n",
					      FIRST_PORT + policies++, TO_WEB, FROM_WEB);

	on(h);
	last_holds = file_replace("/etc/dfw/p.dfw", text, strlen(text)) == 0 &&
		     ctl("policy apply /etc/dfw/p.dfw");
	return last_holds;
}

static bool apply(struct cast cast)
{
	bool waits = false;

	if (cast.host >= OPERATORS || hosts[cast.host].off || !write_policy(cast.host))
		return false;
	EACH_HOST (h)
		waits |= troubled[h];
	live(FOLLOWS_S + (waits ? FLIP_S : 0));
	EACH_HOST (h)
		if (are_connected(cast.host, h))
			CHECK(say(has_last_policy(h)));
	return true;
}

static bool take_over(struct cast cast)
{
	if (cast.host >= OPERATORS || hosts[cast.host].off)
		return false;
	on(cast.host);
	return ctl("cluster takeover");
}

/* X(function, its weight in a drawn story, its description) */
#define STEPS(X)                                                           \
	X(isolate, 3, "the host is cut off")                               \
	X(cut_link, 1, "the host is cut off from the next")                \
	X(heal, 1, "the network is whole")                                 \
	X(linger, 3, "time passes")                                        \
	X(power_off, 2, "the host loses power")                            \
	X(power_on, 2, "the host boots")                                   \
	X(restart_syncds, 1, "each dfwsyncd restarts")                     \
	X(start_vm, 5, "the VM starts on the host")                        \
	X(stop_vm, 2, "the VM stops")                                      \
	X(retag, 1, "the VM gets another tag")                             \
	X(migrate, 2, "the VM migrates to the host")                       \
	X(roll_back_late, 2, "its move to the host is rolled back late")   \
	X(abort_move, 1, "its move to the host is given up")               \
	X(claim, 2, "the host claims the VM's vport")                      \
	X(reuse_address, 1, "a guest on the host gets the VM's address")   \
	X(jump_clock, 1, "the host's clock jumps by two hours")            \
	X(fill_disk, 1, "the host's disk is full")                         \
	X(back_up, 1, "the host's disk is backed up")                      \
	X(restore, 1, "the host is restored from its backup")              \
	X(lose_disk, 2, "the host loses its disk, and is installed again") \
	X(take_over, 2, "the host becomes the writer")                     \
	X(apply, 4, "a policy is applied on the host")

#define STEP_ROW(function, weight, text) {function, weight, text},
static const struct step {
	bool (*happens)(struct cast cast);
	uint32_t weight;
	const char *text;
} steps[] = {STEPS(STEP_ROW)};

static bool happens(const struct step *step, struct cast cast)
{
	const int64_t began = world_ns;

	if (!step->happens(cast))
		return false;
	printf("# %4lld s: %s (h%d, %s)\n", began / SECOND - 1000, step->text, cast.host,
	       name_of(cast.vm));
	live(1);
	return true;
}

/* ---- The end of a story ---------------------------------------------------------------------- */

static void remove_idle_vports(int h)
{
	_cleanup_json_ json_t *list = ask(h, "vport list --local");
	const json_t *one;
	size_t i;

	json_array_foreach (list, i, one)
		if (!json_is_true(json_object_get(one, "attached")))
			CHECK(say(ctl("vport del %s", json_text(one, "name"))));
}

/* The operator stops all copies of a VM but one, and answers each report. */
static void decide(void)
{
	EACH_VM (vm) {
		while (copies_of(vm) > 1) {
			const int h = (int)below(HOSTS);

			if (vms[vm].devices[h])
				pull_plug(vm, h);
		}
	}
	live(FOLLOWS_S);
	EACH_HOST (h) {
		_cleanup_json_ json_t *cluster = ask(h, "cluster status");
		_cleanup_json_ json_t *status = ask(h, "status --local");

		if (has_members(status, "held") || has_members(cluster, "conflicts"))
			remove_idle_vports(h);
		if (h == 0 && has_members(cluster, "forks"))
			CHECK(say(write_policy(h)));
	}
}

/* Ends all faults. Returns false if the cluster then neither is green nor says why. */
static bool repair(void)
{
	heal((struct cast){});
	EACH_HOST (h) {
		on(h);
		world->clock_offset_s = 0;
		world->disk_full = false;
		power_on((struct cast){.host = h});
	}
	return CHECK(say(within(SETTLES_S, is_green_or_named)));
}

static void settle(void)
{
	if (!repair())
		return;
	decide();
	if (CHECK(say(within(SETTLES_S, is_green))))
		CHECK(say(within(FOLLOWS_S, all_decide_alike)));
	memset(troubled, 0, sizeof(troubled));
	collect();
}

/* ---- Stories --------------------------------------------------------------------------------- */

static void tell_of(int vm, bool (*function)(struct cast cast), int h)
{
	const struct step *step = steps;

	while (step->happens != function)
		step++;
	if (check_state.ok && !CHECK(happens(step, (struct cast){h, vm})))
		printf("# it cannot happen that %s: %s\n", step->text, said);
}

#define tell(function, h) tell_of(0, function, h)

static bool is_owned_right(void)
{
	EACH_HOST (h)
		if (!is_listed_right(0, h))
			return false;
	return true;
}

/* VM 0 begins and ends each of these stories on h1. */
static void test_ownership(void)
{
	TEST("a tag that is set during a migration arrives, and no device is open afterwards")
	{
		tell(migrate, 2);
		tell(abort_move, 0);
		tell(migrate, 1);
		settle();
	}
	TEST("a repaired host does not win a VM back that runs elsewhere")
	{
		tell(power_off, 2);
		tell(restart_syncds, 0);
		tell_of(1, start_vm, 1);
		tell(linger, 0);
		CHECK(is_reached(1, 1, 7000));
		settle();
	}
	TEST("...also if the VM's new host had missed its last moves")
	{
		tell(migrate, 0);
		tell(isolate, 1);
		tell(migrate, 2);
		tell(power_off, 2);
		tell(start_vm, 1);
		tell(linger, 0);
		tell(linger, 0);
		CHECK(is_reached(0, 1, 7000));
		settle();
	}
	TEST("a late rollback does not take the vport from the VM")
	{
		tell(migrate, 0);
		tell(roll_back_late, 1);
		repair();
		CHECK(say(within(SETTLES_S, is_owned_right)));
		settle();
	}
	TEST("a member that does not hear the owner cannot take its vport")
	{
		tell(cut_link, 1);
		tell(claim, 2);
		for (int i = 0; i < 10; i++, live(1))
			CHECK(say(is_listed_right(0, 2)));
		settle();
	}
	TEST("a member that claims a vport while it is cut off loses it, and the VM goes on")
	{
		tell(isolate, 2);
		tell(linger, 0);
		tell(claim, 2);
		tell(linger, 0);
		tell(heal, 0);
		for (int i = 0; i < 15; i++, live(1))
			CHECK(is_reached(0, 1, 7000));
		CHECK(!has_vport(0, 2));
		settle();
	}
	TEST("two running copies are both filtered and reported, and the first keeps the vport")
	{
		tell(isolate, 2);
		tell(linger, 0);
		tell(start_vm, 2);
		tell(linger, 0);
		repair();
		live(FOLLOWS_S);
		CHECK(is_reached(0, 1, 7000) && is_reached(0, 2, 7000));
		EACH_HOST (h) {
			on(h);
			CHECK(prints("cluster status", "vm0-0 runs on both h1 and h2"));
			CHECK(prints("vport list", "duplicate"));
		}
	}
	TEST("...and the other copy gets the vport when the first stops")
	{
		tell(stop_vm, 0);
		settle();
		tell(migrate, 1);
	}
}

static void test_restart(void)
{
	static const char *const keys[] = {"ips", "shared_ips", "vlans", "share", "tags"};
	_cleanup_json_ json_t *before = NULL, *after = NULL;

	TEST("a VM that is restarted on another host keeps all that was set on its vport")
	{
		on(1);
		CHECK(say(ctl(
			"vport set vm0-0 --shared-ip 10.77.0.200 --vlan 10,20-29 --share pair")));
		CHECK(say(ctl("vport set vm0-0 --tag +set=later")));
		before = ask(1, "vport show vm0-0");
		live(1);
		tell(power_off, 1);
		tell(start_vm, 0);
		settle();
		after = ask(0, "vport show vm0-0");
		for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
			CHECK(json_equal(json_object_get(before, keys[i]),
					 json_object_get(after, keys[i])));
		CHECK(host_asks("vport-set", json_pack("{s:s, s:s, s:[]}", "name", "vm0-0", "share",
						       "", "shared_ips")));
	}
}

static void test_decisions(void)
{
	TEST("a guest at a deleted VM's address does not get its rights")
	{
		tell(reuse_address, 2);
		settle();
	}
	TEST("a host that has lost its disk joins again, and its VM starts elsewhere")
	{
		tell(lose_disk, 2);
		tell(start_vm, 1);
		settle();
	}
	TEST("the policy of a restored writer holds")
	{
		tell(apply, 0);
		tell(restore, 0);
		tell(apply, 0);
		settle();
	}
	TEST("two writers in a partition end with one policy")
	{
		tell(isolate, 0);
		tell(linger, 0);
		tell(apply, 0);
		tell(take_over, 1);
		tell(apply, 1);
		settle();
	}
	TEST("a takeover by a host that was away takes no host back")
	{
		tell(power_off, 0);
		tell(apply, 1);
		tell(power_off, 1);
		tell(restart_syncds, 0);
		tell(power_on, 0);
		tell(linger, 0);
		tell(take_over, 0);
		settle();
	}
}

static bool becomes_operator(int h)
{
	_cleanup_free_ char *invitation = host_text("%s/invitation", hosts[h].folder);

	on(0);
	if (!ctl_to(invitation, host_text("cluster invite h%d --operator", h)))
		return false;
	on(h);
	return ctl("cluster join %s --address %s", invitation, address(h));
}

static const struct step *draw_step(void)
{
	uint32_t sum = 0, draw;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(steps); i++)
		sum += steps[i].weight;
	for (i = 0, draw = below(sum); draw >= steps[i].weight; i++)
		draw -= steps[i].weight;
	return &steps[i];
}

static void test_drawn(void)
{
	TEST("a story that the seed draws")
	{
		for (int told = 0; told < STORY_MAX && check_state.ok;)
			told += happens(draw_step(),
					(struct cast){(int)below(HOSTS), (int)below(WANDERERS)});
		settle();
	}
}

int main(int argc, char **argv)
{
	static void (*const written[])(void) = {test_ownership, test_restart, test_decisions};
	const char *seed = argc > 1 ? argv[1] : getenv("DFW_SEED");
	const char *stories = argc > 2 ? argv[2] : getenv("DFW_STORIES");

	random_state = (seed ? strtoull(seed, NULL, 0) : 1) * 0x9e3779b97f4a7c15ULL + 1;
	TEST("three hosts make a cluster, with VMs and a policy")
	{
		CHECK(say(make_cluster() && becomes_operator(1) && write_policy(0)));
		world_parts = parts;
		EACH_HOST (h) {
			on(h);
			remove_taps();
			CHECK(say(create_vm(WITNESS(h), h, "witness")));
		}
		CHECK(say(create_vm(0, 1, "web")) && say(create_vm(1, 2, "guest")));
		settle();
		EACH_HOST (h)
			back_up((struct cast){.host = h});
	}
	for (size_t i = 0; i < ARRAY_SIZE(written) && !stories && !check_state.failed; i++)
		written[i]();
	for (int i = stories ? atoi(stories) : 2; i > 0 && !check_state.failed; i--)
		test_drawn();
	EACH_HOST (h)
		power_on((struct cast){.host = h});
	return cluster_end();
}
