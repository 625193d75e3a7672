// SPDX-License-Identifier: GPL-2.0
/* Defines the tables of state.db in its first version; migrations/state.c has the later changes. A
 * record is stored as JSON, so that a new field needs no new schema; only the values that rows are
 * searched by have columns of their own. */
#include "libdfw/store/schema.h"

const char state_db_schema[] =
	/* The vports of all hosts, their search index, their conflicts, and those that have
	 * migrated away (vports.c). For a local vport, `handle` is its name and `host` is empty.
	 * For a remote one, `handle` is its uuid. */
	"CREATE TABLE vports (id INTEGER PRIMARY KEY, remote INTEGER NOT NULL,"
	" handle TEXT NOT NULL, host TEXT NOT NULL, entry TEXT NOT NULL, UNIQUE (remote, handle));"
	"CREATE TABLE vport_keys (key TEXT, vport INTEGER REFERENCES vports ON DELETE CASCADE,"
	" PRIMARY KEY (key, vport)) WITHOUT ROWID;"
	"CREATE INDEX keys_of_vport ON vport_keys (vport);"
	"CREATE TABLE vport_conflicts (uuid TEXT PRIMARY KEY, has_lost INTEGER NOT NULL,"
	" conflict TEXT NOT NULL) WITHOUT ROWID;"
	"CREATE TABLE migrated_vports (id INTEGER PRIMARY KEY, entry TEXT NOT NULL);"

	/* Single values of the daemon, by name. */
	"CREATE TABLE settings (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;"

	/* The policies (policies.c). `description` is a policy's JSON without its files. `texts` is
	 * the id of those in policy_texts, and `previous_texts` that of the files which a
	 * commit-confirm would restore. `state` is an enum revision_state. */
	"CREATE TABLE revisions (serial INTEGER PRIMARY KEY AUTOINCREMENT, generation INTEGER,"
	" state INTEGER, object TEXT, lost INTEGER, texts INTEGER, previous_texts INTEGER,"
	" description TEXT, UNIQUE (generation, state));"
	"CREATE TABLE policy_texts (id INTEGER PRIMARY KEY, hash INTEGER, files TEXT NOT NULL);"
	"CREATE TABLE staged_policy (id INTEGER PRIMARY KEY, staged_at INTEGER, bundle TEXT);"

	/* The addresses that were added to groups at run time, in chunks (members.c). */
	"CREATE TABLE members (name TEXT, last BLOB, chunk BLOB, PRIMARY KEY (name, last));"

	/* The API's tokens (tokens.c). */
	"CREATE TABLE tokens (id TEXT PRIMARY KEY, expires INTEGER, token TEXT);"

	/* The rules' hit counters (rule_hits.c). */
	"CREATE TABLE rule_hits (rule INTEGER, direction INTEGER, action INTEGER, since INTEGER,"
	" gone_packets INTEGER, gone_bytes INTEGER, gone_flows INTEGER, gone_last_hit INTEGER,"
	" packets INTEGER, bytes INTEGER, flows INTEGER, last_hit INTEGER,"
	" PRIMARY KEY (rule, direction)) WITHOUT ROWID;"

	/* The audit logs (audit.c). */
	"CREATE TABLE audit (host TEXT, failures INTEGER, position INTEGER, entry TEXT,"
	" PRIMARY KEY (host, failures, position));";
