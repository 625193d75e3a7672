// SPDX-License-Identifier: GPL-2.0
/*
 * Operators change the tags of VMs and machines outside at random, on three hosts, of which the
 * last lacks the operator role. Meanwhile hosts are cut off, killed and restored from old backups,
 * their clocks are wrong, and VMs leave and return.
 *
 * The model is one map from a VM or machine and a key to a value. After each step every host must
 * list that map, and decide packets by it.
 *
 * Usage: world_inventory [SEED]. A failure prints the steps.
 */
#include "common/base/dict.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"
#include "selftests/support/ground.h"

#define text(...)      arena_printf(&arena, __VA_ARGS__)
#define EACH_HOST(h)   for (int h = 0; h < HOSTS; h++)
#define EACH_ASSET(it) for (struct asset *it = assets; it < assets + ARRAY_SIZE(assets); it++)

#define NR_KEYS	   3
#define NR_VALUES  3
#define OPERATORS  2
#define PROBE	   2 /* each host has a vport on this tap, which the packets go to */
#define BACKUP	   "/etc/dfw/backup"
#define ROWS	   "/etc/dfw/rows.csv"
#define INCOMPLETE 4

static struct arena arena;
static struct string_list story;
static int isolated = -1;

/* A VM that has left keeps its values. */
static struct asset {
	const char *name;
	int number; /* the last byte of its MAC and of its address */
	bool is_machine;
	bool exists;
	int host;
	uint32_t device;
	int values[NR_KEYS]; /* 0: it lacks the key */
} assets[] = {{.name = "ant", .number = 21},
	      {.name = "bee", .number = 22},
	      {.name = "cat", .number = 23},
	      {.name = "nas", .number = 31, .is_machine = true},
	      {.name = "san", .number = 32, .is_machine = true}};

static bool are_parted(const char *one, const char *other)
{
	return isolated >= 0 &&
	       (streq(one, hosts[isolated].folder) || streq(other, hosts[isolated].folder));
}

static uint16_t port_of(int key, int value)
{
	return (uint16_t)(100 * (key + 1) + value);
}

/* ---- The comparison -------------------------------------------------------------------------- */

static bool probe_accepts(int h, const struct asset *asset, uint16_t port)
{
	const struct side sender = host_side(asset->number);
	const struct side receiver = host_side(10 + h);
	const struct tcp_fields syn = new_syn(port);
	struct frame frame = frame_ip(&sender, &receiver, false, IPPROTO_TCP);

	frame_tcp(&frame, &syn);
	frame_done(&frame);
	return device_passes(host->taps[PROBE], true, &frame);
}

static const json_t *find_listed(const json_t *list, const char *name)
{
	const json_t *item;
	size_t i;

	json_array_foreach (list, i, item)
		if (streq(json_text(item, "name"), name))
			return item;
	return NULL;
}

static int listed_value(const json_t *listed, int key)
{
	const char *value = json_text(json_object_get(listed, "tags"), text("k%d", key));

	return value ? (int)strtol(value + 1, NULL, 10) : 0;
}

static json_t *listing(const char *command)
{
	dfwctl(text("-j %s", command));
	return arena_take_json(&arena, must_have(json_within(printed) ?: json_array()));
}

/* Returns the first thing in which a host differs from the model, or NULL. */
static const char *find_difference(int h)
{
	const json_t *vms, *gone, *machines;

	on(h);
	vms = listing("vport list");
	gone = listing("vm list --gone");
	machines = listing("machine list");
	EACH_ASSET(asset)
	{
		const json_t *present =
			find_listed(asset->is_machine ? machines : vms, asset->name);
		const json_t *listed = present ? present : find_listed(gone, asset->name);

		if (asset->exists != (present != NULL))
			return text("on h%d: whether %s exists", h, asset->name);
		for (int key = 0; key < NR_KEYS; key++) {
			if (listed_value(listed, key) != asset->values[key])
				return text("on h%d: k%d of %s", h, key, asset->name);
			for (int value = 1; value <= NR_VALUES; value++)
				if (probe_accepts(h, asset, port_of(key, value)) !=
				    (asset->exists && asset->values[key] == value))
					return text("on h%d: the verdict for k%d=v%d of %s", h, key,
						    value, asset->name);
		}
	}
	return NULL;
}

static const char *find_any_difference(void)
{
	const char *why = NULL;

	EACH_HOST (h)
		if (!why)
			why = find_difference(h);
	return why;
}

static bool agrees_with_model(void)
{
	const char *why = NULL;

	for (int tries = 0; tries < 30; tries++) {
		poll(NULL, 0, 2000);
		why = find_any_difference();
		if (!why)
			return true;
	}
	return or_show(false, why);
}

/* ---- Commands -------------------------------------------------------------------------------- */

static void tell(const char *line)
{
	*list_push(&arena, &story) = line;
}

/* While a host is away, a command is carried out, and says that it is incomplete. */
static bool runs_on(int h, const char *command)
{
	int status;

	on(h);
	tell(text("  on h%d: %s", h, command));
	status = dfwctl(command);
	return CHECK(or_show(status == 0 || (status == INCOMPLETE && isolated >= 0), command));
}

static void set_value(int h, struct asset *asset, int key, int value)
{
	const char *tag = value ? text("+k%d=v%d", key, value) : text("-k%d", key);

	runs_on(h, text("%s set %s --tag %s", asset->is_machine ? "machine" : "vport", asset->name,
			tag));
	asset->values[key] = value;
}

static int any_operator(void)
{
	return (int)world_below(OPERATORS);
}

static int any_value(void)
{
	return (int)world_below(NR_VALUES + 1);
}

static struct asset *any_asset(void)
{
	return &assets[world_below(ARRAY_SIZE(assets))];
}

static void bring_up(struct asset *asset, int h)
{
	asset->exists = true;
	asset->host = h;
	if (asset->is_machine) {
		runs_on(h % OPERATORS,
			text("machine add %s --ip 10.77.0.%d", asset->name, asset->number));
		return;
	}
	on(h);
	asset->device = kernel_add_device(asset->name);
	runs_on(h, text("vport add %1$s --dev %1$s --mac 02:00:00:00:77:%2$02x --ip 10.77.0.%2$d",
			asset->name, asset->number));
}

static void take_down(struct asset *asset, int operator_host)
{
	asset->exists = false;
	if (asset->is_machine) {
		runs_on(operator_host, text("machine del %s", asset->name));
		memset(asset->values, 0, sizeof(asset->values));
		return;
	}
	on(asset->host);
	kernel_remove_device(asset->device);
	runs_on(asset->host, text("vport del %s", asset->name));
}

static void heal(void)
{
	isolated = -1;

	poll(NULL, 0, 30000);
}

/* ---- The steps ------------------------------------------------------------------------------- */

/* When the command returns, all hosts enforce it. */
static void retag(struct asset *asset)
{
	const int key = (int)world_below(NR_KEYS), value = any_value();
	const bool is_on_own_host = !asset->is_machine && world_below(2);

	if (!asset->exists)
		return;
	set_value(is_on_own_host ? asset->host : any_operator(), asset, key, value);
	EACH_HOST (h) {
		on(h);
		for (int other = 1; other <= NR_VALUES; other++)
			CHECK(probe_accepts(h, asset, port_of(key, other)) == (other == value));
	}
}

static void leave_or_return(struct asset *asset)
{
	if (asset->exists)
		take_down(asset, any_operator());
	else
		bring_up(asset, (int)world_below(HOSTS));
}

static void forget(struct asset *asset)
{
	if (asset->is_machine)
		return;
	runs_on(any_operator(), text("vm forget %s", asset->name));
	if (!asset->exists)
		memset(asset->values, 0, sizeof(asset->values));
}

/* The two sides change different keys. */
static void change_in_partition(struct asset *unused)
{
	const int own_key = (int)world_below(NR_KEYS);

	(void)unused;
	isolated = (int)world_below(HOSTS);
	poll(NULL, 0, world_below(2) ? 20000 : 0);
	for (int i = 0; i < 4; i++) {
		struct asset *asset = any_asset();
		const int key = (int)world_below(NR_KEYS);
		const int h = key == own_key ? isolated : (isolated == 0);
		const bool may_decide = h < OPERATORS || (!asset->is_machine && asset->host == h);

		if (asset->exists && may_decide)
			set_value(h, asset, key, any_value());
	}
	heal();
}

/* The two sides give one key different values. */
static void dispute(struct asset *asset)
{
	const int key = (int)world_below(NR_KEYS), before = asset->values[key];
	const int values[] = {(before + 1) % (NR_VALUES + 1), (before + 2) % (NR_VALUES + 1)};
	const json_t *listed;

	if (!asset->exists)
		return;
	isolated = any_operator();
	for (int h = 0; h < OPERATORS; h++)
		set_value(h, asset, key, values[h]);
	heal();
	listed = find_listed(listing(asset->is_machine ? "machine list" : "vm list"), asset->name);
	asset->values[key] = listed_value(listed, key);
	CHECK(asset->values[key] != before && agrees_with_model());
	EACH_HOST (h) {
		on(h);
		dfwctl("status");
		CHECK(or_show(has_words(printed, text("%s*host h%d*has lost to", asset->name,
						      asset->values[key] == values[0])),
			      "the loser is named"));
	}
	set_value(any_operator(), asset, key, any_value());
	dfwctl("status");
	CHECK(or_show(!strstr(printed, "has lost to"), "the dispute is settled"));
}

/* A VM loses a tag and leaves while a host is away. It then starts on that host. */
static void return_on_absent_host(struct asset *asset)
{
	const int away = (asset->host + 1 + (int)world_below(HOSTS - 1)) % HOSTS;

	if (!asset->exists || asset->is_machine)
		return;
	isolated = away;
	set_value(away == 0, asset, (int)world_below(NR_KEYS), 0);
	take_down(asset, away == 0);
	heal();
	bring_up(asset, away);
}

static void restart_daemons(int h, bool with_dfwd)
{
	on(h);
	syncd_end(h, SIGKILL);
	if (with_dfwd)
		CHECK(dfwd_restarts());
	syncd_start(h);
}

/* An import is killed, perhaps with the daemons of its host. */
static void interrupt_import(struct asset *unused)
{
	const int key = (int)world_below(NR_KEYS), h = any_operator();
	const char *rows = text("name,k%d\n", key);
	struct asset before[ARRAY_SIZE(assets)];
	pid_t command;

	(void)unused;
	memcpy(before, assets, sizeof(assets));
	EACH_ASSET(asset)
	{
		if (!asset->exists)
			continue;
		asset->values[key] = asset->values[key] % NR_VALUES + 1;
		rows = text("%s%s,v%d\n", rows, asset->name, asset->values[key]);
	}
	on(h);
	CHECK(writes(ROWS, rows));
	command = spawn_words("dfwctl", "vm import " ROWS " --outside", host->log);
	poll(NULL, 0, (int)world_below(40));
	kill(command, SIGKILL);
	waitpid(command, NULL, 0);
	if (world_below(2))
		restart_daemons(h, world_below(2));
	poll(NULL, 0, 30000);
	if (find_any_difference())
		memcpy(assets, before, sizeof(assets));
}

static void kill_daemons(struct asset *asset)
{
	restart_daemons(asset->host, world_below(2));
	poll(NULL, 0, 10000);
}

static void set_clock_wrong(struct asset *asset)
{
	on(asset->host);
	ground.set_clock(((int64_t)world_below(3) - 1) * 7200);
}

static void back_up(struct asset *asset)
{
	on(asset->host);
	unlink(BACKUP);
	runs_on(asset->host, "backup " BACKUP);
}

/* On a new disk, from a backup that may be many steps old. */
static void restore(struct asset *victim)
{
	static const char *const lost[] = {"sys", "run", "objects", "state", "var"};
	const int h = victim->host;

	on(h);
	syncd_end(h, SIGKILL);
	dfwd_end(SIGKILL);
	for (size_t i = 0; i < ARRAY_SIZE(lost); i++)
		if (unlink(text("%s/%s", host->folder, lost[i])) < 0)
			directory_remove(text("%s/%s", host->folder, lost[i]));
	host_make_kernel();
	host->taps[PROBE] = if_nametoindex(text("tap%d", PROBE));
	EACH_ASSET(asset)
	if (asset->exists && !asset->is_machine && asset->host == h)
		asset->device = kernel_add_device(asset->name);
	CHECK(does("restore " BACKUP) && dfwd_start());
	syncd_start(h);
	poll(NULL, 0, 30000);
}

#define STEP(function) {#function, function}

static const struct step {
	const char *name;
	void (*run)(struct asset *asset);
} steps[] = {
	STEP(retag),	       STEP(retag),
	STEP(retag),	       STEP(leave_or_return),
	STEP(leave_or_return), STEP(forget),
	STEP(dispute),	       STEP(change_in_partition),
	STEP(kill_daemons),    STEP(return_on_absent_host),
	STEP(set_clock_wrong), STEP(interrupt_import),
	STEP(back_up),	       STEP(restore),
};

static void begin_estate(void)
{
	const char *policy = "default in drop\ndefault out allow\n";

	for (int key = 0; key < NR_KEYS; key++)
		for (int value = 1; value <= NR_VALUES; value++)
			policy = text("%sallow in from tag k%d=v%d service tcp %d\n", policy, key,
				      value, port_of(key, value));
	on(0);
	CHECK(enforces(policy));
	EACH_HOST (h)
		runs_on(h,
			text("vport add probe%1$d --dev tap%2$d --mac 02:00:00:00:77:%1$02x --ip "
			     "10.77.0.%1$d",
			     10 + h, PROBE));
	EACH_ASSET(asset)
	bring_up(asset, (int)world_below(HOSTS));
	EACH_HOST (h)
		runs_on(h, "backup " BACKUP);
	CHECK(agrees_with_model());
}

static int64_t count_rows(const char *table)
{
	return strtoll(string_or(host_sql(STATE_DB, "SELECT count(*) FROM %s", table), "0"), NULL,
		       10);
}

static void test_returns(void)
{
	struct asset *vm = assets;
	int64_t nr_keys = 0;

	if (!vm->exists)
		bring_up(vm, 0);
	poll(NULL, 0, 5000);
	set_value(0, vm, 0, 1);
	for (int i = 0; i < 20; i++) {
		take_down(vm, 0);
		poll(NULL, 0, 3000);
		bring_up(vm, i % HOSTS);
		poll(NULL, 0, 3000);
		on(0);
		if (i == 0)
			nr_keys = count_rows("inventory_keys");
	}
	CHECK(nr_keys > 0 && count_rows("inventory_keys") == nr_keys && agrees_with_model());
}

int main(void)
{
	const int nr_steps = check_quickly() ? 30 : 150;

	world_is_sleepy = true;
	world_parts = are_parted;
	operators = OPERATORS;
	TEST("three hosts make a cluster with VMs and machines outside")
	{
		CHECK(say(make_cluster()));
		begin_estate();
	}
	TEST("after each step every host has the model's tags, and packets agree")
	{
		for (int i = 0; i < nr_steps && check_state.ok; i++) {
			const struct step *step = &steps[world_below(ARRAY_SIZE(steps))];
			struct asset *asset = any_asset();

			tell(text("%s: %s, on h%d", step->name, asset->name, asset->host));
			step->run(asset);
			CHECK(agrees_with_model());
		}
		for (size_t i = 0; !check_state.ok && i < story.nr; i++)
			printf("# %s\n", story.items[i]);
	}
	TEST("a VM's returns add nothing to the inventory")
	{
		test_returns();
	}
	return cluster_end();
}
