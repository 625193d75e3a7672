// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the policy generations and the staged policy in state.db. */
#include "libdfw/store/policies.h"
#include "libdfw/model/policy/packed_files.h"
#include "libdfw/store/blocks.h"

#define REVISIONS_PER_PART 10

/* A tool such as OpenTofu writes hundreds of generations in one run. The one before a run has stood
 * longer than those within it, or is another user's. So this selects the operators' latest ?3
 * generations for each of several durations, in seconds. */
#define BEFORE_RUNS                                                                       \
	"(WITH written AS (SELECT generation, json_extract(description, '$.who') AS who," \
	"  86400 * julianday(json_extract(description, '$.applied_at')) AS time"          \
	"  FROM revisions WHERE json_valid(description)"                                  \
	"  AND json_extract(description, '$.by_editor') IS NOT 1),"                       \
	" stood AS (SELECT generation, CASE WHEN who IS lead(who) OVER later"             \
	"  THEN lead(time) OVER later - time ELSE 600 END AS seconds"                     \
	"  FROM written WINDOW later AS (ORDER BY generation)),"                          \
	" aged AS (SELECT generation, row_number() OVER (PARTITION BY seconds >= 10,"     \
	"  seconds >= 60, seconds >= 600 ORDER BY generation DESC) AS age"                \
	"  FROM stood WHERE seconds > 1.5)"                                               \
	" SELECT generation FROM aged WHERE age <= ?3)"

/* ---- Reading --------------------------------------------------------------------------------- */

int saved_generations_read(struct db *db, struct saved_generations *generations)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT generation, state, serial FROM revisions ORDER BY generation");

	*generations = (struct saved_generations){};
	while (db_next(&query)) {
		const uint32_t generation = (uint32_t)db_int(&query, 0);

		generations->highest = generation;
		if (db_int(&query, 1) == REVISION_PREPARED)
			generations->prepared = generation;
		if (db_int(&query, 1) == REVISION_ACTIVE) {
			generations->active = generation;
			generations->serial = db_int(&query, 2);
		}
	}
	return query.error;
}

uint32_t saved_generation_below(struct db *db, uint32_t above)
{
	int64_t found;

	db_get_int(db, &found,
		   "SELECT max(generation) FROM revisions WHERE generation < ? AND state != ?",
		   DB_INT(above), DB_INT(REVISION_PREPARED));
	return (uint32_t)found;
}

bool saved_generation_is(struct db *db, uint32_t generation, const char *object, bool lost)
{
	int64_t found;

	db_get_int(db, &found,
		   "SELECT 1 FROM revisions WHERE generation = ? AND object = ? AND lost = ?",
		   DB_INT(generation), DB_TEXT(object), DB_INT(lost));
	return found != 0;
}

/* This also finds a generation that is only prepared for activation, since the kernel enforces it a
 * moment before the database marks it active. The files are stored apart from the description, so
 * their absence there is no damage. */
#define ONE_REVISION                                                        \
	"(SELECT *, json_set(description, '$.files', json_array()) AS bare" \
	" FROM revisions WHERE generation = ? ORDER BY state DESC LIMIT 1)"
#define DESCRIPTION                     \
	"CASE WHEN previous_texts THEN" \
	" json_set(bare, '$.confirm.previous.files', json_array()) ELSE bare END"

/* Reads the files with this id in the table `bundles`. */
static int read_texts(struct db *db, int64_t id, struct arena *arena,
		      struct bundle_file_list *files)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT blocks, checksum FROM bundles WHERE id = ?", DB_INT(id));
	struct packed_files packed;
	int r;

	if (!db_next(&query))
		return db_refuse_row(&query, "a policy's files are missing");
	packed.checksum = (uint64_t)db_int(&query, 1);
	r = blocks_read(&query, 0, arena, &packed.text);
	if (r == 0 && !packed_files_read(arena, &packed, files))
		return db_refuse_row(&query, "a policy's files have a wrong checksum");
	return r;
}

int saved_policy_read(struct db *db, uint32_t generation, struct arena *arena,
		      struct policy_generation *saved)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT " DESCRIPTION ", texts, previous_texts FROM " ONE_REVISION,
			 DB_INT(generation));
	int r;

	if (!db_next(&query) && query.error == 0)
		return -ENOENT;
	r = db_record(&query, 0, policy_generation, arena, saved);
	if (r == 0)
		r = read_texts(db, db_int(&query, 1), arena, &saved->policy.bundle.files);
	if (r == 0 && saved->confirm)
		r = read_texts(db, db_int(&query, 2), arena,
			       &saved->confirm->previous.bundle.files);
	if (r < 0)
		return r;
	return generation_check_format(saved);
}

int saved_description_read(struct db *db, uint32_t generation, struct arena *arena,
			   struct policy_generation *saved)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT " DESCRIPTION " FROM " ONE_REVISION, DB_INT(generation));

	if (!db_next(&query) && query.error == 0)
		return -ENOENT;
	if (db_record(&query, 0, policy_generation, arena, saved) < 0)
		return query.error;
	return generation_check_format(saved);
}

bool saved_serial_exists(struct db *db, int64_t serial)
{
	int64_t found;

	return db_get_int(db, &found, "SELECT 1 FROM revisions WHERE serial = ?", DB_INT(serial)) !=
	       -ENOENT;
}

int saved_texts_each(struct db *db, int64_t *serial,
		     void (*each)(void *data, int64_t serial, const char *text), void *data)
{
	_cleanup_query_ struct db_query query =
		db_query(db,
			 "SELECT serial, blocks FROM revisions CROSS JOIN bundles"
			 " ON id IN (texts, previous_texts) WHERE serial > ? ORDER BY serial",
			 DB_INT(*serial));
	int64_t last = *serial;

	while (db_next(&query)) {
		_cleanup_arena_ struct arena arena = {};
		struct byte_span packed;
		const int r = blocks_read(&query, 1, &arena, &packed);
		const char *texts = (const char *)packed.data;

		if (r < 0)
			return r;
		last = db_int(&query, 0);
		for (size_t at = 0; at < packed.bytes; at += strlen(texts + at) + 1)
			each(data, last, texts + at);
	}
	if (query.error == 0)
		*serial = last;
	return query.error;
}

struct u64_map saved_starts_read(struct db *db, struct arena *arena)
{
	_cleanup_query_ struct db_query query = db_query(
		db,
		"SELECT key, value, max(generation) FROM"
		" (SELECT generation, description FROM revisions WHERE json_valid(description)),"
		" json_each(description, '$.started') GROUP BY key");
	struct u64_map starts = {};

	while (db_next(&query))
		*list_push(arena, &starts) = (struct u64_entry){
			arena_strdup(arena, db_text(&query, 0)), (uint64_t)db_int(&query, 1)};
	return starts;
}

/* ---- Writing --------------------------------------------------------------------------------- */

int saved_files_write(struct db *db, int64_t id, const struct bundle_file_list *files)
{
	_cleanup_arena_ struct arena arena = {};
	const struct packed_files packed = packed_files_make(&arena, files);
	const struct byte_span list = blocks_write(db, &arena, packed.text);

	return db_run(db, "INSERT INTO bundles VALUES (?, ?, ?)", DB_INT(id),
		      DB_INT(packed.checksum), DB_BLOB(list.data, list.bytes));
}

/* Returns the id of a new row with the files. An error fails the transaction. */
static int64_t store_files(struct db *db, const struct bundle_file_list *files)
{
	int64_t highest;

	db_get_int(db, &highest, "SELECT max(id) FROM bundles");
	saved_files_write(db, highest + 1, files);
	return highest + 1;
}

static int delete_unused_texts(struct db *db)
{
	_cleanup_query_ struct db_query deletion = db_query(
		db, "DELETE FROM bundles WHERE id NOT IN"
		    " (SELECT texts FROM revisions UNION SELECT previous_texts FROM revisions)"
		    " RETURNING blocks");

	return blocks_delete(&deletion, "SELECT blocks FROM bundles");
}

int saved_description_write(struct db *db, const struct policy_generation *saved,
			    enum revision_state state, int64_t texts, int64_t previous_texts)
{
	struct policy_generation description = *saved;
	struct policy_confirm confirm;

	description.policy.bundle.files.nr = 0;
	if (saved->confirm) {
		confirm = *saved->confirm;
		confirm.previous.bundle.files.nr = 0;
		description.confirm = &confirm;
	}
	return db_run(db, "REPLACE INTO revisions VALUES (NULL, ?, ?, ?, ?, ?, ?, ?)",
		      DB_INT(saved->policy.generation), DB_INT(state), DB_TEXT(saved->object),
		      DB_INT(saved->lost != 0), DB_INT(texts), DB_INT(previous_texts),
		      DB_RECORD(policy_generation, &description));
}

int saved_policy_write(struct db *db, const struct policy_generation *saved,
		       enum revision_state state)
{
	const int64_t texts = store_files(db, &saved->policy.bundle.files);
	int64_t previous_texts = 0;

	if (saved->confirm)
		previous_texts = store_files(db, &saved->confirm->previous.bundle.files);
	if (state == REVISION_PREPARED)
		db_run(db, "DELETE FROM revisions WHERE state = ?", DB_INT(state));
	saved_description_write(db, saved, state, texts, previous_texts);
	return delete_unused_texts(db);
}

static const char *words_of(enum change_kind kind)
{
	return change_cause_of(NULL, kind, NULL).text;
}

/* Deletes old generations. It keeps the newest POLICY_REVISIONS_KEPT, and up to as many again that
 * are among the latest files, the latest edits or the latest lost ones of their part. The
 * operators' come first. So the file stays against which edits are measured. */
static void delete_old_revisions(struct db *db)
{
	db_run(db,
	       "WITH origins AS (SELECT generation, json_extract(description, '$.parts') AS parts,"
	       "  json_extract(description, '$.by_editor') AS by_editor,"
	       "  json_extract(description, '$.cause') IN (?4, ?5, ?6) AS is_file,"
	       "  json_extract(description, '$.lost') IS NULL AS was_active"
	       "  FROM revisions WHERE json_valid(description)),"
	       " ranked AS (SELECT generation, by_editor, row_number() OVER"
	       "  (PARTITION BY parts, by_editor, was_active, is_file ORDER BY generation DESC)"
	       "  AS age"
	       "  FROM origins)"
	       " DELETE FROM revisions WHERE state = ?1 AND generation NOT IN"
	       " (SELECT generation FROM revisions ORDER BY generation DESC LIMIT ?2)"
	       " AND generation NOT IN " BEFORE_RUNS " AND generation NOT IN"
	       " (SELECT generation FROM ranked WHERE age <= ?3"
	       "  ORDER BY by_editor, age, generation DESC LIMIT ?2)",
	       DB_INT(REVISION_INACTIVE), DB_INT(POLICY_REVISIONS_KEPT), DB_INT(REVISIONS_PER_PART),
	       DB_TEXT(words_of(CHANGE_APPLY)), DB_TEXT(words_of(CHANGE_ADOPT)),
	       DB_TEXT(words_of(CHANGE_PROMOTE)));
}

int saved_policy_activate(struct db *db, uint32_t generation)
{
	db_run(db,
	       "DELETE FROM revisions WHERE generation = ?1 AND state != ?2"
	       " AND EXISTS (SELECT 1 FROM revisions WHERE generation = ?1 AND state = ?2)",
	       DB_INT(generation), DB_INT(REVISION_PREPARED));
	db_run(db, "UPDATE revisions SET state = ? WHERE state = ?", DB_INT(REVISION_INACTIVE),
	       DB_INT(REVISION_ACTIVE));
	db_run(db, "UPDATE revisions SET state = ? WHERE generation = ?", DB_INT(REVISION_ACTIVE),
	       DB_INT(generation));
	delete_old_revisions(db);
	state_db_count_change(db);
	return delete_unused_texts(db);
}

int saved_policy_delete(struct db *db, uint32_t generation, enum revision_state state)
{
	db_run(db, "DELETE FROM revisions WHERE generation = ? AND state = ?", DB_INT(generation),
	       DB_INT(state));
	return delete_unused_texts(db);
}

/* ---- The staged policy ----------------------------------------------------------------------- */

int saved_stage_read(struct db *db, struct arena *arena, struct policy_update *staged,
		     int64_t *staged_at)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT bundle, staged_at FROM staged_policy");

	if (!db_next(&query) && query.error == 0)
		return -ENOENT;
	if (db_record(&query, 0, policy_update, arena, staged) < 0)
		return query.error;
	*staged_at = db_int(&query, 1);
	return 0;
}

int saved_stage_write(struct db *db, const struct policy_update *staged, int64_t staged_at)
{
	return db_run(db, "REPLACE INTO staged_policy VALUES (1, ?, ?)", DB_INT(staged_at),
		      DB_RECORD(policy_update, staged));
}

int saved_stage_delete(struct db *db)
{
	return db_run_as(db, DB_URGENT, "DELETE FROM staged_policy");
}
