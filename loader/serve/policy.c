// SPDX-License-Identifier: GPL-2.0
/* Serves dfwd's part of the operations that apply, try or stage a policy.
 *
 * A generation is a numbered version of the policy. */
#include <limits.h>

#include "api/control/control.h"
#include "api/model/bundle.h"
#include "api/ops/policy_follow.h"
#include "api/ops/preflight.h"
#include "api/ops/revisions.h"
#include "api/pins/event_text.h"
#include "api/pins/view_pins.h"
#include "file.h"
#include "loader/change/lockout.h"
#include "loader/change/policies.h"
#include "loader/change/staged_policy.h"
#include "dfwd.h"
#include "request.h"
#include "api/ops/sandbox_report.h"

/* ---- Applying -------------------------------------------------------------------------------- */

/* A host in a cluster gets its policy only from the cluster. */
static int refuse_in_cluster(const struct dfwd *d)
{
	char path[PATH_MAX];

	if (access(state_dir_path(&d->instance, CONTROL_CLUSTER_FILE, path), F_OK) < 0)
		return 0;
	return fail(-EINVAL,
		    "this host is in a cluster: its policy comes from there, through dfwsyncd");
}

/* Returns a line for each error, as "file:line:column: text". */
static struct string_list error_lines(struct arena *arena, const struct policy_errors *errors)
{
	_cleanup_json_ json_t *json = policy_errors_json(errors);
	struct string_list lines;

	record_decode(string_list, json, arena, &lines);
	return lines;
}

/* Returns warnings about valid but probably unintended parts of the active policy. */
static struct string_list list_notes(struct realised *realised, struct arena *arena)
{
	_cleanup_(policy_errors_free) struct policy_errors found = {};
	struct string_list notes = {}, lines = {};

	if (realised_lags(realised))
		*list_push(arena, &notes) =
			arena_printf(arena, "the kernel enforces this policy only in part: %s",
				     realised->failure);
	if (realised->live.compiled)
		list_for_each (tier, &realised->live.compiled->closed)
			*list_push(arena, &notes) =
				arena_printf(arena, "tier %s is closed on this host: %s",
					     tier->name, tier->reason);
	if (policies_notes(realised, &found) == 0)
		lines = error_lines(arena, &found);
	list_for_each (line, &lines)
		*list_push(arena, &notes) = *line;
	return notes;
}

static int summarise_policy(const struct dfwd_request *request, struct arena *arena,
			    const struct empty *arguments, struct policy_summary *result)
{
	struct realised *realised = &request->d->realised;

	(void)arguments;
	result->vports = SOME_I64(request->d->vports.nr + realised->remote.nr);
	result->rules = SOME_I64(realised->policy ? policy_nr_rules(realised->policy) : 0);
	result->notes = list_notes(realised, arena);
	return 0;
}
DFWD_SERVES(policy_notes, summarise_policy);

/* Makes the policy the next generation, unless it is active already. */
static int apply_policy(const struct dfwd_request *request, struct arena *arena,
			const struct policy_write_arguments *arguments,
			struct written_policy *written)
{
	const uint64_t waited_ns = request->d->policy_queue.waited_ns;
	const uint64_t begin_ns = monotonic_ns() - waited_ns;
	_cleanup_json_ json_t *bundle =
		value_encode_request(&type_policy_write_arguments, arguments);
	struct dfwd *d = request->d;
	struct applied applied;
	int r;

	if (policies_active(&d->policies, bundle, &applied)) {
		written->generation = applied.generation;
		written->changed = SOME_BOOLEAN(false);
		return 0;
	}
	r = lockout_check_policy(&d->editor, bundle);
	if (r < 0)
		return r;
	r = policies_apply(&d->policies, bundle, string_or(arguments->cause, "apply"), &applied,
			   &request->reply->errors);
	if (r < 0)
		return r;

	d->policy_queue.outcome = WRITE_DONE;
	written->generation = applied.generation;
	written->changed = SOME_BOOLEAN(true);
	written->took_us = arena_new(arena, struct apply_times, 1);
	*written->took_us = (struct apply_times){
		.parse = applied.parse_us,
		.compile = applied.took.compile_us + waited_ns / 1000,
		.make = applied.took.make_us,
		.put = applied.took.put_us,
		.settle = applied.took.settle_us,
		.all = (monotonic_ns() - begin_ns) / 1000,
	};
	/* A separate request for the summary would cost as much as the whole apply. */
	written->summary = (struct policy_summary){
		.vports = SOME_I64(applied.vports),
		.rules = SOME_I64(applied.rules),
		.notes = list_notes(&d->realised, arena),
	};
	return 0;
}

static int write_policy(const struct dfwd_request *request, struct arena *arena,
			const struct policy_write_arguments *arguments,
			struct policy_write_result *result)
{
	const struct policy_store *store = &request->d->policies.store;
	uint32_t active = request->d->realised.revision.generation;
	int r = refuse_in_cluster(request->d);

	if (r < 0)
		return r;
	/* After a boot the kernel has no generation until the saved policy could be loaded. */
	if (!active)
		active = store->active;
	if (arguments->base.set && arguments->base.value != active) {
		result->written.generation = active;
		result->stale = true;
		request->d->policy_queue.outcome = WRITE_STALE;
		return 0;
	}
	/* A confirmation that comes after its deadline must not bring the policy back. */
	if (arguments->confirms && (!store->confirm_ms || arguments->confirms != store->active))
		return fail(-EINVAL,
			    "generation %u awaits no confirmation any more: the policy before it "
			    "is active",
			    arguments->confirms);
	return apply_policy(request, arena, arguments, &result->written);
}
DFWD_SERVES(policy_write, write_policy);

/* Builds a request to write the whole policy from a request of dfw-follow, which imports a
 * platform's policies and may replace only its own files. If dfw-follow has worked from an outdated
 * generation, `base_object` is left unset, so that the write is later refused as stale. That
 * refusal is counted, and an author who is refused repeatedly gets priority. */
static int merge_followed_files(const struct dfwd_request *request, struct arena *arena,
				const struct policy_follow_arguments *arguments,
				struct policy_write_arguments *whole)
{
	_cleanup_json_ json_t *base = NULL, *bundle = NULL;
	int r = revisions_base(request->d->instance.name, &base);

	if (r == 0)
		r = replace_followed_files(base, arguments, &bundle);
	if (r == 0)
		r = sandbox_check_call();
	if (r < 0)
		return r;
	*whole = (struct policy_write_arguments){
		.force = SOME_BOOLEAN(true),
		.cause = arena_printf(arena, "follow %s", arguments->name),
		.who = request->reply->call->request->by,
		.base = SOME_I64(arguments->base),
		.by_follower = true,
	};
	if (arguments->base == bundle_generation(base))
		whole->base_object = arena_strdup(arena, json_text_or(base, "object", ""));
	return record_decode(policy_bundle, bundle, arena, &whole->bundle);
}
DFWD_SERVES(follower_merge, merge_followed_files);

static int write_followed_files(const struct dfwd_request *request, struct arena *arena,
				const struct policy_follow_arguments *arguments,
				struct written_policy *written)
{
	struct policy_write_arguments whole;
	int r = refuse_in_cluster(request->d);

	if (r == 0)
		r = merge_followed_files(request, arena, arguments, &whole);
	if (r < 0)
		return r;
	if (!whole.base_object) {
		request->d->policy_queue.outcome = WRITE_STALE;
		return fail(-ESTALE, "the policy has changed meanwhile");
	}
	return apply_policy(request, arena, &whole, written);
}
DFWD_SERVES(follower_write, write_followed_files);

/* ---- Checks before an apply ------------------------------------------------------------------ */

static int report_health(const struct dfwd_request *request, struct arena *arena,
			 const struct empty *arguments, struct host_health *result)
{
	const struct dfwd *d = request->d;

	(void)arena, (void)arguments;
	*result = (struct host_health){
		.clock_ms = event_time_us(monotonic_ns()) / 1000,
		.free_bytes = (int64_t)file_system_free(d->instance.state_dir),
		.generation = d->policies.store.active,
		.unconfirmed = d->policies.store.confirm_ms != 0,
	};
	if (d->realised.conflicts.resolved)
		result->conflicts = SOME_I64(conflicts_count_losses(&d->realised.conflicts));
	return 0;
}
DFWD_SERVES(host_health, report_health);

/* Parses a policy that another host is about to write. */
static int probe_policy(const struct dfwd_request *request, struct arena *arena,
			const struct tried_policy *tried, struct policy_probe_result *result)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	const json_t *bundle = tried->bundle;
	struct string_list lines = {};

	if (bundle_parse(bundle, &policy, &errors) < 0)
		lines = error_lines(arena, &errors);
	if (lines.nr)
		result->error = lines.items[0];
	return report_health(request, arena, NULL, &result->health);
}
DFWD_SERVES(policy_probe, probe_policy);

static int find_ending_flows(const struct dfwd_request *request, struct arena *arena,
			     const struct tried_policy *tried, struct host_dry_run *result)
{
	struct reply *reply = request->reply;
	const json_t *bundle = tried->bundle;
	struct dfwd *d = request->d;
	struct applied applied;

	/* Applying an unchanged policy creates no generation, so it ends no flow, not even with the
	 * setting `on-change kill`. */
	if (policies_active(&d->policies, bundle, &applied))
		return 0;
	if (!reply->from && lockout_check_policy(&d->editor, bundle) == -ENOLINK) {
		result->lockout = arena_strdup(arena, failure_text(-ENOLINK));
		failure_forget();
	}
	return staged_policy_dry_run(&d->realised, arena, bundle, &result->ending, &reply->errors);
}
DFWD_SERVES(policy_flows, find_ending_flows);

/* ---- The staged policy ----------------------------------------------------------------------- */

static int prepare_staging(const struct dfwd_request *request, struct arena *arena,
			   const struct stage_proposal *proposal, struct empty *result)
{
	(void)request, (void)arena, (void)result;
	return staged_policy_prepare(proposal);
}
DFWD_SERVES(stage_prepare, prepare_staging);

static int finish_staging(const struct dfwd_request *request, struct arena *arena,
			  const struct stage_decision *decision, struct empty *result)
{
	(void)arena, (void)result;
	return staged_policy_finish(&request->d->realised, decision, &request->reply->errors);
}
DFWD_SERVES(stage_finish, finish_staging);

static int report_differences(const struct dfwd_request *request, struct arena *arena,
			      const struct empty *arguments, struct stage_report *result)
{
	(void)arguments;
	return staged_policy_report(&request->d->realised, arena, result, &request->reply->errors);
}
DFWD_SERVES(stage_report, report_differences);

static int discard_staged(const struct dfwd_request *request, struct arena *arena,
			  const struct empty *arguments, struct discarded_stage_list *result)
{
	int r = staged_policy_discard(&request->d->realised);

	(void)arguments;
	if (r < 0)
		return r;
	list_push(arena, result)->discarded = r > 0;
	return 0;
}
DFWD_SERVES(stage_discard, discard_staged);
