/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_FLOWS_H
#define SYNC_FLOWS_H

#include "sync/env.h"

/* The flows of one vport, and the log of their changes for replication. The log is compacted: each
 * flow appears once, at its last change. A deleted flow stays as a tombstone until the peers have
 * learned of it. A young flow is one that is kept out of the log until it reaches a minimum age.
 * The owner, its replica hosts and the destination of a migration all use this table.
 *
 * A deferred flow has light, steady traffic. The owner's table has its latest record, but the flow
 * keeps its old position in the log, so the peers keep an earlier record. That record has the same
 * state, and lags by at most FLOW_DEFER_BYTES and FLOW_DEFER_MS.
 *
 * Records are stored in their wire encoding. Readers get a decoded copy, which stays valid when the
 * table changes. */

#define FLOW_DEFER_BYTES 65536 /* a small part of DFW_RESYNC_WINDOW, which a failover tolerates */
#define FLOW_DEFER_MS	 120000
/* A flow without a report for this long is idle. Its copies must then become exact, since a copy
 * can relearn its TCP windows only shortly after a failover. */
#define FLOW_IDLE_MS 3000

struct flow_entry {
	struct flow_record record; /* idle_ms and age_ms as of changed_ms */
	uint64_t sequence; /* its sequence number in the log; 0: too young to be replicated */
	int64_t changed_ms;
	int64_t logged_ms;	 /* when it was last appended to the log */
	uint64_t deferred_bytes; /* traffic since logged_ms; 0: the flow is not deferred */
	bool marked;		 /* it was stored or marked since flows_unmark() */
	uint32_t index;		 /* where flows_next() looks first */
};

/* The long numbers that a vport's flows mostly have in common, or nearly so. They are those of the
 * table's first flow. Records are stored XORed with them, and a 0 takes no space. */
struct flow_base {
	uint64_t epoch, version;
	uint32_t rule, generation;
};

/* One allocation with three arrays. New items and records are appended. When either array is full,
 * the flows are copied to a new block, without the gaps. */
struct flow_block {
	struct flow_item *items;       /* sorted by sequence number */
	uint32_t *buckets;	       /* the first item of each hash chain */
	uint8_t *bytes;		       /* the encoded records */
	uint32_t begin, end, capacity; /* of `items`; there are `capacity` buckets, too */
	uint32_t bytes_end, bytes_capacity;
	uint32_t bytes_used; /* without the gaps */
	struct flow_base base;
};

struct flow_table {
	struct flow_block block;
	int64_t shrink_ms; /* when flows_shrink() will replace the block; 0: it need not */
	uint64_t deferred; /* number of deferred flows */
	/* No young flow has begun, and no deferred flow was last reported, before these times. */
	int64_t young_since_ms, deferred_since_ms;
	int64_t admit_ms; /* the earliest time for the next pass of flows_admit() */
	uint64_t head;	  /* the last sequence number that was assigned */
	/* Tombstones up to this sequence number are discarded, so a peer that is further behind
	 * needs a full resync. */
	uint64_t floor;
	uint64_t count; /* live flows, the young ones too */
	uint64_t young;
	/* half-open flows, including auxiliary entries such as resolved names */
	uint64_t half_open;
	/* how many of `half_open` are not connections, but cached data such as DNS names */
	uint64_t notes;
	uint64_t dead; /* number of tombstones */
	/* Epoch and version of the newest discarded tombstone. An unknown flow that is no newer may
	 * already have been deleted. */
	uint64_t purged_epoch, purged_version;
	uint64_t hash; /* the hash of the live flows, independent of their order */
};

/* Returns the number of flows that count towards a vport's max-flows. */
static inline uint64_t flows_confirmed(const struct flow_table *table)
{
	return table->count - table->half_open;
}

/* The hash that two hosts compare. It leaves out the ages, the flags and the incarnation. */
uint64_t flow_record_hash(const struct flow_record *record);
/* Compares all but the ages and flags. Epoch and version count only if `order` is set. */
bool flow_record_same(const struct flow_record *a, const struct flow_record *b, bool order);

/* Returns the entry's record, with its ages advanced to `now` in ms. */
struct flow_record flow_record_at(const struct flow_entry *entry, int64_t now);

/* Returns the hash that the prefetch functions take. */
uint64_t flow_key_hash(const struct dfw_flow_key *key);

void flows_free(struct flow_table *table);
/* Gives memory back if much of it has been unused for a while. Returns when to call it again, or
 * INT64_MAX if only a change of the table makes that necessary. */
int64_t flows_shrink(struct flow_table *table, int64_t now);
/* Copies the key's flow or tombstone to *entry. Returns `entry`, or NULL if there is none. */
struct flow_entry *flows_find(const struct flow_table *table, const struct dfw_flow_key *key,
			      struct flow_entry *entry);
/* Prefetch for flows_find, since a large table misses the cache. Call `far` (the buckets) for a
 * batch of keys, then `near` (the entries), then look the keys up. */
void flows_prefetch_far(const struct flow_table *table, uint64_t key_hash);
void flows_prefetch_near(const struct flow_table *table, uint64_t key_hash);

/* Stores a record or a tombstone (FLOW_GONE). A `young` flow stays out of the log for now, and
 * leaves no tombstone if it dies. Returns 0 or -ENOMEM. */
int flows_put(struct flow_table *table, int64_t now, const struct flow_record *record, bool young);
/* Stores a newer record of the entry's flow without logging it, if the flow can be deferred.
 * Otherwise returns false, and changes nothing. */
bool flows_defer(struct flow_table *table, int64_t now, const struct flow_entry *entry,
		 const struct flow_record *record);
/* Stores a changed entry of the log, without moving it. Returns 0 or -ENOMEM. */
int flows_rewrite(struct flow_table *table, const struct flow_entry *entry);
/* Removes a flow or tombstone that is in the table. */
void flows_remove(struct flow_table *table, const struct dfw_flow_key *key);

/* Marks show which flows a scan of the kernel's table, or a new stream, has not reported. */
void flows_unmark(struct flow_table *table);
void flows_mark(struct flow_table *table, const struct dfw_flow_key *key);
void flows_remove_unmarked_young(struct flow_table *table);

/* Copies the log's first entry after `sequence` to *entry. Returns `entry`, or NULL. */
struct flow_entry *flows_after(const struct flow_table *table, uint64_t sequence,
			       struct flow_entry *entry);
/* Replaces *entry by the next one in the log. Returns `entry`, or NULL. */
struct flow_entry *flows_next(const struct flow_table *table, struct flow_entry *entry);

/* Visits the log's entries. The body may change the table. */
#define flows_for_each(entry, table)                                                               \
	for (struct flow_entry entry##_copy, *entry = flows_after(table, 0, &entry##_copy); entry; \
	     entry = flows_next(table, entry))

#define FLOWS_ADMIT_ALL INT32_MIN
/* Logs the young flows of at least that age, and the deferred flows that have become idle. The age
 * FLOWS_ADMIT_ALL logs all flows of both kinds. Returns 0 or -ENOMEM. */
int flows_admit(struct flow_table *table, int64_t now, int64_t min_age_ms);
/* Returns when flows_admit is due next, or INT64_MAX if no flow waits. */
int64_t flows_admit_ms(const struct flow_table *table, int64_t min_age_ms);

/* Drops tombstones up to `sequence`. */
void flows_trim(struct flow_table *table, uint64_t sequence);
/* Drops the oldest tombstones until `left` are left. */
void flows_trim_oldest(struct flow_table *table, uint64_t left);
/* Is the record so old that a dropped tombstone may have deleted its flow? */
bool flows_purged(const struct flow_table *table, const struct flow_record *record);

#endif
