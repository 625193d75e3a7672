/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_NOTICES_H
#define DFW_LOADER_VM_NOTICES_H

/* What `status` says about the records of all hosts' VMs. Each list has the name of a VM as the
 * key, and a sentence with the command that ends the notice as the value. */

#include "common/system/db.h"
#include "libdfw/model/vports/vm.h"
#include "loader/change/vport_editor.h"

/* Returns the VM's name, or its id if another VM has that name, too. */
const char *vm_notices_unique_name(struct db *db, struct arena *arena, const struct vm_nic *nic);

/* Lists the settings that an operator and a platform have given differently. */
struct string_map vm_notices_overridden(struct db *db, struct arena *arena);
/* Lists the VMs that lack what an operator has set for an earlier vport with their id. */
struct string_map vm_notices_missed(struct vport_editor *editor, struct arena *arena);

/* Says why a vport of this host lacks a change of its VM's record. */
struct string_map vm_notices_underived(const struct vport_editor *editor, struct arena *arena);
/* Names each change that has lost to one from another host. */
struct string_map vm_notices_lost(struct db *db, struct arena *arena);

#endif
