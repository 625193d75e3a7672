/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_ROW_LAYOUT_H
#define POLICY_ROW_LAYOUT_H

/* Writes a rule set's references to its rows, in the layout of <dfw/ruleset.h>. row_index.h reads
 * them. The functions may call out_of_memory(). */

#include "policy/compile/partitions.h"

/* Appends the references of a dimension, in the form that `plan` has chosen. `rows` may list
 * needless exceptions, in any order, and is changed. */
void row_layout_add(struct compiler *compiler, struct compiled_ruleset *ruleset,
		    enum dfw_dimension dimension, const struct row_plan *plan,
		    struct row_listing *rows);

/* Gives a new class this row, unless it has it by its part. `chunk` is the rule set's number of
 * chunks before the row was stored. Returns 0, or -ENOSPC if the class's buckets are full. */
int row_layout_set(struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
		   const struct class_row *entry, uint32_t chunk, struct row_changes *changes);

#endif
