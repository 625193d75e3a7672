// SPDX-License-Identifier: GPL-2.0
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/btf.h>

#include <dfw/path.h>
#include <dfw/reason.h>

#include "attach.h"
#include "file.h"
#include "previous.h"
#include "log.h"
#include "maps.h"
#include "pins_lock.h"
#include "uplink.h"
#include "util.h"
#include "api/pins/flow_table.h"
#include "api/pins/view.h"
#include "api/pins/view_pins.h"

/* ---- Setting aside --------------------------------------------------------------------------- */

int previous_mark_led(const char *instance)
{
	char path[PATH_MAX];

	if (rmdir(pin_path(instance, PINS_JOINING, path)) < 0 && errno != ENOENT)
		return fail_errno(-errno, "%s", path);
	return 0;
}

/* Removes the joining datapath. The previous one has never stopped deciding. */
static int undo_joining(const char *instance, const char *run_dir)
{
	int r = attach_end_front(instance);

	if (r == 0)
		r = uplinks_end_all(instance, run_dir);
	return r < 0 ? r : object_unpin(instance);
}

int previous_settle(const char *instance, const char *run_dir)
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
		return 0; /* ours leads already */
	if (r == 0) {
		log_notice("an upgrade was interrupted: the previous datapath goes on");
		r = undo_joining(instance, run_dir);
	} else if (r == -ENOENT) {
		r = 0;
	}
	return r < 0 ? r : pins_move(name, instance);
}

int previous_end(const char *instance, const char *run_dir)
{
	char name[PREVIOUS_NAME_LEN], path[PATH_MAX];
	int r = previous_settle(instance, run_dir);

	pins_previous(instance, name);
	if (r < 0 || access(pin_path(name, NULL, path), F_OK) < 0)
		return r;
	r = attach_end_all(name, run_dir);
	return r < 0 ? r : object_unpin(name);
}

/* ---- Reading by names ------------------------------------------------------------------------ */

/* Returns the struct type of the map's values, from the BTF of the build that made the map. */
static const struct btf_type *value_type(struct previous *previous, int map)
{
	const struct btf_type *type;
	struct bpf_map_info info;

	if (map_info(map, &info) < 0 || !info.btf_id || !info.btf_value_type_id)
		return NULL;
	if (previous->btf_id != info.btf_id) {
		btf__free(previous->btf);
		previous->btf = btf__load_from_kernel_by_id(info.btf_id);
		previous->btf_id = previous->btf ? info.btf_id : 0;
	}
	type = previous->btf ? btf__type_by_id(previous->btf, info.btf_value_type_id) : NULL;
	return type && btf_is_struct(type) ? type : NULL;
}

/* Returns the address of a member of `value`, and its size in *bytes. NULL: no such member. */
static char *find_member(const struct previous *previous, const struct btf_type *type,
			 const char *name, char *value, size_t *bytes)
{
	const struct btf_member *member = btf_members(type);

	for (uint32_t i = 0; i < btf_vlen(type); i++, member++) {
		int64_t has;

		if (strcmp(btf__name_by_offset(previous->btf, member->name_off), name) != 0)
			continue;
		has = btf__resolve_size(previous->btf, member->type);
		*bytes = has > 0 ? (size_t)has : 0;
		return value + member->offset / 8;
	}
	return NULL;
}

/* Copies a member of `value`, up to the smaller of the two builds' sizes. */
static void take_member(const struct previous *previous, const struct btf_type *type,
			const char *name, char *value, void *to, size_t bytes)
{
	size_t has;
	const char *from = find_member(previous, type, name, value, &has);

	if (from)
		memcpy(to, from, has < bytes ? has : bytes);
}

#define TAKE(member) \
	take_member(previous, type, #member, value, &config->member, sizeof(config->member))

static int read_previous_config(struct previous *previous, const char *name,
				struct dfw_vport_config *config)
{
	char path[PATH_MAX];
	_cleanup_close_ int map =
		pin_open(pin_vport_path(previous->instance, name, "config", path));
	const struct btf_type *type = map < 0 ? NULL : value_type(previous, map);
	_cleanup_free_ char *value = type ? calloc(1, type->size) : NULL;
	const uint32_t zero = 0;
	int r = map < 0 ? map : !value ? -ESTALE : map_get(map, &zero, value);

	if (r < 0)
		return r;
	*config = (struct dfw_vport_config){};
	TAKE(slot);
	TAKE(flags);
	TAKE(epoch);
	TAKE(uuid);
	TAKE(name);
	config->name[DFW_VPORT_NAME_LEN - 1] = '\0';
	config->flags &= DFW_VPORT_READY | DFW_VPORT_HELD | DFW_VPORT_SHARED | DFW_VPORT_REVERSED;
	return config->slot < DFW_MAX_VPORTS && strcmp(config->name, name) == 0 ? 0 : -ESTALE;
}

int previous_counters(struct previous *previous, const struct vport *vport, uint32_t direction,
		      struct dfw_direction_counters *counters, int cpus)
{
	char path[PATH_MAX];
	_cleanup_close_ int map =
		pin_open(pin_vport_path(previous->instance, vport->spec->name, "counters", path));
	const struct btf_type *type = map < 0 ? NULL : value_type(previous, map);
	_cleanup_free_ char *values = type ? calloc((size_t)cpus, (type->size + 7) & ~7U) : NULL;
	int r = map < 0 ? map : !values ? -ENOENT : map_get(map, &direction, values);

	for (int cpu = 0; cpu < cpus && r == 0; cpu++) {
		char *value = values + (size_t)cpu * ((type->size + 7) & ~7U);

#define TAKE_REASON(symbol, field, text, help, advice)                   \
	take_member(previous, type, #field, value, &counters[cpu].field, \
		    sizeof(counters[cpu].field));
		DFW_REASONS(TAKE_REASON)
#undef TAKE_REASON
	}
	return r;
}

/* ---- Vports ---------------------------------------------------------------------------------- */

static int list_previous_vport(struct previous *previous, const struct slot_devices *devices,
			       const char *name)
{
	struct vport **vports =
		realloc(previous->vports, (previous->nr_vports + 1) * sizeof(struct vport *));
	_cleanup_vport_ struct vport *vport = calloc(1, sizeof(*vport));
	int r;

	if (vports)
		previous->vports = vports;
	if (!vports || !vport)
		return -ENOMEM;
	vport->state = -1;
	vport->spec = spec_new();
	r = vport->spec ? spec_set_name(vport->spec, name) : -ENOMEM;
	if (r == 0)
		r = read_previous_config(previous, name, &vport->config);
	if (r < 0)
		return fail_errno(r, "cannot read the vport %s of the previous pins", name);
	vport->slot = vport->config.slot;
	vport->listed = vport_is_listed(previous->instance, name);
	r = attach_find(&previous->hooks, devices, vport);
	if (r == 0)
		vports[previous->nr_vports++] = TAKE_PTR(vport);
	return r;
}

static int list_previous_vports(struct previous *previous)
{
	char path[PATH_MAX];
	DIR *dir = opendir(pin_path(previous->instance, "vports", path));
	struct dirent *entry;
	struct slot_devices devices;
	int r = attach_read_devices(&previous->hooks, &devices);

	while (dir && r == 0 && (entry = readdir(dir)))
		if (entry->d_name[0] != '.' && vport_name_valid(entry->d_name))
			r = list_previous_vport(previous, &devices, entry->d_name);
	if (dir)
		closedir(dir);
	return r;
}

static int open_vports(struct previous *previous, const struct hooks *hooks)
{
	char path[PATH_MAX];

	previous->object.instance = previous->instance;
	previous->object.port_slots = pin_open(pin_path(previous->instance, "port_slots", path));
	if (previous->object.port_slots < 0)
		return fail_errno(previous->object.port_slots, "%s", path);
	previous->hooks = *hooks;
	previous->hooks.object = &previous->object;
	return list_previous_vports(previous);
}

int previous_open(struct previous *previous, const struct hooks *hooks)
{
	char path[PATH_MAX];

	pins_previous(hooks->object->instance, previous->instance);
	return access(pin_path(previous->instance, NULL, path), F_OK) < 0
		       ? -ENOENT
		       : open_vports(previous, hooks);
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
	if (previous->object.instance)
		cleanup_close(&previous->object.port_slots);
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

_Static_assert(DFW_FLOWS_SINCE == 12, "the flows of released layouts need a reader of their own");

int previous_flows(const struct previous *previous, const struct vport *vport, bool half_open,
		   int (*each)(const struct dfw_flow_entry *entry, void *data), void *data)
{
	const char *name = vport->spec->name, *pin = half_open ? "half_open" : "flows";
	const size_t bytes = sizeof(struct dfw_flow_page);
	_cleanup_close_ int more = vport_map_open(previous->instance, name, "more_flows", bytes);
	_cleanup_close_ int table =
		more < 0 ? more : vport_map_open(previous->instance, name, pin, bytes);

	return table < 0 ? table : flow_table_each(table, more, each, data);
}

/* ---- The fast path, and the end -------------------------------------------------------------- */

/* One store, as the previous dfwd would do it. `on` has the same offset in all layouts so far. */
static int switch_off(const char *instance)
{
	char path[PATH_MAX];
	_cleanup_close_ int map = pin_open(pin_path(instance, "path_state", path));
	struct dfw_path_state *state;

	if (map < 0)
		return map;
	state = mmap(NULL, sizeof(*state), PROT_READ | PROT_WRITE, MAP_SHARED, map, 0);
	if (state == MAP_FAILED)
		return -errno;
	__atomic_store_n(&state->on, 0, __ATOMIC_SEQ_CST);
	munmap(state, sizeof(*state));
	return 0;
}

int previous_end_fast_path(struct previous *previous)
{
	int r = switch_off(previous->instance);

	if (r < 0)
		return fail_errno(r, "cannot switch the previous fast path off");
	return uplinks_end_all(previous->instance, previous->hooks.run_dir);
}

int previous_remove(struct previous *previous)
{
	return object_unpin(previous->instance);
}

/* ---- Another build's interrupted upgrade ----------------------------------------------------- */

/* With `lead`, a joining vport starts to lead. Without it, the vport is marked as running alone. */
static int switch_vport(struct previous *led, const struct vport *vport, bool lead)
{
	char path[PATH_MAX];
	_cleanup_close_ int map =
		pin_open(pin_vport_path(led->instance, vport->spec->name, "config", path));
	const struct btf_type *type = map < 0 ? NULL : value_type(led, map);
	_cleanup_free_ char *value = type ? calloc(1, type->size) : NULL;
	const uint32_t zero = 0, now_cs = (uint32_t)(monotonic_ns() / DFW_NS_PER_CS);
	int r = map < 0 ? map : !value ? -ESTALE : map_get(map, &zero, value);
	char *flags, *since;
	uint32_t is;
	size_t bytes;

	if (r < 0)
		return r;
	flags = find_member(led, type, "flags", value, &bytes);
	since = find_member(led, type, "led_since_cs", value, &bytes);
	if (!flags || !since)
		return -ESTALE;
	memcpy(&is, flags, sizeof(is));
	if (lead && !(is & DFW_VPORT_JOINING))
		return 0;
	is = lead ? (is | DFW_VPORT_LEADING) & ~DFW_VPORT_JOINING : is & ~DFW_VPORT_UPGRADING;
	memcpy(flags, &is, sizeof(is));
	if (lead)
		memcpy(since, &now_cs, sizeof(now_cs));
	return map_put(map, &zero, value);
}

static int succeed_previous(struct previous *led, const struct previous *previous,
			    const struct vport *vport)
{
	const struct vport *theirs = previous_find_device(previous, vport->ifindex);
	int r = theirs ? attach_succeed(&led->hooks, vport, &previous->hooks, theirs) : 0;

	return r < 0 ? r : switch_vport(led, vport, false);
}

/* The steps that takeover.c takes for our own vports. */
static int lead_on(const struct object *object, struct previous *led,
		   const struct previous *previous)
{
	int r = 0;

	for (size_t i = 0; i < led->nr_vports && r == 0; i++)
		r = switch_vport(led, led->vports[i], true);
	if (r == 0)
		r = object_packets_end(object);
	for (size_t i = 0; i < led->nr_vports && r == 0; i++)
		r = succeed_previous(led, previous, led->vports[i]);
	if (r == 0)
		r = object_packets_end(object);
	for (size_t i = 0; i < led->nr_vports && r == 0; i++)
		attach_unmark_end(&led->hooks, led->vports[i]);
	return r;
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
	if (r == 0)
		r = lead_on(object, &led, &previous);
	if (r == 0)
		r = previous_remove(&previous);
	cleanup_close(&led.object.programs.in);
	cleanup_close(&led.object.programs.out);
	previous_close(&led);
	previous_close(&previous);
	return r < 0 ? fail_errno(r, "cannot finish the upgrade that was interrupted") : 0;
}
