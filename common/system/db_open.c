// SPDX-License-Identifier: GPL-2.0
/* Opens and migrates SQLite databases. */
#include "common/system/db_handle.h"

/* SQLite resets the index of the write-ahead log, the -shm file, by truncating it to this size. */
#define RESET_INDEX_BYTES 3

/* ---- Migrations ------------------------------------------------------------------------------ */

static int32_t latest_version(const struct db_format *format)
{
	int32_t version = format->first_version;

	for (const struct db_migration *step = format->migrations;
	     step && (step->sql || step->convert); step++)
		version++;
	return version;
}

static int run_migration(struct db *db, const struct db_migration *step)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	char raise[48];
	int r = db_begin(db, DB_URGENT, &transaction);

	snprintf(raise, sizeof(raise), "PRAGMA user_version = %d", db->version + 1);
	if (r == 0 && step->sql)
		r = db_execute(db, step->sql);
	if (r == 0 && step->convert)
		r = step->convert(db);
	if (r == 0)
		r = db_execute(db, raise);
	if (r < 0)
		return r;
	return db_commit(&transaction);
}

static int migrate(struct db *db)
{
	const struct db_format *format = db->format;

	while (db->version < latest_version(format)) {
		const int r =
			run_migration(db, &format->migrations[db->version - format->first_version]);

		if (r < 0)
			return r;
		db->version++;
	}
	return 0;
}

/* ---- Opening --------------------------------------------------------------------------------- */

/* SQLITE_OPEN_NOFOLLOW refuses a symbolic link anywhere in a path, but an operator may have moved
 * the state directory behind one. Returns the path with the links of its directory resolved. */
static const char *with_real_directory(struct arena *arena, const char *path)
{
	_cleanup_free_ char *directory = realpath(dirname(arena_strdup(arena, path)), NULL);

	if (!directory)
		return path;
	return arena_printf(arena, "%s/%s", directory, basename(arena_strdup(arena, path)));
}

static int check_format(struct db *db)
{
	const struct db_format *format = db->format;
	int64_t application_id, version;
	char reason[200];
	int r;

	r = db_get_int(db, &application_id, "PRAGMA application_id");
	if (r < 0)
		return r;
	if (application_id != format->application_id) {
		snprintf(reason, sizeof(reason), "is not a %s of dfw", format->name);
		return db_report(db, -EPROTO, reason);
	}
	r = db_get_int(db, &version, "PRAGMA user_version");
	if (r < 0)
		return r;
	if (version < format->first_version || version > latest_version(format)) {
		snprintf(reason, sizeof(reason),
			 "has format %d, but this release reads format %d; "
			 "run the release that wrote it",
			 (int)version, latest_version(format));
		return db_report(db, -EPROTO, reason);
	}
	db->version = (int32_t)version;
	return 0;
}

/* Returns -ENOENT, without a message, if the file is missing. */
static int check_file(struct db *db)
{
	struct stat file;

	if (lstat(db->path, &file) < 0) {
		if (errno == ENOENT)
			return -ENOENT;
		return db_report_errno(db, -errno);
	}
	if (!S_ISREG(file.st_mode))
		return db_report(db, -EBADMSG, "it is not a regular file");
	if (file.st_size < HEADER_BYTES)
		return db_report(db, -EBADMSG, "it is truncated");
	return 0;
}

/* Builds the database in memory, so that the file never exists without its schema. */
static int create_file(const char *path, const struct db_format *format)
{
	_cleanup_db_ struct db *db = db_new_handle(path, format);
	_cleanup_arena_ struct arena arena = {};
	_cleanup_free_ char *image = NULL;
	size_t bytes;
	int r = db_connect_to_memory(db);

	if (r < 0)
		return r;
	r = db_execute(db, arena_printf(&arena,
					"PRAGMA page_size = %d; %s; PRAGMA application_id = %d;"
					"PRAGMA user_version = %d",
					PAGE_BYTES, format->schema, format->application_id,
					format->first_version));
	if (r == 0)
		r = migrate(db);
	if (r < 0)
		return r;
	r = db_to_image(db, &image, &bytes);
	if (r < 0)
		return r;
	r = db_remove(path); /* SQLite would apply the journal of an earlier database */
	if (r == 0)
		r = file_replace(path, image, bytes);
	if (r < 0)
		return db_report_errno(db, r);
	return 0;
}

static int enable_wal(struct db *db)
{
	int r = db_check(db, NULL);

	if (r < 0)
		return r;
	r = db_execute(db, "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;"
			   "PRAGMA secure_delete = FAST");
	if (r < 0)
		return r;
	db->writes_wal = true;
	if (db->format->reserve_bytes)
		db->main_fd = open(db->path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
	db_reserve_in_wal(db);
	db_reserve_in_main_file(db);
	return 0;
}

static int truncate_or_zero(int fd, off64_t bytes)
{
	_cleanup_free_ char *zeros = NULL;
	struct stat64 file;

	if (fstat64(fd, &file) < 0)
		return -1;
	if (file.st_size == bytes)
		return 0;
	if (bytes != RESET_INDEX_BYTES || file.st_size < bytes)
		return ftruncate64(fd, bytes);
	zeros = calloc(1, (size_t)file.st_size);
	if (zeros && pwrite64(fd, zeros, (size_t)file.st_size, 0) == file.st_size)
		return 0;
	return ftruncate64(fd, bytes);
}

/* A full disk may not return the blocks that a truncation frees, so two truncations are avoided.
 * The first writer resets the index of the write-ahead log; it is zeroed in place instead. And a
 * checkpoint truncates the main file to the size that it has, which would free the reserve. */
static void keep_allocated_blocks(void)
{
	sqlite3_vfs *vfs = must_have(sqlite3_vfs_find("unix"));

	vfs->xSetSystemCall(vfs, "ftruncate", (sqlite3_syscall_ptr)truncate_or_zero);
}

int db_open(const char *path, const struct db_format *format, struct db **opened)
{
	_cleanup_db_ struct db *db = db_new_handle(path, format);
	_cleanup_arena_ struct arena arena = {};
	int r = check_file(db);

	if (r == -ENOENT)
		r = create_file(path, format);
	if (r < 0)
		return r;
	if (!format->bulk)
		keep_allocated_blocks();
	r = db_connect_to(db, with_real_directory(&arena, path), SQLITE_OPEN_READWRITE, NULL);
	if (r < 0)
		return r;
	/* Closing must not modify a file that fails the checks below. db_close() checkpoints a
	 * valid one explicitly. */
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
	r = check_format(db);
	if (r < 0)
		return r;
	if (format->bulk)
		r = db_execute(db, "PRAGMA synchronous = NORMAL");
	else
		r = enable_wal(db);
	if (r == 0)
		r = migrate(db);
	if (r < 0)
		return r;
	*opened = TAKE_PTR(db);
	return 0;
}

/* Returns the name by which a reader opens the file. Where it can, the reader leaves the shared
 * index of the write-ahead log alone, because rebuilding that file fails on a full disk. */
static const char *name_for_reader(struct arena *arena, const char *path)
{
	const bool is_valid_in_uri = !strpbrk(path, "?#%") && strncmp(path, "//", 2) != 0;

	if (is_valid_in_uri && access(arena_printf(arena, "%s-shm", path), F_OK) == 0)
		return arena_printf(arena, "file:%s?readonly_shm=1", path);
	return path;
}

static int open_existing_first(const char *path, int flags, int mode)
{
	flags |= O_NONBLOCK; /* a FIFO in place of a file must not hold the reader */
	if ((flags & O_CREAT) && !(flags & O_EXCL)) {
		const int fd = open64(path, flags & ~O_CREAT, 0);

		if (fd >= 0 || errno != ENOENT)
			return fd;
	}
	return open64(path, flags, mode);
}

static int chown_if_different(int fd, uid_t user, gid_t group)
{
	struct stat64 file;

	if (fstat64(fd, &file) < 0)
		return -1;
	/* Never change the owner of a file with a second hard link: it may be somebody else's. */
	if (file.st_nlink != 1 || (file.st_uid == user && file.st_gid == group))
		return 0;
	return fchown(fd, user, group);
}

/* Even for a reader, SQLite opens the write-ahead log with O_CREAT, and as root sets its owner.
 * Both wait for a frozen or stalled file system, so they are skipped where they would change
 * nothing. */
static void avoid_needless_writes(void)
{
	sqlite3_vfs *vfs = must_have(sqlite3_vfs_find("unix"));

	vfs->xSetSystemCall(vfs, "open", (sqlite3_syscall_ptr)open_existing_first);
	vfs->xSetSystemCall(vfs, "fchown", (sqlite3_syscall_ptr)chown_if_different);
}

/* Hands a reader's connection over. A reader may come before the daemon that migrates the file, as
 * the guard does at boot, so it migrates a copy in memory if need be. */
static int finish_reader(struct db **db, struct db **opened)
{
	_cleanup_db_ struct db *copy = NULL;
	int r = check_format(*db);

	if (r < 0)
		return r;
	if ((*db)->version == latest_version((*db)->format)) {
		*opened = TAKE_PTR(*db);
		return 0;
	}
	r = db_backup(*db, &copy);
	/* The daemon may have migrated the file since its version was read. */
	if (r == 0)
		r = check_format(copy);
	if (r == 0)
		r = migrate(copy);
	if (r < 0)
		return r;
	*opened = TAKE_PTR(copy);
	return 0;
}

int db_open_readonly(const char *path, const struct db_format *format, struct db **opened)
{
	_cleanup_db_ struct db *db = db_new_handle(path, format);
	_cleanup_arena_ struct arena arena = {};
	int r = check_file(db);

	if (r < 0)
		return r;
	avoid_needless_writes();
	r = db_connect_to(db, name_for_reader(&arena, with_real_directory(&arena, path)),
			  SQLITE_OPEN_READONLY | SQLITE_OPEN_URI, NULL);
	if (r < 0)
		return r;
	return finish_reader(&db, opened);
}

int db_open_unlocked(const char *path, const struct db_format *format, struct db **opened)
{
	_cleanup_db_ struct db *db = db_new_handle(path, format);
	_cleanup_arena_ struct arena arena = {};
	int r = check_file(db);

	if (r < 0)
		return r;
	avoid_needless_writes();
	r = db_connect_to(db, with_real_directory(&arena, path), SQLITE_OPEN_READONLY, "unix-none");
	if (r < 0)
		return r;
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
	/* In this mode SQLite builds a private index of the write-ahead log. */
	r = db_execute(db, "PRAGMA locking_mode = EXCLUSIVE");
	if (r < 0)
		return r;
	return finish_reader(&db, opened);
}

int db_remove(const char *path)
{
	static const char *const suffixes[] = {"", "-wal", "-shm", "-journal"};
	char file[PATH_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(suffixes); i++)
		if (unlink(db_path_with_suffix(path, suffixes[i], file)) < 0 && errno != ENOENT)
			return -errno;
	return 0;
}

int db_set_aside(const char *path)
{
	char wal[PATH_MAX], aside[PATH_MAX];

	if (rename(path, db_path_with_suffix(path, ".damaged", aside)) < 0 && errno != ENOENT)
		return -errno;
	rename(db_path_with_suffix(path, "-wal", wal),
	       db_path_with_suffix(path, ".damaged-wal", aside));
	return db_remove(path);
}
