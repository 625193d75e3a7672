/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_SHARE_H
#define DFW_SERVER_SHARE_H

/* Per-user limits across the server's processes. They are byte-range locks in one sparse file, so
 * the kernel releases them when a process dies. An authenticated connection locks the byte at its
 * index. Each user also has a region, at an offset derived from the hash of the name. */

#include <sys/types.h>

#include "json.h"

#define MAX_CLIENTS 256

struct share {
	int file;
	size_t place; /* this connection's index, below MAX_CLIENTS */
	off_t user;   /* offset of the user's region in the file; 0: not logged in */
};

/* The queues in which one user's calls wait for each other, so that they delay other users
 * little. */
enum turn {
	NO_TURN,
	READ_TURN,  /* a few at a time */
	WRITE_TURN, /* one at a time */
};

/* ---- The first process ----------------------------------------------------------------------- */

bool share_has_login(int file, size_t place);
/* Kills and reaps a connection's privileged process. Returns false instead if it has logged in by
 * now. */
bool share_end_unauthenticated(int file, size_t place, pid_t monitor);

/* ---- A monitor ------------------------------------------------------------------------------- */

/* Counts the connection for this user, or with NULL for nobody. Returns false at the user's
 * limit. */
bool share_claim(struct share *share, const char *name);
/* Waits in the user's queue. Returns 0; 1 after a wait; or -EBUSY if the user has too many
 * calls. */
int share_begin_call(const struct share *share, enum turn turn);
void share_end_call(const struct share *share);

/* Returns the seconds until the user may write again, or 0. This function and the next must be
 * called while holding WRITE_TURN. */
unsigned int share_write_delay(const struct share *share);
/* Charges a write to the user's rate limit, by what it adds to the policy revisions and the audit
 * log. `result` is NULL if the write failed. */
void share_charge_write(const struct share *share, const json_t *arguments, const json_t *result);

#endif
