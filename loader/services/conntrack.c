// SPDX-License-Identifier: GPL-2.0
/* Reads from netfilter's connection tracking where DNAT has sent each connection. */
#include <arpa/inet.h>

#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "loader/services/conntrack.h"
#include "common/system/netlink.h"
#include "common/base/log.h"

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

static int take_conntrack_entry(const struct nlmsghdr *message, void *data)
{
	const struct attributes all = netlink_attributes(message, sizeof(struct nfgenmsg));
	const struct dfw_flow_key key = tuple_key(netlink_nest(all, CTA_TUPLE_ORIG));
	const struct dfw_flow_key reply = tuple_key(netlink_nest(all, CTA_TUPLE_REPLY));
	struct dfw_flow_key translated = key;
	struct conntrack *table = data;
	struct arena *arena = &table->arena;

	translated.remote = reply.local;
	translated.remote_port = reply.local_port;
	if (memcmp(&translated, &key, sizeof(key)) != 0)
		hash_table_add(arena, &table->by_key, arena_copy(arena, &key, sizeof(key)),
			       sizeof(key), arena_copy(arena, &translated, sizeof(key)));
	return MNL_CB_OK;
}

const struct dfw_flow_key *conntrack_translate(struct conntrack *table,
					       const struct dfw_flow_key *key)
{
	if (!table->is_read) {
		struct nlmsghdr *request = NETLINK_REQUEST(
			NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET, struct nfgenmsg, 0);
		const int r = netlink_dump(NETLINK_NETFILTER, request, take_conntrack_entry, table);

		if (r < 0)
			log_errno(r, "cannot read the endpoints of connections from conntrack");
		table->is_read = true;
		table->is_incomplete = r < 0;
	}
	return hash_table_find(&table->by_key, key, sizeof(*key));
}

void conntrack_forget(struct conntrack *table)
{
	arena_free(&table->arena);
	*table = (struct conntrack){};
}
