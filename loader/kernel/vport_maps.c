// SPDX-License-Identifier: GPL-2.0
/* Creates, pins, configures and removes the BPF maps of one vport. The datapath finds them in maps
 * of maps (outer maps), under the vport's index, its slot.
 *
 * A vport's folder is the bpffs directory in which its maps and links are pinned. The vport's
 * profile determines the sizes of the maps. */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <bpf/bpf.h>

#include "common/base/file.h"
#include "loader/kernel/flow_copy.h"
#include "loader/kernel/flow_growth.h"
#include "loader/kernel/limit_map.h"
#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/outer_batch.h"
#include "loader/kernel/vport_maps.h"
#include "libdfw/pins/view_pins.h"

/* initial size of the map with the hits under earlier policies; a full one is replaced by a larger
 * one */
#define RULE_TOTALS 16
/* This subfolder marks a vport that is being added or removed, and so may be missing from
 * state.db. */
#define UNLISTED "unlisted"

/* The maps of a vport, by the names of their pins. */
struct part {
	const char *pin;
	size_t outer; /* offset of the outer map in struct object */
	bool banked;  /* double-buffered: its key is slot * DFW_BANKS + bank instead of the slot */
	uint32_t (*entries)(const struct dfw_profile *profile); /* NULL: the template's size */
};

static uint32_t flows_entries(const struct dfw_profile *profile)
{
	return dfw_flows_capacity(profile->max_flows, profile->max_half_open);
}

static uint32_t notes_entries(const struct dfw_profile *profile)
{
	return dfw_notes_capacity(profile->max_flows, profile->max_half_open);
}

static uint32_t queues_entries(const struct dfw_profile *profile)
{
	return dfw_queues_capacity(profile->max_flows, profile->max_half_open);
}

static uint32_t fragments_entries(const struct dfw_profile *profile)
{
	return MAX(profile->max_fragments, 1U);
}

#define PART(pin_name, outer_name) .pin = pin_name, .outer = offsetof(struct object, outer_name)

static const struct part parts[] = {
	{PART("config", configs), .banked = true},
	{PART("hits", hits), .banked = true},
	{PART("flows", flows), .entries = flows_entries},
	{PART("notes", notes), .entries = notes_entries},
	{PART("queues", queues), .entries = queues_entries},
	{PART("fragments", fragments), .entries = fragments_entries},
	{PART("limits", limits)},
	{PART("counters", counters)},
	{PART("state", states)},
};

/* The last serial number given to a vport's maps. It tells replaced maps from their successors. */
static uint32_t last_maps;

static const struct outer_map *part_outer(const struct object *object, const struct part *part)
{
	return (const struct outer_map *)((const char *)object + part->outer);
}

/* The key of a vport's map in the outer map. */
static uint32_t part_key(const struct part *part, uint32_t slot, uint32_t bank)
{
	if (part->banked)
		return bank_index(slot, bank);
	return slot;
}

static const struct part *find_part(const char *pin)
{
	const struct part *part = parts;

	while (strcmp(part->pin, pin) != 0)
		part++;
	return part;
}

static uint32_t part_entries(const struct part *part, const struct dfw_profile *profile)
{
	if (!part->entries)
		return 0;
	return part->entries(profile);
}

/* Makes an empty map of the profile's size. Returns its fd. */
static int part_make_map(const struct object *object, const struct part *part,
			 const struct dfw_profile *profile)
{
	return object_make_map(object, &part_outer(object, part)->inner, part->pin,
			       part_entries(part, profile));
}

static void size_queues(struct dfw_vport_state *state, const struct dfw_profile *profile)
{
	for (uint32_t kind = 0; kind < DFW_KINDS; kind++)
		state->queues[kind].size =
			dfw_queue_size(kind, profile->max_flows, profile->max_half_open);
}

void vport_free(struct vport *vport)
{
	if (!vport)
		return;
	spec_free(vport->spec);
	json_decref(vport->followed);
	free(vport->rules);
	cleanup_close(&vport->state);
	free(vport);
}

int vport_open_map(const struct object *object, const struct vport *vport, const char *pin)
{
	char path[PATH_MAX];

	return pin_open(pin_vport_path(object->instance, vport->spec->name, pin, path));
}

static int vport_make_hits(const struct object *object, const char *name, uint32_t hits_count)
{
	/* An array needs at least one element. A vport without rules never uses it. */
	return object_make_map(object, &object->hits.inner, name,
			       hits_count ? hits_parts() * hits_count : 1);
}

static int vport_make_config(const struct object *object, const struct dfw_vport_config *config)
{
	_cleanup_close_ int map =
		object_make_map(object, &object->configs.inner, "vport_config", 1);
	int r;

	if (map < 0)
		return map;
	r = map_put(map, ONLY_KEY, config);
	if (r < 0)
		return r;
	return TAKE_FD(map);
}

static int vport_make_state(const struct object *object, const struct dfw_profile *profile)
{
	_cleanup_close_ int map = part_make_map(object, find_part("state"), profile);
	struct dfw_vport_state state = {};
	int r;

	if (map < 0)
		return map;
	size_queues(&state, profile);
	r = map_put(map, ONLY_KEY, &state);
	if (r < 0)
		return r;
	return TAKE_FD(map);
}

/* ---- Creating a vport ------------------------------------------------------------------------ */

static const char *part_path(const char *folder, const char *pin, char *path)
{
	snprintf(path, PATH_MAX, "%.*s/%s", PATH_MAX / 2, folder, pin);
	return path;
}

/* Pins a new map, and closes it. */
static int pin_part(const char *folder, const char *pin, int made)
{
	_cleanup_close_ int map = made;
	char path[PATH_MAX];
	int r;

	part_path(folder, pin, path);
	r = map < 0 ? map : bpf_obj_pin(map, path);
	if (r < 0)
		return fail_errno(r, "cannot make the map %s", path);
	return 0;
}

int vport_make_map(const struct object *object, const char *pin,
		   const struct dfw_vport_config *config)
{
	const struct part *part = find_part(pin);

	if (part->outer == offsetof(struct object, configs))
		return vport_make_config(object, config);
	if (part->outer == offsetof(struct object, hits))
		return vport_make_hits(object, part->pin, config->hits_count);
	if (part->outer == offsetof(struct object, limits))
		return limit_map_make(object, config);
	if (part->outer == offsetof(struct object, states))
		return vport_make_state(object, &config->profile);
	return part_make_map(object, part, &config->profile);
}

static int make_parts(const struct object *object, const char *folder,
		      const struct dfw_vport_config *config, bool is_sized)
{
	struct dfw_vport_config sizes = *config;
	char path[PATH_MAX];
	int r = directory_remove(folder);

	if (!is_sized)
		sizes.profile.max_flows = sizes.profile.max_half_open = 0;
	if (r == 0 &&
	    (mkdir(folder, 0755) < 0 || mkdir(part_path(folder, UNLISTED, path), 0700) < 0))
		r = -errno;
	if (r < 0)
		return fail_errno(r, "%s", folder);
	for (size_t i = 0; i < ARRAY_SIZE(parts) && r == 0; i++) {
		const char *pin = parts[i].pin;

		r = pin_part(folder, pin,
			     vport_make_map(object, pin, parts[i].banked ? config : &sizes));
	}
	/* The datapath does not use this map. */
	if (r == 0)
		r = pin_part(
			folder, "rule_totals",
			object_make_map(object, &object->rule_totals, "rule_totals", RULE_TOTALS));
	return r;
}

struct dfw_vport_config vport_deny_config(const struct vport_spec *spec, uint32_t slot,
					  const struct dfw_profile *profile)
{
	struct dfw_vport_config config = {
		.slot = slot,
		.flags = (spec->arriving ? DFW_VPORT_HELD : 0) |
			 (spec->share[0] ? DFW_VPORT_SHARED : 0),
		.epoch = spec->epoch,
	};

	spec_take_profile(spec, profile, &config);
	memcpy(config.uuid, spec->uuid, sizeof(config.uuid));
	memcpy(config.name, spec->name, sizeof(config.name));
	return config;
}

/* Allocates a vport, which takes ownership of the spec. */
static struct vport *vport_new(struct vport_spec **spec, const struct dfw_vport_config *config)
{
	struct vport *new = must_have(malloc(sizeof(*new)));

	*new = (struct vport){.spec = TAKE_PTR(*spec),
			      .slot = config->slot,
			      .maps = ++last_maps,
			      .config = *config,
			      .state = -1};
	return new;
}

static int open_state(const struct object *object, struct vport *vport)
{
	cleanup_close(&vport->state);
	vport->state = vport_open_map(object, vport, "state");
	if (vport->state < 0)
		return fail_errno(vport->state, "vport %s", vport->spec->name);
	return 0;
}

static int make_vport_folder(const struct object *object, const struct vport *vport, bool is_sized)
{
	char path[PATH_MAX], unfinished[PATH_MAX + sizeof("%new")];
	int r = directory_remove(pin_vport_path(object->instance, vport->spec->name, NULL, path));

	if (r < 0)
		return fail_errno(r, "%s", path);
	/* While its maps are created, the folder has a name that no vport can have. */
	snprintf(unfinished, sizeof(unfinished), "%s%%new", path);
	r = make_parts(object, unfinished, &vport->config, is_sized);
	if (r == 0 && rename(unfinished, path) < 0)
		r = fail_errno(-errno, "cannot rename %s to %s", unfinished, path);
	if (r < 0)
		directory_remove(unfinished);
	return r;
}

static int create(const struct object *object, struct vport_spec **spec,
		  const struct dfw_vport_config *config, bool is_sized, struct vport **vport)
{
	_cleanup_vport_ struct vport *new = vport_new(spec, config);
	int r = 0;

	new->made_ns = monotonic_ns();
	r = make_vport_folder(object, new, is_sized);
	if (r == 0)
		r = open_state(object, new);
	if (r < 0) {
		*spec = TAKE_PTR(new->spec);
		return r;
	}
	*vport = TAKE_PTR(new);
	return 0;
}

int vport_create(const struct object *object, struct vport_spec **spec, uint32_t slot,
		 const struct dfw_profile *profile, struct vport **vport)
{
	const struct dfw_vport_config config = vport_deny_config(*spec, slot, profile);

	return create(object, spec, &config, false, vport);
}

int vport_create_with(const struct object *object, struct vport_spec **spec,
		      const struct dfw_vport_config *config, struct vport **vport)
{
	return create(object, spec, config, true, vport);
}

/* ---- The list on disk ------------------------------------------------------------------------ */

int vport_set_listed(const struct object *object, struct vport *vport, bool listed)
{
	char path[PATH_MAX];
	int r;

	pin_vport_path(object->instance, vport->spec->name, UNLISTED, path);
	if (listed)
		r = rmdir(path) < 0 && errno != ENOENT ? -errno : 0;
	else
		r = mkdir(path, 0700) < 0 && errno != EEXIST && errno != ENOENT ? -errno : 0;
	if (r < 0)
		return fail_errno(r, "%s", path);
	vport->listed = listed;
	return 0;
}

bool vport_is_listed(const char *instance, const char *name)
{
	char path[PATH_MAX];

	return access(pin_vport_path(instance, name, UNLISTED, path), F_OK) < 0;
}

/* ---- Installing the maps --------------------------------------------------------------------- */

static int install_parts(const struct object *object, const char *folder, uint32_t slot,
			 struct outer_batch *batch)
{
	char path[PATH_MAX];

	for (const struct part *part = parts; part < parts + ARRAY_SIZE(parts); part++)
		for (uint32_t bank = 0; bank < (part->banked ? DFW_BANKS : 1); bank++) {
			int r = outer_batch_add(batch, part_outer(object, part)->fd,
						part_key(part, slot, bank),
						pin_open(part_path(folder, part->pin, path)));

			if (r < 0)
				return fail_errno(r, "cannot install the map %s", path);
		}
	return 0;
}

int vports_install(const struct object *object, struct vport *const *vports, size_t nr)
{
	_cleanup_outer_batch_ struct outer_batch batch = {};
	char folder[PATH_MAX];
	int r = 0;

	for (size_t i = 0; i < nr && r == 0; i++) {
		pin_vport_path(object->instance, vports[i]->spec->name, NULL, folder);
		if (!vports[i]->installed)
			r = install_parts(object, folder, vports[i]->slot, &batch);
		vports[i]->installed = true;
	}
	if (r < 0)
		return r;
	r = outer_batch_put(&batch);
	if (r < 0)
		return fail_errno(r, "cannot install the maps of vports");
	return 0;
}

/* The three flow maps must be replaced together, and with them the state, which has the sizes and
 * counts of their queues. New ones are first pinned as NAME%next, in this order. Once the last of
 * those pins exists, the replacement is completed even after a crash. */
enum table_part { FLOWS, NOTES, QUEUES, STATE, TABLE_PARTS };
static const char *const table_pins[TABLE_PARTS] = {"flows", "notes", "queues", "state"};

static const char *next_path(const struct object *object, const struct vport *vport, size_t table,
			     char *path)
{
	char pin[32];

	snprintf(pin, sizeof(pin), "%s%%next", table_pins[table]);
	return pin_vport_path(object->instance, vport->spec->name, pin, path);
}

/* Queues the installation of the maps that are pinned as NAME%next, if they are complete. */
static int queue_next_tables(const struct object *object, struct vport *vport,
			     struct outer_batch *batch)
{
	char next[PATH_MAX];

	if (access(next_path(object, vport, STATE, next), F_OK) < 0)
		return 0;
	vport->maps = ++last_maps;
	vport->resizing = true;
	for (size_t i = 0; i < TABLE_PARTS; i++) {
		const int map = pin_open(next_path(object, vport, i, next));
		const int outer = part_outer(object, find_part(table_pins[i]))->fd;
		int r;

		if (map == -ENOENT)
			continue;
		r = outer_batch_add(batch, outer, vport->slot, map);
		if (r < 0)
			return fail_errno(r, "cannot install %s", next);
	}
	return 0;
}

int vport_resize_end(const struct object *object, struct vport *vport)
{
	char next[PATH_MAX], path[PATH_MAX];

	if (!vport->resizing)
		return 0;
	for (size_t i = 0; i < TABLE_PARTS; i++) {
		pin_vport_path(object->instance, vport->spec->name, table_pins[i], path);
		if (rename(next_path(object, vport, i, next), path) < 0 && errno != ENOENT)
			return fail_errno(-errno, "cannot install %s", next);
	}
	vport->resizing = false;
	return open_state(object, vport);
}

/* Completes a replacement that a crash or an error has interrupted. */
static int install_next_tables(const struct object *object, struct vport *vport)
{
	_cleanup_outer_batch_ struct outer_batch batch = {};
	int r = queue_next_tables(object, vport, &batch);

	if (r == 0)
		r = flow_growth_end(object, vport, &batch);
	if (r < 0)
		return r;
	r = outer_batch_put(&batch);
	if (r < 0)
		return fail_errno(r, "vport %s: cannot install its maps", vport->spec->name);
	return vport_resize_end(object, vport);
}

/* ---- Taking over ----------------------------------------------------------------------------- */

static int check_part(const struct object *object, const struct vport *vport,
		      const struct map_shape *shape, const char *pin)
{
	_cleanup_close_ int map = vport_open_map(object, vport, pin);
	char path[PATH_MAX];

	pin_vport_path(object->instance, vport->spec->name, pin, path);
	if (map == -ENOENT)
		return fail(-ESTALE,
			    "%s is missing: somebody removed it; enforcement continues as it is. "
			    "`dfwd -i %s --detach` ends it, so that you can start over",
			    path, object->instance);
	if (map < 0)
		return fail_errno(map, "%s", path);
	if (!map_has_shape(map, shape))
		return fail(-ESTALE,
			    "%s has another shape than this build's; enforcement continues as it "
			    "is. To start over, run `dfwctl -i %s shutdown --detach` with the "
			    "version that made it, or `dfwd -i %s --detach`",
			    path, object->instance, object->instance);
	return 0;
}

int vport_open_pins(const struct object *object, struct vport_spec **spec,
		    const struct dfw_vport_config *config, struct vport **vport)
{
	_cleanup_vport_ struct vport *new = vport_new(spec, config);
	int r = 0;

	for (size_t i = 0; i < ARRAY_SIZE(parts) && r == 0; i++)
		r = check_part(object, new, &part_outer(object, &parts[i])->inner, parts[i].pin);
	/* If the vport is not marked ready, dfwd may have crashed before it had installed all
	 * maps. */
	new->installed = config->flags & DFW_VPORT_READY;
	if (r == 0)
		r = check_part(object, new, &object->rule_totals, "rule_totals");
	if (r == 0)
		r = install_next_tables(object, new);
	if (r == 0)
		r = open_state(object, new);
	if (r == 0)
		*vport = TAKE_PTR(new);
	return r;
}

bool vports_fit(const struct object *object)
{
	char path[PATH_MAX];
	_cleanup_folder_ DIR *dir = opendir(pin_path(object->instance, "vports", path));
	const char *name;

	while ((name = pin_folder_next(dir)) && !vport_name_valid(name))
		continue;
	for (size_t i = 0; name && i < ARRAY_SIZE(parts); i++) {
		_cleanup_close_ int map =
			pin_open(pin_vport_path(object->instance, name, parts[i].pin, path));

		if (map >= 0 && !map_has_shape(map, &part_outer(object, &parts[i])->inner))
			return false;
	}
	return true;
}

/* ---- Removal --------------------------------------------------------------------------------- */

int vport_destroy(const struct object *object, const char *name, uint32_t slot)
{
	_cleanup_outer_batch_ struct outer_batch batch = {};
	char path[PATH_MAX];
	int r = 0, one;

	/* Each removal waits for a grace period. In a batch, all wait together. */
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
		int outer = part_outer(object, &parts[i])->fd;

		for (uint32_t bank = 0; bank < (parts[i].banked ? DFW_BANKS : 1); bank++) {
			one = outer_batch_remove(&batch, outer, part_key(&parts[i], slot, bank));
			if (r >= 0)
				r = one;
		}
	}
	one = outer_batch_put(&batch);
	if (r >= 0)
		r = one;
	for (uint32_t key = slot * DFW_DIRECTIONS; key < (slot + 1) * DFW_DIRECTIONS; key++) {
		if (r == 0)
			r = map_remove(object->would_drops, &key);
	}
	one = directory_remove(pin_vport_path(object->instance, name, NULL, path));
	if (r >= 0)
		r = one;
	if (r < 0)
		return fail_errno(r, "vport %s: cannot remove all of its maps", name);
	return 0;
}

/* ---- Changing -------------------------------------------------------------------------------- */

int vport_pin_map(const struct object *object, const struct vport *vport, const char *pin,
		  uint32_t bank)
{
	const struct part *part = find_part(pin);
	_cleanup_close_ int map =
		map_open_inner(part_outer(object, part)->fd, part_key(part, vport->slot, bank));
	char path[PATH_MAX];
	int r;

	pin_vport_path(object->instance, vport->spec->name, pin, path);
	r = map < 0 ? map : pin_replace(map, path);
	if (r < 0)
		return fail_errno(r, "%s", path);
	return 0;
}

int vport_pin_bank(const struct object *object, const struct vport *vport, uint32_t bank)
{
	int r = 0;

	for (size_t i = 0; i < ARRAY_SIZE(parts) && r == 0; i++)
		if (parts[i].banked)
			r = vport_pin_map(object, vport, parts[i].pin, bank);
	return r;
}

int vport_restore_pins(const struct object *object, const struct vport *vport, uint32_t bank)
{
	char path[PATH_MAX];
	int nr = 0;

	for (size_t i = 0; vport->installed && i <= ARRAY_SIZE(parts); i++) {
		const struct part *part = i < ARRAY_SIZE(parts) ? &parts[i] : NULL;
		_cleanup_close_ int map = -1;

		pin_vport_path(object->instance, vport->spec->name,
			       part ? part->pin : "rule_totals", path);
		if (access(path, F_OK) == 0)
			continue;
		/* rule_totals is in no outer map, so it was lost with its pin, and is created
		 * anew. */
		if (part)
			map = map_open_inner(part_outer(object, part)->fd,
					     part_key(part, vport->slot, bank));
		else
			map = object_make_map(object, &object->rule_totals, "rule_totals",
					      RULE_TOTALS);
		nr += pin_restore(map, path);
	}
	return nr;
}

/* Copies the flows into maps of the profile's sizes. -E2BIG: they do not fit. */
static int copy_flows(const int *old, const int *new, const struct dfw_profile *profile)
{
	const struct flow_maps from = {old[FLOWS], old[NOTES], old[QUEUES]};
	const struct flow_maps to = {new[FLOWS], new[NOTES], new[QUEUES]};
	struct dfw_vport_state state;
	int r = map_get(old[STATE], ONLY_KEY, &state);

	if (r < 0)
		return r;
	if (state.queues[DFW_KIND_LIVE].count > (int64_t)profile->max_flows)
		return -E2BIG;
	size_queues(&state, profile);
	r = flow_maps_copy(&from, &to, &state);
	if (r < 0)
		return r;
	return map_put(new[STATE], ONLY_KEY, &state);
}

static int resize_flows(const struct object *object, struct vport *vport,
			const struct dfw_profile *profile, struct outer_batch *batch)
{
	int old[] = {-1, -1, -1, -1}, new[] = {-1, -1, -1, -1}, r = 0;
	char path[PATH_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(table_pins) && r == 0; i++) {
		old[i] = vport_open_map(object, vport, table_pins[i]);
		if (old[i] < 0)
			new[i] = old[i];
		else
			new[i] = part_make_map(object, find_part(table_pins[i]), profile);
		r = new[i] < 0 ? new[i] : 0;
	}
	if (r == 0)
		r = copy_flows(old, new, profile);
	for (size_t i = 0; i < ARRAY_SIZE(table_pins); i++) {
		if (r == 0)
			r = pin_replace(new[i], next_path(object, vport, i, path));
		cleanup_close(&old[i]);
		cleanup_close(&new[i]);
	}
	if (r < 0)
		return r;
	return queue_next_tables(object, vport, batch);
}

/* Fragments are not copied: they live for seconds, and their map evicts the oldest anyway. */
static int resize_fragments(const struct object *object, struct vport *vport,
			    const struct dfw_profile *profile)
{
	_cleanup_close_ int map = part_make_map(object, find_part("fragments"), profile);
	char path[PATH_MAX];
	int r;

	if (map < 0)
		return map;
	r = map_put(object->fragments.fd, &vport->slot, &map);
	if (r < 0)
		return r;
	vport->maps = ++last_maps;
	return pin_replace(map,
			   pin_vport_path(object->instance, vport->spec->name, "fragments", path));
}

enum map_size {
	MAP_SIZE_FITS,
	MAP_SIZE_RESIZABLE, /* it differs from the profile's, and can be changed now */
	MAP_SIZE_IN_USE,    /* it differs, but packets are using the map */
	MAP_SIZE_OUTGROWN,  /* likewise, but it is the map `flows` and too small, so it can grow */
};

/* Compares the map's size with the profile. Returns an enum map_size, or a negative errno. */
static int check_size(const struct object *object, const struct vport *vport, const char *pin,
		      const struct dfw_profile *profile)
{
	_cleanup_close_ int map = vport_open_map(object, vport, pin);
	const uint32_t wanted = part_entries(find_part(pin), profile);
	struct bpf_map_info info;
	int r = map < 0 ? map : map_info(map, &info);

	if (r < 0)
		return fail_errno(r, "vport %s: %s", vport->spec->name, pin);
	if (info.max_entries == wanted)
		return MAP_SIZE_FITS;
	if (!vport_has_device(vport) || !(vport->config.flags & DFW_VPORT_READY))
		return MAP_SIZE_RESIZABLE;
	if (streq(pin, "flows") && info.max_entries < wanted)
		return MAP_SIZE_OUTGROWN;
	log_notice(
		"vport %s: its %s map keeps its %u entries (the profile says %u) while the device "
		"is there: flows that change while they are copied would be lost",
		vport->spec->name, pin, info.max_entries, wanted);
	return MAP_SIZE_IN_USE;
}

/* Compares the three flow maps with the profile. The results are those of check_size(). */
static int check_flow_sizes(const struct object *object, const struct vport *vport,
			    const struct dfw_profile *profile)
{
	int r = MAP_SIZE_FITS;

	for (size_t i = FLOWS; i <= QUEUES && r == MAP_SIZE_FITS; i++)
		r = check_size(object, vport, table_pins[i], profile);
	return r;
}

int vport_resize(const struct object *object, struct vport *vport,
		 const struct dfw_profile *profile, struct outer_batch *batch)
{
	int flows, fragments, r;

	if (vport->sized && memcmp(profile, &vport->config.profile, sizeof(*profile)) == 0)
		return 0;
	vport->sized = false;
	r = install_next_tables(object, vport);
	if (r < 0)
		return r;
	flows = check_flow_sizes(object, vport, profile);
	if (flows < 0)
		return flows;
	fragments = check_size(object, vport, "fragments", profile);
	if (fragments < 0)
		return fragments;
	if (fragments == MAP_SIZE_RESIZABLE)
		r = resize_fragments(object, vport, profile);
	if (r == 0 && flows == MAP_SIZE_RESIZABLE)
		r = resize_flows(object, vport, profile, batch);
	if (r == 0 && flows == MAP_SIZE_OUTGROWN) {
		vport->maps = ++last_maps;
		r = flow_growth_begin(object, vport, flows_entries(profile), batch);
	}
	if (r == -E2BIG)
		log_notice("vport %s: its flows map keeps its size: more flows than the profile "
			   "allows are in use",
			   vport->spec->name);
	else if (r < 0)
		return fail_errno(r, "vport %s: cannot resize its maps", vport->spec->name);
	vport->sized = flows == MAP_SIZE_FITS && fragments == MAP_SIZE_FITS;
	return 0;
}
