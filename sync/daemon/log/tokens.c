// SPDX-License-Identifier: GPL-2.0
/* Keeps the API's tokens in the cluster log, passes them to dfwd, and reports which are valid. */
#include <errno.h>

#include "ops/rpc/link.h"
#include "ops/cluster/tokens.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/log/tokens.h"

/* After its start, a host may not know of revoked tokens. So it accepts no login until it has
 * caught up with another host's log, or this time has passed (T2 in docs/dev/sync-design.md).
 * The time is longer than other hosts take to rediscover a host that they considered dead. */
#define INFORMED_MS 20000
#define RETRY_MS    5000

/* Returns all tokens, or only the one with the id `only`. */
static struct stored_token_map recorded_tokens(const struct syncd *d, struct arena *arena,
					       const char *only)
{
	struct stored_token_map tokens = {};

	dict_for_each (entry, cluster_log_records(d, TOKEN_KIND)) {
		const json_t *content = entry->content;
		const char *id = entry->key;
		struct stored_token token;

		if (!content || (only && !streq(id, only)))
			continue;
		if (record_decode(stored_token, content, arena, &token) < 0)
			continue;
		token.is_void = cluster_bans(d, entry->host);
		*list_push(arena, &tokens) =
			(struct stored_token_entry){arena_strdup(arena, id), token};
	}
	return tokens;
}

size_t tokens_count_void(const struct syncd *d)
{
	_cleanup_arena_ struct arena arena = {};
	const struct stored_token_map tokens = recorded_tokens(d, &arena, NULL);
	size_t nr = 0;

	list_for_each (entry, &tokens)
		if (entry->value.is_void && !token_expired(&entry->value))
			nr++;
	return nr;
}

/* ---- Appending ------------------------------------------------------------------------------- */

/* Removes the tokens that have expired or were issued by a revoked host, and checks that `nr` new
 * ones fit. */
static int make_space(struct syncd *d, size_t nr)
{
	_cleanup_arena_ struct arena arena = {};
	const struct stored_token_map tokens = recorded_tokens(d, &arena, NULL);

	list_for_each (entry, &tokens) {
		int r;

		if (token_state(&entry->value) == TOKEN_VALID) {
			nr++;
			continue;
		}
		r = cluster_log_append(d, TOKEN_KIND, entry->key, NULL, NULL);
		if (r < 0)
			return r;
	}
	if (nr > TOKENS_MAX)
		return fail(-EINVAL, TOKENS_FULL_TEXT);
	return 0;
}

int tokens_append(struct syncd *d, const struct token_update *update, const char *who)
{
	int r = 0;

	list_for_each (id, &update->revoked) {
		r = cluster_log_append(d, TOKEN_KIND, *id, who, NULL);
		if (r < 0)
			return r;
	}
	if (update->added.nr)
		r = make_space(d, update->added.nr);
	if (r < 0)
		return r;
	list_for_each (entry, &update->added) {
		r = cluster_log_append(d, TOKEN_KIND, entry->key, entry->value.added_by,
				       record_encode(stored_token, &entry->value));
		if (r < 0)
			return r;
	}
	return 0;
}

int tokens_revoke_all(struct syncd *d)
{
	_cleanup_arena_ struct arena arena = {};
	const struct stored_token_map tokens = recorded_tokens(d, &arena, NULL);
	struct token_update update = {};

	list_for_each (entry, &tokens)
		*list_push(&arena, &update.revoked) = entry->key;
	return tokens_append(d, &update, NULL);
}

/* ---- Telling dfwd ---------------------------------------------------------------------------- */

static uint64_t hash_tokens(const struct syncd *d)
{
	uint64_t hash = 0;

	dict_for_each (entry, cluster_log_records(d, TOKEN_KIND))
		hash = hash_bytes(hash, &entry->name, sizeof(entry->name));
	return hash | 1;
}

static void on_tokens_saved(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct token_delivery *delivery = &d->tokens;

	delivery->saved = status == 0 ? delivery->sent : 0;
	delivery->sent = 0;
	snprintf(delivery->error, sizeof(delivery->error), "%s",
		 status < 0 && reply ? reply->envelope.error : "");
	if (delivery->error[0])
		delivery->retry_ms = d->loop.now_ms + RETRY_MS;
}

void tokens_turn(struct syncd *d)
{
	struct token_delivery *delivery = &d->tokens;
	struct token_update update = {.replaces = true};
	const struct state_change change = {.tokens = &update};
	_cleanup_arena_ struct arena arena = {};

	if (!delivery->logged || delivery->hashed_at != d->log.set->record_changes)
		delivery->logged = hash_tokens(d);
	delivery->hashed_at = d->log.set->record_changes;
	if (delivery->saved == delivery->logged || delivery->sent)
		return;
	if (!dfwd_connected(d) || d->loop.now_ms < delivery->retry_ms)
		return;
	update.added = recorded_tokens(d, &arena, NULL);
	list_for_each (entry, &update.added) {
		entry->value.of_cluster = true;
		entry->value.is_void = false;
	}
	if (dfwd_call(d, link_change, &change, on_tokens_saved, d) == 0)
		delivery->sent = delivery->logged;
}

int tokens_progress(const struct syncd *d)
{
	if (d->tokens.saved == d->tokens.logged)
		return 0;
	if (d->tokens.error[0] && !d->tokens.sent)
		return fail(-EIO, "%s", d->tokens.error);
	return -EINPROGRESS;
}

/* ---- token-check ----------------------------------------------------------------------------- */

/* Whether this host is up to date enough to accept logins. A backup may have tokens that were
 * revoked long ago, so a restored host must first finish its recovery. */
static bool knows_revocations(const struct syncd *d)
{
	if (d->recovery.pending)
		return false;
	return sync_log_status(d->cluster.sync).informed ||
	       d->loop.now_ms >= d->started_ms + INFORMED_MS;
}

static int report_tokens(struct syncd *d, struct control_call *call, struct arena *arena,
			 const struct token_query *query)
{
	struct string_list ids = {};
	struct logged_tokens logged = {.ids = &ids};
	struct stored_token_map tokens;

	tokens = recorded_tokens(d, arena, query->id);
	list_for_each (entry, &tokens) {
		*list_push(arena, &ids) = entry->key;
		if (entry->value.is_void)
			*list_push(arena, &logged.void_ids) = entry->key;
	}
	logged.plain_host = !signatures_operator(d, d->cluster.host);
	logged.uninformed = !knows_revocations(d);
	control_result(token_check, call, &logged);
	return 0;
}
SYNCD_SERVES(token_check, report_tokens);
