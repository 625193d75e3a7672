/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FLOWS_COPY_H
#define DFW_LOADER_FLOWS_COPY_H

#include "object.h"

/* A flow table and the map of its overflow pages. */
struct flow_maps {
	int table;
	int more;
};

/* Copies flows into new maps of other sizes. -E2BIG: they do not fit. */
int flows_copy(const struct object *object, struct flow_maps from, struct flow_maps to);

#endif
