// SPDX-License-Identifier: GPL-2.0
/* The parser of operators' tags, and the look-alikes of the tags that a policy tests. */
#include "libdfw/model/vports/tag_syntax.h"
#include "common/base/log.h"
#include "libdfw/model/policy/tag_spellings.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"

static struct arena arena;

/* Returns the tag as it would be stored, or the reason for its refusal. */
static const char *parsed(const char *text)
{
	struct string_entry tag;
	const int r = tag_parse_text(&arena, text, &tag);

	if (r < 0)
		return arena_strdup(&arena, failure_text(r));
	return arena_printf(&arena, "%s=%s", tag.key, tag.value);
}

static bool is_refused(const char *text, const char *reason)
{
	return begins_with(parsed(text), "tag \"") && strstr(parsed(text), reason);
}

static void test_syntax(void)
{
	TEST("blanks are trimmed, also those that cannot be seen")
	{
		CHECK_TEXT(parsed(" env=prod "), "env=prod");
		CHECK_TEXT(parsed("env= prod"), "env=prod");
		CHECK_TEXT(parsed("\ufeffenv=prod\u00a0\u200b"), "env=prod");
		CHECK_TEXT(parsed("env=dmz; prod ;;dmz;"), "env=dmz;prod");
	}
	TEST("ordinary values stay as they are")
	{
		static const char *const tags[] = {
			"env=Prod",	 "owner=Doe, John", "ticket=#4711",
			"place=rack #3", "colour=#ff0000",  "key=YWJj==",
			"empty=",	 "Cost center=a b", "url=https://example.org/a#b",
		};

		for (size_t i = 0; i < ARRAY_SIZE(tags); i++)
			CHECK_TEXT(parsed(tags[i]), tags[i]);
	}
	TEST("what is probably a slip is refused, with the cause")
	{
		CHECK(is_refused("env = prod", "without blanks"));
		CHECK(is_refused("a=1;b=2", "more than one tag"));
		CHECK(is_refused("a=1, b=2", "more than one tag"));
		CHECK(is_refused("a=1 b=2", "more than one tag"));
		CHECK(is_refused("env==prod", "one '='"));
		CHECK(is_refused("env=#N/A", "spreadsheet"));
		CHECK(is_refused("env=dmz;#NV", "spreadsheet"));
		CHECK(is_refused("env=#BEZUG!", "spreadsheet"));
		CHECK(is_refused("env=Err:502", "spreadsheet"));
		CHECK(is_refused("env=prod # since May", "comment"));
		CHECK(is_refused("env=\"prod\"", "quotes"));
		CHECK(is_refused("-env=x", "does not begin"));
		CHECK(is_refused("=x", "no key"));
		CHECK(is_refused("env", "KEY=VALUE"));
		CHECK(is_refused("env=pr\nod", "control character"));
		CHECK(is_refused("env=pr\xf6", "UTF-8"));
	}
}

static void test_look_alikes(const struct tag_spellings *spellings)
{
	TEST("another case, a blank or a comma makes a look-alike")
	{
		CHECK_TEXT(tag_look_alike(spellings, "env", "Prod"), "env=prod");
		CHECK_TEXT(tag_look_alike(spellings, "Env", "prod"), "env");
		CHECK_TEXT(tag_look_alike(spellings, "env", "prod "), "env=prod");
		CHECK_TEXT(tag_look_alike(spellings, "env", "dmz;PROD"), "env=prod");
		CHECK_TEXT(tag_look_alike(spellings, "env", "dmz, prod"), "env=prod");
		CHECK_TEXT(tag_look_alike(spellings, "role", "DB1"), "role=db*");
		CHECK_TEXT(tag_look_alike(spellings, "App", "shop"), "app");
	}
	TEST("a spelling that the policy tests, or does not know, is none")
	{
		CHECK(!tag_look_alike(spellings, "env", "prod"));
		CHECK(!tag_look_alike(spellings, "env", "Staging"));
		CHECK(!tag_look_alike(spellings, "env", "test"));
		CHECK(!tag_look_alike(spellings, "env", "Test"));
		CHECK(!tag_look_alike(spellings, "role", "db1"));
		CHECK(!tag_look_alike(spellings, "zone", "PCI"));
		CHECK(!tag_look_alike(spellings, "Owner", "x"));
	}
}

int main(void)
{
	struct policy *policy =
		must_parse("group a { tag env=prod, tag env=test or env=Test }\n"
			   "r: drop from tag role=db* to tag zone=pci nocase same app\n");
	const struct tag_spellings spellings = tag_spellings_of(&arena, policy);

	log_set_level(LOG_CRIT);
	test_syntax();
	test_look_alikes(&spellings);
	policy_free(policy);
	arena_free(&arena);
	return check_done();
}
