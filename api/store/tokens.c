// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the API's tokens in state.db. */
#include <time.h>

#include "log.h"
#include "tokens.h"

#define HAD_TOKENS "had-tokens"

int saved_tokens_of(const char *instance, const char *id, struct arena *arena,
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
	if (id)
		query = db_query(db, "SELECT id, token FROM tokens WHERE id = ?", DB_TEXT(id));
	else
		query = db_query(db, "SELECT id, token FROM tokens ORDER BY rowid");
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

bool saved_tokens_ever(struct db *db)
{
	bool had_tokens;

	return state_get(db, HAD_TOKENS, boolean, NULL, &had_tokens) != -ENOENT;
}

int saved_token_add(struct db *db, const char *id, const struct stored_token *token)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(db, DB_WRITE, &transaction);
	int64_t nr;

	if (r < 0)
		return r;
	db_run(db, "DELETE FROM tokens WHERE expires <= ?", DB_INT(time(NULL)));
	db_run(db, "REPLACE INTO tokens VALUES (?, ?, ?)", DB_TEXT(id), DB_INT(token->expires),
	       DB_RECORD(stored_token, token));
	state_set(db, HAD_TOKENS, boolean, &(bool){true});
	db_get_int(db, &nr, "SELECT count(*) FROM tokens");
	if (nr > TOKENS_MAX)
		return fail(-EINVAL, TOKENS_FULL_TEXT);
	return db_commit(&transaction);
}

int saved_token_delete(struct db *db, const char *id)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(db, DB_URGENT, &transaction);

	if (r < 0)
		return r;
	db_run(db, "DELETE FROM tokens WHERE id = ?", DB_TEXT(id));
	return db_commit(&transaction);
}
