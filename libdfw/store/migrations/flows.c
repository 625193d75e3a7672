// SPDX-License-Identifier: GPL-2.0
/* Lists the migrations of flows.db. Releases 0.7 and 0.8 have written version 4. */
#include "libdfw/store/migrations/migrations.h"

const struct db_migration flow_db_migrations[] = {
	/* 5: the identity of a vport's guest, and whether dfwd has ended with its last write */
	{.sql = "ALTER TABLE vports ADD COLUMN vm_id TEXT;"
		"ALTER TABLE scan ADD COLUMN is_final INTEGER DEFAULT 1"},
	{},
};
