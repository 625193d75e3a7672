// SPDX-License-Identifier: GPL-2.0
/* Gives a vport a larger map `flows` while its VM runs. */
#include <errno.h>

#include "common/base/log.h"
#include "libdfw/pins/view.h"
#include "loader/kernel/flow_growth.h"
#include "loader/kernel/maps.h"

#define PASSES_MAX 20

/* Writes the flags of the active config. */
static int write_flags(const struct object *object, struct vport *vport, uint32_t flags)
{
	char path[PATH_MAX];
	_cleanup_close_ int map =
		pin_open(pin_vport_path(object->instance, vport->spec->name, "config", path));
	struct dfw_vport_config next = vport->config;
	int r;

	if (map < 0)
		return map;
	next.flags = flags;
	r = map_put(map, ONLY_KEY, &next);
	if (r == 0)
		vport->config.flags = flags;
	return r;
}

int flow_growth_begin(const struct object *object, struct vport *vport, uint32_t entries,
		      struct outer_batch *batch)
{
	const int r = write_flags(object, vport, vport->config.flags | DFW_VPORT_GROWING);

	if (r < 0)
		return r;
	return outer_batch_add(batch, object->flows.fd, dfw_next_flows(vport->slot),
			       object_make_map(object, &object->flows.inner, "flows", entries));
}

/* A walk can miss a flow beside one that is deleted meanwhile, and an insert can lack memory. So
 * the passes end only when one finds nothing to copy. */
static int copy_in_passes(const struct object *object, const struct vport *vport)
{
	for (int pass = 0; pass < PASSES_MAX; pass++) {
		const int nr_missing = object_sweep(object, vport->slot, DFW_SWEEP_COPY);

		if (nr_missing <= 0)
			return nr_missing;
	}
	return -ENOMEM;
}

int flow_growth_switch(const struct object *object, struct vport *vport, struct outer_batch *batch)
{
	int r;

	if (!(vport->config.flags & DFW_VPORT_GROWING))
		return 0;
	r = copy_in_passes(object, vport);
	if (r == 0)
		r = outer_batch_add(batch, object->flows.fd, vport->slot,
				    map_open_inner(object->flows.fd, dfw_next_flows(vport->slot)));
	if (r < 0)
		return fail_errno(r, "vport %s: cannot copy its flows into a larger map",
				  vport->spec->name);
	return 0;
}

static int pin_active_flows(const struct object *object, const struct vport *vport)
{
	_cleanup_close_ int map = map_open_inner(object->flows.fd, vport->slot);
	char path[PATH_MAX];

	if (map < 0)
		return map;
	return pin_replace(map, pin_vport_path(object->instance, vport->spec->name, "flows", path));
}

int flow_growth_end(const struct object *object, struct vport *vport, struct outer_batch *batch)
{
	int r;

	if (!(vport->config.flags & DFW_VPORT_GROWING))
		return 0;
	r = pin_active_flows(object, vport);
	if (r == 0)
		r = write_flags(object, vport, vport->config.flags & ~DFW_VPORT_GROWING);
	if (r == 0)
		r = outer_batch_remove(batch, object->flows.fd, dfw_next_flows(vport->slot));
	if (r < 0)
		return fail_errno(r, "vport %s: cannot end the growth of its map",
				  vport->spec->name);
	return 0;
}
