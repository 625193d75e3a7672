/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CONFLICTS_H
#define DFW_LOADER_CONFLICTS_H

#include "api/model/inventory.h"

struct db;

/* The resolved conflicts over names and addresses, to be saved in state.db. Only a vport that is
 * restricted by another has an entry. Initialise it with zeros. */
struct conflicts {
	DICT_OF(struct kept_conflict) by_uuid;
	struct string_set unsaved; /* the uuids whose changes the database lacks */
	bool resolved;		   /* all vports have been resolved since dfwd started */
};

/* Removes all entries, also the previous dfwd's in `db`, before those of all vports are noted. */
void conflicts_restart(struct conflicts *conflicts, struct db *db);
void conflicts_remove(struct conflicts *conflicts, const char *uuid);
/* Replaces the entries of the listed vports. `specs` are the first of them, as for
 * inventory_list(). */
void conflicts_note(struct conflicts *conflicts, const struct listing *listing,
		    const struct vport_spec *const *specs);
/* Counts the vports that have lost a name or an address. */
size_t conflicts_count_losses(const struct conflicts *conflicts);

/* Writes the changes within a transaction. Call conflicts_saved() after its commit. */
void conflicts_write(const struct conflicts *conflicts, struct db *db);
void conflicts_saved(struct conflicts *conflicts);
void conflicts_free(struct conflicts *conflicts);

#endif
