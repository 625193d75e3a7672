/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CONFLICTS_H
#define DFW_LOADER_CONFLICTS_H

#include "libdfw/model/policy/inventory.h"

struct db;
struct vport_conflict;

/* When several vports of a cluster have the same name or address, some of them lose it. These are
 * the outcomes, to be saved in state.db. Only a vport that is restricted by another has an entry.
 * Initialise it with zeros. */
struct conflicts {
	DICT_OF(struct kept_conflict) by_uuid;
	struct string_set unsaved; /* the uuids whose changes the database lacks */
	/* the conflicts of all vports have been computed since dfwd started */
	bool resolved;
};

/* Removes all entries, including those that the previous dfwd left in `db`. Call it before
 * recording the conflicts of all vports anew. */
void conflicts_restart(struct conflicts *conflicts, struct db *db);
void conflicts_remove(struct conflicts *conflicts, const char *uuid);
/* Records the conflicts of the vports in `listing`, replacing their entries. The listing begins
 * with this host's vports, and `specs` has their definitions in the same order. */
void conflicts_note(struct conflicts *conflicts, const struct listing *listing,
		    const struct vport_spec *const *specs);
/* Returns the outcome for a vport or a machine outside, or NULL if nothing restricts it. */
const struct vport_conflict *conflicts_find(const struct conflicts *conflicts,
					    const uint8_t uuid[16]);
/* Counts the vports that have lost a name or an address. */
size_t conflicts_count_losses(const struct conflicts *conflicts);
/* Whether a machine outside has an address in common with a vport or another machine. */
bool conflicts_involve_machine(const struct conflicts *conflicts);
/* Lists the uuids of the vports whose VMs run unannounced. */
struct string_list conflicts_unannounced(const struct conflicts *conflicts, struct arena *arena);

/* Writes the changes within a transaction. Call conflicts_saved() after its commit. */
void conflicts_write(const struct conflicts *conflicts, struct db *db);
void conflicts_saved(struct conflicts *conflicts);
void conflicts_free(struct conflicts *conflicts);

#endif
