/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LIST_DRIFT_H
#define DFW_LOADER_LIST_DRIFT_H

/* Keeps a list of vports from undoing what was changed in another way since a list last had the
 * vport. state.db keeps the settings that each vport had then. */

#include "loader/change/vport_editor.h"

struct list_drift {
	struct db *db;
	struct arena *arena;
	json_t *listed;		   /* by a vport's name: those settings */
	struct string_list undone; /* a line for each setting that the list would undo */
};

struct list_drift list_drift_begin(struct db *db, struct arena *arena);
/* Adds to `undone`. The list's `entry` would turn the vport's `present` spec into `next`. */
void list_drift_compare(struct list_drift *drift, const json_t *entry,
			const struct vport_spec *present, const struct vport_spec *next);
/* Saves the settings of the list's vports after it was applied, and forgets vports that are gone.
 * Returns 0 or an error of <db.h>. */
[[nodiscard]] int list_drift_save(struct list_drift *drift, const struct vports *vports,
				  const struct string_list *names);

#endif
