// SPDX-License-Identifier: GPL-2.0
/* Appends changes of address groups' members and of API tokens to the cluster log, and lets a
 * command wait until this host has applied such a change. */
#include <time.h>

#include "ops/groups/changes.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"

#define WAIT_MS 1000 /* well below the timeout of a request between hosts */

/* ---- change-publish -------------------------------------------------------------------------- */

static int append_entries(struct syncd *d, const struct state_change *change)
{
	list_for_each (update, &change->groups) {
		const int r = group_changes_append(d, update, change->who);

		if (r < 0)
			return r;
	}
	if (change->tokens)
		return tokens_append(d, change->tokens, change->who);
	return 0;
}

static int publish_change(struct syncd *d, struct control_call *call, struct arena *arena,
			  const struct state_change *change)
{
	struct published_change published = {.author = d->cluster.host, .signed_at = time(NULL)};
	const struct entries *set = d->log.set;
	int r;

	(void)arena;
	published.local = !change->tokens && !signatures_operator(d, d->cluster.host);
	if (!published.local) {
		r = append_entries(d, change);
		if (r < 0)
			return r;
		if (set->nr)
			published.entry = set->items[set->nr - 1]->hex_name;
	}
	control_result(change_publish, call, &published);
	return 0;
}
SYNCD_SERVES(change_publish, publish_change);

/* ---- change-await ---------------------------------------------------------------------------- */

struct change_waiter {
	struct control_call *call;
	struct arena arena;
	struct awaited_change awaited;
	int64_t clock_ahead; /* seconds by which this host's clock is ahead of the author's */
	int64_t deadline_ms;
	struct change_waiter *next;
};

static bool has_entry(const struct syncd *d, const struct published_change *published)
{
	return !published->entry || dict_has(&d->log.set->names, published->entry);
}

static int await_change(struct syncd *d, struct control_call *call, struct arena *arena,
			const struct awaited_change *awaited)
{
	struct change_waiter *waiter;

	(void)arena;
	waiter = must_have(malloc(sizeof(*waiter)));
	*waiter = (struct change_waiter){
		.call = call, .deadline_ms = d->loop.now_ms + WAIT_MS, .next = d->change_waiters};
	record_copy(awaited_change, &waiter->arena, &waiter->awaited, awaited);
	if (awaited->now > 0)
		waiter->clock_ahead = time(NULL) - awaited->now;
	/* A repeated request has no time. Its dfwd may be busy with that very change. */
	if (awaited->now > 0 && dfwd_is_silent(d))
		d->dfwd.misses_changes = true;
	d->change_waiters = waiter;
	if (!has_entry(d, &awaited->published))
		sync_log_expect(d->cluster.sync, awaited->published.author);
	loop_wake(&d->loop, d->loop.now_ms);
	return 0;
}
SYNCD_SERVES(change_await, await_change);

/* Returns 0 if this host has applied the change, -EINPROGRESS if it has not yet, or another
 * negative errno from fail(). */
static int check_progress(struct syncd *d, struct change_waiter *waiter)
{
	const struct awaited_change *awaited = &waiter->awaited;
	int r = 0;

	if (!has_entry(d, &awaited->published))
		return -EINPROGRESS;
	if (awaited->group) {
		group_changes_correct_skew(d, awaited, waiter->clock_ahead);
		waiter->clock_ahead = 0;
		r = group_changes_progress(d, awaited);
	}
	if (r == 0 && awaited->tokens)
		r = tokens_progress(d);
	if (r == 0 && awaited->published.entry)
		r = cluster_log_check_saved(d);
	if (r == -EINPROGRESS && !dfwd_connected(d))
		return fail(-EIO, "its dfwd does not run");
	if (r == -EINPROGRESS && d->dfwd.misses_changes)
		return fail_quietly(-EIO, "its dfwd does not answer");
	return r;
}

/* Answers with a result of check_progress(), and unlinks the waiter. */
static void end_waiter(struct change_waiter **link, int r)
{
	struct change_waiter *waiter = *link;
	const struct change_progress progress = {.pending = r == -EINPROGRESS};

	*link = waiter->next;
	if (r == 0 || progress.pending)
		control_result(change_await, waiter->call, &progress);
	else
		control_failed_errno(waiter->call, r);
	arena_free(&waiter->arena);
	free(waiter);
}

void changes_turn(struct syncd *d)
{
	struct change_waiter **link = &d->change_waiters;

	if (!d->cluster.sync)
		return;
	quarantine_log_turn(d);
	tokens_turn(d);
	inventory_log_turn(d);
	while (*link) {
		const int r = check_progress(d, *link);

		if (r != -EINPROGRESS || d->loop.now_ms >= (*link)->deadline_ms) {
			end_waiter(link, r);
			continue;
		}
		loop_wake(&d->loop, (*link)->deadline_ms);
		link = &(*link)->next;
	}
	group_changes_turn(d);
}

void changes_stop(struct syncd *d)
{
	while (d->change_waiters)
		end_waiter(&d->change_waiters, fail(-EIO, "its dfwsyncd is stopping"));
	group_changes_stop(d);
	quarantine_log_stop(d);
	d->tokens = (struct token_delivery){};
	inventory_log_stop(d);
}
