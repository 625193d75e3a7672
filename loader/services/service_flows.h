/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SERVICE_FLOWS_H
#define DFW_LOADER_SERVICE_FLOWS_H

#include "loader/change/vport_editor.h"

/* Stops the flows to Kubernetes Services that the policy denies. Call it at each tick. */
void service_flows_tick(const struct vport_editor *editor);
void service_flows_close(void);

#endif
