/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_DNS_H
#define DFW_BPF_DNS_H

#include <dfw/name.h>

#include "classify.h"
#include "helpers.h"

/*
 * Groups by name (`fqdn "*.example.org"`). A VM's own DNS questions and answers decide which
 * addresses have a name, for this VM alone. Two kinds of entries are stored in `half_open`, like
 * expectations, so they are bounded, can be evicted, and move with the VM:
 *
 *	a question	the key has the name's address (see <dfw/name.h>), the VM's source port
 *			and the question's id
 *	an address	the key has the address; the legs have up to two names of the policy
 *
 * Invariants:
 *   - An answer counts only on a flow that the VM began to a resolver, and only if the VM asked for
 *     that name from that port with that id. Only the answer section counts. The addresses get the
 *     name of the question, regardless of aliases.
 *   - The addresses are stored before the answer passes.
 *   - Over TCP (RFC 7766 8), a message is parsed only if it starts a segment or follows another
 *     message in it, at a true message boundary of the stream (like lines in helpers.h). The part
 *     of an answer in later segments is not parsed.
 *   - An address expires ten minutes (`other-replied`) after its time to live, or after the last
 *     sweep that found a live flow to it.
 *   - A packet is decided by the first rule that accepts its address or one of its names. Only a
 *     rule with names accepts a name.
 */

#define DNS_HEADER_BYTES  12
#define DNS_PART	  128 /* a power of two */
#define DNS_PARTS	  32
#define DNS_ADDRESSES	  64 /* per answer; a power of two */
#define DNS_MESSAGES	  4  /* per segment: a client asks for both families at once */
#define DNS_NAME_CAPACITY 256
#define DNS_TTL_MAX	  86400
#define DNS_NAMES	  2

enum dns_type {
	DNS_A = 1,
	DNS_AAAA = 28,
	DNS_SVCB = 64,
	DNS_HTTPS = 65,
};

enum dns_hint { /* RFC 9460 14.3.2 */
		DNS_HINT_IP4 = 4,
		DNS_HINT_IP6 = 6,
};

enum dns_state {
	DNS_OWNER = 0, /* in the record's name */
	DNS_POINTER,   /* at the second byte of a compression pointer */
	DNS_FIXED,     /* type, class, time to live, length: ten bytes */
	DNS_DATA,
	DNS_PRIORITY, /* a service binding's priority, then its target and parameters */
	DNS_TARGET,
	DNS_PARAMETER,
	DNS_VALUE,
};

struct dns_header {
	__be16 id;
	__u8 flags[2];
	__be16 queries, answers, authorities, additionals;
};

/* A message, read a byte at a time. */
struct dns {
	struct dfw_name hash;
	struct dfw_addr whole;		  /* the name that is asked for */
	struct dfw_addr names[DNS_NAMES]; /* the longest matches in the policy */
	__u64 high, low;		  /* the last 16 bytes of data */
	__u32 slot;
	__u32 tables;
	__u32 nr_names;
	__u32 nr_addresses;
	__u32 name_bytes;
	__u32 left;    /* bytes left of a label or of data */
	__u32 value;   /* bytes left of a parameter's value */
	__u32 got;     /* bytes of a field */
	__u32 want;    /* bytes of an address, 0: there is none */
	__u32 ttl;     /* the longest */
	__u32 answers; /* still to come */
	__u16 type;
	__u8 state; /* enum dns_state */
	__u8 ended; /* the question's name is complete */
	__u8 name[DNS_NAME_CAPACITY];
	__u8 bytes[DNS_PART];
	struct dfw_addr addresses[DNS_ADDRESSES];
};

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dns);
} dns_messages SEC(".maps");

struct dns_walk {
	struct dns *dns;
};

static __always_inline struct dns *dns_message(void)
{
	__u32 zero = 0;

	return bpf_map_lookup_elem(&dns_messages, &zero);
}

/* ---- The question ---------------------------------------------------------------------------- */

/* Converts byte `at` of the name to text: lower case, a dot before each label. Returns 1 to
 * stop. */
DFW_STEP int dns_letter(struct dns *dns, __u32 at)
{
	__u8 byte;

	if (!dns || at >= DNS_NAME_CAPACITY)
		return 1;
	byte = dns->name[at & (DNS_NAME_CAPACITY - 1)];
	if (dns->left) {
		dns->left--;
		if (byte >= 'A' && byte <= 'Z')
			byte += 'a' - 'A';
		if (byte == '.')
			return 1; /* it would be taken for the end of a label */
	} else if (byte == 0 || byte > 63) {
		dns->ended = byte == 0;
		dns->name_bytes = at;
		return 1;
	} else {
		dns->left = byte;
		byte = '.';
	}
	dns->name[at & (DNS_NAME_CAPACITY - 1)] = byte;
	return 0;
}

static long dns_each_letter(__u64 at, void *data)
{
	const struct dns_walk *walk = data;
	int over = dns_letter(walk->dns, at);

	barrier_var(over); /* the verifier wants to see 0 or 1 */
	return over & 1;
}

/* Keeps the name hashed so far, if the policy uses it. */
DFW_STEP int dns_wanted(struct dns *dns, __u32 kind)
{
	struct dfw_addr address;
	void *exact;
	__u32 tables, index;

	if (!dns)
		return 0;
	tables = dns->tables;
	dfw_name_address(&dns->hash, kind, &address);
	if (kind == DFW_NAME_WHOLE)
		dns->whole = address;
	exact = bpf_map_lookup_elem(&addr_exact, &tables);
	if (!exact || !bpf_map_lookup_elem(exact, &address))
		return 0;
	index = dns->nr_names++;
	barrier_var(index);
	dns->names[index & (DNS_NAMES - 1)] = address;
	return 0;
}

/* Hashes byte `i` of the name, counted from its end. */
DFW_STEP int dns_hash(struct dns *dns, __u32 i)
{
	__u32 at;
	__u8 byte;

	if (!dns)
		return 0;
	at = dns->name_bytes - 1 - i;
	byte = dns->name[at & (DNS_NAME_CAPACITY - 1)];
	dfw_name_take(&dns->hash, byte);
	if (byte == '.')
		dns_wanted(dns, at ? DFW_NAME_BELOW : DFW_NAME_WHOLE);
	return 0;
}

static long dns_each_byte_back(__u64 i, void *data)
{
	const struct dns_walk *walk = data;

	dns_hash(walk->dns, i);
	return 0;
}

/* Parses the question's name. Returns its length with the final zero, or 0 if it is invalid. */
DFW_STEP int dns_read_name(context_t *ctx, const struct packet *p, __u32 offset, __u32 bytes)
{
	struct dns_walk walk = {.dns = dns_message()};
	const struct dfw_vport_config *config;
	const struct dfw_ruleset *header;
	__u32 ruleset, last = (bytes < DNS_NAME_CAPACITY ? bytes : DNS_NAME_CAPACITY) - 1;

	if (!p || !walk.dns)
		return 0;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return 0;
	ruleset = config->ruleset[DFW_OUT];
	header = bpf_map_lookup_elem(&rulesets, &ruleset);
	barrier_var(last); /* as in options_walk */
	if (!header || last >= DNS_NAME_CAPACITY)
		return 0;
	bytes = last + 1;
	if (context_load_bytes(ctx, offset, walk.dns->name, bytes) < 0)
		return 0;
	__builtin_memset(walk.dns, 0, offsetof(struct dns, name));
	walk.dns->tables = header->tables;
	bpf_loop(bytes, dns_each_letter, &walk, 0);
	if (!walk.dns->ended || !walk.dns->name_bytes)
		return 0;
	dfw_name_begin(&walk.dns->hash);
	bpf_loop(walk.dns->name_bytes, dns_each_byte_back, &walk, 0);
	return walk.dns->name_bytes + 1;
}

/* ---- Answers --------------------------------------------------------------------------------- */

static __always_inline void dns_take_address(struct dns *dns)
{
	__u32 index = dns->nr_addresses;
	struct dfw_addr *address;

	dns->got = 0;
	if (index >= DNS_ADDRESSES)
		return;
	dns->nr_addresses++;
	barrier_var(index);
	address = &dns->addresses[index & (DNS_ADDRESSES - 1)];
	if (dns->want == 4) {
		addr_from_v4(address, bpf_htonl((__u32)dns->low));
	} else {
		((__u64 *)address->bytes)[0] = bpf_be64_to_cpu(dns->high);
		((__u64 *)address->bytes)[1] = bpf_be64_to_cpu(dns->low);
	}
}

/* Parses the ten bytes after a record's name, which are in `high` and `low`. */
static __always_inline void dns_record(struct dns *dns)
{
	__u32 ttl = dns->low >> 16;

	dns->type = dns->high & 0xffff;
	dns->left = dns->low & 0xffff;
	dns->got = dns->want = 0;
	dns->state = DNS_DATA;
	if (dns->type == DNS_A && dns->left == 4)
		dns->want = 4;
	else if (dns->type == DNS_AAAA && dns->left == 16)
		dns->want = 16;
	else if (dns->type == DNS_SVCB || dns->type == DNS_HTTPS)
		dns->state = DNS_PRIORITY;
	if (dns->state != DNS_DATA || dns->want)
		dns->ttl = ttl > dns->ttl ? ttl : dns->ttl;
}

/* Parses a service binding (RFC 9460 2.2): priority, target, parameters (key, length, value). */
static __always_inline void dns_binding(struct dns *dns, __u32 byte)
{
	switch (dns->state) {
	case DNS_PRIORITY:
		if (++dns->got == 2) {
			dns->state = DNS_TARGET;
			dns->value = 0;
		}
		break;
	case DNS_TARGET:
		if (dns->value) {
			dns->value--;
		} else if (byte) {
			dns->value = byte;
		} else {
			dns->state = DNS_PARAMETER;
			dns->got = 0;
		}
		break;
	case DNS_PARAMETER:
		if (++dns->got < 4)
			break;
		dns->got = 0;
		dns->value = dns->low & 0xffff;
		dns->want = (dns->low >> 16 & 0xffff) == DNS_HINT_IP4	? 4
			    : (dns->low >> 16 & 0xffff) == DNS_HINT_IP6 ? 16
									: 0;
		dns->state = dns->value ? DNS_VALUE : DNS_PARAMETER;
		break;
	case DNS_VALUE:
		if (dns->want && ++dns->got == dns->want)
			dns_take_address(dns);
		if (--dns->value == 0) {
			dns->state = DNS_PARAMETER;
			dns->got = 0;
		}
		break;
	}
}

/* Parses one byte of the answers. Returns 1 at their end. */
DFW_STEP int dns_byte(struct dns *dns, __u32 at)
{
	__u32 byte;

	if (!dns)
		return 1;
	byte = dns->bytes[at & (DNS_PART - 1)];
	dns->high = dns->high << 8 | dns->low >> 56;
	dns->low = dns->low << 8 | byte;
	switch (dns->state) {
	case DNS_OWNER:
		if (dns->left) {
			dns->left--;
			return 0;
		}
		dns->left = byte;
		dns->got = 0;
		if (byte >= 0xc0)
			dns->state = DNS_POINTER;
		else if (byte == 0)
			dns->state = DNS_FIXED;
		return 0;
	case DNS_POINTER:
		dns->state = DNS_FIXED;
		return 0;
	case DNS_FIXED:
		if (++dns->got < 10)
			return 0;
		dns_record(dns);
		break;
	case DNS_DATA:
		dns->left--;
		if (dns->want && ++dns->got == dns->want)
			dns_take_address(dns);
		break;
	default:
		dns->left--;
		dns_binding(dns, byte);
	}
	if (dns->left)
		return 0;
	dns->state = DNS_OWNER;
	return --dns->answers == 0;
}

static long dns_each(__u64 at, void *data)
{
	const struct dns_walk *walk = data;
	int over = dns_byte(walk->dns, at);

	barrier_var(over); /* the verifier wants to see 0 or 1 */
	return over & 1;
}

/* Reads DNS_PART bytes at `offset` of the frame, or `bytes` if that is less. */
DFW_STEP int dns_part(context_t *ctx, __u32 offset, __u32 bytes)
{
	struct dns_walk walk = {.dns = dns_message()};
	__u32 last = (bytes < DNS_PART ? bytes : DNS_PART) - 1;

	barrier_var(last);
	if (!walk.dns || last >= DNS_PART)
		return 0;
	bytes = last + 1;
	if (context_load_bytes(ctx, offset, walk.dns->bytes, bytes) < 0)
		return 0;
	bpf_loop(bytes, dns_each, &walk, 0);
	return 0;
}

/* ---- Stored questions and addresses ---------------------------------------------------------- */

/* Stores an entry for `about`: a question with its port and id, or an address with its names. */
DFW_STEP int dns_note(struct packet *p, const struct dfw_addr *about, __u32 port, __u32 id)
{
	struct dfw_flow_entry *scratch = scratch_entry();
	const struct dfw_vport_config *config;
	const struct dns *dns = dns_message();

	if (!p || !about || !scratch || !dns)
		return 0;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return 0;
	expect_fill(p, &scratch->flow, DFW_OUT, 0, DFW_HELPER_NONE, 0);
	scratch->flow.state = port ? DFW_FLOW_OTHER_NEW : DFW_FLOW_OTHER_REPLIED;
	if (!port) {
		__u32 ttl = dns->ttl < DNS_TTL_MAX ? dns->ttl : DNS_TTL_MAX;

		scratch->flow.last_seen_ns += ttl * NS_PER_SECOND;
		*dfw_leg_address(&scratch->flow.legs[0]) = dns->names[0];
		*dfw_leg_address(&scratch->flow.legs[1]) = dns->names[1];
	}
	known_key(&scratch->key, config, about, port, id);
	half_open_insert(p->slot, scratch, flow_hash(&scratch->key), PUT_REPLACE);
	return 0;
}

/* Has the VM asked for this name, from this port and with this id? */
DFW_STEP bool dns_asked(const struct packet *p, const struct dfw_addr *about, __u32 port, __u32 id)
{
	const struct dfw_vport_config *config;
	const struct dfw_flow_entry *entry;
	struct dfw_flow_key key;

	if (!p || !about)
		return false;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return false;
	known_key(&key, config, about, port, id);
	entry = flow_search(p->slot, &key, flow_hash(&key), true);
	return entry && !flow_expired(config, &entry->flow, p->now_ns);
}

/* Sets p->named_port to 1 if the segment begins with a message. Call it before the tracker. */
DFW_STEP int dns_begins(context_t *ctx, struct packet *p, struct dfw_flow_entry *entry)
{
	__u32 offset, bytes, end = 0;
	__be16 length;

	if (!p || !entry || p->l4_bytes <= p->tcp_header_bytes ||
	    p->flags & (PACKET_FRAGMENT_FIRST | PACKET_HALF_OPEN))
		return 0;
	offset = p->l4_offset + p->tcp_header_bytes;
	bytes = p->l4_bytes - p->tcp_header_bytes;
	for (int i = 0; i < DNS_MESSAGES && end < bytes; i++) {
		if (!context_load(ctx, offset + end, &length, sizeof(length)))
			break;
		end += sizeof(length) + bpf_ntohs(length);
	}
	p->named_port = stream_begins(p, entry, end == bytes);
	return 0;
}

/* Returns the frame offset of the segment's next message and its length in `bytes`, or 0 if there
 * is none. p->named_port - 1 bytes of the segment are parsed already. */
static __always_inline __u32 dns_next(context_t *ctx, struct packet *p, __u32 *bytes)
{
	__u32 at = p->named_port, offset = p->l4_offset + p->tcp_header_bytes + at - 1;
	__u32 left = p->l4_bytes - p->tcp_header_bytes - at + 1;
	__be16 length;

	p->named_port = 0;
	if (!at || (__s32)left <= (__s32)sizeof(length) ||
	    !context_load(ctx, offset, &length, sizeof(length)))
		return 0;
	left -= sizeof(length);
	*bytes = bpf_ntohs(length);
	if (*bytes < left)
		p->named_port = at + sizeof(length) + *bytes;
	else
		*bytes = left;
	return offset + sizeof(length);
}

/* Looks at a message that passes between the VM and a resolver. */
DFW_STEP int dns_look(context_t *ctx, struct packet *p)
{
	struct dns *dns = dns_message();
	struct dns_header header;
	__u32 offset, bytes, name;
	__u16 id;

	if (!p || !dns || p->flags & PACKET_FRAGMENT_FIRST)
		return 0;
	offset = p->l4_offset + sizeof(struct udp);
	bytes = p->l4_bytes - sizeof(struct udp);
	if (p->key.protocol == PROTOCOL_TCP)
		offset = dns_next(ctx, p, &bytes);
	if (!offset || (__s32)bytes <= (__s32)sizeof(header) ||
	    !context_load(ctx, offset, &header, sizeof(header)) || header.queries != bpf_htons(1) ||
	    header.flags[0] >> 7 != (p->direction == DFW_IN))
		return 0;
	offset += sizeof(header);
	bytes -= sizeof(header);
	name = dns_read_name(ctx, p, offset, bytes);
	if (!name || !dns->nr_names)
		return 0;
	id = bpf_ntohs(header.id);
	if (p->direction == DFW_OUT)
		return dns_note(p, &dns->whole, p->source_port, id);
	if (!header.answers || !dns_asked(p, &dns->whole, p->destination_port, id))
		return 0;
	dns->answers = bpf_ntohs(header.answers);
	dns->left = dns->got = 0;
	name += 4; /* type and class */
	offset += name;
	bytes -= name;
	for (int i = 0; i < DNS_PARTS && (__s32)bytes > 0 && dns->answers; i++) {
		dns_part(ctx, offset, bytes);
		offset += DNS_PART;
		bytes -= DNS_PART;
	}
	for (__u32 i = 0; i < DNS_ADDRESSES && i < dns->nr_addresses; i++)
		dns_note(p, &dns->addresses[i], 0, 0);
	return 0;
}

/* Calls dns_look for each message of a packet that passes. */
static __always_inline void dns_look_all(context_t *ctx, struct packet *p)
{
	if (p->rule_direction != DFW_OUT || p->flags & PACKET_QUIET)
		return;
	dns_look(ctx, p);
	for (int i = 1; i < DNS_MESSAGES && p->named_port; i++)
		dns_look(ctx, p);
}

/* ---- Deciding by names ----------------------------------------------------------------------- */

/* Replaces the packet's remote address by its name number `i`, and saves the address in p->named.
 * Returns false if the address has no such name in the policy. */
DFW_STEP bool dns_name(struct packet *p, __u32 ruleset, __u32 i)
{
	const struct dfw_ruleset *header = bpf_map_lookup_elem(&rulesets, &ruleset);
	const struct dfw_vport_config *config;
	struct dfw_flow_entry *entry;
	struct dfw_flow_key key;
	__u32 tables;
	void *exact;

	if (!p || !header)
		return false;
	config = vport_config(p->slot, p->bank);
	tables = header->tables;
	exact = bpf_map_lookup_elem(&addr_exact, &tables);
	if (!config || !exact)
		return false;
	known_key(&key, config, &p->key.remote, 0, 0);
	entry = flow_search(p->slot, &key, flow_hash(&key), true);
	if (!entry || flow_expired(config, &entry->flow, p->now_ns))
		return false;
	known_use(entry, p->now_ns);
	key.remote = *dfw_leg_address(&entry->flow.legs[i & 1]);
	if (!key.remote.bytes[1] || !bpf_map_lookup_elem(exact, &key.remote))
		return false;
	p->named = p->key.remote;
	p->key.remote = key.remote;
	return true;
}

/* Beyond the tiers, a step is a rule with `not` that excludes the address. */
#define NAMES_STEPS 128

/* Looks at the first rule from `first` on that has the address or a name in its row. Returns its
 * slot if it decides; -1 after an error; else -2 minus the slot to go on with. */
DFW_STEP int names_step(struct packet *p, __u32 ruleset, __u32 own, __u32 first)
{
	const struct dfw_ruleset *header = bpf_map_lookup_elem(&rulesets, &ruleset);
	const struct query *query = bpf_map_lookup_elem(&queries, &(__u32){0});
	const struct dfw_rule_info *info;
	__u32 slot, by_address;

	if (!p || !header || !query)
		return -1;
	slot = header->nr_rules;
	for (__u32 i = 0; i < DNS_NAMES; i++) {
		if (!query->names[i].bytes[1])
			continue;
		p->named = p->key.remote;
		p->key.remote = query->names[i];
		if (find_classes(p, ruleset, own) == STEP_GO_ON && collect_rows(ruleset))
			slot = first_match(ruleset, first, slot);
		p->key.remote = p->named;
	}
	by_address = find_classes(p, ruleset, own);
	if ((int)by_address == CLASSES_UNKNOWN)
		return -1;
	by_address = (int)by_address == STEP_GO_ON && collect_rows(ruleset)
			     ? first_match(ruleset, first, header->nr_rules)
			     : header->nr_rules;
	slot = by_address < slot ? by_address : slot;
	info = rule_info(ruleset, slot);
	if (!info)
		return -1;
	if (slot != by_address && !(info->flags & DFW_RULE_NAMES))
		return -3 - slot;
	return rule_passes(info, query) ? -2 - info->next_tier : slot;
}

/* Takes the address and its names through the rules together, from the slot `first` on. Too
 * many steps drop the packet. */
DFW_STEP int names_walk(struct packet *p, __u32 ruleset, __u32 own, __u32 first)
{
	struct query *query = bpf_map_lookup_elem(&queries, &(__u32){0});
	int result = -2 - (int)first;

	if (!p || !query)
		return -1;
	/* From names_step(), dns_name() would exceed the stack of Linux 6.1. */
	for (__u32 i = 0; i < DNS_NAMES; i++) {
		query->names[i].bytes[1] = 0;
		if (!dns_name(p, ruleset, i))
			continue;
		query->names[i] = p->key.remote;
		p->key.remote = p->named;
	}
	for (int step = 0; step < NAMES_STEPS && result < -1; step++)
		result = names_step(p, ruleset, own, -2 - result);
	return result < 0 ? -1 : result;
}

/* Returns the slot that decides the packet by its remote address and that address's names. `slot`
 * is the result for the address alone. The lowest of the separate results holds, unless `pass`
 * skips rules, or a name is in the row of a rule only because it is not among the rule's `not`. */
static __always_inline int classify_names(struct packet *p, __u32 ruleset, __u32 own, int slot)
{
	for (__u32 i = 0; i < DNS_NAMES; i++) {
		const struct dfw_ruleset *header;
		const struct dfw_rule_info *info;
		int named;

		if (!dns_name(p, ruleset, i))
			continue;
		named = classify(p, ruleset, own);
		p->key.remote = p->named;
		header = bpf_map_lookup_elem(&rulesets, &ruleset);
		info = rule_info(ruleset, named);
		if (!header || !info || header->nr_passes ||
		    (named < slot && !(info->flags & DFW_RULE_NAMES)))
			return names_walk(p, ruleset, own, 0);
		if (named < slot)
			slot = named;
	}
	return slot;
}

/* Like classify, but also uses the names that the VM has resolved. */
static __always_inline int classify_named(struct packet *p, const struct dfw_vport_config *config,
					  __u32 own)
{
	__u32 ruleset = config->ruleset[p->direction & 1];
	int slot = classify(p, ruleset, own);

	return likely(!(config->flags & DFW_VPORT_NAMES)) ? slot
							  : classify_names(p, ruleset, own, slot);
}

#endif
