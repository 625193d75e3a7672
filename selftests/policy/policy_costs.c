// SPDX-License-Identifier: GPL-2.0
/* Checks that the selectors of a tenant's tier cost no more than their text, and the tier's own
 * vports. The memory is what the sanitizer's allocator reports. */
#include "common/base/arena.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"
#include "selftests/fuzz/budget.h"

#define NR_VPORTS 4000
#define MIB	  (1 << 20)

static struct arena arena;
static struct policy_vport vports[NR_VPORTS];

/* Each vport has a tag of its own. Only the first is acme's. */
static void make_vports(void)
{
	for (size_t i = 0; i < NR_VPORTS; i++) {
		struct policy_tag *tags = arena_new(&arena, struct policy_tag, 2);
		const char *name = arena_printf(&arena, "vm%zu", i);

		tags[0] = (struct policy_tag){"tenant", i ? "other" : "acme"};
		tags[1] = (struct policy_tag){"id", name};
		vports[i] = (struct policy_vport){
			.name = name, .tags = tags, .nr_tags = 2, .here = i < 2};
	}
}

/* Returns acme's tier, whose rule has a list of `nr` selectors. Each gets its number between `head`
 * and `tail`. */
static struct policy *tier_with(int nr, const char *head, const char *tail)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);

	fputs("default drop\ntier acme delegated applied-to tag tenant=acme {\nr: drop in from ",
	      out);
	for (int i = 0; i < nr; i++)
		fprintf(out, "%s%d%s ", head, i, tail);
	fputs("tag tenant=acme\n}\n", out);
	fclose(out);
	return must_parse(text);
}

static int64_t bytes_to_compile(const struct policy *policy)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct compiled *compiled = NULL;

	budget_begin(0);
	CHECK(policy_compile_with(policy, vports, NR_VPORTS, NULL, 0, &compiled, &errors) == 0);
	compiled_free(compiled);
	return heap_peak;
}

static bool notes_are_cut(const struct policy *policy)
{
	_cleanup_(policy_errors_free) struct policy_errors notes = {};

	CHECK(policy_notes(policy, vports, NR_VPORTS, &notes) == 0);
	return notes.nr && strstr(notes.list[notes.nr - 1].text, "too many patterns");
}

int main(void)
{
	make_vports();
	TEST("a long tag expression takes memory in proportion to its text")
	{
		_cleanup_policy_ struct policy *policy = tier_with(4000, "tag id=x", " or");

		CHECK(bytes_to_compile(policy) < 16 * MIB);
	}
	TEST("a selector takes no bitmap of all vports")
	{
		_cleanup_policy_ struct policy *policy = tier_with(20000, "tag id=x", ",");

		CHECK(bytes_to_compile(policy) < 24 * MIB);
	}
	TEST("the notes seek no suggestion for the tags that they only count")
	{
		_cleanup_policy_ struct policy *policy = tier_with(500, "tag id=x", ",");

		budget_begin(0);
		CHECK(!notes_are_cut(policy) && heap_peak < 16 * MIB);
	}
	TEST("the notes stop matching a tenant's patterns against all vports, and say so")
	{
		_cleanup_policy_ struct policy *few = tier_with(10, "tag id=x", "* or");
		_cleanup_policy_ struct policy *many = tier_with(1000, "tag id=x", "* or");

		CHECK(!notes_are_cut(few) && notes_are_cut(many));
	}
	arena_free(&arena);
	return check_done();
}
