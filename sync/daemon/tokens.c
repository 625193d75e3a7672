// SPDX-License-Identifier: GPL-2.0
/* Keeps the API's tokens in the cluster log, and answers which of them this host knows. */
#include <errno.h>

#include "api/ops/tokens.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/tokens.h"

/* After its start, a host accepts no login until it has caught up with another host, or for this
 * time (T2). It is longer than other hosts take to find a host that was dead. */
#define INFORMED_MS 20000

/* Returns all tokens, or only the one with the id `only`. */
static struct stored_token_map recorded_tokens(const struct syncd *d, struct arena *arena,
					       const char *only)
{
	struct stored_token_map tokens = {};
	const json_t *entry;
	const char *id;

	json_object_foreach ((json_t *)cluster_log_records(d, TOKEN_KIND), id, entry) {
		const json_t *content = json_object_get(entry, "content");
		struct stored_token token;

		if (!content || (only && !streq(id, only)))
			continue;
		if (record_decode(stored_token, content, arena, &token) < 0)
			continue;
		token.is_void = cluster_bans(d, (uint32_t)json_number(entry, "host"));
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

/* Adds a token, and removes those that are expired or void. */
static int store_token(struct syncd *d, struct control_call *call, struct arena *arena,
		       const struct token_store_arguments *arguments)
{
	const struct stored_token_map tokens = recorded_tokens(d, arena, NULL);
	size_t kept = 0;
	int r;

	list_for_each (entry, &tokens) {
		if (token_state(&entry->value) == TOKEN_VALID) {
			kept++;
			continue;
		}
		r = cluster_log_append(d, TOKEN_KIND, entry->key, NULL, NULL);
		if (r < 0)
			return r;
	}
	if (kept >= TOKENS_MAX)
		return fail(-EINVAL, TOKENS_FULL_TEXT);
	r = cluster_log_append(d, TOKEN_KIND, arguments->id, arguments->token.added_by,
			       record_encode(stored_token, &arguments->token));
	if (r == 0)
		control_done(call, NULL);
	return r;
}
SYNCD_SERVES(token_store, store_token);

static int drop_token(struct syncd *d, struct control_call *call, struct arena *arena,
		      const struct token_drop_arguments *arguments)
{
	int r = cluster_log_append(d, TOKEN_KIND, arguments->id, arguments->who, NULL);

	(void)arena;
	if (r == 0)
		control_done(call, NULL);
	return r;
}
SYNCD_SERVES(token_drop, drop_token);

/* A backup may have tokens that were revoked long ago, so a restored host has no timeout. */
static bool knows_revocations(const struct syncd *d)
{
	if (d->recovery.pending)
		return false;
	return d->log.informed || d->loop.now_ms >= d->started_ms + INFORMED_MS;
}

static int report_tokens(struct syncd *d, struct control_call *call, struct arena *arena,
			 const struct token_query *query)
{
	struct host_tokens known;
	int r = cluster_ready(d);

	if (r < 0)
		return r;
	known.tokens = recorded_tokens(d, arena, query->id);
	known.is_operator = signatures_operator(d, d->cluster.host);
	known.informed = knows_revocations(d);
	control_result(token_records, call, &known);
	return 0;
}
SYNCD_SERVES(token_records, report_tokens);
