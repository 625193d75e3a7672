// SPDX-License-Identifier: GPL-2.0
/* Marks the classes that some lists name with a hash of these lists. All other classes differ only
 * in their traits, so any two with the same traits stand for the rest. */
#include "policy/analyse/narrowing.h"
#include "common/base/hash.h"
#include "policy/analyse/class_index.h"

/* A class is marked if its hash is not 0. */
static void mark_class(struct arena *arena, uint64_t *hashes, struct u32_list *marked,
		       uint32_t class, uint64_t cause)
{
	if (!hashes[class])
		*list_push(arena, marked) = class;
	hashes[class] = hash_word(hashes[class], hash_mix(cause)) | 1;
}

static void mark_addresses(struct narrowing *narrowing, uint64_t key)
{
	const struct u32_list *named = hash_table_find(&narrowing->all->named, &key, sizeof(key));

	for (size_t i = 0; named && i < named->nr; i++)
		mark_class(narrowing->arena, narrowing->all->marks->of_address,
			   &narrowing->addresses, named->items[i], key);
}

static void mark_vports(struct narrowing *narrowing, size_t variant, const struct operand *operand)
{
	const struct equivalence *all = narrowing->all;
	struct vport_bitmaps *bitmaps = &all->bitmaps[variant];
	const uint64_t *selected = vport_bitmap_of(bitmaps, operand);

	for (size_t i = 0; (i = next_set_bit(selected, i, bitmaps->nr)) < bitmaps->nr; i++)
		if (all->vports.items[all->of_vport[i]]->example == &all->all_vports[i])
			mark_class(narrowing->arena, all->marks->of_vport, &narrowing->vports,
				   all->of_vport[i], (uintptr_t)operand);
}

void narrowing_add_list(struct narrowing *narrowing, size_t variant,
			const struct operand_list *list)
{
	uint32_t unused;

	if (!list->nr ||
	    !hash_table_number(narrowing->arena, &narrowing->seen, &list, sizeof(list), &unused))
		return;
	mark_addresses(narrowing, equivalence_list_key(list, false));
	mark_addresses(narrowing, equivalence_list_key(list, true));
	list_for_each (operand, list) {
		const bool selects =
			operand_is_selector(operand) || operand->kind == OPERAND_ANY_VPORT;

		if (selects && !narrowing->ignores_vports)
			mark_vports(narrowing, variant, operand);
		if (operand->kind != OPERAND_GROUP)
			continue;
		mark_addresses(narrowing, equivalence_group_key(operand->group));
		narrowing_add_list(narrowing, variant, &operand->group->members);
		narrowing_add_list(narrowing, variant, &operand->group->exceptions);
	}
}

void narrowing_keep_vport(struct narrowing *narrowing, const struct equivalent_vports *vport)
{
	struct equivalence_marks *marks = narrowing->all->marks;

	mark_class(narrowing->arena, marks->of_vport, &narrowing->vports, vport->index,
		   (uintptr_t)vport);
	list_for_each (address, &vport->given)
		mark_class(narrowing->arena, marks->of_address, &narrowing->addresses, *address,
			   *address);
}

void narrowing_compare_with(struct narrowing *narrowing, const struct equivalent_vports *vport,
			    int64_t *work)
{
	const struct equivalence *all = narrowing->all;

	if (!all->relations->keys.nr)
		return;
	list_for_each (other, &all->vports)
		mark_class(narrowing->arena, all->marks->of_vport, &narrowing->vports,
			   (*other)->index,
			   tag_relations_hash((*other)->values, vport->values, work));
}

uint64_t narrowing_of_vport(const struct narrowing *narrowing,
			    const struct equivalent_vports *vport)
{
	return hash_word(narrowing->all->marks->of_vport[vport->index], vport->traits);
}

uint64_t narrowing_of_address(const struct narrowing *narrowing, uint32_t address)
{
	return hash_word(narrowing->all->marks->of_address[address],
			 narrowing->all->addresses.items[address].traits);
}

/* ---- The result ------------------------------------------------------------------------------ */

static void add_by_traits(struct arena *arena, struct hash_table *known,
			  struct classes_by_traits *lists, uint64_t traits, uint32_t class)
{
	uint32_t id;

	if (hash_table_number(arena, known, &traits, sizeof(traits), &id))
		list_push(arena, lists);
	*list_push(arena, &lists->items[id]) = class;
}

static void sort_by_traits(const struct equivalence *all)
{
	struct equivalence_marks *marks = all->marks;
	struct hash_table vports = {}, addresses = {};

	list_for_each (vport, &all->vports)
		add_by_traits(marks->arena, &vports, &marks->vports, (*vport)->traits,
			      (*vport)->index);
	list_for_each (address, &all->addresses)
		add_by_traits(marks->arena, &addresses, &marks->addresses, address->traits,
			      address->index);
}

/* Adds the first two classes of each list that are not marked. */
static void choose_unmarked(struct arena *arena, const struct classes_by_traits *lists,
			    const uint64_t *hashes, struct u32_list *chosen)
{
	list_for_each (list, lists) {
		const size_t most = chosen->nr + 2;

		for (size_t i = 0; i < list->nr && chosen->nr < most; i++)
			if (!hashes[list->items[i]])
				*list_push(arena, chosen) = list->items[i];
	}
}

/* Whether fewer than two classes of this kind have come before. */
static bool is_wanted(struct arena *arena, struct hash_table *seen, uint64_t kind)
{
	uint32_t unused;

	for (uint64_t key[2] = {kind, 0}; key[1] < 2; key[1]++)
		if (hash_table_number(arena, seen, key, sizeof(key), &unused))
			return true;
	return false;
}

static void choose_vports(struct narrowing *narrowing, struct equivalence *result)
{
	const struct equivalence *all = narrowing->all;
	struct arena *arena = narrowing->arena;
	struct u32_list chosen = {};
	struct hash_table seen = {};

	list_for_each (class, &narrowing->vports) {
		const struct equivalent_vports *vport = all->vports.items[*class];
		const uint64_t kind = narrowing_of_vport(narrowing, vport);

		if (is_wanted(arena, &seen, kind))
			*list_push(arena, &chosen) = *class;
	}
	list_for_each (address, &result->addresses)
		list_for_each (owner, &address->owners)
			*list_push(arena, &chosen) = (*owner)->index;
	choose_unmarked(arena, &all->marks->vports, all->marks->of_vport, &chosen);
	numbers_normalise(&chosen);
	list_for_each (class, &chosen)
		*list_push(arena, &result->vports) = all->vports.items[*class];
}

static void choose_addresses(struct narrowing *narrowing, struct equivalence *result)
{
	const struct equivalence *all = narrowing->all;
	struct arena *arena = narrowing->arena;
	struct u32_list chosen = {};
	struct hash_table seen = {};

	list_for_each (class, &narrowing->vports)
		list_for_each (address, &all->vports.items[*class]->given)
			mark_class(arena, all->marks->of_address, &narrowing->addresses, *address,
				   narrowing_of_vport(narrowing, all->vports.items[*class]));
	list_for_each (class, &narrowing->addresses)
		if (is_wanted(arena, &seen, narrowing_of_address(narrowing, *class)))
			*list_push(arena, &chosen) = *class;
	choose_unmarked(arena, &all->marks->addresses, all->marks->of_address, &chosen);
	numbers_normalise(&chosen);
	list_for_each (class, &chosen)
		*list_push(arena, &result->addresses) = all->addresses.items[*class];
}

struct equivalence narrowing_result(struct narrowing *narrowing)
{
	struct equivalence result = {.relations = narrowing->all->relations};

	if (!narrowing->all->marks->addresses.nr)
		sort_by_traits(narrowing->all);
	choose_addresses(narrowing, &result);
	choose_vports(narrowing, &result);
	return result;
}

void narrowing_close(struct narrowing *narrowing)
{
	list_for_each (class, &narrowing->vports)
		narrowing->all->marks->of_vport[*class] = 0;
	list_for_each (class, &narrowing->addresses)
		narrowing->all->marks->of_address[*class] = 0;
}
