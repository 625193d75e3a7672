/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STATE_DB_H
#define DFW_STATE_DB_H

/*
 * state.db is the SQLite database in which dfwd keeps its state. schema.c lists the tables, and the
 * other files of this folder read and write them.
 *
 * While dfwd runs, it is the only writer, with one transaction for each change. Any other program
 * opens the file read-only, and needs no daemon. If the file is damaged or lost, dfwd refuses to
 * start: the kernel goes on enforcing what it has, and the devices of other VMs are blocked.
 */

#include "common/system/db.h"

#define STATE_DB_FILE "state.db"
/* This file tells a lost database from one that was never made. It also holds the number of
 * durable changes, because SQLite silently ignores the damaged end of a write-ahead log. */
#define STATE_DB_MARK "state.created"
/* Counts the transactions that have changed the vports of this host. */
#define SETTING_VPORT_CHANGES "vport_changes"

extern const struct db_format state_db_format;

/* Opens the database of a state directory for writing, and creates it at the first start. Returns
 * 0, or fail() with advice for the operator. */
int state_db_open(const char *directory, struct db **db);
/* Keeps other processes from opening the database for writing, until *lock is closed. A program
 * that takes this lock, and then finds that dfwd does not run, may write. Returns 0 or fail(). */
int state_db_lock(const char *directory, int *lock);
/* Like state_db_open(), for a caller that has the lock. */
int state_db_open_locked(const char *directory, struct db **db);

/* Opens it for reading. Returns 0; -ENOENT without a message if dfwd has never run there; or
 * fail(), which is -EPERM if the caller may not read it. */
int state_db_read_at(const char *directory, struct db **db);
/* Like state_db_read_at(), for the state directory of an instance. */
int state_db_read(const char *instance, struct db **db);

/* Counts the current transaction as a change whose loss must not go unnoticed: one of this host's
 * vports, uplinks, guards, active policy, members of groups or tokens. */
void state_db_count_change(struct db *db);
/* Returns the number of such changes. */
int64_t state_db_changes(struct db *db);
/* Returns -ESTALE by fail() if the database lacks changes that STATE_DB_MARK has counted. */
int state_db_check_mark(const char *directory, struct db *db);

/* The table `settings` holds single values by key, each of a type of <record.h>. Reading a missing
 * one clears *value, and returns -ENOENT without a message. */
#define state_get(db, key, type, arena, value)                                            \
	db_get_record(db, type, arena, value, "SELECT value FROM settings WHERE key = ?", \
		      DB_TEXT(key))
#define state_set(db, key, type, value) \
	db_run(db, "REPLACE INTO settings VALUES (?, ?)", DB_TEXT(key), DB_RECORD(type, value))
#define state_unset(db, key) db_run(db, "DELETE FROM settings WHERE key = ?", DB_TEXT(key))

#endif
