/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_VPORTS_H
#define DFW_LOADER_VM_VPORTS_H

#include "libdfw/model/vports/vm_record.h"
#include "loader/change/vport_editor.h"

struct vm_vports {
	LIST_OF(struct vport *);
};

/* Lists this host's vports of the VM with this id, but none with the name `except`. */
struct vm_vports vm_vports_of(const struct vport_editor *editor, struct arena *arena,
			      const char *vm_id, const char *except);
/* Returns the VM's part of the records of these vports. */
struct vm_record vm_record_of_vports(struct arena *arena, const struct vm_vports *vports);

/* Whether dfwd has re-created it from a copy, only to block a device that has reappeared. */
bool vm_vport_is_old_copy(const struct vport *vport);
/* Whether the vport's record counts as its VM's. */
bool vm_vport_is_trusted(const struct vport *vport);

#endif
