// SPDX-License-Identifier: GPL-2.0
#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "departed.h"
#include "guest_devices.h"
#include "json.h"
#include "log.h"

#define DEPARTED_FOLDER "departed"

struct departed_vport {
	unsigned long long number; /* the name of its file; a newer vport has a higher one */
	char name[DFW_VPORT_NAME_LEN];
	uint8_t uuid[16];
	struct device_key key;
	bool unsaved;
	char text[];
};

static const char *departed_path(const struct departed *departed, unsigned long long number,
				 char *path)
{
	char file[64];

	snprintf(file, sizeof(file), DEPARTED_FOLDER "/%llu", number);
	return state_dir_path(departed->instance, file, path);
}

/* Returns the new end of the list. NULL: no memory. */
static struct departed_vport *append_departed(struct departed *departed,
					      const struct vport_spec *spec,
					      unsigned long long number)
{
	_cleanup_json_ json_t *json = spec_to_json(spec);
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT);
	struct departed_vport *new;

	if (!text || ARRAY_GROW(&departed->list, departed->nr, &departed->capacity, 16) < 0)
		return NULL;
	new = calloc(1, sizeof(*new) + strlen(text) + 1);
	if (!new)
		return NULL;
	new->number = number;
	strcpy(new->name, spec->name);
	memcpy(new->uuid, spec->uuid, sizeof(new->uuid));
	device_key_set(&new->key, spec);
	memcpy(new->text, text, strlen(text));
	return departed->list[departed->nr++] = new;
}

static void drop_departed(struct departed *departed, size_t i)
{
	char path[PATH_MAX];

	if (unlink(departed_path(departed, departed->list[i]->number, path)) < 0 && errno != ENOENT)
		log_errno(-errno, "cannot remove %s", path);
	free(departed->list[i]);
	memmove(departed->list + i, departed->list + i + 1,
		(--departed->nr - i) * sizeof(struct departed_vport *));
}

/* ---- The files ------------------------------------------------------------------------------- */

/* Returns 0 or -ENOMEM. */
static int read_departed_file(struct departed *departed, const char *file)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	_cleanup_json_ json_t *json = NULL;
	char path[PATH_MAX], *end;
	const unsigned long long number = strtoull(file, &end, 10);
	int r;

	if (*end)
		return 0;
	json = json_load_file(departed_path(departed, number, path), 0, NULL);
	r = json ? spec_from_json(json, &spec) : -EBADMSG;
	if (r == 0)
		return append_departed(departed, spec, number) ? 0 : -ENOMEM;
	log_error("%s is damaged, so a VM that has left this host needs a hook or a guard here",
		  path);
	return r == -ENOMEM ? r : 0;
}

static int by_departure(const void *a, const void *b)
{
	const struct departed_vport *left = *(struct departed_vport *const *)a;
	const struct departed_vport *right = *(struct departed_vport *const *)b;

	return (left->number > right->number) - (left->number < right->number);
}

int departed_read(struct departed *departed, const struct instance *instance)
{
	char path[PATH_MAX];
	DIR *folder = opendir(state_dir_path(instance, DEPARTED_FOLDER, path));
	const struct dirent *entry;
	int r = 0;

	*departed = (struct departed){.instance = instance};
	if (!folder)
		return errno == ENOENT ? 0 : fail_errno(-errno, "cannot read %s", path);
	while (r == 0 && (entry = readdir(folder)))
		r = read_departed_file(departed, entry->d_name);
	closedir(folder);
	if (departed->nr)
		qsort(departed->list, departed->nr, sizeof(struct departed_vport *), by_departure);
	return r < 0 ? fail_errno(r, "cannot read %s", path) : 0;
}

void departed_save(struct departed *departed)
{
	char path[PATH_MAX];
	int r;

	if (!departed->unsaved)
		return;
	r = directory_make(state_dir_path(departed->instance, DEPARTED_FOLDER, path), 0700);
	for (size_t i = 0; i < departed->nr && r == 0; i++) {
		struct departed_vport *one = departed->list[i];

		if (one->unsaved)
			r = file_replace(departed_path(departed, one->number, path), one->text,
					 strlen(one->text));
		one->unsaved = r < 0;
	}
	departed->unsaved = r < 0;
}

void departed_free(struct departed *departed)
{
	while (departed->nr)
		free(departed->list[--departed->nr]);
	free(departed->list);
	*departed = (struct departed){};
}

/* ---- Changes --------------------------------------------------------------------------------- */

void departed_back(struct departed *departed, const struct vport_spec *spec)
{
	struct device_key key;

	device_key_set(&key, spec);
	for (size_t i = departed->nr; i-- > 0;)
		if (strcmp(departed->list[i]->name, spec->name) == 0 &&
		    device_key_covers(&key, &departed->list[i]->key))
			drop_departed(departed, i);
}

int departed_add(struct departed *departed, const struct vport_spec *spec)
{
	const unsigned long long last = departed->nr ? departed->list[departed->nr - 1]->number : 0;
	struct departed_vport *new;

	departed_back(departed, spec);
	new = append_departed(departed, spec, last + 1);
	if (!new)
		return fail_errno(-ENOMEM, "vport %s", spec->name);
	new->unsaved = departed->unsaved = true;
	departed_save(departed);
	if (departed->unsaved)
		log_error("vport %s: cannot record on disk that it has left; trying again",
			  spec->name);
	if (departed->nr > DFW_MAX_VPORTS) {
		log_notice("vport %s: has left this host long ago, and is forgotten",
			   departed->list[0]->name);
		drop_departed(departed, 0);
	}
	return 0;
}

bool departed_forget(struct departed *departed, const char *name, const struct vport_spec *spec)
{
	const size_t nr = departed->nr;
	struct device_key key = {};

	if (spec)
		device_key_set(&key, spec);
	for (size_t i = nr; i-- > 0;)
		if ((name && strcmp(departed->list[i]->name, name) == 0) ||
		    device_keys_meet(&key, &departed->list[i]->key))
			drop_departed(departed, i);
	return departed->nr < nr;
}

/* ---- Questions ------------------------------------------------------------------------------- */

const char *departed_of_device(const struct departed *departed, const struct link_event *link)
{
	for (size_t i = departed->nr; i-- > 0;)
		if (device_key_matches(&departed->list[i]->key, link))
			return departed->list[i]->text;
	return NULL;
}

const char *departed_of_uuid(const struct departed *departed, const uint8_t uuid[16])
{
	for (size_t i = departed->nr; i-- > 0;)
		if (memcmp(departed->list[i]->uuid, uuid, 16) == 0)
			return departed->list[i]->text;
	return NULL;
}

const struct device_key *departed_key(const struct departed *departed, size_t i)
{
	return &departed->list[i]->key;
}

const char *departed_like(const struct departed *departed, size_t i, const struct vport_spec *spec)
{
	const struct departed_vport *one = departed->list[i];
	struct device_key key;

	device_key_set(&key, spec);
	return memcmp(one->uuid, spec->uuid, 16) == 0 || device_keys_meet(&key, &one->key)
		       ? one->text
		       : NULL;
}
