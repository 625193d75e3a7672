/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CAPTURE_H
#define DFW_CAPTURE_H

#include <dfw/vport.h>

/* Packet captures. Each has an element of the map `captures`, a ring buffer in `capture_rings`, and
 * a bit in the member `captures` of each vport that it selects, all by the same index. */

#define DFW_MAX_CAPTURES	32
#define DFW_CAPTURE_RING_BYTES	(8U << 20)
#define DFW_CAPTURE_FRAME_BYTES (96U << 10) /* a longer frame, as of BIG TCP, is truncated */
#define DFW_FILTER_LENGTH	256

/* The special offsets of Linux that a filter can read: SKF_AD_OFF of <linux/filter.h> plus
 * SKF_AD_PKTTYPE, SKF_AD_VLAN_TAG and SKF_AD_VLAN_TAG_PRESENT. */
#define DFW_FILTER_PACKET_TYPE 0xfffff004U
#define DFW_FILTER_TAG	       0xfffff02cU
#define DFW_FILTER_HAS_TAG     0xfffff030U

/* An instruction of classic BPF, as pcap_compile(3) makes it. */
struct dfw_filter_instruction {
	__u16 code;
	__u8 if_true; /* the number of instructions that a conditional jump skips */
	__u8 if_false;
	__u32 constant;
};

/* dfwd changes a capture through mmap, so that it loses none of the datapath's counts. */
struct dfw_capture {
	__u64 until_ns;	  /* its end, by CLOCK_MONOTONIC, unless dfwd renews it */
	__u64 copied;	  /* packets that were put into the ring */
	__u64 lost;	  /* packets that found no space there */
	__u32 rule;	  /* only packets that the rule with this id has decided; 0: all */
	__u32 for_tenant; /* 1: leave out dropped frames that were not meant for the VM */
	/* returns how many bytes of a frame to copy; 0: none */
	struct dfw_filter_instruction filter[DFW_FILTER_LENGTH];
};
DFW_ASSERT_SIZE(struct dfw_capture, 32 + 8 * DFW_FILTER_LENGTH);

/* A record of a capture's ring. It has the vport's name and not its slot, since a vport that
 * migrates may be gone before its last packets are read. */
struct dfw_captured {
	__u64 time_ns;	   /* CLOCK_MONOTONIC */
	__u32 rule;	   /* id of the deciding rule; 0: no rule was evaluated */
	__u32 frame_bytes; /* length of the whole frame, before any segmentation */
	__u32 captured;	   /* valid bytes of `frame` */
	__u8 direction;	   /* enum dfw_direction */
	__u8 reason;	   /* enum dfw_reason */
	__u8 would_drop;   /* only monitor mode has let the packet pass */
	__u8 reserved;
	char vport[DFW_VPORT_NAME_LEN];
	__u8 frame[];
};
DFW_ASSERT_SIZE(struct dfw_captured, 24 + DFW_VPORT_NAME_LEN);

#endif
