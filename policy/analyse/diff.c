// SPDX-License-Identifier: GPL-2.0
/* Finds exactly the packets that two policies decide differently.
 *
 * For one pair of rule sets, classes that match the same rules are merged into a row. diff_walk()
 * returns the differences as boxes, each a set of rows for every packet field. This file finds the
 * pairs that can differ, and shares the boxes out to their vports. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "policy/compile/compile.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/diff_sets.h"
#include "policy/analyse/queries.h"
#include "common/base/util.h"

/* The budget of steps for the walk over all rule sets: a few seconds. */
#define MAX_WORK 2000000000UL

/* The vports that have the same two rule sets, and the same kind of local addresses. */
struct pair {
	struct {
		size_t rulesets[2];
		size_t any_address; /* 1: every local address counts as their own */
	} key;
	enum dfw_direction direction;
	LIST_OF(uint32_t) vports; /* index in compiled.vports */
};

struct differ {
	const struct compiled *compiled[2];
	const struct policy_vport *vports;
	struct policy_diff *out;
	struct regions regions;
	struct own_regions *own; /* each vport's own addresses, indexed like compiled.vports */
	struct arena arena;
	struct arena scratch;	 /* freed after each box */
	struct arena pair_arena; /* freed after each pair */
	struct hash_table pair_by_rulesets;
	LIST_OF(struct pair) pairs;
	struct diff_sets sets;
	struct boxes boxes; /* the two rule sets being compared */
	struct diff_boxes found;
	struct hash_table change_by_text;
	char *text; /* malloc'd; the hash key of the change that is being stored */
	struct hash_table queries_by_text;
	struct hash_table vports_of_queries;
	struct hash_table vports_of_resolvers;
	size_t work;
};

/* ---- Changes --------------------------------------------------------------------------------- */

static void add_vport(struct differ *differ, struct diff_change *change, uint32_t index)
{
	*list_push(&differ->out->arena, &change->vports) =
		(uint32_t)differ->compiled[0]->vports[index].vport;
}

static unsigned __int128 count_own(const struct own_regions *own, const struct box_dimension *local,
				   const bool *rows)
{
	unsigned __int128 nr = 0;

	for (size_t i = 0; i < own->nr; i++)
		if (own->items[i].size && rows[box_row_of(&local->classes, own->items[i].class)])
			nr += own->items[i].size;
	return nr;
}

/* Whether the change already lists the vport. That can happen only to a VLAN trunk in several
 * address spaces, since each space is compared separately. */
static bool lists_trunk(const struct differ *differ, const struct diff_change *change,
			uint32_t vport)
{
	for (size_t i = 0; differ->vports[vport].nr_spaces > 1 && i < change->vports.nr; i++)
		if (change->vports.items[i] == vport)
			return true;
	return false;
}

/* Stores a change. Changes that differ only in their vports are merged. */
static void keep_change(struct differ *differ, const struct diff_change *change)
{
	struct policy_diff *diff = differ->out;
	size_t bytes;
	uint32_t id;
	FILE *out;

	if (!change->vports.nr)
		return;
	free(TAKE_PTR(differ->text));
	out = must_have(open_memstream(&differ->text, &bytes));
	fprintf(out, "%llu %s %d %d %u %u ",
		change->remote.nr + change->local.nr ? (unsigned long long)change->space : 0,
		change->when, change->direction, change->own, change->before->id,
		change->after->id);
	fprintf(out, "%d %p %d %p ", change->local.all, (void *)change->local.items,
		change->remote.all, (void *)change->remote.items);
	diff_ranges_write(&change->services, NULL, out);
	fputc(' ', out);
	diff_ranges_write(&change->sources, NULL, out);
	for (size_t i = 0; i < change->fields.nr; i++)
		fprintf(out, " %u-%u", change->fields.items[i].low, change->fields.items[i].high);
	if (fclose(out) != 0 || !differ->text)
		out_of_memory();
	if (hash_table_number(&differ->arena, &differ->change_by_text, differ->text, bytes, &id)) {
		*list_push(&diff->arena, &diff->changes) =
			arena_copy(&diff->arena, change, sizeof(*change));
		return;
	}
	for (size_t i = 0; i < change->vports.nr; i++)
		if (!lists_trunk(differ, diff->changes.items[id], change->vports.items[i]))
			*list_push(&diff->arena, &diff->changes.items[id]->vports) =
				change->vports.items[i];
}

/* Records a set of packets whose verdict changes, for the vports whose local addresses it covers. A
 * vport with only some of its addresses in the set gets a separate change. */
static void share_out(struct differ *differ, const struct boxes *boxes, const struct pair *pair,
		      const struct diff_box *box, struct diff_change *change)
{
	const bool *rows = row_set_spread(box->local, boxes->local.nr_rows, &differ->scratch);
	unsigned __int128 addresses = 0;
	struct diff_change part = *change;

	if (!change->own)
		addresses = diff_sets_count(&differ->sets, &boxes->local, box->local);
	for (size_t i = 0; i < pair->vports.nr; i++) {
		const struct own_regions *own = &differ->own[pair->vports.items[i]];
		struct diff_prefixes some = {};
		bool whole = true;

		if (!change->own) {
			if (addresses > count_own(own, &boxes->local, rows))
				add_vport(differ, change, pair->vports.items[i]);
			continue;
		}
		if (!pair->key.any_address)
			some = diff_sets_own(&differ->sets, own, &boxes->local, rows, &whole);
		if (whole) {
			add_vport(differ, change, pair->vports.items[i]);
		} else if (some.nr) {
			part.local = some;
			part.vports = (typeof(part.vports)){};
			add_vport(differ, &part, pair->vports.items[i]);
			keep_change(differ, &part);
		}
	}
	keep_change(differ, change);
}

static const char *describe_time(struct differ *differ, const struct row_set *set)
{
	const struct timeline *timeline = &differ->regions.timeline;
	uint64_t rows[TIMELINE_MAX_WORDS] = {};

	if (!set || row_set_all(set))
		return "";
	if (set->inverted)
		timeline_rows(timeline, 0, 0, true, rows);
	for (uint32_t i = 0; i < set->nr; i++)
		rows[set->rows[i] / 64] ^= 1ULL << set->rows[i] % 64;
	return timeline_text(timeline, rows, &differ->work, &differ->out->arena);
}

static void add_change(struct differ *differ, const struct boxes *boxes, const struct pair *pair,
		       const struct diff_box *box, bool own)
{
	struct diff_change change = {
		.space = differ->regions.space,
		.direction = pair->direction,
		.own = own,
		.before = boxes_rule(boxes, box->rules[0]),
		.after = boxes_rule(boxes, box->rules[1]),
		.when = describe_time(differ, box->time),
	};

	change.remote = diff_sets_prefixes(&differ->sets, boxes, &boxes->remote, box->remote);
	change.local.all = true;
	if (pair->key.any_address || !own)
		change.local = diff_sets_prefixes(&differ->sets, boxes, &boxes->local, box->local);
	diff_sets_services(&differ->sets, boxes, box, &change);
	share_out(differ, boxes, pair, box, &change);
}

/* ---- Pairs of rule sets ---------------------------------------------------------------------- */

static void compare_locals(struct differ *differ, const struct pair *pair,
			   const struct box_locals *locals)
{
	const struct compiled_ruleset *before =
		&differ->compiled[0]->rulesets[pair->key.rulesets[0]];
	const struct compiled_ruleset *after =
		&differ->compiled[1]->rulesets[pair->key.rulesets[1]];
	struct diff_boxes *found = &differ->found;

	differ->out->cut |= differ->regions.timeline.cut;
	if (boxes_alike(&differ->pair_arena, &differ->regions, before, after, locals))
		return;
	if (diff_sets_are_full(&differ->sets)) {
		differ->out->cut = true;
		return;
	}
	boxes_init(&differ->boxes, &differ->regions, before, after, locals);
	diff_walk(&differ->boxes, &differ->work, found);
	for (size_t i = 0; i < found->boxes.nr; i++) {
		add_change(differ, &differ->boxes, pair, &found->boxes.items[i], locals->own);
		arena_free(&differ->scratch);
	}
	differ->out->cut |= found->cut || differ->boxes.cut;
	diff_boxes_free(found);
	boxes_free(&differ->boxes);
}

static void compare_own_addresses(struct differ *differ, const struct pair *pair)
{
	struct u32_list classes = {};
	struct class_subset own;

	list_for_each (vport, &pair->vports)
		list_for_each (region, &differ->own[*vport])
			if (region->size)
				*list_push(&differ->pair_arena, &classes) = region->class;
	own = regions_subset(&differ->regions, &differ->pair_arena, classes);
	compare_locals(differ, pair, &(struct box_locals){&own, .own = true});
}

static void compare_pair(struct differ *differ, const struct pair *pair)
{
	const struct box_locals all = {&differ->regions.every_address, pair->key.any_address};

	if (!pair->key.any_address)
		compare_own_addresses(differ, pair);
	/* SpoofGuard lets no packet with another source address out. */
	if (pair->key.any_address || pair->direction == DFW_IN)
		compare_locals(differ, pair, &all);
}

/* Adds a vport, by its index in compiled.vports, to the vports with the same old and new rule
 * sets. */
static void add_to_pair(struct differ *differ, uint32_t vport, enum dfw_direction direction)
{
	struct pair pair = {.key.any_address = true, .direction = direction};
	uint32_t id;

	for (size_t i = 0; i < 2; i++) {
		const struct compiled_vport *of = &differ->compiled[i]->vports[vport];

		pair.key.rulesets[i] = of->ruleset[direction];
		pair.key.any_address &=
			owns_every_address(&differ->vports[of->vport], of, direction);
	}
	if (hash_table_number(&differ->regions.arena, &differ->pair_by_rulesets, &pair.key,
			      sizeof(pair.key), &id))
		*list_push(&differ->regions.arena, &differ->pairs) = pair;
	*list_push(&differ->regions.arena, &differ->pairs.items[id].vports) = vport;
}

/* ---- Queries --------------------------------------------------------------------------------- */

/* Stores a change of the allowed DNS queries. Changes that differ only in their vports are
 * merged. */
static void keep_queries(struct differ *differ, const struct requester *requester,
			 const struct diff_queries *change)
{
	struct policy_diff *diff = differ->out;
	uint32_t key[2], unused;
	size_t bytes;
	FILE *out;

	free(TAKE_PTR(differ->text));
	out = must_have(open_memstream(&differ->text, &bytes));
	fprintf(out, "%d %s", change->refused, change->when);
	for (size_t i = 0; i < change->names.nr; i++)
		fprintf(out, "|%s", change->names.items[i]);
	for (size_t i = 0; i < change->except.nr; i++)
		fprintf(out, "!%s", change->except.items[i]);
	if (fclose(out) != 0 || !differ->text)
		out_of_memory();
	if (hash_table_number(&differ->arena, &differ->queries_by_text, differ->text, bytes,
			      &key[0]))
		*list_push(&diff->arena, &diff->queries) = *change;
	for (size_t i = 0; i < requester->vports.nr; i++) {
		key[1] = requester->vports.items[i];
		if (hash_table_number(&differ->arena, &differ->vports_of_queries, key, sizeof(key),
				      &unused))
			*list_push(&diff->arena, &diff->queries.items[key[0]].vports) = key[1];
	}
}

/* Lists the host names of one change: those whose entry in `kinds` equals `kind`. The last entry of
 * `kinds` stands for all names that the policies do not mention. */
static void list_queries(struct differ *differ, const struct requesters *all, const uint32_t *kinds,
			 uint32_t kind, struct diff_queries *change)
{
	struct arena *arena = &differ->out->arena;
	const bool any = kinds[all->nr_names] == kind;

	if (any)
		*list_push(arena, &change->names) = "*";
	for (size_t i = 0; i < all->nr_names && !any; i++)
		if (kinds[i] == kind)
			*list_push(arena, &change->names) =
				arena_printf(arena, "%s", all->names[i].fqdn);
	queries_spend(&differ->work, 4 * all->nr_names * change->names.nr);
	for (size_t i = 0; i < all->nr_names && differ->work; i++) {
		bool within = any;

		for (size_t k = 0; k < change->names.nr && kinds[i] != kind && !within; k++)
			within = strchr(change->names.items[k], '*') &&
				 policy_name_covers(change->names.items[k], all->names[i].fqdn);
		if (within && kinds[i] != kind)
			*list_push(arena, &change->except) =
				arena_printf(arena, "%s", all->names[i].fqdn);
	}
}

/* Finds the DNS names that only the policy `side` lets these vports query. Names that are allowed
 * at the same times are reported as one change. */
static void compare_requester(struct differ *differ, const struct requesters *all,
			      const struct requester *requester, size_t side)
{
	const struct timeline *timeline = &differ->regions.timeline;
	const size_t words = timeline_words(timeline);
	uint32_t *kinds = arena_new(&differ->scratch, uint32_t, all->nr_names + 1);
	uint64_t rows[2][TIMELINE_MAX_WORDS];
	LIST_OF(const char *) whens = {}; /* the times of each group of names; NULL: never */
	struct hash_table known = {};

	for (size_t i = 0; i <= all->nr_names; i++) {
		uint64_t any = 0;

		for (size_t k = 0; k < 2; k++)
			policy_queries_times(all, requester, k, i, rows[k]);
		for (size_t word = 0; word < words; word++)
			any |= rows[side][word] &= ~rows[!side][word];
		if (hash_table_number(&differ->scratch, &known, rows[side],
				      words * sizeof(uint64_t), &kinds[i]))
			*list_push(&differ->scratch, &whens) =
				any ? timeline_text(timeline, rows[side], &differ->work,
						    &differ->out->arena)
				    : NULL;
	}
	for (uint32_t kind = 0; kind < whens.nr && differ->work; kind++) {
		struct diff_queries change = {.when = whens.items[kind], .refused = side == 0};

		if (!change.when)
			continue;
		list_queries(differ, all, kinds, kind, &change);
		if (differ->work)
			keep_queries(differ, requester, &change);
	}
	arena_free(&differ->scratch);
}

static void compare_queries(struct differ *differ)
{
	struct requesters all = {.regions = &differ->regions, .work = &differ->work};

	policy_queries_find_requesters(&all);
	for (size_t i = 0; i < 2 * all.list.nr && differ->work; i++)
		compare_requester(differ, &all, &all.list.items[i / 2], i % 2);
	differ->out->cut |= !differ->work;
}

/* ---- Resolvers ------------------------------------------------------------------------------- */

/* Whether a rule of the outbound rule set makes the addresses of this class trusted DNS resolvers,
 * whose answers decide which addresses the `fqdn` rules cover. */
static bool trusts_class(struct differ *differ, const struct compiled_ruleset *ruleset,
			 uint32_t address_class)
{
	for (uint32_t rule = ruleset->rules[0].next_resolver; rule != DFW_NO_RESOLVER;
	     rule = ruleset->rules[rule + 1].next_resolver) {
		queries_spend(&differ->work, 1);
		if (ruleset_row_has(ruleset, DFW_DIM_REMOTE, address_class, rule))
			return true;
	}
	return false;
}

static bool resolvers_differ(struct differ *differ, const struct pair *pair)
{
	const struct compiled_ruleset *const rulesets[2] = {
		&differ->compiled[0]->rulesets[pair->key.rulesets[0]],
		&differ->compiled[1]->rulesets[pair->key.rulesets[1]]};
	const struct class_subset *all = &differ->regions.every_address;
	struct class_split split;
	struct u32_list items;

	if (rulesets[0]->rules[0].next_resolver == DFW_NO_RESOLVER &&
	    rulesets[1]->rules[0].next_resolver == DFW_NO_RESOLVER)
		return false;
	split = class_index_split(&differ->pair_arena, all->index, rulesets, DFW_DIM_REMOTE);
	items = class_split_items(&differ->pair_arena, &split);
	for (size_t i = 0; i < items.nr && differ->work; i++) {
		const struct joint_class *joint =
			&differ->regions.address_classes.items[all->members.items[items.items[i]]];

		if (trusts_class(differ, rulesets[0], joint->classes[0]) !=
		    trusts_class(differ, rulesets[1], joint->classes[1]))
			return true;
	}
	return false;
}

static bool has_rule_with_names(const struct compiled *compiled, const struct compiled_vport *vport)
{
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct compiled_ruleset *ruleset =
			&compiled->rulesets[vport->ruleset[direction]];

		for (uint32_t i = 0; i < ruleset->header.nr_rules; i++)
			if (ruleset->rules[i].flags & DFW_RULE_NAMES)
				return true;
	}
	return false;
}

/* Lists the vports with `fqdn` rules whose trusted resolvers change. That can change the addresses
 * which those rules cover, even if all DNS traffic passes as before. */
static void compare_resolvers(struct differ *differ, const struct pair *pair)
{
	if (!resolvers_differ(differ, pair))
		return;
	for (size_t i = 0; i < pair->vports.nr; i++) {
		const struct compiled_vport *vport =
			&differ->compiled[1]->vports[pair->vports.items[i]];
		const uint32_t number = (uint32_t)vport->vport;
		uint32_t unused;

		if (has_rule_with_names(differ->compiled[1], vport) &&
		    hash_table_number(&differ->arena, &differ->vports_of_resolvers, &number,
				      sizeof(number), &unused))
			*list_push(&differ->out->arena, &differ->out->resolvers) = number;
	}
}

/* ---- Policies -------------------------------------------------------------------------------- */

/* Compares the policies for the vports of the current address space (routing domain). */
static void compare_space(struct differ *differ)
{
	const struct compiled *before = differ->compiled[0];
	struct regions *regions = &differ->regions;

	differ->out->cut |= regions->cut;
	differ->pair_by_rulesets = (struct hash_table){};
	memset(&differ->pairs, 0, sizeof(differ->pairs));
	diff_sets_begin_space(&differ->sets);
	for (uint32_t i = 0; i < before->nr_vports; i++) {
		const struct policy_vport *vport = &differ->vports[before->vports[i].vport];

		if (!vport_in_space(vport, regions->space))
			continue;
		regions_own(regions, vport, &regions->arena, &differ->own[i]);
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
			add_to_pair(differ, i, direction);
	}
	for (size_t i = 0; i < differ->pairs.nr; i++) {
		compare_pair(differ, &differ->pairs.items[i]);
		compare_resolvers(differ, &differ->pairs.items[i]);
		arena_free(&differ->pair_arena);
	}
	compare_queries(differ);
}

static int compare_policies(void *data)
{
	struct differ *differ = data;
	const struct compiled *before = differ->compiled[0];

	regions_init(&differ->regions, before, differ->compiled[1], differ->vports);
	differ->sets = (struct diff_sets){.regions = &differ->regions,
					  .out = differ->out,
					  .arena = &differ->arena,
					  .scratch = &differ->scratch};
	differ->own = arena_new(&differ->arena, struct own_regions, before->nr_vports + 1);
	while (regions_next_space(&differ->regions))
		compare_space(differ);
	return 0;
}

int policy_diff(const struct compiled *before, const struct compiled *after,
		const struct policy_vport *vports, struct policy_diff **diff)
{
	struct differ differ = {
		.compiled = {before, after},
		.vports = vports,
		.out = calloc(1, sizeof(*differ.out)),
		.work = MAX_WORK,
	};
	int r = -ENOMEM;

	if (differ.out)
		r = arena_try(compare_policies, &differ);

	free(differ.text);
	diff_boxes_free(&differ.found);
	boxes_free(&differ.boxes);
	regions_free(&differ.regions);
	arena_free(&differ.scratch);
	arena_free(&differ.pair_arena);
	arena_free(&differ.arena);
	if (r < 0)
		policy_diff_free(TAKE_PTR(differ.out));
	*diff = differ.out;
	return r;
}

void policy_diff_free(struct policy_diff *diff)
{
	if (diff)
		arena_free(&diff->arena);
	free(diff);
}
