/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ARCHIVE_H
#define DFW_LOADER_ARCHIVE_H

/* The memory of flows on disk, in SQLite. Only the helper thread calls these functions, so they do
 * not log. They return 0, or -1 with the archive's `error` set. */

#include "batch.h"

#define ARCHIVE_FILE "flows.db" /* in the state directory */

struct archive {
	char path[PATH_MAX];
	unsigned int days;
	int64_t max_bytes;
	int64_t now;		    /* seconds since 1970, like the next three */
	int64_t begun;		    /* a new file remembers from this time on */
	int64_t since, until;	    /* the open file's: its start, and its last write */
	int64_t crowded[NR_LOSSES]; /* the flows that the last write had no space for in the day */
	char error[200];
	bool damaged;
	struct sqlite3 *db; /* NULL: closed */
	struct sqlite3_stmt *statements[20];
};

/* A stored sum. Its texts last until the next one. */
struct archived {
	int64_t vport, peer; /* see archive_vport(); the peer is 0 outside */
	const char *address; /* the peer's, or a prefix; "": many */
	const char *name, *network, *rule;
	uint8_t direction, protocol, verdict;
	bool answered;
	int32_t port;
	int64_t first, last, flows, bytes;
	struct talk_sample sample;
};

/* Opens the file, or makes it. */
int archive_open(struct archive *archive);
/* Closes the file. A damaged one is put aside, so that the next one begins empty. */
void archive_close(struct archive *archive);
/* Stores all of the batch and the losses, or nothing. With `expires` it also removes a period that
 * is too old. */
int archive_write(struct archive *archive, struct batch *batch, const struct loss losses[NR_LOSSES],
		  bool expires);
/* Calls `lost` for the losses in the range of seconds. Then calls `each` for the sums with flows in
 * that range, until it returns false. */
int archive_read(struct archive *archive, int64_t since, int64_t until,
		 void (*lost)(enum memory_loss reason, struct loss loss, void *data),
		 bool (*each)(const struct archived *sum, void *data), void *data);
/* Returns the time from which the open file remembers. */
int64_t archive_start(const struct archive *archive);
/* Returns the vport as it was stored last, in the arena. */
struct memory_vport *archive_vport(struct archive *archive, struct arena *arena, int64_t id);

#endif
