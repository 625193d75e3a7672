// SPDX-License-Identifier: GPL-2.0
/* Counts the changes of state.db whose loss must not go unnoticed. */
#include "libdfw/store/state_db.h"

#define SETTING_CHANGES "changes"

int64_t state_db_changes(struct db *db)
{
	_cleanup_arena_ struct arena arena = {};
	int64_t changes;

	state_get(db, SETTING_CHANGES, i64, &arena, &changes);
	return changes;
}

void state_db_count_change(struct db *db)
{
	const int64_t changes = state_db_changes(db) + 1;

	state_set(db, SETTING_CHANGES, i64, &changes);
}
