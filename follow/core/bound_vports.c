// SPDX-License-Identifier: GPL-2.0
/* Handles the vports of containers, which are bound to one device by its index. An engine gives a
 * stopped container's device name, MAC and addresses to the next one. So a bound vport never
 * attaches to another device, and gives all of them up when its own is gone. */
#include "libdfw/model/vports/links.h"
#include "follow/core/vports.h"

static bool has_lost_device(const struct vport_pass *pass, const struct vport_info *vport,
			    const char *id)
{
	const char *dev = string_or(vport->status.settings.dev, "");
	const struct nic *own = dict_get(&pass->nics, id);

	if (links_index(dev) != strtoul(existing_tag(vport, FOLLOW_IFINDEX_TAG), NULL, 10))
		return true;
	if (own && streq(own->wanted.settings.dev, dev))
		return false;
	/* After a reboot, another container's device may have the same name and index. */
	dict_for_each (nic, &pass->nics)
		if (streq(nic->wanted.settings.dev, dev))
			return true;
	return false;
}

int bound_vports_release(struct vport_pass *pass)
{
	int r = 0;

	dict_for_each (vport, &pass->here->by_name) {
		const char *id = existing_id(pass->here, vport);

		if (r == 0 && id && existing_tag(vport, FOLLOW_IFINDEX_TAG) &&
		    has_lost_device(pass, vport, id))
			r = existing_delete(pass, vport);
	}
	return r;
}

bool device_is_guarded(const struct follow *follow, const char *dev)
{
	if (follow->guards.stale)
		return false;
	dict_for_each (object, &follow->objects)
		list_for_each (guard, &object->given.guards)
			if (streq(guard->bridge, "*") && device_name_matches(guard->ports, dev))
				return true;
	return false;
}

bool bound_vport_is_renamed(const struct vport_task *task)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const char *const key = CONTAINER_TAG "name";

	if (!wanted->ifindex || existing_quarantine(task->vport) != NO_QUARANTINE)
		return false;
	if (streq(existing_tag(task->vport, key), string_map_get(wanted->settings.tags, key)))
		return false;
	return !streq(task->vport->name, wanted->name) &&
	       device_is_guarded(task->pass->follow, wanted->settings.dev);
}
