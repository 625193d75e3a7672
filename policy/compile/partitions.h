/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_PARTITIONS_H
#define POLICY_PARTITIONS_H

/* Decides how each rule set refers to its rows, see <dfw/ruleset.h>.
 *
 * A partition belongs to a few large sets: two classes are in the same part if they are in the same
 * ones of these. A rule set that uses all of these sets needs a row for each part, and exceptions
 * only for the classes of its other sets. The functions may call out_of_memory(). */

#include "policy/compile/compile.h"
#include "policy/compile/row_index.h"

#define PARTITION_SETS 64

struct partition {
	enum dfw_dimension dimension; /* DFW_DIM_REMOTE stands for all dimensions of addresses */
	struct set_list sets;	      /* in ascending order */
	LIST_OF(uint64_t) masks;      /* by part: bit i is set if it is in sets.items[i] */
	struct hash_table part_by_mask;
	struct class_partition *shown; /* in compiled.partitions */
};

/* How one dimension of a rule set refers to its rows. */
struct row_plan {
	bool by_class;			   /* it has a reference for each class, and no partition */
	const struct partition *partition; /* may be NULL */
	struct set_list small;		   /* its sets that the partition lacks, in the arena */
	uint64_t nr_refs;		   /* about how many references it takes */
};

/* Makes the partitions that pay for the lists' sets. */
void partitions_build(struct compiler *compiler);
/* Chooses the form for a dimension that uses these sets, which are in ascending order. */
struct row_plan partitions_plan(struct arena *arena, const struct compiler *compiler,
				enum dfw_dimension dimension, const struct set_list *sets);
/* Returns how many buckets a dimension first tries for so many exceptions. */
uint32_t partitions_nr_buckets(const struct compiler *compiler, size_t nr_exceptions);
/* Returns about how many bytes the references of the lists from `first` on will take. */
uint64_t partitions_class_bytes(struct compiler *compiler, size_t first);

/* Gives a new address class, which is in these sets, its part in each partition. */
void partitions_add_class(struct compiler *compiler, uint32_t class, const struct set_list *sets,
			  struct entry_changes *changes);
/* Gives a new class of values the parts of the class `origin`. */
void partitions_copy_class(struct compiler *compiler, enum dfw_dimension dimension, uint32_t class,
			   uint32_t origin, struct entry_changes *changes);

/* Returns the position of the set in an ascending list, or sets->nr if it is not there. */
size_t set_position(const struct set_list *sets, uint32_t set);

#endif
