/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_MACHINES_H
#define DFW_STORE_MACHINES_H

/* The machines outside in state.db. Each is a record of the inventory. */

#include "libdfw/model/vports/claims.h"
#include "libdfw/store/facts.h"

/* Reads all machines, sorted by name. A NULL `db` has none. Returns 0 or fail(). */
int saved_machines_read(struct db *db, struct arena *arena, struct machine_list *list);
/* Returns the id of the record of the machine with this name, or NULL. */
const char *saved_machine_id(struct db *db, struct arena *arena, const char *name);
/* Returns the machine with this name, or NULL. */
struct machine *saved_machine(struct db *db, struct arena *arena, const char *name);
/* Writes the facts of a change. Its `before` is a result of saved_machine(). */
void saved_machine_write(struct fact_writer *writer, const struct machine_change *change);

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
