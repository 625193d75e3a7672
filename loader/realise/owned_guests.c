// SPDX-License-Identifier: GPL-2.0
/* Keeps the owners of a platform's guests from switching their checks off. */
#include "loader/realise/owned_guests.h"
#include "policy/compile/evaluate.h"
#include "policy/followed.h"
#include "policy/language/model.h"

bool owned_guests_must_obey(const struct rule *rule)
{
	return !rule->disabled && !rule->tier->has_part && !file_is_followed(rule->place.file);
}

static bool selects_vports(const struct operand_list *operands)
{
	list_for_each (operand, operands) {
		if (operand_is_selector(operand))
			return true;
		if (operand->kind == OPERAND_GROUP && !group_is_internet(operand->group) &&
		    (operand->group->has_vports || operand->group->excepts_vports))
			return true;
	}
	return false;
}

bool owned_guests_need_guard(const struct policy *policy)
{
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (!owned_guests_must_obey(rule))
			continue;
		if (evaluate_selects_addresses(&rule->from) ||
		    evaluate_selects_addresses(&rule->to) || rule_compares(rule))
			return true;
		if (rule_denies(rule) &&
		    (selects_vports(&rule->applied_to) || selects_vports(&rule->tier->applied_to)))
			return true;
	}
	return false;
}

bool owned_guests_choose_checks(const struct policy *policy, const struct vport_spec *spec)
{
	if (!tags_get(spec->tags, spec->nr_tags, FOLLOW_OWNED_TAG))
		return false;
	list_for_each (profile, &policy->profiles)
		if (streq((*profile)->name, spec->profile))
			return file_is_followed((*profile)->place.file);
	return false;
}

void owned_guests_guard(struct dfw_vport_config *config)
{
	if (!(config->profile.flags & DFW_PROFILE_GUARD_ADDRESS) ||
	    config->flags & DFW_VPORT_ONLY_LEARNED)
		config->profile.flags |= DFW_PROFILE_GUARD_ADDRESS | DFW_PROFILE_LEARN;
	config->profile.flags &= ~(uint32_t)DFW_PROFILE_TRANSPARENT;
}
