/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NETLINK_H
#define DFW_NETLINK_H

#include <libmnl/libmnl.h>

/* Netlink helpers. All return 0 or a negative errno. */

/* Subscribes to the rtnetlink groups in the mask. The buffer suffices for a thousand VMs that start
 * at once. */
int netlink_watch(unsigned int groups, struct mnl_socket **socket);
/* The same for the groups of another bus. */
int netlink_watch_bus(int bus, unsigned int groups, struct mnl_socket **socket);
void netlink_close(struct mnl_socket **socket);

/* Passes the pending messages to the callback. -ENOBUFS: the kernel dropped some. */
int netlink_read(struct mnl_socket *socket, mnl_cb_t callback, void *data);

/* Sends a dump request and passes the replies to the callback. `bus` is NETLINK_ROUTE or
 * NETLINK_GENERIC. */
int netlink_dump(int bus, struct nlmsghdr *request, mnl_cb_t callback, void *data);
/* Like netlink_dump, for a request with one reply. */
int netlink_ask(int bus, struct nlmsghdr *request, mnl_cb_t callback, void *data);

#endif
