/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STEERING_H
#define DFW_STEERING_H

#include <dfw/flow.h>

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
 * are tagged. dfwd also sends TCP segments, to learn whether it picks connections up in mid-stream,
 * and whether it has room for new ones.
 */

#define DFW_MAX_STEERED_RULES	16384
#define DFW_MAX_STEERED_DEVICES 512

enum dfw_steering_flag {
	DFW_STEERING_MIRRORS = 1 << 0,
	DFW_STEERING_INSPECTS = 1 << 1,
	DFW_STEERING_FAILS_OPEN = 1 << 2,
	DFW_STEERING_NO_QUOTA = 1 << 3, /* its `limit` is above DFW_INSPECTED_PER_SECOND */
};

/* The clauses of a rule; it has none if `flags` is 0. A missing device has the ifindex 0. */
struct dfw_steering {
	__u32 flags; /* enum dfw_steering_flag */
	__u32 mirror;
	__u32 inspector[DFW_DIRECTIONS];
	__u64 first_bytes; /* a flow is inspected until this much payload is back; 0: always */
};
DFW_ASSERT_SIZE(struct dfw_steering, 24);

/* The value of the map `steered_rules`, by rule id. New clauses wait here for their revision, so
 * that they take effect by the same write as the rest of their policy. */
struct dfw_steered_rule {
	struct dfw_steering present;
	struct dfw_steering next;
	__u16 next_revision; /* it wraps */
	__u16 reserved[3];
};
DFW_ASSERT_SIZE(struct dfw_steered_rule, 56);

DFW_INLINE const struct dfw_steering *dfw_steering_in(const struct dfw_steered_rule *rule,
						      __u16 revision)
{
	return (__s16)(revision - rule->next_revision) >= 0 ? &rule->next : &rule->present;
}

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
	__u32 other;	    /* the ifindex of the inspector's other device; 0 for a mirror */
	__u32 refused_syns; /* how many of dfwd's SYNs in a row it has read, but not passed */
	__u32 swept_s;	    /* in the element 0: when `inspected_sessions` was last swept */
};
DFW_ASSERT_SIZE(struct dfw_steered_device, 64);

#define DFW_PROBE_INTERVAL_NS 250000000ULL
#define DFW_PROBE_TIMEOUT_NS  1000000000ULL

DFW_INLINE bool dfw_inspector_is_down(const struct dfw_steered_device *device, __u64 now_ns)
{
	const __u64 since_ns = device->unanswered_since_ns;

	return since_ns && (__s64)(now_ns - since_ns) > (__s64)DFW_PROBE_TIMEOUT_NS;
}

#define DFW_MAX_REFUSED_SYNS 4
#define DFW_SYN_INTERVAL_NS  10000000000ULL /* the longest time between two SYNs of dfwd */

/* Whether the inspector takes no new flows. Only dfwd can find out that it does again, so this ends
 * when dfwd does. */
DFW_INLINE bool dfw_inspector_is_full(const struct dfw_steered_device *device, __u64 now_ns)
{
	return device->refused_syns > DFW_MAX_REFUSED_SYNS &&
	       (__s64)(now_ns - device->answered_ns) < (__s64)DFW_SYN_INTERVAL_NS;
}

/* The frames of dfwd, which have this in `sent`. */
enum dfw_probe_kind {
	DFW_PROBE_PLAIN,
	DFW_PROBE_BEFORE_SYN, /* its return shows that the SYN behind it is not merely waiting */
	DFW_PROBE_SYN,
	DFW_PROBE_MIDSTREAM, /* a TCP segment without a handshake */
};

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
/* That of a mirror's copy. A tunnel's packets inherit it, so it avoids the bits on which kube-proxy
 * and VPNs act. */
#define DFW_MARK_COPY 0xdf0000c4

/* The key of the map `mirror_tunnels`: where a mirror that is a tunnel sends its copies. */
struct dfw_tunnel_end {
	struct dfw_addr address;
	__u32 port; /* in host byte order; 0 for GRE */
	__u32 protocol;
};
DFW_ASSERT_SIZE(struct dfw_tunnel_end, 24);

/* How many flows one vport may begin at an inspector, unless their rule has its own limit. An
 * inspector remembers a flow for minutes after dfw, so `max-flows` alone does not bound its memory.
 * Fragments have the same limit. contrib/suricata/inline.yaml is sized for these numbers. */
#define DFW_INSPECTED_PER_SECOND 2000
#define DFW_INSPECTED_BURST	 65536

/* The bytes that an inspector may hold for one vport's TCP connections. It may keep the first DEPTH
 * bytes of each direction: until that direction has sent more, the connection has been idle for
 * IDLE_S seconds, or it has been closed for CLOSED_S. inline.yaml has the same three numbers. */
#define DFW_INSPECTED_QUOTA    (2LL << 30)
#define DFW_INSPECTOR_DEPTH    (1000 * 1024)
#define DFW_INSPECTOR_IDLE_S   600
#define DFW_INSPECTOR_CLOSED_S 10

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
	/* These three count both directions, at the device for packets to the VM. */
	__u64 bucket_ns;    /* token bucket of new flows */
	__u64 fragments_ns; /* token bucket of fragments */
	__s64 charged;	    /* bytes of DFW_INSPECTED_QUOTA */
	__u32 sent;
	__u32 probed;	/* `sent` at the last probe */
	__u32 answered; /* `sent` at the last probe that has come back */
	__u32 slot;
	__u32 ifindex;	 /* the vport's device */
	__u32 direction; /* enum dfw_direction */
};
DFW_ASSERT_SIZE(struct dfw_window, 64);

#define DFW_MAX_WINDOWS 8192

/* The key of the map `inspected_sessions`: a TCP connection, as its inspector knows it. */
struct dfw_session_key {
	struct dfw_flow_key flow;
	__u32 ifindex; /* the inspector's device for packets to the VM */
	__u16 tag;
	__u16 flow_tag;
};
DFW_ASSERT_SIZE(struct dfw_session_key, 48);

/* One direction of a session. */
struct dfw_session_half {
	__u32 start;   /* the sequence number at which reassembly began, in host byte order */
	__u32 end;     /* the one behind the highest payload */
	__u32 charged; /* bytes */
	__u8 is_past_depth;
	__u8 has_ended; /* the inspector has passed its FIN, or either end's RST */
	__u16 reserved;
};
DFW_ASSERT_SIZE(struct dfw_session_half, 16);

/* Times are seconds of CLOCK_MONOTONIC. */
struct dfw_session {
	__u32 lock;	/* as in struct dfw_flow */
	__u32 sent_s;	/* when a segment last went to the inspector */
	__u32 passed_s; /* when one last came back */
	__u32 outages;	/* the device's, when reassembly began */
	struct dfw_session_half halves[DFW_DIRECTIONS];
};
DFW_ASSERT_SIZE(struct dfw_session, 48);

#define DFW_MAX_INSPECTED_SESSIONS 524288

/* The key of the map `inspected_segments`: what a reset tells about the TCP segment that has caused
 * it, in host byte order. The acknowledgement keeps tenants with equal addresses apart. */
struct dfw_segment_key {
	struct dfw_addr source;
	struct dfw_addr destination;
	__u16 source_port;
	__u16 destination_port;
	__u32 ack;
	__u32 direction; /* a segment between two VMs of a host is inspected twice */
	__u32 zero;
};
DFW_ASSERT_SIZE(struct dfw_segment_key, 48);

/* Its value: what an inspector's reset lacks, since that is a bare IP packet. */
struct dfw_segment_origin {
	struct dfw_window_key window;
	__u8 macs[12]; /* as in the segment's frame */
	__u32 vlan;    /* the guest's own, or 0 */
};
DFW_ASSERT_SIZE(struct dfw_segment_origin, 24);

#define DFW_MAX_INSPECTED_SEGMENTS 8192

#endif
