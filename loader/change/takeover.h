/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_TAKEOVER_H
#define DFW_LOADER_TAKEOVER_H

#include "loader/state/vports.h"

/* Upgrades from a build with incompatible maps, in the steps that loader/kernel/previous.h
 * describes. Errors are logged. These functions do nothing unless such a build is loaded. */

struct takeover {
	const struct instance *instance;
	struct object *object;
	struct hooks *hooks;
	const struct vports *vports;
	struct host_devices *host_devices;

	struct previous previous; /* another build's datapath beside ours, during an upgrade */
};

/* Call it after the object is opened, before any vport is created. */
int takeover_begin(struct takeover *takeover);
/* Call it after the vports are created. Vports that were held for a migration keep dropping all
 * packets, since another host may own them. */
int takeover_hold(struct takeover *takeover);
/* Call it before attaching a vport. Both datapaths run on its device only if the previous one is
 * attached there. */
int takeover_meet(const struct vports *vports, struct vport *vport, uint32_t ifindex);
/* Call it once the policy is in the new maps. Copies the flows, and switches to the new
 * datapath. */
int takeover_finish(struct takeover *takeover);
/* Call it after object_close(). Rolls the upgrade back if the new datapath has not taken over
 * yet. */
void takeover_end(struct takeover *takeover);

#endif
