// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the rule statistics in state.db. There may be tens of thousands of rows, so each
 * number has a column, which is much faster than JSON. */
#include "libdfw/store/rule_hits.h"

RECORD_DEFINE(hit_counts, HIT_COUNTS_FIELDS);
RECORD_DEFINE(stored_hits, STORED_HITS_FIELDS);

static struct hit_counts counts_at(struct db_query *query, int column)
{
	return (struct hit_counts){
		.packets = (uint64_t)db_int(query, column),
		.bytes = (uint64_t)db_int(query, column + 1),
		.flows = (uint64_t)db_int(query, column + 2),
		.last_hit = db_int(query, column + 3),
	};
}

int saved_hits_read(struct db *db, struct arena *arena, struct stored_hits_list *list)
{
	_cleanup_query_ struct db_query query = db_query(db, "SELECT * FROM rule_hits");

	*list = (struct stored_hits_list){};
	while (db_next(&query))
		*list_push(arena, list) = (struct stored_hits){
			.id = (uint32_t)db_int(&query, 0),
			.direction = db_int(&query, 1) == DFW_IN ? DFW_IN : DFW_OUT,
			.action = (uint16_t)db_int(&query, 2),
			.since = db_int(&query, 3),
			.gone = counts_at(&query, 4),
			.now = counts_at(&query, 8),
		};
	return query.error;
}

int saved_hits_write(struct db *db, const struct stored_hits *hits)
{
	const struct hit_counts *gone = &hits->gone, *now = &hits->now;

	return db_run(db, "REPLACE INTO rule_hits VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
		      DB_INT(hits->id), DB_INT(hits->direction), DB_INT(hits->action),
		      DB_INT(hits->since), DB_INT(gone->packets), DB_INT(gone->bytes),
		      DB_INT(gone->flows), DB_INT(gone->last_hit), DB_INT(now->packets),
		      DB_INT(now->bytes), DB_INT(now->flows), DB_INT(now->last_hit));
}

int saved_hits_clear(struct db *db)
{
	return db_run(db, "DELETE FROM rule_hits");
}
