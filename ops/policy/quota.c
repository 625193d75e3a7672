// SPDX-License-Identifier: GPL-2.0
/* Measures what each tenant's tier uses of the shared limits. The vports of all hosts count as if
 * they ran on one, so every host gives the same answer, and no migration changes it. */
#include <glob.h>

#include "policy/edit/draft.h"
#include "ops/policy/quota.h"
#include "ops/status/followers.h"
#include "ops/rpc/instance.h"
#include "libdfw/model/policy/inventory.h"
#include "libdfw/model/policy/policy_members.h"
#include "libdfw/store/members.h"
#include "libdfw/store/vports.h"
#include "policy/compile/shares.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/identity_tags.h"
#include "ops/policy/revisions.h"
#include "common/base/sorted.h"

#define MINUTE_S 60

/* ---- One tier -------------------------------------------------------------------------------- */

static size_t node_bytes(struct arena *arena, const struct syntax_node *node)
{
	if (!node)
		return 0;
	return strlen(node_text(arena, node));
}

/* Counts the text of the tier, and of its groups and services, with their comments. */
static size_t count_text(struct arena *arena, const struct policy *policy, const struct tier *tier)
{
	size_t bytes = node_bytes(arena, tier_rules_node(tier));

	list_for_each (group, &policy->groups)
		if (quota_tier_pays(policy, tier, (*group)->name))
			bytes += node_bytes(arena, (*group)->node);
	list_for_each (service, &policy->services)
		if (quota_tier_pays(policy, tier, (*service)->name))
			bytes += node_bytes(arena, (*service)->node);
	return bytes;
}

/* Counts the tags that editors may set. */
static size_t count_tag_bytes(const struct policy *policy, const struct policy_vport *vport)
{
	size_t bytes = 0;

	for (size_t i = 0; i < vport->nr_tags; i++) {
		const struct policy_tag *tag = &vport->tags[i];
		const struct tier *tier = policy_tier_of_name(policy, tag->key);

		if (tier && tier_is_tenant(tier))
			bytes += strlen(tag->key) + strlen(tag->value) + strlen("=,");
	}
	return bytes;
}

static const struct string_map *tag_changes_of(const struct quota_state *state, const char *vport)
{
	if (!state->retagged)
		return NULL;
	return dict_get(state->retagged, vport);
}

static size_t most_tag_bytes(const struct quota_state *state, const struct quota_request *request)
{
	size_t most = 0;

	for (size_t i = 0; i < request->nr_vports; i++) {
		const struct policy_vport *vport = &request->vports[i];

		if (vport->here || tag_changes_of(state, vport->name))
			most = MAX(most, count_tag_bytes(state->policy, vport));
	}
	return most;
}

static size_t count_timed_rules(const struct tier *tier)
{
	size_t nr = 0;

	list_for_each (rule, &tier->rules)
		if ((*rule)->times)
			nr++;
	return nr;
}

/* Returns at how many different times the tier's rules end within its busiest future minute. */
static size_t most_ends_in_a_minute(struct arena *arena, const struct policy *policy,
				    const struct tier *tier)
{
	LIST_OF(int64_t) ends = {}, distinct = {};
	size_t first = 0, most = 0;

	list_for_each (rule, &tier->rules) {
		const int64_t end = rule_end(*rule);

		if (!(*rule)->disabled && end > policy->now && end < INT64_MAX)
			*list_push(arena, &ends) = end;
	}
	list_sort(&ends, compare_i64);
	list_for_each (end, &ends) {
		if (distinct.nr && distinct.items[distinct.nr - 1] == *end)
			continue;
		*list_push(arena, &distinct) = *end;
		while (*end - distinct.items[first] >= MINUTE_S)
			first++;
		most = MAX(most, distinct.nr - first);
	}
	return most;
}

static void mark_nested(const struct group *group, bool *marked)
{
	if (marked[group->index])
		return;
	marked[group->index] = true;
	for (size_t i = 0; i < group_size(group); i++)
		if (group_operand(group, i)->kind == OPERAND_GROUP)
			mark_nested(group_operand(group, i)->group, marked);
}

/* Marks, by their indexes, the tier's groups and all that are nested in them. */
static const bool *find_reached_groups(struct arena *arena, const struct policy *policy,
				       const struct tier *tier)
{
	bool *reached = arena_new(arena, bool, policy->groups.nr);

	list_for_each (group, &policy->groups)
		if (quota_tier_pays(policy, tier, (*group)->name))
			mark_nested(*group, reached);
	return reached;
}

/* Lists the group members, added at run time, that count against the tier's quota: those of its own
 * groups. Members of other groups nested in them cost nothing extra, since the address list has
 * them only once. */
static void list_members(struct arena *arena, const struct group_members *all, const bool *reached,
			 struct quota_request *request)
{
	const struct policy *policy = request->policy;
	LIST_OF(struct policy_member) members = {};

	for (size_t i = 0; i < all->nr_groups; i++) {
		uint64_t space = DFW_SPACE_ALL;
		const struct group *group =
			policy_members_target(policy, all->groups[i].name, &space);

		if (!group || !reached[group->index])
			continue;
		if (!quota_tier_pays(policy, request->tier, group->name))
			continue;
		packed_for_each (prefix, &all->groups[i].list)
			*list_push(arena, &members) =
				(struct policy_member){group, prefix->address, prefix->bits, space};
	}
	request->members = members.items;
	request->nr_members = members.nr;
}

/* Counts the members of the tier's former groups, which are kept for a rollback. */
static uint64_t count_kept_members(const struct quota_state *state, const struct tier *tier)
{
	uint64_t nr = 0;

	for (size_t i = 0; i < state->members->nr_groups; i++) {
		const struct member_group *group = &state->members->groups[i];

		if (!policy_members_target(state->policy, group->name, NULL) &&
		    quota_tier_pays(state->policy, tier, group->name))
			nr += group->list.nr;
	}
	return nr;
}

/* Returns the operator's groups of vports that are nested in the tier's groups. They count against
 * the tier's quota, since each enclosing group stores their addresses again. */
static struct operand_list borrowed_groups(struct arena *arena, const struct quota_request *request,
					   const bool *reached)
{
	const struct policy *policy = request->policy;
	struct operand_list borrowed = {};

	list_for_each (group, &policy->groups)
		if (reached[(*group)->index] && (*group)->has_vports &&
		    !quota_tier_pays(policy, request->tier, (*group)->name))
			*list_push(arena, &borrowed) =
				(struct operand){.kind = OPERAND_GROUP, .group = *group};
	return borrowed;
}

static bool is_in_any(const struct policy *policy, const struct operand_list *groups,
		      const struct policy_vport *vport)
{
	_cleanup_free_ unsigned char *known = must_have(calloc(policy->groups.nr, 1));

	list_for_each (group, groups)
		if (vport_meant(&(struct vport_query){vport, known}, group))
			return true;
	return false;
}

static int list_vports(struct arena *arena, const struct quota_state *state, const bool *reached,
		       struct quota_request *request)
{
	const struct operand_list borrowed = borrowed_groups(arena, request, reached);
	const struct operand_list *applied_to = &request->tier->applied_to;
	_cleanup_selection_ struct vport_selection selection = {.all = true};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	_cleanup_dict_ struct string_set names = {};
	LIST_OF(struct policy_vport) vports = {};

	if (!state->db || !applied_to->nr)
		return 0;
	list_for_each (operand, applied_to)
		selection.all &= operand->negated;
	select_by_operands(&selection, state->policy, applied_to);
	select_by_operands(&selection, state->policy, &borrowed);
	/* Include the vports whose tags are being changed. An editor may own them through their
	 * networks, even if none of the editor's tiers selects them yet. */
	if (state->retagged) {
		const struct string_list retagged = dict_sorted_keys(arena, state->retagged);

		list_for_each (name, &retagged)
			select_by_name(&selection, *name);
	}
	cursor = store_select_vports(state->db, &selection);
	while (vport_cursor_next(&cursor)) {
		struct policy_vport vport = vport_of_spec(cursor.spec);
		const struct string_map *changes = tag_changes_of(state, vport.name);

		/* Another tenant's guest could pose as one of this tier, to use up its share. */
		if (vport_doubt(&vport))
			continue;
		vport.here = tier_selects_vport(request->tier, &vport);
		if (!vport.here && !changes && !is_in_any(state->policy, &borrowed, &vport))
			continue;
		if (cursor.liveness == LIVENESS_ENDED || !string_set_add(&names, vport.name))
			continue;
		if (changes)
			inventory_change_tags(arena, &vport, changes);
		*list_push(arena, &vports) = vport;
		arena_on_free(arena, spec_release, TAKE_PTR(cursor.spec));
	}
	request->vports = vports.items;
	request->nr_vports = vports.nr;
	return cursor.query.error;
}

int quota_of_tier(const struct quota_state *state, const struct tier *tier,
		  struct quota_amounts stop_at, struct quota_amounts *use)
{
	struct quota_request request = {.policy = state->policy, .tier = tier, .stop_at = stop_at};
	_cleanup_arena_ struct arena arena = {};
	const bool *reached = find_reached_groups(&arena, state->policy, tier);
	int r = list_vports(&arena, state, reached, &request);

	*use = (struct quota_amounts){};
	if (r < 0)
		return fail_errno(r, "cannot read the vports of tier %s", tier->name);
	list_members(&arena, state->members, reached, &request);
	r = quota_measure(&request, use);
	if (r < 0)
		return fail_errno(r, "cannot measure tier %s", tier->name);
	use->of[QUOTA_MEMBERS] += count_kept_members(state, tier);
	use->of[QUOTA_TEXT_BYTES] = count_text(&arena, state->policy, tier);
	use->of[QUOTA_TAG_BYTES] = most_tag_bytes(state, &request);
	use->of[QUOTA_TIMED_RULES] = count_timed_rules(tier);
	use->of[QUOTA_RULE_ENDS] = most_ends_in_a_minute(&arena, state->policy, tier);
	return 0;
}

int quota_read_share(const struct quota_state *state, struct quota_amounts *share)
{
	int64_t nr_vports;
	const int r = store_count_vports(state->db, &nr_vports);

	*share = quota_tier_share(state->policy, (size_t)nr_vports);
	if (r < 0)
		return fail_errno(r, "cannot count the vports");
	return 0;
}

/* ---- The operation --------------------------------------------------------------------------- */

static bool is_asked_for(const struct quota_arguments *arguments, const char *name, bool is_tenant)
{
	if (arguments->tier)
		return streq(arguments->tier, name);
	if (arguments->tiers.nr)
		return string_list_has(&arguments->tiers, name);
	return is_tenant;
}

static int add_tiers(const char *instance, struct arena *arena, const struct policy *policy,
		     const struct quota_arguments *arguments, struct quota_use_list *result)
{
	_cleanup_(group_members_close) struct group_members members = {};
	_cleanup_(db_close) struct db *db = NULL;
	LIST_OF(const struct tier *) tiers = {};
	struct quota_amounts share;
	uint64_t assured_classes;
	int64_t nr_vports = 0;
	int r;

	list_for_each (tier, &policy->tiers)
		if (is_asked_for(arguments, (*tier)->name, tier_is_tenant(*tier)))
			*list_push(arena, &tiers) = *tier;
	if (!tiers.nr)
		return 0;
	r = store_open_vports(instance, &db);
	if (db)
		r = saved_members_read(db, &members);
	if (r >= 0)
		r = store_count_vports(db, &nr_vports);
	if (r < 0)
		return fail(-EIO, "cannot read vports and groups: %s", strerror(-r));
	share = quota_tier_share(policy, (size_t)nr_vports);
	assured_classes = quota_assured_classes(policy, (size_t)nr_vports);
	list_for_each (tier, &tiers) {
		const struct quota_state state = {.policy = policy, .db = db, .members = &members};
		const char *name = arena_strdup(arena, (*tier)->name);
		struct quota_amounts use;

		r = quota_of_tier(&state, *tier, quota_whole_limits(), &use);
		if (r < 0)
			return r;
		for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
			*list_push(arena, result) = (struct quota_use){name, quota_limits[i].name,
								       use.of[i], share.of[i]};
		*list_push(arena, result) = (struct quota_use){
			name, "assured-classes", use.of[QUOTA_CLASSES], assured_classes};
	}
	return 0;
}

/* Returns the use and the shares that this host's followers have reported for their tenants. */
static struct quota_use_list read_followers(const char *instance, struct arena *arena)
{
	struct quota_use_list all = {};
	char pattern[PATH_MAX];
	glob_t found = {};

	glob(state_path(instance, FOLLOWERS_FOLDER "/*.json", pattern), 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		_cleanup_json_ json_t *report = follower_load_report(found.gl_pathv[i]);
		const json_t *quota = json_object_get(report, "quota");
		struct quota_use_list uses;

		if (record_decode(quota_use_list, quota, arena, &uses) < 0)
			continue;
		list_for_each (use, &uses)
			*list_push(arena, &all) = *use;
	}
	globfree(&found);
	return all;
}

static int list_quotas(const struct dfw_context *context, struct arena *arena,
		       const struct quota_arguments *arguments, struct quota_use_list *result)
{
	const struct quota_use_list followed = read_followers(context->instance, arena);
	_cleanup_(draft_free) struct policy_draft draft = {};
	struct policy_generation saved;
	int r = revisions_base(context->instance, arena, &saved);

	if (r < 0)
		return r;
	if (draft_open(&draft, &generation_in_force(&saved)->bundle) < 0)
		return fail(-EIO, "cannot read the active policy");
	dated_policy_continue(generation_in_force(&saved), draft.policy);
	r = add_tiers(context->instance, arena, draft.policy, arguments, result);
	if (r < 0)
		return r;
	list_for_each (use, &followed)
		if (is_asked_for(arguments, use->tier, true))
			*list_push(arena, result) = *use;
	if (arguments->tier && !result->nr)
		return fail_invalid("there is no tier \"%.64s\" in the active policy",
				    arguments->tier);
	return 0;
}
OPERATION_RUNS(quota, list_quotas);

const struct operation operation_quota = {
	.name = "quota",
	.help = "each tenant's use and share of the limits",
	.signature = signature_of_quota,
	.run = stub_quota,
};
