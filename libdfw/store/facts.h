/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_FACTS_H
#define DFW_STORE_FACTS_H

/*
 * The inventory in state.db: a row with the merged facts of each record, and an index of them.
 *
 * What this host writes is `unlogged`, and its row is "unsent", until dfwsyncd has brought it into
 * the cluster log. The rows of one command have the same serial number, and are sent together.
 * Errors of the database fail the caller's transaction.
 */

#include "libdfw/model/vports/fact_keys.h"
#include "libdfw/store/state_db.h"

/* The keys of the index begin with one of these. */
#define INDEX_VM_ID   "i " /* a VM's id */
#define INDEX_NIC     "n " /* a VM's id, a space and a NIC's key */
#define INDEX_SINCE   "s " /* a VM's id, a space and the record's first version in 10 digits */
#define INDEX_VM_NAME "v "
#define INDEX_VM_UUID "b " /* a VM's SMBIOS UUID */
#define INDEX_VM_MAC  "h " /* a MAC of a VM */
#define INDEX_MACHINE "m " /* its name */
#define INDEX_MAC     "a " /* a MAC of a machine */
#define INDEX_PLAIN   "p " /* a host without the operator role that has written a fact */
#define INDEX_LOST    "l"  /* a value has lost to another host's */

/* The cluster log that the facts come from, as dfwsyncd has last said. */
#define SETTING_INVENTORY_LOG "inventory_log"
#define INVENTORY_LOG_FIELDS(F)                               \
	F(string, cluster, OPERATOR, "the id of the cluster") \
	F(string, host, OPERATOR, "the name of this host")
RECORD_DECLARE(inventory_log, INVENTORY_LOG_FIELDS);

/* Returns the merged facts of a record; none if it is missing. `db` may be NULL, here and below. */
struct facts saved_facts(struct db *db, struct arena *arena, const char *id);
/* Returns the ids of the records that have this key in the index, `max` at most. */
struct string_list saved_facts_find(struct db *db, struct arena *arena, const char *key,
				    size_t max);
/* Returns the highest key of the index that begins with `prefix`, without that; or NULL. */
const char *saved_facts_last_key(struct db *db, struct arena *arena, const char *prefix);
/* Returns a query for the facts of the records whose keys begin with `prefix`, in their order. */
struct db_query saved_facts_below(struct db *db, const char *prefix);
/* Returns a query for the facts of all records. */
struct db_query saved_facts_all(struct db *db);
/* Reads the next record of such a query. Returns false at the end. */
bool saved_facts_next(struct db_query *query, struct arena *arena, struct facts *facts);
/* Returns the number of records to which a VM or a machine is bound. */
int64_t saved_facts_count(struct db *db);
/* Returns the size of the records that have this key in the index. */
int64_t saved_facts_bytes(struct db *db, const char *key);
/* Replaces a record by merged facts. A `serial` other than 0 marks it as unsent. */
void saved_facts_put(struct db *db, const char *id, const struct facts *facts, int64_t serial);

/* Makes the index of all records anew. Returns 0 or an error of <db.h>. */
[[nodiscard]] int saved_facts_reindex(struct db *db);

/* ---- Writing --------------------------------------------------------------------------------- */

struct fact_writer {
	struct db *db;
	struct arena *arena;
	bool is_alone; /* no other host has the records, so removals need not be kept */
	const char *host;
	int64_t serial;
	int64_t now_ms;
	size_t nr_written;
};

/* Begins to write a command's facts, within the caller's transaction. */
struct fact_writer fact_writer_begin(struct db *db, struct arena *arena, bool is_alone);
/* Returns the id for a new record with this binding. */
const char *fact_writer_new_id(const struct fact_writer *writer, const char *binding);
/* Writes values by key into a record; NULL removes a key. `stamp` has their host, their clock and
 * `plain`. The clock is raised above those that the record has. */
void fact_writer_put(struct fact_writer *writer, const char *id, const struct string_map *values,
		     struct fact stamp);
/* Returns the stamp of a command on this host. */
struct fact fact_writer_stamp(const struct fact_writer *writer);
/* Confirms the value of each setting of a request that another host's has lost to. */
void fact_writer_confirm(struct fact_writer *writer, const char *id, const json_t *request);
/* Refuses a command whose facts do not fit into one entry of the cluster log. Returns 0 or fail().
 */
int fact_writer_check_size(const struct fact_writer *writer);
/* Lets all that was written since the writer began be sent together. Returns whether the
 * inventory has changed since. */
bool fact_writer_end(struct fact_writer *writer);

/* ---- Sending --------------------------------------------------------------------------------- */

/* Appends the unlogged facts of the oldest unsent commands, whole, until they exceed `bytes`.
 * Returns the last one's serial number, or 0 if there is none. */
int64_t saved_facts_unsent(struct db *db, struct arena *arena, size_t bytes, struct facts *facts);
/* Marks the commands up to `serial` as sent, and their facts as logged, except in the records that
 * the cluster has `refused`. */
void saved_facts_sent(struct db *db, int64_t serial, const struct string_set *refused);
/* Marks the records that were refused as unsent. */
void saved_facts_retry(struct db *db);
/* Marks all facts of the records whose keys begin with `prefix` as logged, or as unsent. */
void saved_facts_mark(struct db *db, const char *prefix, bool is_logged);
/* Returns the line of a fact of the latest unsent command, or NULL. */
const char *saved_facts_latest(struct db *db, struct arena *arena);

#endif
