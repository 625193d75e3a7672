/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LISTED_H
#define DFW_LOADER_LISTED_H

#include "loader/kernel/object.h"
#include "policy/address_list.h"

/* The address list in the kernel: the array in addr_list, see <dfw/list.h>. It is a copy of the
 * nodes of `list.now`, with room for more. No node is reused, since a packet may be reading it. A
 * new array replaces one that is full, or that has many dead nodes.
 *
 * Functions return 0 or a negative errno, and log errors. */
struct listed {
	struct address_list list;
	bool stale;	 /* the kernel may not have `list.now` */
	int map;	 /* the array's descriptor; valid if `capacity` is not 0 */
	size_t capacity; /* the array's max_entries; 0: there is no array */
};

/* Frees dfwd's copy. The kernel keeps its array. */
void listed_close(struct listed *listed);

/* Makes the kernel's list equal dfwd's, if it is stale. Sets *changed if an address has got other
 * groups. */
int listed_restore(struct listed *listed, const struct object *object, bool *changed);
/* Commits the planned change, and writes it. The active tables must already have the address
 * classes that it needs. After an error the list is stale. */
int listed_write(struct listed *listed, const struct object *object);
/* Commits the planned change only in dfwd, and leaves the list stale. */
void listed_defer(struct listed *listed);
/* Commits the planned change of a list that no array has, and compacts it if that is due. */
void listed_commit_copy(struct address_list *list);
/* Exchanges dfwd's list with `list`, and writes it. The active tables must already have the address
 * classes that it needs. After an error the list is stale. */
int listed_swap(struct listed *listed, const struct object *object, struct address_list *list);
/* Whether listed_tidy() would free much memory, or spare a later change the work. */
bool listed_is_untidy(const struct listed *listed);
/* Replaces the kernel's array by one without dead nodes. */
int listed_tidy(struct listed *listed, const struct object *object);

/* Hashes the ranges of the kernel's list and of dfwd's. */
int listed_hashes(const struct listed *listed, const struct object *object, uint64_t *found,
		  uint64_t *wanted);

#endif
