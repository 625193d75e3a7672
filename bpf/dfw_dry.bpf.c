// SPDX-License-Identifier: GPL-2.0
/* Passes a frame of any length to a program. BPF_PROG_RUN alone cannot: it refuses frames larger
 * than a page, and IP frames without a header. dfwd runs this for `dfwctl trace`, see
 * loader/kernel/dry_run.h. Real packets never come here. */
#include <linux/bpf.h>
#include <linux/pkt_cls.h>
#include <bpf/bpf_helpers.h>

#include <dfw/dry_run.h>
#include <dfw/flow.h>

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dfw_dry_frame);
} frames SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PROG_ARRAY);
	__uint(max_entries, DFW_DIRECTIONS);
	__type(key, __u32);
	__type(value, __u32);
} programs SEC(".maps");

SEC("tc")
int dfw_dry(struct __sk_buff *skb)
{
	__u32 zero = 0;
	struct dfw_dry_frame *frame = bpf_map_lookup_elem(&frames, &zero);
	__u32 bytes, last;

	if (!frame)
		return DFW_DRY_FAILED;
	/* Check the index of the last byte instead of the length: the verifier of Linux 6.1 infers
	 * no lower bound from a comparison with 0. */
	last = frame->bytes - 1;
	barrier_var(last);
	if (last >= sizeof(frame->frame))
		return DFW_DRY_FAILED;
	bytes = last + 1;
	if (bpf_skb_change_tail(skb, bytes, 0) < 0 ||
	    bpf_skb_store_bytes(skb, 0, frame->frame, bytes, 0) < 0)
		return DFW_DRY_FAILED;
	bpf_tail_call(skb, &programs, frame->direction);
	return DFW_DRY_FAILED;
}

char LICENSE[] SEC("license") = "GPL";
