/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_DISK_H
#define SYNC_DAEMON_DISK_H

#include <limits.h>
#include <stdint.h>

#include "sync/daemon/ledger.h"

struct syncd;

/*
 * dfwsyncd's files, in STATE_DIR/sync/. Writes are atomic, and durable when a function returns.
 *
 *	log		the cluster's decisions, see cluster_log.h; it grows by appends
 *	incarnation	the number of starts
 *	ledger		this host's role for each vport, see ledger.h
 *	manifest	the last manifest that was followed, and its writer
 *	objects/HASH	policy objects: the bundle of each generation
 *	peers		addresses of other hosts, see peers.h
 *	registry	the other hosts and their entries, see registry_file.h
 *	seal		the last seal that was made for the CA (L8)
 */

#define DISK_OBJECTS 16 /* in memory */

struct disk_object {
	struct digest name;
	uint8_t *bytes;
	uint32_t nr;
};

struct disk {
	char dir[PATH_MAX / 2];
	struct ledger_file ledger;
	struct disk_object objects[DISK_OBJECTS]; /* read so far, the newest first */
	size_t nr_objects;
};

/* As root: makes the folders `cluster` and `sync`, and gives them and their files to the daemon's
 * user. */
int disk_make(struct syncd *d);
/* As the daemon's user. Errors are logged. */
int disk_open(struct syncd *d);
void disk_close(struct syncd *d);

/* Counts this start on disk, and raises *incarnation to its number. A damaged count is logged, and
 * begins again. */
int disk_next_incarnation(struct disk *disk, uint32_t *incarnation);

/* Removes ledger records, manifest, cluster log and peers after the host has left its cluster. */
void disk_forget(struct disk *disk);

/* -ENOENT: none was followed yet. Other errors are logged. */
int disk_manifest_read(const struct disk *disk, struct manifest *manifest, uint32_t *writer);
int disk_manifest_write(const struct disk *disk, const struct manifest *manifest, uint32_t writer);

struct digest object_digest(const void *bytes, size_t nr);
/* NULL: not here. The bytes stay until DISK_OBJECTS others were asked for. */
const uint8_t *disk_object_get(struct disk *disk, const struct digest *name, uint32_t *nr);
/* -EBADMSG: the hash is not `name`. */
int disk_object_put(struct disk *disk, const struct digest *name, const uint8_t *bytes,
		    uint32_t nr);

#define DIGEST_TEXT_LEN (2 * sizeof(struct digest) + 1)
char *digest_format(const struct digest *digest, char text[DIGEST_TEXT_LEN]);

#endif
