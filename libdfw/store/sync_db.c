// SPDX-License-Identifier: GPL-2.0
/* Defines the tables of sync.db, and reads and writes its single values. */
#include "libdfw/store/migrations/migrations.h"
#include "libdfw/store/sync_db.h"

static const char schema[] =
	/* Single values; see enum sync_setting. */
	"CREATE TABLE settings (key TEXT PRIMARY KEY, value NOT NULL) WITHOUT ROWID;"
	/* The signed entries of the cluster log, in the order of their arrival. */
	"CREATE TABLE log (id INTEGER PRIMARY KEY AUTOINCREMENT, line TEXT NOT NULL);"
	/* The files of each recent policy, named by their hash. */
	"CREATE TABLE objects (id INTEGER PRIMARY KEY, name BLOB UNIQUE, content BLOB NOT NULL);"
	/* This host's role in the ownership and migration of each vport; see struct ledger. */
	"CREATE TABLE ledger (vport BLOB PRIMARY KEY, epoch INTEGER, move INTEGER, peer INTEGER,"
	" role INTEGER) WITHOUT ROWID;"
	/* What the other hosts have published about themselves and their vports, as signed messages
	 * that dfwsyncd replays in order at its start. */
	"CREATE TABLE registry (id INTEGER PRIMARY KEY, frame BLOB NOT NULL);";

const struct db_format sync_db_format = {
	.name = "cluster database",
	.application_id = 0x64667702,
	.first_version = 1,
	.schema = schema,
	.migrations = sync_db_migrations,
	.reserve_bytes = 2 << 20,
	.defers_checkpoints = true,
};

static const char *const keys[] = {
	[SYNC_INCARNATION] = "incarnation",
	[SYNC_PUBLISHED] = "published",
	[SYNC_LOG_APPLIED] = "log_applied",
	[SYNC_NEXT_SEAL] = "next_seal",
	[SYNC_PEERS] = "peers",
	[SYNC_REGISTRY_HOST] = "registry_host",
	[SYNC_REGISTRY_WHOLE] = "registry_whole",
	[SYNC_TRUST_BUNDLE] = "trust_bundle",
	[SYNC_TRUST_RIVALS] = "trust_rivals",
};

int sync_db_set(struct db *db, unsigned int mode, enum sync_setting setting, struct db_value value)
{
	/* An unchanged value causes no write, so retries do not use up the space that is reserved
	 * for a full disk. */
	return db_run_as(db, mode,
			 "INSERT INTO settings VALUES (?1, ?2)"
			 " ON CONFLICT (key) DO UPDATE SET value = ?2 WHERE value != ?2",
			 DB_TEXT(keys[setting]), value);
}

struct db_query sync_db_get(struct db *db, enum sync_setting setting)
{
	return db_query(db, "SELECT value FROM settings WHERE key = ?", DB_TEXT(keys[setting]));
}

uint64_t sync_db_number(struct db *db, enum sync_setting setting)
{
	_cleanup_query_ struct db_query query = sync_db_get(db, setting);

	db_next(&query);
	return (uint64_t)db_int(&query, 0);
}
