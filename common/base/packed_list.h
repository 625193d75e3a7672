/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PACKED_LIST_H
#define DFW_PACKED_LIST_H

/* A sorted set of prefixes like struct prefix_list, for keeping in memory. An IPv4 address of a
 * long list takes about 3 bytes instead of 24. The functions may call out_of_memory(). */

#include "common/base/arena.h"
#include "common/base/prefix_list.h"

/* A zeroed list is empty. */
struct packed_list {
	LIST_OF(struct packed_chunk *) chunks; /* malloc'd, like each chunk */
	size_t nr;
};

void packed_list_free(struct packed_list *list);
struct packed_list packed_list_copy(const struct packed_list *list);
/* Returns all items. The caller frees them. */
struct prefix_list packed_list_unpack(const struct packed_list *list);
/* Returns the item with this index, which is below list->nr. */
struct group_prefix packed_list_item(const struct packed_list *list, size_t index);

/* Adds (`in`) or removes the items of a sorted list. An existing item gets the new `until`. It
 * packs only the chunks anew that it changes. */
void packed_list_change(struct packed_list *list, const struct prefix_list *changes, bool in);

/* A place in a list, which only moves forward. Set `list` to begin at the first item. The functions
 * return a pointer to `item`, or NULL if there is no such item. */
struct packed_cursor {
	struct group_prefix item;
	const struct packed_list *list;
	size_t chunk, at;
};

const struct group_prefix *packed_current(struct packed_cursor *cursor);
const struct group_prefix *packed_next(struct packed_cursor *cursor);
/* Moves to the first item that is not before the prefix. */
const struct group_prefix *packed_seek(struct packed_cursor *cursor,
				       const struct group_prefix *prefix);
/* Likewise, but returns the item only if it equals the prefix. */
const struct group_prefix *packed_find(struct packed_cursor *cursor,
				       const struct group_prefix *prefix);

/* Declares `item`, and points it at a copy of each item in turn. */
#define packed_for_each(item, packed)                                           \
	for (const struct group_prefix *item =                                  \
		     packed_current(&(struct packed_cursor){.list = (packed)}); \
	     item; item = packed_next((struct packed_cursor *)item))

#endif
