// SPDX-License-Identifier: GPL-2.0
/*
 * What happens to VMs after their first day, at random, in a cluster of three hosts. Some VMs are
 * guests of Proxmox VE, which the real dfw-follow reads; an operator adds the others by hand. They
 * are created, cloned, deleted and restored, retagged by both owners, get and lose NICs, and
 * migrate. Daemons restart, and hosts die.
 *
 * The model has one variable for each thing that an owner has said. After each step, every host
 * must list for every NIC what the model says, packets must agree, and `status` must name each
 * override and each setting that a VM has missed.
 *
 * Usage: world_vm_records [SEED]. A failure prints the steps.
 */
#include "follow/core/values.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)
#define ONE_OF(...) \
	((const char *[]){__VA_ARGS__})[world_below(ARRAY_SIZE(((const char *[]){__VA_ARGS__})))]
#define EACH_HOST(h) for (int h = 0; h < HOSTS; h++)
#define EACH_VM(vm)  for (struct vm *vm = vms; vm < vms + ARRAY_SIZE(vms); vm++)
#define EACH_NIC(i, vm)             \
	for (int i = 0; i < 2; i++) \
		if ((vm)->nics[i].number)

#define STRANGER 250
#define WEB_PORT 80
#define DB_PORT	 5432

static const char policy[] = "default in drop\ndefault out allow\n"
			     "profile router { guard-address off }\n"
			     "web: allow in service tcp 80 applied-to tag role=web\n"
			     "db: allow in service tcp 5432 applied-to tag role=db\n";

static struct arena arena;
static struct string_list story;
static const char *platform_folder;
static pid_t followers[HOSTS];

/* ---- The model ------------------------------------------------------------------------------- */

/* Only the second NIC comes and goes, and only it gets a role of its own. */
struct nic {
	int number; /* the last byte of its MAC and of its address; 0: there is no such NIC */
	uint32_t device;
	const char *role;
};

/* A VM that is deleted keeps its variables, and a restore makes it exist again. */
static struct vm {
	int id; /* on the platform, or 0 for a VM that is added by hand */
	const char *name;
	bool exists;
	int host;
	struct nic nics[2];
	const char *platforms_role;
	const char *role, *profile, *mode; /* the operator's */
} vms[] = {{.id = 101, .name = "ant"},
	   {.id = 102, .name = "bee"},
	   {.id = 103, .name = "cat"},
	   {.name = "dog"},
	   {.name = "eel"}};

static const char *role_of(const struct vm *vm, int i)
{
	return string_or(vm->nics[i].role, string_or(vm->role, vm->platforms_role));
}

static bool overrides_platform(const struct vm *vm)
{
	EACH_NIC (i, vm)
		if (vm->platforms_role && !streq(role_of(vm, i), vm->platforms_role))
			return true;
	return false;
}

/* ---- The hosts and the platform -------------------------------------------------------------- */

static const char *id_of(const struct vm *vm)
{
	return vm->id ? text("proxmox/%d", vm->id) : text("manual/%s", vm->name);
}

static const char *device_of(const struct vm *vm, int i)
{
	return vm->id ? text("tap%di%d", vm->id, i) : text("%s%d", vm->name, i);
}

static const char *mac_of(const struct nic *nic)
{
	return text("02:00:00:00:77:%02x", nic->number);
}

static const char *path_of(const struct vm *vm)
{
	return text("%s/nodes/h%d/qemu-server/%d.conf", platform_folder, vm->host, vm->id);
}

static void write_configuration(const struct vm *vm)
{
	const char *file = text("name: %s\n", vm->name);

	if (vm->platforms_role)
		file = text("%stags: role-%s\n", file, vm->platforms_role);
	EACH_NIC (i, vm)
		file = text("%sipconfig%d: ip=10.77.0.%d/24\nnet%d: virtio=%s,bridge=br0\n", file,
			    i, vm->nics[i].number, i, mac_of(&vm->nics[i]));
	CHECK(writes(path_of(vm), file));
}

/* A NIC as `vport add` and `vport apply` take it. */
static const char *entry_of(const struct vm *vm, int i)
{
	const char *name = i ? text("%s:1 --vm %s", vm->name, vm->name) : vm->name;

	return text("%s --dev %s --mac %s --ip 10.77.0.%d", name, device_of(vm, i),
		    mac_of(&vm->nics[i]), vm->nics[i].number);
}

static void plug_device(struct vm *vm, int i)
{
	on(vm->host);
	vm->nics[i].device = kernel_add_device(device_of(vm, i));
	poll(NULL, 0, 300);
}

static void unplug_device(struct vm *vm, int i)
{
	on(vm->host);
	kernel_remove_device(vm->nics[i].device);
	poll(NULL, 0, 300);
}

static void start_vm(struct vm *vm)
{
	EACH_NIC (i, vm)
		plug_device(vm, i);
}

static void stop_vm(struct vm *vm)
{
	EACH_NIC (i, vm)
		unplug_device(vm, i);
}

static void move_configuration(struct vm *vm, int to)
{
	const char *before = path_of(vm);

	vm->host = to;
	CHECK(rename(before, path_of(vm)) == 0);
}

static void start_follower(int h)
{
	on(h);
	followers[h] = spawn_words(
		"dfw-follow", text("-v proxmox folder=%s node=h%d rules=none", platform_folder, h),
		host->log);
}

static void end_follower(int h, int signal)
{
	int status = -1;

	kill(followers[h], signal);
	waitpid(followers[h], &status, 0);
	judge_end("dfw-follow", status);
}

static void kill_daemons(int h)
{
	on(h);
	end_follower(h, SIGKILL);
	syncd_end(h, SIGKILL);
	dfwd_end(SIGKILL);
}

static void start_daemons(int h)
{
	on(h);
	CHECK(dfwd_start());
	syncd_start(h);
	start_follower(h);
}

/* ---- The comparison -------------------------------------------------------------------------- */

static bool syn_passes(const struct vm *vm, int i, int from, int to, uint16_t port)
{
	struct side sender = host_side(from);
	const struct side receiver = host_side(to);
	const bool is_to_vm = to == vm->nics[i].number;
	const struct tcp_fields syn = new_syn(port);
	struct frame frame;

	if (!is_to_vm)
		sender.mac[5] = (uint8_t)vm->nics[i].number;
	frame = frame_ip(&sender, &receiver, false, IPPROTO_TCP);
	frame_tcp(&frame, &syn);
	frame_done(&frame);
	on(vm->host);
	return device_passes(vm->nics[i].device, is_to_vm, &frame);
}

static const char *wrong_verdict(const struct vm *vm, int i)
{
	const bool monitors = streq(vm->mode, "monitor");
	const int own = vm->nics[i].number;

	/* This also tells a vport that has moved of its VM's arrival. */
	if (!syn_passes(vm, i, own, STRANGER, 9))
		return "it cannot send";
	if (syn_passes(vm, i, STRANGER, own, WEB_PORT) !=
	    (monitors || streq(role_of(vm, i), "web")))
		return "the verdict for the web";
	if (syn_passes(vm, i, STRANGER, own, DB_PORT) != (monitors || streq(role_of(vm, i), "db")))
		return "the verdict for the database";
	if (syn_passes(vm, i, STRANGER + 1, STRANGER, 9) != (monitors || vm->profile))
		return "the verdict for another's address";
	return NULL;
}

static const char *wrong_setting(const json_t *listed, const struct vm *vm, int i)
{
	const json_t *vport;
	size_t k;

	json_array_foreach (listed, k, vport) {
		if (!streq(json_string_value(json_array_get(json_object_get(vport, "macs"), 0)),
			   mac_of(&vm->nics[i])))
			continue;
		if (!streq(json_text(vport, "host"), text("h%d", vm->host)))
			return "its host";
		if (!streq(json_text(json_object_get(vport, "tags"), "role"), role_of(vm, i)))
			return "its role";
		if (!streq(json_text(vport, "profile"), string_or(vm->profile, "default")))
			return "its profile";
		if (streq(json_text(vport, "mode"), "monitor") != streq(vm->mode, "monitor"))
			return "its mode";
		return NULL;
	}
	return "it has no vport";
}

static bool status_warns(const char *problem, const struct vm *vm)
{
	_cleanup_json_ json_t *status = NULL;
	const json_t *one;
	size_t i;

	dfwctl("-j status");
	status = json_within(printed);
	json_array_foreach (json_object_get(status, "problems"), i, one)
		if (streq(json_text(one, "name"), problem) &&
		    streq(json_text(one, "subject"), vm->name))
			return dfwctl("status") >= 0 && strstr(printed, json_text(one, "text"));
	return false;
}

/* Returns the first thing in which a host's view differs from the model, or NULL. */
static const char *find_difference(int h)
{
	_cleanup_json_ json_t *listed = NULL;
	const char *why = NULL;
	size_t nr_nics = 0;

	on(h);
	dfwctl("-j vport list");
	listed = json_within(printed);
	EACH_VM (vm) {
		EACH_NIC (i, vm) {
			const char *wrong = NULL;

			nr_nics += vm->exists;
			if (vm->exists)
				wrong = string_or(wrong_verdict(vm, i),
						  wrong_setting(listed, vm, i));
			if (wrong)
				why = text("on h%d, NIC %d of %s: %s", h, i, vm->name, wrong);
		}
	}
	if (!why && nr_nics != json_array_size(listed))
		return text("h%d lists too many vports", h);
	return why;
}

static bool agrees_with_model(void)
{
	const char *why = NULL;

	for (int tries = 0; tries < 20; tries++) {
		poll(NULL, 0, 2000);
		why = NULL;
		EACH_HOST (h)
			if (!why && !hosts[h].off)
				why = find_difference(h);
		if (!why)
			return true;
	}
	or_show(false, why);
	EACH_HOST (h) {
		on(h);
		dfwctl("--local status");
		or_show(false, text("the status of h%d", h));
	}
	return false;
}

/* ---- The steps. Each returns false if it does not apply to the VM. --------------------------- */

static int other_host(const struct vm *vm)
{
	return (vm->host + 1 + (int)world_below(HOSTS - 1)) % HOSTS;
}

static bool operator_runs(const char *command)
{
	on((int)world_below(HOSTS));
	strings_add(&arena, &story, text("  on h%d: %s", (int)(host - hosts), command));
	return CHECK(does(command));
}

static bool operator_sets(const struct vm *vm, const char *options)
{
	const char *name = world_below(2) ? vm->name : id_of(vm);

	return operator_runs(text("vport set %s %s", name, options));
}

static int last_number = 10;

static bool has_free_macs(void)
{
	return last_number < STRANGER - 2;
}

static void bring_up(struct vm *vm, const char *options)
{
	vm->exists = true;
	vm->host = (int)world_below(HOSTS);
	if (vm->id)
		write_configuration(vm);
	start_vm(vm);
	EACH_NIC (i, vm)
		if (!vm->id)
			operator_runs(text("vport add %s --host h%d %s", entry_of(vm, i), vm->host,
					   i ? "" : options));
}

/* Returns whether `status` has asked who the VM is. */
static bool settles_as_new(const struct vm *vm)
{
	poll(NULL, 0, 5000);
	on(vm->host);
	return status_warns("vm-doubtful", vm) &&
	       operator_runs(text("vm settle --new %s", id_of(vm)));
}

/* The new VM has the id and the name of the deleted one, other MACs and no UUID. */
static bool create_with_role(struct vm *vm, const char *role)
{
	const bool may_escape = vm->role || vm->nics[1].role || streq(vm->mode, "enforce");
	bool misses = vm->id && (vm->profile || streq(vm->mode, "monitor"));

	if (vm->exists || !has_free_macs())
		return false;
	*vm = (struct vm){.id = vm->id, .name = vm->name, .nics[0].number = ++last_number};
	if (world_below(2))
		vm->nics[1].number = ++last_number;
	if (vm->id)
		vm->platforms_role = role;
	else
		vm->role = role;
	bring_up(vm, role ? text("--tag role=%s", role) : "");
	if (settles_as_new(vm)) {
		CHECK(may_escape);
		misses = false;
	}
	if (CHECK(agrees_with_model()) && misses)
		CHECK(or_show(status_warns("settings-missed", vm), "settings-missed"));
	operator_runs(text("vm forget %s", id_of(vm)));
	CHECK(or_show(!status_warns("settings-missed", vm), "no settings-missed"));
	return true;
}

static bool create(struct vm *vm)
{
	return create_with_role(vm, ONE_OF("web", "db", NULL));
}

/* A clone has the original's configuration, and nothing that an operator has set in dfw. */
static bool create_clone(struct vm *vm)
{
	const struct vm *original = &vms[world_below(ARRAY_SIZE(vms))];

	return vm->id && original->id && original->exists &&
	       create_with_role(vm, original->platforms_role);
}

static bool destroy(struct vm *vm)
{
	if (!vm->exists)
		return false;
	stop_vm(vm);
	vm->exists = false;
	if (vm->id)
		return CHECK(unlink(path_of(vm)) == 0);
	if (vm->nics[1].number)
		operator_runs(text("vport del %s:1", vm->name));
	return operator_runs(text("vport del %s", vm->name));
}

/* On any host. The backup may have other tags than the guest had last. */
static bool restore(struct vm *vm)
{
	if (vm->exists || !vm->nics[0].number)
		return false;
	if (vm->id)
		vm->platforms_role = ONE_OF(vm->platforms_role, "web", NULL);
	else
		vm->mode = NULL;
	bring_up(vm, "");
	return true;
}

static bool retag_on_platform(struct vm *vm)
{
	if (!vm->exists || !vm->id)
		return false;
	vm->platforms_role = ONE_OF("web", "db", NULL);
	write_configuration(vm);
	return true;
}

static bool set_role(struct vm *vm)
{
	if (!vm->exists)
		return false;
	vm->role = ONE_OF("web", "db");
	vm->nics[1].role = NULL;
	return operator_sets(vm, text("--tag +role=%s", vm->role));
}

static bool hand_role_back(struct vm *vm)
{
	if (!vm->exists || !vm->role)
		return false;
	vm->role = vm->nics[1].role = NULL;
	return operator_sets(vm, "--tag -role");
}

static bool set_role_of_nic(struct vm *vm)
{
	const char *role = ONE_OF("web", "db");

	if (!vm->exists || !vm->nics[1].number)
		return false;
	vm->nics[1].role = streq(role, vm->role) ? NULL : role;
	return operator_runs(text("vport set %s:1 --tag +role=%s", vm->name, role));
}

static bool set_profile(struct vm *vm)
{
	if (!vm->exists)
		return false;
	vm->profile = vm->profile ? NULL : "router";
	return operator_sets(vm, text("--profile=%s", string_or(vm->profile, "")));
}

static bool set_mode(struct vm *vm)
{
	if (!vm->exists)
		return false;
	vm->mode = ONE_OF("monitor", "enforce", "enforce");
	return operator_sets(vm, text("--mode %s --force", vm->mode));
}

static void apply_entry(const struct vm *vm, const char *entry)
{
	on(vm->host);
	strings_add(&arena, &story, text("  vport apply: %s", entry));
	CHECK(writes("/etc/dfw/vports", entry) && does("vport apply /etc/dfw/vports"));
}

/* The entry with the VM's name gives all of the VM's settings, also for a NIC without an entry. */
static bool describe_by_apply(struct vm *vm)
{
	if (!vm->exists || vm->id || vm->nics[1].role)
		return false;
	vm->role = ONE_OF("web", "db");
	vm->profile = ONE_OF("router", NULL);
	vm->mode = "enforce";
	apply_entry(vm, text("%s --tag role=%s --profile %s --mode enforce\n", entry_of(vm, 0),
			     vm->role, string_or(vm->profile, "default")));
	return true;
}

static bool hot_plug(struct vm *vm)
{
	if (!vm->exists || vm->nics[1].number || !has_free_macs())
		return false;
	vm->nics[1].number = ++last_number;
	plug_device(vm, 1);
	if (vm->id)
		write_configuration(vm);
	else if (world_below(2))
		apply_entry(vm, entry_of(vm, 1));
	else
		operator_runs(text("vport add %s --host h%d", entry_of(vm, 1), vm->host));
	return true;
}

static bool hot_unplug(struct vm *vm)
{
	if (!vm->exists || !vm->nics[1].number)
		return false;
	unplug_device(vm, 1);
	vm->nics[1] = (struct nic){};
	if (!vm->id)
		return operator_runs(text("vport del %s:1", vm->name));
	write_configuration(vm);
	return true;
}

static bool migrate_by_hand(struct vm *vm)
{
	const char *names[] = {vm->name, text("%s:1", vm->name)};
	const int to = other_host(vm);

	on(vm->host);
	EACH_NIC (i, vm)
		CHECK(does(text("migrate prepare %s --to h%d --wait 20", names[i], to)));
	stop_vm(vm);
	EACH_NIC (i, vm)
		CHECK(does(text("migrate start %s", names[i])));
	vm->host = to;
	start_vm(vm);
	EACH_NIC (i, vm)
		CHECK(soon_shows(text("migrate activate %s", names[i]), ""));
	return true;
}

static bool migrate(struct vm *vm)
{
	struct vm source = *vm;
	const bool is_live = world_below(2);
	const int to = other_host(vm);

	if (!vm->exists)
		return false;
	if (!vm->id)
		return migrate_by_hand(vm);
	if (is_live) {
		vm->host = to;
		start_vm(vm);
		poll(NULL, 0, 3000);
		vm->host = source.host;
		move_configuration(vm, to);
		stop_vm(&source);
	} else {
		stop_vm(vm);
		move_configuration(vm, to);
		start_vm(vm);
	}
	return true;
}

/* The platform starts its guests elsewhere. The other VMs return with their host. */
static bool lose_host(struct vm *victim)
{
	const int h = victim->host;

	kill_daemons(h);
	host->off = true;
	fflush(stdout);
	CHECK(system(text("cd %s && rm -rf sys run objects state nft", host->folder)) == 0);
	poll(NULL, 0, 30000);
	EACH_VM (vm) {
		if (vm->exists && vm->id && vm->host == h) {
			move_configuration(vm, other_host(vm));
			start_vm(vm);
		}
	}
	poll(NULL, 0, 20000);
	EACH_VM (vm)
		EACH_NIC (i, vm)
			if (vm->exists && vm->host != h)
				CHECK(or_show(!wrong_verdict(vm, i), vm->name));
	on(h);
	host->off = false;
	host_make_kernel();
	start_daemons(h);
	poll(NULL, 0, 5000);
	EACH_VM (vm)
		if (vm->exists && vm->host == h)
			start_vm(vm);
	return true;
}

static bool restart_daemons(struct vm *vm)
{
	kill_daemons(vm->host);
	start_daemons(vm->host);
	return true;
}

#define STEP(function) {#function, function}

static const struct step {
	const char *name;
	bool (*run)(struct vm *vm);
} steps[] = {
	STEP(create),	   STEP(create_clone),	    STEP(destroy),  STEP(restore),
	STEP(restore),	   STEP(retag_on_platform), STEP(set_role), STEP(hand_role_back),
	STEP(set_profile), STEP(set_role_of_nic),   STEP(set_mode), STEP(describe_by_apply),
	STEP(hot_plug),	   STEP(hot_unplug),	    STEP(migrate),  STEP(migrate),
	STEP(lose_host),   STEP(restart_daemons),
};

static void play_step(void)
{
	const struct step *step;
	struct vm *vm;

	for (;; story.nr--) {
		vm = &vms[world_below(ARRAY_SIZE(vms))];
		step = &steps[world_below(ARRAY_SIZE(steps))];
		strings_add(&arena, &story, text("%s: %s, on h%d", step->name, vm->name, vm->host));
		if ((step->run != lose_host || world_below(3) == 0) && step->run(vm))
			break;
	}
	if (!CHECK(agrees_with_model()) || !vm->exists)
		return;
	on((int)world_below(HOSTS));
	CHECK(or_show(status_warns("setting-overridden", vm) == overrides_platform(vm),
		      "setting-overridden"));
}

/* The VM's first host still remembers the second NIC that has migrated away, and blocks its device
 * when that appears again. */
static void replace_nic_elsewhere(struct vm *vm)
{
	int first_host;

	destroy(vm);
	CHECK(agrees_with_model() && create(vm));
	hot_plug(vm);
	CHECK(agrees_with_model() && set_role_of_nic(vm) && agrees_with_model());
	first_host = vm->host;
	CHECK(migrate(vm) && agrees_with_model() && hot_unplug(vm));
	while (check_state.ok && vm->host != first_host)
		CHECK(agrees_with_model() && migrate(vm));
	CHECK(agrees_with_model());
	vm->nics[1].number = ++last_number;
	plug_device(vm, 1);
	apply_entry(vm, entry_of(vm, 1));
	CHECK(agrees_with_model());
}

static void begin_platform(void)
{
	platform_folder = text("%s/platform", hosts[0].folder);
	EACH_HOST (h)
		CHECK(directory_make(text("%s/nodes/h%d/qemu-server", platform_folder, h), 0700) ==
		      0);
	on(0);
	CHECK(enforces(policy));
	EACH_HOST (h)
		start_follower(h);
	poll(NULL, 0, 5000);
}

int main(void)
{
	const int nr_steps = check_quickly() ? 40 : 200;

	world_is_sleepy = true;
	operators = HOSTS;
	TEST("three hosts make a cluster, and follow Proxmox VE")
	{
		CHECK(say(make_cluster()));
		begin_platform();
	}
	TEST("after each step, every NIC has what its VM's owners have said, and packets agree")
	{
		EACH_VM (vm)
			create(vm);
		for (int i = 0; i < nr_steps && check_state.ok; i++)
			play_step();
		for (size_t i = 0; !check_state.ok && i < story.nr; i++)
			printf("# %s\n", story.items[i]);
	}
	TEST("a list adds a new NIC with the name and device of one that has migrated away")
	{
		replace_nic_elsewhere(&vms[ARRAY_SIZE(vms) - 1]);
	}
	EACH_HOST (h)
		if (followers[h])
			end_follower(h, SIGTERM);
	return cluster_end();
}
