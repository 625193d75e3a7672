/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_ADDRESS_LIST_H
#define POLICY_ADDRESS_LIST_H

/* The address list holds the addresses and prefixes that were added to groups at run time, merged
 * into ranges. Each range has a class, which stands for the set of groups that it was added to. The
 * groups are identified by name, so the list is independent of the policy, and no compile copies
 * it. <dfw/ruleset.h> shows how the datapath combines the list with the compiled tables.
 *
 * A change has two steps, so that the compiled tables can learn the new classes in between. After
 * address_list_plan(), call address_list_commit() or address_list_cancel(). The functions may call
 * out_of_memory(). */

#include "common/base/packed_list.h"
#include "policy/list_tree.h"

/* The members that a feed gives a group are kept apart from its others, as GROUP@FEED. */
#define MEMBERS_FEED '@'
/* So are those that are limited to one address space, as GROUP%NETWORK like in RFC 4007 11. */
#define MEMBERS_ZONE '%'

struct listed_group {
	const char *name;
	uint64_t space; /* where its members apply, see <dfw/space.h> */
};

struct list_class {
	uint32_t id;	    /* a hash of the group names, so that it survives a restart; never 0 */
	list_address users; /* the number of current addresses that have this class */
	size_t nr_groups;
	struct listed_group groups[]; /* sorted by name */
};

/* A zeroed list is empty. */
struct address_list {
	struct list_tree now;
	struct list_ranges next;     /* the ranges that the planned change gives another class */
	struct list_tree successor;  /* see address_list_announce(); it is not the list's to free */
	struct list_class **classes; /* sorted by id */
	size_t nr_classes;
	size_t capacity_classes;
};

void address_list_free(struct address_list *list);
/* Copies a list that has no planned change. */
struct address_list address_list_copy(const struct address_list *list);

/* Returns the class with this id, or NULL. */
struct list_class *address_list_class(const struct address_list *list, uint32_t id);

/* A change of one group's members. The lists are sorted. */
struct member_changes {
	const char *group; /* it must last as long as the address list */
	uint64_t space;
	struct prefix_list added;
	struct prefix_list removed;
};

/* Plans the change. `members` are all that the group has after it: an address that one of them
 * covers stays in the group. */
void address_list_plan(struct address_list *list, const struct member_changes *changes,
		       const struct packed_list *members);
void address_list_commit(struct address_list *list);
void address_list_cancel(struct address_list *list);
/* Plans to replace the list by another, until address_list_cancel(). Returns false if an id stands
 * for different groups in the two. */
bool address_list_announce(struct address_list *list, const struct address_list *successor);

/* Returns the members that overlap one of the sorted prefixes. The caller frees them. */
struct prefix_list members_overlapping(const struct packed_list *members,
				       const struct prefix_list *prefixes);

/* Returns the first and the last address of a prefix of `bits` out of 128. */
struct list_range prefix_span(const struct dfw_addr *address, uint32_t bits);

#endif
