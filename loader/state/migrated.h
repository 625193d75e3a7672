/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_MIGRATED_H
#define DFW_LOADER_MIGRATED_H

#include "libdfw/model/vports/links.h"
#include "libdfw/model/vports/vport.h"
#include "common/system/db.h"

/* The vports that have migrated from this host to another one. Their VMs may start here again, so
 * their devices must not pass traffic unfiltered (O6 in docs/dev/sync-design.md). The list is kept
 * in state.db. */

struct migrated_vport;
struct device_key;
struct remote_vports;

/* A zeroed struct is an empty list. */
struct migrated {
	LIST_OF(struct migrated_vport *); /* the oldest first */
	bool unsaved;			  /* the database lacks a change */
	/* numbers of the records to delete from the database; malloc'd */
	struct i64_list forgotten;
	const struct remote_vports *remote; /* the other hosts' vports, or NULL */
};

/* Returns 0 or fail(). Call migrated_free() in both cases. */
int migrated_read(struct migrated *migrated, struct db *db);
void migrated_free(struct migrated *migrated);

/* Remembers the vport. Beyond DFW_MAX_VPORTS, the oldest that no host has are forgotten. */
void migrated_add(struct migrated *migrated, const struct vport_spec *spec);
/* Writes the changes within a transaction. Call migrated_saved() after its commit. */
void migrated_write(const struct migrated *migrated, struct db *db);
void migrated_saved(struct migrated *migrated);

/* Forgets the records of a vport that is back on this host, unless they name another device. */
void migrated_back(struct migrated *migrated, const struct vport_spec *spec);
/* For an operator's command: forgets the vports of that name, and those with the device of `spec`.
 * Either may be NULL. Returns whether there were any. */
bool migrated_forget(struct migrated *migrated, const char *name, const struct vport_spec *spec);
/* Forgets all vports of a follower. */
void migrated_forget_followed(struct migrated *migrated, const char *follower);

/* These return the newest matching vport as the JSON text of spec_to_json(), or NULL. */
const char *migrated_of_device(const struct migrated *migrated, const struct link_event *link);
const char *migrated_of_uuid(const struct migrated *migrated, const uint8_t uuid[16]);
/* Returns the name and MACs that identify the device of entry i. */
const struct device_key *migrated_key(const struct migrated *migrated, size_t i);
/* Returns vport i of the list as JSON text, if it has the uuid or the device of `spec`. */
const char *migrated_like(const struct migrated *migrated, size_t i, const struct vport_spec *spec);

#endif
