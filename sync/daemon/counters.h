/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_COUNTERS_H
#define SYNC_DAEMON_COUNTERS_H

#include <jansson.h>

struct control_call;
struct syncd;

json_t *counters_core(const struct syncd *d);
/* The command sync-counters. */
int syncd_sync_counters(struct syncd *d, struct control_call *call, const json_t *arguments);

#endif
