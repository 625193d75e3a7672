// SPDX-License-Identifier: GPL-2.0
/* Tells dfwd which guests have stopped. It sees only that their devices have gone, as they also do
 * in a migration that dfw has not heard of yet. */
#include <net/if.h>

#include "ops/policy/policy_follow.h"
#include "follow/core/vports.h"

/* Whether the platform was read after the vport had lost its device; if not, this asks for another
 * round. The guest may have migrated while this round was waiting for a stalled dfwd. */
static bool platform_is_current(struct follow *follow, const char *id)
{
	string_set_add(&follow->vports.unplugged, id);
	if (follow->once || dict_has(&follow->vports.unplugged_before, id))
		return true;
	follow->vports.awaits_other_host = true;
	return false;
}

int stops_report(struct vport_pass *pass)
{
	struct guest_stops stops = {};

	if (!pass->follow->host || pass->follow->one_guest)
		return 0;
	dict_for_each (vport, &pass->here->by_id) {
		const struct nic *nic = dict_get(&pass->nics, dict_key(vport));

		/* Look again if dfwd has not noticed yet that the device has gone. */
		if (vport->status.attached && !existing_filters_host(vport) &&
		    !if_nametoindex(string_or(vport->status.settings.dev, "")))
			pass->follow->vports.awaits_other_host = true;
		if (vport->status.attached || vport->status.held || vport->status.vm_stopped)
			continue;
		/* A guest that is merely defined on another host may have stopped before it moved
		 * there. So that neither confirms a stop, nor takes one back. */
		if (dict_has(&pass->departed, dict_key(vport)))
			*list_push(&pass->arena, &stops.departed) = vport->name;
		else if ((!nic || nic->wanted.place == GUEST_DEFINED_HERE) &&
			 platform_is_current(pass->follow, dict_key(vport)))
			*list_push(&pass->arena, &stops.stopped) = vport->name;
	}
	if (!stops.stopped.nr && !stops.departed.nr)
		return 0;
	return follow_command(pass->follow, follower_stops, &stops);
}
