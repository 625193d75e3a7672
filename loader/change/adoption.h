/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ADOPTION_H
#define DFW_LOADER_ADOPTION_H

#include "loader/state/vports.h"

/* Lets an existing vport adopt connections for so many seconds; 0 ends that. Returns 0 or fail().
 * For a new vport, see attach_adopts(). */
int adoption_begin(const struct vports *vports, struct vport *vport, uint32_t seconds);
/* Postpones the end of each adoption whose VM has not sent yet. Call it once a second. */
void adoption_tick(const struct vports *vports);
/* Adoption replaces only flows that have been silent since it began. If the vport adopts, this
 * begins that anew with the same end, to cover flows that were just restored from an old copy. */
void adoption_include_restored(const struct vports *vports, struct vport *vport);
/* Whether the VM of a new vport, which has just been attached, runs already or arrives running
 * from a host without dfw. */
bool adoption_finds_vm(const struct vport *vport);
#endif
