// SPDX-License-Identifier: GPL-2.0
/* Reads which tc and tcx programs are attached to a device, and in which order.
 *
 * On kernels without tcx, a device may have a redirect veth. nftables forwards the device's frames
 * to that veth, which carries our filters, so that the device's ingress qdisc stays free for rate
 * limits. */
#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <linux/if_ether.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>

#include "libdfw/pins/hook_state.h"
#include "common/system/netlink.h"
#include "common/base/util.h"
#include "libdfw/pins/view.h"

static const struct {
	const char *name;
	const char *text;
} hook_faults[] = {
	[HOOK_OK] = {"ok", "dfw's programs are in place"},
	[HOOK_MISSING] = {"missing", "a program of dfw is not attached"},
	[HOOK_REPLACED] = {"replaced", "dfw's filter has another program"},
	[HOOK_NOT_FIRST] = {"not-first", "a program or filter of other software runs before dfw's"},
	[HOOK_WRONG_QDISC] = {"wrong-qdisc",
			      "an ingress qdisc has the place of dfw's clsact qdisc"},
	[HOOK_NO_FORWARDING] = {"no-forwarding",
				"the redirection to dfw's programs is interrupted"},
	[HOOK_BLOCKER] = {"blocked", "dfw drops all frames until the datapath is attached"},
};

const char *hook_fault_name(enum hook_fault fault)
{
	return hook_faults[fault].name;
}

const char *hook_fault_text(enum hook_fault fault)
{
	return hook_faults[fault].text;
}

/* ---- tcx and filters ------------------------------------------------------------------------- */

int tcx_list(uint32_t ifindex, bool egress, struct tcx_programs *programs)
{
	int r;

	programs->nr = ARRAY_SIZE(programs->ids);
	r = bpf_prog_query((int)ifindex, TCX_SIDE(egress), 0, NULL, programs->ids, &programs->nr);
	if (r < 0)
		programs->nr = 0;
	if (r == -EINVAL || r == -EOPNOTSUPP)
		return 0;
	return r;
}

/* Tells by its handle whether a filter is ours, and which one. */
static enum filter_role role_of_filter(uint32_t handle)
{
	if (handle == FILTER_MAIN_AGAIN)
		return FILTER_MAIN;
	if (handle >= FILTER_FRONT && handle <= FILTER_MACVTAPS)
		return (enum filter_role)handle;
	return FILTER_FOREIGN;
}

/* Whether a filter has a tc action of this kind. Each classifier nests its actions differently, so
 * this searches the raw attributes for the name. */
static bool has_action(struct attributes options, const char *kind)
{
	return options.start &&
	       memmem(options.start, (size_t)(options.end - options.start), kind, strlen(kind) + 1);
}

/* Parses a tc filter. Returns false if frames reach it only by a jump from another filter. */
static bool read_tc_filter(const struct nlmsghdr *message, struct tc_filter *filter)
{
	const struct tcmsg *tc = mnl_nlmsg_get_payload(message);
	const struct attributes all = netlink_attributes(message, sizeof(*tc));
	const struct attributes options = netlink_nest(all, TCA_OPTIONS);
	const bool bpf = strcmp(netlink_text(all, TCA_KIND), "bpf") == 0;
	const uint32_t chain = netlink_number(all, TCA_CHAIN);

	*filter = (struct tc_filter){
		.priority = TC_H_MAJ(tc->tcm_info) >> 16,
		.handle = tc->tcm_handle,
		.shares = bpf && TC_H_MIN(tc->tcm_info) == htons(ETH_P_ALL),
	};
	if (bpf && !tc->tcm_handle)
		return false; /* only the header entry of a priority, not a filter */
	if (filter->shares && !chain)
		filter->role = role_of_filter(filter->handle);
	if (filter->shares && netlink_number(options, TCA_BPF_FLAGS) & TCA_BPF_FLAG_ACT_DIRECT)
		filter->program = netlink_number(options, TCA_BPF_ID);
	filter->redirects = filter->role == FILTER_FOREIGN &&
			    (bpf || has_action(options, "mirred") || has_action(options, "bpf"));
	return !chain;
}

bool filter_redirects(const struct nlmsghdr *message)
{
	struct tc_filter filter;

	read_tc_filter(message, &filter);
	return filter.redirects;
}

/* Adds a filter of the dump to the struct tc_filters. */
static int collect_tc_filter(const struct nlmsghdr *message, void *data)
{
	struct tc_filters *filters = data;
	struct tc_filter filter;
	const bool met = read_tc_filter(message, &filter);
	const size_t capacity =
		ARRAY_SIZE(filters->list) - (filter.role == FILTER_FOREIGN ? 16 : 0);

	filters->redirects |= filter.redirects;
	if (met && filters->nr < capacity)
		filters->list[filters->nr++] = filter;
	return MNL_CB_OK;
}

int tc_filters_list(uint32_t ifindex, bool egress, struct tc_filters *filters)
{
	const uint32_t side = TC_H_MAKE(TC_H_CLSACT, egress ? TC_H_MIN_EGRESS : TC_H_MIN_INGRESS);
	struct nlmsghdr *request = NETLINK_REQUEST(RTM_GETTFILTER, struct tcmsg,
						   .tcm_ifindex = (int)ifindex, .tcm_parent = side);

	filters->nr = 0;
	filters->redirects = false;
	return netlink_dump(NETLINK_ROUTE, request, collect_tc_filter, filters);
}

const struct tc_filter *tc_filters_find(const struct tc_filters *filters, enum filter_role role)
{
	for (size_t i = 0; i < filters->nr; i++)
		if (filters->list[i].role == role)
			return &filters->list[i];
	return NULL;
}

/* Sets the int at `data` to the qdisc's enum ingress_qdisc. */
static int read_qdisc_kind(const struct nlmsghdr *message, void *data)
{
	const char *kind =
		netlink_text(netlink_attributes(message, sizeof(struct tcmsg)), TCA_KIND);

	if (strcmp(kind, "clsact") == 0)
		*(int *)data = QDISC_CLSACT;
	else if (strcmp(kind, "ingress") == 0)
		*(int *)data = QDISC_INGRESS;
	else
		*(int *)data = QDISC_NONE;
	return MNL_CB_OK;
}

int ingress_qdisc_of(uint32_t ifindex)
{
	struct nlmsghdr *request =
		NETLINK_REQUEST(RTM_GETQDISC, struct tcmsg, .tcm_ifindex = (int)ifindex,
				.tcm_handle = TC_H_MAJ(TC_H_INGRESS));
	int kind = QDISC_NONE, r;

	request->nlmsg_flags = NLM_F_ECHO;
	r = netlink_ask(NETLINK_ROUTE, request, read_qdisc_kind, &kind);
	if (r < 0 && r != -ENOENT)
		return r;
	return kind;
}

/* ---- The redirect veth ----------------------------------------------------------------------- */

const char *const redirect_veth_chains[2] = {"out", "in"};

const char *redirect_veth_table(uint32_t ifindex, char name[REDIRECT_VETH_TABLE_LEN])
{
	snprintf(name, REDIRECT_VETH_TABLE_LEN, REDIRECT_VETH_TABLE_PREFIX "%u", ifindex);
	return name;
}

struct nlmsghdr *redirect_veth_request(void *buffer, uint16_t type, uint16_t flags)
{
	const struct nfgenmsg header = {.nfgen_family = NFPROTO_NETDEV};
	struct nlmsghdr *request =
		netlink_request(buffer, NFNL_SUBSYS_NFTABLES << 8 | type, &header, sizeof(header));

	request->nlmsg_flags = NLM_F_REQUEST | flags;
	return request;
}

bool redirect_veth_exists(uint32_t ifindex)
{
	char name[IF_NAMESIZE];

	return ifindex && if_indextoname(ifindex | DFW_REDIRECT_VETH_INDEX, name);
}

/* Sets the bool at `data` to the device's IFF_UP. */
static int read_link_is_up(const struct nlmsghdr *message, void *data)
{
	const struct ifinfomsg *info = mnl_nlmsg_get_payload(message);

	*(bool *)data = info->ifi_flags & IFF_UP;
	return MNL_CB_OK;
}

/* Returns 1, 0 or a negative errno. A veth that is down drops all frames from the VM. */
static int redirect_veth_is_up(uint32_t ifindex)
{
	struct nlmsghdr *request =
		NETLINK_REQUEST(RTM_GETLINK, struct ifinfomsg,
				.ifi_index = (int)(ifindex | DFW_REDIRECT_VETH_INDEX));
	bool up = false;
	int r = netlink_ask(NETLINK_ROUTE, request, read_link_is_up, &up);

	if (r != 0)
		return r;
	return up;
}

/* Counts the parts of an nftables table that are as expected. */
struct table_parts {
	char device[IF_NAMESIZE];
	unsigned int nr;
};

/* Counts an active table, a chain on the right device, or any rule. */
static int count_table_part(const struct nlmsghdr *message, void *data)
{
	const struct attributes all = netlink_attributes(message, sizeof(struct nfgenmsg));
	struct table_parts *parts = data;

	switch (NFNL_MSG_TYPE(message->nlmsg_type)) {
	case NFT_MSG_NEWTABLE:
		if (!netlink_number(all, NFTA_TABLE_FLAGS))
			parts->nr++;
		break;
	case NFT_MSG_NEWCHAIN:
		if (strcmp(netlink_text(netlink_nest(all, NFTA_CHAIN_HOOK), NFTA_HOOK_DEV),
			   parts->device) == 0)
			parts->nr++;
		break;
	default:
		parts->nr++;
	}
	return MNL_CB_OK;
}

/* Asks for the table, for one of its chains, or for all its rules. */
static int count_table_parts(uint32_t ifindex, uint16_t type, const char *chain,
			     struct table_parts *parts)
{
	char buffer[256] = {}, table[REDIRECT_VETH_TABLE_LEN];
	struct nlmsghdr *request = redirect_veth_request(buffer, type, 0);

	/* NFTA_CHAIN_TABLE and NFTA_RULE_TABLE have the same value. */
	mnl_attr_put_strz(request, NFTA_TABLE_NAME, redirect_veth_table(ifindex, table));
	if (chain)
		mnl_attr_put_strz(request, NFTA_CHAIN_NAME, chain);
	if (type == NFT_MSG_GETRULE)
		return netlink_dump(NETLINK_NETFILTER, request, count_table_part, parts);
	return netlink_ask(NETLINK_NETFILTER, request, count_table_part, parts);
}

int redirect_veth_forwards(uint32_t ifindex)
{
	struct table_parts parts = {}, rules = {};
	int r = if_indextoname(ifindex, parts.device) ? 0 : -ENODEV;

	if (r == 0)
		r = count_table_parts(ifindex, NFT_MSG_GETTABLE, NULL, &parts);
	for (size_t i = 0; i < ARRAY_SIZE(redirect_veth_chains) && r == 0; i++)
		r = count_table_parts(ifindex, NFT_MSG_GETCHAIN, redirect_veth_chains[i], &parts);
	if (r == 0)
		r = count_table_parts(ifindex, NFT_MSG_GETRULE, NULL, &rules);
	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	return parts.nr == 1 + ARRAY_SIZE(redirect_veth_chains) && rules.nr == REDIRECT_VETH_RULES;
}

/* ---- Are our programs in place? -------------------------------------------------------------- */

int hook_probe_init(struct hook_probe *probe, const char *instance)
{
	/* A vport's programs use the first map, and an uplink's the second. */
	static const char *const pins[] = {"port_slots", "path_state"};
	char path[PATH_MAX], previous[INSTANCE_NAME_LEN + sizeof("%previous")];
	int r = 0;

	*probe = (struct hook_probe){};
	/* During an upgrade, a device may have only the previous build's programs. */
	snprintf(previous, sizeof(previous), "%s%%previous", instance);
	for (size_t i = 0; i < ARRAY_SIZE(probe->maps) && r == 0; i++) {
		const bool ours = i < ARRAY_SIZE(pins);
		_cleanup_close_ int map = bpf_obj_get(
			pin_path(ours ? instance : previous, pins[i % ARRAY_SIZE(pins)], path));
		struct bpf_map_info info = {};
		uint32_t bytes = sizeof(info);

		if (map >= 0)
			r = bpf_obj_get_info_by_fd(map, &info, &bytes);
		else if (ours)
			r = map;
		probe->maps[i] = info.id;
	}
	return r;
}

struct program_facts {
	char name[BPF_OBJ_NAME_LEN];
	uint32_t maps[64]; /* the kernel's MAX_USED_MAPS */
};

/* Reads a program's name and maps. If it has been unloaded meanwhile, the name is empty. */
static int read_program_facts(uint32_t id, struct program_facts *facts)
{
	_cleanup_close_ int fd = bpf_prog_get_fd_by_id(id);
	struct bpf_prog_info info = {.nr_map_ids = ARRAY_SIZE(facts->maps),
				     .map_ids = (uintptr_t)facts->maps};
	uint32_t bytes = sizeof(info);
	int r;

	*facts = (struct program_facts){};
	r = fd < 0 ? fd : bpf_obj_get_info_by_fd(fd, &info, &bytes);
	memcpy(facts->name, info.name, sizeof(facts->name));
	if (r == -ENOENT)
		return 0;
	return r;
}

bool program_is_named(uint32_t id, const char *prefix)
{
	struct program_facts facts;

	return read_program_facts(id, &facts) == 0 && !strncmp(facts.name, prefix, strlen(prefix));
}

/* Whether the programs that libxdp has pinned for its dispatcher are all foreign. */
static bool dispatches_only_others(uint32_t ifindex, uint32_t dispatcher)
{
	for (unsigned int i = 0;; i++) {
		struct bpf_prog_info info = {};
		_cleanup_close_ int fd = -1;
		char path[PATH_MAX];

		snprintf(path, sizeof(path), DFW_BPFFS "/xdp/dispatch-%u-%u/prog%u-prog", ifindex,
			 dispatcher, i);
		fd = bpf_obj_get(path);
		if (fd < 0)
			return i > 0 && fd == -ENOENT;
		if (bpf_obj_get_info_by_fd(fd, &info, &(uint32_t){sizeof(info)}) < 0 ||
		    streq(info.name, "dfw_xdp"))
			return false;
	}
}

bool xdp_is_lost(uint32_t ifindex, bool shared)
{
	LIBBPF_OPTS(bpf_xdp_query_opts, found);
	uint32_t id;

	if (bpf_xdp_query((int)ifindex, 0, &found) < 0)
		return false;
	id = found.drv_prog_id ? found.drv_prog_id : found.skb_prog_id;
	if (shared)
		return !program_is_named(id, "xdp_dispatcher") ||
		       dispatches_only_others(ifindex, id);
	return !program_is_named(id, "dfw_xdp");
}

/* Whether the program uses one of the instance's maps. */
static bool uses_instance(const struct hook_probe *probe, const struct program_facts *facts)
{
	for (size_t i = 0; i < ARRAY_SIZE(facts->maps) && facts->maps[i]; i++)
		for (size_t k = 0; k < ARRAY_SIZE(probe->maps); k++)
			if (facts->maps[i] == probe->maps[k])
				return true;
	return false;
}

/* Walks a device's ingress or egress programs in the order in which a frame passes them. */
struct side_walk {
	struct hook_probe *probe;
	enum hook_layout layout;
	bool egress;
	bool behind; /* a program or filter of other software came first */
};

/* Examines the next attached program. Returns an enum hook_fault; HOOK_MISSING means keep
 * looking. */
static int meet_program(struct side_walk *walk, uint32_t id)
{
	static const char *const names[HOOK_LAYOUTS][2] = {
		[HOOKS_VPORT] = {"dfw_out", "dfw_in"},
		[HOOKS_REVERSED] = {"dfw_in", "dfw_out"},
		[HOOKS_UPLINK] = {"dfw_wire_in", "dfw_wire_out"},
		[HOOKS_HOST] = {"dfw_host_in", "dfw_host_out"},
	};
	uint32_t *known = &walk->probe->known[walk->layout][walk->egress];
	struct program_facts facts = {};
	int r = id && id != *known ? read_program_facts(id, &facts) : 0;

	if (r < 0)
		return r;
	if (strcmp(facts.name, names[walk->layout][walk->egress]) == 0 &&
	    uses_instance(walk->probe, &facts))
		*known = id;
	if (id && id == *known)
		return walk->behind ? HOOK_NOT_FIRST : HOOK_OK;
	if (!walk->behind && strcmp(facts.name, BLOCKER_PROGRAM) == 0)
		return HOOK_BLOCKER;
	walk->behind |= strncmp(facts.name, OWN_PROGRAMS, strlen(OWN_PROGRAMS)) != 0;
	return HOOK_MISSING;
}

/* Examines the tcx programs of one direction. Returns as meet_program(). */
static int walk_tcx(struct side_walk *walk, uint32_t ifindex)
{
	struct tcx_programs programs;
	int r = tcx_list(ifindex, walk->egress, &programs), fault = HOOK_MISSING;

	for (uint32_t i = 0; i < programs.nr && fault == HOOK_MISSING; i++)
		fault = meet_program(walk, programs.ids[i]);
	if (r < 0)
		return r;
	return fault;
}

/* Examines the tc filters of one direction, and lists them in *filters. Returns as
 * meet_program(). */
static int walk_filters(struct side_walk *walk, uint32_t ifindex, struct tc_filters *filters)
{
	int r = tc_filters_list(ifindex, walk->egress, filters), fault = HOOK_MISSING;

	for (size_t i = 0; i < filters->nr && fault == HOOK_MISSING; i++)
		fault = meet_program(walk, filters->list[i].program);
	if (fault == HOOK_MISSING && tc_filters_find(filters, FILTER_MAIN))
		fault = HOOK_REPLACED;
	if (r < 0)
		return r;
	return fault;
}

/* Checks the ingress qdisc of a device with a redirect veth. A policer is harmless there, but a
 * filter that redirects is not. Our filters FILTER_ENTER and FILTER_LEAVE together let frames skip
 * the veth. If both are present, our datapath program must run directly before FILTER_LEAVE. */
static int check_shortcut(struct side_walk *walk, uint32_t ifindex)
{
	const struct tc_filter *leave;
	struct tc_filters filters;
	int r = tc_filters_list(ifindex, false, &filters);

	if (r < 0)
		return r;
	if (filters.redirects)
		return HOOK_NOT_FIRST;
	leave = tc_filters_find(&filters, FILTER_LEAVE);
	if (!leave || !tc_filters_find(&filters, FILTER_ENTER))
		return HOOK_OK;
	if (leave == filters.list)
		return HOOK_MISSING;
	return meet_program(walk, leave[-1].program);
}

/* Examines the filters of the device's redirect veth, and the forwarding to it and back. */
static int walk_redirect_veth(struct side_walk *walk, uint32_t ifindex)
{
	struct tc_filters filters;
	int r = walk_filters(walk, ifindex | DFW_REDIRECT_VETH_INDEX, &filters);

	if (r != HOOK_OK)
		return r;
	if (!tc_filters_find(&filters, FILTER_RETURN))
		return HOOK_NO_FORWARDING;
	if (!walk->egress)
		return check_shortcut(walk, ifindex);
	r = redirect_veth_forwards(ifindex);
	if (r > 0)
		r = redirect_veth_is_up(ifindex);
	if (r < 0)
		return r;
	if (r)
		return HOOK_OK;
	return HOOK_NO_FORWARDING;
}

enum redirect_veth { REDIRECT_VETH_UNKNOWN, REDIRECT_VETH_ABSENT, REDIRECT_VETH_PRESENT };

/* Returns the enum hook_fault of one direction, or a negative errno. *redirect_veth caches whether
 * the device has such a veth, for the other direction. */
static int check_hook_side(struct side_walk *walk, uint32_t ifindex,
			   enum redirect_veth *redirect_veth)
{
	struct tc_filters filters;
	int r = walk_tcx(walk, ifindex);

	if (r != HOOK_MISSING)
		return r;
	if (*redirect_veth == REDIRECT_VETH_UNKNOWN)
		*redirect_veth = redirect_veth_exists(ifindex) ? REDIRECT_VETH_PRESENT
							       : REDIRECT_VETH_ABSENT;
	if (*redirect_veth == REDIRECT_VETH_PRESENT && walk->layout != HOOKS_HOST)
		return walk_redirect_veth(walk, ifindex);
	r = walk_filters(walk, ifindex, &filters);
	if (r > HOOK_OK && r != HOOK_BLOCKER && ingress_qdisc_of(ifindex) == QDISC_INGRESS)
		return HOOK_WRONG_QDISC;
	return r;
}

int hook_check(struct hook_probe *probe, uint32_t ifindex, enum hook_layout layout)
{
	struct side_walk egress = {probe, layout, .egress = true};
	struct side_walk ingress = {probe, layout, .egress = false};
	enum redirect_veth redirect_veth = REDIRECT_VETH_UNKNOWN;
	int r = check_hook_side(&egress, ifindex, &redirect_veth), other;

	if (r != HOOK_OK && r != HOOK_BLOCKER)
		return r;
	other = check_hook_side(&ingress, ifindex, &redirect_veth);
	if (other == HOOK_OK)
		return r;
	return other;
}
