/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LOST_DENIALS_H
#define DFW_LOADER_LOST_DENIALS_H

/*
 * Refuses a change after which a denial would no longer hold a VM, a machine or an address that it
 * holds now, unless the change names that denial. docs/reference/denials.md has the cases.
 *
 * The check compiles nothing and asks no other host. It reads each rule once, with a word for every
 * 64 vports and addresses that the change concerns.
 */

#include "loader/denials/rule_pairs.h"
#include "loader/host/proposed_state.h"

/* Checks a change of members, vports, machines or hosts. Returns 0, or -EINVAL by fail(). */
int lost_denials_check(const struct realised *realised, const struct proposed_change *change);
/* Checks a new policy, whose author has written these parts. Returns likewise. */
int lost_denials_check_policy(const struct realised *realised, const struct policy *policy,
			      const struct rule_pairs *pairs, const struct string_list *parts);

#endif
