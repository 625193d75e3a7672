/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_XDP_H
#define DFW_LOADER_XDP_H

#include <stdint.h>

#include "loader/kernel/object.h"

/*
 * Our program at an uplink's XDP hook, attached by libxdp. If the kernel has freplace programs,
 * ours shares the hook and runs last, since later programs would miss the packets that it takes.
 * Otherwise it runs alone. It stays attached when dfwd ends.
 */

struct xdp_hook {
	uint32_t ifindex;
	uint32_t index;	 /* the uplink's number */
	bool generic;	 /* on skbs, not at the driver */
	const char *pin; /* path of the program's pin */
};

struct xdp_state {
	bool attached;
	bool generic;
	uint32_t dispatcher; /* id of libxdp's dispatcher, 0: our program is alone */
};

/* Finds out how our program is attached. A program is ours if it uses our maps. */
int xdp_find(const struct object *object, uint32_t ifindex, struct xdp_state *state);

/* Loads, attaches and pins our program. It replaces our previous one without a gap. -EBUSY: another
 * program does not share the hook. -EOPNOTSUPP: the driver or the device's setup rules out XDP.
 * These errors change nothing and are not logged. */
int xdp_attach(const struct object *object, const struct xdp_hook *hook);

/* Removes our pin and libxdp's pins after the device has gone. */
void xdp_forget(uint32_t ifindex, uint32_t dispatcher, const char *pin);

/* Detaches our program, if it is attached. It is recognised by using the instance's map `paths`.
 * -ESTALE: that descriptor is invalid, and the device has a program of an unknown dfw instance. */
int xdp_end(int paths, uint32_t ifindex);

#endif
