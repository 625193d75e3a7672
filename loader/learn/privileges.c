// SPDX-License-Identifier: GPL-2.0
/* Finds the addresses that give rights to whoever has them. */
#include "common/base/addr.h"
#include "common/base/sorted.h"
#include "libdfw/model/policy/policy_members.h"
#include "loader/learn/privileges.h"
#include "policy/compile/evaluate.h"
#include "policy/language/model.h"

#define LISTED_BITS 120 /* the widest management prefix whose addresses are listed */

/* Indices into policy.rules. Consecutive rules that apply to the same vports appear only once. */
struct rule_indices {
	LIST_OF(size_t);
};

/* The rules in which a group's members, or else its exceptions, are favoured. */
struct group_use {
	struct rule_indices rules[2]; /* by `negated` */
};

struct named_address {
	struct dfw_addr address;
	const struct rule_indices *rules;
};

struct privileges {
	const struct realised *realised;
	/* These identify the policy that is indexed. */
	const struct policy *policy;
	uint64_t generation;
	int64_t followed_changes;

	struct arena arena;
	struct group_use *groups;	     /* by group->index */
	LIST_OF(struct named_address) named; /* sorted */
};

/* ---- The index ------------------------------------------------------------------------------- */

static bool applies_everywhere(const struct rule *rule)
{
	return !rule->applied_to.nr && !tier_is_confined(rule->tier);
}

/* Whether `earlier` applies to all vports that `rule` applies to. */
static bool has_scope_of(const struct rule *earlier, const struct rule *rule)
{
	return applies_everywhere(earlier) ||
	       (earlier->tier == rule->tier && !earlier->applied_to.nr);
}

static bool get_single_address(const struct operand *operand, struct dfw_addr *address)
{
	struct model_prefix prefix;

	if (operand->fqdn || operand_prefix(operand, 1, &prefix) ||
	    !operand_prefix(operand, 0, &prefix))
		return false;
	*address = prefix.address;
	return prefix.bits == DFW_ADDR_BITS;
}

static void index_singles(struct privileges *privileges, const struct operand_list *operands,
			  const struct rule_indices *rules)
{
	struct named_address named = {.rules = rules};

	list_for_each (operand, operands)
		if (get_single_address(operand, &named.address))
			*list_push(&privileges->arena, &privileges->named) = named;
}

/* Notes that the rule favours the group's members, or with `negated` its exceptions. */
static void index_group(struct privileges *privileges, const struct group *group, bool negated,
			size_t rule)
{
	struct rule *const *all = privileges->policy->rules;
	struct rule_indices *rules = &privileges->groups[group->index].rules[negated];
	const bool has_groups = group->nesting > 1;

	if (rules->nr && (rules->items[rules->nr - 1] == rule ||
			  has_scope_of(all[rules->items[rules->nr - 1]], all[rule])))
		return;
	if (!rules->nr)
		index_singles(privileges, negated ? &group->exceptions : &group->members, rules);
	*list_push(&privileges->arena, rules) = rule;
	for (size_t i = 0; has_groups && i < group_size(group); i++) {
		const struct operand *operand = group_operand(group, i);

		if (operand->kind == OPERAND_GROUP)
			index_group(privileges, operand->group, negated != operand->negated, rule);
	}
}

/* Indexes one end of a rule. With `denies`, it favours the addresses that do not match. */
static void index_end(struct privileges *privileges, const struct operand_list *operands,
		      bool denies, size_t rule)
{
	struct arena *arena = &privileges->arena;
	struct rule_indices *alone = NULL;
	struct dfw_addr address;

	list_for_each (operand, operands) {
		const bool negated = denies != operand->negated;

		if (operand->kind == OPERAND_GROUP)
			index_group(privileges, operand->group, negated, rule);
		if (negated || !get_single_address(operand, &address))
			continue;
		if (!alone) {
			alone = arena_new(arena, struct rule_indices, 1);
			alone->items = arena_copy(arena, &rule, sizeof(rule));
			alone->nr = 1;
		}
		*list_push(arena, &privileges->named) = (struct named_address){address, alone};
	}
}

static void index_rule(struct privileges *privileges, size_t index, bool denies)
{
	const struct rule *rule = privileges->policy->rules[index];

	index_end(privileges, &rule->from, denies, index);
	index_end(privileges, &rule->to, denies, index);
}

/* struct named_address begins with the address. */
static int by_named_address(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct dfw_addr));
}

/* A rule counts outside its hours, too: a VM could take the address then, and wait. */
static void index_policy(struct privileges *privileges)
{
	const struct realised *realised = privileges->realised;
	const struct policy *policy = realised->policy;

	if (privileges->policy == policy &&
	    privileges->generation == realised->revision.generation &&
	    privileges->followed_changes == realised->followed_changes)
		return;
	arena_free(&privileges->arena);
	*privileges = (struct privileges){realised, policy, realised->revision.generation,
					  .followed_changes = realised->followed_changes};
	privileges->groups = arena_new(&privileges->arena, struct group_use, policy->groups.nr);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule->disabled)
			continue;
		/* `pass` skips the rest of its tier, which may allow or deny. */
		if (!rule_denies(rule))
			index_rule(privileges, i, false);
		if (rule->action != DFW_ACTION_ALLOW)
			index_rule(privileges, i, true);
	}
	list_sort(&privileges->named, by_named_address);
}

struct privileges *privileges_new(const struct realised *realised)
{
	struct privileges *privileges = must_have(calloc(1, sizeof(*privileges)));

	privileges->realised = realised;
	return privileges;
}

void privileges_free(struct privileges *privileges)
{
	if (privileges)
		arena_free(&privileges->arena);
	free(privileges);
}

/* ---- Address spaces -------------------------------------------------------------------------- */

static bool applies_to_any(const struct privileges *privileges, const struct rule_indices *rules,
			   const struct policy_vport *vport)
{
	_cleanup_arena_ struct arena arena = {};
	struct evaluator evaluator = {.policy = privileges->policy};
	struct subject *subject = evaluate_subject(&arena, &evaluator, NULL);

	evaluate_add_owner(&arena, subject, vport);
	list_for_each (index, rules) {
		const struct rule *rule = privileges->policy->rules[*index];

		if (evaluate_operands(subject, &rule->tier->applied_to, false) &&
		    evaluate_operands(subject, &rule->applied_to, false))
			return true;
	}
	return false;
}

/* Whether one of the rules may decide a packet of the vport. In a separate address space, the rules
 * of other spaces' vports mean other machines by the same addresses. */
static bool rules_concern(const struct privileges *privileges, const struct rule_indices *rules,
			  const struct policy_vport *own)
{
	const struct vports *vports = privileges->realised->vports;
	const struct remote_vports *remote = &privileges->realised->remote;

	if (!rules->nr || vport_in_space(own, DFW_SPACE_DEFAULT))
		return rules->nr > 0;
	for (size_t i = 0; i < vports->nr; i++) {
		const struct policy_vport other = vport_of_spec(vports->list[i]->spec);

		if (vports_meet(own, &other) && applies_to_any(privileges, rules, &other))
			return true;
	}
	for (size_t i = 0; i < remote->nr; i++)
		if (vports_meet(own, &remote->list[i]->vport) &&
		    applies_to_any(privileges, rules, &remote->list[i]->vport))
			return true;
	return false;
}

/* Returns the group of a list of run-time members, or NULL if the list is for another space. */
static const struct group *group_of_list(const struct privileges *privileges,
					 const struct member_group *list,
					 const struct policy_vport *own)
{
	uint64_t space;
	const struct group *group = policy_members_target(privileges->policy, list->name, &space);

	if (group && (space == DFW_SPACE_ALL || vport_in_space(own, space)))
		return group;
	return NULL;
}

/* ---- One address ----------------------------------------------------------------------------- */

/* Returns the management addresses and prefixes in the vport's spaces. The caller frees them. */
static struct prefix_list list_management(const struct privileges *privileges,
					  const struct policy_vport *own)
{
	const struct realised *realised = privileges->realised;
	const struct group *management = policy_group(privileges->policy, POLICY_MANAGEMENT);
	struct prefix_list list = {};
	size_t nr;
	_cleanup_free_ struct policy_member *configured = must_have(policy_compiled_members(
		realised->instance->config.management, privileges->policy, &nr));

	for (size_t i = 0; i < nr; i++)
		if (vport_in_space(own, configured[i].space))
			*list_push(NULL, &list) =
				(struct group_prefix){.address = configured[i].address,
						      .bits = configured[i].prefix_bits};
	for (size_t i = 0; i < realised->members.nr_groups; i++)
		if (group_of_list(privileges, &realised->members.groups[i], own) == management)
			packed_for_each (member, &realised->members.groups[i].list)
				*list_push(NULL, &list) = *member;
	return list;
}

static bool is_management(const struct privileges *privileges, const struct policy_vport *own,
			  const struct dfw_addr *address)
{
	_cleanup_prefixes_ struct prefix_list management = list_management(privileges, own);

	list_for_each (prefix, &management)
		if (addr_is_v4(&prefix->address) == addr_is_v4(address) &&
		    prefix_has(&prefix->address, prefix->bits, address))
			return true;
	return false;
}

static bool is_named_in_policy(const struct privileges *privileges, const struct policy_vport *own,
			       const struct dfw_addr *address)
{
	const struct named_address *named = privileges->named.items;
	const size_t nr = privileges->named.nr;

	for (size_t at = LOWER_BOUND(i, 0, nr, by_named_address(&named[i], address) < 0);
	     at < nr && by_named_address(&named[at], address) == 0; at++)
		if (rules_concern(privileges, named[at].rules, own))
			return true;
	return false;
}

static bool is_named_in_list(const struct privileges *privileges, const struct policy_vport *own,
			     const struct dfw_addr *address)
{
	const struct group_members *members = &privileges->realised->members;
	const struct group_prefix single = {.address = *address, .bits = DFW_ADDR_BITS};

	for (size_t i = 0; i < members->nr_groups; i++) {
		const struct group *group = group_of_list(privileges, &members->groups[i], own);
		struct packed_cursor cursor = {.list = &members->groups[i].list};

		if (group && packed_find(&cursor, &single) &&
		    rules_concern(privileges, &privileges->groups[group->index].rules[false], own))
			return true;
	}
	return false;
}

static bool can_gain(const struct privileges *privileges, const struct vport *vport)
{
	return privileges->realised->policy &&
	       vport->config.profile.flags & DFW_PROFILE_GUARD_ADDRESS;
}

enum privilege privileges_find(struct privileges *privileges, const struct vport *vport,
			       const struct dfw_addr *address)
{
	const struct policy_vport own = vport_of_spec(vport->spec);

	if (!can_gain(privileges, vport) || spec_has_within(vport->spec, address))
		return PRIVILEGE_NONE;
	index_policy(privileges);
	if (is_management(privileges, &own, address))
		return PRIVILEGE_OF_MANAGEMENT;
	if (is_named_in_policy(privileges, &own, address) ||
	    is_named_in_list(privileges, &own, address))
		return PRIVILEGE_OF_RULE;
	return PRIVILEGE_NONE;
}

const char *privilege_text(enum privilege privilege)
{
	if (privilege == PRIVILEGE_OF_MANAGEMENT)
		return "a management address";
	return "an address that a rule names";
}

/* ---- All addresses --------------------------------------------------------------------------- */

struct address_listing {
	struct dfw_addr_list found;
	size_t max;
};

static bool has_room(const struct address_listing *listing)
{
	return listing->found.nr < listing->max;
}

static void note_address(struct address_listing *listing, const struct dfw_addr *address)
{
	if (has_room(listing) && addr_is_unicast(address) &&
	    !addr_listed(listing->found.items, listing->found.nr, address))
		*list_push(NULL, &listing->found) = *address;
}

static void list_singles(struct address_listing *listing, const struct packed_list *members)
{
	packed_for_each (member, members) {
		if (!has_room(listing))
			return;
		if (member->bits == DFW_ADDR_BITS)
			note_address(listing, &member->address);
	}
}

static void list_prefix(struct address_listing *listing, const struct group_prefix *prefix)
{
	for (uint32_t i = 0; i < 1U << (DFW_ADDR_BITS - prefix->bits); i++) {
		const struct dfw_addr address = addr_of_number(addr_number(&prefix->address) + i);

		note_address(listing, &address);
	}
}

struct dfw_addr_list privileges_list(struct privileges *privileges, const struct vport *vport,
				     size_t max)
{
	const struct group_members *members = &privileges->realised->members;
	const struct policy_vport own = vport_of_spec(vport->spec);
	_cleanup_prefixes_ struct prefix_list management = {};
	struct address_listing listing = {.max = max};

	if (!can_gain(privileges, vport))
		return listing.found;
	index_policy(privileges);
	management = list_management(privileges, &own);
	list_for_each (prefix, &management)
		if (prefix->bits == DFW_ADDR_BITS)
			note_address(&listing, &prefix->address);
	list_for_each (named, &privileges->named)
		if (has_room(&listing) && rules_concern(privileges, named->rules, &own))
			note_address(&listing, &named->address);
	for (size_t i = 0; i < members->nr_groups && has_room(&listing); i++) {
		const struct group *group = group_of_list(privileges, &members->groups[i], &own);

		if (group &&
		    rules_concern(privileges, &privileges->groups[group->index].rules[false], &own))
			list_singles(&listing, &members->groups[i].list);
	}
	list_for_each (prefix, &management)
		if (prefix->bits >= LISTED_BITS && has_room(&listing))
			list_prefix(&listing, prefix);
	return listing.found;
}
