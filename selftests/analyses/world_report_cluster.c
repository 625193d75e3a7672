// SPDX-License-Identifier: GPL-2.0
/*
 * Tests `dfwctl report` in a cluster of three hosts, while hosts and vports have faults and the
 * policy changes. Each host that can make a report is asked, and probes are sent between all zones.
 *
 * Whatever has happened, a cell without a doubt lets no probe pass that it does not list, so a
 * closed cell lets none pass. With a single fault, a sound host's report must also be exact: it
 * names the affected VMs, and doubts the cells of their zones and no others.
 *
 * Usage: world_report_cluster [SEED]. A failure prints the steps.
 */
#define PER_PROCESS thread_local
#define TAPS	    5
#include <dfw/maps.h>
#include <dfw/vport.h>

#include "common/base/sorted.h"
#include "ops/report/report.h"
#include "server/access/access.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define text(...)      arena_printf(&arena, __VA_ARGS__)
#define EACH_HOST(h)   for (int h = 0; h < HOSTS; h++)
#define EACH_VM(vm)    for (struct end *vm = ends; vm < ends + TAPS; vm++)
#define EACH_END(one)  for (struct end *one = ends; one < ends + ARRAY_SIZE(ends); one++)
#define EACH_ZONE(one) for (enum zone one = 0; one < NR_ZONES; one++)

#define HOST_IS_MISSING 4 /* dfwctl's exit status */
#define SSH		22
#define SMTP		25

static struct arena arena;
static struct string_list story;
static struct segmentation_report report;

static void note_step(const char *step)
{
	*list_push(&arena, &story) = step;
}

/* ---- The model ------------------------------------------------------------------------------- */

enum zone { WEB, DB, LAB, OPS, INTERNET, OUTSIDE, NR_ZONES };

static const struct {
	const char *name, *operand;
} zones[] = {
	[WEB] = {"web", "tag app=web"},		 [DB] = {"db", "tag app=db"},
	[LAB] = {"lab", "tag app=lab"},		 [OPS] = {"ops", "tag app=ops"},
	[INTERNET] = {"(internet)", "internet"}, [OUTSIDE] = {"(outside)", "10.9.0.0/24"},
};

/* The ends of probes: the VMs, and then two machines outside. */
static struct end {
	enum zone zone;
	uint8_t address[4];
	int number; /* of a VM, as in vm1 and tap1; 0: it is outside */
	int host;
	bool has_no_vport;
} ends[] = {
	{WEB, {10, 77, 0, 1}, .number = 1, .host = 0},
	{DB, {10, 77, 0, 2}, .number = 2, .host = 1},
	{LAB, {10, 77, 0, 3}, .number = 3, .host = 2},
	{WEB, {10, 77, 0, 4}, .number = 4, .host = 2},
	{OPS, {10, 77, 0, 5}, .number = 5, .host = 0},
	{INTERNET, .address = {8, 8, 8, 8}},
	{OUTSIDE, .address = {10, 9, 0, 1}},
};

static unsigned int nr_policies;

/* Each policy opens a third of the paths, and closes all that the one before has opened. So a host
 * that misses a change always passes something that is now denied. */
static bool policy_opens(enum zone from, enum zone to, uint16_t port)
{
	if (to >= INTERNET)
		return true;
	return (from + to + nr_policies) % 3 == 0 && port == (nr_policies % 2 ? SSH : SMTP);
}

static const char *policy_text(void)
{
	const uint16_t port = nr_policies % 2 ? SSH : SMTP;
	const char *policy = "default in drop\ndefault out allow\n";

	EACH_ZONE (from)
		for (enum zone to = 0; to < INTERNET; to++)
			if (policy_opens(from, to, port))
				policy = text("%sr%d%d: allow in from %s to %s service tcp %d\n",
					      policy, from, to, zones[from].operand,
					      zones[to].operand, port);
	return policy;
}

static enum zone zone_of(const struct end *end)
{
	return end->has_no_vport ? OUTSIDE : end->zone;
}

static const char *name_of(const struct end *vm)
{
	return text("vm%d", vm->number);
}

/* ---- Probes ---------------------------------------------------------------------------------- */

static struct side side_of_end(const struct end *end)
{
	struct side side = host_side(end->number);

	memcpy(side.ip4, end->address, sizeof(end->address));
	return side;
}

static bool passes_end(const struct end *end, bool to_vm, const struct frame *frame)
{
	if (!end->number)
		return true;
	if (hosts[end->host].off || !hosts[end->host].taps[end->number])
		return false;
	on(end->host);
	return device_passes(host->taps[end->number], to_vm, frame);
}

static struct frame probe_frame(const struct end *from, const struct end *to, uint16_t port)
{
	const struct side sender = side_of_end(from), receiver = side_of_end(to);
	const struct tcp_fields syn = new_syn(port);
	struct frame frame = frame_ip(&sender, &receiver, false, IPPROTO_TCP);

	frame_tcp(&frame, &syn);
	frame_done(&frame);
	return frame;
}

static bool probe_passes(const struct end *from, const struct end *to, uint16_t port)
{
	const struct frame frame = probe_frame(from, to, port);

	return passes_end(from, false, &frame) && passes_end(to, true, &frame);
}

static const uint16_t probed_ports[] = {SSH, SMTP};

struct probes {
	/* for each path and probed port: has a probe passed between any two of its ends? */
	bool passed[NR_ZONES][NR_ZONES][ARRAY_SIZE(probed_ports)];
	bool leaks; /* one has passed although the latest policy denies it */
};

static struct probes send_probes(void)
{
	struct probes probes = {};

	EACH_END (from) {
		EACH_END (to) {
			for (size_t i = 0; from != to && i < ARRAY_SIZE(probed_ports); i++) {
				if (!probe_passes(from, to, probed_ports[i]))
					continue;
				probes.passed[zone_of(from)][zone_of(to)][i] = true;
				if (!policy_opens(from->zone, to->zone, probed_ports[i]))
					probes.leaks = true;
			}
		}
	}
	return probes;
}

/* ---- Reading the report ---------------------------------------------------------------------- */

static pid_t begin_report(int h, const char *options)
{
	on(h);
	return spawn_words("dfwctl", text("-j report %s", options), PRINTED_FILE);
}

/* Returns dfwctl's exit status, or -1 if the host makes no report. */
static int await_report(pid_t reporter)
{
	const int status = await_printed(reporter);

	if (status != 0 && status != HOST_IS_MISSING)
		return -1;
	if (record_decode(segmentation_report, arena_take_json(&arena, json_within(printed)),
			  &arena, &report) < 0)
		return -1;
	return status;
}

static int ask_for_report(int h, const char *options)
{
	return await_report(begin_report(h, options));
}

/* Returns NULL if a zone has lost its only vport. */
static const struct report_cell *cell_of(enum zone from, enum zone to)
{
	list_for_each (cell, &report.cells)
		if (streq(cell->from, zones[from].name) && streq(cell->to, zones[to].name))
			return cell;
	return NULL;
}

static const struct report_service *service_of(const struct report_cell *cell, uint16_t port)
{
	list_for_each (service, &cell->services)
		if (streq(service->ports, "any") || streq(service->ports, text("tcp %d", port)))
			return service;
	return NULL;
}

static bool expect_of_cell(bool holds, const struct report_cell *cell, const char *complaint)
{
	if (!holds)
		printf("# on h%d, the cell from %s to %s is %s, with the doubt %s: %s\n",
		       (int)(host - hosts), cell->from, cell->to,
		       enum_name(&type_cell_state, cell->state),
		       enum_name(&type_cell_doubt, cell->doubt), complaint);
	return holds;
}

static const char *exposed_vms(void)
{
	struct string_list all = {};

	list_for_each (vm, &report.vms)
		string_list_add(&arena, &all,
				text("%s on %s %s", vm->name, string_or(vm->host, "?"),
				     enum_name(&type_exposure, vm->kind)));
	list_sort(&all, compare_strings);
	return strings_joined(&arena, &all, ", ");
}

static const char *notes(void)
{
	return strings_joined(&arena, &report.notes, "; ");
}

/* ---- Faults. Each has one function that begins it at a VM or its host, and one that ends it. - */

static void pass_seconds(int seconds)
{
	poll(NULL, 0, seconds * 1000);
}

static void plug_in(const struct end *vm)
{
	on(vm->host);
	host->taps[vm->number] = kernel_add_device(text("tap%d", vm->number));
}

static void pull_out(const struct end *vm)
{
	on(vm->host);
	kernel_remove_device(host->taps[vm->number]);
	host->taps[vm->number] = 0;
}

/* A new kernel has the taps of all VMs, and a veth that would count as a guest without a vport. */
static void keep_own_taps(int h)
{
	on(h);
	kernel_remove_device(if_nametoindex("up0"));
	EACH_VM (vm) {
		host->taps[vm->number] = if_nametoindex(text("tap%d", vm->number));
		if (vm->host != h && host->taps[vm->number])
			pull_out(&(struct end){.number = vm->number, .host = h});
	}
}

static const char *folder_away;

static bool parts_host_away(const char *one, const char *other)
{
	return streq(one, folder_away) != streq(other, folder_away);
}

static void cut_network(struct end *vm)
{
	folder_away = hosts[vm->host].folder;
	world_parts = parts_host_away;
}

static void mend_network(UNUSED struct end *vm)
{
	world_parts = NULL;
}

static void kill_dfwd(UNUSED struct end *vm)
{
	dfwd_end(SIGKILL);
}

static void start_dfwd(UNUSED struct end *vm)
{
	CHECK(dfwd_start());
}

static void kill_dfwsyncd(struct end *vm)
{
	syncd_end(vm->host, SIGKILL);
}

static void start_dfwsyncd(struct end *vm)
{
	syncd_start(vm->host);
}

static void power_off(struct end *vm)
{
	kill_dfwsyncd(vm);
	kill_dfwd(vm);
	host->off = true;
	fflush(stdout);
	CHECK(system(text("cd %s && rm -rf sys run objects state nft", host->folder)) == 0);
}

static void power_on(struct end *vm)
{
	host->off = false;
	host_make_kernel();
	keep_own_taps(vm->host);
	start_dfwd(vm);
	start_dfwsyncd(vm);
}

static void fill_disk(UNUSED struct end *vm)
{
	world->disk_full = true;
}

static void free_disk(UNUSED struct end *vm)
{
	world->disk_full = false;
}

static void exhaust_memory(UNUSED struct end *vm)
{
	world->no_new_maps = true;
}

static void free_memory(UNUSED struct end *vm)
{
	world->no_new_maps = false;
}

/* Another program sets the flag for monitor mode in the kernel. */
static void tamper(struct end *vm)
{
	_cleanup_close_ int map =
		bpf_obj_get(text(DFW_PIN_ROOT "/t/vports/%s/config", name_of(vm)));
	struct dfw_vport_config config = {};
	const uint32_t key = 0;

	CHECK_EQ(bpf_map_lookup_elem(map, &key, &config), 0);
	config.flags |= DFW_VPORT_MONITOR;
	CHECK_EQ(bpf_map_update_elem(map, &key, &config, BPF_ANY), 0);
}

static void restart_dfwd(UNUSED struct end *vm)
{
	CHECK(dfwd_restarts());
}

static void detach_unwatched(struct end *vm)
{
	_cleanup_close_ int link =
		bpf_obj_get(text(DFW_PIN_ROOT "/t/vports/%s/link_in", name_of(vm)));

	kill_dfwd(vm);
	CHECK_EQ(bpf_link_detach(link), 0);
}

static void set_xdp_program(const struct end *vm, uint32_t id)
{
	struct device *device = kernel_device(text("tap%d", vm->number));

	device->xdp = id;
	kernel_announce_device(device);
}

static void attach_xdp(struct end *vm)
{
	set_xdp_program(vm, 1);
}

static void detach_xdp(struct end *vm)
{
	set_xdp_program(vm, 0);
}

static void monitor(struct end *vm)
{
	CHECK(soon_shows(text("vport set %s --mode monitor", name_of(vm)), ""));
}

static void enforce(struct end *vm)
{
	CHECK(soon_shows(text("vport set %s --mode enforce --force", name_of(vm)), ""));
}

static void delete_vport(struct end *vm)
{
	CHECK(does(text("vport del %s", name_of(vm))));
	vm->has_no_vport = true;
}

static void add_vport(struct end *vm)
{
	CHECK(adds_vport(vm->number, text("--tag app=%s", zones[vm->zone].name)));
	vm->has_no_vport = false;
}

static void quarantine(struct end *vm)
{
	CHECK(soon_shows(text("quarantine %s", name_of(vm)), ""));
}

static void unquarantine(struct end *vm)
{
	CHECK(soon_shows(text("unquarantine %s", name_of(vm)), ""));
}

static const struct fault {
	const char *name;
	void (*begin)(struct end *vm), (*end)(struct end *vm);
	const char *exposure; /* what the report calls the affected VMs; NULL: it lists none */
	bool hits_host;	      /* it affects all VMs of the host */
	bool blocks_changes;  /* the host cannot take a new policy, and shows the fault only then */
	bool leaks;	      /* probes pass that the policy denies */
	bool needs_cluster;   /* it begins and ends by a command that other faults may refuse */
	const char *note;     /* the start of the report's note on the host */
} faults[] = {
	{"a host is cut off", cut_network, mend_network, "unconfirmed", .hits_host = true,
	 .blocks_changes = true, .leaks = true},
	{"a host has no power", power_off, power_on, "unconfirmed", .hits_host = true,
	 .blocks_changes = true},
	{"dfwd is dead", kill_dfwd, start_dfwd, "unconfirmed", .hits_host = true,
	 .blocks_changes = true, .leaks = true, .note = "its dfwd does not run"},
	{"dfwsyncd is dead", kill_dfwsyncd, start_dfwsyncd, "unconfirmed", .hits_host = true,
	 .blocks_changes = true, .leaks = true},
	{"a rollout lags on a full disk", fill_disk, free_disk, "unconfirmed", .hits_host = true,
	 .blocks_changes = true, .leaks = true, .note = "its policy differs"},
	{"a rollout lags for lack of memory", exhaust_memory, free_memory, "unconfirmed",
	 .hits_host = true, .blocks_changes = true, .leaks = true},
	{"a vport was changed in the kernel", tamper, restart_dfwd, "unconfirmed",
	 .hits_host = true, .leaks = true},
	{"a hook is detached while dfwd is dead", detach_unwatched, start_dfwd, "unconfirmed",
	 .hits_host = true, .leaks = true},
	{"a vport is open", attach_xdp, detach_xdp, .exposure = "unprotected"},
	{"a VM is in monitor mode", monitor, enforce, "monitored", .leaks = true,
	 .needs_cluster = true},
	{"a VM has no vport", delete_vport, add_vport, "unprotected", .leaks = true,
	 .needs_cluster = true},
	{"a VM is in quarantine", quarantine, unquarantine, .needs_cluster = true},
};

static void begin_fault(const struct fault *fault, struct end *vm)
{
	note_step(text("%s: %s, on h%d", fault->name, name_of(vm), vm->host));
	on(vm->host);
	fault->begin(vm);
	/* A report has the vports that its host knows when it begins, and gossip takes a moment. */
	if (fault->needs_cluster)
		pass_seconds(2);
}

static void end_fault(const struct fault *fault, struct end *vm)
{
	note_step(text("no longer: %s", fault->name));
	on(vm->host);
	fault->end(vm);
}

/* Applies the next policy on h0, which is the writer. Other hosts may miss it. */
static void change_policy(void)
{
	nr_policies++;
	note_step(text("policy %u", nr_policies));
	on(0);
	CHECK(writes(POLICY_FILE, policy_text()));
	CHECK(does("policy apply --force=lockout,lost-denial " POLICY_FILE));
}

/* ---- The checks ------------------------------------------------------------------------------ */

/* A change may take effect while the report is made, so a probe counts if it has passed both before
 * and after that. */
static void check_cells_against_probes(const struct probes *before, const struct probes *after)
{
	EACH_ZONE (from) {
		EACH_ZONE (to) {
			const struct report_cell *cell = cell_of(from, to);

			if (!cell || cell->state == CELL_EMPTY)
				continue;
			if (cell->state != CELL_CLOSED && cell->doubt)
				continue;
			for (size_t i = 0; i < ARRAY_SIZE(probed_ports); i++)
				if (before->passed[from][to][i] && after->passed[from][to][i])
					CHECK(expect_of_cell(
						service_of(cell, probed_ports[i]), cell,
						"a probe passes that it does not list"));
		}
	}
}

/* The invariant. A host with a fault may refuse to make a report. Returns the last probes. */
static struct probes check_no_report_hides_a_path(void)
{
	struct probes before = send_probes();

	EACH_HOST (h) {
		struct probes after;

		if (hosts[h].off || ask_for_report(h, "") < 0)
			continue;
		after = send_probes();
		on(h);
		check_cells_against_probes(&before, &after);
		before = after;
	}
	return before;
}

static bool is_affected(const struct end *vm, const struct fault *fault, const struct end *victim)
{
	if (!fault || !fault->exposure)
		return false;
	return fault->hits_host ? vm->host == victim->host : vm == victim;
}

static void check_cell_against_model(enum zone from, enum zone to, bool is_doubtful)
{
	const struct report_cell *cell = cell_of(from, to);

	if (!cell || cell->state == CELL_EMPTY)
		return;
	CHECK(expect_of_cell(is_doubtful == (cell->doubt != DOUBT_NONE), cell, "a wrong doubt"));
	for (size_t i = 0; i < ARRAY_SIZE(probed_ports); i++) {
		const bool is_listed = service_of(cell, probed_ports[i]) != NULL;

		CHECK(expect_of_cell(is_listed == policy_opens(from, to, probed_ports[i]), cell,
				     "its services are not the policy's"));
	}
}

/* Compares the last report with the model. `fault` is NULL in a sound cluster. */
static void check_report_is_exact(const struct fault *fault, const struct end *victim)
{
	bool is_doubtful[NR_ZONES] = {};
	struct string_list exposed = {};

	EACH_VM (vm) {
		const char *name = vm->has_no_vport ? text("tap%d", vm->number) : name_of(vm);

		if (!is_affected(vm, fault, victim))
			continue;
		string_list_add(&arena, &exposed,
				text("%s on h%d %s", name, vm->host, fault->exposure));
		if (!vm->has_no_vport)
			is_doubtful[vm->zone] = true;
	}
	CHECK_TEXT(exposed_vms(), strings_joined(&arena, &exposed, ", "));
	EACH_ZONE (from)
		EACH_ZONE (to)
			check_cell_against_model(from, to, is_doubtful[from] || is_doubtful[to]);
}

static void check_page_has(bool is_wanted, const char *markup)
{
	if (!CHECK_EQ(strstr(printed, markup) != NULL, is_wanted))
		printf("# on the page: %s\n", markup);
}

static void check_page_total(size_t nr, const char *tone, const char *what)
{
	check_page_has(true, text("class=\"%s\"><b>%zu</b>%s</a>", nr ? tone : "", nr, what));
}

static void check_page_cell(const struct report_cell *cell)
{
	const char *state = enum_name(&type_cell_state, cell->state);
	const char *start = strstr(printed, text("<td class=%s title=\"%s → %s: %s\">", state,
						 cell->from, cell->to, state));
	const char *content;

	if (!CHECK(expect_of_cell(start, cell, "the page differs")))
		return;
	start = strchr(start, '>') + 1;
	content = text("%.*s", (int)(strstr(start, "</td>") - start), start);
	if (cell->state == CELL_EMPTY)
		CHECK_TEXT(content, "");
	else if (cell->state == CELL_CLOSED)
		CHECK_TEXT(content, "closed");
	else if (cell->state == CELL_UNPROVEN)
		CHECK(has_words(content, "<a href=*>unproven</a>"));
	else
		CHECK_EQ(has_words(content, "maybe more"), cell->doubt != DOUBT_NONE);
	list_for_each (service, &cell->services)
		CHECK(has_words(content, text("<a href=*>%s</span>*</a>",
					      string_or(service->name, service->ports))));
	if (cell->doubt)
		check_page_has(true, text("%.20s", report_doubt_text(cell->doubt)));
}

/* An auditor signs the page, so it must say what the last report's data has said. */
static void check_page(void)
{
	size_t nr_cells[CELL_EMPTY + 1] = {};

	dfwctl("report");
	list_for_each (cell, &report.cells) {
		check_page_cell(cell);
		nr_cells[cell->state]++;
	}
	check_page_total(nr_cells[CELL_CLOSED], "good", "paths closed");
	check_page_total(nr_cells[CELL_OPEN], "open", "paths open");
	check_page_total(nr_cells[CELL_UNPROVEN], "warn", "paths unproven");
	check_page_total(report.vms.nr, "warn", "findings on VMs");
	check_page_has(report.vms.nr == 0, "No VM was found unprotected");
	list_for_each (vm, &report.vms)
		CHECK(has_words(printed, text("<h2 id=vms>*%s*<td>%s</td>*<h2 id=paths>", vm->name,
					      vm->host)));
	check_page_has(report.missing_hosts.nr > 0, "This report is incomplete");
	check_page_has(report.missing_hosts.nr == 0, "Missing hosts</dt><dd>none<");
	check_page_has(!report.traffic_complete, "does not cover the whole period");
	check_page_has(report.notes.nr > 0, "<li>Note: ");
	check_page_has(false, "made from files");
	check_page_has(false, "is not applied");
}

static bool is_green(void)
{
	EACH_HOST (h) {
		on(h);
		if (!soon_shows("status", ""))
			return false;
	}
	return true;
}

/* In a sound cluster, a cell lists a port exactly if a probe passes. */
static void check_sound_cluster(void)
{
	struct probes probes;

	pass_seconds(3);
	CHECK(is_green());
	probes = send_probes();
	CHECK(!probes.leaks);
	EACH_ZONE (from)
		EACH_ZONE (to)
			for (size_t i = 0; from != to && i < ARRAY_SIZE(probed_ports); i++)
				CHECK_EQ(probes.passed[from][to][i],
					 policy_opens(from, to, probed_ports[i]));
	if (!CHECK_EQ(ask_for_report((int)world_below(HOSTS), ""), 0))
		return;
	CHECK_EQ(report.cells.nr, NR_ZONES * NR_ZONES);
	CHECK_EQ(report.nr_vms, TAPS);
	CHECK_EQ(report.missing_hosts.nr, 0);
	check_report_is_exact(NULL, NULL);
}

static void print_story_of_failure(void)
{
	for (size_t i = 0; !check_state.ok && i < story.nr; i++)
		printf("# %s\n", story.items[i]);
	story.nr = 0;
}

/* ---- Single faults --------------------------------------------------------------------------- */

/* Returns a VM of that host, or NULL. */
static struct end *random_vm_on(int h)
{
	const uint32_t first = world_below(TAPS);

	for (uint32_t i = 0; i < TAPS; i++)
		if (ends[(first + i) % TAPS].host == h)
			return &ends[(first + i) % TAPS];
	return NULL;
}

static void play_fault(const struct fault *fault)
{
	struct end *victim = random_vm_on(1 + (int)world_below(HOSTS - 1));
	int status;

	begin_fault(fault, victim);
	if (fault->blocks_changes)
		change_policy();
	check_no_report_hides_a_path();
	pass_seconds(20);
	CHECK_EQ(check_no_report_hides_a_path().leaks, fault->leaks);
	status = ask_for_report(0, "");
	if (CHECK(or_show(status >= 0, "report"))) {
		check_report_is_exact(fault, victim);
		CHECK_TEXT(strings_joined(&arena, &report.missing_hosts, " "),
			   status == HOST_IS_MISSING ? text("h%d", victim->host) : "");
		if (fault->hits_host) {
			const char *note =
				text("host h%d: %s", victim->host, string_or(fault->note, ""));

			CHECK(or_show(strstr(notes(), note), notes()));
		}
		check_page();
	}
	/* A host whose fault concerns one VM still knows the cluster's policy. */
	if (!fault->hits_host && CHECK_EQ(ask_for_report(victim->host, ""), 0))
		check_report_is_exact(fault, victim);
	end_fault(fault, victim);
	check_no_report_hides_a_path();
	check_sound_cluster();
	print_story_of_failure();
}

/* The policy changes at each step, so each step meets rules that the vport has not had before. */
static void migrate(struct end *vm, int to)
{
	note_step(text("%s migrates to h%d", name_of(vm), to));
	on(vm->host);
	CHECK(does(text("migrate prepare %s --to h%d --wait 20", name_of(vm), to)));
	change_policy();
	check_no_report_hides_a_path();
	pull_out(vm);
	CHECK(does(text("migrate start %s", name_of(vm))));
	vm->host = to;
	plug_in(vm);
	pass_seconds(1);
	change_policy();
	check_no_report_hides_a_path();
	on(to);
	CHECK(soon_shows(text("migrate activate %s", name_of(vm)), ""));
	check_no_report_hides_a_path();
}

static void roll_migration_back(struct end *vm, int to)
{
	note_step(text("%s does not migrate to h%d", name_of(vm), to));
	on(vm->host);
	CHECK(does(text("migrate prepare %s --to h%d --wait 20", name_of(vm), to)));
	CHECK(does(text("migrate start %s", name_of(vm))));
	change_policy();
	check_no_report_hides_a_path();
	on(vm->host);
	CHECK(does(text("migrate rollback %s", name_of(vm))));
	check_no_report_hides_a_path();
}

/* The VM's host goes on without its daemons, and with its other VMs under an older policy. */
static void fail_over(struct end *vm, int to)
{
	struct end former = *vm;

	note_step(text("%s fails over to h%d", name_of(vm), to));
	on(vm->host);
	kill_dfwsyncd(vm);
	kill_dfwd(vm);
	pull_out(vm);
	pass_seconds(10);
	change_policy();
	vm->host = to;
	plug_in(vm);
	CHECK(does(text("vport add %s --moved --dev tap%d --mac 02:00:00:00:77:%02d", name_of(vm),
			vm->number, vm->number)));
	check_no_report_hides_a_path();
	pass_seconds(5);
	CHECK(check_no_report_hides_a_path().leaks);
	on(former.host);
	start_dfwd(&former);
	start_dfwsyncd(&former);
	check_no_report_hides_a_path();
}

/* h2 has missed a change when its report begins, and has it before the report goes on. */
static void catch_up_during_report(void)
{
	struct probes before, after;
	pid_t reporter;

	kill(syncds[2], SIGSTOP);
	change_policy();
	pass_seconds(20);
	before = send_probes();
	reporter = begin_report(2, "");
	pass_seconds(1);
	kill(reporter, SIGSTOP);
	kill(syncds[2], SIGCONT);
	pass_seconds(3);
	kill(reporter, SIGCONT);
	if (!CHECK(or_show(await_report(reporter) >= 0, "report")))
		return;
	after = send_probes();
	CHECK(!after.leaks);
	on(2);
	check_cells_against_probes(&before, &after);
}

/* ---- Two faults at once ---------------------------------------------------------------------- */

static const struct fault *random_fault(void)
{
	return &faults[world_below(ARRAY_SIZE(faults))];
}

static void maybe_change_policy(void)
{
	if (world_below(3))
		change_policy();
	pass_seconds((int)world_below(15));
}

static void play_two_faults(void)
{
	const int first_host = 1 + (int)world_below(2);
	struct end *first_vm = random_vm_on(first_host), *second_vm = random_vm_on(3 - first_host);
	const struct fault *first = random_fault(), *second = random_fault();

	while (second->needs_cluster || second == first)
		second = random_fault();
	begin_fault(first, first_vm);
	maybe_change_policy();
	begin_fault(second, second_vm);
	maybe_change_policy();
	check_no_report_hides_a_path();
	end_fault(second, second_vm);
	check_no_report_hides_a_path();
	end_fault(first, first_vm);
	check_sound_cluster();
}

/* ---- The period ------------------------------------------------------------------------------ */

/* Returns the number of flows that the report gives for a path and port, or -1 for "not known". */
static int64_t reported_flows(enum zone from, enum zone to, uint16_t port)
{
	const struct report_service *service = service_of(cell_of(from, to), port);

	return service && service->flows.set ? service->flows.value : -1;
}

static const char *reported_denials(void)
{
	struct string_list all = {};

	list_for_each (denial, &report.denials)
		string_list_add(&arena, &all,
				text("%s to %s, %s: %d%s", denial->from, denial->to,
				     strings_joined(&arena, &denial->services, ", "),
				     (int)denial->attempts, denial->monitored ? " monitored" : ""));
	return strings_joined(&arena, &all, "; ");
}

static const char *unused_rules(void)
{
	struct string_list all = {};

	list_for_each (rule, &report.unused_rules)
		string_list_add(&arena, &all,
				text("%s%s", rule->name, rule->is_new ? " (new)" : ""));
	return strings_joined(&arena, &all, ", ");
}

static bool lists_change(const char *operation, int h)
{
	list_for_each (action, &report.changes)
		if (streq(action->name, operation) && streq(action->entry.host, text("h%d", h)))
			return true;
	return false;
}

/* Returns each change's operation, and its number of calls. */
static const char *reported_changes(void)
{
	struct string_list all = {};

	list_for_each (action, &report.changes)
		*list_push(&arena, &all) = text("%s %zu", action->name, 1 + action->steps.nr);
	return strings_joined(&arena, &all, ", ");
}

static void test_period(void)
{
	struct end *web = &ends[0], *db = &ends[1], *lab = &ends[2], *other_web = &ends[3];

	TEST("each host reports the flows, denials, hits and changes of all hosts")
	{
		on(0);
		CHECK(enforces("default in drop\ndefault out allow\n"
			       "ssh: allow from tag app=web to tag app=db service tcp 22\n"
			       "mail: allow in from tag app=db to tag app=lab service tcp 25\n"
			       "idle: allow from tag app=ops to tag app=db service tcp 25\n"));
		pass_seconds(3);
		CHECK(probe_passes(web, db, SSH));
		CHECK(probe_passes(other_web, db, SSH));
		CHECK(probe_passes(db, lab, SMTP));
		CHECK(!probe_passes(lab, db, SSH));
		CHECK(!probe_passes(lab, db, SSH));
		pass_seconds(10);
		EACH_HOST (h) {
			if (!CHECK_EQ(ask_for_report(h, ""), 0))
				continue;
			CHECK_EQ(reported_flows(WEB, DB, SSH), 2);
			CHECK_EQ(reported_flows(DB, LAB, SMTP), 1);
			CHECK_EQ(reported_flows(OPS, DB, SMTP), 0);
			CHECK_TEXT(reported_denials(), "lab to db, tcp 22: 2");
			CHECK_TEXT(unused_rules(), "default/idle (new)");
			CHECK(lists_change("vport-add", 1));
			CHECK(lists_change("vport-add", 2));
			CHECK(!report.more_changes);
		}
	}
	TEST("a shorter period leaves out earlier hits and changes")
	{
		pass_seconds(30);
		CHECK(probe_passes(db, lab, SMTP));
		pass_seconds(3);
		CHECK_EQ(ask_for_report(0, "--since 20s"), 0);
		CHECK_EQ(report.time - report.since, 20);
		CHECK(report.traffic_complete);
		CHECK_TEXT(unused_rules(), "default/ssh, default/idle");
		CHECK_EQ(report.changes.nr, 0);
		CHECK(does("vport set vm2 --tag +env=test"));
		pass_seconds(2);
		CHECK_EQ(ask_for_report(0, "--since 20s"), 0);
		CHECK_EQ(report.changes.nr, 1);
		CHECK(lists_change("vport-set", 0));
	}
	TEST("a rule is used if either of its ends has had a hit in the period")
	{
		for (int end = 0; end < 2; end++) {
			const bool at_receiver = end == 1;
			const struct frame syn = probe_frame(web, db, SSH);

			pass_seconds(30);
			CHECK(passes_end(at_receiver ? db : web, at_receiver, &syn));
			pass_seconds(3);
			CHECK_EQ(ask_for_report(0, "--since 20s"), 0);
			CHECK_TEXT(unused_rules(), "default/mail, default/idle");
		}
	}
	TEST("the same command for one VM after the other is one change, unless time has passed")
	{
		on(0);
		CHECK(does("vport set vm1 --tag +env=a"));
		pass_seconds(7);
		CHECK(does("vport set vm2 --tag +env=a"));
		pass_seconds(7);
		CHECK(does("vport set vm3 --tag +env=a"));
		CHECK(does("vport set vm4 --tag +env=b"));
		pass_seconds(15);
		CHECK(does("vport set vm5 --tag +env=b"));
		CHECK_EQ(ask_for_report(0, "--since 40s"), 0);
		CHECK_TEXT(reported_changes(), "vport-set 3, vport-set 1, vport-set 1");
	}
	TEST("the flows of a deleted VM count for the zone of its tags")
	{
		on(other_web->host);
		delete_vport(other_web);
		pass_seconds(3);
		CHECK_EQ(ask_for_report(0, ""), 0);
		CHECK_EQ(reported_flows(WEB, DB, SSH), 3);
		on(other_web->host);
		add_vport(other_web);
		pass_seconds(3);
	}
	TEST("while a host is away, no service is called unused")
	{
		cut_network(lab);
		pass_seconds(20);
		CHECK_EQ(ask_for_report(0, ""), HOST_IS_MISSING);
		CHECK_TEXT(strings_joined(&arena, &report.missing_hosts, " "), "h2");
		CHECK_EQ(reported_flows(OPS, DB, SMTP), -1);
		CHECK(!report.traffic_complete);
		CHECK(fails("report", HOST_IS_MISSING, "h2*vm3*the host does not answer"));
		mend_network(lab);
		CHECK(is_green());
	}
}

/* Adds changes to h0's audit log that are later than all others. */
static bool adds_changes(int nr)
{
	on(0);
	return host_sql(
		"/var/lib/dfw/t/state.db",
		"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
		" INSERT INTO audit SELECT host, failures, position + i,"
		" json_set(entry, '$.arguments.name', 'v' || i) FROM n,"
		" (SELECT * FROM audit WHERE host = '' AND NOT failures ORDER BY position DESC "
		"LIMIT 1)",
		nr);
}

static void test_many_changes(void)
{
	TEST("a flood of other changes does not displace those of the policy")
	{
		on(0);
		CHECK(does("vport add spare --mac 02:00:00:00:99:01"));
		CHECK(does("vport del spare"));
		CHECK(adds_changes(1000));
		CHECK_EQ(ask_for_report(0, ""), 0);
		CHECK(report.more_changes);
		CHECK(lists_change("policy-apply", 0));
		CHECK(!lists_change("vport-add", 1));
	}
}

/* ---- A tenant -------------------------------------------------------------------------------- */

static const char *new_editor_token(void)
{
	on(0);
	CHECK(does("-j token add ed --role editor --tier dba"));
	return json_text(arena_take_json(&arena, json_within(printed)), "token");
}

/* Calls an operation as dfw-api does, and returns its result. */
static json_t *editor_calls(const char *token, const char *operation, json_t *arguments)
{
	struct api_user user;
	json_t *reply = NULL;

	on(0);
	if (!CHECK_EQ(access_identify("t", &(struct credentials){.token = token}, &arena, &user),
		      0))
		return NULL;
	CHECK_EQ(access_call(&(struct dfw_context){.instance = "t"}, &user, operation, arguments,
			     &reply),
		 0);
	return json_object_get(arena_take_json(&arena, reply), "result");
}

static void test_tenant(void)
{
	struct end *db = &ends[1], *lab = &ends[2], *ops = &ends[4];

	TEST("a tenant's report has neither the denials of other ends, nor another token's changes")
	{
		const char *token, *namesake;

		on(0);
		CHECK(enforces("tier dba delegated applied-to tag app=db {\n}\n"
			       "tier rest { quiet: drop out from tag app=ops service tcp 7 }\n"
			       "default in drop\ndefault out allow\n"));
		token = new_editor_token();
		namesake = new_editor_token();
		editor_calls(
			token, "rule-add",
			json_pack("{s:s, s:s}", "rule", "a: drop in service tcp 1", "tier", "dba"));
		editor_calls(
			namesake, "rule-add",
			json_pack("{s:s, s:s}", "rule", "b: drop in service tcp 2", "tier", "dba"));
		pass_seconds(3);
		CHECK(!probe_passes(ops, db, 7));
		CHECK(!probe_passes(lab, db, 9));
		pass_seconds(3);
		CHECK_EQ(record_decode(segmentation_report,
				       editor_calls(token, "report", json_object()), &arena,
				       &report),
			 0);
		CHECK(or_show(strstr(reported_denials(), "tcp 9"), reported_denials()));
		CHECK(or_show(!strstr(reported_denials(), "tcp 7"), reported_denials()));
		CHECK_EQ(report.changes.nr, 1);
	}
}

int main(void)
{
	const int nr_rounds = check_quickly() ? 3 : 60;

	world_is_sleepy = true;
	TEST("five VMs run on three hosts")
	{
		CHECK(say(make_cluster()));
		EACH_HOST (h)
			keep_own_taps(h);
		EACH_VM (vm) {
			on(vm->host);
			add_vport(vm);
		}
	}
	test_period();
	test_tenant();
	test_many_changes();
	TEST("in a sound cluster, a cell lists a port exactly if a probe passes")
	{
		change_policy();
		check_sound_cluster();
	}
	for (size_t i = 0; i < ARRAY_SIZE(faults); i++)
		TEST(text("no report hides a path while %s", faults[i].name))
		{
			play_fault(&faults[i]);
		}
	TEST("nor if the reporting host catches up meanwhile")
	{
		catch_up_during_report();
		check_sound_cluster();
		print_story_of_failure();
	}
	TEST("nor at any step of a migration")
	{
		migrate(&ends[3], 1);
		check_sound_cluster();
		print_story_of_failure();
	}
	TEST("nor in a migration that is rolled back")
	{
		roll_migration_back(&ends[3], 2);
		check_sound_cluster();
		print_story_of_failure();
	}
	TEST("nor in a failover")
	{
		fail_over(&ends[3], 2);
		check_sound_cluster();
		print_story_of_failure();
	}
	TEST("nor with two faults at once")
	{
		for (int i = 0; i < nr_rounds && check_state.ok; i++)
			play_two_faults();
		print_story_of_failure();
	}
	return cluster_end();
}
