// SPDX-License-Identifier: GPL-2.0
/* Takes a snapshot of the host's network devices, and tells their roles. */
#include <sys/socket.h>

#include <linux/if_ether.h>
#include <linux/rtnetlink.h>

#include "libdfw/model/vports/link_table.h"
#include "common/base/arena.h"
#include "common/system/netlink.h"
#include "common/base/sorted.h"
#include "common/base/util.h"

#define DUMP_TRIES 50 /* a change during a dump ends it with -EINTR */

/* The user-space datapath of Open vSwitch has this device. */
#define OVS_USER_TAP "ovs-netdev"

/* Keeps `r` if it is the first error. */
static void note_table_error(struct link_table *table, int r)
{
	if (r < 0 && !table->error)
		table->error = r;
}

/* Returns the position of the ifindex in the set, or the position at which to insert it. */
static size_t ifindex_index(const struct ifindex_set *set, uint32_t ifindex)
{
	return LOWER_BOUND(i, 0, set->nr, set->list[i] < ifindex);
}

/* Whether the set has the index. */
static bool ifindex_in(const struct ifindex_set *set, uint32_t ifindex)
{
	const size_t index = ifindex_index(set, ifindex);

	return index < set->nr && set->list[index] == ifindex;
}

/* Adds the index to one of the table's sets. */
static void ifindex_add(struct ifindex_set *set, uint32_t ifindex)
{
	const size_t index = ifindex_index(set, ifindex);

	if (ifindex_in(set, ifindex))
		return;
	if (ARRAY_GROW(&set->list, set->nr, &set->capacity, 16) < 0)
		out_of_memory();
	memmove(&set->list[index + 1], &set->list[index], (set->nr++ - index) * sizeof(ifindex));
	set->list[index] = ifindex;
}

/* ---- Devices --------------------------------------------------------------------------------- */

/* Appends a device of the dump. */
static void add_to_link_table(const struct link_event *link, void *data)
{
	struct link_table *table = data;

	if (ARRAY_GROW(&table->links, table->nr, &table->capacity, 64) < 0)
		out_of_memory();
	table->links[table->nr++] = *link;
	table->ovs_in_user_space |= link->tap && strcmp(link->name, OVS_USER_TAP) == 0;
}

int link_table_read(struct link_table *table)
{
	int r = -EINTR;

	for (int i = 0; i < DUMP_TRIES && r == -EINTR; i++) {
		table->nr = 0;
		r = links_list(add_to_link_table, table);
	}
	note_table_error(table, r);
	if (table->nr)
		qsort(table->links, table->nr, sizeof(*table->links), compare_u32);
	return table->error;
}

void link_table_free(struct link_table *table)
{
	free(table->links);
	free(table->sockets.list);
	free(table->routed.list);
	free(table->gateways.list);
	*table = (struct link_table){};
}

static_assert(offsetof(struct link_event, ifindex) == 0, "compare_u32() orders the devices");

const struct link_event *link_table_find(const struct link_table *table, uint32_t ifindex)
{
	if (!table->nr)
		return NULL;
	return bsearch(&ifindex, table->links, table->nr, sizeof(*table->links), compare_u32);
}

/* ---- Sockets and routes ---------------------------------------------------------------------- */

const struct ifindex_set *devices_with_sockets(struct link_table *table)
{
	_cleanup_fclose_ FILE *file = NULL;
	unsigned int type, protocol, ifindex;
	char line[256];

	if (table->has_sockets)
		return &table->sockets;
	table->has_sockets = true;
	/* The file is missing while the kernel has no packet sockets at all. */
	file = fopen("/proc/thread-self/net/packet", "re");
	if (!file && errno != ENOENT)
		note_table_error(table, -errno);
	while (file && fgets(line, sizeof(line), file))
		if (sscanf(line, "%*x %*u %u %x %u", &type, &protocol, &ifindex) == 3 &&
		    type == SOCK_RAW && protocol == ETH_P_ALL && ifindex)
			ifindex_add(&table->sockets, ifindex);
	return &table->sockets;
}

/* Notes that a route leads through the device. */
static void note_next_hop(struct link_table *table, const struct rtmsg *route, uint32_t ifindex)
{
	ifindex_add(&table->routed, ifindex);
	/* Ignore default routes from router advertisements, which any unfiltered guest can send. */
	if (route->rtm_dst_len == 0 && route->rtm_protocol != RTPROT_RA)
		ifindex_add(&table->gateways, ifindex);
}

/* Notes each device of a multipath route. */
static void note_next_hops(struct link_table *table, const struct rtmsg *route,
			   const struct nlattr *attribute)
{
	struct rtnexthop *hop = mnl_attr_get_payload(attribute);
	int left = mnl_attr_get_payload_len(attribute);

	for (; left >= (int)sizeof(*hop) && RTNH_OK(hop, left); hop = RTNH_NEXT(hop)) {
		note_next_hop(table, route, (uint32_t)hop->rtnh_ifindex);
		left -= RTNH_ALIGN(hop->rtnh_len);
	}
}

/* Whether the route is for fe80::/10 or multicast. Every IPv6 device has these, even if unused. */
static bool is_link_route(const struct rtmsg *route, const struct nlattr *destination)
{
	const uint8_t *bytes = mnl_attr_get_payload(destination);

	return route->rtm_family == AF_INET6 &&
	       (bytes[0] == 0xff || (bytes[0] == 0xfe && (bytes[1] & 0xc0) == 0x80));
}

/* Notes the devices of a route of the dump. */
static int note_route(const struct nlmsghdr *header, void *data)
{
	const struct rtmsg *route = mnl_nlmsg_get_payload(header);
	struct nlattr *attribute;

	if (route->rtm_family != AF_INET && route->rtm_family != AF_INET6)
		return MNL_CB_OK;
	/* The kernel puts the destination before the next hops. */
	mnl_attr_for_each(attribute, header, sizeof(*route))
	{
		const uint16_t type = mnl_attr_get_type(attribute);

		if (type == RTA_DST && is_link_route(route, attribute))
			break;
		if (type == RTA_OIF)
			note_next_hop(data, route, mnl_attr_get_u32(attribute));
		else if (type == RTA_MULTIPATH)
			note_next_hops(data, route, attribute);
	}
	return MNL_CB_OK;
}

/* Returns the table, and reads its routes at the first call. */
static struct link_table *with_routes(struct link_table *table)
{
	struct nlmsghdr *request = NETLINK_REQUEST(RTM_GETROUTE, struct rtmsg);
	int r = -EINTR;

	if (table->has_routes)
		return table;
	table->has_routes = true;
	for (int i = 0; i < DUMP_TRIES && r == -EINTR; i++)
		r = netlink_dump(NETLINK_ROUTE, request, note_route, table);
	note_table_error(table, r);
	return table;
}

/* ---- Roles ----------------------------------------------------------------------------------- */

bool link_on_socket(struct link_table *table, const struct link_event *link)
{
	if (link->on != LINK_ALONE || link->reversed ||
	    !ifindex_in(devices_with_sockets(table), link->ifindex))
		return false;
	/* A port of Open vSwitch counts even if a stray route uses it. IFF_PROMISC tells it apart
	 * from a device with a packet capture, which does not set that flag. */
	return (link->promiscuous && links_index(OVS_USER_TAP)) ||
	       !ifindex_in(&with_routes(table)->routed, link->ifindex);
}

/* Whether a bridge or a switch of any kind forwards the device's frames. */
static bool is_on_switch(struct link_table *table, const struct link_event *link)
{
	return link->on == LINK_ON_BRIDGE || link->on == LINK_ON_OVS || link_on_socket(table, link);
}

/* Returns the other end of a veth pair, if it is in this namespace; else NULL. */
static const struct link_event *veth_peer(const struct link_table *table,
					  const struct link_event *link)
{
	if (strcmp(link->kind, "veth") != 0)
		return NULL;
	return link_table_find(table, link->lower);
}

/* Whether the device is one end of a veth pair between two switches of this host, such as fwpr and
 * fwln of Proxmox VE. */
static bool link_joins_switches(struct link_table *table, const struct link_event *link)
{
	const struct link_event *peer = veth_peer(table, link);

	return peer && is_on_switch(table, link) && is_on_switch(table, peer);
}

/* Whether the device is a tap of Open vSwitch's user-space datapath, which has one for itself and
 * one for each internal port. They are promiscuous like its other ports, but have no packet
 * socket. */
static bool is_internal_port(struct link_table *table, const struct link_event *link)
{
	return table->ovs_in_user_space && link->tap && link->promiscuous &&
	       link->on == LINK_ALONE && !ifindex_in(devices_with_sockets(table), link->ifindex);
}

bool link_is_guest(struct link_table *table, const struct link_event *link)
{
	const struct link_event *peer = veth_peer(table, link);

	if (link->host || !link->ethernet || link->on == LINK_ON_OTHER ||
	    link_joins_switches(table, link) || is_internal_port(table, link))
		return false;
	/* A veth pair within this namespace leads to a guest, unless the host has an address or a
	 * route on its other end. */
	if (peer)
		return is_on_switch(table, link) &&
		       !ifindex_in(&with_routes(table)->routed, peer->ifindex);
	/* A macvtap may get a default route from router advertisements for its VM. */
	return link->on != LINK_ALONE || link->lower ||
	       !ifindex_in(&with_routes(table)->gateways, link->ifindex);
}
