/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_COUNTERS_H
#define SYNC_DAEMON_COUNTERS_H

#include "common/encoding/record.h"

struct syncd;

/* Returns the counters of members, vports, flows and policy, by name. */
struct u64_map counters_core(const struct syncd *d, struct arena *arena);

#endif
