// SPDX-License-Identifier: GPL-2.0
/* Groups items by the partitions of the compiled rule sets, and finds the exceptions of a rule set
 * among them by their classes. */
#include "policy/analyse/class_index.h"
#include "common/base/sorted.h"
#include "common/base/util.h"
#include "policy/compile/row_index.h"

/* Up to so many items, each is a group of its own. That is cheaper than listing the rows. */
#define FEW_ITEMS 4

struct indexed_class {
	uint64_t key; /* from class_key() */
	uint32_t item;
};

static uint64_t class_key(size_t slot, uint32_t class)
{
	return (uint64_t)slot << 32 | class;
}

static uint32_t class_of_item(const struct class_index *index, uint32_t item, size_t slot)
{
	return index->classes.items[item * index->nr_slots + slot];
}

uint32_t numbers_find(const struct u32_list *sorted, uint32_t number)
{
	const size_t at = LOWER_BOUND(i, 0, sorted->nr, sorted->items[i] < number);

	if (at < sorted->nr && sorted->items[at] == number)
		return (uint32_t)at;
	return CLASS_INDEX_NONE;
}

static int compare_numbers(const void *a, const void *b)
{
	return COMPARE(*(const uint32_t *)a, *(const uint32_t *)b);
}

void numbers_normalise(struct u32_list *list)
{
	size_t nr_kept = 0;

	if (list->nr > 1)
		qsort(list->items, list->nr, sizeof(*list->items), compare_numbers);
	list_for_each (number, list)
		if (!nr_kept || list->items[nr_kept - 1] != *number)
			list->items[nr_kept++] = *number;
	list->nr = nr_kept;
}

void class_index_add(struct class_index *index, const uint32_t *classes, uint64_t traits)
{
	*list_push(index->arena, &index->traits) = traits;
	for (size_t slot = 0; slot < index->nr_slots; slot++)
		*list_push(index->arena, &index->classes) = classes[slot];
}

/* ---- Groups ---------------------------------------------------------------------------------- */

static uint32_t part_of_class(const struct class_partition *partition, uint32_t class)
{
	return partition ? partition->part_of[class] : 0;
}

static struct class_grouping *make_grouping(struct arena *scratch, const struct class_index *index,
					    const struct class_partition *const *partitions)
{
	struct class_grouping *grouping = arena_new(index->arena, struct class_grouping, 1);
	const size_t key_bytes = (index->nr_slots + 1) * sizeof(uint64_t), nr = index->traits.nr;
	uint64_t *key = arena_alloc(scratch, key_bytes);
	uint32_t *last = arena_new(scratch, uint32_t, nr);
	struct hash_table known = {};

	grouping->group_of = arena_new(index->arena, uint32_t, nr);
	grouping->next = arena_new(index->arena, uint32_t, nr);
	for (uint32_t item = 0; item < nr; item++) {
		uint32_t group;

		key[0] = nr <= FEW_ITEMS ? item : index->traits.items[item];
		for (size_t slot = 0; slot < index->nr_slots; slot++)
			key[1 + slot] =
				part_of_class(partitions[slot], class_of_item(index, item, slot));
		if (hash_table_number(scratch, &known, key, key_bytes, &group))
			*list_push(index->arena, &grouping->first) = item;
		else
			grouping->next[last[group]] = item;
		grouping->group_of[item] = group;
		grouping->next[item] = CLASS_INDEX_NONE;
		last[group] = item;
	}
	return grouping;
}

static const struct class_grouping *find_grouping(struct arena *scratch, struct class_index *index,
						  const struct class_partition *const *partitions)
{
	const size_t bytes = index->nr_slots * sizeof(*partitions);
	const struct class_grouping *known = hash_table_find(&index->groupings, partitions, bytes);

	if (known)
		return known;
	return hash_table_add(index->arena, &index->groupings,
			      arena_copy(index->arena, partitions, bytes), bytes,
			      make_grouping(scratch, index, partitions));
}

/* ---- Exceptions ------------------------------------------------------------------------------ */

static int compare_indexed(const void *a, const void *b)
{
	const struct indexed_class *left = a, *right = b;

	return COMPARE(left->key, right->key);
}

static void sort_by_class(struct class_index *index)
{
	const size_t nr = index->classes.nr;

	list_set_storage(&index->by_class, arena_new(index->arena, struct indexed_class, nr), nr);
	for (uint32_t item = 0; item < index->traits.nr; item++)
		for (size_t slot = 0; slot < index->nr_slots; slot++)
			index->by_class.items[index->by_class.nr++] = (struct indexed_class){
				class_key(slot, class_of_item(index, item, slot)), item};
	list_sort(&index->by_class, compare_indexed);
}

static void add_listed_items(struct arena *arena, const struct class_index *index, size_t slot,
			     const struct row_listing *listing, struct u32_list *items)
{
	const struct indexed_class *sorted = index->by_class.items;
	const size_t nr = index->by_class.nr;
	size_t at = 0;

	list_for_each (exception, &listing->exceptions) {
		const uint64_t key = class_key(slot, exception->class);

		at = LOWER_BOUND(i, at, nr, sorted[i].key < key);
		for (; at < nr && sorted[at].key == key; at++)
			*list_push(arena, items) = sorted[at].item;
	}
}

/* Returns the group's first item that is not listed. If all are, any will do. */
static uint32_t choose_representative(const struct class_grouping *grouping, uint32_t first,
				      const struct u32_list *listed)
{
	for (uint32_t item = first; item != CLASS_INDEX_NONE; item = grouping->next[item])
		if (numbers_find(listed, item) == CLASS_INDEX_NONE)
			return item;
	return first;
}

static bool have_same_rows(const struct class_index *index,
			   const struct compiled_ruleset *const *rulesets,
			   enum dfw_dimension dimension, uint32_t one, uint32_t other)
{
	for (size_t slot = 0; slot < index->nr_slots; slot++) {
		struct dfw_row_ref rows[2];

		if (!rulesets[slot])
			continue;
		rows[0] =
			ruleset_row_ref(rulesets[slot], dimension, class_of_item(index, one, slot));
		rows[1] = ruleset_row_ref(rulesets[slot], dimension,
					  class_of_item(index, other, slot));
		if (memcmp(&rows[0], &rows[1], sizeof(rows[0])) != 0)
			return false;
	}
	return true;
}

struct class_split class_index_split(struct arena *arena, struct class_index *index,
				     const struct compiled_ruleset *const *rulesets,
				     enum dfw_dimension dimension)
{
	const struct class_partition **partitions =
		arena_new(arena, const struct class_partition *, index->nr_slots);
	struct class_split split = {};
	struct u32_list listed = {};

	for (size_t slot = 0; slot < index->nr_slots && index->traits.nr > FEW_ITEMS; slot++) {
		struct row_listing listing;

		if (!rulesets[slot])
			continue;
		if (!index->by_class.nr)
			sort_by_class(index);
		listing = ruleset_list_rows(arena, rulesets[slot], dimension);
		partitions[slot] = listing.partition;
		add_listed_items(arena, index, slot, &listing, &listed);
	}
	numbers_normalise(&listed);
	split.grouping = find_grouping(arena, index, partitions);
	split.representatives = arena_new(arena, uint32_t, split.grouping->first.nr);
	for (size_t group = 0; group < split.grouping->first.nr; group++)
		split.representatives[group] = choose_representative(
			split.grouping, split.grouping->first.items[group], &listed);
	split.exceptions.items = listed.items;
	list_for_each (item, &listed) {
		const uint32_t usual = split.representatives[split.grouping->group_of[*item]];

		if (!have_same_rows(index, rulesets, dimension, *item, usual))
			split.exceptions.items[split.exceptions.nr++] = *item;
	}
	return split;
}

struct u32_list class_split_items(struct arena *arena, const struct class_split *split)
{
	const size_t nr_groups = split->grouping->first.nr;
	struct u32_list items = {
		.items = arena_new(arena, uint32_t, nr_groups + split->exceptions.nr)};

	for (size_t group = 0; group < nr_groups; group++)
		items.items[items.nr++] = split->representatives[group];
	list_for_each (item, &split->exceptions)
		items.items[items.nr++] = *item;
	items.capacity = items.nr;
	numbers_normalise(&items);
	return items;
}

uint32_t class_split_find(const struct class_split *split, uint32_t item)
{
	if (numbers_find(&split->exceptions, item) != CLASS_INDEX_NONE)
		return item;
	return split->representatives[split->grouping->group_of[item]];
}
