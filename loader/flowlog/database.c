// SPDX-License-Identifier: GPL-2.0
/*
 * Stores the flow log in SQLite. Each aggregate is stored three times: for its five minutes, its
 * hour and its day. Only the newest periods of each length are kept. Each period has an equal part
 * of the file's size, and each class a share of that. An aggregate without space is folded: into
 * its host name or network prefix, then into one for all peers, then into one for all ports. So no
 * traffic can displace another day's.
 */
#include <sqlite3.h>

#include "database.h"
#include "file.h"
#include "json.h"

#define DAY	     86400
#define FORMAT	     3
#define SPARED_BYTES (32 << 20) /* left free for the state that enforcement needs */
#define ROW_BYTES    160	/* with its part of the tree, without its texts */

/* "side" is an enum dfw_direction. "peer" is 0 outside, and "port" -1 for many. */
/* clang-format off */
static const char flow_db_schema[] =
	"CREATE TABLE vports (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, mac TEXT, tags TEXT,"
	" last INTEGER, uuid BLOB, UNIQUE (name, mac, uuid));"
	"CREATE TABLE recorded (id INTEGER PRIMARY KEY, since INTEGER, until INTEGER);"
	"CREATE TABLE periods (span INTEGER, start INTEGER, unanswered INTEGER, outside INTEGER,"
	" inside INTEGER, PRIMARY KEY (span, start));"
	"CREATE TABLE losses (span INTEGER, start INTEGER, reason INTEGER, count INTEGER,"
	" since INTEGER, until INTEGER, PRIMARY KEY (span, start, reason)) WITHOUT ROWID;"
	"CREATE TABLE sums (span INTEGER, start INTEGER, vport INTEGER, side INTEGER,"
	" class INTEGER, proto INTEGER, port INTEGER, peer INTEGER, address TEXT, name TEXT,"
	" network TEXT, rule TEXT, verdict INTEGER, first INTEGER, last INTEGER, flows INTEGER,"
	" bytes INTEGER, sample BLOB, PRIMARY KEY (span, start, vport, side, class, proto, port,"
	" peer, address, name, network, rule, verdict)) WITHOUT ROWID;"
	"PRAGMA user_version = 3;";
/* clang-format on */

enum statement {
	PUT_VPORT,
	GET_VPORT,
	GET_PERIOD,
	PUT_PERIOD,
	GET_RECORDED,
	PUT_RECORDED,
	GET_LOSSES,
	PUT_LOSS,
	ADD_TO_SUM,
	PUT_SUM,
	COUNT_PEERS,
	COUNT_SERVICES,
	GET_SUMS,
	OLD_PERIOD,
	DROP_SUMS,
	DROP_LOSSES,
	DROP_PERIOD,
	DROP_VPORTS,
};

/* The statements about an aggregate share their parameters: the columns of `aggregates`, in their
 * order. */
#define OF_CLASS   " WHERE span = ?1 AND start = ?2 AND vport = ?3 AND side = ?4 AND class = ?5"
#define OF_SERVICE OF_CLASS " AND proto = ?6 AND port = ?7"

/* clang-format off */
static const char *const statement_texts[] = {
	[PUT_VPORT] = "INSERT INTO vports (name, mac, tags, last, uuid) VALUES (?, ?, ?, ?, ?)"
		" ON CONFLICT DO UPDATE SET tags = excluded.tags, last = excluded.last"
		" RETURNING id",
	[GET_VPORT] = "SELECT name, mac, tags, uuid FROM vports WHERE id = ?",
	[GET_PERIOD] = "SELECT unanswered, outside, inside FROM periods"
		" WHERE span = ? AND start = ?",
	[PUT_PERIOD] = "REPLACE INTO periods VALUES (?, ?, ?, ?, ?)",
	[GET_RECORDED] = "SELECT since, until FROM recorded",
	[PUT_RECORDED] = "REPLACE INTO recorded VALUES (1, ?, ?)",
	[GET_LOSSES] = "SELECT reason, count, since, until FROM losses"
		" WHERE span = ?1 AND until >= ?2 AND since <= ?3",
	[PUT_LOSS] = "INSERT INTO losses VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT DO UPDATE"
		" SET count = count + ?4, since = min(since, ?5), until = max(until, ?6)",
	[ADD_TO_SUM] = "UPDATE sums SET first = min(first, ?14), last = max(last, ?15),"
		" flows = flows + ?16, bytes = bytes + ?17, sample = ?18" OF_SERVICE
		" AND peer = ?8 AND address = ?9 AND name = ?10 AND network = ?11 AND rule = ?12"
		" AND verdict = ?13",
	[PUT_SUM] = "INSERT INTO sums"
		" VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
	[COUNT_PEERS] = "SELECT count(*) FROM (SELECT 1 FROM sums" OF_SERVICE " LIMIT 256)",
	[COUNT_SERVICES] = "SELECT count(*)"
		" FROM (SELECT DISTINCT proto, port FROM sums" OF_CLASS ")",
	[GET_SUMS] = "SELECT * FROM sums WHERE span = ?1 AND start > ?2 - ?1 AND last >= ?2"
		" AND first <= ?3",
	[OLD_PERIOD] = "SELECT min(start), count(*) FROM periods WHERE span = ?",
	[DROP_SUMS] = "DELETE FROM sums WHERE span = ? AND start = ?",
	[DROP_LOSSES] = "DELETE FROM losses WHERE span = ? AND start = ?",
	[DROP_PERIOD] = "DELETE FROM periods WHERE span = ? AND start = ?",
	[DROP_VPORTS] = "DELETE FROM vports WHERE last < (SELECT min(start) FROM periods)",
};
/* clang-format on */

static const int64_t spans[] = {300, 3600, DAY};

/* Returns how many whole periods of the n-th span are kept, beside the current one. */
static int64_t kept_periods(const struct flow_db *database, size_t n)
{
	if (spans[n] == DAY)
		return database->days;
	if (spans[n] == 3600)
		return MIN(48, 24LL * database->days);
	return 24;
}

/* ---- SQLite ---------------------------------------------------------------------------------- */

/* Returns 0 for a good result of SQLite. Otherwise notes the first error, and returns -1. */
static int sql_result(struct flow_db *database, int r)
{
	if (r == SQLITE_OK || r == SQLITE_ROW || r == SQLITE_DONE)
		return 0;
	/* The statements are right, so SQLITE_ERROR means that the tables are not ours. */
	database->damaged |= r == SQLITE_CORRUPT || r == SQLITE_NOTADB || r == SQLITE_ERROR;
	if (!database->error[0])
		snprintf(database->error, sizeof(database->error), "%s", sqlite3_errstr(r));
	return -1;
}

static int run_sql(struct flow_db *database, const char *text)
{
	return sql_result(database, sqlite3_exec(database->db, text, NULL, NULL, NULL));
}

/* A parameter: bytes if `data` is set, else a number. `number` is then their count, or -1 for a
 * text. */
struct sql_value {
	int64_t number;
	const void *data;
};
#define NUMBER(value) {(int64_t)(value), NULL}
#define TEXT(value)   {-1, value}

static int bind_value(sqlite3_stmt *statement, int index, const struct sql_value *value)
{
	if (!value->data)
		return sqlite3_bind_int64(statement, index, value->number);
	if (value->number < 0)
		return sqlite3_bind_text(statement, index, value->data, -1, NULL);
	return sqlite3_bind_blob(statement, index, value->data, (int)value->number, NULL);
}

/* Runs a statement up to its first row. Returns NULL if there is none, or after any error. */
static sqlite3_stmt *run_statement(struct flow_db *database, enum statement which,
				   const struct sql_value *values)
{
	sqlite3_stmt **statement = &database->statements[which];
	int r = SQLITE_OK;

	if (database->error[0])
		return NULL;
	if (*statement)
		sqlite3_reset(*statement);
	else
		r = sqlite3_prepare_v2(database->db, statement_texts[which], -1, statement, NULL);
	for (int i = 0; r == SQLITE_OK && i < sqlite3_bind_parameter_count(*statement); i++)
		r = bind_value(*statement, i + 1, &values[i]);
	if (r == SQLITE_OK)
		r = sqlite3_step(*statement);
	if (sql_result(database, r) < 0 || r != SQLITE_ROW)
		return NULL;
	return *statement;
}
#define RUN(database, which, ...) \
	run_statement(database, which, (const struct sql_value[]){__VA_ARGS__})

/* These read a column. A missing row gives 0 or "". */
static int64_t column_number(sqlite3_stmt *row, int column)
{
	return row ? sqlite3_column_int64(row, column) : 0;
}

static const char *column_text(sqlite3_stmt *row, int column)
{
	if (!row)
		return "";
	return string_or((const char *)sqlite3_column_text(row, column), "");
}

static void end_statements(struct flow_db *database)
{
	for (size_t i = 0; i < ARRAY_SIZE(database->statements); i++)
		sqlite3_finalize(TAKE_PTR(database->statements[i]));
}

static int end_transaction(struct flow_db *database)
{
	end_statements(database);
	if (!database->error[0] && run_sql(database, "COMMIT") == 0)
		return 0;
	sqlite3_exec(database->db, "ROLLBACK", NULL, NULL, NULL);
	return -1;
}

static int take_format(void *format, int nr, char **values, char **names)
{
	(void)names;
	if (nr && values[0])
		*(long *)format = strtol(values[0], NULL, 10);
	return 0;
}

/* The file has a rollback journal and is not mapped, so a failing disk raises no SIGBUS. */
int flow_db_open(struct flow_db *database)
{
	/* One thread has the file. SQLite would take a lock for each column of each row. */
	const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX;
	sqlite3_stmt *recorded;
	char settings[200];
	long format = 0;

	snprintf(settings, sizeof(settings),
		 "PRAGMA temp_store = MEMORY; PRAGMA trusted_schema = OFF; PRAGMA mmap_size = 0;"
		 "PRAGMA synchronous = NORMAL; PRAGMA max_page_count = %lld",
		 (long long)database->max_bytes / 4096);
	if (sql_result(database, sqlite3_open_v2(database->path, &database->db, flags, NULL)) < 0 ||
	    sql_result(database, sqlite3_busy_timeout(database->db, 2000)) < 0 ||
	    sql_result(database, sqlite3_exec(database->db, "PRAGMA user_version", take_format,
					      &format, NULL)) < 0)
		return -1;
	if (!format && run_sql(database, "PRAGMA page_size = 4096; PRAGMA auto_vacuum = FULL;"
					 "BEGIN") == 0) {
		run_sql(database, flow_db_schema);
		RUN(database, PUT_RECORDED, NUMBER(database->begun), NUMBER(database->begun));
		end_transaction(database);
	} else if (format != FORMAT) {
		sql_result(database, SQLITE_NOTADB);
	}
	recorded = RUN(database, GET_RECORDED, {});
	database->since = column_number(recorded, 0) ?: database->now;
	database->until = column_number(recorded, 1) ?: database->now;
	end_statements(database);
	if (database->error[0])
		return -1;
	return run_sql(database, settings);
}

void flow_db_close(struct flow_db *database)
{
	char other[PATH_MAX + 16];

	end_statements(database);
	sqlite3_close(TAKE_PTR(database->db));
	if (!database->damaged)
		return;
	snprintf(other, sizeof(other), "%s-journal", database->path);
	unlink(other);
	snprintf(other, sizeof(other), "%s.damaged", database->path);
	rename(database->path, other);
}

/* ---- Writing --------------------------------------------------------------------------------- */

static int64_t store_vport(struct flow_db *database, struct logged_vport *vport)
{
	_cleanup_json_ json_t *tags = NULL;
	_cleanup_free_ char *text = NULL;

	if (!vport)
		return 0;
	if (vport->id)
		return vport->id;
	tags = json_object();
	for (size_t i = 0; i < vport->vport.nr_tags; i++)
		json_object_set_new(tags, vport->vport.tags[i].key,
				    json_string(vport->vport.tags[i].value));
	text = json_dumps(tags, JSON_COMPACT);
	vport->id = column_number(RUN(database, PUT_VPORT, TEXT(vport->vport.name),
				      TEXT(vport->mac), TEXT(string_or(text, "{}")),
				      NUMBER(database->now), {sizeof(vport->uuid), vport->uuid}),
				  0);
	return vport->id;
}

struct period {
	int64_t span, start;
	int64_t used[AGGREGATE_CLASSES]; /* bytes */
	struct loss losses[NR_LOSSES];
};

static void read_period(struct flow_db *database, struct period *period, int64_t span, int64_t time)
{
	sqlite3_stmt *row = RUN(database, GET_PERIOD, NUMBER(span), NUMBER(time - time % span));

	*period = (struct period){.span = span, .start = time - time % span};
	for (int i = 0; i < AGGREGATE_CLASSES; i++)
		period->used[i] = column_number(row, i);
}

static void write_period(struct flow_db *database, const struct period *period)
{
	RUN(database, PUT_PERIOD, NUMBER(period->span), NUMBER(period->start),
	    NUMBER(period->used[CLASS_UNANSWERED]), NUMBER(period->used[CLASS_OUTSIDE]),
	    NUMBER(period->used[CLASS_INSIDE]));
	for (int i = 0; i < NR_LOSSES; i++)
		if (period->losses[i].count)
			RUN(database, PUT_LOSS, NUMBER(period->span), NUMBER(period->start),
			    NUMBER(i), NUMBER(period->losses[i].count),
			    NUMBER(period->losses[i].since), NUMBER(period->losses[i].until));
}

enum sum_column { PORT = 6, PEER, ADDRESS, NAME, SUM_COLUMNS = 18 };

/* How much detail an aggregate gives up when its period lacks space. */
enum fold { FOLD_NOTHING, FOLD_ADDRESS, FOLD_PEER, FOLD_PORT };

/* Whether a period has space for a new aggregate that is folded so far. */
static bool period_has_space(struct flow_db *database, const struct period *period,
			     enum aggregate_class class, enum fold fold,
			     const struct sql_value *sum)
{
	static const int eighths[AGGREGATE_CLASSES] = {1, 2, 5};
	/* The limits before each step: aggregates of a vport's service, and eighths of the
	 * share. */
	static const int peers[AGGREGATE_CLASSES][2] = {{32, 64}, {64, 256}, {INT_MAX, INT_MAX}};
	static const int filled[] = {5, 6, 7, 8};
	const int64_t periods = kept_periods(database, 0) + kept_periods(database, 1) +
				kept_periods(database, 2) + 6;
	const int64_t share = database->max_bytes / periods * eighths[class] / 8;
	int64_t nr;

	if (period->used[class] >= share * filled[fold] / 8)
		return false;
	if (fold == FOLD_PORT)
		return true;
	nr = column_number(run_statement(database, COUNT_PEERS, sum), 0);
	if (!nr)
		return column_number(run_statement(database, COUNT_SERVICES, sum), 0) <
		       (class == CLASS_UNANSWERED ? 32 : 256);
	return fold == FOLD_PEER || nr < peers[class][fold];
}

static void write_aggregate(struct flow_db *database, struct period *period,
			    struct aggregate *aggregate)
{
	const struct aggregate_key *key = &aggregate->key;
	const enum aggregate_class class = aggregate_class_of(aggregate);
	const uint32_t bits = addr_is_v4(&key->remote) ? DFW_V4_PREFIX_BITS + 24 : 64;
	char address[PREFIX_TEXT_LEN], prefix[PREFIX_TEXT_LEN];
	struct sql_value sum[SUM_COLUMNS] = {
		NUMBER(period->span),
		NUMBER(period->start),
		NUMBER(store_vport(database, key->vport)),
		NUMBER(key->direction),
		NUMBER(class),
		NUMBER(key->protocol),
		NUMBER(key->port),
		NUMBER(store_vport(database, aggregate->peer)),
		TEXT(addr_format(&key->remote, address)),
		TEXT(aggregate->name),
		TEXT(aggregate->network),
		TEXT(aggregate->rule),
		NUMBER(key->verdict),
		NUMBER(aggregate->first),
		NUMBER(aggregate->last),
		NUMBER(aggregate->flows),
		NUMBER(aggregate->bytes),
		{sizeof(aggregate->sample), &aggregate->sample},
	};
	enum fold fold = FOLD_NOTHING;
	struct dfw_addr network = key->remote;

	if (key->port == ANY_PORT)
		fold = FOLD_PORT;
	else if (key->any_peer)
		fold = FOLD_PEER;
	addr_mask(&network, bits);
	for (; fold <= FOLD_PORT; fold++) {
		if (fold == FOLD_ADDRESS && !aggregate->peer) {
			if (*(const char *)sum[NAME].data)
				sum[ADDRESS].data = "";
			else
				sum[ADDRESS].data = prefix_format(&network, bits, prefix);
		}
		if (fold >= FOLD_PEER) {
			sum[PEER].number = 0;
			sum[ADDRESS].data = sum[NAME].data = "";
		}
		if (fold == FOLD_PORT)
			sum[PORT].number = ANY_PORT;
		run_statement(database, ADD_TO_SUM, sum);
		if (sqlite3_changes(database->db))
			break;
		if (!period_has_space(database, period, class, fold, sum))
			continue;
		run_statement(database, PUT_SUM, sum);
		period->used[class] += ROW_BYTES + 2 * (int64_t)(strlen(sum[NAME].data) +
								 strlen(aggregate->network) +
								 strlen(aggregate->rule));
		break;
	}
	if (fold >= FOLD_PEER)
		loss_add(
			&period->losses[fold > FOLD_PORT ? LOSS_FULL : LOSS_FOLDED],
			(struct loss){MAX(aggregate->flows, 1), aggregate->first, aggregate->last});
}

/* Removes the periods that are too many. A clock may be wrong, so time alone removes only one. */
static int remove_old_periods(struct flow_db *database, bool expires)
{
	if (run_sql(database, "BEGIN IMMEDIATE") < 0)
		return -1;
	for (size_t n = 0; n < ARRAY_SIZE(spans); n++)
		for (bool by_time = expires;; by_time = false) {
			sqlite3_stmt *row = RUN(database, OLD_PERIOD, NUMBER(spans[n]));
			const int64_t start = column_number(row, 0), nr = column_number(row, 1);
			const int64_t kept = kept_periods(database, n) + 1;

			if (nr <= kept &&
			    !(nr && by_time && start <= database->now - kept * spans[n]))
				break;
			RUN(database, DROP_SUMS, NUMBER(spans[n]), NUMBER(start));
			RUN(database, DROP_LOSSES, NUMBER(spans[n]), NUMBER(start));
			RUN(database, DROP_PERIOD, NUMBER(spans[n]), NUMBER(start));
			if (spans[n] == DAY && database->since - DAY < start)
				database->since = sooner_of(start, database->now) + DAY;
			RUN(database, PUT_RECORDED, NUMBER(database->since),
			    NUMBER(database->until));
		}
	if (expires)
		RUN(database, DROP_VPORTS, {});
	return end_transaction(database);
}

/* All of a batch goes into the periods of the present, although its flows are a little older. */
int flow_db_write(struct flow_db *database, struct batch *batch,
		  const struct loss losses[NR_LOSSES], bool expires)
{
	bool any = batch->first;

	for (int i = 0; i < NR_LOSSES; i++)
		any |= losses[i].count != 0;
	if (remove_old_periods(database, expires) < 0)
		return -1;
	if (file_system_free(database->path) < SPARED_BYTES)
		return sql_result(database, SQLITE_FULL);
	if (run_sql(database, "BEGIN IMMEDIATE") < 0)
		return -1;
	RUN(database, PUT_RECORDED, NUMBER(database->since), NUMBER(database->now));
	for (size_t n = 0; any && n < ARRAY_SIZE(spans); n++) {
		struct period period;

		read_period(database, &period, spans[n], database->now);
		for (struct aggregate *aggregate = batch->first; aggregate && !database->error[0];
		     aggregate = aggregate->next)
			if (aggregate->last)
				write_aggregate(database, &period, aggregate);
		for (int i = 0; i < NR_LOSSES; i++) {
			database->overflows[i] = period.losses[i].count;
			loss_add(&period.losses[i], losses[i]);
		}
		write_period(database, &period);
	}
	return end_transaction(database);
}

/* ---- Reading --------------------------------------------------------------------------------- */

struct logged_vport *flow_db_vport(struct flow_db *database, struct arena *arena, int64_t id)
{
	sqlite3_stmt *row = RUN(database, GET_VPORT, NUMBER(id));
	struct logged_vport *vport = arena_new(arena, struct logged_vport, 1);
	_cleanup_json_ json_t *tags = json_loads(column_text(row, 2), 0, NULL);
	struct policy_tag *list = arena_new(arena, struct policy_tag, json_object_size(tags) + 1);
	const char *key;
	json_t *value;

	vport->vport.name = arena_strdup(arena, row ? column_text(row, 0) : "?");
	vport->vport.tags = list;
	snprintf(vport->mac, sizeof(vport->mac), "%s", column_text(row, 1));
	if (row && sqlite3_column_bytes(row, 3) == sizeof(vport->uuid))
		memcpy(vport->uuid, sqlite3_column_blob(row, 3), sizeof(vport->uuid));
	json_object_foreach (tags, key, value)
		list[vport->vport.nr_tags++] = (struct policy_tag){
			arena_strdup(arena, key),
			arena_strdup(arena, string_or(json_string_value(value), ""))};
	return vport;
}

static struct stored_aggregate read_sum(sqlite3_stmt *row)
{
	struct stored_aggregate sum = {
		.vport = column_number(row, 2),
		.direction = column_number(row, 3) & 1,
		.answered = column_number(row, 4) != CLASS_UNANSWERED,
		.protocol = (uint8_t)column_number(row, 5),
		.port = (int32_t)column_number(row, PORT),
		.peer = column_number(row, PEER),
		.address = column_text(row, ADDRESS),
		.name = column_text(row, NAME),
		.network = column_text(row, 10),
		.rule = column_text(row, 11),
		.verdict = (uint8_t)column_number(row, 12) % (TRAFFIC_MONITORED + 1),
		.first = column_number(row, 13),
		.last = column_number(row, 14),
		.flows = column_number(row, 15),
		.bytes = column_number(row, 16),
	};
	const void *sample = sqlite3_column_blob(row, 17);

	if (sample && sqlite3_column_bytes(row, 17) == sizeof(sum.sample))
		memcpy(&sum.sample, sample, sizeof(sum.sample));
	return sum;
}

int64_t flow_db_start(const struct flow_db *database)
{
	const int64_t oldest = database->now - (int64_t)database->days * DAY;

	if (database->since < oldest)
		return oldest;
	return sooner_of(database->since, database->now);
}

int flow_db_read(struct flow_db *database, int64_t since, int64_t until,
		 void (*lost)(enum flow_log_loss reason, struct loss loss, void *data),
		 bool (*each)(const struct stored_aggregate *sum, void *data), void *data)
{
	const int64_t oldest = database->now - (int64_t)database->days * DAY;
	sqlite3_stmt *row;
	size_t n = 0;
	int r = SQLITE_ROW;

	while (n + 1 < ARRAY_SIZE(spans) &&
	       since < database->now - kept_periods(database, n) * spans[n])
		n++;
	since = MAX(since, oldest);
	row = RUN(database, GET_LOSSES, NUMBER(spans[n]), NUMBER(since), NUMBER(until));
	for (; row && r == SQLITE_ROW; r = sqlite3_step(row))
		lost((uint64_t)column_number(row, 0) % NR_LOSSES,
		     (struct loss){column_number(row, 1), column_number(row, 2),
				   column_number(row, 3)},
		     data);
	sql_result(database, r);
	r = SQLITE_ROW;
	row = RUN(database, GET_SUMS, NUMBER(spans[n]), NUMBER(since), NUMBER(until));
	for (; row && r == SQLITE_ROW; r = sqlite3_step(row)) {
		const struct stored_aggregate sum = read_sum(row);

		if (!each(&sum, data))
			break;
	}
	if (sql_result(database, r) < 0 || database->error[0])
		return -1;
	return 0;
}
