/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_TOUCHED_RULES_H
#define DFW_LOADER_TOUCHED_RULES_H

/* Finds the rules that a change keeps, and those of them that may match other packets after it. A
 * kept rule has the same tier, action, ends and services, under any name. */

#include "loader/denials/judged_change.h"
#include "policy/compile/group_effect.h"
#include "policy/compile/vport_bitmaps.h"

struct touched_rules {
	const struct judged_change *judged;
	/* By a rule's order on each side: its counterpart on the other, or nullptr. */
	const struct rule **counterparts[CHANGE_SIDES];

	/* By a group's index after the change. */
	struct group_use *changed_groups;
	struct group_use *side_effects;	    /* those whose change is not meant for denials */
	struct hash_table allowed_services; /* by name; filled by its first use */
	struct vport_bitmaps selectors[CHANGE_SIDES]; /* over the vports that change */
	uint64_t *moving;
	bool has_allowed_services;
	bool ends_enforcement;
};

struct touched_rules touched_rules_find(const struct judged_change *judged);

/* These take a kept rule, as it is after the change. */

/* Whether the allowance, or the `pass` rule, may lead more packets past later denials. */
bool touched_allowance(struct touched_rules *touched, const struct rule *rule);
/* Whether the denial may hold less back, although the change is not about it alone. */
bool touched_denial(struct touched_rules *touched, const struct rule *rule);

#endif
