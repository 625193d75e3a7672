/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_MIRROR_H
#define DFW_LOADER_MIRROR_H

#include <dfw/steering.h>

#include "libdfw/model/vports/links.h"

/* The devices of mirrors, see <dfw/steering.h>. */

/* Sets *end if the device is a tunnel. Returns NULL, or why the device cannot be a mirror. */
const char *mirror_find_tunnel(const struct link_event *link, struct dfw_tunnel_end *end);
/* Whether the device is a veth whose frames reach neither a program nor another device. */
bool mirror_is_unread(uint32_t ifindex);

#endif
