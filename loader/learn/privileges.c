// SPDX-License-Identifier: GPL-2.0
/* Finds the addresses that give rights to whoever has them. */
#include "common/base/addr.h"
#include "common/base/sorted.h"
#include "libdfw/model/policy/policy_members.h"
#include "loader/learn/denied_addresses.h"
#include "loader/learn/privileges.h"
#include "loader/realise/owned_guests.h"
#include "policy/address_list.h"
#include "policy/compile/evaluate.h"
#include "policy/language/model.h"

#define LISTED_BITS 120 /* the widest management prefix whose addresses are listed */

/* A link may have several subnets within a prefix of this length. */
#define SITE_BITS4 (DFW_V4_PREFIX_BITS + 16)
#define SITE_BITS6 48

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

struct named_prefix {
	struct model_prefix prefix;
	const struct rule_indices *rules;
	const struct operand_list *operands; /* those among which it stands */
};

struct privileges {
	const struct realised *realised;
	/* The index of the operator's rules alone. NULL: this is that index. */
	struct privileges *of_operator;
	struct bridge_table bridges;
	/* These identify the policy that is indexed. */
	const struct policy *policy;
	uint64_t generation;
	int64_t followed_changes;

	struct arena arena;
	struct group_use *groups;	     /* by group->index */
	LIST_OF(struct named_address) named; /* sorted */
	LIST_OF(struct named_prefix) prefixes;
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

/* Indexes the addresses and prefixes that one of the operands names itself. */
static void index_operand(struct privileges *privileges, const struct operand_list *operands,
			  const struct operand *operand, const struct rule_indices *rules)
{
	struct model_prefix prefix;

	for (size_t n = 0; !operand->fqdn && operand_prefix(operand, n, &prefix); n++) {
		const bool is_whole =
			n == 0 && !operand_prefix(operand, 1, &(struct model_prefix){});

		if (is_whole && prefix.bits == DFW_ADDR_BITS)
			*list_push(&privileges->arena, &privileges->named) =
				(struct named_address){prefix.address, rules};
		else if (!privileges->of_operator)
			*list_push(&privileges->arena, &privileges->prefixes) =
				(struct named_prefix){prefix, rules, operands};
	}
}

/* Notes that the rule favours the group's members, or with `negated` its exceptions. */
static void index_group(struct privileges *privileges, const struct group *group, bool negated,
			size_t rule)
{
	struct rule *const *all = privileges->policy->rules;
	struct rule_indices *rules = &privileges->groups[group->index].rules[negated];
	const struct operand_list *favoured = negated ? &group->exceptions : &group->members;
	const bool has_groups = group->nesting > 1;

	if (rules->nr && (rules->items[rules->nr - 1] == rule ||
			  has_scope_of(all[rules->items[rules->nr - 1]], all[rule])))
		return;
	if (!rules->nr)
		list_for_each (operand, favoured)
			index_operand(privileges, favoured, operand, rules);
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

	list_for_each (operand, operands) {
		const bool negated = denies != operand->negated;

		if (operand->kind == OPERAND_GROUP)
			index_group(privileges, operand->group, negated, rule);
		if (negated || operand->kind != OPERAND_PREFIX)
			continue;
		if (!alone) {
			alone = arena_new(arena, struct rule_indices, 1);
			*list_push(arena, alone) = rule;
		}
		index_operand(privileges, operands, operand, alone);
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
	*privileges = (struct privileges){.realised = realised,
					  .of_operator = privileges->of_operator,
					  .bridges = privileges->bridges,
					  .policy = policy,
					  .generation = realised->revision.generation,
					  .followed_changes = realised->followed_changes};
	privileges->groups = arena_new(&privileges->arena, struct group_use, policy->groups.nr);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule->disabled || (!privileges->of_operator && !owned_guests_must_obey(rule)))
			continue;
		/* `pass` skips the rest of its tier, which may allow or deny. */
		if (!rule_denies(rule))
			index_rule(privileges, i, false);
		if (rule->action != DFW_ACTION_ALLOW)
			index_rule(privileges, i, true);
	}
	list_sort(&privileges->named, by_named_address);
}

static struct privileges *new_index(const struct realised *realised, struct privileges *of_operator)
{
	struct privileges *privileges = must_have(calloc(1, sizeof(*privileges)));

	privileges->realised = realised;
	privileges->of_operator = of_operator;
	return privileges;
}

struct privileges *privileges_new(const struct realised *realised)
{
	return new_index(realised, new_index(realised, NULL));
}

void privileges_free(struct privileges *privileges)
{
	if (!privileges)
		return;
	privileges_free(privileges->of_operator);
	arena_free(&privileges->bridges.arena);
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
		if (policy_members_group(privileges->policy, realised->members.groups[i].name,
					 own) == management)
			packed_for_each (member, &realised->members.groups[i].list)
				*list_push(NULL, &list) = *member;
	return list;
}

static bool has_management(const struct privileges *privileges, const struct policy_vport *own,
			   const struct group_prefix *wanted)
{
	_cleanup_prefixes_ struct prefix_list management = list_management(privileges, own);

	list_for_each (prefix, &management)
		if (addr_is_v4(&prefix->address) == addr_is_v4(&wanted->address) &&
		    (prefix_has(&prefix->address, prefix->bits, &wanted->address) ||
		     prefix_has(&wanted->address, wanted->bits, &prefix->address)))
			return true;
	return false;
}

static bool has_single_of_policy(const struct privileges *privileges,
				 const struct policy_vport *own, const struct group_prefix *wanted)
{
	const struct named_address *named = privileges->named.items;
	const size_t nr = privileges->named.nr;

	for (size_t at = LOWER_BOUND(i, 0, nr, by_named_address(&named[i], &wanted->address) < 0);
	     at < nr && prefix_has(&wanted->address, wanted->bits, &named[at].address); at++)
		if (rules_concern(privileges, named[at].rules, own))
			return true;
	return false;
}

/* Returns the run-time members that overlap the prefix, and that a rule favours at the vport. */
static struct prefix_list list_favoured(const struct privileges *privileges,
					const struct policy_vport *own, struct group_prefix wanted)
{
	const struct group_members *members = &privileges->realised->members;
	struct prefix_list favoured = {};

	for (size_t i = 0; i < members->nr_groups; i++) {
		const struct group *group =
			policy_members_group(privileges->policy, members->groups[i].name, own);
		_cleanup_prefixes_ struct prefix_list found = {};

		if (!group || !privileges->groups[group->index].rules[false].nr)
			continue;
		found = members_overlapping(&members->groups[i].list,
					    &(struct prefix_list){.items = &wanted, .nr = 1});
		if (found.nr &&
		    rules_concern(privileges, &privileges->groups[group->index].rules[false], own))
			list_for_each (member, &found)
				*list_push(NULL, &favoured) = *member;
	}
	return favoured;
}

static bool has_single_of_list(const struct privileges *privileges, const struct policy_vport *own,
			       const struct group_prefix *wanted)
{
	_cleanup_prefixes_ struct prefix_list favoured = list_favoured(privileges, own, *wanted);

	list_for_each (member, &favoured)
		if (member->bits == DFW_ADDR_BITS)
			return true;
	return false;
}

/* Returns the greatest privilege of an address in the prefix, whatever the VM's link has. */
static enum privilege find_within(struct privileges *privileges, const struct policy_vport *own,
				  const struct group_prefix *wanted)
{
	index_policy(privileges);
	if (has_management(privileges, own, wanted))
		return PRIVILEGE_OF_MANAGEMENT;
	if (has_single_of_policy(privileges, own, wanted) ||
	    has_single_of_list(privileges, own, wanted))
		return PRIVILEGE_OF_RULE;
	return PRIVILEGE_NONE;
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
	return find_within(privileges, &own,
			   &(struct group_prefix){.address = *address, .bits = DFW_ADDR_BITS});
}

enum privilege privileges_of_declared(struct privileges *privileges, const struct policy_vport *own,
				      const struct group_prefix *declared)
{
	if (!privileges->realised->policy)
		return PRIVILEGE_NONE;
	return find_within(privileges->of_operator, own, declared);
}

const char *privilege_text(enum privilege privilege)
{
	if (privilege == PRIVILEGE_OF_MANAGEMENT)
		return "a management address";
	if (privilege == PRIVILEGE_OF_PREFIX)
		return "an address to which a rule gives more than to the others of its link";
	if (privilege == PRIVILEGE_OF_EVASION)
		return "an address by which it would evade a denial of its present one";
	return "an address that a rule names";
}

/* ---- Prefixes -------------------------------------------------------------------------------- */

static bool operands_name(const struct operand_list *operands, const struct dfw_addr *address)
{
	struct model_prefix prefix;

	list_for_each (operand, operands)
		for (size_t n = 0; operand_prefix(operand, n, &prefix); n++)
			if (prefix_has(&prefix.address, prefix.bits, address))
				return true;
	return false;
}

static bool has_same_prefix(const struct dfw_addr *a, const struct dfw_addr *b, uint32_t bits)
{
	struct dfw_addr prefix = *a;

	addr_mask(&prefix, bits);
	return prefix_has(&prefix, bits, b);
}

/* Whether the prefix, with the operands beside it, sets the address apart from its link. */
static bool sets_apart(const struct named_prefix *named, const struct dfw_addr *address,
		       const struct link_peers *peers)
{
	const uint32_t site_bits = addr_is_v4(address) ? SITE_BITS4 : SITE_BITS6;
	bool is_foreign = !peers->has_host && peers->addresses.nr > 0;

	list_for_each (peer, &peers->addresses) {
		if (prefix_has(&named->prefix.address, named->prefix.bits, peer) ||
		    operands_name(named->operands, peer))
			is_foreign = false;
		else if (has_same_prefix(address, peer, peers->subnet_bits))
			return true;
		else if (!peers->has_claimant && has_same_prefix(address, peer, site_bits))
			is_foreign = false;
		if (!is_foreign && named->prefix.bits <= peers->subnet_bits)
			return false;
	}
	return is_foreign;
}

/* Whether the neighbour shows that the prefix is a whole subnet of the link. A narrower prefix may
 * be a part of one, and a VM that has an address already is not the first of a new subnet. */
static bool is_new_subnet(const struct named_prefix *named, const struct dfw_addr *address,
			  const struct link_peers *peers, const struct dfw_addr *neighbour)
{
	const uint32_t site_bits = addr_is_v4(address) ? SITE_BITS4 : SITE_BITS6;

	return neighbour && !peers->has_claimant && !peers->has_host &&
	       named->prefix.bits <= peers->subnet_bits &&
	       has_same_prefix(address, neighbour, site_bits);
}

static bool is_in_privileged_prefix(struct privileges *privileges, const struct vport *vport,
				    uint16_t vlan, const struct dfw_addr *address,
				    const struct dfw_addr *neighbour)
{
	const struct policy_vport own = vport_of_spec(vport->spec);
	const struct group_prefix single = {.address = *address, .bits = DFW_ADDR_BITS};
	_cleanup_prefixes_ struct prefix_list members = list_favoured(privileges, &own, single);
	_cleanup_arena_ struct arena arena = {};
	const struct operand_list none = {};
	LIST_OF(struct named_prefix) covers = {};
	struct link_peers peers;

	list_for_each (member, &members)
		*list_push(&arena, &covers) =
			(struct named_prefix){{member->address, member->bits}, .operands = &none};
	list_for_each (named, &privileges->prefixes)
		if (prefix_has(&named->prefix.address, named->prefix.bits, address))
			*list_push(&arena, &covers) = *named;
	if (!covers.nr)
		return false;
	peers = link_peers_find(&privileges->bridges, &arena, privileges->realised->vports, vport,
				vlan, address);
	list_for_each (named, &covers)
		if (sets_apart(named, address, &peers) &&
		    !is_new_subnet(named, address, &peers, neighbour) &&
		    (!named->rules || rules_concern(privileges, named->rules, &own)))
			return true;
	return false;
}

enum privilege privileges_on_link(struct privileges *privileges, const struct vport *vport,
				  uint16_t vlan, const struct dfw_addr *address,
				  const struct dfw_addr *neighbour)
{
	const enum privilege privilege = privileges_find(privileges, vport, address);

	if (privilege || !can_gain(privileges, vport) || spec_has_within(vport->spec, address))
		return privilege;
	index_policy(privileges->of_operator);
	if (is_in_privileged_prefix(privileges->of_operator, vport, vlan, address, neighbour))
		return PRIVILEGE_OF_PREFIX;
	return PRIVILEGE_NONE;
}

enum privilege privileges_of_evasion(const struct privileges *privileges, const struct vport *vport,
				     const struct dfw_addr *address)
{
	if (can_gain(privileges, vport) && !spec_has_within(vport->spec, address) &&
	    denied_address_is_evaded(privileges->realised, vport, address))
		return PRIVILEGE_OF_EVASION;
	return PRIVILEGE_NONE;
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
		const struct group *group =
			policy_members_group(privileges->policy, members->groups[i].name, &own);

		if (group &&
		    rules_concern(privileges, &privileges->groups[group->index].rules[false], &own))
			list_singles(&listing, &members->groups[i].list);
	}
	list_for_each (prefix, &management)
		if (prefix->bits >= LISTED_BITS && has_room(&listing))
			list_prefix(&listing, prefix);
	return listing.found;
}
