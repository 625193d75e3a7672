/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_CLASS_INDEX_H
#define POLICY_CLASS_INDEX_H

/* Finds the few items of a long list that a rule set tells apart, at a cost that depends on its own
 * rules. An item is anything that has a class, such as an address or a sender. It may have several,
 * one in each slot, as an address has in the tables of two policies. */

#include "common/base/hash_table.h"
#include "common/encoding/record.h"
#include "policy/policy.h"

#define CLASS_INDEX_NONE UINT32_MAX

/* Items are numbered from 0 as they are added. None can be added after the first split. */
struct class_index {
	struct arena *arena; /* the caller sets this and `nr_slots` */
	size_t nr_slots;
	LIST_OF(uint64_t) traits; /* by item */
	struct u32_list classes;  /* by item and slot */
	LIST_OF(struct indexed_class) by_class;
	struct hash_table groupings; /* by the partitions of the rule sets */
};

/* A division of the items into groups. Rule sets that name the same large sets share one, which
 * lasts as long as the index. Groups are numbered in the order of their first items. */
struct class_grouping {
	struct u32_list first; /* by group */
	uint32_t *group_of;    /* by item */
	uint32_t *next;	       /* by item: the next of its group, or CLASS_INDEX_NONE */
};

/* An item has the same traits and rows as its group's representative, unless it is an exception. */
struct class_split {
	const struct class_grouping *grouping;
	uint32_t *representatives;  /* by group */
	struct u32_list exceptions; /* sorted */
};

/* Adds an item with a class for each slot. Items with different traits never share a group. */
void class_index_add(struct class_index *index, const uint32_t *classes, uint64_t traits);

/* Splits the items by their rows in one dimension. `rulesets` has a rule set for each slot, or NULL
 * if the slot does not count. The result is in `arena`. */
struct class_split class_index_split(struct arena *arena, struct class_index *index,
				     const struct compiled_ruleset *const *rulesets,
				     enum dfw_dimension dimension);

/* Returns the representatives and the exceptions in one sorted list. */
struct u32_list class_split_items(struct arena *arena, const struct class_split *split);
/* Returns the item itself if it is an exception, and else its representative. */
uint32_t class_split_find(const struct class_split *split, uint32_t item);

/* Returns the position of a number in a sorted list, or CLASS_INDEX_NONE. */
uint32_t numbers_find(const struct u32_list *sorted, uint32_t number);
/* Sorts the list, and removes what is repeated. */
void numbers_normalise(struct u32_list *list);

#endif
