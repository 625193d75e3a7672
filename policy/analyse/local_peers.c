// SPDX-License-Identifier: GPL-2.0
/* Finds the rules between vports that meet only through a host's NAT, where no tag or name
 * identifies the peer. */
#include "policy/compile/comparison.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/followed.h"
#include "policy/analyse/local_peers.h"

#define LOCAL_PREFIX "local/"

struct ends_search {
	struct vport_bitmaps vports;
	uint64_t *from, *to, *excluded;
};

static bool is_in_local_network(const struct policy_vport *vport)
{
	return vport->nr_networks == 1 && vport->nr_spaces == 1 &&
	       strncmp(vport->networks[0].name, LOCAL_PREFIX, strlen(LOCAL_PREFIX)) == 0;
}

static bool shares_space(const struct policy_vport *local, const struct policy_vport *other)
{
	for (size_t i = 0; i < other->nr_spaces; i++)
		if (other->spaces[i] == local->spaces[0])
			return true;
	return false;
}

/* Returns whether the operands name anything in particular. */
static bool select_end(struct ends_search *search, const struct operand_list *operands,
		       uint64_t *selected)
{
	const size_t bytes = search->vports.words * sizeof(uint64_t);
	bool is_named = false;

	memset(selected, 0, bytes);
	memset(search->excluded, 0, bytes);
	list_for_each (operand, operands) {
		if (operand->negated) {
			vport_bitmaps_add(&search->vports, operand, search->excluded);
		} else if (operand->kind != OPERAND_ANY) {
			vport_bitmaps_add(&search->vports, operand, selected);
			is_named = true;
		}
	}
	for (size_t word = 0; word < search->vports.words; word++)
		selected[word] &= ~search->excluded[word];
	return is_named;
}

static bool find_parted_peer(const struct vport_bitmaps *vports, const struct policy_vport *local,
			     const uint64_t *other, struct local_peer *pair)
{
	for (size_t i = 0; (i = next_set_bit(other, i, vports->nr)) < vports->nr; i++) {
		if (shares_space(local, &vports->items[i]) ||
		    !comparison_matches(pair->rule, local, &vports->items[i]))
			continue;
		pair->local = local->name;
		pair->other = vports->items[i].name;
		return true;
	}
	return false;
}

/* Of the local vports with equal values for `same` and `different`, it suffices to try the first of
 * each end: if neither finds a pair, then both ends lie within one network. */
static bool find_parted_pair(const struct vport_bitmaps *vports, const uint64_t *one,
			     const uint64_t *other, struct local_peer *pair)
{
	_cleanup_arena_ struct arena arena = {};
	struct hash_table tried = {};
	const size_t nr = vports->nr;

	for (size_t i = 0; (i = next_set_bit(one, i, nr)) < nr; i++) {
		const struct policy_vport *local = &vports->items[i];
		struct compared_values values;
		const char *text;

		if (!is_in_local_network(local))
			continue;
		values = comparison_values(pair->rule, local);
		text = comparison_text(&arena, &values, rule_nr_compared(pair->rule));
		if (hash_table_add_name(&arena, &tried, text, (void *)local) == local &&
		    find_parted_peer(vports, local, other, pair))
			return true;
		if (!rule_compares(pair->rule))
			break;
	}
	return false;
}

struct local_peers local_peers(struct arena *arena, const struct policy *policy,
			       const struct policy_vport *vports, size_t nr)
{
	struct ends_search search = {};
	struct local_peers found = {};
	bool has_local = false;

	for (size_t i = 0; i < nr; i++)
		has_local |= is_in_local_network(&vports[i]);
	if (!has_local)
		return found;
	vport_bitmaps_init(&search.vports, arena, policy, vports, nr);
	search.from = arena_new(arena, uint64_t, search.vports.words);
	search.to = arena_new(arena, uint64_t, search.vports.words);
	search.excluded = arena_new(arena, uint64_t, search.vports.words);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];
		struct local_peer pair = {.rule = rule};

		if (rule->disabled || file_is_followed(rule->place.file))
			continue;
		if (!select_end(&search, &rule->from, search.from) && rule->direction == RULE_OUT)
			select_end(&search, &rule->applied_to, search.from);
		if (!select_end(&search, &rule->to, search.to) && rule->direction == RULE_IN)
			select_end(&search, &rule->applied_to, search.to);
		if (find_parted_pair(&search.vports, search.from, search.to, &pair) ||
		    find_parted_pair(&search.vports, search.to, search.from, &pair))
			*list_push(arena, &found.list) = pair;
	}
	return found;
}
