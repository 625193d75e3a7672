/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VPORT_LIST_H
#define DFW_LOADER_VPORT_LIST_H

#include "ops/vports/vport_records.h"
#include "policy/policy.h"
#include "loader/change/vport_editor.h"

/* Returns the vport that already equals `wanted`, or NULL. */
const struct vport *vport_equal(const struct vports *vports, const struct vport_spec *wanted);

struct vport_list {
	const struct vport_apply_arguments *request;
	bool forwarded; /* sent by another host: only `force` may take a vport from a running VM */
};

/* Makes the vports match the list. Checks the whole list before any change, and adds all new vports
 * or none. Fills the zeroed *result from `arena`. -EINVAL and -EEXIST: the list is wrong; the log
 * names the vport. */
int vports_apply(struct devices *devices, const struct vport_list *list, struct arena *arena,
		 struct vport_apply_result *result, struct policy_errors *errors);

#endif
