/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_WANTED_H
#define DFW_LOADER_WANTED_H

#include <stddef.h>

#include "loader/kernel/port.h"

/* The vports as they will be after a change: the input of the compiler and of vports.json. */

struct wanted_port {
	struct port *port; /* for a new vport, may be NULL until the commit */
	const struct vport_spec *spec;
	/* Owned until the commit gives it to the vport. If set, `spec` points to it. */
	struct vport_spec *next;
};

void wanted_free(struct wanted_port *wanted, size_t nr);

/* Lists `ports` for revision_prepare, with at most one change:
 *   - `changed` and `spec` are set: `spec` replaces the spec of `changed`
 *   - only `spec` is set: it is added
 *   - only `changed` is set: it is omitted
 * *index gets the position of `spec`. Returns NULL without memory. */
struct wanted_port *wanted_list(struct port *const *ports, size_t nr_ports,
				const struct port *changed, const struct vport_spec *spec,
				size_t *nr, size_t *index);
/* Returns a private copy of the entry's spec, for the caller to change. NULL: no memory. */
struct vport_spec *wanted_change(struct wanted_port *wanted);

/* The profile of a vport without a policy. */
const struct dfw_profile *profile_default(void);

#endif
