// SPDX-License-Identifier: GPL-2.0
/* A hash table from byte strings to pointers that lives in an arena. */

#include "common/base/hash.h"
#include "common/base/hash_table.h"

struct table_slot {
	const void *key;
	uint32_t bytes;
	uint32_t hash;
	void *thing; /* NULL: the slot is free */
};

/* Returns the slot that holds the key, or else the free slot where it would be inserted. */
static struct table_slot *find_table_slot(const struct hash_table *table, const void *key,
					  size_t bytes, uint32_t hash)
{
	for (size_t i = hash & (table->capacity - 1);; i = (i + 1) & (table->capacity - 1)) {
		struct table_slot *slot = &table->slots[i];

		if (!slot->thing || (slot->hash == hash && slot->bytes == bytes &&
				     (bytes == 0 || memcmp(slot->key, key, bytes) == 0)))
			return slot;
	}
}

static uint32_t hash_of_key(const void *key, size_t bytes)
{
	return (uint32_t)hash_bytes(0, key, bytes);
}

void *hash_table_find(const struct hash_table *table, const void *key, size_t bytes)
{
	if (table->capacity == 0)
		return NULL;
	return find_table_slot(table, key, bytes, hash_of_key(key, bytes))->thing;
}

static void grow_table(struct arena *arena, struct hash_table *table)
{
	struct hash_table larger = {.nr = table->nr,
				    .capacity = table->capacity ? 2 * table->capacity : 16};

	larger.slots = arena_alloc(arena, larger.capacity * sizeof(*larger.slots));
	/* A fresh page that is read before it is written takes two page faults. */
	memset(larger.slots, 0, larger.capacity * sizeof(*larger.slots));
	for (size_t i = 0; i < table->capacity; i++) {
		const struct table_slot *slot = &table->slots[i];

		if (slot->thing)
			*find_table_slot(&larger, slot->key, slot->bytes, slot->hash) = *slot;
	}
	*table = larger;
}

/* Returns the key's slot. If that is free, it is ready to get the key and its value. */
static struct table_slot *claim_table_slot(struct arena *arena, struct hash_table *table,
					   const void *key, size_t bytes)
{
	const uint32_t hash = hash_of_key(key, bytes);
	struct table_slot *slot;

	if (bytes > UINT32_MAX)
		out_of_memory();
	/* At most three quarters full, so that a search meets a free slot soon. */
	if (4 * (table->nr + 1) > 3 * table->capacity)
		grow_table(arena, table);
	slot = find_table_slot(table, key, bytes, hash);
	slot->bytes = (uint32_t)bytes;
	slot->hash = hash;
	return slot;
}

void *hash_table_add(struct arena *arena, struct hash_table *table, const void *key, size_t bytes,
		     void *thing)
{
	struct table_slot *slot = claim_table_slot(arena, table, key, bytes);

	if (!slot->thing) {
		slot->key = key;
		slot->thing = thing;
		table->nr++;
	}
	return slot->thing;
}

bool hash_table_number(struct arena *arena, struct hash_table *table, const void *key, size_t bytes,
		       uint32_t *number)
{
	struct table_slot *slot = claim_table_slot(arena, table, key, bytes);
	const bool is_new = !slot->thing;

	/* The values are the numbers plus 1, since none may be NULL. */
	if (is_new) {
		slot->key = arena_copy(arena, key, bytes);
		slot->thing = (void *)++table->nr;
	}
	*number = (uint32_t)((size_t)slot->thing - 1);
	return is_new;
}
