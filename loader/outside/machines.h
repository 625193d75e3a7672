/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_MACHINES_H
#define DFW_LOADER_MACHINES_H

/* dfwd's machines outside. They are in realised.remote.machines, which is not NULL once they are
 * read. */

#include "loader/host/proposed_state.h"
#include "ops/vports/machines.h"

struct given_tags;
struct realised;

/* Reads the saved machines. Returns 0 or fail(). */
int machines_open(struct realised *realised);

struct planned_machines {
	struct machine_change_list changes; /* one for each machine, which may change its name */
	struct machine_change_list writes;  /* the same, with one for each name */
	struct string_list notes;	    /* on the addresses and MACs that others have, too */
};

/* Turns the edits into changes, and checks those. It changes nothing. An import's edit goes without
 * what a vport has, and may share an address with other machines. Returns 0, or fail() with a line
 * for each fault. */
int machines_plan(const struct realised *realised, struct given_tags *tags,
		  const struct machine_edit_list *edits, struct planned_machines *planned);

struct proposed_retags {
	LIST_OF(struct proposed_retag);
};

/* Returns the machines after the changes, as the gate is to see them: one that lives on as a VM is
 * not deleted. Appends the changes of the VMs that have a machine's tags. */
struct machine_set *machines_propose(const struct realised *realised, struct arena *arena,
				     const struct machine_change_list *changes,
				     struct proposed_retags *retagged);

/* Puts changes into force. None of them is a rename. */
void machines_enforce(struct realised *realised, const struct machine_change_list *changes);
/* Puts the saved machines into force, in place of all others. Returns 0 or fail(). */
int machines_reload(struct realised *realised);

/* Returns, by machine, why one of its addresses does not count for it, or which VM has come
 * unannounced. */
struct string_map machines_in_conflict(const struct realised *realised, struct arena *arena);

#endif
