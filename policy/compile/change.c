// SPDX-License-Identifier: GPL-2.0
/* Updates compiled tables incrementally when addresses join or leave groups.
 *
 * A set is a collection of addresses that rules refer to, and addresses in the same sets form a
 * class. So an address that joins or leaves sets gets another class. If that class is new, each
 * rule set gets a bitmap of the rules that match it. docs/dev/design.md explains why no packet sees
 * half of a change.
 *
 * The result -ENOTSUP tells the caller that a full compile is needed. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "policy/compile/compile_job.h"
#include "policy/compile/peer_sets.h"
#include "policy/compile/ruleset.h"
#include "common/base/util.h"

/* ---- Classes and sets ------------------------------------------------------------------------ */

int table_change_add_classes(struct compiled *compiled, struct compiled_changes *changes)
{
	const struct address_space *space = &compiled->compiler->addresses;
	uint64_t bits[DFW_MAX_CHUNKS * DFW_CHUNK_WORDS];
	int r = 0;

	for (uint32_t i = compiled->nr_address_classes; i < space->classes.nr && r == 0; i++) {
		const struct set_list sets = address_space_sets(space, i);

		partitions_add_class(compiled->compiler, i, &sets, &changes->parts);
		for (size_t j = 0; j < compiled->nr_rulesets && r == 0; j++) {
			changes->rows.ruleset = j;
			r = ruleset_add_class(&compiled->rulesets[j], i, &sets, bits,
					      &changes->rows);
		}
	}
	compiled->nr_address_classes = (uint32_t)space->classes.nr;
	return r;
}

static bool asked_at_both_ends(const struct compiler *compiler, const struct set_changes *sets)
{
	bool remote = false, local = false;

	for (size_t i = 0; i < sets->nr_join; i++) {
		remote |= compiler->address_sets.items[sets->join[i]].remote;
		local |= compiler->address_sets.items[sets->join[i]].local;
	}
	for (size_t i = 0; i < sets->nr_leave; i++) {
		remote |= compiler->address_sets.items[sets->leave[i]].remote;
		local |= compiler->address_sets.items[sets->leave[i]].local;
	}
	return remote && local;
}

static bool is_v4_prefix(const struct dfw_addr *address, uint32_t bits)
{
	return bits >= DFW_V4_PREFIX_BITS && bits < DFW_ADDR_BITS && addr_is_v4(address);
}

/* Lets one prefix join and leave sets. */
static int change_address_sets(struct compiler *compiler, const struct membership *of,
			       const struct set_changes *sets, struct compiled_changes *changes)
{
	const struct policy_prefix *prefix = &of->prefix;
	int r = address_space_change(&compiler->addresses, of->layer, &prefix->address,
				     prefix->bits, sets, &changes->addresses);

	if (r == 0 && !of->layer && is_v4_prefix(&prefix->address, prefix->bits))
		r = v4_tree_change(&compiler->v4, &compiler->addresses, &prefix->address,
				   prefix->bits, &changes->v4, &compiler->scratch);
	show_v4_tree(compiler);
	return r;
}

/* Like change_address_sets(), for sets that rules use. A packet looks up its two addresses one
 * after the other, so if several table entries change, it could see one old and one new entry. That
 * matters only if rules test both addresses against these sets; the result is then -ENOTSUP. */
static int change_used_sets(struct compiler *compiler, const struct membership *of,
			    const struct set_changes *sets, struct compiled_changes *changes)
{
	const size_t before = changes->addresses.nr + changes->v4.nr;
	const int r = change_address_sets(compiler, of, sets, changes);

	if (r != 0)
		return r;
	if (changes->addresses.nr + changes->v4.nr - before > 1 &&
	    asked_at_both_ends(compiler, sets))
		return -ENOTSUP;
	return pair_prefix(compiler, of->layer, &of->prefix.address, of->prefix.bits,
			   &changes->pairs);
}

size_t compiled_tombstones(const struct compiled *compiled)
{
	if (compiled->remote)
		return compiled->remote->nr_tombstones;
	return compiled->compiler->addresses.tombstones.nr;
}

struct layer_visit {
	uint64_t layer;
	address_space_visit *each;
	void *data;
};

static int visit_in_layer(void *data, const struct dfw_addr *address, uint32_t bits, uint32_t class)
{
	const struct layer_visit *visit = data;
	struct dfw_addr key = *address;

	if (visit->layer)
		dfw_space_address(visit->layer, address, &key);
	return visit->each(visit->data, &key, bits, class);
}

int compiled_each_address(const struct compiled *compiled,
			  int (*each)(void *data, const struct dfw_addr *address,
				      uint32_t prefix_bits, uint32_t class),
			  void *data)
{
	const struct address_space *space;
	int r = 0;

	if (compiled->remote)
		return compiled->remote->each_address(compiled, each, data);
	space = &compiled->compiler->addresses;
	for (size_t i = 0; i < space->layers.nr && r >= 0; i++)
		r = address_space_each(
			space, space->layers.items[i]->id, visit_in_layer,
			&(struct layer_visit){space->layers.items[i]->id, each, data});
	return r;
}

/* ---- Vports: their rules --------------------------------------------------------------------- */

/* So many vports share one pass over the rules. Their lists of rules are in memory together. */
#define FIT_BATCH 256

struct vport_fit {
	struct compiler *compiler;
	struct compiled_vport *fits; /* one for each of compiler->vports */
};

/* Finds the existing rule sets that have the vport's `entries`. Errors are those of
 * compiled_fit_vports(). */
static int fit_vport(struct compiler *compiler, size_t index, struct set_list *entries,
		     struct compiled_vport *fit)
{
	const struct vport_query query = {&compiler->vports[index], compiler->known};
	char text[QUOTA_TEXT_LEN];

	if (profile_of_vport(compiler->policy, query.vport, &fit->profile) < 0 ||
	    (vport_needs_spaces(query.vport) && !compiler->out->spaces))
		return -ENOTSUP;
	memset(compiler->known, 0, compiler->policy->groups.nr);
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct rule_list *list = find_list(compiler, &entries[direction],
							 (enum dfw_direction)direction, &query);

		if (!list)
			return -ENOENT;
		fit->ruleset[direction] = list->index;
	}
	memset(fit->tier_blocks, 0, sizeof(fit->tier_blocks));
	list_for_each (tier, &compiler->policy->tiers)
		if (tier_is_tenant(*tier) &&
		    bitmap_test(vport_bitmap_of_tier(&compiler->vport_index, *tier), index))
			note_tenant_tier(fit, *tier);
	/* Each rule set is within the limits by itself, but the host names of both directions count
	 * together. */
	if (vport_excess(compiler, fit, NULL, text))
		return -ENOTSUP;
	return 0;
}

static int fit_batch(void *data)
{
	const struct vport_fit *job = data;
	struct compiler *compiler = job->compiler;
	const size_t nr = compiler->nr_vports;
	struct compiled_vport *all = arena_new(&compiler->scratch, struct compiled_vport, nr);
	struct set_list *entries;
	int r = 0;

	if (vport_bitmaps_init(&compiler->vport_index, &compiler->scratch, compiler->policy,
			       compiler->vports, nr))
		return -ENOTSUP;
	for (size_t i = 0; i < nr; i++)
		all[i].vport = i;
	entries = compile_list_entries(compiler, all, nr, NULL);
	compiler->known = arena_alloc(&compiler->scratch, compiler->policy->groups.nr);
	for (size_t i = 0; i < nr && r == 0; i++)
		r = fit_vport(compiler, i, &entries[i * DFW_DIRECTIONS], &job->fits[i]);
	return r;
}

/* Lends the vports to the compiler, in place of those that it has compiled for. */
static int fit_in_compiler(struct compiler *compiler, const struct policy_vport *vports, size_t nr,
			   struct compiled_vport *fits)
{
	const size_t nr_compiled = compiler->nr_vports;
	int r;

	compiler->vports = vports;
	compiler->nr_vports = nr;
	r = arena_try(fit_batch, &(struct vport_fit){compiler, fits});
	compiler->vports = NULL;
	compiler->nr_vports = nr_compiled;
	compiler->vport_index = (struct vport_bitmaps){};
	compiler->known = NULL;
	arena_free(&compiler->scratch);
	return r;
}

int compiled_fit_vports(const struct compiled *compiled, const struct policy_vport *vports,
			size_t nr, struct compiled_vport *fits)
{
	int r = 0;

	if (nr && compiled->remote)
		return compiled->remote->fit_vports(compiled, vports, nr, fits);
	for (size_t i = 0; i < nr && r == 0; i += FIT_BATCH)
		r = fit_in_compiler(compiled->compiler, &vports[i], MIN(nr - i, FIT_BATCH),
				    &fits[i]);
	return r;
}

/* ---- Vports: their addresses ----------------------------------------------------------------- */

/* Lists the memberships of one vport's addresses in these sets, in one address space. */
static void list_in_layer(struct compiler *compiler, const struct policy_vport *vport,
			  const struct set_list *sets, uint64_t layer, int times,
			  struct memberships *list)
{
	struct arena *scratch = &compiler->scratch;

	list_for_each (id, sets) {
		for (size_t i = 0; i < vport->nr_addresses; i++)
			if (vport_keeps(vport, i))
				*list_push(scratch, list) = (struct membership){
					layer,
					{vport->addresses[i], DFW_ADDR_BITS, {}},
					*id,
					times};
		if (operand_is_held(compiler->address_sets.items[*id].operand))
			continue;
		for (size_t i = 0; i < vport->nr_prefixes; i++)
			*list_push(scratch, list) =
				(struct membership){layer, vport->prefixes[i], *id, times};
	}
}

/* Compare add_vports() in set_members.c. Returns 0 or -ENOTSUP. */
static int list_memberships(struct compiler *compiler, const struct policy_vport *vport, int times,
			    struct memberships *list)
{
	struct arena *scratch = &compiler->scratch;
	const struct vport_query query = {vport, arena_alloc(scratch, compiler->policy->groups.nr)};
	struct set_list sets = {};
	uint64_t layer;
	const int r = peer_sets_of_vport(compiler, &query, &sets);

	if (r < 0)
		return r;
	if (vport_is_held(vport) && !compiler->holds_peers)
		return -ENOTSUP;
	for (uint32_t id = 0; id < compiler->address_sets.nr; id++) {
		const struct address_set *set = &compiler->address_sets.items[id];

		if (set->with_vports && set->ambiguous == vport->ambiguous &&
		    vport_meant(&query, set->operand))
			*list_push(scratch, &sets) = id;
	}
	for (size_t i = 0; i < vport_nr_spaces(vport); i++)
		if (layer_of_space(compiler->out, vport_space(vport, i), &layer))
			list_in_layer(compiler, vport, &sets, layer, times, list);
	return 0;
}

/* Sorts a prefix directly before the prefixes that it contains. */
static int by_prefix(const struct membership *a, const struct membership *b)
{
	const int by_address =
		memcmp(&a->prefix.address, &b->prefix.address, sizeof(a->prefix.address));

	if (a->layer != b->layer)
		return COMPARE(a->layer, b->layer);
	if (by_address != 0)
		return by_address;
	return a->prefix.bits - b->prefix.bits;
}

static int by_prefix_and_set(const void *a, const void *b)
{
	const struct membership *left = a, *right = b;

	const int order = by_prefix(left, right);

	if (order != 0)
		return order;
	return COMPARE(left->set, right->set);
}

/* Returns the sets that the prefix at *next joins and leaves, after its old and new memberships
 * have cancelled out. Advances *next to the following prefix. */
static struct set_changes sum_up_prefix(struct arena *arena, const struct memberships *list,
					size_t *next)
{
	const struct membership *prefix = &list->items[*next];
	struct set_list join = {}, leave = {};

	while (*next < list->nr && by_prefix(prefix, &list->items[*next]) == 0) {
		const struct membership *first = &list->items[*next];
		int times = 0;

		while (*next < list->nr && by_prefix_and_set(first, &list->items[*next]) == 0)
			times += list->items[(*next)++].times;
		for (; times > 0; times--)
			*list_push(arena, &join) = first->set;
		for (; times < 0; times++)
			*list_push(arena, &leave) = first->set;
	}
	return (struct set_changes){join.items, join.nr, leave.items, leave.nr};
}

/* Moves each address from its old sets to its new ones in one step, even if it changes its vport.
 * Returns -ENOTSUP if an enclosing prefix changes too, since that would take two steps. */
int table_change_memberships(struct compiled *compiled, struct memberships *list, bool is_neutral,
			     struct compiled_changes *changes)
{
	struct compiler *compiler = compiled->compiler;
	const struct membership *last = NULL;
	int r = 0;

	if (list->nr)
		qsort(list->items, list->nr, sizeof(*list->items), by_prefix_and_set);
	for (size_t next = 0; next < list->nr && r == 0;) {
		const struct membership *first = &list->items[next];
		const struct policy_prefix *prefix = &first->prefix;
		const struct set_changes sets = sum_up_prefix(&compiler->scratch, list, &next);

		if (is_neutral) {
			r = change_address_sets(compiler, first, &sets, changes);
			continue;
		}
		if (sets.nr_join + sets.nr_leave == 0 || dfw_address_is_name(&prefix->address))
			continue;
		if (last && last->layer == first->layer &&
		    prefix_has(&last->prefix.address, last->prefix.bits, &prefix->address))
			return -ENOTSUP;
		if (prefix->bits < DFW_ADDR_BITS)
			last = first;
		r = change_used_sets(compiler, first, &sets, changes);
	}
	return r;
}

int table_change_vports(struct compiled *compiled, const struct vports_change *vports,
			struct compiled_changes *changes)
{
	struct compiler *compiler = compiled->compiler;
	struct memberships list = {};
	int r = 0;

	/* A tenant's tier (its section of the policy) is closed if it exceeds a limit. Removing or
	 * retagging one of its vports may bring it within the limit, so compile again. */
	if (closed_tier_has_vport(compiled, vports->before, vports->nr_before))
		return -ENOTSUP;
	for (size_t i = 0; i < vports->nr_before && r == 0; i++)
		r = list_memberships(compiler, &vports->before[i], -1, &list);
	for (size_t i = 0; i < vports->nr_after && r == 0; i++)
		r = list_memberships(compiler, &vports->after[i], 1, &list);
	if (r < 0)
		return r;
	return table_change_memberships(compiled, &list, false, changes);
}
