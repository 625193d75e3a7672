/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BYPASS_H
#define DFW_BYPASS_H

#include <dfw/path.h>

/* The bypass hands a frame straight to the device to which the kernel would forward it. It uses a
 * path for this long. Then one frame goes through the kernel again, and renews the path. */
#define DFW_BYPASS_PATH_NS 100000000ULL

#define DFW_MAX_BYPASS_PORTS 4096

/* Why frames go through the kernel. X(enumerator, meaning). Append only. */
#define DFW_BYPASS_CAUSES(X)                                                                  \
	X(NONE, "")                                                                           \
	X(UNWATCHED, "dfwd has ended or hangs, or is examining a change")                     \
	X(SETTING, "dfwd's configuration has `bypass = off`")                                 \
	X(NO_DEVICES, "no vport has a device")                                                \
	X(UNKNOWN, "dfwd cannot examine the host")                                            \
	X(DEVICE, "the device is of a kind, or on a switch, that the bypass does not know")   \
	X(NO_HOOK, "without tcx, the device needs `dfwctl uplink add`")                       \
	X(FILTER, "the device has a tc filter or a tcx program of other software")            \
	X(NETFILTER, "a rule of netfilter would miss the frames")                             \
	X(CONNTRACK, "conntrack or IPVS would miss the frames")                               \
	X(CAPTURE, "a capture would miss the frames, or the bridge is promiscuous")           \
	X(FLOODS, "the bridge may flood frames, since it does not learn or keep all MACs")    \
	X(VLAN_STATS, "the bridge counts the frames of each VLAN")                            \
	X(HOST_VPORT, "the host has a vport, which sees the packets that it routes")          \
	X(ROUTING, "a routing rule or the multipath hash depends on more than the addresses") \
	X(IPSEC, "the host uses IPsec")

enum DFW_BYTE dfw_bypass_cause {
#define DFW_BYPASS_CAUSE_ENUM(symbol, help) DFW_BYPASS_##symbol,
	DFW_BYPASS_CAUSES(DFW_BYPASS_CAUSE_ENUM)
#undef DFW_BYPASS_CAUSE_ENUM
		DFW_BYPASS_CAUSE_COUNT
};

/* The only element of `bypass_lease`. Only dfwd can notice a cause, so the lease is short. The
 * members from `nr_devices` on are for readers of the pins. */
struct dfw_bypass {
	__u64 until_ns;	   /* CLOCK_MONOTONIC; 0 from a change until dfwd has examined it */
	__u32 epoch;	   /* paths of another epoch are void; never 0 under a lease */
	__u16 nr_devices;  /* the vports' devices and their uplinks */
	__u16 nr_admitted; /* those of them that are in `bypass_ports` */
	/* the first that is not admitted, or "", and why */
	char device[DFW_DEVICE_NAME_LEN];
	enum dfw_bypass_cause cause;
	char table[47]; /* with DFW_BYPASS_NETFILTER: where the rule is */
};
DFW_ASSERT_SIZE(struct dfw_bypass, 80);

/* The value of `bypass_ports`, by ifindex: a device at which a bypass may begin or end. */
struct dfw_bypass_port {
	__u32 bridge; /* its ifindex; 0: the host routes the device's packets */
	__u32 mtu;
};
DFW_ASSERT_SIZE(struct dfw_bypass_port, 8);

/* The only element of `bypass_counts`: the frames that went on from a device under a lease. */
struct dfw_bypass_counts {
	__u64 bypassed;
	__u64 left; /* to the kernel */
};
DFW_ASSERT_SIZE(struct dfw_bypass_counts, 16);

#endif
