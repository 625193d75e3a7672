/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STEERING_H
#define DFW_STEERING_H

#include <dfw/types.h>

/*
 * Steering hands the flows of a rule to other software: `mirror` copies their packets to a device,
 * and `inspect` sends them through an inline inspector, such as an IPS.
 *
 * An inspector has two devices. A packet leaves by the one of its direction, and comes back on the
 * other if the inspector passes it. Each steered packet has an outer 802.1Q tag that names its
 * vport. An inspected one also has an inner tag, which differs for successive flows on the same
 * ports, and changes when the inspector has missed packets.
 *
 * Probes are untagged frames that an inspector passes on unread. They show that it is alive, and
 * that it has dealt with the packets before them. A guest cannot forge one, since all of its frames
 * are tagged.
 */

#define DFW_MAX_STEERED_RULES	16384
#define DFW_MAX_STEERED_DEVICES 512

enum dfw_steering_flag {
	DFW_STEERING_MIRRORS = 1 << 0,
	DFW_STEERING_INSPECTS = 1 << 1,
	DFW_STEERING_FAILS_OPEN = 1 << 2,
};

/* The value of the map `steered_rules`, by rule id. A missing device has the ifindex 0. */
struct dfw_steering {
	__u32 flags; /* enum dfw_steering_flag */
	__u32 mirror;
	__u32 inspector[DFW_DIRECTIONS];
	__u64 first_bytes; /* a flow is inspected until this much payload is back; 0: always */
};
DFW_ASSERT_SIZE(struct dfw_steering, 24);

/* The value of the map `steered_devices`, by ifindex. The element 0 counts for missing devices.
 * Times are CLOCK_MONOTONIC. */
struct dfw_steered_device {
	__u64 sent;	/* packets; a GSO frame counts as its number of segments */
	__u64 returned; /* those that the inspector has passed */
	/* copies that the device did not take, or frames from the inspector without a way back */
	__u64 lost;
	__u64 unanswered_since_ns; /* the first probe since anything came back; or 0 */
	__u64 answered_ns;	   /* when a probe of dfwd last came back */
	__u64 midstream_ns;	   /* when dfwd's TCP segment without a handshake last came back */
	__u32 outages;
	__u32 other; /* the ifindex of the inspector's other device; 0 for a mirror */
};
DFW_ASSERT_SIZE(struct dfw_steered_device, 56);

#define DFW_PROBE_INTERVAL_NS 250000000ULL
#define DFW_PROBE_TIMEOUT_NS  1000000000ULL

DFW_INLINE _Bool dfw_inspector_is_down(const struct dfw_steered_device *device, __u64 now_ns)
{
	const __u64 since_ns = device->unanswered_since_ns;

	return since_ns && (__s64)(now_ns - since_ns) > (__s64)DFW_PROBE_TIMEOUT_NS;
}

#define DFW_PROBE_ETHERTYPE 0x88b5 /* IEEE 802's Local Experimental EtherType 1 */
#define DFW_PROBE_PREFIX    0x02df /* begins a locally administered unicast MAC */

/* The Ethernet header of a probe. Its addresses carry the data, so that each segment of a GSO frame
 * has them. Only the prefixes and the EtherType are in network byte order. */
struct dfw_inspector_probe {
	__u16 destination_prefix;
	__u32 sent; /* how many packets the vport had sent before it */
	__u16 source_prefix;
	__u32 tag; /* the vport's tag; 0: the probe is dfwd's */
	__u16 ethertype;
} __attribute__((packed));
DFW_ASSERT_SIZE(struct dfw_inspector_probe, 14);

/* The skb->mark of a copy that becomes a probe at the inspector's device. */
#define DFW_MARK_PROBE 0xdf3e7ec5

/* How many packets of one vport may wait at one device of an inspector. An inspector whose queue
 * holds several such windows still has room for the neighbours of a vport that floods it. */
#define DFW_INSPECTION_WINDOW 1024

struct dfw_window_key {
	__u32 ifindex; /* the inspector's device by which the packets leave */
	__u32 tag;
};
DFW_ASSERT_SIZE(struct dfw_window_key, 8);

/* The value of the map `inspection_windows`: a vport's packets at one device of an inspector, and
 * their way back. The counts of packets wrap. */
struct dfw_window {
	__u64 sent_ns;	 /* when the last packet left */
	__u64 probed_ns; /* when the last probe left */
	__u32 sent;
	__u32 probed;	/* `sent` at the last probe */
	__u32 answered; /* `sent` at the last probe that has come back */
	__u32 slot;
	__u32 ifindex;	 /* the vport's device */
	__u32 direction; /* enum dfw_direction */
};
DFW_ASSERT_SIZE(struct dfw_window, 40);

#define DFW_MAX_WINDOWS 8192

#endif
