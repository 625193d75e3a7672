/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_LEDGER_H
#define SYNC_DAEMON_LEDGER_H

#include <stddef.h>

#include "sync/env.h"

/*
 * The ledger is one file with two places of 128 bytes for each vport. A new record, with a
 * checksum, overwrites the older of the two. One fdatasync makes it durable, since no file is
 * created or renamed. A crash during a write leaves the previous record intact.
 */
struct ledger_file {
	int fd;
	struct ledger_index *cells;
	size_t nr; /* pairs in the file */
};

/* Creates or reads the file. Returns 0 or a negative errno; -EBADMSG: not a ledger. */
int ledger_open(const char *path, struct ledger_file *file);
void ledger_close(struct ledger_file *file);

/* Durable when it returns. */
int ledger_write(struct ledger_file *file, const struct ledger *record);
/* Removes the vport's record. It does not sync, since a stale record is harmless. */
int ledger_drop(struct ledger_file *file, struct uuid vport);
/* Calls `each` for every vport's record. */
void ledger_each(const struct ledger_file *file,
		 void (*each)(void *data, const struct ledger *record), void *data);

#endif
