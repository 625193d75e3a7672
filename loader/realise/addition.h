/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ADDITION_H
#define DFW_LOADER_ADDITION_H

#include "realised.h"

/*
 * Activates one new vport without a look at the others, and without a flip of the banks.
 * The kernel ends up as it would after a whole revision. docs/design.md, "Many vports", has the
 * invariants.
 */

/* Whether the vport can use active rule sets, and changes no other vport's configuration. Fills
 * *fit for the next steps. */
bool addition_fits(const struct realised *realised, const struct vport_spec *spec,
		   struct compiled_vport *fit);

/* As vport_create(). The vport has its final maps, but denies until addition_commit(). */
int addition_create(const struct realised *realised, struct vport_spec **spec, uint32_t slot,
		    const struct compiled_vport *fit, struct vport **vport);

/* Adds the vport's addresses to the active tables, and lets the vport use its rules. -ENOSPC or
 * -ENOTSUP: the vport needs a whole revision after all. Other errors are logged. */
int addition_commit(struct realised *realised, struct vport *vport,
		    const struct compiled_vport *fit);

#endif
