/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_ANCESTRY_H
#define SYNC_DAEMON_ANCESTRY_H

#include <jansson.h>

#include "api/ops/cluster_records.h"
#include "hash_table.h"
#include "sync/messages.h"

struct syncd;

/*
 * The policies and takeovers of the cluster log: which policy holds, which ones led to it, and
 * which ones a fork has lost. Keeps the manifest and dfwd's saved generations in step with them.
 * See P6-P9 in docs/sync-design.md.
 */

/* An entry of the kind "policy". */
struct logged_policy {
	uint32_t term; /* 0: the entry only gives an orphaned policy its new number */
	struct generation generation;
	const char *object, *previous; /* the hashes of the policy and of its parent, in hex */
	const char *applied_at;
	uint32_t host;		 /* the entry's author */
	const char *where, *who; /* the name of that host; the user, or NULL */

	/* Only the entries in `by_object` have these. */
	bool orphaned; /* by a fork: it is neither the current revision nor an ancestor of it */
	uint32_t number_now; /* 0: it is orphaned, and has no new number yet */
};

struct ancestry {
	uint64_t changes; /* the log's policy_changes when the next five were computed */
	struct arena arena;
	LIST_OF(struct logged_policy) policies; /* by rank: the current revision comes first */
	struct hash_table by_object;		/* the first of them with a term, for each policy */
	uint32_t highest;			/* the highest generation in the cluster log */
	uint64_t takeover;  /* the highest one in the cluster log: term << 32 | writer */
	int64_t missing_ms; /* since when the log lacks something that this host could add */
	json_t *saved;	    /* {"GENERATION OBJECT": tries to fetch it; true: dfwd needs nothing} */
	int64_t save_ms;    /* when to look for the next generation that dfwd may lack */
	bool saving;
};

/* Once in each turn of the loop. */
void ancestry_turn(struct syncd *d);
void ancestry_stop(struct syncd *d);
/* Notes that dfwd has saved this generation. */
void ancestry_saved(struct syncd *d, uint32_t generation, const struct digest *object);

/* Returns the generation's bundle, or NULL if it is not on disk. */
json_t *stored_bundle(struct syncd *d, const struct generation *generation);
/* Returns a number above those of all known generations. */
uint32_t next_generation_number(const struct syncd *d);
/* Is the object the cluster's active policy, or one of its ancestors? */
bool ancestry_has(const struct syncd *d, const struct digest *object);
/* Lists the policies that have lost a fork, unless a later policy has been applied since. */
struct policy_fork_list ancestry_forks(const struct syncd *d, struct arena *arena);

#endif
