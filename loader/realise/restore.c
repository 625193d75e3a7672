// SPDX-License-Identifier: GPL-2.0
/* At dfwd's start, takes over the active tables and vports from the pinned maps. Each vport has a
 * folder of pins in bpffs, and a slot, which is its index in the maps of maps. Those exist in two
 * copies (banks), of which one is active. */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "loader/realise/restore.h"
#include "common/base/file.h"
#include "loader/realise/hits.h"
#include "loader/hooks/attach.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/tables.h"
#include "loader/state/vports.h"
#include "libdfw/store/vports.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "loader/realise/realised.h"
#include "libdfw/pins/view.h"

int realised_read(struct realised *realised)
{
	int r = map_get(realised->object->active, ONLY_KEY, &realised->revision);

	if (r == 0 && realised->revision.bank >= DFW_BANKS)
		r = -EBADMSG;
	if (r < 0)
		return fail_errno(r, "cannot read which revision is active");
	r = decisions_last_serial(realised->object, &realised->serial, &realised->rulesets_end);
	if (r < 0)
		return fail_errno(r, "cannot read which previous rule sets are remembered");
	return 0;
}

/* The vports found in the kernel. They are read once, and then matched with those of state.db. */
struct found {
	json_t *slots; /* maps each vport's name to its slot */
	bool taken[DFW_MAX_VPORTS];
	bool pin_is_active[DFW_MAX_VPORTS]; /* the pin `config` names the active bank's map */
	struct dfw_vport_config configs[DFW_MAX_VPORTS];
	struct slot_devices devices;
	/* The rule ids of a rule set, cached since many vports share one. */
	struct rule_ids {
		uint32_t *ids; /* NULL: not read yet */
		uint32_t nr;
		uint64_t actions;
	} rulesets[DFW_MAX_RULESETS];
};

static void found_cleanup(struct found **found)
{
	if (!*found)
		return;
	for (size_t i = 0; i < DFW_MAX_RULESETS; i++)
		free((*found)->rulesets[i].ids);
	json_decref((*found)->slots);
	free(*found);
}
#define _cleanup_found_ _cleanup_(found_cleanup)

/* All rules that a config refers to, in the order of the `hits` map. */
static int read_found_rules(const struct object *object, struct found *found,
			    const struct dfw_vport_config *config,
			    struct dfw_rule_total_key **rules)
{
	_cleanup_free_ struct dfw_rule_total_key *read =
		calloc(config->hits_count + 1, sizeof(*read));

	if (!read)
		return -ENOMEM;
	for (uint32_t direction = 0; direction < DFW_DIRECTIONS && config->hits_count;
	     direction++) {
		uint32_t index = config->ruleset[direction];
		struct rule_ids *set;
		int r;

		if (index >= DFW_MAX_RULESETS)
			return -EBADMSG;
		set = &found->rulesets[index];
		if (set->ids)
			r = 0;
		else
			r = ruleset_rule_ids(object, index, &set->ids, &set->nr, &set->actions);
		if (r < 0)
			return r;
		if (set->nr > config->hits_count - config->hits_base[direction])
			return -EBADMSG;
		for (uint32_t i = 0; i < set->nr; i++)
			read[config->hits_base[direction] + i] = (struct dfw_rule_total_key){
				.rule = set->ids[i], .direction = direction};
	}
	*rules = TAKE_PTR(read);
	return 0;
}

/* Saves the rule hits of the previous revision, if dfwd died between activating the new one and
 * hits_fold(). The pin `hits` then still points to the old map. */
static int fold_left_over(struct realised *realised, struct found *found, struct vport *vport)
{
	_cleanup_close_ int pinned = vport_open_map(realised->object, vport, "hits");
	_cleanup_close_ int config_map = map_open_inner(
		realised->object->configs.fd, bank_index(vport->slot, !realised->revision.bank));
	_cleanup_free_ struct dfw_rule_total_key *rules = NULL;
	struct dfw_vport_config previous;
	uint32_t current = map_inner_id(realised->object->hits.fd,
					bank_index(vport->slot, realised->revision.bank));
	uint32_t other = map_inner_id(realised->object->hits.fd,
				      bank_index(vport->slot, !realised->revision.bank));
	int r;

	if (pinned < 0 || config_map < 0 || map_id(pinned) == current || map_id(pinned) != other)
		return 0;
	r = map_get(config_map, ONLY_KEY, &previous);
	if (r == 0)
		r = read_found_rules(realised->object, found, &previous, &rules);
	if (r < 0)
		return r;
	return hits_fold(realised->object, vport, pinned, rules, previous.hits_count);
}

static bool is_active(const struct realised *realised, const struct outer_map *outer, uint32_t slot,
		      int map)
{
	uint32_t id = map_id(map);

	return id && id == map_inner_id(outer->fd, bank_index(slot, realised->revision.bank));
}

static bool hits_pin_is_active(const struct realised *realised, const struct vport *vport)
{
	_cleanup_close_ int pinned = vport_open_map(realised->object, vport, "hits");

	return pinned >= 0 && is_active(realised, &realised->object->hits, vport->slot, pinned);
}

/* Only the kernel knows which learned addresses had to wait for the other hosts. */
static void restore_pending(struct vport *vport)
{
	const struct dfw_vport_config *config = &vport->config;
	struct vport_spec *spec = vport->spec;

	for (uint32_t i = 0; i < config->nr_addresses; i++) {
		if (!(config->address_flags[i] & DFW_ADDRESS_PENDING))
			continue;
		for (size_t k = 0; k < spec->nr_learned; k++)
			if (addr_listed(&spec->learned[k], 1, &config->addresses[i]))
				spec->pending |= 1U << k;
	}
}

static int restore_vport(struct realised *realised, struct found *found, struct vport *vport)
{
	int r = read_found_rules(realised->object, found, &vport->config, &vport->rules);

	if (r < 0)
		return fail_errno(r, "vport %s: cannot read its rules", vport->spec->name);
	restore_pending(vport);
	for (int i = 0; i < DFW_DIRECTIONS && vport->config.hits_count; i++)
		vport->actions[i] = found->rulesets[vport->config.ruleset[i]].actions;
	if (found->pin_is_active[vport->slot] &&
	    (!vport->installed || hits_pin_is_active(realised, vport)))
		return 0;
	r = fold_left_over(realised, found, vport);
	if (r < 0)
		log_warning("vport %s: the hits of its previous rules are lost", vport->spec->name);
	return vport_pin_bank(realised->object, vport, realised->revision.bank);
}

/* ---- The list of vports ---------------------------------------------------------------------- */

/* Returns 0 or -ENOMEM. */
static int note_config(struct found *found, uint32_t slot, const struct dfw_vport_config *config)
{
	char *name = found->configs[slot].name;

	found->configs[slot] = *config;
	found->taken[slot] = true;
	name[DFW_VPORT_NAME_LEN - 1] = '\0';
	if (json_object_set_new_nocheck(found->slots, name, json_integer(slot)) < 0)
		return -ENOMEM;
	return 0;
}

/* Adds the active config of the vport `name` to `found`. -ENOENT: the vport's maps are
 * incomplete. */
static int read_folder(const struct realised *realised, const char *name, struct found *found)
{
	struct dfw_vport_config config;
	char path[PATH_MAX];
	_cleanup_close_ int pinned =
		pin_open(pin_vport_path(realised->instance->name, name, "config", path));
	int r = pinned < 0 ? pinned : map_get(pinned, ONLY_KEY, &config);
	uint32_t slot;

	if (r < 0)
		return r;
	slot = config.slot;
	if (slot >= DFW_MAX_VPORTS)
		return -ESTALE;
	found->pin_is_active[slot] = is_active(realised, &realised->object->configs, slot, pinned);
	if (!found->pin_is_active[slot]) {
		_cleanup_close_ int active = map_open_inner(
			realised->object->configs.fd, bank_index(slot, realised->revision.bank));

		if (active < 0)
			r = active;
		else
			r = map_get(active, ONLY_KEY, &config);
	}
	/* The slot still has the maps of an earlier vport. */
	if (r == 0 && strncmp(config.name, name, sizeof(config.name)) != 0)
		return -ENOENT;
	if (r < 0)
		return r;
	return note_config(found, slot, &config);
}

/* Reads the vports that dfwd does not have yet. Finds the slots through the vports' folders: before
 * Linux 6.8, each lookup in a map of maps waits for a grace period. */
static int read_kernel_state(const struct realised *realised, struct found **found)
{
	_cleanup_found_ struct found *read = calloc(1, sizeof(*read));
	char path[PATH_MAX];
	_cleanup_folder_ DIR *dir = opendir(pin_path(realised->instance->name, "vports", path));
	const char *name;
	int r;

	if (!read)
		return fail_errno(-ENOMEM, "cannot read the vports in the kernel");
	read->slots = json_object();
	r = attach_read_devices(realised->vports->hooks, &read->devices);
	while (r == 0 && (name = pin_folder_next(dir))) {
		if (!vport_name_valid(name) || vports_find(realised->vports, name))
			continue;
		r = read_folder(realised, name, read);
		if (r == -ENOENT)
			r = 0;
		if (r < 0)
			fail_errno(r, "cannot read the config of vport %s", name);
	}
	if (r == 0)
		*found = TAKE_PTR(read);
	return r;
}

static const struct dfw_vport_config *find_config(const struct found *found, const char *name)
{
	const json_t *slot = json_object_get(found->slots, name);

	if (!slot)
		return NULL;
	return &found->configs[json_integer_value(slot)];
}

static int restore_existing(struct realised *realised, struct found *found,
			    struct vport_spec **spec, const struct dfw_vport_config *config,
			    struct vport **vport)
{
	int r;

	/* Take the outcome of a migration from the kernel, since state.db is written later and may
	 * be out of date. */
	(*spec)->epoch = config->epoch;
	(*spec)->arriving &= (config->flags & DFW_VPORT_HELD) != 0;
	(*spec)->released &= (*spec)->arriving;
	(*spec)->host.confirm_until_s = (*spec)->host.confirmed ? 0 : config->confirm_until_s;
	if (spec_is_host(*spec))
		memcpy((*spec)->host.mac, config->macs[0].bytes, sizeof((*spec)->host.mac));
	r = vport_open_pins(realised->object, spec, config, vport);
	if (r == 0)
		r = restore_vport(realised, found, *vport);
	if (r == 0)
		r = attach_find(realised->vports->hooks, &found->devices, *vport);
	if (r == 0 && !vport_has_device(*vport))
		(*vport)->device_lost_ns = monotonic_ns();
	/* The vport is blocked for a migration. Check again whether packets may have passed before
	 * it was attached, since the restart has lost that information. */
	if (r == 0 && (*vport)->ifindex && (*vport)->config.flags & DFW_VPORT_HELD) {
		(*vport)->late = attach_is_late((*vport)->ifindex);
		(*vport)->seen_ns = monotonic_ns();
	}
	return r;
}

/* Takes ownership of `stored`. */
static int restore_one(struct realised *realised, struct vport_spec *stored, struct found *found)
{
	_cleanup_spec_ struct vport_spec *spec = stored;
	_cleanup_vport_ struct vport *vport = NULL;
	const bool was_arriving = spec->arriving;
	const struct dfw_vport_config *config;
	uint32_t slot = 0;
	int r = vports_conflict(realised->vports, spec, NULL);

	if (r < 0)
		return r;
	config = realised->object->joins ? NULL : find_config(found, spec->name);
	if (config) {
		r = restore_existing(realised, found, &spec, config, &vport);
	} else {
		const struct vport *previous =
			previous_find(realised->vports->previous, spec->name);

		while (slot < DFW_MAX_VPORTS &&
		       (found->taken[slot] || realised->vports->slots[slot]))
			slot++;
		if (previous)
			slot = previous->slot;
		if (slot == DFW_MAX_VPORTS)
			return fail_errno(-ENOSPC, "vport %s: no slot is free", spec->name);
		/* The epoch orders the successive owners of a vport. Restart it at 1, unless this
		 * is an upgrade and the previous datapath has the vport. Otherwise the vport was
		 * not active: its flows are lost, and another host may own it by now. */
		spec->epoch = previous ? previous->config.epoch : 1;
		r = vport_create(realised->object, &spec, slot, &default_profile, &vport);
		if (r == 0 && !previous)
			r = attach_adopts(vport);
	}
	if (r == 0)
		r = vport_set_listed(realised->object, vport, true);
	if (r == 0)
		r = vports_insert(realised->vports, vport);
	if (r < 0)
		return r;
	slot_set_put(&realised->vports->uneven, vport->slot, true);
	/* A migration has completed, but dfwd ended before it saved that. */
	if (was_arriving && !vport->spec->arriving)
		vports_touch(realised->vports, vport, true);
	TAKE_PTR(vport);
	return 0;
}

static int restore_all(struct realised *realised, struct found *found)
{
	_cleanup_cursor_ struct vport_cursor cursor = store_own_vports(realised->instance->db);

	while (vport_cursor_next(&cursor)) {
		const int r = restore_one(realised, TAKE_PTR(cursor.spec), found);

		if (r < 0)
			return r;
	}
	if (cursor.query.error < 0)
		return cursor.query.error;
	return vports_install(realised->object, realised->vports->list, realised->vports->nr);
}

/* Fails if the kernel has a vport that the database lacks, unless its addition or removal was
 * interrupted. */
static int check_all_stored(const struct vports *vports, const struct found *found)
{
	const struct instance *instance = vports->instance;
	const char *pins = vports->object->joins ? vports->previous->instance : instance->name;
	_cleanup_arena_ struct arena arena = {};
	_cleanup_dict_ struct string_set stored = {};
	struct string_list names, missing = {};
	const int r = store_vport_names(instance->db, &arena, &names);

	if (r < 0)
		return r;
	list_for_each (name, &names)
		string_set_add(&stored, *name);
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++) {
		const char *name = found->configs[slot].name;

		if (found->taken[slot] && !dict_has(&stored, name) && vport_is_listed(pins, name))
			*list_push(&arena, &missing) = name;
	}
	if (!missing.nr)
		return 0;
	return fail(-ESTALE,
		    "%s/" STATE_DB_FILE " lacks %zu of the vports that the kernel enforces: %s is "
		    "one. They stay enforced. Restore the file, or end enforcement by "
		    "`dfwd -i %s --detach`",
		    instance->state_dir, missing.nr, missing.items[0], instance->name);
}

int vports_restore(struct realised *realised)
{
	_cleanup_found_ struct found *found = NULL;
	char path[PATH_MAX];
	int r = read_kernel_state(realised, &found);

	for (size_t n = 0;
	     r == 0 && realised->object->joins && n < realised->vports->previous->nr_vports; n++)
		r = note_config(found, realised->vports->previous->vports[n]->slot,
				&realised->vports->previous->vports[n]->config);
	if (r == 0)
		r = check_all_stored(realised->vports, found);
	if (r < 0)
		return r;
	r = restore_all(realised, found);
	if (r < 0)
		log_error("cannot restore the vports of %s",
			  state_dir_path(realised->instance, STATE_DB_FILE, path));
	return r;
}

static void remove_unknown(const struct vports *vports, const struct found *found,
			   const struct dfw_vport_config *config)
{
	_cleanup_spec_ struct vport_spec *spec = spec_new();
	struct vport *vport = calloc(1, sizeof(*vport));

	if (!spec || !vport || spec_set_name(spec, config->name) < 0) {
		free(vport);
		return;
	}
	log_notice("vport %s: dfwd had ended while it was added or removed; it is removed",
		   config->name);
	*vport = (struct vport){.slot = config->slot, .spec = TAKE_PTR(spec), .state = -1};
	attach_find(vports->hooks, &found->devices, vport);
	/* A device with a filter in only one direction does not count as attached. Remove that
	 * filter, too. */
	if (!vport->ifindex)
		vport->ifindex = found->devices.ifindex[vport->slot];
	vport_remove(vports, vport);
}

void vports_remove_unknown(struct realised *realised)
{
	const char *instance = realised->instance->name, *name;
	_cleanup_found_ struct found *found = NULL;
	_cleanup_folder_ DIR *dir = NULL;
	char path[PATH_MAX];

	if (read_kernel_state(realised, &found) < 0)
		return;
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++)
		if (found->taken[slot] && !vports_find(realised->vports, found->configs[slot].name))
			remove_unknown(realised->vports, found, &found->configs[slot]);
	/* The other folders are those of incomplete vports. */
	dir = opendir(pin_path(instance, "vports", path));
	while ((name = pin_folder_next(dir)))
		if (!vports_find(realised->vports, name))
			directory_remove(pin_vport_path(instance, name, NULL, path));
}
