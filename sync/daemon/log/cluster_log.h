/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_CLUSTER_LOG_H
#define SYNC_DAEMON_CLUSTER_LOG_H

#include "ops/cluster/cluster_log_records.h"
#include "sync/sync.h"

struct control_call;
struct syncd;

/*
 * dfwsyncd's side of the cluster log, the signed log of operators' changes. Any operator's host
 * appends to it. Every host keeps the entries in sync.db, and pulls those that it lacks from any
 * other host. See "Cluster log" in docs/dev/sync-design.md.
 */

struct cluster_log {
	struct entries *set;	/* NULL while this host is in no cluster */
	struct log_trust trust; /* what the entries' validity was last checked against */
	uint64_t trust_hash;	/* of the trust bundle behind `trust` */
	/* the seal for the next trust bundle, which the CA has yet to sign */
	struct log_entry *next_seal;
	/* The state of the table `log` in sync.db, which stores the entries. */
	bool unsaved;		/* it has refused entries since it was last rewritten */
	bool rewrite;		/* it lacks entries, or has some that were dropped */
	uint64_t written_drops; /* set->drops when it was last rewritten */
	bool unmarked;		/* it has entries that are not yet marked as applied by dfwd */
	int64_t rewrite_ms;
	char error[160]; /* why entries cannot be stored; "": no error */
};

/* Reads the table. A damaged line is logged, and its entry comes again from other hosts. Returns 0,
 * or -EPROTO by fail() if an entry has a format that cannot be read. */
int cluster_log_start(struct syncd *d);
void cluster_log_stop(struct syncd *d);
/* Tells the log if the trusted keys or our certificate changed. Call in each loop iteration. */
void cluster_log_turn(struct syncd *d);

/* The callbacks log_* of <sync/env.h>. */
char *cluster_log_sign(void *data, const char *text);
bool cluster_log_verify(void *data, const struct log_entry *entry);
int cluster_log_save(void *data, const struct string_list *lines);
int cluster_log_fetch(void *data, uint32_t host, const struct page_request *request);
void cluster_log_on_event(void *data, enum log_event event, const struct log_entry *entry);

/* Appends an entry, and takes the reference of `content`. An entry with a `key` sets a key-value
 * record: the newest entry of that kind and key wins, and a NULL `content` deletes the record. An
 * entry without a key is kept only while it is among the newest. `who` is "USER@HOST" or NULL.
 * Returns 0 or fail(); -EPERM: this host lacks the operator role. */
int cluster_log_append(struct syncd *d, const char *kind, const char *key, const char *who,
		       json_t *content);
/* Entries take effect even if the disk refuses them. Returns fail() if that has happened, or 0. */
int cluster_log_check_saved(const struct syncd *d);
/* Describes an error of sync_log_append() for the user. Returns fail(). */
int cluster_log_fail(int r);
/* May dfwsyncd append entries of its own accord? Only on an operator's host, and with growing
 * pauses after a refusal, since each is logged. */
bool cluster_log_may_record(const struct syncd *d);
/* Returns the newest entry for each key of a kind, or NULL. A deleted record has no content.
 * The result is valid until the next entry. */
const struct entry_dict *cluster_log_records(const struct syncd *d, const char *kind);
/* Does this host have all entries of all live hosts? */
bool cluster_log_caught_up(const struct syncd *d);
/* Marks all entries so far as applied: dfwd has their changes of address groups. After a restart,
 * only removals of members from later entries are sent to dfwd again. */
void cluster_log_mark_applied(struct syncd *d);

#endif
