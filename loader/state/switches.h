/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SWITCHES_H
#define DFW_LOADER_SWITCHES_H

#include <stdbool.h>
#include <stdint.h>

#include <dfw/port.h>

/* Switches of an active vport (DFW_PORT_HELD, ...). A switch changes one word of the config
 * immediately, without a revision. */

struct object;
struct port;

/* Sets and clears flags. Errors are logged. */
int switches_set(const struct object *object, struct port *port, uint32_t on, uint32_t off);
int switches_write(const struct object *object, struct port *port,
		   const struct dfw_port_config *next);

/* In a cluster, a new vport may still run on another host. Holds it until dfwsyncd has checked,
 * with a short timeout. */
void switches_hold_new(const struct object *object, bool cluster_member, struct port *port);

/* Sets DFW_PORT_SHARED if the spec names a share group, and clears it otherwise. */
int switches_share(const struct object *object, struct port *port);

#endif
