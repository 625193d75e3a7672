/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SORTED_H
#define DFW_SORTED_H

#include "common/base/util.h"

/* Compares two pointers to strings, for qsort() and bsearch(). */
static inline int compare_strings(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* The same for two int64_t. */
static inline int compare_i64(const void *a, const void *b)
{
	return COMPARE(*(const int64_t *)a, *(const int64_t *)b);
}

/* The same for two uint32_t. */
static inline int compare_u32(const void *a, const void *b)
{
	return COMPARE(*(const uint32_t *)a, *(const uint32_t *)b);
}

/*
 * Binary search. Returns the first index from `begin` to before `end` for which `sorts_before` is
 * false, or `end` if there is none. That is where a key is, or where to insert it. `sorts_before`
 * is an expression in the variable `index`, and must be true only for a leading part of the range.
 *
 *	at = LOWER_BOUND(i, 0, nr_names, strcmp(names[i], name) < 0);
 */
#define LOWER_BOUND(index, begin, end, sorts_before)                    \
	({                                                              \
		size_t _low = (begin), _high = (end);                   \
                                                                        \
		while (_low < _high) {                                  \
			const size_t index = _low + (_high - _low) / 2; \
                                                                        \
			if (sorts_before)                               \
				_low = index + 1;                       \
			else                                            \
				_high = index;                          \
		}                                                       \
		_low;                                                   \
	})

#endif
