// SPDX-License-Identifier: GPL-2.0
/* Finds out whether XDP sees an uplink's frames as the vports do, and whether it can answer. */
#include <errno.h>

#include <linux/genetlink.h>
#include <linux/if_link.h>
#include <linux/rtnetlink.h>

#include "common/base/clock.h"
#include "common/base/file.h"
#include "libdfw/model/vports/links.h"
#include "common/system/netlink.h"
#include "common/base/util.h"
#include "loader/hooks/xdp_lease.h"

#define LEASE_NS (4 * SECOND_NS)

/* Constants from <linux/netdev.h> of Linux 6.3, which older headers lack. */
#define NETDEV_FAMILY		"netdev"
#define NETDEV_DEV_GET		1
#define NETDEV_DEV_IFINDEX	1
#define NETDEV_DEV_XDP_FEATURES 3
#define NETDEV_XDP_NDO_XMIT	4

/* A missing file counts as zero, and an unreadable one does not. */
static bool sysctl_is_set(const char *path)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	const int r = file_read(path, 4096, &text, &bytes);

	if (r < 0)
		return r != -ENOENT;
	return text[0] != '0';
}

static int take_netfilter_calls(const struct nlmsghdr *header, void *calls)
{
	const struct attributes link = netlink_attributes(header, sizeof(struct ifinfomsg));
	const struct attributes bridge =
		netlink_nest(netlink_nest(link, IFLA_LINKINFO), IFLA_INFO_DATA);

	*(bool *)calls = netlink_number(bridge, IFLA_BR_NF_CALL_IPTABLES) ||
			 netlink_number(bridge, IFLA_BR_NF_CALL_IP6TABLES);
	return MNL_CB_OK;
}

/* NAT changes a reply on its way across such a bridge, so XDP would not find its flow. */
static bool bridge_is_tracked(uint32_t bridge)
{
	struct nlmsghdr *request =
		NETLINK_REQUEST(RTM_GETLINK, struct ifinfomsg, .ifi_index = (int)bridge);
	bool calls = true;

	if (!sysctl_is_set("/proc/sys/net/netfilter/nf_conntrack_count"))
		return false;
	if (sysctl_is_set("/proc/sys/net/bridge/bridge-nf-call-iptables") ||
	    sysctl_is_set("/proc/sys/net/bridge/bridge-nf-call-ip6tables"))
		return true;
	return netlink_ask(NETLINK_ROUTE, request, take_netfilter_calls, &calls) < 0 || calls;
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
