// SPDX-License-Identifier: GPL-2.0
/*
 * backup, restore. A backup is a tar archive, compressed by gzip, whose checksum shows damage:
 *
 *	state/		the instance's state folder, without the flow log
 *	dfwd.conf	dfwd's configuration, if there is one
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "api/control/control.h"
#include "api/control/request.h"
#include "api/model/group_members.h"
#include "api/store/recovery.h"
#include "api/store/vports.h"
#include "api/model/state_format.h"
#include "api/model/tokens.h"
#include "api/model/vport.h"
#include "api/ops/instance.h"
#include "api/store/sync_db.h"
#include "api/store/members.h"
#include "api/store/policies.h"
#include "api/store/tokens.h"
#include "cluster_folder.h"
#include "ctl/cli/client.h"
#include "ctl/cli/options.h"
#include "ctl/cli/output.h"
#include "json.h"
#include "private_file.h"
#include "program.h"
#include "results.h"

#define PREVIOUS       "before-restore" /* in the state folder: the state before the last restore */
#define REPORT_WAIT_MS 30000
#define REPORT_POLL_MS 100
#define TRIES	       10
#define CONFIG_BYTES   (1 << 20)
#define FLOWS	       "flows.db" /* the flow log: large, and always changing */
#define STARTS_AHEAD   1000	  /* the host may have started this often since the backup */

static const char *path_in(const char *folder, const char *file, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%.*s/%s", PATH_MAX - 128, folder, file);
	return path;
}

static bool has_entry(const char *folder, const char *file)
{
	char path[PATH_MAX];

	return access(path_in(folder, file, path), F_OK) == 0;
}

static const char *config_of(const char *instance, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, CONTROL_CONFIG_DIR "/%s.conf", instance);
	return path;
}

static enum exit_status failed_at(const char *path, int r)
{
	complain("%s: %s%s", path, strerror(-r), r == -EACCES ? ": run this as root" : "");
	return EXIT_FAILED;
}

static enum exit_status print_backup(const struct invocation *call, bool ca, const char *text)
{
	if (call->json)
		return print_record(backup_result, .file = given_argument(call), .ca = ca);
	printf("%s: %s\n", given_argument(call), text);
	return EXIT_DONE;
}

/* ---- backup ---------------------------------------------------------------------------------- */

/* Writes a consistent copy of a database of `state` into the folder `copies`. It may be missing. */
static int copy_database(const char *state, const char *copies, const char *file,
			 const struct db_format *format)
{
	_cleanup_db_ struct db *db = NULL, *copy = NULL;
	_cleanup_free_ char *image = NULL;
	char path[PATH_MAX];
	size_t bytes;
	int r = db_open_readonly(path_in(state, file, path), format, &db);

	if (r == -ENOENT)
		return 0;
	if (r == 0)
		r = db_backup(db, &copy);
	if (r == 0)
		r = db_to_image(copy, &image, &bytes);
	if (r == 0)
		r = file_replace(path_in(copies, file, path), image, bytes);
	return r;
}

/* sync.db comes first, so that the vports are at least as new as its SYNC_PUBLISHED says. */
static int copy_databases(const char *state, const char *scratch)
{
	char copies[PATH_MAX], path[PATH_MAX];
	int r = directory_make(path_in(scratch, "state/sync", path), 0700);

	path_in(scratch, "state", copies);
	if (r == 0)
		r = copy_database(state, copies, SYNC_DB_FILE, &sync_db_format);
	return r;
}

/* Returns the exit status of tar, which is 1 if a file has changed meanwhile. */
static int write_archive(const char *instance, const char *state, const char *scratch, int fd)
{
	char config[PATH_MAX];
	const bool configured = access(config_of(instance, config), F_OK) == 0;
	_cleanup_free_ char *real = configured ? realpath(config, NULL) : NULL;

	if (ftruncate(fd, 0) < 0 || lseek(fd, 0, SEEK_SET) < 0)
		return -errno;
	return tool_run(WORDS("tar", "--create", "--sort=name", "--gzip", "--file=-",
			      "--absolute-names", "--hard-dereference", "--warning=no-file-changed",
			      "--warning=no-file-removed", ("--exclude=./" PREVIOUS),
			      ("--exclude=./" FLOWS "*"), "--exclude=./sync",

			      "--transform=s,^/.*,dfwd.conf,;s,^\\.,state,", "--directory", scratch,
			      "state", "--directory", state, ".", real),
			-1, fd);
}

static enum exit_status run_backup(const struct invocation *call)
{
	_cleanup_prepared_ struct prepared_file file = {};
	const char *name = given_argument(call);
	_cleanup_close_ int fd = -1;
	char state[PATH_MAX], scratch[PATH_MAX];
	struct stat old;
	int r;

	if (access(state_path(call->instance, "", state), R_OK) < 0)
		return failed_at(state, -errno);
	if (strcmp(name, "-") == 0 || (lstat(name, &old) == 0 && !S_ISREG(old.st_mode))) {
		complain("%s: a backup holds secret keys, and goes into a regular file", name);
		return EXIT_INPUT;
	}
	fd = private_file_open(name, &file);
	if (fd < 0)
		return failed_at(name, fd);
	/* Beside the backup, since the disk of the state may be full. */
	snprintf(scratch, sizeof(scratch), "%s.XXXXXX", name);
	if (!mkdtemp(scratch))
		return failed_at(name, -errno);
	r = copy_databases(state, scratch);
	for (int tries = 0; r >= 0 && tries < TRIES; tries++) {
		r = write_archive(call->instance, state, scratch, fd);
		if (r != 1)
			break;
	}
	directory_remove(scratch);
	if (r != 0) {
		complain("%s: no backup was made%s", name,
			 r == 1 ? ": the state kept changing; try again" : "");
		return EXIT_FAILED;
	}
	r = fsync(fd) < 0 ? -errno : file_commit(&file);
	if (r < 0)
		return failed_at(name, r);
	if (has_entry(state, "ca/ca.key"))
		return print_backup(call, true,
				    "this host's state and the cluster's CA; keep it secret");
	return print_backup(call, false, "this host's state; keep it secret");
}

/* ---- restore --------------------------------------------------------------------------------- */

/* A link could lead dfwd to any file of the machine. Returns 1 for such an entry. */
static int vet_unpacked(const char *path, const struct stat *entry, int kind, struct FTW *walk)
{
	(void)kind, (void)walk;
	if (!S_ISDIR(entry->st_mode) && !S_ISREG(entry->st_mode))
		return 1;
	return chmod(path, S_ISDIR(entry->st_mode) ? 0700 : 0600) < 0;
}

/* Returns why the unpacked `state` is no backup, or NULL. */
static const char *state_fault(const char *state, bool ca_only)
{
	_cleanup_identity_ struct identity *identity = NULL;
	const int format = state_format_of(state);
	char path[PATH_MAX];

	if (!has_entry(state, STATE_DB_FILE) && !has_entry(state, "policy") &&
	    !has_entry(state, "cluster"))
		return "it has no state of dfw";
	if (format == STATE_FORMAT_UNMARKED)
		return "it is of a release before 0.4.0, and only that release can restore it";
	if (format != STATE_FORMAT)
		return "it has another state format, and needs the release that made it";
	if (ca_only && !has_entry(state, "ca/ca.key"))
		return "it has no CA";
	if (has_entry(state, CONTROL_CLUSTER_FILE) &&
	    identity_load(path_in(state, "cluster", path), &identity) < 0)
		return "the host's key or certificate in it is damaged";
	return NULL;
}

static enum exit_status unpack(const struct invocation *call, const char *folder, const char *state)
{
	const char *name = given_argument(call), *fault;
	_cleanup_close_ int fd = open(name, O_RDONLY | O_CLOEXEC);
	int r;

	if (fd < 0) {
		complain("%s: %s", name, strerror(errno));
		return EXIT_INPUT;
	}
	r = tool_run(WORDS("tar", "--extract", "--gzip", "--file=-", "--no-same-owner",
			   "--warning=no-timestamp", "--directory", folder),
		     fd, -1);
	if (r < 0)
		return EXIT_FAILED;
	if (r)
		fault = "tar cannot unpack it";
	else if (nftw(folder, vet_unpacked, 16, FTW_PHYS))
		fault = "it has links or devices";
	else
		fault = state_fault(state, given(call, "--ca"));
	if (fault) {
		complain("%s: is no usable backup: %s; nothing was changed", name, fault);
		return EXIT_INPUT;
	}
	return EXIT_DONE;
}

/* A start with the number of an earlier one could go unnoticed (I4). Two restores differ, too. */
static int skip_starts(const char *state)
{
	_cleanup_db_ struct db *db = NULL;
	char path[PATH_MAX];
	uint64_t starts;
	int r = db_open(path_in(state, SYNC_DB_FILE, path), &sync_db_format, &db);

	if (r < 0)
		return r;
	starts = sync_db_number(db, SYNC_INCARNATION) + STARTS_AHEAD +
		 randombytes_uniform(STARTS_AHEAD);
	return sync_db_set(db, DB_WRITE, SYNC_INCARNATION, DB_INT(starts));
}

static int copy_ledger(struct db *db, struct db *from)
{
	return db_copy_table(db, from, "ledger");
}

static int copy_token_entries(struct db *db, struct db *from)
{
	_cleanup_query_ struct db_query query =
		db_query(from, "SELECT line FROM log WHERE instr(line, ?) ORDER BY id",
			 DB_TEXT("\"kind\":\"" TOKEN_KIND "\""));
	int r = 0;

	while (r == 0 && db_next(&query))
		r = db_run(db, "INSERT INTO log (line) VALUES (?)", DB_TEXT(db_text(&query, 0)));
	if (r < 0)
		return r;
	return query.error;
}

/* Copies from the present sync.db, if it is intact, into the restored one. */
static int keep_present_sync(const char *live, const char *state,
			     int (*copy)(struct db *db, struct db *from))
{
	_cleanup_db_ struct db *file = NULL, *present = NULL, *restored = NULL;
	char path[PATH_MAX];
	int r;

	if (db_open_readonly(path_in(live, SYNC_DB_FILE, path), &sync_db_format, &file) < 0 ||
	    db_backup(file, &present) < 0)
		return 0;
	r = db_open(path_in(state, SYNC_DB_FILE, path), &sync_db_format, &restored);
	if (r < 0)
		return r;
	return copy(restored, present);
}

/* Opens the database in `folder` for reading. Returns NULL if it is missing or damaged. */
static struct db *open_intact(const char *folder)
{
	struct db *db = NULL;

	if (state_db_read_at(folder, &db) < 0)
		return NULL;
	if (state_db_check_mark(folder, db) < 0 || store_check_vports(db) < 0)
		db_close(&db);
	return db;
}

/* Returns the first of `names` that the state in `folder` lacks, or NULL. */
static const char *vport_lacking(const char *folder, char *const *names, size_t nr)
{
	_cleanup_db_ struct db *db = open_intact(folder);

	for (size_t i = 0; i < nr; i++) {
		_cleanup_spec_ struct vport_spec *spec = NULL;

		store_get_vport(db, names[i], &spec);
		if (!spec)
			return names[i];
	}
	return NULL;
}

/* Lets the restored `state` have the present migrated vports, and with `all` the other vports. */
static int keep_present_vports(const char *live, const char *state, bool all)
{
	_cleanup_db_ struct db *present = open_intact(live), *restored = NULL;
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = state_db_open(state, &restored);

	if (r == 0)
		r = db_begin(restored, DB_WRITE, &transaction);
	if (r < 0 || !present)
		return r;
	store_merge_migrated(restored, present);
	if (all)
		store_copy_vports(restored, present);
	return db_commit(&transaction);
}

/* Lets the restored `state` have the present version of a file. Returns 0 or a negative errno. */
static int keep_present(const char *live, const char *state, const char *file)
{
	char from[PATH_MAX], to[PATH_MAX];

	unlink(path_in(state, file, to));
	if (link(path_in(live, file, from), to) < 0 && errno != ENOENT)
		return -errno;
	return 0;
}

/* keep_present() for a table of state.db. */
static int keep_present_table(const char *live, const char *state, const char *table)
{
	_cleanup_db_ struct db *from = NULL, *to = NULL;
	int r = state_db_read_at(live, &from);

	if (r == 0)
		r = state_db_open(state, &to);
	if (r < 0)
		return r;
	return db_copy_table(to, from, table);
}

/* Whether the state has this generation intact. 0 means its active one. */
static bool has_policy(const char *folder, uint32_t generation)
{
	_cleanup_json_ json_t *bundle = NULL;
	_cleanup_db_ struct db *db = NULL;
	struct saved_generations saved;

	if (state_db_read_at(folder, &db) < 0 || saved_generations_read(db, &saved) < 0)
		return false;
	return saved_policy_read(db, generation ? generation : saved.active, &bundle) == 0;
}

static bool may_have_revoked_tokens(const char *live)
{
	_cleanup_db_ struct db *db = NULL;

	return state_db_read_at(live, &db) == 0 &&
	       (saved_tokens_ever(db) || has_entry(live, CONTROL_CLUSTER_FILE));
}

static bool is_same_member(const char *live, const char *state)
{
	_cleanup_identity_ struct identity *present = NULL, *saved = NULL;
	char path[PATH_MAX];

	return identity_load(path_in(live, "cluster", path), &present) == 0 &&
	       identity_load(path_in(state, "cluster", path), &saved) == 0 &&
	       present->certificate.host == saved->certificate.host &&
	       trust_bundle_follows(&saved->trust_bundle, &present->trust_bundle) != -EXDEV;
}

/* A restore brings no revoked token back, even if no other host knows of the revocation. */
static int keep_present_tokens(const char *live, const char *state)
{
	if (!is_same_member(live, state)) {
		if (may_have_revoked_tokens(live))
			return keep_present_table(live, state, "tokens");
		return 0;
	}
	return keep_present_sync(live, state, copy_token_entries);
}

/* The same member's files of dfwsyncd stay too, or it would go back to its old policy. */
static int keep_present_policies(const char *live, const char *state)
{
	int r = keep_present_table(live, state, "revisions");

	if (r == 0)
		r = keep_present_table(live, state, "policy_texts");
	if (r == 0)
		r = keep_present_table(live, state, "staged_policy");
	if (r < 0 || !is_same_member(live, state))
		return r;
	return keep_present_sync(live, state, db_restore);
}

/* dfwd takes the kernel's generation for the active one, if the disk has that number. */
static void outrank_kernel(const char *state, uint32_t generation)
{
	_cleanup_db_ struct db *db = NULL;
	struct saved_generations saved;

	if (state_db_open(state, &db) == 0 && saved_generations_read(db, &saved) == 0 &&
	    generation < saved.active)
		saved_policy_delete(db, generation, REVISION_INACTIVE);
}

/* A restore does not take the audit log back. A host that has none gets that of the backup. */
static int keep_audit_log(const char *live, const char *state)
{
	_cleanup_db_ struct db *db = NULL;
	int64_t nr = 0;

	if (state_db_read_at(live, &db) == 0)
		db_get_int(db, &nr, "SELECT count(entry) FROM audit WHERE NOT failures");
	if (nr == 0)
		return 0;
	return keep_present_table(live, state, "audit");
}

/* dfwd does not start from a state that lacks a vport or the policy of the kernel. So those parts
 * of the present state stay. */
static enum exit_status keep_enforced(const char *instance, const char *live, const char *state)
{
	struct dfw_revision revision;
	struct dfw_layout layout;
	char **names = NULL;
	size_t nr = 0;
	const char *vport =
		view_vports(instance, &names, &nr) < 0 ? NULL : vport_lacking(state, names, nr);
	int r = keep_present_tokens(live, state);
	bool newer_policy = false, lost;

	if (view_active(instance, &layout, &revision) == 0 && revision.generation) {
		newer_policy = !has_policy(state, revision.generation);
		outrank_kernel(state, revision.generation);
	}
	lost = (vport && vport_lacking(live, names, nr)) ||
	       (newer_policy && !has_policy(live, revision.generation));
	if (lost)
		complain("the kernel enforces vports or a policy that neither the backup nor the "
			 "disk "
			 "has: stop the VMs and run `dfwd --detach`, or reboot; nothing was "
			 "changed");
	if (!lost && vport && r == 0) {
		complain("note: vport %s is newer than the backup, so the present vports stay",
			 vport);
		r = keep_present_vports(live, state, true);
		if (r == 0)
			r = keep_present_sync(live, state, copy_ledger);
	}
	if (!lost && newer_policy && r == 0) {
		complain("note: the active policy is newer than the backup, and stays; `policy "
			 "rollback` returns to an earlier one");
		r = keep_present_policies(live, state);
	}
	names_free(names, nr);
	if (r == 0)
		r = keep_present_vports(live, state, false);
	if (r == 0)
		r = keep_audit_log(live, state);
	if (r == 0)
		r = keep_present(live, state, FLOWS);
	if (lost)
		return EXIT_FAILED;
	if (r < 0)
		return failed_at(live, r);
	return EXIT_DONE;
}

/* ---- What is newer than the backup ----------------------------------------------------------- */

/* Returns {uuid: vport} for the state in `folder`, or NULL if that is missing or damaged. */
static json_t *index_vports(const char *folder)
{
	_cleanup_db_ struct db *db = open_intact(folder);
	_cleanup_cursor_ struct vport_cursor cursor = store_own_vports(db);
	_cleanup_json_ json_t *vports = must_have(json_object());

	while (vport_cursor_next(&cursor))
		recovery_add_vport(vports, cursor.spec);
	if (!db || cursor.query.error < 0)
		return NULL;
	return TAKE_PTR(vports);
}

static int64_t vport_changes(const char *folder)
{
	_cleanup_db_ struct db *db = open_intact(folder);

	return store_vport_changes(db);
}

static bool is_recovering(const char *folder)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_db_ struct db *db = NULL;
	json_t *vports;

	return state_db_read_at(folder, &db) == 0 &&
	       state_get(db, SETTING_RECOVERY_PENDING, json, &arena, &vports) != -ENOENT;
}

/* Whether `live` is an intact, later state of the host that has made the backup in `state`. A host
 * outside a cluster has no identity, so it is known by the uuids of its vports. */
static bool continues_backup(const char *live, const char *state)
{
	_cleanup_json_ json_t *present = index_vports(live), *saved = index_vports(state);
	struct group_members members = {};
	_cleanup_db_ struct db *db = NULL;
	const json_t *vport;
	const char *uuid;
	int r;

	if (!present || is_recovering(live) || vport_changes(live) < MAX(vport_changes(state), 1))
		return false;
	r = state_db_read_at(live, &db);
	if (r == 0)
		r = saved_members_read(db, &members);
	members_close(&members);
	if (r < 0)
		return false;
	if (has_entry(state, CONTROL_CLUSTER_FILE))
		return is_same_member(live, state);
	json_object_foreach (present, uuid, vport)
		if (json_object_get(saved, uuid))
			return true;
	return false;
}

/* Keeps the vports, the blocks, and all that a member has heard from its cluster. */
static int keep_later_state(const char *live, const char *state)
{
	int r = keep_present_vports(live, state, true);

	if (r == 0)
		r = keep_present_table(live, state, "members");
	if (r < 0 || !is_same_member(live, state))
		return r;
	return keep_present_sync(live, state, db_restore);
}

/* Writes the report. dfwd holds the vports in `held`, unless that is NULL, until the host has
 * caught up with its cluster. */
static int begin_recovery(const char *state, json_t *held, const json_t *report)
{
	_cleanup_db_ struct db *db = NULL;
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = state_db_open(state, &db);

	if (r == 0)
		r = db_begin(db, DB_WRITE, &transaction);
	if (r < 0)
		return r;
	if (held)
		state_set(db, SETTING_RECOVERY_PENDING, json, &held);
	else
		state_unset(db, SETTING_RECOVERY_PENDING);
	state_unset(db, SETTING_RECOVERY_REPORT);
	recovery_report_save(db, report);
	return db_commit(&transaction);
}

/* Lets the restored `state` have all that is newer on this disk, and writes the report. */
static enum exit_status keep_newer(const char *instance, const char *live, const char *state)
{
	_cleanup_json_ json_t *saved = index_vports(state), *kept = NULL, *report = json_array();
	const bool continues = continues_backup(live, state);
	struct dfw_revision revision;
	struct dfw_layout layout;
	/* Such a host is as up to date as after any restart of its daemons. */
	const bool is_current = continues && view_active(instance, &layout, &revision) == 0;
	const bool must_catch_up = has_entry(state, CONTROL_CLUSTER_FILE) && !is_current;
	int r = 0;

	if (keep_enforced(instance, live, state) != EXIT_DONE)
		return EXIT_FAILED;
	if (continues) {
		r = keep_later_state(live, state);
		json_array_append_new(
			report,
			json_string("blocks and members of groups stay as they are on this disk"));
	}
	/* The vports may need profiles of the present policy. */
	if (r == 0 && continues && !is_current && has_policy(live, 0))
		r = keep_present_policies(live, state);
	kept = index_vports(state);
	if (r == 0 && !kept)
		r = -EBADMSG;
	recovery_report_vports(report, saved, kept);
	if (r == 0)
		r = begin_recovery(state, must_catch_up ? kept : NULL, report);
	if (r < 0)
		return failed_at(live, r);
	return EXIT_DONE;
}

/* Prints the report of the state in `live`. `text` is the last line. */
static enum exit_status print_report(const struct invocation *call, const char *live,
				     const char *text)
{
	_cleanup_db_ struct db *db = NULL;
	const char *file = given_argument(call);
	_cleanup_arena_ struct arena arena = {};
	struct string_list newer;

	if (state_db_read_at(live, &db) < 0 ||
	    state_get(db, SETTING_RECOVERY_REPORT, string_list, &arena, &newer) < 0) {
		complain("%s has no report: was this host restored?", live);
		return EXIT_FAILED;
	}
	if (call->json)
		return print_record(restore_result, .backup = {file, has_entry(live, "ca/ca.key")},
				    .newer = newer, .pending = is_recovering(live));
	list_for_each (sentence, &newer)
		puts(*sentence);
	if (file)
		printf("%s: ", file);
	printf("%s\n", text);
	return EXIT_DONE;
}

/* --report and --force */
static enum exit_status await_recovery(const struct invocation *call)
{
	_cleanup_json_ json_t *result = NULL;
	char live[PATH_MAX];

	path_in(CONTROL_STATE_DIR, call->instance, live);
	if (given(call, "--force") &&
	    call_operation(call, "recovery-force", NULL, &result) != EXIT_DONE)
		return EXIT_FAILED;
	for (int ms = 0; ms < REPORT_WAIT_MS; ms += REPORT_POLL_MS) {
		if (!is_recovering(live))
			return print_report(call, live, "the restore is complete");
		poll(NULL, 0, REPORT_POLL_MS);
	}
	complain(
		"this host has not caught up with its cluster, and blocks its VMs; `dfwctl status` "
		"says why. If the other hosts are lost, run `dfwctl restore --force`");
	return EXIT_FAILED;
}

/* ---- Replacing the state --------------------------------------------------------------------- */

/* Puts `new` in the place of `live` in one step. Afterwards the old content is at `previous`. */
static int replace_folder(const char *new, const char *live, const char *previous)
{
	_cleanup_close_ int fd = open(new, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	char older[PATH_MAX];

	if (fd < 0 || syncfs(fd) < 0)
		return -errno;
	if (access(live, F_OK) < 0) {
		if (rename(new, live) < 0)
			return -errno;
		return 0;
	}
	if (renameat2(AT_FDCWD, new, AT_FDCWD, live, RENAME_EXCHANGE) < 0)
		return -errno;
	directory_remove(path_in(new, PREVIOUS, older));
	directory_remove(previous);
	chmod(new, 0700);
	if (rename(new, previous) < 0)
		return -errno;
	return 0;
}

/* The configuration may be managed by other means, so an existing one stays. */
static enum exit_status restore_config(const struct invocation *call, const char *folder)
{
	_cleanup_free_ char *text = NULL, *present = NULL;
	char saved[PATH_MAX], config[PATH_MAX];
	size_t nr, nr_present;
	int r;

	if (file_read(path_in(folder, "dfwd.conf", saved), CONFIG_BYTES, &text, &nr) < 0)
		return EXIT_DONE;
	if (file_read(config_of(call->instance, config), CONFIG_BYTES, &present, &nr_present) ==
	    0) {
		if (strcmp(text, present) != 0)
			complain(
				"note: %s stays as it is, and differs from dfwd.conf in the backup",
				config);
		return EXIT_DONE;
	}
	r = access(CONTROL_CONFIG_DIR, F_OK) == 0 ? 0 : directory_make(CONTROL_CONFIG_DIR, 0755);
	if (r == 0)
		r = file_replace(config, text, nr);
	if (r < 0)
		return failed_at(config, r);
	return EXIT_DONE;
}

static enum exit_status restore_state(const struct invocation *call, const char *folder,
				      const char *state)
{
	char live[PATH_MAX], previous[PATH_MAX];
	int r;

	/* The mark may have been archived later than the database. */
	unlink(path_in(state, STATE_DB_MARK, previous));
	if (keep_newer(call->instance, path_in(CONTROL_STATE_DIR, call->instance, live), state) !=
	    EXIT_DONE)
		return EXIT_FAILED;
	r = chmod(state, 0711) < 0 ? -errno : skip_starts(state);
	if (r == 0)
		r = replace_folder(state, live, path_in(live, PREVIOUS, previous));
	if (r < 0)
		return failed_at(live, r);
	if (restore_config(call, folder) != EXIT_DONE)
		return EXIT_FAILED;
	if (!is_recovering(live))
		return print_report(call, live, "restored; start the daemons");
	return print_report(
		call, live,
		"restored; start the daemons\n"
		"VMs are blocked until this host has the cluster's newer state, such as "
		"quarantines and tags.\n`dfwctl restore --report` then lists it.");
}

static enum exit_status restore_ca(const struct invocation *call, const char *state)
{
	_cleanup_free_ struct trust_bundle *saved = malloc(sizeof(*saved));
	_cleanup_identity_ struct identity *self = NULL;
	enum exit_status status = saved ? cluster_folder_identity(call, &self) : no_memory();
	char ca[PATH_MAX], live[PATH_MAX];
	int r;

	if (!saved || status != EXIT_DONE)
		return status;
	if (identity_load_trust_bundle(path_in(state, "ca", ca), saved) < 0 ||
	    trust_bundle_follows(&self->trust_bundle, saved) == -EXDEV) {
		complain("%s: its CA is damaged, or of another cluster", given_argument(call));
		return EXIT_INPUT;
	}
	if (has_entry(state_path(call->instance, "ca", live), "ca.key")) {
		complain("there is a CA in %s already; to replace it, remove that folder", live);
		return EXIT_INPUT;
	}
	r = replace_folder(ca, live, path_in(state, PREVIOUS, (char[PATH_MAX]){}));
	if (r < 0)
		return failed_at(live, r);
	return print_backup(call, true, "this host has the cluster's CA now");
}

static enum exit_status run_restore(const struct invocation *call)
{
	char folder[] = CONTROL_STATE_DIR "/.restore.XXXXXX", state[PATH_MAX];
	const bool afterwards = given(call, "--report") || given(call, "--force");
	enum exit_status status;
	int r;

	if (afterwards && !given_argument(call) && !given(call, "--ca"))
		return await_recovery(call);
	if (afterwards || !given_argument(call)) {
		complain("restore takes either FILE, or later --report or --force");
		return EXIT_INPUT;
	}
	if (!given(call, "--ca") && (daemon_running(call->instance, DFWD) > 0 ||
				     daemon_running(call->instance, DFWSYNCD) > 0)) {
		complain("stop the daemons first: `systemctl stop dfwsyncd dfwd`; the kernel goes "
			 "on "
			 "enforcing meanwhile");
		return EXIT_FAILED;
	}
	/* Parts of the present state stay, so the formats must agree. */
	log_set_level(LOG_CRIT); /* fail() would print */
	r = state_format_check(state_path(call->instance, NULL, state));
	log_set_level(LOG_INFO);
	if (r == -EPROTO)
		return complain_failure("%s", failure_text(r));
	if ((mkdir(CONTROL_STATE_DIR, 0755) < 0 && errno != EEXIST) || !mkdtemp(folder))
		return failed_at(CONTROL_STATE_DIR, -errno);
	status = unpack(call, folder, path_in(folder, "state", state));
	if (status == EXIT_DONE) {
		if (given(call, "--ca"))
			status = restore_ca(call, state);
		else
			status = restore_state(call, folder, state);
	}
	directory_remove(folder);
	return status;
}

#define BACKUP_ARGUMENT \
	.name = "FILE", .help = "the backup", .check = check_file, .completion = COMPLETE_FILE

static const struct option_spec restore_options[] = {
	{.name = "--ca", .help = "take only the cluster's CA, onto another member"},
	{.name = "--report",
	 .help = "wait until the restored host has caught up, and list what was newer"},
	{.name = "--force",
	 .help = "stop waiting for lost hosts; later changes of vports may be lost"},
};

const struct command backup_command = {
	.name = "backup",
	.audited = true,
	.argument = {BACKUP_ARGUMENT},
	.help = "save all that this host needs into one file",
	.details = "The file is a compressed tar archive of mode 0600. It has dfwd's configuration "
		   "and the state folder: vports, policies and their history, the host's key, and "
		   "the cluster's CA if it is on this host. The daemons may run meanwhile. "
		   "The flow log is left out, and a restore keeps the present one.",
	.signature = signature_of_backup_result,
	.run = run_backup,
};

const struct command restore_command = {
	.name = "restore",
	.audited = true,
	.argument = {BACKUP_ARGUMENT, .optional = true},
	OPTIONS(restore_options),
	.help = "put a backup in the place of this host's state",
	.details = "The daemons must be stopped, except with --ca. A damaged file changes nothing. "
		   "The previous state stays in the folder " PREVIOUS " of the state folder, until "
		   "the next restore. An existing configuration stays.\n"
		   "What is newer than the backup wins, and is listed. If the disk still has an "
		   "intact later state of this host, its vports, policy, blocks and tokens stay. "
		   "Otherwise a member of a cluster gets them from the other hosts when its "
		   "daemons start. Until then its VMs are blocked, and it accepts no login.\n"
		   "The host waits for one host that was not restored, or else for all hosts. "
		   "--report waits up to 30 seconds for that. --force ends the wait: the vports "
		   "then replace what the absent hosts know of them, even a quarantine.",
	.signature = signature_of_restore_result,
	.run = run_restore,
};
