// SPDX-License-Identifier: GPL-2.0
/* Finds out which members of a group an update really adds, renews and removes. */
#include "loader/lists/group_plan.h"
#include "libdfw/model/errors.h"
#include "policy/quota.h"

/* Returns the expiry by this host's clock. If that is behind the clock of the adding host, the
 * membership is not prolonged. */
static uint32_t local_expiry(const struct member_addition *addition, int64_t now)
{
	const int64_t behind = addition->decided_at - now;

	if (behind > 0 && addition->until > behind)
		return addition->until - (uint32_t)behind;
	return addition->until;
}

int group_plan_read(struct group_plan *plan, const struct group_update *update)
{
	plan->group = update->group;
	list_for_each (addition, &update->added) {
		struct planned_addition *planned = list_push(NULL, &plan->additions);
		const uint32_t until = local_expiry(addition, plan->now);
		const int r =
			prefix_list_read(&planned->members, addition->members, GROUP_MEMBERS_MAX);

		if (r < 0)
			return as_invalid(r);
		planned->keeps = addition->keeps;
		plan->adds |= planned->members.nr > 0;
		list_for_each (prefix, &planned->members)
			prefix->until = until;
	}
	if (!update->removed)
		return 0;
	return as_invalid(prefix_list_read(&plan->removed, update->removed, GROUP_MEMBERS_MAX));
}

/* Whether a member that expires at `old` gets the expiry `new` instead. 0 means never. */
static bool replaces_expiry(uint32_t old, uint32_t new, enum expiry_kept keeps)
{
	if (old == new)
		return false;
	if (old == 0)
		return keeps == KEEP_NONE;
	return new == 0 || new > old || keeps != KEEP_LATER;
}

static void push_planned(struct prefix_list *list, const struct group_prefix *prefix)
{
	if (prefix_list_push(list, prefix) < 0)
		out_of_memory();
}

static void note_cut(struct group_plan *plan, const struct group_prefix *member)
{
	const uint32_t until = member->until ? member->until : UINT32_MAX;

	if (until <= plan->longest_cut.until)
		return;
	plan->longest_cut = *member;
	plan->longest_cut.until = until;
}

static void resolve_addition(struct group_plan *plan, const struct planned_addition *addition,
			     const struct packed_list *members)
{
	struct packed_cursor cursor = {.list = members};

	list_for_each (prefix, &addition->members) {
		const struct group_prefix *member = packed_find(&cursor, prefix);

		if (!member) {
			if (prefix->until == 0 || prefix->until > plan->now)
				push_planned(&plan->joining, prefix);
		} else if (replaces_expiry(member->until, prefix->until, addition->keeps)) {
			push_planned(&plan->renewed, prefix);
			if (prefix->until && prefix->until < member->until)
				note_cut(plan, member);
		} else if (prefix->until && !member->until) {
			plan->permanent++;
		}
	}
}

static void resolve_removals(struct group_plan *plan, const struct packed_list *members)
{
	struct packed_cursor cursor = {.list = members};

	/* A prefix that is named for both stays. */
	if (plan->removed.nr)
		prefix_list_remove(&plan->removed, &plan->added);
	list_for_each (prefix, &plan->removed) {
		const struct group_prefix *member = packed_find(&cursor, prefix);

		if (member) {
			push_planned(&plan->leaving, member);
			note_cut(plan, member);
		} else {
			push_planned(&plan->absent, prefix);
		}
	}
	if (!plan->if_present)
		return;
	prefix_list_remove(&plan->removed, &plan->absent);
	prefix_list_free(&plan->absent);
}

void group_plan_resolve(struct group_plan *plan, const struct packed_list *members)
{
	list_for_each (addition, &plan->additions) {
		resolve_addition(plan, addition, members);
		prefix_list_free(&addition->members);
	}
	if (prefix_list_sort(&plan->joining) < 0 || prefix_list_sort(&plan->renewed) < 0)
		out_of_memory();
	prefix_list_change(&plan->added, &plan->joining, true);
	prefix_list_change(&plan->added, &plan->renewed, true);
	resolve_removals(plan, members);
}

void group_plan_free(struct group_plan *plan)
{
	list_for_each (addition, &plan->additions)
		prefix_list_free(&addition->members);
	free(plan->additions.items);
	prefix_list_free(&plan->removed);
	prefix_list_free(&plan->added);
	prefix_list_free(&plan->joining);
	prefix_list_free(&plan->renewed);
	prefix_list_free(&plan->leaving);
	prefix_list_free(&plan->absent);
	*plan = (struct group_plan){};
}
