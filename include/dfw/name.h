/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NAME_H
#define DFW_NAME_H

#include <dfw/types.h>

/*
 * The tables store a policy's host name (`fqdn "*.example.org"`) as a pseudo-address: a hash of the
 * name, in a range that no packet uses. The datapath hashes the names that a VM resolves in the
 * same way and looks them up.
 *
 * A name is hashed backwards, with a dot before each label, so that common suffixes come first:
 * `www.example.org` as "gro.elpmaxe.www.". The hash is SipHash's permutation, one byte per round
 * (Aumasson, Bernstein, "SipHash: a fast short-input PRF", 2012). The result is 112 bits of its
 * state.
 */

#define DFW_NAME_FIRST 0x0001 /* the first 16 bits: 1::/16 is unassigned (RFC 4291 2.4) */
#define DFW_NAME_BITS  16
#define DFW_NAME_MAX   254 /* bytes, with the dot before the first label (RFC 1035 2.3.4) */

enum dfw_name_kind {
	DFW_NAME_WHOLE = 1, /* the name itself */
	DFW_NAME_BELOW = 2, /* any subdomain of the name */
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

#endif
