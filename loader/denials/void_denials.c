// SPDX-License-Identifier: GPL-2.0
/* Picks the denials that a change may leave without effect, and refuses it if one is. */
#include "loader/denials/void_denials.h"
#include "libdfw/model/errors.h"
#include "libdfw/model/policy/policy_members.h"
#include "loader/denials/obstacles.h"
#include "policy/compile/group_effect.h"

struct review {
	struct arena arena;
	struct obstacle_search before, after;
	struct group_use *changed_groups; /* by their index after the change */
	/* While the rules are walked in their order: */
	struct rule_list allowances;
	struct rule_list widened;  /* those of them that may admit more than they did */
	const struct tier *opened; /* more packets may reach the rest of this tier */
};

static void review_free(struct review *review)
{
	arena_free(&review->arena);
}
#define _cleanup_review_ _cleanup_(review_free)

static void review_init(struct review *review, const struct realised *realised,
			const struct policy *policy)
{
	*review = (struct review){};
	review->before = (struct obstacle_search){
		.arena = &review->arena, .realised = realised, .policy = realised->policy};
	review->after = review->before;
	review->after.policy = policy;
	review->changed_groups = arena_new(&review->arena, struct group_use, policy->groups.nr);
}

static void note_changed_group(struct review *review, const struct group *group)
{
	review->changed_groups[group->index] = (struct group_use){.includes = true, .known = true};
}

/* `rule` allows, or passes to the next tier. */
static void note_allowance(struct review *review, const struct rule *rule, bool is_new)
{
	const struct group_use use = group_use_by_rule(rule, review->changed_groups);
	const bool has_changed = is_new || use.includes || use.excludes;

	*list_push(&review->arena, &review->allowances) = rule;
	if (has_changed || rule->tier == review->opened)
		*list_push(&review->arena, &review->widened) = rule;
	if (has_changed && rule->action == DFW_ACTION_PASS)
		review->opened = rule->tier;
}

/* ---- One denial ------------------------------------------------------------------------------ */

/* An editor may know only the rules of its own tier. */
static int refuse(enum error_code code, const struct rule *denial, const struct rule *cause,
		  const char *text)
{
	struct coded_error error = {.code = code, .about.detail = text};

	if (denial->tier != cause->tier)
		error.about.detail = "a rule of an earlier tier would leave a denial without "
				     "effect; nothing was changed";
	return with_code(&error, fail(-EINVAL, "%s", text));
}

static int refuse_new_denial(struct arena *arena, const struct rule *denial,
			     const struct rule *cause)
{
	const char *name = arena_printf(arena, "%s/%s", cause->tier->name, cause->name);

	return refuse(
		ERROR_VOID_DENIAL, denial, cause,
		arena_printf(arena,
			     "rule %s/%s would have no effect, since rule %s lets the traffic "
			     "pass first; nothing was changed; it works before that rule "
			     "(--before %s), or give --force=void-denial",
			     denial->tier->name, denial->name, name, name));
}

static int refuse_overtaking(struct arena *arena, const struct rule *denial,
			     const struct rule *cause)
{
	return refuse(ERROR_LOST_DENIAL, denial, cause,
		      arena_printf(arena,
				   "rule %s/%s would let all traffic pass that rule %s/%s denies; "
				   "nothing was changed; put the denial first, or give "
				   "--force=lost-denial",
				   cause->tier->name, cause->name, denial->tier->name,
				   denial->name));
}

/* A denial that has worked must go on working, whatever the suspects now admit. */
static int check_kept(struct review *review, const struct rule_list *suspects,
		      const struct rule *was, const struct rule *denial)
{
	const struct rule *cause;

	if (!obstacles_among(&review->after, suspects, denial))
		return 0;
	cause = obstacles_find(&review->after, denial, false);
	if (!cause || obstacles_find(&review->before, was, false))
		return 0;
	return refuse_overtaking(&review->arena, denial, cause);
}

/* A quick test, which spares most new denials the evaluation of any operand. */
static bool follows_old_allowance(struct review *review, const struct rule_pairs *pairs,
				  const struct rule *denial)
{
	list_for_each (allowance, &review->allowances) {
		obstacles_count_visit(&review->after);
		if (pairs->predecessors[(*allowance)->order] &&
		    rule_pairs_share_service(*allowance, denial))
			return true;
	}
	return false;
}

static int check_added(struct review *review, const struct rule_pairs *pairs,
		       const struct rule *denial, bool is_edit)
{
	const struct rule *cause;

	if (!follows_old_allowance(review, pairs, denial))
		return 0;
	cause = obstacles_find(&review->after, denial, is_edit);
	if (!cause || !pairs->predecessors[cause->order])
		return 0;
	return refuse_new_denial(&review->arena, denial, cause);
}

/* ---- A new policy ---------------------------------------------------------------------------- */

/* Returns for each rule whether it is new, or has changed places with a neighbour. */
static bool *find_new_rules(struct arena *arena, const struct policy *policy,
			    const struct rule **predecessors)
{
	bool *is_new = arena_new(arena, bool, policy->nr_rules);
	size_t previous = SIZE_MAX;

	for (size_t i = 0; i < policy->nr_rules; i++) {
		is_new[i] = !predecessors[i];
		if (!predecessors[i])
			continue;
		if (previous != SIZE_MAX && predecessors[previous]->order > predecessors[i]->order)
			is_new[previous] = is_new[i] = true;
		previous = i;
	}
	return is_new;
}

/* Whether the tier has other vports than before, or has lost a rule that passed packets on. */
static bool gets_more_packets(const struct tier *tier, const struct policy *before,
			      const struct rule_pairs *pairs)
{
	const struct tier *was = hash_table_find_name(&before->tiers_by_name, tier->name);

	if (!was)
		return false;
	list_for_each (rule, &was->rules)
		if ((*rule)->action == DFW_ACTION_PASS && !pairs->successors[(*rule)->order])
			return true;
	return rule_pairs_rescope(tier, before);
}

int void_denials_check_policy(const struct realised *realised, const struct policy *policy,
			      const struct rule_pairs *pairs, const struct policy_update *update)
{
	const bool is_edit = !change_is_of_file(update->author.cause.kind);
	_cleanup_review_ struct review review;
	const struct tier *tier = NULL;
	const bool *is_new;
	int r = 0;

	review_init(&review, realised, policy);
	is_new = find_new_rules(&review.arena, policy, pairs->predecessors);
	list_for_each (name, &pairs->redefined)
		note_changed_group(&review, policy_group(policy, *name));
	for (size_t i = 0; i < policy->nr_rules && r == 0; i++) {
		const struct rule *rule = policy->rules[i], *was = pairs->predecessors[i];

		if (rule->tier != tier && gets_more_packets(rule->tier, realised->policy, pairs))
			review.opened = rule->tier;
		tier = rule->tier;
		if (!rule_denies(rule))
			note_allowance(&review, rule, is_new[i]);
		else if (rule_end(rule) <= policy->now || !obstacles_within_budget(&review.after))
			continue;
		else if (!was && !update->allow_void_denial)
			r = check_added(&review, pairs, rule, is_edit);
		else if (was && !update->allow_lost_denial)
			r = check_kept(&review, is_new[i] ? &review.allowances : &review.widened,
				       was, rule);
	}
	return r;
}

/* ---- Members --------------------------------------------------------------------------------- */

int void_denials_check_members(const struct realised *realised,
			       const struct proposed_change *change)
{
	const struct policy *policy = realised->policy;
	struct proposed_change members = *change;
	_cleanup_review_ struct review review = {};
	const struct group *group;
	int r = 0;

	/* A feed is the author of its list, and cannot answer a refusal. */
	if (!policy || !change->group || policy_members_feed(change->group) ||
	    policy_members_are_blocks(change->group))
		return 0;
	group = policy_members_target(policy, change->group, NULL);
	if (!group)
		return 0;
	if (members.action == MEMBERS_REPLACE)
		members.action = MEMBERS_ADD;
	review_init(&review, realised, policy);
	review.after.change = &members;
	note_changed_group(&review, group);
	for (size_t i = 0; i < policy->nr_rules && r == 0; i++) {
		const struct rule *rule = policy->rules[i];

		if (!rule_denies(rule))
			note_allowance(&review, rule, false);
		else if (rule_end(rule) > policy->now && obstacles_within_budget(&review.after))
			r = check_kept(&review, &review.widened, rule, rule);
	}
	return r;
}
