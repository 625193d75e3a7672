/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MAPS_H
#define DFW_MAPS_H

#include <dfw/flow.h>
#include <dfw/types.h>

/*
 * Where things are pinned. The option -i sets INSTANCE.
 *
 * /sys/fs/bpf/dfw/INSTANCE/
 *   layout            ARRAY[1] struct dfw_layout: the build that made these pins; pins of another
 *                     version or network namespace are refused
 *   active            ARRAY[1] struct dfw_revision: the active configuration
 *   port_slots        HASH ifindex -> slot
 *   near_slots        ARRAY[ifindex] slot + 1: a faster port_slots for interface indices below
 *                     DFW_NEAR_SLOTS
 *   host_devices      HASH ifindex -> struct dfw_host_device
 *   configs, hits     ARRAY_OF_MAPS [slot * 2 + bank]
 *   flows, notes, queues, fragments, limits, counters, states
 *                     ARRAY_OF_MAPS [slot]; flows also has [dfw_next_flows(slot)]
 *   rulesets          ARRAY[ruleset] struct dfw_ruleset
 *   rule_infos, row_refs, row_chunks
 *                     ARRAY_OF_MAPS [ruleset]
 *   rules             ARRAY struct dfw_rule_text: the active policy's rules, in their order
 *   addr_exact, addr_prefix4, addr_prefix, addr_spaces, l4_classes, class_parts
 *                     ARRAY_OF_MAPS [tables]
 *   addr_list         ARRAY_OF_MAPS [1] of ARRAY struct dfw_list_node
 *   overrides         LPM_TRIE struct dfw_override_key -> struct dfw_override
 *   next_deadline, rule_deadlines, member_deadlines
 *                     see <dfw/deadline.h>
 *   decisions         PERCPU_ARRAY struct dfw_decision_index
 *   staged_rulesets   ARRAY[slot] struct dfw_staged_policy
 *   disagreements     HASH        struct dfw_difference_key -> struct dfw_difference
 *   probes            LRU_HASH struct dfw_probe_key -> u64
 *   would_drops       HASH slot * 2 + direction -> struct dfw_direction_counters of monitor mode
 *   secrets           ARRAY[1] struct dfw_secrets
 *   proven            ARRAY struct dfw_proven
 *   events            RINGBUF struct dfw_event
 *   event_losses      PERCPU_ARRAY[1] u64
 *   captures          ARRAY struct dfw_capture
 *   capture_rings     ARRAY_OF_MAPS of RINGBUF struct dfw_captured
 *   listeners         ARRAY[1] u32: a bit for each flow event (enum dfw_event_type) that has a
 *                     listener
 *   changes           RINGBUF struct dfw_change
 *   change_losses     ARRAY[1] u64
 *   tombstones            HASH struct dfw_tombstone_key -> struct dfw_tombstone
 *   exchange          ARRAY struct dfw_exchange
 *   paths             LRU_HASH struct dfw_path_key -> struct dfw_path
 *   bypass_lease, bypass_ports, bypass_counts
 *                     see <dfw/bypass.h>
 *   guard_drops       ARRAY[1] struct dfw_guard_drops
 *   path_state        ARRAY struct dfw_xdp_lease
 *   uplink_list       ARRAY struct dfw_uplink
 *   path_outcomes     PERCPU_ARRAY struct dfw_outcome_counters
 *   steered_rules, steered_devices, mirror_tunnels, inspected_sessions
 *                     HASH, see <dfw/steering.h>
 *   inspection_windows, inspected_segments
 *                     LRU_HASH, likewise
 *   programs/         out, in, sweep, exchange, wire_in, wire_out, host_in, host_out, reclass,
 *                     ips_in, ips_out, bypass, path_end
 *   builds/HASH/      the same programs, and their PROG_ARRAY slow_path
 *   uplinks/NAME/     xdp (the program), link_in, link_out
 *   host/IFINDEX/     link_in, link_out of the vport that protects the host on all devices
 *   inspectors/IFINDEX/
 *                     link_in, link_out of an inspector's device
 *   vports/NAME/      config, flows, notes, queues, fragments, counters, state, hits,
 *                     limits, rule_totals, link_in, link_out; while it is not in the list on disk,
 *                     a folder `unlisted`
 *
 * A revision (rules, groups, profiles, vports' identities) is built in the bank that is not active
 * and becomes active by one store into `active`.
 *
 * A vport's configuration is double-buffered; each of the two copies is a bank.
 */
#define DFW_BPFFS	     "/sys/fs/bpf"
#define DFW_PIN_ROOT	     DFW_BPFFS "/dfw"
#define DFW_DEFAULT_INSTANCE "default"
/* Appended to an instance's name: the folder of the pins that keep devices blocked while there is
 * no datapath (loader/hooks/blocker.h). */
#define DFW_BLOCKER_SUFFIX "%blocked"

/* Raise this when a map changes its shape or meaning. A new member in `reserved` (see
 * <dfw/types.h>) needs no new version. */
#ifndef DFW_LAYOUT_VERSION /* the upgrade test builds a later version */
#define DFW_LAYOUT_VERSION 31
#endif
/* The oldest layout version with the present format of flows. An upgrade can keep the flows only if
 * the previous build has this number; dfwd refuses other pins. */
#define DFW_FLOWS_SINCE 28

#define DFW_MAX_VPORTS	 10000
#define DFW_NEAR_SLOTS	 65536
#define DFW_BANKS	 2
#define DFW_MAX_RULESETS 40000 /* for each vport, direction and bank */
#define DFW_MAX_TABLES	 4
#define DFW_EVENTS_BYTES (2U << 20)

/* Returns the index in `flows` of the larger map that a growing vport is about to get. */
DFW_INLINE __u32 dfw_next_flows(__u32 slot)
{
	return DFW_MAX_VPORTS + slot;
}

struct dfw_layout {
	__u32 version;	/* DFW_LAYOUT_VERSION */
	__u32 maps;	/* number of instance-wide pins: another build may have more */
	char build[44]; /* version of dfwd that loaded the programs */
	/* the writer's DFW_FLOWS_SINCE, so that an older build can take the flows over */
	__u32 flows;
	__u64 netns; /* SO_NETNS_COOKIE of the devices' namespace; 0: unknown */
};
DFW_ASSERT_SIZE(struct dfw_layout, 64);

/* The active configuration. `revision` grows each time new rule sets are activated. A flow with
 * another (generation, revision) is decided again. The struct is read and written as one word, so
 * that no packet mixes two configurations. */
struct dfw_revision {
	__u32 generation; /* the number of the applied policy */
	__u16 revision;
	__u16 bank;
} __attribute__((aligned(8)));
DFW_ASSERT_SIZE(struct dfw_revision, 8);

/* Requests to the `sweep` program, the garbage collector of a vport's flows. BPF_PROG_RUN passes
 * struct dfw_sweep_request as the packet's first bytes. */
enum dfw_sweep_op {
	DFW_SWEEP_EXPIRED = 0, /* remove expired flows and notes, and send the flows' events */
	DFW_SWEEP_STALE = 1,   /* mark all flows for revalidation, when the revision wraps */
	DFW_SWEEP_KILL = 2,    /* end the flow named by `key`; -EBUSY: ask again */
	DFW_SWEEP_FIND = 6, /* return the first slot from `slot` on with flows, or DFW_MAX_VPORTS */
	/* Adopt connections for `seconds`. dfwd's own write of the vport's state would lose the
	 * datapath's concurrent changes. */
	DFW_SWEEP_ADOPT = 7,
	DFW_SWEEP_SUSPEND = 8, /* drop the packets of the confirmed flow `key`, but keep it */
	DFW_SWEEP_RESUME = 9,
	/* as DFW_SWEEP_EXPIRED, and also remove what conntrack would have forgotten */
	DFW_SWEEP_CROWDED = 10,
	/* copy the flows of a growing vport, and return how many its next map has lacked */
	DFW_SWEEP_COPY = 11,
};

struct dfw_sweep_request {
	__u32 slot;
	__u32 op; /* enum dfw_sweep_op */
	union {
		struct dfw_flow_key key;
		__u32 seconds;
	};
};
DFW_ASSERT_SIZE(struct dfw_sweep_request, 48);

/* A request to the `reclass` program, which changes the class of existing elements of addr_exact by
 * one store each. An update from user space would replace the element. The kernel could then reuse
 * the old memory for another address while a packet still reads it. */
#define DFW_RECLASS_MAX 64

struct dfw_reclass_entry {
	struct dfw_addr address;
	__u32 class;
	__u32 zero;
};
DFW_ASSERT_SIZE(struct dfw_reclass_entry, 24);

struct dfw_reclass_request {
	__u32 tables;
	__u32 nr;
	struct dfw_reclass_entry entries[DFW_RECLASS_MAX];
};
DFW_ASSERT_SIZE(struct dfw_reclass_request, 8 + 64 * 24);

/* The key of a vport's `fragments` map, which remembers the verdict on each first fragment. */
struct dfw_fragment_key {
	struct dfw_addr source;
	struct dfw_addr destination;
	__u32 id; /* host byte order */
	__u16 vlan;
	__u8 protocol;
	__u8 direction; /* enum dfw_direction */
};
DFW_ASSERT_SIZE(struct dfw_fragment_key, 40);

/*
 * A vport's map `limits` has an entry for each rule with `limit` or `max-flows`, and a fixed number
 * of cells for the sources of rules with `limit ... per source`. So no traffic can fill it, or
 * evict a rule's entry. dfwd sizes it by the rules, and removes the entries of former rules.
 */
struct dfw_limit_key {
	__u32 rule; /* the rule's id; 0 for a source's cell */
	__u32 cell; /* below DFW_LIMIT_SOURCES; 0 for a rule's entry */
};
DFW_ASSERT_SIZE(struct dfw_limit_key, 8);

struct dfw_limit {
	__u64 bucket_ns; /* the token bucket of new flows, see struct dfw_vport_state */
	__s64 flows;	 /* a rule's live confirmed flows */
	__u64 source;	 /* a cell's present user: a hash of the rule and the source address */
};
DFW_ASSERT_SIZE(struct dfw_limit, 24);

#define DFW_LIMIT_SOURCES 3072

/* The map `probes` has the state of each ARP or ND probe of address learning
 * (bpf/guard/claim.h). */
struct dfw_probe_key {
	struct dfw_addr address;
	__u32 slot; /* the vport's slot */
	__u32 kind; /* DFW_PROBE_OF_VM, _TO_VM, _USE or _LEASE */
};
DFW_ASSERT_SIZE(struct dfw_probe_key, 24);

#define DFW_PROBE_OF_VM 0U /* the VM asks others whether the address is free */
#define DFW_PROBE_TO_VM 1U /* dfwd asks the VM whether it has the address */
#define DFW_PROBE_OPEN	1ULL
#define DFW_PROBE_TAKEN 2ULL /* another station has the address */
#define DFW_PROBE_FREE	3ULL /* set by dfwd: no answer, and no other vport has the address */
/* the answers were reported to dfwd; they may come from proxy ARP */
#define DFW_PROBE_ANSWERED 4ULL
#define DFW_PROBE_CHECKING 5ULL /* set by dfwd while it verifies the stations that answered */

/* The VM uses an address that its vport lacks. The value is the time of the first use, until dfwd
 * replaces it by one of these two. */
#define DFW_PROBE_USE	  2U
#define DFW_USE_REFUSED	  1ULL
#define DFW_USE_CONTESTED 2ULL

/* A DHCP server has leased the address to the VM. The value is the time. */
#define DFW_PROBE_LEASE 4U

#define DFW_MAX_PROBES 32768

#define DFW_HASH_WORDS (sizeof(struct dfw_flow_key) / sizeof(__u64))

/* Random numbers of this instance. They never leave the host. */
struct dfw_secrets {
	__u64 syn[2];		     /* key for the cookies of the SYN flood protection */
	__u64 flows[DFW_HASH_WORDS]; /* key of the flow hash; also loaded into the programs */
};
DFW_ASSERT_SIZE(struct dfw_secrets, 56);

#define DFW_MAX_PROVEN 65536

#define DFW_FRAGMENT_RANGES  16
#define DFW_FRAGMENT_SECONDS 30 /* RFC 791: 15; RFC 8200 4.5: 60; nf_conntrack_frag: 30 */

struct dfw_fragment {
	__u32 lock;
	__u8 nr_ranges;
	__u8 poisoned; /* fragments overlapped: nothing more of this datagram passes (RFC 5722) */
	/* the datagram's length in units of 8 bytes; 0 until its last fragment is seen */
	__u16 last_end;
	__u64 first_seen_ns;
	struct dfw_flow_key flow; /* the flow of the first fragment */
	__u32 generation;	  /* a new policy invalidates the entry */
	__u16 revision;
	__u8 stateless; /* a stateless rule allowed it: there is no flow */
	__u8 fin;	/* its segment has FIN, which takes effect with the last fragment */
	__u32 tcp_base; /* sequence number that the datagram's byte 0 would have */
	__u32 rule_slot;
	__u32 rule; /* the id of the rule that has allowed the first fragment */
	__u32 zero;
	struct {
		__u16 begin; /* a range that has passed, in units of 8 bytes */
		__u16 end;
	} ranges[DFW_FRAGMENT_RANGES];
};
DFW_ASSERT_SIZE(struct dfw_fragment, 144);

#endif
