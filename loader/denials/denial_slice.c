// SPDX-License-Identifier: GPL-2.0
/* Cuts the part that the diff must see out of the policies, the estate and the lists. */
#include "loader/denials/denial_slice.h"
#include "libdfw/model/policy/policy_members.h"

constexpr size_t LONG_LIST = 4096;

struct slicer {
	struct reach_finder *finder;
	const struct judged_change *judged;
	const struct suspects *suspects;
	struct arena *arena;
	struct reach seen;	  /* its vports are in the slice */
	bool *is_taken;		  /* by each rule's order, for the side that came last */
	struct prefix_list named; /* an address of each prefix and each vport in the slice */
};

/* The slice of one policy. */
struct policy_slice {
	struct policy *policy;
	struct group **groups; /* by their index in the whole policy */
	LIST_OF(struct rule *) rules;
	LIST_OF(struct policy_member) members;
};

static void note_named(struct slicer *slicer, const struct dfw_addr *address)
{
	*list_push(nullptr, &slicer->named) =
		(struct group_prefix){.address = *address, .bits = DFW_ADDR_BITS};
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static void take_operands(struct slicer *slicer, struct policy_slice *slice,
			  const struct operand_list *list);

static struct group *add_group(struct slicer *slicer, struct policy_slice *slice,
			       const struct group *group)
{
	struct group *copy = arena_copy(slicer->arena, group, sizeof(*group));

	copy->index = slice->policy->groups.nr;
	/* The slice may lack the rule that keeps a tenant from owning the group. A built-in group
	 * has no owner either. */
	copy->built_in |= !group->owner && policy_tier_of_name(slice->policy, group->name);
	*list_push(slicer->arena, &slice->policy->groups) = copy;
	return copy;
}

static void take_operands(struct slicer *slicer, struct policy_slice *slice,
			  const struct operand_list *list)
{
	struct model_prefix prefix;

	list_for_each (operand, list) {
		for (size_t n = 0; operand_prefix(operand, n, &prefix); n++)
			note_named(slicer, &prefix.address);
		if (operand->kind != OPERAND_GROUP || slice->groups[operand->group->index])
			continue;
		slice->groups[operand->group->index] = add_group(slicer, slice, operand->group);
		take_operands(slicer, slice, &operand->group->members);
		take_operands(slicer, slice, &operand->group->exceptions);
	}
}

/* A request is made again after each wait for the sandbox, and must then be the same. So the times
 * that count from now are rounded. */
static struct rule_times *steady_times(struct arena *arena, const struct rule_times *times)
{
	struct rule_times *copy = arena_copy(arena, times, sizeof(*times));

	copy->start = 0;
	if (copy->end != INT64_MAX)
		copy->end -= copy->end % 60;
	return copy;
}

static void take_rule(struct slicer *slicer, struct policy_slice *slice, const struct rule *rule)
{
	struct rule *copy = arena_copy(slicer->arena, rule, sizeof(*rule));

	copy->order = slice->rules.nr;
	if (rule->times)
		copy->times = steady_times(slicer->arena, rule->times);
	*list_push(slicer->arena, &slice->rules) = copy;
	*list_push(slicer->arena, &slice->policy->tiers.items[rule->tier->index]->rules) = copy;
	take_operands(slicer, slice, &rule->from);
	take_operands(slicer, slice, &rule->to);
	take_operands(slicer, slice, &rule->applied_to);
}

/* Whether each packet in the focus has a changed vport at one of its ends. */
static bool is_focus_on_changed(const struct slicer *slicer)
{
	const struct reach *focus = slicer->suspects->focus;

	if (focus[WHOLE_DENIALS].from[DFW_IN] || !focus[CHANGED_SENDERS].from[DFW_IN])
		return false;
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
		if (bitmap_test(focus[CHANGED_SENDERS].from[direction], slicer->finder->outside) ||
		    bitmap_test(focus[CHANGED_RECEIVERS].to[direction], slicer->finder->outside))
			return false;
	return true;
}

static bool is_in_focus(const struct slicer *slicer, enum change_side side, const struct rule *rule)
{
	const struct reach *reach;

	if (is_focus_on_changed(slicer) && !rule_reaches_changed(slicer->finder, side, rule))
		return false;
	reach = reach_of_rule(slicer->finder, side, rule);
	for (const struct reach *part = slicer->suspects->focus;
	     part < slicer->suspects->focus + FOCUS_PARTS; part++)
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
			if (reaches_meet(slicer->finder, reach, direction, part, DFW_IN) ||
			    reaches_meet(slicer->finder, reach, direction, part, DFW_OUT))
				return true;
	return false;
}

/* If vports change, both sides have the same rules. Were one taken on one side only, packets
 * outside the focus would seem to change. */
static void choose_rules(struct slicer *slicer, enum change_side side)
{
	const struct policy *whole = slicer->judged->policies[side];
	const bool is_of_vports = slicer->judged->nr_changed > 0;

	if (is_of_vports && slicer->is_taken)
		return;
	slicer->is_taken = arena_new(slicer->arena, bool, whole->nr_rules);
	for (size_t i = 0; i < whole->nr_rules; i++) {
		const struct rule *rule = whole->rules[i];

		slicer->is_taken[i] = judged_rule_is_in_force(whole, rule) &&
				      reach_has_service(&slicer->suspects->services, rule) &&
				      (is_in_focus(slicer, side, rule) ||
				       (is_of_vports && is_in_focus(slicer, !side, rule)));
	}
}

static struct tier *empty_tier(struct slicer *slicer, struct policy_slice *slice,
			       const struct tier *tier)
{
	struct tier *copy = arena_copy(slicer->arena, tier, sizeof(*tier));

	copy->rules = (typeof(copy->rules)){};
	take_operands(slicer, slice, &tier->applied_to);
	return copy;
}

static int compare_rule_ids(const void *left, const void *right)
{
	const struct rule *const *a = left, *const *b = right;

	return COMPARE((*a)->id, (*b)->id);
}

static struct policy_slice slice_policy(struct slicer *slicer, enum change_side side)
{
	const struct policy *whole = slicer->judged->policies[side];
	struct policy_slice slice = {
		.policy = arena_new(slicer->arena, struct policy, 1),
		.groups = arena_new(slicer->arena, struct group *, whole->groups.nr)};
	LIST_OF(struct rule *) by_id = {};

	slice.policy->services = whole->services;
	slice.policy->tiers_by_name = whole->tiers_by_name;
	memcpy(slice.policy->defaults, whole->defaults, sizeof(whole->defaults));
	slice.policy->first = empty_tier(slicer, &slice, whole->first);
	list_for_each (tier, &whole->tiers)
		*list_push(slicer->arena, &slice.policy->tiers) = empty_tier(slicer, &slice, *tier);
	choose_rules(slicer, side);
	for (size_t i = 0; i < whole->nr_rules; i++) {
		const struct rule *rule = whole->rules[i];

		if (!slicer->is_taken[i])
			continue;
		take_rule(slicer, &slice, rule);
		if (slicer->suspects->needs_allowances && !rule_denies(rule))
			reach_add(slicer->finder, &slicer->seen,
				  reach_of_rule(slicer->finder, side, rule));
	}
	list_for_each (group, &whole->groups)
		if ((*group)->built_in && !slice.groups[(*group)->index] && !group_size(*group))
			add_group(slicer, &slice, *group);
	slice.policy->rules = slice.rules.items;
	slice.policy->nr_rules = slice.rules.nr;
	list_for_each (rule, &slice.rules)
		*list_push(slicer->arena, &by_id) = *rule;
	list_sort(&by_id, compare_rule_ids);
	slice.policy->rules_by_id = by_id.items;
	return slice;
}

/* ---- Vports ---------------------------------------------------------------------------------- */

/* As prefixes, the addresses of several vports are in no conflict. */
static struct policy_vport with_prefixes(struct slicer *slicer, struct policy_vport vport)
{
	const size_t nr = vport.nr_addresses + vport.nr_prefixes;
	struct policy_prefix *prefixes = arena_new(slicer->arena, struct policy_prefix, nr);

	for (size_t i = 0; i < nr; i++) {
		if (i < vport.nr_addresses)
			prefixes[i] = (struct policy_prefix){.address = vport.addresses[i],
							     .bits = DFW_ADDR_BITS};
		else
			prefixes[i] = vport.prefixes[i - vport.nr_addresses];
		note_named(slicer, &prefixes[i].address);
	}
	vport.prefixes = prefixes;
	vport.nr_prefixes = nr;
	vport.nr_addresses = vport.nr_learned = vport.lost_addresses = 0;
	vport.profile = nullptr;
	return vport;
}

static bool is_seen(const struct reach *seen, size_t vport)
{
	return bitmap_test(seen->from[DFW_IN], vport) || bitmap_test(seen->from[DFW_OUT], vport) ||
	       bitmap_test(seen->to[DFW_IN], vport) || bitmap_test(seen->to[DFW_OUT], vport);
}

static void slice_vports(struct slicer *slicer, enum change_side side,
			 struct denial_question *question)
{
	LIST_OF(struct policy_vport) vports = {};
	LIST_OF(bool) monitors = {};

	for (size_t i = 0; i < slicer->judged->vports.nr; i++) {
		const struct judged_vport *vport = &slicer->judged->vports.items[i];

		if (!is_seen(&slicer->seen, i))
			continue;
		*list_push(slicer->arena, &vports) = with_prefixes(slicer, vport->sides[side]);
		*list_push(slicer->arena, &monitors) = vport->monitors[side];
	}
	question->sides[side].vports = vports.items;
	question->sides[side].nr_vports = vports.nr;
	question->monitors[side] = monitors.items;
}

/* ---- Members --------------------------------------------------------------------------------- */

/* Returns the list's group in the slice, or nullptr. */
static const struct group *find_sliced(const struct policy *whole, const struct policy_slice *slice,
				       const char *list)
{
	const struct group *group = policy_members_target(whole, list, nullptr);

	return group ? slice->groups[group->index] : nullptr;
}

static void take_members(struct slicer *slicer, struct policy_slice *slice,
			 const struct group *group, const char *list,
			 const struct prefix_list *members)
{
	const uint64_t space = policy_members_space(list);

	list_for_each (member, members)
		*list_push(slicer->arena, &slice->members) =
			(struct policy_member){group, member->address, member->bits, space};
}

/* A feed may have millions of members. Those that hold no named address differ only in the other
 * long lists that they are in, so the first ones stand for the rest. */
static struct prefix_list telling_members(const struct slicer *slicer,
					  const struct packed_list *list)
{
	_cleanup_prefixes_ struct prefix_list first = {};
	struct prefix_list members;

	if (list->nr <= LONG_LIST)
		return packed_list_unpack(list);
	members = members_overlapping(list, &slicer->named);
	packed_for_each (member, list) {
		*list_push(nullptr, &first) = *member;
		if (first.nr == LONG_LIST)
			break;
	}
	prefix_list_change(&members, &first, true);
	return members;
}

static void slice_members(struct slicer *slicer, enum change_side side, struct policy_slice *slice)
{
	const struct group_members *lists = &slicer->judged->realised->members;
	const struct proposed_change *change =
		side == AFTER_CHANGE ? slicer->judged->members : nullptr;
	const struct policy *whole = slicer->judged->policies[side];
	const struct group *group;

	for (size_t i = 0; i < lists->nr_groups; i++) {
		_cleanup_prefixes_ struct prefix_list members = {};
		const char *name = lists->groups[i].name;

		group = find_sliced(whole, slice, name);
		if (!group)
			continue;
		members = telling_members(slicer, &lists->groups[i].list);
		/* The command goes on to remove them from the group's other lists. */
		if (change && change->action == MEMBERS_REMOVE &&
		    policy_members_belong_to(name,
					     policy_members_single(slicer->arena, change->group)))
			prefix_list_remove(&members, change->members);
		take_members(slicer, slice, group, name, &members);
	}
	if (!change || change->action == MEMBERS_REMOVE)
		return;
	group = find_sliced(whole, slice, change->group);
	if (group)
		take_members(slicer, slice, group, change->group, change->members);
}

struct denial_question denial_slice(struct reach_finder *finder, const struct suspects *suspects)
{
	const struct judged_change *judged = finder->judged;
	struct slicer slicer = {finder, judged, suspects, .arena = judged->arena};
	struct denial_question question = {.denials = suspects->denials};
	struct policy_slice slices[CHANGE_SIDES];

	for (enum focus_part part = 0; part < FOCUS_PARTS; part++)
		reach_add(finder, &slicer.seen, &suspects->focus[part]);
	for (enum change_side side = 0; side < CHANGE_SIDES; side++)
		slices[side] = slice_policy(&slicer, side);
	for (enum change_side side = 0; side < CHANGE_SIDES; side++)
		slice_vports(&slicer, side, &question);
	if (judged->members)
		list_for_each (member, judged->members->members)
			note_named(&slicer, &member->address);
	if (prefix_list_sort(&slicer.named) < 0)
		out_of_memory();
	for (enum change_side side = 0; side < CHANGE_SIDES; side++) {
		slice_members(&slicer, side, &slices[side]);
		question.sides[side].policy = slices[side].policy;
		question.sides[side].members = slices[side].members.items;
		question.sides[side].nr_members = slices[side].members.nr;
	}
	prefix_list_free(&slicer.named);
	return question;
}
