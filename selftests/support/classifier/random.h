/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_RANDOM_H
#define SELFTESTS_RANDOM_H

/* Random numbers that a seed repeats on every machine: xorshift64* (Vigna 2016). */
#include <stdint.h>

/* *state must not be 0. */
static inline uint32_t random_next(uint64_t *state)
{
	*state ^= *state >> 12;
	*state ^= *state << 25;
	*state ^= *state >> 27;
	return (uint32_t)((*state * 0x2545f4914f6cdd1dULL) >> 32);
}

/* The state for tests that need only one sequence. */
static uint64_t random_state = 1;

static inline uint32_t below(uint32_t limit)
{
	return random_next(&random_state) % limit;
}

static inline bool one_in(uint32_t n)
{
	return below(n) == 0;
}

#define AMONG(...)                                                  \
	({                                                          \
		const uint32_t choices[] = {__VA_ARGS__};           \
		choices[below(sizeof(choices) / sizeof(*choices))]; \
	})

#endif
