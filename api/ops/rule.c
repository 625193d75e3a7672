// SPDX-License-Identifier: GPL-2.0
/* The operations rule-add and rule-del, which edit one rule in the text of the active policy. */
#include "api/model/bundle_draft.h"
#include "api/model/followed_files.h"
#include "api/model/rule_edit.h"
#include "revisions.h"
#include "policy.h"

#define MAX_TRIES 50 /* retries when other writers change the policy at the same time */

struct rule_request {
	int (*edit_texts)(struct arena *arena, struct policy_draft *draft, struct rule_edit *edit);
	const char *command;	   /* the cause that `policy history` shows */
	enum rule_outcome outcome; /* what to report if the edit changes the policy */
	struct rule_edit edit;
	const struct write_options *options;
};

/* Applies the edit to the source files of the policy `base`, and sets *bundle to the edited
 * files. */
static int edit_bundle(const struct dfw_context *context, struct arena *arena,
		       const struct rule_request *request, const json_t *base, json_t **bundle,
		       struct edited_rule *edited)
{
	_cleanup_draft_ struct policy_draft draft = {};
	struct rule_edit edit = request->edit;
	int r = bundle_open_draft(bundle_meant(base), &draft);

	edit.number = bundle_generation(base) + 1;
	if (r == 0)
		r = bundle_set_time(bundle_meant(base), &draft.policy, &draft.errors);
	if (r == 0)
		r = request->edit_texts(arena, &draft, &edit);
	if (r < 0 && draft.errors.nr)
		return policy_errors_fail(context, r, &draft.errors);
	if (r < 0)
		return as_invalid(fail(r, "%s", draft.refusal));
	*bundle = record_encode(policy_bundle, &draft.bundle);
	*edited = (struct edited_rule){edit.name, edit.text, RULE_OUTCOME_EXISTS};
	if (edit.changed)
		edited->outcome = request->outcome;
	return bundle_check_followed(*bundle, bundle_meant(base));
}

/* Edits the active texts once, and applies them. Returns as policy_write(). */
static int try_change(const struct dfw_context *context, struct arena *arena,
		      const struct rule_request *request, struct rule_change_result *result)
{
	const struct write_options *options = request->options;
	struct policy_change change = {.origin = POLICY_FROM_SAVED, .options = options};
	_cleanup_json_ json_t *base = NULL, *bundle = NULL;
	char cause[64];
	int r = revisions_base(context->instance, &base);

	if (r < 0)
		return r;
	r = policy_check_match(options, base);
	if (r == 0 && !options->dry_run && !options->confirm_s.set)
		r = policy_check_confirmed(base);
	if (r < 0)
		return r;
	r = edit_bundle(context, arena, request, base, &bundle, &result->edited);
	if (r < 0)
		return r;

	if (options->dry_run) {
		struct policy_bundle texts;

		r = record_decode(policy_bundle, bundle, arena, &texts);
		result->main = texts.main;
		result->files = texts.files;
		return r;
	}
	snprintf(cause, sizeof(cause), "%s %s", request->command, result->edited.rule);
	change.bundle = bundle;
	change.base = base;
	change.cause = cause;
	return policy_write(context, arena, &change, &result->written);
}

/* Makes the change again on the newer policy if another change has come first. */
static int change_rule(const struct dfw_context *context, struct arena *arena,
		       const struct rule_request *request, struct rule_change_result *result)
{
	int r = -ESTALE;

	for (int i = 0; i < MAX_TRIES && r == -ESTALE; i++)
		r = try_change(context, arena, request, result);
	return r;
}

static int add_rule(const struct dfw_context *context, struct arena *arena,
		    const struct rule_add_arguments *arguments, struct rule_change_result *result)
{
	const struct rule_request request = {
		.edit_texts = rule_edit_add,
		.command = "rule add",
		.outcome = RULE_OUTCOME_ADDED,
		.edit.rule = arguments->rule,
		.edit.tier = arguments->tier,
		.edit.position = {arguments->before, arguments->after, arguments->first},
		.options = &arguments->options,
	};

	return change_rule(context, arena, &request, result);
}
OPERATION_RUNS(rule_add, add_rule);

static int delete_rule(const struct dfw_context *context, struct arena *arena,
		       const struct rule_del_arguments *arguments,
		       struct rule_change_result *result)
{
	const struct rule_request request = {
		.edit_texts = rule_edit_remove,
		.command = "rule del",
		.outcome = RULE_OUTCOME_DELETED,
		.edit.rule = arguments->rule,
		.edit.tier = arguments->tier,
		.options = &arguments->options,
	};

	return change_rule(context, arena, &request, result);
}
OPERATION_RUNS(rule_del, delete_rule);

const struct operation operation_rule_add = {
	.name = "rule-add",
	.help = "add one rule to the active policy",
	.signature = signature_of_rule_add,
	.writes = true,
	.run = stub_rule_add,
};

const struct operation operation_rule_del = {
	.name = "rule-del",
	.help = "delete one rule of the active policy",
	.signature = signature_of_rule_del,
	.writes = true,
	.run = stub_rule_del,
};
