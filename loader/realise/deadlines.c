// SPDX-License-Identifier: GPL-2.0
/* Keeps the kernel's deadlines equal to those of the policy's rules and of the groups' members. */
#include <errno.h>
#include <stdlib.h>

#include <bpf/bpf.h>
#include <dfw/override.h>
#include <sodium.h>

#include "common/base/addr.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/sorted.h"
#include "libdfw/model/policy/policy_members.h"
#include "loader/kernel/maps.h"
#include "loader/realise/deadlines.h"
#include "loader/realise/realised.h"
#include "policy/compile/group_effect.h"
#include "policy/language/period.h"

/* The kernel ends a member this much later than dfwd, whose verdicts are exact. */
#define MEMBER_GRACE_S 1
#define CLOCK_JUMP_NS  500000000

/* ---- Time ------------------------------------------------------------------------------------ */

static int64_t clock_offset_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	return now.tv_sec * (int64_t)SECOND_NS + now.tv_nsec - (int64_t)monotonic_ns();
}

/* Converts seconds since 1970 to the kernel's clock. The result is never 0. */
static uint64_t kernel_time(int64_t seconds, int64_t offset_ns)
{
	if (seconds > UINT32_MAX)
		return DFW_NEVER;
	return (uint64_t)MAX(seconds * (int64_t)SECOND_NS - offset_ns, 1);
}

/* Lowers *next_ns, in which 0 stands for never. */
static void lower_deadline(uint64_t *next_ns, uint64_t at_ns)
{
	if (at_ns && at_ns != DFW_NEVER && (!*next_ns || at_ns < *next_ns))
		*next_ns = at_ns;
}

/* Returns the next deadline of these rules, and of the members that they depend on. */
static struct dfw_next_deadline next_of(const struct realised *realised,
					const struct rule_summary *rules)
{
	const int64_t first_end = realised->members.next_end;
	uint64_t at_ns = rules->next_ns;

	if (rules->has_groups && first_end)
		lower_deadline(&at_ns, kernel_time(first_end + MEMBER_GRACE_S, clock_offset_ns()));
	return (struct dfw_next_deadline){.at_ns = at_ns, .has_exceptions = rules->has_exceptions};
}

/* Has the kernel watch `next`, besides the deadline that it has. */
static int advance_next(const struct object *object, struct dfw_next_deadline next)
{
	struct dfw_next_deadline present;
	uint64_t at_ns = next.at_ns;
	int r = map_get(object->next_deadline, ONLY_KEY, &present);

	if (r < 0)
		return r;
	lower_deadline(&at_ns, present.at_ns);
	next.at_ns = at_ns;
	next.has_exceptions |= present.has_exceptions;
	if (memcmp(&next, &present, sizeof(next)) == 0)
		return 0;
	return map_put(object->next_deadline, ONLY_KEY, &next);
}

/* Has the kernel watch only the deadlines of the active policy. */
static void reset_next(struct realised *realised)
{
	const struct dfw_next_deadline next = next_of(realised, &realised->deadlines.active);
	const int map = realised->object->next_deadline;
	struct dfw_next_deadline present;
	int r = map_get(map, ONLY_KEY, &present);

	if (r == 0 && memcmp(&next, &present, sizeof(next)) != 0)
		r = map_put(map, ONLY_KEY, &next);
	if (r < 0)
		log_errno(r, "cannot give the kernel the next deadline");
}

/* ---- Members --------------------------------------------------------------------------------- */

static struct timed_group *find_timed_group(const struct deadlines *deadlines, const char *name)
{
	list_for_each (group, &deadlines->groups)
		if (streq(group->name, name))
			return group;
	return NULL;
}

/* The id is a keyed hash, so that it survives a restart, and no tenant can choose it. */
static struct timed_group *add_timed_group(struct realised *realised, const char *name)
{
	struct timed_group *group = list_push(NULL, &realised->deadlines.groups);
	uint8_t hash[crypto_shorthash_BYTES];

	crypto_shorthash(hash, (const uint8_t *)name, strlen(name),
			 (const uint8_t *)realised->object->secret_words.syn);
	*group = (struct timed_group){.name = group_members_group(&realised->members, name)->name};
	memcpy(&group->id, hash, sizeof(group->id));
	return group;
}

static bool has_timed_member(const struct packed_list *list)
{
	packed_for_each (member, list)
		if (member->until)
			return true;
	return false;
}

void deadlines_open(struct realised *realised)
{
	for (size_t i = 0; realised->members.next_end && i < realised->members.nr_groups; i++)
		if (has_timed_member(&realised->members.groups[i].list))
			add_timed_group(realised, realised->members.groups[i].name);
	realised->deadlines.is_stale = true;
}

void deadlines_close(struct deadlines *deadlines)
{
	free(deadlines->groups.items);
	free(deadlines->added_ids.items);
}

static struct dfw_override_key member_key(const struct timed_group *group,
					  const struct group_prefix *member)
{
	return (struct dfw_override_key){.prefix_bits = DFW_OVERRIDE_SPACE_BITS + member->bits,
					 .subject = group->id,
					 .v4 = addr_is_v4(&member->address),
					 .space = policy_members_space(group->name),
					 .address = member->address};
}

/* A permanent member needs no deadline. */
static int put_member(const struct object *object, const struct timed_group *group,
		      const struct group_prefix *member, int64_t offset_ns)
{
	const struct dfw_override_key key = member_key(group, member);
	const uint64_t end_ns = kernel_time((int64_t)member->until + MEMBER_GRACE_S, offset_ns);

	if (!member->until)
		return 0;
	return map_put(object->member_deadlines, &key, &end_ns);
}

static int put_group(const struct realised *realised, struct timed_group *group)
{
	const int64_t offset_ns = clock_offset_ns();

	packed_for_each (member, group_members_of(&realised->members, group->name)) {
		int r = put_member(realised->object, group, member, offset_ns);

		if (r < 0)
			return r;
	}
	group->is_written = true;
	return 0;
}

/* Makes the rules that use a group watch its first timed member. */
static int begin_timed_group(struct realised *realised, const char *name)
{
	int r;

	add_timed_group(realised, name);
	realised->deadlines.is_stale = true;
	if (realised_lags(realised))
		return 0;
	r = deadlines_add_rules(realised, realised->policy);
	if (r < 0) {
		realised->deadlines.groups.nr--;
		return r;
	}
	deadlines_commit_rules(realised);
	return 0;
}

int deadlines_add_members(struct realised *realised, const char *name,
			  const struct prefix_list *list)
{
	const int64_t offset_ns = clock_offset_ns();
	const struct timed_group *group;
	uint64_t first_ns = 0;
	int r = 0;

	list_for_each (member, list)
		if (member->until)
			lower_deadline(
				&first_ns,
				kernel_time((int64_t)member->until + MEMBER_GRACE_S, offset_ns));
	if (!first_ns)
		return 0;
	if (!find_timed_group(&realised->deadlines, name))
		r = begin_timed_group(realised, name);
	if (r < 0)
		return r;
	group = find_timed_group(&realised->deadlines, name);
	if (!group->is_written)
		return 0;
	for (size_t i = 0; i < list->nr && r == 0; i++)
		r = put_member(realised->object, group, &list->items[i], offset_ns);
	if (r == 0)
		r = advance_next(realised->object, (struct dfw_next_deadline){.at_ns = first_ns});
	if (r < 0)
		return fail_errno(r, "group %s: cannot give the kernel the expiry times", name);
	return 0;
}

void deadlines_follow_members(struct realised *realised, const char *name,
			      const struct prefix_list *list)
{
	const struct timed_group *group = find_timed_group(&realised->deadlines, name);
	struct packed_cursor members = {.list = group_members_of(&realised->members, name)};
	const int64_t offset_ns = clock_offset_ns();
	int r = 0;

	for (size_t i = 0; group && group->is_written && i < list->nr && r == 0; i++) {
		const struct group_prefix *member = packed_find(&members, &list->items[i]);
		const struct dfw_override_key key = member_key(group, &list->items[i]);

		if (member && member->until)
			r = put_member(realised->object, group, member, offset_ns);
		else if (member || !realised_lags(realised))
			r = map_remove(realised->object->member_deadlines, &key);
		else
			realised->deadlines.is_pruned = false;
	}
	if (r < 0)
		log_errno(r, "group %s: cannot change the expiry times in the kernel", name);
}

static bool is_timed_member(const struct realised *realised, const struct dfw_override_key *key)
{
	const struct group_prefix prefix = {.address = key->address,
					    .bits = key->prefix_bits - DFW_OVERRIDE_SPACE_BITS};

	list_for_each (group, &realised->deadlines.groups) {
		struct packed_cursor members = {};

		if (group->id != key->subject || !group->is_written)
			continue;
		members.list = group_members_of(&realised->members, group->name);
		if (packed_find(&members, &prefix) && members.item.until)
			return true;
	}
	return false;
}

/* Removes the deadlines of members that have left under an earlier dfwd, or outdated tables. */
static int prune_members(const struct realised *realised)
{
	const int map = realised->object->member_deadlines;
	struct dfw_override_key key, next;
	int r = bpf_map_get_next_key(map, NULL, &next);

	while (r == 0) {
		key = next;
		r = bpf_map_get_next_key(map, &key, &next);
		if (!is_timed_member(realised, &key) && map_remove(map, &key) < 0)
			return -EIO;
	}
	return r == -ENOENT ? 0 : r;
}

static void forget_empty_groups(struct realised *realised)
{
	struct deadlines *deadlines = &realised->deadlines;
	size_t kept = 0;

	list_for_each (group, &deadlines->groups)
		if (group_members_of(&realised->members, group->name)->nr)
			deadlines->groups.items[kept++] = *group;
	deadlines->groups.nr = kept;
}

/* ---- Rules ----------------------------------------------------------------------------------- */

/* The deadlines of a policy's rules. */
struct rule_plan {
	struct arena arena;
	const struct policy *policy;
	const struct rule **rules; /* the policy's, and the built-in ones */
	size_t nr;
	struct dfw_rule_deadlines **deadlines; /* for each of `rules`; NULL: it has none */
	struct rule_summary summary;
};

static struct dfw_rule_deadlines *deadlines_of(struct rule_plan *plan, size_t i)
{
	if (!plan->deadlines[i]) {
		plan->deadlines[i] = arena_new(&plan->arena, struct dfw_rule_deadlines, 1);
		plan->deadlines[i]->end_ns = plan->deadlines[i]->doubt_ns = DFW_NEVER;
	}
	return plan->deadlines[i];
}

static void plan_times(struct rule_plan *plan, size_t i, int64_t offset_ns)
{
	const struct rule *rule = plan->rules[i];
	const struct rule_period period = rule_next_period(plan->policy, rule);
	struct dfw_rule_deadlines *deadlines = deadlines_of(plan, i);

	deadlines->begin_ns = kernel_time(period.begin, offset_ns);
	if (!rule_denies(rule))
		deadlines->end_ns = kernel_time(period.end, offset_ns);
	/* The wall clock may be behind that of the host on which the rule began. */
	if (!rule_denies(rule) && rule->times->for_text)
		deadlines->end_ns = MIN(deadlines->end_ns, monotonic_ns() + rule->times->for_ns);
	if (rule->action == DFW_ACTION_PASS)
		deadlines->doubt_ns = kernel_time(period.next_begin, offset_ns);
	lower_deadline(&plan->summary.next_ns, rule->off ? deadlines->begin_ns : deadlines->end_ns);
}

static void watch_group(struct rule_plan *plan, size_t i, struct dfw_timed_group group)
{
	struct dfw_rule_deadlines *deadlines = deadlines_of(plan, i);

	if (deadlines->nr_groups < DFW_TIMED_GROUPS)
		deadlines->groups[deadlines->nr_groups] = group;
	deadlines->nr_groups++;
	plan->summary.has_groups = true;
	if (group.flags & DFW_GROUP_EXCEPTED)
		deadlines->has_exceptions = plan->summary.has_exceptions = true;
}

/* Makes rule i watch the group, if one of its ends could be denied more by leaving it. `uses` is as
 * for group_use_find(). Returns whether it does. */
static bool plan_end(struct rule_plan *plan, size_t i, struct group_use *uses,
		     struct dfw_timed_group group)
{
	const struct rule *rule = plan->rules[i];
	struct group_use use = {};
	bool loses, gains;

	group_use_find(group.flags & DFW_GROUP_DESTINATION ? &rule->to : &rule->from, uses, &use);
	loses = use.includes && !rule_denies(rule);
	gains = use.excludes && rule->action != DFW_ACTION_ALLOW;
	if (loses)
		watch_group(plan, i, group);
	group.flags |= DFW_GROUP_EXCEPTED;
	if (gains)
		watch_group(plan, i, group);
	return loses || gains;
}

/* Returns whether a rule watches the group. */
static bool plan_group(struct rule_plan *plan, const struct timed_group *timed)
{
	const struct group *group = policy_members_target(plan->policy, timed->name, NULL);
	const struct dfw_timed_group source = {timed->id, 0};
	const struct dfw_timed_group destination = {timed->id, DFW_GROUP_DESTINATION};
	_cleanup_free_ struct group_use *uses = NULL;
	bool is_watched = false;

	if (!group)
		return false;
	uses = must_have(calloc(plan->policy->groups.nr, sizeof(*uses)));
	uses[group->index] = (struct group_use){.includes = true, .known = true};
	for (size_t i = 0; i < plan->nr; i++) {
		is_watched |= plan_end(plan, i, uses, source);
		is_watched |= plan_end(plan, i, uses, destination);
	}
	return is_watched;
}

static void plan_list_tier(struct rule_plan *plan, const struct tier *tier)
{
	list_for_each (rule, &tier->rules)
		if (!(*rule)->disabled)
			plan->rules[plan->nr++] = *rule;
}

static int plan_rules(struct realised *realised, struct rule_plan *plan)
{
	const struct policy *policy = plan->policy;
	const size_t most = policy->first->rules.nr + policy->nr_rules;

	plan->rules = arena_new(&plan->arena, const struct rule *, most);
	plan->deadlines = arena_new(&plan->arena, struct dfw_rule_deadlines *, most);
	plan_list_tier(plan, policy->first);
	list_for_each (tier, &policy->tiers)
		plan_list_tier(plan, *tier);
	for (size_t i = 0; i < plan->nr; i++)
		if (plan->rules[i]->times)
			plan_times(plan, i, realised->deadlines.clock_offset_ns);
	list_for_each (group, &realised->deadlines.groups) {
		const bool is_watched = plan_group(plan, group);
		const int r = is_watched && !group->is_written ? put_group(realised, group) : 0;

		if (r < 0)
			return r;
	}
	return 0;
}

/* A rule that another implies has the same times, but is a denial whatever its groups. */
static int put_rule(struct realised *realised, const struct rule *rule,
		    struct dfw_rule_deadlines deadlines)
{
	int r = 0;

	for (; rule && r == 0; rule = rule->implies) {
		*list_push(NULL, &realised->deadlines.added_ids) = rule->id;
		r = map_put(realised->object->rule_deadlines, &rule->id, &deadlines);
		deadlines.nr_groups = deadlines.has_exceptions = 0;
	}
	return r;
}

int deadlines_add_rules(struct realised *realised, const struct policy *policy)
{
	struct deadlines *deadlines = &realised->deadlines;
	struct rule_plan plan = {.policy = policy};
	int r = 0;

	deadlines->is_stale = true;
	deadlines->added_ids.nr = 0;
	deadlines->clock_offset_ns = clock_offset_ns();
	if (policy && (policy->timed || deadlines->groups.nr))
		r = plan_rules(realised, &plan);
	for (size_t i = 0; i < plan.nr && r == 0; i++)
		if (plan.deadlines[i])
			r = put_rule(realised, plan.rules[i], *plan.deadlines[i]);
	arena_free(&plan.arena);
	deadlines->added = plan.summary;
	if (r == 0)
		r = advance_next(realised->object, next_of(realised, &plan.summary));
	if (r < 0)
		return fail_errno(r, "cannot give the kernel the times of the rules");
	return 0;
}

static int prune_rules(struct realised *realised)
{
	_cleanup_arena_ struct arena arena = {};
	const int map = realised->object->rule_deadlines;
	const struct map_keys present = map_list_keys(map, &arena);
	uint32_t *ids = realised->deadlines.added_ids.items;
	const size_t nr = realised->deadlines.added_ids.nr;
	int r = 0;

	if (nr)
		qsort(ids, nr, sizeof(*ids), compare_u32);
	for (size_t i = 0; i < present.nr && r == 0; i++)
		if (!nr || !bsearch(&present.items[i], ids, nr, sizeof(*ids), compare_u32))
			r = map_remove(map, &present.items[i]);
	return r;
}

void deadlines_commit_rules(struct realised *realised)
{
	struct deadlines *deadlines = &realised->deadlines;
	int r = prune_rules(realised);

	if (r == 0 && !deadlines->is_pruned)
		r = prune_members(realised);
	deadlines->is_pruned |= r == 0;
	deadlines->is_stale = r < 0;
	deadlines->active = deadlines->added;
	if (r < 0)
		log_errno(r, "cannot remove former deadlines from the kernel");
	reset_next(realised);
}

void deadlines_tick(struct realised *realised)
{
	struct deadlines *deadlines = &realised->deadlines;
	const bool has_jumped =
		llabs(clock_offset_ns() - deadlines->clock_offset_ns) > CLOCK_JUMP_NS;

	if (realised_lags(realised))
		return;
	forget_empty_groups(realised);
	if (!deadlines->is_stale && !has_jumped)
		reset_next(realised);
	else if (deadlines_add_rules(realised, realised->policy) == 0)
		deadlines_commit_rules(realised);
}
