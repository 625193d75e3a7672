// SPDX-License-Identifier: GPL-2.0
/* Writes a rule set's references to its rows: one for each class, or one for each part of a
 * partition with a hash table of the exceptions. */
#include <errno.h>
#include <stdlib.h>

#include "policy/compile/row_layout.h"

/* Whether the class has this row by its part. */
static bool is_usual_row(const struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
			 const struct class_row *entry)
{
	const struct dfw_row_ref *usual = ruleset_part_row(ruleset, dimension, entry->class);

	return usual && memcmp(usual, &entry->row, sizeof(*usual)) == 0;
}

/* Makes the dimension, which is the last so far, take `nr` references, and returns them. */
static struct dfw_row_ref *resize_dimension(struct compiler *compiler,
					    struct compiled_ruleset *ruleset,
					    enum dfw_dimension dimension, size_t nr)
{
	const size_t end = ruleset->header.base[dimension] + nr;

	if (end >= DFW_DIM_NOTHING)
		out_of_memory();
	meter_add(&compiler->meter, QUOTA_TABLE_BYTES,
		  (end - ruleset->nr_refs) * sizeof(*ruleset->refs));
	ruleset->refs = must_have(realloc(ruleset->refs, end * sizeof(*ruleset->refs)));
	ruleset->nr_refs = end;
	return &ruleset->refs[ruleset->header.base[dimension]];
}

/* Returns false if the class's buckets are full. */
static bool add_exception(struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
			  const struct class_row *entry, struct exception_place *place)
{
	if (!ruleset_find_exception(ruleset, dimension, entry->class, place))
		return false;
	ruleset->refs[place->bucket + 1 + place->slot] = entry->row;
	ruleset_set_key(ruleset, place->bucket, place->slot, entry->class + 1);
	return true;
}

/* Returns false if the exceptions do not fit into so many buckets. */
static bool fill_buckets(struct compiler *compiler, struct compiled_ruleset *ruleset,
			 enum dfw_dimension dimension, const struct row_listing *rows,
			 uint32_t nr_buckets)
{
	const size_t nr_refs = (size_t)nr_buckets * DFW_BUCKET_REFS;
	struct dfw_row_ref *refs =
		resize_dimension(compiler, ruleset, dimension, rows->nr_parts + nr_refs);
	struct exception_place place;

	meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, rows->exceptions.nr);
	memset(&refs[rows->nr_parts], 0, nr_refs * sizeof(*refs));
	ruleset->header.nr_buckets[dimension] = nr_buckets;
	list_for_each (entry, &rows->exceptions)
		if (!add_exception(ruleset, dimension, entry, &place))
			return false;
	return true;
}

static void add_by_part(struct compiler *compiler, struct compiled_ruleset *ruleset,
			enum dfw_dimension dimension, struct row_listing *rows)
{
	struct dfw_ruleset *header = &ruleset->header;
	size_t nr = 0;

	header->partition[dimension] = DFW_ONE_PART;
	if (rows->partition)
		header->partition[dimension] =
			(uint32_t)(rows->partition->part_of - compiler->out->class_parts);
	ruleset->partitions[dimension] = rows->partition;
	header->nr_parts[dimension] = rows->nr_parts;
	memcpy(resize_dimension(compiler, ruleset, dimension, rows->nr_parts), rows->part_rows,
	       rows->nr_parts * sizeof(*rows->part_rows));
	list_for_each (entry, &rows->exceptions)
		if (!is_usual_row(ruleset, dimension, entry))
			rows->exceptions.items[nr++] = *entry;
	rows->exceptions.nr = nr;
}

static void add_by_class(struct compiler *compiler, struct compiled_ruleset *ruleset,
			 enum dfw_dimension dimension, const struct row_listing *rows)
{
	const uint32_t nr = compiler->capacity_classes[dimension];
	struct dfw_row_ref *refs = resize_dimension(compiler, ruleset, dimension, nr);

	ruleset->header.partition[dimension] = DFW_PART_IS_CLASS;
	ruleset->header.nr_parts[dimension] = nr;
	/* Future classes start with the row of those that are in none of the list's sets. */
	for (uint32_t i = 0; i < nr; i++)
		refs[i] = rows->part_rows[0];
	list_for_each (entry, &rows->exceptions)
		refs[entry->class] = entry->row;
}

void row_layout_add(struct compiler *compiler, struct compiled_ruleset *ruleset,
		    enum dfw_dimension dimension, const struct row_plan *plan,
		    struct row_listing *rows)
{
	uint32_t nr_buckets;

	ruleset->header.base[dimension] = (uint32_t)ruleset->nr_refs;
	if (plan->by_class) {
		add_by_class(compiler, ruleset, dimension, rows);
		return;
	}
	add_by_part(compiler, ruleset, dimension, rows);
	/* Without sets, no class will ever have another row. */
	if (!plan->partition && plan->small.nr == 0)
		return;
	nr_buckets = partitions_nr_buckets(compiler, rows->exceptions.nr);
	while (!fill_buckets(compiler, ruleset, dimension, rows, nr_buckets))
		nr_buckets += nr_buckets / 4 + 1;
}

int row_layout_set(struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
		   const struct class_row *entry, uint32_t chunk, struct row_changes *changes)
{
	struct row_change change = {.ruleset = changes->ruleset,
				    .chunk = chunk,
				    .nr_chunks = (uint32_t)ruleset->nr_chunks - chunk};
	struct exception_place place;

	if (is_usual_row(ruleset, dimension, entry))
		return 0;
	if (ruleset->header.partition[dimension] == DFW_PART_IS_CLASS) {
		change.ref = ruleset->header.base[dimension] + entry->class;
		ruleset->refs[change.ref] = entry->row;
	} else if (add_exception(ruleset, dimension, entry, &place)) {
		change.slot = 1 + place.slot;
		change.ref = place.bucket + change.slot;
	} else {
		return -ENOSPC;
	}
	*list_push(NULL, changes) = change;
	return 0;
}
