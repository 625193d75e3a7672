// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "loader/kernel/maps.h"
#include "loader/kernel/vport_maps.h"
#include "log.h"
#include "switches.h"
#include "api/pins/view_pins.h"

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
