/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RULESET_H
#define DFW_RULESET_H

#include <dfw/fields.h>
#include <dfw/types.h>

/*
 * The layout of rules in the kernel.
 *
 * A packet is classified in five dimensions: remote address, local address, protocol with
 * destination port or ICMP type, source port, and match fields. Two values are in the same class
 * if no rule of the policy tells them apart. Classes belong to a generation ("tables"). A rule set
 * is the ordered rules of one direction of a vport; vports with equal rules share it. It has a row
 * for each class of each dimension: a bitmap of the rules that accept the class. The first set bit
 * in the AND of a packet's rows is the first matching rule.
 *
 * A row is cut into up to DFW_SPANS spans of 1 << span_shift chunks. Each rule is *filed* under the
 * dimension where it accepts the smallest share of the classes. A row is stored in two parts:
 *   filed    the spans in which the row has a rule that is filed under its dimension
 *   rest     the row without such rules, so that many classes share it; read for the other spans
 * A packet's rule is in the part `filed` of one of its rows, so only those spans are searched. A
 * rule that accepts most classes of each dimension is filed nowhere. Its span is always searched.
 *
 * A rule set names few of a large policy's classes, so it need not refer to a row for each. In each
 * dimension it has a row for each part of a *partition* of the classes, and a hash table of the
 * classes whose row is not that of their part, the *exceptions*. Rule sets that name the same large
 * sets share a partition. In a small dimension each class is a part of its own.
 *
 * tables (one index, for all rule sets of the host):
 *   addr_exact   dfw_addr          -> class    (hosts)
 *   addr_prefix4 see dfw_v4_node   -> class    (IPv4 prefixes)
 *   addr_prefix  dfw_prefix_key    -> class    (IPv6 prefixes; the longest)
 *   addr_spaces  dfw_space_key     -> class    (only with `spaces`: prefixes in one space)
 *   l4_classes   see DFW_L4_*      -> class
 *   class_parts  partition + class -> part
 * A prefix's class includes the memberships of all enclosing prefixes. An address that is not found
 * has class 0, which is a member of nothing.
 *
 * The members that groups get at run time are in no tables. They are in the address list
 * (<dfw/list.h>), which stands beside all of them and outlasts policies. Such an address has a
 * class and a list class. The tables' addr_exact has an element for that pair, see
 * dfw_pair_address(), and the rules are asked for that element's class.
 *
 * rule set (one index, three arrays):
 *   rule_info    [rule]            struct dfw_rule_info; [nr_rules] is the default
 *   row_refs     [base + part]     struct dfw_row_ref; then come the buckets of exceptions
 *   row_chunks   [part.chunk + n]  struct dfw_row_chunk
 *
 * A rule's slot is its index in its rule set.
 */
#define DFW_CHUNK_WORDS 8 /* a chunk of a rule bitmap fills one cache line */
#define DFW_CHUNK_RULES (DFW_CHUNK_WORDS * 64)
#define DFW_SPANS	32
#define DFW_MAX_CHUNKS	128
/* The most rules in a rule set. Two 16-bit slots are reserved: the one after the last rule for the
 * default, and 0xffff for "no rule". */
#define DFW_MAX_RULES (DFW_CHUNK_RULES * DFW_MAX_CHUNKS - 2)
#define DFW_MAX_TIERS 16

struct dfw_row_chunk {
	__u64 words[DFW_CHUNK_WORDS];
};
DFW_ASSERT_SIZE(struct dfw_row_chunk, 64);

struct dfw_row_part {
	__u32 spans; /* bit s: span s is stored; a span without a rule never is */
	__u32 chunk; /* index in row_chunks of the first stored chunk; the others follow in order */
};

struct dfw_row_ref {
	struct dfw_row_part filed;
	struct dfw_row_part rest;
} __attribute__((aligned(8)));
DFW_ASSERT_SIZE(struct dfw_row_ref, 16);

/* The spans in which the row has a rule. */
static inline __u32 dfw_row_spans(const struct dfw_row_ref *ref)
{
	return ref->filed.spans | ref->rest.spans;
}

/* Returns the index in row_chunks of the row's chunk `n`. The row must have a rule in that span.
 * There is no branch, since none could be predicted. BPF has no instruction to count bits. */
static inline __u32 dfw_row_chunk_index(const struct dfw_row_ref *ref, __u32 span_shift, __u32 n)
{
	const __u32 span = n >> span_shift & (DFW_SPANS - 1);
	const struct dfw_row_part *part =
		(const struct dfw_row_part *)ref + (~ref->filed.spans >> span & 1);
	__u32 before = part->spans & ((1U << span) - 1);

	before -= before >> 1 & 0x55555555;
	before = (before & 0x33333333) + (before >> 2 & 0x33333333);
	before = ((before + (before >> 4)) & 0x0f0f0f0f) * 0x01010101 >> 24;
	return part->chunk + ((before - span) << span_shift) + n;
}

enum dfw_dimension {
	DFW_DIM_REMOTE = 0,
	DFW_DIM_LOCAL_OWN = 1, /* the local address is one of the vport's own */
	/* Any other local address (multicast, broadcast, routed). A rule matches it only by naming
	 * it, except that an inbound denial for the vport matches all. */
	DFW_DIM_LOCAL_FOREIGN = 2,
	DFW_DIM_L4 = 3,
	DFW_DIM_SOURCE_PORT = 4,
	/* The VLAN and the match fields of the IP header, such as DSCP. If a flow's header fields
	 * are unknown, a rule that tests one matches unless it is an allow rule. */
	DFW_DIM_FIELDS = 5,
	DFW_DIMENSIONS = 6,
};

/* Special values of dfw_ruleset.base. UNUSED: every rule accepts every value, so the dimension is
 * skipped. NOTHING: no rule accepts any value, so the default decides (common for
 * LOCAL_FOREIGN). */
#define DFW_DIM_UNUSED	0xffffffffU
#define DFW_DIM_NOTHING 0xfffffffeU

/* Special values of dfw_ruleset.partition. */
#define DFW_PART_IS_CLASS 0xffffffffU
#define DFW_ONE_PART	  0xfffffffeU

/* The header of a rule set. `base` is the index in row_refs of each dimension's first row, or one
 * of the two values above. */
struct dfw_ruleset {
	__u32 nr_rules;
	__u32 tables; /* index of the generation's tables */
	__u32 base[DFW_DIMENSIONS];
	__u32 nr_parts[DFW_DIMENSIONS]; /* a class of a higher part is an exception */
	/* 1: dfwd could not rebuild the rule set, and corrects it through the map `overrides` */
	__u8 overridden;
	__u8 has_dormant; /* 1: some of its rules are `dormant` */
	/* A bit for each dimension of local addresses in which only those of the address list can
	 * have another row than the first. The others need no class. */
	__u16 only_listed;
	/* identifies the rule set in the decision cache, and is never reused; 0: do not cache */
	__u32 serial;
	__u8 hash[16];	 /* the rules' hash: equal rule sets are shared; also for drift checks */
	__u32 nr_passes; /* rules with the action `pass` */
	__u32 span_shift;
	__u32 unfiled; /* bitmap of the spans that are always searched */
	__u32 spaces;  /* 1: address lookups distinguish overlapping networks, see <dfw/space.h> */
	__u32 partition[DFW_DIMENSIONS]; /* where it begins in class_parts, or a value above */
	__u32 nr_buckets[DFW_DIMENSIONS];
};
DFW_ASSERT_SIZE(struct dfw_ruleset, 144);

#define DFW_BUCKET_SLOTS  4
#define DFW_BUCKET_REFS	  (1 + DFW_BUCKET_SLOTS)
#define DFW_BUCKET_PROBES 4

/* A bucket of exceptions in row_refs: this element, and then the reference of each slot. Slots are
 * taken in their order, and never freed. If a class's bucket is full, it goes to the next, but to
 * one of DFW_BUCKET_PROBES at most. */
struct dfw_row_bucket {
	__u32 keys[DFW_BUCKET_SLOTS]; /* the class + 1; 0: the slot is free */
};
DFW_ASSERT_SIZE(struct dfw_row_bucket, sizeof(struct dfw_row_ref));

/* Returns the index in row_refs of the bucket that a class tries in this probe. The dimension must
 * have buckets. Classes are often consecutive, which Fibonacci hashing spreads evenly. */
DFW_INLINE __u32 dfw_bucket_index(const struct dfw_ruleset *header, enum dfw_dimension dimension,
				  __u32 class, __u32 probe)
{
	const __u32 nr = header->nr_buckets[dimension], hash = class * 0x9e3779b1U;
	const __u32 bucket = (__u32)((__u64)hash * nr >> 32);

	return header->base[dimension] + header->nr_parts[dimension] +
	       (bucket + probe) % nr * DFW_BUCKET_REFS;
}

#define DFW_PART_BLOCK 16

/* An element of class_parts. Each partition begins with a block. */
struct dfw_part_block {
	__u32 parts[DFW_PART_BLOCK];
};
DFW_ASSERT_SIZE(struct dfw_part_block, 64);

/* A cached decision for a combination of classes, in a two-way set-associative cache for each CPU.
 * A class keeps its meaning while the rule set keeps its serial, so no entry goes stale. */
struct dfw_decision {
	__u32 serial; /* the rule set's serial; 0: free */
	__u32 remote; /* this and the following members are the packet's classes */
	__u32 local;
	__u32 l4;
	__u32 source_port;
	__u32 fields_own; /* the match fields' class * DFW_DECISION_CLASS, plus the flags below */
	__u32 slot;	  /* the result: the index of the deciding rule */
};
DFW_ASSERT_SIZE(struct dfw_decision, 28);

#define DFW_DECISION_OWN     1 /* the local address is one of the vport's own */
#define DFW_DECISION_UNKNOWN 2 /* the fields of the IP header are unknown */
#define DFW_DECISION_CLASS   4

/* The most classes of match fields (combinations of VLAN and DSCP) that the operator's rules may
 * need. The same limit applies to each tenant's rules. */
#define DFW_MAX_FIELD_CLASSES 16384

#define DFW_DECISION_INDICES 4096
#define DFW_DECISION_WAYS    2

struct dfw_decision_index {
	struct dfw_decision ways[DFW_DECISION_WAYS];
};
DFW_ASSERT_SIZE(struct dfw_decision_index, 56);

enum dfw_rule_flag {
	DFW_RULE_LOG = 1 << 0,
	DFW_RULE_STATELESS = 1 << 1,	/* no flow is made; replies need a rule of their own */
	DFW_RULE_DEFAULT = 1 << 2,	/* applies when no rule matches */
	DFW_RULE_LIMIT_SOURCE = 1 << 3, /* new_flows applies per remote address */
	DFW_RULE_HELPERS = 1 << 4,	/* it enables protocol helpers such as FTP, see `helpers` */
	/* dfw's own rule, such as a block: it ends even flows with `on-change keep` */
	DFW_RULE_BUILT_IN = 1 << 5,
	DFW_RULE_FIELDS = 1 << 6, /* it tests a field of the IP header, such as DSCP */
	DFW_RULE_NAMES = 1 << 7,  /* it matches by DNS name */
};

/* What a rule says about the direction of a TCP connection, see <dfw/midstream.h>. */
enum dfw_rule_scope {
	DFW_SCOPE_WIDE,
	DFW_SCOPE_PORTS, /* it names the server's ports */
	DFW_SCOPE_ALL,	 /* a default, or a rule that matches as much */
};

#define DFW_RULE_NAME_LEN 64

/* The protocol helper (FTP, SIP, TFTP) for a rule's flows to the ports `first` to `first` +
 * `more`. */
struct dfw_helper_ports {
	__u16 first;
	__u8 more;
	__u8 kind; /* enum dfw_helper, with DFW_HELPER_TCP or DFW_HELPER_UDP or both; 0: none */
};
DFW_ASSERT_SIZE(struct dfw_helper_ports, 4);

#define DFW_HELPER_MASK	 7
#define DFW_HELPER_TCP	 (1 << 6)
#define DFW_HELPER_UDP	 (1 << 7)
#define DFW_HELPER_PORTS 5
/* In helpers[0].kind: the rule checks the TLS or HTTP server name. Such a rule has no other
 * helpers. */
#define DFW_HELPER_HELLO (1 << 5)

#define DFW_NO_RESOLVER 0xffff

/* The ids of a confined tier's rules form a block: shifted right by this many bits, they are equal.
 * So a flow's rule id also identifies its tier. */
#define DFW_RULE_BLOCK_SHIFT 18

struct dfw_rule_info {
	__u32 id; /* hash of the rule's tier and name, so it survives policy changes */
	enum dfw_action action;
	enum dfw_on_change on_change;
	__u8 flags;	 /* enum dfw_rule_flag */
	__u8 confined;	 /* its tier has `applied-to`, so a tenant may have written it */
	__u16 next_tier; /* DFW_ACTION_PASS: the rule to go on with */
	/* The first rule, from this one on, whose destinations are trusted DNS resolvers (see
	 * bpf/names/resolver.h), or DFW_NO_RESOLVER. */
	__u16 next_resolver;
	__u32 max_flows; /* limit on live flows of this rule, 0: none */
	__u32 new_flows; /* limit on new flows in `limit_seconds`, 0: none */
	__u32 burst;
	char name[DFW_RULE_NAME_LEN]; /* "tier/name", "default in"; NUL-terminated, cut if longer */
	/* the period of `new_flows`; at least 1 if there is a limit */
	__u32 limit_seconds;
	struct dfw_helper_ports helpers[DFW_HELPER_PORTS];
	__u8 public_only; /* against DNS rebinding: a public name matches no private address */
	__u8 allows_queries : 1; /* under `guard-dns`, the VM may ask for the rule's names */
	__u8 scope : 6;		 /* enum dfw_rule_scope */
	/* It is outside its schedule, and is skipped until its deadline: see <dfw/deadline.h>. */
	__u8 dormant : 1;
	__u16 tier; /* the position of its tier in the policy; the default comes after all */
	/* a hash of the rule's text; 0 if it is built in, or no rule has `on-change kill` */
	__u32 text_hash;
};
DFW_ASSERT_SIZE(struct dfw_rule_info, 120);

DFW_INLINE bool dfw_rule_has_server_name(const struct dfw_rule_info *info)
{
	return info->flags & DFW_RULE_NAMES && info->helpers[0].kind == DFW_HELPER_HELLO;
}

/* An element of the pin `rules`, which lists the active policy for readers without dfw's tools.
 * No packet reads it. */
struct dfw_rule_text {
	__u32 id; /* as in a flow's `rule` */
	__u32 generation;
	char name[DFW_RULE_NAME_LEN];
	char text[440]; /* the rule in the policy language; ends in "..." if truncated */
};
DFW_ASSERT_SIZE(struct dfw_rule_text, 512);

/* A vport's rule counters (`hits`) are sharded into one part per CPU, but at most this many. With
 * more CPUs, those whose numbers are equal modulo this number share a part. Readers add all
 * parts. */
#define DFW_HITS_PARTS 16

/* A rule's counters. Their index in a vport's `hits` map is part * hits_count +
 * hits_base[direction] + rule slot. */
struct dfw_rule_hits {
	__u64 packets;
	__u64 bytes;
	__u64 flows;
	__u64 last_hit_ns;
};
DFW_ASSERT_SIZE(struct dfw_rule_hits, 32);

/* The key of a vport's map rule_totals, which accumulates each rule's counters from earlier rule
 * sets. A rule is counted separately in each direction. */
struct dfw_rule_total_key {
	__u32 rule;	 /* dfw_rule_info.id */
	__u32 direction; /* enum dfw_direction */
};
DFW_ASSERT_SIZE(struct dfw_rule_total_key, 8);

/* The first 8 bytes of the pseudo-address that stands for a class and a list class together. They
 * lie in 1::/16, which no packet uses. */
#define DFW_PAIR_BYTES "\0\1pairs"

/* Makes the key in addr_exact that gives the combined class of an address, from its class in the
 * policy and its list class (the groups that it joined at run time). If it joined one in only a
 * single address space, the entry under dfw_space_address() of this key takes precedence there. */
static inline __attribute__((always_inline, unused)) void dfw_pair_address(__u32 class,
									   __u32 list_class,
									   void *address)
{
	__builtin_memcpy(address, DFW_PAIR_BYTES, 8);
	__builtin_memcpy((__u8 *)address + 8, &class, sizeof(class));
	__builtin_memcpy((__u8 *)address + 12, &list_class, sizeof(list_class));
}

struct dfw_prefix_key {
	__u32 prefix_bits; /* the prefix length, out of 128 */
	__u8 bytes[16];
};
DFW_ASSERT_SIZE(struct dfw_prefix_key, 20);

/*
 * addr_prefix4 is a trie of IPv4 addresses. A node covers four bits and fills a cache line. An
 * entry is a class or, with DFW_V4_CHILD, the next node. The first 12 bits select the root, so the
 * first DFW_V4_ROOTS nodes always exist, and a walk reads at most five entries.
 */
#define DFW_V4_ROOT_BITS 12
#define DFW_V4_ROOTS	 (1 << DFW_V4_ROOT_BITS)
#define DFW_V4_NODE_BITS 4
#define DFW_V4_ENTRIES	 (1 << DFW_V4_NODE_BITS)
#define DFW_V4_CHILD	 0x80000000U

struct dfw_v4_node {
	__u32 entries[DFW_V4_ENTRIES];
};
DFW_ASSERT_SIZE(struct dfw_v4_node, 64);

/* l4_classes maps ports, ICMP types, protocols and match fields to their classes. A value's index
 * is one of these offsets plus the value. Each element of the map is a block of 16 classes. */
#define DFW_L4_TCP   0	    /* + destination port */
#define DFW_L4_UDP   65536  /* + destination port */
#define DFW_L4_SCTP  131072 /* + destination port */
#define DFW_L4_ICMP  196608 /* + type * 256 + code */
#define DFW_L4_ICMP6 262144 /* + type * 256 + code */
#define DFW_L4_OTHER 327680 /* + IP protocol number */
/* These three: + source port. */
#define DFW_L4_SOURCE_TCP  327936
#define DFW_L4_SOURCE_UDP  393472
#define DFW_L4_SOURCE_SCTP 459008
#define DFW_L4_FIELDS	   524544 /* + dfw_fields_value, of the dimension FIELDS */
#define DFW_L4_VALUES	   (DFW_L4_FIELDS + DFW_FIELD_VALUES)
#define DFW_L4_BLOCK	   16
#define DFW_L4_BLOCKS	   (DFW_L4_VALUES / DFW_L4_BLOCK)

struct dfw_l4_block {
	__u32 classes[DFW_L4_BLOCK];
};
DFW_ASSERT_SIZE(struct dfw_l4_block, 64);

#endif
