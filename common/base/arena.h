/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_ARENA_H
#define POLICY_ARENA_H

#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

/*
 * An arena is memory that is freed all at once. A policy consists of many small objects with the
 * same lifetime. A parser that gives up in the middle of a rule need not know which of them it
 * holds.
 *
 * No function here returns NULL. If memory runs out, the innermost arena_try() returns -ENOMEM at
 * once. That skips cleanup attributes. So all that the work allocates must belong to an arena or a
 * structure that the caller of arena_try() frees.
 */
struct arena {
	struct arena_block *blocks;
	struct arena_cleanup *cleanups;
};

#define _cleanup_arena_ __attribute__((cleanup(arena_free)))

/* Returns work(data), or -ENOMEM if the work has called out_of_memory(). */
int arena_try(int (*work)(void *data), void *data);
/* Leaves the innermost arena_try() of this thread. Aborts if there is none. */
_Noreturn void out_of_memory(void);
/* Returns the result of malloc() or the like, or calls out_of_memory() if it is NULL. */
void *must_have(void *memory) __attribute__((returns_nonnull));

/* Frees the memory. The arena is empty afterwards, and can be used again. */
void arena_free(struct arena *arena);
/* Lets arena_free() call release(object), in the reverse order of these calls. */
void arena_on_free(struct arena *arena, void (*release)(void *object), void *object);

/* Returns zeroed memory that is aligned for any type. */
void *arena_alloc(struct arena *arena, size_t bytes) __attribute__((returns_nonnull));
/* Likewise for an array. A size that overflows counts as a lack of memory. */
void *arena_alloc_array(struct arena *arena, size_t nr, size_t item_bytes)
	__attribute__((returns_nonnull));
#define arena_new(arena, type, nr) ((type *)arena_alloc_array((arena), (nr), sizeof(type)))
/* Returns a NUL-terminated copy of the bytes. */
void *arena_copy(struct arena *arena, const void *data, size_t bytes);
char *arena_strdup(struct arena *arena, const char *text);
/* Returns a copy whose ASCII letters are in lower case. */
char *arena_lower(struct arena *arena, const char *text);
char *arena_printf(struct arena *arena, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
char *arena_vprintf(struct arena *arena, const char *format, va_list arguments)
	__attribute__((format(printf, 2, 0)));

/* A text that is written with the functions of stdio, by one thread. */
struct memory_stream {
	FILE *out;
	char *text;
	size_t bytes;
};

/* Begins an empty text, and returns stream->out. */
FILE *memory_stream_open(struct memory_stream *stream);
/* Frees the stream, and returns a copy of its text. */
char *memory_stream_close(struct memory_stream *stream, struct arena *arena);

/* clang 19 takes this attribute only on arrays. */
#ifdef __clang__
#define COUNTED_BY(member)
#else
#define COUNTED_BY(member) __attribute__((counted_by(member)))
#endif

/*
 * A growable array; a zeroed one is empty. The list_*() macros accept any structure with these
 * three members.
 *
 * An access beyond `capacity` may abort the program. So set `items` only by LIST_ITEMS() or
 * list_set_storage(); `tools/lint.sh lists` checks that.
 */
#define LIST_OF(type)                             \
	struct {                                  \
		type *items COUNTED_BY(capacity); \
		size_t nr;                        \
		size_t capacity;                  \
	}

/* Initialises a list with items that exist already, as in `{LIST_ITEMS(&rule, 1)}`. It evaluates
 * `count` twice. */
#define LIST_ITEMS(first, count) .items = (first), .nr = (count), .capacity = (count)

/* Lets a list keep its items at `first`, where there is room for `count`. Its `nr` stays. */
#define list_set_storage(list, first, count) \
	do {                                 \
		(list)->items = (first);     \
		(list)->capacity = (count);  \
	} while (0)

/* Returns a new, zeroed last item. Without an arena (NULL) the items are malloc'd, and the caller's
 * to free. */
#define list_push(arena, list)                                                                 \
	((typeof((list)->items))list_push_bytes((arena), (void **)&(list)->items, &(list)->nr, \
						&(list)->capacity, sizeof(*(list)->items)))
void *list_push_bytes(struct arena *arena, void **items, size_t *nr, size_t *capacity,
		      size_t bytes);

/* Declares `item`, and points it at each item of *list in turn. */
#define list_for_each(item, list)                          \
	for (typeof(*(list)->items) *item = (list)->items; \
	     item && item < (list)->items + (list)->nr; item++)

/* Sorts a list by a function as for qsort(). Items that compare equal keep their order. */
#define list_sort(list, compare) \
	sort_stably((list)->items, (list)->nr, sizeof(*(list)->items), compare)
void sort_stably(void *items, size_t nr, size_t bytes, int (*compare)(const void *, const void *));

#endif
