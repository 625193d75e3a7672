// SPDX-License-Identifier: GPL-2.0
/* Saves each policy generation before the kernel gets it, and records which one is active.
 *
 * A generation is a numbered version of the policy. It is first saved as prepared, and is marked as
 * active once the kernel has it. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "api/model/bundle.h"
#include "api/store/policies.h"
#include "json.h"
#include "log.h"
#include "policy_store.h"
#include "commit_confirm.h"

int store_load(const struct policy_store *store, uint32_t generation, json_t **bundle)
{
	int r = saved_policy_read(store->instance->db, generation, bundle);

	if (r == -ENOENT)
		return fail(r, "there is no generation %u on disk (any more)", generation);
	return r;
}

/* ---- Following the kernel -------------------------------------------------------------------- */

static int write_revert(const struct policy_store *store)
{
	_cleanup_json_ json_t *saved = NULL;
	int r = store_load(store, store->active, &saved);

	if (r < 0)
		return r;
	confirm_end(saved, time(NULL));
	return saved_policy_write(store->instance->db, saved, REVISION_ACTIVE);
}

int store_flush(struct policy_store *store)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r;

	if (!store->active_unsaved && !store->revert_unsaved)
		return 0;
	r = db_begin(store->instance->db, DB_URGENT, &transaction);
	if (r == 0 && store->active_unsaved)
		r = saved_policy_activate(store->instance->db, store->active);
	if (r == 0 && store->revert_unsaved)
		r = write_revert(store);
	if (r == 0)
		r = db_commit(&transaction);
	if (r < 0)
		return r;
	store->active_unsaved = false;
	store->revert_unsaved = false;
	return 0;
}

/* Takes the kernel's generation as the active one, unless a restore has brought a newer one. */
static int follow_kernel(struct policy_store *store, uint32_t generation)
{
	const bool is_saved =
		generation == store->prepared ||
		generation == saved_generation_below(store->instance->db, generation + 1);

	if (!is_saved && generation < store->active)
		return 0;
	if (!is_saved)
		return fail(-ENOENT,
			    "the kernel enforces policy generation %u, but " STATE_DB_FILE
			    " has no such generation",
			    generation);
	log_notice("policy generation %u is active in the kernel: the disk was out of date after a "
		   "crash",
		   generation);
	if (generation == store->prepared)
		store->prepared = 0;
	store->active = generation;
	store->active_unsaved = true;
	store_flush(store);
	return 0;
}

int store_open(struct policy_store *store, const struct instance *instance, uint32_t in_kernel)
{
	struct saved_generations saved;
	int r = saved_generations_read(instance->db, &saved);

	*store = (struct policy_store){
		.instance = instance,
		.active = saved.active,
		.prepared = saved.prepared,
		.last = MAX(saved.highest, in_kernel),
	};
	if (r == 0 && in_kernel && in_kernel != store->active)
		r = follow_kernel(store, in_kernel);
	store_abort(store);
	return r;
}

/* ---- A new generation ------------------------------------------------------------------------ */

static json_t *generation_json(uint32_t number, const json_t *bundle, const char *cause)
{
	const char *at = json_text(bundle, "applied_at");
	char now[32];

	return json_pack(
		"{s:I, s:s, s:s, s:O*, s:O*, s:O, s:O, s:O*, s:O*, s:O*, s:O*}", "generation",
		(json_int_t)number, "applied_at", at ? at : time_text(time(NULL), now), "cause",
		cause, "who", json_object_get(bundle, "who"), "comment",
		json_object_get(bundle, "comment"), "main", json_object_get(bundle, "main"),
		"files", json_object_get(bundle, "files"), "object",
		json_object_get(bundle, "object"), "confirm", json_object_get(bundle, "confirm"),
		"started", json_object_get(bundle, "started"), "lost",
		json_object_get(bundle, "lost"));
}

int store_save(struct policy_store *store, uint32_t number, const json_t *bundle)
{
	_cleanup_json_ json_t *saved =
		generation_json(number, bundle, json_text_or(bundle, "cause", "cluster"));
	_cleanup_transaction_ struct db_transaction transaction = {};
	const uint32_t old_number = (uint32_t)json_number(bundle, "lost");
	const char *object = json_text(bundle, "object");
	struct db *db = store->instance->db;
	int r;

	if (!saved)
		return fail(-EINVAL, BUNDLE_FORM_TEXT);
	if (saved_generation_is(db, number, object, old_number != 0))
		return 0;
	r = store_flush(store);
	if (r == 0)
		r = db_begin(db, DB_WRITE, &transaction);
	if (r < 0)
		return r;
	saved_policy_write(db, saved, REVISION_INACTIVE);
	if (saved_generation_is(db, old_number, object, false))
		saved_policy_delete(db, old_number, REVISION_INACTIVE);
	store->last = MAX(store->last, number);
	return db_commit(&transaction);
}

int store_prepare(struct policy_store *store, uint32_t number, const json_t *bundle,
		  const char *cause)
{
	_cleanup_json_ json_t *saved = generation_json(number, bundle, cause);
	_cleanup_transaction_ struct db_transaction transaction = {};
	const unsigned int mode = bundle_rolled_back_to(saved) ? DB_URGENT : DB_WRITE;
	int r = 0;

	if (!saved)
		return fail(-EINVAL, BUNDLE_FORM_TEXT);
	/* If the database still lists the active generation as prepared, correct that first.
	 * Otherwise the newly prepared generation would overwrite it. */
	if (store->active_unsaved)
		r = store_flush(store);
	if (r == 0)
		r = db_begin(store->instance->db, mode, &transaction);
	if (r == 0)
		r = saved_policy_write(store->instance->db, saved, REVISION_PREPARED);
	if (r == 0)
		r = db_commit(&transaction);
	if (r < 0)
		return fail(r == -ENOSPC ? r : -EIO, "cannot write generation %u: %s", number,
			    failure_text(r));
	store->prepared = number;
	store->prepared_confirm_ms = commit_confirm_until_ms(bundle);
	store->last = MAX(store->last, number);
	return 0;
}

/* If the deletion fails, the next generation or the next start repeats it. */
void store_abort(struct policy_store *store)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	const uint32_t number = store->prepared;

	store->prepared = 0;
	if (!number || db_begin(store->instance->db, DB_URGENT | DB_NO_SYNC, &transaction) < 0)
		return;
	saved_policy_delete(store->instance->db, number, REVISION_PREPARED);
	db_commit(&transaction);
}

int store_commit(struct policy_store *store)
{
	int r;

	store->active = store->prepared;
	store->confirm_ms = store->prepared_confirm_ms;
	store->prepared = 0;
	store->active_unsaved = true;
	store->revert_unsaved = false;
	r = store_flush(store);
	if (r < 0)
		return fail(r, "generation %u is active, but cannot be marked so on disk: %s",
			    store->active, failure_text(r));
	return 0;
}

struct policy *store_fallback_policy(const struct policy_store *store)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_json_ json_t *saved = NULL;
	struct policy *policy = NULL;

	if (store->confirm_ms && store_load(store, store->active, &saved) == 0)
		bundle_parse(json_object_get(json_object_get(saved, "confirm"), "previous"),
			     &policy, &errors);
	return policy;
}
