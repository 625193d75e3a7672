// SPDX-License-Identifier: GPL-2.0
/* Stores the flow log in SQLite. An aggregate sums the flows with the same vport, peer, service,
 * rule and verdict. It is stored three times: for its five minutes, its hour and its day. Only the
 * newest periods of each length (span) are kept.
 *
 * Each period is guaranteed a part of the file's size, and may borrow unused space. Each class of
 * traffic (unanswered, with outside peers, between vports) has a share of its own. An
 * aggregate that does not fit is folded: into its host name or network prefix, then into one for
 * all peers, then into one for all ports. */
#include "common/base/clock.h"
#include "loader/flowlog/database.h"
#include "common/system/db.h"
#include "common/base/file.h"

#define DAY	     86400
#define SPARED_BYTES (32 << 20) /* disk space that is left free for dfwd's other state */
/* estimated size of a row with B-tree overhead, without its strings */
#define ROW_BYTES 160
/* The column "verdict" also holds an enum dfw_flow_start, multiplied by this. */
#define NR_VERDICTS (TRAFFIC_MONITORED + 1)
/* The column "verdict" also has the flow's start. This bit keeps a router's own flows apart from
 * those that it forwards. */
#define FOREIGN_BIT 0x100

/* These statements share their parameters: the columns of `sums`, in their order. */
static const char add_to_sum[] =
	"UPDATE sums SET first = min(first, ?14), last = max(last, ?15), flows = flows + ?16,"
	" bytes = bytes + ?17, sample = ?18 WHERE span = ?1 AND start = ?2 AND vport = ?3"
	" AND side = ?4 AND class = ?5 AND proto = ?6 AND port = ?7 AND peer = ?8 AND address = ?9"
	" AND name = ?10 AND network = ?11 AND rule = ?12 AND verdict = ?13";
static const char insert_sum[] =
	"INSERT INTO sums VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";

static const int64_t spans[] = {300, 3600, DAY};

/* Returns how many past periods are kept at the n-th resolution (five minutes, hour or day). */
static int64_t kept_periods(const struct flow_db *database, size_t n)
{
	if (spans[n] == DAY)
		return database->days;
	if (spans[n] == 3600)
		return MIN(48, 24LL * database->days);
	return 24;
}

/* ---- Opening --------------------------------------------------------------------------------- */

/* Remembers the first error, and returns it. */
static int note_error(struct flow_db *database, int r)
{
	if (database->error == 0)
		database->error = r;
	return database->error;
}

static int write_recorded_range(struct flow_db *database, int64_t until)
{
	return db_run(database->db, "REPLACE INTO recorded VALUES (1, ?, ?)",
		      DB_INT(database->since), DB_INT(until));
}

static int read_recorded_range(struct flow_db *database)
{
	_cleanup_query_ struct db_query query =
		db_query(database->db, "SELECT since, until FROM recorded");

	if (db_next(&query)) {
		database->since = db_int(&query, 0);
		database->until = db_int(&query, 1);
		return 0;
	}
	if (query.error < 0)
		return query.error;
	database->since = database->begun ? database->begun : database->now;
	database->until = database->since;
	return write_recorded_range(database, database->until);
}

int flow_db_open(struct flow_db *database)
{
	char limit[64];
	int r;

	snprintf(limit, sizeof(limit), "PRAGMA max_page_count = %lld",
		 (long long)database->max_bytes / 4096);
	r = db_open(database->path, &flow_db_format, &database->db);
	if (r == 0)
		r = read_recorded_range(database);
	if (r == 0)
		r = db_run(database->db, limit);
	return note_error(database, r);
}

bool flow_db_is_damaged(const struct flow_db *database)
{
	return database->error == -EBADMSG;
}

void flow_db_close(struct flow_db *database)
{
	db_close(&database->db);
	if (flow_db_is_damaged(database))
		db_set_aside(database->path);
}

/* ---- Writing --------------------------------------------------------------------------------- */

static int64_t store_vport(struct flow_db *database, struct logged_vport *vport)
{
	_cleanup_arena_ struct arena arena = {};
	struct string_map tags = {};

	if (!vport)
		return 0;
	if (vport->id)
		return vport->id;
	for (size_t i = 0; i < vport->vport.nr_tags; i++) {
		const struct policy_tag *tag = &vport->vport.tags[i];

		*list_push(&arena, &tags) = (struct string_entry){tag->key, tag->value};
	}
	db_get_int(
		database->db, &vport->id,
		"INSERT INTO vports (name, mac, tags, last, uuid, vm_id) VALUES (?, ?, ?, ?, ?, ?)"
		" ON CONFLICT DO UPDATE SET tags = ?3, last = ?4, vm_id = ?6 RETURNING id",
		DB_TEXT(vport->vport.name), DB_TEXT(vport->mac), DB_RECORD(string_map, &tags),
		DB_INT(database->now), DB_BLOB(vport->uuid, sizeof(vport->uuid)),
		DB_TEXT(vport->vm_id));
	return vport->id;
}

struct period {
	const struct batch *batch; /* the one that is being added */
	int64_t span, start;
	int64_t used[AGGREGATE_CLASSES];  /* estimated bytes that each traffic class occupies */
	int64_t share[AGGREGATE_CLASSES]; /* and the most that it may occupy */
	struct loss losses[NR_LOSSES];
};

/* Half of the file is divided equally among the periods. The rest forms a pool for each span and
 * class, of which a period may take half of what the others have left. */
static void allot_shares(struct flow_db *database, struct period *period, size_t n)
{
	static const int eighths[AGGREGATE_CLASSES] = {1, 2, 5};
	const int64_t periods = kept_periods(database, 0) + kept_periods(database, 1) +
				kept_periods(database, 2) + 6;

	for (int i = 0; i < AGGREGATE_CLASSES; i++) {
		const int64_t guaranteed = database->max_bytes / 2 / periods * eighths[i] / 8;
		const int64_t pool = guaranteed * (kept_periods(database, n) + 2);
		int64_t taken;

		db_get_int(database->db, &taken,
			   "SELECT sum(max(0, CASE ? WHEN 0 THEN unanswered WHEN 1 THEN outside"
			   " ELSE inside END - ?)) FROM periods WHERE span = ? AND start != ?",
			   DB_INT(i), DB_INT(guaranteed), DB_INT(period->span),
			   DB_INT(period->start));
		period->share[i] = guaranteed + MAX(pool - taken, 0) / 2;
	}
}

static void read_period(struct flow_db *database, struct period *period, int64_t span, int64_t time)
{
	_cleanup_query_ struct db_query query = db_query(
		database->db,
		"SELECT unanswered, outside, inside FROM periods WHERE span = ? AND start = ?",
		DB_INT(span), DB_INT(time - time % span));

	db_next(&query);
	*period = (struct period){.span = span, .start = time - time % span};
	for (int i = 0; i < AGGREGATE_CLASSES; i++)
		period->used[i] = db_int(&query, i);
}

static void write_period(struct flow_db *database, const struct period *period)
{
	db_run(database->db, "REPLACE INTO periods VALUES (?, ?, ?, ?, ?)", DB_INT(period->span),
	       DB_INT(period->start), DB_INT(period->used[CLASS_UNANSWERED]),
	       DB_INT(period->used[CLASS_OUTSIDE]), DB_INT(period->used[CLASS_INSIDE]));
	for (int i = 0; i < NR_LOSSES; i++)
		if (period->losses[i].count)
			db_run(database->db,
			       "INSERT INTO losses VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT"
			       " DO UPDATE SET count = count + ?4, since = min(since, ?5),"
			       " until = max(until, ?6)",
			       DB_INT(period->span), DB_INT(period->start), DB_INT(i),
			       DB_INT(period->losses[i].count), DB_INT(period->losses[i].since),
			       DB_INT(period->losses[i].until));
}

enum sum_column { PORT = 6, PEER, ADDRESS, NAME, SUM_COLUMNS = 18 };

/* How much detail an aggregate gives up when its period lacks space. */
enum fold { FOLD_NOTHING, FOLD_ADDRESS, FOLD_PEER, FOLD_PORT };

/* Fills in vport->used for the period. */
static void count_vport_rows(struct flow_db *database, const struct period *period,
			     struct logged_vport *vport)
{
	if (vport->counted_span == period->span)
		return;
	vport->counted_span = period->span;
	for (int i = 0; i < AGGREGATE_CLASSES; i++)
		db_get_int(database->db, &vport->used[i],
			   "SELECT sum(? + 2 * length(name || network || rule)) FROM sums"
			   " WHERE span = ? AND start = ? AND vport = ? AND class = ?",
			   DB_INT(ROW_BYTES), DB_INT(period->span), DB_INT(period->start),
			   DB_INT(vport->id), DB_INT(i));
}

/* Whether a period has space for a new aggregate at this level of detail. Beyond its reserved
 * part, a vport must leave as much space free as it has taken, so a flood spares the others. */
static bool period_has_space(struct flow_db *database, const struct period *period,
			     const struct aggregate *aggregate, enum fold fold)
{
	const enum aggregate_class class = aggregate_class_of(aggregate);
	struct logged_vport *vport = aggregate->key.vport;
	/* the eighths of the space that each level of detail may fill */
	static const int filled[] = {5, 6, 7, 8};
	const int64_t share = period->share[class], used = period->used[class];
	const int64_t reserved = reserved_for_vport(period->batch, share) * filled[fold] / 8;
	const int64_t left = open_to_all(period->batch, share) * filled[fold] / 8 - used;

	if (used >= share)
		return false;
	if (used < left)
		return true;
	count_vport_rows(database, period, vport);
	return vport->used[class] < MAX(reserved, left);
}

static void write_aggregate(struct flow_db *database, struct period *period,
			    struct aggregate *aggregate)
{
	const struct aggregate_key *key = &aggregate->key;
	const enum aggregate_class class = aggregate_class_of(aggregate);
	const uint32_t bits = addr_is_v4(&key->remote) ? DFW_V4_PREFIX_BITS + 24 : 64;
	/* A vport has few shared addresses, but a sender can choose any multicast address. */
	const bool keeps_destination = key->direction == DFW_IN && key->answered;
	char address[PREFIX_TEXT_LEN], prefix[PREFIX_TEXT_LEN];
	struct db_value sum[SUM_COLUMNS + 1] = {
		DB_INT(period->span),
		DB_INT(period->start),
		DB_INT(store_vport(database, key->vport)),
		DB_INT(key->direction),
		DB_INT(class),
		DB_INT(key->protocol),
		DB_INT(key->port),
		DB_INT(store_vport(database, aggregate->peer)),
		DB_TEXT(addr_format(&key->remote, address)),
		DB_TEXT(aggregate->name),
		DB_TEXT(aggregate->network),
		DB_TEXT(aggregate->rule),
		DB_INT(key->verdict + key->start * NR_VERDICTS + key->foreign * FOREIGN_BIT),
		DB_INT(aggregate->first),
		DB_INT(aggregate->last),
		DB_INT(aggregate->flows),
		DB_INT(aggregate->bytes),
		DB_BLOB(&aggregate->sample, sizeof(aggregate->sample)),
	};
	enum fold fold = FOLD_NOTHING;
	struct dfw_addr network = key->remote;
	int64_t bytes;

	if (key->port == ANY_PORT)
		fold = FOLD_PORT;
	else if (key->any_peer)
		fold = FOLD_PEER;
	addr_mask(&network, bits);
	for (; fold <= FOLD_PORT; fold++) {
		if (fold == FOLD_ADDRESS && !aggregate->peer) {
			if (key->direction == DFW_OUT && aggregate->name[0])
				sum[ADDRESS].data = "";
			else
				sum[ADDRESS].data = prefix_format(&network, bits, prefix);
		}
		if (fold >= FOLD_PEER) {
			sum[PEER].number = 0;
			sum[ADDRESS].data = "";
		}
		if (fold == FOLD_PORT || (fold == FOLD_PEER && !keeps_destination))
			sum[NAME].data = "";
		if (fold == FOLD_PORT)
			sum[PORT].number = ANY_PORT;
		if (db_run_values(database->db, add_to_sum, sum) < 0)
			return;
		if (db_changes(database->db))
			break;
		if (!period_has_space(database, period, aggregate, fold))
			continue;
		db_run_values(database->db, insert_sum, sum);
		bytes = ROW_BYTES +
			2 * (int64_t)(strlen(sum[NAME].data) + strlen(aggregate->network) +
				      strlen(aggregate->rule));
		period->used[class] += bytes;
		key->vport->used[class] += bytes;
		break;
	}
	if (fold >= FOLD_PEER)
		loss_add(
			&period->losses[fold > FOLD_PORT ? LOSS_FULL : LOSS_FOLDED],
			(struct loss){MAX(aggregate->flows, 1), aggregate->first, aggregate->last});
}

/* Removes the oldest period of the n-th span if there are too many, or with `by_time` if it is too
 * old. Returns whether it did. */
static bool remove_oldest_period(struct flow_db *database, size_t n, bool by_time)
{
	const int64_t span = spans[n], kept = kept_periods(database, n) + 1;
	struct db *db = database->db;
	int64_t start, nr;
	bool expired;

	db_get_int(db, &start, "SELECT min(start) FROM periods WHERE span = ?", DB_INT(span));
	db_get_int(db, &nr, "SELECT count(*) FROM periods WHERE span = ?", DB_INT(span));
	expired = nr > 0 && by_time && start <= database->now - kept * span;
	if (nr <= kept && !expired)
		return false;
	if (span == DAY && database->since - DAY < start)
		database->since = sooner_of(start, database->now) + DAY;
	write_recorded_range(database, database->until);
	db_run(db, "DELETE FROM sums WHERE span = ? AND start = ?", DB_INT(span), DB_INT(start));
	db_run(db, "DELETE FROM losses WHERE span = ? AND start = ?", DB_INT(span), DB_INT(start));
	db_run(db, "DELETE FROM periods WHERE span = ? AND start = ?", DB_INT(span), DB_INT(start));
	return db_changes(db) > 0;
}

/* Removes the periods beyond the retention count. Expiry by age removes only one at a time, because
 * the clock may be wrong. */
static int remove_old_periods(struct flow_db *database, bool expires)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(database->db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	for (size_t n = 0; n < ARRAY_SIZE(spans); n++) {
		bool removed = remove_oldest_period(database, n, expires);

		while (removed)
			removed = remove_oldest_period(database, n, false);
	}
	if (expires)
		db_run(database->db,
		       "DELETE FROM vports WHERE last < (SELECT min(start) FROM periods)");
	return db_commit(&transaction);
}

/* Saves the position of the last scan, so that a restarted dfwd can continue there. */
static void write_marks(struct db *db, const struct scan_marks *marks)
{
	db_run(db, "REPLACE INTO scan VALUES (1, ?, ?, 0)", DB_INT(marks->until_ns),
	       DB_INT(marks->events_lost));
	db_run(db, "DELETE FROM scanned_vports");
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++) {
		const struct scan_mark *mark = &marks->slots[slot];

		if (mark->begun)
			db_run(db, "INSERT INTO scanned_vports VALUES (?, ?, ?)", DB_INT(slot),
			       DB_BLOB(mark->uuid, sizeof(mark->uuid)), DB_INT(mark->begun));
	}
}

/* A whole batch goes into the current periods, although its flows are a little older. */
int flow_db_write(struct flow_db *database, struct batch *batch,
		  const struct loss losses[NR_LOSSES], const struct scan_marks *marks, bool expires)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	bool any = batch->first;
	int r;

	for (int i = 0; i < NR_LOSSES; i++)
		any |= losses[i].count != 0;
	r = remove_old_periods(database, expires);
	if (r < 0)
		return note_error(database, r);
	if (file_system_free(database->path) < SPARED_BYTES)
		return note_error(database, -ENOSPC);
	r = db_begin(database->db, DB_WRITE, &transaction);
	if (r < 0)
		return note_error(database, r);
	write_recorded_range(database, database->now);
	if (marks)
		write_marks(database->db, marks);
	db_run(database->db, "UPDATE scan SET is_final = ?", DB_INT(database->is_final));
	for (size_t n = 0; any && n < ARRAY_SIZE(spans); n++) {
		struct period period;

		read_period(database, &period, spans[n], database->now);
		allot_shares(database, &period, n);
		period.batch = batch;
		for (struct aggregate *aggregate = batch->first; aggregate;
		     aggregate = aggregate->next)
			if (aggregate->last)
				write_aggregate(database, &period, aggregate);
		for (int i = 0; i < NR_LOSSES; i++) {
			database->overflows[i] = period.losses[i].count;
			loss_add(&period.losses[i], losses[i]);
		}
		write_period(database, &period);
	}
	return note_error(database, db_commit(&transaction));
}

/* ---- Reading --------------------------------------------------------------------------------- */

static struct scan_marks *read_marks(struct db *db)
{
	_cleanup_query_ struct db_query scan =
		db_query(db, "SELECT until_ns, events_lost FROM scan");
	_cleanup_query_ struct db_query vports =
		db_query(db, "SELECT slot, uuid, begun FROM scanned_vports");
	_cleanup_free_ struct scan_marks *marks = must_have(calloc(1, sizeof(*marks)));

	if (!db_next(&scan))
		return NULL;
	marks->until_ns = (uint64_t)db_int(&scan, 0);
	marks->events_lost = (uint64_t)db_int(&scan, 1);
	while (db_next(&vports)) {
		const uint64_t slot = (uint64_t)db_int(&vports, 0);

		if (slot >= DFW_MAX_VPORTS)
			return NULL;
		db_copy_blob(&vports, 1, marks->slots[slot].uuid, sizeof(marks->slots[slot].uuid));
		marks->slots[slot].begun = (uint64_t)db_int(&vports, 2);
	}
	if (vports.error < 0 || marks->until_ns > monotonic_ns())
		return NULL;
	return TAKE_PTR(marks);
}

struct scan_marks *flow_db_resume(const char *path, bool new_datapath, bool *was_cut_off)
{
	_cleanup_db_ struct db *db = NULL;
	int64_t nr_open = 0;

	if (db_open(path, &flow_db_format, &db) < 0)
		return NULL;
	if (!new_datapath)
		return read_marks(db);
	db_get_int(db, &nr_open, "SELECT count(*) FROM scan WHERE NOT is_final");
	*was_cut_off = nr_open > 0;
	db_run(db, "DELETE FROM scan");
	return NULL;
}

struct logged_vport *flow_db_vport(struct flow_db *database, struct arena *arena, int64_t id)
{
	_cleanup_query_ struct db_query query = db_query(
		database->db, "SELECT name, mac, tags, uuid, vm_id FROM vports WHERE id = ?",
		DB_INT(id));
	struct logged_vport *vport = arena_new(arena, struct logged_vport, 1);
	struct string_map tags = {};
	struct policy_tag *list;

	vport->vport.name = "?";
	if (db_next(&query)) {
		vport->vport.name = arena_strdup(arena, db_text(&query, 0));
		snprintf(vport->mac, sizeof(vport->mac), "%s", db_text(&query, 1));
		db_record(&query, 2, string_map, arena, &tags);
		db_copy_blob(&query, 3, vport->uuid, sizeof(vport->uuid));
		vport->vm_id = arena_strdup(arena, db_text(&query, 4));
	}
	note_error(database, query.error);
	list = arena_new(arena, struct policy_tag, tags.nr + 1);
	list_for_each (tag, &tags)
		list[vport->vport.nr_tags++] = (struct policy_tag){tag->key, tag->value};
	vport->vport.tags = list;
	return vport;
}

static struct stored_aggregate read_sum(struct db_query *row)
{
	struct stored_aggregate sum = {
		.vport = db_int(row, 2),
		.direction = db_int(row, 3) & 1,
		.answered = db_int(row, 4) != CLASS_UNANSWERED,
		.protocol = (uint8_t)db_int(row, 5),
		.port = (int32_t)db_int(row, PORT),
		.peer = db_int(row, PEER),
		.address = db_text(row, ADDRESS),
		.name = db_text(row, NAME),
		.network = db_text(row, 10),
		.rule = db_text(row, 11),
		.verdict = (uint8_t)db_int(row, 12) % NR_VERDICTS,
		.start = (uint8_t)db_int(row, 12) / NR_VERDICTS,
		.foreign = db_int(row, 12) & FOREIGN_BIT,
		.period = db_int(row, 1),
		.first = db_int(row, 13),
		.last = db_int(row, 14),
		.flows = db_int(row, 15),
		.bytes = db_int(row, 16),
	};
	size_t bytes;
	const void *sample = db_blob(row, 17, &bytes);

	if (sum.direction == DFW_IN)
		sum.name = "";
	if (bytes == sizeof(sum.sample))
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

/* Returns 0, 1 if the reader wants no more, or an error. */
static int pass_sums(struct db_query *sums, const struct flow_db_reader *reader)
{
	while (db_next(sums)) {
		const struct stored_aggregate sum = read_sum(sums);

		if (!reader->each(&sum, reader->data))
			return 1;
	}
	return sums->error;
}

/* Advances to the next period and vport that have sums. Returns 1, 0 at the end, or an error. */
static int seek_next_vport(struct db *db, int64_t span, int64_t *start, int64_t *vport)
{
	_cleanup_query_ struct db_query next =
		db_query(db,
			 "SELECT start, vport FROM sums WHERE span = ? AND (start, vport) >= (?, ?)"
			 " ORDER BY start, vport LIMIT 1",
			 DB_INT(span), DB_INT(*start), DB_INT(*vport + 1));

	if (!db_next(&next))
		return next.error;
	*start = db_int(&next, 0);
	*vport = db_int(&next, 1);
	return 1;
}

/* The primary key leads past the unwanted rows, so these cost nothing. */
static int read_by_vport(struct db *db, int64_t span, int64_t since, int64_t until,
			 const struct flow_db_reader *reader)
{
	int64_t start = since - span + 1, vport = -1;

	for (;;) {
		_cleanup_query_ struct db_query sums = {};
		enum aggregate_class highest = CLASS_UNANSWERED;
		int r = seek_next_vport(db, span, &start, &vport);

		if (r <= 0)
			return r;
		if (reader->wants_answered(vport, reader->data))
			highest = CLASS_INSIDE;
		sums = db_query(db,
				"SELECT * FROM sums WHERE span = ? AND start = ? AND vport = ?"
				" AND side IN (0, 1) AND class <= ? AND last >= ? AND first <= ?",
				DB_INT(span), DB_INT(start), DB_INT(vport), DB_INT(highest),
				DB_INT(since), DB_INT(until));
		r = pass_sums(&sums, reader);
		if (r != 0)
			return MIN(r, 0);
	}
}

int flow_db_read(struct flow_db *database, int64_t since, int64_t until,
		 const struct flow_db_reader *reader)
{
	const int64_t oldest = database->now - (int64_t)database->days * DAY;
	_cleanup_query_ struct db_query losses = {};
	_cleanup_query_ struct db_query sums = {};
	size_t n = 0;
	int r;

	while (n + 1 < ARRAY_SIZE(spans) &&
	       since < database->now - kept_periods(database, n) * spans[n])
		n++;
	since = MAX(since, oldest);
	losses = db_query(database->db,
			  "SELECT reason, count, since, until FROM losses"
			  " WHERE span = ?1 AND until >= ?2 AND since <= ?3",
			  DB_INT(spans[n]), DB_INT(since), DB_INT(until));
	while (db_next(&losses)) {
		const struct loss loss = {db_int(&losses, 1), db_int(&losses, 2),
					  db_int(&losses, 3)};

		reader->lost((uint64_t)db_int(&losses, 0) % NR_LOSSES, loss, reader->data);
	}
	if (losses.error < 0)
		return note_error(database, losses.error);
	if (reader->wants_answered)
		return note_error(database,
				  read_by_vport(database->db, spans[n], since, until, reader));
	sums = db_query(database->db,
			"SELECT * FROM sums"
			" WHERE span = ?1 AND start > ?2 - ?1 AND last >= ?2 AND first <= ?3",
			DB_INT(spans[n]), DB_INT(since), DB_INT(until));
	r = pass_sums(&sums, reader);
	return note_error(database, MIN(r, 0));
}
