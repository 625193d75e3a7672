/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_UPLINKS_H
#define DFW_LOADER_UPLINKS_H

#include "loader/hooks/uplink.h"
#include "loader/state/vports.h"

/* The uplinks of an instance. The list is saved in state.db. */

struct uplinks {
	const struct instance *instance;
	const struct object *object;
	const struct hooks *hooks;
	const struct vports *vports;
	struct events *events;

	struct uplink *list[DFW_MAX_UPLINKS]; /* indexed by uplink number; NULL: unused */
};

/* Each change is all or nothing in the kernel, in the list and on disk. -EINVAL and -EEXIST mean
 * wrong input. Errors are logged. */
int uplink_add(struct uplinks *uplinks, const struct uplink_spec *requested, bool configured);
int uplink_set(struct uplinks *uplinks, struct uplink *uplink, enum uplink_mode mode);
int uplink_del(struct uplinks *uplinks, struct uplink *uplink);

/* Returns -EINVAL (logged) if the uplink comes from the configuration and must be changed there. */
int uplink_must_be_ours(const struct uplinks *uplinks, const struct uplink *uplink);

/* Reads state.db and finds out which uplinks are attached. */
int uplinks_restore(struct uplinks *uplinks);
/* Replaces the previous programs with ours. Any error restores the previous ones. */
int uplinks_upgrade(struct uplinks *uplinks);
/* Adds, changes and removes configured uplinks to match the configuration. Errors are logged. */
void uplinks_configure(struct uplinks *uplinks);

/* Handles a new or changed device. Returns true if it is an uplink. */
bool uplinks_seen(struct uplinks *uplinks, uint32_t ifindex, const char *name);
/* Handles the removal of a device. */
void uplinks_gone(struct uplinks *uplinks, uint32_t ifindex);
/* Once a second: retries failed attachments, restores lost XDP programs, and renews leases. */
void uplinks_retry(struct uplinks *uplinks);

int uplinks_detach(struct uplinks *uplinks);

#endif
