/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PATH_H
#define DFW_PATH_H

#include <dfw/types.h>

/*
 * A path records where the bridge sends frames from a device. It is learnt from packets that went
 * through the bridge. A packet with a known path may go straight to the path's device. Only the
 * bridge chooses that device: after DFW_PATH_LIFETIME_NS, one packet must go through the bridge
 * again.
 *
 * This shortcut is the bridge bypass. It works between the devices of vports (the firewall's ports
 * of VMs) and uplinks, which connect a bridge to the physical network. */
#define DFW_PATH_LIFETIME_NS 1000000000ULL

#define DFW_MAX_FDB_ENTRIES 16384
#define DFW_MAX_UPLINKS	    16

/* The key includes the source MAC, so that each sender passes the bridge once a second and its FDB
 * entry does not age out. */
struct dfw_path_key {
	__u8 destination[6];
	__u16 vlan; /* VLAN id at ingress, 0 for untagged */
	__u8 source[6];
	__u16 zero;
	__u32 ifindex; /* the ingress device */
	__u32 zero_too;
} __attribute__((aligned(8)));
DFW_ASSERT_SIZE(struct dfw_path_key, 24);

enum dfw_path_flag {
	DFW_PATH_XMIT = 1 << 1, /* the egress device accepts frames redirected by XDP */
};

/* An element of `paths`, a set-associative cache. An array lookup costs a third of a hash lookup,
 * and an eviction costs only speed. Another CPU may be writing, so a reader copies the element and
 * then verifies `check`. */
struct dfw_path {
	struct dfw_path_key key;
	__u64 learnt_ns; /* CLOCK_MONOTONIC */
	__u32 epoch;	 /* dfw_path_state's epoch when the path was learnt */
	__u32 ifindex;	 /* the device where the bridge sends the frame out */
	__u32 slot;	 /* index of that device's vport; DFW_MAX_VPORTS: it is an uplink */
	__u32 mtu;	 /* that device's MTU */
	__u16 vlan;	 /* VLAN id of the frame's tag there, 0 for untagged */
	__u8 flags;	 /* enum dfw_path_flag */
	__u8 index;	 /* index of the ingress device's counters in `path_outcomes` */
	__u32 zero;
	__u64 check; /* checksum of the preceding members */
};
DFW_ASSERT_SIZE(struct dfw_path, 64);

#define DFW_PATH_SETS 16384
#define DFW_PATH_WAYS 2 /* paths in a set */
#define DFW_MAX_PATHS (DFW_PATH_SETS * DFW_PATH_WAYS)

/* Returns the index of the key's set. Multiplication spreads similar MACs over the upper bits. */
static inline __u32 dfw_path_set(const struct dfw_path_key *key)
{
	const __u64 *words = (const __u64 *)key;
	__u64 hash = words[0] * 0x9e3779b97f4a7c15 + words[1] * 0xc2b2ae3d27d4eb4f +
		     words[2] * 0x165667b19e3779f9;

	return (hash >> 40) % DFW_PATH_SETS * DFW_PATH_WAYS;
}

/* Computes `check`. */
static inline __u64 dfw_path_sum(const struct dfw_path *path)
{
	const __u64 *words = (const __u64 *)path;
	__u64 sum = 0x9e3779b97f4a7c15; /* an all-zero path must be invalid */

	for (__u32 i = 0; i < __builtin_offsetof(struct dfw_path, check) / 8; i++)
		sum = (sum ^ words[i]) * 3;
	return sum;
}

/* The one value of `path_state`, which dfwd has mapped: its words are changed by atomic operations
 * only. */
struct dfw_path_state {
	__u32 epoch;	       /* incremented to invalidate all paths */
	__u32 fdb_epoch;       /* incremented to flush the copy of the bridges' FDB entries */
	__u64 moves_bucket_ns; /* token bucket: limits how often moving MACs increment `epoch` */
	__u32 on;	       /* 0: the bridge bypass is off */
	/* paths are learnt until this second of CLOCK_MONOTONIC; 0: dfwd is about to check whether
	 * bypassing the bridge is still safe */
	__u32 until_s;
};
DFW_ASSERT_SIZE(struct dfw_path_state, 24);

/* Only dfwd can notice a new filter that the bridge bypass would skip, so it enables the bypass for
 * a few seconds at a time. */
static inline int dfw_path_granted(const struct dfw_path_state *state, __u64 now_ns)
{
	return now_ns < state->until_s * 1000000000ULL;
}

/* Why a device's frames must not bypass the bridge. X(enumerator, name, meaning) */
#define DFW_BYPASS_BLOCKERS(X)                                                                     \
	X(NONE, "", "")                                                                            \
	X(OFF, "off", "it is switched off")                                                        \
	X(NO_DEVICE, "no-device", "the device is not there")                                       \
	X(UNWATCHED, "unwatched", "dfwd has ended or hangs, and would notice no new blocker")      \
	X(NO_BRIDGE, "no-bridge", "the device is not a port of a Linux bridge")                    \
	X(DOWN, "down", "the device or its bridge is down")                                        \
	X(PORT, "port",                                                                            \
	  "the bridge port is blocked or locked, does not learn, or has hairpin or VLAN tunnels")  \
	X(HUB, "hub", "the bridge forgets MACs at once, and floods their frames")                  \
	X(PROMISCUOUS, "promiscuous", "the bridge is promiscuous: the host listens to all frames") \
	X(BR_NETFILTER, "br-netfilter",                                                            \
	  "br_netfilter shows bridged frames to the host's netfilter rules")                       \
	X(BRIDGE_CHAIN, "bridge-chain", "nftables or ebtables has rules for bridges")              \
	X(EBTABLES, "ebtables", "a table of ebtables-legacy is loaded")                            \
	X(DEVICE_CHAIN, "device-chain", "nftables has a netdev or ingress chain on the device")    \
	X(FILTER, "tc-filter", "the device has another tc filter or tcx program")                  \
	X(NO_UPLINK, "no-uplink", "no uplink on the bridge has a bridge bypass")                   \
	X(NO_VPORT, "no-vport", "the bridge has no vport's device that can take it")

enum dfw_bypass_blocker {
#define DFW_BYPASS_BLOCKER_ENUM(symbol, name, help) DFW_BYPASS_BLOCKER_##symbol,
	DFW_BYPASS_BLOCKERS(DFW_BYPASS_BLOCKER_ENUM)
#undef DFW_BYPASS_BLOCKER_ENUM
		DFW_BYPASS_BLOCKER_COUNT
};

enum dfw_device_flag {
	/* the device is up, and its bridge port forwards and learns */
	DFW_DEVICE_FORWARDS = 1 << 0,
	DFW_DEVICE_VLAN_AWARE = 1 << 1, /* its bridge filters VLANs */
	DFW_DEVICE_FAST = 1 << 2,	/* its frames may bypass the bridge, in both directions */
};

/* Where dfw is attached to an uplink, to see its frames before the bridge does. */
enum dfw_uplink_hook {
	DFW_UPLINK_NONE = 0,	/* the device is not there */
	DFW_UPLINK_TC = 1,	/* in tc only */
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
#define DFW_TABLE_NAME_LEN  32

/* Element n of `uplink_list`: the state of uplink n, for tools that read the pins. */
struct dfw_uplink {
	char name[DFW_DEVICE_NAME_LEN]; /* the uplink's device; "": the element is unused */
	__u32 ifindex;			/* 0: the device is not there */
	__u8 hook;			/* enum dfw_uplink_hook */
	__u8 cause;			/* enum dfw_uplink_cause */
	__u8 shared;			/* the device also runs other XDP programs */
	__u8 fast;			/* the bridge bypass is switched on */
	char table[DFW_TABLE_NAME_LEN]; /* the nftables table that prevents the bypass, or "" */
	__u8 blocker;			/* enum dfw_bypass_blocker */
	__u8 reserved[7];
};
DFW_ASSERT_SIZE(struct dfw_uplink, 64);

/* The device of a vport or uplink. dfwd stores it in `devices`, by ifindex. */
struct dfw_device {
	__u64 heard_ns;	     /* the bridge's ageing time */
	__u64 xmit_until_ns; /* XDP may redirect to the device until then; dfwd renews this */
	__u32 bridge;	     /* ifindex of its bridge, 0: none */
	__u16 pvid;	     /* VLAN id that untagged frames belong to there, 0: none */
	__u8 flags;	     /* enum dfw_device_flag */
	/* index of its counters in `path_outcomes`: 0 for vports, 1 + n for uplink n */
	__u8 index;
	__u8 blocker; /* enum dfw_bypass_blocker */
	__u8 reserved[15];
};
DFW_ASSERT_SIZE(struct dfw_device, 40);

/* The key of dfw's copy of an FDB entry: where a bridge last saw a MAC. The bridge floods frames to
 * unknown MACs, so those never bypass it. */
struct dfw_fdb_key {
	__u32 bridge;
	__u16 vlan; /* the MAC's VLAN; 0 if the bridge does not filter VLANs */
	__u8 mac[6];
};
DFW_ASSERT_SIZE(struct dfw_fdb_key, 12);

struct dfw_fdb_entry {
	__u64 heard_ns; /* when the MAC last sent a frame, CLOCK_MONOTONIC */
	__u32 ifindex;
	__u32 epoch; /* the entry is valid while this equals dfw_path_state.fdb_epoch */
};
DFW_ASSERT_SIZE(struct dfw_fdb_entry, 16);

enum dfw_outcome_kind {
	DFW_OUTCOME_KIND_TAKEN,	 /* the packet bypassed the bridge */
	DFW_OUTCOME_KIND_NORMAL, /* the reason why the packet went through the bridge */
	DFW_OUTCOME_KIND_LEARNT, /* the result of learning at the egress device */
};

/* The outcomes of the bridge bypass for a device's incoming frames. X(enumerator, field, name,
 * kind, meaning). Append only: the order is the layout of the counters. */
#define DFW_OUTCOMES(X)                                                                            \
	X(DIRECT, direct, "direct", TAKEN,                                                         \
	  "sent straight to the device that the bridge would choose")                              \
	X(DROPPED, dropped, "dropped", TAKEN, "denied by a rule of the vport, at the driver")      \
	X(ASKED, asked, "asked", TAKEN,                                                            \
	  "a SYN of a flood: its sender is asked whether it exists, at the driver")                \
	X(GROUP, group, "group", NORMAL, "multicast or broadcast")                                 \
	X(ETHERTYPE, ethertype, "ethertype", NORMAL, "neither IPv4 nor IPv6")                      \
	X(TAGS, tags, "tags", NORMAL, "a priority tag, or more than one tag")                      \
	X(CONTROL, control, "control", NORMAL,                                                     \
	  "ICMPv6, or a hop-by-hop header: bridges look at both")                                  \
	X(UNLEARNT, unlearnt, "unlearnt", NORMAL, "no path is known")                              \
	X(EXPIRED, expired, "expired", NORMAL,                                                     \
	  "the path is a second old: one packet renews it through the bridge")                     \
	X(ENDED, ended, "ended", NORMAL, "a device, a station or a bridge has changed since")      \
	X(OFF, off, "off", NORMAL, "the device has no bridge bypass: `uplink list` says why")      \
	X(MTU, mtu, "mtu", NORMAL, "longer than the MTU at the path's end")                        \
	X(NO_XMIT, no_xmit, "no-xmit", NORMAL, "the device takes no frames from XDP; tc forwards") \
	X(MULTI_BUFFER, multi_buffer, "multi-buffer", NORMAL, "the frame spans several buffers")   \
	X(NOT_READY, not_ready, "not-ready", NORMAL, "the vport has no active policy yet")         \
	X(NOT_PLAIN, not_plain, "not-plain", NORMAL,                                               \
	  "options, fragments, neither TCP nor UDP, an unchecked sum, ...: tc decides")            \
	X(UNDECIDED, undecided, "undecided", NORMAL,                                               \
	  "begins, ends or changes a flow, or a rule does more than drop: tc decides")             \
	X(BULK, bulk, "bulk", NORMAL,                                                              \
	  "a bulk TCP stream: GRO merges its segments, then tc forwards")                          \
	X(LEARNT, learnt, "learnt", LEARNT, "created or renewed a path")                           \
	X(UNBRIDGED, unbridged, "unbridged", LEARNT, "did not go through one bridge and VLAN")     \
	X(UNHEARD, unheard, "unheard", LEARNT, "flooded: the destination was not heard there")     \
	X(REFUSED, refused, "refused", LEARNT,                                                     \
	  "the outgoing device has no bridge bypass, or dfwd has not checked it lately")

enum dfw_outcome {
#define DFW_OUTCOME_ENUM(symbol, field, name, kind, help) DFW_OUTCOME_##symbol,
	DFW_OUTCOMES(DFW_OUTCOME_ENUM)
#undef DFW_OUTCOME_ENUM
		DFW_OUTCOME_COUNT
};

#define DFW_OUTCOME_CAPACITY 32
DFW_ASSERT_FITS(DFW_OUTCOME_COUNT, DFW_OUTCOME_CAPACITY);

/* Frames by outcome of the bridge bypass. A GRO or GSO frame counts once. */
struct dfw_outcome_counters {
#define DFW_OUTCOME_FIELD(symbol, field, name, kind, help) __u64 field;
	DFW_OUTCOMES(DFW_OUTCOME_FIELD)
#undef DFW_OUTCOME_FIELD
	__u64 reserved[DFW_OUTCOME_CAPACITY - DFW_OUTCOME_COUNT];
};
DFW_ASSERT_SIZE(struct dfw_outcome_counters, DFW_OUTCOME_CAPACITY * 8);

/* Indices in `path_outcomes`: frames from VMs, from uplink n in tc, and from uplink n in XDP. */
#define DFW_OUTCOME_INDEX_VPORTS    0
#define DFW_OUTCOME_INDEX_UPLINK(n) (1 + (n))
#define DFW_OUTCOME_INDEX_XDP(n)    (1 + DFW_MAX_UPLINKS + (n))
#define DFW_OUTCOME_INDICES	    (1 + 2 * DFW_MAX_UPLINKS)

#endif
