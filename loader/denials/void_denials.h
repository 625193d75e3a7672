/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VOID_DENIALS_H
#define DFW_LOADER_VOID_DENIALS_H

/*
 * Refuses a new policy in which an earlier allowance leaves a denial without effect, if just one of
 * the two is new. A text that brings both is its author's design, which `policy lint` examines.
 *
 * The work is bounded by the size of the policy. So of a change with thousands of new rules, only
 * the first are examined.
 */

#include "loader/denials/rule_pairs.h"
#include "loader/realise/realised.h"

/* Returns 0, or -EINVAL by fail(). */
int void_denials_check(const struct realised *realised, const struct policy *policy,
		       const struct rule_pairs *pairs, const struct policy_update *update);

#endif
