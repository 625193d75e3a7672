// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the API's tokens in state.db. */
#include <time.h>

#include "common/base/log.h"
#include "libdfw/store/tokens.h"

#define HAD_TOKENS "had-tokens"

static int read_tokens(const char *instance, const char *sql, const char *id, struct arena *arena,
		       struct stored_token_map *tokens)
{
	_cleanup_db_ struct db *db = NULL;
	_cleanup_query_ struct db_query query = {};
	struct stored_token_map found = {};
	int r = state_db_read(instance, &db);

	*tokens = found;
	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	query = db_query(db, sql, DB_TEXT(id));
	while (db_next(&query)) {
		struct stored_token_entry *entry = list_push(arena, &found);

		entry->key = arena_strdup(arena, db_text(&query, 0));
		db_record(&query, 1, stored_token, arena, &entry->value);
	}
	if (query.error < 0)
		return fail(-EIO, "%s", failure_text(query.error));
	*tokens = found;
	return 0;
}

#define ACTIVE_TOKENS \
	"SELECT id, token FROM tokens WHERE id NOT IN (SELECT id FROM suspended_tokens)"

int saved_tokens_of(const char *instance, const char *id, struct arena *arena,
		    struct stored_token_map *tokens)
{
	if (id)
		return read_tokens(instance, ACTIVE_TOKENS " AND id = ?", id, arena, tokens);
	return read_tokens(instance, ACTIVE_TOKENS " ORDER BY rowid", NULL, arena, tokens);
}

int suspended_tokens_of(const char *instance, struct arena *arena, struct stored_token_map *tokens)
{
	return read_tokens(instance, "SELECT id, token FROM suspended_tokens ORDER BY rowid", NULL,
			   arena, tokens);
}

void saved_tokens_suspend(struct db *db)
{
	db_run(db, "REPLACE INTO suspended_tokens SELECT * FROM tokens WHERE expires > ?",
	       DB_INT(time(NULL)));
}

bool suspended_tokens_exist(struct db *db)
{
	int64_t found;

	return db_get_int(db, &found, "SELECT 1 FROM suspended_tokens") == 0;
}

void suspended_tokens_clear(struct db *db)
{
	db_run(db, "DELETE FROM suspended_tokens");
}

bool saved_tokens_ever(struct db *db)
{
	bool had_tokens;

	return state_get(db, HAD_TOKENS, boolean, NULL, &had_tokens) != -ENOENT;
}

void saved_tokens_copy(struct db *db, struct db *from)
{
	db_copy_table(db, from, "tokens");
	db_run(db, "DELETE FROM suspended_tokens WHERE id IN (SELECT id FROM tokens)");
	db_copy_rows(db, from, "SELECT * FROM suspended_tokens",
		     "REPLACE INTO suspended_tokens VALUES (?, ?, ?)");
	state_set(db, HAD_TOKENS, boolean, &(bool){true});
}

/* The cluster log repeats all its tokens with each change, which resumes none of those that it has
 * had before. */
static void end_suspensions(struct db *db, const struct token_update *update)
{
	list_for_each (id, &update->revoked)
		db_run(db, "DELETE FROM suspended_tokens WHERE id = ?", DB_TEXT(*id));
	list_for_each (entry, &update->added)
		db_run(db,
		       "DELETE FROM suspended_tokens WHERE id = ?1"
		       " AND NOT (?2 AND EXISTS (SELECT 1 FROM tokens WHERE id = ?1))",
		       DB_TEXT(entry->key), DB_INT(update->replaces));
	db_run(db, "DELETE FROM suspended_tokens WHERE expires <= ?", DB_INT(time(NULL)));
}

int saved_tokens_update(struct db *db, const struct token_update *update)
{
	const bool only_adds = !update->revoked.nr && !update->replaces;
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(db, only_adds ? DB_WRITE : DB_URGENT, &transaction);
	int64_t nr;

	if (r < 0)
		return r;
	db_get_int(db, &nr,
		   "SELECT count(*) FROM (SELECT 1 FROM tokens UNION ALL SELECT 1 FROM "
		   "suspended_tokens)");
	if (nr == 0 && update->added.nr == 0)
		return db_commit(&transaction);
	state_db_count_change(db);
	end_suspensions(db, update);
	if (update->replaces)
		db_run(db, "DELETE FROM tokens");
	list_for_each (id, &update->revoked)
		db_run(db, "DELETE FROM tokens WHERE id = ?", DB_TEXT(*id));
	if (update->added.nr) {
		db_run(db, "DELETE FROM tokens WHERE expires <= ?", DB_INT(time(NULL)));
		state_set(db, HAD_TOKENS, boolean, &(bool){true});
	}
	list_for_each (entry, &update->added)
		db_run(db, "REPLACE INTO tokens VALUES (?, ?, ?)", DB_TEXT(entry->key),
		       DB_INT(entry->value.expires), DB_RECORD(stored_token, &entry->value));
	db_get_int(db, &nr, "SELECT count(*) FROM tokens");
	if (only_adds && nr > TOKENS_MAX)
		return fail(-EINVAL, TOKENS_FULL_TEXT);
	return db_commit(&transaction);
}
