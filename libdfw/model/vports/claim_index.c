// SPDX-License-Identifier: GPL-2.0
/* Indexes the cluster's vports by the uuids, names and addresses that they claim. */
#include <search.h>

#include "common/base/addr.h"
#include "common/base/arena.h"
#include "libdfw/model/vports/claim_index.h"
#include "common/base/hash.h"
#include "common/base/util.h"

/* ---- Keys ------------------------------------------------------------------------------------ */

struct claim_key claim_of_uuid(const uint8_t uuid[16])
{
	struct claim_key key = {.kind = CLAIM_UUID, .bits = DFW_ADDR_BITS};

	memcpy(key.value.bytes, uuid, sizeof(key.value.bytes));
	return key;
}

struct claim_key claim_of_name(const char *name)
{
	const uint64_t hash = hash_bytes(0, name, strlen(name));
	struct claim_key key = {.kind = CLAIM_NAME, .bits = DFW_ADDR_BITS};

	memcpy(key.value.bytes, &hash, sizeof(hash));
	return key;
}

struct claim_key claim_of_prefix(uint64_t space, const struct dfw_addr *address, uint32_t bits)
{
	struct claim_key key = {
		.value = *address, .space = space, .kind = CLAIM_ADDRESS, .bits = (uint8_t)bits};

	if (bits < DFW_ADDR_BITS)
		addr_mask(&key.value, bits);
	return key;
}

size_t claims_of_vport(const struct policy_vport *vport, const uint8_t uuid[16], void *owner,
		       struct claim_key *keys)
{
	size_t nr = 0;

	keys[nr++] = claim_of_uuid(uuid);
	keys[nr++] = claim_of_name(vport->name);
	for (size_t k = 0; k < vport_nr_spaces(vport); k++) {
		const uint64_t space = vport_space(vport, k);

		for (size_t i = 0; i < vport->nr_addresses; i++)
			keys[nr++] = claim_of_prefix(space, &vport->addresses[i], DFW_ADDR_BITS);
		for (size_t i = 0; i < vport->nr_prefixes; i++)
			keys[nr++] = claim_of_prefix(space, &vport->prefixes[i].address,
						     vport->prefixes[i].bits);
	}
	for (size_t i = 0; i < nr; i++) {
		keys[i].uuid = uuid;
		keys[i].owner = owner;
	}
	return nr;
}

/* ---- The tree -------------------------------------------------------------------------------- */

/* Sorts a prefix directly before everything that it contains. A search key, which has no owner,
 * precedes equal keys. */
static int by_claim(const void *a, const void *b)
{
	const struct claim_key *left = a, *right = b;
	int order = left->kind - right->kind;

	if (order == 0)
		order = COMPARE(left->space, right->space);
	if (order == 0)
		order = memcmp(&left->value, &right->value, sizeof(left->value));
	if (order == 0)
		order = left->bits - right->bits;

	if (order != 0)
		return order;
	if (!left->uuid)
		return -1;
	order = memcmp(left->uuid, right->uuid, 16);
	if (order != 0)
		return order;
	return COMPARE((uintptr_t)a, (uintptr_t)b);
}

void claim_index_add(struct claim_index *index, const struct claim_key *keys, size_t nr)
{
	for (size_t i = 0; i < nr; i++) {
		must_have(tsearch(&keys[i], &index->root, by_claim));
		index->nr_of_length[keys[i].bits]++;
	}
}

void claim_index_remove(struct claim_index *index, const struct claim_key *keys, size_t nr)
{
	for (size_t i = 0; i < nr; i++) {
		tdelete(&keys[i], &index->root, by_claim);
		index->nr_of_length[keys[i].bits]--;
	}
}

struct key_visit {
	void (*each)(const struct claim_key *key, void *data);
	void *data;
};

static void visit_key(const void *node, VISIT when, void *data)
{
	const struct key_visit *visit = data;

	if (when == postorder || when == leaf)
		visit->each(*(const struct claim_key *const *)node, visit->data);
}

void claim_index_each(const struct claim_index *index,
		      void (*each)(const struct claim_key *key, void *data), void *data)
{
	twalk_r(index->root, visit_key, &(struct key_visit){each, data});
}

const struct claim_key *claim_index_any(const struct claim_index *index)
{
	if (!index->root)
		return NULL;
	return *(const struct claim_key *const *)index->root;
}

/* ---- Searching ------------------------------------------------------------------------------- */

struct descent {
	const struct claim_key *after;
	const struct claim_key **least;
};

/* A comparator that makes tfind() search for the successor of `descent->after`. It never reports a
 * match, so tfind() descends to a leaf. The last key at which it turns left is the successor, which
 * is left in *descent->least. */
static int descend(const void *data, const void *key)
{
	const struct descent *descent = data;

	if (by_claim(descent->after, key) >= 0)
		return 1;
	*descent->least = key;
	return -1;
}

/* Returns the first key after this one, or NULL. */
static const struct claim_key *key_after(const struct claim_index *index,
					 const struct claim_key *after)
{
	const struct claim_key *least = NULL;

	tfind(&(struct descent){after, &least}, &index->root, descend);
	return least;
}

/* Whether the key is `wanted`. With `inside`, it may also lie in that prefix. */
static bool claim_matches(const struct claim_key *key, const struct claim_key *wanted, bool inside)
{
	struct dfw_addr value = key->value;

	if (inside && wanted->bits < DFW_ADDR_BITS)
		addr_mask(&value, wanted->bits);
	return key->kind == wanted->kind && key->space == wanted->space &&
	       (inside || key->bits == wanted->bits) &&
	       memcmp(&value, &wanted->value, sizeof(value)) == 0;
}

void *claim_index_next(const struct claim_index *index, struct claim_search *search)
{
	const struct claim_key *key = &search->key;

	if (key->kind != CLAIM_ADDRESS && search->bits < key->bits)
		search->bits = key->bits;
	for (; search->bits <= key->bits; search->bits++) {
		const bool last = search->bits == key->bits;
		struct claim_key wanted;

		if (!last && !index->nr_of_length[search->bits])
			continue;
		wanted = claim_of_prefix(key->space, &key->value, search->bits);
		wanted.kind = key->kind;
		search->found = key_after(index, search->found ?: &wanted);
		if (search->found && claim_matches(search->found, &wanted, last))
			return search->found->owner;
		search->found = NULL;
	}
	return NULL;
}
