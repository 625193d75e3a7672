// SPDX-License-Identifier: GPL-2.0
/* Durably records this host's role and epoch for each vport, before it acts on them.
 *
 * The role says, for example, whether this host owns the vport or has handed it over. */
#include "sync/daemon/vports/ledger.h"

int ledger_write(struct db *db, const struct ledger *record)
{
	return db_run_as(db, DB_URGENT, "REPLACE INTO ledger VALUES (?, ?, ?, ?, ?)",
			 DB_BLOB(&record->vport, sizeof(record->vport)), DB_INT(record->epoch),
			 DB_INT(record->move), DB_INT(record->peer), DB_INT(record->role));
}

int ledger_drop(struct db *db, struct uuid vport)
{
	return db_run_as(db, DB_URGENT | DB_NO_SYNC, "DELETE FROM ledger WHERE vport = ?",
			 DB_BLOB(&vport, sizeof(vport)));
}

int ledger_each(struct db *db, void (*each)(void *data, const struct ledger *record), void *data)
{
	struct db_query query =
		db_query(db, "SELECT vport, epoch, move, peer, role FROM ledger WHERE role != ?",
			 DB_INT(VPORT_NONE));
	_cleanup_arena_ struct arena arena = {};
	LIST_OF(struct ledger) records = {};

	while (db_next(&query)) {
		struct ledger record = {
			.epoch = (uint64_t)db_int(&query, 1),
			.move = (uint64_t)db_int(&query, 2),
			.peer = (uint32_t)db_int(&query, 3),
			.role = (uint32_t)db_int(&query, 4),
		};

		if (db_copy_blob(&query, 0, &record.vport, sizeof(record.vport)) == 0)
			*list_push(&arena, &records) = record;
	}
	db_query_end(&query);
	list_for_each (record, &records)
		each(data, record);
	return query.error;
}

bool ledger_has_move(struct db *db)
{
	int64_t found;

	return db_get_int(db, &found, "SELECT 1 FROM ledger WHERE role IN (?, ?, ?)",
			  DB_INT(VPORT_OFFERING), DB_INT(VPORT_HANDOVER),
			  DB_INT(VPORT_PREPARED)) == 0;
}
