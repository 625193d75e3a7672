// SPDX-License-Identifier: GPL-2.0
/* The staged policy: it runs beside the active one on all hosts, and decides nothing. */
#include "api/control/error_code.h"
#include "stage.h"
#include "naming.h"
#include "policy.h"
#include "revisions.h"

RECORD_DEFINE(policy_stage_result, POLICY_STAGE_RESULT_FIELDS);
RECORD_DEFINE(stage_part_arguments, STAGE_PART_ARGUMENTS_FIELDS);
RECORD_DEFINE(discarded_stage, DISCARDED_STAGE_FIELDS);
RECORD_DEFINE(staged_verdict, STAGED_VERDICT_FIELDS);
RECORD_DEFINE(staged_difference, STAGED_DIFFERENCE_FIELDS);
RECORD_DEFINE(stage_report, STAGE_REPORT_FIELDS);

/* ---- Staging and promoting ------------------------------------------------------------------- */

/* Returns fail() if a host lacks parts of the policy. Only a host that is down may miss them. */
static int check_all_reached(const struct dfw_context *context)
{
	const json_t *missing;
	size_t i;

	json_array_foreach (json_object_get(context->reply, "missing"), i, missing)
		if (reply_code(missing) != ERROR_HOST_DOWN)
			return fail(-EIO, "the policy cannot be staged on all hosts");
	return 0;
}

static int send_to_all(const struct dfw_context *context,
		       const struct stage_part_arguments *request)
{
	_cleanup_arena_ struct arena arena = {};
	struct stage_part_answers answers;

	return operation_gather(stage_part, context, &arena, request, &answers);
}

/* Tells all hosts to stage the parts that they have got, or to forget them. */
static int end_parts(const struct dfw_context *context, const struct request_part_list *parts,
		     bool stage)
{
	const struct stage_part_arguments request = {.part.sender = parts->items[0].sender,
						     .stage = SOME_BOOLEAN(stage)};
	int r = send_to_all(context, &request);

	if (r < 0)
		return r;
	return check_all_reached(context);
}

/* No host stages the policy until every host has all its parts. A host that has parts refuses other
 * senders, so hosts never stage different policies. */
static int stage_everywhere(const struct dfw_context *context,
			    const struct request_part_list *parts)
{
	int r;

	list_for_each (part, parts) {
		r = send_to_all(context, &(struct stage_part_arguments){.part = *part});
		if (r < 0)
			return r;
	}
	r = check_all_reached(context);
	if (r < 0)
		return r;
	return end_parts(context, parts, true);
}

/* Lets the hosts forget the parts after the failure `r`, which stays the one that is reported. */
static int abandon_parts(const struct dfw_context *context, const struct request_part_list *parts,
			 int r)
{
	_cleanup_free_ char *why = must_have(strdup(failure_text(r)));
	_cleanup_json_ json_t *ignored = json_object();
	struct dfw_context quiet = *context;

	quiet.reply = ignored;
	end_parts(&quiet, parts, false);
	return fail(r, "%s", why);
}

static int stage_policy(const struct dfw_context *context, struct arena *arena,
			const struct policy_check_arguments *arguments,
			struct policy_stage_result *result)
{
	_cleanup_json_ json_t *bundle = record_encode(policy_bundle, &arguments->bundle);
	_cleanup_json_ json_t *texts = NULL;
	struct policy_check_result checked;
	struct request_part_list parts;
	int r = operation_invoke(policy_check, context, arena, arguments, &checked);

	if (r < 0)
		return r;
	texts = must_have(revisions_with_followed(context->instance, bundle));
	r = split_request(arena, texts, &parts);
	if (r < 0)
		return r;
	r = stage_everywhere(context, &parts);
	if (r < 0)
		return abandon_parts(context, &parts, r);
	result->staged = true;
	result->notes = checked.notes;
	return 0;
}
OPERATION_RUNS(policy_stage, stage_policy);

/* Applies the staged policy, and then discards it on all hosts. */
static int promote_staged(const struct dfw_context *context, struct arena *arena,
			  const struct write_options *options, struct policy_apply_result *result)
{
	struct policy_change change = {
		.origin = POLICY_FROM_SAVED, .cause = "promote", .options = options};
	_cleanup_json_ json_t *bundle = NULL;
	struct discarded_stage_list hosts;
	int r = revisions_staged(context->instance, &bundle);

	if (r < 0)
		return r;
	change.bundle = bundle;
	r = policy_write_or_diff(context, arena, &change, result);
	if (r < 0 || options->dry_run || rollout_is_incomplete(&result->written.rollout))
		return r;
	r = operation_invoke(stage_discard, context, arena, NULL, &hosts);
	if (r < 0)
		*list_push(arena, &result->written.summary.notes) =
			arena_printf(arena, "the policy stays staged: %s", failure_text(r));
	return 0;
}
OPERATION_RUNS(stage_promote, promote_staged);

/* ---- The report ------------------------------------------------------------------------------ */

static const char *peer_or_query(const struct staged_difference *row)
{
	return string_or(row->query, string_or(row->peer, ""));
}

/* Puts the rows with most packets first, and then those with most flows. */
static int compare_differences(const void *a, const void *b)
{
	const struct staged_difference *left = a, *right = b;
	int order = COMPARE(right->packets, left->packets);

	if (order == 0)
		order = COMPARE(right->flows, left->flows);
	if (order == 0)
		order = strcmp(left->vport, right->vport);
	if (order == 0)
		order = strcmp(direction_name(left->direction), direction_name(right->direction));
	if (order == 0)
		order = strcmp(peer_or_query(left), peer_or_query(right));
	if (order == 0)
		order = strcmp(string_or(left->proto, ""), string_or(right->proto, ""));
	if (order == 0)
		order = COMPARE(left->dport.value, right->dport.value);
	return order;
}

/* A vport is on one host, so no row comes twice. */
static void add_report(struct arena *arena, struct stage_report *all,
		       const struct stage_report *more, const char *host)
{
	if (!all->staged_at)
		all->staged_at = more->staged_at;
	all->decided = add_saturating(all->decided, more->decided);
	all->missed = add_saturating(all->missed, more->missed);
	list_for_each (vport, &more->profiles)
		*list_push(arena, &all->profiles) = *vport;
	list_for_each (row, &more->differences)
		*list_push(arena, &all->differences) = *row;
	ending_flows_add(arena, &all->ending, &more->ending, host);
}

/* Joins the hosts' reports, and adds the names of peers and services. */
static int merge_reports(const struct dfw_context *context, const json_t *arguments,
			 json_t *answers, json_t **result)
{
	_cleanup_naming_ struct naming naming = {.instance = context->instance};
	_cleanup_arena_ struct arena arena = {};
	struct stage_report all = {};
	const json_t *entry;
	size_t i;

	(void)arguments;
	json_array_foreach (answers, i, entry) {
		struct stage_report report;
		int r = record_decode(stage_report, json_object_get(entry, "answer"), &arena,
				      &report);

		if (r < 0)
			return r;
		add_report(&arena, &all, &report, json_text(entry, "host"));
	}
	list_for_each (row, &all.differences) {
		naming_network(&naming, row->vport, 0);
		row->peer_name = naming_address(&naming, string_or(row->peer, ""));
		row->service = naming_port(&naming, string_or(row->proto, ""), row->dport.value);
	}
	list_sort(&all.differences, compare_differences);
	ending_flows_finish(context->instance, &arena, &all.ending);
	*result = record_encode(stage_report, &all);
	return 0;
}

/* ---- The rows -------------------------------------------------------------------------------- */

const struct operation operation_stage_part = {
	.name = "stage-part",
	.signature = signature_of_stage_part,
	.writes = true,
	.route = ROUTE_ALL,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_policy_stage = {
	.name = "policy-stage",
	.help = "try a policy beside the active one",
	.signature = signature_of_policy_stage,
	.writes = true,
	.run = stub_policy_stage,
};

const struct operation operation_stage_promote = {
	.name = "stage-promote",
	.help = "make the staged policy the active one",
	.signature = signature_of_stage_promote,
	.writes = true,
	.run = stub_stage_promote,
};

const struct operation operation_stage_discard = {
	.name = "stage-discard",
	.help = "forget the staged policy",
	.signature = signature_of_stage_discard,
	.writes = true,
	.route = ROUTE_ALL,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
	.merge = merge_by_host,
};

const struct operation operation_stage_report = {
	.name = "stage-report",
	.help = "the packets and active flows that the staged policy decides differently",
	.signature = signature_of_stage_report,
	.costly = true,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWD,
	.merge = merge_reports,
};
