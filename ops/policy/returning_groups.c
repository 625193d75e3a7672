// SPDX-License-Identifier: GPL-2.0
/* Keeps the former members of a group from being allowed by a new group of the same name. */
#include "ops/policy/returning_groups.h"
#include "ops/groups/group_records.h"
#include "libdfw/model/policy/followed_files.h"
#include "libdfw/model/policy/policy_members.h"
#include "libdfw/store/members.h"
#include "libdfw/store/policies.h"
#include "policy/language/model.h"

/* Lists the names under which this host has members, apart from blocks and feeds. */
static int groups_with_members(const char *instance, struct arena *arena, struct string_list *names)
{
	struct string_list all = {};
	const int r = saved_members_names(instance, arena, &all);

	list_for_each (name, &all)
		if (!policy_members_are_blocks(*name) && !strchr(*name, MEMBERS_FEED))
			*list_push(arena, names) = *name;
	return r;
}

/* Returns NULL if the texts have errors. */
static struct policy *parse_quietly(const struct policy_bundle *bundle)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct policy *policy = NULL;

	if (bundle_parse_texts(bundle, &policy, &errors) < 0)
		policy_free(TAKE_PTR(policy));
	return policy;
}

/* Returns the names whose groups the change defines anew. The groups of a tenant's part that has
 * had no effect were never removed. */
static struct string_list defined_anew(struct arena *arena, const struct policy_change *change,
				       const struct string_list *names)
{
	const struct policy_bundle saved = bundle_without_followed(arena, texts_before(change));
	const struct policy_bundle earlier =
		bundle_only_parts(arena, &saved, &change->update.parts);
	const struct policy_bundle later =
		bundle_only_parts(arena, &change->whole, &change->update.parts);
	_cleanup_policy_ struct policy *before = parse_quietly(&earlier);
	_cleanup_policy_ struct policy *after = parse_quietly(&later);
	struct string_list found = {};

	list_for_each (name, names) {
		const struct tier *tier;

		if (!before || policy_members_target(before, *name, NULL) ||
		    !policy_members_target(after, *name, NULL))
			continue;
		tier = policy_tier_of_name(before, *name);
		if (!tier || !tier->fault)
			*list_push(arena, &found) = *name;
	}
	return found;
}

/* Whether an operand names the group: in a negation, or else outside of one. */
static bool names_group(const struct operand_list *operands, const struct group *group,
			bool negated)
{
	list_for_each (operand, operands)
		if (operand->kind == OPERAND_GROUP && streq(operand->name, group->name) &&
		    operand->negated == negated)
			return true;
	return false;
}

static bool rule_names_group(const struct rule *rule, const struct group *group, bool negated)
{
	return names_group(&rule->from, group, negated) || names_group(&rule->to, group, negated);
}

/* Whether an address could be denied something because it joins the group, or else because it
 * leaves it. `seen` has a flag for each group and each of the two. */
static bool may_deny(const struct policy *policy, const struct group *group, bool joins,
		     bool (*seen)[2])
{
	if (seen[group->index][joins])
		return false;
	seen[group->index][joins] = true;
	list_for_each (outer, &policy->groups)
		if ((names_group(&(*outer)->members, group, false) &&
		     may_deny(policy, *outer, joins, seen)) ||
		    (names_group(&(*outer)->exceptions, group, true) &&
		     may_deny(policy, *outer, !joins, seen)))
			return true;
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		/* It begins to match a rule that is no allowance, or ceases to match one that is no
		 * denial. */
		if ((rule->action != DFW_ACTION_ALLOW && rule_names_group(rule, group, !joins)) ||
		    (!rule_denies(rule) && rule_names_group(rule, group, joins)))
			return true;
	}
	return false;
}

static bool only_allows(struct arena *arena, const struct policy *policy, const struct group *group)
{
	return !may_deny(policy, group, true,
			 arena_alloc(arena, policy->groups.nr * sizeof(bool[2])));
}

/* Refuses to remove members that the last generation with their group denies, since a rollback
 * would bring that denial back. A tenant cannot force a change, and frees its quota in this way. */
static int check_removal(const struct dfw_context *context, const struct policy_change *change,
			 const char *name)
{
	_cleanup_db_ struct db *db = NULL;
	int r;

	if (context->view || is_waived_by_name(change->force, CHECK_LOST_DENIAL))
		return 0;
	r = state_db_read(context->instance, &db);
	if (r < 0)
		return r;
	for (uint32_t at = saved_generation_below(db, change->base.policy.generation + 1); at;
	     at = saved_generation_below(db, at)) {
		_cleanup_policy_ struct policy *policy = NULL;
		_cleanup_arena_ struct arena arena = {};
		struct policy_generation saved;
		const struct group *group;

		if (saved_policy_read(db, at, &arena, &saved) == 0)
			policy = parse_quietly(&saved.policy.bundle);
		if (!policy)
			return fail_invalid(
				"this policy would delete the members of group %s, and generation "
				"%u, which may deny them, cannot be read: add a rule that denies "
				"them, or give --force=lost-denial",
				name, at);
		group = policy_members_target(policy, name, NULL);
		if (!group)
			continue;
		if (only_allows(&arena, policy, group))
			return 0;
		return fail_invalid(
			"generation %u denies the members of group %s, and this policy would "
			"delete them, since it does not: add that rule again, or give "
			"--force=lost-denial",
			at, name);
	}
	return 0;
}

static int remove_members(const struct dfw_context *context, struct arena *arena, const char *name)
{
	const struct group_add_arguments arguments = {
		.common.change = {.name = name,
				  .members = encode_prefixes(arena, &(struct prefix_list){})},
		.replace = true};
	struct dfw_context quiet = *context;
	struct members_result result;

	/* A host that is away gets the removal from the cluster log. */
	quiet.reply = arena_take_json(arena, json_object());
	return operation_invoke(group_add, &quiet, arena, &arguments, &result);
}

int returning_groups_clear(const struct dfw_context *context, struct arena *arena,
			   const struct policy_change *change)
{
	struct string_list names = {};
	_cleanup_policy_ struct policy *policy = NULL;
	int r = groups_with_members(context->instance, arena, &names);

	if (r < 0 || !names.nr || generation_unconfirmed(&change->base))
		return r;
	names = defined_anew(arena, change, &names);
	if (names.nr)
		policy = parse_quietly(&change->whole);
	list_for_each (name, &names) {
		const struct group *group = policy_members_target(policy, *name, NULL);

		if (!group || !only_allows(arena, policy, group))
			continue;
		if (r == 0)
			r = check_removal(context, change, *name);
		if (r == 0)
			r = remove_members(context, arena, *name);
	}
	return r;
}
