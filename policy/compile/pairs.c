// SPDX-License-Identifier: GPL-2.0
/* Combines the compiled tables with the address list, which holds the single addresses that were
 * added to groups at run time.
 *
 * Each of the two gives an address a class, a number that stands for its memberships. Every pair of
 * classes that occurs gets a table entry, whose class has the memberships of both (see
 * <dfw/ruleset.h>). The work grows with the number of pairs, not with the length of the list.
 * "Planned" addresses are those of a change to the list that is not yet committed. */
#include <errno.h>
#include <stdio.h>

#include <dfw/name.h>

#include "policy/compile/compile.h"
#include "common/base/util.h"

/* A range of the address list with more than this many addresses per class is not scanned, but
 * assumed to contain all classes. A needless pair does no harm. */
#define READ_PER_CLASS 8

/* Returns the group that "GROUP" or "GROUP@FEED" names, or NULL. */
static const struct group *listed_group(const struct compiler *compiler, const char *name)
{
	char group[MODEL_MAX_NAME + 1];

	snprintf(group, sizeof(group), "%.*s", (int)(strchrnul(name, MEMBERS_FEED) - name), name);
	return policy_group(compiler->policy, group);
}

struct pairing {
	struct compiler *compiler;
	struct address_changes *changes; /* receives the new entries; NULL during a full compile */
	struct hash_table done;		 /* the pairs that this run has made */
};

void groups_note_list(struct compiler *compiler)
{
	const struct address_list *list = compiler->list;

	for (size_t i = 0; i < list->nr_classes; i++)
		for (size_t k = 0; k < list->classes[i]->nr_groups; k++) {
			const struct group *group =
				listed_group(compiler, list->classes[i]->groups[k]);

			if (!group)
				continue;
			compiler->groups[group->index].listed = true;
			compiler->built_in_groups |= group->built_in;
		}
}

bool group_is_tracked(const struct compiler *compiler, const struct group *group)
{
	return compiler->groups[group->index].has_addresses &&
	       (!group->built_in || compiler->built_in_groups);
}

static int pair_classes(struct pairing *pairing, uint32_t class, uint32_t list_class)
{
	struct compiler *compiler = pairing->compiler;
	const struct list_class *listed = address_list_class(compiler->list, list_class);
	struct set_list sets = {};
	struct dfw_addr address;
	uint32_t number;

	dfw_pair_address(class, list_class, &address);
	if (!listed || !hash_table_number(&compiler->scratch, &pairing->done, &address,
					  sizeof(address), &number))
		return 0;
	for (size_t i = 0; i < listed->nr_groups; i++) {
		const struct group *group = listed_group(compiler, listed->groups[i]);

		if (group && !group_is_tracked(compiler, group))
			return -ENOTSUP;
		for (size_t k = 0; group && k < compiler->groups[group->index].sets.nr; k++)
			*list_push(&compiler->scratch, &sets) =
				compiler->groups[group->index].sets.items[k];
	}
	return address_space_pair(&compiler->addresses, &address, class, sets.items, sets.nr,
				  pairing->changes);
}

size_t pair_scan_limit(const struct address_list *list)
{
	return READ_PER_CLASS * list->nr_classes;
}

/* Pairs a class of the compiled tables with each class in `part`, a range of the address list. */
static int pair_part(struct pairing *pairing, uint32_t class, const struct prefix_list part)
{
	const struct address_list *list = pairing->compiler->list;
	const bool all = part.nr > pair_scan_limit(list);
	int r = 0;

	if (all) {
		for (size_t i = 0; i < list->nr_classes && r == 0; i++)
			r = pair_classes(pairing, class, list->classes[i]->id);
	} else {
		for (size_t i = 0; i < part.nr && r == 0; i++)
			r = pair_classes(pairing, class, part.items[i].class);
	}
	return r;
}

/* Pairs the class of a prefix with the current and the planned classes of the run-time addresses
 * inside it. */
static int pair_element(void *data, const struct dfw_addr *address, uint32_t bits, uint32_t class)
{
	struct pairing *pairing = data;
	const struct address_list *list = pairing->compiler->list;
	int r = pair_part(pairing, class, prefix_list_within(&list->now, address, bits));

	if (r != 0)
		return r;
	return pair_part(pairing, class, prefix_list_within(&list->next, address, bits));
}

int pair_prefix(struct compiler *compiler, uint64_t layer, const struct dfw_addr *address,
		uint32_t bits, struct address_changes *changes)
{
	struct pairing pairing = {.compiler = compiler, .changes = changes};
	uint32_t class;
	int r;

	if (!compiler->list->nr_classes)
		return 0;
	/* Pairs have a tree of their own, so they do not disturb this walk. */
	r = address_space_within(&compiler->addresses, layer, address, bits, pair_element, &pairing,
				 &class);
	if (r != 0)
		return r;
	return pair_element(&pairing, address, bits, class);
}

/* Makes the pairs for the table entries that belong to a single address space. */
static int pair_layers(struct pairing *pairing)
{
	const struct address_space *space = &pairing->compiler->addresses;
	int r = 0;

	for (size_t i = 1; i < space->layers.nr && r == 0; i++)
		r = address_space_each(space, space->layers.items[i]->id, pair_element, pairing);
	return r;
}

void pair_all(struct compiler *compiler)
{
	static const struct {
		struct dfw_addr address;
		uint32_t bits;
	} families[] = {
		{{}, 0},
		{{.bytes = {[10] = 0xff, 0xff}}, DFW_V4_PREFIX_BITS},
		{{.bytes = {DFW_NAME_FIRST >> 8, DFW_NAME_FIRST & 0xff}}, DFW_NAME_BITS},
	};

	/* These calls cannot fail: the tables have no size limit yet, and groups_note_list() has
	 * registered all groups of the list. */
	for (size_t i = 0; i < ARRAY_SIZE(families); i++)
		pair_prefix(compiler, DFW_SPACE_ALL, &families[i].address, families[i].bits, NULL);
	if (compiler->list->nr_classes)
		pair_layers(&(struct pairing){.compiler = compiler});
}

/* Makes the pairs for the planned addresses in one address space (`layer`). */
static int pair_next(struct pairing *pairing, uint64_t layer)
{
	const struct compiler *compiler = pairing->compiler;
	const struct prefix_list *next = &compiler->list->next;
	uint32_t class = 0;
	int r = 0;

	for (size_t i = 0; i < next->nr && r == 0; i++) {
		const uint32_t before = class;

		class = address_space_class(&compiler->addresses, layer, &next->items[i].address);
		if (i == 0 || class != before || next->items[i].class != next->items[i - 1].class)
			r = pair_classes(pairing, class, next->items[i].class);
	}
	return r;
}

int pair_planned(struct compiler *compiler, struct address_changes *changes)
{
	struct pairing pairing = {.compiler = compiler, .changes = changes};
	const struct address_space *space = &compiler->addresses;
	int r = pair_next(&pairing, DFW_SPACE_ALL);

	/* Choose the cheaper join: look up each planned address in each address space, or each
	 * table entry in the list. */
	if (compiler->list->next.nr * space->layers.nr > space->nr_exact + space->nr_prefixes) {
		if (r != 0)
			return r;
		return pair_layers(&pairing);
	}
	for (size_t i = 1; i < space->layers.nr && r == 0; i++)
		r = pair_next(&pairing, space->layers.items[i]->id);
	return r;
}
