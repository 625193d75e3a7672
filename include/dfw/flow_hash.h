/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FLOW_HASH_H
#define DFW_FLOW_HASH_H

#include <dfw/maps.h>

/* Hashes a key with the instance's secret, of DFW_HASH_WORDS. This is NH (Black et al. 1999,
 * "UMAC"): without the secret, an attacker's two keys collide with a probability of 2^-32. */
DFW_INLINE __u64 dfw_flow_hash(const volatile __u64 *secret, const struct dfw_flow_key *key)
{
	const __u64 __attribute__((may_alias)) *word = (const void *)key;
	__u64 hash = 0;

	for (unsigned int i = 0; i < DFW_HASH_WORDS; i++) {
		const __u64 mask = secret[i];
		const __u32 low = (__u32)word[i] + (__u32)mask;
		const __u32 high = (__u32)(word[i] >> 32) + (__u32)(mask >> 32);

		hash += (__u64)low * high;
	}
	/* Mix, so that every bit of the sum affects the upper bits. */
	hash ^= hash >> 32;
	return hash * 0x9e3779b97f4a7c15ULL;
}

/* Returns the word of the free lock of a flow or note whose key has this hash. It is even, and
 * never 0. */
DFW_INLINE __u32 dfw_lock_fingerprint(__u64 hash)
{
	return (__u32)(hash >> 32) << 2 | 2;
}

#endif
