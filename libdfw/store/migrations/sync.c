// SPDX-License-Identifier: GPL-2.0
/* Lists the migrations of sync.db. Releases 0.7 and 0.8 have written version 1. */
#include "libdfw/store/migrations/migrations.h"

const struct db_migration sync_db_migrations[] = {
	{},
};
