/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LISTED_H
#define DFW_LOADER_LISTED_H

#include "loader/kernel/object.h"
#include "policy/address_list.h"

/* The single addresses that were added to groups at run time, in the kernel: the hash map at
 * DFW_LISTED of addr_exact, see <dfw/ruleset.h>. It maps each address of `list.now` to its class, a
 * number that stands for the set of groups that contain the address. `list.next` is the planned
 * change.
 *
 * No element is ever removed or replaced, since the kernel would reuse its memory while a packet
 * reads it. An address that leaves its last group gets class 0. A new hash replaces one that is
 * full, or that has mostly such tombstones.
 *
 * Functions return 0 or a negative errno, and log errors. */
struct listed {
	struct address_list list;
	bool stale;	 /* the kernel may not have `list.now` */
	int map;	 /* the hash map's descriptor; valid if `capacity` is not 0 */
	size_t capacity; /* the hash map's max_entries; 0: there is no map */
};

/* Frees dfwd's copy. The kernel keeps its hash. */
void listed_close(struct listed *listed);

/* Makes the kernel's list equal dfwd's, if it is stale. No change may be planned. Sets *changed if
 * an address has got other groups. */
int listed_restore(struct listed *listed, const struct object *object, bool *changed);
/* Writes and commits the planned change. The active tables must already have the address classes
 * that it needs. After an error the list may be stale. */
int listed_write(struct listed *listed, const struct object *object);
/* Frees the elements of addresses that have left all groups, if they are the majority. */
int listed_tidy(struct listed *listed, const struct object *object);

/* Hashes the kernel's list and dfwd's, without the addresses that have left all groups. */
int listed_hashes(const struct listed *listed, const struct object *object, uint64_t *found,
		  uint64_t *wanted);

#endif
