/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ADOPTION_H
#define DFW_LOADER_ADOPTION_H

#include "loader/state/vports.h"

/* Lets an existing vport adopt connections for so many seconds; 0 ends that. Returns 0 or fail().
 * For a new vport, see attach_adopts(). */
int adoption_begin(const struct vports *vports, struct vport *vport, uint32_t seconds);
/* Postpones the end of each adoption whose VM has not sent yet. Call it once a second. */
void adoption_tick(const struct vports *vports);

#endif
