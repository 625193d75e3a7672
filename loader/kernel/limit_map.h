/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LIMIT_MAP_H
#define DFW_LOADER_LIMIT_MAP_H

#include "loader/kernel/outer_batch.h"
#include "loader/kernel/vport_maps.h"

/* Makes an empty map `limits` for the rules of `config`. Returns its fd, or a negative errno. */
int limit_map_make(const struct object *object, const struct dfw_vport_config *config);
/* Queues a larger copy of the vport's map if the rules of `next` need one. Returns 0 or a negative
 * errno. */
int limit_map_grow(const struct object *object, const struct vport *vport,
		   const struct dfw_vport_config *next, struct outer_batch *batch);
/* Removes the entries of rules that have gone or lost their limits, once they count no flow.
 * Returns 0 or a negative errno. */
int limit_map_sweep(const struct object *object, struct vport *vport);

#endif
