/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EDIT_PART_TEXT_H
#define POLICY_EDIT_PART_TEXT_H

/* Writes the texts of tenants' parts, see policy/parts.h. The results live in the arena. */

#include "draft.h"

/* Returns a tier's block with its comments: the operator's head around the rules in force. If its
 * part has errors, returns all of that part. */
const char *draft_tier_text(struct arena *arena, const struct policy_draft *draft,
			    const struct tier *tier);
/* Returns the draft's files with the text of each tenant's part in the place of its tier. */
struct policy_bundle draft_inline_parts(struct arena *arena, const struct policy_draft *draft);
/* Sets *bundle to the draft's files and a new part for each of these tiers, with the content that
 * the operator's text gives it. Returns as draft_open(). */
int draft_split_parts(struct arena *arena, const struct policy_draft *draft,
		      const struct string_list *tiers, struct policy_bundle *bundle);

#endif
