// SPDX-License-Identifier: GPL-2.0
/* Lists the devices of guests, which must be blocked whenever they are not filtered. */
#include <errno.h>
#include <string.h>

#include "common/encoding/record_file.h"
#include "libdfw/store/devices.h"
#include "libdfw/store/vports.h"
#include "loader/state/guest_devices.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "libdfw/model/state_file.h"

static void add_uplink_name(struct device_names *names, const char *name)
{
	size_t i = 0;

	while (i < ARRAY_SIZE(names->uplinks) && names->uplinks[i][0] &&
	       strcmp(names->uplinks[i], name) != 0)
		i++;
	if (i < ARRAY_SIZE(names->uplinks))
		snprintf(names->uplinks[i], DEVICE_NAME_LEN, "%s", name);
}

void guest_devices_names(struct device_names *names, const struct config *config,
			 struct uplink *const *uplinks)
{
	memset(names, 0, sizeof(*names));
	for (size_t i = 0; i < config->nr_patterns; i++)
		strcpy(names->patterns[i], config->patterns[i].pattern);
	for (size_t i = 0; i < config->nr_uplinks; i++)
		add_uplink_name(names, config->uplinks[i].name);
	for (size_t i = 0; uplinks && i < DFW_MAX_UPLINKS; i++)
		if (uplinks[i])
			add_uplink_name(names, uplinks[i]->name);
}

static void add_migrated_keys(struct guest_devices *list, const struct migrated *migrated)
{
	for (size_t i = 0; i < migrated->nr; i++)
		*list_push(NULL, &list->keys) = *migrated_key(migrated, i);
}

void guest_devices_collect(struct guest_devices *list, const struct vports *vports)
{
	*list = (struct guest_devices){};
	guest_devices_names(&list->names, &vports->instance->config, vports->uplinks);
	for (size_t i = 0; i < vports->nr; i++)
		if (!spec_is_host(vports->list[i]->spec))
			device_key_set(list_push(NULL, &list->keys), vports->list[i]->spec);
	add_migrated_keys(list, &vports->migrated);
}

void guest_devices_free(struct guest_devices *list)
{
	free(list->keys.items);
	json_decref(list->trusted);
	*list = (struct guest_devices){};
}

/* ---- The copy: struct device_names, then the keys -------------------------------------------- */

/* Returns the path of the list's binary copy. The name includes the structs' sizes, so that a build
 * with another layout does not read the file. */
static const char *copy_path(const struct instance *instance, char *path)
{
	snprintf(path, PATH_MAX, "%s/devices-%zu-%zu", instance->run_dir,
		 sizeof(struct device_names), sizeof(struct device_key));
	return path;
}

void guest_devices_save(const struct guest_devices *list, const struct instance *instance)
{
	const size_t bytes = list->keys.nr * sizeof(struct device_key);
	_cleanup_free_ char *data = must_have(malloc(sizeof(list->names) + bytes));
	char path[PATH_MAX];
	int r;

	memcpy(data, &list->names, sizeof(list->names));
	if (bytes)
		memcpy(data + sizeof(list->names), list->keys.items, bytes);
	r = file_replace(copy_path(instance, path), data, sizeof(list->names) + bytes);
	if (r == 0)
		return;
	log_errno(r, "cannot write %s", path);
	unlink(path);
}

static bool read_copy(struct guest_devices *list, const struct instance *instance)
{
	_cleanup_free_ char *data = NULL;
	char path[PATH_MAX];
	size_t bytes;

	if (file_read(copy_path(instance, path), CONTROL_MAX_BYTES, &data, &bytes) < 0 ||
	    bytes < sizeof(list->names) ||
	    (bytes - sizeof(list->names)) % sizeof(struct device_key))
		return false;
	memcpy(&list->names, data, sizeof(list->names));
	bytes -= sizeof(list->names);
	list->keys.nr = bytes / sizeof(struct device_key);
	list_set_storage(&list->keys, memmove(data, data + sizeof(list->names), bytes),
			 list->keys.nr);
	TAKE_PTR(data);
	return true;
}

/* ---- The state directory --------------------------------------------------------------------- */

/* Adds the keys of the stored vports, also of the migrated ones. Returns 0 or fail(). */
static int read_device_keys(struct guest_devices *list, struct db *db)
{
	_cleanup_cursor_ struct vport_cursor cursor = store_own_vports(db);
	_cleanup_(migrated_free) struct migrated migrated = {};
	int r;

	while (vport_cursor_next(&cursor))
		if (!spec_is_host(cursor.spec))
			device_key_set(list_push(NULL, &list->keys), cursor.spec);
	if (cursor.query.error < 0)
		return cursor.query.error;
	r = migrated_read(&migrated, db);
	if (r == 0)
		add_migrated_keys(list, &migrated);
	return r;
}

/* Checks that the database's list of vports is complete. A damaged database may answer a query with
 * too few rows, and without an error. */
static bool has_all_vports(const struct instance *instance, struct db *db)
{
	if (!db)
		return true;
	return state_db_check_mark(instance->state_dir, db) == 0 && store_check_vports(db) == 0;
}

static void gather_trusted(json_t *trusted, const json_t *bridges)
{
	const json_t *name;
	const char *bridge;
	json_t *names;
	size_t i;

	json_object_foreach ((json_t *)bridges, bridge, names)
		json_array_foreach (names, i, name)
			if (json_is_string(name))
				json_object_set_new(trusted, json_string_value(name), json_true());
}

#define TRUSTED_FILE "trusted-devices.json"

/* Returns an object whose keys are the names in TRUSTED_FILE. It is empty if that is unreadable. */
static json_t *read_trusted(const struct instance *instance)
{
	char path[PATH_MAX];
	json_t *trusted = json_load_file(state_dir_path(instance, TRUSTED_FILE, path), 0, NULL);

	if (json_is_object(trusted))
		return trusted;
	json_decref(trusted);
	return json_object();
}

void guest_devices_save_trusted(const struct instance *instance)
{
	_cleanup_json_ json_t *saved = read_trusted(instance), *trusted = json_object();
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *guards = NULL;
	struct stored_uplink_list uplinks;
	char path[PATH_MAX];
	int r;

	if (store_get_uplinks(instance->db, &arena, &uplinks) < 0 ||
	    store_get_guards(instance->db, &guards) < 0)
		return;
	list_for_each (uplink, &uplinks)
		json_object_set_new(trusted, uplink->name, json_true());
	gather_trusted(trusted, guards);
	if (json_equal(trusted, saved))
		return;
	r = json_save(state_dir_path(instance, TRUSTED_FILE, path), trusted, 0);
	if (r == 0)
		return;
	log_errno(r, "cannot write %s", path);
	unlink(path); /* an outdated file may trust too many devices */
}

void guest_devices_read(struct guest_devices *list, const struct instance *instance,
			bool configured)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *bridges = NULL;
	_cleanup_db_ struct db *db = NULL;
	struct stored_uplink_list uplinks;
	int r = state_db_read_at(instance->state_dir, &db);
	bool copied;

	*list = (struct guest_devices){.trusted = read_trusted(instance)};
	copied = read_copy(list, instance);
	if (r == 0 || r == -ENOENT)
		r = read_device_keys(list, db);
	if (!copied)
		list->unknown = r < 0 || !configured || !has_all_vports(instance, db);
	if (configured)
		guest_devices_names(&list->names, &instance->config, NULL);
	store_get_uplinks(db, &arena, &uplinks);
	list_for_each (uplink, &uplinks)
		add_uplink_name(&list->names, uplink->name);
	store_get_guards(db, &bridges);
	gather_trusted(list->trusted, bridges);
	gather_trusted(list->trusted, instance->config.bridges);
}

/* ---- Questions ------------------------------------------------------------------------------- */

bool guest_devices_equal(const struct guest_devices *a, const struct guest_devices *b)
{
	return a->unknown == b->unknown && a->keys.nr == b->keys.nr &&
	       memcmp(&a->names, &b->names, sizeof(a->names)) == 0 &&
	       (!a->keys.nr ||
		memcmp(a->keys.items, b->keys.items, a->keys.nr * sizeof(struct device_key)) == 0);
}

bool guest_devices_any(const struct guest_devices *list)
{
	return list->unknown || list->keys.nr || list->names.patterns[0][0];
}

static bool is_trusted_name(const json_t *trusted, const char *name)
{
	const char *pattern;
	json_t *value;

	json_object_foreach ((json_t *)trusted, pattern, value)
		if (strcmp(pattern, name) == 0 || device_name_matches(pattern, name))
			return true;
	return false;
}

bool guest_devices_have(const struct guest_devices *list, const struct link_event *link)
{
	for (size_t i = 0; i < ARRAY_SIZE(list->names.uplinks); i++)
		if (strncmp(list->names.uplinks[i], link->name, DEVICE_NAME_LEN) == 0)
			return false;
	list_for_each (key, &list->keys)
		if (device_key_matches(key, link))
			return true;
	/* A device of a kind that a vport cannot filter is blocked only if a vport names it. */
	if (link->unfit)
		return false;
	for (size_t i = 0; !link->host && i < CONFIG_PATTERNS; i++)
		if (device_name_matches(list->names.patterns[i], link->name))
			return true;
	return list->unknown && link->guest && !is_trusted_name(list->trusted, link->name);
}
