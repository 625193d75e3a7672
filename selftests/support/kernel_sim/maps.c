// SPDX-License-Identifier: GPL-2.0
/* Maps: arrays, hashes, prefixes and rings in files that all processes map, see <kernel.h>. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "selftests/support/kernel_sim/kernel.h"

/* An element of a hash or of a trie. */
struct slot {
	uint32_t next; /* the next slot of the bucket or of the free list, plus 1 */
	uint32_t used;
	uint64_t last_use;
};

static size_t round8(size_t bytes)
{
	return (bytes + 7) & ~(size_t)7;
}

static bool is_array(uint32_t type)
{
	return type == BPF_MAP_TYPE_ARRAY || type == BPF_MAP_TYPE_PERCPU_ARRAY ||
	       type == BPF_MAP_TYPE_ARRAY_OF_MAPS || type == BPF_MAP_TYPE_PROG_ARRAY;
}

static bool is_percpu(uint32_t type)
{
	return type == BPF_MAP_TYPE_PERCPU_ARRAY || type == BPF_MAP_TYPE_PERCPU_HASH ||
	       type == BPF_MAP_TYPE_LRU_PERCPU_HASH;
}

size_t map_value_stride(const struct object *map)
{
	static long cpus;

	if (!cpus)
		cpus = sysconf(_SC_NPROCESSORS_CONF);
	return round8(map->map.value_bytes) * (is_percpu(map->map.type) ? (size_t)cpus : 1);
}

/* ---- Making a map ---------------------------------------------------------------------------- */

static uint64_t nr_buckets(const struct object *map)
{
	return map->map.entries;
}

static size_t slot_stride(const struct object *map)
{
	return sizeof(struct slot) + round8(map->map.key_bytes) + map_value_stride(map);
}

static int check_shape(const struct object *map)
{
	const uint32_t type = map->map.type, entries = map->map.entries;

	if (type == BPF_MAP_TYPE_RINGBUF)
		return map->map.key_bytes || map->map.value_bytes || !entries || entries % PAGE ||
				       (entries & (entries - 1))
			       ? -EINVAL
			       : 0;
	if (!entries || !map->map.key_bytes || !map->map.value_bytes)
		return -EINVAL;
	if (is_array(type))
		return map->map.key_bytes == 4 ? 0 : -EINVAL;
	if (type == BPF_MAP_TYPE_LPM_TRIE)
		return map->map.key_bytes > 4 && map->map.flags & BPF_F_NO_PREALLOC ? 0 : -EINVAL;
	return type == BPF_MAP_TYPE_HASH || type == BPF_MAP_TYPE_PERCPU_HASH ||
			       type == BPF_MAP_TYPE_LRU_HASH
		       ? 0
		       : -EOPNOTSUPP;
}

static int take_inner(struct object *map, int fd)
{
	struct handle *inner = object_of(fd, OBJECT_MAP);

	if (!inner)
		return -EBADF;
	map->map.inner.type = inner->object->map.type;
	map->map.inner.key_bytes = inner->object->map.key_bytes;
	map->map.inner.value_bytes = inner->object->map.value_bytes;
	map->map.inner.entries = inner->object->map.entries;
	map->map.inner.flags = inner->object->map.flags;
	return 0;
}

int map_make(const union bpf_attr *attr)
{
	struct object map = {.kind = OBJECT_MAP,
			     .map = {.type = attr->map_type,
				     .key_bytes = attr->key_size,
				     .value_bytes = attr->value_size,
				     .entries = attr->max_entries,
				     .flags = attr->map_flags,
				     .btf_key = attr->btf_key_type_id,
				     .btf_value = attr->btf_value_type_id}};
	struct handle *btf = attr->btf_fd ? object_of((int)attr->btf_fd, OBJECT_BTF) : NULL;
	int r = check_shape(&map);

	memcpy(map.name, attr->map_name, sizeof(map.name));
	if (btf)
		map.map.btf = btf->object->id;
	if (r == 0 && map.map.type == BPF_MAP_TYPE_ARRAY_OF_MAPS)
		r = take_inner(&map, (int)attr->inner_map_fd);
	if (r < 0)
		return r;
	if (map.map.type == BPF_MAP_TYPE_RINGBUF)
		return object_make(&map, 2 * PAGE + 2 * (uint64_t)map.map.entries);
	if (is_array(map.map.type))
		return object_make(&map, map.map.entries * map_value_stride(&map));
	return object_make(&map, nr_buckets(&map) * sizeof(uint32_t) + 8 +
					 map.map.entries * slot_stride(&map));
}

/* ---- Hashes and tries ------------------------------------------------------------------------ */

static struct slot *slot_at(struct handle *map, uint32_t number)
{
	return (struct slot *)(map->data + round8(nr_buckets(map->object) * sizeof(uint32_t)) +
			       (number - 1) * slot_stride(map->object));
}

static void *key_of(struct slot *slot)
{
	return slot + 1;
}

static void *value_of(const struct handle *map, struct slot *slot)
{
	return (uint8_t *)(slot + 1) + round8(map->object->map.key_bytes);
}

static uint32_t *bucket_of(struct handle *map, const uint8_t *key)
{
	uint64_t hash = 0xcbf29ce484222325ULL;

	for (size_t i = 0; i < map->object->map.key_bytes; i++)
		hash = (hash ^ key[i]) * 0x100000001b3ULL;
	return (uint32_t *)map->data + (hash ^ hash >> 32) % nr_buckets(map->object);
}

uint32_t map_slot(struct handle *map, const void *key)
{
	uint32_t number = *bucket_of(map, key);

	while (number && memcmp(key_of(slot_at(map, number)), key, map->object->map.key_bytes) != 0)
		number = slot_at(map, number)->next;
	return number;
}

static bool prefix_holds(const uint8_t *prefix, const uint8_t *key, uint32_t bits)
{
	return memcmp(prefix, key, bits / 8) == 0 &&
	       (bits % 8 == 0 || ((prefix[bits / 8] ^ key[bits / 8]) >> (8 - bits % 8)) == 0);
}

static void *longest_prefix(struct handle *map, const uint8_t *key)
{
	uint32_t longest = 0;
	void *found = NULL, *prefix, *value;

	for (uint32_t i = map_next(map, 0, &prefix, &value); i;
	     i = map_next(map, i, &prefix, &value)) {
		uint32_t bits = *(uint32_t *)prefix;

		if (bits <= *(const uint32_t *)key && (!found || bits > longest) &&
		    prefix_holds((uint8_t *)prefix + 4, key + 4, bits)) {
			longest = bits;
			found = value;
		}
	}
	return found;
}

uint32_t map_next(struct handle *map, uint32_t slot, void **key, void **value)
{
	while (slot < map->object->map.highest) {
		struct slot *next = slot_at(map, ++slot);

		if (!next->used)
			continue;
		*key = key_of(next);
		*value = value_of(map, next);
		return slot;
	}
	return 0;
}

static void remove_slot(struct handle *map, uint32_t number)
{
	struct slot *slot = slot_at(map, number);
	uint32_t *link = bucket_of(map, key_of(slot));

	while (*link != number)
		link = &slot_at(map, *link)->next;
	*link = slot->next;
	slot->used = 0;
	slot->next = map->object->map.free;
	map->object->map.free = number;
	map->object->map.count--;
}

static void remove_oldest(struct handle *map)
{
	uint32_t oldest = 0;

	for (uint32_t i = 1; i <= map->object->map.highest; i++)
		if (slot_at(map, i)->used &&
		    (!oldest || slot_at(map, i)->last_use < slot_at(map, oldest)->last_use))
			oldest = i;
	remove_slot(map, oldest);
}

static uint32_t take_slot(struct handle *map)
{
	struct object *object = map->object;
	uint32_t number = object->map.free;

	if (number)
		object->map.free = slot_at(map, number)->next;
	else
		number = ++object->map.highest;
	object->map.count++;
	return number;
}

static long write_hash(struct handle *map, const void *key, const void *value, uint64_t flags)
{
	struct object *object = map->object;
	uint32_t number = map_slot(map, key), *bucket = bucket_of(map, key);
	struct slot *slot;

	if (number && flags == BPF_NOEXIST)
		return -EEXIST;
	if (!number && flags == BPF_EXIST)
		return -ENOENT;
	if (!number && object->map.count == object->map.entries) {
		if (object->map.type == BPF_MAP_TYPE_LPM_TRIE)
			return -ENOSPC;
		if (object->map.type != BPF_MAP_TYPE_LRU_HASH)
			return -E2BIG;
		remove_oldest(map);
	}
	if (!number) {
		number = take_slot(map);
		slot = slot_at(map, number);
		memcpy(key_of(slot), key, object->map.key_bytes);
		memset(value_of(map, slot), 0, map_value_stride(object));
		slot->used = 1;
		slot->next = *bucket;
		*bucket = number;
	}
	slot = slot_at(map, number);
	slot->last_use = ++object->map.clock;
	memmove(value_of(map, slot), value, object->map.value_bytes);
	return 0;
}

/* ---- All kinds ------------------------------------------------------------------------------- */

void *map_find(struct handle *map, const void *key)
{
	const struct object *object = map->object;
	uint32_t number;

	if (is_array(object->map.type))
		return *(const uint32_t *)key < object->map.entries
			       ? map->data + *(const uint32_t *)key * map_value_stride(object)
			       : NULL;
	if (object->map.type == BPF_MAP_TYPE_LPM_TRIE)
		return longest_prefix(map, key);
	number = map_slot(map, key);
	if (!number)
		return NULL;
	slot_at(map, number)->last_use = ++map->object->map.clock;
	return value_of(map, slot_at(map, number));
}

/* In a per-CPU map this writes only the first CPU's value. */
long map_write(struct handle *map, const void *key, const void *value, uint64_t flags)
{
	const struct object *object = map->object;

	if (flags > BPF_EXIST)
		return -EINVAL;
	if (!is_array(object->map.type))
		return write_hash(map, key, value, flags);
	if (*(const uint32_t *)key >= object->map.entries)
		return -E2BIG;
	if (flags == BPF_NOEXIST)
		return -EEXIST;
	memmove(map_find(map, key), value, object->map.value_bytes);
	return 0;
}

long map_erase(struct handle *map, const void *key)
{
	uint32_t number;

	if (is_array(map->object->map.type))
		return -EINVAL;
	number = map_slot(map, key);
	if (!number)
		return -ENOENT;
	remove_slot(map, number);
	return 0;
}

/* ---- Rings ----------------------------------------------------------------------------------- */

/* A ring has a page for the reader's position and a page for the writer's. The data follows twice,
 * so that no record wraps around. */

struct record {
	struct handle *ring;
	uint64_t bytes;
	uint8_t data[];
};

static uint64_t *ring_index(const struct handle *ring, bool writer)
{
	return (uint64_t *)(ring->data + (writer ? PAGE : 0));
}

static uint64_t ring_used(const struct handle *ring)
{
	return __atomic_load_n(ring_index(ring, true), __ATOMIC_ACQUIRE) -
	       __atomic_load_n(ring_index(ring, false), __ATOMIC_ACQUIRE);
}

void *ring_reserve(struct handle *ring, uint64_t bytes)
{
	struct record *record;

	if (ring_used(ring) + BPF_RINGBUF_HDR_SZ + round8(bytes) > ring->max_entries - 1)
		return NULL;
	record = calloc(1, sizeof(*record) + bytes);
	if (!record)
		return NULL;
	record->ring = ring;
	record->bytes = bytes;
	return record->data;
}

static void ring_put(struct handle *ring, uint64_t at, const void *data, uint64_t bytes)
{
	const uint64_t size = ring->max_entries;
	uint8_t *begin = ring->data + 2 * PAGE;

	for (uint64_t i = 0; i < bytes; i++)
		begin[(at + i) % size] = begin[(at + i) % size + size] = ((const uint8_t *)data)[i];
}

void ring_submit(void *data)
{
	struct record *record = (struct record *)((uint8_t *)data - offsetof(struct record, data));
	uint64_t *writer = ring_index(record->ring, true), at = *writer;
	const uint32_t header[2] = {(uint32_t)record->bytes};

	ring_put(record->ring, at, header, sizeof(header));
	ring_put(record->ring, at + sizeof(header), record->data, record->bytes);
	__atomic_store_n(writer, at + sizeof(header) + round8(record->bytes), __ATOMIC_RELEASE);
	free(record);
}

uint64_t ring_query(struct handle *ring, uint64_t what)
{
	switch (what) {
	case BPF_RB_AVAIL_DATA:
		return ring_used(ring);
	case BPF_RB_RING_SIZE:
		return ring->max_entries;
	case BPF_RB_CONS_POS:
		return *ring_index(ring, false);
	case BPF_RB_PROD_POS:
		return *ring_index(ring, true);
	}
	return 0;
}
