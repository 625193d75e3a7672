/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_UPGRADE_H
#define DFW_LOADER_UPGRADE_H

#include "loader/state/vports.h"

/* Upgrades from a build with incompatible maps, in the steps that loader/kernel/previous.h
 * describes. Errors are logged. These functions do nothing unless such a build is loaded. */

struct upgrade {
	const struct instance *instance;
	struct object *object;
	struct hooks *hooks;
	const struct vports *vports;
	struct host_devices *host_devices;

	struct previous previous; /* another build's datapath beside ours, during an upgrade */
};

/* Call it after the object is opened, before any vport is created. */
int upgrade_begin(struct upgrade *upgrade);
/* Call it after the vports are created. Vports that were held for a migration keep dropping all
 * packets, since another host may own them. */
int upgrade_hold(struct upgrade *upgrade);
/* Call it before attaching a vport. Both datapaths run on its device only if the previous one is
 * attached there. */
int upgrade_meet(const struct vports *vports, struct vport *vport, uint32_t ifindex);
/* Call it once the policy is in the new maps. Copies the flows, and switches to the new
 * datapath. */
int upgrade_finish(struct upgrade *upgrade);
/* Call it after object_close(). Rolls the upgrade back if the new datapath has not taken over
 * yet. */
void upgrade_end(struct upgrade *upgrade);

#endif
