// SPDX-License-Identifier: GPL-2.0
/* Remembers the vports that have migrated away, so that a VM that starts here again is filtered. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "libdfw/model/vports/remote_list.h"
#include "libdfw/store/vports.h"
#include "loader/state/migrated.h"
#include "loader/state/guest_devices.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "policy/followed.h"
#include "common/base/util.h"

struct migrated_vport {
	int64_t number; /* a sequence number; newer records have higher ones */
	char name[DFW_VPORT_NAME_LEN];
	uint8_t uuid[16];
	struct device_key key;
	bool unsaved;
	char text[];
};

/* Appends a record for the vport, and returns it. */
static struct migrated_vport *append_migrated(struct migrated *migrated,
					      const struct vport_spec *spec, int64_t number)
{
	_cleanup_json_ json_t *json = spec_to_json(spec);
	_cleanup_free_ char *text = must_have(json_dumps(json, JSON_COMPACT));
	struct migrated_vport *new = must_have(calloc(1, sizeof(*new) + strlen(text) + 1));

	new->number = number;
	strcpy(new->name, spec->name);
	memcpy(new->uuid, spec->uuid, sizeof(new->uuid));
	device_key_set(&new->key, spec);
	memcpy(new->text, text, strlen(text));
	*list_push(NULL, migrated) = new;
	return new;
}

static void drop_migrated(struct migrated *migrated, size_t i)
{
	*list_push(NULL, &migrated->forgotten) = migrated->items[i]->number;
	migrated->unsaved = true;
	free(migrated->items[i]);
	memmove(migrated->items + i, migrated->items + i + 1,
		(--migrated->nr - i) * sizeof(struct migrated_vport *));
}

/* ---- The database ---------------------------------------------------------------------------- */

int migrated_read(struct migrated *migrated, struct db *db)
{
	_cleanup_cursor_ struct vport_cursor cursor = store_migrated_vports(db);

	*migrated = (struct migrated){.remote = migrated->remote};
	while (vport_cursor_next(&cursor))
		append_migrated(migrated, cursor.spec, vport_cursor_number(&cursor));
	return cursor.query.error;
}

void migrated_write(const struct migrated *migrated, struct db *db)
{
	list_for_each (number, &migrated->forgotten)
		store_remove_migrated(db, *number);
	for (size_t i = migrated->nr; i > 0 && migrated->items[i - 1]->unsaved; i--)
		store_put_migrated(db, migrated->items[i - 1]->number,
				   migrated->items[i - 1]->text);
}

void migrated_saved(struct migrated *migrated)
{
	for (size_t i = migrated->nr; i > 0 && migrated->items[i - 1]->unsaved; i--)
		migrated->items[i - 1]->unsaved = false;
	migrated->forgotten.nr = 0;
	migrated->unsaved = false;
}

void migrated_free(struct migrated *migrated)
{
	while (migrated->nr)
		free(migrated->items[--migrated->nr]);
	free(migrated->items);
	free(migrated->forgotten.items);
	*migrated = (struct migrated){};
}

/* ---- Changes --------------------------------------------------------------------------------- */

void migrated_back(struct migrated *migrated, const struct vport_spec *spec)
{
	struct device_key key;

	device_key_set(&key, spec);
	for (size_t i = migrated->nr; i-- > 0;)
		if (strcmp(migrated->items[i]->name, spec->name) == 0 &&
		    device_key_covers(&key, &migrated->items[i]->key))
			drop_migrated(migrated, i);
}

/* Forgets the oldest vports beyond the limit, but none that another host still has. */
static void forget_oldest(struct migrated *migrated)
{
	for (size_t i = 0; i + 1 < migrated->nr && migrated->nr > DFW_MAX_VPORTS;) {
		const struct migrated_vport *one = migrated->items[i];

		if (migrated->remote && remote_vports_find(migrated->remote, one->uuid)) {
			i++;
			continue;
		}
		log_notice("vport %s: has left this host long ago, and no other host has it: it is "
			   "forgotten",
			   one->name);
		drop_migrated(migrated, i);
	}
}

void migrated_add(struct migrated *migrated, const struct vport_spec *spec)
{
	const int64_t last = migrated->nr ? migrated->items[migrated->nr - 1]->number : 0;
	struct migrated_vport *new;

	migrated_back(migrated, spec);
	new = append_migrated(migrated, spec, last + 1);
	new->unsaved = migrated->unsaved = true;
	forget_oldest(migrated);
}

bool migrated_forget(struct migrated *migrated, const char *name, const struct vport_spec *spec)
{
	const size_t nr = migrated->nr;
	struct device_key key = {};

	if (spec)
		device_key_set(&key, spec);
	for (size_t i = nr; i-- > 0;)
		if ((name && strcmp(migrated->items[i]->name, name) == 0) ||
		    device_keys_meet(&key, &migrated->items[i]->key))
			drop_migrated(migrated, i);
	return migrated->nr < nr;
}

void migrated_forget_followed(struct migrated *migrated, const char *follower)
{
	for (size_t i = migrated->nr; i-- > 0;) {
		_cleanup_json_ json_t *json = json_loads(migrated->items[i]->text, 0, NULL);

		if (streq(json_text(json_object_get(json, "tags"), FOLLOW_TAG), follower))
			drop_migrated(migrated, i);
	}
}

/* ---- Questions ------------------------------------------------------------------------------- */

const char *migrated_of_device(const struct migrated *migrated, const struct link_event *link)
{
	for (size_t i = migrated->nr; i-- > 0;)
		if (device_key_matches(&migrated->items[i]->key, link))
			return migrated->items[i]->text;
	return NULL;
}

const char *migrated_of_uuid(const struct migrated *migrated, const uint8_t uuid[16])
{
	for (size_t i = migrated->nr; i-- > 0;)
		if (memcmp(migrated->items[i]->uuid, uuid, 16) == 0)
			return migrated->items[i]->text;
	return NULL;
}

const struct device_key *migrated_key(const struct migrated *migrated, size_t i)
{
	return &migrated->items[i]->key;
}

const char *migrated_like(const struct migrated *migrated, size_t i, const struct vport_spec *spec)
{
	const struct migrated_vport *one = migrated->items[i];
	struct device_key key;

	device_key_set(&key, spec);
	if (memcmp(one->uuid, spec->uuid, 16) == 0 || device_keys_meet(&key, &one->key))
		return one->text;
	return NULL;
}
