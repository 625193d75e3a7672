/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_FRAGMENT_H
#define DFW_BPF_FRAGMENT_H

#include "bpf/track/track.h"

/*
 * Fragments, without reassembly. The first fragment holds the transport header (RFC 1858, RFC 7112)
 * and is decided like a whole packet. The datagram's other fragments share its verdict. A fragment
 * drops if it arrives before the first, overlaps another (RFC 5722, applied to IPv4 too) or does
 * not fit.
 *
 * Invariant: a record's ranges are disjoint. An overlap poisons the record, and the rest of the
 * datagram drops. An exact duplicate drops alone: the network may have made it (RFC 8200 4.5). But
 * adjacent ranges are merged, and the duplicate of a part of one counts as an overlap.
 *
 * Once a whole datagram has passed, its identification may be reused (RFC 791 2.3). This is safe:
 * the next datagram has its own first fragment, which is decided again. A receiver may mix
 * fragments of the two datagrams (RFC 4963). But each first fragment holds a whole transport
 * header, so the mixture has allowed ports.
 */

/* Later fragments have no ports by which to find a sibling's flow. So the device's own vport
 * records the datagram, as a stateless one. */
static __always_inline void *fragments_of(const struct packet *p)
{
	__u32 slot = p->decision.own_slot ? p->decision.own_slot - 1 : p->slot;

	return bpf_map_lookup_elem(&fragments, &slot);
}

static __always_inline void fragment_key(struct packet *p, struct dfw_fragment_key *key)
{
	key->source = *packet_source(p);
	key->destination = *packet_destination(p);
	key->id = p->headers.fragment_id;
	key->vlan = p->key.vlan;
	/* RFC 8200 4.5: IPv6's key has no protocol, and that of later fragments is ignored. */
	key->protocol = p->flags & PACKET_V6 ? 0 : p->key.protocol;
	key->direction = p->direction;
}

/* The IPv6 header and the fragment header, which the datagram's length does not include. */
#define IP6_LATER_BYTES 48

/* The stateless checks of a fragment: its length (RFC 791 3.2, RFC 8200 4.5) and the end of its
 * datagram. */
static __always_inline int fragment_sane(const struct packet *p)
{
	__u32 headers = p->headers.l4_offset - p->headers.l3_offset;

	if (p->headers.l4_bytes == 0)
		return DFW_REASON_FRAGMENT;
	if (p->flags & PACKET_MORE_FRAGMENTS && p->headers.l4_bytes & 7)
		return DFW_REASON_FRAGMENT;
	/* The datagram must fit its length field. IPv4's field includes the header. IPv6's includes
	 * the extension headers before the fragment header. */
	if (p->flags & PACKET_V6)
		headers -= IP6_LATER_BYTES;
	if (p->flags & PACKET_FRAGMENT_LATER &&
	    headers + p->headers.fragment_offset + p->headers.l4_bytes > 65535)
		return DFW_REASON_FRAGMENT;
	return VERDICT_PASS;
}

static __always_inline struct dfw_fragment *fragment_find(struct packet *p, void *inner,
							  struct dfw_fragment_key *key)
{
	struct dfw_fragment *record = bpf_map_lookup_elem(inner, key);

	/* Signed: the clock of the CPU that saw the first fragment may be a tick ahead. */
	if (!record || (__s64)(p->now_ns - record->first_seen_ns) >
			       (__s64)(DFW_FRAGMENT_SECONDS * NS_PER_SECOND))
		return NULL;
	return record;
}

/* Where the first fragment ends, in units of 8 bytes. */
static __always_inline __u16 fragment_first_end(const struct packet *p)
{
	return (p->headers.fragment_offset + p->headers.l4_bytes) / 8;
}

/* Has the whole datagram passed? Safe without the lock: ranges only grow. */
DFW_STEP bool fragment_whole(const struct dfw_fragment *record)
{
	__u32 seen = 0;

	if (!record || !record->last_end || record->poisoned)
		return false;
	for (int i = 0; i < DFW_FRAGMENT_RANGES && i < record->nr_ranges; i++)
		seen += record->ranges[i].end - record->ranges[i].begin;
	return seen == record->last_end;
}

/* Refuses a second first fragment of a datagram. Runs before the fragment is decided. */
DFW_STEP int fragment_first_seen(struct packet *p)
{
	struct dfw_fragment_key key = {};
	struct dfw_fragment *record;
	void *inner;

	if (!p)
		return DFW_REASON_INTERNAL;
	inner = fragments_of(p);
	if (!inner)
		return DFW_REASON_INTERNAL;
	fragment_key(p, &key);
	record = fragment_find(p, inner, &key);
	if (!record || fragment_whole(record))
		return VERDICT_PASS;
	/* A different first fragment could give the later ones other ports. */
	if (record->ranges[0].end != fragment_first_end(p))
		record->poisoned = 1;
	return DFW_REASON_FRAGMENT_OVERLAP;
}

/* A full map evicts records by age, in steps, until it has space: 30 s, 0.9 s, 29 ms, all. So a
 * flood of first fragments evicts the oldest records, and many fragments share the cost of one
 * scan. */
#define FRAGMENT_AGES 4
#define FRAGMENT_AGE(step) \
	((step) + 1 < FRAGMENT_AGES ? DFW_FRAGMENT_SECONDS * NS_PER_SECOND >> 5 * (step) : 0)

static __always_inline bool fragment_is_old(const struct dfw_fragment *record, __u64 before_ns)
{
	return (__s64)(before_ns - record->first_seen_ns) >= 0;
}

static long fragment_forget(void *map, const void *key, void *record, void *before_ns)
{
	if (fragment_is_old(record, *(__u64 *)before_ns))
		bpf_map_delete_elem(map, key);
	return 0;
}

/* Forgets datagrams that began before that time. */
static __always_inline void fragments_forget(struct packet *p, __u64 before_ns)
{
	void *inner = fragments_of(p);
	__u64 before = before_ns;

	if (inner)
		bpf_for_each_map_elem(inner, fragment_forget, &before, 0);
}

/* Records a first fragment that has passed. Returns 0 or a negative errno. */
DFW_STEP int fragment_begin(struct packet *p)
{
	struct dfw_fragment_key key = {};
	struct dfw_fragment record = {};
	void *inner;

	if (!p)
		return ERRNO_ABSENT;
	inner = fragments_of(p);
	if (!inner)
		return ERRNO_ABSENT;
	fragment_key(p, &key);
	record.nr_ranges = 1;
	record.first_seen_ns = p->now_ns;
	record.flow = p->key;
	record.generation = p->generation;
	record.revision = p->revision;
	record.stateless = p->decision.stateless || p->decision.own_slot;
	record.rule = p->decision.rule;
	record.rule_slot = p->decision.own_slot ? NO_RULE_SLOT : p->decision.rule_slot;
	record.fin = !!(p->headers.tcp_flags & TCP_FIN);
	record.tcp_base =
		p->headers.tcp_seq - p->headers.tcp_header_bytes - p->headers.fragment_offset;
	if (p->headers.tcp_flags & TCP_SYN)
		record.tcp_base++;
	record.ranges[0].end = fragment_first_end(p);
	return bpf_map_update_elem(inner, &key, &record, BPF_ANY);
}

enum fragment_fit {
	FRAGMENT_FITS,
	FRAGMENT_COPY, /* a fragment of the same range has passed */
	FRAGMENT_OVERLAPS,
};

/* Compares a fragment's range with those that have passed. `last`: the datagram ends with it. It is
 * a global function, so that the verifier does not check the caller again for each loop count. */
DFW_STEP int fragment_fit(const struct dfw_fragment *record, __u32 begin, __u32 end, bool last)
{
	__u32 max = last ? end : 65535;

	if (!record)
		return FRAGMENT_OVERLAPS;
	for (int i = 0; i < DFW_FRAGMENT_RANGES && i < record->nr_ranges; i++) {
		__u32 its_begin = record->ranges[i].begin, its_end = record->ranges[i].end;

		/* One branch per test. Offsets have 16 bits: a negative difference sets bit 31. */
		if (!((begin ^ its_begin) | (end ^ its_end)))
			return FRAGMENT_COPY;
		if ((begin - its_end) & (its_begin - end) & 1U << 31)
			return FRAGMENT_OVERLAPS;
		if (its_end > max)
			return FRAGMENT_OVERLAPS;
	}
	return record->last_end && (last || end > record->last_end) ? FRAGMENT_OVERLAPS
								    : FRAGMENT_FITS;
}

/* Adds the range of a later fragment to the locked record. */
static __always_inline int fragment_take(struct dfw_fragment *record, const struct packet *p)
{
	__u32 begin, end, index;
	bool last;
	int fit;

	begin = p->headers.fragment_offset / 8;
	end = (p->headers.fragment_offset + p->headers.l4_bytes + 7) / 8;
	last = !(p->flags & PACKET_MORE_FRAGMENTS);
	/* A fragment of a complete datagram is a duplicate, or an early part of the next one. */
	if (record->poisoned || fragment_whole(record))
		return DFW_REASON_FRAGMENT_OVERLAP;
	fit = fragment_fit(record, begin, end, last);
	if (fit == FRAGMENT_COPY)
		return DFW_REASON_FRAGMENT_OVERLAP;
	if (fit != FRAGMENT_FITS)
		goto poison;
	for (int i = 0; i < DFW_FRAGMENT_RANGES && i < record->nr_ranges; i++) {
		/* Merge adjacent ranges: fragments in order or in reverse order need only one. */
		if (record->ranges[i].end == begin && i != 0) {
			record->ranges[i].end = end;
			goto taken;
		}
		if (record->ranges[i].begin == end) {
			record->ranges[i].begin = begin;
			goto taken;
		}
	}
	index = record->nr_ranges;
	barrier_var(index); /* the verifier must see the bound on the register that is used */
	if (index >= DFW_FRAGMENT_RANGES)
		goto poison;
	record->ranges[index].begin = begin;
	record->ranges[index].end = end;
	record->nr_ranges++;
taken:
	if (last)
		record->last_end = end;
	return VERDICT_PASS;
poison:
	record->poisoned = 1;
	return DFW_REASON_FRAGMENT_OVERLAP;
}

/* Describes the fragment's part of its TCP segment. Only the last fragment gets the FIN. */
static __always_inline void fragment_segment(const struct packet *p,
					     const struct dfw_fragment *record,
					     struct tcp_segment *segment)
{
	segment->seq = record->tcp_base + p->headers.fragment_offset;
	segment->bytes = p->headers.l4_bytes;
	segment->flags = record->fin && !(p->flags & PACKET_MORE_FRAGMENTS) ? TCP_FIN : 0;
	segment->shared = packet_has_unseen(p);
}

/* Are this end's fragments still refused because of the server name check? A first fragment is
 * recorded before that check drops it, so later fragments must test this themselves. */
static __always_inline bool fragment_hides_hello(const struct dfw_flow *flow, __u32 from)
{
	const __u16 hello = dfw_flow_hello(flow);

	return dfw_hello_undecided(hello) || (hello & DFW_HELLO_UNACKED && from == DFW_ORIG);
}

/* Decides a later fragment. Returns PASS or a reason to drop. Sets p->key and the rule from the
 * datagram's record. */
DFW_STEP int fragment_follow(struct packet *p)
{
	struct dfw_vport_config *config;
	struct dfw_fragment_key key = {};
	struct tcp_segment segment = {};
	struct dfw_fragment *record;
	struct dfw_flow *flow;
	__u32 from, before;
	int reason;
	void *inner;

	if (!p)
		return DFW_REASON_INTERNAL;
	config = vport_config(p->slot, p->bank);
	inner = fragments_of(p);
	if (!config || !inner)
		return DFW_REASON_INTERNAL;
	reason = spoof_groups(p, config);
	if (reason)
		return reason;
	fragment_key(p, &key);
	record = fragment_find(p, inner, &key);
	if (!record || record->generation != p->generation || record->revision != p->revision)
		return DFW_REASON_FRAGMENT_ORPHAN;
	if (lock_take(&record->lock, 0) != LOCK_TAKEN)
		return DFW_REASON_FLOW_BUSY;
	reason = fragment_take(record, p);
	p->key = record->flow;
	p->decision.rule_slot = record->rule_slot;
	if (!reason && record->stateless)
		p->decision.rule = record->rule;
	fragment_segment(p, record, &segment);
	lock_free(&record->lock);
	if (reason || record->stateless)
		return reason;

	p->hash = flow_hash(&p->key);
	flow = packet_flow(p);
	if (!flow || flow_expired(config, flow, p->now_ns) || flow_hold(p, flow) != LOCK_TAKEN)
		return DFW_REASON_FRAGMENT_ORPHAN;
	from = p->direction == flow->initiator ? DFW_ORIG : DFW_REPLY;
	before = flow->state;
	if (p->key.protocol == PROTOCOL_TCP)
		reason = fragment_hides_hello(flow, from) ? DFW_REASON_HELLO_SEGMENT
							  : tcp_track_rest(flow, &segment, from);
	if (reason) {
		flow_unlock(flow);
		return reason;
	}
	flow->last_seen_ns = p->now_ns;
	track_count(p, flow, from);
	track_done(p, config, flow, before);
	return VERDICT_PASS;
}

#endif
