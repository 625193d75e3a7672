/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TYPES_H
#define DFW_TYPES_H

#include <linux/types.h>

/* Every struct under include/dfw/ is shared by the datapath and user space: fixed-width types,
 * explicit padding and a static assert on the size, so that both sides and bpftool (through BTF)
 * see the same bytes. */
#define DFW_ASSERT_SIZE(type, bytes) \
	static_assert(sizeof(type) == (bytes), #type " changed its size")

/*
 * Space to grow. Shared structs in pinned maps end in `reserved`: zeros that nothing reads. A new
 * member goes in front of `reserved`, which shrinks by as much. So the size stays, and a new dfwd
 * can reuse the old maps. In the new member, 0 must mean "as before". A table of reasons, outcomes
 * or states grows into that space by itself. A change that does not fit must raise
 * DFW_LAYOUT_VERSION.
 */
#define DFW_ASSERT_FITS(used, capacity) \
	static_assert((used) <= (capacity), #used " exceeds " #capacity)

#define DFW_INLINE static inline __attribute__((always_inline))

/* Makes an enum one byte wide, so that a shared struct can have it and bpftool prints its names. */
#define DFW_BYTE __attribute__((packed))

/* An IPv6 address in network byte order. IPv4 is held v4-mapped (::ffff:a.b.c.d, RFC 4291 2.5.5.2),
 * so that one code path serves both families. */
struct dfw_addr {
	__u8 bytes[16];
} __attribute__((aligned(8)));
DFW_ASSERT_SIZE(struct dfw_addr, 16);

#define DFW_ADDR_BITS	   128
#define DFW_V4_PREFIX_BITS 96 /* an IPv4 prefix /n is a v4-mapped prefix /(96 + n) */

/* Seen from the VM: `in` goes to it, `out` comes from it. */
enum DFW_BYTE dfw_direction {
	DFW_IN = 0,
	DFW_OUT = 1,
	DFW_DIRECTIONS = 2,
};

/* A rule's action. Values are stored in kernel maps and on the wire: append, never renumber. */
enum DFW_BYTE dfw_action {
	DFW_ACTION_NONE = 0,
	DFW_ACTION_ALLOW = 1,
	DFW_ACTION_DROP = 2,
	DFW_ACTION_REJECT = 3,
	DFW_ACTION_PASS = 4, /* skip the remaining rules of this tier (section) of the policy */
};

/* What happens to a rule's existing flows when the policy changes. */
enum DFW_BYTE dfw_on_change {
	DFW_ON_CHANGE_REVALIDATE = 0, /* the rules decide the next packet again */
	DFW_ON_CHANGE_KEEP = 1,	      /* the flow lives on under its old verdict */
	DFW_ON_CHANGE_KILL = 2,	      /* the flow ends if its vport's rules change */
	/* Like REVALIDATE. Marks a flow that was denied, but passes because the firewall only
	 * monitors. No rule has this value. */
	DFW_ON_CHANGE_MONITORED = 3,
	/* The weaker `keep` of a tenant's section (tier) of the policy, which must not outrank
	 * other rules: the flow lives on while no rule matches it and the tier still applies to its
	 * vport. */
	DFW_ON_CHANGE_KEEP_UNMATCHED = 4,
	/* Only for a rule that denies: it drops a flow's packets, but does not end the flow. */
	DFW_ON_CHANGE_SUSPEND = 5,
};

#endif
