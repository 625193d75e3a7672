// SPDX-License-Identifier: GPL-2.0
/* Keeps the machines outside in the cluster log, and passes them to dfwd. A change of any number of
 * machines is one entry with a random key, so that each host has all of it or nothing. For each
 * machine, the newest entry that mentions it counts. */
#include <time.h>

#include "common/base/hash.h"
#include "ops/vports/machines.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"

#define MACHINES_KIND "machines"
#define KEY_DIGITS    16
#define INFORMED_MS   20000 /* as for tokens: the other hosts have found this one by then */
#define RETRY_MS      5000
#define DISCARDED_MAX 8 /* with one change, since each costs a write to the disk */

/* ---- Reading --------------------------------------------------------------------------------- */

/* An entry. Its changes have no `before`. */
struct logged_changes {
	const struct log_entry *entry;
	struct machine_change_list changes;
};

struct machine_history {
	LIST_OF(struct logged_changes) entries; /* the newest first */
	struct machine_list machines;		/* the outcome, sorted by name */
};

static int compare_newest_first(const void *a, const void *b)
{
	const struct logged_changes *left = a, *right = b;

	if (left->entry->clock != right->entry->clock)
		return COMPARE(right->entry->clock, left->entry->clock);
	return strcmp(right->entry->hex_name, left->entry->hex_name);
}

static int check_changes(const struct machine_change_list *changes)
{
	list_for_each (change, changes) {
		const int r = change->after ? machine_check(change->after) : 0;

		if (r < 0)
			return r;
		if (change->after && !streq(change->name, change->after->name))
			return fail_invalid("machine \"%.80s\" has two names", change->name);
	}
	return 0;
}

/* An entry that is invalid is ignored, on all hosts alike. */
static struct machine_history read_history(const struct syncd *d, struct arena *arena)
{
	struct machine_history history = {};
	struct machine_change_list all = {};

	dict_for_each (entry, cluster_log_records(d, MACHINES_KIND)) {
		struct machine_changes content;

		if (entry->content &&
		    record_decode(machine_changes, entry->content, arena, &content) == 0 &&
		    check_changes(&content.changes) == 0)
			*list_push(arena, &history.entries) =
				(struct logged_changes){entry, content.changes};
	}
	list_sort(&history.entries, compare_newest_first);
	list_for_each (logged, &history.entries)
		list_for_each (change, &logged->changes)
			*list_push(arena, &all) = *change;
	history.machines = machine_list_after(arena, &(struct machine_list){}, &all);
	return history;
}

bool machine_log_has_any(const struct syncd *d)
{
	_cleanup_arena_ struct arena arena = {};

	return read_history(d, &arena).machines.nr > 0;
}

/* ---- Appending ------------------------------------------------------------------------------- */

struct mention_counts {
	DICT_OF(size_t);
};

/* Whether the entry has the newest version of a machine, or a deletion that hides an older entry.
 * `seen` has the machines of the newer entries, and gets those of this one. */
static bool is_in_force(const struct logged_changes *logged, const struct mention_counts *counts,
			struct string_set *seen)
{
	bool in_force = false;

	list_for_each (change, &logged->changes) {
		const bool is_newest = string_set_add(seen, change->name);

		if (is_newest && (change->after || *dict_get(counts, change->name) > 1))
			in_force = true;
	}
	return in_force;
}

/* Deletes entries that newer ones have replaced, so that a checkpoint can drop them. */
static void discard_replaced(struct syncd *d, struct arena *arena)
{
	const struct machine_history history = read_history(d, arena);
	_cleanup_dict_ struct mention_counts counts = {};
	_cleanup_dict_ struct string_set seen = {};
	struct string_list keys = {};

	list_for_each (logged, &history.entries)
		list_for_each (change, &logged->changes)
			++*dict_ensure(&counts, change->name, free);
	list_for_each (logged, &history.entries)
		if (!is_in_force(logged, &counts, &seen) && keys.nr < DISCARDED_MAX)
			*list_push(arena, &keys) = arena_strdup(arena, logged->entry->key);
	list_for_each (key, &keys)
		if (cluster_log_append(d, MACHINES_KIND, *key, NULL, NULL) < 0)
			break;
}

static int publish_machines(struct syncd *d, struct control_call *call, struct arena *arena,
			    const struct machine_changes *given)
{
	struct published_change published = {.author = d->cluster.host, .signed_at = time(NULL)};
	const struct machine_history history = read_history(d, arena);
	struct machine_changes content = {};
	char key[KEY_DIGITS + 1];
	int r = check_changes(&given->changes);

	if (r < 0)
		return r;
	list_for_each (change, &given->changes) {
		const struct machine *logged = machine_list_find(&history.machines, change->name);

		if (logged && !(change->before && record_equal(machine, logged, change->before)))
			return fail(-EBUSY, "machine %s has just been changed: try again",
				    change->name);
		*list_push(arena, &content.changes) =
			(struct machine_change){change->name, .after = change->after};
	}
	r = token_random(key, KEY_DIGITS);
	if (r == 0)
		r = cluster_log_append(d, MACHINES_KIND, key, given->who,
				       record_encode(machine_changes, &content));
	if (r < 0)
		return r;
	published.entry =
		arena_strdup(arena, dict_get(cluster_log_records(d, MACHINES_KIND), key)->hex_name);
	discard_replaced(d, arena);
	machine_changes_audit(&call->audited, &given->changes);
	control_result(machine_publish, call, &published);
	return 0;
}
SYNCD_SERVES(machine_publish, publish_machines);

/* ---- Telling dfwd ---------------------------------------------------------------------------- */

static uint64_t hash_machine_entries(const struct syncd *d)
{
	uint64_t hash = 0;

	dict_for_each (entry, cluster_log_records(d, MACHINES_KIND))
		hash = hash_bytes(hash, &entry->name, sizeof(entry->name));
	return hash | 1;
}

/* Whether the log may replace dfwd's machines. That of a new cluster has yet to get those of its
 * founder, which come before the policy. That of a restored or new host is incomplete at first. */
static bool log_is_current(struct syncd *d)
{
	const struct sync_log_status status = sync_log_status(d->cluster.sync);

	if (!dict_size(cluster_log_records(d, MACHINES_KIND)) &&
	    !sync_manifest(d->cluster.sync)->active.number)
		return false;
	if (status.informed && status.caught_up)
		return true;
	return !d->recovery.pending && d->loop.now_ms >= d->started_ms + INFORMED_MS;
}

static void on_machines_taken(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct machine_delivery *delivery = &d->machines;

	delivery->saved = status == 0 ? delivery->sent : 0;
	delivery->sent = 0;
	snprintf(delivery->error, sizeof(delivery->error), "%s",
		 status < 0 && reply ? reply->envelope.error : "");
	if (delivery->error[0])
		delivery->retry_ms = d->loop.now_ms + RETRY_MS;
}

void machine_log_turn(struct syncd *d)
{
	struct machine_delivery *delivery = &d->machines;
	_cleanup_arena_ struct arena arena = {};
	struct all_machines all;

	if (!delivery->logged || delivery->hashed_at != d->log.set->record_changes)
		delivery->logged = hash_machine_entries(d);
	delivery->hashed_at = d->log.set->record_changes;
	if (!delivery->is_current)
		delivery->is_current = log_is_current(d);
	if (!delivery->is_current || delivery->saved == delivery->logged || delivery->sent)
		return;
	if (!dfwd_connected(d) || d->loop.now_ms < delivery->retry_ms)
		return;
	all.machines = read_history(d, &arena).machines;
	if (dfwd_call(d, link_machines, &all, on_machines_taken, d) == 0)
		delivery->sent = delivery->logged;
}

int machine_log_progress(const struct syncd *d)
{
	if (d->machines.saved == d->machines.logged)
		return 0;
	if (d->machines.error[0] && !d->machines.sent)
		return fail(-EIO, "%s", d->machines.error);
	return -EINPROGRESS;
}
