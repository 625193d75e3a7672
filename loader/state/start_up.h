/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_START_UP_H
#define DFW_LOADER_START_UP_H

#include <stdbool.h>

#include <dfw/event.h>

#include "api/model/vport.h"

/*
 * Is the dropped packet part of IPv6's ordinary start-up, which every guest runs unasked? These
 * are the messages of a VM whose vport has no IPv6 address, and the multicast of a VM's neighbours
 * that only routers or other stations need. `spec` is the packet's vport.
 *
 * *used gets the address that the VM uses or asks for; for a neighbour's packet it is ::. The
 * packet is not harmless if another vport has that address.
 */
bool is_ipv6_start_up(const struct dfw_packet_event *packet, const struct vport_spec *spec,
		      struct dfw_addr *used);

#endif
