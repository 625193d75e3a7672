// SPDX-License-Identifier: GPL-2.0
/* Lists the senders and receivers that an assertion describes, and searches each pair for a
 * counterexample. Addresses with the same classes in all compiled tables are decided alike, as are
 * vports with the same rule sets, so a few of each kind stand for all.
 *
 * The assertions' `from` and `to` are compiled as the rules of a further policy, the selectors. Its
 * tables tell which addresses and vports they mean, exactly as for a rule. */
#include "addr.h"
#include "boxes.h"
#include "counterexample.h"
#include "lookup.h"
#include "policy/compile/compile.h"
#include "policy/language/text_write.h"
#include "util.h"

#define MAX_WORK      400000000 /* steps for all assertions: a few seconds */
#define STEPS_PER_END 16
#define ROW_WORDS     (DFW_MAX_RULES / 64 + 1)
#define ANY_VPORT_ID  1 /* the first selector; the two of each assertion follow */

ENUM_DEFINE(assertion_outcome, [ASSERTION_EMPTY] = "empty", [ASSERTION_HOLDS] = "holds",
	    [ASSERTION_UNKNOWN] = "unknown", [ASSERTION_BROKEN] = "broken");
RECORD_DEFINE(example_end, EXAMPLE_END_FIELDS);
RECORD_DEFINE(example_packet, EXAMPLE_PACKET_FIELDS);
RECORD_DEFINE(assertion_result, ASSERTION_RESULT_FIELDS);

struct address_kind {
	struct dfw_addr example;
	bool is_outside;   /* no vport has it */
	uint32_t *classes; /* in each of prover.tables */
};

/* A vport's rules. They are unknown if its host has not told its followers' parts. */
struct vport_rules {
	const struct compiled_vport *compiled;
	size_t tables; /* index in prover.tables */
};

struct path_end {
	const struct policy_vport *vport; /* NULL for an outside address */
	struct dfw_addr address;
	const uint32_t *classes;
	bool is_forged; /* the address is not one of the vport's */
};

struct path_ends {
	enum dfw_direction direction;
	uint32_t selector;
	LIST_OF(struct path_end) list;
	struct hash_table by_kind;
};

struct prover {
	const struct compile_inputs *variants;
	struct arena *out;
	struct assertion_result_list *results;
	struct policy_errors *errors;
	struct arena arena;
	struct policy selectors;
	LIST_OF(struct compiled *) tables; /* of the selectors, and then of each variant */
	struct policy_vport *vports;
	struct vport_rules *rules; /* indexed like `vports` */
	uint32_t *key;		   /* scratch for kind_of_address() */
	struct timeline timeline;
	struct space_samples {
		uint64_t id;
		struct arena arena;
		struct hash_table by_classes;
		LIST_OF(struct address_kind) kinds;
		LIST_OF(struct dfw_addr) inside; /* all samples that vports have */
	} space;
	struct counterexample search;
};

/* ---- Compiling ------------------------------------------------------------------------------- */

/* The rule tests the remote address inbound, and the vport itself outbound. */
static void add_selector(struct prover *prover, struct operand_list operands)
{
	static const struct traffic any = {.any = true, .any_source = true, .portless = true};
	struct tier *tier = prover->selectors.tiers.items[0];
	const struct rule rule = {.name = "",
				  .tier = tier,
				  .id = ANY_VPORT_ID + (uint32_t)tier->rules.nr,
				  .action = DFW_ACTION_DROP,
				  .from = operands,
				  .traffic = &any};

	*list_push(&prover->arena, &tier->rules) = arena_copy(&prover->arena, &rule, sizeof(rule));
	prover->selectors.rules = prover->selectors.rules_by_id = tier->rules.items;
	prover->selectors.nr_rules = tier->rules.nr;
}

static int add_tables(struct prover *prover, const struct compile_input *input)
{
	return policy_admit((struct policy *)input->policy, input->vports, input->nr_vports,
			    input->members, input->nr_members, NULL,
			    list_push(&prover->arena, &prover->tables), prover->errors);
}

static int compile_selectors(struct prover *prover, struct compile_input input)
{
	static struct operand any_vport = {.kind = OPERAND_ANY_VPORT};
	struct tier *tiers = arena_new(&prover->arena, struct tier, 2);

	tiers[1].name = "assert";
	prover->selectors = (struct policy){.groups = input.policy->groups,
					    .groups_by_name = input.policy->groups_by_name,
					    .first = &tiers[0]};
	*list_push(&prover->arena, &prover->selectors.tiers) = &tiers[1];
	add_selector(prover, (struct operand_list){&any_vport, .nr = 1});
	list_for_each (assertion, &input.policy->assertions) {
		add_selector(prover, (*assertion)->from);
		add_selector(prover, (*assertion)->to);
	}
	prover->vports = arena_new(&prover->arena, struct policy_vport, input.nr_vports);
	for (size_t i = 0; i < input.nr_vports; i++) {
		prover->vports[i] = input.vports[i];
		prover->vports[i].here = !input.vports[i].ambiguous;
		prover->vports[i].profile = NULL;
	}
	input.policy = &prover->selectors;
	input.vports = prover->vports;
	return add_tables(prover, &input);
}

/* Whether a selector accepts a class of addresses at the vport, or without one as an outside
 * address. */
static bool is_selected(const struct prover *prover, uint32_t selector,
			const struct compiled_vport *vport, uint32_t class)
{
	const struct compiled *tables = prover->tables.items[0];
	const struct compiled_ruleset *ruleset =
		&tables->rulesets[vport ? vport->ruleset[DFW_OUT]
					: tables->vports[0].ruleset[DFW_IN]];
	uint64_t row[ROW_WORDS];

	memset(row, 0, (ruleset->header.nr_rules / 64 + 1) * sizeof(*row));
	ruleset_add_row(ruleset, vport ? DFW_DIM_LOCAL_OWN : DFW_DIM_REMOTE, class, row);
	for (uint32_t i = 0; i < ruleset->header.nr_rules; i++)
		if (ruleset->rules[i].id == selector)
			return bitmap_test(row, i);
	return false;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

static struct address_kind kind_of_address(struct prover *prover, const struct dfw_addr *address)
{
	const size_t nr = prover->tables.nr, bytes = (nr + 2) * sizeof(uint32_t);
	struct space_samples *space = &prover->space;
	uint32_t *key = prover->key, id;

	for (size_t i = 0; i < nr; i++)
		key[i] = lookup_address(prover->tables.items[i], space->id, address);
	key[nr] = addr_is_v4(address);
	key[nr + 1] = dfw_address_is_private(address);
	prover->search.work -= (int64_t)nr;
	if (hash_table_number(&space->arena, &space->by_classes, key, bytes, &id))
		*list_push(&space->arena, &space->kinds) = (struct address_kind){
			*address, !is_selected(prover, ANY_VPORT_ID, NULL, key[0]),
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
	if (!dfw_address_is_name(&address) && !kind_of_address(prover, &address).is_outside)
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

static void sample_space(struct prover *prover, uint64_t id)
{
	static const char *const prefixes[] = {"203.0.113.0/24", "2001:db8::/32", "0.0.0.0/0",
					       "::/0"};
	struct dfw_addr address;
	uint32_t bits;

	arena_free(&prover->space.arena);
	prover->space = (struct space_samples){.id = id};
	for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++)
		if (prefix_parse(prefixes[i], &address, &bits) == 0)
			sample_prefix(prover, &address, bits, 0);
	list_for_each (tables, &prover->tables) {
		address_space_each(&(*tables)->compiler->addresses, DFW_SPACE_ALL, sample_prefix,
				   prover);
		address_space_each(&(*tables)->compiler->addresses, id, sample_prefix, prover);
	}
}

/* ---- Senders and receivers ------------------------------------------------------------------- */

/* Keeps two vports of each kind, since a packet between them needs both. */
static void add_vport_end(struct prover *prover, struct path_ends *ends,
			  const struct compiled_vport *vport, struct dfw_addr address,
			  bool is_forged)
{
	const struct vport_rules *rules = &prover->rules[vport->vport];
	const struct path_end end = {&prover->vports[vport->vport], address,
				     kind_of_address(prover, &address).classes, is_forged};
	uint64_t key[] = {0, (uintptr_t)end.classes, rules->tables, is_forged, 0};
	uint32_t id;

	prover->search.work -= STEPS_PER_END;
	if (prover->search.work < 0 || !is_selected(prover, ends->selector, vport, end.classes[0]))
		return;
	if (rules->compiled)
		key[4] = rules->compiled->ruleset[ends->direction];
	for (; key[0] < 2; key[0]++) {
		if (hash_table_number(&prover->search.arena, &ends->by_kind, key, sizeof(key), &id))
			*list_push(&prover->search.arena, &ends->list) = end;
		if (ends->list.items[id].vport == end.vport)
			return;
	}
}

/* A vport without addresses, or without SpoofGuard, can use others than its own. */
static void add_forged_ends(struct prover *prover, struct path_ends *ends,
			    const struct compiled_vport *selecting, struct assertion_result *result)
{
	const struct compiled_vport *compiled = prover->rules[selecting->vport].compiled;
	const struct policy_vport *vport = &prover->vports[selecting->vport];
	const bool denies = rule_denies(prover->search.assertion);

	if (!compiled || !owns_every_address(vport, compiled, ends->direction) ||
	    (!denies && vport_has_addresses(vport)) ||
	    !is_selected(prover, ends->selector, selecting, 0))
		return;
	if (compiled->profile.flags & DFW_PROFILE_LEARN &&
	    (!denies || compiled->profile.flags & DFW_PROFILE_GUARD_ADDRESS)) {
		if (!result->text)
			result->text = arena_printf(
				prover->out,
				"vports that have not learned an address are left out, such as %s",
				vport->name);
		return;
	}
	for (size_t i = 0; i < prover->space.kinds.nr; i++)
		if (prover->space.kinds.items[i].is_outside ||
		    (denies && ends->direction == DFW_OUT))
			add_vport_end(prover, ends, selecting, prover->space.kinds.items[i].example,
				      true);
}

static void list_path_ends(struct prover *prover, struct path_ends *ends,
			   struct assertion_result *result)
{
	const struct compiled *selectors = prover->tables.items[0];

	for (size_t i = 0; i < selectors->nr_vports && prover->search.work-- >= 0; i++) {
		const struct compiled_vport *selecting = &selectors->vports[i];
		const struct policy_vport *vport = &prover->vports[selecting->vport];

		if (!vport_in_space(vport, prover->space.id))
			continue;
		for (size_t k = 0; k < vport->nr_addresses; k++)
			add_vport_end(prover, ends, selecting, vport->addresses[k], false);
		for (size_t k = 0; k < vport->nr_prefixes; k++) {
			const struct policy_prefix *prefix = &vport->prefixes[k];

			list_for_each (address, &prover->space.inside)
				if (prefix_has(&prefix->address, prefix->bits, address))
					add_vport_end(prover, ends, selecting, *address, false);
			add_vport_end(prover, ends, selecting, prefix->address, false);
			prover->search.work -= (int64_t)prover->space.inside.nr;
		}
		add_forged_ends(prover, ends, selecting, result);
	}
	list_for_each (kind, &prover->space.kinds)
		if (kind->is_outside && is_selected(prover, ends->selector, NULL, kind->classes[0]))
			*list_push(&prover->search.arena, &ends->list) =
				(struct path_end){NULL, kind->example, kind->classes, false};
}

/* ---- Pairs ----------------------------------------------------------------------------------- */

/* Whether the rule matches the peer if DNS gives its address for one of the rule's host names. A
 * denied public name is taken to have public addresses, or it would break every `assert allow`. */
static bool may_match_by_name(const struct rule *rule, enum dfw_direction direction,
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
	ruleset_add_row(ruleset, DFW_DIM_LOCAL_OWN, local->classes[rules->tables], of_local);
	ruleset_add_row(ruleset, DFW_DIM_REMOTE, remote->classes[rules->tables], of_remote);
	search->work -= STEPS_PER_END + (int64_t)nr / 4;
	for (size_t i = 0; i <= nr; i++) {
		const struct dfw_rule_info *info = &ruleset->rules[i];
		const bool by_address =
			bitmap_test(of_remote, i) && !dfw_rule_has_server_name(info);
		const struct rule *rule;

		if (!bitmap_test(of_local, i) || !(by_address || info->flags & DFW_RULE_NAMES))
			continue;
		rule = i < nr ? policy_rule_by_id(tables->compiler->policy, info->id) : NULL;
		if (by_address || (rule_denies(rule) != rule_denies(search->assertion) &&
				   may_match_by_name(rule, direction, &remote->address)))
			*list_push(&search->arena, &search->rules[0]) =
				(struct path_rule){info, rule, direction, !by_address};
	}
	return true;
}

static struct example_end describe_path_end(struct arena *arena, const struct path_end *end)
{
	struct example_end example = {
		.address = addr_format(&end->address, arena_alloc(arena, ADDR_TEXT_LEN))};

	if (end->vport)
		example.vport = arena_strdup(arena, end->vport->name);
	return example;
}

static void prove_pair(struct prover *prover, const struct path_end *from,
		       const struct path_end *to, struct assertion_result *result)
{
	const bool is_same_address = memcmp(&from->address, &to->address, sizeof(to->address)) == 0;
	struct counterexample *search = &prover->search;
	bool is_known = true;

	search->is_v4 = addr_is_v4(&from->address);
	if (from->vport == to->vport || search->is_v4 != addr_is_v4(&to->address) ||
	    (is_same_address && !from->is_forged && !to->is_forged))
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
	}
}

/* Tests the n-th assertion in the current address space. */
static void prove_assertion(struct prover *prover, uint32_t n)
{
	struct path_ends senders = {DFW_OUT, .selector = ANY_VPORT_ID + 2 * n + 1};
	struct path_ends receivers = {DFW_IN, .selector = senders.selector + 1};
	struct assertion_result *result = &prover->results->items[n];
	struct counterexample *search = &prover->search;

	arena_free(&search->arena);
	*search = (struct counterexample){
		.timeline = &prover->timeline,
		.assertion = prover->variants->items[0].policy->assertions.items[n],
		.work = search->work};
	list_path_ends(prover, &senders, result);
	list_path_ends(prover, &receivers, result);
	list_for_each (from, &senders.list)
		for (size_t i = 0; i < receivers.list.nr && !result->packet && search->work-- >= 0;
		     i++)
			prove_pair(prover, from, &receivers.list.items[i], result);
	if (!result->packet && (search->work < 0 || prover->timeline.cut)) {
		result->outcome = ASSERTION_UNKNOWN;
		result->text = "there are too many cases to check";
	}
	if (search->has_packets && result->outcome == ASSERTION_EMPTY)
		result->outcome = ASSERTION_HOLDS;
}

static int prove_all(void *data)
{
	struct prover *prover = data;
	const struct compile_input *first = &prover->variants->items[0];
	uint64_t space = DFW_SPACE_ALL;
	int r = compile_selectors(prover, *first);

	for (size_t i = 0; r == 0 && i < prover->variants->nr; i++)
		r = add_tables(prover, &prover->variants->items[i]);
	if (r < 0)
		return r;
	prover->key = arena_new(&prover->arena, uint32_t, prover->tables.nr + 2);
	prover->rules = arena_new(&prover->arena, struct vport_rules, first->nr_vports);
	for (size_t i = 1; i < prover->tables.nr; i++) {
		const struct compiled *tables = prover->tables.items[i];

		for (size_t k = 0; k < tables->nr_vports; k++)
			prover->rules[tables->vports[k].vport] =
				(struct vport_rules){&tables->vports[k], i};
	}
	list_for_each (assertion, &first->policy->assertions)
		*list_push(prover->out, prover->results) = (struct assertion_result){
			.file = arena_strdup(prover->out, (*assertion)->place.file),
			.line = (*assertion)->place.line,
			.assertion = model_rule_text(prover->out, *assertion)};
	timeline_init(&prover->timeline, first->policy, NULL);
	while ((space = regions_space_after(prover->tables.items[0], prover->vports, space))) {
		sample_space(prover, space);
		for (uint32_t n = 0; n < prover->results->nr; n++)
			prove_assertion(prover, n);
	}
	return 0;
}

int policy_prove(const struct compile_inputs *variants, struct arena *arena,
		 struct assertion_result_list *results, struct policy_errors *errors)
{
	struct prover prover = {variants, arena, results, errors, .search.work = MAX_WORK};
	const int r = arena_try(prove_all, &prover);

	list_for_each (tables, &prover.tables)
		compiled_free(*tables);
	arena_free(&prover.search.arena);
	arena_free(&prover.space.arena);
	arena_free(&prover.timeline.arena);
	arena_free(&prover.arena);
	return r;
}
