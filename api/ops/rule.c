// SPDX-License-Identifier: GPL-2.0
/* rule-add and rule-del: one rule of the active policy. */
#include "api/model/followed_files.h"
#include "api/model/rule_edit.h"
#include "revisions.h"
#include "policy.h"

#define MAX_TRIES 50 /* each lost race is another writer's success */

typedef int rule_change(json_t *bundle, struct rule_edit *edit, struct policy_errors *errors);

/* Edits the active texts once, and applies them. Returns as policy_write(). */
static int try_rule_change(const struct dfw_context *context, const json_t *arguments,
			   rule_change *change, const char *verb, json_t **result)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	const bool dry_run = json_is_true(json_object_get(arguments, "dry_run"));
	_cleanup_json_ json_t *base = NULL, *bundle = NULL;
	_cleanup_free_ char *name = NULL, *text = NULL;
	struct rule_edit edit = {.rule = json_text(arguments, "rule"),
				 .tier = json_text(arguments, "tier"),
				 .before = json_text(arguments, "before"),
				 .after = json_text(arguments, "after"),
				 .first = json_is_true(json_object_get(arguments, "first"))};
	int r = revisions_base(context->instance, &base) ?: policy_check_match(arguments, base);
	char cause[64];

	if (r < 0 || (!dry_run && (r = policy_check_settled(arguments, base)) < 0))
		return r;
	edit.number = (unsigned int)json_number(base, "generation") + 1;
	bundle = json_deep_copy(bundle_meant(base));
	r = bundle ? change(bundle, &edit, &errors) : -ENOMEM;
	name = edit.name;
	text = edit.text;
	if (r < 0)
		return policy_errors_fail(context, r, &errors);
	r = bundle_check_followed(bundle, bundle_meant(base));
	if (r < 0)
		return r;
	snprintf(cause, sizeof(cause), "rule %s %s", verb, name);
	if (dry_run)
		*result = json_pack("{s:O, s:O}", "main", json_object_get(bundle, "main"), "files",
				    json_object_get(bundle, "files"));
	else
		r = policy_write(context, arguments, bundle, cause, base, result);
	if (r == 0)
		json_object_update_new(*result, json_pack("{s:s, s:s, s:s}", "rule", name, "text",
							  text, "outcome",
							  !edit.changed		    ? "exists"
							  : change == rule_edit_add ? "added"
										    : "deleted"));
	return r;
}

/* Makes the change again on the newer policy if another change has come first. */
static int change_rule(const struct dfw_context *context, const json_t *arguments,
		       rule_change *change, const char *verb, json_t **result)
{
	int r = -ESTALE;

	for (int i = 0; i < MAX_TRIES && r == -ESTALE; i++)
		r = try_rule_change(context, arguments, change, verb, result);
	return r;
}

/* Runs rule-add. */
static int add_one_rule(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	return change_rule(context, arguments, rule_edit_add, "add", result);
}

/* Runs rule-del. */
static int delete_one_rule(const struct dfw_context *context, const json_t *arguments,
			   json_t **result)
{
	return change_rule(context, arguments, rule_edit_remove, "del", result);
}

static const struct field add_arguments[] = {
	{"rule", IS_STRING | REQUIRED, "a rule in the policy language; its name is optional"},
	{"tier", IS_STRING, "its tier (the last one that is not confined)"},
	{"before", IS_STRING, "put it before the rule of this name"},
	{"after", IS_STRING, "put it after the rule of this name"},
	{"first", IS_BOOLEAN, "put it at the start of the tier (the first one)"},
	{"dry_run", IS_BOOLEAN, "change nothing, and return \"main\" and \"files\""},
	FORCE_ARGUMENT,
	WRITE_ARGUMENTS,
	IF_POLICY_MATCHES,
};

static const struct field del_arguments[] = {
	{"rule", IS_STRING | REQUIRED, "NAME, TIER/NAME, or the rule in the policy language"},
	{"tier", IS_STRING, "look only in this tier"},
	{"dry_run", IS_BOOLEAN, "change nothing, and return \"main\" and \"files\""},
	FORCE_ARGUMENT,
	WRITE_ARGUMENTS,
	IF_POLICY_MATCHES,
};

static const struct field rule_fields[] = {
	{"rule", IS_STRING, "the rule's name, as TIER/NAME"},
	{"text", IS_STRING, "the rule without its name"},
	{"outcome", IS_STRING, "added, deleted, or exists: the tier has this rule already"},
	WRITE_FIELDS,
	{"main", IS_STRING, "after a dry run of the operation: the name of the main file"},
	{"files", IS_ARRAY, "after a dry run of the operation: the changed texts"},
};

const struct operation operation_rule_add = {
	.name = "rule-add",
	.help = "add one rule to the active policy",
	ARGUMENTS(add_arguments),
	RESULT(rule_fields),
	.writes = true,
	.run = add_one_rule,
};

const struct operation operation_rule_del = {
	.name = "rule-del",
	.help = "delete one rule of the active policy",
	ARGUMENTS(del_arguments),
	RESULT(rule_fields),
	.writes = true,
	.run = delete_one_rule,
};
