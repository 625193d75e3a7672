// SPDX-License-Identifier: GPL-2.0
/* Checks which tenant's tier the compiler closes when a vport exceeds a limit. */
#include "common/base/arena.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"
#include "common/base/util.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

static struct arena arena;

static const struct policy_tag tags[] = {{"wide", "1"}, {"narrow", "1"}};
static const struct policy_tag host_tags[] = {{"narrow", "1"}, {POLICY_HOST, "alone"}};
static const struct policy_vport vports[] = {
	{.name = "both", .tags = tags, .nr_tags = 2, .here = true},
	{.name = "other", .tags = tags, .nr_tags = 1, .here = true},
	{.name = "host", .tags = host_tags, .nr_tags = 2, .here = true},
};

/* Compiles for the first vports. Returns the names of the closed tiers, or the error. */
static const char *closed_by(const char *source, size_t nr_vports)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = must_parse(source);
	struct compiled *compiled;
	const char *names = "";

	if (!policy)
		return "a mistake in the policy";
	if (policy_compile(policy, vports, nr_vports, &compiled, &errors) < 0)
		return text("%s: %s", errors.list[0].file, errors.list[0].text);
	list_for_each (tier, &compiled->closed)
		names = text("%s[%s]", names, tier->name);
	compiled_free(compiled);
	return names;
}

/* Returns tiers with a `pass` rule. Each has this clause, which makes it a tenant's, or "". */
static const char *passing_tiers(const char *name, int nr, const char *clause)
{
	const char *all = "";

	for (int i = 1; i <= nr; i++)
		all = text("%stier %s%d %s { a: pass in service tcp 1; b: pass in }\n", all, name,
			   i, clause);
	return all;
}

#define WIDE   "applied-to tag wide"
#define NARROW "applied-to tag narrow"

static const char *site(int nr_operators, int nr_narrow, int nr_wide)
{
	return text("%s%s%s", passing_tiers("operator", nr_operators, ""),
		    passing_tiers("narrow", nr_narrow, NARROW),
		    passing_tiers("wide", nr_wide, WIDE));
}

#define TOO_MANY_TIERS "more than 16 tiers with a `pass` rule apply to this vport"

int main(void)
{
	TEST("a vport may have 16 tiers that pass, and any number of others")
	{
		CHECK_TEXT(closed_by(text("%stier last { x: drop in }", site(14, 1, 1)), 2), "");
	}
	TEST("of the tiers without which a vport fits, that with the fewest vports is closed")
	{
		CHECK_TEXT(closed_by(site(15, 1, 1), 2), "[narrow1]");
	}
	TEST("a tier is not closed if that does not help, or if it lacks the vport")
	{
		CHECK_TEXT(
			closed_by(text("%stier idle " NARROW " { x: drop in }", site(15, 0, 2)), 2),
			"[wide2]");
		CHECK_TEXT(closed_by(text("%s%s", site(14, 0, 3),
					  passing_tiers("far", 1, "applied-to tag far")),
				     2),
			   "[wide3]");
	}
	TEST("if no single tier suffices, the one with the most rules is closed first")
	{
		CHECK_TEXT(closed_by(text("tier large " WIDE
					  " { a: pass in; b: drop out; c: drop }\n%s",
					  site(15, 1, 1)),
				     2),
			   "[large][narrow1]");
	}
	TEST("a tier that applies to the host's own vport is never closed")
	{
		CHECK_TEXT(closed_by(site(15, 1, 1), 3), "[wide1]");
		CHECK_TEXT(closed_by(site(16, 1, 0), 3), "both: " TOO_MANY_TIERS);
	}
	arena_free(&arena);
	return check_done();
}
