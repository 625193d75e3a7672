/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_MAINTENANCE_H
#define SYNC_DAEMON_MAINTENANCE_H

#include "ops/cluster/cluster_records.h"

struct syncd;

/* Returns the host's maintenance, in the arena, or NULL if it has none at present. */
struct host_maintenance *maintenance_of(const struct syncd *d, struct arena *arena, uint32_t host);
/* Whether the host is in maintenance, and no VM runs on it. */
bool maintenance_excuses(const struct syncd *d, uint32_t host);

#endif
