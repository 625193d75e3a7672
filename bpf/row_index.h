/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_ROW_INDEX_H
#define DFW_BPF_ROW_INDEX_H

/* Finds the row of a class in a rule set: among its exceptions, or else by the class's part.
 * <dfw/ruleset.h> has the layout. In these functions, `key` is scratch space on the stack. */

#include "bpf/maps.h"

#define NO_ROW 0xffffffffU /* beyond the end of every row_refs */

/* Returns the index in `refs` of the class's reference if it is an exception, or else NO_ROW. */
static __always_inline __u32 exception_index(void *refs, const struct dfw_ruleset *header,
					     enum dfw_dimension dimension, __u32 class, __u32 *key)
{
	for (__u32 probe = 0; probe < DFW_BUCKET_PROBES; probe++) {
		const struct dfw_row_bucket *bucket;

		*key = dfw_bucket_index(header, dimension, class, probe);
		bucket = bpf_map_lookup_elem(refs, key);
		if (!bucket)
			break;
		for (__u32 slot = 0; slot < DFW_BUCKET_SLOTS; slot++)
			if (bucket->keys[slot] == class + 1)
				return *key + 1 + slot;
		if (!bucket->keys[DFW_BUCKET_SLOTS - 1])
			break;
	}
	return NO_ROW;
}

/* Returns the class's part in the dimension's partition, or NO_ROW. */
static __always_inline __u32 part_of_class(const struct dfw_ruleset *header,
					   enum dfw_dimension dimension, __u32 class, __u32 *key)
{
	const __u32 partition = header->partition[dimension];
	const struct dfw_part_block *block;
	void *blocks;

	if (partition == DFW_PART_IS_CLASS)
		return class;
	if (partition == DFW_ONE_PART)
		return 0;
	*key = header->tables;
	blocks = bpf_map_lookup_elem(&class_parts, key);
	if (!blocks)
		return NO_ROW;
	*key = (partition + class) / DFW_PART_BLOCK;
	block = bpf_map_lookup_elem(blocks, key);
	return block ? block->parts[class % DFW_PART_BLOCK] : NO_ROW;
}

/* Returns the index in `refs` of the class's reference, or NO_ROW if no rule accepts the class. */
static __always_inline __u32 row_index(void *refs, const struct dfw_ruleset *header,
				       enum dfw_dimension dimension, __u32 class, __u32 *key)
{
	__u32 found;

	if (class == 0 && header->only_listed >> dimension & 1)
		return header->base[dimension];
	if (header->nr_buckets[dimension]) {
		/* This is no class, but the result of a failed lookup. Its key would be that of a
		 * free slot. */
		if (class + 1 == 0)
			return NO_ROW;
		found = exception_index(refs, header, dimension, class, key);
		if (found != NO_ROW)
			return found;
	}
	found = part_of_class(header, dimension, class, key);
	if (found >= header->nr_parts[dimension])
		return NO_ROW;
	return header->base[dimension] + found;
}

#endif
