/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_DNS_GUARD_H
#define DFW_BPF_DNS_GUARD_H

#include "bpf/names/dns_mask.h"
#include "bpf/reject.h"
#include "bpf/staged_policy.h"

/*
 * The profile's `guard-dns`: the VM may ask only for the names that its rules allow, and for
 * those that such a name refers to (dns.h). The guard sees
 * each packet of the VM to port 53 before its flow and the rules do. The fast path passes none. A
 * staged policy is asked, too, and the queries that only one policy refuses are counted.
 *
 * This prevents tunneling through DNS. To mask a name is to overwrite it with a dummy of the same
 * length.
 *
 * Invariants:
 *   - A packet passes only if each byte of its payload belongs to a plain query: one question, and
 *     at most an OPT record with the options that resolvers send by themselves.
 *   - Over TCP the resolver reads the same messages as the guard. A segment holds whole messages,
 *     and follows the previous one, or repeats the only unacknowledged one. So no overlap can shift
 *     their boundaries.
 *   - Over TCP a refused name is masked (dns_mask.h), so that the connection goes on.
 *   - A refused segment is not tracked, except in monitor mode.
 */

#define DNS_OPT	     41 /* RFC 6891 6.1.2 */
#define DNS_OPTIONS  6
#define DNS_CLASS_IN 1

enum dns_option_code {
	DNS_OPTION_DAU = 5, /* the DNSSEC algorithms that the client knows (RFC 6975 3) */
	DNS_OPTION_DHU = 6,
	DNS_OPTION_N3U = 7,
	DNS_OPTION_SUBNET = 8,	   /* RFC 7871 6 */
	DNS_OPTION_COOKIE = 10,	   /* RFC 7873 4 */
	DNS_OPTION_KEEPALIVE = 11, /* RFC 7828 3.1 */
};

#define DNS_OPTION_BYTES  40 /* limit on one EDNS option's data; a cookie is the longest */
#define DNS_OPTIONS_BYTES 96 /* limit on all EDNS options, with their headers */

struct dns_question_end {
	__be16 type, class;
};

struct dns_opt {
	__u8 root;
	__be16 type, size;
	__u8 rcode, version;
	__be16 flags, bytes;
} __attribute__((packed));

struct dns_option {
	__be16 code, bytes;
};

/* ---- The names of a vport's rules ------------------------------------------------------------ */

/* Looks up an address, or the hash of a name, in the classifier's tables. Returns its class, the
 * number that selects the bitmap of matching rules. `known` is NULL for a name. As a global
 * function it is verified only once. */
DFW_STEP __u32 name_class(__u32 tables, const struct dfw_addr *address,
			  const struct known_classes *known)
{
	if (!address)
		return CLASS_UNKNOWN;
	if (!known)
		return class_of_address(tables, address, &(struct known_classes){});
	return class_of_address(tables, address, known);
}

/* One step of name_allowed: examines the next rule between the VM's address and a pattern that
 * covers the name. name->slot iterates over the patterns and directions, and name->slot_rank over
 * the rules. Returns 1 at a rule that allows the query, or at the end. */
DFW_STEP int name_rule_step(const struct packet *p, struct host_name *name)
{
	struct query *query = bpf_map_lookup_elem(&queries, &(__u32){0});
	const struct dfw_rule_info *info = NULL;
	const struct dfw_ruleset *header;
	__u32 ruleset, index, local;
	void *refs;

	if (!p || !name || !query || name->slot >= DFW_DIRECTIONS * name->nr_matches)
		return 1;
	ruleset = name->rulesets[name->slot & 1];
	header = bpf_map_lookup_elem(&rulesets, &ruleset);
	refs = bpf_map_lookup_elem(&row_refs, &ruleset);
	if (!header || !refs)
		return 1;
	query->nr = 0;
	query->span_shift = header->span_shift;
	query->common = query->filed = ~0U;
	index = name->slot / DFW_DIRECTIONS;
	barrier_var(index);
	index = name_class(header->tables, &name->matches[index & (DFW_NAME_MATCHES - 1)], NULL);
	classes_prepare(p, header);
	local = name_class(header->tables, &p->key.local, &query->local);
	if (take_row(refs, header, query, DFW_DIM_REMOTE, index) &&
	    (name->own ? take_row(refs, header, query, DFW_DIM_LOCAL_OWN, local)
		       : take_row(refs, header, query, DFW_DIM_LOCAL_FOREIGN, local))) {
		name->slot_rank = first_match(ruleset, name->slot_rank, header->nr_rules);
		if (name->slot_rank < header->nr_rules)
			info = rule_info(ruleset, name->slot_rank++);
	}
	if (!info) {
		name->slot++;
		name->slot_rank = 0;
		return 0;
	}
	name->wanted = info->allows_queries;
	return name->wanted;
}

struct rule_walk {
	const struct packet *packet;
	struct host_name *name;
};

static long name_each_rule(__u64 index __attribute__((unused)), void *data)
{
	const struct rule_walk *walk = data;
	int over = name_rule_step(walk->packet, walk->name);

	barrier_var(over); /* the verifier requires a result of 0 or 1 */
	return over & 1;
}

/* Selects the rules of the staged or of the active policy. Returns whether that policy enables
 * `guard-dns` for the VM. */
static __always_inline bool dns_select(const struct packet *p,
				       const struct dfw_vport_config *config,
				       struct host_name *name, bool staged)
{
	const struct dfw_staged_policy *other;

	if (!staged) {
		__builtin_memcpy(name->rulesets, config->ruleset, sizeof(name->rulesets));
		return config->flags & DFW_VPORT_GUARDS_DNS;
	}
	if (!(config->flags & DFW_VPORT_STAGED_POLICY))
		return false;
	other = bpf_map_lookup_elem(&staged_rulesets, &(__u32){p->slot});
	if (!other)
		return false;
	__builtin_memcpy(name->rulesets, other->ruleset, sizeof(name->rulesets));
	return other->flags & DFW_VPORT_GUARDS_DNS;
}

/* Does an `allow` rule of the selected policy cover the name, in either direction and for any
 * service? */
DFW_STEP bool name_allowed(const struct packet *p, const struct dfw_vport_config *config,
			   struct host_name *name)
{
	struct rule_walk walk = {p, name};

	if (!p || !config || !name ||
	    !name_match(name, name->rulesets[DFW_OUT], name->rulesets[DFW_IN]))
		return false;
	name->slot = name->slot_rank = name->wanted = 0;
	name->own = local_is_own(p, config);
	bpf_loop(NAME_STEPS, name_each_rule, &walk, 0);
	return name->wanted;
}

/* ---- Queries --------------------------------------------------------------------------------- */

/* Parses the question's name into `text` and `bytes`. Returns false if it is invalid or empty. */
static __always_inline bool dns_read_name(context_t *ctx, struct host_name *name, __u32 offset,
					  __u32 bytes)
{
	struct name_walk walk = {.name = name};
	__u32 last = (bytes < NAME_CAPACITY ? bytes : NAME_CAPACITY) - 1;

	name->pass.at = name->bytes = 0;
	barrier_var(last); /* the verifier must see the bound on this register */
	if (last >= NAME_CAPACITY)
		return false;
	bytes = last + 1;
	if (context_load_bytes(ctx, offset, name->text, bytes) < 0)
		return false;
	bpf_loop(bytes, dns_each_letter, &walk, 0);
	return name->bytes != 0;
}

/* Returns the whole length of the EDNS option at `offset`, or 0 if it is not allowed. */
DFW_STEP __u32 dns_plain_option(context_t *ctx, __u32 offset)
{
	struct dns_option option;

	if (!context_load(ctx, offset, &option, sizeof(option)) ||
	    bpf_ntohs(option.bytes) > DNS_OPTION_BYTES)
		return 0;
	switch (bpf_ntohs(option.code)) {
	case DNS_OPTION_DAU:
	case DNS_OPTION_DHU:
	case DNS_OPTION_N3U:
	case DNS_OPTION_SUBNET:
	case DNS_OPTION_COOKIE:
	case DNS_OPTION_KEEPALIVE:
		return sizeof(option) + bpf_ntohs(option.bytes);
	}
	return 0;
}

/* Are the `bytes` after the question nothing, or an OPT record with allowed options? */
static __always_inline bool dns_rest_plain(context_t *ctx, __u32 offset, __u32 bytes,
					   __u32 additionals)
{
	struct dns_opt opt;
	__u32 used = 0;

	if (!additionals)
		return !bytes;
	if (additionals > 1 || bytes < sizeof(opt) || !context_load(ctx, offset, &opt, sizeof(opt)))
		return false;
	bytes -= sizeof(opt);
	/* The only flag is DO (RFC 3225 3). */
	if (opt.root | opt.rcode | opt.version || opt.flags & bpf_htons(0x7fff) ||
	    opt.type != bpf_htons(DNS_OPT) || bpf_ntohs(opt.bytes) != bytes)
		return false;
	for (int i = 0; i < DNS_OPTIONS && used < bytes; i++)
		used += dns_plain_option(ctx, offset + sizeof(opt) + used);
	return used == bytes && bytes <= DNS_OPTIONS_BYTES;
}

/* Reads a message of the VM into `name`. Returns true if it is a plain query. Sets
 * p->decision.named_port to the number of its bytes that an error response would repeat, see
 * reject.h. */
DFW_STEP bool dns_read_query(context_t *ctx, struct packet *p, struct host_name *name, __u32 offset,
			     __u32 bytes)
{
	struct dns_question_end end;
	struct dns_header header;
	__u32 used;

	if (!p || !name)
		return false;
	name->bytes = p->decision.named_port = 0;
	if ((__s32)bytes < (__s32)sizeof(header) ||
	    !context_load(ctx, offset, &header, sizeof(header)) || header.flags[0] >> 7)
		return false;
	p->decision.named_port = sizeof(header);
	if (!header.queries ||
	    !dns_read_name(ctx, name, offset + sizeof(header), bytes - sizeof(header)))
		return false;
	used = sizeof(header) + name->bytes + DNS_QUESTION_END;
	if (used > bytes || !context_load(ctx, offset + used - sizeof(end), &end, sizeof(end)))
		return false;
	p->decision.named_port = used;
	/* A query may have the flags RD, AD and CD (RFC 6840 5.7). */
	if (header.flags[0] & ~0x01 || header.flags[1] & ~0x30 || header.answers ||
	    header.authorities || header.queries != bpf_htons(1) ||
	    end.class != bpf_htons(DNS_CLASS_IN))
		return false;
	return dns_rest_plain(ctx, offset + used, bytes - used, bpf_ntohs(header.additionals));
}

/* Saves the name for an event, if `result` is a refusal. Returns `result`. */
DFW_STEP int dns_report(struct host_name *name, int result)
{
	if (!name || result == VERDICT_UNDECIDED)
		return result;
	name->refused.bytes = name->bytes;
	name->refused.hash = name->whole;
	__builtin_memcpy(name->refused.text, name->text, sizeof(name->refused.text));
	return result;
}

/* Counts a query that either the active or the staged policy refuses, but not both. `result` is the
 * verdict of the active policy. */
DFW_STEP int dns_compare(context_t *ctx, struct packet *p, const struct host_name *name, int result)
{
	struct dfw_difference_key key;
	struct dfw_difference *total = difference_total(&key);

	if (!p || !name || !total ||
	    (result == VERDICT_UNDECIDED) == (name->staged_result == VERDICT_UNDECIDED))
		return 0;
	key.allowed = result == VERDICT_UNDECIDED;
	key.before = key.allowed ? name->staged_result : result;
	if (key.before != DFW_REASON_DNS_NAME)
		difference_count(p, &key, &p->key.remote, total);
	else if (difference_count(p, &key, &name->refused.hash, total))
		event_frame(ctx, p, DFW_EVENT_DIFFERS, key.allowed ? DFW_REASON_PASSED : result, 0,
			    &name->refused);
	return 0;
}

/* Reports a refused query. */
DFW_STEP int event_query(context_t *ctx, struct packet *p, __u32 reason)
{
	const struct host_name *name = p ? host_name_of(p) : NULL;
	__s64 suppressed = name ? event_limit(p) : -1;

	if (!name || suppressed < 0)
		return 0;
	return event_frame(ctx, p, DFW_EVENT_DROP, reason, suppressed, &name->refused);
}

/* May this TCP segment go to the resolver? A segment with data must not shift the boundaries of the
 * DNS messages. An empty one must not have a sequence number beyond the data sent so far. */
DFW_STEP bool dns_segment_in_place(struct packet *p)
{
	const struct dfw_flow *flow;
	__u32 from, bytes;

	if (!p)
		return false;
	bytes = p->headers.l4_bytes - p->headers.tcp_header_bytes;
	if (p->headers.tcp_flags & (TCP_SYN | TCP_RST))
		return !bytes;
	flow = packet_flow(p);
	if (!flow)
		return !bytes;
	from = flow->initiator == DFW_OUT ? DFW_ORIG : DFW_REPLY;
	barrier_var(from);
	if (!bytes)
		return !seq_after(p->headers.tcp_seq, flow->legs[from & 1].end);
	/* With several unacknowledged segments, a retransmission cannot be checked. So ask for a
	 * RST, which makes the client connect again. */
	if (queries_pipelined(flow) && p->headers.tcp_seq == flow->legs[DFW_REPLY].ack)
		p->decision.named_port = 1;
	return queries_in_place(p, flow);
}

/* Reads the next message of a segment, of which name->read bytes are done. */
static __always_inline bool dns_read_next(context_t *ctx, struct packet *p, struct host_name *name)
{
	__u32 offset;
	__be16 length;

	offset = p->headers.l4_offset + name->read;
	if (p->key.protocol == PROTOCOL_UDP) {
		name->read = p->headers.l4_bytes;
		return dns_read_query(ctx, p, name, offset + sizeof(struct udp),
				      p->headers.l4_bytes - sizeof(struct udp));
	}
	if (!context_load(ctx, offset, &length, sizeof(length)))
		return false;
	name->read += sizeof(length) + bpf_ntohs(length);
	return name->read <= p->headers.l4_bytes &&
	       dns_read_query(ctx, p, name, offset + sizeof(length), bpf_ntohs(length));
}

/* Returns UNDECIDED if the packet's queries can be read, or a reason to drop. */
static __always_inline int dns_guard_begin(struct packet *p, struct host_name *name)
{
	if (!p || !name)
		return DFW_REASON_INTERNAL;
	name->bytes = name->read = 0;
	if (p->key.protocol != PROTOCOL_TCP)
		return VERDICT_UNDECIDED;
	if (p->flags & PACKET_FRAGMENT_FIRST || !dns_segment_in_place(p))
		return DFW_REASON_DNS_UNREADABLE;
	name->read = p->headers.tcp_header_bytes;
	return VERDICT_UNDECIDED;
}

/* Reads the next name to check. If the previous name was `allowed`, this is the name of the
 * packet's next query. Otherwise it is the next name that refers to the queried one, as by CNAME.
 * Returns UNDECIDED, PASS after the last query, or a reason to drop. */
DFW_STEP int dns_guard_next(context_t *ctx, struct packet *p, struct host_name *name, bool allowed)
{
	if (!p || !name)
		return DFW_REASON_INTERNAL;
	if (!allowed) {
		if (name->referral_slot == 0)
			referrers_begin(name, &name->whole);
		if (referrer_next(p, name))
			return VERDICT_UNDECIDED;
		/* The drop's record needs the query's own name. */
		name->whole = name->target;
		name->read = name->query_at;
		dns_read_next(ctx, p, name);
		return DFW_REASON_DNS_NAME;
	}
	if (name->read == p->headers.l4_bytes)
		return VERDICT_PASS;
	name->query_at = name->read;
	name->referral_slot = 0;
	/* After fragmentation or segmentation the resolver would get other messages than these. */
	if (dns_read_next(ctx, p, name) && !(p->flags & PACKET_FRAGMENT_FIRST) &&
	    !context_is_gso(ctx))
		return VERDICT_UNDECIDED;
	if (p->key.protocol == PROTOCOL_TCP)
		p->decision.named_port = 1;
	return DFW_REASON_DNS_UNREADABLE;
}

/* Reports and counts a refused query whose name is about to be masked. Returns false if the packet
 * must drop instead. */
DFW_STEP bool dns_report_masked(context_t *ctx, struct packet *p,
				const struct dfw_vport_config *config, struct host_name *name)
{
	if (!p || !config || !name)
		return false;
	if (!dns_masks(p, config) || dfw_vport_monitors(config, p->now_ns))
		return false;
	name->masked = true;
	dns_report(name, DFW_REASON_DNS_NAME);
	event_query(ctx, p, DFW_REASON_DNS_NAME);
	count_packets(vport_counters(p->slot, DFW_OUT), DFW_REASON_DNS_NAME, 1,
		      name->read - name->query_at);
	return true;
}

/* Checks each DNS query in the packet. Returns UNDECIDED, or the reason to refuse the packet. It
 * is inlined, since BPF calls may nest only 8 deep. */
static __always_inline int dns_guard_messages(context_t *ctx, struct packet *p,
					      const struct dfw_vport_config *config,
					      struct host_name *name, const bool may_mask)
{
	int result = dns_guard_begin(p, name);
	bool allowed = true;

	if (result != VERDICT_UNDECIDED)
		return result;
	for (int i = 0; i < DNS_NAMES; i++) {
		result = dns_guard_next(ctx, p, name, allowed);
		if (result == VERDICT_PASS)
			return VERDICT_UNDECIDED;
		if (may_mask && result == DFW_REASON_DNS_NAME &&
		    dns_report_masked(ctx, p, config, name)) {
			allowed = dns_mask_query(
				ctx, p, config, p->headers.l4_offset + name->query_at, name->bytes);
			if (allowed)
				continue;
		}
		if (result != VERDICT_UNDECIDED)
			return result;
		allowed = name_allowed(p, config, name);
	}
	return DFW_REASON_DNS_UNREADABLE;
}

/* Checks the packet's queries under the active and the staged policy. Returns UNDECIDED or a
 * reason to drop. After a refusal, p->decision.named_port is 0 if the VM gets no response. */
static __always_inline int dns_guard(context_t *ctx, struct packet *p,
				     const struct dfw_vport_config *config)
{
	struct host_name *name = host_name_of(p);
	int result = VERDICT_UNDECIDED;

	if (!name)
		return DFW_REASON_INTERNAL;
	name->staged_result = VERDICT_UNDECIDED;
	name->masked = false;
	if (dns_select(p, config, name, true))
		name->staged_result =
			dns_report(name, dns_guard_messages(ctx, p, config, name, false));
	if (dns_select(p, config, name, false))
		result = dns_report(name, dns_guard_messages(ctx, p, config, name, true));
	if (config->flags & DFW_VPORT_STAGED_POLICY)
		dns_compare(ctx, p, name, name->masked ? DFW_REASON_DNS_NAME : result);
	if (result == VERDICT_UNDECIDED) {
		p->decision.named_port = 0;
		p->decision.has_queries = config->flags & DFW_VPORT_GUARDS_DNS &&
					  p->key.protocol == PROTOCOL_TCP &&
					  p->headers.l4_bytes > p->headers.tcp_header_bytes;
		return result;
	}
	if (dfw_vport_monitors(config, p->now_ns)) {
		p->decision.named_port = 0;
		p->decision.would_drop = result;
		return VERDICT_UNDECIDED;
	}
	/* Answer NXDOMAIN, so that a stub resolver tries the next name of its search list. At
	 * REFUSED it would give up. */
	if (result == DFW_REASON_DNS_NAME && p->key.protocol == PROTOCOL_UDP)
		p->decision.named_port =
			(p->headers.l4_bytes - sizeof(struct udp)) | REFUSAL_NO_SUCH_NAME;
	return result;
}

#endif
