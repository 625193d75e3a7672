/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_MACHINES_H
#define SYNC_DAEMON_MACHINES_H

/* The machines outside in the cluster log. See "Machines outside" in docs/sync-design.md. */

#include <stdbool.h>
#include <stdint.h>

struct syncd;

/* dfwd gets all machines whenever one changes. The log's entries about machines are known by a
 * hash, which is not 0. */
struct machine_delivery {
	uint64_t logged;    /* hash of the entries in the cluster log */
	uint64_t hashed_at; /* the log's change counter when `logged` was computed */
	uint64_t sent;	    /* hash for the pending request to dfwd, or 0 */
	uint64_t saved;	    /* hash for the machines that dfwd has; 0: unknown */
	bool is_current;    /* the log is no longer suspected of being older than dfwd's list */
	int64_t retry_ms;
	char error[160]; /* why dfwd has not taken them; "": it has */
};

/* Called once per event loop iteration. */
void machine_log_turn(struct syncd *d);
/* Returns 0 if dfwd has the log's machines, -EINPROGRESS, or fail(). */
int machine_log_progress(const struct syncd *d);
/* Whether the cluster has a machine outside. */
bool machine_log_has_any(const struct syncd *d);

#endif
