// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the policy generations and the staged policy in state.db.
 *
 * A generation is a numbered version of the policy. A bundle holds all source files of a policy. */
#include "policies.h"
#include "api/model/bundle.h"
#include "hash.h"

#define REVISIONS_PER_AUTHOR 10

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

/* Returns the policy that is restored if this one is not confirmed in time, or NULL. */
static json_t *fallback_of(const json_t *bundle)
{
	return json_object_get(json_object_get(bundle, "confirm"), "previous");
}

static void attach_texts(struct db_query *query, int column, json_t *bundle)
{
	_cleanup_arena_ struct arena arena = {};
	json_t *files;

	if (bundle && db_record(query, column, json, &arena, &files) == 0)
		json_object_set(bundle, "files", files);
}

/* This also finds a generation that is only prepared for activation, since the kernel enforces it a
 * moment before the database marks it active. */
int saved_policy_read(struct db *db, uint32_t generation, json_t **bundle)
{
	_cleanup_query_ struct db_query query =
		db_query(db,
			 "SELECT description, (SELECT files FROM policy_texts WHERE id = texts),"
			 " (SELECT files FROM policy_texts WHERE id = previous_texts)"
			 " FROM revisions WHERE generation = ? ORDER BY state DESC LIMIT 1",
			 DB_INT(generation));
	_cleanup_arena_ struct arena arena = {};
	json_t *found;

	if (!db_next(&query) && query.error == 0)
		return -ENOENT;
	if (db_record(&query, 0, json, &arena, &found) < 0)
		return query.error;
	attach_texts(&query, 1, found);
	attach_texts(&query, 2, fallback_of(found));
	if (query.error < 0)
		return query.error;
	*bundle = json_incref(found);
	return 0;
}

bool saved_policy_may_contain(struct db *db, uint32_t generation, const char *word)
{
	int64_t position;
	int r = db_get_int(db, &position,
			   "SELECT instr(files, ?) FROM revisions JOIN policy_texts"
			   " ON id IN (texts, previous_texts) WHERE generation = ? ORDER BY 1 DESC",
			   DB_TEXT(word), DB_INT(generation));

	return r < 0 || position > 0;
}

/* ---- Writing --------------------------------------------------------------------------------- */

/* Moves the bundle's texts into their table, and returns their id there. Returns 0 for a NULL
 * bundle, and after an error, which fails the transaction. */
static int64_t detach_texts(struct db *db, json_t *bundle)
{
	size_t bytes;
	_cleanup_free_ char *files = json_compact(json_object_get(bundle, "files"), &bytes);
	uint64_t hash;
	int64_t id;
	int r;

	if (!bundle)
		return 0;
	json_object_del(bundle, "files");
	hash = hash_bytes(0, files, bytes);
	r = db_get_int(db, &id, "SELECT id FROM policy_texts WHERE hash = ? AND files = ?",
		       DB_INT(hash), DB_TEXT(files));
	if (r == -ENOENT)
		db_get_int(db, &id, "INSERT INTO policy_texts VALUES (NULL, ?, ?) RETURNING id",
			   DB_INT(hash), DB_TEXT(files));
	return id;
}

static int delete_unused_texts(struct db *db)
{
	return db_run(db,
		      "DELETE FROM policy_texts WHERE id NOT IN"
		      " (SELECT texts FROM revisions UNION SELECT previous_texts FROM revisions)");
}

int saved_policy_write(struct db *db, const json_t *bundle, enum revision_state state)
{
	_cleanup_json_ json_t *description = must_have(json_deep_copy(bundle));
	const int64_t texts = detach_texts(db, description);
	const int64_t previous_texts = detach_texts(db, fallback_of(description));

	if (state == REVISION_PREPARED)
		db_run(db, "DELETE FROM revisions WHERE state = ?", DB_INT(state));
	db_run(db, "REPLACE INTO revisions VALUES (NULL, ?, ?, ?, ?, ?, ?, ?)",
	       DB_INT(bundle_generation(bundle)), DB_INT(state),
	       DB_TEXT(json_text(bundle, "object")), DB_INT(json_number(bundle, "lost") != 0),
	       DB_INT(texts), DB_INT(previous_texts), DB_RECORD(json, &description));
	return delete_unused_texts(db);
}

/* Deletes old generations. It keeps the newest POLICY_REVISIONS_KEPT, and up to as many again that
 * are among the latest of their author. So frequent changes by a tenant or by dfw-follow do not
 * displace what the operator would roll back to. An API user, NAME@HOST/ID, is identified by the
 * ID, since an OpenID user can change the name. */
static void delete_old_revisions(struct db *db)
{
	db_run(db,
	       "WITH origins AS (SELECT generation, json_extract(description, '$.who') AS who,"
	       "  json_extract(description, '$.cause') LIKE 'follow %' AS by_follower"
	       "  FROM revisions WHERE json_valid(description)),"
	       " ranked AS (SELECT generation, row_number() OVER (PARTITION BY by_follower,"
	       "  substr(who, instr(who, '/') + 1) ORDER BY generation DESC) AS age FROM origins)"
	       " DELETE FROM revisions WHERE state = ?1 AND generation NOT IN"
	       " (SELECT generation FROM revisions ORDER BY generation DESC LIMIT ?2)"
	       " AND generation NOT IN"
	       " (SELECT generation FROM ranked WHERE age <= ?3"
	       "  ORDER BY age, generation DESC LIMIT ?2)",
	       DB_INT(REVISION_INACTIVE), DB_INT(POLICY_REVISIONS_KEPT),
	       DB_INT(REVISIONS_PER_AUTHOR));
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

int saved_stage_read(struct db *db, json_t **bundle, int64_t *staged_at)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT bundle, staged_at FROM staged_policy");
	_cleanup_arena_ struct arena arena = {};
	json_t *found;

	if (!db_next(&query) && query.error == 0)
		return -ENOENT;
	if (db_record(&query, 0, json, &arena, &found) < 0)
		return query.error;
	*bundle = json_incref(found);
	*staged_at = db_int(&query, 1);
	return 0;
}

int saved_stage_write(struct db *db, const json_t *bundle, int64_t staged_at)
{
	json_t *json = (json_t *)bundle;

	return db_run(db, "REPLACE INTO staged_policy VALUES (1, ?, ?)", DB_INT(staged_at),
		      DB_RECORD(json, &json));
}

int saved_stage_delete(struct db *db)
{
	return db_run_as(db, DB_URGENT, "DELETE FROM staged_policy");
}
