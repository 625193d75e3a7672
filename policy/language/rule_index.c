// SPDX-License-Identifier: GPL-2.0
#include "model.h"

struct rule *policy_rule_by_id(const struct policy *policy, uint32_t id)
{
	size_t low = 0, high = policy->nr_rules;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (policy->rules_by_id[middle]->id < id)
			low = middle + 1;
		else
			high = middle;
	}
	if (low < policy->nr_rules && policy->rules_by_id[low]->id == id)
		return policy->rules_by_id[low];
	for (size_t i = 0; i < policy->first->rules.nr; i++)
		if (policy->first->rules.items[i]->id == id)
			return policy->first->rules.items[i];
	return NULL;
}
