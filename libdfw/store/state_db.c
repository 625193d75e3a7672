// SPDX-License-Identifier: GPL-2.0
/* Opens state.db, dfwd's SQLite database, for dfwd and for the programs that read it. A marker file
 * beside it (STATE_DB_MARK) holds the number of committed changes, so that the loss of the database
 * or of its latest changes is noticed. */
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <sys/file.h>

#include "libdfw/model/state_file.h"
#include "libdfw/model/state_format.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "libdfw/store/migrations/migrations.h"
#include "libdfw/store/schema.h"
#include "libdfw/store/state_db.h"
#include "libdfw/store/vports.h"

#define LOCK_WAIT_MS 30000

static bool is_missing(const char *directory, const char *file)
{
	char path[PATH_MAX];

	return access(path_in(directory, file, path), F_OK) < 0 && errno == ENOENT;
}

/* Fails if the database is missing although one has existed here. Starting with an empty database
 * instead would leave the devices of all VMs unfiltered. */
static int check_not_lost(const char *directory)
{
	if (!is_missing(directory, STATE_DB_FILE))
		return 0;
	if (state_format_of(directory) == STATE_FORMAT_UNMARKED)
		return state_format_check(directory);
	if (is_missing(directory, STATE_DB_MARK))
		return 0;
	return fail(-ESTALE,
		    "%s/" STATE_DB_FILE
		    " is missing. Restore it with `dfwctl restore`, or remove " STATE_DB_MARK
		    " beside it to start without vports and policy",
		    directory);
}

/* Returns the number of changes that the database has counted; 0 if it cannot be read. */
/* Writes the number of changes to STATE_DB_MARK beside the database at `path`.
 * The marker file needs no fsync: it is written after the commit is durable, so a power failure
 * leaves at most an older number. It is overwritten in place, which works on a full disk. */
static void state_db_mark(struct db *db, const char *path)
{
	_cleanup_free_ char *copy = must_have(strdup(path));
	char mark[PATH_MAX];
	_cleanup_close_ int fd = open(path_in(dirname(copy), STATE_DB_MARK, mark),
				      O_WRONLY | O_CLOEXEC | O_NOFOLLOW);

	if (fd >= 0)
		dprintf(fd, "%20" PRId64 "\n", state_db_changes(db));
}

const struct db_format state_db_format = {
	.name = "state database",
	.application_id = 0x64667701,
	.first_version = 1,
	.schema = state_db_schema,
	.migrations = state_db_migrations,
	.reserve_bytes = 2 << 20,
	.on_durable = state_db_mark,
};

int state_db_check_mark(const char *directory, struct db *db)
{
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	size_t bytes;

	if (file_read(path_in(directory, STATE_DB_MARK, path), 32, &text, &bytes) < 0)
		return 0;
	if (strtoll(text, NULL, 10) <= state_db_changes(db))
		return 0;
	return fail(-ESTALE,
		    "%s/" STATE_DB_FILE
		    " lacks the latest changes: it is an old copy, or " STATE_DB_FILE
		    "-wal is damaged. Run `dfwctl restore`, or remove " STATE_DB_MARK
		    " beside it to go on without those changes",
		    directory);
}

int state_db_lock(const char *directory, int *lock)
{
	*lock = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (*lock < 0)
		return fail_errno(-errno, "%s", directory);
	for (int waited_ms = 0; flock(*lock, LOCK_EX | LOCK_NB) < 0; waited_ms++) {
		if (errno != EWOULDBLOCK || waited_ms == LOCK_WAIT_MS)
			return fail_errno(-errno, "cannot lock %s", directory);
		usleep(1000);
	}
	return 0;
}

int state_db_open_locked(const char *directory, struct db **opened)
{
	_cleanup_db_ struct db *db = NULL;
	char path[PATH_MAX];
	int r = check_not_lost(directory);

	if (r < 0)
		return r;
	r = db_open(path_in(directory, STATE_DB_FILE, path), &state_db_format, &db);
	if (r == -EBADMSG)
		return fail(r, "%s. Restore it with `dfwctl restore`", failure_text(r));
	if (r == 0)
		r = state_db_check_mark(directory, db);
	if (r < 0)
		return r;
	if (is_missing(directory, STATE_DB_MARK)) {
		r = file_replace(path_in(directory, STATE_DB_MARK, path), "", 0);
		if (r < 0)
			return fail_errno(r, "cannot write %s", path);
		/* this writes the count to the marker file now, so that its disk block is allocated
		 * before the disk can fill up */
		db_sync(db);
	}
	*opened = TAKE_PTR(db);
	return 0;
}

int state_db_open(const char *directory, struct db **db)
{
	_cleanup_close_ int lock = -1;
	const int r = state_db_lock(directory, &lock);

	if (r < 0)
		return r;
	return state_db_open_locked(directory, db);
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

int store_open_vports(const char *instance, struct db **db)
{
	const int r = state_db_read(instance, db);

	if (r == -ENOENT)
		return 0;
	return r;
}
