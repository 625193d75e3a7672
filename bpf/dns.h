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
 *   - Only the reply to a successful standard query counts. Others may repeat records that the VM
 *     itself has sent.
 *   - The addresses of the answer section get the name of the question. So do those of the
 *     additional section that belong to a target of an SRV, MX, SVCB or HTTPS record.
 *   - These targets, and those of CNAME records, are stored as referrals. An answer for a target
 *     also counts for each name that refers to it, and its own referrals end no later than that
 *     one. An answer for a service, _http._tcp.NAME, also counts for NAME.
 *   - The addresses are stored before the answer passes.
 *   - Over TCP (RFC 7766 8), a message is parsed only if it starts a segment or follows another
 *     message in it, at a true message boundary of the stream (like lines in helpers.h). The part
 *     of an answer in later segments is not parsed.
 */

#define DNS_HEADER_BYTES 12
#define DNS_QUESTION_END 5   /* after the last label: a zero, type and class */
#define DNS_PART	 128 /* a power of two */
#define DNS_PARTS	 32
#define DNS_ADDRESSES	 64  /* per answer; a power of two */
#define DNS_MESSAGES	 4   /* per segment: a client asks for both families at once */
#define DNS_TARGETS	 16  /* per answer; a power of two */
#define DNS_POINTERS	 256 /* labels and compression pointers of one name */
#define DNS_NAMES	 128 /* that one packet may store questions or addresses for */
#define DNS_TTL_MAX	 86400

#define DNS_OPCODE_MASK 0x78 /* in the first byte of the flags (RFC 1035 4.1.1) */
#define DNS_RCODE_MASK	0x0f /* in the second */

enum dns_type {
	DNS_A = 1,
	DNS_CNAME = 5,
	DNS_MX = 15,
	DNS_AAAA = 28,
	DNS_SRV = 33,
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

/* The names that an answer counts for, after that of its question. */
enum dns_next_name {
	DNS_NEXT_MESSAGE = 0,
	DNS_NEXT_DOMAIN, /* the domain of a service's name */
	DNS_NEXT_REFERRER,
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
	__u32 left;			/* bytes left of a label or of data */
	__u32 value;			/* bytes left of a parameter's value */
	__u32 got;			/* bytes of a field */
	__u32 want;			/* bytes of an address, 0: there is none */
	__u32 ttl;			/* the longest */
	__u32 answers;			/* records still to come in the answer section */
	__u32 authorities, additionals; /* and in the next two */
	__u32 start, size;		/* the message's offset in the frame, and its length */
	__u32 at;			/* the position of the next byte in the message */
	__u32 owner;			/* that of the current record */
	__u32 nr_targets;
	__u32 target_ttl;	/* the longest of the referrals */
	__u64 targets_until_ns; /* when they end, for the name that is being stored */
	__u8 has_service;	/* a target is a server, and not an alias */
	__u8 next_name;		/* enum dns_next_name */
	__u16 id, type;
	__u8 state; /* enum dns_state */
	__u8 bytes[DNS_PART];
	struct dfw_addr addresses[DNS_ADDRESSES]; /* zero: it does not count */
	struct dfw_addr targets[DNS_TARGETS];	  /* pseudo-addresses; zero: no valid name */
	__u16 owners[DNS_ADDRESSES]; /* where an additional address's name is; else 0 */
	__u16 target_positions[DNS_TARGETS];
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
	dns->owners[index & (DNS_ADDRESSES - 1)] = dns->answers ? 0 : dns->owner;
	if (dns->want == 4) {
		addr_from_v4(address, bpf_htonl((__u32)dns->low));
	} else {
		((__u64 *)address->bytes)[0] = bpf_be64_to_cpu(dns->high);
		((__u64 *)address->bytes)[1] = bpf_be64_to_cpu(dns->low);
	}
}

/* Notes where the current record has its target, if it is a referral. */
DFW_STEP int dns_take_target(struct dns *dns, __u32 ttl)
{
	__u32 index, before_name;

	if (!dns)
		return 0;
	switch (dns->type) {
	case DNS_CNAME:
		before_name = 0;
		break;
	case DNS_MX:
	case DNS_SVCB:
	case DNS_HTTPS:
		before_name = 2; /* priority */
		break;
	case DNS_SRV:
		before_name = 6; /* priority, weight, port (RFC 2782) */
		break;
	default:
		return 0;
	}
	index = dns->nr_targets;
	if (dns->left <= before_name || index >= DNS_TARGETS)
		return 0;
	dns->nr_targets++;
	barrier_var(index);
	dns->target_positions[index & (DNS_TARGETS - 1)] = dns->at + before_name;
	if (dns->type != DNS_CNAME)
		dns->has_service = true;
	if (ttl > dns->target_ttl)
		dns->target_ttl = ttl;
	return 0;
}

/* Are there more records that can have an address? */
static __always_inline bool dns_has_more(const struct dns *dns)
{
	return dns->answers || (dns->has_service && dns->additionals);
}

/* Parses the ten bytes after a record's name, which are in `high` and `low`. */
static __always_inline void dns_record(struct dns *dns)
{
	__u32 ttl = dns->low >> 16;

	dns->type = dns->high & 0xffff;
	dns->left = dns->low & 0xffff;
	dns->got = dns->want = 0;
	dns->state = DNS_DATA;
	if (dns->answers)
		dns_take_target(dns, ttl);
	else if (dns->authorities)
		return;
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
	dns->at++;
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
	dns->owner = dns->at;
	if (dns->answers)
		dns->answers--;
	else if (dns->authorities)
		dns->authorities--;
	else
		dns->additionals--;
	return !dns_has_more(dns);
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

/* ---- Referrals ------------------------------------------------------------------------------- */

/* Copies the label at dns->at to the name's text, or follows a compression pointer (RFC 1035
 * 4.1.4). Returns 1 to stop. The text then ends with an empty label only if it is complete. */
DFW_STEP int dns_expand_label(context_t *ctx, struct host_name *name)
{
	struct dns *dns = dns_message();
	__u32 length, used;
	__be16 pointer;
	__u8 first;

	if (!dns || !name || dns->at >= dns->size ||
	    !context_load(ctx, dns->start + dns->at, &first, sizeof(first)))
		return 1;
	if (first >= 0xc0) {
		if (dns->at + sizeof(pointer) > dns->size ||
		    !context_load(ctx, dns->start + dns->at, &pointer, sizeof(pointer)))
			return 1;
		dns->at = bpf_ntohs(pointer) & 0x3fff;
		return 0;
	}
	length = first;
	used = name->bytes;
	if (length > 63 || used + length >= NAME_CAPACITY || dns->at + length >= dns->size)
		return 1;
	barrier_var(length); /* the verifier must see both bounds */
	barrier_var(used);
	if (context_load_bytes(ctx, dns->start + dns->at, name->text + (used & (NAME_CAPACITY - 1)),
			       (length & 63) + 1) < 0)
		return 1;
	name->bytes += length + 1;
	dns->at += length + 1;
	return length == 0;
}

struct expand_walk {
	context_t *ctx;
	struct host_name *name;
};

static long dns_each_label(__u64 index __attribute__((unused)), void *data)
{
	const struct expand_walk *walk = data;
	int over = dns_expand_label(walk->ctx, walk->name);

	barrier_var(over); /* the verifier wants to see 0 or 1 */
	return over & 1;
}

/* Like dns_read_name, for a name at this position of the message, which may be compressed. */
DFW_STEP bool dns_expand_name(context_t *ctx, struct host_name *name, __u32 position)
{
	struct expand_walk labels = {ctx, name};
	struct name_walk letters = {name};
	struct dns *dns = dns_message();
	__u32 bytes;

	if (!dns || !name)
		return false;
	dns->at = position;
	name->bytes = 0;
	bpf_loop(DNS_POINTERS, dns_each_label, &labels, 0);
	bytes = name->bytes;
	name->pass.at = name->bytes = 0;
	bpf_loop(bytes, dns_each_letter, &letters, 0);
	return name->bytes != 0;
}

/* Sets name->whole to the pseudo-address of the name at this position, or to zero. */
DFW_STEP int dns_hash_name(context_t *ctx, struct host_name *name, __u32 position)
{
	if (dns_expand_name(ctx, name, position))
		name_match(name, NO_TABLES);
	else if (name)
		name->whole = (struct dfw_addr){};
	return 0;
}

DFW_STEP bool dns_has_target(const struct dns *dns, const struct dfw_addr *hash)
{
	if (!dns || !hash || !dfw_address_is_name(hash))
		return false;
	for (__u32 i = 0; i < DNS_TARGETS && i < dns->nr_targets; i++)
		if (addr_equal(&dns->targets[i], hash))
			return true;
	return false;
}

/* Hashes the answer's targets, and discards the additional addresses of other names. This
 * overwrites `name`. It is no step, since calls may nest only 8 deep. */
static __always_inline void dns_read_targets(context_t *ctx, struct dns *dns,
					     struct host_name *name)
{
	for (__u32 i = 0; i < DNS_TARGETS && i < dns->nr_targets; i++) {
		dns_hash_name(ctx, name, dns->target_positions[i]);
		dns->targets[i] = name->whole;
	}
	for (__u32 i = 0; i < DNS_ADDRESSES && i < dns->nr_addresses; i++) {
		if (!dns->owners[i])
			continue;
		dns_hash_name(ctx, name, dns->owners[i]);
		if (!dns_has_target(dns, &name->whole))
			dns->addresses[i] = (struct dfw_addr){};
	}
}

/* If the question is for _service._protocol.DOMAIN (RFC 2782, RFC 9460 2.3), reads DOMAIN. */
DFW_STEP bool dns_read_domain(context_t *ctx, const struct dns *dns, struct host_name *name)
{
	__u32 position = DNS_HEADER_BYTES;
	__u8 label[2]; /* its length and its first letter */

	if (!dns || !dns->has_service)
		return false;
	for (int i = 0; i < 2; i++) {
		if (!context_load(ctx, dns->start + position, label, sizeof(label)) || !label[0] ||
		    label[1] != '_')
			return false;
		position += 1 + label[0];
	}
	return dns_expand_name(ctx, name, position);
}

/* ---- Messages -------------------------------------------------------------------------------- */

static __always_inline __u64 dns_until(const struct packet *p, __u32 ttl)
{
	return p->now_ns + (ttl < DNS_TTL_MAX ? ttl : DNS_TTL_MAX) * NS_PER_SECOND;
}

/* No AAAA record may pose as a referral. */
DFW_STEP bool dns_is_address(const struct dfw_addr *address)
{
	return address && (addr_half(address, 0) || addr_half(address, 1)) &&
	       !dfw_address_is_name(address);
}

/* Stores the question, or the answer's addresses and referrals for the name in `name`. */
DFW_STEP int dns_keep(const struct packet *p, const struct dfw_vport_config *config)
{
	struct host_name *name = p ? host_name_of(p) : NULL;
	const struct dns *dns = dns_message();

	if (!config || !name || !dns)
		return 0;
	if (p->direction == DFW_OUT)
		return known_put(p, name);
	if (!name->wanted && !(config->profile.flags & DFW_PROFILE_LEARN_NAMES))
		return 0;
	name->until_ns = dns_until(p, dns->ttl > dns->target_ttl ? dns->ttl : dns->target_ttl);
	name_text_write(p, name);
	name->until_ns = dns_until(p, dns->ttl);
	for (__u32 i = 0; i < DNS_ADDRESSES && i < dns->nr_addresses; i++)
		if (dns_is_address(&dns->addresses[i]))
			name_keep(p, name, &dns->addresses[i]);
	name->until_ns = dns->targets_until_ns;
	for (__u32 i = 0; i < DNS_TARGETS && i < dns->nr_targets; i++)
		if (dfw_address_is_name(&dns->targets[i]))
			name_keep(p, name, &dns->targets[i]);
	return 0;
}

/* Reads the next name that the current answer counts for. Returns false if there is none. */
DFW_STEP bool dns_next_name(context_t *ctx, const struct packet *p,
			    const struct dfw_vport_config *config)
{
	struct host_name *name = p ? host_name_of(p) : NULL;
	struct dns *dns = dns_message();
	bool is_domain;

	if (!name || !dns || dns->next_name == DNS_NEXT_MESSAGE)
		return false;
	is_domain = dns->next_name == DNS_NEXT_DOMAIN && dns_read_domain(ctx, dns, name);
	dns->next_name = DNS_NEXT_REFERRER;
	if (!is_domain) {
		if (!referrer_next(p, name)) {
			dns->next_name = DNS_NEXT_MESSAGE;
			return false;
		}
		dns->targets_until_ns = dns_until(p, dns->target_ttl);
		if ((__s64)(dns->targets_until_ns - name->referral_until_ns) > 0)
			dns->targets_until_ns = name->referral_until_ns;
	}
	name_weigh(p, config, name);
	return true;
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

/* Reads the header and the question of the packet's next message. Returns false if it is neither a
 * standard query of the VM nor a successful answer. */
DFW_STEP bool dns_read_question(context_t *ctx, struct packet *p, struct dns *dns,
				struct host_name *name)
{
	struct dns_header header;

	if (!p || !dns)
		return false;
	__builtin_memset(dns, 0, offsetof(struct dns, bytes));
	if (p->key.protocol == PROTOCOL_TCP) {
		dns->start = dns_next(ctx, p, &dns->size);
	} else {
		dns->start = p->l4_offset + sizeof(struct udp);
		dns->size = p->l4_bytes - sizeof(struct udp);
		p->named_port = 0;
	}
	if (!dns->start || (__s32)dns->size <= (__s32)sizeof(header) ||
	    !context_load(ctx, dns->start, &header, sizeof(header)))
		return false;
	if (header.queries != bpf_htons(1) || header.flags[0] >> 7 != (p->direction == DFW_IN) ||
	    header.flags[0] & DNS_OPCODE_MASK || header.flags[1] & DNS_RCODE_MASK)
		return false;
	dns->id = bpf_ntohs(header.id);
	dns->answers = bpf_ntohs(header.answers);
	dns->authorities = bpf_ntohs(header.authorities);
	dns->additionals = bpf_ntohs(header.additionals);
	return dns_read_name(ctx, name, dns->start + sizeof(header), dns->size - sizeof(header));
}

/* Makes the entry of the VM's question. Returns false if no answer to it would be stored. */
DFW_STEP bool dns_note_question(const struct packet *p, const struct dfw_vport_config *config,
				struct host_name *name, __u32 id)
{
	bool of_service;

	if (!p || !config || !name)
		return false;
	/* The question is wanted, too, if a wanted name refers to it. */
	name->until_ns = name_long_ago(p);
	if (!name->wanted && config->flags & (DFW_VPORT_NAMES | DFW_VPORT_STAGED_POLICY))
		name->wanted = known_load(p, name, &name->whole, 0, 0);
	of_service = name->text[1] == '_';
	if (!name->wanted && !of_service && !(config->profile.flags & DFW_PROFILE_LEARN_NAMES))
		return false;
	name->until_ns = p->now_ns;
	known_load(p, name, &name->whole, p->key.local_port, id);
	return true;
}

/* Reads the records from dns->at on. */
DFW_STEP int dns_read_records(context_t *ctx, const struct dns *dns)
{
	for (int i = 0; dns && i < DNS_PARTS && dns->at < dns->size && dns_has_more(dns); i++)
		dns_part(ctx, dns->start + dns->at, dns->size - dns->at);
	return 0;
}

/* Looks at the next message that passes between the VM and a resolver. Returns true if it has
 * something for dns_keep. */
DFW_STEP bool dns_look(context_t *ctx, struct packet *p, const struct dfw_vport_config *config)
{
	struct host_name *name = p ? host_name_of(p) : NULL;
	struct dns *dns = dns_message();

	if (!name || !dns || !dns_read_question(ctx, p, dns, name) || !p->key.local_port)
		return false;
	name_weigh(p, config, name);
	if (p->direction == DFW_OUT)
		return dns_note_question(p, config, name, dns->id);
	name->until_ns = name_long_ago(p);
	if (!known_load(p, name, &name->whole, p->key.local_port, dns->id))
		return false;
	dns->at = DNS_HEADER_BYTES + name->bytes + DNS_QUESTION_END;
	dns_read_records(ctx, dns);
	if (!dns->nr_addresses && !dns->nr_targets)
		return false;
	referrers_begin(name, &name->whole);
	dns->next_name = DNS_NEXT_DOMAIN;
	dns->targets_until_ns = dns_until(p, dns->target_ttl);
	if (dns->nr_targets) {
		dns_read_targets(ctx, dns, name);
		dns_expand_name(ctx, name, DNS_HEADER_BYTES);
		name_weigh(p, config, name);
	}
	return true;
}

/* Prepares dns_look_all. Returns false if the packet is not to be read. */
DFW_STEP bool dns_look_begin(struct packet *p)
{
	struct dns *dns = dns_message();

	if (!p || !dns || p->flags & PACKET_FRAGMENT_FIRST)
		return false;
	dns->next_name = DNS_NEXT_MESSAGE;
	if (p->key.protocol == PROTOCOL_UDP)
		p->named_port = 1;
	return true;
}

/* Stores the questions or answers of a packet that passes. p->named_port is set while a message
 * remains. */
static __always_inline void dns_look_all(context_t *ctx, struct packet *p,
					 const struct dfw_vport_config *config)
{
	if (p->rule_direction != DFW_OUT || p->flags & PACKET_QUIET ||
	    !resolver_trusted(p, config) || !dns_look_begin(p))
		return;
	for (int i = 0; i < DNS_NAMES; i++) {
		if (!dns_next_name(ctx, p, config)) {
			if (!p->named_port)
				return;
			if (!dns_look(ctx, p, config))
				continue;
		}
		dns_keep(p, config);
	}
}

#endif
