/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SNAPSHOT_H
#define DFW_LOADER_SNAPSHOT_H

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

/* A copy in memory of the inputs from which dfwd builds the kernel's tables. Begin with zeros. */
struct snapshot {
	struct snapshot_file files[SNAPSHOT_FILES_MAX];
	struct stat config_stat;
	struct config config; /* the last valid configuration */
};

/* Reads the files that have changed since the last call. If it is called every second, it does not
 * wait for a stalled disk: the inodes stay cached, and a file that was just written is in the page
 * cache. A file that cannot be read keeps its previous copy. Returns 0 or a negative errno. */
int snapshot_update(struct snapshot *snapshot, const struct instance *instance,
		    uint32_t generation);

/* Writes the files as a new state directory. Returns 0 or a negative errno. */
int snapshot_write(const struct snapshot *snapshot, const char *directory);

#endif
