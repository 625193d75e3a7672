// SPDX-License-Identifier: GPL-2.0
/* Looks for an allowance that could admit what a denial no longer holds back. */
#include "loader/denials/still_denied.h"
#include "libdfw/model/policy/policy_members.h"

#define DENIALS_MAX   32 /* each is compared with all rules */
#define SELECTORS_MAX 16 /* to try more on each vport takes longer than to index all vports */

/* The rows at the ends of a rule. */
struct sides {
	struct selection selection;
	uint64_t *from, *to;
};

static void sides_init(struct sides *sides, const struct realised *realised,
		       const struct samples *samples)
{
	sides->selection =
		(struct selection){samples, realised->policy, .members = &realised->members};
	selection_init(&sides->selection);
	sides->from = selection_new_bitmap(&sides->selection);
	sides->to = selection_new_bitmap(&sides->selection);
}

static void sides_select(struct sides *sides, const struct rule *rule)
{
	selection_of_list(&sides->selection, &rule->from, sides->from);
	selection_of_list(&sides->selection, &rule->to, sides->to);
}

/* Whether both have one of the first `nr` rows. */
static bool meet_below(const uint64_t *a, const uint64_t *b, size_t nr)
{
	for (size_t word = 0; word * 64 < nr; word++) {
		const uint64_t both = a[word] & b[word];

		if (both)
			return word * 64 + (size_t)__builtin_ctzll(both) < nr;
	}
	return false;
}

/* The samples have only some addresses, so any two ends with addresses may share one. */
static bool may_meet(const struct samples *samples, const uint64_t *a, const uint64_t *b)
{
	const size_t first = samples->vports.nr, nr = samples_stranger(samples) + 1;

	return meet_below(a, b, first) ||
	       (next_set_bit(a, first, nr) < nr && next_set_bit(b, first, nr) < nr);
}

static bool may_admit(const struct sides *denied, const struct sides *allowed, size_t nr_retagged)
{
	const struct samples *samples = denied->selection.samples;

	if (meet_below(denied->from, allowed->from, nr_retagged) &&
	    may_meet(samples, denied->to, allowed->to))
		return true;
	return meet_below(denied->to, allowed->to, nr_retagged) &&
	       may_meet(samples, denied->from, allowed->from);
}

static bool shares_service(const struct rule *rule, const struct rule_list *denials)
{
	list_for_each (denial, denials)
		if (rule_pairs_share_service(rule, *denial))
			return true;
	return false;
}

/* Lists the allowances that have a service of a denial, and a retagged vport at one end. */
static struct rule_list find_allowances(const struct realised *realised,
					const struct samples *retagged,
					const struct rule_list *denials)
{
	const struct policy *policy = realised->policy;
	const size_t nr = retagged->vports.nr;
	struct rule_list found = {};
	struct sides sides;

	sides_init(&sides, realised, retagged);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule->action != DFW_ACTION_ALLOW || !shares_service(rule, denials))
			continue;
		sides_select(&sides, rule);
		if (next_set_bit(sides.from, 0, nr) < nr || next_set_bit(sides.to, 0, nr) < nr)
			*list_push(retagged->arena, &found) = rule;
	}
	return found;
}

/* The selectors within some ends of rules. They mean each vport at these ends, and maybe more. */
struct end_selectors {
	struct arena *arena;
	struct operand_list list;
	bool *has_group;   /* by the group's index */
	bool are_complete; /* nothing else, such as an address, brings a vport to an end */
};

static void add_selectors(struct end_selectors *selectors, const struct operand_list *end)
{
	bool has_wanted = false;

	list_for_each (operand, end) {
		if (operand->negated)
			continue;
		has_wanted = true;
		if (operand_is_selector(operand)) {
			*list_push(selectors->arena, &selectors->list) = *operand;
		} else if (operand->kind != OPERAND_GROUP) {
			selectors->are_complete = false;
		} else if (!selectors->has_group[operand->group->index]) {
			selectors->has_group[operand->group->index] = true;
			add_selectors(selectors, &operand->group->members);
		}
	}
	selectors->are_complete &= has_wanted;
}

/* Returns a few selectors that mean all vports at the denials' ends, or NULL. */
static const struct operand_list *find_selectors(struct arena *arena,
						 const struct realised *realised,
						 const struct rule_list *denials)
{
	const struct group_members *members = &realised->members;
	struct end_selectors selectors = {
		.arena = arena,
		.has_group = arena_new(arena, bool, realised->policy->groups.nr),
		.are_complete = true,
	};

	list_for_each (denial, denials) {
		add_selectors(&selectors, &(*denial)->from);
		add_selectors(&selectors, &(*denial)->to);
	}
	for (size_t i = 0; i < members->nr_groups; i++) {
		const struct group *group =
			policy_members_target(realised->policy, members->groups[i].name, NULL);

		if (group && selectors.has_group[group->index])
			return NULL;
	}
	if (!selectors.are_complete || selectors.list.nr > SELECTORS_MAX)
		return NULL;
	return arena_copy(arena, &selectors.list, sizeof(selectors.list));
}

/* Adds the vports at the denials' ends. No others can be the peers that these hold back. */
static void add_denied_vports(struct samples *peers, const struct realised *realised,
			      const struct rule_list *denials)
{
	struct samples estate = {.arena = peers->arena};
	struct sides sides;

	samples_add_estate(&estate, realised, find_selectors(peers->arena, realised, denials));
	sides_init(&sides, realised, &estate);
	list_for_each (denial, denials) {
		sides_select(&sides, *denial);
		for (size_t row = 0; row < estate.vports.nr; row++)
			if (bitmap_test(sides.from, row) || bitmap_test(sides.to, row))
				samples_add_vport(peers, &estate.vports.items[row]);
	}
}

/* Returns whether exclusions might take all of these addresses from an end that has others. */
static bool add_addresses_of(struct samples *peers, const struct rule_list *rules)
{
	bool excludes = false;

	list_for_each (rule, rules) {
		samples_add_ends(peers, *rule, NULL);
		excludes |= operands_exclude(&(*rule)->from) || operands_exclude(&(*rule)->to);
	}
	return excludes;
}

static void add_addresses(struct samples *peers, const struct realised *realised,
			  const struct rule_list *denials, const struct rule_list *allowances)
{
	if (add_addresses_of(peers, denials) || add_addresses_of(peers, allowances))
		samples_add_named(peers, realised->policy, &realised->members, NULL);
	else
		samples_add_groups(peers, realised->policy, &realised->members, NULL);
	samples_drop_repeated(peers);
}

/* The retagged vports keep their rows, and the peers follow. */
static const struct samples *with_peers(const struct samples *retagged, const struct samples *peers)
{
	struct samples *all = arena_new(retagged->arena, struct samples, 1);

	all->arena = retagged->arena;
	all->addresses = peers->addresses;
	list_for_each (vport, &retagged->vports)
		samples_add_vport(all, vport);
	list_for_each (vport, &peers->vports)
		samples_add_vport(all, vport);
	return all;
}

bool still_denied(const struct realised *realised, const struct samples *before,
		  const struct samples *after, const struct rule_list *denials)
{
	const struct policy *policy = realised->policy;
	struct samples peers = {.arena = before->arena};
	struct rule_list allowances;
	struct sides denied, allowed;

	if (denials->nr > DENIALS_MAX || policy->defaults[DFW_IN].action == DFW_ACTION_ALLOW ||
	    policy->defaults[DFW_OUT].action == DFW_ACTION_ALLOW)
		return false;
	allowances = find_allowances(realised, after, denials);
	if (!allowances.nr)
		return true;
	add_denied_vports(&peers, realised, denials);
	add_addresses(&peers, realised, denials, &allowances);
	sides_init(&denied, realised, with_peers(before, &peers));
	sides_init(&allowed, realised, with_peers(after, &peers));
	list_for_each (denial, denials) {
		sides_select(&denied, *denial);
		list_for_each (rule, &allowances) {
			if (!rule_pairs_share_service(*rule, *denial))
				continue;
			sides_select(&allowed, *rule);
			if (may_admit(&denied, &allowed, before->vports.nr))
				return false;
		}
	}
	return true;
}
