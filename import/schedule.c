// SPDX-License-Identifier: GPL-2.0
/* Converts days and hours to a set of minutes of the week, and such a set to a schedule. */
#include "import/schedule.h"
#include "common/base/util.h"

const struct ranges *schedule_minutes(struct arena *arena, struct weekly_hours hours)
{
	struct ranges *set = arena_new(arena, struct ranges, 1);

	for (int day = 0; day < DAYS_IN_WEEK; day++) {
		const int midnight = day * MINUTES_IN_DAY;

		if (!(hours.days & 1 << day))
			continue;
		if (hours.start < hours.stop) {
			ranges_add(arena, set, midnight + hours.start, midnight + hours.stop - 1);
			continue;
		}
		if (hours.stop)
			ranges_add(arena, set, midnight, midnight + hours.stop - 1);
		ranges_add(arena, set, midnight + hours.start, midnight + MINUTES_IN_DAY - 1);
	}
	ranges_tidy(set);
	return set;
}

/* Returns the part of the set that lies in this day, in minutes since its midnight. */
static const struct ranges *minutes_of_day(struct arena *arena, const struct ranges *week, int day)
{
	const int midnight = day * MINUTES_IN_DAY;
	const struct ranges *part =
		ranges_both(arena, week, ranges_of(arena, midnight, midnight + MINUTES_IN_DAY - 1));
	struct ranges *set = arena_new(arena, struct ranges, 1);

	list_for_each (range, part)
		ranges_add(arena, set, range->low - midnight, range->high - midnight);
	return set;
}

const char *schedule_clause(struct arena *arena, const struct ranges *minutes)
{
	static const char *const names[] = {"mon", "tue", "wed", "thu", "fri", "sat", "sun"};
	const char *text = "", *comma = "";

	for (int first = 0, last; first < DAYS_IN_WEEK; first = last + 1) {
		const struct ranges *hours = minutes_of_day(arena, minutes, first);
		const char *days = names[first];

		last = first;
		while (last + 1 < DAYS_IN_WEEK &&
		       ranges_equal(hours, minutes_of_day(arena, minutes, last + 1)))
			last++;
		if (last > first)
			days = arena_printf(arena, "%s-%s", days, names[last]);
		list_for_each (range, hours) {
			const int start = (int)range->low, stop = (int)range->high + 1;

			text = arena_printf(arena, "%s%s%s %02d:%02d-%02d:%02d", text, comma, days,
					    start / 60, start % 60, stop / 60, stop % 60);
			comma = ", ";
		}
	}
	return text;
}
