/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LINK_MACS_H
#define DFW_LOADER_LINK_MACS_H

#include <stddef.h>

#include "common/base/arena.h"
#include "libdfw/model/vports/links.h"

/*
 * Finds devices by their MACs. The kernel can only list all devices, which takes tens of
 * milliseconds for thousands of them. So dfwd keeps a copy of the MACs.
 *
 * The copy has its own subscription, and each search first reads the messages that wait there. So
 * the answer is as new as a list from the kernel. After any error the copy is rebuilt.
 */
struct link_macs {
	struct links links; /* the rtnetlink subscription; without its socket, there is no copy */
	LIST_OF(struct link_mac) list; /* malloc'd */
};

/* Brings the copy up to date. Regular calls keep that work away from searches. */
int link_macs_update(struct link_macs *macs);
void link_macs_close(struct link_macs *macs);

/* Calls back for each device that has this MAC, ignoring the first byte. Returns 0 or a negative
 * errno. */
int link_macs_find(struct link_macs *macs, const uint8_t mac[6], link_handler handler, void *data);

#endif
