// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the API's tokens in state.db. */
#include <time.h>

#include "common/base/log.h"
#include "libdfw/store/tokens.h"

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

void saved_tokens_copy(struct db *db, struct db *from)
{
	db_copy_table(db, from, "tokens");
	state_set(db, HAD_TOKENS, boolean, &(bool){true});
}

int saved_tokens_update(struct db *db, const struct token_update *update)
{
	const bool only_adds = !update->revoked.nr && !update->replaces;
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(db, only_adds ? DB_WRITE : DB_URGENT, &transaction);
	int64_t nr;

	if (r < 0)
		return r;
	db_get_int(db, &nr, "SELECT count(*) FROM tokens");
	if (nr == 0 && update->added.nr == 0)
		return db_commit(&transaction);
	state_db_count_change(db);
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
