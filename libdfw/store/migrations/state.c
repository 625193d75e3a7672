// SPDX-License-Identifier: GPL-2.0
/* Lists the migrations of state.db. Releases 0.7 and 0.8 have written version 1. */
#include "libdfw/store/migrations/migrations.h"

const struct db_migration state_db_migrations[] = {
	/* 2: Release 0.8 has this table, and 0.7 has not. */
	{.sql = "CREATE TABLE IF NOT EXISTS former_vports (vm_id TEXT NOT NULL, vm TEXT NOT NULL,"
		" uuid TEXT NOT NULL, mac TEXT NOT NULL, host TEXT NOT NULL, gone INTEGER NOT NULL,"
		" entry TEXT NOT NULL, UNIQUE (uuid, mac));"
		"CREATE INDEX IF NOT EXISTS former_vports_by_vm ON former_vports (vm_id);"
		"CREATE INDEX IF NOT EXISTS former_vports_by_time ON former_vports (gone)"},
	/* The tokens of a backup that may have been revoked since. */
	{.sql = "CREATE TABLE suspended_tokens (id TEXT PRIMARY KEY, expires INTEGER, token TEXT)"},
	{},
};
