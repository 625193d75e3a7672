/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_PEER_SETS_H
#define POLICY_PEER_SETS_H

/* Compiles `same` and `different`. The vports at a rule's remote end are partitioned by their
 * values of the compared tags, and each part is an address set. Vports share a rule list only if
 * they have the same values, so each list has its own choice of these sets. Under `different` that
 * would be nearly all, so a list rather takes their union, and excludes the part with its own
 * values.
 *
 * The functions may call out_of_memory(). */

#include "policy/compile/compile.h"

/* Extends the hash key of a rule list, whose first `nr` words are its entries, by those tags of
 * the vport that its rules compare. */
void peer_sets_extend_key(struct compiler *compiler, struct set_list *key, size_t nr,
			  const struct policy_vport *vport);

/* Whether the list matches exactly the addresses of the vports that it selects. */
bool peer_sets_are_vports(const struct compiler *compiler, const struct operand_list *list);

/* Returns the partition for the rule's remote end. Rules that would have equal ones share it. */
struct peer_partition *peer_sets_partition(struct compiler *compiler, const struct rule *rule,
					   enum rule_end end);
/* Returns the condition on the peers that match at this vport. Callers share the lists' items.
 * `out` is empty unless peer_sets_are_vports(). */
struct address_match peer_sets_matching(struct compiler *compiler, struct peer_partition *partition,
					const struct policy_vport *local);
/* Forgets which of compiler->vports are in each part, before the scratch memory is freed. */
void peer_sets_release_vports(struct compiler *compiler);

/* For a change in place: adds to `sets`, in the scratch arena, those that the vport is in. Returns
 * 0, or -ENOTSUP if a rule list matches the vport, but has no set for its values. */
int peer_sets_of_vport(struct compiler *compiler, const struct vport_query *query,
		       struct set_list *sets);

#endif
