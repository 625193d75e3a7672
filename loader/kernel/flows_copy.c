// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "api/pins/flow_table.h"
#include "flows_copy.h"
#include "util.h"

static int copy_one_flow(const struct dfw_flow_entry *entry, void *data)
{
	struct flow_filler *filler = data;
	int r = entry->flow.state == DFW_FLOW_DEAD ? 0 : flow_filler_put(filler, entry);

	/* A half-open flow gives way in a full bucket, as it does to packets. */
	return r == -E2BIG && filler->size.overflow.first == DFW_OVERFLOW_HALF_OPEN ? 0 : r;
}

int flows_copy(const struct object *object, struct flow_maps from, struct flow_maps to)
{
	_cleanup_(flow_filler_end) struct flow_filler filler = {};
	int r = flow_filler_begin(&filler, to.table, object->secret_words.flows);

	if (r == 0)
		r = flow_table_each(from.table, from.more, copy_one_flow, &filler);
	return r < 0 ? r : flow_filler_write(&filler, to.more);
}
