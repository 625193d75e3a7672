/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_TOKENS_H
#define SYNC_DAEMON_TOKENS_H

/* The API's tokens in the cluster log. See "Tokens" in docs/dev/sync-design.md. */

#include "libdfw/model/tokens.h"

struct syncd;

/* dfwd gets all tokens whenever one changes. A set of tokens is known by a hash, which is not 0. */
struct token_delivery {
	uint64_t logged;    /* hash of the tokens in the cluster log */
	uint64_t hashed_at; /* the log's change counter when `logged` was computed */
	uint64_t sent;	    /* hash of the tokens in the pending request to dfwd, or 0 */
	uint64_t saved;	    /* hash of the tokens that dfwd has; 0: unknown */
	int64_t retry_ms;
	char error[160]; /* why dfwd has not saved them; "": it has */
};

/* Appends the update to the log. `who` may be NULL. Returns 0 or fail(). */
int tokens_append(struct syncd *d, const struct token_update *update, const char *who);
/* Appends a revocation of each token. Returns 0 or fail(). */
int tokens_revoke_all(struct syncd *d);
/* Called once per event loop iteration. */
void tokens_turn(struct syncd *d);
/* Returns 0 if dfwd has the log's tokens, -EINPROGRESS, or fail(). */
int tokens_progress(const struct syncd *d);
/* Counts the tokens that would still be valid if their host had not been revoked. */
size_t tokens_count_void(const struct syncd *d);

#endif
