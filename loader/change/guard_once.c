// SPDX-License-Identifier: GPL-2.0
#include "guard_once.h"
#include "bridge_guard.h"
#include "json.h"
#include "api/pins/hook_state.h"
#include "loader/kernel/uplink.h"
#include "api/model/state_file.h"
#include "lock.h"
#include "log.h"

#define TRIES 30 /* a second each: so long may a dfwd that starts take to guard */

/* The guard needs only the indices of filtered devices, and the names of uplinks. */
struct stand_ins {
	struct vports vports;
	struct uplink *uplinks[DFW_MAX_UPLINKS];
	size_t nr_uplinks, capacity;
	struct hook_probe probe;
};

static void stand_ins_free(struct stand_ins *all)
{
	for (size_t i = 0; i < all->vports.nr; i++)
		free(all->vports.list[i]);
	free(all->vports.list);
	for (size_t i = 0; i < all->nr_uplinks; i++)
		free(all->uplinks[i]);
}

/* Without memory, a device stays blocked. */
static void stand_in_vport(const struct link_event *link, void *data)
{
	struct stand_ins *all = data;
	struct vport *vport;

	if (hook_check(&all->probe, link->ifindex, HOOKS_VPORT) != HOOK_OK ||
	    ARRAY_GROW(&all->vports.list, all->vports.nr, &all->capacity, 64) < 0 ||
	    !(vport = calloc(1, sizeof(*vport))))
		return;
	vport->ifindex = link->ifindex;
	all->vports.list[all->vports.nr++] = vport;
}

static void stand_in_uplink(struct stand_ins *all, const char *name)
{
	struct uplink *uplink =
		name && all->nr_uplinks < DFW_MAX_UPLINKS ? calloc(1, sizeof(*uplink)) : NULL;

	if (!uplink)
		return;
	snprintf(uplink->name, sizeof(uplink->name), "%s", name);
	all->uplinks[all->nr_uplinks++] = uplink;
}

static int find_stand_ins(const struct instance *instance, struct stand_ins *all)
{
	_cleanup_json_ json_t *file = NULL;
	const json_t *entry;
	char path[PATH_MAX];
	size_t i;
	int r;

	snprintf(path, sizeof(path), "%s/" UPLINKS_FILE, instance->state_dir);
	r = state_file_read(path, &file);
	if (r < 0 && r != -ENOENT)
		return r;
	json_array_foreach (json_object_get(file, "uplinks"), i, entry)
		stand_in_uplink(all, json_text(entry, "name"));
	all->vports.uplinks = all->uplinks;
	r = hook_probe_init(&all->probe, instance->name);
	if (r == 0)
		r = links_list(stand_in_vport, all);
	return r < 0 && r != -ENOENT ? fail_errno(r, "cannot find the filtered devices") : 0;
}

int guard_once(const struct instance *instance)
{
	_cleanup_(stand_ins_free) struct stand_ins all = {};
	_cleanup_(bridge_guard_close) struct bridge_guard guard = {.instance = instance,
								   .vports = &all.vports};
	_cleanup_close_ int lock = -1;
	int r = find_stand_ins(instance, &all);

	for (int i = 0; r == 0 && lock < 0; i++) {
		r = bridge_guard_lacks_rules(&guard);
		if (r <= 0)
			return r;
		r = daemon_lock(instance->run_dir, "dfwd", instance->name, &lock);
		if (r == -EBUSY && i < TRIES)
			r = (int)sleep(1);
	}
	return r < 0 ? r : bridge_guard_restore(&guard);
}
