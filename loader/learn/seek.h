/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SEEK_H
#define DFW_LOADER_SEEK_H

/* An address that only listens has no tags, so its client's vport drops the first packet. No router
 * then asks for the address, and the server never shows that it has it. So dfwd asks the VMs of all
 * hosts for the destination of such a drop. It asks only those in the neighbourhood of the address,
 * since Linux also answers for the addresses of its inner bridges, which many VMs have alike. */

#include "loader/learn/learn.h"
#include "ops/vports/sought_addresses.h"

/* Takes the event of a packet from the vport's VM that the rules have denied. */
void seek_destination(struct learn *learn, struct vport *vport, const struct dfw_event *event);
/* Returns the addresses for which the other hosts shall now be asked. */
struct sought_addresses seek_take_unsent(struct learn *learn, struct arena *arena);
/* Asks this host's VMs. -EINVAL, by fail(): the request is malformed. */
int seek_for_other_host(struct learn *learn, const struct sought_addresses *sought);

#endif
