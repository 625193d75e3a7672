/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LINK_TABLE_H
#define DFW_LINK_TABLE_H

#include "libdfw/model/vports/links.h"
#include "common/base/util.h"

/* The devices of this network namespace at one moment, and their roles. */

struct ifindex_set {
	uint32_t *list; /* sorted */
	size_t nr;
	size_t capacity;
};

/* Starts as zeros. Sockets and routes are read when a function first needs them. */
struct link_table {
	struct link_event *links; /* sorted by index */
	size_t nr;
	size_t capacity;
	int error; /* the first read that failed, as a negative errno */

	bool ovs_in_user_space;
	bool has_sockets, has_routes;
	struct ifindex_set sockets;  /* devices whose frames all go to a packet socket */
	struct ifindex_set routed;   /* devices on which the host has an address or a route */
	struct ifindex_set gateways; /* devices that carry a default route of the host */
};

/* Reads all devices. Returns 0 or a negative errno. */
int link_table_read(struct link_table *table);
/* Frees the table's contents. */
void link_table_free(struct link_table *table);
#define _cleanup_link_table_ _cleanup_(link_table_free)

/* NULL: the table has no such device. */
const struct link_event *link_table_find(const struct link_table *table, uint32_t ifindex);

/* Returns table->sockets, which it reads at the first call. Needs no link_table_read(). */
const struct ifindex_set *devices_with_sockets(struct link_table *table);

/* Whether a program forwards the device's frames through a packet socket, as the user-space
 * datapath of Open vSwitch does. A packet capture has such a socket too, so it counts only if
 * neither a kernel switch nor a route uses the device. A port of Open vSwitch counts despite a
 * route. Needs no link_table_read(). */
bool link_on_socket(struct link_table *table, const struct link_event *link);

/* Whether a VM or a container is behind the device, as far as the kernel shows that. */
bool link_is_guest(struct link_table *table, const struct link_event *link);

#endif
