/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_V4_TREE_H
#define POLICY_V4_TREE_H

/* The tree in which the datapath looks up IPv4 prefixes: addr_prefix4 of <dfw/ruleset.h>. It is
 * built from an address space, and changed entry by entry. */

#include "address_space.h"
#include "policy/policy.h"

struct v4_tree {
	struct dfw_v4_node *nodes; /* malloc'd */
	size_t nr;
	size_t capacity;
	bool closed; /* `capacity` cannot grow any more */
};

/* Functions return 0, -ENOMEM, or -ENOSPC where a closed tree has no space. */

int v4_tree_build(struct v4_tree *tree, const struct address_space *space);
/* Fixes the capacity, with `spare` zeroed nodes to spare. */
int v4_tree_close(struct v4_tree *tree, size_t spare);

/* Updates the tree after the class of a prefix (`bits` of 128) and of its inner prefixes has
 * changed. *changes receives the entries to write. */
int v4_tree_change(struct v4_tree *tree, const struct address_space *space,
		   const struct dfw_addr *address, uint32_t bits, struct v4_changes *changes);

#endif
