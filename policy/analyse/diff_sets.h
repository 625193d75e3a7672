/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_DIFF_SETS_H
#define POLICY_DIFF_SETS_H

/* Turns the sets of rows in a diff's boxes back into prefixes and ranges of ports. Equal lists of
 * prefixes have the same `items`. */

#include "policy/analyse/diff.h"
#include "policy/analyse/diff_walk.h"

struct diff_sets {
	/* The caller sets these. `arena` lasts as long as the diff, `scratch` as long as a box. */
	struct regions *regions;
	struct policy_diff *out;
	struct arena *arena, *scratch;

	struct hash_table by_content; /* the lists of prefixes */
	size_t nr_listed;	      /* the prefixes in them */
	size_t nr_named;	      /* the items "fqdn NAME at PREFIX" */
	/* These are for the current address space. */
	struct hash_table by_rows; /* the lists of large sets, which many rule sets share */
	bool *has_class;	   /* by address class; false between calls */
	bool *has_region;	   /* likewise by region */
};

/* Call it after each regions_next_space(). */
void diff_sets_begin_space(struct diff_sets *sets);
/* Whether the lists have reached their limit of memory. */
bool diff_sets_are_full(const struct diff_sets *sets);

/* Lists the addresses and host names of a set of remote or local rows. */
struct diff_prefixes diff_sets_prefixes(struct diff_sets *sets, const struct boxes *boxes,
					const struct box_dimension *dimension,
					const struct row_set *set);
/* Lists those of a vport's addresses that are in `rows`, and sets *whole if all are. */
struct diff_prefixes diff_sets_own(struct diff_sets *sets, const struct own_regions *own,
				   const struct box_dimension *local, const bool *rows,
				   bool *whole);
/* Counts the addresses of a set of local rows. The count saturates at 2^128 - 1. */
unsigned __int128 diff_sets_count(struct diff_sets *sets, const struct box_dimension *local,
				  const struct row_set *set);
/* Fills in the change's services, source ports and match fields. */
void diff_sets_services(struct diff_sets *sets, const struct boxes *boxes,
			const struct diff_box *box, struct diff_change *change);

#endif
