/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_PACKET_H
#define DFW_BPF_PACKET_H

#include <dfw/mac.h>

#include "bpf/parse/context.h"
#include "bpf/maps.h"
#include "bpf/preemption.h"

/* The state of the packet being decided, and helpers for its addresses and its vport, the
 * firewall's port of one NIC. A vport's slot is its index in the maps. The active revision is the
 * version of the rules and configuration now in force. The sweep is the garbage collector of flows,
 * which dfwd runs. */

enum packet_flag {
	PACKET_V6 = 1 << 0,
	PACKET_FRAGMENT_FIRST = 1 << 1, /* offset 0, more to come */
	PACKET_FRAGMENT_LATER = 1 << 2,
	PACKET_FRAGMENT_HEADER = 1 << 3, /* also set for an atomic fragment (RFC 6946) */
	PACKET_MORE_FRAGMENTS = 1 << 4,
	PACKET_LINK_CAST = 1 << 5,    /* a multicast or broadcast frame */
	PACKET_ROUTER_ALERT = 1 << 6, /* has the Router Alert that MLD requires */
	PACKET_HALF_OPEN = 1 << 7,    /* its flow is half-open */
	PACKET_STALE = 1 << 8,	      /* a confirmed flow has its key, but has expired or ended */
	PACKET_ERROR = 1 << 9,	      /* an ICMP error: the key is that of the flow it quotes */
	PACKET_WATCHED = 1 << 10,     /* its vport's flow changes are reported for replication */
	PACKET_SHARED = 1 << 11,      /* packets of its flow may also pass other hosts */
	PACKET_QUIET = 1 << 12,	      /* passes, but does not update its flow's state */
	PACKET_REPLY = 1 << 13,	      /* an ICMP reply: it opens no flow */
	PACKET_BEHIND = 1 << 14, /* the TCP tracker may have missed packets, see led_since_cs */
	/* the vport is just learning its source address, which already counts as the VM's */
	PACKET_CLAIMS = 1 << 15,
	PACKET_NO_FLOW = 1 << 16, /* the fast path has looked for its flow already */
	PACKET_PENDING = 1 << 17, /* the VM has only just begun to use an unlearned address */
};

/* A summary of a packet's chunks. */
struct sctp_packet {
	__u32 tag;
	__u32 init_tag; /* the initiate tag of INIT and INIT ACK */
	__u8 lead;	/* the first chunk after any leading AUTH */
	__u8 lead_flags;
	__u8 nr_chunks;
	__u8 aborts; /* one of the chunks is an ABORT */
};

/* What happens to a packet after its verdict, see bpf/steering.h. */
struct steering_plan {
	__u32 mirror;	 /* the ifindex of the mirror's device; 0: it is missing */
	__u32 inspector; /* the ifindex of the inspector's device */
	__u32 segments;
	__u16 mirror_tag;
	__u16 tag; /* the outer tag for the inspector */
	__u16 flow_tag;
	__u8 mirrors;
	__u8 probes;
	__u8 inspects;
} __attribute__((aligned(8)));

/* The fields of the packet's headers that are not in its key, in host byte order. */
struct headers {
	__u32 bytes;	 /* the length of the IP packet */
	__u32 segments;	 /* packets after segmentation offload; otherwise 1 */
	__u32 l4_bytes;	 /* transport header and payload, of this fragment */
	__u16 l3_offset; /* offset of the IP header in the frame */
	__u16 l4_offset;
	__u16 source_port; /* for ICMP: the identifier */
	__u16 destination_port;
	__u32 tcp_seq;
	__u32 tcp_ack;
	__u16 tcp_window;
	__u8 tcp_flags;
	__u8 tcp_header_bytes;

	/* The fast path skips the rest. */
	__u32 fragment_id;
	__u16 fragment_offset; /* the datagram's bytes before l4_offset */
	__u16 ethertype;
	__u16 fields;	 /* those that rules can match (DSCP); set only before a rule lookup */
	__u8 tcp_scale;	 /* a SYN's window scale option, or TCP_NO_SCALE */
	__u8 tcp_signed; /* a SYN has a TCP-MD5 or TCP-AO option */
	__u8 icmp_type;
	__u8 icmp_code;
	__u8 hop_limit;
	__u8 no_ethernet; /* the host's device has no Ethernet headers */
	__u8 source_mac[6];
	struct sctp_packet sctp; /* set by sctp_parse */
} __attribute__((aligned(8)));

/* How far the packet's connection is with the probe of <dfw/port_probe.h>. */
enum port_probe_step {
	PORT_PROBE_NONE,
	PORT_PROBE_DUE,	 /* the packet becomes the probe */
	PORT_PROBE_OVER, /* the VM has been asked, or need not be */
};

/* What has been decided about the packet, beside its verdict. */
struct decision {
	/* The deciding rule. */
	__u32 rule; /* its stable id; 0: the rules were not evaluated */
	__u16 rule_slot;
	__u8 rule_direction; /* that of the flow's first packet */
	__u8 action;	     /* enum dfw_action that was taken */
	__u8 log;	     /* the rule has `log` */
	__u8 stateless;	     /* the rule is stateless */
	__u8 on_change;	     /* enum dfw_on_change */
	__u8 differs;	     /* report that a policy on trial would decide differently */

	/* The flow. */
	__u8 new_flows;	  /* 1: the packet has created it */
	__u8 adopted;	  /* enum dfw_flow_start, if its connection is being adopted */
	__u8 masqueraded; /* the host forwards it with its own source address (SNAT) */
	__u8 new_device;  /* the host's device may have connections that dfw has not seen */
	__u32 own_slot;	  /* if it is a sibling's: 1 + the slot of the device's vport */

	/* The payload. */
	__u16 asked_port; /* with a helper: the control connection's server port, such as 21 */
	/* the data port that FTP announces (helpers.h), or how to answer a refused DNS query
	 * (reject.h) */
	__u16 named_port;
	__u16 server_name; /* the state of the server name check (enum dfw_hello), for events */
	__u8 helper;	   /* enum dfw_helper of its flow */
	__u8 hello;	   /* it must go through the TLS or HTTP server name check */
	__u8 has_queries;  /* a TCP segment with DNS queries that the query filter has allowed */
	__u8 has_dns;	   /* it passes on a DNS flow, and must be read */

	/* How a drop is carried out. */
	__u8 would_drop;      /* in monitor mode, which drops nothing: the reason */
	__u8 resets;	      /* answer it with a RST, but count it under its own drop reason */
	__u8 resets_receiver; /* with `resets`: the RST goes to the receiver instead */
	__u8 deferred;	      /* nftables drops it, unless the host forwards it */
	__u8 port_probe;      /* enum port_probe_step */
	/* with PORT_PROBE_OVER: the enum dfw_port_answer that an outdated flow implies, or 0 */
	__u8 known_answer;
	__u32 challenge; /* DFW_REASON_SYN_CHALLENGE: the number that the sender must echo */
} __attribute__((aligned(8)));

/* What single steps keep for a while. It is never cleared. */
struct packet_scratch {
	/* The real header fields, saved while the packet looks like its flow's first one for a rule
	 * lookup. */
	struct {
		__u16 source_port;
		__u16 destination_port;
		__u8 direction;
		__u8 icmp_type;
		__u8 protocol;
		/* for a related flow, such as FTP data: a tenant's rule allows the control flow,
		 * but an earlier section of the policy denies or limits this flow's own ports */
		__u8 overruled;
	} view;
	struct dfw_addr reporter; /* PACKET_ERROR: the error's sender */
	union {
		/* multihomed SCTP: the key of the association's flow */
		struct dfw_flow_key association;
		struct steering_plan steering; /* set once the packet is decided */
	};
	union {
		/* the remote address, while a DNS name's hash replaces it in the key */
		struct dfw_addr named;
		/* if `differs` is set: the id of the trial policy's rule */
		__u32 staged_policy_rule;
	};
	/* a counter of the sweep; on the stack, it would make the verifier follow each value */
	__u32 swept;
	__u8 sweeps; /* enum sweep_target */
	/* what review_guess() knows of the guessed direction */
	__u8 guessed_weight;
	__u16 guessed_fields;
};

/* The datapath's state for the current packet. It is stored in a per-CPU map, because a whole call
 * chain shares 512 bytes of stack. */
struct packet {
	/* Set by packet_enter. The active revision is read once for the whole decision. */
	__u64 now_ns;
	__u32 slot;
	__u32 generation;
	__u16 revision;
	__u8 bank;
	__u8 direction; /* enum dfw_direction */
	/* a program run from user space is active on this CPU, see process_mark */
	__u8 process_runs;

	struct dfw_flow_key key;
	__u64 hash;  /* the key's flow_hash() */
	__u32 flags; /* enum packet_flag */
	int verdict; /* enum verdict, or a reason to drop */
	struct headers headers;
	struct decision decision;
	struct packet_scratch scratch;
};

/* Packets and the sweep each have their own per-CPU struct packet, since a packet may interrupt the
 * sweep. */
enum packet_index {
	PACKET_INDEX_TRAFFIC = 0,
	PACKET_INDEX_SWEEP = 1,
	PACKET_INDICES = 2,
};

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, PACKET_INDICES);
	__type(key, __u32);
	__type(value, struct packet);
} packets SEC(".maps");

/* Returns this CPU's struct packet for an enum packet_index. */
static __always_inline struct packet *packet_at(__u32 index)
{
	return bpf_map_lookup_elem(&packets, &index);
}

/* Returns the per-CPU flag that is set while user space runs one of the programs. Before Linux 6.3
 * a packet may interrupt such a program, and must then not wait long for its locks. */
static __always_inline __u8 *process_mark(void)
{
	struct packet *p = packet_at(PACKET_INDEX_SWEEP);

	return p ? &p->process_runs : NULL;
}

#define NO_RULE_SLOT 0xffff

/* A verdict is one of these, or else the reason to drop: an enum dfw_reason above 0. */
enum verdict {
	VERDICT_PASS = DFW_REASON_PASSED,
	VERDICT_UNDECIDED = -1, /* a later step decides */
};

static __always_inline struct dfw_vport_config *vport_config(__u32 slot, __u32 bank)
{
	__u32 index = slot * DFW_BANKS + (bank & 1), zero = 0;
	void *inner = bpf_map_lookup_elem(&configs, &index);

	return likely(inner) ? bpf_map_lookup_elem(inner, &zero) : NULL;
}

/* Reads the active revision in one load, as a second might see a newer one. False: no map. */
static __always_inline bool read_active(struct dfw_revision *current)
{
	const volatile __u64 *word;
	__u32 zero = 0;

	word = bpf_map_lookup_elem(&active, &zero);
	if (!word)
		return false;
	*(__u64 *)current = *word;
	return true;
}

/* Gives the packet the active revision and the time. False: a map is missing. */
static __always_inline bool packet_stamp(struct packet *p)
{
	struct dfw_revision current;

	if (unlikely(!read_active(&current)))
		return false;
	p->bank = current.bank & 1;
	p->generation = current.generation;
	p->revision = current.revision;
	p->now_ns = context_now_ns();
	return true;
}

/* Returns the per-CPU struct packet with its first fields set, or NULL if a map is missing. */
static __always_inline struct packet *packet_enter(const __u32 position, const __u32 direction,
						   __u32 slot)
{
	struct packet *p = packet_at(position);

	if (!p || !packet_stamp(p))
		return NULL;
	p->slot = slot;
	p->direction = direction;
	return p;
}

/* Ends the use of the per-CPU struct packet, and returns the tc action. */
static __always_inline int packet_leave(int action)
{
	preemption_enable();
	return action;
}

/* Is an upgrade in progress, or did one just end? The old programs may have passed a packet that
 * these missed because the flow's lock was busy. The TCP tracker must allow for that, or the
 * connection would stall forever. */
static __always_inline bool vport_is_behind(const struct dfw_vport_config *config, __u64 now_ns)
{
	if (config->flags & DFW_VPORT_UPGRADING)
		return true;
	if (likely(!config->led_since_cs))
		return false;
	barrier_var(now_ns); /* keeps the compiler from dividing for every packet */
	return dfw_centiseconds(now_ns) - config->led_since_cs <=
	       config->profile.resync_seconds * 100;
}

static __always_inline void packet_take_switches(struct packet *p,
						 const struct dfw_vport_config *config)
{
	if (config->flags & DFW_VPORT_WATCHED)
		p->flags |= PACKET_WATCHED;
	/* During a migration the old host has passed packets of these flows, and may still receive
	 * some. */
	if (config->flags & (DFW_VPORT_SHARED | DFW_VPORT_COPIED))
		p->flags |= PACKET_SHARED;
	if (unlikely(vport_is_behind(config, p->now_ns)))
		p->flags |= PACKET_BEHIND;
}

/* The compiler clears by whole words only if it is told the alignment. */
#define PACKET_CLEAR_FROM(p, member)                                                            \
	({                                                                                      \
		static_assert(offsetof(struct packet, member) % 8 == 0, "begins a word");       \
		__builtin_memset(                                                               \
			__builtin_assume_aligned((char *)(p) + offsetof(struct packet, member), \
						 8),                                            \
			0, offsetof(struct packet, scratch) - offsetof(struct packet, member)); \
	})

/* Clears the decision, and the headers that the fast path skips. */
static __always_inline void packet_clear_decision(struct packet *p)
{
	PACKET_CLEAR_FROM(p, headers.fragment_id);
	p->verdict = VERDICT_UNDECIDED;
	p->decision.rule_slot = NO_RULE_SLOT;
	p->decision.rule_direction = p->direction;
}

/* Clears the key, the headers and the decision. */
static __always_inline void packet_clear(struct packet *p)
{
	PACKET_CLEAR_FROM(p, key);
	p->decision.rule_slot = NO_RULE_SLOT;
	p->decision.rule_direction = p->direction;
}

/* Returns the vport's map in a map of maps. The key is copied to the stack, because the verifier of
 * Linux 6.1 refuses a key that lies in a global function's argument. */
static __always_inline void *vport_map(void *outer, const struct packet *p)
{
	__u32 slot = p->slot;

	return bpf_map_lookup_elem(outer, &slot);
}

static __always_inline struct dfw_vport_state *vport_state(__u32 slot)
{
	__u32 zero = 0;
	void *inner = bpf_map_lookup_elem(&states, &slot);

	return likely(inner) ? bpf_map_lookup_elem(inner, &zero) : NULL;
}

/* Returns the clauses `mirror` and `inspect` of the rule with this id, or NULL. */
static __always_inline const struct dfw_steering *steering_of_rule(const struct packet *p,
								   __u32 rule)
{
	const struct dfw_steered_rule *entry = bpf_map_lookup_elem(&steered_rules, &rule);
	const struct dfw_steering *clauses;

	if (!entry)
		return NULL;
	clauses = dfw_steering_in(entry, p->revision);
	return clauses->flags ? clauses : NULL;
}

/* Has the VM sent a packet on this host while its vport was still closed for a live migration? */
static __always_inline bool vport_was_seen(__u32 slot)
{
	const struct dfw_vport_state *state = vport_state(slot);

	return state && state->seen_ns;
}

static __always_inline bool addr_equal(const struct dfw_addr *a, const struct dfw_addr *b)
{
	const __u64 *x = (const __u64 *)a->bytes, *y = (const __u64 *)b->bytes;

	return x[0] == y[0] && x[1] == y[1];
}

static __always_inline bool addr_v4(const struct dfw_addr *a)
{
	const __u32 *word = (const __u32 *)a->bytes;

	return *(const __u64 *)a->bytes == 0 && word[2] == bpf_htonl(0xffff);
}

/* The shift that places a field of `bytes` at `offset` in a 64-bit word. */
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#define WORD_SHIFT(offset, bytes) ((offset) * 8)
#else
#define WORD_SHIFT(offset, bytes) ((8 - (offset) - (bytes)) * 8)
#endif

/* Stores whole words, as keys are read by words: a load that spans several recent stores stalls. */
static __always_inline void addr_from_v4(struct dfw_addr *to, __be32 v4)
{
	__u64 *word = (__u64 *)to->bytes;

	word[0] = 0;
	word[1] = (__u64)bpf_htonl(0xffff) << WORD_SHIFT(0, 4) | (__u64)v4 << WORD_SHIFT(4, 4);
}

/* Stores the key's ports, VLAN and protocol as one word. Keys are read by words, and a load that
 * spans several recent stores stalls the CPU. */
static __always_inline void key_end(struct dfw_flow_key *key, __u16 local_port, __u16 remote_port,
				    __u16 vlan, __u8 protocol)
{
	static_assert(offsetof(struct dfw_flow_key, local_port) % 8 == 0, "the key's last word");
	*(__u64 *)&key->local_port =
		(__u64)local_port << WORD_SHIFT(0, 2) | (__u64)remote_port << WORD_SHIFT(2, 2) |
		(__u64)vlan << WORD_SHIFT(4, 2) | (__u64)protocol << WORD_SHIFT(6, 1);
}

static __always_inline bool addr_multicast(const struct dfw_addr *a)
{
	if (addr_v4(a))
		return (a->bytes[12] & 0xf0) == 0xe0;
	return a->bytes[0] == 0xff;
}

/* 255.255.255.255; a subnet's own broadcast address cannot be told without its mask. */
static __always_inline bool addr_broadcast(const struct dfw_addr *a)
{
	const __u32 *word = (const __u32 *)a->bytes;

	return addr_v4(a) && word[3] == 0xffffffff;
}

static __always_inline bool addr_link_local(const struct dfw_addr *a)
{
	return a->bytes[0] == 0xfe && (a->bytes[1] & 0xc0) == 0x80;
}

static __always_inline bool addr_unspecified(const struct dfw_addr *a)
{
	const __u64 *word = (const __u64 *)a->bytes;
	const __u32 *half = (const __u32 *)a->bytes;

	return word[0] == 0 && (word[1] == 0 || (half[2] == bpf_htonl(0xffff) && half[3] == 0));
}

static __always_inline __u64 addr_half(const struct dfw_addr *a, int half)
{
	return bpf_be64_to_cpu(((const __u64 *)a->bytes)[half]);
}

/* Returns the top `bits` bits of `half`; `bits` is at most 64. */
static __always_inline __u64 first_bits(__u64 half, __u32 bits)
{
	return bits == 0 ? 0 : half >> ((64 - bits) & 63);
}

/* The ownership of an address, as far as one vport knows. */
enum owned {
	OWNED_ALONE = 1 << 0,	  /* belongs to this vport only */
	OWNED_TOO = 1 << 1,	  /* learned or shared: others may have it as well */
	OWNED_WITHIN = 1 << 2,	  /* in a prefix of the vport */
	OWNED_ONCE_USED = 1 << 3, /* in a shared prefix: belongs to the vport that uses it */
	OWNED_PENDING = 1 << 4,	  /* beside OWNED_TOO, see DFW_ADDRESS_PENDING */
	OWNED_LEARNED = 1 << 5,	  /* beside OWNED_TOO */
	OWNED = OWNED_ALONE | OWNED_TOO | OWNED_WITHIN,
};

/* Matches `addr` against the vport's address or prefix number `i`. Returns enum owned. */
DFW_STEP int vport_owns_at(const struct dfw_vport_config *config, const struct dfw_addr *addr,
			   __u32 i)
{
	__u64 high, low;
	__u32 bits;

	if (!config || !addr || i >= DFW_VPORT_ADDRESSES)
		return 0;
	bits = config->address_bits[i];
	high = addr_half(&config->addresses[i], 0) ^ addr_half(addr, 0);
	low = addr_half(&config->addresses[i], 1) ^ addr_half(addr, 1);
	if (bits && bits < DFW_ADDR_BITS) {
		high = first_bits(high, bits > 64 ? 64 : bits);
		low = first_bits(low, bits > 64 ? bits - 64 : 0);
	}
	if (high | low)
		return 0;
	if ((bits && bits < DFW_ADDR_BITS) || config->address_flags[i] & DFW_ADDRESS_OFFERED)
		return config->address_flags[i] & DFW_ADDRESS_ONCE_USED ? OWNED_ONCE_USED
									: OWNED_WITHIN;
	if (config->address_flags[i] & DFW_ADDRESS_LEARNED)
		return OWNED_TOO | OWNED_LEARNED |
		       (config->address_flags[i] & DFW_ADDRESS_PENDING ? OWNED_PENDING : 0);
	return bits || config->address_flags[i] ? OWNED_TOO : OWNED_ALONE;
}

DFW_STEP int vport_owned(const struct dfw_vport_config *config, const struct dfw_addr *addr)
{
	int owned = 0;

	if (!config || !addr)
		return 0;
	for (__u32 i = 0; i < DFW_VPORT_ADDRESSES && i < config->nr_addresses; i++) {
		const __u64 *own = (const __u64 *)&config->addresses[i];

		/* A single address that ends differently needs no closer look. */
		if (config->address_bits[i] || own[1] == ((const __u64 *)addr)[1])
			owned |= vport_owns_at(config, addr, i);
	}
	return owned;
}

static __always_inline bool vport_owns(const struct dfw_vport_config *config,
				       const struct dfw_addr *addr)
{
	return vport_owned(config, addr) & OWNED;
}

/* Is this vport the only one that may send from the address? */
static __always_inline bool vport_owns_alone(const struct dfw_vport_config *config,
					     const struct dfw_addr *addr)
{
	return vport_owned(config, addr) & OWNED_ALONE;
}

static __always_inline bool mac_equal(const __u8 *a, const __u8 *b)
{
	for (int i = 0; i < 6; i++)
		if (a[i] != b[i])
			return false;
	return true;
}

/* A MAC as a number, so that comparing takes one step. */
static __always_inline __u64 mac_number(const __u8 *mac)
{
	__u64 number = 0;

	__builtin_memcpy(&number, mac, 6);
	return number;
}

/* Is this MAC, from mac_number, one of the vport's? Those are padded with zeros to 8 bytes. */
static __always_inline bool vport_owns_number(const struct dfw_vport_config *config, __u64 number)
{
	for (__u32 i = 0; i < DFW_VPORT_MACS && i < config->nr_macs; i++)
		if (*(const __u64 *)&config->macs[i] == number)
			return true;
	return false;
}

static __always_inline bool vport_owns_mac(const struct dfw_vport_config *config, const __u8 *mac)
{
	return vport_owns_number(config, mac_number(mac));
}

static __always_inline bool vport_owns_vlan(const struct dfw_vport_config *config, __u16 vlan)
{
	__u64 word = vlan / 64;

	barrier_var(word); /* the verifier must see the bound on the register that is used */
	return word < 64 && config->vlans.words[word] >> vlan % 64 & 1;
}

/* Returns the fields that rules can match (DSCP) from the IP header at `offset` in the frame. They
 * are read only before a rule lookup. */
DFW_STEP __u32 header_fields(context_t *ctx, __u32 offset, bool v6)
{
	__u8 ip[DFW_FIELD_BYTES] __attribute__((aligned(8)));

	return context_load(ctx, offset, ip, sizeof(ip)) ? dfw_fields_read(ip, v6)
							 : DFW_FIELDS_UNKNOWN;
}

static __always_inline void packet_read_fields(context_t *ctx, struct packet *p)
{
	p->headers.fields = header_fields(ctx, p->headers.l3_offset, p->flags & PACKET_V6);
}

static __always_inline void packet_restore_view(struct packet *p)
{
	p->direction = p->scratch.view.direction;
	p->headers.icmp_type = p->scratch.view.icmp_type;
	p->key.protocol = p->scratch.view.protocol;
	p->headers.source_port = p->scratch.view.source_port;
	p->headers.destination_port = p->scratch.view.destination_port;
}

/* Returns the address of the end that sends in `direction`. It is indexed, so that the verifier
 * sees one pointer and no branch. */
static __always_inline struct dfw_addr *packet_end(struct packet *p, __u32 direction)
{
	__u32 index = (direction ^ DFW_OUT) & 1;

	static_assert(offsetof(struct dfw_flow_key, remote) == sizeof(struct dfw_addr),
		      "remote must follow local");
	barrier_var(index);
	return &p->key.local + index;
}

static __always_inline struct dfw_addr *packet_source(struct packet *p)
{
	return packet_end(p, p->direction);
}

static __always_inline struct dfw_addr *packet_destination(struct packet *p)
{
	return packet_end(p, ~p->direction);
}

#endif
