// SPDX-License-Identifier: GPL-2.0
/* Maintains the guards: rules in nftables and Open vSwitch that block devices without a vport. A
 * guard covers the ports of a bridge, or routed devices with a given name.
 *
 * The boot script is the file guard.nft, from which nft restores the tables at boot, before dfwd
 * starts. A host's vport filters the traffic of the host itself, not that of a guest. Its nftables
 * tables (HOST_*_TABLE) are maintained here, too. */
#include <errno.h>
#include <poll.h>

#include <linux/netfilter.h>

#include <dfw/steering.h>

#include "loader/state/guest_devices.h"
#include "libdfw/store/devices.h"
#include "libdfw/pins/hook_state.h"
#include "loader/guards/bridge_guard.h"
#include "common/base/file.h"
#include "loader/guards/guard_group.h"
#include "common/base/json.h"
#include "loader/kernel/nft.h"
#include "loader/hooks/uplink.h"
#include "common/encoding/record_file.h"
#include "libdfw/model/state_file.h"
#include "common/system/lock.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "policy/followed.h"
#include "common/base/clock.h"

#define LOOK_NS	  1000000000ULL	 /* interval for checking the rules, which other tools may flush */
#define ANSWER_NS 10000000000ULL /* how long a command waits for Open vSwitch */
#define RETRY_NS  60000000000ULL /* retry interval while nft is not installed */
/* Updates for named devices get one part of dfwd's time in NAMING_SHARE, with a burst of a second.
 * While they wait, early_block.h blocks the new devices. */
#define NAMING_SHARE	8
#define NAMING_BURST_NS (NAMING_SHARE * SECOND_NS)
#define NAMING_RETRY_NS 10000000000ULL
#define KEY_BYTES	(sizeof(CONFIG_ROUTED) + DEVICE_NAME_LEN)

#define LACKS_RULES "nftables lacks its rules; dfwd's log says why"

/* ---- The scan -------------------------------------------------------------------------------- */

/* Merges the guards from commands and from the configuration. */
static json_t *wanted_guards(const struct config *config, const json_t *guarded)
{
	json_t *all = must_have(json_deep_copy(guarded)), *known, *trusted;
	const char *key;

	json_object_foreach (config->bridges, key, trusted) {
		known = json_object_get(all, key);
		if (known)
			json_array_extend(known, trusted);
		else
			json_object_set_new(all, key, json_deep_copy(trusted));
	}
	return all;
}

static bool names_all_bridges(const json_t *guards)
{
	const char *key;
	json_t *trusted;

	json_object_foreach ((json_t *)guards, key, trusted)
		if (guard_subject(key, false) && !nft_can_match(key))
			return false;
	return true;
}

static struct ovs *find_switch(const struct bridge_guard *guard, const char *name)
{
	for (size_t i = 0; i < guard->nr_switches; i++)
		if (strcmp(guard->switches[i]->name, name) == 0)
			return guard->switches[i];
	return NULL;
}

/* Starts tracking the guarded Open vSwitch bridges, or all of them if `guards` is NULL. */
static void add_switches(struct bridge_guard *guard, const char *instance,
			 const struct link_table *table, const json_t *guards)
{
	for (size_t i = 0; i < table->nr; i++) {
		const struct link_event *link = &table->links[i];
		struct ovs *ovs;

		if (strcmp(link->kind, "openvswitch") != 0 || find_switch(guard, link->name) ||
		    (guards && !guard_of_ovs(guards, link->name)))
			continue;
		if (ARRAY_GROW(&guard->switches, guard->nr_switches, &guard->capacity_switches, 4) <
		    0)
			out_of_memory();
		ovs = ovs_new(instance, link->name);
		guard->switches[guard->nr_switches++] = ovs;
		ovs_ask(ovs);
	}
}

static void list_guests(const struct bridge_guard *guard, struct guest_devices *guests)
{
	if (guard->is_offline)
		guest_devices_read(guests, guard->instance, true);
	else
		guest_devices_collect(guests, guard->vports);
}

static bool has_followers_guard(const json_t *guards)
{
	const char *key;
	json_t *trusted;

	json_object_foreach ((json_t *)guards, key, trusted)
		if (strncmp(key, PORT_GUARD_KEY, strlen(PORT_GUARD_KEY)) == 0)
			return true;
	return false;
}

/* Brings guard->named up to date. Returns whether it has changed. */
static bool renew_named(struct bridge_guard *guard)
{
	_cleanup_(guest_devices_free) struct guest_devices guests = {};
	struct named_guard next = {};
	bool has_changed;

	list_guests(guard, &guests);
	named_guard_fill(&next, &guests, guard->vports, has_followers_guard(guard->guarded));
	has_changed = !named_guards_equal(&next, &guard->named);
	named_guard_free(&guard->named);
	guard->named = next;
	guard->naming.changes = guard->vports->changes + 1;
	return has_changed;
}

static int scan_guards(struct bridge_guard *guard, const json_t *guarded, struct guard_scan *scan)
{
	int r = 0;

	if (!guard->group || guard->group_escaped)
		guard->group = guard_group_next(guard->instance->name, guard->group);
	guard->group_escaped = false;
	guard_scan_free(scan);
	scan->group = guard->group;
	scan->vports = guard->vports;
	scan->guards = wanted_guards(&guard->instance->config, guarded);
	device_places_add_guards(&guard->places, scan->guards);
	scan->all_bridges = guard->no_bridge_names || !names_all_bridges(scan->guards);
	scan->leaving = guard->leaving;
	scan->named = &guard->named;
	if (guard_scan_has_guards(scan) || guard->places.list.nr)
		list_guests(guard, &scan->guests);
	if (guard_scan_has_guards(scan))
		r = link_table_read(&scan->table);
	if (r < 0)
		return fail_errno(r, "cannot list the devices for the guard");
	add_switches(guard, guard->instance->name, &scan->table, scan->guards);
	guard_scan_run(scan, guard->switches, guard->nr_switches);
	return 0;
}

static bool has_unplaced_port(const struct bridge_guard *guard)
{
	const struct guard_scan *scan = &guard->scan;
	struct string_set on_ovn = device_places_on_ovn(&guard->places);
	bool any = false;

	for (size_t i = 0; i < scan->table.nr && !any; i++)
		any = guard_scan_is_unplaced(scan, i) &&
		      !dict_has(&on_ovn, scan->table.links[i].name);
	dict_clear(&on_ovn);
	return any;
}

/* Scans the devices, and brings the places of the vports' devices up to date. */
static int scan_with_places(struct bridge_guard *guard)
{
	struct guard_scan *scan = &guard->scan;
	int r = scan_guards(guard, guard->guarded, scan);

	if (r < 0 || guard->is_offline)
		return r;
	if (device_places_follow(&guard->places, scan, guard->switches, guard->nr_switches))
		r = scan_guards(guard, guard->guarded, scan);
	/* Only Open vSwitch itself knows the bridge of a port. */
	if (r == 0 && has_unplaced_port(guard))
		add_switches(guard, guard->instance->name, &scan->table, NULL);
	return r;
}

/* ---- Open vSwitch ---------------------------------------------------------------------------- */

static bool switch_is_guarded(const struct bridge_guard *guard, const struct ovs *ovs)
{
	return guard_of_ovs(guard->scan.guards, ovs->name);
}

/* Whether an Open vSwitch port may pass traffic. One without a device is a tunnel or patch port. */
static bool port_is_open(const struct bridge_guard *guard, const struct ovs_port *port)
{
	const struct guard_scan *scan = &guard->scan;

	for (size_t i = 0; i < scan->table.nr; i++)
		if (strcmp(scan->table.links[i].name, port->name) == 0)
			return scan->devices[i].open;
	return port->name[0];
}

/* Updates the rules of an Open vSwitch bridge. The device scan must be newer than the bridge's list
 * of ports, so that it has the device of each port. */
static void write_switch(const struct bridge_guard *guard, struct ovs *ovs)
{
	for (size_t i = 0; i < ovs->ports.nr; i++)
		ovs->ports.items[i].open = port_is_open(guard, &ovs->ports.items[i]);
	ovs_write(ovs, switch_is_guarded(guard, ovs));
}

/* Reads the replies from Open vSwitch. Returns whether an exchange with a bridge has completed. */
static bool read_switches(struct bridge_guard *guard)
{
	bool any = false;

	for (size_t i = 0; i < guard->nr_switches; i++)
		any |= ovs_read(guard->switches[i]);
	return any;
}

/* Waits briefly for Open vSwitch. Returns false if no reply is pending, or after the deadline. */
static bool await_switch(const struct bridge_guard *guard, uint64_t until_ns)
{
	for (size_t i = 0; i < guard->nr_switches && monotonic_ns() < until_ns; i++)
		if (guard->switches[i]->asking)
			return poll(&(struct pollfd){guard->switches[i]->fd, POLLIN, 0}, 1, 100) >=
			       0;
	return false;
}

/* Whether an Open vSwitch bridge is gone, or is unguarded and has no leftover rules. */
static bool switch_is_over(const struct bridge_guard *guard, const struct ovs *ovs)
{
	struct link_event link;

	if (ovs->error &&
	    (links_find(ovs->name, &link) == -ENODEV || strcmp(link.kind, "openvswitch") != 0))
		return true;
	return !switch_is_guarded(guard, ovs) && !ovs->asking && !ovs->fresh &&
	       (!ovs->answered || !ovs->ports.drops);
}

/* Stops tracking the Open vSwitch bridges that no longer need it. Call this only just before a
 * device scan, since the previous scan points to their names. */
static void drop_switches(struct bridge_guard *guard)
{
	for (size_t i = guard->nr_switches; i > 0; i--) {
		if (!switch_is_over(guard, guard->switches[i - 1]))
			continue;
		ovs_free(guard->switches[i - 1]);
		guard->switches[i - 1] = guard->switches[--guard->nr_switches];
	}
}

static void note_switch_faults(const struct bridge_guard *guard, struct guard_scan *scan,
			       bool must_drop)
{
	char path[PATH_MAX];

	for (size_t i = 0; i < guard->nr_switches; i++) {
		const struct ovs *ovs = guard->switches[i];
		const char *key = guard_of_ovs(scan->guards, ovs->name);

		if (ovs->error == -EPROTO)
			guard_note_fault(scan, key,
					 "Open vSwitch refuses the guard of %s: its `protocols` "
					 "must include OpenFlow13",
					 ovs->name);
		else if (ovs->error == -EACCES)
			guard_note_fault(scan, key,
					 "dfwd may not connect to %s: start dfw-ovs-broker.service",
					 ovs_socket_path(ovs->name, path, sizeof(path)));
		else if (ovs->error || !ovs->answered)
			guard_note_fault(scan, key, "Open vSwitch does not answer at %s: %s",
					 ovs_socket_path(ovs->name, path, sizeof(path)),
					 strerror(ovs->error ? -ovs->error : ETIMEDOUT));
		else if (must_drop && !ovs->ports.drops)
			guard_note_fault(scan, key, "Open vSwitch has no rule for %s yet",
					 ovs->name);
	}
}

/* Whether the ports of a guarded Open vSwitch bridge are unknown. Blocked ports then stay
 * blocked. */
static bool switch_is_unknown(const struct bridge_guard *guard)
{
	for (size_t i = 0; i < guard->nr_switches; i++)
		if (!guard->switches[i]->answered && switch_is_guarded(guard, guard->switches[i]))
			return true;
	return false;
}

/* ---- nftables -------------------------------------------------------------------------------- */

static int delete_guard_table(const struct guard_table *table, const char *instance,
			      const char *run_dir)
{
	char name[NAME_MAX], text[2 * NAME_MAX];

	if (!nft_has_table(table->protocol, guard_table_name(table, instance, name)))
		return 0;
	snprintf(text, sizeof(text), "delete table %s %s\n", table->family, name);
	return nft_run(run_dir, text, false);
}

static bool table_is_needed(const struct bridge_guard *guard, size_t i)
{
	switch (i) {
	case HOST_TABLE:
		return host_has_vport(guard->vports);
	case HOST_IP4_TABLE:
	case HOST_IP6_TABLE:
	case HOST_INGRESS_TABLE:
		/* These three tables only complement HOST_TABLE. HOST_INGRESS_TABLE lets denied
		 * packets go on to DNAT, so it must not be loaded without HOST_TABLE, which drops
		 * them afterwards. */
		return host_has_vport(guard->vports) && guard->tables[HOST_TABLE].text;
	case HOST_BOOT_TABLE:
		return false;
	default:
		return guard_table_needed(&guard_tables[i], &guard->scan);
	}
}

static void write_boot_script(FILE *file, const struct bridge_guard *guard)
{
	for (size_t i = 0; i < HOST_TABLE; i++)
		if (guard_tables[i].kind != GUARD_OF_OVS && table_is_needed(guard, i))
			guard_table_write(file, &guard_tables[i], guard->instance->name,
					  &guard->scan, true);
	if (guard->host.rules)
		host_table_write(file, &guard_tables[HOST_BOOT_TABLE], &guard->host);
}

/* Returns the nft script for one table, or for NULL the boot script with all tables. */
static char *guard_text(const struct bridge_guard *guard, const struct guard_table *only)
{
	char *text = NULL;
	size_t bytes;
	FILE *file = must_have(open_memstream(&text, &bytes));

	fputs("# dfwd writes this: dfwctl(8), GUARDS.\n", file);
	if (!only)
		write_boot_script(file, guard);
	else if (only->kind == GUARD_OF_HOST)
		host_table_write(file, only, &guard->host);
	else
		guard_table_write(file, only, guard->instance->name, &guard->scan, false);
	if (fclose(file) != 0)
		out_of_memory();
	return text;
}

/* Returns a hash of the table's sets in the kernel, or 0 if it has none or they cannot be read. */
static uint64_t hash_guard_sets(const struct guard_table *table, const char *name)
{
	static const char *const sets[] = {"bridges", "inner", "trusted", "guests", "open"};
	uint64_t hash = 1;

	for (size_t i = 0; i < ARRAY_SIZE(sets); i++)
		if (nft_hash_set(table->protocol, name, sets[i], &hash) < 0)
			return 0;
	return hash;
}

static int load_guard_table(struct bridge_guard *guard, size_t i, const char *text, bool quiet)
{
	const struct guard_table *table = &guard_tables[i];
	const int r = nft_run(guard->instance->run_dir, text, quiet);
	char name[NAME_MAX];

	guard_table_name(table, guard->instance->name, name);
	guard->tables[i].sets = hash_guard_sets(table, name);
	/* The kernel itself removes a chain of the netdev family, together with its device. */
	if (table->protocol != NFPROTO_NETDEV)
		guard->tables[i].nr_rules = nft_count_rules(table->protocol, name);
	return r;
}

static int update_guard_table(struct bridge_guard *guard, size_t i, bool quiet)
{
	const struct guard_table *table = &guard_tables[i];
	const bool needed = table_is_needed(guard, i);
	_cleanup_free_ char *text = needed ? guard_text(guard, table) : NULL;
	int r = 0;

	if (table->kind == GUARD_OF_OVS && switch_is_unknown(guard))
		return 0;
	if (!needed && !guard->tables[i].absent)
		r = delete_guard_table(table, guard->instance->name, guard->instance->run_dir);
	else if (needed && !streq(text, guard->tables[i].text))
		r = load_guard_table(guard, i, text, quiet);
	guard->tables[i].failed = r < 0;
	guard->tables[i].absent = r == 0 && !needed;
	free(guard->tables[i].text);
	guard->tables[i].text = r == 0 ? TAKE_PTR(text) : NULL;
	return r;
}

/* Updates the table of the bridge family. If nft refuses it, the kernel may be unable to match
 * bridges by name, so this retries with rules that cover all bridges. */
static int update_bridge_table(struct bridge_guard *guard)
{
	int r = update_guard_table(guard, 0, !guard->scan.all_bridges);

	if (r != -EIO || guard->scan.all_bridges)
		return r;
	guard->scan.all_bridges = true;
	guard_scan_run(&guard->scan, guard->switches, guard->nr_switches);
	r = update_guard_table(guard, 0, false);
	guard->no_bridge_names = r == 0;
	if (r == 0)
		log_warning("this kernel's nftables does not know bridges by name "
			    "(CONFIG_NFT_BRIDGE_META): a new port of any bridge waits for dfwd");
	return r;
}

static int write_boot_file(struct bridge_guard *guard)
{
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	int r = 0;

	/* Keep the existing file if the policy is not available, as in `dfwd --guard`. A new file
	 * would lack the rules that protect the host itself. */
	if (!guard->host.realised || host_lacks_policy(&guard->host))
		return 0;
	host_tables_refresh(&guard->host);
	text = guard_text(guard, NULL);
	if (guard->boot_text && strcmp(text, guard->boot_text) == 0)
		return 0;
	state_dir_path(guard->instance, "guard.nft", path);
	if (!guard_scan_has_guards(&guard->scan) && !guard->host.rules)
		unlink(path);
	else
		r = file_replace(path, text, strlen(text));
	if (r < 0)
		return fail_errno(r, "%s", path);
	free(guard->boot_text);
	guard->boot_text = TAKE_PTR(text);
	return 0;
}

/* Whether the table has its rules and its sets' elements, and is not that of the boot script. */
static bool table_is_intact(const struct guard_table *table, const char *name, int nr_loaded,
			    uint64_t loaded_sets)
{
	const uint64_t sets = loaded_sets ? hash_guard_sets(table, name) : 0;
	const int nr_rules = nft_count_rules(table->protocol, name);

	if ((nr_rules >= 0 && nr_rules < MAX(nr_loaded, 1)) || (sets && sets != loaded_sets))
		return false;
	return table->kind == GUARD_OF_HOST ||
	       nft_has_counter(table->protocol, name, GUARD_COMPLETE);
}

/* Forgets the tables that another program has flushed. Returns whether there is one. */
static bool notice_flush(struct bridge_guard *guard)
{
	char name[NAME_MAX];
	bool any = false;

	for (size_t i = 0; i < GUARD_TABLES; i++) {
		guard_table_name(&guard_tables[i], guard->instance->name, name);
		if (!guard->tables[i].text ||
		    table_is_intact(&guard_tables[i], name, guard->tables[i].nr_rules,
				    guard->tables[i].sets))
			continue;
		log_warning("somebody has changed the guard's table %s %s: dfwd restores it",
			    guard_tables[i].family, name);
		free(TAKE_PTR(guard->tables[i].text));
		any = true;
	}
	return any;
}

/* ---- Drops ----------------------------------------------------------------------------------- */

struct u64_map bridge_guard_drops(const struct bridge_guard *guard, struct arena *arena)
{
	uint64_t packets[GUARD_KINDS] = {};
	struct u64_map drops = {};
	char name[NAME_MAX];

	for (size_t i = 0; i < GUARD_TABLES; i++) {
		guard_table_name(&guard_tables[i], guard->instance->name, name);
		if (!guard->tables[i].absent)
			packets[guard_tables[i].kind] +=
				nft_packets(guard_tables[i].protocol, name, GUARD_COUNTER);
	}
	for (size_t i = 0; i < guard->nr_switches; i++)
		packets[GUARD_OF_OVS] += guard->switches[i]->ports.dropped;
	for (enum guard_kind kind = GUARD_OF_BRIDGE; kind < GUARD_KINDS; kind++)
		*list_push(arena, &drops) =
			(struct u64_entry){enum_name(&type_guard_kind, kind), packets[kind]};
	return drops;
}

/* Writes the guards' drop counters to a file, since dfw-export may not read nftables. */
static void publish_drops(struct bridge_guard *guard)
{
	const bool any = guard_scan_has_guards(&guard->scan) || guard->tables[HOST_TABLE].text;
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *drops = NULL;
	struct u64_map packets = {};
	char path[PATH_MAX];

	if (any)
		packets = bridge_guard_drops(guard, &arena);
	drops = record_encode(u64_map, &packets);
	if (json_equal(drops, guard->published_drops))
		return;
	run_dir_path(guard->instance, CONTROL_GUARD_DROPS_FILE, path);
	if (!any)
		unlink(path);
	else if (json_save(path, drops, 0) < 0)
		return;
	json_decref(guard->published_drops);
	guard->published_drops = TAKE_PTR(drops);
}

/* ---- Updating -------------------------------------------------------------------------------- */

/* Updates the nftables tables for the host's own vports. nft may not be installed, so its absence
 * fails no command, and is retried only rarely. */
static void update_host_tables(struct bridge_guard *guard)
{
	int r;

	host_tables_refresh(&guard->host);
	r = update_guard_table(guard, HOST_TABLE, false);
	guard->retry_ns = r == -ENOENT ? monotonic_ns() + RETRY_NS : 0;
	update_guard_table(guard, HOST_IP4_TABLE, false);
	update_guard_table(guard, HOST_IP6_TABLE, false);
	update_guard_table(guard, HOST_INGRESS_TABLE, false);
	if (r < 0 || host_lacks_policy(&guard->host))
		return;
	/* A restart of nftables.service loads the boot script again, so the table that protects the
	 * host during the boot may have reappeared. */
	if (guard->host.rules)
		guard->tables[HOST_BOOT_TABLE].absent = false;
	update_guard_table(guard, HOST_BOOT_TABLE, false);
	if (!guard->tables[0].failed && write_boot_file(guard) < 0)
		guard->failed = true;
}

void bridge_guard_update_host(struct bridge_guard *guard)
{
	if (!guard->scan.guards)
		return; /* dfwd is starting, and bridge_guard_open() follows */
	host_devices_update(guard->host.devices);
	update_host_tables(guard);
}

/* Moves the devices that had to wait for the tables into or out of the group. */
static int finish_group(struct bridge_guard *guard, bool loaded)
{
	int r;

	if (loaded && !guard_scan_has_guards(&guard->scan))
		return guard_group_dissolve(guard->instance->name);
	r = guard_group_assign(&guard->scan, loaded);
	if (r < 0)
		return r;
	/* The tables still list the indices of the new members. */
	guard->dirty |= r > 0;
	return 0;
}

/* Updates the group and all nftables tables. One that fails does not hold up the others. */
static int update_guards(struct bridge_guard *guard)
{
	_cleanup_json_ json_t *previous = json_incref(guard->scan.faults);
	json_t *fault;
	const char *key;
	bool loaded;
	int r, one;

	drop_switches(guard);
	r = scan_with_places(guard);
	guard->failed = r < 0;
	if (r < 0)
		return r;
	/* This comes first, so that a new vport changes no table. finish_group() repeats a move
	 * that fails. */
	guard_group_assign(&guard->scan, false);
	r = update_bridge_table(guard);
	for (size_t i = 1; i < HOST_TABLE; i++) {
		one = update_guard_table(guard, i, false);
		if (r >= 0)
			r = one;
	}
	loaded = r >= 0;
	for (size_t i = 0; i < guard->nr_switches; i++)
		if (guard->switches[i]->fresh)
			write_switch(guard, guard->switches[i]);
	json_object_foreach (guard->scan.faults, key, fault)
		if (!json_equal(fault, json_object_get(previous, key)))
			log_warning("guard %s: %s", key, json_string_value(fault));
	/* The boot script depends on kernel features that only loading the bridge table reveals. */
	one = guard->tables[0].failed ? 0 : write_boot_file(guard);
	if (r >= 0)
		r = one;
	one = finish_group(guard, loaded);
	if (r >= 0)
		r = one;
	/* These fail no command for another guard. `status` reports them. */
	one = macvtap_guard_update(&guard->macvtaps, &guard->places, &guard->scan,
				   guard->instance->run_dir);
	if (one == 0)
		one = device_places_save(&guard->places, guard->instance);
	guard->failed = r < 0 || one < 0;
	return r;
}

void bridge_guard_follow_names(struct bridge_guard *guard)
{
	const bool has_own_updates = !json_object_size(guard->scan.guards);
	const uint64_t begin_ns = monotonic_ns();
	bool is_due =
		guard->naming.is_due && has_own_updates && guard_scan_has_guards(&guard->scan);
	uint64_t end_ns;

	if (guard->naming.bucket_ns > begin_ns + NAMING_BURST_NS)
		return;
	guard->naming.is_due = false;
	if (guard->naming.changes != guard->vports->changes + 1)
		is_due |= renew_named(guard);
	if (!is_due)
		return;
	update_guards(guard);
	end_ns = monotonic_ns();
	guard->naming.bucket_ns =
		MAX(guard->naming.bucket_ns, end_ns) + NAMING_SHARE * (end_ns - begin_ns);
	if (guard->failed && has_own_updates)
		guard->naming.bucket_ns = end_ns + NAMING_BURST_NS + NAMING_RETRY_NS;
}

void bridge_guard_attached(const struct bridge_guard *guard, const struct link_event *link)
{
	const bool only_names = guard->scan.guards && !json_object_size(guard->scan.guards);

	macvtap_guard_admit(&guard->macvtaps, link);
	/* After a failure the next scan moves it. */
	if (only_names && !link->group && named_guard_covers(&guard->named, link))
		links_set_group(link->ifindex, guard->scan.group);
}

void bridge_guard_repair(struct bridge_guard *guard)
{
	if (!notice_flush(guard))
		return;
	update_guards(guard);
	update_host_tables(guard);
}

/* Queries the Open vSwitch bridges. A disconnected one is retried at each tick, since it loses its
 * rules when it restarts. */
static void ask_switches(struct bridge_guard *guard)
{
	const bool all = guard->ask_switches;

	guard->ask_switches = false;
	for (size_t i = 0; i < guard->nr_switches; i++) {
		guard->ask_switches |= all && guard->switches[i]->asking;
		if (all || guard->switches[i]->fd < 0)
			ovs_ask(guard->switches[i]);
	}
}

void bridge_guard_tick(struct bridge_guard *guard)
{
	const uint64_t now_ns = monotonic_ns();
	const bool due = now_ns >= guard->check_ns, dirty = guard->dirty;
	bool update = read_switches(guard) || (dirty && json_object_size(guard->scan.guards));

	guard->dirty = false;
	guard->naming.is_due |= dirty || guard->failed;
	if (due) {
		const bool only_names = !json_object_size(guard->scan.guards) &&
					guard_scan_has_guards(&guard->scan);

		guard->check_ns = now_ns + LOOK_NS;
		update |=
			notice_flush(guard) || (guard->failed && !only_names) || guard->nr_switches;
	}
	if (update)
		update_guards(guard);
	bridge_guard_follow_names(guard);
	update = host_devices_tick(guard->host.devices, dirty);
	if (guard->tables[HOST_TABLE].text && host_tables_outdated(&guard->host))
		update = true;
	if ((due || update) && now_ns >= guard->retry_ns)
		update_host_tables(guard);
	guard->ask_switches |= due || dirty;
	ask_switches(guard);
	if (due)
		publish_drops(guard);
}

/* Scans the devices twice, without changing any rule: first to find the Open vSwitch bridges, and
 * again once their ports are known. */
static int scan_with_switches(struct bridge_guard *guard, const json_t *guarded,
			      struct guard_scan *scan)
{
	const uint64_t until_ns = monotonic_ns() + ANSWER_NS;
	int r = scan_guards(guard, guarded, scan);

	guard->ask_switches = true;
	ask_switches(guard);
	while (r == 0 && await_switch(guard, until_ns))
		read_switches(guard);
	if (r == 0 && guard->nr_switches)
		return scan_guards(guard, guarded, scan);
	return r;
}

/* Updates the guards' rules, and waits until Open vSwitch has confirmed them. */
static int settle_guards(struct bridge_guard *guard, uint64_t timeout_ns)
{
	const uint64_t until_ns = monotonic_ns() + timeout_ns;
	int r;

	renew_named(guard);
	r = update_guards(guard);
	guard->ask_switches = true;
	ask_switches(guard);
	while (r == 0 && await_switch(guard, until_ns))
		if (read_switches(guard))
			r = update_guards(guard);
	return r;
}

void bridge_guard_save(struct bridge_guard *guard)
{
	if (renew_named(guard) || (guard->naming.is_due && guard_scan_has_guards(&guard->scan)))
		update_guards(guard);
	if (guard->nr_switches)
		settle_guards(guard, LOOK_NS);
	guard->host.refresh_ns = 0;
	if (host_has_vport(guard->vports) && host_tables_outdated(&guard->host))
		update_host_tables(guard);
}

void bridge_guard_configure(struct bridge_guard *guard)
{
	settle_guards(guard, LOOK_NS);
	bridge_guard_update_host(guard);
}

void bridge_guard_refresh(struct bridge_guard *guard)
{
	if (!json_object_size(guard->scan.guards))
		return;
	notice_flush(guard);
	update_guards(guard);
}

void bridge_guard_blocked(struct bridge_guard *guard, uint32_t ifindex)
{
	if (!ifindex)
		return;
	guard->leaving = ifindex;
	bridge_guard_refresh(guard);
	guard->leaving = 0;
	guard->dirty = true;
}

void bridge_guard_check_members(struct bridge_guard *guard, const struct link_table *table)
{
	for (size_t i = 0; i < guard->scan.table.nr; i++) {
		const struct link_event *link = &guard->scan.table.links[i];

		if (link->group == guard->group && !link_table_find(table, link->ifindex))
			guard->group_escaped = true;
	}
}

bool bridge_guard_needs_blocker(const struct bridge_guard *guard, uint32_t ifindex)
{
	_cleanup_arena_ struct arena arena = {};
	const struct port_guard_list guards = port_guards_of(&arena, guard->guarded, KUBE_FOLLOWER);
	struct link_event link;

	if (!ifindex || (guard->guarded && guards.nr == 0) || links_get(ifindex, &link) < 0 ||
	    link.on != LINK_ON_OVS)
		return false;
	list_for_each (one, &guards)
		if (streq(one->ports, link.name))
			return true;
	return !guard->guarded;
}

/* Tracks all Open vSwitch bridges, since a crashed dfwd may have left rules in an unguarded one. */
static int add_all_switches(struct bridge_guard *guard, const char *instance)
{
	_cleanup_link_table_ struct link_table table = {};
	int r = link_table_read(&table);

	if (r == 0)
		add_switches(guard, instance, &table, NULL);
	return r;
}

/* Returns 1 if a guarded bridge of Open vSwitch or a lower device has no rules, else 0, or a
 * negative errno. */
static int bridge_guard_lacks_rules(struct bridge_guard *guard)
{
	int r = scan_with_switches(guard, guard->guarded, &guard->scan);

	for (size_t i = 0; i < guard->nr_switches && r == 0; i++)
		r = !guard->switches[i]->ports.drops;
	if (r == 0)
		return macvtap_guard_is_missing(&guard->places);
	return r;
}

static int bridge_guard_restore(struct bridge_guard *guard)
{
	int r = settle_guards(guard, ANSWER_NS);

	for (size_t i = 0; i < guard->nr_switches && r == 0; i++)
		if (!guard->switches[i]->ports.drops)
			r = fail(-EIO, "Open vSwitch has not taken the guard of %s",
				 guard->switches[i]->name);
	if (r == 0 && guard->macvtaps.fault[0])
		return -EIO;
	return r;
}

int bridge_guard_open(struct bridge_guard *guard)
{
	int r = store_get_guards(guard->instance->db, &guard->guarded);

	if (r < 0)
		return r;
	device_places_load(&guard->places, guard->instance);
	macvtap_guard_inherit(&guard->macvtaps, &guard->places);
	r = add_all_switches(guard, guard->instance->name);
	if (r < 0)
		log_errno(r, "cannot list the bridges of Open vSwitch");
	/* Errors are not fatal here: vports are enforced even without nft. */
	bridge_guard_configure(guard);
	return 0;
}

void bridge_guard_close(struct bridge_guard *guard)
{
	json_decref(TAKE_PTR(guard->guarded));
	json_decref(TAKE_PTR(guard->published_drops));
	guard_scan_free(&guard->scan);
	named_guard_free(&guard->named);
	device_places_free(&guard->places);
	macvtap_guard_close(&guard->macvtaps);
	for (size_t i = 0; i < GUARD_TABLES; i++)
		free(TAKE_PTR(guard->tables[i].text));
	free(TAKE_PTR(guard->boot_text));
	free(TAKE_PTR(guard->host.rules));
	while (guard->nr_switches)
		ovs_free(guard->switches[--guard->nr_switches]);
	free(TAKE_PTR(guard->switches));
}

int bridge_guard_end(const char *instance, const char *run_dir)
{
	_cleanup_(bridge_guard_close) struct bridge_guard none = {};
	const uint64_t until_ns = monotonic_ns() + ANSWER_NS;
	int r = 0;

	for (size_t i = 0; i < GUARD_TABLES && r == 0; i++)
		r = delete_guard_table(&guard_tables[i], instance, run_dir);
	if (r == 0)
		r = guard_group_dissolve(instance);
	if (r == 0)
		r = macvtap_guard_end(run_dir);
	if (r == 0)
		r = add_all_switches(&none, instance);
	while (r == 0 && await_switch(&none, until_ns))
		for (size_t i = 0; i < none.nr_switches; i++)
			if (ovs_read(none.switches[i]))
				ovs_write(none.switches[i], false);
	for (size_t i = 0; i < none.nr_switches && r == 0; i++)
		if (none.switches[i]->asking || none.switches[i]->ports.drops)
			r = fail(-ETIMEDOUT,
				 "Open vSwitch does not answer: %s may still be guarded",
				 none.switches[i]->name);
	if (r < 0)
		return fail_errno(r, "cannot end the guards");
	return 0;
}

/* ---- Reports --------------------------------------------------------------------------------- */

static bool tables_active(const struct bridge_guard *guard, enum guard_kind kind)
{
	for (size_t i = 0; i < GUARD_TABLES; i++)
		if (guard_tables[i].kind == kind && guard->tables[i].failed)
			return false;
	return true;
}

enum guard_verdict {
	GUARD_NONE,
	GUARD_BLOCKS,
	GUARD_TRUSTS,
};

/* The guard's effect on a device that has no vport. */
static enum guard_verdict bridge_guard_verdict(struct bridge_guard *guard, uint32_t ifindex)
{
	const struct scanned_device *device = guard_scan_find(&guard->scan, ifindex);
	const struct link_event *link = link_table_find(&guard->scan.table, ifindex);

	if (device && device->trusted)
		return GUARD_TRUSTS;
	if (!device || !device->kind || device->open || !tables_active(guard, device->kind))
		return GUARD_NONE;
	if (link->group == guard->scan.group)
		return GUARD_NONE;
	if (device->kind == GUARD_OF_OVS && !nft_can_quote(link->name))
		return GUARD_NONE;
	/* A user-space switch reads frames from a socket before any netfilter hook sees them, so
	 * the guard cannot block its ports. */
	if (link_on_socket(&guard->scan.table, link))
		return GUARD_NONE;
	return GUARD_BLOCKS;
}

static struct guard_status describe_guard(const struct bridge_guard *guard, struct arena *arena,
					  const char *key)
{
	const struct guard_scan *scan = &guard->scan;
	const char *routed = guard_subject(key, true);
	enum guard_kind kind = routed ? GUARD_OF_ROUTED : GUARD_OF_BRIDGE;
	struct guard_scan faults = {.guards = scan->guards, .faults = json_copy(scan->faults)};
	bool exists = false;
	struct guard_status status;

	for (size_t i = 0; i < scan->table.nr; i++) {
		const char *name = scan->table.links[i].name;

		if (!guard_covers(key, routed, name))
			continue;
		exists = true;
		if (!routed && find_switch(guard, name))
			kind = GUARD_OF_OVS;
	}
	note_switch_faults(guard, &faults, true);
	if (!tables_active(guard, kind))
		guard_note_fault(&faults, key, LACKS_RULES);
	status = (struct guard_status){
		.name = arena_strdup(arena, string_or(routed, key)),
		.kind = kind,
		.exists = exists,
	};
	record_decode(string_list, json_object_get(scan->guards, key), arena, &status.trust);
	record_decode(optional_string, json_object_get(faults.faults, key), arena, &status.fault);
	json_decref(faults.faults);
	return status;
}

/* Returns why Open vSwitch lacks the rules of a guard, or NULL. */
static const char *switch_fault(const struct bridge_guard *guard, struct arena *arena,
				const char *bridge)
{
	_cleanup_json_ json_t *faults = json_object();
	struct guard_scan scan = {.guards = guard->scan.guards, .faults = faults};
	const char *key = guard_of_ovs(scan.guards, bridge);

	note_switch_faults(guard, &scan, true);
	if (!json_text(faults, key))
		return NULL;
	return arena_strdup(arena, json_text(faults, key));
}

/* Returns a text if a guest's device is on an unguarded bridge of Open vSwitch, or else NULL. */
static const char *uncovered_port_fault(const struct guard_scan *scan, struct arena *arena,
					const struct port_guard *ports)
{
	for (size_t i = 0; scan->devices && i < scan->table.nr; i++) {
		const struct link_event *link = &scan->table.links[i];
		const char *bridge = scan->devices[i].ovs;
		const bool is_covered = bridge && !guard_place(guard_of_ovs(scan->guards, bridge));

		if (link->on == LINK_ON_OVS && link->guest && !is_covered &&
		    device_name_matches(ports->ports, link->name))
			return arena_printf(
				arena,
				"%s is on Open vSwitch, where a guest is open until it "
				"has its vport: run `dfwctl bridge guard` for that bridge",
				link->name);
	}
	return NULL;
}

static struct guard_status describe_port_guard(const struct bridge_guard *guard,
					       struct arena *arena, const char *platform,
					       const struct port_guard *ports)
{
	struct guard_status status = {.name = ports->ports,
				      .kind = GUARD_OF_ROUTED,
				      .follower = platform,
				      .trust = ports->trust};

	if (*ports->bridge) {
		status.name = ports->bridge;
		status.kind = GUARD_OF_BRIDGE;
		status.ports = ports->ports;
	}
	for (size_t i = 0; i < guard->scan.table.nr; i++)
		if (device_name_matches(status.name, guard->scan.table.links[i].name))
			status.exists = true;
	if (find_switch(guard, ports->bridge)) {
		status.kind = GUARD_OF_OVS;
		status.fault = switch_fault(guard, arena, ports->bridge);
	} else if (streq(ports->bridge, "*") || !*ports->bridge) {
		status.fault = uncovered_port_fault(&guard->scan, arena, ports);
	}
	if (!tables_active(guard, status.kind))
		status.fault = LACKS_RULES;
	return status;
}

static void add_named_fault(struct arena *arena, struct guard_status_list *list,
			    enum guard_kind kind, const char *fault)
{
	if (fault)
		*list_push(arena, list) = (struct guard_status){
			.name = "vports", .kind = kind, .exists = true, .fault = fault};
}

/* Adds the faults of the guard of named devices, which is not listed otherwise. */
static void add_named_faults(const struct bridge_guard *guard, struct arena *arena,
			     struct guard_status_list *list)
{
	if (guard->macvtaps.fault[0])
		add_named_fault(
			arena, list, GUARD_OF_BRIDGE,
			arena_printf(arena, "macvtaps are not guarded: %s", guard->macvtaps.fault));
	if (named_guard_is_empty(&guard->named))
		return;
	if (!tables_active(guard, GUARD_OF_BRIDGE) || !tables_active(guard, GUARD_OF_ROUTED))
		add_named_fault(arena, list, GUARD_OF_BRIDGE, LACKS_RULES);
}

struct guard_status_list bridge_guard_status(struct bridge_guard *guard, struct arena *arena)
{
	struct guard_status_list list = {};
	json_t *trusted;
	const char *key;

	json_object_foreach (guard->scan.guards, key, trusted) {
		struct port_guard ports;
		const char *platform = port_guard_parse(arena, key, &ports);

		if (platform) {
			record_decode(string_list, trusted, arena, &ports.trust);
			*list_push(arena, &list) =
				describe_port_guard(guard, arena, platform, &ports);
		} else if (guard_place(key)) {
			add_named_fault(arena, &list, GUARD_OF_OVS,
					switch_fault(guard, arena, guard_place(key)));
		} else {
			*list_push(arena, &list) = describe_guard(guard, arena, key);
		}
	}
	add_named_faults(guard, arena, &list);
	guard->failed |= notice_flush(guard);
	update_host_tables(guard);
	if (!tables_active(guard, GUARD_OF_HOST))
		*list_push(arena, &list) = (struct guard_status){
			.name = "input",
			.kind = GUARD_OF_HOST,
			.exists = true,
			.fault = "nftables lacks its rules, so new devices and packets that "
				 "netfilter "
				 "redirects to this host are not filtered, and forwarded ports are "
				 "closed; install nftables",
		};
	return list;
}

/* ---- Guests without a vport ------------------------------------------------------------------ */

/* Returns how the device is connected within the host: to a Linux bridge, Open vSwitch or a socket,
 * as a macvtap, or by routing. */
static enum device_wiring wiring_of(struct link_table *table, const struct link_event *link)
{
	if (link->on == LINK_ON_BRIDGE)
		return WIRING_BRIDGE;
	if (link->on == LINK_ON_OVS)
		return WIRING_OPENVSWITCH;
	if (link_on_socket(table, link))
		return table->ovs_in_user_space ? WIRING_OPENVSWITCH : WIRING_SOCKET;
	if (link->lower)
		return WIRING_MACVTAP;
	return WIRING_ROUTED;
}

/* Whether an IDS or IPS reads the device, which makes it look like a port of a switch in user
 * space. */
static bool is_peer_of_steering(const struct bridge_guard *guard, const struct link_event *link)
{
	struct dfw_steered_device device;

	return link->lower && streq(link->kind, "veth") &&
	       map_get(guard->vports->object->steered_devices, &link->lower, &device) == 0;
}

int unguarded_devices(struct bridge_guard *guard, struct arena *arena,
		      struct unguarded_device_list *list)
{
	_cleanup_link_table_ struct link_table table = {};

	bridge_guard_refresh(guard);
	link_table_read(&table);
	for (size_t i = 0; i < table.nr; i++) {
		const struct link_event *link = &table.links[i];
		const struct link_event *bridge;
		enum guard_verdict verdict;

		if (vports_find_ifindex(guard->vports, link->ifindex) ||
		    vports_find_owner(guard->vports, link) ||
		    uplinks_find(guard->vports->uplinks, link->name) ||
		    !link_is_guest(&table, link) || is_peer_of_steering(guard, link))
			continue;
		verdict = bridge_guard_verdict(guard, link->ifindex);
		if (verdict == GUARD_TRUSTS)
			continue;
		bridge = link_table_find(&table, link->bridge);
		*list_push(arena, list) = (struct unguarded_device){
			.device = arena_strdup(arena, link->name),
			.on = wiring_of(&table, link),
			.bridge = bridge ? arena_strdup(arena, bridge->name) : "",
			.blocked = verdict == GUARD_BLOCKS || vports_await(guard->vports, link),
		};
	}
	if (!table.error)
		return 0;
	fail_errno(table.error, "cannot list the devices");
	return -EIO;
}

bool device_is_open(struct bridge_guard *guard, const char *device)
{
	const uint32_t ifindex = links_index(device);

	bridge_guard_refresh(guard);
	return ifindex && bridge_guard_verdict(guard, ifindex) != GUARD_BLOCKS;
}

/* ---- Commands -------------------------------------------------------------------------------- */

/* `uplinks` is as in struct guard_scan. */
static int check_lockout(struct bridge_guard *guard, const struct config *config,
			 const json_t *guarded, const struct string_list *uplinks)
{
	_cleanup_guard_scan_ struct guard_scan after = {
		.vports = guard->vports,
		.guards = wanted_guards(config, guarded),
		.all_bridges = guard->scan.all_bridges,
		.uplinks = uplinks,
	};
	int r;

	if (!json_object_size(after.guards))
		return 0;
	r = link_table_read(&after.table);
	if (r < 0)
		return fail_errno(r, "cannot list the devices for the guard");
	guard_scan_run(&after, guard->switches, guard->nr_switches);
	for (size_t i = 0; i < after.table.nr; i++) {
		const struct link_event *link = &after.table.links[i];
		const bool is_hosts =
			link->host || uplinks_find(guard->vports->uplinks, link->name);
		const bool is_blocked = after.devices[i].kind && !after.devices[i].open;
		const struct scanned_device *before = guard_scan_find(&guard->scan, link->ifindex);
		const bool was_blocked = before && before->kind && !before->open;

		if (is_hosts && is_blocked && !was_blocked)
			return fail(
				-ENOLINK,
				"risk of a lockout: the guard of %s would drop all frames of %s, "
				"for this host and its VMs. First add --trust %s to that guard",
				string_or(after.devices[i].under, "a follower"), link->name,
				link->name);
	}
	return 0;
}

int bridge_guard_check_lockout(struct bridge_guard *guard, const struct config *config,
			       const struct uplink *deleted)
{
	_cleanup_arena_ struct arena arena = {};
	struct string_list uplinks = {};

	for (size_t i = 0; i < config->nr_uplinks; i++)
		*list_push(&arena, &uplinks) = config->uplinks[i].name;
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		const struct uplink *uplink = guard->vports->uplinks[i];

		if (uplink && uplink != deleted && !uplink->configured)
			*list_push(&arena, &uplinks) = uplink->name;
	}
	return check_lockout(guard, config, guard->guarded, &uplinks);
}

/* Loads the rules first, so that a change that nft refuses is not saved. */
static int change_guarded(struct bridge_guard *guard, json_t *guarded)
{
	_cleanup_json_ json_t *previous = NULL;
	/* A name that one guard trusts counts for all, so even a removal can block a device. */
	int r = check_lockout(guard, &guard->instance->config, guarded, NULL);

	if (r < 0)
		return r;
	previous = guard->guarded;
	guard->guarded = json_incref(guarded);
	r = settle_guards(guard, ANSWER_NS);
	if (r == 0)
		r = store_set_guards(guard->instance->db, guarded);
	if (r == 0) {
		guest_devices_save_trusted(guard->instance);
		return 0;
	}
	json_decref(guard->guarded);
	guard->guarded = TAKE_PTR(previous);
	settle_guards(guard, LOOK_NS);
	return r;
}

/* Refuses a guard that would have no effect, or would block the host's own traffic. */
static int check_guard(struct bridge_guard *guard, const json_t *guarded, const char *key)
{
	_cleanup_guard_scan_ struct guard_scan scan = {};
	int r = scan_with_switches(guard, guarded, &scan);

	if (r < 0)
		return r;
	note_switch_faults(guard, &scan, false);
	if (json_text(scan.faults, key))
		return fail(-EINVAL, "%s", json_text(scan.faults, key));
	return 0;
}

static int guard_key(const char *name, bool routed, char *key)
{
	if (!device_name_valid(name))
		return fail(-EINVAL, "name: \"%s\" is not the name of a network device",
			    name ? name : "");
	snprintf(key, KEY_BYTES, "%s%s", routed ? CONFIG_ROUTED : "", name);
	return 0;
}

int bridge_guard(struct bridge_guard *guard, const char *name, bool routed,
		 const struct string_list *trusted, struct arena *arena,
		 struct guard_status *result)
{
	_cleanup_json_ json_t *guarded = json_deep_copy(guard->guarded);
	char key[KEY_BYTES];
	int r = guard_key(name, routed, key);

	if (r < 0)
		return r;
	if (routed && !config_routed_valid(name))
		return fail(-EINVAL, "name: \"%s\" " CONFIG_ROUTED_ADVICE, name);
	list_for_each (device, trusted)
		if (!device_name_valid(*device))
			return fail(-EINVAL, "trust: not the name of a network device");
	json_object_set_new(guarded, key, record_encode(string_list, trusted));
	r = check_guard(guard, guarded, key);
	if (r == 0)
		r = change_guarded(guard, guarded);
	if (r == 0)
		*result = describe_guard(guard, arena, key);
	return r;
}

int bridge_open(struct bridge_guard *guard, const char *name, bool routed)
{
	_cleanup_json_ json_t *guarded = json_deep_copy(guard->guarded);
	const char *sort = routed ? "routed device" : "bridge";
	char key[KEY_BYTES];
	int r = guard_key(name, routed, key);

	if (r < 0)
		return r;
	if (json_object_get(guard->instance->config.bridges, key))
		return fail(-EINVAL, "%s %s is guarded by %s: change it there, and reload dfwd",
			    sort, name, guard->instance->config_path);
	if (json_object_del(guarded, key) < 0)
		return fail(-EINVAL, "%s \"%s\" is not guarded", sort, name);
	return change_guarded(guard, guarded);
}

int bridge_guard_follow(struct bridge_guard *guard, const char *platform,
			const struct port_guard_list *list)
{
	_cleanup_json_ json_t *guarded = must_have(json_deep_copy(guard->guarded));
	const int r = port_guards_replace(guarded, platform, list);

	if (r < 0)
		return r;
	return change_guarded(guard, guarded);
}

/* ---- Without a daemon ------------------------------------------------------------------------ */

#define TRIES 30 /* attempts, a second apart, to get the lock from a starting dfwd */

/* Placeholder vports and uplinks for `dfwd --guard`, which needs only the ifindex of each filtered
 * device and the names of the uplinks. */
struct stand_ins {
	struct vports vports;
	struct vport_spec spec; /* an empty spec that all placeholders share */
	struct uplink named[DFW_MAX_UPLINKS], *uplinks[DFW_MAX_UPLINKS];
	size_t capacity;
	struct hook_probe probe;
};

static void stand_ins_free(struct stand_ins *all)
{
	for (size_t i = 0; i < all->vports.nr; i++)
		free(all->vports.list[i]);
	free(all->vports.list);
}

/* Adds a placeholder vport for a filtered device. If memory runs out, the device stays blocked. */
static void stand_in_vport(const struct link_event *link, void *data)
{
	const enum hook_layout layout = link->reversed ? HOOKS_REVERSED : HOOKS_VPORT;
	struct stand_ins *all = data;
	struct vport *vport;

	if (hook_check(&all->probe, link->ifindex, layout) != HOOK_OK ||
	    ARRAY_GROW(&all->vports.list, all->vports.nr, &all->capacity, 64) < 0 ||
	    !(vport = calloc(1, sizeof(*vport))))
		return;
	vport->ifindex = link->ifindex;
	vport->spec = &all->spec;
	all->vports.list[all->vports.nr++] = vport;
}

static int find_stand_ins(const struct instance *instance, struct db *db, struct stand_ins *all)
{
	_cleanup_arena_ struct arena arena = {};
	struct stored_uplink_list uplinks;
	int r = store_get_uplinks(db, &arena, &uplinks);

	if (r < 0)
		return r;
	for (size_t i = 0; i < uplinks.nr && i < DFW_MAX_UPLINKS; i++) {
		snprintf(all->named[i].name, DEVICE_NAME_LEN, "%s", uplinks.items[i].name);
		all->uplinks[i] = &all->named[i];
	}
	all->vports.uplinks = all->uplinks;
	r = hook_probe_init(&all->probe, instance->name);
	if (r == 0)
		r = links_list(stand_in_vport, all);
	if (r < 0 && r != -ENOENT)
		return fail_errno(r, "cannot find the filtered devices");
	return 0;
}

int guard_once(const struct instance *instance)
{
	_cleanup_(stand_ins_free) struct stand_ins all = {};
	_cleanup_(bridge_guard_close) struct bridge_guard guard = {
		.instance = instance, .vports = &all.vports, .is_offline = true};
	_cleanup_close_ int lock = -1;
	_cleanup_db_ struct db *db = NULL;
	int r = state_db_read_at(instance->state_dir, &db);

	if (r == 0 || r == -ENOENT)
		r = find_stand_ins(instance, db, &all);
	if (r == 0)
		r = store_get_guards(db, &guard.guarded);
	device_places_load(&guard.places, instance);
	for (int i = 0; r == 0 && lock < 0; i++) {
		r = bridge_guard_lacks_rules(&guard);
		if (r <= 0)
			return r;
		r = daemon_lock(instance->run_dir, "dfwd", instance->name, &lock);
		if (r == -EBUSY && i < TRIES)
			r = (int)sleep(1);
	}
	if (r < 0)
		return r;
	return bridge_guard_restore(&guard);
}
