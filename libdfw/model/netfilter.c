// SPDX-License-Identifier: GPL-2.0
/* Reads netfilter's connection tracking table. */
#include <arpa/inet.h>
#include <string.h>

#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "common/system/netlink.h"
#include "libdfw/model/netfilter.h"

struct connection_walk {
	netfilter_visitor *each;
	void *data;
};

static struct dfw_addr tuple_address(struct attributes ip, uint16_t v4_type, uint16_t v6_type)
{
	struct dfw_addr address = {.bytes = {[10] = 0xff, 0xff}};
	const void *v4 = netlink_value(ip, v4_type, 4), *v6 = netlink_value(ip, v6_type, 16);

	if (v4)
		memcpy(&address.bytes[12], v4, 4);
	else if (v6)
		memcpy(address.bytes, v6, 16);
	return address;
}

/* Returns a tuple as the key that its sender has. */
static struct dfw_flow_key tuple_key(struct attributes tuple)
{
	const struct attributes ip = netlink_nest(tuple, CTA_TUPLE_IP);
	const struct attributes l4 = netlink_nest(tuple, CTA_TUPLE_PROTO);

	return (struct dfw_flow_key){
		.local = tuple_address(ip, CTA_IP_V4_SRC, CTA_IP_V6_SRC),
		.remote = tuple_address(ip, CTA_IP_V4_DST, CTA_IP_V6_DST),
		.local_port = ntohs((uint16_t)netlink_number(l4, CTA_PROTO_SRC_PORT)),
		.remote_port = ntohs((uint16_t)netlink_number(l4, CTA_PROTO_DST_PORT)),
		.protocol = (uint8_t)netlink_number(l4, CTA_PROTO_NUM),
	};
}

static int visit_connection(const struct nlmsghdr *message, void *data)
{
	const struct attributes all = netlink_attributes(message, sizeof(struct nfgenmsg));
	const struct attributes tcp =
		netlink_nest(netlink_nest(all, CTA_PROTOINFO), CTA_PROTOINFO_TCP);
	const bool is_closed =
		netlink_number(tcp, CTA_PROTOINFO_TCP_STATE) >= TCP_CONNTRACK_TIME_WAIT;
	const struct netfilter_connection connection = {
		.original = tuple_key(netlink_nest(all, CTA_TUPLE_ORIG)),
		.reply = tuple_key(netlink_nest(all, CTA_TUPLE_REPLY)),
		.is_live = ntohl(netlink_number(all, CTA_STATUS)) & IPS_ASSURED && !is_closed,
	};
	const struct connection_walk *walk = data;

	walk->each(&connection, walk->data);
	return MNL_CB_OK;
}

int netfilter_each_connection(netfilter_visitor *each, void *data)
{
	struct nlmsghdr *request =
		NETLINK_REQUEST(NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET, struct nfgenmsg, 0);
	struct connection_walk walk = {each, data};

	return netlink_dump(NETLINK_NETFILTER, request, visit_connection, &walk);
}
