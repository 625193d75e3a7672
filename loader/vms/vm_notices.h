/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_NOTICES_H
#define DFW_LOADER_VM_NOTICES_H

/* What `status` says about the records of all hosts' VMs. Both lists have the name of a VM as the
 * key, and a sentence with the command that ends the notice as the value. */

#include "common/system/db.h"

/* Lists the settings that an operator and a platform have given differently. */
struct string_map vm_notices_overridden(struct db *db, struct arena *arena);
/* Lists the VMs that lack what an operator has set for an earlier vport with their id. */
struct string_map vm_notices_missed(struct db *db, struct arena *arena);

#endif
