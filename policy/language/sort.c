// SPDX-License-Identifier: GPL-2.0
#include <string.h>

#include "sort.h"

#define DIGIT_BITS 11
#define DIGITS	   3 /* 33 bits: the last has only ten */

static size_t digit_of(uint64_t key, unsigned int digit)
{
	return key >> (32 + digit * DIGIT_BITS) & ((1U << DIGIT_BITS) - 1);
}

/* From `keys` to `to`, by one digit. */
static void sort_digit(const uint64_t *keys, uint64_t *to, size_t nr, unsigned int digit)
{
	size_t begin[(1U << DIGIT_BITS) + 1] = {0};

	for (size_t i = 0; i < nr; i++)
		begin[digit_of(keys[i], digit) + 1]++;
	for (size_t i = 1; i < 1U << DIGIT_BITS; i++)
		begin[i] += begin[i - 1];
	for (size_t i = 0; i < nr; i++)
		to[begin[digit_of(keys[i], digit)]++] = keys[i];
}

void sort_keys(uint64_t *keys, uint64_t *spare, size_t nr)
{
	for (unsigned int digit = 0; digit < DIGITS; digit++) {
		uint64_t *sorted = digit % 2 ? keys : spare;

		sort_digit(digit % 2 ? spare : keys, sorted, nr, digit);
	}
	if (nr)
		memcpy(keys, spare, nr * sizeof(*keys));
}
