/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_MACHINES_H
#define DFW_LOADER_MACHINES_H

/* dfwd's machines outside. They are in realised.remote.machines, which is not NULL once they are
 * read. */

#include "ops/vports/machines.h"

struct realised;
struct vport_editor;

/* Reads the saved machines. Returns 0 or fail(). */
int machines_open(struct realised *realised);

/* Turns the edits into changes, and checks those. It changes nothing. *after gets all machines as
 * they would be. Returns 0 or fail(). */
int machines_plan(const struct vport_editor *editor, struct arena *arena,
		  const struct machine_apply_arguments *arguments,
		  struct machine_change_list *changes, struct machine_list *after);

/* Replaces all machines by a list that is valid and sorted by name. Returns 0, or fail() if they
 * are not saved or not enforced. Those that the cluster has `decided` take effect even if they
 * cannot be saved. */
int machines_replace(struct realised *realised, const struct machine_list *list, bool decided);

/* Returns, by machine, why one of its addresses does not count for it. */
struct string_map machines_in_conflict(const struct realised *realised, struct arena *arena);

#endif
