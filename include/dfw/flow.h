/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FLOW_H
#define DFW_FLOW_H

#include <dfw/fields.h>
#include <dfw/types.h>

/* Connection tracking entries (flows). Each vport, the firewall's port of one NIC, has one hash map
 * of them. A flow is half-open until its initiator has shown that it receives the answers, and
 * confirmed from then on. It has two legs, one for the packets of each end. Its timeouts and limits
 * come from the vport's profile. */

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

/* Flags in `vlan` that no packet's key has. The first marks an auxiliary entry, see below. The
 * second marks the flow of a new SYN on the ports of a live flow, see bpf/track/reopen.h. */
#define DFW_KEY_EXPECTED  0x8000
#define DFW_KEY_REOPENING 0x4000
/* The pseudo-protocol in the keys of notes about DNS names, see <dfw/name.h>. */
#define DFW_NAME_PROTOCOL 255

/* An auxiliary entry is an expectation (bpf/track/expect.h) or a note (<dfw/note.h>). Verdicts
 * depend on these entries, so they are replicated to other hosts like confirmed flows. */
DFW_INLINE bool dfw_key_is_auxiliary(const struct dfw_flow_key *key)
{
	return key->vlan & DFW_KEY_EXPECTED;
}

/* The protocol tells a note from an expectation, which is always for TCP or UDP. */
DFW_INLINE bool dfw_key_is_note(const struct dfw_flow_key *key)
{
	return dfw_key_is_auxiliary(key) && key->protocol != 6 && key->protocol != 17;
}

/* Such a flow never leaves the datapath: it is neither listed nor replicated. */
DFW_INLINE bool dfw_key_is_reopening(const struct dfw_flow_key *key)
{
	return (key->vlan & (DFW_KEY_EXPECTED | DFW_KEY_REOPENING)) == DFW_KEY_REOPENING;
}

/* What a flow or a note is counted as. Each kind has an eviction queue of its own (<dfw/queue.h>),
 * so a flood of one kind evicts no other. */
enum DFW_BYTE dfw_kind {
	DFW_KIND_NONE, /* not counted: it is about to be inserted, or has been removed */

	/* Confirmed flows. */
	DFW_KIND_LIVE,	/* counts towards `max-flows`, and is not evicted while it is in use */
	DFW_KIND_ENDED, /* its connection has ended; it stays for late packets */

	/* Half-open flows, by protocol and initiator. */
	DFW_KIND_TCP_IN,
	DFW_KIND_TCP_OUT,
	DFW_KIND_UDP_IN,
	DFW_KIND_UDP_OUT,
	DFW_KIND_DNS_IN, /* UDP to port 53, which one-way traffic must not displace */
	DFW_KIND_DNS_OUT,
	DFW_KIND_ICMP_IN,
	DFW_KIND_ICMP_OUT,
	DFW_KIND_SCTP_IN,
	DFW_KIND_SCTP_OUT,
	DFW_KIND_GRE_IN,
	DFW_KIND_GRE_OUT,
	DFW_KIND_IPSEC_IN,
	DFW_KIND_IPSEC_OUT,
	DFW_KIND_OTHER_IN,
	DFW_KIND_OTHER_OUT,
	/* At a host's vport: what the host forwards with its own address, or tunnels for its
	 * guests. Such a flow may have any state, see track_finish(). */
	DFW_KIND_FORWARDED,
	DFW_KIND_ANSWERED, /* UDP that the VM has answered */
	DFW_KIND_EXPECTED, /* an expectation */

	/* Notes. */
	DFW_KIND_NAME,
	DFW_KIND_WANTED_NAME, /* a name that the active or the staged policy uses */
	DFW_KIND_STREAM,      /* what has been read of a hello or of a DNS connection */
	DFW_KIND_ASKED_NAME,  /* a server name, or the name of a refused DNS query */
	DFW_KIND_ASSOCIATION,
	DFW_KINDS
};

/* The state of one end of a flow. TCP names follow van Rooij, "Real Stateful TCP Packet Filtering
 * in IP Filter" (2001). Sequence numbers are in host byte order, modulo 2^32. SCTP's use of these
 * four words has a function below, since bpftool prints every member of a union. */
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
	__u32 tag;	     /* the tag that this end must send (RFC 9260 8.5) */
	__u32 init_tag;	     /* proposed by this end's INIT, not yet confirmed */
	__u32 heartbeat_tag; /* an unknown tag in this end's HEARTBEAT, not yet answered */
} __attribute__((may_alias));

DFW_INLINE struct dfw_sctp_tags *dfw_leg_tags(const struct dfw_leg *leg)
{
	return (struct dfw_sctp_tags *)&leg->end;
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
	DFW_FLOW_PROBED = 1 << 3,  /* adopted, and needs no probe of <dfw/port_probe.h> any more */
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

/* How a flow's initiator is known, see <dfw/midstream.h>. The value is stored and sent. */
enum DFW_BYTE dfw_flow_start {
	DFW_START_SEEN,
	DFW_START_MISSED,  /* TCP that was picked up in mid-stream */
	DFW_START_GUESSED, /* likewise, and the rules may reverse its direction */
};

enum dfw_leg_index {
	DFW_ORIG = 0, /* the end that began the flow */
	DFW_REPLY = 1,
	DFW_LEGS = 2,
};

#define DFW_NS_PER_CS 10000000ULL

/* Converts a reading of CLOCK_MONOTONIC to centiseconds. */
DFW_INLINE __s64 dfw_centiseconds(__u64 time_ns)
{
	return (__s64)(time_ns / DFW_NS_PER_CS);
}

/* The lowest bit of `lock` is set while a CPU holds it, see bpf/track/lock.h. */
#define DFW_LOCK_HELD 1U
/* The `queue_position` of a flow or note that has no cell in a queue. */
#define DFW_NO_POSITION 0xffffffffU
/* In any other `queue_position`: the cell belongs to the pool, see <dfw/queue.h>. */
#define DFW_POOLED 0x80000000U

DFW_INLINE bool dfw_position_is_pooled(__u32 position)
{
	return position != DFW_NO_POSITION && position & DFW_POOLED;
}

/* The value of a vport's map `flows`. It changes only under `lock`. Times are CLOCK_MONOTONIC of
 * this host and never leave it. The members that each packet needs come first. */
struct dfw_flow {
	__u32 lock;	  /* a fingerprint of the key, and DFW_LOCK_HELD; 0: removed */
	__u32 generation; /* number of the policy that last decided the flow */
	__u64 last_seen_ns;
	enum dfw_flow_state state;
	enum dfw_direction initiator; /* DFW_OUT when the VM began */
	enum dfw_on_change on_change; /* what a change of the policy does to the flow */
	__u8 orig_scale;	      /* window scale, 0..14 */
	__u8 reply_scale;
	__u8 leg_flags[DFW_LEGS]; /* enum dfw_leg_flag */
	__u8 flags;		  /* enum dfw_flow_flag */
	/* the rule's position among the vport's rules, for its hit counters */
	__u16 rule_slot;
	/* the version within `generation`; updates such as new group members raise it */
	__u16 revision;
	enum dfw_kind kind;
	enum dfw_flow_start start;
	/* tells an inspector the flow from earlier ones on its ports, see <dfw/steering.h> */
	__u16 inspection_serial;
	struct dfw_leg legs[DFW_LEGS];
	__u32 rule; /* stable id of the rule that decided it */
	/* UDP whose ports are used again: how long it must go on until it counts as a stream at a
	 * vport that is short of room, see bpf/track/idle.h */
	__u32 assured_in_ns;
	/* creation time in centiseconds; negative if it began before this host's boot */
	__s64 created_cs;
	/* tells successive flows with one key apart, among vports that share their flows */
	__u32 incarnation;
	__u32 queue_position;  /* its cell in the queue of its kind, or in the pool */
	__u64 inspected_bytes; /* the payload that has come back from an inspector */
};
DFW_ASSERT_SIZE(struct dfw_flow, 128);

DFW_INLINE bool dfw_flow_is_half_open(const struct dfw_flow *flow)
{
	return flow->kind > DFW_KIND_ENDED;
}

/* Have this host's rules decided the flow? While only followers have made rules, the generation is
 * 0. */
DFW_INLINE bool dfw_flow_has_verdict(const struct dfw_flow *flow)
{
	return flow->generation || flow->revision;
}

/* Returns the flow's age in centiseconds. The clock is coarse, so a flow may seem to begin after
 * `now_ns`; its age is then 0. */
DFW_INLINE __s64 dfw_flow_age_cs(const struct dfw_flow *flow, __u64 now_ns)
{
	const __s64 now_cs = dfw_centiseconds(now_ns);

	return now_cs > flow->created_cs ? (__s64)((__u64)now_cs - flow->created_cs) : 0;
}

#define DFW_SUSPENDED_SLOT 0xfffe

/* Has dfwd stopped the flow's packets, by DFW_SWEEP_SUSPEND? */
DFW_INLINE int dfw_flow_is_suspended(const struct dfw_flow *flow)
{
	return flow->rule_slot == DFW_SUSPENDED_SLOT && !dfw_flow_has_verdict(flow);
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

/* A copy of a flow with its key. */
struct dfw_flow_entry {
	struct dfw_flow_key key;
	struct dfw_flow flow;
};
DFW_ASSERT_SIZE(struct dfw_flow_entry, 168);

#endif
