// SPDX-License-Identifier: GPL-2.0
/* Records blocks and run-time group members in the cluster log, and hands them to dfwd. */
#include <errno.h>
#include <time.h>

#include "addr.h"
#include "api/ops/group_records.h"
#include "api/model/group_members.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"

#define ADDED_MEMBERS_MAX 20000 /* in one entry, and in one request to dfwd */
#define RETRY_MS	  5000
#define EXPECT_MS	  1000

/* ---- Recording ------------------------------------------------------------------------------- */

/* Appends entries for the keys of `members`. `until` is in seconds since 1970; 0: for good. */
static int record_members(struct syncd *d, const char *group, json_t *members, bool in,
			  int64_t until, const char *who)
{
	_cleanup_free_ char *text = malloc((size_t)ADDED_MEMBERS_MAX * (PREFIX_TEXT_LEN + 1) + 1);
	size_t nr = 0, used = 0;
	const char *member;
	json_t *value;
	int r = 0;

	if (!text)
		return fail_errno(-ENOMEM, "group %s", group);
	json_object_foreach (members, member, value) {
		used += (size_t)sprintf(text + used, " %.*s", PREFIX_TEXT_LEN, member);
		nr++;
		if (nr % ADDED_MEMBERS_MAX && nr < json_object_size(members))
			continue;
		if (r == 0)
			r = cluster_log_append(d, "members", NULL, who,
					       json_pack("{s:s, s:b, s:I, s:s}", "group", group,
							 "in", in, "until", (json_int_t)until,
							 "members", text + 1));
		used = 0;
	}
	return r;
}

static int record_members_change(struct syncd *d, struct control_call *call, struct arena *arena,
				 const struct members_record_arguments *arguments)
{
	const char *group = arguments->change.name, *member;
	const bool in = arguments->in;
	const json_int_t seconds = in ? arguments->change.seconds : 0;
	const json_t *known = json_object_get(d->log.set.members, group);
	_cleanup_json_ json_t *members = json_object();
	_cleanup_prefixes_ struct prefix_list list = {};
	json_t *value;
	int r = cluster_ready(d);

	(void)arena;
	if (r < 0)
		return r;
	/* Such a host changes only its own groups. */
	if (!signatures_operator(d, d->cluster.host)) {
		control_result(members_record, call,
			       &(struct members_record_result){.local = true});
		return 0;
	}
	if (seconds > UINT32_MAX - time(NULL))
		return fail(-EINVAL, "seconds: the time is too long");
	r = prefix_list_read(&list, arguments->change.members, GROUP_MEMBERS_MAX);
	if (r < 0)
		return r;
	for (size_t i = 0; i < list.nr; i++) {
		char text[PREFIX_TEXT_LEN];

		prefix_format(&list.items[i].address, list.items[i].bits, text);
		/* A permanent member stays permanent. */
		if (seconds <= 0 || !members_entry_holds(json_object_get(known, text), INT64_MAX))
			json_object_set_new(members, text, json_true());
	}
	r = record_members(d, group, members, in, seconds > 0 ? time(NULL) + seconds : 0,
			   arguments->who);
	if (r < 0)
		return r;
	if (arguments->applied)
		json_object_foreach (members, member, value)
			json_object_del(json_object_get(d->log.set.changed, group), member);
	control_done(call, NULL);
	return 0;
}
SYNCD_SERVES(members_record, record_members_change);

static int compare_with_log(struct syncd *d, struct control_call *call, struct arena *arena,
			    const struct members_compare_arguments *arguments)
{
	json_t *known = json_object_get(d->log.set.members, arguments->change.name);
	_cleanup_prefixes_ struct prefix_list members = {};
	const int64_t now = time(NULL);
	struct members_difference result;
	json_t *entry;
	const char *member;
	int r = cluster_ready(d);

	json_object_foreach (known, member, entry) {
		struct group_prefix prefix = {.until = !members_entry_holds(entry, INT64_MAX)};

		if (r == 0 && members_entry_holds(entry, now) &&
		    prefix_parse(member, &prefix.address, &prefix.bits) == 0)
			r = prefix_list_push(&members, &prefix);
	}
	if (r == 0)
		r = prefix_list_sort(&members);
	if (r == 0)
		r = members_compare(&members, &arguments->change, arena, &result);
	if (r == 0)
		control_result(record_compare, call, &result);
	return r;
}
SYNCD_SERVES(record_compare, compare_with_log);

/* ---- Telling dfwd ---------------------------------------------------------------------------- */

/* Adds the members of the group that hold to the keys of `into`, and returns that. */
static json_t *holding_members(const struct syncd *d, const char *group, json_t *into)
{
	json_t *members = json_object_get(d->log.set.members, group), *entry;
	const int64_t now = time(NULL);
	const char *member;

	json_object_foreach (members, member, entry)
		if (members_entry_holds(entry, now) && !json_object_get(into, member))
			json_object_set_new(into, member, json_false());
	return into;
}

static void repeat_group(struct syncd *d, const char *group)
{
	holding_members(d, group, json_branch(d->log.set.changed, group));
}

/* Invariant G3. `counts` has the number of members of each group, or null if the policy lacks it,
 * or false if that policy still waits for its confirmation. */
static void follow_groups(struct syncd *d, json_t *counts)
{
	struct group_changes *changes = &d->group_changes;
	struct manifest manifest;
	const char *group;
	uint32_t writer;
	json_t *count;

	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	json_object_foreach (counts, group, count) {
		_cleanup_json_ json_t *gone = NULL;

		if (json_is_integer(count)) {
			if (json_object_del(changes->left_out, group) == 0 ||
			    (changes->recounting && json_integer_value(count) == 0))
				repeat_group(d, group);
			continue;
		}
		changes->left_out = changes->left_out ?: json_object();
		json_object_set_new(changes->left_out, group, json_true());
		if (json_is_false(count))
			continue;
		if (!changes->recounting || changes->recount || writer != d->cluster.host ||
		    !cluster_log_caught_up(d) ||
		    !digest_equal(&d->generations.flip.object, &manifest.active.objects[0]))
			continue;
		gone = holding_members(d, group, json_object());
		record_members(d, group, gone, false, 0, NULL);
	}
}

static void on_members_changed(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct group_changes *changes = &d->group_changes;
	_cleanup_json_ json_t *sent = TAKE_PTR(changes->sent);
	const char *error = reply ? reply->envelope.error : NULL, *group;
	json_t *members;

	if (!sent || !d->cluster.sync)
		return;
	if (status == 0)
		follow_groups(d, dfwd_result(link_members, reply)->groups);
	if (error && !changes->error[0])
		log_error("the cluster's blocks and members of groups: %s", error);
	snprintf(changes->error, sizeof(changes->error), "%s", error ?: "");
	if (status == 0)
		return;
	json_object_foreach (sent, group, members)
		json_object_update(json_branch(d->log.set.changed, group), members);
	changes->recount |= changes->recounting;
	changes->again_ms = d->loop.now_ms + (reply ? RETRY_MS : 0);
}

/* Returns the time of the entry by its author's clock, in seconds since 1970; 0: unknown. */
static int64_t decided_at(const json_t *entry)
{
	struct tm tm = {};

	return strptime(json_text_or(entry, "at", ""), "%Y-%m-%dT%H:%M:%SZ", &tm) ? timegm(&tm) : 0;
}

/* Moves up to ADDED_MEMBERS_MAX changes into `sent`, and returns them as dfwd reads them. */
static json_t *take_changes(struct entries *set, json_t *sent)
{
	json_t *request = json_object(), *members, *former;
	const char *group, *member;
	void *next_group, *next;
	size_t nr = 0;

	json_object_foreach_safe (set->changed, next_group, group, members) {
		json_object_foreach_safe (members, next, member, former) {
			const json_t *entry =
				json_object_get(json_object_get(set->members, group), member);
			const json_t *content = json_object_get(entry, "content");

			if (nr++ == ADDED_MEMBERS_MAX)
				return request;
			json_object_set_new(
				json_branch(request, group), member,
				json_is_true(json_object_get(content, "in"))
					? json_pack("[I, O, I]", json_number(content, "until"),
						    former, (json_int_t)decided_at(entry))
					: json_null());
			json_object_set(json_branch(sent, group), member, former);
			json_object_del(members, member);
		}
		json_object_del(set->changed, group);
	}
	return request;
}

/* Invariant G2: a command of another host has changed dfwd, and the cluster log is behind that. */
static bool awaits_entry(struct syncd *d)
{
	struct group_changes *changes = &d->group_changes;

	if (d->log.expected || d->log.awaits) {
		changes->waited_ms = changes->waited_ms ?: d->loop.now_ms;
		if (d->loop.now_ms < changes->waited_ms + EXPECT_MS)
			return true;
	}
	changes->waited_ms = 0;
	return false;
}

void group_changes_turn(struct syncd *d)
{
	struct group_changes *changes = &d->group_changes;
	struct entries *set = &d->log.set;
	_cleanup_json_ json_t *request = NULL;
	const char *group;
	json_t *members;
	int r;

	if (!d->cluster.sync || changes->sent || !dfwd_connected(d))
		return;
	if (changes->repeat)
		json_object_foreach (set->members, group, members)
			repeat_group(d, group);
	changes->repeat = false;
	changes->recount &= json_object_size(set->members) > 0;
	if (!json_object_size(set->changed) && !changes->recount) {
		cluster_log_mark_applied(d);
		return;
	}
	if (d->loop.now_ms < changes->again_ms || awaits_entry(d))
		return;
	changes->sent = json_object();
	request = take_changes(set, changes->sent);
	changes->recounting = changes->recount;
	changes->recount = false;
	if (changes->recounting)
		json_object_foreach (set->members, group, members)
			json_branch(request, group);
	if (!json_object_size(request)) {
		json_decref(TAKE_PTR(changes->sent));
		cluster_log_mark_applied(d);
		return;
	}
	r = dfwd_call(d, link_members, &(struct member_updates){request}, on_members_changed, d);
	if (r < 0)
		on_members_changed(d, r, NULL);
}

void group_changes_stop(struct syncd *d)
{
	json_decref(d->group_changes.sent);
	json_decref(d->group_changes.left_out);
	d->group_changes = (struct group_changes){};
}
