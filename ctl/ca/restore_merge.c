// SPDX-License-Identifier: GPL-2.0
/*
 * Merges a backup with the state that is still on the host, so that a restore does not undo a later
 * quarantine, block or revocation. See "Recovery" in docs/dev/sync-design.md.
 *
 * The "present" state is the one on the host. The "restored" state is the unpacked backup, into
 * which the parts worth keeping are copied.
 */
#include <sodium.h>

#include "common/base/dict.h"
#include "libdfw/model/vports/quarantine.h"
#include "libdfw/store/followed.h"
#include "libdfw/store/devices.h"
#include "libdfw/store/members.h"
#include "libdfw/store/policies.h"
#include "libdfw/store/recovery.h"
#include "libdfw/store/sync_db.h"
#include "libdfw/store/machines.h"
#include "libdfw/store/tokens.h"
#include "libdfw/store/vports.h"
#include "ctl/cli/output.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "ctl/ca/restore_merge.h"
#include "sync/secure/identity.h"

#define STARTS_AHEAD 1000 /* assumed upper bound on dfwsyncd's starts since the backup */

struct host_state {
	const char *folder;
	struct db *db;	 /* state.db, in which single tables may be damaged; NULL: unreadable */
	struct db *sync; /* sync.db; NULL: missing or damaged */
	json_t *vports;	 /* this host's vports by uuid, before the merge; NULL: damaged */
	bool is_stale;	 /* state.db has lost its latest changes */
};

struct merge {
	struct arena arena;
	struct host_state present, restored;
	bool same_member; /* both states belong to the same host of the same cluster */
	bool continues;	  /* the present state is intact, of the same host, and newer */
	bool kernel_enforces;
	uint32_t kernel_generation;
	bool keeps_vports, keeps_policies;
	struct string_list report;
};

static void merge_free(struct merge *merge)
{
	db_close(&merge->present.db);
	db_close(&merge->present.sync);
	db_close(&merge->restored.db);
	db_close(&merge->restored.sync);
	arena_free(&merge->arena);
}

/* ---- Reading both states --------------------------------------------------------------------- */

static bool is_in_cluster(const struct host_state *state)
{
	return directory_has(state->folder, CONTROL_CLUSTER_FILE);
}

static bool has_intact_table(const struct host_state *state, const char *table)
{
	return state->db && db_check(state->db, table) == 0;
}

static json_t *read_vports(struct arena *arena, struct db *db)
{
	_cleanup_cursor_ struct vport_cursor cursor = store_own_vports(db);
	json_t *vports = arena_take_json(arena, must_have(json_object()));

	while (vport_cursor_next(&cursor))
		recovery_add_vport(vports, cursor.spec);
	if (cursor.query.error < 0)
		return NULL;
	return vports;
}

/* Opens the host's present state. Damage is no error here: it is a common reason for a restore. */
static void open_present(struct arena *arena, struct host_state *state)
{
	char path[PATH_MAX];

	db_open_readonly(path_in(state->folder, SYNC_DB_FILE, path), &sync_db_format, &state->sync);
	if (state->sync && db_check(state->sync, NULL) < 0)
		db_close(&state->sync);
	if (state_db_read_at(state->folder, &state->db) < 0)
		return;
	state->is_stale = state_db_check_mark(state->folder, state->db) < 0;
	if (state->is_stale || store_check_vports(state->db) < 0)
		return;
	if (has_intact_table(state, "vport_keys") && has_intact_table(state, "vport_conflicts"))
		state->vports = read_vports(arena, state->db);
}

static int open_restored(struct arena *arena, struct host_state *state)
{
	char path[PATH_MAX];
	int r = state_db_open(state->folder, &state->db);

	if (r < 0)
		return r;
	state->vports = read_vports(arena, state->db);
	if (!state->vports)
		return fail(-EBADMSG, "its vports are damaged");
	r = directory_make(path_in(state->folder, "sync", path), 0700);
	if (r < 0)
		return fail_errno(r, "%s", path);
	return db_open(path_in(state->folder, SYNC_DB_FILE, path), &sync_db_format, &state->sync);
}

static uint32_t active_generation(const struct host_state *state)
{
	struct saved_generations generations;

	if (!state->db || saved_generations_read(state->db, &generations) < 0)
		return 0;
	return generations.active;
}

/* Returns a generation, or NULL if it is missing or its tables are damaged. */
static struct policy_generation *read_policy(struct arena *arena, const struct host_state *state,
					     uint32_t generation)
{
	struct policy_generation *saved = arena_new(arena, struct policy_generation, 1);

	if (!has_intact_table(state, "revisions") || !has_intact_table(state, "bundles") ||
	    !has_intact_table(state, "blocks"))
		return NULL;
	if (saved_policy_read(state->db, generation, arena, saved) < 0)
		return NULL;
	return saved;
}

static struct policy_generation *active_policy(struct arena *arena, const struct host_state *state)
{
	return read_policy(arena, state, active_generation(state));
}

static bool has_intact_members(const struct host_state *state)
{
	struct group_members members = {};
	const int r = saved_members_read(state->db, &members);

	group_members_close(&members);
	return r == 0 && has_intact_table(state, "members");
}

/* Returns the first of `names` that is no vport of the state, or NULL. */
static const char *first_missing_vport(const struct host_state *state,
				       const struct string_list *names)
{
	list_for_each (name, names) {
		_cleanup_spec_ struct vport_spec *spec = NULL;

		if (state->vports)
			store_get_vport(state->db, *name, &spec);
		if (!spec)
			return *name;
	}
	return NULL;
}

/* ---- Deciding what stays --------------------------------------------------------------------- */

static bool is_same_member(const struct merge *merge)
{
	_cleanup_identity_ struct identity *present = NULL, *saved = NULL;
	char path[PATH_MAX];

	return identity_load(path_in(merge->present.folder, "cluster", path), &present) == 0 &&
	       identity_load(path_in(merge->restored.folder, "cluster", path), &saved) == 0 &&
	       present->certificate.host == saved->certificate.host &&
	       trust_bundle_follows(&saved->trust_bundle, &present->trust_bundle) != -EXDEV;
}

static bool continues_backup(const struct merge *merge)
{
	const struct host_state *present = &merge->present, *restored = &merge->restored;
	const int64_t saved_changes = store_vport_changes(restored->db);
	const json_t *vport;
	const char *uuid;

	if (!present->vports || recovery_is_pending(present->db) || !has_intact_members(present))
		return false;
	if (store_vport_changes(present->db) < MAX(saved_changes, 1))
		return false;
	if (is_in_cluster(restored))
		return merge->same_member;
	/* A host outside a cluster has no identity, so it is known by the uuids of its vports. */
	json_object_foreach (present->vports, uuid, vport)
		if (json_object_get(restored->vports, uuid))
			return true;
	return false;
}

static int refuse_lost_state(void)
{
	return fail(-ESTALE, "the kernel enforces vports or a policy that neither the backup nor "
			     "the disk has: stop the VMs and run `dfwd --detach`, or reboot");
}

/* Chooses between the present vports and the backup's. The choice must include every vport in the
 * kernel, or dfwd would refuse to start. */
static int choose_vports(struct merge *merge, const char *instance)
{
	const char *newer = NULL;
	struct string_list names;

	if (view_vports(instance, &merge->arena, &names) >= 0)
		newer = first_missing_vport(&merge->restored, &names);
	merge->keeps_vports = merge->continues || newer;
	if (newer && first_missing_vport(&merge->present, &names))
		return refuse_lost_state();
	if (newer)
		print_error("note: vport %s is newer than the backup, so the present vports stay",
			    newer);
	return 0;
}

/* Chooses between the present policies and the backup's. The choice must include the policy in the
 * kernel, or dfwd would refuse to start. */
static int choose_policies(struct merge *merge)
{
	const uint32_t generation = merge->kernel_generation;

	if (!merge->kernel_enforces) {
		/* The present vports may need profiles of the present policy. */
		merge->keeps_policies =
			merge->continues && active_policy(&merge->arena, &merge->present);
		return 0;
	}
	if (!generation || read_policy(&merge->arena, &merge->restored, generation))
		return 0;
	if (!read_policy(&merge->arena, &merge->present, generation))
		return refuse_lost_state();
	print_error(
		"note: the active policy is newer than the backup, and stays; `policy rollback` "
		"returns to an earlier one");
	merge->keeps_policies = true;
	return 0;
}

/* ---- state.db. The commit reports any error. ------------------------------------------------- */

static void keep_table(struct merge *merge, const char *table)
{
	if (has_intact_table(&merge->present, table))
		db_copy_table(merge->restored.db, merge->present.db, table);
}

static void add_to_report(struct merge *merge, const char *sentence)
{
	*list_push(&merge->arena, &merge->report) = sentence;
}

/* Keeps the present guards, which block devices that have no vport. Losing one that was set after
 * the backup would leave such devices unfiltered. */
static void keep_guards(struct merge *merge)
{
	_cleanup_json_ json_t *guards = NULL;

	if (has_intact_table(&merge->present, "settings") &&
	    store_get_guards(merge->present.db, &guards) == 0)
		store_set_guards(merge->restored.db, guards);
}

/* Keeps the present list of uplinks. Otherwise an uplink that was added after the backup would no
 * longer be filtered, or would be blocked if its bridge blocks ports without a vport. */
static void keep_uplinks(struct merge *merge)
{
	struct stored_uplink_list uplinks;

	if (!has_intact_table(&merge->present, "settings") ||
	    store_get_uplinks(merge->present.db, &merge->arena, &uplinks) < 0)
		return;
	/* A reinstalled host has no uplinks yet, and gets those of the backup. */
	if (merge->continues || uplinks.nr > 0)
		store_set_uplinks(merge->restored.db, &uplinks);
}

/* The followers' present parts are newer than those of the backup. */
static void keep_followed(struct merge *merge)
{
	struct followed_part_list parts;

	if (has_intact_table(&merge->present, "settings") &&
	    saved_followed_read(merge->present.db, &merge->arena, &parts) == 0 && parts.nr)
		state_set(merge->restored.db, SETTING_FOLLOWED, followed_part_list, &parts);
}

/* The present inventory is newer than that of the backup. */
static void keep_inventory(struct merge *merge)
{
	struct db *db = merge->restored.db, *present = merge->present.db;
	struct machine_list machines, saved;
	struct inventory_log log;

	if (!has_intact_table(&merge->present, "inventory") ||
	    !has_intact_table(&merge->present, "inventory_keys") ||
	    saved_machines_read(present, &merge->arena, &machines) < 0 ||
	    saved_machines_read(db, &merge->arena, &saved) < 0)
		return;
	db_copy_table(db, present, "inventory");
	db_copy_table(db, present, "inventory_keys");
	if (state_get(present, SETTING_INVENTORY_LOG, inventory_log, &merge->arena, &log) == 0)
		state_set(db, SETTING_INVENTORY_LOG, inventory_log, &log);
	if (!record_equal(machine_list, &saved, &machines))
		add_to_report(merge, "the machines outside stay as they are on this disk");
}

static void merge_policies(struct merge *merge)
{
	if (merge->keeps_policies) {
		keep_followed(merge);
		keep_table(merge, "revisions");
		keep_table(merge, "bundles");
		keep_table(merge, "blocks");
		keep_table(merge, "staged_policy");
	} else if (merge->kernel_generation < active_generation(&merge->restored)) {
		/* Delete the generation that the kernel enforces, or dfwd would prefer it to the
		 * restored one. */
		saved_policy_delete(merge->restored.db, merge->kernel_generation,
				    REVISION_INACTIVE);
	}
}

/* An intact host that still enforces is as up to date as after a restart of its daemons. */
static bool must_catch_up(const struct merge *merge)
{
	return is_in_cluster(&merge->restored) && !(merge->continues && merge->kernel_enforces);
}

static bool knows_tokens(const struct host_state *state)
{
	return !state->is_stale && has_intact_table(state, "tokens") &&
	       has_intact_table(state, "suspended_tokens") &&
	       (saved_tokens_ever(state->db) || is_in_cluster(state));
}

/* The present API tokens stay. Those that only the backup has were revoked, if the present state
 * descends from it, and are suspended otherwise. All of a member's are suspended until another host
 * has told it of later revocations. */
static void merge_tokens(struct merge *merge)
{
	const bool is_known = knows_tokens(&merge->present);
	struct db *db = merge->restored.db;

	if (is_known && merge->continues)
		suspended_tokens_clear(db);
	else
		saved_tokens_suspend(db);
	if (is_known)
		saved_tokens_copy(db, merge->present.db);
	if (must_catch_up(merge))
		saved_tokens_suspend(db);
	else if (suspended_tokens_exist(db))
		add_to_report(merge, TOKENS_SUSPENDED_TEXT);
}

/* The present quarantines stay. Those of the backup return, unless the present state descends from
 * it, and so knows which of them have ended. */
static void merge_quarantines(struct merge *merge)
{
	_cleanup_dict_ struct string_set ids = {};
	struct quarantine_list list, saved = {};

	if (state_get(merge->present.db, SETTING_QUARANTINES, quarantine_list, &merge->arena,
		      &list) < 0)
		return;
	if (!merge->continues && !list.nr)
		return;
	if (!merge->continues)
		state_get(merge->restored.db, SETTING_QUARANTINES, quarantine_list, &merge->arena,
			  &saved);
	list_for_each (one, &list)
		string_set_add(&ids, one->id);
	list_for_each (one, &saved)
		if (!dict_has(&ids, one->id))
			*list_push(&merge->arena, &list) = *one;
	state_set(merge->restored.db, SETTING_QUARANTINES, quarantine_list, &list);
}

/* Keeps the present audit log. Only a host that has none gets the backup's. */
static void merge_audit_log(struct merge *merge)
{
	struct db *db = merge->present.db;
	int64_t found;

	if (db && db_get_int(db, &found, "SELECT 1 FROM audit WHERE NOT failures") == 0) {
		keep_table(merge, "audit");
		keep_table(merge, "audit_gaps");
	}
}

/* Saves the report, and makes dfwd block a member's VMs until it has caught up with its cluster. */
static void begin_recovery(struct merge *merge)
{
	struct db *db = merge->restored.db;
	json_t *vports = merge->restored.vports;

	if (merge->keeps_vports)
		vports = merge->present.vports;
	if (must_catch_up(merge))
		state_set(db, SETTING_RECOVERY_PENDING, json, &vports);
	else
		state_unset(db, SETTING_RECOVERY_PENDING);
	recovery_report_vports(&merge->arena, &merge->report, merge->restored.vports, vports);
	state_set(db, SETTING_RECOVERY_REPORT, string_list, &merge->report);
}

static int merge_state_db(struct merge *merge)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct db *db = merge->restored.db;
	int r = db_begin(db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	if (merge->keeps_vports)
		store_copy_vports(db, merge->present.db);
	if (merge->present.db)
		merge_quarantines(merge);
	if (has_intact_table(&merge->present, "migrated_vports"))
		store_merge_migrated(db, merge->present.db);
	if (merge->continues) {
		keep_guards(merge);
		keep_inventory(merge);
		keep_table(merge, "members");
		add_to_report(merge, "blocks and members of groups stay as they are on this disk");
	}
	keep_uplinks(merge);
	merge_policies(merge);
	merge_tokens(merge);
	merge_audit_log(merge);
	begin_recovery(merge);
	return db_commit(&transaction);
}

/* ---- sync.db --------------------------------------------------------------------------------- */

/* Appends the cluster log of `from`. dfwsyncd ignores duplicate entries. */
static int append_log(struct db *db, struct db *from)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_query_ struct db_query query = db_query(from, "SELECT line FROM log ORDER BY id");
	int r = db_begin(db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	while (db_next(&query))
		db_run(db, "INSERT INTO log (line) VALUES (?)", DB_TEXT(db_text(&query, 0)));
	if (query.error < 0)
		return query.error;
	return db_commit(&transaction);
}

static int merge_sync_db(struct merge *merge)
{
	struct db *db = merge->restored.sync, *present = merge->present.sync;
	int r = 0;

	if (!present)
		return 0;
	/* Keep the present sync.db. The backup's would return the member to an old policy. */
	if (merge->same_member && (merge->continues || merge->keeps_policies))
		return db_restore(db, present);
	if (merge->same_member)
		r = append_log(db, present);
	if (r == 0 && merge->keeps_vports)
		r = db_copy_table(db, present, "ledger");
	return r;
}

/* Advances the counter of dfwsyncd's starts, since other hosts could miss a restart that reuses a
 * number (I4 in docs/dev/sync-design.md). A random amount is added, so that two restores of one
 * backup get different numbers. */
static int skip_starts(struct db *sync)
{
	const uint64_t starts = sync_db_number(sync, SYNC_INCARNATION) + STARTS_AHEAD +
				randombytes_uniform(STARTS_AHEAD);

	return sync_db_set(sync, DB_WRITE, SYNC_INCARNATION, DB_INT(starts));
}

/* ---- Revocations and the CA ------------------------------------------------------------------ */

/* Keeps this member's present key and certificate, if they are newer than the backup's. */
static int keep_certificate(const char *present, const char *restored, struct identity *saved)
{
	_cleanup_identity_ struct identity *self = NULL;
	int r;

	if (identity_load(present, &self) < 0 ||
	    self->certificate.host != saved->certificate.host ||
	    self->certificate.serial <= saved->certificate.serial)
		return 0;
	saved->certificate = self->certificate;
	r = identity_keep_next_secret(restored, &self->secret);
	if (r == 0)
		r = identity_keep_certificate(restored, &self->certificate);
	if (r == 0)
		r = identity_take_next_secret(restored);
	return r;
}

bool restore_trusts_ca(const char *folder, const struct trust_bundle *trust_bundle,
		       struct public_key *newest)
{
	_cleanup_free_ struct secret_key *keys = NULL;
	char path[PATH_MAX];
	bool is_whole;
	size_t nr;

	if (file_read(path_in(folder, "ca.key", path), TRUST_BUNDLE_KEYS * sizeof(*keys),
		      (char **)&keys, &nr) < 0 ||
	    nr < sizeof(*keys))
		return false;
	is_whole = secret_key_whole(keys) && nr % sizeof(*keys) == 0;
	*newest = secret_key_public(keys);
	sodium_memzero(keys, nr);
	return is_whole && trust_bundle_trusts(trust_bundle, newest);
}

/* Keeps the present keys of the CA, which may have come to this host or been rotated after the
 * backup. Its other files stay if the backup lacks them. */
static int keep_ca(const struct merge *merge, const struct trust_bundle *trust_bundle)
{
	static const char *const files[] = {"ca.key", "hosts.json", "trust-bundle", "api-ca.key",
					    "api-ca.pem"};
	char present[PATH_MAX], restored[PATH_MAX], from[PATH_MAX], to[PATH_MAX];
	struct public_key key;
	int r;

	if (!restore_trusts_ca(path_in(merge->present.folder, "ca", present), trust_bundle, &key))
		return 0;
	r = directory_make(path_in(merge->restored.folder, "ca", restored), 0700);
	if (r < 0)
		return r;
	unlink(path_in(restored, "ca.key", to));
	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		r = link(path_in(present, files[i], from), path_in(restored, files[i], to));
		if (r < 0 && errno != ENOENT && errno != EEXIST)
			return -errno;
	}
	return 0;
}

/* Keeps the revocations that this host has learned since the backup, and the cluster's CA. */
static int merge_trust(const struct merge *merge)
{
	_cleanup_free_ struct trust_bundle *known = must_have(malloc(sizeof(*known)));
	_cleanup_identity_ struct identity *saved = NULL;
	char present[PATH_MAX], restored[PATH_MAX];
	int r;

	path_in(merge->present.folder, "cluster", present);
	path_in(merge->restored.folder, "cluster", restored);
	if (identity_load(restored, &saved) < 0 || identity_load_trust_bundle(present, known) < 0 ||
	    trust_bundle_merge(known, &saved->trust_bundle) < 0)
		return 0;
	r = keep_certificate(present, restored, saved);
	/* With a certificate that is no longer admitted, dfwsyncd could not fetch its renewal. */
	if (r == 0 && trust_bundle_admits(known, &saved->certificate) == 0)
		r = identity_keep_trust_bundle(restored, known);
	if (r == 0)
		r = keep_ca(merge, known);
	if (r < 0)
		return fail_errno(r, "cannot keep the present revocations and the CA");
	return 0;
}

/* ---- The result ------------------------------------------------------------------------------ */

/* Whether the merged state has the present vports, members of groups, and policy. */
static bool keeps_all_verdicts(struct merge *merge)
{
	const struct policy_generation *present = active_policy(&merge->arena, &merge->present);
	const struct policy_generation *restored = active_policy(&merge->arena, &merge->restored);

	return merge->continues && present && restored &&
	       record_equal(policy_generation, present, restored);
}

/* dfwd is stopped, so it cannot check whether the restore would lock the operator out. Refuses the
 * restore if a vport that filters the host's own traffic could enforce anything but what it
 * enforces now. */
static int check_lockout(struct merge *merge)
{
	_cleanup_cursor_ struct vport_cursor cursor = store_own_vports(merge->restored.db);

	if (keeps_all_verdicts(merge))
		return 0;
	while (vport_cursor_next(&cursor))
		if (spec_is_host(cursor.spec) && cursor.spec->host.confirmed)
			return fail(-ENOLINK,
				    "risk of a lockout: vport %s would filter this host's own "
				    "traffic by the backup's policy and blocks; give "
				    "--force=lockout if "
				    "they admit you, or if you have a console",
				    cursor.spec->name);
	return cursor.query.error;
}

int restore_merge(const char *instance, const char *present, const char *restored, bool force)
{
	_cleanup_(merge_free) struct merge merge = {.present.folder = present,
						    .restored.folder = restored};
	struct dfw_revision revision;
	int r = open_restored(&merge.arena, &merge.restored);

	if (r < 0)
		return r;
	open_present(&merge.arena, &merge.present);
	merge.same_member = is_same_member(&merge);
	merge.continues = continues_backup(&merge);
	merge.kernel_enforces = view_active(instance, &revision) == 0;
	if (merge.kernel_enforces)
		merge.kernel_generation = revision.generation;

	r = choose_vports(&merge, instance);
	if (r == 0)
		r = choose_policies(&merge);
	if (r == 0)
		r = merge_state_db(&merge);
	if (r == 0)
		r = merge_sync_db(&merge);
	if (r == 0)
		r = skip_starts(merge.restored.sync);
	if (r == 0 && !force)
		r = check_lockout(&merge);
	if (r == 0)
		r = merge_trust(&merge);
	return r;
}
