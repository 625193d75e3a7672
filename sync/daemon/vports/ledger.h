/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_LEDGER_H
#define SYNC_DAEMON_LEDGER_H

/* The ledger is the table of sync.db with this host's role and epoch for each vport. The ledger can
 * be written on a full disk. Functions return 0, or an error of <db.h>. */

#include "common/system/db.h"
#include "sync/env.h"

/* The record is durable when this returns, after one sync. */
int ledger_write(struct db *db, const struct ledger *record);
/* Removes the vport's record. It does not sync, since a stale record is harmless. */
int ledger_drop(struct db *db, struct uuid vport);
/* Calls `each` for every record that can be read. `each` may change the ledger. */
int ledger_each(struct db *db, void (*each)(void *data, const struct ledger *record), void *data);
/* Whether a migration from or to this host has been announced, and has not ended. */
bool ledger_has_move(struct db *db);

#endif
