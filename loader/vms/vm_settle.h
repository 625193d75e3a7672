/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_SETTLE_H
#define DFW_LOADER_VM_SETTLE_H

/* Writes into the inventory who a guest is: the heir of a known VM's record, or a new VM. */

#include "libdfw/store/facts.h"
#include "loader/change/vport_editor.h"
#include "ops/vports/vm_settle.h"

/* Serves `vm-settle`. Returns 0 or fail(). */
[[nodiscard]] int vm_settle(struct vport_editor *editor, struct arena *arena,
			    const struct vm_settle_arguments *arguments,
			    struct settled_vm_list *result);
/* For `vm forget`, within its transaction: takes the VM with this id for a new one. Returns 0, or
 * fail() if a VM with another id may be this one, and would lose its denials. */
[[nodiscard]] int vm_settle_forgotten(struct vport_editor *editor, struct fact_writer *writer,
				      const char *vm_id);

#endif
