/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_BRIDGES_H
#define DFW_LOADER_BRIDGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include <dfw/path.h>

#include "loader/kernel/netfilter.h"

/* dfwd's part of the bridge bypass, by which the datapath forwards frames directly between uplinks
 * and VMs instead of through the Linux bridge.
 *
 * The datapath learns and caches the forwarding paths by itself. dfwd lists the eligible devices in
 * the BPF map `devices`, and invalidates all paths when a device, a bridge, its VLANs or its
 * forwarding database change. A device is not eligible if its frames would skip some processing,
 * such as netfilter or tc: see DFW_BYPASS_BLOCKERS. The bypass runs on a lease that dfwd renews, so
 * it ends a few seconds after dfwd does. */

struct bridges {
	const struct object *object;
	const struct vports *vports;

	struct mnl_socket *socket; /* rtnetlink: links, bridges' tables, queueing disciplines */
	struct netfilter netfilter;
	struct dfw_path_state *state; /* the BPF map `path_state`, through mmap() */
	struct bridged_device *known; /* our copy of `devices` */
	size_t nr_known;
	bool dirty;	   /* something has changed since the last full scan */
	uint64_t renew_ns; /* when the bypass's leases must be renewed */
	bool guard_dirty;  /* the rules that block devices without a vport need an update */
};

int bridges_open(struct bridges *bridges);
void bridges_close(struct bridges *bridges);

/* Invalidates all cached paths of the bridge bypass. */
void paths_end(struct bridges *bridges);
/* Invalidates all cached bypass paths, and schedules a scan of all devices. */
void bridges_changed(struct bridges *bridges);
/* Handles the pending rtnetlink messages. */
void bridges_read(struct bridges *bridges);
/* Handles the pending messages of nftables, on `netfilter.socket`. */
void bridges_read_netfilter(struct bridges *bridges);
/* Called many times a second. Runs the scan that bridges_changed has scheduled. */
void bridges_tick(struct bridges *bridges);

#endif
