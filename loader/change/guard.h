/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GUARD_H
#define DFW_LOADER_GUARD_H

#include "loader/state/vports.h"

/* Guards devices early in a start, before any possibly damaged file is read, so that a failed start
 * leaves no device open. New vports deny; adopted ones keep the active policy. devices_scan() does
 * the rest later. */

struct guard {
	const struct instance *instance;
	const struct hooks *hooks;
	struct vports *vports;
	struct vport_editor *editor;

	bool shut; /* some devices are shut */
};

/* Shuts each unenforced device that vports.json or a pattern names. Call it before opening the
 * object, which the kernel may refuse. */
void guard_shut(struct guard *guard);
/* After the kernel has refused the datapath, shuts such devices as they appear, until a signal
 * arrives on the signalfd. Opens `links`. Returns 0 or a negative errno. */
int guard_stay(struct guard *guard, struct links *links, int signals);
/* Shuts a new device until guard_open(), since adding its vport may take as long as an apply. */
void guard_shut_new(struct guard *guard, const struct link_event *event);
/* Opens shut devices that are enforced by now, or belong to no vport. Cheap when nothing is
 * shut. */
void guard_open(struct guard *guard);

/* Enforces the unattached vports whose devices exist. */
void guard_vports(struct guard *guard);
/* Creates vports for unowned devices that match a pattern. The uplinks must be known. */
void guard_matching(struct guard *guard);

#endif
