// SPDX-License-Identifier: GPL-2.0
/* Activates policy generations (numbered versions) in the kernel, and reverts one that is not
 * confirmed in time (commit-confirm). A bundle is the JSON object with a policy's files and
 * metadata.
 *
 * A tier is one of the policy's ordered lists of rules. If a tenant's tier exceeds a size limit,
 * the compiler closes it: it then drops all traffic of its vports. One such limit is on the number
 * of classes, the sets of addresses or ports that no rule tells apart. */
#include <errno.h>
#include <string.h>

#include "api/control/audit_log.h"
#include "api/model/bundle.h"
#include "api/model/policy_members.h"
#include "groups.h"
#include "json.h"
#include "loader/state/vports.h"
#include "watchdog.h"
#include "loader/realise/live.h"
#include "loader/realise/overrides.h"
#include "loader/realise/realise.h"
#include "loader/realise/revision.h"
#include "loader/state/commit_confirm.h"
#include "loader/state/rule_stats.h"
#include "log.h"
#include "hash.h"
#include "policies.h"
#include "policy/compile/shares.h"
#include "policy/language/model.h"
#include "api/pins/view_pins.h"
#include "vport_editor.h"
#include "api/model/zones.h"
#include "sandbox.h"

#define AGAIN_MS	  1000
#define RETRY_PAUSE_MAX_S 8

/* Lets the next compilation include the automatically created vports that the previous policy
 * refused. */
static void include_all(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++)
		vports->list[i]->left_out = false;
}

/* After a failed apply, excludes again the vports that the still active policy refuses. */
static void leave_out_again(struct realised *realised)
{
	for (size_t i = 0; i < realised->vports->nr; i++)
		if (!(realised->vports->list[i]->config.flags & DFW_VPORT_READY))
			realised->vports->list[i]->left_out =
				realised->policy && realised->vports->list[i]->spec->pattern[0];
}

static void report_policy(struct policies *policies, const char *cause,
			  const struct applied *applied)
{
	log_notice("policy generation %u is active (%s): %zu rules on %zu vports",
		   applied->generation, cause, applied->rules, applied->vports);
	if (policies->store.confirm_ms)
		log_notice("the policy is rolled back in %llu s unless you run `dfwctl policy "
			   "confirm`",
			   (unsigned long long)commit_confirm_seconds_left(
				   policies->store.confirm_ms));
	events_publish(policies->realised->events, EVENT_KIND_POLICY,
		       (struct event_record){.packet.generation = SOME_I64(applied->generation),
					     .cause = cause});
}

/* Switches the kernel to the prepared generation, and then marks that as active on disk. */
static int activate_generation(struct policies *policies, struct revision *revision,
			       struct applied *applied)
{
	struct policy_store *store = &policies->store;
	const bool needs_confirmation = store->prepared_confirm_ms != 0;
	int r;

	if (needs_confirmation)
		watchdog_start(policies->instance, store->prepared, store->prepared_confirm_ms);
	r = revision_commit(revision);
	if (r < 0) {
		if (needs_confirmation)
			watchdog_cancel(policies->instance, store->prepared);
		store_abort(store);
		return r;
	}
	/* Cancel the watchdog process that would revert the old generation, unless the new one has
	 * the same number and needs it. */
	if (store->confirm_ms && (!needs_confirmation || store->prepared != store->active))
		watchdog_cancel(policies->instance, store->active);
	applied->generation = store->prepared;
	applied->vports = policies->realised->vports->nr;
	applied->took = *revision_took(revision);
	return store_commit(store);
}

/* Adopts the policy once the kernel enforces it, even if marking it as active on disk has
 * failed. */
static void take_policy(struct policies *policies, struct policy **policy, const char *cause,
			const char *object, struct applied *applied)
{
	if (!applied->generation) {
		leave_out_again(policies->realised);
		return;
	}
	policy_free(policies->realised->policy);
	policies->realised->policy = TAKE_PTR(*policy);
	applied->rules = policy_nr_rules(policies->realised->policy);
	strcpy(policies->realised->policy_object, object);
	groups_prune(policies->realised);
	policies->looked = time(NULL);
	report_policy(policies, cause, applied);
}

static int begin_confirm(const json_t *given, json_t **bundle)
{
	*bundle = commit_confirm_begin(given);
	if (*bundle)
		return 0;
	return fail(-EINVAL, "confirm: must be {\"seconds\": from 1, \"previous\": "
			     "{\"main\", \"files\"}}");
}

static int parse_bundle(const json_t *bundle, bool is_rollback, struct policy **policy,
			struct policy_errors *errors)
{
	int r = bundle_parse(bundle_meant(bundle), policy, errors);

	/* If the sandbox process for the parser cannot be started, a rollback must still work.
	 * Parsing in dfwd itself is safe then, since this policy has been active before. */
	if (r == -ECHILD && is_rollback && sandbox_last_failure() == SANDBOX_NO_START) {
		policy_errors_free(errors);
		sandbox_bypass(true);
		r = bundle_parse(bundle_meant(bundle), policy, errors);
		sandbox_bypass(false);
	}
	if (r == -EBADMSG)
		fail(r, BUNDLE_FORM_TEXT);
	if (r < 0 || !json_is_false(json_object_get(bundle, "force")) || !policy_is_void(*policy))
		return r;
	policy_free(TAKE_PTR(*policy));
	return fail(-EINVAL, "%s: " POLICY_VOID_TEXT, json_text(bundle, "main"));
}

/* Records in the bundle when each temporary rule (`for DURATION`) has started. A rule keeps the
 * start that it has in the active policy, or else in the target of a rollback. */
static int settle_starts(const struct policies *policies, json_t *bundle, const char *cause,
			 struct policy *policy)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_json_ json_t *starts = bundle_starts(policy), *saved = NULL;
	struct policy *target = NULL;
	unsigned int generation;

	if (json_object_size(starts) && cause &&
	    sscanf(cause, "rollback to %9u", &generation) == 1) {
		/* A rollback restarts no temporary rule: one with an unknown start counts as
		 * expired. */
		if (!json_object_get(bundle, "started"))
			policy_set_time(policy, &host_zones, 1, time(NULL));
		if (store_load(&policies->store, generation, &saved) == 0 &&
		    bundle_parse(saved, &target, &errors) == 0)
			policy_inherit_starts(policy, target, 0);
		policy_free(target);
	}
	policy_inherit_starts(policy, policies->realised->policy, 0);
	if (!starts || json_object_set_new(bundle, "started", bundle_starts(policy)) < 0)
		return fail_errno(-ENOMEM, "the policy");
	return 0;
}

/* Returns a hash of the policy's texts, which is never 0. */
static uint64_t texts_hash(const json_t *bundle)
{
	uint64_t hash = 1;
	const json_t *file;
	size_t i;

	json_array_foreach (json_object_get(bundle, "files"), i, file) {
		const json_t *text = json_object_get(file, "text");

		hash = hash_bytes(hash, json_string_value(text), json_string_length(text));
	}
	return hash ? hash : 1;
}

/* Returns the tier whose change is to be refused if the new policy leaves the host too little room
 * for classes. The result is empty if the author is an operator, or a tenant who stays within its
 * guaranteed number of classes. A change by dfw-follow, which imports a platform's policies, counts
 * as a tier without classes: it may use the room reserved for small tenants, but must not cause
 * another tier to be closed. */
static struct edited_tier liable_for_classes(const json_t *bundle, const struct policy *policy,
					     const struct compiled *compiled)
{
	const uint64_t nr_classes = (uint64_t)json_number(bundle, "editor_classes");

	if (json_is_true(json_object_get(bundle, "by_follower")) && compiled->closed.nr)
		return (struct edited_tier){.name = json_text_or(bundle, "cause", "follow")};
	if (!policy || nr_classes <= quota_assured_classes(policy, compiled->nr_vports))
		return (struct edited_tier){};
	return (struct edited_tier){json_text(bundle, "editor_tier"), nr_classes};
}

/* Refuses a compiled policy that closes a tenant's tier. A tier that the active policy closes as
 * well, now or when its timed rules begin, is ignored, so that it does not hold up other people's
 * changes. A tenant's change to a large tier is refused earlier, when the classes of all tenants
 * come close to their limit. `bundle` identifies the author; NULL stands for an operator. */
static int refuse_closing(struct realised *realised, const struct compiled *compiled,
			  const json_t *bundle, struct policy_errors *errors)
{
	const struct edited_tier edited = liable_for_classes(bundle, realised->policy, compiled);
	const bool may_crowd = edited.name && compiled_is_crowded(compiled);
	_cleanup_(policy_errors_free) struct policy_errors ignored = {};
	_cleanup_free_ struct policy_vport *vports = NULL;
	struct compiled *before = NULL;
	struct policy active;
	size_t nr;
	int r;

	if ((!compiled->closed.nr && !may_crowd) || !realised->policy)
		return compiled_refuse_closing(compiled, NULL, errors);
	active = *realised->policy;
	active.options.all_times = true;
	r = realised_vports(realised, &active, &vports, &nr);
	if (r == 0)
		r = realised_compile(realised, &active, vports, nr, &before, &ignored);
	if (r == 0 || r == -EINVAL)
		r = compiled_refuse_closing(compiled, before, errors);
	if (r == 0 && before && edited.name)
		r = compiled_refuse_crowding(compiled, before, &active, edited, errors);
	compiled_free(before);
	return r;
}

/* Like policies_admit(). With `may_close`, it admits a policy that closes a tenant's tier. */
static int admit_timed_rules(struct realised *realised, struct policy *policy, bool may_close,
			     const json_t *bundle, struct policy_errors *errors)
{
	_cleanup_free_ struct policy_member *members = NULL;
	_cleanup_free_ struct policy_vport *vports = NULL;
	struct compiled *compiled = NULL;
	size_t nr_vports, nr_members;
	int r;

	if (policy_selects_all(policy))
		return 0;
	members = policy_prefix_members(&realised->members, realised->instance->config.management,
					policy, &nr_members);
	if (!members)
		return fail_errno(-ENOMEM, "cannot compile the policy");
	r = policies_vports(realised, policy, &vports, &nr_vports);
	if (r < 0)
		return r;
	r = policy_admit(policy, vports, nr_vports, members, nr_members, &realised->lists.list,
			 &compiled, errors);
	if (r == 0 && !may_close)
		r = refuse_closing(realised, compiled, bundle, errors);
	compiled_free(compiled);
	policy_set_time(policy, &host_zones, 0, time(NULL));
	return r;
}

int policies_admit(struct realised *realised, struct policy *policy, struct policy_errors *errors)
{
	return admit_timed_rules(realised, policy, false, NULL, errors);
}

/* Compiles a generation for all vports, with the timed rules that apply now. */
static int prepare_generation(struct realised *realised, const struct policy *policy,
			      uint32_t number, const char *cause, struct revision **revision,
			      struct policy_errors *errors)
{
	include_all(realised->vports);
	if (cause_is_rollback(cause))
		return revision_prepare_rollback(realised, policy, number, revision, errors);
	return revision_prepare(realised, policy, number, revision, errors);
}

int policies_apply(struct policies *policies, const json_t *given, const char *cause,
		   struct applied *applied, struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_json_ json_t *bundle = NULL;
	struct policy *policy = NULL;
	const uint32_t number = policies->store.last + 1;
	uint64_t begin = monotonic_ns();
	int r = begin_confirm(given, &bundle);

	if (r == 0)
		r = parse_bundle(bundle, cause_is_rollback(cause), &policy, errors);
	*applied = (struct applied){.parse_us = (monotonic_ns() - begin) / 1000};
	if (r < 0)
		return r;
	r = settle_starts(policies, bundle, cause, policy);
	durations_select(&policies->durations, policies->instance, policy);
	if (r == 0 && !cause_is_rollback(cause))
		r = admit_timed_rules(policies->realised, policy, false, bundle, errors);
	if (r == 0)
		r = prepare_generation(policies->realised, policy, number, cause, &revision,
				       errors);
	if (r == 0 && !cause_is_rollback(cause))
		r = refuse_closing(policies->realised, revision_tables(revision), bundle, errors);
	if (r == 0)
		r = sandbox_task_commit();
	if (r == 0)
		r = store_prepare(&policies->store, number, bundle, cause);
	if (r == 0)
		r = activate_generation(policies, revision, applied);
	if (applied->generation)
		policies->store.texts = texts_hash(bundle);
	take_policy(policies, &policy, cause, "", applied);
	policy_free(policy);
	return r;
}

int policies_notes(struct realised *realised, struct policy_errors *notes)
{
	_cleanup_free_ struct policy_vport *vports = NULL;
	size_t nr;
	int r = realised->policy ? realised_vports(realised, realised->policy, &vports, &nr) : 0;

	if (r == 0 && realised->policy)
		return policy_notes(realised->policy, vports, nr, notes);
	return r;
}

int policies_vports(struct realised *realised, const struct policy *policy,
		    struct policy_vport **vports, size_t *nr)
{
	int r;

	include_all(realised->vports);
	r = realised_vports(realised, policy, vports, nr);
	leave_out_again(realised);
	return r;
}

bool policies_active(const struct policies *policies, const json_t *bundle, struct applied *applied)
{
	_cleanup_json_ json_t *active = NULL;

	*applied = (struct applied){.generation = policies->store.active};
	if (!policies->realised->policy || realised_lags(policies->realised) ||
	    !policies->store.active ||
	    policies->realised->revision.generation != policies->store.active)
		return false;
	for (size_t i = 0; i < policies->realised->vports->nr; i++)
		if (!(policies->realised->vports->list[i]->config.flags & DFW_VPORT_READY))
			return false;
	/* Compare hashes first, since reading the active texts takes a tenth of an apply's time. */
	if (policies->store.texts && policies->store.texts != texts_hash(bundle))
		return false;
	/* An unconfirmed policy does not count, since applying it again confirms it. */
	return !policies->store.confirm_ms &&
	       store_load(&policies->store, policies->store.active, &active) == 0 &&
	       !json_object_get(active, "confirm") && bundle_equal(active, bundle);
}

/* ---- In a cluster ---------------------------------------------------------------------------- */

/* Like policies_check(). The caller frees *parsed, also after an error. */
static int check_generation(struct policies *policies, json_t *bundle, struct policy **parsed,
			    struct policy_errors *errors)
{
	struct realised *realised = policies->realised;
	_cleanup_revision_ struct revision *revision = NULL;
	struct policy *policy = NULL;
	/* This host must follow the cluster, even if that closes a tenant's tier here. */
	const bool is_decided = json_object_get(bundle, "object");
	const bool rolls_back = cause_is_rollback(json_text(bundle, "cause"));
	int r = parse_bundle(bundle, rolls_back, &policy, errors);

	*parsed = policy;
	if (r < 0)
		return r;
	/* In a cluster, the host that wrote a generation has set its rules' start times. */
	if (!is_decided)
		r = settle_starts(policies, bundle, json_text(bundle, "cause"), policy);
	if (r == 0 && !rolls_back)
		r = admit_timed_rules(realised, policy, is_decided, bundle, errors);
	if (r == 0)
		r = prepare_generation(realised, policy, 0, json_text(bundle, "cause"), &revision,
				       errors);
	if (r == 0 && !rolls_back && !is_decided)
		r = refuse_closing(realised, revision_tables(revision), bundle, errors);
	leave_out_again(realised);
	return r;
}

int policies_check(struct policies *policies, json_t *bundle, struct policy_errors *errors)
{
	_cleanup_policy_ struct policy *policy = NULL;

	return check_generation(policies, bundle, &policy, errors);
}

void policies_unstage(struct policies *policies)
{
	store_abort(&policies->store);
	policy_free(policies->prepared.policy);
	policies->prepared.policy = NULL;
}

int policies_prepare(struct policies *policies, uint32_t generation, const json_t *given,
		     struct policy_errors *errors)
{
	const char *cause = json_text(given, "cause"), *object = json_text(given, "object");
	_cleanup_json_ json_t *bundle = NULL;
	_cleanup_policy_ struct policy *policy = NULL;
	int r = begin_confirm(given, &bundle);

	if (r == 0)
		r = check_generation(policies, bundle, &policy, errors);
	if (r == 0)
		r = sandbox_task_commit();
	if (r < 0)
		return r;
	policies_unstage(policies);
	snprintf(policies->prepared.cause, sizeof(policies->prepared.cause), "%s",
		 string_or(cause, "cluster"));
	snprintf(policies->prepared.object, sizeof(policies->prepared.object), "%s",
		 string_or(object, ""));
	r = store_prepare(&policies->store, generation, bundle, policies->prepared.cause);
	policies->prepared.policy = TAKE_PTR(policy);
	if (r < 0)
		policies_unstage(policies);
	return r;
}

int policies_flip(struct policies *policies, uint32_t generation, struct applied *applied,
		  struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	int r;

	*applied = (struct applied){};
	if (!generation || policies->store.prepared != generation)
		return fail(-ESTALE, "policy generation %u is not prepared here", generation);
	durations_select(&policies->durations, policies->instance, policies->prepared.policy);
	r = prepare_generation(policies->realised, policies->prepared.policy, generation,
			       policies->prepared.cause, &revision, errors);
	if (sandbox_task_commit() == -EINPROGRESS) {
		leave_out_again(policies->realised);
		return -EINPROGRESS;
	}
	if (r == 0)
		r = activate_generation(policies, revision, applied);
	policies->store.texts = 0;
	take_policy(policies, &policies->prepared.policy, policies->prepared.cause,
		    policies->prepared.object, applied);
	policies_unstage(policies);
	return r;
}

/* ---- Unconfirmed ----------------------------------------------------------------------------- */

static void audit_revert(const struct policies *policies)
{
	_cleanup_audit_ struct audited_request audited =
		audit_begin("policy-revert", &(struct rpc_request){});

	audited.entry.outcome = AUDIT_DONE;
	audited.entry.generation = policies->store.active;
	audit_append(policies->instance->db, &audited.entry);
}

void policies_record_revert(struct policies *policies)
{
	if (!policies->reverted)
		return;
	policies->reverted = false;
	watchdog_cancel(policies->instance, policies->store.active);
	log_notice("nobody has confirmed policy generation %u: the previous policy is active again",
		   policies->store.active);
	policies->store.revert_unsaved = true;
	if (store_flush(&policies->store) < 0)
		log_error("cannot record that generation %u was not confirmed",
			  policies->store.active);
	audit_revert(policies);
}

/* Reverts an unconfirmed policy. The generation keeps its number but now means the previous texts,
 * so each host can revert on its own. Nothing is written, since the disk may be full or stalled. */
static int go_back(struct policies *policies)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_json_ json_t *saved = NULL;
	struct policy_errors errors = {};
	struct policy *policy = NULL;
	int r = store_load(&policies->store, policies->store.active, &saved);

	if (r == 0) {
		confirm_end(saved, time(NULL));
		r = parse_bundle(saved, true, &policy, &errors);
	}
	if (r == 0) {
		durations_select(&policies->durations, policies->instance, policy);
		include_all(policies->realised->vports);
		r = revision_prepare_rollback(policies->realised, policy, policies->store.active,
					      &revision, &errors);
	}
	if (r == 0)
		r = revision_commit(revision);
	log_policy_errors(&errors);
	if (r == 0) {
		struct policy *previous = policies->realised->policy;

		policies->realised->policy = TAKE_PTR(policy);
		policy_free(previous);
	} else {
		leave_out_again(policies->realised);
	}
	policy_free(policy);
	return r;
}

void policies_tick(struct policies *policies)
{
	uint32_t generation = policies->store.active;

	if (!policies->store.confirm_ms || boot_ms() < policies->store.confirm_ms)
		return;
	if (go_back(policies) < 0) {
		log_error("policy generation %u was not confirmed, but cannot be taken back: %s",
			  generation, failure_text(-EIO));
		realised_fail(policies->realised, -EIO);
		policies->store.confirm_ms = boot_ms() + AGAIN_MS;
		return;
	}
	policies->store.confirm_ms = 0;
	policies->reverted = true;
	policies_record_revert(policies);
	groups_prune(policies->realised);
	events_publish(policies->realised->events, EVENT_KIND_POLICY,
		       (struct event_record){.packet.generation = SOME_I64(generation),
					     .cause = "not confirmed"});
}

void policies_follow_time(struct policies *policies)
{
	struct realised *realised = policies->realised;
	const int64_t now = time(NULL);
	const bool set_back = now < policies->looked;

	policies->looked = now;
	store_flush(&policies->store);
	if (!realised->policy ||
	    !(durations_watch(&policies->durations, policies->instance, realised->policy) ||
	      set_back || now >= policy_next_time(realised->policy)) ||
	    !durations_select(&policies->durations, policies->instance, realised->policy))
		return;
	log_notice("the policy changes: the times of some rules have begun or ended");
	/* dfwd's copy of the compiled tables still has the previous rules. Discard it, to force a
	 * new compilation. */
	live_forget(&realised->live);
	vports_realise(realised);
}

static bool any_left_out(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++)
		if (vports->list[i]->left_out)
			return true;
	return false;
}

/* Does the work that was deferred while the kernel's tables were out of date. */
static void catch_up(struct realised *realised)
{
	groups_prune(realised);
	rule_stats_follow(realised->vports, realised->policy);
	if (realised->policy && any_left_out(realised->vports)) {
		include_all(realised->vports);
		vports_realise(realised);
	}
}

void policies_retry(struct policies *policies)
{
	struct realised *realised = policies->realised;
	const bool revert_is_due =
		policies->store.confirm_ms && policies->store.confirm_ms <= boot_ms() + AGAIN_MS;

	if (realised->live.compiled && compiled_has_lost_compiler(realised->live.compiled)) {
		live_forget(&realised->live);
		vports_realise(realised);
	}
	if (!realised_lags(realised)) {
		if (policies->retry.pause)
			catch_up(realised);
		policies->retry.wait = policies->retry.pause = 0;
		return;
	}
	if (realised->overrides.incomplete)
		overrides_update(realised);
	/* Do not retry loading a policy that is about to be reverted. */
	if (revert_is_due)
		return;
	if (policies->retry.wait)
		policies->retry.wait--;
	if (policies->retry.wait)
		return;
	if (policies->retry.pause < RETRY_PAUSE_MAX_S)
		policies->retry.pause++;
	policies->retry.wait = policies->retry.pause;
	if (realised->unreadable && !policies->prepared.policy)
		policies_restore(policies);
	vports_realise(realised);
	policies_record_revert(policies);
}

/* Keeps an unconfirmed policy, so that its rules can be disabled one by one if the previous policy
 * cannot be loaded. */
static void keep_unconfirmed(struct realised *realised, const json_t *saved)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};

	policy_free(TAKE_PTR(realised->unconfirmed));
	bundle_parse(saved, &realised->unconfirmed, &errors);
}

/* Resumes a commit-confirm after a restart, or ends it as unconfirmed if it has expired. Call it
 * before the texts are parsed. */
static void resume_confirm(struct policies *policies, json_t *saved)
{
	policies->store.confirm_ms = commit_confirm_resume_ms(saved);
	if (policies->store.confirm_ms > 1) {
		watchdog_start(policies->instance, policies->store.active,
			       policies->store.confirm_ms);
		return;
	}
	if (!policies->store.confirm_ms)
		return;
	keep_unconfirmed(policies->realised, saved);
	policies->store.confirm_ms = 0;
	confirm_end(saved, time(NULL));
	policies->reverted = true;
}

/* ---- At a start ------------------------------------------------------------------------------ */

static int read_active_policy(struct policies *policies)
{
	_cleanup_json_ json_t *bundle = NULL;
	struct policy_errors errors = {};
	int r;

	if (!policies->store.active)
		return 0;
	r = store_load(&policies->store, policies->store.active, &bundle);
	if (r == 0)
		resume_confirm(policies, bundle);
	if (r == 0)
		r = bundle_parse(bundle_meant(bundle), &policies->realised->policy, &errors);
	if (r == 0)
		durations_select(&policies->durations, policies->instance,
				 policies->realised->policy);
	if (r == 0 && json_text(bundle, "object"))
		snprintf(policies->realised->policy_object,
			 sizeof(policies->realised->policy_object), "%s",
			 json_text(bundle, "object"));
	return fail_policy(r, &errors);
}

void policies_restore(struct policies *policies)
{
	struct realised *realised = policies->realised;
	int r;

	failure_forget();
	r = store_open(&policies->store, policies->instance, realised->revision.generation);
	if (r == 0)
		r = read_active_policy(policies);
	realised->unreadable = r < 0;
	if (r < 0)
		realised_fail(realised,
			      fail(r, "the saved policy cannot be read: %s", failure_text(r)));
}
