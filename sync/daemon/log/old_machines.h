/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_OLD_MACHINES_H
#define SYNC_DAEMON_OLD_MACHINES_H

/* Release 0.8 keeps whole machines outside in entries of their own kind. While a cluster has such a
 * host, each change of a machine is translated in one direction or the other. */

#include "libdfw/model/vports/facts.h"
#include "sync/log_entry.h"

#define OLD_MACHINES_KIND "machines"

/* Appends the facts that such an entry stands for. One that is invalid has none, and neither has
 * one from old_machines_content(). */
void old_machines_read(struct arena *arena, const struct log_entry *entry, struct facts *facts);
/* Adds to the array `changes` how a merged record's machine has changed, if it has. */
void old_machines_compare(const struct facts *before, const struct facts *after, json_t *changes);
/* Returns the content of an entry with these changes, a new reference. */
json_t *old_machines_content(json_t *changes);

#endif
