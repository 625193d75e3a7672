// SPDX-License-Identifier: GPL-2.0
/* Lists the migrations of state.db. Releases 0.4 to 0.8 have written version 1. */
#include "libdfw/store/migrations/migrations.h"
#include "libdfw/store/facts.h"
#include "libdfw/store/migrations/old_policies.h"
#include "libdfw/store/migrations/old_vports.h"

const struct db_migration state_db_migrations[] = {
	/* 2: Release 0.8 has this table, and 0.7 has not. */
	{.sql = "CREATE TABLE IF NOT EXISTS former_vports (vm_id TEXT NOT NULL, vm TEXT NOT NULL,"
		" uuid TEXT NOT NULL, mac TEXT NOT NULL, host TEXT NOT NULL, gone INTEGER NOT NULL,"
		" entry TEXT NOT NULL, UNIQUE (uuid, mac));"
		"CREATE INDEX IF NOT EXISTS former_vports_by_vm ON former_vports (vm_id);"
		"CREATE INDEX IF NOT EXISTS former_vports_by_time ON former_vports (gone)",
	 .convert = old_vports_convert},
	/* The tokens of a backup that may have been revoked since. */
	{.sql = "CREATE TABLE suspended_tokens (id TEXT PRIMARY KEY, expires INTEGER, token TEXT)"},
	/* What each audit log lacks. Earlier releases trimmed a log without a note, and first took
	 * the oldest entries of the user who had the most. */
	{.sql = "CREATE TABLE audit_gaps (host TEXT, failures INTEGER, who TEXT, since TEXT,"
		" until TEXT, count INTEGER, PRIMARY KEY (host, failures, who)) WITHOUT ROWID;"
		"WITH users AS (SELECT host, failures, ifnull(entry ->> 'who', '') AS who,"
		"  min(entry ->> 'time') AS first, sum(length(CAST(entry AS BLOB))) AS bytes,"
		"  max(position) AS written FROM audit WHERE json_valid(entry) GROUP BY 1, 2, 3),"
		" trimmed AS (SELECT host, failures FROM users GROUP BY 1, 2"
		"  HAVING max(written) > max(sum(bytes), 8 << 20))"
		" INSERT INTO audit_gaps SELECT host, failures, who, '', first, 0 FROM"
		"  (SELECT host, failures, who, first, max(bytes) FROM users NATURAL JOIN trimmed"
		"  GROUP BY 1, 2)"},
	/* The inventory (facts.c). `unsent` is 0, -1 if the cluster has refused the record, or the
	 * serial number of the command that has changed it. */
	{.sql = "CREATE TABLE inventory (id TEXT PRIMARY KEY, facts TEXT NOT NULL,"
		" is_bound INTEGER NOT NULL, unsent INTEGER NOT NULL);"
		"CREATE INDEX inventory_by_unsent ON inventory (unsent, is_bound);"
		"CREATE TABLE inventory_keys (key TEXT, id TEXT, PRIMARY KEY (key, id)) WITHOUT "
		"ROWID;"
		"CREATE INDEX keys_of_record ON inventory_keys (id)",
	 .convert = migrate_to_inventory},
	{.sql = "DROP TABLE former_vports; DELETE FROM settings WHERE key GLOB 'machine/*'"},
	{.convert = old_policies_convert},
	/* The packed files of a generation, as a block list. `revisions` refers to their id. */
	{.sql = BLOCKS_SCHEMA
	 "CREATE TABLE bundles (id INTEGER PRIMARY KEY, checksum INTEGER, blocks BLOB NOT NULL)",
	 .convert = migrate_texts_to_blocks},
	/* The index finds a VM's record by its UUID and by each MAC. */
	{.convert = saved_facts_reindex},
	{},
};
