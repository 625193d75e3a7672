/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_HEALTH_H
#define SYNC_DAEMON_HEALTH_H

#include <jansson.h>

/* Adds to `hosts` of cluster-status the `answers` of query_gather() to "host": "clock_offset_ms",
 * and an "error" for a host that is behind with a full disk. */
void health_merge(json_t *hosts, const json_t *answers);

#endif
