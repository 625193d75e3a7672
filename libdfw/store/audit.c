// SPDX-License-Identifier: GPL-2.0
/* Appends to the audit logs in state.db, keeps each within its size, and reads them. */
#include "libdfw/store/audit.h"

ENUM_DEFINE(audit_outcome, [AUDIT_DONE] = "done", [AUDIT_REFUSED] = "refused",
	    [AUDIT_FAILED] = "failed");
RECORD_DEFINE(audit_change, AUDIT_CHANGE_FIELDS);
RECORD_DEFINE(audit_entry, AUDIT_ENTRY_FIELDS);
RECORD_DEFINE(audit_batch, AUDIT_BATCH_FIELDS);

#define TRIM_BYTES (256 << 10) /* a full log is trimmed after so many new bytes */

/* Trims a log to AUDIT_LOG_BYTES. Each entry is ranked by how many bytes the same user has logged
 * since, and those with the highest counts are deleted. So the user who has written the most loses
 * entries first, beginning with the oldest. */
static void trim_log(struct db *db, struct audit_log log)
{
	db_run(db,
	       "WITH sized AS MATERIALIZED (SELECT rowid AS id, position,"
	       "  length(CAST(entry AS BLOB)) AS bytes,"
	       "  CASE WHEN json_valid(entry) THEN json_extract(entry, '$.who') END AS who"
	       "  FROM audit WHERE host = ? AND failures = ?),"
	       " ranked AS (SELECT id, bytes,"
	       "  sum(bytes) OVER (PARTITION BY who ORDER BY position DESC) AS since FROM sized),"
	       " summed AS (SELECT id, sum(bytes) OVER (ORDER BY since, id DESC) AS total"
	       "  FROM ranked)"
	       " DELETE FROM audit WHERE rowid IN (SELECT id FROM summed WHERE total > ?)",
	       DB_TEXT(log.host), DB_INT(log.failures), DB_INT(AUDIT_LOG_BYTES));
}

/* Appends an entry. Its position is the total number of bytes ever written to its log, including
 * this entry. */
static void append_entry(struct db *db, struct audit_log log, const struct audit_entry *entry)
{
	int64_t previous, position;

	db_get_int(db, &previous, "SELECT max(position) FROM audit WHERE host = ? AND failures = ?",
		   DB_TEXT(log.host), DB_INT(log.failures));
	db_get_int(db, &position,
		   "INSERT INTO audit VALUES (?1, ?2, length(CAST(?3 AS BLOB)) + ?4, ?3)"
		   " RETURNING position",
		   DB_TEXT(log.host), DB_INT(log.failures), DB_RECORD(audit_entry, entry),
		   DB_INT(previous));
	if (position > AUDIT_LOG_BYTES && position / TRIM_BYTES != previous / TRIM_BYTES)
		trim_log(db, log);
}

int saved_audit_append(struct db *db, const struct audit_entry *entry)
{
	const struct audit_log log = {.host = "", .failures = entry->outcome != AUDIT_DONE};
	_cleanup_transaction_ struct db_transaction transaction = {};
	unsigned int mode = DB_NO_SYNC;
	int r;

	if (!log.failures)
		mode |= DB_URGENT | DB_LEAVES_HALF;
	r = db_begin(db, mode, &transaction);
	if (r < 0)
		return r;
	append_entry(db, log, entry);
	return db_commit(&transaction);
}

int saved_audit_append_copies(struct db *db, const char *host,
			      const struct audit_entry_list *entries)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(db, DB_NO_SYNC, &transaction);

	if (r < 0)
		return r;
	list_for_each (entry, entries)
		append_entry(db, (struct audit_log){.host = host}, entry);
	return db_commit(&transaction);
}

struct string_list saved_audit_hosts(struct db *db, struct arena *arena)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT DISTINCT host FROM audit WHERE host > ''");
	struct string_list hosts = {};

	while (db_next(&query))
		*list_push(arena, &hosts) = arena_strdup(arena, db_text(&query, 0));
	return hosts;
}

int saved_audit_each(struct db *db, struct audit_log log, audit_visitor *visit, void *data)
{
	_cleanup_query_ struct db_query query = db_query(
		db,
		"SELECT entry FROM audit WHERE host = ? AND failures = ? ORDER BY position DESC",
		DB_TEXT(log.host), DB_INT(log.failures));

	while (db_next(&query)) {
		_cleanup_arena_ struct arena arena = {};
		/* One damaged entry must not hide the others, so it does not fail the query. */
		_cleanup_json_ json_t *json = json_loads(db_text(&query, 0), JSON_ALLOW_NUL, NULL);
		struct audit_entry entry;

		if (!json || record_decode(audit_entry, json, &arena, &entry) < 0)
			continue;
		if (!visit(&entry, db_text(&query, 0), data))
			break;
	}
	return query.error;
}
