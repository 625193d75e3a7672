/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_INVENTORY_INTAKE_H
#define DFW_LOADER_INVENTORY_INTAKE_H

/* Merges facts from other hosts into this host's inventory, and enforces them. The functions return
 * 0 or fail(). */

#include "loader/change/vport_editor.h"
#include "ops/vports/inventory_sync.h"

/* Takes records from the cluster log. *error is set if they are saved, but not all in force. */
int inventory_take_logged(struct vport_editor *editor, struct arena *arena,
			  const struct inventory_delivery *delivery, const char **error);
/* Whether the cluster log would refuse a new record. */
bool inventory_is_full(struct db *db);
/* Takes facts from a host without the operator role, to bring them into the cluster log. It speaks
 * only for VMs that no other host has. The ids of the other records go to *refused. */
int inventory_take_submitted(struct vport_editor *editor, struct arena *arena, const char *host,
			     struct facts *facts, struct string_list *refused);

#endif
