/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_HOSTMAP_H
#define SYNC_HOSTMAP_H

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/arena.h"
#include "common/base/sorted.h"

/* A sorted array that maps host ids to pointers. The ids are stored together, so a binary search
 * among a thousand hosts touches few cache lines. */
struct hostmap {
	uint32_t *hosts;
	void **values;
	size_t nr;
	size_t capacity;
};

/* Index of the first host >= `host`. */
static inline size_t hostmap_lower(const struct hostmap *map, uint32_t host)
{
	return LOWER_BOUND(i, 0, map->nr, map->hosts[i] < host);
}

static inline void *hostmap_find(const struct hostmap *map, uint32_t host)
{
	size_t at = hostmap_lower(map, host);

	return at < map->nr && map->hosts[at] == host ? map->values[at] : NULL;
}

/* Inserts a host that is not in the map yet. Returns 0 or -ENOMEM. */
static inline int hostmap_insert(struct hostmap *map, uint32_t host, void *value)
{
	size_t at = hostmap_lower(map, host);

	if (map->nr == map->capacity) {
		size_t capacity = map->capacity ? 2 * map->capacity : 8;
		uint32_t *hosts = realloc(map->hosts, capacity * sizeof(*hosts));
		void **values;

		if (!hosts)
			return -ENOMEM;
		map->hosts = hosts;
		values = realloc(map->values, capacity * sizeof(*values));
		if (!values)
			return -ENOMEM;
		map->values = values;
		map->capacity = capacity;
	}
	memmove(map->hosts + at + 1, map->hosts + at, (map->nr - at) * sizeof(*map->hosts));
	memmove(map->values + at + 1, map->values + at, (map->nr - at) * sizeof(*map->values));
	map->hosts[at] = host;
	map->values[at] = value;
	map->nr++;
	return 0;
}

/* Removes the host at this index, and returns its value. */
static inline void *hostmap_take(struct hostmap *map, size_t at)
{
	void *value = map->values[at];

	map->nr--;
	memmove(map->hosts + at, map->hosts + at + 1, (map->nr - at) * sizeof(*map->hosts));
	memmove(map->values + at, map->values + at + 1, (map->nr - at) * sizeof(*map->values));
	return value;
}

static inline void hostmap_free(struct hostmap *map)
{
	free(map->hosts);
	free(map->values);
	*map = (struct hostmap){0};
}

/* Returns the host's value. If there is none, adds a zeroed, malloc'd one of `bytes`. */
static inline void *hostmap_ensure(struct hostmap *map, uint32_t host, size_t bytes)
{
	if (!hostmap_find(map, host) && hostmap_insert(map, host, must_have(calloc(1, bytes))) < 0)
		out_of_memory();
	return hostmap_find(map, host);
}

static inline void hostmap_free_with_values(struct hostmap *map)
{
	for (size_t i = 0; i < map->nr; i++)
		free(map->values[i]);
	hostmap_free(map);
}

#endif
