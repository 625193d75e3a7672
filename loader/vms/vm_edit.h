/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_EDIT_H
#define DFW_LOADER_VM_EDIT_H

/* Changes the settings of VMs and NICs: first each change is planned, then all are checked, and
 * then all are made in one transaction and one revision. Functions return 0 or fail(). */

#include "libdfw/control/audit_log.h"
#include "loader/vms/vm_records.h"
#include "ops/vports/vms.h"

struct vm_edit {
	struct vport_editor *editor;
	struct arena *arena;
	struct spec_changes changes; /* the vports that change */
	struct string_set planned;   /* the names of all that are meant */
	struct string_list vports;   /* the same, in the order of the plans */
};

#define _cleanup_vm_edit_ _cleanup_(vm_edit_free)
void vm_edit_free(struct vm_edit *edit);

/* Plans a request of vport-set, which is given both decoded and as JSON. */
int vm_edit_plan(struct vm_edit *edit, const struct vport_edit_arguments *arguments,
		 const json_t *request);
/* Plans the end of the commit-confirm of a VM, or with `only_nic` of a vport. */
int vm_edit_plan_confirm(struct vm_edit *edit, const char *name, bool only_nic);
/* Plans to give a vport an earlier record back. */
int vm_edit_plan_undo(struct vm_edit *edit, const struct earlier_record *earlier);
/* Checks the planned changes against this host and the cluster. */
int vm_edit_check(const struct vm_edit *edit, struct force force);
/* For a dry run: makes those checks of vm_edit_commit() that compile no rules. */
int vm_edit_try(const struct vm_edit *edit);
/* Makes them, and adds them to the entry of the audit log. Policy errors go to *errors. */
int vm_edit_commit(struct vm_edit *edit, struct audited_request *audited,
		   struct policy_errors *errors);

/* Reads the time within which a vport must be confirmed, or else falls back to monitor mode. */
int vm_edit_read_confirm(struct vport_spec *spec, bool is_new,
			 const struct vport_edit_arguments *arguments);
/* Takes an operator's request for a vport that moves here, and that has its owner's settings. */
int vm_edit_read_moved(struct vport_spec *spec, const json_t *request);

#endif
