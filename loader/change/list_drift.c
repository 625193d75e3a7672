// SPDX-License-Identifier: GPL-2.0
/* Compares three versions of a vport's settings: as last listed, as they are, and as listed now. */
#include "loader/change/list_drift.h"
#include "libdfw/model/vports/vm_record.h"
#include "libdfw/store/state_db.h"
#include "loader/state/vports.h"

#define SETTING_LISTED "listed_vports"

struct list_drift list_drift_begin(struct db *db, struct arena *arena)
{
	struct list_drift drift = {.db = db, .arena = arena};

	if (state_get(db, SETTING_LISTED, json, arena, &drift.listed) < 0)
		failure_forget();
	return drift;
}

static struct string_map settings_of(struct arena *arena, const struct vport_spec *spec)
{
	return settings_read(arena, arena_take_json(arena, must_have(spec_to_json(spec))));
}

static bool list_has_item(struct arena *arena, const char *list, const char *item)
{
	const struct string_list items = list_items(arena, list);

	return string_list_has(&items, item);
}

/* Whether an item of `list` is in `now` but not in `next`, or the reverse, unlike in `base`. */
static bool undoes_item_of(struct arena *arena, const char *list, const char *base, const char *now,
			   const char *next)
{
	const struct string_list items = list_items(arena, list);

	list_for_each (item, &items) {
		const bool is_present = list_has_item(arena, now, *item);

		if (list_has_item(arena, base, *item) != is_present &&
		    list_has_item(arena, next, *item) != is_present)
			return true;
	}
	return false;
}

static void compare_setting(struct list_drift *drift, const char *vport, const char *key,
			    const char *base, const char *now, const char *next)
{
	struct arena *arena = drift->arena;
	bool is_undone = !streq(string_or(now, ""), string_or(base, "")) &&
			 !streq(string_or(now, ""), string_or(next, ""));

	if (setting_is_list(key))
		is_undone = undoes_item_of(arena, now, base, now, next) ||
			    undoes_item_of(arena, base, base, now, next);
	if (is_undone)
		*list_push(arena, &drift->undone) =
			arena_printf(arena, "vport %s: %s was set to '%s', and would become '%s'",
				     vport, key, string_or(now, ""), string_or(next, ""));
}

/* Whether `vport list` has printed the entry before the vport's latest change. */
static bool is_outdated(struct arena *arena, const json_t *entry, const struct vport_spec *present)
{
	return json_object_get(entry, "uuid") &&
	       vm_record_of_json(arena, entry).version < vm_record_of(arena, present).version;
}

void list_drift_compare(struct list_drift *drift, const json_t *entry,
			const struct vport_spec *present, const struct vport_spec *next)
{
	struct arena *arena = drift->arena;
	const json_t *listed = json_object_get(drift->listed, present->name);
	const struct string_map now = settings_of(arena, present), then = settings_of(arena, next);
	struct string_map base = then;

	if (listed ? record_decode(string_map, listed, arena, &base) < 0
		   : !is_outdated(arena, entry, present))
		return;
	list_for_each (setting, &now)
		compare_setting(drift, present->name, setting->key,
				string_map_get(&base, setting->key), setting->value,
				string_map_get(&then, setting->key));
	list_for_each (setting, &then)
		if (!string_map_get(&now, setting->key))
			compare_setting(drift, present->name, setting->key,
					string_map_get(&base, setting->key), nullptr,
					setting->value);
}

int list_drift_save(struct list_drift *drift, const struct vports *vports,
		    const struct string_list *names)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	json_t *listed = arena_take_json(drift->arena, must_have(json_object())), *settings;
	const char *name;
	int r;

	json_object_foreach (drift->listed, name, settings)
		if (vports_find(vports, name))
			json_object_set(listed, name, settings);
	list_for_each (each, names) {
		const struct vport *vport = vports_find(vports, *each);
		struct string_map now;

		if (!vport)
			continue;
		now = settings_of(drift->arena, vport->spec);
		json_object_set_new(listed, *each, record_encode(string_map, &now));
	}
	if (json_equal(listed, drift->listed))
		return 0;
	r = db_begin(drift->db, DB_WRITE, &transaction);
	if (r < 0)
		return r;
	state_set(drift->db, SETTING_LISTED, json, &listed);
	return db_commit(&transaction);
}
