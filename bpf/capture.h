/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_CAPTURE_H
#define DFW_BPF_CAPTURE_H

#include "bpf/parse/packet.h"
#include "bpf/capture_filter.h"
#include "bpf/reject.h"

/* Copies decided packets into the rings of the captures that select them, see <dfw/capture.h>. A
 * full ring loses the copy, and never delays the packet. */

/* A record's size must be a constant for the verifier. So the space for a frame is this, times a
 * power of 2, which suits an MTU of 1,500. */
#define CAPTURE_LEAST_SPACE 96

/* Reads the bytes behind the MACs, and returns whether they are a VLAN tag. */
static __always_inline bool read_inline_tag(context_t *ctx, __be16 tag[2])
{
	return context_load_bytes(ctx, MAC_PAIR_BYTES, tag, VLAN_BYTES) == 0 &&
	       (tag[0] == bpf_htons(ETH_P_8021Q) || tag[0] == bpf_htons(ETH_P_8021AD));
}

static __always_inline void wire_frame_read(context_t *ctx, const struct packet *p,
					    struct wire_frame *frame)
{
	__be16 after_macs[2] = {ctx->vlan_proto, bpf_htons(ctx->vlan_tci)};

	if (p->headers.no_ethernet) {
		after_macs[0] = bpf_htons(p->headers.ethertype);
		frame->head_bytes = ETHERNET_BYTES;
		frame->body_offset = p->headers.l3_offset;
	} else {
		context_load_bytes(ctx, 0, frame->head, MAC_PAIR_BYTES);
		frame->body_offset = MAC_PAIR_BYTES;
		if (ctx->vlan_present) {
			frame->tag_bytes = VLAN_BYTES;
		} else if (read_inline_tag(ctx, after_macs)) {
			frame->tag_bytes = VLAN_BYTES;
			frame->body_offset += VLAN_BYTES;
		}
		frame->head_bytes = MAC_PAIR_BYTES + frame->tag_bytes;
	}
	__builtin_memcpy(frame->head + MAC_PAIR_BYTES, after_macs, sizeof(after_macs));
	frame->bytes = frame->head_bytes + context_bytes(ctx) - frame->body_offset;
}

/* Is this a dropped frame that may be another tenant's? A bridge floods such frames to all its
 * ports, and only the firewall keeps them from the VM. */
static __always_inline bool is_foreign_drop(const struct packet *p,
					    const struct dfw_vport_config *own,
					    const struct wire_frame *frame, __u32 reason)
{
	if (p->direction == DFW_OUT || reason == DFW_REASON_PASSED || p->decision.would_drop)
		return false;
	return reason == DFW_REASON_VLAN || !vport_owns_mac(own, frame->head);
}

/* Submits a record with so much space, which has the frame's first `bytes`. False: no room. */
static __always_inline bool capture_submit(context_t *ctx, void *ring, const struct packet *p,
					   const struct dfw_vport_config *own, __u32 reason,
					   const struct wire_frame *frame, __u64 bytes,
					   const __u64 space)
{
	struct dfw_captured *record =
		bpf_ringbuf_reserve(ring, sizeof(*record) + WIRE_HEAD_BYTES + space, 0);
	/* The verifier of Linux 6.1 infers no lower bound for a length, but does for an index. */
	__u64 head_bytes = frame->head_bytes, last = bytes - head_bytes - 1;

	if (!record)
		return false;
	record->time_ns = bpf_ktime_get_ns();
	record->rule = p->decision.rule;
	record->frame_bytes = frame->bytes;
	record->captured = bytes;
	record->direction = p->direction;
	record->reason = reason;
	record->would_drop = !!p->decision.would_drop;
	__builtin_memcpy(record->vport, own->name, sizeof(record->vport));
	__builtin_memcpy(record->frame, frame->head, WIRE_HEAD_BYTES);
	barrier_var(last);
	barrier_var(head_bytes);
	if (last < space && head_bytes <= WIRE_HEAD_BYTES)
		context_load_bytes(ctx, frame->body_offset, record->frame + head_bytes, last + 1);
	bpf_ringbuf_submit(record, BPF_RB_NO_WAKEUP);
	return true;
}

/* Gives the packet to the capture `index`, if that wants it. `own` is the device's vport. */
DFW_STEP int capture_offer(context_t *ctx, const struct packet *p,
			   const struct dfw_vport_config *own, __u32 index, __u32 reason)
{
	struct dfw_capture *capture = bpf_map_lookup_elem(&captures, &index);
	void *ring = bpf_map_lookup_elem(&capture_rings, &index);
	struct wire_frame frame = {};
	bool copied = false;
	__u32 bytes;

	if (!p || !own || !capture || !ring || p->now_ns >= capture->until_ns)
		return 0;
	if (capture->rule && capture->rule != p->decision.rule)
		return 0;
	wire_frame_read(ctx, p, &frame);
	if (is_at_egress(own, p->direction))
		frame.packet_type = PACKET_TYPE_OUTGOING;
	if (capture->for_tenant && is_foreign_drop(p, own, &frame, reason))
		return 0;
	bytes = filter_run(ctx, &frame, capture);
	if (!bytes)
		return 0;
	if (bytes > frame.bytes)
		bytes = frame.bytes;
	if (bytes > DFW_CAPTURE_FRAME_BYTES)
		bytes = DFW_CAPTURE_FRAME_BYTES;
	/* Each size needs its own call, or Linux 7.3 verifies the whole program several times. And
	 * no record may outlive that call, since Linux 6.1 does not see that only one size fits. */
#pragma GCC unroll 16
	for (__u32 space = CAPTURE_LEAST_SPACE; space <= DFW_CAPTURE_FRAME_BYTES; space *= 2)
		if (bytes <= space && (bytes > space / 2 || space == CAPTURE_LEAST_SPACE))
			copied = capture_submit(ctx, ring, p, own, reason, &frame, bytes, space);
	__sync_fetch_and_add(copied ? &capture->copied : &capture->lost, 1);
	return 0;
}

/* Gives a decided packet to the captures of its device's vport, even if a sibling has decided. */
DFW_STEP int capture_packet(context_t *ctx, const struct packet *p, __u32 reason)
{
	const struct dfw_vport_config *own;

	if (!p)
		return 0;
	own = vport_config(p->decision.own_slot ? p->decision.own_slot - 1 : p->slot, p->bank);
	if (!own || !(own->flags & DFW_VPORT_CAPTURED))
		return 0;
	for (__u32 index = 0; index < DFW_MAX_CAPTURES; index++)
		if (own->captures >> index & 1)
			capture_offer(ctx, p, own, index, reason);
	return 0;
}

#endif
