/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EDIT_PART_TEXT_H
#define POLICY_EDIT_PART_TEXT_H

/* Writes the texts of tenants' parts, see policy/parts.h. The results live in the arena. */

#include "policy/edit/draft.h"

/* Returns a tier's block with its comments: the operator's head around the rules in force. If its
 * part has errors, returns all of that part. */
const char *draft_tier_text(struct arena *arena, const struct policy_draft *draft,
			    const struct tier *tier);
/* Returns the draft's files with the text of each tenant's part in the place of its tier. */
struct policy_bundle draft_inline_parts(struct arena *arena, const struct policy_draft *draft);
/* Returns the bundle with a part for each of these tiers that has none, made of what the operator's
 * text says of the tier. It skips unknown tiers, and all if the texts have errors. */
struct policy_bundle bundle_split_parts(struct arena *arena, const struct policy_bundle *bundle,
					const struct string_list *tiers);

#endif
