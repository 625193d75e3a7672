// SPDX-License-Identifier: GPL-2.0
/* Finds the members of groups, for output to people. The datapath uses the compiled tables
 * instead. */
#include <errno.h>
#include <stdlib.h>

#include <dfw/name.h>

#include "addr.h"
#include "address_space.h"
#include "util.h"
#include "vport_bitmaps.h"

/* ---- The groups of a vport or an address ----------------------------------------------------- */

static bool query_overlaps(const struct group_query *query, const struct dfw_addr *address,
			   uint32_t bits)
{
	for (size_t i = 0; i < query->nr_prefixes; i++) {
		const struct policy_prefix *prefix = &query->prefixes[i];

		if (stands_for_name(address) == stands_for_name(&prefix->address) &&
		    (prefix_has(address, bits, &prefix->address) ||
		     prefix_has(&prefix->address, prefix->bits, address)))
			return true;
	}
	return false;
}

static bool operand_has(const struct group_query *query, const struct operand *operand,
			const bool *groups)
{
	struct model_prefix prefix;

	if (operand->kind == OPERAND_GROUP)
		return groups[operand->group->index];
	for (size_t n = 0; operand_prefix(operand, n, &prefix); n++)
		if (query_overlaps(query, &prefix.address, prefix.bits))
			return true;
	return operand->kind == OPERAND_ANY ||
	       (query->vport && vport_meant(&(struct vport_query){.vport = query->vport}, operand));
}

static void settle_group(const struct group_query *query, const struct group *group, bool *groups,
			 bool *settled)
{
	if (settled[group->index])
		return;
	settled[group->index] = true;
	for (size_t i = 0; i < group->members.nr && !groups[group->index]; i++) {
		if (group->members.items[i].kind == OPERAND_GROUP)
			settle_group(query, group->members.items[i].group, groups, settled);
		groups[group->index] = operand_has(query, &group->members.items[i], groups);
	}
}

bool *policy_groups_of(const struct policy *policy, const struct group_query *query)
{
	bool *groups = calloc(2 * policy->groups.nr, sizeof(*groups));

	for (size_t i = 0; groups && i < query->nr_members; i++)
		if (query_overlaps(query, &query->members[i].address,
				   query->members[i].prefix_bits))
			groups[query->members[i].group->index] = true;
	for (size_t i = 0; groups && i < policy->groups.nr; i++)
		settle_group(query, policy->groups.items[i], groups, groups + policy->groups.nr);
	return groups;
}

int policy_group_holds(const struct policy *policy, const struct group *group,
		       const struct group_query *query)
{
	_cleanup_free_ bool *groups = calloc(2 * policy->groups.nr, sizeof(*groups));

	if (!groups)
		return -ENOMEM;
	settle_group(query, group, groups, groups + policy->groups.nr);
	return groups[group->index];
}

bool policy_rule_concerns(const struct policy *policy, uint32_t id, enum dfw_direction direction,
			  const struct group_query *query, const bool *groups)
{
	const struct rule *rule = policy_rule_by_id(policy, id);
	const struct operand_list *local = !rule		 ? NULL
					   : direction == DFW_IN ? &rule->to
								 : &rule->from;
	bool only_negated = true;

	for (size_t i = 0; local && i < local->nr; i++) {
		if (local->items[i].negated)
			continue;
		if (operand_has(query, &local->items[i], groups))
			return true;
		only_negated = false;
	}
	return only_negated;
}

/* ---- The contents of a member ---------------------------------------------------------------- */

/* `seen` marks the groups that the walk has entered. */
static int walk_member(const struct operand *operand, const struct member_walk *walk, bool *seen)
{
	struct member_part part = {};
	struct model_prefix prefix;
	int r = 0;

	if (operand->kind == OPERAND_PREFIX) {
		part.address = &prefix.address;
		part.fqdn = operand->fqdn;
		for (size_t n = 0; r == 0 && operand_prefix(operand, n, &prefix); n++) {
			part.prefix_bits = prefix.bits;
			r = walk->each(&part, walk->data);
		}
		return r;
	}
	if (operand->kind != OPERAND_GROUP) {
		for (part.vport = walk->vports;
		     r == 0 && part.vport < walk->vports + walk->nr_vports; part.vport++)
			if (vport_meant(&(struct vport_query){.vport = part.vport}, operand))
				r = walk->each(&part, walk->data);
		return r;
	}
	if (seen[operand->group->index])
		return 0;
	seen[operand->group->index] = true;
	part.group = operand->group;
	r = walk->each(&part, walk->data);
	for (size_t i = 0; r == 0 && i < operand->group->members.nr; i++)
		r = walk_member(&operand->group->members.items[i], walk, seen);
	return r;
}

int group_walk_member(const struct policy *policy, const struct group *group, size_t n,
		      const struct member_walk *walk)
{
	const struct operand *member = &group->members.items[n];
	_cleanup_free_ bool *seen =
		calloc(member->kind == OPERAND_GROUP ? policy->groups.nr : 1, sizeof(*seen));

	return seen ? walk_member(member, walk, seen) : -ENOMEM;
}
