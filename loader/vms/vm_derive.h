/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_DERIVE_H
#define DFW_LOADER_VM_DERIVE_H

/*
 * Derives the vports of all hosts from the inventory. Each host does so for its own vports, and
 * publishes them. It does so for another host's vport as long as that has an older record, so a
 * change holds here even while the VM's host is away. No vport ever gets an older record.
 */

#include "libdfw/store/facts.h"
#include "libdfw/model/vports/machines.h"
#include "loader/change/vport_editor.h"

/* Notes that the record of the VM with this id has changed. */
void vm_derive_note(struct vport_editor *editor, const char *vm_id);
/* Likewise for this host's VMs that may borrow from the VMs with these ids; NULL stands for all. */
void vm_derive_note_borrowers(struct vport_editor *editor, const struct string_set *vm_ids);
/* Likewise for the VMs that are these machines outside, or have their MACs. */
void vm_derive_note_machines(struct vport_editor *editor,
			     const struct machine_change_list *changes);
/* Derives the noted VMs, and the vports that were saved. Returns 0, or fail() if a vport of this
 * host cannot take its change; that is tried again later. */
int vm_derive_due(struct vport_editor *editor);
/* Takes other hosts' vports as dfwsyncd reports them, and derives them in place. */
void vm_derive_reported(struct vport_editor *editor, json_t *vports);
/* Lets the record of another host's vport enter the inventory, if that has none, or if it is
 * newer and its host is lost. */
void vm_derive_adopt(struct fact_writer *writer, const json_t *entry,
		     const struct vport_spec *spec);
/* Notes all vports of this host, since dfwd may have ended before it had derived them. */
void vm_derive_start(struct vport_editor *editor);
void vm_derive_stop(struct vport_editor *editor);

#endif
