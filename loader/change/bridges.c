// SPDX-License-Identifier: GPL-2.0
/* Decides for which devices frames may bypass the bridge, and revokes that upon changes.
 *
 * With this bypass, the datapath forwards frames directly between VMs and uplinks (the devices that
 * lead to the physical network). It caches each forwarding decision as a path, and has its own copy
 * of the bridges' forwarding databases (FDB). */
#include <errno.h>
#include <libmnl/libmnl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include <linux/genetlink.h>
#include <linux/if_bridge.h>
#include <linux/if_link.h>
#include <linux/neighbour.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>

#include "bridges.h"
#include "libdfw/pins/hook_state.h"
#include "loader/kernel/maps.h"
#include "libdfw/system/netlink.h"
#include "loader/hooks/uplink.h"
#include "loader/state/vports.h"
#include "log.h"
#include "libdfw/pins/view_pins.h"

/* dfwd permits the bypass by a lease. It survives a few missed renewals, but expires seconds after
 * dfwd dies. */
#define RENEW_NS    SECOND_NS
#define LEASE_NS    (3 * SECOND_NS)
#define LONG_AGO_NS 1
/* The datapath's FDB entries expire this much earlier than the bridge's. */
#define HEARD_MARGIN_NS (2 * SECOND_NS)

/* A device's properties, from netlink. */
struct facts {
	uint32_t ifindex;
	uint32_t master;
	char name[IF_NAMESIZE];
	uint64_t ageing_ns;    /* a bridge's FDB ageing time */
	uint64_t xdp_features; /* the driver's XDP capabilities, as NETDEV_XDP_* bits */
	uint16_t pvid;
	uint8_t calls; /* a bridge's nf_call_* options, as enum netfilter_family */
	bool up;
	bool promiscuous;
	bool is_bridge;
	bool filters_vlans; /* a bridge with vlan_filtering */
	bool forwards;	    /* a bridge port that forwards and learns as usual */
	bool is_tap;
	bool queues;	  /* a queueing discipline may delay, limit or classify its frames */
	bool has_filters; /* it has a clsact or ingress qdisc */
};

struct device_scan {
	struct facts *facts;
	size_t nr;
	size_t capacity;
	bool has_features; /* the kernel reports xdp_features */
};

/* dfwd's copy of an entry in the BPF map `devices`. */
struct bridged_device {
	uint32_t ifindex;
	struct dfw_device value;
	bool counted;	     /* `filters` is valid, until the kernel reports a change */
	uint32_t filters[2]; /* the number of its tc filters, at ingress and egress */
};

/* Lists are sorted by ifindex, which is the first member of their elements. */
static int compare_ifindex(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	if (x < y)
		return -1;
	return x > y;
}

static struct bridged_device *find_bridged(struct bridged_device *list, size_t nr, uint32_t ifindex)
{
	if (!nr)
		return NULL;
	return bsearch(&ifindex, list, nr, sizeof(*list), compare_ifindex);
}

static const struct bridged_device *known_device(const struct bridges *bridges, uint32_t ifindex)
{
	return find_bridged(bridges->known, bridges->nr_known, ifindex);
}

void paths_end(struct bridges *bridges)
{
	if (bridges->state)
		__atomic_fetch_add(&bridges->state->epoch, 1, __ATOMIC_SEQ_CST);
}

static struct facts *facts_of(const struct device_scan *scan, uint32_t ifindex)
{
	if (!scan->nr)
		return NULL;
	return bsearch(&ifindex, scan->facts, scan->nr, sizeof(*scan->facts), compare_ifindex);
}

/* ---- Links ----------------------------------------------------------------------------------- */

static void read_bridge(struct attributes data, struct facts *facts)
{
	facts->is_bridge = true;
	facts->filters_vlans = netlink_number(data, IFLA_BR_VLAN_FILTERING);
	facts->calls = (netlink_number(data, IFLA_BR_NF_CALL_IPTABLES) ? NETFILTER_IP4 : 0) |
		       (netlink_number(data, IFLA_BR_NF_CALL_IP6TABLES) ? NETFILTER_IP6 : 0);
	facts->ageing_ns = netlink_number(data, IFLA_BR_AGEING_TIME) * (SECOND_NS / 100);
}

/* A bridge port that does more than forward and learn is excluded from the bridge bypass. */
static bool only_forwards(struct attributes port)
{
	return netlink_number(port, IFLA_BRPORT_STATE) == BR_STATE_FORWARDING &&
	       netlink_number(port, IFLA_BRPORT_LEARNING) &&
	       !netlink_number(port, IFLA_BRPORT_MODE) /* hairpin */ &&
	       !netlink_number(port, IFLA_BRPORT_VLAN_TUNNEL) &&
	       !netlink_number(port, IFLA_BRPORT_LOCKED);
}

static int take_link(const struct nlmsghdr *header, void *data)
{
	const struct ifinfomsg *info = mnl_nlmsg_get_payload(header);
	const struct attributes link = netlink_attributes(header, sizeof(*info));
	const struct attributes kind = netlink_nest(link, IFLA_LINKINFO);
	struct device_scan *scan = data;
	struct facts *facts;

	if (header->nlmsg_type != RTM_NEWLINK)
		return MNL_CB_OK;
	if (ARRAY_GROW(&scan->facts, scan->nr, &scan->capacity, 64) < 0) {
		errno = ENOMEM;
		return MNL_CB_ERROR;
	}
	facts = &scan->facts[scan->nr++];
	*facts = (struct facts){.ifindex = (uint32_t)info->ifi_index,
				.master = netlink_number(link, IFLA_MASTER),
				.up = info->ifi_flags & IFF_UP && info->ifi_flags & IFF_RUNNING,
				.promiscuous = netlink_number(link, IFLA_PROMISCUITY),
				.is_tap = strcmp(netlink_text(kind, IFLA_INFO_KIND), "tun") == 0};
	snprintf(facts->name, sizeof(facts->name), "%s", netlink_text(link, IFLA_IFNAME));
	if (strcmp(netlink_text(kind, IFLA_INFO_KIND), "bridge") == 0)
		read_bridge(netlink_nest(kind, IFLA_INFO_DATA), facts);
	if (strcmp(netlink_text(kind, IFLA_INFO_SLAVE_KIND), "bridge") == 0)
		facts->forwards = only_forwards(netlink_nest(kind, IFLA_INFO_SLAVE_DATA));
	return MNL_CB_OK;
}

static int take_vlans(const struct nlmsghdr *header, void *data)
{
	const struct ifinfomsg *info = mnl_nlmsg_get_payload(header);
	const struct attributes link = netlink_attributes(header, sizeof(*info));
	const struct nlattr *vlans = netlink_find(link, IFLA_AF_SPEC), *nested;
	struct facts *facts = facts_of(data, (uint32_t)info->ifi_index);

	if (!facts || !vlans || header->nlmsg_type != RTM_NEWLINK)
		return MNL_CB_OK;
	mnl_attr_for_each_nested(nested, vlans)
	{
		const struct bridge_vlan_info *vlan = mnl_attr_get_payload(nested);

		if (mnl_attr_get_type(nested) == IFLA_BRIDGE_VLAN_INFO &&
		    vlan->flags & BRIDGE_VLAN_INFO_PVID)
			facts->pvid = vlan->vid;
	}
	return MNL_CB_OK;
}

static int scan_links(struct device_scan *scan)
{
	struct nlmsghdr *links = NETLINK_REQUEST(RTM_GETLINK, struct ifinfomsg);
	struct nlmsghdr *vlans =
		NETLINK_REQUEST(RTM_GETLINK, struct ifinfomsg, .ifi_family = AF_BRIDGE);
	int r = netlink_dump(NETLINK_ROUTE, links, take_link, scan);

	if (scan->nr)
		qsort(scan->facts, scan->nr, sizeof(*scan->facts), compare_ifindex);
	mnl_attr_put_u32(vlans, IFLA_EXT_MASK, RTEXT_FILTER_BRVLAN_COMPRESSED);
	if (r < 0)
		return r;
	return netlink_dump(NETLINK_ROUTE, vlans, take_vlans, scan);
}

/* ---- Traffic control ------------------------------------------------------------------------- */

/* Handles a qdisc from a netlink dump. Default qdiscs have no handle, and no limits or filters. */
static int take_discipline(const struct nlmsghdr *header, void *data)
{
	const struct tcmsg *discipline = mnl_nlmsg_get_payload(header);
	struct facts *facts = facts_of(data, (uint32_t)discipline->tcm_ifindex);
	const char *kind = netlink_text(netlink_attributes(header, sizeof(*discipline)), TCA_KIND);

	if (facts && discipline->tcm_parent == TC_H_CLSACT)
		facts->has_filters = true;
	else if (facts && discipline->tcm_handle && strcmp(kind, "noqueue") != 0 &&
		 strcmp(kind, "mq") != 0)
		facts->queues = true;
	return MNL_CB_OK;
}

/* Whether the device's ingress or egress has filters or programs besides ours. The kernel reports
 * changes of tc filters, but not of tcx programs. If in doubt, returns true. */
static bool shares_hooks(const struct facts *facts, struct bridged_device *device, uint32_t own)
{
	struct tcx_programs programs;
	struct tc_filters filters;

	for (int side = 0; side < 2 && !device->counted; side++) {
		filters.nr = 0;
		if (facts->has_filters && tc_filters_list(facts->ifindex, side, &filters) < 0)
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

/* Constants from <linux/netdev.h> of Linux 6.3, which older headers lack. */
#define NETDEV_FAMILY		"netdev"
#define NETDEV_DEV_GET		1
#define NETDEV_DEV_IFINDEX	1
#define NETDEV_DEV_XDP_FEATURES 3
#define NETDEV_XDP_NDO_XMIT	4

static int take_family(const struct nlmsghdr *header, void *data)
{
	*(uint32_t *)data =
		netlink_number(netlink_attributes(header, GENL_HDRLEN), CTRL_ATTR_FAMILY_ID);
	return MNL_CB_OK;
}

static int take_features(const struct nlmsghdr *header, void *data)
{
	const struct attributes all = netlink_attributes(header, GENL_HDRLEN);
	const struct nlattr *features = netlink_find(all, NETDEV_DEV_XDP_FEATURES);
	struct facts *facts = facts_of(data, netlink_number(all, NETDEV_DEV_IFINDEX));

	if (facts && features)
		facts->xdp_features = mnl_attr_get_u64(features);
	return MNL_CB_OK;
}

/* Kernels before 6.3 do not report features. We then assume that only taps take XDP frames. */
static int scan_features(struct device_scan *scan)
{
	struct nlmsghdr *request = NETLINK_REQUEST(GENL_ID_CTRL, struct genlmsghdr,
						   .cmd = CTRL_CMD_GETFAMILY, .version = 1);
	uint32_t family = 0;
	int r;

	mnl_attr_put_strz(request, CTRL_ATTR_FAMILY_NAME, NETDEV_FAMILY);
	r = netlink_ask(NETLINK_GENERIC, request, take_family, &family);
	if (r < 0) {
		if (r == -ENOENT)
			return 0;
		return r;
	}
	scan->has_features = true;
	request = NETLINK_REQUEST((uint16_t)family, struct genlmsghdr, .cmd = NETDEV_DEV_GET,
				  .version = 1);
	return netlink_dump(NETLINK_GENERIC, request, take_features, scan);
}

/* ---- Blockers -------------------------------------------------------------------------------- */

static const struct facts *bridge_facts(const struct device_scan *scan, const struct facts *facts)
{
	const struct facts *master = facts && facts->master ? facts_of(scan, facts->master) : NULL;

	if (master && master->is_bridge)
		return master;
	return NULL;
}

/* Returns why a bridge port cannot use the bypass. Sets *table if an nftables table is the
 * cause. */
static enum dfw_bypass_blocker port_blocker(const struct bridges *bridges,
					    const struct device_scan *scan,
					    struct bridged_device *device, const char **table)
{
	const struct facts *facts = facts_of(scan, device->ifindex);
	const struct facts *bridge = bridge_facts(scan, facts);
	enum dfw_bypass_blocker found;

	if (!bridge)
		return DFW_BYPASS_BLOCKER_NO_BRIDGE;
	if (!facts->up || !bridge->up)
		return DFW_BYPASS_BLOCKER_DOWN;
	if (!facts->forwards)
		return DFW_BYPASS_BLOCKER_PORT;
	if (bridge->ageing_ns <= HEARD_MARGIN_NS)
		return DFW_BYPASS_BLOCKER_HUB;
	if (bridge->promiscuous)
		return DFW_BYPASS_BLOCKER_PROMISCUOUS;
	found = netfilter_on_bridge(&bridges->netfilter, bridge->calls, table);
	if (found)
		return found;
	found = netfilter_on_device(&bridges->netfilter, facts->name, table);
	if (found)
		return found;
	if (shares_hooks(facts, device, 1))
		return DFW_BYPASS_BLOCKER_FILTER;
	return DFW_BYPASS_BLOCKER_NONE;
}

static enum dfw_bypass_blocker uplink_blocker(const struct bridges *bridges,
					      const struct device_scan *scan,
					      const struct uplink *uplink,
					      struct bridged_device *device, const char **table)
{
	enum dfw_bypass_blocker blocker =
		bridges->vports->instance->config.fast_path && uplink->fast
			? port_blocker(bridges, scan, device, table)
			: DFW_BYPASS_BLOCKER_OFF;

	/* XDP on a bond runs before the hooks of the bond's members. */
	for (size_t i = 0; !blocker && uplink->hook == DFW_UPLINK_NATIVE && i < scan->nr; i++) {
		const struct facts *member = &scan->facts[i];

		if (member->master != uplink->ifindex)
			continue;
		blocker = netfilter_on_device(&bridges->netfilter, member->name, table);
		if (!blocker && shares_hooks(member, &(struct bridged_device){}, 0))
			blocker = DFW_BYPASS_BLOCKER_FILTER;
	}
	return blocker;
}

/* Whether one of these devices is on the bridge, and can use the bypass. */
static bool any_unhindered(const struct bridged_device *list, size_t nr, uint32_t bridge)
{
	for (size_t i = 0; i < nr; i++)
		if (list[i].value.bridge == bridge && !list[i].value.blocker)
			return true;
	return false;
}

static void note_blocker(const struct object *object, struct uplink *uplink,
			 enum dfw_bypass_blocker blocker, const char *table)
{
	if (blocker == uplink->blocker && strcmp(table, uplink->table) == 0)
		return;
	uplink->blocker = blocker;
	snprintf(uplink->table, sizeof(uplink->table), "%s", table);
	uplink_publish(object, uplink);
	log_info("uplink %s: %s%s", uplink->name,
		 blocker ? "no bridge bypass: " : "bridge bypass is on",
		 bypass_blocker_text(blocker));
}

/* Finds what keeps each device from using the bypass. The list has the uplinks first, then the
 * vports. */
static void find_blockers(const struct bridges *bridges, const struct device_scan *scan,
			  struct uplink *const *uplinks, size_t nr_uplinks,
			  struct bridged_device *list, size_t nr)
{
	const char *tables[DFW_MAX_UPLINKS], *unused;

	for (size_t i = 0; i < nr_uplinks; i++) {
		tables[i] = "";
		list[i].value.blocker =
			uplink_blocker(bridges, scan, uplinks[i], &list[i], &tables[i]);
	}
	for (size_t i = nr_uplinks; i < nr; i++) {
		if (any_unhindered(list, nr_uplinks, list[i].value.bridge))
			list[i].value.blocker = port_blocker(bridges, scan, &list[i], &unused);
		else
			list[i].value.blocker = DFW_BYPASS_BLOCKER_NO_UPLINK;
	}
	for (size_t i = 0; i < nr_uplinks; i++) {
		struct dfw_device *device = &list[i].value;

		if (!device->blocker &&
		    !any_unhindered(list + nr_uplinks, nr - nr_uplinks, device->bridge))
			device->blocker = DFW_BYPASS_BLOCKER_NO_VPORT;
		note_blocker(bridges->object, uplinks[i], device->blocker, tables[i]);
	}
	for (size_t i = 0; i < nr; i++)
		if (!list[i].value.blocker)
			list[i].value.flags |= DFW_DEVICE_FAST;
}

/* ---- The map `devices` ----------------------------------------------------------------------- */

static bool takes_xdp_frames(const struct device_scan *scan, const struct facts *facts)
{
	if (facts->queues) /* XDP would bypass the queue */
		return false;
	if (scan->has_features)
		return facts->xdp_features & NETDEV_XDP_NDO_XMIT;
	return facts->is_tap;
}

/* Returns until when XDP may redirect frames to the device. A tap always accepts them. A veth does
 * so only while its peer is set up for XDP, which can change at any time. */
static uint64_t xmit_until(const struct device_scan *scan, const struct facts *facts,
			   uint64_t now_ns)
{
	if (!takes_xdp_frames(scan, facts))
		return 0;
	if (facts->is_tap)
		return UINT64_MAX;
	return now_ns + LEASE_NS;
}

static struct dfw_device describe(const struct device_scan *scan, uint32_t ifindex, uint8_t index,
				  uint64_t now_ns)
{
	const struct facts *facts = facts_of(scan, ifindex);
	const struct facts *bridge = bridge_facts(scan, facts);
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
	device.xmit_until_ns = xmit_until(scan, facts, now_ns);
	return device;
}

/* A renewed lease is not a change, but gaining or losing the lease is. */
static bool same_device(const struct dfw_device *a, const struct dfw_device *b)
{
	return a->heard_ns == b->heard_ns && a->bridge == b->bridge && a->pvid == b->pvid &&
	       a->flags == b->flags && a->index == b->index &&
	       !a->xmit_until_ns == !b->xmit_until_ns;
}

static struct bridged_device list_entry(const struct bridges *bridges,
					const struct device_scan *scan, uint32_t ifindex,
					uint8_t index, uint64_t now_ns)
{
	const struct bridged_device *known = known_device(bridges, ifindex);
	struct bridged_device device = {.ifindex = ifindex};

	if (known && !bridges->dirty)
		device = *known;
	device.value = describe(scan, ifindex, index, now_ns);
	return device;
}

static struct bridged_device *list_devices(const struct bridges *bridges,
					   const struct device_scan *scan, size_t *nr)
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
		list[nr_uplinks++] = list_entry(bridges, scan, uplink->ifindex,
						DFW_OUTCOME_INDEX_UPLINK(uplink->number), now_ns);
	}
	*nr = nr_uplinks;
	if (!nr_uplinks)
		return list;
	for (size_t i = 0; i < vports->nr; i++)
		if (vports->list[i]->ifindex && !spec_is_host(vports->list[i]->spec))
			list[(*nr)++] = list_entry(bridges, scan, vports->list[i]->ifindex,
						   DFW_OUTCOME_INDEX_VPORTS, now_ns);
	find_blockers(bridges, scan, uplinks, nr_uplinks, list, *nr);
	qsort(list, *nr, sizeof(*list), compare_ifindex);
	return list;
}

/* Updates the BPF map `devices`. Sets *changed if the caller must invalidate the cached bypass
 * paths. */
static int write_devices(struct bridges *bridges, struct bridged_device *list, size_t nr,
			 bool *changed)
{
	int r = 0;

	for (size_t i = 0; i < bridges->nr_known && r == 0; i++) {
		uint32_t ifindex = bridges->known[i].ifindex;

		if (find_bridged(list, nr, ifindex))
			continue;
		r = map_remove(bridges->object->devices, &ifindex);
		*changed = true;
	}
	for (size_t i = 0; i < nr && r == 0; i++) {
		const struct bridged_device *known = known_device(bridges, list[i].ifindex);

		if (known && memcmp(&known->value, &list[i].value, sizeof(known->value)) == 0)
			continue;
		r = map_put(bridges->object->devices, &list[i].ifindex, &list[i].value);
		*changed |= !known || !same_device(&known->value, &list[i].value);
	}
	return r;
}

/* ---- Stations -------------------------------------------------------------------------------- */

/* Copies the bridges' forwarding databases (FDB) to the datapath. The datapath learns MACs itself,
 * but misses those from before its start, static entries, and bridge ports without its hooks. */

#define TICK_NS 10000000ULL /* a tick of nda_cacheinfo: the kernel's USER_HZ is 100 */

/* An entry of a bridge's forwarding database. */
struct fdb_entry {
	struct dfw_fdb_key key;
	uint32_t ifindex;
	uint64_t age_ns;
	bool fixed; /* static: it does not age */
	bool ours;  /* the MAC is the host's own */
};

static bool read_fdb_entry(const struct nlmsghdr *header, struct fdb_entry *entry)
{
	const struct ndmsg *neighbour = mnl_nlmsg_get_payload(header);
	const struct attributes all = netlink_attributes(header, sizeof(*neighbour));
	const struct nda_cacheinfo *times = netlink_value(all, NDA_CACHEINFO, sizeof(*times));
	const void *mac = netlink_value(all, NDA_LLADDR, sizeof(entry->key.mac));

	*entry = (struct fdb_entry){
		.key = {.bridge = netlink_number(all, NDA_MASTER),
			.vlan = (uint16_t)netlink_number(all, NDA_VLAN)},
		.ifindex = (uint32_t)neighbour->ndm_ifindex,
		.age_ns = times ? times->ndm_updated * TICK_NS : 0,
		.fixed = neighbour->ndm_state & NUD_NOARP,
		.ours = neighbour->ndm_state & NUD_PERMANENT,
	};
	if (mac)
		memcpy(entry->key.mac, mac, sizeof(entry->key.mac));
	return neighbour->ndm_family == AF_BRIDGE && entry->key.bridge && mac;
}

/* Returns when the bridge last saw the entry's MAC. A static entry never ages. */
static uint64_t last_seen_ns(const struct fdb_entry *entry)
{
	const uint64_t now_ns = monotonic_ns();

	if (entry->fixed)
		return INT64_MAX;
	if (entry->age_ns >= now_ns)
		return 0;
	return now_ns - entry->age_ns;
}

static void put_fdb_entry(struct bridges *bridges, const struct fdb_entry *entry)
{
	const struct dfw_fdb_entry station = {
		.ifindex = entry->ifindex,
		.epoch = __atomic_load_n(&bridges->state->fdb_epoch, __ATOMIC_SEQ_CST),
		.heard_ns = last_seen_ns(entry),
	};

	map_put(bridges->object->fdb, &entry->key, &station);
}

static int take_entry(const struct nlmsghdr *header, void *data)
{
	struct bridges *bridges = data;
	struct fdb_entry entry;

	if (header->nlmsg_type == RTM_NEWNEIGH && read_fdb_entry(header, &entry) && !entry.ours &&
	    known_device(bridges, entry.ifindex))
		put_fdb_entry(bridges, &entry);
	return MNL_CB_OK;
}

/* Copies all entries. Errors are only logged, since the datapath also learns by itself. */
static void fdb_scan(struct bridges *bridges)
{
	/* For this dump the kernel accepts either a struct ndmsg or a struct ifinfomsg, and tells
	 * them apart by their size. */
	struct nlmsghdr *request =
		NETLINK_REQUEST(RTM_GETNEIGH, struct ndmsg, .ndm_family = AF_BRIDGE);
	int r = netlink_dump(NETLINK_ROUTE, request, take_entry, bridges);

	if (r < 0)
		log_errno(r, "cannot read the bridges' tables");
}

/* Handles an rtnetlink message about an FDB entry. */
static void fdb_news(struct bridges *bridges, const struct nlmsghdr *header)
{
	bool gone = header->nlmsg_type == RTM_DELNEIGH, known, there;
	struct dfw_fdb_entry station;
	struct fdb_entry entry;

	if (!bridges->state || !read_fdb_entry(header, &entry))
		return;
	known = map_get(bridges->object->fdb, &entry.key, &station) == 0;
	there = known && station.ifindex == entry.ifindex;
	if (known && (gone ? there : !there || entry.ours)) {
		map_remove(bridges->object->fdb, &entry.key);
		paths_end(bridges);
	}
	if (!gone && !entry.ours && !there && known_device(bridges, entry.ifindex))
		put_fdb_entry(bridges, &entry);
}

/* ---- All of it ------------------------------------------------------------------------------- */

/* Invalidates all bypass paths and the datapath's FDB. The datapath may have learned MACs that the
 * bridge refused, for example in a VLAN that the bridge port lacked. */
static void end_all(struct bridges *bridges)
{
	if (bridges->state)
		__atomic_fetch_add(&bridges->state->fdb_epoch, 1, __ATOMIC_SEQ_CST);
	paths_end(bridges);
}

static void switch_paths(const struct bridges *bridges, bool any)
{
	__atomic_store_n(&bridges->state->on, any, __ATOMIC_SEQ_CST);
}

/* Sets the time until which the datapath may use the bridge bypass. */
static void grant_paths(const struct bridges *bridges, uint64_t until_ns)
{
	if (bridges->state)
		__atomic_store_n(&bridges->state->until_s, (until_ns + SECOND_NS - 1) / SECOND_NS,
				 __ATOMIC_SEQ_CST);
}

/* Scans all devices and updates `devices`. Sets *changed if any differ. */
static int refresh_devices(struct bridges *bridges, bool *changed)
{
	struct device_scan scan = {};
	struct bridged_device *list = NULL;
	size_t nr = 0;
	int r = scan_links(&scan);

	if (r == 0)
		r = netlink_dump(NETLINK_ROUTE, NETLINK_REQUEST(RTM_GETQDISC, struct tcmsg),
				 take_discipline, &scan);
	if (r == 0)
		r = scan_features(&scan);
	if (r == 0 && bridges->dirty)
		r = netfilter_read_chains(&bridges->netfilter, bridges->vports->instance->name);
	if (r == 0) {
		list = list_devices(bridges, &scan, &nr);
		r = list ? write_devices(bridges, list, nr, changed) : -ENOMEM;
	}
	free(scan.facts);
	if (r < 0) {
		free(list);
		/* -EINTR: a list has changed while the kernel sent it. */
		if (r == -EINTR)
			return r;
		return fail_errno(r, "cannot read the devices and their bridges");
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

/* Suspends the bridge bypass until the next scan has checked all devices. */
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
	/* The bypass needs an uplink. Without one, a scan of all devices would change nothing. */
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
		/* Invalidate the paths again: a packet in flight during the change may have added
		 * one. */
		end_all(bridges);
		fdb_scan(bridges);
	}
	if (!bridges->dirty)
		grant_paths(bridges, now_ns + LEASE_NS);
}

/* ---- Netlink messages ------------------------------------------------------------------------ */

/* Whether a message may concern one of our devices. One about a shared tc block names no device. */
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
	const void *payload = mnl_nlmsg_get_payload(header);
	struct bridges *bridges = data;
	uint32_t ifindex = 0;

	switch (header->nlmsg_type) {
	case RTM_NEWNEIGH:
	case RTM_DELNEIGH:
		if (((const struct ndmsg *)payload)->ndm_family == AF_BRIDGE)
			fdb_news(bridges, header);
		return MNL_CB_OK;
	case RTM_NEWLINK:
	case RTM_DELLINK:
		ifindex = (uint32_t)((const struct ifinfomsg *)payload)->ifi_index;
		/* Update the rules that block devices without a vport (guards). They may be
		 * blocking this device although it needs no vport. */
		bridges->guard_dirty = true;
		break;
	case RTM_NEWQDISC:
	case RTM_DELQDISC:
	case RTM_NEWTFILTER:
	case RTM_DELTFILTER:
	case RTM_DELCHAIN:
		ifindex = (uint32_t)((const struct tcmsg *)payload)->tcm_ifindex;
		break;
	case RTM_NEWVLAN:
	case RTM_DELVLAN:
		ifindex = ((const struct br_vlan_msg *)payload)->ifindex;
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

static int note_known(const void *ifindex, const void *value, void *data)
{
	struct bridges *bridges = data;

	if (bridges->nr_known < DFW_MAX_VPORTS + DFW_MAX_UPLINKS)
		bridges->known[bridges->nr_known++] =
			(struct bridged_device){.ifindex = *(const uint32_t *)ifindex,
						.value = *(const struct dfw_device *)value};
	return 0;
}

/* Reads the entries that the previous dfwd left in `devices`. */
static int read_known(struct bridges *bridges)
{
	int r;

	bridges->known = calloc(DFW_MAX_VPORTS + DFW_MAX_UPLINKS, sizeof(*bridges->known));
	if (!bridges->known)
		return -ENOMEM;
	r = map_each(bridges->object->devices, note_known, bridges);
	qsort(bridges->known, bridges->nr_known, sizeof(*bridges->known), compare_ifindex);
	return r;
}

int bridges_open(struct bridges *bridges)
{
	int vlans = RTNLGRP_BRVLAN, r;

	bridges->state = map_mmap(bridges->object->path_state, sizeof(*bridges->state));
	r = bridges->state ? read_known(bridges) : -errno;
	if (r == 0)
		r = netlink_watch(NETLINK_ROUTE, RTMGRP_LINK | RTMGRP_NEIGH | RTMGRP_TC,
				  &bridges->socket);
	if (r == 0 && mnl_socket_setsockopt(bridges->socket, NETLINK_ADD_MEMBERSHIP, &vlans,
					    sizeof(vlans)) < 0)
		r = -errno;
	if (r == 0)
		r = netfilter_open(&bridges->netfilter);
	if (r < 0)
		return fail_errno(r, "cannot watch the bridges");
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
		munmap(bridges->state, sizeof(*bridges->state));
	bridges->state = NULL;
	netlink_close(&bridges->socket);
	free(TAKE_PTR(bridges->known));
}
