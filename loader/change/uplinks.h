/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_UPLINKS_H
#define DFW_LOADER_UPLINKS_H

#include "loader/state/dfwd.h"

/* The uplinks of an instance: the list, its file uplinks.json, their devices. */

/* Each change is all or nothing in the kernel, in the list and on disk. -EINVAL and -EEXIST mean
 * wrong input. Errors are logged. */
int uplink_add(struct dfwd *d, const struct uplink_wish *wish, bool configured);
int uplink_set(struct dfwd *d, struct uplink *uplink, const struct uplink_wish *wish);
int uplink_del(struct dfwd *d, struct uplink *uplink);

/* Returns -EINVAL (logged) if the uplink comes from the configuration and must be changed there. */
int uplink_must_be_ours(const struct dfwd *d, const struct uplink *uplink);

/* The path of uplinks.json, in `path` of PATH_MAX bytes. */
const char *uplinks_file(const struct dfwd *d, char *path);
/* Reads uplinks.json and finds out which uplinks are attached. */
int uplinks_restore(struct dfwd *d);
/* Replaces the former programs with ours. Any error restores the former ones. */
int uplinks_upgrade(struct dfwd *d);
/* Adds, changes and removes configured uplinks to match the configuration. Errors are logged. */
void uplinks_configure(struct dfwd *d);

/* Handles a new or changed device. Returns true if it is an uplink. */
bool uplinks_seen(struct dfwd *d, uint32_t ifindex, const char *name);
/* Handles the removal of a device. */
void uplinks_gone(struct dfwd *d, uint32_t ifindex);
/* Retries failed attachments. */
void uplinks_retry(struct dfwd *d);

int uplinks_detach(struct dfwd *d);

#endif
