/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_RETURNING_GROUPS_H
#define DFW_POLICY_RETURNING_GROUPS_H

#include "ops/policy/policy_change.h"

/* The members of a removed group are kept for a rollback. A new text that defines the group again
 * may correct a mistake, or mean another group. So the members return if that may deny something,
 * but not if it can only allow.
 *
 * Lists in change->stale_members the groups whose members must not return with this change.
 * Returns 0 or fail(). */
int returning_groups_check(const struct dfw_context *context, struct arena *arena,
			   struct policy_change *change);
/* Removes those members. The new policy must never allow them, so this comes before its write.
 * Returns 0 or fail(). */
int returning_groups_clear(const struct dfw_context *context, struct arena *arena,
			   const struct policy_change *change);

#endif
