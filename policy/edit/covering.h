/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EDIT_COVERING_H
#define POLICY_EDIT_COVERING_H

/* Tells from the texts alone that one statement says all that another does, for present and future
 * VMs. In doubt the answer is no. The two may be of different policies, and need not be
 * resolved. */

#include "policy/language/model.h"

/* Whether the list has every address and vport that the operand has. */
bool covering_has_operand(struct arena *arena, const struct operand_list *wide,
			  const struct operand *narrow);
/* Whether `wide` does the same as `narrow` to all its packets. */
bool covering_has_rule(struct arena *arena, const struct rule *wide, const struct rule *narrow);

#endif
