// SPDX-License-Identifier: GPL-2.0
/* Lists the ends of the matrix, and reads from the compiled tables which rules match between two.
 *
 * The tables know only the present addresses. An end that stands for others may or may not match a
 * rule. It is then taken to match if the rule allows, and to miss if the rule denies. */
#include "policy/analyse/matrix_ends.h"
#include "common/base/addr.h"
#include "common/base/hash.h"
#include "common/base/sorted.h"
#include "policy/analyse/boxes.h"
#include "policy/analyse/lookup.h"
#include "policy/analyse/narrowing.h"
#include "policy/compile/compile.h"
#include "policy/language/text_write.h"

#define STEPS_PER_LIST 64
#define ANY_INSIDE     UINT32_MAX /* in keys, for the zone of an end that has a vport */

/* Followed by a vport's index. IANA has not assigned 5fff::/16, so hardly any rule names it. */
static const uint8_t placeholder_prefix[12] = {0x5f, 0xff, 'd', 'f', 'w'};

static bool is_placeholder(const struct dfw_addr *address)
{
	return memcmp(address->bytes, placeholder_prefix, sizeof(placeholder_prefix)) == 0;
}

static void add_placeholder(struct arena *arena, struct policy_vport *vport, uint32_t index)
{
	struct dfw_addr *addresses = arena_new(arena, struct dfw_addr, vport->nr_addresses + 1);
	uint8_t *added = addresses[vport->nr_addresses].bytes;

	for (size_t i = 0; i < vport->nr_addresses; i++)
		addresses[i] = vport->addresses[i];
	memcpy(added, placeholder_prefix, sizeof(placeholder_prefix));
	memcpy(added + sizeof(placeholder_prefix), &index, sizeof(index));
	vport->addresses = addresses;
	vport->nr_addresses++;
	vport->nr_learned++;
}

static struct rule *assertion_from(struct arena *arena, const struct outside_zone *zone)
{
	struct rule *assertion = arena_new(arena, struct rule, 1);

	list_for_each (prefix, &zone->prefixes)
		*list_push(arena, &assertion->from) = (struct operand){.kind = OPERAND_PREFIX,
								       .prefix_bits = prefix->bits,
								       .address = prefix->address};
	return assertion;
}

struct compile_input zone_ends_prepare(struct arena *arena, const struct matrix_question *question,
				       struct compile_input input)
{
	struct policy_vport *vports = arena_new(arena, struct policy_vport, input.nr_vports);
	struct policy *policy = arena_copy(arena, input.policy, sizeof(*policy));
	struct dfw_profile profile;

	memset(&policy->assertions, 0, sizeof(policy->assertions));
	list_for_each (zone, &question->outside)
		*list_push(arena, &policy->assertions) = assertion_from(arena, zone);
	for (uint32_t i = 0; i < input.nr_vports; i++) {
		vports[i] = input.vports[i];
		if (vport_is_machine(&vports[i]))
			continue;
		if (!vports[i].ambiguous && profile_of_vport(policy, &vports[i], &profile) == 0 &&
		    profile.flags & DFW_PROFILE_LEARN)
			add_placeholder(arena, &vports[i], i);
	}
	input.policy = policy;
	input.vports = vports;
	return input;
}

static bool names_addresses(const struct compiler *compiler, const struct operand_list *list)
{
	list_for_each (operand, list)
		if (operand_has_addresses(compiler, operand))
			return true;
	return false;
}

/* ---- Listing --------------------------------------------------------------------------------- */

static void add_zone_end(struct zone_ends *ends, enum dfw_direction direction, struct zone_end end)
{
	struct prover *prover = ends->prover;
	uint64_t key[2] = {0, 1};
	uint64_t traits[] = {end.zone, end.address, end.is_private, end.vport != NULL, 0};
	struct zone_end *known;
	uint32_t id;

	end.direction = direction;
	end.has_one_vport = end.vport != NULL;
	if (end.vport && end.zone != ZONE_OUTSIDE && !vport_is_machine(end.vport)) {
		const struct vport_rules *rules = &prover->rules[end.vport - prover->vports];

		end.tables = rules->tables;
		end.ruleset = &prover->tables.items[end.tables]
				       ->rulesets[rules->compiled->ruleset[direction]];
	}
	traits[4] = (uintptr_t)end.ruleset;
	hash_bytes_both(key, traits, sizeof(traits));
	hash_bytes_both(key, end.classes, prover->tables.nr * sizeof(*end.classes));
	if (end.address == ADDRESS_LEARNED && end.vport && prover->space.classes.of_vport) {
		const uint32_t class = prover->space.classes.of_vport[end.vport - prover->vports];

		key[0] ^= class;
		end.selection = ends->selections[class];
	}
	if (hash_table_number(ends->arena, &ends->by_key[direction], key, sizeof(key), &id))
		*list_push(ends->arena, &ends->of[direction]) = end;
	known = &ends->of[direction].items[id];
	known->families |= end.families;
	known->has_one_vport &= known->vport == end.vport;
}

static void add_both_ways(struct zone_ends *ends, struct zone_end end)
{
	add_zone_end(ends, DFW_OUT, end);
	add_zone_end(ends, DFW_IN, end);
}

static void add_present_address(struct zone_ends *ends, struct zone_end end,
				const struct dfw_addr *address)
{
	end.classes = prover_address_kind(ends->prover, address).classes;
	end.families = addr_is_v4(address) ? FAMILY_V4 : FAMILY_V6;
	end.is_private = dfw_address_is_private(address);
	add_both_ways(ends, end);
}

/* A VM that has no IPv4 address yet counts as having one that no rule names. That guess is made
 * only inside, or another tenant's VM would show in this one's report. */
static void add_learner(struct zone_ends *ends, struct zone_end end,
			const struct dfw_addr *placeholder)
{
	bool has_v4 = false;

	for (size_t i = 0; i < end.vport->nr_addresses; i++)
		has_v4 |= addr_is_v4(&end.vport->addresses[i]);
	end.classes = prover_address_kind(ends->prover, placeholder).classes;
	end.is_private = true;
	if (!ends->has_address_rules || (!has_v4 && end.zone != ZONE_OUTSIDE))
		add_both_ways(ends, end);
	end.address = ADDRESS_LEARNED;
	end.is_private = false;
	if (ends->has_address_rules)
		add_both_ways(ends, end);
}

/* Adds the vport with the addresses that it does not have. */
static void add_unlisted(struct zone_ends *ends, struct zone_end end,
			 const struct compiled_vport *compiled)
{
	const struct policy_vport *vport = end.vport;
	/* Such a vport takes each destination for its own while it has no address. */
	const bool may_own_all = compiled->profile.flags & DFW_PROFILE_LEARN &&
				 vport->only_learned && !vport->learns_by_default;

	if (!vport_has_addresses(vport))
		add_both_ways(ends, end);
	end.address = ADDRESS_ANY_OWN;
	if (owns_every_address(vport, compiled, DFW_OUT))
		add_zone_end(ends, DFW_OUT, end);
	if (may_own_all || owns_every_address(vport, compiled, DFW_IN))
		add_zone_end(ends, DFW_IN, end);
	end.address = ADDRESS_ANY_FOREIGN;
	if (!owns_every_address(vport, compiled, DFW_IN))
		add_zone_end(ends, DFW_IN, end);
}

static void add_own_addresses(struct zone_ends *ends, struct zone_end end)
{
	const struct policy_vport *vport = end.vport;
	struct prover *prover = ends->prover;

	for (size_t i = 0; i < vport->nr_addresses; i++) {
		if (is_placeholder(&vport->addresses[i]))
			add_learner(ends, end, &vport->addresses[i]);
		else
			add_present_address(ends, end, &vport->addresses[i]);
	}
	for (size_t i = 0; i < vport->nr_prefixes && prover->search.work >= 0; i++) {
		const struct policy_prefix *prefix = &vport->prefixes[i];

		list_for_each (address, &prover->space.inside)
			if (prefix_has(&prefix->address, prefix->bits, address))
				add_present_address(ends, end, address);
		add_present_address(ends, end, &prefix->address);
		prover->search.work -= (int64_t)prover->space.inside.nr;
	}
}

static bool outside_zone_has(const struct outside_zone *zone, const struct dfw_addr *address)
{
	list_for_each (prefix, &zone->prefixes)
		if (prefix_has(&prefix->address, prefix->bits, address))
			return true;
	return false;
}

struct u32_list matrix_zones_of(struct arena *arena, const struct matrix_question *question,
				const struct dfw_addr *address)
{
	struct u32_list zones = {};

	for (uint32_t i = 0; i < question->outside.nr; i++)
		if (outside_zone_has(&question->outside.items[i], address))
			*list_push(arena, &zones) = ZONE_FIRST_NAMED + i;
	if (!zones.nr)
		*list_push(arena, &zones) =
			address_is_internet(address) ? ZONE_INTERNET : ZONE_OUTSIDE;
	return zones;
}

static struct u32_list zones_of_outside(struct zone_ends *ends, const struct dfw_addr *address)
{
	list_for_each (zone, &ends->question->outside)
		ends->prover->search.work -= (int64_t)zone->prefixes.nr;
	if (ends->prover->search.work < 0)
		return (struct u32_list){};
	return matrix_zones_of(ends->arena, ends->question, address);
}

static void add_outside_address(struct zone_ends *ends, struct zone_end end,
				const struct dfw_addr *address)
{
	const struct u32_list zones = zones_of_outside(ends, address);

	list_for_each (zone, &zones) {
		end.zone = *zone;
		add_present_address(ends, end, address);
	}
}

/* An address that a vport has learned may pass to a machine outside. */
static void add_released_addresses(struct zone_ends *ends, struct zone_end end)
{
	const struct equivalence *classes = &ends->prover->space.classes;

	end.address = ADDRESS_LEARNED;
	for (size_t i = 0; i < classes->addresses.nr; i++) {
		const struct dfw_addr *example = &classes->addresses.items[i].example;

		if (classes->addresses.items[i].owners.nr)
			continue;
		ends->zones_of_class[i] = zones_of_outside(ends, example);
		list_for_each (zone, &ends->zones_of_class[i])
			classes->addresses.items[i].traits =
				hash_word(classes->addresses.items[i].traits, *zone + 1);
		end.families = addr_is_v4(example) ? FAMILY_V4 : FAMILY_V6;
		list_for_each (zone, &ends->zones_of_class[i]) {
			end.zone = *zone;
			end.is_private =
				end.zone == ZONE_OUTSIDE || dfw_address_is_private(example);
			add_both_ways(ends, end);
		}
	}
}

/* A machine that has no zone of its own counts with the other addresses outside. */
static void add_machine(struct zone_ends *ends, struct zone_end end)
{
	const struct policy_vport *machine = end.vport;
	const bool has_zone = end.zone != ZONE_OUTSIDE;

	if (!vport_in_space(machine, ends->prover->space.id))
		return;
	if (!has_zone)
		end.vport = NULL;
	for (size_t i = 0; i < machine->nr_addresses; i++) {
		if (!vport_keeps(machine, i))
			continue;
		if (has_zone)
			add_present_address(ends, end, &machine->addresses[i]);
		else
			add_outside_address(ends, end, &machine->addresses[i]);
	}
}

static void add_outside(struct zone_ends *ends, struct zone_end end)
{
	/* Where the internet begins or ends, perhaps within a prefix of the policy. */
	static const char *const borders[] = {
		"1.0.0.0",    "10.0.0.0",    "11.0.0.0",    "100.64.0.0",  "100.128.0.0",
		"127.0.0.0",  "128.0.0.0",   "169.254.0.0", "169.255.0.0", "172.16.0.0",
		"172.32.0.0", "192.168.0.0", "192.169.0.0", "224.0.0.0",   "2000::",
		"4000::",     "fc00::"};
	struct space_samples *space = &ends->prover->space;
	struct dfw_addr address;

	for (size_t i = 0; i < ARRAY_SIZE(borders); i++)
		if (addr_parse(borders[i], &address) == 0)
			prover_address_kind(ends->prover, &address);
	list_for_each (kind, &space->kinds)
		if (kind->is_outside)
			add_outside_address(ends, end, &kind->example);
	ends->zones_of_class = arena_new(ends->arena, struct u32_list, space->classes.addresses.nr);
	if (space->classes.vports.nr && ends->has_address_rules)
		add_released_addresses(ends, end);
}

static void survey_rules(struct zone_ends *ends, const struct compiler *compiler)
{
	for (size_t i = 0; i < compiler->nr_rules; i++) {
		const struct rule *rule = compiler->rules[i];

		ends->has_uncertain_members |= rule->names || ends->prover->openness;
		ends->has_address_rules |= rule->names || names_addresses(compiler, &rule->from) ||
					   names_addresses(compiler, &rule->to);
	}
}

static bool tells_vports_apart(const struct operand_list *list)
{
	list_for_each (operand, list) {
		if (operand_is_selector(operand))
			return true;
		if (operand->kind == OPERAND_GROUP && !group_is_internet(operand->group) &&
		    (operand->group->has_vports || operand->group->excepts_vports))
			return true;
	}
	return false;
}

static void add_mixed_list(struct narrowing *narrowing, const struct compiler *compiler,
			   size_t variant, const struct operand_list *list)
{
	if (names_addresses(compiler, list) && tells_vports_apart(list))
		narrowing_add_list(narrowing, variant, list);
}

/* Fills ends->selections. */
static void find_selections(struct zone_ends *ends)
{
	const struct equivalence *classes = &ends->prover->space.classes;
	_cleanup_narrowing_ struct narrowing narrowing = {classes, .arena = ends->arena};

	if (!classes->vports.nr)
		return;
	for (size_t variant = 0; variant + 1 < ends->prover->tables.nr; variant++) {
		const struct compiler *compiler = ends->prover->tables.items[variant + 1]->compiler;

		for (size_t i = 0; i < compiler->nr_rules; i++) {
			add_mixed_list(&narrowing, compiler, variant, &compiler->rules[i]->from);
			add_mixed_list(&narrowing, compiler, variant, &compiler->rules[i]->to);
		}
	}
	ends->selections = arena_new(ends->arena, uint64_t, classes->vports.nr);
	list_for_each (vport, &classes->vports)
		ends->selections[(*vport)->index] = narrowing_of_vport(&narrowing, *vport);
}

void zone_ends_list(struct zone_ends *ends)
{
	struct prover *prover = ends->prover;
	struct zone_end end = {.families = BOTH_FAMILIES,
			       .classes = arena_new(ends->arena, uint32_t, prover->tables.nr)};

	for (size_t i = 1; i < prover->tables.nr; i++)
		survey_rules(ends, prover->tables.items[i]->compiler);
	find_selections(ends);
	add_outside(ends, end);
	for (size_t i = 0; i < ends->question->zones.nr; i++) {
		const struct compiled_vport *compiled = prover->rules[i].compiled;
		const bool is_asked = ends->question->zones.items[i] != ZONE_OUTSIDE;

		end.vport = &prover->vports[i];
		end.zone = ends->question->zones.items[i];
		if (vport_is_machine(end.vport)) {
			add_machine(ends, end);
			continue;
		}
		if (!vport_in_space(end.vport, prover->space.id) ||
		    (end.vport->ambiguous && !is_asked) || (is_asked && !compiled))
			continue;
		add_own_addresses(ends, end);
		if (is_asked)
			add_unlisted(ends, end, compiled);
	}
}

/* ---- Matching -------------------------------------------------------------------------------- */

enum match { MATCH_NEVER = 1, MATCH_ALWAYS = 2, MATCH_MAYBE = MATCH_NEVER | MATCH_ALWAYS };

/* One end of a rule. */
struct rule_side {
	const struct compiler *compiler;
	size_t variant;
	const struct operand_list *list;
	bool is_remote;
	bool compares;	/* it is the remote end of a rule with `same` or `different` */
	bool in_tables; /* they say that it matches the end's class */
};

static bool may_come_to_have(const struct zone_ends *ends, const struct zone_end *end,
			     const struct equivalent_addresses *address)
{
	if (end->vport)
		return address->is_learnable;
	list_for_each (zone, &ends->zones_of_class[address->index])
		if (*zone == end->zone)
			return true;
	return false;
}

/* The kinds of addresses that lists with the same text tell apart. */
struct learned_addresses {
	struct u32_list classes;
};

static const char *text_of_side(struct arena *arena, const struct rule_side *side)
{
	struct memory_stream stream;

	fprintf(memory_stream_open(&stream), "%zu", side->variant);
	list_for_each (operand, side->list)
		fprintf(stream.out, "\n%s %d %p", model_operand_text(arena, operand),
			operand->with_machines, (const void *)operand->within);
	return memory_stream_close(&stream, arena);
}

static const struct learned_addresses *addresses_of_side(struct zone_ends *ends,
							 const struct rule_side *side)
{
	struct learned_addresses *found =
		hash_table_find(&ends->learned_by_list, &side->list, sizeof(side->list));
	const struct equivalence *classes = &ends->prover->space.classes;
	_cleanup_arena_ struct arena scratch = {};
	_cleanup_narrowing_ struct narrowing narrowing = {classes, &scratch,
							  .ignores_vports = true};
	const char *text;

	if (found)
		return found;
	text = text_of_side(&scratch, side);
	found = hash_table_find_name(&ends->learned_by_text, text);
	if (!found) {
		struct equivalence kinds = {};

		if (classes->vports.nr) {
			narrowing_add_list(&narrowing, side->variant, side->list);
			kinds = narrowing_result(&narrowing);
		}
		found = arena_new(ends->arena, struct learned_addresses, 1);
		list_for_each (address, &kinds.addresses)
			if (!address->owners.nr)
				*list_push(ends->arena, &found->classes) = address->index;
		ends->prover->search.work -= (int64_t)narrowing.addresses.nr;
		hash_table_add_name(ends->arena, &ends->learned_by_text,
				    arena_strdup(ends->arena, text), found);
	}
	return hash_table_add(ends->arena, &ends->learned_by_list,
			      arena_copy(ends->arena, &side->list, sizeof(side->list)),
			      sizeof(side->list), found);
}

static enum match try_learned(const struct zone_ends *ends, const struct rule_side *side,
			      const struct learned_addresses *addresses, const struct zone_end *end)
{
	struct prover *prover = ends->prover;
	struct evaluator evaluator = {side->compiler->policy, .has_member = equivalence_has_member};
	_cleanup_arena_ struct arena arena = {};
	enum match match = 0;

	list_for_each (class, &addresses->classes) {
		const struct equivalent_addresses *address =
			&prover->space.classes.addresses.items[*class];
		struct subject *subject;

		if (!may_come_to_have(ends, end, address))
			continue;
		evaluator.data = address;
		evaluator.steps += 16;
		subject = evaluate_subject(&arena, &evaluator, &address->example);
		if (end->vport)
			evaluate_add_owner(&arena, subject, end->vport);
		match |= evaluate_operands(subject, side->list, false) ? MATCH_ALWAYS : MATCH_NEVER;
		if (match == MATCH_MAYBE)
			break;
	}
	prover->search.work -= (int64_t)(evaluator.steps + addresses->classes.nr);
	return match ? match : MATCH_NEVER;
}

static enum match match_learned(struct zone_ends *ends, const struct rule_side *side,
				const struct zone_end *end)
{
	const struct learned_addresses *addresses = addresses_of_side(ends, side);
	const uint64_t key[] = {(uintptr_t)addresses, end->vport ? ANY_INSIDE : end->zone,
				end->selection};
	enum match *match;

	match = hash_table_find(&ends->learned_matches, key, sizeof(key));
	if (match)
		return *match;
	match = arena_new(ends->arena, enum match, 1);
	*match = try_learned(ends, side, addresses, end);
	hash_table_add(ends->arena, &ends->learned_matches,
		       arena_copy(ends->arena, key, sizeof(key)), sizeof(key), match);
	return *match;
}

static bool accepts_all(const struct operand_list *list)
{
	list_for_each (operand, list)
		if (operand->kind != OPERAND_ANY || operand->negated)
			return false;
	return true;
}

static enum match match_side(struct zone_ends *ends, const struct rule_side *side,
			     const struct zone_end *end, bool at_worst)
{
	const bool is_any = end->address >= ADDRESS_ANY_OWN;

	if (at_worst && prover_is_open(ends->prover, side->list))
		return MATCH_MAYBE;
	if (is_any && side->is_remote && !accepts_all(side->list))
		return MATCH_MAYBE;
	if (end->address == ADDRESS_PRESENT || !names_addresses(side->compiler, side->list))
		return side->in_tables ? MATCH_ALWAYS : MATCH_NEVER;
	if (is_any || side->compares)
		return MATCH_MAYBE;
	return match_learned(ends, side, end);
}

/* A host name counts as an outside address. That it leads to a vport or into a named zone is
 * only a doubt, as is that a public name has an address that is neither private nor on the
 * internet. */
static bool may_be_named(const struct rule *rule, const struct zone_end *peer, bool at_worst)
{
	static const struct dfw_addr private_example = {{0xfd}}, public_example = {{0x20}};
	const bool is_private = peer->is_private || (peer->zone == ZONE_OUTSIDE && !at_worst);
	const bool is_named = peer->vport || peer->zone >= ZONE_FIRST_NAMED;

	if (!rule->names || (is_named && !at_worst))
		return false;
	return rule_may_match_by_name(rule, !peer->direction,
				      is_private ? &private_example : &public_example);
}

/* Fills ends->next. */
static void list_matching(struct zone_ends *ends, const struct zone_end *local,
			  const struct zone_end *peer, bool at_worst)
{
	const struct compiler *compiler = ends->prover->tables.items[local->tables]->compiler;
	const struct compiled_ruleset *ruleset = local->ruleset;
	const bool is_foreign = local->address == ADDRESS_ANY_FOREIGN;
	const size_t nr = ruleset->header.nr_rules;
	const bool in = local->direction == DFW_IN;
	uint64_t of_local[ROW_WORDS], of_peer[ROW_WORDS];
	const struct tier *may_be_passed = NULL;

	memset(of_local, 0, (nr / 64 + 1) * sizeof(*of_local));
	memset(of_peer, 0, (nr / 64 + 1) * sizeof(*of_peer));
	ruleset_add_row(ruleset, is_foreign ? DFW_DIM_LOCAL_FOREIGN : DFW_DIM_LOCAL_OWN,
			local->classes[local->tables], of_local);
	ruleset_add_row(ruleset, DFW_DIM_REMOTE, peer->classes[local->tables], of_peer);
	ends->prover->search.work -= STEPS_PER_LIST + (int64_t)nr;
	for (size_t i = 0; i < nr; i++) {
		const struct dfw_rule_info *info = &ruleset->rules[i];
		struct rule_side near = {compiler, local->tables - 1,
					 .in_tables = bitmap_test(of_local, i)};
		struct rule_side far = {compiler, local->tables - 1, .is_remote = true,
					.in_tables = bitmap_test(of_peer, i)};
		const struct rule *rule;
		enum match here, there;
		bool is_certain;

		if (!far.in_tables && peer->address == ADDRESS_PRESENT &&
		    !(info->flags & DFW_RULE_NAMES) && !ends->prover->openness)
			continue;
		rule = policy_rule_by_id(compiler->policy, info->id);
		near.list = in ? &rule->to : &rule->from;
		far.list = in ? &rule->from : &rule->to;
		far.compares = rule_compares(rule);
		here = match_side(ends, &near, local, at_worst);
		there = MATCH_NEVER;
		if (!dfw_rule_has_server_name(info))
			there = match_side(ends, &far, peer, at_worst);
		if (may_be_named(rule, peer, at_worst))
			there |= MATCH_ALWAYS;
		if (here == MATCH_NEVER || there == MATCH_NEVER)
			continue;
		is_certain = here == MATCH_ALWAYS && there == MATCH_ALWAYS;
		/* After an uncertain `pass`, the tier can still allow, but no longer denies. */
		if (rule->action == DFW_ACTION_PASS && !is_certain)
			may_be_passed = rule->tier;
		if (rule->action == DFW_ACTION_ALLOW || (is_certain && rule->tier != may_be_passed))
			*list_push(ends->arena, &ends->next) =
				(struct path_rule){info, rule, local->direction, !is_certain};
	}
	*list_push(ends->arena, &ends->next) =
		(struct path_rule){&ruleset->rules[nr], .direction = local->direction};
}

/* Returns the one list that equals ends->next. */
static const struct matching_rules *share_matching(struct zone_ends *ends)
{
	struct matching_rules *rules;
	uint64_t key[2] = {0, 1};

	list_for_each (one, &ends->next) {
		const uint64_t identity[] = {(uintptr_t)one->rule, one->direction, one->by_name};

		hash_bytes_both(key, identity, sizeof(identity));
	}
	rules = hash_table_find(&ends->lists, key, sizeof(key));
	if (rules)
		return rules;
	rules = arena_new(ends->arena, struct matching_rules, 1);
	ends->prover->search.work -= (int64_t)(ends->next.nr * sizeof(struct path_rule));
	list_for_each (one, &ends->next) {
		*list_push(ends->arena, &rules->list) = *one;
		rules->may_allow |= one->info->action == DFW_ACTION_ALLOW;
	}
	return hash_table_add(ends->arena, &ends->lists, arena_copy(ends->arena, key, sizeof(key)),
			      sizeof(key), rules);
}

uint64_t zone_end_traits(const struct zone_end *end)
{
	uint64_t traits[] = {end->zone, end->address, end->is_private, end->selection};

	if (end->vport)
		traits[0] = ANY_INSIDE;
	else if (end->address != ADDRESS_LEARNED)
		traits[0] = MIN(end->zone, ZONE_FIRST_NAMED);
	return hash_bytes(0, traits, sizeof(traits));
}

const struct matching_rules *zone_ends_match(struct zone_ends *ends, struct zone_end *local,
					     const struct zone_end *peer, bool at_worst)
{
	static const struct matching_rules not_asked = {.may_allow = true};
	const struct matching_rules *rules;
	struct peer_key key;

	if (!local->ruleset)
		return &not_asked;
	memset(&key, 0, sizeof(key));
	key.row = ruleset_row_ref(local->ruleset, DFW_DIM_REMOTE, peer->classes[local->tables]);
	key.traits = zone_end_traits(peer) << 1 | at_worst;
	if (local->last_rules && memcmp(&key, &local->last_peer, sizeof(key)) == 0)
		return local->last_rules;
	rules = hash_table_find(&local->rules_by_peer, &key, sizeof(key));
	if (!rules) {
		ends->next.nr = 0;
		list_matching(ends, local, peer, at_worst);
		rules = share_matching(ends);
		hash_table_add(ends->arena, &local->rules_by_peer,
			       arena_copy(ends->arena, &key, sizeof(key)), sizeof(key),
			       (void *)rules);
	}
	local->last_peer = key;
	local->last_rules = rules;
	return rules;
}

static bool matches_some_of(const struct rule *rule, const struct range_list *services)
{
	if (!rule || rule->traffic->any)
		return true;
	list_for_each (range, &rule->traffic->values) {
		const size_t at =
			LOWER_BOUND(i, 0, services->nr, services->items[i].high < range->low);

		if (at < services->nr && services->items[at].low <= range->high)
			return true;
	}
	return false;
}

const struct matching_rules *zone_ends_restrict(struct zone_ends *ends,
						const struct matching_rules *rules,
						const struct range_list *services)
{
	ends->next.nr = 0;
	ends->prover->search.work -= (int64_t)rules->list.nr;
	list_for_each (one, &rules->list)
		if (matches_some_of(one->rule, services))
			*list_push(ends->arena, &ends->next) = *one;
	if (ends->next.nr == rules->list.nr)
		return rules;
	return share_matching(ends);
}
