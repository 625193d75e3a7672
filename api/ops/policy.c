// SPDX-License-Identifier: GPL-2.0
/* The operations that check or change the policy. The changes all go through policy_write().
 *
 * A bundle is a JSON object with the source files of a policy. Each policy that is applied gets a
 * number, its generation. The lockout check refuses changes that could cut off access to a host.
 *
 * A follower is a dfw-follow process, which mirrors a platform such as Kubernetes into dfw. An
 * editor is a tenant of the API, who manages only some tiers of the policy and their vports. */
#include "api/control/audit_log.h"
#include "api/model/errors.h"
#include "api/control/request.h"
#include "api/model/followed_files.h"
#include "api/pins/view_pins.h"
#include "revisions.h"
#include "policy.h"
#include "preflight.h"
#include "sandbox_report.h"

#define SLICE_MS 5000 /* the longest wait in a single policy-wait request */
#define RACES	 20   /* retries of a write that races with a follower's or an editor's */
#define RACE_MS	 100

/* ---- Checking -------------------------------------------------------------------------------- */

static struct policy_message_list list_messages(struct arena *arena,
						const struct policy_errors *errors)
{
	struct policy_message_list list = {};

	for (size_t i = 0; i < errors->nr; i++) {
		const struct policy_error *error = &errors->list[i];
		const struct policy_message message = {error->file, error->line, error->column,
						       error->text};

		record_copy(policy_message, arena, list_push(arena, &list), &message);
	}
	return list;
}

struct policy_check_result describe_policy_errors(struct arena *arena,
						  const struct policy_errors *errors)
{
	return (struct policy_check_result){
		.valid = errors->nr == 0,
		.errors = list_messages(arena, errors),
		.unreported = errors->nr_unreported,
	};
}

/* Parses the policy. Syntax errors are returned in the result, and do not make the operation
 * fail. */
static int check_policy(const struct dfw_context *context, struct arena *arena,
			const struct policy_check_arguments *arguments,
			struct policy_check_result *result)
{
	_cleanup_json_ json_t *bundle = record_encode(policy_bundle, &arguments->bundle);
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	int r = bundle_parse(bundle, &policy, &errors);

	if (r < 0 && r != -EINVAL)
		return policy_errors_fail(context, r, &errors);
	if (r == 0 && policy_is_void(policy) && !arguments->force)
		return fail_invalid("%s: " POLICY_VOID_TEXT, arguments->bundle.main);
	*result = describe_policy_errors(arena, &errors);
	if (r == 0 && policy_notes(policy, NULL, 0, &errors) == 0) {
		result->notes = arena_new(arena, struct policy_message_list, 1);
		*result->notes = list_messages(arena, &errors);
	}
	return 0;
}
OPERATION_RUNS(policy_check, check_policy);

/* ---- Writing --------------------------------------------------------------------------------- */

bool rollout_is_incomplete(const struct policy_rollout *rollout)
{
	return rollout->realised.set && !rollout->realised.value;
}

/* Finds the policy to roll back to if a change of `base` is not confirmed. It is never one that is
 * itself unconfirmed. */
static int find_fallback(struct arena *arena, const json_t *base, struct fallback_policy *fallback)
{
	const json_t *previous = json_object_get(json_object_get(base, "confirm"), "previous");

	if (!bundle_generation(base))
		return fail(-EINVAL, "--confirm: there is no earlier policy to roll back to");
	if (!previous)
		previous = base;
	return record_decode(fallback_policy, previous, arena, fallback);
}

/* Builds the request that makes a daemon write the change. */
static int make_request(struct arena *arena, const struct policy_change *change,
			struct policy_write_arguments *request)
{
	const struct write_options *options = change->options;
	const bool forced = change->origin != POLICY_FROM_USER || options->force;
	int r;

	*request = (struct policy_write_arguments){
		.force = SOME_BOOLEAN(forced && !policy_view),
		.cause = change->cause,
		.who = arena_strdup(arena, audit_user()),
		.comment = options->comment,
		.allow_lockout = options->force,
		.by_follower = change->origin == POLICY_FROM_FOLLOWER,
	};
	if (policy_view && policy_view->edited) {
		request->editor_tier = policy_view->edited->name;
		request->editor_classes = policy_view->edited->nr_classes;
	}
	if (change->base) {
		request->base = SOME_I64(bundle_generation(change->base));
		request->base_object = json_text(change->base, "object");
	}
	if (change->origin == POLICY_FROM_CONFIRMATION) {
		request->confirms = bundle_generation(change->base);
		/* No lockout check is needed: the confirmation shows that the operator still has
		 * access. */
		request->allow_lockout = true;
	}
	r = record_decode(policy_bundle, change->bundle, arena, &request->bundle);
	if (r < 0 || !options->confirm_s.set)
		return r;
	request->confirm = arena_new(arena, struct confirm_request, 1);
	request->confirm->seconds = options->confirm_s.value;
	return find_fallback(arena, change->base, &request->confirm->previous);
}

/* Waits up to `ms` until all active hosts have the generation, and lists them in its rollout. */
static int wait_for_hosts(const struct dfw_context *context, struct arena *arena, int64_t ms,
			  struct written_policy *written)
{
	const uint64_t begin_ns = monotonic_ns();
	int64_t left_ms = ms;

	do {
		const struct policy_wait_arguments wait = {written->generation,
							   MIN((uint64_t)left_ms, SLICE_MS)};
		int r = operation_invoke(policy_wait, context, arena, &wait, &written->rollout);

		if (r < 0)
			return r;
		left_ms = ms - (int64_t)((monotonic_ns() - begin_ns) / 1000000);
	} while (rollout_is_incomplete(&written->rollout) && left_ms > 0);
	return 0;
}

/* Whether it makes sense to wait for the other hosts. That is so if the host that has written the
 * new generation enforces it, or is still compiling it without an error. */
static bool is_worth_waiting(const struct policy_rollout *rollout)
{
	return rollout->realised.value || (rollout->hosts.nr && !rollout->hosts.items[0].error);
}

/* Checks the other hosts, has the daemon write a whole policy, and waits as the options say. */
static int send_change(const struct dfw_context *context, struct arena *arena,
		       const struct policy_change *change, struct written_policy *written)
{
	const struct write_options *options = change->options;
	const uint64_t end_ns = monotonic_ns() + (uint64_t)options->confirm_s.value * 1000000000;
	struct host_blocker_list blockers = {};
	struct policy_write_arguments request;
	struct policy_write_result reply;
	int r = make_request(arena, change, &request);

	if (r < 0)
		return r;
	/* Stop if the sandbox process that parses policies has failed during this call. The bundle
	 * may then lack the followers' files, and applying it would remove their rules. */
	r = sandbox_check_call();
	if (r < 0)
		return r;
	/* Check that the other hosts can accept the policy. A rollback skips this, since they may
	 * be busy with a tenant's policy text. */
	if (change->origin != POLICY_FROM_ROLLBACK)
		r = preflight_policy(context, arena, change->bundle, !request.force.value,
				     &blockers);
	if (r < 0)
		return r;
	r = operation_invoke(policy_publish, context, arena, &request, &reply);
	/* Without a cluster, dfwd numbers the generation by itself. */
	if (r == 0 && !reply.stale && !reply.written.generation)
		r = operation_invoke(policy_write, context, arena, &request, &reply);
	if (r < 0)
		return r;
	if (reply.stale)
		return with_code(
			CODED(STALE, .generation = reply.written.generation),
			fail(-ESTALE,
			     "the policy is now at generation %u, not %u; nothing was changed",
			     reply.written.generation, bundle_generation(change->base)));
	*written = reply.written;
	written->blockers = blockers;

	if (options->wait_ms.set && is_worth_waiting(&written->rollout)) {
		r = wait_for_hosts(context, arena, MAX(options->wait_ms.value, 0), written);
		if (r < 0)
			return r;
	}
	if (options->wait_ms.set && request.confirm && written->rollout.hosts.nr &&
	    written->changed.value)
		preflight_confirm(context, end_ns, written);
	/* The policy is written, so a missing summary is no failure. */
	if (!written->summary.rules.set && !request.by_follower)
		operation_invoke(policy_notes, context, arena, NULL, &written->summary);
	return 0;
}

int policy_write_texts(const struct dfw_context *context, struct arena *arena,
		       const struct policy_change *change, struct written_policy *written)
{
	_cleanup_json_ json_t *active = NULL, *merged = NULL;
	struct policy_change whole = *change;
	int r;

	if (change->options->confirm_s.set && !change->base) {
		r = revisions_base(context->instance, &active);
		if (r < 0)
			return r;
		whole.base = active;
	}
	if (policy_view) {
		r = policy_view->merge(policy_view->data, context, change->bundle, &merged,
				       &whole.base);
		if (r < 0)
			return r;
		r = policy_check_confirmed(whole.base);
		if (r < 0)
			return r;
		whole.bundle = merged;
	}
	return send_change(context, arena, &whole, written);
}

int policy_check_match(const struct write_options *options, const json_t *base)
{
	_cleanup_json_ json_t *present = policy_object(bundle_meant(base));

	return etag_check(options->if_match, present);
}

/* Returns the active generation as a new reference, or NULL if the change does not need it. */
static json_t *read_active(const char *instance, const struct policy_change *change)
{
	const struct write_options *options = change->options;
	json_t *active = NULL;

	if (change->base)
		return json_incref((json_t *)change->base);
	if (!policy_view && !options->dry_run && !options->if_match &&
	    !revisions_may_be_followed(instance))
		return NULL;
	/* A policy that cannot be read must not prevent its replacement. */
	if (revisions_base(instance, &active) < 0)
		failure_forget();
	return active;
}

int policy_write(const struct dfw_context *context, struct arena *arena,
		 const struct policy_change *change, struct written_policy *written)
{
	for (int races = 0;; races++) {
		_cleanup_json_ json_t *active = read_active(context->instance, change);
		_cleanup_json_ json_t *texts =
			must_have(bundle_with_followed(change->bundle, bundle_meant(active)));
		const bool depends_on_active = policy_view || change->options->if_match ||
					       bundle_nr_followed(bundle_meant(active));
		_cleanup_arena_ struct arena scratch = {};
		struct policy_change attempt = *change;
		struct written_policy outcome;
		int r = policy_check_match(change->options, active);

		if (r < 0)
			return r;
		attempt.bundle = texts;
		if (depends_on_active)
			attempt.base = active;
		r = policy_write_texts(context, &scratch, &attempt, &outcome);
		if (r == 0)
			record_copy(written_policy, arena, written, &outcome);
		if (r != -ESTALE || change->base || !depends_on_active || races == RACES)
			return r;
		sleep_ms(RACE_MS);
	}
}

/* Compares the changed policy with the active one. */
static int dry_run(const struct dfw_context *context, struct arena *arena,
		   const struct policy_change *change, struct policy_apply_result *result)
{
	_cleanup_json_ json_t *active = read_active(context->instance, change);
	_cleanup_json_ json_t *texts =
		must_have(bundle_with_followed(change->bundle, bundle_meant(active)));
	const struct policy_diff_arguments policies = {.after.bundle = texts};
	int r = policy_check_match(change->options, active);

	if (r < 0)
		return r;
	result->written.changed = SOME_BOOLEAN(!bundle_same_texts(texts, bundle_meant(active)));
	result->diff = arena_new(arena, struct policy_diff_result, 1);
	return operation_invoke(policy_diff, context, arena, &policies, result->diff);
}

int policy_write_or_diff(const struct dfw_context *context, struct arena *arena,
			 const struct policy_change *change, struct policy_apply_result *result)
{
	if (change->options->dry_run)
		return dry_run(context, arena, change, result);
	return policy_write(context, arena, change, &result->written);
}

/* ---- Apply, edit, confirm and roll back ------------------------------------------------------ */

static int apply_policy(const struct dfw_context *context, struct arena *arena,
			const struct policy_apply_arguments *arguments,
			struct policy_apply_result *result)
{
	_cleanup_json_ json_t *bundle = record_encode(policy_bundle, &arguments->bundle);
	const struct policy_change change = {
		.bundle = bundle,
		.origin = POLICY_FROM_USER,
		.cause = "apply",
		.options = &arguments->options,
	};

	return policy_write_or_diff(context, arena, &change, result);
}
OPERATION_RUNS(policy_apply, apply_policy);

/* Whether a policy that was edited from this generation can be applied without undoing a later
 * change. For an editor, only changes to its own part of the policy count. */
static bool is_current_base(const json_t *active, int64_t generation)
{
	if (generation == bundle_generation(active))
		return true;
	if (!policy_view || generation < 0 || generation > UINT32_MAX)
		return false;
	return policy_view->is_current(policy_view->data, (uint32_t)generation);
}

/* Applies the given texts, unless the policy has changed since they were made from it. */
static int apply_edited(const struct dfw_context *context, struct arena *arena,
			const struct policy_edit_arguments *arguments,
			struct policy_apply_result *result)
{
	_cleanup_json_ json_t *bundle = record_encode(policy_bundle, &arguments->bundle);
	_cleanup_json_ json_t *base = NULL;
	struct policy_change change = {
		.bundle = bundle,
		.origin = POLICY_FROM_USER,
		.cause = "edit",
		.options = &arguments->options,
	};
	int r = revisions_base(context->instance, &base);

	if (r < 0)
		return r;
	if (!is_current_base(base, arguments->base)) {
		return with_code(
			CODED(STALE, .generation = bundle_generation(base)),
			fail(-ESTALE,
			     "%s has created generation %u in the meantime; nothing was changed",
			     json_text_or(base, "who", "somebody"), bundle_generation(base)));
	}
	if (!arguments->options.confirm_s.set) {
		r = policy_check_confirmed(base);
		if (r < 0)
			return r;
	}
	r = bundle_check_followed(bundle, bundle_meant(base));
	if (r < 0)
		return r;
	change.base = base;
	return policy_write_or_diff(context, arena, &change, result);
}
OPERATION_RUNS(policy_edit, apply_edited);

/* Confirms the active policy by applying it again without a rollback timer. The confirmation thus
 * reaches all hosts as a new generation. */
static int confirm_policy(const struct dfw_context *context, struct arena *arena,
			  const struct policy_confirm_arguments *arguments,
			  struct written_policy *result)
{
	struct write_options options = {.wait_ms = arguments->wait_ms,
					.if_match = arguments->if_match};
	struct policy_change change = {.origin = POLICY_FROM_CONFIRMATION, .options = &options};
	_cleanup_json_ json_t *base = NULL;
	int r = revisions_base(context->instance, &base);

	if (r < 0)
		return r;
	if (!bundle_unconfirmed(base))
		return fail(-EINVAL,
			    "the active policy, generation %u, is not awaiting confirmation",
			    bundle_generation(base));
	options.comment = json_text(base, "comment");
	change.bundle = base;
	change.base = base;
	change.cause = arena_printf(arena, "confirm %u", bundle_generation(base));
	return policy_write(context, arena, &change, result);
}
OPERATION_RUNS(policy_confirm, confirm_policy);

/* Finds the generation to roll back to if the user has named none. *base is set to the active
 * generation, unless its saved copy is damaged. */
static int find_previous(const char *instance, json_t **base, unsigned int *generation)
{
	_cleanup_json_ json_t *damaged = NULL;
	unsigned int active;
	int r = revisions_base(instance, base);

	if (r == 0)
		return revisions_rollback_target(instance, *base, generation);
	if (policy_view || revisions_active(instance, &active) < 0)
		return r;
	damaged = json_pack("{s:I}", "generation", (json_int_t)active);
	return revisions_rollback_target(instance, damaged, generation);
}

/* Applies the texts of an earlier generation, which every host has. */
static int roll_back(const struct dfw_context *context, struct arena *arena,
		     const struct policy_rollback_arguments *arguments,
		     struct policy_rollback_result *result)
{
	struct policy_change change = {.origin = POLICY_FROM_ROLLBACK,
				       .options = &arguments->options};
	const struct optional_i64 wanted = arguments->generation;
	_cleanup_json_ json_t *base = NULL, *bundle = NULL;
	int r = 0;

	if (wanted.set && (wanted.value < 1 || wanted.value > UINT32_MAX))
		return fail(-EINVAL, "generation: must be a number from 1");
	if (wanted.set)
		result->from = (uint32_t)wanted.value;
	else
		r = find_previous(context->instance, &base, &result->from);
	if (r == 0)
		r = revisions_read(context->instance, result->from, &bundle);
	if (r < 0 && daemon_running(context->instance, DFWD) == 0)
		return daemon_fail(context, DFWD, -ECONNREFUSED);
	if (r < 0)
		return r;

	if (arguments->options.dry_run) {
		if (!base)
			r = revisions_base(context->instance, &base);
		if (r < 0)
			return r;
		return policy_check_match(&arguments->options, base);
	}
	change.bundle = bundle;
	change.base = base;
	change.cause = arena_printf(arena, "rollback to %u", result->from);
	return policy_write(context, arena, &change, &result->written);
}
OPERATION_RUNS(policy_rollback, roll_back);

/* ---- The rows -------------------------------------------------------------------------------- */

const struct operation operation_policy_write = {
	.name = "policy-write",
	.signature = signature_of_policy_write,
	.audited_as = "policy-apply",
	.writes = true,
	.runner = IN_DFWD,
};

const struct operation operation_policy_publish = {
	.name = "policy-publish",
	.signature = signature_of_policy_publish,
	.audited_as = "policy-apply",
	.writes = true,
	.route = ROUTE_WRITER,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWSYNCD,
	.cluster_only = true,
};

const struct operation operation_policy_wait = {
	.name = "policy-wait",
	.signature = signature_of_policy_wait,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_policy_notes = {
	.name = "policy-notes",
	.signature = signature_of_policy_notes,
	.runner = IN_DFWD,
};

const struct operation operation_policy_check = {
	.name = "policy-check",
	.help = "check a policy",
	.signature = signature_of_policy_check,
	.run = stub_policy_check,
};

const struct operation operation_policy_apply = {
	.name = "policy-apply",
	.help = "make a policy the active one",
	.signature = signature_of_policy_apply,
	.returns = "An object; for an invalid policy dfwctl prints that of `policy check`:",
	.writes = true,
	.run = stub_policy_apply,
};

const struct operation operation_policy_edit = {
	.name = "policy-edit",
	.help = "apply the edited texts, unless the active policy has changed meanwhile",
	.signature = signature_of_policy_edit,
	.writes = true,
	.run = stub_policy_edit,
};

const struct operation operation_policy_confirm = {
	.name = "policy-confirm",
	.help = "keep the policy that is awaiting confirmation",
	.signature = signature_of_policy_confirm,
	.writes = true,
	.run = stub_policy_confirm,
};

const struct operation operation_policy_rollback = {
	.name = "policy-rollback",
	.help = "make the policy of an earlier generation the active one",
	.signature = signature_of_policy_rollback,
	.writes = true,
	.run = stub_policy_rollback,
};
