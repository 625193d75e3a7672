// SPDX-License-Identifier: GPL-2.0
/* A hash table from byte strings to pointers that lives in an arena. */

#include "common/base/hash.h"
#include "common/base/hash_table.h"

struct table_slot {
	const void *key;
	size_t bytes;
	uint64_t hash;
	void *thing; /* NULL: the slot is free */
};

/* Returns the slot that holds the key, or else the free slot where it would be inserted. */
static struct table_slot *find_table_slot(const struct hash_table *table, const void *key,
					  size_t bytes, uint64_t hash)
{
	for (size_t i = hash & (table->capacity - 1);; i = (i + 1) & (table->capacity - 1)) {
		struct table_slot *slot = &table->slots[i];

		if (!slot->thing || (slot->hash == hash && slot->bytes == bytes &&
				     (bytes == 0 || memcmp(slot->key, key, bytes) == 0)))
			return slot;
	}
}

void *hash_table_find(const struct hash_table *table, const void *key, size_t bytes)
{
	if (table->capacity == 0)
		return NULL;
	return find_table_slot(table, key, bytes, hash_bytes(0, key, bytes))->thing;
}

static void grow_table(struct arena *arena, struct hash_table *table)
{
	struct hash_table larger = {.nr = table->nr,
				    .capacity = table->capacity ? 2 * table->capacity : 64};

	larger.slots = arena_alloc(arena, larger.capacity * sizeof(*larger.slots));
	for (size_t i = 0; i < table->capacity; i++) {
		const struct table_slot *slot = &table->slots[i];

		if (slot->thing)
			*find_table_slot(&larger, slot->key, slot->bytes, slot->hash) = *slot;
	}
	*table = larger;
}

void *hash_table_add(struct arena *arena, struct hash_table *table, const void *key, size_t bytes,
		     void *thing)
{
	uint64_t hash = hash_bytes(0, key, bytes);
	struct table_slot *slot;

	/* At most three quarters full, so that a search meets a free slot soon. */
	if (4 * (table->nr + 1) > 3 * table->capacity)
		grow_table(arena, table);
	slot = find_table_slot(table, key, bytes, hash);
	if (!slot->thing) {
		*slot = (struct table_slot){key, bytes, hash, thing};
		table->nr++;
	}
	return slot->thing;
}

bool hash_table_number(struct arena *arena, struct hash_table *table, const void *key, size_t bytes,
		       uint32_t *number)
{
	/* The values are the numbers plus 1, since none may be NULL. */
	const size_t known = (size_t)hash_table_find(table, key, bytes);

	*number = (uint32_t)(known ? known - 1 : table->nr);
	if (!known)
		hash_table_add(arena, table, arena_copy(arena, key, bytes), bytes,
			       (void *)(table->nr + 1));
	return !known;
}
