// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes an editor's changes to the policy. The input is the edited view. If it is accepted, the
 * operator's text must be as before, and the new view must be accepted without a change. All
 * that must keep to the budget of time and memory.
 */
#include <stdint.h>
#include <stdlib.h>

#include "server/access/scope.h"
#include "selftests/fuzz/budget.h"
#include "selftests/cluster/bundles.h"

#define BEFORE	"group b-db { tag t=b }"
#define OWN	"; group a-old { 10.0.0.1 }; "
#define BETWEEN "group shared-x { 10.0.0.2 }\n\n"
#define AFTER	"tier b applied-to b-db { r: allow from shared-x } # b\ndefault in drop\n"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_(budget_end) struct budget budget = budget_begin(size);
	const struct api_user user = {.tiers = {.items = (const char *[]){"a"}, .nr = 1}};
	_cleanup_json_ json_t *reply = json_object();
	const struct policy_bundle *saved =
		BUNDLE("p", BEFORE OWN BETWEEN "tier a applied-to tag t=a { }; " AFTER);
	_cleanup_arena_ struct arena arena = {};
	const char *text = arena_printf(&arena, "%.*s", (int)size, size ? (const char *)data : "");
	_cleanup_json_ json_t *as_utf8 = json_string(text);
	struct policy_bundle whole, again;
	_cleanup_scope_ struct scope scope = {.user = &user}, after = scope;
	const struct dfw_context context = {.reply = reply};

	log_set_level(LOG_CRIT);
	if (scope_read(&scope, saved) < 0)
		abort();
	if (!as_utf8 || scope_merge(&context, &scope, &arena, BUNDLE("v", text), &whole) < 0)
		return 0;
	if (!streq(bundle_text(&whole, "p"), bundle_text(saved, "p")) ||
	    bundle_part_text(&whole, "b") || scope_read(&after, &whole) < 0 ||
	    scope_view_text(&after, &arena, &text) < 0 ||
	    scope_merge(&context, &after, &arena, BUNDLE("v", text), &again) < 0)
		abort();
	return 0;
}
