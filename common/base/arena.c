// SPDX-License-Identifier: GPL-2.0
/* Arenas, which are freed all at once, and the growing lists that live in them. */
#include <errno.h>
#include <malloc.h>
#include <setjmp.h>
#include <stdalign.h>
#include <stdckdint.h>
#include <stdint.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/arena.h"
#include "common/system/heap_limit.h"
#include "common/base/util.h"

/* Blocks double in size, so that an arena for one small record stays small. */
#define MIN_BLOCK_BYTES 1024U
#define MAX_BLOCK_BYTES (64U << 10)
/* An arena with this much, such as a large policy, goes on in blocks of one huge page, since page
 * faults would take a quarter of the time that fills them. Each leaves room for malloc's header of
 * the next. */
#define HUGE_FROM_BYTES	 (8U << 20)
#define HUGE_PAGE_BYTES	 (2U << 20)
#define HUGE_BLOCK_BYTES (HUGE_PAGE_BYTES - 64 - sizeof(struct arena_block))
#define ALIGNMENT	 alignof(max_align_t)

/* AddressSanitizer sees only whole blocks, unless it is told which bytes are in use. */
#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#define RED_ZONE_BYTES ALIGNMENT
#else
#define RED_ZONE_BYTES				   0
#define ASAN_POISON_MEMORY_REGION(memory, bytes)   ((void)(memory), (void)(bytes))
#define ASAN_UNPOISON_MEMORY_REGION(memory, bytes) ((void)(memory), (void)(bytes))
#endif

struct arena_block {
	struct arena_block *next;
	size_t used;
	size_t capacity;
	size_t earlier_bytes; /* in the blocks that small allocations have filled before */
	alignas(max_align_t) unsigned char bytes[];
};

struct arena_cleanup {
	struct arena_cleanup *next;
	void (*release)(void *object);
	void *object;
};

static thread_local jmp_buf *innermost_try;

int arena_try(int (*work)(void *data), void *data)
{
	jmp_buf here, *const outer = innermost_try;
	volatile int r = -ENOMEM;

	innermost_try = &here;
	if (setjmp(here) == 0)
		r = work(data);
	innermost_try = outer;
	return r;
}

void out_of_memory(void)
{
	if (!innermost_try)
		abort();
	longjmp(*innermost_try, 1);
}

void *must_have(void *memory)
{
	if (!memory)
		out_of_memory();
	return memory;
}

void arena_free(struct arena *arena)
{
	struct arena_block *next;

	for (; arena->cleanups; arena->cleanups = arena->cleanups->next)
		arena->cleanups->release(arena->cleanups->object);
	for (struct arena_block *block = arena->blocks; block; block = next) {
		next = block->next;
		free(block);
	}
	arena->blocks = NULL;
}

void arena_on_free(struct arena *arena, void (*release)(void *object), void *object)
{
	struct arena_cleanup *cleanup = arena_new(arena, struct arena_cleanup, 1);

	*cleanup = (struct arena_cleanup){arena->cleanups, release, object};
	arena->cleanups = cleanup;
}

/* Returns the size of the block that follows `last`, which may be NULL, and has to hold `bytes`. */
static size_t next_block_bytes(const struct arena_block *last, size_t bytes)
{
	size_t capacity = MIN_BLOCK_BYTES;

	if (bytes > MAX_BLOCK_BYTES / 4)
		return bytes;
	if (last && last->earlier_bytes >= HUGE_FROM_BYTES)
		return HUGE_BLOCK_BYTES;
	while (capacity < MAX_BLOCK_BYTES &&
	       (capacity <= bytes || (last && capacity <= last->capacity)))
		capacity *= 2;
	return capacity;
}

static struct arena_block *new_block(size_t capacity)
{
	const size_t bytes = sizeof(struct arena_block) + capacity;
	char *memory;

	/* calloc, since the pages of a big block come zeroed from the kernel. */
	if (capacity != HUGE_BLOCK_BYTES)
		return must_have(calloc(1, bytes));
	memory = must_have(memalign(HUGE_PAGE_BYTES, bytes));
	madvise(memory, bytes, MADV_HUGEPAGE);
	return memset(memory, 0, bytes);
}

void *arena_alloc(struct arena *arena, size_t bytes)
{
	struct arena_block *block = arena->blocks;
	const size_t wanted = bytes;
	size_t capacity;
	void *memory;

	if (bytes > SIZE_MAX / 2)
		out_of_memory();
	bytes = (bytes + RED_ZONE_BYTES + ALIGNMENT - 1) & ~(ALIGNMENT - 1);
	if (!block || bytes > block->capacity - block->used) {
		capacity = next_block_bytes(block, bytes);
		heap_limit_charge(capacity);
		block = new_block(capacity);
		block->capacity = capacity;
		ASAN_POISON_MEMORY_REGION(block->bytes, capacity);
		if (capacity == bytes && arena->blocks) {
			/* The new block is already full: keep filling the previous block. */
			block->next = arena->blocks->next;
			arena->blocks->next = block;
		} else {
			block->next = arena->blocks;
			if (block->next)
				block->earlier_bytes =
					block->next->earlier_bytes + block->next->capacity;
			arena->blocks = block;
		}
	}
	memory = block->bytes + block->used;
	block->used += bytes;
	ASAN_UNPOISON_MEMORY_REGION(memory, wanted);
	return memory;
}

void *arena_alloc_array(struct arena *arena, size_t nr, size_t item_bytes)
{
	size_t bytes;

	if (ckd_mul(&bytes, nr, item_bytes))
		out_of_memory();
	return arena_alloc(arena, bytes);
}

void *arena_copy(struct arena *arena, const void *data, size_t bytes)
{
	void *copy = arena_alloc(arena, bytes + 1);

	if (bytes)
		return memcpy(copy, data, bytes);
	return copy;
}

char *arena_strdup(struct arena *arena, const char *text)
{
	return arena_copy(arena, text, strlen(text));
}

char *arena_lower(struct arena *arena, const char *text)
{
	char *copy = arena_strdup(arena, text);

	for (char *at = copy; *at; at++)
		if (*at >= 'A' && *at <= 'Z')
			*at += 'a' - 'A';
	return copy;
}

char *arena_vprintf(struct arena *arena, const char *format, va_list arguments)
{
	char short_text[256], *text;
	va_list again;
	int length;

	va_copy(again, arguments);
	length = vsnprintf(short_text, sizeof(short_text), format, again);
	va_end(again);
	if (length < 0)
		out_of_memory();
	if ((size_t)length < sizeof(short_text))
		return arena_copy(arena, short_text, (size_t)length);
	text = arena_alloc(arena, (size_t)length + 1);
	vsnprintf(text, (size_t)length + 1, format, arguments);
	return text;
}

char *arena_printf(struct arena *arena, const char *format, ...)
{
	va_list arguments;
	char *text;

	va_start(arguments, format);
	text = arena_vprintf(arena, format, arguments);
	va_end(arguments);
	return text;
}

FILE *memory_stream_open(struct memory_stream *stream)
{
	stream->out = must_have(open_memstream(&stream->text, &stream->bytes));
	__fsetlocking(stream->out, FSETLOCKING_BYCALLER);
	return stream->out;
}

char *memory_stream_close(struct memory_stream *stream, struct arena *arena)
{
	const bool failed = ferror(stream->out);
	char *copy = NULL;

	if (fclose(stream->out) == 0 && !failed && stream->text)
		copy = arena_copy(arena, stream->text, stream->bytes);
	free(stream->text);
	return must_have(copy);
}

void *list_push_bytes(struct arena *arena, void **items, size_t *nr, size_t *capacity, size_t bytes)
{
	size_t more;
	void *moved, *last;

	if (*nr == *capacity) {
		/* Most lists of a policy have one item, such as a rule's `from` and `to`. */
		more = *capacity ? 2 * *capacity : 1;
		if (arena)
			moved = arena_alloc(arena, more * bytes);
		else
			moved = must_have(realloc(*items, more * bytes));
		if (arena && *nr)
			memcpy(moved, *items, *nr * bytes);
		if (arena)
			ASAN_POISON_MEMORY_REGION((char *)moved + *nr * bytes,
						  (more - *nr) * bytes);
		*items = moved;
		*capacity = more;
	}
	last = (unsigned char *)*items + (*nr)++ * bytes;
	ASAN_UNPOISON_MEMORY_REGION(last, bytes);
	memset(last, 0, bytes);
	return last;
}

/* Compares two pointers to items by the items, and then by their position. */
static int compare_stably(const void *a, const void *b, void *data)
{
	int (*const *compare)(const void *, const void *) = data;
	const char *left = *(const char *const *)a;
	const char *right = *(const char *const *)b;
	const int order = (*compare)(left, right);

	if (order != 0)
		return order;
	return COMPARE(left, right);
}

void sort_stably(void *items, size_t nr, size_t bytes, int (*compare)(const void *, const void *))
{
	_cleanup_arena_ struct arena scratch = {};
	const char *unsorted = arena_copy(&scratch, items, nr * bytes);
	const char **order = arena_new(&scratch, const char *, nr);

	for (size_t i = 0; i < nr; i++)
		order[i] = unsorted + i * bytes;
	qsort_r(order, nr, sizeof(*order), compare_stably, &compare);
	for (size_t i = 0; i < nr; i++)
		memcpy((char *)items + i * bytes, order[i], bytes);
}
