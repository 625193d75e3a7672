/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NAME_H
#define DFW_NAME_H

#include <dfw/flow.h>
#include <dfw/types.h>

/* The classifier's address tables store a policy's host name (`fqdn "*.example.org"`) as a
 * pseudo-address: a hash of the name, in a range that no packet uses. The datapath hashes the names
 * that a VM resolves in the same way and looks them up. A name is called wanted if a policy has a
 * pattern that covers it.
 *
 * A name is hashed backwards, with a dot before each label, so that common suffixes come first:
 * `www.example.org` as "gro.elpmaxe.www.". The hash is SipHash's permutation, one byte per round
 * (Aumasson, Bernstein, "SipHash: a fast short-input PRF", 2012). The result is 112 bits of its
 * state.
 *
 * A wildcard within a name (`api-*.example.org`) is hashed like a letter. Extra table entries,
 * called marks, tell the datapath where to try one. Each wildcard has three: for the labels after
 * its own (".example.org"), for all text after it (here the same), and for the name from its own
 * label on (".api-*.example.org"). */

#define DFW_NAME_FIRST 0x0001 /* the first 16 bits: 1::/16 is unassigned (RFC 4291 2.4) */
#define DFW_NAME_BITS  16
#define DFW_NAME_MAX   254 /* bytes, with the dot before the first label (RFC 1035 2.3.4) */

/* a resolved name matches at most this many of the policy's patterns, longest first */
#define DFW_NAME_MATCHES   8
#define DFW_NAME_WILDCARDS 4 /* the most wildcards in a pattern, one per label; a power of two */

enum dfw_name_kind {
	DFW_NAME_WHOLE = 1, /* the name itself */
	DFW_NAME_BELOW = 2, /* any subdomain of the name */
	DFW_NAME_MARK = 3,  /* a suffix that tells where to try a wildcard */
	/* a name whose matching exceeded the step limit; it matches no pattern */
	DFW_NAME_UNMATCHED = 4,
};

struct dfw_name {
	__u64 a, b, c, d;
};

#define DFW_NAME_INLINE static inline __attribute__((always_inline, unused))

DFW_NAME_INLINE __u64 dfw_name_turn(__u64 word, int bits)
{
	return word << bits | word >> (64 - bits);
}

DFW_NAME_INLINE void dfw_name_round(struct dfw_name *name)
{
	name->a += name->b;
	name->c += name->d;
	name->b = dfw_name_turn(name->b, 13) ^ name->a;
	name->d = dfw_name_turn(name->d, 16) ^ name->c;
	name->a = dfw_name_turn(name->a, 32) + name->d;
	name->c += name->b;
	name->d = dfw_name_turn(name->d, 21) ^ name->a;
	name->b = dfw_name_turn(name->b, 17) ^ name->c;
	name->c = dfw_name_turn(name->c, 32);
}

DFW_NAME_INLINE void dfw_name_begin(struct dfw_name *name)
{
	name->a = 0x736f6d6570736575ULL;
	name->b = 0x646f72616e646f6dULL;
	name->c = 0x6c7967656e657261ULL;
	name->d = 0x7465646279746573ULL;
}

/* Hashes the next byte from the end: a lower-case letter or a dot. */
DFW_NAME_INLINE void dfw_name_take(struct dfw_name *name, __u8 byte)
{
	name->d ^= byte;
	dfw_name_round(name);
	name->a ^= byte;
}

/* Computes the address of the bytes hashed so far, without changing `name`. */
DFW_NAME_INLINE void dfw_name_address(const struct dfw_name *name, enum dfw_name_kind kind,
				      struct dfw_addr *address)
{
	struct dfw_name end = *name;
	__u64 *word = (__u64 *)address->bytes;

	end.c ^= kind;
	dfw_name_round(&end);
	dfw_name_round(&end);
	dfw_name_round(&end);
	dfw_name_round(&end);
	word[0] = end.a ^ end.b;
	word[1] = end.c ^ end.d;
	address->bytes[0] = DFW_NAME_FIRST >> 8;
	address->bytes[1] = DFW_NAME_FIRST & 0xff;
}

/*
 * A VM's resolved names are notes (<dfw/note.h>), whose keys have DFW_NAME_PROTOCOL. Their local
 * address is zero, so that they are the same for all members of a share group.
 *
 *	              remote       local_port  remote_port
 *	a question    the name     its port    its id
 *	a text        the name     0           DFW_NAME_TEXT + the part's number
 *	an address    the address  0           its slot
 *	a referral    the target   0           its slot
 *	a route       the name     0           DFW_NAME_ROUTE
 *
 * A referral says that a name leads to a target, as by CNAME or SRV. It is stored like an address
 * of that name, with the target's pseudo-address.
 *
 * An address has a slot for each of its names: DFW_NAME_SLOTS for wanted names, then as many for
 * others.
 */
#define DFW_NAME_SLOTS	   16 /* wanted names stored per address; a power of two */
#define DFW_NAME_ALL_SLOTS (2 * DFW_NAME_SLOTS)
#define DFW_NAME_TEXT	   0x100
#define DFW_NAME_ROUTE	   0x200
#define DFW_NAME_PART	   48 /* bytes of a name's text that fit into one note */
#define DFW_NAME_PARTS	   6

/* Computes the key of the table entry that flags a name as internal, such as db.internal. Such a
 * name may resolve to private addresses. */
DFW_NAME_INLINE void dfw_name_internal_mark(const struct dfw_addr *name, struct dfw_addr *mark)
{
	*mark = *name;
	mark->bytes[2] ^= 0xff;
}

DFW_NAME_INLINE int dfw_ip4_is_private(const __u8 bytes[4])
{
	switch (bytes[0]) {
	case 0:
	case 10:
	case 127:
		return 1;
	case 100:
		return (bytes[1] & 0xc0) == 64;
	case 169:
		return bytes[1] == 254;
	case 172:
		return (bytes[1] & 0xf0) == 16;
	case 192:
		return bytes[1] == 168;
	}
	return bytes[0] >= 224; /* multicast, reserved and broadcast */
}

/* Whether the address is private (RFC 1918, RFC 4193), shared (RFC 6598), site-local, link-local or
 * the host's own. An IPv4 address also counts behind the prefixes of NAT64 (RFC 6052, RFC 8215). */
DFW_NAME_INLINE int dfw_address_is_private(const struct dfw_addr *address)
{
	const __u8 *bytes = address->bytes;

	/* ::/8 contains the NAT64 prefixes, the IPv4-mapped addresses, and ::1. */
	if (bytes[0] == 0)
		return dfw_ip4_is_private(bytes + 12);
	if (bytes[0] == 0xff) /* multicast reaches the VM's neighbours */
		return 1;
	return (bytes[0] & 0xfe) == 0xfc || (bytes[0] == 0xfe && bytes[1] >= 0x80);
}

/* Whether this is the pseudo-address of a name. */
DFW_NAME_INLINE int dfw_address_is_name(const struct dfw_addr *address)
{
	return (address->bytes[0] << 8 | address->bytes[1]) == DFW_NAME_FIRST;
}

/* Whether the key is that of an address or a referral from a DNS answer. */
DFW_NAME_INLINE int dfw_key_is_resolved(const struct dfw_flow_key *key)
{
	return key->protocol == DFW_NAME_PROTOCOL && key->vlan & DFW_KEY_EXPECTED &&
	       !key->local_port && key->remote_port < DFW_NAME_ALL_SLOTS;
}

#endif
