// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "api/model/tokens.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/tokens.h"

#define INFORMED_MS 20000 /* invariant T2; longer than other hosts take to find one that was dead */

/* Returns {id: record}, or only the record of `only`. */
static json_t *recorded_tokens(const struct syncd *d, const char *only)
{
	json_t *tokens = json_object(), *entry;
	const char *id;

	json_object_foreach ((json_t *)history_records(d, TOKEN_KIND), id, entry) {
		json_t *record = json_object_get(entry, "content");

		if (!record || (only && strcmp(id, only) != 0))
			continue;
		record = json_copy(record);
		if (cluster_bans(d, (uint32_t)json_number(entry, "host")))
			json_object_set_new(record, "void", json_true());
		json_object_set_new(tokens, id, record);
	}
	return tokens;
}

size_t tokens_count_void(const struct syncd *d)
{
	_cleanup_json_ json_t *tokens = recorded_tokens(d, NULL);
	const json_t *record;
	const char *id;
	size_t nr = 0;

	json_object_foreach (tokens, id, record)
		if (json_object_get(record, "void") && !token_expired(record))
			nr++;
	return nr;
}

int syncd_token_store(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	_cleanup_json_ json_t *tokens = recorded_tokens(d, NULL);
	json_t *record = json_object_get(arguments, "token"), *old;
	size_t kept = 0;
	const char *id;
	int r = 0;

	json_object_foreach (tokens, id, old)
		if (token_expired(old) || json_object_get(old, "void"))
			r = r ?: history_append(d, TOKEN_KIND, id, NULL, NULL);
		else
			kept++;
	if (kept >= TOKENS_MOST)
		return fail(-EINVAL, TOKENS_FULL_TEXT);
	r = r
		    ?: history_append(d, TOKEN_KIND, json_text(arguments, "id"),
				      json_text(record, "added_by"), json_incref(record));
	if (r == 0)
		control_done(call, NULL);
	return r;
}

int syncd_token_drop(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	int r = history_append(d, TOKEN_KIND, json_text(arguments, "id"),
			       json_text(arguments, "who"), NULL);

	if (r == 0)
		control_done(call, NULL);
	return r;
}

/* A backup may have tokens that were revoked long ago, so a restored host has no timeout. */
static bool knows_revocations(const struct syncd *d)
{
	if (d->recovery.pending)
		return false;
	return d->history.informed || d->loop.now_ms >= d->started_ms + INFORMED_MS;
}

int syncd_token_records(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	int r = cluster_ready(d);

	if (r < 0)
		return r;
	control_done(call, json_pack("{s:o, s:b, s:b}", "tokens",
				     recorded_tokens(d, json_text(arguments, "id")), "operator",
				     signatures_operator(d, d->cluster.host), "informed",
				     knows_revocations(d)));
	return 0;
}
