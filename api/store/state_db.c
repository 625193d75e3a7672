// SPDX-License-Identifier: GPL-2.0
/* Opens state.db, for dfwd and for the programs that read it. */
#include "api/model/state_file.h"
#include "file.h"
#include "log.h"
#include "state_db.h"

static const char *path_in(const char *directory, const char *file, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/%s", directory, file);
	return path;
}

static bool is_missing(const char *directory, const char *file)
{
	char path[PATH_MAX];

	return access(path_in(directory, file, path), F_OK) < 0 && errno == ENOENT;
}

/* An empty database in place of a lost one would leave the devices of all VMs unfiltered. */
static int check_not_lost(const char *directory)
{
	if (is_missing(directory, STATE_DB_MARK) || !is_missing(directory, STATE_DB_FILE))
		return 0;
	return fail(-ESTALE,
		    "%s/" STATE_DB_FILE
		    " is missing. Restore it with `dfwctl restore`, or remove " STATE_DB_MARK
		    " beside it to start without vports and policy",
		    directory);
}

int state_db_open(const char *directory, struct db **opened)
{
	_cleanup_db_ struct db *db = NULL;
	char path[PATH_MAX];
	int r = check_not_lost(directory);

	if (r < 0)
		return r;
	r = db_open(path_in(directory, STATE_DB_FILE, path), &state_db_format, &db);
	if (r == -EBADMSG)
		return fail(r, "%s. Move it aside, and run `dfwctl restore`", failure_text(r));
	if (r < 0)
		return r;
	if (is_missing(directory, STATE_DB_MARK)) {
		r = file_replace(path_in(directory, STATE_DB_MARK, path), "", 0);
		if (r < 0)
			return fail_errno(r, "cannot write %s", path);
	}
	*opened = TAKE_PTR(db);
	return 0;
}

int state_db_read_at(const char *directory, struct db **db)
{
	char path[PATH_MAX];
	int r = check_not_lost(directory);

	if (r < 0)
		return r;
	r = db_open_readonly(path_in(directory, STATE_DB_FILE, path), &state_db_format, db);
	if (r == -EACCES)
		return fail(-EPERM, "not allowed to read %s: run this as root", path);
	return r;
}

int state_db_read(const char *instance, struct db **db)
{
	char directory[sizeof(CONTROL_STATE_DIR) + NAME_MAX + 1];

	snprintf(directory, sizeof(directory), CONTROL_STATE_DIR "/%s", instance);
	return state_db_read_at(directory, db);
}
