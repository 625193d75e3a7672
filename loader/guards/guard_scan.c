// SPDX-License-Identifier: GPL-2.0
/* Finds the bridge ports and routed devices without a vport, and whether they are blocked. A guard
 * names a bridge, or routed devices, for which such devices are blocked unless they are trusted.
 *
 * A guard is set either by an operator or by a follower. */
#include <limits.h>
#include <stdarg.h>

#include "loader/guards/guard_scan.h"
#include "loader/kernel/nft.h"

/* ---- Names ----------------------------------------------------------------------------------- */

const char *guard_place(const char *key)
{
	if (strncmp(key, PLACE_GUARD_KEY, strlen(PLACE_GUARD_KEY)) != 0)
		return NULL;
	return key + strlen(PLACE_GUARD_KEY);
}

const char *guard_subject(const char *key, bool routed)
{
	const size_t length = strlen(CONFIG_ROUTED);

	if (strncmp(key, CONFIG_ROUTED, length) == 0) {
		if (!routed)
			return NULL;
		return key + length;
	}
	if (routed || guard_place(key) || strncmp(key, PORT_GUARD_KEY, strlen(PORT_GUARD_KEY)) == 0)
		return NULL;
	return key;
}

bool guard_covers(const char *key, bool routed, const char *name)
{
	const char *subject = guard_subject(key, routed);
	const size_t length = subject ? strlen(subject) : 0;

	return length && (subject[length - 1] == '*' ? strncmp(subject, name, length - 1)
						     : strcmp(subject, name)) == 0;
}

/* The key of the first guard that covers a switch, or a routed device; NULL: none does. */
static const char *guard_covering(const json_t *guards, bool routed, const char *name)
{
	const char *key;
	json_t *trusted;

	json_object_foreach ((json_t *)guards, key, trusted)
		if (guard_covers(key, routed, name))
			return key;
	return NULL;
}

const char *guard_of_ovs(const json_t *guards, const char *name)
{
	const char *key = guard_covering(guards, false, name);
	json_t *trusted;

	if (key)
		return key;
	json_object_foreach ((json_t *)guards, key, trusted)
		if (port_guard_names_bridge(key, name) || streq(guard_place(key), name))
			return key;
	return NULL;
}

/* Whether the device may pass traffic without a vport. A trusted name applies to all guards, and a
 * trusted pattern only to the guard that lists it. `under` is the name of the device's guarded
 * switch, or the device's own name if it is routed. It may be NULL. */
static bool is_trusted(const struct guard_scan *scan, const char *name, const char *under,
		       bool routed)
{
	const char *key;
	json_t *list, *entry;
	size_t i;

	json_object_foreach (scan->guards, key, list) {
		const bool own =
			under && (guard_covers(key, routed, under) ||
				  (scan->all_bridges && !routed && guard_subject(key, false)));

		json_array_foreach (list, i, entry) {
			const char *text = json_string_value(entry);

			if (text &&
			    (strcmp(text, name) == 0 || (own && device_name_matches(text, name))))
				return true;
		}
	}
	if (scan->uplinks)
		return string_list_has(scan->uplinks, name);
	return uplinks_find(scan->vports->uplinks, name);
}

void guard_note_fault(struct guard_scan *scan, const char *key, const char *format, ...)
{
	char text[512];
	va_list arguments;

	if (!key || json_object_get(scan->faults, key))
		return;
	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	/* The text may contain a path that is not UTF-8, which JSON cannot hold. */
	for (char *at = text; json_object_set_new(scan->faults, key, json_string(text)) < 0 && *at;
	     at++) {
		if (*at & 0x80)
			*at = '?';
	}
}

/* ---- Devices --------------------------------------------------------------------------------- */

static struct scanned_device *scanned(const struct guard_scan *scan, const struct link_event *link)
{
	if (link && scan->devices)
		return &scan->devices[link - scan->table.links];
	return NULL;
}

const struct scanned_device *guard_scan_find(const struct guard_scan *scan, uint32_t ifindex)
{
	return scanned(scan, link_table_find(&scan->table, ifindex));
}

static bool link_is(const struct link_event *link, const char *kind)
{
	return strcmp(link->kind, kind) == 0;
}

const char *guard_scan_switch_of(struct ovs *const *switches, size_t nr,
				 const struct link_event *link)
{
	if (link->on != LINK_ON_OVS && !link_is(link, "openvswitch"))
		return NULL;
	for (size_t i = 0; i < nr; i++)
		for (size_t k = 0; k < switches[i]->ports.nr; k++)
			if (strcmp(switches[i]->ports.items[k].name, link->name) == 0)
				return switches[i]->name;
	return NULL;
}

static const char *ovs_of_port(const struct guard_scan *scan, struct ovs *const *switches,
			       size_t nr, const struct link_event *link)
{
	const char *bridge = guard_scan_switch_of(switches, nr, link);

	return bridge && guard_of_ovs(scan->guards, bridge) ? bridge : NULL;
}

/* Whether the device's frames go to the host's IP stack instead of a switch. */
static bool is_routed(const struct link_event *link)
{
	return link->on != LINK_ON_BRIDGE && link->on != LINK_ON_OVS && !link->reversed;
}

/* Whether the device is on an Open vSwitch bridge that has an operator's guard. Unlike a follower's
 * guard, that covers every port of the bridge. */
static bool is_on_operators_ovs(const struct guard_scan *scan, const struct scanned_device *device)
{
	return device->ovs && guard_covering(scan->guards, false, device->ovs);
}

static void place_device(const struct guard_scan *scan, const struct link_event *link)
{
	const struct scanned_device *bridge = guard_scan_find(scan, link->bridge);
	struct scanned_device *device = scanned(scan, link);

	if (bridge && bridge->behind) {
		device->kind = GUARD_OF_BRIDGE;
		device->under = bridge->behind;
	} else if (is_on_operators_ovs(scan, device)) {
		device->kind = GUARD_OF_OVS;
		device->under = device->ovs;
	} else if (is_routed(link) && guard_covering(scan->guards, true, link->name)) {
		device->kind = GUARD_OF_ROUTED;
		device->under = link->name;
	}
	device->trusted =
		is_trusted(scan, link->name, device->under, device->kind == GUARD_OF_ROUTED);
	device->open = device->filtered || device->trusted;
}

/* ---- Bridges behind a guarded switch --------------------------------------------------------- */

/* If `link`, a port of a guarded switch, leads to another switch on this host, returns the port of
 * that other switch: the peer of a veth, or `link` itself if it is an internal port of Open
 * vSwitch. Otherwise returns NULL. */
static const struct link_event *far_end(const struct guard_scan *scan,
					const struct link_event *link)
{
	const struct link_event *peer =
		link_is(link, "veth") ? link_table_find(&scan->table, link->lower) : NULL;

	if (peer && !is_routed(link) && !is_routed(peer))
		return peer;
	if (link_is(link, "openvswitch") && link->bridge &&
	    is_on_operators_ovs(scan, scanned(scan, link)))
		return link;
	return NULL;
}

static bool has_own_port(const struct guard_scan *scan, const struct link_event *far)
{
	for (size_t i = 0; i < scan->table.nr; i++) {
		const struct link_event *link = &scan->table.links[i];

		if (link->bridge == far->bridge && link != far && link->host &&
		    !scan->devices[i].open)
			return true;
	}
	return false;
}

/* Extends the guard to each bridge that has only guests and is connected to a guarded switch, like
 * Proxmox VE's fwbr. Returns whether it has found one. */
static bool guard_inner_bridges(const struct guard_scan *scan)
{
	bool found = false;

	for (size_t i = 0; i < scan->table.nr; i++) {
		const struct scanned_device *near = &scan->devices[i];
		const struct link_event *far =
			near->kind && !near->open ? far_end(scan, &scan->table.links[i]) : NULL;
		const struct link_event *bridge =
			far ? link_table_find(&scan->table, far->bridge) : NULL;

		if (!bridge || scanned(scan, bridge)->behind || has_own_port(scan, far) ||
		    !(scan->all_bridges || nft_can_quote(bridge->name)))
			continue;
		scanned(scan, bridge)->behind = near->under;
		found = true;
	}
	return found;
}

/* ---- Verdicts and faults --------------------------------------------------------------------- */

/* Unblocks a device that needs no vport. Records a fault if the guard blocks a device of the
 * host. */
static void judge_device(struct guard_scan *scan, const struct link_event *link)
{
	struct scanned_device *device = scanned(scan, link);
	const struct link_event *far = far_end(scan, link);
	const bool routed = device->kind == GUARD_OF_ROUTED;
	const char *key = device->kind ? guard_covering(scan->guards, routed, device->under) : NULL;

	if (link->bridge && scan->all_bridges && !device->kind) {
		device->open = true;
	} else if (!device->kind || device->open) {
		return;
	} else if (far) {
		if (far == link)
			device->open = device->kind == GUARD_OF_BRIDGE;
		else
			device->open = scanned(scan, far)->kind != GUARD_OF_NOTHING;
		if (!device->open)
			guard_note_fault(scan, key,
					 "%s, a port of %s, leads to a switch that is not guarded, "
					 "whose frames would be dropped: add --trust %s",
					 link->name, device->under, link->name);
	} else if (device->kind == GUARD_OF_OVS && link_is(link, "openvswitch")) {
		device->open = true;
	} else if (link->host || !link->ethernet) {
		guard_note_fault(scan, key,
				 "%s%s%s%s carries the host's own frames, which would be dropped: "
				 "add --trust %s",
				 link->name, routed ? "" : ", a port of ",
				 routed ? "" : device->under, routed ? "" : ",", link->name);
	}
}

/* Whether the rule that the kernel has for a follower's guard matches the device. */
static bool port_rule_matches(const struct guard_scan *scan, const struct port_guard *guard,
			      const struct link_event *link)
{
	const struct link_event *bridge = link_table_find(&scan->table, link->bridge);
	const char *ovs = scanned(scan, link)->ovs;

	if (strncmp(guard->ports, link->name, (size_t)port_guard_prefix(guard)) != 0)
		return false;
	if (port_guard_is_exact(guard) && !streq(guard->ports, link->name))
		return false;
	if (!*guard->bridge)
		return is_routed(link);
	if (link->on == LINK_ON_OVS && ovs)
		return guard_covers(guard->bridge, false, ovs);
	return bridge && guard_covers(guard->bridge, false, bridge->name);
}

static enum guard_kind guard_kind_for(const struct link_event *link)
{
	if (link->on == LINK_ON_OVS)
		return GUARD_OF_OVS;
	if (is_routed(link))
		return GUARD_OF_ROUTED;
	return GUARD_OF_BRIDGE;
}

/* Applies the followers' guards to a device that no operator's guard covers. */
static void judge_by_port_guards(const struct guard_scan *scan,
				 const struct port_guard_list *guards,
				 const struct link_event *link)
{
	struct scanned_device *device = scanned(scan, link);
	const bool is_infrastructure = link->host || far_end(scan, link);

	if (device->kind)
		return;
	if (device->ovs)
		device->open = true;
	list_for_each (guard, guards) {
		if (!port_rule_matches(scan, guard, link))
			continue;
		device->kind = guard_kind_for(link);
		device->open = device->filtered || device->trusted || is_infrastructure ||
			       !device_name_matches(guard->ports, link->name);
		if (!device->open)
			return;
	}
}

/* Applies the guard of named devices to a device that no other guard covers. It ends with a
 * device's vport, so it spares one that is about to lose that. */
static void judge_by_name(const struct guard_scan *scan, const struct link_event *link)
{
	struct scanned_device *device = scanned(scan, link);
	const bool passes_nftables = is_routed(link) || link->on == LINK_ON_BRIDGE;
	const bool is_on_guarded_ovs = link->on == LINK_ON_OVS && device->ovs;

	if (device->kind)
		return;
	if (!is_on_guarded_ovs && !(passes_nftables && named_guard_covers(scan->named, link)))
		return;
	device->kind = guard_kind_for(link);
	device->open = device->filtered || device->trusted || link->ifindex == scan->leaving ||
		       !guest_devices_have(&scan->guests, link);
}

/* Records an error for a guard that names this device, but cannot have any effect on it. */
static void check_subject(struct guard_scan *scan, const struct link_event *link)
{
	const char *key = guard_covering(scan->guards, false, link->name);
	char text[PATH_MAX];

	if (key && link->tap && access(ovs_socket_path(link->name, text, sizeof(text)), F_OK) == 0)
		guard_note_fault(scan, key,
				 "%s uses the user-space datapath of Open vSwitch, which dfw can "
				 "neither guard nor filter: set its datapath_type to system",
				 link->name);
	if (json_object_get(scan->guards, link->name) && !link_is(link, "bridge") &&
	    !link_is(link, "openvswitch"))
		guard_note_fault(
			scan, link->name,
			"%s is neither a Linux bridge nor a bridge of Open vSwitch's kernel "
			"datapath; --routed is for devices without a switch",
			link->name);
	snprintf(text, sizeof(text), CONFIG_ROUTED "%s", link->name);
	if (json_object_get(scan->guards, text) && !is_routed(link))
		guard_note_fault(scan, text,
				 "the host does not route the frames of %s; `bridge guard` is for "
				 "the ports of a switch",
				 link->name);
}

static void note_filtered(const struct guard_scan *scan)
{
	for (size_t i = 0; i < scan->vports->nr; i++) {
		const struct vport *vport = scan->vports->list[i];
		struct scanned_device *device =
			scanned(scan, link_table_find(&scan->table, vport->ifindex));

		if (device && !vport->open && !spec_is_host(vport->spec) &&
		    vport->ifindex != scan->leaving)
			device->filtered = true;
	}
}

static bool has_both_kinds(json_t *guards)
{
	size_t nr_routed = 0;
	const char *key;
	json_t *trusted;

	json_object_foreach (guards, key, trusted)
		if (guard_subject(key, true))
			nr_routed++;
	return nr_routed && nr_routed < json_object_size(guards);
}

void guard_scan_run(struct guard_scan *scan, struct ovs *const *switches, size_t nr)
{
	_cleanup_arena_ struct arena arena = {};
	const struct port_guard_list port_guards = port_guards_of(&arena, scan->guards, NULL);
	const struct link_event *links = scan->table.links;

	free(scan->devices);
	json_decref(scan->faults);
	scan->devices = must_have(calloc(scan->table.nr + 1, sizeof(*scan->devices)));
	scan->faults = must_have(json_object());
	scan->has_both_kinds = has_both_kinds(scan->guards);
	note_filtered(scan);
	for (size_t i = 0; i < scan->table.nr; i++) {
		check_subject(scan, &links[i]);
		scan->devices[i].ovs = ovs_of_port(scan, switches, nr, &links[i]);
		if (link_is(&links[i], "bridge") &&
		    guard_covering(scan->guards, false, links[i].name))
			scan->devices[i].behind = links[i].name;
	}
	do {
		for (size_t i = 0; i < scan->table.nr; i++)
			place_device(scan, &links[i]);
	} while (guard_inner_bridges(scan));
	for (size_t i = 0; i < scan->table.nr; i++)
		judge_device(scan, &links[i]);
	for (size_t i = 0; i < scan->table.nr; i++)
		judge_by_port_guards(scan, &port_guards, &links[i]);
	for (size_t i = 0; scan->named && i < scan->table.nr; i++)
		judge_by_name(scan, &links[i]);
}

bool guard_scan_is_unplaced(const struct guard_scan *scan, size_t i)
{
	return scan->table.links[i].on == LINK_ON_OVS && scan->devices[i].filtered &&
	       !scan->devices[i].ovs;
}

bool guard_scan_has_guards(const struct guard_scan *scan)
{
	return json_object_size(scan->guards) ||
	       (scan->named && !named_guard_is_empty(scan->named));
}

void guard_scan_free(struct guard_scan *scan)
{
	link_table_free(&scan->table);
	guest_devices_free(&scan->guests);
	json_decref(scan->guards);
	json_decref(scan->faults);
	free(scan->devices);
	*scan = (struct guard_scan){};
}
