/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_EDIT_H
#define DFW_LOADER_VM_EDIT_H

/* The one path on which operators change VMs of any host, and machines outside: first each change
 * is planned, then all are checked, and then all enter the inventory in one transaction. Functions
 * return 0 or fail(). */

#include "libdfw/control/audit_log.h"
#include "loader/outside/machines.h"
#include "loader/vms/given_tags.h"
#include "loader/vms/vm_records.h"
#include "ops/vports/vms.h"

/* A NIC that a request means. */
struct planned_nic {
	struct vport *vport; /* NULL if it is on another host */
	json_t *entry;	     /* then that host's description */
	const struct vport_spec *old;
	struct vport_spec *spec;
};

struct planned_nics {
	LIST_OF(struct planned_nic);
};

/* A record in which a value has lost to another host's, and a request that may settle that. */
struct disputed_record {
	const char *id;
	const json_t *request;
};

struct vm_edit {
	struct vport_editor *editor;
	struct arena *arena;
	const char *host; /* whose VMs are being planned; NULL: this one's */
	struct given_tags tags;
	struct spec_changes changes;	   /* the vports of this host that change */
	struct planned_nics remote;	   /* those of other hosts */
	struct changed_vport_list changed; /* both */
	struct string_set planned;	   /* the names of all that are meant */
	struct string_list vports;	   /* the same, in the order of the plans */
	struct planned_machines machines;
	LIST_OF(struct disputed_record) disputed;
	bool is_import;	  /* an inventory says where its machines are */
	bool is_written;  /* the commit has changed the inventory */
	const char *fact; /* in a cluster: one that it has written */
};

/* Returns an edit that changes nothing yet. */
struct vm_edit vm_edit_begin(struct vport_editor *editor, struct arena *arena);

#define _cleanup_vm_edit_ _cleanup_(vm_edit_free)
void vm_edit_free(struct vm_edit *edit);

/* Plans a request of vport-set, which is given both decoded and as JSON. */
int vm_edit_plan(struct vm_edit *edit, const struct vport_edit_arguments *arguments,
		 const json_t *request);
/* Plans the end of the commit-confirm of a VM, or of one vport. */
int vm_edit_plan_confirm(struct vm_edit *edit, const struct vm_change *change);
/* Plans edits of machines outside, once at most. */
int vm_edit_plan_machines(struct vm_edit *edit, const struct machine_edit_list *edits);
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
