/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_FORGET_H
#define DFW_LOADER_VM_FORGET_H

#include "loader/change/vport_editor.h"
#include "ops/vports/vms.h"

/* Removes from the inventory all that it has under a VM's name or id, and that no vport has. Adds
 * the id to *result if there was any. Returns 0 or fail(). */
int vm_forget(struct vport_editor *editor, struct arena *arena, const char *name,
	      struct forgotten_vm_list *result);

#endif
