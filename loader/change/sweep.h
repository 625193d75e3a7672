/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SWEEP_H
#define DFW_LOADER_SWEEP_H

#include "loader/state/instance.h"
#include "loader/state/vports.h"

struct sweep {
	const struct instance *instance;
	const struct object *object;
	const struct vports *vports;

	size_t next;	 /* the position of the next vport to sweep */
	bool continues;	 /* that vport's sweep has stopped, so that its events can be read */
	uint64_t due_ns; /* when the next sweep is due */
	/* when the map that remembers forcibly ended flows was last swept */
	uint64_t tombstones_ns;
};

/* Removes expired flows, from a few vports per call, so that each vport has a turn once per
 * config.sweep_interval. Expired flows match no packet anyway: the sweep frees their memory and
 * reports their end. */
void sweep_some(struct sweep *sweep);

#endif
