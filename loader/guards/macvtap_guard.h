/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_MACVTAP_GUARD_H
#define DFW_LOADER_MACVTAP_GUARD_H

#include "loader/guards/device_places.h"

/*
 * Blocks the macvtap of a vport while it is not filtered, also without dfwd. A tc filter on its
 * lower device drops the frames to and from its MAC, unless the device that dfwd has last filtered
 * with that MAC still exists. The kernel itself removes a deleted device from a DEVMAP.
 *
 * The lower device does not show which macvtap a frame belongs to. So an unfiltered guest still
 * gets broadcasts, and can send with another MAC or to a macvtap beside it. No unicast comes back.
 */

struct macvtap_guard {
	bool has_maps;
	int macs;	 /* HASH: a guarded MAC -> the ifindex of its filtered device, or 0 */
	int living;	 /* DEVMAP_HASH: those devices, for as long as they exist */
	int programs[2]; /* for the ingress and the egress */
	struct ifindex_list {
		LIST_OF(uint32_t); /* malloc'd */
	} lowers;		   /* the devices that have filters */
	bool has_attached;	   /* those filters are not of a previous dfwd */
	char fault[128];	   /* why the latest update has failed, or empty */
};

/* Takes over the filters that the previous dfwd has left for these places. */
void macvtap_guard_inherit(struct macvtap_guard *guard, const struct device_places *places);
/* Makes the filters agree with the places and the scan. Returns 0 or a logged negative errno. */
int macvtap_guard_update(struct macvtap_guard *guard, const struct device_places *places,
			 const struct guard_scan *scan, const char *run_dir);
/* Lets a macvtap pass that a vport has just begun to filter. The next update repeats this. */
void macvtap_guard_admit(const struct macvtap_guard *guard, const struct link_event *link);
/* Whether the lower device of a place exists, and has no filter. */
bool macvtap_guard_is_missing(const struct device_places *places);
/* Removes the filters from all devices. Returns 0 or a negative errno. */
int macvtap_guard_end(const char *run_dir);
/* The filters stay. */
void macvtap_guard_close(struct macvtap_guard *guard);

#endif
