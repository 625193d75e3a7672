// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include <bpf/bpf.h>
#include <linux/genetlink.h>
#include <linux/if_bridge.h>
#include <linux/if_link.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>

#include "bridges.h"
#include "api/pins/hook_state.h"
#include "loader/kernel/maps.h"
#include "netlink.h"
#include "loader/kernel/uplink.h"
#include "loader/state/vports.h"
#include "log.h"
#include "paths.h"
#include "stations.h"
#include "api/pins/view_pins.h"

#define SECOND_NS 1000000000ULL
/* A lease outlives some missed renewals, and a dead dfwd by seconds only. */
#define RENEW_NS    SECOND_NS
#define LEASE_NS    (3 * SECOND_NS)
#define LONG_AGO_NS 1
/* Stations are forgotten a little before the bridge does it. */
#define HEARD_MARGIN_NS (2 * SECOND_NS)

/* A device's properties, from netlink. */
struct facts {
	uint32_t ifindex;
	uint32_t master;
	char name[IF_NAMESIZE];
	uint64_t ageing_ns;    /* how long a bridge remembers a station */
	uint64_t xdp_features; /* the driver's features */
	uint16_t pvid;
	uint8_t calls; /* a bridge's own switches for br_netfilter: enum netfilter_family */
	bool up;
	bool promiscuous;
	bool is_bridge;
	bool filters_vlans; /* a bridge */
	bool forwards;	    /* a bridge port that forwards and learns as usual */
	bool is_tap;
	bool queues;	  /* a queueing discipline may delay, limit or classify its frames */
	bool has_filters; /* it has the discipline clsact or ingress */
};

struct survey {
	struct facts *facts;
	size_t nr;
	size_t capacity;
	bool has_features; /* the kernel reports xdp_features */
};

static struct facts *facts_of(const struct survey *survey, uint32_t ifindex)
{
	return survey->nr ? bsearch(&ifindex, survey->facts, survey->nr, sizeof(*survey->facts),
				    compare_ifindex)
			  : NULL;
}

/* ---- Links ----------------------------------------------------------------------------------- */

static bool text_is(const struct nlattr *attribute, const char *text)
{
	return strcmp(mnl_attr_get_str(attribute), text) == 0;
}

static void read_bridge(const struct nlattr *data, struct facts *facts)
{
	const struct nlattr *attribute;

	mnl_attr_for_each_nested(attribute, data)
	{
		switch (mnl_attr_get_type(attribute)) {
		case IFLA_BR_VLAN_FILTERING:
			facts->filters_vlans = mnl_attr_get_u8(attribute);
			break;
		case IFLA_BR_NF_CALL_IPTABLES:
			facts->calls |= mnl_attr_get_u8(attribute) ? NETFILTER_IP4 : 0;
			break;
		case IFLA_BR_NF_CALL_IP6TABLES:
			facts->calls |= mnl_attr_get_u8(attribute) ? NETFILTER_IP6 : 0;
			break;
		case IFLA_BR_AGEING_TIME: /* hundredths of a second */
			facts->ageing_ns = mnl_attr_get_u32(attribute) * (SECOND_NS / 100);
			break;
		}
	}
}

/* A bridge port that does more than forward and learn is excluded from the fast path. */
static void read_bridge_port(const struct nlattr *data, struct facts *facts)
{
	bool forwarding = false, learning = false, special = false;
	const struct nlattr *attribute;

	mnl_attr_for_each_nested(attribute, data)
	{
		switch (mnl_attr_get_type(attribute)) {
		case IFLA_BRPORT_STATE:
			forwarding = mnl_attr_get_u8(attribute) == BR_STATE_FORWARDING;
			break;
		case IFLA_BRPORT_LEARNING:
			learning = mnl_attr_get_u8(attribute);
			break;
		case IFLA_BRPORT_MODE: /* hairpin */
		case IFLA_BRPORT_VLAN_TUNNEL:
		case IFLA_BRPORT_LOCKED:
			special |= mnl_attr_get_u8(attribute) != 0;
			break;
		}
	}
	facts->forwards = forwarding && learning && !special;
}

static void read_info(const struct nlattr *info, struct facts *facts)
{
	const struct nlattr *attribute, *data = NULL, *vport = NULL;
	bool bridged = false;

	mnl_attr_for_each_nested(attribute, info)
	{
		switch (mnl_attr_get_type(attribute)) {
		case IFLA_INFO_KIND:
			facts->is_bridge = text_is(attribute, "bridge");
			facts->is_tap = text_is(attribute, "tun");
			break;
		case IFLA_INFO_DATA:
			data = attribute;
			break;
		case IFLA_INFO_SLAVE_KIND:
			bridged = text_is(attribute, "bridge");
			break;
		case IFLA_INFO_SLAVE_DATA:
			vport = attribute;
			break;
		}
	}
	if (facts->is_bridge && data)
		read_bridge(data, facts);
	if (bridged && vport)
		read_bridge_port(vport, facts);
}

static int take_link(const struct nlmsghdr *header, void *data)
{
	const struct ifinfomsg *info = mnl_nlmsg_get_payload(header);
	const struct nlattr *attribute;
	struct survey *survey = data;
	struct facts *facts;

	if (header->nlmsg_type != RTM_NEWLINK)
		return MNL_CB_OK;
	if (ARRAY_GROW(&survey->facts, survey->nr, &survey->capacity, 64) < 0) {
		errno = ENOMEM;
		return MNL_CB_ERROR;
	}
	facts = &survey->facts[survey->nr++];
	*facts = (struct facts){.ifindex = (uint32_t)info->ifi_index,
				.up = info->ifi_flags & IFF_UP && info->ifi_flags & IFF_RUNNING};
	mnl_attr_for_each(attribute, header, sizeof(*info))
	{
		switch (mnl_attr_get_type(attribute)) {
		case IFLA_MASTER:
			facts->master = mnl_attr_get_u32(attribute);
			break;
		case IFLA_IFNAME:
			snprintf(facts->name, sizeof(facts->name), "%s",
				 mnl_attr_get_str(attribute));
			break;
		case IFLA_PROMISCUITY:
			facts->promiscuous = mnl_attr_get_u32(attribute);
			break;
		case IFLA_LINKINFO:
			read_info(attribute, facts);
			break;
		}
	}
	return MNL_CB_OK;
}

static int survey_links(struct survey *survey)
{
	char buffer[256] = {};
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	int r;

	request->nlmsg_type = RTM_GETLINK;
	mnl_nlmsg_put_extra_header(request, sizeof(struct ifinfomsg));
	r = netlink_dump(NETLINK_ROUTE, request, take_link, survey);
	if (survey->nr)
		qsort(survey->facts, survey->nr, sizeof(*survey->facts), compare_ifindex);
	return r;
}

/* ---- VLANs ----------------------------------------------------------------------------------- */

static int take_vlans(const struct nlmsghdr *header, void *data)
{
	const struct ifinfomsg *info = mnl_nlmsg_get_payload(header);
	const struct nlattr *attribute, *nested;
	struct facts *facts = facts_of(data, (uint32_t)info->ifi_index);

	if (!facts || header->nlmsg_type != RTM_NEWLINK)
		return MNL_CB_OK;
	mnl_attr_for_each(attribute, header, sizeof(*info))
	{
		if (mnl_attr_get_type(attribute) != IFLA_AF_SPEC)
			continue;
		mnl_attr_for_each_nested(nested, attribute)
		{
			const struct bridge_vlan_info *vlan = mnl_attr_get_payload(nested);

			if (mnl_attr_get_type(nested) == IFLA_BRIDGE_VLAN_INFO &&
			    vlan->flags & BRIDGE_VLAN_INFO_PVID)
				facts->pvid = vlan->vid;
		}
	}
	return MNL_CB_OK;
}

static int survey_vlans(struct survey *survey)
{
	char buffer[256] = {};
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	struct ifinfomsg *info;

	request->nlmsg_type = RTM_GETLINK;
	info = mnl_nlmsg_put_extra_header(request, sizeof(*info));
	info->ifi_family = AF_BRIDGE;
	mnl_attr_put_u32(request, IFLA_EXT_MASK, RTEXT_FILTER_BRVLAN_COMPRESSED);
	return netlink_dump(NETLINK_ROUTE, request, take_vlans, survey);
}

/* ---- Traffic control ------------------------------------------------------------------------- */

/* Only a discipline that somebody has set up has a handle, and can have limits or filters. */
static int take_discipline(const struct nlmsghdr *header, void *data)
{
	const struct tcmsg *discipline = mnl_nlmsg_get_payload(header);
	struct facts *facts = facts_of(data, (uint32_t)discipline->tcm_ifindex);
	const struct nlattr *attribute;

	if (!facts)
		return MNL_CB_OK;
	if (discipline->tcm_parent == TC_H_CLSACT) {
		facts->has_filters = true;
		return MNL_CB_OK;
	}
	mnl_attr_for_each(attribute, header, sizeof(*discipline))
	{
		if (mnl_attr_get_type(attribute) == TCA_KIND && discipline->tcm_handle &&
		    !text_is(attribute, "noqueue") && !text_is(attribute, "mq"))
			facts->queues = true;
	}
	return MNL_CB_OK;
}

static int survey_disciplines(struct survey *survey)
{
	char buffer[256] = {};
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);

	request->nlmsg_type = RTM_GETQDISC;
	mnl_nlmsg_put_extra_header(request, sizeof(struct tcmsg));
	return netlink_dump(NETLINK_ROUTE, request, take_discipline, survey);
}

/* Whether a side of the device has more filters and programs than our own. The kernel reports each
 * change of a filter, but none of a tcx program. In doubt the answer is yes. */
static bool shares_hooks(const struct facts *facts, struct bridged_device *device, uint32_t own)
{
	struct tcx_programs programs;
	struct tc_filters filters;

	for (int side = 0; side < 2 && !device->counted; side++) {
		filters.nr = 0;
		if (facts->has_filters && filters_list(facts->ifindex, side, &filters) < 0)
			return true;
		device->filters[side] = (uint32_t)filters.nr;
	}
	device->counted = true;
	for (int side = 0; side < 2; side++)
		if (tcx_list(facts->ifindex, side, &programs) < 0 ||
		    programs.nr + device->filters[side] > own)
			return true;
	return false;
}

/* ---- Driver features ------------------------------------------------------------------------- */

/* linux/netdev.h, of Linux 6.3. */
#define NETDEV_FAMILY		"netdev"
#define NETDEV_DEV_GET		1
#define NETDEV_DEV_IFINDEX	1
#define NETDEV_DEV_XDP_FEATURES 3
#define NETDEV_XDP_NDO_XMIT	4

static int take_family(const struct nlmsghdr *header, void *data)
{
	const struct nlattr *attribute;

	mnl_attr_for_each(attribute, header,
			  sizeof(struct genlmsghdr)) if (mnl_attr_get_type(attribute) ==
							 CTRL_ATTR_FAMILY_ID) *
		(uint16_t *)data = mnl_attr_get_u16(attribute);
	return MNL_CB_OK;
}

static int find_family(uint16_t *family)
{
	char buffer[256] = {};
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	struct genlmsghdr *general;

	request->nlmsg_type = GENL_ID_CTRL;
	general = mnl_nlmsg_put_extra_header(request, sizeof(*general));
	general->cmd = CTRL_CMD_GETFAMILY;
	general->version = 1;
	mnl_attr_put_strz(request, CTRL_ATTR_FAMILY_NAME, NETDEV_FAMILY);
	return netlink_ask(NETLINK_GENERIC, request, take_family, family);
}

static int take_features(const struct nlmsghdr *header, void *data)
{
	const struct nlattr *attribute;
	uint64_t features = 0;
	struct facts *facts;
	uint32_t ifindex = 0;

	mnl_attr_for_each(attribute, header, sizeof(struct genlmsghdr))
	{
		if (mnl_attr_get_type(attribute) == NETDEV_DEV_IFINDEX)
			ifindex = mnl_attr_get_u32(attribute);
		if (mnl_attr_get_type(attribute) == NETDEV_DEV_XDP_FEATURES)
			features = mnl_attr_get_u64(attribute);
	}
	facts = facts_of(data, ifindex);
	if (facts)
		facts->xdp_features = features;
	return MNL_CB_OK;
}

/* Kernels before 6.3 do not report features. We then assume that only taps take XDP frames. */
static int survey_features(struct survey *survey)
{
	char buffer[256] = {};
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	struct genlmsghdr *general;
	uint16_t family = 0;
	int r = find_family(&family);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	request->nlmsg_type = family;
	general = mnl_nlmsg_put_extra_header(request, sizeof(*general));
	general->cmd = NETDEV_DEV_GET;
	general->version = 1;
	survey->has_features = true;
	return netlink_dump(NETLINK_GENERIC, request, take_features, survey);
}

/* ---- Obstacles ------------------------------------------------------------------------------- */

static const struct facts *bridge_facts(const struct survey *survey, const struct facts *facts)
{
	const struct facts *master =
		facts && facts->master ? facts_of(survey, facts->master) : NULL;

	return master && master->is_bridge ? master : NULL;
}

/* Sets *table if the obstacle has one in nftables. */
static enum dfw_obstacle port_obstacle(const struct bridges *bridges, const struct survey *survey,
				       struct bridged_device *device, const char **table)
{
	const struct facts *facts = facts_of(survey, device->ifindex);
	const struct facts *bridge = bridge_facts(survey, facts);

	if (!bridge)
		return DFW_OBSTACLE_NO_BRIDGE;
	if (!facts->up || !bridge->up)
		return DFW_OBSTACLE_DOWN;
	if (!facts->forwards)
		return DFW_OBSTACLE_PORT;
	if (bridge->ageing_ns <= HEARD_MARGIN_NS)
		return DFW_OBSTACLE_HUB;
	if (bridge->promiscuous)
		return DFW_OBSTACLE_PROMISCUOUS;
	return netfilter_on_bridge(&bridges->netfilter, bridge->calls, table)
		       ?: netfilter_on_device(&bridges->netfilter, facts->name, table)
		       ?: shares_hooks(facts, device, 1) ? DFW_OBSTACLE_FILTER
							 : DFW_OBSTACLE_NONE;
}

static enum dfw_obstacle uplink_obstacle(const struct bridges *bridges, const struct survey *survey,
					 const struct uplink *uplink, struct bridged_device *device,
					 const char **table)
{
	enum dfw_obstacle obstacle = bridges->vports->instance->config.fast_path && uplink->fast
					     ? port_obstacle(bridges, survey, device, table)
					     : DFW_OBSTACLE_OFF;

	/* XDP on a bond runs before the hooks of the bond's members. */
	for (size_t i = 0; !obstacle && uplink->hook == DFW_UPLINK_NATIVE && i < survey->nr; i++) {
		const struct facts *member = &survey->facts[i];

		if (member->master != uplink->ifindex)
			continue;
		obstacle = netfilter_on_device(&bridges->netfilter, member->name, table);
		if (!obstacle && shares_hooks(member, &(struct bridged_device){}, 0))
			obstacle = DFW_OBSTACLE_FILTER;
	}
	return obstacle;
}

/* Whether one of these devices is on the bridge, and has no obstacle. */
static bool any_unhindered(const struct bridged_device *list, size_t nr, uint32_t bridge)
{
	for (size_t i = 0; i < nr; i++)
		if (list[i].value.bridge == bridge && !list[i].value.obstacle)
			return true;
	return false;
}

static void note_obstacle(const struct object *object, struct uplink *uplink,
			  enum dfw_obstacle obstacle, const char *table)
{
	if (obstacle == uplink->obstacle && strcmp(table, uplink->table) == 0)
		return;
	uplink->obstacle = obstacle;
	snprintf(uplink->table, sizeof(uplink->table), "%s", table);
	uplink_publish(object, uplink);
	log_info("uplink %s: %s%s", uplink->name, obstacle ? "no fast path: " : "fast path is on",
		 obstacle_text(obstacle));
}

/* The list begins with the devices of `uplinks`. The rest are those of vports. */
static void find_obstacles(const struct bridges *bridges, const struct survey *survey,
			   struct uplink *const *uplinks, size_t nr_uplinks,
			   struct bridged_device *list, size_t nr)
{
	const char *tables[DFW_MAX_UPLINKS], *unused;

	for (size_t i = 0; i < nr_uplinks; i++) {
		tables[i] = "";
		list[i].value.obstacle =
			uplink_obstacle(bridges, survey, uplinks[i], &list[i], &tables[i]);
	}
	for (size_t i = nr_uplinks; i < nr; i++)
		list[i].value.obstacle = any_unhindered(list, nr_uplinks, list[i].value.bridge)
						 ? port_obstacle(bridges, survey, &list[i], &unused)
						 : DFW_OBSTACLE_NO_UPLINK;
	for (size_t i = 0; i < nr_uplinks; i++) {
		struct dfw_device *device = &list[i].value;

		if (!device->obstacle &&
		    !any_unhindered(list + nr_uplinks, nr - nr_uplinks, device->bridge))
			device->obstacle = DFW_OBSTACLE_NO_VPORT;
		note_obstacle(bridges->object, uplinks[i], device->obstacle, tables[i]);
	}
	for (size_t i = 0; i < nr; i++)
		if (!list[i].value.obstacle)
			list[i].value.flags |= DFW_DEVICE_FAST;
}

/* ---- The map `devices` ----------------------------------------------------------------------- */

static bool takes_xdp_frames(const struct survey *survey, const struct facts *facts)
{
	if (facts->queues) /* XDP would bypass the queue */
		return false;
	return survey->has_features ? facts->xdp_features & NETDEV_XDP_NDO_XMIT : facts->is_tap;
}

/* A tap always takes frames. A veth device does as long as its other end wants it, which may end at
 * any time. */
static uint64_t xmit_until(const struct survey *survey, const struct facts *facts, uint64_t now_ns)
{
	if (!takes_xdp_frames(survey, facts))
		return 0;
	return facts->is_tap ? UINT64_MAX : now_ns + LEASE_NS;
}

static struct dfw_device describe(const struct survey *survey, uint32_t ifindex, uint8_t index,
				  uint64_t now_ns)
{
	const struct facts *facts = facts_of(survey, ifindex);
	const struct facts *bridge = bridge_facts(survey, facts);
	struct dfw_device device = {.index = index};

	if (!bridge)
		return device;
	device.bridge = bridge->ifindex;
	device.pvid = facts->pvid;
	if (bridge->ageing_ns > HEARD_MARGIN_NS)
		device.heard_ns = bridge->ageing_ns - HEARD_MARGIN_NS;
	if (bridge->filters_vlans)
		device.flags |= DFW_DEVICE_VLAN_AWARE;
	if (facts->forwards && facts->up && bridge->up)
		device.flags |= DFW_DEVICE_FORWARDS;
	device.xmit_until_ns = xmit_until(survey, facts, now_ns);
	return device;
}

/* A renewed lease is not a change, but gaining or losing the lease is. */
static bool same_device(const struct dfw_device *a, const struct dfw_device *b)
{
	return a->heard_ns == b->heard_ns && a->bridge == b->bridge && a->pvid == b->pvid &&
	       a->flags == b->flags && a->index == b->index &&
	       !a->xmit_until_ns == !b->xmit_until_ns;
}

static struct bridged_device list_entry(const struct bridges *bridges, const struct survey *survey,
					uint32_t ifindex, uint8_t index, uint64_t now_ns)
{
	const struct bridged_device *known =
		bridged_device_find(bridges->known, bridges->nr_known, ifindex);
	struct bridged_device device = {.ifindex = ifindex};

	if (known && !bridges->dirty)
		device = *known;
	device.value = describe(survey, ifindex, index, now_ns);
	return device;
}

static struct bridged_device *list_devices(const struct bridges *bridges,
					   const struct survey *survey, size_t *nr)
{
	const struct vports *vports = bridges->vports;
	struct bridged_device *list = calloc(vports->nr + DFW_MAX_UPLINKS, sizeof(*list));
	struct uplink *uplinks[DFW_MAX_UPLINKS];
	uint64_t now_ns = monotonic_ns();
	size_t nr_uplinks = 0;

	for (size_t i = 0; list && i < DFW_MAX_UPLINKS; i++) {
		struct uplink *uplink = vports->uplinks[i];

		if (!uplink || !uplink->ifindex)
			continue;
		uplinks[nr_uplinks] = uplink;
		list[nr_uplinks++] = list_entry(bridges, survey, uplink->ifindex,
						DFW_WAY_INDEX_UPLINK(uplink->number), now_ns);
	}
	*nr = nr_uplinks;
	if (!nr_uplinks)
		return list;
	for (size_t i = 0; i < vports->nr; i++)
		if (vports->list[i]->ifindex)
			list[(*nr)++] = list_entry(bridges, survey, vports->list[i]->ifindex,
						   DFW_WAY_INDEX_VPORTS, now_ns);
	find_obstacles(bridges, survey, uplinks, nr_uplinks, list, *nr);
	qsort(list, *nr, sizeof(*list), compare_ifindex);
	return list;
}

/* Paths end before a device gains a capability, and after it loses one. */
static int write_devices(struct bridges *bridges, struct bridged_device *list, size_t nr,
			 bool *changed)
{
	int r = 0;

	for (size_t i = 0; i < bridges->nr_known && r == 0; i++) {
		uint32_t ifindex = bridges->known[i].ifindex;

		if (bridged_device_find(list, nr, ifindex))
			continue;
		r = map_remove(bridges->object->devices, &ifindex);
		*changed = true;
	}
	for (size_t i = 0; i < nr && r == 0; i++) {
		const struct bridged_device *known =
			bridged_device_find(bridges->known, bridges->nr_known, list[i].ifindex);

		if (known && memcmp(&known->value, &list[i].value, sizeof(known->value)) == 0)
			continue;
		r = map_put(bridges->object->devices, &list[i].ifindex, &list[i].value);
		*changed |= !known || !same_device(&known->value, &list[i].value);
	}
	return r;
}

/* ---- All of it ------------------------------------------------------------------------------- */

/* Also forgets the stations: the datapath may have learned some that the bridge refused, for
 * example in a VLAN that the bridge port lacked. */
static void end_all(struct bridges *bridges)
{
	if (bridges->state)
		__atomic_fetch_add(&bridges->state->stations_epoch, 1, __ATOMIC_SEQ_CST);
	paths_end(bridges);
}

static void switch_paths(const struct bridges *bridges, bool any)
{
	__atomic_store_n(&bridges->state->on, any, __ATOMIC_SEQ_CST);
}

/* See `until_s` of struct dfw_path_state. */
static void grant_paths(const struct bridges *bridges, uint64_t until_ns)
{
	if (bridges->state)
		__atomic_store_n(&bridges->state->until_s, (until_ns + SECOND_NS - 1) / SECOND_NS,
				 __ATOMIC_SEQ_CST);
}

/* Scans all devices and updates `devices`. Sets *changed if any differ. */
static int refresh_devices(struct bridges *bridges, bool *changed)
{
	struct survey survey = {};
	struct bridged_device *list = NULL;
	size_t nr = 0;
	int r = survey_links(&survey);

	if (r == 0)
		r = survey_vlans(&survey);
	if (r == 0)
		r = survey_disciplines(&survey);
	if (r == 0)
		r = survey_features(&survey);
	if (r == 0 && bridges->dirty)
		r = netfilter_read_chains(&bridges->netfilter, bridges->vports->instance->name);
	if (r == 0) {
		list = list_devices(bridges, &survey, &nr);
		r = list ? write_devices(bridges, list, nr, changed) : -ENOMEM;
	}
	free(survey.facts);
	if (r < 0) {
		free(list);
		/* -EINTR: a list has changed while the kernel sent it. */
		return r == -EINTR ? r : fail_errno(r, "cannot read the devices and their bridges");
	}
	free(bridges->known);
	bridges->known = list;
	bridges->nr_known = nr;
	switch_paths(bridges, nr != 0);
	return 0;
}

static bool any_uplink(const struct vports *vports)
{
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++)
		if (vports->uplinks[i] && vports->uplinks[i]->ifindex)
			return true;
	return false;
}

/* No path is learnt until the next scan has looked for obstacles. */
static void suspend_paths(struct bridges *bridges)
{
	grant_paths(bridges, 0);
	end_all(bridges);
	bridges->dirty = true;
}

void bridges_changed(struct bridges *bridges)
{
	suspend_paths(bridges);
	bridges->guard_dirty = true;
}

void bridges_tick(struct bridges *bridges)
{
	const bool wanted = any_uplink(bridges->vports);
	uint64_t now_ns = monotonic_ns();
	bool changed;

	if (!bridges->state || netfilter_listen(&bridges->netfilter, wanted) < 0)
		return;
	/* Paths need an uplink. Without one, a survey of all devices would change nothing. */
	if (!wanted && !bridges->nr_known) {
		switch_paths(bridges, false);
		grant_paths(bridges, LONG_AGO_NS);
		bridges->dirty = false;
		return;
	}
	if (netfilter_read_switches(&bridges->netfilter))
		suspend_paths(bridges);
	changed = bridges->dirty;
	if (!changed && now_ns < bridges->renew_ns)
		return;
	bridges->renew_ns = now_ns + RENEW_NS;
	bridges->dirty = refresh_devices(bridges, &changed) < 0;
	if (changed) {
		/* End the paths again: a packet in flight during the change may have added one. */
		end_all(bridges);
		stations_survey(bridges, bridges->object->stations);
	}
	if (!bridges->dirty)
		grant_paths(bridges, now_ns + LEASE_NS);
}

/* ---- Netlink messages ------------------------------------------------------------------------ */

/* Several devices can share a block of filters. Its messages name none of them. */
static bool concerns_us(const struct bridges *bridges, uint32_t ifindex)
{
	if (ifindex == TCM_IFINDEX_MAGIC_BLOCK)
		return bridges->nr_known;
	for (size_t i = 0; i < bridges->nr_known; i++)
		if (bridges->known[i].ifindex == ifindex ||
		    bridges->known[i].value.bridge == ifindex)
			return true;
	return false;
}

static int take_news(const struct nlmsghdr *header, void *data)
{
	struct bridges *bridges = data;
	uint32_t ifindex = 0;

	switch (header->nlmsg_type) {
	case RTM_NEWNEIGH:
	case RTM_DELNEIGH:
		if (((const struct ndmsg *)mnl_nlmsg_get_payload(header))->ndm_family == AF_BRIDGE)
			stations_news(bridges, bridges->object->stations, header);
		return MNL_CB_OK;
	case RTM_NEWLINK:
	case RTM_DELLINK:
		ifindex = (uint32_t)((const struct ifinfomsg *)mnl_nlmsg_get_payload(header))
				  ->ifi_index;
		break;
	case RTM_NEWQDISC:
	case RTM_DELQDISC:
	case RTM_NEWTFILTER:
	case RTM_DELTFILTER:
	case RTM_DELCHAIN:
		ifindex = (uint32_t)((const struct tcmsg *)mnl_nlmsg_get_payload(header))
				  ->tcm_ifindex;
		break;
	case RTM_NEWVLAN:
	case RTM_DELVLAN:
		ifindex = ((const struct br_vlan_msg *)mnl_nlmsg_get_payload(header))->ifindex;
		break;
	}
	if (concerns_us(bridges, ifindex))
		bridges_changed(bridges);
	return MNL_CB_OK;
}

void bridges_read(struct bridges *bridges)
{
	int r = netlink_read(bridges->socket, take_news, bridges);

	if (r == -ENOBUFS) {
		bridges_changed(bridges);
		r = 0;
	}
	if (r < 0)
		log_errno(r, "cannot read the kernel's messages about bridges");
}

void bridges_read_netfilter(struct bridges *bridges)
{
	if (netfilter_news(&bridges->netfilter))
		suspend_paths(bridges);
}

/* ---- Start and stop -------------------------------------------------------------------------- */

static int map_state(struct bridges *bridges)
{
	void *state = mmap(NULL, (size_t)getpagesize(), PROT_READ | PROT_WRITE, MAP_SHARED,
			   bridges->object->path_state, 0);

	if (state == MAP_FAILED)
		return -errno;
	bridges->state = state;
	return 0;
}

/* Reads the entries that the previous dfwd left in `devices`. */
static int read_known(struct bridges *bridges)
{
	uint32_t ifindex, *from = NULL;
	struct bridged_device *known =
		calloc(DFW_MAX_VPORTS + DFW_MAX_UPLINKS, sizeof(struct bridged_device));

	if (!known)
		return -ENOMEM;
	bridges->known = known;
	while (bridges->nr_known < DFW_MAX_VPORTS + DFW_MAX_UPLINKS &&
	       bpf_map_get_next_key(bridges->object->devices, from, &ifindex) == 0) {
		struct bridged_device *device = &known[bridges->nr_known];

		device->ifindex = ifindex;
		from = &device->ifindex;
		if (map_get(bridges->object->devices, from, &device->value) == 0)
			bridges->nr_known++;
	}
	if (bridges->nr_known)
		qsort(known, bridges->nr_known, sizeof(*known), compare_ifindex);
	return 0;
}

static int join_vlans(const struct bridges *bridges)
{
	const int group = RTNLGRP_BRVLAN;

	return mnl_socket_setsockopt(bridges->socket, NETLINK_ADD_MEMBERSHIP, (void *)&group,
				     sizeof(group)) < 0
		       ? -errno
		       : 0;
}

int bridges_open(struct bridges *bridges)
{
	int r = map_state(bridges);

	if (r == 0)
		r = read_known(bridges);
	if (r == 0)
		r = netlink_watch(RTMGRP_LINK | RTMGRP_NEIGH | RTMGRP_TC, &bridges->socket);
	if (r == 0)
		r = join_vlans(bridges);
	if (r == 0)
		r = netfilter_open(&bridges->netfilter);
	if (r < 0)
		return fail_errno(r, "cannot watch the bridges");
	bridges->fd = mnl_socket_get_fd(bridges->socket);
	bridges_changed(bridges);
	bridges_tick(bridges);
	return 0;
}

void bridges_close(struct bridges *bridges)
{
	grant_paths(bridges, LONG_AGO_NS);
	paths_end(bridges);
	netfilter_close(&bridges->netfilter);
	if (bridges->state)
		munmap(bridges->state, (size_t)getpagesize());
	bridges->state = NULL;
	netlink_close(&bridges->socket);
	free(bridges->known);
	bridges->known = NULL;
}
