// SPDX-License-Identifier: GPL-2.0
/* Checks the rules with host names: whether they have a resolver, and what they do for `guard-dns`,
 * the filter that lets a vport query only the names that its rules allow. */
#include <netinet/in.h>

#include "common/base/util.h"
#include "policy/analyse/linter.h"
#include "policy/analyse/lookup.h"
#include "policy/analyse/queries.h"

/* ---- Resolvers ------------------------------------------------------------------------------- */

static void mark_rules_with_names(struct linter *linter, const struct compiled_ruleset *ruleset,
				  const char *vport)
{
	for (uint32_t i = 0; i < ruleset->header.nr_rules; i++) {
		const struct dfw_rule_info *info = &ruleset->rules[i];
		struct rule_record *record;

		if (!(info->flags & DFW_RULE_NAMES))
			continue;
		record = linter_record(linter, info->id);
		record->lacks_resolver = vport;
	}
}

void linter_check_resolvers(struct linter *linter)
{
	const struct compiled *compiled = linter->compiled;
	bool *marked = arena_new(&linter->arena, bool, compiled->nr_rulesets + 1);

	for (size_t i = 0; i < linter->policy->nr_rules; i++)
		if (!linter->policy->rules[i]->disabled)
			linter->has_names |= linter->policy->rules[i]->names;
	for (size_t i = 0; i < compiled->nr_vports; i++) {
		const struct compiled_vport *vport = &compiled->vports[i];
		const struct compiled_ruleset *out = &compiled->rulesets[vport->ruleset[DFW_OUT]];

		if (out->rules[0].next_resolver != DFW_NO_RESOLVER)
			continue;
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
			const size_t index = vport->ruleset[direction];

			if (!marked[index])
				mark_rules_with_names(linter, &compiled->rulesets[index],
						      linter->vports[vport->vport].name);
			marked[index] = true;
		}
	}
}

/* ---- guard-dns ------------------------------------------------------------------------------- */

/* A callback of policy_queries_times(): records that the rule allows a DNS query. */
static void note_granted(void *data, uint32_t id)
{
	const struct linter *linter = data;
	struct rule_record *record = linter_record(linter, id);

	record->asks = true;
}

/* Finds the rules that let these vports use encrypted DNS at arbitrary addresses. `root` is ::/0 or
 * 0.0.0.0/0. */
static void find_evasions(struct linter *linter, const struct requester *requester,
			  const struct region *root)
{
	static const struct word ports[] = {{"TLS", 853}, {"HTTPS", 443}};
	const struct joint_class *classes = linter->regions.address_classes.items;
	const struct compiled_ruleset *ruleset =
		&linter->compiled->rulesets[requester->key.rulesets[0][DFW_OUT]];

	for (const struct word *port = ports; port < ports + ARRAY_SIZE(ports); port++) {
		const struct policy_packet packet = {.local_is_own = true,
						     .protocol = IPPROTO_TCP,
						     .source_port = 49152,
						     .destination_port = (uint16_t)port->value,
						     .fields = dfw_fields_word(0)};
		const struct dfw_rule_info *info = &ruleset->rules[lookup_classes(
			linter->compiled, ruleset, &packet, classes[root->class].classes[0],
			classes[requester->key.local].classes[0])];
		struct rule_record *record = linter_record(linter, info->id);

		if (info->action == DFW_ACTION_ALLOW)
			(record ?: &linter->records[linter->policy->nr_rules])->evades = port;
	}
}

static void note_mute(struct linter *linter, const struct policy_vport *vport)
{
	for (size_t i = 0; i < linter->policy->profiles.nr; i++)
		if (strcmp(linter->policy->profiles.items[i]->name,
			   string_or(vport->profile, "default")) == 0)
			linter->mute[i] = string_or(linter->mute[i], vport->name);
}

void linter_check_queries(struct linter *linter)
{
	const struct regions *regions = &linter->regions;
	size_t *work = &linter->dns_work;
	struct requesters all = {
		.regions = &linter->regions, .work = work, .granted = note_granted, .data = linter};
	bool *asks = arena_new(&linter->regions.arena, bool, linter->nr_vports + 1);
	const struct region *v4 = regions->addresses.items;
	uint64_t rows[TIMELINE_MAX_WORDS];

	policy_queries_find_requesters(&all);
	while (v4->around != REGION_NONE || !v4->bits)
		v4++;
	for (size_t i = 0; i < all.list.nr && *work; i++) {
		const struct requester *requester = &all.list.items[i];
		bool any = false;

		for (size_t name = 0; name < all.nr_names; name++)
			any |= policy_queries_times(&all, requester, 0, name, rows);
		for (size_t k = 0; k < requester->vports.nr; k++)
			asks[requester->vports.items[k]] |= any;
		find_evasions(linter, requester, regions->addresses.items);
		find_evasions(linter, requester, v4);
	}
	for (size_t i = 0; i < all.list.nr && *work; i++)
		for (size_t k = 0; k < all.list.items[i].vports.nr; k++)
			if (!asks[all.list.items[i].vports.items[k]])
				note_mute(linter,
					  &linter->vports[all.list.items[i].vports.items[k]]);
	/* If the analysis is incomplete, assume that each rule with host names allows a query. */
	for (size_t i = 0;
	     i < linter->policy->nr_rules && (!*work || (regions->cut && all.list.nr)); i++)
		if (linter->records[i].rule->names)
			linter->records[i].asks = true;
}
