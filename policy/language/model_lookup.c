// SPDX-License-Identifier: GPL-2.0
/* Finds the rules and the groups of a parsed policy. */
#include <stdlib.h>

#include "common/base/util.h"
#include "policy/language/rule_ids.h"
#include "policy/policy.h"

#define FNV_OFFSET_BASIS 2166136261U
#define FNV_PRIME	 16777619U

uint32_t rule_hash_extend(uint32_t hash, const char *text)
{
	for (; *text; text++)
		hash = (hash ^ (unsigned char)*text) * FNV_PRIME;
	return hash;
}

uint32_t policy_rule_id(const char *tier, const char *name)
{
	const uint32_t hash = rule_hash_extend(
		rule_hash_extend(rule_hash_extend(FNV_OFFSET_BASIS, tier), "/"), name);

	/* 0 stands for "no rule" in the datapath. */
	if (hash == 0)
		return 1;
	return hash;
}

static int compare_id(const void *id, const void *rule)
{
	const uint32_t left = *(const uint32_t *)id, right = (*(struct rule *const *)rule)->id;

	return COMPARE(left, right);
}

struct rule *policy_rule_by_id(const struct policy *policy, uint32_t id)
{
	struct rule **found = bsearch(&id, policy->rules_by_id, policy->nr_rules,
				      sizeof(struct rule *), compare_id);

	for (size_t i = 0; !found && i < policy->first->rules.nr; i++)
		if (policy->first->rules.items[i]->id == id)
			return policy->first->rules.items[i];
	for (size_t i = 0; !found && i < policy->implied.nr; i++)
		if (policy->implied.items[i]->id == id)
			return policy->implied.items[i];
	if (!found)
		return NULL;
	return *found;
}

const struct group *policy_group(const struct policy *policy, const char *name)
{
	return hash_table_find_name(&policy->groups_by_name, name);
}

const struct group *policy_nth_group(const struct policy *policy, size_t n)
{
	if (n < policy->groups.nr)
		return policy->groups.items[n];
	return NULL;
}

const char *group_name(const struct group *group)
{
	return group->name;
}

bool group_built_in(const struct group *group)
{
	return group->built_in;
}

bool group_is_internet(const struct group *group)
{
	return group->built_in && streq(group->name, POLICY_INTERNET);
}

size_t group_size(const struct group *group)
{
	return group->members.nr + group->exceptions.nr;
}

const struct operand *group_operand(const struct group *group, size_t n)
{
	if (n < group->members.nr)
		return &group->members.items[n];
	return &group->exceptions.items[n - group->members.nr];
}
