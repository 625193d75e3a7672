// SPDX-License-Identifier: GPL-2.0
/* Builds a rule set: for each class of addresses or ports, the bitmap of matching rules (a row).
 *
 * A dimension is a packet field that rules match. A set is a collection of addresses or ports, and
 * a "use" records that a rule refers to a set. Values that are in the same sets form a class.
 * Address classes form a tree in which a child inherits its parent's sets. The local address is
 * "own" if it belongs to the vport, and "foreign" otherwise, as with multicast. */
#include <stdlib.h>
#include <string.h>

#include "policy/compile/row_layout.h"
#include "policy/compile/rows.h"
#include "policy/compile/ruleset.h"
#include "policy/compile/table_digest.h"
#include "common/base/sorted.h"
#include "common/base/util.h"

/* What the row of a class is built from. */
struct dimension_terms {
	struct set_list sets; /* those that the rules use, in ascending order */
	/* The rules that accept and that exclude each set. `set` is its position in `sets`. */
	struct set_uses in;
	struct set_uses out;
	uint64_t *base; /* the rules that accept every class, exclusions aside */
};

/* What a rule set keeps for the rows of new classes. */
struct ruleset_rows {
	struct arena arena;
	struct rows rows;
	/* for each dimension, a bitmap of the rules that are indexed under it because it is their
	 * most selective one */
	uint64_t *filed[DFW_DIMENSIONS];
	struct dimension_terms dimensions[DFW_DIM_L4];
};

struct builder {
	struct compiler *compiler;
	struct arena *arena; /* freed after the build */
	const struct classes *classes;
	const struct rule_list *list;
	struct ruleset_rows *rows; /* kept after the build */
	uint64_t *bits;		   /* the row being made */
	const uint64_t *filed;	   /* the rules that use the dimension as their search index */
	struct compiled_ruleset *out;
};

static const struct rule_match *match_of(const struct builder *builder, size_t rule)
{
	return builder->compiler->matches[builder->list->entries[rule] >> ENTRY_SHIFT];
}

static size_t row_words(const struct ruleset_rows *rows)
{
	return rows->rows.nr_spans * rows_span_words(&rows->rows);
}

static size_t row_bytes(const struct ruleset_rows *rows)
{
	return row_words(rows) * sizeof(uint64_t);
}

static void charge_steps(const struct builder *builder, size_t steps)
{
	meter_add(builder->classes->meter, QUOTA_COMPILE_STEPS, steps);
}

static void charge_bytes(const struct builder *builder, size_t bytes)
{
	meter_add(builder->classes->meter, QUOTA_TABLE_BYTES, bytes);
}

/* ---- Dimensions ------------------------------------------------------------------------------ */

/* Stores a rule bitmap. This cannot fail, since the storage grows until rows_close(). */
static struct dfw_row_ref add_row(struct builder *builder, const uint64_t *bits)
{
	struct rows *rows = &builder->rows->rows;
	const size_t nr_before = rows->nr_chunks;
	struct dfw_row_ref ref = {};

	rows_add(rows, bits, builder->filed, &ref);
	charge_steps(builder, row_words(builder->rows));
	charge_bytes(builder, (rows->nr_chunks - nr_before) * sizeof(*rows->chunks));
	return ref;
}

/* A rule's condition on the addresses of one dimension. */
struct address_term {
	const struct address_match *match;
	bool all;
	bool nothing;
};

static struct address_term address_term(const struct builder *builder, size_t rule,
					enum dfw_dimension dimension)
{
	const struct rule_match *match = match_of(builder, rule);
	bool in = builder->list->direction == DFW_IN;
	uint32_t entry = builder->list->entries[rule];
	bool own = dimension == DFW_DIM_LOCAL_OWN || builder->list->no_addresses;
	bool means_vport = entry & ENTRY_OWN && !(entry & ENTRY_NOT);

	if (dimension == DFW_DIM_REMOTE && rule_compares(match->rule))
		return (struct address_term){.match = &builder->list->remote[rule]};
	if (dimension == DFW_DIM_REMOTE) {
		const struct address_match *remote = &match->remote[in ? END_FROM : END_TO];

		return (struct address_term){.match = remote, .all = remote->any};
	}
	if (own && builder->list->own && builder->list->own[rule].known)
		return (struct address_term){.match = &builder->list->own[rule],
					     .all = builder->list->own[rule].any};
	if (!own && builder->list->foreign && builder->list->foreign[rule].known)
		return (struct address_term){.match = &builder->list->foreign[rule]};
	if (means_vport && rule_covers_foreign(match->rule, builder->list->direction))
		own = true;
	return (struct address_term){
		.match = &match->local[in ? END_TO : END_FROM],
		.all = match->local[in ? END_TO : END_FROM].everything ||
		       (own && entry & ENTRY_OWN),
		.nothing = own && entry & ENTRY_NOT,
	};
}

/* Own and foreign local addresses differ only if a rule selects or excludes the vport itself. */
static bool same_local_rows(const struct rule_list *list)
{
	uint32_t flags = 0;

	for (size_t i = 0; i < list->nr; i++)
		flags |= list->entries[i] & (ENTRY_OWN | ENTRY_NOT);
	return list->no_addresses || flags == 0;
}

static void append_sets(struct arena *arena, struct set_list *to, const struct set_list *sets)
{
	list_for_each (set, sets)
		*list_push(arena, to) = *set;
}

/* Lists the sets of the dimension, each as often as rules use it. */
static struct set_list all_used_sets(const struct builder *builder, enum dfw_dimension dimension)
{
	struct set_list sets = {};

	if (dimension == DFW_DIM_LOCAL_FOREIGN && same_local_rows(builder->list))
		return sets;
	for (size_t rule = 0; rule < builder->list->nr; rule++) {
		struct address_term term;

		if (dimension >= DFW_DIM_L4) {
			const uint32_t set =
				match_of(builder, rule)->values[dimension - DFW_DIM_L4];

			if (set != ANY_SET)
				*list_push(builder->arena, &sets) = set;
			continue;
		}
		term = address_term(builder, rule, dimension);
		if (term.nothing)
			continue;
		if (!term.all)
			append_sets(builder->arena, &sets, &term.match->in);
		append_sets(builder->arena, &sets, &term.match->out);
	}
	return sets;
}

void ruleset_list_sets(struct compiler *compiler, struct rule_list *list)
{
	const struct builder builder = {compiler, &compiler->ruleset_scratch, .list = list};

	list->sets = arena_new(&compiler->scratch, struct set_list, DFW_DIMENSIONS);
	for (enum dfw_dimension dimension = 0; dimension < DFW_DIMENSIONS; dimension++) {
		struct set_list all = all_used_sets(&builder, dimension);
		size_t nr = 0;

		if (all.nr == 0)
			continue;
		meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, all.nr);
		qsort(all.items, all.nr, sizeof(*all.items), compare_u32);
		list_for_each (set, &all)
			if (nr == 0 || *set != all.items[nr - 1])
				all.items[nr++] = *set;
		meter_add(&compiler->meter, QUOTA_TABLE_BYTES, nr * sizeof(*all.items));
		list->sets[dimension].nr = nr;
		list_set_storage(&list->sets[dimension],
				 arena_copy(&compiler->scratch, all.items, nr * sizeof(*all.items)),
				 nr);
	}
	arena_free(&compiler->ruleset_scratch);
}

/* ---- Rows ------------------------------------------------------------------------------------ */

/* Sets or clears in `bits` the rules that use the set at this position. `bitmaps` is NULL, or from
 * bitmaps_of_uses(). Returns the number of steps. */
static size_t mark_rules(const struct ruleset_rows *rows, const struct set_uses *uses,
			 uint64_t *const *bitmaps, size_t position, bool in, uint64_t *bits)
{
	const struct set_use *use = &uses->items[uses->begin[position]];
	const struct set_use *end = &uses->items[uses->begin[position + 1]];
	const uint64_t *bitmap = bitmaps ? bitmaps[position] : NULL;
	const size_t steps = bitmap ? row_words(rows) : (size_t)(end - use);

	for (size_t word = 0, words = bitmap ? row_words(rows) : 0; word < words; word++)
		bits[word] = in ? bits[word] | bitmap[word] : bits[word] & ~bitmap[word];
	for (; !bitmap && use < end; use++)
		if (in)
			bitmap_set(bits, use->user);
		else
			bitmap_clear(bits, use->user);
	return steps;
}

/* Does mark_rules() for each of the sets that the dimension uses. */
static size_t mark_sets(const struct ruleset_rows *rows, const struct dimension_terms *terms,
			uint64_t *const *bitmaps, const struct set_list *sets, bool in,
			uint64_t *bits)
{
	const struct set_uses *uses = in ? &terms->in : &terms->out;
	size_t steps = sets->nr;

	if (uses->nr == 0)
		return 0;
	list_for_each (set, sets) {
		const size_t position = set_position(&terms->sets, *set);

		if (position < terms->sets.nr)
			steps += mark_rules(rows, uses, bitmaps, position, in, bits);
	}
	return steps;
}

/* Builds in `bits` the row of the class that is in these sets. `in` and `out` are optional results
 * of bitmaps_of_uses(), which pay off when many rows are built. Returns the number of steps. */
static size_t make_row(const struct ruleset_rows *rows, const struct dimension_terms *terms,
		       uint64_t *const *in, uint64_t *const *out, const struct set_list *sets,
		       uint64_t *bits)
{
	size_t steps;

	memcpy(bits, terms->base, row_bytes(rows));
	steps = mark_sets(rows, terms, in, sets, true, bits);
	return steps + mark_sets(rows, terms, out, sets, false, bits);
}

/* Returns for each set its rules as a bitmap, or NULL if they are few. A set that thousands of
 * rules use (usually 0.0.0.0/0) is in most classes. Walking its uses for each class would dominate
 * the build. */
static uint64_t **bitmaps_of_uses(struct builder *builder, const struct dimension_terms *terms,
				  const struct set_uses *uses)
{
	uint64_t **bitmaps = arena_new(builder->arena, uint64_t *, terms->sets.nr + 1);

	for (size_t i = 0; i < terms->sets.nr; i++) {
		if (uses->begin[i + 1] - uses->begin[i] <= row_words(builder->rows) / 4)
			continue;
		bitmaps[i] = arena_alloc(builder->arena, row_bytes(builder->rows));
		mark_rules(builder->rows, uses, NULL, i, true, bitmaps[i]);
	}
	return bitmaps;
}

/* Makes the row of each part of the plan's partition, or the row of its only part. */
static struct row_listing part_rows(struct builder *builder, const struct dimension_terms *terms,
				    const struct row_plan *plan)
{
	const struct partition *partition = plan->partition;
	const uint32_t nr = partition ? (uint32_t)partition->masks.nr : 1;
	struct dfw_row_ref *refs = arena_new(builder->arena, struct dfw_row_ref, nr);

	refs[0] = add_row(builder, terms->base);
	for (uint32_t part = 1; part < nr; part++) {
		uint32_t items[PARTITION_SETS];
		struct set_list sets = {.items = items, .capacity = PARTITION_SETS};

		for (uint64_t left = partition->masks.items[part]; left; left &= left - 1)
			items[sets.nr++] = partition->sets.items[__builtin_ctzll(left)];
		charge_steps(builder,
			     make_row(builder->rows, terms, NULL, NULL, &sets, builder->bits));
		refs[part] = add_row(builder, builder->bits);
	}
	return (struct row_listing){partition ? partition->shown : NULL, refs, .nr_parts = nr};
}

static void add_use(struct builder *builder, const struct dimension_terms *terms,
		    struct set_uses *uses, uint32_t set, size_t rule)
{
	*list_push(builder->arena, uses) =
		(struct set_use){(uint32_t)set_position(&terms->sets, set), (uint32_t)rule};
}

/* ---- Addresses ------------------------------------------------------------------------------- */

static void add_uses(struct builder *builder, const struct dimension_terms *terms,
		     struct set_uses *uses, const struct set_list *sets, size_t rule)
{
	charge_bytes(builder, sets->nr * sizeof(struct set_use));
	list_for_each (set, sets)
		add_use(builder, terms, uses, *set, rule);
}

/* Fills in the dimension's terms. Returns whether all rules accept every class. */
static bool address_terms(struct builder *builder, enum dfw_dimension dimension)
{
	struct dimension_terms *terms = &builder->rows->dimensions[dimension];
	const struct set_list *sets = &builder->list->sets[dimension];
	struct arena *kept = &builder->rows->arena;
	bool unused = true;

	terms->sets.nr = sets->nr;
	if (sets->nr)
		list_set_storage(&terms->sets,
				 arena_copy(kept, sets->items, sets->nr * sizeof(*sets->items)),
				 sets->nr);
	terms->base = arena_alloc(kept, row_bytes(builder->rows));
	for (size_t rule = 0; rule < builder->list->nr; rule++) {
		const struct address_term term = address_term(builder, rule, dimension);

		unused &= term.all && !term.nothing && term.match->out.nr == 0;
		if (term.nothing)
			continue;
		if (term.all)
			bitmap_set(terms->base, rule);
		else
			add_uses(builder, terms, &terms->in, &term.match->in, rule);
		add_uses(builder, terms, &terms->out, &term.match->out, rule);
	}
	set_uses_sort(&terms->in, (uint32_t)sets->nr, kept, kept);
	set_uses_sort(&terms->out, (uint32_t)sets->nr, kept, kept);
	return unused;
}

/* Makes the rows of the classes that are in one of these sets. */
static void address_exceptions(struct builder *builder, const struct dimension_terms *terms,
			       const struct set_list *small, struct row_listing *rows)
{
	const struct set_list members =
		classes_of_address_sets(builder->arena, builder->classes, small);
	uint64_t **in = bitmaps_of_uses(builder, terms, &terms->in);
	uint64_t **out = bitmaps_of_uses(builder, terms, &terms->out);

	list_for_each (class, &members) {
		const struct set_list sets =
			address_space_sets(builder->classes->addresses, *class);

		charge_steps(builder,
			     make_row(builder->rows, terms, in, out, &sets, builder->bits));
		*list_push(builder->arena, &rows->exceptions) =
			(struct class_row){*class, add_row(builder, builder->bits)};
	}
}

/* Whether all of these sets are built-in groups whose members are in the address list. */
static bool are_only_listed(const struct compiler *compiler, const struct set_list *sets)
{
	list_for_each (set, sets) {
		const struct operand *operand = compiler->address_sets.items[*set].operand;

		if (!operand || operand->kind != OPERAND_GROUP || !operand->group->built_in ||
		    group_size(operand->group) ||
		    compiler->groups[operand->group->index].present.nr)
			return false;
	}
	return true;
}

static void build_addresses(struct builder *builder, enum dfw_dimension dimension)
{
	const struct dimension_terms *terms = &builder->rows->dimensions[dimension];
	struct row_listing rows;
	struct row_plan plan;

	if (address_terms(builder, dimension)) {
		builder->out->header.base[dimension] = DFW_DIM_UNUSED;
		return;
	}
	plan = partitions_plan(builder->arena, builder->compiler, dimension, &terms->sets);
	rows = part_rows(builder, terms, &plan);
	/* No rule accepts any class, present or future. */
	if (!dfw_row_spans(&rows.part_rows[0]) && terms->in.nr == 0) {
		builder->out->header.base[dimension] = DFW_DIM_NOTHING;
		builder->rows->dimensions[dimension].sets.nr = 0;
		return;
	}
	if (dimension != DFW_DIM_REMOTE && are_only_listed(builder->compiler, &terms->sets))
		builder->out->header.only_listed |= 1U << dimension;
	address_exceptions(builder, terms, &plan.small, &rows);
	row_layout_add(builder->compiler, builder->out, dimension, &plan, &rows);
}

static bool uses_any(const struct dimension_terms *terms, const struct set_list *sets)
{
	for (size_t i = 0; terms->sets.nr && i < sets->nr; i++)
		if (set_position(&terms->sets, sets->items[i]) < terms->sets.nr)
			return true;
	return false;
}

int ruleset_add_class(struct compiled_ruleset *ruleset, uint32_t class, const struct set_list *sets,
		      uint64_t *bits, struct row_changes *changes)
{
	struct ruleset_rows *rows = ruleset->rows;
	int r = 0;

	for (enum dfw_dimension i = 0; i < DFW_DIM_L4 && r == 0; i++) {
		const uint32_t chunk = (uint32_t)rows->rows.nr_chunks;
		struct class_row entry = {.class = class};

		if (!uses_any(&rows->dimensions[i], sets))
			continue;
		make_row(rows, &rows->dimensions[i], NULL, NULL, sets, bits);
		r = rows_add(&rows->rows, bits, rows->filed[i], &entry.row);
		ruleset->nr_chunks = rows->rows.nr_chunks;
		if (r == 0)
			r = row_layout_set(ruleset, i, &entry, chunk, changes);
	}
	return r;
}

/* ---- Services -------------------------------------------------------------------------------- */

/* Fills in the dimension's terms, and makes in builder->bits the row of class 0, which is also
 * that of packets without the field. */
static void value_terms(struct builder *builder, enum dfw_dimension dimension,
			struct dimension_terms *terms)
{
	const size_t which = dimension - DFW_DIM_L4;

	terms->sets = builder->list->sets[dimension];
	terms->base = arena_alloc(builder->arena, row_bytes(builder->rows));
	memset(builder->bits, 0, row_bytes(builder->rows));
	for (size_t rule = 0; rule < builder->list->nr; rule++) {
		const struct rule_match *match = match_of(builder, rule);
		const uint32_t set = match->values[which];

		if (set == ANY_SET)
			bitmap_set(terms->base, rule);
		else
			add_use(builder, terms, &terms->in, set, rule);
		if (set == ANY_SET || match->without_value[which])
			bitmap_set(builder->bits, rule);
	}
	set_uses_sort(&terms->in, (uint32_t)terms->sets.nr, builder->arena, builder->arena);
}

/* Gives the row in builder->bits to the classes that begin in the steps from `first` to `end`. */
static void add_step_rows(struct builder *builder, const struct value_step *first,
			  const struct value_step *end, struct row_listing *rows)
{
	struct dfw_row_ref row;

	charge_steps(builder, (size_t)(end - first));
	while (first < end && !first->first)
		first++;
	if (first == end)
		return;
	row = add_row(builder, builder->bits);
	for (const struct value_step *step = first; step < end; step++)
		if (step->first)
			*list_push(builder->arena, &rows->exceptions) =
				(struct class_row){step->class, row};
}

/* Makes the rows of the classes that are in one of the `small` sets. It walks through the values,
 * from each edge of a set that the rules use to the next. */
static void value_exceptions(struct builder *builder, enum dfw_dimension dimension,
			     const struct dimension_terms *terms, const struct set_list *small,
			     struct row_listing *rows)
{
	const struct value_step *steps = builder->classes->values[dimension - DFW_DIM_L4].steps;
	const struct set_edges edges =
		classes_value_edges(builder->arena, builder->classes, dimension, &terms->sets);
	int nr_small = 0; /* those that have the values after the edge */

	memcpy(builder->bits, terms->base, row_bytes(builder->rows));
	for (size_t i = 0; i + 1 < edges.nr; i++) {
		const struct set_edge *edge = &edges.items[i];

		/* A rule has one set in this dimension, so no other set holds its bit. */
		charge_steps(builder, mark_rules(builder->rows, &terms->in, NULL, edge->position,
						 edge->begins, builder->bits));
		if (set_position(small, terms->sets.items[edge->position]) < small->nr)
			nr_small += edge->begins ? 1 : -1;
		if (nr_small)
			add_step_rows(builder, &steps[edge->step], &steps[edge[1].step], rows);
	}
}

static void build_values(struct builder *builder, enum dfw_dimension dimension)
{
	struct dimension_terms terms = {};
	struct class_row without_value = {};
	struct row_listing rows;
	struct row_plan plan;

	if (builder->list->sets[dimension].nr == 0) {
		builder->out->header.base[dimension] = DFW_DIM_UNUSED;
		return;
	}
	value_terms(builder, dimension, &terms);
	without_value.row = add_row(builder, builder->bits);
	plan = partitions_plan(builder->arena, builder->compiler, dimension, &terms.sets);
	rows = part_rows(builder, &terms, &plan);
	*list_push(builder->arena, &rows.exceptions) = without_value;
	value_exceptions(builder, dimension, &terms, &plan.small, &rows);
	row_layout_add(builder->compiler, builder->out, dimension, &plan, &rows);
}

int ruleset_copy_class(struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
		       uint32_t class, uint32_t origin, struct row_changes *changes)
{
	const struct class_row entry = {class, ruleset_row_ref(ruleset, dimension, origin)};

	if (ruleset->header.base[dimension] >= DFW_DIM_NOTHING)
		return 0;
	return row_layout_set(ruleset, dimension, &entry, (uint32_t)ruleset->nr_chunks, changes);
}

/* ---- Filing ---------------------------------------------------------------------------------- */

/* Each rule is indexed ("filed") under a dimension in which it matches few classes. Few packets
 * then search its block of the bitmap, and the other blocks can be shared. The choice never affects
 * a verdict. */
/* indexing a rule that matches a larger share of the classes saves little */
#define FILED_SHARE 0.75

/* Returns the share of the dimension's classes that the rule accepts. It ignores exclusions, and
 * counts a class once for each of the rule's sets that has it. */
static double accepted_share(const struct builder *builder, size_t rule,
			     enum dfw_dimension dimension)
{
	const struct class_counts *counts = &builder->classes->counts[dimension];
	struct address_term term;
	double nr = 0;

	if (dimension >= DFW_DIM_L4) {
		const uint32_t set = match_of(builder, rule)->values[dimension - DFW_DIM_L4];

		if (set == ANY_SET)
			return 1;
		return (double)counts->nr_in_set[set] / counts->nr;
	}
	term = address_term(builder, rule, dimension);
	if (term.all)
		return 1;
	for (size_t i = 0; i < term.match->in.nr; i++)
		nr += counts->nr_in_set[term.match->in.items[i]];
	return nr / counts->nr;
}

static void file_rules(struct builder *builder)
{
	const size_t span_rules = rows_span_words(&builder->rows->rows) * 64;
	uint64_t **filed = builder->rows->filed;

	/* Own and foreign addresses are one dimension here: each packet has one of the two. */
	for (int i = 0; i < DFW_DIMENSIONS; i++) {
		if (i == DFW_DIM_LOCAL_FOREIGN)
			filed[i] = filed[DFW_DIM_LOCAL_OWN];
		else
			filed[i] = arena_alloc(&builder->rows->arena, row_bytes(builder->rows));
	}
	for (size_t rule = 0; rule < builder->list->nr; rule++) {
		uint64_t *chosen = NULL;
		double least = FILED_SHARE;

		for (enum dfw_dimension i = 0; i < DFW_DIMENSIONS; i++) {
			const double share =
				i == DFW_DIM_LOCAL_FOREIGN ? 1 : accepted_share(builder, rule, i);

			if (share < least) {
				least = share;
				chosen = filed[i];
			}
		}
		if (chosen)
			bitmap_set(chosen, rule);
		else
			builder->out->header.unfiled |= 1U << rule / span_rules;
	}
}

/* ---- The rule set ---------------------------------------------------------------------------- */

static void build_ruleset_hash(struct compiled_ruleset *ruleset)
{
	crypto_generichash_state state;

	digest_begin(&state);
	digest_add(&state, &ruleset->header, sizeof(ruleset->header));
	digest_add(&state, ruleset->rules,
		   (ruleset->header.nr_rules + 1) * sizeof(*ruleset->rules));
	digest_add(&state, ruleset->refs, ruleset->nr_refs * sizeof(*ruleset->refs));
	digest_add(&state, ruleset->chunks, ruleset->nr_chunks * sizeof(*ruleset->chunks));
	digest_end(&state, ruleset->header.hash);
}

static void build_dimension(struct builder *builder, enum dfw_dimension dimension)
{
	struct dfw_ruleset *header = &builder->out->header;

	builder->filed = builder->rows->filed[dimension];
	header->partition[dimension] = DFW_PART_IS_CLASS;
	/* Without rules nothing needs looking up. */
	if (builder->list->nr == 0) {
		header->base[dimension] = DFW_DIM_NOTHING;
	} else if (dimension == DFW_DIM_LOCAL_FOREIGN && same_local_rows(builder->list)) {
		header->base[dimension] = header->base[DFW_DIM_LOCAL_OWN];
		header->nr_parts[dimension] = header->nr_parts[DFW_DIM_LOCAL_OWN];
		header->partition[dimension] = header->partition[DFW_DIM_LOCAL_OWN];
		header->nr_buckets[dimension] = header->nr_buckets[DFW_DIM_LOCAL_OWN];
		if (header->only_listed & 1U << DFW_DIM_LOCAL_OWN)
			header->only_listed |= 1U << dimension;
		builder->out->partitions[dimension] = builder->out->partitions[DFW_DIM_LOCAL_OWN];
	} else if (dimension < DFW_DIM_L4) {
		build_addresses(builder, dimension);
	} else {
		build_values(builder, dimension);
	}
}

void ruleset_rows_free(struct ruleset_rows *rows)
{
	if (!rows)
		return;
	/* Once they are closed, the chunks belong to the compiled rule set. */
	if (!rows->rows.closed)
		free(rows->rows.chunks);
	arena_free(&rows->arena);
	free(rows);
}

/* The caller owns the contents of *ruleset, also after out_of_memory(). */
static void build_ruleset(struct compiler *compiler, const struct rule_list *list,
			  struct compiled_ruleset *ruleset)
{
	const bool is_fixed = compiler->policy->options.fixed;
	struct ruleset_rows *kept = must_have(calloc(1, sizeof(*kept)));
	struct rows *rows = &kept->rows;
	struct builder builder = {
		.compiler = compiler,
		.arena = &compiler->ruleset_scratch,
		.classes = &compiler->classes,
		.list = list,
		.rows = kept,
		.out = ruleset,
	};

	ruleset->rows = kept;
	charge_bytes(&builder, (list->nr + 1) * sizeof(struct dfw_rule_info));
	rows_open(rows, list->nr, &kept->arena);
	ruleset->header.span_shift = rows->span_shift;
	ruleset->header.nr_rules = (uint32_t)list->nr;
	ruleset->header.spaces = compiler->out->spaces;
	builder.bits = arena_alloc(builder.arena, row_bytes(kept));
	rule_infos_build(compiler, list, ruleset);
	file_rules(&builder);
	for (enum dfw_dimension dimension = 0; dimension < DFW_DIMENSIONS; dimension++)
		build_dimension(&builder, dimension);
	rows_close(rows, !is_fixed);
	ruleset->chunks = rows->chunks;
	ruleset->nr_chunks = rows->nr_chunks;
	ruleset->capacity_chunks = rows->capacity;
	if (is_fixed)
		ruleset_rows_free(TAKE_PTR(ruleset->rows));
	else
		build_ruleset_hash(ruleset);
}

void rulesets_build(struct compiler *compiler)
{
	struct compiled *out = compiler->out;

	out->rulesets = must_have(
		realloc(out->rulesets, (compiler->lists.nr + 1) * sizeof(*out->rulesets)));
	while (out->nr_rulesets < compiler->lists.nr) {
		const size_t i = out->nr_rulesets++;

		out->rulesets[i] = (struct compiled_ruleset){};
		build_ruleset(compiler, compiler->lists.items[i], &out->rulesets[i]);
		arena_free(&compiler->ruleset_scratch);
	}
}
