/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SNAPSHOT_H
#define DFW_LOADER_SNAPSHOT_H

#include <pthread.h>
#include <stdint.h>
#include <sys/stat.h>

#include "instance.h"

#define SNAPSHOT_FILES_MAX 16
#define SNAPSHOT_DIRECTORY "snapshot" /* in the run directory, during a revert */

struct snapshot_file {
	char name[64]; /* relative to the state directory; empty: unused */
	struct stat stat;
	char *data; /* NULL: the file does not exist */
	size_t bytes;
};

/* A thread copies the database, because any read of it may wait for a stalled disk. */
struct snapshot_copier {
	pthread_t thread;
	bool running; /* the other members belong to the thread */
	const char *directory;
	struct db *source;
	int64_t data_version; /* of `source`, when it was last copied */
	struct db *copy;      /* NULL: there is nothing new */
};

/* A copy in memory of the inputs from which dfwd builds the kernel's tables. Begin with zeros. */
struct snapshot {
	struct db *db; /* a writable copy of state.db */
	struct snapshot_copier copier;
	struct snapshot_file files[SNAPSHOT_FILES_MAX];
	struct stat config_stat;
	struct config config; /* the last valid configuration */
};

/* Reads the files that have changed since the last call. If it is called every second, it does not
 * wait for a stalled disk: the inodes stay cached, and a file that was just written is in the page
 * cache. A file that cannot be read keeps its previous copy. Returns 0 or a negative errno. */
int snapshot_update(struct snapshot *snapshot, const struct instance *instance);

/* Writes the files as a new state directory. Returns 0 or a negative errno. */
int snapshot_write(const struct snapshot *snapshot, const char *directory);

/* Closes the databases. This may wait for the disk. */
void snapshot_close(struct snapshot *snapshot);

#endif
