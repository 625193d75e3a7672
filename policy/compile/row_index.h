/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_ROW_INDEX_H
#define POLICY_ROW_INDEX_H

/* Reads which row each class has in one dimension of a compiled rule set. Classes with equal
 * references match the same rules. */

#include "common/base/arena.h"
#include "policy/policy.h"

/* A division of all classes of addresses, or of one kind of values, into a few parts. Rule sets
 * that name the same large sets, such as `tag env=dev`, share one. It lasts as long as the tables,
 * so its address identifies it. */
struct class_partition {
	uint32_t nr_parts;
	uint32_t nr_classes;
	uint32_t *part_of; /* by class */
};

struct class_row {
	uint32_t class;
	struct dfw_row_ref row;
};

/* The rows of all classes, in a size that depends on the rule set's own rules. A class has the row
 * of its part, unless it is an exception. Several parts and exceptions may have the same row, and
 * every class of a part may be an exception. */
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

/* Returns the row of one class, in constant time. */
struct dfw_row_ref ruleset_row_ref(const struct compiled_ruleset *ruleset,
				   enum dfw_dimension dimension, uint32_t class);

/* Lists the rows of a dimension. The result is in the arena, and points into the tables. */
struct row_listing ruleset_list_rows(struct arena *arena, const struct compiled_ruleset *ruleset,
				     enum dfw_dimension dimension);

#endif
