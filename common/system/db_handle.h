/* SPDX-License-Identifier: GPL-2.0 */
#ifndef COMMON_SYSTEM_DB_HANDLE_H
#define COMMON_SYSTEM_DB_HANDLE_H

/* The handle of db.h, and what its files call of each other. */

#include <fcntl.h>
#include <libgen.h>
#include <sqlite3.h>
#include <sys/stat.h>

#include "common/system/db.h"
#include "common/base/dict.h"
#include "common/base/file.h"
#include "common/base/log.h"

#define PAGE_BYTES 4096
#define PAGES_MAX  1073741823 /* the default of PRAGMA max_page_count */
/* When the write-ahead log has this many pages, it is copied into the main file and starts over. */
#define CHECKPOINT_PAGES 128

/* Two bytes of the header select the kind of journal: sqlite.org/fileformat.html, 1.3.3. */
#define HEADER_BYTES	      100
#define HEADER_JOURNAL_OFFSET 18
enum journal_kind { JOURNAL_ROLLBACK = 1, JOURNAL_WAL = 2 };

struct cached_statement {
	sqlite3_stmt *idle; /* the prepared statement; NULL while a query uses it */
};

struct db {
	sqlite3 *sqlite;
	const struct db_format *format;
	int32_t version;
	char *path;
	DICT_OF(struct cached_statement) statements;
	bool writes_wal;
	int64_t reserved_bytes; /* how much of the write-ahead log is preallocated */
	int main_fd;		/* to preallocate the main file; -1 unless it has a reserve */
	int64_t ordinary_pages; /* the size of the database when the disk last had space */
	int64_t max_pages;	/* the present value of PRAGMA max_page_count */
	bool skips_sync;
	bool has_synced; /* the current transaction has written, and synced the write-ahead log */
	int wal_pages;	 /* the length of the write-ahead log after the last commit */
	unsigned int depth; /* the number of open, nested transactions */
	int error;	    /* the first failure within the current transaction */
};

/* ---- db_errors.c ----------------------------------------------------------------------------- */

/* Fails the current transaction, if there is one, and returns r. */
int db_report(struct db *db, int r, const char *reason);
int db_report_errno(struct db *db, int r);
/* Converts an SQLite result code to 0 or a negative errno, and reports an error. */
int db_check_code(struct db *db, int code);
/* Runs statements without caching them. */
int db_execute(struct db *db, const char *sql);

/* ---- db_reserve.c ---------------------------------------------------------------------------- */

const char *db_path_with_suffix(const char *path, const char *suffix, char buffer[PATH_MAX]);
bool db_disk_is_full(const struct db *db);
/* Preallocates blocks to the write-ahead log. A commit only appends to that file, so it then
 * succeeds even if other programs fill the disk. Closing a descriptor releases the process's POSIX
 * locks on its file, but opening and closing the log here is safe: SQLite does not lock it. */
void db_reserve_in_wal(struct db *db);
/* Preallocates blocks to the main file. The write-ahead log can be reused only after a checkpoint
 * has copied it there, so the main file must be able to grow on a full disk, too. */
void db_reserve_in_main_file(struct db *db);
/* Applies the mode of a write transaction that is about to begin. */
int db_prepare_to_write(struct db *db, unsigned int mode);

/* ---- db.c ------------------------------------------------------------------------------------ */

struct db *db_new_handle(const char *path, const struct db_format *format);
/*
 * Root also reads files that an unprivileged daemon owns, so no symbolic link is followed, and no
 * code in a schema may run (sqlite.org/security.html). The write-ahead log outlives the handle,
 * since it holds a reserve, and since a reader on a read-only mount could not create it.
 */
int db_connect_to(struct db *db, const char *name, int flags, const char *vfs);
int db_connect_to_memory(struct db *db);

#endif
