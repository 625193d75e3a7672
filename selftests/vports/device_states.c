// SPDX-License-Identifier: GPL-2.0
/*
 * Checks what dfw concludes from the kernel's description of a device: whether its programs are in
 * place, and whether a guest is behind it. The test writes these descriptions itself, since the
 * simulated kernel has no routes, no packet sockets and no filters of other software.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>

#include <bpf/bpf.h>
#include <linux/if_ether.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>

#include "libdfw/model/vports/link_table.h"
#include "libdfw/pins/hook_state.h"
#include "libdfw/pins/view.h"
#include "selftests/support/check.h"
#include "common/system/netlink.h"

#define REPLACE(name, type, parameters...) \
	type __wrap_##name(parameters);    \
	type __wrap_##name(parameters)
#define UNUSED __attribute__((unused))

#define MESSAGE_BYTES 512
#define DEVICE	      7
#define OUR_MAP	      100

/* ---- Programs and filters -------------------------------------------------------------------- */

enum program { NO_PROGRAM, OUT, IN, OUT_OF_OTHER_INSTANCE, BLOCKER, HELPER, FOREIGN };

static const char *const program_names[] = {
	[OUT] = "dfw_out",	     [IN] = "dfw_in",	    [OUT_OF_OTHER_INSTANCE] = "dfw_out",
	[BLOCKER] = BLOCKER_PROGRAM, [HELPER] = "dfw_help", [FOREIGN] = "cil_from_guest",
};

struct filter {
	uint32_t handle; /* 0: the end of the list */
	enum program program;
	const char *action; /* of a u32 filter; NULL: the filter is cls_bpf */
	uint32_t chain;
	bool indirect; /* its program's result is no verdict */
};

#define MAIN(program) {FILTER_MAIN, program}
#define U32(kind)     {1, .action = kind}
#define RETURN	      {FILTER_RETURN, HELPER}
#define VETH	      .veth = {{MAIN(OUT), RETURN}, {MAIN(IN), RETURN}}

/* Lists are for the ingress and for the egress. */
static const struct device {
	const char *name;
	enum hook_fault wanted;
	enum hook_layout layout;
	enum program tcx[2][3];
	struct filter filters[2][5];
	bool ingress_qdisc;
	struct filter veth[2][3]; /* of the redirect veth, which exists if it has any */
	bool veth_is_down, no_table, table_is_dormant, chain_is_elsewhere;
	int lost_rules;
} *device,
	devices[] = {
		{"both programs are in place", HOOK_OK, .tcx = {{OUT, FOREIGN}, {HELPER, IN}}},
		{"a direction without a program is missing", HOOK_MISSING, .tcx = {{OUT}}},
		{"...also the other direction", HOOK_MISSING, .tcx = {{}, {IN}}},
		{"swapped programs are missing", HOOK_MISSING, .tcx = {{IN}, {OUT}}},
		{"...except on a macvtap", HOOK_OK, HOOKS_REVERSED, .tcx = {{IN}, {OUT}}},
		{"another instance's program does not count", HOOK_MISSING,
		 .tcx = {{OUT_OF_OTHER_INSTANCE}, {IN}}},
		{"a foreign program comes first", HOOK_NOT_FIRST, .tcx = {{FOREIGN, OUT}, {IN}}},
		{"a blocker comes first", HOOK_BLOCKER, .tcx = {{OUT}, {BLOCKER, IN}}},
		{"a blocker in one direction does not hide that the other is open", HOOK_MISSING,
		 .tcx = {{}, {BLOCKER}}},
		{"a blocker behind a foreign program blocks nothing", HOOK_MISSING,
		 .tcx = {{FOREIGN, BLOCKER}, {BLOCKER}}},

		{"both filters are in place", HOOK_OK,
		 .filters = {{MAIN(OUT), U32("mirred")}, {{FILTER_MAIN_AGAIN, IN}}}},
		{"a foreign tcx program runs before any filter", HOOK_NOT_FIRST, .tcx = {{FOREIGN}},
		 .filters = {{MAIN(OUT)}, {MAIN(IN)}}},
		{"a foreign filter comes first", HOOK_NOT_FIRST,
		 .filters = {{U32("police"), MAIN(OUT)}, {MAIN(IN)}}},
		{"...but not from another chain", HOOK_OK,
		 .filters = {{{1, FOREIGN, .chain = 1}, MAIN(OUT)}, {MAIN(IN)}}},
		{"our filter has another program", HOOK_REPLACED,
		 .filters = {{MAIN(OUT)}, {{FILTER_MAIN_AGAIN, FOREIGN}}}},
		{"...or its result is no verdict", HOOK_REPLACED,
		 .filters = {{{FILTER_MAIN, OUT, .indirect = true}}, {MAIN(IN)}}},
		{"an ingress qdisc has replaced clsact", HOOK_WRONG_QDISC, .ingress_qdisc = true},

		{"a redirect veth works beside a rate limit", HOOK_OK, VETH,
		 .filters = {{U32("police")}}},
		{"...but not beside a filter that redirects, in any chain", HOOK_NOT_FIRST, VETH,
		 .filters = {{{1, .action = "mirred", .chain = 1}}}},
		{"...or beside a foreign program", HOOK_NOT_FIRST, VETH,
		 .filters = {{{1, FOREIGN}}}},
		{"the veth lacks the way back", HOOK_NO_FORWARDING,
		 .veth = {{MAIN(OUT)}, {MAIN(IN), RETURN}}},
		{"the veth is down", HOOK_NO_FORWARDING, VETH, .veth_is_down = true},
		{"its table is gone", HOOK_NO_FORWARDING, VETH, .no_table = true},
		{"its table is dormant", HOOK_NO_FORWARDING, VETH, .table_is_dormant = true},
		{"its chains are on another device", HOOK_NO_FORWARDING, VETH,
		 .chain_is_elsewhere = true},
		{"its table has lost a rule", HOOK_NO_FORWARDING, VETH, .lost_rules = 1},
		{"frames may skip the veth after our program", HOOK_OK, VETH,
		 .filters = {{{FILTER_ENTER, HELPER},
			      {FILTER_SHORTCUT, OUT},
			      {FILTER_LEAVE, HELPER}}}},
		{"...but not without it", HOOK_MISSING, VETH,
		 .filters = {{{FILTER_ENTER, HELPER}, {FILTER_LEAVE, HELPER}}}},
};

REPLACE(bpf_prog_query, int, int ifindex UNUSED, enum bpf_attach_type type, uint32_t flags UNUSED,
	uint32_t *attach_flags UNUSED, uint32_t *ids, uint32_t *nr)
{
	const enum program *programs = device->tcx[type == TCX_SIDE(true)];

	for (*nr = 0; programs[*nr]; ++*nr)
		ids[*nr] = programs[*nr];
	return 0;
}

static enum program opened;

REPLACE(bpf_prog_get_fd_by_id, int, uint32_t id)
{
	opened = id;
	return open("/dev/null", O_RDONLY | O_CLOEXEC);
}

REPLACE(bpf_obj_get_info_by_fd, int, int fd UNUSED, struct bpf_prog_info *info,
	uint32_t *bytes UNUSED)
{
	uint32_t *maps = (uint32_t *)(uintptr_t)info->map_ids; // NOLINT: bpf(2) takes a number

	strcpy(info->name, program_names[opened]);
	maps[0] = OUR_MAP + 1;
	maps[1] = opened == OUT || opened == IN ? OUR_MAP : OUR_MAP + 2;
	return 0;
}

REPLACE(if_indextoname, char *, unsigned int ifindex, char *name)
{
	if (ifindex != DEVICE && !device->veth[0][0].handle)
		return NULL;
	return strcpy(name, "tap0");
}

static void answer_filter(const struct filter *filter, mnl_cb_t take, void *data)
{
	const struct tcmsg header = {.tcm_handle = filter->handle,
				     .tcm_info = TC_H_MAKE(1 << 16, htons(ETH_P_ALL))};
	uint32_t buffer[MESSAGE_BYTES] = {};
	struct nlmsghdr *message = netlink_request(buffer, RTM_NEWTFILTER, &header, sizeof(header));
	struct nlattr *options;

	mnl_attr_put_strz(message, TCA_KIND, filter->action ? "u32" : "bpf");
	mnl_attr_put_u32(message, TCA_CHAIN, filter->chain);
	options = mnl_attr_nest_start(message, TCA_OPTIONS);
	if (filter->action) {
		mnl_attr_put_strz(message, TCA_U32_ACT, filter->action);
	} else {
		mnl_attr_put_u32(message, TCA_BPF_ID, filter->program);
		mnl_attr_put_u32(message, TCA_BPF_FLAGS,
				 filter->indirect ? 0 : TCA_BPF_FLAG_ACT_DIRECT);
	}
	mnl_attr_nest_end(message, options);
	take(message, data);
}

static void answer_filters(const struct tcmsg *asked, mnl_cb_t take, void *data)
{
	const bool egress = TC_H_MIN(asked->tcm_parent) == TC_H_MIN_EGRESS;
	const struct filter *filter = device->veth[egress];

	if (asked->tcm_ifindex == DEVICE)
		filter = device->filters[egress];
	for (; filter->handle; filter++)
		answer_filter(filter, take, data);
}

static int answer_nftables(uint16_t type, mnl_cb_t take, void *data)
{
	uint32_t buffer[MESSAGE_BYTES] = {};
	struct nlmsghdr *message;
	struct nlattr *hook;

	if (device->no_table)
		return -ENOENT;
	if (type == NFT_MSG_GETTABLE) {
		message = redirect_veth_request(buffer, NFT_MSG_NEWTABLE, 0);
		mnl_attr_put_u32(message, NFTA_TABLE_FLAGS,
				 htonl(device->table_is_dormant ? NFT_TABLE_F_DORMANT : 0));
		take(message, data);
	} else if (type == NFT_MSG_GETCHAIN) {
		message = redirect_veth_request(buffer, NFT_MSG_NEWCHAIN, 0);
		hook = mnl_attr_nest_start(message, NFTA_CHAIN_HOOK);
		mnl_attr_put_strz(message, NFTA_HOOK_DEV,
				  device->chain_is_elsewhere ? "tap1" : "tap0");
		mnl_attr_nest_end(message, hook);
		take(message, data);
	} else {
		message = redirect_veth_request(buffer, NFT_MSG_NEWRULE, 0);
		for (int i = device->lost_rules; i < REDIRECT_VETH_RULES; i++)
			take(message, data);
	}
	return 0;
}

REPLACE(netlink_ask, int, int bus, struct nlmsghdr *request, mnl_cb_t take, void *data)
{
	const struct ifinfomsg link = {.ifi_flags = device->veth_is_down ? 0 : IFF_UP};
	uint32_t buffer[MESSAGE_BYTES] = {};
	struct nlmsghdr *message;

	if (bus == NETLINK_NETFILTER)
		return answer_nftables(NFNL_MSG_TYPE(request->nlmsg_type), take, data);
	if (request->nlmsg_type == RTM_GETLINK) {
		message = netlink_request(buffer, RTM_NEWLINK, &link, sizeof(link));
	} else {
		message = netlink_request(buffer, RTM_NEWQDISC, &(struct tcmsg){},
					  sizeof(struct tcmsg));
		mnl_attr_put_strz(message, TCA_KIND, device->ingress_qdisc ? "ingress" : "clsact");
	}
	take(message, data);
	return 0;
}

static void test_hooks(void)
{
	for (device = devices; device < devices + ARRAY_SIZE(devices); device++) {
		TEST(device->name)
		{
			struct hook_probe probe = {.maps = {OUR_MAP}};

			CHECK(hook_check(&probe, DEVICE, device->layout) == (int)device->wanted);
			/* The second check uses the probe's cache. */
			CHECK(hook_check(&probe, DEVICE, device->layout) == (int)device->wanted);
		}
	}
}

/* ---- Guests ---------------------------------------------------------------------------------- */

enum route { NO_ROUTE, SUBNET, LINK_LOCAL, MULTICAST, DEFAULT, ADVERTISED_DEFAULT, MULTIPATH };

#define TAP	       .kind = "tun", .tap = true, .ethernet = true
#define PEER_OF(index) .kind = "veth", .ethernet = true, .lower = (index)

/* A device's ifindex is its place here, from 1 on. */
static const struct role {
	const char *name;
	bool is_guest;
	struct link_event link;
	enum route route;
	uint16_t socket; /* the protocol of its raw packet socket; 0: it has none */
} roles[] = {
	{"a veth between two bridges has no guest", false,
	 .link = {PEER_OF(2), .on = LINK_ON_BRIDGE}},
	{"...at either end", false, .link = {PEER_OF(1), .on = LINK_ON_OVS}},
	{"a veth on a bridge has a guest if its peer has only routes of the link", true,
	 .link = {PEER_OF(4), .on = LINK_ON_BRIDGE}},
	{"...and that peer has none", false, .link = {PEER_OF(3)}, .route = LINK_LOCAL},
	{"a veth on a bridge has no guest if the host uses its peer", false,
	 .link = {PEER_OF(6), .on = LINK_ON_BRIDGE}},
	{"...nor has that peer", false, .link = {PEER_OF(5)}, .route = SUBNET, .socket = ETH_P_ALL},
	{"a veth on a switch in user space has a guest", true, .link = {PEER_OF(8)},
	 .route = MULTICAST, .socket = ETH_P_ALL},
	{"...and a socket for one protocol is no switch", false, .link = {PEER_OF(7)},
	 .socket = ETH_P_ARP},
	{"a port of Open vSwitch has a guest despite a stray route", true,
	 .link = {PEER_OF(10), .promiscuous = true}, .route = SUBNET, .socket = ETH_P_ALL},
	{"...and its peer has none", false, .link = {PEER_OF(9)}},
	{"a tap on a bridge has a guest", true, .link = {TAP, .on = LINK_ON_BRIDGE},
	 .route = DEFAULT},
	{"a routed tap has a guest", true, .link = {TAP}, .route = SUBNET},
	{"...even if it has advertised a default route", true, .link = {TAP},
	 .route = ADVERTISED_DEFAULT},
	{"a tap with the host's default route has none", false, .link = {TAP}, .route = DEFAULT},
	{"...also as the second hop of a multipath route", false, .link = {TAP},
	 .route = MULTIPATH},
	{"a macvtap has a guest despite a default route", true,
	 .link = {.kind = "macvtap", .ethernet = true, .reversed = true, .lower = 99},
	 .route = DEFAULT},
	{"a member of a bond has no guest", false, .link = {TAP, .on = LINK_ON_OTHER}},
	{"a device that carries the host's frames has none", false, .link = {TAP, .host = "why"}},
	{"a device without Ethernet has none", false, .link = {.kind = "tun"}},
	{"an internal port of Open vSwitch has none", false,
	 .link = {TAP, .name = "ovs-netdev", .promiscuous = true}},
	{"...but its port with a socket has one", true, .link = {TAP, .promiscuous = true},
	 .socket = ETH_P_ALL},
};

/* Lists the devices backwards, since the kernel promises no order. */
REPLACE(links_list, int, link_handler take, void *data)
{
	for (uint32_t ifindex = ARRAY_SIZE(roles); ifindex > 0; ifindex--) {
		struct link_event link = roles[ifindex - 1].link;

		link.ifindex = ifindex;
		take(&link, data);
	}
	return 0;
}

REPLACE(links_index, uint32_t, const char *name)
{
	for (uint32_t i = 0; i < ARRAY_SIZE(roles); i++)
		if (streq(roles[i].link.name, name))
			return i + 1;
	return 0;
}

/* Gives the text of /proc/net/packet. */
REPLACE(fopen, FILE *, const char *path UNUSED, const char *mode UNUSED)
{
	FILE *file = fmemopen(NULL, 4096, "w+");

	fputs("sk RefCnt Type Proto Iface R Rmem User Inode\n", file);
	for (size_t ifindex = ARRAY_SIZE(roles); ifindex > 0; ifindex--)
		if (roles[ifindex - 1].socket)
			fprintf(file, "0 3 %d %04x %zu 1 0 0 1\n", SOCK_RAW,
				roles[ifindex - 1].socket, ifindex);
	fseek(file, 0, SEEK_SET);
	return file;
}

static void answer_route(enum route route, int ifindex, mnl_cb_t take, void *data)
{
	static const uint8_t destinations[][16] = {
		[SUBNET] = {0xfd}, [LINK_LOCAL] = {0xfe, 0x80}, [MULTICAST] = {0xff}};
	const struct rtnexthop hops[] = {{sizeof(*hops), .rtnh_ifindex = 99},
					 {sizeof(*hops), .rtnh_ifindex = ifindex}};
	const struct rtmsg header = {
		.rtm_family = AF_INET6,
		.rtm_dst_len = route < DEFAULT ? 64 : 0,
		.rtm_protocol = route == ADVERTISED_DEFAULT ? RTPROT_RA : RTPROT_STATIC,
	};
	uint32_t buffer[MESSAGE_BYTES] = {};
	struct nlmsghdr *message = netlink_request(buffer, RTM_NEWROUTE, &header, sizeof(header));

	if (route < DEFAULT)
		mnl_attr_put(message, RTA_DST, sizeof(destinations[route]), destinations[route]);
	if (route == MULTIPATH)
		mnl_attr_put(message, RTA_MULTIPATH, sizeof(hops), hops);
	else
		mnl_attr_put_u32(message, RTA_OIF, (uint32_t)ifindex);
	take(message, data);
}

REPLACE(netlink_dump, int, int bus, struct nlmsghdr *request, mnl_cb_t take, void *data)
{
	if (bus == NETLINK_NETFILTER)
		return answer_nftables(NFT_MSG_GETRULE, take, data);
	if (request->nlmsg_type == RTM_GETTFILTER) {
		answer_filters(mnl_nlmsg_get_payload(request), take, data);
		return 0;
	}
	for (size_t i = 0; i < ARRAY_SIZE(roles); i++)
		if (roles[i].route)
			answer_route(roles[i].route, (int)i + 1, take, data);
	return 0;
}

static void test_guests(void)
{
	_cleanup_link_table_ struct link_table table = {};

	CHECK(link_table_read(&table) == 0);
	for (uint32_t i = 0; i < ARRAY_SIZE(roles); i++) {
		TEST(roles[i].name)
		{
			const struct link_event *link = link_table_find(&table, i + 1);

			CHECK(link && link_is_guest(&table, link) == roles[i].is_guest);
		}
	}
}

int main(void)
{
	test_hooks();
	test_guests();
	return check_done();
}
