// SPDX-License-Identifier: GPL-2.0
/* Translates the rules of each list into conditions on sets.
 *
 * A set is the addresses or ports that an operand or a service selects; a derived set is a formula
 * over other sets. A rule's local end is the vport's side: `to` inbound, `from` outbound. */
#include <string.h>

#include "common/base/addr.h"
#include "policy/compile/peer_sets.h"
#include "policy/compile/ruleset.h"
#include "policy/language/traffic.h"
#include "common/base/util.h"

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
	if (operand_is_held(operand) && !compiler->holds_peers)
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
		is_new = hash_table_number(&compiler->arena, by_key, text, strlen(text), id);
	else
		is_new = hash_table_number(&compiler->arena, by_key, &key, sizeof(key), id);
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
		uint32_t *sets = arena_copy(&compiler->arena, &key.items[2],
					    (key.nr - 2) * sizeof(*key.items));

		list_set_storage(&formula.in, sets, formula.in.nr);
		list_set_storage(&formula.out, sets + formula.in.nr, formula.out.nr);
		*list_push(&compiler->arena, &compiler->derived) = formula;
	}
	return formula.set;
}

/* Returns the set of the addresses whose owner is uncertain. */
static uint32_t ambiguous_set(struct compiler *compiler)
{
	static const struct operand any_vport = {.kind = OPERAND_ANY_VPORT, .with_machines = true};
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
			names_vports |= compiler->address_sets.items[set].with_vports &&
					!operand_is_held(operand);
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
	known = arena_new(&compiler->arena, uint32_t, 1);
	*known = derived_set(compiler, formula);
	hash_table_add(&compiler->arena, &compiler->derived_by_role,
		       arena_copy(&compiler->arena, &key, sizeof(key)), sizeof(key), known);
	return *known;
}

static bool names_every_address(const struct operand_list *list)
{
	bool has_v4 = false, has_v6 = false;

	list_for_each (operand, list) {
		if (operand->kind != OPERAND_PREFIX || operand->negated || operand->range ||
		    operand->fqdn)
			continue;
		has_v4 |=
			operand->prefix_bits == DFW_V4_PREFIX_BITS && addr_is_v4(&operand->address);
		has_v6 |= operand->prefix_bits == 0;
	}
	return has_v4 && has_v6;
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
	match->everything = !role.remote && !role.own && names_every_address(list);
	if (!match->everything)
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
	if (peer_sets_are_vports(compiler, operands))
		return;
	match_remote(compiler, match->rule, end, whole);
	*list_push(&compiler->scratch, &others.out) =
		derived_set(compiler, (struct derived_set){.in = whole->in, .out = whole->out});
	*list_push(&compiler->scratch, &common->out) = derived_set(compiler, others);
}

/* Finds or creates the conditions of the entry's rule. */
static struct rule_match *match_of_entry(struct compiler *compiler, uint32_t entry)
{
	struct rule_match **match = &compiler->matches[entry >> ENTRY_SHIFT];

	if (!*match) {
		*match = arena_new(&compiler->scratch, struct rule_match, 1);
		(*match)->rule = compiler->rules[entry >> ENTRY_SHIFT];
	}
	return *match;
}

/* Builds the sets of the remote end of the list's n-th rule, which has `same` or `different`. */
static void match_peers(struct compiler *compiler, struct rule_list *list, size_t n,
			enum rule_end end)
{
	struct rule_match *match = match_of_entry(compiler, list->entries[n]);
	struct address_match peers;
	struct set_list *in;

	if (!match->partition[end]) {
		match->partition[end] = peer_sets_partition(compiler, match->rule, end);
		match_beside_peers(compiler, match, end);
	}
	if (!list->remote) {
		meter_add(&compiler->meter, QUOTA_TABLE_BYTES, list->nr * sizeof(*list->remote));
		list->remote = arena_new(&compiler->scratch, struct address_match, list->nr);
	}
	in = &list->remote[n].in;
	peers = peer_sets_matching(compiler, match->partition[end], list->vport);
	list->remote[n].out = peers.out.nr ? peers.out : match->common[end].out;
	in->capacity = peers.in.nr + match->common[end].in.nr;
	meter_add(&compiler->meter, QUOTA_TABLE_BYTES, in->capacity * sizeof(*in->items));
	list_set_storage(in, arena_new(&compiler->scratch, uint32_t, in->capacity), in->capacity);
	list_for_each (set, &peers.in)
		in->items[in->nr++] = *set;
	list_for_each (set, &match->common[end].in)
		in->items[in->nr++] = *set;
}

/* Returns the condition that an address meets if it matches as an own one, or as a foreign one. */
static struct address_match match_either(struct compiler *compiler, const struct address_match *own,
					 const struct address_match *foreign)
{
	const struct derived_set as_own = {.any = own->any, .in = own->in, .out = own->out};
	const struct derived_set as_foreign = {
		.any = foreign->everything, .in = foreign->in, .out = foreign->out};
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
	struct rule_match *match = match_of_entry(compiler, list->entries[n]);
	const struct operand_list *operands = operands_of(match->rule, end);

	match_addresses(compiler, operands, (struct set_role){}, &match->local[end]);
	if (!compiler->telling.nr || !end_is_mixed(compiler, operands))
		return;
	if (!list->own) {
		list->own = arena_new(&compiler->scratch, struct address_match, list->nr);
		list->foreign = arena_new(&compiler->scratch, struct address_match, list->nr);
		compiler_query_vport(compiler, list->vport);
	}
	match_addresses(compiler, operands, (struct set_role){.own = list}, &list->own[n]);
	if (rule_covers_foreign(match->rule, list->direction) && !list->no_addresses)
		list->foreign[n] = match_either(compiler, &list->own[n], &match->local[end]);
}

/* Finds or creates the set of these ranges. */
static uint32_t value_set(struct compiler *compiler, enum value_dimension dimension,
			  const struct range_list *ranges)
{
	struct value_sets *sets = &compiler->values[dimension];
	const size_t bytes = ranges->nr * sizeof(*ranges->items);
	uint32_t id;

	meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, ranges->nr);
	if (hash_table_number(&compiler->arena, &sets->by_ranges, ranges->items, bytes, &id)) {
		meter_add(&compiler->meter, QUOTA_ENTRIES, ranges->nr);
		*list_push(&compiler->arena, sets) = (struct range_list){
			.items = arena_copy(&compiler->arena, ranges->items, bytes),
			.nr = ranges->nr};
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

void rule_conditions_build(struct compiler *compiler, size_t first)
{
	/* This set holds every source port, so that class 0 is left for protocols without ports.
	 * One rule may match icmp, and tcp from port 53 only. */
	static struct range every = {DFW_L4_SOURCE_TCP, DFW_L4_FIELDS - 1};

	compiler->matches = arena_new(&compiler->scratch, struct rule_match *, compiler->nr_rules);
	for (size_t i = first; i < compiler->lists.nr; i++) {
		struct rule_list *list = compiler->lists.items[i];
		enum rule_end remote = list->direction == DFW_IN ? END_FROM : END_TO;

		for (size_t j = 0; j < list->nr; j++) {
			struct rule_match *match = match_of_entry(compiler, list->entries[j]);

			if (rule_compares(match->rule))
				match_peers(compiler, list, j, remote);
			else
				match_remote(compiler, match->rule, remote, &match->remote[remote]);
			match_local(compiler, list, j);
			match_values(compiler, match);
		}
		ruleset_list_sets(compiler, list);
	}
	if (compiler->values[VALUES_SOURCE].nr)
		value_set(compiler, VALUES_SOURCE, &(struct range_list){.items = &every, .nr = 1});
}
