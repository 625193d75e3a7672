/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_ADDRESS_LIST_H
#define POLICY_ADDRESS_LIST_H

/* The address list holds the single addresses (/32 or /128) that were added to groups at run time.
 * Each has a class, which stands for the set of groups that it was added to. The groups are
 * identified by name, so the list is independent of the policy, and no compile copies it.
 * <dfw/ruleset.h> shows how the datapath combines the list with the compiled tables.
 *
 * A change has two steps, so that the compiled tables can learn the new classes in between. After
 * address_list_plan(), call address_list_commit() or address_list_cancel(). */

#include "common/base/prefix_list.h"

/* The members that a feed gives a group are kept apart from its others, as GROUP@FEED. */
#define MEMBERS_FEED '@'

struct list_class {
	uint32_t id;  /* a hash of the group names, so that it survives a restart; never 0 */
	size_t users; /* the number of current addresses that have this class */
	size_t nr_groups;
	const char *groups[]; /* the group names, sorted */
};

/* A zeroed list is empty. */
struct address_list {
	/* the current addresses; class 0 marks one that has left all groups */
	struct prefix_list now;
	struct prefix_list next; /* the addresses that the planned change gives another class */
	/* the number of addresses in `now` that have left all groups */
	size_t nr_tombstones;
	struct list_class **classes; /* sorted by id */
	size_t nr_classes;
	size_t capacity_classes;
};

void address_list_free(struct address_list *list);

/* Returns the class with this id, or NULL. */
struct list_class *address_list_class(const struct address_list *list, uint32_t id);

/* Plans that the single addresses among `members` join the group (`in`) or leave it; shorter
 * prefixes are ignored. The string `group` must last as long as the list. Returns 0 or -ENOMEM. */
int address_list_plan(struct address_list *list, const char *group,
		      const struct prefix_list *members, bool in);
void address_list_commit(struct address_list *list);
void address_list_cancel(struct address_list *list);

/* Removes the addresses that are no longer in any group. */
void address_list_purge(struct address_list *list);

#endif
