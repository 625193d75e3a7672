// SPDX-License-Identifier: GPL-2.0
/* The operations on the staged policy: a candidate that all hosts evaluate beside the active policy
 * to report differences, but do not enforce. */
#include <sys/random.h>

#include "ops/rpc/cluster_operation.h"
#include "libdfw/model/errors.h"
#include "ops/policy/stage.h"
#include "common/base/dict.h"
#include "ops/flows/flow_log.h"
#include "ops/flows/naming.h"
#include "ops/policy/policy.h"
#include "ops/policy/revisions.h"

RECORD_DEFINE(policy_stage_result, POLICY_STAGE_RESULT_FIELDS);
RECORD_DEFINE(stage_proposal, STAGE_PROPOSAL_FIELDS);
RECORD_DEFINE(stage_decision, STAGE_DECISION_FIELDS);
RECORD_DEFINE(discarded_stage, DISCARDED_STAGE_FIELDS);
RECORD_DEFINE(staged_verdict, STAGED_VERDICT_FIELDS);
RECORD_DEFINE(staged_difference, STAGED_DIFFERENCE_FIELDS);
RECORD_DEFINE(stage_report, STAGE_REPORT_FIELDS);

/* ---- Staging and promoting ------------------------------------------------------------------- */

/* Fails if any host has not answered, unless that host is known to be down. */
static int check_all_reached(const struct dfw_context *context)
{
	const json_t *missing;
	size_t i;

	json_array_foreach (json_object_get(context->reply, "missing"), i, missing)
		if (reply_code(missing) != ERROR_HOST_DOWN)
			return fail(-EIO, "the policy cannot be staged on all hosts");
	return 0;
}

/* Tells all hosts to stage the policy that they have got, or to forget it. */
static int finish_staging(const struct dfw_context *context, int64_t sender, bool stage)
{
	const struct stage_decision decision = {sender, stage};
	_cleanup_arena_ struct arena arena = {};
	struct stage_finish_answers answers;
	int r = operation_gather(stage_finish, context, &arena, &decision, &answers);

	if (r < 0)
		return r;
	return check_all_reached(context);
}

/* A two-phase commit: no host stages the policy until every host has received it. A host with a
 * pending proposal refuses any other, so hosts never stage different policies. */
static int stage_everywhere(const struct dfw_context *context, struct arena *arena,
			    const struct stage_proposal *proposal)
{
	struct stage_prepare_answers answers;
	int r = operation_gather(stage_prepare, context, arena, proposal, &answers);

	if (r == 0)
		r = check_all_reached(context);
	if (r < 0)
		return r;
	return finish_staging(context, proposal->sender, true);
}

/* Tells the hosts to discard the proposed policy after the error `r`, and returns that original
 * error. */
static int abandon_staging(const struct dfw_context *context, int64_t sender, int r)
{
	_cleanup_arena_ struct arena arena = {};
	const struct saved_failure failure = failure_save(&arena, r);
	_cleanup_json_ json_t *ignored = json_object();
	struct dfw_context quiet = *context;

	quiet.reply = ignored;
	finish_staging(&quiet, sender, false);
	return failure_restore(&failure);
}

static int stage_policy(const struct dfw_context *context, struct arena *arena,
			const struct policy_check_arguments *arguments,
			struct policy_stage_result *result)
{
	struct policy_check_result checked;
	struct stage_proposal proposal = {};
	struct policy_change change = {};
	int r = operation_invoke(policy_check, context, arena, arguments, &checked);

	if (r == 0)
		r = policy_change_begin(context, arena, &change);
	if (r == 0)
		r = policy_change_texts(context, arena, &arguments->bundle, &change);
	if (r < 0)
		return r;
	list_for_each (part, &change.update.parts)
		if (bundle_part_text(&change.whole, *part))
			return fail_invalid("only the operator's part can be staged, and these "
					    "texts change the part of tier %s",
					    *part);
	if (change.conflict)
		return fail_invalid("%s", change.conflict);
	policy_change_expect(arena, &change, OPERATOR_PART);
	proposal.update.base = change.update.base;
	proposal.update.parts = change.update.parts;
	proposal.update.bundle = bundle_of_operator(arena, &change.whole);
	if (getrandom(&proposal.sender, sizeof(proposal.sender), 0) < 0)
		return fail_errno(-errno, "cannot get a random number");
	r = stage_everywhere(context, arena, &proposal);
	if (r < 0)
		return abandon_staging(context, proposal.sender, r);
	result->staged = true;
	result->notes = checked.notes;
	return 0;
}
OPERATION_RUNS(policy_stage, stage_policy);

/* Refuses to undo a change that an operator has made since the policy was staged. */
static int check_still_staged(const struct policy_change *change,
			      const struct policy_update *staged)
{
	const struct policy_bundle *active = &generation_in_force(&change->base)->bundle;
	const uint32_t generation = change->base.policy.generation;

	if (staged->base.nr && !generation_outdates(&change->base, staged))
		return 0;
	if (bundle_part_version(active, OPERATOR_PART) ==
	    bundle_part_version(&change->whole, OPERATOR_PART))
		return 0;
	return with_code(
		CODED(STALE, .generation = generation),
		fail(-ESTALE,
		     "the policy has changed since this one was staged, and is at generation %u; "
		     "promoting would undo that: see `dfwctl policy history`, and stage it again",
		     generation));
}

/* Applies the staged policy, and then discards it on all hosts. */
static int promote_staged(const struct dfw_context *context, struct arena *arena,
			  const struct write_options *options, struct policy_apply_result *result)
{
	struct policy_change change = {.options = options,
				       .update.author.cause =
					       change_cause_of(arena, CHANGE_PROMOTE, NULL)};
	struct discarded_stage_list hosts;
	struct policy_update staged;
	int r = revisions_staged(context->instance, arena, &staged);

	if (r == 0)
		r = policy_change_begin(context, arena, &change);
	if (r == 0)
		r = policy_change_texts(context, arena, &staged.bundle, &change);
	if (r == 0)
		r = check_still_staged(&change, &staged);
	if (r < 0)
		return r;
	policy_change_expect(arena, &change, OPERATOR_PART);
	r = policy_change_write(context, arena, &change, result);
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

/* Adds one host's report to the total. Each vport is on only one host, so there are no duplicate
 * rows. */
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

static const char *key_of_traffic(struct arena *arena, const char *vport, const char *peer,
				  const char *proto, long long port)
{
	return arena_printf(arena, "%s %s %s %lld", vport, peer, string_or(proto, ""), port);
}

/* The helpers of a staged policy do not run, so the datapath takes their data connections for
 * denied. The replay of the flow log recognises them. If it fails, they stay denied. */
static void allow_data_connections(const struct dfw_context *context, struct arena *arena,
				   struct staged_difference_list *rows)
{
	_cleanup_dict_ struct string_set related = {};
	struct policy_diff_result diff = {};
	struct dfw_context quiet = *context;
	struct policy_update staged;
	bool any = false;

	list_for_each (row, rows)
		any |= !row->after.allowed && may_be_data_port(row->dport.value, row->service);
	quiet.reply = arena_take_json(arena, json_object());
	if (any && revisions_staged(context->instance, arena, &staged) == 0)
		policy_diff_without_flows(&quiet, arena, &staged.bundle, &diff);
	failure_forget();
	list_for_each (row, &diff.past.related) {
		const struct traffic_path *path = &row->path;

		list_for_each (vport, &row->blocked_at) {
			const char *peer =
				streq(*vport, path->to.name) ? path->from.name : path->to.name;

			string_set_add(&related,
				       key_of_traffic(arena, *vport, string_or(path->address, peer),
						      path->proto, path->dport));
		}
	}
	list_for_each (row, rows) {
		const char *peer = string_or(row->peer_name, peer_or_query(row));

		if (dict_has(&related,
			     key_of_traffic(arena, row->vport, peer, row->proto, row->dport.value)))
			row->after = (struct staged_verdict){"a helper, presumably", true};
	}
}

/* Joins the hosts' reports, and adds the names of peers and services. */
static int merge_reports(const struct dfw_context *context, struct arena *arena,
			 const struct empty *arguments, const struct stage_report_answers *answers,
			 struct stage_report *result)
{
	_cleanup_naming_ struct naming naming = {.instance = context->instance};
	struct stage_report all = {};

	(void)arguments;
	list_for_each (answer, answers)
		add_report(arena, &all, answer->result, answer->origin.host);
	list_for_each (row, &all.differences) {
		naming_network(&naming, row->vport, 0);
		row->peer_name = naming_address(&naming, string_or(row->peer, ""));
		row->service = naming_port(&naming, string_or(row->proto, ""), row->dport.value);
	}
	allow_data_connections(context, arena, &all.differences);
	list_sort(&all.differences, compare_differences);
	ending_flows_finish(context->instance, arena, &all.ending);
	/* Copy the result, since its names are freed with `naming`. */
	record_copy(stage_report, arena, result, &all);
	return 0;
}
OPERATION_MERGES(stage_report, merge_reports);

/* ---- The rows -------------------------------------------------------------------------------- */

const struct operation operation_stage_prepare = {
	.name = "stage-prepare",
	.signature = signature_of_stage_prepare,
	.writes = true,
	.route = ROUTE_ALL,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_stage_finish = {
	.name = "stage-finish",
	.signature = signature_of_stage_finish,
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

OPERATION_JOINS(stage_discard);

CLUSTER_OPERATION(DFWD, stage_discard, WRITES, "stage-discard", "forget the staged policy");

CLUSTER_OPERATION(DFWD, stage_report, READS, "stage-report",
		  "the packets and active flows that the staged policy decides differently",
		  .costly = true);
