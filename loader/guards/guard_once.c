// SPDX-License-Identifier: GPL-2.0
/* Restores the guards of Open vSwitch and of macvtaps while no dfwd runs. */

#include "libdfw/store/devices.h"
#include "common/system/lock.h"
#include "common/base/log.h"
#include "common/base/clock.h"
#include "loader/guards/guard_parts.h"

/* Returns 1 if a guarded bridge of Open vSwitch or a lower device has no rules, else 0, or a
 * negative errno. */
static int bridge_guard_lacks_rules(struct bridge_guard *guard)
{
	int r = scan_with_switches(guard, guard->guarded, &guard->scan);

	for (size_t i = 0; i < guard->nr_switches && r == 0; i++)
		r = !guard->switches[i]->ports.drops;
	if (r == 0)
		return macvtap_guard_is_missing(&guard->places);
	return r;
}

static int bridge_guard_restore(struct bridge_guard *guard)
{
	int r = settle_guards(guard, GUARD_ANSWER_NS);

	for (size_t i = 0; i < guard->nr_switches && r == 0; i++)
		if (!guard->switches[i]->ports.drops)
			r = fail(-EIO, "Open vSwitch has not taken the guard of %s",
				 guard->switches[i]->name);
	if (r == 0 && guard->macvtaps.fault[0])
		return -EIO;
	return r;
}

#define TRIES 30 /* attempts, a second apart, to get the lock from a starting dfwd */

/* Placeholder vports and uplinks for `dfwd --guard`, which needs only the ifindex of each filtered
 * device and the names of the uplinks. */
struct stand_ins {
	struct vports vports;
	struct vport_spec spec; /* an empty spec that all placeholders share */
	struct uplink named[DFW_MAX_UPLINKS], *uplinks[DFW_MAX_UPLINKS];
	size_t capacity;
	struct hook_probe probe;
};

static void stand_ins_free(struct stand_ins *all)
{
	for (size_t i = 0; i < all->vports.nr; i++)
		free(all->vports.list[i]);
	free(all->vports.list);
}

/* Adds a placeholder vport for a filtered device. If memory runs out, the device stays blocked. */
static void stand_in_vport(const struct link_event *link, void *data)
{
	const enum hook_layout layout = link->reversed ? HOOKS_REVERSED : HOOKS_VPORT;
	struct stand_ins *all = data;
	struct vport *vport;

	if (hook_check(&all->probe, link->ifindex, layout) != HOOK_OK ||
	    ARRAY_GROW(&all->vports.list, all->vports.nr, &all->capacity, 64) < 0 ||
	    !(vport = calloc(1, sizeof(*vport))))
		return;
	vport->ifindex = link->ifindex;
	vport->spec = &all->spec;
	all->vports.list[all->vports.nr++] = vport;
}

static int find_stand_ins(const struct instance *instance, struct db *db, struct stand_ins *all)
{
	_cleanup_arena_ struct arena arena = {};
	struct stored_uplink_list uplinks;
	int r = store_get_uplinks(db, &arena, &uplinks);

	if (r < 0)
		return r;
	for (size_t i = 0; i < uplinks.nr && i < DFW_MAX_UPLINKS; i++) {
		snprintf(all->named[i].name, DEVICE_NAME_LEN, "%s", uplinks.items[i].name);
		all->uplinks[i] = &all->named[i];
	}
	all->vports.uplinks = all->uplinks;
	r = hook_probe_init(&all->probe, instance->name);
	if (r == 0)
		r = links_list(stand_in_vport, all);
	if (r < 0 && r != -ENOENT)
		return fail_errno(r, "cannot find the filtered devices");
	return 0;
}

int guard_once(const struct instance *instance)
{
	_cleanup_(stand_ins_free) struct stand_ins all = {};
	_cleanup_(bridge_guard_close) struct bridge_guard guard = {
		.instance = instance, .vports = &all.vports, .is_offline = true};
	_cleanup_close_ int lock = -1;
	_cleanup_db_ struct db *db = NULL;
	int r = state_db_read_at(instance->state_dir, &db);

	if (r == 0 || r == -ENOENT)
		r = find_stand_ins(instance, db, &all);
	if (r == 0)
		r = store_get_guards(db, &guard.guarded);
	device_places_load(&guard.places, instance);
	for (int i = 0; r == 0 && lock < 0; i++) {
		r = bridge_guard_lacks_rules(&guard);
		if (r <= 0)
			return r;
		r = daemon_lock(instance->run_dir, "dfwd", instance->name, &lock);
		if (r == -EBUSY && i < TRIES)
			r = (int)sleep(1);
	}
	if (r < 0)
		return r;
	return bridge_guard_restore(&guard);
}
