/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DICT_H
#define DFW_DICT_H

/*
 * Dictionaries from strings to pointers, for long-lived state whose entries come and go. Unlike
 * <hash_table.h>, they copy their keys, can remove entries, and keep the order of insertion.
 *
 *	DICT_OF(struct pod) pods;			a variable or a member
 *	struct pod_dict { DICT_OF(struct pod); };	a type that functions can take
 *
 * A zeroed dictionary is empty, and so is a NULL pointer to one. No dictionary has the key NULL.
 * Running out of memory ends in out_of_memory().
 */

#include "common/encoding/record.h"

struct dict {
	size_t nr;
	struct dict_entry *first, *last;
	struct dict_entry **buckets;
	size_t nr_buckets;
};

#define DICT_OF(type)             \
	union {                   \
		struct dict dict; \
		type *value_type; \
	}

/* The type of a dictionary's values. The comma operator drops the `const` of a const dictionary. */
#define DICT_VALUE(d) typeof(((void)0, (d)->value_type))
#define DICT_BASE(d)  ((typeof((d)->dict) *)(d))

#define _cleanup_dict_ _cleanup_(dict_clear)

/* Removes all entries of a dictionary of any type, and frees its memory. */
void dict_clear(void *dict);

#define dict_size(d)	 dict_base_size(DICT_BASE(d))
#define dict_has(d, key) dict_base_has(DICT_BASE(d), key)
/* Returns the value of `key`, or NULL. */
#define dict_get(d, key) ((DICT_VALUE(d))dict_base_get(DICT_BASE(d), key))
/* Adds or replaces an entry, whose value stays the caller's. Returns whether the key is new. */
#define dict_put(d, key, value) dict_put_owned(d, key, value, NULL)
/* Like dict_put(), but calls release(value) when the entry is replaced or removed. */
#define dict_put_owned(d, key, value, release) \
	dict_base_put(DICT_BASE(d), key, (DICT_VALUE(d)){value}, release)
/* Returns the value of `key`. If there is none, adds a zeroed, malloc'd one, which `release` must
 * clean up and free. */
#define dict_ensure(d, key, release) \
	((DICT_VALUE(d))dict_base_ensure(DICT_BASE(d), key, sizeof(*(d)->value_type), release))
/* Returns whether there was such an entry. */
#define dict_remove(d, key) dict_base_remove(DICT_BASE(d), key)
/* Returns copies of the keys as a struct string_list, in the order of strcmp(). */
#define dict_sorted_keys(arena, d) dict_base_sorted_keys(arena, DICT_BASE(d))
#define dict_same_keys(a, b)	   dict_base_same_keys(DICT_BASE(a), DICT_BASE(b))

/* Declares `value`, and sets it to each value in turn. The body may remove that entry. */
#define dict_for_each(value, d)                                                          \
	for (struct dict_cursor value##_at = dict_begin(DICT_BASE(d)); !value##_at.done; \
	     value##_at.done = true)                                                     \
		for (DICT_VALUE(d) value;                                                \
		     dict_next(&value##_at) && (value = value##_at.item, (void)value, true);)
/* Within dict_for_each(): the key of `value`. */
#define dict_key(value) (value##_at.key)

/* ---- Dictionaries of dictionaries ------------------------------------------------------------ */

/* Returns the inner dictionary of `outer`, which is added if it is missing. */
#define dict_inner(d, outer)	      dict_ensure(d, outer, dict_free)
#define dict_get_inner(d, outer, key) dict_get(dict_get(d, outer), key)
/* Removes `key` from the inner dictionary of `outer`, and that dictionary too once it is empty. */
#define dict_remove_inner(d, outer, key) dict_base_remove_inner(DICT_BASE(d), outer, key)

/* ---- Sets of strings ------------------------------------------------------------------------- */

struct string_set {
	DICT_OF(void);
};

/* Returns whether the string is new. */
bool string_set_add(struct string_set *set, const char *text);

/* Declares `text`, and sets it to each key in turn. The body may remove that entry. */
#define dict_for_each_key(text, d)                                                     \
	for (struct dict_cursor text##_at = dict_begin(DICT_BASE(d)); !text##_at.done; \
	     text##_at.done = true)                                                    \
		for (const char *text; dict_next(&text##_at) && (text = text##_at.key, true);)

/* ---- The functions behind the macros --------------------------------------------------------- */

struct dict_cursor {
	const struct dict_entry *next;
	const char *key;
	void *item;
	bool done;
};

size_t dict_base_size(const struct dict *dict);
bool dict_base_has(const struct dict *dict, const char *key);
void *dict_base_get(const struct dict *dict, const char *key);
bool dict_base_put(struct dict *dict, const char *key, const void *value, void (*release)(void *));
void *dict_base_ensure(struct dict *dict, const char *key, size_t bytes, void (*release)(void *));
bool dict_base_remove(struct dict *dict, const char *key);
bool dict_base_remove_inner(struct dict *dict, const char *outer, const char *key);
struct string_list dict_base_sorted_keys(struct arena *arena, const struct dict *dict);
bool dict_base_same_keys(const struct dict *a, const struct dict *b);
void dict_free(void *dict);
struct dict_cursor dict_begin(const struct dict *dict);
bool dict_next(struct dict_cursor *cursor);

#endif
