// SPDX-License-Identifier: GPL-2.0
/* Records blocks (blocked addresses) and the run-time members of address groups in the cluster log,
 * and hands them to dfwd. */
#include <errno.h>
#include <time.h>

#include "common/base/addr.h"
#include "ops/groups/group_records.h"
#include "libdfw/model/policy/policy_members.h"
#include "ops/rpc/link.h"
#include "common/base/log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"

#define ADDED_MEMBERS_MAX 20000 /* members per log entry, and per request to dfwd */
#define RETRY_MS	  5000
#define PROBE_MS	  500
#define SKEW_MIN_S	  3 /* smaller clock skew is ignored, since it may be only network delay */

RECORD_DEFINE(members_entry, MEMBERS_ENTRY_FIELDS);

/* Returns the newest entry for each member of the group, or NULL. */
static const struct entry_dict *logged_members(const struct syncd *d, const char *group)
{
	return dict_get(&d->log.set->members, group);
}

/* Fills the empty list with the group's unexpired members. Each item's `until` is only a flag here:
 * 0 for a permanent member, and 1 for a member that will expire. */
static void list_members(const struct syncd *d, const char *group, struct prefix_list *list)
{
	const int64_t now = time(NULL);

	dict_for_each (entry, logged_members(d, group)) {
		struct group_prefix prefix = {.until = !members_entry_holds(entry, INT64_MAX)};

		if (!members_entry_holds(entry, now) ||
		    prefix_parse(dict_key(entry), &prefix.address, &prefix.bits) < 0)
			continue;
		if (prefix_list_push(list, &prefix) < 0)
			out_of_memory();
	}
	if (prefix_list_sort(list) < 0)
		out_of_memory();
}

/* ---- Recording ------------------------------------------------------------------------------- */

/* Appends the change `entry` to the cluster log for all members in `list`, split over as many log
 * entries as needed. If the change has an expiry, it skips members that are already permanent, so
 * that they stay permanent. */
static int append_list(struct syncd *d, struct members_entry entry, const struct prefix_list *list,
		       const char *who)
{
	_cleanup_free_ char *text =
		must_have(malloc(MIN(list->nr, ADDED_MEMBERS_MAX) * PREFIX_TEXT_LEN + 1));
	int r = 0;

	entry.members = text + 1;
	for (size_t at = 0; at < list->nr && r == 0;) {
		const struct entry_dict *known = logged_members(d, entry.group);
		const size_t end = MIN(at + ADDED_MEMBERS_MAX, list->nr);
		size_t used = 0;

		for (; at < end; at++) {
			char member[PREFIX_TEXT_LEN];

			prefix_format(&list->items[at].address, list->items[at].bits, member);
			if (!entry.until ||
			    !members_entry_holds(dict_get(known, member), INT64_MAX))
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
	const bool is_api_user = who && strchr(who, '/');

	if (update->added.nr && is_api_user && !policy_members_are_blocks(update->group) &&
	    !entries_user_has_space(d->log.set, who))
		return fail_detail(ERROR_LIMIT, "your share of the cluster log is used up: remove "
						"members, and add them again in one command");
	list_for_each (addition, &update->added) {
		const struct members_entry entry = {.group = update->group,
						    .in = true,
						    .until = addition->until,
						    .reason = addition->reason};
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
	struct members_difference result = {};
	int r;

	list_members(d, arguments->change.name, &members);
	r = members_compare(&members, &arguments->change, arena, &result);
	if (r == 0)
		control_result(record_compare, call, &result);
	return r;
}
SYNCD_SERVES(record_compare, compare_with_log);

/* ---- dfwd's answers -------------------------------------------------------------------------- */

/* Marks the members that are unexpired at `now` as changed, so that dfwd gets them again. */
static void repeat_group(struct syncd *d, const char *group, int64_t now, bool only_timed)
{
	struct changed_groups *changed = &d->log.set->changed;

	changed_group(changed, group);
	dict_for_each (entry, logged_members(d, group)) {
		if (only_timed && members_entry_holds(entry, INT64_MAX))
			continue;
		if (members_entry_holds(entry, now))
			changed_groups_add(changed, group, dict_key(entry), 0);
	}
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
 * writer removes its members from the log (invariant G3 in docs/sync-design.md). */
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

static void copy_changes(struct changed_groups *to, const char *group,
			 const struct changed_members *members)
{
	changed_group(to, group);
	dict_for_each (until, members)
		changed_groups_add(to, group, dict_key(until), *until);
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

static bool has_members(const struct syncd *d, const char *group)
{
	const int64_t now = time(NULL);

	dict_for_each (entry, logged_members(d, group))
		if (members_entry_holds(entry, now))
			return true;
	return false;
}

int group_changes_progress(const struct syncd *d, const char *group)
{
	const struct group_changes *changes = &d->group_changes;
	const struct group_delivery *delivery = dict_get(&changes->groups, group);

	if (dict_size(dict_get(&d->log.set->changed, group)) || dict_has(&changes->sent, group))
		return -EINPROGRESS;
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
static enum expiry_kept expiry_to_keep(int64_t previous, uint32_t until)
{
	if (previous == INT64_MAX)
		return KEEP_NONE;
	return previous > until ? KEEP_PERMANENT : KEEP_LATER;
}

/* Consecutive additions to one group that come from the same entry. */
struct run {
	const struct log_entry *entry;
	int64_t previous;
	struct prefix_list members;
};

/* Moves the members of a run into the update. */
static void end_run(const struct clock_skew *skew, struct arena *arena, struct run *run,
		    struct group_update *update)
{
	struct member_addition addition = {};
	bool is_skewed;

	if (run->members.nr == 0)
		return;
	addition.until = (uint32_t)run->entry->members.until;
	addition.reason = run->entry->members.reason;
	addition.decided_at = run->entry->time;
	is_skewed = run->entry->host == skew->author && addition.decided_at >= skew->since;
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
				       const char *group, const struct changed_members *changed)
{
	_cleanup_prefixes_ struct prefix_list removed = {};
	const struct entry_dict *logged = logged_members(d, group);
	struct group_update update = {.group = group};
	struct run run = {};

	dict_for_each (previous, changed) {
		const char *member = dict_key(previous);
		const struct log_entry *entry = dict_get(logged, member);
		const bool is_added = members_entry_holds(entry, 0);
		struct group_prefix prefix = {};

		if (prefix_parse(member, &prefix.address, &prefix.bits) < 0)
			continue;
		if (is_added && (entry != run.entry || *previous != run.previous)) {
			end_run(&d->group_changes.skew, arena, &run, &update);
			run.entry = entry;
			run.previous = *previous;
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

/* Moves pending changes from `changed` to `sent`, until their count *nr reaches ADDED_MEMBERS_MAX.
 * With `blocks` it takes only blocked addresses, and otherwise only the members of ordinary
 * groups. */
static void take_changes(struct changed_groups *changed, bool blocks, struct changed_groups *sent,
			 size_t *nr)
{
	dict_for_each (members, changed) {
		const char *group = dict_key(members);

		if (policy_members_are_blocks(group) != blocks)
			continue;
		changed_group(sent, group);
		dict_for_each (until, members) {
			if (*nr == ADDED_MEMBERS_MAX)
				return;
			(*nr)++;
			changed_groups_add(sent, group, dict_key(until), *until);
			dict_remove(members, dict_key(until));
		}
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

	take_changes(&d->log.set->changed, true, sent, &nr);
	take_changes(&d->log.set->changed, false, sent, &nr);
	changes->hurried = false;
	changes->recounting = changes->recount;
	changes->recount = false;
	if (changes->recounting)
		dict_for_each_key (group, &d->log.set->members)
			changed_group(sent, group);
	dict_for_each (members, sent)
		*list_push(&arena, &change.groups) =
			make_update(d, &arena, dict_key(members), members);
	if (dfwd_call(d, link_change, &change, on_members_changed, d) == 0)
		return;
	request_failed(d, sent, NULL);
	dict_clear(sent);
}

/* While dfwd compiles a policy, it may defer our pending request until another request arrives. If
 * a newly blocked address is queued behind the pending request, sends an empty request to end that
 * delay. */
static void hurry_for_blocks(struct syncd *d)
{
	static const struct state_change nothing;
	struct group_changes *changes = &d->group_changes;

	dict_for_each_key (group, &d->log.set->changed)
		if (!changes->hurried && policy_members_are_blocks(group))
			changes->hurried = dfwd_call(d, link_change, &nothing, NULL, NULL) == 0;
}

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
		hurry_for_blocks(d);
		return;
	}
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
	if (!dict_size(&changes->retries))
		cluster_log_mark_applied(d);
}

void group_changes_stop(struct syncd *d)
{
	dict_clear(&d->group_changes.sent);
	dict_clear(&d->group_changes.retries);
	dict_clear(&d->group_changes.groups);
	d->group_changes = (struct group_changes){};
}
