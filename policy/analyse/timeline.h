/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_TIMELINE_H
#define POLICY_TIMELINE_H

/* Divides all time from now on into rows, for the analysis of one or two policies. Two moments are
 * in the same row if the same schedules hold and the same rules have expired. Only rows that really
 * occur exist.
 *
 * Two properties of a connection are treated like schedules, and each doubles the rows if a rule
 * depends on it: whether its TLS server name matches the host name of its address (`server-name`),
 * and whether that address is public (`private-addresses`). */

#include "common/base/arena.h"
#include "common/base/hash_table.h"
#include "policy/policy.h"

#define TIMELINE_MAX_ROWS  16384 /* more than the minutes of a week */
#define TIMELINE_MAX_WORDS (TIMELINE_MAX_ROWS / 64 + 1)

struct timeline {
	const struct policy *policies[2]; /* [1] may be NULL */
	struct arena arena;
	LIST_OF(struct time_condition *) conditions; /* the distinct schedules and expiry times */
	/* the condition "the server name matches"; NULL if unused */
	struct time_condition *named;
	/* the condition "the host name resolves to a public address"; NULL if unused */
	struct time_condition *public_address;
	struct hash_table schedules, ends, zones;
	uint32_t nr_rows; /* at least 1 */
	bool cut;	  /* there are too many rows, and the later ones are missing */
};

/* Begins at the time of policy_set_time(). Without that call, all rules always hold. Free
 * timeline->arena afterwards. */
void timeline_init(struct timeline *timeline, const struct policy *first,
		   const struct policy *second);

/* Returns the length of a bitmap of rows, in 64-bit words. */
static inline size_t timeline_words(const struct timeline *timeline)
{
	return timeline->nr_rows / 64 + 1;
}

/* Fills the bitmap `rows` with the rows in which a rule of policies[side] is active. A default rule
 * or id 0 has all rows. The conditions on the server name and on public addresses count only if
 * `of_connection` is set. */
void timeline_rows(const struct timeline *timeline, size_t side, uint32_t rule_id,
		   bool of_connection, uint64_t *rows);

/* Describes a bitmap of rows, as in "on sat 02:00-04:00, until 2026-12-24 18:00:00 UTC"; "" means
 * all rows. Subtracts its steps from *work. Returns a text in `arena`. */
const char *timeline_text(const struct timeline *timeline, const uint64_t *rows, size_t *work,
			  struct arena *arena);

#endif
