/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DEVICES_H
#define DFW_LOADER_DEVICES_H

#include "loader/state/dfwd.h"

/* Tracks the vports' devices as they appear, disappear and are renamed. */

/* Scans all devices. Enforces those that belong to a vport, and forgets those that have gone. */
int devices_scan(struct dfwd *d);
/* Handles the pending netlink messages. */
void devices_read(struct dfwd *d);
/* Retries failed attachments, and removes pattern vports whose devices have gone unnoticed. */
void devices_retry(struct dfwd *d);
/* Whether every existing device of a vport is enforced. */
bool devices_enforced(const struct dfwd *d);

/* Unpins the links of vports without a device. Call it at a start, after devices_scan. */
void devices_forget_former(const struct dfwd *d);

#endif
