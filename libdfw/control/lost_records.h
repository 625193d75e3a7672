/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOST_RECORDS_H
#define DFW_LOST_RECORDS_H

/* Tells `status` of flow records that dfwd or an exporter has lost. Each source has a file in the
 * run directory, which outlasts a restart of either. */

#include "common/encoding/record.h"

#define LOST_RECORDS_SECONDS 86400 /* for so long a loss stays a problem */

#define LOST_RECORDS_FIELDS(F)                                                                \
	F(string, source, VIEWER, "who has lost them, such as an exporter with its address")  \
	F(u64, count, VIEWER, "their number, since a day without losses; 0: it is not known") \
	F(i64, last, VIEWER, "the time of the last loss, in seconds since 1970")              \
	F(string, why, VIEWER, "its cause")
RECORD_DECLARE(lost_records, LOST_RECORDS_FIELDS);

/* Adds a loss to those of a source. A failure is logged. */
void lost_records_note(const char *instance, const char *source, uint64_t count, const char *why);
/* Returns the sources that have lost records within LOST_RECORDS_SECONDS. */
struct lost_records_list lost_records_recent(const char *instance, struct arena *arena);

#endif
