// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include <libmnl/libmnl.h>
#include <linux/if_link.h>
#include <linux/rtnetlink.h>

#include <dfw/vport.h>

#include "links.h"
#include "log.h"
#include "netlink.h"
#include "util.h"

int links_open(struct links *links)
{
	int r = netlink_watch(RTMGRP_LINK, &links->socket);

	if (r < 0)
		return fail_errno(r, "cannot watch devices by rtnetlink");
	links->fd = mnl_socket_get_fd(links->socket);
	return 0;
}

void links_close(struct links *links)
{
	netlink_close(&links->socket);
}

struct link_walk {
	link_handler handler;
	void *data;
};

static const struct nlattr *find_attribute(const struct nlmsghdr *header, uint16_t type)
{
	struct nlattr *attribute;

	mnl_attr_for_each(attribute, header, sizeof(struct ifinfomsg))
	{
		if (mnl_attr_get_type(attribute) == type)
			return attribute;
	}
	return NULL;
}

static const struct nlattr *find_nested(const struct nlmsghdr *header, uint16_t nest, uint16_t type)
{
	const struct nlattr *outer = find_attribute(header, nest);
	struct nlattr *attribute;

	if (!outer)
		return NULL;
	mnl_attr_for_each_nested(attribute, outer)
	{
		if (mnl_attr_get_type(attribute) == type)
			return attribute;
	}
	return NULL;
}

/* The kernel's name for the kind of a virtual device, or of its master. Empty: there is none. */
static const char *kind_of_link(const struct nlmsghdr *header, uint16_t type)
{
	const struct nlattr *kind = find_nested(header, IFLA_LINKINFO, type);

	return kind ? mnl_attr_get_str(kind) : "";
}

static const char *why_host(const struct nlmsghdr *header);

static void read_wiring(const struct nlmsghdr *header, struct link_event *event)
{
	const struct nlattr *master = find_attribute(header, IFLA_MASTER),
			    *lower = find_attribute(header, IFLA_LINK),
			    *xdp = find_nested(header, IFLA_XDP, IFLA_XDP_ATTACHED);
	const char *kind = kind_of_link(header, IFLA_INFO_SLAVE_KIND);

	event->master = master ? mnl_attr_get_u32(master) : 0;
	/* A device in a VRF is routed like one without a master. */
	event->on = !master || strcmp(kind, "vrf") == 0 ? LINK_ALONE
		    : strcmp(kind, "bridge") == 0	? LINK_ON_BRIDGE
		    : strcmp(kind, "openvswitch") == 0	? LINK_ON_OVS
							: LINK_ON_OTHER;
	event->bridge = event->on == LINK_ON_BRIDGE ? event->master : 0;
	if (lower && !find_attribute(header, IFLA_LINK_NETNSID))
		event->lower = mnl_attr_get_u32(lower);
	event->xdp = xdp && mnl_attr_get_u8(xdp) != XDP_ATTACHED_NONE;
	event->switchdev = !event->kind[0] && find_attribute(header, IFLA_PHYS_SWITCH_ID);
}

static uint64_t received_packets(const struct nlmsghdr *header, bool reversed)
{
	const struct nlattr *attribute = find_attribute(header, IFLA_STATS64);
	struct rtnl_link_stats64 stats = {};
	const size_t bytes = offsetof(struct rtnl_link_stats64, rx_bytes);

	if (attribute && mnl_attr_get_payload_len(attribute) >= bytes)
		memcpy(&stats, mnl_attr_get_payload(attribute), bytes);
	return reversed ? stats.tx_packets : stats.rx_packets;
}

static bool read_link(const struct nlmsghdr *header, struct link_event *event)
{
	const struct ifinfomsg *info = mnl_nlmsg_get_payload(header);
	const struct nlattr *name = find_attribute(header, IFLA_IFNAME),
			    *mac = find_attribute(header, IFLA_ADDRESS);
	const char *kind = kind_of_link(header, IFLA_INFO_KIND);

	/* Skip messages about bridge ports. They have their own family, and their RTM_DELLINK only
	 * means that a device left the bridge. */
	if (info->ifi_family != AF_UNSPEC || !name)
		return false;
	/* The veths of our detours belong to nobody else. */
	if (info->ifi_index & DFW_DETOUR_INDEX && strncmp(mnl_attr_get_str(name), "dfw", 3) == 0)
		return false;
	*event = (struct link_event){
		.ifindex = (uint32_t)info->ifi_index,
		.gone = header->nlmsg_type == RTM_DELLINK,
		.ethernet = info->ifi_type == ARPHRD_ETHER,
		.tap = strcmp(kind, "tun") == 0,
		.reversed = strcmp(kind, "macvtap") == 0 || strcmp(kind, "macvlan") == 0,
		.promiscuous = info->ifi_flags & IFF_PROMISC,
	};
	device_name_text(mnl_attr_get_str(name), event->name);
	snprintf(event->kind, sizeof(event->kind), "%s", kind);
	if (!event->ethernet)
		event->unfit = "has no Ethernet frames";
	else if (strcmp(kind, "ipvlan") == 0 || strcmp(kind, "ipvtap") == 0)
		event->unfit = "is an ipvlan or ipvtap, whose guests share one MAC";
	if (mac && mnl_attr_get_payload_len(mac) == sizeof(event->mac))
		memcpy(event->mac, mnl_attr_get_payload(mac), sizeof(event->mac));
	event->host = why_host(header);
	/* A veth whose peer is in this namespace only joins two bridges. */
	event->guest = event->tap || strcmp(kind, "macvtap") == 0 || (!kind[0] && !event->host) ||
		       (strcmp(kind, "veth") == 0 && find_attribute(header, IFLA_LINK_NETNSID));
	event->received = received_packets(header, event->reversed);
	read_wiring(header, event);
	return true;
}

static int handle_message(const struct nlmsghdr *header, void *data)
{
	const struct link_walk *walk = data;
	struct link_event event;

	if ((header->nlmsg_type == RTM_NEWLINK || header->nlmsg_type == RTM_DELLINK) &&
	    read_link(header, &event))
		walk->handler(&event, walk->data);
	return MNL_CB_OK;
}

int links_read(struct links *links, link_handler handler, void *data)
{
	struct link_walk walk = {handler, data};

	return netlink_read(links->socket, handle_message, &walk);
}

int links_list(link_handler handler, void *data)
{
	char buffer[256] = {};
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	struct link_walk walk = {handler, data};

	request->nlmsg_type = RTM_GETLINK;
	mnl_nlmsg_put_extra_header(request, sizeof(struct ifinfomsg));
	mnl_attr_put_u32(request, IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
	return netlink_dump(NETLINK_ROUTE, request, handle_message, &walk);
}

bool links_name(uint32_t ifindex, char name[DEVICE_NAME_LEN])
{
	char bytes[IF_NAMESIZE];

	if (!if_indextoname(ifindex, bytes))
		return false;
	device_name_text(bytes, name);
	return true;
}

uint32_t links_index(const char *name)
{
	char bytes[IF_NAMESIZE], now[DEVICE_NAME_LEN];
	uint32_t ifindex = if_nametoindex(device_name_bytes(name, bytes));

	return ifindex && links_name(ifindex, now) && strcmp(now, name) == 0 ? ifindex : 0;
}

int links_check_name(const char *name)
{
	char bytes[IF_NAMESIZE], now[DEVICE_NAME_LEN];
	uint32_t ifindex = if_nametoindex(device_name_bytes(name, bytes));

	if (!ifindex || !links_name(ifindex, now) || strcmp(now, name) == 0)
		return 0;
	return fail(-EINVAL, "dev: %s is another name of device %s; dfw accepts only that name",
		    name, now);
}

static int read_one(const struct nlmsghdr *header, void *data)
{
	read_link(header, data);
	return MNL_CB_OK;
}

/* Asks for a device by its name or, if that is NULL, by its index. */
static int request_link(uint32_t ifindex, const char *name, struct link_event *link)
{
	char buffer[256] = {}, bytes[IF_NAMESIZE];
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	struct ifinfomsg *info = mnl_nlmsg_put_extra_header(request, sizeof(*info));

	*link = (struct link_event){};
	if (name && !*device_name_bytes(name, bytes))
		return -ENODEV;
	request->nlmsg_type = RTM_GETLINK;
	info->ifi_index = (int)ifindex;
	if (name)
		mnl_attr_put_strz(request, IFLA_IFNAME, bytes);
	return netlink_ask(NETLINK_ROUTE, request, read_one, link);
}

int links_get(uint32_t ifindex, struct link_event *link)
{
	return request_link(ifindex, NULL, link);
}

int links_find(const char *name, struct link_event *link)
{
	int r = request_link(0, name, link);

	return r == 0 && strcmp(link->name, name) != 0 ? -ENODEV : r;
}

/* Devices whose frames are the host's own, by the kernel's name of their kind. */
static const struct {
	const char *kind;
	const char *why;
} host_kinds[] = {
	{"bridge", "is a bridge, which carries the traffic of the host and all VMs"},
	{"bond", "is a bond of network cards"},
	{"team", "is a team of network cards"},
	{"openvswitch", "is a switch, which carries the traffic of the host and all VMs"},
	{"vrf", "is a routing domain of the host"},
	{"vxlan", "is a tunnel between hosts"},
	{"geneve", "is a tunnel between hosts"},
	{"gretap", "is a tunnel between hosts"},
	{"ip6gretap", "is a tunnel between hosts"},
	{"erspan", "is a tunnel between hosts"},
	{"ip6erspan", "is a tunnel between hosts"},
	{"vlan", "is a VLAN device of the host"},
	{"macsec", "is an encrypting device of the host"},
	{"macvlan", "is a macvlan in the host's own namespace"},
	{"ipvlan", "is an ipvlan in the host's own namespace"},
	{"dsa", "is a network card of the host"},
	{"ifb", "has no VM behind it"},
	{"dummy", "has no VM behind it"},
};

/* The representor of a virtual function is a device of the hardware, too, and has a VM behind it:
 * "pf0vf3". */
static bool is_representor(const struct nlmsghdr *header)
{
	const struct nlattr *name = find_attribute(header, IFLA_PHYS_PORT_NAME);

	return name && strstr(mnl_attr_get_str(name), "vf");
}

static const char *why_host(const struct nlmsghdr *header)
{
	const char *kind = kind_of_link(header, IFLA_INFO_KIND);

	if (!kind[0])
		return is_representor(header) ? NULL : "is a network card of the host";
	for (size_t i = 0; i < ARRAY_SIZE(host_kinds); i++)
		if (strcmp(kind, host_kinds[i].kind) == 0)
			return host_kinds[i].why;
	return NULL;
}
