// SPDX-License-Identifier: GPL-2.0
/* Finds out whether XDP sees an uplink's frames as the vports do, and whether it can answer. */
#include <errno.h>

#include <linux/genetlink.h>

#include "common/base/clock.h"
#include "libdfw/model/vports/links.h"
#include "common/system/netlink.h"
#include "common/base/util.h"
#include "loader/hooks/xdp_lease.h"
#include "loader/kernel/netfilter.h"

#define LEASE_NS (4 * SECOND_NS)

/* Constants from <linux/netdev.h> of Linux 6.3, which older headers lack. */
#define NETDEV_FAMILY		"netdev"
#define NETDEV_DEV_GET		1
#define NETDEV_DEV_IFINDEX	1
#define NETDEV_DEV_XDP_FEATURES 3
#define NETDEV_XDP_NDO_XMIT	4

/* NAT changes a reply on its way across such a bridge, so XDP would not find its flow. */
static bool bridge_is_tracked(uint32_t bridge)
{
	struct link_event link;

	if (!netfilter_tracks())
		return false;
	return netfilter_sees_bridges() || links_get(bridge, &link) < 0 || link.calls_netfilter;
}

static int take_family(const struct nlmsghdr *header, void *family)
{
	*(uint16_t *)family = (uint16_t)netlink_number(netlink_attributes(header, GENL_HDRLEN),
						       CTRL_ATTR_FAMILY_ID);
	return MNL_CB_OK;
}

static int take_features(const struct nlmsghdr *header, void *sends)
{
	const struct nlattr *features =
		netlink_find(netlink_attributes(header, GENL_HDRLEN), NETDEV_DEV_XDP_FEATURES);

	*(bool *)sends = features && mnl_attr_get_u64(features) & NETDEV_XDP_NDO_XMIT;
	return MNL_CB_OK;
}

/* A veth sends frames from XDP only while its peer is set up for that. Kernels before 6.3 do not
 * tell, and only a tap is known to send them. */
static bool sends_xdp_frames(const struct link_event *link)
{
	struct nlmsghdr *request = NETLINK_REQUEST(GENL_ID_CTRL, struct genlmsghdr,
						   .cmd = CTRL_CMD_GETFAMILY, .version = 1);
	uint16_t family = 0;
	bool sends = false;

	mnl_attr_put_strz(request, CTRL_ATTR_FAMILY_NAME, NETDEV_FAMILY);
	if (netlink_ask(NETLINK_GENERIC, request, take_family, &family) < 0)
		return streq(link->kind, "tun");
	request = NETLINK_REQUEST(family, struct genlmsghdr, .cmd = NETDEV_DEV_GET, .version = 1);
	mnl_attr_put_u32(request, NETDEV_DEV_IFINDEX, link->ifindex);
	return netlink_ask(NETLINK_GENERIC, request, take_features, &sends) == 0 && sends;
}

struct dfw_xdp_lease xdp_lease_of(uint32_t ifindex)
{
	struct dfw_xdp_lease lease = {.until_ns = monotonic_ns() + LEASE_NS};
	struct link_event link;

	if (links_get(ifindex, &link) < 0)
		lease.blocker = DFW_XDP_BLOCKER_UNWATCHED;
	else if (!link.bridge)
		lease.blocker = DFW_XDP_BLOCKER_NO_BRIDGE;
	else if (bridge_is_tracked(link.bridge))
		lease.blocker = DFW_XDP_BLOCKER_BR_NETFILTER;
	else
		lease.may_answer = sends_xdp_frames(&link);
	return lease;
}
