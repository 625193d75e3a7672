// SPDX-License-Identifier: GPL-2.0
/* Defines the tables of flows.db, and copies and joins such databases for backups. */
#include "libdfw/store/flow_db.h"
#include "libdfw/store/migrations/migrations.h"

/* "side" is an enum dfw_direction. "peer" is 0 if the peer is not a vport, and "port" is -1 in a
 * row that sums many ports. An inbound row has no host name: its "name" keeps the flows to a
 * shared, multicast or broadcast address apart from the others. */
/* clang-format off */
static const char flow_db_schema[] =
	"PRAGMA auto_vacuum = FULL;"
	"CREATE TABLE vports (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, mac TEXT, tags TEXT,"
	" last INTEGER, uuid BLOB, UNIQUE (name, mac, uuid));"
	"CREATE TABLE recorded (id INTEGER PRIMARY KEY, since INTEGER, until INTEGER);"
	"CREATE TABLE scan (id INTEGER PRIMARY KEY, until_ns INTEGER, events_lost INTEGER);"
	"CREATE TABLE scanned_vports (slot INTEGER PRIMARY KEY, uuid BLOB, begun INTEGER);"
	"CREATE TABLE periods (span INTEGER, start INTEGER, unanswered INTEGER, outside INTEGER,"
	" inside INTEGER, PRIMARY KEY (span, start));"
	"CREATE TABLE losses (span INTEGER, start INTEGER, reason INTEGER, count INTEGER,"
	" since INTEGER, until INTEGER, PRIMARY KEY (span, start, reason)) WITHOUT ROWID;"
	"CREATE TABLE sums (span INTEGER, start INTEGER, vport INTEGER, side INTEGER,"
	" class INTEGER, proto INTEGER, port INTEGER, peer INTEGER, address TEXT, name TEXT,"
	" network TEXT, rule TEXT, verdict INTEGER, first INTEGER, last INTEGER, flows INTEGER,"
	" bytes INTEGER, sample BLOB, PRIMARY KEY (span, start, vport, side, class, proto, port,"
	" peer, address, name, network, rule, verdict)) WITHOUT ROWID";
/* clang-format on */

const struct db_format flow_db_format = {
	.name = "flow log",
	.application_id = 0x64667703,
	.first_version = 4,
	.schema = flow_db_schema,
	.migrations = flow_db_migrations,
	.bulk = true,
};

/* The position of the scan refers to the counters of one kernel, so a copy has none. */
int flow_db_back_up(const char *path, const char *copy)
{
	_cleanup_db_ struct db *from = NULL, *db = NULL;
	int r = db_open_readonly(path, &flow_db_format, &from);

	if (r == 0)
		r = db_open(copy, &flow_db_format, &db);
	if (r == 0)
		r = db_restore_in_steps(db, from);
	if (r == 0)
		r = db_check(db, NULL);
	if (r < 0)
		return r;
	return db_run(db, "DELETE FROM scan");
}

static int read_period(struct db *db, int64_t *since, int64_t *until)
{
	const int r = db_get_int(db, since, "SELECT since FROM recorded");

	if (r < 0)
		return r;
	return db_get_int(db, until, "SELECT until FROM recorded");
}

int flow_db_period(const char *path, int64_t *since, int64_t *until)
{
	_cleanup_db_ struct db *db = NULL;
	const int r = db_open_readonly(path, &flow_db_format, &db);

	if (r < 0)
		return r;
	return read_period(db, since, until);
}

/* The later database's vports get other ids, unless this one has them already. */
static void append_sums(struct db *db, struct db *later)
{
	db_copy_rows(
		db, later, "SELECT id, name, mac, tags, last, uuid, vm_id FROM vports",
		"INSERT INTO vports (name, mac, tags, last, uuid, vm_id)"
		" VALUES (?2, ?3, ?4, ?5, ?6, ?7) ON CONFLICT DO UPDATE SET tags = ?4, last = ?5");
	db_run(db, "CREATE TEMPORARY TABLE new_ids (old INTEGER PRIMARY KEY, new INTEGER)");
	db_copy_rows(db, later, "SELECT id, name, mac, uuid FROM vports",
		     "INSERT INTO new_ids SELECT ?, id FROM vports"
		     " WHERE name = ? AND mac = ? AND uuid = ?");
	db_copy_rows(db, later, "SELECT * FROM sums",
		     "INSERT INTO sums VALUES (?1, ?2,"
		     " ifnull((SELECT new FROM new_ids WHERE old = ?3), 0), ?4, ?5, ?6, ?7,"
		     " ifnull((SELECT new FROM new_ids WHERE old = ?8), 0),"
		     " ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, ?18) ON CONFLICT DO UPDATE"
		     " SET last = ?15, flows = flows + ?16, bytes = bytes + ?17, sample = ?18");
}

static void append_periods(struct db *db, struct db *later)
{
	db_copy_rows(db, later, "SELECT * FROM periods",
		     "INSERT INTO periods VALUES (?, ?, ?, ?, ?) ON CONFLICT DO UPDATE SET"
		     " unanswered = unanswered + ?3, outside = outside + ?4, inside = inside + ?5");
	db_copy_rows(db, later, "SELECT * FROM losses",
		     "INSERT INTO losses VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT DO UPDATE SET"
		     " count = count + ?4, until = ?6");
}

int flow_db_append(const char *path, const char *later_path, int gap_reason)
{
	_cleanup_db_ struct db *db = NULL, *later = NULL;
	_cleanup_transaction_ struct db_transaction transaction = {};
	int64_t since, until, later_since, later_until;
	int r = db_open(path, &flow_db_format, &db);

	if (r == 0)
		r = db_open_readonly(later_path, &flow_db_format, &later);
	if (r == 0)
		r = read_period(db, &since, &until);
	if (r == 0)
		r = read_period(later, &later_since, &later_until);
	if (r == 0)
		r = db_begin(db, DB_WRITE, &transaction);
	if (r < 0)
		return r;
	append_sums(db, later);
	append_periods(db, later);
	db_run(db,
	       "INSERT INTO losses SELECT span, max(start), ?1, ?3 - ?2, ?2, ?3 FROM periods"
	       " GROUP BY span ON CONFLICT DO UPDATE SET count = count + ?3 - ?2,"
	       " since = min(since, ?2)",
	       DB_INT(gap_reason), DB_INT(until), DB_INT(later_since));
	db_run(db, "UPDATE recorded SET until = ?", DB_INT(later_until));
	db_copy_table(db, later, "scan");
	db_copy_table(db, later, "scanned_vports");
	return db_commit(&transaction);
}
