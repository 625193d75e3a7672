// SPDX-License-Identifier: GPL-2.0
/* Compares what each denial holds before and after a change, and names what it would lose. */
#include "loader/denials/lost_denials.h"
#include "libdfw/model/errors.h"
#include "libdfw/model/policy/policy_members.h"
#include "loader/denials/still_denied.h"
#include "policy/compile/group_effect.h"

#define NAMED_MAX 8

/* The rows that a rule selects, in each of the places at which it can hold one. */
enum place_in_rule { REMOTE_SOURCE, REMOTE_TARGET, LOCAL_SOURCE, LOCAL_TARGET, PLACES };

struct holdings {
	uint64_t *rows[PLACES];
	uint64_t *scope;
};

struct comparison {
	struct arena arena;
	const struct realised *realised;
	struct samples old_samples, new_samples; /* the same rows, before and after */
	LIST_OF(size_t) forgotten;		 /* the rows whose vports go */
	struct selection before, after;
	struct holdings held, kept;
	/* A denial of all but some holds nobody in particular, and its exceptions may grow. */
	bool ignores_catch_alls;
	struct hash_table changed_keys; /* a tag's key -> the rows whose value changes */
	uint64_t *lost, *named;
	struct rule_list losers; /* the denials that lose a row */
	bool ends_exclusion;
	const char *lines;
	size_t nr_lines;
};

static void comparison_free(struct comparison *comparison)
{
	arena_free(&comparison->arena);
}
#define _cleanup_comparison_ _cleanup_(comparison_free)

static void comparison_init(struct comparison *comparison, const struct realised *realised)
{
	*comparison = (struct comparison){.realised = realised, .lines = ""};
	comparison->old_samples.arena = comparison->new_samples.arena = &comparison->arena;
}

static void holdings_init(struct holdings *holdings, const struct selection *selection)
{
	for (int place = 0; place < PLACES; place++)
		holdings->rows[place] = selection_new_bitmap(selection);
	holdings->scope = selection_new_bitmap(selection);
}

/* Ends the collection of samples. `change` is a change of members, or NULL. */
static void begin_comparing(struct comparison *comparison, const struct policy *policy,
			    const struct proposed_change *change)
{
	const struct realised *realised = comparison->realised;
	uint64_t *unknown;

	comparison->before = (struct selection){&comparison->old_samples, realised->policy,
						.members = &realised->members};
	selection_init(&comparison->before);
	unknown = selection_new_bitmap(&comparison->before);
	list_for_each (row, &comparison->forgotten)
		bitmap_set(unknown, *row);
	if (!comparison->new_samples.vports.nr)
		comparison->new_samples = comparison->old_samples;
	comparison->after = (struct selection){&comparison->new_samples, policy, &realised->members,
					       change, .unknown = unknown};
	selection_init(&comparison->after);
	holdings_init(&comparison->held, &comparison->before);
	holdings_init(&comparison->kept, &comparison->before);
	comparison->lost = selection_new_bitmap(&comparison->before);
	comparison->named = selection_new_bitmap(&comparison->before);
}

/* ---- The refusal ----------------------------------------------------------------------------- */

static void note_loss(struct comparison *comparison, const char *what, const struct rule *rule)
{
	if (++comparison->nr_lines <= NAMED_MAX)
		comparison->lines =
			arena_printf(&comparison->arena, "%s\n  %s: rule %s/%s", comparison->lines,
				     what, rule->tier->name, rule->name);
}

/* Names each row of `lost` once, with the first rule that loses it. */
static void note_lost_rows(struct comparison *comparison, const struct rule *rule)
{
	const size_t nr = samples_stranger(&comparison->old_samples);
	uint64_t *lost = comparison->lost;

	if (next_set_bit(lost, 0, nr) >= nr)
		return;
	if (rule_denies(rule))
		*list_push(&comparison->arena, &comparison->losers) = rule;
	else
		comparison->ends_exclusion = true;
	for (size_t word = 0; word < comparison->before.words; word++) {
		lost[word] &= ~comparison->named[word];
		comparison->named[word] |= lost[word];
	}
	for (size_t row = next_set_bit(lost, 0, nr); row < nr;
	     row = next_set_bit(lost, row + 1, nr))
		note_loss(comparison, samples_row_text(&comparison->old_samples, row), rule);
}

static int refuse_losses(struct comparison *comparison, const char *advice)
{
	const char *lines = comparison->lines;

	if (!comparison->nr_lines)
		return 0;
	if (comparison->nr_lines > NAMED_MAX)
		lines = arena_printf(&comparison->arena, "%s\n  and %zu more", lines,
				     comparison->nr_lines - NAMED_MAX);
	return with_code(
		CODED(LOST_DENIAL, .detail = "a denial would lose members as a side "
					     "effect; nothing was changed"),
		fail(-EINVAL,
		     "as a side effect, these would no longer be held back:%s\nnothing was "
		     "changed; %s, give --force=lost-denial",
		     lines, advice));
}

/* ---- One rule -------------------------------------------------------------------------------- */

static bool is_in_force(const struct policy *policy, const struct rule *rule)
{
	return !rule->disabled && rule_end(rule) > policy->now;
}

static bool is_live_denial(const struct policy *policy, const struct rule *rule)
{
	return rule_denies(rule) && is_in_force(policy, rule);
}

static void find_holdings(struct selection *selection, const struct rule *rule,
			  struct holdings *holdings)
{
	const uint64_t inbound = rule->direction == RULE_OUT ? 0 : UINT64_MAX;
	const uint64_t outbound = rule->direction == RULE_IN ? 0 : UINT64_MAX;
	uint64_t **rows = holdings->rows;

	selection_of_list(selection, &rule->from, rows[REMOTE_SOURCE]);
	selection_of_list(selection, &rule->to, rows[REMOTE_TARGET]);
	selection_of_scope(selection, rule, holdings->scope);
	for (size_t word = 0; word < selection->words; word++) {
		/* An address may be that of any vport. */
		const uint64_t scope =
			(holdings->scope[word] & selection->local[word]) | ~selection->known[word];

		rows[LOCAL_SOURCE][word] = rows[REMOTE_SOURCE][word] & scope & outbound;
		rows[LOCAL_TARGET][word] = rows[REMOTE_TARGET][word] & scope & inbound;
		rows[REMOTE_SOURCE][word] &= inbound;
		rows[REMOTE_TARGET][word] &= outbound;
	}
}

/* Whether `now` still has each value that `was` has for the key. */
static bool keeps_values(const struct policy_vport *was, const struct policy_vport *now,
			 const char *key)
{
	for (size_t i = 0; i < was->nr_tags; i++) {
		bool is_kept = !streq(was->tags[i].key, key);

		for (size_t k = 0; k < now->nr_tags && !is_kept; k++)
			is_kept = streq(now->tags[k].key, key) &&
				  streq(now->tags[k].value, was->tags[i].value);
		if (!is_kept)
			return false;
	}
	return true;
}

static const uint64_t *rows_with_changed(struct comparison *comparison, const char *key)
{
	uint64_t *rows = hash_table_find_name(&comparison->changed_keys, key);

	if (rows)
		return rows;
	rows = selection_new_bitmap(&comparison->before);
	for (size_t row = 0; row < comparison->old_samples.vports.nr; row++)
		if (!keeps_values(&comparison->old_samples.vports.items[row],
				  &comparison->new_samples.vports.items[row], key))
			bitmap_set(rows, row);
	return hash_table_add_name(&comparison->arena, &comparison->changed_keys, key, rows);
}

/* Another value of a tag that the rule compares frees a vport from some of its peers. */
static void drop_compared(struct comparison *comparison, const struct rule *rule, uint64_t *kept)
{
	for (size_t n = 0; n < rule_nr_compared(rule); n++) {
		const uint64_t *changed = rows_with_changed(comparison, rule_compared_key(rule, n));

		for (size_t word = 0; word < comparison->before.words; word++)
			kept[word] &= ~changed[word];
	}
}

static void compare_denial(struct comparison *comparison, const struct rule *rule,
			   const struct rule *successor)
{
	const size_t stranger = samples_stranger(&comparison->old_samples);
	const size_t words = comparison->before.words;

	find_holdings(&comparison->before, rule, &comparison->held);
	find_holdings(&comparison->after, successor, &comparison->kept);
	memset(comparison->lost, 0, words * sizeof(*comparison->lost));
	for (int place = 0; place < PLACES; place++) {
		const bool is_local = place == LOCAL_SOURCE || place == LOCAL_TARGET;
		const uint64_t *held = comparison->held.rows[place];
		uint64_t *kept = comparison->kept.rows[place];
		const bool is_catch_all =
			comparison->ignores_catch_alls && bitmap_test(held, stranger);

		drop_compared(comparison, rule, kept);
		for (size_t word = 0; word < words; word++) {
			uint64_t lost = held[word] & ~kept[word];

			/* A host goes on filtering its own vports when others forget them. */
			if (is_local)
				lost &= ~comparison->after.unknown[word];
			/* What remains is a vport that has left the rule's scope. */
			if (is_catch_all && is_local)
				lost &= comparison->held.scope[word] &
					~comparison->kept.scope[word];
			else if (is_catch_all)
				lost = 0;
			comparison->lost[word] |= lost;
		}
	}
	note_lost_rows(comparison, rule);
}

/* An allowance holds back whom it excludes. */
static void compare_exclusions(struct comparison *comparison, const struct rule *rule,
			       const struct operand_list *end)
{
	uint64_t *admitted = comparison->kept.scope;

	if (!operands_exclude(end))
		return;
	selection_of_excluded(&comparison->before, end, comparison->lost);
	selection_of_list(&comparison->after, end, admitted);
	for (size_t word = 0; word < comparison->before.words; word++)
		comparison->lost[word] &= admitted[word];
	note_lost_rows(comparison, rule);
}

/* ---- Vports, machines and hosts -------------------------------------------------------------- */

/* `now` is NULL if the vport is forgotten. Its addresses may then still be in use. */
static void add_retagged(struct comparison *comparison, const struct policy_vport *was,
			 const struct policy_vport *now)
{
	struct policy_vport after = now ? *now : (struct policy_vport){};

	if (!samples_add_vport(&comparison->old_samples, was))
		return;
	if (!now)
		*list_push(&comparison->arena, &comparison->forgotten) =
			comparison->new_samples.vports.nr;
	/* A denial of an address is not about the vport, which may take another. */
	after.name = was->name;
	after.addresses = was->addresses;
	after.nr_addresses = was->nr_addresses;
	after.prefixes = was->prefixes;
	after.nr_prefixes = was->nr_prefixes;
	samples_add_vport(&comparison->new_samples, &after);
}

/* Deleting a vport is a way to turn its filtering off. */
static void add_changed_vports(struct comparison *comparison, const struct proposed_change *change)
{
	for (size_t i = 0; i < change->nr_vports; i++) {
		struct policy_vport was, now;

		if (!change->vports[i].old || !change->vports[i].spec)
			continue;
		was = vport_of_spec(change->vports[i].old);
		now = vport_of_spec(change->vports[i].spec);
		add_retagged(comparison, &was, &now);
	}
	for (size_t i = 0; i < change->nr_retagged; i++)
		add_retagged(comparison, change->retagged[i].before, change->retagged[i].after);
}

static void add_changed_machines(struct comparison *comparison, const struct machine_set *after)
{
	if (!after)
		return;
	dict_for_each (was, &after->replaced) {
		const struct remote_vport *now = machine_set_find(after, was->uuid);

		add_retagged(comparison, &was->vport, now ? &now->vport : NULL);
	}
}

/* A rule by tag or name knows a VM of another host only by its vport, and the VM may run on. */
static void add_parted_vports(struct comparison *comparison, const struct proposed_change *change)
{
	const struct remote_vports *remote = &comparison->realised->remote;
	const struct vports *own = comparison->realised->vports;
	const bool separates = change->leaves_cluster && own->nr && remote->nr;

	for (size_t i = 0; separates && i < own->nr; i++) {
		const struct policy_vport vport = vport_of_spec(own->list[i]->spec);

		add_retagged(comparison, &vport, NULL);
	}
	for (size_t i = 0; (separates || change->forgets_host) && i < remote->nr; i++)
		if (separates || streq(change->revoked_host, remote->list[i]->host))
			add_retagged(comparison, &remote->list[i]->vport, NULL);
}

static int check_vports(const struct realised *realised, const struct proposed_change *change)
{
	_cleanup_comparison_ struct comparison comparison;
	const struct policy *policy = realised->policy;

	comparison_init(&comparison, realised);
	add_changed_vports(&comparison, change);
	add_changed_machines(&comparison, change->machines);
	add_parted_vports(&comparison, change);
	if (!comparison.old_samples.vports.nr)
		return 0;
	begin_comparing(&comparison, policy, NULL);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (is_live_denial(policy, rule)) {
			compare_denial(&comparison, rule, rule);
		} else if (is_in_force(policy, rule)) {
			compare_exclusions(&comparison, rule, &rule->from);
			compare_exclusions(&comparison, rule, &rule->to);
		}
	}
	if (comparison.losers.nr && !comparison.ends_exclusion && !comparison.forgotten.nr &&
	    still_denied(realised, &comparison.old_samples, &comparison.new_samples,
			 &comparison.losers))
		return 0;
	if (change->leaves_cluster || change->forgets_host)
		return refuse_losses(&comparison,
				     "once these VMs are stopped or their addresses are blocked");
	return refuse_losses(&comparison, "if that is meant");
}

/* ---- Members --------------------------------------------------------------------------------- */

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

/* Returns for each group whether a rule other than a denial uses it. Whoever changes any other
 * group can only mean the denials. */
static const bool *find_allowing_groups(struct arena *arena, const struct policy *policy)
{
	bool *marked = arena_new(arena, bool, policy->groups.nr);

	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule_denies(rule))
			continue;
		mark_groups(&rule->from, marked);
		mark_groups(&rule->to, marked);
		mark_groups(&rule->applied_to, marked);
		mark_groups(&rule->tier->applied_to, marked);
	}
	return marked;
}

static int check_members(const struct realised *realised, const struct proposed_change *change)
{
	_cleanup_comparison_ struct comparison comparison;
	const struct policy *policy = realised->policy;
	const struct group *group = policy_members_target(policy, change->group, NULL);
	const bool adds = change->action == MEMBERS_ADD;
	LIST_OF(const struct rule *) denials = {};
	struct arena *arena = &comparison.arena;
	struct group_use *uses;

	comparison_init(&comparison, realised);
	/* A feed or a file is the author of its list, and a block is its own denial. */
	if (!group || policy_members_feed(change->group) ||
	    policy_members_are_blocks(change->group) || change->action == MEMBERS_REPLACE)
		return 0;
	uses = arena_new(arena, struct group_use, policy->groups.nr);
	uses[group->index] = (struct group_use){.includes = true, .known = true};
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];
		struct group_use use;

		if (!is_live_denial(policy, rule))
			continue;
		use = group_use_by_rule(rule, uses);
		if (adds ? use.excludes : use.includes)
			*list_push(arena, &denials) = rule;
	}
	if (!denials.nr || (!adds && !find_allowing_groups(arena, policy)[group->index]))
		return 0;
	list_for_each (member, change->members)
		samples_add_prefix(&comparison.old_samples, &member->address, member->bits);
	if (adds) {
		samples_add_estate(&comparison.old_samples, realised, NULL);
		samples_add_named(&comparison.old_samples, policy, &realised->members,
				  change->members);
	}
	samples_drop_repeated(&comparison.old_samples);
	comparison.ignores_catch_alls = true;
	begin_comparing(&comparison, policy, change);
	list_for_each (denial, &denials)
		compare_denial(&comparison, *denial, *denial);
	return refuse_losses(&comparison, "if that is meant");
}

int lost_denials_check(const struct realised *realised, const struct proposed_change *change)
{
	if (!realised->policy)
		return 0;
	if (change->group)
		return check_members(realised, change);
	return check_vports(realised, change);
}

/* ---- A new policy ---------------------------------------------------------------------------- */

/* Marks the groups that allowances use, too, and that the new policy defines otherwise. */
static struct group_use *find_redefined(struct arena *arena, const struct policy *before,
					const struct rule_pairs *pairs)
{
	struct group_use *uses = arena_new(arena, struct group_use, before->groups.nr);
	const bool *allows;

	if (!pairs->redefined.nr)
		return uses;
	allows = find_allowing_groups(arena, before);
	list_for_each (name, &pairs->redefined) {
		const struct group *group = policy_group(before, *name);

		if (allows[group->index])
			uses[group->index] = (struct group_use){.includes = true, .known = true};
	}
	return uses;
}

/* Returns for each tier whether it has allowances, too, and gets another `applied-to`. */
static const bool *find_rescoped(struct arena *arena, const struct policy *before,
				 const struct policy *after)
{
	bool *rescoped = arena_new(arena, bool, before->tiers.nr);

	for (size_t i = 0; i < before->tiers.nr; i++) {
		const struct tier *tier = before->tiers.items[i];

		if (!rule_pairs_rescope(tier, after))
			continue;
		rescoped[i] = tier->has_part;
		list_for_each (rule, &tier->rules)
			rescoped[i] |= !rule_denies(*rule);
	}
	return rescoped;
}

static void compare_kept_denials(struct comparison *comparison, const struct policy *after,
				 const struct rule_pairs *pairs)
{
	const struct realised *realised = comparison->realised;
	const struct policy *before = realised->policy;
	struct group_use *redefined = find_redefined(&comparison->arena, before, pairs);
	const bool *rescoped = find_rescoped(&comparison->arena, before, after);
	LIST_OF(const struct rule *) denials = {};

	for (size_t i = 0; i < before->tiers.nr; i++)
		list_for_each (rule, &before->tiers.items[i]->rules) {
			struct group_use use;

			if (!is_live_denial(before, *rule) || !pairs->successors[(*rule)->order])
				continue;
			use = group_use_by_rule(*rule, redefined);
			if (use.includes || use.excludes || rescoped[i])
				*list_push(&comparison->arena, &denials) = *rule;
		}
	if (!denials.nr)
		return;
	samples_add_estate(&comparison->old_samples, realised, NULL);
	samples_add_named(&comparison->old_samples, before, &realised->members, NULL);
	samples_add_named(&comparison->old_samples, after, &(struct group_members){}, NULL);
	samples_drop_repeated(&comparison->old_samples);
	comparison->ignores_catch_alls = true;
	begin_comparing(comparison, after, NULL);
	list_for_each (denial, &denials)
		compare_denial(comparison, *denial, pairs->successors[(*denial)->order]);
}

/* Notes each denial that holds the run-time members of a group which the new policy lacks. No text
 * shows these members, so its author has not named them. */
static void note_removed_groups(struct comparison *comparison, const struct policy *after)
{
	const struct group_members *members = &comparison->realised->members;
	const struct policy *before = comparison->realised->policy;
	struct group_use *uses = arena_new(&comparison->arena, struct group_use, before->groups.nr);
	struct string_list names = {};

	for (size_t i = 0; i < members->nr_groups; i++) {
		const struct group *group =
			policy_members_target(before, members->groups[i].name, NULL);

		if (!group || !members->groups[i].list.nr || policy_group(after, group->name))
			continue;
		uses[group->index] = (struct group_use){.includes = true, .known = true};
		*list_push(&comparison->arena, &names) = group->name;
	}
	for (size_t i = 0; names.nr && i < before->nr_rules; i++)
		if (is_live_denial(before, before->rules[i]) &&
		    group_use_by_rule(before->rules[i], uses).includes)
			note_loss(comparison,
				  arena_printf(&comparison->arena,
					       "what was added to a removed group, such as %s",
					       names.items[0]),
				  before->rules[i]);
}

/* Notes the denials of each tenant whose tier goes, unless the change deletes its part as well. */
static void note_removed_tiers(struct comparison *comparison, const struct policy *after,
			       const struct string_list *parts)
{
	const struct policy *before = comparison->realised->policy;

	list_for_each (at, &before->tiers) {
		const struct tier *tier = *at;

		if (!tier->has_part || hash_table_find_name(&after->tiers_by_name, tier->name) ||
		    string_list_has(parts, tier->name))
			continue;
		list_for_each (rule, &tier->rules)
			if (is_live_denial(before, *rule))
				note_loss(comparison, "what a removed tier's tenant denies", *rule);
	}
}

/* Adds the services that the items name, at any depth. */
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

static bool narrows_allowed_service(struct arena *arena, const struct policy *before,
				    const struct policy *after)
{
	struct hash_table allowed = {};

	for (size_t i = 0; before->services.nr && i < before->nr_rules; i++)
		if (!rule_denies(before->rules[i]))
			collect_services(arena, &before->rules[i]->services, &allowed);
	list_for_each (service, &after->services) {
		const struct service *was = hash_table_find_name(&allowed, (*service)->name);

		if (was && !rule_pairs_covers_traffic(&(*service)->traffic, &was->traffic))
			return true;
	}
	return false;
}

/* Returns the name of a service that both rules name, and that has lost packets; or NULL. */
static const char *find_lost_service(const struct rule *rule, const struct rule *successor)
{
	list_for_each (was, &rule->services)
		list_for_each (now, &successor->services)
			if (was->service && now->service && streq(was->name, now->name) &&
			    !rule_pairs_covers_traffic(&now->service->traffic,
						       &was->service->traffic))
				return was->name;
	return NULL;
}

/* Whoever takes a port from a service that allowances use may mean only these. */
static void note_narrowed_services(struct comparison *comparison, const struct policy *after)
{
	const struct policy *before = comparison->realised->policy;
	struct arena *arena = &comparison->arena;

	if (!narrows_allowed_service(arena, before, after))
		return;
	for (size_t i = 0; i < before->nr_rules; i++) {
		const struct rule *rule = before->rules[i];
		const struct rule *successor = policy_rule_by_id(after, rule->id);
		const char *service;

		if (!is_live_denial(before, rule) || !successor || !rule_denies(successor) ||
		    rule_pairs_covers_traffic(successor->traffic, rule->traffic))
			continue;
		service = find_lost_service(rule, successor);
		if (service)
			note_loss(comparison, arena_printf(arena, "a part of service %s", service),
				  rule);
	}
}

int lost_denials_check_policy(const struct realised *realised, const struct policy *policy,
			      const struct rule_pairs *pairs, const struct string_list *parts)
{
	_cleanup_comparison_ struct comparison comparison;

	comparison_init(&comparison, realised);
	note_removed_groups(&comparison, policy);
	note_removed_tiers(&comparison, policy, parts);
	note_narrowed_services(&comparison, policy);
	compare_kept_denials(&comparison, policy, pairs);
	return refuse_losses(&comparison, "if that is meant");
}
