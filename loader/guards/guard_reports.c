// SPDX-License-Identifier: GPL-2.0
/* Describes the guards for `status`: their faults, and the devices without a vport. */

#include <dfw/steering.h>

#include "loader/kernel/nft_hold.h"
#include "common/base/log.h"
#include "loader/guards/guard_parts.h"

#define LACKS_RULES "nftables lacks its rules; dfwd's log says why"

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

struct guard_status describe_guard(const struct bridge_guard *guard, struct arena *arena,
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
	add_named_fault(arena, &list, GUARD_OF_BRIDGE, nft_hold_fault(arena));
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
