/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_CONTEXT_H
#define DFW_BPF_CONTEXT_H

/* Access to a frame. Only this file knows whether the frame is an skb or, with DFW_XDP, an XDP
 * buffer. The selftests supply their own context, so that the same headers run in user space under
 * a fuzzer. */

#include <dfw/types.h>

#define ETHERNET_BYTES 14
#define VLAN_BYTES     4
#define VLAN_VID_MASK  0x0fff
/* Stands for a tag that is not 802.1Q. No vport has this VLAN. */
#define VLAN_FOREIGN 0xffff

#ifndef ETH_P_IP
#define ETH_P_IP	0x0800
#define ETH_P_ARP	0x0806
#define ETH_P_RARP	0x8035
#define ETH_P_8021Q	0x8100
#define ETH_P_IPV6	0x86dd
#define ETH_P_8021AD	0x88a8
#define ETH_P_QINQ1	0x9100
#define ETH_P_802_3_MIN 0x0600
#endif

/* Branch hints. For BPF, clang keeps a conditional jump together with the block that follows it in
 * the source, regardless of any hint.
 * The empty statement is such a block for the usual case. It lets clang move the rare case out of
 * line, though clang does not always do so. */
#define likely(condition)                        \
	(__builtin_expect(!!(condition), 1) ? ({ \
		__asm__ volatile("");            \
		true;                            \
	})                                       \
					    : false)
#define unlikely(condition) (!likely(!(condition)))

/* Where checksum offload will write. The sender chooses both numbers, so they may be anything. */
struct checksum_request {
	__u32 start; /* the frame offset at which the sum begins */
	__u32 field; /* the offset of the result, counted from `start` */
};

/* The frame offsets at which segmentation offload expects the headers of a UDP tunnel. */
struct tunnel_offsets {
	__u32 outer_transport;
	__u32 inner_network;
};

/* The kernel's SKB_GSO_* flags. Their enum has no name, so CO-RE cannot relocate them. */
enum gso_type {
	GSO_TCPV4 = 1 << 0,
	GSO_UNTRUSTED = 1 << 1, /* DODGY: the metadata come from a guest or a packet socket */
	GSO_TCPV6 = 1 << 4,
	GSO_IP_TUNNELS = 0xf << 6 | 1 << 15, /* GRE, GRE_CSUM, IPXIP4, IPXIP6, ESP */
	GSO_UDP_TUNNELS = 3 << 10,	     /* without and with an outer checksum */
	GSO_SCTP = 1 << 14,
	GSO_UDP_FRAGMENTS = 1 << 16,
	GSO_UDP_SEGMENTS = 1 << 17,
	GSO_PROTOCOLS = GSO_TCPV4 | GSO_TCPV6 | GSO_SCTP | GSO_UDP_FRAGMENTS | GSO_UDP_SEGMENTS,
};

#ifdef DFW_HOST
#include "selftests/support/native_bpf/host_context.h"
#else

#include <stddef.h>

#include <linux/bpf.h>
#include <linux/pkt_cls.h>
#include <bpf/bpf_core_read.h>
#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

enum ip_summed {
	CHECKSUM_NONE = 0,
	CHECKSUM_UNNECESSARY = 1,
	CHECKSUM_COMPLETE = 2,
	CHECKSUM_PARTIAL = 3,
};

#ifdef DFW_XDP
typedef struct xdp_md context_t;
#else
typedef struct __sk_buff context_t;
#endif

/* The largest offset of a header. The verifier needs a bound that leaves space for the header. */
#define MAX_FRAME_OFFSET	      0x7fff

/* Caches bpf_ktime_get_coarse_ns (CLOCK_MONOTONIC at the last tick), because the call costs more
 * than reading two shared words. They are read in the reverse order of writing, so that a tick is
 * never paired with an older time. */
static volatile struct {
	__u64 now_ns;
	__u64 tick;
} coarse_clock __attribute__((aligned(64)));

static __always_inline __u64 context_now_ns(void)
{
	__u64 tick = bpf_jiffies64(), now_ns;

	if (likely(coarse_clock.tick == tick))
		return coarse_clock.now_ns;
	now_ns = bpf_ktime_get_coarse_ns();
	coarse_clock.now_ns = now_ns;
	coarse_clock.tick = tick;
	return now_ns;
}

/* Ends this program and runs another one. The caller goes on only if there is none. */
#define context_tail_call	      bpf_tail_call_static

/* These kfuncs exist since Linux 6.10; see preemption.h. */
void bpf_preempt_disable(void) __ksym __weak;
void bpf_preempt_enable(void) __ksym __weak;

struct bpf_map {
	__u32 max_entries;
} __attribute__((preserve_access_index));

static __always_inline __u32 context_map_entries(void *map)
{
	return ((struct bpf_map *)map)->max_entries;
}

/* Copies a constant number of bytes out of a frame, at any alignment. */
#define context_copy(to, from, bytes) __builtin_memcpy(to, __builtin_assume_aligned(from, 8), bytes)

/* For a copy of more than 192 unaligned bytes, clang 23 would call memcpy(), which BPF lacks, and
 * gives no warning of that. */
#define copy_inline(to, from, bytes)  __builtin_memcpy_inline(to, from, bytes)

/* The linear part of the frame. */
static __always_inline const void *context_data(context_t *ctx)
{
	return (const void *)(long)ctx->data;
}

static __always_inline const void *context_data_end(context_t *ctx)
{
	return (const void *)(long)ctx->data_end;
}

#ifdef DFW_XDP

static __always_inline long context_load_bytes(context_t *ctx, __u32 offset, void *to, __u32 bytes)
{
	return bpf_xdp_load_bytes(ctx, offset, to, bytes);
}

static __always_inline __u32 context_bytes(context_t *ctx)
{
	return bpf_xdp_get_buff_len(ctx);
}

/* XDP cannot see the NIC's checksum result, so no frame counts as verified. */
static __always_inline enum ip_summed context_ip_summed(context_t *ctx __attribute__((unused)))
{
	return CHECKSUM_NONE;
}

/* One frame is one segment: no driver hands merged ones to XDP. */
static __always_inline __u32 context_gso_size(context_t *ctx __attribute__((unused)))
{
	return 0;
}

static __always_inline __u32 context_gso_segs(context_t *ctx __attribute__((unused)))
{
	return 0;
}

/* In XDP, VLAN tags stay in the frame, so there is no stripped tag to report. */
static __always_inline bool context_tag(context_t *ctx __attribute__((unused)), __u16 *vlan)
{
	*vlan = 0;
	return false;
}

#else

/* The few kernel fields that __sk_buff does not show. */
struct sk_buff {
	__u8 ip_summed : 2;
	__u16 csum_offset;
	/* These four count from `head`. */
	__u16 csum_start;
	__u16 transport_header;
	__u16 inner_network_header;
	unsigned int end; /* where struct skb_shared_info is */
	unsigned char *head;
	unsigned char *data;
} __attribute__((preserve_access_index));

struct skb_shared_info {
	unsigned int gso_type;
} __attribute__((preserve_access_index));

static __always_inline long context_load_bytes(context_t *ctx, __u32 offset, void *to, __u32 bytes)
{
	return bpf_skb_load_bytes(ctx, offset, to, bytes);
}

static __always_inline __u32 context_bytes(context_t *ctx)
{
	return ctx->len;
}

void *bpf_cast_to_kern_ctx(void *ctx) __ksym __weak;
void *bpf_rdonly_cast(const void *object, __u32 btf_id) __ksym __weak;

/* Can the skb be read without a helper call? True since Linux 6.2. */
static __always_inline bool context_shows(void)
{
	return bpf_cast_to_kern_ctx != NULL;
}

/* dfwd sets this if no helper may read the kernel's memory, as with lockdown=confidentiality. */
const volatile bool kernel_is_hidden = false;

/* If the kernel's skb cannot be read, context_begin infers ip_summed and stores it in this word of
 * skb->cb. */
#define SUMMED_WORD 4
static __always_inline bool context_infers(void)
{
	return unlikely(!context_shows() && kernel_is_hidden);
}

/* Infers ip_summed from the behaviour of two helpers. CHECKSUM_COMPLETE reads as CHECKSUM_NONE.
 * bpf_l4_csum_replace changes any two bytes that it is told are a checksum, unless offload will
 * compute the checksum. It makes a shared frame's headers private first. */
static __always_inline enum ip_summed context_infer_summed(context_t *ctx)
{
	__u16 before, after;

	if (bpf_csum_level(ctx, BPF_CSUM_LEVEL_QUERY) >= 0)
		return CHECKSUM_UNNECESSARY;
	if (bpf_skb_load_bytes(ctx, 0, &before, sizeof(before)) < 0 ||
	    bpf_l4_csum_replace(ctx, 0, 0, 1, sizeof(before)) < 0)
		return CHECKSUM_NONE;
	if (bpf_skb_load_bytes(ctx, 0, &after, sizeof(after)) == 0 && after == before)
		return CHECKSUM_PARTIAL;
	/* The bytes are writable now, so this cannot fail. */
	bpf_skb_store_bytes(ctx, 0, &before, sizeof(before), 0);
	return CHECKSUM_NONE;
}

/* Saves the inferred ip_summed if the skb cannot be read. Call this before taking any pointer into
 * the frame, since the helpers that infer the value may reallocate the frame's data. */
static __always_inline void context_begin(context_t *ctx)
{
	if (context_infers())
		ctx->cb[SUMMED_WORD] = context_infer_summed(ctx);
}

static __always_inline enum ip_summed context_ip_summed(context_t *ctx)
{
	struct sk_buff *skb = (void *)ctx;

	if (context_shows()) {
		skb = bpf_cast_to_kern_ctx(ctx);
		return BPF_CORE_READ_BITFIELD(skb, ip_summed);
	}
	if (kernel_is_hidden)
		return ctx->cb[SUMMED_WORD];
	return BPF_CORE_READ_BITFIELD_PROBED(skb, ip_summed);
}

static __always_inline __u32 context_gso_size(context_t *ctx)
{
	return ctx->gso_size;
}

static __always_inline __u32 context_gso_segs(context_t *ctx)
{
	return ctx->gso_segs;
}

/* Reads a field of the kernel's skb. Neither this macro nor the functions that use it may run
 * if context_infers() is true. They test kernel_is_hidden only for the verifier, which checks each
 * global function on its own. */
#define SKB_FIELD(ctx, field)                                                                \
	({                                                                                   \
		__u64 value = 0;                                                             \
                                                                                             \
		if (context_shows())                                                         \
			value = (__u64)((struct sk_buff *)bpf_cast_to_kern_ctx(ctx))->field; \
		else if (!kernel_is_hidden)                                                  \
			value = (__u64)BPF_CORE_READ((struct sk_buff *)(ctx), field);        \
		value;                                                                       \
	})

static __always_inline __u32 context_headroom(context_t *ctx)
{
	__u64 headroom = SKB_FIELD(ctx, data) - SKB_FIELD(ctx, head);

	/* clang 24 would otherwise add a pointer in 32 bits, which the verifier refuses. */
	barrier_var(headroom);
	return (__u32)headroom;
}

/* Returns where checksum offload will write. The frame must have CHECKSUM_PARTIAL. */
static __always_inline struct checksum_request context_checksum_request(context_t *ctx)
{
	const __u32 headroom = context_headroom(ctx);

	return (struct checksum_request){
		.start = SKB_FIELD(ctx, csum_start) - headroom,
		.field = SKB_FIELD(ctx, csum_offset),
	};
}

/* Returns the header offsets of a UDP tunnel. The frame's GSO type must have one of
 * GSO_UDP_TUNNELS. */
static __always_inline struct tunnel_offsets context_tunnel_offsets(context_t *ctx)
{
	const __u32 headroom = context_headroom(ctx);

	return (struct tunnel_offsets){
		.outer_transport = SKB_FIELD(ctx, transport_header) - headroom,
		.inner_network = SKB_FIELD(ctx, inner_network_header) - headroom,
	};
}

/* Returns the flags of enum gso_type. */
static __always_inline __u32 context_gso_type(context_t *ctx)
{
	struct skb_shared_info *info = (void *)(SKB_FIELD(ctx, head) + SKB_FIELD(ctx, end));

	if (context_shows()) {
		info = bpf_rdonly_cast(info, bpf_core_type_id_kernel(struct skb_shared_info));
		return info->gso_type;
	}
	if (kernel_is_hidden)
		return GSO_UNTRUSTED;
	return BPF_CORE_READ(info, gso_type);
}

/* Does the offloaded checksum that a guest requests start at the frame offset `offset` or later?
 * This finds out without reading the skb, by trying to truncate the frame: the kernel refuses to
 * cut before the checksum's start. (Without commit 3b55f350c68a, the bound is the end of the
 * checksum field.) If the result is false, the frame has been truncated. */
static __always_inline bool context_checksum_not_before(context_t *ctx, __u32 offset)
{
	const long invalid = -22; /* EINVAL */

	return bpf_skb_change_tail(ctx, offset - 1, 0) == invalid;
}

/* Has the device received a frame for another station's MAC? */
static __always_inline bool context_for_others(context_t *ctx)
{
	return ctx->pkt_type == 3; /* PACKET_OTHERHOST */
}

/* Has the device received a unicast frame for its own address? */
static __always_inline bool context_for_host(context_t *ctx)
{
	return ctx->pkt_type == 0; /* PACKET_HOST */
}

/* Makes context_for_others() true. Returns false if the kernel refuses. */
static __always_inline bool context_set_for_others(context_t *ctx)
{
	return bpf_skb_change_type(ctx, 3) == 0;
}

/* Is the link-layer header at most this long? __sk_buff does not show the length. But a read
 * relative to the network header succeeds only within the frame's linear part. */
static __always_inline bool context_link_within(context_t *ctx, __u32 bytes)
{
	__u64 linear = context_data_end(ctx) - context_data(ctx);
	__u8 byte;

	barrier_var(linear); /* the verifier allows no other arithmetic on the end pointer */
	return linear <= bytes || bpf_skb_load_bytes_relative(ctx, linear - bytes - 1, &byte, 1,
							      BPF_HDR_START_NET) == 0;
}

/* Is IP forwarding enabled on the device? */
static __always_inline bool context_forwards(context_t *ctx, bool v6)
{
	struct bpf_fib_lookup route = {.family = v6 ? 10 : 2, .ifindex = ctx->ifindex};

	return bpf_fib_lookup(ctx, &route, sizeof(route), 0) != BPF_FIB_LKUP_RET_FWD_DISABLED;
}

/* Would the host forward a packet that has come in for this address? */
static __always_inline bool context_is_routed(context_t *ctx, bool v6, const struct dfw_addr *to)
{
	struct bpf_fib_lookup route = {.family = v6 ? 10 : 2, .ifindex = ctx->ifindex};
	long found;

	if (v6)
		__builtin_memcpy(route.ipv6_dst, to->bytes, sizeof(route.ipv6_dst));
	else
		__builtin_memcpy(&route.ipv4_dst, to->bytes + 12, sizeof(route.ipv4_dst));
	found = bpf_fib_lookup(ctx, &route, sizeof(route), 0);
	return found == BPF_FIB_LKUP_RET_SUCCESS || found == BPF_FIB_LKUP_RET_NO_NEIGH ||
	       found == BPF_FIB_LKUP_RET_FRAG_NEEDED || found == BPF_FIB_LKUP_RET_UNSUPP_LWT;
}

/* Returns whether a tag was stripped from the frame, and its VLAN in `vlan`. */
static __always_inline bool context_tag(context_t *ctx, __u16 *vlan)
{
	*vlan = 0;
	if (likely(!ctx->vlan_present))
		return false;
	*vlan = ctx->vlan_proto == bpf_htons(ETH_P_8021Q) ? ctx->vlan_tci & VLAN_VID_MASK
							  : VLAN_FOREIGN;
	return true;
}

#endif

/* Copies `bytes` (a constant) at `offset` of the frame; false when the frame is shorter. Never
 * pulls: a GSO frame keeps its pages where they are. */
static __always_inline bool context_load(context_t *ctx, __u32 offset, void *to, const __u32 bytes)
{
	const void *data = context_data(ctx), *end = context_data_end(ctx);

	barrier_var(offset); /* the bound must hold for the register that is added */
	if (offset > MAX_FRAME_OFFSET)
		return false;
	data += offset;
	if (data + bytes <= end) {
		__builtin_memcpy(to, __builtin_assume_aligned(data, 8), bytes);
		return true;
	}
	return context_load_bytes(ctx, offset, to, bytes) == 0;
}

#endif

/* Returns the number of segments that a frame becomes on the wire. A tap sets no gso_segs. */
static __always_inline __u32 segments_of(__u32 gso_segs, __u32 gso_size, __u32 payload)
{
	if (gso_segs)
		return gso_segs;
	return payload <= gso_size ? 1 : (payload + gso_size - 1) / gso_size;
}

static __always_inline __u32 context_segments(context_t *ctx, __u32 gso_size, __u32 payload)
{
	return likely(!gso_size) ? 1 : segments_of(context_gso_segs(ctx), gso_size, payload);
}

static __always_inline bool context_is_gso(context_t *ctx)
{
	return context_gso_size(ctx) != 0;
}

/* Marks a global BPF function. The verifier checks it once and on its own, whereas it checks
 * inlined code again for each state of each caller. Its pointer arguments count as possibly NULL.
 * Use it only where that saves work: a program may have at most 256 functions. */
#define DFW_STEP __attribute__((noinline))

enum protocol {
	PROTOCOL_HOP_BY_HOP = 0,
	PROTOCOL_ICMP = 1,
	PROTOCOL_IGMP = 2,
	PROTOCOL_TCP = 6,
	PROTOCOL_UDP = 17,
	PROTOCOL_ROUTING = 43,
	PROTOCOL_FRAGMENT = 44,
	PROTOCOL_GRE = 47,
	PROTOCOL_ESP = 50,
	PROTOCOL_AH = 51,
	PROTOCOL_ICMP6 = 58,
	PROTOCOL_NONE = 59,
	PROTOCOL_DESTINATION = 60,
	PROTOCOL_SCTP = 132,
	PROTOCOL_RESERVED = 255,
};

enum tcp_flag {
	TCP_FIN = 1 << 0,
	TCP_SYN = 1 << 1,
	TCP_RST = 1 << 2,
	TCP_PSH = 1 << 3,
	TCP_ACK = 1 << 4,
	TCP_URG = 1 << 5,
	/* ECE, CWR and AE are allowed in any segment (RFC 3168, RFC 9768). */
};

#endif
