/* SPDX-License-Identifier: GPL-2.0 */
#ifndef INJECT_H
#define INJECT_H

#include <linux/types.h>

/* Definitions that inject.c shares with its BPF programs. */

/* The smallest Ethernet frame, without its checksum. */
#define INJECT_FRAME_BYTES 60

/* Flow i is between address first_address + i / INJECT_PORTS, port INJECT_FIRST_PORT + i %
 * INJECT_PORTS outside, and vm_address, vm_port. */
#define INJECT_FIRST_PORT 1024
#define INJECT_PORTS	  50000

/* Frame i has header i of a list. */
#define INJECT_HEADERS 65536

struct inject_header {
	__u32 outside; /* addresses and ports in host byte order */
	__u32 vm;
	__u16 outside_port;
	__u16 vm_port;
	__u8 protocol; /* TCP (a SYN) or UDP */
	__u8 zero[3];
};

enum inject_kind {
	INJECT_FLOWS,  /* UDP without a checksum, which a real NIC would have verified */
	INJECT_SYNS,   /* TCP SYNs to vm_port, from random sources in first_address/8 */
	INJECT_LISTED, /* as the list says */
};

/* Where the frames go. */
enum inject_fate {
	INJECT_PASS,	 /* into the stack, as if the device had received them */
	INJECT_HOOK,	 /* to the device's XDP program, as its driver would call it */
	INJECT_REDIRECT, /* to device `target`, as an XDP program does */
	INJECT_DROP,	 /* nowhere: measures the injector itself */
};

struct inject_config {
	__u8 outside_mac[6];
	__u8 vm_mac[6];
	__u32 first_address; /* host byte order */
	__u32 vm_address;    /* host byte order */
	__u32 target;	     /* ifindex */
	__u16 vm_port;	     /* host byte order */
	__u8 kind;	     /* enum inject_kind */
	__u8 fate;	     /* enum inject_fate */
	__u8 from_vm;	     /* the answer instead of the question */
	__u8 scattered;	     /* visit the flows in an order that defeats caches */
	__u8 zero[2];
	__u32 flows;	/* used in turn; 0: each frame starts a new flow */
	__u64 next;	/* number of the next frame */
	__u64 timed;	/* number of the first frame that is not timed */
	__u64 first_ns; /* when frame `next` was written, CLOCK_MONOTONIC */
	/* when frame `timed` was written; earlier frames on this CPU have arrived by then */
	__u64 timed_ns;
};

#endif
