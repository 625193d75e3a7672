/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_LIST_TREE_H
#define POLICY_LIST_TREE_H

/* Reads and changes the B-tree of <dfw/list.h>, which gives each address a class. The functions
 * may call out_of_memory(). */

#include <stdint.h>

#include <dfw/list.h>

#include "common/base/arena.h"

typedef unsigned __int128 list_address; /* from addr_number() */
#define LIST_LAST_ADDRESS (~(list_address)0)

/* Consecutive addresses of one class. It has no padding. */
struct list_range {
	list_address first;
	list_address last;
	uint32_t class;
	uint32_t previous; /* in a change: the class that they have before it */
	uint64_t zero;
};

struct list_ranges {
	LIST_OF(struct list_range); /* sorted, and without overlaps */
};

/* In a zeroed tree, all addresses have class 0. */
struct list_tree {
	LIST_OF(struct dfw_list_node); /* malloc'd */
	size_t nr_dead;		       /* nodes that copies have replaced */
};

void list_tree_free(struct list_tree *tree);

typedef int list_visit(void *data, const struct list_range *range);

/* Calls `each` for the ranges into which the classes cut the addresses from `first` to `last`, in
 * order, also for those of class 0. Neighbours differ in their class. Returns the first result that
 * is not 0, or -EBADMSG for a damaged tree. */
int list_tree_each(const struct list_tree *tree, list_address first, list_address last,
		   list_visit *each, void *data);

/* Gives the ranges their classes, which are below DFW_LIST_SINGLE. It appends nodes, and of the
 * existing ones changes only node 0. The cost depends on the changes, not on the tree. */
void list_tree_set(struct list_tree *tree, const struct list_ranges *changes);
/* Frees the dead nodes. All nodes may get new indices. */
void list_tree_compact(struct list_tree *tree);

#endif
