/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_BRIDGE_GUARD_H
#define DFW_LOADER_BRIDGE_GUARD_H

#include "link_table.h"
#include "loader/state/vports.h"

/*
 * A guarded bridge forwards frames only on bridge ports that a vport enforces or that are trusted.
 * The nftables table dfw-INSTANCE of the bridge family ensures that, even while dfwd is dead. It
 * matches devices by index, so a new device with a known name is shut. At boot, guard.nft in the
 * state directory restores the table before dfwd starts.
 */

struct bridge_guard {
	const struct instance *instance;
	const struct vports *vports;
	struct bridges *bridges;

	json_t *guarded; /* set by commands; bridges and trusted devices: {"br0": ["eth0"]} */
	uint32_t *open;	 /* indices of the devices that the table lets through */
	size_t nr_open;
	bool guards_all;   /* the kernel cannot tell one bridge from another */
	uint64_t check_ns; /* when to check next that the table exists */
};

/* Reads bridges.json and brings the table into force. 0 or a negative errno, logged. */
int bridge_guard_open(struct bridge_guard *guard);
void bridge_guard_close(struct bridge_guard *guard);
/* Many times a second: tells the table which devices are enforced, if that has changed. */
void bridge_guard_tick(struct bridge_guard *guard);
/* Rebuilds the table after the configuration or the uplinks have changed. */
void bridge_guard_configure(struct bridge_guard *guard);

/* Guards the bridge, which need not be there yet. `trusted`: an array of names of devices. -EINVAL:
 * wrong input. */
int bridge_guard(struct bridge_guard *guard, const char *bridge, const json_t *trusted);
/* Stops guarding the bridge. */
int bridge_open(struct bridge_guard *guard, const char *bridge);

enum guard_verdict {
	GUARD_NONE,
	GUARD_SHUTS,
	GUARD_TRUSTS,
};
/* The guard's effect on a device of the table that has no vport. */
enum guard_verdict bridge_guard_verdict(const struct bridge_guard *guard, struct link_table *table,
					const struct link_event *link);

/* Takes the table away until the next start, whether a daemon runs or not. 0 or a negative errno,
 * logged. */
int bridge_guard_end(const char *instance, const char *run_dir);

#endif
