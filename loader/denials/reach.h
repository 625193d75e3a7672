/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REACH_H
#define DFW_LOADER_REACH_H

/* Finds the vports that a rule can concern, so that the diff need not see the others. It disregards
 * exclusions, so the result may have too many, but lacks none. */

#include "common/base/ranges.h"
#include "loader/denials/judged_change.h"
#include "policy/compile/vport_bitmaps.h"

/* The senders and receivers of some packets. Each is a bitmap over judged_change.vports, and two
 * more bits. A zeroed reach is empty. */
struct reach {
	uint64_t *from[DFW_DIRECTIONS], *to[DFW_DIRECTIONS];
};

struct reach_side {
	struct vport_bitmaps selectors;
	uint64_t **groups;  /* by index; nullptr until it is needed */
	uint64_t **members; /* likewise, what was added at run time; nullptr: nothing */
	LIST_OF(struct reach_owner) owners;
	LIST_OF(struct reach_owner) wide_owners;
};

/* Set `judged`. The first use lists the estate, which most changes are spared. */
struct reach_finder {
	struct judged_change *judged;
	size_t words;
	size_t outside;	 /* the bit for addresses that no vport has */
	size_t stranger; /* the bit for an address that only `any` and the like have */
	uint64_t *filtering, *scope, *scratch;
	struct reach_side sides[CHANGE_SIDES];
	struct reach latest;
};

/* Returns the rule's reach, which is valid until the next call. */
const struct reach *reach_of_rule(struct reach_finder *finder, enum change_side side,
				  const struct rule *rule);
/* Whether that reach has a vport that changes. It costs no more in a larger estate. Call it only
 * after reach_of_rule(), whose result it overwrites. */
bool rule_reaches_changed(struct reach_finder *finder, enum change_side side,
			  const struct rule *rule);
void reach_add(const struct reach_finder *finder, struct reach *sum, const struct reach *more);
/* Whether `a` in one direction and `b` in another, or the same, can have a packet in common. */
bool reaches_meet(const struct reach_finder *finder, const struct reach *a, enum dfw_direction of_a,
		  const struct reach *b, enum dfw_direction of_b);

/* Adds the rule's destination ports and protocols. Call ranges_tidy() after the last. */
void reach_add_services(struct arena *arena, struct ranges *services, const struct rule *rule);
bool reach_has_service(const struct ranges *services, const struct rule *rule);

#endif
