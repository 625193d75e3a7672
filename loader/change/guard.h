/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GUARD_H
#define DFW_LOADER_GUARD_H

#include "loader/state/dfwd.h"

/* Guards devices early in a start, before any possibly damaged file is read, so that a failed start
 * leaves no device open. New vports deny; adopted ones keep the active policy. devices_scan() does
 * the rest later. */

/* Shuts each unenforced device that vports.json or a pattern names. Call it before opening the
 * object, which the kernel may refuse. */
void guard_shut(struct dfwd *d);
/* After the kernel has refused the datapath, shuts such devices as they appear, until a signal
 * arrives. Returns 0 or a negative errno. */
int guard_stay(struct dfwd *d);
/* Shuts a new device until guard_open(), since adding its vport may take as long as an apply. */
void guard_shut_new(struct dfwd *d, const struct link_event *event);
/* Opens shut devices that are enforced by now, or belong to no vport. Cheap when nothing is
 * shut. */
void guard_open(struct dfwd *d);

/* Enforces the unattached vports whose devices exist. */
void guard_ports(struct dfwd *d);
/* Creates vports for unowned devices that match a pattern. The uplinks must be known. */
void guard_matching(struct dfwd *d);

#endif
