/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FLOWS_H
#define DFW_LOADER_FLOWS_H

#include <jansson.h>

struct vports;

/* Kills the flows that match the filter of api/ops/filter.h; their next packet counts as a first
 * packet. *result: {"killed", "busy"}. */
int flows_kill_matching(const struct vports *vports, const json_t *arguments, json_t **result);

#endif
