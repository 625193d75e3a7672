// SPDX-License-Identifier: GPL-2.0
/* Finds the host names that the DNS filter (`guard-dns`) lets each vport query, and at which times.
 * A requester is a group of vports with the same rules and source addresses that those rules treat
 * alike (one address class). `rows` is a bitmap of time periods. */
#include <string.h>

#include "policy/analyse/boxes.h"
#include "policy/analyse/queries.h"

#define RULE_WORDS (DFW_MAX_RULES / 64 + 1)
/* the cost of one requester in the work budget, which also covers its memory */
#define REQUESTER_STEPS 2048

static void add_requester(struct requesters *all, struct hash_table *known,
			  const struct requester *like, uint32_t vport)
{
	struct arena *arena = &all->regions->arena;
	struct requester *requester;
	uint32_t id;

	if (hash_table_number(arena, known, &like->key, sizeof(like->key), &id))
		*list_push(arena, &all->list) = *like;
	requester = &all->list.items[id];
	if (!requester->vports.nr || requester->vports.items[requester->vports.nr - 1] != vport)
		*list_push(arena, &requester->vports) = vport;
	queries_spend(all->work, REQUESTER_STEPS);
}

/* Adds a vport, given by its index in compiled.vports, to one requester for each class of its
 * addresses. */
static void add_requesters(struct requesters *all, struct hash_table *known, size_t index)
{
	struct regions *regions = all->regions;
	const uint32_t number = (uint32_t)regions->compiled[0]->vports[index].vport;
	const struct policy_vport *vport = &regions->vports[number];
	struct requester requester = {};
	bool any_address = true;
	struct own_regions own;

	for (size_t i = 0; i < 2 && regions->compiled[i]; i++) {
		const struct compiled_vport *of = &regions->compiled[i]->vports[index];

		memcpy(requester.key.rulesets[i], of->ruleset, sizeof(of->ruleset));
		if (of->profile.flags & DFW_PROFILE_GUARD_DNS)
			requester.key.guarded |= 1U << i;
		any_address &= owns_every_address(vport, of, DFW_OUT);
	}
	if (!requester.key.guarded || !vport_in_space(vport, regions->space))
		return;
	if (any_address) {
		for (; requester.key.local < regions->first_named; requester.key.local++)
			if (regions->address_classes.items[requester.key.local].size)
				add_requester(all, known, &requester, number);
		return;
	}
	regions_own(regions, vport, &regions->arena, &own);
	for (size_t i = 0; i < own.nr; i++) {
		requester.key.local = own.items[i].class;
		if (own.items[i].size)
			add_requester(all, known, &requester, number);
	}
}

void policy_queries_find_requesters(struct requesters *all)
{
	const struct regions *regions = all->regions;
	struct hash_table known = {};

	for (all->names = regions->addresses.items + regions->addresses.nr; all->names[-1].fqdn;
	     all->names--)
		all->nr_names++;
	for (size_t i = 0; i < regions->compiled[0]->nr_vports && *all->work; i++)
		add_requesters(all, &known, i);
}

/* If the rule allows host names, adds the periods in which it is active to `rows`. Returns whether
 * any of them is new. */
static bool add_times(const struct requesters *all, size_t side, const struct dfw_rule_info *rule,
		      uint64_t *rows)
{
	const struct timeline *timeline = &all->regions->timeline;
	uint64_t times[TIMELINE_MAX_WORDS], more = 0;

	queries_spend(all->work, timeline_words(timeline));
	if (!rule->allows_queries)
		return false;
	timeline_rows(timeline, side, rule->id, false, times);
	for (size_t word = 0; word < timeline_words(timeline); word++) {
		more |= times[word] & ~rows[word];
		rows[word] |= times[word];
	}
	if (more && all->granted)
		all->granted(all->data, rule->id);
	return more;
}

static bool add_ruleset_times(const struct requesters *all, size_t side,
			      const struct compiled_ruleset *ruleset, uint32_t local,
			      const uint32_t names[REGION_NAMES], uint64_t *rows)
{
	const size_t words = ruleset->header.nr_rules / 64 + 1;
	uint64_t own[RULE_WORDS], named[RULE_WORDS];
	bool any = false;

	memset(own, 0, words * sizeof(*own));
	memset(named, 0, words * sizeof(*named));
	ruleset_add_row(ruleset, DFW_DIM_LOCAL_OWN, local, own);
	for (size_t i = 0; i < REGION_NAMES && names[i]; i++)
		ruleset_add_row(ruleset, DFW_DIM_REMOTE, names[i], named);
	queries_spend(all->work, 32 + 4 * words);
	for (size_t word = 0; word < words; word++)
		for (uint64_t bits = own[word] & named[word]; bits; bits &= bits - 1)
			any |= add_times(all, side,
					 &ruleset->rules[word * 64 + (size_t)__builtin_ctzll(bits)],
					 rows);
	return any;
}

bool policy_queries_times(const struct requesters *all, const struct requester *requester,
			  size_t side, size_t name, uint64_t *rows)
{
	const struct regions *regions = all->regions;
	const struct joint_class *classes = regions->address_classes.items;
	bool any = false;

	if (!(requester->key.guarded >> side & 1)) {
		timeline_rows(&regions->timeline, side, 0, false, rows);
		return true;
	}
	memset(rows, 0, timeline_words(&regions->timeline) * sizeof(*rows));
	for (int i = 0; i < DFW_DIRECTIONS && name < all->nr_names; i++)
		any |= add_ruleset_times(
			all, side,
			&regions->compiled[side]
				 ->rulesets[requester->key.rulesets[side][i ? DFW_IN : DFW_OUT]],
			classes[requester->key.local].classes[side],
			classes[all->names[name].class].names[side], rows);
	return any;
}
