// SPDX-License-Identifier: GPL-2.0
/* Lists the migrations of sync.db. Releases 0.7 to 0.9 have written version 1. */
#include "libdfw/store/migrations/migrations.h"

const struct db_migration sync_db_migrations[] = {
	/* 2: An object is a block list. */
	{.sql = BLOCKS_SCHEMA
	 "ALTER TABLE objects RENAME TO whole_objects;"
	 "CREATE TABLE objects (id INTEGER PRIMARY KEY, name BLOB UNIQUE, blocks BLOB NOT NULL)",
	 .convert = migrate_objects_to_blocks},
	{},
};
