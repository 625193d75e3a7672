/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_RULE_HITS_H
#define DFW_MODEL_RULE_HITS_H

/* The file of rule statistics, in which dfwd keeps the hits that outlive vports and reboots. */

#include "field_types.h"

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

#define RULE_HITS_FILE_FIELDS(F) \
	F(stored_hits_list, rules, VIEWER, "an entry for each rule and direction")
RECORD_DECLARE(rule_hits_file, RULE_HITS_FILE_FIELDS);

#endif
