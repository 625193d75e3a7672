// SPDX-License-Identifier: GPL-2.0
/*
 * Takes a state directory from an earlier format to the present one.
 *
 *	1	releases before 0.4: files instead of state.db (format_1.c)
 *	2	release 0.4: policies without parts (old_policies.c)
 *
 * Hosts of both have certificates and signatures that no later release reads.
 */
#include <stdio.h>

#include "libdfw/store/migrations/folder.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "libdfw/model/state_file.h"
#include "libdfw/model/state_format.h"
#include "libdfw/store/flow_db.h"
#include "libdfw/store/migrations/format_1.h"
#include "libdfw/store/tokens.h"

#define MIGRATING_FOLDER "migrating"

static int set_aside(const char *directory, const char *name)
{
	char former[PATH_MAX], from[PATH_MAX], to[PATH_MAX];
	int r;

	if (!directory_has(directory, name))
		return 0;
	r = directory_make(path_in(directory, FORMER_STATE_FOLDER, former), 0700);
	if (r == 0)
		r = directory_remove(path_in(former, name, to));
	if (r == 0 && rename(path_in(directory, name, from), to) < 0)
		r = -errno;
	if (r < 0)
		return fail_errno(r, "cannot move %s into %s", name, former);
	return 0;
}

static int convert_flow_log(const char *directory, const char *scratch)
{
	char path[PATH_MAX], copy[PATH_MAX];
	int r = format_1_copy_flow_log(path_in(directory, FLOW_DB_FILE, path),
				       path_in(scratch, FLOW_DB_FILE, copy));

	if (r == -ENOENT || r == -EPROTO)
		return 0;
	if (r == -EBADMSG) {
		log_warning("%s is damaged, and moves into " FORMER_STATE_FOLDER, path);
		return set_aside(directory, FLOW_DB_FILE);
	}
	if (r == 0 && rename(copy, path) < 0)
		r = -errno;
	if (r < 0)
		return fail_errno(r, "cannot migrate %s", path);
	return 0;
}

/* state.db appears only when it is complete. */
static int make_database(const char *directory)
{
	char scratch[PATH_MAX], from[PATH_MAX], to[PATH_MAX];
	_cleanup_db_ struct db *db = NULL;
	int r = directory_remove(path_in(directory, MIGRATING_FOLDER, scratch));

	if (r == 0)
		r = directory_make(scratch, 0700);
	if (r < 0)
		return fail_errno(r, "%s", scratch);
	r = db_open(path_in(scratch, STATE_DB_FILE, from), &state_db_format, &db);
	if (r == 0)
		r = format_1_import(directory, db);
	if (r == 0)
		r = db_sync(db);
	db_close(&db);
	if (r == 0)
		r = convert_flow_log(directory, scratch);
	if (r == 0 && rename(from, path_in(directory, STATE_DB_FILE, to)) < 0)
		r = fail_errno(-errno, "%s", to);
	directory_remove(scratch);
	return r;
}

/* Only the cluster's log could tell which of its tokens are revoked. */
static int suspend_tokens(struct db *db)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	const int r = db_begin(db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	saved_tokens_suspend(db);
	db_run(db, "DELETE FROM tokens");
	return db_commit(&transaction);
}

static int leave_cluster(const char *directory, struct db *db)
{
	int r;

	if (!directory_has(directory, CONTROL_CLUSTER_FILE))
		return 0;
	r = suspend_tokens(db);
	if (r == 0)
		r = set_aside(directory, "ca");
	if (r == 0)
		r = set_aside(directory, "sync");
	if (r == 0)
		r = set_aside(directory, "cluster");
	if (r < 0)
		return r;
	log_warning("this release cannot use the cluster's keys, so this host is on its own now: "
		    "run `dfwctl cluster init` on the host with the latest policy, and join the "
		    "others again by `cluster invite` and `cluster join`");
	if (suspended_tokens_exist(db))
		log_warning("the cluster's tokens are suspended: check `dfwctl token list`, and "
			    "run `dfwctl token resume` once the cluster exists");
	return 0;
}

static int migrate_locked(const char *directory, int format)
{
	_cleanup_db_ struct db *db = NULL;
	int r = 0;

	if (format == STATE_FORMAT_UNMARKED && !directory_has(directory, STATE_DB_FILE))
		r = make_database(directory);
	if (r == 0)
		r = state_db_open_locked(directory, &db);
	if (r == 0)
		r = leave_cluster(directory, db);
	if (r == 0)
		r = state_format_record(directory);
	if (r < 0)
		return r;
	log_notice("the state is migrated from format %d to format %d", format, STATE_FORMAT);
	if (format != STATE_FORMAT_UNMARKED)
		return 0;
	for (const char *const *name = format_1_files; *name && r == 0; name++)
		r = set_aside(directory, *name);
	return r;
}

int state_migrate(const char *directory)
{
	const int format = state_format_of(directory);
	_cleanup_close_ int lock = -1;
	int r;

	if (format < 0 || format >= STATE_FORMAT)
		return 0;
	/* A directory of a later format may have lost its mark. */
	if (format == STATE_FORMAT_UNMARKED && !format_1_is_in(directory))
		return 0;
	r = state_db_lock(directory, &lock);
	if (r < 0)
		return r;
	return migrate_locked(directory, format);
}

bool state_has_lost_cluster(const char *directory)
{
	return directory_has(directory, FORMER_STATE_FOLDER "/" CONTROL_CLUSTER_FILE) &&
	       !directory_has(directory, CONTROL_CLUSTER_FILE);
}

bool setting_is_obsolete(const char *key)
{
	return streq(key, "fast-path");
}
