/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SUGGEST_MISSING_H
#define DFW_OPS_SUGGEST_MISSING_H

/* Keeps a segmented policy up to date: adds the rules that blocked traffic lacks, and removes those
 * of VMs that are gone. No other rule changes. */

#include "ops/suggest/suggest_text.h"

#define DISMISSAL_COMMENT "dismissed" /* marks the assertions that a suggestion has written */

struct missing_request {
	const struct dfw_context *context;
	const struct suggest_arguments *arguments;
	struct segmentation *graph; /* with its groups, and with the denied and given edges */
	const struct merge_plan *plan;
	/* The plan's policy has just got new rules for the selection, so only their peers' ends and
	 * the denied traffic are left to do. */
	bool follows_segmentation;
	/* A front end that calls other applications may call the selection, too, while that is in
	 * monitor mode. */
	bool admits_callers;
};

/* ---- missing.c ------------------------------------------------------------------------------- */

/* Adds the missing rules to result->rules, and sets the result's policy, its blocked traffic and
 * its proof. Returns as dfw_run(). */
int suggest_missing_rules(const struct missing_request *request, struct policy_suggestion *result);
/* Tests the assertions of `after`, and adds a failure for each that fares worse than in `before`.
 * Returns as dfw_run(). */
int suggestion_test_assertions(const struct dfw_context *context, struct arena *arena,
			       struct policy_bundle before, struct policy_bundle after,
			       struct suggestion_proof *proof);

/* ---- prune.c --------------------------------------------------------------------------------- */

/* Sets the result's policy to the plan's, without what only allows the traffic of vports that do
 * not exist, and lists the removals. Returns 0 or fail(). */
int suggest_pruning(struct arena *arena, const struct merge_plan *plan,
		    const struct policy_vport *vports, size_t nr_vports,
		    struct policy_suggestion *result);

/* ---- summary.c ------------------------------------------------------------------------------- */

/* Sets result->summary from the rest of the result, and appends it to result->text. */
void suggestion_add_summary(struct arena *arena, struct policy_suggestion *result);
/* Returns the bundle without the summary of an earlier suggestion. */
struct policy_bundle bundle_without_summary(struct arena *arena,
					    const struct policy_bundle *bundle);

#endif
