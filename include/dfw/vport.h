/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VPORT_H
#define DFW_VPORT_H

#include <dfw/flow.h>
#include <dfw/queue.h>
#include <dfw/types.h>

/* A vport's profile holds its limits, timeouts and anti-spoofing checks. One host owns the vport at
 * a time. On other hosts, such as the destination of a live migration, it is held: closed to
 * traffic. */

/* The size of a vport's name, with the NUL. A name has letters, digits, '_', '-' and ':'. */
#define DFW_VPORT_NAME_LEN  64
#define DFW_VPORT_MACS	    4
#define DFW_VPORT_ADDRESSES 32
#define DFW_VPORT_NETWORKS  16

/* The switches of a profile. X(enumerator, name in the policy language, default, meaning when
 * on) */
#define DFW_PROFILE_FLAGS(X)                                                                       \
	X(STRICT_TCP, "strict", 1, "a TCP flow begins with a SYN")                                 \
	X(GUARD_MAC, "guard-mac", 1, "the VM sends from its own MACs only")                        \
	X(GUARD_ADDRESS, "guard-address", 1,                                                       \
	  "the VM sends from its own addresses only; ARP and ND alike")                            \
	X(GUARD_DHCP, "guard-dhcp", 1, "the VM may not act as a DHCP server")                      \
	X(GUARD_RA, "guard-ra", 1, "the VM may not act as an IPv6 router or multicast querier")    \
	X(ALLOW_ARP_ND, "arp-nd", 1,                                                               \
	  "ARP, ND, MLD, IGMP and RARP of its own addresses pass without a rule")                  \
	X(ALLOW_DHCP, "dhcp", 1, "the DHCP and DHCPv6 client of the VM passes without a rule")     \
	X(IP_OPTIONS, "ip-options", 0,                                                             \
	  "IPv4 options other than source routes and record route pass")                           \
	X(LEARN, "learn-addresses", 0, "addresses are learned from ARP, ND and DHCP")              \
	X(CHECKSUM, "checksum", 1,                                                                 \
	  "transport checksums that the hardware did not check are checked")                       \
	X(SYN_CHALLENGE, "syn-challenge", 1,                                                       \
	  "in a flood of SYNs, their senders must show that they exist")                           \
	X(UDP6_UNSUMMED, "udp6-unsummed", 0,                                                       \
	  "UDP over IPv6 passes without a checksum, as tunnels send it (RFC 6935)")                \
	X(MONITOR, "monitor", 0, "packets are judged, counted and recorded, but none is dropped")  \
	X(LEARN_NAMES, "learn-names", 1,                                                           \
	  "DNS answers are remembered, also before a rule has a host name")                        \
	X(GUARD_DNS, "guard-dns", 0, "the VM may ask DNS only for the names that its rules allow") \
	X(TRANSPARENT, "transparent", 0, "a frame that fails a check passes if the rules allow it")

enum dfw_profile_bit {
#define DFW_PROFILE_BIT(symbol, name, on, help) DFW_PROFILE_BIT_##symbol,
	DFW_PROFILE_FLAGS(DFW_PROFILE_BIT)
#undef DFW_PROFILE_BIT
		DFW_PROFILE_BITS
};
enum dfw_profile_flag {
#define DFW_PROFILE_FLAG(symbol, name, on, help) \
	DFW_PROFILE_##symbol = 1 << DFW_PROFILE_BIT_##symbol,
	DFW_PROFILE_FLAGS(DFW_PROFILE_FLAG)
#undef DFW_PROFILE_FLAG
};

#define DFW_PROFILE_ETHERTYPES 8
/* pseudo-EtherType for 802.3 frames, which have a length instead */
#define DFW_ETHERTYPE_LLC 1

/* How strict a vport is, and how much it may use: the `profile` of the policy language. */
struct dfw_profile {
	__u32 flags; /* enum dfw_profile_flag */
	__u32 max_flows;
	__u32 max_half_open;
	__u32 new_per_second;	 /* new flows of the vport, 0: no limit */
	__u32 reject_per_second; /* limit on the resets and ICMP errors that `reject` sends */
	__u32 max_fragments;	 /* fragmented datagrams tracked at once */
	__u32 max_learned;
	/* how long a TCP flow picked up in mid-stream may take to learn its windows */
	__u32 resync_seconds;
	/* EtherTypes allowed besides IP and ARP; 0: unused */
	__u16 ethertypes[DFW_PROFILE_ETHERTYPES];
	__u32 learned_seconds; /* idle time after which a learned address expires; 0: never */
	__u32 reserved[3];
	__u64 timeouts_ns[DFW_FLOW_STATES];
	__u64 reserved_timeouts[DFW_FLOW_STATE_CAPACITY - DFW_FLOW_STATES];
};
DFW_ASSERT_SIZE(struct dfw_profile, 64 + 8 * DFW_FLOW_STATE_CAPACITY);

#define DFW_DEFAULT_MAX_FLOWS	      65536
#define DFW_DEFAULT_MAX_HALF_OPEN     4096
#define DFW_DEFAULT_REJECT_PER_SECOND 100
#define DFW_DEFAULT_MAX_FRAGMENTS     1024
#define DFW_DEFAULT_MAX_LEARNED	      32
#define DFW_DEFAULT_LEARNED_SECONDS   1800
#define DFW_DEFAULT_RESYNC_SECONDS    30

/* Are so many live flows 80 % of the limit or more, so that the operator should know? */
DFW_INLINE bool dfw_flows_near_limit(__u64 live_flows, __u64 max_flows)
{
	return 5 * live_flows >= 4 * max_flows;
}

enum dfw_vport_flag {
	DFW_VPORT_READY = 1 << 0, /* a policy is loaded; without one, traffic is dropped */
	/* closed, since another host may own the vport; DFW_VPORT_COPIED is the exception */
	DFW_VPORT_HELD = 1 << 1,
	DFW_VPORT_WATCHED = 1 << 2, /* changes of its flows are reported for replication */
	/* it shares its flows with other vports, as redundant routers do */
	DFW_VPORT_SHARED = 1 << 3,
	/* a rule has a helper (FTP, SIP), so related flows may be expected */
	DFW_VPORT_EXPECTS = 1 << 4,
	/* Held, with a recent copy of all the owner's flows. Packets pass once the VM sends
	 * here. */
	DFW_VPORT_COPIED = 1 << 5,
	DFW_VPORT_NAMES = 1 << 6, /* a rule uses host names */
	/* new flows are also evaluated against a trial policy, which decides nothing */
	DFW_VPORT_STAGED_POLICY = 1 << 7,

	/* During an upgrade, while the previous build's programs are still attached behind
	 * these: */
	DFW_VPORT_JOINING = 1 << 8, /* the old programs decide; the new ones only track flows */
	/* the new programs decide, and mark packets so that the old ones pass them */
	DFW_VPORT_LEADING = 1 << 9,
	/* It has arrived at a host that lacks the cluster's policy, and begins no flow until the
	 * next generation. The older rules might allow what the VM was denied before. */
	DFW_VPORT_AWAITS_POLICY = 1 << 10,
	DFW_VPORT_ONLY_LEARNED = 1 << 15, /* it has no configured address or prefix */
	DFW_VPORT_LINK_LOCAL = 1 << 16,	  /* IPv6 link-local addresses of the VM are learnt */
	DFW_VPORT_RESERVED = 1 << 17,	  /* 240.0.0.0/4 counts as ordinary addresses */
	DFW_VPORT_MONITOR = 1 << 18,	  /* nothing is dropped, see dfw_vport_monitors */
	/* The vport filters the host's own packets, see bpf/own_host.h. macs[0] is its device's
	 * MAC, although nr_macs is 0. */
	DFW_VPORT_HOST = 1 << 19,
	/* DNS queries are restricted to the names that its rules allow */
	DFW_VPORT_GUARDS_DNS = 1 << 20,
	DFW_VPORT_NEEDS_RESOLVER = 1 << 22, /* an operator's rule uses host names */
	DFW_VPORT_HAS_RESOLVER = 1 << 23,   /* a rule names a trusted DNS resolver */
	/* On a macvtap or for the host: dfw_out runs at the egress, and dfw_in at the ingress. */
	DFW_VPORT_REVERSED = 1 << 24,
	DFW_VPORT_CAPTURED = 1 << 25,  /* `captures` is not 0, so all packets take the slow path */
	DFW_VPORT_STEERED = 1 << 26,   /* a rule has `mirror` or `inspect` */
	DFW_VPORT_INSPECTED = 1 << 27, /* a rule has `inspect` */
	/* It learns with guard-address, and a rule may deny its traffic only where its address is
	 * known. So an address begins no flow until it is learned and no longer pending. */
	DFW_VPORT_LEARNS_FIRST = 1 << 28,
	DFW_VPORT_GROWING = 1 << 29, /* it is getting a larger map, see bpf/track/growth.h */
	DFW_VPORT_OF_VM = 1 << 30,   /* it names its VM, and so may have siblings */
};
#define DFW_VPORT_UPGRADING (DFW_VPORT_JOINING | DFW_VPORT_LEADING)

/* skb->mark of frames that dfw itself has made. The hook of a vport's device clears it. The two
 * values differ in the last bit. */
#define DFW_MARK_PASS 0xdf3e7ec7 /* passes regardless of the vport's rules */
#define DFW_MARK_TURN 0xdf3e7ec6 /* transmitted on the device, to be redirected to its ingress */

/* Added to the ifindex of a vport's device, this bit gives the ifindex of the veth through which
 * its frames are redirected for rate limiting on Linux 6.1. */
#define DFW_REDIRECT_VETH_INDEX 0x40000000U

/* 192.0.0.8, the dummy address (RFC 7600 4.8). As the source of an ARP request, it asserts
 * ownership of no real address. */
#define DFW_NEUTRAL_IP4 0xc0000008
/* The same for neighbour solicitations: fe80::5efe:c000:8, its link-local form (RFC 5214 6.1). */
#define DFW_NEUTRAL_IP6_HIGH 0xfe80000000000000ULL
#define DFW_NEUTRAL_IP6_LOW  (0x5efeULL << 32 | DFW_NEUTRAL_IP4)

/* The flags that dfwd toggles in the live configuration. The others change only when the whole
 * configuration is replaced. */
#define DFW_VPORT_SWITCHES                                                                         \
	(DFW_VPORT_HELD | DFW_VPORT_WATCHED | DFW_VPORT_SHARED | DFW_VPORT_COPIED |                \
	 DFW_VPORT_STAGED_POLICY | DFW_VPORT_UPGRADING | DFW_VPORT_REVERSED | DFW_VPORT_CAPTURED | \
	 DFW_VPORT_AWAITS_POLICY)

enum dfw_address_flag {
	DFW_ADDRESS_LEARNED = 1 << 0, /* learned from traffic: another host may claim it, too */
	/* Other vports have the prefix, too. Each address belongs to the vport that uses
		 * it. */
	DFW_ADDRESS_ONCE_USED = 1 << 1,
	DFW_ADDRESS_PENDING = 1 << 2, /* just learned: other hosts may not know it yet */
	DFW_ADDRESS_OFFERED = 1 << 3, /* one that the VM may come to use; it counts like a prefix */
};

struct dfw_vport_mac {
	__u8 bytes[6];
	__u8 zero[2];
};

#define DFW_VLAN_LAST 4094

/* A set of VLANs. VLAN n is the bit n % 64 of the word n / 64. */
struct dfw_vlans {
	__u64 words[64];
};

/* Maps a vport's VLANs to address spaces: tenant networks whose IP addresses may overlap, see
 * <dfw/space.h>. */
struct dfw_vport_spaces {
	/* the space of untagged frames and unlisted VLANs; 0: the default space */
	__u64 other;
	__u16 vlans[DFW_VPORT_NETWORKS]; /* vlans[i] is in the space of_vlans[i]; 0 ends the list */
	__u64 of_vlans[DFW_VPORT_NETWORKS];
};
DFW_ASSERT_SIZE(struct dfw_vport_spaces, 168);

#define DFW_VPORT_TIER_BLOCKS 4
#define DFW_MAX_SIBLINGS      32

/* A vport as the datapath sees it: the only value of its `config` map. Only the switches in
 * `flags`, `captures` and the siblings change in place. Any other change makes a new map and
 * swaps it into the outer map, so that no packet sees half of the change. The members that packets
 * of known flows need come first, to fit in few cache lines. */
struct dfw_vport_config {
	__u32 slot;
	__u32 flags;		       /* enum dfw_vport_flag */
	__u32 ruleset[DFW_DIRECTIONS]; /* index of the rule set of each direction */
	/* The index of each direction's first rule among one CPU's rule counters in the map
	 * `hits`. */
	__u32 hits_base[DFW_DIRECTIONS];
	__u32 nr_macs;
	__u32 nr_addresses;
	__u32 nr_vlans;	  /* the number of allowed VLANs; 0: untagged frames only */
	__u32 hits_count; /* rule counters per CPU: both directions, including the defaults */
	struct dfw_vport_mac macs[DFW_VPORT_MACS];
	struct dfw_profile profile;
	struct dfw_addr addresses[DFW_VPORT_ADDRESSES];
	__u64 epoch; /* incremented whenever another host becomes the owner */
	__u8 uuid[16];
	char name[DFW_VPORT_NAME_LEN];
	/* When these programs took over in an upgrade, or came late to a new device, in
	 * centiseconds of CLOCK_MONOTONIC; 0: never. They may have missed packets of older flows,
	 * so TCP window checks are relaxed for the profile's `resync` time, and for each such
	 * flow's next packet. */
	__s64 led_since_cs;
	/* For each of `addresses`: its prefix length if 1 to 127; 128 for a single address that
	 * other vports may share; 0 for one that belongs to this vport alone. */
	__u8 address_bits[DFW_VPORT_ADDRESSES];
	__u8 address_flags[DFW_VPORT_ADDRESSES]; /* enum dfw_address_flag */
	/* With DFW_VPORT_MONITOR: the end of a trial period of enforcement, after which the vport
	 * only monitors. In seconds of CLOCK_MONOTONIC. */
	__u32 confirm_until_s;
	__u32 limited_rules; /* its rules with `limit` or `max-flows`, in both directions */
	/* For `on-change kill`: a hash of the vport's rules, and the last generation of the policy
	 * that has changed it. */
	__u32 rules_hash;
	__u32 rules_generation;
	/* Identifies the last few tenants' sections (tiers) of the policy that apply to the vport,
	 * each by the upper bits of its rule ids (DFW_RULE_BLOCK_SHIFT); 0: unused. A tenant's
	 * `on-change keep` preserves a flow only while its tier is listed here. */
	__u16 tier_blocks[DFW_VPORT_TIER_BLOCKS];
	/* Until then, the flows that a migration has brought wait for a rule that allows them. In
	 * seconds of CLOCK_MONOTONIC. */
	__u32 rules_due_s;
	__u32 next_sibling; /* 1 + the next slot in the ring of its siblings; 0: it has none */
	/* With DFW_VPORT_STEERED: the VLAN that names it in steered packets; 0: none was free. */
	__u32 steering_tag;
	__u32 captures; /* a bit for each capture that selects it, see <dfw/capture.h> */
	/* 1 + a slot in the ring of its VM's quarantined NICs, whose addresses it must not use; 0:
	 * there are none */
	__u32 isolated_sibling;
	__u32 reserved[3];
	struct dfw_vlans vlans;
	struct dfw_vport_spaces spaces;
};
DFW_ASSERT_SIZE(struct dfw_vport_config,
		40 + 32 + sizeof(struct dfw_profile) + 512 + 8 + 16 + 64 + 128 + 512 + 168);

/* Is the vport in monitor mode, where drops are recorded but not carried out? */
DFW_INLINE int dfw_vport_monitors(const struct dfw_vport_config *config, __u64 now_ns)
{
	if ((config->flags & (DFW_VPORT_HOST | DFW_VPORT_READY)) == DFW_VPORT_HOST)
		return 1;
	return config->flags & DFW_VPORT_MONITOR &&
	       now_ns >= config->confirm_until_s * 1000000000ULL;
}

/* A sender that has proven its address by answering a SYN challenge during a flood. The index comes
 * from a hash of its address. A collision evicts the sender, which is then challenged again. */
struct dfw_proven {
	__u32 sender; /* the rest of that hash */
	__u32 until;  /* expiry: CLOCK_MONOTONIC in units of 2^30 ns */
};
DFW_ASSERT_SIZE(struct dfw_proven, 8);

/* A TCP segment that was dropped because its flow is lost. The index comes from its hash. */
struct dfw_lost_segment {
	__u32 fingerprint;   /* the rest of that hash */
	__u32 first_seen_cs; /* hundredths of a second */
	__u32 retransmissions;
};
DFW_ASSERT_SIZE(struct dfw_lost_segment, 12);

/* time for dfwd to resolve the host names in the rules of an already running VM */
#define DFW_AWAIT_NAMES_NS 2000000000ULL

#define DFW_OWN_PROVEN	      64
#define DFW_OWN_LOST_SEGMENTS 16

/* The state that the datapath itself changes, by atomic operations: the only value of a vport's
 * `state` map. */
struct dfw_vport_state {
	/* token bucket of new flows (GCRA, ITU-T I.371): when the next one conforms */
	__u64 bucket_new_ns;
	__u64 bucket_reject_ns; /* token bucket of rejects; both use CLOCK_MONOTONIC */
	__u64 bucket_sweep_ns;	/* token bucket of the searches for room that find none */
	/* token bucket of inbound SYNs; when it is empty, senders are challenged */
	__u64 bucket_syn_ns;
	/* when the VM was last reported as sending on a held vport; 0: never */
	__u64 seen_ns;
	__u64 bucket_claims_ns; /* token bucket of address learning events */
	/* until then, TCP connections older than the vport are picked up in mid-stream */
	__u64 adopts_until_ns;
	__u64 tombstones_lost;	/* ended flows that the full map `tombstones` could not record */
	__u64 flows_unreported; /* half-open flows that were evicted without a FLOW_CLOSED event */
	__u64 bucket_lost_ns;	/* token bucket for handling TCP segments whose flow was lost */
	__u64 bucket_signed_ns; /* token bucket of SYNs with TCP-MD5 or TCP-AO during a flood */
	/* during adoption, flows that are idle since before this time may be outdated; 0: none */
	__u64 adopts_since_ns;
	__u64 names_evicted; /* entries about resolved names that were lost for lack of space */
	__u64 dns_unread;    /* DNS messages and segments that passed without being read in full */
	/* until then, dfwd resolves the DNS names that a running VM may have cached, and TCP
	 * rejects are delayed */
	__u64 awaits_names_until_ns;
	__u64 bucket_events_ns;	    /* token bucket of events while their ring is nearly full */
	__u64 bucket_tombstones_ns; /* token bucket of the vport's new entries in `tombstones` */
	__u64 bucket_changes_ns; /* token bucket of flow changes while their ring is nearly full */
	__u64 changes_lost;	 /* flow changes that found no space in that ring */
	__u64 no_memory_ns;	 /* when a packet last got `flow-memory`; 0: never */
	__u64 no_room_ns;	 /* likewise for `flow-limit` */
	__u64 no_room_limit;	 /* `max-flows` at that time */
	/* the top of the pool's stack of free cells: `uses` << 32 | (position + 1); 0: none */
	__u64 free_cells;
	struct dfw_queue queues[DFW_KINDS]; /* by enum dfw_kind */
	__u32 sweep_turn; /* counts the cells that searches for room have looked at */
	/* Private copies of the vport's latest entries in two host-wide caches, so that a flood at
	 * another vport cannot evict them: senders that have answered a SYN challenge, and dropped
	 * TCP segments without a flow. */
	struct dfw_proven proven[DFW_OWN_PROVEN];
	struct dfw_lost_segment lost_segments[DFW_OWN_LOST_SEGMENTS];
	/* the latest packet of the flows whose end the rate limit has kept from the flow history */
	__u64 untold_ns;
};
DFW_ASSERT_SIZE(struct dfw_vport_state,
		196 + 12 * DFW_KINDS + 8 * DFW_OWN_PROVEN + 12 * DFW_OWN_LOST_SEGMENTS);

/* Returns how many flows or notes of the kinds from `first` to `last` the vport has. */
DFW_INLINE __s64 dfw_vport_count(const struct dfw_vport_state *state, __u32 first, __u32 last)
{
	__s64 count = 0;

	for (__u32 kind = first; kind <= last; kind++)
		count += state->queues[kind].count;
	return count;
}

#endif
