// SPDX-License-Identifier: GPL-2.0
/* Adds and removes group members at run time: on this host, and through the cluster log on all
 * others. Blocked addresses are members of a built-in group. */
#include <time.h>

#include "libdfw/control/audit_log.h"
#include "libdfw/model/policy/group_members.h"
#include "libdfw/model/policy/policy_members.h"
#include "ops/groups/changes.h"

/* The timeout for other hosts is AWAIT_MS, plus 1 ms for every MEMBERS_PER_MS members. */
#define AWAIT_MS       10000
#define MEMBERS_PER_MS 10

#define MAX_WITH_REASON 200000 /* in one command, since each reason is a row of state.db */
#define FEW_SINGLES	2      /* a list may well share so many entries with the single ones */

/* ---- The steps ------------------------------------------------------------------------------- */

const struct operation operation_members_add = {
	.name = "members-add",
	.signature = signature_of_members_add,
	.audited_as = "group-add",
	.writes = true,
	.route = ROUTE_ALL,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_members_del = {
	.name = "members-del",
	.signature = signature_of_members_del,
	.audited_as = "group-del",
	.writes = true,
	.route = ROUTE_ALL,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

/* Compares a list with the group in this host's dfwd. */
const struct operation operation_members_compare = {
	.name = "members-compare",
	.signature = signature_of_members_compare,
	.runner = IN_DFWD,
};

/* Compares a list with the group in the cluster log. */
const struct operation operation_record_compare = {
	.name = "record-compare",
	.signature = signature_of_record_compare,
	.runner = IN_DFWSYNCD,
	.cluster_only = true,
};

/* ---- Adding and removing --------------------------------------------------------------------- */

/* An addition or removal of group members that is being distributed to the hosts. */
struct update {
	struct arena *arena;
	bool adds;
	bool everywhere; /* ask the other hosts even if this one lacks the operator role */
	struct host_members_arguments arguments;
};

static void raise_count(struct optional_i64 *count, struct optional_i64 other)
{
	if (other.set && other.value >= count->value)
		*count = other;
}

/* Merges the hosts' counts by taking the maximum, so that an address counts once however many hosts
 * have it. */
static void keep_highest(struct members_result *result, const struct members_result *other)
{
	raise_count(&result->added, other->added);
	raise_count(&result->removed, other->removed);
	result->members = MAX(result->members, other->members);
	result->permanent = MAX(result->permanent, other->permanent);
	if (other->covered.nr > result->covered.nr)
		result->covered = other->covered;
	if (other->still_covered) {
		result->still_covered = other->still_covered;
		result->feed = other->feed;
	}
	result->ignored_by = string_or(result->ignored_by, other->ignored_by);
	result->unsaved |= other->unsaved;
	result->reason_lost |= other->reason_lost;
}

/* Sends the update in one request to the hosts of the context. */
static int send_update(const struct dfw_context *context, const struct update *update,
		       struct members_result *result)
{
	struct members_add_answers additions = {};
	struct members_del_answers removals = {};
	int r;

	if (update->adds)
		r = operation_gather(members_add, context, update->arena, &update->arguments,
				     &additions);
	else
		r = operation_gather(members_del, context, update->arena, &update->arguments,
				     &removals);
	*result = (struct members_result){.group = update->arguments.change.name};
	list_for_each (answer, &additions)
		keep_highest(result, answer->result);
	list_for_each (answer, &removals)
		keep_highest(result, answer->result);
	return r;
}

/* Signs the update into the cluster log, and waits for the hosts. A failure makes the reply
 * incomplete. `began` is the time of the command, in seconds since 1970. */
static void publish_update(const struct dfw_context *context, const struct update *update,
			   int64_t began, struct members_result *result)
{
	const struct members_change *wanted = &update->arguments.change;
	struct member_addition addition = {
		.members = wanted->members, .reason = wanted->reason, .keeps = KEEP_PERMANENT};
	struct group_update group = {.group = wanted->name, .removed = update->arguments.removed};
	const struct state_change change = {.groups = {.items = &group, .nr = 1},
					    .who = audit_user(context->user)};
	const uint64_t nr = result->members + (uint64_t)result->removed.value;
	struct awaited_change awaited = {.group = wanted->name};
	int r;

	if (wanted->seconds > 0)
		addition.until = (uint32_t)(began + MIN(wanted->seconds, UINT32_MAX - began));
	if (update->adds)
		*list_push(update->arena, &group.added) = addition;
	else
		group.removed = wanted->members;
	r = operation_invoke(change_publish, context, update->arena, &change, &awaited.published);
	if (r < 0)
		reply_lacks(context, NULL, failure_text(r));
	else if (awaited.published.local && !update->everywhere)
		result->local = true;
	else
		wait_for_change(context, awaited,
				AWAIT_MS + MIN(nr, GROUP_MEMBERS_MAX) / MEMBERS_PER_MS);
}

/* Tries an update that has failed here with `r` as a dry run on the other hosts. Returns 0 if one
 * of them would accept it, or else the original error. */
static int check_elsewhere(const struct dfw_context *context, const struct update *update, int r,
			   struct members_result *result)
{
	const struct saved_failure own = failure_save(update->arena, r);
	_cleanup_json_ json_t *reply = json_object();
	const struct dfw_context others = {.instance = context->instance,
					   .user = context->user,
					   .others = true,
					   .reply = reply};
	struct update trial = *update;

	trial.arguments.dry_run = true;
	send_update(&others, &trial, result);
	if (result->added.set || result->removed.set)
		return 0;
	return failure_restore(&own);
}

/* Has this host's dfwd validate and apply the update, and then publishes it in the cluster log for
 * the other hosts. */
static int change_members(const struct dfw_context *context, const struct update *update,
			  struct members_result *result)
{
	const int64_t began = time(NULL);
	struct dfw_context here = *context;
	bool others_may_have_member;
	int r;

	if (context->local || context->host)
		return send_update(context, update, result);
	here.local = true;
	r = send_update(&here, update, result);
	others_may_have_member = r == -EINVAL && !update->adds;
	if (status_of(r) == DFW_UNREACHABLE || others_may_have_member)
		r = check_elsewhere(context, update, r, result);
	if (r < 0)
		return r;
	publish_update(context, update, began, result);
	return 0;
}

/* Returns the number of members that a removal would find, or a negative errno. */
static int64_t count_present(const struct dfw_context *context, const struct update *removal)
{
	struct dfw_context here = *context;
	struct update trial = *removal;
	struct members_result result;
	int r;

	trial.arguments.dry_run = trial.arguments.if_present = true;
	here.local = !context->host;
	r = send_update(&here, &trial, &result);
	if (status_of(r) == DFW_UNREACHABLE && !context->local && !context->host)
		r = check_elsewhere(context, &trial, r, &result);
	if (r < 0)
		return r;
	return result.removed.value;
}

/* ---- Replacing ------------------------------------------------------------------------------- */

/* The members to add and to remove, so that a group equals a list. */
struct replacement {
	struct prefix_list missing;
	struct prefix_list extra;
	uint32_t nr; /* number of members before the replacement */
	bool only_allows;
	struct covered_vport_list covered;
};

static void replacement_free(struct replacement *replacement)
{
	prefix_list_free(&replacement->missing);
	prefix_list_free(&replacement->extra);
}

/* Adds the items of a list in JSON. Returns 0 or a negative errno. */
static int unite_prefixes(struct prefix_list *list, const json_t *json)
{
	_cleanup_prefixes_ struct prefix_list more = {};
	int r;

	if (!json)
		return 0;
	r = prefix_list_read(&more, json, SIZE_MAX);
	if (r == 0)
		r = prefix_list_reserve(list, more.nr);
	if (r == 0)
		prefix_list_put(list, &more);
	return r;
}

/* Adds the differences that `compare` finds: members-compare or record-compare. */
static int find_replacement(const struct dfw_context *context, struct arena *arena,
			    const struct operation *compare,
			    const struct members_compare_arguments *request,
			    struct replacement *replacement)
{
	struct members_difference found;
	int r = invoke_row(context, compare, arena, request, &found);

	if (r < 0)
		return r;
	replacement->nr = found.members;
	replacement->covered = found.covered;
	replacement->only_allows |= found.only_allows;
	r = unite_prefixes(&replacement->missing, found.missing);
	if (r < 0)
		return r;
	return unite_prefixes(&replacement->extra, found.extra);
}

/* Adds the differences from this host's members, and from those in the cluster log, of which a
 * local change may have taken some away. `nr` counts this host's. */
static int find_differences(const struct dfw_context *context, struct arena *arena,
			    const struct members_compare_arguments *request,
			    struct replacement *replacement)
{
	const int r =
		find_replacement(context, arena, &operation_members_compare, request, replacement);
	const uint32_t nr = replacement->nr;

	if (r < 0 || context->local)
		return r;
	if (find_replacement(context, arena, &operation_record_compare, request, replacement) < 0)
		reply_lacks(context, NULL, failure_text(-EIO));
	replacement->nr = nr;
	return 0;
}

/* Replaces a group's members by sending only the differences, as one change. */
static int replace_members(const struct dfw_context *context, struct arena *arena,
			   const struct members_change *wanted, struct members_result *result)
{
	const struct members_compare_arguments comparison = {.change = *wanted, .replace = true};
	struct update update = {.arena = arena, .adds = true, .arguments.change = *wanted};
	struct members_change *change = &update.arguments.change;
	_cleanup_(replacement_free) struct replacement replacement = {};
	/* Members that remain in the group also get the new expiry and reason. */
	const bool renews = wanted->seconds > 0 || wanted->reason;
	struct members_result done;
	int r;

	if (context->host)
		return fail_invalid("to replace the list of one host, do it there with --local");
	r = find_differences(context, arena, &comparison, &replacement);
	if (r < 0)
		return r;
	*result = (struct members_result){
		.group = wanted->name,
		.added = SOME_I64(0),
		.removed = SOME_I64(0),
		.members = replacement.nr,
	};
	if (!renews)
		change->members = encode_prefixes(arena, &replacement.missing);
	if (replacement.extra.nr) {
		update.arguments.removed = encode_prefixes(arena, &replacement.extra);
		update.arguments.if_present = true;
	}
	if (!replacement.missing.nr && !renews) {
		if (!replacement.extra.nr)
			return 0;
		update.adds = false;
		*change = (struct members_change){.name = wanted->name,
						  .members = TAKE_PTR(update.arguments.removed)};
	}
	/* Skip the checks for the differences, since the replacement has passed them as a whole. */
	change->force.checks = CHECK_LOCKOUT | CHECK_COVERED_VPORT | CHECK_LOST_DENIAL;
	r = change_members(context, &update, &done);
	if (r < 0)
		return r;
	keep_highest(result, &done);
	result->members = done.members;
	result->local = done.local;
	result->still_covered = result->feed = NULL;
	return 0;
}

/* ---- group-add and group-del ----------------------------------------------------------------- */

/* For a dry run: gives the numbers that the change would have on this host. */
static int count_change(const struct dfw_context *context, struct arena *arena,
			const struct members_compare_arguments *request,
			struct members_result *result)
{
	_cleanup_(replacement_free) struct replacement replacement = {};
	_cleanup_prefixes_ struct prefix_list given = {};
	size_t present; /* given prefixes that are members already */
	int r;

	if (context->host)
		return fail_invalid("for a dry run on one host, do it there with --local");
	r = find_replacement(context, arena, &operation_members_compare, request, &replacement);
	if (r == 0)
		r = unite_prefixes(&given, request->change.members);
	if (r < 0)
		return r;
	present = replacement.nr - replacement.extra.nr;
	result->group = request->change.name;
	result->covered = replacement.covered;
	result->removed = SOME_I64(0);
	if (request->remove)
		result->removed = SOME_I64(present);
	else
		result->added = SOME_I64(given.nr - present);
	if (request->replace)
		result->removed = SOME_I64(replacement.extra.nr);
	result->members = (uint64_t)(replacement.nr + result->added.value - result->removed.value);
	return 0;
}

/* A group's first list may find its own earlier version among the single entries. Doubt about an
 * entry then narrows an allowance, and widens a denial. */
enum singles_fate { SINGLES_STAY, LISTED_SINGLES_GO, ALL_SINGLES_GO };

static enum singles_fate find_singles_fate(const struct members_result *result, bool only_allows,
					   size_t nr_listed, size_t nr_common)
{
	const bool is_first = result->added.value == (int64_t)nr_listed && !result->removed.value;

	if (is_first && only_allows && nr_common)
		return ALL_SINGLES_GO;
	if (is_first && nr_common > FEW_SINGLES && nr_common > nr_listed / 2)
		return LISTED_SINGLES_GO;
	return SINGLES_STAY;
}

/* After a replacement, removes those single entries that must go. If it is forced, all do. */
static int settle_single_entries(const struct dfw_context *context, struct arena *arena,
				 const struct group_change_arguments *arguments,
				 struct members_result *result)
{
	const struct members_change nothing = {
		.name = arguments->change.name,
		.members = encode_prefixes(arena, &(struct prefix_list){}),
		.force = {CHECK_LOCKOUT | CHECK_LOST_DENIAL}};
	const struct members_compare_arguments comparison = {nothing, .remove = true};
	struct update update = {.arena = arena, .arguments = {nothing, .if_present = true}};
	_cleanup_(replacement_free) struct replacement singles = {};
	_cleanup_prefixes_ struct prefix_list listed = {}, others = {};
	struct prefix_list *leaving = &singles.extra;
	struct members_result done;
	enum singles_fate fate;
	int r = find_differences(context, arena, &comparison, &singles);
	const size_t nr = singles.extra.nr;

	if (r < 0 || !nr)
		return r;
	r = unite_prefixes(&listed, arguments->change.members);
	if (r < 0)
		return r;
	prefix_list_change(&others, leaving, true);
	prefix_list_remove(&others, &listed);
	fate = find_singles_fate(result, singles.only_allows, listed.nr, nr - others.nr);
	if (fate == ALL_SINGLES_GO || is_waived_by_name(arguments->change.force, CHECK_LOST_DENIAL))
		result->removed.value += (int64_t)others.nr;
	else if (fate == LISTED_SINGLES_GO)
		prefix_list_remove(leaving, &others);
	else
		prefix_list_free(leaving);
	result->spared = nr - leaving->nr;
	result->members = listed.nr + result->spared;
	if (!leaving->nr || arguments->dry_run)
		return 0;
	update.arguments.change.members = encode_prefixes(arena, leaving);
	return change_members(context, &update, &done);
}

/* Without a list of its own, a file's entries cannot be told from single ones. */
static int check_nothing_removed(const struct dfw_context *context, struct arena *arena,
				 const struct members_change *change)
{
	const struct members_compare_arguments comparison = {.change = *change, .replace = true};
	struct members_result result = {};
	const int r = count_change(context, arena, &comparison, &result);

	if (r < 0 || !result.removed.value)
		return r;
	return fail_detail(
		ERROR_LOST_DENIAL,
		"this network has no list of its own for files, so the %jd members to be "
		"removed may be single entries; nothing was changed; give "
		"--force=lost-denial if that is meant",
		(intmax_t)result.removed.value);
}

/* Adds to the one list that `change` names, or replaces it. */
static int add_to_list(const struct dfw_context *context, struct arena *arena,
		       const struct group_add_arguments *arguments,
		       const struct members_change *change, struct members_result *result)
{
	const struct group_change_arguments *common = &arguments->common;
	const struct members_compare_arguments comparison = {.change = *change,
							     .replace = arguments->replace};
	const struct update update = {
		.arena = arena,
		.adds = true,
		.everywhere = common->everywhere,
		.arguments.change = *change,
	};
	int r;

	if (common->dry_run)
		return count_change(context, arena, &comparison, result);
	if (!arguments->replace)
		return change_members(context, &update, result);
	r = replace_members(context, arena, change, result);
	if (r == 0 && result->local && common->everywhere)
		reply_lacks(context, NULL, "they obey only operator hosts");
	return r;
}

/* A group's first file begins its loaded list. A further one that does not replace it is somebody
 * else's, such as an incident's, and must outlast the next replacement. */
static bool is_first_file(const struct dfw_context *context, struct arena *arena,
			  const char *loaded)
{
	const struct members_compare_arguments comparison = {
		.change = {.name = loaded,
			   .members = encode_prefixes(arena, &(struct prefix_list){}),
			   .force = {CHECK_LOCKOUT | CHECK_LOST_DENIAL}},
		.remove = true};
	struct members_difference found;

	if (!loaded || context->host)
		return false;
	if (operation_invoke(members_compare, context, arena, &comparison, &found) == 0)
		return found.members == 0;
	failure_forget();
	return false;
}

static int add_members(const struct dfw_context *context, struct arena *arena,
		       const struct group_add_arguments *arguments, struct members_result *result)
{
	struct members_change change = arguments->common.change;
	const char *loaded = policy_members_loaded(arena, change.name);
	bool loads = !arguments->exact && !policy_members_feed(change.name);
	int r = given_reason_check(change.reason);

	if (r < 0)
		return r;
	if (change.reason && prefix_list_packed(change.members) > MAX_WITH_REASON)
		return fail_invalid("reason: can be given for at most %d members", MAX_WITH_REASON);
	if (change.base_s.set && arguments->replace)
		return fail_invalid("a base is for single members, and not for a replacement");
	if (loads && !arguments->replace)
		loads = arguments->from_file && is_first_file(context, arena, loaded);
	if (loads && loaded)
		change.name = loaded;
	else if (loads && arguments->replace && !is_waived_by_name(change.force, CHECK_LOST_DENIAL))
		r = check_nothing_removed(context, arena, &change);
	if (r == 0)
		r = add_to_list(context, arena, arguments, &change, result);
	result->group = arguments->common.change.name;
	if (r < 0 || !loads || !loaded || !arguments->replace)
		return r;
	return settle_single_entries(context, arena, &arguments->common, result);
}
OPERATION_RUNS(group_add, add_members);

const struct operation operation_group_add = {
	.name = "group-add",
	.help = "add addresses to a group, or block them",
	.signature = signature_of_group_add,
	.returns = "An object; the numbers are those of the host that checks the change:",
	.writes = true,
	.run = stub_group_add,
};

/* Removes the members from the single entries and from the loaded list, whichever have them. */
static int remove_from_both(const struct dfw_context *context, struct update *single, bool dry_run,
			    struct members_result *result)
{
	const char *name = single->arguments.change.name;
	struct members_compare_arguments comparison = {single->arguments.change, .remove = true};
	struct update loaded = *single;
	struct members_result first = {};
	int64_t nr_loaded = 0, nr_single;
	int r;

	loaded.arguments.change.name = policy_members_loaded(single->arena, name);
	if (loaded.arguments.change.name)
		nr_loaded = count_present(context, &loaded);
	if (nr_loaded == -ECANCELED ||
	    (nr_loaded < 0 && failure_error((int)nr_loaded).code == ERROR_LOST_DENIAL))
		return (int)nr_loaded;
	failure_forget();
	if (dry_run) {
		r = count_change(context, single->arena, &comparison, result);
		result->removed.value += MAX(nr_loaded, 0);
		return r;
	}
	if (nr_loaded <= 0)
		return change_members(context, single, result);
	nr_single = count_present(context, single);
	if (nr_single < 0)
		return (int)nr_single;
	single->arguments.if_present = loaded.arguments.if_present = true;
	r = nr_single ? change_members(context, single, &first) : 0;
	if (r == 0)
		r = change_members(context, &loaded, result);
	result->group = name;
	result->removed.value += first.removed.value;
	return r;
}

static int delete_members(const struct dfw_context *context, struct arena *arena,
			  const struct group_change_arguments *arguments,
			  struct members_result *result)
{
	struct update update = {
		.arena = arena,
		.everywhere = arguments->everywhere,
		.arguments.change = arguments->change,
	};
	const int r = remove_from_both(context, &update, arguments->dry_run, result);

	/* An editor does not see feeds. */
	if (r < 0 || !result->feed || context->view)
		return r;
	return fail(-EBUSY,
		    "the entry is removed, but %s of feed %s: add the feed again with --except",
		    result->still_covered, result->feed);
}
OPERATION_RUNS(group_del, delete_members);

const struct operation operation_group_del = {
	.name = "group-del",
	.help = "remove addresses from a group, or unblock them",
	.signature = signature_of_group_del,
	.returns = "An object; each number is the highest of any host:",
	.writes = true,
	.run = stub_group_del,
};
