// SPDX-License-Identifier: GPL-2.0
/* Finds the members of groups, for output to people. The datapath uses the compiled tables
 * instead. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "policy/compile/address_space.h"
#include "policy/compile/membership.h"
#include "common/base/util.h"
#include "policy/compile/vport_bitmaps.h"

/* ---- The groups of a vport or an address ----------------------------------------------------- */

/* A group's answers for one prefix: whether it contains a part of the prefix, and whether all of
 * it. */
struct group_answers {
	bool added[2]; /* the answers from the members that were added at run time */
	bool settled[2];
	bool holds[2];
};

struct prefix_query {
	const struct group_query *query;
	const struct policy_prefix *prefix; /* NULL if the query has only a vport */
	struct group_answers *groups;	    /* the cached answers, indexed by group->index */
};

static bool prefix_holds(const struct dfw_addr *address, uint32_t bits,
			 const struct policy_prefix *prefix, bool whole)
{
	if (!prefix || dfw_address_is_name(address) != dfw_address_is_name(&prefix->address))
		return false;
	if (bits <= prefix->bits)
		return prefix_has(address, bits, &prefix->address);
	return !whole && prefix_has(&prefix->address, prefix->bits, address);
}

static bool group_holds(const struct prefix_query *one, const struct group *group, bool whole);

static bool operand_holds(const struct prefix_query *one, const struct operand *operand, bool whole)
{
	const struct group_query *query = one->query;
	const bool name = one->prefix && dfw_address_is_name(&one->prefix->address);
	struct model_prefix prefix;

	if (operand->kind == OPERAND_GROUP)
		return group_holds(one, operand->group, whole);
	for (size_t n = 0; operand_prefix(operand, n, &prefix); n++)
		if (prefix_holds(&prefix.address, prefix.bits, one->prefix, whole))
			return true;
	for (size_t i = 0; query->vport && !name && i <= query->nr_sharers; i++)
		if (vport_meant(&(struct vport_query){.vport = &query->vport[i]}, operand))
			return true;
	return operand->kind == OPERAND_ANY;
}

static bool group_holds(const struct prefix_query *one, const struct group *group, bool whole)
{
	struct group_answers *answers = &one->groups[group->index];
	bool holds = answers->added[whole];

	if (answers->settled[whole])
		return answers->holds[whole];
	for (size_t i = 0; i < group->members.nr && !holds; i++)
		holds = operand_holds(one, &group->members.items[i], whole);
	for (size_t i = 0; i < group->exceptions.nr && holds; i++)
		holds = !operand_holds(one, &group->exceptions.items[i], !whole);
	answers->settled[whole] = true;
	return answers->holds[whole] = holds;
}

/* Sets holds[i] if groups[i] has the vport or a part of a prefix. Returns 0 or -ENOMEM. */
static void ask_groups(const struct policy *policy, const struct group_query *query,
		       const struct group *const *groups, size_t nr, bool *holds)
{
	_cleanup_free_ struct group_answers *answers =
		must_have(calloc(policy->groups.nr, sizeof(*answers)));

	for (size_t n = 0; n == 0 || n < query->nr_prefixes; n++) {
		const struct prefix_query one = {
			query, query->nr_prefixes ? &query->prefixes[n] : NULL, answers};

		memset(answers, 0, policy->groups.nr * sizeof(*answers));
		for (size_t i = 0; i < query->nr_members; i++) {
			const struct policy_member *member = &query->members[i];

			if (dfw_address_is_name(&member->address))
				continue;
			if ((query->space && member->space && member->space != query->space) ||
			    !prefix_holds(&member->address, member->prefix_bits, one.prefix, false))
				continue;
			answers[member->group->index].added[false] = true;
			answers[member->group->index].added[true] |= prefix_holds(
				&member->address, member->prefix_bits, one.prefix, true);
		}
		for (size_t i = 0; i < nr; i++)
			holds[i] = holds[i] || group_holds(&one, groups[i], false);
	}
}

bool *policy_groups_of(const struct policy *policy, const struct group_query *query)
{
	bool *holds = must_have(calloc(policy->groups.nr, sizeof(*holds)));

	ask_groups(policy, query, (const struct group *const *)policy->groups.items,
		   policy->groups.nr, holds);
	return holds;
}

bool policy_group_holds(const struct policy *policy, const struct group *group,
			const struct group_query *query)
{
	bool holds = false;

	ask_groups(policy, query, &group, 1, &holds);
	return holds;
}

bool policy_reserves_address(const struct policy *policy, const struct dfw_addr *address)
{
	const struct group *group = policy_group(policy, POLICY_RESERVED);
	const struct policy_prefix prefix = {.address = *address, .bits = DFW_ADDR_BITS};
	const struct group_query query = {.prefixes = &prefix, .nr_prefixes = 1};

	return group && policy_group_holds(policy, group, &query);
}

static bool operand_has(const struct group_query *query, const struct operand *operand,
			const bool *groups)
{
	if (operand->kind == OPERAND_GROUP)
		return groups[operand->group->index];
	for (size_t i = 0; i < query->nr_prefixes; i++)
		if (operand_holds(&(struct prefix_query){query, &query->prefixes[i], NULL}, operand,
				  false))
			return true;
	return operand_holds(&(struct prefix_query){.query = query}, operand, false);
}

/* Returns the rule's `from` or `to`, whichever is the vport's side, or NULL without a rule. */
static const struct operand_list *local_operands(const struct rule *rule, unsigned int direction)
{
	if (!rule)
		return NULL;
	if (direction == DFW_IN)
		return &rule->to;
	return &rule->from;
}

bool *policy_local_groups_of(const struct policy *policy, const struct group_query *query,
			     const struct u32_list *rule_ids, enum dfw_direction direction)
{
	_cleanup_arena_ struct arena arena = {};
	LIST_OF(const struct group *) groups = {};
	bool *answers, *holds;

	list_for_each (id, rule_ids) {
		const struct operand_list *local =
			local_operands(policy_rule_by_id(policy, *id), direction);

		for (size_t i = 0; local && i < local->nr; i++)
			if (local->items[i].kind == OPERAND_GROUP)
				*list_push(&arena, &groups) = local->items[i].group;
	}
	answers = arena_new(&arena, bool, groups.nr);
	if (groups.nr)
		ask_groups(policy, query, groups.items, groups.nr, answers);
	holds = must_have(calloc(policy->groups.nr, sizeof(*holds)));
	for (size_t i = 0; i < groups.nr; i++)
		holds[groups.items[i]->index] = answers[i];
	return holds;
}

/* Fills the lists of the first vports, up to one whose name is repeated. Returns their number. */
static size_t list_groups_of_first(struct arena *arena, const struct policy *policy,
				   const struct policy_vport *vports, size_t nr,
				   struct u32_list *lists)
{
	_cleanup_arena_ struct arena scratch = {};
	struct vport_bitmaps bitmaps;
	const struct policy_vport *repeated =
		vport_bitmaps_init(&bitmaps, &scratch, policy, vports, nr);

	if (repeated)
		return list_groups_of_first(arena, policy, vports, (size_t)(repeated - vports),
					    lists);
	for (uint32_t index = 0; index < policy->groups.nr; index++) {
		const struct operand group = {.kind = OPERAND_GROUP,
					      .group = policy->groups.items[index]};
		const uint64_t *selected = vport_bitmap_of(&bitmaps, &group);

		for (size_t i = 0; (i = next_set_bit(selected, i, nr)) < nr; i++)
			*list_push(arena, &lists[i]) = index;
	}
	return nr;
}

struct u32_list *policy_groups_by_vport(struct arena *arena, const struct policy *policy,
					const struct policy_vport *vports, size_t nr)
{
	struct u32_list *lists = arena_new(arena, struct u32_list, nr);

	for (size_t done = 0; done < nr;)
		done += list_groups_of_first(arena, policy, vports + done, nr - done, lists + done);
	return lists;
}

bool policy_rule_concerns(const struct policy *policy, uint32_t id, enum dfw_direction direction,
			  const struct group_query *query, const bool *groups)
{
	const struct rule *rule = policy_rule_by_id(policy, id);
	const struct operand_list *local = local_operands(rule, direction);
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

static bool operands_hold(const struct prefix_query *one, const struct operand_list *operands)
{
	bool only_negated = true, holds = false;

	list_for_each (operand, operands) {
		if (!operand->negated) {
			only_negated = false;
			holds |= operand_holds(one, operand, false);
		} else if (operand_holds(one, operand, true)) {
			return false;
		}
	}
	return holds || only_negated;
}

static bool rule_holds(const struct prefix_query *one, const struct rule *rule)
{
	const bool applies = operands_hold(one, &rule->applied_to) &&
			     operands_hold(one, &rule->tier->applied_to);

	if (operands_hold(one, &rule->from) && (applies || rule->direction != RULE_OUT))
		return true;
	return operands_hold(one, &rule->to) && (applies || rule->direction != RULE_IN);
}

const bool *policy_rules_of(struct arena *arena, const struct policy *policy,
			    const struct group_query *query)
{
	struct group_answers *answers = arena_new(arena, struct group_answers, policy->groups.nr);
	bool *holds = arena_new(arena, bool, policy->nr_rules);

	for (size_t n = 0; n == 0 || n < query->nr_prefixes; n++) {
		const struct prefix_query one = {
			query, query->nr_prefixes ? &query->prefixes[n] : NULL, answers};

		memset(answers, 0, policy->groups.nr * sizeof(*answers));
		for (size_t i = 0; i < policy->nr_rules; i++)
			holds[i] |= rule_holds(&one, policy->rules[i]);
	}
	return holds;
}

void policy_each_name(const struct policy *policy,
		      void (*each)(const char *fqdn, const struct dfw_addr *address, void *data),
		      void *data)
{
	for (size_t i = 0; i < policy->groups.nr; i++) {
		const struct operand_list *members = &policy->groups.items[i]->members;

		for (size_t k = 0; k < members->nr; k++)
			if (members->items[k].kind == OPERAND_PREFIX && members->items[k].fqdn)
				each(members->items[k].fqdn, &members->items[k].address, data);
	}
}

/* ---- The contents of a member ---------------------------------------------------------------- */

/* `seen` marks the groups that the walk has entered, as members and as exceptions. */
static int walk_member(const struct operand *operand, const struct member_walk *walk, bool excepted,
		       bool *seen)
{
	struct member_part part = {.excepted = excepted};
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
		for (size_t i = 0; r == 0 && i < walk->nr_vports; i++) {
			part.vport = &walk->vports[i];
			if (vport_meant(&(struct vport_query){.vport = part.vport}, operand))
				r = walk->each(&part, walk->data);
		}
		return r;
	}
	if (seen[2 * operand->group->index + excepted])
		return 0;
	seen[2 * operand->group->index + excepted] = true;
	part.group = operand->group;
	r = walk->each(&part, walk->data);
	for (size_t i = 0; r == 0 && i < group_size(part.group); i++)
		r = walk_member(group_operand(part.group, i), walk,
				excepted != group_operand(part.group, i)->negated, seen);
	return r;
}

int group_walk_member(const struct policy *policy, const struct group *group, size_t n,
		      const struct member_walk *walk)
{
	const struct operand *member = group_operand(group, n);
	_cleanup_free_ bool *seen =
		calloc(member->kind == OPERAND_GROUP ? 2 * policy->groups.nr : 1, sizeof(*seen));

	if (!seen)
		return -ENOMEM;
	return walk_member(member, walk, false, seen);
}

int rule_walk_peers(const struct policy *policy, const struct rule *rule,
		    enum dfw_direction direction, const struct member_walk *walk)
{
	const struct operand_list *peers = direction == DFW_IN ? &rule->from : &rule->to;
	_cleanup_free_ bool *seen = calloc(2 * policy->groups.nr + 1, sizeof(*seen));
	int r = 0;

	if (!seen)
		return -ENOMEM;
	for (size_t i = 0; r == 0 && i < peers->nr; i++)
		r = walk_member(&peers->items[i], walk, peers->items[i].negated, seen);
	return r;
}
