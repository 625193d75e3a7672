/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DISCOVER_H
#define DFW_LOADER_DISCOVER_H

#include <stddef.h>

struct learn;
struct object;
struct vport;

/* A VM that already runs when its vport is created may stay silent for long. So for each learning
 * vport, this looks up likely addresses once in the neighbour and bridge tables, and asks the VM
 * about them. */
void discover_addresses(struct learn *learn, const struct object *object,
			struct vport *const *vports, size_t nr_vports);

#endif
