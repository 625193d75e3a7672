/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_V4_TREE_H
#define POLICY_V4_TREE_H

/* The tree in which the datapath looks up IPv4 prefixes: addr_prefix4 of <dfw/ruleset.h>. It is
 * built from an address space, and changed entry by entry.
 *
 * The address space is the compiler's own trie of all prefixes. A lookup gives a class: a number
 * for all addresses that the rules treat alike. */

#include "policy/compile/address_space.h"
#include "policy/policy.h"

struct v4_tree {
	struct dfw_v4_node *nodes; /* malloc'd */
	size_t nr;
	size_t capacity;
	bool closed; /* `capacity` cannot grow any more */
};

/* Both functions may call out_of_memory(). Their temporary memory comes from `scratch`. */

/* Builds the tree and fixes its capacity, with zeroed nodes to spare. */
void v4_tree_build(struct v4_tree *tree, const struct address_space *space, struct arena *scratch);

/* Updates the tree after the class of a prefix (`bits` of 128) and of its inner prefixes has
 * changed. *changes receives the entries to write. Returns 0 or -ENOSPC. */
int v4_tree_change(struct v4_tree *tree, const struct address_space *space,
		   const struct dfw_addr *address, uint32_t bits, struct v4_changes *changes,
		   struct arena *scratch);

#endif
