/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DEVICES_H
#define DFW_LOADER_DEVICES_H

#include "loader/state/vports.h"

/* Tracks the vports' devices as they appear, disappear and are renamed. */

struct devices {
	struct vports *vports;
	struct enforcer *enforcer;
	struct uplinks *uplinks;
	struct vport_editor *editor;
	struct early_block *early_block;

	struct links links;
	/* Devices for which a pattern could make no vport. */
	struct {
		bool any;
		int pause; /* seconds between two attempts */
		int wait;
	} unmade;
};

/* Scans all devices. Enforces those that belong to a vport, and forgets those that have gone. */
int devices_scan(struct devices *devices);
/* Handles the pending netlink messages. */
void devices_read(struct devices *devices);
/* Retries failed attachments, and removes pattern vports whose devices have gone unnoticed. */
void devices_retry(struct devices *devices);

/* Unpins the links of vports without a device. They remain if the previous dfwd died in
 * attach_pass. Call it at a start, after devices_scan. */
void devices_forget_previous(const struct vports *vports);

#endif
