// SPDX-License-Identifier: GPL-2.0
/* Rules that hold only at times, with the host's time zones. */
#include "selftests/support/check.h"
#include "libdfw/model/policy/zones.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/lint.h"
#include "policy/language/period.h"
#include "selftests/support/policy_files.h"
#include "common/base/util.h"

/* Seconds since 1970, of UTC. */
static int64_t utc(const char *text)
{
	struct tm tm = {};

	strptime(text, "%Y-%m-%d %H:%M", &tm);
	return timegm(&tm);
}

/* Whether a rule with these clauses is compiled at that time, when it was applied at `begin`. */
static bool holds_since(const char *clauses, const char *begin, const char *now)
{
	static const struct policy_vport vport = {.name = "web1", .here = true};
	char source[256];
	struct policy_errors errors = {};
	struct compiled *compiled = NULL;
	struct policy *policy;
	bool holds = false;

	snprintf(source, sizeof(source), "tier t { a: allow in %s }", clauses);
	policy = must_parse(source);
	if (!policy || !CHECK(policy_check_zones(policy, NULL, &host_zones, &errors) == 0))
		return false;
	policy_set_time(policy, &host_zones, utc(begin), utc(now));
	if (CHECK(policy_compile(policy, &vport, 1, &compiled, &errors) == 0)) {
		const struct compiled_ruleset *in =
			&compiled->rulesets[compiled->vports[0].ruleset[DFW_IN]];

		holds = in->header.nr_rules == 1 && !in->rules[0].dormant;
	}
	compiled_free(compiled);
	policy_free(policy);
	return holds;
}

static bool holds(const char *clauses, const char *now)
{
	return holds_since(clauses, now, now);
}

/* ---- Diff and lint --------------------------------------------------------------------------- */

#define FRIDAY "2026-12-25 12:00"

static const struct policy_vport one_vport = {.name = "web1", .here = true};

struct analysed {
	struct policy *policy;
	struct compiled *compiled;
};

static void analysed_free(struct analysed *analysed)
{
	compiled_free(analysed->compiled);
	policy_free(analysed->policy);
}

static struct analysed analysed_on_friday(const char *text)
{
	struct analysed analysed = {.policy = must_parse(text)};
	struct policy_errors errors = {};

	policy_set_time(analysed.policy, &host_zones, utc(FRIDAY), utc(FRIDAY));
	policy_select_all(analysed.policy);
	CHECK(policy_compile(analysed.policy, &one_vport, 1, &analysed.compiled, &errors) == 0);
	return analysed;
}

/* Returns the times of the changes, each followed by ';', and "cut" if there are more. */
static const char *diff_times(const char *before, const char *after)
{
	_cleanup_(analysed_free) struct analysed a = analysed_on_friday(before),
						 b = analysed_on_friday(after);
	static char text[1024];
	FILE *out = fmemopen(text, sizeof(text), "w");
	struct policy_diff *diff = NULL;

	text[0] = '\0';
	CHECK(policy_diff(a.compiled, b.compiled, &one_vport, &diff) == 0);
	for (size_t i = 0; i < diff->changes.nr; i++)
		fprintf(out, "%s;", diff->changes.items[i]->when);
	fputs(diff->cut ? "cut" : "", out);
	fclose(out);
	policy_diff_free(diff);
	return text;
}

/* Returns "KIND NAME;" for each finding, and "unsure" if some rule was not judged. */
static const char *lint_kinds(const char *source)
{
	_cleanup_(analysed_free) struct analysed a = analysed_on_friday(source);
	static char text[1024];
	FILE *out = fmemopen(text, sizeof(text), "w");
	struct policy_lint *lint = NULL;

	text[0] = '\0';
	CHECK(policy_lint(a.policy, a.compiled, &one_vport, 1, NULL, 0, &lint) == 0);
	for (size_t i = 0; i < lint->findings.nr; i++)
		fprintf(out, "%s %s;", lint_kind_names[lint->findings.items[i].kind],
			strchr(lint->findings.items[i].name, '/') + 1);
	fputs(lint->nr_unsure ? "unsure" : "", out);
	fclose(out);
	policy_lint_free(lint);
	return text;
}

#define SSH(name, action, times) name ": " action " in service ssh " times "\n"
#define ON(hours)		 "schedule \"" hours "\""
#define NONE			 "default in drop\n"

/* Returns `nr` rules with a minute and a port each, and with `ends` also a week in which each
 * ends. */
static char *many_schedules(int nr, bool ends)
{
	static const char *const days[] = {"sun", "mon", "tue", "wed", "thu", "fri", "sat"};
	char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);

	for (int i = 0; i < nr; i++) {
		fprintf(out, "r%d: allow in service tcp %d schedule \"%s %d:%02d-24:00\"", i,
			1000 + i, days[i % 7], i / 7 / 60, i / 7 % 60);
		fprintf(out, ends ? " for %dd\n" : "\n", 7 + 7 * i);
	}
	fclose(out);
	return text;
}

/* Finds the first minute from `at` on in which the rule is (not) `off`, by trying each. */
static int64_t first_minute(struct policy *policy, int64_t at, bool off)
{
	for (int minute = 0; at != INT64_MAX && minute < 15 * 24 * 60; minute++, at += 60) {
		policy_set_time(policy, &host_zones, 0, at);
		if (policy->rules[0]->off == off)
			return at;
	}
	return INT64_MAX;
}

static void test_periods(void)
{
	static const char *const clauses[] = {
		ON("sun 02:15-02:45 Europe/Berlin"),
		ON("sat 22:00-06:00, sun 12:00-13:00 Europe/Berlin"),
		ON("1:30-2:30 Europe/Berlin") " until \"2026-10-25 01:10\"",
		ON("mon-fri"),
	};
	static const char *const times[] = {"2026-03-28 23:00", "2026-10-24 23:45"};

	TEST("a rule's next period is what trying each minute finds, also when clocks shift")
	{
		for (size_t i = 0; i < ARRAY_SIZE(clauses) * ARRAY_SIZE(times); i++) {
			const int64_t now = utc(times[i % ARRAY_SIZE(times)]);
			struct rule_period period;
			struct policy *policy;
			char source[256];

			snprintf(source, sizeof(source), "a: allow in %s",
				 clauses[i / ARRAY_SIZE(times)]);
			policy = must_parse(source);
			policy_set_time(policy, &host_zones, 1, now + 20);
			period = rule_next_period(policy, policy->rules[0]);
			CHECK_EQ(MAX(period.begin, now), first_minute(policy, now, false));
			CHECK_EQ(period.end, first_minute(policy, MAX(period.begin, now), true));
			CHECK_EQ(period.next_begin, first_minute(policy, period.end, false));
			policy_free(policy);
		}
	}
}

static void test_all_hours(void)
{
	TEST("a diff tells the hours at which packets get another verdict")
	{
		CHECK_TEXT(diff_times(NONE, SSH("a", "allow", ON("sat 02:00-04:00"))),
			   "on sat 02:00-04:00;");
		CHECK_TEXT(diff_times(SSH("a", "allow", ""), SSH("a", "allow", ON("fri"))),
			   "outside fri;");
		CHECK_TEXT(diff_times(SSH("a", "allow", ON("sat 2:00-4:00")),
				      SSH("a", "allow", ON("sat 2:00-4:01"))),
			   "on sat 2:00-4:01, outside sat 2:00-4:00;");
		CHECK_TEXT(diff_times(SSH("a", "allow", ON("sat, sun")),
				      SSH("a", "allow", ON("sat")) SSH("b", "allow", ON("sun"))),
			   "");
	}
	TEST("and the time before or after an end")
	{
		CHECK_TEXT(diff_times(NONE, SSH("a", "allow", "for 2h")), "for 2h;");
		CHECK_TEXT(diff_times(SSH("a", "allow", "until \"2099-07-01 12:00 Europe/Berlin\""),
				      SSH("a", "allow", "")),
			   "after 2099-07-01 10:00:00 UTC;");
		CHECK_TEXT(diff_times(NONE, SSH("a", "allow", "until \"2026-01-01 00:00\"")), "");
		CHECK_TEXT(diff_times(NONE, SSH("a", "allow", "for 2h " ON("sat"))), "");
	}
	TEST("two zones may differ only in summer, or for a few weeks")
	{
		CHECK_TEXT(diff_times(SSH("a", "allow", ON("8:00-9:00 Europe/London")),
				      SSH("a", "allow", ON("9:00-10:00 Europe/Berlin"))),
			   "");
		CHECK(strstr(diff_times(SSH("a", "allow", ON("8:00-9:00")),
					SSH("a", "allow", ON("8:00-9:00 Europe/London"))),
			     "on 8:00-9:00 Europe/London"));
		CHECK(strstr(diff_times(SSH("a", "allow", ON("14:00-15:00 Europe/Berlin")),
					SSH("a", "allow", ON("8:00-9:00 America/New_York"))),
			     "New_York"));
	}
	TEST("lint judges a rule by all its times")
	{
		CHECK_TEXT(lint_kinds(SSH("a", "allow", ON("sat 02:00-04:00"))), "");
		CHECK_TEXT(lint_kinds(SSH("a", "drop", ON("fri")) SSH("b", "allow", "")), "");
		CHECK_TEXT(lint_kinds(SSH("a", "drop", "for 1h") SSH("b", "allow", "")), "");
		CHECK_TEXT(
			lint_kinds(SSH("a", "allow", ON("mon-sat")) SSH("b", "allow", ON("tue"))),
			"shadowed b;");
		CHECK_TEXT(lint_kinds(SSH("a", "allow", ON("sat")) SSH("b", "allow", "")),
			   "redundant a;");
		CHECK_TEXT(lint_kinds(SSH("a", "allow", "until \"2026-01-01 00:00\"")), "never a;");
	}
	TEST("hundreds of schedules are judged exactly; with too many times, the answer says so")
	{
		_cleanup_free_ char *many = many_schedules(300, false), *more = NULL;
		_cleanup_free_ char *too_many = many_schedules(150, true);

		CHECK(asprintf(&more, "%s" SSH("a", "allow", ON("sat 02:00-04:00")), many) > 0);
		CHECK_TEXT(diff_times(many, more), "on sat 02:00-04:00;");
		CHECK_TEXT(lint_kinds(more), "");
		CHECK_TEXT(diff_times(too_many, too_many), "cut");
	}
}

#define BERLIN "schedule \"mon-fri 08:00-18:00 Europe/Berlin\""

/* ---- Lost zones ------------------------------------------------------------------------------ */

static bool knows_only_utc(const char *zone)
{
	return streq(zone, "UTC");
}

/* Whether a packet that all rules match passes at that time. */
static bool lets_pass(struct policy *policy, const struct policy_zones *zones, int64_t now)
{
	const struct tier *left = NULL;

	policy_set_time(policy, zones, 0, now);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule->off || rule->tier == left)
			continue;
		if (rule->action != DFW_ACTION_PASS)
			return rule->action == DFW_ACTION_ALLOW;
		left = rule->tier;
	}
	return false;
}

static struct policy *random_timed_policy(void)
{
	static const char *const actions[] = {"allow", "drop", "pass"};
	static const char *const times[] = {
		"",
		"schedule \"fri 08:00-18:00 America/New_York\"",
		"schedule \"10:00-20:00\" until \"2026-12-25 12:00 Pacific/Kiritimati\"",
		"until \"2026-12-25 12:00 Etc/GMT+12\"",
	};
	_cleanup_arena_ struct arena arena = {};
	const char *text = "";

	for (int tier = 0; tier < 2; tier++) {
		text = arena_printf(&arena, "%stier t%d {\n", text, tier);
		for (int i = 0; i < 3; i++) {
			const char *action = actions[random() % ARRAY_SIZE(actions)];

			text = arena_printf(&arena, "%sr%d: %s in %s\n", text, i, action,
					    times[random() % ARRAY_SIZE(times)]);
		}
		text = arena_printf(&arena, "%s}\n", text);
	}
	return must_parse(arena_printf(&arena, "%stier last { all: allow in }", text));
}

static void test_lost_zones(void)
{
	struct policy_zones lost = host_zones;

	lost.known = knows_only_utc;
	TEST("without its zones a policy passes no more, keeps its text, and recovers (seed 1)")
	{
		size_t nr_passed = 0;

		srandom(1);
		for (int round = 0; round < 200; round++) {
			struct policy *policy = random_timed_policy();
			_cleanup_free_ char *before = NULL, *after = NULL;

			CHECK(policy_to_text(policy, &before) == 0);
			for (int hour = -30; hour <= 30; hour += 5) {
				const int64_t now = utc(FRIDAY) + hour * 3600;
				const bool passes = lets_pass(policy, &host_zones, now);
				const bool passes_in_doubt = lets_pass(policy, &lost, now);

				CHECK(passes || !passes_in_doubt);
				CHECK(lets_pass(policy, &host_zones, now) == passes);
				if (passes_in_doubt)
					nr_passed++;
			}
			policy_set_time(policy, &lost, 0, utc(FRIDAY));
			CHECK(policy_to_text(policy, &after) == 0 && streq(before, after));
			policy_free(policy);
		}
		CHECK(nr_passed > 500);
	}
	TEST("a folder of zones is no zone")
	{
		CHECK(host_zones.known("Europe/Berlin") && !host_zones.known("Europe"));
	}
}

int main(void)
{
	TEST("until: a time of UTC, or of a zone, in summer and in winter")
	{
		CHECK(holds("until \"2026-12-24 18:00\"", "2026-12-24 17:59"));
		CHECK(!holds("until \"2026-12-24 18:00\"", "2026-12-24 18:00"));
		CHECK(holds("until \"2026-12-24 18:00 Europe/Berlin\"", "2026-12-24 16:59"));
		CHECK(!holds("until \"2026-12-24 18:00 Europe/Berlin\"", "2026-12-24 17:00"));
		CHECK(holds("until \"2026-07-24T18:00:00 Europe/Berlin\"", "2026-07-24 15:59"));
		CHECK(!holds("until \"2026-07-24T18:00:00 Europe/Berlin\"", "2026-07-24 16:00"));
	}
	TEST("for: since the policy was applied")
	{
		CHECK(holds_since("for 2h", "2026-07-24 10:00", "2026-07-24 11:59"));
		CHECK(!holds_since("for 2h", "2026-07-24 10:00", "2026-07-24 12:00"));
	}
	TEST("a schedule follows the clocks of its zone when they are put forward and back")
	{
		/* Friday and Monday around 2026-03-29, when 02:00 became 03:00. */
		CHECK(!holds(BERLIN, "2026-03-27 06:59") && holds(BERLIN, "2026-03-27 07:00"));
		CHECK(!holds(BERLIN, "2026-03-30 05:59") && holds(BERLIN, "2026-03-30 06:00"));
		CHECK(holds(BERLIN, "2026-03-30 15:59") && !holds(BERLIN, "2026-03-30 16:00"));
		/* The skipped hour never matches. The repeated hour matches twice. */
		CHECK(!holds("schedule \"sun 02:00-03:00 Europe/Berlin\"", "2026-03-29 01:00"));
		CHECK(holds("schedule \"sun 02:00-03:00 Europe/Berlin\"", "2026-10-25 00:30") &&
		      holds("schedule \"sun 02:00-03:00 Europe/Berlin\"", "2026-10-25 01:30"));
		CHECK(!holds(BERLIN, "2026-03-28 10:00"));
	}
	TEST("over midnight, over the end of the week, and days that share their hours")
	{
		CHECK(holds("schedule \"sat 22:00-06:00\"", "2026-12-27 05:59"));
		CHECK(!holds("schedule \"sat 22:00-06:00\"", "2026-12-26 05:59"));
		CHECK(holds("schedule \"fri-mon\"", "2026-12-27 12:00"));
		CHECK(!holds("schedule \"fri-mon\"", "2026-12-29 12:00"));
		CHECK(!holds("schedule \"sat, sun 10:00-12:00\"", "2026-12-26 09:00") &&
		      holds("schedule \"sat, sun 10:00-12:00\"", "2026-12-26 10:00"));
	}
	TEST("hours that end at 00:00 are shared like any others, and take no later ones")
	{
		CHECK(!holds(ON("sat, sun 22:00-00:00"), "2026-12-26 09:00"));
		CHECK(holds(ON("sat, sun 22:00-00:00"), "2026-12-26 23:59"));
		CHECK(!holds(ON("sat 22:00-00:00, sun 08:00-10:00"), "2026-12-26 09:00"));
		CHECK(holds(ON("sat 22:00-00:00, sun 08:00-10:00"), "2026-12-26 22:00"));
	}
	TEST("when to look again: at an end, or at the next minute; never without times")
	{
		struct policy *policy =
			must_parse("tier t { a: allow in until \"2026-12-24 18:00\" }");

		policy_set_time(policy, &host_zones, 1, utc("2026-12-24 17:00"));
		CHECK(policy_next_time(policy) == utc("2026-12-24 18:00"));
		CHECK(policy_set_time(policy, &host_zones, 0, utc("2026-12-24 18:00")) &&
		      policy_next_time(policy) == INT64_MAX);
		policy_free(policy);
		policy = must_parse("tier t { a: allow in }");
		CHECK(!policy_set_time(policy, &host_zones, 1, 5) &&
		      policy_next_time(policy) == INT64_MAX);
		policy_free(policy);
	}
	TEST("the words of the clauses are still names of groups")
	{
		struct policy *policy =
			must_parse("group comment { 10.0.0.1 }\ngroup for { comment }\n"
				   "tier t { a: allow in from comment, for to until comment "
				   "\"until\" for 2h }\n"
				   "group until { vport x }");
		char *text = NULL;

		CHECK(policy && policy_to_text(policy, &text) == 0 &&
		      strstr(text, "allow in from comment, for to until for 2h comment \"until\""));
		free(text);
		policy_free(policy);
	}
	test_periods();
	test_lost_zones();
	test_all_hours();
	return check_done();
}
