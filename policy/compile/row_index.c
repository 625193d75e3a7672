// SPDX-License-Identifier: GPL-2.0
/* Finds the rows of classes in a compiled rule set, as bpf/row_index.h does in the kernel. */
#include "policy/compile/row_index.h"
#include "common/base/util.h"

static const struct dfw_row_ref every_rule = {.rest = {UINT32_MAX, UINT32_MAX}}, no_rule;

bool ruleset_find_exception(const struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
			    uint32_t class, struct exception_place *place)
{
	if (!ruleset->header.nr_buckets[dimension])
		return false;
	for (uint32_t probe = 0; probe < DFW_BUCKET_PROBES; probe++) {
		const uint32_t index = dfw_bucket_index(&ruleset->header, dimension, class, probe);
		const struct dfw_row_bucket bucket = ruleset_bucket(ruleset, index);

		for (uint32_t slot = 0; slot < DFW_BUCKET_SLOTS; slot++) {
			const uint32_t key = bucket.keys[slot];

			if (key && key != class + 1)
				continue;
			*place = (struct exception_place){index, slot, .is_taken = key != 0};
			return true;
		}
	}
	return false;
}

const struct dfw_row_ref *ruleset_part_row(const struct compiled_ruleset *ruleset,
					   enum dfw_dimension dimension, uint32_t class)
{
	const struct class_partition *partition = ruleset->partitions[dimension];
	const struct dfw_ruleset *header = &ruleset->header;
	uint32_t part = class;

	if (header->partition[dimension] == DFW_ONE_PART)
		part = 0;
	else if (partition && class < partition->nr_classes)
		part = partition->part_of[class];
	if (part >= header->nr_parts[dimension])
		return NULL;
	return &ruleset->refs[header->base[dimension] + part];
}

struct dfw_row_ref ruleset_row_ref(const struct compiled_ruleset *ruleset,
				   enum dfw_dimension dimension, uint32_t class)
{
	const struct dfw_row_ref *row;
	struct exception_place place;

	if (ruleset->header.base[dimension] == DFW_DIM_UNUSED)
		return every_rule;
	if (ruleset_find_exception(ruleset, dimension, class, &place) && place.is_taken)
		return ruleset->refs[place.bucket + 1 + place.slot];
	row = ruleset_part_row(ruleset, dimension, class);
	if (!row)
		return no_rule;
	return *row;
}

static int by_class(const void *a, const void *b)
{
	return COMPARE(((const struct class_row *)a)->class, ((const struct class_row *)b)->class);
}

static void list_exceptions(struct arena *arena, const struct compiled_ruleset *ruleset,
			    enum dfw_dimension dimension, struct row_listing *listing)
{
	const struct dfw_ruleset *header = &ruleset->header;
	uint32_t index = header->base[dimension] + header->nr_parts[dimension];

	for (uint32_t i = 0; i < header->nr_buckets[dimension]; i++, index += DFW_BUCKET_REFS) {
		const struct dfw_row_bucket bucket = ruleset_bucket(ruleset, index);

		for (uint32_t slot = 0; slot < DFW_BUCKET_SLOTS && bucket.keys[slot]; slot++)
			*list_push(arena, &listing->exceptions) = (struct class_row){
				bucket.keys[slot] - 1, ruleset->refs[index + 1 + slot]};
	}
	if (listing->exceptions.nr)
		qsort(listing->exceptions.items, listing->exceptions.nr, sizeof(struct class_row),
		      by_class);
}

struct row_listing ruleset_list_rows(struct arena *arena, const struct compiled_ruleset *ruleset,
				     enum dfw_dimension dimension)
{
	const struct dfw_ruleset *header = &ruleset->header;
	struct row_listing listing = {.nr_parts = 1};

	if (header->base[dimension] == DFW_DIM_UNUSED)
		return (struct row_listing){.part_rows = &every_rule, .nr_parts = 1};
	if (header->base[dimension] == DFW_DIM_NOTHING)
		return (struct row_listing){.part_rows = &no_rule, .nr_parts = 1};
	listing.part_rows = &ruleset->refs[header->base[dimension]];
	if (header->partition[dimension] != DFW_PART_IS_CLASS) {
		listing.partition = ruleset->partitions[dimension];
		listing.nr_parts = header->nr_parts[dimension];
		list_exceptions(arena, ruleset, dimension, &listing);
		return listing;
	}
	/* Class 0, which is in no set, stands for all that have its row. */
	for (uint32_t class = 1; class < header->nr_parts[dimension]; class ++) {
		const struct dfw_row_ref *row = &listing.part_rows[class];

		if (memcmp(row, listing.part_rows, sizeof(*row)) != 0)
			*list_push(arena, &listing.exceptions) = (struct class_row){class, *row};
	}
	return listing;
}
