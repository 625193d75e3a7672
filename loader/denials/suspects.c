// SPDX-License-Identifier: GPL-2.0
/* Reads the rules in their order, and compares each denial with the allowances before it. */
#include "loader/denials/suspects.h"
#include "loader/denials/touched_rules.h"
#include "policy/analyse/lint.h"

constexpr size_t MOST_PROBES = 256; /* each reads all rules */

struct suspect_search {
	struct reach_finder *finder;
	struct touched_rules touched;
	struct denial_checks checks;
	const struct policy *policy; /* after the change */
	struct suspects found;

	struct ranges kept_services, new_services; /* of the denials */
	struct reach allowed; /* so far, by rules that share a service with a new denial */
	struct reach widened; /* by those that may take more from a kept denial than they did */
	size_t nr_probes;
};

static bool meets_at_one_vport(const struct reach_finder *finder, const struct reach *a,
			       const struct reach *b)
{
	return reaches_meet(finder, a, DFW_IN, b, DFW_IN) ||
	       reaches_meet(finder, a, DFW_OUT, b, DFW_OUT);
}

static bool is_within_reach(struct suspect_search *search, const struct rule *denial,
			    const struct reach *reach)
{
	return reach->from[DFW_IN] &&
	       meets_at_one_vport(search->finder,
				  reach_of_rule(search->finder, AFTER_CHANGE, denial), reach);
}

static void add_rule(struct suspect_search *search, struct reach *sum, enum change_side side,
		     const struct rule *rule)
{
	reach_add(search->finder, sum, reach_of_rule(search->finder, side, rule));
}

static void focus_on(struct suspect_search *search, enum change_side side,
		     const struct rule *denial, bool is_whole)
{
	struct suspects *found = &search->found;

	reach_add_services(search->finder->judged->arena, &found->services, denial);
	if (is_whole || !search->finder->judged->nr_changed) {
		add_rule(search, &found->focus[WHOLE_DENIALS], side, denial);
		return;
	}
	add_rule(search, &found->focus[CHANGED_SENDERS], side, denial);
	add_rule(search, &found->focus[CHANGED_RECEIVERS], side, denial);
}

/* The address that a machine gives up is then an outside one. */
static void keep_changed_vports(const struct reach_finder *finder, uint64_t *bits)
{
	const struct judged_change *judged = finder->judged;
	bool moves = false;

	for (size_t i = 0; i < judged->nr_changed; i++)
		moves |= judged->vports.items[i].moves && bitmap_test(bits, i);
	for (size_t i = judged->nr_changed; i <= finder->stranger; i++)
		bitmap_clear(bits, i);
	if (moves)
		bitmap_set(bits, finder->outside);
}

/* ---- Kept denials ---------------------------------------------------------------------------- */

static bool has_last_service(const struct rule *rule, const struct rule *denial)
{
	const struct range_list *values = &denial->traffic->values;
	uint32_t last = DFW_L4_SOURCE_TCP - 1;

	if (!denial->traffic->any && values->nr)
		last = values->items[values->nr - 1].high;
	return rule->traffic->any || range_list_has(&rule->traffic->values, last);
}

/* Whether earlier rules may match all that the denial does. One of them must then have its last
 * service, and a stranger if the denial has any peer. That acquits most catch-alls. */
static bool may_be_covered(struct suspect_search *search, const struct rule *denial)
{
	struct reach_finder *finder = search->finder;
	struct reach own = {};

	if (++search->nr_probes > MOST_PROBES)
		return true;
	add_rule(search, &own, AFTER_CHANGE, denial);
	for (size_t i = 0; i < denial->order; i++) {
		const struct rule *rule = search->policy->rules[i];
		const struct reach *reach;

		if (!has_last_service(rule, denial))
			continue;
		reach = reach_of_rule(finder, AFTER_CHANGE, rule);
		if (reaches_meet(finder, reach, DFW_IN, &own, DFW_IN) &&
		    (denial->from.nr || bitmap_test(reach->from[DFW_IN], finder->stranger)))
			return true;
		if (reaches_meet(finder, reach, DFW_OUT, &own, DFW_OUT) &&
		    (denial->to.nr || bitmap_test(reach->to[DFW_OUT], finder->stranger)))
			return true;
	}
	return false;
}

static void examine_kept(struct suspect_search *search, const struct rule *was,
			 const struct rule *denial, bool is_overtaken)
{
	struct watched_denial watched = {.ids = {was->id, denial->id}};

	/* It repeats an earlier one. */
	if (search->touched.counterparts[BEFORE_CHANGE][was->order] != denial)
		return;
	watched.may_match_less = touched_denial(&search->touched, denial);
	if (is_overtaken || is_within_reach(search, denial, &search->widened))
		watched.may_lose_all = may_be_covered(search, denial);
	if (!watched.may_match_less && !watched.may_lose_all)
		return;
	*list_push(search->finder->judged->arena, &search->found.denials) = watched;
	focus_on(search, BEFORE_CHANGE, was, watched.may_lose_all);
	focus_on(search, AFTER_CHANGE, denial, watched.may_lose_all);
}

/* ---- New denials ----------------------------------------------------------------------------- */

static void examine_new(struct suspect_search *search, const struct rule *denial)
{
	const bool part_is_meant =
		search->checks.is_placed || lint_rule_accepts(denial, LINT_CONFLICT);

	/* A rule that stands in for a default is meant for whatever the others leave. */
	if (rule_acts_as_default(denial) || lint_rule_accepts(denial, LINT_SHADOWED) ||
	    !is_within_reach(search, denial, &search->allowed))
		return;
	*list_push(search->finder->judged->arena, &search->found.denials) = (struct watched_denial){
		.ids[AFTER_CHANGE] = denial->id, .part_is_meant = part_is_meant};
	search->found.needs_allowances |= !part_is_meant;
	focus_on(search, AFTER_CHANGE, denial, true);
}

/* ---- All rules ------------------------------------------------------------------------------- */

static void examine_allowance(struct suspect_search *search, const struct rule *was,
			      const struct rule *rule, bool is_overtaken)
{
	const bool passes = rule->action == DFW_ACTION_PASS;

	if (reach_has_service(&search->new_services, rule))
		add_rule(search, &search->allowed, AFTER_CHANGE, rule);
	if (!reach_has_service(&search->kept_services, rule) && !(was && passes))
		return;
	if (was && !(passes && is_overtaken) && !touched_allowance(&search->touched, rule))
		return;
	add_rule(search, &search->widened, AFTER_CHANGE, rule);
	if (was && passes)
		add_rule(search, &search->widened, BEFORE_CHANGE, was);
}

static void examine_rules(struct suspect_search *search)
{
	const struct policy *policy = search->policy;
	size_t latest = 0; /* the highest order that an earlier rule has had before the change */

	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];
		const struct rule *was = search->touched.counterparts[AFTER_CHANGE][i];
		const bool is_overtaken = was && was->order < latest;

		if (!judged_rule_is_in_force(policy, rule))
			continue;
		if (was)
			latest = MAX(latest, was->order);
		if (!rule_denies(rule))
			examine_allowance(search, was, rule, is_overtaken);
		else if (was && search->checks.lost)
			examine_kept(search, was, rule, is_overtaken);
		else if (!was && search->checks.new)
			examine_new(search, rule);
	}
}

static void collect_denied_services(struct suspect_search *search)
{
	struct arena *arena = search->finder->judged->arena;

	for (size_t i = 0; i < search->policy->nr_rules; i++) {
		const struct rule *rule = search->policy->rules[i];
		const bool is_kept = search->touched.counterparts[AFTER_CHANGE][i] != nullptr;

		if (rule_denies(rule) && is_kept && search->checks.lost)
			reach_add_services(arena, &search->kept_services, rule);
		if (rule_denies(rule) && !is_kept && search->checks.new)
			reach_add_services(arena, &search->new_services, rule);
	}
	ranges_tidy(&search->kept_services);
	ranges_tidy(&search->new_services);
}

/* Returns the rules in force that the change removes. */
static struct u32_list list_removed(const struct suspect_search *search)
{
	const struct judged_change *judged = search->finder->judged;
	const struct policy *before = judged->policies[BEFORE_CHANGE];
	struct u32_list orders = {};

	for (uint32_t i = 0; i < before->nr_rules; i++)
		if (!search->touched.counterparts[BEFORE_CHANGE][i] &&
		    judged_rule_is_in_force(before, before->rules[i]))
			*list_push(judged->arena, &orders) = i;
	return orders;
}

static bool has_denials(const struct policy *policy)
{
	for (size_t i = 0; i < policy->nr_rules; i++)
		if (rule_denies(policy->rules[i]))
			return true;
	return false;
}

struct suspects suspects_find(struct reach_finder *finder, struct denial_checks checks)
{
	const struct judged_change *judged = finder->judged;
	struct rule *const *old_rules = judged->policies[BEFORE_CHANGE]->rules;
	struct suspect_search search = {
		.finder = finder, .checks = checks, .policy = judged->policies[AFTER_CHANGE]};
	struct reach *focus = search.found.focus;
	struct u32_list removed;

	if (!has_denials(search.policy))
		return search.found;
	search.touched = touched_rules_find(judged);
	collect_denied_services(&search);
	removed = list_removed(&search);
	list_for_each (order, &removed)
		if (old_rules[*order]->action == DFW_ACTION_PASS)
			add_rule(&search, &search.widened, BEFORE_CHANGE, old_rules[*order]);
	examine_rules(&search);
	if (!search.found.denials.nr)
		return search.found;
	list_for_each (order, &removed)
		if (rule_denies(old_rules[*order]))
			list_push(judged->arena, &search.found.denials)->ids[BEFORE_CHANGE] =
				old_rules[*order]->id;
	for (int direction = 0; direction < DFW_DIRECTIONS && focus[CHANGED_SENDERS].from[0];
	     direction++) {
		keep_changed_vports(finder, focus[CHANGED_SENDERS].from[direction]);
		keep_changed_vports(finder, focus[CHANGED_RECEIVERS].to[direction]);
	}
	ranges_tidy(&search.found.services);
	return search.found;
}
