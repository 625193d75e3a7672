// SPDX-License-Identifier: GPL-2.0
/* Lists and watches network devices by rtnetlink. */
#include <errno.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include <libmnl/libmnl.h>
#include <linux/if_link.h>
#include <linux/net_namespace.h>
#include <linux/rtnetlink.h>

#include <dfw/vport.h>

#include "libdfw/model/vports/links.h"
#include "common/base/log.h"
#include "common/system/netlink.h"
#include "common/base/util.h"

int links_open(struct links *links)
{
	int r = netlink_watch(NETLINK_ROUTE, RTMGRP_LINK, &links->socket);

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

/* Returns why a device of that kind carries the host's own frames, or NULL. */
static const char *why_host(struct attributes link, const char *kind)
{
	/* The representor of a virtual function, "pf0vf3", is hardware with a VM behind it. */
	if (!kind[0]) {
		if (strstr(netlink_text(link, IFLA_PHYS_PORT_NAME), "vf"))
			return NULL;
		return "is a network card of the host";
	}
	for (size_t i = 0; i < ARRAY_SIZE(host_kinds); i++)
		if (strcmp(kind, host_kinds[i].kind) == 0)
			return host_kinds[i].why;
	return NULL;
}

/* Reads the device's master, its lower device, and the features that may divert its frames. */
static void read_wiring(struct attributes link, struct link_event *event)
{
	const char *kind = netlink_text(netlink_nest(link, IFLA_LINKINFO), IFLA_INFO_SLAVE_KIND);

	event->master = netlink_number(link, IFLA_MASTER);
	/* A device in a VRF is routed like one without a master. */
	if (!event->master || strcmp(kind, "vrf") == 0)
		event->on = LINK_ALONE;
	else if (strcmp(kind, "bridge") == 0)
		event->on = LINK_ON_BRIDGE;
	else if (strcmp(kind, "openvswitch") == 0)
		event->on = LINK_ON_OVS;
	else
		event->on = LINK_ON_OTHER;
	event->bridge = event->on == LINK_ON_BRIDGE ? event->master : 0;
	event->peer_namespace = -1;
	if (netlink_find(link, IFLA_LINK_NETNSID))
		event->peer_namespace = (int)netlink_number(link, IFLA_LINK_NETNSID);
	else
		event->lower = netlink_number(link, IFLA_LINK);
	event->xdp = netlink_number(netlink_nest(link, IFLA_XDP), IFLA_XDP_ATTACHED);
	event->switchdev = !event->kind[0] && netlink_find(link, IFLA_PHYS_SWITCH_ID);
}

/* Reads how a bridge, its port or a tunnel treats frames. */
static void read_forwarding(struct attributes link, struct link_event *event)
{
	const uint16_t max_learnt = 49;	    /* IFLA_BR_FDB_MAX_LEARNED, of Linux 6.7 */
	const uint32_t short_ageing = 1000; /* in hundredths of a second */
	const struct attributes info = netlink_nest(link, IFLA_LINKINFO);
	const struct attributes own = netlink_nest(info, IFLA_INFO_DATA);
	const struct attributes port = netlink_nest(info, IFLA_INFO_SLAVE_DATA);

	event->mtu = netlink_number(link, IFLA_MTU);
	event->is_captured = netlink_number(link, IFLA_PROMISCUITY);
	event->takes_metadata =
		streq(event->kind, "vxlan") && netlink_number(own, IFLA_VXLAN_COLLECT_METADATA);
	if (streq(event->kind, "bridge")) {
		event->floods = netlink_number(own, IFLA_BR_AGEING_TIME) < short_ageing ||
				netlink_number(own, max_learnt);
		event->counts_vlans = netlink_number(own, IFLA_BR_VLAN_STATS_ENABLED);
		event->calls_netfilter = netlink_number(own, IFLA_BR_NF_CALL_IPTABLES) ||
					 netlink_number(own, IFLA_BR_NF_CALL_IP6TABLES);
	} else if (event->bridge) {
		event->floods = !netlink_number(port, IFLA_BRPORT_LEARNING) &&
				netlink_number(port, IFLA_BRPORT_UNICAST_FLOOD);
	}
}

static void read_packet_counters(struct attributes link, struct link_event *event)
{
	const struct nlattr *attribute = netlink_find(link, IFLA_STATS64);
	struct rtnl_link_stats64 stats = {};
	const size_t bytes = offsetof(struct rtnl_link_stats64, rx_bytes);

	if (attribute && mnl_attr_get_payload_len(attribute) >= bytes)
		memcpy(&stats, mnl_attr_get_payload(attribute), bytes);
	event->received = event->reversed ? stats.tx_packets : stats.rx_packets;
	event->delivered = event->reversed ? stats.rx_packets : stats.tx_packets;
}

/* Fills in *event. Returns false for a message that dfw ignores. */
static bool read_link(const struct nlmsghdr *header, struct link_event *event)
{
	const struct ifinfomsg *info = mnl_nlmsg_get_payload(header);
	const struct attributes link = netlink_attributes(header, sizeof(*info));
	const char *name = netlink_text(link, IFLA_IFNAME);
	const char *kind = netlink_text(netlink_nest(link, IFLA_LINKINFO), IFLA_INFO_KIND);
	const void *mac = netlink_value(link, IFLA_ADDRESS, sizeof(event->mac));

	/* Skip messages about bridge ports. They have their own family, and their RTM_DELLINK only
	 * means that a device left the bridge. */
	if (info->ifi_family != AF_UNSPEC || !name[0])
		return false;
	/* Skip the veths that dfw itself creates to redirect packets through its programs. */
	if (info->ifi_index & DFW_REDIRECT_VETH_INDEX && strncmp(name, "dfw", 3) == 0)
		return false;
	*event = (struct link_event){
		.ifindex = (uint32_t)info->ifi_index,
		.group = netlink_number(link, IFLA_GROUP),
		.gone = header->nlmsg_type == RTM_DELLINK,
		.moved = netlink_find(link, IFLA_NEW_IFINDEX),
		.ethernet = info->ifi_type == ARPHRD_ETHER,
		.up = info->ifi_flags & IFF_UP,
		.running = info->ifi_flags & IFF_RUNNING,
		.tap = strcmp(kind, "tun") == 0,
		.reversed = strcmp(kind, "macvtap") == 0 || strcmp(kind, "macvlan") == 0,
		.promiscuous = info->ifi_flags & IFF_PROMISC,
	};
	device_name_text(name, event->name);
	snprintf(event->kind, sizeof(event->kind), "%s", kind);
	if (!event->ethernet)
		event->unfit = "has no Ethernet frames";
	else if (strcmp(kind, "ipvlan") == 0 || strcmp(kind, "ipvtap") == 0)
		event->unfit = "is an ipvlan or ipvtap, whose guests share one MAC";
	else if (strcmp(kind, "netkit") == 0 && mac && memcmp(mac, (uint8_t[6]){}, 6) == 0)
		event->unfit = "is a netkit device in L3 mode, which has no MACs";
	if (mac)
		memcpy(event->mac, mac, sizeof(event->mac));
	event->host = why_host(link, kind);
	/* A veth whose peer is in this namespace only joins two bridges. */
	event->guest = event->tap || strcmp(kind, "macvtap") == 0 || (!kind[0] && !event->host) ||
		       (strcmp(kind, "veth") == 0 && netlink_find(link, IFLA_LINK_NETNSID));
	read_packet_counters(link, event);
	read_wiring(link, event);
	read_forwarding(link, event);
	return true;
}

/* Parses a netlink message about a device, and calls the handler of the struct link_walk. */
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
	struct nlmsghdr *request = NETLINK_REQUEST(RTM_GETLINK, struct ifinfomsg);
	struct link_walk walk = {handler, data};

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

/* Reads the answer about one device into the struct link_event. */
static int read_one(const struct nlmsghdr *header, void *data)
{
	read_link(header, data);
	return MNL_CB_OK;
}

/* Asks for a device by its name or, if that is NULL, by its index. */
static int request_link(uint32_t ifindex, const char *name, struct link_event *link)
{
	struct nlmsghdr *request =
		NETLINK_REQUEST(RTM_GETLINK, struct ifinfomsg, .ifi_index = (int)ifindex);
	char bytes[IF_NAMESIZE];

	*link = (struct link_event){};
	if (name && !*device_name_bytes(name, bytes))
		return -ENODEV;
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

	if (r == 0 && strcmp(link->name, name) != 0)
		return -ENODEV;
	return r;
}

int links_set_group(uint32_t ifindex, uint32_t group)
{
	struct nlmsghdr *request =
		NETLINK_REQUEST(RTM_SETLINK, struct ifinfomsg, .ifi_index = (int)ifindex);

	mnl_attr_put_u32(request, IFLA_GROUP, group);
	return netlink_ask(NETLINK_ROUTE, request, NULL, NULL);
}

static int read_namespace_id(const struct nlmsghdr *header, void *id)
{
	*(int *)id = (int)netlink_number(netlink_attributes(header, sizeof(struct rtgenmsg)),
					 NETNSA_NSID);
	return MNL_CB_OK;
}

int links_namespace_id(uint32_t pid)
{
	struct nlmsghdr *request = NETLINK_REQUEST(RTM_GETNSID, struct rtgenmsg);
	int id = NETNSA_NSID_NOT_ASSIGNED, r;

	mnl_attr_put_u32(request, NETNSA_PID, pid);
	r = netlink_ask(NETLINK_ROUTE, request, read_namespace_id, &id);
	if (r < 0)
		return r;
	if (id == NETNSA_NSID_NOT_ASSIGNED)
		return -ENOENT;
	return id;
}
