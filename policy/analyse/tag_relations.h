/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_TAG_RELATIONS_H
#define POLICY_TAG_RELATIONS_H

/* For `same` and `different`, all that matters about two vports is their relation: which of the
 * compared tags both have, and which of those are equal. A thousand applications have a million
 * pairs, but only a few relations, so a proof takes one pair of each. */

#include "policy/language/model.h"
#include "policy/policy.h"

/* The compared tags of a vport that have a value. Equal tuples have equal pointers, as have equal
 * strings in them. */
struct tag_tuple {
	LIST_OF(struct policy_tag);
	uint64_t keys_hash;
	bool has_several_values; /* of one tag */
	const struct policy_vport *example;
	bool is_unique; /* no other vport has it */
};

struct tag_tuples {
	LIST_OF(const struct tag_tuple *);
};

struct tuple_pair {
	const struct tag_tuple *from, *to;
};

struct tuple_pairs {
	LIST_OF(struct tuple_pair);
};

/* The caller sets `arena`, which holds all results. */
struct tag_relations {
	struct arena *arena;
	struct hash_table keys, values, tuples, sets, pairs;
};

/* Adds the keys that a rule or an assertion compares, before the first tuple is made. */
void tag_relations_add_rule(struct tag_relations *relations, const struct rule *rule);
/* Returns the vport's tuple. */
const struct tag_tuple *tag_relations_tuple(struct tag_relations *relations,
					    const struct policy_vport *vport);
/* Returns the distinct tuples of at least one vport. Equal sets have equal pointers. */
const struct tag_tuples *tag_relations_set(struct tag_relations *relations,
					   const struct policy_vport *const *vports, size_t nr);
/* Returns a pair for each relation between two such sets. NULL stands for an end without a vport.
 * Subtracts its steps from *work; once that is negative, the result is incomplete. */
const struct tuple_pairs *tag_relations_between(struct tag_relations *relations,
						const struct tag_tuples *from,
						const struct tag_tuples *to, int64_t *work);
/* Returns a number that is equal for the sets which have the same relations with `to`. */
uint64_t tag_relations_hash(const struct tag_tuples *from, const struct tag_tuples *to,
			    int64_t *work);

#endif
