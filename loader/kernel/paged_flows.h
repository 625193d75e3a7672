/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PAGED_FLOWS_H
#define DFW_LOADER_PAGED_FLOWS_H

#include <dfw/flow.h>

/* DFW_FLOWS_SINCE of the releases up to 0.5, which keep flows and notes in tables of pages. */
#define PAGED_FLOWS_SINCE 18

/* Calls `each` for the flows and notes in such a release's pins of a vport, the half-open ones
 * first. Notes come as half-open flows, see <dfw/note.h>. `kind` tells only whether a flow is
 * half-open. Returns 0, a negative errno, or the first result of `each` that is not 0. */
int paged_flows_each(const char *instance, const char *vport,
		     int (*each)(const struct dfw_flow_entry *entry, void *data), void *data);

#endif
