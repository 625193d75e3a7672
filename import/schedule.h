/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_SCHEDULE_H
#define IMPORT_SCHEDULE_H

/* The times of an imported rule, as a set of the minutes since Monday 00:00 UTC. */

#include "common/base/ranges.h"

enum { DAYS_IN_WEEK = 7, MINUTES_IN_DAY = 24 * 60, EVERY_DAY = 0x7f };

struct weekly_hours {
	uint8_t days; /* bit 0 is Monday */
	/* Minutes since midnight; `stop` is excluded. Unless it is after `start`, each of the days
	 * has the time before `stop` and the time from `start`. */
	int start, stop;
};

/* Returns the set of these hours, in the arena. */
const struct ranges *schedule_minutes(struct arena *arena, struct weekly_hours hours);
/* Returns a set as the text of a rule's `schedule`, such as "mon-fri 08:00-18:00". */
const char *schedule_clause(struct arena *arena, const struct ranges *minutes);

#endif
