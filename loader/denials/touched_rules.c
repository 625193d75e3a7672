// SPDX-License-Identifier: GPL-2.0
/* Pairs the rules of two policies by their contents, and traces changed groups, services and tags
 * to the rules that use them. */
#include "loader/denials/touched_rules.h"
#include "common/base/hash.h"
#include "libdfw/model/policy/policy_members.h"

constexpr struct group_use CHANGED_GROUP = {.includes = true, .known = true};

/* ---- Contents -------------------------------------------------------------------------------- */

static uint64_t with_number(uint64_t hash, uint64_t value)
{
	return hash_mix(hash_word(hash, value) + 1);
}

static uint64_t with_text(uint64_t hash, const char *text)
{
	return text ? hash_bytes(hash, text, strlen(text) + 1) : with_number(hash, 0);
}

static uint64_t with_tag(uint64_t hash, const struct tag_expr *tag)
{
	hash = with_text(with_number(with_number(hash, tag->kind), tag->nocase), tag->text);
	list_for_each (child, &tag->children)
		hash = with_tag(hash, *child);
	return with_number(hash, tag->children.nr);
}

static uint64_t with_ranges(uint64_t hash, const struct range_list *ranges)
{
	list_for_each (range, ranges)
		hash = hash_bytes(hash, range, sizeof(*range));
	return with_number(hash, ranges->nr);
}

static uint64_t hash_operand(const struct operand *operand)
{
	uint64_t hash = with_number(with_number(operand->kind, operand->negated), operand->nocase);
	struct model_prefix prefix;

	if (operand->kind == OPERAND_TAG)
		return with_tag(hash, operand->tag);
	if (operand->kind == OPERAND_GROUP)
		return with_text(hash, operand->name);
	if (operand_is_selector(operand))
		return with_text(hash, operand->pattern);
	for (size_t n = 0; operand_prefix(operand, n, &prefix); n++)
		hash = with_number(hash_bytes(hash, &prefix.address, sizeof(prefix.address)),
				   prefix.bits);
	return hash;
}

/* The order of the operands does not count, and a group counts by its name. */
static uint64_t hash_operands(const struct operand_list *list)
{
	uint64_t sum = 0;

	list_for_each (operand, list)
		sum += hash_operand(operand);
	return sum;
}

static uint64_t hash_traffic(const struct traffic *traffic)
{
	return with_ranges(with_ranges(traffic->any, &traffic->values), &traffic->sources);
}

static uint64_t hash_rule(const struct rule *rule)
{
	uint64_t hash = with_number(with_text(rule->action, rule->tier->name), rule->direction);
	uint64_t services = 0;

	hash = with_number(hash, hash_operands(&rule->from));
	hash = with_number(hash, hash_operands(&rule->to));
	hash = with_number(hash, hash_operands(&rule->applied_to));
	hash = with_number(with_number(hash, rule->server_name), rule->same.nr);
	for (size_t n = 0; n < rule_nr_compared(rule); n++)
		hash = with_text(hash, rule_compared_key(rule, n));
	for (int field = 0; field < DFW_FIELDS; field++)
		hash = with_ranges(hash, &rule->fields[field]);
	if (rule->times)
		hash = with_text(
			with_text(with_number(hash, rule->times->for_ns), rule->times->until_text),
			rule->times->schedule_text);
	list_for_each (item, &rule->services)
		services += with_ranges(
			with_ranges(with_text(item->protocol, item->name), &item->destinations),
			&item->sources);
	return with_number(hash, services);
}

/* Of equal rules, the first ones are counterparts. */
static void pair_rules(struct touched_rules *touched)
{
	const struct policy *before = touched->judged->policies[BEFORE_CHANGE];
	const struct policy *after = touched->judged->policies[AFTER_CHANGE];
	_cleanup_arena_ struct arena scratch = {};
	uint64_t *hashes = arena_new(&scratch, uint64_t, before->nr_rules);
	struct hash_table old_rules = {};

	for (size_t i = 0; i < before->nr_rules; i++) {
		hashes[i] = hash_rule(before->rules[i]);
		if (judged_rule_is_in_force(before, before->rules[i]))
			hash_table_add(&scratch, &old_rules, &hashes[i], sizeof(*hashes),
				       before->rules[i]);
	}
	for (size_t i = 0; i < after->nr_rules; i++) {
		const uint64_t hash = hash_rule(after->rules[i]);
		const struct rule *old = hash_table_find(&old_rules, &hash, sizeof(hash));

		if (!old || !judged_rule_is_in_force(after, after->rules[i]))
			continue;
		touched->counterparts[AFTER_CHANGE][i] = old;
		if (!touched->counterparts[BEFORE_CHANGE][old->order])
			touched->counterparts[BEFORE_CHANGE][old->order] = after->rules[i];
	}
}

/* ---- Groups ---------------------------------------------------------------------------------- */

/* Whether one of the list's own selectors means other addresses after the change. */
static bool selects_others(struct touched_rules *touched, const struct operand_list *list)
{
	const size_t words = touched->selectors[AFTER_CHANGE].words;

	for (size_t i = 0; i < list->nr && words; i++) {
		const struct operand *operand = &list->items[i];
		const uint64_t *was, *now;

		if (!operand_is_selector(operand) && operand->kind != OPERAND_ANY_VPORT)
			continue;
		if (touched->judged->forgets_revoked)
			return true;
		was = vport_bitmap_of(&touched->selectors[BEFORE_CHANGE], operand);
		now = vport_bitmap_of(&touched->selectors[AFTER_CHANGE], operand);
		for (size_t word = 0; word < words; word++)
			if (was[word] != now[word] || was[word] & touched->moving[word])
				return true;
	}
	return false;
}

static void find_retagged_groups(struct touched_rules *touched)
{
	const struct judged_change *judged = touched->judged;

	touched->moving = arena_new(judged->arena, uint64_t, judged->nr_changed / 64 + 1);
	for (size_t i = 0; i < judged->nr_changed; i++) {
		const struct judged_vport *vport = &judged->vports.items[i];

		if (vport->moves)
			bitmap_set(touched->moving, i);
		touched->ends_enforcement |=
			vport->monitors[AFTER_CHANGE] && !vport->monitors[BEFORE_CHANGE];
	}
	for (enum change_side side = 0; side < CHANGE_SIDES; side++)
		vport_bitmaps_init(&touched->selectors[side], judged->arena, judged->policies[side],
				   judged_change_list(judged, side, judged->nr_changed),
				   judged->nr_changed);
	list_for_each (group, &judged->policies[AFTER_CHANGE]->groups)
		if (selects_others(touched, &(*group)->members) ||
		    selects_others(touched, &(*group)->exceptions))
			touched->changed_groups[(*group)->index] = CHANGED_GROUP;
	touched->side_effects = touched->changed_groups;
}

static void mark_groups(const struct operand_list *list, bool *marked)
{
	list_for_each (operand, list) {
		if (operand->kind != OPERAND_GROUP || marked[operand->group->index])
			continue;
		marked[operand->group->index] = true;
		mark_groups(&operand->group->members, marked);
		mark_groups(&operand->group->exceptions, marked);
	}
}

/* Whoever changes a group that only denials use can only mean these. `group` is of the policy
 * before the change, and `shared` says which of its groups other rules use; it may be nullptr. */
static bool is_shared(const struct judged_change *judged, const struct group *group, bool **shared)
{
	const struct policy *policy = judged->policies[BEFORE_CHANGE];

	if (*shared)
		return (*shared)[group->index];
	*shared = arena_new(judged->arena, bool, policy->groups.nr);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule_denies(rule))
			continue;
		mark_groups(&rule->from, *shared);
		mark_groups(&rule->to, *shared);
		mark_groups(&rule->applied_to, *shared);
		mark_groups(&rule->tier->applied_to, *shared);
	}
	return (*shared)[group->index];
}

static void find_redefined_groups(struct touched_rules *touched)
{
	const struct judged_change *judged = touched->judged;
	bool *shared = nullptr;

	list_for_each (at, &judged->policies[AFTER_CHANGE]->groups) {
		const struct group *group = *at;
		const struct group *old =
			policy_group(judged->policies[BEFORE_CHANGE], group->name);

		if (!old || (hash_operands(&old->members) == hash_operands(&group->members) &&
			     hash_operands(&old->exceptions) == hash_operands(&group->exceptions)))
			continue;
		touched->changed_groups[group->index] = CHANGED_GROUP;
		if (is_shared(judged, old, &shared))
			touched->side_effects[group->index] = CHANGED_GROUP;
	}
}

/* A list is the author of its own members. */
static void find_group_of_members(struct touched_rules *touched)
{
	const struct proposed_change *change = touched->judged->members;
	const struct group *group = policy_members_target(touched->judged->policies[AFTER_CHANGE],
							  change->group, nullptr);
	bool *shared = nullptr;

	touched->changed_groups[group->index] = CHANGED_GROUP;
	if (change->action == MEMBERS_ADD ||
	    (change->action == MEMBERS_REMOVE && is_shared(touched->judged, group, &shared)))
		touched->side_effects[group->index] = CHANGED_GROUP;
}

struct touched_rules touched_rules_find(const struct judged_change *judged)
{
	const struct policy *after = judged->policies[AFTER_CHANGE];
	struct touched_rules touched = {
		.judged = judged,
		.changed_groups = arena_new(judged->arena, struct group_use, after->groups.nr),
		.side_effects = arena_new(judged->arena, struct group_use, after->groups.nr),
	};

	if (judged->policies[BEFORE_CHANGE] != after) {
		for (enum change_side side = 0; side < CHANGE_SIDES; side++)
			touched.counterparts[side] = arena_new(judged->arena, const struct rule *,
							       judged->policies[side]->nr_rules);
		pair_rules(&touched);
		find_redefined_groups(&touched);
		return touched;
	}
	for (enum change_side side = 0; side < CHANGE_SIDES; side++)
		touched.counterparts[side] = (const struct rule **)after->rules;
	if (judged->members)
		find_group_of_members(&touched);
	else
		find_retagged_groups(&touched);
	return touched;
}

/* ---- Rules ----------------------------------------------------------------------------------- */

/* Whether the change may give the rule more packets, or with !`grows` fewer. */
static bool has_effect(const struct touched_rules *touched, struct group_use use, bool grows)
{
	const struct proposed_change *change = touched->judged->members;

	if (!change)
		return use.includes || use.excludes;
	return grows == (change->action != MEMBERS_REMOVE) ? use.includes : use.excludes;
}

static bool changes_compared_tag(const struct judged_change *judged, const struct rule *rule)
{
	for (size_t n = 0; n < rule_nr_compared(rule); n++)
		for (size_t i = 0; i < judged->nr_changed; i++) {
			const struct policy_vport *sides = judged->vports.items[i].sides;
			const char *key = rule_compared_key(rule, n);
			const char *was = tags_get(sides[0].tags, sides[0].nr_tags, key);
			const char *now = tags_get(sides[1].tags, sides[1].nr_tags, key);

			if (judged->vports.items[i].moves || !streq(was, now))
				return true;
		}
	return false;
}

static bool is_retagged(struct touched_rules *touched, const struct rule *rule)
{
	if (!touched->judged->nr_changed)
		return false;
	return changes_compared_tag(touched->judged, rule) ||
	       selects_others(touched, &rule->from) || selects_others(touched, &rule->to) ||
	       selects_others(touched, &rule->applied_to) ||
	       selects_others(touched, &rule->tier->applied_to);
}

static bool has_other_scope(const struct rule *was, const struct rule *rule)
{
	return was != rule &&
	       hash_operands(&was->tier->applied_to) != hash_operands(&rule->tier->applied_to);
}

static bool has_other_traffic(const struct rule *was, const struct rule *rule)
{
	return was != rule && hash_traffic(was->traffic) != hash_traffic(rule->traffic);
}

bool touched_allowance(struct touched_rules *touched, const struct rule *rule)
{
	const struct rule *was = touched->counterparts[AFTER_CHANGE][rule->order];
	const struct group_use use = group_use_by_rule(rule, touched->changed_groups);

	return has_effect(touched, use, true) ||
	       (rule->action == DFW_ACTION_PASS && has_effect(touched, use, false)) ||
	       is_retagged(touched, rule) || has_other_scope(was, rule) ||
	       has_other_traffic(was, rule);
}

/* Enters the services that the items name, at any depth. */
static void collect_services(struct arena *arena, const struct item_list *items,
			     struct hash_table *found)
{
	list_for_each (item, items) {
		if (!item->service || hash_table_find_name(found, item->service->name))
			continue;
		hash_table_add_name(arena, found, item->service->name, item->service);
		collect_services(arena, &item->service->items, found);
	}
}

/* Whether the items name a service that allowances have used with other ports. */
static bool names_shared_service(const struct touched_rules *touched, const struct item_list *items)
{
	list_for_each (item, items) {
		const struct service *was;

		if (!item->service)
			continue;
		was = hash_table_find_name(&touched->allowed_services, item->service->name);
		if (was ? hash_traffic(&was->traffic) != hash_traffic(&item->service->traffic)
			: names_shared_service(touched, &item->service->items))
			return true;
	}
	return false;
}

static bool loses_shared_service(struct touched_rules *touched, const struct rule *rule)
{
	const struct policy *before = touched->judged->policies[BEFORE_CHANGE];

	for (size_t i = 0; i < before->nr_rules && !touched->has_allowed_services; i++)
		if (!rule_denies(before->rules[i]))
			collect_services(touched->judged->arena, &before->rules[i]->services,
					 &touched->allowed_services);
	touched->has_allowed_services = true;
	return names_shared_service(touched, &rule->services);
}

static bool only_denies(const struct tier *tier)
{
	list_for_each (rule, &tier->rules)
		if (!rule_denies(*rule))
			return false;
	return !tier->has_part;
}

static bool means_all_but_some(const struct operand_list *end)
{
	bool only_negated = true;

	list_for_each (operand, end) {
		if (operand->kind == OPERAND_ANY)
			return true;
		only_negated &= operand->negated;
	}
	return only_negated;
}

bool touched_denial(struct touched_rules *touched, const struct rule *rule)
{
	const struct rule *was = touched->counterparts[AFTER_CHANGE][rule->order];
	const bool is_of_vports = touched->judged->nr_changed > 0;
	struct group_use use = {};

	/* A denial of all but some holds nobody in particular, and its exceptions may grow. */
	if (is_of_vports || !means_all_but_some(&rule->from))
		group_use_find(&rule->from, touched->side_effects, &use);
	if (is_of_vports || !means_all_but_some(&rule->to))
		group_use_find(&rule->to, touched->side_effects, &use);
	group_use_find(&rule->applied_to, touched->side_effects, &use);
	group_use_find(&rule->tier->applied_to, touched->side_effects, &use);
	return touched->ends_enforcement || has_effect(touched, use, false) ||
	       is_retagged(touched, rule) ||
	       (has_other_scope(was, rule) && !only_denies(was->tier)) ||
	       (has_other_traffic(was, rule) && loses_shared_service(touched, rule));
}
