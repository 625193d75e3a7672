/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_MIGRATIONS_H
#define DFW_STORE_MIGRATIONS_H

/*
 * The migrations of each database, oldest first. To change a schema or the meaning of stored data,
 * append a step, and check its result in selftests/state/migrations.c. Never edit a database's
 * first schema, nor a step that has been released: a new database runs all steps too.
 *
 * A step's `convert` sees the tables as they are at that step. So if it calls functions of the
 * store, a later change of their tables must keep it working, which that test shows.
 */

#include "common/system/db.h"

extern const struct db_migration state_db_migrations[];
extern const struct db_migration sync_db_migrations[];
extern const struct db_migration flow_db_migrations[];

/* Moves what release 0.8 has kept of VMs and machines into the inventory. */
int migrate_to_inventory(struct db *db);
/* Does that for the vports of this host alone. */
int migrate_vports_to_inventory(struct db *db);

/* The table of libdfw/store/blocks.h. */
#define BLOCKS_SCHEMA                                                                        \
	"CREATE TABLE blocks (id INTEGER PRIMARY KEY, hash INTEGER, content BLOB NOT NULL);" \
	"CREATE INDEX blocks_by_hash ON blocks (hash);"

/* Moves the rows of `policy_texts` into `bundles`, and drops that table. */
[[nodiscard]] int migrate_texts_to_blocks(struct db *db);
/* Likewise moves those of `whole_objects` into `objects`. */
[[nodiscard]] int migrate_objects_to_blocks(struct db *db);

#endif
