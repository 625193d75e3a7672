/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LOST_DENIALS_H
#define DFW_LOADER_LOST_DENIALS_H

#include "loader/host/proposed_state.h"

/* Refuses to forget a host, or to let this one leave its cluster, if a rule would then no longer
 * hold back a VM on the other side. Returns 0, or fail_invalid() with the vports and the rules. */
int lost_denials_check(const struct vport_editor *editor, const struct proposed_change *change);

#endif
