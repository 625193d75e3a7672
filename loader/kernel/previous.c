// SPDX-License-Identifier: GPL-2.0
/* During an upgrade, reads and finally removes the pinned maps of the previous build.
 *
 * A build is one version of the BPF programs. The previous datapath keeps deciding packets while
 * the new one runs beside it and gets its flows. Only then does the new one take over (lead). */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/btf.h>

#include <dfw/reason.h>

#include "loader/hooks/attach.h"
#include "loader/kernel/previous.h"
#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/pins_lock.h"
#include "loader/hooks/uplink.h"
#include "common/base/util.h"
#include "libdfw/pins/flow_table.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/view_pins.h"

/* ---- Setting aside --------------------------------------------------------------------------- */

int previous_mark_led(const char *instance)
{
	char path[PATH_MAX];

	if (rmdir(pin_path(instance, PINS_JOINING, path)) < 0 && errno != ENOENT)
		return fail_errno(-errno, "%s", path);
	return 0;
}

/* Rolls an upgrade back by removing the new datapath. The previous one has never stopped
 * enforcing. */
static int undo_joining(const char *instance, const char *run_dir)
{
	int r = attach_end_all(instance, run_dir, true);

	if (r == 0)
		r = uplinks_end_all(instance, run_dir);
	if (r < 0)
		return r;
	return object_unpin(instance);
}

int previous_recover(const char *instance, const char *run_dir)
{
	char name[PREVIOUS_NAME_LEN], path[PATH_MAX];
	_cleanup_close_ int lock = -1;
	int r = object_unpin_rest(instance);

	if (r < 0)
		return r;
	pins_previous(instance, name);
	if (access(pin_path(name, NULL, path), F_OK) < 0)
		return 0;
	r = pins_lock(instance, &lock);
	if (r == 0 && access(pin_path(instance, PINS_JOINING, path), F_OK) < 0)
		return 0; /* the new datapath decides already */
	if (r == 0) {
		log_notice("an upgrade was interrupted: the previous datapath goes on");
		r = undo_joining(instance, run_dir);
	} else if (r == -ENOENT) {
		r = 0;
	}
	if (r < 0)
		return r;
	return pins_move(name, instance);
}

int previous_end(const char *instance, const char *run_dir)
{
	char name[PREVIOUS_NAME_LEN], path[PATH_MAX];
	int r = previous_recover(instance, run_dir);

	pins_previous(instance, name);
	if (r < 0 || access(pin_path(name, NULL, path), F_OK) < 0)
		return r;
	r = attach_end_all(name, run_dir, false);
	if (r < 0)
		return r;
	return object_unpin(name);
}

/* ---- Reading by names ------------------------------------------------------------------------ */

/* An element of a vport's map, with its type in the BTF of the build that made the map. */
struct element {
	int map; /* starts at -1 */
	const struct btf *btf;
	int type;
	size_t bytes; /* the size of one CPU's value */
	char *values;
};

static void element_free(struct element *element)
{
	cleanup_close(&element->map);
	free(element->values);
}
#define _cleanup_element_ _cleanup_(element_free)

/* Reads an element of a vport's pinned map, with its BTF type. -ESTALE: the map has no BTF. */
static int read_element(struct previous *previous, const char *vport, const char *pin, uint32_t key,
			int cpus, struct element *element)
{
	struct bpf_map_info info;
	char path[PATH_MAX];

	element->map = pin_open(pin_vport_path(previous->instance, vport, pin, path));
	if (element->map < 0)
		return element->map;
	if (map_info(element->map, &info) < 0 || !info.btf_id || !info.btf_value_type_id)
		return -ESTALE;
	if (previous->btf_id != info.btf_id) {
		btf__free(previous->btf);
		previous->btf = btf__load_from_kernel_by_id(info.btf_id);
		previous->btf_id = previous->btf ? info.btf_id : 0;
	}
	element->btf = previous->btf;
	element->type = (int)info.btf_value_type_id;
	element->bytes = (info.value_size + 7) & ~7U;
	element->values = calloc((size_t)cpus, element->bytes);
	if (element->btf && element->values)
		return map_get(element->map, &key, element->values);
	return -ESTALE;
}

/* Copies a member of a CPU's value, up to the smaller of the two builds' sizes. Returns the
 * member's address, or NULL without such a member. */
static char *take_member(const struct element *element, int cpu, const char *name, void *to,
			 size_t bytes)
{
	const struct btf_member *member = btf_find_member(element->btf, element->type, name);
	const int64_t has = member ? btf__resolve_size(element->btf, member->type) : 0;
	char *from;

	if (has <= 0)
		return NULL;
	from = element->values + (size_t)cpu * element->bytes + member->offset / 8;
	memcpy(to, from, MIN((size_t)has, bytes));
	return from;
}

#define TAKE(cpu, to, member) take_member(&element, cpu, #member, &(to).member, sizeof((to).member))

static int read_previous_config(struct previous *previous, const char *name,
				struct dfw_vport_config *config)
{
	_cleanup_element_ struct element element = {.map = -1};
	int r = read_element(previous, name, "config", 0, 1, &element);

	if (r < 0)
		return r;
	*config = (struct dfw_vport_config){};
	TAKE(0, *config, slot);
	TAKE(0, *config, flags);
	TAKE(0, *config, epoch);
	TAKE(0, *config, uuid);
	TAKE(0, *config, name);
	TAKE(0, *config, ruleset);
	TAKE(0, *config, hits_base);
	TAKE(0, *config, hits_count);
	config->name[DFW_VPORT_NAME_LEN - 1] = '\0';
	config->flags &= DFW_VPORT_READY | DFW_VPORT_HELD | DFW_VPORT_SHARED | DFW_VPORT_REVERSED |
			 DFW_VPORT_HOST;
	if (config->slot < DFW_MAX_VPORTS && strcmp(config->name, name) == 0)
		return 0;
	return -ESTALE;
}

int previous_counters(struct previous *previous, const struct vport *vport, uint32_t direction,
		      struct dfw_direction_counters *counters, int cpus)
{
	_cleanup_element_ struct element element = {.map = -1};
	int r = read_element(previous, vport->spec->name, "counters", direction, cpus, &element);

	for (int cpu = 0; cpu < cpus && r == 0; cpu++) {
#define TAKE_REASON(symbol, field, text, help, advice) TAKE(cpu, counters[cpu], field);
		DFW_REASONS(TAKE_REASON)
#undef TAKE_REASON
	}
	return r;
}

static_assert(offsetof(struct dfw_rule_info, id) == 0, "released layouts have the id there");

/* Fills in the rules of one direction. */
static int read_previous_ids(int rule_infos, const struct dfw_vport_config *config,
			     uint32_t direction, struct dfw_rule_total_key *rules)
{
	const uint32_t begin = config->hits_base[direction],
		       end = direction + 1 < DFW_DIRECTIONS ? config->hits_base[direction + 1]
							    : config->hits_count;
	_cleanup_close_ int map = map_open_inner(rule_infos, config->ruleset[direction]);
	_cleanup_free_ char *infos = NULL;
	struct bpf_map_info info = {};
	int r = map < 0 ? map : map_info(map, &info);

	if (r == 0 &&
	    (begin >= end || end > config->hits_count || info.value_size < sizeof(rules->rule)))
		r = -ESTALE;
	if (r == 0)
		r = map_read_array(map, end - begin, info.value_size, (void **)&infos);
	for (uint32_t i = begin; i < end && r == 0; i++) {
		memcpy(&rules[i].rule, infos + (size_t)(i - begin) * info.value_size,
		       sizeof(rules->rule));
		rules[i].direction = direction;
	}
	return r;
}

int previous_rules(const struct previous *previous, const struct vport *vport,
		   struct dfw_rule_total_key **rules)
{
	char path[PATH_MAX];
	_cleanup_close_ int rule_infos = pin_open(pin_path(previous->instance, "rule_infos", path));
	int r = MIN(rule_infos, 0);

	*rules = must_have(calloc((size_t)vport->config.hits_count + 1, sizeof(**rules)));
	for (uint32_t i = 0; vport->config.hits_count && i < DFW_DIRECTIONS && r == 0; i++)
		r = read_previous_ids(rule_infos, &vport->config, i, *rules);
	return r;
}

/* ---- Vports ---------------------------------------------------------------------------------- */

static int list_previous_vport(struct previous *previous, const struct slot_devices *devices,
			       const char *name)
{
	_cleanup_vport_ struct vport *vport = must_have(calloc(1, sizeof(*vport)));
	int r;

	previous->vports = must_have(
		reallocarray(previous->vports, previous->nr_vports + 1, sizeof(struct vport *)));
	vport->state = -1;
	vport->spec = must_have(spec_new());
	r = spec_set_name(vport->spec, name);
	if (r == 0)
		r = read_previous_config(previous, name, &vport->config);
	if (r < 0)
		return fail_errno(r, "cannot read the vport %s of the previous pins", name);
	vport->slot = vport->config.slot;
	vport->listed = vport_is_listed(previous->instance, name);
	r = attach_find(&previous->hooks, devices, vport);
	if (r == 0)
		previous->vports[previous->nr_vports++] = TAKE_PTR(vport);
	return r;
}

static int open_vports(struct previous *previous, const struct hooks *hooks)
{
	char path[PATH_MAX];
	_cleanup_folder_ DIR *dir = opendir(pin_path(previous->instance, "vports", path));
	struct slot_devices devices;
	const char *name;
	int r;

	previous->object.instance = previous->instance;
	previous->object.near_slots = pin_open(pin_path(previous->instance, "near_slots", path));
	previous->object.port_slots = pin_open(pin_path(previous->instance, "port_slots", path));
	if (previous->object.port_slots < 0)
		return fail_errno(previous->object.port_slots, "%s", path);
	previous->hooks = *hooks;
	previous->hooks.object = &previous->object;
	attach_forget_gone(&previous->hooks);
	r = attach_read_devices(&previous->hooks, &devices);
	while (r == 0 && (name = pin_folder_next(dir)))
		r = vport_name_valid(name) ? list_previous_vport(previous, &devices, name) : 0;
	return r;
}

int previous_open(struct previous *previous, const struct hooks *hooks)
{
	char path[PATH_MAX];

	pins_previous(hooks->object->instance, previous->instance);
	if (access(pin_path(previous->instance, NULL, path), F_OK) < 0)
		return -ENOENT;
	return open_vports(previous, hooks);
}

void previous_choose_hook(const struct previous *previous, struct hooks *hooks)
{
	for (size_t i = 0; i < previous->nr_vports; i++) {
		char path[PATH_MAX];

		if (!previous->vports[i]->ifindex)
			continue;
		pin_vport_path(previous->instance, previous->vports[i]->spec->name, "link_in",
			       path);
		hooks->hook = access(path, F_OK) == 0 ? HOOK_TCX : HOOK_CLSACT;
		return;
	}
}

void previous_close(struct previous *previous)
{
	for (size_t i = 0; i < previous->nr_vports; i++)
		vport_free(previous->vports[i]);
	free(previous->vports);
	btf__free(previous->btf);
	if (previous->object.instance) {
		cleanup_close(&previous->object.near_slots);
		cleanup_close(&previous->object.port_slots);
	}
	*previous = (struct previous){};
}

struct vport *previous_find(const struct previous *previous, const char *name)
{
	for (size_t i = 0; i < previous->nr_vports; i++)
		if (strcmp(previous->vports[i]->spec->name, name) == 0)
			return previous->vports[i];
	return NULL;
}

struct vport *previous_find_device(const struct previous *previous, uint32_t ifindex)
{
	for (size_t i = 0; i < previous->nr_vports; i++)
		if (ifindex && previous->vports[i]->ifindex == ifindex)
			return previous->vports[i];
	return NULL;
}

/* ---- Flows ----------------------------------------------------------------------------------- */

static_assert(DFW_FLOWS_SINCE == 28, "the flows of released layouts need a reader of their own");

int previous_flows(const struct previous *previous, const struct vport *vport,
		   int (*each)(const struct dfw_flow_entry *entry, void *data), void *data)
{
	const char *instance = previous->instance, *name = vport->spec->name;
	_cleanup_close_ int flows =
		vport_map_open(instance, name, "flows", sizeof(struct dfw_flow));
	_cleanup_close_ int notes =
		vport_map_open(instance, name, "notes", sizeof(struct dfw_note));
	int r;

	if (flows < 0)
		return flows;
	if (notes < 0)
		return notes;
	r = flow_table_each(notes, each, data);
	if (r)
		return r;
	return flow_table_each(flows, each, data);
}

/* ---- The end --------------------------------------------------------------------------------- */

static int succeed_previous(const struct previous *previous, const struct hooks *hooks,
			    const struct vport *vport)
{
	const struct vport *theirs = previous_find_device(previous, vport->ifindex);
	const struct hook_owner owner = attach_owner(vport),
				their_owner = attach_owner(theirs ?: vport);

	if (!theirs || !(vport->config.flags & DFW_VPORT_LEADING))
		return 0;
	return hooks_succeed(hooks, &owner, &previous->hooks, &their_owner, vport->ifindex);
}

int previous_retire(const struct object *object, struct previous *previous,
		    const struct hooks *hooks, struct vport *const *vports, size_t nr,
		    int (*alone)(void *data, struct vport *vport), void *data)
{
	/* Wait for the packets that the previous datapath has begun to decide. */
	int r = object_packets_end(object);

	for (size_t i = 0; i < nr && r == 0; i++) {
		r = succeed_previous(previous, hooks, vports[i]);
		if (r == 0)
			r = alone(data, vports[i]);
		if (r < 0)
			fail_errno(r, "vport %s: cannot detach the previous programs",
				   vports[i]->spec->name);
	}
	if (r == 0)
		r = object_packets_end(object);
	for (size_t i = 0; i < nr && r == 0; i++) {
		const struct hook_owner owner = attach_owner(vports[i]);

		if (vports[i]->ifindex)
			hooks_unmark_end(hooks, &owner, vports[i]->ifindex);
	}
	if (r < 0)
		return r;
	return object_unpin(previous->instance);
}

/* ---- Another build's interrupted upgrade ----------------------------------------------------- */

/* Advances a vport's upgrade. With `lead`, the new datapath starts to decide its packets. Otherwise
 * the vport is marked as fully upgraded. */
static int switch_vport(struct previous *led, struct vport *vport, bool lead)
{
	_cleanup_element_ struct element element = {.map = -1};
	int r = read_element(led, vport->spec->name, "config", 0, 1, &element);
	struct dfw_vport_config is = {};
	char *flags = r < 0 ? NULL : TAKE(0, is, flags);
	char *since = r < 0 ? NULL : TAKE(0, is, led_since_cs);
	const int64_t now_cs = dfw_centiseconds(monotonic_ns());

	if (r < 0)
		return r;
	if (!flags || !since)
		return -ESTALE;
	vport->config.flags |= DFW_VPORT_LEADING;
	if (lead && !(is.flags & DFW_VPORT_JOINING))
		return 0;
	if (lead)
		is.flags = (is.flags | DFW_VPORT_LEADING) & ~DFW_VPORT_JOINING;
	else
		is.flags = is.flags & ~DFW_VPORT_UPGRADING;
	memcpy(flags, &is.flags, sizeof(is.flags));
	if (lead)
		memcpy(since, &now_cs, sizeof(now_cs));
	return map_put(element.map, ONLY_KEY, element.values);
}

static int leave_alone(void *led, struct vport *vport)
{
	return switch_vport(led, vport, false);
}

int previous_finish(const struct object *object)
{
	struct previous led = {}, previous = {};
	struct hooks hooks = {.object = object};
	char path[PATH_MAX];
	int r = previous_open(&previous, &hooks);

	if (r == -ENOENT)
		return 0;
	log_notice("an upgrade to another build was interrupted: completing it first");
	snprintf(led.instance, sizeof(led.instance), "%s", object->instance);
	previous_choose_hook(&previous, &hooks);
	previous.hooks.hook = hooks.hook;
	if (r == 0)
		r = open_vports(&led, &hooks);
	led.object.programs.in = pin_open(pin_path(led.instance, "programs/in", path));
	led.object.programs.out = pin_open(pin_path(led.instance, "programs/out", path));
	for (size_t i = 0; i < led.nr_vports && r == 0; i++)
		r = switch_vport(&led, led.vports[i], true);
	if (r == 0)
		r = previous_retire(object, &previous, &led.hooks, led.vports, led.nr_vports,
				    leave_alone, &led);
	cleanup_close(&led.object.programs.in);
	cleanup_close(&led.object.programs.out);
	previous_close(&led);
	previous_close(&previous);
	if (r < 0)
		return fail_errno(r, "cannot finish the upgrade that was interrupted");
	return 0;
}
