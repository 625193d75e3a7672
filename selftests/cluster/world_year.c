// SPDX-License-Identifier: GPL-2.0
/*
 * An operator's year in a cluster: hosts are cut off, lose power or their disks, are restored,
 * cloned and restarted, and take over. VMs move, stop, start elsewhere and get old addresses. It is
 * built as world_year, and as `year` for real namespaces, see <ground.h>. A story is a list of
 * steps, written down or drawn by a seed. These must hold:
 *
 *   - No running VM is open. That is checked each second.
 *   - After each step: a host that has reached a change's host for 5 s passes no denied packet.
 *   - After each step: if all is green, all hosts decide alike.
 *   - 30 s after the last fault all is green, or the cluster names a decision for an operator.
 *     Then all hosts decide as the VMs' tags and the last policy say.
 *
 * Usage: world_year [SEED [STORIES]]. Each seed draws one story, and seed 0, the default, tells the
 * written ones. A *year* is one cluster that lives the stories of 25 seeds in a row, so a run
 * begins with the first seed of its year.
 *
 * A new kind of event is a function and a row of STEPS.
 */
#define SPARES 1
#include <time.h>

#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/ground.h"
#include "selftests/support/classifier/random.h"

#define FOLLOWS_S     5
#define SETTLES_S     30
#define HANDED_OVER_S 120 /* a host keeps the entry of a vport that has moved away */
#define OVERTAKES_MS  6000
#define TO_WEB	      7003 /* open on the VMs with the tag app=web */
#define FROM_WEB      7004 /* open to them */
#define FROM_GUEST    7005 /* open to the VMs with the tag app=guest */
#define FIRST_PORT    7100 /* each policy opens one port of its own, from this one on */
#define STORY_MAX     8	   /* steps; the first SEEDS stories have half as many */
#define YEAR_SEEDS    25
#define SEEDS	      200
#define CLONE	      HOSTS /* the spare machine */
#define NEVER	      INT64_MAX
#define UNUSED	      __attribute__((unused))

/* The first VMs wander. Each host also has a witness, which stays and starts with the host. */
#define WANDERERS     2
#define VMS	      (WANDERERS + HOSTS)
#define WITNESS(host) (WANDERERS + (host))

static struct {
	uint8_t life;		 /* counts the VMs that have had this address */
	uint32_t devices[HOSTS]; /* its device on each host where it runs */
	bool web;		 /* its tag, as far as it is sure */
	int64_t sure_ms;	 /* since when all hosts should know that; NEVER: it is not sure */
} vms[VMS];

static bool cut[HOSTS + SPARES][HOSTS + SPARES];
static bool troubled[HOSTS]; /* a fault has hit it since all was green */
static bool full[HOSTS];     /* its disk */
static bool any_was_full;
static int64_t clock_error_s[HOSTS];
static int64_t contact_ms[HOSTS][HOSTS]; /* since when two hosts work and reach each other */
static int cloned = -1;			 /* the host whose copy runs on the spare machine */

static struct {
	int nr;	       /* that were written */
	int oldest;    /* that a host may have, or that a backup had when it was restored */
	bool holds;    /* the last one was accepted, and no fault excuses its loss */
	bool may_fork; /* there may be two writers */
	int host;      /* that has written the last one */
	int64_t written_ms;
} policies;

static FILE *story; /* the steps so far */

#define EACH_HOST(h) for (int h = 0; h < HOSTS; h++)
#define EACH_VM(vm)  for (int vm = 0; vm < VMS; vm++)

/* Notes why a check fails, and returns false. */
#define because(...) (snprintf(said, sizeof(said), __VA_ARGS__), false)

static int64_t now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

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
	vms[vm].sure_ms = NEVER;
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
	return ground.passes ? ground.passes(vms[vm].devices[h], to_vm, f.bytes, f.len)
			     : device_passes(vms[vm].devices[h], to_vm, &f);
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
	for (const int64_t end_ms = now_ms() + seconds * 1000LL; check_state.ok;) {
		const int64_t left_ms = end_ms - now_ms();

		if (holds())
			return true;
		if (left_ms <= 0)
			break;
		live(left_ms > 2000 && left_ms < seconds * 1000LL - 3000 ? 2 : 1);
	}
	return false;
}

static bool are_connected(int one, int other)
{
	return !troubled[one] && !troubled[other];
}

static bool works(int h)
{
	return !hosts[h].off && !full[h] && (h != cloned || !troubled[h]);
}

/* Call this after each change of the faults. `restarted` is a host, or -1. */
static void note_contacts(int restarted)
{
	EACH_HOST (one)
		EACH_HOST (other) {
			int64_t *since = &contact_ms[one][other];

			if (!works(one) || !works(other) || cut[one][other])
				*since = NEVER;
			else if (*since == NEVER || one == restarted || other == restarted)
				*since = now_ms();
		}
}

/* Has the host had the time to follow a change that `from` has made? */
static bool must_follow(int h, int from, int64_t change_ms)
{
	const int64_t due_ms = now_ms() - FOLLOWS_S * 1000LL;

	return change_ms <= due_ms && contact_ms[h][from] <= due_ms;
}

/* ---- The hosts' reports ---------------------------------------------------------------------- */

/* The problems of `dfwctl status` that only an operator can end. */
static const char *const decisions[] = {"duplicate", "conflict",      "fork",
					"clone",     "vport-blocked", "vm-stranded"};

static json_t *problems[HOSTS]; /* as the last look has found them */

static bool is_decision(const json_t *problem)
{
	for (size_t i = 0; i < ARRAY_SIZE(decisions); i++)
		if (strcmp(json_text(problem, "name"), decisions[i]) == 0)
			return true;
	return false;
}

/* Has the host reported such a problem, with `word` in its subject or text? */
static bool reports(int h, const char *name, const char *word)
{
	const json_t *one;
	size_t i;

	json_array_foreach (problems[h], i, one)
		if (strcmp(json_text(one, "name"), name) == 0 &&
		    (strstr(json_text(one, "text"), word) ||
		     strstr(json_text_or(one, "subject", ""), word)))
			return true;
	return false;
}

static bool any_reports(const char *name)
{
	EACH_HOST (h)
		if (reports(h, name, ""))
			return true;
	return false;
}

/* The host's own devices are virtual here, so dfw takes them for VMs without a vport. And a loss of
 * flows, or of their records in a crash or on a full disk, is reported for longer than a story
 * waits. */
static bool is_no_fault(const json_t *problem)
{
	if (strcmp(json_text(problem, "name"), "unguarded") == 0)
		return strncmp(json_text(problem, "subject"), "vm", 2) != 0;
	if (strcmp(json_text(problem, "name"), "records-lost") == 0)
		return strstr(json_text(problem, "text"), "has crashed") ||
		       (any_was_full && strstr(json_text(problem, "text"), "names the gaps"));
	return strcmp(json_text(problem, "name"), "flows-lost") == 0;
}

/* Does the host report no problem? With `or_decided`, an operator's decision may be open. */
static bool host_is_green(int h, bool or_decided)
{
	_cleanup_json_ json_t *status = NULL;
	const json_t *one;
	size_t i;

	json_decref(TAKE_PTR(problems[h]));
	if (hosts[h].off)
		return false;
	status = ask(h, "status");
	problems[h] = json_incref(json_object_get(status, "problems"));
	for (i = json_array_size(problems[h]); i-- > 0;)
		if (is_no_fault(json_array_get(problems[h], i)))
			json_array_remove(problems[h], i);
	json_array_foreach (problems[h], i, one)
		if (!or_decided || !is_decision(one))
			return because("h%d reports %s of %s: %s", h, json_text(one, "name"),
				       json_text_or(one, "host", "the cluster"),
				       json_text(one, "text"));
	return problems[h];
}

static bool is_green(void)
{
	EACH_HOST (h)
		if (!host_is_green(h, false))
			return false;
	return true;
}

/* Is a VM that runs twice named: on all hosts, or as held on one of its own? A VM that got a second
 * vport in a partition is a conflict. */
static bool is_named(int vm)
{
	bool on_all = true;

	EACH_HOST (h) {
		if (vms[vm].devices[h] && reports(h, "vport-blocked", name_of(vm)))
			return true;
		on_all &= reports(h, "conflict", "") || reports(h, "duplicate", name_of(vm));
	}
	return on_all || because("%s runs twice, unreported", name_of(vm));
}

static bool is_green_or_named(void)
{
	bool green = true;

	EACH_HOST (h)
		if (!(green &= host_is_green(h, true)) && cloned < 0)
			return false;
	/* Other hosts may follow the clone and miss the original, until an operator decides. */
	if (cloned >= 0)
		return any_reports("clone") || because("no host names the clone of h%d", cloned);
	EACH_VM (vm)
		if (copies_of(vm) > 1 && !is_named(vm))
			return false;
	return true;
}

static const json_t *find_vport(const json_t *list, int vm, const char *state)
{
	const json_t *one;
	size_t i;

	json_array_foreach (list, i, one)
		if (strcmp(json_text(one, "name"), name_of(vm)) == 0 &&
		    json_text_or(one, "host", "h?")[1] == '0' + host_of(vm) &&
		    strcmp(json_text_or(one, "state", ""), state) == 0)
			return one;
	return NULL;
}

static bool is_in_list(const json_t *list, int vm, int h)
{
	return find_vport(list, vm, "enforcing") ||
	       because("h%d does not list %s as enforcing on h%d", h, name_of(vm), host_of(vm));
}

static bool is_listed_right(int vm, int h)
{
	_cleanup_json_ json_t *list = ask(h, "vport list");

	return is_in_list(list, vm, h);
}

/* ---- The hosts' verdicts --------------------------------------------------------------------- */

/* Does the host's witness give the VM's address the rights of a web VM? */
static bool takes_for_web(int h, int vm)
{
	return syn_passes(WITNESS(h), h, side_of(vm), true, FROM_WEB);
}

static bool knows_tag(int h, int vm, bool web)
{
	return vm == WITNESS(h) || takes_for_web(h, vm) == web ||
	       because("h%d %s %s for a web VM", h, web ? "does not take" : "takes", name_of(vm));
}

static bool opens_policy(int h, int policy)
{
	return is_reached(WITNESS(h), h, FIRST_PORT + policy);
}

static bool has_last_policy(int h)
{
	for (int i = policies.oldest; i < policies.nr; i++)
		if (opens_policy(h, i) != (i == policies.nr - 1))
			return because("h%d lacks the last policy", h);
	return true;
}

/* Whether the other hosts have taken the clone for this host, and its status says so. */
static bool is_refused_as_clone(int h)
{
	_cleanup_json_ json_t *status = NULL;

	if (h != cloned)
		return false;
	status = ask(h, "cluster status");
	return json_text(status, "clone_of") != NULL;
}

static bool all_follow(void)
{
	EACH_HOST (h) {
		if (policies.holds && !policies.may_fork &&
		    must_follow(h, policies.host, policies.written_ms) && !has_last_policy(h) &&
		    !is_refused_as_clone(h))
			return false;
		for (int vm = 0; vm < WANDERERS; vm++)
			if (copies_of(vm) == 1 && !vms[vm].web &&
			    must_follow(h, host_of(vm), vms[vm].sure_ms) &&
			    !knows_tag(h, vm, false))
				return false;
	}
	return true;
}

static bool decide_alike(void)
{
	for (int h = 1; h < HOSTS; h++) {
		for (int i = policies.oldest; i < policies.nr; i++)
			if (opens_policy(h, i) != opens_policy(0, i))
				return because("h0 and h%d differ on port %d", h, FIRST_PORT + i);
		for (int vm = 0; vm < WANDERERS; vm++)
			if (copies_of(vm) && takes_for_web(h, vm) != takes_for_web(0, vm))
				return because("h0 and h%d differ on %s", h, name_of(vm));
	}
	return true;
}

/* The packets come first and last, since they are cheap, and a change may arrive meanwhile. */
static bool green_is_true(void)
{
	EACH_HOST (h)
		if (hosts[h].off)
			return true;
	return decide_alike() || !is_green() || decide_alike();
}

static bool decides_right(int h)
{
	_cleanup_json_ json_t *list = ask(h, "vport list");

	if (policies.holds && !has_last_policy(h))
		return false;
	EACH_VM (vm)
		if (copies_of(vm) &&
		    ((list && !is_in_list(list, vm, h)) || !knows_tag(h, vm, vms[vm].web)))
			return false;
	return true;
}

static bool all_decide_right(void)
{
	EACH_VM (vm) {
		const int at = host_of(vm);

		if (at < 0)
			continue;
		if (vm < WANDERERS && vms[vm].sure_ms == NEVER)
			vms[vm].web = is_web(vm, at);
		if (!is_reached(vm, at, 7000) || is_reached(vm, at, TO_WEB) != vms[vm].web)
			return because("%s is blocked, or has another tag's rules", name_of(vm));
	}
	EACH_HOST (h)
		if (!decides_right(h))
			return false;
	return decide_alike();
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
	const int a = number_of(one), b = number_of(other);

	return cut[a][b] || hosts[a].off || hosts[b].off;
}

static void cut_between(int one, int other)
{
	cut[one][other] = cut[other][one] = troubled[one] = true;
	ground.part(parts);
	note_contacts(-1);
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
	ground.part(parts);
	note_contacts(-1);
	return true;
}

static bool pause_briefly(struct cast cast UNUSED)
{
	live(FOLLOWS_S - 1);
	return true;
}

static bool linger(struct cast cast UNUSED)
{
	live(14);
	return true;
}

static void switch_off(int machine)
{
	hosts[machine].off = true;
	ground.part(parts);
	on(machine);
	kill(host->dfwd, SIGKILL);
	syncd_end(machine, SIGKILL);
	dfwd_reap(0);
}

static bool power_off(struct cast cast)
{
	if (hosts[cast.host].off)
		return false;
	switch_off(cast.host);
	ground.fill_disk(full[cast.host] = false);
	clock_error_s[cast.host] = 0;
	troubled[cast.host] = true;
	note_contacts(-1);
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

static void change_sync_db(const char *sql)
{
	_cleanup_free_ char *path = host_text("%s%s", host->folder, SYNC_DB);

	CHECK(host_sql(path, "%s", sql));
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

static void make_kernel(int machine)
{
	static const char *const lost[] = {"sys", "run", "objects", "state"};

	on(machine);
	for (size_t i = 0; i < ARRAY_SIZE(lost); i++)
		remove_part(lost[i]);
	host_make_kernel();
	remove_taps();
}

static void start_daemons(int machine)
{
	hosts[machine].off = false;
	ground.part(parts);
	on(machine);
	CHECK(dfwd_start());
	syncd_start(machine);
	note_contacts(machine);
}

/* Boots a new kernel with the host's disk. */
static void boot(int h)
{
	make_kernel(h);
	start_daemons(h);
}

static bool power_on(struct cast cast)
{
	if (!hosts[cast.host].off)
		return false;
	boot(cast.host);
	CHECK(say(start_vm((struct cast){cast.host, WITNESS(cast.host)})));
	return true;
}

static bool restart_daemons(struct cast cast)
{
	if (hosts[cast.host].off || full[cast.host])
		return false;
	on(cast.host);
	syncd_end(cast.host, SIGTERM);
	dfwd_end(SIGTERM);
	troubled[cast.host] = true;
	start_daemons(cast.host);
	return true;
}

static bool jump_clock(struct cast cast)
{
	if (!ground.set_clock || hosts[cast.host].off)
		return false;
	on(cast.host);
	ground.set_clock(clock_error_s[cast.host] += below(2) ? 7200 : -7200);
	return true;
}

static bool fill_disk(struct cast cast)
{
	if (hosts[cast.host].off)
		return false;
	on(cast.host);
	ground.fill_disk(full[cast.host] = troubled[cast.host] = any_was_full = true);
	note_contacts(-1);
	return true;
}

#define DISK "var/lib/dfw/t"

static bool copy_disk(int from_host, const char *from, int to_host, const char *to)
{
	_cleanup_free_ char *command =
		host_text("rm -rf %1$s/%2$s && cp -a %3$s/%4$s %1$s/%2$s", hosts[to_host].folder,
			  to, hosts[from_host].folder, from);

	return CHECK(system(command) == 0);
}

static int backed_up_policy[HOSTS];
static int64_t restored_ms; /* the last restore */

static bool back_up(struct cast cast)
{
	backed_up_policy[cast.host] = policies.oldest;
	return copy_disk(cast.host, DISK, cast.host, "backup");
}

static bool restore(struct cast cast)
{
	if (cast.host == cloned)
		return false;
	EACH_HOST (h) {
		policies.holds &= !troubled[h];
		policies.may_fork |= troubled[h];
	}
	/* The host loses the policy that it has written, and must learn it from another. */
	EACH_HOST (h)
		if (policies.host == cast.host)
			policies.host = h;
	if (policies.oldest > backed_up_policy[cast.host])
		policies.oldest = backed_up_policy[cast.host];
	power_off(cast);
	for (int vm = 0; vm < WANDERERS; vm++)
		vms[vm].sure_ms = NEVER;
	copy_disk(cast.host, "backup", cast.host, DISK);
	restored_ms = now_ms();
	power_on(cast);
	/* The others take its handshakes for replays, until they miss its answers and begin their
	 * own. It then learns that it is behind, and starts its core again (I4). */
	EACH_HOST (h)
		if (contact_ms[h][cast.host] != NEVER)
			contact_ms[h][cast.host] = contact_ms[cast.host][h] =
				now_ms() + OVERTAKES_MS;
	live(1);
	return true;
}

/* The first host has the CA. It forgets the host, and invites the new installation. */
static bool lose_disk(struct cast cast)
{
	const char *force = "--force";

	if (cast.host == 0 || cast.host == cloned || troubled[0] || cut[0][cast.host])
		return false;
	if (cast.host == policies.host && troubled[cast.host])
		policies.holds = false;
	power_off(cast);
	live(1);
	on(0);
	if (cast.host < operators)
		CHECK(say(ctl("cluster takeover")));
	/* A CA that was once restored wants to see another host alive before it signs. */
	EACH_HOST (h)
		if (h != 0 && !troubled[h])
			force = "";
	CHECK(say(ctl("cluster forget h%d %s", cast.host, force)));
	on(cast.host);
	remove_part(DISK);
	boot(cast.host);
	CHECK(say(joins(cast.host)));
	live(FOLLOWS_S);
	CHECK(say(create_vm(WITNESS(cast.host), cast.host, "witness")));
	return back_up(cast);
}

/* Another machine boots from a copy of the host's disk, with an address of its own. */
static bool clone_host(struct cast cast)
{
	if (cloned >= 0)
		return false;
	host = &hosts[CLONE];
	if (host->folder)
		make_kernel(CLONE);
	else
		host_begin();
	copy_disk(cast.host, DISK, CLONE, DISK);
	CHECK(say(ctl("cluster address %s", address(CLONE))));
	cloned = cast.host;
	start_daemons(CLONE);
	return true;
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
		note_contacts(h);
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

	vms[vm].sure_ms = NEVER;
	return ctl("vport set %s --tag app=%s", name_of(vm), web ? "guest" : "web") ? !web : web;
}

/* Is the VM the only copy, and on a host that has had no fault since all was green? */
static bool is_calm(int vm)
{
	const int at = host_of(vm);

	return at >= 0 && copies_of(vm) == 1 && !troubled[at] && is_reached(vm, at, 7000) &&
	       is_listed_right(vm, host_of(vm));
}

static void be_sure(int vm, bool web)
{
	vms[vm].web = web;
	vms[vm].sure_ms = now_ms();
}

static bool retag(struct cast cast)
{
	if (!is_calm(cast.vm))
		return false;
	be_sure(cast.vm, change_tag(cast.vm, host_of(cast.vm)));
	return true;
}

/* The next VM that starts gets its address. */
static bool delete_vm(struct cast cast)
{
	const int at = host_of(cast.vm);

	if (!is_calm(cast.vm))
		return false;
	pull_plug(cast.vm, at);
	CHECK(say(ctl("vport del %s", name_of(cast.vm))));
	vms[cast.vm].life++;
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
	live(1);
	if (!create_vm(cast.vm, cast.host, "guest"))
		return true;
	live(FOLLOWS_S);
	EACH_HOST (h)
		if (are_connected(from, h) && CHECK(say(knows_tag(h, cast.vm, false))) &&
		    are_connected(cast.host, h))
			CHECK(syn_passes(WITNESS(h), h, side_of(cast.vm), true, FROM_GUEST));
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
	*web = change_tag(cast.vm, from);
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
	_cleanup_free_ char *text =
		host_text("group web { tag app=web }\n"
			  "group guests { tag app=guest }\n"
			  "default in drop\ndefault out allow\n"
			  "all: allow in service tcp 7000, tcp %d\n"
			  "to-web: allow in to web service tcp %d\n"
			  "from-web: allow in from web service tcp %d\n"
			  "from-guest: allow in from guests service tcp %d\n",
			  FIRST_PORT + policies.nr++, TO_WEB, FROM_WEB, FROM_GUEST);

	on(h);
	policies.holds = file_replace("/etc/dfw/p.dfw", text, strlen(text)) == 0 &&
			 ctl("policy apply /etc/dfw/p.dfw");
	policies.host = h;
	policies.written_ms = now_ms();
	return policies.holds;
}

static bool apply(struct cast cast)
{
	return cast.host < operators && !hosts[cast.host].off && write_policy(cast.host);
}

static bool take_over(struct cast cast)
{
	if (cast.host >= operators || hosts[cast.host].off)
		return false;
	EACH_HOST (h)
		policies.may_fork |= troubled[h];
	on(cast.host);
	return ctl("cluster takeover");
}

/* X(function, its weight in a drawn story, its description) */
#define STEPS(X)                                                           \
	X(isolate, 6, "the host is cut off")                               \
	X(cut_link, 2, "the host is cut off from the next")                \
	X(heal, 3, "the network is whole")                                 \
	X(pause_briefly, 4, "5 s pass")                                    \
	X(linger, 3, "15 s pass")                                          \
	X(power_off, 3, "the host loses power")                            \
	X(power_on, 4, "the host boots")                                   \
	X(restart_syncds, 2, "each dfwsyncd restarts")                     \
	X(restart_daemons, 1, "both daemons of the host restart")          \
	X(start_vm, 10, "the VM starts on the host")                       \
	X(stop_vm, 3, "the VM stops")                                      \
	X(delete_vm, 2, "the VM is deleted")                               \
	X(retag, 4, "the VM gets another tag")                             \
	X(migrate, 4, "the VM migrates to the host")                       \
	X(roll_back_late, 4, "its move to the host is rolled back late")   \
	X(abort_move, 2, "its move to the host is given up")               \
	X(claim, 4, "the host claims the VM's vport")                      \
	X(reuse_address, 2, "a guest on the host gets the VM's address")   \
	X(jump_clock, 2, "the host's clock jumps by two hours")            \
	X(fill_disk, 2, "the host's disk is full")                         \
	X(back_up, 1, "the host's disk is backed up")                      \
	X(restore, 1, "the host is restored from its backup")              \
	X(lose_disk, 2, "the host loses its disk, and is installed again") \
	X(clone_host, 1, "the host is cloned")                             \
	X(take_over, 4, "the host becomes the writer")                     \
	X(apply, 8, "a policy is applied on the host")

#define STEP_ROW(function, weight, text) {function, weight, text},
static const struct step {
	bool (*happens)(struct cast cast);
	uint32_t weight;
	const char *text;
} steps[] = {STEPS(STEP_ROW)};

static bool happens(const struct step *step, struct cast cast)
{
	const int64_t began_ms = now_ms();

	if (!step->happens(cast))
		return false;
	fprintf(story, "# %7.1f s: %s (h%d, %s)\n", (double)began_ms / 1000, step->text, cast.host,
		name_of(cast.vm));
	live(1);
	if (check_state.ok && CHECK(say(all_follow())))
		CHECK(say(within(FOLLOWS_S, green_is_true)));
	return true;
}

/* ---- The end of a story ---------------------------------------------------------------------- */

static void remove_idle_vports(int h)
{
	_cleanup_json_ json_t *list = ask(h, "vport list --local");
	const json_t *one;
	size_t i;

	/* Another host may take a vport over in between. If one stays, so does its report. */
	json_array_foreach (list, i, one)
		if (!json_is_true(json_object_get(one, "attached")))
			ctl("vport del --local %s", json_text(one, "name"));
}

static void end_clone(void)
{
	if (cloned < 0)
		return;
	on(CLONE);
	CHECK(say(ctl("cluster leave --force=last-ca,writer")));
	switch_off(CLONE);
	troubled[cloned] = true;
	cloned = -1;
	live(14);
}

/* The operator answers each report, and stops all copies of a VM but one. Returns false if there
 * was nothing to decide. */
static bool decide(void)
{
	const char *name = NULL;
	bool copies = false;

	EACH_HOST (h)
		name = name ?: json_text(json_array_get(problems[h], 0), "name");
	if (!name)
		return false;
	fprintf(story, "# %7.1f s: the operator answers: %s\n", (double)now_ms() / 1000, name);
	if (cloned >= 0) {
		end_clone();
		return true;
	}
	EACH_VM (vm) {
		while (copies_of(vm) > 1) {
			const int h = (int)below(HOSTS);

			if (vms[vm].devices[h])
				pull_plug(vm, h);
			copies = true;
		}
	}
	if (copies) {
		live(FOLLOWS_S);
		return true;
	}
	EACH_HOST (h)
		if (reports(h, "vport-blocked", "") || any_reports("conflict"))
			remove_idle_vports(h);
	if (any_reports("fork"))
		CHECK(say(write_policy(0)));
	return true;
}

/* Ends all faults. Returns false if the cluster then neither is green nor says why. */
static bool repair(void)
{
	fprintf(story, "# %7.1f s: all faults end\n", (double)now_ms() / 1000);
	EACH_HOST (h) {
		on(h);
		if (clock_error_s[h])
			ground.set_clock(clock_error_s[h] = 0);
		if (full[h])
			ground.fill_disk(full[h] = false);
		power_on((struct cast){.host = h});
	}
	heal((struct cast){});
	return CHECK(say(within(SETTLES_S, is_green_or_named)));
}

/* One decision may bring up the next. */
static bool is_decided(void)
{
	return is_green_or_named() && !decide();
}

/* A conflict may show only after the cluster was green for a moment. */
static bool is_settled(void)
{
	if (all_decide_right())
		return true;
	/* The last call gives the reason if all is green. */
	return is_green_or_named() && (!decide() || within(SETTLES_S, is_decided)) &&
	       all_decide_right();
}

/* A host keeps the entry of a vport that it has handed over. If a restore has made the new owner
 * forget the vport, no operator can remove that entry, and it may conflict until it expires. */
static bool gets_decided(void)
{
	const bool entry_may_stay = now_ms() < restored_ms + 1000 * HANDED_OVER_S;

	if (within(SETTLES_S, is_decided))
		return true;
	return entry_may_stay && any_reports("conflict") && within(HANDED_OVER_S, is_decided);
}

static void settle(void)
{
	if (!check_state.ok || !repair() || (decide() && !CHECK(say(gets_decided()))) ||
	    !CHECK(say(within(FOLLOWS_S, is_settled))))
		return;
	for (int vm = 0; vm < WANDERERS; vm++)
		be_sure(vm, vms[vm].web);
	memset(troubled, 0, sizeof(troubled));
	note_contacts(-1);
	policies.may_fork = false;
	if (policies.holds)
		policies.oldest = policies.nr > 1 ? policies.nr - 2 : 0;
}

/* ---- Stories --------------------------------------------------------------------------------- */

/* A failure leaves the cluster in an unknown state, so no story follows it. */
#define STORY(name)              \
	if (!check_state.failed) \
	TEST(name)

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

static json_int_t epoch_of(int vm, int h)
{
	_cleanup_json_ json_t *vport = ask(h, "vport show %s", name_of(vm));

	return json_number(vport, "epoch");
}

/* Whether the last line of this host's log with `first` comes before the last with `second`. */
static bool has_logged(const char *first, const char *second)
{
	_cleanup_free_ char *command =
		host_text("grep -e '%s' -e '%s' %s | tail -n 1 | grep -q '%s'", first, second,
			  host->log, second);

	return system(command) == 0;
}

/* VM 0 begins and ends each of these stories on h1. */
static void test_ownership(void)
{
	STORY("a tag that is set during a migration arrives, and no device is open afterwards")
	{
		tell(migrate, 2);
		tell(abort_move, 0);
		tell(migrate, 1);
		settle();
	}
	STORY("dfwd attaches a device that is there, before it activates the device's vport")
	{
		bool web;

		CHECK(hand_over((struct cast){2, 0}, &web));
		on(2);
		kill(host->dfwd, SIGSTOP);
		ctl("migrate activate %s", name_of(0));
		plug(0, 2);
		kill(host->dfwd, SIGCONT);
		live(2);
		on(2);
		CHECK(has_logged("is enforced", "is active here"));
		pull_plug(0, 1);
		settle();
		tell(migrate, 1);
		settle();
	}
	STORY("a repaired host does not win a VM back that runs elsewhere")
	{
		tell(power_off, 2);
		tell(restart_syncds, 0);
		tell_of(1, start_vm, 1);
		tell(linger, 0);
		CHECK(is_reached(1, 1, 7000));
		settle();
	}
	STORY("...also if the VM's new host had missed its last moves")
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
	STORY("a late rollback does not take the vport from the VM")
	{
		tell(migrate, 0);
		tell(roll_back_late, 1);
		repair();
		CHECK(say(within(SETTLES_S, is_owned_right)));
		settle();
	}
	STORY("a member that does not hear the owner cannot take its vport")
	{
		const json_int_t epoch = epoch_of(0, 1);

		tell(cut_link, 1);
		tell(claim, 2);
		for (int i = 0; i < 10; i++, live(1)) {
			_cleanup_json_ json_t *list = ask(2, "vport list");

			CHECK(find_vport(list, 0, "unknown") && say(is_listed_right(0, 0)));
		}
		CHECK(epoch && epoch_of(0, 1) == epoch);
		settle();
	}
	STORY("a member that claims a vport while it is cut off loses it, and the VM goes on")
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
	STORY("two running copies are both filtered and reported, and the first keeps the vport")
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
	STORY("...and the other copy gets the vport when the first stops")
	{
		tell(stop_vm, 0);
		settle();
		tell(migrate, 1);
	}
}

/* VM 0 begins and ends each of these stories on h1. */
static void test_outdated_answers(void)
{
	STORY("a destination that has not prepared is not ready, even if it has the replica")
	{
		/* One of the two other hosts has it. */
		for (int to = 0; to < HOSTS; to += 2) {
			kill(hosts[to].dfwd, SIGSTOP);
			on(1);
			CHECK(!ctl("migrate prepare %s --to h%d --wait 1", name_of(0), to));
			ctl("migrate rollback %s", name_of(0));
			kill(hosts[to].dfwd, SIGCONT);
			live(15);
		}
	}
	STORY("a vport that was prepared in vain and then deleted is prepared anew")
	{
		on(2);
		kill(host->dfwd, SIGSTOP);
		on(1);
		CHECK(!ctl("migrate prepare %s --to h2 --wait 1", name_of(0)));
		ctl("migrate rollback %s", name_of(0));
		kill(hosts[2].dfwd, SIGCONT);
		live(1);
		on(2);
		CHECK(say(ctl("vport del --local %s", name_of(0))));
		tell(migrate, 2);
		tell(migrate, 1);
	}
	STORY("dfwd's last report on a vport that has left does not bring the vport back")
	{
		/* One of the three sources becomes the vport's replica host. */
		for (int i = 0; i < HOSTS && check_state.ok; i++) {
			const int from = host_of(0);
			const struct cast next = {(from + 1) % HOSTS, 0};
			bool web;

			CHECK(hand_over(next, &web));
			kill(hosts[from].dfwd, SIGSTOP);
			pull_plug(0, from);
			resume(next, web);
			live(1);
			on(from);
			dfwd_end(SIGKILL);
			CHECK(dfwd_start());
			live(2);
			CHECK(!has_vport(0, from));
		}
		settle();
	}
}

static void test_restart(void)
{
	static const char *const keys[] = {"ips", "shared_ips", "vlans", "share", "tags"};
	_cleanup_json_ json_t *before = NULL, *after = NULL;

	STORY("a VM that is restarted on another host keeps all that was set on its vport")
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
	STORY("a guest at a deleted VM's address does not get its rights")
	{
		tell(reuse_address, 2);
		CHECK(copies_of(0) == 1);
		settle();
	}
	STORY("a host that has lost its disk joins again, and its VM starts elsewhere")
	{
		tell(lose_disk, 2);
		tell(start_vm, 1);
		settle();
	}
	STORY("the policy of a restored writer holds")
	{
		tell(apply, 0);
		tell(apply, 0);
		tell(restore, 0);
		tell(apply, 0);
		tell(pause_briefly, 0);
		settle();
	}
	STORY("a restored host that repeats its last incarnation, with more vports, is heard")
	{
		tell(migrate, 0);
		tell_of(1, start_vm, 0);
		tell(back_up, 0);
		tell(migrate, 1);
		tell_of(1, migrate, 1);
		tell(restart_syncds, 0);
		tell(pause_briefly, 0);
		/* The other hosts' inventory gives this tag to the restored one again. */
		on(0);
		CHECK(say(ctl("vport set %s --tag app=web", name_of(WITNESS(0)))));
		live(1);
		tell(restore, 0);
		vms[WITNESS(0)].web = true;
		settle();
		on(0);
		CHECK(say(ctl("vport set %s --tag app=witness", name_of(WITNESS(0)))));
		vms[WITNESS(0)].web = false;
		settle();
	}
	STORY("two writers in a partition end with one policy")
	{
		tell(isolate, 0);
		tell(linger, 0);
		tell(apply, 0);
		tell(take_over, 1);
		tell(apply, 1);
		settle();
	}
	STORY("a takeover by a host that was away takes no host back")
	{
		tell(power_off, 0);
		tell(apply, 1);
		tell(power_off, 1);
		/* Without its saved registry, h2 has only its cluster log to go by. */
		tell(power_off, 2);
		on(2);
		change_sync_db("DELETE FROM settings WHERE key = 'registry_host'");
		tell(power_on, 2);
		tell(power_on, 0);
		tell(linger, 0);
		tell(take_over, 0);
		tell(pause_briefly, 0);
		CHECK(say(has_last_policy(0) && has_last_policy(2)));
		settle();
	}
}

static json_int_t term_of(int h)
{
	_cleanup_json_ json_t *status = ask(h, "cluster status");

	return json_number(status, "term");
}

static void test_terms(void)
{
	STORY("a restored writer that records its old term again learns the later one")
	{
		tell(back_up, 0);
		tell(take_over, 0);
		tell(pause_briefly, 0);
		/* No other operator's host is left to record the later term again. */
		tell(power_off, 1);
		tell(isolate, 0);
		tell(restore, 0);
		tell(power_off, 0);
		on(0);
		change_sync_db("DELETE FROM log");
		tell(power_on, 0);
		live(20);
		CHECK(term_of(0) < term_of(2));
		tell(heal, 0);
		tell(linger, 0);
		CHECK(term_of(0) == term_of(2));
		settle();
	}
	STORY("the error of a rollout ends when a takeover has abandoned it")
	{
		tell(take_over, 1);
		tell(pause_briefly, 0);
		tell(isolate, 0);
		tell(fill_disk, 1);
		CHECK(!write_policy(1));
		tell(take_over, 0);
		tell(heal, 0);
		tell(linger, 0);
		settle();
	}
}

static bool admits_stranger(int h)
{
	return syn_passes(WITNESS(h), h, host_side(99), true, 7000);
}

static void test_catching_up(void)
{
	STORY("a host has the policy 5 s after a partition of two minutes")
	{
		tell(isolate, 2);
		tell(apply, 0);
		live(120);
		CHECK(has_last_policy(0) && has_last_policy(1) && !has_last_policy(2));
		heal((struct cast){});
		live(FOLLOWS_S);
		EACH_HOST (h)
			CHECK(say(has_last_policy(h)));
		settle();
	}
	STORY("a block that a host has missed holds there 5 s after the partition")
	{
		tell(isolate, 2);
		tell(linger, 0);
		on(0);
		CHECK(prints("block 10.77.0.99", "1 blocked"));
		tell(linger, 0);
		CHECK(!admits_stranger(0) && !admits_stranger(1) && admits_stranger(2));
		heal((struct cast){});
		live(FOLLOWS_S);
		EACH_HOST (h)
			CHECK(!admits_stranger(h));
		on(0);
		CHECK(say(ctl("unblock 10.77.0.99")));
		settle();
	}
}

/* How often the host has restarted its core, to get ahead of another machine with its id. */
static int restarts_of(int h)
{
	_cleanup_free_ char *log = NULL;
	size_t bytes;
	int nr = 0;

	if (file_read(hosts[h].log, 1 << 24, &log, &bytes) < 0)
		return 0;
	for (const char *at = log; (at = strstr(at, "know an earlier start")); at++)
		nr++;
	return nr;
}

static void test_clone(void)
{
	STORY("a clone is named, and the original goes on")
	{
		tell(clone_host, 1);
		tell(apply, 0);
		tell(linger, 0);
		settle();
	}
	STORY("...also if the clone came while the original was off")
	{
		tell(power_off, 1);
		tell(clone_host, 1);
		tell(linger, 0);
		settle();
	}
	STORY("...also if one host has accepted the clone, and the other the original")
	{
		tell(cut_link, 1);
		tell(clone_host, 1);
		tell(linger, 0);
		settle();
	}
	STORY("a host that has often restarted to get ahead of a clone still does so for the next")
	{
		const int before = restarts_of(1);

		tell(isolate, 1);
		tell(clone_host, 1);
		tell(linger, 0);
		settle();
		for (int seconds = 0; seconds < 120 && restarts_of(1) == before; seconds++)
			live(1);
		CHECK(restarts_of(1) > before);
		settle();
	}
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

/* Tells the steps only if the story fails, or is `wanted`. */
static void test_drawn(long seed, bool wanted)
{
	_cleanup_free_ char *name = host_text("the story of seed %ld", seed), *text = NULL;
	size_t bytes;

	random_state = (uint64_t)seed * 0x9e3779b97f4a7c15ULL + 1;
	story = wanted ? stdout : open_memstream(&text, &bytes);
	TEST(name)
	{
		for (int told = 0;
		     told < (seed <= SEEDS ? STORY_MAX / 2 : STORY_MAX) && check_state.ok;) {
			const struct step *step = draw_step();
			const int h = (int)below(HOSTS);

			told += happens(step, (struct cast){h, (int)below(WANDERERS)});
		}
		settle();
		if (seed % 5 == 0)
			collect();
		if (!wanted && fclose(story) == 0 && !check_state.ok)
			fputs(text, stdout);
	}
	story = stdout;
}

static void begin_year(void)
{
	CHECK(say(make_cluster() && write_policy(0)));
	EACH_HOST (h) {
		on(h);
		remove_taps();
		CHECK(say(create_vm(WITNESS(h), h, "witness")));
	}
	CHECK(say(create_vm(0, 1, "web")) && say(create_vm(1, 2, "guest")));
	live(1);
	settle();
	EACH_HOST (h)
		back_up((struct cast){.host = h});
}

static void show_output(const char *command)
{
	ctl("%s", command);
	fflush(stdout);
	if (system("sed 's/^/# /' ${DFW_KERNEL:-}/etc/dfw/said") != 0)
		printf("# `%s` has no output\n", command);
}

static void show_status(void)
{
	for (int machine = 0; machine < HOSTS + (cloned >= 0); machine++) {
		if (hosts[machine].off)
			continue;
		on(machine);
		show_output("cluster status");
		show_output("vport list");
	}
}

/* Lives one year, up to the seed `last`. Year 0 has the written stories. */
static int live_year(long year, long last, long wanted)
{
	static void (*const written[])(void) = {
		test_ownership, test_outdated_answers, test_restart, test_decisions,
		test_terms,	test_catching_up,      test_clone};
	/* `make check` leaves out the last two, which let minutes pass. */
	const size_t nr_written = ARRAY_SIZE(written) - (check_quickly() ? 2 : 0);

	story = stdout;
	subnet = ground.subnet;
	operators = 2;
	random_state = (uint64_t)year * 0xd1342543de82ef95ULL + 1;
	ground.begin((uint64_t)year, year);
	TEST("three hosts make a cluster, with VMs and a policy")
	{
		begin_year();
	}
	for (size_t i = 0; i < nr_written && !year && !check_state.failed; i++)
		written[i]();
	for (long seed = (year - 1) * YEAR_SEEDS + 1;
	     year && seed <= last && seed <= year * YEAR_SEEDS && !check_state.failed; seed++)
		test_drawn(seed, seed == wanted || ground.passes);
	if (check_state.failed)
		show_status();
	if (cloned >= 0)
		switch_off(CLONE);
	EACH_HOST (h)
		if (hosts[h].off)
			boot(h);
	return cluster_end();
}

static long year_of(long seed)
{
	return (seed + YEAR_SEEDS - 1) / YEAR_SEEDS;
}

int main(int argc, char **argv)
{
	const char *seed = argc > 1 ? argv[1] : getenv("DFW_SEED");
	const long first = seed ? atol(seed) : 0;
	const long last = argc > 2 ? first + atol(argv[2]) - 1 : first;
	int failed = 0, status;

	/* Each year has a process of its own, and the last one takes this process. */
	for (long year = year_of(first); year < year_of(last); year++) {
		const pid_t child = fflush(stdout) == 0 ? fork() : -1;

		if (child == 0)
			return live_year(year, last, -1);
		if (child < 0 || waitpid(child, &status, 0) < 0 || status != 0) {
			printf("not ok - year %ld, which ends with seed %ld\n", year,
			       year * YEAR_SEEDS);
			failed = EXIT_FAILURE;
		}
	}
	return live_year(year_of(last), last, first == last ? first : -1) ?: failed;
}
