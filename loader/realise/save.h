/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SAVE_H
#define DFW_LOADER_SAVE_H

/*
 * Brings the changes of vports into state.db. One transaction takes all that the database lacks:
 * this host's vports, those that have migrated away, those of other hosts, and their conflicts.
 * So the database always has a state that dfwd once had.
 *
 * A command calls vports_begin() before it changes the kernel, so that a full disk refuses the
 * change, and vports_commit() before it answers. Changes that no command waits for are saved by
 * vports_save() at the end of a turn of the event loop. They are in force already, and may have
 * taken a right away, so they may use half of the space that is reserved for a full disk.
 */

#include "common/system/db.h"
#include "loader/realise/realised.h"
#include "libdfw/store/facts.h"

/* These return 0 or an error of <db.h>. After an error, the changes stay noted for the next try. */
int vports_begin(const struct realised *realised, struct db_transaction *transaction);
/* `gone` is a vport to delete from the database although it is still in dfwd's list, or NULL. */
int vports_commit(struct realised *realised, struct db_transaction *transaction,
		  const struct vport *gone);
int vports_save(struct realised *realised);
/* Like vports_save(), but only for this host's vports, and with all of the reserved space. */
int vports_save_urgently(struct realised *realised);

/* Whether the database lacks any change. */
bool vports_need_saving(const struct realised *realised);
/* Whether a change of this host's vports is enforced, although saving it has failed. */
bool vports_failed_to_save(const struct vports *vports);
/* The same for the vports of other hosts. */
bool remote_vports_failed_to_save(const struct realised *realised);

/* Whether the vport's record may enter the inventory. Any host can send a vport here, but none with
 * a device. */
bool vport_speaks_for_vm(const struct vport *vport);
/* Begins to write facts into this host's inventory, within a transaction. */
struct fact_writer vports_fact_writer(const struct vports *vports, struct arena *arena);

#endif
