// SPDX-License-Identifier: GPL-2.0
/* Checks how the parser composes a policy of the operator's part and those of the tiers a and b. */
#include "libdfw/model/policy/bundle.h"
#include "selftests/support/check.h"
#include "policy/edit/part_text.h"
#include "policy/language/text_write.h"
#include "common/base/util.h"

#define TIERS "tier a applied-to tag a { old: allow }\ntier b applied-to tag b { }\n"

static struct arena arena;
static struct policy_draft draft;

static int compose(const char *of_operator, const char *of_a)
{
	struct policy_bundle bundle = bundle_of_text(&arena, "p", of_operator);

	*list_push(&arena, &bundle.files) = (struct bundle_file){"/secret", "group a-s { }"};
	bundle_set_part(&arena, &bundle, "a", of_a);
	bundle_set_part(&arena, &bundle, "b", "group b-g { }\ntier b { r: drop from b-g }");
	draft_free(&draft);
	return draft_open(&draft, &bundle);
}

static bool has(const char *text)
{
	return draft.policy && strstr(model_text(&arena, draft.policy), text);
}

static void test_faults(void)
{
	static const char *const faulty[] = {
		"",
		"tier a {",
		"r: allow",
		"tier b { }",
		"tier a { }; tier c { }",
		"tier a { }; default in allow",
		"tier a { }; profile p { monitor on }",
		"tier a { }; include \"/secret\"",
		"tier a { }; group b-g { }",
		"tier a { }; group g { }",
		"tier a { }; service ssh { tcp 1 }",
		"tier a { r: drop from gone }",
	};

	TEST("a part that has errors, or more than its own objects, closes only its tier")
	{
		for (size_t i = 0; i < ARRAY_SIZE(faulty); i++) {
			if (!CHECK(compose(TIERS, faulty[i]) == 0))
				continue;
			CHECK(draft.policy->tiers.items[0]->fault && !has("allow"));
			if (!CHECK(has("drop from b-g") && !has("monitor")))
				printf("# %s\n", faulty[i]);
		}
	}
	TEST("errors of the operator's part, or in a tier for all vports, are the policy's")
	{
		CHECK(compose(TIERS "tier c { r: drop from gone }", "tier a { }") == -EINVAL);
		CHECK(compose(TIERS "tier c { r: drop from b-g }", "tier a { }") == -EINVAL);
		CHECK(compose("include \"/dfw-tenant/a\"", "tier a { }") == -EINVAL);
		CHECK(compose("tier a { }", "tier a {") == -EINVAL);
	}
}

int main(void)
{
	TEST("a part replaces the rules and the groups of its tier, but not the applied-to")
	{
		CHECK(compose("group a-g { 10.0.0.1 }; group a-old { }\n" TIERS,
			      "group a-g { 10.0.0.2 }; tier a applied-to tag b { new: drop }") ==
		      0);
		CHECK(has("tier a applied-to tag a") && has("new:") && has("10.0.0.2"));
		CHECK(!has("old") && !has("10.0.0.1"));
	}
	TEST("what the operator uses stays the operator's, also through another group")
	{
		const char *site = "group a-in { 10.0.0.1 }; group a-g { a-in }\n" TIERS
				   "tier c { r: allow from a-g }";

		CHECK(compose(site, "tier a { }") == 0 && has("10.0.0.1"));
		CHECK(compose(site, "group a-in { 10.0.0.2 }; tier a { }") == 0);
		CHECK(has("10.0.0.1") && !has("10.0.0.2"));
	}
	TEST("the text with all parts in their places has the same rules")
	{
		struct policy_bundle one;

		CHECK(compose("group b-g { 10.0.0.1 }\n" TIERS,
			      "tier a delegated { n: drop } # why") == 0);
		one = draft_inline_parts(&arena, &draft);
		draft_free(&draft);
		CHECK(draft_open(&draft, &one) == 0 && strstr(one.files.items[0].text, "# why"));
		CHECK(has("tier a delegated applied-to tag a") && has("n:") && !has("10.0.0.1"));
	}
	test_faults();
	draft_free(&draft);
	arena_free(&arena);
	return check_done();
}
