// SPDX-License-Identifier: GPL-2.0
/* Gives each rule the 32-bit id by which flows, counters and limits refer to it across policies.
 *
 * The id of an operator's rule is a hash of its tier and name. Anybody can find a name with a given
 * hash, so a tenant's ids come from a block that the names of its rules do not choose:
 *
 *   - Each confined tier has a block to itself, in the upper half of the ids.
 *   - A follower begins a rule's name with its guest or namespace, and a dot. The hash of that part
 *     selects a block in the lower half. There may be more guests than blocks, so some share one.
 *
 * If an id in a block is taken, the rule tries another, so that no collision refuses a policy. */
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/hash.h"
#include "policy/language/parser.h"
#include "policy/followed.h"
#include "common/base/util.h"

#define BLOCKS_PER_HALF (1U << (31 - DFW_RULE_BLOCK_SHIFT))
#define IDS_PER_BLOCK	(1U << DFW_RULE_BLOCK_SHIFT)
/* After so many attempts a block counts as full. No tenant may have enough rules for that. */
#define ATTEMPTS_IN_BLOCK 64

_Static_assert(MODEL_MAX_TIERS < BLOCKS_PER_HALF, "each tier needs a block");

struct id_registry {
	struct parser *parser;
	struct hash_table rules; /* by id */
	uint32_t *tier_blocks;	 /* by the index of a tenant's tier */
	uint32_t defaults[DFW_DIRECTIONS];
};

#define FNV_OFFSET_BASIS 2166136261U
#define FNV_PRIME	 16777619U

/* Continues the hash FNV-1a over a text. */
static uint32_t fnv_extend(uint32_t hash, const char *text)
{
	for (; *text; text++)
		hash = (hash ^ (unsigned char)*text) * FNV_PRIME;
	return hash;
}

uint32_t policy_rule_id(const char *tier, const char *name)
{
	const uint32_t hash = fnv_extend(fnv_extend(fnv_extend(FNV_OFFSET_BASIS, tier), "/"), name);

	/* 0 stands for "no rule" in the datapath. */
	if (hash == 0)
		return 1;
	return hash;
}

static int compare_id(const void *id, const void *rule)
{
	const uint32_t left = *(const uint32_t *)id, right = (*(struct rule *const *)rule)->id;

	return COMPARE(left, right);
}

struct rule *policy_rule_by_id(const struct policy *policy, uint32_t id)
{
	struct rule **found = bsearch(&id, policy->rules_by_id, policy->nr_rules,
				      sizeof(struct rule *), compare_id);

	for (size_t i = 0; !found && i < policy->first->rules.nr; i++)
		if (policy->first->rules.items[i]->id == id)
			return policy->first->rules.items[i];
	for (size_t i = 0; !found && i < policy->implied.nr; i++)
		if (policy->implied.items[i]->id == id)
			return policy->implied.items[i];
	if (!found)
		return NULL;
	return *found;
}

/* Derives a new hash for each attempt to find a free id. The result is the same on hosts of either
 * byte order. */
static uint32_t hash_of_attempt(uint32_t hash, uint32_t attempt)
{
	return (uint32_t)hash_mix((uint64_t)attempt << 32 | hash);
}

static void assign_tier_blocks(struct id_registry *registry)
{
	const struct policy *policy = registry->parser->policy;
	bool is_taken[BLOCKS_PER_HALF] = {};

	for (size_t i = 0; i < policy->tiers.nr && i < MODEL_MAX_TIERS; i++) {
		const struct tier *tier = policy->tiers.items[i];
		uint32_t block =
			hash_of_attempt(policy_rule_id(tier->name, ""), 0) % BLOCKS_PER_HALF;

		if (!tier_is_tenant(tier))
			continue;
		while (is_taken[block])
			block = (block + 1) % BLOCKS_PER_HALF;
		is_taken[block] = true;
		registry->tier_blocks[i] = BLOCKS_PER_HALF + block;
	}
}

static bool is_operators_rule(const struct rule *rule)
{
	return !tier_is_tenant(rule->tier) && !file_is_followed(rule->tier->place.file);
}

static uint32_t block_of_rule(const struct id_registry *registry, const struct rule *rule)
{
	char owner[MODEL_MAX_NAME + 1] = "";

	if (tier_is_tenant(rule->tier))
		return registry->tier_blocks[rule->tier->index];
	memcpy(owner, rule->name, MIN(strcspn(rule->name, "."), sizeof(owner) - 1));
	return hash_of_attempt(policy_rule_id(rule->tier->name, owner), 0) % BLOCKS_PER_HALF;
}

static uint32_t candidate_id(const struct id_registry *registry, const struct rule *rule,
			     uint32_t attempt)
{
	uint32_t hash;

	if (is_operators_rule(rule))
		return policy_rule_id(rule->tier->name, rule->name) + attempt;
	/* The name is hashed last, or names with one hash would collide in every attempt. */
	hash = fnv_extend(hash_of_attempt(policy_rule_id(rule->tier->name, ""), attempt),
			  rule->name);
	hash = hash_of_attempt(hash, attempt);
	if (attempt >= ATTEMPTS_IN_BLOCK)
		return hash;
	return block_of_rule(registry, rule) * IDS_PER_BLOCK + hash % IDS_PER_BLOCK;
}

static bool is_reserved_id(const struct id_registry *registry, uint32_t id)
{
	return id == 0 || id == registry->defaults[DFW_IN] || id == registry->defaults[DFW_OUT];
}

/* Registers the rule under its id. Returns the rule itself, or the earlier rule that already has
 * that id. */
static const struct rule *claim_id(struct id_registry *registry, struct rule *rule)
{
	return hash_table_add(&registry->parser->policy->arena, &registry->rules, &rule->id,
			      sizeof(rule->id), rule);
}

static bool have_same_name(const struct rule *a, const struct rule *b)
{
	return streq(a->name, b->name) && streq(a->tier->name, b->tier->name);
}

/* Gives the rule its first free id. Returns NULL, or an earlier rule with the same name. */
static const struct rule *claim_free_id(struct id_registry *registry, struct rule *rule)
{
	for (uint32_t attempt = 0;; attempt++) {
		const struct rule *holder;

		rule->id = candidate_id(registry, rule, attempt);
		if (is_reserved_id(registry, rule->id))
			continue;
		holder = claim_id(registry, rule);
		if (holder == rule)
			return NULL;
		if (have_same_name(holder, rule))
			return holder;
	}
}

static void report_collision(struct parser *parser, const struct rule *rule,
			     const struct rule *first)
{
	if (first->tier == parser->policy->first || first == first->tier->closing)
		parser_error(parser, &rule->place,
			     "rule '%s/%s' has the id of a built-in rule, give it another name",
			     rule->tier->name, rule->name);
	else if (!have_same_name(rule, first))
		parser_error(parser, &rule->place,
			     "rules '%s/%s' and '%s/%s' have the same id %" PRIu32
			     ", give one another name",
			     first->tier->name, first->name, rule->tier->name, rule->name,
			     rule->id);
	/* A duplicate tier is reported once, not again for each of its rules. */
	else if (rule->tier == first->tier)
		parser_error(parser, &rule->place, "rule '%s' is defined twice, first at %s",
			     rule->name, parser_place_text(parser, &first->place));
}

static void assign_operators_id(struct id_registry *registry, struct rule *rule)
{
	const struct rule *holder;

	rule->id = policy_rule_id(rule->tier->name, rule->name);
	/* Outside of a tier, the names "in" and "out" hash to the ids of the defaults. */
	if (is_reserved_id(registry, rule->id))
		rule->id++;
	holder = claim_id(registry, rule);
	if (holder != rule)
		report_collision(registry->parser, rule, holder);
}

static void assign_tenants_id(struct id_registry *registry, struct rule *rule)
{
	const struct rule *namesake = claim_free_id(registry, rule);

	if (namesake)
		report_collision(registry->parser, rule, namesake);
}

static void assign_implied_id(struct id_registry *registry, const struct rule *rule)
{
	if (rule->implies && claim_free_id(registry, rule->implies))
		parser_error(
			registry->parser, &rule->place,
			"rule '%s' implies a rule '%s', whose id is taken: give it another name",
			rule->name, rule->implies->name);
}

static int by_rule_id(const void *a, const void *b)
{
	return compare_id(&(*(struct rule *const *)a)->id, b);
}

void assign_rule_ids(struct parser *parser)
{
	struct policy *policy = parser->policy;
	struct rule **rules = policy->rules;
	const size_t nr = policy->nr_rules;
	struct id_registry registry = {
		.parser = parser,
		.tier_blocks = arena_new(&policy->arena, uint32_t, policy->tiers.nr + 1),
		.defaults[DFW_IN] = policy_rule_id("default", "in"),
		.defaults[DFW_OUT] = policy_rule_id("default", "out"),
	};

	list_for_each (rule, &policy->first->rules)
		assign_operators_id(&registry, *rule);
	for (size_t i = 0; i < nr; i++)
		if (is_operators_rule(rules[i]))
			assign_operators_id(&registry, rules[i]);
	for (size_t i = 0; i < nr; i++)
		if (is_operators_rule(rules[i]))
			assign_implied_id(&registry, rules[i]);

	assign_tier_blocks(&registry);
	list_for_each (tier, &policy->tiers)
		if (tier_is_tenant(*tier))
			claim_free_id(&registry, (*tier)->closing);
	for (size_t i = 0; i < nr; i++)
		if (!is_operators_rule(rules[i]))
			assign_tenants_id(&registry, rules[i]);
	for (size_t i = 0; i < nr; i++)
		if (!is_operators_rule(rules[i]))
			assign_implied_id(&registry, rules[i]);

	policy->rules_by_id = arena_copy(&policy->arena, rules, nr * sizeof(struct rule *));
	qsort(policy->rules_by_id, nr, sizeof(struct rule *), by_rule_id);
}
