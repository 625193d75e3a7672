// SPDX-License-Identifier: GPL-2.0
/* Saves each policy generation as a file, and records which one is active. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "api/model/bundle.h"
#include "api/control/control.h"
#include "json.h"
#include "log.h"
#include "policy_store.h"
#include "commit_confirm.h"

static const char *generation_path(const struct policy_store *store, uint32_t generation,
				   char *path)
{
	snprintf(path, PATH_MAX, "%s/%u.json", store->dir, generation);
	return path;
}

static const char *active_path(const struct policy_store *store, char *path)
{
	snprintf(path, PATH_MAX, "%s/active", store->dir);
	return path;
}

/* ---- Reading the disk ------------------------------------------------------------------------ */

/* -EBADMSG: the file holds no number. */
static int read_generation_number(const char *path, uint32_t *generation)
{
	_cleanup_free_ char *text = NULL;
	unsigned long number;
	size_t bytes;
	char *end;
	int r = file_read(path, 64, &text, &bytes);

	if (r < 0)
		return r;
	number = strtoul(text, &end, 10);
	if (end == text || *end != '\n' || number > UINT32_MAX)
		return -EBADMSG;
	*generation = (uint32_t)number;
	return 0;
}

static int read_active(struct policy_store *store)
{
	char path[PATH_MAX];
	int r = read_generation_number(active_path(store, path), &store->active);

	if (r == -ENOENT)
		return 0;
	if (r == -EBADMSG)
		fail(r, "%s: does not hold the number of a generation", path);
	else if (r < 0)
		fail_errno(r, "%s", path);
	return r;
}

int store_open(struct policy_store *store, const char *state_dir)
{
	_cleanup_free_ uint32_t *saved = NULL;
	int r;

	*store = (struct policy_store){};
	snprintf(store->dir, sizeof(store->dir), "%s/policy", state_dir);
	r = directory_make(store->dir, 0700);
	if (r < 0)
		return fail_errno(r, "%s", store->dir);
	r = saved_generations(store->dir, &saved);
	if (r < 0)
		return r;
	if (r > 0)
		store->last = saved[0];
	r = read_active(store);
	if (store->active > store->last)
		store->last = store->active;
	return r;
}

int store_load(const struct policy_store *store, uint32_t generation, json_t **bundle)
{
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	json_error_t error;
	size_t bytes;
	int r = file_read(generation_path(store, generation, path), CONTROL_MAX_BYTES, &text,
			  &bytes);

	if (r == -ENOENT)
		return fail(r, "there is no generation %u on disk (any more)", generation);
	if (r < 0)
		return fail_errno(r, "%s", path);
	*bundle = json_loadb(text, bytes, JSON_ALLOW_NUL, &error);
	if (!*bundle)
		return fail(-EBADMSG, "%s:%d:%d: %s", path, error.line, error.column, error.text);
	return 0;
}

/* ---- The end of a commit-confirm ------------------------------------------------------------- */

static const char *spare_path(const struct policy_store *store, char *path)
{
	snprintf(path, PATH_MAX, "%s/reverted", store->dir);
	return path;
}

static int write_saved(const char *path, const json_t *saved)
{
	size_t bytes;
	_cleanup_free_ char *text = json_compact(saved, &bytes);

	if (!text)
		return -ENOMEM;
	return file_replace(path, text, bytes);
}

void store_prepare_end(const struct policy_store *store)
{
	_cleanup_json_ json_t *saved = NULL;
	char path[PATH_MAX];

	if (store_load(store, store->active, &saved) < 0)
		return;
	confirm_end(saved, json_number(json_object_get(saved, "confirm"), "until"));
	write_saved(spare_path(store, path), saved);
}

/* Renames the file of store_prepare_end() into place, if it was made from `saved`. */
static bool use_spare(const struct policy_store *store, const json_t *saved)
{
	char spare[PATH_MAX], path[PATH_MAX];
	_cleanup_json_ json_t *ended =
		json_load_file(spare_path(store, spare), JSON_ALLOW_NUL, NULL);

	return json_number(ended, "generation") == store->active &&
	       json_number(json_object_get(ended, "confirm"), "boot_ms") ==
		       json_number(json_object_get(saved, "confirm"), "boot_ms") &&
	       rename(spare, generation_path(store, store->active, path)) == 0;
}

int store_save_end(struct policy_store *store)
{
	_cleanup_json_ json_t *saved = NULL;
	char path[PATH_MAX];
	int r;

	if (!store->end_unsaved)
		return 0;
	r = store_load(store, store->active, &saved);
	if (r < 0)
		return r;
	confirm_end(saved, time(NULL));
	r = write_saved(generation_path(store, store->active, path), saved);
	if (r < 0 && !use_spare(store, saved))
		return r;
	store->end_unsaved = false;
	unlink(spare_path(store, path));
	return 0;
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

/* Does the generation's file have the bundle's object, and is it `lost` or not? */
static bool is_saved_as(const char *path, const json_t *bundle, bool lost)
{
	_cleanup_json_ json_t *saved = json_load_file(path, JSON_ALLOW_NUL, NULL);

	return json_equal(json_object_get(saved, "object"), json_object_get(bundle, "object")) &&
	       (json_object_get(saved, "lost") != NULL) == lost;
}

int store_save(struct policy_store *store, uint32_t number, const json_t *bundle)
{
	_cleanup_json_ json_t *json =
		generation_json(number, bundle, json_text_or(bundle, "cause", "cluster"));
	const uint32_t was = (uint32_t)json_number(bundle, "lost");
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	size_t bytes;
	int r;

	if (is_saved_as(generation_path(store, number, path), bundle, was))
		return 0;
	text = json ? json_compact(json, &bytes) : NULL;
	r = text ? file_replace(path, text, bytes) : -ENOMEM;
	if (r < 0)
		return fail_errno(r, "cannot write generation %u to %s", number, store->dir);
	if (number > store->last)
		store->last = number;
	if (was && was != store->active &&
	    is_saved_as(generation_path(store, was, path), bundle, false))
		unlink(path);
	return 0;
}

static int prepare_active(const struct policy_store *store, uint32_t number,
			  struct prepared_file *prepared)
{
	char path[PATH_MAX], text[16];
	int length = snprintf(text, sizeof(text), "%u\n", number);

	return file_prepare(active_path(store, path), text, (size_t)length, prepared);
}

int store_prepare(struct policy_store *store, uint32_t number, const json_t *bundle,
		  const char *cause, struct new_generation *new)
{
	_cleanup_json_ json_t *json = generation_json(number, bundle, cause);
	size_t bytes;
	_cleanup_free_ char *text = json ? json_compact(json, &bytes) : NULL;
	char path[PATH_MAX];
	int r;

	*new = (struct new_generation){.number = number,
				       .confirm_ms = commit_confirm_until_ms(bundle)};
	if (text)
		r = file_prepare(generation_path(store, number, path), text, bytes, &new->bundle);
	else
		r = -ENOMEM;
	if (r == 0)
		r = prepare_active(store, number, &new->active);
	if (r < 0)
		return fail_errno(r, "cannot write generation %u to %s", number, store->dir);
	if (number > store->last)
		store->last = number;
	return 0;
}

int store_place(struct new_generation *new)
{
	int r = file_commit(&new->bundle);

	new->placed = r == 0;
	if (r < 0)
		return fail_errno(r, "cannot rename %s", new->bundle.temporary);
	return 0;
}

void store_abort(const struct policy_store *store, struct new_generation *new)
{
	/* Discard the prepared `active` last: after a crash, it tells the next start to clean
	 * up. */
	if (new->placed &&new->number != store->active)
		unlink(new->bundle.path);
	file_discard(&new->bundle);
	file_discard(&new->active);
	*new = (struct new_generation){};
}

static void trim_revisions(const struct policy_store *store)
{
	_cleanup_free_ uint32_t *saved = NULL;
	const int nr = saved_generations(store->dir, &saved);
	char path[PATH_MAX];

	for (int i = POLICY_REVISIONS_KEPT; i < nr; i++)
		if (saved[i] != store->active)
			unlink(generation_path(store, saved[i], path));
}

int store_commit(struct policy_store *store, struct new_generation *new)
{
	int r = file_commit(&new->active);
	char path[PATH_MAX];

	if (store->confirm_ms || store->end_unsaved)
		unlink(spare_path(store, path));
	store->end_unsaved = false;
	/* The kernel already enforces it, so it stays active even after an error. */
	store->active = new->number;
	store->confirm_ms = new->confirm_ms;
	*new = (struct new_generation){};
	if (r < 0)
		return fail_errno(r, "generation %u is active, but cannot be marked so on disk",
				  store->active);
	trim_revisions(store);
	return 0;
}

int store_follow_kernel(struct policy_store *store, uint32_t generation)
{
	_cleanup_prepared_ struct prepared_file prepared = {};
	char path[PATH_MAX];
	int r;

	if (generation > store->last)
		store->last = generation;
	if (access(generation_path(store, generation, path), F_OK) < 0)
		return -errno;
	r = prepare_active(store, generation, &prepared);
	if (r == 0)
		r = file_commit(&prepared);
	if (r < 0)
		return fail_errno(r, "cannot write %s", active_path(store, path));
	store->active = generation;
	return 0;
}

void store_end_interrupted(struct policy_store *store)
{
	char active[PATH_MAX], path[PATH_MAX], prepared[PATH_MAX + 8];
	uint32_t generation = 0;
	int r;

	snprintf(active, sizeof(active), "%s/active.new", store->dir);
	r = read_generation_number(active, &generation);
	if (r == -ENOENT)
		return;
	if (generation > store->last)
		store->last = generation;
	/* If the prepared file still exists, it has replaced nothing. A file of that number then
	 * stems from an earlier cluster, and stays. */
	snprintf(prepared, sizeof(prepared), "%s.new", generation_path(store, generation, path));
	if (unlink(prepared) < 0 && generation != store->active)
		unlink(path);
	unlink(active);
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
