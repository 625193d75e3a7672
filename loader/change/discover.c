// SPDX-License-Identifier: GPL-2.0
#include <string.h>
#include <sys/socket.h>

#include <linux/neighbour.h>
#include <linux/rtnetlink.h>

#include "addr.h"
#include "learn.h"
#include "netlink.h"
#include "loader/kernel/vport_maps.h"
#include "log.h"
#include "discover.h"

#define DISCOVER_STATIONS 1024

/* A MAC behind a vport whose VM is to be asked. */
struct station {
	uint8_t mac[6];
	struct vport *vport;
};

struct stations {
	struct learn *learn;
	const struct object *object;
	struct vport *const *vports;
	size_t nr_vports;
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

/* An entry of a bridge's table (a MAC) or of a neighbour table (a MAC and an address). */
struct neighbour {
	uint8_t family;
	uint32_t ifindex;
	bool has_mac;
	bool has_address;
	uint8_t mac[6];
	struct dfw_addr address;
};

static void read_neighbour_address(const struct nlattr *attribute, struct neighbour *neighbour)
{
	const void *bytes = mnl_attr_get_payload(attribute);
	const size_t nr = neighbour->family == AF_INET ? 4 : 16;

	if (mnl_attr_get_payload_len(attribute) != nr)
		return;
	if (nr == 4)
		neighbour->address = (struct dfw_addr){{[10] = 0xff, 0xff}};
	memcpy(neighbour->address.bytes + 16 - nr, bytes, nr);
	neighbour->has_address = true;
}

static struct neighbour read_neighbour(const struct nlmsghdr *header)
{
	const struct ndmsg *message = mnl_nlmsg_get_payload(header);
	struct neighbour neighbour = {.family = message->ndm_family,
				      .ifindex = (uint32_t)message->ndm_ifindex};
	const struct nlattr *attribute;

	mnl_attr_for_each(attribute, header, sizeof(*message))
	{
		if (mnl_attr_get_type(attribute) == NDA_DST &&
		    (neighbour.family == AF_INET || neighbour.family == AF_INET6))
			read_neighbour_address(attribute, &neighbour);
		if (mnl_attr_get_type(attribute) == NDA_LLADDR &&
		    mnl_attr_get_payload_len(attribute) == sizeof(neighbour.mac)) {
			memcpy(neighbour.mac, mnl_attr_get_payload(attribute),
			       sizeof(neighbour.mac));
			neighbour.has_mac = true;
		}
	}
	/* A bridge's permanent entries are its devices' own MACs. */
	if (neighbour.family == AF_BRIDGE && message->ndm_state & NUD_PERMANENT)
		neighbour.has_mac = false;
	return neighbour;
}

static int take_station(const struct nlmsghdr *header, void *data)
{
	const struct neighbour neighbour = read_neighbour(header);
	struct stations *stations = data;

	for (size_t i = 0; neighbour.has_mac && i < stations->nr_vports; i++) {
		struct vport *vport = stations->vports[i];

		if (vport->discoveries && !vport->spec->nr_macs &&
		    vport->ifindex == neighbour.ifindex)
			add_station(stations, vport, neighbour.mac);
	}
	return MNL_CB_OK;
}

static int take_address(const struct nlmsghdr *header, void *data)
{
	const struct neighbour neighbour = read_neighbour(header);
	const struct stations *stations = data;

	for (size_t i = 0; neighbour.has_mac && neighbour.has_address && i < stations->nr; i++)
		if (memcmp(stations->list[i].mac, neighbour.mac, sizeof(neighbour.mac)) == 0)
			learn_ask(stations->learn, stations->object, stations->list[i].vport,
				  &neighbour.address);
	return MNL_CB_OK;
}

static void dump(uint8_t family, mnl_cb_t take, struct stations *stations)
{
	char buffer[256] = {};
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	struct ndmsg *message;
	int r;

	request->nlmsg_type = RTM_GETNEIGH;
	message = mnl_nlmsg_put_extra_header(request, sizeof(*message));
	message->ndm_family = family;
	r = netlink_dump(NETLINK_ROUTE, request, take, stations);
	if (r < 0)
		log_errno(r, "cannot read the table of %s",
			  family == AF_BRIDGE ? "the bridges" : "neighbours");
}

/* Marks the vports to be surveyed. Returns false if there are none. */
static bool choose(struct vport *const *vports, size_t nr_vports)
{
	bool any = false;

	for (size_t i = 0; i < nr_vports; i++) {
		struct vport *vport = vports[i];
		const struct dfw_vport_config *config = &vport->config;

		vport->discoveries = !vport->discovered && vport->ifindex &&
				     config->flags & DFW_VPORT_READY &&
				     config->profile.flags & DFW_PROFILE_LEARN;
		vport->discovered |= vport->discoveries;
		any |= vport->discoveries;
	}
	return any;
}

void discover_addresses(struct learn *learn, const struct object *object,
			struct vport *const *vports, size_t nr_vports)
{
	static struct stations stations;

	if (!choose(vports, nr_vports))
		return;
	stations.learn = learn;
	stations.object = object;
	stations.vports = vports;
	stations.nr_vports = nr_vports;
	stations.nr = 0;
	for (size_t i = 0; i < nr_vports; i++)
		for (size_t k = 0; vports[i]->discoveries && k < vports[i]->spec->nr_macs; k++)
			add_station(&stations, vports[i], vports[i]->spec->macs[k].bytes);
	dump(AF_BRIDGE, take_station, &stations);
	dump(AF_INET, take_address, &stations);
	dump(AF_INET6, take_address, &stations);
}
