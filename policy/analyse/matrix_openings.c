// SPDX-License-Identifier: GPL-2.0
/* Finds the open services between two lists of rules, by the search for counterexamples to `assert
 * drop`. */
#include "policy/analyse/matrix_openings.h"

/* Equal names have equal pointers. */
static const char *name_of_deciding(struct opening_search *finder, enum dfw_direction direction)
{
	const struct path_rule *deciding = finder->prover->search.deciding[direction];
	char *name;

	if (!deciding)
		return NULL;
	name = hash_table_find_name(finder->rule_names, deciding->info->name);
	if (name)
		return name;
	name = arena_strdup(finder->prover->out, deciding->info->name);
	return hash_table_add_name(&finder->prover->arena, finder->rule_names, name, name);
}

/* Whether the rule matches only some of the packets to its ports. */
static bool is_conditional(const struct path_rule *one)
{
	if (!one || !one->rule)
		return false;
	for (int i = 0; i < DFW_FIELDS; i++)
		if (one->rule->fields[i].nr)
			return true;
	return one->by_name || one->rule->times || !one->rule->traffic->any_source;
}

/* Removes a conditional rule that has decided, since a later one may allow the other packets.
 * Returns false if there is none. */
static bool remove_conditional(struct counterexample *search)
{
	const struct path_rule *removed = search->deciding[DFW_IN];
	struct path_rules *rules = &search->rules[0];
	size_t nr_kept = 0;

	if (!is_conditional(removed))
		removed = search->deciding[DFW_OUT];
	if (!is_conditional(removed))
		return false;
	list_for_each (one, rules)
		if (one->rule != removed->rule || one->direction != removed->direction)
			rules->items[nr_kept++] = *one;
	rules->nr = nr_kept;
	return true;
}

static void load_rules(struct counterexample *search, const struct rules_pair *pair)
{
	search->rules[0].nr = 0;
	list_for_each (one, &pair->out->list)
		*list_push(&search->arena, &search->rules[0]) = *one;
	list_for_each (one, &pair->in->list)
		*list_push(&search->arena, &search->rules[0]) = *one;
}

/* Adds the openings for a range of values that no rule tells apart. */
static void search_range(struct opening_search *finder, const struct rules_pair *pair,
			 struct range values, struct opening_list *found)
{
	struct counterexample *search = &finder->prover->search;

	if (pair->families == BOTH_FAMILIES)
		search->is_v4 = values.low < DFW_L4_ICMP6;
	else
		search->is_v4 = pair->families == FAMILY_V4;
	load_rules(search, pair);
	while (counterexample_find_in(search, values)) {
		search->work -= 8 * (int64_t)sizeof(struct opening);
		*list_push(&finder->prover->arena, found) =
			(struct opening){values.low, values.high, name_of_deciding(finder, DFW_OUT),
					 name_of_deciding(finder, DFW_IN)};
		if (!remove_conditional(search))
			break;
	}
}

static int compare_borders(const void *a, const void *b)
{
	return COMPARE(*(const uint32_t *)a, *(const uint32_t *)b);
}

static struct opening_list *search_openings(struct opening_search *finder,
					    const struct rules_pair *pair)
{
	struct opening_list *found = arena_new(&finder->prover->arena, struct opening_list, 1);
	struct counterexample *search = &finder->prover->search;
	struct u32_list borders = {};

	*list_push(&search->arena, &borders) = value_protocols[0].low;
	for (size_t i = 0; i < VALUE_PROTOCOLS; i++)
		*list_push(&search->arena, &borders) = value_protocols[i].high + 1;
	load_rules(search, pair);
	list_for_each (one, &search->rules[0]) {
		if (!one->rule || one->rule->traffic->any)
			continue;
		list_for_each (range, &one->rule->traffic->values) {
			*list_push(&search->arena, &borders) = range->low;
			*list_push(&search->arena, &borders) = range->high + 1;
		}
	}
	search->work -= 32 * (int64_t)borders.nr;
	list_sort(&borders, compare_borders);
	for (size_t i = 1; i < borders.nr && search->work >= 0; i++)
		if (borders.items[i - 1] != borders.items[i])
			search_range(finder, pair,
				     (struct range){borders.items[i - 1], borders.items[i] - 1},
				     found);
	return found;
}

const struct opening_list *openings_between(struct opening_search *finder,
					    const struct rules_pair *pair)
{
	struct opening_list *openings = hash_table_find(&finder->by_rules, pair, sizeof(*pair));
	struct arena *arena = &finder->prover->space.arena;

	if (openings)
		return openings;
	return hash_table_add(arena, &finder->by_rules, arena_copy(arena, pair, sizeof(*pair)),
			      sizeof(*pair), search_openings(finder, pair));
}
