// SPDX-License-Identifier: GPL-2.0
/* Keeps the addresses that were added to groups at run time. Addresses that were added to the same
 * groups share a class. */
#include <stdlib.h>
#include <string.h>

#include <dfw/name.h>

#include "policy/address_list.h"
#include "common/base/addr.h"
#include "common/base/hash.h"
#include "common/base/sorted.h"
#include "common/base/util.h"
#include "common/base/ranges.h"

/* ---- Classes --------------------------------------------------------------------------------- */

/* Returns the index of the first class whose id is at least the given one. */
static size_t place_of_class(const struct address_list *list, uint32_t id)
{
	return LOWER_BOUND(i, 0, list->nr_classes, list->classes[i]->id < id);
}

struct list_class *address_list_class(const struct address_list *list, uint32_t id)
{
	const size_t at = place_of_class(list, id);

	if (at < list->nr_classes && list->classes[at]->id == id)
		return list->classes[at];
	return NULL;
}

static bool same_groups(const struct list_class *a, const struct list_class *b)
{
	for (size_t i = 0; a->nr_groups == b->nr_groups && i < a->nr_groups; i++)
		if (strcmp(a->groups[i].name, b->groups[i].name) != 0)
			return false;
	return a->nr_groups == b->nr_groups;
}

static struct list_class *copy_class(const struct list_class *class)
{
	const size_t bytes = sizeof(*class) + class->nr_groups * sizeof(class->groups[0]);

	return memcpy(must_have(malloc(bytes)), class, bytes);
}

/* Takes ownership of the class, whose id is not in use. */
static void insert_class(struct address_list *list, struct list_class *class)
{
	const size_t at = place_of_class(list, class->id);

	if (ARRAY_GROW(&list->classes, list->nr_classes, &list->capacity_classes, 8) < 0)
		out_of_memory();
	memmove(&list->classes[at + 1], &list->classes[at],
		(list->nr_classes++ - at) * sizeof(struct list_class *));
	list->classes[at] = class;
}

/* Returns the id of the class that has the same groups as *class. If there is none yet, *class is
 * added to the list, which takes ownership of it. */
static uint32_t intern_class(struct address_list *list, struct list_class **class)
{
	const struct list_class *there = NULL;
	uint64_t hash = 0;
	uint32_t id;

	for (size_t i = 0; i < (*class)->nr_groups; i++)
		hash = hash_bytes(hash, (*class)->groups[i].name, strlen((*class)->groups[i].name));
	for (id = hash % DFW_LIST_SINGLE; !id || (there = address_list_class(list, id));
	     id = (id + 1) % DFW_LIST_SINGLE)
		if (there && same_groups(there, *class))
			return id;
	(*class)->id = id;
	insert_class(list, TAKE_PTR(*class));
	return id;
}

/* Returns the class that results if class `from` joins (`in`) or leaves the group. */
static uint32_t step_class(struct address_list *list, uint32_t from, struct listed_group group,
			   bool in)
{
	const struct list_class *old = address_list_class(list, from);
	const size_t nr = old ? old->nr_groups : 0;
	_cleanup_free_ struct list_class *class =
		must_have(calloc(1, sizeof(*class) + (nr + 1) * sizeof(group)));
	size_t i = 0;

	for (; i < nr && strcmp(old->groups[i].name, group.name) < 0; i++)
		class->groups[class->nr_groups++] = old->groups[i];
	if (in)
		class->groups[class->nr_groups++] = group;
	for (; i < nr; i++)
		if (strcmp(old->groups[i].name, group.name) != 0)
			class->groups[class->nr_groups++] = old->groups[i];
	if (!class->nr_groups)
		return 0;
	return intern_class(list, &class);
}

/* ---- From prefixes to ranges ----------------------------------------------------------------- */

struct list_range prefix_span(const struct dfw_addr *address, uint32_t bits)
{
	const number hosts = bits < DFW_ADDR_BITS ? LIST_LAST_ADDRESS >> bits : 0;
	const number first = addr_number(address) & ~hosts;

	return (struct list_range){.first = first, .last = first | hosts};
}

static struct number_range span_of(const struct group_prefix *prefix)
{
	const struct list_range span = prefix_span(&prefix->address, prefix->bits);

	return (struct number_range){span.first, span.last};
}

static void free_spans(struct ranges *spans)
{
	free(spans->items);
}

/* Appends a range that does not begin before the last one, or lengthens that. */
static void append_span(struct ranges *spans, struct number_range span)
{
	struct number_range *last = spans->nr ? &spans->items[spans->nr - 1] : NULL;

	if (last && (span.low <= last->high || span.low - 1 == last->high))
		last->high = MAX(last->high, span.high);
	else
		ranges_add(NULL, spans, span.low, span.high);
}

/* An IPv6 prefix has neither the IPv4 addresses nor the pseudo-addresses of host names. */
static void append_prefix(struct ranges *spans, const struct group_prefix *prefix)
{
	static const struct group_prefix holes[] = {
		{{.bytes = {[10] = 0xff, 0xff}}, .bits = DFW_V4_PREFIX_BITS},
		{{.bytes = {DFW_NAME_FIRST >> 8, DFW_NAME_FIRST & 0xff}}, .bits = DFW_NAME_BITS},
	};
	struct number_range rest = span_of(prefix);
	const bool may_meet_hole =
		!addr_is_v4(&prefix->address) && prefix->address.bytes[0] == DFW_NAME_FIRST >> 8;

	for (size_t i = 0; may_meet_hole && i < ARRAY_SIZE(holes); i++) {
		const struct number_range hole = span_of(&holes[i]);

		if (hole.high < rest.low || rest.high < hole.low)
			continue;
		if (rest.low < hole.low)
			append_span(spans, (struct number_range){rest.low, hole.low - 1});
		if (rest.high <= hole.high)
			return;
		rest.low = hole.high + 1;
	}
	append_span(spans, rest);
}

/* Returns the union of two malloc'd sets, and frees them. */
static struct ranges unite_spans(struct ranges a, struct ranges b)
{
	struct ranges both = {};

	if (!b.nr) {
		free(b.items);
		return a;
	}
	for (size_t i = 0, k = 0; i < a.nr || k < b.nr;) {
		if (k == b.nr || (i < a.nr && a.items[i].low < b.items[k].low))
			append_span(&both, a.items[i++]);
		else
			append_span(&both, b.items[k++]);
	}
	free(a.items);
	free(b.items);
	return both;
}

/* Returns the addresses of `nr` sorted prefixes as malloc'd ranges. It is a merge sort, in which
 * the prefixes of one length are in order already. */
static struct ranges spans_of(const struct group_prefix *prefixes, size_t nr)
{
	struct ranges spans = {};

	if (nr && prefixes[0].bits != prefixes[nr - 1].bits) {
		const uint32_t middle = (prefixes[0].bits + prefixes[nr - 1].bits) / 2;
		const size_t split = LOWER_BOUND(i, 0, nr, prefixes[i].bits <= middle);

		return unite_spans(spans_of(prefixes, split),
				   spans_of(&prefixes[split], nr - split));
	}
	for (size_t i = 0; i < nr; i++)
		append_prefix(&spans, &prefixes[i]);
	return spans;
}

/* Returns the members that overlap one of the spans. It skips the others. */
static struct prefix_list members_in_spans(const struct packed_list *members,
					   const struct ranges *spans)
{
	struct packed_cursor cursor = {.list = members};
	const struct group_prefix *member = packed_current(&cursor);
	struct prefix_list found = {};

	while (member && spans->nr) {
		const struct number_range own = span_of(member);
		const size_t k = LOWER_BOUND(i, 0, spans->nr, spans->items[i].high < own.low);
		struct group_prefix next = {.bits = member->bits};

		if (k == spans->nr) {
			next.bits++;
		} else if (spans->items[k].low <= own.high) {
			*list_push(NULL, &found) = *member;
		} else {
			next.address = addr_of_number(spans->items[k].low);
			addr_mask(&next.address, next.bits);
		}
		packed_next(&cursor);
		member = packed_seek(&cursor, &next);
	}
	return found;
}

struct prefix_list members_overlapping(const struct packed_list *members,
				       const struct prefix_list *prefixes)
{
	_cleanup_(free_spans) struct ranges spans = {};

	if (members->nr)
		spans = spans_of(prefixes->items, prefixes->nr);
	return members_in_spans(members, &spans);
}

/* ---- Changing -------------------------------------------------------------------------------- */

/* Makes addresses join a group, or leave it. */
struct list_step {
	struct address_list *list;
	struct listed_group group;
	bool in;
	uint32_t from, to; /* the result of the last call of step_class() */
};

static int plan_range(void *data, const struct list_range *range)
{
	struct list_step *step = data;

	if (range->class != step->from) {
		step->from = range->class;
		step->to = step_class(step->list, step->from, step->group, step->in);
	}
	if (step->to != step->from)
		*list_push(NULL, &step->list->next) = (struct list_range){
			range->first, range->last, .class = step->to, .previous = step->from};
	return 0;
}

void address_list_plan(struct address_list *list, const struct member_changes *changes,
		       const struct packed_list *members)
{
	_cleanup_(free_spans) struct ranges removed =
		spans_of(changes->removed.items, changes->removed.nr);
	_cleanup_prefixes_ struct prefix_list staying = members_in_spans(members, &removed);
	_cleanup_(free_spans) struct ranges joining =
		unite_spans(spans_of(changes->added.items, changes->added.nr),
			    spans_of(staying.items, staying.nr));
	const struct listed_group group = {changes->group, changes->space};
	struct list_step join = {list, group, .in = true, .from = DFW_LIST_SINGLE};
	struct list_step leave = {list, group, .in = false, .from = DFW_LIST_SINGLE};
	const struct ranges *leaving = &removed;
	_cleanup_arena_ struct arena arena = {};

	if (removed.nr)
		leaving = ranges_both(&arena, &removed,
				      ranges_others(&arena, &joining, LIST_LAST_ADDRESS));
	for (size_t i = 0, k = 0; i < joining.nr || k < leaving->nr;) {
		const bool in = k == leaving->nr ||
				(i < joining.nr && joining.items[i].low < leaving->items[k].low);
		const struct number_range span = in ? joining.items[i++] : leaving->items[k++];

		list_tree_each(&list->now, span.low, span.high, plan_range, in ? &join : &leave);
	}
}

void address_list_commit(struct address_list *list)
{
	list_for_each (range, &list->next) {
		const number nr = range->last - range->first + 1;

		if (range->previous)
			address_list_class(list, range->previous)->users -= nr;
		if (range->class)
			address_list_class(list, range->class)->users += nr;
	}
	list_tree_set(&list->now, &list->next);
	address_list_cancel(list);
}

void address_list_cancel(struct address_list *list)
{
	size_t nr = 0;

	free(list->next.items);
	list->next = (struct list_ranges){};
	list->successor = (struct list_tree){};
	for (size_t i = 0; i < list->nr_classes; i++)
		if (list->classes[i]->users)
			list->classes[nr++] = list->classes[i];
		else
			free(list->classes[i]);
	list->nr_classes = nr;
}

bool address_list_announce(struct address_list *list, const struct address_list *successor)
{
	for (size_t i = 0; i < successor->nr_classes; i++) {
		const struct list_class *class = successor->classes[i];
		const struct list_class *there = address_list_class(list, class->id);
		struct list_class *unused;

		if (there && !same_groups(there, class))
			return false;
		if (there)
			continue;
		unused = copy_class(class);
		unused->users = 0;
		insert_class(list, unused);
	}
	list->successor = successor->now;
	return true;
}

struct address_list address_list_copy(const struct address_list *list)
{
	const size_t bytes = list->now.nr * sizeof(*list->now.items);
	struct address_list copy = {.now = list->now};

	list_set_storage(&copy.now, nullptr, 0);
	if (bytes) {
		list_set_storage(&copy.now, must_have(malloc(bytes)), list->now.nr);
		memcpy(copy.now.items, list->now.items, bytes);
	}
	for (size_t i = 0; i < list->nr_classes; i++)
		insert_class(&copy, copy_class(list->classes[i]));
	return copy;
}

void address_list_free(struct address_list *list)
{
	for (size_t i = 0; i < list->nr_classes; i++)
		free(list->classes[i]);
	free(list->classes);
	list_tree_free(&list->now);
	free(list->next.items);
	*list = (struct address_list){};
}
