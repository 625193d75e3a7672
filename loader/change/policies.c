// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <string.h>

#include "bundle.h"
#include "groups.h"
#include "json.h"
#include "keeper.h"
#include "loader/realise/live.h"
#include "loader/realise/realise.h"
#include "loader/state/trial.h"
#include "loader/state/wanted.h"
#include "log.h"
#include "policy/hash.h"
#include "policies.h"
#include "view_pins.h"
#include "vports.h"
#include "zones.h"

#define AGAIN_MS 1000

/* Gives another chance to the pattern vports that the former policy refused. */
static void include_all(struct dfwd *d)
{
	for (size_t i = 0; i < d->nr_ports; i++)
		d->ports[i]->left_out = false;
}

/* The active policy stays, so the vports that it refused stay left out. */
static void leave_out_again(struct dfwd *d)
{
	for (size_t i = 0; i < d->nr_ports; i++)
		if (!(d->ports[i]->config.flags & DFW_PORT_READY))
			d->ports[i]->left_out = d->policy && d->ports[i]->spec->pattern[0];
}

static void report_policy(struct dfwd *d, const char *cause, const struct applied *applied)
{
	log_notice("policy generation %u is in force (%s): %zu rules on %zu vports",
		   applied->generation, cause, applied->rules, applied->vports);
	if (d->store.trial_ms)
		log_notice("it goes back in %llu s unless you run `dfwctl policy confirm`",
			   (unsigned long long)trial_seconds_left(d->store.trial_ms));
	events_publish(d, EVENT_TOPIC_DAEMON, "policy",
		       json_pack("{s:I, s:s}", "generation", (json_int_t)applied->generation,
				 "cause", cause));
}

/* Writes to disk, flips the kernel, commits on disk. <policy_store.h> explains the order. */
static int bring_into_force(struct dfwd *d, struct new_generation *new, struct revision *revision,
			    struct applied *applied)
{
	int r = store_place(&d->store, new);

	if (r == 0)
		r = revision_commit(revision);
	if (r < 0) {
		store_abort(&d->store, new);
		return r;
	}
	applied->generation = new->number;
	applied->vports = d->nr_ports;
	applied->rules = revision_rules(revision);
	applied->took = *revision_took(revision);
	return store_commit(&d->store, new);
}

/* Adopts the policy once the kernel has it, even if the last step on disk has failed. */
static void adopt_policy(struct dfwd *d, struct policy **policy, const char *cause,
			 const char *object, const struct applied *applied)
{
	if (!applied->generation) {
		leave_out_again(d);
		return;
	}
	policy_free(d->policy);
	d->policy = TAKE_PTR(*policy);
	strcpy(d->policy_object, object);
	groups_settle(d);
	report_policy(d, cause, applied);
	if (d->store.trial_ms)
		keeper_start(d->store.active, d->store.trial_ms);
}

static int begin_trial(const json_t *given, json_t **bundle)
{
	*bundle = trial_begin(given);
	return *bundle ? 0
		       : fail(-EINVAL, "confirm: must be {\"seconds\": from 1, \"former\": "
				       "{\"main\", \"files\"}}");
}

static int parse_bundle(const json_t *bundle, struct policy **policy, struct policy_errors *errors)
{
	int r = bundle_parse(bundle_meant(bundle), policy, errors);

	if (r == -EBADMSG)
		fail(r, BUNDLE_FORM_TEXT);
	return r;
}

static int prepare_policy(struct dfwd *d, const struct policy *policy, uint32_t generation,
			  struct revision **revision, struct policy_errors *errors)
{
	size_t nr, index;
	struct wanted_port *wanted = wanted_list(d->ports, d->nr_ports, NULL, NULL, &nr, &index);

	return revision_prepare(d, policy, generation, wanted, nr, revision, errors);
}

/* Never 0. */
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

int policies_apply(struct dfwd *d, const json_t *given, const char *cause, struct applied *applied,
		   struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_json_ json_t *bundle = NULL;
	struct policy *policy = NULL;
	struct new_generation new;
	uint64_t begin = monotonic_ns();
	int r = begin_trial(given, &bundle);

	if (r == 0)
		r = parse_bundle(bundle, &policy, errors);
	*applied = (struct applied){.parse_us = (monotonic_ns() - begin) / 1000};
	if (r == 0 && policy_is_void(policy) && !json_is_true(json_object_get(bundle, "force"))) {
		policy_free(policy);
		return fail(-EINVAL, "%s: " POLICY_VOID_TEXT, json_text(bundle, "main"));
	}
	if (r < 0)
		return r;
	include_all(d);
	r = store_begin(&d->store, 0, bundle, cause, &new);
	if (r == 0)
		r = prepare_policy(d, policy, new.number, &revision, errors);
	if (r == 0)
		r = bring_into_force(d, &new, revision, applied);
	else
		store_abort(&d->store, &new);
	if (applied->generation)
		d->store.texts = texts_hash(bundle);
	adopt_policy(d, &policy, cause, "", applied);
	policy_free(policy);
	return r;
}

int policies_notes(struct dfwd *d, struct policy_errors *notes)
{
	_cleanup_free_ struct policy_vport *ports = NULL;
	size_t nr;
	int r = d->policy ? realised_ports(d, &ports, &nr) : 0;

	return r == 0 && d->policy ? policy_notes(d->policy, ports, nr, notes) : r;
}

int policies_ports(struct dfwd *d, struct policy_vport **ports, size_t *nr)
{
	int r;

	include_all(d);
	r = realised_ports(d, ports, nr);
	leave_out_again(d);
	return r;
}

bool policies_in_force(const struct dfwd *d, const json_t *bundle, struct applied *applied)
{
	_cleanup_json_ json_t *active = NULL;

	*applied = (struct applied){.generation = d->store.active};
	if (!d->policy || !d->store.active || d->revision.generation != d->store.active)
		return false;
	for (size_t i = 0; i < d->nr_ports; i++)
		if (!(d->ports[i]->config.flags & DFW_PORT_READY))
			return false;
	/* The hash spares reading the active texts, which takes a tenth of an apply. */
	if (d->store.texts && d->store.texts != texts_hash(bundle))
		return false;
	/* A policy on trial does not count, since applying it again confirms it. */
	return !d->store.trial_ms && store_load(&d->store, d->store.active, &active) == 0 &&
	       bundle_meant(active) == active &&
	       json_equal(json_object_get(active, "main"), json_object_get(bundle, "main")) &&
	       json_equal(json_object_get(active, "files"), json_object_get(bundle, "files"));
}

/* ---- In a cluster ---------------------------------------------------------------------------- */

int policies_check(struct dfwd *d, const json_t *bundle, struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	struct policy *policy = NULL;
	int r = parse_bundle(bundle, &policy, errors);

	if (r < 0)
		return r;
	include_all(d);
	r = prepare_policy(d, policy, 0, &revision, errors);
	leave_out_again(d);
	policy_free(policy);
	return r;
}

void policies_unstage(struct dfwd *d)
{
	store_abort(&d->store, &d->staged.new);
	policy_free(d->staged.policy);
	d->staged.policy = NULL;
}

int policies_stage(struct dfwd *d, uint32_t generation, const json_t *given,
		   struct policy_errors *errors)
{
	const char *cause = json_text(given, "cause"), *object = json_text(given, "object");
	_cleanup_json_ json_t *bundle = NULL;
	int r = begin_trial(given, &bundle);

	if (r == 0)
		r = policies_check(d, bundle, errors);
	if (r < 0)
		return r;
	policies_unstage(d);
	snprintf(d->staged.cause, sizeof(d->staged.cause), "%s", cause ? cause : "cluster");
	snprintf(d->staged.object, sizeof(d->staged.object), "%s", object ? object : "");
	r = store_begin(&d->store, generation, bundle, d->staged.cause, &d->staged.new);
	if (r == 0)
		r = parse_bundle(bundle, &d->staged.policy, errors);
	if (r == 0)
		r = store_written(&d->store, &d->staged.new);
	if (r < 0)
		policies_unstage(d);
	return r;
}

int policies_flip(struct dfwd *d, uint32_t generation, struct applied *applied,
		  struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	int r;

	*applied = (struct applied){};
	if (!generation || d->staged.new.number != generation) {
		return fail(-ESTALE, "policy generation %u is not staged here", generation);
	}
	include_all(d);
	r = prepare_policy(d, d->staged.policy, generation, &revision, errors);
	if (r == 0)
		r = bring_into_force(d, &d->staged.new, revision, applied);
	d->store.texts = 0;
	adopt_policy(d, &d->staged.policy, d->staged.cause, d->staged.object, applied);
	policies_unstage(d);
	return r;
}

/* ---- Rollback -------------------------------------------------------------------------------- */

int policies_rollback(struct dfwd *d, uint32_t generation, const json_t *notes,
		      struct applied *applied, uint32_t *from, struct policy_errors *errors)
{
	_cleanup_json_ json_t *bundle = NULL;
	char cause[32];
	int r;

	*from = generation ? generation : store_former(&d->store);
	if (!*from) {
		return fail(-ENOENT, "there is no generation before the active one");
	}
	r = store_load(&d->store, *from, &bundle);
	if (r < 0)
		return r;
	snprintf(cause, sizeof(cause), "rollback to %u", *from);
	json_object_del(bundle, "applied_at");
	json_object_del(bundle, "object");
	json_object_del(bundle, "confirm");
	json_object_del(bundle, "comment");
	json_object_update(bundle, (json_t *)notes);
	json_object_set_new(bundle, "force", json_true());
	return policies_apply(d, bundle, cause, applied, errors);
}

/* ---- On trial -------------------------------------------------------------------------------- */

/* The generation keeps its number but now means the former texts, so each host reverts on its
 * own. */
static int go_back(struct dfwd *d)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_json_ json_t *saved = NULL;
	struct policy_errors errors = {};
	struct policy *policy = NULL;
	int r = store_load(&d->store, d->store.active, &saved);

	if (r == 0)
		r = store_end_trial(&d->store, saved);
	if (r == 0)
		r = parse_bundle(saved, &policy, &errors);
	if (r == 0) {
		include_all(d);
		r = prepare_policy(d, policy, d->store.active, &revision, &errors);
	}
	if (r == 0)
		r = revision_commit(revision);
	for (size_t i = 0; i < errors.nr; i++)
		log_error("%s: %s", errors.list[i].file, errors.list[i].text);
	policy_errors_free(&errors);
	if (r == 0) {
		struct policy *former = d->policy;

		d->policy = TAKE_PTR(policy);
		policy_free(former);
		groups_settle(d);
	} else {
		leave_out_again(d);
	}
	policy_free(policy);
	return r;
}

void policies_tick(struct dfwd *d)
{
	uint32_t generation = d->store.active;

	if (!d->store.trial_ms || boot_ms() < d->store.trial_ms)
		return;
	if (go_back(d) < 0) {
		log_error("policy generation %u was not confirmed, but cannot be taken back: %s",
			  generation, failure_text(-EIO));
		d->store.trial_ms = boot_ms() + AGAIN_MS;
		return;
	}
	d->store.trial_ms = 0;
	log_notice("nobody has confirmed policy generation %u: the former policy is in force again",
		   generation);
	events_publish(d, EVENT_TOPIC_DAEMON, "policy",
		       json_pack("{s:I, s:s}", "generation", (json_int_t)generation, "cause",
				 "not confirmed"));
}

void policies_follow_time(struct dfwd *d)
{
	int64_t now = time(NULL);

	if (!d->policy || now < policy_next_time(d->policy) ||
	    !policy_set_time(d->policy, &host_zones, 0, now))
		return;
	log_notice("the policy changes: the times of some rules have begun or ended");
	/* The compiled tables have the former rules. */
	live_forget(d->live);
	if (vports_realise(d) < 0)
		log_error("the rules for the current time cannot be brought into force");
}

/* Call it before the texts are parsed. A trial that has expired meanwhile counts as unconfirmed. */
static int resume_trial(struct dfwd *d, json_t *saved)
{
	d->store.trial_ms = trial_resume_ms(saved);
	if (d->store.trial_ms > 1) {
		keeper_start(d->store.active, d->store.trial_ms);
		return 0;
	}
	if (!d->store.trial_ms)
		return 0;
	d->store.trial_ms = 0;
	log_notice("nobody has confirmed policy generation %u: the former policy comes into force",
		   d->store.active);
	return store_end_trial(&d->store, saved);
}

/* ---- At a start ------------------------------------------------------------------------------ */

int policies_restore(struct dfwd *d)
{
	_cleanup_json_ json_t *bundle = NULL;
	struct policy_errors errors = {};
	int r;

	if (d->revision.generation && d->revision.generation != d->store.active) {
		r = store_follow_kernel(&d->store, d->revision.generation);
		if (r == -ENOENT && d->revision.generation < d->store.active)
			r = 0;
		else if (r == -ENOENT)
			fail(r,
			     "the kernel enforces policy generation %u, but %s has no such "
			     "generation. Enforcement goes on. Restore the directory, or end "
			     "enforcement by `dfwd -i %s --detach`",
			     d->revision.generation, d->store.dir, d->instance);
		if (r < 0)
			return r;
		log_notice("policy generation %u is in force in the kernel: the disk was out of "
			   "date after a crash",
			   d->store.active);
	}
	store_end_interrupted(&d->store);
	if (!d->store.active)
		return 0;
	r = store_load(&d->store, d->store.active, &bundle);
	if (r == 0)
		r = resume_trial(d, bundle);
	if (r == 0)
		r = bundle_parse(bundle_meant(bundle), &d->policy, &errors);
	if (r == 0 && json_text(bundle, "object"))
		snprintf(d->policy_object, sizeof(d->policy_object), "%s",
			 json_text(bundle, "object"));
	for (size_t i = 0; i < errors.nr; i++)
		log_error("%s:%u:%u: %s", errors.list[i].file, errors.list[i].line,
			  errors.list[i].column, errors.list[i].text);
	policy_errors_free(&errors);
	if (r < 0)
		log_error("policy generation %u cannot be read back from %s", d->store.active,
			  d->store.dir);
	return r;
}
