// SPDX-License-Identifier: GPL-2.0
/* Builds and updates the multibit trie in which the datapath looks up IPv4 prefixes. The first
 * DFW_V4_ROOT_BITS of an address select a root node. Each entry of a node holds either a child node
 * or the result: a class, which stands for all addresses that the rules treat alike. */
#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/arena.h"
#include "policy/compile/v4_tree.h"

#define V4_BITS	    32
#define SPARE_NODES 1024 /* spare nodes for membership changes, on top of 50% of those in use */

/* An IPv4 prefix and its class. */
struct item {
	uint32_t address;
	uint32_t bits; /* the prefix length, out of 32 */
	uint32_t class;
};

struct items {
	LIST_OF(struct item); /* sorted, outer ones before those in them */
	struct arena *arena;
};

/* Writes entries into the tree, and records the changes to existing nodes. */
struct painter {
	struct v4_tree *tree;
	struct v4_changes *changes; /* NULL: changes are not recorded */
};

/* ---- Entries --------------------------------------------------------------------------------- */

static void set_entry(struct painter *painter, uint32_t node, uint32_t entry, uint32_t value)
{
	uint32_t *place = &painter->tree->nodes[node].entries[entry], previous = *place;

	if (previous == value)
		return;
	*place = value;
	/* New nodes are not visible yet. They are written whole, in their final state. */
	if (painter->changes && node < painter->changes->first_new)
		*list_push(NULL, painter->changes) =
			(struct v4_change){node, entry, previous, value};
}

static void resize_tree(struct v4_tree *tree, size_t capacity)
{
	tree->nodes = must_have(realloc(tree->nodes, capacity * sizeof(*tree->nodes)));
	tree->capacity = capacity;
}

/* Creates a node whose entries all have `class`, the class of the entry that it replaces. */
static int make_tree_node(struct v4_tree *tree, uint32_t class, uint32_t *node)
{
	if (tree->nr == tree->capacity && tree->closed)
		return -ENOSPC;
	if (tree->nr == tree->capacity)
		resize_tree(tree, 2 * tree->capacity);
	*node = (uint32_t)tree->nr++;
	for (size_t i = 0; i < DFW_V4_ENTRIES; i++)
		tree->nodes[*node].entries[i] = class;
	return 0;
}

/* ---- Painting -------------------------------------------------------------------------------- */

/* The target state of each entry of a node: its class, and the longer prefixes below it. */
struct node_plan {
	uint32_t class[DFW_V4_ENTRIES];
	const struct item *deeper[DFW_V4_ENTRIES];
	size_t nr_deeper[DFW_V4_ENTRIES];
};

/* Returns the address's entry in a node at a depth of `bits`. */
static uint32_t entry_of_address(uint32_t address, uint32_t bits)
{
	return address >> (V4_BITS - bits - DFW_V4_NODE_BITS) & (DFW_V4_ENTRIES - 1);
}

/* Returns how many entries the prefix covers in a node at a depth of `bits`. */
static uint32_t span_of(uint32_t prefix_bits, uint32_t bits)
{
	if (prefix_bits <= bits)
		return DFW_V4_ENTRIES;
	return 1U << (bits + DFW_V4_NODE_BITS - prefix_bits);
}

/* Plans a node. All `items` are inside it. Outer prefixes come first, so inner prefixes override
 * them. */
static void make_plan(struct node_plan *plan, uint32_t bits, const struct item *items, size_t nr,
		      uint32_t class)
{
	for (size_t i = 0; i < DFW_V4_ENTRIES; i++)
		plan->class[i] = class;
	memset(plan->nr_deeper, 0, sizeof(plan->nr_deeper));
	for (size_t i = 0; i < nr; i++) {
		uint32_t entry =
			items[i].bits <= bits ? 0 : entry_of_address(items[i].address, bits);

		if (items[i].bits <= bits + DFW_V4_NODE_BITS) {
			for (uint32_t n = 0; n < span_of(items[i].bits, bits); n++)
				plan->class[entry + n] = items[i].class;
		} else if (plan->nr_deeper[entry]++ == 0) {
			plan->deeper[entry] = &items[i];
		}
	}
}

static int paint(struct painter *painter, uint32_t node, uint32_t bits, uint32_t first, uint32_t nr,
		 const struct node_plan *plan);

/* Updates an entry and its subtree to match the plan. A new node is complete before it is
 * linked. */
static int paint_entry(struct painter *painter, uint32_t node, uint32_t bits, uint32_t entry,
		       const struct node_plan *plan)
{
	uint32_t value = painter->tree->nodes[node].entries[entry], child;
	bool has_child = value & DFW_V4_CHILD;
	struct node_plan below;
	int r = 0;

	if (!has_child && plan->nr_deeper[entry] == 0) {
		set_entry(painter, node, entry, plan->class[entry]);
		return 0;
	}
	child = value & ~DFW_V4_CHILD;
	if (!has_child)
		r = make_tree_node(painter->tree, value, &child);
	if (r < 0)
		return r;
	make_plan(&below, bits + DFW_V4_NODE_BITS, plan->deeper[entry], plan->nr_deeper[entry],
		  plan->class[entry]);
	r = paint(painter, child, bits + DFW_V4_NODE_BITS, 0, DFW_V4_ENTRIES, &below);
	if (r == 0)
		set_entry(painter, node, entry, child | DFW_V4_CHILD);
	return r;
}

static int paint(struct painter *painter, uint32_t node, uint32_t bits, uint32_t first, uint32_t nr,
		 const struct node_plan *plan)
{
	int r = 0;

	for (uint32_t i = first; i < first + nr && r == 0; i++) {
		const uint32_t value = painter->tree->nodes[node].entries[i];

		if (value != plan->class[i] || plan->nr_deeper[i] > 0)
			r = paint_entry(painter, node, bits, i, plan);
	}
	return r;
}

/* Counts the prefixes, starting at `from`, that are inside the root or enclose it. */
static size_t in_root(const struct items *items, size_t from, uint32_t root)
{
	size_t to = from;

	while (to < items->nr && items->items[to].address >> (V4_BITS - DFW_V4_ROOT_BITS) <= root)
		to++;
	return to - from;
}

/* Writes a prefix of at most DFW_V4_ROOT_BITS into the tree. Some `items` may span several
 * roots. */
static int paint_roots(struct painter *painter, uint32_t address, uint32_t bits,
		       const struct items *items, uint32_t class)
{
	uint32_t first = address >> (V4_BITS - DFW_V4_ROOT_BITS);
	uint32_t nr = 1U << (DFW_V4_ROOT_BITS - bits);
	uint32_t *classes = arena_new(items->arena, uint32_t, nr);
	size_t at = 0;
	int r = 0;

	for (uint32_t i = 0; i < nr; i++)
		classes[i] = class;
	list_for_each (item, items) {
		uint32_t root = item->address >> (V4_BITS - DFW_V4_ROOT_BITS);

		for (uint32_t n = 0;
		     item->bits <= DFW_V4_ROOT_BITS && n < 1U << (DFW_V4_ROOT_BITS - item->bits);
		     n++)
			classes[root + n - first] = item->class;
	}
	for (uint32_t i = 0; i < nr && r == 0; i++) {
		size_t within = in_root(items, at, first + i);
		struct node_plan plan;

		while (within && items->items[at].bits <= DFW_V4_ROOT_BITS) {
			at++;
			within--;
		}
		make_plan(&plan, DFW_V4_ROOT_BITS, within ? &items->items[at] : NULL, within,
			  classes[i]);
		at += within;
		r = paint(painter, first + i, DFW_V4_ROOT_BITS, 0, DFW_V4_ENTRIES, &plan);
	}
	return r;
}

/* Writes a longer prefix into the tree, by descending to the node that holds its entries. */
static int paint_prefix(struct painter *painter, uint32_t address, uint32_t prefix_bits,
			const struct items *items, uint32_t class)
{
	uint32_t node = address >> (V4_BITS - DFW_V4_ROOT_BITS), bits = DFW_V4_ROOT_BITS;
	uint32_t hook_node = 0, hook_entry = 0, hook_value = 0;
	bool hooked = true;
	struct node_plan plan;
	int r = 0;

	for (; prefix_bits > bits + DFW_V4_NODE_BITS; bits += DFW_V4_NODE_BITS) {
		uint32_t entry = entry_of_address(address, bits);
		uint32_t value = painter->tree->nodes[node].entries[entry], child;

		if (value & DFW_V4_CHILD) {
			node = value & ~DFW_V4_CHILD;
			continue;
		}
		r = make_tree_node(painter->tree, value, &child);
		if (r < 0)
			return r;
		/* Link the first new node only when its subtree is complete. */
		if (hooked) {
			hooked = false;
			hook_node = node;
			hook_entry = entry;
			hook_value = child | DFW_V4_CHILD;
		} else {
			painter->tree->nodes[node].entries[entry] = child | DFW_V4_CHILD;
		}
		node = child;
	}
	make_plan(&plan, bits, items->items, items->nr, class);
	r = paint(painter, node, bits, entry_of_address(address, bits), span_of(prefix_bits, bits),
		  &plan);
	if (r == 0 && !hooked)
		set_entry(painter, hook_node, hook_entry, hook_value);
	return r;
}

/* ---- The tree -------------------------------------------------------------------------------- */

static uint32_t v4_of(const struct dfw_addr *address)
{
	uint32_t word;

	memcpy(&word, address->bytes + 12, sizeof(word));
	return ntohl(word);
}

static int list_item(void *data, const struct dfw_addr *address, uint32_t bits, uint32_t class)
{
	struct items *items = data;

	if (bits < DFW_ADDR_BITS)
		*list_push(items->arena, items) =
			(struct item){v4_of(address), bits - DFW_V4_PREFIX_BITS, class};
	return 0;
}

void v4_tree_build(struct v4_tree *tree, const struct address_space *space, struct arena *scratch)
{
	static const struct dfw_addr all = {.bytes = {[10] = 0xff, 0xff}};

	resize_tree(tree, 2 * DFW_V4_ROOTS);
	memset(tree->nodes, 0, DFW_V4_ROOTS * sizeof(*tree->nodes));
	tree->nr = DFW_V4_ROOTS;
	v4_tree_change(tree, space, &all, DFW_V4_PREFIX_BITS, NULL, scratch);
	resize_tree(tree, tree->nr + tree->nr / 2 + SPARE_NODES);
	memset(&tree->nodes[tree->nr], 0, (tree->capacity - tree->nr) * sizeof(*tree->nodes));
	tree->closed = true;
}

int v4_tree_change(struct v4_tree *tree, const struct address_space *space,
		   const struct dfw_addr *address, uint32_t bits, struct v4_changes *changes,
		   struct arena *scratch)
{
	struct painter painter = {.tree = tree, .changes = changes};
	struct items items = {.arena = scratch};
	uint32_t class, v4_bits = bits - DFW_V4_PREFIX_BITS;

	address_space_within(space, DFW_SPACE_ALL, address, bits, list_item, &items, &class);
	if (v4_bits <= DFW_V4_ROOT_BITS)
		return paint_roots(&painter, v4_of(address), v4_bits, &items, class);
	return paint_prefix(&painter, v4_of(address), v4_bits, &items, class);
}
