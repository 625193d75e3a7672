/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_ADDRESS_LIST_H
#define POLICY_ADDRESS_LIST_H

/*
 * The address list: the whole addresses that groups get at run time, each with its list class. A
 * list class is a set of groups, known by their names. So the list depends on no policy, and no
 * compile copies it. <dfw/ruleset.h> shows how a packet's address is looked up in both.
 *
 * A change has two steps, so that the tables can learn the new classes in between. After
 * address_list_plan(), call address_list_commit() or address_list_cancel().
 */

#include "prefix_list.h"

struct list_class {
	uint32_t id;  /* a hash of the names, so a restart gives the same; never 0 */
	size_t users; /* the addresses in `now` that have it */
	size_t nr_groups;
	const char *groups[]; /* sorted */
};

/* A zeroed list is empty. */
struct address_list {
	/* the current addresses; class 0 marks one that has left all groups */
	struct prefix_list now;
	struct prefix_list next;     /* the addresses that the planned change gives another class */
	size_t nr_tombstones;	     /* in `now` */
	struct list_class **classes; /* sorted by id */
	size_t nr_classes;
	size_t capacity_classes;
};

void address_list_free(struct address_list *list);

/* Returns the class with this id, or NULL. */
struct list_class *address_list_class(const struct address_list *list, uint32_t id);

/* Plans that the whole addresses among `members` join the group (`in`) or leave it. The name must
 * last as long as the list. Returns 0 or -ENOMEM. */
int address_list_plan(struct address_list *list, const char *group,
		      const struct prefix_list *members, bool in);
void address_list_commit(struct address_list *list);
void address_list_cancel(struct address_list *list);

/* Removes the addresses that are no longer in any group. */
void address_list_purge(struct address_list *list);

#endif
