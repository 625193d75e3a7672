// SPDX-License-Identifier: GPL-2.0
/* Runs the checks that stand behind every change. Most findings come from the diff. Those that need
 * none are made here, so that the brake gets them too. */
#include "loader/denials/change_gate.h"
#include "common/base/addr.h"
#include "libdfw/model/policy/policy_members.h"
#include "loader/denials/denial_check.h"
#include "loader/host/lockout.h"
#include "policy/compile/group_effect.h"

constexpr struct denial_checks KEPT_DENIALS = {.lost = true};

static struct judged_change begin_judging(const struct realised *realised, struct arena *arena)
{
	return (struct judged_change){.arena = arena,
				      .realised = realised,
				      .policies = {realised->policy, realised->policy}};
}

/* ---- Members --------------------------------------------------------------------------------- */

static bool is_within_management(const struct vport_editor *editor,
				 const struct proposed_change *change)
{
	const struct group_prefix *blocked = change->members->items;
	const struct proposed_state state = {editor, .change = &(struct proposed_change){}};
	uint64_t space = policy_members_space(change->group);
	struct group_prefix found;
	size_t nr = 0;
	_cleanup_free_ struct policy_member *configured = must_have(policy_compiled_members(
		editor->instance->config.management, editor->realised->policy, &nr));

	if (space == DFW_SPACE_ALL)
		space = DFW_SPACE_DEFAULT;
	for (size_t i = 0; i < nr && space == DFW_SPACE_DEFAULT; i++)
		if (configured[i].prefix_bits <= blocked->bits &&
		    prefix_has(&configured[i].address, configured[i].prefix_bits,
			       &blocked->address))
			return true;
	return proposed_find_member(&state, POLICY_MANAGEMENT, space, &blocked->address, &found) &&
	       found.bits <= blocked->bits;
}

/* A list is not held up by one of its entries. */
static void check_block(const struct vport_editor *editor, const struct proposed_change *change,
			struct denial_findings *findings)
{
	const struct group_prefix *blocked = change->members->items;
	char text[PREFIX_TEXT_LEN];

	if (change->action != MEMBERS_ADD || change->members->nr != 1 ||
	    policy_members_are_loaded(change->group) || !is_within_management(editor, change))
		return;
	*list_push(findings->arena, &findings->void_denials) = arena_printf(
		findings->arena,
		"%s could still connect, since it is a management address, and these come before "
		"all blocks",
		prefix_format(&blocked->address, blocked->bits, text));
}

/* A feed is the author of its list, and cannot answer a refusal. */
static int check_members(const struct vport_editor *editor, const struct proposed_change *change,
			 struct force force, struct denial_findings *findings)
{
	struct judged_change judged = begin_judging(editor->realised, findings->arena);

	if (policy_members_feed(change->group) || !change->members->nr ||
	    !policy_members_target(editor->realised->policy, change->group, nullptr))
		return 0;
	if (policy_members_are_blocks(change->group)) {
		if (!is_waived(force, CHECK_VOID_DENIAL))
			check_block(editor, change, findings);
		return 0;
	}
	if (is_waived_by_name(force, CHECK_LOST_DENIAL))
		return 0;
	judged.members = change;
	return denial_check(&judged, KEPT_DENIALS, findings);
}

/* ---- Vports, machines and hosts -------------------------------------------------------------- */

/* The VMs of a revoked host are in every denial of vports, so the diff may show any of them. This
 * shows those that a denial means, by their own names and tags. */
[[nodiscard]] static int check_unrevoked(const struct realised *realised, const char *hosts,
					 struct denial_findings *findings)
{
	struct judged_change judged = begin_judging(realised, findings->arena);

	judged.ignores_revocation = true;
	judged_change_forget_remote(&judged, hosts);
	return denial_check(&judged, KEPT_DENIALS, findings);
}

static int check_vports(const struct realised *realised, const struct proposed_change *change,
			struct denial_findings *findings)
{
	const bool separates =
		change->leaves_cluster && realised->vports->nr && realised->remote.nr;
	struct judged_change here = begin_judging(realised, findings->arena), there = here;
	int r = 0;

	judged_change_add_edited(&here, change);
	if (separates || change->forgets_host)
		judged_change_forget_remote(&here, change->revoked_host);
	if (separates)
		judged_change_forget_own(&there);
	if (here.forgets_revoked)
		r = check_unrevoked(realised, change->revoked_host, findings);
	if (r == 0 && here.nr_changed && !findings->lost.nr)
		r = denial_check(&here, KEPT_DENIALS, findings);
	if (r == 0 && there.nr_changed)
		r = denial_check(&there, KEPT_DENIALS, findings);
	return r;
}

int change_gate(const struct vport_editor *editor, const struct proposed_change *change,
		struct force force)
{
	_cleanup_arena_ struct arena arena = {};
	struct denial_findings findings = {&arena, .undone = change->undone};
	int r = 0;

	if (!is_waived_by_name(force, CHECK_LOCKOUT))
		r = lockout_check(editor, change);
	if (r < 0)
		return r;
	if (change->group)
		r = check_members(editor, change, force, &findings);
	else if (editor->realised->policy && !is_waived_by_name(force, CHECK_LOST_DENIAL))
		r = check_vports(editor->realised, change, &findings);
	if (r < 0)
		return r;
	return denial_findings_refuse(&findings);
}

/* ---- A new policy ---------------------------------------------------------------------------- */

/* Whether the rule stays and uses a group that is new, which may be the removed one renamed. */
static bool takes_new_group(const struct policy *before, const struct policy *after, uint32_t id)
{
	const struct rule *rule = policy_rule_by_id(after, id);
	_cleanup_free_ struct group_use *uses =
		must_have(calloc(after->groups.nr + 1, sizeof(*uses)));

	list_for_each (group, &after->groups)
		if (!policy_group(before, (*group)->name))
			uses[(*group)->index] = (struct group_use){.includes = true, .known = true};
	return rule && group_use_by_rule(rule, uses).includes;
}

/* Notes the rules that hold the run-time members of a group which the new policy lacks. No text
 * shows these members, so its author has not named them. */
static void check_removed_group(const struct policy *before, const struct policy *after,
				const struct group *group, bool with_allowances,
				struct denial_findings *findings)
{
	_cleanup_free_ struct group_use *uses = must_have(calloc(before->groups.nr, sizeof(*uses)));

	uses[group->index] = (struct group_use){.includes = true, .known = true};
	for (size_t i = 0; i < before->nr_rules; i++) {
		const struct rule *rule = before->rules[i];
		struct string_list *lines = rule_denies(rule) ? &findings->lost : &findings->undone;

		if (!judged_rule_is_in_force(before, rule) ||
		    !group_use_by_rule(rule, uses).includes)
			continue;
		if (rule_denies(rule) ||
		    (with_allowances && takes_new_group(before, after, rule->id)))
			*list_push(findings->arena, lines) =
				arena_printf(findings->arena,
					     "what was added to the removed group %s: rule %s/%s",
					     group->name, rule->tier->name, rule->name);
	}
}

static void check_removed_groups(const struct realised *realised, const struct policy *after,
				 bool with_allowances, struct denial_findings *findings)
{
	const struct group_members *members = &realised->members;
	struct hash_table seen = {};

	for (size_t i = 0; i < members->nr_groups; i++) {
		const struct group *group =
			policy_members_target(realised->policy, members->groups[i].name, nullptr);

		if (!group || !members->groups[i].list.nr || policy_group(after, group->name) ||
		    hash_table_find_name(&seen, group->name))
			continue;
		hash_table_add_name(findings->arena, &seen, group->name, findings);
		check_removed_group(realised->policy, after, group, with_allowances, findings);
	}
}

/* Notes the denials of each tenant whose tier goes, unless the change deletes its part as well. */
static void check_removed_tiers(const struct policy *before, const struct policy *after,
				const struct string_list *parts, struct denial_findings *findings)
{
	list_for_each (at, &before->tiers) {
		const struct tier *tier = *at;

		if (!tier->has_part || hash_table_find_name(&after->tiers_by_name, tier->name) ||
		    string_list_has(parts, tier->name))
			continue;
		list_for_each (rule, &tier->rules)
			if (rule_denies(*rule) && judged_rule_is_in_force(before, *rule))
				*list_push(findings->arena, &findings->lost) = arena_printf(
					findings->arena,
					"what a removed tier's tenant denies: rule %s/%s",
					tier->name, (*rule)->name);
	}
}

int change_gate_policy(const struct realised *realised, const struct policy_update *update,
		       const struct policy *policy)
{
	const struct change_cause *cause = &update->author.cause;
	const bool is_brake = cause->kind == CHANGE_ROLLBACK;
	const bool rolls_back = is_brake || cause->kind == CHANGE_EDITOR_ROLLBACK;
	/* What only the last change has denied is that change's own. */
	const bool undoes_last = rolls_back && cause->generation + 1 >= realised->store->active;
	const struct denial_checks checks = {
		.lost = !update->allow_lost_denial && !undoes_last,
		.new = !update->allow_void_denial && !rolls_back,
		.is_placed = update->is_placed,
		.tiers_are_meant = cause->kind != CHANGE_RULE_ADD,
	};
	_cleanup_arena_ struct arena arena = {};
	struct denial_findings findings = {&arena, .is_brake = is_brake};
	struct judged_change judged = begin_judging(realised, &arena);
	struct policy without_rules = *policy;
	int r = 0;

	if (!change_brings_new_texts(cause->kind) && !rolls_back)
		return 0;
	/* The deadline of a commit-confirm would roll back without asking. */
	if (is_brake && realised->store->confirm_ms)
		return 0;
	without_rules.nr_rules = 0;
	judged.policies[AFTER_CHANGE] = policy;
	judged.is_of_tenant = update->author.by_editor;
	if (!realised->policy) {
		judged.policies[BEFORE_CHANGE] = &without_rules;
	} else if (!update->allow_lost_denial) {
		check_removed_groups(realised, policy, !is_brake && !update->allow_undone_work,
				     &findings);
		check_removed_tiers(realised->policy, policy, &update->parts, &findings);
	}
	if (checks.lost || checks.new)
		r = denial_check(&judged, checks, &findings);
	if (r < 0)
		return r;
	return denial_findings_refuse(&findings);
}
