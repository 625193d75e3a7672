// SPDX-License-Identifier: GPL-2.0
/* Netlink requests, dumps and notifications, on libmnl. */
#include <errno.h>
#include <sys/socket.h>
#include <time.h>

#include "common/system/netlink.h"
#include "common/base/util.h"

#define RECEIVE_BYTES (1 << 20)
#define MESSAGE_BYTES 32768 /* rtnetlink's largest dump message */

#define _cleanup_mnl_ _cleanup_(netlink_close)

void netlink_close(struct mnl_socket **socket)
{
	if (*socket)
		mnl_socket_close(*socket);
	*socket = NULL;
}

static int open_netlink_socket(int bus, unsigned int groups, struct mnl_socket **socket)
{
	_cleanup_mnl_ struct mnl_socket *new = mnl_socket_open2(bus, SOCK_CLOEXEC);

	if (!new || mnl_socket_bind(new, groups, MNL_SOCKET_AUTOPID) < 0)
		return -errno;
	*socket = TAKE_PTR(new);
	return 0;
}

int netlink_watch(int bus, unsigned int groups, struct mnl_socket **socket)
{
	const int bytes = RECEIVE_BYTES;
	int r = open_netlink_socket(bus, groups, socket);

	/* Without CAP_NET_ADMIN the buffer keeps its default size, and -ENOBUFS comes earlier. */
	if (r == 0)
		setsockopt(mnl_socket_get_fd(*socket), SOL_SOCKET, SO_RCVBUFFORCE, &bytes,
			   sizeof(bytes));
	return r;
}

int netlink_read(struct mnl_socket *socket, mnl_cb_t callback, void *data)
{
	char message[MESSAGE_BYTES];

	for (;;) {
		ssize_t bytes =
			recv(mnl_socket_get_fd(socket), message, sizeof(message), MSG_DONTWAIT);

		if (bytes < 0) {
			if (errno == EAGAIN || errno == EINTR)
				return 0;
			return -errno;
		}
		if (mnl_cb_run(message, (size_t)bytes, 0, 0, callback, data) < 0)
			return -errno;
	}
}

int netlink_mark_stale(const struct nlmsghdr *header, void *stale)
{
	(void)header;
	*(bool *)stale = true;
	return MNL_CB_OK;
}

/* A cached socket for rtnetlink requests. A request removes it from the cache while it runs,
 * because its callback may send a request, too. After an error the socket is closed, since it may
 * hold unread replies. */
static thread_local struct mnl_socket *idle_socket;

static int request_all(int bus, struct nlmsghdr *request, mnl_cb_t callback, void *data)
{
	_cleanup_mnl_ struct mnl_socket *socket =
		bus == NETLINK_ROUTE ? TAKE_PTR(idle_socket) : NULL;
	char message[MESSAGE_BYTES];
	ssize_t bytes;
	int r = socket ? 0 : open_netlink_socket(bus, 0, &socket);

	if (r < 0)
		return r;
	request->nlmsg_flags |= NLM_F_REQUEST;
	request->nlmsg_seq = (uint32_t)time(NULL);
	if (mnl_socket_sendto(socket, request, request->nlmsg_len) < 0)
		return -errno;
	do {
		bytes = mnl_socket_recvfrom(socket, message, sizeof(message));
		if (bytes < 0)
			return -errno;
		r = mnl_cb_run(message, (size_t)bytes, request->nlmsg_seq,
			       mnl_socket_get_portid(socket), callback, data);
		if (r < 0)
			return -errno;
	} while (r > MNL_CB_STOP);
	if (bus == NETLINK_ROUTE && !idle_socket)
		idle_socket = TAKE_PTR(socket);
	return 0;
}

struct nlmsghdr *netlink_request(void *buffer, uint16_t type, const void *header, size_t bytes)
{
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);

	request->nlmsg_type = type;
	memcpy(mnl_nlmsg_put_extra_header(request, bytes), header, bytes);
	return request;
}

int netlink_dump(int bus, struct nlmsghdr *request, mnl_cb_t callback, void *data)
{
	request->nlmsg_flags |= NLM_F_DUMP;
	return request_all(bus, request, callback, data);
}

/* A single reply has no NLMSG_DONE, so ask for an acknowledgement to end the receive loop. */
int netlink_ask(int bus, struct nlmsghdr *request, mnl_cb_t callback, void *data)
{
	request->nlmsg_flags |= NLM_F_ACK;
	return request_all(bus, request, callback, data);
}

/* ---- Attributes ------------------------------------------------------------------------------ */

struct attributes netlink_attributes(const struct nlmsghdr *message, size_t header_bytes)
{
	return (struct attributes){mnl_nlmsg_get_payload_offset(message, header_bytes),
				   mnl_nlmsg_get_payload_tail(message)};
}

const struct nlattr *netlink_find(struct attributes attributes, uint16_t type)
{
	for (const struct nlattr *one = (const void *)attributes.start;
	     one && mnl_attr_ok(one, (int)(attributes.end - (const char *)one));
	     one = mnl_attr_next(one))
		if (mnl_attr_get_type(one) == type)
			return one;
	return NULL;
}

struct attributes netlink_nest(struct attributes attributes, uint16_t type)
{
	const struct nlattr *nest = netlink_find(attributes, type);

	if (!nest)
		return (struct attributes){};
	return (struct attributes){mnl_attr_get_payload(nest), (const char *)nest + nest->nla_len};
}

uint32_t netlink_number(struct attributes attributes, uint16_t type)
{
	const struct nlattr *one = netlink_find(attributes, type);
	const uint16_t bytes = one ? mnl_attr_get_payload_len(one) : 0;

	if (bytes >= 4)
		return mnl_attr_get_u32(one);
	if (bytes == 2)
		return mnl_attr_get_u16(one);
	if (bytes == 1)
		return mnl_attr_get_u8(one);
	return 0;
}

const char *netlink_text(struct attributes attributes, uint16_t type)
{
	const struct nlattr *one = netlink_find(attributes, type);

	if (one)
		return mnl_attr_get_str(one);
	return "";
}

const void *netlink_value(struct attributes attributes, uint16_t type, size_t bytes)
{
	const struct nlattr *one = netlink_find(attributes, type);

	if (one && mnl_attr_get_payload_len(one) == bytes)
		return mnl_attr_get_payload(one);
	return NULL;
}
