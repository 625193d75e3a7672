// SPDX-License-Identifier: GPL-2.0
/* Partitions the future into periods in which the same timed rules are active. A condition is a
 * schedule, an expiry time ("end"), or a property of the connection that is treated like one. A row
 * is a combination of conditions that hold together at some moment. */
#include <string.h>

#include "common/base/hash.h"
#include "common/encoding/record.h"
#include "policy/language/model.h"
#include "common/base/sorted.h"
#include "policy/analyse/timeline.h"
#include "common/base/util.h"

#define DAY  86400
#define WEEK (7 * DAY)
#define YEAR (366 * DAY)
/* The limit on evaluations of time conditions, which take about a second in all. */
#define MAX_LOOKS 100000000

struct time_zone {
	const char *name;
	long offset;	/* seconds ahead of UTC */
	int64_t until;	/* when `offset` may change and must be looked up again */
	int64_t moment; /* the time that `local` shows */
	struct tm local;
};

/* A schedule, the time before an end, or a property of the connection. */
struct time_condition {
	const struct rule_times *times; /* NULL for a property of the connection */
	/* the schedule's time zone; NULL if the condition is an expiry time */
	struct time_zone *zone;
	/* whether the condition is true at the moment being examined */
	bool holds;
	uint64_t rows[TIMELINE_MAX_WORDS];
};

/* ---- Conditions ------------------------------------------------------------------------------ */

static struct time_condition *find_condition(const struct timeline *timeline,
					     const struct rule_times *times, bool schedule)
{
	if (schedule) {
		if (!times->schedule.nr)
			return NULL;
		return hash_table_find_name(&timeline->schedules, times->schedule_text);
	}
	return hash_table_find(&timeline->ends, &times->end, sizeof(times->end));
}

static void add_condition(struct timeline *timeline, const struct rule_times *times, bool schedule)
{
	struct arena *arena = &timeline->arena;
	struct time_condition *new;
	struct time_zone *zone;

	if (schedule && !times->schedule.nr)
		return;
	if (!schedule && times->end == INT64_MAX)
		return;
	if (find_condition(timeline, times, schedule))
		return;
	new = arena_alloc(arena, sizeof(*new));
	new->times = times;
	*list_push(arena, &timeline->conditions) = new;
	if (!schedule) {
		hash_table_add(arena, &timeline->ends, &times->end, sizeof(times->end), new);
		return;
	}
	zone = arena_alloc(arena, sizeof(*zone));
	zone->name = times->schedule_zone;
	new->zone = hash_table_add_name(arena, &timeline->zones, zone->name, zone);
	hash_table_add_name(arena, &timeline->schedules, times->schedule_text, new);
}

static struct time_condition *add_property(struct timeline *timeline)
{
	struct time_condition *new = arena_alloc(&timeline->arena, sizeof(*new));

	*list_push(&timeline->arena, &timeline->conditions) = new;
	return new;
}

static void add_conditions(struct timeline *timeline, const struct policy *policy)
{
	for (size_t i = 0; policy && i < policy->nr_rules; i++) {
		if (policy->rules[i]->server_name && !timeline->named)
			timeline->named = add_property(timeline);
		if (policy->rules[i]->private_addresses && !timeline->public_address)
			timeline->public_address = add_property(timeline);
	}
	for (size_t i = 0; policy && policy->zones && i < policy->nr_rules; i++) {
		const struct rule_times *times = policy->rules_by_id[i]->times;

		if (!times)
			continue;
		add_condition(timeline, times, true);
		add_condition(timeline, times, false);
	}
}

/* ---- The walk through time ------------------------------------------------------------------- */

/* The next moments at which something may change. */
struct time_steps {
	int64_t schedule; /* a schedule's hours begin or end */
	int64_t clock;	  /* the clocks of a zone are put forward or back */
	int64_t end;
};

static long zone_offset(const struct policy_zones *zones, const char *zone, int64_t time)
{
	struct tm local;

	zones->local(zone, time, &local);
	return local.tm_gmtoff;
}

/* Sets zone->local to the local time at `moment`. Time zone lookups are slow, so the UTC offset is
 * cached until its next change. */
static void set_zone(const struct policy_zones *zones, struct time_zone *zone, int64_t moment)
{
	if (moment >= zone->until) {
		int64_t same = moment;

		zone->offset = zone_offset(zones, zone->name, moment);
		for (int64_t step = WEEK; step; step /= 2)
			while (same + step < moment + YEAR &&
			       zone_offset(zones, zone->name, same + step) == zone->offset)
				same += step;
		zone->until = same + 1;
	}
	if (zone->moment != moment)
		gmtime_r(&(time_t){moment + zone->offset}, &zone->local);
	zone->moment = moment;
}

static void look_at_condition(const struct policy_zones *zones, struct time_condition *condition,
			      int64_t moment, struct time_steps *next)
{
	const struct rule_times *times = condition->times;
	struct time_zone *zone = condition->zone;

	if (!times)
		return;
	if (!zone) {
		condition->holds = moment < times->end;
		if (condition->holds)
			next->end = sooner_of(next->end, times->end);
		return;
	}
	set_zone(zones, zone, moment);
	condition->holds = schedule_includes(times, &zone->local);
	next->clock = sooner_of(next->clock, zone->until);
	for (size_t i = 0; i < 2 * times->schedule.nr; i++) {
		const struct hours *hours = &times->schedule.items[i / 2];
		const int64_t since =
			(moment + zone->offset - 60L * (i % 2 ? hours->to : hours->from)) % DAY;

		next->schedule = sooner_of(next->schedule, moment + DAY - since);
	}
}

/* Adds the row of this moment, unless it is among `known`. */
static void visit_moment(struct timeline *timeline, const struct policy_zones *zones,
			 int64_t moment, struct hash_table *known, struct time_steps *next)
{
	uint64_t hash = 0x6466772d74696d65ULL;
	uint32_t row;

	*next = (struct time_steps){INT64_MAX, INT64_MAX, INT64_MAX};
	for (size_t i = 0; i < timeline->conditions.nr; i++) {
		look_at_condition(zones, timeline->conditions.items[i], moment, next);
		if (timeline->conditions.items[i]->holds)
			hash = hash_bytes(hash, &i, sizeof(i));
	}
	if (!hash_table_number(&timeline->arena, known, &hash, sizeof(hash), &row))
		return;
	for (size_t i = 0; i < timeline->conditions.nr; i++)
		if (timeline->conditions.items[i]->holds)
			timeline->conditions.items[i]->rows[row / 64] |= 1ULL << row % 64;
	timeline->nr_rows++;
}

/* Steps to the next combination of the connection's properties. Returns false after the last. */
static bool next_properties(struct timeline *timeline)
{
	struct time_condition *properties[] = {timeline->named, timeline->public_address};

	for (size_t i = 0; i < ARRAY_SIZE(properties); i++) {
		if (!properties[i])
			continue;
		properties[i]->holds = !properties[i]->holds;
		if (properties[i]->holds)
			return true;
	}
	return false;
}

/* Schedules repeat weekly until daylight saving time shifts the clocks, and those shifts repeat
 * yearly. So it is enough to examine a week after each shift, and a year after each rule's
 * expiry. */
void timeline_init(struct timeline *timeline, const struct policy *first,
		   const struct policy *second)
{
	const struct policy *dated = second && second->now > first->now ? second : first;
	int64_t moment = dated->now, week = moment, year = moment;
	struct hash_table known = {};
	struct time_steps next;

	*timeline = (struct timeline){.policies = {first, second}};
	add_conditions(timeline, first);
	add_conditions(timeline, second);
	for (size_t looks = 0; moment < INT64_MAX; looks += timeline->conditions.nr) {
		timeline->cut = timeline->nr_rows == TIMELINE_MAX_ROWS || looks > MAX_LOOKS;
		if (timeline->cut)
			break;
		do
			visit_moment(timeline, dated->zones, moment, &known, &next);
		while (next_properties(timeline));
		if (next.clock - year > YEAR + WEEK)
			next.clock = INT64_MAX;
		if (next.schedule - week > WEEK)
			next.schedule = INT64_MAX;
		moment = sooner_of(next.schedule, sooner_of(next.clock, next.end));
		if (moment == next.clock || moment == next.end)
			week = moment;
		if (moment == next.end)
			year = moment;
	}
}

/* ---- Sets of rows ---------------------------------------------------------------------------- */

static void fill_all_rows(const struct timeline *timeline, uint64_t *rows)
{
	memset(rows, 0xff, timeline->nr_rows / 64 * sizeof(*rows));
	rows[timeline->nr_rows / 64] = (1ULL << timeline->nr_rows % 64) - 1;
}

void timeline_rows(const struct timeline *timeline, size_t side, uint32_t rule_id,
		   bool of_connection, uint64_t *rows)
{
	const struct rule *rule = timeline->conditions.nr
					  ? policy_rule_by_id(timeline->policies[side], rule_id)
					  : NULL;

	fill_all_rows(timeline, rows);
	if (rule && rule->server_name && of_connection)
		memcpy(rows, timeline->named->rows, timeline_words(timeline) * sizeof(*rows));
	if (rule && rule->public_only && timeline->public_address && of_connection)
		for (size_t word = 0; word < timeline_words(timeline); word++)
			rows[word] &= timeline->public_address->rows[word];
	for (int schedule = 0; rule && rule->times && schedule < 2; schedule++) {
		const struct time_condition *condition =
			find_condition(timeline, rule->times, schedule);

		for (size_t word = 0; condition && word < timeline_words(timeline); word++)
			rows[word] &= condition->rows[word];
	}
}

static const char *condition_text(const struct timeline *timeline,
				  const struct time_condition *condition, bool holds,
				  struct arena *arena)
{
	const struct rule_times *times = condition->times;
	const struct policy *last = timeline->policies[1] ?: timeline->policies[0];
	char end[UTC_TEXT_LEN];

	if (condition == timeline->public_address)
		return holds ? "at a public address" : "at a private address";
	if (!times)
		return holds ? "with that server name" : "with another server name or none";
	if (condition->zone)
		return arena_printf(arena, "%s %s", holds ? "on" : "outside", times->schedule_text);
	/* A `for` that has not started yet has no fixed end, so show its duration. */
	if (times->for_text && times->end - last->now == (int64_t)(times->for_ns / 1000000000))
		return arena_printf(arena, "%s %s", holds ? "for" : "after", times->for_text);
	return arena_printf(arena, "%s %s", holds ? "until" : "after", utc_text(times->end, end));
}

/* Counts the rows of `left` that a condition, or its opposite, excludes. Returns 0 if it also
 * excludes one of `rows`. */
static size_t count_excluded(const struct time_condition *condition, bool holds,
			     const uint64_t *rows, const uint64_t *left, size_t words)
{
	size_t nr = 0;

	for (size_t word = 0; word < words; word++) {
		const uint64_t excluded = holds ? ~condition->rows[word] : condition->rows[word];

		if (excluded & rows[word])
			return 0;
		nr += (size_t)__builtin_popcountll(excluded & left[word]);
	}
	return nr;
}

/* Describes `rows` greedily: each step adds the condition that holds in all of them and excludes
 * the most other rows, until no other row is left. The conditions are then sorted, since the order
 * of the steps depends on other tenants' rules. */
const char *timeline_text(const struct timeline *timeline, const uint64_t *rows, size_t *work,
			  struct arena *arena)
{
	const size_t words = timeline_words(timeline), nr = timeline->conditions.nr;
	uint64_t left[TIMELINE_MAX_WORDS];
	struct string_list texts = {};

	fill_all_rows(timeline, left);
	while (memcmp(left, rows, words * sizeof(*rows)) != 0) {
		size_t best = 0, max = 0;

		for (size_t i = 0; i < 2 * nr && *work; i++) {
			size_t excluded = count_excluded(timeline->conditions.items[i % nr], i < nr,
							 rows, left, words);

			if (excluded > max)
				best = i;
			if (excluded > max)
				max = excluded;
			*work -= MIN(words, *work);
		}
		if (!max)
			break;
		for (size_t word = 0; word < words; word++)
			left[word] &= timeline->conditions.items[best % nr]->rows[word] ^
				      (best < nr ? 0 : ~0ULL);
		*list_push(arena, &texts) = condition_text(
			timeline, timeline->conditions.items[best % nr], best < nr, arena);
	}
	list_sort(&texts, compare_strings);
	if (memcmp(left, rows, words * sizeof(*rows)) != 0)
		*list_push(arena, &texts) = "at times";
	return strings_joined(arena, &texts, ", ");
}
