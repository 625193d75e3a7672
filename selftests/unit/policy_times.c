// SPDX-License-Identifier: GPL-2.0
/* Rules that hold only at times, with the host's time zones. */
#include "check.h"
#include "api/model/zones.h"
#include "policy_files.h"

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
	if (!policy || !CHECK(policy_check_zones(policy, &host_zones, &errors) == 0))
		return false;
	policy_set_time(policy, &host_zones, utc(begin), utc(now));
	if (CHECK(policy_compile(policy, &vport, 1, &compiled, &errors) == 0))
		holds = compiled->rulesets[compiled->vports[0].ruleset[DFW_IN]].header.nr_rules ==
			1;
	compiled_free(compiled);
	policy_free(policy);
	return holds;
}

static bool holds(const char *clauses, const char *now)
{
	return holds_since(clauses, now, now);
}

#define BERLIN "schedule \"mon-fri 08:00-18:00 Europe/Berlin\""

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
	return check_done();
}
