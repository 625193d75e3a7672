/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_VPORT_BITMAPS_H
#define POLICY_VPORT_BITMAPS_H

/* Which vports a group, a pattern or a tag expression means: bitmaps over the list of vports given
 * to policy_compile. */

#include "policy/language/model.h"
#include "policy/policy.h"
#include "common/base/hash_table.h"
#include "policy/compile/meter.h"

struct vport_indices {
	LIST_OF(uint32_t);
};

struct vport_bitmaps {
	struct arena *arena;
	const struct policy_vport *items;
	size_t nr;
	uint64_t *real;		   /* the bitmap of those that are no machines outside */
	size_t words;		   /* the length of a bitmap, in 64-bit words */
	struct hash_table by_name; /* name -> policy_vport */
	/* maps "key", "key=value" and "=network" to the vports with that tag or network */
	struct hash_table by_tag;
	/* The bitmaps that take long to make, by their text: those of patterns for names, and of
	 * common tags with and without a pattern. */
	struct hash_table name_patterns, tag_patterns, common_tags;
	/* The vports by "key" and "=value", and by the names of their VMs, all in lower case. Few
	 * policies need them, so each is filled at its first use. */
	struct hash_table by_lower_tag, by_lower_vm;
	bool has_lower_tags, has_lower_vms;
	/* The bitmaps of tags with `nocase`, and of patterns for VMs, by their text. */
	struct hash_table nocase_tags, vm_patterns;
	LIST_OF(uint64_t *) scratch; /* a bitmap for each level of a tag expression */
	uint64_t *confined;	     /* the latest result for a delegated tier's selector */
	/* some vport's name has an '@' suffix, which patterns ignore, so an exact lookup in
	 * `by_name` could miss it */
	bool aliases;
	uint64_t **groups;	 /* the cached bitmap of each group; NULL until it is needed */
	struct hash_table tiers; /* a tier's name -> the bitmap of the vports that it applies to */
	/* Set these after vport_bitmaps_init(). The meter, if any, counts the work of the patterns
	 * in delegated tiers, or with `meters_all` that of all patterns. */
	struct meter *meter;
	bool meters_all;
};

/* Indexes the vports by name, tag and network. Returns NULL, or the first vport whose name is a
 * duplicate. */
const struct policy_vport *vport_bitmaps_init(struct vport_bitmaps *vports, struct arena *arena,
					      const struct policy *policy,
					      const struct policy_vport *items, size_t nr);

/* Returns the bitmap of the vports that an operand selects, which is valid until the next call with
 * these `vports`. An IP prefix selects none. */
const uint64_t *vport_bitmap_of(struct vport_bitmaps *vports, const struct operand *operand);
/* Returns a new bitmap of the vports that a list selects, without those that it excludes. */
uint64_t *vport_bitmap_of_list(struct vport_bitmaps *vports, const struct operand_list *list);
/* Returns the bitmap of the vports that the tier applies to. */
const uint64_t *vport_bitmap_of_tier(struct vport_bitmaps *vports, const struct tier *tier);
/* Whether the operand selects at least one vport. */
bool vport_bitmaps_any(struct vport_bitmaps *vports, const struct operand *operand);
/* Adds the vports that the operand selects to `bits`. */
void vport_bitmaps_add(struct vport_bitmaps *vports, const struct operand *operand, uint64_t *bits);

/* Whether a leaf of a tag expression looks at the tags with this key. */
bool tag_test_has_key(const struct tag_expr *test, const char *key);

/* Asks whether an operand of kind any-vport, vport, tag or group selects one vport, without a list
 * of vports. `known` caches the answers for groups and must start zeroed. */
struct vport_query {
	const struct policy_vport *vport;
	unsigned char *known; /* by group index */
};

bool vport_meant(const struct vport_query *query, const struct operand *operand);
/* Whether an operand of the list selects the vport, and none excludes it. */
bool vport_meant_by_list(const struct vport_query *query, const struct operand_list *list);
/* Whether the tier applies to the vport. It may call out_of_memory(). */
bool tier_selects_vport(const struct tier *tier, const struct policy_vport *vport);

static inline bool bitmap_test(const uint64_t *bits, size_t index)
{
	return bits[index / 64] >> (index % 64) & 1;
}

static inline void bitmap_set(uint64_t *bits, size_t index)
{
	bits[index / 64] |= 1ULL << (index % 64);
}

static inline void bitmap_clear(uint64_t *bits, size_t index)
{
	bits[index / 64] &= ~(1ULL << (index % 64));
}

/* Returns the index of the first set bit from `first` on. If there is none, it is at least `nr`. */
static inline size_t next_set_bit(const uint64_t *bits, size_t first, size_t nr)
{
	for (; first < nr; first += 64 - first % 64) {
		const uint64_t rest = bits[first / 64] >> first % 64;

		if (rest)
			return first + (size_t)__builtin_ctzll(rest);
	}
	return nr;
}

#endif
