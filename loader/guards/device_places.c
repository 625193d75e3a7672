// SPDX-License-Identifier: GPL-2.0
/* Remembers the lower devices of vports' macvtaps, and the bridges of their Open vSwitch ports. */
#include <errno.h>
#include <limits.h>

#include "common/base/addr.h"
#include "common/base/log.h"
#include "common/encoding/record_file.h"
#include "loader/guards/device_places.h"

#define PLACES_FILE "device-places.json"
#define OVN_BRIDGE  "br-int"

RECORD_DEFINE(device_place, DEVICE_PLACE_FIELDS);

void device_places_load(struct device_places *places, const struct instance *instance)
{
	char path[PATH_MAX];

	state_dir_path(instance, PLACES_FILE, path);
	if (record_load(device_place_list, path, &places->arena, &places->list) < 0)
		places->list = (struct device_place_list){};
}

int device_places_save(struct device_places *places, const struct instance *instance)
{
	char path[PATH_MAX];
	int r = 0;

	if (!places->is_unsaved)
		return 0;
	state_dir_path(instance, PLACES_FILE, path);
	if (places->list.nr)
		r = record_save(device_place_list, path, &places->list);
	else
		unlink(path);
	if (r < 0)
		return fail_errno(r, "%s", path);
	places->is_unsaved = false;
	return 0;
}

void device_places_free(struct device_places *places)
{
	arena_free(&places->arena);
	*places = (struct device_places){};
}

const struct link_event *device_place_lower(const struct link_table *table,
					    const struct link_event *macvtap)
{
	const struct link_event *lower = link_table_find(table, macvtap->lower);

	if (!lower || memcmp(lower->mac, macvtap->mac, sizeof(lower->mac)) == 0)
		return NULL;
	return lower;
}

static void keep_place(struct device_places *places, struct device_place place)
{
	struct arena *arena = &places->arena;

	place.vport = arena_strdup(arena, place.vport);
	place.device = arena_strdup(arena, place.device);
	place.mac = arena_strdup(arena, place.mac);
	place.on = arena_strdup(arena, place.on);
	*list_push(arena, &places->list) = place;
}

static bool is_still_named(const struct device_place *place, const struct guest_devices *guests)
{
	struct link_event link = {.tap = place->is_tap, .reversed = place->is_macvtap};

	snprintf(link.name, sizeof(link.name), "%s", place->device);
	if (mac_parse(place->mac, link.mac) < 0)
		return false;
	list_for_each (key, &guests->keys)
		if (device_key_matches(key, &link))
			return true;
	return false;
}

/* Returns the name of the device's place, or NULL if it has none, or that is not known yet. */
static const char *place_of(const struct guard_scan *scan, struct ovs *const *switches, size_t nr,
			    const struct link_event *link)
{
	const struct link_event *lower;

	if (link->on == LINK_ON_OVS)
		return guard_scan_switch_of(switches, nr, link);
	lower = link->reversed ? device_place_lower(&scan->table, link) : NULL;
	return lower ? lower->name : NULL;
}

bool device_places_follow(struct device_places *places, const struct guard_scan *scan,
			  struct ovs *const *switches, size_t nr)
{
	_cleanup_json_ json_t *before = record_encode(device_place_list, &places->list);
	_cleanup_json_ json_t *after = NULL;
	struct device_places next = {.is_unsaved = places->is_unsaved};
	struct string_set settled = {}; /* the vports whose former places no longer count */
	bool has_changed;

	for (size_t i = 0; i < scan->vports->nr; i++) {
		const struct vport *vport = scan->vports->list[i];
		const struct link_event *link = link_table_find(&scan->table, vport->ifindex);
		char mac[MAC_TEXT_LEN];
		const char *on;

		if (!link || !guard_scan_find(scan, link->ifindex)->filtered)
			continue;
		on = place_of(scan, switches, nr, link);
		if (on)
			keep_place(&next, (struct device_place){.vport = vport->spec->name,
								.device = link->name,
								.mac = mac_format(link->mac, mac),
								.is_tap = link->tap,
								.is_macvtap = link->reversed,
								.on = on});
		/* A tap that is in no switch may be on its way into one, or out of it. */
		if (on || link->on == LINK_ON_BRIDGE || link->reversed)
			string_set_add(&settled, vport->spec->name);
	}
	list_for_each (place, &places->list)
		if (!dict_has(&settled, place->vport) && is_still_named(place, &scan->guests))
			keep_place(&next, *place);
	dict_clear(&settled);
	after = record_encode(device_place_list, &next.list);
	has_changed = !json_equal(before, after);
	next.is_unsaved |= has_changed;
	device_places_free(places);
	*places = next;
	return has_changed;
}

void device_places_add_guards(const struct device_places *places, json_t *guards)
{
	char key[sizeof(PLACE_GUARD_KEY) + DEVICE_NAME_LEN];

	list_for_each (place, &places->list) {
		if (place->is_macvtap || streq(place->on, OVN_BRIDGE) ||
		    guard_of_ovs(guards, place->on))
			continue;
		snprintf(key, sizeof(key), PLACE_GUARD_KEY "%s", place->on);
		json_object_set_new(guards, key, json_array());
	}
}

struct string_set device_places_on_ovn(const struct device_places *places)
{
	struct string_set devices = {};

	list_for_each (place, &places->list)
		if (!place->is_macvtap && streq(place->on, OVN_BRIDGE))
			string_set_add(&devices, place->device);
	return devices;
}
