// SPDX-License-Identifier: GPL-2.0
/* Copies a database to a file or an image, and back. */
#include "common/system/db_handle.h"

#define RESTORE_STEP_PAGES 2048
#define RESTORE_STARTS	   10

/* SQLite starts over whenever `from` changes between two steps. */
static int restore_pages(struct db *db, struct db *from, int pages_at_once)
{
	sqlite3_backup *backup;
	int64_t pages = 0;
	int code, r = db_prepare_to_write(db, DB_WRITE);

	if (r < 0)
		return r;
	backup = sqlite3_backup_init(db->sqlite, "main", from->sqlite, "main");
	if (!backup)
		return db_check_code(db, sqlite3_errcode(db->sqlite));
	do {
		code = sqlite3_backup_step(backup, pages_at_once);
		pages += pages_at_once;
		if (code == SQLITE_OK && pages / RESTORE_STARTS > sqlite3_backup_pagecount(backup))
			code = SQLITE_BUSY;
	} while (code == SQLITE_OK);
	sqlite3_backup_finish(backup);
	if (code == SQLITE_DONE)
		db->version = from->version;
	return db_check_code(db, code);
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
	int r = db_check_code(db, sqlite3_prepare_v2(db->sqlite, sql, -1, &insert, NULL));

	while (r == 0 && db_next(rows)) {
		for (int i = 0; r == 0 && i < sqlite3_column_count(rows->statement); i++) {
			const sqlite3_value *value = sqlite3_column_value(rows->statement, i);

			r = db_check_code(db, sqlite3_bind_value(insert, i + 1, value));
		}
		if (r == 0)
			r = db_check_code(db, sqlite3_step(insert));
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
	_cleanup_db_ struct db *copy = db_new_handle(db->path, db->format);
	int r = db_connect_to_memory(copy);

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
		return db_report_errno(db, -ENOMEM);
	*bytes = (size_t)size;
	*image = memcpy(must_have(malloc(*bytes)), pages, *bytes);
	sqlite3_free(pages);
	memset(*image + HEADER_JOURNAL_OFFSET, db->format->bulk ? JOURNAL_ROLLBACK : JOURNAL_WAL,
	       2);
	return 0;
}
