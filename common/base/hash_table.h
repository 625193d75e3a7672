/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_TABLE_H
#define POLICY_TABLE_H

/* A hash table from bytes to pointers, stored in an arena. A zeroed table is empty. Keys are not
 * copied. */

#include <stdint.h>
#include <string.h>

#include "common/base/arena.h"

struct hash_table {
	struct table_slot *slots;
	size_t nr;
	size_t capacity;
};

/* Returns the key's value, or NULL. */
void *hash_table_find(const struct hash_table *table, const void *key, size_t bytes);
/* Adds `thing` unless the key exists. Returns the key's value. */
void *hash_table_add(struct arena *arena, struct hash_table *table, const void *key, size_t bytes,
		     void *thing);
/* Assigns consecutive numbers from 0 to distinct keys, and returns whether this key is new. New
 * keys are copied. Do not mix this with hash_table_add() on one table. */
bool hash_table_number(struct arena *arena, struct hash_table *table, const void *key, size_t bytes,
		       uint32_t *number);

static inline void *hash_table_find_name(const struct hash_table *table, const char *name)
{
	return hash_table_find(table, name, strlen(name));
}

static inline void *hash_table_add_name(struct arena *arena, struct hash_table *table,
					const char *name, void *thing)
{
	return hash_table_add(arena, table, name, strlen(name), thing);
}

#endif
