// SPDX-License-Identifier: GPL-2.0
/* Builds a rule set: for each class of addresses or ports, the bitmap of matching rules (a row).
 *
 * A dimension is a packet field that rules match. A set is a collection of addresses or ports, and
 * a "use" records that a rule refers to a set. Values that are in the same sets form a class.
 * Address classes form a tree in which a child inherits its parent's sets. The local address is
 * "own" if it belongs to the vport, and "foreign" otherwise, as with multicast. */
#include <stdlib.h>
#include <string.h>

#include <dfw/midstream.h>

#include "common/base/addr.h"
#include "policy/compile/compile.h"
#include "policy/compile/table_digest.h"
#include "policy/language/traffic.h"
#include "policy/compile/rows.h"
#include "common/base/sorted.h"
#include "common/base/util.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/followed.h"

struct builder {
	struct arena *arena; /* freed after the build */
	const struct rule_match *matches;
	const struct classes *classes;
	const struct rule_list *list;
	struct ruleset_rows *rows; /* kept after the build */
	uint64_t *base;		   /* the rules that accept every class of the dimension */
	uint64_t *bits;		   /* the row being made */
	const uint64_t *filed;	   /* the rules that use the dimension as their search index */
	struct compiled_ruleset *out;
};

static const struct rule_match *match_of(const struct builder *builder, size_t rule)
{
	return &builder->matches[builder->list->entries[rule] >> ENTRY_SHIFT];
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

/* ---- Which rules use a set ------------------------------------------------------------------- */

void set_uses_sort(struct set_uses *uses, uint32_t nr_sets, struct arena *arena,
		   struct arena *scratch)
{
	struct set_use *sorted = arena_new(arena, struct set_use, uses->nr + 1);
	uint32_t *begin = arena_new(scratch, uint32_t, nr_sets + 2);

	if (uses->nr > UINT32_MAX)
		out_of_memory();
	for (size_t i = 0; i < uses->nr; i++)
		begin[uses->items[i].set + 2]++;
	for (uint32_t set = 0; set < nr_sets; set++)
		begin[set + 2] += begin[set + 1];
	/* begin[set + 1] is the write cursor of its set, and ends as the start of the next set. */
	for (size_t i = 0; i < uses->nr; i++)
		sorted[begin[uses->items[i].set + 1]++] = uses->items[i];
	*uses = (struct set_uses){.items = sorted, .nr = uses->nr, .begin = begin};
}

/* Returns the first use of the set or of a later one. The uses are sorted. */
static const struct set_use *first_use(const struct set_uses *uses, uint32_t set)
{
	if (uses->begin)
		return &uses->items[uses->begin[set]];
	return &uses->items[LOWER_BOUND(i, 0, uses->nr, uses->items[i].set < set)];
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

/* Allocates the dimension's array of row references, one for each of `nr` classes. */
static struct dfw_row_ref *open_dimension(struct builder *builder, enum dfw_dimension dimension,
					  size_t nr)
{
	struct compiled_ruleset *out = builder->out;

	charge_bytes(builder, nr * sizeof(*out->refs));
	out->refs = must_have(realloc(out->refs, (out->nr_refs + nr) * sizeof(*out->refs)));
	out->header.nr_classes[dimension] = (uint32_t)nr;
	out->header.base[dimension] = (uint32_t)out->nr_refs;
	out->nr_refs += nr;
	return &out->refs[out->header.base[dimension]];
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
		.all = own && entry & ENTRY_OWN,
		.nothing = own && entry & ENTRY_NOT,
	};
}

/* ---- Addresses ------------------------------------------------------------------------------- */

/* Sets or clears in `bits` the rules that use the set. `bitmaps` is NULL, or from index_uses().
 * Returns the number of steps. */
static size_t mark_rules(const struct ruleset_rows *rows, const struct set_uses *uses,
			 uint64_t *const *bitmaps, uint32_t set, bool in, uint64_t *bits)
{
	const struct set_use *use = first_use(uses, set), *end = first_use(uses, set + 1);
	const uint64_t *bitmap = bitmaps ? bitmaps[set] : NULL;
	const size_t steps = bitmap ? row_words(rows) : (size_t)(end - use);

	for (size_t word = 0, words = bitmap ? row_words(rows) : 0; word < words; word++)
		bits[word] = in ? bits[word] | bitmap[word] : bits[word] & ~bitmap[word];
	for (; !bitmap && use < end; use++)
		if (in)
			bitmap_set(bits, use->user);
		else
			bitmap_clear(bits, use->user);
	return MAX(steps, 1);
}

/* Builds in `bits` the row of the class that is in these sets. `in` and `out` are optional results
 * of index_uses(), which pay off when many rows are built. Returns the number of steps. */
static size_t make_row(const struct ruleset_rows *rows, const struct address_rows *dimension,
		       uint64_t *const *in, uint64_t *const *out, const struct set_list *sets,
		       uint64_t *bits)
{
	size_t steps = 0;

	memcpy(bits, dimension->base, row_bytes(rows));
	for (uint32_t i = 0; i < sets->nr; i++)
		steps += mark_rules(rows, &dimension->in, in, sets->items[i], true, bits);
	for (uint32_t i = 0; dimension->out.nr && i < sets->nr; i++)
		steps += mark_rules(rows, &dimension->out, out, sets->items[i], false, bits);
	return steps;
}

/* Sorts the uses. Returns for each set its rules as a bitmap, or NULL if they are few. A set that
 * thousands of rules use (usually 0.0.0.0/0) is in most classes. Walking its uses for each class
 * would dominate the build. */
static uint64_t **index_uses(struct builder *builder, struct set_uses *uses)
{
	const uint32_t nr_sets = builder->classes->nr_address_sets;
	uint64_t **bitmaps = arena_new(builder->arena, uint64_t *, nr_sets + 1);

	set_uses_sort(uses, nr_sets, &builder->rows->arena, builder->arena);
	for (uint32_t set = 0; set < nr_sets; set++) {
		if (uses->begin[set + 1] - uses->begin[set] <= row_words(builder->rows) / 4)
			continue;
		bitmaps[set] = arena_alloc(builder->arena, row_bytes(builder->rows));
		mark_rules(builder->rows, uses, NULL, set, true, bitmaps[set]);
	}
	return bitmaps;
}

static void push_uses(struct builder *builder, struct set_uses *uses, const struct set_list *sets,
		      size_t rule)
{
	charge_bytes(builder, sets->nr * sizeof(struct set_use));
	for (size_t i = 0; i < sets->nr; i++)
		*list_push(builder->arena, uses) = (struct set_use){sets->items[i], (uint32_t)rule};
}

/* Records the sets that the rules use, and marks in `base` the rules that accept every class.
 * Returns whether all rules do. */
static bool address_terms(struct builder *builder, enum dfw_dimension dimension)
{
	struct address_rows *rows = &builder->rows->dimensions[dimension];
	bool unused = true;

	rows->base = arena_alloc(&builder->rows->arena, row_bytes(builder->rows));
	for (size_t rule = 0; rule < builder->list->nr; rule++) {
		const struct address_term term = address_term(builder, rule, dimension);

		unused &= term.all && !term.nothing && term.match->out.nr == 0;
		if (term.nothing)
			continue;
		if (term.all)
			bitmap_set(rows->base, rule);
		else
			push_uses(builder, &rows->in, &term.match->in, rule);
		push_uses(builder, &rows->out, &term.match->out, rule);
	}
	return unused;
}

/* A list of address classes without duplicates. */
struct class_list {
	uint32_t *items;
	size_t nr;
	bool *has; /* for each class, whether it is in `items` */
};

/* Adds the classes that the index has under this key. */
static void collect_classes(struct class_list *list, const struct set_uses *index, uint32_t key)
{
	for (uint32_t i = index->begin[key]; i < index->begin[key + 1]; i++) {
		const uint32_t class = index->items[i].user;

		if (!list->has[class])
			list->items[list->nr++] = class;
		list->has[class] = true;
	}
}

/* Adds the classes that are in one of the used sets while their parent class is not. */
static void collect_gainers(struct class_list *list, const struct classes *classes,
			    const struct set_uses *uses)
{
	for (size_t use = 0; use < uses->nr; use = uses->begin[uses->items[use].set + 1])
		collect_classes(list, &classes->gained_by, uses->items[use].set);
}

/* Makes the rows of all classes in the sets that the dimension's rules name. */
static void address_rows(struct builder *builder, struct address_rows *dimension,
			 struct dfw_row_ref *refs)
{
	const struct classes *classes = builder->classes;
	uint64_t **in = index_uses(builder, &dimension->in);
	uint64_t **out = index_uses(builder, &dimension->out);
	struct class_list affected = {
		.items = arena_new(builder->arena, uint32_t, classes->addresses->classes.nr),
		.has = arena_new(builder->arena, bool, classes->addresses->classes.nr),
	};

	collect_gainers(&affected, classes, &dimension->in);
	collect_gainers(&affected, classes, &dimension->out);
	for (size_t i = 0; i < affected.nr; i++) {
		const uint32_t class = affected.items[i];
		const struct set_list sets = address_space_sets(classes->addresses, class);

		charge_steps(builder,
			     make_row(builder->rows, dimension, in, out, &sets, builder->bits));
		refs[class] = add_row(builder, builder->bits);
		/* Children inherit the sets. */
		collect_classes(&affected, &classes->children, class);
	}
	/* The `begin` arrays are in the scratch arena, which is freed after the build. */
	dimension->in.begin = dimension->out.begin = NULL;
}

static void build_addresses(struct builder *builder, enum dfw_dimension dimension)
{
	struct address_rows *rows = &builder->rows->dimensions[dimension];
	uint32_t nr = builder->classes->capacity_addresses;
	struct dfw_row_ref *refs, rest;

	if (address_terms(builder, dimension)) {
		builder->out->header.base[dimension] = DFW_DIM_UNUSED;
		return;
	}
	rest = add_row(builder, rows->base);
	/* No rule accepts any class, present or future. */
	if (!dfw_row_spans(&rest) && rows->in.nr == 0) {
		builder->out->header.base[dimension] = DFW_DIM_NOTHING;
		return;
	}
	/* All classes have the same row, see dfw_row_of_class(). */
	if (dimension == DFW_DIM_LOCAL_FOREIGN && rows->in.nr == 0 && rows->out.nr == 0) {
		*open_dimension(builder, dimension, 1) = rest;
		return;
	}
	refs = open_dimension(builder, dimension, nr);
	rows->kept = true;
	/* Most classes of a large policy are in none of this list's sets. Future classes start with
	 * the same row, until ruleset_add_class() changes it. */
	for (uint32_t i = 0; i < nr; i++)
		refs[i] = rest;
	address_rows(builder, rows, refs);
}

static bool uses_any(const struct set_uses *uses, const struct set_list *sets)
{
	for (uint32_t i = 0; i < sets->nr; i++)
		if (first_use(uses, sets->items[i]) < first_use(uses, sets->items[i] + 1))
			return true;
	return false;
}

int ruleset_add_class(struct compiled_ruleset *ruleset, uint32_t class, const struct set_list *sets,
		      uint64_t *bits, struct row_changes *changes)
{
	struct ruleset_rows *rows = ruleset->rows;
	int r = 0;

	for (int i = 0; i < DFW_DIM_L4 && r == 0; i++) {
		struct address_rows *dimension = &rows->dimensions[i];
		struct row_change *change;
		uint32_t ref;

		if (!dimension->kept ||
		    (!uses_any(&dimension->in, sets) && !uses_any(&dimension->out, sets)))
			continue;
		ref = ruleset->header.base[i] + class;
		change = list_push(NULL, changes);
		*change = (struct row_change){.ruleset = changes->ruleset,
					      .ref = ref,
					      .chunk = (uint32_t)rows->rows.nr_chunks};
		make_row(rows, dimension, NULL, NULL, sets, bits);
		r = rows_add(&rows->rows, bits, rows->filed[i], &ruleset->refs[ref]);
		change->nr_chunks = (uint32_t)rows->rows.nr_chunks - change->chunk;
	}
	ruleset->nr_chunks = rows->rows.nr_chunks;
	return r;
}

/* ---- Services -------------------------------------------------------------------------------- */

/* Enters the rows of all classes of a dimension. Classes at the end with no rule are left out. */
static void enter_rows(struct builder *builder, enum dfw_dimension dimension,
		       const struct dfw_row_ref *refs, size_t nr)
{
	while (nr && !dfw_row_spans(&refs[nr - 1]))
		nr--;
	if (nr)
		memcpy(open_dimension(builder, dimension, nr), refs, nr * sizeof(*refs));
	else
		builder->out->header.base[dimension] = DFW_DIM_NOTHING;
}

static void build_values(struct builder *builder, enum dfw_dimension dimension)
{
	const size_t which = dimension - DFW_DIM_L4;
	const struct value_classes *classes = &builder->classes->values[which];
	bool unused = true, changed = true;
	struct dfw_row_ref *refs, last = {0};
	struct set_uses uses = {};

	memset(builder->base, 0, row_bytes(builder->rows));
	memset(builder->bits, 0, row_bytes(builder->rows));
	for (size_t rule = 0; rule < builder->list->nr; rule++) {
		const struct rule_match *match = match_of(builder, rule);
		uint32_t set = match->values[which];

		unused &= set == ANY_SET;
		if (set == ANY_SET)
			bitmap_set(builder->base, rule);
		else
			*list_push(builder->arena, &uses) = (struct set_use){set, (uint32_t)rule};
		if (set == ANY_SET || match->without_value[which])
			bitmap_set(builder->bits, rule);
	}
	if (unused) {
		builder->out->header.base[dimension] = DFW_DIM_UNUSED;
		return;
	}

	refs = arena_alloc(builder->arena, classes->nr * sizeof(*refs));
	set_uses_sort(&uses, builder->classes->nr_value_sets[which], builder->arena,
		      builder->arena);
	refs[0] = add_row(builder, builder->bits);
	memcpy(builder->bits, builder->base, row_bytes(builder->rows));
	for (size_t i = 0; i < classes->nr_steps; i++) {
		const struct value_step *step = &classes->steps[i];

		for (size_t j = 0; j < step->nr_events; j++) {
			uint32_t set = classes->events[step->first_event + j].set;

			charge_steps(builder, 1 + uses.begin[set + 1] - uses.begin[set]);
			for (uint32_t use = uses.begin[set]; use < uses.begin[set + 1]; use++) {
				const uint32_t rule = uses.items[use].user;

				builder->bits[rule / 64] ^= 1ULL << rule % 64;
				changed = true;
			}
		}
		if (!step->first)
			continue;
		if (changed)
			last = add_row(builder, builder->bits);
		changed = false;
		refs[step->class] = last;
	}
	enter_rows(builder, dimension, refs, classes->nr);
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
	const struct classes *classes = builder->classes;
	struct address_term term;
	double nr = 0;

	if (dimension >= DFW_DIM_L4) {
		const struct value_classes *values = &classes->values[dimension - DFW_DIM_L4];
		const uint32_t set = match_of(builder, rule)->values[dimension - DFW_DIM_L4];

		if (set == ANY_SET)
			return 1;
		return (double)values->nr_in_set[set] / values->nr;
	}
	term = address_term(builder, rule, dimension);
	if (term.all)
		return 1;
	for (size_t i = 0; i < term.match->in.nr; i++)
		nr += classes->nr_in_set[term.match->in.items[i]];
	return nr / (double)classes->addresses->classes.nr;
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

/* ---- Rules ----------------------------------------------------------------------------------- */

static uint8_t rule_flags(const struct policy *policy, const struct rule *rule)
{
	uint8_t flags = 0;

	if (rule->log)
		flags |= DFW_RULE_LOG;
	if (rule->stateless)
		flags |= DFW_RULE_STATELESS;
	if (rule->limit_per_source)
		flags |= DFW_RULE_LIMIT_SOURCE;
	if (rule->tier == policy->first)
		flags |= DFW_RULE_BUILT_IN;
	if (rule->names)
		flags |= DFW_RULE_NAMES;
	if (rule->traffic->helpers[0].kind)
		flags |= DFW_RULE_HELPERS;
	if (rule_asks_header(rule))
		flags |= DFW_RULE_FIELDS;
	return flags;
}

/* Whether the rule lets the VM query its remote host names through the DNS filter (`guard-dns`). A
 * tenant's rule does not: the filter is the operator's defence against DNS tunnels, and a tenant
 * could allow a domain of its own. */
static bool allows_queries(const struct rule *rule, enum dfw_direction direction)
{
	const struct operand_list *remote = direction == DFW_IN ? &rule->from : &rule->to;

	if (!rule->names || rule->action != DFW_ACTION_ALLOW || tier_is_tenant(rule->tier))
		return false;
	list_for_each (operand, remote)
		if (operand->fqdn || (operand->kind == OPERAND_GROUP && operand->group->has_names))
			return true;
	return false;
}

static bool has_all_addresses(const struct operand_list *side)
{
	list_for_each (operand, side) {
		const uint32_t no_bits = addr_is_v4(&operand->address) ? DFW_V4_PREFIX_BITS : 0;
		const bool is_family = operand->kind == OPERAND_PREFIX && !operand->range &&
				       operand->prefix_bits == no_bits;

		if (operand->kind != OPERAND_ANY && !is_family)
			return false;
	}
	return true;
}

/* A rule names ports if it has fewer of them than a client chooses from. */
static enum dfw_rule_scope scope_of_rule(const struct rule *rule)
{
	uint32_t nr_ports = 0;

	if (rule->traffic->any) {
		const bool has_all = has_all_addresses(&rule->from) && has_all_addresses(&rule->to);

		return has_all ? DFW_SCOPE_ALL : DFW_SCOPE_WIDE;
	}
	/* These rules cannot keep a flow whose beginning they have not seen. */
	if (rule->stateless || rule->server_name)
		return DFW_SCOPE_WIDE;
	list_for_each (range, &rule->traffic->values)
		if (range->low < DFW_L4_UDP)
			nr_ports += MIN(range->high, DFW_L4_UDP - 1U) - range->low + 1;
	if (nr_ports > DFW_LAST_EPHEMERAL - DFW_FIRST_EPHEMERAL)
		return DFW_SCOPE_WIDE;
	return DFW_SCOPE_PORTS;
}

/* dfwd revalidates the flows that these tiers keep, see loader/services/service_flows.c. */
static bool is_of_kubernetes(const struct tier *tier)
{
	return streq(tier->place.file, FOLLOWED_FOLDER KUBE_FOLLOWER) ||
	       streq(tier->place.file, FOLLOWED_FOLDER KUBE_FOLLOWER FOLLOWED_LAST);
}

static void build_infos(struct builder *builder, const struct policy *policy)
{
	const struct default_rule *fallback = &policy->defaults[builder->list->direction];
	const char *in_or_out = builder->list->direction == DFW_IN ? "in" : "out";
	size_t nr = builder->list->nr, next = nr;
	struct dfw_rule_info *infos = must_have(calloc(nr + 1, sizeof(*infos)));

	builder->out->rules = infos;
	infos[nr].next_resolver = DFW_NO_RESOLVER;
	for (size_t i = nr; i-- > 0;) {
		const struct rule *rule = match_of(builder, i)->rule;
		struct dfw_rule_info *info = &infos[i];

		/* `next` is the first rule of the following tier. */
		if (i + 1 < nr && match_of(builder, i + 1)->rule->tier != rule->tier)
			next = i + 1;
		info->id = rule->id;
		info->action = rule->action;
		info->on_change = rule->on_change;
		info->confined = tier_is_confined(rule->tier);
		if (info->confined && rule->on_change == DFW_ON_CHANGE_KEEP &&
		    !is_of_kubernetes(rule->tier))
			info->on_change = DFW_ON_CHANGE_KEEP_UNMATCHED;
		/* A label may arrive before the policy that allows it. */
		if (rule->action == DFW_ACTION_DROP && is_of_kubernetes(rule->tier))
			info->on_change = DFW_ON_CHANGE_SUSPEND;
		info->text_hash = rule->text_hash;
		info->flags = rule_flags(policy, rule);
		memcpy(info->helpers, rule->traffic->helpers, sizeof(info->helpers));
		if (rule->server_name)
			info->helpers[0].kind = DFW_HELPER_HELLO;
		info->public_only = rule->public_only;
		info->allows_queries = allows_queries(rule, builder->list->direction);
		info->scope = scope_of_rule(rule);
		info->dormant = rule->dormant;
		builder->out->header.has_dormant |= rule->dormant;
		info->tier = (uint16_t)rule->tier->index;
		info->next_tier = rule->action == DFW_ACTION_PASS ? (uint16_t)next : 0;
		info->next_resolver = infos[i + 1].next_resolver;
		if (rule->resolver && builder->list->direction == DFW_OUT)
			info->next_resolver = (uint16_t)i;
		if (rule->action == DFW_ACTION_PASS)
			builder->out->header.nr_passes++;
		info->max_flows = rule->max_flows;
		info->new_flows = rule->limit;
		info->limit_seconds = rule->limit_seconds;
		info->burst = rule->burst ? rule->burst : rule->limit;
		snprintf(info->name, sizeof(info->name), "%s/%s", rule->tier->name, rule->name);
	}
	infos[nr].id = policy_rule_id("default", in_or_out);
	infos[nr].action = fallback->given ? fallback->action : DFW_ACTION_DROP;
	infos[nr].flags = DFW_RULE_DEFAULT;
	infos[nr].scope = DFW_SCOPE_ALL;
	if (fallback->log)
		infos[nr].flags |= DFW_RULE_LOG;
	infos[nr].tier = (uint16_t)policy->tiers.nr;
	snprintf(infos[nr].name, sizeof(infos[nr].name), "default %s", in_or_out);
}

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

/* Own and foreign local addresses differ only if a rule selects or excludes the vport itself. */
static bool same_local_rows(const struct rule_list *list)
{
	uint32_t flags = 0;

	for (size_t i = 0; i < list->nr; i++)
		flags |= list->entries[i] & (ENTRY_OWN | ENTRY_NOT);
	return list->no_addresses || flags == 0;
}

static void build_dimension(struct builder *builder, enum dfw_dimension dimension)
{
	struct dfw_ruleset *header = &builder->out->header;

	builder->filed = builder->rows->filed[dimension];
	/* Without rules nothing needs looking up. */
	if (builder->list->nr == 0) {
		header->base[dimension] = DFW_DIM_NOTHING;
	} else if (dimension == DFW_DIM_LOCAL_FOREIGN && same_local_rows(builder->list)) {
		header->base[dimension] = header->base[DFW_DIM_LOCAL_OWN];
		header->nr_classes[dimension] = header->nr_classes[DFW_DIM_LOCAL_OWN];
	} else if (dimension < DFW_DIM_L4) {
		build_addresses(builder, dimension);
	} else {
		build_values(builder, dimension);
	}
}

/* Whether the rule set needs a row for each class of the dimension. */
static bool uses_dimension(const struct builder *builder, enum dfw_dimension dimension)
{
	bool has_all = false, has_none = false;

	if (dimension == DFW_DIM_LOCAL_FOREIGN && same_local_rows(builder->list))
		return false;
	for (size_t rule = 0; rule < builder->list->nr; rule++) {
		struct address_term term;

		if (dimension >= DFW_DIM_L4) {
			if (match_of(builder, rule)->values[dimension - DFW_DIM_L4] != ANY_SET)
				return true;
			continue;
		}
		term = address_term(builder, rule, dimension);
		if (term.nothing || (!term.all && term.match->in.nr == 0))
			has_none = true;
		else if (term.all && term.match->out.nr == 0)
			has_all = true;
		else
			return true;
	}
	return has_all && has_none && dimension != DFW_DIM_LOCAL_FOREIGN;
}

uint64_t ruleset_class_bytes(const struct rule_match *matches, const struct classes *classes,
			     const struct rule_list *list)
{
	const struct builder builder = {.matches = matches, .list = list};
	uint64_t nr = 0;

	for (enum dfw_dimension dimension = 0; dimension < DFW_DIMENSIONS; dimension++) {
		if (!uses_dimension(&builder, dimension))
			continue;
		if (dimension < DFW_DIM_L4)
			nr += classes->capacity_addresses;
		else
			nr += classes->values[dimension - DFW_DIM_L4].nr;
	}
	return nr * sizeof(struct dfw_row_ref);
}

void ruleset_rows_free(struct ruleset_rows *rows)
{
	if (!rows)
		return;
	free(rows->rows.chunks);
	arena_free(&rows->arena);
	free(rows);
}

void ruleset_build(const struct policy *policy, const struct rule_match *matches,
		   const struct classes *classes, const struct rule_list *list,
		   struct compiled_ruleset *ruleset, struct arena *scratch)
{
	struct ruleset_rows *kept = must_have(calloc(1, sizeof(*kept)));
	struct rows *rows = &kept->rows;
	struct builder builder = {
		.arena = scratch,
		.matches = matches,
		.classes = classes,
		.list = list,
		.rows = kept,
		.out = ruleset,
	};

	*ruleset = (struct compiled_ruleset){.rows = kept};
	charge_bytes(&builder, (list->nr + 1) * sizeof(struct dfw_rule_info));
	charge_steps(&builder, classes->nr_address_sets);
	rows_open(rows, list->nr, &kept->arena);
	ruleset->header.span_shift = rows->span_shift;
	ruleset->header.nr_rules = (uint32_t)list->nr;
	ruleset->header.spaces = classes->spaces;
	builder.base = arena_alloc(scratch, row_bytes(kept));
	builder.bits = arena_alloc(scratch, row_bytes(kept));
	build_infos(&builder, policy);
	file_rules(&builder);
	for (enum dfw_dimension dimension = 0; dimension < DFW_DIMENSIONS; dimension++)
		build_dimension(&builder, dimension);
	rows_close(rows);
	ruleset->chunks = rows->chunks;
	ruleset->nr_chunks = rows->nr_chunks;
	ruleset->capacity_chunks = rows->capacity;
	build_ruleset_hash(ruleset);
}
