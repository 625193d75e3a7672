/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_DIFF_WALK_H
#define POLICY_DIFF_WALK_H

/* Finds the packets that two rule sets decide differently. In each dimension (packet field), a row
 * stands for values that no rule tells apart. The result is a list of boxes, each the Cartesian
 * product of a set of rows per dimension.
 *
 * The walk builds a decision diagram (Gouda, Liu, "Structured Firewall Design", 2007) of the
 * differences alone. Rules that both sets have in the same order cause no difference, so the walk
 * follows only rows that a changed rule matches. */

#include "policy/analyse/boxes.h"

/* A set of rows of one dimension: those listed, or all others if `inverted` is set. */
struct row_set {
	bool inverted;
	uint32_t nr;
	uint32_t rows[]; /* sorted */
};

struct diff_box {
	const struct row_set *sources;
	const struct row_set *remote;
	const struct row_set *local;
	const struct row_set *fields; /* header fields such as VLAN and DSCP; NULL means any */
	const struct row_set *time;   /* when the difference exists; NULL means always */
	uint32_t rules[2];	      /* the deciding rules, as indices for boxes_rule() */
	/* the protocol of the source ports, if those are restricted */
	enum box_protocol protocol;
	/* destination ports or types for each protocol; NULL if the box has none of that
	 * protocol */
	const struct row_set *services[BOX_PROTOCOLS];
};

struct diff_boxes {
	struct arena arena;
	struct arena scratch; /* holds the diagram during the walk */
	LIST_OF(struct diff_box) boxes;
	bool cut; /* incomplete: `work` or DIFF_MAX_BOXES ran out */
};

#define DIFF_MAX_BOXES 10000

/* *work is the budget of steps; the walk subtracts the steps that it takes. Call
 * diff_boxes_free() afterwards. */
void diff_walk(struct boxes *boxes, size_t *work, struct diff_boxes *found);
void diff_boxes_free(struct diff_boxes *found);

static inline bool row_set_all(const struct row_set *set)
{
	return set->inverted && set->nr == 0;
}
/* Expands the set into one bool per row, in the arena. */
bool *row_set_spread(const struct row_set *set, uint32_t nr_rows, struct arena *arena);

#endif
