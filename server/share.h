/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_SHARE_H
#define DFW_SERVER_SHARE_H

/*
 * Each user's share of the server. The first process and all monitors have one sparse file, and
 * lock its bytes. The kernel unlocks the bytes of a process that dies. A connection with a login
 * locks the byte of its place. Each user has further bytes, at an offset from the name's hash.
 */

#include <sys/types.h>

#include "json.h"

#define MAX_CLIENTS 256

struct share {
	int file;
	size_t place; /* this connection's index, below MAX_CLIENTS */
	off_t user;   /* the first of the user's bytes; 0: nobody is logged in */
};

/* A user's calls of the same turn wait for each other, so they delay other users little. */
enum turn {
	NO_TURN,
	READ_TURN,  /* a few at a time */
	WRITE_TURN, /* one at a time */
};

/* ---- The first process ----------------------------------------------------------------------- */

bool share_has_login(int file, size_t place);
/* Kills and reaps the monitor of that place. Returns false instead if it has a login by now. */
bool share_end_unauthenticated(int file, size_t place, pid_t monitor);

/* ---- A monitor ------------------------------------------------------------------------------- */

/* Gives the connection to this user, or with NULL to nobody. False: the user has too many. */
bool share_claim(struct share *share, const char *name);
/* Waits for the turn. Returns 0; 1 after a wait; or -EBUSY if the user has too many calls. */
int share_begin_call(const struct share *share, enum turn turn);
void share_end_call(const struct share *share);

/* These two need the WRITE_TURN. Returns the seconds until the user may write again, or 0. */
unsigned int share_write_delay(const struct share *share);
/* Charges a write by its traces in the history and the audit log. `result` is NULL if it failed. */
void share_charge_write(const struct share *share, const json_t *arguments, const json_t *result);

#endif
