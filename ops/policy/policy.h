/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_POLICY_H
#define DFW_OPS_POLICY_H

/*
 * Helpers for the operations that change the policy. A change has a kind, and three stages:
 *
 *   1. The operation makes the new texts, see policy_change.h.
 *   2. They are checked, as their kind requires. All checks share the parsed policy, and none
 *      writes anything.
 *   3. The change is written. A dry run omits only this.
 */

#include "libdfw/model/policy/bundle.h"
#include "libdfw/model/etag.h"
#include "ops/policy/policy_change.h"
#include "ops/policy/policy_records.h"

/* Begins the comment that `policy import` puts before its rules. */
#define IMPORT_HEADER "# Imported from "

/* The second stage. Returns 0 or fail(). */
int policy_change_check(const struct dfw_context *context, struct arena *arena,
			struct policy_change *change);
/* Checks the change and writes it, or with the option `dry_run` compares it with the active
 * policy. */
int policy_change_write(const struct dfw_context *context, struct arena *arena,
			struct policy_change *change, struct policy_apply_result *result);

/* Writes a generation in which the tiers of a new editor's token are parts, unless they are so
 * already. Returns 0 or fail(); -ESTALE if another change has come first. */
int policy_delegate(const struct dfw_context *context, struct arena *arena,
		    const struct stored_token *token);

/* Writes a host's policy as the first generation of the cluster that it has founded. Returns 0 or
 * fail(). */
int policy_take_into_cluster(const struct dfw_context *context, struct arena *arena,
			     const struct policy_bundle *texts, struct policy_apply_result *result);

/* Whether a host of the cluster is known to lack the written generation. */
bool rollout_is_incomplete(const struct policy_rollout *rollout);

/* Converts parser errors to a result of policy-check. Its `notes` (warnings) stay unset. */
struct policy_check_result describe_policy_errors(struct arena *arena,
						  const struct policy_errors *errors);

#endif
