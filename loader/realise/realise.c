// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "hits.h"
#include "live.h"
#include "loader/kernel/maps.h"
#include "api/model/policy_members.h"
#include "loader/state/vports.h"
#include "loader/state/rule_history.h"
#include "log.h"
#include "realise.h"
#include "revision.h"
#include "clock.h"

/* Adds the time elapsed since *since to *us, and restarts *since. */
static void took(uint64_t *us, uint64_t *since)
{
	uint64_t now = monotonic_ns();

	*us += (now - *since) / 1000;
	*since = now;
}

/* ---- Prepare --------------------------------------------------------------------------------- */

void revision_free(struct revision **pointer)
{
	struct revision *revision = *pointer;

	if (!revision)
		return;
	for (size_t i = 0; revision->installed && i < revision->wanted.nr; i++)
		free(revision->installed[i].rules);
	for (size_t i = 0; revision->maps && i < revision->compiled->nr_rulesets; i++)
		row_maps_close(&revision->maps[i]);
	outer_batch_clear(&revision->batch);
	compiled_free(revision->compiled);
	free(revision->vports);
	free(revision->wanted_of);
	free(revision->fit);
	free(revision->of_vport);
	free(revision->installed);
	wanted_free(&revision->wanted);
	free(revision->rulesets);
	free(revision->maps);
	free(revision);
}

void log_policy_errors(struct policy_errors *errors)
{
	for (size_t i = 0; i < errors->nr; i++)
		log_error("%s: %s", errors->list[i].file ?: "policy", errors->list[i].text);
	policy_errors_free(errors);
}

const struct took *revision_took(const struct revision *revision)
{
	return &revision->took;
}

static int list_revision_vports(struct revision *revision)
{
	_cleanup_free_ const struct vport_spec **specs =
		calloc(revision->wanted.nr + 1, sizeof(const struct vport_spec *));
	size_t nr = 0;

	revision->wanted_of = calloc(revision->wanted.nr + 1, sizeof(*revision->wanted_of));
	if (!specs || !revision->wanted_of)
		return -ENOMEM;
	for (size_t i = 0; i < revision->wanted.nr; i++) {
		if (revision->wanted.list[i].vport && revision->wanted.list[i].vport->left_out)
			continue;
		revision->wanted_of[nr] = i;
		specs[nr++] = revision->wanted.list[i].spec;
	}
	return inventory_list(revision->policy, specs, nr, &revision->realised->remote,
			      &revision->vports, &revision->nr_vports, &revision->reserved);
}

int realised_vports(struct realised *realised, const struct policy *policy,
		    struct policy_vport **vports, size_t *nr)
{
	_cleanup_revision_ struct revision *all = calloc(1, sizeof(*all));
	int r = all ? wanted_list(realised->vports, 0, &all->wanted) : -ENOMEM;

	if (r < 0)
		return r;
	all->realised = realised;
	all->policy = policy;
	r = list_revision_vports(all);
	if (r < 0)
		return r;
	*vports = TAKE_PTR(all->vports);
	*nr = all->nr_vports;
	return 0;
}

static void note_vports(struct revision *revision, const struct compiled_vport *vports, size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		revision->of_vport[revision->wanted_of[vports[i].vport]] = &vports[i];
}

int realised_compile(const struct realised *realised, const struct policy *policy,
		     const struct policy_vport *vports, size_t nr, struct compiled **compiled,
		     struct policy_errors *errors)
{
	size_t nr_members = 0;
	_cleanup_free_ struct policy_member *members = policy_members(
		&realised->members, realised->instance->config.management, policy, &nr_members);

	return members ? policy_compile_with(policy, vports, nr, members, nr_members, compiled,
					     errors)
		       : -ENOMEM;
}

static int compile_revision(struct revision *revision, struct policy_errors *errors)
{
	uint64_t since = monotonic_ns();
	int r = realised_compile(revision->realised, revision->policy, revision->vports,
				 revision->nr_vports, &revision->compiled, errors);

	if (r == 0)
		note_vports(revision, revision->compiled->vports, revision->compiled->nr_vports);
	took(&revision->took.compile_us, &since);
	return r;
}

/* Returns 0 if the active tables can be changed in place, -ENOTSUP if not. */
static int fit(struct revision *revision)
{
	const struct realised *realised = revision->realised;
	size_t nr = 0;
	int r;

	if (!realised->live.compiled || revision->policy != realised->policy ||
	    revision->generation != realised->revision.generation)
		return -ENOTSUP;
	r = compiled_fit_vports(realised->live.compiled, revision->vports, revision->nr_vports,
				&revision->fit, &nr);
	if (r < 0)
		return r;
	revision->in_place = true;
	note_vports(revision, revision->fit, nr);
	return 0;
}

static int prepare_revision(struct realised *realised, const struct policy *policy,
			    uint32_t generation, struct wanted *wanted, struct revision **revision,
			    struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *new = calloc(1, sizeof(*new));
	int r = 0;

	*errors = (struct policy_errors){};
	if (!new)
		return fail_errno(-ENOMEM, "cannot prepare a revision");
	new->realised = realised;
	new->policy = policy;
	new->generation = generation;
	new->wanted = *wanted;
	*wanted = (struct wanted){};
	new->of_vport = calloc(new->wanted.nr + 1, sizeof(*new->of_vport));
	new->installed = calloc(new->wanted.nr + 1, sizeof(*new->installed));
	if (!new->of_vport || !new->installed)
		return fail_errno(-ENOMEM, "cannot prepare a revision");
	if (policy)
		r = list_revision_vports(new) ?: fit(new);
	if (r == -ENOTSUP)
		r = compile_revision(new, errors);
	if (r == 0)
		*revision = TAKE_PTR(new);
	return r == -ENOMEM ? fail_errno(r, "cannot compile the policy") : r;
}

int revision_prepare(struct realised *realised, const struct policy *policy, uint32_t generation,
		     struct revision **revision, struct policy_errors *errors)
{
	_cleanup_wanted_ struct wanted wanted = {};

	return wanted_list(realised->vports, 0, &wanted)
		       ?: prepare_revision(realised, policy, generation, &wanted, revision, errors);
}

int revision_prepare_vports(struct realised *realised, struct wanted *wanted,
			    struct prepared_file *file, struct revision **revision,
			    struct policy_errors *errors)
{
	return vports_prepare_file(realised->instance, wanted, file)
		       ?: prepare_revision(realised, realised->policy,
					   realised->revision.generation, wanted, revision, errors);
}

/* ---- Flip ------------------------------------------------------------------------------------ */

/* Revision numbers wrap after 65535. A flow that was idle for so long must not mistake its old
 * verdict for a current one, so all flows forget their verdicts. */
static int forget_verdicts(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++) {
		int r = object_sweep(vports->object, vports->list[i]->slot, DFW_SWEEP_STALE);

		if (r < 0)
			return fail_errno(r, "vport %s: cannot mark its flows stale",
					  vports->list[i]->spec->name);
	}
	return 0;
}

/* Activates a bank as the next revision. */
static int activate(struct realised *realised, uint32_t generation, uint16_t bank)
{
	struct dfw_revision next = {.generation = generation,
				    .revision = (uint16_t)(realised->revision.revision + 1),
				    .bank = bank};
	int r = 0;

	if (!next.revision) {
		next.revision = 1;
		r = forget_verdicts(realised->vports);
	}
	if (r < 0)
		return r;
	object_activate(realised->object, next);
	realised->revision = next;
	realised->active_since_ns = monotonic_ns();
	return 0;
}

static int flip_revision(struct revision *revision)
{
	struct realised *realised = revision->realised;
	int r = activate(realised, revision->generation, !realised->revision.bank);

	if (r < 0)
		return fail_errno(r, "cannot activate the revision");
	realised->untidy = true;
	realised->unwatched = false;
	return 0;
}

int revision_bump(struct realised *realised)
{
	int r = activate(realised, realised->revision.generation, realised->revision.bank);

	return r < 0 ? fail_errno(r, "cannot have flows decided again by the new rules") : 0;
}

/* ---- After the flip -------------------------------------------------------------------------- */

static void settle_vport(struct realised *realised, struct vport *vport,
			 struct installed_vport *installed)
{
	struct vport previous = *vport;

	vport->same_banks = installed->same_config && installed->same_rules;
	vport->config = installed->config;
	vport->rules = TAKE_PTR(installed->rules);
	memcpy(vport->actions, installed->actions, sizeof(vport->actions));
	if (!installed->same_rules) {
		_cleanup_close_ int hits =
			map_open_inner(realised->object->hits.fd,
				       bank_index(vport->slot, !realised->revision.bank));

		if (hits >= 0 && previous.rules)
			hits_fold(realised->object, vport, hits, previous.rules,
				  previous.config.hits_count);
	}
	free(previous.rules);
	if (!installed->same_config || !installed->same_rules)
		vport_pin_bank(realised->object, vport, realised->revision.bank);
}

static bool counts_move(const struct revision *revision)
{
	for (size_t i = 0; i < revision->wanted.nr; i++)
		if (!revision->installed[i].same_rules)
			return true;
	return false;
}

static void settle(struct revision *revision)
{
	struct realised *realised = revision->realised;

	/* Programs that began before the flip may still count in the previous maps. */
	if (counts_move(revision))
		realised->unwatched = object_grace_period(realised->object) == 0;
	for (size_t i = 0; i < revision->wanted.nr; i++)
		settle_vport(realised, revision->wanted.list[i].vport, &revision->installed[i]);
	if (revision->compiled)
		events_set_rules(realised->events, revision->compiled);
	if (revision->policy != realised->policy)
		rule_history_follow(realised->vports, revision->policy);
}

static void take_specs(struct revision *revision)
{
	revision->realised->vports->news.vports = true;
	for (size_t i = 0; i < revision->wanted.nr; i++) {
		struct wanted_vport *wanted = &revision->wanted.list[i];

		if (!wanted->next)
			continue;
		spec_free(wanted->vport->spec);
		wanted->vport->spec = TAKE_PTR(wanted->next);
		vports_reindex(revision->realised->vports, wanted->vport);
	}
}

/* ---- Commit ---------------------------------------------------------------------------------- */

static int resize_vports(struct revision *revision)
{
	for (size_t i = 0; i < revision->wanted.nr; i++) {
		int r = vport_resize(revision->realised->object, revision->wanted.list[i].vport,
				     revision_profile(revision, i));

		if (r < 0)
			return r;
	}
	return 0;
}

/* Frees the installed tables. If that fails too, the next revision frees them. */
static void undo(struct revision *revision)
{
	outer_batch_clear(&revision->batch);
	if (install_find_use(revision->realised, &revision->use) == 0)
		tables_collect(revision->realised->object, &revision->use);
}

static int install_in_kernel(struct revision *revision)
{
	uint64_t since = monotonic_ns();
	int r = resize_vports(revision);

	if (r == 0)
		r = install_vports(revision);
	took(&revision->took.make_us, &since);
	if (r == 0) {
		r = outer_batch_put(&revision->batch);
		if (r < 0)
			fail_errno(r, "cannot activate the new tables");
	}
	took(&revision->took.put_us, &since);
	return r;
}

/* Builds the new tables beside the active ones, then flips. */
static int commit_rebuilt(struct revision *revision)
{
	struct realised *realised = revision->realised;
	uint64_t since = monotonic_ns();
	int r = realise_tidy(realised);

	if (r == 0)
		r = install_find_use(realised, &revision->use);
	if (r == 0)
		r = install_compiled(revision);
	if (r == 0)
		r = install_fill(revision);
	took(&revision->took.make_us, &since);
	if (r == 0 && revision->changed)
		r = install_in_kernel(revision);
	if (r == 0 && revision->changed)
		r = flip_revision(revision);
	if (r < 0) {
		undo(revision);
		return r;
	}
	since = monotonic_ns();
	if (revision->changed)
		settle(revision);
	else if (revision->compiled)
		events_set_rules(realised->events, revision->compiled);
	if (revision->policy != realised->policy || !realised->listed)
		realised->listed =
			rule_texts_pin(realised->object, revision->policy, revision->generation);
	live_take(&realised->live, revision);
	take_specs(revision);
	took(&revision->took.settle_us, &since);
	return 0;
}

/* Changes the active tables in place, and installs only the vport configs that differ. The configs
 * take effect later, at the flip. That is safe: no decision reads both a vport's config and other
 * vports' rules about its addresses. */
static int commit_in_place(struct revision *revision)
{
	struct realised *realised = revision->realised;
	bool changed = false;
	int r;

	r = install_fill(revision);
	if (r == 0 && revision->changed)
		r = install_in_kernel(revision);
	if (r == 0)
		r = live_change_vports(&realised->live, realised->object, revision->vports,
				       revision->nr_vports, &changed);
	if (r < 0)
		return r;
	r = revision->changed ? flip_revision(revision) : changed ? revision_bump(realised) : 0;
	if (r < 0)
		return r;
	if (revision->changed)
		settle(revision);
	take_specs(revision);
	realised->live.reserved = revision->reserved;
	realised->changes.in_place++;
	return 0;
}

/* The fallback when a change in place does not fit, or would not be atomic for packets. */
static int compile_after_all(struct revision *revision)
{
	struct policy_errors errors;
	int r;

	for (size_t i = 0; i < revision->wanted.nr; i++) {
		free(revision->installed[i].rules);
		revision->installed[i] = (struct installed_vport){};
		revision->of_vport[i] = NULL;
	}
	revision->in_place = false;
	r = compile_revision(revision, &errors);
	for (size_t i = errors.nr; i-- > 0;)
		fail(r, "%s: %s", errors.list[i].file, errors.list[i].text);
	policy_errors_free(&errors);
	return r < 0 ? fail_errno(r, "cannot compile the policy") : 0;
}

int revision_commit(struct revision *revision)
{
	struct realised *realised = revision->realised;
	int r;

	if (revision->in_place) {
		r = commit_in_place(revision);
		if (r != -ENOSPC && r != -ENOTSUP)
			return r;
		realised->changes.no_space += r == -ENOSPC;
		r = compile_after_all(revision);
		if (r < 0)
			return r;
	}
	if (revision->policy && revision->policy == realised->policy)
		realised->changes.rebuilt++;
	return commit_rebuilt(revision);
}

int realise_tidy(struct realised *realised)
{
	struct index_use use;
	int r;

	if (!realised->untidy)
		return 0;
	/* Packets from before the flip may still read the previous tables. */
	if (!realised->unwatched)
		object_grace_period(realised->object);
	r = install_find_use(realised, &use);
	if (r == 0)
		r = tables_collect(realised->object, &use);
	realised->untidy = r < 0;
	return r;
}
