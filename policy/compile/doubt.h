/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_DOUBT_H
#define DFW_POLICY_DOUBT_H

/* Which rules a vport with DOUBT_TAG goes without. */

#include "policy/followed.h"
#include "policy/identity_tags.h"
#include "policy/language/model.h"

static inline bool operands_select_vports(const struct operand_list *list)
{
	list_for_each (operand, list) {
		if (operand_is_selector(operand))
			return true;
		if (operand->kind == OPERAND_GROUP &&
		    (operand->group->has_vports || operand->group->excepts_vports))
			return true;
	}
	return false;
}

/*
 * Whether the rule allows a vport something because of who it is. The built-in rules hold for every
 * VM, and a platform's own rules belong to the guest, whoever that is. A `pass` is no right:
 * without it, a later allowance of its tier could hide the denial to which it leads.
 */
static inline bool rule_gives_right(const struct policy *policy, const struct rule *rule,
				    enum dfw_direction direction)
{
	const struct operand_list *local = direction == DFW_IN ? &rule->to : &rule->from;

	if (rule->action != DFW_ACTION_ALLOW || rule->tier == policy->first ||
	    file_is_followed(rule->place.file))
		return false;
	return operands_select_vports(local) || operands_select_vports(&rule->applied_to) ||
	       operands_select_vports(&rule->tier->applied_to);
}

#endif
