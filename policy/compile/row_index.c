// SPDX-License-Identifier: GPL-2.0
/* Finds the rows of classes in a compiled rule set, as bpf/classify.h does in the kernel. */
#include <string.h>

#include "policy/compile/row_index.h"

static const struct dfw_row_ref every_rule = {.rest = {UINT32_MAX, UINT32_MAX}};

struct dfw_row_ref ruleset_row_ref(const struct compiled_ruleset *ruleset,
				   enum dfw_dimension dimension, uint32_t class)
{
	uint32_t base = ruleset->header.base[dimension];
	const uint32_t row = dfw_row_of_class(&ruleset->header, dimension, class);
	const struct dfw_row_ref none = {0};

	if (base == DFW_DIM_UNUSED)
		return every_rule;
	if (base == DFW_DIM_NOTHING || row >= ruleset->header.nr_classes[dimension])
		return none;
	return ruleset->refs[base + row];
}

struct row_listing ruleset_list_rows(struct arena *arena, const struct compiled_ruleset *ruleset,
				     enum dfw_dimension dimension)
{
	const struct dfw_row_ref usual = ruleset_row_ref(ruleset, dimension, UINT32_MAX);
	struct row_listing listing = {.part_rows = arena_copy(arena, &usual, sizeof(usual)),
				      .nr_parts = 1};

	for (uint32_t class = 0; class < ruleset->header.nr_classes[dimension]; class ++) {
		const struct dfw_row_ref row = ruleset_row_ref(ruleset, dimension, class);

		if (memcmp(&row, &usual, sizeof(row)) != 0)
			*list_push(arena, &listing.exceptions) = (struct class_row){class, row};
	}
	return listing;
}
