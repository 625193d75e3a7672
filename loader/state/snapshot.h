/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SNAPSHOT_H
#define DFW_LOADER_SNAPSHOT_H

#include <pthread.h>
#include <stdint.h>
#include <sys/stat.h>

#include "loader/state/instance.h"

/* A thread copies the database, because any read of it may wait for a stalled disk. */
struct snapshot_copier {
	pthread_t thread;
	bool running; /* the thread is not joined yet, and only it may use the members below */
	const char *directory;
	struct db *source;
	int64_t data_version; /* SQLite's change counter of `source` at the last copy */
	struct db *copy;      /* the thread's result; NULL if it has made no new copy */
};

/* A copy in memory of the inputs from which dfwd builds the kernel's tables. Begin with zeros. */
struct snapshot {
	struct db *db; /* a writable copy of state.db */
	struct snapshot_copier copier, last_copier;
	struct stat config_stat;
	struct config config; /* the last valid configuration */
};

/* Copies what has changed since the last call. Only the first call can fail, with a negative errno.
 * Later ones keep the previous copy if the disk stalls or fails. Call it every second, so that the
 * configuration's inode stays cached. */
int snapshot_update(struct snapshot *snapshot, const struct instance *instance);

/* Makes a last copy, once dfwd has ended or has been told to restart. */
void snapshot_finish(struct snapshot *snapshot, const struct instance *instance);

/* Closes the databases. This may wait for the disk. */
void snapshot_close(struct snapshot *snapshot);

#endif
