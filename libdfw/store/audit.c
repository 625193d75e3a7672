// SPDX-License-Identifier: GPL-2.0
/* Appends to the audit logs in state.db, keeps each within its size, and reads them. */
#include <time.h>

#include "libdfw/store/audit.h"

ENUM_DEFINE(audit_outcome, [AUDIT_DONE] = "done", [AUDIT_REFUSED] = "refused",
	    [AUDIT_FAILED] = "failed");
RECORD_DEFINE(audit_change, AUDIT_CHANGE_FIELDS);
RECORD_DEFINE(audit_entry, AUDIT_ENTRY_FIELDS);
RECORD_DEFINE(audit_gap, AUDIT_GAP_FIELDS);
RECORD_DEFINE(audit_batch, AUDIT_BATCH_FIELDS);
RECORD_DEFINE(audit_place, AUDIT_PLACE_FIELDS);
RECORD_DEFINE(audit_page, AUDIT_PAGE_FIELDS);

#define TRIMS	      8	   /* a full log is trimmed whenever such a part of its size is new */
#define SHORT_CHANGES 1024 /* so many bytes of changes are no diff, and stay with their entry */
#define DIFF_DROPPED  "the details were dropped, since the audit log was full"

/* A part of a full log that must go. */
struct surplus {
	int64_t id;
	bool is_diff; /* only the entry's changes */
	const char *who, *time;
};

struct surplus_list {
	LIST_OF(struct surplus);
};

static int64_t capacity_of(struct audit_log log)
{
	return log.host[0] || log.failures ? AUDIT_LOG_BYTES : AUDIT_CHANGES_BYTES;
}

static void extend_gap(struct db *db, struct audit_log log, const struct audit_gap *gap)
{
	db_run(db,
	       "INSERT INTO audit_gaps VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT DO UPDATE"
	       " SET since = min(since, ?4), until = max(until, ?5), count = count + ?6",
	       DB_TEXT(log.host), DB_INT(log.failures), DB_TEXT(string_or(gap->who, "")),
	       DB_TEXT(gap->since), DB_TEXT(gap->until), DB_INT(gap->count));
}

/* An entry and its diff are two parts. Each part is ranked by the bytes of its user that are more
 * worth keeping: newer entries, and for a diff all entries and the newer diffs. */
static struct surplus_list find_surplus(struct db *db, struct arena *arena, struct audit_log log)
{
	_cleanup_query_ struct db_query query = db_query(
		db,
		"WITH entries AS MATERIALIZED (SELECT rowid AS id, position,"
		"  length(CAST(entry AS BLOB)) AS bytes,"
		"  iif(json_valid(entry), entry ->> 'who', NULL) AS who,"
		"  iif(json_valid(entry), substr(entry ->> 'time', 1, 40), '') AS time,"
		"  iif(json_valid(entry), length(CAST(entry -> 'changes' AS BLOB)), 0) AS diff"
		"  FROM audit WHERE host = ?1 AND failures = ?2),"
		" parts AS (SELECT id, position, who, time, 0 AS is_diff,"
		"  bytes - iif(diff > ?3, diff, 0) AS bytes FROM entries"
		"  UNION ALL SELECT id, position, who, time, 1, diff FROM entries WHERE diff > ?3),"
		" ranked AS (SELECT *, time < date(?4, 'unixepoch') AS is_old, sum(bytes)"
		"  OVER (PARTITION BY who ORDER BY is_diff, position DESC) AS since FROM parts),"
		" summed AS (SELECT *, sum(bytes) OVER (ORDER BY is_old, since, id DESC) AS total"
		"  FROM ranked)"
		" SELECT id, is_diff, who, time FROM summed WHERE total > ?5",
		DB_TEXT(log.host), DB_INT(log.failures), DB_INT(SHORT_CHANGES),
		DB_INT(time(NULL) - AUDIT_DAYS * 86400LL), DB_INT(capacity_of(log)));
	struct surplus_list list = {};

	while (db_next(&query))
		*list_push(arena, &list) = (struct surplus){
			.id = db_int(&query, 0),
			.is_diff = db_int(&query, 1),
			.who = arena_strdup(arena, db_text(&query, 2)),
			.time = arena_strdup(arena, db_text(&query, 3)),
		};
	return list;
}

static void trim_log(struct db *db, struct audit_log log)
{
	_cleanup_arena_ struct arena arena = {};
	const struct surplus_list surplus = find_surplus(db, &arena, log);

	list_for_each (part, &surplus) {
		if (part->is_diff) {
			db_run(db,
			       "UPDATE audit SET entry = json_set(entry, '$.changes',"
			       " json_array(json_object('setting', ?))) WHERE rowid = ?",
			       DB_TEXT(DIFF_DROPPED), DB_INT(part->id));
			continue;
		}
		db_run(db, "DELETE FROM audit WHERE rowid = ?", DB_INT(part->id));
		extend_gap(db, log, &(struct audit_gap){part->who, part->time, part->time, 1});
	}
}

/* Appends an entry. Its position is the total number of bytes ever written to its log, including
 * this entry. */
static void append_entry(struct db *db, struct audit_log log, const struct audit_entry *entry)
{
	const int64_t capacity = capacity_of(log), step = capacity / TRIMS;
	int64_t previous, position;

	db_get_int(db, &previous, "SELECT max(position) FROM audit WHERE host = ? AND failures = ?",
		   DB_TEXT(log.host), DB_INT(log.failures));
	db_get_int(db, &position,
		   "INSERT INTO audit VALUES (?1, ?2, length(CAST(?3 AS BLOB)) + ?4, ?3)"
		   " RETURNING position",
		   DB_TEXT(log.host), DB_INT(log.failures), DB_RECORD(audit_entry, entry),
		   DB_INT(previous));
	if (position > capacity && position / step != previous / step)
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

int saved_audit_add_gap(struct db *db, struct audit_log log, const struct audit_gap *gap)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	const int r = db_begin(db, DB_NO_SYNC | DB_URGENT | DB_LEAVES_EIGHTH, &transaction);

	if (r < 0)
		return r;
	extend_gap(db, log, gap);
	return db_commit(&transaction);
}

struct audit_gap_list saved_audit_gaps(struct db *db, struct arena *arena, struct audit_log log)
{
	_cleanup_query_ struct db_query query = db_query(
		db,
		"SELECT who, since, until, count FROM audit_gaps WHERE host = ? AND failures = ?",
		DB_TEXT(log.host), DB_INT(log.failures));
	struct audit_gap_list gaps = {};

	while (db_next(&query))
		*list_push(arena, &gaps) = (struct audit_gap){
			.who = arena_strdup(arena, db_text(&query, 0)),
			.since = arena_strdup(arena, db_text(&query, 1)),
			.until = arena_strdup(arena, db_text(&query, 2)),
			.count = (uint64_t)db_int(&query, 3),
		};
	return gaps;
}

/* Of several entries with one time, the first counts: a second copy is better than none. */
static int64_t position_of(struct db *db, const struct audit_place *place)
{
	int64_t position;

	if (place->time && place->time[0])
		db_get_int(db, &position,
			   "SELECT min(position) FROM audit WHERE host = '' AND failures = 0"
			   " AND instr(entry, ?1) AND iif(json_valid(entry), entry ->> 'time', '')"
			   " = ?1",
			   DB_TEXT(place->time));
	else
		db_get_int(db, &position,
			   "SELECT max(position) FROM audit WHERE host = '' AND failures = 0"
			   " AND position <= ?",
			   DB_INT(place->position));
	return position;
}

static size_t encoded_bytes(const struct audit_entry *entry)
{
	_cleanup_json_ json_t *json = record_encode(audit_entry, entry);

	return json_dumpb(json, NULL, 0, JSON_COMPACT) + 1;
}

int saved_audit_page(struct db *db, struct arena *arena, const struct audit_place *after,
		     struct audit_page *page)
{
	const int64_t start = position_of(db, after);
	_cleanup_query_ struct db_query query =
		db_query(db,
			 "SELECT position, entry FROM audit WHERE host = '' AND failures = 0"
			 " AND position > ? ORDER BY position",
			 DB_INT(start));
	size_t bytes = 0;

	*page = (struct audit_page){.end = start};
	for (; db_next(&query); page->end = db_int(&query, 0)) {
		json_t *json = json_loads(db_text(&query, 1), JSON_ALLOW_NUL, NULL);
		struct audit_entry entry;

		if (!json)
			continue;
		if (record_decode(audit_entry, arena_take_json(arena, json), arena, &entry) < 0)
			continue;
		if (encoded_bytes(&entry) > AUDIT_PAGE_BYTES)
			entry.arguments = NULL;
		if (encoded_bytes(&entry) > AUDIT_PAGE_BYTES)
			entry.changes.nr = 0;
		if (encoded_bytes(&entry) > AUDIT_PAGE_BYTES)
			continue; /* it is damaged */
		bytes += encoded_bytes(&entry);
		page->more = bytes > AUDIT_PAGE_BYTES;
		if (page->more)
			break;
		*list_push(arena, &page->entries) = entry;
	}
	return query.error;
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

const char *saved_audit_last_copy(struct db *db, struct arena *arena, const char *host)
{
	_cleanup_query_ struct db_query query =
		db_query(db,
			 "SELECT substr(entry ->> 'time', 1, 40) FROM audit WHERE host = ?"
			 " AND failures = 0 AND json_valid(entry) ORDER BY position DESC LIMIT 1",
			 DB_TEXT(host));

	if (!db_next(&query))
		return "";
	return arena_strdup(arena, string_or(db_text(&query, 0), ""));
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

int saved_audit_each(struct db *db, struct audit_log log, const char *since, const char *match,
		     audit_visitor *visit, void *data)
{
	_cleanup_query_ struct db_query query = db_query(
		db,
		"SELECT entry FROM audit WHERE host = ?1 AND failures = ?2 AND instr(entry, ?4)"
		" AND (?3 = '' OR iif(json_valid(entry), entry ->> 'time', '') >= ?3)"
		" ORDER BY position DESC",
		DB_TEXT(log.host), DB_INT(log.failures), DB_TEXT(since), DB_TEXT(match));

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
