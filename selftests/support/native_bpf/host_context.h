/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_HOST_CONTEXT_H
#define SELFTESTS_HOST_CONTEXT_H

/*
 * Replaces bpf/parse/context.h when DFW_HOST is defined. It provides the kernel's interface in
 * plain C, so that the datapath's headers compile unchanged and run under the sanitizers.
 *
 * A map is declared as for libbpf: a struct of pointers whose types give its shape. The first
 * pointer, `type`, is unused in an object file; here it points to the map (host_maps.h). So the
 * helpers need no list of maps, and bpf/maps.h needs no special case.
 */

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The kernel's struct __sk_buff has 32-bit pointers, so this file defines its own. */
#define __sk_buff kernel_sk_buff
#include <linux/bpf.h>
#undef __sk_buff
#include <linux/pkt_cls.h>

#include <dfw/types.h>

#include "selftests/support/native_bpf/host_maps.h"

#ifndef __noinline
#define __noinline __attribute__((noinline))
#endif
/* Only the verifier needs the inlining. With sanitizers it makes the compiler many times slower. */
#undef __always_inline
#define __always_inline inline
/* Each file that includes a map's header defines the map, and the linker keeps one. */
#define SEC(name)	      __attribute__((weak))
#define __uint(name, value)   int(*name)[value]
#define __type(name, value)   typeof(value) *name
#define __array(name, value)  typeof(value) *name[]
#define barrier()	      __asm__ volatile("" ::: "memory")
#define barrier_var(variable) __asm__ volatile("" : "+r"(variable))

#define __sync_val_compare_and_swap(word, old, new) \
	(host_allow_interrupt(), __sync_val_compare_and_swap(word, old, new))

#define bpf_htons(x)	   __builtin_bswap16(x)
#define bpf_ntohs(x)	   __builtin_bswap16(x)
#define bpf_htonl(x)	   __builtin_bswap32(x)
#define bpf_ntohl(x)	   __builtin_bswap32(x)
#define bpf_be64_to_cpu(x) __builtin_bswap64(x)
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the swaps above");

enum ip_summed {
	CHECKSUM_NONE = 0,
	CHECKSUM_UNNECESSARY = 1,
	CHECKSUM_COMPLETE = 2,
	CHECKSUM_PARTIAL = 3,
};

/* A frame with its skb metadata. */
struct __sk_buff {
	__u8 *bytes; /* exactly `len` bytes, so that the sanitizer catches overreads */
	__u32 len;
	__u32 mark;
	__u32 priority;
	__u32 ifindex;
	__u32 vlan_present; /* the tag was taken out of the frame */
	__u32 vlan_tci;
	__u32 vlan_proto; /* that tag's EtherType, in network byte order */
	__u32 protocol;	  /* the EtherType behind it, in network byte order */
	__u32 tc_index;
	__u32 cb[5];
	__u32 ingress_ifindex;
	__u32 gso_segs;
	__u32 gso_size;
	__u32 gso_type;
	struct tunnel_offsets tunnel;
	enum ip_summed ip_summed;
	struct checksum_request checksum;
	__u32 redirect_ifindex; /* the argument of bpf_redirect, if it was called */
	__u64 redirect_flags;
	bool redirected;
	bool for_others;  /* the packet's type is PACKET_OTHERHOST */
	bool forwards;	  /* IP forwarding is enabled on the device */
	bool has_route;	  /* the host would forward a packet for this destination */
	int link_surplus; /* the length of the link-layer header, minus that of Ethernet */
};

typedef struct __sk_buff context_t;

/* Two bytes before the frame align its IP header, as NET_IP_ALIGN does. */
#define HOST_ALIGN 2

static inline void host_skb_drop(context_t *ctx)
{
	if (ctx->bytes)
		free(ctx->bytes - HOST_ALIGN);
	ctx->bytes = NULL;
}

/* Gives the skb a copy of a frame, which may be shorter than `capacity`. */
static inline void host_skb_put(context_t *ctx, const void *bytes, __u32 nr, __u32 capacity)
{
	__u8 *memory = calloc(1, HOST_ALIGN + capacity);

	if (!memory) {
		fprintf(stderr, "no memory for a frame\n");
		exit(1);
	}
	memcpy(memory + HOST_ALIGN, bytes, nr);
	host_skb_drop(ctx);
	ctx->bytes = memory + HOST_ALIGN;
	ctx->len = capacity;
}

/* ---- BPF helpers ----------------------------------------------------------------------------- */

extern __u64 host_now_ns; /* the clock */
/* the frame whose program runs: bpf_redirect has no argument for it */
extern context_t *host_current;

static inline __u64 context_now_ns(void)
{
	return host_now_ns;
}

static inline __u32 bpf_get_smp_processor_id(void)
{
	return 0;
}

static inline void bpf_preempt_disable(void)
{
}

static inline void bpf_preempt_enable(void)
{
}

static inline __u64 bpf_ktime_get_ns(void)
{
	return 0;
}

static inline void *bpf_map_lookup_elem(void *map, const void *key)
{
	return host_map_lookup(map, key);
}

static inline long bpf_map_update_elem(void *map, const void *key, const void *value, __u64 flags)
{
	return host_map_update(map, key, value, flags);
}

static inline long bpf_map_delete_elem(void *map, const void *key)
{
	return host_map_delete(map, key);
}

static inline long bpf_for_each_map_elem(void *map,
					 long (*callback)(void *map, const void *key, void *value,
							  void *data),
					 void *data, __u64 flags)
{
	(void)flags;
	return host_map_each(map, callback, data);
}

static inline void *bpf_ringbuf_reserve(void *map, __u64 bytes, __u64 flags)
{
	(void)flags;
	return host_ring_reserve(map, bytes);
}

static inline void bpf_ringbuf_submit(void *record, __u64 flags)
{
	(void)flags;
	host_ring_submit(record);
}

static inline __u64 bpf_ringbuf_query(void *map, __u64 flags)
{
	(void)map;
	(void)flags;
	return host_ring_used;
}

/* The kernel's bound is 8 Mi steps. */
static inline long bpf_loop(__u32 steps, long (*callback)(__u64 index, void *data), void *data,
			    __u64 flags)
{
	__u32 i;

	(void)flags;
	for (i = 0; i < steps; i++)
		if (callback(i, data))
			return i + 1;
	return i;
}

static inline long bpf_skb_load_bytes(const context_t *ctx, __u32 offset, void *to, __u32 bytes)
{
	if (offset > INT32_MAX || (__u64)offset + bytes > ctx->len)
		return -14; /* EFAULT */
	memcpy(to, ctx->bytes + offset, bytes);
	return 0;
}

static inline long bpf_skb_store_bytes(context_t *ctx, __u32 offset, const void *from, __u32 bytes,
				       __u64 flags)
{
	(void)flags;
	if (offset > INT32_MAX || (__u64)offset + bytes > ctx->len)
		return -14;
	memcpy(ctx->bytes + offset, from, bytes);
	return 0;
}

/* Like the kernel's helper, this clears the segmentation offload. */
static inline long bpf_skb_change_tail(context_t *ctx, __u32 bytes, __u64 flags)
{
	if (flags || bytes < 14 || bytes > 65535)
		return -22;
	host_skb_put(ctx, ctx->bytes, bytes < ctx->len ? bytes : ctx->len, bytes);
	ctx->gso_size = 0;
	ctx->gso_segs = 0;
	return 0;
}

/* These frames are always writable. */
static inline long bpf_skb_pull_data(context_t *ctx, __u32 bytes)
{
	(void)ctx, (void)bytes;
	return 0;
}

/* As on a kernel that cannot cancel the segmentation of a tunnel. */
#define bpf_skb_adjust_room(ctx, bytes, mode, flags) ((void)(bytes), (void)(flags), -22)

#define context_for_others(ctx)		((ctx)->for_others)
#define context_for_host(ctx)		(!(ctx)->for_others)
#define context_set_for_others(ctx)	((ctx)->for_others = true)
#define context_is_routed(ctx, v6, to)	((ctx)->has_route)
#define context_forwards(ctx, v6)	((ctx)->forwards)
#define context_link_within(ctx, bytes) ((int)(bytes) >= (int)ETHERNET_BYTES + (ctx)->link_surplus)

#define bpf_fib_lookup(ctx, route, bytes, flags) BPF_FIB_LKUP_RET_NOT_FWDED

static inline long bpf_redirect(__u32 ifindex, __u64 flags)
{
	host_current->redirected = true;
	host_current->redirect_ifindex = ifindex;
	host_current->redirect_flags = flags;
	return TC_ACT_REDIRECT;
}

/* Moves a stripped tag into the frame, and sets the new one in its place. */
static inline long bpf_skb_vlan_push(context_t *ctx, __be16 protocol, __u16 tci)
{
	if (ctx->vlan_present) {
		const __be16 tag[] = {(__be16)ctx->vlan_proto, bpf_htons((__u16)ctx->vlan_tci)};

		host_skb_put(ctx, ctx->bytes, ctx->len, ctx->len + VLAN_BYTES);
		memmove(ctx->bytes + 16, ctx->bytes + 12, ctx->len - 16);
		memcpy(ctx->bytes + 12, tag, sizeof(tag));
	}
	ctx->vlan_present = true;
	ctx->vlan_proto = protocol;
	ctx->vlan_tci = tci;
	return 0;
}

/* Removes the stripped tag, and strips the frame's next one. */
static inline long bpf_skb_vlan_pop(context_t *ctx)
{
	__be16 tag[2] = {};

	if (ctx->len >= 12 + sizeof(tag))
		memcpy(tag, ctx->bytes + 12, sizeof(tag));
	ctx->vlan_present = tag[0] == bpf_htons(ETH_P_8021Q);
	if (!ctx->vlan_present)
		return 0;
	ctx->vlan_proto = tag[0];
	ctx->vlan_tci = bpf_ntohs(tag[1]);
	memmove(ctx->bytes + 12, ctx->bytes + 16, ctx->len - 16);
	host_skb_put(ctx, ctx->bytes, ctx->len - VLAN_BYTES, ctx->len - VLAN_BYTES);
	return 0;
}

/* A test that has devices for copies sets this. */
extern long (*host_clone_redirect)(const context_t *ctx, __u32 ifindex, __u64 flags);

static inline long bpf_clone_redirect(context_t *ctx, __u32 ifindex, __u64 flags)
{
	return host_clone_redirect ? host_clone_redirect(ctx, ifindex, flags) : -22;
}

/* As in the kernel: multiples of 4 bytes, a seed of 32 bits, the sum of 32 bits comes back. */
static inline __s64 bpf_csum_diff(const __be32 *from, __u32 from_bytes, const __be32 *to,
				  __u32 to_bytes, __u32 seed)
{
	__u64 sum = seed;

	if ((from_bytes | to_bytes) & 3)
		return -22;
	for (__u32 i = 0; i < to_bytes / 4; i++) {
		__u32 word;

		memcpy(&word, (const __u8 *)to + 4 * i, sizeof(word));
		sum += word;
	}
	for (__u32 i = 0; i < from_bytes / 4; i++) {
		__u32 word;

		memcpy(&word, (const __u8 *)from + 4 * i, sizeof(word));
		sum += ~word;
	}
	while (sum >> 32)
		sum = (sum & 0xffffffff) + (sum >> 32);
	return (__s64)sum;
}

/* ---- How a frame is read --------------------------------------------------------------------- */

#define MAX_FRAME_OFFSET 0x7fff

int dfw_fast(context_t *skb);
int dfw_parse(context_t *skb);
int dfw_decide(context_t *skb);
int dfw_hello(context_t *skb);
int dfw_dns(context_t *skb);
int dfw_bypass(context_t *skb);

/* A tail call does not come back, so this macro returns. The index is an enum dfw_tail_call. */
#define context_tail_call(ctx, programs, index)                                               \
	return ((int (*[])(context_t *)){dfw_fast, dfw_parse, dfw_decide, dfw_hello, dfw_dns, \
					 dfw_bypass})[index](ctx)

#define context_copy(to, from, bytes) memcpy(to, from, bytes)
#define copy_inline(to, from, bytes)  memcpy(to, from, bytes)

static __always_inline const void *context_data(context_t *ctx)
{
	return ctx->bytes;
}

/* The whole frame is linear. */
static __always_inline const void *context_data_end(context_t *ctx)
{
	return ctx->bytes + ctx->len;
}

static __always_inline bool context_load(context_t *ctx, __u32 offset, void *to, const __u32 bytes)
{
	return bpf_skb_load_bytes(ctx, offset, to, bytes) == 0;
}

static __always_inline __u32 context_bytes(context_t *ctx)
{
	return ctx->len;
}

static __always_inline void context_begin(context_t *ctx __attribute__((unused)))
{
}

static __always_inline enum ip_summed context_ip_summed(context_t *ctx)
{
	return ctx->ip_summed;
}

static __always_inline long context_load_bytes(context_t *ctx, __u32 offset, void *to, __u32 bytes)
{
	return bpf_skb_load_bytes(ctx, offset, to, bytes);
}

static __always_inline __u32 context_map_entries(void *map)
{
	return host_map_entries(map);
}

static __always_inline bool context_infers(void)
{
	return false;
}

static __always_inline struct checksum_request context_checksum_request(context_t *ctx)
{
	return ctx->checksum;
}

static __always_inline bool context_checksum_not_before(context_t *ctx, __u32 offset)
{
	return ctx->checksum.start >= offset;
}

static __always_inline struct tunnel_offsets context_tunnel_offsets(context_t *ctx)
{
	return ctx->tunnel;
}

static __always_inline __u32 context_gso_type(context_t *ctx)
{
	return ctx->gso_type;
}

static __always_inline __u32 context_gso_size(context_t *ctx)
{
	return ctx->gso_size;
}

static __always_inline __u32 context_gso_segs(context_t *ctx)
{
	return ctx->gso_segs;
}

static __always_inline bool context_tag(context_t *ctx, __u16 *vlan)
{
	*vlan = !ctx->vlan_present			    ? 0
		: ctx->vlan_proto != bpf_htons(ETH_P_8021Q) ? VLAN_FOREIGN
							    : ctx->vlan_tci & VLAN_VID_MASK;
	return ctx->vlan_present;
}

#endif
