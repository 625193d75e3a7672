/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PREFIX_LIST_H
#define DFW_PREFIX_LIST_H

/* A set of addresses and prefixes, as an array that is sorted by prefix length and then by address.
 * Single addresses therefore come last. Two lists are compared and merged in one pass.
 *
 * Functions with an int result return 0 or -ENOMEM, unless their comment says otherwise. */

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include <dfw/types.h>

struct group_prefix {
	struct dfw_addr address;
	uint32_t bits;		/* the prefix length, out of 128 */
	union {			/* a value that the list's owner attaches to the prefix */
		uint32_t until; /* expiry in seconds since 1970; 0: never */
		uint32_t class;
	};
};

/* A zeroed list is empty. */
struct prefix_list {
	struct group_prefix *items;
	size_t nr;
	size_t capacity;
};

/* Frees the items. The list is empty afterwards. */
void prefix_list_free(struct prefix_list *list);
#define _cleanup_prefixes_ __attribute__((cleanup(prefix_list_free)))

/* Makes space for `more` items. */
int prefix_list_reserve(struct prefix_list *list, size_t more);
/* Appends an item. If that breaks the order, call prefix_list_sort() before any other function. */
int prefix_list_push(struct prefix_list *list, const struct group_prefix *prefix);
/* Appends an address, a prefix, or the prefixes that make up a range. Returns 0, -ENOMEM, or
 * -EINVAL and in *fault a phrase that says why the text is wrong. */
int prefix_list_push_text(struct prefix_list *list, const char *text, const char **fault);
/* Sorts the items and removes duplicates, keeping the last of each. Only the low byte of `bits` is
 * compared. */
int prefix_list_sort(struct prefix_list *list);

/* The order of a list. */
bool prefix_sorts_before(const struct group_prefix *a, const struct group_prefix *b);
/* Moves *at forward to the first item that is not before `prefix`. Returns that item if it equals
 * the prefix, else NULL. The time is the logarithm of the distance. */
struct group_prefix *prefix_list_seek(const struct prefix_list *list, size_t *at,
				      const struct group_prefix *prefix);
/* Returns the widest item that covers the address and is not in `except`, which may be NULL. NULL:
 * there is none. It takes one search for each prefix length that the list has. */
const struct group_prefix *prefix_list_covering(const struct prefix_list *list,
						const struct dfw_addr *address,
						const struct prefix_list *except);
/* Returns an item that has an address in common with the prefix, or NULL. */
const struct group_prefix *prefix_list_overlapping(const struct prefix_list *list,
						   const struct group_prefix *prefix);

/* Whether the lists have an item in common. It searches for each item of `few`. */
bool prefix_lists_meet(const struct prefix_list *few, const struct prefix_list *many);

/* Adds or replaces the items of `more`. The caller has reserved space for all of them. */
void prefix_list_put(struct prefix_list *list, const struct prefix_list *more);
/* Adds (`in`) or removes the items of `changes`. It may call out_of_memory(). */
void prefix_list_change(struct prefix_list *list, const struct prefix_list *changes, bool in);
/* Keeps the first `nr` items, and frees space that the list no longer needs. */
void prefix_list_cut(struct prefix_list *list, size_t nr);
/* Removes the items of `gone`, which is another list. */
void prefix_list_remove(struct prefix_list *list, const struct prefix_list *gone);
/* Removes the addresses of the few prefixes in `holes`, and splits the items that contain one.
 * Neither list need be sorted, and the result is not. -E2BIG: it would have over `max` items. */
int prefix_list_subtract(struct prefix_list *list, const struct prefix_list *holes, size_t max);

/* In JSON a list is an array of strings. A long one is packed into a single string instead, which
 * is much faster to send. There each item is a number: the difference between its address and the
 * previous one, modulo 2^128. A '/' and a number set the prefix length of the items that follow.
 * Numbers are written in base 32, lowest digit first. Digit d is the character '<' + d, or '_' + d
 * if it ends the number. */
#define PREFIX_LIST_SHORT 500 /* the most items that are written as an array */

/* Returns the list as JSON, or NULL without memory. */
json_t *prefix_list_json(const struct prefix_list *list);
/* Counts the items of a list in the packed string form. */
size_t prefix_list_packed(const json_t *json);
/* Fills an empty list from a JSON array or a packed string of at most `max` items, and sorts it.
 * Returns 0, or logs the error and returns a negative errno. The caller frees the list either
 * way. */
int prefix_list_read(struct prefix_list *list, const json_t *json, size_t max);

/* Returns a sorted list as malloc'd text, or NULL without memory. It is the densest packed form: a
 * '.' in place of the '/' sets the previous address to 0, and the differences then count prefixes
 * of that length. */
char *prefix_list_pack(const struct prefix_list *list);
/* Appends the items of either packed form, in their order. Returns 0, -ENOMEM, -E2BIG if there are
 * over `max`, or -EINVAL. */
int prefix_list_unpack(struct prefix_list *list, const char *text, size_t bytes, size_t max);

#endif
