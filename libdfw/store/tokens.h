/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_TOKENS_H
#define DFW_STORE_TOKENS_H

/* The API's tokens in state.db. A token from a backup is suspended if it may have been revoked
 * since: it admits nobody until it is added again. The functions return 0 or fail(). */

#include "libdfw/model/tokens.h"
#include "libdfw/store/state_db.h"

/* Reads an instance's tokens in the order of their creation, without the suspended ones; with an
 * `id`, only that one. */
int saved_tokens_of(const char *instance, const char *id, struct arena *arena,
		    struct stored_token_map *tokens);
/* Reads all of an instance's suspended tokens. */
int suspended_tokens_of(const char *instance, struct arena *arena, struct stored_token_map *tokens);
/* Suspends all tokens. An error fails the caller's transaction. */
void saved_tokens_suspend(struct db *db);
/* Whether any token is suspended. */
bool suspended_tokens_exist(struct db *db);
/* Forgets the suspended tokens. An error fails the caller's transaction. */
void suspended_tokens_clear(struct db *db);
/* Whether there has ever been a token. If so, a backup may have some that were revoked since. */
bool saved_tokens_ever(struct db *db);
/* Replaces all tokens by those of `from`, adds its suspended ones, and makes saved_tokens_ever()
 * true. An error fails the caller's transaction. */
void saved_tokens_copy(struct db *db, struct db *from);
/* Applies an update in one transaction. Revoking works even if the disk is full. Returns -EINVAL if
 * there would be too many tokens. */
int saved_tokens_update(struct db *db, const struct token_update *update);

#endif
