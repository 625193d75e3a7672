/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NETLINK_H
#define DFW_NETLINK_H

#include <stdint.h>

#include <libmnl/libmnl.h>

/* Netlink helpers. Those that return an int return 0 or a negative errno. */

/* Subscribes to the groups in the mask, on a bus such as NETLINK_ROUTE. The buffer suffices for a
 * thousand VMs that start at once. */
int netlink_watch(int bus, unsigned int groups, struct mnl_socket **socket);
void netlink_close(struct mnl_socket **socket);

/* Passes the pending messages to the callback. -ENOBUFS: the kernel dropped some. */
int netlink_read(struct mnl_socket *socket, mnl_cb_t callback, void *data);
/* A callback that sets the bool at `stale`, whatever the notification says. */
int netlink_mark_stale(const struct nlmsghdr *header, void *stale);

/* Begins a request of 512 bytes at most, which lives until the end of the caller's block. It has a
 * struct `header` with the given members. */
#define NETLINK_REQUEST(type, header, ...) \
	netlink_request((uint32_t[128]){}, type, &(header){__VA_ARGS__}, sizeof(header))
struct nlmsghdr *netlink_request(void *buffer, uint16_t type, const void *header, size_t bytes);

/* Sends a dump request and passes the replies to the callback. `bus` is NETLINK_ROUTE or
 * NETLINK_GENERIC. */
int netlink_dump(int bus, struct nlmsghdr *request, mnl_cb_t callback, void *data);
/* Like netlink_dump, for a request with one reply. */
int netlink_ask(int bus, struct nlmsghdr *request, mnl_cb_t callback, void *data);

/* The attributes of a message, or those nested in an attribute. */
struct attributes {
	const char *start;
	const char *end;
};

struct attributes netlink_attributes(const struct nlmsghdr *message, size_t header_bytes);
/* These find an attribute by its type. If it is missing, they return NULL, an empty range, 0 and
 * "", respectively. */
const struct nlattr *netlink_find(struct attributes attributes, uint16_t type);
struct attributes netlink_nest(struct attributes attributes, uint16_t type);
uint32_t netlink_number(struct attributes attributes, uint16_t type); /* 8, 16 or 32 bits */
const char *netlink_text(struct attributes attributes, uint16_t type);
/* Returns the attribute's value if it has exactly `bytes`, or else NULL. */
const void *netlink_value(struct attributes attributes, uint16_t type, size_t bytes);

#endif
