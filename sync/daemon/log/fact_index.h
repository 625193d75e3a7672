/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_FACT_INDEX_H
#define SYNC_DAEMON_FACT_INDEX_H

/*
 * The facts in the cluster log's entries, by record.
 *
 * Each entry has a key, and a checkpoint keeps only the newest entry for a key. So a host compacts
 * the inventory by giving a new entry the key of one of its own, whose facts it restates as far as
 * they still count. No host replaces another's entry, so none can lose a fact that it has not seen.
 */

#include "libdfw/model/vports/facts.h"
#include "sync/log_entry.h"

struct indexed_entry {
	struct arena arena;
	const char *key;
	uint32_t host;
	bool is_old;	    /* it is in the form of release 0.8 */
	bool is_unreadable; /* so it has no facts */
	bool is_current;    /* for the caller */
	size_t bytes;	    /* its size in the log */
	struct facts facts; /* sorted by record */
	size_t nr_live;	    /* those that no other fact has made obsolete */
};

/* What one entry says of a record. */
struct record_part {
	struct indexed_entry *entry;
	struct facts facts;
	size_t nr_live;
};

struct record_parts {
	LIST_OF(struct record_part); /* malloc'd */
};

/* A zeroed index is empty. */
struct fact_index {
	DICT_OF(struct indexed_entry) entries; /* by name */
	DICT_OF(struct record_parts) records;  /* by id */
	struct string_set changed; /* the records whose parts have changed; the caller clears it */
	size_t bytes;		   /* of all entries */
};

/* Adds an entry. The caller then fills its `facts` from its arena, and calls fact_index_add(). */
struct indexed_entry *fact_index_begin(struct fact_index *index, const struct log_entry *entry);
void fact_index_add(struct fact_index *index, struct indexed_entry *entry);
/* Removes the entry with this name. */
void fact_index_remove(struct fact_index *index, const char *name);
/* Updates `nr_live` of the entries that have a part of this record. */
void fact_index_count(struct fact_index *index, const char *id);
void fact_index_free(struct fact_index *index);

/* Returns the merged facts of a record. They point into the index. */
struct facts fact_index_record(const struct fact_index *index, struct arena *arena, const char *id);
/* Returns the entry of this host that its next one should replace, or NULL for a new key. */
const struct indexed_entry *fact_index_choose(const struct fact_index *index, uint32_t host);
/* Appends the facts of an entry that still count. Removals from before `expired` count only while
 * they hide a fact of another entry. */
void fact_index_restate(const struct fact_index *index, struct arena *arena,
			const struct indexed_entry *entry, int64_t expired, struct facts *facts);

#endif
