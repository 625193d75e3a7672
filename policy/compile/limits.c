// SPDX-License-Identifier: GPL-2.0
/*
 * Checks a compile against the limits of a vport and of the host, and finds the tenant's tier that
 * exceeds one. Such a tier is closed: a rule that drops everything at its vports replaces its
 * rules, and the compiler starts over.
 *
 * Invariant: a tier is closed only if it exceeds a limit by itself, or together with the other
 * rules of one of its vports. The rules of other vports close it only if the host has too many
 * classes, the tier has more than quota_assured_classes(), and no open tier has more than it.
 */
#include <errno.h>

#include "policy/compile/partitions.h"
#include "policy/language/parser.h"
#include "policy/language/wildcards.h"
#include "common/base/util.h"

/* Reports that a vport, or the whole policy if `vport` is NULL, exceeds a limit. Tenants may read
 * the text, so it must name no object. */
static void limit_error(struct policy_errors *errors, const char *vport, const char *text)
{
	const size_t index = errors->nr;

	errors_add(errors, &(struct place){.file = string_or(vport, "policy")}, "%s", text);
	if (errors->nr > index)
		errors->list[index].limit = vport ? POLICY_LIMIT_OF_VPORT : POLICY_LIMIT_OF_ALL;
}

/* ---- Closed tiers ---------------------------------------------------------------------------- */

bool closed_tiers_have(const struct closed_tiers *closed, const char *name)
{
	list_for_each (tier, closed)
		if (streq(tier->name, name))
			return true;
	return false;
}

void close_tier(struct closed_tiers *closed, const struct tier *tier, const char *reason)
{
	struct closed_tier *entry = list_push(NULL, closed);

	*entry = (struct closed_tier){};
	snprintf(entry->name, sizeof(entry->name), "%s", tier->name);
	snprintf(entry->reason, sizeof(entry->reason), "%s", reason);
}

static bool is_host_vport(const struct policy_vport *vport)
{
	return tags_get(vport->tags, vport->nr_tags, POLICY_HOST);
}

size_t closable_vports(const struct compiler *compiler, const struct tier *tier)
{
	size_t nr = 0;

	if (!tier_is_tenant(tier) || closed_tiers_have(compiler->closed, tier->name))
		return 0;
	for (size_t i = 0; i < compiler->nr_vports; i++) {
		const struct policy_vport *vport = &compiler->vports[i];

		if (!vport->here || !tier_selects_vport(tier, vport))
			continue;
		if (is_host_vport(vport))
			return 0;
		nr++;
	}
	return nr;
}

bool closed_tier_has_vport(const struct compiled *compiled, const struct policy_vport *vports,
			   size_t nr)
{
	const struct policy *policy = compiled->compiler->policy;

	if (!compiled->closed.nr)
		return false;
	list_for_each (tier, &policy->tiers)
		for (size_t i = 0; i < nr && closed_tiers_have(&compiled->closed, (*tier)->name);
		     i++)
			if (tier_selects_vport(*tier, &vports[i]))
				return true;
	return false;
}

static int refuse_tier(struct policy_errors *errors, const char *tier, const char *reason)
{
	const size_t index = errors->nr;

	errors_add(errors, &(struct place){.file = tier}, "this tier does not fit: %s", reason);
	if (errors->nr > index)
		errors->list[index].limit = POLICY_LIMIT_OF_TIER;
	return -EINVAL;
}

int compiled_refuse_closing(const struct compiled *compiled, const struct compiled *before,
			    struct policy_errors *errors)
{
	int r = 0;

	list_for_each (tier, &compiled->closed) {
		const bool was_closed = before && closed_tiers_have(&before->closed, tier->name);

		if (!was_closed && !tier->is_crowded_out)
			r = refuse_tier(errors, tier->name, tier->reason);
	}
	return r;
}

/* ---- The limits of a vport ------------------------------------------------------------------- */

static const struct rule *rule_of_entry(const struct compiler *compiler, uint32_t entry)
{
	return compiler->rules[entry >> ENTRY_SHIFT];
}

/* Returns the datapath's worst-case cost of matching a DNS name against the patterns of these
 * rules. The result is cached, since most vports have the same rules with host names. */
static struct wildcard_cost cached_names_cost(struct compiler *compiler, const struct rule **rules,
					      size_t nr)
{
	const size_t bytes = nr * sizeof(const struct rule *);
	struct wildcard_cost *cost = hash_table_find(&compiler->names_costs, rules, bytes);
	struct arena *arena = &compiler->arena;

	if (!cost) {
		cost = arena_new(arena, struct wildcard_cost, 1);
		*cost = wildcards_cost(&compiler->ruleset_scratch, rules, nr);
		hash_table_add(arena, &compiler->names_costs, arena_copy(arena, rules, bytes),
			       bytes, cost);
	}
	return *cost;
}

/* Returns a description in `text` if the vport's host name patterns exceed a limit, or else NULL.
 * The rules of the tier `without` do not count. */
static const char *names_excess(struct compiler *compiler, const struct compiled_vport *vport,
				const struct tier *without, char text[QUOTA_TEXT_LEN])
{
	LIST_OF(const struct rule *) rules = {};
	struct wildcard_cost cost = {};

	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct rule_list *list = compiler->lists.items[vport->ruleset[direction]];

		for (size_t i = 0; i < list->nr; i++) {
			const struct rule *rule = rule_of_entry(compiler, list->entries[i]);

			if (rule->names && rule->tier != without)
				*list_push(&compiler->ruleset_scratch, &rules) = rule;
		}
	}
	if (rules.nr)
		cost = cached_names_cost(compiler, rules.items, rules.nr);
	arena_free(&compiler->ruleset_scratch);
	if (cost.matches > DFW_NAME_MATCHES)
		return quota_excess_text(QUOTA_NAME_MATCHES, DFW_NAME_MATCHES, text);
	if (cost.steps > WILDCARD_MAX_STEPS)
		return quota_excess_text(QUOTA_NAME_STEPS, WILDCARD_MAX_STEPS, text);
	return NULL;
}

/* Returns a description in `text` if a vport's rules of one direction exceed a limit, or else NULL.
 * The rules of the tier `without` do not count. */
static const char *list_excess(const struct compiler *compiler, const struct rule_list *list,
			       const struct tier *without, char text[QUOTA_TEXT_LEN])
{
	const struct tier *last_passing = NULL;
	size_t nr_rules = 0, nr_passing = 0;

	if (list->nr <= DFW_MAX_RULES && compiler->policy->tiers.nr <= DFW_MAX_TIERS)
		return NULL;
	for (size_t i = 0; i < list->nr; i++) {
		const struct rule *rule = rule_of_entry(compiler, list->entries[i]);

		if (rule->tier == without)
			continue;
		nr_rules++;
		if (rule->action == DFW_ACTION_PASS && rule->tier != last_passing) {
			last_passing = rule->tier;
			nr_passing++;
		}
	}
	if (nr_rules > DFW_MAX_RULES)
		snprintf(text, QUOTA_TEXT_LEN,
			 "%zu rules apply to this vport %s, a vport has at most %d a direction",
			 nr_rules, list->direction == DFW_IN ? "in" : "out", DFW_MAX_RULES);
	else if (nr_passing > DFW_MAX_TIERS)
		snprintf(text, QUOTA_TEXT_LEN,
			 "more than %d tiers with a `pass` rule apply to this vport",
			 DFW_MAX_TIERS);
	else
		return NULL;
	return text;
}

const char *vport_excess(struct compiler *compiler, const struct compiled_vport *vport,
			 const struct tier *without, char text[QUOTA_TEXT_LEN])
{
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
		if (list_excess(compiler, compiler->lists.items[vport->ruleset[direction]], without,
				text))
			return text;
	if (compiler->policy->names_overlap)
		return names_excess(compiler, vport, without, text);
	return NULL;
}

/* Returns the tier to close for a vport that exceeds a limit, or NULL. Among the tiers without
 * which the vport would fit, that is the one with the fewest vports. If no single tier suffices, it
 * is the one with the most rules. */
static const struct tier *choose_tier(struct compiler *compiler, const struct compiled_vport *vport)
{
	const struct tier *narrowest = NULL, *largest = NULL;
	char text[QUOTA_TEXT_LEN];
	size_t fewest = SIZE_MAX;

	list_for_each (tier, &compiler->policy->tiers) {
		size_t nr_vports;

		if (!tier_selects_vport(*tier, &compiler->vports[vport->vport]))
			continue;
		nr_vports = closable_vports(compiler, *tier);
		if (nr_vports == 0)
			continue;
		if (!largest || (*tier)->rules.nr >= largest->rules.nr)
			largest = *tier;
		if (nr_vports <= fewest && !vport_excess(compiler, vport, *tier, text)) {
			narrowest = *tier;
			fewest = nr_vports;
		}
	}
	if (narrowest)
		return narrowest;
	return largest;
}

int compile_check_vport_limits(struct compiler *compiler)
{
	for (size_t i = 0; i < compiler->out->nr_vports; i++) {
		const struct compiled_vport *vport = &compiler->out->vports[i];
		char text[QUOTA_TEXT_LEN];
		const struct tier *tier;

		if (!vport_excess(compiler, vport, NULL, text))
			continue;
		tier = choose_tier(compiler, vport);
		if (!tier) {
			limit_error(compiler->errors, compiler->vports[vport->vport].name, text);
			return -EINVAL;
		}
		close_tier(compiler->closed, tier,
			   arena_printf(&compiler->scratch, "%s: %s",
					compiler->vports[vport->vport].name, text));
		return -EAGAIN;
	}
	return 0;
}

/* ---- Combinations of VLAN and DSCP ----------------------------------------------------------- */

/* Whether the rules of a tenant's tier distinguish too many combinations of VLAN and DSCP. If
 * `tenant` is NULL, the rules that belong to no tenant are checked. */
static bool has_too_many_fields(struct compiler *compiler, const struct tier *tenant)
{
	const struct value_sets *all = &compiler->values[VALUES_FIELDS];
	struct arena *arena = &compiler->ruleset_scratch;
	bool *taken = arena_new(arena, bool, all->nr);
	struct value_classes classes;
	struct value_sets sets = {};

	for (size_t i = 0; i < compiler->nr_rules; i++) {
		const struct rule_match *match = compiler->matches[i];
		const struct tier *tier = compiler->rules[i]->tier;
		const uint32_t set = match ? match->values[VALUES_FIELDS] : ANY_SET;

		if (set == ANY_SET || taken[set])
			continue;
		if (tier == tenant || (!tenant && !tier_is_tenant(tier))) {
			taken[set] = true;
			*list_push(arena, &sets) = all->items[set];
		}
	}
	value_classes_build(arena, &sets, NULL, &classes);
	arena_free(arena);
	return classes.nr > DFW_MAX_FIELD_CLASSES;
}

/* Checks the limit on combinations of VLAN and DSCP. One tier's VLANs multiply with another's DSCP
 * values, so the limit applies to each tenant and to the operator separately. The total needs no
 * limit, since the datapath can distinguish all combinations. */
int compile_check_field_limit(struct compiler *compiler)
{
	char text[QUOTA_TEXT_LEN];
	bool fails;
	int r = 0;

	if (compiler->classes.values[VALUES_FIELDS].nr <= DFW_MAX_FIELD_CLASSES)
		return 0;
	snprintf(text, sizeof(text), "the rules tell more than %d %s apart", DFW_MAX_FIELD_CLASSES,
		 quota_limits[QUOTA_FIELD_CLASSES].unit);
	fails = has_too_many_fields(compiler, NULL);
	list_for_each (tier, &compiler->policy->tiers) {
		if (!tier_is_tenant(*tier) || !has_too_many_fields(compiler, *tier))
			continue;
		if (closable_vports(compiler, *tier) == 0)
			fails = true;
		close_tier(compiler->closed, *tier, text);
		r = -EAGAIN;
	}
	if (!fails)
		return r;
	limit_error(compiler->errors, NULL, text);
	return -EINVAL;
}

/* ---- The classes of all tenants -------------------------------------------------------------- */

int compile_check_class_limit(struct compiler *compiler)
{
	struct compiled *out = compiler->out;
	struct class_limit *limit = compiler->class_limit;
	uint64_t bytes;

	if (!limit)
		return 0;
	bytes = partitions_class_bytes(compiler, 0) + out->nr_class_parts * sizeof(uint32_t);
	out->class_bytes = bytes;
	if (limit->prepares_for_blocks && compiled_is_crowded(out))
		return -E2BIG;
	if (bytes <= MAX_CLASS_BYTES)
		return 0;
	limit->nr_classes =
		compiler->addresses.classes.nr + out->nr_l4_classes + out->nr_source_classes;
	limit->nr_assured = quota_assured_classes(compiler->policy, out->nr_vports);
	limit->nr_allowed = limit->nr_classes * MAX_CLASS_BYTES / bytes;
	return -E2BIG;
}

/* Returns the index of the closable tier with the most classes, or of the last one in a tie. */
static size_t tier_with_most_classes(const struct compiler *plan)
{
	const uint64_t *of_tier = plan->class_limit->of_tier;
	size_t most = 0;

	for (size_t i = 1; i < plan->policy->tiers.nr; i++)
		if (of_tier[i] >= of_tier[most])
			most = i;
	return most;
}

bool close_for_classes(const struct compiler *plan)
{
	const struct class_limit *limit = plan->class_limit;
	const uint64_t excess = limit->nr_classes - limit->nr_allowed;
	char reason[sizeof(plan->closed->items->reason)], text[QUOTA_TEXT_LEN];
	uint64_t nr_closable = 0, nr_freed = 0;

	for (size_t i = 0; i < plan->policy->tiers.nr; i++)
		if (limit->of_tier[i] > limit->nr_assured)
			nr_closable += limit->of_tier[i];
	if (nr_closable <= limit->nr_classes / 4)
		return false;
	snprintf(reason, sizeof(reason), "it is among the largest of tiers that together have %s",
		 quota_excess_text(QUOTA_CLASSES, limit->nr_allowed, text));
	/* Remove only a quarter of the excess at a time. The vports of a closed tier also need
	 * fewer rule sets, so that may be enough for the next run to fit. */
	do {
		const size_t index = tier_with_most_classes(plan);

		close_tier(plan->closed, plan->policy->tiers.items[index], reason);
		plan->closed->items[plan->closed->nr - 1].is_crowded_out = true;
		nr_freed += limit->of_tier[index];
		limit->of_tier[index] = 0;
	} while (nr_freed < MIN(excess / 4, nr_closable));
	return true;
}

bool compiled_is_crowded(const struct compiled *compiled)
{
	return compiled->class_bytes > MAX_CLASS_BYTES / 4 * 3;
}

int compiled_refuse_crowding(const struct compiled *compiled, const struct compiled *before,
			     const struct policy *policy, struct edited_tier edited,
			     struct policy_errors *errors)
{
	const char *reason = "the host has no room for more of its classes (limit classes)";
	const bool reopens_tier = compiled->closed.nr < before->closed.nr;
	const bool grows = compiled->class_bytes > before->class_bytes && !reopens_tier;
	const bool is_large =
		edited.nr_classes > quota_assured_classes(policy, compiled->nr_vports);

	list_for_each (tier, &compiled->closed)
		if (tier->is_crowded_out && !closed_tiers_have(&before->closed, tier->name))
			return refuse_tier(errors, edited.name, reason);
	if (grows && is_large && compiled_is_crowded(compiled))
		return refuse_tier(errors, edited.name, reason);
	return 0;
}
