/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SWITCHES_H
#define DFW_LOADER_SWITCHES_H

#include <stdbool.h>
#include <stdint.h>

#include <dfw/vport.h>

/* Switches of an active vport (DFW_VPORT_HELD, ...). A switch changes one word of the config
 * immediately, without a revision. */

struct object;
struct vport;

/* Sets and clears flags. Errors are logged. */
int switches_set(const struct object *object, struct vport *vport, uint32_t on, uint32_t off);
int switches_write(const struct object *object, struct vport *vport,
		   const struct dfw_vport_config *next);

/* In a cluster, a new vport may still run on another host. Holds it until dfwsyncd has checked,
 * with a short timeout. */
void switches_hold_new(const struct object *object, bool cluster_member, struct vport *vport);

/* Sets DFW_VPORT_SHARED if the spec names a share group, and clears it otherwise. */
int switches_share(const struct object *object, struct vport *vport);

#endif
