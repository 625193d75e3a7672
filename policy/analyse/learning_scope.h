/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_LEARNING_SCOPE_H
#define POLICY_LEARNING_SCOPE_H

/* Finds the part of the fleet and of the policy that can matter to one assertion: the vports that
 * may be its ends, their rules, and the vports and addresses that these rules tell apart. */

#include "policy/analyse/equivalence.h"

#define STEPS_PER_CLASS 4 /* that a scope has to look at */

struct variant_rule {
	const struct rule *rule;
	size_t variant;
};

/* The active rules of all variants, numbered in their order. */
struct variant_rules {
	struct compiled *const *tables; /* of each variant */
	LIST_OF(struct variant_rule) list;
	struct hash_table *numbers; /* by variant: maps an id to its number */
	/* by variant and direction: the rules whose local end depends on addresses */
	struct u32_list *address_rules;
};

struct learning_scope {
	struct equivalence classes;
	struct u32_list rules; /* sorted numbers */
};

/* Returns the operands that describe the senders for DFW_OUT, and else the receivers. */
const struct operand_list *rule_side(const struct rule *rule, enum dfw_direction direction);
bool rule_has_direction(const struct rule *rule, enum dfw_direction direction);
/* Whether it can depend on a vport's address if the operands match it. */
bool operands_depend_on_address(const struct compiled *tables, const struct operand_list *list);

struct variant_rules variant_rules_list(struct arena *arena, struct compiled *const *tables,
					size_t nr_variants);
/* Returns the sorted numbers of the rules whose local end may match the vport at some address. */
struct u32_list variant_rules_of(struct arena *arena, const struct variant_rules *rules,
				 const struct equivalent_vports *vport,
				 enum dfw_direction direction);

/* Returns the classes of the vports that may be the assertion's senders, for DFW_OUT, or its
 * receivers. */
struct u32_list learning_scope_ends(struct arena *arena, const struct equivalence *classes,
				    const struct variant_rules *rules, const struct rule *assertion,
				    enum dfw_direction side);
/* Returns the scope of an assertion between these senders and receivers, by direction, and
 * subtracts its steps from *work. Without senders, it has one of each kind for a single receiver,
 * and lacks their rules. */
struct learning_scope learning_scope_find(struct arena *arena, const struct equivalence *classes,
					  const struct variant_rules *rules,
					  const struct rule *assertion, const struct u32_list *ends,
					  int64_t *work);

#endif
