// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes an editor's changes to the policy. The input is the edited view. If it is accepted, the
 * other tenant's text must be as before, and the new view must be accepted without a change. All
 * that must keep to the budget of time and memory.
 */
#include <stdint.h>
#include <stdlib.h>

#include "api/access/scope.h"
#include "budget.h"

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
	_cleanup_json_ json_t *saved = bundle_of_text(
		"p", json_string(BEFORE OWN BETWEEN "tier a applied-to tag t=a { }; " AFTER));
	_cleanup_json_ json_t *view = bundle_of_text("v", json_stringn((const char *)data, size));
	_cleanup_json_ json_t *whole = NULL, *next = NULL, *again = NULL;
	_cleanup_scope_ struct scope scope = {.user = &user};
	const struct dfw_context context = {.reply = reply};
	const char *text;

	log_set_level(LOG_CRIT);
	if (scope_read(&scope, saved) < 0)
		abort();
	if (!view || scope_merge(&context, &scope, view, &whole) < 0)
		return 0;
	text = json_text(json_array_get(json_object_get(whole, "files"), 0), "text");
	if (strncmp(text, BEFORE, strlen(BEFORE)) != 0 || !strstr(text, BETWEEN) ||
	    strcmp(text + strlen(text) - strlen(AFTER), AFTER) != 0 ||
	    scope_read(&scope, whole) < 0 || scope_view(&scope, &next) < 0 ||
	    scope_merge(&context, &scope, next, &again) < 0)
		abort();
	return 0;
}
