// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "api/control/control.h"
#include "file.h"
#include "json.h"
#include "loader/kernel/attach.h"
#include "log.h"
#include "vports.h"
#include "rule_history.h"
#include "api/pins/view.h"
#include "api/pins/view_device.h"
#include "wanted.h"

/* ---- The list -------------------------------------------------------------------------------- */

static struct vport *next_vport(const struct vports *vports, struct vport_search *search)
{
	return vport_index_next(&vports->index, search) ? vports->slots[search->number] : NULL;
}

struct vport *vports_find(const struct vports *vports, const char *name)
{
	struct vport_search search = {.key = key_of_name(name)};
	struct vport *vport;

	while ((vport = next_vport(vports, &search)))
		if (strcmp(vport->spec->name, name) == 0)
			return vport;
	return NULL;
}

struct vport *vports_find_uuid(const struct vports *vports, const uint8_t uuid[16])
{
	for (size_t i = 0; i < vports->nr; i++)
		if (memcmp(vports->list[i]->spec->uuid, uuid, 16) == 0)
			return vports->list[i];
	return NULL;
}

struct vport *vports_find_device(const struct vports *vports, const char *device)
{
	struct vport_search search = {.key = key_of_name(device)};
	struct vport *vport;

	while ((vport = next_vport(vports, &search)))
		if (strcmp(vport->spec->dev, device) == 0)
			return vport;
	return NULL;
}

static bool has_other_tap(const struct vport *vport, uint32_t ifindex)
{
	char name[DEVICE_NAME_LEN];

	return vport->ifindex && vport->ifindex != ifindex && links_name(vport->ifindex, name);
}

/* The answer must not depend on the order in which the vports were added. */
static struct vport *first_by_name(struct vport *first, struct vport *vport)
{
	return first && strcmp(first->spec->name, vport->spec->name) < 0 ? first : vport;
}

struct vport *vports_find_owner(const struct vports *vports, const struct link_event *link)
{
	struct vport_search by_mac = {.key = key_of_mac(link->mac)};
	struct vport_search by_name = {.key = key_of_name(link->name)};
	struct vport *vport, *owner = NULL;

	while (link_shows_guest(link) && (vport = next_vport(vports, &by_mac)))
		if (spec_is_tap(vport->spec, link) && !has_other_tap(vport, link->ifindex))
			owner = first_by_name(owner, vport);
	if (owner)
		return owner;
	while ((vport = next_vport(vports, &by_name)))
		if (spec_is_named(vport->spec, link))
			owner = first_by_name(owner, vport);
	return owner;
}

struct vport *vports_find_ifindex(const struct vports *vports, uint32_t ifindex)
{
	struct vport_search search = {.key = key_of_ifindex(ifindex)};
	struct vport *vport;

	while ((vport = next_vport(vports, &search)))
		if (vport->ifindex == ifindex)
			return vport;
	return NULL;
}

struct view_device vport_examine(const struct vports *vports, struct device_probe *probe,
				 const struct vport *vport)
{
	struct link_event link;
	int r = vport->ifindex	       ? links_get(vport->ifindex, &link)
		: vport->attach_failed ? links_find(vport->spec->dev, &link)
				       : -ENODEV;

	if (r == -ENODEV)
		return (struct view_device){DEVICE_ABSENT, OPEN_NOT};
	if (r < 0)
		return (struct view_device){DEVICE_OPEN, OPEN_UNKNOWN};
	if (!probe->instance)
		device_probe_open(probe, vports->instance->name);
	return device_probe_link(probe, &link);
}

int vports_conflict(const struct vports *vports, const struct vport_spec *spec,
		    const struct vport *except)
{
	uint32_t keys[VPORT_KEYS];
	size_t nr = keys_of_spec(spec, keys);
	int r = 0;

	if (uplinks_find(vports->uplinks, spec->dev))
		return fail(-EEXIST, "dev: %s is an uplink", spec->dev);
	for (size_t i = 0; i < nr; i++) {
		struct vport_search search = {.key = keys[i]};
		const struct vport *vport;

		while (r == 0 && (vport = next_vport(vports, &search)))
			r = vport == except ? 0 : spec_conflict(spec, vport->spec);
	}
	return r;
}

bool vports_must_unlearn(const struct vports *vports, const struct vport_spec *spec)
{
	for (size_t i = 0; i < spec->nr_addresses; i++) {
		struct vport_search search = {.key = key_of_address(&spec->addresses[i])};
		const struct vport *vport;

		while ((vport = next_vport(vports, &search)))
			if (spec_must_unlearn(vport->spec, spec))
				return true;
	}
	return false;
}

int vports_check_capacity(const struct vports *vports, size_t nr_new)
{
	if (vports->nr + nr_new <= DFW_MAX_VPORTS)
		return 0;
	return fail(-ENOSPC,
		    "a host can have at most %d vports: this one has %zu, so %zu more "
		    "cannot be added",
		    DFW_MAX_VPORTS, vports->nr, nr_new);
}

int vports_free_slot(const struct vports *vports, uint32_t *slot)
{
	const int r = vports_check_capacity(vports, 1);

	*slot = 0;
	while (r == 0 && vports->slots[*slot])
		(*slot)++;
	return r;
}

void vports_reindex(struct vports *vports, const struct vport *vport)
{
	vport_index_set(&vports->index, vport->slot, vport->spec, vport->ifindex);
	vports->changes++;
}

/* Where the name belongs in the sorted list. */
static size_t index_of_vport(const struct vports *vports, const char *name)
{
	size_t low = 0, high = vports->nr;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (strcmp(vports->list[middle]->spec->name, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

int vports_insert(struct vports *vports, struct vport *vport)
{
	struct vport **list = realloc(vports->list, (vports->nr + 1) * sizeof(struct vport *));
	size_t index;

	if (!list)
		return fail_errno(-ENOMEM, "vport %s", vport->spec->name);
	vports->list = list;
	index = index_of_vport(vports, vport->spec->name);
	memmove(&list[index + 1], &list[index], (vports->nr - index) * sizeof(struct vport *));
	list[index] = vport;
	vports->nr++;
	vports->slots[vport->slot] = vport;
	vports_reindex(vports, vport);
	vports->news.vports = true;
	return 0;
}

void vports_take(struct vports *vports, struct vport *vport)
{
	size_t kept = 0;

	for (size_t i = 0; i < vports->nr; i++)
		if (vports->list[i] != vport)
			vports->list[kept++] = vports->list[i];
	vports->nr = kept;
	if (vports->slots[vport->slot] == vport) {
		vports->slots[vport->slot] = NULL;
		vport_index_remove(&vports->index, vport->slot);
		vports->changes++;
	}
	vports->news.vports = true;
}

void vport_remove(const struct vports *vports, struct vport *vport)
{
	if (vport->ifindex)
		detach_device(vports->hooks, vport);
	rule_history_take(vports->object, vport);
	vport_destroy(vports->object, vport->spec->name, vport->slot);
	vport_free(vport);
}

/* ---- vports.json ----------------------------------------------------------------------------- */

const char *vports_file(const struct instance *instance, char *path)
{
	snprintf(path, PATH_MAX, "%s/vports.json", instance->state_dir);
	return path;
}

static const char *saved_path(const struct instance *instance, char *path)
{
	snprintf(path, PATH_MAX, "%s/" VPORTS_SAVED_FILE, instance->state_dir);
	return path;
}

bool vports_were_saved(const struct instance *instance)
{
	char path[PATH_MAX];

	return access(saved_path(instance, path), F_OK) == 0 || errno != ENOENT;
}

void vports_note_saved(const struct instance *instance)
{
	char path[PATH_MAX];
	int r;

	if (vports_were_saved(instance) || access(vports_file(instance, path), F_OK) < 0)
		return;
	r = file_replace(saved_path(instance, path), "", 0);
	if (r < 0)
		log_errno(r, "cannot write %s", path);
}

static json_t *wanted_list_json(const struct wanted_vport *wanted, size_t nr)
{
	_cleanup_json_ json_t *list = json_array();

	for (size_t i = 0; i < nr; i++)
		if (json_array_append_new(list, spec_to_json(wanted[i].spec)) < 0)
			return NULL;
	return TAKE_PTR(list);
}

int vports_prepare_file(const struct instance *instance, const struct wanted_vport *wanted,
			size_t nr, struct prepared_file *prepared)
{
	_cleanup_json_ json_t *json = wanted_list_json(wanted, nr);
	size_t bytes = 0;
	_cleanup_free_ char *text = json ? list_file_text("vports", json, &bytes) : NULL;
	char path[PATH_MAX];
	int r = text ? file_prepare(vports_file(instance, path), text, bytes, prepared) : -ENOMEM;

	return r < 0 ? fail_errno(r, "cannot write %s", vports_file(instance, path)) : 0;
}

int vports_commit_file(struct vports *vports, struct prepared_file *prepared)
{
	int r = file_commit(prepared);

	vports->unsaved = r < 0;
	return r < 0 ? fail_errno(r, "cannot replace %s", prepared->path) : 0;
}

bool vports_prepare_append(const struct vports *vports, const struct vport_spec *spec,
			   struct list_append *append)
{
	_cleanup_json_ json_t *entry = spec_to_json(spec);
	char path[PATH_MAX];

	/* An outdated entry could conflict with the new one, and stop the next start. */
	if (vports->unsaved || vports->news.save_vports)
		return false;
	return entry && list_append_prepare(vports_file(vports->instance, path), entry, append);
}

int vports_commit_append(struct vports *vports, const struct list_append *append)
{
	char path[PATH_MAX];
	int r = list_append_commit(append);

	vports->unsaved = r < 0;
	return r < 0 ? fail_errno(r, "cannot write %s", vports_file(vports->instance, path)) : 0;
}

void vports_save(struct vports *vports)
{
	_cleanup_prepared_ struct prepared_file file = {};
	size_t nr, index;
	_cleanup_free_ struct wanted_vport *wanted =
		wanted_list(vports->list, vports->nr, NULL, NULL, &nr, &index);
	int r = wanted ? vports_prepare_file(vports->instance, wanted, nr, &file) : -ENOMEM;

	if (r == 0)
		r = file_commit(&file);
	vports->unsaved = r < 0;
	for (size_t i = 0; i < vports->nr && r == 0; i++)
		if (!vports->list[i]->listed)
			r = vport_set_listed(vports->object, vports->list[i], true);
	if (r < 0)
		log_errno(r, "the list of vports on disk differs from the vports in the kernel");
}
