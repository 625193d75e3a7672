/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FLOWS_H
#define DFW_LOADER_FLOWS_H

#include <stddef.h>

#include <jansson.h>

#include "loader/kernel/object.h"
#include "loader/kernel/vport_maps.h"
#include "api/pins/view.h"

struct object;
struct vports;

struct kills {
	size_t killed;
	size_t busy; /* not killed: other CPUs held them at every try */
};

/* Kills the matching flows of a vport; their next packet counts as a first packet. Adds to *kills,
 * even on an error. */
int flows_kill(const struct object *object, const struct vport *vport,
	       const struct flow_filter *filter, struct kills *kills);

/* Kills the flows that match the filter of api/ops/filter.h. *result: {"killed", "busy"}. */
int flows_kill_matching(const struct vports *vports, const json_t *arguments, json_t **result);

#endif
