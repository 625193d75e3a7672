/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PATHS_H
#define DFW_LOADER_PATHS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <dfw/path.h>

struct bridges;

/* A device as `devices` has it. */
struct bridged_device {
	uint32_t ifindex;
	struct dfw_device value;
	bool counted;	     /* `filters` holds until the kernel reports a change */
	uint32_t filters[2]; /* the number of its tc filters, at ingress and egress */
};

/* Lists sorted by ifindex, which is the first member of their elements. */
int compare_ifindex(const void *a, const void *b);
struct bridged_device *bridged_device_find(struct bridged_device *list, size_t nr,
					   uint32_t ifindex);

/* Ends all paths. */
void paths_end(struct bridges *bridges);
/* Whether the device takes part in the fast path, as a vport or an uplink. */
bool paths_have_device(const struct bridges *bridges, uint32_t ifindex);

#endif
