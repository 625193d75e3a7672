// SPDX-License-Identifier: GPL-2.0
/* Finds the addresses that are in use on the link of a VM. */
#include <sys/socket.h>

#include <linux/if_bridge.h>
#include <linux/rtnetlink.h>

#include "common/base/addr.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/system/netlink.h"
#include "loader/learn/link_peers.h"
#include "loader/learn/questions.h"

#define TABLE_NS (SECOND_NS / 4) /* a claim takes longer, so the table has the claimant's device */

#define USUAL_SUBNET_BITS4 (DFW_V4_PREFIX_BITS + 24)
#define USUAL_SUBNET_BITS6 64

/* A bridge is listed as its own port. */
struct bridge_port {
	uint32_t ifindex;
	uint32_t bridge;
	uint16_t vlan; /* that of its untagged frames */
};

struct host_subnet {
	uint32_t ifindex;
	struct dfw_addr address;
	uint32_t bits;
};

/* ---- The kernel's tables --------------------------------------------------------------------- */

static uint16_t untagged_vlan(struct attributes link)
{
	const struct attributes vlans = netlink_nest(link, IFLA_AF_SPEC);
	const size_t bytes = (size_t)(vlans.end - vlans.start);
	const struct nlattr *attr;

	mnl_attr_for_each_payload((const void *)vlans.start, bytes)
	{
		const struct bridge_vlan_info *info = mnl_attr_get_payload(attr);

		if (mnl_attr_get_type(attr) == IFLA_BRIDGE_VLAN_INFO &&
		    mnl_attr_get_payload_len(attr) == sizeof(*info) &&
		    info->flags & BRIDGE_VLAN_INFO_PVID)
			return info->vid;
	}
	return 0;
}

static int take_bridge_port(const struct nlmsghdr *header, void *data)
{
	const struct ifinfomsg *info = mnl_nlmsg_get_payload(header);
	const struct attributes link = netlink_attributes(header, sizeof(*info));
	const struct bridge_port port = {(uint32_t)info->ifi_index,
					 netlink_number(link, IFLA_MASTER), untagged_vlan(link)};
	struct bridge_table *table = data;

	if (port.bridge)
		*list_push(&table->arena, &table->ports) = port;
	return MNL_CB_OK;
}

static int take_host_subnet(const struct nlmsghdr *header, void *data)
{
	const struct ifaddrmsg *info = mnl_nlmsg_get_payload(header);
	const struct attributes all = netlink_attributes(header, sizeof(*info));
	const bool is_v4 = info->ifa_family == AF_INET;
	const size_t bytes = is_v4 ? 4 : 16;
	const void *given = netlink_value(all, is_v4 ? IFA_LOCAL : IFA_ADDRESS, bytes);
	struct host_subnet subnet = {info->ifa_index, {{[10] = 0xff, 0xff}}, info->ifa_prefixlen};
	struct bridge_table *table = data;

	if (!given || !subnet.bits)
		return MNL_CB_OK;
	memcpy(subnet.address.bytes + sizeof(subnet.address) - bytes, given, bytes);
	if (is_v4)
		subnet.bits += DFW_V4_PREFIX_BITS;
	*list_push(&table->arena, &table->subnets) = subnet;
	return MNL_CB_OK;
}

static int by_port_index(const void *left, const void *right)
{
	const struct bridge_port *a = left, *b = right;

	return COMPARE(a->ifindex, b->ifindex);
}

static void refresh_table(struct bridge_table *table)
{
	struct nlmsghdr *ports =
		NETLINK_REQUEST(RTM_GETLINK, struct ifinfomsg, .ifi_family = AF_BRIDGE);
	struct nlmsghdr *addresses =
		NETLINK_REQUEST(RTM_GETADDR, struct ifaddrmsg, .ifa_family = AF_UNSPEC);
	int r;

	if (is_within(table->read_ns, TABLE_NS))
		return;
	arena_free(&table->arena);
	*table = (struct bridge_table){.read_ns = monotonic_ns()};
	mnl_attr_put_u32(ports, IFLA_EXT_MASK, RTEXT_FILTER_BRVLAN_COMPRESSED);
	r = netlink_dump(NETLINK_ROUTE, ports, take_bridge_port, table);
	if (r == 0)
		r = netlink_dump(NETLINK_ROUTE, addresses, take_host_subnet, table);
	if (r < 0)
		log_errno(r, "cannot list the bridges' ports and addresses");
	list_sort(&table->ports, by_port_index);
}

/* Returns the device's link. Its `bridge` is 0 if it has none. */
static struct bridge_port port_of_device(const struct bridge_table *table, uint32_t ifindex)
{
	const struct bridge_port key = {.ifindex = ifindex}, *found = NULL;

	if (table->ports.nr)
		found = bsearch(&key, table->ports.items, table->ports.nr, sizeof(key),
				by_port_index);
	return found ? *found : key;
}

static bool is_on_link(const struct bridge_table *table, uint32_t ifindex,
		       const struct bridge_port *link)
{
	const struct bridge_port port = port_of_device(table, ifindex);

	if (!link->bridge)
		return ifindex == link->ifindex;
	return port.bridge == link->bridge && port.vlan == link->vlan;
}

/* ---- Peers ----------------------------------------------------------------------------------- */

/* A link ordinarily has a subnet of each kind. */
enum address_kind { KIND_LINK_LOCAL, KIND_IPV4, KIND_UNIQUE_LOCAL, KIND_GLOBAL };

static enum address_kind kind_of_address(const struct dfw_addr *address)
{
	if (addr_is_v4(address)) {
		if (address->bytes[12] == 169 && address->bytes[13] == 254)
			return KIND_LINK_LOCAL;
		return KIND_IPV4;
	}
	if (addr_is_link_local6(address))
		return KIND_LINK_LOCAL;
	return (address->bytes[0] & 0xfe) == 0xfc ? KIND_UNIQUE_LOCAL : KIND_GLOBAL;
}

static void add_peers_of_vport(struct arena *arena, struct link_peers *peers,
			       const struct vport_spec *spec, const struct dfw_addr *address)
{
	for (size_t i = 0; i < spec->nr_addresses; i++)
		if (kind_of_address(&spec->addresses[i]) == kind_of_address(address) &&
		    !same_address(&spec->addresses[i], address))
			*list_push(arena, &peers->addresses) = spec->addresses[i];
}

struct link_peers link_peers_find(struct bridge_table *table, struct arena *arena,
				  const struct vports *vports, const struct vport *claimant,
				  uint16_t vlan, const struct dfw_addr *address)
{
	struct link_peers peers = {.subnet_bits = addr_is_v4(address) ? USUAL_SUBNET_BITS4
								      : USUAL_SUBNET_BITS6};
	struct bridge_port link;

	if (kind_of_address(address) == KIND_LINK_LOCAL || !claimant->ifindex)
		return peers;
	refresh_table(table);
	link = port_of_device(table, claimant->ifindex);
	if (vlan)
		link.vlan = vlan;
	for (size_t i = 0; i < vports->nr; i++) {
		const struct vport *other = vports->list[i];
		/* It is not known on which VLAN a trunk has an address. */
		const bool is_plain = !other->config.nr_vlans && !spec_is_host(other->spec);
		const size_t nr_before = peers.addresses.nr;

		if (is_plain && is_on_link(table, other->ifindex, &link) &&
		    specs_meet(other->spec, claimant->spec))
			add_peers_of_vport(arena, &peers, other->spec, address);
		if (other == claimant)
			peers.has_claimant = peers.addresses.nr > nr_before;
	}
	list_for_each (subnet, &table->subnets) {
		struct dfw_addr network = subnet->address;

		addr_mask(&network, subnet->bits);
		if (!is_on_link(table, subnet->ifindex, &link) ||
		    !prefix_has(&network, subnet->bits, address))
			continue;
		*list_push(arena, &peers.addresses) = subnet->address;
		peers.subnet_bits = subnet->bits;
		peers.has_host = true;
	}
	return peers;
}
