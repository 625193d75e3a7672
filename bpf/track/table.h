/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_TABLE_H
#define DFW_BPF_TABLE_H

#include <dfw/flow_hash.h>

#include "bpf/track/lock.h"

/*
 * A vport's tables `flows` and `notes` are hash maps of the kernel. This file has what they share.
 *
 * Invariants:
 *   - A value changes only under its lock (lock.h), and only the lock's holder deletes it.
 *   - An element is never replaced, only overwritten under its lock. So an update never pulls a
 *     value from under a packet that works on it.
 *   - What is read without the lock is a guess, since the element may have been reused.
 *
 * Linux 6.1 takes no key or value from an argument of a global function. So `key` and `value` must
 * lie on the stack, or in a map's value that the calling function has looked up itself.
 */

#define ERRNO_ABSENT (-2)  /* -ENOENT */
#define ERRNO_FULL   (-7)  /* -E2BIG */
#define ERRNO_BUSY   (-16) /* -EBUSY */
#define ERRNO_EXISTS (-17) /* -EEXIST */

/* dfwd sets the instance's secret before it loads the programs. */
const volatile __u64 flow_hash_secret[DFW_HASH_WORDS] = {1, 2, 3, 4, 5};

static __always_inline __u64 flow_hash(const struct dfw_flow_key *key)
{
	return dfw_flow_hash(flow_hash_secret, key);
}

static __always_inline __u32 key_fingerprint(const struct dfw_flow_key *key)
{
	/* The compiler would keep copies of the key's words on the stack, which is scarce. */
	barrier_var(key);
	return dfw_lock_fingerprint(flow_hash(key));
}

static __always_inline bool flow_key_equal(const struct dfw_flow_key *a,
					   const struct dfw_flow_key *b)
{
	const __u64 *x = (const __u64 *)a, *y = (const __u64 *)b;

	return ((x[0] ^ y[0]) | (x[1] ^ y[1]) | (x[2] ^ y[2]) | (x[3] ^ y[3]) | (x[4] ^ y[4])) == 0;
}

/* In these three, `tables` is a map of maps, in which the vport has the index `slot`. */

static __always_inline void *table_find(void *tables, __u32 slot, const void *key)
{
	void *table = bpf_map_lookup_elem(tables, &slot);

	return likely(table) ? bpf_map_lookup_elem(table, key) : NULL;
}

/* Returns 0 or a negative errno. The kernel keeps only a few free elements for each CPU, so an
 * insert can fail in a burst although the table has room. */
static __always_inline int table_insert(void *tables, __u32 slot, const void *key,
					const void *value)
{
	void *table = bpf_map_lookup_elem(tables, &slot);

	return likely(table) ? bpf_map_update_elem(table, key, value, BPF_NOEXIST) : ERRNO_ABSENT;
}

/* Deletes the element whose `lock` the caller holds. If the kernel refuses, it is only unlocked, so
 * the caller must have marked it as dead. */
static __always_inline void table_delete(void *tables, __u32 slot, const void *key, __u32 *lock)
{
	void *table = bpf_map_lookup_elem(tables, &slot);
	const __u32 fingerprint = *lock & ~DFW_LOCK_HELD;
	int r;

	lock_store(lock, 0);
	r = likely(table) ? bpf_map_delete_elem(table, key) : 0;
	if (unlikely(r < 0 && r != ERRNO_ABSENT))
		lock_store(lock, fingerprint);
}

/* Copies all of a value but its first four bytes, which are the lock. */
#define COPY_BEHIND_LOCK(to, from)                                                \
	({                                                                        \
		static_assert(sizeof(*(to)) == sizeof(*(from)), "the same type"); \
		((__u32 *)(to))[1] = ((const __u32 *)(from))[1];                  \
		for (unsigned int word = 1; word < sizeof(*(to)) / 8; word++)     \
			((__u64 *)(to))[word] = ((const __u64 *)(from))[word];    \
	})

/* Has the timeout of this state passed since `last_seen_ns`? */
static __always_inline bool timeout_passed(const struct dfw_vport_config *config, __u32 state,
					   __u64 last_seen_ns, __u64 now_ns)
{
	if (state == DFW_FLOW_DEAD || state >= DFW_FLOW_STATES)
		return true;
	barrier_var(state); /* the verifier must see a bound on the register that is used */
	state %= DFW_FLOW_STATE_CAPACITY;
	/* The clock is coarse: another CPU's timestamp may be ahead of now_ns. */
	return (__s64)(now_ns - last_seen_ns) > (__s64)config->profile.timeouts_ns[state];
}

/* Returns per-CPU space in which a packet builds a flow or a note before its insert. */
static __always_inline void *scratch_space(void)
{
	__u32 zero = 0;

	return bpf_map_lookup_elem(&scratches, &zero);
}

#endif
