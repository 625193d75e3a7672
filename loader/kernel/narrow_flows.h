/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_NARROW_FLOWS_H
#define DFW_LOADER_NARROW_FLOWS_H

#include <stdint.h>

#include <dfw/flow.h>

/* DFW_FLOWS_SINCE of release 0.6, in which a creation time has 32 bits. */
#define NARROW_FLOWS_SINCE 26

/* Calls `each` for the notes and flows in that release's pins of a vport, as flow_table_each()
 * does. Returns 0, a negative errno, or the first result of `each` that is not 0. */
int narrow_flows_each(const char *instance, const char *vport,
		      int (*each)(const struct dfw_flow_entry *entry, void *data), void *data);

#endif
