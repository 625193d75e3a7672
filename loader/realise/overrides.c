// SPDX-License-Identifier: GPL-2.0
/* Writes overrides: entries in a preallocated map that correct the active rules while no new tables
 * can be built. They block an address, quarantine a vport, or withdraw (disable) a rule.
 *
 * A timed rule applies only on a schedule, or for a limited time. */
#include <errno.h>

#include <bpf/bpf.h>
#include <dfw/override.h>

#include "common/base/addr.h"
#include "libdfw/model/policy/policy_members.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "loader/realise/overrides.h"
#include "policy/language/model.h"
#include "policy/language/text_write.h"
#include "loader/realise/realise.h"
#include "policy/compile/group_effect.h"

/* Up to this many blocked prefixes are all copied into the override map; beyond it, only new
 * ones. */
#define COPIED_BLOCKS_MAX 4096

/* ---- The map --------------------------------------------------------------------------------- */

static struct dfw_override_key subject_key(enum dfw_override_kind kind, uint32_t subject)
{
	return (struct dfw_override_key){
		.prefix_bits = DFW_OVERRIDE_SUBJECT_BITS, .kind = kind, .subject = subject};
}

/* Adds (`wanted`) or removes an override, unless the map is already as wanted. */
static int set_override(struct realised *realised, struct dfw_override_key key, bool wanted)
{
	const int map = realised->object->overrides;
	struct dfw_override value;
	int r = map_get(map, &key, &value);
	const bool exists = r == 0 && value.prefix_bits == key.prefix_bits;

	if (r < 0 && r != -ENOENT)
		return r;
	if (exists == wanted)
		return 0;
	realised->overrides.changed = true;
	if (!wanted)
		return map_remove(map, &key);
	value.prefix_bits = key.prefix_bits;
	if (key.kind == DFW_OVERRIDE_QUARANTINE || key.kind == DFW_OVERRIDE_STRICT) {
		value.rule[DFW_IN] = policy_rule_id(POLICY_FIRST_TIER, "quarantine-in");
		value.rule[DFW_OUT] = policy_rule_id(POLICY_FIRST_TIER, "quarantine-out");
	} else {
		value.rule[DFW_IN] = policy_rule_id(POLICY_FIRST_TIER, "blocked-in");
		value.rule[DFW_OUT] = policy_rule_id(POLICY_FIRST_TIER, "blocked-out");
	}
	return map_put(map, &key, &value);
}

/* Whether the manual blocks or a feed's have this very prefix in the address space. */
static bool is_listed_as_block(const struct realised *realised, uint64_t space,
			       const struct group_prefix *prefix)
{
	for (size_t i = 0; i < realised->members.nr_groups; i++) {
		const char *name = realised->members.groups[i].name;

		if (policy_members_are_blocks(name) && policy_members_space(name) == space &&
		    group_members_have(&realised->members, name, prefix))
			return true;
	}
	return false;
}

/* Like set_override(), for each prefix of the list, in the address space of the group `name`. All
 * lists of blocks share their overrides, so one stays while any of them has its prefix. */
static int set_prefixes(struct realised *realised, struct dfw_override_key key, const char *name,
			const struct prefix_list *list, bool wanted)
{
	int r = 0;

	key.space = policy_members_space(name);
	for (size_t i = 0; i < list->nr && r == 0; i++) {
		key.prefix_bits = DFW_OVERRIDE_SPACE_BITS + list->items[i].bits;
		key.address = list->items[i].address;
		key.v4 = addr_is_v4(&key.address);
		if (wanted || !is_listed_as_block(realised, key.space, &list->items[i]))
			r = set_override(realised, key, wanted);
	}
	return r;
}

/* Like set_override(), for a rule and the rules that it implies. */
static int set_rule(struct realised *realised, enum dfw_override_kind kind, const struct rule *rule,
		    bool wanted)
{
	int r = 0;

	for (; rule && r == 0; rule = rule->implies)
		r = set_override(realised, subject_key(kind, rule->id), wanted);
	return r;
}

/* Makes the vport's rule sets consult the overrides. */
static int mark_rulesets(const struct object *object, const struct dfw_vport_config *config)
{
	int r = 0;

	for (int direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++) {
		struct dfw_ruleset header;

		r = map_get(object->rulesets, &config->ruleset[direction], &header);
		if (r < 0 || header.overridden)
			continue;
		/* Only one byte changes, so no packet can read half of this update. */
		header.overridden = 1;
		r = map_put(object->rulesets, &config->ruleset[direction], &header);
	}
	return r;
}

/* Puts the written overrides into effect, and has each flow decided again. */
static int activate_overrides(struct realised *realised)
{
	const struct vports *vports = realised->vports;
	int r = 0;

	if (!realised->overrides.changed)
		return 0;
	for (size_t i = 0; i < vports->nr && r == 0; i++)
		if (vports->list[i]->config.flags & DFW_VPORT_READY)
			r = mark_rulesets(realised->object, &vports->list[i]->config);
	if (r == 0)
		r = revision_bump(realised);
	realised->overrides.changed = r < 0;
	return r;
}

/* Ends a series of writes whose result is `written`. Those before an error take effect, too. */
static int finish_writes(struct realised *realised, int written)
{
	int r = activate_overrides(realised);

	if (written < 0)
		r = written;
	if (r == 0)
		return 0;
	realised->overrides.incomplete = true;
	return fail_errno(r, "cannot override the active rules");
}

int overrides_clear(struct realised *realised)
{
	const int map = realised->object->overrides;
	struct dfw_override_key key;
	int r = bpf_map_get_next_key(map, NULL, &key);

	/* Packets may still be reading the rule sets that were just replaced. */
	if (r == 0)
		r = object_grace_period(realised->object);
	while (r == 0) {
		r = bpf_map_delete_elem(map, &key);
		if (r == 0)
			r = bpf_map_get_next_key(map, NULL, &key);
	}
	if (r != -ENOENT)
		return fail_errno(r, "cannot remove the overrides");
	realised->overrides.changed = realised->overrides.incomplete = false;
	return 0;
}

/* ---- Quarantines, times and blocks ----------------------------------------------------------- */

static bool has_built_in_rule(const struct vport *vport, const char *name)
{
	const uint32_t id = policy_rule_id(POLICY_FIRST_TIER, name);

	for (uint32_t i = 0; vport->rules && i < vport->config.hits_count; i++)
		if (vport->rules[i].rule == id)
			return true;
	return false;
}

bool vport_has_quarantine_rules(const struct vport *vport)
{
	return has_built_in_rule(vport, "quarantine-in");
}

static int follow_quarantine(struct realised *realised, struct vport *vport)
{
	const bool needed = spec_is_quarantined(vport->spec) && !vport_has_quarantine_rules(vport);
	const bool lacks_strict =
		begins_with(spec_quarantine_tag(vport->spec), QUARANTINE_STRICT) &&
		!has_built_in_rule(vport, "quarantine-strict-in");
	int r = set_override(realised, subject_key(DFW_OVERRIDE_QUARANTINE, vport->slot), needed);

	if (r == 0)
		r = set_override(realised, subject_key(DFW_OVERRIDE_STRICT, vport->slot),
				 lacks_strict);
	if (r < 0 || !needed || !(vport->config.flags & DFW_VPORT_MONITOR))
		return r;
	/* A quarantine suspends monitor mode. */
	realised->overrides.changed = true;
	return switches_set(realised->object, vport, 0, DFW_VPORT_MONITOR);
}

static bool scheduled_denial_holds(const struct policy *policy)
{
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule->disabled)
			continue;
		if (rule_denies(rule) && rule->times && rule->times->schedule.nr && !rule->off)
			return true;
	}
	return false;
}

/* Withdraws the timed rules that have ended. An ended deny rule stays while any timed deny rule
 * should apply now: that rule may be meant to replace it, but may be missing from the kernel's
 * outdated tables. */
static int follow_times(struct realised *realised, const struct policy *policy)
{
	const bool denials_stay = scheduled_denial_holds(policy);
	int r = 0;

	for (size_t i = 0; i < policy->nr_rules && r == 0; i++) {
		const struct rule *rule = policy->rules[i];
		const bool stays = !rule->off || (denials_stay && rule_denies(rule));

		if (rule->times)
			r = set_rule(realised, DFW_OVERRIDE_ENDED, rule, !stays);
	}
	return r;
}

static bool blocks_are_few(const struct group_members *members)
{
	size_t nr = 0;

	for (size_t i = 0; i < members->nr_groups; i++)
		if (policy_members_are_blocks(members->groups[i].name))
			nr += members->groups[i].list.nr;
	return nr <= COPIED_BLOCKS_MAX;
}

static int copy_blocks(struct realised *realised)
{
	int r = 0;

	for (size_t i = 0; i < realised->members.nr_groups && r == 0; i++) {
		const struct member_group *group = &realised->members.groups[i];
		_cleanup_prefixes_ struct prefix_list list = {};

		if (!policy_members_are_blocks(group->name))
			continue;
		list = packed_list_unpack(&group->list);
		r = set_prefixes(realised, subject_key(DFW_OVERRIDE_BLOCK, 0), group->name, &list,
				 true);
	}
	return r;
}

int overrides_update(struct realised *realised)
{
	int r = 0;

	realised->overrides.incomplete = false;
	if (realised->unconfirmed && realised->policy &&
	    overrides_roll_back(realised, realised->unconfirmed, realised->policy) == 0)
		policy_free(TAKE_PTR(realised->unconfirmed));
	for (size_t i = 0; i < realised->vports->nr && r == 0; i++)
		r = follow_quarantine(realised, realised->vports->list[i]);
	if (r == 0 && realised->policy)
		r = follow_times(realised, realised->policy);
	if (r == 0 && blocks_are_few(&realised->members))
		r = copy_blocks(realised);
	return finish_writes(realised, r);
}

/* ---- Members of groups ----------------------------------------------------------------------- */

/* The prefixes in `list` have left the group `name`. Withdraws what this tier's rules allowed them
 * as members. Deny rules keep matching them, since a rule may also match them for another reason.
 * Only the built-in rules for blocked addresses are withdrawn, too, provided that the addresses
 * that stay blocked have been copied into the overrides. */
static int leave_tier(struct realised *realised, const struct tier *tier, struct group_use *groups,
		      const char *name, const struct prefix_list *list)
{
	const bool unblocks = tier == realised->policy->first && policy_members_are_blocks(name) &&
			      blocks_are_few(&realised->members);
	int r = unblocks ? copy_blocks(realised) : 0;

	for (size_t i = 0; i < tier->rules.nr && r == 0; i++) {
		const struct rule *rule = tier->rules.items[i];
		const bool allows = rule->action == DFW_ACTION_ALLOW;
		struct group_use use = {};
		bool exempted;

		if (rule->disabled)
			continue;
		group_use_find(&rule->from, groups, &use);
		group_use_find(&rule->to, groups, &use);
		exempted = (use.excludes && !allows) ||
			   (use.includes && rule->action == DFW_ACTION_PASS);
		if (exempted)
			r = set_prefixes(realised, subject_key(DFW_OVERRIDE_EXPIRED, 0), name, list,
					 true);
		else if (use.includes && (allows || unblocks))
			r = set_prefixes(realised, subject_key(DFW_OVERRIDE_WITHDRAWN, rule->id),
					 name, list, true);
	}
	return r;
}

static int leave_group(struct realised *realised, const char *name, const struct prefix_list *list)
{
	const struct policy *policy = realised->policy;
	const struct group *group = policy_members_target(policy, name, NULL);
	_cleanup_free_ struct group_use *groups = NULL;
	int r;

	if (group)
		groups = calloc(policy->groups.nr, sizeof(*groups));
	if (!groups && policy_members_are_blocks(name))
		return 0;
	/* Without the policy or without memory, we cannot tell which rules use the group. To be
	 * safe, block the former members altogether. */
	if (!groups)
		return set_prefixes(realised, subject_key(DFW_OVERRIDE_EXPIRED, 0), name, list,
				    true);
	groups[group->index] = (struct group_use){.includes = true, .known = true};
	r = leave_tier(realised, policy->first, groups, name, list);
	for (size_t i = 0; i < policy->tiers.nr && r == 0; i++)
		r = leave_tier(realised, policy->tiers.items[i], groups, name, list);
	return r;
}

int overrides_change_members(struct realised *realised, const char *name,
			     const struct prefix_list *list, bool in)
{
	int r = 0;

	if (policy_members_are_blocks(name))
		r = set_prefixes(realised, subject_key(DFW_OVERRIDE_BLOCK, 0), name, list, in);
	if (r == 0 && !in)
		r = leave_group(realised, name, list);
	return finish_writes(realised, r);
}

/* ---- Rollback -------------------------------------------------------------------------------- */

/* Like policy_rule_text(), without `mirror` and `inspect`, which are not in the tables. */
static int compiled_text(const struct policy *policy, uint32_t id, char **text)
{
	_cleanup_arena_ struct arena arena = {};
	const char *clauses = model_steering_text(&arena, policy_rule_by_id(policy, id));
	const int r = policy_rule_text(policy, id, text);
	char *begin;

	if (r < 0 || !clauses)
		return r;
	clauses = arena_printf(&arena, " %s", clauses);
	begin = strstr(*text, clauses);
	if (begin)
		memmove(begin, begin + strlen(clauses), strlen(begin + strlen(clauses)) + 1);
	return 0;
}

/* Whether both policies have the rule or default with the same text. False without memory. */
static bool same_rule(const struct policy *a, const struct policy *b, uint32_t id)
{
	_cleanup_free_ char *text_a = NULL, *text_b = NULL;

	return compiled_text(a, id, &text_a) == 0 && compiled_text(b, id, &text_b) == 0 &&
	       strcmp(text_a, text_b) == 0;
}

/* Whether `policy` has the defaults and all the denials of `target`. */
static bool has_denials_of(const struct policy *policy, const struct policy *target)
{
	for (size_t i = 0; i < target->nr_rules; i++)
		if (rule_denies(target->rules[i]) &&
		    !same_rule(policy, target, target->rules[i]->id))
			return false;
	return same_rule(policy, target, policy_rule_id("default", "in")) &&
	       same_rule(policy, target, policy_rule_id("default", "out"));
}

/* Whether the policy `other` gives the group the same members. False without memory. */
static bool same_group(const struct group *group, const struct policy *other)
{
	const struct group *twin = policy_group(other, group->name);

	if (!twin || group_size(twin) != group_size(group))
		return false;
	for (size_t i = 0; i < group_size(group); i++) {
		_cleanup_free_ char *text = NULL, *twin_text = NULL;

		if (group_member_text(group, i, &text) < 0 ||
		    group_member_text(twin, i, &twin_text) < 0 || strcmp(text, twin_text) != 0)
			return false;
	}
	return true;
}

static bool same_ranges(const struct range_list *a, const struct range_list *b)
{
	return a->nr == b->nr &&
	       (!a->nr || memcmp(a->items, b->items, a->nr * sizeof(*a->items)) == 0);
}

/* For a rule that also exists in the policy `target`: whether the groups and services that it uses
 * have the same definitions in both policies. */
static bool same_definitions(const struct rule *rule, const struct policy *target,
			     struct group_use *changed_groups)
{
	const struct traffic *twin = policy_rule_by_id(target, rule->id)->traffic;
	struct group_use use = {};

	group_use_find(&rule->from, changed_groups, &use);
	group_use_find(&rule->to, changed_groups, &use);
	group_use_find(&rule->applied_to, changed_groups, &use);
	return !use.includes && !use.excludes && rule->traffic->any == twin->any &&
	       same_ranges(&rule->traffic->values, &twin->values) &&
	       same_ranges(&rule->traffic->sources, &twin->sources);
}

int overrides_roll_back(struct realised *realised, const struct policy *policy,
			const struct policy *target)
{
	const bool denials_stay = !has_denials_of(policy, target);
	_cleanup_free_ struct group_use *groups = calloc(policy->groups.nr, sizeof(*groups));
	int r = 0;

	if (!groups)
		return fail_errno(-ENOMEM, "cannot compare the policies");
	for (size_t i = 0; i < policy->groups.nr; i++)
		if (!same_group(policy->groups.items[i], target))
			groups[i] = (struct group_use){.includes = true, .known = true};
	/* An earlier rollback may have withdrawn a denial that is wanted again. */
	for (size_t i = 0; i < target->nr_rules && r == 0; i++) {
		const struct rule *rule = target->rules[i];
		const struct rule *present = policy_rule_by_id(policy, rule->id);

		if (rule_denies(rule) && (!present || present->disabled))
			r = set_rule(realised, DFW_OVERRIDE_WITHDRAWN, rule, false);
	}
	for (size_t i = 0; i < policy->nr_rules && r == 0; i++) {
		const struct rule *rule = policy->rules[i];
		bool stays = same_rule(policy, target, rule->id);

		if (rule_denies(rule))
			stays = stays || denials_stay;
		else
			stays = stays && same_definitions(rule, target, groups);
		if (!stays)
			r = set_rule(realised, DFW_OVERRIDE_WITHDRAWN, rule, true);
	}
	list_for_each (rule, &policy->first->rules)
		if (r == 0 && rule_is_built_in_as(*rule, RULE_FORENSICS))
			r = set_rule(realised, DFW_OVERRIDE_WITHDRAWN, *rule, true);
	if (r == 0)
		r = follow_times(realised, target);
	return finish_writes(realised, r);
}
