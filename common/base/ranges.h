/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RANGES_H
#define DFW_RANGES_H

/*
 * Sets of numbers: addresses of one family, ports, protocols, ICMP types. A set is sorted, and its
 * ranges neither overlap nor touch, so equal sets have equal ranges. Sets are immutable once built,
 * and are stored in an arena.
 */

#include <stddef.h>
#include <stdint.h>

#include "common/base/arena.h"

typedef unsigned __int128 number;

struct number_range {
	number low;
	number high; /* inclusive */
};

struct ranges {
	struct number_range *items;
	size_t nr;
	size_t capacity;
	/* Set only for the addresses of a named set, such as an ipset, and for their complement.
	 * Each points to the named set and to the other, so that the policy can use the name. */
	void *group;
	const struct ranges *complement;
};

/* Adds a range. Call ranges_tidy() before any other use of the set. */
void ranges_add(struct arena *arena, struct ranges *set, number low, number high);
void ranges_tidy(struct ranges *set);
const struct ranges *ranges_of(struct arena *arena, number low, number high);

/* Returns the intersection. That is `a` or `b` itself if one lies within the other. */
const struct ranges *ranges_both(struct arena *arena, const struct ranges *a,
				 const struct ranges *b);
/* All numbers up to `highest` that are not in the set. */
const struct ranges *ranges_others(struct arena *arena, const struct ranges *set, number highest);
bool ranges_equal(const struct ranges *a, const struct ranges *b);
bool ranges_meet(const struct ranges *a, const struct ranges *b);
bool ranges_within(const struct ranges *inner, const struct ranges *outer);
bool ranges_have(const struct ranges *set, number value);

/* Splits the set into the fewest CIDR prefixes, and calls `each` with the first address and the
 * length of each. `bits` is the address width, 32 or 128. */
void ranges_prefixes(const struct ranges *set, unsigned int bits,
		     void (*each)(void *data, number first, unsigned int bits), void *data);

#endif
