/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_SAVED_REGISTRY_H
#define SYNC_DAEMON_SAVED_REGISTRY_H

#include <stdint.h>

struct syncd;

/*
 * Keeps the other hosts and their registry entries in sync.db, so that they outlive all daemons (R9
 * in docs/dev/sync-design.md). A change appends a frame. The table is compacted at each start, and
 * when it has doubled.
 *
 * A frame is a batch of encoded entries.
 */
struct saved_registry {
	bool open;
	/* the registry is complete: it has every host that this one has ever known */
	bool whole;
	uint64_t bytes;	     /* of all frames in the table */
	uint64_t compact_at; /* the size at which the table is written anew; 0: at once */
	/* earliest time at which a registry rebuilt from peers counts as complete */
	int64_t whole_ms;
	int64_t retry_ms; /* earliest next write after a failure; 0: the last write succeeded */
	uint64_t errors;
};

/* Loads the saved entries, right after the cluster's state machine has started. */
void saved_registry_open(struct syncd *d);
/* Called once per event loop iteration, before dfwd is told of changes. */
void saved_registry_turn(struct syncd *d);
void saved_registry_close(struct syncd *d);

#endif
