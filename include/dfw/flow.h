/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FLOW_H
#define DFW_FLOW_H

#include <dfw/fields.h>
#include <dfw/types.h>

/* Connection tracking entries (flows) and their tables. Each vport, the firewall's port of one NIC,
 * has two tables: one for half-open flows, and one for confirmed flows, in which both ends have
 * been heard. A flow has two legs, one for the packets of each end. Its timeouts and limits come
 * from the vport's profile. */

/* States of a flow, of all protocols in one enum: the profile has one timeout for each.
 * X(enumerator, name in JSON and in profiles, default timeout in seconds) */
#define DFW_FLOW_STATES_LIST(X)                                                                   \
	X(DEAD, "dead", 0) /* removed, or about to be: never matches */                           \
	X(TCP_SYN_SENT, "tcp-syn-sent", 30)                                                       \
	X(TCP_SYN_RECEIVED, "tcp-syn-received", 30)   /* both SYNs seen, not both acknowledged */ \
	X(TCP_ESTABLISHED, "tcp-established", 432000) /* RFC 5382 REQ-5: at least 2 h 4 min */    \
	X(TCP_FIN_WAIT, "tcp-fin-wait", 900) /* one side has closed; the other may send on */     \
	X(TCP_CLOSING, "tcp-closing", 60)    /* both have sent FIN, not both acknowledged */      \
	X(TCP_TIME_WAIT, "tcp-time-wait", 120)                                                    \
	/* after a RST, which may get lost: outlasts a keep-alive interval of 2 h */              \
	X(TCP_CLOSED, "tcp-closed", 7500)                                                         \
	X(UDP_NEW, "udp-new", 30)                                                                 \
	X(UDP_REPLIED, "udp-replied", 120)                                                        \
	X(UDP_STREAM, "udp-stream", 300) /* replied and older than 2 s; RFC 4787 REQ-5 */         \
	X(ICMP_NEW, "icmp-new", 30)                                                               \
	X(ICMP_REPLIED, "icmp-replied", 60) /* RFC 5508 REQ-2: at least 60 s */                   \
	X(SCTP_INIT, "sctp-init", 30)                                                             \
	X(SCTP_COOKIE, "sctp-cookie", 30) /* INIT_ACK seen */                                     \
	X(SCTP_ESTABLISHED, "sctp-established", 432000)                                           \
	X(SCTP_SHUTDOWN, "sctp-shutdown", 60)                                                     \
	X(SCTP_CLOSED, "sctp-closed", 240) /* aborted; the ABORT may be lost */                   \
	X(OTHER_NEW, "other-new", 60)                                                             \
	X(OTHER_REPLIED, "other-replied", 600)

enum DFW_BYTE dfw_flow_state {
#define DFW_FLOW_STATE_ENUM(symbol, name, seconds) DFW_FLOW_##symbol,
	DFW_FLOW_STATES_LIST(DFW_FLOW_STATE_ENUM)
#undef DFW_FLOW_STATE_ENUM
		DFW_FLOW_STATES
};

/* The number of timeouts that a profile has space for. */
#define DFW_FLOW_STATE_CAPACITY 32
DFW_ASSERT_FITS(DFW_FLOW_STATES, DFW_FLOW_STATE_CAPACITY);

/*
 * Identifies a flow within its vport. `local` is the VM's side and `remote` the other, regardless
 * of the initiator: local is the destination of a packet to the VM, and the source of one from it.
 * So no sorting is needed, and a packet that a router VM sends back out is a flow of its own.
 *
 * ICMP queries: local_port is the identifier. remote_port is the request's type, plus 256 if the
 * remote end asks (both may use the same identifier). Protocols without ports: both are 0.
 */
struct dfw_flow_key {
	struct dfw_addr local;
	struct dfw_addr remote;
	__u16 local_port;  /* host byte order, so that bpftool prints it as people write it */
	__u16 remote_port; /* host byte order */
	__u16 vlan;	   /* VLAN id on a trunk, 0 for untagged */
	__u8 protocol;	   /* IP protocol number */
	__u8 zero;
};
DFW_ASSERT_SIZE(struct dfw_flow_key, 40);

/* A flag in `vlan` that no packet's key has. It marks an auxiliary entry, see below. */
#define DFW_KEY_EXPECTED 0x8000
/* The pseudo-protocol in the keys of auxiliary entries about DNS names, see <dfw/name.h>. */
#define DFW_NAME_PROTOCOL 255

/* An auxiliary entry is stored among the half-open flows, but is not a flow: it is an expectation
 * (bpf/track/expect.h) or a note. Verdicts depend on these entries, so they are replicated to other
 * hosts like confirmed flows. */
DFW_INLINE _Bool dfw_key_is_auxiliary(const struct dfw_flow_key *key)
{
	return key->vlan & DFW_KEY_EXPECTED;
}

/* A note is an auxiliary entry that holds data in place of a flow's legs: a resolved DNS name, part
 * of a TLS ClientHello or of a DNS message, or the addresses of an SCTP association. The protocol
 * tells it from an expectation, which is always for TCP or UDP. */
DFW_INLINE _Bool dfw_key_is_note(const struct dfw_flow_key *key)
{
	return dfw_key_is_auxiliary(key) && key->protocol != 6 && key->protocol != 17;
}

/* The state of one end of a flow. TCP names follow van Rooij, "Real Stateful TCP Packet Filtering
 * in IP Filter" (2001). Sequence numbers are in host byte order, modulo 2^32. Other uses of these
 * four words have functions below, since bpftool prints every member of a union. */
struct dfw_leg {
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
	__u64 packets : 48;
	/* facts about the flow's start that a later policy needs to decide it again: the helper's
	 * port, the IP header's match fields, or the state of the server name check */
	__u16 saved;
#else
	__u16 saved;
	__u64 packets : 48;
#endif
	__u64 bytes;	  /* IP bytes */
	__u32 end;	  /* highest seq + len this end has sent */
	__u32 max_end;	  /* highest seq + len it may send: max(ack + window) */
	__u32 max_window; /* largest window this end has offered, scaled */
	__u32 ack;	  /* highest acknowledgement this end has sent: its RCV.NXT */
};
DFW_ASSERT_SIZE(struct dfw_leg, 32);

struct dfw_sctp_tags {
	__u32 tag;	/* the tag that this end must send (RFC 9260 8.5) */
	__u32 init_tag; /* proposed by this end's INIT, not yet confirmed */
} __attribute__((may_alias));

DFW_INLINE struct dfw_sctp_tags *dfw_leg_tags(const struct dfw_leg *leg)
{
	return (struct dfw_sctp_tags *)&leg->end;
}

/* Returns the address that an auxiliary entry (an SCTP association's address, or a resolved name)
 * stores in place of a leg's sequence numbers. */
DFW_INLINE struct dfw_addr *dfw_leg_address(const struct dfw_leg *leg)
{
	return (struct dfw_addr *)((const __u64 *)leg + 2);
}

/* Adds to the leg's counters; negative values undo an earlier count. `packets` never overflows, so
 * the addition can go to the whole 64-bit word that contains it. */
DFW_INLINE void dfw_leg_count(struct dfw_leg *leg, __s64 packets, __s64 bytes)
{
	*(__u64 __attribute__((may_alias)) *)leg += packets;
	leg->bytes += bytes;
}

enum dfw_leg_flag {
	DFW_LEG_SYN = 1 << 0,	    /* has sent its SYN, so the sequence numbers are valid */
	DFW_LEG_SYN_ACKED = 1 << 1, /* its SYN was acknowledged */
	DFW_LEG_FIN = 1 << 2,	    /* has sent its FIN: `end` includes it */
	DFW_LEG_FIN_ACKED = 1 << 3, /* its FIN was acknowledged */
	DFW_LEG_SCALE = 1 << 4,	    /* its SYN had a window scale (RFC 7323 2.2), or was not seen */
	/* The TCP window is still being learned from segments: the flow was picked up without a
	 * SYN, or its copy from another host may be out of date. */
	DFW_LEG_RESYNC = 1 << 5,
	/* has answered a SYN by a challenge ACK (RFC 5961 4) */
	DFW_LEG_CHALLENGED = 1 << 6,
	/* Later states reuse that bit. From SYN_RECEIVED on: the initiator has sent a SYN since
	 * the answer. CLOSED: this end has sent new data since the RST. */
	DFW_LEG_SYN_REPEATED = 1 << 6,
	DFW_LEG_OUTLIVED_RST = 1 << 6,
	/* The payload is inspected. For FTP and SIP: this end's next byte begins a line. The DNS
	 * and TLS server name checks reuse the flag. It is never sent to other hosts. */
	DFW_LEG_LINE = 1 << 7,
	/* In the first leg of a UDP media stream: the SIP call that announced it runs over TCP. */
	DFW_LEG_CALL_BY_TCP = 1 << 0,
};

enum dfw_flow_flag {
	DFW_FLOW_COUNTED = 1 << 0, /* counts towards its rule's limit on live flows */
	/* If the vport's flows are replicated: the changes that were reported to user space since
	 * it last read the flow. */
	DFW_FLOW_TOUCHED = 1 << 1, /* packets have passed */
	DFW_FLOW_CHANGED = 1 << 2, /* the state has changed */
	/* the connection has ended: it counts towards no limit, and may be evicted */
	DFW_FLOW_OVER = 1 << 3,
	/* a replicated TCP connection that user space has not read yet, see <dfw/change.h> */
	DFW_FLOW_UNCOLLECTED = 1 << 4,
};

/* Helpers for protocols whose answers use another flow. The highest bits of a flow's `flags` hold
 * the value. It is stored and sent: append, never renumber; at most 7. */
enum dfw_helper {
	DFW_HELPER_NONE = 0,
	DFW_HELPER_TFTP = 1,	   /* data come from a new port of the server (RFC 1350 4) */
	DFW_HELPER_FTP = 2,	   /* the server names a data port (RFC 959 PASV, RFC 2428 EPSV) */
	DFW_HELPER_FTP_BACK = 3,   /* the server connects to a port of the client (PORT, EPRT) */
	DFW_HELPER_SIP = 4,	   /* the messages announce media streams (RFC 8866) */
	DFW_HELPER_SIP_STREAM = 5, /* such a stream, begun by the caller */
	DFW_HELPER_SIP_BACK = 6,   /* such a stream, begun by the callee */
	DFW_HELPER_DNS = 7,	   /* answers give the addresses of names, see bpf/names/dns.h */
};
#define DFW_FLOW_HELPER_SHIFT 5
#define DFW_FLOW_HELPER	      (7 << DFW_FLOW_HELPER_SHIFT)

/* A flow picked up without its SYNs: no scale is known, so windows are taken to be this large. */
#define DFW_RESYNC_WINDOW (16U << 20)

enum dfw_leg_index {
	DFW_ORIG = 0, /* the end that began the flow */
	DFW_REPLY = 1,
	DFW_LEGS = 2,
};

#define DFW_NS_PER_CS 10000000ULL

/* A flow. `state` and the legs change under `lock`, a word taken by compare-and-swap: bpf_spin_lock
 * is not allowed in maps inside maps before Linux 6.2. Times are CLOCK_MONOTONIC of this host and
 * never leave it. */
struct dfw_flow {
	__u32 lock;
	__u32 generation; /* number of the policy that last decided the flow */
	__u64 last_seen_ns;
	/* tells successive flows with one key apart, among vports that share their flows */
	__u32 incarnation;
	__u32 rule; /* stable id of the rule that decided it */
	enum dfw_flow_state state;
	enum dfw_direction initiator; /* DFW_OUT when the VM began */
	enum dfw_on_change on_change; /* what a change of the policy does to the flow */
	__u8 orig_scale;	      /* window scale, 0..14 */
	__u8 reply_scale;
	__u8 leg_flags[DFW_LEGS]; /* enum dfw_leg_flag */
	__u8 flags;		  /* enum dfw_flow_flag */
	__u32 created_cs;	  /* creation time in centiseconds; wraps after 497 days */
	/* the rule's position among the vport's rules, for its hit counters */
	__u16 rule_slot;
	/* the version within `generation`; updates such as new group members raise it */
	__u16 revision;
	struct dfw_leg legs[DFW_LEGS];
};
DFW_ASSERT_SIZE(struct dfw_flow, 104);

#define DFW_SUSPENDED_SLOT 0xfffe

/* Has dfwd stopped the flow's packets, by DFW_SWEEP_SUSPEND? */
DFW_INLINE int dfw_flow_is_suspended(const struct dfw_flow *flow)
{
	return flow->rule_slot == DFW_SUSPENDED_SLOT && !flow->generation && !flow->revision;
}

/* Returns the service port of the flow's helper. For an expected flow this is the port of its
 * control flow. */
static inline __attribute__((always_inline)) __u16 dfw_asked_port(const struct dfw_flow *flow)
{
	return flow->legs[DFW_ORIG].saved;
}

/* Returns the protocol of the helper's control flow. It may differ from the flow's own: a SIP call
 * over TCP has its streams over UDP. */
static inline __attribute__((always_inline)) __u8 dfw_asked_protocol(const struct dfw_flow_key *key,
								     const struct dfw_flow *flow)
{
	return key->protocol == 17 && flow->flags >> DFW_FLOW_HELPER_SHIFT &&
			       flow->leg_flags[DFW_ORIG] & DFW_LEG_CALL_BY_TCP
		       ? 6
		       : key->protocol;
}

/* Returns the IP header fields (DSCP) of the flow's first packet, packed as in <dfw/fields.h>. An
 * expected flow has those of its control flow. */
DFW_INLINE __u16 dfw_flow_fields(const struct dfw_flow *flow)
{
	return flow->legs[DFW_REPLY].saved;
}

/* A stored flow with its key. After locking, the key shows whether the entry was reused. */
struct dfw_flow_entry {
	struct dfw_flow_key key;
	struct dfw_flow flow;
};
DFW_ASSERT_SIZE(struct dfw_flow_entry, 144);

/* Chosen so that a struct dfw_flow_page and its hash map header fit into one 4 KiB allocation. */
#define DFW_BUCKET_ENTRIES 6
#define DFW_PAGE_BUCKETS   4

/* A table grows by overflow pages, allocated on demand in the hash map `more_flows`. This is the
 * range of keys that the table may use there. */
struct dfw_overflow {
	__u32 first; /* DFW_OVERFLOW_CONFIRMED or DFW_OVERFLOW_HALF_OPEN */
	__u32 pages;
};

#define DFW_OVERFLOW_CONFIRMED 1
/* The first key for half-open flows. It lies just below a power of two, so that the most used keys
 * of the two tables differ in their low bits. */
#define DFW_OVERFLOW_HALF_OPEN ((1U << 25) - 192)
/* An insertion of a confirmed flow probes this many overflow pages. A table has at least as
 * many. */
#define DFW_OVERFLOW_DEPTH 8
/* Average entries per overflow page. The table is sized so that the vport's quota of live flows
 * gives DFW_OVERFLOW_FILL, at which few pages are full. Ended connections may raise the average to
 * DFW_OVERFLOW_FILL_MAX. */
#define DFW_OVERFLOW_FILL     17
#define DFW_OVERFLOW_FILL_MAX 19

/* A table of flows consists of pages of four buckets (bpf/track/table.h). A packet reads the page's
 * first cache line and the lines of its flow. */
struct dfw_flow_page {
	/* Byte i of a bucket's word is 0 if entry i is free, else 8 bits of its key's hash. Byte 7
	 * counts evictions. */
	__u64 tags[DFW_PAGE_BUCKETS];
	union {
		/* for confirmed flows: how many hash to the bucket, but are stored elsewhere */
		__u32 strays[DFW_PAGE_BUCKETS];
		/* for half-open flows: each entry's eviction class (enum dfw_flow_kind), in 4
		 * bits */
		__u32 kinds[DFW_PAGE_BUCKETS];
	};
	__u32 lock; /* held while an entry is allocated */
	/* For confirmed flows: how many hash to this page but found it full. For half-open flows:
	 * the overflow pages that belong to this page. */
	__u32 elsewhere;
	union {
		/* in a preallocated page: the table's range of overflow pages; constant */
		struct dfw_overflow overflow;
		struct {
			__u32 number; /* in an overflow page: its key */
			/* when garbage collection found the page empty, in units of 2^30 ns; 0: in
			 * use */
			__u32 idle_since;
		};
	};
	struct dfw_flow_entry entries[DFW_PAGE_BUCKETS][DFW_BUCKET_ENTRIES];
};
DFW_ASSERT_SIZE(struct dfw_flow_page, 55 * 64);

#endif
