// SPDX-License-Identifier: GPL-2.0
/* Removes from the operator's part of a policy what a retired application has left behind: its
 * groups, their use in allow rules, and the rules and dismissals that have no end without them.
 * Otherwise the next VM with these tags would get its rights. No verdict of an existing vport
 * changes, and each denial stays, with the groups that it uses. */
#include "ops/suggest/missing.h"

#include "libdfw/model/policy/policy_members.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/followed.h"
#include "policy/language/text_write.h"

struct pruner {
	struct arena *arena;
	const struct merge_plan *plan;
	const struct policy *policy;
	struct vport_bitmaps vports;
	bool *is_vacant; /* by a group's index: it selects only vports, and none exists */
	bool *is_kept;	 /* by a group's index: it must stay as it is */
	struct splices splices;
	struct string_list removed;
};

static bool is_operators_file(const char *file)
{
	return !file_is_followed(file) && !tenant_of_file(file);
}

static bool is_own_group(const struct pruner *pruner, const struct group *group)
{
	return group->node && is_operators_file(group->place.file) &&
	       !begins_with(group->name, OWN_PREFIX) && !begins_with(group->name, SHARED_PREFIX) &&
	       !policy_tier_of_name(pruner->policy, group->name);
}

/* Whether the group, or one within it, has members that the text does not show, or may get some. */
static bool has_other_members(const struct pruner *pruner, const struct group *group)
{
	if (!group->members.nr || group->has_addresses || group->has_names)
		return true;
	list_for_each (name, &pruner->plan->with_members)
		if (policy_members_target(pruner->policy, *name, NULL) == group)
			return true;
	list_for_each (member, &group->members)
		if (member->kind == OPERAND_GROUP && has_other_members(pruner, member->group))
			return true;
	return false;
}

static bool is_vacant(struct pruner *pruner, const struct operand *operand)
{
	if (operand->kind == OPERAND_GROUP)
		return pruner->is_vacant[operand->group->index];
	return operand_is_selector(operand) && !vport_bitmaps_any(&pruner->vports, operand);
}

/* An exception stays, since it is a denial for the VMs that will have these tags. */
static bool is_removable(const struct pruner *pruner, const struct operand *operand)
{
	return !operand->negated && operand->kind == OPERAND_GROUP &&
	       pruner->is_vacant[operand->group->index];
}

static bool selects_nothing(struct pruner *pruner, const struct operand_list *list)
{
	bool has_member = false;

	list_for_each (operand, list) {
		if (operand->negated)
			continue;
		if (!is_vacant(pruner, operand))
			return false;
		has_member = true;
	}
	return has_member;
}

static void keep_groups(struct pruner *pruner, const struct operand_list *list);

static void keep_group(struct pruner *pruner, const struct group *group)
{
	if (pruner->is_kept[group->index])
		return;
	pruner->is_kept[group->index] = true;
	keep_groups(pruner, &group->members);
	keep_groups(pruner, &group->exceptions);
}

static void keep_groups(struct pruner *pruner, const struct operand_list *list)
{
	list_for_each (operand, list)
		if (operand->kind == OPERAND_GROUP)
			keep_group(pruner, operand->group);
}

static void keep_groups_of_rule(struct pruner *pruner, const struct rule *rule)
{
	keep_groups(pruner, &rule->from);
	keep_groups(pruner, &rule->to);
	keep_groups(pruner, &rule->applied_to);
}

static bool has_no_end(struct pruner *pruner, const struct rule *rule)
{
	return selects_nothing(pruner, &rule->from) || selects_nothing(pruner, &rule->to) ||
	       selects_nothing(pruner, &rule->applied_to);
}

/* Returns the list without its vacant groups, which it adds to `removed`. Keeps the groups that
 * it excludes. */
static struct operand_list without_vacant(struct pruner *pruner, const struct operand_list *list,
					  struct string_list *removed)
{
	struct operand_list rest = {};

	list_for_each (operand, list)
		if (is_removable(pruner, operand))
			string_list_add(pruner->arena, removed, operand->group->name);
		else
			*list_push(pruner->arena, &rest) = *operand;
	list_for_each (operand, list)
		if (operand->negated && operand->kind == OPERAND_GROUP)
			keep_group(pruner, operand->group);
	return rest;
}

#define note_removal(pruner, ...)                          \
	(*list_push((pruner)->arena, &(pruner)->removed) = \
		 arena_printf((pruner)->arena, __VA_ARGS__))

static void prune_allow_rule(struct pruner *pruner, const struct rule *rule)
{
	struct string_list groups = {};
	struct rule rest = *rule;

	if (has_no_end(pruner, rule)) {
		splice_delete_with_comments(&pruner->splices, rule->node);
		note_removal(pruner, "the rule %s/%s", rule->tier->name, rule->name);
		return;
	}
	rest.from = without_vacant(pruner, &rule->from, &groups);
	rest.to = without_vacant(pruner, &rule->to, &groups);
	rest.applied_to = without_vacant(pruner, &rule->applied_to, &groups);
	if (!groups.nr)
		return;
	splice_span(&pruner->splices, rule->node->file, rule->node->value,
		    model_rule_text(pruner->arena, &rest));
	note_removal(pruner, "%s from the rule %s/%s", strings_joined(pruner->arena, &groups, ", "),
		     rule->tier->name, rule->name);
}

/* Whether an earlier suggestion has made the tier for VMs that are gone, and they are closed
 * without it, too. */
static bool is_retired_tier(struct pruner *pruner, const struct tier *tier)
{
	const struct policy *policy = pruner->policy;

	if (!tier->rules.nr || !is_suggested_rest(tier->rules.items[tier->rules.nr - 1]))
		return false;
	for (int i = 0; i < DFW_DIRECTIONS; i++)
		if (policy->defaults[i].given && policy->defaults[i].action == DFW_ACTION_ALLOW)
			return false;
	for (size_t i = 0; i + 1 < tier->rules.nr; i++)
		if (tier->rules.items[i]->action != DFW_ACTION_ALLOW)
			return false;
	return tier->node && selects_nothing(pruner, &tier->applied_to);
}

static void prune_tier(struct pruner *pruner, const struct tier *tier)
{
	const bool is_own =
		is_operators_file(tier->place.file) && !tier->has_part && !tier->delegated;

	if (is_own && is_retired_tier(pruner, tier)) {
		splice_delete_with_comments(&pruner->splices, tier->node);
		note_removal(pruner, "the tier %s", tier->name);
		return;
	}
	keep_groups(pruner, &tier->applied_to);
	list_for_each (item, &tier->rules) {
		const struct rule *rule = *item;
		const bool only_allows = rule->action == DFW_ACTION_ALLOW && !rule->limit &&
					 !rule->max_flows && !rule_steers(rule) && !rule->disabled;

		if (is_own && only_allows && rule->node)
			prune_allow_rule(pruner, rule);
		else
			keep_groups_of_rule(pruner, rule);
	}
}

static const struct syntax_node *node_of_assertion(const struct pruner *pruner,
						   const struct rule *assertion)
{
	list_for_each (file, &pruner->plan->draft.syntax) {
		if (!streq((*file)->name, assertion->place.file))
			continue;
		list_for_each (node, &(*file)->root.children)
			if ((*node)->span.begin <= assertion->place.span.begin &&
			    assertion->place.span.begin < (*node)->span.end)
				return *node;
	}
	return NULL;
}

/* `policy test` fails for an assertion that describes no packet. */
static void prune_assertion(struct pruner *pruner, const struct rule *assertion)
{
	const struct syntax_node *node = NULL;

	if (streq(assertion->comment, DISMISSAL_COMMENT) && has_no_end(pruner, assertion))
		node = node_of_assertion(pruner, assertion);
	if (!node) {
		keep_groups_of_rule(pruner, assertion);
		return;
	}
	splice_delete(&pruner->splices, node);
	note_removal(pruner, "assert %s", model_rule_text(pruner->arena, assertion));
}

static void prune_group(struct pruner *pruner, const struct group *group)
{
	struct string_list names = {}, texts = {};
	struct operand_list rest;

	if (pruner->is_vacant[group->index]) {
		splice_delete(&pruner->splices, group->node);
		note_removal(pruner, "the group %s", group->name);
		return;
	}
	rest = without_vacant(pruner, &group->members, &names);
	if (!names.nr)
		return;
	list_for_each (exception, &group->exceptions)
		*list_push(pruner->arena, &rest) = *exception;
	list_for_each (member, &rest)
		*list_push(pruner->arena, &texts) = model_operand_text(pruner->arena, member);
	splice_span(&pruner->splices, group->node->file, group->node->body,
		    arena_printf(pruner->arena, "\n\t%s\n",
				 strings_joined(pruner->arena, &texts, "\n\t")));
	note_removal(pruner, "%s from the group %s", strings_joined(pruner->arena, &names, ", "),
		     group->name);
}

static void examine_groups(struct pruner *pruner)
{
	list_for_each (item, &pruner->policy->groups) {
		const struct operand operand = {.kind = OPERAND_GROUP, .group = *item};
		const struct group *group = *item;

		pruner->is_vacant[group->index] = !has_other_members(pruner, group) &&
						  !vport_bitmaps_any(&pruner->vports, &operand);
		if (!is_own_group(pruner, group))
			keep_group(pruner, group);
		else if (!pruner->is_vacant[group->index])
			keep_groups(pruner, &group->exceptions);
	}
}

int suggest_pruning(struct arena *arena, const struct merge_plan *plan,
		    const struct policy_vport *vports, size_t nr_vports,
		    struct policy_suggestion *result)
{
	const struct policy *policy = plan->draft.policy;
	struct pruner pruner = {
		.arena = arena,
		.plan = plan,
		.policy = policy,
		.is_vacant = arena_new(arena, bool, policy->groups.nr),
		.is_kept = arena_new(arena, bool, policy->groups.nr),
	};
	struct merged_policy merged = {};
	int r;

	vport_bitmaps_init(&pruner.vports, arena, policy, vports, nr_vports);
	examine_groups(&pruner);
	list_for_each (tier, &policy->tiers)
		prune_tier(&pruner, *tier);
	list_for_each (assertion, &policy->assertions)
		prune_assertion(&pruner, *assertion);
	list_for_each (group, &policy->groups)
		if (!pruner.is_kept[(*group)->index])
			prune_group(&pruner, *group);

	r = merge_splices(arena, plan, &pruner.splices, &merged);
	splices_free(&pruner.splices);
	result->bundle = merged.bundle;
	result->text = merged.text;
	result->removed = pruner.removed;
	return r;
}
