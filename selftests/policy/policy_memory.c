// SPDX-License-Identifier: GPL-2.0
/* Lets each allocation of policy/ fail in turn. Every function must then return -ENOMEM, and the
 * leak check of the sanitizers must find nothing. The Makefile wraps calloc() and realloc(). */
#include "common/base/addr.h"
#include "selftests/support/check.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/lint.h"
#include "selftests/support/policy_files.h"
#include "common/base/util.h"

static long until_failure; /* 0: nothing fails, or it has failed */

void *__real_calloc(size_t nr, size_t bytes);
void *__real_realloc(void *memory, size_t bytes);

static bool fails_now(void)
{
	if (!until_failure)
		return false;
	return --until_failure == 0;
}

void *__wrap_calloc(size_t nr, size_t bytes)
{
	return fails_now() ? NULL : __real_calloc(nr, bytes);
}

void *__wrap_realloc(void *memory, size_t bytes)
{
	return fails_now() ? NULL : __real_realloc(memory, bytes);
}

static const struct policy_file files[] = {
	{"a.dfw",
	 "include \"b.json\"\n"
	 "web: allow in from office, vport new, fqdn example.org to tag app=web service http, "
	 "ping\n"
	 "rest: reject in from not 2001:db8::/32 dscp 46\n",
	 0},
	{"b.json",
	 "{\"groups\": [{\"name\": \"office\", \"members\": [{\"address\": \"10.1.0.0/24\"}]}]}",
	 0},
	{0},
};
static const struct dfw_addr address = {{[10] = 0xff, 0xff, 10, 0, 0, 1}};
static const struct policy_tag tag = {"app", "web"};
static const struct policy_vport vport = {.name = "web1",
					  .tags = &tag,
					  .nr_tags = 1,
					  .addresses = &address,
					  .nr_addresses = 1,
					  .here = true};

/* Adds the rule sets of a VM without tags, and then the VM, which has a prefix. */
static int add_vport(struct compiled *compiled)
{
	struct policy_prefix prefix = {address, .bits = 126};
	const struct policy_vport new = {"new", .prefixes = &prefix, .nr_prefixes = 1};
	_cleanup_(compiled_changes_free) struct compiled_changes extension = {}, changes = {};
	const struct vports_change change = {.after = &new, .nr_after = 1};
	int r;

	prefix.address.bytes[15] = 8;
	r = compiled_extend(compiled, &new, 1, &vport, 1, &extension);
	if (r != 0)
		return r;
	return compiled_change_vports(compiled, &change, &changes);
}

/* Returns the first error. */
static int use_all(void)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	struct compiled *before = NULL, *after = NULL;
	struct policy_diff *diff = NULL;
	struct policy_lint *lint = NULL;
	int r = parse_files(files, &policy, &errors);

	r = r ?: policy_compile(policy, &vport, 1, &before, &errors);
	r = r ?: policy_compile(policy, &vport, 1, &after, &errors);
	r = r ?: add_vport(after);
	r = r ?: policy_diff(before, after, &vport, &diff);
	r = r ?: policy_lint(policy, before, &vport, 1, NULL, 0, &lint);
	if (r == 0)
		CHECK(diff->changes.nr > 0);
	policy_lint_free(lint);
	policy_diff_free(diff);
	compiled_free(after);
	compiled_free(before);
	return r;
}

int main(void)
{
	TEST("without memory, parsing, compiling, changing, diff and lint return -ENOMEM")
	{
		long nr = 0;
		int r;

		do {
			nr += check_quickly() ? 61 : 1;
			until_failure = nr;
			r = use_all();
		} while (until_failure == 0 && CHECK(r == -ENOMEM));
		CHECK(r == 0 && until_failure > 0 && nr > 50);
	}
	until_failure = 0;
	return check_done();
}
