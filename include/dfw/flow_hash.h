/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FLOW_HASH_H
#define DFW_FLOW_HASH_H

#include <dfw/flow.h>
#include <dfw/types.h>

/* Where a flow is stored. A flow table is an array of pages, each with a few buckets of entries. A
 * one-byte tag from the hash identifies an entry within its bucket. Flows that do not fit go to
 * overflow pages, which are allocated on demand. Half-open and confirmed (answered) flows have
 * separate tables. */

#define DFW_HASH_WORDS (sizeof(struct dfw_flow_key) / sizeof(__u64))

/* The hash selects a flow's bucket and tag. It is NH (Black et al. 1999, "UMAC"): without the
 * secret, an attacker's two keys collide with a probability of 2^-32. */
static inline __attribute__((always_inline)) __u64 dfw_flow_hash(const volatile __u64 *secret,
								 const struct dfw_flow_key *key)
{
	const __u64 *word = (const __u64 *)key;
	__u64 hash = 0;

	for (unsigned int i = 0; i < DFW_HASH_WORDS; i++) {
		__u64 mask = secret[i];
		__u32 low = (__u32)word[i] + (__u32)mask;
		__u32 high = (__u32)(word[i] >> 32) + (__u32)(mask >> 32);

		hash += (__u64)low * high;
	}
	/* Mix, so that every bit of the sum affects the bucket and the tag. */
	hash ^= hash >> 32;
	return hash * 0x9e3779b97f4a7c15ULL;
}

/* Returns the bucket's index among all buckets of a table with `pages` pages. */
static inline __attribute__((always_inline)) __u32 dfw_flow_bucket_index(__u64 hash, __u32 pages)
{
	return (__u32)((hash >> 32) * (DFW_PAGE_BUCKETS * (__u64)pages) >> 32);
}

/* Returns the entry of its bucket that a confirmed flow prefers. */
static inline __attribute__((always_inline)) __u32 dfw_flow_home(__u64 hash)
{
	return (__u32)((hash & 0xffffff) * DFW_BUCKET_ENTRIES >> 24);
}

static inline __attribute__((always_inline)) __u8 dfw_flow_tag(__u64 hash)
{
	__u8 tag = (__u8)(hash >> 24);

	return tag ? tag : 1;
}

/* Returns a number that is consecutive for a client's connections to one service from consecutive
 * ports. Most clients take their ports in rising order (RFC 6056 3.3.4), so what is stored by this
 * number is still in the CPU's cache for the next connection. Even and odd ports are numbered
 * separately, since Linux connects from the even ones. An attacker can choose the number. */
static inline __attribute__((always_inline)) __u32 dfw_flow_ordinal(const struct dfw_flow_key *key)
{
	const __u64 *word = (const __u64 *)key;
	const __u64 ports = key->local_port + key->remote_port;
	const __u64 service =
		key->local_port < key->remote_port ? key->local_port : key->remote_port;
	const __u64 start = word[0] + word[1] * 2 + word[2] + word[3] + service * 2 + ports % 2;

	return (__u32)(((start ^ start >> 32) * 0x9e3779b97f4a7c15ULL >> 32) + ports / 2);
}

/* So many consecutive ordinals try the same page. More would fill the pages too unevenly. */
#define DFW_ORDINALS_PER_PAGE (DFW_PAGE_BUCKETS * DFW_BUCKET_ENTRIES / 2)

/* The overflow pages of confirmed flows form levels, each several times the size of the one before.
 * So a few flows take few pages. Returns the last level's number. A large table has one more. */
static inline __attribute__((always_inline)) __u32
dfw_last_level(const struct dfw_overflow *overflow)
{
	return overflow->pages < 8192 ? 2 : 3;
}

/* Returns the number of pages up to the end of a level before the last. No level is empty. These
 * levels have 3/16 of all pages, which by default holds the 14,116 ports of a Linux client. */
static inline __attribute__((always_inline)) __u32
dfw_level_end(const struct dfw_overflow *overflow, __u32 level)
{
	return (overflow->pages * 3 / 2 >> 3 * (dfw_last_level(overflow) - level)) + 1;
}

/* Returns the number of the overflow page that a confirmed flow tries at `depth`, which is below
 * DFW_OVERFLOW_DEPTH. It tries one page of each level. Later tries go to distinct pages of the last
 * level, by double hashing (Knuth, TAOCP 6.4). In the small levels, neighbouring flows share a
 * page. The last level goes by the key's hash alone, since it must fill evenly. */
static inline __attribute__((always_inline)) __u32
dfw_overflow_page(const struct dfw_overflow *overflow, const struct dfw_flow_key *key, __u64 hash,
		  __u32 depth)
{
	const __u64 mixed = (hash ^ hash >> 29) * 0xbf58476d1ce4e5b9ULL;
	const __u32 last = dfw_last_level(overflow), level = depth < last ? depth : last;
	const __u32 begin = level ? dfw_level_end(overflow, level - 1) : 0;
	const __u32 size =
		(level < last ? dfw_level_end(overflow, level) : overflow->pages) - begin;
	__u32 at = (__u32)((mixed >> 32) * size >> 32);

	if (depth < last) {
		at = dfw_flow_ordinal(key) / DFW_ORDINALS_PER_PAGE % size;
	} else if (depth > last) {
		const __u32 stride =
			(__u32)((mixed & 0xffffffff) * (size / DFW_OVERFLOW_DEPTH) >> 32);

		at = (at + (depth - last) * (stride + 1)) % size;
	}
	return overflow->first + begin + at;
}

/* Returns the second bucket of a half-open flow: the number of its overflow page times
 * DFW_PAGE_BUCKETS, plus the bucket's number there. The overflow pages are a multiple of the
 * array's pages, so all flows of one overflow page have the same page in the array. */
static inline __attribute__((always_inline)) __u32
dfw_overflow_bucket(const struct dfw_overflow *overflow, __u64 hash)
{
	return overflow->first * DFW_PAGE_BUCKETS + dfw_flow_bucket_index(hash, overflow->pages);
}

static inline __attribute__((always_inline)) int dfw_overflow_has(
	const struct dfw_overflow *overflow, __u32 key)
{
	return key - overflow->first < overflow->pages;
}

/* The eviction classes of half-open flows, by protocol and initiator. They share each bucket
 * fairly, so that a flood of one kind does not evict the others. */
enum dfw_flow_kind {
	DFW_KIND_TCP,
	DFW_KIND_UDP,
	DFW_KIND_ICMP,
	DFW_KIND_SCTP,
	DFW_KIND_GRE,
	DFW_KIND_IPSEC,
	DFW_KIND_OTHER,
	DFW_KIND_NAME,	    /* a resolved DNS name; with DFW_KIND_BY_VM, one that a rule uses */
	DFW_KIND_BY_VM = 8, /* added to a kind if the VM is the initiator */
};

#define DFW_KIND_BITS 4
#define DFW_KIND_MASK 15

static inline __attribute__((always_inline)) __u32 dfw_flow_kind(const struct dfw_flow_key *key,
								 __u8 initiator)
{
	__u32 kind = initiator == DFW_OUT ? DFW_KIND_BY_VM : 0;

	switch (key->protocol) {
	case 6:
		return kind + DFW_KIND_TCP;
	case 17:
		return kind + DFW_KIND_UDP;
	case 1:
	case 58:
		return kind + DFW_KIND_ICMP;
	case 132:
		return kind + DFW_KIND_SCTP;
	case 47:
		return kind + DFW_KIND_GRE;
	case 50:
	case 51:
		return kind + DFW_KIND_IPSEC;
	case DFW_NAME_PROTOCOL:
		return kind + DFW_KIND_NAME;
	}
	return kind + DFW_KIND_OTHER;
}

#endif
