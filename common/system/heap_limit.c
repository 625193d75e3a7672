// SPDX-License-Identifier: GPL-2.0
/* Ends a process whose heap outgrows a limit. */
#include <jansson.h>
#include <malloc.h>

#include "common/system/heap_limit.h"

#define CHECK_BYTES (4 << 20) /* measuring the heap walks its free lists, so it is done rarely */

static struct {
	size_t bytes; /* 0: no limit */
	size_t unchecked_bytes;
	void (*exceeded)(void *data);
	void *data;
} limit;

void heap_limit_charge(size_t bytes)
{
	struct mallinfo2 heap;

	if (!limit.bytes)
		return;
	limit.unchecked_bytes += bytes;
	if (limit.unchecked_bytes < CHECK_BYTES)
		return;
	limit.unchecked_bytes = 0;
	heap = mallinfo2();
	if (heap.uordblks + heap.hblkhd + bytes <= limit.bytes)
		return;
	heap_limit_end();
	limit.exceeded(limit.data);
}

static void *allocate_json(size_t bytes)
{
	heap_limit_charge(bytes);
	return malloc(bytes);
}

void heap_limit_begin(size_t bytes, void (*exceeded)(void *data), void *data)
{
	limit.bytes = bytes;
	limit.exceeded = exceeded;
	limit.data = data;
	json_set_alloc_funcs(allocate_json, free);
}

void heap_limit_end(void)
{
	limit.bytes = 0;
}
