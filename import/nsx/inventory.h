/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_NSX_INVENTORY_H
#define IMPORT_NSX_INVENTORY_H

/* The VMs of NSX as an inventory for `dfwctl vm import`. */

#include "import/nsx/export.h"

/* Reports what the policy needs of the VMs, and those that dfw cannot tell apart. `by_name` says
 * that some group selects VMs by their names. */
void nsx_diagnose_vms(const struct nsx_export *export, bool by_name);
/* Returns the inventory as JSON, with a line for each VM, in the firewall's arena. NULL if the
 * files do not list the VMs. */
const char *nsx_inventory_text(const struct nsx_export *export);

#endif
