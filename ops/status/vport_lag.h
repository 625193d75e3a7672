/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_VPORT_LAG_H
#define DFW_OPS_VPORT_LAG_H

#include "ops/cluster/cluster_records.h"

/* Waits a few seconds at most until each host has the changes of vports that the others had
 * published before the call. Returns the names of the hosts that still lack some. It finds none
 * while a member of `cluster` is down or silent, which is an error by itself. */
struct string_list vport_lag_find_hosts(const struct dfw_context *context, struct arena *arena,
					const struct cluster_status *cluster);

/* Waits a few seconds at most until this host has the vports that the live hosts have published by
 * now. Returns false if it has not. */
bool vport_lag_catch_up(const struct dfw_context *context, struct arena *arena);

#endif
