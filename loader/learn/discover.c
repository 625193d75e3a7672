// SPDX-License-Identifier: GPL-2.0
/* Finds the IP addresses of VMs that were running before they got a vport. */
#include <string.h>
#include <sys/socket.h>

#include <linux/neighbour.h>
#include <linux/rtnetlink.h>

#include "loader/learn/learn.h"
#include "common/system/netlink.h"
#include "loader/kernel/vport_maps.h"
#include "common/base/log.h"

#define DISCOVER_STATIONS 1024

/* A MAC behind a vport whose IP addresses are to be discovered. */
struct station {
	uint8_t mac[6];
	struct vport *vport;
};

struct stations {
	struct learn *learn;
	struct station list[DISCOVER_STATIONS];
	size_t nr;
};

static void add_station(struct stations *stations, struct vport *vport, const uint8_t mac[6])
{
	struct station *station = &stations->list[stations->nr];

	if (stations->nr == DISCOVER_STATIONS)
		return;
	memcpy(station->mac, mac, sizeof(station->mac));
	station->vport = vport;
	stations->nr++;
}

/* Takes an entry of a bridge's table. Its permanent entries are its devices' own MACs. */
static int take_station(const struct nlmsghdr *header, void *data)
{
	const struct ndmsg *entry = mnl_nlmsg_get_payload(header);
	const void *mac = netlink_value(netlink_attributes(header, sizeof(*entry)), NDA_LLADDR, 6);
	struct stations *stations = data;
	struct vport *vport =
		vports_find_ifindex(stations->learn->vports, (uint32_t)entry->ndm_ifindex);

	if (mac && !(entry->ndm_state & NUD_PERMANENT) && vport && vport->discoveries &&
	    !vport->spec->nr_macs)
		add_station(stations, vport, mac);
	return MNL_CB_OK;
}

/* Takes an entry of a neighbour table: a MAC and an address. */
static int take_address(const struct nlmsghdr *header, void *data)
{
	const struct ndmsg *entry = mnl_nlmsg_get_payload(header);
	const struct attributes all = netlink_attributes(header, sizeof(*entry));
	const size_t bytes = entry->ndm_family == AF_INET ? 4 : 16;
	const void *mac = netlink_value(all, NDA_LLADDR, 6),
		   *given = netlink_value(all, NDA_DST, bytes);
	const struct stations *stations = data;
	struct dfw_addr address = {{[10] = 0xff, 0xff}};

	if (!mac || !given || (entry->ndm_family != AF_INET && entry->ndm_family != AF_INET6))
		return MNL_CB_OK;
	memcpy(address.bytes + sizeof(address) - bytes, given, bytes);
	for (size_t i = 0; i < stations->nr; i++)
		if (memcmp(stations->list[i].mac, mac, 6) == 0)
			learn_ask(stations->learn, stations->list[i].vport, &address);
	return MNL_CB_OK;
}

static void dump(uint8_t family, mnl_cb_t take, struct stations *stations)
{
	struct nlmsghdr *request =
		NETLINK_REQUEST(RTM_GETNEIGH, struct ndmsg, .ndm_family = family);
	int r = netlink_dump(NETLINK_ROUTE, request, take, stations);

	if (r < 0)
		log_errno(r, "cannot read the table of %s",
			  family == AF_BRIDGE ? "the bridges" : "neighbours");
}

/* Marks the vports to be scanned. Returns false if there are none. */
static bool choose(const struct vports *vports)
{
	bool any = false;

	for (size_t i = 0; i < vports->nr; i++) {
		struct vport *vport = vports->list[i];
		const struct dfw_vport_config *config = &vport->config;

		vport->discoveries = !vport->discovered && vport->ifindex &&
				     config->flags & DFW_VPORT_READY &&
				     config->profile.flags & DFW_PROFILE_LEARN;
		vport->discovered |= vport->discoveries;
		any |= vport->discoveries;
	}
	return any;
}

void discover_addresses(struct learn *learn)
{
	struct vport *const *vports = learn->vports->list;
	static struct stations stations;

	if (!choose(learn->vports))
		return;
	stations.learn = learn;
	stations.nr = 0;
	for (size_t i = 0; i < learn->vports->nr; i++)
		for (size_t k = 0; vports[i]->discoveries && k < vports[i]->spec->nr_macs; k++)
			add_station(&stations, vports[i], vports[i]->spec->macs[k].bytes);
	dump(AF_BRIDGE, take_station, &stations);
	dump(AF_INET, take_address, &stations);
	dump(AF_INET6, take_address, &stations);
}
