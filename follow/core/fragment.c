// SPDX-License-Identifier: GPL-2.0
/* Turns the policy of a platform's object (a guest, a namespace or the like) into pieces of text,
 * and measures what it uses of the shared limits. This is done once for each change of the object,
 * so the other objects' policies are only copied when the follower writes its files. */
#include "libdfw/model/policy/bundle.h"
#include "common/base/hash.h"
#include "follow/core/loop.h"
#include "policy/compile/shares.h"
#include "policy/language/text_write.h"

/* Returns the policy as malloc'd JSON, without its tiers' "order": that key is internal to
 * dfw-follow, and the policy parser does not accept it. */
static char *dump_without_order(const json_t *given)
{
	_cleanup_json_ json_t *policy = json_copy((json_t *)given), *tiers = json_array();
	json_t *tier;
	size_t i;

	json_array_foreach (json_object_get(given, "tiers"), i, tier) {
		json_t *copy = json_copy(tier);

		json_object_del(copy, "order");
		json_array_append_new(tiers, copy);
	}
	if (i > 0)
		json_object_set(policy, "tiers", tiers);
	return json_dumps(policy, JSON_COMPACT);
}

/* Returns NULL after fail(). */
static struct policy *parse_object_policy(const json_t *given)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_free_ char *json = dump_without_order(given);
	_cleanup_arena_ struct arena arena = {};
	const struct policy_bundle bundle = bundle_of_text(&arena, "policy", json);
	struct policy *policy = NULL;

	if (!json || bundle_parse_texts(&bundle, &policy, &errors) < 0)
		fail(-EINVAL, "%s", errors.nr ? errors.list[0].text : "no memory");
	return policy;
}

/* Adds a definition, and takes its cost out of that of the tiers, since other objects may share it.
 * `alone` is a policy of only that definition. */
static void add_definition(struct arena *arena, struct policy_fragment *fragment,
			   enum definition_kind kind, const char *name, const struct policy *alone)
{
	static const char *const words[] = {[DEFINES_GROUP] = "group",
					    [DEFINES_SERVICE] = "service",
					    [DEFINES_PROFILE] = "profile"};
	struct fragment_definition *definition = list_push(arena, &fragment->definitions);
	struct quota_amounts *rest = &fragment->tiers_cost;

	definition->kind = kind;
	definition->key = arena_printf(arena, "%s %s", words[kind], name);
	definition->text = model_text(arena, alone);
	if (kind == DEFINES_GROUP) {
		definition->group = arena_strdup(arena, name);
		definition->cost = quota_group_use(alone->groups.items[0]);
	}
	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
		rest->of[i] -= MIN(rest->of[i], definition->cost.of[i]);
	definition->cost.of[QUOTA_TEXT_BYTES] = strlen(definition->text);
}

static void add_definitions(struct arena *arena, struct policy_fragment *fragment,
			    const struct policy *policy)
{
	list_for_each (group, &policy->groups)
		if (!(*group)->built_in)
			add_definition(arena, fragment, DEFINES_GROUP, (*group)->name,
				       &(struct policy){.groups = {LIST_ITEMS(group, 1)}});
	list_for_each (service, &policy->services)
		if (!(*service)->built_in)
			add_definition(arena, fragment, DEFINES_SERVICE, (*service)->name,
				       &(struct policy){.services = {LIST_ITEMS(service, 1)}});
	list_for_each (profile, &policy->profiles)
		add_definition(arena, fragment, DEFINES_PROFILE, (*profile)->name,
			       &(struct policy){.profiles = {LIST_ITEMS(profile, 1)}});
}

/* Returns the bytes of the tier's text. */
static size_t add_fragment_tier(struct arena *arena, struct policy_fragment *fragment,
				const struct tier *tier, int64_t order)
{
	const struct tier head = {.name = tier->name, .applied_to = tier->applied_to};
	struct fragment_tier *added = list_push(arena, &fragment->tiers);
	size_t bytes;

	added->name = arena_strdup(arena, tier->name);
	added->head = model_tier_head_text(arena, &head);
	added->order = order;
	bytes = strlen(added->head) + strlen("}\n\n");
	list_for_each (rule, &tier->rules) {
		struct fragment_rule *line = list_push(arena, &added->rules);

		line->name = arena_strdup(arena, (*rule)->name);
		line->text = model_rule_text(arena, *rule);
		bytes += strlen(line->name) + strlen(line->text) + strlen("\t: \n");
	}
	return bytes;
}

static uint64_t hash_fragment(const struct policy_fragment *fragment)
{
	uint64_t hash = 0;

	list_for_each (definition, &fragment->definitions)
		hash = hash_bytes(hash, definition->text, strlen(definition->text));
	list_for_each (tier, &fragment->tiers)
		list_for_each (rule, &tier->rules)
			hash = hash_bytes(hash, rule->text, strlen(rule->text));
	return hash;
}

const struct policy_fragment *follow_make_fragment(struct arena *arena, const json_t *given)
{
	_cleanup_policy_ struct policy *policy = parse_object_policy(given);
	const struct quota_request request = {.policy = policy, .stop_at = quota_object_share()};
	struct policy_fragment *fragment = arena_new(arena, struct policy_fragment, 1);
	const json_t *tiers = json_object_get(given, "tiers");
	size_t bytes = 0;
	int r;

	if (!policy)
		return NULL;
	r = quota_measure(&request, &fragment->tiers_cost);
	if (r < 0) {
		fail_errno(r, "cannot compile them");
		return NULL;
	}
	add_definitions(arena, fragment, policy);
	for (size_t i = 0; i < policy->tiers.nr; i++)
		bytes += add_fragment_tier(arena, fragment, policy->tiers.items[i],
					   json_number(json_array_get(tiers, i), "order"));
	fragment->tiers_cost.of[QUOTA_TEXT_BYTES] = bytes;
	fragment->hash = hash_fragment(fragment);
	return fragment;
}
