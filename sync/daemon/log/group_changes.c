// SPDX-License-Identifier: GPL-2.0
/* Records blocks (blocked addresses) and the run-time members of address groups in the cluster log,
 * and hands them to dfwd. */
#include <errno.h>
#include <malloc.h>
#include <time.h>

#include "common/base/addr.h"
#include "ops/groups/group_records.h"
#include "libdfw/model/policy/policy_members.h"
#include "ops/rpc/link.h"
#include "common/base/log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"

#define PLAIN_MEMBERS_MAX 8 /* more go to dfwd packed */
#define EXPRESS_DONE_MAX  4096
#define RETRY_MS	  5000
#define PROBE_MS	  500
#define SKEW_MIN_S	  3 /* smaller clock skew is ignored, since it may be only network delay */

RECORD_DEFINE(members_entry, MEMBERS_ENTRY_FIELDS);

static const struct member_history *history_of(const struct syncd *d, const char *group)
{
	return dict_get(&d->log.set->members, group);
}

/* Returns the group's members that are unexpired at `now`. Each item's `until` is only a flag here:
 * 0 for a permanent member, and 1 for a member that will expire. */
static struct prefix_list current_members(struct syncd *d, const char *group, int64_t now)
{
	const struct member_history *history = history_of(d, group);
	struct prefix_list list = member_history_all(history);
	size_t nr = 0;

	d->group_changes.trim |= list.nr > PREFIX_LIST_SHORT;
	list_for_each (member, &list) {
		const struct log_entry *entry = member_history_entry(history, member->class);

		member->until = !members_entry_holds(entry, INT64_MAX);
		if (members_entry_holds(entry, now))
			list.items[nr++] = *member;
	}
	list.nr = nr;
	return list;
}

/* ---- Recording ------------------------------------------------------------------------------- */

static void drop_permanent(const struct member_history *history, struct prefix_list *list)
{
	size_t nr = 0;

	member_history_find(history, list);
	list_for_each (member, list)
		if (!members_entry_holds(member_history_entry(history, member->class), INT64_MAX))
			list->items[nr++] = *member;
	list->nr = nr;
}

/* Appends the change `entry` to the cluster log for all members in `list`, split over as many log
 * entries as needed. If the change has an expiry, it first takes the members that are already
 * permanent out of the list, so that they stay permanent. `is_long`: the list is a part of a long
 * change. */
static int append_list(struct syncd *d, struct members_entry entry, struct prefix_list *list,
		       bool is_long, const char *who)
{
	const bool packs = is_long || list->nr > PREFIX_LIST_SHORT;
	int r = 0;

	if (entry.until)
		drop_permanent(history_of(d, entry.group), list);
	for (size_t at = 0; at < list->nr && r == 0; at += ENTRY_MEMBERS_MAX) {
		const struct prefix_list part = {.items = &list->items[at],
						 .nr = MIN(list->nr - at, ENTRY_MEMBERS_MAX)};
		_cleanup_free_ char *packed = packs ? must_have(prefix_list_pack(&part)) : NULL;
		_cleanup_arena_ struct arena arena = {};

		entry.packed = packed;
		entry.members = packs ? NULL : members_text(&arena, &part);
		r = cluster_log_append(d, "members", NULL, who,
				       record_encode(members_entry, &entry));
	}
	return r;
}

static int append_encoded(struct syncd *d, struct members_entry entry, const json_t *members,
			  bool is_long, const char *who)
{
	_cleanup_prefixes_ struct prefix_list list = {};
	int r = prefix_list_read(&list, members, GROUP_MEMBERS_MAX);

	if (r < 0)
		return r;
	return append_list(d, entry, &list, is_long, who);
}

int group_changes_append(struct syncd *d, const struct group_update *update, const char *who)
{
	const bool is_api_user = who && strchr(who, '/');
	const bool removes_many = json_is_string(update->removed);

	if (update->added.nr && is_api_user && !policy_members_are_blocks(update->group) &&
	    !entries_user_has_space(d->log.set, who))
		return fail_detail(ERROR_LIMIT, "your share of the cluster log is used up: remove "
						"members, and add them again in one command");
	list_for_each (addition, &update->added) {
		const struct members_entry entry = {.group = update->group,
						    .in = true,
						    .until = addition->until,
						    .reason = addition->reason};
		const int r = append_encoded(d, entry, addition->members, removes_many, who);

		if (r < 0)
			return r;
	}
	if (!update->removed)
		return 0;
	return append_encoded(d, (struct members_entry){.group = update->group}, update->removed,
			      removes_many, who);
}

static int compare_with_log(struct syncd *d, struct control_call *call, struct arena *arena,
			    const struct members_compare_arguments *arguments)
{
	_cleanup_prefixes_ struct prefix_list members = {}, wanted = {};
	const int r = prefix_list_read(&wanted, arguments->change.members, GROUP_MEMBERS_MAX);
	struct members_difference result = {};

	if (r < 0)
		return as_invalid(r);
	members = current_members(d, arguments->change.name, time(NULL));
	members_compare(&members, &wanted, arena, &result);
	control_result(record_compare, call, &result);
	return 0;
}
SYNCD_SERVES(record_compare, compare_with_log);

/* ---- dfwd's answers -------------------------------------------------------------------------- */

/* Marks the members that are unexpired at `now` as changed, so that dfwd gets them again. */
static void repeat_group(struct syncd *d, const char *group, int64_t now, bool only_timed)
{
	_cleanup_prefixes_ struct prefix_list members = current_members(d, group, now);
	size_t nr = 0;

	list_for_each (member, &members)
		if (member->until || !only_timed)
			members.items[nr++] =
				(struct group_prefix){member->address, .bits = member->bits};
	members.nr = nr;
	changed_members_add(changed_group(&d->log.set->changed, group), &members);
}

/* Whether this host is the writer, and dfwd has just listed the groups of the cluster's policy. */
static bool may_remove_groups(struct syncd *d)
{
	const struct manifest *manifest = sync_manifest(d->cluster.sync);

	if (!d->group_changes.recounting || d->group_changes.recount)
		return false;
	return manifest->writer == d->cluster.host && cluster_log_caught_up(d) &&
	       generation_equal(&d->generations.flip.generation, &manifest->active);
}

/* Handles dfwd's answer about one group. If the group has appeared in dfwd's policy, or has lost
 * its members there, they are sent again. If the cluster's policy no longer has the group, the
 * writer removes its members from the log (invariant G3 in docs/dev/sync-design.md). */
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
	gone = current_members(d, outcome->group, time(NULL));
	append_list(d, (struct members_entry){.group = outcome->group}, &gone, false, NULL);
}

static void copy_changes(struct changed_groups *to, const char *group,
			 const struct changed_members *members)
{
	struct changed_members *copy = changed_group(to, group);

	if (members)
		changed_members_add(copy, &members->list);
}

/* Puts undelivered changes back into the queue for dfwd. */
static void put_back(struct syncd *d, const struct changed_groups *taken)
{
	dict_for_each (members, taken)
		copy_changes(&d->log.set->changed, dict_key(members), members);
}

static void retry_later(struct syncd *d, const char *group, const struct changed_members *members,
			const char *error)
{
	struct group_changes *changes = &d->group_changes;

	if (!changes->error[0])
		log_error("the cluster's blocks and members of groups: %s", error);
	snprintf(changes->error, sizeof(changes->error), "%s", error);
	if (!dict_size(&changes->retries))
		changes->retry_ms = d->loop.now_ms + RETRY_MS;
	copy_changes(&changes->retries, group, members);
}

/* The whole request has failed. `error` is NULL if the link to dfwd has broken. */
static void request_failed(struct syncd *d, const struct changed_groups *sent, const char *error)
{
	if (!error) {
		put_back(d, sent);
		d->group_changes.recount |= d->group_changes.recounting;
		return;
	}
	dict_for_each (members, sent) {
		const char *group = dict_key(members);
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
	_cleanup_dict_ struct changed_groups sent = changes->sent;
	const struct change_outcome *result;

	changes->sent = (struct changed_groups){};
	if (!dict_size(&sent) || !d->cluster.sync)
		return;
	if (status < 0) {
		request_failed(d, &sent, reply ? reply->envelope.error : NULL);
		return;
	}
	result = dfwd_result(link_change, reply);
	list_for_each (outcome, &result->groups) {
		const char *error = string_or(outcome->error, result->unsaved);

		follow_group(d, outcome);
		if (error)
			retry_later(d, outcome->group, dict_get(&sent, outcome->group), error);
	}
	if (!dict_size(&changes->retries))
		changes->error[0] = '\0';
}

static bool has_members(struct syncd *d, const char *group)
{
	_cleanup_prefixes_ struct prefix_list members = current_members(d, group, time(NULL));

	return members.nr > 0;
}

int group_changes_progress(struct syncd *d, const struct awaited_change *awaited)
{
	const struct group_changes *changes = &d->group_changes;
	const char *group = awaited->group, *entry = awaited->published.entry;
	const struct group_delivery *delivery = dict_get(&changes->groups, group);
	const struct changed_members *queued = dict_get(&d->log.set->changed, group);
	const bool is_queued = queued && (queued->list.nr || queued->unsettled);

	if (is_queued || dict_has(&changes->sent, group)) {
		/* Only the queue has the correction of clock skew for sure. */
		if (entry && dict_has(&changes->express.done, entry) && !changes->skew.seconds)
			return 0;
		return -EINPROGRESS;
	}
	/* A host that lacks the group has nothing to do once its last member is removed. */
	if (delivery && delivery->skipped && has_members(d, group))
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

/* Decides whether an expiry that dfwd already has survives the update. A later one does, unless the
 * cluster has shortened the member's lifetime. `previous` is the expiry in the log before the
 * change. */
static enum expiry_kept expiry_to_keep(uint32_t previous, uint32_t until)
{
	if (previous == WAS_PERMANENT)
		return KEEP_NONE;
	return previous > until ? KEEP_PERMANENT : KEEP_LATER;
}

#define EXPIRY_KINDS (KEEP_NONE + 1)

/* The additions to one group that come from the same entry, by what they keep. */
struct entry_additions {
	struct prefix_list members[EXPIRY_KINDS];
};

/* Encodes a sorted list for dfwd, and frees it. */
static json_t *take_for_dfwd(struct arena *arena, struct prefix_list *list)
{
	_cleanup_prefixes_ struct prefix_list taken = *list;
	_cleanup_free_ char *packed = NULL;

	*list = (struct prefix_list){};
	if (taken.nr <= PLAIN_MEMBERS_MAX)
		return encode_prefixes(arena, &taken);
	packed = must_have(prefix_list_pack(&taken));
	return arena_take_json(arena, must_have(json_string_nocheck(packed)));
}

/* Moves the additions of an entry into the update. */
static void take_additions(const struct clock_skew *skew, struct arena *arena,
			   const struct log_entry *entry, struct entry_additions *additions,
			   struct group_update *update)
{
	struct member_addition addition = {.until = (uint32_t)entry->members.until,
					   .reason = entry->members.reason,
					   .decided_at = entry->time};

	if (addition.until && entry->host == skew->author && entry->time >= skew->since)
		addition.until = (uint32_t)MIN(addition.until + skew->seconds, UINT32_MAX);
	for (int keeps = 0; keeps < EXPIRY_KINDS; keeps++) {
		if (!additions->members[keeps].nr)
			continue;
		addition.keeps = (enum expiry_kept)keeps;
		addition.members = take_for_dfwd(arena, &additions->members[keeps]);
		*list_push(arena, &update->added) = addition;
	}
}

/* Returns the update that makes dfwd agree with the log about the `changed` members. Removals
 * beyond what one update can have go back into the queue. */
static struct group_update make_update(struct syncd *d, struct arena *arena, const char *group,
				       const struct prefix_list *changed)
{
	_cleanup_prefixes_ struct prefix_list found = {}, removed = {}, postponed = {};
	const struct member_history *history = history_of(d, group);
	const size_t nr_entries = history && changed->nr ? history->nr : 0;
	_cleanup_free_ struct entry_additions **additions =
		must_have(calloc(nr_entries + 1, sizeof(struct entry_additions *)));
	struct group_update update = {.group = group};

	list_for_each (member, changed)
		*list_push(NULL, &found) = *member;
	member_history_find(history, &found);
	for (size_t i = 0; i < found.nr; i++) {
		const uint32_t index = found.items[i].class;
		const struct log_entry *entry = member_history_entry(history, index);
		const struct group_prefix *member = &changed->items[i];
		struct prefix_list *to = removed.nr < GROUP_MEMBERS_MAX ? &removed : &postponed;

		if (members_entry_holds(entry, 0)) {
			if (!additions[index])
				additions[index] = arena_new(arena, struct entry_additions, 1);
			to = &additions[index]->members[expiry_to_keep(
				member->until, (uint32_t)entry->members.until)];
		}
		*list_push(NULL, to) = *member;
	}
	for (size_t i = 0; i < nr_entries; i++)
		if (additions[i])
			take_additions(&d->group_changes.skew, arena, history->items[i],
				       additions[i], &update);
	update.removed = take_for_dfwd(arena, &removed);
	if (postponed.nr)
		changed_members_add(changed_group(&d->log.set->changed, group), &postponed);
	return update;
}

/* Moves the changes of groups from `changed` to `sent`, until their count *nr reaches
 * ENTRY_MEMBERS_MAX. A group moves whole, so that packets never see a part of a list. With `blocks`
 * it takes only blocked addresses, and otherwise only the members of ordinary groups. */
static void take_changes(struct changed_groups *changed, bool blocks, struct changed_groups *sent,
			 size_t *nr)
{
	dict_for_each (members, changed) {
		const char *group = dict_key(members);

		if (policy_members_are_blocks(group) != blocks || *nr >= ENTRY_MEMBERS_MAX)
			continue;
		*nr += members->list.nr;
		changed_group(sent, group)->list = members->list;
		members->list = (struct prefix_list){};
		dict_remove(changed, group);
	}
}

/* Sends the next batch of changes to dfwd. Blocked addresses go first, so that they do not wait
 * behind a long list of other members. */
static void send_changes(struct syncd *d)
{
	struct group_changes *changes = &d->group_changes;
	struct changed_groups *sent = &changes->sent;
	_cleanup_arena_ struct arena arena = {};
	struct state_change change = {};
	size_t nr = 0;

	entries_settle(d->log.set, time(NULL));
	take_changes(&d->log.set->changed, true, sent, &nr);
	take_changes(&d->log.set->changed, false, sent, &nr);
	changes->trim |= nr > PREFIX_LIST_SHORT;
	changes->express.has_preceded = false;
	changes->recounting = changes->recount;
	changes->recount = false;
	if (changes->recounting)
		dict_for_each_key (group, &d->log.set->members)
			changed_group(sent, group);
	dict_for_each (members, sent)
		*list_push(&arena, &change.groups) =
			make_update(d, &arena, dict_key(members), &members->list);
	if (dfwd_call(d, link_change, &change, on_members_changed, d) == 0)
		return;
	request_failed(d, sent, NULL);
	dict_clear(sent);
}

/* ---- Blocks that overtake -------------------------------------------------------------------- */

/* Whether an entry that dfwd has yet to get is a part of a long change. */
static bool has_long_change(const struct syncd *d)
{
	dict_for_each (changed, &d->log.set->changed) {
		const struct member_history *history = history_of(d, dict_key(changed));

		if (changed->list.nr > PREFIX_LIST_SHORT)
			return true;
		if (!changed->unsettled || !history)
			continue;
		list_for_each (entry, history)
			if ((*entry)->arrival >= changed->unsettled &&
			    (*entry)->members.nr > PREFIX_LIST_SHORT)
				return true;
	}
	return false;
}

/* Whether the entry adds a few members, and is no part of a long change. Such a part is packed,
 * however short it is. */
static bool is_short_addition(const struct log_entry *entry)
{
	const struct members_content *members = &entry->members;

	return members->in && members->converted && members->nr <= PREFIX_LIST_SHORT;
}

/* Returns the new blocks of a group that may overtake, and notes their entries. Those that the
 * pending request names must keep their order. */
static struct prefix_list take_express(struct syncd *d, const char *group, uint64_t unsettled)
{
	const struct changed_members *pending = dict_get(&d->group_changes.sent, group);
	struct express_blocks *express = &d->group_changes.express;
	const uint64_t first = MAX(unsettled, express->arrival + 1);
	struct prefix_list blocks = {};

	list_for_each (entry, history_of(d, group)) {
		_cleanup_prefixes_ struct prefix_list members = {};

		if ((*entry)->arrival < first || !is_short_addition(*entry))
			continue;
		members_entry_unpack(*entry, &members);
		if (pending && prefix_lists_meet(&members, &pending->list))
			continue;
		members_entry_unpack(*entry, &blocks);
		string_set_add(&express->sent, (*entry)->hex_name);
	}
	if (prefix_list_sort(&blocks) < 0)
		out_of_memory();
	return blocks;
}

static bool is_all_enforced(const struct change_outcome *result)
{
	list_for_each (outcome, &result->groups)
		if (outcome->error || outcome->presence != GROUP_PRESENT)
			return false;
	return !result->unsaved;
}

/* A failure needs no handling: the blocks are also in the queue, whose request will report it. */
static void on_express_done(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct express_blocks *express = &d->group_changes.express;

	/* The queue may never become empty. A command that is forgotten here waits for it. */
	if (dict_size(&express->done) > EXPRESS_DONE_MAX)
		dict_clear(&express->done);
	if (status == 0 && is_all_enforced(dfwd_result(link_change, reply)))
		dict_for_each_key (name, &express->sent)
			string_set_add(&express->done, name);
	dict_clear(&express->sent);
}

/* Sends new blocks ahead of the queue, in which they stay. dfwd may need long for another request:
 * one that has a long list, or that it defers while it compiles a policy. */
static void send_express(struct syncd *d)
{
	struct express_blocks *express = &d->group_changes.express;
	const struct entries *set = d->log.set;
	_cleanup_arena_ struct arena arena = {};
	struct state_change change = {};

	if (dict_size(&express->sent) || express->arrival == set->changes)
		return;
	dict_for_each (changed, &set->changed) {
		const char *group = dict_key(changed);
		_cleanup_prefixes_ struct prefix_list blocks = {};
		struct group_update update;

		if (changed->unsettled && policy_members_are_blocks(group))
			blocks = take_express(d, group, changed->unsettled);
		if (!blocks.nr)
			continue;
		update = make_update(d, &arena, group, &blocks);
		/* No removal overtakes: the list may bring a prefix that takes its place. */
		update.removed = NULL;
		*list_push(&arena, &change.groups) = update;
	}
	express->arrival = set->changes;
	if (!change.groups.nr || dfwd_call(d, link_change, &change, on_express_done, d) < 0)
		dict_clear(&express->sent);
}

/* ---- The turn -------------------------------------------------------------------------------- */

/* A dfwd without any policy takes no blocks. Its first policy may be a follower's part, of which
 * dfwsyncd is not told. So empty changes ask whether it takes them now. */
static void probe_skipped_blocks(struct syncd *d)
{
	struct group_changes *changes = &d->group_changes;

	if (d->loop.now_ms < changes->probe_ms)
		return;
	changes->probe_ms = d->loop.now_ms + PROBE_MS;
	dict_for_each (delivery, &changes->groups) {
		if (!delivery->skipped || !policy_members_are_blocks(dict_key(delivery)))
			continue;
		changed_group(&d->log.set->changed, dict_key(delivery));
		loop_wake(&d->loop, changes->probe_ms);
	}
}

void group_changes_turn(struct syncd *d)
{
	struct group_changes *changes = &d->group_changes;
	struct entries *set = d->log.set;

	if (!dfwd_connected(d))
		return;
	if (dict_size(&changes->sent)) {
		send_express(d);
		return;
	}
	if (!changes->express.has_preceded && has_long_change(d)) {
		changes->express.has_preceded = true;
		send_express(d);
	}
	if (dict_size(&changes->express.sent))
		return;
	if (changes->repeat)
		dict_for_each_key (group, &set->members)
			repeat_group(d, group, time(NULL), false);
	changes->repeat = false;
	probe_skipped_blocks(d);
	if (dict_size(&changes->retries) && d->loop.now_ms >= changes->retry_ms) {
		put_back(d, &changes->retries);
		dict_clear(&changes->retries);
	}
	if (!dict_size(&set->members))
		changes->recount = false;
	if (dict_size(&set->changed) || changes->recount) {
		send_changes(d);
		return;
	}
	changes->skew = (struct clock_skew){};
	dict_clear(&changes->express.done);
	if (!dict_size(&changes->retries))
		cluster_log_mark_applied(d);
	/* Return the memory of a long list to the system, which malloc does not do by itself. */
	if (changes->trim)
		malloc_trim(0);
	changes->trim = false;
}

void group_changes_stop(struct syncd *d)
{
	dict_clear(&d->group_changes.sent);
	dict_clear(&d->group_changes.retries);
	dict_clear(&d->group_changes.groups);
	dict_clear(&d->group_changes.express.sent);
	dict_clear(&d->group_changes.express.done);
	d->group_changes = (struct group_changes){};
}
