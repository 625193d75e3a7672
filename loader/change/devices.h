/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DEVICES_H
#define DFW_LOADER_DEVICES_H

#include "common/base/dict.h"
#include "loader/state/vports.h"

/* Tracks the vports' devices as they appear, disappear and are renamed. */

struct devices {
	struct vports *vports;
	struct enforcer *enforcer;
	struct uplinks *uplinks;
	struct vport_editor *editor;
	struct early_block *early_block;

	struct links links;
	struct string_set returning; /* for moves_return(), while devices are being read */
	/* Retry state for devices whose vport could not be created automatically. */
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
/* Retries failed attachments, and removes automatically created vports whose devices have
 * disappeared unnoticed. */
void devices_retry(struct devices *devices);

/* Unpins the BPF links of vports that have no device. They are left over if the previous dfwd died
 * while passing a device to another vport. Call it at a start, after devices_scan(). */
void devices_forget_previous(const struct vports *vports);

#endif
