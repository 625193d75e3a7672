/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DATABASE_H
#define DFW_LOADER_DATABASE_H

/* The flow log on disk, in SQLite. The helper thread calls these functions, so they do
 * not log. They return 0, or a negative errno of <db.h>, which they also leave in `error`. */

#include "scan.h"

#define FLOW_DB_FILE "flows.db" /* in the state directory */

struct flow_db {
	char path[PATH_MAX];
	unsigned int days;
	int64_t max_bytes;
	int64_t now;	      /* seconds since 1970, like the next three */
	int64_t begun;	      /* a new file remembers from this time on */
	int64_t since, until; /* the open file's: its start, and its last write */
	int64_t overflows
		[NR_LOSSES]; /* the flows that the last write had no space for in the day */
	int error;
	struct db *db; /* NULL: closed */
};

/* A stored aggregate. Its texts last until the next one. */
struct stored_aggregate {
	int64_t vport, peer; /* see flow_db_vport(); the peer is 0 outside */
	const char *address; /* the peer's, or a prefix; "": many */
	const char *name, *network, *rule;
	uint8_t direction, protocol, verdict;
	bool answered;
	int32_t port;
	int64_t first, last, flows, bytes;
	struct aggregate_sample sample;
};

/* Opens the file, or makes it. */
int flow_db_open(struct flow_db *database);
/* Whether `error` means that the file is of no more use. */
bool flow_db_is_damaged(const struct flow_db *database);
/* Closes the file. A damaged one is put aside, so that the next one begins empty. */
void flow_db_close(struct flow_db *database);
/* Stores all of the batch, the losses and the marks, or nothing. Without `marks`, the previous ones
 * stay. With `expires` it also removes a period that is too old. */
int flow_db_write(struct flow_db *database, struct batch *batch,
		  const struct loss losses[NR_LOSSES], const struct scan_marks *marks,
		  bool expires);
/* Returns the malloc'd marks in the existing file at `path`, or NULL. They refer to the datapath's
 * counters, so they are deleted instead if that is new. */
struct scan_marks *flow_db_resume(const char *path, bool new_datapath);
/* Calls `lost` for the losses in the range of seconds. Then calls `each` for the aggregates with
 * flows in that range, until it returns false. */
int flow_db_read(struct flow_db *database, int64_t since, int64_t until,
		 void (*lost)(enum flow_log_loss reason, struct loss loss, void *data),
		 bool (*each)(const struct stored_aggregate *sum, void *data), void *data);
/* Returns the time from which the open file remembers. */
int64_t flow_db_start(const struct flow_db *database);
/* Returns the vport as it was stored last, in the arena. */
struct logged_vport *flow_db_vport(struct flow_db *database, struct arena *arena, int64_t id);

#endif
