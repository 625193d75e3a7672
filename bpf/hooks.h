/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_HOOKS_H
#define DFW_BPF_HOOKS_H

#include "bpf/bypass.h"
#include "bpf/fast_path.h"
#include "bpf/own_host.h"
#include "bpf/parse/offload.h"
#include "bpf/reject.h"

/* Where a packet enters: finds the device's vport, tries the fast path, and hands the rest to the
 * slow path. */

/* Returns the slot of the device's vport, or DFW_MAX_VPORTS. */
static __always_inline __u32 vport_slot(__u32 ifindex)
{
	__u32 *slot = bpf_map_lookup_elem(&near_slots, &ifindex);

	if (likely(slot && *slot))
		return *slot - 1;
	ifindex &= ~DFW_REDIRECT_VETH_INDEX;
	slot = bpf_map_lookup_elem(&port_slots, &ifindex);
	return slot ? *slot : DFW_MAX_VPORTS;
}

/* Returns the flags of the device's vport, or 0. */
static __always_inline __u32 device_flags(context_t *ctx)
{
	__u32 slot = vport_slot(ctx->ifindex);
	const struct dfw_vport_config *config = NULL;
	struct dfw_revision current;

	if (slot < DFW_MAX_VPORTS && read_active(&current))
		config = vport_config(slot, current.bank & 1);
	return config ? config->flags : 0;
}

/* Handles a frame that dfw itself has made: a reply such as a RST, or a probe from dfwd. */
static __always_inline int pass_own_frame(context_t *ctx, const __u32 direction)
{
	const __u32 flags = device_flags(ctx);

	if (ctx->mark == DFW_MARK_PASS) {
		/* During an upgrade, the old programs must see skb->mark, too. */
		if (!(flags & DFW_VPORT_UPGRADING))
			ctx->mark = 0;
		return TC_ACT_UNSPEC;
	}
	/* Redirect dfwd's probe to the ingress of the macvtap, which leads to the VM. The mark lets
	 * it pass there without a rule. */
	if (direction == DFW_OUT && flags & DFW_VPORT_REVERSED) {
		ctx->mark = DFW_MARK_PASS;
		return bpf_redirect(ctx->ifindex, BPF_F_INGRESS);
	}
	ctx->mark = 0;
	if (direction == DFW_IN && ctx->priority == DFW_PRIORITY_UNJUDGED) {
		ctx->mark = DFW_MARK_PASS;
		ctx->priority = 0;
	}
	return direction == DFW_IN ? bpf_redirect(ctx->ifindex, BPF_F_INGRESS) : TC_ACT_UNSPEC;
}

/* On kernels that preempt BPF programs, per-CPU data do not survive a tail call. Only these words
 * of skb->cb do. */
enum handed_word { HANDED_SLOT, HANDED_DIRECTION };

/* Releases the per-CPU struct packet, and tail-calls another program. The packet is dropped if
 * somebody has removed the pin of the tail call map. */
static __always_inline int hand_over(context_t *ctx, struct packet *p, const __u32 program)
{
	if (packets_nest()) {
		ctx->cb[HANDED_SLOT] = p->slot;
		ctx->cb[HANDED_DIRECTION] = p->direction;
		bpf_preempt_enable();
	}
	context_tail_call(ctx, &slow_path, program);
	if (packets_nest()) {
		bpf_preempt_disable();
		p->slot = ctx->cb[HANDED_SLOT];
		p->direction = ctx->cb[HANDED_DIRECTION];
	}
	count_packets(vport_counters(p->slot, p->direction), DFW_REASON_INTERNAL, 1,
		      context_bytes(ctx));
	return packet_leave(TC_ACT_SHOT);
}

/* Like packet_enter, for a packet of which only the slot and the direction were handed over. */
static __always_inline struct packet *packet_receive(context_t *ctx)
{
	struct packet *p;

	preemption_disable();
	p = packet_at(PACKET_INDEX_TRAFFIC);
	if (unlikely(!p || !packet_stamp(p)))
		return NULL;
	if (packets_nest()) {
		p->slot = ctx->cb[HANDED_SLOT];
		p->direction = ctx->cb[HANDED_DIRECTION] & 1;
	}
	return p;
}

/* Drops a packet of a vport that has no configuration, and releases the per-CPU struct packet. */
static __always_inline int drop_unready(context_t *ctx, struct packet *p)
{
	packet_clear(p);
	p->headers.segments = context_segments(ctx, context_gso_size(ctx), 0);
	count_reason(p, DFW_REASON_NOT_READY);
	return packet_leave(TC_ACT_SHOT);
}

/* Checks the checksum and the offload metadata. Both share one read of ip_summed, which costs a
 * helper call on Linux 6.1. */
static __always_inline bool sum_and_offload_ok(context_t *ctx, const struct fast_path *fast,
					       const struct packet *p,
					       const struct dfw_vport_config *config)
{
	const enum ip_summed summed = context_ip_summed(ctx);

	return fast_sum_ok(ctx, fast, p, config, summed) &&
	       offload_fast_ok(ctx, p, summed == CHECKSUM_PARTIAL);
}

/* Whether the vport's state allows the fast path. That path parses only Ethernet, which a device of
 * the host may lack. */
static __always_inline bool fast_path_applies(context_t *ctx, const struct dfw_vport_config *config)
{
	const __u32 flags =
		config->flags & (DFW_VPORT_READY | DFW_VPORT_HELD | DFW_VPORT_UPGRADING |
				 DFW_VPORT_HOST | DFW_VPORT_CAPTURED);

	if (likely(flags == DFW_VPORT_READY))
		return true;
	return flags == (DFW_VPORT_READY | DFW_VPORT_HOST) && has_ethernet_header(ctx);
}

/* Passes an ordinary packet of an existing flow, and hands any other to the slow path. */
static __always_inline int try_fast_path(context_t *ctx)
{
	const struct dfw_vport_config *config;
	struct dfw_flow *flow = NULL;
	struct fast_path fast;
	struct packet *p;
	__u32 direction;

	context_begin(ctx);
	p = packet_receive(ctx);
	if (unlikely(!p))
		return packet_leave(TC_ACT_SHOT);
	direction = p->direction & 1;
	config = vport_config(p->slot, p->bank);
	if (unlikely(!config))
		return drop_unready(ctx, p);
	if (unlikely(!fast_path_applies(ctx, config) ||
		     !fast_parse(ctx, &fast, p, config, direction) ||
		     !sum_and_offload_ok(ctx, &fast, p, config)))
		return hand_over(ctx, p, DFW_PROGRAM_PARSE);
	if (direction == DFW_IN && unlikely(path_marked(ctx)) &&
	    !(config->flags & (DFW_VPORT_HOST | DFW_VPORT_REVERSED)))
		path_learn(ctx, config, p->slot);
	if (fast_may_pass(p, direction)) {
		flow = flow_find(p->slot, &p->key);
		if (likely(flow && fast_pass(ctx, p, flow, config, direction)))
			return leave_vport(ctx, p, config, TC_ACT_UNSPEC);
		if (!flow)
			p->flags |= PACKET_NO_FLOW;
	}
	/* The packet is neither a fragment nor ICMP, so these are the only guards that it needs. */
	if (!dhcp_server_speaks(p) && !(config->flags & DFW_VPORT_HOST) &&
	    !dns_guarded(p, config)) {
		fast_leave(ctx, p);
		packet_take_switches(p, config);
		return hand_over(ctx, p, DFW_PROGRAM_DECIDE);
	}
	return hand_over(ctx, p, DFW_PROGRAM_PARSE);
}

/* Decides a packet for the vport in `slot`. */
static __always_inline int enter_vport(context_t *ctx, const __u32 direction, __u32 slot)
{
	struct packet *p;

	preemption_disable();
	p = packet_at(PACKET_INDEX_TRAFFIC);
	if (unlikely(!p))
		return packet_leave(TC_ACT_SHOT);
	p->slot = slot;
	p->direction = direction;
	return hand_over(ctx, p, DFW_PROGRAM_FAST);
}

/* Decides a packet at the device of a VM. */
static __always_inline int enter_at_guest(context_t *ctx, const __u32 direction)
{
	__u32 slot;

	/* A container could otherwise forge the mark of a path. */
	if (direction == DFW_OUT)
		ctx->tc_index = 0;
	if (unlikely((ctx->mark | 1) == DFW_MARK_PASS))
		return pass_own_frame(ctx, direction);
	slot = vport_slot(ctx->ifindex);
	if (unlikely(slot >= DFW_MAX_VPORTS))
		return TC_ACT_SHOT;
	return enter_vport(ctx, direction, slot);
}

/* Decides a packet for the vport that filters the host's own traffic on all devices. Frames that
 * dfw itself has made carry an skb->mark, and pass. If the device also has a guest's vport, the
 * mark is left for that vport's programs to clear. */
static __always_inline int enter_at_host(context_t *ctx, const __u32 direction)
{
	const struct dfw_host_device *device = host_device(ctx);

	/* The device was moved to another network namespace, with the programs attached. */
	if (!device)
		return TC_ACT_UNSPEC;
	if (likely((ctx->mark | 1) != DFW_MARK_PASS))
		return enter_vport(ctx, direction, device->slot);
	if (vport_slot(ctx->ifindex) >= DFW_MAX_VPORTS)
		ctx->mark = 0;
	return TC_ACT_UNSPEC;
}

#endif
