// SPDX-License-Identifier: GPL-2.0
/* Connects to SQLite databases, and runs statements and transactions on them. */
#include "common/system/db_handle.h"

#define BUSY_TIMEOUT_MS	   2000
#define DEFERRED_PAGES_MAX 4096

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
		return db_check_code(db, code);
	if (db->depth == 0 && !sqlite3_stmt_readonly(query->statement))
		return db_prepare_to_write(db, DB_WRITE);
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
	query->error = db_check_code(query->db, code);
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
		query->error = db_check_code(query->db, code);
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
		query->error = db_report(query->db, -EBADMSG, reason);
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
		r = db_prepare_to_write(db, mode);
		if (r == 0)
			r = db_execute(db, "BEGIN IMMEDIATE");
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
			db_execute(db, "ROLLBACK");
		db->error = 0;
	} else if (is_active) {
		db->error = db_execute(db, "ROLLBACK TO nested; RELEASE nested");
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
		return db_report_errno(db, -EIO);
	if (db->depth == 0 && db->format->on_durable)
		db->format->on_durable(db, db->path);
	return 0;
}

/* SQLite calls this after each commit, so that a long write-ahead log can be checkpointed. A
 * checkpoint that fails loses nothing, and is tried again after the next commit. */
static int db_on_commit(void *data, sqlite3 *sqlite, const char *name, int wal_pages)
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

/* ---- Handles --------------------------------------------------------------------------------- */

struct db *db_new_handle(const char *path, const struct db_format *format)
{
	struct db *db = must_have(calloc(1, sizeof(*db)));

	db->path = must_have(strdup(path));
	db->format = format;
	db->version = format->first_version;
	db->main_fd = -1;
	db->max_pages = PAGES_MAX;
	return db;
}

int db_connect_to(struct db *db, const char *name, int flags, const char *vfs)
{
	const int code = sqlite3_open_v2(name, &db->sqlite,
					 flags | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_NOFOLLOW, vfs);

	if (sqlite3_extended_errcode(db->sqlite) == SQLITE_CANTOPEN_SYMLINK)
		return db_report(db, -EBADMSG, "it is not a regular file");
	if (code != SQLITE_OK)
		return db_check_code(db, code);
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_DEFENSIVE, 1, NULL);
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, NULL);
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, NULL);
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_ENABLE_VIEW, 0, NULL);
	sqlite3_db_config(db->sqlite, SQLITE_DBCONFIG_ENABLE_FKEY, 1, NULL);
	sqlite3_file_control(db->sqlite, "main", SQLITE_FCNTL_PERSIST_WAL, &(int){1});
	sqlite3_wal_hook(db->sqlite, db_on_commit, db);
	sqlite3_busy_timeout(db->sqlite, BUSY_TIMEOUT_MS);
	return db_execute(db, "PRAGMA temp_store = MEMORY; PRAGMA cell_size_check = ON");
}

int db_connect_to_memory(struct db *db)
{
	return db_connect_to(db, ":memory:", SQLITE_OPEN_READWRITE, NULL);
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
	if (db->writes_wal && !db_disk_is_full(db)) {
		sqlite3_busy_timeout(db->sqlite, 0);
		sqlite3_wal_checkpoint_v2(db->sqlite, NULL, SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL);
		db->wal_pages = 0;
		db->reserved_bytes = 0;
		db_reserve_in_wal(db);
	}
	sqlite3_close(db->sqlite);
	cleanup_close(&db->main_fd);
	dict_clear(&db->statements);
	free(db->path);
	free(db);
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
