// SPDX-License-Identifier: GPL-2.0
/*
 * A year in an hour. Three nodes of Proxmox VE enforce a suggested policy for a random and untidy
 * site. Then applications come and go, and VMs are cloned, restored and retagged.
 *
 * The operator writes no rule, and follows docs/how-to/second-day.md: it runs the commands that
 * `status` names, and chooses among the rules that `policy suggest` offers. It knows only whether a
 * listed flow is wanted. After each event, wanted connections must pass the vports of both ends,
 * others must not, and the report's matrix must have just the wanted services.
 *
 * Usage: world_second_day [SEED [APPLICATIONS [EVENTS]]]. It prints the events, and with
 * DFW_VERBOSE=1 the operator's commands.
 */
#include "follow/core/values.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define text(...)     arena_printf(&arena, __VA_ARGS__)
#define ANY_OF(array) ((array)[world_below(ARRAY_SIZE(array))])
#define EACH_HOST(h)  for (int h = 0; h < HOSTS; h++)
#define EACH_MACHINE(m)                                                      \
	for (struct machine *m = machines; m < machines + MAX_MACHINES; m++) \
		if (m->role)

#define MAX_MACHINES	 400
#define MAX_ROLES	 600
#define MAX_ROUNDS	 6 /* of suggestions for one event */
#define CHOICES_AT_ONCE	 20
#define FORBIDDEN_PROBES 40
#define SAMPLED_ONE_IN	 20
#define FULL_CHECK_EVERY 10
#define OTHER_DEVICES	 8 /* of a simulated host */
#define FIRST_ID	 100
#define DNS_PORT	 53
#define METRICS_PORT	 9100
#define BACKUP_PORT	 9102

static struct arena arena;
static const char *platform_folder;
static pid_t followers[HOSTS];

/* ---- The model ------------------------------------------------------------------------------- */

/* The machines with equal tags. A NULL tag is missing; without `app` the machine is outside. */
static struct role {
	const char *app, *env, *name;
	uint16_t port; /* that it serves */
} roles[MAX_ROLES];
static int nr_roles;
static struct role *resolver, *monitor, *backup, *proxy, *office, *stranger, *relay;

/* By the indexes of the client's and the server's role: the client may use the server's port. */
static bool calls[MAX_ROLES][MAX_ROLES];

/* The index gives a VM's id and address, so a later VM reuses both. */
static struct machine {
	struct role *role; /* NULL: the place is free */
	const char *name;
	int host, mac, address;
	uint32_t device;
	const struct role *on_platform; /* whose tags it has there; NULL: none */
	bool has_operators_tags;
	bool is_changed; /* by the present event */
} machines[MAX_MACHINES];

static const uint16_t ports[] = {443, 8080, 8443, 5432, 3306, 6379, 1433, 9000, 7443, 11211};

static bool one_in(uint32_t nr)
{
	return world_below(nr) == 0;
}

static bool is_vm(const struct machine *machine)
{
	return machine->role->app;
}

static bool is_shared(const struct role *role)
{
	return role <= relay;
}

static bool is_wanted(const struct role *from, const struct role *to, uint16_t port)
{
	if (to == resolver && port == DNS_PORT)
		return from->app;
	if (from == monitor && port == METRICS_PORT)
		return to->app;
	if (from == backup && port == BACKUP_PORT)
		return streq(to->env, "prod");
	return port == to->port && calls[from - roles][to - roles];
}

static void add_call(const struct role *from, const struct role *to)
{
	calls[from - roles][to - roles] = true;
}

static int count_members(const struct role *role)
{
	int nr = 0;

	EACH_MACHINE (machine)
		nr += machine->role == role;
	return nr;
}

static bool is_same_application(const struct role *one, const struct role *other)
{
	return streq(one->app, other->app) && streq(one->env, other->env);
}

static struct machine *any_machine(void)
{
	for (;;) {
		struct machine *machine = &ANY_OF(machines);

		if (machine->role)
			return machine;
	}
}

static struct machine *any_ordinary_vm(void)
{
	for (;;) {
		struct machine *machine = any_machine();

		if (!is_shared(machine->role))
			return machine;
	}
}

static struct machine *machine_named(const char *name)
{
	EACH_MACHINE (machine)
		if (streq(machine->name, name))
			return machine;
	return NULL;
}

/* With `separator` between key and value, and `joint` between the tags. */
static const char *tags_of(const struct role *role, const char *separator, const char *joint)
{
	const char *tags = text("app%s%s", separator, role->app);

	if (role->env)
		tags = text("%s%senv%s%s", tags, joint, separator, role->env);
	if (role->name)
		tags = text("%s%srole%s%s", tags, joint, separator, role->name);
	return tags;
}

static const char *describe(const struct machine *machine)
{
	if (!is_vm(machine))
		return machine->name;
	return text("%s (%s)", machine->name, tags_of(machine->role, "=", ","));
}

/* ---- Packets --------------------------------------------------------------------------------- */

static struct side side_of(const struct machine *machine)
{
	return (struct side){
		.mac = {2, 0, 0, 0, (uint8_t)(machine->mac >> 8), (uint8_t)machine->mac},
		.ip4 = {10, is_vm(machine) ? 77 : 20, (uint8_t)(machine->address / 200),
			(uint8_t)(machine->address % 200 + 1)},
	};
}

static const char *address_of(const struct machine *machine)
{
	const struct side side = side_of(machine);

	return text("%d.%d.%d.%d", side.ip4[0], side.ip4[1], side.ip4[2], side.ip4[3]);
}

static bool passes_at(const struct machine *machine, bool to_vm, const struct frame *frame)
{
	if (!is_vm(machine))
		return true;
	on(machine->host);
	return device_passes(machine->device, to_vm, frame);
}

/* DNS uses UDP, and all other services use TCP. */
static bool arrives_at(const struct machine *from, const struct machine *to, struct tcp_fields tcp)
{
	const struct side sender = side_of(from), receiver = side_of(to);
	const bool is_udp = tcp.source == DNS_PORT || tcp.destination == DNS_PORT;
	struct frame frame =
		frame_ip(&sender, &receiver, false, is_udp ? IPPROTO_UDP : IPPROTO_TCP);

	if (is_udp)
		frame_udp(&frame, tcp.source, tcp.destination, 40);
	else
		frame_tcp(&frame, &tcp);
	frame_done(&frame);
	return passes_at(from, false, &frame) && passes_at(to, true, &frame);
}

static bool gets_through(const struct machine *from, const struct machine *to, uint16_t port)
{
	const struct tcp_fields syn = new_syn(port);
	struct tcp_fields answer = syn, ack = syn;

	answer.source = port;
	answer.destination = syn.source;
	answer.flags = TH_SYN | TH_ACK;
	ack.flags = TH_ACK;
	answer.ack = ack.ack = ack.seq = syn.seq + 1;
	return arrives_at(from, to, syn) && arrives_at(to, from, answer) &&
	       arrives_at(from, to, ack);
}

/* Opens the wanted connections of the changed VMs, and one in `sample` of the others; 0 is none.
 * Returns the description of one that was lost, or NULL. */
static const char *do_daily_work(uint32_t sample)
{
	const char *lost = NULL;

	EACH_MACHINE (from) {
		EACH_MACHINE (to) {
			const uint16_t used[] = {to->role->port, METRICS_PORT, BACKUP_PORT};

			for (size_t i = 0; from != to && i < ARRAY_SIZE(used); i++) {
				if (!is_wanted(from->role, to->role, used[i]))
					continue;
				if (!from->is_changed && !to->is_changed &&
				    !(sample && one_in(sample)))
					continue;
				if (!gets_through(from, to, used[i]))
					lost = text("%s to %s, port %u", describe(from),
						    describe(to), used[i]);
			}
		}
	}
	poll(NULL, 0, 6000);
	return lost;
}

/* The attempt stays in the flow log, where later suggestions find it. */
static void try_forbidden(const struct machine *from, const struct machine *to, uint16_t port)
{
	if (from == to || (!is_vm(from) && !is_vm(to)) || is_wanted(from->role, to->role, port))
		return;
	if (!CHECK(!arrives_at(from, to, new_syn(port))))
		printf("# %s reaches %s, port %u\n", describe(from), describe(to), port);
}

static void probe_at_random(void)
{
	for (int i = 0; i < FORBIDDEN_PROBES; i++) {
		const struct machine *from = any_machine(), *to = any_machine();

		try_forbidden(from, to, to->role->port);
	}
}

/* Tries what the VM could do in its former role. */
static void probe_former_rights(const struct machine *vm, const struct role *former)
{
	EACH_MACHINE (peer) {
		if (is_wanted(former, peer->role, peer->role->port))
			try_forbidden(vm, peer, peer->role->port);
		if (is_wanted(peer->role, former, former->port))
			try_forbidden(peer, vm, former->port);
	}
}

/* ---- The platform ---------------------------------------------------------------------------- */

static int id_of(const struct machine *vm)
{
	return FIRST_ID + (int)(vm - machines);
}

static const char *path_of(const struct machine *vm)
{
	return text("%s/nodes/h%d/qemu-server/%d.conf", platform_folder, vm->host, id_of(vm));
}

static void write_configuration(const struct machine *vm)
{
	static const char *const other_tags[] = {"", "", ";os-debian", ";os-windows;legacy"};
	const char *file = text("name: %s\n", vm->name);

	if (vm->on_platform)
		file = text("%stags: %s%s\n", file, tags_of(vm->on_platform, "-", ";"),
			    other_tags[id_of(vm) % ARRAY_SIZE(other_tags)]);
	file = text("%sipconfig0: ip=%s/16\nnet0: virtio=02:00:00:00:%02x:%02x,bridge=br0\n", file,
		    address_of(vm), vm->mac >> 8, vm->mac & 255);
	CHECK(writes(path_of(vm), file));
}

static void start_vm(struct machine *vm)
{
	write_configuration(vm);
	on(vm->host);
	vm->device = kernel_add_device(text("tap%di0", id_of(vm)));
	vm->is_changed = true;
}

static void destroy_vm(const struct machine *vm)
{
	on(vm->host);
	kernel_remove_device(vm->device);
	CHECK(unlink(path_of(vm)) == 0);
}

static void await_followers(void)
{
	poll(NULL, 0, 8000);
}

static int new_mac(void)
{
	static int last;

	return ++last;
}

static const char *new_name(const struct role *role, int id)
{
	const char *stem = text("%s-%s", role->app, string_or(role->name, "srv"));

	if (one_in(5))
		return text("vm%d-%d", id, new_mac());
	if (role->env && !streq(role->env, "prod"))
		stem = text("%s-%s", role->env, stem);
	for (int number = 1;; number++)
		if (!machine_named(text("%s%d", stem, number)))
			return text("%s%d", stem, number);
}

static int host_with_room(void)
{
	const int first = (int)world_below(HOSTS);

	EACH_HOST (i) {
		const int h = (first + i) % HOSTS;
		int nr = 0;

		EACH_MACHINE (machine)
			nr += machine->host == h;
		if (nr < MAX_DEVICES - OTHER_DEVICES)
			return h;
	}
	host_fail("the hosts are full");
	return 0;
}

static struct machine *new_machine(struct role *role)
{
	struct machine *machine = machines;

	while (machine->role)
		machine++;
	*machine = (struct machine){.role = role,
				    .host = host_with_room(),
				    .mac = new_mac(),
				    .address = (int)(machine - machines)};
	machine->name = role->app ? new_name(role, id_of(machine)) : address_of(machine);
	return machine;
}

/* ---- The operator ---------------------------------------------------------------------------- */

static bool operator_runs(const char *command)
{
	if (getenv("DFW_VERBOSE"))
		printf("#   dfwctl %s\n", command);
	on(0);
	return CHECK(does(command));
}

static json_t *operator_asks(const char *command)
{
	return operator_runs(text("-j %s", command)) ? json_within(printed) : NULL;
}

static void set_tags(struct machine *vm)
{
	vm->has_operators_tags = true;
	operator_runs(text("vport set %s --tag %s", vm->name, tags_of(vm->role, "=", ",")));
}

/* Returns the nth text between backquotes, without a leading "dfwctl ". */
static const char *quoted_part(const char *sentence, int nth)
{
	char *rest = arena_strdup(&arena, sentence);
	const char *part = NULL;

	for (int i = 0; i < 2 * nth; i++)
		part = string_or(strsep(&rest, "`"), "");
	return begins_with(part, "dfwctl ") ? part + strlen("dfwctl ") : part;
}

/* `restored` is the VM that should have its earlier settings, or NULL. */
static void follow_status(const struct machine *restored)
{
	_cleanup_json_ json_t *status = NULL;
	const json_t *problem;
	size_t i;

	on(0);
	dfwctl("-j status");
	status = json_within(printed);
	json_array_foreach (json_object_get(status, "problems"), i, problem) {
		const char *name = json_text(problem, "name"), *advice = json_text(problem, "text");
		const bool is_restored =
			restored && streq(json_text(problem, "subject"), restored->name);

		if (streq(name, "vm-doubtful"))
			operator_runs(quoted_part(advice, is_restored ? 1 : 2));
		if (!streq(name, "settings-missed"))
			continue;
		if (is_restored)
			operator_runs(
				text("%s %s", quoted_part(advice, 2), quoted_part(advice, 1)));
		else
			operator_runs(quoted_part(advice, 3));
	}
}

static const struct machine *end_of(const json_t *flow, const char *end)
{
	const json_t *named = json_object_get(flow, end);

	if (streq(json_text(named, "kind"), "group"))
		return machine_named(json_text(flow, "address"));
	return machine_named(json_text(named, "name"));
}

static bool is_wanted_flow(const json_t *flow)
{
	const struct machine *from = end_of(flow, "from"), *to = end_of(flow, "to");

	return from && to && is_wanted(from->role, to->role, (uint16_t)json_number(flow, "dport"));
}

static void refuse(const json_t *finding, const char *why)
{
	_cleanup_free_ char *line = json_dumps(finding, JSON_COMPACT);

	CHECK(false);
	printf("# %s: %s\n", why, line);
}

struct choice {
	struct string_list rules;    /* the offered ones that have wanted flows */
	struct string_list scanners; /* the options that exempt the sources of wanted flows */
};

static const char *suggestion_for(const char *selection, const struct choice *choice)
{
	return text("policy suggest %s --missing %s", selection,
		    strings_joined(&arena, &choice->scanners, " "));
}

static void read_offers(const char *selection, struct choice *choice)
{
	_cleanup_json_ json_t *result = operator_asks(suggestion_for(selection, choice));
	const json_t *flow;
	size_t i;

	choice->rules.nr = 0;
	json_array_foreach (json_object_get(result, "blocked"), i, flow) {
		const char *rule = json_text(flow, "rule");

		if (!is_wanted_flow(flow))
			continue;
		if (rule)
			string_list_add(&arena, &choice->rules, text("%s", rule));
		else if (json_is_true(json_object_get(flow, "scan")))
			string_list_add(&arena, &choice->scanners,
					text("--not-scanner=%s", end_of(flow, "from")->name));
		else
			refuse(flow, "no rule is offered");
	}
	json_array_foreach (json_object_get(result, "blocked"), i, flow) {
		const char *rule = json_text(flow, "rule");

		if (is_wanted_flow(flow))
			continue;
		if (json_is_true(json_object_get(flow, "passes")))
			refuse(flow, "it is allowed unasked");
		if (rule && string_list_has(&choice->rules, rule))
			refuse(flow, "it shares the rule of a wanted flow");
	}
}

/* Allows the wanted traffic of the selection that the policy blocks. */
static void add_missing_rules(const char *selection)
{
	struct choice choice = {};

	for (int round = 0; round < MAX_ROUNDS && check_state.ok; round++) {
		const size_t nr_scanners = choice.scanners.nr;
		const char *command;

		read_offers(selection, &choice);
		if (choice.scanners.nr > nr_scanners)
			continue;
		if (!choice.rules.nr)
			return;
		command = suggestion_for(selection, &choice);
		for (size_t i = 0; i < choice.rules.nr && i + nr_scanners < CHOICES_AT_ONCE; i++)
			command = text("%s --enable=%s", command, choice.rules.items[i]);
		operator_runs(text("%s --apply", command));
		if (choice.rules.nr + nr_scanners <= CHOICES_AT_ONCE)
			return;
	}
}

/* Lets the changed VMs work, and adds the rules that they turn out to lack. */
static void mend_losses(void)
{
	if (!do_daily_work(0))
		return;
	EACH_MACHINE (vm)
		if (vm->is_changed)
			add_missing_rules(text("--only %s", vm->name));
}

static void prune(void)
{
	operator_runs("policy suggest --prune --apply");
}

static bool is_ready(const char *names)
{
	_cleanup_json_ json_t *readiness = operator_asks(text("vport readiness %s", names));
	const json_t *application;
	size_t i;

	json_array_foreach (json_object_get(readiness, "applications"), i, application)
		if (!streq(json_text(application, "state"), "ready") &&
		    !streq(json_text(application, "state"), "start unseen"))
			return false;
	return i > 0;
}

/* ---- The site -------------------------------------------------------------------------------- */

static struct role *new_role(const char *app, const char *env, const char *name, uint16_t port)
{
	if (nr_roles == MAX_ROLES)
		host_fail("too many roles");
	roles[nr_roles] = (struct role){app, env, name, port};
	return &roles[nr_roles++];
}

static void add_members(struct role *role, int nr, bool is_tagged_on_platform)
{
	for (int i = 0; i < nr; i++) {
		struct machine *machine = new_machine(role);

		if (is_tagged_on_platform)
			machine->on_platform = role;
		if (is_vm(machine))
			start_vm(machine);
	}
}

static bool application_exists(const struct role *role)
{
	EACH_MACHINE (machine)
		if (is_same_application(machine->role, role))
			return true;
	return false;
}

/* Some names resemble each other, and that of a retired application may come again. */
static const char *free_application_name(const char *env)
{
	static const char *const stems[] = {"bi",   "billing", "crm", "erp",  "git",  "hr",
					    "mail", "pay",     "pos", "shop", "wiki", "wifi"};
	static const char *const endings[] = {"", "", "2", "s", "-old"};

	for (;;) {
		const struct role role = {.app = text("%s%s", ANY_OF(stems), ANY_OF(endings)),
					  .env = env};

		if (!application_exists(&role))
			return role.app;
	}
}

static void connect_to_neighbour(const struct role *role, bool is_client)
{
	for (int tries = 0; tries < 20; tries++) {
		const struct role *other = any_machine()->role;

		if (is_shared(other) || other->app == role->app || !streq(other->env, role->env))
			continue;
		if (is_client)
			add_call(role, other);
		else
			add_call(other, role);
		return;
	}
}

static const char *any_env(void)
{
	static const char *const envs[] = {"prod", "prod", "prod", "preprod", "test", NULL};

	return ANY_OF(envs);
}

/* Returns its first role. Each role calls the next. */
static const struct role *add_application(const char *env)
{
	static const char *const names[] = {"web", "api", "db"};
	static const int sizes[] = {1, 1, 2, 2, 3};
	const char *app = free_application_name(env);
	const int nr = ANY_OF(sizes);
	const bool is_tagged_on_platform = !one_in(3);
	const struct role *first = &roles[nr_roles];

	for (int i = 0; i < nr; i++) {
		const char *name = nr == 1 && one_in(2) ? NULL : names[i];
		struct role *role = new_role(app, env, name, ANY_OF(ports));

		if (i > 0)
			add_call(role - 1, role);
		if (one_in(5))
			add_call(role, role);
		if (one_in(6))
			add_call(role, relay);
		if (one_in(3))
			connect_to_neighbour(role, true);
		if (one_in(4))
			connect_to_neighbour(role, false);
		add_members(role, one_in(4) ? 2 : 1, is_tagged_on_platform);
	}
	if (one_in(2))
		add_call(one_in(4) ? office : proxy, first);
	return first;
}

static void tag_new_vms(void)
{
	await_followers();
	follow_status(NULL);
	EACH_MACHINE (vm)
		if (vm->is_changed && !vm->on_platform && !vm->has_operators_tags)
			set_tags(vm);
	poll(NULL, 0, 2000);
}

static void build_site(int nr_applications)
{
	resolver = new_role("dns", "infra", NULL, DNS_PORT);
	monitor = new_role("monitor", "infra", NULL, 3000);
	backup = new_role("backup", NULL, NULL, 9101);
	proxy = new_role("proxy", "infra", "web", 443);
	office = new_role(NULL, NULL, NULL, 445);
	stranger = new_role(NULL, NULL, NULL, 22);
	relay = new_role(NULL, NULL, NULL, 25);
	for (struct role *role = roles; is_shared(role); role++)
		add_members(role, role == resolver || role == proxy ? 2 : 1, true);
	add_call(office, proxy);
	add_call(office, monitor);
	for (int i = 0; i < nr_applications; i++)
		add_application(any_env());
	poll(NULL, 0, 20000);
	tag_new_vms();
}

/* ---- The events ------------------------------------------------------------------------------ */

static const char *changed_names(void)
{
	struct string_list names = {};

	EACH_MACHINE (vm)
		if (vm->is_changed)
			*list_push(&arena, &names) = vm->name;
	return strings_joined(&arena, &names, " ");
}

/* Half of them begin in monitor mode. Each also tries a connection that it must not get. */
static void new_application_in(const char *env)
{
	const struct role *first = add_application(env);
	const char *selection = text("--tag app=%s", first->app), *names = changed_names();
	const struct machine *victim = any_ordinary_vm();
	const bool monitors = one_in(2);

	printf("# new: %s%s\n", names, monitors ? ", in monitor mode" : "");
	tag_new_vms();
	if (monitors)
		operator_runs(text("vport set %s --mode monitor", names));
	EACH_MACHINE (vm)
		if (vm->role == first && !victim->is_changed)
			try_forbidden(vm, victim, victim->role->port);
	if (do_daily_work(0) && monitors)
		CHECK(or_show(!is_ready(names), "not ready"));
	add_missing_rules(selection);
	if (!monitors)
		return;
	operator_runs(text("policy suggest %s --dismiss * --apply", selection));
	CHECK(or_show(is_ready(names), "ready"));
	operator_runs(text("vport set %s --mode enforce", names));
}

static void call_in_vain(const struct machine *client, const struct machine *gone)
{
	const struct side sender = side_of(client), receiver = side_of(gone);
	const struct tcp_fields syn = new_syn(gone->role->port);
	struct frame frame = frame_ip(&sender, &receiver, false, IPPROTO_TCP);

	frame_tcp(&frame, &syn);
	frame_done(&frame);
	passes_at(client, false, &frame);
}

/* Its clients call it once more. */
static void retire_application(void)
{
	const struct role *retired = any_ordinary_vm()->role;

	printf("# retired: %s\n", tags_of(retired, "=", ","));
	EACH_MACHINE (vm)
		if (is_same_application(vm->role, retired))
			destroy_vm(vm);
	await_followers();
	EACH_MACHINE (vm) {
		if (!is_same_application(vm->role, retired))
			continue;
		EACH_MACHINE (client)
			if (is_wanted(client->role, vm->role, vm->role->port) &&
			    !is_same_application(client->role, retired))
				call_in_vain(client, vm);
		vm->role = NULL;
	}
	prune();
}

/* Until its owner changes that, a clone is configured with the original's address. */
static void clone_vm(void)
{
	struct machine *original = any_machine(), *clone;

	if (!is_vm(original))
		original = any_ordinary_vm();
	clone = new_machine(original->role);
	printf("# cloned: %s as %s\n", describe(original), clone->name);
	if (!original->has_operators_tags)
		clone->on_platform = original->on_platform;
	clone->address = original->address;
	write_configuration(clone);
	await_followers();
	clone->address = (int)(clone - machines);
	start_vm(clone);
	original->is_changed = true;
	tag_new_vms();
	mend_losses();
}

/* On any host, and sometimes with a new MAC. It needs no new rule. */
static void restore_vm(void)
{
	struct machine *vm = any_ordinary_vm();
	const bool has_new_mac = one_in(3);

	printf("# restored: %s%s\n", describe(vm), has_new_mac ? ", with a new MAC" : "");
	destroy_vm(vm);
	await_followers();
	vm->host = host_with_room();
	if (has_new_mac)
		vm->mac = new_mac();
	start_vm(vm);
	await_followers();
	if (has_new_mac)
		follow_status(vm);
}

/* By the owner of its tags. */
static void give_role(struct machine *vm, struct role *role)
{
	vm->role = role;
	vm->is_changed = true;
	if (vm->has_operators_tags) {
		set_tags(vm);
	} else {
		vm->on_platform = role;
		write_configuration(vm);
	}
}

/* It keeps its name, and takes up the work of another VM. */
static void retag_vm(void)
{
	struct machine *vm = any_ordinary_vm();
	const struct role *former = vm->role;
	struct role *role = any_ordinary_vm()->role;

	printf("# retagged: %s as %s\n", describe(vm), tags_of(role, "=", ","));
	give_role(vm, role);
	await_followers();
	mend_losses();
	prune();
	probe_former_rights(vm, former);
}

static void rename_application(void)
{
	const struct role former = *any_ordinary_vm()->role;
	const char *app = free_application_name(former.env);

	printf("# renamed: %s as %s\n", tags_of(&former, "=", ","), app);
	for (struct role *role = roles; role < roles + nr_roles; role++) {
		if (!is_same_application(role, &former))
			continue;
		role->app = app;
		EACH_MACHINE (vm)
			if (vm->role == role)
				give_role(vm, role);
	}
	await_followers();
	do_daily_work(0);
	add_missing_rules(text("--tag app=%s", app));
	prune();
}

static void new_application(void)
{
	new_application_in(any_env());
}

static void (*const events[])(void) = {
	new_application,    new_application, new_application, retire_application,
	retire_application, clone_vm,	     clone_vm,	      restore_vm,
	restore_vm,	    retag_vm,	     retag_vm,	      rename_application,
};

/* ---- The matrix ------------------------------------------------------------------------------ */

/* The cell must list the wanted ports between two roles, and no other. */
static bool is_right_cell(const json_t *cell, const struct role *from, const struct role *to)
{
	const uint16_t used[] = {to->port, METRICS_PORT, BACKUP_PORT};
	bool is_listed[ARRAY_SIZE(used)] = {};
	const json_t *service;
	size_t k;

	if (from == to && count_members(from) == 1)
		return true;
	if (!cell || json_object_get(cell, "doubt"))
		return false;
	json_array_foreach (json_object_get(cell, "services"), k, service) {
		const char *number = strchr(json_text(service, "ports"), ' ');
		bool is_known = false;

		for (size_t i = 0; number && i < ARRAY_SIZE(used); i++)
			if (streq(number + 1, text("%u", used[i])))
				is_known = is_listed[i] = true;
		if (!is_known)
			return false;
	}
	for (size_t i = 0; i < ARRAY_SIZE(used); i++)
		if (is_listed[i] != is_wanted(from, to, used[i]))
			return false;
	return streq(json_text(cell, "state"), k ? "open" : "closed");
}

static const struct role *role_of_zone(const json_t *zone)
{
	const json_t *vport = json_array_get(json_object_get(zone, "vports"), 0);
	const json_t *address = json_array_get(json_object_get(zone, "addresses"), 0);
	const struct machine *machine = machine_named(json_string_value(vport ? vport : address));

	return machine ? machine->role : stranger;
}

/* A cell without `to` stands for the rest of its row. */
static json_t *index_cells(const json_t *report)
{
	json_t *index = json_object(), *cell;
	size_t i;

	json_array_foreach (json_object_get(report, "cells"), i, cell)
		json_object_set(index,
				text("%s>%s", json_text(cell, "from"),
				     string_or(json_text(cell, "to"), "")),
				cell);
	return index;
}

static void check_row(const json_t *zones, const json_t *cells, const json_t *row)
{
	const struct role *from = role_of_zone(row);
	const json_t *rest = json_object_get(cells, text("%s>", json_text(row, "name"))), *column;
	size_t i;

	json_array_foreach (zones, i, column) {
		const struct role *to = role_of_zone(column);
		const char *key = text("%s>%s", json_text(row, "name"), json_text(column, "name"));
		const json_t *cell = json_object_get(cells, key) ?: rest;
		_cleanup_free_ char *line = NULL;

		if (!check_state.ok || (!from->app && !to->app))
			continue;
		if (CHECK(is_right_cell(cell, from, to)))
			continue;
		line = json_dumps(cell, JSON_COMPACT);
		printf("# the cell %s: %s\n", key, string_or(line, "none"));
	}
}

static void check_matrix(void)
{
	_cleanup_json_ json_t *report = operator_asks("report --by app,env,role");
	_cleanup_json_ json_t *cells = index_cells(report);
	const json_t *zones = json_object_get(report, "zones"), *zone;
	int nr_zones = 0, nr_manned = 0;
	size_t i;

	json_array_foreach (zones, i, zone) {
		check_row(zones, cells, zone);
		nr_zones += json_array_size(json_object_get(zone, "vports")) > 0;
	}
	for (const struct role *role = roles; role < roles + nr_roles; role++)
		nr_manned += role->app && count_members(role) > 0;
	CHECK_EQ(nr_zones, nr_manned);
}

/* ---- The year -------------------------------------------------------------------------------- */

static void check_site(bool is_full)
{
	const char *lost;

	poll(NULL, 0, 3000);
	lost = do_daily_work(is_full ? 1 : SAMPLED_ONE_IN);
	if (!CHECK(!lost))
		printf("# lost: %s\n", lost);
	probe_at_random();
	check_matrix();
	EACH_MACHINE (machine)
		machine->is_changed = false;
	fflush(stdout);
}

static void begin_platform(void)
{
	platform_folder = text("%s/platform", hosts[0].folder);
	EACH_HOST (h)
		CHECK(directory_make(text("%s/nodes/h%d/qemu-server", platform_folder, h), 0700) ==
		      0);
	CHECK(writes(text("%s/datacenter.cfg", platform_folder),
		     "user-tag-access: user-allow=none\n"));
	on(0);
	CHECK(enforces("profile default { monitor on }\ndefault allow\n"));
	EACH_HOST (h) {
		on(h);
		followers[h] =
			spawn_words("dfw-follow",
				    text("proxmox folder=%s node=h%d rules=none addresses=all",
					 platform_folder, h),
				    host->log);
	}
}

/* As in docs/tutorial/segment.md. */
static void first_day(void)
{
	_cleanup_json_ json_t *suggestion = NULL;
	const char *policy, *setting;

	CHECK(!do_daily_work(1));
	suggestion = operator_asks("policy suggest");
	policy = string_or(json_text(suggestion, "text"), "");
	setting = strstr(policy, "monitor on");
	if (!CHECK(setting))
		return;
	CHECK(enforces(text("%.*smonitor off%s\nassert drop from tag env=test to tag env=prod\n",
			    (int)(setting - policy), policy, setting + strlen("monitor on"))));
}

/* Of VMs with incomplete tags, the groups also select names, which a guest's owner may choose. */
static bool only_names_are_criticised(void)
{
	char *rest = text("%s", printed), *line;

	while ((line = strsep(&rest, "\n")))
		if (strstr(line, ".dfw:") && !strstr(line, "rests on the name"))
			return false;
	return true;
}

/* The simulated uplink is a veth, which status takes for a guest's device. And
 * probe_at_random() makes the VMs scan each other. */
static void check_status(void)
{
	_cleanup_json_ json_t *status = operator_asks("status");
	const json_t *problem;
	size_t i;

	json_array_foreach (json_object_get(status, "problems"), i, problem)
		if (!streq(json_text(problem, "name"), "unguarded") &&
		    !streq(json_text(problem, "name"), "scanner"))
			refuse(problem, "status warns");
}

static void end_followers(void)
{
	for (int h = 0; h < HOSTS && followers[h]; h++) {
		int status = -1;

		kill(followers[h], SIGTERM);
		waitpid(followers[h], &status, 0);
		judge_end("dfw-follow", status);
	}
}

/* An assertion about an environment says nothing once the events have left no VM there. */
static void populate(const char *env)
{
	EACH_MACHINE (vm)
		if (streq(vm->role->env, env))
			return;
	new_application_in(env);
	check_site(true);
}

int main(int argc, char **argv)
{
	const int usual_applications = check_quickly() ? 12 : 60;
	const int usual_events = check_quickly() ? 12 : 50;
	const int nr_applications = argc > 2 ? atoi(argv[2]) : usual_applications;
	const int nr_events = argc > 3 ? atoi(argv[3]) : usual_events;

	world_is_sleepy = true;
	operators = HOSTS;
	TEST("the first suggestion allows the wanted connections, and nothing else")
	{
		CHECK(say(make_cluster()));
		begin_platform();
		build_site(nr_applications);
		first_day();
		check_site(true);
	}
	TEST("dfw's proposals keep it so after each event, and the matrix agrees")
	{
		for (int i = 1; i <= nr_events && check_state.ok && !check_state.failed; i++) {
			ANY_OF(events)();
			check_site(i % FULL_CHECK_EVERY == 0 || i == nr_events);
			collect();
		}
	}
	TEST("the assertions are proven, and no warning stands")
	{
		populate("test");
		populate("prod");
		on(0);
		CHECK(does("policy test --strict"));
		check_status();
		CHECK(does("policy lint") && or_show(only_names_are_criticised(), "lint"));
	}
	if (check_state.failed && getenv("DFW_VERBOSE") && does("policy show"))
		printf("%s", printed);
	end_followers();
	return cluster_end();
}
