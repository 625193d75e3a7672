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
	int64_t now; /* seconds since 1970 */
	char error[200];
	bool damaged;
	struct sqlite3 *db; /* NULL: closed */
	struct sqlite3_stmt *statements[16];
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
/* Stores all of the batch, or nothing. With `expires` it also removes a period that is too old. */
int archive_write(struct archive *archive, struct batch *batch, bool expires);
/* Calls `each` for the sums with flows in the range of seconds, until it returns false. Adds the
 * losses of that time to `losses`. */
int archive_read(struct archive *archive, int64_t since, int64_t until, int64_t losses[NR_LOSSES],
		 bool (*each)(const struct archived *sum, void *data), void *data);
/* Returns the vport as it was stored last, in the arena. */
struct memory_vport *archive_vport(struct archive *archive, struct arena *arena, int64_t id);

#endif
