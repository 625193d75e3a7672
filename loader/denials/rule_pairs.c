// SPDX-License-Identifier: GPL-2.0
/* Pairs the rules of two policies by a hash of their contents. */
#include "loader/denials/rule_pairs.h"
#include "common/base/hash.h"
#include "policy/policy.h"

static uint64_t with_number(uint64_t hash, uint64_t number)
{
	return hash_mix(hash_word(hash, number) + 1);
}

static uint64_t with_text(uint64_t hash, const char *text)
{
	return hash_bytes(hash, text, strlen(text) + 1);
}

static uint64_t with_tag(uint64_t hash, const struct tag_expr *tag)
{
	hash = with_number(hash, tag->kind);
	hash = with_number(hash, tag->nocase);
	if (tag->text)
		return with_text(hash, tag->text);
	list_for_each (child, &tag->children)
		hash = with_tag(hash, *child);
	return with_number(hash, tag->children.nr);
}

static uint64_t with_ranges(uint64_t hash, const struct range_list *ranges)
{
	list_for_each (range, ranges)
		hash = hash_bytes(hash, range, sizeof(*range));
	return with_number(hash, ranges->nr);
}

uint64_t rule_pairs_hash_operand(const struct operand *operand)
{
	uint64_t hash = with_number(operand->kind, operand->negated);
	struct model_prefix prefix;

	hash = with_number(hash, operand->nocase);
	if (operand->kind == OPERAND_TAG)
		return with_tag(hash, operand->tag);
	if (operand->kind == OPERAND_GROUP)
		return with_text(hash, operand->name);
	if (operand_is_selector(operand))
		return with_text(hash, operand->pattern);
	for (size_t n = 0; operand_prefix(operand, n, &prefix); n++)
		hash = with_number(hash_bytes(hash, &prefix.address, sizeof(prefix.address)),
				   prefix.bits);
	return hash;
}

uint64_t rule_pairs_hash_list(const struct operand_list *list)
{
	uint64_t sum = 0;

	list_for_each (operand, list)
		sum += rule_pairs_hash_operand(operand);
	return sum;
}

static uint64_t hash_rule(const struct rule *rule)
{
	uint64_t hash = with_text(0, rule->tier->name);

	hash = with_number(hash, rule->action);
	hash = with_number(hash, rule->direction);
	hash = with_number(hash, rule->disabled);
	hash = with_number(hash, rule->times != NULL);
	hash = with_number(hash, rule_pairs_hash_list(&rule->from));
	hash = with_number(hash, rule_pairs_hash_list(&rule->to));
	hash = with_number(hash, rule_pairs_hash_list(&rule->applied_to));
	hash = with_number(hash, rule->same.nr);
	for (size_t n = 0; n < rule_nr_compared(rule); n++)
		hash = with_text(hash, rule_compared_key(rule, n));
	for (int field = 0; field < DFW_FIELDS; field++)
		hash = with_ranges(hash, &rule->fields[field]);
	hash = with_ranges(hash, &rule->traffic->values);
	return with_ranges(hash, &rule->traffic->sources);
}

static const uint64_t *hash_rules(struct arena *arena, const struct policy *policy)
{
	uint64_t *hashes = arena_new(arena, uint64_t, policy->nr_rules);

	for (size_t i = 0; i < policy->nr_rules; i++)
		hashes[i] = hash_rule(policy->rules[i]);
	return hashes;
}

static bool have_same_operands(const struct group *a, const struct group *b)
{
	return rule_pairs_hash_list(&a->members) == rule_pairs_hash_list(&b->members) &&
	       rule_pairs_hash_list(&a->exceptions) == rule_pairs_hash_list(&b->exceptions);
}

static struct string_list find_redefined(struct arena *arena, const struct policy *before,
					 const struct policy *after)
{
	struct string_list names = {};

	list_for_each (group, &before->groups) {
		const struct group *successor = policy_group(after, (*group)->name);

		if (successor && !have_same_operands(*group, successor))
			*list_push(arena, &names) = successor->name;
	}
	return names;
}

struct rule_pairs rule_pairs_find(struct arena *arena, const struct policy *before,
				  const struct policy *after)
{
	_cleanup_arena_ struct arena scratch = {};
	const uint64_t *old_hashes = hash_rules(&scratch, before);
	const uint64_t *new_hashes = hash_rules(&scratch, after);
	const struct rule **successors = arena_new(arena, const struct rule *, before->nr_rules);
	const struct rule **predecessors = arena_new(arena, const struct rule *, after->nr_rules);
	size_t *first_equal = arena_new(&scratch, size_t, before->nr_rules);
	struct hash_table old_rules = {}; /* from a hash to its first place in `old_hashes` */

	for (size_t i = 0; i < before->nr_rules; i++) {
		const uint64_t *hash = &old_hashes[i];
		const uint64_t *first =
			hash_table_add(&scratch, &old_rules, hash, sizeof(*hash), (void *)hash);

		first_equal[i] = (size_t)(first - old_hashes);
	}
	for (size_t i = 0; i < after->nr_rules; i++) {
		const uint64_t *old = hash_table_find(&old_rules, &new_hashes[i], sizeof(*old));

		if (!old)
			continue;
		predecessors[i] = before->rules[old - old_hashes];
		if (!successors[old - old_hashes])
			successors[old - old_hashes] = after->rules[i];
	}
	for (size_t i = 0; i < before->nr_rules; i++)
		successors[i] = successors[first_equal[i]];
	return (struct rule_pairs){
		.successors = successors,
		.predecessors = predecessors,
		.redefined = find_redefined(arena, before, after),
	};
}

bool rule_pairs_rescope(const struct tier *tier, const struct policy *other)
{
	const struct tier *namesake = hash_table_find_name(&other->tiers_by_name, tier->name);

	return namesake && rule_pairs_hash_list(&tier->applied_to) !=
				   rule_pairs_hash_list(&namesake->applied_to);
}

static bool ranges_overlap(const struct range_list *a, const struct range_list *b)
{
	for (size_t i = 0, k = 0; i < a->nr && k < b->nr;) {
		if (a->items[i].high < b->items[k].low)
			i++;
		else if (b->items[k].high < a->items[i].low)
			k++;
		else
			return true;
	}
	return false;
}

bool rule_pairs_share_service(const struct rule *a, const struct rule *b)
{
	return a->traffic->any || b->traffic->any ||
	       ranges_overlap(&a->traffic->values, &b->traffic->values);
}

static bool ranges_cover(const struct range_list *wide, const struct range_list *narrow)
{
	size_t i = 0;

	list_for_each (range, narrow) {
		while (i < wide->nr && wide->items[i].high < range->high)
			i++;
		if (i == wide->nr || wide->items[i].low > range->low)
			return false;
	}
	return true;
}

bool rule_pairs_covers_traffic(const struct traffic *wide, const struct traffic *narrow)
{
	if (wide->any || narrow->any)
		return wide->any;
	return ranges_cover(&wide->values, &narrow->values) &&
	       (wide->any_source ||
		(!narrow->any_source && ranges_cover(&wide->sources, &narrow->sources)));
}
