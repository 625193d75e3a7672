/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_ROW_INDEX_H
#define POLICY_ROW_INDEX_H

/* Reads which row each class has in one dimension of a compiled rule set. Classes with equal
 * references match the same rules. */

#include <string.h>

#include "common/base/arena.h"
#include "policy/policy.h"

/* A division of all classes of addresses, or of one kind of values, into a few parts. Rule sets
 * that name the same large sets, such as `tag env=dev`, share one. It lasts as long as the tables,
 * so its address identifies it. */
struct class_partition {
	uint32_t nr_parts;
	uint32_t nr_classes;
	uint32_t *part_of; /* by class; it points into compiled.class_parts */
};

struct class_row {
	uint32_t class;
	struct dfw_row_ref row;
};

/* The rows of all classes, in a size that depends on the rule set's own rules. A class has the row
 * of its part, unless it is an exception. Several parts and exceptions may have the same row, and
 * every class of a part may be an exception. Spare classes, which no value has yet, may be among
 * them. */
struct row_listing {
	const struct class_partition *partition; /* NULL: all classes are in one part */
	const struct dfw_row_ref *part_rows;
	uint32_t nr_parts;
	LIST_OF(struct class_row) exceptions; /* sorted by class */
};

/* Whether this is the row of a dimension that no rule restricts. It has no chunks. */
static inline bool row_has_every_rule(const struct dfw_row_ref *row)
{
	return row->rest.chunk == UINT32_MAX;
}

/* Whether the rules tell no classes of the dimension apart. */
static inline bool ruleset_has_one_row(const struct compiled_ruleset *ruleset,
				       enum dfw_dimension dimension)
{
	return ruleset->header.nr_parts[dimension] <= 1 && !ruleset->header.nr_buckets[dimension];
}

/* Returns the bucket of exceptions at this index of ruleset->refs. */
static inline struct dfw_row_bucket ruleset_bucket(const struct compiled_ruleset *ruleset,
						   uint32_t index)
{
	struct dfw_row_bucket bucket;

	memcpy(&bucket, &ruleset->refs[index], sizeof(bucket));
	return bucket;
}

static inline void ruleset_set_key(struct compiled_ruleset *ruleset, uint32_t index, uint32_t slot,
				   uint32_t key)
{
	struct dfw_row_bucket bucket = ruleset_bucket(ruleset, index);

	bucket.keys[slot] = key;
	memcpy(&ruleset->refs[index], &bucket, sizeof(bucket));
}

/* The place of an exception in ruleset->refs. */
struct exception_place {
	uint32_t bucket;
	uint32_t slot;
	bool is_taken; /* the class is there already */
};

/* Finds the slot that the class has among the exceptions, or else the one that it would get.
 * Returns false if there is neither. */
bool ruleset_find_exception(const struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
			    uint32_t class, struct exception_place *place);

/* Returns the row of the class's part, or NULL if the rule set has none for that part. */
const struct dfw_row_ref *ruleset_part_row(const struct compiled_ruleset *ruleset,
					   enum dfw_dimension dimension, uint32_t class);

/* Returns the row of one class, in constant time. */
struct dfw_row_ref ruleset_row_ref(const struct compiled_ruleset *ruleset,
				   enum dfw_dimension dimension, uint32_t class);

/* Lists the rows of a dimension. The result is in the arena, and points into the tables. */
struct row_listing ruleset_list_rows(struct arena *arena, const struct compiled_ruleset *ruleset,
				     enum dfw_dimension dimension);

#endif
