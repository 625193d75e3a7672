/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_RECOVERY_H
#define DFW_STORE_RECOVERY_H

/* The settings of state.db that `dfwctl restore` and dfwd share. See "Recovery" in
 * docs/dev/sync-design.md. */

#include "libdfw/store/state_db.h"

/* The restored vports, as {uuid: vport}. While this setting exists, the host has not caught up with
 * its cluster, and the vports of its VMs deny everything. */
#define SETTING_RECOVERY_PENDING "recovery_pending"
/* The report of a restore: a list of sentences about what has changed since the backup. */
#define SETTING_RECOVERY_REPORT "recovery_report"

/* Whether SETTING_RECOVERY_PENDING exists, even if it is damaged. */
bool recovery_is_pending(struct db *db);

struct vport_spec;
/* Adds the vport to an object {uuid: vport}, in the form of spec_to_json(). */
void recovery_add_vport(json_t *vports, const struct vport_spec *spec);

/* Appends to `report` a sentence for each difference between two such objects. */
void recovery_report_vports(struct arena *arena, struct string_list *report, json_t *backup,
			    json_t *now);

/* Appends `sentences` to the stored report, except those that it has already. Returns 0 or an error
 * of <db.h>. */
int recovery_report_save(struct db *db, const struct string_list *sentences);

#endif
