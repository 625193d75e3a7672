/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_MATRIX_PAIRS_H
#define POLICY_MATRIX_PAIRS_H

/*
 * Finds what passes between the senders and the receivers of the matrix, without trying all pairs.
 *
 * An end's rules tell only a few peers apart from the rest of their group. Such pairs are
 * "special", and are judged one by one. For all others, the ends of a group that have the same
 * rules for another group form a "cohort". Two cohorts that face each other are judged once.
 */

#include "policy/analyse/matrix_openings.h"

/* Services that pass from one zone to another, under a doubt. */
struct cell_finding {
	uint32_t from, to;
	const struct opening_list *openings; /* NULL: a part of what the cohorts open is closed */
	enum cell_doubt doubt;
};

struct cell_findings {
	LIST_OF(struct cell_finding);
};

struct cohorts {
	LIST_OF(struct cohort *);
};

/* All is in the prover's arena. */
struct matrix_pairs {
	struct prover *prover;
	const struct matrix_question *question;
	/* The findings for single cells. They are sorted by matrix_pairs_finish(). */
	struct cell_findings findings;
	/* By direction and zone: its cohorts that open services to many zones. Zones with equal
	 * lists have the same findings, apart from those for single cells. */
	struct cohorts *cohorts[DFW_DIRECTIONS];
	bool *has_senders; /* by zone */

	struct hash_table
		blocks; /* a pair of cohorts -> its struct cell_finding, for all its cells */
	struct hash_table holes; /* the cells in which such a pair has only special pairs of ends */
	struct hash_table rule_names;
};

void matrix_pairs_init(struct matrix_pairs *pairs, struct prover *prover,
		       const struct matrix_question *question);
/* Judges the ends and the kept flows of one address space. */
void matrix_pairs_judge(struct matrix_pairs *pairs, uint64_t space);
void matrix_pairs_finish(struct matrix_pairs *pairs);

/* Adds what the cohorts of two zones open. With `is_usual`, that is the answer for any two zones
 * with these cohorts that have no special pair. */
void matrix_pairs_of_cohorts(const struct matrix_pairs *pairs, uint32_t from, uint32_t to,
			     bool is_usual, struct arena *arena, struct cell_findings *found);

#endif
