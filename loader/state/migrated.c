// SPDX-License-Identifier: GPL-2.0
/* Remembers the vports that have migrated away, so that a VM that starts here again is filtered. */
#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "migrated.h"
#include "guest_devices.h"
#include "json.h"
#include "log.h"
#include "util.h"

#define MIGRATED_FOLDER "migrated"

struct migrated_vport {
	unsigned long long number; /* the name of its file; a newer vport has a higher one */
	char name[DFW_VPORT_NAME_LEN];
	uint8_t uuid[16];
	struct device_key key;
	bool unsaved;
	char text[];
};

static const char *migrated_path(const struct migrated *migrated, unsigned long long number,
				 char *path)
{
	char file[64];

	snprintf(file, sizeof(file), MIGRATED_FOLDER "/%llu", number);
	return state_dir_path(migrated->instance, file, path);
}

/* Returns the new end of the list. NULL: no memory. */
static struct migrated_vport *append_migrated(struct migrated *migrated,
					      const struct vport_spec *spec,
					      unsigned long long number)
{
	_cleanup_json_ json_t *json = spec_to_json(spec);
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT);
	struct migrated_vport *new;

	if (!text || ARRAY_GROW(&migrated->list, migrated->nr, &migrated->capacity, 16) < 0)
		return NULL;
	new = calloc(1, sizeof(*new) + strlen(text) + 1);
	if (!new)
		return NULL;
	new->number = number;
	strcpy(new->name, spec->name);
	memcpy(new->uuid, spec->uuid, sizeof(new->uuid));
	device_key_set(&new->key, spec);
	memcpy(new->text, text, strlen(text));
	return migrated->list[migrated->nr++] = new;
}

static void drop_migrated(struct migrated *migrated, size_t i)
{
	char path[PATH_MAX];

	if (unlink(migrated_path(migrated, migrated->list[i]->number, path)) < 0 && errno != ENOENT)
		log_errno(-errno, "cannot remove %s", path);
	free(migrated->list[i]);
	memmove(migrated->list + i, migrated->list + i + 1,
		(--migrated->nr - i) * sizeof(struct migrated_vport *));
}

/* ---- The files ------------------------------------------------------------------------------- */

/* Returns 0 or -ENOMEM. */
static int read_migrated_file(struct migrated *migrated, const char *file)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	_cleanup_json_ json_t *json = NULL;
	char path[PATH_MAX], *end;
	const unsigned long long number = strtoull(file, &end, 10);
	int r;

	if (*end)
		return 0;
	json = json_load_file(migrated_path(migrated, number, path), 0, NULL);
	r = json ? spec_from_json(json, &spec) : -EBADMSG;
	if (r == 0) {
		if (!append_migrated(migrated, spec, number))
			return -ENOMEM;
		return 0;
	}
	log_error("%s is damaged, so a VM that has left this host needs a hook or a guard here",
		  path);
	if (r == -ENOMEM)
		return r;
	return 0;
}

static int by_departure(const void *a, const void *b)
{
	const struct migrated_vport *left = *(struct migrated_vport *const *)a;
	const struct migrated_vport *right = *(struct migrated_vport *const *)b;

	return COMPARE(left->number, right->number);
}

int migrated_read(struct migrated *migrated, const struct instance *instance)
{
	char path[PATH_MAX];
	DIR *folder = opendir(state_dir_path(instance, MIGRATED_FOLDER, path));
	const struct dirent *entry;
	int r = 0;

	*migrated = (struct migrated){.instance = instance};
	if (!folder) {
		if (errno != ENOENT)
			return fail_errno(-errno, "cannot read %s", path);
		return 0;
	}
	while (r == 0 && (entry = readdir(folder)))
		r = read_migrated_file(migrated, entry->d_name);
	closedir(folder);
	if (migrated->nr)
		qsort(migrated->list, migrated->nr, sizeof(struct migrated_vport *), by_departure);
	if (r < 0)
		return fail_errno(r, "cannot read %s", path);
	return 0;
}

void migrated_save(struct migrated *migrated)
{
	char path[PATH_MAX];
	int r;

	if (!migrated->unsaved)
		return;
	r = directory_make(state_dir_path(migrated->instance, MIGRATED_FOLDER, path), 0700);
	for (size_t i = 0; i < migrated->nr && r == 0; i++) {
		struct migrated_vport *one = migrated->list[i];

		if (one->unsaved)
			r = file_replace(migrated_path(migrated, one->number, path), one->text,
					 strlen(one->text));
		one->unsaved = r < 0;
	}
	migrated->unsaved = r < 0;
}

void migrated_free(struct migrated *migrated)
{
	while (migrated->nr)
		free(migrated->list[--migrated->nr]);
	free(migrated->list);
	*migrated = (struct migrated){};
}

/* ---- Changes --------------------------------------------------------------------------------- */

void migrated_back(struct migrated *migrated, const struct vport_spec *spec)
{
	struct device_key key;

	device_key_set(&key, spec);
	for (size_t i = migrated->nr; i-- > 0;)
		if (strcmp(migrated->list[i]->name, spec->name) == 0 &&
		    device_key_covers(&key, &migrated->list[i]->key))
			drop_migrated(migrated, i);
}

int migrated_add(struct migrated *migrated, const struct vport_spec *spec)
{
	const unsigned long long last = migrated->nr ? migrated->list[migrated->nr - 1]->number : 0;
	struct migrated_vport *new;

	migrated_back(migrated, spec);
	new = append_migrated(migrated, spec, last + 1);
	if (!new)
		return fail_errno(-ENOMEM, "vport %s", spec->name);
	new->unsaved = migrated->unsaved = true;
	migrated_save(migrated);
	if (migrated->unsaved)
		log_error("vport %s: cannot record on disk that it has left; trying again",
			  spec->name);
	if (migrated->nr > DFW_MAX_VPORTS) {
		log_notice("vport %s: has left this host long ago, and is forgotten",
			   migrated->list[0]->name);
		drop_migrated(migrated, 0);
	}
	return 0;
}

bool migrated_forget(struct migrated *migrated, const char *name, const struct vport_spec *spec)
{
	const size_t nr = migrated->nr;
	struct device_key key = {};

	if (spec)
		device_key_set(&key, spec);
	for (size_t i = nr; i-- > 0;)
		if ((name && strcmp(migrated->list[i]->name, name) == 0) ||
		    device_keys_meet(&key, &migrated->list[i]->key))
			drop_migrated(migrated, i);
	return migrated->nr < nr;
}

/* ---- Questions ------------------------------------------------------------------------------- */

const char *migrated_of_device(const struct migrated *migrated, const struct link_event *link)
{
	for (size_t i = migrated->nr; i-- > 0;)
		if (device_key_matches(&migrated->list[i]->key, link))
			return migrated->list[i]->text;
	return NULL;
}

const char *migrated_of_uuid(const struct migrated *migrated, const uint8_t uuid[16])
{
	for (size_t i = migrated->nr; i-- > 0;)
		if (memcmp(migrated->list[i]->uuid, uuid, 16) == 0)
			return migrated->list[i]->text;
	return NULL;
}

const struct device_key *migrated_key(const struct migrated *migrated, size_t i)
{
	return &migrated->list[i]->key;
}

const char *migrated_like(const struct migrated *migrated, size_t i, const struct vport_spec *spec)
{
	const struct migrated_vport *one = migrated->list[i];
	struct device_key key;

	device_key_set(&key, spec);
	if (memcmp(one->uuid, spec->uuid, 16) == 0 || device_keys_meet(&key, &one->key))
		return one->text;
	return NULL;
}
