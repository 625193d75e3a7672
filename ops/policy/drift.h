/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_POLICY_DRIFT_H
#define DFW_OPS_POLICY_DRIFT_H

/*
 * Drift is what has changed in a part of the policy since a file was last applied to it: by
 * `rule add`, `policy edit`, the API's objects or the console. The file knows nothing of it.
 *
 * It is found in the saved generations, which all hosts share. If a host has none that a file has
 * made, the whole part counts as drift.
 */

#include "ops/policy/policy_change.h"

#define POLICY_DRIFT_ARGUMENTS_FIELDS(F) \
	F(optional_policy_bundle, texts, TENANT, "list only the edits that these texts would undo")
RECORD_DECLARE(policy_drift_arguments, POLICY_DRIFT_ARGUMENTS_FIELDS);

#define POLICY_DRIFT_FIELDS(F)                                                                 \
	F(optional_i64, since, TENANT, "the last generation that a file has made; null: none") \
	F(string_list, edits, TENANT,                                                          \
	  "a line for each statement that was added (+), removed (-) or moved (~) since")
RECORD_DECLARE(policy_drift, POLICY_DRIFT_FIELDS);
OPERATION_DECLARE(policy_drift, policy_drift_arguments, policy_drift);

/* Adds to change->undone the drift that a file would undo, unless that is forced. Returns 0 or
 * fail(). */
int drift_check_file(const struct dfw_context *context, struct arena *arena,
		     struct policy_change *change);
/* Likewise for a rollback. Undoing one's own last change is what a rollback is for, and passes. */
void drift_check_rollback(const struct dfw_context *context, struct arena *arena,
			  struct policy_change *change);
/* Adds a warning that names the denials which a file lacks. */
void drift_name_removed_denials(struct arena *arena, struct policy_change *change);

#endif
