// SPDX-License-Identifier: GPL-2.0
/* Stores in state.db the host's uplinks, and its guards, which block devices without a vport. */
#include "libdfw/store/devices.h"
#include "common/base/log.h"

RECORD_DEFINE(stored_uplink, STORED_UPLINK_FIELDS);

int store_get_uplinks(struct db *db, struct arena *arena, struct stored_uplink_list *uplinks)
{
	int r = 0;

	*uplinks = (struct stored_uplink_list){};
	if (db)
		r = state_get(db, "uplinks", stored_uplink_list, arena, uplinks);
	if (r == -ENOENT)
		return 0;
	return r;
}

int store_set_uplinks(struct db *db, const struct stored_uplink_list *uplinks)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	const int r = db_begin(db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	state_set(db, "uplinks", stored_uplink_list, uplinks);
	state_db_count_change(db);
	return db_commit(&transaction);
}

int store_get_guards(struct db *db, json_t **guards)
{
	_cleanup_arena_ struct arena arena = {};
	json_t *stored = NULL;
	int r = -ENOENT;

	if (db)
		r = state_get(db, "guards", json, &arena, &stored);
	if (r == -ENOENT) {
		*guards = must_have(json_object());
		return 0;
	}
	if (r < 0)
		return r;
	if (!json_is_object(stored))
		return fail(-EBADMSG, STATE_DB_FILE " is damaged: the guards cannot be read");
	*guards = json_incref(stored);
	return 0;
}

int store_set_guards(struct db *db, json_t *guards)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	const int r = db_begin(db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	state_set(db, "guards", json, &guards);
	state_db_count_change(db);
	return db_commit(&transaction);
}
