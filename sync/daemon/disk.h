/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_DISK_H
#define SYNC_DAEMON_DISK_H

#include <limits.h>
#include <stdint.h>

#include "libdfw/store/sync_db.h"
#include "sync/daemon/vports/ledger.h"
#include "sync/log_entry.h"

struct syncd;

/* dfwsyncd's access to sync.db. Unless noted, a write is durable when its function returns, and
 * errors are those of <db.h>. */

#define DISK_OBJECTS 16 /* policy objects cached in memory */

struct disk_object {
	struct digest name;
	uint8_t *bytes;
	uint32_t nr;
};

struct disk {
	char dir[PATH_MAX / 2];
	struct db *db;
	bool unsynced;	       /* a power cut could undo changes of the registry */
	int64_t checkpoint_ms; /* when to consider the next checkpoint of the database */
	struct disk_object objects[DISK_OBJECTS]; /* the cache, most recently used first */
	size_t nr_objects;
};

/* As root: makes the folders `cluster` and `sync`, and gives them and their files to the daemon's
 * user. */
int disk_make(struct syncd *d);
/* As the daemon's user. A damaged database is set aside, and its readable tables are kept. */
int disk_open(struct syncd *d);
/* Called once per event loop iteration. */
void disk_turn(struct syncd *d);
void disk_close(struct syncd *d);

/* Increments the restart counter on disk, to above *incarnation, and returns it there. If the
 * counter was lost, it starts again, until other hosts report a higher value. */
int disk_next_incarnation(struct disk *disk, uint32_t *incarnation);

/* Removes everything but the count of starts, after the host has left its cluster. */
void disk_forget(struct disk *disk);

/* Calls `each` for the lines of the cluster log in the order of their arrival. `applied` says that
 * disk_log_mark_applied() was called after the line was stored. */
int disk_log_each(struct disk *disk, void (*each)(void *data, const char *line, bool applied),
		  void *data);
/* Appends all lines or none. This works on a full disk, so that an operator can still block an
 * address. */
int disk_log_append(struct disk *disk, const struct string_list *lines);
/* Replaces all lines, and marks them as applied. */
int disk_log_replace(struct disk *disk, const struct string_list *lines);
/* Marks all stored lines as applied, without fsync: if that is lost, the next start only repeats
 * some changes. */
int disk_log_mark_applied(struct disk *disk);

struct digest object_digest(const void *bytes, size_t nr);
/* Returns a policy object, or NULL if this host lacks it. The bytes stay valid while two other
 * objects are requested. */
const uint8_t *disk_object_get(struct disk *disk, const struct digest *name, uint32_t *nr);
/* Stores a policy object. Returns -EBADMSG if its hash is not `name`. */
int disk_object_put(struct disk *disk, const struct digest *name, const uint8_t *bytes,
		    uint32_t nr);

#endif
