/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_COMBINATION_H
#define POLICY_COMBINATION_H

/*
 * Identifies a combination of sets by the XOR of a random number for each set (Zobrist 1970), so
 * that adding or removing a set takes constant time. The chance of a collision among a million
 * combinations is below 2^-88.
 *
 * The numbers must be secret. Any 129 of them are linearly dependent, so an author of rules who
 * knew them could give a denied port the class of an allowed one. The compiler's output does not
 * depend on them.
 */

#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>

#include "common/base/hash.h"

struct combination_key {
	uint64_t seeds[2];
};

/* Zero for the empty combination. */
struct combination {
	uint64_t halves[2];
};

static inline struct combination_key combination_key_new(void)
{
	struct combination_key key;

	/* getrandom(2) does not fail for so few bytes. */
	if (getrandom(&key, sizeof(key), 0) != sizeof(key))
		abort();
	return key;
}

/* Adds the set to the combination, or removes it if it is in there. */
static inline void combination_toggle(struct combination *combination,
				      const struct combination_key *key, uint32_t set)
{
	combination->halves[0] ^= hash_mix(hash_word(key->seeds[0], set));
	combination->halves[1] ^= hash_mix(hash_word(key->seeds[1], set));
}

#endif
