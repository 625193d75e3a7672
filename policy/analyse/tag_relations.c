// SPDX-License-Identifier: GPL-2.0
/* Finds the ways in which `same` and `different` can see pairs of vports. */
#include "policy/analyse/tag_relations.h"
#include "common/base/hash.h"
#include "common/base/util.h"
#include "policy/compile/comparison.h"
#include "policy/tag_values.h"

#define STEPS_PER_RELATION 256 /* for the memory that keeps it */

void tag_relations_add_rule(struct tag_relations *relations, const struct rule *rule)
{
	for (size_t i = 0; i < rule_nr_compared(rule); i++) {
		const char *key = rule_compared_key(rule, i);

		hash_table_add_name(relations->arena, &relations->keys, key, (void *)key);
	}
}

static const struct tag_tuple no_tags;

const struct tag_tuple *tag_relations_tuple(struct tag_relations *relations,
					    const struct policy_vport *vport)
{
	struct arena *arena = relations->arena;
	struct tag_tuple tuple = {.example = vport, .is_unique = true}, *known;

	for (size_t i = 0; relations->keys.nr && i < vport->nr_tags; i++) {
		const char *key = hash_table_find_name(&relations->keys, vport->tags[i].key);
		const char *value = vport->tags[i].value;

		if (!key || !comparison_has_value(value))
			continue;
		value = hash_table_add_name(arena, &relations->values, value, (void *)value);
		*list_push(arena, &tuple) = (struct policy_tag){key, value};
		tuple.keys_hash += hash_mix((uintptr_t)key);
		tuple.has_several_values |= *tag_values(value) != '\0';
	}
	if (!tuple.nr)
		return &no_tags;
	known = hash_table_add(arena, &relations->tuples, tuple.items,
			       tuple.nr * sizeof(*tuple.items),
			       arena_copy(arena, &tuple, sizeof(tuple)));
	known->is_unique &= known->example == vport;
	return known;
}

const struct tag_tuples *tag_relations_set(struct tag_relations *relations,
					   const struct policy_vport *const *vports, size_t nr)
{
	struct arena *arena = relations->arena;
	struct tag_tuples *set = arena_new(arena, struct tag_tuples, 1);
	uint64_t *hash = arena_new(arena, uint64_t, 1);
	struct hash_table seen = {};
	uint32_t unused;

	for (size_t i = 0; i < nr; i++) {
		const struct tag_tuple *tuple = tag_relations_tuple(relations, vports[i]);

		if (!hash_table_number(arena, &seen, &tuple, sizeof(tuple), &unused))
			continue;
		*list_push(arena, set) = tuple;
		*hash += hash_mix((uintptr_t)tuple);
	}
	return hash_table_add(arena, &relations->sets, hash, sizeof(*hash), set);
}

static uint64_t hash_relation(struct tuple_pair pair, int64_t *work)
{
	const bool may_overlap = pair.from->has_several_values || pair.to->has_several_values;
	uint64_t hash = 0;

	*work -= (int64_t)(1 + pair.from->nr * pair.to->nr / 2);
	list_for_each (one, pair.from) {
		list_for_each (other, pair.to) {
			bool is_same = one->value == other->value;

			if (one->key != other->key)
				continue;
			if (may_overlap) {
				*work -= (int64_t)(strlen(one->value) * strlen(other->value));
				is_same = comparison_shares_value(one->value, other->value);
			}
			hash += hash_mix((uintptr_t)one->key << 1 | is_same);
		}
	}
	return hash;
}

const struct tuple_pairs *tag_relations_between(struct tag_relations *relations,
						const struct tag_tuples *from,
						const struct tag_tuples *to, int64_t *work)
{
	static struct tuple_pair untagged = {&no_tags, &no_tags};
	static const struct tuple_pairs unrelated = {LIST_ITEMS(&untagged, 1)};
	const struct tag_tuples *const key[] = {from, to};
	_cleanup_arena_ struct arena scratch = {};
	struct arena *arena = relations->arena;
	struct hash_table seen = {};
	struct tuple_pairs *pairs;
	uint32_t unused;

	if (!from || !to || !relations->keys.nr)
		return &unrelated;
	pairs = hash_table_find(&relations->pairs, key, sizeof(key));
	if (pairs)
		return pairs;
	pairs = arena_new(arena, struct tuple_pairs, 1);
	list_for_each (one, from) {
		for (size_t i = 0; i < to->nr && *work >= 0; i++) {
			const struct tuple_pair pair = {*one, to->items[i]};
			const uint64_t relation = hash_relation(pair, work);

			if (pair.from == pair.to && pair.from->is_unique)
				continue;
			if (!hash_table_number(&scratch, &seen, &relation, sizeof(relation),
					       &unused))
				continue;
			*work -= STEPS_PER_RELATION;
			*list_push(arena, pairs) = pair;
		}
	}
	if (*work >= 0)
		hash_table_add(arena, &relations->pairs, arena_copy(arena, key, sizeof(key)),
			       sizeof(key), pairs);
	return pairs;
}

uint64_t tag_relations_hash(const struct tag_tuples *from, const struct tag_tuples *to,
			    int64_t *work)
{
	_cleanup_arena_ struct arena scratch = {};
	const bool is_one_pair = from->nr == 1 && to->nr == 1;
	struct hash_table seen = {};
	uint64_t hash = 0;
	uint32_t unused;

	list_for_each (one, from) {
		for (size_t i = 0; i < to->nr && *work >= 0; i++) {
			const uint64_t relation =
				hash_relation((struct tuple_pair){*one, to->items[i]}, work);

			if (is_one_pair || hash_table_number(&scratch, &seen, &relation,
							     sizeof(relation), &unused))
				hash += hash_mix(relation + 1);
		}
	}
	return hash;
}
