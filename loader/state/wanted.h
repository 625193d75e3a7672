/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_WANTED_H
#define DFW_LOADER_WANTED_H

#include <stddef.h>

#include "loader/kernel/vport_maps.h"

/* The vports as they will be after a change: the input of the compiler and of vports.json. */

struct wanted_vport {
	struct vport *vport; /* for a new vport, may be NULL until the commit */
	const struct vport_spec *spec;
	/* Owned until the commit gives it to the vport. If set, `spec` points to it. */
	struct vport_spec *next;
};

void wanted_free(struct wanted_vport *wanted, size_t nr);

/* Lists `vports` for revision_prepare, with at most one change:
 *   - `changed` and `spec` are set: `spec` replaces the spec of `changed`
 *   - only `spec` is set: it is added
 *   - only `changed` is set: it is omitted
 * *index gets the position of `spec`. Returns NULL without memory. */
struct wanted_vport *wanted_list(struct vport *const *vports, size_t nr_vports,
				 const struct vport *changed, const struct vport_spec *spec,
				 size_t *nr, size_t *index);
/* Returns a private copy of the entry's spec, for the caller to change. NULL: no memory. */
struct vport_spec *wanted_change(struct wanted_vport *wanted);

/* The profile of a vport without a policy. */
const struct dfw_profile *profile_default(void);

#endif
