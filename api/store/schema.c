// SPDX-License-Identifier: GPL-2.0
/* Defines the tables of state.db. A record is stored as JSON, so that a new field needs no new
 * schema; only the values that rows are searched by have columns of their own. */
#include "state_db.h"

static const char schema[] =
	/* Single values; see state_get(). */
	"CREATE TABLE settings (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;";

const struct db_format state_db_format = {
	.name = "state database",
	.application_id = 0x64667701,
	.version = 1,
	.schema = schema,
	.reserve_bytes = 2 << 20,
};
