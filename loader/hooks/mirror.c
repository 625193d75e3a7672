// SPDX-License-Identifier: GPL-2.0
/* Finds out where the copies go that a mirror's device gets. */
#include <arpa/inet.h>
#include <net/if.h>
#include <stdio.h>

#include <linux/if_ether.h>
#include <linux/if_tunnel.h>
#include <linux/rtnetlink.h>

#include "common/base/util.h"
#include "common/base/word_list.h"
#include "common/system/netlink.h"
#include "loader/hooks/mirror.h"

/* ---- Tunnels --------------------------------------------------------------------------------- */

static const struct tunnel_kind {
	const char *names;
	uint8_t protocol;
	uint16_t remote4, remote6, port; /* the types of these attributes */
} tunnel_kinds[] = {
	{"vxlan", IPPROTO_UDP, IFLA_VXLAN_GROUP, IFLA_VXLAN_GROUP6, IFLA_VXLAN_PORT},
	{"geneve", IPPROTO_UDP, IFLA_GENEVE_REMOTE, IFLA_GENEVE_REMOTE6, IFLA_GENEVE_PORT},
	{"gretap ip6gretap erspan ip6erspan", IPPROTO_GRE, IFLA_GRE_REMOTE, IFLA_GRE_REMOTE,
	 IFLA_GRE_UNSPEC},
};

struct tunnel_query {
	const struct tunnel_kind *kind;
	struct dfw_tunnel_end *end;
};

static int take_tunnel(const struct nlmsghdr *message, void *data)
{
	const struct tunnel_query *query = data;
	const struct attributes link = netlink_attributes(message, sizeof(struct ifinfomsg));
	const struct attributes tunnel =
		netlink_nest(netlink_nest(link, IFLA_LINKINFO), IFLA_INFO_DATA);
	const struct in_addr *v4 = netlink_value(tunnel, query->kind->remote4, sizeof(*v4));
	const struct in6_addr *v6 = netlink_value(tunnel, query->kind->remote6, sizeof(*v6));
	struct dfw_tunnel_end end = {
		.address.bytes = {[10] = 0xff, [11] = 0xff},
		.port = ntohs((uint16_t)netlink_number(tunnel, query->kind->port)),
		.protocol = query->kind->protocol,
	};

	if (v4 && v4->s_addr != INADDR_ANY)
		memcpy(end.address.bytes + 12, v4, sizeof(*v4));
	else if (v6 && !IN6_IS_ADDR_UNSPECIFIED(v6))
		memcpy(end.address.bytes, v6, sizeof(*v6));
	else
		return MNL_CB_OK;
	*query->end = end;
	return MNL_CB_OK;
}

const char *mirror_find_tunnel(const struct link_event *link, struct dfw_tunnel_end *end)
{
	struct nlmsghdr *request =
		NETLINK_REQUEST(RTM_GETLINK, struct ifinfomsg, .ifi_index = (int)link->ifindex);
	struct tunnel_query query = {.end = end};

	*end = (struct dfw_tunnel_end){};
	for (size_t i = 0; i < ARRAY_SIZE(tunnel_kinds); i++)
		if (word_listed(tunnel_kinds[i].names, link->kind))
			query.kind = &tunnel_kinds[i];
	if (!query.kind)
		return NULL;
	if (netlink_ask(NETLINK_ROUTE, request, take_tunnel, &query) < 0)
		return "its settings cannot be read";
	if (!end->protocol)
		return "it is a tunnel without a remote address, so its copies might be copied "
		       "again";
	return NULL;
}

/* ---- Readers --------------------------------------------------------------------------------- */

struct reader_search {
	const struct link_event *veth;
	bool found;
};

static void note_forwarder(const struct link_event *link, void *data)
{
	struct reader_search *search = data;
	const uint32_t peer = search->veth->lower;

	if (link->ifindex == peer && (link->master || link->xdp))
		search->found = true;
	if (link->lower == peer && link->ifindex != search->veth->ifindex)
		search->found = true;
}

/* Whether a packet socket receives all frames of one of the veth's ends, or that is not known. */
static bool has_packet_socket(const struct link_event *veth)
{
	FILE *sockets = fopen("/proc/net/packet", "re");
	unsigned int protocol, ifindex;
	bool found = false;
	char line[256];

	if (!sockets)
		return true;
	while (!found && fgets(line, sizeof(line), sockets))
		found = sscanf(line, "%*s %*s %*s %x %u", &protocol, &ifindex) == 2 &&
			protocol == ETH_P_ALL &&
			(ifindex == veth->ifindex || ifindex == veth->lower);
	fclose(sockets);
	return found;
}

bool mirror_is_unread(uint32_t ifindex)
{
	struct link_event link;
	struct reader_search search = {.veth = &link};

	if (links_get(ifindex, &link) < 0 || !streq(link.kind, "veth") || !link.lower ||
	    has_packet_socket(&link))
		return false;
	return links_list(note_forwarder, &search) == 0 && !search.found;
}
