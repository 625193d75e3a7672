/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_TAKEOVER_H
#define DFW_LOADER_TAKEOVER_H

#include "loader/state/vports.h"

/* An upgrade from a build whose maps ours cannot use: the steps of loader/kernel/previous.h. Errors
 * are logged. Without such a build beside ours these functions do nothing. */

struct takeover {
	const struct instance *instance;
	struct object *object;
	struct hooks *hooks;
	const struct vports *vports;

	struct previous previous; /* another build's datapath beside ours, during an upgrade */
};

/* Call it after the object is opened, before any vport is created. */
int takeover_begin(struct takeover *takeover);
/* Call it after the vports are created. Keeps held vports held: another host may have them. */
int takeover_hold(struct takeover *takeover);
/* Call it before attaching a vport. The vport joins only if the previous datapath has the
 * device. */
int takeover_meet(const struct vports *vports, struct vport *vport, uint32_t ifindex);
/* Call it after the policy is realised. Our datapath takes over. */
int takeover_finish(struct takeover *takeover);
/* Call it after object_close(). Rolls the upgrade back if our datapath does not lead yet. */
void takeover_end(struct takeover *takeover);

#endif
