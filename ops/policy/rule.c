// SPDX-License-Identifier: GPL-2.0
/* The operations rule-add and rule-del, which edit one rule in the text of the active policy. */
#include "libdfw/model/policy/rule_edit.h"
#include "ops/policy/revisions.h"
#include "ops/policy/policy.h"

#define MAX_TRIES 50 /* retries when other writers change the same part */

struct rule_request {
	int (*edit_texts)(struct arena *arena, struct policy_draft *draft, struct rule_edit *edit);
	enum change_kind kind;
	enum rule_outcome outcome; /* what to report if the edit changes the policy */
	struct rule_edit edit;
	const struct write_options *options;
};

/* Returns the first half of "TIER/RULE". */
static const char *tier_of_rule(struct arena *arena, const char *rule)
{
	return arena_copy(arena, rule, strcspn(rule, "/"));
}

/* Returns the texts without the contents of the tenants' parts that the edit does not name. */
static struct policy_bundle named_parts(struct arena *arena, const struct rule_request *request,
					const struct policy_bundle *texts)
{
	const struct rule_edit *edit = &request->edit;
	const char *sought = string_or(edit->position.before, edit->position.after);
	struct string_list parts = {};

	if (request->outcome == RULE_OUTCOME_DELETED)
		sought = edit->rule;
	if (edit->tier)
		*list_push(arena, &parts) = edit->tier;
	else if (sought && sought[strcspn(sought, " \t/")] == '/')
		*list_push(arena, &parts) = tier_of_rule(arena, sought);
	else if (sought) /* any tier may have that rule */
		return *texts;
	return bundle_only_parts(arena, texts, &parts);
}

/* Parses the texts into a zeroed draft, and makes the edit there. */
static int edit_draft(struct arena *arena, const struct rule_request *request,
		      const struct policy_change *change, const struct policy_bundle *texts,
		      struct policy_draft *draft, struct rule_edit *edit)
{
	const int r = draft_open(draft, texts);

	if (r < 0)
		return r;
	*edit = request->edit;
	edit->number = change->base.policy.generation + 1;
	dated_policy_continue(generation_in_force(&change->base), draft->policy);
	return request->edit_texts(arena, draft, edit);
}

/* Sets *bundle to the texts that the caller sees, with the edit. */
static int edit_bundle(const struct dfw_context *context, struct arena *arena,
		       const struct rule_request *request, const struct policy_change *change,
		       struct policy_bundle *bundle, struct edited_rule *edited)
{
	_cleanup_draft_ struct policy_draft draft = {};
	const struct policy_bundle named = named_parts(arena, request, &change->seen);
	struct string_list left_out = bundle_changed_parts(arena, &change->seen, &named);
	struct rule_edit edit = {};
	int r = edit_draft(arena, request, change, &named, &draft, &edit);

	/* The rule may use another part's group, or belong into a part by default. */
	if (left_out.nr && (r < 0 || policy_new_fault(&(struct policy){}, draft.policy) ||
			    string_list_has(&left_out, tier_of_rule(arena, edit.name)))) {
		left_out.nr = 0;
		draft_free(&draft);
		r = edit_draft(arena, request, change, &change->seen, &draft, &edit);
	}
	if (r < 0 && draft.errors.nr)
		return policy_errors_fail(context, r, &draft.errors);
	if (r < 0)
		return as_invalid(fail(r, "%s", draft.refusal));
	record_copy(policy_bundle, arena, bundle, &draft.bundle);
	*bundle = bundle_take_parts(arena, bundle, &change->seen, &left_out);
	*edited = (struct edited_rule){edit.name, edit.text, RULE_OUTCOME_EXISTS};
	if (edit.changed)
		edited->outcome = request->outcome;
	return 0;
}

/* Edits the active texts once, and writes them. */
static int try_change(const struct dfw_context *context, struct arena *arena,
		      const struct rule_request *request, struct rule_change_result *result)
{
	struct policy_change change = {.options = request->options,
				       .update.author.cause.kind = request->kind};
	const struct draft_position *position = &request->edit.position;
	struct policy_apply_result applied = {};
	struct policy_bundle texts = {};
	const char *rule;
	int r = policy_change_begin(context, arena, &change);

	if (r == 0)
		r = edit_bundle(context, arena, request, &change, &texts, &result->edited);
	if (r == 0)
		r = policy_change_edit(context, arena, &texts, &change);
	if (r < 0)
		return r;
	rule = result->edited.rule;
	change.is_placed = position->before || position->after || position->first;
	/* If the tier gets a part meanwhile, the rule belongs there. */
	policy_change_expect(arena, &change, tier_of_rule(arena, rule));
	change.update.author.cause = change_cause_of(arena, request->kind, rule);
	if (request->options->dry_run) {
		result->main = texts.main;
		result->files = texts.files;
		return policy_change_check(context, arena, &change);
	}
	r = policy_change_write(context, arena, &change, &applied);
	result->written = applied.written;
	return r;
}

/* Makes the change again if another change of the same part has come first. */
static int change_rule(const struct dfw_context *context, struct arena *arena,
		       const struct rule_request *request, struct rule_change_result *result)
{
	int r = -ESTALE;

	for (int i = 0; i < MAX_TRIES && r == -ESTALE; i++) {
		_cleanup_arena_ struct arena scratch = {};
		struct rule_change_result outcome = {};

		r = try_change(context, &scratch, request, &outcome);
		if (r == 0)
			record_copy(rule_change_result, arena, result, &outcome);
	}
	return r;
}

static int add_rule(const struct dfw_context *context, struct arena *arena,
		    const struct rule_add_arguments *arguments, struct rule_change_result *result)
{
	const struct rule_request request = {
		.edit_texts = rule_edit_add,
		.kind = CHANGE_RULE_ADD,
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
		.kind = CHANGE_RULE_DEL,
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
