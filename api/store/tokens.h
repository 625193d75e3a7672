/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_TOKENS_H
#define DFW_STORE_TOKENS_H

/* The API's tokens in state.db. The functions return 0 or fail(). */

#include "api/model/tokens.h"
#include "state_db.h"

/* Reads an instance's tokens in the order of their creation; with an `id`, only that one. */
int saved_tokens_of(const char *instance, const char *id, struct arena *arena,
		    struct stored_token_map *tokens);
/* Whether there has ever been a token. If so, a backup may have some that were revoked since. */
bool saved_tokens_ever(struct db *db);
/* Saves a token, and deletes the expired ones. -EINVAL: there are too many. */
int saved_token_add(struct db *db, const char *id, const struct stored_token *token);
/* Deletes a token if it exists, even if the disk is full. */
int saved_token_delete(struct db *db, const char *id);

#endif
