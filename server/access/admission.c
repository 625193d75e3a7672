// SPDX-License-Identifier: GPL-2.0
/* Enforces the quotas of editors. An editor is a tenant of the API who manages some tiers of the
 * policy, and each tier gets a share of the limits that all tenants have in common. A tier's use
 * depends on its text, the members of its groups, and the tags of its vports. An operator may take
 * a tier beyond its share; the editor then cannot raise that use further. */
#include "server/access/admission.h"
#include "ops/policy/quota.h"
#include "libdfw/store/members.h"
#include "policy/compile/shares.h"

/* Refuses the change if the tier `old` would use more of a resource than both its share and its use
 * before the change. Sets *nr_classes to its number of classes after the change. */
static int admit_tier(const struct quota_state *before, const struct quota_state *after,
		      const struct tier *old, uint64_t *nr_classes)
{
	/* The tier keeps its index, since an editor cannot add, remove or reorder tiers. */
	const struct tier *new = after->policy->tiers.items[old->index];
	struct quota_amounts share, allowed, use;
	char text[QUOTA_TEXT_LEN], detail[2 * QUOTA_TEXT_LEN];
	enum quota_resource excess;
	int r = quota_read_share(after, &share);

	if (r < 0)
		return r;
	r = quota_of_tier(after, new, share, &use);
	*nr_classes = use.of[QUOTA_CLASSES];
	if (r < 0 || quota_excess(&use, &share) == QUOTA_RESOURCES)
		return r;
	r = quota_of_tier(before, old, quota_whole_limits(), &allowed);
	if (r < 0)
		return r;
	/* Allow the share or the previous use, whichever is larger. Cap that at the overall limit,
	 * where the measurement of the previous use has stopped. */
	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
		allowed.of[i] = MIN(MAX(allowed.of[i], share.of[i]), quota_limits[i].limit);
	if (quota_excess(&use, &allowed) == QUOTA_RESOURCES)
		r = quota_of_tier(after, new, allowed, &use);
	*nr_classes = use.of[QUOTA_CLASSES];
	excess = quota_excess(&use, &allowed);
	if (r < 0 || excess == QUOTA_RESOURCES)
		return r;
	snprintf(detail, sizeof(detail), "it would exceed its share, with %s",
		 quota_excess_text(excess, share.of[excess], text));
	return fail_with(CODED(QUOTA, .tier = new->name, .detail = detail));
}

static int read_members(const struct scope *scope, struct group_members *members)
{
	const int r = scope->db ? saved_members_read(scope->db, members) : 0;

	if (r < 0)
		return fail(-EIO, "cannot read the members of groups: %s", strerror(-r));
	return 0;
}

/* Checks each tier of the editor against its share. `after` has only the parts that change.
 * `largest`, which may be NULL, gets the tier with the most classes. */
static int admit_change(const struct scope *scope, struct quota_state after,
			struct edited_tier *largest)
{
	_cleanup_(group_members_close) struct group_members members = {};
	const struct quota_state before = {
		.policy = scope->draft.policy, .db = scope->db, .members = &members};
	int r = read_members(scope, &members);

	dated_policy_continue(generation_in_force(&scope->saved), scope->draft.policy);
	after.db = before.db;
	if (!after.policy)
		after.policy = before.policy;
	if (!after.members)
		after.members = before.members;
	list_for_each (object, &scope->objects) {
		uint64_t nr_classes = 0;

		if (r < 0 || !(*object)->is_own_tier)
			continue;
		r = admit_tier(&before, &after, (*object)->tier, &nr_classes);
		if (largest && nr_classes >= largest->nr_classes)
			*largest = (struct edited_tier){(*object)->tier->name, nr_classes};
	}
	return r;
}

/* An operator's change that awaits confirmation may still be rolled back, but the editor's parts
 * stay. So they must also build together with the policy from before that change. */
static int admit_beside_fallback(const struct scope *scope, struct arena *arena,
				 const struct policy_bundle *whole)
{
	const uint32_t unconfirmed = generation_unconfirmed(&scope->saved);
	_cleanup_scope_ struct scope reverted = {.user = scope->user};
	struct policy_bundle fallback;
	struct string_list parts;

	if (!unconfirmed)
		return 0;
	parts = bundle_changed_parts(arena, &scope->whole, whole);
	fallback = bundle_take_parts(arena, &scope->saved.confirm->previous.bundle, whole, &parts);
	if (scope_read_own(&reverted, &fallback) < 0 ||
	    policy_new_fault(scope->draft.policy, reverted.draft.policy))
		return fail_with(CODED(UNCONFIRMED, .generation = unconfirmed));
	return 0;
}

static void warn_of_names(const struct scope *scope, struct arena *arena,
			  struct string_list *warnings)
{
	const struct policy *policy = scope->draft.policy;
	const struct rule *by_name = NULL;

	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule->resolver)
			return;
		if (rule->names && !rule->disabled &&
		    scope_owns(scope, SCOPE_TIER, rule->tier->name))
			by_name = rule;
	}
	if (by_name)
		*list_push(arena, warnings) =
			arena_printf(arena,
				     "host names, as in rule %s/%s, match no address until an "
				     "operator names a DNS resolver",
				     by_name->tier->name, by_name->name);
}

int admit_policy(const struct scope *scope, struct arena *arena, const struct policy_bundle *whole,
		 struct edited_tier *largest, struct string_list *warnings)
{
	_cleanup_scope_ struct scope after = {.user = scope->user};
	int r = scope_read_changed(scope, whole, &after);

	if (r == 0)
		r = admit_beside_fallback(scope, arena, whole);
	if (r < 0)
		return r;
	warn_of_names(&after, arena, warnings);
	dated_policy_continue(generation_in_force(&scope->saved), after.draft.policy);
	return admit_change(scope, (struct quota_state){.policy = after.draft.policy}, largest);
}

int admit_members(const struct scope *scope, const struct group_add_arguments *arguments)
{
	const struct members_change *change = &arguments->common.change;
	_cleanup_(group_members_close) struct group_members members = {};
	_cleanup_prefixes_ struct prefix_list given = {};
	int r = as_invalid(prefix_list_read(&given, change->members, GROUP_MEMBERS_MAX));

	if (r < 0)
		return r;
	r = read_members(scope, &members);
	if (r < 0)
		return r;
	if (arguments->replace)
		packed_list_free(&group_members_group(&members, change->name)->list);
	group_members_change(&members, change->name, &given, true);
	return admit_change(scope, (struct quota_state){.members = &members}, NULL);
}

int admit_tags(const struct scope *scope, const struct retagged_vports *retagged)
{
	if (!dict_size(retagged))
		return 0;
	return admit_change(scope, (struct quota_state){.retagged = retagged}, NULL);
}
