// SPDX-License-Identifier: GPL-2.0
/*
 * The datapath in an uplink's driver. It refuses and counts simple frames from the wire as their
 * vport would.
 *
 *	no flow, and a rule says drop		dropped
 *	no flow, a SYN of a flood		challenged
 *	all other frames			left to the vport's own hook
 *
 * A path (path.h) names the vport. One packet a second goes through the bridge to confirm it.
 */
#define DFW_XDP
#include "bpf/parse/context.h"
#include "bpf/maps.h"

#include "bpf/answer.h"
#include "bpf/fast_path.h"
#include "bpf/path.h"

/* Each uplink has its own program. On a bond, the frame's device is a slave and not the uplink. */
const volatile __u32 uplink_ifindex;
const volatile __u32 uplink_index;

static __always_inline const struct dfw_xdp_lease *own_lease(void)
{
	const __u32 index = uplink_index;

	return bpf_map_lookup_elem(&path_state, &index);
}

/* Some real-time kernels do not protect their per-CPU queue of redirected frames from preemption
 * (seen on 6.18). There XDP only drops. */
static __always_inline bool may_answer(void)
{
	const struct dfw_xdp_lease *lease = own_lease();

	return !packets_nest() && lease && lease->may_answer;
}

static __always_inline void count_outcome(__u32 outcome)
{
	const __u32 index = uplink_index;
	__u64 *frames = bpf_map_lookup_elem(&path_outcomes, &index);

	barrier_var(outcome); /* the verifier must see the bound on the register that is used */
	if (frames && outcome < DFW_OUTCOME_COUNT)
		frames[outcome]++;
}

/* Turns the SYN into a challenge. On false the frame is unchanged. */
DFW_STEP bool ask(struct xdp_md *ctx, struct packet *p)
{
	struct answer_frame frame = {};
	__u32 bytes;

	if (!p || !answerable(p) || !context_load(ctx, 0, &frame.ethernet, sizeof(frame.ethernet)))
		return false;
	bytes = ETHERNET_BYTES + answer_ip_bytes(p) + sizeof(struct tcp);
	answer_turn(&frame);
	answer_fill_ip(p, &frame, PROTOCOL_TCP, sizeof(struct tcp));
	answer_place_tcp(p, &frame, false);
	if (bpf_xdp_store_bytes(ctx, 0, &frame, bytes))
		return false;
	/* If this fails, the SYN's options remain as padding. */
	bpf_xdp_adjust_tail(ctx, (int)bytes - (int)context_bytes(ctx));
	return true;
}

/* Returns the vport's config, or NULL if the vport passes no packets now. */
static __always_inline const struct dfw_vport_config *ready_config(const struct packet *p)
{
	const struct dfw_vport_config *config = p ? vport_config(p->slot, p->bank) : NULL;

	return config && (config->flags & (DFW_VPORT_READY | DFW_VPORT_HELD)) == DFW_VPORT_READY
		       ? config
		       : NULL;
}

/* Decides a frame without a flow. `whole` is true if no VLAN tag was stripped from the frame; only
 * then can it be turned into a challenge. */
DFW_STEP enum dfw_outcome decide_new(struct xdp_md *ctx, struct packet *p, bool whole)
{
	const struct dfw_vport_config *config = ready_config(p);
	struct fast_ruling ruling;
	bool asks;

	if (!config)
		return DFW_OUTCOME_NOT_READY;
	if (config->flags & DFW_VPORT_CAPTURED)
		return DFW_OUTCOME_UNDECIDED;
	ruling = fast_judge(ctx, p, config);
	asks = ruling.reason == DFW_REASON_SYN_CHALLENGE;
	if (ruling.reason == DFW_REASON_PASSED || (asks && !(whole && may_answer())) ||
	    !fast_refuse(ctx, p, config, &ruling))
		return DFW_OUTCOME_UNDECIDED;
	return asks && ask(ctx, p) ? DFW_OUTCOME_ASKED : DFW_OUTCOME_DROPPED;
}

/* Parses a frame. Returns an enum dfw_outcome, or VERDICT_UNDECIDED if it seems to have no flow. */
DFW_STEP int parse_plain(struct xdp_md *ctx, struct packet *p)
{
	const struct dfw_vport_config *config = ready_config(p);
	struct ethernet ethernet;
	struct fast_path fast;

	if (!config)
		return DFW_OUTCOME_NOT_READY;
	/* The vport may have changed since the path was learnt, or another may have its slot. */
	if (!context_load(ctx, 0, &ethernet, sizeof(ethernet)) ||
	    !path_may_end_at(config, ethernet.destination))
		return DFW_OUTCOME_UNLEARNT;
	if (!fast_parse(ctx, &fast, p, config, DFW_IN))
		return DFW_OUTCOME_NOT_PLAIN;
	if (fast_may_pass(p, DFW_IN) && packet_flow(p))
		return DFW_OUTCOME_UNDECIDED;
	if (!fast_sum_ok(ctx, &fast, p, config, CHECKSUM_NONE))
		return DFW_OUTCOME_NOT_PLAIN;
	return VERDICT_UNDECIDED;
}

/* Decides a frame for its vport. The steps run one after the other, so they share the stack. */
static __always_inline enum dfw_outcome decide(struct xdp_md *ctx, struct packet *p, bool whole)
{
	const int outcome = parse_plain(ctx, p);

	return outcome == VERDICT_UNDECIDED ? decide_new(ctx, p, whole) : (enum dfw_outcome)outcome;
}

/* Like decide, for a frame whose tag the bridge would strip. Strips the tag first. */
static __always_inline enum dfw_outcome decide_untagged(struct xdp_md *ctx, struct packet *p,
							const struct ethernet *ethernet,
							struct vlan_tag tag)
{
	struct ethernet plain = *ethernet;
	void *data, *end;
	enum dfw_outcome outcome;

	plain.type = tag.type;
	if (bpf_xdp_adjust_head(ctx, VLAN_BYTES))
		return DFW_OUTCOME_TAGS;
	data = (void *)(long)ctx->data;
	end = (void *)(long)ctx->data_end;
	if (data + sizeof(plain) <= end)
		__builtin_memcpy(data, &plain, sizeof(plain));
	outcome = decide(ctx, p, false);
	if (outcome == DFW_OUTCOME_DROPPED)
		return outcome;
	/* Restore the tag. The headroom exists, because the frame was there before. */
	bpf_xdp_adjust_head(ctx, -VLAN_BYTES);
	data = (void *)(long)ctx->data;
	end = (void *)(long)ctx->data_end;
	if (data + sizeof(plain) + sizeof(tag) <= end) {
		__builtin_memcpy(data, ethernet, sizeof(*ethernet));
		__builtin_memcpy(data + sizeof(*ethernet), &tag, sizeof(tag));
	}
	return outcome;
}

/* DROPPED and ASKED (challenged) are verdicts. Any other result means that nothing has changed. */
static __always_inline enum dfw_outcome choose_outcome(struct xdp_md *ctx)
{
	const struct dfw_xdp_lease *lease = own_lease();
	const __u64 now_ns = context_now_ns();
	const void *data = context_data(ctx), *end = context_data_end(ctx);
	__u32 bytes = context_bytes(ctx);
	struct vlan_tag tag = {};
	struct ethernet ethernet;
	struct dfw_path_key key;
	struct packet *p;
	struct dfw_path path;
	__u16 vlan = 0;

	if (!lease || dfw_lease_blocker(lease, now_ns))
		return DFW_OUTCOME_OFF;
	if (data + sizeof(ethernet) + sizeof(tag) > end || data + bytes != end)
		return DFW_OUTCOME_MULTI_BUFFER;
	context_copy(&ethernet, data, sizeof(ethernet));
	if (ethernet.destination[0] & 1)
		return DFW_OUTCOME_GROUP;
	if (ethernet.type == bpf_htons(ETH_P_8021Q)) {
		context_copy(&tag, data + sizeof(ethernet), sizeof(tag));
		vlan = bpf_ntohs(tag.tci) & VLAN_VID_MASK;
		if (!vlan || (tag.type != bpf_htons(ETH_P_IP) && tag.type != bpf_htons(ETH_P_IPV6)))
			return DFW_OUTCOME_TAGS;
	} else if (ethernet.type != bpf_htons(ETH_P_IP) && ethernet.type != bpf_htons(ETH_P_IPV6)) {
		return DFW_OUTCOME_ETHERTYPE;
	}
	key = path_key(uplink_ifindex, vlan, ethernet.destination);
	if (!path_find(&key, now_ns, DFW_PATH_LIFETIME_NS, &path) || path.slot >= DFW_MAX_VPORTS)
		return DFW_OUTCOME_UNLEARNT;
	p = packet_enter(PACKET_INDEX_TRAFFIC, DFW_IN, path.slot);
	if (!p)
		return DFW_OUTCOME_NOT_READY;
	if (vlan == path.vlan)
		return decide(ctx, p, true);
	return path.vlan ? DFW_OUTCOME_TAGS : decide_untagged(ctx, p, &ethernet, tag);
}

SEC("xdp")
int dfw_xdp(struct xdp_md *ctx)
{
	enum dfw_outcome outcome;

	preemption_disable();
	outcome = choose_outcome(ctx);
	count_outcome(outcome);
	preemption_enable();
	switch (outcome) {
	case DFW_OUTCOME_ASKED:
		/* Not XDP_TX: veth leaves such frames in its ring unless its peer has a program. */
		return bpf_redirect(ctx->ingress_ifindex, 0);
	case DFW_OUTCOME_DROPPED:
		return XDP_DROP;
	default:
		return XDP_PASS;
	}
}

char LICENSE[] SEC("license") = "GPL";
