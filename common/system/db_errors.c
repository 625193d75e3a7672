// SPDX-License-Identifier: GPL-2.0
/* Turns SQLite's result codes into errno values and messages. */
#include "common/system/db_handle.h"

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

int db_report(struct db *db, int r, const char *reason)
{
	if (db->depth > 0 && db->error == 0)
		db->error = r;
	if (db->format->bulk)
		return r;
	if (r == -EBADMSG)
		return fail(r, "%s: the %s is damaged: %s", db->path, db->format->name, reason);
	return fail(r, "%s: %s", db->path, reason);
}

int db_report_errno(struct db *db, int r)
{
	return db_report(db, r, strerror(-r));
}

int db_check_code(struct db *db, int code)
{
	int r;

	if (code == SQLITE_OK || code == SQLITE_ROW || code == SQLITE_DONE)
		return 0;
	r = errno_of(db, code & 0xff);
	if (r == -ENOSPC || r == -EACCES || r == -EROFS)
		return db_report_errno(db, r);
	return db_report(db, r, sqlite3_errmsg(db->sqlite));
}

int db_execute(struct db *db, const char *sql)
{
	return db_check_code(db, sqlite3_exec(db->sqlite, sql, NULL, NULL, NULL));
}
