// SPDX-License-Identifier: GPL-2.0
/* Checks the three-way merge of policies, by written cases, and by random edits against a twin that
 * merges arrays. The first argument is a seed. */
#include "libdfw/model/policy/bundle.h"
#include "policy/edit/merge.h"
#include "selftests/support/check.h"
#include "selftests/support/classifier/random.h"
#include "common/base/util.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

static struct arena arena;

static struct merged_part merge_texts(const char *base, const char *ours, const char *theirs,
				      bool only_denials)
{
	const struct policy_bundle bundles[] = {bundle_of_text(&arena, "p", base),
						bundle_of_text(&arena, "p", ours),
						bundle_of_text(&arena, "/etc/q", theirs)};
	const struct merge_sides sides = {&bundles[0], &bundles[1], &bundles[2], only_denials};

	return merge_part(&arena, &sides, OPERATOR_PART);
}

static const char *main_text(const struct merged_part *merged)
{
	return merged->bundle.files.items[0].text;
}

static bool parses(const struct policy_bundle *bundle)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = nullptr;

	return bundle_parse(bundle, &policy, &errors) == 0;
}

/* ---- Written cases --------------------------------------------------------------------------- */

struct merge_case {
	const char *name;
	const char *base, *ours, *theirs, *merged;
	const char *collision; /* the first one */
	bool only_denials;
};

#define WEB "w: allow in service tcp 80"
#define SSH "s: drop in service ssh"
#define BAD "b: drop from bad\n"

static const struct merge_case cases[] = {
	{.name = "rules that each side has appended both hold, the denial first",
	 "tier t {\n}\n",
	 "tier t {\n\t" WEB "\n}\n",
	 "tier t {\n\t" SSH " # why\n}\n",
	 "tier t {\n\t" SSH " # why\n\t" WEB "\n}\n"},
	{.name = "so they do on one line",
	 "tier t { }",
	 "tier t { " SSH " }",
	 "tier t { " WEB " }",
	 "tier t { " SSH "\n " WEB " }"},
	{.name = "equal generated names are no collision",
	 "",
	 "rule-7: allow in\n",
	 "rule-7: drop out\n",
	 "rule-7-2: drop out\nrule-7: allow in\n"},
	{.name = "an edit of a rule keeps the other side's comment",
	 WEB "\n",
	 "# web\n" WEB "\n",
	 WEB ", 443\n",
	 "# web\n" WEB ", 443\n"},
	{.name = "a rule of several lines is one statement",
	 "a: allow in\n  from 10.0.0.1\n" WEB "\n",
	 "a: allow in\n  from 10.0.0.2\n" WEB "\n",
	 "a: allow in\n  from 10.0.0.1\n  log\n",
	 "a: allow in\n  from 10.0.0.2\n",
	 "a:"},
	{.name = "a deleted allowance is not revived by its edit",
	 WEB "\n",
	 WEB ", 22\n",
	 "",
	 "",
	 "w:"},
	{.name = "nor is one without a name",
	 "allow in service tcp 80\n",
	 "",
	 "allow in service tcp 80, 22\n",
	 "",
	 "allow in service tcp 80"},
	{.name = "an edited denial outlasts its deletion",
	 SSH "\n",
	 "",
	 SSH ", tcp 23\n",
	 SSH ", tcp 23\n",
	 "s:"},
	{.name = "a denial beats an allowance of its name",
	 WEB "\n",
	 WEB ", 81\n",
	 "w: reject in\n",
	 "w: reject in\n",
	 "w:"},
	{.name = "and a disabled denial",
	 SSH "\n",
	 SSH " disabled\n",
	 SSH " log\n",
	 SSH " log\n",
	 "s:"},
	{.name = "two denials of one name both stay",
	 SSH "\n",
	 SSH ", tcp 23\n",
	 SSH ", tcp 24\n",
	 SSH ", tcp 23\ns-2: drop in service ssh, tcp 24\n",
	 "s:"},
	{.name = "a default that drops wins",
	 "default in allow log\n",
	 "default in allow\n",
	 "default in drop\n",
	 "default in drop\n",
	 "default in"},
	{.name = "the members of a group are statements",
	 "group g { 10.0.0.1, ::1, ::2 }\n",
	 "group g { ::1, ::2, fe80::3 }\n",
	 "group g { 10.0.0.1, ::2, tag a or b }\n",
	 "group g { ::2, fe80::3, tag a or b }\n"},
	{.name = "a denied service gets the ports of both",
	 "service x { tcp 1 }\ndrop service x\n",
	 "service x { tcp 1, 2 }\ndrop service x\n",
	 "service x { tcp 1, 3 }\ndrop service x\n",
	 "service x { tcp 1, 2, tcp 1, 3 }\ndrop service x\n",
	 "service x/tcp 1"},
	{.name = "an allowed one does not",
	 "service x { tcp 1 }\nallow service x\n",
	 "service x { tcp 1, 2 }\nallow service x\n",
	 "service x { tcp 1, 3 }\nallow service x\n",
	 "service x { tcp 1, 2 }\nallow service x\n",
	 "service x/tcp 1"},
	{.name = "the settings of a profile are statements",
	 "profile p { max-flows 9; resync 1s }\n",
	 "profile p { max-flows 8; resync 1s }\n",
	 "profile p { max-flows 9; resync 2s }\n",
	 "profile p { max-flows 8; resync 2s }\n"},
	{.name = "a new denial keeps the groups that the other side has deleted",
	 "group one { ::1 }\ngroup bad { one }\n",
	 "",
	 "group one { ::1 }\ngroup bad { one }\n" BAD,
	 "group one { ::1 }\ngroup bad { one }\n" BAD,
	 "group one"},
	{.name = "of a deleted tier only the new denials stay",
	 "tier t {\nold: drop\n}\n",
	 "",
	 "tier t {\nold: drop\n" WEB "\n" SSH "\n}\n",
	 "tier t {\n" SSH "\n}\n",
	 "tier t"},
	{.name = "a move holds beside an edit",
	 WEB "\n" SSH "\n",
	 WEB ", 81\n" SSH "\n",
	 SSH "\n" WEB "\n",
	 SSH "\n" WEB ", 81\n"},
	{.name = "but not beside a new denial",
	 "a: allow\n" WEB "\n",
	 "a: allow\n" SSH "\n" WEB "\n",
	 WEB "\na: allow\n",
	 "a: allow\n" SSH "\n" WEB "\n",
	 "file "},
	{.name = "as a last resort, only what denies more is taken",
	 "old: allow\n" SSH "\n",
	 "old: allow\n" SSH "\n",
	 "group bad { ::1 }\ngroup good { ::2 }\n" BAD WEB "\n",
	 "group bad { ::1 }\n" BAD SSH "\n",
	 "group bad",
	 .only_denials = true},
};

static void test_cases(void)
{
	for (const struct merge_case *one = cases; one < cases + ARRAY_SIZE(cases); one++) {
		TEST(one->name)
		{
			const struct merged_part merged =
				merge_texts(one->base, one->ours, one->theirs, one->only_denials);

			CHECK_TEXT(main_text(&merged), one->merged);
			CHECK_TEXT(merged.collisions.nr ? merged.collisions.items[0] : "",
				   string_or(one->collision, ""));
			CHECK(parses(&merged.bundle));
		}
	}
}

static struct policy_bundle with_include(const char *folder, const char *name, const char *included)
{
	struct policy_bundle bundle =
		bundle_of_text(&arena, text("%smain", folder), text("include \"%s\"\n", name));

	*list_push(&arena, &bundle.files) =
		(struct bundle_file){text("%s%s", folder, name), included};
	return bundle;
}

static void check_files(struct policy_bundle ours, struct policy_bundle theirs, size_t nr_files,
			const char *last_text, bool collides)
{
	const struct policy_bundle base = with_include("", "a", "tier t {\n}\n");
	const struct merged_part merged = merge_part(
		&arena, &(struct merge_sides){&base, &ours, &theirs, false}, OPERATOR_PART);

	CHECK(parses(&merged.bundle) && merged.bundle.files.nr == nr_files);
	CHECK_TEXT(merged.bundle.files.items[merged.bundle.files.nr - 1].text, last_text);
	CHECK_EQ(merged.collisions.nr > 0, collides);
}

static void test_files(void)
{
	const char *denies = "tier t {\n" SSH "\n}\n", *allows = "tier t {\n" WEB "\n}\n";
	const char *both = "tier t {\n" SSH "\n" WEB "\n}\n";

	TEST("an included file is merged, from whichever folder it was applied")
	{
		check_files(with_include("/x/", "a", allows), with_include("y/", "a", denies), 2,
			    both, false);
	}
	TEST("so is one that either side has renamed")
	{
		check_files(with_include("", "b", allows), with_include("", "a", denies), 2, both,
			    false);
		check_files(with_include("/x/", "a", allows), with_include("", "b", denies), 2,
			    both, false);
	}
	TEST("a new denial outlasts the deletion of its file")
	{
		check_files(bundle_of_text(&arena, "main", ""), with_include("", "a", denies), 1,
			    denies, true);
		check_files(with_include("", "a", denies), bundle_of_text(&arena, "main", ""), 2,
			    denies, true);
	}
}

/* ---- Random edits ---------------------------------------------------------------------------- */

constexpr size_t NR_RULES = 8;

/* Rule N has the name rN and a port, which is 0 if it is absent. It drops if that is odd. */
struct ports {
	unsigned int of[NR_RULES];
};

static const char *rule_text(const char *name, unsigned int port)
{
	return text("%s: %s in", name, port % 2 ? "drop" : "allow");
}

static const char *draw_text(const struct ports *ports)
{
	static const char *const gaps[] = {" ", "\t", "\n\t\t\t", " # }; \"\r\n\t\t\t"};
	static const char *const ends[] = {"\n", " # {\n", "\r\n\n# x: drop\n", ";\n\t", " ;;\n"};
	const char *policy = "tier t {\n";

	for (size_t i = 0; i < NR_RULES; i++)
		if (ports->of[i])
			policy = text("%s%s%sservice tcp %u comment \"};#\\\"\"%s", policy,
				      rule_text(text("r%zu", i), ports->of[i]),
				      gaps[below(ARRAY_SIZE(gaps))], ports->of[i],
				      ends[below(ARRAY_SIZE(ends))]);
	return text("%s}%s", policy, one_in(2) ? "\n" : " # end");
}

static struct ports draw_edits(struct ports ports, unsigned int nr)
{
	while (nr--)
		ports.of[below(NR_RULES)] = one_in(3) ? 0 : 1 + below(4);
	return ports;
}

static bool has_rule(const char *policy, const char *name, unsigned int port)
{
	const char *rule = strstr(policy, text("%s: ", name));

	if (!rule || !port)
		return !rule && !port;
	return begins_with(rule, rule_text(name, port)) &&
	       atoi(strstr(rule, "tcp ") + strlen("tcp ")) == (int)port;
}

/* Returns whether the sides collide in this rule. */
static bool check_rule(const char *merged, size_t n, unsigned int base, unsigned int ours,
		       unsigned int theirs)
{
	const bool collides = ours != base && theirs != base && ours != theirs;
	unsigned int wanted = ours == base ? theirs : ours, renamed = 0;

	if (collides && ours % 2 && theirs % 2)
		renamed = theirs;
	else if (collides && ours % 2 == 0 && (theirs % 2 || !theirs))
		wanted = theirs;
	CHECK(has_rule(merged, text("r%zu", n), wanted));
	CHECK(has_rule(merged, text("r%zu-2", n), renamed));
	return collides;
}

static void check_random_merge(void)
{
	const struct ports base = draw_edits((struct ports){}, 10);
	const struct ports ours = draw_edits(base, below(4)), theirs = draw_edits(base, below(4));
	const char *texts[] = {draw_text(&base), draw_text(&ours), draw_text(&theirs)};
	struct merged_part merged = merge_texts(texts[0], texts[1], texts[0], false);
	bool collides = false;

	CHECK_TEXT(main_text(&merged), texts[1]);
	merged = merge_texts(texts[0], texts[0], texts[2], false);
	CHECK_TEXT(main_text(&merged), texts[2]);
	merged = merge_texts(texts[0], texts[1], texts[2], false);
	for (size_t i = 0; i < NR_RULES; i++)
		collides |= check_rule(main_text(&merged), i, base.of[i], ours.of[i], theirs.of[i]);
	/* New rules of both sides may also collide by their order. */
	CHECK(merged.collisions.nr || !collides);
	CHECK(parses(&merged.bundle));
	if (!check_state.ok)
		printf("%s\n--\n%s\n--\n%s\n--\n%s\n", texts[0], texts[1], texts[2],
		       main_text(&merged));
}

int main(int argc, char **argv)
{
	random_state = argc > 1 ? strtoull(argv[1], nullptr, 10) : 1;
	test_cases();
	test_files();
	TEST("in any layout, one side's text returns byte for byte, and edits merge as arrays do")
	{
		for (int i = 0; i < 2000 && check_state.ok; i++) {
			check_random_merge();
			arena_free(&arena);
		}
	}
	arena_free(&arena);
	return check_done();
}
