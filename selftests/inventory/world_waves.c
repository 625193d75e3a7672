// SPDX-License-Identifier: GPL-2.0
/*
 * A random estate of NSX is imported, and moves into a cluster by waves: with early copies,
 * fallbacks, unannounced guests, further imports, restarts, and hosts that are away or restored.
 * Its guests get other names, and come by `vport add`, `vport apply`, libvirt or Proxmox VE. After
 * each step:
 *
 *   - At each guest that runs, packets from and to all VMs get the verdict of NSX's evaluator.
 *   - An unannounced guest passes nothing, and only then does `status` report a machine.
 *
 * `wave export` must leave the verdicts at the remaining VMs as they were before the others left.
 *
 * Usage: world_waves [SEED [SEEDS [STEPS]]]. A single seed prints its steps.
 */
#define PER_PROCESS thread_local
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/nsx_judge.h"
#include "selftests/support/world/world.h"

#define text(...)	arena_printf(&arena, __VA_ARGS__)
#define EACH_VM(one)	for (struct vm *one = vms; one < vms + VMS; one++)
#define EACH_NIC(n, vm) for (int n = 0; n < nr_nics(vm); n++)

#define VMS	  JUDGED_VMS
#define SPREAD_MS 1500
#define STOP_MS	  7000 /* until all hosts count a VM as stopped */

#define EXPORT	  "/etc/dfw/nsx.json"
#define INVENTORY "/etc/dfw/vms.json"
#define MOVED	  "/etc/dfw/moved.json"
#define LIST	  "/etc/dfw/vports"
#define BACKUP	  "/etc/dfw/backup"

/* Each follower has the host of its number. */
enum door { BY_HAND, LIBVIRT, PROXMOX, BY_LIST, DOORS };

static struct vm {
	int number;
	const char *machine;
	int wave; /* 0: none */
	bool has_copy, is_finished;
	bool has_given_addresses;
	enum door door;
	int host;
	uint32_t devices[2]; /* 0: the guest is stopped */
} vms[VMS];

static struct arena arena;
static const char *story = "";
static json_t *estate;	/* as if no VM had moved */
static json_t *patched; /* the groups that `wave export` has written, by their paths */
static int nr_waves;
static int away = -1;	      /* the host whose dfwsyncd is down */
static size_t nr_verdicts[2]; /* the drops and the passes that were compared */

#define expect(holds, ...)                                   \
	do {                                                 \
		if (check_state.ok && !CHECK(holds))         \
			printf("# %s\n", text(__VA_ARGS__)); \
	} while (0)

#define must_run(h, ...) CHECK(or_show(exits_with(0, h, text(__VA_ARGS__)), "a command has failed"))

static bool exits_with(int wanted, int h, const char *command)
{
	on(h);
	story = text("%s#     h%d: %s\n", story, h, command);
	return dfwctl(command) == wanted;
}

static int any_host(void)
{
	const int h = (int)below(HOSTS);

	return h == away ? 0 : h;
}

static int nr_nics(const struct vm *vm)
{
	return vm->number % 3 ? 1 : 2;
}

static bool runs(const struct vm *vm)
{
	return vm->devices[0];
}

static bool has_moved(const struct vm *vm)
{
	return runs(vm) && (vm->wave || vm->is_finished);
}

static struct side side_of(int last, int nic)
{
	return (struct side){{2, 0, 0, 0, (uint8_t)(0x77 + nic), (uint8_t)last},
			     .ip4 = {10, 77, (uint8_t)nic, (uint8_t)last}};
}

/* ---- NSX ------------------------------------------------------------------------------------- */

static uint32_t vms_that(bool (*holds)(const struct vm *vm))
{
	uint32_t mask = 0;

	EACH_VM (vm)
		if (holds(vm))
			mask |= 1u << vm->number;
	return mask;
}

static bool is_finished(const struct vm *vm)
{
	return vm->is_finished;
}

static json_t *present_estate(void)
{
	return estate_export(&arena, estate, patched, vms_that(has_moved), vms_that(is_finished));
}

/* ---- The checks ------------------------------------------------------------------------------ */

static bool syn_passes(const struct judged_end *end, const struct judged_end *other, bool to_vm,
		       uint16_t port)
{
	const struct side own = side_of(end->vm, end->nic), peer = side_of(other->vm, other->nic);
	const struct tcp_fields syn = new_syn(port);
	struct frame frame = to_vm ? frame_ip(&peer, &own, false, IPPROTO_TCP)
				   : frame_ip(&own, &peer, false, IPPROTO_TCP);

	frame_tcp(&frame, &syn);
	frame_done(&frame);
	/* A reject also redirects a frame, which is its answer. */
	return device_verdict(vms[end->vm - 1].devices[end->nic], to_vm, &frame) == PASSES_ON;
}

static void check_connection(struct judge *judge, size_t from, size_t to, bool at_source)
{
	const uint16_t port = estate_ports[below(ARRAY_SIZE(estate_ports))];
	const struct judged_end *client = &judge->ends[from], *server = &judge->ends[to];
	enum nsx_truth wanted = judge_verdict(judge, from, to, port, at_source);
	const struct judged_end *own = at_source ? client : server;
	const bool passes = at_source ? syn_passes(client, server, false, port)
				      : syn_passes(server, client, true, port);

	if (!has_moved(&vms[own->vm - 1]))
		wanted = NSX_NO;
	if (wanted == NSX_MAYBE)
		return;
	nr_verdicts[passes]++;
	if (check_state.ok && passes != (wanted == NSX_YES)) {
		dfwctl(text("trace --from %s --to %s tcp %u", client->address, server->address,
			    port));
		or_show(false, "the trace");
	}
	expect(passes == (wanted == NSX_YES), "the vport of %s %s port %u from %s to %s",
	       own->address, passes ? "passes" : "drops", port, client->address, server->address);
}

/* Checks the NICs of one guest, or of all for NULL. */
static void check_packets(const struct vm *only)
{
	_cleanup_judge_ struct judge judge = {};

	judge_begin(&judge, estate, 0);
	for (size_t own = 0; judge.ends[own].vm != STRANGER; own++) {
		const struct vm *vm = &vms[judge.ends[own].vm - 1];

		if (!runs(vm) || (only && vm != only))
			continue;
		on(vm->host);
		for (size_t peer = 0; peer < judge.nr; peer++) {
			if (judge.ends[peer].vm == vm->number)
				continue;
			check_connection(&judge, peer, own, false);
			check_connection(&judge, own, peer, true);
		}
	}
}

static void check_all(void)
{
	check_packets(NULL);
	on(any_host());
	dfwctl("status");
	expect(!strstr(printed, "machine") && !strstr(printed, "conflict"), "status: %s", printed);
}

/* ---- Guests ---------------------------------------------------------------------------------- */

static const char *mac_of(const struct vm *vm, int nic)
{
	return text("02:00:00:00:%02x:%02x", 0x77 + nic, vm->number);
}

static const char *device_of(const struct vm *vm, int nic)
{
	return text("tap%di%d", 100 + vm->number, nic);
}

static const char *line_of(const struct vm *vm, int nic)
{
	const char *address = text(" --ip 10.77.%d.%d", nic, vm->number);

	return text("kvm%1$d-%2$d --vm kvm%1$d --dev %3$s --mac %4$s%5$s", vm->number, nic,
		    device_of(vm, nic), mac_of(vm, nic), vm->has_given_addresses ? address : "");
}

static const char *domain_of(const struct vm *vm)
{
	const char *nics = "";

	EACH_NIC (nic, vm)
		nics = text("%s<interface type='bridge'><mac address='%s'/><target dev='%s'/>"
			    "</interface>",
			    nics, mac_of(vm, nic), device_of(vm, nic));
	return text("<domain><name>kvm%1$d</name><uuid>%1$d</uuid><devices>%2$s</devices></domain>",
		    vm->number, nics);
}

static const char *guest_config_of(const struct vm *vm)
{
	const char *config = text("name: kvm%d\n", vm->number);

	EACH_NIC (nic, vm)
		config = text("%snet%d: vmxnet3=%s,bridge=vmbr0,firewall=1\n", config, nic,
			      mac_of(vm, nic));
	return config;
}

static const char *file_of(const struct vm *vm)
{
	const char *folder = hosts[vm->host].folder;

	if (vm->door == LIBVIRT)
		return text("%s/defined/qemu/kvm%d.xml", folder, vm->number);
	return text("%s/pve/nodes/n/qemu-server/%d.conf", folder, 100 + vm->number);
}

static const char *status_file_of(const struct vm *vm)
{
	return text("%s/libvirt/qemu/kvm%d.xml", hosts[vm->host].folder, vm->number);
}

static bool is_followed(const struct vm *vm)
{
	return vm->door == LIBVIRT || vm->door == PROXMOX;
}

static void apply_list(const struct vm *vm)
{
	const char *lines = "";

	EACH_NIC (nic, vm)
		lines = text("%s%s\n", lines, line_of(vm, nic));
	on(vm->host);
	CHECK(writes(LIST, lines));
	must_run(vm->host, "vport apply " LIST);
}

static void make_copy(struct vm *vm)
{
	vm->door = below(DOORS);
	vm->host = is_followed(vm) ? (int)vm->door : any_host();
	vm->has_given_addresses = !is_followed(vm) && one_in(2);
	vm->has_copy = true;
	story = text("%s#     %s gets a copy on h%d, by door %d\n", story, vm->machine, vm->host,
		     vm->door);
	on(vm->host);
	if (is_followed(vm))
		CHECK(writes(file_of(vm),
			     vm->door == LIBVIRT ? domain_of(vm) : guest_config_of(vm)));
	else if (vm->door == BY_LIST)
		apply_list(vm);
	else
		EACH_NIC (nic, vm)
			must_run(vm->host, "vport add %s", line_of(vm, nic));
	/* It disturbs nothing even in its first second. */
	check_packets(NULL);
	poll(NULL, 0, 2 * SPREAD_MS);
}

static void delete_copy(struct vm *vm)
{
	on(vm->host);
	if (is_followed(vm))
		unlink(file_of(vm));
	else
		EACH_NIC (nic, vm)
			must_run(vm->host, "vport del kvm%d-%d", vm->number, nic);
	vm->has_copy = false;
	poll(NULL, 0, STOP_MS);
}

static void announce_addresses(const struct vm *vm)
{
	const struct side everybody = {.mac = {255, 255, 255, 255, 255, 255}};

	on(vm->host);
	EACH_NIC (nic, vm) {
		const struct side own = side_of(vm->number, nic);
		struct frame frame = frame_ethernet(&own, &everybody, 0x0806);

		frame_arp(&frame, 1, own.mac, own.ip4, (uint8_t[6]){}, own.ip4);
		device_passes(vm->devices[nic], false, &frame);
	}
}

/* The guest's first packets are judged before dfw can have learned an address. */
static void start_guest(struct vm *vm)
{
	if (!vm->has_copy)
		make_copy(vm);
	story = text("%s#     %s starts\n", story, vm->machine);
	on(vm->host);
	if (vm->door == LIBVIRT)
		CHECK(writes(
			status_file_of(vm),
			text("<domstatus state='running' pid='1'>%s</domstatus>", domain_of(vm))));
	EACH_NIC (nic, vm)
		vm->devices[nic] = kernel_add_device(device_of(vm, nic));
	poll(NULL, 0, SPREAD_MS);
	check_packets(vm);
	announce_addresses(vm);
}

static void stop_guest(struct vm *vm)
{
	story = text("%s#     %s stops\n", story, vm->machine);
	on(vm->host);
	EACH_NIC (nic, vm) {
		kernel_remove_device(vm->devices[nic]);
		vm->devices[nic] = 0;
	}
	unlink(status_file_of(vm));
	check_packets(NULL);
	poll(NULL, 0, STOP_MS);
}

/* ---- Steps. Each returns false if it cannot happen to this VM now. --------------------------- */

static void write_export(int h)
{
	_cleanup_free_ char *export = json_dumps(present_estate(), JSON_COMPACT);

	on(h);
	CHECK(writes(EXPORT, export));
}

static void import_estate(void)
{
	write_export(0);
	must_run(0,
		 "import nsx " EXPORT " --accept wider -o " POLICY_FILE " --inventory " INVENTORY);
	must_run(0, "vm import " INVENTORY " --outside --force=lost-denial");
	must_run(0, "policy apply --wait 30 " ANYWAY " " POLICY_FILE);
}

/* Somebody changes a VM's tags and a section in NSX, and imports it again. */
static bool import_again(struct vm *vm)
{
	json_t *before = estate;

	if (vm->is_finished)
		return false;
	estate = estate_changed(&arena, before, vm->number);
	if (!estate_is_imported_exactly(estate) || !estate_is_imported_exactly(present_estate())) {
		estate = before;
		return false;
	}
	import_estate();
	return true;
}

static bool announce(struct vm *vm)
{
	const char *command;

	if (vm->wave || vm->is_finished)
		return false;
	vm->wave = nr_waves && one_in(2) ? nr_waves : ++nr_waves;
	command = text("wave add w%d %s", vm->wave, vm->machine);
	return CHECK(or_show(exits_with(away >= 0 ? 4 : 0, any_host(), command), command));
}

static bool copy_early(struct vm *vm)
{
	if (vm->has_copy)
		return false;
	make_copy(vm);
	return true;
}

static bool cut_over(struct vm *vm)
{
	if (runs(vm))
		return false;
	announce(vm);
	start_guest(vm);
	return true;
}

/* Another host misses the cut-over, and may then be restored from an earlier backup. */
static bool cut_over_unheard(struct vm *vm)
{
	const bool is_restored = one_in(2);

	if (runs(vm) || !vm->has_copy)
		return false;
	away = vm->host == 1 ? 2 : 1;
	on(away);
	unlink(BACKUP);
	must_run(away, "backup " BACKUP);
	syncd_end(away, SIGKILL);
	cut_over(vm);
	on(away);
	if (is_restored) {
		dfwd_end(SIGKILL);
		must_run(away, "restore " BACKUP);
		CHECK(dfwd_start());
	}
	syncd_start(away);
	away = -1;
	poll(NULL, 0, 30000);
	return true;
}

static bool fall_back(struct vm *vm)
{
	if (!runs(vm) || vm->is_finished)
		return false;
	stop_guest(vm);
	if (one_in(2))
		delete_copy(vm);
	return true;
}

static bool come_unannounced(struct vm *vm)
{
	const char *remedy = text("wave add late %s", vm->machine);

	if (vm->wave || vm->is_finished)
		return false;
	start_guest(vm);
	poll(NULL, 0, SPREAD_MS);
	check_packets(NULL);
	CHECK(or_show(exits_with(1, any_host(), "status") && strstr(printed, remedy), remedy));
	on(vm->host);
	CHECK(shows("drops --last 1000", "dfw/unannounced"));
	announce(vm);
	announce_addresses(vm);
	return true;
}

static bool cancel(struct vm *vm)
{
	const int wave = vm->wave;
	const char *command = text("wave cancel w%d", wave);

	if (!wave)
		return false;
	EACH_VM (other)
		if (other->wave == wave && runs(other))
			return CHECK(or_show(exits_with(2, any_host(), command), command));
	EACH_VM (other)
		if (other->wave == wave)
			other->wave = 0;
	return must_run(any_host(), "%s", command);
}

static bool finish(struct vm *vm)
{
	const int wave = vm->wave;
	const char *command = text("wave finish w%d", wave);

	if (!wave || !runs(vm))
		return false;
	EACH_VM (other)
		if (other->wave == wave && !runs(other))
			return CHECK(or_show(exits_with(2, any_host(), command), command));
	EACH_VM (other) {
		other->is_finished |= other->wave == wave;
		if (other->is_finished)
			other->wave = 0;
	}
	return must_run(any_host(), "%s", command);
}

static bool restart_dfwd(struct vm *vm)
{
	if (!runs(vm))
		return false;
	on(vm->host);
	return CHECK(dfwd_restarts());
}

/* The tool that has made the vports runs again, and knows nothing of the machine's tags. */
static bool apply_again(struct vm *vm)
{
	if (!vm->has_copy || is_followed(vm) || vm->is_finished)
		return false;
	apply_list(vm);
	return true;
}

static bool migrate(struct vm *vm)
{
	const int from = vm->host, to = any_host();

	if (!runs(vm) || is_followed(vm) || from == to)
		return false;
	EACH_NIC (nic, vm)
		must_run(from, "migrate prepare kvm%d-%d --to h%d --wait 20", vm->number, nic, to);
	EACH_NIC (nic, vm) {
		must_run(from, "migrate start kvm%d-%d", vm->number, nic);
		kernel_remove_device(vm->devices[nic]);
	}
	vm->host = to;
	EACH_NIC (nic, vm) {
		on(to);
		vm->devices[nic] = kernel_add_device(device_of(vm, nic));
		must_run(to, "migrate activate kvm%d-%d", vm->number, nic);
	}
	return true;
}

static void patch_nsx(int h, const char *root)
{
	const json_t *domain, *child;
	json_t *body;
	size_t i, k;

	must_run(h, "wave export " EXPORT " --root %s -o " MOVED, root);
	read_printed(MOVED);
	body = arena_take_json(&arena, json_within(printed));
	json_array_foreach (json_object_get(body, "children"), i, domain) {
		json_array_foreach (json_object_get(domain, "children"), k, child) {
			json_t *group = json_object_get(child, "Group");

			json_object_set(patched, json_text(group, "path"), group);
		}
	}
}

static bool nsx_has_vms(void)
{
	EACH_VM (vm)
		if (!vm->is_finished)
			return true;
	return false;
}

static bool decide_alike(struct judge *one, struct judge *other, size_t own, size_t peer,
			 uint16_t port)
{
	return judge_verdict(one, peer, own, port, false) ==
		       judge_verdict(other, peer, own, port, false) &&
	       judge_verdict(one, own, peer, port, true) ==
		       judge_verdict(other, own, peer, port, true);
}

static bool update_nsx(struct vm *any UNUSED)
{
	_cleanup_judge_ struct judge before = {}, now = {};
	const int h = any_host();

	if (!nsx_has_vms())
		return false;
	write_export(h);
	patch_nsx(h, "/infra");
	patch_nsx(h, ESTATE_PROJECT);
	judge_begin(&before, estate, 0);
	judge_begin(&now, present_estate(), vms_that(has_moved));
	for (size_t own = 0; own < now.nr; own++)
		for (size_t peer = 0; now.ends[own].nsx.vm && peer < now.nr; peer++)
			for (size_t i = 0; i < ARRAY_SIZE(estate_ports); i++)
				expect(decide_alike(&before, &now, own, peer, estate_ports[i]),
				       "NSX decides port %u between %s and %s anew",
				       estate_ports[i], now.ends[own].address,
				       now.ends[peer].address);
	return true;
}

#define STEP(function, weight) {#function, function, weight}
static const struct step {
	const char *name;
	bool (*happens)(struct vm *vm);
	unsigned int weight; /* of at most 4 */
} steps[] = {
	STEP(import_again, 3),	   STEP(announce, 1),  STEP(copy_early, 2),
	STEP(cut_over, 4),	   STEP(fall_back, 4), STEP(come_unannounced, 2),
	STEP(cancel, 1),	   STEP(finish, 3),    STEP(restart_dfwd, 2),
	STEP(apply_again, 2),	   STEP(migrate, 4),   STEP(update_nsx, 1),
	STEP(cut_over_unheard, 4),
};

/* ---- A run ----------------------------------------------------------------------------------- */

static bool happens(const struct step *step, struct vm *vm)
{
	const char *before = story;

	story = text("%s# %.0f s: %s, for %s\n", story, (double)world_ns / SECOND, step->name,
		     vm->machine);
	if (!step->happens(vm) && check_state.ok) {
		story = before;
		return false;
	}
	poll(NULL, 0, SPREAD_MS);
	check_all();
	return true;
}

static void begin_site(pid_t followers[2])
{
	_cleanup_judge_ struct judge judge = {};

	CHECK(say(make_cluster()));
	for (int h = 0; h < HOSTS; h++) {
		on(h);
		for (int i = 1; i <= TAPS; i++)
			if (host->taps[i])
				kernel_remove_device(host->taps[i]);
	}
	on(LIBVIRT);
	directory_make(text("%s/libvirt/qemu", host->folder), 0700);
	directory_make(text("%s/defined/qemu", host->folder), 0700);
	followers[0] = spawn_words("dfw-follow",
				   text("libvirt etc=%1$s/defined run=%1$s/libvirt", host->folder),
				   "/etc/dfw/follower.log");
	on(PROXMOX);
	directory_make(text("%s/pve/nodes/n/qemu-server", host->folder), 0700);
	followers[1] = spawn_words("dfw-follow", text("proxmox folder=%s/pve node=n", host->folder),
				   "/etc/dfw/follower.log");
	patched = arena_take_json(&arena, json_object());
	estate = estate_draw_exact(&arena);
	judge_begin(&judge, estate, 0);
	EACH_VM (vm) {
		vm->number = (int)(vm - vms) + 1;
		vm->machine = judge_machine(&judge, &arena, vm->number);
	}
	import_estate();
	check_all();
}

static int run_seed(long seed, int nr_steps, bool tells)
{
	pid_t followers[2];
	int status;

	operators = HOSTS;
	world_is_sleepy = true;
	world_seed((uint64_t)seed);
	random_state = (uint64_t)seed * 0x9e3779b97f4a7c15ULL + 1;
	TEST(text("seed %ld: one policy holds on both sides while the VMs move in", seed))
	{
		begin_site(followers);
		for (int nr = 0; nr < nr_steps && check_state.ok;) {
			const struct step *step = &steps[below(ARRAY_SIZE(steps))];

			if (below(4) < step->weight && happens(step, &vms[below(VMS)]))
				nr++;
		}
		if (check_state.ok)
			happens(&(struct step)STEP(update_nsx, 0), vms);
		if (tells || !check_state.ok)
			fputs(story, stdout);
		printf("# %zu packets have passed, and %zu were dropped\n", nr_verdicts[true],
		       nr_verdicts[false]);
		CHECK(nr_verdicts[true] + nr_verdicts[false] > 0);
		for (int i = 0; i < 2; i++) {
			kill(followers[i], SIGTERM);
			waitpid(followers[i], &status, 0);
			judge_end("dfw-follow", status);
		}
	}
	arena_free(&arena);
	return cluster_end();
}

int main(int argc, char **argv)
{
	const long first = argc > 1 ? atol(argv[1]) : 1;
	const int nr_steps = argc > 3 ? atoi(argv[3]) : 25;
	long seeds = argc > 1 ? 1 : 3;
	int failed = 0, status;

	if (argc > 2)
		seeds = atol(argv[2]);
	/* Each seed has a process of its own, and the last one takes this process. */
	for (long seed = first; seed < first + seeds - 1; seed++) {
		const pid_t child = fflush(stdout) == 0 ? fork() : -1;

		if (child == 0)
			return run_seed(seed, nr_steps, false);
		if (child < 0 || waitpid(child, &status, 0) < 0 || status != 0)
			failed = EXIT_FAILURE;
	}
	status = run_seed(first + seeds - 1, nr_steps, seeds == 1);
	return failed ? failed : status;
}
