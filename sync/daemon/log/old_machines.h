/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_OLD_MACHINES_H
#define SYNC_DAEMON_OLD_MACHINES_H

/* A cluster that dates from release 0.8 may have entries with whole machines outside in its log. */

#include "libdfw/model/vports/facts.h"
#include "sync/log_entry.h"

#define OLD_MACHINES_KIND "machines"

/* Appends the facts that such an entry stands for. One that is invalid has none, and neither has
 * one that release 0.9 has translated from facts. */
void old_machines_read(struct arena *arena, const struct log_entry *entry, struct facts *facts);

#endif
