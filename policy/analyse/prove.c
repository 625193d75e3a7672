// SPDX-License-Identifier: GPL-2.0
/* Lists the senders and receivers that an assertion describes, and searches each pair for a
 * counterexample. Addresses with the same classes in all compiled tables are decided alike, as are
 * vports with the same rule sets, so a few of each kind stand for all.
 *
 * An assertion that no rule breaks is still unproven if there is a doubt: a way in which one of its
 * packets may get around the rules as they are known. */
#include <netinet/in.h>

#include "common/base/addr.h"
#include "policy/analyse/boxes.h"
#include "policy/analyse/counterexample.h"
#include "policy/analyse/fixed_tables.h"
#include "policy/analyse/learning.h"
#include "policy/analyse/lookup.h"
#include "policy/analyse/prover.h"
#include "policy/compile/comparison.h"
#include "policy/compile/compile.h"
#include "policy/language/build.h"
#include "policy/language/text_write.h"
#include "policy/tag_values.h"
#include "common/base/util.h"

#define MAX_WORK      400000000 /* steps for all assertions: a few seconds */
#define LEARNING_WORK 400000000 /* likewise for what may be learned */
#define STEPS_PER_END 16
#define LONG_LIST     256 /* ends */

ENUM_DEFINE(assertion_outcome, [ASSERTION_EMPTY] = "empty", [ASSERTION_HOLDS] = "holds",
	    [ASSERTION_UNPROVEN] = "unproven", [ASSERTION_UNKNOWN] = "unknown",
	    [ASSERTION_BROKEN] = "broken");
RECORD_DEFINE(example_end, EXAMPLE_END_FIELDS);
RECORD_DEFINE(example_packet, EXAMPLE_PACKET_FIELDS);
RECORD_DEFINE(assertion_result, ASSERTION_RESULT_FIELDS);
RECORD_DEFINE(kept_flow, KEPT_FLOW_FIELDS);
RECORD_DEFINE(proof_facts, PROOF_FACTS_FIELDS);

/* The compiler leaves out a rule that cannot match yet. So each open group gets this member, ::1,
 * which no packet has. */
static const struct dfw_addr stand_in = {.bytes[15] = 1};

struct path_end {
	const struct policy_vport *vport; /* NULL for an outside address */
	struct dfw_addr address;
	const uint32_t *classes;
	bool is_forged; /* the address is not one of the vport's */
	/* It stands for the addresses that the vport does not list, and that match the same of its
	 * rules as this one. */
	bool is_foreign;
	uint32_t values;		    /* from number_values(), among the ends of its side */
	const struct policy_vport *machine; /* the machine outside that has an outside address */
};

/* The senders of one kind of address, whom a receiver's rules cannot tell apart. */
struct sender_kind {
	LIST_OF(const struct path_end *);
};

struct sender_kinds {
	LIST_OF(struct sender_kind) list;
	struct hash_table numbers;
	struct class_index index;
};

struct path_ends {
	enum dfw_direction direction;
	const struct selector *selector;
	const struct rule *assertion; /* the one for which they were listed */
	struct arena arena;
	LIST_OF(struct path_end) list;
	struct hash_table by_kind;
	struct hash_table by_foreign_kind;
	struct hash_table by_values;
	uint32_t values; /* from number_values(), for the vport that is being added */
	/* one of the selected vports with each cause for doubt, or NULL */
	const struct policy_vport *monitored, *hiding_flows;
	bool has_forged;
	/* For senders: their kinds in each family, from index_senders(). */
	struct sender_kinds *kinds;
	bool has_unknown_rules;
};

/* ---- Compiling ------------------------------------------------------------------------------- */

static int add_tables(struct prover *prover, const struct compile_input *input)
{
	return fixed_tables_compile(input, list_push(&prover->arena, &prover->tables),
				    prover->errors);
}

static int compile_selectors(struct prover *prover, struct compile_input input)
{
	int r;

	prover->vports = arena_new(&prover->arena, struct policy_vport, input.nr_vports);
	for (uint32_t i = 0; i < input.nr_vports; i++) {
		const bool is_machine = vport_is_machine(&input.vports[i]);

		prover->vports[i] = input.vports[i];
		prover->vports[i].here = !input.vports[i].ambiguous && !is_machine;
		prover->vports[i].profile = NULL;
		if (is_machine)
			*list_push(&prover->arena, &prover->machines) = i;
	}
	input.vports = prover->vports;
	r = selectors_compile(&prover->selectors, &prover->arena, &input, prover->tables.items[1],
			      prover->errors);
	prover->tables.items[0] = prover->selectors.tables;
	return r;
}

static bool group_is_open(const struct group *group)
{
	return !group->built_in && !group->members.nr;
}

static int compile_variant(struct prover *prover, struct compile_input input)
{
	LIST_OF(struct policy_member) members = {};

	if (!prover->facts->is_offline)
		return add_tables(prover, &input);
	list_for_each (group, &input.policy->groups)
		if (group_is_open(*group))
			*list_push(&prover->arena, &members) = (struct policy_member){
				*group, stand_in, DFW_ADDR_BITS, DFW_SPACE_ALL};
	if (members.nr)
		prover->openness =
			arena_new(&prover->arena, struct openness, input.policy->groups.nr);
	input.members = members.items;
	input.nr_members = members.nr;
	return add_tables(prover, &input);
}

/* Whether a selector accepts a class of addresses at the vport, or without one as an outside
 * address. */
static bool is_selected(const struct prover *prover, const struct selector *selector,
			const struct compiled_vport *vport, uint32_t class)
{
	if (vport)
		return selectors_accept_own(&prover->selectors, selector, vport, class);
	return selectors_accept_peer(&prover->selectors, selector, class);
}

/* ---- Addresses ------------------------------------------------------------------------------- */

struct address_kind prover_address_kind(struct prover *prover, const struct dfw_addr *address)
{
	const size_t nr = prover->tables.nr, bytes = (nr + 2) * sizeof(uint32_t);
	struct space_samples *space = &prover->space;
	uint32_t *key = prover->key, id;

	for (size_t i = 0; i < nr; i++)
		key[i] = lookup_address(prover->tables.items[i], space->id, address);
	key[nr] = addr_is_v4(address);
	key[nr + 1] = dfw_address_is_private(address) | address_is_internet(address) << 1;
	prover->search.work -= (int64_t)nr;
	if (hash_table_number(&space->arena, &space->by_classes, key, bytes, &id))
		*list_push(&space->arena, &space->kinds) = (struct address_kind){
			*address, !is_selected(prover, prover->selectors.any_vport, NULL, key[0]),
			arena_copy(&space->arena, key, bytes)};
	return space->kinds.items[id];
}

/* Samples the address that is 2^(128 - bits) after this one, or the address itself for 0 bits. */
static void add_sample(struct prover *prover, struct dfw_addr address, uint32_t bits)
{
	while (bits--) {
		address.bytes[bits / 8] ^= 0x80 >> bits % 8;
		if (address.bytes[bits / 8] & 0x80 >> bits % 8)
			break;
	}
	if (dfw_address_is_name(&address) || memcmp(&address, &stand_in, sizeof(address)) == 0)
		return;
	if (!prover_address_kind(prover, &address).is_outside)
		*list_push(&prover->space.arena, &prover->space.inside) = address;
}

/* A class can begin only where a prefix begins or ends. The second address is the better example,
 * and the upper half may be public if the lower is not. */
static int sample_prefix(void *data, const struct dfw_addr *address, uint32_t bits, uint32_t class)
{
	struct prover *prover = data;

	(void)class;
	if (bits < DFW_ADDR_BITS) {
		add_sample(prover, *address, DFW_ADDR_BITS);
		add_sample(prover, *address, bits + 1);
	}
	add_sample(prover, *address, 0);
	add_sample(prover, *address, bits);
	return prover->search.work < 0 ? -E2BIG : 0;
}

static void free_ends(struct path_ends *ends)
{
	if (ends)
		arena_free(&ends->arena);
	free(ends);
}

static void forget_ends(struct prover *prover)
{
	for (size_t i = 0; i < ARRAY_SIZE(prover->long_ends); i++)
		free_ends(TAKE_PTR(prover->long_ends[i]));
	for (size_t i = 0; i < ARRAY_SIZE(prover->short_ends); i++)
		free_ends(TAKE_PTR(prover->short_ends[i]));
}

void prover_sample_space(struct prover *prover, uint64_t id)
{
	static const char *const prefixes[] = {"203.0.113.0/24", "2001:db8::/32", "0.0.0.0/0",
					       "::/0"};
	struct dfw_addr address;
	uint32_t bits;

	forget_ends(prover);
	arena_free(&prover->space.arena);
	prover->space = (struct space_samples){
		.id = id, .index = {.arena = &prover->space.arena, .nr_slots = prover->tables.nr}};
	prover->space.of_vports = arena_new(&prover->space.arena, const uint32_t **,
					    prover->variants->items[0].nr_vports);
	for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++)
		if (prefix_parse(prefixes[i], &address, &bits) == 0)
			sample_prefix(prover, &address, bits, 0);
	list_for_each (tables, &prover->tables) {
		address_space_each(&(*tables)->compiler->addresses, DFW_SPACE_ALL, sample_prefix,
				   prover);
		address_space_each(&(*tables)->compiler->addresses, id, sample_prefix, prover);
	}
	prover->space.classes =
		equivalence_find(&prover->space.arena, prover->variants, prover->origins, id);
}

/* ---- Senders and receivers ------------------------------------------------------------------- */

/* Returns a number that is equal for the vports which have equal values of the tags that the
 * assertion compares. */
static uint32_t number_values(struct arena *arena, struct hash_table *numbers,
			      const struct rule *assertion, const struct policy_vport *vport)
{
	struct compared_values values;
	const char *text;
	uint32_t number;

	if (!rule_compares(assertion))
		return 0;
	values = comparison_values(assertion, vport);
	text = comparison_text(arena, &values, rule_nr_compared(assertion));
	hash_table_number(arena, numbers, text, strlen(text) + 1, &number);
	return number;
}

/* Keeps two vports of each kind, since a packet between them needs both. */
static void add_vport_end(struct prover *prover, struct path_ends *ends,
			  const struct compiled_vport *vport, struct dfw_addr address,
			  const uint32_t *classes, bool is_forged)
{
	const struct vport_rules *rules = &prover->rules[vport->vport];
	const struct path_end end = {&prover->vports[vport->vport], address, classes,
				     .is_forged = is_forged, .values = ends->values};
	uint64_t key[] = {0, (uintptr_t)end.classes, rules->tables, is_forged, 0, ends->values};
	uint32_t id;

	prover->search.work -= STEPS_PER_END;
	if (prover->search.work < 0 || !is_selected(prover, ends->selector, vport, end.classes[0]))
		return;
	if (rules->is_monitored)
		ends->monitored = end.vport;
	if (rules->hides_flows)
		ends->hiding_flows = end.vport;
	ends->has_forged |= is_forged;
	if (rules->compiled)
		key[4] = rules->compiled->ruleset[ends->direction];
	for (; key[0] < 2; key[0]++) {
		if (hash_table_number(&ends->arena, &ends->by_kind, key, sizeof(key), &id))
			*list_push(&ends->arena, &ends->list) = end;
		if (ends->list.items[id].vport == end.vport)
			return;
	}
}

/* A vport without addresses, or without SpoofGuard, can use others than its own. */
static void add_forged_ends(struct prover *prover, struct path_ends *ends,
			    const struct compiled_vport *selecting)
{
	const struct compiled_vport *compiled = prover->rules[selecting->vport].compiled;
	const struct policy_vport *vport = &prover->vports[selecting->vport];
	const bool denies = rule_denies(prover->search.assertion);

	if (!compiled || !owns_every_address(vport, compiled, ends->direction) ||
	    (!denies && vport_has_addresses(vport)) ||
	    !is_selected(prover, ends->selector, selecting, 0))
		return;
	if (compiled->profile.flags & DFW_PROFILE_LEARN &&
	    (!denies || compiled->profile.flags & DFW_PROFILE_GUARD_ADDRESS))
		return;
	for (size_t i = 0; i < prover->space.kinds.nr; i++)
		if (prover->space.kinds.items[i].is_outside ||
		    (denies && (ends->direction == DFW_OUT ||
				prover->search.assertion->direction != RULE_OUT)))
			add_vport_end(prover, ends, selecting, prover->space.kinds.items[i].example,
				      prover->space.kinds.items[i].classes, true);
}

/* Returns the receiver's inbound rules for a foreign address of this kind. */
static struct dfw_row_ref foreign_row(const struct prover *prover, const struct vport_rules *rules,
				      const uint32_t *classes)
{
	const struct compiled *tables = prover->tables.items[rules->tables];

	return ruleset_row_ref(&tables->rulesets[rules->compiled->ruleset[DFW_IN]],
			       DFW_DIM_LOCAL_FOREIGN, classes[rules->tables]);
}

/* Splits the items of an index by one vport's rules. Its slots are those of prover.tables. */
static struct class_split split_by_rules(const struct prover *prover, struct arena *arena,
					 struct class_index *index, const struct vport_rules *rules,
					 enum dfw_dimension dimension)
{
	const struct compiled_ruleset **rulesets =
		arena_new(arena, const struct compiled_ruleset *, prover->tables.nr);

	rulesets[rules->tables] =
		&prover->tables.items[rules->tables]->rulesets[rules->compiled->ruleset[DFW_IN]];
	return class_index_split(arena, index, rulesets, dimension);
}

/* Returns kinds of addresses that have each of the receiver's foreign rows, in both families. */
static struct u32_list foreign_kinds(struct prover *prover, struct arena *arena,
				     const struct vport_rules *rules)
{
	struct space_samples *space = &prover->space;
	struct class_split split;

	if (!space->index.traits.nr)
		list_for_each (kind, &space->kinds)
			class_index_add(&space->index, kind->classes, addr_is_v4(&kind->example));
	split = split_by_rules(prover, arena, &space->index, rules, DFW_DIM_LOCAL_FOREIGN);
	return class_split_items(arena, &split);
}

/* Whether fewer than two receivers with the same rules and selectors have come before this one. */
static bool is_new_receiver(struct path_ends *ends, const struct vport_rules *rules)
{
	uint64_t key[] = {0, rules->tables, rules->compiled->ruleset[DFW_IN],
			  rules->selecting->ruleset[DFW_OUT], ends->values};
	uint32_t unused;

	for (; key[0] < 2; key[0]++)
		if (hash_table_number(&ends->arena, &ends->by_foreign_kind, key, sizeof(key),
				      &unused))
			return true;
	return false;
}

/* A sender can hand a VM a packet for any address: a broadcast, or one for a second address. */
static void add_foreign_ends(struct prover *prover, struct path_ends *ends,
			     const struct compiled_vport *selecting)
{
	const struct vport_rules *rules = &prover->rules[selecting->vport];
	const struct policy_vport *vport = &prover->vports[selecting->vport];
	const struct rule *assertion = prover->search.assertion;
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table seen[2] = {};
	struct u32_list kinds;
	uint32_t unused;

	if (!rule_covers_foreign(assertion, ends->direction) || assertion->direction == RULE_OUT ||
	    !rules->compiled || owns_every_address(vport, rules->compiled, DFW_IN) ||
	    !is_selected(prover, ends->selector, selecting, 0) || !is_new_receiver(ends, rules))
		return;
	kinds = foreign_kinds(prover, &scratch, rules);
	list_for_each (number, &kinds) {
		const struct address_kind *kind = &prover->space.kinds.items[*number];
		const struct dfw_row_ref row = foreign_row(prover, rules, kind->classes);

		prover->search.work--;
		if (hash_table_number(&scratch, &seen[addr_is_v4(&kind->example)], &row,
				      sizeof(row), &unused))
			*list_push(&ends->arena, &ends->list) =
				(struct path_end){vport, kind->example, kind->classes,
						  .is_foreign = true, .values = ends->values};
	}
}

/* A vport that has yet to learn its first address is no end, but may be a cause for doubt. */
static void note_monitored_learner(const struct prover *prover, struct path_ends *ends,
				   const struct compiled_vport *selecting)
{
	const struct vport_rules *rules = &prover->rules[selecting->vport];

	if (!ends->monitored && rules->is_monitored && rules->compiled &&
	    rules->compiled->profile.flags & DFW_PROFILE_LEARN &&
	    is_selected(prover, ends->selector, selecting, 0))
		ends->monitored = &prover->vports[selecting->vport];
}

/* Like add_vport_end(), for all addresses of a machine outside. It has no rules of its own. */
static void add_machine_ends(struct prover *prover, struct path_ends *ends,
			     const struct policy_vport *machine)
{
	struct arena *arena = &ends->arena;
	struct path_end end = {.machine = machine};

	end.values = number_values(arena, &ends->by_values, prover->search.assertion, machine);
	for (size_t i = 0; i < machine->nr_addresses; i++) {
		uint64_t key[] = {0, 0, end.values};
		uint32_t id;

		end.address = machine->addresses[i];
		end.classes = prover_address_kind(prover, &end.address).classes;
		if (!vport_keeps(machine, i) ||
		    !is_selected(prover, ends->selector, NULL, end.classes[0]))
			continue;
		for (key[1] = (uintptr_t)end.classes; key[0] < 2; key[0]++) {
			if (hash_table_number(arena, &ends->by_kind, key, sizeof(key), &id))
				*list_push(arena, &ends->list) = end;
			if (ends->list.items[id].machine == machine)
				break;
		}
	}
}

/* Returns the vport or the machine outside whose tags the end has, or NULL. */
static const struct policy_vport *owner_of_end(const struct path_end *end)
{
	return end->vport ? end->vport : end->machine;
}

/* Returns the classes of each of the n-th vport's addresses. */
static const uint32_t **classes_of_vport(struct prover *prover, size_t n)
{
	const struct policy_vport *vport = &prover->vports[n];
	const uint32_t **classes = prover->space.of_vports[n];

	if (classes)
		return classes;
	classes = arena_new(&prover->space.arena, const uint32_t *, vport->nr_addresses);
	for (size_t k = 0; k < vport->nr_addresses; k++)
		classes[k] = prover_address_kind(prover, &vport->addresses[k]).classes;
	prover->space.of_vports[n] = classes;
	return classes;
}

static void add_vport_ends(struct prover *prover, struct path_ends *ends,
			   const struct compiled_vport *selecting)
{
	const struct policy_vport *vport = &prover->vports[selecting->vport];
	const uint32_t **own = classes_of_vport(prover, selecting->vport);

	ends->values = number_values(&ends->arena, &ends->by_values, ends->assertion, vport);
	for (size_t k = 0; k < vport->nr_addresses; k++)
		add_vport_end(prover, ends, selecting, vport->addresses[k], own[k], false);
	for (size_t k = 0; k < vport->nr_prefixes; k++) {
		const struct policy_prefix *prefix = &vport->prefixes[k];

		list_for_each (address, &prover->space.inside)
			if (prefix_has(&prefix->address, prefix->bits, address))
				add_vport_end(prover, ends, selecting, *address,
					      prover_address_kind(prover, address).classes, false);
		add_vport_end(prover, ends, selecting, prefix->address,
			      prover_address_kind(prover, &prefix->address).classes, false);
		prover->search.work -= (int64_t)prover->space.inside.nr;
	}
	add_forged_ends(prover, ends, selecting);
	add_foreign_ends(prover, ends, selecting);
	note_monitored_learner(prover, ends, selecting);
}

static void add_outside_ends(struct prover *prover, struct path_ends *ends, uint32_t no_values)
{
	/* Without addresses, a selector means all that is outside, or nothing. */
	if (ends->selector->vports && !is_selected(prover, ends->selector, NULL, 0))
		return;
	prover->search.work -= (int64_t)prover->space.kinds.nr;
	list_for_each (kind, &prover->space.kinds)
		if (kind->is_outside && is_selected(prover, ends->selector, NULL, kind->classes[0]))
			*list_push(&ends->arena, &ends->list) =
				(struct path_end){.address = kind->example,
						  .classes = kind->classes,
						  .values = no_values};
}

/* Returns the first vport from `first` on that the selector may mean, or at least their number. */
static size_t next_candidate(const struct prover *prover, const struct selector *selector,
			     size_t first)
{
	if (!selector->vports)
		return first;
	return next_set_bit(selector->vports, first, prover->variants->items[0].nr_vports);
}

static void list_path_ends(struct prover *prover, struct path_ends *ends)
{
	const size_t nr = prover->variants->items[0].nr_vports;
	const uint32_t no_values =
		number_values(&ends->arena, &ends->by_values, ends->assertion, NULL);

	for (size_t i = next_candidate(prover, ends->selector, 0);
	     i < nr && prover->search.work-- >= 0;
	     i = next_candidate(prover, ends->selector, i + 1))
		if (prover->rules[i].selecting &&
		    vport_in_space(&prover->vports[i], prover->space.id))
			add_vport_ends(prover, ends, prover->rules[i].selecting);
	list_for_each (machine, &prover->machines)
		if (vport_in_space(&prover->vports[*machine], prover->space.id))
			add_machine_ends(prover, ends, &prover->vports[*machine]);
	add_outside_ends(prover, ends, no_values);
}

/* Whether the ends, which were listed for an earlier assertion, are also those of this one. */
static bool ends_suit(const struct path_ends *ends, const struct rule *assertion,
		      const struct selector *selector, enum dfw_direction direction)
{
	return ends->selector == selector && ends->direction == direction &&
	       ends->assertion->direction == assertion->direction &&
	       rule_denies(ends->assertion) == rule_denies(assertion) &&
	       !rule_compares(ends->assertion) && !rule_compares(assertion);
}

/* Makes the ends the first of prover->long_ends, in place of the one at this position. */
static struct path_ends *keep_long_ends(struct prover *prover, struct path_ends *ends, size_t at)
{
	memmove(&prover->long_ends[1], &prover->long_ends[0], at * sizeof(*prover->long_ends));
	prover->long_ends[0] = ends;
	return ends;
}

/* Returns one side's ends of the current assertion. They last until the next assertion. */
static struct path_ends *find_path_ends(struct prover *prover, const struct selector *selector,
					enum dfw_direction direction)
{
	const struct rule *assertion = prover->search.assertion;
	const size_t last = ARRAY_SIZE(prover->long_ends) - 1;
	struct path_ends **listed = &prover->short_ends[direction];

	for (size_t i = 0; i <= last && prover->long_ends[i]; i++)
		if (ends_suit(prover->long_ends[i], assertion, selector, direction))
			return keep_long_ends(prover, prover->long_ends[i], i);
	free_ends(TAKE_PTR(*listed));
	*listed = must_have(malloc(sizeof(**listed)));
	**listed = (struct path_ends){direction, selector, .assertion = assertion};
	list_path_ends(prover, *listed);
	if ((*listed)->list.nr < LONG_LIST)
		return *listed;
	free_ends(prover->long_ends[last]);
	return keep_long_ends(prover, TAKE_PTR(*listed), last);
}

/* ---- Open groups ----------------------------------------------------------------------------- */

static struct openness openness_of_group(struct prover *prover, const struct group *group);

static void add_openness(struct prover *prover, const struct operand_list *list,
			 struct openness *sum)
{
	list_for_each (operand, list) {
		struct openness inner;

		if (operand->kind != OPERAND_GROUP)
			continue;
		inner = openness_of_group(prover, operand->group);
		if (!sum->adds)
			sum->adds = operand->negated ? inner.removes : inner.adds;
		if (!sum->removes)
			sum->removes = operand->negated ? inner.adds : inner.removes;
	}
}

static struct openness openness_of_group(struct prover *prover, const struct group *group)
{
	struct openness *known = &prover->openness[group->index];

	if (known->is_known)
		return *known;
	known->is_known = true;
	if (group_is_open(group))
		known->adds = group;
	add_openness(prover, &group->members, known);
	add_openness(prover, &group->exceptions, known);
	return *known;
}

static struct openness openness_of_list(struct prover *prover, const struct operand_list *list)
{
	struct openness sum = {};

	add_openness(prover, list, &sum);
	return sum;
}

bool prover_is_open(struct prover *prover, const struct operand_list *list)
{
	struct openness openness = {};

	if (prover->openness)
		openness = openness_of_list(prover, list);
	return openness.adds || openness.removes;
}

/* Returns whether one end of a rule matches if the open groups have those members that are worst
 * for the assertion. `matches` is the answer while they are empty. */
static bool matches_at_worst(struct prover *prover, const struct rule *rule,
			     const struct operand_list *end, bool matches)
{
	const bool is_adverse = rule_denies(rule) != rule_denies(prover->search.assertion);
	const struct openness openness = openness_of_list(prover, end);
	const struct group *changing = matches ? openness.removes : openness.adds;

	prover->search.work -= 1 + (int64_t)end->nr;
	if (!changing)
		return matches;
	/* Whether it is worse to pass or to stay depends on the other rules. */
	if (rule->action == DFW_ACTION_PASS)
		prover->pass_is_open = true;
	else if (matches == is_adverse)
		return matches;
	prover->filled = changing;
	return !matches;
}

/* ---- Pairs ----------------------------------------------------------------------------------- */

/* A denied public name is taken to have public addresses, or it would break each `assert allow`. */
bool rule_may_match_by_name(const struct rule *rule, enum dfw_direction direction,
			    const struct dfw_addr *peer)
{
	const bool needs_internal_name =
		(rule->public_only || rule_denies(rule)) && dfw_address_is_private(peer);

	list_for_each (operand, direction == DFW_IN ? &rule->from : &rule->to) {
		const struct group *group = operand->kind == OPERAND_GROUP ? operand->group : NULL;

		if (operand->fqdn && !(needs_internal_name && policy_name_is_public(operand->fqdn)))
			return true;
		if (group && group->has_names &&
		    (!needs_internal_name || group->has_internal_names))
			return true;
	}
	return false;
}

/* Adds the rules of one end that match the two addresses. Returns false if they are unknown. */
static bool add_path_rules(struct prover *prover, enum dfw_direction direction,
			   const struct path_end *local, const struct path_end *remote)
{
	const struct vport_rules *rules = &prover->rules[local->vport - prover->vports];
	const struct compiled *tables = prover->tables.items[rules->tables];
	struct counterexample *search = &prover->search;
	uint64_t of_local[ROW_WORDS], of_remote[ROW_WORDS];
	const struct compiled_ruleset *ruleset;
	size_t nr;

	if (!rules->compiled)
		return false;
	ruleset = &tables->rulesets[rules->compiled->ruleset[direction]];
	nr = ruleset->header.nr_rules;
	memset(of_local, 0, (nr / 64 + 1) * sizeof(uint64_t));
	memset(of_remote, 0, (nr / 64 + 1) * sizeof(uint64_t));
	ruleset_add_row(ruleset, local->is_foreign ? DFW_DIM_LOCAL_FOREIGN : DFW_DIM_LOCAL_OWN,
			local->classes[rules->tables], of_local);
	ruleset_add_row(ruleset, DFW_DIM_REMOTE, remote->classes[rules->tables], of_remote);
	search->work -= STEPS_PER_END + (int64_t)nr / 4;
	for (size_t i = 0; i <= nr; i++) {
		const struct dfw_rule_info *info = &ruleset->rules[i];
		bool by_address = bitmap_test(of_remote, i) && !dfw_rule_has_server_name(info);
		bool is_local = bitmap_test(of_local, i);
		const struct rule *rule;

		if (prover->fills_groups && i < nr) {
			const bool in = direction == DFW_IN;

			rule = policy_rule_by_id(tables->compiler->policy, info->id);
			is_local = matches_at_worst(prover, rule, in ? &rule->to : &rule->from,
						    is_local);
			by_address = matches_at_worst(prover, rule, in ? &rule->from : &rule->to,
						      by_address);
		}
		if (!is_local || !(by_address || info->flags & DFW_RULE_NAMES))
			continue;
		rule = i < nr ? policy_rule_by_id(tables->compiler->policy, info->id) : NULL;
		if (by_address || (rule_denies(rule) != rule_denies(search->assertion) &&
				   rule_may_match_by_name(rule, direction, &remote->address)))
			*list_push(&search->arena, &search->rules[0]) =
				(struct path_rule){info, rule, direction, !by_address};
	}
	return true;
}

static struct example_end describe_path_end(struct arena *arena, const struct path_end *end)
{
	struct example_end example = {
		.address = addr_format(&end->address, arena_alloc(arena, ADDR_TEXT_LEN))};

	if (owner_of_end(end))
		example.vport = arena_strdup(arena, owner_of_end(end)->name);
	return example;
}

/* Whether the assertion is about packets between these ends. */
static bool is_asserted_pair(struct prover *prover, const struct path_end *from,
			     const struct path_end *to)
{
	if (owner_of_end(from) == owner_of_end(to) ||
	    addr_is_v4(&from->address) != addr_is_v4(&to->address))
		return false;
	prover->search.work -= 2 * (int64_t)rule_nr_compared(prover->search.assertion);
	return comparison_matches(prover->search.assertion, owner_of_end(from), owner_of_end(to));
}

static bool share_address(const struct path_end *from, const struct path_end *to)
{
	return memcmp(&from->address, &to->address, sizeof(to->address)) == 0 && !from->is_forged &&
	       !to->is_forged;
}

static void prove_pair(struct prover *prover, const struct path_end *from,
		       const struct path_end *to, struct assertion_result *result)
{
	struct counterexample *search = &prover->search;
	bool is_known = true;

	search->is_v4 = addr_is_v4(&from->address);
	if (!is_asserted_pair(prover, from, to) || share_address(from, to))
		return;
	search->rules[0].nr = 0;
	if (from->vport && search->assertion->direction != RULE_IN)
		is_known &= add_path_rules(prover, DFW_OUT, from, to);
	if (to->vport && search->assertion->direction != RULE_OUT)
		is_known &= add_path_rules(prover, DFW_IN, to, from);
	if (!is_known) {
		result->outcome = ASSERTION_UNKNOWN;
		result->text = "the host of one of its vports has not sent its followers' rules";
	} else if (search->rules[0].nr && counterexample_find(search)) {
		result->outcome = ASSERTION_BROKEN;
		result->packet = arena_new(prover->out, struct example_packet, 1);
		result->packet->from = describe_path_end(prover->out, from);
		result->packet->to = describe_path_end(prover->out, to);
		counterexample_describe(search, prover->out, result);
		if (from->is_forged || to->is_forged)
			result->text = arena_printf(prover->out, "%s; %s can use any address",
						    result->text,
						    (from->is_forged ? from : to)->vport->name);
		if (to->is_foreign)
			result->text = arena_printf(
				prover->out,
				"%s; %s does not list that address, but receives the packet",
				result->text, to->vport->name);
	}
}

/* Whether the rules of one end alone let a packet of the assertion pass. */
static bool passes_end(struct prover *prover, enum dfw_direction direction,
		       const struct path_end *local, const struct path_end *remote)
{
	struct counterexample *search = &prover->search;

	search->is_v4 = addr_is_v4(&local->address);
	search->rules[0].nr = 0;
	return !add_path_rules(prover, direction, local, remote) || counterexample_find(search);
}

static bool vport_lists(const struct policy_vport *vport, const struct dfw_addr *address)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (memcmp(&vport->addresses[i], address, sizeof(*address)) == 0)
			return true;
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (prefix_has(&vport->prefixes[i].address, vport->prefixes[i].bits, address))
			return true;
	return false;
}

/* The kinds of addresses to which a sender's own rules let it send. */
struct destinations {
	bool is_known;
	LIST_OF(struct path_end) list;
};

static void find_destinations(struct prover *prover, const struct path_end *from,
			      struct arena *arena, struct destinations *found)
{
	const bool asks_sender = from->vport && prover->search.assertion->direction != RULE_IN;

	found->is_known = true;
	for (size_t i = 0; i < prover->space.kinds.nr && prover->search.work-- >= 0; i++) {
		const struct address_kind *kind = &prover->space.kinds.items[i];
		const struct path_end to = {NULL, kind->example, kind->classes, .is_foreign = true};

		if (addr_is_v4(&to.address) == addr_is_v4(&from->address) &&
		    (!asks_sender || passes_end(prover, DFW_OUT, from, &to)))
			*list_push(arena, &found->list) = to;
	}
}

/* Tries the addresses that a foreign end stands for. They are many, so each end is first asked
 * alone: as a rule one of them denies all. */
static void prove_foreign_pair(struct prover *prover, const struct path_ends *receivers,
			       const struct path_end *from, const struct path_end *to,
			       struct arena *arena, struct destinations *destinations,
			       struct assertion_result *result)
{
	const struct vport_rules *rules = &prover->rules[to->vport - prover->vports];
	const struct dfw_row_ref row = foreign_row(prover, rules, to->classes);

	if ((destinations->is_known && !destinations->list.nr) ||
	    !is_asserted_pair(prover, from, to) || !passes_end(prover, DFW_IN, to, from))
		return;
	if (!destinations->is_known)
		find_destinations(prover, from, arena, destinations);
	for (size_t i = 0;
	     i < destinations->list.nr && !result->packet && prover->search.work-- >= 0; i++) {
		struct path_end one = destinations->list.items[i];
		const struct dfw_row_ref its_row = foreign_row(prover, rules, one.classes);

		one.vport = to->vport;
		if (memcmp(&its_row, &row, sizeof(row)) == 0 &&
		    !vport_lists(one.vport, &one.address) &&
		    is_selected(prover, receivers->selector, rules->selecting, one.classes[0]))
			prove_pair(prover, from, &one, result);
	}
}

/* Tries the receivers' foreign ends, or their other ones. */
static void prove_sender(struct prover *prover, const struct path_end *from,
			 const struct path_ends *receivers, bool foreign,
			 struct assertion_result *result)
{
	_cleanup_arena_ struct arena scratch = {};
	struct destinations destinations = {};

	for (size_t i = 0; i < receivers->list.nr && !result->packet && prover->search.work >= 0;
	     i++) {
		const struct path_end *to = &receivers->list.items[i];

		if (to->is_foreign != foreign)
			continue;
		prover->search.work--;
		if (foreign)
			prove_foreign_pair(prover, receivers, from, to, &scratch, &destinations,
					   result);
		else
			prove_pair(prover, from, to, result);
	}
}

static const struct path_end *find_asserted_sender(struct prover *prover,
						   const struct sender_kind *kind,
						   const struct path_end *to)
{
	list_for_each (from, kind)
		if (is_asserted_pair(prover, *from, to) &&
		    (to->is_foreign || !share_address(*from, to)))
			return *from;
	return NULL;
}

/* Returns one of the assertion's senders that has the rows of the group, or NULL. */
static const struct path_end *find_usual_sender(struct prover *prover,
						const struct sender_kinds *kinds,
						const struct class_split *split, uint32_t group,
						const struct path_end *to)
{
	const struct path_end *from = NULL;

	for (uint32_t kind = split->grouping->first.items[group];
	     kind != CLASS_INDEX_NONE && !from && prover->search.work-- >= 0;
	     kind = split->grouping->next[kind])
		if (numbers_find(&split->exceptions, kind) == CLASS_INDEX_NONE)
			from = find_asserted_sender(prover, &kinds->list.items[kind], to);
	return from;
}

/* Whether the receiver's own rules deny all that the assertion describes. */
static bool denies_all_senders(struct prover *prover, struct sender_kinds *kinds,
			       const struct path_end *to)
{
	const struct vport_rules *rules = &prover->rules[to->vport - prover->vports];
	_cleanup_arena_ struct arena arena = {};
	const struct path_end *from;
	struct class_split split;

	if (!rules->compiled || prover->search.work < 0)
		return false;
	split = split_by_rules(prover, &arena, &kinds->index, rules, DFW_DIM_REMOTE);
	for (uint32_t group = 0; group < split.grouping->first.nr; group++) {
		from = find_usual_sender(prover, kinds, &split, group, to);
		if (from && passes_end(prover, DFW_IN, to, from))
			return false;
	}
	list_for_each (kind, &split.exceptions) {
		from = find_asserted_sender(prover, &kinds->list.items[*kind], to);
		if (from && passes_end(prover, DFW_IN, to, from))
			return false;
	}
	return true;
}

/* Sorts the senders into their kinds. `arena` must last as long as they do. */
static void index_senders(const struct prover *prover, struct arena *arena,
			  struct path_ends *senders)
{
	senders->kinds = arena_new(arena, struct sender_kinds, 2);
	for (int family = 0; family < 2; family++)
		senders->kinds[family].index =
			(struct class_index){.arena = arena, .nr_slots = prover->tables.nr};
	list_for_each (from, &senders->list) {
		struct sender_kinds *kinds = &senders->kinds[addr_is_v4(&from->address)];
		uint32_t id;

		if (from->vport && !prover->rules[from->vport - prover->vports].compiled)
			senders->has_unknown_rules = true;
		if (hash_table_number(arena, &kinds->numbers, &from->classes, sizeof(from->classes),
				      &id)) {
			list_push(arena, &kinds->list);
			class_index_add(&kinds->index, from->classes,
					dfw_address_is_private(&from->address));
		}
		*list_push(arena, &kinds->list.items[id]) = from;
	}
}

/* Returns the receivers that may break the assertion. Where each application has its own rule sets,
 * there would otherwise be too many pairs. */
static struct path_ends exposed_receivers(struct prover *prover, const struct path_ends *senders,
					  const struct path_ends *receivers)
{
	const struct rule *assertion = prover->search.assertion;
	struct path_ends exposed = {DFW_IN, receivers->selector, .by_values = receivers->by_values};

	if (!rule_denies(assertion) || assertion->direction == RULE_OUT ||
	    senders->has_unknown_rules)
		return *receivers;
	list_for_each (to, &receivers->list)
		if (!to->vport ||
		    !denies_all_senders(prover, &senders->kinds[addr_is_v4(&to->address)], to))
			*list_push(&prover->search.arena, &exposed.list) = *to;
	return exposed;
}

/* Foreign addresses come last, since a listed one makes the better example. */
static void prove_senders(struct prover *prover, const struct path_ends *senders,
			  const struct path_ends *receivers, struct assertion_result *result)
{
	if (!receivers->list.nr)
		return;
	list_for_each (from, &senders->list)
		prove_sender(prover, from, receivers, false, result);
	list_for_each (from, &senders->list)
		if (!from->is_forged)
			prove_sender(prover, from, receivers, true, result);
}

/* Returns an array with the ends of each number from number_values(). */
static struct path_ends *split_by_values(struct arena *arena, const struct path_ends *ends)
{
	struct path_ends *parts = arena_new(arena, struct path_ends, ends->by_values.nr);

	list_for_each (end, &ends->list) {
		parts[end->values].selector = ends->selector;
		*list_push(arena, &parts[end->values].list) = *end;
	}
	return parts;
}

/* The parts from split_by_values(), by their values of the assertion's first key. */
struct value_index {
	struct hash_table by_value; /* of struct u32_list */
	struct u32_list incomplete; /* they lack a value, and so may be paired with all */
	struct u32_list all;
};

static struct compared_values values_of_part(const struct prover *prover,
					     const struct path_ends *part)
{
	return comparison_values(prover->search.assertion, owner_of_end(part->list.items));
}

static struct value_index index_values(struct prover *prover, const struct path_ends *parts,
				       size_t nr)
{
	struct arena *arena = &prover->search.arena;
	struct value_index index = {};
	char value[TAG_VALUE_BYTES];

	for (uint32_t i = 0; i < nr; i++) {
		struct compared_values values;

		if (!parts[i].list.nr)
			continue;
		*list_push(arena, &index.all) = i;
		values = values_of_part(prover, &parts[i]);
		if (!values.is_complete)
			*list_push(arena, &index.incomplete) = i;
		while (values.is_complete && tag_next_value(&values.of[0], value)) {
			struct u32_list *having = hash_table_find_name(&index.by_value, value);

			if (!having)
				having = hash_table_add_name(arena, &index.by_value,
							     arena_strdup(arena, value),
							     arena_new(arena, struct u32_list, 1));
			*list_push(arena, having) = i;
		}
	}
	return index;
}

/* Returns the parts of the receivers that `same` may pair with these senders. */
static struct u32_list find_partners(struct prover *prover, const struct value_index *index,
				     const struct path_ends *senders)
{
	struct compared_values values = values_of_part(prover, senders);
	struct arena *arena = &prover->search.arena;
	struct u32_list partners = {};
	char value[TAG_VALUE_BYTES];

	if (!prover->search.assertion->same.nr || !values.is_complete)
		return index->all;
	list_for_each (part, &index->incomplete)
		*list_push(arena, &partners) = *part;
	while (tag_next_value(&values.of[0], value)) {
		const struct u32_list *having = hash_table_find_name(&index->by_value, value);

		for (size_t i = 0; having && i < having->nr; i++)
			*list_push(arena, &partners) = having->items[i];
	}
	numbers_normalise(&partners);
	return partners;
}

static void prove_parts(struct prover *prover, struct path_ends *senders,
			const struct path_ends *receivers, struct assertion_result *result)
{
	struct counterexample *search = &prover->search;
	struct path_ends exposed = *receivers;

	search->work -= 2 * (int64_t)rule_nr_compared(search->assertion);
	if (!comparison_matches(search->assertion, owner_of_end(senders->list.items),
				owner_of_end(receivers->list.items)))
		return;
	if (search->assertion->same.nr) {
		if (!senders->kinds)
			index_senders(prover, &search->arena, senders);
		exposed = exposed_receivers(prover, senders, receivers);
	}
	prove_senders(prover, senders, &exposed, result);
}

/* Tries only the senders and receivers whose values the assertion pairs. */
static void prove_by_values(struct prover *prover, const struct path_ends *senders,
			    const struct path_ends *receivers, struct assertion_result *result)
{
	struct counterexample *search = &prover->search;
	struct path_ends *from = split_by_values(&search->arena, senders);
	const struct path_ends *to = split_by_values(&search->arena, receivers);
	const struct value_index index = index_values(prover, to, receivers->by_values.nr);

	for (size_t i = 0; i < senders->by_values.nr && !result->packet; i++) {
		struct u32_list partners = {};

		if (from[i].list.nr)
			partners = find_partners(prover, &index, &from[i]);
		for (size_t k = 0; k < partners.nr && search->work >= 0; k++)
			prove_parts(prover, &from[i], &to[partners.items[k]], result);
	}
}

static void prove_pairs(struct prover *prover, const struct path_ends *senders,
			const struct path_ends *receivers, struct assertion_result *result)
{
	struct path_ends exposed = *receivers;

	/* With `same`, each receiver has few senders, which prove_parts() finds first. */
	if (!prover->search.assertion->same.nr)
		exposed = exposed_receivers(prover, senders, receivers);
	if (rule_compares(prover->search.assertion))
		prove_by_values(prover, senders, &exposed, result);
	else
		prove_senders(prover, senders, &exposed, result);
}

/* A packet with a forged source for an unlisted destination names neither vport, so no rule between
 * the two can stop it. Only SpoofGuard can, so it counts as a doubt and not against the rules. */
static void prove_forgeries(struct prover *prover, const struct path_ends *senders,
			    const struct path_ends *receivers, struct assertion_result *result)
{
	if (!senders->has_forged)
		return;
	list_for_each (from, &senders->list)
		if (from->is_forged)
			prove_sender(prover, from, receivers, true, result);
}

/* Implements learning_proof.assume, with the same assumptions as add_path_rules(). */
static bool assume_worst(void *data, const struct rule *rule, enum dfw_direction direction,
			 const struct dfw_addr *peer, bool matches)
{
	struct prover *prover = data;
	const bool is_source = (direction == DFW_IN) == (peer != NULL);

	if (peer && rule->server_name)
		matches = false;
	if (prover->fills_groups)
		matches = matches_at_worst(prover, rule, is_source ? &rule->from : &rule->to,
					   matches);
	if (matches || !peer || !rule->names)
		return matches;
	return rule_denies(rule) != rule_denies(prover->search.assertion) &&
	       rule_may_match_by_name(rule, direction, peer);
}

/* ---- Doubts ---------------------------------------------------------------------------------- */

/* Each function here returns why an assertion is unproven, or NULL. */

static const char *doubt_of_group(struct prover *prover, const struct group *group)
{
	if (!group)
		return NULL;
	return arena_printf(
		prover->out,
		"group %s may get members from a feed or a command, which are unknown offline",
		group->name);
}

/* It has its own limit of work, since it must not keep other assertions from being tested. */
static const char *doubt_learning(struct prover *prover)
{
	const struct learning_proof proof = {
		.classes = prover->space.classes,
		.tables = prover->tables.items + 1,
		.rules = &prover->variant_rules,
		.assume = assume_worst,
		.data = prover,
	};
	const int64_t work = prover->search.work;
	const char *doubt;

	if (proof.classes.vports.nr && !prover->variant_rules.tables)
		prover->variant_rules =
			variant_rules_list(&prover->arena, proof.tables, prover->variants->nr);
	prover->search.work = prover->learning_work;
	doubt = learning_find_doubt(&proof, &prover->search, prover->out);
	prover->learning_work = prover->search.work;
	prover->search.work = work;
	return doubt;
}

static const char *doubt_open_groups(struct prover *prover, const struct path_ends *senders,
				     const struct path_ends *receivers)
{
	const struct rule *assertion = prover->search.assertion;
	struct assertion_result worst = {};
	struct openness named = {};
	bool may_break;

	if (!prover->openness)
		return NULL;
	add_openness(prover, &assertion->from, &named);
	add_openness(prover, &assertion->to, &named);
	if (named.adds)
		return doubt_of_group(prover, named.adds);
	prover->fills_groups = true;
	prover->pass_is_open = false;
	prover->filled = NULL;
	prove_pairs(prover, senders, receivers, &worst);
	prove_forgeries(prover, senders, receivers, &worst);
	may_break = worst.packet || doubt_learning(prover);
	prover->fills_groups = false;
	for (int i = 0; worst.packet && i < DFW_DIRECTIONS; i++) {
		const struct path_rule *deciding = prover->search.deciding[i];

		if (deciding && deciding->rule) {
			add_openness(prover, &deciding->rule->from, &named);
			add_openness(prover, &deciding->rule->to, &named);
		}
	}
	if (named.adds)
		return doubt_of_group(prover, named.adds);
	if (may_break || prover->pass_is_open)
		return doubt_of_group(prover, prover->filled);
	return NULL;
}

static const char *doubt_forgery(struct prover *prover, const struct path_ends *senders,
				 const struct path_ends *receivers)
{
	struct assertion_result forged = {};

	prove_forgeries(prover, senders, receivers, &forged);
	if (!forged.packet)
		return NULL;
	return arena_printf(
		prover->out,
		"%s can send from any address, and so reach %s at one that it does not list",
		forged.packet->from.vport, forged.packet->to.vport);
}

struct range kept_flow_values(const struct kept_flow *flow)
{
	struct range values = {DFW_L4_OTHER + flow->protocol, DFW_L4_OTHER + flow->protocol};

	if (flow->protocol == IPPROTO_TCP)
		values.low = values.high = DFW_L4_TCP + flow->port;
	else if (flow->protocol == IPPROTO_UDP)
		values.low = values.high = DFW_L4_UDP + flow->port;
	else if (flow->protocol == IPPROTO_SCTP)
		values.low = values.high = DFW_L4_SCTP + flow->port;
	else if (flow->protocol == IPPROTO_ICMP)
		values = (struct range){DFW_L4_ICMP, DFW_L4_ICMP + UINT16_MAX};
	else if (flow->protocol == IPPROTO_ICMPV6)
		values = (struct range){DFW_L4_ICMP6, DFW_L4_ICMP6 + UINT16_MAX};
	return values;
}

static bool covers_service(const struct rule *assertion, const struct kept_flow *flow)
{
	const struct range values = kept_flow_values(flow);

	list_for_each (range, &assertion->traffic->values)
		if (range->low <= values.high && values.low <= range->high)
			return true;
	return assertion->traffic->any;
}

/* Whether the assertion's `same` and `different` hold with an owner of the address. */
static bool compares_with_owner(struct prover *prover, const struct policy_vport *vport,
				const struct dfw_addr *address)
{
	const size_t nr = prover->variants->items[0].nr_vports;
	bool has_owner = false;

	if (!rule_compares(prover->search.assertion))
		return true;
	prover->search.work -= (int64_t)nr;
	for (const struct policy_vport *peer = prover->vports; peer < prover->vports + nr; peer++) {
		if (!vport_lists(peer, address) || !vport_in_space(peer, prover->space.id))
			continue;
		if (peer->ambiguous || comparison_matches(prover->search.assertion, vport, peer))
			return true;
		has_owner = true;
	}
	return !has_owner;
}

static bool describes_flow(struct prover *prover, const struct path_ends *senders,
			   const struct path_ends *receivers, const struct kept_flow *flow)
{
	const struct vport_rules *rules = hash_table_find_name(&prover->rules_by_name, flow->vport);
	const struct path_ends *near = flow->inbound ? receivers : senders;
	const struct path_ends *far = flow->inbound ? senders : receivers;
	const struct compiled *selectors = prover->tables.items[0];
	const uint64_t space = prover->space.id;

	if (!rules || !vport_in_space(&prover->vports[rules->selecting->vport], space) ||
	    !covers_service(prover->search.assertion, flow))
		return false;
	return is_selected(prover, near->selector, rules->selecting,
			   lookup_address(selectors, space, &flow->local)) &&
	       is_selected(prover, far->selector, NULL,
			   lookup_address(selectors, space, &flow->remote)) &&
	       compares_with_owner(prover, &prover->vports[rules->selecting->vport], &flow->remote);
}

static const char *doubt_kept_flows(struct prover *prover, const struct path_ends *senders,
				    const struct path_ends *receivers)
{
	const struct policy_vport *hiding = receivers->hiding_flows;
	char address[ADDR_TEXT_LEN];

	list_for_each (flow, &prover->facts->kept) {
		prover->search.work -= STEPS_PER_END;
		if (prover->search.work < 0)
			return NULL;
		if (describes_flow(prover, senders, receivers, flow))
			return arena_printf(prover->out,
					    "%s has a flow %s %s that `on-change keep` keeps open; "
					    "`dfwctl flow kill` ends it",
					    flow->vport, flow->inbound ? "from" : "to",
					    addr_format(&flow->remote, address));
	}
	if (!hiding)
		hiding = senders->hiding_flows;
	if (!hiding)
		return NULL;
	return arena_printf(
		prover->out,
		"the host of %s has not listed all flows that `on-change keep` keeps open",
		hiding->name);
}

/* A sender in monitor mode can also forge its address, and so escape the receiver's rules. */
static const char *doubt_enforcement(struct prover *prover, const struct path_ends *senders,
				     const struct path_ends *receivers)
{
	const struct rule *assertion = prover->search.assertion;
	const struct policy_vport *monitored = senders->monitored;

	if (!rule_denies(assertion) || !prover->search.has_packets)
		return NULL;
	if (receivers->monitored && assertion->direction != RULE_OUT)
		monitored = receivers->monitored;
	if (monitored)
		return arena_printf(prover->out, "%s is in monitor mode", monitored->name);
	return doubt_kept_flows(prover, senders, receivers);
}

/* Whether the assertion asks the rules of this end. */
static bool is_filtered_end(const struct rule *assertion, const struct path_end *end,
			    enum dfw_direction direction)
{
	return end->vport && assertion->direction != (direction == DFW_OUT ? RULE_IN : RULE_OUT);
}

static const char *name_of_end(struct arena *arena, const struct path_end *end)
{
	const struct example_end example = describe_path_end(arena, end);

	return string_or(example.vport, example.address);
}

/* A machine outside has no filter, so only the rules of its peer can deny. */
static const char *doubt_machines(struct prover *prover, const struct path_ends *senders,
				  const struct path_ends *receivers)
{
	const struct rule *assertion = prover->search.assertion;
	LIST_OF(const struct path_end *) machines = {}, unfiltered = {};

	if (!rule_denies(assertion) || !prover->machines.nr)
		return NULL;
	list_for_each (to, &receivers->list) {
		if (to->machine)
			*list_push(&prover->search.arena, &machines) = to;
		if (!is_filtered_end(assertion, to, DFW_IN))
			*list_push(&prover->search.arena, &unfiltered) = to;
	}
	list_for_each (from, &senders->list) {
		if (is_filtered_end(assertion, from, DFW_OUT))
			continue;
		list_for_each (to, from->machine ? &unfiltered : &machines)
			if (prover->search.work-- >= 0 && is_asserted_pair(prover, from, *to))
				return arena_printf(prover->out,
						    "a machine outside has no vport, so no rule "
						    "decides from %s to %s",
						    name_of_end(prover->out, from),
						    name_of_end(prover->out, *to));
	}
	return NULL;
}

struct vport_samples {
	LIST_OF(const struct policy_vport *);
};

/* Whether the selector means the n-th vport or machine, regardless of its addresses. */
static bool selects_itself(const struct prover *prover, const struct selector *selector, size_t n)
{
	const struct compiled_vport *selecting = prover->rules[n].selecting;
	_cleanup_free_ unsigned char *known = NULL;

	if (!vport_is_machine(&prover->vports[n]))
		return selecting && is_selected(prover, selector, selecting, 0);
	known = must_have(calloc(prover->selectors.policy.groups.nr + 1, 1));
	return vport_meant_by_list(&(struct vport_query){&prover->vports[n], known},
				   &selector->operands);
}

static bool has_several_spaces(const struct prover *prover)
{
	list_for_each (machine, &prover->machines)
		if (prover->vports[*machine].nr_spaces)
			return prover->tables.items[0]->nr_vports > 0;
	return prover->tables.items[0]->spaces;
}

/* Lists one of the selected vports for each combination of address spaces and compared values. A
 * selector that accepts all outside addresses gives none, since these stand for the vports of other
 * spaces. */
static struct vport_samples sample_spaces(struct prover *prover, struct arena *arena,
					  const struct rule *assertion,
					  const struct selector *selector)
{
	struct vport_samples samples = {};
	struct hash_table seen = {}, by_spaces = {}, by_values = {};

	if (is_selected(prover, selector, NULL, 0))
		return samples;
	for (size_t i = next_candidate(prover, selector, 0);
	     i < prover->variants->items[0].nr_vports;
	     i = next_candidate(prover, selector, i + 1)) {
		const struct policy_vport *vport = &prover->vports[i];
		const uint64_t first = vport_space(vport, 0);
		uint32_t key[2], unused;

		if (!selects_itself(prover, selector, i))
			continue;
		hash_table_number(arena, &by_spaces, vport->nr_spaces ? vport->spaces : &first,
				  vport_nr_spaces(vport) * sizeof(first), &key[0]);
		key[1] = number_values(arena, &by_values, assertion, vport);
		if (hash_table_number(arena, &seen, key, sizeof(key), &unused))
			*list_push(arena, &samples) = vport;
	}
	return samples;
}

static const char *doubt_spaces(struct prover *prover, uint32_t n)
{
	_cleanup_arena_ struct arena arena = {};
	const struct rule *assertion = prover->variants->items[0].policy->assertions.items[n];
	struct vport_samples senders, receivers;

	if (!has_several_spaces(prover))
		return NULL;
	senders = sample_spaces(prover, &arena, assertion, prover->selectors.ends[2 * n]);
	receivers = sample_spaces(prover, &arena, assertion, prover->selectors.ends[2 * n + 1]);
	list_for_each (from, &senders)
		list_for_each (to, &receivers)
			if (!vports_meet(*from, *to) && comparison_matches(assertion, *from, *to))
				return arena_printf(
					prover->out,
					"%s and %s are in different address spaces, where no tag "
					"or name of one counts at the other",
					(*from)->name, (*to)->name);
	return NULL;
}

static bool selects_machine(const struct prover *prover, const struct selector *selector)
{
	list_for_each (machine, &prover->machines)
		if (selects_itself(prover, selector, *machine))
			return true;
	return false;
}

/* An assertion without packets has no misspelt end if it is about VMs that have yet to move in. */
static const char *doubt_before_arrival(const struct prover *prover, uint32_t n)
{
	const struct selector *from = prover->selectors.ends[2 * n];
	const struct selector *to = prover->selectors.ends[2 * n + 1];
	const bool from_machine = selects_machine(prover, from);
	const bool to_machine = selects_machine(prover, to);

	if ((from_machine && (to_machine || !to->vports)) || (to_machine && !from->vports))
		return "it is only about machines outside, which have no vport yet";
	return NULL;
}

/* ---- Assertions ------------------------------------------------------------------------------ */

/* Tests the n-th assertion in the current address space. */
static void prove_assertion(struct prover *prover, uint32_t n)
{
	struct assertion_result *result = &prover->results->items[n];
	struct counterexample *search = &prover->search;
	const char **doubt = &prover->doubts[n];
	const char *of_learning = NULL;
	struct path_ends *senders, *receivers;

	arena_free(&search->arena);
	*search = (struct counterexample){
		.timeline = &prover->timeline,
		.assertion = prover->variants->items[0].policy->assertions.items[n],
		.work = search->work};
	senders = find_path_ends(prover, prover->selectors.ends[2 * n], DFW_OUT);
	receivers = find_path_ends(prover, prover->selectors.ends[2 * n + 1], DFW_IN);
	if (!senders->kinds)
		index_senders(prover, &senders->arena, senders);
	prove_pairs(prover, senders, receivers, result);
	/* This comes first, since it tells whether there may be packets at all. */
	if (!result->packet && !*doubt)
		of_learning = doubt_learning(prover);
	if (!result->packet && !*doubt)
		*doubt = doubt_enforcement(prover, senders, receivers);
	if (!result->packet && !*doubt)
		*doubt = doubt_machines(prover, senders, receivers);
	if (!result->packet && !*doubt)
		*doubt = doubt_forgery(prover, senders, receivers);
	if (!*doubt)
		*doubt = of_learning;
	if (!result->packet && !*doubt)
		*doubt = doubt_open_groups(prover, senders, receivers);
	if (!result->packet && (search->work < 0 || prover->timeline.cut)) {
		result->outcome = ASSERTION_UNKNOWN;
		result->text = "there are too many cases to check";
	}
	if (search->has_packets && result->outcome == ASSERTION_EMPTY)
		result->outcome = ASSERTION_HOLDS;
}

static void conclude(struct prover *prover, uint32_t n)
{
	struct assertion_result *result = &prover->results->items[n];
	const char *doubt = prover->doubts[n];

	if (result->outcome != ASSERTION_HOLDS && result->outcome != ASSERTION_EMPTY)
		return;
	if (!doubt)
		doubt = doubt_spaces(prover, n);
	if (!doubt && result->outcome == ASSERTION_EMPTY)
		doubt = doubt_before_arrival(prover, n);
	if (!doubt)
		return;
	result->outcome = ASSERTION_UNPROVEN;
	result->text = doubt;
}

/* Finds each vport's rules, and what the facts say about it. */
static void index_vports(struct prover *prover)
{
	const struct compiled *selectors = prover->tables.items[0];
	struct vport_rules *rules;

	for (size_t i = 1; i < prover->tables.nr; i++) {
		const struct compiled *tables = prover->tables.items[i];

		for (size_t k = 0; k < tables->nr_vports; k++)
			prover->rules[tables->vports[k].vport] = (struct vport_rules){
				.compiled = &tables->vports[k],
				.tables = i,
				.is_monitored =
					tables->vports[k].profile.flags & DFW_PROFILE_MONITOR};
	}
	for (size_t i = 0; i < selectors->nr_vports; i++) {
		const size_t vport = selectors->vports[i].vport;

		prover->rules[vport].selecting = &selectors->vports[i];
		hash_table_add_name(&prover->arena, &prover->rules_by_name,
				    prover->vports[vport].name, &prover->rules[vport]);
	}
	for (size_t i = 0; i < prover->variants->items[0].nr_vports; i++)
		if (prover->rules[i].compiled)
			prover->origins[i] = (struct vport_origin){prover->rules[i].tables - 1,
								   prover->rules[i].compiled};
	list_for_each (mode, &prover->facts->modes) {
		rules = hash_table_find_name(&prover->rules_by_name, mode->key);
		if (rules)
			rules->is_monitored = streq(mode->value, "monitor");
	}
	list_for_each (name, &prover->facts->unlisted) {
		rules = hash_table_find_name(&prover->rules_by_name, *name);
		if (rules)
			rules->hides_flows = true;
	}
}

int prover_compile(struct prover *prover)
{
	const struct compile_input *first = &prover->variants->items[0];
	int r = 0;

	list_push(&prover->arena, &prover->tables); /* for the selectors */
	for (size_t i = 0; r == 0 && i < prover->variants->nr; i++)
		r = compile_variant(prover, prover->variants->items[i]);
	if (r == 0)
		r = compile_selectors(prover, *first);
	if (r < 0)
		return r;
	prover->key = arena_new(&prover->arena, uint32_t, prover->tables.nr + 2);
	prover->rules = arena_new(&prover->arena, struct vport_rules, first->nr_vports);
	prover->doubts = arena_new(&prover->arena, const char *, first->policy->assertions.nr);
	prover->origins = arena_new(&prover->arena, struct vport_origin, first->nr_vports);
	prover->learning_work = LEARNING_WORK;
	index_vports(prover);
	timeline_init(&prover->timeline, first->policy, NULL);
	return 0;
}

void prover_free(struct prover *prover)
{
	list_for_each (tables, &prover->tables)
		compiled_free(*tables);
	forget_ends(prover);
	arena_free(&prover->search.arena);
	arena_free(&prover->space.arena);
	arena_free(&prover->timeline.arena);
	arena_free(&prover->arena);
}

static int prove_all(void *data)
{
	struct prover *prover = data;
	const struct compile_input *first = &prover->variants->items[0];
	uint64_t space = DFW_SPACE_ALL;
	const int r = prover_compile(prover);

	if (r < 0)
		return r;
	list_for_each (assertion, &first->policy->assertions)
		*list_push(prover->out, prover->results) = (struct assertion_result){
			.file = arena_strdup(prover->out, (*assertion)->place.file),
			.line = (*assertion)->place.line,
			.assertion = model_rule_text(prover->out, *assertion)};
	while ((space = regions_space_after(prover->tables.items[0], prover->vports, space))) {
		prover_sample_space(prover, space);
		for (uint32_t n = 0; n < prover->results->nr; n++)
			prove_assertion(prover, n);
	}
	for (uint32_t n = 0; n < prover->results->nr; n++)
		conclude(prover, n);
	return 0;
}

int policy_prove(const struct compile_inputs *variants, const struct proof_facts *facts,
		 struct arena *arena, struct assertion_result_list *results,
		 struct policy_errors *errors)
{
	struct prover prover = {variants, facts, arena, results, errors, .search.work = MAX_WORK};
	const int r = arena_try(prove_all, &prover);

	prover_free(&prover);
	return r;
}
