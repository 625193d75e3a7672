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

/* Lists the machines that have this MAC. */
struct machine_list saved_machines_with_mac(struct db *db, struct arena *arena, const char *mac);

#define MACHINE_GUEST_FIELDS(F)                                                                   \
	F(string, vm, VIEWER, "name of the VM")                                                   \
	F(string, id, VIEWER, "its id")                                                           \
	F(optional_string, host, VIEWER, "its host; missing: this one", .omit_empty = true)       \
	F(boolean, runs, VIEWER, "false: it is stopped, so the original has its addresses")       \
	F(boolean, unannounced, VIEWER, "true: no wave has announced it, so it is in quarantine", \
	  .omit_empty = true)
RECORD_DECLARE(machine_guest, MACHINE_GUEST_FIELDS);

/* Returns a struct machine_guest by the name of each machine that a VM is, or whose MAC it has. Of
 * several VMs, one that runs is taken. Unless `name` is NULL, it looks only for that machine. */
struct hash_table saved_machine_guests(struct db *db, struct arena *arena, const char *name);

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
