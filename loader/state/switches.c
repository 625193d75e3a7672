// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "loader/kernel/maps.h"
#include "loader/kernel/port.h"
#include "log.h"
#include "switches.h"
#include "view_pins.h"

#define ANSWER_NS 3000000000ULL /* time for dfwsyncd to name a new vport's owner */

/* Changes the active bank's config in place. The next revision inherits the switches (stage.c). */
int switches_write(const struct object *object, struct port *port,
		   const struct dfw_port_config *next)
{
	_cleanup_close_ int map = port_open_map(object, port, "config");
	const uint32_t zero = 0;
	int r = map < 0 ? map : map_put(map, &zero, next);

	if (r < 0)
		return fail_errno(r, "vport %s: cannot switch it", port->spec->name);
	if (!(next->flags & DFW_PORT_HELD)) {
		port->held_ns = 0;
		port->pulled = false;
	} else if (!(port->config.flags & DFW_PORT_HELD)) {
		port->held_ns = monotonic_ns();
	}
	port->config = *next;
	return 0;
}

int switches_set(const struct object *object, struct port *port, uint32_t on, uint32_t off)
{
	struct dfw_port_config next = port->config;

	next.flags = (next.flags | on) & ~off;
	return next.flags == port->config.flags ? 0 : switches_write(object, port, &next);
}

void switches_hold_new(const struct object *object, bool cluster_member, struct port *port)
{
	if (!cluster_member || port->spec->arriving ||
	    switches_set(object, port, DFW_PORT_HELD, 0) < 0)
		return;
	port->answer_ns = monotonic_ns() + ANSWER_NS;
}

int switches_share(const struct object *object, struct port *port)
{
	bool shares = port->spec->share[0];

	return switches_set(object, port, shares ? DFW_PORT_SHARED : 0,
			    shares ? 0 : DFW_PORT_SHARED);
}
