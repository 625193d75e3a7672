// SPDX-License-Identifier: GPL-2.0
/* Preallocates disk space to a database and its write-ahead log, so that urgent transactions
 * (DB_URGENT) can still commit when the disk is full. */
#include "common/system/db_handle.h"

/* With less free space than this, the disk counts as full. */
#define FREE_BYTES_MIN (64 << 10)

const char *db_path_with_suffix(const char *path, const char *suffix, char buffer[PATH_MAX])
{
	snprintf(buffer, PATH_MAX, "%s%s", path, suffix);
	return buffer;
}

bool db_disk_is_full(const struct db *db)
{
	return file_system_free(db->path) < FREE_BYTES_MIN;
}

void db_reserve_in_wal(struct db *db)
{
	const int64_t used = (int64_t)db->wal_pages * PAGE_BYTES;
	int64_t bytes = MAX(used, (int64_t)CHECKPOINT_PAGES * PAGE_BYTES) +
			(int64_t)db->format->reserve_bytes;
	_cleanup_close_ int fd = -1;
	char path[PATH_MAX];
	int64_t limit;

	if (!db->format->reserve_bytes || bytes <= db->reserved_bytes)
		return;
	/* On a disk that is nearly full, the reserve must not take all the rest. */
	limit = used + file_system_free(db->path) / 4;
	bytes = MIN(bytes, limit);
	if (bytes <= db->reserved_bytes)
		return;
	fd = open(db_path_with_suffix(db->path, "-wal", path), O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
	if (fd < 0)
		return;
	if (fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, bytes) == 0 || errno == EOPNOTSUPP)
		db->reserved_bytes = bytes;
}

static int64_t allocated_pages(const struct db *db)
{
	struct stat file;

	if (fstat(db->main_fd, &file) < 0)
		return 0;
	return (int64_t)file.st_blocks * S_BLKSIZE / PAGE_BYTES;
}

static int take_page_count(void *data, int nr, char **values, char **names)
{
	struct db *db = data;

	(void)nr, (void)names;
	db->ordinary_pages = strtoll(values[0], NULL, 10);
	return 0;
}

void db_reserve_in_main_file(struct db *db)
{
	int64_t spare_bytes, pages;

	if (db->main_fd < 0 ||
	    sqlite3_exec(db->sqlite, "PRAGMA page_count", take_page_count, db, NULL) != SQLITE_OK)
		return;
	spare_bytes = file_system_free(db->path) / 8;
	pages = db->ordinary_pages +
		MIN((int64_t)db->format->reserve_bytes, spare_bytes) / PAGE_BYTES;
	if (pages <= allocated_pages(db))
		return;
	if (fallocate(db->main_fd, FALLOC_FL_KEEP_SIZE, 0, pages * PAGE_BYTES) < 0)
		log_debug("%s: cannot reserve space: %s", db->path, strerror(errno));
}

/* Returns the size to which a transaction of this mode may grow the database on a full disk. */
static int64_t max_pages_on_full_disk(const struct db *db, unsigned int mode)
{
	const int64_t allocated = allocated_pages(db);
	const int64_t reserve = allocated - db->ordinary_pages;

	/* There is no reserve to ration, as on a file system without preallocation. Set no
	 * limit. */
	if (reserve <= 0)
		return PAGES_MAX;
	if (mode & DB_LEAVES_HALF)
		return allocated - reserve / 2;
	if (mode & DB_LEAVES_EIGHTH)
		return allocated - reserve / 8;
	return PAGES_MAX;
}

/* Makes statements fail with -ENOSPC if they would grow the database beyond this size. */
static int set_max_pages(struct db *db, int64_t pages)
{
	char sql[64];
	int r;

	/* Skip the statement only for the default limit. SQLite silently raises a lower one to the
	 * database's present size, so db->max_pages may not be the limit in force. */
	if (pages == PAGES_MAX && db->max_pages == PAGES_MAX)
		return 0;
	snprintf(sql, sizeof(sql), "PRAGMA max_page_count = %lld", (long long)pages);
	r = db_execute(db, sql);
	if (r == 0)
		db->max_pages = pages;
	return r;
}

/* Renews the reserve while the disk has space, and rations it while the disk is full. */
static int provide_space(struct db *db, unsigned int mode)
{
	if (!db_disk_is_full(db)) {
		db_reserve_in_wal(db);
		db_reserve_in_main_file(db);
		return set_max_pages(db, PAGES_MAX);
	}
	if (mode & DB_URGENT)
		return set_max_pages(db, max_pages_on_full_disk(db, mode));
	if (access(db->path, W_OK) < 0 && errno != ENOENT)
		return db_report_errno(db, -errno);
	if (access(db->path, F_OK) < 0)
		return db_report(db, -EIO, "the file was removed; restart the daemon");
	return db_report_errno(db, -ENOSPC);
}

int db_prepare_to_write(struct db *db, unsigned int mode)
{
	const bool skips_sync = mode & DB_NO_SYNC;
	int r;

	if (!db->writes_wal)
		return 0;
	r = provide_space(db, mode);
	if (r < 0)
		return r;
	if (skips_sync == db->skips_sync)
		return 0;
	r = db_execute(db,
		       skips_sync ? "PRAGMA synchronous = NORMAL" : "PRAGMA synchronous = FULL");
	if (r == 0)
		db->skips_sync = skips_sync;
	return r;
}
