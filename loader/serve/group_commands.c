// SPDX-License-Identifier: GPL-2.0
/* Serves the operations that change the members which groups get at run time, blocks among them. */
#include "api/model/policy_members.h"
#include "api/ops/group_records.h"
#include "commands.h"
#include "loader/change/groups.h"
#include "loader/change/lockout.h"
#include "request.h"

/* Refuses a change that would lock the operators out of a host, unless it is forced. */
static int check_lockout(const struct dfwd *d, const struct members_change *change,
			 const struct prefix_list *list, enum members_action action)
{
	const struct proposed_change proposed = {
		.group = change->name, .members = list, .action = action};

	if (change->force)
		return 0;
	return lockout_check(&d->editor, &proposed);
}

/* Checks the request, and unpacks its members. `now` is in seconds since 1970. */
static int read_members(const struct members_change *change, int64_t now, struct prefix_list *list)
{
	int r = prefix_list_read(list, change->members, GROUP_MEMBERS_MAX);

	if (r < 0)
		return r;
	if (list->nr == 0)
		return fail(-EINVAL, "must name a group and have a list \"members\"");
	if (change->seconds > UINT32_MAX - now)
		return fail(-EINVAL, "seconds: the time is too long");
	return 0;
}

static int change_group(struct dfwd *d, const struct members_change *change,
			struct prefix_list *list, enum members_action action,
			struct members_result *result)
{
	size_t changed = 0;
	int r = check_lockout(d, change, list, action);

	if (r == 0)
		r = groups_change(&d->realised, change->name, list, action == MEMBERS_ADD,
				  &changed);
	if (r < 0)
		return r;
	result->group = change->name;
	result->members = members_of(&d->realised.members, change->name)->nr;
	if (action == MEMBERS_ADD)
		result->added = SOME_I64(changed);
	else
		result->removed = SOME_I64(changed);
	return 0;
}

/* Lets the items of `list` expire at `until`, but not those that are permanent `members` already.
 * Returns the number of those. */
static size_t set_expiry(struct prefix_list *list, const struct prefix_list *members,
			 uint32_t until)
{
	size_t permanent = 0;

	for (size_t i = 0, at = 0; i < list->nr; i++) {
		const struct group_prefix *there = prefix_list_seek(members, &at, &list->items[i]);

		if (there && !there->until)
			permanent++;
		else
			list->items[i].until = until;
	}
	return permanent;
}

static int add_members(const struct dfwd_request *request, struct arena *arena,
		       const struct host_members_arguments *arguments,
		       struct members_result *result)
{
	const struct members_change *change = &arguments->change;
	struct realised *realised = &request->d->realised;
	const int64_t now = groups_time(realised);
	_cleanup_prefixes_ struct prefix_list list = {};
	int r = read_members(change, now, &list);

	(void)arena;
	if (r < 0)
		return r;
	if (change->seconds > 0)
		result->permanent = set_expiry(&list, members_of(&realised->members, change->name),
					       (uint32_t)(now + change->seconds));
	return change_group(request->d, change, &list, MEMBERS_ADD, result);
}
DFWD_SERVES(members_add, add_members);

/* Leaves only those items in `list` that are among the `members`. */
static void keep_present(struct prefix_list *list, const struct prefix_list *members)
{
	size_t kept = 0;

	for (size_t i = 0, at = 0; i < list->nr; i++)
		if (prefix_list_seek(members, &at, &list->items[i]))
			list->items[kept++] = list->items[i];
	list->nr = kept;
}

static int remove_members(const struct dfwd_request *request, struct arena *arena,
			  const struct host_members_arguments *arguments,
			  struct members_result *result)
{
	const struct members_change *change = &arguments->change;
	struct realised *realised = &request->d->realised;
	_cleanup_prefixes_ struct prefix_list list = {};
	int r = read_members(change, groups_time(realised), &list);

	(void)arena;
	if (r < 0)
		return r;
	/* The cluster log may have brought this removal here before the request did. */
	if (arguments->recorded)
		keep_present(&list, members_of(&realised->members, change->name));
	return change_group(request->d, change, &list, MEMBERS_REMOVE, result);
}
DFWD_SERVES(members_del, remove_members);

/* Compares a list with a group, and makes the lockout check for the change that is planned. */
static int compare_members(const struct dfwd_request *request, struct arena *arena,
			   const struct members_compare_arguments *arguments,
			   struct members_difference *result)
{
	const struct members_change *change = &arguments->change;
	_cleanup_prefixes_ struct prefix_list list = {};
	enum members_action action = MEMBERS_ADD;
	struct dfwd *d = request->d;
	int r = 0;

	if (!members_target(d->realised.policy, change->name, NULL))
		return fail(-EINVAL, "there is no group \"%s\" in the active policy", change->name);
	d->realised.trim = true;
	if (arguments->replace)
		action = MEMBERS_REPLACE;
	else if (arguments->remove)
		action = MEMBERS_REMOVE;
	if (lockout_possible(&d->editor))
		r = prefix_list_read(&list, change->members, GROUP_MEMBERS_MAX);
	if (r == 0)
		r = check_lockout(d, change, &list, action);
	if (r < 0)
		return r;
	return members_compare(members_of(&d->realised.members, change->name), change, arena,
			       result);
}
DFWD_SERVES(members_compare, compare_members);
