// SPDX-License-Identifier: GPL-2.0
/* Keeps the dynamic members of dfwd's address groups in sync with the followed platform. */
#include "ops/policy/policy_follow.h"
#include "follow/core/loop.h"

static size_t count_distinct(const struct string_list *list)
{
	_cleanup_dict_ struct string_set seen = {};

	for (size_t i = 0; i < strings_size(list); i++)
		string_set_add(&seen, list->items[i]);
	return dict_size(&seen);
}

/* Finds the groups whose size in dfwd differs from what was last sent, as after a rollback or an
 * operator's `group del`, so that they are sent again. Also finds those that the policy lacks. */
static int check_groups(struct follow *follow, const struct member_lists *wanted)
{
	struct members_state *state = &follow->members;
	_cleanup_dict_ struct member_lists before = state->active;
	_cleanup_counted_ struct string_list *empty = counted_new(struct string_list);
	_cleanup_arena_ struct arena arena = {};
	struct group_summary_list groups;
	int r;

	state->active = (struct member_lists){};
	dict_clear(&state->checked);
	dict_clear(&state->missing);
	r = follow_query(follow, follower_groups, &arena, NULL, &groups);
	if (r < 0)
		return r;
	dict_for_each_key (name, wanted) {
		string_set_add(&state->checked, name);
		string_set_add(&state->missing, name);
	}
	list_for_each (group, &groups) {
		const char *name = group->name;
		const struct string_list *list = dict_get(&before, name);

		string_set_add(&state->checked, name);
		dict_remove(&state->missing, name);
		if (group->added == 0)
			dict_put_counted(&state->active, name, empty);
		else if (count_distinct(list) == group->added)
			dict_put_counted(&state->active, name, list);
	}
	return 0;
}

static int replace_members(struct follow *follow, const char *name, const struct string_list *list)
{
	_cleanup_json_ json_t *members = record_encode(string_list, list);
	const struct group_add_arguments arguments = {
		.common.change = {.name = name, .members = members},
		.replace = true,
		.exact = true};
	const int r = follow_command(follow, group_add, &arguments);

	if (r < 0)
		dict_remove(&follow->members.active, name);
	else
		dict_put_counted(&follow->members.active, name, list);
	return r;
}

/* Adds the new members of all groups before any old one is removed. An address that changes groups
 * would otherwise be in none for a moment. What does not fit yet is left to update_lists(). */
static void add_new_members(struct follow *follow, const struct member_lists *wanted)
{
	dict_for_each (list, wanted) {
		const char *name = dict_key(list);
		const struct string_list *active = dict_get(&follow->members.active, name);
		_cleanup_counted_ struct string_list *both = NULL;

		if (!active || strings_equal(active, list))
			continue;
		both = counted_new(struct string_list);
		counted_hold(counted_arena(both), active);
		strings_extend(counted_arena(both), both, active);
		counted_hold(counted_arena(both), list);
		strings_extend(counted_arena(both), both, list);
		keyed_sort(both);
		if (both->nr > count_distinct(active) &&
		    replace_members(follow, name, both->nr > list->nr ? both : list) < 0)
			return failure_forget();
	}
}

enum trend { SHRINKING, GROWING };

/* Sends either the shrinking or the growing member lists. If dfwd refuses one, the others are still
 * sent. */
static int update_lists(struct follow *follow, const struct member_lists *wanted, enum trend trend)
{
	int last_error = 0;

	dict_for_each (list, wanted) {
		const char *name = dict_key(list);
		const struct string_list *active = dict_get(&follow->members.active, name);
		const bool grows = list->nr > strings_size(active);
		int r;

		if (dict_has(&follow->members.missing, name) || grows != (trend == GROWING))
			continue;
		if (active && strings_equal(active, list))
			continue;
		r = replace_members(follow, name, list);
		if (r == -ECONNREFUSED)
			return r;
		if (r < 0)
			last_error = r;
	}
	return last_error;
}

static int update_members(struct follow *follow, bool checks)
{
	_cleanup_dict_ struct member_lists wanted = follow_all_members(follow);
	int r, shrunk;

	/* Check that a new group exists. The policy lacks it if, for example, its rules were too
	 * large to be installed. */
	dict_for_each_key (name, &wanted)
		if (!dict_has(&follow->members.checked, name))
			checks = true;
	if (checks && dict_size(&wanted) > 0) {
		r = check_groups(follow, &wanted);
		if (r < 0)
			return r;
	}
	add_new_members(follow, &wanted);
	/* The lists that grow come last, since they may need the space of the others. */
	shrunk = update_lists(follow, &wanted, SHRINKING);
	if (shrunk == -ECONNREFUSED)
		return shrunk;
	r = update_lists(follow, &wanted, GROWING);
	if (r < 0)
		return r;
	return shrunk;
}

int follow_members(struct follow *follow, bool checks)
{
	int r = 0;

	if (checks || follow->members.stale)
		r = update_members(follow, checks);
	follow->members.stale = r < 0;
	return r;
}
