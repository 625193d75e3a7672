/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_DELEGATION_H
#define DFW_POLICY_DELEGATION_H

/*
 * A tier with an editor is delegated, and has one text: its part, which is made at that moment.
 *
 * The operator's file may still have rules for the tier, which are never in force by themselves. A
 * change of them is a write of the part, and is refused if that would undo another write.
 *
 * Texts with errors are left to dfwd, which reports those.
 */

#include "ops/policy/policy_change.h"

/* Lets an operator's change reclaim each part whose tier it rewrites. Sets its `conflict` if one of
 * them has been changed in another way. */
void delegation_merge_text(const char *instance, struct arena *arena, struct policy_change *change);
/* Adds a part to the change for each delegated tier that has none. `new_token` counts beside the
 * saved tokens, and may be NULL. Returns the number of these parts. */
size_t delegation_add_parts(const char *instance, struct arena *arena,
			    const struct stored_token *new_token, struct policy_change *change);

#endif
