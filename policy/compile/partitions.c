// SPDX-License-Identifier: GPL-2.0
/* Partitions the classes by the large sets that rule sets have in common, and chooses for each
 * dimension of a rule set the smaller form of its references. No choice affects a verdict. */
#include <stdlib.h>

#include "policy/compile/partitions.h"
#include "common/base/sorted.h"
#include "common/base/util.h"

/* A dimension with at most so many classes has a reference for each. They fill one page. */
#define FEW_CLASSES 256
/* The classes of a set with at most so many are always exceptions. */
#define SMALL_SET 16
/* An exception takes as much memory as so many classes do in a partition. */
#define EXCEPTION_COST 12
#define SPARE_BUCKETS  4

size_t set_position(const struct set_list *sets, uint32_t set)
{
	const size_t position = LOWER_BOUND(i, 0, sets->nr, sets->items[i] < set);

	if (position < sets->nr && sets->items[position] == set)
		return position;
	return sets->nr;
}

/* The three dimensions of addresses have the same classes. */
static enum dfw_dimension kind_of_classes(enum dfw_dimension dimension)
{
	if (dimension < DFW_DIM_L4)
		return DFW_DIM_REMOTE;
	return dimension;
}

static bool is_blocked_set(const struct compiler *compiler, enum dfw_dimension dimension,
			   uint32_t set)
{
	const struct operand *operand;

	if (dimension >= DFW_DIM_L4 || compiler->policy->options.fixed)
		return false;
	operand = compiler->address_sets.items[set].operand;
	return operand && operand->kind == OPERAND_GROUP && operand->group->built_in &&
	       streq(operand->group->name, POLICY_BLOCKED);
}

/* Returns the set's number of classes. That of the blocked addresses counts as the largest: every
 * rule set uses it, and an address of any class may join it. */
static uint32_t size_of_set(const struct compiler *compiler, enum dfw_dimension dimension,
			    uint32_t set)
{
	const struct class_counts *counts = &compiler->classes.counts[dimension];

	if (is_blocked_set(compiler, dimension, set))
		return counts->capacity;
	return counts->nr_in_set[set];
}

/* ---- The form of a dimension ----------------------------------------------------------------- */

uint32_t partitions_nr_buckets(const struct compiler *compiler, size_t nr_exceptions)
{
	/* Three slots in eight are taken, so that most lookups read one bucket. */
	const uint32_t nr = (uint32_t)((2 * nr_exceptions + 2) / 3);

	if (compiler->policy->options.fixed)
		return nr;
	return nr + SPARE_BUCKETS;
}

/* Counts the classes of the sets, each once for every set that has it. */
static uint64_t count_classes(const struct compiler *compiler, enum dfw_dimension dimension,
			      const struct set_list *sets)
{
	uint64_t nr = 0;

	list_for_each (set, sets)
		nr += size_of_set(compiler, dimension, *set);
	return nr;
}

static uint64_t refs_for_exceptions(const struct compiler *compiler,
				    const struct class_counts *counts, uint64_t nr)
{
	return (uint64_t)partitions_nr_buckets(compiler, MIN(nr, counts->nr)) * DFW_BUCKET_REFS;
}

/* Whether a reference for each class is better than the `nr_refs` of the other form. */
static bool goes_by_class(const struct compiler *compiler, const struct class_counts *counts,
			  uint64_t nr_refs)
{
	const enum row_form form = compiler->policy->options.row_form;

	if (form != ROWS_SMALLEST)
		return form == ROWS_BY_CLASS;
	return counts->capacity <= FEW_CLASSES || counts->capacity <= nr_refs;
}

static bool has_all_sets(const struct set_list *sets, const struct set_list *wanted)
{
	list_for_each (set, wanted)
		if (set_position(sets, *set) == sets->nr)
			return false;
	return true;
}

/* Returns the partition, of those with none but these sets, that spares the most exceptions. */
static const struct partition *best_partition(const struct compiler *compiler,
					      enum dfw_dimension dimension,
					      const struct set_list *sets)
{
	const struct partition *best = NULL;
	uint64_t most = 0;

	meter_add(compiler->classes.meter, QUOTA_COMPILE_STEPS, compiler->class_partitions.nr);
	list_for_each (partition, &compiler->class_partitions) {
		uint64_t nr;

		if ((*partition)->dimension != kind_of_classes(dimension) ||
		    !has_all_sets(sets, &(*partition)->sets))
			continue;
		nr = count_classes(compiler, dimension, &(*partition)->sets);
		if (nr > most) {
			most = nr;
			best = *partition;
		}
	}
	return best;
}

struct row_plan partitions_plan(struct arena *arena, const struct compiler *compiler,
				enum dfw_dimension dimension, const struct set_list *sets)
{
	const struct class_counts *counts = &compiler->classes.counts[dimension];
	struct row_plan plan = {.nr_refs = 1};

	if (sets->nr == 0)
		return plan;
	plan.partition = best_partition(compiler, dimension, sets);
	if (plan.partition) {
		const struct set_list *large = &plan.partition->sets;

		plan.nr_refs = plan.partition->masks.nr;
		list_for_each (set, sets)
			if (set_position(large, *set) == large->nr)
				*list_push(arena, &plan.small) = *set;
	} else {
		plan.small = *sets;
	}
	plan.nr_refs += refs_for_exceptions(compiler, counts,
					    count_classes(compiler, dimension, &plan.small));
	if (goes_by_class(compiler, counts, plan.nr_refs))
		return (struct row_plan){
			.by_class = true, .small = *sets, .nr_refs = counts->capacity};
	return plan;
}

uint64_t partitions_class_bytes(struct compiler *compiler, size_t first)
{
	struct arena *arena = &compiler->ruleset_scratch;
	uint64_t nr = 0;

	for (size_t i = first; i < compiler->lists.nr; i++) {
		const struct set_list *sets = compiler->lists.items[i]->sets;

		for (enum dfw_dimension dimension = 0; dimension < DFW_DIMENSIONS; dimension++)
			nr += partitions_plan(arena, compiler, dimension, &sets[dimension]).nr_refs;
		arena_free(arena);
	}
	return nr * sizeof(struct dfw_row_ref);
}

/* ---- Choosing the partitions ----------------------------------------------------------------- */

/* Each dimension of a list is a path in a trie: its sets that are not small, the largest first. So
 * lists with the same largest sets begin alike, whichever smaller ones they have. */
struct set_path {
	struct path_key {
		struct set_path *before;
		uint32_t set;
		uint32_t dimension;
	} key;
	uint32_t nr_classes; /* of its last set */
	uint64_t nr_users;
	bool has_partition;
};

struct sized_set {
	uint32_t nr_classes;
	uint32_t set;
};

static int largest_first(const void *a, const void *b)
{
	const struct sized_set *left = a, *right = b;

	if (left->nr_classes != right->nr_classes)
		return COMPARE(right->nr_classes, left->nr_classes);
	return COMPARE(left->set, right->set);
}

/* Counts the dimension's path in the trie, and returns its end. NULL: it has only small sets. */
static struct set_path *add_path(struct compiler *compiler, struct hash_table *paths,
				 enum dfw_dimension dimension, const struct set_list *sets)
{
	const uint32_t small = compiler->policy->options.row_form == ROWS_BY_PART ? 1 : SMALL_SET;
	LIST_OF(struct sized_set) large = {};
	struct set_path *path = NULL;

	list_for_each (set, sets) {
		const struct sized_set sized = {size_of_set(compiler, dimension, *set), *set};

		if (sized.nr_classes > small)
			*list_push(&compiler->ruleset_scratch, &large) = sized;
	}
	if (large.nr)
		qsort(large.items, large.nr, sizeof(*large.items), largest_first);
	for (size_t i = 0; i < MIN(large.nr, PARTITION_SETS); i++) {
		const struct path_key key = {path, large.items[i].set, kind_of_classes(dimension)};

		path = hash_table_find(paths, &key, sizeof(key));
		if (!path) {
			meter_add(&compiler->meter, QUOTA_TABLE_BYTES, sizeof(*path));
			path = arena_new(&compiler->scratch, struct set_path, 1);
			path->key = key;
			path->nr_classes = large.items[i].nr_classes;
			hash_table_add(&compiler->scratch, paths, &path->key, sizeof(key), path);
		}
		path->nr_users++;
	}
	arena_free(&compiler->ruleset_scratch);
	return path;
}

/* Whether the exceptions for the path's last set would take more memory than a partition. Along a
 * path, sets get smaller and users fewer. */
static bool path_pays(const struct set_path *path, const struct class_counts *counts)
{
	return path->nr_users * path->nr_classes * EXCEPTION_COST >= counts->capacity;
}

/* Lists a partition for the beginning of the path that pays, if the dimension would use it. */
static void choose_partition(struct compiler *compiler, struct set_path *path,
			     const struct set_list *sets)
{
	const struct class_counts *counts = &compiler->classes.counts[path->key.dimension];
	uint64_t nr_exceptions = count_classes(compiler, path->key.dimension, sets);
	struct partition *partition;

	while (path && !path_pays(path, counts))
		path = path->key.before;
	if (!path || path->has_partition)
		return;
	for (const struct set_path *at = path; at; at = at->key.before)
		nr_exceptions -= at->nr_classes;
	if (goes_by_class(compiler, counts, refs_for_exceptions(compiler, counts, nr_exceptions)))
		return;
	meter_add(&compiler->meter, QUOTA_TABLE_BYTES, counts->capacity * sizeof(uint32_t));
	path->has_partition = true;
	partition = arena_new(&compiler->arena, struct partition, 1);
	partition->dimension = path->key.dimension;
	for (; path; path = path->key.before)
		*list_push(&compiler->arena, &partition->sets) = path->key.set;
	qsort(partition->sets.items, partition->sets.nr, sizeof(uint32_t), compare_u32);
	*list_push(&compiler->arena, &compiler->class_partitions) = partition;
}

static void choose_partitions(struct compiler *compiler)
{
	const size_t nr = compiler->lists.nr * DFW_DIMENSIONS;
	struct set_path **ends = arena_new(&compiler->scratch, struct set_path *, nr);
	struct rule_list **lists = compiler->lists.items;
	struct hash_table paths = {};

	for (size_t i = 0; i < nr; i++)
		ends[i] = add_path(compiler, &paths, i % DFW_DIMENSIONS,
				   &lists[i / DFW_DIMENSIONS]->sets[i % DFW_DIMENSIONS]);
	for (size_t i = 0; i < nr; i++)
		if (ends[i])
			choose_partition(compiler, ends[i],
					 &lists[i / DFW_DIMENSIONS]->sets[i % DFW_DIMENSIONS]);
}

/* ---- Filling them ---------------------------------------------------------------------------- */

/* Finds or creates the part that is in these of the partition's sets. */
static uint32_t part_of_mask(struct compiler *compiler, struct partition *partition, uint64_t mask)
{
	uint32_t part;

	if (hash_table_number(&compiler->arena, &partition->part_by_mask, &mask, sizeof(mask),
			      &part))
		*list_push(&compiler->arena, &partition->masks) = mask;
	partition->shown->nr_parts = (uint32_t)partition->masks.nr;
	return part;
}

static uint32_t part_of_sets(struct compiler *compiler, struct partition *partition,
			     const struct set_list *sets)
{
	uint64_t mask = 0;

	list_for_each (set, sets) {
		const size_t position = set_position(&partition->sets, *set);

		if (position < partition->sets.nr)
			mask |= 1ULL << position;
	}
	return part_of_mask(compiler, partition, mask);
}

static void fill_addresses(struct compiler *compiler, struct partition *partition)
{
	const struct set_list members = classes_of_address_sets(
		&compiler->ruleset_scratch, &compiler->classes, &partition->sets);

	list_for_each (class, &members) {
		const struct set_list sets = address_space_sets(&compiler->addresses, *class);

		meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, 1 + sets.nr);
		partition->shown->part_of[*class] = part_of_sets(compiler, partition, &sets);
	}
}

/* Gives each part a twin for its blocked addresses. A block then changes only the rule sets that
 * have its address as an exception. */
static void add_blocked_parts(struct compiler *compiler, struct partition *partition)
{
	const size_t nr = partition->masks.nr;

	for (size_t position = 0; position < partition->sets.nr; position++) {
		if (!is_blocked_set(compiler, partition->dimension,
				    partition->sets.items[position]))
			continue;
		for (size_t part = 0; part < nr; part++)
			part_of_mask(compiler, partition,
				     partition->masks.items[part] | 1ULL << position);
	}
}

static void fill_values(struct compiler *compiler, struct partition *partition)
{
	const struct value_step *steps =
		compiler->classes.values[partition->dimension - DFW_DIM_L4].steps;
	const struct set_edges edges =
		classes_value_edges(&compiler->ruleset_scratch, &compiler->classes,
				    partition->dimension, &partition->sets);
	uint64_t mask = 0;

	for (const struct set_edge *edge = edges.items; edge + 1 < edges.items + edges.nr; edge++) {
		mask ^= 1ULL << edge->position;
		meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, edge[1].step - edge->step);
		for (uint32_t i = edge->step; mask && i < edge[1].step; i++)
			if (steps[i].first)
				partition->shown->part_of[steps[i].class] =
					part_of_mask(compiler, partition, mask);
	}
}

static uint32_t entries_of_partition(const struct compiler *compiler,
				     const struct partition *partition)
{
	const uint32_t capacity = compiler->capacity_classes[partition->dimension];

	return (capacity + DFW_PART_BLOCK - 1) / DFW_PART_BLOCK * DFW_PART_BLOCK;
}

void partitions_build(struct compiler *compiler)
{
	struct compiled *out = compiler->out;
	uint32_t *next;

	choose_partitions(compiler);
	list_for_each (partition, &compiler->class_partitions)
		out->nr_class_parts += entries_of_partition(compiler, *partition);
	if (out->nr_class_parts >= DFW_ONE_PART)
		out_of_memory();
	next = out->class_parts = must_have(calloc(out->nr_class_parts + 1, sizeof(*next)));
	out->partitions =
		must_have(calloc(compiler->class_partitions.nr + 1, sizeof(*out->partitions)));
	list_for_each (item, &compiler->class_partitions) {
		struct partition *partition = *item;

		partition->shown = &out->partitions[out->nr_partitions++];
		partition->shown->nr_classes = compiler->capacity_classes[partition->dimension];
		partition->shown->part_of = next;
		next += entries_of_partition(compiler, partition);
		part_of_mask(compiler, partition, 0); /* part 0 is in none of the sets */
		if (partition->dimension == DFW_DIM_REMOTE)
			fill_addresses(compiler, partition);
		else
			fill_values(compiler, partition);
		add_blocked_parts(compiler, partition);
		arena_free(&compiler->ruleset_scratch);
	}
}

/* ---- New classes ----------------------------------------------------------------------------- */

static void set_part(const struct compiler *compiler, const struct partition *partition,
		     uint32_t class, uint32_t part, struct entry_changes *changes)
{
	uint32_t *entry = &partition->shown->part_of[class];

	if (*entry == part)
		return;
	*entry = part;
	*list_push(NULL, changes) =
		(struct entry_change){(uint32_t)(entry - compiler->out->class_parts), 1, part};
}

void partitions_add_class(struct compiler *compiler, uint32_t class, const struct set_list *sets,
			  struct entry_changes *changes)
{
	list_for_each (partition, &compiler->class_partitions)
		if ((*partition)->dimension == DFW_DIM_REMOTE)
			set_part(compiler, *partition, class,
				 part_of_sets(compiler, *partition, sets), changes);
}

void partitions_copy_class(struct compiler *compiler, enum dfw_dimension dimension, uint32_t class,
			   uint32_t origin, struct entry_changes *changes)
{
	list_for_each (partition, &compiler->class_partitions)
		if ((*partition)->dimension == dimension)
			set_part(compiler, *partition, class, (*partition)->shown->part_of[origin],
				 changes);
}
