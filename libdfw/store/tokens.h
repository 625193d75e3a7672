/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_TOKENS_H
#define DFW_STORE_TOKENS_H

/* The API's tokens in state.db. The functions return 0 or fail(). */

#include "libdfw/model/tokens.h"
#include "libdfw/store/state_db.h"

/* Reads an instance's tokens in the order of their creation; with an `id`, only that one. */
int saved_tokens_of(const char *instance, const char *id, struct arena *arena,
		    struct stored_token_map *tokens);
/* Whether there has ever been a token. If so, a backup may have some that were revoked since. */
bool saved_tokens_ever(struct db *db);
/* Replaces all tokens by those of `from`, and makes saved_tokens_ever() true. An error fails the
 * caller's transaction. */
void saved_tokens_copy(struct db *db, struct db *from);
/* Applies an update in one transaction. Revoking works even if the disk is full. Returns -EINVAL if
 * there would be too many tokens. */
int saved_tokens_update(struct db *db, const struct token_update *update);

#endif
