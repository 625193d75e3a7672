/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_VALUE_CLASSES_H
#define POLICY_VALUE_CLASSES_H

/*
 * Derives classes from sets of l4_classes values. A set is a list of ranges; the class changes
 * where a range begins or ends. The sets of each class are not listed, since long overlapping
 * ranges would make that quadratic. A caller that needs them walks the steps in order and keeps
 * count.
 */

#include "policy/language/model.h"
#include "policy/policy.h"

struct value_sets {
	struct range_list *items; /* sorted, neither overlapping nor touching */
	size_t nr;
	size_t capacity;
	struct hash_table by_ranges; /* maps a list of ranges to its set's number */
};

struct value_event {
	uint32_t value;
	uint32_t set; /* a range of this set begins or ends here */
};

/* All values from this step's up to the next step's have the same class. */
struct value_step {
	uint32_t value;
	uint32_t class;
	bool first;	    /* the first step with this class */
	size_t first_event; /* the events at this value */
	size_t nr_events;
};

struct value_classes {
	uint32_t nr;
	struct value_event *events;
	struct value_step *steps;
	size_t nr_steps;
	uint32_t *nr_in_set; /* by set: how many classes it has */
};

/* Builds *classes in the arena and writes the classes into `l4`, which must be zero for the values
 * of these sets. */
void value_classes_build(struct arena *arena, const struct value_sets *sets,
			 struct dfw_l4_block *l4, struct value_classes *classes);

/* Extends `hash` with the mapping from values to classes. */
uint64_t value_classes_hash(const struct value_classes *classes, uint64_t hash);

#endif
