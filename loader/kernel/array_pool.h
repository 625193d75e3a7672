/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ARRAY_POOL_H
#define DFW_LOADER_ARRAY_POOL_H

#include "object.h"

/*
 * Keeps a few large unused arrays for the next revision: creating and mapping an array costs far
 * more than filling it. The very largest are not kept.
 */

/* Returns the fd of an array of `capacity` elements: these values, then zeroes. `index` is its
 * future index in the outer map. -ENOENT: the array is too small, too large or not mappable, or the
 * pool is full. */
int pool_array(const struct object *object, const struct outer_map *outer, const char *name,
	       uint32_t index, const void *values, size_t bytes, uint32_t capacity);

/* Releases for reuse the outer map's arrays whose index is not `used`. They must have left the
 * outer map, and no packet may still read them. */
void pool_collect(const struct outer_map *outer, const bool *used);

#endif
