// SPDX-License-Identifier: GPL-2.0
/* Counts and numbers things in hash tables, for the steps of `policy suggest`. */
#include "ops/suggest/segmentation.h"

uint32_t *counter_of(struct arena *arena, struct hash_table *table, uint32_t a, uint32_t b,
		     uint32_t c)
{
	struct keyed_counter {
		uint32_t key[3], count;
	} wanted = {{a, b, c}, 0}, *found = hash_table_find(table, wanted.key, sizeof(wanted.key));

	if (!found) {
		found = arena_copy(arena, &wanted, sizeof(wanted));
		hash_table_add(arena, table, found->key, sizeof(found->key), found);
	}
	return &found->count;
}

uint32_t number_of_text(struct arena *arena, struct hash_table *numbers, const char *text)
{
	uint32_t number;

	hash_table_number(arena, numbers, text, strlen(text), &number);
	return number;
}
