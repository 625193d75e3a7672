// SPDX-License-Identifier: GPL-2.0
/* Finds the denials that a VM would leave by changing its address. */
#include "loader/learn/denied_addresses.h"
#include "libdfw/model/policy/policy_members.h"
#include "loader/learn/questions.h"
#include "loader/realise/owned_guests.h"
#include "policy/compile/evaluate.h"
#include "policy/language/model.h"

struct denial_search {
	struct listed_members lists;
	struct evaluator evaluator;
	struct arena arena;
	const struct subject *present, *neighbour, *next;
};

bool listed_members_have(const void *data, const struct group *group,
			 const struct dfw_addr *address)
{
	const struct listed_members *lists = data;
	const struct group_members *members = &lists->realised->members;
	struct group_prefix single = {.address = *address, .bits = DFW_ADDR_BITS};

	for (size_t i = 0; i < members->nr_groups; i++) {
		_cleanup_prefixes_ struct prefix_list found = {};

		if (policy_members_group(lists->realised->policy, members->groups[i].name,
					 &lists->own) != group)
			continue;
		found = members_overlapping(&members->groups[i].list,
					    &(struct prefix_list){.items = &single, .nr = 1});
		if (found.nr)
			return true;
	}
	return false;
}

static const struct subject *as_source(struct denial_search *search, const struct dfw_addr *address)
{
	struct subject *subject = evaluate_subject(&search->arena, &search->evaluator, address);

	evaluate_add_owner(&search->arena, subject, &search->lists.own);
	return subject;
}

static bool any_singles_out(const struct denial_search *search, struct rule *const *rules,
			    size_t nr)
{
	for (size_t i = 0; i < nr; i++) {
		const struct rule *rule = rules[i];

		if (rule_denies(rule) && owned_guests_must_obey(rule) &&
		    evaluate_operands(search->present, &rule->from, true) &&
		    !evaluate_operands(search->neighbour, &rule->from, true) &&
		    !evaluate_operands(search->next, &rule->from, true))
			return true;
	}
	return false;
}

/* Whether a denial holds for `present`, but neither for the whole subnet nor for `next`, which may
 * be NULL. */
static bool has_denial(const struct realised *realised, const struct vport *vport,
		       const struct dfw_addr *present, const struct dfw_addr *next)
{
	const struct policy *policy = realised->policy;
	struct denial_search search = {.lists = {realised, vport_of_spec(vport->spec)}};
	struct dfw_addr neighbour = *present;
	bool is_found;

	if (!policy)
		return false;
	/* This one is in the same /24 or /120, but in no smaller prefix with the address. */
	neighbour.bytes[sizeof(neighbour.bytes) - 1] ^= 0x80;
	search.evaluator = (struct evaluator){policy, listed_members_have, .data = &search.lists};
	search.present = as_source(&search, present);
	search.neighbour = as_source(&search, &neighbour);
	search.next = as_source(&search, next ? next : &neighbour);
	is_found = any_singles_out(&search, policy->first->rules.items, policy->first->rules.nr) ||
		   any_singles_out(&search, policy->rules, policy->nr_rules);
	arena_free(&search.arena);
	return is_found;
}

bool denied_address_is_singled_out(const struct realised *realised, const struct vport *vport,
				   const struct dfw_addr *address)
{
	return has_denial(realised, vport, address, NULL);
}

bool denied_address_is_evaded(const struct realised *realised, const struct vport *vport,
			      const struct dfw_addr *next)
{
	for (size_t i = 0; i < vport->spec->nr_addresses; i++) {
		const struct dfw_addr *present = &vport->spec->addresses[i];

		if (addresses_are_alike(present, next) &&
		    has_denial(realised, vport, present, next))
			return true;
	}
	return false;
}
