// SPDX-License-Identifier: GPL-2.0
/* Adds, removes and expires the run-time members of groups.
 *
 * Members are kept in the address list, which is a tree in the kernel and has a copy in dfwd. Only
 * those that are limited to one address space are compiled into the policy's lookup tables. An
 * address class is a set of addresses that no rule tells apart. The override map has entries that
 * correct the active rules while no new tables can be built. */
#include <errno.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "libdfw/model/errors.h"
#include "common/base/addr.h"
#include "libdfw/model/policy/policy_members.h"
#include "libdfw/store/members.h"
#include "loader/change/groups.h"
#include "loader/realise/live.h"
#include "loader/realise/overrides.h"
#include "loader/realise/realise.h"
#include "loader/realise/realised.h"
#include "loader/state/commit_confirm.h"
#include "common/base/log.h"
#include "loader/change/vport_editor.h"

/* ---- Enforcing ------------------------------------------------------------------------------- */

/* Falls back to compiling the policy if the in-place update, whose result is `r`, has failed. */
static int or_compile(struct realised *realised, int r)
{
	if (r == -ENOSPC)
		realised->changes.no_space++;
	/* A failed update has discarded dfwd's copy of the tables, so vports_realise() rebuilds
	 * them. Then wait until no packet uses the old tables, which lack the new address
	 * classes. */
	if (r == 0)
		return 0;
	r = vports_realise(realised);
	if (r != 0)
		return r;
	return realise_tidy(realised);
}

/* Adds (`in`) or removes members that are limited to one address space, in the active tables. */
static int change_in_tables(struct realised *realised, const char *name,
			    const struct prefix_list *list, bool in, bool *changed)
{
	uint64_t space = DFW_SPACE_ALL;
	const struct group *group = policy_members_target(realised->policy, name, &space);
	_cleanup_free_ struct policy_member *members = NULL;
	bool written = false;
	int r;

	if (!group || !list->nr)
		return 0;
	members = calloc(list->nr, sizeof(*members));
	if (!members)
		return fail_errno(-ENOMEM, "group %s", name);
	for (size_t i = 0; i < list->nr; i++)
		members[i] = (struct policy_member){group, list->items[i].address,
						    list->items[i].bits, space};
	r = live_change_members(&realised->live, realised->object, members, list->nr, in, &written);
	*changed |= written;
	return r;
}

static bool is_in_list(const struct member_changes *changes)
{
	return !strchr(changes->group, MEMBERS_ZONE);
}

static void plan_list(struct realised *realised, const struct member_changes *changes)
{
	address_list_plan(&realised->lists.list, changes,
			  group_members_of(&realised->members, changes->group));
}

/* Makes the active tables follow a change, or plans it in the address list and prepares them for
 * that. After an error, the policy must be compiled. */
static int update_in_place(struct realised *realised, const struct member_changes *changes,
			   bool *changed)
{
	int r;

	if (is_in_list(changes)) {
		plan_list(realised, changes);
		*changed |= realised->lists.list.next.nr > 0;
		return live_follow_list(&realised->live, realised->object);
	}
	/* Additions come first, so that a block that is replaced leaves no gap. */
	r = change_in_tables(realised, changes->group, &changes->added, true, changed);
	if (r < 0)
		return r;
	return change_in_tables(realised, changes->group, &changes->removed, false, changed);
}

/* Applies a saved change of members to the kernel. Returns 0 once the change is active. */
static int enforce_members(struct realised *realised, const struct member_changes *changes)
{
	struct listed *listed = &realised->lists;
	bool changed = false;
	int r = listed_restore(listed, realised->object, &changed), in_place;

	if (r < 0)
		return r;
	in_place = update_in_place(realised, changes, &changed);
	if (in_place < 0)
		live_forget(&realised->live);
	r = or_compile(realised, in_place);
	if (r == 0)
		r = listed_write(listed, realised->object);
	address_list_cancel(&listed->list);
	if (r == 0 && in_place == 0)
		realised->changes.in_place++;
	if (r == 0 && changed)
		return revision_bump(realised);
	return r;
}

/* Records a saved change only in dfwd's address list. The next rebuild writes that list to the
 * kernel. */
static void defer_members(struct realised *realised, const struct member_changes *changes)
{
	if (!is_in_list(changes))
		return;
	plan_list(realised, changes);
	listed_defer(&realised->lists);
}

/* Whether the change blocks addresses or removes expired members, and so must not wait. */
static bool is_urgent(const char *group, const struct prefix_list *list, bool in)
{
	const time_t now = time(NULL);

	if (in)
		return policy_members_are_blocks(group);
	list_for_each (member, list)
		if (!member->until || member->until > now)
			return false;
	return true;
}

/* Saves a change, and makes it in memory. On a full disk, only blocks and removals are saved. A
 * block and an expiry go ahead even if that fails. */
static int record_members(struct realised *realised, const char *group,
			  const struct prefix_list *list, bool in)
{
	unsigned int mode = DB_NO_SYNC;
	int r;

	if (list->nr == 0)
		return 0;
	if (!in)
		mode |= DB_URGENT;
	else if (policy_members_are_blocks(group))
		mode |= DB_URGENT | DB_LEAVES_EIGHTH;
	r = saved_members_change(realised->instance->db, mode, group, list, in);
	if (r < 0 && !is_urgent(group, list, in))
		return r;
	if (r < 0)
		realised->members_unsaved = true;
	realised->members_unsynced = true;
	group_members_change(&realised->members, group, list, in);
	return 0;
}

int groups_sync(struct realised *realised)
{
	int r = 0;

	if (realised->members_unsaved)
		r = saved_members_replace(realised->instance->db, &realised->members);
	else if (realised->members_unsynced)
		r = db_sync(realised->instance->db);
	if (r < 0)
		return r;
	realised->members_unsaved = false;
	realised->members_unsynced = false;
	return 0;
}

/* Like record_members(), for the additions and the removals together. */
static int record_changes(struct realised *realised, const struct member_changes *changes)
{
	int r = record_members(realised, changes->group, &changes->added, true);

	if (r < 0)
		return r;
	r = record_members(realised, changes->group, &changes->removed, false);
	if (r < 0)
		record_members(realised, changes->group, &changes->added, false);
	return r;
}

static int override_changes(struct realised *realised, const struct member_changes *changes)
{
	int r = 0;

	if (changes->added.nr)
		r = overrides_change_members(realised, changes->group, &changes->added, true);
	if (r == 0 && changes->removed.nr)
		r = overrides_change_members(realised, changes->group, &changes->removed, false);
	return r;
}

/* Changes the group's members. If the tables cannot be updated, a mandatory (`binding`) change is
 * enforced through the override map. After an error the change is undone. */
static int change_members_now(struct realised *realised, struct member_changes changes,
			      bool binding)
{
	struct member_changes undoing;
	int r = record_changes(realised, &changes);

	if (r < 0)
		return r;
	/* The address list stores this pointer, so use the group's own copy of the name. */
	changes.group = group_members_group(&realised->members, changes.group)->name;
	if (!realised_lags(realised)) {
		r = enforce_members(realised, &changes);
		if (r == 0)
			return 0;
		realised_fail(realised, r);
	}
	if (binding)
		r = override_changes(realised, &changes);
	undoing = (struct member_changes){changes.group, changes.removed, changes.added};
	if (r < 0 && record_changes(realised, &undoing) == 0)
		defer_members(realised, &undoing);
	else
		defer_members(realised, &changes);
	return r;
}

/* ---- Existing members ------------------------------------------------------------------------ */

static bool may_return(struct realised *realised, const char *group)
{
	return saved_groups_have(&realised->saved_groups, realised->instance->db, group);
}

/* Drops the members of groups that neither the policy nor a saved generation has. With `enforced`,
 * those members are already in the kernel's maps, and are removed from there too. No rollback
 * restores the groups that followers had in `previous`, which may be NULL. */
static void forget_groups(struct realised *realised, const struct policy *previous, bool enforced)
{
	if (!realised->policy)
		return;
	for (size_t i = 0; i < realised->members.nr_groups; i++) {
		const struct member_group *group = &realised->members.groups[i];
		_cleanup_prefixes_ struct prefix_list all = {};
		int r;

		if (group->list.nr == 0 ||
		    policy_members_target(realised->policy, group->name, NULL))
			continue;
		if (!policy_members_are_followed(previous, group->name) &&
		    may_return(realised, group->name))
			continue;
		log_notice("no saved policy has the group %s; its %zu members that were added at "
			   "run time are gone, too",
			   group->name, group->list.nr);
		r = prefix_list_reserve(&all, group->list.nr);
		if (r == 0) {
			prefix_list_put(&all, &group->list);
			realised->trim = true;
			if (enforced)
				r = change_members_now(
					realised,
					(struct member_changes){group->name, .removed = all}, true);
			else
				r = record_members(realised, group->name, &all, false);
		}
		if (r < 0)
			log_errno(r, "group %s: cannot forget its members", group->name);
	}
}

void groups_prune(struct realised *realised, const struct policy *previous)
{
	if (!realised_lags(realised))
		forget_groups(realised, previous, true);
}

int groups_restore(struct realised *realised)
{
	int r = saved_members_read(realised->instance->db, &realised->members);

	groups_time(realised);
	if (r < 0)
		return r;
	forget_groups(realised, NULL, false);
	for (size_t i = 0; i < realised->members.nr_groups; i++) {
		const struct member_group *group = &realised->members.groups[i];

		defer_members(realised,
			      &(struct member_changes){group->name, .added = group->list});
	}
	realised->lists.stale = realised->trim = true;
	return 0;
}

int64_t groups_time(struct realised *realised)
{
	const int64_t now = time(NULL), booted = now - (int64_t)(boot_ms() / 1000);
	const int64_t jump = realised->booted ? booted - realised->booted : 0;

	/* Both clocks are read in whole seconds, so a difference of one is only rounding. */
	if (realised->booted && llabs(jump) < 2)
		return now;
	realised->booted = booted;
	if (jump) {
		log_warning("the clock has jumped by %+lld s", (long long)jump);
		group_members_shift(&realised->members, jump);
		if (realised->members.next_end)
			realised->members_unsaved = true;
	}
	return now;
}

/* Removes the expired members. */
static void end_members(struct realised *realised)
{
	for (;;) {
		_cleanup_(group_plan_free) struct group_plan plan = {};
		int r = group_members_ended(&realised->members, (uint32_t)groups_time(realised),
					    &plan.group, &plan.removed);

		if (r < 0 || plan.removed.nr == 0)
			return;
		realised->trim |= plan.removed.nr > PREFIX_LIST_SHORT;
		if (groups_apply(realised, &plan, PLAN_DECIDED) < 0) {
			log_error("group %s: cannot remove %zu members that have expired",
				  plan.group, plan.removed.nr);
			realised->members.next_end = (uint32_t)time(NULL) + 1;
			return;
		}
	}
}

void groups_tick(struct realised *realised)
{
	end_members(realised);
	groups_sync(realised);
	if (!realised_lags(realised) && listed_is_untidy(&realised->lists)) {
		listed_tidy(&realised->lists, realised->object);
		realised->trim = true;
	}
	/* Return the memory of a long list to the system, which malloc does not do by itself. */
	if (realised->trim)
		malloc_trim(0);
	realised->trim = false;
}

/* ---- Changing -------------------------------------------------------------------------------- */

static int no_member(const char *group, const struct group_prefix *prefix)
{
	char text[PREFIX_TEXT_LEN];

	return fail_invalid(
		"group %s has no member %s that was added at run time; a member that the "
		"policy names leaves with a new policy",
		group, prefix_format(&prefix->address, prefix->bits, text));
}

/* Refuses to remove part of a member's prefix, or a feed's block: that would have no effect. */
static int check_not_within(const struct realised *realised, const char *group,
			    const struct group_prefix *prefix)
{
	const uint32_t least = addr_is_v4(&prefix->address) ? DFW_ADDR_BITS - 32 : 0;
	char text[PREFIX_TEXT_LEN], wider_text[PREFIX_TEXT_LEN];
	struct group_prefix wider = *prefix;

	while (wider.bits > least) {
		addr_mask(&wider.address, --wider.bits);
		if (group_members_lookup(&realised->members, group, &wider))
			return fail_invalid(
				"%s is part of %s, which stays in group %s: remove that",
				prefix_format(&prefix->address, prefix->bits, text),
				prefix_format(&wider.address, wider.bits, wider_text), group);
	}
	for (size_t i = 0; i < realised->members.nr_groups; i++) {
		const struct member_group *other = &realised->members.groups[i];
		const char *feed = strchr(other->name, MEMBERS_FEED);
		const struct group_prefix *block;

		if (!feed || !policy_members_are_blocks(other->name))
			continue;
		block = prefix_list_overlapping(&other->list, prefix);
		if (block && block->bits < prefix->bits)
			block = prefix;
		if (block)
			return fail_invalid("feed %s blocks %s: add the feed again with --except",
					    feed + 1,
					    prefix_format(&block->address, block->bits, text));
	}
	return 0;
}

/* Reduces the list to the prefixes that really join or leave the group. Those that leave get their
 * expiry time, in case the removal must be undone. Members whose expiry alone changes go to
 * `renewed`. */
static int select_prefixes(const struct realised *realised, const char *group,
			   struct prefix_list *list, bool in, struct prefix_list *renewed)
{
	const struct group *target = policy_members_target(realised->policy, group, NULL);
	const bool built_in = target ? group_built_in(target) : policy_members_are_blocks(group);
	const struct prefix_list *members = group_members_of(&realised->members, group);
	size_t nr = 0;

	for (size_t i = 0, at = 0; i < list->nr; i++) {
		const struct group_prefix *prefix = &list->items[i];
		const struct group_prefix *there = prefix_list_seek(members, &at, prefix);

		if (!in && !there && !built_in)
			return no_member(group, prefix);
		if (!in && !there && check_not_within(realised, group, prefix) < 0)
			return -EINVAL;
		if (in && there && there->until != prefix->until &&
		    prefix_list_push(renewed, prefix) < 0)
			return fail_errno(-ENOMEM, "group %s", group);
		if (in == !there)
			list->items[nr++] = *(there ?: prefix);
	}
	list->nr = nr;
	return 0;
}

static void report_group(struct events *events, const char *group, size_t nr, bool in)
{
	log_debug("group %s: %zu members %s", group, nr, in ? "added" : "removed");
	events_publish(events, EVENT_KIND_GROUP,
		       (struct event_record){.change = in ? "added" : "removed",
					     .group = group,
					     .members = SOME_I64(nr)});
}

/* Whether the group can be changed. One that dfwd's policy lacks may still have members that are
 * kept for a rollback, or exist in outdated kernel tables. */
static bool group_exists(const struct realised *realised, const char *group)
{
	if (policy_members_target(realised->policy, group, NULL) ||
	    group_members_of(&realised->members, group)->nr)
		return true;
	return realised_lags(realised) && policy_members_are_blocks(group);
}

/* Whether a command may add members: they must not be accepted in vain. */
static bool group_may_grow(const struct realised *realised, const char *group)
{
	return policy_members_target(realised->policy, group, NULL) || realised_lags(realised) ||
	       realised->store->confirm_ms;
}

enum group_presence groups_presence(struct realised *realised, const char *group)
{
	if (group_exists(realised, group))
		return GROUP_PRESENT;
	if (may_return(realised, group))
		return GROUP_MAY_RETURN;
	return GROUP_ABSENT;
}

/* Reduces the plan to what really changes, and checks that. See select_prefixes(). */
static int check_plan(struct realised *realised, struct group_plan *plan, bool binding,
		      struct prefix_list *renewed)
{
	int r;

	/* While the kernel's tables are outdated, even a member that dfwd knows may be missing
	 * there. */
	if (realised_lags(realised) && !binding)
		return fail(-EIO, GROUP_LAGS_FORMAT, plan->group, realised->failure);
	r = select_prefixes(realised, plan->group, &plan->added, true, renewed);
	if (r == 0)
		r = select_prefixes(realised, plan->group, &plan->removed, false, renewed);
	if (r < 0)
		return r;
	if (realised->members.nr + plan->added.nr > GROUP_MEMBERS_MAX + plan->removed.nr)
		return fail_detail(
			ERROR_LIMIT,
			"all groups together have at most %u members that were added at run time",
			GROUP_MEMBERS_MAX);
	return 0;
}

int groups_apply(struct realised *realised, struct group_plan *plan, enum plan_mode mode)
{
	const char *group = plan->group;
	const bool binding =
		mode == PLAN_DECIDED || !plan->adds || policy_members_are_blocks(group);
	_cleanup_prefixes_ struct prefix_list renewed = {};
	int r;

	if (!group_exists(realised, group) ||
	    (plan->adds && mode != PLAN_DECIDED && !group_may_grow(realised, group)))
		return fail_with(CODED(NO_GROUP, .group = group));
	r = check_plan(realised, plan, binding, &renewed);
	if (r < 0 || mode == PLAN_DRY_RUN)
		return r;
	r = record_members(realised, group, &renewed, true);
	if (r < 0 || (!plan->added.nr && !plan->removed.nr))
		return r;
	r = change_members_now(realised, (struct member_changes){group, plan->added, plan->removed},
			       binding);
	if (r < 0)
		return r;
	if (plan->added.nr)
		report_group(realised->events, group, plan->added.nr, true);
	if (plan->removed.nr)
		report_group(realised->events, group, plan->removed.nr, false);
	return 0;
}

/* ---- Resolving an update --------------------------------------------------------------------- */

/* Whether a member that expires at `old` gets the expiry `new` instead. 0 means never. */
static bool replaces_expiry(uint32_t old, uint32_t new, enum expiry_kept keeps)
{
	if (old == new)
		return false;
	if (old == 0)
		return keeps == KEEP_NONE;
	return new == 0 || new > old || keeps != KEEP_LATER;
}

static int plan_addition(const struct prefix_list *members, const struct member_addition *addition,
			 int64_t now, struct group_plan *plan)
{
	_cleanup_prefixes_ struct prefix_list list = {};
	uint32_t until = addition->until;
	size_t at = 0;
	int r = as_invalid(prefix_list_read(&list, addition->members, GROUP_MEMBERS_MAX));

	if (r < 0)
		return r;
	if (list.nr)
		plan->adds = true;
	/* If this host's clock is behind that of the adding host, do not prolong the membership. */
	if (addition->decided_at > now && until > addition->decided_at - now)
		until -= (uint32_t)(addition->decided_at - now);
	list_for_each (prefix, &list) {
		const struct group_prefix *member = prefix_list_seek(members, &at, prefix);
		bool changes = until == 0 || until > now;

		if (member)
			changes = replaces_expiry(member->until, until, addition->keeps);
		if (member && !changes && until && !member->until)
			plan->permanent++;
		prefix->until = until;
		if (changes && prefix_list_push(&plan->added, prefix) < 0)
			out_of_memory();
	}
	return 0;
}

/* Leaves only those items in `list` that are among the `members`, and with `timed` expire. */
static void keep_present(struct prefix_list *list, const struct prefix_list *members, bool timed)
{
	size_t kept = 0;

	for (size_t i = 0, at = 0; i < list->nr; i++)
		if (prefix_list_seek(members, &at, &list->items[i]) &&
		    (!timed || members->items[at].until))
			list->items[kept++] = list->items[i];
	list->nr = kept;
}

int groups_plan(struct realised *realised, const struct group_update *update, bool if_present,
		struct group_plan *plan)
{
	const struct prefix_list *members = group_members_of(&realised->members, update->group);
	const int64_t now = groups_time(realised);
	int r;

	plan->group = update->group;
	realised->trim |= json_is_string(update->removed);
	list_for_each (addition, &update->added) {
		realised->trim |= json_is_string(addition->members);
		r = plan_addition(members, addition, now, plan);
		if (r < 0)
			return r;
	}
	if (update->added.nr > 1 && prefix_list_sort(&plan->added) < 0)
		out_of_memory();
	if (!update->removed)
		return 0;
	r = as_invalid(prefix_list_read(&plan->removed, update->removed, GROUP_MEMBERS_MAX));
	if (r < 0)
		return r;
	if (if_present)
		keep_present(&plan->removed, members, false);
	/* A prefix that is named for both stays. */
	prefix_list_remove(&plan->removed, &plan->added);
	return 0;
}

int groups_save_reasons(struct realised *realised, const struct group_update *update)
{
	const struct prefix_list *members = group_members_of(&realised->members, update->group);
	struct db *db = realised->instance->db;

	list_for_each (addition, &update->added) {
		_cleanup_prefixes_ struct prefix_list list = {};
		int r;

		if (!addition->reason && !saved_reasons_exist(db, update->group))
			continue;
		r = prefix_list_read(&list, addition->members, GROUP_MEMBERS_MAX);
		if (r < 0)
			return r;
		keep_present(&list, members, addition->until != 0);
		r = saved_reasons_set(db, update->group, &list, addition->reason);
		if (r < 0 && addition->reason)
			return r;
		realised->members_unsynced = true;
	}
	return 0;
}

void group_plan_free(struct group_plan *plan)
{
	prefix_list_free(&plan->added);
	prefix_list_free(&plan->removed);
}
