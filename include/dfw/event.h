/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EVENT_H
#define DFW_EVENT_H

#include <dfw/flow.h>
#include <dfw/types.h>

/* The events that the datapath sends to dfwd through a ring buffer. Each is about one vport, the
 * firewall's port of a VM's NIC. */

enum dfw_event_type {
	DFW_EVENT_NONE = 0,
	DFW_EVENT_FLOW_NEW = 1,	      /* first packet of a flow passed */
	DFW_EVENT_FLOW_CONFIRMED = 2, /* the other end answered */
	DFW_EVENT_FLOW_CLOSED = 3,    /* closed, expired or killed: `reason`, counters are valid */
	DFW_EVENT_VERDICT = 4,	      /* a rule with `log` decided */
	DFW_EVENT_DROP = 5,	      /* any other drop; rate limited */
	/* evidence of who owns the address key.local; `reason` is an enum dfw_claim */
	DFW_EVENT_ADDRESS = 6,
	/* the VM sends while its vport is closed for a migration; at most ten events a second */
	DFW_EVENT_SEEN = 7,
	DFW_EVENT_FLOW_ACTIVE = 8, /* a flow is still alive; sent periodically by dfwd */
	DFW_EVENT_DIFFERS = 9,	   /* a staged policy would decide otherwise; rate-limited */
	/* a flow was stored with the counters of another host, which reports them itself */
	DFW_EVENT_FLOW_COPIED = 10,
	/* likewise for a flow that exists: the event's counters are what the merge has added */
	DFW_EVENT_FLOW_MERGED = 11,
	DFW_EVENT_FLOW_READ = 12,   /* from dfwd: a round has read the flow, which may be closed */
	DFW_EVENT_FLOW_LEAVES = 13, /* from dfwd: the flow's vport is deleted or has migrated */
};

/* Evidence of who owns an IP address, for address learning: the `reason` of DFW_EVENT_ADDRESS. */
enum dfw_claim {
	DFW_CLAIM_ASKED = 1, /* the VM asks others whether the address is free */
	DFW_CLAIM_TAKEN = 2, /* the station `mac` has shown that it has the address */
	DFW_CLAIM_FREE = 3,  /* the VM uses an address that probing found free; passed */
	DFW_CLAIM_USED = 4,  /* the VM announces an unprobed address by ARP or ND; dropped */
	/* an IP packet has the address, but the VM may only be routing it */
	DFW_CLAIM_SENT = 5,
	DFW_CLAIM_GIVEN = 6,	/* a DHCP server has leased it to `mac`, the VM */
	DFW_CLAIM_KEPT = 7,	/* the VM answers dfwd's probe, so it still has the address */
	DFW_CLAIM_ANSWERED = 8, /* an unverified ARP or ND answer attributes the address to `mac` */
	/* The VM asks by ARP or ND for key.remote, from an address that it is refused. With DFW_IN,
	 * key.remote asks for that address. */
	DFW_CLAIM_SOLICITED = 9,
};

/* With DFW_MARK_TURN, the skb->priority of a probe that dfwd sends from an address which the vport
 * does not have. It passes regardless of the vport's checks. */
#define DFW_PRIORITY_UNJUDGED 0xdf3e0100

/* One record of the ring buffer `events`. `event_losses` counts overflows. */
struct dfw_event {
	__u64 time_ns; /* CLOCK_MONOTONIC */
	__u32 slot;    /* the vport's index in the maps */
	__u32 rule;    /* id of the deciding rule; 0: no rule was evaluated */
	__u32 generation;
	__u32 suppressed; /* events before this one that the rate limit suppressed */
	__u16 ethertype;  /* host byte order; key is valid when it is IPv4 or IPv6 */
	__u8 type;	  /* enum dfw_event_type */
	__u8 direction;	  /* enum dfw_direction of the packet */
	__u8 action;	  /* enum dfw_action: the verdict */
	__u8 reason;	  /* enum dfw_reason */
	__u8 state;	  /* enum dfw_flow_state */
	__u8 initiator;	  /* enum dfw_direction of the flow's first packet */
	__u8 mac[6];	  /* source MAC of the packet */
	__u8 tcp_flags;
	/* dfwd judges that the drop needs no attention; 0 in the ring buffer */
	__u8 harmless : 1;
	__u8 would_drop : 1; /* only monitor mode has let the packet or the flow pass */
	__u8 evicted : 1;    /* the flow has ended to make room for a newer one */
	__u8 lapsed : 1;    /* it has expired or was replaced, and the history can log it by this */
	__u8 half_open : 1; /* the flow was never confirmed */
	struct dfw_flow_key key;
	__u64 packets[DFW_LEGS];
	__u64 bytes[DFW_LEGS];
	__u32 age_cs;		  /* since the flow's start, in centiseconds: the lower 32 bits */
	__u32 idle_cs;		  /* since the flow's last packet */
	__u32 staged_policy_rule; /* DFW_EVENT_DIFFERS: stable id of the staged policy's rule */
	/* enum dfw_hello: the state of the flow's TLS or HTTP server name check */
	__u16 server_name;
	__u16 age_cs_high;
};
DFW_ASSERT_SIZE(struct dfw_event, 128);

/* Sets the event's age and idle time. Its `time_ns` must be set. */
DFW_INLINE void dfw_event_set_times(struct dfw_event *event, const struct dfw_flow *flow)
{
	const __s64 age_cs = dfw_flow_age_cs(flow, event->time_ns);
	const __s64 idle_ns = (__s64)(event->time_ns - flow->last_seen_ns);

	event->age_cs = (__u32)age_cs;
	event->age_cs_high = (__u16)(age_cs >> 32);
	event->idle_cs = idle_ns > 0 ? (__u32)dfw_centiseconds((__u64)idle_ns) : 0;
}

/* Have both ends closed the connection, or has one reset or refused it? */
DFW_INLINE bool dfw_state_is_closed(__u8 state)
{
	return state == DFW_FLOW_TCP_CLOSED || state == DFW_FLOW_TCP_TIME_WAIT ||
	       state == DFW_FLOW_SCTP_CLOSED;
}

/* Space for Ethernet, a VLAN tag, IPv6 and a TCP header with all its options. */
#define DFW_EVENT_FRAME_BYTES 120

/* The record of DFW_EVENT_VERDICT, _DROP and _DIFFERS, which includes the frame's start. */
struct dfw_packet_event {
	struct dfw_event event;
	__u32 frame_bytes; /* length of the whole frame, before any segmentation */
	__u32 captured;	   /* valid bytes of `frame` */
	__u8 frame[DFW_EVENT_FRAME_BYTES];
};
DFW_ASSERT_SIZE(struct dfw_packet_event, 256);

struct dfw_asked_name {
	__u64 bytes; /* length of `text`; 0: the query has no readable name */
	/* the queried name, as ".www.example.org"; may contain unprintable bytes */
	__u8 text[256];
	struct dfw_addr hash; /* hash of the queried name; only with DFW_REASON_DNS_NAME */
};

/* The record of a DNS query that `guard-dns` refuses, in the active or in the staged policy. */
struct dfw_query_event {
	struct dfw_packet_event packet;
	struct dfw_asked_name name;
};
DFW_ASSERT_SIZE(struct dfw_query_event, 536);

#endif
