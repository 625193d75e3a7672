/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SUGGEST_TEXT_H
#define DFW_OPS_SUGGEST_TEXT_H

/* Writes derived groups and rules in the policy language. */

#include "libdfw/model/policy/suggestion_merge.h"
#include "ops/suggest/segmentation.h"
#include "ops/suggest/suggest.h"

/* Returns a member of a group that has the tags joined by `and`. A NULL value gives `not KEY`. */
const char *tags_selector(struct arena *arena, const struct string_map *tags);
/* Returns the member `vport "NAME"`. */
const char *vport_selector(struct arena *arena, const char *name);
/* Returns the name, in quotes if it is a keyword or has special characters. */
const char *quoted_if_needed(struct arena *arena, const char *name);

/* Fills in *result from graph->arena, with the graph's rules merged into the plan's policy. The
 * caller sets result->coverage first. Returns 0, or -EINVAL by fail(). */
int write_suggestion(const struct segmentation *graph, const struct merge_plan *plan,
		     const struct suggest_arguments *arguments, struct policy_suggestion *result);
/* Fills in only the groups of *result, each with a unique name, and how they were formed. */
void write_vport_groups(const struct segmentation *graph, struct policy_suggestion *result);

#endif
