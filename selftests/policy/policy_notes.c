// SPDX-License-Identifier: GPL-2.0
/* Tests the notes about policies that are valid but probably mistaken. */
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"

static const struct policy_tag web[] = {{"app", "web"}, {"site", "a"}};
static const struct policy_vport vports[] = {
	{.name = "web1", .tags = web, .nr_tags = 2, .here = true},
	{.name = "db1", .here = true},
};

/* True if a note contains `text`. If `text` is NULL, true if there are no notes. */
static bool notes(const char *source, const char *text)
{
	struct policy *policy = must_parse(source);
	struct policy_errors found = {};
	bool right = !text;

	if (!policy || !CHECK(policy_notes(policy, vports, 2, &found) == 0))
		return false;
	for (size_t i = 0; i < found.nr; i++)
		right = text ? right || strstr(found.list[i].text, text) : false;
	if (!right)
		policy_errors_print(&found, stdout);
	policy_errors_free(&found);
	policy_free(policy);
	return right;
}

#define DEFAULTS "default in drop\ndefault out allow\n"

static bool is_void(const char *source)
{
	struct policy *policy = must_parse(source);
	bool empty = policy && policy_is_void(policy);

	policy_free(policy);
	return empty;
}

int main(void)
{
	TEST("a sound policy has no notes")
	{
		CHECK(notes(DEFAULTS
			    "group web { tag app=web }\ngroup later { }\n"
			    "tier t { a: allow in from any to web\nb: drop in from later }",
			    NULL));
		CHECK(notes(DEFAULTS "tier t { a: drop in from 10.0.0.0/8 to vport \"db*\" }",
			    NULL));
	}
	TEST("a tag that no vport has is reported, with the one that was probably meant")
	{
		CHECK(notes(DEFAULTS "group web { tag app=wbe }",
			    "app=wbe, did you mean 'app=web'"));
		CHECK(notes(DEFAULTS "group web { tag ap }", "no vport has the tag ap"));
		CHECK(notes(DEFAULTS "tier t { a: allow in to vport web2 }", "called 'web2'"));
	}
	TEST("a drop rule that matches nothing is reported")
	{
		CHECK(notes(DEFAULTS "tier t { a: drop in from any to tag app=db }",
			    "rule 'a' drops nothing"));
	}
	TEST("a missing default is reported")
	{
		CHECK(notes("default in drop", "default out"));
		CHECK(notes("default out drop", "default in"));
	}
	TEST("a policy without rule and default is void, and one with either is not")
	{
		CHECK(is_void(""));
		CHECK(is_void("group web { tag app=web }\ntier t { }"));
		CHECK(!is_void("default in drop"));
		CHECK(!is_void("tier t { a: allow in }"));
	}
	return check_done();
}
