/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_REQUIRED_TAGS_H
#define POLICY_REQUIRED_TAGS_H

/* Most rules of a large policy apply only to vports with a certain tag, such as their
 * application's. An index of these tags lets the compiler skip the rules that cannot concern some
 * vports, without reading them. The functions may call out_of_memory(). */

#include "policy/compile/compile.h"

/* Builds compiler->required_tags. Of several required tags it takes the one that the fewest of
 * compiler->vports have. */
void required_tags_build(struct compiler *compiler);

/* Returns a flag for each required tag, in the scratch arena: whether one of the vports in this
 * bitmap over compiler->vports has it. */
const bool *required_tags_among(struct compiler *compiler, const uint64_t *vports);

/* Whether the rule with this index may apply to these vports. `among` is from
 * required_tags_among(). */
static inline bool required_tags_allow(const struct compiler *compiler, const bool *among,
				       size_t rule, enum dfw_direction direction)
{
	return among[compiler->required_tags.of_rule[rule * DFW_DIRECTIONS + direction]];
}

#endif
