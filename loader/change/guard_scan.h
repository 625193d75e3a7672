/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GUARD_SCAN_H
#define DFW_LOADER_GUARD_SCAN_H

#include "api/model/host_records.h"
#include "api/model/link_table.h"
#include "loader/kernel/ovs.h"
#include "loader/state/vports.h"

/* Decides for each device whether a guard covers it, and whether it is open. See bridge_guard.h. */

struct scanned_device {
	enum guard_kind kind; /* the kind of its guard */
	const char *under;    /* the outermost guarded switch above it; if routed, its own name */
	const char *ovs;      /* its guarded bridge of Open vSwitch, or NULL */
	const char *behind;   /* for a guarded Linux bridge: the value of `under` for its ports */
	bool filtered;	      /* a vport filters the device */
	bool trusted;
	bool open;
};

struct guard_scan {
	/* The caller sets these. */
	const struct vports *vports;
	json_t *guards;	  /* {"br0": ["eth0"], "routed:tap*": []}; the scan owns the reference */
	bool all_bridges; /* nftables cannot tell the guarded bridges from others */
	uint32_t leaving; /* a device that is about to lose its vport, or 0 */
	struct link_table table;

	struct scanned_device *devices; /* in the order of the table */
	json_t *faults; /* by key of `guards`: why it has no effect, or harms the host */
};

#define _cleanup_guard_scan_ _cleanup_(guard_scan_free)
void guard_scan_free(struct guard_scan *scan);

/* Fills `devices` and `faults`. `switches` names the ports of Open vSwitch. 0 or -ENOMEM. */
int guard_scan_run(struct guard_scan *scan, struct ovs *const *switches, size_t nr);

/* The result for a device; NULL: the scan has not seen it. */
const struct scanned_device *guard_scan_find(const struct guard_scan *scan, uint32_t ifindex);
/* Whether the guard covers a switch, or a routed device. A guard takes only the pattern that
 * nftables has, too: an asterisk at the end. */
bool guard_covers(const char *key, bool routed, const char *name);
/* The key of the first guard that covers a switch, or a routed device; NULL: none does. */
const char *guard_covering(const json_t *guards, bool routed, const char *name);
/* Returns the name or pattern in a key of `guards`, or NULL if its kind does not match `routed`. */
const char *guard_subject(const char *key, bool routed);
/* Records why a guard is ineffective or harmful, unless a reason is recorded already. */
void guard_note_fault(struct guard_scan *scan, const char *key, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

#endif
