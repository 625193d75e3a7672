/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SLOT_SET_H
#define DFW_LOADER_SLOT_SET_H

#include <stddef.h>
#include <stdint.h>

#include <dfw/maps.h>

/* A set of vports, as a bitmap of their slots (their indices in the BPF maps). A zeroed set is
 * empty. */
struct slot_set {
	uint64_t words[(DFW_MAX_VPORTS + 63) / 64];
	size_t nr;
};

static inline bool slot_set_has(const struct slot_set *set, uint32_t slot)
{
	return set->words[slot / 64] >> slot % 64 & 1;
}

/* Adds the slot, or with `in` false removes it. */
static inline void slot_set_put(struct slot_set *set, uint32_t slot, bool in)
{
	if (slot_set_has(set, slot) == in)
		return;
	set->words[slot / 64] ^= 1ULL << slot % 64;
	set->nr = in ? set->nr + 1 : set->nr - 1;
}

/* Returns the first slot of the set from `slot` on, or DFW_MAX_VPORTS. */
static inline uint32_t slot_set_next(const struct slot_set *set, uint32_t slot)
{
	for (; set->nr && slot < DFW_MAX_VPORTS; slot += 64 - slot % 64)
		if (set->words[slot / 64] >> slot % 64)
			return slot + (uint32_t)__builtin_ctzll(set->words[slot / 64] >> slot % 64);
	return DFW_MAX_VPORTS;
}

#define slot_set_foreach(set, slot)                                        \
	for (uint32_t slot = slot_set_next(set, 0); slot < DFW_MAX_VPORTS; \
	     slot = slot_set_next(set, slot + 1))

#endif
