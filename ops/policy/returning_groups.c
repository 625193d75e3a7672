// SPDX-License-Identifier: GPL-2.0
/* Keeps the former members of a group from being allowed by a new group of the same name. */
#include "ops/policy/returning_groups.h"
#include "ops/groups/group_records.h"
#include "libdfw/model/policy/followed_files.h"
#include "libdfw/model/policy/policy_members.h"
#include "libdfw/store/members.h"
#include "policy/language/model.h"
#include "policy/compile/group_effect.h"
#include "ops/policy/preflight.h"

/* Lists the names under which this host has members, apart from blocks and feeds. */
static int groups_with_members(const char *instance, struct arena *arena, struct string_list *names)
{
	struct string_list all = {};
	const int r = saved_members_names(instance, arena, &all);

	list_for_each (name, &all)
		if (!policy_members_are_blocks(*name) && !policy_members_feed(*name))
			*list_push(arena, names) = *name;
	return r;
}

/* Returns the names without those whose groups dfwd knows to be in the active policy. */
static struct string_list without_present(const char *instance, struct arena *arena,
					  const struct policy_change *change,
					  const struct string_list *names)
{
	const struct policy_outline outline = preflight_outline(instance, arena);
	struct string_list absent = {};
	struct hash_table present = {};

	if (outline.generation != change->base.policy.generation)
		return *names;
	list_for_each (name, &outline.filled_groups)
		hash_table_add_name(arena, &present, *name, name);
	list_for_each (name, names)
		if (!hash_table_find_name(&present, *name))
			*list_push(arena, &absent) = *name;
	return absent;
}

/* Returns the names whose groups the change defines anew. The groups of a tenant's part that has
 * had no effect were never removed. */
static struct string_list defined_anew(struct arena *arena, struct policy_change *change,
				       const struct string_list *names)
{
	const struct policy_bundle saved = bundle_without_followed(arena, texts_before(change));
	const struct policy_bundle earlier =
		bundle_only_parts(arena, &saved, &change->update.parts);
	const struct policy_bundle later =
		bundle_only_parts(arena, &change->whole, &change->update.parts);
	const struct policy *after = parse_cache_get(arena, &change->parsed, &later)->policy;
	struct string_list found = {};

	list_for_each (name, names) {
		const struct policy *before;
		const struct tier *tier;

		if (!policy_members_target(after, *name, NULL))
			continue;
		before = parse_cache_get(arena, &change->parsed, &earlier)->policy;
		if (!before || policy_members_target(before, *name, NULL))
			continue;
		tier = policy_tier_of_name(before, *name);
		if (!tier || !tier->fault)
			*list_push(arena, &found) = *name;
	}
	return found;
}

static int remove_members(const struct dfw_context *context, struct arena *arena, const char *name)
{
	const struct group_add_arguments arguments = {
		.common.change = {.name = name,
				  .members = encode_prefixes(arena, &(struct prefix_list){})},
		.replace = true,
		.exact = true};
	struct dfw_context quiet = *context;
	struct members_result result;

	/* A host that is away gets the removal from the cluster log. */
	quiet.reply = arena_take_json(arena, json_object());
	return operation_invoke(group_add, &quiet, arena, &arguments, &result);
}

int returning_groups_check(const struct dfw_context *context, struct arena *arena,
			   struct policy_change *change)
{
	struct string_list names = {};
	const int r = groups_with_members(context->instance, arena, &names);

	if (r < 0 || !names.nr || generation_unconfirmed(&change->base))
		return r;
	names = without_present(context->instance, arena, change, &names);
	if (names.nr)
		names = defined_anew(arena, change, &names);
	list_for_each (name, &names) {
		const struct policy *policy =
			parse_cache_get(arena, &change->parsed, &change->whole)->policy;
		const struct group *group = policy_members_target(policy, *name, NULL);

		if (group && group_only_allows(policy, group))
			*list_push(arena, &change->stale_members) = *name;
	}
	return 0;
}

int returning_groups_clear(const struct dfw_context *context, struct arena *arena,
			   const struct policy_change *change)
{
	list_for_each (name, &change->stale_members) {
		const int r = remove_members(context, arena, *name);

		if (r < 0)
			return r;
	}
	return 0;
}
