/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_DNS_H
#define DFW_BPF_DNS_H

#include "helpers.h"
#include "names.h"
#include "resolver.h"

/*
 * Reads a VM's own DNS questions and answers. They decide which addresses have a name, for this VM
 * alone (names.h).
 *
 * Invariants:
 *   - An answer counts only on a flow that the VM began to a trusted resolver (resolver.h), and
 *     only if the VM asked for that name from that port with that id.
 *   - Only the answer section of a successful standard query counts. Other replies may repeat
 *     records that the VM itself has sent. The addresses get the name of the question.
 *   - The addresses are stored before the answer passes.
 *   - Over TCP (RFC 7766 8), a message is parsed only if it starts a segment or follows another
 *     message in it, at a true message boundary of the stream (like lines in helpers.h). The part
 *     of an answer in later segments is not parsed.
 */

#define DNS_HEADER_BYTES 12
#define DNS_QUESTION_END 5   /* after the last label: a zero, type and class */
#define DNS_PART	 128 /* a power of two */
#define DNS_PARTS	 32
#define DNS_ADDRESSES	 64 /* per answer; a power of two */
#define DNS_MESSAGES	 4  /* per segment: a client asks for both families at once */
#define DNS_TTL_MAX	 86400

#define DNS_OPCODE_MASK 0x78 /* in the first byte of the flags (RFC 1035 4.1.1) */
#define DNS_RCODE_MASK	0x0f /* in the second */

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
	__u64 high, low; /* the last 16 bytes of data */
	__u32 nr_addresses;
	__u32 left;    /* bytes left of a label or of data */
	__u32 value;   /* bytes left of a parameter's value */
	__u32 got;     /* bytes of a field */
	__u32 want;    /* bytes of an address, 0: there is none */
	__u32 ttl;     /* the longest */
	__u32 answers; /* still to come */
	__u16 type;
	__u8 state; /* enum dns_state */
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

/* Converts byte `at` of the name to text: lower case, a dot before each label. name->pass.at
 * counts the bytes that are left of a label. Returns 1 to stop. */
DFW_STEP int dns_letter(struct host_name *name, __u32 at)
{
	__u8 byte;

	if (!name || at > DFW_NAME_MAX)
		return 1;
	byte = name->text[at & (NAME_CAPACITY - 1)];
	if (name->pass.at) {
		name->pass.at--;
		if (byte >= 'A' && byte <= 'Z')
			byte += 'a' - 'A';
		if (byte == '.')
			return 1; /* it would be taken for the end of a label */
	} else if (byte == 0 || byte > 63) {
		name->bytes = byte ? 0 : at;
		return 1;
	} else {
		name->pass.at = byte;
		byte = '.';
	}
	name->text[at & (NAME_CAPACITY - 1)] = byte;
	return 0;
}

static long dns_each_letter(__u64 at, void *data)
{
	const struct name_walk *walk = data;
	int over = dns_letter(walk->name, at);

	barrier_var(over); /* the verifier wants to see 0 or 1 */
	return over & 1;
}

/* Parses the question's name into `text` and `bytes`. Returns false if it is invalid or empty. */
DFW_STEP bool dns_read_name(context_t *ctx, struct host_name *name, __u32 offset, __u32 bytes)
{
	struct name_walk walk = {.name = name};
	__u32 last = (bytes < NAME_CAPACITY ? bytes : NAME_CAPACITY) - 1;

	if (!name)
		return false;
	name->pass.at = name->bytes = 0;
	barrier_var(last); /* as in options_walk */
	if (last >= NAME_CAPACITY)
		return false;
	bytes = last + 1;
	if (context_load_bytes(ctx, offset, name->text, bytes) < 0)
		return false;
	bpf_loop(bytes, dns_each_letter, &walk, 0);
	return name->bytes != 0;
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

/* ---- Messages -------------------------------------------------------------------------------- */

/* Stores the question, or the addresses of the answer, that dns_look has read. */
DFW_STEP int dns_keep(const struct packet *p, struct host_name *name, const struct dns *dns)
{
	if (!p || !name || !dns)
		return 0;
	if (p->direction == DFW_OUT)
		return known_put(p, name);
	name->until_ns =
		p->now_ns + (dns->ttl < DNS_TTL_MAX ? dns->ttl : DNS_TTL_MAX) * NS_PER_SECOND;
	name_text_write(p, name);
	for (__u32 i = 0; i < DNS_ADDRESSES && i < dns->nr_addresses; i++)
		name_keep(p, name, &dns->addresses[i]);
	return 0;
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

/* Looks at a message that passes between the VM and a resolver. Returns true if it has
 * something for dns_keep. */
DFW_STEP bool dns_look(context_t *ctx, struct packet *p, const struct dfw_vport_config *config)
{
	struct host_name *name = p ? host_name_of(p) : NULL;
	struct dns *dns = dns_message();
	struct dns_header header;
	__u32 offset, bytes;
	bool asked;

	if (!name || !dns || !config || p->flags & PACKET_FRAGMENT_FIRST)
		return false;
	offset = p->l4_offset + sizeof(struct udp);
	bytes = p->l4_bytes - sizeof(struct udp);
	if (p->key.protocol == PROTOCOL_TCP)
		offset = dns_next(ctx, p, &bytes);
	if (!offset || (__s32)bytes <= (__s32)sizeof(header) ||
	    !context_load(ctx, offset, &header, sizeof(header)) || header.queries != bpf_htons(1) ||
	    header.flags[0] >> 7 != (p->direction == DFW_IN))
		return false;
	if (header.flags[0] & DNS_OPCODE_MASK || header.flags[1] & DNS_RCODE_MASK)
		return false;
	offset += sizeof(header);
	bytes -= sizeof(header);
	if (!dns_read_name(ctx, name, offset, bytes))
		return false;
	name_weigh(p, config, name);
	if (!p->key.local_port ||
	    (!name->wanted && !(config->profile.flags & DFW_PROFILE_LEARN_NAMES)))
		return false;
	/* An answer does not prolong its question. */
	name->until_ns = p->now_ns - (p->direction == DFW_IN) * DNS_TTL_MAX * NS_PER_SECOND;
	asked = known_load(p, name, &name->whole, p->key.local_port, bpf_ntohs(header.id));
	if (p->direction == DFW_OUT || !asked)
		return p->direction == DFW_OUT;
	__builtin_memset(dns, 0, offsetof(struct dns, bytes));
	dns->answers = bpf_ntohs(header.answers);
	offset += name->bytes + DNS_QUESTION_END;
	bytes -= name->bytes + DNS_QUESTION_END;
	for (int i = 0; i < DNS_PARTS && (__s32)bytes > 0 && dns->answers; i++) {
		dns_part(ctx, offset, bytes);
		offset += DNS_PART;
		bytes -= DNS_PART;
	}
	return dns->nr_addresses != 0;
}

/* Calls dns_look for each message of a packet that passes. */
static __always_inline void dns_look_all(context_t *ctx, struct packet *p,
					 const struct dfw_vport_config *config)
{
	if (p->rule_direction != DFW_OUT || p->flags & PACKET_QUIET || !resolver_trusted(p, config))
		return;
	for (int i = 0; i < DNS_MESSAGES && (!i || p->named_port); i++)
		if (dns_look(ctx, p, config))
			dns_keep(p, host_name_of(p), dns_message());
}

#endif
