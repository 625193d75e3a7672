/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FLOW_COPY_H
#define DFW_LOADER_FLOW_COPY_H

#include <dfw/vport.h>

/* Descriptors of the three maps that hold a vport's flows. */
struct flow_maps {
	int flows, notes, queues;
};

/* Copies the maps into empty ones that no packet uses yet, in a form that the datapath can work on.
 * `state` is the one that will go with the copies. The caller has set the sizes of its queues, and
 * this function sets their counts. A flow whose cell lies beyond its queue's size goes to the pool.
 *
 * Returns 0 or a negative errno. -E2BIG: the flows or notes do not fit. */
int flow_maps_copy(const struct flow_maps *from, const struct flow_maps *to,
		   struct dfw_vport_state *state);

#endif
