// SPDX-License-Identifier: GPL-2.0
/* Set operations on sorted ranges of addresses, ports and other numbers. */
#include "common/base/ranges.h"

#include <stdlib.h>
#include <sys/param.h>
#include "common/base/sorted.h"
#include "common/base/util.h"

void ranges_add(struct arena *arena, struct ranges *set, number low, number high)
{
	*list_push(arena, set) = (struct number_range){low, high};
}

static int compare_ranges(const void *left, const void *right)
{
	const struct number_range *a = left, *b = right;

	return COMPARE(a->low, b->low);
}

void ranges_tidy(struct ranges *set)
{
	size_t nr = 0;

	if (set->nr)
		qsort(set->items, set->nr, sizeof(*set->items), compare_ranges);
	for (size_t i = 0; i < set->nr; i++) {
		const struct number_range next = set->items[i];
		struct number_range *last = nr ? &set->items[nr - 1] : NULL;

		/* The second test subtracts, because last->high + 1 could overflow. */
		if (last && (next.low <= last->high || next.low - 1 == last->high))
			last->high = MAX(next.high, last->high);
		else
			set->items[nr++] = next;
	}
	set->nr = nr;
}

const struct ranges *ranges_of(struct arena *arena, number low, number high)
{
	struct ranges *set = arena_alloc(arena, sizeof(*set));

	ranges_add(arena, set, low, high);
	return set;
}

/* Returns the first range that does not end below `value`, or NULL. */
static const struct number_range *range_from(const struct ranges *set, number value)
{
	const size_t at = LOWER_BOUND(i, 0, set->nr, set->items[i].high < value);

	if (at < set->nr)
		return &set->items[at];
	return NULL;
}

bool ranges_meet(const struct ranges *a, const struct ranges *b)
{
	if (a->nr > b->nr)
		return ranges_meet(b, a);
	for (size_t i = 0; i < a->nr && a->complement != b; i++) {
		const struct number_range *next = range_from(b, a->items[i].low);

		if (next && next->low <= a->items[i].high)
			return true;
	}
	return false;
}

bool ranges_within(const struct ranges *inner, const struct ranges *outer)
{
	for (size_t i = 0; i < inner->nr && inner != outer; i++) {
		const struct number_range *next = range_from(outer, inner->items[i].low);

		if (!next || next->low > inner->items[i].low || next->high < inner->items[i].high)
			return false;
	}
	return true;
}

const struct ranges *ranges_both(struct arena *arena, const struct ranges *a,
				 const struct ranges *b)
{
	struct ranges *both;

	if (ranges_within(b, a))
		return b;
	if (ranges_within(a, b))
		return a;
	both = arena_alloc(arena, sizeof(*both));
	for (size_t i = 0, j = 0; i < a->nr && j < b->nr;) {
		const struct number_range *x = &a->items[i], *y = &b->items[j];
		number low = MAX(x->low, y->low);
		number high = MIN(x->high, y->high);

		if (low <= high)
			ranges_add(arena, both, low, high);
		if (x->high < y->high)
			i++;
		else
			j++;
	}
	return both;
}

const struct ranges *ranges_others(struct arena *arena, const struct ranges *set, number highest)
{
	struct ranges *others;
	number next = 0;

	if (set->complement)
		return set->complement;
	others = arena_alloc(arena, sizeof(*others));
	for (size_t i = 0; i < set->nr; i++) {
		if (set->items[i].low > next)
			ranges_add(arena, others, next, set->items[i].low - 1);
		if (set->items[i].high >= highest)
			return others;
		next = set->items[i].high + 1;
	}
	ranges_add(arena, others, next, highest);
	return others;
}

bool ranges_equal(const struct ranges *a, const struct ranges *b)
{
	if (a->nr != b->nr)
		return false;
	for (size_t i = 0; i < a->nr && a != b; i++)
		if (a->items[i].low != b->items[i].low || a->items[i].high != b->items[i].high)
			return false;
	return true;
}

bool ranges_have(const struct ranges *set, number value)
{
	const struct number_range *next = range_from(set, value);

	return next && next->low <= value;
}

void ranges_prefixes(const struct ranges *set, unsigned int bits,
		     void (*each)(void *data, number first, unsigned int bits), void *data)
{
	for (size_t i = 0; i < set->nr; i++) {
		number low = set->items[i].low, high = set->items[i].high, last;

		do {
			unsigned int free = 0; /* host bits */

			last = low;
			while (free < bits) {
				number mask = ((((number)1 << free) - 1) << 1) | 1;

				if (low & mask || (low | mask) > high)
					break;
				last = low | mask;
				free++;
			}
			each(data, low, bits - free);
			low = last + 1;
		} while (last < high);
	}
}
