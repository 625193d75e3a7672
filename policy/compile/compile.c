// SPDX-License-Identifier: GPL-2.0
/* Compiles a policy and a list of vports into class tables and rule sets.
 *
 * A set is the addresses or ports that an operand or a service selects; a derived set is a formula
 * over other sets. Values that are in the same sets form a class, and a row is the bitmap of the
 * rules that match a class. A rule's local end is the vport's side: `to` inbound, `from`
 * outbound. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "policy/compile/compile_job.h"
#include "policy/compile/peer_sets.h"
#include "policy/language/parser.h"
#include "policy/language/traffic.h"
#include "policy/compile/table_digest.h"
#include "common/base/util.h"

/*
 * The compiler's steps, in order:
 *   - Find the vports that each rule selects (vport_bitmaps.c).
 *   - Build each vport's list of rules; equal lists are shared.
 *   - Collect the sets that these rules use. A rule in no list of this host gets no sets.
 *   - Derive the classes of addresses and values (address_space.c, value_classes.c).
 *   - Build the rows of each list (ruleset.c).
 */

/* Reports an error about a vport. Its name takes the place of the file name. */
#define vport_error(compiler, vport, ...) \
	errors_add((compiler)->errors, &(struct place){.file = (vport)}, __VA_ARGS__)

/* ---- Vports ---------------------------------------------------------------------------------- */

static void check_space_addresses(struct compiler *compiler, struct hash_table *by_address,
				  const struct policy_vport *vport, uint64_t space)
{
	for (size_t i = 0; i < vport->nr_addresses; i++) {
		const struct space_address key = {vport->addresses[i], space};
		const struct policy_vport *first;
		char text[ADDR_TEXT_LEN];

		if (!vport_keeps(vport, i))
			continue;
		first = hash_table_add(&compiler->scratch, by_address,
				       arena_copy(&compiler->scratch, &key, sizeof(key)),
				       sizeof(key), (void *)vport);
		if (first != vport)
			vport_error(compiler, vport->name,
				    "address %s belongs to vport '%s' already",
				    addr_format(&key.address, text), first->name);
	}
}

static void check_vports(struct compiler *compiler)
{
	struct hash_table by_address = {0};

	for (size_t i = 0; i < compiler->nr_vports; i++)
		for (size_t k = 0; k < vport_nr_spaces(&compiler->vports[i]); k++)
			check_space_addresses(compiler, &by_address, &compiler->vports[i],
					      vport_space(&compiler->vports[i], k));
}

static void list_vports(struct compiler *compiler)
{
	struct compiled *out = compiler->out;

	out->vports = must_have(calloc(compiler->nr_vports + 1, sizeof(*out->vports)));
	for (size_t i = 0; i < compiler->nr_vports; i++) {
		const struct policy_vport *vport = &compiler->vports[i];
		struct compiled_vport *compiled = &out->vports[out->nr_vports];

		if (!vport->here)
			continue;
		compiled->vport = i;
		out->nr_vports++;
		out->spaces |= vport_needs_spaces(vport);
		if (!compiler->measures &&
		    profile_of_vport(compiler->policy, vport, &compiled->profile) < 0)
			vport_error(compiler, vport->name,
				    "unknown profile '%s', the policy must define it",
				    vport->profile);
	}
}

/* ---- Lists ----------------------------------------------------------------------------------- */

bool operand_has_addresses(const struct compiler *compiler, const struct operand *operand)
{
	return operand->kind == OPERAND_PREFIX ||
	       (operand->kind == OPERAND_GROUP &&
		compiler->groups[operand->group->index].has_addresses);
}

static bool operand_is_mixed(const struct compiler *compiler, const struct operand *operand)
{
	return operand_has_exceptions(operand) && operand_has_addresses(compiler, operand) &&
	       (operand->group->has_vports || operand->group->excepts_vports);
}

bool end_is_mixed(const struct compiler *compiler, const struct operand_list *list)
{
	for (size_t i = 0; i < list->nr; i++)
		if (operand_is_mixed(compiler, &list->items[i]))
			return true;
	return false;
}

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

/* Prepares to test operands against one vport. The result is valid until the next call. */
static struct vport_query query_vport(struct compiler *compiler, const struct policy_vport *vport)
{
	if (compiler->telling.nr)
		memset(compiler->known, 0, compiler->policy->groups.nr);
	return (struct vport_query){vport, compiler->known};
}

/* Gives a vport its list of rules. Vports with equal lists share one. */
static void assign_list(struct compiler *compiler, struct compiled_vport *vport,
			enum dfw_direction direction, struct set_list *entries)
{
	const struct vport_query query = query_vport(compiler, &compiler->vports[vport->vport]);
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
		.selected = arena_alloc(&compiler->scratch, bytes),
	};

	for (uint32_t i = 0; i < nr; i++) {
		bitmap_set(builder.here, vports[i].vport);
		builder.positions[vports[i].vport] = i;
	}
	for (size_t i = 0; i < compiler->nr_rules; i++) {
		const struct rule *rule = compiler->rules[i];

		if (i == 0 || compiler->rules[i - 1]->tier != rule->tier)
			match_vports(compiler, &rule->tier->applied_to, &builder.confined);
		match_vports(compiler, &rule->applied_to, &builder.applied);
		if (rule->direction != RULE_OUT)
			add_entries(&builder, i, rule, DFW_IN);
		if (rule->direction != RULE_IN)
			add_entries(&builder, i, rule, DFW_OUT);
	}
	return builder.lists;
}

static void build_lists(struct compiler *compiler)
{
	const size_t nr_groups = compiler->policy->groups.nr;
	const struct compiled *out = compiler->out;
	struct set_list *lists =
		compile_list_entries(compiler, out->vports, out->nr_vports,
				     arena_new(&compiler->scratch, bool, nr_groups));

	compiler->known = arena_alloc(&compiler->scratch, nr_groups);
	for (size_t i = 0; i < out->nr_vports; i++)
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
			assign_list(compiler, &out->vports[i], (enum dfw_direction)direction,
				    &lists[i * DFW_DIRECTIONS + (size_t)direction]);
}

void note_tenant_tier(struct compiled_vport *vport, const struct tier *tier)
{
	uint16_t *blocks = vport->tier_blocks;

	memmove(blocks + 1, blocks, (DFW_VPORT_TIER_BLOCKS - 1) * sizeof(*blocks));
	blocks[0] = (uint16_t)(tier->closing->id >> DFW_RULE_BLOCK_SHIFT);
}

static void note_tenant_tiers(struct compiler *compiler)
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

/* ---- Sets ------------------------------------------------------------------------------------ */

/* The hash key of an address set that is neither a pattern nor a tag expression. It has no padding,
 * and its zero bytes keep it distinct from all string keys. */
struct address_set_key {
	const struct group *group;
	struct dfw_addr address;
	uint32_t prefix_bits;
	uint16_t kind;
	uint16_t with_vports;
};

struct characters {
	LIST_OF(char);
};

static void append_text(struct arena *arena, struct characters *out, const char *text)
{
	for (const char *at = text; *at; at++)
		*list_push(arena, out) = *at;
}

static void append_tag(struct arena *arena, struct characters *out, const struct tag_expr *expr)
{
	static const char *const marks[] = {[TAG_NOT] = "!(", [TAG_AND] = "&(", [TAG_OR] = "|("};
	char head[32];

	if (expr->text) {
		snprintf(head, sizeof(head), "%zu%c", strlen(expr->text),
			 expr->pattern ? '*' : ':');
		append_text(arena, out, head);
		append_text(arena, out, expr->text);
		if (expr->nocase)
			append_text(arena, out, "~");
		return;
	}
	append_text(arena, out, marks[expr->kind]);
	list_for_each (child, &expr->children)
		append_tag(arena, out, *child);
	append_text(arena, out, ")");
}

/* Encodes a tag expression as text that is unambiguous for any keys and values. */
static const char *tag_text(struct compiler *compiler, const struct tag_expr *expr)
{
	struct characters text = {};

	append_tag(&compiler->scratch, &text, expr);
	*list_push(&compiler->scratch, &text) = '\0';
	return text.items;
}

/* Finds or creates the set of an operand. Different operands get different sets even if their
 * addresses are equal now, since vports may change. Returns false if the set can never hold an
 * address. */
static bool address_set(struct compiler *compiler, const struct operand *operand, bool with_vports,
			uint32_t *id)
{
	struct address_set_key key = {.kind = (uint16_t)operand->kind};
	struct hash_table *by_key = &compiler->address_set_by_key;
	const char *text = NULL;
	bool is_new;

	key.with_vports = with_vports && operand->kind != OPERAND_PREFIX &&
			  (operand->kind != OPERAND_GROUP || operand->group->has_vports);
	if (!key.with_vports && !operand_has_addresses(compiler, operand))
		return false;
	if (operand->kind == OPERAND_TAG) {
		text = tag_text(compiler, operand->tag);
	} else if (operand->kind == OPERAND_VPORT) {
		text = arena_printf(&compiler->scratch, "*%s", operand->pattern);
	} else if (operand->kind == OPERAND_VM) {
		text = arena_printf(&compiler->scratch, "%c%s", operand->nocase ? '~' : '=',
				    operand->pattern);
	} else if (operand->kind == OPERAND_NETWORK) {
		text = arena_printf(&compiler->scratch, "%%%s", operand->pattern);
	} else if (operand->range) {
		text = arena_printf(&compiler->scratch, "-%s", operand->range->text);
	} else if (operand->kind == OPERAND_PREFIX) {
		key.prefix_bits = operand->prefix_bits;
		key.address = operand->address;
	} else if (operand->kind == OPERAND_GROUP) {
		key.group = operand->group;
	} else if (operand->with_machines) {
		text = "!" POLICY_MACHINE;
	}
	if (operand->within)
		text = arena_printf(&compiler->scratch, "@%zu %s", operand->within->index, text);
	if (text)
		is_new = hash_table_number(&compiler->scratch, by_key, text, strlen(text), id);
	else
		is_new = hash_table_number(&compiler->scratch, by_key, &key, sizeof(key), id);
	if (is_new)
		*list_push(&compiler->arena, &compiler->address_sets) =
			(struct address_set){.operand = operand, .with_vports = key.with_vports};
	return true;
}

/* The role in which a rule tests an address. It is part of a hash key, so it has no padding. */
struct set_role {
	/* set if the address belongs to the vports of this rule list */
	const struct rule_list *own;
	/* the address is the remote one, so vport selectors match by address */
	uint32_t remote;
	/* an address with an uncertain owner matches every vport selector */
	uint32_t ambiguous;
};

/* Finds or creates the derived set with this formula. */
static uint32_t derived_set(struct compiler *compiler, struct derived_set formula)
{
	const size_t nr = compiler->address_sets.nr;
	struct set_list key = {};

	meter_add(&compiler->meter, QUOTA_ENTRIES, formula.in.nr + formula.out.nr);
	/* This first word keeps the key distinct from those that begin with a string or a
	 * pointer. */
	*list_push(&compiler->scratch, &key) = UINT32_MAX;
	*list_push(&compiler->scratch, &key) = formula.any ? ANY_SET : (uint32_t)formula.in.nr;
	for (size_t i = 0; i < formula.in.nr + formula.out.nr; i++)
		*list_push(&compiler->scratch, &key) =
			i < formula.in.nr ? formula.in.items[i]
					  : formula.out.items[i - formula.in.nr];
	formula.set = compile_keyed_set(compiler, key.items, key.nr * sizeof(*key.items),
					&(struct address_set){});
	if (formula.set == nr) {
		formula.in.items = arena_copy(&compiler->arena, &key.items[2],
					      (key.nr - 2) * sizeof(*key.items));
		formula.out.items = formula.in.items + formula.in.nr;
		*list_push(&compiler->arena, &compiler->derived) = formula;
	}
	return formula.set;
}

/* Returns the set of the addresses whose owner is uncertain. */
static uint32_t ambiguous_set(struct compiler *compiler)
{
	static const struct operand any_vport = {.kind = OPERAND_ANY_VPORT};
	const struct address_set ambiguous = {
		.operand = &any_vport, .with_vports = true, .ambiguous = true, .remote = true};

	return compile_keyed_set(compiler, "?", 1, &ambiguous);
}

static uint32_t excepting_set(struct compiler *compiler, const struct group *group,
			      struct set_role role);

/* Appends to `sets` the address sets of the list's negated operands, or of its positive ones if
 * `negated` is false. If the list belongs to a `group`, its literal prefixes share one set. */
static void list_sets(struct compiler *compiler, const struct group *group,
		      const struct operand_list *list, bool negated, struct set_role role,
		      struct set_list *sets)
{
	const struct address_set direct = {
		.direct = list, .group = group, .remote = role.remote, .local = !role.remote};
	const struct vport_query own = {role.own ? role.own->vport : NULL, compiler->known};
	bool names_vports = false;
	uint32_t set;

	meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, list->nr);
	if (group && compiler->groups[group->index].has_addresses) {
		const struct address_set_key key = {.group = group, .kind = UINT16_MAX - negated};

		*list_push(&compiler->scratch, sets) =
			compile_keyed_set(compiler, &key, sizeof(key), &direct);
	}
	list_for_each (operand, list) {
		if (operand->negated != negated || operand->kind == OPERAND_ANY ||
		    (group && operand->kind == OPERAND_PREFIX))
			continue;
		if (role.own && !operand_is_mixed(compiler, operand) &&
		    vport_meant(&own, operand)) {
			set = derived_set(compiler, (struct derived_set){.any = true});
		} else if (operand_has_exceptions(operand)) {
			if (!role.remote && !operand_has_addresses(compiler, operand))
				continue;
			set = excepting_set(compiler, operand->group, role);
		} else if (address_set(compiler, operand, role.remote, &set)) {
			compiler->address_sets.items[set].remote |= role.remote;
			compiler->address_sets.items[set].local |= !role.remote;
			names_vports |= compiler->address_sets.items[set].with_vports;
		} else {
			continue;
		}
		*list_push(&compiler->scratch, sets) = set;
	}
	if (names_vports && role.ambiguous)
		*list_push(&compiler->scratch, sets) = ambiguous_set(compiler);
}

/* Returns the set of a group with exceptions. It is a formula over other sets, so the exceptions
 * also apply to members and vports that are added at run time. */
static uint32_t excepting_set(struct compiler *compiler, const struct group *group,
			      struct set_role role)
{
	const struct {
		const struct group *group;
		struct set_role role;
	} key = {group, role};
	uint32_t *known = hash_table_find(&compiler->derived_by_role, &key, sizeof(key));
	struct derived_set formula = {};

	if (known)
		return *known;
	list_sets(compiler, group, &group->members, false, role, &formula.in);
	role.ambiguous = role.remote && !role.ambiguous;
	list_sets(compiler, group, &group->exceptions, true, role, &formula.out);
	known = arena_new(&compiler->scratch, uint32_t, 1);
	*known = derived_set(compiler, formula);
	hash_table_add(&compiler->scratch, &compiler->derived_by_role,
		       arena_copy(&compiler->scratch, &key, sizeof(key)), sizeof(key), known);
	return *known;
}

/* Builds the sets of one end of a rule. At the remote end, `any` matches every address. */
static void match_addresses(struct compiler *compiler, const struct operand_list *list,
			    struct set_role role, struct address_match *match)
{
	bool all = true;

	if (match->known)
		return;
	match->known = true;
	for (size_t i = 0; i < list->nr; i++) {
		all &= list->items[i].negated;
		match->any |= list->items[i].kind == OPERAND_ANY;
	}
	match->any |= all;
	list_sets(compiler, NULL, list, false, role, &match->in);
	role.ambiguous = role.remote && !role.ambiguous;
	list_sets(compiler, NULL, list, true, role, &match->out);
}

/* Builds the sets of a rule's remote end. An address with an uncertain owner may belong to any
 * vport, so it counts as inside or outside each group, whichever denies more. `pass` is treated
 * like `allow`, since it exempts from later rules. */
static void match_remote(struct compiler *compiler, const struct rule *rule, enum rule_end end,
			 struct address_match *match)
{
	const bool denies = rule->action == DFW_ACTION_DROP || rule->action == DFW_ACTION_REJECT;

	match_addresses(compiler, operands_of(rule, end),
			(struct set_role){.remote = true, .ambiguous = denies}, match);
}

/* Whether the list matches exactly the addresses of the vports that it selects. */
static bool is_union_of_vports(const struct compiler *compiler, const struct operand_list *list)
{
	list_for_each (operand, list)
		if (operand->negated || operand_has_exceptions(operand) ||
		    operand_has_addresses(compiler, operand))
			return false;
	return true;
}

/* Builds match->common[end]. An address has no values if its owner is uncertain, or if it has
 * joined a group at run time, so a denial matches it. An address that the end excludes stays
 * excluded, even if a matching peer shares it. */
static void match_beside_peers(struct compiler *compiler, struct rule_match *match,
			       enum rule_end end)
{
	const struct operand_list *operands = operands_of(match->rule, end);
	struct address_match *common = &match->common[end], *whole = &match->remote[end];
	struct derived_set others = {.any = true};

	if (rule_denies(match->rule)) {
		*list_push(&compiler->scratch, &common->in) = ambiguous_set(compiler);
		list_sets(compiler, NULL, operands, false, (struct set_role){}, &common->in);
	}
	if (is_union_of_vports(compiler, operands))
		return;
	match_remote(compiler, match->rule, end, whole);
	*list_push(&compiler->scratch, &others.out) =
		derived_set(compiler, (struct derived_set){.in = whole->in, .out = whole->out});
	*list_push(&compiler->scratch, &common->out) = derived_set(compiler, others);
}

/* Builds the sets of the remote end of the list's n-th rule, which has `same` or `different`. */
static void match_peers(struct compiler *compiler, struct rule_list *list, size_t n,
			enum rule_end end)
{
	struct rule_match *match = &compiler->matches[list->entries[n] >> ENTRY_SHIFT];
	struct set_list peers, *in;

	if (!match->partition[end]) {
		match->partition[end] = peer_sets_partition(compiler, match->rule, end);
		match_beside_peers(compiler, match, end);
	}
	if (!list->remote) {
		meter_add(&compiler->meter, QUOTA_TABLE_BYTES, list->nr * sizeof(*list->remote));
		list->remote = arena_new(&compiler->scratch, struct address_match, list->nr);
	}
	list->remote[n].out = match->common[end].out;
	in = &list->remote[n].in;
	peers = peer_sets_matching(compiler, match->partition[end], list->vport);
	in->capacity = peers.nr + match->common[end].in.nr;
	meter_add(&compiler->meter, QUOTA_TABLE_BYTES, in->capacity * sizeof(*in->items));
	in->items = arena_new(&compiler->scratch, uint32_t, in->capacity);
	list_for_each (set, &peers)
		in->items[in->nr++] = *set;
	list_for_each (set, &match->common[end].in)
		in->items[in->nr++] = *set;
}

/* Returns the condition that an address meets if it matches as an own one, or as a foreign one. */
static struct address_match match_either(struct compiler *compiler, const struct address_match *own,
					 const struct address_match *foreign)
{
	const struct derived_set as_own = {.any = own->any, .in = own->in, .out = own->out};
	const struct derived_set as_foreign = {.in = foreign->in, .out = foreign->out};
	const uint32_t own_set = derived_set(compiler, as_own);
	const uint32_t foreign_set = derived_set(compiler, as_foreign);
	struct address_match either = {.known = true};

	*list_push(&compiler->scratch, &either.in) = own_set;
	*list_push(&compiler->scratch, &either.in) = foreign_set;
	return either;
}

/* Builds the sets of the local end of the list's n-th rule. */
static void match_local(struct compiler *compiler, struct rule_list *list, size_t n)
{
	const enum rule_end end = list->direction == DFW_IN ? END_TO : END_FROM;
	struct rule_match *match = &compiler->matches[list->entries[n] >> ENTRY_SHIFT];
	const struct operand_list *operands = operands_of(match->rule, end);

	match_addresses(compiler, operands, (struct set_role){}, &match->local[end]);
	if (!compiler->telling.nr || !end_is_mixed(compiler, operands))
		return;
	if (!list->own) {
		list->own = arena_new(&compiler->scratch, struct address_match, list->nr);
		list->foreign = arena_new(&compiler->scratch, struct address_match, list->nr);
		query_vport(compiler, list->vport);
	}
	match_addresses(compiler, operands, (struct set_role){.own = list}, &list->own[n]);
	if (rule_covers_foreign(match->rule, list->direction) && !list->no_addresses)
		list->foreign[n] = match_either(compiler, &list->own[n], &match->local[end]);
}

/* Finds or creates the set of these ranges, which must last as long as the scratch memory. */
static uint32_t value_set(struct compiler *compiler, enum value_dimension dimension,
			  const struct range_list *ranges)
{
	struct value_sets *sets = &compiler->values[dimension];
	uint32_t id;

	meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, ranges->nr);
	if (hash_table_number(&compiler->scratch, &sets->by_ranges, ranges->items,
			      ranges->nr * sizeof(*ranges->items), &id)) {
		meter_add(&compiler->meter, QUOTA_ENTRIES, ranges->nr);
		*list_push(&compiler->scratch, sets) = *ranges;
	}
	return id;
}

static void match_values(struct compiler *compiler, struct rule_match *match)
{
	const struct traffic *traffic = match->rule->traffic;
	struct range_list fields = {};

	if (match->values_known)
		return;
	match->values_known = true;
	match->without_value[VALUES_SOURCE] = traffic->portless;
	traffic_fields(&compiler->scratch, match->rule, &fields);
	meter_add(&compiler->meter, QUOTA_TABLE_BYTES, fields.capacity * sizeof(*fields.items));
	if (fields.nr)
		match->values[VALUES_FIELDS] = value_set(compiler, VALUES_FIELDS, &fields);
	else
		match->values[VALUES_FIELDS] = ANY_SET;
	if (traffic->any)
		match->values[VALUES_SERVICE] = ANY_SET;
	else
		match->values[VALUES_SERVICE] =
			value_set(compiler, VALUES_SERVICE, &traffic->values);
	if (traffic->any_source)
		match->values[VALUES_SOURCE] = ANY_SET;
	else
		match->values[VALUES_SOURCE] =
			value_set(compiler, VALUES_SOURCE, &traffic->sources);
}

static void build_sets(struct compiler *compiler)
{
	/* This set holds every source port, so that class 0 is left for protocols without ports.
	 * One rule may match icmp, and tcp from port 53 only. */
	static struct range every = {DFW_L4_SOURCE_TCP, DFW_L4_FIELDS - 1};

	for (size_t i = 0; i < compiler->lists.nr; i++) {
		struct rule_list *list = compiler->lists.items[i];
		enum rule_end remote = list->direction == DFW_IN ? END_FROM : END_TO;

		for (size_t j = 0; j < list->nr; j++) {
			struct rule_match *match =
				&compiler->matches[list->entries[j] >> ENTRY_SHIFT];

			if (rule_compares(match->rule))
				match_peers(compiler, list, j, remote);
			else
				match_remote(compiler, match->rule, remote, &match->remote[remote]);
			match_local(compiler, list, j);
			match_values(compiler, match);
		}
	}
	if (compiler->values[VALUES_SOURCE].nr)
		value_set(compiler, VALUES_SOURCE, &(struct range_list){.items = &every, .nr = 1});
}

/* ---- Classes --------------------------------------------------------------------------------- */

/* Records that the group and its nested groups with addresses are in `set`. `visited`, by group
 * index, keeps a group from being recorded twice. */
static void enter_group(struct compiler *compiler, const struct group *group, uint32_t set,
			uint32_t *visited)
{
	struct compiled_group *compiled = &compiler->groups[group->index];

	if (visited[group->index] == set + 1 || !compiled->has_addresses)
		return;
	visited[group->index] = set + 1;
	meter_add(&compiler->meter, QUOTA_ENTRIES, 1);
	meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, group->members.nr);
	*list_push(&compiler->arena, &compiled->sets) = set;
	for (size_t i = 0; i < group->members.nr; i++)
		if (group->members.items[i].kind == OPERAND_GROUP)
			enter_group(compiler, group->members.items[i].group, set, visited);
}

/* Adds the prefixes that the operands themselves name to the set. */
static void add_prefixes(struct compiler *compiler, const struct operand *operands, size_t nr,
			 uint32_t set)
{
	struct dfw_addr marks[FQDN_MARKS];
	struct model_prefix prefix;

	for (size_t i = 0; i < nr; i++) {
		for (size_t n = 0; operand_prefix(&operands[i], n, &prefix); n++)
			address_space_add(&compiler->addresses, DFW_SPACE_ALL, &prefix.address,
					  prefix.bits, set);
		for (size_t n = fqdn_marks(operands[i].fqdn, marks); n--;)
			address_space_add(&compiler->addresses, DFW_SPACE_ALL, &marks[n],
					  DFW_ADDR_BITS, set);
		if (operands[i].fqdn && !policy_name_is_public(operands[i].fqdn)) {
			dfw_name_internal_mark(&operands[i].address, &marks[0]);
			address_space_add(&compiler->addresses, DFW_SPACE_ALL, &marks[0],
					  DFW_ADDR_BITS, set);
		}
	}
}

/* Adds the group's direct addresses, from the policy and from run time, to the group's sets. */
static void add_group(struct compiler *compiler, const struct group *group)
{
	const struct compiled_group *compiled = &compiler->groups[group->index];

	for (size_t set = 0; set < compiled->sets.nr; set++) {
		add_prefixes(compiler, group->members.items, group->members.nr,
			     compiled->sets.items[set]);
		for (size_t i = 0; i < compiled->present.nr; i++) {
			const struct policy_member *member =
				&compiler->members[compiled->present.items[i]];
			uint64_t layer;

			if (!dfw_address_is_name(&member->address) &&
			    layer_of_space(compiler->out, member->space, &layer))
				address_space_add(&compiler->addresses, layer, &member->address,
						  member->prefix_bits, compiled->sets.items[set]);
		}
	}
}

/* The tables use 1::/16 for internal keys such as host names. A vport's address in that range is
 * put in no group, or such a key would get the vport's rights. */
static void add_vport_addresses(struct compiler *compiler, const struct policy_vport *vport,
				uint64_t layer, uint32_t set)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (vport_keeps(vport, i) && !dfw_address_is_name(&vport->addresses[i]))
			address_space_add(&compiler->addresses, layer, &vport->addresses[i],
					  DFW_ADDR_BITS, set);
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (!dfw_address_is_name(&vport->prefixes[i].address))
			address_space_add(&compiler->addresses, layer, &vport->prefixes[i].address,
					  vport->prefixes[i].bits, set);
}

static void add_vport_to_set(struct compiler *compiler, const struct policy_vport *vport,
			     uint32_t set)
{
	uint64_t layer;

	for (size_t i = 0; i < vport_nr_spaces(vport); i++)
		if (layer_of_space(compiler->out, vport_space(vport, i), &layer))
			add_vport_addresses(compiler, vport, layer, set);
}

static void add_vports(struct compiler *compiler, const struct operand *operand, uint32_t set)
{
	const uint64_t *vports = vport_bitmap_of(&compiler->vport_index, operand);
	const size_t nr = compiler->nr_vports;

	for (size_t i = next_set_bit(vports, 0, nr); i < nr; i = next_set_bit(vports, i + 1, nr))
		if (compiler->vports[i].ambiguous == compiler->address_sets.items[set].ambiguous)
			add_vport_to_set(compiler, &compiler->vports[i], set);
}

/* Spare capacity for changes of membership. When it runs out, a full compile is needed. */
#define SPARE_CLASSES	64
#define SPARE_ADDRESSES 4096

static void make_compiled_capacity(struct compiler *compiler)
{
	struct address_space *space = &compiler->addresses;

	space->max_classes = space->classes.nr + space->classes.nr / 4 + SPARE_CLASSES;
	space->max_exact = 2 * space->nr_exact + SPARE_ADDRESSES;
	space->max_prefixes = 2 * space->nr_prefixes + SPARE_ADDRESSES;
	compiler->out->capacity_exact = space->max_exact;
	compiler->out->capacity_prefixes = space->max_prefixes;
	compiler->out->nr_address_classes = (uint32_t)space->classes.nr;
	compiler->classes.capacity_addresses = (uint32_t)space->max_classes;
}

static int add_table_address(void *data, const struct dfw_addr *address, uint32_t bits,
			     uint32_t class)
{
	struct compiled *out = data;
	struct compiled_address *place;

	if (bits == DFW_ADDR_BITS)
		place = &out->exact[out->nr_exact++];
	else if (bits >= DFW_V4_PREFIX_BITS && addr_is_v4(address))
		place = &out->prefixes4[out->nr_prefixes4++];
	else
		place = &out->prefixes[out->nr_prefixes++];

	*place = (struct compiled_address){*address, bits, class};
	return 0;
}

struct layer_listing {
	struct compiled *out;
	uint64_t layer;
};

static int list_layer_address(void *data, const struct dfw_addr *address, uint32_t bits,
			      uint32_t class)
{
	const struct layer_listing *listing = data;
	struct compiled *out = listing->out;
	struct dfw_addr key;

	if (bits < DFW_ADDR_BITS) {
		out->space_prefixes[out->nr_space_prefixes++] =
			(struct compiled_space_prefix){listing->layer, {*address, bits, class}};
		return 0;
	}
	dfw_space_address(listing->layer, address, &key);
	return add_table_address(out, &key, bits, class);
}

static void list_addresses(struct compiler *compiler)
{
	const struct address_space *space = &compiler->addresses;
	struct compiled *out = compiler->out;

	out->exact = must_have(calloc(space->nr_exact + 1, sizeof(*out->exact)));
	out->prefixes = must_have(calloc(space->nr_prefixes + 1, sizeof(*out->prefixes)));
	out->prefixes4 = must_have(calloc(space->nr_prefixes + 1, sizeof(*out->prefixes4)));
	out->space_prefixes = must_have(
		calloc(out->spaces ? space->nr_prefixes + 1 : 1, sizeof(*out->space_prefixes)));
	address_space_each(space, DFW_SPACE_ALL, add_table_address, out);
	for (size_t i = 1; i < space->layers.nr; i++)
		address_space_each(space, space->layers.items[i]->id, list_layer_address,
				   &(struct layer_listing){out, space->layers.items[i]->id});
}

void show_v4_tree(struct compiler *compiler)
{
	compiler->out->v4_nodes = compiler->v4.nodes;
	compiler->out->nr_v4_nodes = compiler->v4.nr;
	compiler->out->capacity_v4_nodes = compiler->v4.capacity;
}

/* Indexes the tree of address classes by parent and by set, and counts the classes of each set. */
static void list_classes(struct compiler *compiler)
{
	const struct address_space *space = &compiler->addresses;
	const uint32_t nr_classes = (uint32_t)space->classes.nr;
	struct arena *scratch = &compiler->scratch, *unsorted = &compiler->ruleset_scratch;
	struct classes *classes = &compiler->classes;
	uint32_t *subtree_size = arena_new(unsorted, uint32_t, nr_classes);

	classes->nr_in_set = arena_new(scratch, uint32_t, classes->nr_address_sets + 1);
	/* Go backwards, so that each class is visited before its parent, which has a lower id. */
	for (uint32_t id = nr_classes; id-- > 0;) {
		const struct address_class *class = space->classes.items[id];

		subtree_size[id]++;
		for (uint32_t i = 0; i < class->nr_gained; i++) {
			*list_push(unsorted, &classes->gained_by) =
				(struct set_use){class->sets[i], id};
			classes->nr_in_set[class->sets[i]] += subtree_size[id];
		}
		for (uint32_t i = 0; i < class->nr_lost; i++)
			classes->nr_in_set[class->sets[class->nr_gained + i]] -= subtree_size[id];
		if (class->parent) {
			subtree_size[class->parent->id] += subtree_size[id];
			*list_push(unsorted, &classes->children) =
				(struct set_use){class->parent->id, id};
		}
	}
	set_uses_sort(&classes->gained_by, classes->nr_address_sets, scratch, scratch);
	set_uses_sort(&classes->children, nr_classes, scratch, scratch);
}

static void add_address_set(struct compiler *compiler, uint32_t id, uint32_t *visited)
{
	const struct address_set *set = &compiler->address_sets.items[id];
	const struct operand *operand = set->operand;
	const struct group *group = set->group;

	for (size_t i = 0; set->peers && i < set->peers->nr; i++)
		add_vport_to_set(compiler, &compiler->vports[set->peers->items[i]], id);
	if (operand && operand->kind == OPERAND_GROUP)
		group = operand->group;
	/* When one tenant is measured, skip the groups that are not its own. The set of an
	 * operator's group exists only once, however many tenants use it. */
	if (group && !quota_tier_pays(compiler->policy, compiler->only_tier, group->name))
		return;
	if (set->group && set->direct == &set->group->members)
		*list_push(&compiler->arena, &compiler->groups[set->group->index].sets) = id;
	else if (set->group)
		add_prefixes(compiler, set->direct->items, set->direct->nr, id);
	if (!operand)
		return;
	add_prefixes(compiler, operand, 1, id);
	if (operand->kind == OPERAND_GROUP)
		enter_group(compiler, operand->group, id, visited);
	if (set->with_vports)
		add_vports(compiler, operand, id);
}

static void build_address_classes(struct compiler *compiler)
{
	const struct policy *policy = compiler->policy;
	uint32_t *visited = arena_new(&compiler->scratch, uint32_t, policy->groups.nr + 1);

	address_space_init(&compiler->addresses, compiler->address_sets.nr, &compiler->derived);
	compiler->addresses.meter = &compiler->meter;
	for (uint32_t i = 0; i < compiler->address_sets.nr; i++)
		add_address_set(compiler, i, visited);
	for (size_t i = 0; i < policy->groups.nr; i++)
		add_group(compiler, policy->groups.items[i]);
	address_space_classify(&compiler->addresses);
	pair_all(compiler);
	if (!compiler->measures) {
		list_addresses(compiler);
		v4_tree_build(&compiler->v4, &compiler->addresses, &compiler->scratch);
		show_v4_tree(compiler);
	}
	make_compiled_capacity(compiler);
	list_classes(compiler);
}

static void build_classes(struct compiler *compiler)
{
	struct compiled *out = compiler->out;
	struct classes *classes = &compiler->classes;

	if (!compiler->measures)
		out->l4 = must_have(calloc(DFW_L4_BLOCKS, sizeof(*out->l4)));
	classes->meter = &compiler->meter;
	classes->addresses = &compiler->addresses;
	classes->spaces = out->spaces;
	classes->nr_address_sets = (uint32_t)compiler->address_sets.nr;
	build_address_classes(compiler);
	for (int i = 0; i < VALUE_DIMENSIONS; i++) {
		classes->nr_value_sets[i] = (uint32_t)compiler->values[i].nr;
		value_classes_build(&compiler->scratch, &compiler->values[i], out->l4,
				    &classes->values[i]);
	}
	out->nr_l4_classes = classes->values[VALUES_SERVICE].nr;
	out->nr_source_classes = classes->values[VALUES_SOURCE].nr;
	meter_add(&compiler->meter, QUOTA_CLASSES, out->nr_l4_classes + out->nr_source_classes);
	meter_add(&compiler->meter, QUOTA_FIELD_CLASSES, classes->values[VALUES_FIELDS].nr);
}

/* ---- Groups ---------------------------------------------------------------------------------- */

static bool find_addresses(struct compiler *compiler, const struct group *group, bool *known)
{
	struct compiled_group *compiled = &compiler->groups[group->index];

	if (known[group->index])
		return compiled->has_addresses;
	known[group->index] = true;
	compiled->has_addresses = group->has_addresses || group->excepts_addresses ||
				  compiled->listed || compiled->present.nr;
	for (size_t i = 0; i < group_size(group); i++)
		if (group_operand(group, i)->kind == OPERAND_GROUP &&
		    find_addresses(compiler, group_operand(group, i)->group, known))
			compiled->has_addresses = true;
	return compiled->has_addresses;
}

static void build_groups(struct compiler *compiler)
{
	const struct policy *policy = compiler->policy;
	bool *known = arena_alloc(&compiler->scratch, policy->groups.nr * sizeof(*known));

	compiler->groups =
		arena_alloc(&compiler->arena, (policy->groups.nr + 1) * sizeof(*compiler->groups));
	for (uint32_t i = 0; i < compiler->nr_members; i++)
		*list_push(&compiler->scratch,
			   &compiler->groups[compiler->members[i].group->index].present) = i;
	groups_note_list(compiler);
	for (size_t i = 0; i < policy->groups.nr; i++)
		find_addresses(compiler, policy->groups.items[i], known);
}

/* ---- All of it ------------------------------------------------------------------------------- */

static void build_rulesets(struct compiler *compiler)
{
	struct compiled *out = compiler->out;

	out->rulesets = must_have(calloc(compiler->lists.nr + 1, sizeof(*out->rulesets)));
	out->nr_rulesets = compiler->lists.nr;
	for (size_t i = 0; i < out->nr_rulesets; i++) {
		ruleset_build(compiler->policy, compiler->matches, &compiler->classes,
			      compiler->lists.items[i], &out->rulesets[i],
			      &compiler->ruleset_scratch);
		arena_free(&compiler->ruleset_scratch);
	}
}

static void build_compiled_hash(struct compiler *compiler)
{
	struct compiled *out = compiler->out;
	crypto_generichash_state state;
	const size_t sizes[] = {out->capacity_exact, out->capacity_prefixes, out->capacity_v4_nodes,
				out->spaces};

	digest_begin(&state);
	digest_add(&state, sizes, sizeof(sizes));
	digest_add(&state, out->exact, out->nr_exact * sizeof(*out->exact));
	digest_add(&state, out->prefixes, out->nr_prefixes * sizeof(*out->prefixes));
	digest_add(&state, out->space_prefixes,
		   out->nr_space_prefixes * sizeof(*out->space_prefixes));
	digest_add(&state, out->v4_nodes, out->nr_v4_nodes * sizeof(*out->v4_nodes));
	for (int i = 0; i < VALUE_DIMENSIONS; i++) {
		const struct value_classes *values = &compiler->classes.values[i];

		for (size_t k = 0; k < values->nr_steps; k++) {
			const uint32_t step[] = {values->steps[k].value, values->steps[k].class};

			digest_add(&state, step, sizeof(step));
		}
	}
	digest_end(&state, out->hash);
}

static bool begins_with_group(const struct operand_list *list)
{
	return list->nr && list->items[0].kind == OPERAND_GROUP;
}

static void list_rule(struct compiler *compiler, const struct rule *rule)
{
	compiler->compares |= rule_compares(rule);
	for (size_t i = 0; i < rule_nr_compared(rule); i++)
		hash_table_add_name(&compiler->arena, &compiler->compared_keys,
				    rule_compared_key(rule, i), compiler);
	for (; rule; rule = rule->implies) {
		compiler->rules[compiler->nr_rules] = rule;
		compiler->matches[compiler->nr_rules++].rule = rule;
	}
}

static void list_tier(struct compiler *compiler, const struct tier *tier)
{
	if (compiler->only_tier && tier != compiler->only_tier)
		return;
	if (tier_is_tenant(tier) &&
	    (tier->fault || closed_tiers_have(compiler->closed, tier->name))) {
		list_rule(compiler, tier->closing);
		return;
	}
	for (size_t i = 0; i < tier->rules.nr; i++) {
		const struct rule *rule = tier->rules.items[i];

		/* A disabled rule is not compiled, but does count towards a tenant's quota, since
		 * the parser still expands its ranges and ports, and checks its host names. */
		if (rule->disabled && !compiler->policy->options.measures)
			continue;
		if (rule->off && !rule->dormant && !compiler->policy->options.all_times)
			continue;
		/* The rules of the built-in groups cost nothing while those are empty. */
		if (tier == compiler->policy->first && !compiler->built_in_groups &&
		    (begins_with_group(&rule->from) || begins_with_group(&rule->to)))
			continue;
		list_rule(compiler, rule);
	}
}

static void list_rules(struct compiler *compiler)
{
	const struct policy *policy = compiler->policy;
	size_t max = policy->nr_rules + policy->implied.nr + policy->first->rules.nr + 1;

	/* Leave room for one generated rule after each rule, such as one that rejects QUIC. */
	if (compiler->only_tier)
		max = 2 * compiler->only_tier->rules.nr + 1;
	compiler->matches = arena_alloc(&compiler->scratch, max * sizeof(*compiler->matches));
	compiler->rules = arena_alloc(&compiler->arena, max * sizeof(*compiler->rules));
	for (size_t i = 0; i < compiler->nr_members; i++)
		compiler->built_in_groups |= compiler->members[i].group->built_in;
	if (!compiler->measures)
		list_tier(compiler, policy->first);
	for (size_t i = 0; i < policy->tiers.nr; i++)
		list_tier(compiler, policy->tiers.items[i]);
}

/* Runs only those steps of compile_policy() that use metered resources, to measure that use. */
static int measure_policy(void *data)
{
	struct compiler *compiler = data;

	if (vport_bitmaps_init(&compiler->vport_index, &compiler->scratch, compiler->policy,
			       compiler->vports, compiler->nr_vports))
		return -EINVAL;
	compiler->vport_index.meter = &compiler->meter;
	list_vports(compiler);
	build_groups(compiler);
	list_rules(compiler);
	quota_charge_model(compiler);
	build_lists(compiler);
	build_sets(compiler);
	build_classes(compiler);
	build_rulesets(compiler);
	return 0;
}

/* Runs all steps of one compile. Returns 0 or a negative errno: -EAGAIN if it has closed a tier and
 * must be run again, or -E2BIG if the host's rule sets would have too many classes. */
static int compile_policy(void *data)
{
	struct compiler *compiler = data;
	const struct policy_vport *again =
		vport_bitmaps_init(&compiler->vport_index, &compiler->scratch, compiler->policy,
				   compiler->vports, compiler->nr_vports);
	int r;

	if (again) {
		vport_error(compiler, again->name, "there are two vports of this name");
		return -EINVAL;
	}
	compiler->vport_index.meter = &compiler->meter;
	check_vports(compiler);
	list_vports(compiler);
	build_groups(compiler);
	list_rules(compiler);
	build_lists(compiler);
	note_tenant_tiers(compiler);
	if (compiler->errors->nr || compiler->errors->nr_unreported)
		return -EINVAL;
	r = compile_check_vport_limits(compiler);
	if (r < 0)
		return r;
	build_sets(compiler);
	build_classes(compiler);
	r = compile_check_field_limit(compiler);
	if (r == 0)
		r = compile_check_class_limit(compiler);
	if (r < 0)
		return r;
	build_rulesets(compiler);
	build_compiled_hash(compiler);
	return 0;
}

/* Drops the pointers to the caller's data, and frees the scratch memory. */
static void release_inputs(struct compiler *compiler)
{
	compiler->vports = NULL;
	compiler->members = NULL;
	compiler->errors = NULL;
	compiler->closed = NULL;
	compiler->class_limit = NULL;
	compiler->addresses.meter = NULL;
	compiler->matches = NULL;
	compiler->address_set_by_key = (struct hash_table){};
	compiler->derived_by_role = (struct hash_table){};
	compiler->partition_by_key = (struct hash_table){};
	compiler->known = NULL;
	memset(compiler->values, 0, sizeof(compiler->values));
	compiler->classes = (struct classes){};
	compiler->vport_index = (struct vport_bitmaps){};
	for (size_t i = 0; i < compiler->policy->groups.nr; i++)
		compiler->groups[i].present = (struct set_list){};
	arena_free(&compiler->scratch);
}

/* Runs the compiler once, on a copy of `plan`, in which only the inputs are set. *meter receives
 * the resources that the run has used, also after an error. */
static int run_compiler(const struct compiler *plan, struct compiled **compiled,
			struct meter *meter)
{
	_cleanup_free_ struct compiled *out = calloc(1, sizeof(*out));
	int r;

	*meter = plan->meter;
	if (out)
		out->compiler = malloc(sizeof(*out->compiler));
	if (!out || !out->compiler)
		return -ENOMEM;
	*out->compiler = *plan;
	out->compiler->out = out;
	r = arena_try(plan->measures ? measure_policy : compile_policy, out->compiler);
	*meter = out->compiler->meter;
	if (r < 0) {
		compiled_free(TAKE_PTR(out));
		return r;
	}
	release_inputs(out->compiler);
	*compiled = TAKE_PTR(out);
	return 0;
}

/* Measures one tier, or with NULL the whole policy. Returns 0 even if the meter stops the run. */
static int measure_tier(struct compiler plan, const struct tier *tier, struct meter *meter)
{
	uint64_t *max_rules = &plan.meter.stop_at.of[QUOTA_RULES];
	struct compiled *compiled = NULL;
	int r;

	plan.measures = true;
	plan.only_tier = tier;
	*max_rules = MIN(*max_rules, DFW_MAX_RULES); /* a bitmap has no room for more */
	r = run_compiler(&plan, &compiled, meter);
	compiled_free(compiled);
	if (meter->stopped)
		return 0;
	return r;
}

/* Measures the resources that the policy, or one of its tiers, would use. *compiled gets only these
 * amounts, and no tables. */
static int report_use(struct compiler *plan, struct compiled **compiled)
{
	const struct compile_options *options = &plan->policy->options;
	const struct tier *tier = NULL;
	struct meter meter;
	int r;

	if (options->measured_tier)
		tier = plan->policy->tiers.items[options->measured_tier - 1];
	plan->meter.stop_at = options->stop_at;
	r = measure_tier(*plan, tier, &meter);
	if (r < 0)
		return r;
	*compiled = calloc(1, sizeof(**compiled));
	if (!*compiled)
		return -ENOMEM;
	(*compiled)->use = meter.use;
	return 0;
}

/* Measures each tenant's tier alone, and closes it if it exceeds a limit of the whole host. `data`
 * is the struct compiler with the inputs. */
static int close_oversized_tiers(void *data)
{
	const struct compiler *plan = data;

	list_for_each (tier, &plan->policy->tiers) {
		enum quota_resource resource;
		char text[QUOTA_TEXT_LEN];
		struct meter meter;
		int r;

		if (closable_vports(plan, *tier) == 0)
			continue;
		r = measure_tier(*plan, *tier, &meter);
		if (r < 0)
			return r;
		resource = quota_excess(&meter.use, &meter.stop_at);
		if (resource < QUOTA_RESOURCES)
			close_tier(plan->closed, *tier,
				   quota_excess_text(resource, meter.stop_at.of[resource], text));
	}
	return 0;
}

static int measure_classes(const struct compiler *plan)
{
	uint64_t *of_tier = must_have(calloc(plan->policy->tiers.nr, sizeof(*of_tier)));

	plan->class_limit->of_tier = of_tier;
	list_for_each (tier, &plan->policy->tiers) {
		struct compiler until_rulesets = *plan;
		struct meter meter;
		int r;

		if (closable_vports(plan, *tier) == 0)
			continue;
		/* The classes are known before the rule sets, which need not be built in full. */
		until_rulesets.meter.stop_at.of[QUOTA_TABLE_BYTES] =
			quota_limits[QUOTA_TABLE_BYTES].share;
		r = measure_tier(until_rulesets, *tier, &meter);
		if (r < 0)
			return r;
		of_tier[(*tier)->index] = meter.use.of[QUOTA_CLASSES];
	}
	return 0;
}

/* After a run with too many classes, closes the tenants' tiers that have the most. If the tenants
 * are not the cause, it lifts the limit instead. `data` is the struct compiler with the inputs.
 * Returns -EAGAIN, so that the caller compiles again. */
static int reduce_classes(void *data)
{
	struct compiler *plan = data;
	const int r = plan->class_limit->of_tier ? 0 : measure_classes(plan);

	if (r < 0)
		return r;
	if (!close_for_classes(plan))
		plan->class_limit = NULL;
	return -EAGAIN;
}

static bool has_tenants(const struct policy *policy)
{
	list_for_each (tier, &policy->tiers)
		if (tier_is_tenant(*tier))
			return true;
	return false;
}

/* Repeats the compile until no further tier has to be closed. If `is_limited`, the meter aborts a
 * run that exceeds a limit on the sum of all tenants (a pooled limit). limits.c checks the other
 * limits. */
static int compile_and_close(struct compiler *plan, bool is_limited, struct compiled **compiled,
			     struct meter *meter)
{
	struct class_limit class_limit = {};
	int r;

	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++) {
		const bool stops = is_limited && quota_limits[i].pooled;

		plan->meter.stop_at.of[i] = stops ? quota_limits[i].limit : UINT64_MAX;
	}
	if (has_tenants(plan->policy))
		plan->class_limit = &class_limit;
	do {
		r = run_compiler(plan, compiled, meter);
		if (r == -E2BIG)
			r = arena_try(reduce_classes, plan);
	} while (r == -EAGAIN);
	plan->class_limit = NULL;
	free(class_limit.of_tier);
	return r;
}

int compile_in_this_process(struct compile_job *job)
{
	const struct policy *policy = job->input.policy;
	struct compiled **compiled = &job->compiled;
	struct closed_tiers closed = {};
	struct compiler plan = {
		.policy = policy,
		.vports = job->input.vports,
		.nr_vports = job->input.nr_vports,
		.members = job->input.members,
		.nr_members = job->input.nr_members,
		.list = job->list,
		.errors = job->errors,
		.closed = &closed,
	};
	struct meter meter;
	int r;

	if (policy->options.measures)
		return report_use(&plan, compiled);
	r = compile_and_close(&plan, has_tenants(policy), compiled, &meter);
	/* If the meter has aborted the run, close the tiers that are too large by themselves. Then
	 * compile without the meter's limits: any remaining excess is the operator's concern. */
	if (meter.stopped) {
		r = arena_try(close_oversized_tiers, &plan);
		if (r == 0)
			r = compile_and_close(&plan, false, compiled, &meter);
	}
	if (r < 0) {
		free(closed.items);
		return r;
	}
	(*compiled)->closed = closed;
	return 0;
}

static void compiler_free(struct compiler *compiler)
{
	address_space_free(&compiler->addresses);
	free(compiler->v4.nodes);
	arena_free(&compiler->ruleset_scratch);
	arena_free(&compiler->scratch);
	arena_free(&compiler->arena);
	free(compiler);
}

void compiled_free(struct compiled *compiled)
{
	if (!compiled)
		return;
	if (compiled->remote)
		compiled->remote->release(compiled);
	if (compiled->compiler)
		compiler_free(compiled->compiler);
	for (size_t i = 0; i < compiled->nr_rulesets; i++) {
		free(compiled->rulesets[i].rules);
		free(compiled->rulesets[i].refs);
		ruleset_rows_free(compiled->rulesets[i].rows);
	}
	free(compiled->rulesets);
	free(compiled->exact);
	free(compiled->prefixes);
	free(compiled->prefixes4);
	free(compiled->space_prefixes);
	free(compiled->l4);
	free(compiled->vports);
	free(compiled->closed.items);
	free(compiled);
}
