/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_VALUES_H
#define DFW_FOLLOW_VALUES_H

/* Reference counts and lists, as all parts of dfw-follow use them. */

#include "common/base/dict.h"

/* ---- Values with a reference count ----------------------------------------------------------- */

/* Returns a zeroed value with one reference. It has an arena, which is freed along with it. */
#define counted_new(type) ((type *)counted_alloc(sizeof(type)))
void *counted_alloc(size_t bytes);
struct arena *counted_arena(void *value);
/* Takes a further reference, and returns `value`. */
#define counted_ref(value) ((typeof(value))counted_take_reference(value))
void *counted_take_reference(const void *value);
/* Drops a reference. `value` may be NULL. */
void counted_unref(void *value);
/* Takes a reference that lasts as long as the arena, whose data may then point into the value. */
void counted_hold(struct arena *arena, const void *value);

#define _cleanup_counted_ _cleanup_(counted_cleanup)
void counted_cleanup(void *pointer);

/* Like dict_put(), but the entry holds a reference of its own. */
#define dict_put_counted(d, key, value) dict_put_owned(d, key, counted_ref(value), counted_unref)

/* ---- Lists of strings ------------------------------------------------------------------------ */

/* None of these copies a string. A NULL list counts as empty where it is only read. */
struct string_list *strings_new(struct arena *arena);
/* Returns a list of one string, or an empty one for NULL. */
struct string_list *strings_of(struct arena *arena, const char *text);
/* Appends `text`, unless it is NULL. */
void strings_add(struct arena *arena, struct string_list *list, const char *text);
void strings_extend(struct arena *arena, struct string_list *list, const struct string_list *more);
size_t strings_size(const struct string_list *list);
/* Returns NULL if the list is empty. */
const char *strings_first(const struct string_list *list);
/* Whether both have the same strings in the same order. */
bool strings_equal(const struct string_list *a, const struct string_list *b);

/* Splits a text such as "a, b", which may be NULL, into copies of its items. */
struct string_list *strings_split(struct arena *arena, const char *text);
/* Returns a deep copy in one block for free(). It takes far less memory than an arena. */
struct string_list *strings_pack(const struct string_list *list);

/* A dictionary of string lists. It does not own their items, which are allocated from an arena. */
struct string_lists {
	DICT_OF(struct string_list);
};

/* Returns the list of `key`, which is added if it is missing. */
static inline struct string_list *string_lists_at(struct string_lists *lists, const char *key)
{
	return dict_ensure(lists, key, free);
}

struct string_sets {
	DICT_OF(struct string_set);
};

/* Adds `text` to the set stored under `key`. Returns false if it was already there. */
static inline bool string_sets_add(struct string_sets *sets, const char *key, const char *text)
{
	return string_set_add(dict_inner(sets, key), text);
}

static inline bool has_text(const char *text)
{
	return text && *text;
}

/* Appends a tag. Of several tags with one key, the last one counts. */
void tags_add(struct arena *arena, struct string_map *tags, const char *key, const char *value);

/* ---- Sorted lists, whose items begin with a string as their key ------------------------------ */

/* Sorts the list. Of several items with one key, the last one stays. */
#define keyed_sort(list) \
	((list)->nr = keyed_sort_items((list)->items, (list)->nr, sizeof(*(list)->items)))
size_t keyed_sort_items(void *items, size_t nr, size_t item_bytes);
/* Returns the item with that key by binary search, or NULL. */
#define keyed_find(list, key)                                                                      \
	((typeof((list)->items))keyed_find_item((list)->items, (list)->nr, sizeof(*(list)->items), \
						key))
void *keyed_find_item(const void *items, size_t nr, size_t item_bytes, const char *key);

#endif
