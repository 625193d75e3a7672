/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_ADDRESS_SPACE_H
#define POLICY_ADDRESS_SPACE_H

/* Assigns classes to addresses. A set is a numbered collection of prefixes that rules refer to,
 * such as a group. There is one class for each combination of sets that some address is in. IPv6,
 * IPv4 and host names have a binary trie each, so ::/0 does not include the v4-mapped addresses.
 * The class of a prefix combines its own sets with the sets of all enclosing prefixes.
 *
 * An element is a table entry that the datapath looks up: a single address, an IPv6 prefix, or an
 * IPv4 prefix (through v4_tree.h).
 *
 * Every prefix that a set names has an element, even if the enclosing prefix has the same class. So
 * an outer prefix can leave a set without new elements for its inner prefixes. Classes are numbered
 * as they appear and never renumbered, so an element stays valid while others come and go.
 *
 * A layer holds the tries of one routing domain (an address space of <dfw/space.h>), and has its
 * id. The layer DFW_SPACE_ALL has the memberships that hold in every domain. A prefix in another
 * layer gets a copy of those that overlap it, so a lookup that ends there is complete. */

#include <stddef.h>
#include <stdint.h>

#include <dfw/name.h>
#include <dfw/types.h>

#include "common/base/arena.h"
#include "policy/compile/combination.h"
#include "policy/compile/meter.h"
#include "policy/policy.h"
#include "common/base/hash_table.h"

/* A class stores only how its sets differ from those of its parent, the class of the prefix within
 * which it first appeared. Full lists would grow with the square of the overlapping ranges. */
struct address_class {
	uint32_t id;			    /* the class number; always higher than the parent's */
	const struct address_class *parent; /* NULL for class 0 */
	struct combination combination;	    /* a hash of all its sets that are not derived */
	/* how many of the first entries of `sets` are ordinary sets; derived sets follow them */
	uint32_t nr_direct;
	uint32_t nr_gained;
	/* how many sets the parent is in and this class is not; all of them are derived sets */
	uint32_t nr_lost;
	uint32_t *sets; /* the sets gained relative to the parent, then the lost ones */
};

struct set_list {
	LIST_OF(uint32_t);
};

/* A derived set is a formula over other sets, as for a group with exceptions. It holds the
 * addresses that are in a set of `in` (all addresses if `any` is set), and in none of `out`. The
 * formula uses only sets with lower numbers. */
struct derived_set {
	uint32_t set;
	bool any;
	struct set_list in;
	struct set_list out;
};

struct derived_sets {
	LIST_OF(struct derived_set); /* sorted by set number */
};

struct address_node;

/* tries per layer: IPv6, IPv4, host names, and the keys of address_space_pair() */
#define ADDRESS_FAMILIES 4

struct address_layer {
	uint64_t id;
	struct address_node *families[ADDRESS_FAMILIES];
};

struct address_space {
	struct arena arena;  /* holds the classes */
	struct meter *meter; /* may be NULL */
	struct combination_key key;
	struct hash_table by_combination;
	/* a cache: (class of the enclosing prefix, a prefix's own sets) -> the prefix's class */
	struct hash_table by_step;
	LIST_OF(struct address_class *) classes;
	size_t max_classes;
	LIST_OF(struct address_layer *) layers; /* the first is DFW_SPACE_ALL */
	struct hash_table layer_by_id;
	size_t nr_exact;    /* table entries for single addresses */
	size_t nr_prefixes; /* table entries for shorter prefixes */
	size_t max_exact;
	size_t max_prefixes;
	/* Addresses that have left their last set. Their elements stay until address_space_purge().
	 * An address in this list may have joined a set again. */
	LIST_OF(struct space_address) tombstones;
	struct derived_sets derived;
	/* Scratch arrays, each with an element for every set. */
	size_t capacity_sets;
	bool *holds; /* marks the sets of the class being computed; all false between uses */
	uint32_t *expanded, *gained, *lost, *step;
};

/* Sets that a prefix joins and leaves, at once. */
struct set_changes {
	const uint32_t *join;
	size_t nr_join;
	const uint32_t *leave;
	size_t nr_leave;
};

/* The functions below may call out_of_memory(). Those with a result return 0, or -ENOSPC when a
 * max_* limit is reached. After either the space can only be freed. */

/* Sets are numbered below `nr_sets`. The derived sets must last as long as the space. */
void address_space_init(struct address_space *space, size_t nr_sets,
			const struct derived_sets *derived);
/* Makes room for more sets, which are empty unless they are derived. `derived` begins with the
 * derived sets that the space has already. */
void address_space_add_sets(struct address_space *space, size_t nr_sets,
			    const struct derived_sets *derived);
void address_space_free(struct address_space *space);

/* Adds a prefix to a set, before address_space_classify(). Memberships are reference-counted. */
void address_space_add(struct address_space *space, uint64_t layer, const struct dfw_addr *address,
		       uint32_t bits, uint32_t set);
/* Gives every prefix its class. */
int address_space_classify(struct address_space *space);

/* Lets one prefix join and leave sets, after address_space_classify(). *changes receives the
 * changed elements, except those in the tree of IPv4 prefixes. Returns -ENOTSUP if memberships that
 * are copied from DFW_SPACE_ALL to other layers would have to change too. */
int address_space_change(struct address_space *space, uint64_t layer,
			 const struct dfw_addr *address, uint32_t bits,
			 const struct set_changes *sets, struct address_changes *changes);

/* Adds the table entry for addresses that have the policy's `class` and are in these further
 * sets at run time. Its key is a pair of classes, see <dfw/ruleset.h>. Call it after
 * address_space_classify(). `changes` may be NULL. */
int address_space_pair(struct address_space *space, uint64_t layer, const struct dfw_addr *key,
		       uint32_t class, const struct set_list *sets,
		       struct address_changes *changes);

/* Removes the elements of up to `max` addresses that are in no set. */
int address_space_purge(struct address_space *space, size_t max, struct address_changes *changes);

/* The class of the innermost prefix, of its family, that holds the address; 0: none. */
uint32_t address_space_class(const struct address_space *space, uint64_t layer,
			     const struct dfw_addr *address);

/* Returns all sets of a class, derived ones included, in no particular order. The list is valid
 * until the next call on this space. */
struct set_list address_space_sets(const struct address_space *space, uint32_t class);

/* Whether the address has an element of its own in the layer. */
bool address_space_exact(const struct address_space *space, uint64_t layer,
			 const struct dfw_addr *address, uint32_t *class);

typedef int address_space_visit(void *data, const struct dfw_addr *address, uint32_t bits,
				uint32_t class);

/* Calls `each` for every element until it returns an error: IPv6 first, each family sorted, outer
 * prefixes first. */
int address_space_each(const struct address_space *space, uint64_t layer, address_space_visit *each,
		       void *data);
/* Like address_space_each(), for the elements strictly inside the prefix. *class receives the class
 * of the prefix itself, or else of the innermost enclosing prefix. */
int address_space_within(const struct address_space *space, uint64_t layer,
			 const struct dfw_addr *address, uint32_t bits, address_space_visit *each,
			 void *data, uint32_t *class);

#endif
