/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_RULE_PAIRS_H
#define DFW_LOADER_RULE_PAIRS_H

/* Finds the rules that a new policy has kept. Such a rule has the same tier, action, ends and
 * services, under any name. */

#include "common/encoding/record.h"
#include "policy/language/model.h"

struct rule_list {
	LIST_OF(const struct rule *);
};

struct rule_pairs {
	/* These are indexed by a rule's `order`, and have NULL for a rule without a counterpart. */
	const struct rule **successors;	  /* of the old rules */
	const struct rule **predecessors; /* of the new ones */
	/* the names of the groups that the new policy defines otherwise */
	struct string_list redefined;
};

struct rule_pairs rule_pairs_find(struct arena *arena, const struct policy *before,
				  const struct policy *after);

/* Whether the other policy has the tier, but with another `applied-to`. */
bool rule_pairs_rescope(const struct tier *tier, const struct policy *other);

/* Whether some packet may have a service of both rules. */
bool rule_pairs_share_service(const struct rule *a, const struct rule *b);

/* Whether `wide` has all packets of `narrow`. */
bool rule_pairs_covers_traffic(const struct traffic *wide, const struct traffic *narrow);

/* Returns a hash of what an operand says. A group counts by its name. */
uint64_t rule_pairs_hash_operand(const struct operand *operand);
/* Likewise for a list. The order of its operands does not count. */
uint64_t rule_pairs_hash_list(const struct operand_list *list);

#endif
