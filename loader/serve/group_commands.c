// SPDX-License-Identifier: GPL-2.0
/* Serves the operations that add and remove group members at run time, including blocked
 * addresses. */
#include "libdfw/model/policy/policy_members.h"
#include "libdfw/model/vports/networks.h"
#include "ops/groups/group_records.h"
#include "ops/rpc/link.h"
#include "libdfw/store/tokens.h"
#include "loader/serve/commands.h"
#include "loader/change/covered_vports.h"
#include "loader/change/groups.h"
#include "common/base/addr.h"
#include "loader/denials/change_gate.h"
#include "loader/serve/group_commands.h"
#include "loader/serve/request.h"
#include "policy/compile/group_effect.h"

#define LONG_UPDATE	    2000 /* prefixes; a longer update is prepared in a helper thread */
#define PACKED_PREFIX_BYTES 3	 /* about the size of a prefix in a packed list */
#define EXPIRY_SKEW_S	    5	 /* by so much the hosts may differ about a member's expiry */

/* Whether the list must not cover a vport. Nobody reviews a feed, and a rule may deny its group. */
static bool must_spare_vports(const char *name)
{
	return policy_members_are_blocks(name) || policy_members_feed(name);
}

/* Whether rules select the vport by this address space, although it is in the default one. */
static bool has_left_space(const struct policy_vport *vport, uint64_t space)
{
	for (size_t i = 0; i < vport->nr_networks; i++) {
		const char *name = vport->networks[i].name;
		struct policy_network buffer;

		if (network_is_in(name, POLICY_DEFAULT_NETWORK) &&
		    network_space(network_selected_as(name, &buffer), NULL) == space)
			return true;
	}
	return false;
}

/* Refuses members for a zone that has joined the default address space: they would not apply. */
static int check_space(const struct dfwd *d, const char *name)
{
	const uint64_t space = policy_members_space(name);
	bool is_joined = false;

	if (space == DFW_SPACE_ALL || space == DFW_SPACE_DEFAULT)
		return 0;
	for (size_t i = 0; i < d->vports.nr && !is_joined; i++) {
		const struct policy_vport vport = vport_of_spec(d->vports.list[i]->spec);

		is_joined = has_left_space(&vport, space);
	}
	for (size_t i = 0; i < d->realised.remote.nr && !is_joined; i++)
		is_joined = has_left_space(&d->realised.remote.list[i]->vport, space);
	if (!is_joined)
		return 0;
	return fail_invalid("network %s is part of the default address space: give --network "
			    "default, or leave --network out",
			    strchr(name, MEMBERS_ZONE) + 1);
}

/* Refuses a change that would be in vain. Unless it is forced, also refuses one that would lock the
 * operators out of a host or block a vport. *covered gets those vports. */
static int check_change(const struct dfwd *d, struct arena *arena,
			const struct members_change *change, const struct prefix_list *list,
			enum members_action action, struct covered_vport_list *covered)
{
	const struct proposed_change proposed = {
		.group = change->name, .members = list, .action = action};
	struct force force = change->force;
	int r = 0;

	if (action == MEMBERS_REMOVE)
		force_spend(&force, CHECK_LOCKOUT);
	else
		r = check_space(d, policy_members_single(arena, change->name));
	if (r < 0)
		return r;
	if (action != MEMBERS_REMOVE && must_spare_vports(change->name))
		*covered = covered_vports_after(&d->editor, arena, change->name, list);
	r = change_gate(&d->editor, &proposed, force);
	if (r == 0 && covered->nr && !is_waived(change->force, CHECK_COVERED_VPORT))
		return covered_vports_refuse(arena, policy_members_single(arena, change->name),
					     covered);
	return r;
}

/* Returns a sentence about the first removed prefix of which the list covers a part, or NULL. */
static const char *describe_cover(struct arena *arena, const struct packed_list *list,
				  const struct prefix_list *removed)
{
	_cleanup_prefixes_ struct prefix_list near = members_overlapping(list, removed);
	char text[PREFIX_TEXT_LEN], cover_text[PREFIX_TEXT_LEN];

	for (size_t i = 0; near.nr && i < removed->nr; i++) {
		const struct group_prefix *one = &removed->items[i];
		const struct group_prefix *cover = prefix_list_overlapping(&near, one);

		if (cover)
			return arena_printf(
				arena, "%s%s is still covered by %s",
				cover->bits > one->bits ? "part of " : "",
				prefix_format(&one->address, one->bits, text),
				prefix_format(&cover->address, cover->bits, cover_text));
	}
	return NULL;
}

/* Looks for a removed address in the group's feeds, and then among its remaining members. */
static void find_still_covered(const struct group_members *members, struct arena *arena,
			       const struct prefix_list *removed, struct members_result *result)
{
	const char *single = policy_members_single(arena, result->group);
	const size_t length = (size_t)(strchrnul(single, MEMBERS_ZONE) - single);

	for (size_t i = 0; i < members->nr_groups; i++) {
		const char *name = members->groups[i].name;

		if (strncmp(name, single, length) == 0 &&
		    policy_members_feed(name) == name + length + 1)
			result->still_covered =
				describe_cover(arena, &members->groups[i].list, removed);
		if (result->still_covered) {
			result->feed = arena_strdup(arena, name + length + 1);
			return;
		}
	}
	for (size_t i = 0; i < members->nr_groups && !result->still_covered; i++)
		if (policy_members_belong_to(members->groups[i].name, single))
			result->still_covered =
				describe_cover(arena, &members->groups[i].list, removed);
}

/* Counts the single entries together with the loaded lists. */
static size_t count_members(const struct group_members *members, struct arena *arena,
			    const char *name)
{
	const char *single = policy_members_single(arena, name);
	size_t nr = 0;

	for (size_t i = 0; i < members->nr_groups; i++)
		if (policy_members_belong_to(members->groups[i].name, single))
			nr += members->groups[i].list.nr;
	return nr;
}

/* A colleague may have added or prolonged a member since the caller has seen the group. */
static int check_base(const struct group_plan *plan, struct optional_i64 seen_s)
{
	const struct group_prefix *member = &plan->longest_cut;
	char text[PREFIX_TEXT_LEN];

	if (!seen_s.set || !member->until ||
	    member->until - plan->now - EXPIRY_SKEW_S <= seen_s.value)
		return 0;
	return with_code(CODED(PRECONDITION, .detail = "a member has changed meanwhile"),
			 fail(-ECANCELED,
			      "somebody has listed %s for a longer time in the meantime; nothing "
			      "was changed",
			      prefix_format(&member->address, member->bits, text)));
}

/* Applies the update of a command, which adds, removes, or does both to replace a list. */
static int apply_requested(struct dfwd *d, struct arena *arena,
			   const struct host_members_arguments *arguments,
			   const struct group_update *update, struct members_result *result)
{
	_cleanup_plan_ struct group_plan plan = {};
	int r = groups_plan(&d->realised, update, arguments->if_present, d->policy_queue.intake,
			    &plan);

	if (r == 0)
		r = check_base(&plan, arguments->change.base_s);
	if (r < 0)
		return r;
	if (!plan.adds && !plan.removed.nr && !arguments->if_present)
		return fail_invalid("must name a group and have a list \"members\"");
	if (plan.adds)
		r = check_change(d, arena, &arguments->change, &plan.added, MEMBERS_ADD,
				 &result->covered);
	else
		r = check_change(d, arena, &arguments->change, &plan.removed, MEMBERS_REMOVE,
				 &result->covered);
	if (r < 0)
		return r;
	r = groups_apply(&d->realised, &plan, arguments->dry_run ? PLAN_DRY_RUN : PLAN_REQUESTED);
	if (r < 0)
		return r;
	if (!arguments->dry_run)
		result->reason_lost = groups_save_reasons(&d->realised, update) < 0;
	/* An addition can take a right away, too, since a rule may deny the group. */
	if (!arguments->dry_run)
		result->unsaved = groups_sync(&d->realised) < 0;
	result->group = update->group;
	result->members = count_members(&d->realised.members, arena, update->group);
	if (arguments->dry_run)
		result->members += plan.joining.nr - plan.leaving.nr;
	if (!arguments->dry_run && !plan.adds)
		find_still_covered(&d->realised.members, arena, &plan.leaving, result);
	if (plan.adds && policy_members_are_blocks(update->group))
		result->ignored_by = covered_vports_monitoring(&d->editor, arena, update->group);
	result->permanent = plan.permanent;
	if (plan.adds)
		result->added = SOME_I64(plan.joining.nr);
	if (!plan.adds || arguments->removed)
		result->removed = SOME_I64(plan.leaving.nr);
	return 0;
}

/* `now` is in seconds since 1970. */
static struct group_update requested_update(struct arena *arena,
					    const struct host_members_arguments *arguments,
					    bool adds, int64_t now)
{
	const struct members_change *change = &arguments->change;
	struct member_addition addition = {
		.members = change->members, .reason = change->reason, .keeps = KEEP_PERMANENT};
	struct group_update update = {.group = change->name, .removed = change->members};

	if (!adds)
		return update;
	if (change->seconds > 0)
		addition.until = (uint32_t)(now + MIN(change->seconds, UINT32_MAX - now));
	*list_push(arena, &update.added) = addition;
	update.removed = arguments->removed;
	return update;
}

static int add_members(const struct dfwd_request *request, struct arena *arena,
		       const struct host_members_arguments *arguments,
		       struct members_result *result)
{
	const int64_t now = groups_time(&request->d->realised);
	const struct group_update update = requested_update(arena, arguments, true, now);

	if (arguments->change.seconds > UINT32_MAX - now)
		return fail_invalid("seconds: the time is too long");
	return apply_requested(request->d, arena, arguments, &update, result);
}
DFWD_SERVES(members_add, add_members);

static int remove_members(const struct dfwd_request *request, struct arena *arena,
			  const struct host_members_arguments *arguments,
			  struct members_result *result)
{
	const struct group_update update = requested_update(arena, arguments, false, 0);

	return apply_requested(request->d, arena, arguments, &update, result);
}
DFWD_SERVES(members_del, remove_members);

static struct group_outcome apply_decided(struct dfwd *d, struct arena *arena,
					  const struct group_update *update)
{
	struct realised *realised = &d->realised;
	struct group_outcome outcome = {.group = update->group,
					.presence = groups_presence(realised, update->group)};
	_cleanup_plan_ struct group_plan plan = {};
	int r;

	if (outcome.presence != GROUP_PRESENT)
		return outcome;
	r = groups_plan(realised, update, true, d->policy_queue.intake, &plan);
	if (r == 0)
		r = groups_apply(realised, &plan, PLAN_DECIDED);
	if (r == 0 && groups_save_reasons(realised, update) < 0)
		log_warning("group %s: the reason for its change is not saved", update->group);
	if (r < 0)
		outcome.error = arena_strdup(arena, failure_text(r));
	else if (plan.adds && realised_lags(realised) && !policy_members_are_blocks(update->group))
		outcome.deferred =
			arena_printf(arena, GROUP_LAGS_FORMAT, update->group, realised->failure);
	outcome.members = group_members_of(&realised->members, update->group)->nr;
	return outcome;
}

/* Applies an entry of the cluster log, the sequence of changes that all hosts follow. A group that
 * fails does not hold up the others. */
static int follow_log(const struct dfwd_request *request, struct arena *arena,
		      const struct state_change *change, struct change_outcome *result)
{
	struct dfwd *d = request->d;
	int r;

	list_for_each (update, &change->groups)
		*list_push(arena, &result->groups) = apply_decided(d, arena, update);
	r = groups_sync(&d->realised);
	if (r < 0)
		result->unsaved = arena_strdup(arena, failure_text(r));
	if (change->tokens)
		return saved_tokens_update(d->instance.db, change->tokens);
	return 0;
}
DFWD_SERVES(link_change, follow_log);

/* ---- Long updates ---------------------------------------------------------------------------- */

/* Estimates the number of prefixes in a list, without reading it. */
static size_t estimate_length(const json_t *list)
{
	return json_array_size(list) + json_string_length(list) / PACKED_PREFIX_BYTES;
}

static size_t estimate_update(const struct group_update *update)
{
	size_t nr = estimate_length(update->removed);

	list_for_each (addition, &update->added)
		nr += estimate_length(addition->members);
	return nr;
}

/* Returns the call's longest update of a group, which is empty if there is none. */
static struct group_update longest_update(const struct control_call *call, struct arena *arena,
					  bool *if_present)
{
	const json_t *json = call->request->arguments;
	const bool adds = call->operation == OPERATION(members_add);
	struct host_members_arguments arguments;
	struct group_update longest = {};
	struct state_change change;
	struct dfwd *d = call->daemon;

	*if_present = true;
	if (call->operation == OPERATION(link_change) &&
	    record_decode(state_change, json, arena, &change) == 0) {
		list_for_each (update, &change.groups)
			if (estimate_update(update) > estimate_update(&longest))
				longest = *update;
	}
	if ((adds || call->operation == OPERATION(members_del)) &&
	    record_decode(host_members_arguments, json, arena, &arguments) == 0 &&
	    !arguments.dry_run) {
		*if_present = arguments.if_present;
		longest = requested_update(arena, &arguments, adds, groups_time(&d->realised));
	}
	return longest;
}

bool group_call_is_long(const struct control_call *call)
{
	_cleanup_arena_ struct arena arena = {};
	const struct group_update update = longest_update(call, &arena, &(bool){false});

	return estimate_update(&update) > LONG_UPDATE;
}

struct list_intake *group_call_begin_intake(const struct control_call *call)
{
	_cleanup_arena_ struct arena arena = {};
	bool if_present;
	const struct group_update update = longest_update(call, &arena, &if_present);
	struct dfwd *d = call->daemon;

	return groups_begin_intake(&d->realised, &update, if_present);
}

/* ---- Comparing ------------------------------------------------------------------------------- */

/* Whether the change only removes members that are kept for a rollback. */
static bool removes_kept_members(const struct realised *realised,
				 const struct members_compare_arguments *arguments)
{
	_cleanup_prefixes_ struct prefix_list list = {};

	if (!group_members_of(&realised->members, arguments->change.name)->nr)
		return false;
	if (!arguments->replace)
		return arguments->remove;
	return prefix_list_read(&list, arguments->change.members, GROUP_MEMBERS_MAX) == 0 &&
	       !list.nr;
}

/* Compares a list with a group's members, and checks that the planned change would not lock the
 * operators out of a host. */
static int compare_members(const struct dfwd_request *request, struct arena *arena,
			   const struct members_compare_arguments *arguments,
			   struct members_difference *result)
{
	const struct members_change *change = &arguments->change;
	_cleanup_prefixes_ struct prefix_list list = {}, members = {};
	enum members_action action = MEMBERS_ADD;
	struct dfwd *d = request->d;
	const struct group *group = policy_members_target(d->realised.policy, change->name, NULL);
	int r;

	if (!group && !removes_kept_members(&d->realised, arguments))
		return fail_with(
			CODED(NO_GROUP, .group = policy_members_single(arena, change->name)));
	d->realised.trim = true;
	if (arguments->replace)
		action = MEMBERS_REPLACE;
	else if (arguments->remove)
		action = MEMBERS_REMOVE;
	r = as_invalid(prefix_list_read(&list, change->members, GROUP_MEMBERS_MAX));
	if (r == 0)
		r = check_change(d, arena, change, &list, action, &result->covered);
	if (r < 0)
		return r;
	members = packed_list_unpack(group_members_of(&d->realised.members, change->name));
	members_compare(&members, &list, arena, result);
	if (group && !policy_members_are_blocks(change->name))
		result->only_allows = group_only_allows(d->realised.policy, group);
	return 0;
}
DFWD_SERVES(members_compare, compare_members);
