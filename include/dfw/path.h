/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PATH_H
#define DFW_PATH_H

#include <dfw/types.h>

/* A path is what the kernel has done with a frame that came in at a device for a MAC. XDP finds a
 * frame's vport by it, and the bypass its exit. It expires after this time. */
#define DFW_PATH_LIFETIME_NS 1000000000ULL

#define DFW_MAX_PATHS	8192
#define DFW_MAX_UPLINKS 16

/* In place of a VLAN id, plus 1 for IPv6: the packet is routed, and the MAC is its next hop's. */
#define DFW_PATH_ROUTED 0x1000

struct dfw_path_key {
	__u32 ifindex; /* the entry */
	__u32 zero;
	__u8 mac[6];
	__u16 vlan; /* VLAN id at the entry, 0 for untagged */
} __attribute__((aligned(8)));
DFW_ASSERT_SIZE(struct dfw_path_key, 16);

struct dfw_path {
	__u64 until_ns; /* CLOCK_MONOTONIC */
	__u32 ifindex;	/* the exit. If it is the entry, the MAC has sent from there. */
	__u32 epoch;	/* of the bypass, see <dfw/bypass.h>; 0: it must not use the path */
	__u32 mtu;	/* of the exit */
	__u16 slot;	/* of the exit's vport if that has the MAC, or DFW_MAX_VPORTS */
	__u16 vlan;	/* VLAN id at the exit, 0 for untagged */
	__u64 seal;	/* dfw_path_seal() */
};
DFW_ASSERT_SIZE(struct dfw_path, 32);

/* A checksum. The kernel may reuse an element for another path while a packet still reads it. */
DFW_INLINE __u64 dfw_path_seal(const struct dfw_path_key *key, const struct dfw_path *path)
{
	__u64 words[5];

	__builtin_memcpy(words, key, sizeof(*key));
	__builtin_memcpy(words + 2, path, sizeof(*path) - sizeof(path->seal));
	return words[0] * 0x9e3779b97f4a7c15ULL + words[1] * 0xbf58476d1ce4e5b9ULL +
	       words[2] * 0x94d049bb133111ebULL + words[3] * 0xff51afd7ed558ccdULL +
	       words[4] * 0xc4ceb9fe1a85ec53ULL;
}

/* Why XDP leaves all frames of an uplink to the vports. X(enumerator, name, meaning) */
#define DFW_XDP_BLOCKERS(X)                                                                \
	X(NONE, "", "")                                                                    \
	X(UNWATCHED, "unwatched", "dfwd has ended or hangs, or cannot examine the device") \
	X(NO_BRIDGE, "no-bridge", "the device is not a port of a Linux bridge")            \
	X(BR_NETFILTER, "br-netfilter",                                                    \
	  "br_netfilter shows bridged frames to conntrack, which may translate them")

enum dfw_xdp_blocker {
#define DFW_XDP_BLOCKER_ENUM(symbol, name, help) DFW_XDP_BLOCKER_##symbol,
	DFW_XDP_BLOCKERS(DFW_XDP_BLOCKER_ENUM)
#undef DFW_XDP_BLOCKER_ENUM
		DFW_XDP_BLOCKER_COUNT
};

/* Element n of `path_state`: what XDP may do at uplink n. Only dfwd can notice a blocker, so it
 * renews the lease each second. */
struct dfw_xdp_lease {
	__u64 until_ns;	 /* CLOCK_MONOTONIC */
	__u8 blocker;	 /* enum dfw_xdp_blocker */
	__u8 may_answer; /* the device sends the frames that XDP makes */
	__u8 reserved[14];
};
DFW_ASSERT_SIZE(struct dfw_xdp_lease, 24);

static inline enum dfw_xdp_blocker dfw_lease_blocker(const struct dfw_xdp_lease *lease,
						     __u64 now_ns)
{
	if (now_ns >= lease->until_ns)
		return DFW_XDP_BLOCKER_UNWATCHED;
	return lease->blocker;
}

/* Where dfw is attached to an uplink, to see its frames before the bridge does. */
enum dfw_uplink_hook {
	DFW_UPLINK_NONE = 0,	/* the device is not there */
	DFW_UPLINK_TC = 1,	/* in tc only, where it decides nothing */
	DFW_UPLINK_NATIVE = 2,	/* in XDP at the driver, and in tc */
	DFW_UPLINK_GENERIC = 3, /* in XDP on skbs, and in tc */
};

/* Why the hook setting `auto` chose tc rather than XDP. X(enumerator, name, meaning) */
#define DFW_UPLINK_CAUSES(X)                                                                   \
	X(NONE, "", "")                                                                        \
	X(VETH, "veth", "XDP on a veth pair disables its peer's segmentation offload")         \
	X(VIRTUAL, "virtual", "XDP disables the offloads of this driver's virtual device")     \
	X(STACKED, "stacked",                                                                  \
	  "the device is stacked on others, whose frames it may drop or change")               \
	X(UNSUPPORTED, "unsupported",                                                          \
	  "the driver has no native XDP, or not as the device is set up")                      \
	X(HIDDEN_TAGS, "hidden-tags", "the device strips VLAN tags and cannot be told not to") \
	X(TAKEN, "taken", "another XDP program is there, and does not share the device")

enum dfw_uplink_cause {
#define DFW_UPLINK_CAUSE_ENUM(symbol, name, help) DFW_UPLINK_CAUSE_##symbol,
	DFW_UPLINK_CAUSES(DFW_UPLINK_CAUSE_ENUM)
#undef DFW_UPLINK_CAUSE_ENUM
		DFW_UPLINK_CAUSE_COUNT
};

#define DFW_DEVICE_NAME_LEN 16

/* Element n of `uplink_list`: the state of uplink n, for tools that read the pins. */
struct dfw_uplink {
	char name[DFW_DEVICE_NAME_LEN]; /* the uplink's device; "": the element is unused */
	__u32 ifindex;			/* 0: the device is not there */
	__u8 hook;			/* enum dfw_uplink_hook */
	__u8 cause;			/* enum dfw_uplink_cause */
	__u8 shared;			/* the device also runs other XDP programs */
	__u8 reserved[41];
};
DFW_ASSERT_SIZE(struct dfw_uplink, 64);

/* What XDP does with a frame. All outcomes but the first two leave it to the bridge. X(enumerator,
 * field, name, meaning). Append only: the order is the layout of the counters. */
#define DFW_OUTCOMES(X)                                                                           \
	X(DROPPED, dropped, "dropped", "denied by a rule of the vport, at the driver")            \
	X(ASKED, asked, "asked",                                                                  \
	  "a SYN of a flood: its sender is asked whether it exists, at the driver")               \
	X(OFF, off, "off", "XDP is suspended: `uplink list` says why")                            \
	X(GROUP, group, "group", "multicast or broadcast")                                        \
	X(ETHERTYPE, ethertype, "ethertype", "neither IPv4 nor IPv6")                             \
	X(TAGS, tags, "tags", "a priority tag, more than one tag, or a tag that the bridge adds") \
	X(MULTI_BUFFER, multi_buffer, "multi-buffer", "the frame spans several buffers")          \
	X(UNLEARNT, unlearnt, "unlearnt", "no path to a vport is known")                          \
	X(NOT_READY, not_ready, "not-ready", "the vport has no active policy yet")                \
	X(NOT_PLAIN, not_plain, "not-plain",                                                      \
	  "options, fragments, neither TCP nor UDP, an unchecked sum, ...: tc decides")           \
	X(UNDECIDED, undecided, "undecided",                                                      \
	  "it has a flow, or its rule does not simply drop it: tc decides")

enum dfw_outcome {
#define DFW_OUTCOME_ENUM(symbol, field, name, help) DFW_OUTCOME_##symbol,
	DFW_OUTCOMES(DFW_OUTCOME_ENUM)
#undef DFW_OUTCOME_ENUM
		DFW_OUTCOME_COUNT
};

#define DFW_OUTCOME_CAPACITY 32
DFW_ASSERT_FITS(DFW_OUTCOME_COUNT, DFW_OUTCOME_CAPACITY);

/* Element n of `path_outcomes`: the frames of uplink n, by their outcome. */
struct dfw_outcome_counters {
#define DFW_OUTCOME_FIELD(symbol, field, name, help) __u64 field;
	DFW_OUTCOMES(DFW_OUTCOME_FIELD)
#undef DFW_OUTCOME_FIELD
	__u64 reserved[DFW_OUTCOME_CAPACITY - DFW_OUTCOME_COUNT];
};
DFW_ASSERT_SIZE(struct dfw_outcome_counters, DFW_OUTCOME_CAPACITY * 8);

#endif
