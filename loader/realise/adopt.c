// SPDX-License-Identifier: GPL-2.0
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "adopt.h"
#include "file.h"
#include "hits.h"
#include "json.h"
#include "loader/kernel/attach.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/tables.h"
#include "loader/state/ports.h"
#include "loader/state/state_file.h"
#include "loader/state/wanted.h"
#include "log.h"
#include "realised.h"
#include "view.h"

int realised_read(struct realised *realised)
{
	const uint32_t zero = 0;
	int r = map_get(realised->object->active, &zero, &realised->revision);

	if (r == 0 && realised->revision.bank >= DFW_BANKS)
		r = -EBADMSG;
	if (r < 0)
		return fail_errno(r, "cannot read which revision is in force");
	r = decisions_last_serial(realised->object, &realised->serial);
	return r < 0 ? fail_errno(r, "cannot read which former rule sets are remembered") : 0;
}

/* The vports that the kernel has, read once for all entries of the list. */
struct found {
	json_t *slots; /* by the vports' names */
	bool taken[DFW_MAX_PORTS];
	bool pin_is_active[DFW_MAX_PORTS]; /* the pin `config` names the active bank's map */
	struct dfw_port_config configs[DFW_MAX_PORTS];
	struct slot_devices devices;
	/* Many vports share a rule set. */
	struct rule_ids {
		uint32_t *ids; /* NULL: not read yet */
		uint32_t nr;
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
			    const struct dfw_port_config *config, struct dfw_rule_total_key **rules)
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
		r = set->ids ? 0 : ruleset_rule_ids(object, index, &set->ids, &set->nr);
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

/* The pin `hits` still names the former bank's map when a daemon died between the flip and
 * hits_fold. */
static int fold_left_over(struct realised *realised, struct found *found, struct port *port)
{
	_cleanup_close_ int pinned = port_open_map(realised->object, port, "hits");
	_cleanup_close_ int config_map = map_open_inner(
		realised->object->configs.fd, bank_index(port->slot, !realised->revision.bank));
	_cleanup_free_ struct dfw_rule_total_key *rules = NULL;
	struct dfw_port_config former;
	const uint32_t zero = 0;
	uint32_t in_force = map_inner_id(realised->object->hits.fd,
					 bank_index(port->slot, realised->revision.bank));
	uint32_t other = map_inner_id(realised->object->hits.fd,
				      bank_index(port->slot, !realised->revision.bank));
	int r;

	if (pinned < 0 || config_map < 0 || map_id(pinned) == in_force || map_id(pinned) != other)
		return 0;
	r = map_get(config_map, &zero, &former);
	if (r == 0)
		r = read_found_rules(realised->object, found, &former, &rules);
	return r < 0 ? r : hits_fold(realised->object, port, pinned, rules, former.hits_count);
}

static bool is_active(const struct realised *realised, const struct outer_map *outer, uint32_t slot,
		      int map)
{
	uint32_t id = map_id(map);

	return id && id == map_inner_id(outer->fd, bank_index(slot, realised->revision.bank));
}

static bool hits_pin_is_active(const struct realised *realised, const struct port *port)
{
	_cleanup_close_ int pinned = port_open_map(realised->object, port, "hits");

	return pinned >= 0 && is_active(realised, &realised->object->hits, port->slot, pinned);
}

static int adopt_port(struct realised *realised, struct found *found, struct port *port)
{
	int r = read_found_rules(realised->object, found, &port->config, &port->rules);

	if (r < 0)
		return fail_errno(r, "vport %s: cannot read its rules", port->spec->name);
	if (found->pin_is_active[port->slot] &&
	    (!port->installed || hits_pin_is_active(realised, port)))
		return 0;
	r = fold_left_over(realised, found, port);
	if (r < 0)
		log_warning("vport %s: the hits of its former rules are lost", port->spec->name);
	return port_pin_bank(realised->object, port, realised->revision.bank);
}

/* ---- The list of vports ---------------------------------------------------------------------- */

/* Returns 0 or -ENOMEM. */
static int note_config(struct found *found, uint32_t slot, const struct dfw_port_config *config)
{
	char *name = found->configs[slot].name;

	found->configs[slot] = *config;
	found->taken[slot] = true;
	name[DFW_PORT_NAME_LEN - 1] = '\0';
	return json_object_set_new_nocheck(found->slots, name, json_integer(slot)) < 0 ? -ENOMEM
										       : 0;
}

/* Notes the active config of the folder's slot. -ENOENT: the vport is incomplete. */
static int read_folder(const struct realised *realised, const char *name, struct found *found)
{
	struct dfw_port_config config;
	const uint32_t zero = 0;
	char path[PATH_MAX];
	_cleanup_close_ int pinned =
		pin_open(pin_vport_path(realised->instance->name, name, "config", path));
	int r = pinned < 0 ? pinned : map_get(pinned, &zero, &config);
	uint32_t slot;

	if (r < 0)
		return r;
	slot = config.slot;
	if (slot >= DFW_MAX_PORTS)
		return -ESTALE;
	found->pin_is_active[slot] = is_active(realised, &realised->object->configs, slot, pinned);
	if (!found->pin_is_active[slot]) {
		_cleanup_close_ int active = map_open_inner(
			realised->object->configs.fd, bank_index(slot, realised->revision.bank));

		r = active < 0 ? active : map_get(active, &zero, &config);
	}
	/* The slot still has the maps of a spare. */
	if (r == 0 && strncmp(config.name, name, sizeof(config.name)) != 0)
		return -ENOENT;
	return r < 0 ? r : note_config(found, slot, &config);
}

/* Reads the vports that dfwd does not have yet. Finds the slots through the vports' folders: before
 * Linux 6.8, each lookup in a map of maps waits for a grace period. */
static int read_kernel_state(const struct realised *realised, struct found **found)
{
	_cleanup_found_ struct found *read = calloc(1, sizeof(*read));
	struct dirent *entry;
	char path[PATH_MAX];
	DIR *dir;
	int r;

	if (!read)
		return fail_errno(-ENOMEM, "cannot read the vports in the kernel");
	read->slots = json_object();
	r = attach_read_devices(realised->ports->hooks, &read->devices);
	dir = opendir(pin_path(realised->instance->name, "vports", path));
	while (dir && r == 0 && (entry = readdir(dir))) {
		const char *name = entry->d_name;

		if (name[0] == '.' || !port_name_valid(name) || ports_find(realised->ports, name))
			continue;
		r = read_folder(realised, name, read);
		if (r == -ENOENT)
			r = 0;
		if (r < 0)
			fail_errno(r, "cannot read the config of vport %s", name);
	}
	if (dir)
		closedir(dir);
	if (r == 0)
		*found = TAKE_PTR(read);
	return r;
}

static const struct dfw_port_config *find_config(const struct found *found, const char *name)
{
	const json_t *slot = json_object_get(found->slots, name);

	return slot ? &found->configs[json_integer_value(slot)] : NULL;
}

static int restore_adopted(struct realised *realised, struct found *found, struct vport_spec **spec,
			   const struct dfw_port_config *config, struct port **port)
{
	int r;

	/* The kernel is authoritative for the outcome of a move; the file is written later. */
	(*spec)->epoch = config->epoch;
	(*spec)->arriving &= (config->flags & DFW_PORT_HELD) != 0;
	r = port_adopt(realised->object, spec, config, port);
	if (r == 0)
		r = adopt_port(realised, found, *port);
	if (r == 0)
		r = attach_find(realised->ports->hooks, &found->devices, *port);
	/* We no longer know since when a vport that waits for its VM has been enforced. */
	if (r == 0 && (*port)->ifindex && (*port)->config.flags & DFW_PORT_HELD)
		(*port)->late = attach_is_late((*port)->ifindex);
	return r;
}

static int restore_one(struct realised *realised, const json_t *entry, struct found *found)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	_cleanup_port_ struct port *port = NULL;
	const struct dfw_port_config *config;
	struct dfw_profile profile;
	uint32_t slot = 0;
	int r = spec_from_json(entry, &spec);

	if (r == 0)
		r = ports_conflict(realised->ports, spec, NULL);
	if (r < 0)
		return r;
	config = realised->object->joins ? NULL : find_config(found, spec->name);
	if (config) {
		r = restore_adopted(realised, found, &spec, config, &port);
	} else {
		const struct port *former = former_find(realised->ports->former, spec->name);

		while (slot < DFW_MAX_PORTS && (found->taken[slot] || realised->ports->slots[slot]))
			slot++;
		if (former)
			slot = former->slot;
		if (slot == DFW_MAX_PORTS)
			return fail_errno(-ENOSPC, "vport %s: no slot is free", spec->name);
		profile = *profile_default();
		/* Unless a former datapath has it, the vport was not in force: its flows are lost,
		 * and another host may own it by now. */
		spec->epoch = former ? former->config.epoch : 1;
		r = port_create(realised->object, &spec, slot, &profile, &port);
		if (r == 0 && !former)
			r = attach_adopts(port);
	}
	if (r == 0)
		r = port_set_listed(realised->object, port, true);
	if (r == 0)
		r = ports_insert(realised->ports, port);
	if (r == 0)
		TAKE_PTR(port);
	return r;
}

static int restore_all(struct realised *realised, const json_t *list, struct found *found)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (list, i, entry) {
		int r = restore_one(realised, entry, found);

		if (r < 0)
			return r;
	}
	return ports_install(realised->object, realised->ports->list, realised->ports->nr);
}

/* Counts the vports that the kernel has and `list` (may be NULL) lacks, except those whose addition
 * or removal was interrupted. *name gets one of them. */
static size_t count_missing(const char *instance, const json_t *list, const struct found *found,
			    const char **name)
{
	_cleanup_json_ json_t *listed = json_object();
	const json_t *entry;
	size_t nr = 0, i;

	json_array_foreach (list, i, entry)
		if (json_text(entry, "name"))
			json_object_set_new(listed, json_text(entry, "name"), json_true());
	for (uint32_t slot = 0; slot < DFW_MAX_PORTS; slot++) {
		if (!found->taken[slot] || json_object_get(listed, found->configs[slot].name) ||
		    !port_is_listed(instance, found->configs[slot].name))
			continue;
		*name = found->configs[slot].name;
		nr++;
	}
	return nr;
}

#define WHAT_TO_DO "Restore the file, or end enforcement by `dfwd -i %s --detach`"

/* `json` is the parsed file, or NULL if the file is missing. */
static int check_list(const struct ports *ports, const json_t *json, const struct found *found)
{
	const json_t *list = json_object_get(json, "vports");
	char path[PATH_MAX];
	const char *name = NULL;
	size_t missing;

	ports_file(ports->instance, path);
	if (json && !json_is_array(list)) {
		return fail(-EBADMSG, "%s: has no list \"vports\"", path);
	}
	missing = count_missing(ports->object->joins ? ports->former->instance
						     : ports->instance->name,
				list, found, &name);
	if (missing && !json)
		fail(-ESTALE,
		     "%s is missing, but the kernel enforces %zu vports. They stay "
		     "enforced. " WHAT_TO_DO,
		     path, missing, ports->instance->name);
	else if (missing)
		fail(-ESTALE,
		     "%s lacks %zu of the vports that the kernel enforces: %s is one. They stay "
		     "enforced. " WHAT_TO_DO,
		     path, missing, name, ports->instance->name);
	return missing ? -ESTALE : 0;
}

int ports_restore(struct realised *realised)
{
	_cleanup_found_ struct found *found = NULL;
	_cleanup_json_ json_t *json = NULL;
	char path[PATH_MAX];
	int r = read_kernel_state(realised, &found);

	for (size_t n = 0;
	     r == 0 && realised->object->joins && n < realised->ports->former->nr_ports; n++)
		r = note_config(found, realised->ports->former->ports[n]->slot,
				&realised->ports->former->ports[n]->config);
	if (r == 0)
		r = state_file_read(ports_file(realised->instance, path), &json);
	if (r == 0 || r == -ENOENT)
		r = check_list(realised->ports, json, found);
	if (r < 0)
		return r;
	r = restore_all(realised, json_object_get(json, "vports"), found);
	if (r < 0)
		log_error("cannot restore the vports of %s", ports_file(realised->instance, path));
	return r;
}

static void remove_stranger(const struct ports *ports, const struct found *found,
			    const struct dfw_port_config *config)
{
	_cleanup_spec_ struct vport_spec *spec = spec_new();
	struct port *port = calloc(1, sizeof(*port));

	if (!spec || !port || spec_set_name(spec, config->name) < 0) {
		free(port);
		return;
	}
	log_notice("vport %s: dfwd had ended while it was added or removed; it is removed",
		   config->name);
	*port = (struct port){.slot = config->slot, .spec = TAKE_PTR(spec), .state = -1};
	attach_find(ports->hooks, &found->devices, port);
	/* A single filter does not count as attached, but it must go, too. */
	if (!port->ifindex)
		port->ifindex = found->devices.ifindex[port->slot];
	port_remove(ports, port);
}

/* Removes the folders of incomplete vports. */
static void remove_folders(const struct ports *ports)
{
	char path[PATH_MAX];
	DIR *dir = opendir(pin_path(ports->instance->name, "vports", path));
	struct dirent *entry;

	while (dir && (entry = readdir(dir))) {
		if (entry->d_name[0] == '.' || ports_find(ports, entry->d_name))
			continue;
		directory_remove(pin_vport_path(ports->instance->name, entry->d_name, NULL, path));
	}
	if (dir)
		closedir(dir);
}

void ports_remove_strangers(struct realised *realised)
{
	_cleanup_found_ struct found *found = NULL;

	if (read_kernel_state(realised, &found) < 0)
		return;
	for (uint32_t slot = 0; slot < DFW_MAX_PORTS; slot++)
		if (found->taken[slot] && !ports_find(realised->ports, found->configs[slot].name))
			remove_stranger(realised->ports, found, &found->configs[slot]);
	remove_folders(realised->ports);
}
