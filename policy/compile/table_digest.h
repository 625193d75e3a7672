/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_TABLE_DIGEST_H
#define POLICY_TABLE_DIGEST_H

/* dfwd reuses the kernel's tables and rule sets if new ones have the same digest. Tenants choose
 * many of the bytes, so it is a cryptographic hash (BLAKE2b, RFC 7693). With an invertible one, a
 * tenant could have another vport get its rule set. */

#include <sodium.h>

#define TABLE_DIGEST_BYTES 16

static inline void digest_begin(crypto_generichash_state *state)
{
	crypto_generichash_init(state, NULL, 0, TABLE_DIGEST_BYTES);
}

/* Adds an array and its length. `data` may be NULL if it is empty. */
static inline void digest_add(crypto_generichash_state *state, const void *data, uint64_t bytes)
{
	crypto_generichash_update(state, (const unsigned char *)&bytes, sizeof(bytes));
	if (bytes)
		crypto_generichash_update(state, data, bytes);
}

static inline void digest_end(crypto_generichash_state *state, uint8_t digest[TABLE_DIGEST_BYTES])
{
	crypto_generichash_final(state, digest, TABLE_DIGEST_BYTES);
}

#endif
