// SPDX-License-Identifier: GPL-2.0
/* Parses and evaluates the time conditions of rules: `until`, `for` and `schedule`. */
#include <errno.h>
#include <limits.h>
#include <string.h>

#include "policy/language/build.h"
#include "policy/language/period.h"
#include "common/base/util.h"

#define NS_PER_SECOND 1000000000ULL
#define DAY_MINUTES   (24 * 60)
#define LONGEST_TEXT  256

/* How far the clocks of any zone are ahead of UTC, and behind it. */
constexpr int64_t MOST_AHEAD_S = 14 * 3600;
constexpr int64_t MOST_BEHIND_S = 12 * 3600;

static const struct word day_words[] = {{"sun", 0}, {"mon", 1}, {"tue", 2}, {"wed", 3},
					{"thu", 4}, {"fri", 5}, {"sat", 6}, {NULL, 0}};

/* ---- Reading --------------------------------------------------------------------------------- */

static struct rule_times *times_of(struct parser *parser, struct rule *rule)
{
	if (!rule->times)
		rule->times = arena_alloc(&parser->policy->arena, sizeof(*rule->times));
	parser->policy->timed = true;
	return rule->times;
}

bool zone_valid(const char *zone)
{
	return zone[0] && zone[0] != '/' && !strstr(zone, "..") &&
	       zone[strspn(zone, ALPHANUMERIC "_+-/")] == '\0';
}

static bool in_month(const struct tm *day)
{
	static const int lengths[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
	int year = day->tm_year + 1900;
	bool leap = year % 4 == 0 && (year % 100 || year % 400 == 0);

	if (day->tm_mon < 0 || day->tm_mon >= 12 || day->tm_mday < 1)
		return false;
	if (leap && day->tm_mon == 1)
		return day->tm_mday <= 29;
	return day->tm_mday <= lengths[day->tm_mon];
}

void build_until(struct parser *parser, const struct place *place, const char *text,
		 struct rule *rule)
{
	struct rule_times *times = times_of(parser, rule);
	struct tm at = {.tm_isdst = -1};
	int end = 0, more = 0;

	if (sscanf(text, "%4d-%2d-%2d%*1[ T]%2d:%2d%n", &at.tm_year, &at.tm_mon, &at.tm_mday,
		   &at.tm_hour, &at.tm_min, &end) == 5 &&
	    sscanf(text + end, ":%2d%n", &at.tm_sec, &more) == 1)
		end += more;
	at.tm_year -= 1900;
	at.tm_mon--;
	text += end;
	times->until_zone = arena_strdup(&parser->policy->arena,
					 *text == ' ' ? text + strspn(text, " ") : "UTC");
	times->until_text = arena_strdup(&parser->policy->arena, text - end);
	times->until = at;
	if (end && (!*text || *text == ' ') && at.tm_year >= 70 && in_month(&at) &&
	    at.tm_hour < 24 && at.tm_min < 60 && at.tm_sec < 60 && zone_valid(times->until_zone))
		return;
	parser_error(
		parser, place,
		"'%.80s' is not a time; write \"2026-12-24 18:00\" (UTC) or \"2026-12-24 18:00 "
		"Europe/Berlin\"",
		text - end);
}

void build_for(struct parser *parser, const struct place *place, const char *text,
	       struct rule *rule)
{
	struct rule_times *times = times_of(parser, rule);

	times->for_text = arena_strdup(&parser->policy->arena, text);
	if (duration_parse(text, &times->for_ns) < 0 || times->for_ns < NS_PER_SECOND)
		parser_error(parser, place,
			     "'%.80s' is not a valid rule lifetime; write for example 90s, 10m, 2h "
			     "or 3d",
			     text);
}

static bool read_minute(const char *text, int *minute, int *end)
{
	int hour, minutes;

	if (sscanf(text, "%2d:%2d%n", &hour, &minutes, end) != 2 || hour < 0 || minutes < 0 ||
	    minutes > 59)
		return false;
	*minute = hour * 60 + minutes;
	return *minute <= DAY_MINUTES;
}

/* Parses a range of hours such as "8:00-18:00". */
static bool read_hours(const char *text, struct hours *hours)
{
	int from, to, end = 0, second = 0;

	if (!read_minute(text, &from, &end) || text[end] != '-' ||
	    !read_minute(text + end + 1, &to, &second) || text[end + 1 + second] || from == to)
		return false;
	/* An end of 0 stands for "no hours given", so midnight is stored as 24:00. */
	if (to == 0)
		to = DAY_MINUTES;
	if (from == to)
		return false;
	hours->from = (uint16_t)from;
	hours->to = (uint16_t)to;
	return true;
}

/* Parses a weekday or a range of them: "mon", "mon-fri", "fri-mon". */
static bool read_days(char *text, struct hours *hours)
{
	char *dash = strchr(text, '-');
	int from, to;

	if (dash)
		*dash = '\0';
	from = word_value(day_words, text);
	to = dash ? word_value(day_words, dash + 1) : from;
	if (dash)
		*dash = '-';
	if (from < 0 || to < 0)
		return false;
	for (int day = from;; day = (day + 1) % 7) {
		hours->days |= (uint8_t)(1U << day);
		if (day == to)
			return true;
	}
}

/* Gives these hours to the preceding days that have none: "sat, sun 10:00-12:00". */
static void share_hours(struct rule_times *times, const struct hours *hours)
{
	for (size_t i = times->schedule.nr - 1; i > 0; i--) {
		struct hours *earlier = &times->schedule.items[i - 1];

		if (earlier->to)
			return;
		earlier->from = hours->from;
		earlier->to = hours->to;
	}
}

static bool read_times_part(struct parser *parser, char *part, bool last, struct rule_times *times)
{
	struct hours *hours = list_push(&parser->policy->arena, &times->schedule);
	char *rest = NULL;
	bool any = false;

	for (char *word = strtok_r(part, " ", &rest); word; word = strtok_r(NULL, " ", &rest)) {
		if (times->schedule_zone)
			return false;
		if (!hours->to && !hours->days && read_days(word, hours))
			any = true;
		else if (!hours->to && read_hours(word, hours))
			any = true;
		else if (any && last && zone_valid(word))
			times->schedule_zone = arena_strdup(&parser->policy->arena, word);
		else
			return false;
	}
	if (!hours->days)
		hours->days = 0x7f;
	if (hours->to)
		share_hours(times, hours);
	return any;
}

void build_schedule(struct parser *parser, const struct place *place, const char *text,
		    struct rule *rule)
{
	struct rule_times *times = times_of(parser, rule);
	char parts[LONGEST_TEXT], *rest = parts, *part;
	bool good = strlen(text) < sizeof(parts);

	snprintf(parts, sizeof(parts), "%s", text);
	times->schedule_text = arena_strdup(&parser->policy->arena, text);
	while (good && (part = strsep(&rest, ",")))
		good = read_times_part(parser, part, !rest, times);
	for (size_t i = 0; i < times->schedule.nr; i++)
		if (!times->schedule.items[i].to)
			times->schedule.items[i].to = DAY_MINUTES;
	if (!times->schedule_zone)
		times->schedule_zone = "UTC";
	if (!good)
		parser_error(
			parser, place,
			"'%.80s' is not a schedule; write \"mon-fri 08:00-18:00 Europe/Berlin\" "
			"or \"sat, sun\" (UTC)",
			text);
}

/* ---- Holding --------------------------------------------------------------------------------- */

static bool in_hours(const struct hours *hours, const struct tm *local)
{
	int minute = local->tm_hour * 60 + local->tm_min;
	int yesterday = (local->tm_wday + 6) % 7;

	if (hours->from < hours->to)
		return hours->days & 1U << local->tm_wday && minute >= hours->from &&
		       minute < hours->to;
	return (hours->days & 1U << local->tm_wday && minute >= hours->from) ||
	       (hours->days & 1U << yesterday && minute < hours->to);
}

bool schedule_includes(const struct rule_times *times, const struct tm *local)
{
	for (size_t i = 0; i < times->schedule.nr; i++)
		if (in_hours(&times->schedule.items[i], local))
			return true;
	return false;
}

int64_t rule_end(const struct rule *rule)
{
	if (rule->times && rule->times->end)
		return rule->times->end;
	return INT64_MAX;
}

/* Returns the minutes from `minute` of a day to the next one at which a schedule could switch. */
static int minutes_to_boundary(const struct rule_times *times, int minute)
{
	int next = DAY_MINUTES;

	list_for_each (hours, &times->schedule) {
		if (hours->from > minute)
			next = MIN(next, hours->from);
		if (hours->to > minute)
			next = MIN(next, hours->to);
	}
	return next - minute;
}

/* Returns the minutes until the schedule switches, unless the clocks shift. 0: it never does. */
static int minutes_to_switch(const struct rule_times *times, struct tm local)
{
	const bool holds = schedule_includes(times, &local);

	for (int total = 0; total <= 7 * DAY_MINUTES;) {
		const int minute = local.tm_hour * 60 + local.tm_min;
		const int step = minutes_to_boundary(times, minute);

		total += step;
		local.tm_wday = (local.tm_wday + (minute + step) / DAY_MINUTES) % 7;
		local.tm_hour = (minute + step) % DAY_MINUTES / 60;
		local.tm_min = (minute + step) % 60;
		if (schedule_includes(times, &local) != holds)
			return total;
	}
	return 0;
}

/* Returns when the schedule first switches on or off after `from`. INT64_MAX: not before the rule
 * ends. */
static int64_t next_switch(const struct policy_zones *zones, const struct rule_times *times,
			   int64_t from)
{
	int64_t at = from - from % 60;
	struct tm local;
	bool holds;

	if (!times->schedule.nr || from >= times->end)
		return INT64_MAX;
	zones->local(times->schedule_zone, at, &local);
	holds = schedule_includes(times, &local);
	while (schedule_includes(times, &local) == holds) {
		const long offset = local.tm_gmtoff;
		int64_t minutes = minutes_to_switch(times, local);

		if (!minutes)
			return INT64_MAX;
		/* Approach a shift of the clocks in shorter steps. */
		zones->local(times->schedule_zone, at + minutes * 60, &local);
		while (local.tm_gmtoff != offset && minutes > 1) {
			minutes /= 2;
			zones->local(times->schedule_zone, at + minutes * 60, &local);
		}
		at += minutes * 60;
	}
	return at < times->end ? at : INT64_MAX;
}

struct rule_period rule_next_period(const struct policy *policy, const struct rule *rule)
{
	const struct rule_times *times = rule->times;
	struct rule_period period = {};

	if (rule->off)
		period.begin = next_switch(policy->zones, times, policy->now);
	period.end = next_switch(policy->zones, times, MAX(period.begin, policy->now));
	period.next_begin = next_switch(policy->zones, times, period.end);
	period.end = MIN(period.end, rule_end(rule));
	return period;
}

const char *utc_text(int64_t time, char text[UTC_TEXT_LEN])
{
	struct tm tm = {};

	gmtime_r(&(time_t){time}, &tm);
	strftime(text, UTC_TEXT_LEN, "%F %T UTC", &tm);
	return text;
}

/* Returns a zone of the rule that the host lacks, or nullptr. */
static const char *find_lost_zone(const struct rule_times *times, const struct policy_zones *zones)
{
	if (times->schedule_zone && !zones->known(times->schedule_zone))
		return times->schedule_zone;
	if (times->until_zone && !zones->known(times->until_zone))
		return times->until_zone;
	return nullptr;
}

/* Returns when `until` ends the rule. Without its zone, a denial ends as late as it could anywhere,
 * and any other rule as early. */
static int64_t until_time(const struct policy *policy, const struct rule *rule)
{
	const struct rule_times *times = rule->times;

	if (!times->lost_zone || policy->zones->known(times->until_zone))
		return policy->zones->time(times->until_zone, &times->until);
	if (rule_denies(rule))
		return policy->zones->time("UTC", &times->until) + MOST_BEHIND_S;
	return policy->zones->time("UTC", &times->until) - MOST_AHEAD_S;
}

static bool precedes_allowance(const struct rule *rule)
{
	list_for_each (other, &rule->tier->rules)
		if ((*other)->order > rule->order && (*other)->action == DFW_ACTION_ALLOW)
			return true;
	return false;
}

/* Gives a rule whose zone is lost its safe meaning: a scheduled denial always holds, and any other
 * scheduled rule never does. A packet that should perhaps have left the tier by `pass` must not
 * meet a later allowance, so that rule then drops it. */
static void replace_by_safe_rule(const struct policy *policy, struct rule *rule)
{
	static struct hours never;
	struct rule_times *times = rule->times;
	const bool lacks_hours =
		times->schedule_zone && !policy->zones->known(times->schedule_zone);

	if (rule->action == DFW_ACTION_PASS && precedes_allowance(rule) &&
	    (lacks_hours || policy->now >= until_time(policy, rule))) {
		rule->action = DFW_ACTION_DROP;
		times->is_written_as_pass = true;
	}
	times->written_schedule = times->schedule;
	if (lacks_hours && rule_denies(rule))
		times->schedule = (struct hours_list){};
	else if (lacks_hours)
		times->schedule = (struct hours_list){LIST_ITEMS(&never, 1)};
}

/* Follows the loss or the return of a rule's zone. Returns whether the rule has changed. */
static bool follow_zones(struct policy *policy, struct rule *rule)
{
	struct rule_times *times = rule->times;
	const char *was_lost = times->lost_zone;
	const enum dfw_action previous_action = rule->action;

	if (was_lost) {
		rule->action = rule_written_action(rule);
		times->is_written_as_pass = false;
		times->schedule = times->written_schedule;
	}
	times->lost_zone = find_lost_zone(times, policy->zones);
	if (times->lost_zone) {
		replace_by_safe_rule(policy, rule);
		policy->next = sooner_of(policy->next, policy->now - policy->now % 60 + 60);
	}
	return times->lost_zone != was_lost || rule->action != previous_action;
}

static bool holds_now(struct policy *policy, const struct rule *rule)
{
	struct rule_times *times = rule->times;
	struct tm local;

	times->end = INT64_MAX;
	if (times->until_text)
		times->end = until_time(policy, rule) ?: 1;
	if (times->for_text)
		times->end = sooner_of(times->end,
				       times->start + (int64_t)(times->for_ns / NS_PER_SECOND));
	if (policy->now >= times->end)
		return false;
	policy->next = sooner_of(policy->next, times->end);
	if (!times->schedule.nr)
		return true;
	/* Clocks shift by whole minutes, so a check every minute is always right. */
	policy->next = sooner_of(policy->next, policy->now - policy->now % 60 + 60);
	policy->zones->local(times->schedule_zone, policy->now, &local);
	return schedule_includes(times, &local);
}

static void select_rule(struct rule *rule, bool off, bool dormant)
{
	rule->off = off;
	for (; rule; rule = rule->implies)
		rule->dormant = dormant;
}

bool policy_set_time(struct policy *policy, const struct policy_zones *zones, int64_t start,
		     int64_t now)
{
	bool changed = false;

	policy->zones = zones;
	policy->now = now;
	policy->next = INT64_MAX;
	for (size_t i = 0; policy->timed && i < policy->nr_rules; i++) {
		struct rule *rule = policy->rules_by_id[i];
		bool off, dormant;

		if (!rule->times)
			continue;
		if (start)
			rule->times->start = start;
		changed |= follow_zones(policy, rule);
		off = !holds_now(policy, rule);
		dormant = off && now < rule->times->end;
		changed |= off != rule->off || dormant != rule->dormant;
		select_rule(rule, off, dormant);
	}
	return changed;
}

void policy_set_start(struct policy *policy, uint32_t id, int64_t start)
{
	const struct rule *rule = policy_rule_by_id(policy, id);

	if (rule && rule->times)
		rule->times->start = start;
}

bool policy_inherit_starts(struct policy *policy, const struct policy *previous, int64_t now)
{
	for (size_t i = 0; policy->timed && i < policy->nr_rules; i++) {
		struct rule_times *times = policy->rules_by_id[i]->times;
		const struct rule *was =
			times && previous ? policy_rule_by_id(previous, policy->rules_by_id[i]->id)
					  : NULL;

		if (was && was->times && was->times->for_ns == times->for_ns)
			times->start = was->times->start;
		else if (times && now)
			times->start = now;
	}
	return policy->zones && policy_set_time(policy, policy->zones, 0, now ?: policy->now);
}

void policy_select_all(struct policy *policy)
{
	for (size_t i = 0; i < policy->nr_rules; i++)
		select_rule(policy->rules_by_id[i], false, false);
}

bool policy_selects_all(const struct policy *policy)
{
	for (size_t i = 0; policy->timed && i < policy->nr_rules; i++)
		if (policy->rules[i]->off)
			return false;
	return true;
}

int64_t policy_next_time(const struct policy *policy)
{
	if (policy->timed)
		return policy->next;
	return INT64_MAX;
}

/* Whether `accepted` has the rule too, and depends on the same zone there. */
static bool was_accepted(const struct policy *accepted, const struct rule *rule, const char *zone)
{
	const struct rule *was = accepted ? policy_rule_by_id(accepted, rule->id) : nullptr;

	return was && was->times &&
	       (streq(was->times->schedule_zone, zone) || streq(was->times->until_zone, zone));
}

static void check_zone(const struct rule *rule, const char *zone, const struct policy *accepted,
		       const struct policy_zones *zones, struct parser *parser)
{
	if (zone && !zones->known(zone) && !was_accepted(accepted, rule, zone))
		parser_error(
			parser, &rule->place,
			"rule '%s': there is no time zone '%.80s' on this host; package tzdata "
			"has them, and tzdata-legacy the old names",
			rule->name, zone);
}

int policy_check_zones(const struct policy *policy, const struct policy *accepted,
		       const struct policy_zones *zones, struct policy_errors *errors)
{
	struct parser parser = {.policy = (struct policy *)policy, .errors = errors};

	for (size_t i = 0; policy->timed && i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (!rule->times)
			continue;
		check_zone(rule, rule->times->until_zone, accepted, zones, &parser);
		check_zone(rule, rule->times->schedule_zone, accepted, zones, &parser);
	}
	if (errors->nr || errors->nr_unreported)
		return -EINVAL;
	return 0;
}
