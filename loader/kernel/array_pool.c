// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>

#include <bpf/bpf.h>

#include "array_pool.h"
#include "util.h"

#define ARRAYS	    8
#define PAGE_BYTES  4096
#define LEAST_BYTES (128U << 10)
#define MAX_BYTES   (8U << 20)

static struct pooled {
	int map; /* 0: none */
	void *memory;
	size_t bytes;
	uint32_t value_bytes;
	uint32_t capacity;
	uint32_t flags;
	int outer;
	uint32_t index;
	bool used;
} pool[ARRAYS];

static void drop_array(struct pooled *array)
{
	munmap(array->memory, array->bytes);
	close(array->map);
	*array = (struct pooled){};
}

static bool array_fits(const struct pooled *array, const struct map_shape *shape, uint32_t capacity)
{
	return array->map && !array->used && array->capacity == capacity &&
	       array->flags == shape->flags && array->value_bytes == shape->value_bytes;
}

/* Returns a free array that fits, or an empty entry. NULL: all are in use. */
static struct pooled *find_array(const struct map_shape *shape, uint32_t capacity)
{
	struct pooled *cell = NULL;

	for (size_t i = 0; i < ARRAYS; i++) {
		if (array_fits(&pool[i], shape, capacity))
			return &pool[i];
		if (!pool[i].used && (!cell || !pool[i].map))
			cell = &pool[i];
	}
	if (cell && cell->map)
		drop_array(cell);
	return cell;
}

/* The table of services is large and mostly zeroes, and an untouched page costs nothing.
 * */
static void copy_to_zeroes(char *to, const char *from, size_t bytes)
{
	static const char zeroes[PAGE_BYTES];

	for (size_t at = 0, part; at < bytes; at += part) {
		part = bytes - at < PAGE_BYTES ? bytes - at : PAGE_BYTES;
		if (memcmp(from + at, zeroes, part) != 0)
			memcpy(to + at, from + at, part);
	}
}

static int make(const struct object *object, const struct outer_map *outer, const char *name,
		size_t bytes, uint32_t capacity, struct pooled *array)
{
	_cleanup_close_ int map = object_make_map(object, &outer->inner, name, capacity);
	void *memory;

	if (map < 0)
		return map;
	memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, map, 0);
	if (memory == MAP_FAILED)
		return -errno;
	*array = (struct pooled){
		.map = TAKE_FD(map),
		.memory = memory,
		.bytes = bytes,
		.value_bytes = outer->inner.value_bytes,
		.capacity = capacity,
		.flags = outer->inner.flags,
	};
	return 0;
}

int pool_array(const struct object *object, const struct outer_map *outer, const char *name,
	       uint32_t index, const void *values, size_t bytes, uint32_t capacity)
{
	size_t all = (size_t)capacity * outer->inner.value_bytes;
	struct pooled *array;
	bool is_new;
	int r, map;

	if (!(outer->inner.flags & BPF_F_MMAPABLE) || all < LEAST_BYTES || all > MAX_BYTES)
		return -ENOENT;
	array = find_array(&outer->inner, capacity);
	if (!array)
		return -ENOENT;
	is_new = !array->map;
	r = is_new ? make(object, outer, name, all, capacity, array) : 0;
	map = r < 0 ? r : fcntl(array->map, F_DUPFD_CLOEXEC, 0);
	if (map < 0)
		return r < 0 ? r : -errno;
	if (is_new)
		copy_to_zeroes(array->memory, values, bytes);
	else
		memset((char *)mempcpy(array->memory, values, bytes), 0, all - bytes);
	array->outer = outer->fd;
	array->index = index;
	array->used = true;
	return map;
}

void pool_collect(const struct outer_map *outer, const bool *used)
{
	for (size_t i = 0; i < ARRAYS; i++)
		if (pool[i].outer == outer->fd && !used[pool[i].index])
			pool[i].used = false;
}
