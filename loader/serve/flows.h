/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FLOWS_H
#define DFW_LOADER_FLOWS_H

#include "api/ops/flows.h"

struct vports;

/* Kills the flows that match the filter of api/ops/filter.h; their next packet counts as a first
 * packet. Adds their numbers to *kills. Returns 0 or fail(). */
int flows_kill_matching(const struct vports *vports, const struct filter_arguments *arguments,
			struct killed_flows *kills);

#endif
