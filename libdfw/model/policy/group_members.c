// SPDX-License-Identifier: GPL-2.0
/* Keeps the addresses that were added to groups at run time in memory, with their expiry. */
#include <string.h>

#include "common/base/arena.h"
#include "libdfw/model/policy/group_members.h"
#include "common/base/util.h"

/* Returns the group, or NULL. */
static struct member_group *find_member_group(const struct group_members *members, const char *name)
{
	for (size_t i = 0; i < members->nr_groups; i++)
		if (strcmp(members->groups[i].name, name) == 0)
			return &members->groups[i];
	return NULL;
}

struct member_group *group_members_group(struct group_members *members, const char *name)
{
	struct member_group *group = find_member_group(members, name), *moved;

	if (group)
		return group;
	moved = must_have(reallocarray(members->groups, members->nr_groups + 1, sizeof(*moved)));
	members->groups = moved;
	moved[members->nr_groups] = (struct member_group){.name = must_have(strdup(name))};
	return &moved[members->nr_groups++];
}

const struct packed_list *group_members_of(const struct group_members *members, const char *group)
{
	static const struct packed_list none;
	const struct member_group *found = find_member_group(members, group);

	return found ? &found->list : &none;
}

bool group_members_have(const struct group_members *members, const char *group,
			const struct group_prefix *prefix)
{
	return packed_find(&(struct packed_cursor){.list = group_members_of(members, group)},
			   prefix);
}

/* Lowers `next_end` to a member's expiry, if that is earlier. */
static void note_end(struct group_members *members, uint32_t until)
{
	if (until && (!members->next_end || until < members->next_end))
		members->next_end = until;
}

int group_members_ended(struct group_members *members, uint32_t now, const char **name,
			struct prefix_list *ended)
{
	*name = NULL;
	if (!members->next_end || now < members->next_end)
		return 0;
	members->next_end = 0;
	for (size_t i = 0; i < members->nr_groups; i++) {
		const struct member_group *group = &members->groups[i];

		packed_for_each (member, &group->list) {
			if (!member->until || member->until > now ||
			    (*name && *name != group->name)) {
				note_end(members, member->until);
				continue;
			}
			*name = group->name;
			if (prefix_list_push(ended, member) < 0) {
				members->next_end = now;
				return -ENOMEM;
			}
		}
	}
	return 0;
}

void group_members_close(struct group_members *members)
{
	for (size_t i = 0; i < members->nr_groups; i++) {
		free(members->groups[i].name);
		packed_list_free(&members->groups[i].list);
	}
	free(members->groups);
	*members = (struct group_members){};
}

void group_members_change(struct group_members *members, const char *group,
			  const struct prefix_list *list, bool in)
{
	struct member_group *found = group_members_group(members, group);

	members->nr -= found->list.nr;
	packed_list_change(&found->list, list, in);
	members->nr += found->list.nr;
	for (size_t i = 0; in && i < list->nr; i++)
		note_end(members, list->items[i].until);
}

void group_members_swap(struct group_members *members, const char *group, struct packed_list *list,
			const struct prefix_list *added)
{
	struct member_group *found = group_members_group(members, group);
	const struct packed_list old = found->list;

	found->list = *list;
	*list = old;
	members->nr += found->list.nr - old.nr;
	list_for_each (member, added)
		note_end(members, member->until);
}

/* Returns time + seconds, clamped to a valid expiry time: 0 would mean never. */
static uint32_t shifted_time(uint32_t time, int64_t seconds)
{
	const int64_t shifted = time + seconds;

	if (shifted < 1)
		return 1;
	if (shifted > UINT32_MAX)
		return UINT32_MAX;
	return (uint32_t)shifted;
}

void group_members_shift(struct group_members *members, int64_t seconds)
{
	for (size_t i = 0; members->next_end && i < members->nr_groups; i++) {
		_cleanup_prefixes_ struct prefix_list timed = {};

		packed_for_each (member, &members->groups[i].list)
			if (member->until)
				*list_push(NULL, &timed) = *member;
		list_for_each (member, &timed)
			member->until = shifted_time(member->until, seconds);
		packed_list_change(&members->groups[i].list, &timed, true);
	}
	if (!members->next_end)
		return;
	members->next_end = shifted_time(members->next_end, seconds);
}
