/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_GUARD_DROPS_H
#define DFW_GUARD_DROPS_H

#include "ops/policy/readiness.h"
#include "loader/state/vports.h"

/* Fills in `drops`, `knows_drops` and `booted` of the listed vports, with memory from the
 * arena. */
void guard_drops_find(const struct vports *vports, struct arena *arena,
		      struct monitored_vport_list *monitored);

#endif
