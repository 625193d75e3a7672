/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_BYPASS_ADMISSION_H
#define DFW_LOADER_BYPASS_ADMISSION_H

#include <dfw/bypass.h>

#include "common/base/arena.h"
#include "loader/guards/guard_scan.h"

/* Decides at which devices nobody could tell the bypass from the kernel's forwarding. A device is
 * admitted only in a state that is known to be harmless. Whatever a port of the bridge, a route or
 * the guard allows needs no check here, since the bypass only repeats it. */

struct admitted_port {
	uint32_t ifindex;
	struct dfw_bypass_port port;
	bool lacks_hooks; /* it has neither a vport nor an uplink */
};

struct admitted_ports {
	LIST_OF(struct admitted_port);
};

struct admission {
	struct arena arena;
	struct admitted_ports ports;
	struct dfw_bypass summary; /* without a lease */
	bool has_routes;	   /* some port is routed */
	uint64_t silent_state;	   /* admission_silent_state() before the decision */
};

/* Examines the vports' devices, and the uplinks beside them. `guards` tells the trusted devices. */
void admission_decide(struct admission *admission, const struct vports *vports,
		      const struct guard_scan *guards);
/* Returns a hash of all that the decision rests on, and whose changes the kernel does not
 * announce. */
uint64_t admission_silent_state(const struct admission *admission);
void admission_free(struct admission *admission);

#endif
