/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GUARD_SCAN_H
#define DFW_LOADER_GUARD_SCAN_H

#include "libdfw/model/host_records.h"
#include "libdfw/model/vports/link_table.h"
#include "loader/kernel/ovs.h"
#include "loader/state/vports.h"
#include "loader/guards/named_guard.h"
#include "loader/guards/port_guards.h"

/* A guard blocks the ports of a bridge, or routed devices, that have no vport and are not trusted.
 * The scan decides for each device whether a guard covers it, and whether it is open, that is, may
 * pass traffic. See bridge_guard.h. */

/* With the name of a bridge of Open vSwitch: the key of the guard that device_places.h gives it.
 * Like a follower's, it blocks each new port only until dfwd has seen it. */
#define PLACE_GUARD_KEY "vports:"

struct scanned_device {
	enum guard_kind kind; /* the kind of its guard */
	/* The name by which a guard covers the device: that of the outermost guarded switch that it
	 * is connected to, or its own if it is routed. */
	const char *under;
	const char *ovs;    /* its guarded bridge of Open vSwitch, or NULL */
	const char *behind; /* for a guarded Linux bridge: the value of `under` for its ports */
	bool filtered;	    /* a vport filters the device */
	bool trusted;
	bool open;
};

struct guard_scan {
	/* The caller sets these. */
	const struct vports *vports;
	/* Each guard with its trusted devices: {"br0": ["eth0"], "routed:tap*": []}. The scan owns
	 * the reference. */
	json_t *guards;
	const struct named_guard *named; /* NULL: the scan leaves it out */
	struct guest_devices guests;	 /* the devices that vports name; the scan owns them */
	bool all_bridges;		 /* nftables cannot tell the guarded bridges from others */
	uint32_t group;			 /* the device group of open devices, see guard_group.h */
	uint32_t leaving;		 /* a device that is about to lose its vport, or 0 */
	const struct string_list *uplinks; /* their names after a change; NULL: those of `vports` */
	struct link_table table;

	struct scanned_device *devices; /* the result for each device of `table` */
	bool has_both_kinds;		/* there are guards of bridges, and of routed devices */
	json_t *faults; /* for each guard that is ineffective or harms the host, the reason */
};

#define _cleanup_guard_scan_ _cleanup_(guard_scan_free)
void guard_scan_free(struct guard_scan *scan);

/* Fills in the results. `switches` names the ports of Open vSwitch. */
void guard_scan_run(struct guard_scan *scan, struct ovs *const *switches, size_t nr);

/* Whether there is a guard of any kind. */
bool guard_scan_has_guards(const struct guard_scan *scan);
/* Whether a vport filters device i, a port of Open vSwitch, and its bridge has no guard. */
bool guard_scan_is_unplaced(const struct guard_scan *scan, size_t i);
/* The result for a device; NULL: the scan has not seen it. */
const struct scanned_device *guard_scan_find(const struct guard_scan *scan, uint32_t ifindex);
/* Whether the guard `key` covers the switch or routed device `name`. The only wildcard is a
 * trailing asterisk, as in nftables. */
bool guard_covers(const char *key, bool routed, const char *name);
/* Like guard_covering() for a bridge of Open vSwitch, but all kinds of guards count. */
const char *guard_of_ovs(const json_t *guards, const char *name);
/* Returns the name of the bridge of Open vSwitch that has this port, or NULL. */
const char *guard_scan_switch_of(struct ovs *const *switches, size_t nr,
				 const struct link_event *link);
/* Returns the bridge in a key with PLACE_GUARD_KEY, or NULL for any other key. */
const char *guard_place(const char *key);
/* Returns the name or pattern in a key of `guards`, or NULL if its kind does not match `routed`. */
const char *guard_subject(const char *key, bool routed);
/* Records why a guard is ineffective or harmful, unless a reason is recorded already. */
void guard_note_fault(struct guard_scan *scan, const char *key, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

#endif
