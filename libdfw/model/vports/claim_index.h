/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CLAIM_INDEX_H
#define DFW_CLAIM_INDEX_H

/* An index for finding conflicts between vports. A vport claims its uuid, its name, and each of its
 * addresses and prefixes; each claim is a key of the index. A search step takes logarithmic time.
 * It may give false positives, since names are hashed and ::/0 includes IPv4 here, so the caller
 * checks each result. */

#include "libdfw/model/vports/networks.h"
#include "policy/policy.h"

enum claim_kind { CLAIM_UUID, CLAIM_NAME, CLAIM_ADDRESS };

struct claim_key {
	struct dfw_addr value;
	uint64_t space; /* the address space, if the key is an address */
	uint8_t kind;
	uint8_t bits;	     /* the prefix length, out of 128 */
	const uint8_t *uuid; /* of the claiming vport; breaks ties between equal keys */
	void *owner;
};

/* A zeroed index is empty. */
struct claim_index {
	void *root;
	uint32_t nr_of_length[DFW_ADDR_BITS + 1];
};

#define CLAIM_KEYS_MAX (2 + VPORT_SPACES * DFW_VPORT_ADDRESSES)

/* Returns the key to search for a uuid. */
struct claim_key claim_of_uuid(const uint8_t uuid[16]);
/* Returns the key to search for a name. */
struct claim_key claim_of_name(const char *name);
/* Returns the key to search for a prefix of `bits` out of 128. */
struct claim_key claim_of_prefix(uint64_t space, const struct dfw_addr *address, uint32_t bits);

/* Returns the number of the vport's keys. */
static inline size_t nr_claims(const struct policy_vport *vport)
{
	return 2 + vport_nr_spaces(vport) * (vport->nr_addresses + vport->nr_prefixes);
}

/* Fills in the vport's keys, and returns their number. They point to `uuid` and `owner`. */
size_t claims_of_vport(const struct policy_vport *vport, const uint8_t uuid[16], void *owner,
		       struct claim_key *keys);

/* Adds keys. They must not move in memory until they are removed. */
void claim_index_add(struct claim_index *index, const struct claim_key *keys, size_t nr);
/* Removes keys that were added. */
void claim_index_remove(struct claim_index *index, const struct claim_key *keys, size_t nr);
/* Calls `each` for every key. It must not change the index. */
void claim_index_each(const struct claim_index *index,
		      void (*each)(const struct claim_key *key, void *data), void *data);
/* Returns any key of the index, or NULL if it is empty. */
const struct claim_key *claim_index_any(const struct claim_index *index);

/* A search starts with only `key` set. The index must not change during it. */
struct claim_search {
	struct claim_key key;
	/* the prefix length being searched; grows from 0 to key.bits */
	uint32_t bits;
	const struct claim_key *found; /* the last result */
};

/* Finds the next key that overlaps the search's, the enclosing ones first. Returns its owner, or
 * NULL at the end. */
void *claim_index_next(const struct claim_index *index, struct claim_search *search);

#endif
