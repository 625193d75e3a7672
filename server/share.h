/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_SHARE_H
#define DFW_SERVER_SHARE_H

/* Per-user limits across the API server's processes. Each connection has its own privileged
 * process, the monitor. The limits are byte-range locks in one shared sparse file, so the kernel
 * releases them when a process dies. An authenticated connection locks the byte at its index. Each
 * user also has a region, at an offset derived from a hash of the user's name. */

#include <sys/types.h>

#include "common/base/json.h"

#define MAX_CLIENTS 256

struct share {
	int file;
	size_t place; /* this connection's index, below MAX_CLIENTS */
	off_t user;   /* offset of the user's region in the file; 0: not logged in */
};

/* Each user's calls are queued, so that one user cannot monopolise the server. */
enum turn {
	NO_TURN,
	READ_TURN,  /* a user may run a few reads at a time */
	WRITE_TURN, /* a user may run one write at a time */
};

/* ---- The first process ----------------------------------------------------------------------- */

bool api_share_has_login(int file, size_t place);
/* Kills and reaps a connection's privileged process. Returns false instead if it has logged in by
 * now. */
bool api_share_end_unauthenticated(int file, size_t place, pid_t monitor);

/* ---- A monitor ------------------------------------------------------------------------------- */

/* Counts the connection against this user's limit, or releases it if `name` is NULL. Returns false
 * if the user has too many connections. */
bool api_share_claim(struct share *share, const char *name);
/* Waits until the call may run. Returns 0 if there was no wait, 1 if there was, or -EBUSY if the
 * user has too many calls in progress. */
int api_share_begin_call(const struct share *share, enum turn turn);
void api_share_end_call(const struct share *share);

/* Returns the seconds until the user may write again, or 0. This function and the next must be
 * called while holding WRITE_TURN. */
unsigned int api_share_write_delay(const struct share *share);
/* Charges a write to the user's rate limit, by what it adds to the policy revisions and the audit
 * log. `result` is NULL if the write failed. */
void api_share_charge_write(const struct share *share, const json_t *arguments,
			    const json_t *result);

#endif
