/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_UTIL_H
#define DFW_UTIL_H

#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h> /* MIN and MAX */
#include <unistd.h>

/* Automatic cleanup, as in systemd. `_cleanup_(f)` calls f(&variable) when the variable goes out of
 * scope, so error paths need no goto. TAKE_PTR and TAKE_FD transfer ownership and leave the
 * variable empty. */
#define _cleanup_(f)	 __attribute__((cleanup(f)))
#define _cleanup_free_	 _cleanup_(cleanup_free)
#define _cleanup_close_	 _cleanup_(cleanup_close)
#define _cleanup_fclose_ _cleanup_(cleanup_fclose)

#define TAKE_PTR(ptr)                       \
	({                                  \
		typeof(ptr) _taken = (ptr); \
		(ptr) = NULL;               \
		_taken;                     \
	})
#define TAKE_FD(fd)                \
	({                         \
		int _taken = (fd); \
		(fd) = -1;         \
		_taken;            \
	})

#define EXIT_USAGE 2 /* a daemon's exit status for a wrong command line */

#define ARRAY_SIZE(array) (sizeof(array) / sizeof((array)[0]))

/* Returns -1, 0 or 1 if the number `a` is below, equal to or above `b`. */
#define COMPARE(a, b) order_of((a) < (b), (a) > (b))

static inline int order_of(bool below, bool above)
{
	if (below)
		return -1;
	return above;
}

/* Returns `text`, or `fallback` if it is NULL. */
static inline const char *string_or(const char *text, const char *fallback)
{
	return text ? text : fallback;
}

/* Whether two strings are equal. NULL equals only NULL. */
static inline bool streq(const char *a, const char *b)
{
	if (!a || !b)
		return a == b;
	return strcmp(a, b) == 0;
}

/* Whether `text`, which may be NULL, begins with `prefix`. */
static inline bool begins_with(const char *text, const char *prefix)
{
	return text && strncmp(text, prefix, strlen(prefix)) == 0;
}

static inline void cleanup_free(void *ptr)
{
	free(*(void **)ptr);
}

static inline void cleanup_close(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

static inline void cleanup_fclose(FILE **file)
{
	if (*file)
		fclose(*file);
}

static inline int array_double(void *pointer, size_t *capacity, size_t first, size_t bytes)
{
	size_t more = *capacity ? 2 * *capacity : first;
	void *moved;

	memcpy(&moved, pointer, sizeof(moved));
	moved = reallocarray(moved, more, bytes);
	if (!moved)
		return -ENOMEM;
	memcpy(pointer, &moved, sizeof(moved));
	*capacity = more;
	return 0;
}

/* Makes space for one more element in the malloc'd *array, which holds nr of *capacity. An empty
 * array gets `first` elements, and a full one doubles. Returns 0, or -ENOMEM with nothing
 * changed. */
#define ARRAY_GROW(array, nr, capacity, first) \
	((nr) < *(capacity) ? 0 : array_double(array, capacity, first, sizeof(typeof(**(array)))))

static inline int64_t sooner_of(int64_t a, int64_t b)
{
	return a < b ? a : b;
}

#endif
