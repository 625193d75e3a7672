// SPDX-License-Identifier: GPL-2.0
/* Finds the rules that apply to each vport, as one list for each direction. Vports with equal lists
 * share one, and each list becomes a rule set. */
#include <string.h>

#include "policy/compile/doubt.h"
#include "policy/compile/peer_sets.h"
#include "policy/compile/required_tags.h"
#include "common/base/util.h"

/* Collects the vport selectors of a group that mixes addresses, vports and exceptions. They decide
 * which of a vport's own addresses the group matches. */
static void note_telling(struct compiler *compiler, const struct operand_list *list, bool *seen)
{
	list_for_each (operand, list) {
		if (operand->kind == OPERAND_GROUP) {
			if (seen[operand->group->index])
				continue;
			seen[operand->group->index] = true;
		}
		if (operand_is_mixed(compiler, operand)) {
			note_telling(compiler, &operand->group->members, seen);
			note_telling(compiler, &operand->group->exceptions, seen);
		} else if (operand->kind != OPERAND_PREFIX) {
			*list_push(&compiler->arena, &compiler->telling) = operand;
		}
	}
}

/* The vports that a list of operands means, and those it excludes. */
struct vports_match {
	uint64_t *in;
	uint64_t *out;
	bool has_addresses; /* the list also names addresses, which may be local on any vport */
};

static void match_vports(struct compiler *compiler, const struct operand_list *list,
			 struct vports_match *match)
{
	size_t words = compiler->vport_index.words;
	bool all = true;

	memset(match->in, 0, words * sizeof(uint64_t));
	memset(match->out, 0, words * sizeof(uint64_t));
	match->has_addresses = false;
	list_for_each (operand, list) {
		uint64_t *bits = operand->negated ? match->out : match->in;

		all &= operand->negated;
		if (!operand->negated)
			match->has_addresses |= operand_has_addresses(compiler, operand);
		vport_bitmaps_add(&compiler->vport_index, operand, bits);
	}
	/* The list is empty or has only negated operands. */
	if (all)
		memset(match->in, 0xff, words * sizeof(uint64_t));
	if (compiler->policy->options.measures) {
		bitmap_set(match->in, 0);
		bitmap_clear(match->out, 0);
	}
}

struct lists_builder {
	struct compiler *compiler;
	struct set_list *lists; /* the rule lists, indexed by vport * DFW_DIRECTIONS + direction */
	struct vports_match local;
	struct vports_match applied;
	struct vports_match confined; /* the vports to which the rule's tier is confined */
	bool *seen; /* marks the groups that note_telling() has visited; NULL after the compile */
	uint64_t *here;	     /* the bitmap of the vports that get lists */
	uint32_t *positions; /* the index of each of these among them */
	uint64_t *doubtful;  /* those of them with DOUBT_TAG */
	uint64_t *selected;
};

/* Sets builder->selected to the vports of this host that the rule may apply to. */
static void select_vports(struct lists_builder *builder, bool mixed)
{
	for (size_t word = 0; word < builder->compiler->vport_index.words; word++) {
		uint64_t bits = builder->here[word];

		bits &= builder->applied.in[word] & ~builder->applied.out[word];
		bits &= builder->confined.in[word] & ~builder->confined.out[word];
		if (!mixed && !builder->local.has_addresses)
			bits &= builder->local.in[word];
		builder->selected[word] = bits;
	}
}

static void add_entries(struct lists_builder *builder, size_t index, const struct rule *rule,
			enum dfw_direction direction)
{
	struct compiler *compiler = builder->compiler;
	const struct compiled *out = compiler->out;
	const struct operand_list *local =
		operands_of(rule, direction == DFW_IN ? END_TO : END_FROM);
	const bool mixed = end_is_mixed(compiler, local);
	const size_t nr = compiler->nr_vports;

	if (mixed && builder->seen)
		note_telling(compiler, local, builder->seen);
	match_vports(compiler, local, &builder->local);
	if (compiler->measures)
		meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, out->nr_vports);
	select_vports(builder, mixed);
	for (size_t vport = next_set_bit(builder->selected, 0, nr); vport < nr;
	     vport = next_set_bit(builder->selected, vport + 1, nr)) {
		const size_t i = builder->positions[vport];
		bool in = mixed || bitmap_test(builder->local.in, vport);
		bool excluded = !mixed && bitmap_test(builder->local.out, vport);
		bool has_addresses = vport_has_foreign_addresses(&compiler->vports[vport]);

		if (bitmap_test(builder->doubtful, vport) &&
		    rule_gives_right(compiler->policy, rule, direction))
			continue;
		/* An address that a rule names may be local on any vport: it may be multicast, or
		 * behind a router. If a vport has no addresses, every local address counts as its
		 * own. */
		if (!(in && !excluded) &&
		    !(builder->local.has_addresses && (has_addresses || !excluded)))
			continue;
		*list_push(&compiler->scratch, &builder->lists[i * DFW_DIRECTIONS + direction]) =
			(uint32_t)(index << ENTRY_SHIFT | (in ? ENTRY_OWN : 0) |
				   (excluded ? ENTRY_NOT : 0));
	}
}

struct rule_list *find_list(struct compiler *compiler, struct set_list *entries,
			    enum dfw_direction direction, const struct vport_query *query)
{
	const size_t nr = entries->nr;

	/* Equal entries are not enough to share a list. So extend the hash key by the direction,
	 * whether the vport has addresses, which selectors from note_telling() match it, and the
	 * tags that its rules compare. */
	*list_push(&compiler->scratch, entries) =
		(uint32_t)direction << 1 | !vport_has_foreign_addresses(query->vport);
	for (size_t i = 0; i < compiler->telling.nr; i++) {
		if (i % 32 == 0)
			*list_push(&compiler->scratch, entries) = 0;
		if (vport_meant(query, compiler->telling.items[i]))
			entries->items[entries->nr - 1] |= 1U << i % 32;
	}
	peer_sets_extend_key(compiler, entries, nr, query->vport);
	return hash_table_find(&compiler->list_by_entries, entries->items,
			       entries->nr * sizeof(*entries->items));
}

struct vport_query compiler_query_vport(struct compiler *compiler, const struct policy_vport *vport)
{
	if (compiler->telling.nr)
		memset(compiler->known, 0, compiler->policy->groups.nr);
	return (struct vport_query){vport, compiler->known};
}

/* Gives a vport its list of rules. Vports with equal lists share one. */
static void assign_list(struct compiler *compiler, struct compiled_vport *vport,
			enum dfw_direction direction, struct set_list *entries)
{
	const struct vport_query query =
		compiler_query_vport(compiler, &compiler->vports[vport->vport]);
	size_t nr = entries->nr;
	struct rule_list *list;

	meter_raise(&compiler->meter, QUOTA_RULES, nr);
	meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, compiler->telling.nr);
	if (compiler->compares)
		meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, nr * query.vport->nr_tags);
	list = find_list(compiler, entries, direction, &query);
	if (!list) {
		const size_t bytes = entries->nr * sizeof(*entries->items);

		meter_add(&compiler->meter, QUOTA_RULE_SETS, 1);
		list = arena_alloc(&compiler->arena, sizeof(*list));
		*list = (struct rule_list){
			.direction = direction,
			.no_addresses = !vport_has_foreign_addresses(query.vport),
			.vport = query.vport,
			.entries = arena_copy(&compiler->arena, entries->items, bytes),
			.nr = nr,
			.index = compiler->lists.nr,
		};
		*list_push(&compiler->arena, &compiler->lists) = list;
		hash_table_add(&compiler->arena, &compiler->list_by_entries, list->entries, bytes,
			       list);
	}
	vport->ruleset[direction] = list->index;
}

struct set_list *compile_list_entries(struct compiler *compiler,
				      const struct compiled_vport *vports, size_t nr, bool *seen)
{
	size_t bytes = (compiler->vport_index.words + 1) * sizeof(uint64_t);
	struct lists_builder builder = {
		.compiler = compiler,
		.lists = arena_new(&compiler->scratch, struct set_list, DFW_DIRECTIONS * nr),
		.local = {.in = arena_alloc(&compiler->scratch, bytes),
			  .out = arena_alloc(&compiler->scratch, bytes)},
		.applied = {.in = arena_alloc(&compiler->scratch, bytes),
			    .out = arena_alloc(&compiler->scratch, bytes)},
		.confined = {.in = arena_alloc(&compiler->scratch, bytes),
			     .out = arena_alloc(&compiler->scratch, bytes)},
		.seen = seen,
		.here = arena_alloc(&compiler->scratch, bytes),
		.positions = arena_new(&compiler->scratch, uint32_t, compiler->nr_vports),
		.doubtful = arena_alloc(&compiler->scratch, bytes),
		.selected = arena_alloc(&compiler->scratch, bytes),
	};
	const struct tier *tier = NULL;
	const bool *among;

	for (uint32_t i = 0; i < nr; i++) {
		bitmap_set(builder.here, vports[i].vport);
		builder.positions[vports[i].vport] = i;
		if (vport_doubt(&compiler->vports[vports[i].vport]))
			bitmap_set(builder.doubtful, vports[i].vport);
	}
	among = required_tags_among(compiler, builder.here);
	for (size_t i = 0; i < compiler->nr_rules; i++) {
		const bool goes_in = required_tags_allow(compiler, among, i, DFW_IN);
		const bool goes_out = required_tags_allow(compiler, among, i, DFW_OUT);
		const struct rule *rule = compiler->rules[i];

		if (!goes_in && !goes_out)
			continue;
		if (rule->tier != tier)
			match_vports(compiler, &rule->tier->applied_to, &builder.confined);
		tier = rule->tier;
		match_vports(compiler, &rule->applied_to, &builder.applied);
		if (goes_in)
			add_entries(&builder, i, rule, DFW_IN);
		if (goes_out)
			add_entries(&builder, i, rule, DFW_OUT);
	}
	return builder.lists;
}

/* `seen` is as for compile_list_entries(). */
static void assign_lists(struct compiler *compiler, struct compiled_vport *vports, size_t nr,
			 bool *seen)
{
	struct set_list *lists = compile_list_entries(compiler, vports, nr, seen);

	compiler->known = arena_alloc(&compiler->scratch, compiler->policy->groups.nr);
	for (size_t i = 0; i < nr; i++)
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
			assign_list(compiler, &vports[i], (enum dfw_direction)direction,
				    &lists[i * DFW_DIRECTIONS + (size_t)direction]);
}

void rule_lists_build(struct compiler *compiler)
{
	required_tags_build(compiler);
	assign_lists(compiler, compiler->out->vports, compiler->out->nr_vports,
		     arena_new(&compiler->scratch, bool, compiler->policy->groups.nr));
}

void rule_lists_add(struct compiler *compiler, struct compiled_vport *vports, size_t nr)
{
	assign_lists(compiler, vports, nr, NULL);
}

void note_tenant_tier(struct compiled_vport *vport, const struct tier *tier)
{
	uint16_t *blocks = vport->tier_blocks;

	memmove(blocks + 1, blocks, (DFW_VPORT_TIER_BLOCKS - 1) * sizeof(*blocks));
	blocks[0] = (uint16_t)(tier->closing->id >> DFW_RULE_BLOCK_SHIFT);
}

void rule_lists_note_tenants(struct compiler *compiler)
{
	const size_t words = compiler->vport_index.words + 1;
	struct vports_match match = {.in = arena_new(&compiler->scratch, uint64_t, words),
				     .out = arena_new(&compiler->scratch, uint64_t, words)};

	list_for_each (tier, &compiler->policy->tiers) {
		if (!tier_is_tenant(*tier))
			continue;
		match_vports(compiler, &(*tier)->applied_to, &match);
		for (size_t i = 0; i < compiler->out->nr_vports; i++) {
			struct compiled_vport *vport = &compiler->out->vports[i];

			if (bitmap_test(match.in, vport->vport) &&
			    !bitmap_test(match.out, vport->vport))
				note_tenant_tier(vport, *tier);
		}
	}
}
