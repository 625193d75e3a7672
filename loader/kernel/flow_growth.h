/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FLOW_GROWTH_H
#define DFW_LOADER_FLOW_GROWTH_H

#include "loader/kernel/vport_maps.h"

/* The three steps that give a vport a larger map `flows` while packets use it, see
 * bpf/track/growth.h. Each queues a change in `batch`, which the caller must write before the next
 * step. They return 0 or a negative errno. The last two ignore a vport that is not growing. */

/* Makes a map for so many entries, which follows the changes of the vport's flows. */
int flow_growth_begin(const struct object *object, struct vport *vport, uint32_t entries,
		      struct outer_batch *batch);
/* Copies the other flows, and puts the new map in the old one's place. Errors are logged. */
int flow_growth_switch(const struct object *object, struct vport *vport, struct outer_batch *batch);
/* Pins the map that packets use now, and lets the other go. So it also recovers from an error or a
 * crash in any step. Errors are logged. */
int flow_growth_end(const struct object *object, struct vport *vport, struct outer_batch *batch);

#endif
