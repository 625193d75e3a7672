// SPDX-License-Identifier: GPL-2.0
/* On kernels without tcx, filters a device's frames on a separate veth, so that the device's
 * ingress qdisc stays free for rate limits. */
#include <arpa/inet.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>

#include <linux/if_ether.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/pkt_cls.h>
#include <linux/rtnetlink.h>
#include <linux/veth.h>

#include <dfw/vport.h>

#include "loader/hooks/redirect_veth.h"
#include "loader/hooks/filters.h"
#include "loader/hooks/instructions.h"
#include "loader/kernel/nft_hold.h"
#include "common/system/netlink.h"
#include "common/base/util.h"

#define PEER_INDEX     (DFW_REDIRECT_VETH_INDEX | DFW_REDIRECT_VETH_INDEX >> 1)
#define CHAIN_PRIORITY (-1000) /* before the priorities that nftables has names for */

/* skb->mark of a frame from the VM, between the device's ingress qdisc and its ingress hook. */
#define MARK_PASSED 0x5f3e7ec1
/* A word of skb->cb that dfw_out does not use has this value within the shortcut. skb->mark must
 * reach dfw_out unchanged, or a frame that returns from an inspector would be sent there again. */
#define ENTERED_WORD 2
#define ENTERED	     0x5f3e7ec0

/* ---- The veth -------------------------------------------------------------------------------- */

/* Describes one end of the veth. Its MTU is too small for IPv6, so the host sends nothing on it.
 * Forwarded frames are not checked against that MTU. */
static void put_veth_end(struct nlmsghdr *request, uint32_t ifindex, bool peer)
{
	struct ifinfomsg *info = mnl_nlmsg_put_extra_header(request, sizeof(*info));
	char name[IF_NAMESIZE];

	info->ifi_index = (int)(ifindex | (peer ? PEER_INDEX : DFW_REDIRECT_VETH_INDEX));
	info->ifi_flags = IFF_NOARP | (peer ? 0 : IFF_UP);
	info->ifi_change = IFF_NOARP | IFF_UP;
	snprintf(name, sizeof(name), "dfw%u%s", ifindex, peer ? "p" : "");
	mnl_attr_put_strz(request, IFLA_IFNAME, name);
	mnl_attr_put_u32(request, IFLA_MTU, ETH_MIN_MTU);
}

/* Creates the veth pair, or only brings it up if it exists. */
static int make_redirect_veth(uint32_t ifindex)
{
	char buffer[512] = {};
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	struct nlattr *info, *data, *peer;
	int r;

	request->nlmsg_type = RTM_NEWLINK;
	put_veth_end(request, ifindex, false);
	if (redirect_veth_exists(ifindex))
		return netlink_ask(NETLINK_ROUTE, request, NULL, NULL);
	request->nlmsg_flags = NLM_F_CREATE | NLM_F_EXCL;
	info = mnl_attr_nest_start(request, IFLA_LINKINFO);
	mnl_attr_put_strz(request, IFLA_INFO_KIND, "veth");
	data = mnl_attr_nest_start(request, IFLA_INFO_DATA);
	peer = mnl_attr_nest_start(request, VETH_INFO_PEER);
	put_veth_end(request, ifindex, true);
	mnl_attr_nest_end(request, peer);
	mnl_attr_nest_end(request, data);
	mnl_attr_nest_end(request, info);
	r = netlink_ask(NETLINK_ROUTE, request, NULL, NULL);
	if (r == -EOPNOTSUPP)
		return NO_VETH;
	if (r == -EEXIST && redirect_veth_exists(ifindex))
		return 0;
	return r;
}

int redirect_veth_make(uint32_t ifindex)
{
	int r = ifindex & PEER_INDEX ? -ERANGE : make_redirect_veth(ifindex);

	if (r == 0 && ingress_qdisc_of(ifindex | DFW_REDIRECT_VETH_INDEX) == QDISC_INGRESS)
		r = ingress_qdisc_delete(ifindex | DFW_REDIRECT_VETH_INDEX);
	if (r < 0)
		return r;
	r = clsact_create(ifindex | DFW_REDIRECT_VETH_INDEX);
	if (r == -EEXIST)
		return 0;
	return r;
}

static int delete_redirect_veth(uint32_t ifindex)
{
	struct nlmsghdr *request =
		NETLINK_REQUEST(RTM_DELLINK, struct ifinfomsg,
				.ifi_index = (int)(ifindex | DFW_REDIRECT_VETH_INDEX));
	int r = netlink_ask(NETLINK_ROUTE, request, NULL, NULL);

	if (r == -ENODEV)
		return 0;
	return r;
}

/* ---- The table ------------------------------------------------------------------------------- */

static void put_chain(struct nft_batch *batch, bool egress, const char *device, int priority)
{
	struct nlmsghdr *chain = nft_batch_put(batch, NFT_MSG_NEWCHAIN, NLM_F_CREATE);
	struct nlattr *hook;

	mnl_attr_put_strz(chain, NFTA_CHAIN_NAME, redirect_veth_chains[egress]);
	mnl_attr_put_strz(chain, NFTA_CHAIN_TYPE, "filter");
	mnl_attr_put_u32(chain, NFTA_CHAIN_POLICY, htonl(NF_DROP));
	hook = mnl_attr_nest_start(chain, NFTA_CHAIN_HOOK);
	mnl_attr_put_u32(chain, NFTA_HOOK_HOOKNUM,
			 htonl(egress ? NF_NETDEV_EGRESS : NF_NETDEV_INGRESS));
	mnl_attr_put_u32(chain, NFTA_HOOK_PRIORITY, htonl((uint32_t)priority));
	mnl_attr_put_strz(chain, NFTA_HOOK_DEV, device);
	mnl_attr_nest_end(chain, hook);
}

/* A rule of nftables is a list of expressions. Ours pass their values in one register. */
struct expression {
	enum { END, GET_MARK, SET_MARK, LOAD, EQUALS, FORWARD, ACCEPT } kind;
	uint32_t value; /* for LOAD and EQUALS */
};

static const struct expression_form {
	const char *name;
	struct {
		uint16_t attribute;
		uint32_t value;
	} numbers[2];
	uint16_t data; /* the attribute for the value or the verdict */
} expression_forms[] = {
	[GET_MARK] = {"meta", {{NFTA_META_KEY, NFT_META_MARK}, {NFTA_META_DREG, NFT_REG_1}}, 0},
	[SET_MARK] = {"meta", {{NFTA_META_KEY, NFT_META_MARK}, {NFTA_META_SREG, NFT_REG_1}}, 0},
	[LOAD] = {"immediate", {{NFTA_IMMEDIATE_DREG, NFT_REG_1}}, NFTA_IMMEDIATE_DATA},
	[EQUALS] = {"cmp", {{NFTA_CMP_SREG, NFT_REG_1}, {NFTA_CMP_OP, NFT_CMP_EQ}}, NFTA_CMP_DATA},
	[FORWARD] = {"fwd", {{NFTA_FWD_SREG_DEV, NFT_REG_1}}, 0},
	[ACCEPT] = {"immediate", {{NFTA_IMMEDIATE_DREG, NFT_REG_VERDICT}}, NFTA_IMMEDIATE_DATA},
};

static void put_expression_data(struct nlmsghdr *rule, const struct expression *expression)
{
	struct nlattr *data = mnl_attr_nest_start(rule, expression_forms[expression->kind].data);

	if (expression->kind == ACCEPT) {
		struct nlattr *verdict = mnl_attr_nest_start(rule, NFTA_DATA_VERDICT);

		mnl_attr_put_u32(rule, NFTA_VERDICT_CODE, htonl(NF_ACCEPT));
		mnl_attr_nest_end(rule, verdict);
	} else {
		mnl_attr_put_u32(rule, NFTA_DATA_VALUE, expression->value);
	}
	mnl_attr_nest_end(rule, data);
}

static void put_chain_rule(struct nft_batch *batch, bool egress, const struct expression *one)
{
	struct nlmsghdr *rule = nft_batch_put(batch, NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND);
	struct nlattr *list;

	mnl_attr_put_strz(rule, NFTA_RULE_CHAIN, redirect_veth_chains[egress]);
	list = mnl_attr_nest_start(rule, NFTA_RULE_EXPRESSIONS);
	for (; one->kind != END; one++) {
		const struct expression_form *form = &expression_forms[one->kind];
		struct nlattr *element = mnl_attr_nest_start(rule, NFTA_LIST_ELEM), *data;

		mnl_attr_put_strz(rule, NFTA_EXPR_NAME, form->name);
		data = mnl_attr_nest_start(rule, NFTA_EXPR_DATA);
		for (size_t i = 0; i < ARRAY_SIZE(form->numbers) && form->numbers[i].attribute; i++)
			mnl_attr_put_u32(rule, form->numbers[i].attribute,
					 htonl(form->numbers[i].value));
		if (form->data)
			put_expression_data(rule, one);
		mnl_attr_nest_end(rule, data);
		mnl_attr_nest_end(rule, element);
	}
	mnl_attr_nest_end(rule, list);
}

/* Completes and commits a table whose ingress and egress chains both forward to the veth's egress.
 * Frames from the VM get DFW_MARK_TURN, for which our program there moves them to the veth's
 * ingress. The held copy comes first, and leaves MARK_PASSED for the original to see. */
static int commit_table(struct nft_batch *batch, uint32_t ifindex, bool is_held)
{
	const uint32_t veth = ifindex | DFW_REDIRECT_VETH_INDEX;
	const uint32_t mark = is_held ? MARK_PASSED : 0;
	const int priority = is_held ? CHAIN_PRIORITY - 1 : CHAIN_PRIORITY;
	const struct expression rules[REDIRECT_VETH_RULES][6] = {
		{{GET_MARK, 0}, {EQUALS, MARK_PASSED}, {LOAD, mark}, {SET_MARK, 0}, {ACCEPT, 0}},
		{{LOAD, DFW_MARK_TURN}, {SET_MARK, 0}, {LOAD, veth}, {FORWARD, 0}},
		{{LOAD, veth}, {FORWARD, 0}},
	};
	char device[IF_NAMESIZE];
	int r;

	if (!if_indextoname(ifindex, device)) {
		nft_batch_abort(batch);
		return -ENODEV;
	}
	put_chain(batch, false, device, priority);
	put_chain(batch, true, device, priority);
	for (size_t i = 0; i < REDIRECT_VETH_RULES; i++)
		put_chain_rule(batch, i == REDIRECT_VETH_RULES - 1, rules[i]);
	r = nft_batch_commit(batch);
	if (r < 0 && !if_indextoname(ifindex, device))
		return -ENODEV;
	return r;
}

static int write_redirect_veth_table(uint32_t ifindex)
{
	char table[REDIRECT_VETH_TABLE_LEN];
	struct nft_batch batch;

	nft_batch_begin(&batch, NFPROTO_NETDEV, redirect_veth_table(ifindex, table));
	nft_batch_put(&batch, NFT_MSG_NEWTABLE, NLM_F_CREATE);
	return commit_table(&batch, ifindex, false);
}

static int commit_held_table(struct nft_batch *batch, void *ifindex)
{
	return commit_table(batch, *(const uint32_t *)ifindex, true);
}

int redirect_veth_hold(uint32_t ifindex)
{
	char table[REDIRECT_VETH_TABLE_LEN];

	return nft_hold_written(NFPROTO_NETDEV, redirect_veth_table(ifindex, table),
				commit_held_table, &ifindex);
}

/* ---- The filters ----------------------------------------------------------------------------- */

#define SET_SMALL_FILTER(ifindex, egress, role, name, program) \
	set_small_filter(ifindex, egress, role, LOAD_INSTRUCTIONS(name, program))

static int set_small_filter(uint32_t ifindex, bool egress, enum filter_role role, int loaded)
{
	_cleanup_close_ int program = loaded;

	if (program < 0)
		return program;
	return tc_filter_set(ifindex, egress, role, program);
}

int redirect_veth_connect(uint32_t ifindex)
{
	const struct bpf_insn to_vm[] = {
		INSN_SET(BPF_REG_1, ifindex),
		INSN_SET(BPF_REG_2, 0),
		INSN_CALL(BPF_FUNC_redirect),
		INSN_EXIT,
	};
	const struct bpf_insn from_vm[] = {
		INSN_SET(BPF_REG_2, MARK_PASSED), INSN_STORE_FIELD(mark, BPF_REG_2),
		INSN_SET(BPF_REG_1, ifindex),	  INSN_SET(BPF_REG_2, BPF_F_INGRESS),
		INSN_CALL(BPF_FUNC_redirect),	  INSN_EXIT,
	};
	const uint32_t veth = ifindex | DFW_REDIRECT_VETH_INDEX;
	int r = SET_SMALL_FILTER(veth, true, FILTER_RETURN, "dfw_return", to_vm);

	if (r == 0)
		r = SET_SMALL_FILTER(veth, false, FILTER_RETURN, "dfw_return", from_vm);
	if (r < 0 || redirect_veth_forwards(ifindex) > 0)
		return r;
	r = write_redirect_veth_table(ifindex);
	if (r < 0)
		return r;
	return redirect_veth_hold(ifindex);
}

int redirect_veth_remove(uint32_t ifindex)
{
	char table[REDIRECT_VETH_TABLE_LEN];
	struct nft_batch batch;
	int r = redirect_veth_shortcut_end(ifindex);

	if (r < 0)
		return r;
	nft_release(NFPROTO_NETDEV, redirect_veth_table(ifindex, table));
	nft_batch_begin(&batch, NFPROTO_NETDEV, table);
	r = nft_batch_commit(&batch);
	if (r < 0 && r != NO_NFTABLES)
		return r;
	return delete_redirect_veth(ifindex);
}

/* Runs dfw_out in the device's own ingress qdisc, so that a frame meets the policer only once.
 * Other software may replace that qdisc at any time, which loses the filters added so far.
 * FILTER_LEAVE is therefore added first, and passes only frames that have met FILTER_ENTER, which
 * is added last. */
static int add_shortcut(uint32_t ifindex, int program)
{
	const struct bpf_insn enter[] = {
		INSN_SET(BPF_REG_0, TC_ACT_OK),
		INSN_LOAD_FIELD(BPF_REG_2, mark),
		INSN_SKIP(BPF_JEQ, BPF_REG_2, MARK_PASSED, 3), /* it comes back from the veth */
		INSN_SET(BPF_REG_2, ENTERED),
		INSN_STORE_FIELD(cb[ENTERED_WORD], BPF_REG_2),
		INSN_SET(BPF_REG_0, TC_ACT_UNSPEC),
		INSN_EXIT,
	};
	const struct bpf_insn leave[] = {
		INSN_LOAD_FIELD(BPF_REG_2, cb[ENTERED_WORD]),
		INSN_SKIP(BPF_JNE, BPF_REG_2, ENTERED, 2),
		INSN_SET(BPF_REG_2, MARK_PASSED),
		INSN_STORE_FIELD(mark, BPF_REG_2),
		INSN_SET(BPF_REG_2, 0),
		INSN_STORE_FIELD(cb[ENTERED_WORD], BPF_REG_2),
		INSN_SET(BPF_REG_0, TC_ACT_UNSPEC),
		INSN_EXIT,
	};
	int r = SET_SMALL_FILTER(ifindex, false, FILTER_LEAVE, "dfw_leave", leave);

	if (r == 0)
		r = tc_filter_set(ifindex, false, FILTER_SHORTCUT, program);
	if (r < 0)
		return r;
	return SET_SMALL_FILTER(ifindex, false, FILTER_ENTER, "dfw_enter", enter);
}

int redirect_veth_shortcut(uint32_t ifindex, int program)
{
	struct tc_filters filters;
	int r = tc_filters_list(ifindex, false, &filters);

	if (r < 0 || !tc_filters_find(&filters, FILTER_FOREIGN) ||
	    (tc_filters_find(&filters, FILTER_ENTER) && tc_filters_find(&filters, FILTER_LEAVE)))
		return r;
	r = redirect_veth_shortcut_end(ifindex);
	if (r < 0)
		return r;
	return add_shortcut(ifindex, program);
}

int redirect_veth_shortcut_end(uint32_t ifindex)
{
	int r = tc_filter_remove(ifindex, false, FILTER_LEAVE);

	if (r == 0)
		r = tc_filter_remove(ifindex, false, FILTER_ENTER);
	if (r < 0)
		return r;
	return tc_filter_remove(ifindex, false, FILTER_SHORTCUT);
}
