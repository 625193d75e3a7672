/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_CLUSTER_LOG_H
#define SYNC_DAEMON_CLUSTER_LOG_H

#include "api/ops/cluster_log_records.h"
#include "sync/entries.h"

struct control_call;
struct syncd;

/*
 * The cluster's decisions, as signed entries. Any operator's host appends one. Every host keeps
 * them in sync.db, and pulls those that it lacks from any other host. See "Cluster log" in
 * docs/sync-design.md.
 */

#define CLUSTER_LOG_PREVIOUS_HEADS 32

/* The last complete pull from a host. */
struct pulled {
	struct digest head;
	int64_t again_ms;
};

struct cluster_log {
	struct entries set;
	/* The head, and before it the earlier ones: a host that names one has nothing new. */
	struct digest heads[CLUSTER_LOG_PREVIOUS_HEADS];
	uint64_t headed;     /* set.changes when heads[0] was computed */
	int64_t announce_ms; /* earliest time to tell other hosts of a new head */
	int64_t look_ms;     /* when to compare the heads of other hosts */
	int64_t alone_ms;    /* a host that has met no other waits for one until then */
	bool caught_up;
	bool informed; /* it has once caught up with another host, or there is none (T2) */
	DICT_OF(struct pulled) pulled; /* by host id */
	uint32_t pulling;	       /* the host that is asked now; 0: none */
	struct digest pulling_head;
	LIST_OF(struct log_entry *) staged; /* its new entries so far, the newest first */
	struct string_set received;	    /* the names of its valid entries */
	struct string_set parents;	    /* of the staged entries */
	bool pull_is_void;	      /* the trust bundle or its seal has come since it began */
	size_t good_bytes, bad_bytes; /* the size of its lines */
	uint32_t expected;	      /* the host to ask next, see cluster_log_expect() */
	int64_t record_ms, pause_ms;  /* see cluster_log_may_record() */
	/* Trust */
	uint64_t trust;	  /* the trust bundle and certificate by which the entries were checked */
	int64_t vouch_ms; /* when to vouch for the heads, if there is no seal */
	bool has_seal;	  /* the one that the trust bundle names */
	struct string_set sealed;    /* the names that it lists */
	struct log_entry *next_seal; /* made for the CA; no trust bundle names it yet */
	int64_t voided_ms; /* when a policy or takeover became void, until ancestry.c resets it */
	/* The table `log` */
	bool rewrite;  /* it lacks entries, or has some that a checkpoint has ended */
	bool unmarked; /* it has entries after its last mark, see cluster_log_mark_applied() */
	int64_t rewrite_ms;
	char error[160];  /* why entries are not kept; "": they are */
	uint64_t refused; /* entries of other hosts that were malformed, forged, or too many */
};

/* Reads the table. A damaged line is logged, and its entry comes again from other hosts. */
void cluster_log_start(struct syncd *d);
void cluster_log_stop(struct syncd *d);
/* Once in each turn of the loop. */
void cluster_log_turn(struct syncd *d);
/* Another host's entry in the registry has changed. */
void cluster_log_on_host(void *data);

/* Appends an entry, and takes the reference of `content`. With a `key` it is a record: the newest
 * entry of a kind and key holds, and `content` NULL deletes it. Without one it is a note that stays
 * while it is among the newest. `who` is "USER@HOST" or NULL. Returns 0 or fail(); -EPERM: this
 * host is no operator. */
int cluster_log_append(struct syncd *d, const char *kind, const char *key, const char *who,
		       json_t *content);
/* May dfwsyncd append entries of its own accord? Only on an operator's host, and with growing
 * pauses after a refusal, since each is logged. */
bool cluster_log_may_record(struct syncd *d);
/* Returns the newest entry for each key of a kind, or NULL. A deleted record has no content.
 * The result is valid until the next entry. */
const struct entry_dict *cluster_log_records(const struct syncd *d, const char *kind);

/* Returns the highest term and generation that may be used (L9). */
uint32_t cluster_log_ceiling(const struct syncd *d);
/* Does this host have all entries of all live hosts? */
bool cluster_log_caught_up(const struct syncd *d);
/* Does this host lack an entry that the seal names, and that no later checkpoint has ended? */
bool cluster_log_lacks_sealed(const struct syncd *d);
/* Does the host name another head than this one? False if it has named none yet. */
bool cluster_log_lags(const struct syncd *d, const struct host_info *info);
/* Pulls from the host at once, since it has just made an entry. */
void cluster_log_expect(struct syncd *d, uint32_t host);
/* Notes that dfwd has the members of all entries so far. The next start repeats only removals that
 * come after this mark. */
void cluster_log_mark_applied(struct syncd *d);

/* The operations of these names. */
int syncd_cluster_log_append(struct syncd *d, struct control_call *call, const json_t *arguments);
int syncd_cluster_log_seal(struct syncd *d, struct control_call *call, const json_t *arguments);
int syncd_cluster_log_list(struct syncd *d, struct control_call *call, const json_t *arguments);
int syncd_cluster_log_fetch(struct syncd *d, struct control_call *call, const json_t *arguments);

#endif
