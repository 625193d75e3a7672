/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_IN_PLACE_H
#define SELFTESTS_IN_PLACE_H

#include "policy/policy.h"

/* Lets a prefix join or leave the sets of a group in place, as the prefixes of a vport do. So a
 * test can change any prefix in any set. The tables must be of this process. Returns as
 * compiled_change_vports(). */
int set_member_change(struct compiled *compiled, const struct policy_member *member, bool in,
		      struct compiled_changes *changes);

/* Lets even the smallest rule sets of the policy have partitions and exceptions. */
void policy_use_parts(struct policy *policy);

#endif
