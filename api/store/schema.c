// SPDX-License-Identifier: GPL-2.0
/* Defines the tables of state.db. A record is stored as JSON, so that a new field needs no new
 * schema; only the values that rows are searched by have columns of their own. */
#include "state_db.h"

static const char schema[] =
	/* `handle` is the name of a vport of this host, whose `host` is empty, and the uuid of a
	 * remote one. The three tables after this one also belong to vports.h. */
	"CREATE TABLE vports (id INTEGER PRIMARY KEY, remote INTEGER NOT NULL,"
	" handle TEXT NOT NULL, host TEXT NOT NULL, entry TEXT NOT NULL, UNIQUE (remote, handle));"
	"CREATE TABLE vport_keys (key TEXT, vport INTEGER REFERENCES vports ON DELETE CASCADE,"
	" PRIMARY KEY (key, vport)) WITHOUT ROWID;"
	"CREATE INDEX keys_of_vport ON vport_keys (vport);"
	"CREATE TABLE vport_conflicts (uuid TEXT PRIMARY KEY, has_lost INTEGER NOT NULL,"
	" conflict TEXT NOT NULL) WITHOUT ROWID;"
	"CREATE TABLE migrated_vports (id INTEGER PRIMARY KEY, entry TEXT NOT NULL);"

	/* Single values; see state_get(). */
	"CREATE TABLE settings (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;"

	/* policies.c. `description` is the bundle without its files; `texts` and `previous_texts`
	 * are their ids. `state` is an enum revision_state. */
	"CREATE TABLE revisions (serial INTEGER PRIMARY KEY AUTOINCREMENT, generation INTEGER,"
	" state INTEGER, object TEXT, lost INTEGER, texts INTEGER, previous_texts INTEGER,"
	" description TEXT, UNIQUE (generation, state));"
	"CREATE TABLE policy_texts (id INTEGER PRIMARY KEY, hash INTEGER, files TEXT NOT NULL);"
	"CREATE TABLE staged_policy (id INTEGER PRIMARY KEY, staged_at INTEGER, bundle TEXT);"

	/* members.c */
	"CREATE TABLE members (name TEXT, last BLOB, chunk BLOB, PRIMARY KEY (name, last));"

	/* tokens.c */
	"CREATE TABLE tokens (id TEXT PRIMARY KEY, expires INTEGER, token TEXT);"

	/* rule_hits.c */
	"CREATE TABLE rule_hits (rule INTEGER, direction INTEGER, action INTEGER, since INTEGER,"
	" gone_packets INTEGER, gone_bytes INTEGER, gone_flows INTEGER, gone_last_hit INTEGER,"
	" packets INTEGER, bytes INTEGER, flows INTEGER, last_hit INTEGER,"
	" PRIMARY KEY (rule, direction)) WITHOUT ROWID;"

	/* audit.c */
	"CREATE TABLE audit (host TEXT, failures INTEGER, position INTEGER, entry TEXT,"
	" PRIMARY KEY (host, failures, position));";

const struct db_format state_db_format = {
	.name = "state database",
	.application_id = 0x64667701,
	.version = 1,
	.schema = schema,
	.reserve_bytes = 2 << 20,
};
