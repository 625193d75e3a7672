// SPDX-License-Identifier: GPL-2.0
/* Keeps prefixes in tries, and gives each address a class by the sets that contain it.
 *
 * A set is a collection of prefixes that rules refer to, such as a group; a derived set is a
 * formula over other sets. A class stores only the sets that it gains and loses relative to its
 * parent, the class of an enclosing prefix. A layer holds the tries of one address space (routing
 * domain). Memberships in the layer DFW_SPACE_ALL hold everywhere, and are copied to the prefixes
 * of other layers that they overlap. */
#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <dfw/name.h>

#include "policy/compile/address_space.h"
#include "common/base/sorted.h"

/* A prefix in host byte order, so that its words compare in the order of addresses. */
struct prefix {
	uint64_t high;
	uint64_t low;
	uint32_t bits; /* the prefix length, out of 128; the remaining bits are 0 */
};

/* A set that names a prefix, with a reference count. A set can name it several times: through two
 * groups, or in the policy and at run time. */
struct own_set {
	uint32_t set;
	uint32_t times;
};

struct address_node {
	struct prefix prefix;
	bool listed; /* the datapath's tables have an entry for this prefix */
	uint32_t nr_own;
	uint32_t nr_added;     /* references to sets, without the copies from DFW_SPACE_ALL */
	uint32_t capacity_own; /* capacity of `many`; 0: `one` is in use */
	union {
		struct own_set one;
		struct own_set *many; /* the sets that name this prefix; malloc'd, sorted */
	};
	const struct address_class *class; /* the class in the table entry, if `listed` */
	struct address_node *children[2];
};

/* The prefix of the v4-mapped addresses. */
static const struct prefix v4_mapped = {.low = 0x0000ffff00000000ULL, .bits = DFW_V4_PREFIX_BITS};

/* ---- Prefixes -------------------------------------------------------------------------------- */

static struct prefix prefix_of(const struct dfw_addr *address, uint32_t bits)
{
	struct prefix prefix = {.bits = bits};

	memcpy(&prefix.high, address->bytes, 8);
	memcpy(&prefix.low, address->bytes + 8, 8);
	prefix.high = be64toh(prefix.high);
	prefix.low = be64toh(prefix.low);
	return prefix;
}

static struct dfw_addr address_of_prefix(const struct prefix *prefix)
{
	uint64_t high = htobe64(prefix->high), low = htobe64(prefix->low);
	struct dfw_addr address;

	memcpy(address.bytes, &high, 8);
	memcpy(address.bytes + 8, &low, 8);
	return address;
}

/* How many leading bits both have in common, at most the length of the shorter. */
static uint32_t common_bits(const struct prefix *a, const struct prefix *b)
{
	uint32_t max = MIN(a->bits, b->bits), common;

	if (a->high != b->high)
		common = (uint32_t)__builtin_clzll(a->high ^ b->high);
	else if (a->low != b->low)
		common = 64 + (uint32_t)__builtin_clzll(a->low ^ b->low);
	else
		common = 128;
	return MIN(common, max);
}

static bool contains(const struct prefix *outer, const struct prefix *inner)
{
	return common_bits(outer, inner) == outer->bits;
}

static size_t bit_behind(const struct prefix *prefix, uint32_t bits)
{
	if (bits < 64)
		return prefix->high >> (63 - bits) & 1;
	return prefix->low >> (127 - bits) & 1;
}

static struct prefix cut_prefix(const struct prefix *prefix, uint32_t bits)
{
	struct prefix shorter = {.bits = bits};

	if (bits == 0)
		shorter.high = 0;
	else if (bits < 64)
		shorter.high = prefix->high & ~0ULL << (64 - bits);
	else
		shorter.high = prefix->high;
	if (bits <= 64)
		shorter.low = 0;
	else if (bits < 128)
		shorter.low = prefix->low & ~0ULL << (128 - bits);
	else
		shorter.low = prefix->low;
	return shorter;
}

/* The pseudo-addresses of host names (<dfw/name.h>) must not match any IP prefix. */
static const struct prefix names = {.high = (uint64_t)DFW_NAME_FIRST << (64 - DFW_NAME_BITS),
				    .bits = DFW_NAME_BITS};

static size_t family_of_prefix(const struct prefix *prefix)
{
	uint64_t pair;

	memcpy(&pair, DFW_PAIR_BYTES, sizeof(pair));
	if (prefix->high == be64toh(pair) && prefix->bits == DFW_ADDR_BITS)
		return 3;
	if (contains(&v4_mapped, prefix))
		return 1;
	if (contains(&names, prefix))
		return 2;
	return 0;
}

/* ---- Layers ---------------------------------------------------------------------------------- */

/* Returns the tries (layer) of one address space, or an empty layer. */
static const struct address_layer *layer_find(const struct address_space *space, uint64_t id)
{
	static const struct address_layer empty;
	const struct address_layer *layer;

	if (id == DFW_SPACE_ALL)
		return space->layers.items[0];
	layer = hash_table_find(&space->layer_by_id, &id, sizeof(id));
	if (!layer)
		return &empty;
	return layer;
}

static struct address_layer *layer_make(struct address_space *space, uint64_t id)
{
	struct address_layer *layer = hash_table_find(&space->layer_by_id, &id, sizeof(id));

	if (layer)
		return layer;
	layer = arena_new(&space->arena, struct address_layer, 1);
	layer->id = id;
	*list_push(&space->arena, &space->layers) = layer;
	return hash_table_add(&space->arena, &space->layer_by_id, &layer->id, sizeof(id), layer);
}

/* ---- Nodes ----------------------------------------------------------------------------------- */

static struct own_set *own_sets(struct address_node *node)
{
	if (node->capacity_own)
		return node->many;
	return &node->one;
}

static void node_free(struct address_node *node)
{
	if (node && node->capacity_own)
		free(node->many);
	free(node);
}

static void tree_free(struct address_node *node)
{
	if (!node)
		return;
	tree_free(node->children[0]);
	tree_free(node->children[1]);
	node_free(node);
}

static struct address_node *node_new(const struct prefix *prefix)
{
	struct address_node *node = must_have(calloc(1, sizeof(*node)));

	node->prefix = *prefix;
	return node;
}

static struct address_node *node_find(const struct address_layer *layer,
				      const struct prefix *prefix)
{
	struct address_node *node = layer->families[family_of_prefix(prefix)];

	while (node && contains(&node->prefix, prefix) && node->prefix.bits < prefix->bits)
		node = node->children[bit_behind(prefix, node->prefix.bits)];
	if (node && node->prefix.bits == prefix->bits && contains(&node->prefix, prefix))
		return node;
	return NULL;
}

/* Finds or creates the node of the prefix. *around is the innermost listed node that encloses it,
 * or NULL. */
static struct address_node *node_make(struct address_layer *layer, const struct prefix *prefix,
				      const struct address_node **around)
{
	struct address_node **place = &layer->families[family_of_prefix(prefix)], *fork;
	struct prefix shared;

	*around = NULL;
	while (*place && contains(&(*place)->prefix, prefix)) {
		if ((*place)->prefix.bits == prefix->bits)
			return *place;
		if ((*place)->listed)
			*around = *place;
		place = &(*place)->children[bit_behind(prefix, (*place)->prefix.bits)];
	}
	if (!*place)
		return *place = node_new(prefix);
	shared = cut_prefix(prefix, common_bits(&(*place)->prefix, prefix));
	fork = node_new(&shared);
	fork->children[bit_behind(&(*place)->prefix, shared.bits)] = *place;
	*place = fork;
	if (shared.bits == prefix->bits)
		return fork;
	return fork->children[bit_behind(prefix, shared.bits)] = node_new(prefix);
}

/* Removes a trie node, and the branch node above it if that is no longer needed. */
static void node_remove(struct address_layer *layer, const struct prefix *prefix)
{
	struct address_node **above = NULL, **place = &layer->families[family_of_prefix(prefix)],
			    *gone;

	for (;;) {
		struct address_node *node = *place;
		struct address_node *child =
			node->children[0] ? node->children[0] : node->children[1];

		if (node->prefix.bits < prefix->bits) {
			above = place;
			place = &node->children[bit_behind(prefix, node->prefix.bits)];
			continue;
		}
		if (node->children[0] && node->children[1])
			return; /* the node is still needed as a branch */
		*place = child;
		node_free(node);
		break;
	}
	gone = above ? *above : NULL;
	if (!gone || gone->nr_own || gone->listed || (gone->children[0] && gone->children[1]))
		return;
	*above = gone->children[0] ? gone->children[0] : gone->children[1];
	node_free(gone);
}

/* Longest prefix match among the nodes that have an entry in the datapath's tables. */
static const struct address_node *innermost(const struct address_layer *layer,
					    const struct prefix *prefix)
{
	const struct address_node *node = layer->families[family_of_prefix(prefix)], *found = NULL;

	while (node && contains(&node->prefix, prefix)) {
		if (node->listed)
			found = node;
		if (node->prefix.bits == prefix->bits)
			break;
		node = node->children[bit_behind(prefix, node->prefix.bits)];
	}
	return found;
}

/* Returns the root of the subtree that lies within the prefix, or NULL. */
static const struct address_node *subtree(const struct address_layer *layer,
					  const struct prefix *prefix)
{
	const struct address_node *node = layer->families[family_of_prefix(prefix)];

	while (node && node->prefix.bits < prefix->bits && contains(&node->prefix, prefix))
		node = node->children[bit_behind(prefix, node->prefix.bits)];
	if (node && contains(prefix, &node->prefix))
		return node;
	return NULL;
}

/* Raises or lowers a set's reference count on the prefix. Returns whether the count has left or
 * reached 0. */
static bool node_count(struct address_node *node, uint32_t set, bool more)
{
	struct own_set *sets = own_sets(node), *moved;
	uint32_t place = node->nr_own, capacity;

	/* Search from the end: sets are usually added in ascending order. */
	while (place > 0 && sets[place - 1].set >= set)
		place--;
	if (place < node->nr_own && sets[place].set == set) {
		if (more)
			sets[place].times++;
		else
			sets[place].times--;
		if (sets[place].times > 0)
			return false;
		node->nr_own--;
		memmove(&sets[place], &sets[place + 1], (node->nr_own - place) * sizeof(*sets));
		return true;
	}
	if (!more)
		return false;
	if (node->nr_own == MAX(node->capacity_own, 1)) {
		capacity = 2 * node->nr_own + 2;
		moved = must_have(malloc(capacity * sizeof(*moved)));
		memcpy(moved, sets, node->nr_own * sizeof(*moved));
		if (node->capacity_own)
			free(node->many);
		node->many = sets = moved;
		node->capacity_own = capacity;
	}
	memmove(&sets[place + 1], &sets[place], (node->nr_own - place) * sizeof(*sets));
	sets[place] = (struct own_set){.set = set, .times = 1};
	node->nr_own++;
	return true;
}

/* ---- Classes --------------------------------------------------------------------------------- */

static bool holds_any(const struct address_space *space, const struct set_list *sets)
{
	for (size_t i = 0; i < sets->nr; i++)
		if (space->holds[sets->items[i]])
			return true;
	return false;
}

static void set_holds(const struct address_space *space, const uint32_t *sets, size_t nr,
		      bool holds)
{
	for (size_t i = 0; i < nr; i++)
		space->holds[sets[i]] = holds;
}

struct set_list address_space_sets(const struct address_space *space, uint32_t class)
{
	struct set_list sets = {.items = space->expanded, .capacity = space->capacity_sets};
	bool *lost_below = space->holds;

	/* Walk up to the root and collect the gained sets, except those that a descendant has lost.
	 * Each loss cancels one gain, so `lost_below` is all false again in the end. */
	for (const struct address_class *at = space->classes.items[class]; at; at = at->parent) {
		for (uint32_t i = 0; i < at->nr_gained; i++) {
			if (lost_below[at->sets[i]])
				lost_below[at->sets[i]] = false;
			else
				sets.items[sets.nr++] = at->sets[i];
		}
		set_holds(space, &at->sets[at->nr_gained], at->nr_lost, true);
	}
	return sets;
}

/* Updates the derived sets in `holds`, and records those that the class gains and loses. */
static void derive_sets(struct address_space *space, struct address_class *class)
{
	list_for_each (derived, &space->derived) {
		const bool included = derived->any || holds_any(space, &derived->in);
		const bool holds = included && !holds_any(space, &derived->out);

		meter_add(space->meter, QUOTA_COMPILE_STEPS, 1 + derived->in.nr + derived->out.nr);
		if (holds && !space->holds[derived->set])
			space->gained[class->nr_gained++] = derived->set;
		if (!holds && space->holds[derived->set])
			space->lost[class->nr_lost++] = derived->set;
		space->holds[derived->set] = holds;
	}
}

/* Gives the class the sets in space->gained and space->lost. */
static void store_sets(struct address_space *space, struct address_class *class)
{
	const size_t gained_bytes = class->nr_gained * sizeof(uint32_t);
	const size_t lost_bytes = class->nr_lost * sizeof(uint32_t);

	meter_add(space->meter, QUOTA_TABLE_BYTES, gained_bytes + lost_bytes);
	class->sets = arena_alloc(&space->arena, gained_bytes + lost_bytes);
	memcpy(class->sets, space->gained, gained_bytes);
	memcpy(&class->sets[class->nr_gained], space->lost, lost_bytes);
}

/* Evaluates the derived sets for an existing class again, after its parent's. */
static void derive_again(struct address_space *space, struct address_class *class)
{
	struct address_class draft = *class;
	struct set_list inherited = {};

	if (class->parent)
		inherited = address_space_sets(space, class->parent->id);
	meter_add(space->meter, QUOTA_COMPILE_STEPS, inherited.nr);
	set_holds(space, inherited.items, inherited.nr, true);
	set_holds(space, class->sets, class->nr_direct, true);
	memcpy(space->gained, class->sets, class->nr_direct * sizeof(*class->sets));
	draft.nr_gained = draft.nr_direct;
	draft.nr_lost = 0;
	derive_sets(space, &draft);
	set_holds(space, inherited.items, inherited.nr, false);
	set_holds(space, space->gained, draft.nr_gained, false);
	/* The earlier derived sets have the same results, so equal counts mean equal sets. */
	if (draft.nr_gained == class->nr_gained && draft.nr_lost == class->nr_lost)
		return;
	store_sets(space, &draft);
	*class = draft;
}

/* Stores a new class, with the sets in space->gained and space->lost. */
static struct address_class *add_class(struct address_space *space,
				       const struct address_class *draft)
{
	struct address_class *class = arena_new(&space->arena, struct address_class, 1);

	meter_add(space->meter, QUOTA_CLASSES, 1);
	*class = *draft;
	class->id = (uint32_t)space->classes.nr;
	store_sets(space, class);
	*list_push(&space->arena, &space->classes) = class;
	return hash_table_add(&space->arena, &space->by_combination, &class->combination,
			      sizeof(class->combination), class);
}

/* Finds or creates the class that has the sets of `outer`, which may be NULL, and these `nr` sets.
 * Returns NULL if the limit of classes is reached. */
static struct address_class *intern(struct address_space *space, const struct address_class *outer,
				    const uint32_t *sets, uint32_t nr)
{
	struct address_class draft = {.parent = outer}, *class;
	struct set_list inherited = {};

	if (outer) {
		draft.combination = outer->combination;
		inherited = address_space_sets(space, outer->id);
	}
	meter_add(space->meter, QUOTA_COMPILE_STEPS, inherited.nr);
	set_holds(space, inherited.items, inherited.nr, true);
	for (uint32_t i = 0; i < nr; i++) {
		if (space->holds[sets[i]])
			continue;
		space->holds[sets[i]] = true;
		space->gained[draft.nr_gained++] = sets[i];
		combination_toggle(&draft.combination, &space->key, sets[i]);
	}
	draft.nr_direct = draft.nr_gained;

	class = hash_table_find(&space->by_combination, &draft.combination,
				sizeof(draft.combination));
	if (!class && space->classes.nr < space->max_classes) {
		derive_sets(space, &draft);
		class = add_class(space, &draft);
	}
	set_holds(space, inherited.items, inherited.nr, false);
	set_holds(space, space->gained, draft.nr_gained, false);
	return class;
}

/* Like intern(), for the class of the node within `outer`. Results are cached, because a group of
 * 100,000 hosts repeats the same lookup. */
static const struct address_class *class_within(struct address_space *space,
						const struct address_class *outer,
						struct address_node *node)
{
	const struct own_set *own = own_sets(node);
	const size_t bytes = (node->nr_own + 1) * sizeof(uint32_t);
	struct address_class *class;
	uint32_t *key;

	if (node->nr_own == 0)
		return outer;
	space->step[0] = outer->id;
	for (uint32_t i = 0; i < node->nr_own; i++)
		space->step[i + 1] = own[i].set;
	class = hash_table_find(&space->by_step, space->step, bytes);
	if (class)
		return class;
	key = arena_copy(&space->arena, space->step, bytes);
	class = intern(space, outer, &key[1], node->nr_own);
	if (!class)
		return NULL;
	return hash_table_add(&space->arena, &space->by_step, key, bytes, class);
}

static const struct address_class *no_class(const struct address_space *space)
{
	return space->classes.items[0];
}

/* ---- Elements -------------------------------------------------------------------------------- */

/* Gives the node a table entry with `class`, or removes its entry if `class` is NULL. `changes` may
 * be NULL. */
static int node_list(struct address_space *space, uint64_t layer, struct address_node *node,
		     const struct address_class *class, struct address_changes *changes)
{
	bool exact = node->prefix.bits == DFW_ADDR_BITS;
	size_t *nr = exact ? &space->nr_exact : &space->nr_prefixes;
	struct address_change change;

	if (class && !node->listed && *nr == (exact ? space->max_exact : space->max_prefixes))
		return -ENOSPC;
	change = (struct address_change){
		.address = address_of_prefix(&node->prefix),
		.space = layer,
		.prefix_bits = node->prefix.bits,
		.class = class ? class->id : 0,
		.previous = node->listed ? node->class->id : 0,
		.listed = class,
		.was_listed = node->listed,
	};
	*nr += change.listed;
	*nr -= change.was_listed;
	node->listed = class;
	node->class = class;
	if (!changes || (!exact && !layer && family_of_prefix(&node->prefix) == 1) ||
	    (change.listed == change.was_listed && change.class == change.previous))
		return 0;
	if (exact && layer)
		dfw_space_address(layer, &change.address, &change.address);
	*list_push(NULL, changes) = change;
	return 0;
}

/* Updates the table entries of the node and its subtree for the enclosing class `outer`. */
static int relist(struct address_space *space, uint64_t layer, struct address_node *node,
		  const struct address_class *outer, struct address_changes *changes)
{
	const struct address_class *class = class_within(space, outer, node);
	int r = 0;

	if (!class)
		return -ENOSPC;
	if (node->nr_own || (node->listed && node->prefix.bits == DFW_ADDR_BITS))
		r = node_list(space, layer, node, class, changes);
	else if (node->listed)
		r = node_list(space, layer, node, NULL, changes);
	for (size_t i = 0; i < 2 && r == 0; i++)
		if (node->children[i])
			r = relist(space, layer, node->children[i], class, changes);
	return r;
}

/* ---- Copies from DFW_SPACE_ALL --------------------------------------------------------------- */

/* Adds to the node, or removes from it, the sets that contain its prefix in all address spaces. */
static void copy_sets(const struct address_space *space, struct address_node *node, bool more)
{
	const struct address_node *all = innermost(space->layers.items[0], &node->prefix);
	uint32_t *sets = space->expanded;
	size_t nr = 0;

	if (!all)
		return;
	for (const struct address_class *class = all->class; class; class = class->parent) {
		memcpy(&sets[nr], class->sets, class->nr_direct * sizeof(*sets));
		nr += class->nr_direct;
	}
	meter_add(space->meter, QUOTA_ENTRIES, nr);
	/* Inserting sets into a node is fastest in ascending order. */
	qsort(sets, nr, sizeof(*sets), compare_u32);
	for (size_t i = 0; i < nr; i++)
		node_count(node, sets[i], more);
}

/* Copies a subtree of DFW_SPACE_ALL into the layer, except for the prefix `top`. */
static void copy_subtree(const struct address_space *space, struct address_layer *layer,
			 const struct address_node *all, const struct prefix *top)
{
	const struct address_node *around;

	if (!all)
		return;
	if (all->listed && all->prefix.bits > top->bits)
		copy_sets(space, node_make(layer, &all->prefix, &around), true);
	copy_subtree(space, layer, all->children[0], top);
	copy_subtree(space, layer, all->children[1], top);
}

/* Copies the memberships that hold in all address spaces into a subtree of one space. This adds
 * nodes only below the current one. */
static void copy_into(const struct address_space *space, struct address_layer *layer,
		      struct address_node *node)
{
	if (!node)
		return;
	copy_into(space, layer, node->children[0]);
	copy_into(space, layer, node->children[1]);
	if (!node->nr_added)
		return;
	copy_sets(space, node, true);
	copy_subtree(space, layer, subtree(space->layers.items[0], &node->prefix), &node->prefix);
}

/* Whether some address space has copied memberships that depend on this prefix of DFW_SPACE_ALL. */
static bool is_copied(const struct address_space *space, const struct prefix *prefix)
{
	for (size_t i = 1; i < space->layers.nr; i++)
		if (innermost(space->layers.items[i], prefix) ||
		    subtree(space->layers.items[i], prefix))
			return true;
	return false;
}

/* Counts the node's references. With the first one it inherits the sets of DFW_SPACE_ALL, and with
 * the last one it loses them. */
static int follow_copies(const struct address_space *space, struct address_node *node,
			 const struct set_changes *sets)
{
	const struct address_node *all = subtree(space->layers.items[0], &node->prefix);
	const bool had = node->nr_added;

	node->nr_added += (uint32_t)(sets->nr_join - sets->nr_leave);
	if (had == !!node->nr_added)
		return 0;
	if (all && (all->prefix.bits > node->prefix.bits || all->children[0] || all->children[1]))
		return -ENOTSUP;
	copy_sets(space, node, !had);
	return 0;
}

/* ---- The space ------------------------------------------------------------------------------- */

void address_space_add_sets(struct address_space *space, size_t nr_sets,
			    const struct derived_sets *derived)
{
	const bool has_new_formulas = derived->nr > space->derived.nr;

	if (nr_sets >= space->capacity_sets) {
		const size_t capacity = MAX(nr_sets + 1, 2 * space->capacity_sets);

		space->holds = arena_new(&space->arena, bool, capacity);
		space->expanded = arena_new(&space->arena, uint32_t, capacity);
		space->gained = arena_new(&space->arena, uint32_t, capacity);
		space->lost = arena_new(&space->arena, uint32_t, capacity);
		space->step = arena_new(&space->arena, uint32_t, capacity);
		space->capacity_sets = capacity;
	}
	space->derived = *derived;
	for (size_t i = 0; has_new_formulas && i < space->classes.nr; i++)
		derive_again(space, space->classes.items[i]);
}

void address_space_init(struct address_space *space, size_t nr_sets,
			const struct derived_sets *derived)
{
	*space = (struct address_space){
		.key = combination_key_new(),
		.max_classes = UINT32_MAX,
		.max_exact = SIZE_MAX,
		.max_prefixes = SIZE_MAX,
	};
	address_space_add_sets(space, nr_sets, derived);
	/* Class 0 holds the addresses that are in no set. */
	intern(space, NULL, NULL, 0);
	layer_make(space, DFW_SPACE_ALL);
}

void address_space_free(struct address_space *space)
{
	for (size_t k = 0; k < space->layers.nr; k++)
		for (size_t i = 0; i < ADDRESS_FAMILIES; i++)
			tree_free(space->layers.items[k]->families[i]);
	free(space->tombstones.items);
	arena_free(&space->arena);
}

void address_space_add(struct address_space *space, uint64_t layer, const struct dfw_addr *address,
		       uint32_t bits, uint32_t set)
{
	const struct prefix prefix = prefix_of(address, bits);
	const struct address_node *around;
	struct address_node *node = node_make(
		layer ? layer_make(space, layer) : space->layers.items[0], &prefix, &around);

	meter_add(space->meter, QUOTA_ENTRIES, 1);
	node->nr_added++;
	node_count(node, set, true);
}

int address_space_classify(struct address_space *space)
{
	int r = 0;

	for (size_t k = 0; k < space->layers.nr; k++)
		for (size_t i = 0; i < ADDRESS_FAMILIES && r == 0; i++) {
			struct address_layer *layer = space->layers.items[k];

			if (layer->id)
				copy_into(space, layer, layer->families[i]);
			if (layer->families[i])
				r = relist(space, layer->id, layer->families[i], no_class(space),
					   NULL);
		}
	return r;
}

int address_space_change(struct address_space *space, uint64_t layer,
			 const struct dfw_addr *address, uint32_t bits,
			 const struct set_changes *sets, struct address_changes *changes)
{
	const struct prefix prefix = prefix_of(address, bits);
	struct address_layer *tries = layer_make(space, layer);
	const struct address_node *around;
	struct address_node *node = node_make(tries, &prefix, &around);
	bool changed = false;
	int r = 0;

	if (layer)
		r = follow_copies(space, node, sets);
	else if (is_copied(space, &prefix))
		r = -ENOTSUP;

	if (r < 0)
		return r;
	/* Limit the number of layers, since empty ones are only freed by a full compile. */
	if (space->layers.nr > space->max_exact)
		return -ENOSPC;
	for (size_t i = 0; i < sets->nr_join; i++)
		changed |= node_count(node, sets->join[i], true);
	for (size_t i = 0; i < sets->nr_leave; i++)
		changed |= node_count(node, sets->leave[i], false);
	/* In a single address space the node also counts the sets copied from DFW_SPACE_ALL, so
	 * node_count() may miss a change. Assume that there is one. */
	changed |= layer != DFW_SPACE_ALL;
	if (changed)
		r = relist(space, layer, node, around ? around->class : no_class(space), changes);
	if (r < 0 || node->nr_own)
		return r;
	if (node->listed && bits == DFW_ADDR_BITS && changed)
		*list_push(NULL, &space->tombstones) = (struct space_address){*address, layer};
	if (!node->listed)
		node_remove(tries, &prefix);
	return 0;
}

int address_space_pair(struct address_space *space, uint64_t layer, const struct dfw_addr *key,
		       uint32_t class, const struct set_list *sets, struct address_changes *changes)
{
	const struct prefix prefix = prefix_of(key, DFW_ADDR_BITS);
	const struct address_node *around;
	struct address_node *node = node_make(layer_make(space, layer), &prefix, &around);
	const struct address_class *both;

	/* Forget the old sets: the key may have stood for other run-time groups before. */
	node->nr_own = 0;
	list_for_each (set, sets)
		node_count(node, *set, true);
	both = class_within(space, space->classes.items[class], node);
	if (!both)
		return -ENOSPC;
	return node_list(space, layer, node, both, changes);
}

int address_space_purge(struct address_space *space, size_t max, struct address_changes *changes)
{
	int r = 0;

	while (space->tombstones.nr && changes->nr < max && r == 0) {
		const struct space_address *tombstone =
			&space->tombstones.items[--space->tombstones.nr];
		const struct prefix prefix = prefix_of(&tombstone->address, DFW_ADDR_BITS);
		struct address_layer *layer = layer_make(space, tombstone->space);
		struct address_node *node = node_find(layer, &prefix);

		if (!node || node->nr_own || !node->listed)
			continue;
		r = node_list(space, layer->id, node, NULL, changes);
		node_remove(layer, &prefix);
	}
	return r;
}

uint32_t address_space_class(const struct address_space *space, uint64_t layer,
			     const struct dfw_addr *address)
{
	const struct prefix prefix = prefix_of(address, DFW_ADDR_BITS);
	const struct address_node *found = innermost(layer_find(space, layer), &prefix);

	if (!found)
		return 0;
	return found->class->id;
}

bool address_space_exact(const struct address_space *space, uint64_t layer,
			 const struct dfw_addr *address, uint32_t *class)
{
	const struct prefix prefix = prefix_of(address, DFW_ADDR_BITS);
	const struct address_node *node = node_find(layer_find(space, layer), &prefix);

	if (!node || !node->listed)
		return false;
	*class = node->class->id;
	return true;
}

static int each_node(const struct address_node *node, address_space_visit *each, void *data)
{
	struct dfw_addr address;
	int r = 0;

	if (!node)
		return 0;
	if (node->listed) {
		address = address_of_prefix(&node->prefix);
		r = each(data, &address, node->prefix.bits, node->class->id);
	}
	if (r == 0)
		r = each_node(node->children[0], each, data);
	if (r < 0)
		return r;
	return each_node(node->children[1], each, data);
}

int address_space_each(const struct address_space *space, uint64_t layer, address_space_visit *each,
		       void *data)
{
	int r = 0;

	for (size_t i = 0; i < ADDRESS_FAMILIES && r >= 0; i++)
		r = each_node(layer_find(space, layer)->families[i], each, data);
	return r;
}

int address_space_within(const struct address_space *space, uint64_t layer,
			 const struct dfw_addr *address, uint32_t bits, address_space_visit *each,
			 void *data, uint32_t *class)
{
	const struct prefix prefix = prefix_of(address, bits);
	const struct address_node *node = subtree(layer_find(space, layer), &prefix);
	const struct address_node *around = innermost(layer_find(space, layer), &prefix);
	int r;

	*class = around ? around->class->id : 0;
	if (!node)
		return 0;
	if (node->prefix.bits > bits)
		return each_node(node, each, data);
	r = each_node(node->children[0], each, data);
	if (r < 0)
		return r;
	return each_node(node->children[1], each, data);
}
