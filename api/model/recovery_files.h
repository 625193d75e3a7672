/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RECOVERY_FILES_H
#define DFW_RECOVERY_FILES_H

/* The files that `dfwctl restore` and dfwd share, in the state directory. See "Recovery" in
 * docs/sync-design.md. */

#include <jansson.h>

/* The restored vports, in the form of vports.json. While this file exists, the host has not caught
 * up with its cluster, and the vports of its VMs deny everything. */
#define RECOVERY_PENDING_FILE "recovery-pending.json"
/* An array of sentences, which name what was newer than the backup. */
#define RECOVERY_REPORT_FILE "recovery-report.json"

/* Returns {uuid: vport} for an array of vports in the form of spec_to_json(). NULL: no memory. */
json_t *vports_by_uuid(const json_t *vports);

/* Appends to the array `report` a sentence for each difference between two such objects. */
void recovery_report_vports(json_t *report, json_t *backup, json_t *now);

/* Appends `sentences` to the report in `state_dir`, except those that it has already. Returns 0 or
 * a negative errno. */
int recovery_report_save(const char *state_dir, const json_t *sentences);

#endif
