/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_GROUP_MEMBERS_H
#define DFW_GROUP_MEMBERS_H

/* Addresses and prefixes that were added to groups at run time. */

#include <stddef.h>
#include <stdint.h>

#include "policy/quota.h"
#include "common/base/packed_list.h"

struct group_members {
	struct member_group {
		char *name; /* valid until group_members_close() */
		struct packed_list list;
	} *groups;
	size_t nr_groups;
	size_t nr;
	uint32_t next_end; /* lower bound on the earliest expiry; 0: no member expires */
};

/* Frees the members. They are empty afterwards, like a zeroed struct. */
void group_members_close(struct group_members *members);

/* Returns the group, which is added if it is missing. Valid until the next call. */
struct member_group *group_members_group(struct group_members *members, const char *name);
/* Returns the group's members, with their expiry times; none for an unknown group. */
const struct packed_list *group_members_of(const struct group_members *members, const char *group);
/* Whether the group has a member of that address and length. */
bool group_members_have(const struct group_members *members, const char *group,
			const struct group_prefix *prefix);

/* Fills the empty list `ended` with the members of one group, *name, that have expired by `now`,
 * for the caller to remove. Returns 0 or -ENOMEM. */
int group_members_ended(struct group_members *members, uint32_t now, const char **name,
			struct prefix_list *ended);

/* Adds (`in`) or removes the members of a sorted list. An existing member gets the new `until`. */
void group_members_change(struct group_members *members, const char *group,
			  const struct prefix_list *list, bool in);
/* Exchanges the group's members with those of `list`. `added` has the members that are new or have
 * a new expiry. */
void group_members_swap(struct group_members *members, const char *group, struct packed_list *list,
			const struct prefix_list *added);

/* Adds `seconds` to each member's expiry time, after a jump of the clock. */
void group_members_shift(struct group_members *members, int64_t seconds);

#endif
