/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DATABASE_H
#define DFW_LOADER_DATABASE_H

/* The flow log on disk, in SQLite. These functions run in a background thread, which keeps disk I/O
 * out of dfwd's event loop and must not log. They return 0, or a negative errno of <db.h>, which
 * they also leave in `error`. */

#include "libdfw/store/flow_db.h"
#include "loader/flowlog/scan.h"

struct flow_db {
	char path[PATH_MAX];
	unsigned int days;
	int64_t max_bytes;
	int64_t now;	      /* seconds since 1970, like the next three */
	int64_t begun;	      /* the start time to record if the database must be created */
	int64_t since, until; /* when the open database began, and when it was last written */
	int64_t overflows
		[NR_LOSSES]; /* flows of the last write that did not fit into the day's quota */
	bool is_final;	     /* dfwd ends after this write */
	int error;
	struct db *db; /* NULL: closed */
};

/* The sum of similar flows, as read from the database. Its strings are valid until the next row is
 * read. */
struct stored_aggregate {
	int64_t vport, peer; /* ids for flow_db_vport(); `peer` is 0 if it is not a vport */
	const char *address; /* the peer's address or prefix; "": many peers */
	const char *name, *network, *rule;
	uint8_t direction, protocol, verdict;
	enum dfw_flow_start start;
	bool answered;
	bool foreign; /* the vport did not have the local address then */
	int32_t port;
	int64_t period; /* the start of the period in which it was stored, maybe after `first` */
	int64_t first, last, flows, bytes;
	struct aggregate_sample sample;
};

/* Opens the file, or makes it. */
int flow_db_open(struct flow_db *database);
/* Whether `error` means that the database is damaged and must be replaced. */
bool flow_db_is_damaged(const struct flow_db *database);
/* Closes the file. A damaged one is put aside, so that the next one begins empty. */
void flow_db_close(struct flow_db *database);
/* Stores the batch of flows, the counts of missed ones (`losses`) and the position of the flow
 * table scan (`marks`) in one transaction. If `marks` is NULL, the saved position stays. With
 * `expires`, it also removes the oldest data if that is past its retention time. */
int flow_db_write(struct flow_db *database, struct batch *batch,
		  const struct loss losses[NR_LOSSES], const struct scan_marks *marks,
		  bool expires);
/* Returns the scan position that is saved in the database at `path` (malloc'd), or NULL. The
 * position refers to the datapath's counters, so it is deleted instead if the datapath is new.
 * Then *was_cut_off is set if the previous dfwd had not finished writing, as in a power loss. */
struct scan_marks *flow_db_resume(const char *path, bool new_datapath, bool *was_cut_off);

struct flow_db_reader {
	void (*lost)(enum flow_log_loss reason, struct loss loss, void *data);
	bool (*each)(const struct stored_aggregate *sum, void *data);
	/* Optional. If it returns false, that vport's answered aggregates are not even read. */
	bool (*wants_answered)(int64_t vport, void *data);
	void *data;
};

/* Calls `lost` for each record of missed flows between `since` and `until`, in seconds since 1970.
 * Then calls `each` for the aggregates with flows in that range, until it returns false. */
int flow_db_read(struct flow_db *database, int64_t since, int64_t until,
		 const struct flow_db_reader *reader);
/* Returns the earliest time that the open database covers. */
int64_t flow_db_start(const struct flow_db *database);
/* Returns the vport as it was stored last, in the arena. */
struct logged_vport *flow_db_vport(struct flow_db *database, struct arena *arena, int64_t id);

#endif
