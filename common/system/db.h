/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DB_H
#define DFW_DB_H

/*
 * A thin wrapper of SQLite, for all of dfw's databases. One daemon writes a database. Any program
 * may read it, whether or not that daemon runs.
 *
 *	_cleanup_transaction_ struct db_transaction transaction = {};
 *
 *	r = db_begin(db, DB_WRITE, &transaction);
 *	if (r < 0)
 *		return r;
 *	db_run(db, "DELETE FROM tokens WHERE expires < ?", DB_INT(now));
 *	db_run(db, "REPLACE INTO tokens VALUES (?, ?)", DB_TEXT(name), DB_RECORD(token, token));
 *	return db_commit(&transaction);
 *
 * Once a statement of a transaction has failed, all later ones and the commit fail with the same
 * error. So it is enough to check the commit.
 *
 * Functions return 0, or a negative errno by fail() with the file's path in its text:
 *
 *	-EBADMSG	the file is damaged
 *	-EPROTO		the file is another kind of database, or a later release has written it
 *	-ENOSPC		the disk is full
 *	-EEXIST		a statement violates a constraint
 *	-EBUSY, -EROFS, -EACCES, -EIO, -EFBIG, -ENOMEM
 *
 * One thread at a time may use a handle, and a forked child must neither use nor close it. While a
 * process has a handle, it must not open(2) the file itself: closing that descriptor would release
 * SQLite's POSIX locks. Closing a handle for writing does that too, so close the others first.
 */

#include "common/encoding/record.h"

struct db;

/* Takes a database from one version to the next. It runs once, in the transaction that also raises
 * the version, so a kill leaves one of the two versions. Either member may be NULL. */
struct db_migration {
	const char *sql;	       /* any number of statements */
	int (*convert)(struct db *db); /* runs after them; returns 0 or a negative errno */
};

struct db_format {
	const char *name;	/* for messages, such as "state database" */
	int32_t application_id; /* tells the kinds of database apart */
	int32_t first_version;	/* the oldest version that is read */
	const char *schema;	/* the statements that make an empty database of that version */
	/* Optional. Each adds one to the version, also in a new database. A zeroed item ends it. */
	const struct db_migration *migrations;
	size_t reserve_bytes;	 /* disk space that is set aside for DB_URGENT transactions */
	bool defers_checkpoints; /* the writer calls db_checkpoint() when it has time */
	/* Set for a database of bulk data that is written outside the daemon's main thread. The
	 * file has a rollback journal instead of a write-ahead log, and no integrity check when it
	 * is opened. Errors are not logged. */
	bool bulk;
	/* Optional. Called outside of any transaction, when db_commit() or db_sync() has made all
	 * commits so far durable. It may read the database. */
	void (*on_durable)(struct db *db, const char *path);
};

/* ---- Opening --------------------------------------------------------------------------------- */

#define _cleanup_db_ _cleanup_(db_close)

/* Opens a database for writing, checks its integrity, and migrates it to the latest version. A
 * missing file is created atomically with mode 0600, so an empty file counts as damaged. `format`
 * must outlive the handle. */
int db_open(const char *path, const struct db_format *format, struct db **db);
/* Opens a database for reading. Returns -ENOENT, and logs nothing, if the file is missing. If the
 * file has an earlier version, it stays as it is, and the handle is that of a migrated copy. */
int db_open_readonly(const char *path, const struct db_format *format, struct db **db);
/* Like db_open_readonly(), but ignores all locks: a writer that hangs on a stalled disk may hold
 * one that readers need. The caller must know that nothing writes to the database. */
int db_open_unlocked(const char *path, const struct db_format *format, struct db **db);
/* Checks the integrity of a table, or with NULL of the whole database. */
int db_check(struct db *db, const char *table);
/* Closes *db unless it is NULL, and sets it to NULL. Its queries and transactions must be over. */
void db_close(struct db **db);
/* Removes a closed database together with its journal files. It may be missing. */
int db_remove(const char *path);
/* Like db_remove(), but keeps the database as PATH.damaged. */
int db_set_aside(const char *path);

/* ---- Transactions ---------------------------------------------------------------------------- */

enum db_mode {
	DB_WRITE = 0,	     /* durable at the commit; refused while the disk is full */
	DB_URGENT = 1 << 0,  /* may use the reserved space of a full disk */
	DB_NO_SYNC = 1 << 1, /* atomic, but a power failure before the next sync may undo it */
	DB_READ = 1 << 2,    /* writes nothing; all of its queries see the same snapshot */
	/* Add one of these to DB_URGENT for writes that may come in floods. They then leave a half,
	 * or an eighth, of the reserved space to other transactions. */
	DB_LEAVES_HALF = 1 << 3,
	DB_LEAVES_EIGHTH = 1 << 4,
};

struct db_transaction {
	struct db *db; /* NULL unless the transaction is open */
};

#define _cleanup_transaction_ _cleanup_(db_rollback)

/* Begins a transaction; `mode` combines values of enum db_mode. Transactions nest: the outermost
 * one decides the mode, and only its commit writes to the disk. A statement outside of any
 * transaction behaves like a DB_WRITE transaction of its own. */
int db_begin(struct db *db, unsigned int mode, struct db_transaction *transaction);
/* Ends the transaction. After an error, it has been rolled back. */
int db_commit(struct db_transaction *transaction);
/* Undoes the transaction, unless it is over. */
void db_rollback(struct db_transaction *transaction);
/* Makes all earlier DB_NO_SYNC commits durable. */
int db_sync(struct db *db);
/* Copies the write-ahead log into the main file if it has grown long, which takes three syncs.
 * Without `defers_checkpoints`, commits do that; with it, only once the log is much longer. */
void db_checkpoint(struct db *db);
bool db_wants_checkpoint(const struct db *db);

/* ---- Parameters ------------------------------------------------------------------------------ */

struct db_value {
	enum { DB_VALUE_END, DB_VALUE_INT, DB_VALUE_TEXT, DB_VALUE_BLOB, DB_VALUE_RECORD } kind;
	int64_t number; /* the integer, or the size of a blob */
	const void *data;
	const struct value_type *type;
};

/* A uint64_t keeps its bits, but SQL compares it as a signed number. */
#define DB_INT(value) ((struct db_value){DB_VALUE_INT, (int64_t)(value), NULL, NULL})
/* A NULL pointer is SQL's NULL. */
#define DB_TEXT(text)	     ((struct db_value){DB_VALUE_TEXT, 0, (const char *){text}, NULL})
#define DB_BLOB(data, bytes) ((struct db_value){DB_VALUE_BLOB, (int64_t)(bytes), data, NULL})
/* A value of any type of <record.h>, stored as JSON text. A new field needs no new schema. */
#define DB_RECORD(name, value) \
	((struct db_value){DB_VALUE_RECORD, 0, (const ctype_##name *){value}, &type_##name})

/* A terminated array of parameters. The skipped first element lets the list be empty. */
#define DB_VALUES(...) (&(const struct db_value[]){{}, ##__VA_ARGS__, {}}[1])

/* ---- Statements ------------------------------------------------------------------------------ */

/* Each of these takes one SQL statement and its parameters. The compiled statement is cached by its
 * text, so the text must not contain data. */

#define db_run(db, sql, ...) db_run_values(db, sql, DB_VALUES(__VA_ARGS__))
/* Runs the statement in a transaction of its own, which has this mode. */
#define db_run_as(db, mode, sql, ...) db_run_values_as(db, mode, sql, DB_VALUES(__VA_ARGS__))
/* Returns the number of rows that the last INSERT, UPDATE or DELETE has changed. */
int db_changes(struct db *db);

/* These read the first column of the first row. Without a row they return -ENOENT, which is not
 * logged and does not fail the transaction. */
#define db_get_int(db, number, sql, ...) db_get_int_values(db, number, sql, DB_VALUES(__VA_ARGS__))
#define db_get_record(db, name, arena, value, sql, ...)                             \
	db_get_record_values(db, &type_##name, arena, (ctype_##name *){value}, sql, \
			     DB_VALUES(__VA_ARGS__))

/*
 * A query whose rows are read one by one. The parameters are copied.
 *
 *	_cleanup_query_ struct db_query query = db_query(db, "SELECT name FROM tokens");
 *
 *	while (db_next(&query))
 *		puts(db_text(&query, 0));
 *	return query.error;
 */
struct db_query {
	int error;
	struct db *db;
	struct sqlite3_stmt *statement; /* NULL: the query is over */
	struct cached_statement *cache;
};

#define _cleanup_query_	       _cleanup_(db_query_end)
#define db_query(db, sql, ...) db_query_values(db, sql, DB_VALUES(__VA_ARGS__))

/* Advances to the next row. Returns false at the end, and after an error. */
bool db_next(struct db_query *query);
void db_query_end(struct db_query *query);

/* These read a column of the current row, counted from 0. SQL's NULL, or the lack of a row, gives
 * 0 or an empty value. Pointers are never NULL, and are valid until the next row. */
int64_t db_int(struct db_query *query, int column);
const char *db_text(struct db_query *query, int column);
const void *db_blob(struct db_query *query, int column, size_t *bytes);
/* Fails the query because its result shows damage, unless it has failed already. Returns its
 * error. */
int db_refuse_row(struct db_query *query, const char *reason);
/* These two return -EBADMSG, and fail the query, if the column has another size or type. */
int db_copy_blob(struct db_query *query, int column, void *to, size_t bytes);
#define db_record(query, column, name, arena, value) \
	db_record_value(query, column, &type_##name, arena, (ctype_##name *){value})

/* ---- Backups --------------------------------------------------------------------------------- */

/* Makes a consistent, writable copy in memory, by SQLite's online backup. */
int db_backup(struct db *db, struct db **copy);
/* Returns the content of a database file for a database in memory. *image is malloc'd. */
int db_to_image(struct db *db, char **image, size_t *bytes);
/* Replaces the whole content of `db` by that of `from`, in one transaction. */
int db_restore(struct db *db, struct db *from);
/* Like db_restore(), for a `from` that has a rollback journal. It is locked only for moments, so
 * that its writer need not wait. -EBUSY: it has changed too often meanwhile. */
int db_restore_in_steps(struct db *db, struct db *from);
/* Runs the statement `insert` in `db` for each row that `select` gives in `from`, with the row's
 * columns as its parameters. A failure fails the caller's transaction. */
int db_copy_rows(struct db *db, struct db *from, const char *select, const char *insert);
/* Replaces the rows of one table by those of `from`, in their order. */
int db_copy_table(struct db *db, struct db *from, const char *table);

/* ---- The functions behind the macros. `values` ends with a zeroed item. ---------------------- */

struct db_query db_query_values(struct db *db, const char *sql, const struct db_value *values);
int db_run_values(struct db *db, const char *sql, const struct db_value *values);
int db_run_values_as(struct db *db, unsigned int mode, const char *sql,
		     const struct db_value *values);
int db_get_int_values(struct db *db, int64_t *number, const char *sql,
		      const struct db_value *values);
int db_get_record_values(struct db *db, const struct value_type *type, struct arena *arena,
			 void *value, const char *sql, const struct db_value *values);
int db_record_value(struct db_query *query, int column, const struct value_type *type,
		    struct arena *arena, void *value);

#endif
