/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_MACHINES_H
#define DFW_STORE_MACHINES_H

/* The machines outside in state.db. Each is a row of the table `settings`. */

#include "libdfw/model/vports/claims.h"
#include "libdfw/model/vports/machines.h"
#include "libdfw/store/state_db.h"

/* Reads all machines, sorted by name. A NULL `db` has none. Returns 0 or fail(). */
int saved_machines_read(struct db *db, struct arena *arena, struct machine_list *list);
/* Likewise, from the database of an instance. */
int saved_machines_of(const char *instance, struct arena *arena, struct machine_list *list);
/* Writes the changes, within a transaction whose commit reports any error. */
void saved_machines_change(struct db *db, const struct machine_change_list *changes);

struct machine_vports {
	LIST_OF(struct policy_vport);
};

/* Reads the machines as the compiler sees them. Those addresses that a machine has lost to a vport
 * are left out. Returns 0 or fail(). */
int saved_machines_as_vports(struct db *db, struct arena *arena, struct machine_vports *vports);
/* Reads what a machine has lost in conflicts. *conflict is NULL if it has lost nothing. Returns 0
 * or an error of <db.h>. */
int saved_machine_conflict(struct db *db, const char *name, struct arena *arena,
			   struct vport_conflict **conflict);

#endif
