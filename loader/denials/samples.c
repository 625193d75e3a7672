// SPDX-License-Identifier: GPL-2.0
/* Evaluates the operands of rules for many vports and addresses at once. */
#include "loader/denials/samples.h"
#include "common/base/addr.h"
#include "libdfw/model/policy/policy_members.h"

#define MEMBERS_PER_LIST 64 /* that stand for a list of run-time members */

enum exclusions { WITH_EXCLUSIONS, WITHOUT_EXCLUSIONS, EXCLUSION_MODES };

struct group_rows {
	uint64_t *cached[EXCLUSION_MODES];
	LIST_OF(const struct member_group *) lists;
};

/* ---- The samples ----------------------------------------------------------------------------- */

bool samples_add_vport(struct samples *samples, const struct policy_vport *vport)
{
	if (hash_table_find_name(&samples->names, vport->name))
		return false;
	hash_table_add_name(samples->arena, &samples->names, vport->name, samples);
	*list_push(samples->arena, &samples->vports) = *vport;
	return true;
}

static void add_if_selected(struct samples *samples, const struct policy_vport *vport,
			    const struct operand_list *selectors)
{
	if (!selectors || vport_meant_by_list(&(struct vport_query){.vport = vport}, selectors))
		samples_add_vport(samples, vport);
}

void samples_add_estate(struct samples *samples, const struct realised *realised,
			const struct operand_list *selectors)
{
	const struct machine_set *machines = realised->remote.machines;

	for (size_t i = 0; i < realised->vports->nr; i++) {
		const struct policy_vport vport = vport_of_spec(realised->vports->list[i]->spec);

		add_if_selected(samples, &vport, selectors);
	}
	for (size_t i = 0; i < realised->remote.nr; i++)
		add_if_selected(samples, &realised->remote.list[i]->vport, selectors);
	for (size_t i = 0; i < machine_set_size(machines); i++)
		add_if_selected(samples, &machines->vports.items[i]->vport, selectors);
}

void samples_add_prefix(struct samples *samples, const struct dfw_addr *address, uint32_t bits)
{
	struct dfw_addr last = *address;

	*list_push(samples->arena, &samples->addresses) = *address;
	for (uint32_t bit = bits; bit < DFW_ADDR_BITS; bit++)
		last.bytes[bit / 8] |= (uint8_t)(0x80 >> bit % 8);
	if (bits < DFW_ADDR_BITS)
		*list_push(samples->arena, &samples->addresses) = last;
}

static void add_operands(struct samples *samples, const struct operand_list *list,
			 const struct prefix_list *near)
{
	struct model_prefix prefix;

	list_for_each (operand, list)
		for (size_t n = 0; operand_prefix(operand, n, &prefix); n++) {
			const struct group_prefix one = {.address = prefix.address,
							 .bits = prefix.bits};

			if (!near || prefix_list_overlapping(near, &one))
				samples_add_prefix(samples, &one.address, one.bits);
		}
}

static void add_some_members(struct samples *samples, const struct packed_list *list,
			     const struct prefix_list *near)
{
	_cleanup_prefixes_ struct prefix_list found = {};

	if (near)
		found = members_overlapping(list, near);
	for (size_t i = 0; i < (near ? found.nr : list->nr) && i < MEMBERS_PER_LIST; i++) {
		const struct group_prefix one = near ? found.items[i] : packed_list_item(list, i);

		samples_add_prefix(samples, &one.address, one.bits);
	}
}

void samples_add_groups(struct samples *samples, const struct policy *policy,
			const struct group_members *members, const struct prefix_list *near)
{
	list_for_each (group, &policy->groups) {
		if (!(*group)->has_addresses && !(*group)->excepts_addresses)
			continue;
		add_operands(samples, &(*group)->members, near);
		add_operands(samples, &(*group)->exceptions, near);
	}
	for (size_t i = 0; i < members->nr_groups; i++)
		add_some_members(samples, &members->groups[i].list, near);
}

void samples_add_ends(struct samples *samples, const struct rule *rule,
		      const struct prefix_list *near)
{
	add_operands(samples, &rule->from, near);
	add_operands(samples, &rule->to, near);
}

void samples_add_named(struct samples *samples, const struct policy *policy,
		       const struct group_members *members, const struct prefix_list *near)
{
	samples_add_groups(samples, policy, members, near);
	for (size_t i = 0; i < policy->nr_rules; i++)
		samples_add_ends(samples, policy->rules[i], near);
}

static int compare_addresses(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct dfw_addr));
}

void samples_drop_repeated(struct samples *samples)
{
	struct dfw_addr *addresses = samples->addresses.items;
	size_t nr = 0;

	list_sort(&samples->addresses, compare_addresses);
	list_for_each (address, &samples->addresses)
		if (!nr || compare_addresses(address, &addresses[nr - 1]) != 0)
			addresses[nr++] = *address;
	samples->addresses.nr = nr;
}

const char *samples_row_text(const struct samples *samples, size_t row)
{
	const struct policy_vport *vport;
	char text[ADDR_TEXT_LEN];

	if (row >= samples->vports.nr) {
		addr_format(&samples->addresses.items[row - samples->vports.nr], text);
		return arena_strdup(samples->arena, text);
	}
	vport = &samples->vports.items[row];
	if (vport_is_machine(vport))
		return arena_printf(samples->arena, "machine %s", machine_plain_name(vport->name));
	return arena_printf(samples->arena, "vport %s", vport->name);
}

/* ---- Setting up ------------------------------------------------------------------------------ */

uint64_t *selection_new_bitmap(const struct selection *selection)
{
	return arena_new(selection->samples->arena, uint64_t, selection->words);
}

static int by_address(const void *left, const void *right)
{
	const struct group_prefix *a = left, *b = right;

	return memcmp(&a->address, &b->address, sizeof(a->address));
}

static void add_owner(struct selection *selection, const struct dfw_addr *address, size_t row)
{
	*list_push(selection->samples->arena, &selection->owners) = (struct group_prefix){
		.address = *address, .bits = DFW_ADDR_BITS, .class = (uint32_t)row};
}

static void index_addresses(struct selection *selection)
{
	const struct samples *samples = selection->samples;
	struct prefix_list *distinct = &selection->distinct;

	for (size_t row = 0; row < samples->vports.nr; row++) {
		const struct policy_vport *vport = &samples->vports.items[row];

		for (size_t i = 0; i < vport->nr_addresses; i++)
			add_owner(selection, &vport->addresses[i], row);
		for (size_t i = 0; i < vport->nr_prefixes; i++)
			add_owner(selection, &vport->prefixes[i].address, row);
	}
	for (size_t i = 0; i < samples->addresses.nr; i++)
		add_owner(selection, &samples->addresses.items[i], samples->vports.nr + i);
	list_sort(&selection->owners, by_address);
	list_for_each (owner, &selection->owners)
		if (!distinct->nr || by_address(owner, &distinct->items[distinct->nr - 1]) != 0)
			*list_push(samples->arena, distinct) = *owner;
}

void selection_init(struct selection *selection)
{
	const struct samples *samples = selection->samples;
	const struct group_members *members = selection->members;

	selection->words = samples_stranger(samples) / 64 + 1;
	selection->known = selection_new_bitmap(selection);
	selection->local = selection_new_bitmap(selection);
	for (size_t row = 0; row < samples->vports.nr; row++) {
		if (selection->unknown && bitmap_test(selection->unknown, row))
			continue;
		bitmap_set(selection->known, row);
		if (!vport_is_machine(&samples->vports.items[row]))
			bitmap_set(selection->local, row);
	}
	vport_bitmaps_init(&selection->bitmaps, samples->arena, selection->policy,
			   samples->vports.items, samples->vports.nr);
	index_addresses(selection);
	selection->groups =
		arena_new(samples->arena, struct group_rows, selection->policy->groups.nr);
	for (size_t i = 0; i < members->nr_groups; i++) {
		const struct group *group =
			policy_members_target(selection->policy, members->groups[i].name, NULL);

		if (group)
			*list_push(samples->arena, &selection->groups[group->index].lists) =
				&members->groups[i];
	}
}

/* ---- Addresses ------------------------------------------------------------------------------- */

static void mark_prefix(struct selection *selection, const struct group_prefix *prefix,
			uint64_t *rows)
{
	const struct prefix_list *owners = &selection->owners;
	size_t low = 0, high = owners->nr;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (by_address(&owners->items[middle], prefix) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	for (size_t i = low; i < owners->nr; i++, selection->steps++) {
		if (!prefix_has(&prefix->address, prefix->bits, &owners->items[i].address))
			break;
		bitmap_set(rows, owners->items[i].class);
	}
}

static void mark_list(struct selection *selection, const struct member_group *list, uint64_t *rows)
{
	const struct proposed_change *change = selection->change;
	_cleanup_prefixes_ struct prefix_list near = {};

	if (list->list.nr < selection->distinct.nr)
		near = packed_list_unpack(&list->list);
	else
		near = members_overlapping(&list->list, &selection->distinct);
	if (change && change->action == MEMBERS_REMOVE && streq(change->group, list->name))
		prefix_list_remove(&near, change->members);
	list_for_each (member, &near)
		mark_prefix(selection, member, rows);
}

static void mark_added_members(struct selection *selection, const struct group *group,
			       uint64_t *rows)
{
	const struct proposed_change *change = selection->change;

	list_for_each (list, &selection->groups[group->index].lists)
		mark_list(selection, *list, rows);
	if (change && change->action == MEMBERS_ADD &&
	    policy_members_target(selection->policy, change->group, NULL) == group)
		list_for_each (member, change->members)
			mark_prefix(selection, member, rows);
}

/* ---- Operands -------------------------------------------------------------------------------- */

static void mark_all(const struct selection *selection, uint64_t *rows)
{
	const size_t stranger = samples_stranger(selection->samples);

	memset(rows, 0xff, selection->words * sizeof(*rows));
	rows[stranger / 64] = UINT64_MAX >> (63 - stranger % 64);
}

static const uint64_t *rows_of_group(struct selection *selection, const struct group *group,
				     enum exclusions mode);

static void mark_operand(struct selection *selection, const struct operand *operand,
			 enum exclusions mode, uint64_t *rows)
{
	struct model_prefix prefix;
	const uint64_t *more;

	selection->steps += selection->words;
	if (operand->kind == OPERAND_ANY) {
		mark_all(selection, rows);
	} else if (operand->kind == OPERAND_PREFIX) {
		for (size_t n = 0; operand_prefix(operand, n, &prefix); n++)
			mark_prefix(selection,
				    &(struct group_prefix){.address = prefix.address,
							   .bits = prefix.bits},
				    rows);
	} else if (operand->kind == OPERAND_GROUP) {
		more = rows_of_group(selection, operand->group, mode);
		for (size_t word = 0; word < selection->words; word++)
			rows[word] |= more[word];
	} else if (selection->samples->vports.nr) {
		more = vport_bitmap_of(&selection->bitmaps, operand);
		for (size_t word = 0; word * 64 < selection->samples->vports.nr; word++)
			rows[word] |= more[word] & selection->known[word];
	}
}

/* Returns the expression without its negated parts, or NULL if it then holds for every vport. */
static struct tag_expr *wanted_tags(struct arena *arena, struct tag_expr *tag)
{
	struct tag_expr wanted = {.kind = tag->kind, .depth = tag->depth};

	if (tag->kind == TAG_NOT)
		return NULL;
	if (tag->kind != TAG_AND && tag->kind != TAG_OR)
		return tag;
	list_for_each (child, &tag->children) {
		struct tag_expr *part = wanted_tags(arena, *child);

		if (part)
			*list_push(arena, &wanted.children) = part;
		else if (tag->kind == TAG_OR)
			return NULL;
	}
	if (!wanted.children.nr)
		return NULL;
	return arena_copy(arena, &wanted, sizeof(wanted));
}

/* `only tag app=web` is stored as the exception `not tag not app=web`. Like `tag app=web`, it asks
 * for a tag, and does not single out the vports that lack it. This marks those. */
static void mark_lacking(struct selection *selection, const struct operand *exception,
			 uint64_t *rows)
{
	struct tag_expr *wanted, lacks = {.kind = TAG_NOT};
	struct operand lacking = *exception;

	if (exception->kind != OPERAND_TAG || exception->tag->kind != TAG_NOT)
		return;
	wanted = wanted_tags(selection->samples->arena, exception->tag->children.items[0]);
	if (!wanted)
		return;
	*list_push(selection->samples->arena, &lacks.children) = wanted;
	lacking.tag = &lacks;
	mark_operand(selection, &lacking, WITH_EXCLUSIONS, rows);
}

static void clear_excluded(struct selection *selection, const struct operand_list *list,
			   enum exclusions mode, uint64_t *rows)
{
	_cleanup_free_ uint64_t *excluded = NULL;

	list_for_each (operand, list) {
		if (!operand->negated)
			continue;
		if (!excluded)
			excluded = must_have(calloc(selection->words, sizeof(*excluded)));
		if (mode == WITH_EXCLUSIONS)
			mark_operand(selection, operand, WITH_EXCLUSIONS, excluded);
		else
			mark_lacking(selection, operand, excluded);
	}
	for (size_t word = 0; excluded && word < selection->words; word++)
		rows[word] &= ~excluded[word];
}

static const uint64_t *rows_of_group(struct selection *selection, const struct group *group,
				     enum exclusions mode)
{
	uint64_t **rows = &selection->groups[group->index].cached[mode];

	if (*rows)
		return *rows;
	*rows = selection_new_bitmap(selection);
	mark_added_members(selection, group, *rows);
	list_for_each (member, &group->members)
		mark_operand(selection, member, mode, *rows);
	clear_excluded(selection, &group->exceptions, mode, *rows);
	return *rows;
}

static void select_rows(struct selection *selection, const struct operand_list *list,
			enum exclusions mode, uint64_t *rows)
{
	bool only_negated = true;

	selection->steps += selection->words;
	memset(rows, 0, selection->words * sizeof(*rows));
	list_for_each (operand, list) {
		if (operand->negated)
			continue;
		mark_operand(selection, operand, mode, rows);
		only_negated = false;
	}
	if (only_negated)
		mark_all(selection, rows);
	clear_excluded(selection, list, mode, rows);
}

void selection_of_list(struct selection *selection, const struct operand_list *list, uint64_t *rows)
{
	select_rows(selection, list, WITH_EXCLUSIONS, rows);
}

void selection_of_excluded(struct selection *selection, const struct operand_list *list,
			   uint64_t *rows)
{
	_cleanup_free_ uint64_t *selected = must_have(calloc(selection->words, sizeof(*selected)));

	select_rows(selection, list, WITHOUT_EXCLUSIONS, rows);
	select_rows(selection, list, WITH_EXCLUSIONS, selected);
	for (size_t word = 0; word < selection->words; word++)
		rows[word] &= ~selected[word];
}

void selection_of_scope(struct selection *selection, const struct rule *rule, uint64_t *rows)
{
	_cleanup_free_ uint64_t *of_rule = NULL;

	selection_of_list(selection, &rule->tier->applied_to, rows);
	if (!rule->applied_to.nr)
		return;
	of_rule = must_have(calloc(selection->words, sizeof(*of_rule)));
	selection_of_list(selection, &rule->applied_to, of_rule);
	for (size_t word = 0; word < selection->words; word++)
		rows[word] &= of_rule[word];
}
