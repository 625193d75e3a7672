/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_DNS_H
#define DFW_BPF_DNS_H

#include "bpf/names/dns_stream.h"
#include "bpf/names/names.h"
#include "bpf/names/resolver.h"

/*
 * Reads a VM's own DNS questions and answers. They decide which addresses have a name, for this VM
 * alone (names.h).
 *
 * A name is represented by its pseudo-address, a hash in the form of an IPv6 address. A referral
 * records that one name leads to another, its target. An answer "counts for" a name if its
 * addresses are stored under that name, so that the name's rules match them.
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
 *   - An answer that exceeds one of the bounds below is counted in `dns_unread`.
 */

#define DNS_HEADER_BYTES 12
#define DNS_QUESTION_END 5   /* bytes after a question's last label: a zero, type and class */
#define DNS_ADDRESSES	 256 /* the most addresses read from one answer; a power of two */
#define DNS_TARGETS	 16  /* the most targets read from one answer; a power of two */
#define DNS_POINTERS	 256 /* the most labels and compression pointers in one name */
/* the most names for which one packet may store queries or addresses */
#define DNS_NAMES   128
#define DNS_TTL_MAX 86400

#define DNS_OPCODE_MASK 0x78 /* in the first byte of the flags (RFC 1035 4.1.1) */
#define DNS_RCODE_MASK	0x0f /* in the second byte of the flags */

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

/* An answer's addresses are stored under the queried name first, and then under each further name
 * that the answer counts for. This says which kind of name comes next. */
enum dns_next_name {
	DNS_NEXT_MESSAGE = 0,
	DNS_NEXT_DOMAIN, /* DOMAIN, if the question was _service._protocol.DOMAIN */
	DNS_NEXT_REFERRER,
};

struct dns_header {
	__be16 id;
	__u8 flags[2];
	__be16 queries, answers, authorities, additionals;
};

/* The state of the parser, which reads a message one byte at a time. */
struct dns {
	__u64 high, low; /* a shift register of the last 16 bytes read */
	__u32 nr_addresses;
	__u32 left;  /* bytes left of a label or of data */
	__u32 value; /* bytes left of a parameter's value */
	__u32 got;   /* bytes read of the current field */
	/* size of the address being read, 4 or 16; 0: the data are no address */
	__u32 want;
	__u32 ttl;			/* the longest TTL of the addresses */
	__u32 answers;			/* records still to come in the answer section */
	__u32 authorities, additionals; /* records still to come in those sections */
	__u32 at;			/* the position of the next byte in the message */
	__u32 owner;			/* the position of the current record's name */
	__u32 nr_targets;
	__u32 target_ttl;	/* the longest TTL of the records that have a target */
	__u64 targets_until_ns; /* when the targets expire, for the name that is being stored */
	__u8 has_service;	/* a target comes from an SRV, MX, SVCB or HTTPS record */
	__u8 next_name;		/* enum dns_next_name */
	__u16 id, type;
	__u8 state;	  /* enum dns_state */
	__u8 has_pointer; /* dns_expand_label has met a compression pointer */
	__u8 overflows;	  /* the answer has more addresses or targets than fit */
	struct dfw_addr addresses[DNS_ADDRESSES]; /* an all-zero entry is ignored */
	struct dfw_addr targets[DNS_TARGETS];	  /* pseudo-addresses; zero: no valid name */
	/* position of each address's owner name, if it is in the additional section; else 0 */
	__u16 owners[DNS_ADDRESSES];
	__u16 target_positions[DNS_TARGETS];
	struct dns_stream stream;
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

/* Returns a pointer to a byte of the message. */
static __always_inline const __u8 *dns_at(const struct dns *dns, __u32 position)
{
	barrier_var(position);
	return dns->stream.message + (position & (DNS_MESSAGE_BYTES - 1));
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
			return 1; /* a dot within a label would be mistaken for a separator */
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

	barrier_var(over); /* the verifier requires a result of 0 or 1 */
	return over & 1;
}

/* ---- Answers --------------------------------------------------------------------------------- */

static __always_inline void dns_take_address(struct dns *dns)
{
	__u32 index = dns->nr_addresses;
	struct dfw_addr *address;

	dns->got = 0;
	if (index >= DNS_ADDRESSES) {
		dns->overflows = true;
		return;
	}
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

/* Notes the position of the current record's target, if it refers to another name as CNAME and SRV
 * do. */
static __always_inline void dns_take_target(struct dns *dns, __u32 ttl)
{
	__u32 index, before_name;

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
		return;
	}
	index = dns->nr_targets;
	if (dns->left <= before_name)
		return;
	if (index >= DNS_TARGETS) {
		dns->overflows = true;
		return;
	}
	dns->nr_targets++;
	barrier_var(index);
	dns->target_positions[index & (DNS_TARGETS - 1)] = dns->at + before_name;
	if (dns->type != DNS_CNAME)
		dns->has_service = true;
	if (ttl > dns->target_ttl)
		dns->target_ttl = ttl;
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
		dns->want = 0;
		if ((__u16)(dns->low >> 16) == DNS_HINT_IP4)
			dns->want = 4;
		else if ((__u16)(dns->low >> 16) == DNS_HINT_IP6)
			dns->want = 16;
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
DFW_STEP int dns_byte(struct dns *dns)
{
	__u32 byte;

	if (!dns || dns->at >= dns->stream.size)
		return 1;
	byte = *dns_at(dns, dns->at);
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

static long dns_each(__u64 index __attribute__((unused)), void *data)
{
	const struct dns_walk *walk = data;
	int over = dns_byte(walk->dns);

	barrier_var(over); /* the verifier requires a result of 0 or 1 */
	return over & 1;
}

/* Reads the records from dns->at on. */
static __always_inline void dns_read_records(const struct packet *p, struct dns *dns)
{
	struct dns_walk walk = {.dns = dns};

	if (!dns_has_more(dns))
		return;
	bpf_loop(DNS_MESSAGE_BYTES, dns_each, &walk, 0);
	if (dns_has_more(dns) || dns->overflows)
		dns_count_unread(p);
}

/* ---- Referrals ------------------------------------------------------------------------------- */

/* Copies the label at dns->at to the name's text, or follows a compression pointer (RFC 1035
 * 4.1.4). Returns 1 to stop. The text then ends with an empty label only if it is complete. */
DFW_STEP int dns_expand_label(struct host_name *name)
{
	struct dns *dns = dns_message();
	const __u8 *label;
	__u32 length, used;
	__u8 *text;

	if (!dns || !name || dns->at >= dns->stream.size)
		return 1;
	label = dns_at(dns, dns->at);
	length = label[0];
	if (length >= 0xc0) {
		if (dns->at + 2 > dns->stream.size)
			return 1;
		dns->has_pointer = true;
		dns->at = (length << 8 | label[1]) & 0x3fff;
		return 0;
	}
	used = name->bytes;
	if (length > 63 || used + length >= NAME_CAPACITY || dns->at + length >= dns->stream.size)
		return 1;
	barrier_var(used); /* the verifier must see the bound */
	text = name->text + (used & (NAME_CAPACITY - 1));
	for (__u32 i = 0; i < NAME_SLACK && i <= label[0]; i++)
		text[i] = label[i];
	name->bytes += length + 1;
	dns->at += length + 1;
	return length == 0;
}

static long dns_each_label(__u64 index __attribute__((unused)), void *data)
{
	const struct name_walk *walk = data;
	int over = dns_expand_label(walk->name);

	barrier_var(over); /* the verifier requires a result of 0 or 1 */
	return over & 1;
}

/* Parses the name at this position of the message into `text` and `bytes`. Returns false if it is
 * invalid or empty. */
DFW_STEP bool dns_expand_name(struct host_name *name, __u32 position)
{
	struct name_walk walk = {name};
	struct dns *dns = dns_message();
	__u32 bytes;

	if (!dns || !name)
		return false;
	dns->at = position;
	name->bytes = 0;
	bpf_loop(DNS_POINTERS, dns_each_label, &walk, 0);
	bytes = name->bytes;
	name->pass.at = name->bytes = 0;
	bpf_loop(bytes, dns_each_letter, &walk, 0);
	return name->bytes != 0;
}

/* Sets name->whole to the pseudo-address of the name at this position, or to zero. */
static __always_inline void dns_hash_name(struct host_name *name, __u32 position)
{
	if (dns_expand_name(name, position))
		name_match(name, NO_RULESET, NO_RULESET);
	else
		name->whole = (struct dfw_addr){};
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
 * overwrites `name`. It is inlined, since BPF calls may nest only 8 deep. */
static __always_inline void dns_read_targets(struct dns *dns, struct host_name *name)
{
	for (__u32 i = 0; i < DNS_TARGETS && i < dns->nr_targets; i++) {
		dns_hash_name(name, dns->target_positions[i]);
		dns->targets[i] = name->whole;
	}
	for (__u32 i = 0; i < DNS_ADDRESSES && i < dns->nr_addresses; i++) {
		if (!dns->owners[i])
			continue;
		dns_hash_name(name, dns->owners[i]);
		if (!dns_has_target(dns, &name->whole))
			dns->addresses[i] = (struct dfw_addr){};
	}
}

/* If the question is for _service._protocol.DOMAIN (RFC 2782, RFC 9460 2.3), reads DOMAIN. */
static __always_inline bool dns_read_domain(const struct dns *dns, struct host_name *name)
{
	__u32 position = DNS_HEADER_BYTES;

	if (!dns->has_service)
		return false;
	for (int i = 0; i < 2; i++) {
		const __u8 *label = dns_at(dns, position);

		if (!label[0] || label[1] != '_')
			return false;
		position += 1 + label[0];
	}
	return dns_expand_name(name, position);
}

/* ---- Messages -------------------------------------------------------------------------------- */

static __always_inline __u64 dns_until(const struct packet *p, __u32 ttl)
{
	return p->now_ns + (ttl < DNS_TTL_MAX ? ttl : DNS_TTL_MAX) * NS_PER_SECOND;
}

/* Refuses an AAAA record within the range of pseudo-addresses that represent names. */
static __always_inline bool dns_is_address(const struct dfw_addr *address)
{
	/* One test for both halves, since Linux 6.1 verifies each branch for each address. */
	return (addr_half(address, 0) | addr_half(address, 1)) && !dfw_address_is_name(address);
}

/* Fills name->entry with the route by which this answer came, so that dfwd can query the name
 * again. Returns false if that entry exists already. */
static __always_inline bool dns_note_route(context_t *ctx, const struct packet *p,
					   struct host_name *name)
{
	struct dfw_resolver_route *route;
	__u64 macs[2] = {};
	bool known;

	if (context_load_bytes(ctx, 0, &macs[0], 6) < 0 ||
	    context_load_bytes(ctx, 6, &macs[1], 6) < 0)
		return false;
	known = known_load(p, name->wanted ? &name->whole : &name->none, 0, DFW_NAME_ROUTE);
	route = &name->entry.note.route;
	if (known && addr_equal(&route->local, &p->key.local) &&
	    addr_equal(&route->resolver, &p->key.remote) && route->local_mac == macs[0] &&
	    route->next_hop_mac == macs[1] && route->vlan == p->key.vlan)
		return false;
	route->local = p->key.local;
	route->resolver = p->key.remote;
	route->local_mac = macs[0];
	route->next_hop_mac = macs[1];
	route->vlan = p->key.vlan;
	name->changed = true;
	return true;
}

/* Stores the question, or the answer's addresses and referrals for the name in `name`. */
DFW_STEP int dns_keep(context_t *ctx, const struct packet *p, const struct dfw_vport_config *config)
{
	struct host_name *name = p ? host_name_of(p) : NULL;
	const struct dns *dns = dns_message();

	if (!config || !name || !dns)
		return 0;
	if (p->direction == DFW_OUT)
		return known_put(p);
	if (!name->wanted && !(config->profile.flags & DFW_PROFILE_LEARN_NAMES))
		return 0;
	name->until_ns = dns_until(p, dns->ttl > dns->target_ttl ? dns->ttl : dns->target_ttl);
	name_text_write(p, name);
	if (dns_note_route(ctx, p, name))
		known_put(p);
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
DFW_STEP bool dns_next_name(const struct packet *p, const struct dfw_vport_config *config)
{
	struct host_name *name = p ? host_name_of(p) : NULL;
	struct dns *dns = dns_message();
	bool is_domain;

	if (!name || !dns || dns->next_name == DNS_NEXT_MESSAGE)
		return false;
	is_domain = dns->next_name == DNS_NEXT_DOMAIN && dns_read_domain(dns, name);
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

/* Reads the message's header and question. Returns false if it is neither a standard query of the
 * VM nor a successful answer. */
static __always_inline bool dns_read_question(const struct packet *p, struct dns *dns,
					      struct host_name *name)
{
	struct dns_header header;

	if (dns->stream.size <= sizeof(header))
		return false;
	__builtin_memset(dns, 0, offsetof(struct dns, addresses));
	__builtin_memcpy(&header, dns->stream.message, sizeof(header));
	if (header.queries != bpf_htons(1) || header.flags[0] >> 7 != (p->direction == DFW_IN) ||
	    header.flags[0] & DNS_OPCODE_MASK || header.flags[1] & DNS_RCODE_MASK)
		return false;
	dns->id = bpf_ntohs(header.id);
	dns->answers = bpf_ntohs(header.answers);
	dns->authorities = bpf_ntohs(header.authorities);
	dns->additionals = bpf_ntohs(header.additionals);
	/* The first name of a message has no earlier one to point to. */
	return dns_expand_name(name, sizeof(header)) && !dns->has_pointer;
}

/* Prepares the entry that records the VM's pending query. Returns false if no answer to it would be
 * stored. */
static __always_inline bool dns_note_question(const struct packet *p,
					      const struct dfw_vport_config *config,
					      struct host_name *name, __u32 id)
{
	bool of_service;

	/* The query also matters if its name is the target of a name that the policy covers. */
	name->until_ns = name_long_ago(p);
	if (!name->wanted && config->flags & (DFW_VPORT_NAMES | DFW_VPORT_STAGED_POLICY))
		name->wanted = known_load(p, &name->whole, 0, 0);
	of_service = name->text[1] == '_';
	if (!name->wanted && !of_service && !(config->profile.flags & DFW_PROFILE_LEARN_NAMES))
		return false;
	name->until_ns = p->now_ns;
	known_load(p, &name->whole, p->key.local_port, id);
	return true;
}

/* Parses the packet's next DNS message between the VM and a resolver. Returns true if there is
 * something for dns_keep to store: a pending query, or an answer's addresses or targets. */
DFW_STEP bool dns_look(context_t *ctx, struct packet *p, const struct dfw_vport_config *config)
{
	struct host_name *name = p ? host_name_of(p) : NULL;
	struct dns *dns = dns_message();

	if (!config || !name || !dns || !dns_stream_next(ctx, p, &dns->stream) ||
	    !dns_read_question(p, dns, name) || !p->key.local_port)
		return false;
	name_weigh(p, config, name);
	if (p->direction == DFW_OUT)
		return dns_note_question(p, config, name, dns->id);
	name->until_ns = name_long_ago(p);
	if (!known_load(p, &name->whole, p->key.local_port, dns->id))
		return false;
	dns->at = DNS_HEADER_BYTES + name->bytes + DNS_QUESTION_END;
	dns_read_records(p, dns);
	if (!dns->nr_addresses && !dns->nr_targets)
		return false;
	referrers_begin(name, &name->whole);
	dns->next_name = DNS_NEXT_DOMAIN;
	dns->targets_until_ns = dns_until(p, dns->target_ttl);
	if (dns->nr_targets) {
		dns_read_targets(dns, name);
		dns_expand_name(name, DNS_HEADER_BYTES);
		name_weigh(p, config, name);
	}
	return true;
}

/* Prepares dns_look_all. Returns false if the packet is not to be read. */
static __always_inline bool dns_look_begin(struct packet *p, const struct dfw_vport_config *config,
					   struct dns *dns)
{
	if (p->decision.rule_direction != DFW_OUT || p->flags & PACKET_QUIET ||
	    !resolver_trusted(p, config))
		return false;
	dns->next_name = DNS_NEXT_MESSAGE;
	return dns_stream_begin(p, config, &dns->stream);
}

/* Stores the questions or answers of a packet that has passed. Sets p->verdict if the packet must
 * drop after all. */
static __always_inline void dns_look_all(context_t *ctx, struct packet *p,
					 const struct dfw_vport_config *config)
{
	struct dns *dns = dns_message();

	if (!dns || !dns_look_begin(p, config, dns))
		return;
	for (int i = 0; i < DNS_NAMES; i++) {
		if (!dns_next_name(p, config)) {
			if (!dns->stream.left)
				break;
			if (!dns_look(ctx, p, config))
				continue;
		}
		dns_keep(ctx, p, config);
	}
	if (dns->next_name != DNS_NEXT_MESSAGE)
		dns_count_unread(p);
	dns_stream_end(p, config, &dns->stream);
}

#endif
