/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FLOW_USAGE_H
#define DFW_LOADER_FLOW_USAGE_H

#include "loader/kernel/vport_maps.h"
#include "ops/status/status_records.h"

/* Tells how full the vport is by its `state`, with the drops of the last `recent_s` seconds. A drop
 * at the limit no longer counts once that is raised. The result points to the vport's name. */
struct flow_usage flow_usage_of(const struct vport *vport, const struct dfw_vport_state *state,
				int64_t recent_s);

#endif
