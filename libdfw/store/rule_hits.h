/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_RULE_HITS_H
#define DFW_STORE_RULE_HITS_H

/* The rule statistics in state.db: the hits that outlive vports and reboots. */

#include "libdfw/model/field_types.h"
#include "libdfw/store/state_db.h"

#define HIT_COUNTS_FIELDS(F)                                         \
	F(u64, packets, VIEWER, "packets that the rule has decided") \
	F(u64, bytes, VIEWER, "their IP bytes")                      \
	F(u64, flows, VIEWER, "flows that it has allowed")           \
	F(i64, last_hit, VIEWER, "the last packet, in milliseconds since 1970; 0: never")
RECORD_DECLARE(hit_counts, HIT_COUNTS_FIELDS);

#define STORED_HITS_FIELDS(F)                                                       \
	F(u32, id, VIEWER, "the rule's stable id")                                  \
	F(dfw_direction, direction, VIEWER, "the direction in which it was hit")    \
	F(u16, action, VIEWER,                                                      \
	  "the number of the action that the counts belong to; 0: not known yet")   \
	F(i64, since, VIEWER, "when the rule appeared, in milliseconds since 1970") \
	F(hit_counts, gone, VIEWER, "the counts that the kernel no longer has",     \
	  .omit_empty = true)                                                       \
	F(hit_counts, now, VIEWER, "the kernel's counts, when they were last read", \
	  .omit_empty = true)
RECORD_DECLARE(stored_hits, STORED_HITS_FIELDS);

/* Reads an entry for each rule and direction. All three functions return as those of <db.h>. */
int saved_hits_read(struct db *db, struct arena *arena, struct stored_hits_list *list);
/* Adds or replaces one entry. */
int saved_hits_write(struct db *db, const struct stored_hits *hits);
/* Deletes all entries. */
int saved_hits_clear(struct db *db);

#endif
