// SPDX-License-Identifier: GPL-2.0
/* Records blocks and run-time group members in the cluster log, and hands them to dfwd. */
#include <errno.h>
#include <time.h>

#include "addr.h"
#include "api/model/policy_members.h"
#include "api/ops/group_records.h"
#include "api/model/group_members.h"
#include "api/ops/link.h"
#include "duration.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"

#define ADDED_MEMBERS_MAX 20000 /* in one entry, and in one request to dfwd */
#define RETRY_MS	  5000
#define SKEW_MIN_S	  3 /* a smaller difference of clocks may be the time that a request took */

RECORD_DEFINE(members_entry, MEMBERS_ENTRY_FIELDS);

/* Returns {member: its newest entry} for a group, or NULL. */
static json_t *logged_members(const struct syncd *d, const char *group)
{
	return json_object_get(d->log.set.members, group);
}

/* Fills the empty list with the members that hold now. `until` is 0 for a permanent one, else 1. */
static void list_members(const struct syncd *d, const char *group, struct prefix_list *list)
{
	json_t *members = logged_members(d, group), *entry;
	const int64_t now = time(NULL);
	const char *member;

	json_object_foreach (members, member, entry) {
		struct group_prefix prefix = {.until = !members_entry_holds(entry, INT64_MAX)};

		if (!members_entry_holds(entry, now) ||
		    prefix_parse(member, &prefix.address, &prefix.bits) < 0)
			continue;
		if (prefix_list_push(list, &prefix) < 0)
			out_of_memory();
	}
	if (prefix_list_sort(list) < 0)
		out_of_memory();
}

/* ---- Recording ------------------------------------------------------------------------------- */

/* Appends as many entries as the list needs. A permanent member gets no expiry. */
static int append_list(struct syncd *d, struct members_entry entry, const struct prefix_list *list,
		       const char *who)
{
	_cleanup_free_ char *text =
		must_have(malloc(MIN(list->nr, ADDED_MEMBERS_MAX) * PREFIX_TEXT_LEN + 1));
	int r = 0;

	entry.members = text + 1;
	for (size_t at = 0; at < list->nr && r == 0;) {
		const json_t *known = logged_members(d, entry.group);
		const size_t end = MIN(at + ADDED_MEMBERS_MAX, list->nr);
		size_t used = 0;

		for (; at < end; at++) {
			char member[PREFIX_TEXT_LEN];

			prefix_format(&list->items[at].address, list->items[at].bits, member);
			if (!entry.until ||
			    !members_entry_holds(json_object_get(known, member), INT64_MAX))
				used += (size_t)sprintf(text + used, " %s", member);
		}
		if (used)
			r = cluster_log_append(d, "members", NULL, who,
					       record_encode(members_entry, &entry));
	}
	return r;
}

static int append_encoded(struct syncd *d, struct members_entry entry, const json_t *members,
			  const char *who)
{
	_cleanup_prefixes_ struct prefix_list list = {};
	int r = prefix_list_read(&list, members, GROUP_MEMBERS_MAX);

	if (r < 0)
		return r;
	return append_list(d, entry, &list, who);
}

int group_changes_append(struct syncd *d, const struct group_update *update, const char *who)
{
	list_for_each (addition, &update->added) {
		const struct members_entry entry = {
			.group = update->group, .in = true, .until = addition->until};
		const int r = append_encoded(d, entry, addition->members, who);

		if (r < 0)
			return r;
	}
	if (!update->removed)
		return 0;
	return append_encoded(d, (struct members_entry){.group = update->group}, update->removed,
			      who);
}

static int compare_with_log(struct syncd *d, struct control_call *call, struct arena *arena,
			    const struct members_compare_arguments *arguments)
{
	_cleanup_prefixes_ struct prefix_list members = {};
	struct members_difference result;
	int r = cluster_ready(d);

	if (r < 0)
		return r;
	list_members(d, arguments->change.name, &members);
	r = members_compare(&members, &arguments->change, arena, &result);
	if (r == 0)
		control_result(record_compare, call, &result);
	return r;
}
SYNCD_SERVES(record_compare, compare_with_log);

/* ---- dfwd's answers -------------------------------------------------------------------------- */

/* Marks the members that hold at `now` as changed, so that dfwd gets them again. */
static void repeat_group(struct syncd *d, const char *group, int64_t now, bool only_timed)
{
	json_t *changed = json_branch(d->log.set.changed, group);
	json_t *members = logged_members(d, group), *entry;
	const char *member;

	json_object_foreach (members, member, entry) {
		if (only_timed && members_entry_holds(entry, INT64_MAX))
			continue;
		if (members_entry_holds(entry, now) && !json_object_get(changed, member))
			json_object_set_new(changed, member, json_false());
	}
}

/* Whether this host is the writer, and dfwd has just listed the groups of the cluster's policy. */
static bool may_remove_groups(struct syncd *d)
{
	struct manifest manifest;
	uint32_t writer;

	if (!d->group_changes.recounting || d->group_changes.recount)
		return false;
	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	return writer == d->cluster.host && cluster_log_caught_up(d) &&
	       digest_equal(&d->generations.flip.object, &manifest.active.objects[0]);
}

/* dfwd gets a group's members once its policy has the group. If the cluster's policy has dropped
 * the group, the writer removes them from the log (G3). */
static void follow_group(struct syncd *d, const struct group_outcome *outcome)
{
	struct group_changes *changes = &d->group_changes;
	struct group_delivery *delivery = dict_ensure(&changes->groups, outcome->group, free);
	const char *error = string_or(outcome->error, outcome->deferred);
	const bool has_lost_members = changes->recounting && outcome->members == 0;
	_cleanup_prefixes_ struct prefix_list gone = {};

	if (outcome->presence == GROUP_PRESENT && (delivery->skipped || has_lost_members))
		repeat_group(d, outcome->group, time(NULL), false);
	delivery->skipped = outcome->presence != GROUP_PRESENT;
	snprintf(delivery->error, sizeof(delivery->error), "%s", string_or(error, ""));
	if (outcome->presence != GROUP_ABSENT || !may_remove_groups(d))
		return;
	list_members(d, outcome->group, &gone);
	append_list(d, (struct members_entry){.group = outcome->group}, &gone, NULL);
}

/* Returns changes to those that dfwd lacks. */
static void put_back(struct syncd *d, json_t *taken)
{
	json_object_update_recursive(d->log.set.changed, taken);
}

static void retry_later(struct syncd *d, const char *group, json_t *members, const char *error)
{
	struct group_changes *changes = &d->group_changes;

	if (!changes->error[0])
		log_error("the cluster's blocks and members of groups: %s", error);
	snprintf(changes->error, sizeof(changes->error), "%s", error);
	if (!changes->retries) {
		changes->retries = json_object();
		changes->retry_ms = d->loop.now_ms + RETRY_MS;
	}
	json_object_update(json_branch(changes->retries, group), members);
}

/* The whole request has failed. `error` is NULL if the link to dfwd has broken. */
static void request_failed(struct syncd *d, json_t *sent, const char *error)
{
	const char *group;
	json_t *members;

	if (!error) {
		put_back(d, sent);
		d->group_changes.recount |= d->group_changes.recounting;
		return;
	}
	json_object_foreach (sent, group, members) {
		struct group_delivery *delivery =
			dict_ensure(&d->group_changes.groups, group, free);

		snprintf(delivery->error, sizeof(delivery->error), "%s", error);
		retry_later(d, group, members, error);
	}
}

static void on_members_changed(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct group_changes *changes = &d->group_changes;
	_cleanup_json_ json_t *sent = TAKE_PTR(changes->sent);
	const struct change_outcome *result;

	if (!sent || !d->cluster.sync)
		return;
	if (status < 0) {
		request_failed(d, sent, reply ? reply->envelope.error : NULL);
		return;
	}
	result = dfwd_result(link_change, reply);
	list_for_each (outcome, &result->groups) {
		const char *error = string_or(outcome->error, result->unsaved);

		follow_group(d, outcome);
		if (error)
			retry_later(d, outcome->group, json_object_get(sent, outcome->group),
				    error);
	}
	if (!changes->retries)
		changes->error[0] = '\0';
}

int group_changes_progress(const struct syncd *d, const char *group)
{
	const struct group_changes *changes = &d->group_changes;
	const struct group_delivery *delivery = dict_get(&changes->groups, group);

	if (json_object_size(json_object_get(d->log.set.changed, group)) ||
	    json_object_get(changes->sent, group))
		return -EINPROGRESS;
	if (delivery && delivery->skipped)
		return with_code(
			CODED(NO_GROUP, .group = group),
			fail(-EIO, "there is no group \"%s\" in the active policy", group));
	if (delivery && delivery->error[0])
		return fail(-EIO, "%s", delivery->error);
	return 0;
}

/* ---- Telling dfwd ---------------------------------------------------------------------------- */

void group_changes_correct_skew(struct syncd *d, const struct awaited_change *awaited,
				int64_t seconds)
{
	const struct published_change *published = &awaited->published;
	struct clock_skew *skew = &d->group_changes.skew;

	if (seconds < SKEW_MIN_S || published->author == d->cluster.host)
		return;
	if (skew->author != published->author || published->signed_at < skew->since)
		*skew = (struct clock_skew){published->author, published->signed_at, seconds};
	repeat_group(d, awaited->group, awaited->now, true);
}

/* A member that has a later expiry on this host keeps that, unless the cluster has shortened its
 * own. `previous` is the member's value in entries.changed. */
static enum expiry_kept expiry_to_keep(const json_t *previous, uint32_t until)
{
	if (json_is_true(previous))
		return KEEP_NONE;
	return json_integer_value(previous) > until ? KEEP_PERMANENT : KEEP_LATER;
}

/* Consecutive additions to one group that come from the same entry. */
struct run {
	const json_t *entry;
	const json_t *previous;
	struct prefix_list members;
};

/* Moves the members of a run into the update. */
static void end_run(const struct clock_skew *skew, struct arena *arena, struct run *run,
		    struct group_update *update)
{
	struct member_addition addition = {
		.until = (uint32_t)json_number(json_object_get(run->entry, "content"), "until"),
		.decided_at = time_parse_us(json_text(run->entry, "at")) / 1000000,
	};
	const bool is_skewed = json_number(run->entry, "host") == skew->author &&
			       addition.decided_at >= skew->since;

	if (run->members.nr == 0)
		return;
	if (prefix_list_sort(&run->members) < 0)
		out_of_memory();
	addition.members = encode_prefixes(arena, &run->members);
	addition.keeps = expiry_to_keep(run->previous, addition.until);
	if (addition.until && is_skewed)
		addition.until = (uint32_t)MIN(addition.until + skew->seconds, UINT32_MAX);
	*list_push(arena, &update->added) = addition;
	prefix_list_free(&run->members);
}

/* Returns the update that makes dfwd agree with the log about the `changed` members. */
static struct group_update make_update(const struct syncd *d, struct arena *arena,
				       const char *group, json_t *changed)
{
	_cleanup_prefixes_ struct prefix_list removed = {};
	const json_t *logged = logged_members(d, group);
	struct group_update update = {.group = group};
	struct run run = {};
	const char *member;
	json_t *previous;

	json_object_foreach (changed, member, previous) {
		const json_t *entry = json_object_get(logged, member);
		const bool is_added = members_entry_holds(entry, 0);
		struct group_prefix prefix = {};

		if (prefix_parse(member, &prefix.address, &prefix.bits) < 0)
			continue;
		if (is_added && (entry != run.entry || !json_equal(previous, run.previous))) {
			end_run(&d->group_changes.skew, arena, &run, &update);
			run.entry = entry;
			run.previous = previous;
		}
		if (prefix_list_push(is_added ? &run.members : &removed, &prefix) < 0)
			out_of_memory();
	}
	end_run(&d->group_changes.skew, arena, &run, &update);
	if (prefix_list_sort(&removed) < 0)
		out_of_memory();
	update.removed = encode_prefixes(arena, &removed);
	return update;
}

/* Moves changes of blocks, or those of other groups, into `sent`, and counts them in *nr. */
static void take_changes(json_t *changed, bool blocks, json_t *sent, size_t *nr)
{
	json_t *members, *previous;
	const char *group, *member;
	void *next_group, *next;

	json_object_foreach_safe (changed, next_group, group, members) {
		json_t *taken;

		if (members_are_blocks(group) != blocks)
			continue;
		taken = json_branch(sent, group);
		json_object_foreach_safe (members, next, member, previous) {
			if (*nr == ADDED_MEMBERS_MAX)
				return;
			(*nr)++;
			json_object_set(taken, member, previous);
			json_object_del(members, member);
		}
		json_object_del(changed, group);
	}
}

/* Blocks go first, so that they do not wait behind a long list. */
static void send_changes(struct syncd *d)
{
	struct group_changes *changes = &d->group_changes;
	_cleanup_json_ json_t *sent = must_have(json_object());
	_cleanup_arena_ struct arena arena = {};
	struct state_change change = {};
	const char *group;
	json_t *members;
	size_t nr = 0;

	take_changes(d->log.set.changed, true, sent, &nr);
	take_changes(d->log.set.changed, false, sent, &nr);
	changes->recounting = changes->recount;
	changes->recount = false;
	if (changes->recounting)
		json_object_foreach (d->log.set.members, group, members)
			json_branch(sent, group);
	json_object_foreach (sent, group, members)
		*list_push(&arena, &change.groups) = make_update(d, &arena, group, members);
	if (dfwd_call(d, link_change, &change, on_members_changed, d) == 0)
		changes->sent = TAKE_PTR(sent);
	else
		request_failed(d, sent, NULL);
}

void group_changes_turn(struct syncd *d)
{
	struct group_changes *changes = &d->group_changes;
	struct entries *set = &d->log.set;
	const char *group;
	json_t *members;

	if (changes->sent || !dfwd_connected(d))
		return;
	if (changes->repeat)
		json_object_foreach (set->members, group, members)
			repeat_group(d, group, time(NULL), false);
	changes->repeat = false;
	if (changes->retries && d->loop.now_ms >= changes->retry_ms) {
		put_back(d, changes->retries);
		json_decref(TAKE_PTR(changes->retries));
	}
	if (!json_object_size(set->members))
		changes->recount = false;
	if (json_object_size(set->changed) || changes->recount) {
		send_changes(d);
		return;
	}
	changes->skew = (struct clock_skew){};
	if (!changes->retries)
		cluster_log_mark_applied(d);
}

void group_changes_stop(struct syncd *d)
{
	json_decref(d->group_changes.sent);
	json_decref(d->group_changes.retries);
	dict_clear(&d->group_changes.groups);
	d->group_changes = (struct group_changes){};
}
