// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "api/pins/view_pins.h"
#include "file.h"
#include "json.h"
#include "loader/kernel/attach.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/vport_maps.h"
#include "log.h"
#include "vports.h"
#include "rule_history.h"
#include "api/pins/view.h"
#include "api/pins/view_device.h"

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

/* ---- The vports after a change --------------------------------------------------------------- */

const struct dfw_profile default_profile = {
#define PROFILE_FLAG(symbol, name, on, help) ((on) ? DFW_PROFILE_##symbol : 0) |
	.flags = DFW_PROFILE_FLAGS(PROFILE_FLAG) 0,
#undef PROFILE_FLAG
	.max_flows = DFW_DEFAULT_MAX_FLOWS,
	.max_half_open = DFW_DEFAULT_MAX_HALF_OPEN,
	.flow_table = DFW_DEFAULT_FLOW_TABLE,
	.reject_per_second = DFW_DEFAULT_REJECT_PER_SECOND,
	.max_fragments = DFW_DEFAULT_MAX_FRAGMENTS,
	.max_learned = DFW_DEFAULT_MAX_LEARNED,
	.learned_seconds = DFW_DEFAULT_LEARNED_SECONDS,
	.resync_seconds = DFW_DEFAULT_RESYNC_SECONDS,
	.timeouts_ns =
		{
#define STATE_TIMEOUT(symbol, name, seconds) [DFW_FLOW_##symbol] = (seconds) * 1000000000ULL,
			DFW_FLOW_STATES_LIST(STATE_TIMEOUT)
#undef STATE_TIMEOUT
		},
};

void wanted_free(struct wanted *wanted)
{
	for (size_t i = 0; i < wanted->nr; i++)
		spec_free(wanted->list[i].next);
	free(wanted->list);
}

int wanted_list(const struct vports *vports, size_t more, struct wanted *wanted)
{
	*wanted = (struct wanted){.list = calloc(vports->nr + more + 1, sizeof(*wanted->list))};
	if (!wanted->list)
		return fail_errno(-ENOMEM, "cannot list the vports");
	for (size_t i = 0; i < vports->nr; i++)
		wanted->list[wanted->nr++] = (struct wanted_vport){.vport = vports->list[i],
								   .spec = vports->list[i]->spec};
	return 0;
}

static int compare_wanted(const void *a, const void *b)
{
	const struct wanted_vport *left = a, *right = b;

	return strcmp(left->spec->name, right->spec->name);
}

void wanted_sort(struct wanted *wanted)
{
	qsort(wanted->list, wanted->nr, sizeof(*wanted->list), compare_wanted);
}

struct wanted_vport *wanted_find(const struct wanted *wanted, const struct vport_spec *spec)
{
	return bsearch(&(struct wanted_vport){.spec = spec}, wanted->list, wanted->nr,
		       sizeof(*wanted->list), compare_wanted);
}

struct vport_spec *wanted_change(struct wanted_vport *wanted)
{
	if (!wanted->next)
		wanted->next = spec_copy(wanted->spec);
	if (wanted->next)
		wanted->spec = wanted->next;
	return wanted->next;
}

/* ---- vports.json ----------------------------------------------------------------------------- */

bool vports_were_saved(const struct instance *instance)
{
	char path[PATH_MAX];

	return access(state_dir_path(instance, VPORTS_SAVED_FILE, path), F_OK) == 0 ||
	       errno != ENOENT;
}

void vports_note_saved(const struct instance *instance)
{
	char path[PATH_MAX];
	int r;

	if (vports_were_saved(instance) ||
	    access(state_dir_path(instance, VPORTS_FILE, path), F_OK) < 0)
		return;
	r = file_replace(state_dir_path(instance, VPORTS_SAVED_FILE, path), "", 0);
	if (r < 0)
		log_errno(r, "cannot write %s", path);
}

int vports_prepare_file(const struct instance *instance, const struct wanted *wanted,
			struct prepared_file *prepared)
{
	_cleanup_json_ json_t *list = json_array();
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	size_t bytes = 0;
	int r;

	for (size_t i = 0; i < wanted->nr; i++)
		json_array_append_new(list, spec_to_json(wanted->list[i].spec));
	if (list && json_array_size(list) == wanted->nr)
		text = list_file_text("vports", list, &bytes);
	state_dir_path(instance, VPORTS_FILE, path);
	r = text ? file_prepare(path, text, bytes, prepared) : -ENOMEM;
	return r < 0 ? fail_errno(r, "cannot write %s", path) : 0;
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
	return entry && list_append_prepare(state_dir_path(vports->instance, VPORTS_FILE, path),
					    entry, append);
}

int vports_commit_append(struct vports *vports, const struct list_append *append)
{
	char path[PATH_MAX];
	int r = list_append_commit(append);

	vports->unsaved = r < 0;
	return r < 0 ? fail_errno(r, "cannot write %s",
				  state_dir_path(vports->instance, VPORTS_FILE, path))
		     : 0;
}

void vports_save(struct vports *vports)
{
	_cleanup_prepared_ struct prepared_file file = {};
	_cleanup_wanted_ struct wanted wanted = {};
	int r = wanted_list(vports, 0, &wanted)
			?: vports_prepare_file(vports->instance, &wanted, &file);

	if (r == 0)
		r = file_commit(&file);
	vports->unsaved = r < 0;
	for (size_t i = 0; i < vports->nr && r == 0; i++)
		if (!vports->list[i]->listed)
			r = vport_set_listed(vports->object, vports->list[i], true);
	if (r < 0)
		log_errno(r, "the list of vports on disk differs from the vports in the kernel");
}

/* ---- Switches -------------------------------------------------------------------------------- */

#define ANSWER_NS 3000000000ULL /* time for dfwsyncd to name a new vport's owner */

/* Changes the active bank's config in place. The next revision inherits the switches
 * (install.c). */
int switches_write(const struct object *object, struct vport *vport,
		   const struct dfw_vport_config *next)
{
	_cleanup_close_ int map = vport_open_map(object, vport, "config");
	int r = map < 0 ? map : map_put(map, ONLY_KEY, next);

	if (r < 0)
		return fail_errno(r, "vport %s: cannot switch it", vport->spec->name);
	if (!(next->flags & DFW_VPORT_HELD)) {
		vport->held_ns = 0;
		vport->pulled = false;
	} else if (!(vport->config.flags & DFW_VPORT_HELD)) {
		vport->held_ns = monotonic_ns();
	}
	vport->config = *next;
	return 0;
}

int switches_set(const struct object *object, struct vport *vport, uint32_t on, uint32_t off)
{
	struct dfw_vport_config next = vport->config;

	next.flags = (next.flags | on) & ~off;
	return next.flags == vport->config.flags ? 0 : switches_write(object, vport, &next);
}

void switches_hold_new(const struct object *object, bool cluster_member, struct vport *vport)
{
	if (!cluster_member || vport->spec->arriving ||
	    switches_set(object, vport, DFW_VPORT_HELD, 0) < 0)
		return;
	vport->answer_ns = monotonic_ns() + ANSWER_NS;
}

int switches_share(const struct object *object, struct vport *vport)
{
	bool shares = vport->spec->share[0];

	return switches_set(object, vport, shares ? DFW_VPORT_SHARED : 0,
			    shares ? 0 : DFW_VPORT_SHARED);
}
