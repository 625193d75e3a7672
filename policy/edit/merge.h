/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EDIT_MERGE_H
#define POLICY_EDIT_MERGE_H

/*
 * Merges two versions of a part of the policy, statement by statement. A statement is a rule, a
 * default, the head of a tier, a member of a group or a service, or a setting of a profile.
 *
 * What only one side has changed is taken. Where both have changed a statement, they collide:
 *
 *   - A denial stays. If both sides have one, both stay. Members of a group or a service count as
 *     denials if a denial names it.
 *   - An allowance that one side has deleted is gone.
 *   - Otherwise our version stays.
 *
 * New statements of both sides at one place are ordered so that the denials come first. The result
 * need not parse: one side may use a group that the other has deleted.
 */

#include "policy/edit/texts.h"

struct merge_sides {
	const struct policy_bundle *base; /* from which both descend; may have no files */
	const struct policy_bundle *ours, *theirs;
	/* Treats each of their changes as a collision, and so takes only what denies more. */
	bool only_denials;
};

struct merged_part {
	struct policy_bundle bundle;   /* ours, with the merged part */
	struct string_list collisions; /* for people, such as "tier app/web" */
};

/* The result points into `sides`. */
struct merged_part merge_part(struct arena *arena, const struct merge_sides *sides,
			      const char *part);

#endif
