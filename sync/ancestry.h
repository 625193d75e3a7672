/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_ANCESTRY_H
#define SYNC_ANCESTRY_H

#include "common/base/hash_table.h"
#include "sync/entries.h"

/* What the cluster log says about the policy: who writes it, which revision is active, which ones
 * led to it, and which ones have lost after a split brain. All of it is computed from the set of
 * entries alone, so hosts with the same entries agree. See "Policy generations" in
 * docs/dev/sync-design.md. */

struct manifest {
	uint32_t term;	 /* rises with each takeover; 0: no host has written yet */
	uint32_t writer; /* the host that may enter policies in this term */
	struct generation active;
	struct generation prepared; /* is being rolled out to replace `active`; number 0: none */
};

static inline bool manifest_equal(const struct manifest *a, const struct manifest *b)
{
	return a->term == b->term && a->writer == b->writer &&
	       generation_equal(&a->active, &b->active) &&
	       generation_equal(&a->prepared, &b->prepared);
}

/* A policy that has been activated. */
struct logged_policy {
	const struct log_entry *activation;
	bool orphaned; /* it is neither the active policy nor one of its ancestors */
	/* Its revision number. An orphaned policy loses its original number, and has 0 here until a
	 * log entry assigns a new one. */
	uint32_t number;
};

/* A zeroed ancestry is that of an empty log. It points into the entries of the set. */
struct ancestry {
	struct manifest manifest;
	/* The entries behind the manifest; each may be NULL. */
	const struct log_entry *takeover, *activation, *preparation;
	LIST_OF(struct logged_policy) policies; /* by rank: the active one comes first */
	uint32_t highest;			/* the highest number that any entry has used */

	struct hash_table by_object;
	struct arena arena;
	uint64_t traced_at; /* the log's counter `policy_changes` when all this was last computed */
};

/* Brings the ancestry up to date. Call it after each change of the set. */
void ancestry_trace(struct ancestry *ancestry, const struct entries *set);
void ancestry_free(struct ancestry *ancestry);

/* Returns the activated policy with this hash, or NULL. */
const struct logged_policy *ancestry_find(const struct ancestry *ancestry,
					  const struct digest *object);
/* Whether this is the hash of the active policy, or of one of its ancestors. */
bool ancestry_has(const struct ancestry *ancestry, const struct digest *object);

#endif
