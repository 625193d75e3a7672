/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VPORT_LIST_H
#define DFW_LOADER_VPORT_LIST_H

#include <stdbool.h>

#include <jansson.h>

#include "policy/policy.h"
#include "vport_editor.h"

/* Returns the vport that already equals `wanted`, or NULL. */
const struct vport *vport_equal(const struct vports *vports, const struct vport_spec *wanted);

struct vport_list {
	const json_t *entries; /* an array of objects as vport-add has them */
	bool prune;	/* remove vports not in the list, unless a pattern or a move made them */
	bool dry_run;	/* nothing changes */
	bool force;	/* accept the host's own devices and a lockout, and see `forwarded` */
	bool forwarded; /* by another host: without `force`, no vport may leave its running VM */
};

/* Makes the vports match the list. Checks the whole list before any change, and adds all new vports
 * or none. *response is {"added": names, "changed": names, "removed": names, "opened": devices,
 * "unchanged": number}. -EINVAL and -EEXIST: the list is wrong; the log names the vport. */
int vports_apply(struct devices *devices, const struct vport_list *list, json_t **response,
		 struct policy_errors *errors);

#endif
