/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_BRIDGES_H
#define DFW_LOADER_BRIDGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include <dfw/path.h>

/*
 * dfwd's part of the fast path. The datapath learns paths by itself. dfwd lists the devices that
 * take part (`devices`), and ends all paths when a device, a bridge, its VLANs or its stations
 * change. Without dfwd, paths only age out.
 */

struct dfwd;

struct bridges {
	struct mnl_socket *socket; /* rtnetlink: links, bridges' tables, queueing disciplines */
	int fd;
	struct dfw_path_state *state; /* the mapped value of `path_state` */
	struct bridged_device *known; /* our copy of `devices` */
	size_t nr_known;
	bool dirty;	   /* something has changed since the last full scan */
	uint64_t renew_ns; /* when leases are due */

	/* The state of <bridge_guard.h>. */
	json_t *guarded; /* set by commands; bridges and trusted devices: {"br0": ["eth0"]} */
	uint32_t *open;	 /* indices of the devices that the table lets through */
	size_t nr_open;
	bool guards_all; /* the kernel cannot tell one bridge from another */
	bool guard_dirty;
	uint64_t guard_ns; /* when to check next that the table exists */
};

int bridges_open(struct dfwd *d);
void bridges_close(struct dfwd *d);

/* Ends all paths and schedules a full scan. */
void bridges_changed(struct dfwd *d);
/* Handles the pending rtnetlink messages. */
void bridges_read(struct dfwd *d);
/* Called many times a second. Runs the scan that bridges_changed has scheduled. */
void bridges_tick(struct dfwd *d);

#endif
