// SPDX-License-Identifier: GPL-2.0
/* Reads, writes and indexes the records of the inventory in state.db. */
#include <time.h>

#include "libdfw/store/facts.h"
#include "common/base/log.h"
#include "libdfw/model/vports/vm_identity.h"

/* The column `unsent` has a serial number, 0, or this. */
#define REFUSED		   (-1)
#define RECORDS_PER_SERIAL 1000 /* of those that are marked as unsent together */

RECORD_DEFINE(inventory_log, INVENTORY_LOG_FIELDS);

/* ---- Reading --------------------------------------------------------------------------------- */

bool saved_facts_next(struct db_query *query, struct arena *arena, struct facts *facts)
{
	*facts = (struct facts){};
	if (!db_next(query))
		return false;
	if (facts_parse(arena, db_text(query, 0), facts) == 0 && facts->nr)
		return true;
	db_refuse_row(query, "a record of the inventory is malformed");
	return false;
}

struct facts saved_facts(struct db *db, struct arena *arena, const char *id)
{
	_cleanup_query_ struct db_query query = {};
	struct facts facts;

	if (db)
		query = db_query(db, "SELECT facts FROM inventory WHERE id = ?", DB_TEXT(id));
	saved_facts_next(&query, arena, &facts);
	return facts;
}

static struct string_list read_first_column(struct db_query query, struct arena *arena)
{
	struct string_list texts = {};

	while (db_next(&query))
		*list_push(arena, &texts) = arena_strdup(arena, db_text(&query, 0));
	db_query_end(&query);
	return texts;
}

struct string_list saved_facts_find(struct db *db, struct arena *arena, const char *key, size_t max)
{
	if (!db)
		return (struct string_list){};
	return read_first_column(db_query(db, "SELECT id FROM inventory_keys WHERE key = ? LIMIT ?",
					  DB_TEXT(key), DB_INT(max)),
				 arena);
}

/* No UTF-8 text has the byte 0xff. */
#define KEY_BEGINS_WITH "key >= ?1 AND key < ?1 || x'ff'"

const char *saved_facts_last_key(struct db *db, struct arena *arena, const char *prefix)
{
	_cleanup_query_ struct db_query query =
		db_query(db,
			 "SELECT key FROM inventory_keys WHERE " KEY_BEGINS_WITH
			 " ORDER BY key DESC LIMIT 1",
			 DB_TEXT(prefix));

	if (!db_next(&query))
		return NULL;
	return arena_strdup(arena, db_text(&query, 0) + strlen(prefix));
}

struct db_query saved_facts_below(struct db *db, const char *prefix)
{
	if (!db)
		return (struct db_query){};
	return db_query(db,
			"SELECT facts FROM inventory_keys CROSS JOIN inventory USING (id)"
			" WHERE " KEY_BEGINS_WITH " ORDER BY key",
			DB_TEXT(prefix));
}

struct db_query saved_facts_all(struct db *db)
{
	return db_query(db, "SELECT facts FROM inventory");
}

int64_t saved_facts_bytes(struct db *db, const char *key)
{
	int64_t bytes = 0;

	db_get_int(db, &bytes,
		   "SELECT sum(length(facts)) FROM inventory_keys CROSS JOIN inventory USING (id)"
		   " WHERE key = ?",
		   DB_TEXT(key));
	return bytes;
}

int64_t saved_facts_count(struct db *db)
{
	int64_t nr = 0;

	db_get_int(db, &nr, "SELECT count(*) FROM inventory WHERE is_bound");
	return nr;
}

/* ---- Replacing a record ---------------------------------------------------------------------- */

static void list_index_keys(const struct facts *facts, struct string_set *keys)
{
	_cleanup_arena_ struct arena arena = {};
	const struct string_map ids = facts_below(&arena, facts, FACT_BOUND_ID);
	const struct string_map nics = facts_below(&arena, facts, FACT_BOUND_NIC);
	const struct string_map macs = facts_below(&arena, facts, FACT_MAC);
	const uint32_t since = vm_record_of_facts(&arena, facts, NULL).since;
	const char *machine = facts_value(facts, FACT_MACHINE);
	const struct identity vm = identity_of_facts(&arena, facts, NULL);

	if (vm.id && vm.uuid)
		string_set_add(keys, arena_printf(&arena, INDEX_VM_UUID "%s", vm.uuid));
	list_for_each (mac, &vm.macs)
		if (vm.id)
			string_set_add(keys, arena_printf(&arena, INDEX_VM_MAC "%s", *mac));
	if (machine)
		string_set_add(keys, arena_printf(&arena, INDEX_MACHINE "%s", machine));
	list_for_each (mac, &macs)
		if (machine)
			string_set_add(keys, arena_printf(&arena, INDEX_MAC "%s", mac->key));
	list_for_each (id, &ids) {
		string_set_add(keys, arena_printf(&arena, INDEX_VM_ID "%s", id->key));
		string_set_add(keys, arena_printf(&arena, INDEX_VM_NAME "%s", id->value));
		if (since)
			string_set_add(
				keys, arena_printf(&arena, INDEX_SINCE "%s %010u", id->key, since));
		list_for_each (nic, &nics)
			string_set_add(keys,
				       arena_printf(&arena, INDEX_NIC "%s %s", id->key, nic->key));
	}
	list_for_each (fact, facts) {
		if (fact->plain)
			string_set_add(keys, arena_printf(&arena, INDEX_PLAIN "%s", fact->host));
		if (fact_has_lost(facts, fact) && fact_setting(fact->key) && (machine || ids.nr))
			string_set_add(keys, INDEX_LOST);
	}
}

static void update_index(struct db *db, const char *id, const struct facts *facts)
{
	_cleanup_query_ struct db_query stored =
		db_query(db, "SELECT key FROM inventory_keys WHERE id = ?", DB_TEXT(id));
	_cleanup_dict_ struct string_set missing = {}, outdated = {};

	list_index_keys(facts, &missing);
	while (db_next(&stored))
		if (!dict_remove(&missing, db_text(&stored, 0)))
			string_set_add(&outdated, db_text(&stored, 0));
	dict_for_each_key (key, &outdated)
		db_run(db, "DELETE FROM inventory_keys WHERE key = ? AND id = ?", DB_TEXT(key),
		       DB_TEXT(id));
	dict_for_each_key (key, &missing)
		db_run(db, "INSERT INTO inventory_keys VALUES (?, ?)", DB_TEXT(key), DB_TEXT(id));
}

int saved_facts_reindex(struct db *db)
{
	_cleanup_query_ struct db_query query = saved_facts_all(db);

	for (;;) {
		_cleanup_arena_ struct arena arena = {};
		struct facts facts;

		if (!saved_facts_next(&query, &arena, &facts))
			return query.error;
		update_index(db, facts.items[0].record, &facts);
	}
}

static bool has_unlogged(const struct facts *facts)
{
	list_for_each (fact, facts)
		if (fact->unlogged)
			return true;
	return false;
}

void saved_facts_put(struct db *db, const char *id, const struct facts *facts, int64_t serial)
{
	_cleanup_arena_ struct arena arena = {};

	if (facts->nr)
		db_run(db,
		       "INSERT INTO inventory VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE"
		       " SET facts = ?2, is_bound = ?3, unsent = iif(?4, ?4, unsent * ?5)",
		       DB_TEXT(id), DB_TEXT(facts_format(&arena, facts)),
		       DB_INT(record_is_bound(facts)), DB_INT(serial), DB_INT(has_unlogged(facts)));
	else
		db_run(db, "DELETE FROM inventory WHERE id = ?", DB_TEXT(id));
	update_index(db, id, facts);
}

/* ---- Writing --------------------------------------------------------------------------------- */

/* dfwsyncd acknowledges by number, so none is used twice. */
static int64_t last_serial(struct db *db)
{
	_cleanup_arena_ struct arena arena = {};
	int64_t unsent = 0, sent = 0;

	db_get_int(db, &unsent, "SELECT max(unsent) FROM inventory");
	state_get(db, "inventory_serial", i64, &arena, &sent);
	return MAX(MAX(unsent, sent), 0);
}

static void note_serial(struct db *db, int64_t serial)
{
	state_set(db, "inventory_serial", i64, &serial);
}

struct fact_writer fact_writer_begin(struct db *db, struct arena *arena, bool is_alone)
{
	struct fact_writer writer = {.db = db,
				     .arena = arena,
				     .is_alone = is_alone,
				     .host = "",
				     .serial = last_serial(db) + 1};
	struct inventory_log log;
	struct timespec now;

	if (!is_alone && state_get(db, SETTING_INVENTORY_LOG, inventory_log, arena, &log) == 0)
		writer.host = log.host;
	clock_gettime(CLOCK_REALTIME, &now);
	writer.now_ms = now.tv_sec * 1000 + now.tv_nsec / 1000000;
	return writer;
}

struct fact fact_writer_stamp(const struct fact_writer *writer)
{
	return (struct fact){.host = writer->host, .clock = writer->now_ms};
}

const char *fact_writer_new_id(const struct fact_writer *writer, const char *binding)
{
	for (unsigned int attempt = 0;; attempt++) {
		const char *id = record_id_make(writer->arena, binding, attempt);
		const struct facts facts = saved_facts(writer->db, writer->arena, id);

		if (!record_is_bound(&facts))
			return id;
	}
}

/* Returns the clock of the newest value of another host that a write to this key replaces. */
static int64_t replaced_clock(const struct facts *facts, const char *key, const char *host)
{
	const struct fact *end = facts->items + facts->nr;
	int64_t clock = 0;

	for (const struct fact *fact = facts_find(facts, key);
	     fact && fact < end && streq(fact->key, key); fact++)
		clock = MAX(clock, streq(fact->host, host) ? fact->replaces : fact->clock);
	return clock;
}

void fact_writer_put(struct fact_writer *writer, const char *id, const struct string_map *values,
		     struct fact stamp)
{
	_cleanup_arena_ struct arena arena = {};
	struct facts present, next = {};

	if (!values->nr)
		return;
	present = saved_facts(writer->db, &arena, id);
	stamp.record = id;
	stamp.clock = MAX(stamp.clock, facts_newest(&present) + 1);
	stamp.unlogged = true;
	facts_append(&arena, &next, &present);
	list_for_each (value, values) {
		stamp.key = value->key;
		stamp.value = value->value;
		stamp.replaces = replaced_clock(&present, value->key, stamp.host);
		*list_push(&arena, &next) = stamp;
	}
	facts_merge(&next);
	facts_limit_removals(&next, writer->is_alone ? 0 : FACTS_REMOVALS_MAX);
	saved_facts_put(writer->db, id, &next, writer->serial);
	writer->nr_written++;
}

static bool request_gives(const json_t *request, const char *setting)
{
	const char *tag = setting_tag_key(setting);

	if (tag && json_object_get(json_object_get(request, "tag_changes"), tag))
		return true;
	return setting_is_given(request, setting);
}

void fact_writer_confirm(struct fact_writer *writer, const char *id, const json_t *request)
{
	_cleanup_arena_ struct arena arena = {};
	const struct facts facts = saved_facts(writer->db, &arena, id);
	struct string_map values = {};

	list_for_each (fact, &facts)
		if (fact_has_lost(&facts, fact) && fact_setting(fact->key) &&
		    request_gives(request, fact_setting(fact->key)))
			*list_push(&arena, &values) =
				(struct string_entry){fact->key, facts_value(&facts, fact->key)};
	fact_writer_put(writer, id, &values, fact_writer_stamp(writer));
}

bool fact_writer_end(struct fact_writer *writer)
{
	const int64_t last = last_serial(writer->db);

	if (last < writer->serial)
		return writer->nr_written > 0;
	db_run(writer->db, "UPDATE inventory SET unsent = ?1 WHERE unsent >= ?2 AND unsent < ?1",
	       DB_INT(last), DB_INT(writer->serial));
	note_serial(writer->db, last);
	state_db_count_change(writer->db);
	return true;
}

/* ---- Sending --------------------------------------------------------------------------------- */

static int64_t read_unsent(struct db *db, struct arena *arena, int64_t first, size_t bytes,
			   struct facts *facts)
{
	_cleanup_query_ struct db_query query = db_query(
		db, "SELECT facts, unsent FROM inventory WHERE unsent >= ? ORDER BY unsent",
		DB_INT(first));
	struct facts record;
	int64_t serial = 0;
	size_t used = 0;

	while (saved_facts_next(&query, arena, &record)) {
		if (used > bytes && db_int(&query, 1) != serial)
			break;
		serial = db_int(&query, 1);
		used += strlen(db_text(&query, 0));
		list_for_each (fact, &record) {
			if (!fact->unlogged)
				continue;
			fact->unlogged = false;
			*list_push(arena, facts) = *fact;
		}
	}
	return serial;
}

int64_t saved_facts_unsent(struct db *db, struct arena *arena, size_t bytes, struct facts *facts)
{
	return read_unsent(db, arena, 1, bytes, facts);
}

/* A quarter is left for the command's vports on this host, and for other commands. */
int fact_writer_check_size(const struct fact_writer *writer)
{
	_cleanup_arena_ struct arena arena = {};
	struct facts facts = {};
	const char *text;
	size_t bytes;

	if (writer->is_alone)
		return 0;
	read_unsent(writer->db, &arena, writer->serial, SIZE_MAX, &facts);
	text = facts_format(&arena, &facts);
	bytes = strlen(text);
	if (bytes <= FACTS_PACKED_MAX / 2 ||
	    (bytes <= FACTS_TEXT_MAX / 4 * 3 &&
	     strlen(facts_pack(&arena, text)) <= FACTS_PACKED_MAX / 4 * 3))
		return 0;
	return fail(-EINVAL,
		    "%zu changes of settings are too many for one entry of the cluster log: split "
		    "the command; nothing was changed",
		    facts.nr);
}

static void mark_record(struct db *db, const char *id, int64_t serial)
{
	_cleanup_arena_ struct arena arena = {};
	const struct facts facts = saved_facts(db, &arena, id);

	list_for_each (fact, &facts)
		fact->unlogged = serial != 0;
	db_run(db, "UPDATE inventory SET facts = ?, unsent = ? WHERE id = ?",
	       DB_TEXT(facts_format(&arena, &facts)), DB_INT(serial), DB_TEXT(id));
}

void saved_facts_sent(struct db *db, int64_t serial, const struct string_set *refused)
{
	_cleanup_arena_ struct arena arena = {};
	const struct string_list ids = read_first_column(
		db_query(db, "SELECT id FROM inventory WHERE unsent BETWEEN 1 AND ?",
			 DB_INT(serial)),
		&arena);

	note_serial(db, last_serial(db));
	list_for_each (id, &ids) {
		if (dict_has(refused, *id))
			db_run(db, "UPDATE inventory SET unsent = ? WHERE id = ?", DB_INT(REFUSED),
			       DB_TEXT(*id));
		else
			mark_record(db, *id, 0);
	}
}

void saved_facts_retry(struct db *db)
{
	db_run(db, "UPDATE inventory SET unsent = ? + rowid / ? WHERE unsent = ?",
	       DB_INT(last_serial(db) + 1), DB_INT(RECORDS_PER_SERIAL), DB_INT(REFUSED));
}

void saved_facts_mark(struct db *db, const char *prefix, bool is_logged)
{
	_cleanup_arena_ struct arena arena = {};
	const int64_t first = last_serial(db) + 1;
	const struct string_list ids = read_first_column(
		db_query(db, "SELECT DISTINCT id FROM inventory_keys WHERE " KEY_BEGINS_WITH,
			 DB_TEXT(prefix)),
		&arena);

	for (size_t i = 0; i < ids.nr; i++)
		mark_record(db, ids.items[i],
			    is_logged ? 0 : first + (int64_t)(i / RECORDS_PER_SERIAL));
}

const char *saved_facts_latest(struct db *db, struct arena *arena)
{
	_cleanup_query_ struct db_query query = db_query(
		db, "SELECT facts FROM inventory WHERE unsent > 0 ORDER BY unsent DESC LIMIT 1");
	struct fact *latest = NULL;
	struct facts facts;

	saved_facts_next(&query, arena, &facts);
	list_for_each (fact, &facts)
		if (fact->unlogged && (!latest || fact->clock > latest->clock))
			latest = fact;
	if (!latest)
		return NULL;
	return facts_format(arena, &(struct facts){LIST_ITEMS(latest, 1)});
}
