/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VOID_DENIALS_H
#define DFW_LOADER_VOID_DENIALS_H

/*
 * Refuses a change after which an earlier allowance leaves a denial without effect, unless it did
 * so before. A text that brings both rules is its author's design, which `policy lint` examines.
 *
 * The work is bounded by the size of the policy. So of a change with thousands of new rules, only
 * the first are examined.
 */

#include "loader/denials/rule_pairs.h"
#include "loader/host/proposed_state.h"

/* Both return 0, or -EINVAL by fail(). */
int void_denials_check_policy(const struct realised *realised, const struct policy *policy,
			      const struct rule_pairs *pairs, const struct policy_update *update);
int void_denials_check_members(const struct realised *realised,
			       const struct proposed_change *change);

#endif
