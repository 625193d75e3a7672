// SPDX-License-Identifier: GPL-2.0
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <sanitizer/asan_interface.h>

#include "bpf/parse/context.h"

__u64 host_now_ns;
context_t *host_current;
long (*host_clone_redirect)(const context_t *ctx, __u32 ifindex, __u64 flags);
unsigned int host_cpu;
bool host_maps_reuse;
bool (*host_insert_fails)(void);
void (*host_map_interrupt)(void);
bool host_ring_full;
uint64_t host_ring_used;
unsigned int host_ring_held;
const void *host_ring_last;
void (*host_ring_seen)(const void *record);

#define GAP 16 /* poisoned, between an array's values */

enum {
	FAILED_NONE = -2,
	FAILED_FULL = -7,
	FAILED_MEMORY = -12,
	FAILED_EXISTS = -17,
	FAILED_INVALID = -22,
};

struct element {
	struct element *next; /* the next element in the bucket */
	struct element *older, *newer;
	uint32_t hash;
	uint8_t *value;
	alignas(8) uint8_t key[];
};

/* A walk over a hash. Its callback may delete any element, and may begin another walk. */
struct walk {
	struct element *next;
	struct walk *outer;
};

struct host_map {
	struct host_map *self; /* must be first: the datapath's pointers lead here */
	uint32_t type;
	size_t key_bytes;
	size_t value_bytes;
	size_t stride;
	size_t entries;
	uint8_t *values; /* arrays */
	struct element **buckets;
	size_t nr_buckets;
	struct element *oldest, *newest; /* all elements, by last use */
	struct element *deleted;	 /* with host_maps_reuse */
	struct walk *walk;
	size_t count;
};

static void *must_calloc(size_t nr, size_t bytes)
{
	void *memory = calloc(nr, bytes);

	if (!memory) {
		fprintf(stderr, "no memory for a map\n");
		exit(1);
	}
	return memory;
}

static struct host_map *map_of(void *map)
{
	struct host_map *found = *(struct host_map **)map;

	if (!found) {
		fprintf(stderr, "a map of the datapath has no HOST_MAP\n");
		abort();
	}
	return found;
}

static bool is_array(const struct host_map *map)
{
	return map->type == BPF_MAP_TYPE_ARRAY || map->type == BPF_MAP_TYPE_PERCPU_ARRAY ||
	       map->type == BPF_MAP_TYPE_ARRAY_OF_MAPS;
}

/* Returns the number of an array's values, for all CPUs. */
static size_t nr_values(const struct host_map *map)
{
	return map->type == BPF_MAP_TYPE_PERCPU_ARRAY ? HOST_CPUS * map->entries : map->entries;
}

static uint8_t *value_at(const struct host_map *map, size_t index)
{
	if (map->type == BPF_MAP_TYPE_PERCPU_ARRAY)
		index += host_cpu * map->entries;
	return map->values + index * map->stride;
}

struct host_map *host_map_make(uint32_t type, size_t key_bytes, size_t value_bytes, size_t entries)
{
	struct host_map *map = must_calloc(1, sizeof(*map));

	map->self = map;
	map->type = type;
	map->key_bytes = key_bytes;
	map->value_bytes = value_bytes;
	map->entries = entries;
	if (is_array(map)) {
		map->stride = ((value_bytes + 7) & ~(size_t)7) + GAP;
		map->values = must_calloc(nr_values(map), map->stride);
		for (size_t i = 0; i < nr_values(map); i++)
			ASAN_POISON_MEMORY_REGION(map->values + i * map->stride + value_bytes,
						  map->stride - value_bytes);
	} else if (type != BPF_MAP_TYPE_RINGBUF) {
		map->nr_buckets = 16;
		map->buckets = must_calloc(map->nr_buckets, sizeof(struct element *));
	}
	return map;
}

/* ---- Hashes ---------------------------------------------------------------------------------- */

static uint32_t hash_of(const struct host_map *map, const uint8_t *key)
{
	uint64_t hash = 0xcbf29ce484222325ULL;
	size_t i = 0;

	for (; i + 8 <= map->key_bytes; i += 8) {
		uint64_t word;

		memcpy(&word, key + i, sizeof(word));
		hash = (hash ^ word) * 0x9e3779b97f4a7c15ULL;
		hash ^= hash >> 29;
	}
	for (; i < map->key_bytes; i++)
		hash = (hash ^ key[i]) * 0x100000001b3ULL;
	return (uint32_t)(hash ^ hash >> 32);
}

static struct element **bucket_of(const struct host_map *map, uint32_t hash)
{
	return &map->buckets[hash & (map->nr_buckets - 1)];
}

static void bucket_add(struct host_map *map, struct element *element)
{
	element->next = *bucket_of(map, element->hash);
	*bucket_of(map, element->hash) = element;
}

static void double_buckets(struct host_map *map)
{
	free(map->buckets);
	map->nr_buckets *= 2;
	map->buckets = must_calloc(map->nr_buckets, sizeof(struct element *));
	for (struct element *element = map->oldest; element; element = element->newer)
		bucket_add(map, element);
}

static void list_add(struct host_map *map, struct element *element)
{
	element->older = map->newest;
	element->newer = NULL;
	if (map->newest)
		map->newest->newer = element;
	else
		map->oldest = element;
	map->newest = element;
}

static void list_remove(struct host_map *map, struct element *element)
{
	for (struct walk *walk = map->walk; walk; walk = walk->outer)
		if (walk->next == element)
			walk->next = element->newer;
	*(element->older ? &element->older->newer : &map->oldest) = element->newer;
	*(element->newer ? &element->newer->older : &map->newest) = element->older;
}

static struct element *find(const struct host_map *map, const void *key)
{
	struct element *element = *bucket_of(map, hash_of(map, key));

	while (element && memcmp(element->key, key, map->key_bytes) != 0)
		element = element->next;
	return element;
}

static void remove_element(struct host_map *map, struct element *element)
{
	struct element **link = bucket_of(map, element->hash);

	while (*link != element)
		link = &(*link)->next;
	*link = element->next;
	list_remove(map, element);
	map->count--;
	if (!host_maps_reuse) {
		free(element);
		return;
	}
	element->next = map->deleted;
	map->deleted = element;
}

static void add_element(struct host_map *map, const void *key, const void *value)
{
	size_t key_capacity = (map->key_bytes + 7) & ~(size_t)7;
	struct element *element = map->deleted;

	if (element)
		map->deleted = element->next;
	else
		element = must_calloc(1, sizeof(*element) + key_capacity + map->value_bytes);
	if (map->count == map->nr_buckets)
		double_buckets(map);
	element->value = element->key + key_capacity;
	memmove(element->key, key, map->key_bytes);
	memmove(element->value, value, map->value_bytes);
	element->hash = hash_of(map, element->key);
	bucket_add(map, element);
	list_add(map, element);
	map->count++;
}

/* ---- Longest prefix -------------------------------------------------------------------------- */

/* The maps of the tests hold a few prefixes, so a scan does. The key begins with the number of
 * bits. */

static bool prefix_holds(const uint8_t *prefix, const uint8_t *key, uint32_t bits)
{
	if (memcmp(prefix, key, bits / 8) != 0)
		return false;
	return bits % 8 == 0 || ((prefix[bits / 8] ^ key[bits / 8]) >> (8 - bits % 8)) == 0;
}

static void *longest_prefix(const struct host_map *map, const uint8_t *key)
{
	uint32_t wanted, longest = 0;
	void *value = NULL;

	memcpy(&wanted, key, sizeof(wanted));
	for (struct element *element = map->oldest; element; element = element->newer) {
		uint32_t bits;

		memcpy(&bits, element->key, sizeof(bits));
		if (bits > wanted || (value && bits <= longest) ||
		    !prefix_holds(element->key + 4, key + 4, bits))
			continue;
		longest = bits;
		value = element->value;
	}
	return value;
}

/* ---- The helpers ----------------------------------------------------------------------------- */

void host_allow_interrupt(void)
{
	if (host_map_interrupt && !host_ring_held)
		host_map_interrupt();
}

static void *lookup(struct host_map *map, const void *key)
{
	struct element *element;
	uint8_t *value;
	uint32_t index;

	if (map->type == BPF_MAP_TYPE_LPM_TRIE)
		return longest_prefix(map, key);
	if (!is_array(map)) {
		element = find(map, key);
		if (!element)
			return NULL;
		if (map->type == BPF_MAP_TYPE_LRU_HASH) {
			list_remove(map, element);
			list_add(map, element);
		}
		return element->value;
	}
	memcpy(&index, key, sizeof(index));
	if (index >= map->entries)
		return NULL;
	value = value_at(map, index);
	return map->type == BPF_MAP_TYPE_ARRAY_OF_MAPS ? *(void **)value : value;
}

void *host_map_lookup(void *declared, const void *key)
{
	void *value = lookup(map_of(declared), key);

	host_allow_interrupt();
	return value;
}

long host_map_update(void *declared, const void *key, const void *value, __u64 flags)
{
	struct host_map *map = map_of(declared);
	struct element *previous;

	host_allow_interrupt();
	if (is_array(map)) {
		uint32_t index;

		memcpy(&index, key, sizeof(index));
		if (index >= map->entries)
			return FAILED_FULL;
		if (flags == BPF_NOEXIST)
			return FAILED_EXISTS;
		memcpy(value_at(map, index), value, map->value_bytes);
		return 0;
	}
	previous = find(map, key);
	if (previous && flags == BPF_NOEXIST)
		return FAILED_EXISTS;
	if (!previous && flags == BPF_EXIST)
		return FAILED_NONE;
	if (!previous && map->count >= map->entries) {
		if (map->type != BPF_MAP_TYPE_LRU_HASH)
			return FAILED_FULL;
		remove_element(map, map->oldest);
	}
	if (map->type == BPF_MAP_TYPE_HASH && host_insert_fails && host_insert_fails())
		return FAILED_MEMORY;
	add_element(map, key, value); /* add first: `value` may point into the old element */
	if (previous)
		remove_element(map, previous);
	return 0;
}

long host_map_delete(void *declared, const void *key)
{
	struct host_map *map = map_of(declared);
	struct element *element;

	if (is_array(map))
		return FAILED_INVALID;
	host_allow_interrupt();
	element = find(map, key);
	if (!element)
		return FAILED_NONE;
	remove_element(map, element);
	return 0;
}

uint32_t host_map_entries(void *declared)
{
	return (uint32_t)map_of(declared)->entries;
}

long host_map_each(void *declared,
		   long (*callback)(void *map, const void *key, void *value, void *data),
		   void *data)
{
	struct host_map *map = map_of(declared);
	struct walk walk = {map->oldest, map->walk};
	long calls = 0;

	for (uint32_t i = 0; is_array(map) && i < map->entries; i++) {
		calls++;
		if (callback(map, &i, value_at(map, i), data))
			break;
	}
	map->walk = &walk;
	/* Elements that the callback adds come last, and must not prolong the walk for ever. */
	for (size_t left = map->count; left && walk.next; left--) {
		struct element *element = walk.next;

		walk.next = element->newer;
		calls++;
		if (callback(map, element->key, element->value, data))
			break;
	}
	map->walk = walk.outer;
	return calls;
}

void *host_ring_reserve(void *declared, __u64 bytes)
{
	map_of(declared);
	if (host_ring_full)
		return NULL;
	host_ring_held++;
	host_ring_last = declared;
	return must_calloc(1, bytes);
}

void host_ring_submit(void *record)
{
	host_ring_held--;
	if (host_ring_seen)
		host_ring_seen(record);
	free(record);
}

/* ---- For the tests --------------------------------------------------------------------------- */

void host_map_clear(void *declared)
{
	struct host_map *map = map_of(declared);

	while (map->oldest)
		remove_element(map, map->oldest);
	if (is_array(map) && map->type != BPF_MAP_TYPE_ARRAY_OF_MAPS)
		for (size_t i = 0; i < nr_values(map); i++)
			memset(map->values + i * map->stride, 0, map->value_bytes);
}

static bool arrays_equal(const struct host_map *a, const struct host_map *b)
{
	for (size_t i = 0; i < nr_values(a); i++)
		if (memcmp(a->values + i * a->stride, b->values + i * b->stride, a->value_bytes) !=
		    0)
			return false;
	return true;
}

bool host_map_equal(void *one, void *other)
{
	const struct host_map *a = map_of(one), *b = map_of(other);
	const struct element *x = a->oldest, *y = b->oldest;

	if (a->type != b->type || a->key_bytes != b->key_bytes ||
	    a->value_bytes != b->value_bytes || a->entries != b->entries || a->count != b->count)
		return false;
	if (is_array(a))
		return arrays_equal(a, b);
	for (; x; x = x->newer, y = y->newer)
		if (memcmp(x->key, y->key, a->key_bytes) != 0 ||
		    memcmp(x->value, y->value, a->value_bytes) != 0)
			return false;
	return true;
}

size_t host_map_count(void *declared)
{
	return map_of(declared)->count;
}

void host_map_put_inner(void *outer, uint32_t index, struct host_map *inner)
{
	struct host_map *map = map_of(outer);

	if (index >= map->entries || map->type != BPF_MAP_TYPE_ARRAY_OF_MAPS)
		abort();
	memcpy(map->values + index * map->stride, &inner, sizeof(inner));
}

uint32_t host_map_shape(const struct host_map *map, size_t *key_bytes, size_t *value_bytes)
{
	*key_bytes = map->key_bytes;
	*value_bytes = map->value_bytes;
	return map->type;
}

void host_map_free(struct host_map *map)
{
	if (!map)
		return;
	while (map->oldest)
		remove_element(map, map->oldest);
	while (map->deleted) {
		struct element *element = map->deleted;

		map->deleted = element->next;
		free(element);
	}
	if (map->values)
		ASAN_UNPOISON_MEMORY_REGION(map->values, nr_values(map) * map->stride);
	free(map->values);
	free(map->buckets);
	free(map);
}
