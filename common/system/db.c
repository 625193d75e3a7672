// SPDX-License-Identifier: GPL-2.0
/* Opens SQLite databases, and runs statements and transactions on them. The "reserve" is disk space
 * that is preallocated to the database and its write-ahead log, so that urgent transactions
 * (DB_URGENT) can still commit when the disk is full. */
#include <fcntl.h>
#include <libgen.h>
#include <sqlite3.h>
#include <sys/stat.h>

#include "common/system/db.h"
#include "common/base/dict.h"
#include "common/base/file.h"
#include "common/base/log.h"

#define BUSY_TIMEOUT_MS 2000
#define PAGE_BYTES	4096
#define PAGES_MAX	1073741823 /* the default of PRAGMA max_page_count */
/* When the write-ahead log has this many pages, it is copied into the main file and starts over. */
#define CHECKPOINT_PAGES   128
#define DEFERRED_PAGES_MAX 4096
#define RESTORE_STEP_PAGES 2048
#define RESTORE_STARTS	   10
/* With less free space than this, the disk counts as full. */
#define FREE_BYTES_MIN (64 << 10)

/* Two bytes of the header select the kind of journal: sqlite.org/fileformat.html, 1.3.3. */
#define HEADER_BYTES	      100
#define HEADER_JOURNAL_OFFSET 18
enum journal_kind { JOURNAL_ROLLBACK = 1, JOURNAL_WAL = 2 };

/* SQLite resets the index of the write-ahead log, the -shm file, by truncating it to this size. */
#define RESET_INDEX_BYTES 3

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

/* ---- Errors ---------------------------------------------------------------------------------- */

static int errno_of(struct db *db, int code)
{
	const int system_errno = sqlite3_system_errno(db->sqlite);

	switch (code) {
	case SQLITE_CORRUPT:
	case SQLITE_NOTADB:
	case SQLITE_ERROR: /* dfw's SQL is valid, so the file lacks a table or a column */
		return -EBADMSG;
	case SQLITE_FULL:
		return -ENOSPC;
	case SQLITE_CONSTRAINT:
		return -EEXIST;
	case SQLITE_BUSY:
	case SQLITE_LOCKED:
		return -EBUSY;
	case SQLITE_READONLY:
		return -EROFS;
	case SQLITE_TOOBIG:
		return -EFBIG;
	case SQLITE_NOMEM:
		return -ENOMEM;
	}
	if (system_errno == ENOSPC || system_errno == EDQUOT)
		return -ENOSPC;
	if (system_errno == EACCES || system_errno == EROFS)
		return -system_errno;
	return -EIO;
}

/* Fails the current transaction, if there is one, and returns r. */
static int report(struct db *db, int r, const char *reason)
{
	if (db->depth > 0 && db->error == 0)
		db->error = r;
	if (db->format->bulk)
		return r;
	if (r == -EBADMSG)
		return fail(r, "%s: the %s is damaged: %s", db->path, db->format->name, reason);
	return fail(r, "%s: %s", db->path, reason);
}

static int report_errno(struct db *db, int r)
{
	return report(db, r, strerror(-r));
}

/* Converts an SQLite result code to 0 or a negative errno, and reports an error. */
static int check(struct db *db, int code)
{
	int r;

	if (code == SQLITE_OK || code == SQLITE_ROW || code == SQLITE_DONE)
		return 0;
	r = errno_of(db, code & 0xff);
	if (r == -ENOSPC || r == -EACCES || r == -EROFS)
		return report_errno(db, r);
	return report(db, r, sqlite3_errmsg(db->sqlite));
}

/* Runs statements without caching them. */
static int execute(struct db *db, const char *sql)
{
	return check(db, sqlite3_exec(db->sqlite, sql, NULL, NULL, NULL));
}

/* ---- Disk space ------------------------------------------------------------------------------ */

static const char *with_suffix(const char *path, const char *suffix, char buffer[PATH_MAX])
{
	snprintf(buffer, PATH_MAX, "%s%s", path, suffix);
	return buffer;
}

static bool disk_is_full(const struct db *db)
{
	return file_system_free(db->path) < FREE_BYTES_MIN;
}

/* Preallocates blocks to the write-ahead log. A commit only appends to that file, so it then
 * succeeds even if other programs fill the disk. Closing a descriptor releases the process's POSIX
 * locks on its file, but opening and closing the log here is safe: SQLite does not lock it. */
static void reserve_in_wal(struct db *db)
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
	fd = open(with_suffix(db->path, "-wal", path), O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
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

/* Preallocates blocks to the main file. The write-ahead log can be reused only after a checkpoint
 * has copied it there, so the main file must be able to grow on a full disk, too. */
static void reserve_in_main_file(struct db *db)
{
	int64_t spare_bytes, pages;

	if (db->main_fd < 0 || db_get_int(db, &db->ordinary_pages, "PRAGMA page_count") < 0)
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
	r = execute(db, sql);
	if (r == 0)
		db->max_pages = pages;
	return r;
}

/* Renews the reserve while the disk has space, and rations it while the disk is full. */
static int provide_space(struct db *db, unsigned int mode)
{
	if (!disk_is_full(db)) {
		reserve_in_wal(db);
		reserve_in_main_file(db);
		return set_max_pages(db, PAGES_MAX);
	}
	if (mode & DB_URGENT)
		return set_max_pages(db, max_pages_on_full_disk(db, mode));
	if (access(db->path, W_OK) < 0 && errno != ENOENT)
		return report_errno(db, -errno);
	if (access(db->path, F_OK) < 0)
		return report(db, -EIO, "the file was removed; restart the daemon");
	return report_errno(db, -ENOSPC);
}

/* Applies the mode of a write transaction that is about to begin. */
static int prepare_to_write(struct db *db, unsigned int mode)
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
	r = execute(db, skips_sync ? "PRAGMA synchronous = NORMAL" : "PRAGMA synchronous = FULL");
	if (r == 0)
		db->skips_sync = skips_sync;
	return r;
}

/* ---- Queries --------------------------------------------------------------------------------- */

static int bind_record(sqlite3_stmt *statement, int index, const struct db_value *value)
{
	_cleanup_json_ json_t *json = value_encode(value->type, value->data, NULL);
	char *text = must_have(json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY));

	return sqlite3_bind_text(statement, index, text, -1, free);
}

static int bind_value(sqlite3_stmt *statement, int index, const struct db_value *value)
{
	switch (value->kind) {
	case DB_VALUE_INT:
		return sqlite3_bind_int64(statement, index, value->number);
	case DB_VALUE_TEXT:
		return sqlite3_bind_text(statement, index, value->data, -1, SQLITE_TRANSIENT);
	case DB_VALUE_BLOB:
		if (value->number == 0)
			return sqlite3_bind_zeroblob(statement, index, 0);
		return sqlite3_bind_blob64(statement, index, value->data, (uint64_t)value->number,
					   SQLITE_TRANSIENT);
	case DB_VALUE_RECORD:
		return bind_record(statement, index, value);
	case DB_VALUE_END:
		break;
	}
	abort(); /* the caller has passed too few parameters */
}

/*
 * A reader cannot repair the index of the write-ahead log. If it finds the index incomplete,
 * because the writer is starting or committing, SQLite fails at once, before the first row.
 * Returns true, after a pause, if the call that returned `code` should be repeated.
 */
static bool wait_for_index(struct db *db, int code, int *waited_ms)
{
	if (code != SQLITE_READONLY || *waited_ms >= BUSY_TIMEOUT_MS)
		return false;
	code = sqlite3_extended_errcode(db->sqlite);
	if (code != SQLITE_READONLY_RECOVERY && code != SQLITE_READONLY_CANTINIT)
		return false;
	usleep(1000);
	++*waited_ms;
	return true;
}

static int compile_statement(struct db *db, const char *sql, sqlite3_stmt **statement)
{
	int code, waited_ms = 0;

	do {
		code = sqlite3_prepare_v2(db->sqlite, sql, -1, statement, NULL);
	} while (wait_for_index(db, code, &waited_ms));
	return code;
}

static int start_query(struct db_query *query, const char *sql, const struct db_value *values)
{
	struct db *db = query->db;
	int code = SQLITE_OK;

	if (db->error < 0)
		return db->error;
	query->cache = dict_ensure(&db->statements, sql, free);
	query->statement = TAKE_PTR(query->cache->idle);
	if (!query->statement)
		code = compile_statement(db, sql, &query->statement);
	for (int i = 0; code == SQLITE_OK && i < sqlite3_bind_parameter_count(query->statement);
	     i++)
		code = bind_value(query->statement, i + 1, &values[i]);
	if (code != SQLITE_OK)
		return check(db, code);
	if (db->depth == 0 && !sqlite3_stmt_readonly(query->statement))
		return prepare_to_write(db, DB_WRITE);
	return 0;
}

struct db_query db_query_values(struct db *db, const char *sql, const struct db_value *values)
{
	struct db_query query = {.db = db};

	query.error = start_query(&query, sql, values);
	if (query.error < 0)
		db_query_end(&query);
	return query;
}

bool db_next(struct db_query *query)
{
	int code, waited_ms = 0;

	if (!query->statement || query->error < 0)
		return false;
	do {
		code = sqlite3_step(query->statement);
	} while (wait_for_index(query->db, code, &waited_ms));
	if (code == SQLITE_ROW)
		return true;
	query->error = check(query->db, code);
	db_query_end(query);
	return false;
}

void db_query_end(struct db_query *query)
{
	int code;

	if (!query->statement)
		return;
	/* Outside a transaction, a statement with RETURNING commits only here. */
	code = sqlite3_reset(query->statement);
	if (query->error == 0)
		query->error = check(query->db, code);
	sqlite3_clear_bindings(query->statement);
	/* a nested query with the same text may have cached its statement */
	sqlite3_finalize(query->cache->idle);
	query->cache->idle = TAKE_PTR(query->statement);
}

int64_t db_int(struct db_query *query, int column)
{
	if (!query->statement)
		return 0;
	return sqlite3_column_int64(query->statement, column);
}

const char *db_text(struct db_query *query, int column)
{
	if (!query->statement)
		return "";
	return string_or((const char *)sqlite3_column_text(query->statement, column), "");
}

const void *db_blob(struct db_query *query, int column, size_t *bytes)
{
	const void *data = NULL;

	*bytes = 0;
	if (query->statement)
		data = sqlite3_column_blob(query->statement, column);
	if (!data)
		return "";
	*bytes = (size_t)sqlite3_column_bytes(query->statement, column);
	return data;
}

int db_refuse_row(struct db_query *query, const char *reason)
{
	if (query->error == 0)
		query->error = report(query->db, -EBADMSG, reason);
	return query->error;
}

int db_copy_blob(struct db_query *query, int column, void *to, size_t bytes)
{
	size_t stored;
	const void *data = db_blob(query, column, &stored);

	if (stored != bytes)
		return db_refuse_row(query, "a value has the wrong size");
	memcpy(to, data, bytes);
	return 0;
}

int db_record_value(struct db_query *query, int column, const struct value_type *type,
		    struct arena *arena, void *value)
{
	_cleanup_json_ json_t *json = json_loads(db_text(query, column), JSON_DECODE_ANY, NULL);
	int r;

	if (!json) {
		value_clear(type, value);
		return db_refuse_row(query, "a record is not JSON");
	}
	r = value_decode(type, json, NULL, arena, value);
	if (r < 0)
		return db_refuse_row(query, failure_text(r));
	return 0;
}

/* ---- Whole statements ------------------------------------------------------------------------ */

int db_run_values(struct db *db, const char *sql, const struct db_value *values)
{
	_cleanup_query_ struct db_query query = db_query_values(db, sql, values);

	while (db_next(&query))
		continue;
	return query.error;
}

int db_run_values_as(struct db *db, unsigned int mode, const char *sql,
		     const struct db_value *values)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r;

	if (db->depth > 0)
		return db_run_values(db, sql, values);
	r = db_begin(db, mode, &transaction);
	if (r < 0)
		return r;
	db_run_values(db, sql, values);
	return db_commit(&transaction);
}

int db_changes(struct db *db)
{
	return sqlite3_changes(db->sqlite);
}

static int first_row(struct db_query *query)
{
	if (!db_next(query) && query->error == 0)
		return -ENOENT;
	return query->error;
}

int db_get_int_values(struct db *db, int64_t *number, const char *sql,
		      const struct db_value *values)
{
	struct db_query query = db_query_values(db, sql, values);
	int r = first_row(&query);

	*number = db_int(&query, 0);
	db_query_end(&query);
	if (r < 0)
		return r;
	return query.error;
}

int db_get_record_values(struct db *db, const struct value_type *type, struct arena *arena,
			 void *value, const char *sql, const struct db_value *values)
{
	struct db_query query = db_query_values(db, sql, values);
	int r = first_row(&query);

	if (r < 0) {
		value_clear(type, value);
		return r;
	}
	db_record_value(&query, 0, type, arena, value);
	db_query_end(&query);
	return query.error;
}

/* ---- Transactions ---------------------------------------------------------------------------- */

int db_begin(struct db *db, unsigned int mode, struct db_transaction *transaction)
{
	int r;

	if (db->depth > 0) {
		r = db_run(db, "SAVEPOINT nested");
	} else if (mode & DB_READ) {
		r = db_run(db, "BEGIN");
	} else {
		r = prepare_to_write(db, mode);
		if (r == 0)
			r = execute(db, "BEGIN IMMEDIATE");
	}
	if (r < 0)
		return r;
	db->depth++;
	transaction->db = db;
	return 0;
}

int db_commit(struct db_transaction *transaction)
{
	struct db *db = transaction->db;
	int r;

	db->has_synced = false;
	r = db_run(db, db->depth > 1 ? "RELEASE nested" : "COMMIT");
	if (r < 0) {
		db_rollback(transaction);
		return r;
	}
	db->depth--;
	transaction->db = NULL;
	if (db->has_synced && db->format->on_durable)
		db->format->on_durable(db, db->path);
	return 0;
}

void db_rollback(struct db_transaction *transaction)
{
	struct db *db = TAKE_PTR(transaction->db);
	bool is_active;

	if (!db)
		return;
	/* After an I/O error, SQLite may have rolled back all levels by itself. The error then
	 * stays until the outermost level ends, so that no statement commits on its own. */
	is_active = !sqlite3_get_autocommit(db->sqlite);
	db->depth--;
	if (db->depth == 0) {
		if (is_active)
			execute(db, "ROLLBACK");
		db->error = 0;
	} else if (is_active) {
		db->error = execute(db, "ROLLBACK TO nested; RELEASE nested");
	}
}

int db_sync(struct db *db)
{
	sqlite3_file *wal = NULL;

	if (db->writes_wal)
		sqlite3_file_control(db->sqlite, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal);
	if (!wal || !wal->pMethods)
		return 0;
	if (wal->pMethods->xSync(wal, SQLITE_SYNC_NORMAL) != SQLITE_OK)
		return report_errno(db, -EIO);
	if (db->depth == 0 && db->format->on_durable)
		db->format->on_durable(db, db->path);
	return 0;
}

/* SQLite calls this after each commit, so that a long write-ahead log can be checkpointed. A
 * checkpoint that fails loses nothing, and is tried again after the next commit. */
static int on_commit(void *data, sqlite3 *sqlite, const char *name, int wal_pages)
{
	struct db *db = data;
	const int limit = db->format->defers_checkpoints ? DEFERRED_PAGES_MAX : CHECKPOINT_PAGES;

	db->wal_pages = wal_pages;
	db->has_synced = !db->skips_sync;
	if (wal_pages >= limit)
		sqlite3_wal_checkpoint(sqlite, name);
	return SQLITE_OK;
}

bool db_wants_checkpoint(const struct db *db)
{
	return db->wal_pages >= CHECKPOINT_PAGES && db->depth == 0;
}

void db_checkpoint(struct db *db)
{
	char touch[48];

	if (!db_wants_checkpoint(db))
		return;
	/* The first write after a checkpoint syncs the log's new header, so make that write now. */
	snprintf(touch, sizeof(touch), "PRAGMA user_version = %d", db->version);
	if (sqlite3_wal_checkpoint(db->sqlite, NULL) == SQLITE_OK)
		sqlite3_exec(db->sqlite, touch, NULL, NULL, NULL);
	db->wal_pages = 0;
}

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
		r = execute(db, step->sql);
	if (r == 0 && step->convert)
		r = step->convert(db);
	if (r == 0)
		r = execute(db, raise);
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

static struct db *new_handle(const char *path, const struct db_format *format)
{
	struct db *db = must_have(calloc(1, sizeof(*db)));

	db->path = must_have(strdup(path));
	db->format = format;
	db->version = format->first_version;
	db->main_fd = -1;
	db->max_pages = PAGES_MAX;
	return db;
}

/* SQLITE_OPEN_NOFOLLOW refuses a symbolic link anywhere in a path, but an operator may have moved
 * the state directory behind one. Returns the path with the links of its directory resolved. */
static const char *with_real_directory(struct arena *arena, const char *path)
{
	_cleanup_free_ char *directory = realpath(dirname(arena_strdup(arena, path)), NULL);

	if (!directory)
		return path;
	return arena_printf(arena, "%s/%s", directory, basename(arena_strdup(arena, path)));
}

/*
 * Root also reads files that an unprivileged daemon owns, so no symbolic link is followed, and no
 * code in a schema may run (sqlite.org/security.html). The write-ahead log outlives the handle,
 * since it holds a reserve, and since a reader on a read-only mount could not create it.
 */
static int connect_to(struct db *db, const char *name, int flags, const char *vfs)
{
	const int code = sqlite3_open_v2(name, &db->sqlite,
					 flags | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_NOFOLLOW, vfs);

	if (sqlite3_extended_errcode(db->sqlite) == SQLITE_CANTOPEN_SYMLINK)
		return report(db, -EBADMSG, "it is not a regular file");
	if (code != SQLITE_OK)
		return check(db, code);
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_DEFENSIVE, 1, NULL);
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, NULL);
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, NULL);
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_ENABLE_VIEW, 0, NULL);
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_ENABLE_FKEY, 1, NULL);
	sqlite3_file_control(db->sqlite, "main", SQLITE_FCNTL_PERSIST_WAL, &(int){1});
	sqlite3_wal_hook(db->sqlite, on_commit, db);
	sqlite3_busy_timeout(db->sqlite, BUSY_TIMEOUT_MS);
	return execute(db, "PRAGMA temp_store = MEMORY; PRAGMA cell_size_check = ON");
}

static int connect_to_memory(struct db *db)
{
	return connect_to(db, ":memory:", SQLITE_OPEN_READWRITE, NULL);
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
		return report(db, -EPROTO, reason);
	}
	r = db_get_int(db, &version, "PRAGMA user_version");
	if (r < 0)
		return r;
	if (version < format->first_version || version > latest_version(format)) {
		snprintf(reason, sizeof(reason),
			 "has format %d, but this release reads format %d; "
			 "run the release that wrote it",
			 (int)version, latest_version(format));
		return report(db, -EPROTO, reason);
	}
	db->version = (int32_t)version;
	return 0;
}

int db_check(struct db *db, const char *table)
{
	_cleanup_query_ struct db_query query = {};
	char sql[100];

	/* The pragma takes a table's name, or else the most errors to report for the whole file. */
	snprintf(sql, sizeof(sql), "PRAGMA integrity_check(%s)", string_or(table, "1"));
	query = db_query(db, sql);
	if (db_next(&query) && !streq(db_text(&query, 0), "ok"))
		return db_refuse_row(&query, "it fails SQLite's integrity check");
	return query.error;
}

/* Returns -ENOENT, without a message, if the file is missing. */
static int check_file(struct db *db)
{
	struct stat file;

	if (lstat(db->path, &file) < 0) {
		if (errno == ENOENT)
			return -ENOENT;
		return report_errno(db, -errno);
	}
	if (!S_ISREG(file.st_mode))
		return report(db, -EBADMSG, "it is not a regular file");
	if (file.st_size < HEADER_BYTES)
		return report(db, -EBADMSG, "it is truncated");
	return 0;
}

/* Builds the database in memory, so that the file never exists without its schema. */
static int create_file(const char *path, const struct db_format *format)
{
	_cleanup_db_ struct db *db = new_handle(path, format);
	_cleanup_arena_ struct arena arena = {};
	_cleanup_free_ char *image = NULL;
	size_t bytes;
	int r = connect_to_memory(db);

	if (r < 0)
		return r;
	r = execute(db, arena_printf(&arena,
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
		return report_errno(db, r);
	return 0;
}

static int enable_wal(struct db *db)
{
	int r = db_check(db, NULL);

	if (r < 0)
		return r;
	r = execute(db, "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;"
			"PRAGMA secure_delete = FAST");
	if (r < 0)
		return r;
	db->writes_wal = true;
	if (db->format->reserve_bytes)
		db->main_fd = open(db->path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
	reserve_in_wal(db);
	reserve_in_main_file(db);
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
	_cleanup_db_ struct db *db = new_handle(path, format);
	_cleanup_arena_ struct arena arena = {};
	int r = check_file(db);

	if (r == -ENOENT)
		r = create_file(path, format);
	if (r < 0)
		return r;
	if (!format->bulk)
		keep_allocated_blocks();
	r = connect_to(db, with_real_directory(&arena, path), SQLITE_OPEN_READWRITE, NULL);
	if (r < 0)
		return r;
	/* Closing must not modify a file that fails the checks below. db_close() checkpoints a
	 * valid one explicitly. */
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
	r = check_format(db);
	if (r < 0)
		return r;
	if (format->bulk)
		r = execute(db, "PRAGMA synchronous = NORMAL");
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
	_cleanup_db_ struct db *db = new_handle(path, format);
	_cleanup_arena_ struct arena arena = {};
	int r = check_file(db);

	if (r < 0)
		return r;
	avoid_needless_writes();
	r = connect_to(db, name_for_reader(&arena, with_real_directory(&arena, path)),
		       SQLITE_OPEN_READONLY | SQLITE_OPEN_URI, NULL);
	if (r < 0)
		return r;
	return finish_reader(&db, opened);
}

int db_open_unlocked(const char *path, const struct db_format *format, struct db **opened)
{
	_cleanup_db_ struct db *db = new_handle(path, format);
	_cleanup_arena_ struct arena arena = {};
	int r = check_file(db);

	if (r < 0)
		return r;
	avoid_needless_writes();
	r = connect_to(db, with_real_directory(&arena, path), SQLITE_OPEN_READONLY, "unix-none");
	if (r < 0)
		return r;
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
	/* In this mode SQLite builds a private index of the write-ahead log. */
	r = execute(db, "PRAGMA locking_mode = EXCLUSIVE");
	if (r < 0)
		return r;
	return finish_reader(&db, opened);
}

void db_close(struct db **handle)
{
	struct db *db = TAKE_PTR(*handle);
	sqlite3_stmt *statement;

	if (!db)
		return;
	while (db->sqlite && (statement = sqlite3_next_stmt(db->sqlite, NULL)))
		sqlite3_finalize(statement);
	/* Leave all data in the main file, unless truncating the log would lose the reserve. */
	if (db->writes_wal && !disk_is_full(db)) {
		sqlite3_busy_timeout(db->sqlite, 0);
		sqlite3_wal_checkpoint_v2(db->sqlite, NULL, SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL);
		db->wal_pages = 0;
		db->reserved_bytes = 0;
		reserve_in_wal(db);
	}
	sqlite3_close(db->sqlite);
	cleanup_close(&db->main_fd);
	dict_clear(&db->statements);
	free(db->path);
	free(db);
}

int db_remove(const char *path)
{
	static const char *const suffixes[] = {"", "-wal", "-shm", "-journal"};
	char file[PATH_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(suffixes); i++)
		if (unlink(with_suffix(path, suffixes[i], file)) < 0 && errno != ENOENT)
			return -errno;
	return 0;
}

int db_set_aside(const char *path)
{
	char wal[PATH_MAX], aside[PATH_MAX];

	if (rename(path, with_suffix(path, ".damaged", aside)) < 0 && errno != ENOENT)
		return -errno;
	rename(with_suffix(path, "-wal", wal), with_suffix(path, ".damaged-wal", aside));
	return db_remove(path);
}

/* ---- Backups --------------------------------------------------------------------------------- */

/* SQLite starts over whenever `from` changes between two steps. */
static int restore_pages(struct db *db, struct db *from, int pages_at_once)
{
	sqlite3_backup *backup;
	int64_t pages = 0;
	int code, r = prepare_to_write(db, DB_WRITE);

	if (r < 0)
		return r;
	backup = sqlite3_backup_init(db->sqlite, "main", from->sqlite, "main");
	if (!backup)
		return check(db, sqlite3_errcode(db->sqlite));
	do {
		code = sqlite3_backup_step(backup, pages_at_once);
		pages += pages_at_once;
		if (code == SQLITE_OK && pages / RESTORE_STARTS > sqlite3_backup_pagecount(backup))
			code = SQLITE_BUSY;
	} while (code == SQLITE_OK);
	sqlite3_backup_finish(backup);
	if (code == SQLITE_DONE)
		db->version = from->version;
	return check(db, code);
}

int db_restore(struct db *db, struct db *from)
{
	return restore_pages(db, from, -1);
}

int db_restore_in_steps(struct db *db, struct db *from)
{
	return restore_pages(db, from, RESTORE_STEP_PAGES);
}

static int insert_rows(struct db *db, const char *sql, struct db_query *rows)
{
	sqlite3_stmt *insert = NULL;
	int r = check(db, sqlite3_prepare_v2(db->sqlite, sql, -1, &insert, NULL));

	while (r == 0 && db_next(rows)) {
		for (int i = 0; r == 0 && i < sqlite3_column_count(rows->statement); i++) {
			const sqlite3_value *value = sqlite3_column_value(rows->statement, i);

			r = check(db, sqlite3_bind_value(insert, i + 1, value));
		}
		if (r == 0)
			r = check(db, sqlite3_step(insert));
		sqlite3_reset(insert);
	}
	sqlite3_finalize(insert);
	if (r < 0)
		return r;
	return rows->error;
}

int db_copy_rows(struct db *db, struct db *from, const char *select, const char *insert)
{
	_cleanup_query_ struct db_query rows = db_query(from, select);
	int r = db->error;

	if (r == 0)
		r = insert_rows(db, insert, &rows);
	if (r < 0 && db->depth > 0)
		db->error = r;
	return r;
}

static int replace_rows(struct db *db, struct db *from, const char *table)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_query_ struct db_query rows =
		db_query(from, arena_printf(&arena, "SELECT * FROM %s", table));
	const char *sql = arena_printf(&arena, "INSERT INTO %s VALUES (?", table);
	int r;

	if (rows.error < 0)
		return rows.error;
	r = db_run(db, arena_printf(&arena, "DELETE FROM %s", table));
	if (r < 0)
		return r;
	for (int i = 1; i < sqlite3_column_count(rows.statement); i++)
		sql = arena_printf(&arena, "%s, ?", sql);
	return insert_rows(db, arena_printf(&arena, "%s)", sql), &rows);
}

int db_copy_table(struct db *db, struct db *from, const char *table)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	r = replace_rows(db, from, table);
	if (r == 0)
		return db_commit(&transaction);
	/* Like any failed statement, this fails the caller's transaction. */
	db_rollback(&transaction);
	if (db->depth > 0)
		db->error = r;
	return r;
}

int db_backup(struct db *db, struct db **result)
{
	_cleanup_db_ struct db *copy = new_handle(db->path, db->format);
	int r = connect_to_memory(copy);

	if (r < 0)
		return r;
	r = db_restore(copy, db);
	if (r < 0)
		return r;
	r = db_check(copy, NULL);
	if (r < 0)
		return r;
	*result = TAKE_PTR(copy);
	return 0;
}

int db_to_image(struct db *db, char **image, size_t *bytes)
{
	sqlite3_int64 size;
	void *pages = sqlite3_serialize(db->sqlite, "main", &size, 0);

	if (!pages)
		return report_errno(db, -ENOMEM);
	*bytes = (size_t)size;
	*image = memcpy(must_have(malloc(*bytes)), pages, *bytes);
	sqlite3_free(pages);
	memset(*image + HEADER_JOURNAL_OFFSET, db->format->bulk ? JOURNAL_ROLLBACK : JOURNAL_WAL,
	       2);
	return 0;
}
