// SPDX-License-Identifier: GPL-2.0
/* Derives the classes of addresses and values from the sets, and lists them in the tables. Values
 * that are in the same sets form a class. */
#include <stdlib.h>

#include "common/base/addr.h"
#include "policy/compile/compile.h"
#include "common/base/util.h"

/* Spare capacity for changes in place. When it runs out, a full compile is needed. */
#define SPARE_CLASSES	64
#define SPARE_ADDRESSES 4096

static uint32_t class_capacity(const struct compiler *compiler, size_t nr)
{
	if (compiler->policy->options.fixed)
		return (uint32_t)nr;
	return (uint32_t)(nr + nr / 4 + SPARE_CLASSES);
}

static void make_compiled_capacity(struct compiler *compiler)
{
	struct address_space *space = &compiler->addresses;

	space->max_classes = class_capacity(compiler, space->classes.nr);
	space->max_exact = 2 * space->nr_exact + SPARE_ADDRESSES;
	space->max_prefixes = 2 * space->nr_prefixes + SPARE_ADDRESSES;
	compiler->out->capacity_exact = space->max_exact;
	compiler->out->capacity_prefixes = space->max_prefixes;
	compiler->out->nr_address_classes = (uint32_t)space->classes.nr;
	for (int dimension = 0; dimension < DFW_DIM_L4; dimension++)
		compiler->capacity_classes[dimension] = (uint32_t)space->max_classes;
}

static int add_table_address(void *data, const struct dfw_addr *address, uint32_t bits,
			     uint32_t class)
{
	struct compiled *out = data;
	struct compiled_address *place;

	if (bits == DFW_ADDR_BITS)
		place = &out->exact[out->nr_exact++];
	else if (bits >= DFW_V4_PREFIX_BITS && addr_is_v4(address))
		place = &out->prefixes4[out->nr_prefixes4++];
	else
		place = &out->prefixes[out->nr_prefixes++];

	*place = (struct compiled_address){*address, bits, class};
	return 0;
}

struct layer_listing {
	struct compiled *out;
	uint64_t layer;
};

static int list_layer_address(void *data, const struct dfw_addr *address, uint32_t bits,
			      uint32_t class)
{
	const struct layer_listing *listing = data;
	struct compiled *out = listing->out;
	struct dfw_addr key;

	if (bits < DFW_ADDR_BITS) {
		out->space_prefixes[out->nr_space_prefixes++] =
			(struct compiled_space_prefix){listing->layer, {*address, bits, class}};
		return 0;
	}
	dfw_space_address(listing->layer, address, &key);
	return add_table_address(out, &key, bits, class);
}

static void list_addresses(struct compiler *compiler)
{
	const struct address_space *space = &compiler->addresses;
	struct compiled *out = compiler->out;

	out->exact = must_have(calloc(space->nr_exact + 1, sizeof(*out->exact)));
	out->prefixes = must_have(calloc(space->nr_prefixes + 1, sizeof(*out->prefixes)));
	out->prefixes4 = must_have(calloc(space->nr_prefixes + 1, sizeof(*out->prefixes4)));
	out->space_prefixes = must_have(
		calloc(out->spaces ? space->nr_prefixes + 1 : 1, sizeof(*out->space_prefixes)));
	address_space_each(space, DFW_SPACE_ALL, add_table_address, out);
	for (size_t i = 1; i < space->layers.nr; i++)
		address_space_each(space, space->layers.items[i]->id, list_layer_address,
				   &(struct layer_listing){out, space->layers.items[i]->id});
}

void show_v4_tree(struct compiler *compiler)
{
	compiler->out->v4_nodes = compiler->v4.nodes;
	compiler->out->nr_v4_nodes = compiler->v4.nr;
	compiler->out->capacity_v4_nodes = compiler->v4.capacity;
}

void set_uses_sort(struct set_uses *uses, uint32_t nr_sets, struct arena *arena,
		   struct arena *scratch)
{
	struct set_use *sorted = arena_new(arena, struct set_use, uses->nr + 1);
	uint32_t *begin = arena_new(scratch, uint32_t, nr_sets + 2);

	if (uses->nr > UINT32_MAX)
		out_of_memory();
	for (size_t i = 0; i < uses->nr; i++)
		begin[uses->items[i].set + 2]++;
	for (uint32_t set = 0; set < nr_sets; set++)
		begin[set + 2] += begin[set + 1];
	/* begin[set + 1] is the write cursor of its set, and ends as the start of the next set. */
	for (size_t i = 0; i < uses->nr; i++)
		sorted[begin[uses->items[i].set + 1]++] = uses->items[i];
	*uses = (struct set_uses){LIST_ITEMS(sorted, uses->nr), .begin = begin};
}

/* Indexes the tree of address classes by parent and by set, and counts the classes of each set. */
static void index_address_classes(struct compiler *compiler)
{
	const struct address_space *space = &compiler->addresses;
	const uint32_t nr_classes = (uint32_t)space->classes.nr;
	struct arena *scratch = &compiler->scratch, *unsorted = &compiler->ruleset_scratch;
	struct classes *classes = &compiler->classes;
	const uint32_t nr_sets = (uint32_t)compiler->address_sets.nr;
	uint32_t *subtree_size = arena_new(unsorted, uint32_t, nr_classes);
	uint32_t *nr_in_set = arena_new(scratch, uint32_t, nr_sets + 1);

	/* Go backwards, so that each class is visited before its parent, which has a lower id. */
	for (uint32_t id = nr_classes; id-- > 0;) {
		const struct address_class *class = space->classes.items[id];

		subtree_size[id]++;
		for (uint32_t i = 0; i < class->nr_gained; i++) {
			*list_push(unsorted, &classes->gained_by) =
				(struct set_use){class->sets[i], id};
			nr_in_set[class->sets[i]] += subtree_size[id];
		}
		for (uint32_t i = 0; i < class->nr_lost; i++)
			nr_in_set[class->sets[class->nr_gained + i]] -= subtree_size[id];
		if (class->parent) {
			subtree_size[class->parent->id] += subtree_size[id];
			*list_push(unsorted, &classes->children) =
				(struct set_use){class->parent->id, id};
		}
	}
	set_uses_sort(&classes->gained_by, nr_sets, scratch, scratch);
	set_uses_sort(&classes->children, nr_classes, scratch, scratch);
	classes->is_listed = arena_new(scratch, bool, nr_classes);
	for (int dimension = 0; dimension < DFW_DIM_L4; dimension++)
		classes->counts[dimension] = (struct class_counts){
			nr_classes, compiler->capacity_classes[dimension], nr_sets, nr_in_set};
}

static void build_address_classes(struct compiler *compiler)
{
	address_space_init(&compiler->addresses, compiler->address_sets.nr, &compiler->derived);
	compiler->addresses.meter = &compiler->meter;
	set_members_add(compiler, 0, NULL);
	address_space_classify(&compiler->addresses);
	/* This cannot fail: the tables have no size limit yet, and groups_note_list() has
	 * registered all groups of the list. */
	pair_all(compiler, NULL);
	if (!compiler->measures) {
		list_addresses(compiler);
		v4_tree_build(&compiler->v4, &compiler->addresses, &compiler->scratch);
		show_v4_tree(compiler);
	}
	make_compiled_capacity(compiler);
}

void classes_index(struct compiler *compiler)
{
	struct compiled *out = compiler->out;
	struct classes *classes = &compiler->classes;

	classes->meter = &compiler->meter;
	classes->addresses = &compiler->addresses;
	classes->value_sets = compiler->values;
	index_address_classes(compiler);
	for (int i = 0; i < VALUE_DIMENSIONS; i++)
		classes->counts[DFW_DIM_L4 + i] = (struct class_counts){
			classes->values[i].nr, compiler->capacity_classes[DFW_DIM_L4 + i],
			(uint32_t)compiler->values[i].nr, classes->values[i].nr_in_set};
	out->nr_l4_classes = classes->values[VALUES_SERVICE].nr;
	out->nr_source_classes = classes->values[VALUES_SOURCE].nr;
}

void classes_build(struct compiler *compiler)
{
	struct compiled *out = compiler->out;
	struct value_classes *values = compiler->classes.values;

	if (!compiler->measures)
		out->l4 = must_have(calloc(DFW_L4_BLOCKS, sizeof(*out->l4)));
	build_address_classes(compiler);
	for (int i = 0; i < VALUE_DIMENSIONS; i++) {
		value_classes_build(&compiler->scratch, &compiler->values[i], out->l4, &values[i]);
		compiler->nr_value_classes[i] = values[i].nr;
		compiler->capacity_classes[DFW_DIM_L4 + i] = class_capacity(compiler, values[i].nr);
	}
	classes_index(compiler);
	meter_add(&compiler->meter, QUOTA_CLASSES, out->nr_l4_classes + out->nr_source_classes);
	meter_add(&compiler->meter, QUOTA_FIELD_CLASSES, values[VALUES_FIELDS].nr);
}

/* ---- The classes of some sets ---------------------------------------------------------------- */

/* Adds the classes that the index has under this key, unless the list has them. */
static void collect_classes(struct arena *arena, const struct classes *classes,
			    const struct set_uses *index, uint32_t key, struct set_list *list)
{
	for (uint32_t i = index->begin[key]; i < index->begin[key + 1]; i++) {
		const uint32_t class = index->items[i].user;

		if (!classes->is_listed[class])
			*list_push(arena, list) = class;
		classes->is_listed[class] = true;
	}
}

struct set_list classes_of_address_sets(struct arena *arena, const struct classes *classes,
					const struct set_list *sets)
{
	struct set_list list = {};

	list_for_each (set, sets)
		collect_classes(arena, classes, &classes->gained_by, *set, &list);
	/* Children inherit the sets. */
	for (size_t i = 0; i < list.nr; i++)
		collect_classes(arena, classes, &classes->children, list.items[i], &list);
	list_for_each (class, &list)
		classes->is_listed[*class] = false;
	return list;
}

static int by_step(const void *a, const void *b)
{
	const struct set_edge *left = a, *right = b;

	if (left->step != right->step)
		return COMPARE(left->step, right->step);
	return COMPARE(left->begins, right->begins);
}

struct set_edges classes_value_edges(struct arena *arena, const struct classes *classes,
				     enum dfw_dimension dimension, const struct set_list *sets)
{
	const struct value_classes *values = &classes->values[dimension - DFW_DIM_L4];
	const struct value_sets *all = &classes->value_sets[dimension - DFW_DIM_L4];
	struct set_edges edges = {};

	for (uint32_t position = 0; position < sets->nr; position++) {
		list_for_each (range, &all->items[sets->items[position]]) {
			*list_push(arena, &edges) = (struct set_edge){
				value_classes_step(values, range->low), position, .begins = true};
			*list_push(arena, &edges) = (struct set_edge){
				value_classes_step(values, range->high + 1), position, false};
		}
	}
	meter_add(classes->meter, QUOTA_COMPILE_STEPS, edges.nr);
	if (edges.nr)
		qsort(edges.items, edges.nr, sizeof(*edges.items), by_step);
	return edges;
}
