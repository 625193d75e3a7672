/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_DIFF_WALK_H
#define POLICY_DIFF_WALK_H

/*
 * Finds where two rule sets decide differently, as products of rows of their boxes. The walk builds
 * a decision diagram (Gouda, Liu, "Structured Firewall Design", 2007) of the differences alone.
 * Rules that both sets have in the same order cause no difference, so the walk follows only rows
 * that a changed rule accepts.
 */

#include "boxes.h"

/* Rows of a dimension. */
struct row_set {
	bool inverted;
	uint32_t nr;
	uint32_t rows[]; /* sorted */
};

struct diff_box {
	const struct row_set *sources;
	const struct row_set *remote;
	const struct row_set *local;
	const struct row_set *fields; /* NULL: all */
	const struct row_set *time;   /* NULL: always */
	uint32_t rules[2];	      /* the deciding rules, as indices for boxes_rule() */
	/* the protocol of the source ports, if those are restricted */
	enum box_protocol protocol;
	const struct row_set *services[BOX_PROTOCOLS]; /* NULL: none */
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
